//! Restarts and stops the daemon, and shows its configuration and its last messages.

use std::sync::Arc;

use maud::{Markup, html};
use p2p_sync_daemon_api::caller::require_own_user;
use tonic::Status;

use super::configuration::{self, CONFIGURATION};
use crate::auth::{Server, Visitor, as_user};
use crate::http::{Query, Refusal, Reply};
use crate::pages::settings::sync_settings::Values;
use crate::paths::DEVICE;
use crate::sections::Call;
use crate::state::folders::Ending;
use crate::state::{Folders, List, Site};
use crate::ui::{self, beside, plain, remembered};

pub(crate) const RESTART: &str = "/this-device/restart";
pub(crate) const STOP: &str = "/this-device/stop";
const RESTARTED: &str = "/this-device/restarted";
const MESSAGES: &str = "/this-device/messages";
pub(super) const LOG: &str = "daemon.log";

const LEVELS: [(&str, &str); 5] = [
    ("error", "Errors only"),
    ("warn", "Errors and warnings"),
    ("info", "Normal"),
    ("debug", "Detailed"),
    ("trace", "Everything, with file names"),
];

pub(super) fn section(values: &Values, entered: Option<&Query>) -> Markup {
    let (level, hidden) = remembered(LOG, values.get(LOG).map_or("", String::as_str), entered);
    html! {
        div.acts {
            a.button.quiet href=(RESTART) { "Restart\u{2026}" }
            a.button.quiet href=(STOP) { "Stop\u{2026}" }
        }
        (hidden)
        label for=(LOG) { "Diagnostic messages" }
        select id=(LOG) name=(LOG) {
            @for (value, name) in LEVELS { option value=(value) selected[value == level] { (name) } }
            @if LEVELS.iter().all(|(value, _)| *value != level) { option value=(level) selected { (level) } }
        }
        (beside(LOG, entered))
        p.hint { "What p2p-sync writes to the system log. A folder's Log page is not affected." }
        div.acts { a.button.quiet href=(MESSAGES) { "Show recent messages" } }
    }
}

pub(super) async fn answer(server: &Server, list: &List, call: &Call) -> Result<Reply, Refusal> {
    let (device, visitor) = (call.folders.service(), &call.visitor);
    let ending = match (&*call.path, &call.form) {
        (RESTART, _) => Ending::Restart,
        (STOP, _) => Ending::Stop,
        (RESTARTED, None) => return Ok(restarted(&call.folders, list)),
        (CONFIGURATION, None) => {
            let values = device.configuration(as_user(visitor, ()))?;
            return Ok(configuration::view(visitor, &values, &call.query));
        }
        (MESSAGES, None) => return Ok(messages(&device.messages(as_user(visitor, ()))?)),
        _ => return Err(Refusal::not_found()),
    };
    if call.form.is_none() {
        require_own_user(&as_user(visitor, ()), "restart or stop p2p-sync")?;
        return Ok(question(visitor, ending, None));
    }
    Ok(match device.end(as_user(visitor, ending)).await {
        Ok(()) => last_page(server, ending),
        Err(error) => question(visitor, ending, Some(&error)),
    })
}

fn restarted(folders: &Folders, list: &List) -> Reply {
    let is_failed = |site: Arc<Site>| {
        let folder = site.status().folder;
        folder.is_some_and(|folder| !folder.failure.is_empty())
    };
    let mut sites = list.folders.iter().filter_map(|it| folders.site(&it.name));
    let (back, notice) = if sites.any(is_failed) {
        (
            "/",
            ui::warning("p2p-sync has restarted, but a folder cannot sync."),
        )
    } else {
        (DEVICE, "p2p-sync has restarted.".to_owned())
    };
    Reply::done(back, notice)
}

fn question(visitor: &Visitor, ending: Ending, error: Option<&Status>) -> Reply {
    let (title, action, fields) = match ending {
        Ending::Restart => (
            "Restart p2p-sync",
            RESTART,
            html! {
                p { "A restart applies an upgrade, or an edited configuration file. The settings on these pages do not need one." }
                ul.effects {
                    li { "All folders send their last changes, and continue where they stopped." }
                    li { "You keep your locks, and stay signed in." }
                }
                (ui::submit("Restart", DEVICE))
            },
        ),
        Ending::Stop => (
            "Stop p2p-sync",
            STOP,
            html! {
                ul.effects {
                    li { "All folders send their last changes, and then stop syncing. Your files stay." }
                    li { "Files that you locked stay locked." }
                    li { strong { "These pages stop too, and cannot start it again. " } "To take a break, pause the folders instead." }
                }
                (ui::confirm("Stop", DEVICE))
            },
        ),
    };
    ui::dialog_page(
        title,
        DEVICE,
        error,
        &html! { div data-ends { (visitor.form(action, &fields)) } },
    )
}

/// The script leaves this page as soon as another instance of the server answers.
fn last_page(server: &Server, ending: Ending) -> Reply {
    let (title, next, text) = match ending {
        Ending::Restart => (
            "Restarting\u{2026}",
            RESTARTED,
            "This usually takes a few seconds.",
        ),
        Ending::Stop => (
            "p2p-sync is stopping",
            "/",
            "To start it again, choose p2p-sync in the application menu, or start its service.",
        ),
    };
    let content = html! {
        p role="status" data-instance=(server.instance) data-next=(next) data-stopped=[(ending == Ending::Stop).then_some("p2p-sync has stopped")] { (text) " This page continues when it is back." }
        @if ending == Ending::Restart {
            p.faint { "If it is not back after a minute, choose p2p-sync in the application menu, or start its service." }
        }
        noscript { p { a href=(DEVICE) { "Continue" } } }
    };
    Reply::Raw(plain::plain(title, &content))
}

fn messages(messages: &[String]) -> Reply {
    const TITLE: &str = "Diagnostic messages";
    let about =
        "The latest since p2p-sync started, newest first, with times in UTC. They can contain file names.";
    let view = html! {
        (ui::heading(TITLE, about, &html! { a.button.quiet href=(MESSAGES) { "Refresh" } }))
        section {
            @if messages.is_empty() { (ui::empty("log", "No messages", "Choose a more detailed level in the device settings.")) }
            @else { pre { @for message in messages.iter().rev() { (message) "\n" } } }
        }
    };
    Reply::view(TITLE, DEVICE, view)
}
