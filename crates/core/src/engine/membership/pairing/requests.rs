//! The approving side's state: pending join requests.
//!
//! Any device can cause these entries, so they are bounded: at most [`MAX_REQUESTS`] at a time, each for at most
//! [`timers::PAIR_REQUEST_EXPIRY`] and only while the asker repeats its request. The rate of new ones is limited too
//! ([`timers::PAIR_REQUEST_INTERVAL`]): an attacker between two devices would have to start new requests until its digits equal
//! those of the other exchange.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Exchange;
use crate::engine::io::{JoinRequest, PairCode, PairError, RefuseReason};
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::time::{BootInstant, Now};

/// The maximum number of open requests; further devices are refused as [`RefuseReason::Busy`].
pub(super) const MAX_REQUESTS: usize = 8;

/// The number of wrong attempts after which a request is dropped.
pub(super) const MAX_WRONG: u32 = 3;
/// The number of requests to join that are accepted in a burst, from all devices together.
pub(super) const ASK_BURST: u32 = 8;

/// The number of requests for this device's names that are answered in a burst, from all devices together.
const WHO_BURST: u32 = 32;

/// The minimum length of a prefix that identifies a device, in digits.
const MIN_ID_DIGITS: usize = 4;

/// The open requests, and the limits on new ones.
#[derive(Debug)]
pub(in crate::engine) struct Requests {
    open: BTreeMap<DeviceId, Open>,
    asks: TokenBucket,
    whos: TokenBucket,
}

/// One request.
#[derive(Debug)]
struct Open {
    name: String,
    commitment: [u8; 32],
    nonce: [u8; 32],
    /// The asker's nonce and the digits, once the nonce was revealed.
    shown: Option<([u8; 32], PairCode)>,
    wrong: u32,
    approved: bool,
    since: BootInstant,
    last_request: BootInstant,
}

/// The result of a revealed nonce.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Revealed {
    /// The request is complete and can be displayed to the user.
    Shown(JoinRequest),
    /// The user has not decided yet.
    Waiting,
    /// The device was admitted.
    Approved,
}

impl Default for Requests {
    fn default() -> Self {
        Self {
            open: BTreeMap::new(),
            asks: TokenBucket::new(ASK_BURST, timers::PAIR_REQUEST_INTERVAL),
            whos: TokenBucket::new(WHO_BURST, timers::PAIR_NAME_INTERVAL),
        }
    }
}

impl Requests {
    /// Returns the requests that wait for the user.
    pub(in crate::engine) fn shown(&self) -> Vec<JoinRequest> {
        let waiting = self.open.iter().filter(|(_, open)| !open.approved);
        waiting
            .filter_map(|(device, open)| open.request(*device))
            .collect()
    }

    /// Returns when the next request expires.
    pub(in crate::engine::membership) fn deadline(&self) -> Option<BootInstant> {
        self.open.values().map(Open::lapses).min()
    }

    /// Resets the state when the group is left.
    pub(in crate::engine) fn clear(&mut self) {
        self.open.clear();
    }

    /// Removes expired requests.
    pub(super) fn expire(&mut self, now: Now) {
        self.open.retain(|_, open| open.lapses() > now.boot);
    }

    /// Returns whether one more request for this device's names may be answered.
    pub(super) fn may_say_who(&mut self, now: Now) -> bool {
        self.whos.take(now.boot)
    }

    /// Adds a request; it replaces an open one of the same device.
    pub(super) fn ask(
        &mut self,
        from: DeviceId,
        name: String,
        commitment: [u8; 32],
        nonce: [u8; 32],
        now: Now,
    ) -> Result<(), RefuseReason> {
        self.expire(now);
        let is_room = self.open.len() < MAX_REQUESTS || self.open.contains_key(&from);
        if !is_room || !self.asks.take(now.boot) {
            return Err(RefuseReason::Busy);
        }
        let open = Open {
            name,
            commitment,
            nonce,
            shown: None,
            wrong: 0,
            approved: false,
            since: now.boot,
            last_request: now.boot,
        };
        self.open.insert(from, open);
        Ok(())
    }

    /// Handles the asker's nonce; repeating it returns the state of the request.
    pub(super) fn reveal(
        &mut self,
        exchange: Exchange,
        nonce: &[u8; 32],
        now: Now,
    ) -> Result<Revealed, RefuseReason> {
        self.expire(now);
        let asker = exchange.asker;
        let open = self.open.get_mut(&asker).ok_or(RefuseReason::NotAsked)?;
        if exchange.commitment(nonce) != open.commitment {
            self.open.remove(&asker);
            return Err(RefuseReason::NotAsked);
        }
        open.last_request = now.boot;
        if open.approved {
            return Ok(Revealed::Approved);
        }
        if open.shown.is_some() {
            return Ok(Revealed::Waiting);
        }
        open.shown = Some((*nonce, exchange.code(nonce, &open.nonce)));
        open.request(asker)
            .map(Revealed::Shown)
            .ok_or(RefuseReason::NotAsked)
    }

    /// Approves the request with these digits; `device` is its id in hexadecimal or a prefix of it.
    pub(in crate::engine) fn approve(
        &mut self,
        device: &str,
        code: &str,
        now: Now,
    ) -> Result<JoinRequest, PairError> {
        let (request, open) = self.find(device, now)?;
        if PairCode::parse(code) == Some(request.code) {
            open.approved = true;
            return Ok(request);
        }
        open.wrong += 1;
        let left = MAX_WRONG.saturating_sub(open.wrong);
        if left == 0 {
            self.open.remove(&request.device);
        }
        Err(PairError::WrongCode { left })
    }

    /// Drops the request of a device, which learns of it when it repeats its nonce.
    pub(in crate::engine) fn refuse(&mut self, device: &str, now: Now) -> Result<(), PairError> {
        let (request, _) = self.find(device, now)?;
        self.open.remove(&request.device);
        Ok(())
    }

    /// Returns the request that waits for the user and whose device has this id or prefix of one.
    fn find(&mut self, device: &str, now: Now) -> Result<(JoinRequest, &mut Open), PairError> {
        self.expire(now);
        let wanted: String = device.chars().filter(|c| *c != '-').collect();
        let wanted = wanted.to_ascii_lowercase();
        if wanted.len() < MIN_ID_DIGITS {
            return Err(PairError::NoSuchRequest);
        }
        let is_meant = |(id, open): &(&DeviceId, &mut Open)| {
            open.shown.is_some() && !open.approved && id.to_hex().starts_with(&wanted)
        };
        let mut meant = self.open.iter_mut().filter(is_meant);
        let (device, open) = meant.next().ok_or(PairError::NoSuchRequest)?;
        if meant.next().is_some() {
            return Err(PairError::NotUnique);
        }
        let request = open.request(*device).ok_or(PairError::NoSuchRequest)?;
        Ok((request, open))
    }
}

impl Open {
    fn lapses(&self) -> BootInstant {
        self.last_request
            .after(timers::PAIR_REQUEST_SILENCE)
            .min(self.since.after(timers::PAIR_REQUEST_EXPIRY))
    }

    fn request(&self, device: DeviceId) -> Option<JoinRequest> {
        let (_, code) = self.shown?;
        let name = self.name.clone();
        Some(JoinRequest { device, name, code })
    }
}

/// A rate limit: a burst, then one per interval.
#[derive(Debug)]
struct TokenBucket {
    burst: u32,
    every: Duration,
    left: u32,
    /// The start of the current interval; `None` while the whole burst is left.
    since: Option<BootInstant>,
}

impl TokenBucket {
    const fn new(burst: u32, every: Duration) -> Self {
        Self {
            burst,
            every,
            left: burst,
            since: None,
        }
    }

    fn take(&mut self, now: BootInstant) -> bool {
        while let Some(since) = self.since.filter(|since| now.since(*since) >= self.every) {
            self.left += 1;
            self.since = (self.left < self.burst).then(|| since.after(self.every));
        }
        if self.left == 0 {
            return false;
        }
        self.left -= 1;
        self.since.get_or_insert(now);
        true
    }
}
