//! Ignore rules in random schedules.
//!
//! Before the final checks every device drops its rules and releases what it withholds. The usual invariants then show that no pattern cost anyone a file.

use std::sync::Arc;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::{RuleSource, Rules};

use super::{REST_MS, World};
use crate::actions::is_copy;
use crate::actions::words::{escape, path, unescape};
use crate::disk::Kind;
use crate::rng::Rng;
use crate::services::ScanTask;

/// The prefix of the names of files that must stay on their device, however their directories are renamed.
pub(super) const SECRET: &str = "secret";

/// The patterns that apply on a device.
#[derive(Debug, Default, Clone)]
pub(super) struct Patterns {
    own: Vec<String>,
    group: Vec<String>,
}

/// Compiles a device's own patterns with those of the group.
fn compile(own: &[String], group: &[String]) -> Result<Rules, String> {
    let source = RuleSource::new(false, own.to_vec(), "/nowhere".as_ref());
    let rules = source.with_group_text(group.join("\n").as_bytes());
    rules.map_err(|error| error.to_string())
}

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
        self.take_patterns(device, "ignore", |own| own.push(pattern))
    }

    pub(super) fn unignore_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        self.take_patterns(device, "ignore", |own| {
            own.retain(|pattern| pattern.contains(SECRET) || rng.percent(30));
        })
    }

    pub(super) fn save_secret(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let mut dirs = self.with_hand(device, |hand| hand.paths(|kind| *kind == Kind::Dir));
        dirs.retain(|dir| self.is_synced_dir(device, dir));
        let name = format!("{SECRET}{}", rng.bits());
        self.take_drawn(device, |hand| {
            let path = rng.pick(&dirs)?.join(name.as_bytes()).ok()?;
            Some(format!("secret {}", hand.draw_save(&path, rng)?))
        })
    }

    fn is_synced_dir(&self, device: usize, dir: &RelPath) -> bool {
        let here = &self.devices[device];
        let row = here.store.durable().installed.get(dir);
        row.is_some_and(|row| Some(row.fingerprint) == here.disk.fingerprint(dir))
    }

    /// Adds a rule of the group for a new file or directory, by name or by path, and saves a file there.
    pub(super) fn save_private(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let dirs = self.with_hand(device, |hand| hand.paths(|kind| *kind == Kind::Dir));
        let name = format!("private{}", rng.below(3));
        let Some(entry) = rng.pick(&dirs).and_then(|dir| dir.join(name.as_bytes()).ok()) else {
            return Ok(());
        };
        let pattern = if rng.percent(50) {
            format!("/{entry}")
        } else {
            name
        };
        self.take_patterns(device, "group-ignore", |group| group.push(pattern))?;
        let path = entry.join(b"x").ok().filter(|_| rng.percent(40)).unwrap_or(entry);
        self.take_drawn(device, |hand| hand.draw_save(&path, rng))
    }

    /// Ends rules of the group without this device's consent, as git or another member does.
    pub(super) fn lose_group_rules(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        self.take_patterns(device, "group-ignore", |group| group.retain(|_| rng.percent(30)))
    }

    /// Takes the step that sets the device's own patterns, or the group's.
    fn take_patterns(
        &mut self,
        device: usize,
        verb: &str,
        edit: impl FnOnce(&mut Vec<String>),
    ) -> Result<(), String> {
        let Patterns { own, group } = self.patterns.get(&device).cloned().unwrap_or_default();
        let mut patterns = if verb == "ignore" { own } else { group };
        edit(&mut patterns);
        let words = patterns.iter().map(|pattern| escape(pattern.as_bytes()));
        self.take(
            device,
            words.fold(verb.to_owned(), |step, word| step + " " + &word),
        )
    }

    pub(super) fn ignore_step(&mut self, device: usize, words: &[&str]) -> Result<(), String> {
        if let ["secret", "write", at, ..] = *words {
            let secret = path(at)?;
            if !secret
                .parent()
                .is_some_and(|dir| self.is_synced_dir(device, &dir))
            {
                return Ok(());
            }
            self.edit_patterns(device, |patterns| patterns.own.push(format!("/{secret}")))?;
            self.secrets.push(secret.file_name().to_vec());
            return self.change_by_hand(device, &words[1..]);
        }
        let read = |word: &&str| Ok(String::from_utf8_lossy(&unescape(word)?).into_owned());
        let mut given = words[1..].iter().map(read).collect::<Result<Vec<_>, String>>()?;
        match words[0] {
            "ignore" => self.edit_patterns(device, |patterns| {
                // A secret keeps its pattern to the end.
                patterns
                    .own
                    .retain(|it| it.contains(SECRET) && !given.contains(it));
                patterns.own.append(&mut given);
            }),
            "group-ignore" => self.edit_patterns(device, |patterns| patterns.group = given),
            _ => Err(format!("Unknown step {words:?}")),
        }
    }

    fn edit_patterns(&mut self, device: usize, edit: impl FnOnce(&mut Patterns)) -> Result<(), String> {
        let patterns = self.patterns.entry(device).or_default();
        let before = compile(&patterns.own, &[])?;
        edit(patterns);
        let after = compile(&patterns.own, &[])?;
        self.trace.line(format_args!(
            "{:>8} {device} user: ignore {patterns:?}",
            self.time_ms
        ));
        self.last_activity_ms = self.time_ms;
        self.consent(device, |path| {
            before.is_ignored(path, false) && !after.is_ignored(path, false)
        });
        self.ignore(device, Arc::new(self.compile_rules(device)?))
    }

    /// Compiles a device's rules as its daemon would read them now.
    pub(super) fn compile_rules(&self, device: usize) -> Result<Rules, String> {
        let Patterns { own, group } = self.patterns.get(&device).cloned().unwrap_or_default();
        let Some(file) = self.group_files.get(&device) else {
            return compile(&own, &group);
        };
        let source = RuleSource::new(false, own, "/nowhere".as_ref());
        (source.with_group_versions(&self.group_text(device), &file.stored))
            .map_err(|error| error.to_string())
    }

    /// Returns whether a device refuses a content because all its files with it are its own and ignored.
    pub(super) fn keeps_private(&self, device: usize, content: &ContentHash) -> bool {
        let here = &self.devices[device];
        let rows = here.store.durable().installed.iter();
        let mut rows = rows
            .filter(|(_, row)| row.entry.node.content().as_ref() == Some(content))
            .peekable();
        rows.peek().is_some()
            && rows.all(|(path, row)| {
                here.rules.is_ignored(path, false) && row.dots.iter().all(|dot| dot.device == here.id.short())
            })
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
        if devices.is_empty() {
            return Ok(());
        }
        self.pass(REST_MS)?;
        self.check_private_saves()?;
        self.end_group_rules()?;
        for device in &devices {
            self.edit_patterns(*device, |patterns| patterns.group.clear())?;
        }
        self.pass(REST_MS)?;
        self.check_private_saves()?;
        let secrets = std::mem::take(&mut self.secrets);
        let is_secret = |path: &&RelPath| secrets.iter().any(|name| name == path.file_name());
        for &device in &devices {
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
                    && (rules.is_ignored(path, false)
                        || here
                            .engine
                            .as_ref()
                            .is_some_and(|engine| engine.is_withheld(path)))
                {
                    self.ignored_at_end.insert((device, path.clone(), bytes.clone()));
                }
            }
            self.edit_patterns(device, |patterns| patterns.own.clear())?;
        }
        self.pass(REST_MS)?;
        self.check_private_saves()?;
        devices
            .into_iter()
            .try_for_each(|device| self.release_everything(device))
    }
}
