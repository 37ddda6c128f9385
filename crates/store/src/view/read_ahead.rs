//! Answers lookups by path from ranges of rows that were read ahead.
//!
//! Bulk work visits paths in order, and a row of a range costs far less than a query. **A window holds every row between its bounds,
//! as one transaction sees them**, so it also proves that a path is absent. All windows end with their transaction.

use p2p_sync_core::rel_path::RelPath;
use rusqlite::Connection;

use super::{Group, StoreView, range_after};
use crate::codec::CodecError;
use crate::rows::RowError;

/// The windows of a table: one for each end of a rename, and two for lookups in between.
const WINDOWS: usize = 4;
/// The maximum number of rows of a window.
const MAX_ROWS: usize = 256;

/// Rows that are ordered by path.
#[derive(Debug, Clone, Copy)]
pub(super) enum Table {
    Paths,
    Installed,
    /// The live paths, without values.
    Live,
}

impl Table {
    const fn query(self) -> &'static str {
        match self {
            Self::Paths => "SELECT path, state FROM paths WHERE path >= ?1 ORDER BY path",
            Self::Installed => "SELECT path, data FROM installed WHERE path >= ?1 ORDER BY path",
            Self::Live => {
                "SELECT path, x'' FROM paths INDEXED BY paths_live WHERE live = 1 AND path >= ?1 ORDER BY path"
            }
        }
    }
}

/// A path and its value.
type Row = (Vec<u8>, Vec<u8>);

#[derive(Debug)]
struct Window {
    from: Vec<u8>,
    rows: Vec<Row>,
    /// Whether the table has no further rows.
    is_last: bool,
    /// The lookups that it has answered.
    uses: usize,
}

impl Window {
    fn covers(&self, key: &[u8]) -> bool {
        *self.from <= *key && (self.is_last || self.rows.last().is_some_and(|(last, _)| *key <= **last))
    }
}

/// The windows of each table, most recently used first.
#[derive(Debug, Default)]
pub(super) struct ReadAhead([Vec<Window>; 3]);

impl ReadAhead {
    /// Returns the first row at or after `key`; calls `count` if that takes a query.
    fn seek(
        &mut self,
        connection: &Connection,
        (table, key): (Table, &[u8]),
        count: impl FnOnce(),
    ) -> Result<Option<&Row>, RowError> {
        let windows = &mut self.0[table as usize];
        if let Some(at) = windows.iter().position(|window| window.covers(key)) {
            windows[..=at].rotate_right(1);
        } else {
            count();
            // The nearest window before the key may be continued. Reading twice as many rows as it answered lookups bounds the
            // rows that are read in vain.
            let before = windows.iter_mut().filter(|window| *window.from < *key);
            let previous = before.max_by(|a, b| a.from.cmp(&b.from));
            let uses = previous.map_or(0, |window| std::mem::take(&mut window.uses));
            let limit = (2 * uses).clamp(1, MAX_ROWS);
            let rows = read(connection, table, key, limit)?;
            windows.truncate(WINDOWS - 1);
            let window = Window {
                from: key.to_vec(),
                is_last: rows.len() < limit,
                rows,
                uses: 0,
            };
            windows.insert(0, window);
        }
        let Window { rows, uses, .. } = &mut windows[0];
        *uses += 1;
        Ok(rows.get(rows.partition_point(|(path, _)| **path < *key)))
    }

    pub(super) fn clear(&mut self) {
        self.0.iter_mut().for_each(Vec::clear);
    }
}

impl StoreView {
    /// Decodes the first row at or after a key.
    fn seek<T>(
        &self,
        at: (Table, &[u8]),
        decode: impl FnOnce(&Row) -> Option<Result<T, CodecError>>,
    ) -> Option<T> {
        self.with_connection("a path", |c| {
            let (mut ahead, mut once) = (self.ahead.borrow_mut(), ReadAhead::default());
            let ahead = if self.group.get() == Group::No {
                &mut once
            } else {
                &mut *ahead
            };
            Ok(ahead
                .seek(c, at, || self.count_statement())?
                .and_then(decode)
                .transpose()?)
        })
    }

    pub(super) fn row<T>(
        &self,
        table: Table,
        path: &RelPath,
        decode: fn(&[u8]) -> Result<T, CodecError>,
    ) -> Option<T> {
        let key = path.as_bytes();
        self.seek((table, key), |(found, value)| {
            (found == key).then(|| decode(value))
        })
    }

    pub(super) fn next_below(
        &self,
        table: Table,
        dir: Option<&RelPath>,
        after: Option<&RelPath>,
    ) -> Option<RelPath> {
        let (from, to) = range_after(dir, after);
        self.seek((table, &from), |(path, _)| {
            (*path < to).then(|| Ok(RelPath::parse(&path[..])?))
        })
    }
}

fn read(connection: &Connection, table: Table, from: &[u8], limit: usize) -> rusqlite::Result<Vec<Row>> {
    let mut statement = connection.prepare_cached(table.query())?;
    let rows = statement.query_map([from], |row| row.try_into())?;
    rows.take(limit).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn table<'p>(paths: impl IntoIterator<Item = &'p String>) -> Connection {
        let connection = Connection::open_in_memory().unwrap();
        let create = "CREATE TABLE installed (path BLOB PRIMARY KEY, data BLOB) WITHOUT ROWID";
        connection.execute(create, []).unwrap();
        for path in paths {
            let insert = "INSERT INTO installed VALUES (?1, ?1)";
            connection.execute(insert, [path.as_bytes()]).unwrap();
        }
        connection
    }

    /// Checks the answer for each key, and returns the number of queries.
    fn queries(paths: &BTreeSet<String>, keys: impl IntoIterator<Item = String>) -> usize {
        let (connection, mut ahead, mut queries) = (table(paths), ReadAhead::default(), 0);
        for key in keys {
            let found = ahead.seek(&connection, (Table::Installed, key.as_bytes()), || queries += 1);
            let expected = paths.range(key.clone()..).next();
            let expected = expected.map(|path| (path.clone().into_bytes(), path.clone().into_bytes()));
            assert_eq!(found.unwrap(), expected.as_ref(), "{key}");
        }
        queries
    }

    proptest! {
        #[test]
        fn every_answer_is_that_of_the_table(
            paths in proptest::collection::btree_set("[ab/]{1,4}", 0..60),
            keys in proptest::collection::vec("[ab/]{0,4}", 0..80),
        ) {
            queries(&paths, keys);
        }
    }

    #[test]
    fn the_lookups_of_a_rename_take_a_query_for_a_hundred_files() {
        let path = |dir: &str, number: usize| format!("{dir}/{number:05}");
        let old = (0..5000).map(|number| path("old", number));
        let paths: BTreeSet<_> = old.chain((0..5000).map(|number| path("other", number))).collect();
        for new in ["new", "other", "past"] {
            let keys = (0..5000).flat_map(|number| [path("old", number), path(new, number)]);
            assert!(queries(&paths, keys) < 100, "{new}");
        }
    }
}
