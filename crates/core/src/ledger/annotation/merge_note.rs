//! The annotation that marks a Put as a merge: `[26, path bstr, kind uint, parents [dot …], authors [bstr8 …]]`.

use super::Annotation;
use crate::encoding::{Decoder, Encoder, ShapeError, array_len, bytes_of, infallible};
use crate::ids::{Dot, ShortId};
use crate::ledger::{Item, VerifiedEvent, read_dot, read_path, write_dot};
use crate::rel_path::RelPath;

/// How a version relates to a merge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MergeKind {
    /// Merged automatically, line by line.
    Lines = 0,
    /// Merged automatically by a configured program.
    Program = 1,
    /// Merged at a user's request.
    Manual = 2,
    /// Undoes the merge that is its parent.
    Undo = 3,
    /// May contain changes of conflict copies that are not its parents: it has conflict markers, or it was edited before the
    /// merge was published.
    Partial = 4,
}

impl MergeKind {
    /// Returns whether the version combines several parents.
    #[must_use]
    pub const fn is_merge(self) -> bool {
        matches!(self, Self::Lines | Self::Program | Self::Manual)
    }
}

/// Describes the Put of `path` in the same event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MergeNote {
    /// The merged file.
    pub path: RelPath,
    /// How the Put was made.
    pub kind: MergeKind,
    /// The version that was the file, then the merged conflict copies. All are in the Put's base.
    pub parents: Vec<Dot>,
    /// The devices that wrote the merged changes, according to the merging device.
    pub authors: Vec<ShortId>,
}

impl MergeNote {
    /// The maximum number of parents, and of authors.
    pub(crate) const MAX_PARENTS: usize = 64;
}

/// Returns whether two dots can name the same item. Each device has its own names for the branches of a forked log, and they
/// share only the label.
pub(crate) fn same_item(one: Dot, other: Dot) -> bool {
    (one.seq, one.item) == (other.seq, other.item) && one.device.label() == other.device.label()
}

impl Annotation for MergeNote {
    const TAG: u64 = 26;
    const FIELDS: u64 = 4;

    fn write(&self, e: &mut Encoder<'_>) {
        infallible(e.bytes(self.path.as_bytes()));
        infallible(e.u8(self.kind as u8));
        infallible(e.array(self.parents.len() as u64));
        for parent in &self.parents {
            write_dot(e, parent);
        }
        infallible(e.array(self.authors.len() as u64));
        for author in &self.authors {
            infallible(e.bytes(author.as_bytes()));
        }
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        let path = read_path(d)?;
        let kind = match d.u64()? {
            0 => MergeKind::Lines,
            1 => MergeKind::Program,
            2 => MergeKind::Manual,
            3 => MergeKind::Undo,
            4 => MergeKind::Partial,
            _ => return Err(ShapeError::new()),
        };
        let parents = read_list(d, read_dot)?;
        let authors = read_list(d, |d| bytes_of(d).map(ShortId::new))?;
        if kind.is_merge() != (parents.len() > 1) {
            return Err(ShapeError::new());
        }
        Ok(Self {
            path,
            kind,
            parents,
            authors,
        })
    }
}

fn read_list<T>(
    d: &mut Decoder<'_>,
    read: impl Fn(&mut Decoder<'_>) -> Result<T, ShapeError>,
) -> Result<Vec<T>, ShapeError> {
    let len = array_len(d)?;
    if !(1..=MergeNote::MAX_PARENTS as u64).contains(&len) {
        return Err(ShapeError::new());
    }
    (0..len).map(|_| read(d)).collect()
}

impl VerifiedEvent {
    /// Returns the event's merge notes, each with the index of its Put. A note without a Put that is based on all its parents
    /// is left out. The author's rights are not checked.
    #[must_use]
    pub fn merge_notes(&self) -> Vec<(u32, MergeNote)> {
        let with_put = |note: MergeNote| {
            let (index, put) = (0..).zip(&self.body.items).find_map(|(index, item)| match item {
                Item::Put(put) if put.path == note.path => Some((index, put)),
                _ => None,
            })?;
            let in_base = |parent: &Dot| put.base.iter().any(|dot| same_item(*dot, *parent));
            note.parents.iter().all(in_base).then_some((index, note))
        };
        self.annotations().into_iter().filter_map(with_put).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(parents: u64) -> MergeNote {
        let device = ShortId::new(*b"dddddddd");
        MergeNote {
            path: RelPath::parse("a").expect("a valid path"),
            kind: MergeKind::Manual,
            parents: (0..parents).map(|seq| Dot { device, seq, item: 7 }).collect(),
            authors: vec![device],
        }
    }

    #[test]
    fn encoding_is_stable() {
        let bytes =
            b"\x85\x18\x1a\x41a\x02\x82\x83\x48dddddddd\x00\x07\x83\x48dddddddd\x01\x07\x81\x48dddddddd";
        assert_eq!(note(2).encode(), bytes);
        assert_eq!(MergeNote::decode(bytes), Some(note(2)));
    }

    #[test]
    fn a_merge_with_too_few_or_too_many_parents_is_ignored() {
        for (parents, is_valid) in [(0, false), (1, false), (64, true), (65, false)] {
            assert_eq!(MergeNote::decode(&note(parents).encode()).is_some(), is_valid);
        }
    }
}
