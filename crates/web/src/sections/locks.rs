//! Describes locks and lock policies, and releases a lock.

use std::ffi::OsStr;
use std::time::Duration;

use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::v1::{self, LockPolicy};
use p2p_sync_proto::words::{device_text, escape};
use tonic::{Code, Status};

use crate::http::{Query, link};
use crate::paths::LOCK_LATER;
use crate::state::lock_queue::WantedLock;
use crate::state::{Site, blocking, empty};
use crate::ui;

pub(crate) const POLICIES: [(LockPolicy, &str, &str); 3] = [
    (
        LockPolicy::Auto,
        "Optional",
        "Anyone with write access can edit. Files are locked automatically while they change.",
    ),
    (
        LockPolicy::Required,
        "Required",
        "Files are read-only on every device until someone locks them. New files need no lock.",
    ),
    (
        LockPolicy::Off,
        "Manual only",
        "Locks are optional, and never automatic.",
    ),
];

/// Returns a lock's note, without the brackets that mark an automatic one.
pub(crate) fn note(lock: &v1::Lock) -> String {
    match &*lock.note {
        v1::Lock::SAVE_NOTE => "ends 30 seconds after the last save".to_owned(),
        note if lock.is_automatic() => escape(note.trim_matches(['[', ']']).as_bytes()),
        note => escape(note.as_bytes()),
    }
}

/// Reads a form with the fields `note` and `hours`.
pub(crate) fn wanted(path: v1::LockedPath, form: &Query) -> WantedLock {
    let hours = Some(form.number("hours")).filter(|hours| *hours > 0);
    WantedLock {
        path,
        note: form.text("note"),
        lasts: hours.map(|hours| Duration::from_secs(u64::from(hours) * 3_600)),
        failure: None,
    }
}

/// Returns the dialog that offers to take a refused lock later, if offline devices are the cause.
pub(crate) async fn offer(site: &Site, wanted: &WantedLock, refusal: &Status) -> Option<String> {
    let listed = site.rpcs.lock().list_locks(empty()).await.ok()?.into_inner();
    let hours = wanted.lasts.unwrap_or_default().as_secs() / 3_600;
    let mut url = link(
        &link(LOCK_LATER, "path", &wanted.path.path),
        "note",
        wanted.note.as_bytes(),
    );
    url += &format!(
        "&hours={hours}{}",
        if wanted.path.directory { "&directory=1" } else { "" }
    );
    (refusal.code() == Code::Unavailable && listed.awaits_voters()).then_some(url)
}

/// Returns the note for an invite that locking depends on one device.
pub(crate) async fn dependence(site: &Site) -> Markup {
    let listed = site
        .rpcs
        .lock()
        .list_locks(empty())
        .await
        .map(tonic::Response::into_inner);
    html! {
        @if let Some(device) = listed.unwrap_or_default().sole_voter().and_then(|it| it.device.as_ref()) {
            p.faint { "Locking a file needs " (device_text(device)) " to be online. An owner can change that in Settings." }
        }
    }
}

pub(crate) async fn release(site: &Site, path: v1::LockedPath) -> Result<String, Status> {
    let name = escape(&path.path);
    let request = v1::ReleaseLockRequest { path: Some(path) };
    let released = site.rpcs.lock().release_lock(request).await?.into_inner();
    let delay = if released.by_majority {
        ""
    } else {
        " Other devices can lock it once enough devices are online."
    };
    Ok(format!("Unlocked {name}.{delay}"))
}

/// Identifies one grant, so that a stale page cannot end a later lock on the same path.
pub(crate) fn grant(lock: &v1::Lock) -> String {
    format!("{}-{}", lock.epoch, lock.number)
}

pub(crate) async fn is_missing(site: &Site, path: &[u8]) -> bool {
    let Ok(path) = RelPath::parse(path) else {
        return false;
    };
    // A new file may not be scanned yet.
    let on_disk = site.root().join(OsStr::from_bytes(path.as_bytes()));
    let is_on_disk = blocking(move || on_disk.symlink_metadata().is_ok()).await;
    let why = site.path_state(path).await;
    is_on_disk.is_ok_and(|is_there| !is_there)
        && why.is_ok_and(|why| {
            !why.present && matches!(why.cause(), v1::PathCause::Unknown | v1::PathCause::Deleted)
        })
}

pub(crate) fn label(policy: LockPolicy) -> &'static str {
    POLICIES
        .iter()
        .find(|it| it.0 == policy)
        .map_or("Unknown", |it| it.1)
}

pub(crate) fn place(path: &[u8]) -> String {
    if path.is_empty() {
        "the whole folder".to_owned()
    } else {
        escape(path)
    }
}

/// Returns a text such as `required in plans`.
pub(crate) fn describe(it: &v1::PathPolicy) -> String {
    format!("{} in {}", label(it.policy()).to_lowercase(), place(&it.path))
}

/// Returns a note if locks are required in a directory.
pub(crate) async fn requirement(site: &Site, dir: &[u8]) -> Markup {
    let listed = site.rpcs.lock().list_policies(empty()).await;
    let policies = listed.into_iter().flat_map(|it| it.into_inner().policies);
    let above = policies
        .filter(|it| it.path.is_empty() || matches!(dir.strip_prefix(&it.path[..]), Some([] | [b'/', ..])));
    html! {
        @if above.max_by_key(|it| it.path.len()).is_some_and(|it| it.policy() == LockPolicy::Required) {
            p.faint { (ui::icon("lock")) " Locks are required here. Choose Lock in a file's menu before you change it." }
        }
    }
}
