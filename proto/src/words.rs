//! User-facing wording shared by `syncctl` and the web UI.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::v1;
use crate::v1::{DeviceProgress, FolderState, Holds, Progress};

/// Returns a time for a message: local, and with its zone, since a client may have another.
#[must_use]
pub fn zoned_time(time: prost_types::Timestamp) -> String {
    let time = jiff::Timestamp::from_second(time.seconds).unwrap_or_default();
    time.to_zoned_datetime(jiff::tz::TimeZone::system())
        .strftime("%Y-%m-%d %H:%M %Z")
        .to_string()
}

/// Devices that are named where only their number matters.
const NAMED: usize = 3;

/// Returns whether a character controls a terminal, breaks a line or changes the direction of the text after it.
#[must_use]
pub fn is_unprintable(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns bytes as text that does nothing to a terminal: UTF-8 as it is, control characters, `\` and other bytes as `\xNN`.
#[must_use]
pub fn escape(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            if is_unprintable(c) || c == '\\' {
                let mut buffer = [0; 4];
                for byte in c.encode_utf8(&mut buffer).bytes() {
                    let _ = write!(text, "\\x{byte:02x}");
                }
            } else {
                text.push(c);
            }
        }
        for byte in chunk.invalid() {
            let _ = write!(text, "\\x{byte:02x}");
        }
    }
    text
}

/// Returns a line of a text as [`escape`] does, but with tabs and backslashes, of which texts are full.
#[must_use]
pub fn escape_line(line: &[u8]) -> String {
    let kept = |byte: &u8| matches!(byte, b'\t' | b'\\');
    let parts = line.split_inclusive(kept).map(|part| match part.split_last() {
        Some((last, rest)) if kept(last) => escape(rest) + if *last == b'\t' { "\t" } else { "\\" },
        _ => escape(part),
    });
    parts.collect()
}

/// Returns the first 8 digits of an id, enough for people.
#[must_use]
pub fn short(id: &str) -> &str {
    id.get(..8).unwrap_or(id)
}

/// Returns a number with commas.
#[must_use]
pub fn number(n: u64) -> String {
    let digits = n.to_string();
    let mut text = String::new();
    for (i, c) in digits.chars().enumerate() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            text.push(',');
        }
        text.push(c);
    }
    text
}

/// Returns a size in binary units with one decimal.
#[must_use]
pub fn size(bytes: u64) -> String {
    let units = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    if bytes < 1024 {
        return format!("{bytes} B");
    }
    let power = (bytes.ilog2() / 10) as usize;
    let tenths = (u128::from(bytes) * 10) >> (10 * power);
    format!("{}.{} {}", tenths / 10, tenths % 10, units[power - 1])
}

/// Returns a time span in its two greatest units.
#[must_use]
pub fn span(seconds: u64) -> String {
    let (d, h, m, s) = (
        seconds / 86_400,
        seconds / 3_600 % 24,
        seconds / 60 % 60,
        seconds % 60,
    );
    match (d, h, m) {
        (0, 0, 0) => format!("{s}s"),
        (0, 0, _) => format!("{m}m {s}s"),
        (0, _, _) => format!("{h}h {m}m"),
        _ => format!("{d}d {h}h"),
    }
}

/// Returns a number with its noun.
#[must_use]
pub fn counted(count: u64, one: &str, many: &str) -> String {
    format!("{} {}", number(count), if count == 1 { one } else { many })
}

/// Returns names as a sentence has them, of many only some; `None` if there are none.
#[must_use]
pub fn listed(mut names: Vec<String>) -> Option<String> {
    if names.len() > NAMED + 1 {
        let more = names.len() - NAMED;
        names.truncate(NAMED);
        names.push(format!("{more} others"));
    }
    let last = names.pop()?;
    Some(if names.is_empty() {
        last
    } else {
        format!("{} and {last}", names.join(", "))
    })
}

/// Returns a folder's state as JSON spells it.
#[must_use]
pub fn folder_state(state: FolderState) -> &'static str {
    match state {
        FolderState::Unspecified => "unknown",
        FolderState::Starting => "starting",
        FolderState::Scanning => "scanning",
        FolderState::Syncing => "syncing",
        FolderState::InSync => "in_sync",
        FolderState::Paused => "paused",
        FolderState::Failed => "failed",
        FolderState::Removed => "removed",
    }
}

/// Returns the name of a role; `None` for a device without one.
#[must_use]
pub fn role(role: v1::Role) -> Option<&'static str> {
    match role {
        v1::Role::Unspecified => None,
        v1::Role::Viewer => Some("viewer"),
        v1::Role::Editor => Some("editor"),
        v1::Role::Admin => Some("admin"),
        v1::Role::Owner => Some("owner"),
    }
}

/// Returns a device's name, or the beginning of its id, with its person if it has one.
#[must_use]
pub fn device_text(device: &v1::Device) -> String {
    let name = if device.name.is_empty() {
        short(&device.id)
    } else {
        &device.name
    };
    let name = escape(name.as_bytes());
    match device.person.as_str() {
        "" => name,
        person => format!("{name} ({})", escape(person.as_bytes())),
    }
}

/// Returns the folder's state. Of a device that is alone nothing can be in sync. Its commands name the `selected` folder.
#[must_use]
pub fn state(status: &v1::Status, selected: Option<&str>) -> String {
    let syncctl = crate::action::program(selected);
    let folder = status.folder.clone().unwrap_or_default();
    let peers = status.peers.unwrap_or_default();
    let state = folder_state(folder.state()).replace('_', " ");
    match folder.state() {
        FolderState::Removed => format!(
            "{state}: this device is no longer a member; its files were kept; to rejoin: {syncctl} join TICKET"
        ),
        _ if !folder.failure.is_empty() => format!("{state}: {}", escape_line(folder.failure.as_bytes())),
        FolderState::InSync | FolderState::Syncing if !folder.mass_changes.is_empty() => {
            format!(
                "waiting for your decision: {}",
                held_changes(&folder.mass_changes)
            )
        }
        FolderState::Starting if status.has_warning(crate::findings::Code::JOIN_UNAPPROVED) => {
            "waiting for approval on the other device".to_owned()
        }
        FolderState::InSync if peers.total == 0 => {
            format!("not shared yet; to add a device: {syncctl} invite create")
        }
        FolderState::InSync if peers.connected == 0 => {
            "no known changes to download, but all other devices are offline".to_owned()
        }
        FolderState::InSync if folder.unread > 0 => unread(folder.unread),
        _ => state,
    }
}

/// Reports an answer about leftovers.
#[must_use]
pub fn leftovers_answered(keep: bool, resolved: u64, remaining: u64) -> String {
    let [files, rest] = [resolved, remaining].map(|count| counted(count, "file", "files"));
    match (keep, remaining) {
        (false, _) => format!("Removing {files} to the old versions."),
        (true, 0) => format!("Published {files} again."),
        (true, _) => format!(
            "Published {files} again. Omitted {rest}: purged, withdrawn, or not writable by this device."
        ),
    }
}

/// Replaces "in sync" and "up to date" for a device that cannot read these many paths.
#[must_use]
pub fn unread(paths: u64) -> String {
    format!("{} cannot be read and sent", counted(paths, "path", "paths"))
}

/// Returns how much of these mass changes is applied on this device, and how much is held.
#[must_use]
pub fn held_changes(changes: &[v1::MassChange]) -> String {
    let sum = |count: fn(&v1::MassChange) -> u64| changes.iter().map(count).sum::<u64>();
    let (all, held, verb) = (
        sum(|it| it.count),
        sum(|it| it.held),
        changed(sum(|it| it.deletions), sum(|it| it.rewrites)),
    );
    match (all.saturating_sub(held), held) {
        (0, held) => format!("{} held", number(held)),
        (applied, 0) => format!("{} {verb} (restorable)", number(applied)),
        (applied, held) => format!("{} {verb} (restorable), {} held", number(applied), number(held)),
    }
}

const fn changed(deletions: u64, rewrites: u64) -> &'static str {
    match (deletions, rewrites) {
        (1.., 0) => "deleted",
        (0, 1..) => "rewritten",
        _ => "deleted or rewritten",
    }
}

/// Returns who did what in a mass change, such as `ben deleted 150 files in scans`.
#[must_use]
pub fn mass_change(change: &v1::MassChange) -> String {
    let files = counted(change.count, "file", "files");
    let what = match (change.deletions, change.rewrites) {
        (_, 0) => format!("deleted {files}"),
        (0, _) => format!("rewrote {files}"),
        (deletions, rewrites) => format!(
            "deleted {} and rewrote {} files",
            number(deletions),
            number(rewrites)
        ),
    };
    let place = (!change.directory.is_empty()).then(|| format!(" in {}", escape(&change.directory)));
    format!(
        "{} {what}{}",
        device_text(&change.device.clone().unwrap_or_default()),
        place.unwrap_or_default()
    )
}

/// Returns a device's name if it is safe to paste into a shell, and otherwise its id.
#[must_use]
pub fn typed_device(name: &str, id: &str) -> String {
    let is_plain = name
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    let is_word = is_plain && name.starts_with(|c: char| c.is_ascii_alphanumeric());
    if is_word { name } else { id }.to_owned()
}

/// In the ID of an undo: the changes that await confirmation.
pub const HELD: &str = "held";

/// Returns the ID for `undo` of a device's held changes, or of one of its listed ones.
#[must_use]
pub fn undo_id(device: &str, listed: Option<u64>) -> String {
    let change = listed.map_or_else(|| HELD.to_owned(), |id| id.to_string());
    format!("{device}@{change}")
}

/// Returns the remaining files and bytes.
#[must_use]
pub fn left(amount: &v1::Amount) -> String {
    let files = counted(amount.files_to_go, "file", "files");
    match amount.bytes_to_go {
        0 => files,
        bytes => format!("{files}, {}", size(bytes)),
    }
}

/// Returns rate and time left as far as they are known, each after a comma.
#[must_use]
pub fn speed(rate: Option<u64>, left: Option<prost_types::Duration>) -> String {
    let rate = match rate {
        None => String::new(),
        Some(0) => ", waiting".to_owned(),
        Some(rate) => format!(", {}/s", size(rate)),
    };
    let left = left.and_then(|left| u64::try_from(left.seconds).ok());
    let left = left.map_or_else(String::new, |left| format!(", {} left", span(left)));
    rate + &left
}

/// Returns a bandwidth limit in the decimal units in which it is set.
#[must_use]
pub fn rate_limit(bytes: u64) -> String {
    let (unit, name) = if bytes >= 1_000_000 {
        (1_000_000, "MB/s")
    } else {
        (1_000, "kB/s")
    };
    let hundredths = (u128::from(bytes) * 100 + unit / 2) / unit;
    let (whole, part) = (hundredths / 100, hundredths % 100);
    let part = format!(".{part:02}");
    format!(
        "{whole}{}{name}",
        part.trim_end_matches('0').trim_end_matches('.')
    )
}

/// Returns what a device lacks, with its name; `None` if it lacks nothing, or is away.
#[must_use]
pub fn lack(device: &DeviceProgress) -> Option<String> {
    let name = || device_text(&device.device.clone().unwrap_or_default());
    match (device.holds(), &device.lacks) {
        (Holds::Lacks, Some(lacks)) => Some(format!("{} needs {}", name(), left(lacks))),
        (Holds::NotKnown, _) => Some(format!("{} is out of sync", name())),
        _ => None,
    }
}

/// Warns about the members that cannot have heard of a removal from this device.
#[must_use]
pub fn unaware_of_removal(peers: &[crate::v1::Peer], removed: &[crate::v1::Device]) -> Option<String> {
    let offline = peers.iter().filter(|peer| {
        peer.state() == crate::v1::PeerState::Disconnected && peer.role() != crate::v1::Role::Unspecified
    });
    let others = offline
        .flat_map(|peer| &peer.device)
        .filter(|it| removed.iter().all(|gone| gone.id != it.id));
    let names = listed(others.map(device_text).collect())?;
    Some(format!(
        "Offline or paused: {names}. A member keeps syncing with a removed device until it hears of the removal"
    ))
}

/// Returns who has everything, and who is not connected.
#[must_use]
pub fn standing(progress: &Progress) -> Vec<String> {
    let mut rest = progress.clone();
    let unreading = rest.devices.extract_if(.., |it| it.unread > 0).map(|it| {
        let name = device_text(&it.device.unwrap_or_default());
        format!("on {name}, {}", unread(it.unread))
    });
    [unreading.collect(), standing_of_complete(&rest)].concat()
}

fn standing_of_complete(progress: &Progress) -> Vec<String> {
    let line = |holds, one: &str, many: &str| {
        let is_one = progress.devices.iter().filter(|it| it.holds() == holds).count() == 1;
        let verb = if is_one { one } else { many };
        Some(format!("{} {verb}", names(progress, holds)?))
    };
    let away = line(Holds::Away, "is offline", "are offline");
    if let paths @ 1.. = progress.differing + progress.unread {
        let how = format!("from this folder in {}", counted(paths, "path", "paths"));
        let differs = |holds| line(holds, &format!("differs {how}"), &format!("differ {how}"));
        return [differs(Holds::All), differs(Holds::Chosen), away]
            .into_iter()
            .flatten()
            .collect();
    }
    let all = if progress.local_only.is_empty() {
        line(Holds::All, "is up to date", "are up to date")
    } else {
        line(
            Holds::All,
            "is up to date except for local-only files",
            "are up to date except for local-only files",
        )
    };
    let chosen = line(
        Holds::Chosen,
        "is up to date except for excluded directories",
        "are up to date except for excluded directories",
    );
    all.into_iter().chain(chosen).chain(away).collect()
}

/// Returns whether all that are connected leave out directories, so that something may be on this device only.
#[must_use]
pub fn is_nobody_whole(progress: &Progress) -> bool {
    let has = |holds: Holds| progress.devices.iter().any(|it| it.holds() == holds);
    has(Holds::Chosen) && !has(Holds::All)
}

/// Returns the names of the devices that stand so, of many only some; `None` if there are none.
#[must_use]
pub fn names(progress: &Progress, holds: Holds) -> Option<String> {
    let devices = progress.devices.iter().filter(|it| it.holds() == holds);
    listed(
        devices
            .map(|it| device_text(&it.device.clone().unwrap_or_default()))
            .collect(),
    )
}

/// Returns whether another device forwards the connection with a peer.
#[must_use]
pub fn is_relayed(peer: &v1::Peer) -> bool {
    peer.address.contains("/p2p-circuit")
}

/// Returns the device through which another one is connected: its id stands in the address, before the word `p2p-circuit`.
#[must_use]
pub fn relay<'a>(peer: &v1::Peer, peers: &'a [v1::Peer]) -> Option<&'a v1::Device> {
    let (relay, _) = peer.address.split_once("/p2p-circuit")?;
    let (_, id) = relay.rsplit_once('/')?;
    let devices = peers.iter().filter_map(|peer| peer.device.as_ref());
    devices.into_iter().find(|device| device.peer_id == id)
}

/// Returns how a connected device is reached.
#[must_use]
pub fn way(peer: &v1::Peer, peers: &[v1::Peer]) -> String {
    match relay(peer, peers) {
        Some(device) => format!("through {}", escape(device.name.as_bytes())),
        None if is_relayed(peer) => "through a relay".to_owned(),
        None if peer.near => "on the local network".to_owned(),
        None => "directly".to_owned(),
    }
}

/// Quotes a path for a shell.
#[must_use]
pub fn shell_word(path: &std::path::Path) -> String {
    let text = path.display().to_string();
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-+:@%".contains(c);
    if text.chars().all(plain) {
        text
    } else {
        format!("'{}'", text.replace('\'', "'\\''"))
    }
}

/// Counts files and names their directories: `145 files (130 in photos/2019, 15 in thesis)`.
#[must_use]
pub fn files_by_directory(paths: &[&[u8]]) -> String {
    const MAX_NAMED: usize = 20;
    let parents = paths.iter().map(|path| {
        let mut names: Vec<_> = path.split(|byte| *byte == b'/').collect();
        names.pop();
        names
    });
    let parents: Vec<_> = parents.collect();
    let depth = common_directory(&parents).len();
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for names in parents {
        groups.entry(names.get(depth).copied()).or_default().push(names);
    }
    let place = |group: &[Vec<&[u8]>]| match common_directory(group) {
        [] => "at the top of the folder".to_owned(),
        names => format!("in {}", escape(&names.join(&b'/'))),
    };
    let (files, groups) = (
        counted(paths.len() as u64, "file", "files"),
        Vec::from_iter(groups.into_values()),
    );
    match &groups[..] {
        [] => files,
        [only] => format!("{files} {}", place(only)),
        _ => {
            let (named, rest) = groups.split_at(groups.len().min(MAX_NAMED));
            let mut parts: Vec<_> = named
                .iter()
                .map(|it| format!("{} {}", it.len(), place(it)))
                .collect();
            let rest: usize = rest.iter().map(Vec::len).sum();
            parts.extend((rest > 0).then(|| format!("{rest} elsewhere")));
            format!("{files} ({})", parts.join(", "))
        }
    }
}

fn common_directory<'a, 'n>(directories: &'a [Vec<&'n [u8]>]) -> &'a [&'n [u8]] {
    let shared = |a: &'a [&'n [u8]], b| &a[..a.iter().zip(b).take_while(|(a, b)| a == b).count()];
    directories
        .iter()
        .map(Vec::as_slice)
        .reduce(shared)
        .unwrap_or_default()
}
