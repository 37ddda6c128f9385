//! The buttons that pause, resume and rescan a folder, and reorder its downloads.

use maud::{Markup, html};
use p2p_sync_proto::v1::{self, FolderState};
use p2p_sync_proto::words::escape;
use tonic::Status;

use crate::auth::Visitor;
use crate::http::Query;
use crate::paths::{JOIN_HERE, REMOVE};
use crate::sections::pause_buttons;
use crate::state::{Site, empty};
use crate::ui::icon;

/// The form field that leads back to the overview of all folders.
pub(crate) const FROM_DASHBOARD: &str = "dashboard";

/// Returns the buttons that apply in a state. `listed` is the folder's name if they are for its menu on the dashboard.
pub(super) fn buttons(visitor: &Visitor, state: FolderState, listed: Option<&str>) -> Markup {
    let origin = html! { @if listed.is_some() { input type="hidden" name=(FROM_DASHBOARD) value="1"; } };
    let button = |action: &str, label: &str, symbol: &str| {
        let fields = html! {
            (origin)
            // The script finds the focused button again by its id.
            button.quiet[state != FolderState::Paused].item[listed.is_some() && state != FolderState::Paused] id=(visitor.at(action))
                aria-label=[listed.map(|name| format!("{label} {name}"))] { (icon(symbol)) (label) }
        };
        visitor.form(action, &fields)
    };
    html! {
        @match state {
            FolderState::Paused => (button("/resume", "Resume", "play")),
            FolderState::Scanning | FolderState::Syncing | FolderState::InSync => {
                @let id = visitor.at("/pause");
                @let pause = listed.map_or_else(|| pause_buttons::button(&id, "Pause", None), |name| pause_buttons::items(&id, name));
                (visitor.form("/pause", &html! { (origin) (pause) }))
                (button("/rescan", "Rescan", "sync"))
            },
            FolderState::Failed if listed.is_none() => {
                a.button.quiet href=(visitor.at(REMOVE)) { "Remove folder" }
            },
            FolderState::Removed if listed.is_none() => {
                a.button href=(visitor.at(JOIN_HERE)) { "Enter a new invite" }
            },
            _ => {},
        }
    }
}

pub(crate) async fn rescan(site: &Site) -> Result<String, Status> {
    site.rpcs.control().rescan(empty()).await?;
    Ok("Rescan started.".to_owned())
}

pub(crate) async fn fetch(site: &Site, query: &Query) -> Result<String, Status> {
    let path = query.get("path").unwrap_or_default().to_vec();
    let name = escape(&path);
    let fetched = site
        .rpcs
        .transfer()
        .fetch(v1::FetchRequest { path })
        .await?
        .into_inner();
    match &fetched.stuck {
        _ if fetched.state() == v1::FetchState::Paused => Err(Status::failed_precondition(
            "The folder is paused. Resume it first.",
        )),
        Some(stuck) => Err(Status::failed_precondition(format!(
            "Cannot download {name}: {}",
            stuck.reason
        ))),
        None if fetched.files_needed == 0 => Ok(format!("{name} is not waiting to be downloaded.")),
        None => Ok(format!("{name} is downloaded before other files.")),
    }
}
