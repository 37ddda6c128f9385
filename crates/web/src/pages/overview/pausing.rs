//! Pauses and resumes a folder, all folders or another device.

use std::time::{Duration, SystemTime};

use futures::TryFutureExt as _;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1::{self, FolderState};
use p2p_sync_proto::words::{counted, escape};
use tonic::Status;

use crate::http::{Query, Reply, response};
use crate::paths::DASHBOARD;
use crate::state::{Folders, List, Site, empty};
use crate::ui;

pub(crate) const PAUSE_ALL: &str = "/folders/pause";
pub(crate) const RESUME_ALL: &str = "/folders/resume";
/// How long one of several folders may take to pause or resume.
const PATIENCE: Duration = Duration::from_secs(5);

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

pub(crate) async fn pause(site: &Site, form: &Query) -> Result<String, Status> {
    match duration(form) {
        None => drop(site.rpcs.control().pause(empty()).await?),
        duration => drop(
            site.rpcs
                .transfer()
                .pause_for(v1::PauseForRequest { duration })
                .await?,
        ),
    }
    Ok(format!("Sync paused{}.", length(form)))
}

pub(crate) async fn resume(site: &Site) -> Result<String, Status> {
    site.rpcs.control().resume(empty()).await?;
    Ok("Sync resumed.".to_owned())
}

/// Returns whether a folder's own pause outlasts the requested one.
async fn is_paused_longer(site: &Site, form: &Query) -> bool {
    // Only `GetStatus` has the end of a pause.
    let found = site
        .refresh()
        .and_then(async |()| site.rpcs.control().get_status(empty()).await)
        .await;
    let folder = found
        .ok()
        .and_then(|it| it.into_inner().status?.folder)
        .unwrap_or_default();
    let now = prost_types::Timestamp::from(SystemTime::now()).seconds;
    let outlasts = |wanted: prost_types::Duration| {
        folder
            .paused_until
            .is_none_or(|end| end.seconds >= now + wanted.seconds)
    };
    folder.state() == FolderState::Paused && duration(form).is_some_and(outlasts)
}

/// Pauses or resumes every folder, and names those that did not follow.
pub(crate) async fn set_all(folders: &Folders, list: &List, paused: bool, form: &Query) -> Reply {
    let calls = list.folders.iter().map(|folder| async move {
        let call = async {
            let site = folders.site(&folder.name)?;
            Some(match paused {
                true => is_paused_longer(&site, form).await || pause(&site, form).await.is_ok(),
                false => resume(&site).await.is_ok() && site.reload().await.is_ok(),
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
        .flat_map(|site| site.status().warnings);
    let notice = match failed.join(", ") {
        names if names.is_empty() && !paused && warnings.any(|it| it.code == Code::DEVICE_PAUSED) => {
            ui::warning("All folders resumed, but a device is still paused.")
        }
        names if names.is_empty() => format!("All folders {verb}d{}.", length(form)),
        names => ui::failure(&Status::failed_precondition(format!("Cannot {verb} {names}."))),
    };
    Reply::done(DASHBOARD, notice)
}

pub(crate) async fn set_device(folders: &Folders, paused: bool, form: &Query) -> Result<Reply, Status> {
    let request = v1::SetDevicePauseRequest {
        device: form.text("device"),
        paused,
        duration: duration(form),
    };
    let set = folders.rpcs.device_pause().set_device_pause(request).await;
    let notice = match set.map(|set| escape(set.get_ref().name.as_bytes())) {
        Ok(name) if paused => format!(
            "Paused {name} in all folders{}. Changes can still travel through other members.",
            length(form)
        ),
        Ok(name) => format!("Resumed {name}."),
        Err(status) => ui::failure(&status),
    };
    Ok(Reply::done(response::local_path(&form.text("back")), notice))
}
