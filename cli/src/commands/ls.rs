//! `syncctl ls`. Each page is written as it arrives, so memory does not grow with the listing.

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::choose_service_client::ChooseServiceClient;
use serde::Serialize;

use crate::args::LsArgs;
use crate::client::{Daemon, MAX_RESPONSE, place, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, escape, size, to_json, when};
use crate::ui::Ui;
use crate::view::lock::{OneJson, one};
use crate::view::{DeviceJson, device_text};

#[derive(Debug, Serialize)]
struct EntryJson {
    #[serde(flatten)]
    path: JsonPath,
    kind: &'static str,
    size: Option<u64>,
    mtime_ns: i64,
    place: &'static str,
    lock: Option<OneJson>,
    deleted: Option<DeletionJson>,
}

#[derive(Debug, Serialize)]
struct DeletionJson {
    by: Option<DeviceJson>,
    time: Option<String>,
    version: String,
}

/// Writes the rows of a table, or the entries of one line of JSON.
struct Rows<'r, 'u> {
    ui: &'r mut Ui<'u>,
    /// The directory that is listed.
    dir: &'r [u8],
    heading: String,
    count: usize,
}

impl Rows<'_, '_> {
    /// `columns` come before the name.
    fn row(
        &mut self,
        file: &v1::ListedFile,
        columns: &str,
        json: impl FnOnce(EntryJson) -> EntryJson,
    ) -> Result<String, Stop> {
        self.count += 1;
        if self.ui.json {
            let start = if self.count == 1 { JSON_START } else { "," };
            let entry = to_json(&json(entry(file)))
                .map_err(|e| Failure::new(Exit::Software, "INTERNAL", format!("Cannot write JSON: {e}")))?;
            return Ok(format!("{start}{}", entry.trim_end()));
        }
        let below = file
            .path
            .strip_prefix(self.dir)
            .and_then(|rest| rest.strip_prefix(b"/"));
        let slash = if file.kind() == v1::VersionKind::Directory {
            "/"
        } else {
            ""
        };
        let bytes = file.bytes.map_or_else(|| "-".to_owned(), size);
        let (heading, name) = (
            std::mem::take(&mut self.heading),
            escape(below.unwrap_or(&file.path)),
        );
        Ok(format!("{heading}{bytes:>10}  {columns}  {name}{slash}\n"))
    }

    fn end(self) -> Result<(), Stop> {
        match (self.ui.json, self.count) {
            (true, 0) => self.ui.bytes(format!("{JSON_START}]}}\n").as_bytes()),
            (true, _) => self.ui.bytes(b"]}\n"),
            (false, _) => Ok(()),
        }
    }
}

const JSON_START: &str = r#"{"schema":"p2psync.ls/1","entries":["#;

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, args: LsArgs) -> Result<(), Stop> {
    let path = place::of(daemon, &args.path.unwrap_or_else(|| ".".into())).await?;
    let mut client =
        ChooseServiceClient::new(daemon.channel().await?).max_decoding_message_size(MAX_RESPONSE);
    let mut rows = Rows {
        ui,
        dir: &path,
        heading: String::new(),
        count: 0,
    };
    if args.deleted {
        let pages = client
            .list_deleted(v1::ListDeletedRequest { path: path.clone() })
            .await?;
        list_deleted(pages.into_inner(), &mut rows).await?;
    } else {
        let request = v1::ListFilesRequest {
            path: path.clone(),
            recursive: args.recursive,
        };
        let mut locks = queries::locks(daemon).await?.locks;
        // Every save takes a short lock of its own.
        locks.retain(|lock| !lock.is_automatic() || lock.until.is_some());
        list(client.list_files(request).await?.into_inner(), &locks, &mut rows).await?;
    }
    rows.end()
}

async fn list(
    mut pages: tonic::Streaming<v1::ListFilesResponse>,
    locks: &[v1::Lock],
    rows: &mut Rows<'_, '_>,
) -> Result<(), Stop> {
    let holder = |lock: &v1::Lock| match &lock.holder {
        Some(device) if !lock.mine => device_text(device),
        _ => "this device".to_owned(),
    };
    let width = locks
        .iter()
        .map(|lock| holder(lock).chars().count())
        .fold(4, usize::max);
    rows.heading = format!("{:>10}  {:9}  {:width$}  NAME\n", "SIZE", "PLACE", "LOCK");
    while let Some(page) = rows.ui.next(&mut pages).await? {
        let mut text = String::new();
        for file in &page.files {
            let covers = |locked: &v1::LockedPath| {
                let rest = file.path.strip_prefix(&locked.path[..]);
                rest.is_some_and(|rest| rest.is_empty() || (locked.directory && rest.starts_with(b"/")))
            };
            let lock = locks.iter().find(|lock| lock.paths.iter().any(covers));
            let by = lock.map_or_else(|| "-".to_owned(), holder);
            let json = |entry| EntryJson {
                lock: lock.cloned().map(one),
                ..entry
            };
            text += &rows.row(
                file,
                &format!("{:9}  {by:width$}", place_name(file.place())),
                json,
            )?;
        }
        rows.ui.bytes(text.as_bytes())?;
    }
    Ok(())
}

async fn list_deleted(
    mut pages: tonic::Streaming<v1::ListDeletedResponse>,
    rows: &mut Rows<'_, '_>,
) -> Result<(), Stop> {
    rows.heading = format!("{:>10}  {:19}  {:20}  NAME\n", "SIZE", "DELETED", "BY");
    while let Some(page) = rows.ui.next(&mut pages).await? {
        let mut text = String::new();
        for v1::DeletedFile {
            file,
            by,
            time,
            version,
        } in page.files
        {
            let (at, device) = (time.map(when::local), by.as_ref().map(device_text));
            let columns = format!("{:19}  {:20}", at.unwrap_or_default(), device.unwrap_or_default());
            let deleted = Some(DeletionJson {
                by: by.map(DeviceJson::from),
                time: time.map(|time| time.to_string()),
                version,
            });
            text += &rows.row(&file.unwrap_or_default(), &columns, |entry| EntryJson {
                deleted,
                ..entry
            })?;
        }
        rows.ui.bytes(text.as_bytes())?;
    }
    match rows.count {
        _ if rows.ui.json => {}
        0 => rows.ui.note("No deleted files can be restored here"),
        _ => rows.ui.note(&format!("To get one back: {SYNCCTL} restore PATH")),
    }
    Ok(())
}

fn entry(file: &v1::ListedFile) -> EntryJson {
    EntryJson {
        path: JsonPath::new(&file.path),
        kind: match file.kind() {
            v1::VersionKind::Directory => "directory",
            v1::VersionKind::Link => "link",
            _ => "file",
        },
        size: file.bytes,
        mtime_ns: file.mtime_ns,
        place: place_name(file.place()),
        lock: None,
        deleted: None,
    }
}

const fn place_name(place: v1::Place) -> &'static str {
    match place {
        v1::Place::Unspecified => "unknown",
        v1::Place::Pinned => "pinned",
        v1::Place::Here => "here",
        v1::Place::Partly => "partly",
        v1::Place::Elsewhere => "elsewhere",
    }
}
