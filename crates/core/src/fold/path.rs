//! The versions of one path, applied one at a time (docs/internals/merge.md).
//!
//! Versions arrive in an order that respects `seen`, so every version in a base has been applied before. Superseded versions stay
//! superseded: the closure of a base was superseded when the base was applied, so only the direct base and live heads with equal
//! contents remain to be examined. [`super::set`] implements the same rule for the whole set.
//!
//! A Put that only changes mode or time, a touch, preserves contents that other versions brought, its origins. It is live as long
//! as one of them has not been replaced or discarded, ranks like the greatest of them, and is shown like them. Otherwise, a touch
//! would hide the contents of the losing side of a conflict, or bring back what an edit replaced when that edit is deleted.
//!
//! A version written while another device held a lock is fenced: it replaces only other fenced versions, and is shown as a
//! conflict copy. A fenced touch is ignored, and a touch of a fenced version counts as an ordinary write.

use super::fence::{Fences, Standing};
use super::names;
use crate::ids::{Dot, EventId};
use crate::lock::Token;
use crate::rel_path::RelPath;
use crate::time::Hlc;
use crate::tree::{Entry, Node};

/// The total order of writes.
pub type WriteOrder = (Hlc, EventId);

/// A Put or Del of a path that is authorised and satisfies the base rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    /// The name of the version.
    pub dot: Dot,
    /// The id of its event.
    pub event: EventId,
    /// The clock of its event.
    pub hlc: Hlc,
    /// The new entry; `None` for a Del.
    pub entry: Option<Entry>,
    /// The versions that it replaces according to its author.
    pub base: Vec<Dot>,
    /// Whether it is a file of a joining device, with unknown history.
    pub import: bool,
    /// The versions that brought its content, if all versions in its base have the same kind and content, so that it only touches
    /// them; sorted by dot. Empty for a version that changes something. For a head, only those that are not yet replaced.
    pub origins: Vec<Origin>,
    /// Its relation to the locks on its path.
    pub standing: Standing,
}

/// A version that brought a content to a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    /// The name of the version.
    pub dot: Dot,
    /// The token of the lock under which it was written; zero if there was none.
    pub token: Token,
    /// Whether it is anything other than a joining device's file with unknown history.
    pub plain: bool,
    /// Its position in the total order of writes.
    pub order: WriteOrder,
}

impl Version {
    /// Returns its position in the total order of writes.
    #[must_use]
    pub const fn order(&self) -> WriteOrder {
        (self.hlc, self.event)
    }

    /// Fences the version if it changes something without a lock, for a path where locks are required. `base` contains the known
    /// versions of its base.
    pub fn require_lock(&mut self, base: &[Self]) {
        let is_change = base.iter().any(|version| version.entry.is_some());
        if is_change && self.standing.token == Token::default() {
            self.standing = Standing::FENCED;
        }
    }

    /// Returns kind and content; `None` for a Del.
    #[must_use]
    pub fn node(&self) -> Option<&Node> {
        self.entry.as_ref().map(|entry| &entry.node)
    }

    /// Returns the origins of a version with this entry; empty if it does not merely touch its base.
    #[must_use]
    pub fn origins_of(entry: Option<&Entry>, base: &[Self]) -> Vec<Origin> {
        let same = |b: &Self| !b.standing.fenced && b.node() == entry.map(|entry| &entry.node);
        let touches = entry.is_some() && base.iter().all(same);
        if !touches {
            return Vec::new();
        }
        let mut origins: Vec<Origin> = base.iter().flat_map(Self::sources).collect();
        origins.sort();
        origins.dedup();
        origins
    }

    /// Returns the versions that brought its content: its origins, or itself.
    pub(super) fn sources(&self) -> Vec<Origin> {
        if !self.origins.is_empty() {
            return self.origins.clone();
        }
        let itself = Origin {
            dot: self.dot,
            token: self.standing.token,
            plain: !self.base.is_empty() || !self.import,
            order: self.order(),
        };
        vec![itself]
    }

    /// Returns the sort key; the winner is the head with the greatest one.
    pub(super) fn rank(&self) -> impl Ord + use<> {
        let best = self
            .sources()
            .iter()
            .map(|origin| (origin.token, origin.plain, origin.order))
            .max();
        (self.entry.is_some(), best, self.order())
    }
}

/// The live heads of a path, and the conflict copies shown for them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PathState {
    /// Versions that are not superseded, in order of their dots.
    pub heads: Vec<Version>,
    /// Fenced Puts that are not superseded, in order of their dots.
    pub fenced: Vec<Version>,
    /// The locks on exactly this path that decide about writes.
    pub fences: Fences,
    /// The names of the conflict copies, as assigned by the names pass, with the heads that they show.
    pub shown: Vec<(RelPath, Dot)>,
}

/// The result of applying a version.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Applied {
    /// Whether the new version is a head.
    pub is_head: bool,
    /// Kinds and contents of the Puts in its direct base. A version with one of these that arrives later but is older in the
    /// total order is superseded by this one.
    pub replaced: Vec<Node>,
}

impl PathState {
    /// Applies a version.
    ///
    /// `base` contains the known versions of its base, and `behind` the result of [`behind`] for them. `replaced_by` is the
    /// greatest order of all versions of this path that were applied before, are neither fenced nor touches, and whose direct
    /// base contains a Put with the same kind and content.
    pub fn apply(
        &mut self,
        mut version: Version,
        base: &[Version],
        behind: &[Version],
        replaced_by: Option<WriteOrder>,
    ) -> Applied {
        if !version.origins.is_empty() {
            return self.touch(version);
        }
        let order = version.order();
        let is_old = version.entry.is_some()
            && version.standing.token == Token::default()
            && replaced_by.is_some_and(|by| order < by);
        if version.standing.fenced {
            return self.apply_fenced(version, base, is_old);
        }
        let mut replaced: Vec<Node> = base.iter().filter_map(|b| b.node().cloned()).collect();
        replaced.sort();
        replaced.dedup();
        let covered: Vec<Dot> = [base, behind].into_iter().flat_map(sources_of).collect();
        let is_superseded = |node: Option<&Node>, origin: &Origin| {
            let equal = node.is_some_and(|node| replaced.binary_search(node).is_ok());
            let older = origin.token == Token::default() && origin.order < order;
            covered.contains(&origin.dot) || (equal && older)
        };
        self.remove_if(is_superseded);
        if !is_old {
            version.origins.clear();
            insert(&mut self.heads, version);
        }
        Applied {
            is_head: !is_old,
            replaced,
        }
    }

    /// Applies a version that was written while another device held a lock.
    fn apply_fenced(&mut self, version: Version, base: &[Version], is_old: bool) -> Applied {
        self.fenced
            .retain(|other| !base.iter().any(|b| b.dot == other.dot && b.standing.fenced));
        if version.entry.is_some() && !is_old {
            insert(&mut self.fenced, version);
        }
        Applied {
            is_head: false,
            replaced: Vec::new(),
        }
    }

    /// Applies a touch: it takes the place of its base for those contents that have not been replaced. A fenced touch is ignored.
    fn touch(&mut self, mut version: Version) -> Applied {
        if version.standing.fenced {
            return Applied::default();
        }
        let live = sources_of(&self.heads);
        version.origins.retain(|origin| live.contains(&origin.dot));
        self.heads.retain(|head| !version.base.contains(&head.dot));
        let is_head = !version.origins.is_empty();
        if is_head {
            insert(&mut self.heads, version);
        }
        Applied {
            is_head,
            replaced: Vec::new(),
        }
    }

    /// Removes versions from heads and fenced versions, according to their content and its origins.
    fn remove_if(&mut self, is_superseded: impl Fn(Option<&Node>, &Origin) -> bool) {
        let keep = |head: &mut Version| {
            let node = head.node().cloned();
            let mut sources = head.sources();
            sources.retain(|origin| !is_superseded(node.as_ref(), origin));
            let stays = !sources.is_empty();
            if !head.origins.is_empty() {
                head.origins = sources;
            }
            stays
        };
        self.heads.retain_mut(keep);
        self.fenced.retain_mut(keep);
    }

    /// Supersedes these versions and their touches.
    pub fn discard(&mut self, dropped: &[Version]) {
        let covered = sources_of(dropped);
        self.remove_if(|_, origin| covered.contains(&origin.dot));
    }

    /// Returns the head that wins the path; it may be a Del.
    #[must_use]
    pub fn winner(&self) -> Option<&Version> {
        winner(&self.heads)
    }

    /// Returns whether there is an entry at or beside the given path, so that its ancestors must be directories: either a head is
    /// a Put, and so the winner is one too, or there is a conflict copy of a fenced version.
    #[must_use]
    pub fn is_live(&self, path: &RelPath) -> bool {
        let is_copy = |write: &Version| write.node().is_some_and(|node| !node.is_dir());
        let mut heads = self.heads.iter();
        heads.any(|head| head.entry.is_some())
            || (self.fenced.iter().any(is_copy) && !names::hides_copies(path))
    }

    /// Returns the heads and fenced versions to show as conflict copies beside the winner: Puts other than directories whose
    /// content differs from the winner's, one for each content.
    #[must_use]
    pub fn copies(&self) -> Vec<&Version> {
        copies(&self.heads, &self.fenced)
    }

    /// Returns a head, or a fenced version that is not superseded, by its dot.
    #[must_use]
    pub fn head(&self, dot: Dot) -> Option<&Version> {
        self.standing().find(|head| head.dot == dot)
    }

    /// Returns the heads and the fenced versions that are not superseded.
    pub fn standing(&self) -> impl Iterator<Item = &Version> {
        self.heads.iter().chain(&self.fenced)
    }

    /// Returns the dots of the heads and fenced versions with this kind and content; with `None`, those of the Dels.
    #[must_use]
    pub fn heads_with(&self, node: Option<&Node>) -> Vec<Dot> {
        self.standing()
            .filter(|head| head.node() == node)
            .map(|head| head.dot)
            .collect()
    }
}

/// Returns the versions from which fenced versions were derived, back to those that are not fenced. Fenced versions replace
/// nothing, so a version derived from them replaces these; `find` returns a version by its dot.
#[must_use]
pub fn behind(base: &[Version], find: impl Fn(&Dot) -> Option<Version>) -> Vec<Version> {
    let mut open: Vec<Dot> = fenced_bases(base);
    let mut found: Vec<Version> = Vec::new();
    while let Some(dot) = open.pop() {
        let is_new = found.iter().all(|version| version.dot != dot);
        if let Some(version) = find(&dot).filter(|_| is_new) {
            open.extend(fenced_bases(std::slice::from_ref(&version)));
            found.push(version);
        }
    }
    found
}

fn fenced_bases(versions: &[Version]) -> Vec<Dot> {
    let fenced = versions.iter().filter(|version| version.standing.fenced);
    fenced.flat_map(|version| version.base.clone()).collect()
}

/// Returns the names of the versions that brought the contents of these.
fn sources_of(versions: &[Version]) -> Vec<Dot> {
    let sources = versions.iter().flat_map(Version::sources);
    sources.map(|origin| origin.dot).collect()
}

fn insert(heads: &mut Vec<Version>, version: Version) {
    let at = heads.partition_point(|head| head.dot < version.dot);
    heads.insert(at, version);
}

pub(super) fn winner(heads: &[Version]) -> Option<&Version> {
    heads.iter().max_by_key(|head| head.rank())
}

pub(super) fn copies<'a>(heads: &'a [Version], fenced: &'a [Version]) -> Vec<&'a Version> {
    let won = winner(heads).and_then(Version::node);
    let mut shown: Vec<&Version> = Vec::new();
    // Not sorted by dot, because the branches of a forked log have different names on other devices.
    let mut heads: Vec<&Version> = heads.iter().chain(fenced).collect();
    heads.sort_by_key(|head| (head.order(), head.dot.item));
    for head in heads {
        let Some(node) = head.node() else { continue };
        let is_shown = shown.iter().any(|other| other.node() == Some(node));
        if Some(node) != won && !node.is_dir() && !is_shown {
            shown.push(head);
        }
    }
    shown
}
