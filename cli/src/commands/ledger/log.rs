//! `syncctl log` and `syncctl ledger log`.

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::follow_events_response::Change;
use serde::Serialize;

use super::event::{EventJson, end_of_burst, heading, lines, name_unlocked, summarized};
use crate::args::LogArgs;
use crate::client::{CALL_TIMEOUT, Daemon, LedgerClient, place};
use crate::exit::{Failure, Stop};
use crate::text::layout::table;
use crate::ui::Ui;

/// Events shown by default.
const DEFAULT_LIMIT: u32 = 100;
/// Events shown before those that arrive.
const DEFAULT_BEFORE: u32 = 10;
/// Events in one answer, at most.
const PAGE: u32 = 1_000;
/// All items that an event can have.
const ALL_ITEMS: u32 = 4_096;

#[derive(Debug, Serialize)]
struct LogJson {
    schema: &'static str,
    group: String,
    events: Vec<EventJson>,
    more: bool,
}

#[derive(Debug, Serialize)]
struct LogRow {
    schema: &'static str,
    event: EventJson,
}

/// What several pages add up to.
struct Listed {
    group: String,
    events: Vec<v1::Event>,
    /// Empty after the last event.
    next_page_token: String,
    more: bool,
}

pub(super) async fn list(daemon: &Daemon, ui: &mut Ui<'_>, args: LogArgs) -> Result<(), Stop> {
    let path = match &args.path {
        Some(path) => place::of(daemon, path).await?,
        None => Vec::new(),
    };
    let order = if args.by_arrival {
        v1::EventOrder::Arrival
    } else {
        v1::EventOrder::Clock
    };
    let request = v1::ListEventsRequest {
        path,
        device: args.device.unwrap_or_default(),
        since: args.since.map(Into::into),
        order: order.into(),
        oldest_first: args.oldest_first,
        brief: !ui.json && !args.all,
        max_items: if ui.json { 0 } else { ALL_ITEMS },
        ..Default::default()
    };
    let mut listed = pages(daemon, request.clone(), args.limit.unwrap_or(DEFAULT_LIMIT)).await?;
    if request.brief && args.path.is_none() {
        finish_last_burst(daemon, request, &mut listed).await?;
    }
    let json = LogJson {
        schema: "p2psync.ledger_log/1",
        group: listed.group.clone(),
        events: listed.events.iter().map(EventJson::of).collect(),
        more: listed.more,
    };
    if !args.all {
        name_unlocked(&mut listed.events);
    }
    ui.answer(&json, || render(&listed, args.all, args.path.is_some()))
}

/// Asks for pages until there are enough events.
async fn pages(daemon: &Daemon, mut request: v1::ListEventsRequest, limit: u32) -> Result<Listed, Failure> {
    let mut listed = Listed {
        group: String::new(),
        events: Vec::new(),
        next_page_token: String::new(),
        more: false,
    };
    loop {
        let left = limit.saturating_sub(u32::try_from(listed.events.len()).unwrap_or(u32::MAX));
        if left == 0 {
            return Ok(listed);
        }
        request.page_size = i32::try_from(left.min(PAGE)).unwrap_or(i32::MAX);
        let call = async |mut client: LedgerClient| client.list_events(request.clone()).await;
        let page = daemon.ask_ledger(CALL_TIMEOUT, call).await?;
        listed.group = page.group_id;
        listed.events.extend(page.events);
        listed.more = !page.next_page_token.is_empty();
        listed.next_page_token.clone_from(&page.next_page_token);
        if !listed.more {
            return Ok(listed);
        }
        request.page_token = page.next_page_token;
    }
}

/// Adds the rest of the last burst, so that its row counts all of it.
async fn finish_last_burst(
    daemon: &Daemon,
    mut request: v1::ListEventsRequest,
    listed: &mut Listed,
) -> Result<(), Failure> {
    let (wanted, mut count) = (listed.events.len(), 1);
    while listed.more {
        request.page_token = listed.next_page_token.clone();
        let next = pages(daemon, request.clone(), count).await?;
        listed.events.extend(next.events);
        (listed.next_page_token, listed.more) = (next.next_page_token, next.more);
        let end = end_of_burst(&listed.events, wanted);
        if end < listed.events.len() {
            listed.events.truncate(end);
            listed.more = true;
            break;
        }
        count = count.saturating_mul(2);
    }
    Ok(())
}

fn render(listed: &Listed, all: bool, has_path: bool) -> String {
    let (mut rows, has_summary) = if all || has_path {
        (
            listed.events.iter().flat_map(|event| lines(event, all)).collect(),
            false,
        )
    } else {
        summarized(&listed.events)
    };
    rows.insert(0, heading(all));
    let mut text = table(&rows);
    if has_summary {
        text.push_str("For every change and event ID, use --all\n");
    }
    if listed.more {
        text.push_str("For more events, use -n N\n");
    }
    text
}

/// Shows the last events, and then those that arrive.
pub(super) async fn follow(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    limit: Option<u32>,
    all: bool,
) -> Result<(), Stop> {
    let brief = !ui.json && !all;
    let mut client = daemon.ledger().await?;
    let request = v1::FollowEventsRequest {
        brief,
        ..Default::default()
    };
    let mut stream = client.follow_events(request).await?.into_inner();
    loop {
        let message = ui.next(&mut stream).await?;
        match message.map(|message| message.change) {
            None => return Err(Failure::stream_ended().into()),
            Some(Some(Change::Started(started))) => {
                let before = before(daemon, limit.unwrap_or(DEFAULT_BEFORE), brief).await?;
                // What arrived since the stream began comes with it.
                let before = before
                    .iter()
                    .rev()
                    .filter(|event| event.arrival <= started.arrival);
                for event in before {
                    show(ui, event, all)?;
                }
            }
            Some(Some(Change::Event(event))) => show(ui, &event, all)?,
            Some(Some(Change::Heartbeat(_)) | None) => {}
        }
    }
}

/// Returns the last events that arrived, the last first.
async fn before(daemon: &Daemon, limit: u32, brief: bool) -> Result<Vec<v1::Event>, Failure> {
    let request = v1::ListEventsRequest {
        order: v1::EventOrder::Arrival.into(),
        brief,
        ..Default::default()
    };
    Ok(pages(daemon, request, limit).await?.events)
}

fn show(ui: &mut Ui<'_>, event: &v1::Event, all: bool) -> Result<(), Stop> {
    let line = LogRow {
        schema: "p2psync.ledger_event/1",
        event: EventJson::of(event),
    };
    ui.answer(&line, || table(&lines(event, all)))
}
