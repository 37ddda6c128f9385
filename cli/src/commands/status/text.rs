//! Text output of `syncctl status`, with the most urgent information first.

use std::fmt::Write as _;
use std::time::SystemTime;

use p2p_sync_proto::findings::{Code, Kind};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::{FolderState, Progress};

use p2p_sync_proto::words::{mass_change, typed_device, undo_id};

use crate::client::queries;
use crate::text::program::{self, SYNCCTL};
use crate::text::{counted, escape, number, prose, short, span, when};
use crate::view::progress::{lack, left, limit, speed, standing};
use crate::view::reach::{host_port, ways};
use crate::view::{device_text, is_ejected, role};

/// Columns of a line's name.
const NAME: usize = 10;
/// Warnings, and causes of stuck paths, that are shown; the rest is counted.
const MAX_ROWS: usize = 5;
/// Recent merges, and mass changes, that are shown.
const MAX_MERGES: usize = 3;
/// Addresses that are shown.
const MAX_ADDRESSES: usize = 3;
/// Directories that are not held here, and shown.
const MAX_LEFT_OUT: usize = 5;
/// Devices whose lack is shown.
const MAX_LACKING: usize = 3;

pub(super) fn state(status: &v1::Status) -> String {
    p2p_sync_proto::words::state(status, program::selected().as_deref())
}

/// The answers that complete the status.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Rest<'a> {
    pub(super) progress: Option<&'a Progress>,
    pub(super) vault: Option<&'a v1::Vault>,
    pub(super) peers: &'a [v1::Peer],
    pub(super) details: &'a [v1::PeerDetails],
    /// `None` if the overview is unavailable.
    pub(super) findings: Option<&'a [v1::Finding]>,
}

/// Returns the status for people.
pub(super) fn render(
    status: &v1::Status,
    Rest {
        progress,
        peers,
        details,
        findings,
        vault,
    }: &Rest<'_>,
    now: SystemTime,
) -> String {
    let folder = status.folder.clone().unwrap_or_default();
    let mut rows = Rows::default();
    let until = folder
        .paused_until
        .map(|time| format!(" until {}", when::local(time)));
    rows.add("State", &[state(status) + &until.unwrap_or_default()]);
    // A send-only folder downloads nothing; the paths that it needs are its differences from the group.
    if !status.has_warning(Code::SEND_ONLY_DIFFERS) {
        rows.add("Download", &to_go(&folder, *progress));
    }
    // A removed device does not sync with the others, even while they are connected.
    let members = progress.filter(|_| folder.state() != FolderState::Removed);
    rows.add(
        "Peers",
        &members
            .map(|progress| [others(progress, &folder, peers), omissions(progress, details)].concat())
            .unwrap_or_default(),
    );
    if folder.state() != FolderState::Removed {
        rows.add("Network", &ways(peers));
    }
    rows.add("Limit", &limit(status.limits).into_iter().collect::<Vec<_>>());
    let findings = findings.map_or_else(|| queries::findings_in(status), <[_]>::to_vec);
    rows.add("Problems", &problems(&findings));
    rows.add("Stuck", &stuck(&folder));
    rows.add("Changed", &applied(&folder.applied_mass_changes));
    rows.add("Merged", &merges(&status.merges));
    rows.add("Advice", &finding_lines(Kind::Recommendation.select(&findings)));
    let mut place = escape(&folder.path);
    if is_loaded(status) {
        let _ = write!(place, ", {}", counted(folder.files_total, "item", "items"));
    }
    rows.add("Folder", &[place]);
    rows.add(
        "Excluded",
        &left_out(&folder.left_out).into_iter().collect::<Vec<_>>(),
    );
    rows.add("Vault", vault.map(crate::view::vault::summary).as_slice());
    rows.add("Group", &[group(status)]);
    rows.add("Device", &[device(status)]);
    rows.add("Address", &addresses(&status.listen_addresses));
    rows.add("Daemon", &[daemon(status, now)]);
    rows.text
}

#[derive(Default)]
struct Rows {
    text: String,
}

impl Rows {
    fn add(&mut self, name: &str, values: &[String]) {
        for (i, value) in values.iter().enumerate() {
            let name = if i == 0 { name } else { "" };
            let _ = writeln!(self.text, "{name:<NAME$}{value}");
        }
    }
}

/// Returns the recent merges. Each undo command has a line of its own, so that it is not wrapped.
fn merges(merges: &[v1::Merge]) -> Vec<String> {
    let mut lines = Vec::new();
    for merge in merges.iter().take(MAX_MERGES) {
        let time = merge.time.map(when::local).unwrap_or_default();
        lines.push(format!("{}: {}, {time}", escape(&merge.path), merge.summary()));
        lines.extend(merge.undo().map(|it| it.line(program::selected().as_deref())));
    }
    if merges.len() > MAX_MERGES {
        lines.push(format!("for earlier merges see: {SYNCCTL} log"));
    }
    lines
}

/// Returns the mass changes that were applied, each with its undo command.
fn applied(changes: &[v1::MassChange]) -> Vec<String> {
    let mut lines = Vec::new();
    for change in changes.iter().take(MAX_MERGES) {
        let device = change.device.clone().unwrap_or_default();
        let typed = typed_device(&device.name, short(&device.id));
        let time = change.time.map(when::local).unwrap_or_default();
        lines.push(format!("{}, {time}", mass_change(change)));
        lines.push(format!(
            "to undo: {SYNCCTL} undo {}",
            undo_id(&typed, change.change)
        ));
    }
    if changes.len() > MAX_MERGES {
        lines.push(format!("for earlier changes see: {SYNCCTL} status --json"));
    }
    lines
}

/// Returns what this device lacks, and how fast it comes.
fn to_go(folder: &v1::FolderStatus, progress: Option<&Progress>) -> Vec<String> {
    if folder.files_needed == 0 {
        return Vec::new();
    }
    let amount = progress.and_then(|progress| progress.folder);
    let amount = amount.filter(|amount| amount.files_to_go > 0);
    // The paths that wait for a decision are needed, but are not being downloaded.
    if amount.is_none() && !folder.mass_changes.is_empty() {
        return Vec::new();
    }
    vec![match amount {
        Some(amount) => {
            let speed = speed(amount.bytes_per_second, amount.time_left);
            format!("{}; {}% done{speed}", left(&amount), amount.percent)
        }
        None => left(&v1::Amount {
            files_to_go: folder.files_needed,
            bytes_to_go: folder.bytes_needed,
            ..Default::default()
        }),
    }]
}

/// Returns how the other devices stand.
fn others(progress: &Progress, folder: &v1::FolderStatus, peers: &[v1::Peer]) -> Vec<String> {
    let offline = peers
        .iter()
        .filter(|peer| peer.state() == v1::PeerState::Disconnected);
    let dated = offline.filter_map(|peer| Some((peer.device.as_ref()?, peer.health.as_ref()?.last_seen?)));
    let dated: Vec<_> = dated.take(MAX_LACKING).collect();
    let mut rest = progress.clone();
    rest.devices.retain(|it| {
        dated
            .iter()
            .all(|(device, _)| it.device.as_ref().is_none_or(|it| it.id != device.id))
    });
    let mut lines = backlogs(&rest, folder);
    lines.extend(dated.iter().map(|(device, time)| {
        format!(
            "{} is offline (since {})",
            device_text(device),
            when::local(*time)
        )
    }));
    lines
}

/// Returns how many shared files each device that is up to date does not have.
fn omissions(progress: &Progress, details: &[v1::PeerDetails]) -> Vec<String> {
    let is_done = |it: &&v1::DeviceProgress| matches!(it.holds(), v1::Holds::All | v1::Holds::Chosen);
    let devices = progress.devices.iter().filter(is_done).flat_map(|it| &it.device);
    let line = |device: &v1::Device| {
        let details = details.iter().find(|it| it.device_id == device.id)?;
        let files = counted(details.omitted_files.filter(|files| *files > 0)?, "file", "files");
        Some(format!("{} ignores or excludes {files}", device_text(device)))
    };
    devices.filter_map(line).take(MAX_LACKING).collect()
}

fn backlogs(progress: &Progress, folder: &v1::FolderStatus) -> Vec<String> {
    // A device's backlog includes held changes, so it would read as if the devices that kept the files lacked them.
    if !folder.mass_changes.is_empty() {
        let mut away = progress.clone();
        away.devices.retain(|device| device.holds() == v1::Holds::Away);
        return [
            vec!["folders differ until the changes below are restored or confirmed".to_owned()],
            standing(&away),
        ]
        .concat();
    }
    let lacking = progress.devices.iter().filter_map(|device| {
        let lacks = device.lacks.unwrap_or_default();
        Some(lack(device)? + &speed(lacks.bytes_per_second, lacks.time_left))
    });
    let mut lines: Vec<String> = lacking.collect();
    let more = lines.len().saturating_sub(MAX_LACKING);
    if more > 0 {
        lines.truncate(MAX_LACKING);
        lines.push(format!("{} more: {SYNCCTL} progress", number(more as u64)));
    }
    lines.extend(standing(progress));
    lines
}

fn problems(findings: &[v1::Finding]) -> Vec<String> {
    let mut lines = finding_lines(Kind::Problem.select(findings));
    if let count @ 2.. = Kind::Problem.count(findings) {
        lines.insert(0, format!("{count} problems, the most urgent first:"));
    }
    lines
}

/// Returns one line for each code.
fn finding_lines<'a>(findings: impl Iterator<Item = &'a v1::Finding>) -> Vec<String> {
    let mut codes: Vec<(&v1::Finding, usize)> = Vec::new();
    for finding in findings {
        match codes.iter_mut().find(|(first, _)| first.code == finding.code) {
            Some((_, more)) => *more += 1,
            None => codes.push((finding, 0)),
        }
    }
    let text = |it: &v1::Finding| prose(&program::with_actions(&it.message, &it.actions));
    let lines = codes.into_iter().map(|(finding, more)| match more {
        // Its fix is to read the next row.
        _ if finding.code == Code::PATH_STUCK => prose(&finding.message),
        0 => text(finding),
        more => format!("{} (and {more} more like this: {SYNCCTL} doctor)", text(finding)),
    });
    at_most(lines.collect(), &format!("kinds: {SYNCCTL} doctor"))
}

/// Returns one line for each cause for which paths are stuck.
fn stuck(folder: &v1::FolderStatus) -> Vec<String> {
    let mut causes: Vec<(&v1::StuckPath, usize)> = Vec::new();
    for stuck in &folder.stuck {
        match causes.iter_mut().find(|(first, _)| first.reason == stuck.reason) {
            Some((_, more)) => *more += 1,
            None => causes.push((stuck, 0)),
        }
    }
    let lines = causes.into_iter().map(|(first, more)| {
        let (path, reason) = (escape(&first.path), prose(&first.reason));
        match more {
            0 => format!("{path}: {reason}"),
            more => format!(
                "{path} and {}: {reason}",
                counted(more as u64, "other path", "other paths")
            ),
        }
    });
    let mut lines = at_most(lines.collect(), &format!("causes: {SYNCCTL} status --json"));
    let unnamed = folder.stuck_total.saturating_sub(folder.stuck.len() as u64);
    if unnamed > 0 {
        lines.push(format!("and {} more", number(unnamed)));
    }
    if !lines.is_empty() {
        lines.push(format!("for details: {SYNCCTL} why PATH"));
    }
    lines
}

/// Returns the directories that are not held here.
fn left_out(dirs: &[Vec<u8>]) -> Option<String> {
    let shown = dirs.iter().take(MAX_LEFT_OUT).map(|dir| escape(dir));
    let mut shown: Vec<String> = shown.collect();
    let more = dirs.len() - shown.len();
    if more > 0 {
        shown.push(format!("{more} more"));
    }
    (!shown.is_empty()).then(|| format!("{}; see: {SYNCCTL} choose", shown.join(", ")))
}

fn at_most(mut lines: Vec<String>, what: &str) -> Vec<String> {
    if lines.len() > MAX_ROWS {
        let more = lines.len() - (MAX_ROWS - 1);
        lines.truncate(MAX_ROWS - 1);
        lines.push(format!("{more} more {what}"));
    }
    lines
}

/// Returns `false` if the folder failed to start, so that its group and contents are unknown.
fn is_loaded(status: &v1::Status) -> bool {
    let is_failed = |folder: &v1::FolderStatus| folder.state() == FolderState::Failed;
    !status.group_id.is_empty() || !(status.folder.as_ref().is_some_and(is_failed) || is_ejected(status))
}

fn group(status: &v1::Status) -> String {
    if !is_loaded(status) {
        return "unknown until the folder has started".to_owned();
    }
    if status.group_id.is_empty() {
        return format!("none yet; join one: {SYNCCTL} join TICKET");
    }
    let id = escape(short(&status.group_id).as_bytes());
    if status
        .folder
        .as_ref()
        .is_some_and(|folder| folder.state() == FolderState::Removed)
    {
        return format!("{id}; this device is no longer a member");
    }
    let peers = status.peers.unwrap_or_default();
    let others = match peers.total {
        0 => "no other devices".to_owned(),
        total => format!(
            "{} of {} connected",
            peers.connected,
            counted(total.into(), "other device", "other devices")
        ),
    };
    let role = role(status.role()).unwrap_or("not a member");
    format!("{id}, {others}; this device: {role}")
}

fn device(status: &v1::Status) -> String {
    let device = status.device.clone().unwrap_or_default();
    let mut text = escape(device.name.as_bytes());
    if !device.person.is_empty() {
        let _ = write!(text, " ({})", escape(device.person.as_bytes()));
    }
    if !device.id.is_empty() {
        let _ = write!(text, ", {}", escape(short(&device.id).as_bytes()));
    }
    text
}

fn daemon(status: &v1::Status, now: SystemTime) -> String {
    let mut text = format!("p2p-sync {}", escape(status.version.as_bytes()));
    if let Some(started) = status.started_at {
        let up = SystemTime::try_from(started).ok();
        let up = up.and_then(|at| now.duration_since(at).ok()).unwrap_or_default();
        let _ = write!(text, ", up {} since {}", span(up.as_secs()), when::local(started));
    }
    text
}

/// Returns the addresses at which others can reach this device, as people type them. Loopback and link-local addresses
/// are shown only if there are no others.
fn addresses(listed: &[String]) -> Vec<String> {
    let is_of_no_use = |address: &&String| {
        ["/ip4/127.", "/ip6/::1/", "/ip6/fe80:"]
            .iter()
            .any(|beginning| address.starts_with(beginning))
    };
    let mut shown: Vec<&String> = listed.iter().filter(|address| !is_of_no_use(address)).collect();
    if shown.is_empty() {
        shown = listed.iter().collect();
    }
    let mut addresses: Vec<String> = shown.into_iter().map(|address| host_port(address)).collect();
    addresses.dedup();
    let more = addresses.len().saturating_sub(MAX_ADDRESSES);
    if more > 0 {
        addresses.truncate(MAX_ADDRESSES);
        addresses.push(format!("{more} more"));
    }
    if addresses.is_empty() {
        return Vec::new();
    }
    vec![addresses.join(", ")]
}

#[cfg(test)]
mod tests;
