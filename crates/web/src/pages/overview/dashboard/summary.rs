//! The dashboard's answer to "Is everything fine?".

use maud::{Markup, html};
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1::{Elsewhere, FolderState, Role};
use p2p_sync_proto::words::{counted, listed};

use crate::sections::reports::{Row, Shared};
use crate::sections::{devices, facts};
use crate::state::{Now, now};
use crate::ui::{self, Mood};

/// Devices that get a line of their own.
const MAX_DEVICES: usize = 4;

pub(super) fn view(rows: &[Row<'_>], devices: &[Shared], problems: u64, offers: u64) -> Markup {
    let folders = |test: fn(&Now) -> bool| {
        listed(
            rows.iter()
                .filter(|row| row.now().is_some_and(test))
                .map(|row| row.label.clone())
                .collect(),
        )
    };
    let others = devices
        .iter()
        .map(|it| &it.standing)
        .filter(|it| !it.is_complete());
    let paused = folders(|now| now.folder().state() == FolderState::Paused);
    let paused_devices = others
        .clone()
        .filter(|it| it.has_pause())
        .map(|it| it.name.clone());
    let any_paused = paused.clone().or(listed(paused_devices.collect()));
    let blocked = others.clone().filter(|it| it.state == devices::BLOCKED);
    let blocked = listed(blocked.map(|it| it.name.clone()).collect()).unwrap_or_default();
    let unsent: Vec<_> = rows
        .iter()
        .filter_map(|row| Some((facts::unsent(row.now()?)?, &row.label)))
        .collect();
    // Each folder's own facts have its amount.
    let unsent = match &unsent[..] {
        [(amount, label)] => Some(format!("{amount} in {label}")),
        _ => listed(unsent.iter().map(|(_, label)| (*label).clone()).collect())
            .map(|labels| format!("changes in {labels}")),
    };
    let notes = [
        ("Affected", folders(Now::needs_attention)),
        ("Paused", paused.clone()),
        (
            "Not shared yet",
            folders(|now| now.progress.elsewhere() == Elsewhere::Alone && now.queued_join().is_none())
                .filter(|_| problems == 0),
        ),
        ("Not sent yet", unsent),
        (
            "No new locks until more devices connect",
            folders(|now| {
                !now.needs_attention()
                    && now.status.role() > Role::Viewer
                    && now.finding(Code::LOCKS_UNAVAILABLE).is_some()
            }),
        ),
    ];
    let offline: Vec<_> = devices.iter().filter(|it| !it.standing.is_connected()).collect();
    let all = |test: fn(Mood) -> bool| rows.iter().all(|row| test(row.report.verdict().0));
    let (mood, headline) = match problems {
        1.. => (Mood::Look, now::headline(problems)),
        0 if offers > 0 => (
            Mood::Look,
            counted(offers, "folder is offered to you", "folders are offered to you"),
        ),
        0 if !blocked.is_empty() => (Mood::Look, format!("Needs attention on {blocked}")),
        0 if !all(|mood| mood != Mood::Busy) => (Mood::Busy, "Syncing".to_owned()),
        0 if rows.iter().filter_map(Row::now).any(Now::has_pause) => (
            Mood::Idle,
            any_paused.map_or_else(|| "Paused".to_owned(), |names| format!("Paused: {names}")),
        ),
        0 if let [only] = offline[..] => (Mood::Idle, format!("{} is offline", only.standing.name)),
        0 if !offline.is_empty() => (Mood::Idle, format!("{} devices are offline", offline.len())),
        0 if devices
            .iter()
            .any(|it| it.standing.state == devices::PARTLY_CONNECTED) =>
        {
            (
                Mood::Look,
                "Some folders are not running on another device".to_owned(),
            )
        }
        0 if all(|mood| mood == Mood::Well)
            && others.clone().next().is_none()
            && notes.iter().all(|(_, names)| names.is_none()) =>
        {
            (Mood::Well, "Everything is up to date".to_owned())
        }
        0 => (Mood::Idle, "No problems found".to_owned()),
    };
    let queued = rows
        .iter()
        .filter_map(|row| Some(format!("{}: {}", row.now()?.queued_join()?, row.label)));
    let lines = notes
        .into_iter()
        .filter_map(|(label, names)| Some(format!("{label}: {}", names?)))
        .chain(queued);
    let others = others.filter(|it| problems == 0 || it.mood != Mood::Well);
    let more = others.clone().count().saturating_sub(MAX_DEVICES);
    html! {
        section.verdict {
            (ui::tile(mood, mood.icon()))
            div.heading { div {
                h2 { (headline) }
                @for line in lines.filter(|line| *line != headline) { p { (line) } }
                @for device in others.take(MAX_DEVICES) { p { (device.summary()) } }
                @if more > 0 { p { "and " (counted(more as u64, "more device", "more devices")) } }
            } }
        }
    }
}
