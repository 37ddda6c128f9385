//! Finds the files that clients have open, and their users.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_platform::process::{name_of, open_files_of};
use serde::Deserialize;

use super::locks_table::{self, Row};

/// A handle with which a single file server would let nobody else save the file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Handle {
    pub(super) path: Arc<Path>,
    pub(super) user: Option<Arc<str>>,
    pub(super) for_writing: bool,
}

#[derive(Debug, Clone)]
enum Target {
    File(Arc<Path>),
    /// A directory, a named stream, or a file outside the folders.
    Other,
    /// The name is spelled differently on disk, or its directory was renamed.
    Unknown,
}

/// Keeps what earlier listings have found, so that an unchanged handle costs no system call.
#[derive(Debug, Default)]
pub(super) struct Lister {
    targets: HashMap<Box<[u8]>, Target>,
    /// The user of each process that has only one.
    users: BTreeMap<String, Option<Arc<str>>>,
    /// The number of handles on all shares.
    pub(super) count: usize,
    /// The problems of the last listing that did not end it.
    pub(super) problems: BTreeSet<String>,
}

impl Lister {
    /// Makes the next listing look up all names again.
    pub(super) fn forget(&mut self) {
        self.targets.clear();
    }

    /// Lists the handles to files in these folders, with symbolic links resolved. Blocks.
    pub(super) fn list(&mut self, folders: &[PathBuf]) -> io::Result<Vec<Handle>> {
        // With --json, the time is quadratic, and some access rights crash the program. Without --fast, it checks a process for
        // each handle, which doubles the time.
        let output = super::run("smbstatus", &["-L", "--fast"])?;
        let is_whole = output.status.success() && !output.stderr.ends_with(b"truncated\n");
        let rows = locks_table::parse(&output.stdout).filter(|_| is_whole);
        let mut rows = rows.ok_or_else(|| super::failure("smbstatus", &output))?;
        self.count = rows.len();
        self.problems.clear();
        let mut running = BTreeMap::new();
        rows.retain(|row| {
            (row.for_writing || row.denies_writing)
                && *running
                    .entry(row.process)
                    .or_insert_with(|| is_running(row.process))
        });

        let mut earlier = std::mem::take(&mut self.targets);
        let (mut found, mut unknown, mut has_new_user) = (Vec::new(), BTreeMap::new(), false);
        for row in rows {
            let (text, target) = earlier.remove_entry(row.text).unwrap_or_else(|| {
                let target = resolve(&row, folders);
                let is_new_user = row.for_writing || !self.users.contains_key(row.process);
                has_new_user |= is_new_user && !matches!(target, Target::Other);
                (row.text.into(), target)
            });
            match &target {
                Target::File(path) => found.push((row.process, path.clone(), row.for_writing)),
                Target::Unknown => *unknown.entry(row.process).or_default() |= !row.for_writing,
                Target::Other => {}
            }
            self.targets.insert(text, target);
        }
        // The kernel knows the real names, but not which handle each belongs to.
        for (process, has_reader) in unknown {
            for (path, for_writing) in self.descriptors(process) {
                if (for_writing || has_reader) && is_file_in(folders, &path) {
                    found.push((process, path.into(), for_writing));
                }
            }
        }
        if has_new_user {
            self.users = users().unwrap_or_else(|error| {
                self.problems.insert(format!("Users are not named: {error}"));
                BTreeMap::new()
            });
        }
        let handle = |(process, path, for_writing)| Handle {
            path,
            user: self.users.get::<str>(process).cloned().flatten(),
            for_writing,
        };
        Ok(found.into_iter().map(handle).collect())
    }

    fn descriptors(&mut self, process: &str) -> Vec<(PathBuf, bool)> {
        match process.parse().map_err(io::Error::other).and_then(open_files_of) {
            Ok(files) => return files,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                let problem = format!(
                    "A file that Samba renames for its clients is not locked: process {process}: {error}"
                );
                self.problems.insert(problem);
            }
        }
        Vec::new()
    }
}

/// A process that was killed leaves its handles in the table. One that has no plain id is on another node of a cluster.
fn is_running(process: &str) -> bool {
    let is_server = |id| name_of(id).is_some_and(|name| name.starts_with("smbd"));
    process.parse().ok().is_none_or(is_server)
}

fn resolve(row: &Row<'_>, folders: &[PathBuf]) -> Target {
    let path = |bytes| Path::new(OsStr::from_bytes(bytes));
    let real = |(share, name)| path(share).join(path(name)).canonicalize().ok();
    let may_be_ours = |(share, name): (&[u8], &[u8])| {
        let share = Path::new(OsStr::from_bytes(share)).canonicalize();
        // Only the name of a stream has a colon.
        !name.contains(&b':')
            && share.is_ok_and(|share| folders.iter().any(|folder| super::overlap(&share, folder)))
    };
    match row.places().find_map(real) {
        Some(path) if is_file_in(folders, &path) => Target::File(path.into()),
        None if row.places().any(may_be_ours) => Target::Unknown,
        _ => Target::Other,
    }
}

fn is_file_in(folders: &[PathBuf], path: &Path) -> bool {
    folders.iter().any(|folder| path.starts_with(folder)) && path.is_file()
}

#[derive(Deserialize)]
struct Status {
    sessions: BTreeMap<String, Session>,
}

#[derive(Deserialize)]
struct Session {
    server_id: Process,
    username: String,
}

#[derive(Deserialize)]
struct Process {
    pid: String,
}

/// A handle's own uid is the forced user. Its process tells the real one, unless it serves several, as for a terminal server.
fn users() -> io::Result<BTreeMap<String, Option<Arc<str>>>> {
    let output = super::run("smbstatus", &["-p", "--json"])?;
    parse_users(&output.stdout).ok_or_else(|| super::failure("smbstatus", &output))
}

fn parse_users(json: &[u8]) -> Option<BTreeMap<String, Option<Arc<str>>>> {
    let mut users: BTreeMap<_, Option<Arc<str>>> = BTreeMap::new();
    for Session { server_id, username } in serde_json::from_slice::<Status>(json)
        .ok()?
        .sessions
        .into_values()
    {
        let user = users
            .entry(server_id.pid)
            .or_insert(Some(username.as_str().into()));
        user.take_if(|known| **known != username);
    }
    Some(users)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_process_with_several_users_names_none() {
        let session = |pid, user| json!({"server_id": {"pid": pid}, "username": user});
        let status = json!({"sessions": {"a": session("1", "anna"), "b": session("2", "ben"), "c": session("2", "carl")}});
        let users = parse_users(status.to_string().as_bytes()).unwrap();
        assert_eq!(
            (users["1"].as_deref(), users["2"].as_deref()),
            (Some("anna"), None)
        );
    }
}
