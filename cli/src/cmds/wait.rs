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
use crate::args::{Awaited, Global};
use crate::client::{self, Environment};
use crate::exit::{Exit, Failure};
use crate::output::{Output, Stop, prose};
use crate::progress::{Block, is_visible, show, show_vault};
use crate::{Keyboard, Session};

/// Between two tries while the daemon restarts.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// The time after which the missing condition is shown.
const SILENCE: Duration = Duration::from_secs(1);
/// The time between two such reports, if it has changed.
const REMINDER: Duration = Duration::from_secs(30);

#[derive(Debug, Serialize)]
struct Json {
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

pub(crate) async fn run(
    session: &mut Session<'_>,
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
    if !is_visible(session) {
        return until(session, awaited, quick, deadline).await;
    }
    // Its output follows once the live lines are erased; these show the missing condition.
    let (mut out, mut err) = (Vec::<u8>::new(), io::sink());
    let mut inner = Session {
        global: session.global.clone(),
        path: None,
        ambiguity: session.ambiguity,
        environment: session.environment,
        input: Keyboard {
            reader: &mut io::empty(),
            is_terminal: false,
        },
        out: Output {
            folder: session.out.folder.clone(),
            writer: &mut out,
            json: false,
            is_terminal: session.out.is_terminal,
            pipe: None,
        },
        err: &mut err,
    };
    let mut block = Block::default();
    let live = async {
        match awaited {
            Awaited::Vault => show_vault(&session.global, session.environment, &mut block).await,
            _ => show(&session.global, session.environment, &mut block).await,
        }
    };
    let result = tokio::select! {
        result = until(&mut inner, awaited, quick, deadline) => result,
        never = live => match never {},
    };
    let _ = io::stderr().write_all(block.clear().as_bytes());
    session.out.bytes(&out)?;
    result
}

/// Waits; a daemon that is not there yet, or restarts meanwhile, is waited for as well if there is a deadline.
async fn until(
    session: &mut Session<'_>,
    awaited: Awaited,
    quick: bool,
    deadline: Option<Instant>,
) -> Result<(), Stop> {
    let start = Instant::now();
    let wait = Wait {
        global: &session.global,
        environment: session.environment,
        awaited,
        quick,
        deadline,
        missing: RefCell::default(),
    };
    // With JSON only errors go to stderr.
    let notes: &mut dyn Write = if session.out.json {
        &mut io::sink()
    } else {
        &mut *session.err
    };
    let answer = tokio::select! {
        result = wait.until_over(start) => result?,
        never = wait.report_missing(notes) => match never {},
    };
    let json = Json {
        schema: "p2psync.wait/1",
        condition: awaited.as_str(),
        met: true,
        waited_ms: u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX),
        verified: answer.verified,
    };
    session.out.answer(&json, || answer.text)
}

/// What is waited for, and where.
struct Wait<'s> {
    global: &'s Global,
    environment: &'s Environment,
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
        let channel = client::reach(
            self.global,
            &client::Purpose::ONE_FOLDER,
            self.environment,
            patience,
        )
        .await?;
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
        if let Err(failure) = client::reach(
            self.global,
            &client::Purpose::ONE_FOLDER,
            self.environment,
            Duration::ZERO,
        )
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
                "for details: syncctl status",
            ),
            Awaited::Vault => (
                format!(
                    "The backup is still not complete after {waited:.1}s: {}",
                    self.missing.borrow()
                ),
                "for details: syncctl vault status",
            ),
            Awaited::Others => (
                format!(
                    "Other devices are still not up to date after {waited:.1}s: {}",
                    self.missing.borrow()
                ),
                "watch the transfers: syncctl progress --follow",
            ),
        };
        Failure::new(Exit::TempFail, "TIMEOUT", text).hint(hint)
    }
}
