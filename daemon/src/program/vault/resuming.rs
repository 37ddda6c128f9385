//! Continues an interrupted export. The directory itself shows what is done, so nothing else is stored.
//!
//! **Nothing in the directory is changed unless all of it is in the vault's history, and a file stays until its replacement is whole.**

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::{self, File, Permissions};
use std::io;
use std::path::Path;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
use p2p_sync_platform::ext::{OsStrExt as _, PermissionsExt as _};
use p2p_sync_proto::words::escape;

use super::ledger::Ledger;
use super::{ExportError, warn};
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

/// The entries of a tree that an earlier export has written.
#[derive(Default)]
pub(super) struct Stock {
    pub(super) done: HashSet<RelPath>,
    /// The files that are there in another version.
    pub(super) outdated: HashMap<RelPath, Node>,
}

/// Examines the directory, and prepares it for the rest of the tree. Files that the tree no longer has stay, and are named.
pub(super) fn take_stock(
    dir: &Path,
    tree: &[(RelPath, Entry)],
    ledger: &Ledger,
) -> Result<Stock, ExportError> {
    let wanted = BTreeMap::from_iter(tree.iter().map(|(path, entry)| (path, &entry.node)));
    let (mut stock, mut open) = (Stock::default(), vec![dir.to_owned()]);
    let (mut dirs, mut gone, mut in_the_way) = (Vec::new(), Vec::new(), Vec::new());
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
            let (node, found) = (wanted.get(&path).copied(), node_at(&place)?.ok_or_else(foreign)?);
            let is_version = || ledger.versions(&path).iter().any(|it| it.node == found);
            // A power cut can leave an empty file.
            let is_empty = matches!(found, Node::File { size: 0, .. });
            open.extend(found.is_dir().then(|| place.clone()));
            match node {
                Some(node) if *node == found => {
                    dirs.extend(found.is_dir().then_some(place));
                    stock.done.insert(path);
                }
                Some(Node::File { .. }) if is_empty || is_version() => {
                    stock.outdated.insert(path, found);
                }
                Some(_) if is_version() => in_the_way.push(place),
                None if found.is_dir() => {}
                None if is_version() || (found.size() == 0 && ledger.has_had(&path)) => gone.push(path),
                _ => return Err(foreign().into()),
            }
        }
    }
    for dir in dirs {
        // The export sets its mode again in the end, and reports what it cannot write.
        let _ = fs::set_permissions(dir, Permissions::from_mode(0o700));
    }
    in_the_way.iter().try_for_each(fs::remove_file)?;
    for path in gone {
        warn(&format!(
            "{}: is kept from an earlier export, but was deleted or moved since",
            escape(path.as_bytes())
        ));
    }
    Ok(stock)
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
