//! Redeems the offers that were accepted while their senders were offline.
//!
//! **Only the folder that the user chose joins**, and only while the offer is listed: declining it or removing the folder
//! cancels the join.

use std::sync::Weak;

use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ticket::Ticket;
use p2p_sync_daemon_api::status::Cause;
use tonic::Code;

use super::outbox::INTERVAL;
use crate::control::{from_error, invite_id};
use crate::device::registry::StoredOffer;
use crate::device::{Device, Folder, FolderError, locked};
use crate::sync::api::other_members;
use p2p_sync_daemon_network::peer_of;

/// Runs until the device is dropped, and is idle while no accepted offer waits.
pub(in crate::device) async fn run(weak: Weak<Device>) {
    let Some(mut added) = weak.upgrade().map(|device| device.outbox.added.subscribe()) else {
        return;
    };
    while let Some(device) = weak.upgrade() {
        let is_idle = locked(&device.registry)
            .contents()
            .offers
            .iter()
            .all(|it| it.accepted.is_none());
        if !is_idle {
            futures::future::join_all(device.offers().iter().map(|offer| device.redeem(offer))).await;
        }
        drop(device);
        if is_idle {
            let _dropped = added.changed().await;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

impl Device {
    /// Returns an offer's ticket with the sender's current address, which may have changed since.
    pub(in crate::device) fn ticket_of(&self, offer: &StoredOffer) -> String {
        let updated = || {
            let (sender, ticket) = (
                DeviceId::from_hex(&offer.device).ok()?,
                Ticket::parse(&offer.ticket).ok()?,
            );
            let report = self
                .known_devices()
                .remove(&sender)?
                .1
                .current()?
                .served
                .health
                .report();
            let address = report.devices.get(&sender)?.identity.address.clone()?;
            let address = address.with_p2p(peer_of(&sender).ok()?).ok()?.to_string();
            let gained = (!ticket.addresses.contains(&address)).then_some(address);
            Some(
                Ticket::new(
                    ticket.group,
                    ticket.secret,
                    gained.into_iter().chain(ticket.addresses),
                )
                .to_string(),
            )
        };
        updated().unwrap_or_else(|| offer.ticket.clone())
    }

    /// Queues a join if the ticket is that of an offer whose sender is offline, and returns whether it did. Accepting it again
    /// in the same folder tries at once, since the sender may be reachable without a common folder.
    pub(in crate::device) fn defer_join(&self, folder: &Folder, ticket: &str) -> Result<bool, FolderError> {
        self.change_registry(|contents| drop(contents.withdrawn.remove(folder.plan.state_dir())))?;
        let secret = |text| Ticket::parse(text).ok().map(|it| it.secret);
        let offers = self.offers();
        let Some(offer) = offers.iter().find(|it| secret(&it.ticket) == secret(ticket)) else {
            return Ok(false);
        };
        let state = Some(folder.plan.state_dir().to_owned());
        let is_offline = DeviceId::from_hex(&offer.device).is_ok_and(|sender| {
            self.known_devices().contains_key(&sender) && self.opener_to(sender).is_none()
        });
        if !is_offline
            || offer.accepted == state
            || other_members(&folder.last_status().engine).next().is_some()
        {
            return Ok(false);
        }
        self.change_offer(offer, |it| (it.accepted, it.failure) = (state, None))?;
        self.outbox.added.send_replace(());
        Ok(true)
    }

    /// Returns the names of the offer that a folder waits to redeem, and of its sender.
    pub(in crate::device) fn awaited_offer(&self, folder: &str) -> Option<(String, String)> {
        let folder = self.folder(folder).ok()?;
        let registry = locked(&self.registry);
        let mut offers = registry.contents().offers.iter();
        let offer = offers.find(|it| it.accepted.as_deref() == Some(folder.plan.state_dir()))?;
        Some((offer.name.clone(), offer.device_name.clone()))
    }

    async fn redeem(&self, offer: &StoredOffer) -> Option<()> {
        let state = offer.accepted.as_ref()?;
        let sender = DeviceId::from_hex(&offer.device).ok()?;
        self.opener_to(sender)?;
        let folder = self
            .folders()
            .into_iter()
            .find(|it| it.plan.state_dir() == state)?;
        let ticket = Ticket::parse(&self.ticket_of(offer)).ok()?;
        let invite = invite_id(&ticket);
        let error = from_error(&folder.ask(async |it| it.join(ticket, None).await).await.err()?);
        if matches!(error.code(), Code::Unavailable | Code::DeadlineExceeded) {
            return None;
        }
        if Cause::BadInvite.is_in(&error) {
            return self.drop_offer(sender, &invite).ok();
        }
        tracing::warn!(
            offer = offer.name,
            error = error.message(),
            "Cannot join an offered folder"
        );
        self.change_offer(offer, |it| {
            (it.accepted, it.failure) = (None, Some(error.message().to_owned()));
        })
        .ok()
    }

    fn change_offer(
        &self,
        offer: &StoredOffer,
        change: impl FnOnce(&mut StoredOffer),
    ) -> Result<(), FolderError> {
        self.change_registry(|contents| {
            if let Some(stored) = contents.offers.iter_mut().find(|it| *it == offer) {
                change(stored);
            }
        })
    }
}
