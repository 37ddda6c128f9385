//! When each member was last connected, and which events it had confirmed by then.
//!
//! The file `last-seen` in the state directory is JSON: `version`, `group`, and `devices` by id, each with `known_since`
//! and `last_seen` (seconds since 1970) and `confirmed` (the size of each log, by its id). After an unfinished sync, version 2 adds
//! `reported`: the paths and bytes that the member lacked, and the log sizes at that time. Version 3 adds `contact`: its last
//! `version`, `address` and `omitted` files and bytes. Version 4 adds `receipt`: the `logs` that it has confirmed since, `except` for
//! pairs of a path's bytes and the log sizes confirmed there. The file is replaced atomically.
//!
//! An idle disk is written at most every [`IDLE_SAVE`], so a crash can make `last_seen` that much too old. A missing or damaged
//! file only loses this history: no device then counts as having confirmed anything.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use p2p_sync_core::engine::Lacks;
use p2p_sync_core::ids::{DeviceId, Dot, GroupId, ShortId};
use p2p_sync_core::rel_path::RelPath;
use serde::{Deserialize, Serialize};

use super::receipt::{Receipt, StoredReceipt, decode_sizes, encode_sizes};
use p2p_sync_daemon_network::Identity;

const VERSION: u32 = 4;
/// The shortest time between two writes while no files are synced.
const IDLE_SAVE: Duration = Duration::from_secs(6 * 3600);
/// The shortest time between two writes while files are synced, which keeps the disk awake anyway.
const BUSY_SAVE: Duration = Duration::from_secs(60);
/// After a start, members get this long to connect before they count as absent; dials back off to a minute.
const RECONNECT_TIME: Duration = Duration::from_secs(120);

/// The number of events in each log.
pub(crate) type LogSizes = BTreeMap<ShortId, u64>;

/// What a member last reported to lack, and this device's events at that time.
pub(crate) type Reported = (Lacks, Arc<LogSizes>);

/// Another member's current state.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sighting {
    pub(crate) device: DeviceId,
    pub(crate) is_connected: bool,
    /// Whether it has confirmed that it is up to date with this device.
    pub(crate) is_in_sync: bool,
    pub(crate) lacks: Option<Lacks>,
}

/// What a member reported when it was last connected. Unknown values are empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Contact {
    pub(crate) version: String,
    pub(crate) address: String,
    /// The files and bytes that it leaves out.
    pub(crate) omitted: Option<(u64, u64)>,
}

#[derive(Debug)]
pub(crate) struct Presence {
    group: Option<GroupId>,
    members: BTreeMap<DeviceId, Member>,
    started: Instant,
    saved: Instant,
    /// How long after the last write the unsaved changes are due; `None` if there are none.
    save_after: Option<Duration>,
}

#[derive(Debug, Default)]
struct Member {
    contact: Contact,
    known_since: u64,
    last_seen: Option<u64>,
    confirmed: Option<Arc<LogSizes>>,
    receipt: Arc<Receipt>,
    /// When it was last connected or added in this run, by a clock that cannot be set.
    present_at: Option<Instant>,
    /// `None` once it is up to date.
    reported: Option<Reported>,
}

#[derive(Serialize, Deserialize)]
struct StoredFile {
    version: u32,
    group: Option<String>,
    devices: BTreeMap<String, StoredMember>,
}

#[derive(Serialize, Deserialize)]
struct StoredMember {
    #[serde(default)]
    contact: Contact,
    known_since: u64,
    last_seen: Option<u64>,
    confirmed: Option<BTreeMap<String, u64>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    receipt: Option<StoredReceipt>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reported: Option<(u64, u64, BTreeMap<String, u64>)>,
}

impl Presence {
    pub(crate) const fn new(now: Instant) -> Self {
        Self {
            group: None,
            members: BTreeMap::new(),
            started: now,
            saved: now,
            save_after: None,
        }
    }

    /// Reads a file; `None` if it is damaged or of another version.
    pub(crate) fn decode(text: &str, now: Instant) -> Option<Self> {
        let file: StoredFile = serde_json::from_str(text).ok()?;
        let mut presence = (1..=VERSION).contains(&file.version).then(|| Self::new(now))?;
        presence.group = file.group.and_then(|group| GroupId::from_hex(&group).ok());
        for (id, stored) in file.devices {
            let confirmed = stored.confirmed.and_then(decode_sizes);
            let receipt = stored
                .receipt
                .and_then(Receipt::decode)
                .or_else(|| confirmed.clone().map(Receipt::complete));
            let member = Member {
                known_since: stored.known_since,
                last_seen: stored.last_seen,
                confirmed,
                receipt: Arc::new(receipt.unwrap_or_default()),
                present_at: None,
                contact: stored.contact,
                reported: stored.reported.and_then(|(paths, bytes, logs)| {
                    Some((
                        Lacks {
                            paths,
                            bytes,
                            here: 0,
                        },
                        decode_sizes(logs)?,
                    ))
                }),
            };
            presence.members.insert(DeviceId::from_hex(&id).ok()?, member);
        }
        Some(presence)
    }

    /// Returns the file's new content if a write is due, or if anything is unsaved and the daemon `is_stopping`.
    pub(crate) fn take_unsaved(&mut self, now: Instant, is_stopping: bool) -> Option<String> {
        let elapsed = now.duration_since(self.saved);
        self.save_after.take_if(|wait| is_stopping || elapsed >= *wait)?;
        self.saved = now;
        let devices = self.members.iter().map(|(device, member)| {
            let stored = StoredMember {
                known_since: member.known_since,
                last_seen: member.last_seen,
                contact: member.contact.clone(),
                confirmed: member.confirmed.as_deref().map(encode_sizes),
                receipt: member.receipt.encode(),
                reported: member
                    .reported
                    .as_ref()
                    .map(|(lacks, logs)| (lacks.paths, lacks.bytes, encode_sizes(logs))),
            };
            (device.to_hex(), stored)
        });
        let file = StoredFile {
            version: VERSION,
            group: self.group.map(|group| group.to_hex()),
            devices: devices.collect(),
        };
        serde_json::to_string(&file).ok()
    }

    /// Forgets former members, and everything if this device is now in another group.
    pub(crate) fn retain(&mut self, group: GroupId, members: &[Sighting]) {
        let is_same_group = self.group.replace(group).is_none_or(|before| before == group);
        let count = self.members.len();
        self.members
            .retain(|device, _| is_same_group && members.iter().any(|member| member.device == *device));
        if self.members.len() < count {
            self.save_after = Some(Duration::ZERO);
        }
    }

    /// Records a member's state; `logs` are the durable events of this device.
    pub(crate) fn observe(&mut self, sighting: Sighting, logs: &LogSizes, wall: SystemTime, now: Instant) {
        let seconds = wall.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let mut save_after = |wait: Duration| {
            self.save_after = Some(self.save_after.map_or(wait, |before| before.min(wait)));
        };
        let member = self.members.entry(sighting.device).or_insert_with(|| {
            save_after(Duration::ZERO);
            Member {
                known_since: seconds,
                present_at: Some(now),
                ..Member::default()
            }
        });
        if !sighting.is_connected {
            return;
        }
        member.present_at = Some(now);
        if sighting.is_in_sync {
            member.reported = None;
        } else if let Some(lacks) = sighting.lacks.filter(|lacks| lacks.paths > 0)
            && member.reported.as_ref().is_none_or(|(last, _)| *last != lacks)
        {
            member.reported = Some((lacks, Arc::new(logs.clone())));
            save_after(BUSY_SAVE);
        }
        let is_first = member.last_seen.replace(seconds).is_none();
        save_after(if is_first { Duration::ZERO } else { IDLE_SAVE });
        if sighting.is_in_sync && member.confirmed.as_deref() != Some(logs) {
            let logs = Arc::new(logs.clone());
            member.receipt = Arc::new(Receipt::complete(Arc::clone(&logs)));
            member.confirmed = Some(logs);
            save_after(BUSY_SAVE);
        }
    }

    /// Records that a member has everything in `logs` but these paths.
    pub(crate) fn note_receipt(&mut self, device: &DeviceId, logs: &LogSizes, lacking: &BTreeSet<RelPath>) {
        if let Some(member) = self.members.get_mut(device)
            && let Some(receipt) = member.receipt.extended(logs, lacking)
        {
            member.receipt = Arc::new(receipt);
            self.save_after = Some(self.save_after.map_or(BUSY_SAVE, |wait| wait.min(BUSY_SAVE)));
        }
    }

    /// The next write of `last_seen` saves it.
    pub(crate) fn note_contact(&mut self, device: &DeviceId, identity: &Identity) {
        if let Some(member) = self.members.get_mut(device) {
            member.contact = Contact {
                version: identity.version.clone(),
                omitted: identity.omitted.map(|it| (it.files, it.bytes)),
                address: identity
                    .address
                    .as_ref()
                    .map(ToString::to_string)
                    .unwrap_or_default(),
            };
        }
    }

    pub(crate) fn contact(&self, device: &DeviceId) -> Contact {
        self.members
            .get(device)
            .map(|member| member.contact.clone())
            .unwrap_or_default()
    }

    pub(crate) fn last_seen(&self, device: &DeviceId) -> Option<SystemTime> {
        UNIX_EPOCH.checked_add(Duration::from_secs(self.members.get(device)?.last_seen?))
    }

    /// Returns whether a member has been offline for longer than `limit`. A limit of zero is never exceeded.
    pub(crate) fn is_absent(
        &self,
        device: &DeviceId,
        limit: Duration,
        wall: SystemTime,
        now: Instant,
    ) -> bool {
        let Some(member) = self.members.get(device).filter(|_| !limit.is_zero()) else {
            return false;
        };
        let observed = now.duration_since(member.present_at.unwrap_or(self.started));
        let since = Duration::from_secs(member.last_seen.unwrap_or(member.known_since));
        let by_wall_clock = wall
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .saturating_sub(since);
        observed > limit || (observed > RECONNECT_TIME && by_wall_clock > limit)
    }

    /// Returns the number of other devices' events that a member has not confirmed; `None` if it never confirmed any.
    pub(crate) fn events_behind(&self, device: &DeviceId, logs: &LogSizes) -> Option<u64> {
        let confirmed = self.members.get(device)?.confirmed.as_ref()?;
        let others = logs.iter().filter(|(log, _)| **log != device.short());
        Some(
            others
                .map(|(log, size)| size.saturating_sub(confirmed.get(log).copied().unwrap_or(0)))
                .sum(),
        )
    }

    pub(crate) fn reported(&self, device: &DeviceId) -> Option<Reported> {
        self.members.get(device)?.reported.clone()
    }

    pub(crate) fn receipt(&self, device: &DeviceId) -> Arc<Receipt> {
        self.members
            .get(device)
            .map(|member| Arc::clone(&member.receipt))
            .unwrap_or_default()
    }

    pub(crate) fn has_confirmed(&self, device: &DeviceId, path: &RelPath, dot: Dot) -> bool {
        has_confirmed(device, self.receipt(device).at(path), dot)
    }
}

/// Returns whether a member wrote a version, or confirmed its event.
pub(super) fn has_confirmed(device: &DeviceId, confirmed: &LogSizes, dot: Dot) -> bool {
    dot.device == device.short() || confirmed.get(&dot.device).is_some_and(|size| dot.seq < *size)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANNA: DeviceId = DeviceId::new([1; 32]);
    const BEN: DeviceId = DeviceId::new([2; 32]);
    const GROUP: GroupId = GroupId::new([3; 32]);
    const DAY: Duration = Duration::from_secs(24 * 3600);

    const fn ben(is_connected: bool) -> Sighting {
        Sighting {
            device: BEN,
            is_connected,
            is_in_sync: is_connected,
            lacks: None,
        }
    }

    fn path(name: &str) -> RelPath {
        RelPath::parse(name).unwrap()
    }

    fn logs(annas: u64, bens: u64) -> LogSizes {
        [(ANNA.short(), annas), (BEN.short(), bens)].into()
    }

    /// Returns the record of a daemon that saw ben on day 100, after a restart.
    fn restarted(now: Instant) -> Presence {
        let mut presence = Presence::new(now);
        presence.retain(GROUP, &[ben(true)]);
        presence.observe(ben(true), &logs(5, 1), UNIX_EPOCH + 100 * DAY, now);
        Presence::decode(&presence.take_unsaved(now, false).unwrap(), now).unwrap()
    }

    #[test]
    fn a_flapping_member_of_an_idle_group_causes_four_writes_a_day() {
        let start = Instant::now();
        let mut presence = restarted(start);
        let writes = (1..=24 * 60).filter(|minute| {
            let passed = Duration::from_secs(60 * minute);
            presence.observe(
                ben(minute % 2 == 0),
                &logs(5, 1),
                UNIX_EPOCH + passed,
                start + passed,
            );
            presence.take_unsaved(start + passed, false).is_some()
        });
        assert_eq!(writes.count(), 4);
        presence.observe(ben(false), &logs(9, 1), UNIX_EPOCH, start + 9 * DAY);
        assert_eq!(presence.take_unsaved(start + 9 * DAY, true), None);
    }

    #[test]
    fn confirmations_survive_a_restart_but_not_a_change_of_group() {
        let mut presence = restarted(Instant::now());
        let dot = |device: DeviceId, seq| Dot {
            device: device.short(),
            seq,
            item: 0,
        };
        assert_eq!(presence.last_seen(&BEN), Some(UNIX_EPOCH + 100 * DAY));
        assert_eq!(presence.events_behind(&BEN, &logs(8, 7)), Some(3));
        assert!(
            presence.has_confirmed(&BEN, &path("a"), dot(ANNA, 4))
                && presence.has_confirmed(&BEN, &path("a"), dot(BEN, 6))
        );
        assert!(!presence.has_confirmed(&BEN, &path("a"), dot(ANNA, 5)));
        presence.retain(GroupId::new([4; 32]), &[ben(false)]);
        assert!(!presence.has_confirmed(&BEN, &path("a"), dot(ANNA, 4)));
    }

    #[test]
    fn a_lacking_path_keeps_its_last_confirmation_across_a_restart() {
        let now = Instant::now();
        let mut presence = restarted(now);
        presence.note_receipt(&BEN, &logs(7, 1), &[path("a")].into());
        presence.note_receipt(&BEN, &logs(9, 1), &[path("a"), path("b")].into());
        let text = presence.take_unsaved(now, true).unwrap();
        assert!(text.contains(r#""except":[[[97],{"#), "{text}");
        let mut presence = Presence::decode(&text, now).unwrap();
        let sizes = |presence: &Presence| {
            ["a", "b", "c"].map(|name| presence.receipt(&BEN).at(&path(name))[&ANNA.short()])
        };
        assert_eq!(sizes(&presence), [5, 7, 9]);
        presence.observe(ben(true), &logs(9, 1), UNIX_EPOCH, now);
        assert_eq!(sizes(&presence), [9; 3]);
    }

    #[test]
    fn absence_counts_across_restarts_once_members_had_time_to_reconnect() {
        let start = Instant::now();
        let presence = restarted(start);
        let is_absent =
            |limit, day: u32, uptime| presence.is_absent(&BEN, limit, UNIX_EPOCH + day * DAY, start + uptime);
        assert!(!is_absent(7 * DAY, 108, RECONNECT_TIME / 2));
        assert!(is_absent(7 * DAY, 108, RECONNECT_TIME * 2));
        assert!(!is_absent(7 * DAY, 106, RECONNECT_TIME * 2));
        assert!(!is_absent(Duration::ZERO, 108, 8 * DAY));
        assert!(is_absent(7 * DAY, 8, 8 * DAY), "the wall clock was set back");
    }

    #[test]
    fn version_1_stays_readable_and_other_files_are_refused() {
        let (ben, log, now) = (BEN.to_hex(), ANNA.short().to_hex(), Instant::now());
        let text = format!(
            r#"{{"version":1,"group":null,"devices":{{"{ben}":{{"known_since":1,"last_seen":2,"confirmed":{{"{log}":3}}}}}}}}"#
        );
        assert_eq!(
            Presence::decode(&text, now)
                .unwrap()
                .events_behind(&BEN, &logs(4, 0)),
            Some(1)
        );
        for bad in ["", &text[..40], &text.replace(r#""version":1"#, r#""version":5"#)] {
            assert!(Presence::decode(bad, now).is_none(), "{bad}");
        }
    }
}
