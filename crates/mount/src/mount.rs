//! Mounts and unmounts the view.
//!
//! `fuser` reads the kernel's requests on a thread of its own. Those that must wait for the daemon become tasks on the caller's
//! runtime, so a slow read delays no other request.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use fuser::{Config, MountOption};
use tokio::sync::mpsc;

use crate::Tree;
use crate::filesystem::Requests;
use crate::view::View;

/// A mounted view of a tree.
#[expect(missing_debug_implementations, reason = "it holds file content")]
pub struct Mount<T: Tree>(fuser::Session<Requests<T>>);

impl<T: Tree> Mount<T> {
    /// Mounts on `dir`, from within a tokio runtime. Each failed read is described to `warnings`, unless that is full.
    pub fn new(tree: T, dir: &Path, warnings: mpsc::Sender<String>) -> io::Result<Self> {
        let view = Arc::new(View::new(tree, warnings, Instant::now));
        let fuse = fuser::Session::new(Requests::new(Arc::clone(&view)), dir, &config())?;
        tokio::spawn(view.follow_purges(fuse.notifier()));
        Ok(Self(fuse))
    }

    /// Returns a function that unmounts the view while it is being served.
    pub fn unmounter(&mut self) -> impl FnOnce() -> io::Result<()> + use<T> {
        let mut unmounter = self.0.unmount_callable();
        move || unmounter.unmount()
    }

    /// Answers the kernel until the view is unmounted. Blocks.
    pub fn serve(self) -> io::Result<()> {
        self.0.run()
    }
}

fn config() -> Config {
    let mut config = Config::default();
    config.mount_options = vec![
        MountOption::RO,
        MountOption::NoSuid,
        MountOption::NoDev,
        MountOption::FSName("p2p-sync".to_owned()),
    ];
    config
}
