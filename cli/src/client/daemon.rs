//! Connects to the daemon, and makes calls with a time limit.

use std::path::PathBuf;
use std::time::Duration;

use tokio::time::Instant;

use super::discovery::{NOT_RUNNING, reach_once};
use super::{
    Ambiguity, CONNECT_PATIENCE, CONNECT_PAUSE, Channel, Client, Environment, LedgerClient, MAX_RESPONSE,
    Purpose,
};
use crate::args::Global;
use crate::exit::{Exit, Failure, Stop};

/// The default time-out of a call.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The daemon and the folder that a command line selects. Each call connects again.
#[derive(Debug, Clone)]
pub(crate) struct Daemon {
    pub(crate) global: Global,
    pub(crate) environment: Environment,
    /// The first path argument, which may select the folder.
    pub(crate) path: Option<PathBuf>,
    pub(crate) ambiguity: Ambiguity,
}

impl Daemon {
    /// Returns a copy that selects the folder with this name.
    pub(crate) fn in_folder(&self, name: &str) -> Self {
        let mut daemon = self.clone();
        daemon.global.folder = Some(name.to_owned());
        daemon
    }

    /// Connects to the daemon.
    pub(crate) async fn client(&self) -> Result<Client, Failure> {
        Ok(Client::new(self.channel().await?).max_decoding_message_size(MAX_RESPONSE))
    }

    /// Connects to the daemon, to ask about the ledger.
    pub(crate) async fn ledger(&self) -> Result<LedgerClient, Failure> {
        Ok(LedgerClient::new(self.channel().await?).max_decoding_message_size(MAX_RESPONSE))
    }

    /// Connects to the daemon, with the command's folder selected.
    pub(crate) async fn channel(&self) -> Result<Channel, Failure> {
        self.connect(self.ambiguity).await
    }

    pub(crate) async fn connect(&self, ambiguity: Ambiguity) -> Result<Channel, Failure> {
        let path = self.path.clone();
        self.reach_soon(&Purpose::Folder { path, ambiguity }).await
    }

    /// Connects to the daemon as a whole.
    pub(crate) async fn device_channel(&self) -> Result<Channel, Failure> {
        self.reach_soon(&Purpose::Device).await
    }

    async fn reach_soon(&self, wanted: &Purpose) -> Result<Channel, Failure> {
        let patience = (self.timeout(CALL_TIMEOUT) / 2).min(CONNECT_PATIENCE);
        self.reach(wanted, patience).await
    }

    /// Connects and calls `ControlService`, within `timeout` unless `--timeout` sets another.
    pub(crate) async fn call<T>(
        &self,
        timeout: Duration,
        call: impl AsyncFnOnce(Client) -> Result<tonic::Response<T>, tonic::Status>,
    ) -> Result<T, Failure> {
        self.in_time(timeout, async {
            Ok(call(self.client().await?).await?.into_inner())
        })
        .await
    }

    /// Makes a call of any of the daemon's services, as [`call`](Self::call) does.
    pub(crate) async fn call_on<T>(
        &self,
        timeout: Duration,
        call: impl AsyncFnOnce(Channel) -> Result<tonic::Response<T>, tonic::Status>,
    ) -> Result<T, Failure> {
        self.in_time(timeout, async {
            Ok(call(self.channel().await?).await?.into_inner())
        })
        .await
    }

    /// Like [`call`](Self::call), for the ledger.
    pub(crate) async fn ask_ledger<T>(
        &self,
        timeout: Duration,
        call: impl AsyncFnOnce(LedgerClient) -> Result<tonic::Response<T>, tonic::Status>,
    ) -> Result<T, Failure> {
        self.in_time(timeout, async {
            Ok(call(self.ledger().await?).await?.into_inner())
        })
        .await
    }

    pub(crate) async fn in_time<T>(
        &self,
        timeout: Duration,
        answer: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let timeout = self.timeout(timeout);
        match tokio::time::timeout(timeout, answer).await {
            Ok(result) => result,
            Err(_) => Err(time_is_up(timeout)),
        }
    }

    /// Connects to the right daemon, and retries for `patience` while it is not running.
    pub(crate) async fn reach(&self, wanted: &Purpose, patience: Duration) -> Result<Channel, Failure> {
        let deadline = Instant::now() + patience;
        loop {
            match reach_once(&self.global, wanted, &self.environment).await {
                Err(failure)
                    if failure.reason == NOT_RUNNING && Instant::now() + CONNECT_PAUSE <= deadline =>
                {
                    tokio::time::sleep(CONNECT_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    /// Returns the value of `--timeout`, or else a default.
    pub(crate) fn timeout(&self, default: Duration) -> Duration {
        self.global.timeout.unwrap_or(default)
    }
}

/// Returns the failure of a call that took too long.
pub(crate) fn time_is_up(timeout: Duration) -> Failure {
    Failure::new(
        Exit::TempFail,
        "TIMEOUT",
        format!("The daemon did not respond within {timeout:?}"),
    )
    .hint("allow more time: --timeout 60s")
}

/// Runs an endless command, until the time-out that the user has set.
pub(crate) async fn within(
    timeout: Option<Duration>,
    endless: impl Future<Output = Result<(), Stop>>,
) -> Result<(), Stop> {
    let Some(timeout) = timeout else {
        return endless.await;
    };
    let is_over =
        |_| Err(Failure::new(Exit::TempFail, "TIMEOUT", format!("Timed out after {timeout:?}")).into());
    tokio::time::timeout(timeout, endless)
        .await
        .unwrap_or_else(is_over)
}
