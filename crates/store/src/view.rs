//! Read access: the engine's [`StateView`] and the daemon's other queries.

mod browsing;
mod log_ends;
mod read_ahead;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use p2p_sync_core::content::Manifest;
use p2p_sync_core::engine::{StateView, StoredEvent};
use p2p_sync_core::fold::{PathState, Version};
use p2p_sync_core::ids::{ContentHash, DeviceId, Dot, EventId, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::Hlc;
use p2p_sync_core::tree::{Installed, Node};
use rusqlite::Connection;

use self::read_ahead::{ReadAhead, Table};
use super::codec::{
    CodecError, dot_key, node_key, prefix, read_dot_key, read_installed, read_path_state, read_version,
};
use super::load::{Counts, counts};
use super::lock::LockFile;
use super::missing_events::events_beyond;
use super::pool::Pool;
use super::rows::{
    RowError, from_bits, optional, partial, path_column, select_event, seq_column, stored_event,
};
use super::schema::release_memory;

/// A connection that reads what is durable.
///
/// Each read, or [group of them](Self::together), shows the state after some whole transaction of the writer's, the
/// newest one there is. The engine's trait leaves no room for errors: a read that fails is logged once, answers as if
/// there were nothing, and latches [`failed`](Self::failed); the event loop must check that before it acts on the
/// outputs of the engine.
#[derive(Debug)]
pub struct StoreView {
    /// `None` between the reads of a pooled view.
    connection: RefCell<Option<Connection>>,
    is_pooled: bool,
    pool: Arc<Pool>,
    group: Cell<Group>,
    ahead: RefCell<ReadAhead>,
    failed: Cell<bool>,
    lock: Arc<LockFile>,
}

/// Whether reads belong together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Group {
    No,
    /// They do, and none has come yet.
    Empty,
    Begun,
}

impl StoreView {
    pub(super) fn new(connection: Option<Connection>, pool: Arc<Pool>, lock: Arc<LockFile>) -> Self {
        Self {
            is_pooled: connection.is_none(),
            connection: RefCell::new(connection),
            pool,
            group: Cell::new(Group::No),
            ahead: RefCell::default(),
            failed: Cell::new(false),
            lock,
        }
    }

    /// Returns whether a read has failed since this view was made; what it returned then must not be relied on.
    #[must_use]
    pub fn failed(&self) -> bool {
        self.failed.get()
    }

    /// Returns whether any reader of the store has failed. Reports of the scanner, for example, may then be wrong.
    pub fn any_failed(&self) -> bool {
        *self.lock.has_failed.borrow()
    }

    /// Has all reads of `work` show one state. It takes and gives back the lock on the file once for all, which costs as much
    /// as a read does. A group within another is part of that.
    pub fn together<T>(&self, work: impl FnOnce(&Self) -> T) -> T {
        if self.group.get() != Group::No {
            return work(self);
        }
        self.group.set(Group::Empty);
        let done = work(self);
        self.ahead.borrow_mut().clear();
        if self.group.replace(Group::No) == Group::Begun {
            self.read("the end of a transaction", |c| Ok(execute(c, "COMMIT")?));
        }
        done
    }

    /// Returns the manifest of a content, if one was kept.
    #[must_use]
    pub fn manifest(&self, content: &ContentHash) -> Option<Manifest> {
        self.read("a manifest", |c| {
            let row = optional(
                c,
                "SELECT size, chunks FROM manifests WHERE content = ?1",
                [content.as_bytes()],
                |row| Ok((row.get(0)?, row.get_ref(1)?.as_blob()?.as_chunks().0.to_vec())),
            )?;
            row.map(|(size, chunks)| Ok(Manifest::new(*content, from_bits(size), chunks)?))
                .transpose()
        })
    }

    /// Returns how many bytes the events of each author have that has any, in order of their ids. It costs a row for each
    /// author, however long the ledger is.
    #[must_use]
    pub fn author_bytes(&self) -> Vec<(DeviceId, u64)> {
        self.read("the ledger size per device", |c| {
            let mut statement = c.prepare_cached("SELECT author, bytes FROM author_bytes ORDER BY author")?;
            let mut rows = statement.query([])?;
            let mut found = Vec::new();
            while let Some(row) = rows.next()? {
                found.push((DeviceId::new(row.get(0)?), from_bits(row.get(1)?)));
            }
            Ok(found)
        })
    }

    /// Returns at most `limit` paths at which a content is installed, in byte order.
    #[must_use]
    pub fn paths_with_content(&self, content: &ContentHash, limit: usize) -> Vec<(RelPath, Installed)> {
        self.read("paths by content", |c| paths_with(c, content, limit))
    }

    /// Returns the paths that have a version with one of these nodes, judged by 64 bits of its hash. Reads the whole index.
    pub fn paths_with_any_version(&self, nodes: &[Node]) -> Vec<RelPath> {
        let keys: Vec<_> = nodes
            .iter()
            .map(|node| prefix(&node_key(node)).to_string())
            .collect();
        self.read("paths by past content", |c| {
            let sql = format!(
                "SELECT DISTINCT path FROM versions WHERE node IN ({})",
                keys.join(",")
            );
            c.prepare(&sql)?
                .query_and_then([], |row| path_column(row, 0))?
                .collect()
        })
    }

    /// Returns the rows of the non-empty files with an inode; of many hard links, only some.
    pub fn files_with_inode(&self, ino: u64) -> Vec<Installed> {
        self.read("files by inode", |c| {
            let sql = "SELECT data FROM installed INDEXED BY installed_inode WHERE inode = ?1 LIMIT 32";
            let read = |row: &rusqlite::Row<'_>| Ok(read_installed(row.get_ref(0)?.as_blob()?)?);
            c.prepare_cached(sql)?
                .query_and_then([ino.cast_signed()], read)?
                .collect()
        })
    }

    /// Returns what is installed directly in a directory (`None`: the folder itself), in byte order; with `None` a path
    /// at which nothing is installed, but below it.
    ///
    /// What lies deeper is jumped over: one query more for each directory that holds something.
    #[must_use]
    pub fn installed_children(&self, dir: Option<&RelPath>) -> Vec<(RelPath, Option<Installed>)> {
        self.read("a directory", |c| installed_children(c, dir))
    }

    /// Returns the first path with a version, in byte order, below `dir` (`None`: the folder itself) and after `after`.
    #[must_use]
    pub fn next_with_history(&self, dir: Option<&RelPath>, after: Option<&RelPath>) -> Option<RelPath> {
        self.read("the next path with a history", |c| {
            let sql = "SELECT path FROM versions WHERE path >= ?1 AND path < ?2 ORDER BY path LIMIT 1";
            optional(c, sql, range_after(dir, after), |row| path_column(row, 0))
        })
    }

    /// Returns whether a path has more than one version.
    #[must_use]
    pub fn has_several_versions(&self, path: &RelPath) -> bool {
        self.read("a path's history", |c| {
            let sql = "SELECT 1 FROM versions WHERE path = ?1 LIMIT 1 OFFSET 1";
            Ok(c.prepare_cached(sql)?.exists([path.as_bytes()])?)
        })
    }

    /// Returns at most `limit` paths that have conflict copies, in byte order, after `after`.
    #[must_use]
    pub fn paths_with_copies(&self, after: Option<&RelPath>, limit: usize) -> Vec<RelPath> {
        self.read("paths with copies", |c| {
            let mut statement = c.prepare_cached(
                "SELECT DISTINCT origin FROM copy_names WHERE origin > ?1 ORDER BY origin LIMIT ?2",
            )?;
            let after = after.map_or(&b""[..], RelPath::as_bytes);
            let mut rows = statement.query((after, i64::try_from(limit).unwrap_or(i64::MAX)))?;
            let mut paths = Vec::new();
            while let Some(row) = rows.next()? {
                paths.push(path_column(row, 0)?);
            }
            Ok(paths)
        })
    }

    /// Returns at most `limit` items that mention a path without being versions of it and that the user has not decided
    /// about, in order of path and dot, after `after`.
    #[must_use]
    pub fn unsettled(&self, after: Option<&(RelPath, Dot)>, limit: usize) -> Vec<(RelPath, Dot)> {
        self.read("unsettled mentions", |c| {
            let mut statement = c.prepare_cached(
                "SELECT path, dot FROM mentions WHERE (path, dot) > (?1, ?2) AND settled = 0
                 ORDER BY path, dot LIMIT ?3",
            )?;
            let (path, dot) = after.map_or((&b""[..], Vec::new()), |(path, dot)| {
                (path.as_bytes(), dot_key(*dot).to_vec())
            });
            let limit = i64::try_from(limit).unwrap_or(i64::MAX);
            let mut rows = statement.query((path, dot, limit))?;
            let mut found = Vec::new();
            while let Some(row) = rows.next()? {
                let dot = read_dot_key(row.get_ref(1)?.as_blob()?)?;
                found.push((path_column(row, 0)?, dot));
            }
            Ok(found)
        })
    }

    /// Returns those of [`unsettled`](Self::unsettled) that mention this path, in dot order.
    #[must_use]
    pub fn unsettled_of(&self, path: &RelPath) -> Vec<Dot> {
        self.read("a path's unsettled mentions", |c| {
            let sql = "SELECT dot FROM mentions WHERE path = ?1 AND settled = 0 ORDER BY dot";
            let mut statement = c.prepare_cached(sql)?;
            let mut rows = statement.query([path.as_bytes()])?;
            let mut dots = Vec::new();
            while let Some(row) = rows.next()? {
                dots.push(read_dot_key(row.get_ref(0)?.as_blob()?)?);
            }
            Ok(dots)
        })
    }

    /// Passes each path below a directory (`None`: all) at which something is, by the ledger, with what it is; in byte order.
    pub fn for_each_live(&self, dir: Option<&RelPath>, mut each: impl FnMut(&RelPath, &Node)) {
        self.read("the ledger's tree", |c| {
            let sql = "SELECT path, state FROM paths INDEXED BY paths_live
                       WHERE live = 1 AND path > ?1 AND path < ?2 ORDER BY path";
            let mut statement = c.prepare_cached(sql)?;
            let mut rows = statement.query(range_below(dir))?;
            while let Some(row) = rows.next()? {
                let state = read_path_state(row.get_ref(1)?.as_blob()?)?;
                if let Some(node) = state.winner().and_then(Version::node) {
                    each(&path_column(row, 0)?, node);
                }
            }
            Ok(())
        });
    }

    /// Returns the live paths that end in these bytes.
    pub fn live_ending_in(&self, end: &[u8]) -> Vec<RelPath> {
        self.read("paths by suffix", |c| {
            let sql = "SELECT path FROM paths INDEXED BY paths_live
                       WHERE live = 1 AND substr(path, -length(?1)) = ?1";
            c.prepare(sql)?
                .query_and_then([end], |row| path_column(row, 0))?
                .collect()
        })
    }

    /// Returns what is installed at a path and below it; `None` if that is more than `limit` paths.
    #[must_use]
    pub fn installed_in(&self, dir: &RelPath, limit: usize) -> Option<BTreeMap<RelPath, Installed>> {
        self.read("installed rows", |c| {
            let sql = "SELECT path, data FROM installed WHERE path > ?1 AND path < ?2 ORDER BY path";
            let mut statement = c.prepare_cached(sql)?;
            let mut rows = statement.query(range_below(Some(dir)))?;
            let mut found: BTreeMap<RelPath, Installed> = BTreeMap::new();
            while let Some(row) = rows.next()? {
                if found.len() == limit {
                    return Ok(None);
                }
                found.insert(path_column(row, 0)?, read_installed(row.get_ref(1)?.as_blob()?)?);
            }
            Ok(Some(found))
        })
        .map(|mut found| {
            found.extend(self.installed(dir).map(|row| (dir.clone(), row)));
            found
        })
    }

    /// Returns how many rows there are.
    #[must_use]
    pub fn counts(&self) -> Counts {
        self.read("counts", |c| Ok(counts(c)?))
    }

    /// Returns which chunks of a content are in the temporary directory, as it was last committed.
    #[must_use]
    pub fn partial(&self, content: &ContentHash) -> Option<Vec<u8>> {
        self.read("a partial download", |c| partial(c, content))
    }

    fn read<T: Default>(
        &self,
        what: &'static str,
        read: impl FnOnce(&Connection) -> Result<T, RowError>,
    ) -> T {
        self.count_statement();
        self.with_connection(what, read)
    }

    fn count_statement(&self) {
        self.lock.statements.fetch_add(1, Ordering::Relaxed);
    }

    fn with_connection<T: Default>(
        &self,
        what: &'static str,
        read: impl FnOnce(&Connection) -> Result<T, RowError>,
    ) -> T {
        let result = self.try_read(read);
        // A nested read leaves the connection to the outer one.
        if self.is_pooled
            && self.group.get() == Group::No
            && let Ok(mut slot) = self.connection.try_borrow_mut()
            && let Some(connection) = slot.take()
        {
            self.pool.put(connection);
        }
        result.unwrap_or_else(|source| {
            if !self.failed.replace(true) {
                self.lock.has_failed.send_replace(true);
                let error: &dyn std::error::Error = &source;
                tracing::error!(what, error, "The database cannot be read");
            }
            T::default()
        })
    }

    fn try_read<T>(&self, read: impl FnOnce(&Connection) -> Result<T, RowError>) -> Result<T, RowError> {
        let slot = self.connection.borrow();
        let Some(connection) = slot.as_ref() else {
            drop(slot);
            self.connection.replace(Some(self.pool.take()?));
            return self.try_read(read);
        };
        if self.group.get() == Group::Empty {
            execute(connection, "BEGIN")?;
            self.group.set(Group::Begun);
        }
        read(connection)
    }

    /// Frees the caches of this view and of the store's idle connections.
    pub fn release_memory(&self) {
        if let Some(connection) = &*self.connection.borrow() {
            // A cache that stays costs only memory.
            let _ = release_memory(connection);
        }
        self.pool.shrink();
    }
}

fn execute(c: &Connection, sql: &str) -> rusqlite::Result<()> {
    c.prepare_cached(sql)?.execute([]).map(drop)
}

impl StateView for StoreView {
    fn path_state(&self, path: &RelPath) -> Option<PathState> {
        self.row(Table::Paths, path, read_path_state)
    }

    fn version(&self, path: &RelPath, dot: Dot) -> Option<Version> {
        self.read("a version", |c| {
            let sql = "SELECT data FROM versions WHERE path = ?1 AND dot = ?2";
            optional(c, sql, (path.as_bytes(), dot_key(dot)), |row| {
                Ok(read_version(dot, row.get_ref(0)?.as_blob()?)?)
            })
        })
    }

    fn versions_of(&self, path: &RelPath) -> Vec<Version> {
        self.read("a path's versions", |c| {
            let mut statement =
                c.prepare_cached("SELECT dot, data FROM versions WHERE path = ?1 ORDER BY dot")?;
            let mut rows = statement.query([path.as_bytes()])?;
            let mut versions = Vec::new();
            while let Some(row) = rows.next()? {
                let dot = read_dot_key(row.get_ref(0)?.as_blob()?)?;
                versions.push(read_version(dot, row.get_ref(1)?.as_blob()?)?);
            }
            Ok(versions)
        })
    }

    fn mentions(&self, path: &RelPath) -> Vec<Dot> {
        self.read("a path's mentions", |c| {
            let mut statement = c.prepare_cached("SELECT dot FROM mentions WHERE path = ?1 ORDER BY dot")?;
            let mut rows = statement.query([path.as_bytes()])?;
            let mut dots = Vec::new();
            while let Some(row) = rows.next()? {
                dots.push(read_dot_key(row.get_ref(0)?.as_blob()?)?);
            }
            Ok(dots)
        })
    }

    fn versions_with(&self, path: &RelPath, node: &Node) -> Vec<Dot> {
        self.read("versions by content", |c| versions_with(c, path, node))
    }

    fn has_history(&self, path: &RelPath) -> bool {
        self.read("a path's history", |c| {
            let sql = "SELECT 1 FROM versions WHERE path = ?1 LIMIT 1";
            Ok(c.prepare_cached(sql)?.exists([path.as_bytes()])?)
        })
    }

    fn path_with_file(&self, content: &ContentHash, ino: u64) -> Option<RelPath> {
        /// Bounds the cost of each new file in a folder with many equal ones.
        const MAX_CANDIDATES: usize = 32;
        let mut paths = self.paths_with_content(content, MAX_CANDIDATES).into_iter();
        let first = paths.clone().next();
        paths
            .find(|(_, file)| file.fingerprint.ino == ino)
            .or(first)
            .map(|(path, _)| path)
    }

    fn paths_with_inode(&self, ino: u64) -> Vec<RelPath> {
        self.read("paths by inode", |c| {
            // The limit bounds the cost of each new hard link.
            let mut statement = c.prepare_cached(
                "SELECT path FROM installed INDEXED BY installed_inode WHERE inode = ?1 LIMIT 32",
            )?;
            statement
                .query_and_then([ino.cast_signed()], |row| path_column(row, 0))?
                .collect()
        })
    }

    fn setting(&self, name: &str) -> Option<Vec<u8>> {
        self.read("a setting", |c| {
            let sql = "SELECT value FROM settings WHERE name = ?1";
            optional(c, sql, [name], |row| Ok(row.get(0)?))
        })
    }

    fn replaced(&self, path: &RelPath, node: &Node) -> Option<(Hlc, EventId)> {
        self.read("a replaced node", |c| {
            let sql = "SELECT hlc, event FROM replaced WHERE path = ?1 AND node = ?2";
            optional(c, sql, (path.as_bytes(), node_key(node)), |row| {
                Ok((Hlc::from_bits(from_bits(row.get(0)?)), EventId::new(row.get(1)?)))
            })
        })
    }

    fn installed(&self, path: &RelPath) -> Option<Installed> {
        self.row(Table::Installed, path, read_installed)
    }

    fn next_live_below(&self, dir: Option<&RelPath>, after: Option<&RelPath>) -> Option<RelPath> {
        self.next_below(Table::Live, dir, after)
    }

    fn next_installed_below(&self, dir: Option<&RelPath>, after: Option<&RelPath>) -> Option<RelPath> {
        self.next_below(Table::Installed, dir, after)
    }

    fn copy_origin(&self, name: &RelPath) -> Option<RelPath> {
        self.read("a copy's origin", |c| {
            let sql = "SELECT origin FROM copy_names WHERE name = ?1";
            optional(c, sql, [name.as_bytes()], |row| path_column(row, 0))
        })
    }

    fn has_copy_names(&self) -> bool {
        self.read("copy names", |c| {
            Ok(c.prepare_cached("SELECT 1 FROM copy_names")?.exists([])?)
        })
    }

    fn event(&self, author: ShortId, seq: u64) -> Option<StoredEvent> {
        self.read("an event", |c| {
            let sql = select_event!("WHERE short = ?1 AND seq = ?2");
            optional(c, sql, (author.as_bytes(), seq_column(seq)), stored_event)
        })
    }

    fn events_beyond(&self, have: &BTreeMap<ShortId, u64>, max_bytes: usize) -> (Vec<StoredEvent>, bool) {
        self.together(|view| view.read("events", |c| events_beyond(c, have, max_bytes)))
    }

    fn path_with_content(&self, content: &ContentHash) -> Option<RelPath> {
        let paths = self.paths_with_content(content, 1);
        paths.into_iter().next().map(|(path, _)| path)
    }
}

fn versions_with(c: &Connection, path: &RelPath, node: &Node) -> Result<Vec<Dot>, RowError> {
    let mut statement = c.prepare_cached(
        "SELECT dot, data FROM versions INDEXED BY versions_node WHERE path = ?1 AND node = ?2 ORDER BY dot",
    )?;
    let mut rows = statement.query((path.as_bytes(), prefix(&node_key(node))))?;
    let mut dots = Vec::new();
    while let Some(row) = rows.next()? {
        let dot = read_dot_key(row.get_ref(0)?.as_blob()?)?;
        if read_version(dot, row.get_ref(1)?.as_blob()?)?.node() == Some(node) {
            dots.push(dot);
        }
    }
    Ok(dots)
}

/// Returns the exclusive bounds of the paths below a directory (`None`: of all).
fn range_below(dir: Option<&RelPath>) -> (Vec<u8>, Vec<u8>) {
    // No path begins with more bytes than a component has, so this comes after all of them.
    let everything = || (Vec::new(), vec![0xff; RelPath::MAX_COMPONENT + 1]);
    dir.map_or_else(everything, RelPath::below_range)
}

/// Returns the bounds of the paths below a directory that follow a path. The first is inclusive.
fn range_after(dir: Option<&RelPath>, after: Option<&RelPath>) -> (Vec<u8>, Vec<u8>) {
    let (from, to) = range_below(dir);
    let next = after.map(|after| [after.as_bytes(), b"\0"].concat());
    (next.unwrap_or_default().max(from), to)
}

fn paths_with(
    c: &Connection,
    content: &ContentHash,
    limit: usize,
) -> Result<Vec<(RelPath, Installed)>, RowError> {
    let mut statement =
        c.prepare_cached("SELECT path, data FROM installed WHERE content = ?1 ORDER BY path")?;
    let mut rows = statement.query([prefix(content.as_bytes())])?;
    let mut paths = Vec::new();
    while paths.len() < limit {
        let Some(row) = rows.next()? else { break };
        let installed = read_installed(row.get_ref(1)?.as_blob()?)?;
        if installed.entry.node.content() == Some(*content) {
            paths.push((path_column(row, 0)?, installed));
        }
    }
    Ok(paths)
}

fn installed_children(
    c: &Connection,
    dir: Option<&RelPath>,
) -> Result<Vec<(RelPath, Option<Installed>)>, RowError> {
    let within = dir.map_or_else(Vec::new, |dir| dir.below_range().0);
    let mut statement =
        c.prepare_cached("SELECT path, data FROM installed WHERE path >= ?1 ORDER BY path")?;
    let mut children = BTreeMap::new();
    let mut from = Some(within.clone());
    while let Some(start) = from.take() {
        let mut rows = statement.query([start])?;
        while let Some(row) = rows.next()? {
            let path = row.get_ref(0)?.as_blob()?;
            let Some(name) = path.strip_prefix(&within[..]) else {
                break;
            };
            if let Some(slash) = name.iter().position(|b| *b == b'/') {
                let child = [&within, &name[..slash]].concat();
                from = Some([&child[..], &[b'/' + 1]].concat());
                let child = RelPath::parse(child).map_err(CodecError::from)?;
                children.entry(child).or_insert(None);
                break;
            }
            let installed = read_installed(row.get_ref(1)?.as_blob()?)?;
            children.insert(path_column(row, 0)?, Some(installed));
        }
    }
    Ok(children.into_iter().collect())
}
