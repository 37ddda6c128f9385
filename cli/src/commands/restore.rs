//! `syncctl restore`.

use std::fs::{self, File, FileTimes, OpenOptions, Permissions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use p2p_sync_platform::ext::{OpenOptionsExt as _, OsStrExt as _, PermissionsExt as _};
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1::read_version_response::Part;
use p2p_sync_proto::{reason, v1};
use serde::Serialize;

use crate::args::RestoreArgs;
use crate::client::{Daemon, place, time_is_up};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::{self, SYNCCTL};
use crate::text::{JsonPath, counted, escape, number, prose, size};
use crate::ui::Ui;
use crate::view::version::{VersionJson, author, time};

/// Paths named that could not be restored; the rest is counted.
const PROBLEMS_SHOWN: usize = 20;
/// How long to wait for the status after a restore.
const STATUS_PATIENCE: Duration = Duration::from_secs(5);

/// Which version is wanted.
#[derive(Debug, Clone)]
struct VersionChoice {
    version: Option<String>,
    before: Option<SystemTime>,
}

#[derive(Debug, Serialize)]
struct RestoreJson {
    schema: &'static str,
    #[serde(flatten)]
    path: JsonPath,
    output: Option<JsonPath>,
    version: Option<VersionJson>,
    restored: u64,
    unchanged: u64,
    failed: u64,
    problems: Vec<ProblemJson>,
}

#[derive(Debug, Serialize)]
struct ProblemJson {
    #[serde(flatten)]
    path: JsonPath,
    not_at_hand: bool,
    reason: String,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, args: RestoreArgs) -> Result<(), Stop> {
    let again = place::again(&args.path);
    let path = place::of(daemon, &args.path).await?;
    let wanted = VersionChoice {
        version: args.version,
        before: args.before,
    };
    match args.output {
        Some(output) => write_out(daemon, ui, path, &again, wanted, output).await,
        None => put_back(daemon, ui, path, &again, wanted).await,
    }
}

/// Puts versions back; `again` is the path as it was typed.
async fn put_back(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    path: Vec<u8>,
    again: &str,
    wanted: VersionChoice,
) -> Result<(), Stop> {
    use v1::restore_request::Pick;
    let before = wanted.before.map(|time| Pick::Before(time.into()));
    let pick = wanted.version.map(Pick::Version).or(before);
    let request = v1::RestoreRequest {
        path: path.clone(),
        pick,
    };
    let mut problems = Vec::new();
    let restore = async {
        let mut client = daemon.client().await?;
        let mut steps = client.restore(request).await?.into_inner();
        while let Some(mut step) = steps.message().await? {
            problems.append(&mut step.problems);
            if step.done {
                return Ok(step);
            }
        }
        Err(Failure::stream_ended())
    };
    let last = match daemon.global.timeout {
        Some(limit) => tokio::time::timeout(limit, restore)
            .await
            .unwrap_or_else(|_| Err(time_is_up(limit))),
        None => restore.await,
    };
    let last = last.map_err(|failure| advise(failure, again))?;
    let json = RestoreJson {
        schema: "p2psync.restore/1",
        path: JsonPath::new(&path),
        output: None,
        version: last.version.as_ref().map(VersionJson::of),
        restored: last.restored,
        unchanged: last.unchanged,
        failed: last.failed,
        problems: problems.iter().map(problem).collect(),
    };
    ui.answer(&json, || render(&path, again, &last))?;
    if !ui.json {
        for warning in held_changes(daemon).await {
            ui.note(&format!(
                "warning: this restore does not undo changes that are held.\n{}",
                program::explain(&warning.parts())
            ));
        }
        for problem in problems.iter().take(PROBLEMS_SHOWN) {
            let verb = if last.failed == 0 {
                "Skipped"
            } else {
                "Cannot restore"
            };
            ui.note(&format!(
                "{verb} {}: {}",
                escape(&problem.path),
                prose(&problem.reason)
            ));
        }
    }
    if last.failed == 0 {
        return Ok(());
    }
    Err(not_all(&last, &problems).into())
}

/// Returns the warnings about mass changes that await confirmation. The restore is done, so a failure here is not an error.
async fn held_changes(daemon: &Daemon) -> Vec<v1::Warning> {
    let ask = async {
        let mut client = daemon.client().await.ok()?;
        client
            .get_status(v1::GetStatusRequest {})
            .await
            .ok()?
            .into_inner()
            .status
    };
    let status = tokio::time::timeout(STATUS_PATIENCE, ask).await.ok().flatten();
    let mut warnings = status.unwrap_or_default().warnings;
    warnings.retain(|warning| warning.code == Code::MASS_CHANGES);
    warnings
}

fn problem(problem: &v1::RestoreProblem) -> ProblemJson {
    ProblemJson {
        path: JsonPath::new(&problem.path),
        not_at_hand: problem.not_at_hand,
        reason: problem.reason.clone(),
    }
}

fn render(path: &[u8], again: &str, last: &v1::RestoreResponse) -> String {
    match &last.version {
        Some(_) if last.failed > 0 => "Nothing was restored".to_owned(),
        Some(version) if last.unchanged > 0 => {
            format!("{} is already at version {}", escape(path), version.id)
        }
        Some(version) => format!(
            "Restored {} to version {} ({}, {})\nEarlier versions are kept: {SYNCCTL} history {}",
            escape(path),
            version.id,
            time(version),
            author(version),
            again
        ),
        None => format!(
            "Restored {}; {} unchanged, {} failed",
            counted(last.restored, "path", "paths"),
            number(last.unchanged),
            number(last.failed)
        ),
    }
}

fn not_all(last: &v1::RestoreResponse, problems: &[v1::RestoreProblem]) -> Failure {
    let missing = problems.iter().filter(|problem| problem.not_at_hand).count();
    let mut text = format!("Cannot restore {}", counted(last.failed, "path", "paths"));
    if missing > 0 {
        text.push_str(&format!(
            " ({} not available on any connected device)",
            number(missing as u64)
        ));
    }
    let failure = Failure::new(Exit::No, "NOT_ALL_RESTORED", text);
    if missing > 0 {
        failure.hint(format!(
            "see where each version is stored: {SYNCCTL} history PATH"
        ))
    } else {
        failure.hint(format!(
            "restore to another location: {SYNCCTL} restore PATH -o FILE"
        ))
    }
}

fn advise(failure: Failure, path: &str) -> Failure {
    match failure.reason.as_str() {
        reason::ROLE_TOO_LOW => failure.hint(format!(
            "restore to another location: {SYNCCTL} restore {path} -o FILE"
        )),
        reason::NO_SUCH_VERSION | reason::BYTES_NOT_AT_HAND => {
            failure.hint(format!("list versions: {SYNCCTL} history {path}"))
        }
        _ => failure,
    }
}

async fn write_out(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    path: Vec<u8>,
    again: &str,
    wanted: VersionChoice,
    output: PathBuf,
) -> Result<(), Stop> {
    use v1::read_version_request::Pick;
    let output = daemon.environment.current_dir.join(output);
    if output.symlink_metadata().is_ok() {
        return Err(exists(&output).into());
    }
    let before = wanted.before.map(|time| Pick::Before(time.into()));
    let pick = wanted.version.map(Pick::Version).or(before);
    let request = v1::ReadVersionRequest {
        path: path.clone(),
        pick,
    };
    let read = async {
        let mut client = daemon.client().await?;
        let mut parts = client.read_version(request).await?.into_inner();
        let first = parts.message().await?.and_then(|message| message.part);
        let Some(Part::Version(version)) = first else {
            return Err(Failure::stream_ended());
        };
        let mut target = Target::create(&output, &version)?;
        while let Some(message) = parts.message().await? {
            if let Some(Part::Data(bytes)) = message.part {
                target.write(&bytes)?;
            }
        }
        target.finish(&version)?;
        Ok(version)
    };
    let version = match daemon.global.timeout {
        Some(limit) => tokio::time::timeout(limit, read)
            .await
            .unwrap_or_else(|_| Err(time_is_up(limit))),
        None => read.await,
    };
    let version = version.map_err(|failure| advise(failure, again))?;
    let json = RestoreJson {
        schema: "p2psync.restore/1",
        path: JsonPath::new(&path),
        output: Some(JsonPath::new(output.as_os_str().as_bytes())),
        version: Some(VersionJson::of(&version)),
        restored: 1,
        unchanged: 0,
        failed: 0,
        problems: Vec::new(),
    };
    ui.answer(&json, || {
        format!(
            "Wrote version {} of {} ({}) to {}",
            version.id,
            escape(&path),
            size(version.size),
            escape(output.as_os_str().as_bytes())
        )
    })
}

/// The file that a version is written to; removed again unless it is finished.
struct Target<'p> {
    path: &'p Path,
    file: Option<File>,
    written: u64,
    finished: bool,
}

impl<'p> Target<'p> {
    fn create(path: &'p Path, version: &v1::PathVersion) -> Result<Self, Failure> {
        let made = match version.kind() {
            v1::VersionKind::File => {
                let mut options = OpenOptions::new();
                options
                    .write(true)
                    .create_new(true)
                    .mode(0o600)
                    .open(path)
                    .map(Some)
            }
            v1::VersionKind::Link => {
                let text = std::ffi::OsStr::from_bytes(&version.target);
                p2p_sync_platform::ext::symlink(text, path).map(|()| None)
            }
            v1::VersionKind::Unspecified | v1::VersionKind::Directory | v1::VersionKind::Deleted => {
                let text = "Cannot use --output: this version is a directory or a deletion";
                return Err(Failure::new(Exit::No, "NOT_A_FILE", text)
                    .hint(format!("to restore a directory: {SYNCCTL} rewind PATH --to TIME")));
            }
        };
        match made {
            Ok(file) => Ok(Self {
                path,
                file,
                written: 0,
                finished: false,
            }),
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists => Err(exists(path)),
            Err(e) => Err(cannot("write", path, &e)),
        }
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        if let Some(file) = &mut self.file {
            file.write_all(bytes)
                .map_err(|e| cannot("write", self.path, &e))?;
        }
        self.written += bytes.len() as u64;
        Ok(())
    }

    fn finish(mut self, version: &v1::PathVersion) -> Result<(), Failure> {
        if let Some(file) = &self.file {
            if self.written != version.size {
                return Err(Failure::stream_ended());
            }
            let done = file
                .set_permissions(Permissions::from_mode(version.mode & 0o777))
                .and_then(|()| set_modified(file, modified(version.mtime_ns)))
                .and_then(|()| file.sync_all());
            done.map_err(|e| cannot("finish", self.path, &e))?;
        }
        self.finished = true;
        Ok(())
    }
}

impl Drop for Target<'_> {
    fn drop(&mut self) {
        if !self.finished {
            // A file that cannot be removed is incomplete, which its mode shows.
            let _ = fs::remove_file(self.path);
        }
    }
}

/// Sets the time of a file's last change. The one of its last access is named and not left out: FUSE file systems made with
/// libfuse 2 (`exfat-fuse`, `bindfs`) hear of both times or of none, and the call succeeds all the same.
fn set_modified(file: &File, time: SystemTime) -> io::Result<()> {
    let accessed = file.metadata()?.accessed()?;
    file.set_times(FileTimes::new().set_accessed(accessed).set_modified(time))
}

fn modified(ns: i64) -> SystemTime {
    let distance = Duration::from_nanos(ns.unsigned_abs());
    if ns < 0 {
        SystemTime::UNIX_EPOCH - distance
    } else {
        SystemTime::UNIX_EPOCH + distance
    }
}

fn exists(path: &Path) -> Failure {
    let text = format!("{} already exists", escape(path.as_os_str().as_bytes()));
    Failure::new(Exit::CantCreate, "OUTPUT_EXISTS", text).hint("choose another name with -o")
}

fn cannot(act: &str, path: &Path, e: &io::Error) -> Failure {
    let text = format!("Cannot {act} {}: {e}", escape(path.as_os_str().as_bytes()));
    Failure::new(Exit::CantCreate, "IO", text).hint("choose another location with -o")
}
