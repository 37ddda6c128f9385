//! The wording of merges, shared by `syncctl`, the web UI and the daemon's log.

use crate::action::{self, here};
use crate::v1::Action;
use crate::v1::{Merge, MergeKind, UndoMergeResponse};
use crate::words::{device_text, escape};

impl Merge {
    /// Returns what happened and whose changes were involved, such as `auto-merged anna + ben`.
    #[must_use]
    pub fn summary(&self) -> String {
        let authors = self
            .authors
            .iter()
            .map(device_text)
            .collect::<Vec<_>>()
            .join(" + ");
        let text = match self.kind() {
            MergeKind::Lines => format!("auto-merged {authors}"),
            MergeKind::Program => format!("auto-merged {authors} by program"),
            MergeKind::Undo => format!("undid the merge of {authors}"),
            MergeKind::Manual | MergeKind::Unspecified => format!("merged {authors}"),
        };
        if self.undone { text + " (undone)" } else { text }
    }

    /// Returns the action that undoes the merge from any directory; `None` if it cannot be undone.
    #[must_use]
    pub fn undo(&self) -> Option<Action> {
        let can_undo = !self.undone && self.kind() != MergeKind::Undo && self.path != b".p2psyncignore";
        can_undo.then(|| here("to undo", "conflict unmerge --version ID").fill("ID", &self.version))
    }

    /// Returns the summary and the undo command for the `folder` on one line.
    #[must_use]
    pub fn sentence(&self, folder: Option<&str>) -> String {
        action::text(&self.summary(), &self.undo(), folder)
    }
}

impl UndoMergeResponse {
    /// Returns what the undo did to the folder.
    #[must_use]
    pub fn summary(&self) -> String {
        let path = escape(&self.path);
        let files = self
            .files
            .iter()
            .map(|file| escape(file))
            .collect::<Vec<_>>()
            .join(", ");
        if self.restored {
            format!("Restored {path} to its state before the merge; the other changes are in {files}")
        } else {
            format!(
                "Did not restore {path}: it was changed or deleted after the merge; the merged versions are in {files}"
            )
        }
    }
}
