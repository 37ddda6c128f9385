//! Ledger RPCs.

mod convert;
mod items;

use std::time::SystemTime;

use p2p_sync_core::ids::{DeviceId, GroupId, ShortId};
use p2p_sync_folder::clock;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::follow_events_response::Change;
use p2p_sync_proto::v1::ledger_service_server::LedgerService;
use tokio::sync::{mpsc, watch as latest};
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use self::convert::token;
use self::items::Shown;
use super::client::LoopClient;
use super::history::{Reply, STREAM_QUEUE};
use super::service::Rpcs;
use super::status::{bad_argument, from_error};
use crate::sync::api::ledger::{EventRef, FollowPart, JudgedEvent, LedgerOrder, LedgerQuery, ProveTarget};
use crate::sync::api::{ControlError, StatusSnapshot};

/// Events in one answer by default.
const DEFAULT_PAGE: usize = 100;
/// Events in one answer.
const MAX_PAGE: usize = 1_000;
/// Items shown of an event in a list by default.
const DEFAULT_ITEMS: usize = 10;
/// Items shown of an event in a list: all that it can have.
const MAX_ITEMS: usize = p2p_sync_core::ledger::MAX_ITEMS;
/// Digits of a device's id that name it, at least.
const MIN_DEVICE_DIGITS: usize = 4;
/// Digits of an event's id that name it, at least.
const MIN_EVENT_DIGITS: usize = 8;

#[tonic::async_trait]
impl LedgerService for Rpcs {
    type FollowEventsStream = Reply<v1::FollowEventsResponse>;
    type VerifyLedgerStream = Reply<v1::VerifyLedgerResponse>;

    async fn list_events(
        &self,
        request: Request<v1::ListEventsRequest>,
    ) -> Result<Response<v1::ListEventsResponse>, Status> {
        let request = request.into_inner();
        let query = query(&request, &self.client.status())?;
        let mut shown = Shown {
            items: items(request.max_items),
            path: query.path.clone(),
            bytes: request.with_bytes,
            brief: None,
        };
        let asked = query.clone();
        let (page, group) = self.client.ask(self.client.ledger()?.list(query)).await?;
        if request.brief {
            shown.brief = Some(self.client.ended_leases(&page.events).await);
        }
        let names = self.client.status().clone();
        let events = page.events.iter();
        let events = events.map(|event| convert::event(event, &shown, &names));
        let events = events.filter(|event| !request.brief || !is_empty(event));
        Ok(Response::new(v1::ListEventsResponse {
            events: events.collect(),
            next_page_token: page
                .next
                .map(|place| token::write(&asked, place))
                .unwrap_or_default(),
            group_id: group.to_hex(),
        }))
    }

    async fn follow_events(
        &self,
        request: Request<v1::FollowEventsRequest>,
    ) -> Result<Response<Self::FollowEventsStream>, Status> {
        let v1::FollowEventsRequest { max_items, brief } = request.into_inner();
        let shown = Shown {
            items: items(max_items),
            path: None,
            bytes: false,
            brief: None,
        };
        let (parts, inbox) = mpsc::channel(STREAM_QUEUE);
        self.client.ledger()?.follow(parts);
        let client = self.client.clone();
        let changes = pump(inbox, self.stopping.clone(), Ok).then(move |part| {
            let (client, mut shown) = (client.clone(), shown.clone());
            async move {
                let part = part?;
                if brief && let FollowPart::Event(event) = &part {
                    let event: &JudgedEvent = event;
                    shown.brief = Some(client.ended_leases(std::slice::from_ref(event)).await);
                }
                let names = client.status().clone();
                Ok::<_, Status>(convert::follow(part, &shown, &names))
            }
        });
        let mut seq = 0;
        let messages = changes
            .filter(move |change| !matches!(change, Ok(Change::Event(event)) if brief && is_empty(event)))
            .map(move |change| {
                seq += 1;
                change.map(|change| v1::FollowEventsResponse {
                    seq,
                    change: Some(change),
                })
            });
        Ok(Response::new(Box::pin(messages)))
    }

    async fn get_event(
        &self,
        request: Request<v1::GetEventRequest>,
    ) -> Result<Response<v1::GetEventResponse>, Status> {
        let (event, group) = self.client.event(&request.into_inner().event).await?;
        let names = self.client.status().clone();
        Ok(Response::new(v1::GetEventResponse {
            event: Some(convert::event(&event, &Shown::all(), &names)),
            group_id: group.to_hex(),
        }))
    }

    async fn verify_ledger(
        &self,
        request: Request<v1::VerifyLedgerRequest>,
    ) -> Result<Response<Self::VerifyLedgerStream>, Status> {
        let fast = request.into_inner().fast;
        let (steps, inbox) = mpsc::channel(STREAM_QUEUE);
        self.client.ledger()?.verify(fast, steps);
        let status = self.client.handle.status.clone();
        let convert = move |step| Ok(convert::verify(step, &status.borrow()));
        Ok(Response::new(pump(inbox, self.stopping.clone(), convert)))
    }

    async fn prove_item(
        &self,
        request: Request<v1::ProveItemRequest>,
    ) -> Result<Response<v1::ProveItemResponse>, Status> {
        use v1::prove_item_request::Target;
        let request = request.into_inner();
        let target = match request.target {
            Some(Target::Path(path)) => ProveTarget::Path(super::history::path(path)?),
            Some(Target::Event(event)) => {
                let event = event_ref(&event, &self.client.status())?;
                ProveTarget::Item(event, request.item)
            }
            None => {
                return Err(bad_argument("Specify an event or a path to prove"));
            }
        };
        let proven = self.client.ask(self.client.ledger()?.prove(target)).await?;
        Ok(Response::new(v1::ProveItemResponse {
            proof: proven.proof,
            group_id: proven.group.to_hex(),
            event_id: proven.event.to_hex(),
            item: proven.item,
        }))
    }
}

/// Passes the daemon's answers on to the caller, until either ends or the daemon stops.
fn pump<T: Send + 'static, M: Send + 'static>(
    mut inbox: mpsc::Receiver<Result<T, ControlError>>,
    mut stopping: latest::Receiver<bool>,
    mut convert: impl FnMut(T) -> Result<M, ControlError> + Send + 'static,
) -> Reply<M> {
    let (queue, messages) = mpsc::channel(STREAM_QUEUE);
    tokio::spawn(async move {
        loop {
            let part = tokio::select! {
                part = inbox.recv() => part,
                () = queue.closed() => return,
                _ = stopping.wait_for(|stop| *stop) => Some(Err(ControlError::Stopping)),
            };
            let Some(part) = part else { return };
            let message = part.and_then(&mut convert).map_err(|e| from_error(&e));
            let last = message.is_err();
            if queue.send(message).await.is_err() || last {
                return;
            }
        }
    });
    Box::pin(ReceiverStream::new(messages))
}

/// Returns whether an event has nothing to show once bookkeeping is omitted.
const fn is_empty(event: &v1::Event) -> bool {
    event.items_total == 0 && !event.void
}

fn items(wanted: u32) -> usize {
    match usize::try_from(wanted).unwrap_or(MAX_ITEMS) {
        0 => DEFAULT_ITEMS,
        wanted => wanted.min(MAX_ITEMS),
    }
}

/// Reads what is asked for.
fn query(request: &v1::ListEventsRequest, names: &StatusSnapshot) -> Result<LedgerQuery, Status> {
    let device = match request.device.as_str() {
        "" => None,
        text => Some(device(text, names)?),
    };
    let path = match request.path.as_slice() {
        [] => None,
        path => Some(super::history::path(path.to_vec())?),
    };
    let since = request.since.map(SystemTime::try_from).transpose();
    let since = since.map_err(|e| bad_argument(e.to_string()))?;
    let mut query = LedgerQuery {
        order: match request.order() {
            v1::EventOrder::Arrival => LedgerOrder::Arrival,
            v1::EventOrder::Clock | v1::EventOrder::Unspecified => LedgerOrder::Clock,
        },
        newest_first: !request.oldest_first,
        device,
        path,
        since_ms: since.map(clock::wall_ms),
        after: None,
        limit: match usize::try_from(request.page_size) {
            Ok(0) => DEFAULT_PAGE,
            Ok(size) => size.min(MAX_PAGE),
            Err(_) => return Err(bad_argument("The page size must be at least 1")),
        },
    };
    if !request.page_token.is_empty() {
        let place = token::read(&query, &request.page_token);
        let bad = || bad_argument("The page token does not match this query");
        query.after = Some(place.ok_or_else(bad)?);
    }
    Ok(query)
}

impl LoopClient {
    /// Finds an event by its name; returns it with the group of its ledger.
    pub(super) async fn event(&self, text: &str) -> Result<(JudgedEvent, GroupId), Status> {
        let event = event_ref(text, &self.status())?;
        self.ask(self.ledger()?.event(event)).await
    }
}

/// Reads the name of an event.
fn event_ref(text: &str, names: &StatusSnapshot) -> Result<EventRef, Status> {
    if let Some((device, seq)) = text.rsplit_once(':') {
        let seq = seq
            .parse()
            .map_err(|_| no_event(format!("Invalid event {text}: expected DEVICE:SEQ")))?;
        return Ok(EventRef::At(self::device(device, names)?, seq));
    }
    if text.len() < MIN_EVENT_DIGITS || !is_hex(text) {
        let text = format!(
            "Invalid event {text}: expected at least {MIN_EVENT_DIGITS} digits of its id, or DEVICE:SEQ"
        );
        return Err(no_event(text));
    }
    Ok(EventRef::Id(text.to_owned()))
}

/// Finds a device by its name or the first digits of its id. A whole id, or the half of it that the ledger names it by
/// in short, may also be that of a device which is no member any more.
fn device(text: &str, names: &StatusSnapshot) -> Result<ShortId, Status> {
    let engine = &names.engine;
    let own = engine.device.map(|id| (id, names.name.as_str()));
    let peers = engine.peers.iter();
    let all: Vec<(DeviceId, &str)> = own
        .into_iter()
        .chain(peers.map(|p| (p.device, p.name.as_str())))
        .collect();
    let digits = text.len() >= MIN_DEVICE_DIGITS && is_hex(text);
    let mut found: Vec<DeviceId> = all
        .iter()
        .filter(|(_, name)| *name == text)
        .map(|d| d.0)
        .collect();
    if found.is_empty() {
        let alike = all
            .iter()
            .filter(|(_, name)| name.to_lowercase() == text.to_lowercase());
        found = alike.map(|d| d.0).collect();
    }
    if found.is_empty() && digits {
        found = all.iter().map(|d| d.0).collect();
        found.retain(|id| id.to_hex().starts_with(text));
    }
    found.sort_unstable();
    found.dedup();
    match found.as_slice() {
        [one] => return Ok(one.short()),
        [_, _, ..] => {
            return Err(no_event(format!(
                "Several devices match {text}; use the device id"
            )));
        }
        [] => {}
    }
    let half = text.get(..2 * ShortId::LEN).filter(|_| digits);
    let known = half.and_then(|half| ShortId::from_hex(half).ok());
    known.ok_or_else(|| no_event(format!("No device name or id matches {text}")))
}

fn is_hex(text: &str) -> bool {
    text.bytes()
        .all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b))
}

fn no_event(text: String) -> Status {
    from_error(&ControlError::NoSuchEvent(text))
}

#[cfg(test)]
mod tests;
