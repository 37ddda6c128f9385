//! The settings of this device, which apply to all its folders.

mod network;
mod remote;
pub(super) mod theme;

use std::sync::Arc;
use std::time::Duration;

use maud::{Markup, html};
use p2p_sync_daemon_api::caller::require_own_user;
use p2p_sync_proto::v1;
use tonic::Status;

pub(super) use self::remote::REMOTE;
use super::folders::{DeviceInfo, List};
use super::frame::Reply;
use super::guard::Refusal;
use super::query::Query;
use super::routes::Call;
use super::sessions::Visitor;
use super::{Server, Site, adding, help, limits, settings, sync_settings, time, ui};

pub(super) const DEVICE: &str = "/this-device";
const RENAME: &str = "/this-device/rename";
/// How long a folder may take to answer.
const PATIENCE: Duration = Duration::from_secs(10);

pub(super) async fn answer(server: &Server, list: &List, call: &Call) -> Result<Reply, Refusal> {
    let (visitor, sites) = (&call.visitor, server.folders.running(list));
    let outcome = match (&*call.path, &call.form) {
        (DEVICE, None) => {
            return Ok(Reply::view(
                "Device settings",
                DEVICE,
                view(server, &sites, call).await,
            ));
        }
        (network::SAVE, Some(form)) => network::save(server.folders.service()?, visitor, form).await,
        (REMOTE, Some(form)) => match remote::save(server.folders.service()?, visitor, form).await {
            Ok(true) if server.fixed.is_some() => {
                return Ok(remote::signed_out(
                    &server.folders.service()?.device_settings().await?.1,
                ));
            }
            saved => saved.map(|_| "Remote access saved.".to_owned()),
        },
        (sync_settings::DEFAULTS, form) => {
            return Ok(sync_settings::defaults(server.folders.service()?, visitor, form.as_ref()).await?);
        }
        (theme::SAVE, Some(form)) => theme::save(server.folders.service()?, visitor, form).await,
        (RENAME, Some(form)) => rename(server, list, visitor, form).await,
        (limits::SAVE, Some(form)) => ask(sites.first().map(|site| limits::save(site, form))).await,
        _ => return Err(Refusal::not_found()),
    };
    Ok(match outcome {
        Ok(notice) => Reply::Done {
            back: DEVICE.to_owned(),
            notice,
        },
        Err(status) => {
            let page = html! { (ui::notice(&ui::failure(&status))) (view(server, &sites, call).await) };
            Reply::view("Device settings", DEVICE, page)
        }
    })
}

/// Awaits a call to a folder; `None` means that there is no folder to call.
pub(super) async fn ask<T>(call: Option<impl Future<Output = Result<T, Status>>>) -> Result<T, Status> {
    let call = call.ok_or_else(|| Status::unavailable("This needs a running folder."))?;
    tokio::time::timeout(PATIENCE, call)
        .await
        .map_err(|_| Status::unavailable("A folder is not responding."))?
}

pub(super) fn members(site: &Site) -> Vec<v1::Device> {
    let peers = site.rpcs.last_peers().peers.into_iter();
    peers
        .filter(|peer| peer.health.is_some())
        .filter_map(|peer| peer.device)
        .collect()
}

/// A refused form is shown again with what was entered, except passwords.
async fn view(server: &Server, sites: &[Arc<Site>], call: &Call) -> Markup {
    let visitor = &call.visitor;
    let entered = |action: &str| call.form.as_ref().filter(|_| call.path == action);
    let mut others: Vec<_> = sites.iter().flat_map(|site| members(site)).collect();
    others.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
    others.dedup_by(|a, b| a.id == b.id);
    let request = || tonic::Request::new(v1::GetStatusRequest {});
    let (bandwidth, status) = futures::join!(
        ask(sites
            .first()
            .map(|site| limits::section(site, &others, visitor, entered(limits::SAVE)))),
        ask(sites.first().map(|site| site.rpcs.get_status(request()))),
    );
    let status = status.map(|it| it.into_inner().status.unwrap_or_default());
    let current = async { server.folders.service()?.device_settings().await }.await;
    let network = current
        .clone()
        .map(|(values, _)| network::section(visitor, &values, status.as_ref().ok(), entered(network::SAVE)));
    let info = server.folders.info();
    let defaults = html! {
        p.faint { "Old versions, locks, notifications and the other options that a new folder starts with." }
        div.acts { a.button.quiet href=(sync_settings::DEFAULTS) { "Edit defaults\u{2026}" } }
    };
    let section = |title, topic, content| settings::section(title, &help::link(visitor, topic), content);
    html! {
        (ui::heading("Device settings", "These apply to all folders, without a restart.", &html! {}))
        @if let Err(refusal) = require_own_user(&adding::as_user(visitor, ()), "change anything here but the limits") {
            (ui::notice(&ui::warning(refusal.message())))
        }
        div.columns.even {
            div {
                (section("This device", "members.md", status.map(|status| about(visitor, &status, &info))))
                (section("Network", "network.md", network))
                (section("New folders", "web-ui.md#defaults-for-new-folders", Ok(defaults)))
            }
            div {
                (section("Bandwidth limits", "network.md#bandwidth-limits", bandwidth))
                (section("Remote access", "remote-access.md", current.map(|(_, access)| remote::section(visitor, &access, entered(REMOTE)))))
            }
        }
    }
}

fn about(visitor: &Visitor, status: &v1::Status, info: &DeviceInfo) -> Markup {
    let device = status.device.clone().unwrap_or_default();
    let fields = html! {
        label for="name" { "Name" }
        div.acts { input #name name="name" type="text" value=(device.name) required autocomplete="off"; button.quiet { "Rename" } }
    };
    html! {
        dl.facts {
            dt { "ID" } dd { code { (device.id) } }
            dt { "Version" } dd { (status.version) }
            @if let Some(start) = info.started_at { dt { "Started" } dd { (time::recent(start.into())) } }
        }
        (visitor.form(RENAME, &fields))
        (theme::form(visitor, &info.theme))
    }
}

/// Sets the name for later folders, and renames the device in the running ones.
async fn rename(server: &Server, list: &List, visitor: &Visitor, form: &Query) -> Result<String, Status> {
    if form.text("name").is_empty() {
        return Err(Status::invalid_argument("Enter a name."));
    }
    let change = [("daemon.name".to_owned(), form.text("name"))].into();
    server
        .folders
        .service()?
        .edit_device(adding::as_user(visitor, change), None)
        .await?;
    let sites = server.folders.running(list);
    let calls = sites.iter().map(|site| ask(Some(settings::rename(site, form))));
    let mut results = futures::future::join_all(calls).await;
    // The last is reported, and a notice with a warning is the longest.
    results.sort_by_key(|result| result.as_ref().ok().map(String::len));
    match (results.iter().flatten().count(), list.folders.len()) {
        (done @ 1.., all) if done < all => Ok(ui::warning(&format!(
            "The name changed in only {done} of {all} folders."
        ))),
        _ => ask(results.pop().map(std::future::ready)).await,
    }
}
