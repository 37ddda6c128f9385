//! `p2p_sync_daemon versions`: lists and extracts old versions without a running daemon, its database or its key.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clap::{CommandFactory as _, Parser};
use p2p_sync_folder::installer::{Kept, KeptFile};
use p2p_sync_platform::ext::{OpenOptionsExt as _, OsStrExt as _, symlink};
use p2p_sync_proto::words::{counted, escape, size};

use crate::config::Cli;

/// List or extract old versions without a running daemon
#[derive(Debug, Parser)]
#[command(
    name = "versions",
    after_help = "Reads only FOLDER/.p2p-sync/versions and changes nothing there.

Examples:
  p2p_sync_daemon versions ~/Sync
  p2p_sync_daemon versions ~/Sync docs --extract recovered
  p2p_sync_daemon versions ~/Sync --id 5c1e07a2000000d4 --extract recovered"
)]
pub(crate) struct Salvage {
    /// The synced folder, or a backup of it
    folder: PathBuf,
    /// Only this file or directory, relative to the folder
    path: Option<PathBuf>,
    /// Only the version with this id
    #[arg(long)]
    id: Option<String>,
    /// Write the newest old version of each file into this new directory
    #[arg(long, value_name = "DIR")]
    extract: Option<PathBuf>,
}

/// Returns the daemon's command line: [`Cli`] and the subcommands that need no daemon.
#[must_use]
pub(crate) fn command_line() -> clap::Command {
    Cli::command()
        .subcommand(Salvage::command())
        .subcommand(super::vault::VaultCommand::command())
}

impl Salvage {
    /// Runs the command.
    ///
    /// # Errors
    /// If no version matches, or one cannot be extracted; the others are extracted first.
    pub(crate) fn run(&self, out: &mut dyn Write) -> io::Result<()> {
        let unreadable = |error: io::Error| {
            io::Error::other(format!(
                "Cannot read the old versions of {}: {error}",
                self.folder.display()
            ))
        };
        let kept = Kept::inspect(&self.folder).map_err(unreadable)?;
        let mut files = kept.list().map_err(unreadable)?;
        files.retain(|file| {
            self.id.as_ref().is_none_or(|id| *id == file.tx)
                && self
                    .path
                    .as_ref()
                    .is_none_or(|path| name_of(file).starts_with(path))
        });
        if files.is_empty() {
            return Err(io::Error::other("No matching old versions found"));
        }
        if let Some(dir) = &self.extract {
            return extract(&kept, &files, dir, out);
        }
        writeln!(out, "ID                REPLACED (UTC)             SIZE  PATH")?;
        for file in &files {
            let time = jiff::Timestamp::from_millisecond(file.kept_at_ms.cast_signed()).unwrap_or_default();
            let time = time.to_string().replace('T', " ");
            writeln!(
                out,
                "{}  {time:.19}  {:>10}  {}",
                file.tx,
                size(file.size),
                shown(name_of(file))
            )?;
        }
        Ok(())
    }
}

/// Returns a version's original path, or its stored name if the path is lost.
fn name_of(file: &KeptFile) -> &Path {
    let name = file
        .path
        .as_ref()
        .map_or(file.place.file_name(), |path| path.as_bytes());
    Path::new(OsStr::from_bytes(name))
}

fn shown(path: &Path) -> String {
    escape(path.as_os_str().as_bytes())
}

fn extract(kept: &Kept, files: &[KeptFile], dir: &Path, out: &mut dyn Write) -> io::Result<()> {
    if !fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_none()) {
        fs::create_dir(dir).map_err(|error| {
            io::Error::other(format!(
                "Cannot create {}: {error}; name a new directory",
                shown(dir)
            ))
        })?;
    }
    let mut newest = BTreeMap::new();
    newest.extend(files.iter().map(|file| (name_of(file), file)));
    // All directories come first, so that nothing is written through an extracted link.
    for parent in newest.keys().filter_map(|name| name.parent()) {
        fs::create_dir_all(dir.join(parent))?;
    }
    let mut failed = 0;
    for (name, file) in &newest {
        if let Err(error) = write_version(kept, file, &dir.join(name)) {
            p2p_sync_daemon_support::logging::print_error(&format!(
                "warning: Cannot extract {}: {error}",
                shown(name)
            ));
            failed += 1;
        }
    }
    writeln!(
        out,
        "Extracted {} to {}",
        counted(newest.len() as u64 - failed, "file", "files"),
        shown(dir)
    )?;
    if failed > 0 {
        let files = counted(failed, "file", "files");
        return Err(io::Error::other(format!(
            "Cannot extract {files}; select a single version with --id"
        )));
    }
    Ok(())
}

fn write_version(kept: &Kept, file: &KeptFile, to: &Path) -> io::Result<()> {
    if file.is_link() {
        return symlink(OsStr::from_bytes(&kept.link_text(file)?), to);
    }
    let mut output = File::options()
        .write(true)
        .create_new(true)
        .mode(file.mode & 0o777)
        .open(to)?;
    if let Err(error) = kept.copy_to(file, &mut output) {
        fs::remove_file(to)?;
        return Err(error);
    }
    output.set_modified(SystemTime::UNIX_EPOCH + Duration::from_nanos(file.mtime_ns.max(0).cast_unsigned()))
}
