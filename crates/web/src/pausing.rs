//! Pauses and resumes a folder, all folders or another device.

use std::time::{Duration, SystemTime};

use maud::{Markup, html};
use p2p_sync_proto::v1::{self, FolderState};
use p2p_sync_proto::words::{counted, device_text, escape};
use tonic::{Request, Status};

use super::dashboard::DASHBOARD;
use super::folders::{Folders, List};
use super::frame::Reply;
use super::query::Query;
use super::sessions::Visitor;
use super::ui::{self, icon};
use super::{Site, login};

pub(super) const PAUSE_ALL: &str = "/folders/pause";
pub(super) const RESUME_ALL: &str = "/folders/resume";
pub(super) const PAUSE_DEVICE: &str = "/this-device/pause";
pub(super) const RESUME_DEVICE: &str = "/this-device/resume";
/// The offered lengths of a timed pause.
const HOURS: [u64; 3] = [1, 8, 24];
/// How long one of several folders may take to pause or resume.
const PATIENCE: Duration = Duration::from_secs(5);

/// Returns a form's pause button with its menu of durations. The script finds a control again by its `id`.
pub(super) fn button(id: &str, label: &str, name: Option<&str>) -> Markup {
    let full = name.map_or_else(|| label.to_owned(), |name| format!("{label} {name}"));
    html! {
        div.combo {
            button.quiet id=(id) aria-label=(full) { (icon("pause")) (label) }
            details.file-menu name="file-menu" {
                summary.button.quiet id={ (id) "-for" } aria-label={ (full) " for\u{2026}" } title="Pause for a time" { (icon("chevron")) }
                div { (timed_items(id, "For")) }
            }
        }
    }
}

/// Like [`button`], for a row's menu.
pub(super) fn items(id: &str, name: &str) -> Markup {
    html! {
        button.item id=(id) aria-label={ "Pause " (name) } { (icon("pause")) "Pause" }
        (timed_items(id, "Pause for"))
    }
}

fn timed_items(id: &str, label: &str) -> Markup {
    html! {
        @for hours in HOURS {
            button.item id={ (id) "-" (hours) } name="hours" value=(hours) { (icon("clock")) (label) " " (counted(hours, "hour", "hours")) }
        }
    }
}

/// Returns the form that pauses or resumes a device, and leads to the view at `back`.
pub(super) fn device_form(
    visitor: &Visitor,
    back: &str,
    device: &v1::Device,
    is_paused: bool,
    is_in_menu: bool,
) -> Markup {
    let (id, name) = (format!("pause-{}", device.id), device_text(device));
    let fields = html! {
        input type="hidden" name="device" value=(device.id);
        input type="hidden" name="back" value=(visitor.at(back));
        @if is_paused { button id=(id) aria-label={ "Resume " (name) } { (icon("play")) "Resume" } }
        @else if is_in_menu { (items(&id, &name)) }
        @else { (button(&id, "Pause", Some(&name))) }
    };
    visitor
        .outside()
        .form(if is_paused { RESUME_DEVICE } else { PAUSE_DEVICE }, &fields)
}

fn duration(form: &Query) -> Option<prost_types::Duration> {
    form.get("hours").map(|_| prost_types::Duration {
        seconds: i64::from(form.number("hours")) * 3_600,
        nanos: 0,
    })
}

fn length(form: &Query) -> String {
    match form.number("hours") {
        0 => String::new(),
        hours => format!(" for {}", counted(hours.into(), "hour", "hours")),
    }
}

pub(super) async fn pause(site: &Site, form: &Query) -> Result<String, Status> {
    match duration(form) {
        None => drop(site.rpcs.pause(Request::new(v1::PauseRequest {})).await?),
        duration => drop(
            site.rpcs
                .pause_for(Request::new(v1::PauseForRequest { duration }))
                .await?,
        ),
    }
    Ok(format!("Sync paused{}.", length(form)))
}

pub(super) async fn resume(site: &Site) -> Result<String, Status> {
    site.rpcs.resume(Request::new(v1::ResumeRequest {})).await?;
    Ok("Sync resumed.".to_owned())
}

/// Returns whether a folder's own pause outlasts the requested one.
async fn is_paused_longer(site: &Site, form: &Query) -> bool {
    site.rpcs.wait_for_status().await;
    let folder = site.rpcs.last_status().folder.unwrap_or_default();
    let now = prost_types::Timestamp::from(SystemTime::now()).seconds;
    let outlasts = |wanted: prost_types::Duration| {
        folder
            .paused_until
            .is_none_or(|end| end.seconds >= now + wanted.seconds)
    };
    folder.state() == FolderState::Paused && duration(form).is_some_and(outlasts)
}

/// Pauses or resumes every folder, and names those that did not follow.
pub(super) async fn set_all(folders: &Folders, list: &List, paused: bool, form: &Query) -> Reply {
    let calls = list.folders.iter().map(|folder| async move {
        let call = async {
            let site = folders.site(&folder.name)?;
            Some(match paused {
                true => is_paused_longer(&site, form).await || pause(&site, form).await.is_ok(),
                false => resume(&site).await.is_ok(),
            })
        };
        (tokio::time::timeout(PATIENCE, call).await != Ok(Some(true))).then_some(folder.name.as_str())
    });
    let failed: Vec<&str> = futures::future::join_all(calls)
        .await
        .into_iter()
        .flatten()
        .collect();
    let verb = if paused { "pause" } else { "resume" };
    let mut warnings = folders
        .running(list)
        .into_iter()
        .flat_map(|site| site.rpcs.last_status().warnings);
    let notice = match failed.join(", ") {
        names if names.is_empty() && !paused && warnings.any(|it| it.code == "DEVICE_PAUSED") => {
            ui::warning("All folders resumed, but a device is still paused.")
        }
        names if names.is_empty() => format!("All folders {verb}d{}.", length(form)),
        names => ui::failure(&Status::failed_precondition(format!("Cannot {verb} {names}."))),
    };
    Reply::Done {
        back: DASHBOARD.to_owned(),
        notice,
    }
}

pub(super) async fn set_device(folders: &Folders, paused: bool, form: &Query) -> Result<Reply, Status> {
    let request = v1::SetDevicePauseRequest {
        device: form.text("device"),
        paused,
        duration: duration(form),
    };
    let set = folders.service()?.set_device_pause(Request::new(request)).await;
    let notice = match set.map(|set| escape(set.get_ref().name.as_bytes())) {
        Ok(name) if paused => format!(
            "Paused {name} in all folders{}. Changes can still travel through other members.",
            length(form)
        ),
        Ok(name) => format!("Resumed {name}."),
        Err(status) => ui::failure(&status),
    };
    Ok(Reply::Done {
        back: login::local_path(&form.text("back")).to_owned(),
        notice,
    })
}
