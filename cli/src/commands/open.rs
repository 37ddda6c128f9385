//! `syncctl open`: opens the web UI.

use std::ffi::{OsStr, OsString};
use std::io;
use std::process::{Command, Stdio};
use std::time::Duration;

use p2p_sync_platform::ext::{CommandExt as _, OsStrExt as _};
use p2p_sync_proto::v1::page_service_client::PageServiceClient;
use p2p_sync_proto::{reason, v1};
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use serde::Serialize;

use crate::client::{Ambiguity, CALL_TIMEOUT, Daemon, folder_of, place, queries};
use crate::exit::Stop;
use crate::text::{escape, prose};
use crate::ui::Ui;

/// What opens an address on a Linux desktop.
const OPENER: &str = "xdg-open";
/// How long it may take to say that it found no browser. Some browsers keep it for as long as they run.
const PATIENCE: Duration = Duration::from_secs(2);
/// Between two looks whether it has ended.
const LOOK: Duration = Duration::from_millis(20);

#[derive(Debug, Serialize)]
struct OpenJson<'a> {
    schema: &'static str,
    url: &'a str,
    valid_seconds: Option<i64>,
}

pub(crate) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    path: Option<OsString>,
    print: bool,
) -> Result<(), Stop> {
    let target = match path {
        Some(path) => parameter(daemon, &path).await?,
        None => String::new(),
    };
    let call = async {
        // A request that names no folder opens the overview of all folders.
        let channel = match daemon.connect(Ambiguity::List).await {
            Err(failure) if failure.reason == reason::FOLDER_AMBIGUOUS => daemon.device_channel().await?,
            selected => selected?,
        };
        let request = v1::OpenPageRequest {};
        Ok(PageServiceClient::new(channel)
            .open_page(request)
            .await?
            .into_inner())
    };
    let mut page = daemon.in_time(CALL_TIMEOUT, call).await?;
    page.url += &target;
    let json = OpenJson {
        schema: "p2psync.open/1",
        url: &page.url,
        valid_seconds: page.valid_for.map(|time| time.seconds),
    };
    ui.answer(&json, || escape(page.url.as_bytes()))?;
    if !ui.json
        && let Ok(access) = queries::web_access(daemon).await
        && !access.problem.is_empty()
    {
        ui.warn(&prose(&access.problem));
    }
    if print {
        return Ok(());
    }
    if daemon.environment.runtime.uid == 0 {
        // Root's link works for any user, and every user can read the arguments of a process.
        ui.warn("not starting a browser as root; paste the link above into your browser");
    } else if let Err(error) = browse(&page.url).await {
        ui.warn(&format!(
            "cannot open a browser ({error}); paste the link above into your browser"
        ));
    }
    Ok(())
}

/// Returns the parameter that leads to an entry's history. A slash marks a directory.
async fn parameter(daemon: &Daemon, typed: &OsString) -> Result<String, Stop> {
    let mut path = place::of(daemon, typed).await?;
    let folder = folder_of(daemon.channel().await?, daemon.timeout(CALL_TIMEOUT)).await?;
    path.extend(folder.join(OsStr::from_bytes(&path)).is_dir().then_some(b'/'));
    Ok(format!("&path={}", percent_encode(&path, NON_ALPHANUMERIC)))
}

/// Has the desktop open an address. The browser outlives this program and its terminal.
async fn browse(url: &str) -> io::Result<()> {
    let mut opener = Command::new(OPENER)
        .arg(url)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
        .map_err(|error| io::Error::new(error.kind(), format!("{OPENER}: {error}")))?;
    let ended = async {
        loop {
            if let Some(status) = opener.try_wait()? {
                return Ok::<_, io::Error>(status);
            }
            tokio::time::sleep(LOOK).await;
        }
    };
    match tokio::time::timeout(PATIENCE, ended).await {
        Ok(Err(error)) => Err(error),
        Ok(Ok(status)) if !status.success() => Err(io::Error::other(format!("{OPENER} failed"))),
        _ => Ok(()),
    }
}
