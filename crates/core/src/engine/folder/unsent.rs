//! Records which of this device's events no member can have, and finds their changes that a new ignore rule cancels
//! (docs/internals/selection.md#unsent-changes).
//!
//! **An event is unsent only if no member has been connected, and there has been no vault, since it was written.** The record is
//! written with the first such event, and its removal is durable before any of them leaves.
//!
//! The setting `unsent` is the CBOR `[1, first uint, rules bstr32 / null]`.

use std::collections::{BTreeMap, BTreeSet};

use super::unpublished::gap::GAP;
use crate::engine::codec::{self, Format};
use crate::engine::context::{Context, Store};
use crate::fold::Version;
use crate::ids::{Dot, ShortId};
use crate::ignore::IgnoreRules;
use crate::ledger::{Item, Put};
use crate::rel_path::RelPath;
use crate::tree::Node;

const SETTING: &str = "unsent";

type RulesId = [u8; 32];
type Stored = (Format<1>, u64, Option<RulesId>);

/// The end of this device's log that no member can have.
#[derive(Debug, Default)]
pub(in crate::engine) struct Unsent {
    /// The number of its first event.
    first: Option<u64>,
    /// The rules by which it has nothing to cancel.
    rules: Option<RulesId>,
    /// Whether the state may be a copy, whose original went on to send the events.
    pub(in crate::engine) is_doubtful: bool,
}

impl Unsent {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let stored = settings
            .get(SETTING)
            .and_then(|bytes| codec::decode::<Stored>(bytes).ok());
        stored.map_or_else(Self::default, |(_, first, rules)| Self {
            first: Some(first),
            rules,
            is_doubtful: settings.contains_key(GAP),
        })
    }

    fn encode(&self) -> Option<Vec<u8>> {
        Some(codec::encode::<Stored>(&(Format, self.first?, self.rules)))
    }

    pub(in crate::engine) const fn is_empty(&self) -> bool {
        self.first.is_none()
    }

    /// Notes an event that is written while no member is connected.
    pub(in crate::engine) fn add(&mut self, seq: u64, rules: RulesId, cx: &mut Context<'_>) {
        if self.is_empty() {
            (self.first, self.rules) = (Some(seq), Some(rules));
        } else if self.rules.take_if(|known| *known != rules).is_none() {
            return;
        }
        cx.pending.set_setting(SETTING, self.encode());
    }

    /// Notes that a member may have all events so far.
    pub(in crate::engine) fn clear(&mut self, cx: &mut Context<'_>) {
        if !std::mem::take(self).is_empty() {
            cx.pending.set_setting(SETTING, None);
        }
    }

    /// Returns the version to which each ignored path returns, or `None` to delete it. Does so once for each change of the rules.
    pub(in crate::engine) fn take_ignored(
        &mut self,
        log: ShortId,
        rules: &dyn IgnoreRules,
        cx: &mut Context<'_>,
    ) -> BTreeMap<RelPath, Option<Version>> {
        let Some(first) = self.first.filter(|_| self.rules != Some(rules.id())) else {
            return BTreeMap::new();
        };
        self.rules = Some(rules.id());
        cx.pending.set_setting(SETTING, self.encode());
        Changes {
            log,
            first,
            rules,
            store: cx.store(),
        }
        .to_cancel()
    }
}

/// The items of the unsent events.
struct Changes<'a> {
    log: ShortId,
    first: u64,
    rules: &'a dyn IgnoreRules,
    store: Store<'a>,
}

/// By path, the versions of its file that the members may have. A new file has none, and a merged one has several.
type Sent = BTreeMap<RelPath, Vec<Version>>;

impl Changes<'_> {
    fn to_cancel(&self) -> BTreeMap<RelPath, Option<Version>> {
        let sent = self.trace();
        let is_shared = |head: &RelPath| !sent.get(head).is_some_and(Vec::is_empty);
        let cancel = |(path, earlier): (&RelPath, &Vec<Version>)| {
            let node = self.ignored_node(path)?;
            // Returning to one side of a merge would lose the other.
            let is_merge = earlier.iter().any(|it| it.node() != earlier[0].node());
            let earlier = earlier
                .first()
                .filter(|it| it.node().is_some_and(|it| it.is_dir() == node.is_dir()));
            let stays = is_merge
                || earlier.and_then(Version::node) == Some(&node)
                || is_in_ignored_repository(path, self.rules, self.store, is_shared);
            (!stays).then(|| (path.clone(), earlier.cloned()))
        };
        sent.iter().filter_map(cancel).collect()
    }

    fn is_unsent(&self, dot: Dot) -> bool {
        dot.device == self.log && dot.seq >= self.first
    }

    /// Returns the entry at an ignored path if it is unsent and in no conflict.
    fn ignored_node(&self, path: &RelPath) -> Option<Node> {
        let state = self.store.path_state(path)?;
        let node = state.winner()?.node()?;
        let is_unsent = state
            .standing()
            .all(|it| it.entry.is_none() || self.is_unsent(it.dot));
        (is_unsent && self.rules.is_ignored(path, node.is_dir())).then(|| node.clone())
    }

    /// Follows each file through its edits and moves.
    fn trace(&self) -> Sent {
        let (mut sent, mut replaced, mut puts) = (Sent::new(), BTreeSet::new(), Vec::<(Dot, Put)>::new());
        let dot = |seq, item| Dot {
            device: self.log,
            seq,
            item,
        };
        for event in (self.first..).map_while(|seq| self.store.event_of(dot(seq, 0))) {
            for (number, item) in (0..).zip(&event.body.items) {
                let (Item::Put(Put { path, base, .. })
                | Item::Del { path, base, .. }
                | Item::Discard { path, drop: base }) = item
                else {
                    continue;
                };
                let base = base.iter().filter(|dot| !self.is_unsent(**dot));
                for version in base.filter_map(|dot| self.store.version(path, *dot)) {
                    let Some(node) = version.node() else { continue };
                    replaced.extend(node.content().filter(|_| node.size() > 0));
                    sent.entry(path.clone()).or_default().push(version);
                }
                if let Item::Put(put) = item
                    && (put.moved_from.is_some() || self.rules.is_ignored(path, put.entry.node.is_dir()))
                {
                    puts.push((dot(event.header.seq, number), put.clone()));
                }
            }
        }
        // The items of one event are simultaneous, as in a swap.
        for event in puts.chunk_by(|(a, _), (b, _)| a.seq == b.seq) {
            let origin = |(dot, put): &(Dot, Put)| {
                // This may be the last name of a content that the members have, as after a copy and a deletion.
                if put.entry.node.content().is_some_and(|it| replaced.contains(&it)) {
                    return Vec::from_iter(self.store.version(&put.path, *dot));
                }
                let mut known = put
                    .moved_from
                    .iter()
                    .chain([&put.path])
                    .filter_map(|name| sent.get(name));
                known.find(|it| !it.is_empty()).cloned().unwrap_or_default()
            };
            let origins: Vec<_> = event.iter().map(|it| (it.1.path.clone(), origin(it))).collect();
            sent.extend(origins);
        }
        sent
    }
}

/// Returns whether a path is in an ignored git repository whose `HEAD` is shared. Deletions are not cancelled, so a repository that
/// was packed would be left without its objects.
pub(super) fn is_in_ignored_repository(
    path: &RelPath,
    rules: &dyn IgnoreRules,
    store: Store<'_>,
    is_shared: impl Fn(&RelPath) -> bool,
) -> bool {
    let dirs = path
        .ancestors()
        .flat_map(|dir| [dir.join(b".git").ok(), Some(dir)])
        .flatten();
    dirs.filter_map(|dir| dir.join(b"HEAD").ok())
        .any(|head| store.is_live(&head) && rules.is_ignored(&head, false) && is_shared(&head))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_stays_readable_and_is_not_trusted_after_a_gap() {
        for bytes in [
            vec![0x83, 1, 7, 0xf6],
            [&[0x83, 1, 7, 0x58, 32][..], &[9; 32]].concat(),
        ] {
            let mut settings = BTreeMap::from([(SETTING.to_owned(), bytes.clone())]);
            let unsent = Unsent::recover(&settings);
            assert_eq!(
                (unsent.first, unsent.is_doubtful, unsent.encode()),
                (Some(7), false, Some(bytes))
            );
            settings.insert(GAP.to_owned(), Vec::new());
            assert!(Unsent::recover(&settings).is_doubtful);
        }
    }
}
