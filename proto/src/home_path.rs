//! Expands `~` where no shell has done so, as in `--sync-dir=~/Sync` or `path = "~/Sync"` in a configuration file.

use std::ffi::OsStr;
use std::path::{Component, Path, PathBuf};

/// What people write for their home directory.
const HOME: [&str; 3] = ["~", "$HOME", "${HOME}"];

/// Returns a path with the home directory in the place of a leading `~`. `./~` stays as it is.
///
/// # Errors
/// A sentence, if there is no home directory, or for `~anna`: whose home that is, only the system's accounts tell. If
/// something of that very name stands in the current directory, it is meant.
pub fn expand(path: &Path, home: Option<&Path>, current_dir: &Path) -> Result<PathBuf, String> {
    let mut parts = path.components();
    let Some(Component::Normal(first)) = parts.next() else {
        return Ok(path.to_owned());
    };
    if HOME.iter().any(|word| first == OsStr::new(word)) {
        let home = home.ok_or_else(|| {
            let shown = path.display();
            format!("{shown}: the home directory is unknown; use the full path")
        })?;
        let rest = parts.as_path();
        return Ok(if rest.as_os_str().is_empty() {
            home.to_owned()
        } else {
            home.join(rest)
        });
    }
    if first.as_encoded_bytes().starts_with(b"~") && current_dir.join(first).symlink_metadata().is_err() {
        let (shown, first) = (path.display(), first.display());
        return Err(format!(
            "{shown}: ~USER is not supported; use the full path, or ./{first} for a file with that name"
        ));
    }
    Ok(path.to_owned())
}
