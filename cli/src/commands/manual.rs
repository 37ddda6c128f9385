//! `syncctl manual` and `syncctl completions`. Neither needs a daemon.

use std::path::Path;

use clap::CommandFactory as _;
use p2p_sync_manual::{Manual, Shell, write_completions};
use serde::Serialize;

use crate::args::Cli;
use crate::exit::{Exit, Failure, Stop};
use crate::ui::Ui;

/// Sections of the program's page that its help does not have.
const MORE: &str = "\
Inside a synced folder, syncctl uses that folder's daemon. Elsewhere it tries the daemon of ./sync_folder,
then the user's first daemon, then the system service.

Files:
  $XDG_RUNTIME_DIR/p2p-sync/control.sock  socket of the user's first daemon
  $XDG_RUNTIME_DIR/p2p-sync/HASH.sock  socket of one folder's daemon, used by --sync-dir
  /run/p2p-sync/control.sock  socket of the system service

Environment:
  P2P_SYNC_SOCKET  default for --socket";

pub(crate) fn completions(ui: &mut Ui<'_>, shell: Shell) -> Result<(), Stop> {
    let mut text = Vec::new();
    write_completions(shell, Cli::command(), &mut text).map_err(|e| {
        Failure::new(
            Exit::Software,
            "INTERNAL",
            format!("Cannot generate completions: {e}"),
        )
    })?;
    ui.bytes(&text)
}

pub(crate) fn write(ui: &mut Ui<'_>, dir: &Path) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct ManualJson {
        schema: &'static str,
        files: Vec<String>,
    }
    let manual = Manual {
        command: Cli::command(),
        more: MORE,
        see_also: &["p2p_sync_daemon(1)", "p2p-sync-config(5)"],
    };
    let files = manual
        .write(dir)
        .map_err(|e| Failure::new(Exit::CantCreate, "CANNOT_CREATE", format!("{e}: {}", e.source)))?;
    let files: Vec<String> = files.iter().map(|file| file.display().to_string()).collect();
    let text = format!(
        "Wrote {} man pages to {}",
        files.len(),
        dir.join("man1").display()
    );
    ui.answer(
        &ManualJson {
            schema: "p2psync.manual/1",
            files,
        },
        || text,
    )
}
