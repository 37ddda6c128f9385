//! Carries out the engines' merges as the daemon does, and checks each result against what the users did.
//!
//! Every line that a user adds is unique. So the correct merge is known without an ancestor: it has every line of its parents,
//! except those that a user deleted on the way to one of them.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_core::engine::merging::{MergeChange, MergeError, MergePlan, MergeWrite, Unmerge, merges_of};
use p2p_sync_core::engine::{CommandError, CommandId, FolderCommand, FoundBy, Input, Reply};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use super::{Work, World};
use crate::actions::is_copy;
use crate::actions::words::{escape, number, option, path};
use crate::disk::Kind;
use crate::rng::Rng;
use crate::services::InstallTask;

/// The action that creates [`TEXTS`]. Only plans that contain it merge.
pub(crate) const POPULATE_TEXTS: &str = "populate-texts";
const TEXTS: [&str; 2] = ["plan.txt", "d/notes.txt"];
const INITIAL_LINES: usize = 20;

/// The texts that users wrote, and the merges in progress.
#[derive(Debug, Default)]
pub(super) struct Merges {
    /// Every text, with the lines deleted on the way to it. It also stands in for the daemon's copies of ancestors.
    texts: BTreeMap<ContentHash, (String, BTreeSet<String>)>,
    /// Approved writes that wait until the approval is durable.
    approved: BTreeMap<CommandId, Vec<u8>>,
    /// The plan behind the last approved write of each file; `None` for an undo.
    plans: BTreeMap<(usize, RelPath), Option<MergePlan>>,
}

impl Merges {
    fn record(&mut self, text: &str, deleted: BTreeSet<String>) {
        let entry = self.texts.entry(ContentHash::of(text.as_bytes()));
        entry
            .or_insert_with(|| (text.to_owned(), BTreeSet::new()))
            .1
            .extend(deleted);
    }

    /// Checks a merge, unless another action wrote one of its parents.
    fn check(&mut self, parents: &[ContentHash], merged: &[u8]) -> Result<(), String> {
        let parents: Option<Vec<_>> = parents.iter().map(|parent| self.texts.get(parent)).collect();
        let Some(parents) = parents else { return Ok(()) };
        let deleted: BTreeSet<String> = parents.iter().flat_map(|(_, deleted)| deleted.clone()).collect();
        let lines = parents.iter().flat_map(|(text, _)| text.lines());
        let expected: BTreeSet<&str> = lines.filter(|line| !deleted.contains(*line)).collect();
        let merged = String::from_utf8_lossy(merged);
        let found: BTreeSet<&str> = merged.lines().collect();
        if found != expected || merged.lines().count() != expected.len() {
            let (lost, revived) = (&expected - &found, &found - &expected);
            return Err(format!("merge: wrong lines [lost {lost:?}, revived {revived:?}]"));
        }
        self.record(&merged, deleted);
        Ok(())
    }
}

/// Users' actions.
impl World {
    pub(super) fn text_step(&mut self, device: usize, words: &[&str]) -> Result<(), String> {
        let text = words.get(1).map(|word| path(word)).transpose()?;
        match (words, text.filter(|path| self.texts_on(device).contains(path))) {
            ([POPULATE_TEXTS], _) => self.populate_texts(device),
            (["unmerge", _], Some(path)) => self.unmerge(device, &path),
            (["edit-text", _, "add", line, "at", at, ..], Some(path)) => {
                let at: usize = number(at)?;
                self.change_text(device, &path, |lines| {
                    lines.retain(|line| Some(line.as_str()) != option(words, "delete"));
                    lines.insert(at.min(lines.len()), (*line).to_owned());
                })
            }
            (["unmerge" | "edit-text", _, ..], None) => Ok(()),
            _ => Err(format!("Unknown step {words:?}")),
        }
    }

    fn populate_texts(&mut self, device: usize) -> Result<(), String> {
        TEXTS.iter().try_for_each(|name| {
            let path = RelPath::parse(*name).map_err(|error| error.to_string())?;
            self.change_text(device, &path, |lines| {
                lines.extend((0..INITIAL_LINES).map(|n| format!("{name} {n}")));
            })
        })
    }

    /// Has a user change the lines of a text, or create it.
    ///
    /// # Errors
    /// As [`World::run`].
    pub fn change_text(
        &mut self,
        device: usize,
        path: &RelPath,
        change: impl FnOnce(&mut Vec<String>),
    ) -> Result<(), String> {
        let bytes = self
            .with_hand(device, |hand| hand.bytes(path))
            .unwrap_or_default();
        let (old, mut deleted) = self
            .merges
            .texts
            .get(&ContentHash::of(&bytes))
            .cloned()
            .unwrap_or_default();
        let mut lines: Vec<String> = old.lines().map(str::to_owned).collect();
        change(&mut lines);
        deleted.extend(
            old.lines()
                .map(str::to_owned)
                .filter(|line| !lines.contains(line)),
        );
        let text: String = lines.iter().flat_map(|line| [line, "\n"]).collect();
        self.merges.record(&text, deleted);
        self.save(device, path, text.as_bytes())
    }

    /// Has this device's user edit a text, and often another user at the same time. Each adds a line, and may delete one that
    /// was added earlier.
    pub(super) fn edit_text(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let (other, which) = (rng.index(self.devices.len()), rng.bits());
        for device in [device, other] {
            let Some(path) = Rng::new(which).pick(&self.texts_on(device)).cloned() else {
                continue;
            };
            let bytes = self.with_hand(device, |hand| hand.bytes(&path));
            let text = String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned();
            let added: Vec<&str> = text.lines().filter(|line| line.starts_with('+')).collect();
            let deleted = rng.pick(&added).filter(|_| rng.percent(50));
            let at = rng.index(text.lines().count() + usize::from(deleted.is_none()));
            let (path, deleted) = (
                escape(path.as_bytes()),
                deleted.map(|line| format!(" delete {line}")),
            );
            let step = format!("edit-text {path} add +{device}.{:x} at {at}", rng.bits());
            self.take(device, step + &deleted.unwrap_or_default())?;
        }
        Ok(())
    }

    pub(super) fn is_text(&self, content: &ContentHash) -> bool {
        self.merges.texts.contains_key(content)
    }

    pub(super) fn texts_on(&self, device: usize) -> Vec<RelPath> {
        let is_text = |kind: &Kind| matches!(kind, Kind::File(bytes) if self.merges.texts.contains_key(&ContentHash::of(bytes)));
        let tree = self.devices[device].disk.tree();
        let texts = tree
            .iter()
            .filter(|(path, inode)| !is_copy(path) && !path.is_own() && is_text(&inode.kind));
        texts.map(|(path, _)| path.clone()).collect()
    }

    pub(super) fn unmerge_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let path = rng
            .pick(&self.texts_on(device))
            .map(|path| escape(path.as_bytes()));
        path.map_or(Ok(()), |path| self.take(device, format!("unmerge {path}")))
    }

    /// Has a user undo the last merge of a text, if it is still the file.
    ///
    /// # Errors
    /// As [`World::run`].
    pub fn unmerge(&mut self, device: usize, path: &RelPath) -> Result<(), String> {
        let view = self.devices[device].store.durable();
        let plan = merges_of(view, path)
            .last()
            .map(|record| Unmerge::new(view, record));
        let Some(Ok(Unmerge {
            separate,
            restore: Some(change),
            ..
        })) = plan
        else {
            return Ok(());
        };
        let path = &change.path().clone();
        let nodes = separate
            .iter()
            .map(|(_, entry)| &entry.node)
            .chain([change.node()]);
        let texts: Option<Vec<_>> = nodes
            .map(|node| self.read_text(device, &node.content()?))
            .collect();
        let Some((restored, others)) = texts.as_deref().and_then(<[_]>::split_last) else {
            return Ok(());
        };
        if self.begin_merge(device, change, restored.clone(), None).is_ok() {
            for (number, bytes) in others.iter().enumerate() {
                let name = format!("unmerged-{}-{number}", self.next_command);
                if let Ok(path) = path.with_file_name(name.as_bytes()) {
                    self.users.copied.insert(ContentHash::of(bytes));
                    self.save(device, &path, bytes)?;
                }
            }
        }
        self.drain(device)
    }
}

/// The daemon's part.
impl World {
    pub(super) fn run_merge(&mut self, device: usize, plan: &MergePlan) -> Result<(), String> {
        let contents = plan.contents().into_keys();
        let contents = contents.filter_map(|content| Some((content, self.read_text(device, &content)?)));
        let merged = plan.merge_lines(&contents.collect());
        if let Ok(bytes) = &merged {
            let parents = plan.steps().iter().map(|step| &step.theirs).chain([plan.file()]);
            let parents: Vec<ContentHash> = parents.filter_map(|entry| entry.node.content()).collect();
            self.merges.check(&parents, bytes)?;
            self.users.merged.extend(parents);
        }
        let begun = merged.and_then(|bytes| self.begin_merge(device, plan.change(&bytes), bytes, Some(plan)));
        self.trace.line(format_args!(
            "{:>8} {device} merges {}: {begun:?}",
            self.time_ms,
            plan.path()
        ));
        if begun.is_err() {
            self.give(device, Input::MergeFinished(plan.clone().into(), begun));
        }
        self.drain(device)
    }

    fn begin_merge(
        &mut self,
        device: usize,
        change: MergeChange,
        bytes: Vec<u8>,
        plan: Option<&MergePlan>,
    ) -> Result<(), MergeError> {
        let (id, node, path) = (self.new_command(), change.node().clone(), change.path().clone());
        match self.submit(device, id, FolderCommand::BeginMerge(change)) {
            Ok(()) => {}
            Err(CommandError::Merge(error)) => return Err(error),
            Err(_) => return Err(MergeError::Busy),
        }
        if let Some(stood) = &mut self.devices[device].stood {
            stood.insert(node);
        }
        self.merges.plans.insert((device, path), plan.cloned());
        self.merges.approved.insert(id, bytes);
        Ok(())
    }

    /// Starts the write that waits for this reply, if there is one.
    pub(super) fn write_merge(&mut self, device: usize, id: CommandId, reply: &Result<Reply, CommandError>) {
        let (Some(bytes), Ok(Reply::MergeBegun(write))) = (self.merges.approved.remove(&id), reply) else {
            return;
        };
        let write = MergeWrite::clone(write);
        let here = &mut self.devices[device];
        if write
            .copies
            .iter()
            .any(|(copy, seen)| here.disk.fingerprint(copy) != Some(*seen))
        {
            return self.later(device, 1, Work::Merged(write.job.path, false));
        }
        here.disk.fetched(bytes);
        if let Some(changed) = &mut here.changed {
            changed.insert(write.job.path.clone());
        }
        self.queue_install(device, InstallTask::Merge(write.job));
    }

    pub(super) fn merge_written(
        &mut self,
        device: usize,
        path: RelPath,
        is_written: bool,
    ) -> Result<(), String> {
        let plan = self.merges.plans.remove(&(device, path.clone())).flatten();
        if !is_written {
            self.give(device, Input::MergeCancelled(path.clone()));
        }
        if let Some(plan) = &plan {
            let result = is_written.then_some(()).ok_or(MergeError::Unavailable);
            self.give(device, Input::MergeFinished(plan.clone().into(), result));
        }
        self.look_after(device);
        self.later(device, 1, Work::Look(vec![path], FoundBy::Look));
        self.drain(device)
    }

    fn read_text(&self, device: usize, content: &ContentHash) -> Option<Vec<u8>> {
        let kept = self
            .merges
            .texts
            .get(content)
            .map(|(text, _)| text.clone().into_bytes());
        kept.or_else(|| self.devices[device].disk.bytes_of(content))
    }
}
