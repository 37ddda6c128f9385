//! Restarts the daemon by replacing the process, which keeps its id. It therefore works the same under any service manager, in a
//! container and in a terminal, and runs an upgraded program.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;
use std::{env, io};

use p2p_sync_platform::ext::CommandExt as _;

use crate::control::ControlSocket;
use p2p_sync_daemon_support::user_program;

/// Holds the id of the process that restarted itself. Children inherit the variable, but not the id.
const RESTARTED: &str = "P2P_SYNC_RESTARTED";

pub(super) fn is_restarted() -> bool {
    env::var(RESTARTED).is_ok_and(|id| id == std::process::id().to_string())
}

/// How this process was started.
#[derive(Debug)]
pub(super) struct Invocation {
    program: PathBuf,
    environment: Vec<(OsString, OsString)>,
}

impl Invocation {
    /// Must run at the start: an upgrade unlinks the program, and taking systemd's socket removes the variables that describe it.
    pub(super) fn current() -> Self {
        let named = || env::args_os().next().unwrap_or_default().into();
        Self {
            program: env::current_exe().unwrap_or_else(|_| named()),
            environment: env::vars_os().collect(),
        }
    }

    /// Returns only if it fails.
    pub(super) fn repeat(self) -> io::Error {
        let mut arguments = env::args_os();
        let mut command = Command::new(self.program);
        command.arg0(arguments.next().unwrap_or_default());
        // That consent is for one start: the next one could find another disk at the folder's path.
        command.args(arguments.filter(|argument| argument != "--rebind"));
        command.env_clear().envs(self.environment);
        command.env(RESTARTED, std::process::id().to_string());
        user_program::reset_umask();
        match ControlSocket::keep_passed_across_exec() {
            Ok(()) => command.exec(),
            Err(error) => error,
        }
    }
}
