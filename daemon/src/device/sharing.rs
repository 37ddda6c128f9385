//! Shares a folder with a device that is already a member of another one.
//!
//! The offer is an ordinary single-use invite, sent over the connection of a common folder. Nothing is synced until the
//! other device's user accepts it.

pub(super) mod accepted;
pub(super) mod outbox;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{FolderState, PeerStatus};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ticket::Ticket;
use p2p_sync_folder::clock;
use p2p_sync_proto::action::{here, on_device};
use p2p_sync_proto::words::escape;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::plan::unique;
use super::registry::{SentOffer, StoredOffer};
use super::{Device, Folder, FolderError, locked};
use crate::config::MAX_LABEL;
use crate::config::folders::name_for;
use crate::control::invite_id;
use crate::sync::api::{ControlError, InviteTerms, Warning, other_members};
use crate::sync::hooks::notices;
use p2p_sync_daemon_network::{Offer, OfferMessage, ReceivedOffer, StreamOpener};

const VALID_FOR: Duration = Duration::from_secs(7 * 24 * 3600);
/// How long a folder may take to create or list invites.
const PATIENCE: Duration = Duration::from_secs(20);
/// Open offers of one device; further ones are refused, so that no member can displace another's.
const MAX_OFFERS_PER_DEVICE: usize = 32;
/// The shortest id prefix that selects a device.
const MIN_PREFIX: usize = 4;

fn now_seconds() -> u64 {
    clock::wall_ms(SystemTime::now()) / 1000
}

fn offer_of(folder: &Folder, ticket: Ticket, role: Role) -> OfferMessage {
    OfferMessage::Offer(Offer {
        name: folder.plan.name.clone(),
        ticket,
        label: folder.plan.label().to_owned(),
        role: Some(role),
    })
}

impl Device {
    /// Returns the members of all folders, each with a folder in which it is connected if there is one.
    fn known_devices(&self) -> BTreeMap<DeviceId, (PeerStatus, Arc<Folder>)> {
        let mut known = BTreeMap::new();
        for folder in self.folders() {
            let status = folder.last_status();
            for peer in other_members(&status.engine) {
                if peer.connected || !known.contains_key(&peer.device) {
                    known.insert(peer.device, (peer.clone(), Arc::clone(&folder)));
                }
            }
        }
        known
    }

    fn find_device(&self, text: &str) -> Result<PeerStatus, FolderError> {
        let is_meant = |peer: &PeerStatus| {
            peer.name == text || (text.len() >= MIN_PREFIX && peer.device.to_hex().starts_with(text))
        };
        let mut found: Vec<_> = self
            .known_devices()
            .into_values()
            .map(|(peer, _)| peer)
            .filter(is_meant)
            .collect();
        if found.len() > 1 {
            let ids: Vec<String> = found.iter().map(|peer| peer.device.short().to_string()).collect();
            let why = format!(
                "Several devices match {text}; use one of these IDs: {}",
                ids.join(", ")
            );
            return Err(FolderError::Refused(why));
        }
        found.pop().ok_or_else(|| {
            FolderError::explained(
                format!("No member of this device's folders is named {text}"),
                [here("invite a new device with", "invite create")],
            )
        })
    }

    /// Returns the device, the role that it will have, and whether the offer waits in the [`outbox`]. Without `may_wait`, an
    /// offline or paused device is refused.
    pub(super) async fn share(
        &self,
        folder: &Folder,
        device: &str,
        role: Role,
        may_wait: bool,
    ) -> Result<(PeerStatus, Role, bool), FolderError> {
        futures::future::join_all(self.folders().iter().map(|folder| folder.status())).await;
        let peer = self.find_device(device)?;
        let (name, peer_name) = (&folder.plan.name, escape(peer.name.as_bytes()));
        let refuse = |why: &str| FolderError::Refused(format!("Cannot share {name} with {peer_name}: {why}"));
        if !may_wait && self.pauses.devices.borrow().contains_key(&peer.device) {
            return Err(refuse("it is paused; resume it first"));
        }
        let status = folder.last_status();
        let member = other_members(&status.engine).find(|known| known.device == peer.device);
        let opener = self.opener_to(peer.device);
        if member.is_some_and(|member| member.connected || (may_wait && opener.is_none())) {
            return Err(refuse("it is already a member"));
        }
        // A member that has removed the folder keeps its role. Members can redeem an expired invite, so it gets one that cannot
        // admit it again after a removal.
        let (role, valid_for) = match member.and_then(|member| member.role) {
            Some(kept) => (kept, Duration::ZERO),
            None => (role, VALID_FOR),
        };
        let ticket_instead = |why: &str, text| {
            let invite = on_device(text, "--folder NAME invite create").fill("NAME", name);
            FolderError::explained(refuse(why).to_string(), [invite])
        };
        if opener.is_none() && !may_wait {
            return Err(ticket_instead(
                "it is offline",
                "try again later, or send it a ticket instead",
            ));
        }
        let terms = InviteTerms::single_use(if member.is_some() { Role::Viewer } else { role }, valid_for);
        let ticket = timeout(PATIENCE, folder.ask(async |it| it.create_invite(terms).await))
            .await
            .map_err(|_| ControlError::TimedOut)??;
        let record = SentOffer {
            invite: invite_id(&ticket),
            device: peer.device.to_hex(),
            expires_at: now_seconds() + valid_for.as_secs(),
            state_dir: folder.plan.state_dir().to_owned(),
            queued: opener.is_none().then(|| ticket.to_string()),
            is_declined: false,
            is_withdrawn: false,
        };
        let _sending = self.outbox.sending.lock().await;
        let Some(opener) = opener else {
            self.record_offer(record)?;
            return Ok((peer, role, true));
        };
        let sent = opener
            .send_offer(peer.device, &offer_of(folder, ticket, role))
            .await;
        sent.map_err(|_| {
            ticket_instead(
                "it did not take the offer, and may run an older release",
                "send it a ticket instead",
            )
        })?;
        // If this fails, the offer is listed as an invite without a recipient.
        let _unrecorded = self.record_offer(record);
        Ok((peer, role, false))
    }

    /// Returns the streams of a folder in which a device is connected as a member.
    fn opener_to(&self, device: DeviceId) -> Option<StreamOpener> {
        let (peer, common) = self.known_devices().remove(&device)?;
        let is_paused = self.pauses.devices.borrow().contains_key(&device);
        (peer.connected && !is_paused).then_some(common.current()?.opener?)
    }

    /// Returns the offers that have neither expired nor been accepted.
    pub(super) fn offers(&self) -> Vec<StoredOffer> {
        let groups: Vec<_> = self
            .folders()
            .iter()
            .map(|folder| folder.last_status())
            .filter(|status| status.engine.state != FolderState::Removed)
            .map(|status| status.engine.group)
            .collect();
        let stored = locked(&self.registry).contents().offers.clone();
        let (offers, closed): (Vec<_>, Vec<_>) = stored.into_iter().partition(|offer| {
            let is_open =
                Ticket::parse(&offer.ticket).is_ok_and(|ticket| !groups.contains(&Some(ticket.group)));
            is_open && now_seconds().saturating_sub(offer.received_at) < VALID_FOR.as_secs()
        });
        // An accepted offer must not return when its folder is removed. If this fails, it is only listed again.
        if !closed.is_empty() {
            let _stale =
                self.change_registry(|contents| contents.offers.retain(|offer| !closed.contains(offer)));
        }
        offers
    }

    pub(super) fn offer(&self, name: &str) -> Result<StoredOffer, FolderError> {
        let found = self
            .offers()
            .into_iter()
            .find(|offer| offer.name.eq_ignore_ascii_case(name));
        found.ok_or_else(|| {
            FolderError::explained(
                format!("There is no offer named {name}"),
                [on_device("see", "folder list")],
            )
        })
    }

    /// The sender learns of it only if it is connected.
    pub(super) fn decline(&self, name: &str) -> Result<(), FolderError> {
        let offer = self.offer(name)?;
        self.change_registry(|contents| contents.offers.retain(|other| *other != offer))?;
        if let (Ok(sender), Ok(ticket)) = (DeviceId::from_hex(&offer.device), Ticket::parse(&offer.ticket))
            && let Some(opener) = self.opener_to(sender)
        {
            self.runtime.spawn(async move {
                opener
                    .send_offer(sender, &OfferMessage::Refusal(invite_id(&ticket)))
                    .await
            });
        }
        Ok(())
    }

    /// A device can withdraw only its own offers.
    fn drop_offer(&self, from: DeviceId, invite: &str) -> Result<(), FolderError> {
        let is_meant = |offer: &StoredOffer| {
            offer.device == from.to_hex()
                && Ticket::parse(&offer.ticket).is_ok_and(|it| invite_id(&it) == invite)
        };
        self.change_registry(|contents| {
            for offer in contents.offers.extract_if(.., |offer| is_meant(offer)) {
                contents
                    .withdrawn
                    .extend(offer.accepted.map(|state| (state, offer.device_name)));
            }
        })
    }

    fn store_offer(&self, from: DeviceId, offer: &Offer) -> Option<StoredOffer> {
        let (device, mut offers) = (from.to_hex(), self.offers());
        let is_same = |other: &StoredOffer| {
            other.device == device
                && Ticket::parse(&other.ticket).is_ok_and(|old| old.group == offer.ticket.group)
        };
        let accepted = offers
            .iter()
            .find(|other| is_same(other))
            .and_then(|old| old.accepted.clone());
        offers.retain(|other| !is_same(other));
        if offers.iter().filter(|other| other.device == device).count() >= MAX_OFFERS_PER_DEVICE {
            return None;
        }
        let stored = StoredOffer {
            name: unique(&name_for(&offer.name), |name| {
                offers.iter().any(|other| other.name == name)
            }),
            device,
            device_name: self.known_devices().remove(&from)?.0.name,
            ticket: offer.ticket.to_string(),
            received_at: now_seconds(),
            accepted,
            failure: None,
            label: offer
                .label
                .chars()
                .filter(|it| !it.is_control())
                .take(MAX_LABEL)
                .collect(),
            role: offer.role.map_or("", Role::as_str).to_owned(),
        };
        offers.push(stored.clone());
        self.change_registry(|contents| contents.offers = offers).ok()?;
        Some(stored)
    }
}

/// Stores the offers that arrive, and tells the user.
pub(super) async fn keep_offers(device: Weak<Device>, mut received: mpsc::Receiver<ReceivedOffer>) {
    while let Some(((from, message, confirm), device)) = received.recv().await.zip(device.upgrade()) {
        let offer = match message {
            OfferMessage::Offer(offer) => offer,
            OfferMessage::Refusal(invite) => {
                let _stays_open = device.record_refusal(from, &invite).map(|()| confirm.send(()));
                continue;
            }
            OfferMessage::Withdrawal(invite) => {
                let _repeated_unless_confirmed = device.drop_offer(from, &invite).map(|()| confirm.send(()));
                continue;
            }
        };
        let Some(offer) = device.store_offer(from, &offer) else {
            continue;
        };
        let _gone = confirm.send(());
        let (name, sender) = (&offer.name, escape(offer.device_name.as_bytes()));
        let notice = Warning {
            code: "FOLDER_OFFERED",
            message: format!("{sender} offers the folder {name}"),
            actions: vec![on_device("accept it with", "folder accept NAME --path DIR").fill("NAME", name)],
        };
        tracing::info!("{}", notice.text());
        let command = locked(&device.settings).notify_command.clone();
        tokio::spawn(async move { notices::run(&command, notice).await });
    }
}
