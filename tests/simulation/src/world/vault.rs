//! A vault that delays, drops and rolls back objects, and each device's task for it.
//!
//! A device adds the vault once it is in the founder's group, and then no longer connects to those that have it too. Encryption is
//! modelled by who can read each object: the members that its writer knew, and those to whom a reader has passed on the key.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_core::engine::{Command, CommandId, FolderCommand, Input, VaultAccess, VaultSetting};
use p2p_sync_core::ids::{ContentHash, DeviceId, EventId, GroupId};
use p2p_sync_core::ledger::{Header, Item, SignedEvent};

use super::{Work, World};
use crate::rng::Rng;

/// The longest time between two steps of an idle task, and the longest delay of an object.
const POLL_MAX_MS: u64 = 15_000;
const DELAY_MAX_MS: u64 = 60_000;
/// The share of reads that fail, and of uploads after which objects are lost, in percent.
const FAULTS: u64 = 10;

#[derive(Debug)]
struct Object {
    number: u64,
    writer: usize,
    /// When other devices begin to see it.
    visible_ms: u64,
    readers: BTreeSet<DeviceId>,
    removals: BTreeSet<EventId>,
    events: BTreeMap<EventId, SignedEvent>,
    contents: BTreeMap<ContentHash, Vec<u8>>,
}

/// The state of one run of a device's task.
#[derive(Debug, Default)]
struct Task {
    /// The objects and the size of the ledger at the last complete read; `None` while the vault is offline.
    read: Option<(Vec<u64>, usize)>,
    /// The events that remain to be offered in this read.
    inbox: Option<Vec<SignedEvent>>,
}

#[derive(Debug)]
pub(super) struct Vault {
    objects: Vec<Object>,
    written: u64,
    tasks: BTreeMap<usize, Task>,
    dice: Rng,
}

impl Vault {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            objects: Vec::new(),
            written: 0,
            tasks: BTreeMap::new(),
            dice: Rng::new(!seed),
        }
    }
}

impl World {
    /// Adds or removes a device's vault. Only a plan with a vault uploads anything.
    ///
    /// # Errors
    /// What an observer found in the outputs.
    pub fn set_vault(&mut self, device: usize, location: Option<&[u8]>) -> Result<(), String> {
        let id = CommandId(1 << 43);
        let command = Command::SetVault(location.map(Vec::from));
        self.give(device, Input::Command { id, command });
        self.drain(device)
    }

    pub(super) fn start_vault(&mut self, device: usize) {
        if self.plan.vault {
            self.vault.tasks.insert(device, Task::default());
            self.later(device, 1, Work::Vault);
        }
    }

    /// Returns the group of a device's vault, if the device is in it.
    fn vault_group(&self, device: usize) -> Option<GroupId> {
        let here = &self.devices[device];
        let setting = self
            .plan
            .vault
            .then(|| VaultSetting::stored(here.store.durable()))??;
        Some(setting.group).filter(|group| here.status().group == Some(*group))
    }

    /// Returns whether two devices are kept apart. They still meet if one has to join again, or awaits events of its own that it
    /// never uploaded.
    pub(super) fn share_vault(&self, a: usize, b: usize) -> bool {
        let is_settled = |device: usize| {
            let is_known = || self.is_in_group(device) && self.insiders().iter().any(|it| it.index == device);
            self.vault_group(device).is_some()
                && self.devices[device].status().own_events_missing == 0
                && (self.devices[0].engine.is_none() || is_known())
        };
        is_settled(a) && is_settled(b)
    }

    fn readable(&self, device: usize) -> impl Iterator<Item = &Object> {
        self.vault.objects.iter().filter(move |object| {
            let is_visible = object.writer == device || object.visible_ms <= self.time_ms;
            is_visible && object.readers.contains(&self.devices[device].id)
        })
    }

    pub(super) fn vault_content(&self, device: usize, content: &ContentHash) -> Option<Vec<u8>> {
        self.vault.tasks.get(&device)?.read.as_ref()?;
        self.readable(device)
            .find_map(|object| object.contents.get(content).cloned())
    }

    pub(super) fn vault_step(&mut self, device: usize) -> Result<(), String> {
        for other in (0..self.devices.len()).filter(|other| *other != device) {
            match self.share_vault(device, other) {
                true => self.disconnect(device, other)?,
                false => self.connect(device, other)?,
            }
        }
        match self.vault_group(device) {
            Some(group) => self.read_vault(device, group)?,
            None if self.is_in_group(device) => self.set_vault(device, Some(b"/vault"))?,
            None => {}
        }
        let longest = if self.task(device).inbox.is_some() {
            50
        } else {
            POLL_MAX_MS
        };
        let delay = self.vault.dice.between(1, longest);
        self.later(device, delay, Work::Vault);
        Ok(())
    }

    fn task(&mut self, device: usize) -> &mut Task {
        self.vault.tasks.entry(device).or_default()
    }

    fn is_faulty(&mut self) -> bool {
        !self.healed && self.vault.dice.percent(FAULTS)
    }

    /// Starts a read if there is news, or offers the next page of one; otherwise uploads.
    fn read_vault(&mut self, device: usize, group: GroupId) -> Result<(), String> {
        if let Some(mut inbox) = self.task(device).inbox.take() {
            let rest = inbox.split_off(self.vault.dice.index(8).saturating_add(1).min(inbox.len()));
            let (id, command) = (
                CommandId(1 << 44),
                FolderCommand::ImportVault(group, inbox.clone()).into(),
            );
            self.tell(device, Input::Command { id, command })?;
            self.task(device).inbox = (!inbox.is_empty()).then_some(rest);
            return match inbox.is_empty() {
                true => self.tell(
                    device,
                    Input::VaultRead {
                        group,
                        is_online: true,
                    },
                ),
                false => Ok(()),
            };
        }
        if self.is_faulty() {
            self.task(device).read = None;
            return self.tell(
                device,
                Input::VaultRead {
                    group,
                    is_online: false,
                },
            );
        }
        let held = self.devices[device].store.durable().events.values();
        let held: BTreeSet<_> = held.map(|stored| stored.id).collect();
        let state = Some((self.readable(device).map(|it| it.number).collect(), held.len()));
        if self.task(device).read != state {
            let all = self.readable(device).flat_map(|object| &object.events);
            let new: BTreeMap<_, _> = all.filter(|(id, _)| !held.contains(id)).collect();
            let mut inbox = Vec::from_iter(new.into_values().cloned());
            inbox.sort_by_cached_key(|event| Header::from_bytes(&event.header).ok().map(|it| it.hlc));
            *self.task(device) = Task {
                read: state,
                inbox: Some(inbox),
            };
            return Ok(());
        }
        let here = &self.devices[device];
        if let Some(engine) = &here.engine
            && let Ok(access) = engine.vault_access(group, here.store.durable())
        {
            self.upload(device, access);
        }
        Ok(())
    }

    fn upload(&mut self, device: usize, access: VaultAccess) {
        let is_informed = |object: &Object| object.removals.is_subset(&access.admin_events);
        let known = Vec::from_iter(self.readable(device).filter(|it| is_informed(it)));
        let (here, mut events, mut contents) = (&self.devices[device], BTreeMap::new(), BTreeMap::new());
        for stored in here.store.durable().events.values() {
            if !known.iter().any(|object| object.events.contains_key(&stored.id)) {
                events.insert(stored.id, stored.event.clone());
            }
        }
        // As in the daemon: the current files, and the old versions that the new events name.
        let states = here.store.durable().path_states.values();
        let current = states
            .flat_map(|state| state.standing())
            .filter_map(|it| it.node()?.content());
        let items = events
            .values()
            .flat_map(|event| event.read_stored())
            .flat_map(|event| event.body.items);
        let old = items.filter_map(|item| match item {
            Item::Put(put) => put.entry.node.content(),
            _ => None,
        });
        for content in current.chain(old) {
            if !known.iter().any(|object| object.contents.contains_key(&content))
                && !self.keeps_private(device, &content)
            {
                contents.extend(here.disk.bytes_of(&content).map(|bytes| (content, bytes)));
            }
        }
        let known: BTreeSet<_> = known.iter().map(|object| object.number).collect();
        for object in self
            .vault
            .objects
            .iter_mut()
            .filter(|it| known.contains(&it.number))
        {
            object.readers.extend(&access.members);
        }
        if events.is_empty() && contents.is_empty() {
            return;
        }
        let delay = if self.healed {
            0
        } else {
            [1, 1, DELAY_MAX_MS][self.vault.dice.index(3)]
        };
        self.vault.written += 1;
        self.vault.objects.push(Object {
            number: self.vault.written,
            writer: device,
            visible_ms: self.time_ms + self.vault.dice.below(1 + delay),
            readers: access.members,
            removals: access.removals,
            events,
            contents,
        });
        self.last_activity_ms = self.time_ms;
        if self.is_faulty() {
            let Vault { objects, dice, .. } = &mut self.vault;
            let first = dice.index(objects.len());
            let end = if dice.percent(50) {
                first + 1
            } else {
                objects.len()
            };
            objects.drain(first..end);
            self.trace.line(format_args!(
                "{:>8} the vault loses objects {first}..{end}",
                self.time_ms
            ));
        }
    }
}
