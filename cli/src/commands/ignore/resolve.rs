//! Turns a path that is typed in place of a pattern into the rule that matches it. Any other pattern stays as it is.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use p2p_sync_platform::ext::OsStrExt as _;

use crate::client::{Daemon, place, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::shell;
use crate::workflows::folders;

#[derive(Debug)]
pub(super) struct Rule {
    pub(super) text: String,
    /// Which of two readings was taken.
    pub(super) reading: Option<String>,
}

pub(super) struct Resolver {
    folder: PathBuf,
    here: PathBuf,
    home: Option<PathBuf>,
    /// All folders of the daemon. A read-only one has no marker.
    synced: Vec<PathBuf>,
}

/// Selects the folder that the first path among the patterns leads into, as for other commands.
pub(super) fn select_folder(daemon: &Daemon, patterns: &[String]) -> Daemon {
    let home = std::env::var_os("HOME").map(PathBuf::from);
    let mut paths = patterns
        .iter()
        .map(|typed| expand(split_negation(typed).1, home.as_deref()));
    let first = paths.find(|path| path.is_absolute() || is_shell_path(path));
    // `/data/` stays a pattern even if a folder has that path.
    let path = first.and_then(|path| Some(path.parent()?.to_owned()));
    Daemon {
        path,
        ..daemon.clone()
    }
}

impl Resolver {
    pub(super) async fn new(daemon: &Daemon) -> Result<Self, Stop> {
        let path_of = |bytes: &[u8]| PathBuf::from(OsStr::from_bytes(bytes));
        let synced = folders::fetch(daemon, true).await.unwrap_or_default();
        Ok(Self {
            folder: path_of(&queries::status(daemon).await?.folder.unwrap_or_default().path),
            here: daemon.environment.current_dir.clone(),
            home: std::env::var_os("HOME").map(PathBuf::from),
            synced: synced.folders.iter().map(|it| path_of(&it.path)).collect(),
        })
    }

    pub(super) fn rule(&self, typed: &str) -> Result<Rule, Failure> {
        let (negation, pattern) = split_negation(typed);
        let path = expand(pattern, self.home.as_deref());
        let (inside, reading) = if is_shell_path(&path) || pattern.starts_with("~/") {
            let path = path.as_os_str().as_bytes();
            (Some(place::resolve(&self.folder, &self.here, path)?), None)
        } else if path.is_absolute() {
            (self.full_path(pattern)?, None)
        } else {
            self.relative_path(pattern)
        };
        let refuse = |why| Failure::new(Exit::Usage, "BAD_PATH", format!("{typed} {why}"));
        let slash = if pattern.ends_with('/') { "/" } else { "" };
        let text = match inside.map(String::from_utf8) {
            None => typed.to_owned(),
            Some(Err(_)) => return Err(refuse("is in a directory whose name is not UTF-8")),
            Some(Ok(path)) if path.is_empty() => return Err(refuse("is the whole folder")),
            Some(Ok(path)) if self.crosses_link(&path, !slash.is_empty()) => {
                return Err(refuse("leads through a symbolic link; name the real directory"));
            }
            Some(Ok(path)) => format!("{negation}{}{slash}", self.anchored(&path)),
        };
        Ok(Rule { text, reading })
    }

    /// Links are synced as links, so no file has a path that continues behind one.
    fn crosses_link(&self, path: &str, is_dir: bool) -> bool {
        let mut dirs = Path::new(path).ancestors().skip(usize::from(!is_dir));
        dirs.any(|dir| dir.file_name().is_some() && self.folder.join(dir).is_symlink())
    }

    /// Returns the path in the folder, if a leading slash starts a full path instead of anchoring a pattern.
    fn full_path(&self, pattern: &str) -> Result<Option<Vec<u8>>, Failure> {
        let path = Path::new(pattern);
        if let Some(inside) = place::below(&self.folder, path) {
            // A folder at `/data` may have a directory `data`.
            let is_pattern = inside.is_empty() || self.folder.join(pattern.trim_matches('/')).exists();
            return Ok((!is_pattern).then_some(inside));
        }
        let is_folder = |dir: &&Path| {
            dir.parent().is_some()
                && (dir.join(".p2p-sync").is_dir() || self.synced.iter().any(|it| it == dir))
        };
        let Some(other) = path.ancestors().skip(1).find(is_folder) else {
            return Ok(None);
        };
        let hint = format!(
            "select it with: --sync-dir {}",
            shell(other.as_os_str().as_bytes())
        );
        Err(Failure::new(
            Exit::Usage,
            "BAD_PATH",
            format!("{pattern} is in another synced folder"),
        )
        .hint(hint))
    }

    /// An inner slash anchors a pattern at the folder's root. Returns the path from the current directory if more of that exists.
    fn relative_path(&self, pattern: &str) -> (Option<Vec<u8>>, Option<String>) {
        let names = pattern.trim_end_matches('/');
        let is_anchored = names.contains('/') && !names.starts_with("**/");
        let inside = place::below(&self.folder, &self.here.join(names));
        if !names.contains('/') && names.contains('[') && existing_names(&self.here, names) == 1 {
            (inside, Some("read as a name in the current directory".to_owned()))
        } else if !is_anchored || inside.as_ref().is_none_or(|it| it == names.as_bytes()) {
            (None, None)
        } else if existing_names(&self.here, names) > existing_names(&self.folder, names) {
            (inside, Some("read from the current directory".to_owned()))
        } else {
            (
                None,
                Some(format!(
                    "read from the folder's root; for the current directory, write ./{pattern}"
                )),
            )
        }
    }

    /// Returns the pattern for a path in the folder. Names that exist are escaped, and the rest may contain wildcards.
    fn anchored(&self, path: &str) -> String {
        let (existing, mut pattern) = (existing_names(&self.folder, path), String::new());
        for (depth, name) in path.split('/').enumerate() {
            pattern.push('/');
            for (at, c) in name.char_indices() {
                if depth < existing && ("\\*?[#".contains(c) || &name[at..] == " ") {
                    pattern.push('\\');
                }
                pattern.push(c);
            }
        }
        pattern
    }
}

fn split_negation(typed: &str) -> (&str, &str) {
    typed.split_at(usize::from(typed.starts_with('!')))
}

/// Expands `~/`, which a shell leaves alone in quotes.
fn expand(pattern: &str, home: Option<&Path>) -> PathBuf {
    let expanded = pattern.strip_prefix("~/").zip(home);
    expanded.map_or_else(|| pattern.into(), |(rest, home)| home.join(rest))
}

fn is_shell_path(path: &Path) -> bool {
    path.starts_with(".") || path.iter().any(|name| name == "..")
}

/// Returns how many of the leading names of a path exist below a directory.
fn existing_names(dir: &Path, path: &str) -> usize {
    let mut full = dir.to_owned();
    let exists = |name: &&str| {
        full.push(name);
        full.symlink_metadata().is_ok()
    };
    path.split('/').take_while(exists).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reading_that_exists_is_taken_and_named() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().canonicalize().unwrap();
        for dir in ["D [1]/Bank", "D [1]/both/x", "both/x", "D [1]/Pics [raw]"] {
            std::fs::create_dir_all(folder.join(dir)).unwrap();
        }
        std::os::unix::fs::symlink("both", folder.join("link")).unwrap();
        let resolver = Resolver {
            here: folder.join("D [1]"),
            folder,
            home: None,
            synced: Vec::new(),
        };
        for (typed, text, is_named) in [
            ("Bank/2027", r"/D \[1]/Bank/2027", true),
            ("!Bank/*.pdf", r"!/D \[1]/Bank/*.pdf", true),
            ("both/x", "both/x", true),
            ("neither/x", "neither/x", true),
            ("./both/x/", r"/D \[1]/both/x/", false),
            ("Bank/", "Bank/", false),
            ("Pics [raw]/", r"/D \[1]/Pics \[raw]/", true),
            ("*.[oa]", "*.[oa]", false),
            ("../link", "/link", false),
            ("**/Bank/x", "**/Bank/x", false),
            (".env", ".env", false),
        ] {
            let rule = resolver.rule(typed).unwrap();
            assert_eq!((&*rule.text, rule.reading.is_some()), (text, is_named));
        }
        for typed in ["..", "../link/", "../link/x"] {
            assert!(resolver.rule(typed).is_err(), "{typed}");
        }
    }
}
