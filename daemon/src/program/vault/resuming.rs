//! Continues an interrupted export. The directory itself shows what is done, so nothing else is stored.
//!
//! **Nothing in the directory is changed unless all of it is in the vault's history.**

use std::collections::{BTreeMap, HashSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
use p2p_sync_platform::ext::OsStrExt as _;

use super::ExportError;
use super::ledger::Ledger;
use crate::program::signals::Signals;

/// Starts the names of an export's temporary directories.
pub(super) const TEMPORARY: &str = ".export-in-progress-";
/// The exit code of a program that Ctrl-C has ended.
const INTERRUPTED: i32 = 130;

fn is_temporary(entry: &fs::DirEntry) -> bool {
    entry.file_name().as_bytes().starts_with(TEMPORARY.as_bytes())
}

pub(super) fn remove_temporaries(dir: &Path) {
    for entry in fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .filter(is_temporary)
    {
        // It holds nothing of value, and the next export tries again.
        let _ = fs::remove_dir_all(entry.path());
    }
}

/// Makes a signal that ends the program remove the temporary files first.
pub(super) fn clean_up_on_signal(dir: &Path) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let (signals, dir) = (runtime.block_on(async { Signals::listen() })?, dir.to_owned());
    std::thread::Builder::new().spawn(move || {
        runtime.block_on(signals.wait_for_end());
        remove_temporaries(&dir);
        std::process::exit(INTERRUPTED);
    })?;
    Ok(())
}

/// Returns the entries of the tree that are in the directory already. Earlier versions of its files are removed.
pub(super) fn take_stock(
    dir: &Path,
    tree: &[(RelPath, Entry)],
    ledger: &Ledger,
) -> Result<HashSet<RelPath>, ExportError> {
    let wanted = BTreeMap::from_iter(tree.iter().map(|(path, entry)| (path, &entry.node)));
    let (mut done, mut outdated, mut open) = (HashSet::new(), Vec::<PathBuf>::new(), vec![dir.to_owned()]);
    while let Some(parent) = open.pop() {
        for entry in fs::read_dir(&parent)? {
            let (entry, is_top) = (entry?, parent == dir);
            if is_top && is_temporary(&entry) {
                continue;
            }
            let (place, name) = (entry.path(), entry.path());
            let name = name.strip_prefix(dir).unwrap_or(&name);
            let foreign = || {
                let (dir, name) = (dir.display(), name.display());
                format!("{dir} is not empty, and {name} is not from an earlier export; name a new directory")
            };
            let path = RelPath::parse(name.as_os_str().as_bytes()).map_err(|_| foreign())?;
            let node = wanted.get(&path).ok_or_else(foreign)?;
            let found = node_at(&place)?.ok_or_else(foreign)?;
            if found == **node {
                open.extend(found.is_dir().then_some(place));
                done.insert(path);
            } else if ledger.versions(&path).iter().any(|it| it.node == found) {
                outdated.push(place);
            } else {
                return Err(foreign().into());
            }
        }
    }
    outdated.iter().try_for_each(fs::remove_file)?;
    Ok(done)
}

fn node_at(path: &Path) -> io::Result<Option<Node>> {
    let meta = fs::symlink_metadata(path)?;
    Ok(if meta.is_symlink() {
        let target = fs::read_link(path)?.as_os_str().as_bytes().into();
        Some(Node::Link { target })
    } else if meta.is_file() {
        let hash = blake3::Hasher::new().update_reader(File::open(path)?)?.finalize();
        Some(Node::File {
            content: ContentHash::new(hash.into()),
            size: meta.len(),
        })
    } else {
        meta.is_dir().then_some(Node::Dir)
    })
}
