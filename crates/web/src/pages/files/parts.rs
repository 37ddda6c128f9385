//! The selective sync view, and the actions that download entries, keep them or free their space.

use futures::StreamExt as _;
use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, escape, listed, size};
use tonic::Status;

use super::{from_listing, menu};
use crate::auth::Visitor;
use crate::http::{Query, link};
use crate::paths::{FETCH, IGNORE_RULES, TAKE_PART};
use crate::sections::ignore_rules::rule_of;
use crate::state::Site;
use crate::ui::{self, Mood, icon};

/// Files in the way, and files that stay, that are named.
const MAX_NAMED: usize = 5;

/// Returns the directories that lie in one, with what is in them; none if it is not the group's.
pub(super) async fn list(site: &Site, path: &[u8]) -> v1::ListPartsResponse {
    let request = v1::ListPartsRequest { path: path.to_vec() };
    let listed = site.rpcs.choose().list_parts(request).await;
    listed.map(tonic::Response::into_inner).unwrap_or_default()
}

/// Returns directories, each with a button that has it come or go; nothing if there are none.
pub(super) async fn view(site: &Site, visitor: &Visitor, listed: &v1::ListPartsResponse) -> Markup {
    let (mut rows, status) = (Vec::new(), site.status());
    if let Some(warning) = status.warning(Code::FOLDER_TOO_LARGE) {
        return html! {
            section {
                h2 { "This folder does not fit" }
                p { (warning.parts().sentence) "." }
                p { "You can keep only some directories here, and download other files when you need them. Other devices keep everything." }
                (visitor.form(TAKE_PART, &html! { button { "Take a part" } }))
            }
        };
    }
    for part in &listed.parts {
        let rule = match part.held() {
            v1::PartHeld::No => rule_of(site, &part.path, true).await,
            _ => None,
        };
        rows.push(row(visitor, part, rule.as_deref()));
    }
    html! {
        @if !listed.parts.is_empty() {
            section {
                h2 { "Selective sync" }
                p.faint {
                    "Excluding a directory removes the local copy. Other devices keep theirs."
                    @if let Some(free) = listed.free_bytes { " " (size(free)) " free on this disk." }
                    @if let Some(cache) = listed.cache_bytes { " Files that you download on demand may use " (size(cache)) "." }
                }
                table {
                    thead { tr { th { "Directory" } th.right { "Size" } th { "Status" } th { span.unseen { "Action" } } } }
                    tbody { @for row in &rows { (row) } }
                }
            }
        }
    }
}

/// `rule` is the pattern that ignores the directory.
fn row(visitor: &Visitor, part: &v1::FolderPart, rule: Option<&str>) -> Markup {
    let name = part.path.rsplit(|b| *b == b'/').next().unwrap_or_default();
    let (mood, state) = match part.held() {
        _ if rule.is_some() => (Mood::Idle, "ignored"),
        v1::PartHeld::No => (Mood::Idle, "excluded"),
        v1::PartHeld::Partly => (Mood::Busy, "partly included"),
        v1::PartHeld::Yes | v1::PartHeld::Unspecified => (Mood::Well, "included"),
    };
    html! {
        tr {
            td {
                @if rule.is_some() { (escape(name)) "/" }
                @else { a href=(link(&visitor.at("/directories"), "path", &part.path)) { (escape(name)) "/" } }
            }
            td.right { (size(part.bytes)) }
            td { (ui::badge(mood, state)) @if let Some(rule) = rule { " by the rule " code { (rule) } } }
            td.right {
                @if rule.is_some() {
                    a.button.quiet href=(visitor.at(IGNORE_RULES)) { "Ignore rules" }
                } @else if part.held() == v1::PartHeld::No {
                    (visitor.form(&link("/take-in", "path", &part.path), &html! { button.quiet { "Include" } }))
                } @else {
                    @if part.held() == v1::PartHeld::Partly {
                        (visitor.form(&link("/take-in", "path", &part.path), &html! { button.quiet { "Include" } }))
                    }
                    a.button.quiet href=(link(&visitor.at("/leave-out"), "path", &part.path)) { "Exclude\u{2026}" }
                }
            }
        }
    }
}

/// Returns the badge of an entry's place.
pub(super) fn badge(place: v1::Place) -> Markup {
    let (label, detail) = match place {
        v1::Place::Unspecified => return html! {},
        v1::Place::Pinned => ("Pinned", "It stays on this device."),
        v1::Place::Here => ("Here", "It is on this device until its space is needed."),
        v1::Place::Partly => ("Partly here", "Some of its files are only on other devices."),
        v1::Place::Elsewhere => ("Elsewhere", "It is not on this device."),
    };
    html! { span.sync-state.place title=(detail) { (ui::badge(Mood::Idle, label)) } }
}

/// Returns the menu items that change an entry's place.
pub(super) fn items(visitor: &Visitor, listing: &Query, path: &RelPath, place: v1::Place) -> Markup {
    use v1::Place::{Elsewhere, Here, Partly, Pinned};
    let button = |to: &str, symbol: &str, label: &str| {
        visitor.form(
            &from_listing(to, path, listing),
            &html! { button.item { (icon(symbol)) (label) } },
        )
    };
    html! {
        @if matches!(place, Elsewhere | Partly) { (button(FETCH, "download", "Download")) }
        @if matches!(place, Elsewhere | Partly | Here) { (button("/take-in", "device", "Keep on this device")) }
        @if matches!(place, Partly | Here | Pinned) {
            (menu::item(&visitor.at(&from_listing("/leave-out", path, listing)), "offline", "Free up space\u{2026}"))
        }
    }
}

/// Shows what excluding a file or directory removes.
pub(crate) async fn preview(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let path = query.get("path").unwrap_or_default();
    let request = v1::ListPartsRequest { path: path.to_vec() };
    let (what, confirmation) = match site.rpcs.choose().list_parts(request).await {
        Err(error) if error.code() == tonic::Code::NotFound => ("this file".to_owned(), "Free up space"),
        listed => {
            let listed = listed?.into_inner();
            let files = listed.loose_files + listed.parts.iter().map(|part| part.files).sum::<u64>();
            let bytes = listed.loose_bytes + listed.parts.iter().map(|part| part.bytes).sum::<u64>();
            (
                format!("up to {} ({})", counted(files, "file", "files"), size(bytes)),
                "Exclude directory",
            )
        }
    };
    let fields = html! {
        ul.effects {
            li { "This device removes its copy of " strong { (what) } "." }
            li { "Nothing is removed unless a connected device has an intact copy. Other devices keep theirs." }
            li { "You can download it again at any time." }
        }
        (ui::confirm(confirmation, &visitor.at(&back(query))))
    };
    let mut action = link("/leave-out", "path", path);
    if let Some(listing) = query.get("back") {
        action = link(&action, "back", listing);
    }
    Ok(ui::dialog(
        &format!("Exclude {}", escape(path)),
        None,
        &visitor.form(&action, &fields),
    ))
}

/// Returns the view from which an entry was chosen.
pub(crate) fn back(query: &Query) -> String {
    if query.get("back").is_some() {
        return super::back(query);
    }
    let path = query.get("path").unwrap_or_default();
    let end = path.iter().rposition(|b| *b == b'/').unwrap_or(0);
    link("/directories", "path", &path[..end])
}

/// Starts opt-in mode in a folder that does not fit.
pub(crate) async fn take_part(site: &Site) -> Result<String, Status> {
    site.rpcs
        .selection()
        .set_opt_in(v1::SetOptInRequest { opt_in: true })
        .await?;
    Ok("Include the directories that you want to keep on this device. Under Files, you can download any other file.".to_owned())
}

/// Has a directory come back, and says so.
pub(crate) async fn take_in(site: &Site, query: &Query) -> Result<String, Status> {
    let path = query.get("path").unwrap_or_default().to_vec();
    let name = escape(&path);

    let request = v1::TakeInRequest {
        paths: vec![path.clone()],
    };
    let taken = site.rpcs.choose().take_in(request).await?.into_inner();
    let is_ignored = taken.still_out.contains(&path);
    Ok(match rule_of(site, &path, true).await.filter(|_| is_ignored) {
        Some(rule) => ui::warning(&format!(
            "The rule {rule} still ignores files in {name}; see Settings."
        )),
        None if !taken.still_out.is_empty() => {
            let others =
                listed(taken.still_out.iter().map(|path| escape(path)).collect()).unwrap_or_default();
            format!("Included {name}, except {others}. Open {name} to change that.")
        }
        None => format!("Included {name}; downloading {}.", size(taken.bytes)),
    })
}

/// Removes a directory from this device, and says what came of it.
pub(crate) async fn leave_out(site: &Site, query: &Query) -> Result<String, Status> {
    let path = query.get("path").unwrap_or_default().to_vec();
    let name = escape(&path);
    let request = v1::LeaveOutRequest { paths: vec![path] };
    let mut steps = site.rpcs.choose().leave_out(request).await?.into_inner();
    let mut last = v1::LeaveOutResponse::default();
    while let Some(step) = steps.next().await.transpose()? {
        last = step;
    }
    if last.obstacles_total > 0 {
        let mut by_reason = std::collections::BTreeMap::<&str, Vec<String>>::new();
        for obstacle in last.obstacles.iter().take(MAX_NAMED) {
            by_reason
                .entry(&obstacle.reason)
                .or_default()
                .push(escape(&obstacle.path));
        }
        let reasons: Vec<String> = by_reason
            .iter()
            .map(|(reason, paths)| format!("{}: {reason}", paths.join(", ")))
            .collect();
        let why = format!("Nothing was removed. {}.", reasons.join("; "));
        return Err(Status::failed_precondition(why));
    }
    let stayed = match last.stayed_total {
        0 => String::new(),
        count => format!(" Open or local-only files kept: {count}."),
    };
    let freed = size(last.freed_bytes);
    Ok(format!("Excluded {name} and freed {freed}.{stayed}"))
}
