//! Supplies the core with the tables of a repository in the reftable format.

use std::io::Read as _;

use p2p_sync_core::file_set::git::GitDir;
use p2p_sync_core::file_set::git::repair::{RepairError, Repository};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use tokio::runtime::Handle;

use super::survey::Survey;
use super::{CheckError, GitRepair, MAX_BYTES};
use crate::sync::api::ControlError;

impl GitRepair {
    /// Reads the tables that any list names, from the old versions if another device's compaction has removed them. Blocks.
    pub(super) fn open_stacks(
        &self,
        dir: &GitDir,
        survey: &Survey,
        repository: &mut Repository,
    ) -> Result<(), CheckError> {
        let mut total = 0;
        let table = |name: &str| {
            let missing = || CheckError::MissingTable(name.escape_debug().to_string());
            let row = survey.files.get(name);
            let entry = match row {
                Some((_, row)) => Some(row.entry.clone()),
                None => self.source.read(|view| Ok(dir.table_entry(view, name)))?,
            };
            let Some(Node::File { content, size }) = entry.map(|entry| entry.node) else {
                return Err(missing());
            };
            total += size;
            if total > MAX_BYTES {
                return Err(CheckError::Failed("its tables of refs are too large".to_owned()));
            }
            if let Some((path, _)) = row {
                let bytes = self.source.installer.read_up_to(path, MAX_BYTES).ok();
                return bytes
                    .filter(|bytes| ContentHash::of(bytes) == content)
                    .ok_or(CheckError::Changing);
            }
            let (mut file, _, _held) = match Handle::current().block_on(self.source.open(content, size)) {
                Err(ControlError::NotAtHand) => return Err(missing()),
                opened => opened?,
            };
            let mut bytes = Vec::new();
            file.read_to_end(&mut bytes)?;
            Ok(bytes)
        };
        let fork = |list: &str| {
            let top = dir.file(list)?.parent()?;
            let fork = self.source.read(|view| {
                let next = |after: Option<&RelPath>| view.next_with_history(Some(&top), after);
                let tables: Vec<_> = std::iter::successors(next(None), |path| next(Some(path))).collect();
                Ok(dir.fork_index(view, list, &tables))
            });
            fork.ok()?
        };
        repository.open_stacks(table, fork).map_err(|error| match error {
            CheckError::Repair(error @ RepairError::TooLarge) => CheckError::Unsupported(error.to_string()),
            other => other,
        })
    }
}
