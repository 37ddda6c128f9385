//! The joining side's state: resolving the name, sending the request, displaying the code, awaiting the result.

use std::collections::{BTreeMap, BTreeSet};

use super::Exchange;
use crate::engine::io::{CommandId, LanDevice, PairCode, PairError, RefuseReason, Request};
use crate::engine::peers::Asked;
use crate::engine::timers;
use crate::ids::{DeviceId, GroupId};
use crate::time::{BootInstant, Now};

/// The maximum number of devices that are collected.
const MAX_FOUND: usize = 64;

/// A join by name, or a search for devices, that is in progress.
#[derive(Debug)]
pub(in crate::engine) struct Asking {
    /// The name to look for; `None`: list all devices.
    name: Option<String>,
    pub(in crate::engine) reply: CommandId,
    began: BootInstant,
    pub(super) deadline: BootInstant,
    pub(super) again: BootInstant,
    found: BTreeMap<DeviceId, LanDevice>,
    /// Devices that may not admit others.
    unable: BTreeSet<DeviceId>,
    stage: PairStage,
}

#[derive(Debug)]
enum PairStage {
    Looking,
    /// One device has been chosen and is being asked.
    Asking(PairExchange),
}

/// The exchange with one device.
#[derive(Debug)]
struct PairExchange {
    to: LanDevice,
    nonce: [u8; 32],
    /// The digits, once the other device's nonce is known.
    code: Option<PairCode>,
    /// Whether the digits were displayed to the user.
    code_shown: bool,
    is_pending: bool,
}

/// The next step of the search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::engine) enum Decision {
    /// Continue to look.
    Look,
    /// Ask this device.
    Ask(LanDevice),
    /// Return the devices found.
    List(Vec<LanDevice>),
    /// Fail with this error.
    Fail(PairError),
}

impl Asking {
    pub(in crate::engine) fn new(name: Option<String>, reply: CommandId, now: Now) -> Self {
        Self {
            name: name.map(|name| name.trim().to_owned()),
            reply,
            began: now.boot,
            deadline: now.boot.after(timers::PAIR_TIMEOUT),
            again: now.boot.after(timers::PAIR_RETRY),
            found: BTreeMap::new(),
            unable: BTreeSet::new(),
            stage: PairStage::Looking,
        }
    }

    /// Returns the time of its next step.
    pub(in crate::engine::membership) fn due(&self) -> BootInstant {
        self.deadline.min(self.again)
    }

    pub(super) const fn is_looking(&self) -> bool {
        matches!(self.stage, PairStage::Looking)
    }

    pub(super) fn knows(&self, device: &DeviceId) -> bool {
        self.found.contains_key(device)
    }

    /// Returns the device that is being asked.
    pub(in crate::engine) fn to(&self) -> Option<DeviceId> {
        match &self.stage {
            PairStage::Looking => None,
            PairStage::Asking(question) => Some(question.to.device),
        }
    }

    pub(super) fn ask_again(&mut self, now: Now) {
        self.again = now.boot.after(timers::PAIR_RETRY);
    }

    /// Adds a device that sent its names.
    pub(in crate::engine) fn add_found(&mut self, found: LanDevice) {
        if self.found.len() < MAX_FOUND || self.knows(&found.device) {
            self.found.insert(found.device, found);
        }
    }

    /// Returns the next step, depending on the devices found so far.
    pub(super) fn decide(&self, now: Now) -> Decision {
        let looked = now.boot.since(self.began);
        if looked < timers::PAIR_SEARCH_MIN {
            return Decision::Look;
        }
        let all = || self.found.values().cloned().collect::<Vec<_>>();
        let Some(name) = &self.name else {
            return if self.found.is_empty() && looked < timers::PAIR_SEARCH_MAX {
                Decision::Look
            } else {
                Decision::List(all())
            };
        };
        let matching: Vec<&LanDevice> = self
            .found
            .values()
            .filter(|found| answers_to(found, name))
            .collect();
        let groups: BTreeSet<GroupId> = matching.iter().map(|found| found.here.group).collect();
        let name = name.clone();
        match groups.len() {
            0 if looked < timers::PAIR_SEARCH_MAX => Decision::Look,
            0 => Decision::Fail(PairError::NoSuchName { name, found: all() }),
            1 => self.next_of(&matching),
            _ => {
                let found = matching.into_iter().cloned().collect();
                Decision::Fail(PairError::Ambiguous { name, found })
            }
        }
    }

    /// Chooses the device to ask among those in one group: one that itself has the name is preferred.
    fn next_of(&self, matching: &[&LanDevice]) -> Decision {
        let able = || {
            matching
                .iter()
                .filter(|found| !self.unable.contains(&found.device))
        };
        let is_named = |found: &&&LanDevice| {
            let name = self.name.as_deref().unwrap_or_default();
            is_same(&found.here.device_name, name) || is_id_of(name, &found.device)
        };
        match able().find(is_named).or_else(|| able().next()) {
            Some(found) => Decision::Ask((*found).clone()),
            None => Decision::Fail(PairError::MayNotAdmit),
        }
    }

    /// Begins the exchange with a device, with a fresh nonce.
    pub(super) fn begin(&mut self, to: LanDevice, nonce: [u8; 32]) {
        self.stage = PairStage::Asking(PairExchange {
            to,
            nonce,
            code: None,
            code_shown: false,
            is_pending: false,
        });
    }

    /// Returns the next request, unless a response is pending.
    pub(super) fn next_question(&mut self, me: DeviceId, my_name: &str) -> Option<(Asked, Request)> {
        let PairStage::Asking(question) = &mut self.stage else {
            return None;
        };
        if std::mem::replace(&mut question.is_pending, true) {
            return None;
        }
        let nonce = question.nonce;
        if question.code.is_some() {
            return Some((Asked::PairReveal, Request::JoinReveal { nonce }));
        }
        let commitment = question.exchange(me).commitment(&nonce);
        let request = Request::JoinAsk {
            group: question.to.here.group,
            name: my_name.to_owned(),
            commitment,
        };
        Some((Asked::PairAsk, request))
    }

    /// Records that no response is pending any more.
    pub(in crate::engine) const fn unanswered(&mut self) {
        if let PairStage::Asking(question) = &mut self.stage {
            question.is_pending = false;
        }
    }

    /// Handles the other device's nonce. Only the first one counts, because the other device may know this one's by now.
    pub(in crate::engine) fn challenged(&mut self, me: DeviceId, nonce: &[u8; 32]) {
        self.unanswered();
        if let PairStage::Asking(question) = &mut self.stage
            && question.code.is_none()
        {
            question.code = Some(question.exchange(me).code(&question.nonce, nonce));
        }
    }

    /// Returns the digits to display, on the first acknowledgement by the other device.
    pub(in crate::engine) fn acknowledged(&mut self) -> Option<(LanDevice, PairCode)> {
        self.unanswered();
        let PairStage::Asking(question) = &mut self.stage else {
            return None;
        };
        let code = question.code?;
        let is_first = !std::mem::replace(&mut question.code_shown, true);
        is_first.then(|| (question.to.clone(), code))
    }

    /// Returns the next step after a refusal: another device of the group may be allowed to admit this one.
    pub(in crate::engine) fn refused(&mut self, reason: RefuseReason) -> Decision {
        let Some(to) = self.to() else {
            return Decision::Look;
        };
        match reason {
            RefuseReason::MayNotAdmit => {
                self.unable.insert(to);
                self.stage = PairStage::Looking;
                let name = self.name.clone().unwrap_or_default();
                let matching: Vec<&LanDevice> = self
                    .found
                    .values()
                    .filter(|found| answers_to(found, &name))
                    .collect();
                self.next_of(&matching)
            }
            RefuseReason::Busy => Decision::Fail(PairError::Busy),
            _ => Decision::Fail(PairError::TurnedDown),
        }
    }

    /// Returns the group to enter, if `from` is the device that was asked and the digits have been displayed.
    pub(in crate::engine) fn accepted(&self, from: &DeviceId) -> Option<GroupId> {
        match &self.stage {
            PairStage::Asking(question) if question.to.device == *from && question.code_shown => {
                Some(question.to.here.group)
            }
            _ => None,
        }
    }
}

impl PairExchange {
    const fn exchange(&self, me: DeviceId) -> Exchange {
        Exchange {
            group: self.to.here.group,
            asker: me,
            answerer: self.to.device,
        }
    }
}

/// Returns whether the name is that of a device or its group, or a prefix of the device's id.
fn answers_to(found: &LanDevice, name: &str) -> bool {
    let here = &found.here;
    is_same(&here.device_name, name) || is_same(&here.group_name, name) || is_id_of(name, &found.device)
}

fn is_same(a: &str, b: &str) -> bool {
    a.trim().to_lowercase() == b.to_lowercase()
}

/// Returns whether `text` is a prefix of an id as displayed in lists, with at least 8 hexadecimal digits.
fn is_id_of(text: &str, device: &DeviceId) -> bool {
    let digits: String = text.chars().filter(|c| *c != '-').collect();
    digits.len() >= 8 && device.to_hex().starts_with(&digits.to_ascii_lowercase())
}
