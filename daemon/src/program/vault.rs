//! `p2p_sync_daemon vault export`: restores a folder from a vault and the recovery phrase, without a daemon or its state.

mod ledger;
mod resuming;

use std::fs::DirBuilder;
use std::io::{self, BufRead as _, IsTerminal as _, Read as _, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, SystemTime};

use clap::{Args, Parser, Subcommand};
use jiff::tz::TimeZone;
use p2p_sync_core::ledger::SignedEvent;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Entry;
use p2p_sync_folder::error_chain;
use p2p_sync_platform::ext::{DirBuilderExt as _, OsStrExt as _};
use p2p_sync_platform::terminal::HiddenInput;
use p2p_sync_proto::words::{counted, escape, number, size};
use p2p_sync_proto::{phrase, vault, when};
use p2p_sync_vault::{Archive, Extraction, Failure, Unusable};

use self::ledger::Ledger;
use crate::sync::vault::archive::{Found, OpenError, Summary, open_all};
use crate::sync::vault::{LocationError, Place};
use p2p_sync_daemon_store::StoreError;
use p2p_sync_daemon_support::identity;
use p2p_sync_daemon_support::logging::print_error;

/// The bytes of a phrase that are read; 24 words have at most 215.
const MAX_TYPED: u64 = 4096;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
const CTRL_C: u8 = 3;

/// Restore a folder from a vault without a running daemon
#[derive(Debug, Parser)]
#[command(name = "vault")]
pub(crate) struct VaultCommand {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Write the files in a vault into a new directory
    #[command(
        after_help = "Reads the recovery phrase from standard input, and changes nothing in the vault.
A bucket needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment.
Exits with 65 after listing anything that is missing or damaged; all other files are still written.
Run it again to continue an export that has not finished.

Examples:
  p2p_sync_daemon vault export /mnt/usb/backup restored
  p2p_sync_daemon vault export /mnt/usb/backup restored --at 'yesterday 17:00'"
    )]
    Export(Export),
}

#[derive(Debug, Args)]
struct Export {
    /// The vault's directory, or s3://BUCKET/PREFIX
    location: PathBuf,
    /// A new or empty directory, or that of an interrupted export
    dir: PathBuf,
    /// The folder as it was at this local time, such as '2026-11-22 17:00'
    #[arg(long, value_name = "TIME", value_parser = read_time)]
    at: Option<SystemTime>,
    /// The start of the group's id, if the key opens several folders
    #[arg(long, value_name = "ID")]
    group: Option<String>,
    /// Use the device key in this state directory instead of the phrase
    #[arg(long, value_name = "DIR")]
    key_from: Option<PathBuf>,
    /// The bucket's server [default: $AWS_ENDPOINT_URL]
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// The bucket's region [default: $AWS_REGION, or from the endpoint]
    #[arg(long)]
    region: Option<String>,
}

/// Why an export failed or is incomplete.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct ExportError {
    message: String,
    /// Whether it ran to its end, and listed what is missing or damaged.
    pub is_partial: bool,
}

impl From<String> for ExportError {
    fn from(message: String) -> Self {
        Self {
            message,
            is_partial: false,
        }
    }
}

macro_rules! with_causes {
    ($($error:ty),*) => {$(
        impl From<$error> for ExportError {
            fn from(error: $error) -> Self {
                error_chain(&error).into()
            }
        }
    )*};
}
with_causes!(
    io::Error,
    LocationError,
    OpenError,
    StoreError,
    identity::IdentityError,
    p2p_sync_vault::Error
);

impl VaultCommand {
    /// Runs the command.
    ///
    /// # Errors
    /// If nothing could be exported, or anything is missing or damaged.
    pub(crate) fn run(&self, out: &mut dyn Write) -> Result<(), ExportError> {
        let Command::Export(export) = &self.command;
        export.run(out)
    }
}

impl Export {
    fn run(&self, out: &mut dyn Write) -> Result<(), ExportError> {
        let location = match vault::is_bucket(self.location.as_os_str().as_bytes()) {
            true => self.location.clone(),
            false => std::path::absolute(&self.location)?,
        };
        let access = vault::bucket_from_env(self.endpoint.clone(), self.region.clone());
        let place = Place::parse(location.as_os_str().as_bytes(), access.fields())?;
        let site = place.site(None)?;
        // Before the phrase is typed.
        if site.find_all()?.is_empty() {
            return Err(OpenError::Empty.into());
        }
        let target = std::path::absolute(&self.dir)?
            .ancestors()
            .find_map(|dir| dir.canonicalize().ok());
        if let Place::Directory(vault) = &place
            && target.unwrap_or_default().starts_with(vault.canonicalize()?)
        {
            return Err(format!(
                "{} would put decrypted files into the vault; name a directory elsewhere",
                self.dir.display()
            )
            .into());
        }
        let key = if self.key_from.is_some() { "key" } else { "phrase" };
        let Found {
            archive,
            events,
            summary,
        } = self.choose(open_all(&site, &self.secret()?, key, warn)?, key)?;
        // A closed pipe must not end the export.
        let _ = writeln!(out, "Exporting {}", describe(&summary));
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&self.dir);
        created.map_err(|error| format!("Cannot create {}: {error}", self.dir.display()))?;
        let (ledger, skipped) = self.ledger(&archive, events)?;
        let unfinished = ledger.unfinished().len() as u64;
        let Written {
            files,
            bytes,
            lacking,
        } = write(&archive, ledger, &self.dir)?;
        let _ = writeln!(
            out,
            "Exported {} ({}) to {}",
            counted(files, "file", "files"),
            size(bytes),
            self.dir.display()
        );
        if let Some((count, start)) = summary.deleted.filter(|_| self.at.is_none()) {
            let _ = writeln!(
                out,
                "{} paths were deleted shortly before the last backup. To get them, export with --at '{}'",
                number(count),
                format_time(start.try_into().ok(), "%Y-%m-%d %H:%M:%S")
            );
        }
        report(&archive, skipped, unfinished, lacking)
    }

    /// Returns the ledger to export, and the number of events that could not be applied.
    fn ledger(&self, archive: &Archive, events: Vec<SignedEvent>) -> Result<(Ledger, u64), ExportError> {
        resuming::remove_temporaries(&self.dir);
        resuming::clean_up_on_signal(&self.dir)?;
        let mut ledger = Ledger::rebuild(archive, events, &self.dir)?;
        let skipped = ledger.skipped;
        if let Some(time) = self.at {
            ledger = ledger
                .before(archive, time, &self.dir)?
                .ok_or_else(|| "The folder did not exist at that time".to_owned())?;
        }
        for (path, entry) in ledger.after_gaps() {
            let change = if entry.is_some() { "saved" } else { "deleted" };
            warn(&format!(
                "{}: was {change} after a change that is lost",
                escape(path.as_bytes())
            ));
        }
        Ok((ledger, skipped))
    }

    fn secret(&self) -> Result<[u8; 32], ExportError> {
        if let Some(dir) = &self.key_from {
            return Ok(
                identity::load(dir)?.ok_or_else(|| format!("There is no device key in {}", dir.display()))?
            );
        }
        let (mut input, mut text) = (io::stdin().lock().take(MAX_TYPED), Vec::new());
        if io::stdin().is_terminal() {
            let _hidden = HiddenInput::start(CTRL_C)?;
            write!(
                io::stderr(),
                "Recovery phrase (24 words, not shown; an empty line ends it): "
            )?;
            while let buffer @ [.., last] = input.fill_buf()? {
                let (len, is_cancelled) = (buffer.len(), *last == CTRL_C);
                let is_blank = buffer.trim_ascii().is_empty();
                text.extend_from_slice(buffer);
                input.consume(len);
                if is_cancelled
                    || is_blank
                    || phrase::words(&String::from_utf8_lossy(&text)).count() >= phrase::WORDS
                {
                    break;
                }
            }
            writeln!(io::stderr())?;
        } else {
            input.read_to_end(&mut text)?;
        }
        if text.contains(&CTRL_C) {
            return Err("Cancelled".to_owned().into());
        }
        Ok(phrase::read(&String::from_utf8_lossy(&text))
            .map_err(|why| format!("Invalid recovery phrase: {why}"))?)
    }

    /// Anybody who knows the public key can add a group that it opens, so this never picks one of several.
    fn choose(&self, mut found: Vec<Found>, key: &str) -> Result<Found, ExportError> {
        let all: String = found
            .iter()
            .map(|it| format!("\n  {}", describe(&it.summary)))
            .collect();
        let wanted = self.group.as_deref().unwrap_or_default().to_ascii_lowercase();
        found.retain(|it| it.summary.id.starts_with(&wanted));
        match <[Found; 1]>::try_from(found) {
            Ok([only]) => Ok(only),
            Err(_) => {
                Err(format!("Choose one of the folders that this {key} opens with --group ID:{all}").into())
            }
        }
    }
}

fn warn(text: &str) {
    print_error(&format!("warning: {text}"));
}

struct Written {
    files: u64,
    bytes: u64,
    /// The entries that are missing, or were written in an older version.
    lacking: u64,
}

fn write(archive: &Archive, ledger: Ledger, dir: &Path) -> Result<Written, ExportError> {
    let mut tree = ledger.tree()?;
    let resuming::Stock { done, outdated } = resuming::take_stock(dir, &tree, &ledger)?;
    let mut files = tree.iter().filter(|(_, entry)| !entry.node.is_dir()).count() as u64;
    let todo = Vec::from_iter(tree.iter().filter(|(path, _)| !done.contains(path)).cloned());
    let size_of = |tree: &[(RelPath, Entry)]| {
        tree.iter()
            .fold(0_u64, |total, (_, it)| total.saturating_add(it.node.size()))
    };
    let (total, kept) = (size_of(&todo), size_of(&tree) - size_of(&todo));
    // The directories still need their modes and dates.
    tree.retain(|(path, entry)| entry.node.is_dir() || !done.contains(path));
    let unfinished = tempfile::Builder::new()
        .prefix(resuming::TEMPORARY)
        .tempdir_in(dir)?;
    let extraction = Extraction::new(
        archive,
        dir,
        unfinished.path(),
        outdated.keys().cloned().collect(),
    )?;
    let mut failures = with_progress(&extraction, total, || extraction.write_files(&todo))?;
    failures.sort_by_key(|(path, _)| *path);
    let mut lacking = 0;
    let mut list = |path: &RelPath, problem: String, is_absent: bool| {
        warn(&format!("{}: {problem}", escape(path.as_bytes())));
        (lacking, files) = (lacking + 1, files.saturating_sub(is_absent.into()));
    };
    let describe = |failure: &Failure| match failure {
        Failure::NoContent => "was never backed up, or is pruned, purged or damaged in the vault".to_owned(),
        Failure::Write(error) => format!("cannot be written: {error}"),
    };
    for (path, failure) in failures {
        let mut substitute = None;
        for older in matches!(failure, Failure::NoContent)
            .then(|| ledger.versions(path))
            .into_iter()
            .flatten()
        {
            if outdated.get(path) == Some(&older.node) || extraction.write_file(path, &older)?.is_none() {
                substitute = Some(local_time(older.mtime_ns / 1_000_000));
                break;
            }
        }
        let instead = substitute
            .as_ref()
            .map(|time| format!("; wrote its version of {time} instead"));
        list(
            path,
            describe(&failure) + &instead.unwrap_or_default(),
            substitute.is_none(),
        );
    }
    drop((ledger, unfinished));
    for (path, failure) in extraction.finish(&tree)? {
        list(path, describe(&failure), true);
    }
    let bytes = kept + extraction.written.load(Ordering::Relaxed);
    Ok(Written {
        files,
        bytes,
        lacking,
    })
}

/// Shows the written bytes on a terminal while `work` runs.
fn with_progress<T>(extraction: &Extraction<'_>, total: u64, work: impl FnOnce() -> T) -> T {
    let (running, ended) = mpsc::channel::<()>();
    std::thread::scope(|scope| {
        if io::stderr().is_terminal() {
            scope.spawn(move || {
                // Progress is not worth an error.
                while ended.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    let done = size(extraction.written.load(Ordering::Relaxed));
                    let _ = write!(io::stderr(), "\r\x1b[KWritten {done} of {}", size(total));
                }
                let _ = write!(io::stderr(), "\r\x1b[K");
            });
        }
        let result = work();
        drop(running);
        result
    })
}

fn report(archive: &Archive, skipped: u64, unfinished: u64, lacking: u64) -> Result<(), ExportError> {
    let unusable = archive.unusable();
    for (object, why) in &unusable {
        let why = match why {
            Unusable::Damaged => "is missing, unreadable or damaged",
            Unusable::Archived => "is archived; restore it at the provider, and run this command again",
            Unusable::NoKey => "cannot be opened with this key; it may hold later changes",
            Unusable::Newer => "needs a later release",
        };
        warn(&format!("The vault's object {object} {why}"));
    }
    // The files of an unfinished backup explain the chunks that no change refers to.
    let orphans = if unfinished > 0 { &[] } else { archive.orphans() };
    for (pack, count) in orphans {
        let chunks = counted(*count, "chunk", "chunks");
        warn(&format!(
            "The vault's object {pack} has {chunks} that no change refers to; the last backup is unfinished, or its log is lost"
        ));
    }
    let problems = [
        (
            orphans.len() as u64,
            "pack has newer contents than the log",
            "packs have newer contents than the log",
        ),
        (
            unfinished,
            "file is from an unfinished backup, whose other changes are missing",
            "files are from an unfinished backup, whose other changes are missing",
        ),
        (
            lacking,
            "file was not restored as it was",
            "files were not restored as they were",
        ),
        (
            skipped,
            "change could not be applied",
            "changes could not be applied",
        ),
        (
            unusable.len() as u64,
            "object of the vault is unusable",
            "objects of the vault are unusable",
        ),
    ];
    let problems = problems.iter().filter(|(count, ..)| *count > 0);
    let problems: Vec<_> = problems
        .map(|(count, one, many)| counted(*count, one, many))
        .collect();
    match problems.is_empty() {
        true => Ok(()),
        false => Err(ExportError {
            message: problems.join("; "),
            is_partial: true,
        }),
    }
}

fn read_time(text: &str) -> Result<SystemTime, &'static str> {
    when::read(text, &TimeZone::system())
        .ok_or("expected a time such as '2026-11-22 17:00' or 'yesterday 17:00'")
}

fn describe(group: &Summary) -> String {
    let changed = group
        .changed_at
        .map(|time| format_time(time.try_into().ok(), "%Y-%m-%d %H:%M"));
    vault::describe(&group.id, &group.founder, changed, &group.names)
}

fn local_time(ms: i64) -> String {
    format_time(jiff::Timestamp::from_millisecond(ms).ok(), "%Y-%m-%d %H:%M")
}

fn format_time(time: Option<jiff::Timestamp>, format: &str) -> String {
    time.unwrap_or_default()
        .to_zoned_datetime(TimeZone::system())
        .strftime(format)
        .to_string()
}
