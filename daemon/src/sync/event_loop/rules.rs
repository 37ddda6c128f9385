//! Keeps the scanner's ignore rules in step with the engine: the group's current versions, and patterns that followed a rename.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use p2p_sync_core::engine::{CommandError, Fact, FolderCommand, Input, SyncEngine};
use p2p_sync_core::ignore::{IgnoreRules, MovedPattern};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::clock;
use p2p_sync_folder::ignore_rules::{GROUP_FILE, Pattern, Place, RuleSource, Rules};
use tokio::sync::{mpsc, watch};
use tracing::info;

use super::withheld::send_private_files;
use super::{EventLoop, LoopError, Services, Waiting};
use crate::sync::api::{ControlError, Warning, warning};
use crate::sync::handle::LoopHandle;
use crate::sync::history::group_rules::CurrentRules;
use crate::sync::tasks::install::DiskCommand;
use crate::sync::tasks::scan::ScanCommand;

/// The number of moved patterns that get a warning each.
const MAX_WARNINGS: usize = 20;
const MAY_NOT_WRITE: &str = "This device may not write at the top of the folder, so it cannot change the rules of all devices. \
    Use a rule for this device, or ask an owner";

/// The ignore rules in force, their problems, and the engine's inputs to them as they were last passed on.
#[derive(Debug, Default)]
pub(super) struct IgnoreState {
    pub(super) folder: PathBuf,
    /// `None` until the loop has begun.
    pub(super) rules: Option<Arc<Rules>>,
    /// The error of the last attempt to reload the patterns.
    pub(super) reload_error: Option<String>,
    /// The lines of `.stignore` that were not translated exactly.
    pub(super) stignore_problems: Vec<String>,
    moved: Vec<MovedPattern>,
    versions: Option<watch::Sender<CurrentRules>>,
    /// When the current rules were read. Readings of different threads can arrive out of order.
    read_at: Option<Instant>,
    /// The changed pages of the record of kept-back entries, for the task that writes its copy.
    pub(super) record: Option<mpsc::UnboundedSender<BTreeMap<u8, Vec<u8>>>>,
    /// Why a version of the group's ignore file is not stored.
    pub(super) missing: Option<String>,
}

impl LoopHandle {
    /// Returns the rules in force.
    pub(crate) async fn ignore_rules(&self) -> Result<Arc<Rules>, ControlError> {
        self.read(|this| this.ignore.rules.clone())
            .await?
            .ok_or(ControlError::NotReady)
    }

    /// Returns where the rules are read from, and the patterns that have followed renames.
    pub(crate) async fn rule_source(&self) -> Result<(RuleSource, Vec<MovedPattern>), ControlError> {
        self.read(|this| {
            (
                this.services.changing.now.rule_source(),
                this.ignore.moved.clone(),
            )
        })
        .await
    }

    /// Applies rules that the caller has read, unless newer ones apply. `waived` are the patterns that the user has just removed
    /// from the group's rules.
    pub(crate) async fn apply_rules(
        &self,
        rules: Arc<Rules>,
        read_at: Instant,
        waived: Vec<Arc<dyn IgnoreRules>>,
    ) -> Result<(), ControlError> {
        self.call(move |this, reply| {
            this.new_rules(rules, read_at)?;
            for pattern in waived {
                this.input(Input::WaivePattern(pattern))?;
            }
            // The caller reads the problems of its patterns from the status.
            this.publish_status();
            // It also reads from the store which files are still shared.
            this.submit(FolderCommand::Flush.into(), Waiting::Done(reply))
        })
        .await?
    }

    /// Has the scanner read the rules again.
    pub(crate) fn reload_rules(&self) {
        self.post(|this| {
            this.ignore.reload(&this.services);
            Ok(())
        });
    }

    /// Fails if this device's role or mode keeps it from publishing the group's ignore file, which has this path.
    pub(crate) async fn may_change_group_rules(&self, path: RelPath) -> Result<(), ControlError> {
        let is_barred =
            self.read(move |this| this.engine.status().role.is_some() && !this.engine.may_write(&path));
        match is_barred.await? {
            true => Err(CommandError::Invalid(MAY_NOT_WRITE).into()),
            false => Ok(()),
        }
    }

    /// Shows why a version of the group's ignore file is missing; `None` if all are stored.
    pub(crate) fn report_missing_group_rules(&self, reason: Option<String>) {
        self.post(|this| {
            this.ignore.missing = reason;
            Ok(())
        });
    }
}

impl IgnoreState {
    pub(super) fn new(folder: PathBuf) -> Self {
        let mut state = Self {
            folder,
            ..Self::default()
        };
        state.read_stignore_problems();
        state
    }

    pub(super) fn is_ignored(&self, path: &RelPath, is_dir: bool) -> bool {
        self.rules.as_ref().is_some_and(|it| it.is_ignored(path, is_dir))
    }

    pub(super) fn warnings(&self, is_joining: bool) -> impl Iterator<Item = Warning> {
        let held = if is_joining {
            ", and this joining device publishes nothing"
        } else {
            ""
        };
        let missing = self.missing.iter().map(move |why| warning!(
            GROUP_RULES_MISSING,
            "Cannot get the current {GROUP_FILE}: {why}. Until it is stored, changes to the group's ignore rules do not apply here{held}"
        ));
        let moved = self.moved.iter().rev().take(MAX_WARNINGS);
        missing.chain(moved.map(|MovedPattern { origin, text, .. }| {
            warning!(
                PATTERN_MOVED,
                "The ignore pattern {origin} also applies as {text} because a directory was renamed"
            )
        }))
    }
}

impl EventLoop {
    pub(super) fn new_rules(&mut self, rules: Arc<Rules>, read_at: Instant) -> Result<(), LoopError> {
        if Some(read_at) < self.ignore.read_at {
            return Ok(());
        }
        self.ignore.read_at = Some(read_at);
        match &self.ignore.rules {
            Some(old) if old.is_same_as(&rules) => return Ok(()),
            Some(_) => {
                info!("The ignore patterns have changed");
                self.services.to_disk(DiskCommand::RulesChanged);
            }
            None => {
                (self.ignore.read_kept_back().into_iter()).for_each(|page| self.record(Fact::KeptBack(page)));
            }
        }
        self.ignore.rules = Some(rules.clone());
        self.services.saves.set_rules(&rules);
        self.transfers.served_rules.send_replace(rules.clone());
        self.transfers.provider.recheck_open_files();
        self.input(Input::IgnoreRules(rules))
    }
}

impl IgnoreState {
    /// Warns while the rules of a deleted group file apply, here or elsewhere.
    pub(super) fn deleted_rules_warning(&self, engine: &SyncEngine) -> Option<Warning> {
        if engine.missed_deleted_group_rules(clock::now().wall_ms) {
            return Some(warning!(
                GROUP_RULES_UNKNOWN,
                "{GROUP_FILE} was deleted before this device got it, so its rules apply only on other devices, and new files are withheld here"
            ));
        }
        let is_of_group = |pattern: &Pattern| matches!(pattern.place, Place::Group(_));
        let patterns = self.rules.as_ref()?.patterns();
        (engine.is_group_file_deleted() && patterns.iter().any(is_of_group)).then(|| {
            warning!(
                GROUP_RULES_DELETED,
                "{GROUP_FILE} was deleted, and its rules still apply"
            )
        })
    }

    pub(super) fn reload(&self, services: &Services) {
        services.to_scan(ScanCommand::ReloadRules(self.moved.clone()));
    }

    /// Passes on what the last input changed, before any scan that the engine requests.
    pub(super) fn feed(&mut self, engine: &SyncEngine, services: &Services) {
        if self.moved != engine.moved_patterns() {
            self.moved = engine.moved_patterns().to_vec();
            // New rules start a scan, which must know the private files.
            send_private_files(engine, services);
            self.reload(services);
        }
        let Some(versions) = engine.group_rule_versions() else {
            return;
        };
        let current = CurrentRules {
            versions: versions.to_vec(),
            keeps_old: engine.keeps_old_group_rules(),
        };
        match &self.versions {
            Some(sender) if *sender.borrow() == current => {}
            Some(sender) => drop(sender.send_replace(current)),
            None => {
                let (sender, receiver) = watch::channel(current);
                self.versions = Some(sender);
                services.history.group_rules.follow(receiver);
            }
        }
    }
}
