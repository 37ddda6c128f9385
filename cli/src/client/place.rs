//! Resolves path arguments.
//!
//! Inside the folder, paths are relative to the current directory, as in git. Outside it, a path is either
//! relative to the folder root (convenient for scripts) or leads into the folder (as shell completion writes
//! it).

use std::ffi::{OsStr, OsString};
use std::path::{Component, Path, PathBuf};

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::socket_path::real_path;

use crate::client::{Daemon, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::{shell, unescape};

/// Returns the path below the folder; empty: the folder itself.
pub(crate) async fn of(daemon: &Daemon, typed: &OsString) -> Result<Vec<u8>, Stop> {
    let folder = queries::status(daemon).await?.folder.unwrap_or_default().path;
    let folder = Path::new(OsStr::from_bytes(&folder));
    Ok(resolve(
        folder,
        &daemon.environment.current_dir,
        typed.as_bytes(),
    )?)
}

/// Returns a path as it was typed, for a command that is to be typed next from the same place.
pub(crate) fn again(typed: &OsString) -> String {
    shell(&unescape(typed.as_bytes()))
}

pub(crate) fn resolve(folder: &Path, here: &Path, typed: &[u8]) -> Result<Vec<u8>, Failure> {
    // A name may hold what looks like an escaped byte, as systemd's do; what is there under that very name is meant.
    let literal = Path::new(OsStr::from_bytes(typed));
    let escaped = unescape(typed);
    let path = if escaped != typed && (is_there(&here.join(literal)) || is_there(&folder.join(literal))) {
        literal
    } else {
        Path::new(OsStr::from_bytes(&escaped))
    };
    let from_here = below(folder, &here.join(path));
    if path.is_absolute() || below(folder, here).is_some() {
        return from_here.ok_or_else(|| outside(folder, path));
    }
    let from_top = plain(path).filter(|path| !path.has_root());
    match (from_top, from_here) {
        (Some(top), Some(here)) if is_meant_from_top(folder, &top, &here) => Ok(bytes(&top)),
        (_, Some(here)) => Ok(here),
        (Some(top), None) => Ok(bytes(&top)),
        (None, None) => Err(outside(folder, path)),
    }
}

/// Chooses for somebody outside of the folder whose path is one below the folder and leads into it, too: what is there is
/// meant; of two that are, and of old names in a directory that is still there, the one below the folder.
fn is_meant_from_top(folder: &Path, top: &Path, here: &[u8]) -> bool {
    let first = top
        .components()
        .next()
        .map_or(folder.to_owned(), |name| folder.join(name));
    is_there(&folder.join(top)) || (is_there(&first) && !is_there(&folder.join(OsStr::from_bytes(here))))
}

/// Returns whether something has this name; what cannot be looked at counts as there.
fn is_there(path: &Path) -> bool {
    !matches!(
        path.symlink_metadata().map_err(|error| error.kind()),
        Err(std::io::ErrorKind::NotFound | std::io::ErrorKind::NotADirectory)
    )
}

/// Returns the part of an absolute path below the folder, if it leads there.
pub(crate) fn below(folder: &Path, absolute: &Path) -> Option<Vec<u8>> {
    let path = plain(absolute)?;
    if let Ok(rest) = path.strip_prefix(folder) {
        return Some(bytes(rest));
    }
    // The folder's path is real; what was typed may lead there over a link. The last name may be a link of the folder.
    let real = match (path.parent(), path.file_name()) {
        (Some(parent), Some(name)) => real_path(parent).ok().map(|parent| parent.join(name)),
        _ => None,
    };
    let whole = || path.canonicalize().ok();
    let part = |real: PathBuf| real.strip_prefix(folder).ok().map(bytes);
    real.and_then(part).or_else(|| whole().and_then(part))
}

/// Takes `.`, `..` and needless slashes out of a path; `None` if it leads above its beginning.
fn plain(path: &Path) -> Option<PathBuf> {
    let mut plain = PathBuf::new();
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir if plain.has_root() => {
                plain.pop();
            }
            Component::ParentDir => {
                if !plain.pop() {
                    return None;
                }
            }
            part => plain.push(part),
        }
    }
    Some(plain)
}

fn bytes(path: &Path) -> Vec<u8> {
    path.as_os_str().as_bytes().to_vec()
}

fn outside(folder: &Path, path: &Path) -> Failure {
    let text = format!(
        "{} is outside the synced folder {}",
        path.display(),
        folder.display()
    );
    Failure::new(Exit::Usage, "BAD_PATH", text)
        .hint("inside the folder, paths are relative to the current directory")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::TempDir;

    use super::*;

    /// `home/sync_folder/{docs/plan.odt,top}`, and `home/link` to the folder.
    fn home() -> (TempDir, PathBuf) {
        let temp = tempfile::tempdir().unwrap();
        let home = temp.path().canonicalize().unwrap();
        fs::create_dir_all(home.join("sync_folder/docs")).unwrap();
        fs::write(home.join("sync_folder/docs/plan.odt"), "").unwrap();
        fs::write(home.join("sync_folder/top"), "").unwrap();
        std::os::unix::fs::symlink("sync_folder", home.join("link")).unwrap();
        (temp, home)
    }

    fn typed(home: &Path, here: &str, path: &str) -> Result<String, Exit> {
        let found = resolve(&home.join("sync_folder"), &home.join(here), path.as_bytes());
        found
            .map(|path| String::from_utf8(path).unwrap())
            .map_err(|failure| failure.exit)
    }

    #[test]
    fn in_the_folder_a_path_begins_where_one_stands() {
        let (_temp, home) = home();
        for (here, path, expected) in [
            ("sync_folder/docs", "plan.odt", "docs/plan.odt"),
            ("sync_folder/docs", "./new", "docs/new"),
            ("sync_folder/docs", ".", "docs"),
            ("sync_folder/docs", "../top", "top"),
            ("sync_folder/docs", "..", ""),
            ("sync_folder/docs", "top", "docs/top"),
            ("sync_folder", "docs/", "docs"),
            ("sync_folder", "docs//plan.odt", "docs/plan.odt"),
            ("sync_folder", ".", ""),
            ("link/docs", "plan.odt", "docs/plan.odt"),
        ] {
            assert_eq!(typed(&home, here, path).as_deref(), Ok(expected), "{here} {path}");
        }
        assert_eq!(typed(&home, "sync_folder/docs", "../../else"), Err(Exit::Usage));
    }

    #[test]
    fn from_elsewhere_a_path_is_one_below_the_folder_or_leads_into_it() {
        let (_temp, home) = home();
        fs::create_dir(home.join("aside")).unwrap();
        for (here, path, expected) in [
            ("", "docs/plan.odt", "docs/plan.odt"),
            ("", "./docs/", "docs"),
            ("", "gone/long/ago", "gone/long/ago"),
            ("", ".", ""),
            ("", "sync_folder/docs/plan.odt", "docs/plan.odt"),
            ("", "./sync_folder/gone", "gone"),
            ("", "sync_folder/", ""),
            ("", "link/top", "top"),
            ("aside", "../sync_folder/top", "top"),
            ("aside", "top", "top"),
            ("aside", "sync_folder/top", "sync_folder/top"),
        ] {
            assert_eq!(typed(&home, here, path).as_deref(), Ok(expected), "{here} {path}");
        }
        assert_eq!(typed(&home, "aside", "../top"), Err(Exit::Usage));
    }

    #[test]
    fn a_directory_in_the_folder_that_is_called_as_the_folder_is_still_reached_from_the_top() {
        let (_temp, home) = home();
        fs::create_dir(home.join("sync_folder/sync_folder")).unwrap();
        fs::write(home.join("sync_folder/sync_folder/top"), "").unwrap();
        let found = |path| typed(&home, "", path).unwrap();
        assert_eq!(found("sync_folder/top"), "sync_folder/top");
        assert_eq!(found("sync_folder/gone"), "sync_folder/gone");
        assert_eq!(found("sync_folder/docs/plan.odt"), "docs/plan.odt");
    }

    #[test]
    fn an_absolute_path_must_lie_in_the_folder() {
        let (_temp, home) = home();
        let found = |path: &str| typed(&home, "", home.join(path).to_str().unwrap());
        assert_eq!(found("sync_folder/a/b").as_deref(), Ok("a/b"));
        assert_eq!(found("sync_folder/").as_deref(), Ok(""));
        assert_eq!(found("link/docs").as_deref(), Ok("docs"));
        assert_eq!(found("link").as_deref(), Ok(""));
        assert_eq!(found("sync_folders/a"), Err(Exit::Usage));
        std::os::unix::fs::symlink("docs", home.join("sync_folder/shortcut")).unwrap();
        assert_eq!(found("link/shortcut").as_deref(), Ok("shortcut"), "a link itself");
    }

    #[test]
    fn a_name_that_looks_escaped_is_taken_as_it_is_where_it_exists() {
        let (_temp, home) = home();
        fs::write(home.join("sync_folder/docs/a\\x2db"), "").unwrap();
        assert_eq!(
            typed(&home, "sync_folder/docs", "a\\x2db").as_deref(),
            Ok("docs/a\\x2db")
        );
        assert_eq!(typed(&home, "", "docs/a\\x2db").as_deref(), Ok("docs/a\\x2db"));
        assert_eq!(typed(&home, "", "docs/c\\x2db").as_deref(), Ok("docs/c-b"));
    }
}
