//! Follows the list of folders when the daemon's paths have changed, as after its user's home directory was renamed.
//!
//! The list is named after a path, and contains paths. **No folder may drop out of it**: one that is not found at its new path
//! keeps the old one, and is reported as missing. A state directory that is known under a former path shows what has moved.

use std::path::{Path, PathBuf};

use p2p_sync_proto::socket_path::folder_hash;

use super::{Contents, Registry, parse};
use crate::config::Settings;
use crate::config::folders::{registry_path, write_alias};
use crate::config::paths::states;
use crate::daemon::DaemonError;

/// A directory's former and present path.
#[derive(Debug, PartialEq, Eq)]
struct Move {
    from: PathBuf,
    to: PathBuf,
}

impl Move {
    /// Returns the move of the outermost directory that takes `old` to `new`.
    fn between(old: &Path, new: &Path) -> Option<Self> {
        let mut pairs = old.ancestors().zip(new.ancestors());
        let (from, to) = pairs.find(|(old, new)| old.file_name() != new.file_name())?;
        Some(Self {
            from: from.to_owned(),
            to: to.to_owned(),
        })
    }

    fn apply(&self, path: &Path) -> Option<PathBuf> {
        rebase(path, &self.from, &self.to)
    }

    fn undo(&self, path: &Path) -> Option<PathBuf> {
        rebase(path, &self.to, &self.from)
    }
}

fn rebase(path: &Path, from: &Path, to: &Path) -> Option<PathBuf> {
    Some(
        to.components()
            .chain(path.strip_prefix(from).ok()?.components())
            .collect(),
    )
}

/// Returns whether `new` is the state that was at `old`.
fn is_same_state(old: &Path, new: &Path) -> bool {
    states::id_of_state(new).is_some_and(|id| states::id_of_state(old).is_none_or(|old| old == id))
}

/// Returns the moves that the list's states and the configured folder have taken part in.
fn moves(contents: &Contents, settings: &Settings) -> Vec<Move> {
    let listed = contents.folders.iter().map(|it| &it.state_dir);
    let mut known = listed.chain(contents.removed.iter().map(|it| &it.state_dir));
    let of_states = known.find_map(|old| {
        let name = old.file_name()?;
        let places = [settings.folders.states.join(name), settings.state_dir.clone()];
        Move::between(
            old,
            places
                .iter()
                .find(|new| new.ends_with(name) && is_same_state(old, new))?,
        )
    });
    let of_folder =
        states::last_path(&settings.state_dir).and_then(|old| Move::between(&old, &settings.folder));
    of_states.into_iter().chain(of_folder).collect()
}

/// Returns the list that this daemon had under another anchor.
fn former_list(anchor: &Path, settings: &Settings) -> Option<PathBuf> {
    let base = settings.folders.registry.parent()?;
    base.read_dir().ok()?.flatten().find_map(|file| {
        let path = file.path();
        let hash = path.file_stem()?.to_str()?.strip_prefix("folders-")?;
        let list = registry_path(base, hash);
        let contents = parse(&std::fs::read(&list).ok()?).ok()?;
        let mut anchors = moves(&contents, settings)
            .into_iter()
            .filter_map(|it| it.undo(anchor));
        // After `folder move`, the user may have changed `--sync-dir` too.
        let has_folder =
            (contents.folders.iter()).any(|it| it.is_primary && it.state_dir == settings.state_dir);
        (has_folder || anchors.any(|old| folder_hash(&old) == hash)).then_some(list)
    })
}

impl Contents {
    fn follow(&mut self, moved: &Move, configured: &Path) {
        let follow = |state: &PathBuf| {
            let new = moved.apply(state).filter(|new| is_same_state(state, new));
            new.unwrap_or_else(|| state.clone())
        };
        for entry in &mut self.folders {
            let (state, old) = (follow(&entry.state_dir), &entry.path);
            // A copy of the folder takes the place of its original only together with the state.
            let may_follow = |new: &PathBuf| {
                states::belongs_to(&state, new)
                    && (state != entry.state_dir
                        || !states::belongs_to(&state, old)
                        || old.canonicalize().is_ok_and(|it| it == *new))
            };
            if let Some(new) = moved.apply(old).filter(may_follow) {
                entry.path = new;
            }
            entry.state_dir = state;
        }
        let states = (self.removed.iter_mut().map(|it| &mut it.state_dir))
            .chain(self.sent.iter_mut().map(|it| &mut it.state_dir))
            .chain(self.offers.iter_mut().filter_map(|it| it.accepted.as_mut()));
        states.for_each(|state| *state = follow(state));
        for set in [&mut self.unshared, &mut self.declared] {
            *set = set.iter().map(follow).collect();
        }
        let withdrawn = self.withdrawn.iter();
        self.withdrawn = withdrawn
            .map(|(state, name)| (follow(state), name.clone()))
            .collect();
        if let Some(replaced) = &mut self.replaced
            && moved.apply(replaced).is_some_and(|new| new == configured)
        {
            configured.clone_into(replaced);
        }
    }
}

impl Registry {
    /// Opens a daemon's list, and updates the paths in it. A former list keeps its name and gets an alias, because the daemon may
    /// be started as before again.
    pub(in crate::device) fn of(settings: &mut Settings) -> Result<Self, DaemonError> {
        let path = settings.folders.registry.clone();
        let anchor = settings.folders.anchor.as_ref().filter(|_| !path.exists());
        // One that cannot be opened is another daemon's.
        let former = anchor.and_then(|anchor| Self::open(former_list(anchor, settings)?).ok());
        let mut registry = match former {
            Some(former) => {
                write_alias(&path, &former.path).map_err(|source| former.error(source))?;
                settings.folders.registry.clone_from(&former.path);
                former
            }
            None => Self::open(path)?,
        };
        let moves = moves(&registry.contents, settings);
        registry.change(|contents| moves.iter().for_each(|it| contents.follow(it, &settings.folder)))?;
        Ok(registry)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_is_that_of_the_outermost_directory() {
        let between = |old: &str, new: &str| Move::between(old.as_ref(), new.as_ref());
        assert_eq!(between("/home/a/Sync", "/home/a/Sync"), None);
        for (new, path, moved) in [
            ("/home/b/Sync", "/home/a/Work", Some("/home/b/Work")),
            ("/home/b/Sync", "/home/anna/Work", None),
            ("/mnt/home/a/Sync", "/home/a/Work", Some("/mnt/home/a/Work")),
            ("/home/a/Docs", "/home/a/Sync", Some("/home/a/Docs")),
            ("/home/a/Docs", "/home/a/Work", None),
        ] {
            let found = between("/home/a/Sync", new).unwrap().apply(path.as_ref());
            // The hash of a path depends on its spelling.
            assert_eq!(found.as_deref().and_then(Path::to_str), moved, "{path}");
        }
    }
}
