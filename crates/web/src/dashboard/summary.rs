//! The dashboard's answer to "Is everything fine?".

use maud::{Markup, html};
use p2p_sync_proto::findings::Kind;
use p2p_sync_proto::v1::{Elsewhere, FolderState};
use p2p_sync_proto::words::{device_text, listed};

use super::{Row, Shared};
use crate::attention;
use crate::now::Now;
use crate::ui::{self, Mood};

pub(super) fn view(rows: &[Row<'_>], devices: &[Shared], problems: u64) -> Markup {
    let folders = |test: fn(&Now) -> bool| {
        listed(
            rows.iter()
                .filter(|row| row.now().is_some_and(test))
                .map(|row| row.folder.name.clone())
                .collect(),
        )
    };
    let others = devices
        .iter()
        .map(|it| &it.standing)
        .filter(|it| it.mood != Mood::Well);
    let notes = [
        (
            "Paused",
            folders(|now| now.folder().state() == FolderState::Paused),
        ),
        (
            "Other devices",
            listed(
                others
                    .map(|it| format!("{} ({})", device_text(&it.device), it.state.to_lowercase()))
                    .collect(),
            ),
        ),
        (
            "Changes stay on this device in",
            folders(|now| {
                matches!(
                    now.progress.elsewhere(),
                    Elsewhere::Alone | Elsewhere::NobodyConnected
                )
            }),
        ),
        (
            "Files cannot be locked in",
            folders(|now| {
                now.findings(Kind::Problem)
                    .any(|it| it.code == "LOCKS_UNAVAILABLE")
            }),
        ),
    ];
    let all = |test: fn(Mood) -> bool| rows.iter().all(|row| test(row.report.verdict().0));
    let (mood, headline) = match problems {
        1.. => (Mood::Look, attention::headline(problems)),
        0 if !all(|mood| mood != Mood::Busy) => (Mood::Busy, "Syncing".to_owned()),
        0 if rows.iter().filter_map(Row::now).any(Now::has_pause) => {
            (Mood::Idle, "Something is paused".to_owned())
        }
        0 if devices.iter().any(|it| !it.standing.is_connected()) => {
            (Mood::Idle, "Waiting for offline devices".to_owned())
        }
        0 if all(|mood| mood == Mood::Well) && notes.iter().all(|(_, names)| names.is_none()) => {
            (Mood::Well, "Everything is up to date".to_owned())
        }
        0 => (Mood::Idle, "No problems found".to_owned()),
    };
    html! {
        section.verdict {
            (ui::tile(mood, mood.icon()))
            div.heading { div {
                h2 { (headline) }
                @for (label, names) in notes { @if let Some(names) = names { p { (label) ": " (names) } } }
            } }
        }
    }
}
