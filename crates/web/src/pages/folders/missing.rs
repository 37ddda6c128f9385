//! The questions about a directory that takes the place of a folder's own.

use std::collections::BTreeMap;
use std::ffi::OsStr;

use maud::{Markup, html};
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{escape, listed};

use super::adding;
use crate::auth::Visitor;
use crate::http::{Query, Reply};
use crate::paths::{ADD, MOVE};
use crate::state::folders::IfMissing;
use crate::ui;

/// The field that confirms a directory as a copy of the folder.
pub(super) const ANYWAY: &str = "anyway";
/// The field with the answer to [`confirm_adding`], and two of its values.
pub(super) const CHOICE: &str = "missing";
const DOWNLOAD: &str = "download";
const COMPARE: &str = "compare";

/// The entries of a directory that a question names, and those that it reads.
const MAX_NAMED: usize = 8;
const MAX_READ: usize = 5_000;

/// Returns the answer to [`confirm_adding`] in a form.
pub(super) fn choice(form: &Query) -> IfMissing {
    match &*form.text(CHOICE) {
        DOWNLOAD => IfMissing::Download,
        COMPARE => IfMissing::Compare,
        _ => IfMissing::Unrelated,
    }
}

/// Returns the first names in a directory, so that the user can tell a wrong one. Blocks.
fn contents(path: &[u8]) -> Option<String> {
    let entries = std::fs::read_dir(OsStr::from_bytes(path)).ok()?;
    let names = entries.take(MAX_READ).flatten().map(|entry| entry.file_name());
    let mut names: Vec<_> = names
        .filter(|name| name != ".p2p-sync")
        .map(|name| escape(name.as_bytes()))
        .collect();
    names.sort_by_key(|name| name.to_lowercase());
    if names.len() > MAX_NAMED {
        names.truncate(MAX_NAMED);
        names.push("more".to_owned());
    }
    let last = names.pop()?;
    Some(if names.is_empty() {
        last
    } else {
        format!("{} and {last}", names.join(", "))
    })
}

/// Returns the fields that confirm an unrecognized directory as a folder's copy.
pub(super) async fn confirm_copy(
    visitor: &Visitor,
    folder: &v1::Folder,
    label: &str,
    path: Vec<u8>,
) -> Markup {
    let (shown, entered) = (escape(&path), String::from_utf8_lossy(&path).into_owned());
    let contents = tokio::task::spawn_blocking(move || contents(&path)).await;
    html! {
        p { strong { (shown) } " is not the directory that " (label) " was last synced in. If it is a copy or a backup, you can use it." }
        @if let Ok(Some(names)) = contents { p { "It contains " (names) "." } }
        ul.effects {
            li { "Every file is compared with the synced one, and nothing is deleted on other devices." }
            @if folder.mode() != v1::FolderMode::SendOnly { li { "Missing and outdated files are downloaded. A file that was edited in the copy becomes a conflict copy, which you review under Activity." } }
            @if folder.mode() == v1::FolderMode::ReceiveOnly { li { "Nothing is sent, because this folder is receive-only." } }
            @else { li { strong { "All other files in it are shared with the folder's members." } } }
        }
        input type="hidden" name="path" value=(entered);
        label.check { input type="checkbox" name=(ANYWAY) value="1" required; "This is a copy of " (label) }
        (ui::submit("Compare and use it", &visitor.at(MOVE)))
    }
}

/// Asks what to add at the path of a removed folder whose directory is gone.
pub(super) async fn confirm_adding(
    visitor: &Visitor,
    path: &[u8],
    form: &Query,
    last: v1::FolderMode,
    members: &BTreeMap<String, String>,
) -> Reply {
    const TITLE: &str = "A shared folder used to be here";
    let members = listed(members.values().map(|name| escape(name.as_bytes())).collect());
    let members = members.unwrap_or_else(|| "other devices".to_owned());
    let directory = path.to_vec();
    let contents = tokio::task::spawn_blocking(move || contents(&directory))
        .await
        .ok()
        .flatten();
    // Only a receive-only direction is worth keeping: a send-only folder downloads nothing.
    let mode = match last {
        v1::FolderMode::ReceiveOnly => last,
        _ => v1::FolderMode::try_from(adding::mode_of(form)).unwrap_or(v1::FolderMode::SendReceive),
    };
    let fields = html! {
        p { strong { (escape(path)) } " was synced with " strong { (members) } ", but that directory has since been moved, deleted or replaced." }
        @if let Some(names) = &contents { p { "It now contains " (names) "." } }
        ul.effects {
            @if contents.is_some() {
                li {
                    strong { "Compare and use it" } " if this is a copy or a backup. Missing and outdated files are downloaded, and "
                    strong { "all others are shared with " (members) } "."
                }
            } @else {
                li { strong { "Download it again" } " gets its files back from " (members) ", and keeps them in sync. Files that were deleted while it was still syncing are then under Files > Deleted." }
            }
            li { strong { "Start a new folder" } " creates one that is not shared with anyone." }
            li { "If the directory was moved, add it where it is now. A copy is recognized only at this path, or by its hidden directory .p2p-sync. If its disk is unplugged, connect that first." }
        }
        @for name in ["path", "name", "ignore", "unmatched"] { input type="hidden" name=(name) value=(form.text(name)); }
        (adding::direction(mode.into()))
        div.acts {
            @if contents.is_some() { button.quiet name=(CHOICE) value=(COMPARE) { "Compare and use it" } }
            @else { button name=(CHOICE) value=(DOWNLOAD) { "Download it again" } }
            button.quiet name=(CHOICE) value="new" { "Start a new folder" }
            a.button.quiet href="/" { "Cancel" }
        }
    };
    ui::dialog_page(TITLE, "", None, &visitor.form(ADD, &fields))
}
