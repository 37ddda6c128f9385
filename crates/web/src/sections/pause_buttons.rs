//! The buttons that pause a folder or a device.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, device_text};

use crate::auth::Visitor;
use crate::paths::{PAUSE_DEVICE, RESUME_DEVICE};
use crate::ui::icon;

/// The offered lengths of a timed pause.
const HOURS: [u64; 3] = [1, 8, 24];

/// Returns a form's pause button with its menu of durations. The script finds a control again by its `id`.
pub(crate) fn button(id: &str, label: &str, name: Option<&str>) -> Markup {
    let full = name.map_or_else(|| label.to_owned(), |name| format!("{label} {name}"));
    html! {
        div.combo {
            button.quiet id=(id) aria-label=(full) { (icon("pause")) (label) }
            details.file-menu name="file-menu" {
                summary.button.quiet id={ (id) "-for" } aria-label={ (full) " for\u{2026}" } title="Pause for a time" { (icon("chevron")) }
                div { (timed_items(id, "For")) }
            }
        }
    }
}

/// Like [`button`], for a row's menu.
pub(crate) fn items(id: &str, name: &str) -> Markup {
    html! {
        button.item id=(id) aria-label={ "Pause " (name) } { (icon("pause")) "Pause" }
        (timed_items(id, "Pause for"))
    }
}

fn timed_items(id: &str, label: &str) -> Markup {
    html! {
        @for hours in HOURS {
            button.item id={ (id) "-" (hours) } name="hours" value=(hours) { (icon("clock")) (label) " " (counted(hours, "hour", "hours")) }
        }
    }
}

/// Returns the form that pauses or resumes a device, and leads to the view at `back`.
pub(super) fn device_form(
    visitor: &Visitor,
    back: &str,
    device: &v1::Device,
    is_paused: bool,
    is_in_menu: bool,
) -> Markup {
    let (id, name) = (format!("pause-{}", device.id), device_text(device));
    let fields = html! {
        input type="hidden" name="device" value=(device.id);
        input type="hidden" name="back" value=(visitor.at(back));
        @if is_paused { button id=(id) aria-label={ "Resume " (name) } { (icon("play")) "Resume" } }
        @else if is_in_menu { (items(&id, &name)) }
        @else { (button(&id, "Pause", Some(&name))) }
    };
    visitor
        .outside()
        .form(if is_paused { RESUME_DEVICE } else { PAUSE_DEVICE }, &fields)
}
