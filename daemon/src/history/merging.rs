//! Conflicts that end without their users: by a program that the configuration names for the file, or, of texts, if no two
//! devices changed the same lines.
//!
//! Of lines the result is a function of the versions, so devices that do this at the same time write the same. Of a program
//! nobody knows that, so there the devices have turns.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_proto::conflict::MAX_CONTENT;
use p2p_sync_texts::{is_text, merge};

use super::last_texts::{MAX_FILE, MAX_TEXT};
use super::merge_program::{Program, Sides};
use super::{History, read_part};
use crate::control::{ControlError, ReplyTo};
use crate::error_chain;
use crate::history_query::{ConflictChoice, ConflictVersion, ConflictsWanted, NewFile, PathVersion};

/// Turns of devices that wrote none of the versions.
const OTHERS: u8 = 4;

/// How two versions become one.
#[derive(Debug)]
enum Way {
    Lines,
    Program(Arc<Program>),
}

impl Way {
    /// The largest version that can be put together so.
    const fn max_size(&self) -> u64 {
        match self {
            Self::Lines => MAX_TEXT,
            Self::Program(_) => MAX_CONTENT as u64,
        }
    }
}

impl History {
    /// Keeps copies of the files at these paths that can be put together, if they were changed before: such a file is worked on.
    pub(crate) async fn keep_texts(
        self: &Arc<Self>,
        mut paths: BTreeSet<RelPath>,
    ) -> Result<(), ControlError> {
        self.blocking(move |this| {
            this.read(|view| {
                view.together(|view| paths.retain(|path| view.has_several_versions(path)));
                Ok(())
            })?;
            for path in paths {
                let has_program = this.mergers.program(&path).is_some();
                if !has_program && !this.mergers.lines {
                    continue;
                }
                let max_size = if has_program { MAX_FILE } else { MAX_TEXT };
                let have = this.read(|view| Ok(view.installed(&path)))?;
                let fits = have.is_some_and(|have| (1..=max_size).contains(&have.entry.node.size()));
                if fits && let Err(error) = this.keep_text(&path, max_size, has_program) {
                    tracing::debug!(%path, %error, "Cannot keep a text");
                }
            }
            Ok(())
        })
        .await
    }

    fn keep_text(&self, path: &RelPath, max_size: u64, has_program: bool) -> std::io::Result<()> {
        let text = self.installer.read_up_to(path, max_size + 1)?;
        if text.len() as u64 <= max_size && (has_program || is_text(&text)) {
            self.last_texts.keep(&text)?;
        }
        Ok(())
    }

    /// Returns the choice that puts all changes of a conflict together; `None` if its users have to choose.
    pub(crate) async fn merged_conflict(
        self: &Arc<Self>,
        path: RelPath,
    ) -> Result<Option<ConflictChoice>, ControlError> {
        // What somebody wrote while a user had locked the file never becomes the file by itself.
        let place = path.clone();
        let was_locked = self.blocking(move |this| {
            this.read(|view| {
                let state = view.path_state(&place).unwrap_or_default();
                Ok(!state.fenced.is_empty() && view.was_locked_by_hand(&place))
            })
        });
        if was_locked.await? {
            return Ok(None);
        }
        let way = match self.mergers.program(&path) {
            Some(program) => Way::Program(Arc::clone(program)),
            None if self.mergers.lines => Way::Lines,
            None => return Ok(None),
        };
        self.put_together(path, &way).await
    }

    /// Answers with the choice that ends a conflict by the file's program, and what that is called. `None`: it has none, or not
    /// all versions are files at hand.
    pub(crate) fn merge_with_program(
        self: &Arc<Self>,
        path: RelPath,
        mut reply: ReplyTo<Option<(String, ConflictChoice)>>,
    ) {
        let this = Arc::clone(self);
        tokio::spawn(async move {
            let merged = async {
                let Some(program) = this.mergers.program(&path).cloned() else {
                    return Ok(None);
                };
                let name = program.name().to_owned();
                let choice = this.put_together(path, &Way::Program(program)).await?;
                Ok(choice.map(|choice| (name, choice)))
            };
            let result = tokio::select! {
                // The program ends when its caller has gone.
                () = reply.closed() => return,
                result = merged => result,
            };
            let _ = reply.send(result);
        });
    }

    /// Returns when it is this device's turn to run a program for a conflict: the author of the file is first, then come those of
    /// the copies, and then others. `None`: the conflict is over.
    pub(crate) async fn turn(
        self: &Arc<Self>,
        path: RelPath,
        device: DeviceId,
    ) -> Result<Option<u32>, ControlError> {
        let page = self.conflict_page(ConflictsWanted::Of(path)).await?;
        let Some(conflict) = page.conflicts.into_iter().next() else {
            return Ok(None);
        };
        let is_own = |each: &ConflictVersion| each.version.author == Some(device.short());
        let own = conflict.versions.iter().position(is_own);
        let turn = own.unwrap_or(conflict.versions.len() + usize::from(device.as_bytes()[0] % OTHERS));
        Ok(Some(u32::try_from(turn).unwrap_or(u32::MAX)))
    }

    async fn put_together(
        self: &Arc<Self>,
        path: RelPath,
        way: &Way,
    ) -> Result<Option<ConflictChoice>, ControlError> {
        let page = self.conflict_page(ConflictsWanted::Of(path)).await?;
        let Some(conflict) = page.conflicts.into_iter().next() else {
            return Ok(None);
        };
        let (files, copies): (Vec<_>, Vec<_>) =
            conflict.versions.iter().partition(|each| each.copy.is_none());
        let [file] = &files[..] else { return Ok(None) };
        let Some(mut merged) = self.whole(&file.version, way.max_size()).await? else {
            return Ok(None);
        };
        for copy in &copies {
            let base = match &copy.ancestor {
                Some(ancestor) => self.whole(ancestor, way.max_size()).await?,
                None => None,
            };
            let Some(theirs) = self.whole(&copy.version, way.max_size()).await? else {
                return Ok(None);
            };
            let next = match way {
                Way::Lines => by_lines(base, &merged, &theirs),
                Way::Program(program) => {
                    let (base, ours) = (base.unwrap_or_default(), merged);
                    let sides = Sides { base, ours, theirs };
                    Some(self.by_program(program, &conflict.path, sides).await?)
                }
            };
            let Some(next) = next else { return Ok(None) };
            merged = next;
        }
        let seen = conflict.versions.iter().map(|each| each.version.id.clone());
        Ok(Some(ConflictChoice {
            seen: seen.collect(),
            file: NewFile::Content(merged),
            give_up: copies.iter().map(|copy| copy.version.id.clone()).collect(),
            own: Vec::new(),
            path: conflict.path,
        }))
    }

    async fn by_program(
        &self,
        program: &Arc<Program>,
        path: &RelPath,
        sides: Sides,
    ) -> Result<Vec<u8>, ControlError> {
        let merged = tokio::select! {
            () = self.asks.closed() => return Err(ControlError::Stopping),
            merged = Arc::clone(program).merge(path, sides) => merged,
        };
        merged.map_err(|error| ControlError::NotMerged {
            program: program.name().to_owned(),
            why: error_chain(&error),
        })
    }

    /// Returns the bytes of a version, if it is a file of at most this size whose bytes can be had.
    async fn whole(
        self: &Arc<Self>,
        version: &PathVersion,
        max_size: u64,
    ) -> Result<Option<Vec<u8>>, ControlError> {
        let Some(Node::File { content, size }) = version.entry.as_ref().map(|entry| &entry.node) else {
            return Ok(None);
        };
        if *size > max_size {
            return Ok(None);
        }
        if *size == 0 {
            return Ok(Some(Vec::new()));
        }
        let (file, size, _held) = match self.open(*content, *size).await {
            Ok(opened) => opened,
            Err(ControlError::NotAtHand) => return Ok(None),
            Err(error) => return Err(error),
        };
        let file = Mutex::new(file);
        self.blocking(move |_| {
            let bytes = read_part(&file, usize::try_from(size).unwrap_or_default());
            bytes
                .map(Some)
                .map_err(|error| ControlError::Read(error.to_string()))
        })
        .await
    }
}

/// Puts texts together; `None` if they are none, if they touch, or if nobody knows whose lines are new.
fn by_lines(base: Option<Vec<u8>>, ours: &[u8], theirs: &[u8]) -> Option<Vec<u8>> {
    let base = base.filter(|base| [base.as_slice(), ours, theirs].into_iter().all(is_text))?;
    let together = merge(Some(&base), ("", ours), ("", theirs));
    (together.touching == 0).then_some(together.text)
}
