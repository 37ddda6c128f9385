//! The locks view.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::lock_service_server::LockService as _;
use p2p_sync_proto::words::{device_text, escape};
use tonic::Request;

use super::Site;

/// The locks that are held.
#[derive(Debug, Default)]
pub(super) struct Locks(Vec<v1::Lock>);

impl Locks {
    /// Asks for them; a device without a group knows of none.
    pub(super) async fn held(site: &Site) -> Self {
        let listed = site.rpcs.list_locks(Request::new(v1::ListLocksRequest {})).await;
        Self(listed.map(|listed| listed.into_inner().locks).unwrap_or_default())
    }

    /// Returns who has locked a path, and what for; nothing if nobody has.
    pub(super) fn on(&self, path: &[u8]) -> Markup {
        let covers = |locked: &v1::LockedPath| match path.strip_prefix(&locked.path[..]) {
            Some([]) => true,
            Some(below) => locked.directory && below.starts_with(b"/"),
            None => false,
        };
        let lock = self.0.iter().find(|lock| lock.paths.iter().any(covers));
        html! {
            @if let Some(lock) = lock {
                span.faint {
                    " locked by "
                    @if lock.mine { "this device" }
                    @else if let Some(holder) = &lock.holder { (device_text(holder)) }
                    @if !lock.note.is_empty() { ": " (escape(lock.note.as_bytes())) }
                }
            }
        }
    }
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
