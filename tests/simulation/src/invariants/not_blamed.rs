//! 30: an install is never attributed to a user, even after a crash. A device publishes only its user's own
//! changes, excluding unfinished copies, and edits that it carries across a move. No lock is taken without a
//! real edit.

use std::collections::BTreeSet;

use p2p_sync_core::engine::{Output, StateView as _, Write};
use p2p_sync_core::fold::Version;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::ledger::{Item, Put};
use p2p_sync_core::lock::Resource;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;

use crate::world::{Moment, Observer};

#[derive(Default)]
pub(super) struct NotBlamed {
    /// The Puts that each device has received. It may carry one before that is durable.
    received: BTreeSet<(usize, RelPath, Node)>,
    /// The Puts that each device has published.
    published: BTreeSet<(usize, RelPath, Node)>,
}

impl Observer for NotBlamed {
    fn see(&mut self, moment: &Moment<'_>) -> Result<(), String> {
        let (Output::Persist(batch), Some(stood)) = (moment.output, &moment.device.stood) else {
            return Ok(());
        };
        for write in &batch.writes {
            let Write::Event(stored) = write else { continue };
            let event = stored.event.read_stored().map_err(|error| error.to_string())?;
            if stored.author != moment.device.id || moment.device.twin_has(stored) {
                for item in event.body.items {
                    if let Item::Put(put) = item {
                        self.received
                            .insert((moment.device.index, put.path, put.entry.node));
                    }
                }
                continue;
            }
            for item in &event.body.items {
                if let Item::LockGrant(grant) = item
                    && !grant.durable
                {
                    let mut paths = grant.resources.iter().map(Resource::path);
                    if let Some(path) = paths.find(|path| !moment.device.has_changed(path)) {
                        let index = moment.device.index;
                        return Err(format!(
                            "not blamed: {index} locks {path}, which its user did not change"
                        ));
                    }
                }
                let Item::Put(put) = item else { continue };
                // Ignoring or losing a file takes back its unsent edit.
                let is_cancelled = || {
                    event.is_loss()
                        || (event.is_cancellation() && moment.device.rules.is_ignored(&put.path, false))
                };
                let is_restored =
                    || (moment.device.undoes || is_cancelled()) && is_former_version(put, moment);
                let is_there = || {
                    moment
                        .device
                        .disk
                        .lstat(&put.path)
                        .is_some_and(|it| it.entry().node == put.entry.node)
                };
                if moment.device.half_copied.contains(&put.path) && is_there() && !is_restored() {
                    let index = moment.device.index;
                    return Err(format!("not blamed: {index} publishes half of {}", put.path));
                }
                // What was put beside its path was his, though a power cut may have torn it.
                let displaced = put.path.to_string().contains("(displaced ");
                let by_user = displaced || put.entry.node.is_dir() || stood.contains(&put.entry.node);
                // Damage that may be an edit is published as an import, which becomes a conflict copy.
                let is_suspect = put.flags.import && moment.device.rotten.contains_key(&put.entry.node);
                // A Put that a role change has rejected is published again on top of itself. It was checked the first time.
                let is_repeat =
                    !self
                        .published
                        .insert((moment.device.index, put.path.clone(), put.entry.node.clone()))
                        && put.base.iter().any(|dot| dot.device == stored.log);
                if !by_user
                    && !is_repeat
                    && !is_suspect
                    && !is_restored()
                    && !is_put_back(put, &event.body.items, moment)
                    && !is_edit_that_follows(put, &event.body.items, moment, self)
                {
                    return Err(format!(
                        "not blamed: {} publishes {:?} at {}, which its user never put there",
                        moment.device.index, put.entry.node, put.path
                    ));
                }
            }
        }
        Ok(())
    }
}

/// Says whether a file is moved here with what somebody wrote at its old path.
fn is_edit_that_follows(put: &Put, items: &[Item], moment: &Moment<'_>, seen: &NotBlamed) -> bool {
    let Some(from) = &put.moved_from else { return false };
    let is_other_end = |item: &Item| match item {
        Item::Del { path, moved_to, .. } => path == from && moved_to.as_ref() == Some(&put.path),
        // A file that the edit had displaced is put back.
        Item::Discard { path, .. } | Item::Put(Put { path, .. }) => path == from,
        _ => false,
    };
    let there = moment.device.store.durable().versions_of(from);
    let mut there = there.iter().filter_map(Version::node);
    let was_received = seen
        .received
        .contains(&(moment.device.index, from.clone(), put.entry.node.clone()));
    items.iter().any(is_other_end) && (was_received || there.any(|node| *node == put.entry.node))
}

/// Returns whether a carry returns the old path to the file that the carried edit had displaced. A save that lost to a lock on
/// its directory must not become the file that way.
fn is_put_back(put: &Put, items: &[Item], moment: &Moment<'_>) -> bool {
    let has_left = |item: &Item| matches!(item, Item::Put(it) if it.moved_from.as_ref() == Some(&put.path));
    let versions = moment.device.store.durable().versions_of(&put.path);
    let mut displaced = versions
        .iter()
        .filter(|it| put.base.contains(&it.dot) && !it.standing.fenced);
    items.iter().any(has_left) && displaced.any(|it| it.node() == Some(&put.entry.node))
}

/// Returns whether a file had this content before, under its current name or one that it was renamed from.
fn is_former_version(put: &Put, moment: &Moment<'_>) -> bool {
    let tables = moment.device.store.durable();
    let mut names = BTreeSet::from([put.path.clone()]);
    let events = tables
        .arrival
        .iter()
        .rev()
        .filter_map(|key| tables.events.get(key)?.event.read_stored().ok());
    // Concurrent moves arrive in any order, so one pass may miss a name.
    for event in events.clone().chain(events) {
        let dirs = event.dir_moves().into_iter().map(|moved| (moved.from, moved.to));
        let files = event.body.items.into_iter().filter_map(|item| match item {
            Item::Put(put) => Some((put.moved_from?, put.path)),
            _ => None,
        });
        for (from, to) in dirs.chain(files) {
            let moved = names.iter().filter(|name| **name == to || name.is_below(&to));
            let old = |name: &RelPath| {
                RelPath::parse([from.as_bytes(), &name.as_bytes()[to.as_bytes().len()..]].concat()).ok()
            };
            let before: Vec<RelPath> = moved.filter_map(old).collect();
            names.extend(before);
        }
    }
    names
        .iter()
        .flat_map(|name| tables.versions_of(name))
        .any(|version| version.node() == Some(&put.entry.node))
}
