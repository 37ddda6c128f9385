//! Ignore rules in random schedules.
//!
//! Before the final checks every device drops its rules. The usual invariants then show that no pattern cost anyone a file.

use std::sync::Arc;

use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;

use super::{REST_MS, World};
use crate::sim::actions::is_copy;
use crate::sim::device::rules;
use crate::sim::disk::Kind;
use crate::sim::rng::Rng;
use crate::sim::services::ScanTask;

/// The prefix of the names of files that must stay on their device, however their directories are renamed.
const SECRET: &str = "secret";

impl World {
    /// Ignores an entry, by name or by path.
    pub(super) fn ignore_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let paths = self.with_hand(device, |hand| hand.paths(|_| true));
        let Some(path) = rng.pick(&paths).filter(|path| !is_copy(path)) else {
            return Ok(());
        };
        let pattern = if rng.percent(50) {
            format!("/{path}")
        } else {
            String::from_utf8_lossy(path.file_name()).into_owned()
        };
        self.edit_patterns(device, |patterns| patterns.push(pattern))
    }

    pub(super) fn unignore_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        self.edit_patterns(device, |patterns| {
            patterns.retain(|pattern| pattern.contains(SECRET) || rng.percent(30));
        })
    }

    /// Adds an anchored pattern for a new file in a synced directory, and saves the file.
    pub(super) fn save_secret(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let mut dirs = self.with_hand(device, |hand| hand.paths(|kind| *kind == Kind::Dir));
        let here = &self.devices[device];
        dirs.retain(|dir| {
            here.store.durable().installed.get(dir).map(|row| row.fingerprint) == here.disk.fingerprint(dir)
        });
        let name = format!("{SECRET}{}", rng.bits());
        let Some(path) = rng.pick(&dirs).and_then(|dir| dir.join(name.as_bytes()).ok()) else {
            return Ok(());
        };
        self.edit_patterns(device, |patterns| patterns.push(format!("/{path}")))?;
        self.secrets.push(name.into_bytes());
        self.by_hand(device, rng, |hand, rng| {
            let bytes = hand.fresh(rng);
            hand.write_file(&path, bytes, rng)
        })
    }

    /// Stops checking the secrets in ignored directories: patterns do not follow the rename of those (docs/ignoring.md).
    pub(super) fn drop_unwatched_secrets(&mut self, device: usize) {
        let here = &self.devices[device];
        for path in here.disk.tree().keys() {
            if path.parent().is_some_and(|dir| here.rules.is_ignored(&dir, true)) {
                self.secrets.retain(|name| name != path.file_name());
            }
        }
    }

    fn edit_patterns(&mut self, device: usize, edit: impl FnOnce(&mut Vec<String>)) -> Result<(), String> {
        let patterns = self.patterns.entry(device).or_default();
        edit(patterns);
        self.trace.line(format_args!(
            "{:>8} {device} user: ignore {patterns:?}",
            self.time_ms
        ));
        self.last_activity_ms = self.time_ms;
        let compiled = rules(&patterns.iter().map(String::as_str).collect::<Vec<_>>());
        self.ignore(device, compiled)
    }

    /// Gives the scanner the patterns that followed a rename, as the daemon does before a full scan.
    pub(super) fn feed_moved_patterns(&mut self, device: usize) {
        let here = &self.devices[device];
        if let Some(engine) = &here.engine
            && !engine.moved_patterns().is_empty()
            && let Ok(extended) = here.rules.following(engine.moved_patterns())
        {
            self.queue_scan(device, ScanTask::Rules(Arc::new(extended)));
        }
    }

    /// Lets the group settle, checks that no secret is in a ledger, and drops all patterns.
    pub(super) fn unignore_everything(&mut self) -> Result<(), String> {
        let devices: Vec<usize> = self.patterns.keys().copied().collect();
        if !devices.is_empty() {
            self.pass(REST_MS)?;
        }
        let secrets = std::mem::take(&mut self.secrets);
        let is_secret = |path: &&RelPath| secrets.iter().any(|name| name == path.file_name());
        for device in devices {
            if let Some(path) = self.devices[device]
                .store
                .durable()
                .versions
                .keys()
                .find(is_secret)
            {
                return Err(format!("ignored: {path} was published"));
            }
            let here = &self.devices[device];
            let moved = here
                .engine
                .as_ref()
                .map_or(&[][..], |engine| engine.moved_patterns());
            let rules = here.rules.following(moved).map_err(|error| error.to_string())?;
            for (path, inode) in here.disk.tree().iter() {
                if let Kind::File(bytes) = &inode.kind
                    && rules.is_ignored(path, false)
                {
                    self.ignored_at_end.insert((device, path.clone(), bytes.clone()));
                }
            }
            self.edit_patterns(device, Vec::clear)?;
        }
        Ok(())
    }
}
