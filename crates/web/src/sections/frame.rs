//! The layout shared by all views.

use axum::body::Body;
use axum::http::Response;
use maud::{DOCTYPE, Markup, html};
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::escape;

use super::{attention, manual};
use crate::auth::{Server, Visitor};
use crate::http::page_of;
use crate::paths::{ADD, ADD_DEVICE, DASHBOARD, DEVICE, HEALTH, JOIN, MEMBERS, SETTINGS};
use crate::state::{Folders, List, Site};
use crate::ui::{self, icon, plain};

/// The navigation of a folder: each view's path, name and icon.
pub(crate) const VIEWS: &[(&str, &str, &str)] = &[
    ("/files", "Files", "folder"),
    ("/", "Activity", "health"),
    (MEMBERS, "Devices", "device"),
    (SETTINGS, "Settings", "settings"),
];

/// The places of the pages that are reached from Activity.
const BELOW_ACTIVITY: [&str; 2] = ["/log", HEALTH];

/// The context of a page.
#[derive(Debug)]
pub(crate) struct Frame<'a> {
    pub(crate) server: &'a Server,
    pub(crate) folders: &'a Folders,
    pub(crate) list: &'a List,
    /// `None` on the pages about all folders.
    pub(crate) folder: Option<&'a v1::Folder>,
    pub(crate) visitor: &'a Visitor,
    /// Whether the page answers a form, so that a reload would lose it or send the form again.
    pub(crate) is_posted: bool,
}

impl Frame<'_> {
    /// Wraps a view in the layout. `place` is the current navigation entry.
    pub(crate) fn around(&self, title: &str, place: &str, view: &Markup) -> Response<Body> {
        let site = |folder: &v1::Folder| self.folders.site(&folder.name);
        let any = self.folder.into_iter().chain(&self.list.folders).find_map(site);
        let device = any.map(|site| escape(site.device_name().as_bytes()));
        let owner = device.as_deref().unwrap_or("p2p-sync");
        let suffix = match self.folder.filter(|_| !self.list.is_single()) {
            Some(folder) => format!(" \u{b7} {} \u{b7} {owner}", self.list.label(folder)),
            None => format!(" \u{b7} {owner}"),
        };
        let notice = self.server.sessions().take_notice(self.visitor);
        let questions = self.folder.and_then(site).map_or(0, |site| pending_count(&site));
        let current = if BELOW_ACTIVITY.contains(&place) {
            "/"
        } else {
            place
        };
        let sign_out =
            html! { button.quiet aria-label="Sign out" { (icon("sign-out")) span { "Sign out" } } };
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                (plain::head(&format!("{title}{suffix}")))
                body.app data-layout=(self.list.layout()) data-suffix=(suffix) data-posted[self.is_posted] {
                    a.skip href="#main" { "Skip to content" }
                    header.sidebar {
                        (plain::brand(device.as_deref()))
                        (self.switcher(place))
                        @if self.folder.is_some() && !self.list.is_single() {
                            a.wide href=(DASHBOARD) { (icon("back")) "Dashboard" }
                        }
                        @if self.folder.is_some() {
                            nav aria-label="Views" {
                                @for (to, name, symbol) in VIEWS {
                                    a href=(self.visitor.at(to)) aria-current=[(*to == current).then_some("page")] {
                                        (icon(symbol)) (name)
                                        @if *to == "/" { (count(questions)) }
                                    }
                                }
                            }
                        } @else {
                            nav.folders aria-label="Folders" {
                                a href=(DASHBOARD) aria-current=[(place == DASHBOARD).then_some("page")] {
                                    (icon("dashboard")) "Dashboard"
                                }
                                @for folder in &self.list.folders { (self.folder_link(folder, "/")) }
                            }
                        }
                        a.help href=(DEVICE) aria-label="Device settings" aria-current=[(place == DEVICE).then_some("page")] {
                            (icon("device")) span { "Device settings" }
                        }
                        a.help href=(manual::link(self.visitor, manual::topic(place))) aria-label="Help" { (icon("info")) span { "Help" } }
                        (self.visitor.outside().form("/leave", &sign_out))
                    }
                    main id="main" tabindex="-1" {
                        @if let Some(notice) = notice { (ui::notice(&notice)) }
                        (view)
                    }
                }
            }
        };
        page_of(&page)
    }

    /// Returns the menu that names the current folder, and leads to the same view of another.
    fn switcher(&self, place: &str) -> Markup {
        let current = self.folder.map(|folder| self.list.label(folder));
        let place = if current.is_some() && place != DEVICE {
            place
        } else {
            "/"
        };
        let offers = self.list.unanswered_offers().count();
        html! {
            details.switcher {
                summary { (icon("folder")) span.clip { (current.as_deref().unwrap_or("All folders")) } (count(offers)) (icon("chevron")) }
                ul {
                    @if !self.list.is_single() || offers > 0 {
                        li {
                            a href=(DASHBOARD) aria-current=[current.is_none().then_some("true")] {
                                (icon("dashboard")) "All folders" (count(offers))
                            }
                        }
                    }
                    @for folder in &self.list.folders { li { (self.folder_link(folder, place)) } }
                    li.apart { a href=(ADD) { (icon("plus")) "Add a folder" } }
                    li { a href=(JOIN) { (icon("join")) "Join a folder" } }
                    li { a href=(ADD_DEVICE) { (icon("device")) "Add a device" } }
                }
            }
        }
    }

    fn folder_link(&self, folder: &v1::Folder, place: &str) -> Markup {
        let is_current = self.folder.is_some_and(|current| current.name == folder.name);
        html! {
            a href={ (self.list.base(folder)) (place) } aria-current=[is_current.then_some("true")] {
                (icon("folder")) span.clip { (self.list.label(folder)) }
            }
        }
    }
}

fn count(count: usize) -> Markup {
    html! { @if count > 0 { " " span.count { (count) } } }
}

/// Returns how many questions the Activity view has. Each conflict is one.
fn pending_count(site: &Site) -> usize {
    let status = site.status();
    let conflicts = status.folder.map_or(0, |folder| folder.conflicts) as usize;
    let questions = status
        .warnings
        .iter()
        .filter(|it| attention::is_question(&it.code));
    questions.filter(|it| it.code != Code::CONFLICTS).count() + conflicts
}
