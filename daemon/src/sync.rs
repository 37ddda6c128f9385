//! The sync engine, and the watcher that tells it where to look.
//!
//! [`FileWatcher`] reports which paths may have changed. Pass what you find there to [`SyncEngine::handle_fs_event`], and
//! announcements from the [`network`](crate::network) to [`SyncEngine::handle_network_event`]. The engine does no IO: take what is
//! to be stored, sent, fetched and installed from [`SyncEngine::poll_output`]. Its other methods may change in any release.
//!
//! ```
//! use p2p_sync_core::engine::{EngineConfig, FoundBy, GossipMessage, Input, LocalChange, Observed, Output};
//! use p2p_sync_core::ids::{DeviceId, EventId};
//! use p2p_sync_core::time::{BootInstant, Now};
//! use p2p_sync_core::tree::{Entry, Fingerprint, Node};
//! use p2p_sync_daemon::sync::{FileWatcher, Hint, SyncEngine};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let (folder, state) = (tempfile::tempdir()?, tempfile::tempdir()?);
//! let store = p2p_sync_daemon_store::Store::open(&state.path().join("store.sqlite"))?;
//! let (persisted, batches) = std::sync::mpsc::channel();
//! let (writer, view) = (store.writer(move |batch| drop(persisted.send(batch)))?, store.view()?);
//! // The secret and the seed are random in a real program.
//! let config = EngineConfig::passive([1; 32], [2; 32], "atlas".to_owned());
//! let at = |ms| Now { boot: BootInstant::from_millis(ms), wall_ms: 1_800_000_000_000 + ms };
//! let drive = |engine: &mut SyncEngine, now| -> Result<(), Box<dyn std::error::Error>> {
//!     while let Some(output) = engine.poll_output() {
//!         let input = match output {
//!             Output::Persist(batch) => {
//!                 writer.submit(batch)?;
//!                 Input::Persisted(batches.recv()??)
//!             }
//!             Output::Scan(number) => Input::ScanFinished(number), // The folder starts empty.
//!             _ => continue,
//!         };
//!         engine.handle(input, now, &view);
//!     }
//!     Ok(())
//! };
//! let mut engine = SyncEngine::new(config, store.load()?);
//! engine.handle(Input::Start { installs: Vec::new() }, at(0), &view);
//! drive(&mut engine, at(0))?;
//!
//! let (watcher, mut hints) = FileWatcher::start(folder.path());
//! watcher.watch("".as_ref(), std::os::unix::fs::MetadataExt::ino(&folder.path().metadata()?));
//! std::fs::create_dir(folder.path().join("docs"))?;
//! let Hint::Paths(mut paths) = hints.next().await else { panic!("hints were lost") };
//! let entry = Entry { node: Node::Dir, mode: 0o755, mtime_ns: 0 };
//! let after = Some(Observed { entry, fingerprint: Fingerprint::default(), manifest: None });
//! let change = LocalChange { path: paths.remove(0), seen_at: at(5_000).boot, after, found_by: FoundBy::Watcher };
//! engine.handle_fs_event(vec![change], at(5_000), &view);
//! drive(&mut engine, at(5_000))?;
//! assert_eq!(engine.status().files_total, 1);
//!
//! // Only a member's announcement makes the engine request the event.
//! let (author, id) = (DeviceId::new([3; 32]), EventId::new([4; 32]));
//! let message = GossipMessage::EventAnnounced { author, seq: 0, id, header: [].into(), signature: [0; 64] };
//! engine.handle_network_event(author, message, at(5_000), &view);
//! assert!(engine.poll_output().is_none());
//! # Ok(())
//! # }
//! ```

pub(crate) mod adapters;
pub(crate) mod api;
pub(crate) mod documents;
pub(crate) mod event_loop;
pub(crate) mod handle;
pub(crate) mod health;
pub(crate) mod history;
pub(crate) mod hooks;
pub(crate) mod ledger;
pub(crate) mod missing;
pub(crate) mod progress;
pub(crate) mod samba;
pub(crate) mod tasks;
pub(crate) mod vault;

pub use p2p_sync_core::engine::{FolderMode, SyncEngine};

pub use crate::watcher::{FileWatcher, Hint, Hints};
