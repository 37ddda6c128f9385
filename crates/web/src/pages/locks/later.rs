//! Offers to take a lock once the devices that grant it are back, and lists such requests.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{escape, escape_line};

use crate::auth::Visitor;
use crate::http::{Query, link};
use crate::paths::{LOCK_LATER, LOCKING};
use crate::sections::locks;
use crate::state::Site;
use crate::state::lock_queue::WantedLock;
use crate::ui::{self, Mood};

pub(crate) const CANCEL: &str = "/locks/later/cancel";

pub(crate) fn dialog(visitor: &Visitor, query: &Query) -> Markup {
    let path = query.get("path").unwrap_or_default();
    let fields = html! {
        @for name in ["note", "hours", "directory"] { input type="hidden" name=(name) value=(query.text(name)); }
        p { "This device can wait, and take the lock as soon as it can be granted. Until then the file is not locked. A restart ends the wait." }
        p.faint {
            "To avoid this, an owner can have a device that stays on grant the locks: see "
            a href=(visitor.at(LOCKING)) { "Lock settings" } " while both devices are online."
        }
        (ui::submit("Lock when possible", &visitor.at("/")))
    };
    let form = visitor.form(&link(LOCK_LATER, "path", path), &fields);
    ui::dialog(&format!("Lock {} later", escape(path)), None, &form)
}

pub(crate) fn add(site: &Site, query: &Query, form: &Query) -> String {
    let path = v1::LockedPath {
        path: query.get("path").unwrap_or_default().to_vec(),
        directory: !form.text("directory").is_empty(),
    };
    let notice = ui::warning(&format!("{} is not locked yet.", escape(&path.path)));
    site.shared
        .lock_queue
        .add(site.rpcs.clone(), locks::wanted(path, form));
    notice
}

pub(crate) fn cancel(site: &Site, query: &Query) -> String {
    match site
        .shared
        .lock_queue
        .remove(query.get("path").unwrap_or_default())
    {
        true => "Removed the request.".to_owned(),
        false => ui::warning("This request has already ended. If it took the lock, that is listed below."),
    }
}

pub(super) fn row(visitor: &Visitor, wanted: &WantedLock) -> Markup {
    let (mood, state, verb) = match &wanted.failure {
        Some(failure) => (Mood::Bad, escape_line(failure.as_bytes()), "Dismiss"),
        None => (
            Mood::Idle,
            "Waiting for the devices that grant locks".to_owned(),
            "Cancel",
        ),
    };
    let content = html! {
        div.title { strong { (escape(&wanted.path.path)) } (ui::badge(mood, "Not locked yet")) }
        p { (state) }
    };
    let button = html! { button.quiet { (verb) } };
    let button = visitor.form(&link(CANCEL, "path", &wanted.path.path), &button);
    ui::row(&ui::tile(mood, "unlock"), &content, &button)
}
