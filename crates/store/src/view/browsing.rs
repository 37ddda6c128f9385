//! Queries that list files. SQLite filters the rows where it can, so that few of them are decoded.

use std::collections::BTreeMap;

use p2p_sync_core::fold::{PathState, Version};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Installed};
use rusqlite::Row;

use super::super::codec::{CodecError, read_installed, read_path_state};
use super::super::rows::{RowError, path_column};
use super::{StoreView, range_below};

impl StoreView {
    /// Returns a page of the installed entries, in byte order.
    pub fn installed_after(&self, after: Option<&RelPath>, limit: usize) -> Vec<(RelPath, Installed)> {
        self.read("installed rows", |c| {
            let mut statement =
                c.prepare_cached("SELECT path, data FROM installed WHERE path > ?1 ORDER BY path")?;
            let mut rows = statement.query([after.map_or(&b""[..], RelPath::as_bytes)])?;
            let mut page = Vec::new();
            while page.len() < limit
                && let Some(row) = rows.next()?
            {
                page.push((path_column(row, 0)?, read_installed(row.get_ref(1)?.as_blob()?)?));
            }
            Ok(page)
        })
    }

    /// Returns the children of a directory that are live but not installed. A child with live paths below it is included in any
    /// case, and has no entry unless it is missing itself.
    pub fn missing_children(&self, dir: Option<&RelPath>) -> BTreeMap<RelPath, Option<Entry>> {
        self.read("a directory's missing entries", |c| {
            let mut statement = c.prepare_cached(
                "SELECT path, instr(substr(path, ?3), x'2f'), (SELECT state FROM paths WHERE path = p.path)
                 FROM paths p INDEXED BY paths_live WHERE live = 1 AND path >= ?1 AND path < ?2
                 AND (instr(substr(path, ?3), x'2f') OR NOT EXISTS (SELECT 1 FROM installed WHERE path = p.path))
                 ORDER BY path",
            )?;
            let (start, end) = range_below(dir);
            let name_at = i64::try_from(start.len() + 1).unwrap_or(i64::MAX);
            let mut children = BTreeMap::new();
            let mut from = Some(start.clone());
            while let Some(first) = from.take() {
                let mut rows = statement.query((first, &end, name_at))?;
                while let Some(row) = rows.next()? {
                    let path = path_column(row, 0)?;
                    let Some(length) = usize::from(row.get::<_, u16>(1)?).checked_sub(1) else {
                        children.extend(entry(row, 2)?.map(|entry| (path, Some(entry))));
                        continue;
                    };
                    let child = &path.as_bytes()[..start.len() + length];
                    let child = RelPath::parse(child).map_err(CodecError::from)?;
                    from = Some(child.below_range().1);
                    children.entry(child).or_insert(None);
                    break;
                }
            }
            Ok(children)
        })
    }

    /// Passes the live paths and conflict copies below a directory that contain `part`, which is lowercase ASCII, or have
    /// multi-byte characters, until `each` returns `false`. Paths that are not installed come with their entry.
    pub fn for_each_containing(
        &self,
        dir: Option<&RelPath>,
        part: &str,
        mut each: impl FnMut(RelPath, Option<Entry>) -> bool,
    ) {
        self.read("paths by name", |c| {
            let mut statement = c.prepare_cached(
                "SELECT path, CASE WHEN NOT EXISTS (SELECT 1 FROM installed WHERE path = p.path)
                     THEN (SELECT state FROM paths WHERE path = p.path) END
                 FROM paths p INDEXED BY paths_live
                 WHERE live = 1 AND path > ?1 AND path < ?2
                     AND (instr(lower(CAST(path AS TEXT)), ?3) OR length(CAST(path AS TEXT)) < length(path))
                 UNION ALL SELECT path, NULL FROM installed INDEXED BY installed_copies
                 WHERE copy = 1 AND path > ?1 AND path < ?2
                     AND (instr(lower(CAST(path AS TEXT)), ?3) OR length(CAST(path AS TEXT)) < length(path))",
            )?;
            let (start, end) = range_below(dir);
            let mut rows = statement.query((start, end, part))?;
            while let Some(row) = rows.next()? {
                if !each(path_column(row, 0)?, entry(row, 1)?) {
                    break;
                }
            }
            Ok(())
        });
    }

    /// Passes every path with its state, including deleted ones.
    pub fn for_each_state(&self, mut each: impl FnMut(&RelPath, &PathState)) {
        self.read("all paths", |c| {
            let mut statement =
                c.prepare_cached("SELECT path, state FROM paths WHERE path > ?1 AND path < ?2")?;
            let mut rows = statement.query(range_below(None))?;
            while let Some(row) = rows.next()? {
                each(
                    &path_column(row, 0)?,
                    &read_path_state(row.get_ref(1)?.as_blob()?)?,
                );
            }
            Ok(())
        });
    }

    /// Passes each deleted path below a directory with its deletion, in byte order.
    pub fn for_each_deleted(&self, dir: Option<&RelPath>, mut each: impl FnMut(RelPath, &Version)) {
        self.read("deleted paths", |c| {
            let sql =
                "SELECT path, state FROM paths WHERE live = 0 AND path > ?1 AND path < ?2 ORDER BY path";
            let mut statement = c.prepare_cached(sql)?;
            let mut rows = statement.query(range_below(dir))?;
            while let Some(row) = rows.next()? {
                let state = read_path_state(row.get_ref(1)?.as_blob()?)?;
                if let Some(deletion) = state.winner().filter(|winner| winner.entry.is_none()) {
                    each(path_column(row, 0)?, deletion);
                }
            }
            Ok(())
        });
    }
}

/// Reads the winning entry from a column that holds a path's state or NULL.
fn entry(row: &Row<'_>, column: usize) -> Result<Option<Entry>, RowError> {
    let state = row.get_ref(column)?.as_blob_or_null()?;
    let state = state.map(read_path_state).transpose()?;
    Ok(state.and_then(|state| state.winner()?.entry.clone()))
}
