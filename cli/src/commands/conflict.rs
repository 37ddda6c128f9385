//! `syncctl conflict`: files that several devices changed concurrently.
//!
//! The daemon lists the versions and supplies their contents. This module computes the resolution; the daemon
//! applies it and keeps the replaced files as old versions.

mod keep;
mod merge;
mod program;
mod show;
mod unmerge;

use std::ffi::OsString;
use std::time::Duration;

use p2p_sync_proto::conflict::MAX_CONTENT;
use p2p_sync_proto::v1::read_version_response::Part;
use p2p_sync_proto::{reason, v1};
use serde::Serialize;

use crate::args::ConflictCommand;
use crate::client::{CALL_TIMEOUT, Channel, Conflicts, Daemon, MAX_RESPONSE, place, time_is_up};
use crate::exit::{Exit, Failure, Stop};
use crate::text::layout::table;
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, counted, escape, shell, size};
use crate::ui::Ui;
use crate::view::version::{VersionJson, author, kind, time};

/// Conflicts asked for at once.
const PAGE: i32 = 1_000;
/// Bytes of a version may have to come from another device.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Serialize)]
struct ConflictsJson {
    schema: &'static str,
    conflicts: Vec<ConflictJson>,
}

/// One conflict as JSON.
#[derive(Debug, Serialize)]
struct ConflictJson {
    #[serde(flatten)]
    path: JsonPath,
    versions: Vec<StandingJson>,
}

#[derive(Debug, Serialize)]
struct StandingJson {
    #[serde(flatten)]
    version: VersionJson,
    copy: Option<JsonPath>,
    ancestor: Option<VersionJson>,
}

impl ConflictJson {
    fn of(conflict: &v1::Conflict) -> Self {
        let versions = conflict.versions.iter().map(|each| StandingJson {
            version: VersionJson::of(&version(each)),
            copy: is_copy(each).then(|| JsonPath::new(&each.copy)),
            ancestor: each.ancestor.as_ref().map(VersionJson::of),
        });
        Self {
            path: JsonPath::new(&conflict.path),
            versions: versions.collect(),
        }
    }
}

pub(crate) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    command: Option<ConflictCommand>,
) -> Result<(), Stop> {
    match command {
        None | Some(ConflictCommand::List) => list(daemon, ui).await,
        Some(ConflictCommand::Show { path }) => show::run(daemon, ui, path).await,
        Some(ConflictCommand::Keep(wanted)) => keep::run(daemon, ui, wanted).await,
        Some(ConflictCommand::Merge(wanted)) => merge::run(daemon, ui, wanted).await,
        Some(ConflictCommand::Unmerge { path, version }) => unmerge::run(daemon, ui, path, version).await,
    }
}

async fn list(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let mut conflicts = Vec::new();
    let mut page_token = String::new();
    loop {
        let request = v1::ListConflictsRequest {
            page_size: PAGE,
            page_token,
            ..Default::default()
        };
        let call = async |channel: Channel| {
            Conflicts::new(channel)
                .max_decoding_message_size(MAX_RESPONSE)
                .list_conflicts(request)
                .await
        };
        let mut page = daemon.call_on(CALL_TIMEOUT, call).await?;
        conflicts.append(&mut page.conflicts);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    let json = ConflictsJson {
        schema: "p2psync.conflicts/1",
        conflicts: conflicts.iter().map(ConflictJson::of).collect(),
    };
    ui.answer(&json, || render_all(&conflicts))
}

fn render_all(conflicts: &[v1::Conflict]) -> String {
    if conflicts.is_empty() {
        return "No conflicts".to_owned();
    }
    let count = counted(conflicts.len() as u64, "conflict", "conflicts");
    format!(
        "{}\n{count}\nTo compare:  {SYNCCTL} conflict show PATH\nTo merge:    {SYNCCTL} conflict merge PATH\nTo choose:   {SYNCCTL} conflict keep PATH --version DEVICE",
        render(conflicts)
    )
}

/// Returns each conflict as its path and a line for each version.
fn render(conflicts: &[v1::Conflict]) -> String {
    let versions = conflicts.iter().flat_map(|conflict| &conflict.versions);
    let rows = table(&versions.map(row).collect::<Vec<_>>());
    let mut rows = rows.lines();
    let mut text = String::new();
    for conflict in conflicts {
        text.push_str(&escape(&conflict.path));
        text.push('\n');
        for row in rows.by_ref().take(conflict.versions.len()) {
            text.push_str("  ");
            text.push_str(row);
            text.push('\n');
        }
    }
    text
}

fn row(each: &v1::ConflictVersion) -> Vec<String> {
    let version = version(each);
    vec![
        if is_copy(each) { "copy" } else { "file" }.to_owned(),
        author(&version),
        time(&version),
        match version.kind() {
            v1::VersionKind::File => size(version.size),
            other => kind(other).to_owned(),
        },
        escape(&each.copy),
    ]
}

fn is_copy(each: &v1::ConflictVersion) -> bool {
    !each.copy.is_empty()
}

fn version(each: &v1::ConflictVersion) -> v1::PathVersion {
    each.version.clone().unwrap_or_default()
}

/// A conflict that a user named.
struct Named {
    conflict: v1::Conflict,
    /// The typed path, relative to the folder: the file or one of its copies.
    path: Vec<u8>,
    /// The same for a command that is to be typed next.
    again: String,
}

impl Named {
    /// Returns the conflict of a file or of one of its copies.
    async fn find(daemon: &Daemon, typed: &OsString) -> Result<Self, Stop> {
        let again = place::again(typed);
        let path = place::of(daemon, typed).await?;
        if path.is_empty() {
            let failure = Failure::new(
                Exit::Usage,
                reason::BAD_PATH,
                "Expected a file, not the folder root",
            );
            return Err(failure
                .hint(format!("list conflicts: {SYNCCTL} conflict list"))
                .into());
        }
        let request = v1::ListConflictsRequest {
            path: path.clone(),
            ..Default::default()
        };
        let call = async |channel: Channel| Conflicts::new(channel).list_conflicts(request).await;
        let page = daemon.call_on(CALL_TIMEOUT, call).await?;
        let Some(conflict) = page.conflicts.into_iter().next() else {
            let text = format!("{} has no conflict", escape(&path));
            let failure = Failure::new(Exit::No, reason::NO_CONFLICT, text);
            return Err(failure
                .hint(format!("list conflicts: {SYNCCTL} conflict list"))
                .into());
        };
        Ok(Self {
            conflict,
            path,
            again,
        })
    }

    /// Returns the file for a command that is to be typed next.
    fn file_again(&self) -> String {
        if self.path == self.conflict.path {
            self.again.clone()
        } else {
            shell(&self.conflict.path)
        }
    }

    /// Returns the version that is the file.
    fn file(&self) -> Option<&v1::ConflictVersion> {
        self.conflict.versions.iter().find(|each| !is_copy(each))
    }

    fn copies(&self) -> impl Iterator<Item = &v1::ConflictVersion> + Clone {
        self.conflict.versions.iter().filter(|each| is_copy(each))
    }

    /// Returns a request that changes nothing yet.
    fn request(&self) -> v1::SettleConflictRequest {
        v1::SettleConflictRequest {
            path: self.conflict.path.clone(),
            seen: self
                .conflict
                .versions
                .iter()
                .map(|each| version(each).id)
                .collect(),
            ..Default::default()
        }
    }

    async fn settle(
        &self,
        daemon: &Daemon,
        request: v1::SettleConflictRequest,
    ) -> Result<v1::SettleConflictResponse, Failure> {
        let call = async |channel: Channel| Conflicts::new(channel).settle_conflict(request).await;
        let done = daemon.call_on(READ_TIMEOUT, call).await;
        done.map_err(|failure| self.explain(failure))
    }

    /// Says what to do after a conflict did not end.
    fn explain(&self, failure: Failure) -> Failure {
        let again = &self.again;
        match failure.reason.as_str() {
            reason::CHANGED_MEANWHILE => failure.hint(format!("review the current versions: {SYNCCTL} conflict show {again}")),
            reason::BYTES_NOT_AT_HAND => failure.hint(format!("connect a device that has this version; see: {SYNCCTL} peers")),
            reason::NOT_MERGED => failure.hint(format!(
                "choose a version: {SYNCCTL} conflict keep {again} --version DEVICE\nor use another merge tool: --with PROGRAM"
            )),
            _ => failure,
        }
    }

    /// Returns the bytes of a version; `None` if no connected device has them, or they are more than can be handled.
    async fn read(&self, daemon: &Daemon, version: &v1::PathVersion) -> Result<Option<Vec<u8>>, Failure> {
        if version.kind() != v1::VersionKind::File || version.size > MAX_CONTENT as u64 {
            return Ok(None);
        }
        let request = v1::ReadVersionRequest {
            path: self.conflict.path.clone(),
            pick: Some(v1::read_version_request::Pick::Version(version.id.clone())),
        };
        let read = async {
            let mut parts = daemon.client().await?.read_version(request).await?.into_inner();
            let mut bytes = Vec::new();
            while let Some(message) = parts.message().await? {
                if let Some(Part::Data(mut data)) = message.part {
                    bytes.append(&mut data);
                }
            }
            Ok::<_, Failure>(bytes)
        };
        let limit = daemon.timeout(READ_TIMEOUT);
        let read = tokio::time::timeout(limit, read).await;
        match read.unwrap_or_else(|_| Err(time_is_up(limit))) {
            Ok(bytes) if bytes.len() as u64 == version.size => Ok(Some(bytes)),
            Ok(_) => Err(Failure::stream_ended()),
            Err(failure) if failure.reason == reason::BYTES_NOT_AT_HAND => Ok(None),
            Err(failure) => Err(failure),
        }
    }
}

/// Returns who wrote a version and when, for a line of text.
fn who(version: &v1::PathVersion) -> String {
    format!("{}, {}", author(version), time(version))
}

#[cfg(test)]
mod tests;
