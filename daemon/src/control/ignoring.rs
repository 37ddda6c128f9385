//! RPCs for ignore rules.

mod group_file;
pub(super) mod matches;
mod recorded;

use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use p2p_sync_core::ignore::IgnoreRules;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::rule_files::RuleEdit;
use p2p_sync_folder::ignore_rules::{self, GROUP_FILE, IGNORE_FILE, Pattern, Place, RuleFile, Rules};
use p2p_sync_folder::own_dir;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::action::suggest;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1::ignore_service_server::IgnoreService;
use p2p_sync_proto::{reason, v1};
use tonic::{Request, Response, Status};

use super::client::LoopClient;
use super::convert;
use super::locks::LockClient;
use super::service::Rpcs;
use super::status::{bad_argument, cannot_run, from_error, refused};
use crate::sync::api::ControlError;

/// Paths that one call may ask about.
const MAX_PATHS: usize = 1000;
/// The maximum number of withheld paths in a response. At 4 KiB each they stay below the message limit.
const MAX_LISTED: usize = 1000;
/// How long a new rule of the group may take to be published, and how often that is checked. Clients wait five seconds.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(3);
const PUBLISH_POLL: Duration = Duration::from_millis(20);

#[tonic::async_trait]
impl IgnoreService for Rpcs {
    async fn list_ignore_patterns(
        &self,
        _request: Request<v1::ListIgnorePatternsRequest>,
    ) -> Result<Response<v1::ListIgnorePatternsResponse>, Status> {
        let rules = self.rules.current().await?;
        let patterns = rules.patterns().iter().map(to_proto).collect();
        Ok(Response::new(v1::ListIgnorePatternsResponse { patterns }))
    }

    async fn test_ignored(
        &self,
        request: Request<v1::TestIgnoredRequest>,
    ) -> Result<Response<v1::TestIgnoredResponse>, Status> {
        let paths = rel_paths(request.into_inner().paths)?;
        let paths: Vec<RelPath> = paths.into_iter().flatten().collect();
        let rules = self.rules.current().await?;
        let folder = self.client.status().folder.clone();
        let judge = move || paths.iter().map(|path| verdict(&rules, &folder, path)).collect();
        let verdicts = tokio::task::spawn_blocking(judge).await;
        let verdicts = verdicts.map_err(|error| cannot_run(&error.to_string()))?;
        Ok(Response::new(v1::TestIgnoredResponse { verdicts }))
    }

    async fn change_ignore_patterns(
        &self,
        request: Request<v1::ChangeIgnorePatternsRequest>,
    ) -> Result<Response<v1::ChangeIgnorePatternsResponse>, Status> {
        let v1::ChangeIgnorePatternsRequest {
            of_group,
            add,
            remove,
        } = request.into_inner();
        let (added, removed) = (add.clone(), remove.clone());
        let write = move |folder: &Path| ignore_rules::change(folder, of_group, &add, &remove);
        let changed = self
            .rules
            .edit(&self.locks, of_group, &added, &removed, write)
            .await?;
        Ok(Response::new(v1::ChangeIgnorePatternsResponse { changed }))
    }

    async fn list_withheld(
        &self,
        _request: Request<v1::ListWithheldRequest>,
    ) -> Result<Response<v1::ListWithheldResponse>, Status> {
        let (paths, total) = listed(&self.client.handle.withheld().await?);
        Ok(Response::new(v1::ListWithheldResponse { paths, total }))
    }

    async fn release_withheld(
        &self,
        request: Request<v1::ReleaseWithheldRequest>,
    ) -> Result<Response<v1::ReleaseWithheldResponse>, Status> {
        // An empty path is the whole folder.
        let paths = rel_paths(request.into_inner().paths)?.into_iter().collect();
        let (paths, total) = listed(&self.client.handle.release_withheld(paths).await?);
        Ok(Response::new(v1::ReleaseWithheldResponse { paths, total }))
    }
}

/// Reads and edits the ignore files, and has the engine apply them.
#[derive(Debug, Clone)]
pub(super) struct RuleEditor(pub(super) LoopClient);

impl RuleEditor {
    /// Runs `write`, which adds and removes these patterns, and applies the result. Returns whether anything changed.
    async fn write(
        &self,
        of_group: bool,
        added: &[String],
        removed: &[String],
        write: impl FnOnce(&Path) -> io::Result<bool> + Send + 'static,
    ) -> Result<bool, Status> {
        let deadline = Instant::now() + PUBLISH_TIMEOUT;
        for pattern in added {
            ignore_rules::check_rule(pattern).map_err(bad_argument)?;
        }
        // A folder that does not run must refuse before the file is changed.
        self.current().await?;
        let folder = self.0.status().folder.clone();
        let path = own_dir::resolve(&folder, if of_group { GROUP_FILE } else { IGNORE_FILE });
        if of_group && path.symlink_metadata().is_err() {
            // A new file would end those rules on the other devices, which would then publish what they ignore.
            let status = self.0.status();
            if let Some(warning) = status
                .warnings
                .iter()
                .find(|it| it.code == Code::GROUP_RULES_UNKNOWN)
            {
                let refusal = refused(reason::BYTES_NOT_AT_HAND, warning.message.clone());
                return Err(suggest(refusal, warning.actions.clone()));
            }
        }

        let allowed = added.iter().filter_map(|pattern| pattern.strip_prefix('!'));
        let waived = allowed
            .chain(removed.iter().map(String::as_str))
            .filter(|_| of_group);
        let waived: Vec<Rules> = waived.filter_map(|pattern| Rules::of(pattern).ok()).collect();
        let change = move || write(&folder);
        let changed = tokio::task::spawn_blocking(change).await;
        let changed = changed.map_err(|error| cannot_run(&error.to_string()))?;
        let changed = changed.map_err(|source| from_error(&ControlError::Write { path, source }))?;
        let rules = self.apply(if changed { waived } else { Vec::new() }).await?;
        if changed {
            self.0.ask(self.0.handle.rescan(None)).await?;
        }
        let applies = |text: &&String| {
            rules
                .patterns()
                .iter()
                .any(|known| known.text.trim_end() == text.trim_end())
        };
        if let Some(pattern) = added.iter().find(|pattern| !applies(pattern)) {
            let why = rules
                .problems()
                .first()
                .map_or("it was removed again", String::as_str);
            return Err(refused(
                reason::INVALID_ARGUMENT,
                format!("The pattern {pattern} does not apply: {why}"),
            ));
        }
        if let Some((file, _)) = rules
            .group_file()
            .filter(|_| changed && of_group && !added.is_empty())
        {
            // Only a published rule outlasts the deletion of its file. A paused device cannot publish it.
            while Instant::now() < deadline && !self.current().await?.has_group_version(&file) {
                tokio::time::sleep(PUBLISH_POLL).await;
            }
        }
        Ok(changed)
    }

    /// Reads the patterns, and returns once the engine applies them. `waived` are those whose end is consent.
    pub(super) async fn apply(&self, waived: Vec<Rules>) -> Result<Arc<Rules>, Status> {
        let (source, moved) = self.0.handle.rule_source().await?;
        let read_at = Instant::now();
        let rules = Arc::new(read(move || source.read()?.following(&moved)).await?);
        let waived = waived
            .into_iter()
            .map(|pattern| Arc::new(pattern) as Arc<dyn IgnoreRules>);
        self.0
            .handle
            .apply_rules(rules.clone(), read_at, waived.collect())
            .await?;
        Ok(rules)
    }

    async fn current(&self) -> Result<Arc<Rules>, Status> {
        self.0.ask(self.0.handle.ignore_rules()).await
    }

    pub(super) async fn preview(&self, edit: RuleEdit) -> Result<(Arc<Rules>, Rules), Status> {
        let (source, moved) = self.0.handle.rule_source().await?;
        let folder = source.folder().to_owned();
        let file = read(move || RuleFile::read(&folder, edit.of_group)).await?;
        let edited = read(move || source.read_edited(Some((&file, &edit.new)))?.following(&moved)).await?;
        Ok((self.current().await?, edited))
    }

    pub(super) async fn save(&self, locks: &LockClient, edit: RuleEdit) -> Result<(), Status> {
        let (of_group, added, removed) = (edit.of_group, edit.added(), edit.removed());
        let write = move |folder: &Path| {
            let file = RuleFile::read(folder, of_group)?;
            if String::from_utf8_lossy(&file.text()) != edit.old {
                return Err(io::Error::other("it has changed in the meantime"));
            }
            file.replace(edit.new.as_bytes())
        };
        self.edit(locks, of_group, &added, &removed, write)
            .await
            .map(drop)
    }

    pub(super) async fn text(&self, of_group: bool) -> Result<String, Status> {
        let folder = self.0.status().folder.clone();
        let file = read(move || RuleFile::read(&folder, of_group)).await?;
        Ok(String::from_utf8_lossy(&file.text()).into_owned())
    }
}

async fn read<T: Send + 'static, E: std::error::Error + Send + 'static>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, Status> {
    let read = tokio::task::spawn_blocking(work).await;
    let read = read.map_err(|error| cannot_run(&error.to_string()))?;
    read.map_err(|error| from_error(&ControlError::Read(p2p_sync_folder::error_chain(&error))))
}

fn rel_paths(paths: Vec<Vec<u8>>) -> Result<Vec<Option<RelPath>>, Status> {
    if paths.len() > MAX_PATHS {
        let text = format!("Too many paths (at most {MAX_PATHS})");
        return Err(bad_argument(text));
    }
    paths.into_iter().map(convert::rel_path).collect()
}

fn listed(paths: &[RelPath]) -> (Vec<Vec<u8>>, u64) {
    let first = paths.iter().take(MAX_LISTED).map(|path| path.as_bytes().to_vec());
    (first.collect(), paths.len() as u64)
}

fn verdict(rules: &Rules, folder: &Path, path: &RelPath) -> v1::IgnoreVerdict {
    let there = folder.join(OsStr::from_bytes(path.as_bytes()));
    let is_dir = there.symlink_metadata().is_ok_and(|meta| meta.is_dir());
    v1::IgnoreVerdict {
        path: path.as_bytes().to_vec(),
        ignored: rules.is_ignored(path, is_dir),
        pattern: rules.decider(path, is_dir).map(to_proto),
    }
}

fn to_proto(pattern: &Pattern) -> v1::IgnorePattern {
    let (source, line) = match pattern.place {
        Place::BuiltIn => (v1::IgnoreSource::BuiltIn, 0),
        Place::Configuration => (v1::IgnoreSource::Configuration, 0),
        Place::Group(line) => (v1::IgnoreSource::Group, line),
        Place::Device(line) => (v1::IgnoreSource::Device, line),
        Place::File(_, line) => (v1::IgnoreSource::File, line),
    };
    v1::IgnorePattern {
        text: pattern.text.clone(),
        source: source.into(),
        line: line as u64,
        file: match &pattern.place {
            Place::File(name, _) => name.to_string(),
            _ => String::new(),
        },
    }
}
