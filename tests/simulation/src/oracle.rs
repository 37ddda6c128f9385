//! The oracle: computes the expected state from a whole set of events.
//!
//! It follows docs/internals/ledger.md and merge.md and is independent of the engine: it has no incremental
//! state, and assumes no arrival order beyond `seen`.

mod locks;
mod rules;

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_core::access::{
    AdminEvent, Fork, GrantChange, History as AdminHistory, Kept, LogPoint, Rights, RoleChange, evaluate,
};
use p2p_sync_core::fold::names::{Here, resolve};
use p2p_sync_core::fold::set::heads;
use p2p_sync_core::fold::{PathState, Version};
use p2p_sync_core::ids::{DeviceId, Dot, ShortId};
use p2p_sync_core::ledger::{EventKind, GrantVia, Item, Keep, LogHead, VerifiedEvent};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};

pub use self::locks::{Lock, Locks};
pub use self::rules::{Epoch, Rules};
use super::store::Tables;

/// An event, the log in which it stands, and how much its author had of each log.
type Told = (VerifiedEvent, ShortId, Past);

/// How many events of each log; of one that another left at least those that they share.
type Past = BTreeMap<ShortId, u64>;

/// All versions of one path.
#[derive(Debug, Default)]
pub struct History {
    /// In order of their dots.
    pub versions: Vec<Version>,
    /// Versions that a Discard names.
    pub discarded: BTreeSet<Dot>,
}

/// The meaning of a set of events.
#[derive(Debug, Default)]
pub struct Oracle {
    /// By path.
    pub paths: BTreeMap<RelPath, History>,
    /// What these histories come to; names of copies are not given.
    pub states: BTreeMap<RelPath, PathState>,
    /// Who may do what.
    pub rights: Rights,
    /// Which locks there were.
    pub locks: Locks,
    /// What owners said of locks.
    pub rules: Rules,
}

/// Returns a device's events in order of arrival, each with how much its author had of each log.
fn with_pasts(tables: &Tables) -> Result<Vec<Told>, String> {
    let mut pasts: BTreeMap<(ShortId, u64), Past> = BTreeMap::new();
    let mut events = Vec::new();
    for (log, seq) in &tables.arrival {
        let stored = tables
            .events
            .get(&(*log, *seq))
            .ok_or("An event of the order of arrival is missing")?;
        let event = stored.event.read_stored().map_err(|error| error.to_string())?;
        let before = seq
            .checked_sub(1)
            .map(|before| (tables.holder(*log, before), before));
        let mut past = before
            .and_then(|before| pasts.get(&before))
            .cloned()
            .unwrap_or_default();
        for entry in &event.header.seen {
            let last = entry.next_seq - 1;
            let mut holders = tables.logs_of(entry.device).map(|log| tables.holder(log, last));
            let is_it = |log: &ShortId| {
                let event = tables.events.get(&(*log, last));
                event.is_some_and(|event| event.id.id16() == entry.id16)
            };
            let seen = holders.find(is_it).unwrap_or(entry.device);
            extend(&mut past, tables, seen, entry.next_seq);
        }
        extend(&mut past, tables, *log, *seq);
        pasts.insert((*log, *seq), past.clone());
        events.push((event, *log, past));
    }
    Ok(events)
}

/// Adds the first `size` events on the way to the end of a log to a past.
fn extend(past: &mut Past, tables: &Tables, log: ShortId, size: u64) {
    let known = past.entry(log).or_default();
    *known = size.max(*known);
    if let Some(left) = tables.logs.get(&log).and_then(|log| log.left) {
        extend(past, tables, left.log, left.size.min(size));
    }
}

/// Returns a dot with the name that the log has here; nothing if it names an event that is not here, since its author was
/// removed. `None`: it names no event in a past.
fn named(tables: &Tables, past: &Past, dot: &Dot) -> Option<Option<Dot>> {
    let in_past = |log: &ShortId| past.get(log).is_some_and(|next| dot.seq < *next);
    let of_device: Vec<ShortId> = tables.logs_of(dot.device).collect();
    if of_device.len() == 1 && (in_past(&dot.device) || tables.logs.contains_key(&dot.device)) {
        return in_past(&dot.device).then_some(Some(*dot));
    }
    let is_device = of_device.len() > 1;
    let is_meant = |log: &ShortId| {
        let event = tables.events.get(&(*log, dot.seq));
        event.is_some_and(|event| {
            let is_it = event.id.as_bytes().starts_with(dot.device.as_bytes());
            if is_device {
                event.author.short() == dot.device
            } else {
                is_it
            }
        })
    };
    // Of a removed device's log the author may have had more than was taken here: not even the branch can be told then.
    let had = |log: &ShortId| {
        let author = tables.logs.get(log).map(|log| log.author.short());
        in_past(log) || (!is_device && author.is_some_and(|author| in_past(&author)))
    };
    let meant = tables.logs.keys().copied().filter(is_meant).filter(had);
    match meant.collect::<Vec<_>>()[..] {
        [device] => Some(Some(Dot { device, ..*dot })),
        [] if !is_device => Some(None),
        _ => None,
    }
}

/// Evaluates the roles from all events at once.
fn rights(tables: &Tables, events: &[Told]) -> Rights {
    let genesis = events
        .iter()
        .find_map(|(event, ..)| match event.body.items.first() {
            Some(Item::Genesis(genesis)) => Some((event.header.author, DeviceId::new(genesis.recovery))),
            _ => None,
        });
    let Some((founder, recovery)) = genesis else {
        return Rights::default();
    };
    let mut admin = AdminHistory::new(founder, recovery);
    for log in tables.logs.values() {
        if let Some(left) = log.left {
            let fork = Fork {
                device: log.author,
                of: left.log,
                from: left.size,
            };
            admin.add_fork(log.name, fork);
        }
    }
    for (event, log, seen) in events {
        let log = *log;
        if !matches!(event.header.kind, EventKind::Genesis | EventKind::Admin) {
            continue;
        }
        let role_changes: Vec<(u32, RoleChange)> = (0..)
            .zip(&event.body.items)
            .filter_map(|(i, item)| Some((i, role_change(tables, item)?)))
            .collect();
        for (item, role_change) in &role_changes {
            let place = Dot {
                device: log,
                seq: event.header.seq,
                item: *item,
            };
            let whom = match role_change {
                RoleChange::Grant(grant) => grant.device,
                RoleChange::Revoke { device, .. } => *device,
                _ => continue,
            };
            for of in tables.logs_of(whom.short()).filter(|of| *of != log) {
                let knows =
                    |(_, at, seen): &&Told| *at == of && seen.get(&log).is_some_and(|next| place.seq < *next);
                if let Some((first, ..)) = events.iter().find(knows) {
                    admin.note_seen(of, place, first.header.seq);
                }
            }
        }
        admin.add(AdminEvent {
            id: event.id,
            hlc: event.header.hlc,
            author: event.header.author,
            log,
            seq: event.header.seq,
            seen: seen.clone(),
            role_changes,
        });
    }
    evaluate(&admin)
}

/// Returns what an item does to the roles; honest devices name heads that they have and invites that signed.
fn role_change(tables: &Tables, item: &Item) -> Option<RoleChange> {
    Some(match item {
        Item::Grant(grant) => RoleChange::Grant(GrantChange {
            device: grant.device,
            role: grant.role,
            scopes: grant.scopes.clone(),
            flags: grant.flags,
            invite: match &grant.via {
                GrantVia::Author => None,
                GrantVia::Invite { key, .. } => Some(*key),
            },
        }),
        Item::Invite(invite) => RoleChange::Invite {
            key: invite.key,
            role: invite.role,
            scopes: invite.scopes.clone(),
        },
        Item::Revoke(revoke) => RoleChange::Revoke {
            device: revoke.device,
            keep: match &revoke.keep {
                Keep::UntilSeen => Kept::UntilSeen,
                Keep::Heads(heads) => {
                    let points = heads
                        .iter()
                        .map(|head| kept_at(tables, revoke.device.short(), head));
                    Kept::Points(points.flatten().collect())
                }
            },
        },
        Item::Cancel { key } => RoleChange::Cancel { key: *key },
        _ => return None,
    })
}

/// Returns where a head of a device's log stands; one beyond all that was taken of it, at the end.
fn kept_at(tables: &Tables, device: ShortId, head: &LogHead) -> Option<LogPoint> {
    let mut logs = tables.logs_of(device);
    let log = logs.find(|log| tables.root_at(*log, head.size) == Some(head.root));
    let is_shorter = |log| tables.logs.get(&log).is_none_or(|log| log.size() < head.size);
    let log = match log {
        Some(log) => tables.holder(log, head.size.checked_sub(1)?),
        None if tables.logs_of(device).all(is_shorter) => device,
        None => return None,
    };
    Some(LogPoint { log, size: head.size })
}

/// What should stand at a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Standing {
    /// Exactly this, but for the time.
    Entry(Node, u32),
    /// A directory with whatever mode.
    AnyDir,
}

impl Oracle {
    /// Reads a device's events.
    ///
    /// # Errors
    /// An item that no honest device makes: damaged, void, or out of order.
    pub fn read(tables: &Tables) -> Result<Self, String> {
        let events = with_pasts(tables)?;
        let rights = rights(tables, &events);
        let mut all = events.iter().map(|(event, ..)| event);
        let Some(genesis) = all.find(|event| event.header.kind == EventKind::Genesis) else {
            return Ok(Self::default());
        };
        let group = genesis.id.as_group();
        let rules = Rules::read(&rights, &events, &group, genesis.header.author);
        let mut oracle = Self {
            locks: Locks::read(tables, &rights, &events, (&group, &rules.epochs)),
            rights,
            rules,
            ..Self::default()
        };
        for (event, log, seen) in &events {
            if event.header.kind == EventKind::Work {
                oracle.take(tables, event, *log, seen)?;
            }
        }
        for history in oracle.paths.values_mut() {
            history.versions.sort_by_key(|version| version.dot);
        }
        oracle.states = oracle.fold();
        Ok(oracle)
    }

    fn take(
        &mut self,
        tables: &Tables,
        event: &VerifiedEvent,
        log: ShortId,
        past: &Past,
    ) -> Result<(), String> {
        let writable = self
            .rights
            .writable_at(&event.header.author, log, event.header.seq);
        let mut written = BTreeSet::new();
        for (item, place) in event.body.items.iter().zip(0..) {
            let dot = Dot {
                device: log,
                seq: event.header.seq,
                item: place,
            };
            let (path, dots, entry, import) = match item {
                Item::Put(put) => (&put.path, &put.base, Some(put.entry.clone()), put.flags.import),
                Item::Del { path, base, .. } => (path, base, None, false),
                Item::Discard { path, drop } => (path, drop, None, false),
                _ => continue,
            };
            let history = self.paths.entry(path.clone()).or_default();
            let known = |dot: &Dot| history.versions.iter().find(|version| version.dot == *dot);
            let named: Option<Vec<Option<Dot>>> = dots.iter().map(|dot| named(tables, past, dot)).collect();
            let Some(named) = named.map(|named| named.into_iter().flatten().collect::<Vec<Dot>>()) else {
                return Err(format!(
                    "{dot} at {path} names versions that its author did not know: {dots:?}"
                ));
            };
            let is_write = !matches!(item, Item::Discard { .. });
            if is_write && !written.insert(path.clone()) {
                return Err(format!("{dot} writes {path} a second time in one event"));
            }
            if !writable.covers(path) {
                continue;
            }
            if !is_write {
                history
                    .discarded
                    .extend(named.iter().filter(|dot| known(dot).is_some()));
                continue;
            }
            let base: Vec<Version> = named.iter().filter_map(known).cloned().collect();
            let standing = self.locks.judge(&event.header.author, dot, past, path);
            history.versions.push(Version {
                dot,
                event: event.id,
                hlc: event.header.hlc,
                base: named.clone(),
                origins: Version::origins_of(entry.as_ref(), &base),
                entry,
                import,
                standing: self.rules.judge(standing, (dot, past), path, &base),
            });
        }
        Ok(())
    }

    fn fold(&self) -> BTreeMap<RelPath, PathState> {
        let fold = |history: &History| {
            let (heads, fenced) = heads(&history.versions, &history.discarded);
            PathState {
                heads,
                fenced,
                ..PathState::default()
            }
        };
        self.paths
            .iter()
            .map(|(path, history)| (path.clone(), fold(history)))
            .collect()
    }

    /// Returns the tree that the states come to, with the copies under the given names.
    #[must_use]
    pub fn tree(&self, names: &BTreeMap<(RelPath, Dot), RelPath>) -> BTreeMap<RelPath, Standing> {
        let mut tree = BTreeMap::new();
        let live: Vec<&RelPath> = (self.states)
            .iter()
            .filter(|(path, state)| state.is_live(path))
            .map(|(path, _)| path)
            .collect();
        for path in &live {
            for dir in path.ancestors() {
                tree.insert(dir, Standing::AnyDir);
            }
        }
        for (path, state) in &self.states {
            let below = live.iter().any(|other| other.is_below(path));
            let resolution = resolve(state, below);
            match resolution.here {
                Here::Version(version) => {
                    if let Some(entry) = &version.entry {
                        tree.insert(path.clone(), exactly(entry));
                    }
                }
                Here::ImpliedDir | Here::Nothing => {}
            }
            for copy in resolution.copies {
                if let (Some(name), Some(entry)) = (names.get(&(path.clone(), copy.dot)), &copy.entry) {
                    tree.insert(name.clone(), exactly(entry));
                }
            }
        }
        tree
    }
}

fn exactly(entry: &Entry) -> Standing {
    Standing::Entry(entry.node.clone(), entry.mode)
}
