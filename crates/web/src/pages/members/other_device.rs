//! Another device's page: its state, and its roles, addresses and limits in all folders.

mod addresses;
mod nickname;
pub(crate) mod roles;

use std::sync::Arc;

use maud::html;
use p2p_sync_proto::v1;
use tonic::Status;

use crate::auth::Visitor;
use crate::http::{Query, Refusal, Reply, link, page_of};
use crate::pages::members;
use crate::paths::{DASHBOARD, OTHER_DEVICE};
use crate::sections::{Call, devices, limits, manual, reports, sharing};
use crate::state::{Folders, List, Site, ask, group};
use crate::ui;
use crate::ui::forms::{self, both};

/// The part that the script refreshes.
const LIVE: &str = "/other-device/now";
const REMOVE: &str = "/other-device/remove";

struct Page<'a> {
    folders: &'a Folders,
    list: &'a List,
    visitor: &'a Visitor,
    device: v1::Device,
    shares: Vec<Share<'a>>,
    /// The labels of the folders whose members are unknown, because they do not run.
    stopped: Vec<String>,
}

/// A running folder, and the device's membership if it has one.
struct Share<'a> {
    folder: &'a v1::Folder,
    label: String,
    site: Arc<Site>,
    own_role: v1::Role,
    member: Option<v1::Member>,
    /// The open invites that it may have: all but the offers to other devices.
    invites: Vec<v1::Invite>,
}

/// A refused form is shown again with what was entered.
pub(crate) async fn answer(folders: &Folders, list: &List, call: &Call) -> Result<Reply, Refusal> {
    let id = call.query.text("device");
    if call.path == LIVE {
        return Ok(Reply::Raw(page_of(
            &reports::device(folders, list, &call.visitor, &id).await,
        )));
    }
    let page = Page::load(folders, list, &call.visitor, &id).await?;
    Ok(match (&*call.path, &call.form) {
        (OTHER_DEVICE, None) => page.view(None, &html! {}).await,
        (OTHER_DEVICE, Some(form)) => match page.save(form).await {
            Ok(notice) => Reply::done(devices::url(&page.device), notice),
            Err(error) => {
                let (entered, notice) = forms::attach(form, &error);
                page.view(Some(&entered), &notice).await
            }
        },
        (REMOVE, None) => roles::removal(&page, &call.query),
        (REMOVE, Some(form)) => roles::remove(&page, &call.query, form).await,
        _ => return Err(Refusal::not_found()),
    })
}

impl<'a> Page<'a> {
    async fn load(
        folders: &'a Folders,
        list: &'a List,
        visitor: &'a Visitor,
        id: &str,
    ) -> Result<Self, Status> {
        let loading = list.folders.iter().map(|folder| async move {
            let site = folders.site(&folder.name)?;
            let all = ask(Some(group::members(&site))).await.ok()?;
            let member = all.into_iter().find(|it| {
                !it.this_device
                    && it.role() != v1::Role::Unspecified
                    && it.device.iter().any(|device| device.id == id)
            });
            let own_role = site.role();
            let mut invites = if own_role >= v1::Role::Admin {
                ask(Some(sharing::open(&site))).await.ok()?
            } else {
                Vec::new()
            };
            invites.retain(|it| list.device.offered_to.get(&it.key).is_none_or(|to| to.id == id));
            Some(Share {
                folder,
                label: list.label(folder),
                site,
                own_role,
                member,
                invites,
            })
        });
        let loaded = futures::future::join_all(loading).await;
        let stopped = list
            .folders
            .iter()
            .zip(&loaded)
            .filter(|(_, share)| share.is_none())
            .map(|(folder, _)| list.label(folder))
            .collect();
        let shares: Vec<_> = loaded.into_iter().flatten().collect();
        let device = shares
            .iter()
            .find_map(|it| it.member.as_ref()?.device.clone())
            .ok_or_else(|| Status::not_found("That device is not a member of any running folder."))?;
        Ok(Self {
            folders,
            list,
            visitor,
            device,
            shares,
            stopped,
        })
    }

    fn shared(&self) -> impl Iterator<Item = &Share<'a>> {
        self.shares.iter().filter(|it| it.member.is_some())
    }

    fn site(&self) -> Option<&Site> {
        self.shared().next().map(|it| &*it.site)
    }

    fn link(&self, path: &str) -> String {
        link(path, "device", self.device.id.as_bytes())
    }

    /// A mistyped address or limit fails before anything changes. Addresses come last, because they restart the folders.
    async fn save(&self, form: &Query) -> Result<String, Status> {
        let texts = both(nickname::edited(form), addresses::edited(self, form));
        let ((nickname, addresses), limits) = both(texts, limits::edited(self.folders.service(), form))?;
        let mut results = roles::save(self, form).await;
        for mut request in limits {
            request.device.clone_from(&self.device.id);
            results.push(ask(self.site().map(|site| limits::set(site, request))).await);
        }
        if let Some(nickname) = nickname {
            let saved = self.folders.service().set_nickname(&self.device.id, &nickname);
            results.push(saved.map(|()| "Nickname saved.".to_owned()));
        }
        if let Some(wanted) = addresses {
            results.push(addresses::save(self, &wanted).await);
        }
        Ok(ui::summary(results))
    }

    async fn view(&self, entered: Option<&Query>, notice: &maud::Markup) -> Reply {
        let (id, name) = (&self.device.id, self.visitor.name_of(&self.device));
        let limits = ask(self.site().map(|site| limits::device_fields(site, id, entered))).await;
        let state = reports::device(self.folders, self.list, self.visitor, id).await;
        let fields = html! {
            (nickname::fields(self, entered))
            h2.group { "Folders and roles" }
            (roles::fields(self, entered))
            @for (title, fields) in [("Connection", addresses::fields(self, entered)), ("Bandwidth limits", limits)] {
                h2.group { (title) }
                (fields.unwrap_or_else(|error| ui::notice(&ui::failure(&error))))
            }
            div.sticky { (ui::submit("Save", DASHBOARD)) }
        };
        let form = self.visitor.form(&devices::url(&self.device), &fields);
        let remove = html! {
            @if self.shared().any(Share::may_manage) { a.button.quiet.danger href=(self.link(REMOVE)) { "Remove device\u{2026}" } }
        };
        let view = html! {
            (notice)
            (ui::heading(&name, "What you share with it, and how you connect.", &remove))
            div.columns.even {
                (ui::section("Settings", &manual::link(self.visitor, "web-ui.md#other-devices"), Ok(form)))
                div data-live=(self.link(LIVE)) { (state) }
            }
        };
        Reply::view(name, DASHBOARD, view)
    }
}

impl Share<'_> {
    fn failure(&self, error: &Status) -> Status {
        Status::new(error.code(), format!("{}: {}", self.label, error.message()))
    }

    fn may_manage(&self) -> bool {
        members::may_manage(self.own_role, &self.member.clone().unwrap_or_default())
    }
}
