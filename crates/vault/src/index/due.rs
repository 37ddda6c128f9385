//! The part of the index that lists the old versions whose events may be stored before them. One is *skipped* if it did not fit.

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use super::Index;
use crate::{Error, File};

impl Index {
    pub(crate) fn add_due<'f>(
        &self,
        files: impl IntoIterator<Item = &'f File>,
        is_skipped: bool,
    ) -> Result<(), Error> {
        self.together(|| {
            files.into_iter().try_for_each(|it| {
                let row = (
                    it.content.as_bytes(),
                    it.size.cast_signed(),
                    it.path.as_bytes(),
                    is_skipped,
                );
                self.run("INSERT OR REPLACE INTO due VALUES (?1, ?2, ?3, ?4)", row)
                    .map(drop)
            })
        })
    }

    pub(crate) fn due(&self, is_skipped: bool) -> Result<Vec<File>, Error> {
        let sql = "SELECT content, size, path FROM due WHERE is_skipped = ?1 ORDER BY path";
        let rows: Vec<(_, i64, Vec<u8>)> = self.rows(sql, [is_skipped], |row| row.try_into())?;
        let file = |(content, size, path): (_, i64, Vec<u8>)| {
            Some(File {
                path: RelPath::parse(path).ok()?,
                content: ContentHash::new(content),
                size: size.cast_unsigned(),
            })
        };
        Ok(rows.into_iter().filter_map(file).collect())
    }

    pub(crate) fn retry_skipped(&self) -> Result<(), Error> {
        self.run("UPDATE due SET is_skipped = 0 WHERE is_skipped", [])
            .map(drop)
    }

    pub(crate) fn clear_due(&self) -> Result<(), Error> {
        self.run("DELETE FROM due WHERE NOT is_skipped", []).map(drop)
    }
}
