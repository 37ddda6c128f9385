//! The settings of this device, which apply to all its folders.

pub(crate) mod configuration;
mod naming;
mod network;
mod remote;
pub(crate) mod service;
mod theme;

use std::sync::Arc;

use maud::{Markup, html};
use p2p_sync_daemon_api::caller::require_own_user;
use p2p_sync_proto::v1;
use tonic::Status;

use self::configuration::search_box;
use super::sync_settings;
use crate::auth::{Server, Visitor, as_user};
use crate::http::{Query, Refusal, Reply};
use crate::paths::DEVICE;
use crate::sections::{Call, limits, manual};
use crate::state::{DeviceInfo, Folders, List, Site, ask, group};
use crate::ui::forms::{self, beside, both, invalid, is_edited, remembered};
use crate::{time, ui};

const NAME: &str = "daemon.name";

pub(crate) async fn answer(server: &Server, list: &List, call: &Call) -> Result<Reply, Refusal> {
    let (visitor, sites) = (&call.visitor, call.folders.running(list));
    let refused = match (&*call.path, &call.form) {
        (DEVICE, None) => None,
        (DEVICE, Some(form)) => match save(server, &call.folders, list, visitor, form).await {
            Ok(reply) => return Ok(reply),
            Err(error) => Some(forms::attach(form, &error)),
        },
        (sync_settings::DEFAULTS, form) => {
            return Ok(sync_settings::defaults(call.folders.service(), visitor, form.as_ref()).await?);
        }
        _ => return service::answer(server, list, call).await,
    };
    let (entered, notice) = refused.unzip();
    let page = html! { (notice.unwrap_or_default()) (view(&call.folders, list, &sites, visitor, entered.as_ref()).await) };
    Ok(Reply::view("Device settings", DEVICE, page))
}

/// Saves only the edited fields, so that an outdated page does not undo a later change. **An invalid one changes nothing.**
async fn save(
    server: &Server,
    folders: &Folders,
    list: &List,
    visitor: &Visitor,
    form: &Query,
) -> Result<Reply, Status> {
    let (device, sites) = (folders.service(), folders.running(list));
    let (limits, (listen, password)) = both(limits::edited(device, form), remote::edited(form))?;
    let proxy_keys = remote::PROXY.into_iter().map(|(key, ..)| key);
    let proxy_keys: Vec<_> = proxy_keys.filter(|key| is_edited(form, key)).collect();
    let replaces_server = listen.is_some() || password.is_some() || !proxy_keys.is_empty();
    let mut changes = network::edited(form);
    let mut results = Vec::new();
    for (is_changed, subject) in [
        (is_edited(form, theme::KEY), "Theme"),
        (is_edited(form, service::LOG), "Level of diagnostic messages"),
        (!changes.is_empty(), "Network settings"),
        (replaces_server, "Sign-in settings"),
    ] {
        results.extend(is_changed.then(|| Ok(format!("{subject} saved."))));
    }
    changes.extend(listen.map(|address| (remote::LISTEN.to_owned(), address)));
    let own = [NAME, theme::KEY, service::LOG]
        .into_iter()
        .filter(|key| is_edited(form, key))
        .chain(proxy_keys);
    changes.extend(own.map(|key| (key.to_owned(), form.text(key))));
    if changes.get(NAME).is_some_and(String::is_empty) {
        return Err(invalid(NAME, "Enter a name."));
    }
    // Other users may change the limits, and nothing else.
    if replaces_server || !changes.is_empty() {
        device.edit_device(as_user(visitor, changes), password).await?;
    }
    let mut limited = None;
    for request in limits {
        let result = ask(sites.first().map(|site| limits::set(site, request))).await;
        limited = limited.filter(Result::is_err).or(Some(result));
    }
    results.extend(limited);
    if is_edited(form, NAME) || form.get(naming::EVERYWHERE).is_some() {
        results.push(naming::rename(folders, list, &form.text(NAME)).await);
    }
    let notice = ui::summary(results);
    if replaces_server && server.fixed.is_some() {
        return Ok(remote::signed_out(&device.device_settings().await?.1, &notice));
    }
    Ok(Reply::done(DEVICE, notice))
}

/// A refused form is shown again with what was entered, except passwords.
async fn view(
    folders: &Folders,
    list: &List,
    sites: &[Arc<Site>],
    visitor: &Visitor,
    entered: Option<&Query>,
) -> Markup {
    let mut others: Vec<_> = sites.iter().flat_map(|site| group::other_devices(site)).collect();
    others.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
    others.dedup_by(|a, b| a.id == b.id);
    let (bandwidth, status) = futures::join!(
        ask(sites
            .first()
            .map(|site| limits::section(site, &others, visitor, entered))),
        ask(sites
            .first()
            .map(async |site| site.rpcs.control().get_status(v1::GetStatusRequest {}).await)),
    );
    let status = status.map(|it| it.into_inner().status.unwrap_or_default());
    let current = folders.service().device_settings().await;
    let network = current
        .clone()
        .map(|(values, _)| network::section(&values, status.as_ref().ok(), entered));
    let program = current
        .clone()
        .map(|(values, _)| service::section(&values, entered));
    let info = folders.info();
    let own = match status {
        Ok(status) => {
            let name = status.device.as_ref().map_or("", |it| &it.name);
            about(&status, &info, &naming::remainder(folders, list, name), entered)
        }
        Err(error) => html! {
            dl.facts { dt { "ID" } dd { code { (info.id) } } }
            p.faint { "Its name cannot be changed now. " (error.message()) }
        },
    };
    let defaults = html! {
        p.faint { "Old versions, locks, notifications and the other options that a new folder starts with." }
        div.acts { a.button.quiet href=(sync_settings::DEFAULTS) { "Edit defaults\u{2026}" } }
    };
    let section = |title, topic, content| ui::section(title, &manual::link(visitor, topic), content);
    let fields = html! {
        div.columns.even {
            div {
                (section("This device", "web-ui.md#device-settings", Ok(own)))
                (section("Service", "web-ui.md#restarting-and-stopping", program))
                (section("Network", "network.md", network))
            }
            div {
                (section("Bandwidth limits", "network.md#bandwidth-limits", bandwidth))
                (section("Password and remote access", "remote-access.md", current.map(|(values, access)| remote::section(&values, &access, entered))))
                (section("New folders", "web-ui.md#defaults-for-new-folders", Ok(defaults)))
            }
        }
        div.sticky { (ui::submit("Save", DEVICE)) }
    };
    html! {
        (ui::heading("Device settings", "These apply to all folders, without a restart.", &html! {
            a.button.quiet href=(configuration::CONFIGURATION) { "All settings" }
        }))
        (search_box(visitor))
        @if let Err(refusal) = require_own_user(&as_user(visitor, ()), "change anything here but the limits") {
            (ui::notice(&ui::warning(refusal.message())))
        }
        (visitor.form(DEVICE, &fields))
    }
}

fn about(status: &v1::Status, info: &DeviceInfo, other_names: &Markup, entered: Option<&Query>) -> Markup {
    let device = status.device.clone().unwrap_or_default();
    let (name, hidden) = remembered(NAME, &device.name, entered);
    html! {
        dl.facts {
            dt { "ID" } dd { code { (device.id) } }
            dt { "Version" } dd { (status.version) }
            @if let Some(start) = info.started_at { dt { "Started" } dd { (time::recent(start.into())) } }
        }
        (hidden)
        label for=(NAME) { "Name" }
        input id=(NAME) name=(NAME) type="text" value=(name) required autocomplete="off";
        (beside(NAME, entered))
        (other_names)
        (theme::fields(&info.theme, entered))
    }
}
