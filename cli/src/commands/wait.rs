//! `syncctl wait`. Shows live progress while waiting if stderr is a terminal.

mod daemon;
mod others;
mod state;
mod vault;

use std::cell::RefCell;
use std::convert::Infallible;
use std::io::{self, Write};
use std::time::Duration;

use p2p_sync_proto::{reason, v1};
use serde::Serialize;
use tokio::time::Instant;

use self::state::Condition;
use crate::args::{Awaited, WaitArgs};
use crate::client::{self, Daemon};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::prose;
use crate::ui::{Keyboard, Ui};
use crate::workflows::all_folders;
use crate::workflows::live_progress::{Block, is_visible, show, show_vault};

/// Between two tries while the daemon restarts.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// The time after which the missing condition is shown.
const SILENCE: Duration = Duration::from_secs(1);
/// The time between two such reports, if it has changed.
const REMINDER: Duration = Duration::from_secs(30);

#[derive(Debug, Serialize)]
struct WaitJson {
    schema: &'static str,
    condition: &'static str,
    met: bool,
    waited_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    verified: Option<bool>,
}

/// A condition that was met.
struct Met {
    /// The answer for people.
    text: String,
    /// For `--for others`, whether other devices have hashed all files.
    verified: Option<bool>,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, mut args: WaitArgs) -> Result<(), Stop> {
    let deadline = daemon.global.timeout.map(|timeout| Instant::now() + timeout);
    args.scope.has_deadline = true;
    let wait = async |daemon: &Daemon, ui: &mut Ui<'_>| {
        wait_for_folder(daemon, ui, args.condition, args.quick, deadline).await
    };
    all_folders::run(daemon, ui, args.scope, wait).await
}

async fn wait_for_folder(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    awaited: Awaited,
    quick: bool,
    deadline: Option<Instant>,
) -> Result<(), Stop> {
    if quick && awaited != Awaited::Others {
        return Err(Failure::new(
            Exit::Usage,
            "INVALID_ARGUMENT",
            "--quick applies only to --for others",
        )
        .into());
    }
    if !is_visible(ui) {
        return until(daemon, ui, awaited, quick, deadline).await;
    }
    // Its output follows once the live lines are erased; these show the missing condition.
    let (mut out, mut err) = (Vec::<u8>::new(), io::sink());
    let mut inner = Ui {
        input: Keyboard {
            reader: &mut io::empty(),
            is_terminal: false,
        },
        has_yes: false,

        writer: &mut out,
        err: &mut err,
        json: false,
        is_terminal: ui.is_terminal,
        pipe: None,
    };
    let mut block = Block::default();
    let live = async {
        match awaited {
            Awaited::Vault => show_vault(daemon, &mut block).await,
            _ => show(daemon, &mut block).await,
        }
    };
    let result = tokio::select! {
        result = until(daemon, &mut inner, awaited, quick, deadline) => result,
        never = live => match never {},
    };
    let _ = io::stderr().write_all(block.clear().as_bytes());
    ui.bytes(&out)?;
    result
}

/// Waits; a daemon that is not there yet, or restarts meanwhile, is waited for as well if there is a deadline.
async fn until(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    awaited: Awaited,
    quick: bool,
    deadline: Option<Instant>,
) -> Result<(), Stop> {
    let start = Instant::now();
    let wait = Wait {
        daemon,
        awaited,
        quick,
        deadline,
        missing: RefCell::default(),
    };
    // With JSON only errors go to stderr.
    let notes: &mut dyn Write = if ui.json { &mut io::sink() } else { &mut *ui.err };
    let answer = tokio::select! {
        result = wait.until_over(start) => result?,
        never = wait.report_missing(notes) => match never {},
    };
    let json = WaitJson {
        schema: "p2psync.wait/1",
        condition: awaited.as_str(),
        met: true,
        waited_ms: u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX),
        verified: answer.verified,
    };
    ui.answer(&json, || answer.text)
}

/// What is waited for, and where.
struct Wait<'s> {
    daemon: &'s Daemon,
    awaited: Awaited,
    quick: bool,
    deadline: Option<Instant>,
    /// What it hangs on now, for people.
    missing: RefCell<String>,
}

impl Wait<'_> {
    async fn until_over(&self, start: Instant) -> Result<Met, Failure> {
        let met = self.until_met();
        let Some(deadline) = self.deadline else {
            return met.await;
        };
        match tokio::time::timeout_at(deadline, met).await {
            Ok(result) => result,
            Err(_) => Err(self.time_is_up(start).await),
        }
    }

    /// Reports the missing condition until the wait is over.
    async fn report_missing(&self, err: &mut dyn Write) -> Infallible {
        let mut reported = String::new();
        tokio::time::sleep(SILENCE).await;
        loop {
            let missing = self.missing.borrow().clone();
            if missing != reported {
                // Nothing is left to do if stderr is gone.
                let _ = writeln!(err, "Waiting: {missing}");
                reported = missing;
            }
            tokio::time::sleep(match self.awaited {
                Awaited::InSync | Awaited::Connected => SILENCE,
                // It counts what is left, and so changes all the time.
                Awaited::Others | Awaited::Vault => REMINDER,
            })
            .await;
        }
    }

    async fn until_met(&self) -> Result<Met, Failure> {
        loop {
            let failure = match self.watch().await {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            let can_change = failure.exit == Exit::Unavailable || failure.reason == reason::VAULT_OFFLINE;
            if !can_change || self.deadline.is_none() {
                return Err(failure);
            }
            self.missing.replace(prose(&failure.message));
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn watch(&self) -> Result<Met, Failure> {
        // Anew each time: the daemon that is waited for may make another of the sockets that are looked for.
        let patience = self.deadline.map_or(client::CONNECT_PATIENCE, |_| Duration::ZERO);
        let channel = self.daemon.reach(&client::Purpose::ONE_FOLDER, patience).await?;
        let condition = match self.awaited {
            Awaited::Others => return others::wait(channel, self.quick, &self.missing).await,
            Awaited::Vault => return Box::pin(vault::wait(channel, &self.missing)).await,
            Awaited::Connected => Condition::Connected,
            Awaited::InSync => {
                // The state does not show changes that the watcher or a member has yet to deliver.
                state::watch(channel.clone(), Condition::InSync, &self.missing).await?;
                let request = v1::SettleRequest {
                    until_synced: true,
                    scan: false,
                };
                daemon::settle(channel.clone(), request, &self.missing).await?;
                Condition::InSync
            }
        };
        let text = state::watch(channel, condition, &self.missing).await?;
        let text = text.ok_or_else(Failure::stream_ended)?;
        Ok(Met { text, verified: None })
    }

    /// Says what was waited for in vain: if nobody answers even then, that it is the daemon.
    async fn time_is_up(&self, start: Instant) -> Failure {
        if let Err(failure) = self
            .daemon
            .reach(&client::Purpose::ONE_FOLDER, Duration::ZERO)
            .await
        {
            return failure;
        }
        let waited = start.elapsed().as_secs_f32();
        let (text, hint) = match self.awaited {
            Awaited::InSync | Awaited::Connected => (
                format!(
                    "Still not {} after {waited:.1}s",
                    self.awaited.as_str().replace('-', " ")
                ),
                format!("for details: {SYNCCTL} status"),
            ),
            Awaited::Vault => (
                format!(
                    "The backup is still not complete after {waited:.1}s: {}",
                    self.missing.borrow()
                ),
                format!("for details: {SYNCCTL} vault status"),
            ),
            Awaited::Others => (
                format!(
                    "Other devices are still not up to date after {waited:.1}s: {}",
                    self.missing.borrow()
                ),
                format!("watch the transfers: {SYNCCTL} progress --follow"),
            ),
        };
        Failure::new(Exit::TempFail, "TIMEOUT", text).hint(hint)
    }
}
