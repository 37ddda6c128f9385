//! Another device's page: its state, and its roles, addresses and limits in all folders.

mod addresses;
mod roles;

use std::sync::Arc;

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::device_text;
use tonic::Status;

use super::dashboard::{self, DASHBOARD};
use super::device::ask;
use super::folders::{Folders, List};
use super::frame::{self, Reply};
use super::guard::Refusal;
use super::query::{Query, link};
use super::routes::Call;
use super::sessions::Visitor;
use super::{Site, help, invites, limits, members, settings, ui};

pub(super) const PATH: &str = "/other-device";
/// The part that the script refreshes.
const LIVE: &str = "/other-device/now";
const ROLES: &str = "/other-device/roles";
const ADDRESSES: &str = "/other-device/addresses";
const LIMITS: &str = "/other-device/limits";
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
    /// The open invites that this device may revoke. An invite does not record who received it.
    invites: Vec<v1::Invite>,
}

pub(super) fn url(device: &v1::Device) -> String {
    link(PATH, "device", device.id.as_bytes())
}

/// A refused form is shown again with what was entered.
pub(super) async fn answer(folders: &Folders, list: &List, call: &Call) -> Result<Reply, Refusal> {
    let id = call.query.text("device");
    if call.path == LIVE {
        return Ok(Reply::Raw(frame::page_of(
            &dashboard::device(folders, list, &call.visitor, &id).await,
        )));
    }
    let page = Page::load(folders, list, &call.visitor, &id).await?;
    let outcome = match (&*call.path, &call.form) {
        (PATH, None) => return Ok(page.view(call, None).await),
        (REMOVE, None) => return Ok(roles::removal(&page)),
        (REMOVE, Some(form)) => return Ok(roles::remove(&page, &call.query, form).await),
        (ROLES, Some(form)) => Ok(roles::save(&page, form).await),
        (ADDRESSES, Some(form)) => addresses::save(&page, form).await,
        (LIMITS, Some(form)) => ask(page.site().map(|site| limits::save_for_device(site, &id, form))).await,
        _ => return Err(Refusal::not_found()),
    };
    Ok(match outcome {
        Ok(notice) => Reply::Done {
            back: url(&page.device),
            notice,
        },
        Err(error) => page.view(call, Some(&error)).await,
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
            let all = ask(Some(members::all(&site))).await.ok()?;
            let member = all.into_iter().find(|it| {
                !it.this_device
                    && it.role() != v1::Role::Unspecified
                    && it.device.iter().any(|device| device.id == id)
            });
            let own_role = site.rpcs.last_status().role();
            let invites = if own_role >= v1::Role::Admin {
                ask(Some(invites::open(&site))).await.ok()?
            } else {
                Vec::new()
            };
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

    async fn view(&self, call: &Call, error: Option<&Status>) -> Reply {
        let (id, name) = (&self.device.id, device_text(&self.device));
        let entered = |action: &str| -> Option<&Query> { call.form.as_ref().filter(|_| call.path == action) };
        let limits = ask(self
            .site()
            .map(|site| limits::device_fields(site, id, entered(LIMITS))))
        .await;
        let state = dashboard::device(self.folders, self.list, self.visitor, id).await;
        let section = |title, topic, action, fields: Result<Markup, Status>| {
            let form = fields.map(|fields| self.visitor.form(&self.link(action), &fields));
            settings::section(title, &help::link(self.visitor, topic), form)
        };
        let remove = html! {
            @if self.shared().any(Share::may_manage) { a.button.quiet.danger href=(self.link(REMOVE)) { "Remove device\u{2026}" } }
        };
        let view = html! {
            @if let Some(error) = error { (ui::notice(&ui::failure(error))) }
            (ui::heading(&name, "What you share with it, and how you connect. Its name is set on that device.", &remove))
            div.columns.even {
                div {
                    div data-live=(self.link(LIVE)) { (state) }
                    (section("Folders and roles", "web-ui.md#other-devices", ROLES, Ok(roles::fields(self))))
                }
                div {
                    (section("Addresses", "web-ui.md#other-devices", ADDRESSES, addresses::fields(self, entered(ADDRESSES))))
                    (section("Bandwidth limits", "network.md#bandwidth-limits", LIMITS, limits))
                }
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
