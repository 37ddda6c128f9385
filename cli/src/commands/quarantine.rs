//! `syncctl quarantine`.

use std::ffi::OsString;
use std::time::Duration;

use p2p_sync_proto::{reason, v1};
use serde::Serialize;

use crate::args::QuarantineCommand;
use crate::client::{CALL_TIMEOUT, Channel, Daemon, MAX_RESPONSE, Quarantine, place, time_is_up};
use crate::exit::{Failure, Stop};
use crate::text::layout::table;
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, counted, escape, size};
use crate::ui::Ui;
use crate::ui::confirm::confirm;
use crate::view::version::{VersionJson, author, size_or_kind, stored, time};

/// Versions asked for at once.
const PAGE: i32 = 1_000;

#[derive(Debug, Serialize)]
struct QuarantineJson<'a> {
    schema: &'static str,
    items: Vec<ItemJson<'a>>,
}

#[derive(Debug, Serialize)]
struct ItemJson<'a> {
    #[serde(flatten)]
    path: JsonPath,
    event: &'a str,
    version: Option<VersionJson>,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, command: QuarantineCommand) -> Result<(), Stop> {
    match command {
        QuarantineCommand::List => list(daemon, ui).await,
        QuarantineCommand::Accept { path, version } => accept(daemon, ui, path, version).await,
        QuarantineCommand::Drop { path, version, yes } => drop(daemon, ui, path, version, yes).await,
    }
}

async fn list(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let mut items = Vec::new();
    let mut page_token = String::new();
    loop {
        let request = v1::ListQuarantineRequest {
            page_size: PAGE,
            page_token,
        };
        let call = async |channel: Channel| {
            Quarantine::new(channel)
                .max_decoding_message_size(MAX_RESPONSE)
                .list_quarantine(request)
                .await
        };
        let mut page = daemon.call_on(CALL_TIMEOUT, call).await?;
        items.append(&mut page.items);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    let json = QuarantineJson {
        schema: "p2psync.quarantine/1",
        items: items.iter().map(item).collect(),
    };
    ui.answer(&json, || render(&items))
}

fn item(item: &v1::Quarantined) -> ItemJson<'_> {
    ItemJson {
        path: JsonPath::new(&item.path),
        event: &item.event,
        version: item.version.as_ref().map(VersionJson::of),
    }
}

fn render(items: &[v1::Quarantined]) -> String {
    if items.is_empty() {
        return "No quarantined files".to_owned();
    }
    let heading = ["VERSION", "TIME", "AUTHOR", "SIZE", "STORED", "PATH"];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    rows.extend(items.iter().map(row));
    table(&rows)
}

fn row(item: &v1::Quarantined) -> Vec<String> {
    let version = item.version.clone().unwrap_or_default();
    vec![
        version.id.clone(),
        time(&version),
        author(&version),
        size_or_kind(&version),
        stored(&version).to_owned(),
        escape(&item.path),
    ]
}

async fn accept(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    path: OsString,
    version: Option<String>,
) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct AcceptedJson {
        schema: &'static str,
        #[serde(flatten)]
        path: JsonPath,
        version: Option<VersionJson>,
        unchanged: bool,
        held: u64,
    }
    let again = place::again(&path);
    let path = place::of(daemon, &path).await?;
    let request = v1::AcceptQuarantinedRequest {
        path: path.clone(),
        version,
    };
    let limit = daemon.global.timeout;
    let accept = async {
        let mut service = Quarantine::new(daemon.channel().await?);
        Ok::<_, Failure>(service.accept_quarantined(request).await?.into_inner())
    };
    let done = patiently(limit, accept).await?;
    let json = AcceptedJson {
        schema: "p2psync.quarantine-accept/1",
        path: JsonPath::new(&path),
        version: done.version.as_ref().map(VersionJson::of),
        unchanged: done.unchanged,
        held: done.held,
    };
    ui.answer(&json, || {
        let version = done.version.clone().unwrap_or_default();
        let path = escape(&path);
        if done.held > 1 || done.version.is_none() {
            return format!("Accepted {}", counted(done.held, "entry", "entries"));
        }
        if done.unchanged {
            return format!("{path} is already at version {}", version.id);
        }
        format!(
            "Accepted version {} of {path} ({}, {})\n\
             Earlier versions are kept: {SYNCCTL} history {again}",
            version.id,
            time(&version),
            author(&version),
        )
    })
}

async fn drop(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    path: OsString,
    version: Option<String>,
    yes: bool,
) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct DroppedJson {
        schema: &'static str,
        #[serde(flatten)]
        path: JsonPath,
        versions: Vec<VersionJson>,
        files: u64,
        bytes: u64,
        held: u64,
    }
    let path = place::of(daemon, &path).await?;
    let name = escape(&path);
    let what = version.as_ref().map_or_else(
        || format!("all quarantined versions of {name}"),
        |id| format!("version {} of {name}", escape(id.as_bytes())),
    );
    let question = match path.is_empty() {
        true => "Replace all held files of the folder with the group's versions?".to_owned(),
        false => format!("Permanently delete {what} from this device?"),
    };
    confirm(ui, yes, &question)?;
    let request = v1::DropQuarantinedRequest {
        path: path.clone(),
        version,
    };
    let limit = daemon.global.timeout;
    let call = async {
        let mut service = Quarantine::new(daemon.channel().await?).max_decoding_message_size(MAX_RESPONSE);
        Ok(service.drop_quarantined(request).await?.into_inner())
    };
    let done = patiently(limit, call).await?;
    let json = DroppedJson {
        schema: "p2psync.quarantine-drop/1",
        path: JsonPath::new(&path),
        versions: done.versions.iter().map(VersionJson::of).collect(),
        files: done.files,
        bytes: done.bytes,
        held: done.held,
    };
    ui.answer(&json, || {
        if done.held > 0 {
            return format!(
                "Reverting {}, which the quarantine keeps; to wait: {SYNCCTL} wait --for in-sync",
                counted(done.held, "held entry", "held entries")
            );
        }
        format!(
            "Dropped {} of {name}; deleted {} ({})",
            counted(done.versions.len() as u64, "version", "versions"),
            counted(done.files, "file", "files"),
            size(done.bytes)
        )
    })
}

/// Awaits a decision for as long as the user allows: it may need bytes from another device, or concern many files.
async fn patiently<T>(
    limit: Option<Duration>,
    call: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let done = match limit {
        Some(limit) => (tokio::time::timeout(limit, call).await).unwrap_or_else(|_| Err(time_is_up(limit))),
        None => call.await,
    };
    done.map_err(advise)
}

fn advise(failure: Failure) -> Failure {
    match failure.reason.as_str() {
        reason::NO_SUCH_VERSION => failure.hint(format!("list quarantined files: {SYNCCTL} quarantine list")),
        reason::ROLE_TOO_LOW => failure.hint(format!(
            "use a device with write access to this path: {SYNCCTL} member list"
        )),
        _ => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_in_quarantine_is_one_line_each_whatever_it_is_called() {
        let version = v1::PathVersion {
            id: "3f2a0b0c-17-0".into(),
            time: Some(prost_types::Timestamp { seconds: 5, nanos: 7 }),
            author: Some(v1::Device {
                id: "0b".repeat(8),
                ..Default::default()
            }),
            kind: v1::VersionKind::File.into(),
            size: 2048,
            at_hand: v1::AtHand::No.into(),
            ..Default::default()
        };
        let item = v1::Quarantined {
            path: b"a\nb".to_vec(),
            version: Some(version),
            event: "5a".repeat(32),
        };
        assert_eq!(
            render(&[item]),
            "VERSION        TIME              AUTHOR    SIZE     STORED  PATH\n\
             3f2a0b0c-17-0  1970-01-01 00:00  0b0b0b0b  2.0 KiB  no      a\\x0ab\n"
        );
        assert_eq!(render(&[]), "No quarantined files");
    }
}
