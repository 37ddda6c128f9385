//! Builds large groups without the cost of joining one by one, and delivers summaries.

use p2p_sync_core::access::{GrantFlags, Role, Scopes};
use p2p_sync_core::engine::{EngineConfig, Input, SyncEngine};
use p2p_sync_core::ledger::{EventKind, Grant, GrantVia, Item};

use super::{TestDevice, TestGroup, device};

impl TestGroup {
    /// Returns `count` editors that have the same ledger and are not connected. The founder is offline.
    pub(crate) fn large(count: usize) -> Self {
        let mut group = Self::pair();
        let new = |number: usize| {
            let mut new = device(u8::MAX, false);
            new.config.secret[..8].copy_from_slice(&(number as u64).to_be_bytes());
            new.config.seed = new.config.secret;
            new.engine = SyncEngine::new(new.config.clone(), new.store.recover());
            new
        };
        let mut devices: Vec<TestDevice> = (0..count).map(new).collect();
        // One event per device would exceed the rate limit for pushes.
        for batch in devices.chunks(100) {
            let grant = |new: &TestDevice| {
                Item::Grant(Grant {
                    device: new.id(),
                    role: Role::Editor,
                    name: String::new(),
                    via: GrantVia::Author,
                    scopes: Scopes::whole(),
                    flags: GrantFlags::default(),
                    person: None,
                })
            };
            group.forge(0, EventKind::Admin, batch.iter().map(grant).collect(), None, &[1]);
        }
        assert_eq!(group.devices[1].engine.status().peers.len(), count + 2);
        for new in &mut devices {
            new.store.restore(group.devices[1].store.durable().clone());
            // Otherwise each device would first advertise its capabilities in an event, which all others verify.
            let config = EngineConfig {
                emulated_release: Some(vec![]),
                ..new.config.clone()
            };
            new.engine = SyncEngine::new(config, new.store.recover());
        }
        group.devices = devices;
        for index in 0..count {
            group.tell(index, Input::Start { installs: vec![] });
        }
        group
    }

    /// Like [`Self::connect`], but as on a real network no request arrives before both ends know of the connection.
    pub(crate) fn connect_at_once(&mut self, a: usize, b: usize) {
        for (one, other) in [(a, b), (b, a)] {
            let connected = Input::Connected {
                device: self.devices[other].id(),
                address: String::new(),
                local: false,
                near: false,
            };
            self.inbox.push_back((one, connected));
        }
        self.settle();
    }

    pub(super) fn deliver_summaries(&mut self, sender: usize) {
        while let Some((to, summary)) = self.devices[sender].jobs.summaries.pop_front() {
            let (from, now) = (self.devices[sender].id(), self.now());
            let recipient = self.devices.iter().position(|device| device.id() == to);
            if let Some(index) = recipient.filter(|index| !(self.loses_summary)(sender, *index)) {
                let device = &mut self.devices[index];
                device
                    .engine
                    .handle(Input::Summary(from, summary), now, device.store.durable());
                self.drain(index);
            }
        }
    }
}
