//! Shows locks, and locks and unlocks a file.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, escape};
use tonic::{Request, Status};

use super::Site;
use super::query::{Query, link};
use super::sessions::Visitor;
use super::ui::{Mood, icon};

/// The locks that are held.
#[derive(Debug, Default)]
pub(super) struct Locks(Vec<v1::Lock>);

impl Locks {
    /// Asks for them; a device without a group knows of none.
    pub(super) async fn held(site: &Site) -> Self {
        let listed = site.rpcs.list_locks(Request::new(v1::ListLocksRequest {})).await;
        Self(listed.map(|listed| listed.into_inner().locks).unwrap_or_default())
    }

    fn covering(&self, path: &[u8]) -> Option<&v1::Lock> {
        let covers = |locked: &v1::LockedPath| match path.strip_prefix(&locked.path[..]) {
            Some([]) => true,
            Some(below) => locked.directory && below.starts_with(b"/"),
            None => false,
        };
        self.0.iter().find(|lock| lock.paths.iter().any(covers))
    }

    /// Returns the button that locks a file or releases this device's lock on it. `present` is its current version.
    pub(super) fn button(&self, visitor: &Visitor, path: &[u8], present: Option<&v1::PathVersion>) -> Markup {
        let form = |action: &str, fields: Markup| visitor.form(&link(action, "path", path), &fields);
        // These give way to a manual lock.
        let yields = |lock: &v1::Lock| lock.note == v1::Lock::SAVE_NOTE || (lock.mine && lock.is_automatic());
        match self.covering(path).filter(|lock| !yields(lock)) {
            Some(lock) if lock.mine && lock.paths.contains(&file(path)) => {
                form("/unlock", html! { button.quiet { "Unlock" } })
            }
            None if present.is_some_and(|version| version.kind() == v1::VersionKind::File) => {
                let fields = html! {
                    div.acts {
                        input name="note" type="text" aria-label="Lock note" placeholder="Note (optional)" autocomplete="off";
                        button.quiet { "Lock" }
                    }
                };
                form("/lock", fields)
            }
            _ => html! {},
        }
    }

    /// Returns who has locked a path, and what for; nothing if nobody has.
    pub(super) fn on(&self, path: &[u8]) -> Markup {
        html! {
            @if let Some(lock) = self.covering(path) {
                @let holder = lock.holder.as_ref().filter(|_| !lock.mine).map_or("this device".to_owned(), device_text);
                @let mood = if lock.is_automatic() { Mood::Idle } else if lock.mine { Mood::Busy } else { Mood::Look };
                span.faint.lock {
                    span class={ "badge " (mood.class()) } {
                        (icon("lock")) @if lock.is_automatic() { "auto-" } "locked by " (holder)
                    }
                    " " (escape(lock.note.as_bytes()))
                }
            }
        }
    }
}

fn file(path: &[u8]) -> v1::LockedPath {
    v1::LockedPath {
        path: path.to_vec(),
        directory: false,
    }
}

pub(super) async fn lock(site: &Site, query: &Query, form: &Query) -> Result<String, Status> {
    let path = query.get("path").unwrap_or_default();
    let request = v1::AcquireLockRequest {
        path: Some(file(path)),
        note: form.text("note"),
        ..Default::default()
    };
    site.rpcs.acquire_lock(Request::new(request)).await?;
    Ok(format!("Locked {}.", escape(path)))
}

pub(super) async fn unlock(site: &Site, query: &Query) -> Result<String, Status> {
    release(site, file(query.get("path").unwrap_or_default())).await
}

pub(super) async fn release(site: &Site, path: v1::LockedPath) -> Result<String, Status> {
    let name = escape(&path.path);
    let request = v1::ReleaseLockRequest { path: Some(path) };
    let released = site.rpcs.release_lock(Request::new(request)).await?.into_inner();
    let delay = if released.by_majority {
        ""
    } else {
        " Other devices can lock it once the lock voters learn of this."
    };
    Ok(format!("Unlocked {name}.{delay}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_is_shown_at_its_path_and_that_of_a_directory_at_all_below() {
        let lock = |path: &str, directory| v1::Lock {
            paths: vec![v1::LockedPath {
                path: path.into(),
                directory,
            }],
            holder: Some(v1::Device {
                name: "ben".to_owned(),
                ..v1::Device::default()
            }),
            note: "<walls>".to_owned(),
            ..v1::Lock::default()
        };
        let locks = Locks(vec![lock("plan", false), lock("docs", true)]);
        for path in ["plan", "docs", "docs/a/b"] {
            let shown = locks.on(path.as_bytes()).0;
            assert!(
                shown.contains("ben") && shown.contains("&lt;walls&gt;"),
                "{path}: {shown}"
            );
        }
        for path in ["plan/a", "plans", "docs2", "a/docs"] {
            assert_eq!(locks.on(path.as_bytes()).0, "");
        }
    }
}
