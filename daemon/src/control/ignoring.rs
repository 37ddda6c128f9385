//! RPCs for ignore rules.

use std::ffi::OsStr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::{self, GROUP_FILE, IGNORE_FILE, Pattern, Place, Rules};
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::v1::ignore_service_server::IgnoreService;
use p2p_sync_proto::{reason, v1};
use tonic::{Request, Response, Status};

use super::convert;
use super::service::Rpcs;
use super::status::{cannot_run, from_error, invalid, refused};
use crate::sync::api::{ControlCommand, ControlError, GROUP_RULES_UNKNOWN};

/// Paths that one call may ask about.
const MAX_PATHS: usize = 1000;
/// The longest wait for new patterns. A scanner that takes longer is hashing, and reads them before it examines another directory.
const APPLY_WAIT: Duration = Duration::from_secs(5);
const APPLY_POLL: Duration = Duration::from_millis(5);

#[tonic::async_trait]
impl IgnoreService for Rpcs {
    async fn list_ignore_patterns(
        &self,
        _request: Request<v1::ListIgnorePatternsRequest>,
    ) -> Result<Response<v1::ListIgnorePatternsResponse>, Status> {
        let patterns = self.rules().await?.patterns().iter().map(to_proto).collect();
        Ok(Response::new(v1::ListIgnorePatternsResponse { patterns }))
    }

    async fn test_ignored(
        &self,
        request: Request<v1::TestIgnoredRequest>,
    ) -> Result<Response<v1::TestIgnoredResponse>, Status> {
        let paths = request.into_inner().paths;
        if paths.len() > MAX_PATHS {
            let text = format!("Too many paths (at most {MAX_PATHS})");
            return Err(invalid(reason::INVALID_ARGUMENT, text));
        }
        let paths = paths.into_iter().map(convert::rel_path);
        let paths: Vec<Option<RelPath>> = paths.collect::<Result<_, _>>()?;
        let paths: Vec<RelPath> = paths.into_iter().flatten().collect();
        let rules = self.rules().await?;
        let folder = self.backend.status.borrow().folder.clone();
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
        for pattern in &add {
            ignore_rules::check(pattern).map_err(|why| invalid(reason::INVALID_ARGUMENT, why))?;
        }
        let folder = self.backend.status.borrow().folder.clone();
        let path = folder.join(if of_group { GROUP_FILE } else { IGNORE_FILE });
        if of_group && path.symlink_metadata().is_err() {
            // A new file would end those rules on the other devices, which would then publish what they ignore.
            let status = self.backend.status.borrow();
            if let Some(warning) = status.warnings.iter().find(|it| it.code == GROUP_RULES_UNKNOWN) {
                return Err(refused(reason::BYTES_NOT_AT_HAND, warning.message.clone()));
            }
        }
        let added = add.clone();
        let change = move || ignore_rules::change(&folder, of_group, &add, &remove);
        let changed = tokio::task::spawn_blocking(change).await;
        let changed = changed.map_err(|error| cannot_run(&error.to_string()))?;
        let changed = changed.map_err(|source| from_error(&ControlError::Write { path, source }))?;
        if changed {
            let path = None;
            self.ask(|reply| ControlCommand::Rescan { path, reply }).await?;
            self.wait_for_patterns(&added).await?;
        }
        Ok(Response::new(v1::ChangeIgnorePatternsResponse { changed }))
    }
}

impl Rpcs {
    /// Waits until the engine has these patterns. A scan that began with the old rules could otherwise publish a file that the
    /// caller creates next.
    async fn wait_for_patterns(&self, added: &[String]) -> Result<(), Status> {
        let deadline = Instant::now() + APPLY_WAIT;
        while Instant::now() < deadline {
            let rules = self.rules().await?;
            let applies = |text: &String| {
                rules
                    .patterns()
                    .iter()
                    .any(|known| known.text.trim_end() == text.trim_end())
            };
            if added.iter().all(applies) {
                return Ok(());
            }
            tokio::time::sleep(APPLY_POLL).await;
        }
        Ok(())
    }

    async fn rules(&self) -> Result<Arc<Rules>, Status> {
        self.ask(|reply| ControlCommand::IgnoreRules { reply }).await
    }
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
    };
    v1::IgnorePattern {
        text: pattern.text.clone(),
        source: source.into(),
        line: line as u64,
    }
}
