//! Renames this device. Each folder records the name itself, so a stopped one keeps the former name.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{escape, listed};
use tonic::Status;

use crate::state::group::other_devices;
use crate::state::{Folders, List, ask};
use crate::ui;

/// The checkbox that gives every folder the name in the form.
pub(super) const EVERYWHERE: &str = "name-everywhere";

/// Returns that checkbox if a running folder knows the device by another name.
pub(super) fn remainder(folders: &Folders, list: &List, name: &str) -> Markup {
    let differs = |folder: &&v1::Folder| {
        let site = folders.site(&folder.name).filter(|site| site.is_running());
        site.and_then(|site| site.status().device)
            .is_some_and(|device| device.name != name)
    };
    let labels = list.folders.iter().filter(differs).map(|it| list.label(it));
    html! {
        @if let Some(labels) = listed(labels.collect()) {
            label.check { input type="checkbox" name=(EVERYWHERE) value="1"; "Use this name in all folders; it differs in " (labels) }
        }
    }
}

/// Renames the device in the running folders.
pub(super) async fn rename(folders: &Folders, list: &List, name: &str) -> Result<String, Status> {
    let calls = list.folders.iter().map(|folder| async move {
        let site = folders.site(&folder.name).filter(|site| site.is_running());
        let request = v1::RenameDeviceRequest {
            name: name.to_owned(),
        };
        let result = ask(site
            .as_ref()
            .map(async |site| site.rpcs.member().rename_device(request).await))
        .await;
        result.err().map(|error| (list.label(folder), error))
    });
    let failed = futures::future::join_all(calls).await.into_iter().flatten();
    let (labels, mut errors): (Vec<_>, Vec<_>) = failed.unzip();
    if labels.len() == list.folders.len()
        && let Some(error) = errors.pop()
    {
        return Err(error);
    }
    let sites = folders.running(list);
    let mut others = sites.iter().flat_map(|site| other_devices(site));
    let note = match others.any(|other| other.name.eq_ignore_ascii_case(name)) {
        true => " Another device has the same name.",
        false => "",
    };
    let name = escape(name.as_bytes());
    Ok(match listed(labels) {
        None => format!("This device is now called {name}.{note}"),
        Some(labels) => ui::warning(&format!(
            "This device is now called {name}, except in {labels}. When sync resumes there, this page offers to finish that.{note}"
        )),
    })
}
