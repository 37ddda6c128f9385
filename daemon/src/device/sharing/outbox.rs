//! Delivers queued offers and withdrawals once their recipients connect.
//!
//! The ledger decides what is due, so an invite may be revoked by any means or device. **A queued ticket is sent only while its
//! invite is open**, and only to a connected member of another folder.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use data_encoding::HEXLOWER;
use p2p_sync_core::engine::{InviteReport, MembersCommand, MembersReply, Reply};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ticket::{MAX_ADDRESSES, Ticket};
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use super::{PATIENCE, now_seconds, offer_of};
use crate::device::registry::SentOffer;
use crate::device::{Device, Folder, FolderError, locked};
use crate::sync::api::ControlError;
use p2p_sync_daemon_network::{OfferMessage, Reach, StreamOpener, is_relayed};

/// How often open offers are compared with the ledger and the connections.
pub(super) const INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(in crate::device) struct Outbox {
    /// Keeps a queued offer from overtaking the one that replaces it.
    pub(super) sending: Mutex<()>,
    /// Signals that an offer was sent or accepted.
    pub(super) added: watch::Sender<()>,
}

/// Runs until the device is dropped, and is idle while no offer is open.
pub(in crate::device) async fn run(weak: Weak<Device>) {
    let Some(mut added) = weak.upgrade().map(|device| device.outbox.added.subscribe()) else {
        return;
    };
    let mut rounds = BTreeMap::new();
    while let Some(device) = weak.upgrade() {
        let open = device.sent_offers();
        let deliveries = open.iter().map(|offer| async {
            let round = rounds.get(&offer.invite).map_or(1, |last| last + 1);
            let due = device.due(offer).await?;
            // Exponential backoff: an older release never takes a withdrawal.
            if u64::is_power_of_two(round) {
                device.deliver(offer, due).await;
            }
            Some((offer.invite.clone(), round))
        });
        rounds = futures::future::join_all(deliveries)
            .await
            .into_iter()
            .flatten()
            .collect();
        drop(device);
        if open.is_empty() {
            let _dropped = added.changed().await;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// A message for a connected device.
struct Due {
    to: DeviceId,
    opener: StreamOpener,
    message: OfferMessage,
}

impl Device {
    fn sent_offers(&self) -> Vec<SentOffer> {
        let mut sent = locked(&self.registry).contents().sent.clone();
        sent.retain(|it| it.expires_at > now_seconds());
        sent
    }

    /// Returns the unexpired offers, each with its recipient's name; empty if that is no longer a member of any folder.
    pub(in crate::device) fn recipients(&self) -> Vec<(SentOffer, String)> {
        let known = std::cell::LazyCell::new(|| self.known_devices());
        let named = |offer: SentOffer| {
            let found = DeviceId::from_hex(&offer.device)
                .ok()
                .and_then(|id| known.get(&id));
            (
                offer,
                found.map(|(peer, _)| peer.name.clone()).unwrap_or_default(),
            )
        };
        self.sent_offers().into_iter().map(named).collect()
    }

    /// Records an offer, which replaces the queued ones of that folder and device.
    pub(super) fn record_offer(&self, offer: SentOffer) -> Result<(), FolderError> {
        self.change_registry(|contents| {
            for older in &mut contents.sent {
                older
                    .queued
                    .take_if(|_| older.device == offer.device && older.state_dir == offer.state_dir);
            }
            contents.sent.push(offer);
            contents.sent.retain(|it| it.expires_at > now_seconds());
        })?;
        self.outbox.added.send_replace(());
        Ok(())
    }

    /// Ends the offers that a folder has sent or waits for. **Adding its directory again must not share it with a new device.**
    pub(in crate::device) async fn end_offers(&self, folder: &Folder) -> Result<(), FolderError> {
        let state = folder.plan.state_dir();
        let sent = self.sent_offers();
        let own = sent.iter().filter(|it| it.state_dir == state);
        futures::future::join_all(own.map(|it| revoke(folder, &it.invite))).await;
        self.change_registry(|contents| {
            for offer in contents.sent.iter_mut().filter(|it| it.state_dir == state) {
                (offer.is_withdrawn, offer.queued) = (true, None);
            }
            for offer in &mut contents.offers {
                offer.accepted.take_if(|it| it == state);
            }
            contents.withdrawn.remove(state);
        })
    }

    /// Only an offer's recipient can decline it.
    pub(super) fn record_refusal(&self, from: DeviceId, invite: &str) -> Result<(), FolderError> {
        self.change_registry(|contents| {
            for offer in contents
                .sent
                .iter_mut()
                .filter(|it| it.invite == invite && it.device == from.to_hex())
            {
                (offer.is_declined, offer.queued) = (true, None);
            }
        })
    }

    /// Returns what can be sent about an offer now. An accepted one is forgotten.
    async fn due(&self, offer: &SentOffer) -> Option<Due> {
        let to = DeviceId::from_hex(&offer.device).ok()?;
        let folder = self
            .folders()
            .into_iter()
            .find(|it| it.plan.state_dir() == offer.state_dir);
        if offer.is_withdrawn {
            // A folder that had failed could not revoke it when it was removed.
            if let Some(folder) = folder {
                revoke(&folder, &offer.invite).await;
            }
            return Some(Due {
                to,
                opener: self.opener_to(to)?,
                message: OfferMessage::Withdrawal(offer.invite.clone()),
            });
        }
        let (opener, folder) = (self.opener_to(to)?, folder?);
        let Some(invite) = find_invite(&folder, &offer.invite).await.ok()? else {
            // The folder has a new ledger, unless it is still fetching its own.
            let message = OfferMessage::Withdrawal(offer.invite.clone());
            return (folder.last_status().engine.own_events_missing == 0).then_some(Due {
                to,
                opener,
                message,
            });
        };
        if invite.uses >= invite.max_uses {
            self.forget_offer(offer).ok()?;
            return None;
        }
        let message = if invite.is_open {
            let ticket = Ticket::parse(offer.queued.as_ref()?).ok()?;
            offer_of(
                &folder,
                with_addresses(&ticket, &folder.last_status().listen),
                invite.role,
            )
        } else {
            // A queued offer may have arrived without a confirmation.
            OfferMessage::Withdrawal(offer.invite.clone())
        };
        Some(Due { to, opener, message })
    }

    async fn deliver(&self, offer: &SentOffer, Due { to, opener, message }: Due) {
        let _sending = self.outbox.sending.lock().await;
        let is_current = locked(&self.registry).contents().sent.contains(offer);
        if !is_current || opener.send_offer(to, &message).await.is_err() {
            return;
        }
        let _repeated_on_failure = match message {
            OfferMessage::Offer(_) => self.record_delivery(offer),
            _ => self.forget_offer(offer),
        };
    }

    fn record_delivery(&self, offer: &SentOffer) -> Result<(), FolderError> {
        self.change_registry(|contents| {
            if let Some(stored) = contents.sent.iter_mut().find(|it| *it == offer) {
                stored.queued = None;
            }
        })
    }

    fn forget_offer(&self, offer: &SentOffer) -> Result<(), FolderError> {
        self.change_registry(|contents| contents.sent.retain(|it| it != offer))
    }
}

async fn revoke(folder: &Folder, key: &str) {
    if let Ok(Some(invite)) = find_invite(folder, key).await
        && invite.is_open
        && invite.uses < invite.max_uses
    {
        let command = MembersCommand::CancelInvite { key: invite.key };
        let _repeated = timeout(PATIENCE, folder.ask(async |it| it.manage_members(command).await)).await;
    }
}

async fn find_invite(folder: &Folder, key: &str) -> Result<Option<InviteReport>, ControlError> {
    let command = MembersCommand::ListInvites;
    let asked = timeout(PATIENCE, folder.ask(async |it| it.manage_members(command).await));
    match asked.await.map_err(|_| ControlError::TimedOut)?? {
        Reply::Members(MembersReply::Invites(all)) => {
            Ok(all.into_iter().find(|it| HEXLOWER.encode(&it.key) == key))
        }
        _ => Err(ControlError::Internal("unexpected reply to a list of invites")),
    }
}

/// Adds the addresses that the device has gained while the ticket was queued. Loopback counts only if there is nothing else.
fn with_addresses(ticket: &Ticket, listen: &[String]) -> Ticket {
    let is_reachable = |text: &String| {
        text.parse()
            .is_ok_and(|it| Reach::of(&it).is_some() || is_relayed(&it))
    };
    let is_local = !listen.iter().any(is_reachable);
    let gained = listen
        .iter()
        .filter(|it| (is_local || is_reachable(it)) && !ticket.addresses.contains(it));
    Ticket::new(
        ticket.group,
        ticket.secret,
        gained.take(MAX_ADDRESSES / 2).chain(&ticket.addresses).cloned(),
    )
}
