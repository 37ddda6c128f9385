//! An ejected folder: it has no run, so nothing is open on its disk.
//!
//! The disk is not polled, since that could make an unmount fail or trigger an automount. The folder is looked for only when
//! a new mount appears above it, or its user resumes it.

use std::path::PathBuf;
use std::time::Duration;

use p2p_sync_folder::word_file;
use p2p_sync_platform::mounts::MountTable;
use tokio::sync::{mpsc, watch};
use tokio::task::{block_in_place, spawn_blocking};
use tracing::{info, warn};

use super::{Folder, Next, Run, Stage, Supervisor, stopped};
use crate::daemon::{FolderRun, is_present, standby};
use crate::sync::api::{ControlError, StatusSnapshot};
use crate::sync::handle::{Pause, Request};
use crate::sync::health::Health;

/// The file in the state directory of an ejected folder: `1`, followed by ` paused`, ` resumed` or ` until MILLISECONDS` if
/// its user has changed the pause meanwhile.
const RECORD: &str = "ejected";
/// How often the thread that waits for mounts checks whether it is still needed.
const WAKE_UP: Duration = Duration::from_millis(500);

pub(super) async fn requested(folder: &Folder) {
    // The folder has the sender, so this cannot fail.
    let _requested = folder
        .ejecting
        .subscribe()
        .wait_for(|eject| *eject)
        .await
        .map(drop);
}

impl Supervisor {
    fn record_path(&self) -> PathBuf {
        self.settings.state_dir.join(RECORD)
    }

    fn write_record(&self, text: &str) -> Result<(), ControlError> {
        let path = self.record_path();
        block_in_place(|| word_file::write(&path, text))
            .map_err(|source| ControlError::Write { path, source })
    }

    pub(super) fn was_left_ejected(&self) -> bool {
        !self.settings.rebind && self.record_path().exists()
    }

    pub(super) async fn stay_ejected(&self, last: &StatusSnapshot) -> Next {
        let _keep_alive = self.keep_alive();
        let mut mounted = watch_mounts(self.settings.folder.clone());
        let is_back = || block_in_place(|| is_present(&self.settings));
        let is_restart = !*self.folder.ejecting.borrow();
        if is_restart && is_back() {
            return Next::Run;
        }
        if !self.record_path().exists()
            && let Err(error) = self.write_record("1")
        {
            warn!(%error, "Cannot record that the folder is ejected");
        }
        info!(folder = self.folder.plan.name, "Ejected");
        let (_running, stopping) = watch::channel(false);
        let notifications = self.folder.notifications.clone();
        let (_status, service, mut requests) = standby::report(&self.settings, last.ejected(), notifications);
        let handle = service.handle.clone();
        let served = {
            // This runtime ends on `resume`, and would take that call with it.
            let _device = self.device.runtime.enter();
            service.into_served(stopping)
        };
        let run = Run {
            served,
            handle,
            device: None,
            applied: None,
            opener: None,
            grace: None,
        };
        self.publish(run, Health::of(&self.settings));
        // A dropped request tells its caller that the folder is ejected.
        let resumer = loop {
            tokio::select! {
                () = stopped(&self.folder) => return Next::Exit,
                Some(()) = mounted.recv() => if is_back() {
                    break None;
                },
                Some(request) = requests.recv() => if let Request::Pause(pause, reply) = request {
                    let result = self.write_record(&match pause {
                        Pause::Begin => "1 paused".to_owned(),
                        Pause::Until(end) => format!("1 until {end}"),
                        Pause::End => "1 resumed".to_owned(),
                    });
                    if result.is_ok() && matches!(pause, Pause::End) && is_back() {
                        break Some(reply);
                    }
                    let _gone = reply.send(result);
                },
            }
        };
        self.folder.ejecting.send_replace(false);
        // The caller's next request must wait for the new run.
        self.folder.stage.send_replace(Stage::Starting);
        let _gone = resumer.map(|reply| reply.send(Ok(())));
        Next::Run
    }

    /// Gives a new run the pause that was set while the folder was ejected, and removes the record.
    pub(super) async fn end_ejection(&self, daemon: &FolderRun) {
        let Ok(Some(record)) = word_file::read(&self.record_path()) else {
            return;
        };
        let pause = match &*record {
            "1 paused" => Some(Pause::Begin),
            "1 resumed" => Some(Pause::End),
            other => other
                .strip_prefix("1 until ")
                .and_then(|end| end.parse().ok())
                .map(Pause::Until),
        };
        if let Some(pause) = pause
            && daemon.handle.pause(pause).await.is_err()
        {
            return;
        }
        if let Err(error) = std::fs::remove_file(self.record_path()) {
            warn!(%error, "Cannot record that the folder is back");
        }
    }
}

/// Reports each new mount at or above a directory.
fn watch_mounts(dir: PathBuf) -> mpsc::UnboundedReceiver<()> {
    let (sender, receiver) = mpsc::unbounded_channel();
    let table = MountTable::open();
    let read = move |table: &MountTable| table.read().map(|mounts| mounts.above(&dir));
    let mut known = read(&table).unwrap_or_default();
    spawn_blocking(move || {
        while !sender.is_closed() {
            if table.wait(WAKE_UP)
                && let Some(now) = read(&table)
            {
                if now.iter().any(|mount| !known.contains(mount)) {
                    let _closed = sender.send(());
                }
                known = now;
            }
        }
    });
    receiver
}
