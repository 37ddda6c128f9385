//! Reads the records of the last run.

use std::collections::{BTreeMap, BTreeSet};

use super::own_log::OwnLogs;
use super::record::{Intent, Parsed, Record, Tx, parse};
use super::stamp::Stamp;

/// What the last run left behind.
#[derive(Debug, Default)]
pub(super) struct Found {
    pub(super) clean: bool,
    pub(super) damaged: bool,
    pub(super) rebooted: bool,
    pub(super) installs: Vec<Intent>,
    /// The stamps in the order in which they were created.
    pub(super) stamps: Vec<Stamp>,
}

/// The state that this run continues with.
#[derive(Debug, Default)]
pub(super) struct Replay {
    pub(super) good_len: u64,
    pub(super) recover: BTreeSet<Vec<u8>>,
    pub(super) open: BTreeMap<Tx, Intent>,
    pub(super) own_logs: OwnLogs,
    order: Vec<Tx>,
    /// The number of `Open` records read.
    starts: u32,
    /// Whether any record other than `Open` and `OwnSeq` was read.
    is_past_head: bool,
}

/// Reads a journal; `None` if there is none.
pub(super) fn replay(bytes: Option<&[u8]>, boot_id: [u8; 16]) -> (Found, Replay) {
    let mut found = Found {
        clean: bytes.is_none(),
        ..Found::default()
    };
    let mut replay = Replay::default();
    let bytes = bytes.unwrap_or_default();
    let mut at = 0;
    loop {
        match parse(&bytes[at..]) {
            Parsed::Record(record, len) => {
                replay.apply(*record, &mut found, boot_id);
                at += len;
                replay.good_len = at as u64;
            }
            Parsed::End => break,
            Parsed::Bad => {
                match (at + 1..bytes.len()).find(|i| matches!(parse(&bytes[*i..]), Parsed::Record(..))) {
                    Some(good) => {
                        found.damaged = true;
                        at = good;
                    }
                    None => break,
                }
            }
        }
    }
    let order = std::mem::take(&mut replay.order).into_iter();
    found.installs = order.filter_map(|tx| replay.open.get(&tx).cloned()).collect();
    found.clean &= !found.damaged;
    if found.damaged {
        replay.recover = BTreeSet::from([b".".to_vec()]);
    } else if !found.clean {
        let paths = found.installs.iter().map(|i| i.path.as_bytes().to_vec());
        replay.recover.extend(paths);
    }
    (found, replay)
}

impl Replay {
    fn apply(&mut self, record: Record, found: &mut Found, this_boot: [u8; 16]) {
        let is_head = matches!(record, Record::Open { .. } | Record::OwnSeq(..));
        let was_past_head = self.is_past_head;
        self.is_past_head |= !is_head;
        match record {
            Record::Open { stamp, boot_id } => {
                found.stamps.push(stamp);
                found.rebooted = boot_id != this_boot || this_boot == [0; 16];
                found.clean = false;
                self.starts += 1;
            }
            Record::OwnSeq(log, size) => {
                self.own_logs.note(log, size);
                found.clean = false;
            }
            Record::InUse(paths) => {
                // The first versions ended a proper shutdown this way if installs were still watched.
                found.clean = self.starts == 1 && !was_past_head && paths.is_empty();
                self.recover = paths.into_iter().collect();
            }
            Record::Install(intent) => {
                found.clean &= intent.is_recorded();
                let tx = intent.tx;
                if self.open.insert(tx, intent).is_none() {
                    self.order.push(tx);
                }
            }
            Record::Done(tx) => {
                found.clean = false;
                self.open.remove(&tx);
            }
            Record::Clean => {
                found.clean = true;
                self.recover.clear();
            }
        }
    }
}
