//! Runs the hooks named in the configuration. Their arguments are not interpreted by a shell.
//!
//! Each hook is awaited on a dedicated thread, because a runtime thread would block the daemon's shutdown.

mod command_line;
mod untrusted;

use std::ffi::{OsStr, OsString};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use p2p_sync_platform::ext::CommandExt as _;
use p2p_sync_platform::process::{kill_group, set_umask, unshare_umask, wait_for_exit};
use tokio::sync::oneshot;

pub use self::command_line::{Code, code_in, is_shell};
pub use self::untrusted::executed_files;

/// The ticket to use without `--join`. Unlike an argument, a variable is hidden from other users.
pub const ENV_JOIN: &str = "P2P_SYNC_JOIN";

/// The folders that this process has synced.
static FOLDERS: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());
/// The umask with which the daemon was started.
static UMASK: OnceLock<u32> = OnceLock::new();

/// Clears the daemon's umask, which the programs of its user still get.
pub fn clear_umask() {
    let _already = UMASK.set(set_umask(0));
}

/// Undoes [`clear_umask`], for the program that replaces this process.
pub fn reset_umask() {
    if let Some(mode) = UMASK.get() {
        set_umask(*mode);
    }
}

/// Names a synced folder by its real path. From then on no hook is run from it.
pub fn distrust(folder: &Path) {
    let mut folders = FOLDERS.lock().unwrap_or_else(PoisonError::into_inner);
    if !folders.iter().any(|known| known == folder) {
        folders.push(folder.to_owned());
    }
}

/// Gives a command the original umask. Other threads go on creating directories in the folder, so this thread gets a umask of its
/// own; where a system call filter forbids that, a shell sets it.
fn restore_umask(command: Command) -> Command {
    let Some(mode) = UMASK.get() else { return command };
    if unshare_umask().is_err() {
        return with_umask(&command, *mode);
    }
    set_umask(*mode);
    command
}

/// Wraps a command in a shell that sets the umask and passes the arguments on unchanged.
fn with_umask(command: &Command, mode: u32) -> Command {
    let mut shell = Command::new("/bin/sh");
    let script = format!("umask {mode:03o} && exec \"$@\"");
    shell
        .args(["-c", &script, "sh"])
        .arg(command.get_program())
        .args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => shell.env(name, value),
            None => shell.env_remove(name),
        };
    }
    if let Some(dir) = command.get_current_dir() {
        shell.current_dir(dir);
    }
    shell
}

/// Removes the variables that systemd addresses to the daemon. A hook would take them for its own.
/// Also removes the ticket, which is a secret.
fn remove_service_variables(command: &mut Command) {
    command.env_remove(ENV_JOIN);
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text == "NOTIFY_SOCKET" || text.starts_with("WATCHDOG_") || text.starts_with("LISTEN_") {
            command.env_remove(&name);
        }
    }
}

/// What is known of a program's process.
#[derive(Debug, Default)]
enum State {
    #[default]
    Starting,
    Runs(u32),
    /// Its number can go to another now; or it must not be started any more.
    Over,
}

type Process = Arc<Mutex<State>>;

fn locked(process: &Process) -> MutexGuard<'_, State> {
    process.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the command for a program and its arguments, in which names such as `{}` give way to values. `None`: it has no name.
pub fn command(line: &[String], values: &[(&str, &OsStr)]) -> Option<Command> {
    let (program, arguments) = line.split_first()?;
    let mut command = Command::new(program);
    command.args(arguments.iter().map(|argument| filled(argument, values)));
    Some(command)
}

/// Puts values in place of their names. Names in a value are left as they are.
fn filled(argument: &str, values: &[(&str, &OsStr)]) -> OsString {
    let next = |rest: &str| {
        let found = values
            .iter()
            .filter_map(|(name, value)| Some((rest.find(name)?, name.len(), *value)));
        found.min_by_key(|(at, ..)| *at)
    };
    let (mut filled, mut rest) = (OsString::new(), argument);
    while let Some((at, len, value)) = next(rest) {
        filled.push(&rest[..at]);
        filled.push(value);
        rest = &rest[at + len..];
    }
    filled.push(rest);
    filled
}

/// A program that was started. It runs on if this is dropped.
#[derive(Debug)]
pub struct Running {
    ended: oneshot::Receiver<io::Result<ExitStatus>>,
    process: Process,
}

/// Starts a program and gives it its input.
pub fn start(command: Command, input: Vec<u8>) -> Running {
    spawn(command, input, false)
}

fn spawn(command: Command, input: Vec<u8>, own_group: bool) -> Running {
    let (sender, ended) = oneshot::channel();
    let process = Process::default();
    let of_thread = Arc::clone(&process);
    std::thread::spawn(move || {
        // Nobody waits any more when the daemon stops.
        let _stopping = sender.send(run_to_end(command, &input, own_group, &of_thread));
    });
    Running { ended, process }
}

fn run_to_end(
    mut command: Command,
    input: &[u8],
    own_group: bool,
    process: &Process,
) -> io::Result<ExitStatus> {
    let folders = FOLDERS.lock().unwrap_or_else(PoisonError::into_inner).clone();
    for folder in &folders {
        untrusted::protect(&mut command, folder)?;
    }
    remove_service_variables(&mut command);
    let mut command = restore_umask(command);
    if own_group {
        command.process_group(0);
    }
    command.stdin(Stdio::piped()).stdout(Stdio::null());
    let mut child = {
        let mut state = locked(process);
        if matches!(*state, State::Over) {
            return Err(io::ErrorKind::Interrupted.into());
        }
        let child = command.spawn()?;
        *state = State::Runs(child.id());
        child
    };
    if let Some(mut stdin) = child.stdin.take() {
        // A program that does not read all is no failure.
        let _unread = stdin.write_all(input);
    }
    let _seen = wait_for_exit(&child);
    *locked(process) = State::Over;
    child.wait()
}

impl Running {
    /// Returns how the program ended, when it has.
    ///
    /// # Cancel safety
    /// Cancel safe.
    pub async fn ended(&mut self) -> io::Result<ExitStatus> {
        let ended = (&mut self.ended).await;
        ended.unwrap_or_else(|_| Err(io::ErrorKind::BrokenPipe.into()))
    }
}

/// A program that ends with this, and all that it has started.
struct Bound(Running);

impl Drop for Bound {
    fn drop(&mut self) {
        let mut state = locked(&self.0.process);
        if let State::Runs(leader) = *state {
            let _gone = kill_group(leader);
        }
        *state = State::Over;
    }
}

/// Runs a program that may take so long, and ends it after that, or when nobody waits for it any more.
pub async fn run(command: Command, input: Vec<u8>, limit: Duration) -> io::Result<ExitStatus> {
    let mut program = Bound(spawn(command, input, true));
    let ended = tokio::time::timeout(limit, program.0.ended()).await;
    ended.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

/// Says in the log that a program did not do its work.
pub fn log_failure(purpose: &str, program: &str, ended: &io::Result<ExitStatus>) {
    match ended {
        Ok(status) if status.success() => {}
        Ok(status) => tracing::warn!(program, %status, "The {purpose} hook failed"),
        Err(error) => tracing::warn!(program, %error, "Cannot start the {purpose} hook"),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn names_in_arguments_give_way_to_values_and_those_in_values_do_not() {
        let values = [("{}", OsStr::new("a {x}")), ("{x}", OsStr::new("{}"))];
        for (argument, expected) in [
            ("{}", "a {x}"),
            ("--text={}, {x}!", "--text=a {x}, {}!"),
            ("{y}", "{y}"),
            ("", ""),
        ] {
            assert_eq!(filled(argument, &values), expected, "{argument}");
        }
        assert!(command(&[], &values).is_none());
    }

    #[tokio::test]
    async fn a_program_gets_its_input_and_answers_by_its_code() {
        let command = shell("read line; [ \"$line\" = text ] && exit 3");
        let ended = run(command, b"text\nmore".to_vec(), Duration::from_secs(60)).await;
        assert_eq!(ended.unwrap().code(), Some(3));
        let missing = run(
            Command::new("/nowhere/program"),
            Vec::new(),
            Duration::from_secs(60),
        )
        .await;
        assert_eq!(missing.unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[tokio::test]
    async fn a_program_that_hangs_is_ended() {
        let ended = run(shell("sleep 1000"), Vec::new(), Duration::from_millis(100)).await;
        assert_eq!(ended.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn a_program_for_which_nobody_waits_ends_with_all_that_it_started() {
        let dir = tempfile::tempdir().unwrap();
        let pipe = dir.path().join("pipe");
        let made = Command::new("mkfifo").arg(&pipe).status().unwrap();
        assert!(made.success());
        let mut command = shell("exec > pipe; sleep 1000 & echo; sleep 1000");
        command.current_dir(dir.path());
        let program = tokio::spawn(run(command, Vec::new(), Duration::from_secs(1000)));
        let (began, begins) = oneshot::channel();
        let reader = tokio::task::spawn_blocking(move || {
            let mut pipe = std::fs::File::open(pipe).unwrap();
            pipe.read_exact(&mut [0]).unwrap();
            began.send(()).unwrap();
            // It is at its end when nobody has it open any more.
            pipe.read_to_end(&mut Vec::new()).unwrap()
        });
        begins.await.unwrap();
        program.abort();
        assert_eq!(reader.await.unwrap(), 0);
    }

    #[test]
    fn the_umask_can_be_set_without_unshare() {
        let mut command = shell("echo $(umask) $(pwd) \"$A\" \"$0\"");
        command.arg("$(one)  word").env("A", "a").current_dir("/");
        let output = with_umask(&command, 0o027).output().unwrap();
        assert_eq!(output.stdout, b"0027 / a $(one)  word\n");
    }
}
