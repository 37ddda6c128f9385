//! The wording of rewinds, shared by `syncctl` and the web UI.

use crate::v1::{RewindAction, RewindEntry, RewindResponse};
use crate::words::{escape, number};

impl RewindAction {
    /// Returns its name in text and JSON.
    #[must_use]
    pub const fn verb(self) -> &'static str {
        match self {
            Self::Unspecified => "unknown",
            Self::Restore => "restore",
            Self::Revert => "revert",
            Self::Move => "move",
            Self::Delete => "delete",
            Self::Skip => "skip",
            Self::Fail => "fail",
        }
    }
}

impl RewindEntry {
    /// Returns its path or paths, and its note.
    #[must_use]
    pub fn text(&self) -> String {
        let name = |path: &[u8]| escape(path) + if self.is_directory { "/" } else { "" };
        let mut text = name(&self.path);
        if !self.moved_from.is_empty() {
            text = format!("{} to {text}", name(&self.moved_from));
        }
        match self.note.as_str() {
            "" => text,
            note => format!("{text}: {}", crate::words::escape_line(note.as_bytes())),
        }
    }
}

impl RewindResponse {
    /// Appends the next part of a response.
    pub fn append(&mut self, mut part: Self) {
        self.entries.append(&mut part.entries);
        *self = Self {
            entries: std::mem::take(&mut self.entries),
            ..part
        };
    }

    /// Returns the number of paths with an action.
    #[must_use]
    pub fn count(&self, action: RewindAction) -> u64 {
        self.entries.iter().filter(|it| it.action() == action).count() as u64
    }

    /// Returns whether anything changes.
    #[must_use]
    pub fn has_changes(&self) -> bool {
        self.count(RewindAction::Skip) + self.count(RewindAction::Fail) < self.entries.len() as u64
    }

    /// Returns a text such as `3 restored, 1 deleted` or, for a preview, `3 to restore, 1 to delete`.
    #[must_use]
    pub fn summary(&self, is_preview: bool) -> String {
        let actions = [
            (RewindAction::Restore, "to restore", "restored"),
            (RewindAction::Revert, "to revert", "reverted"),
            (RewindAction::Move, "to move back", "moved back"),
            (RewindAction::Delete, "to delete", "deleted"),
            (RewindAction::Skip, "to skip", "skipped"),
            (RewindAction::Fail, "cannot be changed", "failed"),
        ];
        let counts = actions
            .map(|(action, planned, done)| (self.count(action), if is_preview { planned } else { done }));
        let parts = counts.iter().filter(|(count, _)| *count > 0);
        let parts: Vec<_> = parts
            .map(|(count, what)| format!("{} {what}", number(*count)))
            .collect();
        if parts.is_empty() {
            "Nothing to change".to_owned()
        } else {
            parts.join(", ")
        }
    }
}
