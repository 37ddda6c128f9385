//! Runs the arrival hook after files have been received.
//!
//! With the argument `{paths}` it runs in `/` and gets absolute paths in place of that argument. Without it, it runs in the folder
//! and gets relative paths on its standard input.
//!
//! Files that arrive in one burst form one batch. Only one hook runs at a time, with no time limit; files
//! that arrive meanwhile form the next batch.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use p2p_sync_core::engine::Notification;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::config::PATHS;
use p2p_sync_daemon_support::user_program::{self, Running};

/// A list ends when nothing arrived for so long.
const PAUSE: Duration = Duration::from_secs(2);
/// It ends after this time even if files go on arriving.
const LONGEST: Duration = Duration::from_secs(60);
/// Bytes of paths in one command line: half of the least that Linux allows for arguments and environment.
const MAX_ARGUMENTS: usize = 64 << 10;

/// What arrived since the program was started last.
#[derive(Debug, Default)]
struct List {
    paths: BTreeSet<RelPath>,
    since: Option<Instant>,
    due: Option<Instant>,
}

impl List {
    /// Drops directories, and files that were removed since they arrived.
    async fn retain_files(&mut self, folder: &Path) {
        let (mut paths, folder) = (std::mem::take(&mut self.paths), folder.to_owned());
        let filter = move || {
            paths.retain(|path| {
                let found = folder.join(OsStr::from_bytes(path.as_bytes())).symlink_metadata();
                !path.is_own() && found.is_ok_and(|found| !found.is_dir())
            });
            paths
        };
        self.paths = tokio::task::spawn_blocking(filter).await.unwrap_or_default();
    }

    /// Takes as many paths as fit into a command line, and makes them absolute. The rest stays due.
    fn take_arguments(&mut self, folder: &Path) -> Vec<PathBuf> {
        let (mut arguments, mut bytes) = (Vec::new(), 0);
        while bytes < MAX_ARGUMENTS
            && let Some(path) = self.paths.pop_first()
        {
            let path = folder.join(OsStr::from_bytes(path.as_bytes()));
            bytes += path.as_os_str().len() + 1 + size_of::<usize>();
            arguments.push(path);
        }
        if self.paths.is_empty() {
            *self = Self::default();
        }
        arguments
    }

    /// Notes that something arrived; the list ends after a pause.
    fn put_off(&mut self, pause: Duration, now: Instant) {
        let since = *self.since.get_or_insert(now);
        self.due = Some((now + pause).min(since + LONGEST));
    }
}

/// Passes all arrivals to the hook. A renamed directory can bring more at once than the queue of notifications holds.
#[derive(Debug, Clone, Default)]
pub(crate) struct Arrivals(Arc<OnceLock<mpsc::UnboundedSender<Notification>>>);

impl Arrivals {
    pub(crate) fn note(&self, notification: &Notification) {
        if let (Some(hook), Notification::PathSynced { .. }) = (self.0.get(), notification) {
            let _ = hook.send(notification.clone());
        }
    }

    /// Runs the command after each batch of arrivals, until the folder has stopped. Only the first call has an effect.
    pub(crate) fn spawn_hook(&self, folder: PathBuf, command: Vec<String>) {
        self.0.get_or_init(|| {
            let (sender, receiver) = mpsc::unbounded_channel();
            tokio::spawn(tell_after(PAUSE, receiver, folder, command));
            sender
        });
    }
}

async fn tell_after(
    pause: Duration,
    mut notifications: mpsc::UnboundedReceiver<Notification>,
    folder: PathBuf,
    command: Vec<String>,
) {
    let mut list = List::default();
    let Some(program) = command.first() else { return };
    let mut running: Option<Running> = None;
    loop {
        let due = list.due.filter(|_| running.is_none());
        tokio::select! {
            biased;
            Some(notification) = notifications.recv() => {
                if let Notification::PathSynced { path, removed: false, .. } = notification {
                    list.paths.insert(path);
                    list.put_off(pause, Instant::now());
                }
            }
            () = async { sleep_until(due.unwrap_or_else(Instant::now)).await }, if due.is_some() => {
                list.retain_files(&folder).await;
                running = start(&command, &folder, &mut list);
            }
            Some(ended) = async { Some(running.as_mut()?.ended().await) }, if running.is_some() => {
                running = None;
                user_program::log_failure("notify.arrived", program, &ended);
            }
            else => return,
        }
    }
}

fn start(line: &[String], folder: &Path, list: &mut List) -> Option<Running> {
    if list.paths.is_empty() {
        *list = List::default();
        return None;
    }
    let (mut command, dir, input) = if let Some(at) = line.iter().position(|word| word == PATHS) {
        let paths = list.take_arguments(folder);
        let mut command = user_program::command(&line[..at], &[])?;
        command.args(paths).args(&line[at + 1..]);
        (command, Path::new("/"), Vec::new())
    } else {
        let input = lines(&std::mem::take(list).paths);
        (user_program::command(line, &[])?, folder, input)
    };
    command.current_dir(dir).env("FOLDER", folder);
    Some(user_program::start(command, input))
}

/// Returns a line for each path. One that has a line break itself would be taken for two others, and is left out.
///
/// A path that could be taken for an option, a URL or a remote host gets `./` in front. Others do not, so that filters such as
/// `grep ^photos/` match.
fn lines(paths: &BTreeSet<RelPath>) -> Vec<u8> {
    let mut text = Vec::new();
    for path in paths
        .iter()
        .map(RelPath::as_bytes)
        .filter(|path| !path.contains(&b'\n'))
    {
        let is_special = |byte: &u8| byte.is_ascii_whitespace() || b"-+@~|!<>'\"\\".contains(byte);
        let mut top = path.iter().take_while(|byte| **byte != b'/');
        if path.first().is_some_and(is_special) || top.any(|byte| *byte == b':') {
            text.extend(b"./");
        }
        text.extend(path);
        text.push(b'\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrived(name: &str, removed: bool) -> Notification {
        Notification::PathSynced {
            path: RelPath::parse(name).unwrap(),
            removed,
            author: None,
        }
    }

    #[tokio::test]
    async fn what_arrives_together_is_one_list_and_a_program_is_waited_for() {
        let dir = tempfile::tempdir().unwrap();
        let (sender, notifications) = mpsc::unbounded_channel();
        let script = "cat >> list; echo done >> list";
        let command = ["sh", "-c", script].map(str::to_owned).to_vec();
        std::fs::create_dir(dir.path().join("directory")).unwrap();
        for name in ["b", "a b", "x\ny"] {
            std::fs::write(dir.path().join(name), "").unwrap();
        }
        for notification in [
            arrived("directory", false),
            arrived("vanished", false),
            arrived("b", false),
            arrived("gone", true),
            arrived("a b", false),
            arrived("x\ny", false),
        ] {
            sender.send(notification).unwrap();
        }
        let folder = dir.path().to_owned();
        let telling = tokio::spawn(tell_after(Duration::ZERO, notifications, folder, command));
        let list = dir.path().join("list");
        let read = || std::fs::read_to_string(&list).unwrap_or_default();
        while !read().ends_with("done\n") {
            tokio::task::yield_now().await;
        }
        assert_eq!(read(), "a b\nb\ndone\n");
        drop(sender);
        telling.await.unwrap();
    }

    #[test]
    fn a_list_ends_after_a_pause_and_at_last_without_one() {
        let (mut list, start) = (List::default(), Instant::now());
        list.put_off(PAUSE, start);
        assert_eq!(list.due, Some(start + PAUSE));
        list.put_off(PAUSE, start + LONGEST);
        assert_eq!(list.due, Some(start + LONGEST));
    }

    #[test]
    fn a_relative_path_is_never_an_option_or_a_url() {
        let paths =
            ["- notes.txt", "@list", "host:x", "photos/-a:b"].map(|path| RelPath::parse(path).unwrap());
        assert_eq!(
            lines(&paths.into()),
            b"./- notes.txt\n./@list\n./host:x\nphotos/-a:b\n"
        );
    }

    #[test]
    fn a_long_list_is_split_over_several_runs() {
        let mut list = List::default();
        list.paths
            .extend((0..6000).map(|n| RelPath::parse(format!("file-{n}")).unwrap()));
        list.put_off(PAUSE, Instant::now());
        let mut runs = Vec::new();
        while list.due.is_some() {
            runs.push(list.take_arguments(Path::new("/sync")));
        }
        assert!(runs.len() > 1);
        assert_eq!(runs.concat().len(), 6000);
    }
}
