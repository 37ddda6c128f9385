//! The group's ignore file: users edit it, and each daemon stores its versions and compiles them into its rules.
//!
//! The file begins with a rule for keys. **Until a user ends that rule or releases a key, no key enters the group's ledger**, not even from a device
//! that had it before it joined. `withholding` checks the other rules, and the time after.

use std::collections::BTreeMap;
use std::sync::Arc;

use p2p_sync_core::engine::Input;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::GROUP_FILE;
use p2p_sync_core::rel_path::RelPath;

use super::intent::some_name;
use super::{REST_MS, Work, World};
use crate::actions::words::{escape, path, unescape};
use crate::disk::Kind;
use crate::rng::Rng;
use crate::services::{Report, ScanTask};

/// The action that creates the file.
pub(crate) const POPULATE_RULES: &str = "populate-rules";
const KEYS: &str = "*.key";
/// The delay before a missing version is requested again.
const RETRY_MS: u64 = 5_000;

/// One device's state of the file.
#[derive(Debug, Default)]
pub(super) struct GroupFile {
    /// The stored versions, which outlast a restart.
    pub(super) stored: BTreeMap<ContentHash, Vec<u8>>,
    /// The file's text and the stored versions when the rules were last read.
    read: Option<(Vec<u8>, Vec<ContentHash>)>,
    /// Whether the engine has yet to get those rules.
    is_unsent: bool,
    /// The run in which [`Work::StoreRules`] is due.
    storing: Option<u32>,
}

/// Users' actions.
impl World {
    pub(super) fn prepare_group_files(&mut self) {
        for device in (0..self.devices.len()).filter(|_| self.plan.has_group_file()) {
            self.group_files.entry(device).or_default();
            self.patterns.entry(device).or_default();
        }
    }

    pub(super) fn group_text(&self, device: usize) -> Vec<u8> {
        let file = path(GROUP_FILE)
            .ok()
            .and_then(|it| self.devices[device].disk.lstat(&it));
        match file.map(|inode| inode.kind) {
            Some(Kind::File(bytes)) => bytes,
            _ => Vec::new(),
        }
    }

    /// Takes the step that saves the file with other patterns.
    fn edit_group_file(&mut self, device: usize, edit: impl FnOnce(&mut Vec<String>)) -> Result<(), String> {
        let text = self.group_text(device);
        let lines = text.split(|byte| *byte == b'\n');
        let mut patterns: Vec<_> = lines
            .filter(|it| it.first().is_some_and(|it| *it != b'#'))
            .map(escape)
            .collect();
        patterns.extend(text.is_empty().then(|| KEYS.to_owned()));
        edit(&mut patterns);
        self.take(
            device,
            format!("group-file {}", patterns.join(" ")).trim_end().to_owned(),
        )
    }

    /// Saves the file. A comment makes each save unique.
    pub(super) fn write_group_file(
        &mut self,
        device: usize,
        verb: &str,
        patterns: &[&str],
    ) -> Result<(), String> {
        let mut text = format!("# {}\n", self.new_command().0).into_bytes();
        for pattern in patterns.iter().chain((verb == POPULATE_RULES).then_some(&KEYS)) {
            text.extend(unescape(pattern)?.iter().chain(b"\n"));
        }
        self.save(device, &path(GROUP_FILE)?, &text)
    }

    /// Adds a rule for a new file or directory, by name or by path, and at once saves a file there.
    pub(super) fn add_group_rule(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let Some(entry) = self.private_name(device, rng) else {
            return Ok(());
        };
        let pattern = match rng.percent(50) {
            true => format!("/{}", escape(entry.as_bytes())),
            false => escape(entry.file_name()),
        };
        self.edit_group_file(device, |patterns| patterns.push(pattern))?;
        self.save_at_or_in(device, entry, rng)
    }

    pub(super) fn drop_group_rules(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        self.edit_group_file(device, |patterns| {
            patterns.retain(|it| rng.percent(if it == KEYS { 85 } else { 30 }));
        })
    }

    /// Saves a file that another device's rule may cover.
    pub(super) fn save_by_group_rule(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let entry = self.private_name(device, rng);
        entry.map_or(Ok(()), |entry| self.save_at_or_in(device, entry, rng))
    }

    pub(super) fn save_key(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        self.take_drawn(device, |hand| {
            let name = some_name(hand.some_dir(rng), &["id"], rng)?;
            hand.draw_save(&RelPath::parse([name.as_bytes(), b".key"].concat()).ok()?, rng)
        })
    }

    fn private_name(&mut self, device: usize, rng: &mut Rng) -> Option<RelPath> {
        let name = format!("private{}", rng.below(3));
        self.with_hand(device, |hand| hand.some_dir(rng))?
            .join(name.as_bytes())
            .ok()
    }

    fn save_at_or_in(&mut self, device: usize, entry: RelPath, rng: &mut Rng) -> Result<(), String> {
        let path = entry.join(b"x").ok().filter(|_| rng.percent(40)).unwrap_or(entry);
        self.take_drawn(device, |hand| hand.draw_save(&path, rng))
    }

    /// Has the founder end all rules: once the file is unlocked, it deletes the file's conflict copies, and saves it without patterns.
    pub(super) fn end_group_rules(&mut self) -> Result<(), String> {
        if self.group_files.is_empty() {
            return Ok(());
        }
        self.may_publish_keys = true;
        for device in 0..self.devices.len() {
            self.lock_step(device, &["unlock", GROUP_FILE])?;
        }
        for _ in 0..2 {
            let mut files = self.with_hand(0, |hand| hand.paths(|_| true));
            files.retain(|it| {
                it.as_bytes().starts_with(GROUP_FILE.as_bytes()) && it.as_bytes() != GROUP_FILE.as_bytes()
            });
            for copy in files {
                self.change_by_hand(0, &["rm", &escape(copy.as_bytes())])?;
            }
            self.write_group_file(0, "group-file", &[])?;
            self.pass(REST_MS)?;
        }
        Ok(())
    }

    pub(super) fn check_keys(&self) -> Result<(), String> {
        let mut paths = self.devices[0].store.durable().versions.keys();
        match paths.find(|path| !self.may_publish_keys && path.as_bytes().ends_with(b".key")) {
            Some(path) if !self.group_files.is_empty() => {
                Err(format!("ignored: {path} was published against the group's rule"))
            }
            _ => Ok(()),
        }
    }
}

/// The daemon's part.
impl World {
    /// Brings a device's rules up to date with its disk.
    pub(super) fn read_rules(&mut self, device: usize) -> Result<(), String> {
        let Some(file) = self.group_files.get(&device) else {
            return Ok(());
        };
        let now = (
            self.group_text(device),
            Vec::from_iter(file.stored.keys().copied()),
        );
        if file.read.as_ref() == Some(&now) {
            return Ok(());
        }
        let exists = self.devices[device].disk.lstat(&path(GROUP_FILE)?).is_some();
        self.may_publish_keys |=
            exists && !now.0.split(|byte| *byte == b'\n').any(|it| it == KEYS.as_bytes());
        self.devices[device].rules = Arc::new(self.compile_rules(device)?);
        let file = self.group_files.entry(device).or_default();
        (file.read, file.is_unsent) = (Some(now), true);
        Ok(())
    }

    /// Records that the engine gets the present rules at once, so that older ones do not follow them.
    pub(super) fn rules_are_sent(&mut self, device: usize) {
        self.group_files
            .entry(device)
            .and_modify(|file| file.is_unsent = false);
        let is_rules = |it: &Report| matches!(it, Report::Input(it) if matches!(**it, Input::IgnoreRules(_)));
        self.devices[device].reports.retain(|it| !is_rules(it));
    }

    /// Sends changed rules ahead of the scanner's next reports.
    pub(super) fn send_new_rules(&mut self, device: usize) -> Result<(), String> {
        self.read_rules(device)?;
        if (self.group_files.get_mut(&device)).is_some_and(|file| std::mem::take(&mut file.is_unsent)) {
            let rules = self.devices[device].rules.clone();
            self.queue_scan(device, ScanTask::Rules(rules.clone()));
            self.report(device, Input::IgnoreRules(rules));
        }
        Ok(())
    }

    /// Returns the current versions, and whether the others may go; `None` if that is what the device has stored.
    fn versions_due(&self, device: usize) -> Option<(Vec<ContentHash>, bool)> {
        let (stored, engine) = (
            &self.group_files.get(&device)?.stored,
            self.devices[device].engine.as_ref()?,
        );
        let current = Vec::from_iter(engine.group_rule_versions()?.iter().map(|(content, _)| *content));
        let prunes = !engine.keeps_old_group_rules();
        let is_due = current.iter().any(|it| !stored.contains_key(it))
            || prunes && stored.keys().any(|it| !current.contains(it));
        is_due.then_some((current, prunes))
    }

    pub(super) fn follow_group_versions(&mut self, device: usize) {
        if self.versions_due(device).is_some() {
            let delay = self.devices[device].dice.between(1, 2 + self.plan.delay_max_ms);
            self.store_later(device, delay);
        }
    }

    fn store_later(&mut self, device: usize, delay_ms: u64) {
        let run = self.devices[device].run;
        if self.group_files.entry(device).or_default().storing.replace(run) != Some(run) {
            self.later(device, delay_ms, Work::StoreRules);
        }
    }

    /// Fetches the current versions. A superseded one applies until its successor does.
    pub(super) fn store_group_versions(&mut self, device: usize) -> Result<(), String> {
        self.group_files.entry(device).or_default().storing = None;
        let Some((current, prunes)) = self.versions_due(device) else {
            return Ok(());
        };
        let all = Vec::from_iter(self.devices.iter().map(|it| it.id));
        let texts = Vec::from_iter(
            current
                .iter()
                .filter_map(|it| Some((*it, self.obtain(device, it, &all)?))),
        );
        self.exercised
            .extend((!texts.is_empty()).then_some("stored rules"));
        let waits = self.query(device, |engine, _, _| engine.waits_for_group_rules());
        self.exercised
            .extend((waits == Some(true)).then_some("waiting joiner"));
        let stored = &mut self.group_files.entry(device).or_default().stored;
        stored.extend(texts);
        if current.iter().any(|it| !stored.contains_key(it)) {
            self.store_later(device, RETRY_MS);
        } else if prunes {
            stored.retain(|it, _| current.contains(it));
        }
        self.send_new_rules(device)
    }
}
