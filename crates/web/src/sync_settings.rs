//! The form for a folder's sync options. Its fields are named after their configuration keys.

use std::collections::BTreeMap;

use maud::{Markup, html};
use tonic::Status;

use super::admin::SETTINGS;
use super::frame::Reply;
use super::lifecycle::Subject;
use super::query::Query;
use super::{adding, help, ui};

pub(super) const EDIT: &str = "/settings/sync";

const MODE: &str = "folder.mode";
/// Each list's key, label and hint.
const LISTS: [(&str, &str, &str); 2] = [
    (
        "network.peers",
        "Addresses of other devices",
        "One per line, such as nas.example.org:22010, for members that are not found automatically.",
    ),
    (
        "network.relays",
        "Relays",
        "One per line, as the relay prints it, for members that cannot connect directly.",
    ),
];
/// Each mode's value and label, and the effect of changing to it.
const MODES: [(&str, &str, &str); 3] = [
    (
        "send-receive",
        "Send and receive",
        "Files that exist only here are sent, and other devices' changes are applied.",
    ),
    (
        "send-only",
        "Send only",
        "Files that exist only here are sent. Other devices' changes are not applied.",
    ),
    (
        "receive-only",
        "Receive only",
        "New files stay on this device. Edits and deletions made here are undone.",
    ),
];
/// Each retention field's key, label and hint.
const RETENTION: [(&str, &str, &str); 2] = [
    (
        "versions.keep",
        "Keep old versions for",
        "Such as 12h or 90d. Older versions are deleted permanently.",
    ),
    (
        "versions.max_size",
        "Space for old versions",
        "Such as 10GiB, or 25% of the disk. Versions beyond it are deleted permanently.",
    ),
];

/// The same for the other text fields.
const TEXTS: [(&str, &str, &str); 2] = [
    (
        "folder.min_free",
        "Disk space to keep free",
        "Such as 5GiB or 2%. Empty means 1% of the disk, at most 1 GiB.",
    ),
    (
        "folder.scan_interval",
        "Scan interval",
        "From 1s to 1h. Used only where changes cannot be watched, as on network shares.",
    ),
];
/// The values that a text field offers.
const USUAL: [(&str, [&str; 4]); 4] = [
    ("versions.keep", ["7d", "30d", "90d", "365d"]),
    ("versions.max_size", ["10%", "25%", "10GiB", "100GiB"]),
    ("folder.min_free", ["1%", "5%", "1GiB", "10GiB"]),
    ("folder.scan_interval", ["10s", "1m", "10m", "1h"]),
];
/// Each switch's key and label.
const SWITCHES: [(&str, &str); 3] = [
    (
        "folder.merge_texts",
        "Merge text edits that do not overlap (to stop merges, untick this on every device)",
    ),
    ("lock.automatic", "Lock files automatically while they are edited"),
    ("network.relay", "Use relays, and relay for other members"),
];

/// Returns the field that holds the value which the form first showed.
pub(super) fn original(key: &str) -> String {
    format!("was.{key}")
}

/// Shows the current settings, or those of a form that was refused.
pub(super) fn fields(subject: &Subject<'_>, refused: Option<&Query>) -> Result<Markup, Status> {
    let current = subject.folders.service()?.settings(&subject.folder.name)?;
    let shown = |field: &str, key: &str| {
        refused.map_or_else(
            || current.get(key).cloned().unwrap_or_default(),
            |form| form.text(field),
        )
    };
    let manual = help::link(subject.visitor, "web-ui.md#folder-settings");
    Ok(html! {
        p.faint { "These apply to this folder on this device. " a href=(manual) { "More about them" } }
        @for key in current.keys() { input type="hidden" name=(original(key)) value=(shown(&original(key), key)); }
        fieldset {
            legend { "Direction" }
            @for (value, label, effect) in MODES {
                label.check {
                    input type="radio" name=(MODE) value=(value) checked[shown(MODE, MODE) == value];
                    span { (label) " " span.hint { (effect) } }
                }
            }
        }
        @for (key, label, hint) in RETENTION {
            label for=(key) { (label) }
            input id=(key) name=(key) type="text" value=(shown(key, key)) list={ (key) ".usual" } required autocomplete="off" autocapitalize="none";
            p.hint { (hint) }
        }
        @if refused.is_some_and(|form| RETENTION.iter().any(|(key, ..)| form.text(key) != form.text(&original(key)))) {
            label.check { input type="checkbox" name="prune" value="1"; "Delete the old versions beyond these limits" }
        }
        @for (key, label, hint) in TEXTS {
            label for=(key) { (label) }
            input id=(key) name=(key) type="text" value=(shown(key, key)) list={ (key) ".usual" } autocomplete="off" autocapitalize="none";
            p.hint { (hint) }
        }
        @for (key, label) in SWITCHES {
            label.check { input type="checkbox" name=(key) value="true" checked[shown(key, key) == "true"]; (label) }
            // The first field of a name counts, and an unticked box sends none.
            input type="hidden" name=(key) value="false";
        }
        @for (key, label, hint) in LISTS {
            label for=(key) { (label) }
            textarea id=(key) name=(key) rows="2" spellcheck="false" { (shown(key, key)) }
            p.hint { (hint) }
        }
        @for (key, values) in USUAL { datalist id={ (key) ".usual" } { @for value in values { option value=(value) {} } } }
        (ui::submit("Save", &subject.visitor.at(SETTINGS)))
    })
}

/// Saves only the edited fields, so that an outdated page does not undo a later change.
pub(super) async fn save(subject: &Subject<'_>, form: &Query) -> Result<Reply, Status> {
    let (device, name) = (subject.folders.service()?, &subject.folder.name);
    let keys = device.settings(name)?.into_keys();
    let edited = keys.filter(|key| form.text(key) != form.text(&original(key)));
    let changes: BTreeMap<_, _> = edited.map(|key| (key.clone(), form.text(&key))).collect();
    if changes
        .get("versions.keep")
        .is_some_and(|text| text.ends_with('m'))
    {
        return Err(Status::invalid_argument(
            "The unit m means minutes. Use hours or days, such as 180d for six months.",
        ));
    }
    device
        .edit_settings(
            name,
            adding::as_user(subject.visitor, changes),
            form.get("prune").is_some(),
        )
        .await?;
    Ok(Reply::Done {
        back: subject.visitor.at(EDIT),
        notice: "Settings saved.".to_owned(),
    })
}
