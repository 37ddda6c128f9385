//! Collects, sorts and pages the entries of a directory or a search.
//!
//! A directory shows what is on disk, plus the group's entries that have not arrived. Only the entries of the requested page are
//! fully sorted, and only they are examined unless the order needs their size or time.

mod natural;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::SystemTime;

use axum::http::StatusCode;
use p2p_sync_core::rel_path::{OWN_DIR, RelPath};
use p2p_sync_core::tree::{Entry, Node};
use p2p_sync_daemon_api::files::{Listed, NameFilter};
use p2p_sync_folder::root_dir::{RootDir, fingerprint_of, lstat_at};
use p2p_sync_platform::ext::OwnedFd;
use p2p_sync_platform::fs::{FileType, RawStat as Stat, entries, status_of};

use super::{Site, blocking, thumbnails};
use crate::http::Refusal;

/// Entries on one page.
pub(crate) const PAGE: usize = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Directory,
    File,
    Link,
    /// A socket, a pipe or a device.
    Special,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Details {
    pub(crate) kind: Kind,
    pub(crate) size: u64,
    /// 0 if unknown.
    pub(crate) mtime_ns: i64,
    pub(crate) is_on_disk: bool,
}

impl Details {
    pub(crate) fn of_stat(stat: &Stat) -> Self {
        let fingerprint = fingerprint_of(stat);
        let status = status_of(stat);
        let kind = match FileType::from_raw_mode(status.mode) {
            FileType::Directory => Kind::Directory,
            FileType::RegularFile => Kind::File,
            FileType::Symlink => Kind::Link,
            FileType::Special => Kind::Special,
        };
        Self {
            kind,
            size: fingerprint.size,
            mtime_ns: match kind {
                Kind::Directory => status
                    .mtime_ns
                    .div_euclid(1_000_000_000)
                    .saturating_mul(1_000_000_000),
                _ => fingerprint.mtime_ns,
            },
            is_on_disk: true,
        }
    }

    pub(crate) fn of_entry(entry: Option<&Entry>) -> Self {
        Self {
            kind: match entry.map(|entry| &entry.node) {
                None | Some(Node::Dir) => Kind::Directory,
                Some(Node::File { .. }) => Kind::File,
                Some(Node::Link { .. }) => Kind::Link,
            },
            size: entry.map_or(0, |entry| entry.node.size()),
            mtime_ns: entry.map_or(0, |entry| entry.mtime_ns),
            is_on_disk: false,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Column {
    Name,
    Size,
    Modified,
}

#[derive(Debug, Clone)]
pub(crate) struct ListingQuery {
    pub(crate) dir: Option<RelPath>,
    pub(crate) filter: NameFilter,
    /// Show the directory as it was before this time.
    pub(crate) at: Option<SystemTime>,
    pub(crate) column: Column,
    pub(crate) descending: bool,
    pub(crate) skip: usize,
    /// List only photos, starting with the one before this path instead of at `skip`.
    pub(crate) photo: Option<RelPath>,
}

#[derive(Debug)]
pub(crate) struct Listing {
    pub(crate) rows: Vec<(RelPath, Details)>,
    pub(crate) total: usize,
    /// The number of entries before the rows.
    pub(crate) skip: usize,
}

struct Candidate {
    /// Relative to the listed directory.
    name: Vec<u8>,
    is_dir: bool,
    /// `None`: on disk, and not examined yet.
    details: Option<Details>,
}

pub(crate) async fn list(site: &Site, wanted: ListingQuery) -> Result<Listing, Refusal> {
    let (dir, filter) = (wanted.dir.clone(), wanted.filter.clone());
    let known = match wanted.at {
        Some(time) => site.files.list_before(dir, time).await?,
        None if !filter.is_empty() => site.files.search(dir, filter).await?,
        // A folder whose sync has failed can still be browsed.
        None => site.files.list_missing(dir).await.unwrap_or_default(),
    };
    let folder = site.root();
    let listed = blocking(move || assemble(&folder, &wanted, known)).await?;
    listed.map_err(|error| {
        let why = format!("Cannot list the directory: {error}");
        Refusal::new(StatusCode::NOT_FOUND, why)
    })
}

fn assemble(folder: &Path, wanted: &ListingQuery, known: Vec<Listed>) -> io::Result<Listing> {
    let root = RootDir::open(folder).map_err(io::Error::other)?;
    let dir = root.open_dir(wanted.dir.as_ref());
    let start = wanted.dir.as_ref().map_or(0, |dir| dir.as_bytes().len() + 1);
    let is_search = wanted.at.is_none() && !wanted.filter.is_empty();
    let known = known.into_iter();
    let known = known.filter(|it| is_search || (wanted.filter.matches(&it.path) && !it.path.is_own()));
    let known = known.map(|Listed { path, entry }| {
        let details = (!is_search || entry.is_some()).then(|| Details::of_entry(entry.as_ref()));
        Candidate {
            name: path.as_bytes()[start..].to_vec(),
            is_dir: !is_search && details.is_some_and(|details| details.kind == Kind::Directory),
            details,
        }
    });
    let mut candidates: Vec<Candidate> = known.collect();
    if wanted.at.is_none() && !is_search {
        match &dir {
            Ok(dir) => candidates = with_disk(dir, wanted.dir.is_none(), candidates)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound && !candidates.is_empty() => {}
            Err(error) => return Err(io::Error::new(error.kind(), error.to_string())),
        }
    }
    let path_of = |name: &[u8]| match &wanted.dir {
        Some(dir) => dir.join(name).ok(),
        None => RelPath::parse(name).ok(),
    };
    // An entry that is gone by now is left out.
    let examine = |name: &[u8]| {
        let stat = match &dir {
            Ok(dir) if !name.contains(&b'/') => lstat_at(dir, name),
            _ => root.lstat(&path_of(name)?),
        };
        Some(Details::of_stat(&stat.ok()??))
    };
    if wanted.photo.is_some() {
        let has_bytes = |it: &Candidate| wanted.at.is_some() || it.details.is_none_or(|it| it.is_on_disk);
        candidates.retain(|it| !it.is_dir && thumbnails::is_image(&it.name) && has_bytes(it));
    }
    if wanted.column != Column::Name {
        candidates.retain_mut(|it| {
            it.details = it.details.or_else(|| examine(&it.name));
            it.details.is_some()
        });
    }
    let total = candidates.len();
    let photo = wanted
        .photo
        .as_ref()
        .and_then(|path| path.as_bytes().get(start..));
    let (skip, rows) = page(&candidates, wanted, photo);
    let rows = rows
        .into_iter()
        .filter_map(|it| Some((path_of(&it.name)?, it.details.or_else(|| examine(&it.name))?)));
    Ok(Listing {
        rows: rows.collect(),
        total,
        skip,
    })
}

/// Returns the entries on disk, and those of `known` that are not among them.
fn with_disk(dir: &OwnedFd, is_top: bool, known: Vec<Candidate>) -> io::Result<Vec<Candidate>> {
    let mut missing: BTreeMap<Vec<u8>, Candidate> =
        known.into_iter().map(|it| (it.name.clone(), it)).collect();
    let mut found = Vec::new();
    for entry in entries(dir)? {
        let entry = entry?;
        let name = entry.name.as_slice();
        if is_top && name == OWN_DIR {
            continue;
        }
        let details = match entry.file_type {
            None => lstat_at(dir, name)?.as_ref().map(Details::of_stat),
            Some(_) => None,
        };
        missing.remove(name);
        found.push(Candidate {
            name: name.to_vec(),
            is_dir: match details {
                Some(details) => details.kind == Kind::Directory,
                None => entry.file_type == Some(FileType::Directory),
            },
            details,
        });
    }
    found.extend(missing.into_values());
    Ok(found)
}

/// Returns the number of entries before the page, and the page. Directories come first in either direction.
fn page<'c>(
    candidates: &'c [Candidate],
    wanted: &ListingQuery,
    photo: Option<&[u8]>,
) -> (usize, Vec<&'c Candidate>) {
    let mut keyed = Vec::with_capacity(candidates.len());
    for candidate in candidates {
        let value = match (wanted.column, &candidate.details) {
            (Column::Size, Some(details)) => i128::from(details.size),
            (Column::Modified, Some(details)) => i128::from(details.mtime_ns),
            _ => 0,
        };
        keyed.push((value, natural::key(&candidate.name), candidate));
    }
    let order = |a: &(i128, Vec<u8>, &Candidate), b: &(i128, Vec<u8>, &Candidate)| {
        if a.2.is_dir != b.2.is_dir {
            return b.2.is_dir.cmp(&a.2.is_dir);
        }
        let (a, b) = if wanted.descending { (b, a) } else { (a, b) };
        if a.0 == b.0 { a.1.cmp(&b.1) } else { a.0.cmp(&b.0) }
    };
    let skip = match photo.and_then(|name| keyed.iter().find(|it| it.2.name == name)) {
        Some(photo) => keyed
            .iter()
            .filter(|it| order(it, photo).is_lt())
            .count()
            .saturating_sub(1),
        None => wanted.skip.min(keyed.len().saturating_sub(1) / PAGE * PAGE),
    };
    if skip > 0 {
        keyed.select_nth_unstable_by(skip, order);
    }
    let rest = &mut keyed[skip..];
    let length = rest.len().min(PAGE);
    if length < rest.len() {
        rest.select_nth_unstable_by(length, order);
    }
    rest[..length].sort_unstable_by(order);
    (
        skip,
        rest[..length].iter().map(|(.., candidate)| *candidate).collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_cover_a_directory_once_in_order_with_missing_files_and_without_the_daemons_own() {
        let dir = tempfile::tempdir().unwrap();
        for number in 1..250 {
            std::fs::write(dir.path().join(format!("f{number}")), "x".repeat(250 - number)).unwrap();
        }
        std::fs::create_dir_all(dir.path().join(".p2p-sync/x")).unwrap();
        std::fs::create_dir(dir.path().join("z")).unwrap();
        let names = |column, descending, skips: &[usize]| -> Vec<String> {
            let page = |skip: &usize| {
                let wanted = ListingQuery {
                    dir: None,
                    filter: NameFilter::default(),
                    at: None,
                    column,
                    descending,
                    skip: *skip,
                    photo: None,
                };
                let known = ["y", "z"].map(|name| Listed {
                    path: RelPath::parse(name).unwrap(),
                    entry: None,
                });
                assemble(dir.path(), &wanted, known.into()).unwrap().rows
            };
            skips
                .iter()
                .flat_map(page)
                .map(|(path, _)| path.to_string())
                .collect()
        };
        let files = || (1..250).map(|number| format!("f{number}"));
        let all = [0, PAGE, usize::MAX];
        let ascending = ["y", "z"].map(String::from).into_iter().chain(files());
        assert_eq!(names(Column::Name, false, &all), ascending.collect::<Vec<_>>());
        let descending = ["z", "y"].map(String::from).into_iter().chain(files().rev());
        assert_eq!(names(Column::Name, true, &all), descending.collect::<Vec<_>>());
        assert_eq!(names(Column::Size, true, &all)[2..], files().collect::<Vec<_>>());
    }
}
