//! Shows locks, and locks and unlocks a file.

use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, escape};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::{Query, link};
use crate::pages::files;
use crate::sections::locks;
use crate::state::{Site, empty};
use crate::ui::{Mood, icon};

/// The locks that are held.
#[derive(Debug, Default)]
pub(crate) struct Locks(Vec<v1::Lock>);

impl Locks {
    /// Asks for them; a device without a group knows of none.
    pub(crate) async fn held(site: &Site) -> Self {
        let listed = site.rpcs.lock().list_locks(empty()).await;
        Self(listed.map(|listed| listed.into_inner().locks).unwrap_or_default())
    }

    /// Drops the locks that come and go with every save.
    pub(crate) fn lasting(mut self) -> Self {
        self.0.retain(|lock| lock.note != v1::Lock::SAVE_NOTE);
        self
    }

    fn covering(&self, path: &[u8]) -> Option<&v1::Lock> {
        let covers = |locked: &v1::LockedPath| match path.strip_prefix(&locked.path[..]) {
            Some([]) => true,
            Some(below) => locked.directory && below.starts_with(b"/"),
            None => false,
        };
        let covering = self.0.iter().filter(|lock| lock.paths.iter().any(covers));
        covering.min_by_key(|lock| lock.is_automatic())
    }

    /// Returns this device's manual lock on exactly this path.
    pub(crate) fn own(&self, path: &[u8]) -> Option<&v1::Lock> {
        let mut manual = self.0.iter().filter(|lock| lock.mine && !lock.is_automatic());
        manual.find(|lock| lock.paths.iter().any(|locked| locked.path == path))
    }

    /// Returns whether a path has no lock, or only one that gives way to a manual lock.
    pub(crate) fn can_lock(&self, path: &[u8]) -> bool {
        self.covering(path)
            .is_none_or(|lock| lock.note == v1::Lock::SAVE_NOTE || (lock.mine && lock.is_automatic()))
    }

    pub(crate) fn is_held_by_other(&self, path: &[u8]) -> bool {
        self.covering(path).is_some_and(|lock| !lock.mine)
    }

    /// Returns the button that locks a file or releases this device's lock on it. `present` is its current version.
    pub(crate) fn button(&self, visitor: &Visitor, path: &[u8], present: Option<&v1::PathVersion>) -> Markup {
        let form = |action: &str, fields: Markup| visitor.form(&link(action, "path", path), &fields);
        match self.own(path) {
            Some(lock) if lock.paths.contains(&file(path)) => html! {
                div.acts {
                    (form(&unlock_address(lock), html! { button.quiet { "Unlock" } }))
                    a.button.quiet href=(link(&visitor.at(files::upload::PATH), "path", path)) { "Upload and unlock\u{2026}" }
                }
            },
            None if self.can_lock(path)
                && present.is_some_and(|version| version.kind() == v1::VersionKind::File) =>
            {
                let fields = html! {
                    div.acts {
                        input name="note" type="text" aria-label="Lock note" placeholder="Note (optional)" autocomplete="off";
                        button.quiet { "Lock" }
                        button.quiet name="download" { "Lock and download" }
                    }
                };
                form("/lock", fields)
            }
            _ => html! {},
        }
    }

    /// Starts the download that follows "Lock and download", if this device still holds the lock.
    pub(crate) fn download(&self, visitor: &Visitor, query: &Query) -> Markup {
        html! {
            @if let Some(path) = query.get("download").filter(|path| self.own(path).is_some()) {
                @let url = link(&visitor.at("/download"), "path", path);
                meta http-equiv="refresh" content={ "0; url=" (url) };
                p.faint { "If the download does not start, " a href=(url) { "download " (escape(path)) } "." }
            }
        }
    }

    /// Returns who has locked a path, and what for; nothing if nobody has.
    pub(crate) fn on(&self, path: &[u8]) -> Markup {
        html! {
            @if let Some(lock) = self.covering(path) {
                @let holder = lock.holder.as_ref().filter(|_| !lock.mine).map_or("this device".to_owned(), device_text);
                @let mood = if lock.is_automatic() { Mood::Idle } else if lock.mine { Mood::Busy } else { Mood::Look };
                span.faint.lock {
                    span class={ "badge " (mood.class()) } {
                        (icon("lock")) @if lock.is_automatic() { "auto-" } "locked by " (holder)
                    }
                    " " (locks::note(lock))
                }
            }
        }
    }
}

pub(super) fn file(path: &[u8]) -> v1::LockedPath {
    v1::LockedPath {
        path: path.to_vec(),
        directory: false,
    }
}

fn target(query: &Query) -> v1::LockedPath {
    v1::LockedPath {
        path: query.get("path").unwrap_or_default().to_vec(),
        directory: query.get("directory").is_some(),
    }
}

/// Returns the view that has the button: a listing, or the file's page.
pub(crate) fn back(query: &Query) -> String {
    match query.get("back") {
        Some(_) => files::back(query),
        None => link("/file", "path", &target(query).path),
    }
}

/// Returns the view to go back to, and the result. `AcquireLock` answers only once the latest version is in the folder.
pub(crate) async fn lock(site: &Site, query: &Query, form: &Query) -> (String, Result<String, Status>) {
    let path = query.get("path").unwrap_or_default();
    if form.get("download").is_some() && is_left_out(site, path).await {
        let why = format!(
            "{} is excluded or ignored on this device, and was not locked. See Settings.",
            escape(path)
        );
        return (back(query), Err(Status::failed_precondition(why)));
    }
    let wanted = locks::wanted(target(query), form);
    let granted = site.rpcs.lock().acquire_lock(wanted.request()).await;
    let back = match &granted {
        Ok(_) if form.get("download").is_some() => link(&back(query), "download", path),
        Ok(_) => back(query),
        Err(refusal) => (locks::offer(site, &wanted, refusal).await).unwrap_or_else(|| back(query)),
    };
    (back, granted.map(|_| format!("Locked {}.", escape(path))))
}

async fn is_left_out(site: &Site, path: &[u8]) -> bool {
    let Ok(path) = RelPath::parse(path) else {
        return false;
    };
    let why = site.path_state(path).await;
    why.is_ok_and(|why| why.cause() == v1::PathCause::Ignored)
}

pub(super) fn unlock_address(lock: &v1::Lock) -> String {
    link("/unlock", "lock", locks::grant(lock).as_bytes())
}

pub(crate) async fn unlock(site: &Site, query: &Query) -> Result<String, Status> {
    let held = Locks::held(site).await;
    if held
        .own(&target(query).path)
        .is_some_and(|lock| locks::grant(lock) != query.text("lock"))
    {
        return Err(Status::aborted(
            "That lock has already ended. The file was locked again, and stays locked.",
        ));
    }
    locks::release(site, target(query)).await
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
