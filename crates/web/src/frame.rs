//! The layout shared by all views.

use std::ffi::OsStr;
use std::path::Path;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, Response, StatusCode};
use maud::{DOCTYPE, Markup, html};
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::socket_path::folder_hash;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::escape;

use super::adding::{ADD, JOIN};
use super::admin::{HEALTH, LOCKS, MEMBERS, SETTINGS};
use super::dashboard::DASHBOARD;
use super::device::DEVICE;
use super::folders::List;
use super::guard::Refusal;
use super::sessions::Visitor;
use super::ui::{self, icon};
use super::{Server, help, new_device, questions};

/// The navigation of a folder: each view's path, name and icon.
pub(super) const VIEWS: &[(&str, &str, &str)] = &[
    ("/", "Overview", "dashboard"),
    ("/files", "Files", "folder"),
    (QUESTIONS, "Pending", "inbox"),
    (MEMBERS, "Members", "members"),
    (LOCKS, "Locks", "lock"),
    ("/log", "Log", "log"),
    (HEALTH, "Health", "health"),
    (SETTINGS, "Settings", "settings"),
];
/// The one with a number beside its name.
pub(super) const QUESTIONS: &str = "/questions";

/// The result of a view or an action.
#[derive(Debug)]
pub(super) enum Reply {
    /// Content for the frame; `place` is the navigation entry that it belongs to.
    View {
        title: String,
        place: &'static str,
        view: Markup,
    },
    Raw(Response<Body>),
    /// A redirect to the view that shows the notice.
    Done {
        back: String,
        notice: String,
    },
}

impl Reply {
    pub(super) fn view(title: impl Into<String>, place: &'static str, view: Markup) -> Self {
        let title = title.into();
        Self::View { title, place, view }
    }
}

/// The context of a page.
#[derive(Debug)]
pub(super) struct Frame<'a> {
    pub(super) server: &'a Server,
    pub(super) list: &'a List,
    /// `None` on the pages about all folders.
    pub(super) folder: Option<&'a v1::Folder>,
    pub(super) visitor: &'a Visitor,
    /// Whether the page answers a form, so that a reload would lose it or send the form again.
    pub(super) is_posted: bool,
}

impl Frame<'_> {
    /// Returns a whole page with a view in it, which is, or belongs to, the one at `place`.
    pub(super) fn around(&self, title: &str, place: &str, view: &Markup) -> Response<Body> {
        let site = |folder: &v1::Folder| self.server.folders.site(&folder.name);
        let any = self.folder.into_iter().chain(&self.list.folders).find_map(site);
        let device = any.map(|site| escape(site.device_name().as_bytes()));
        let owner = device.as_deref().unwrap_or("p2p-sync");
        let suffix = match self.folder.filter(|_| !self.list.is_single()) {
            Some(folder) => format!(" \u{b7} {} \u{b7} {owner}", self.list.label(folder)),
            None => format!(" \u{b7} {owner}"),
        };
        let notice = self.server.sessions().told(self.visitor);
        let questions = self
            .folder
            .and_then(site)
            .map_or(0, |site| questions::count(&site));
        let sign_out =
            html! { button.quiet aria-label="Sign out" { (icon("sign-out")) span { "Sign out" } } };
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                (head(&format!("{title}{suffix}")))
                body.app data-layout=(self.list.layout()) data-suffix=(suffix) data-posted[self.is_posted] {
                    a.skip href="#main" { "Skip to content" }
                    header.sidebar {
                        (brand(device.as_deref()))
                        (self.switcher(place))
                        @if self.folder.is_some() && !self.list.is_single() {
                            a.wide href=(DASHBOARD) { (icon("back")) "Dashboard" }
                        }
                        @if self.folder.is_some() {
                            nav aria-label="Views" {
                                @for (to, name, symbol) in VIEWS {
                                    a href=(self.visitor.at(to)) aria-current=[(*to == place).then_some("page")] {
                                        (icon(symbol)) (name)
                                        @if *to == QUESTIONS { (count(questions)) }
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
                        a.help href=(help::link(self.visitor, help::topic(place))) aria-label="Help" { (icon("info")) span { "Help" } }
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
                    li { a href=(new_device::PATH) { (icon("device")) "Add a device" } }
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

fn brand(device: Option<&str>) -> Markup {
    html! {
        div.brand { (icon("sync")) div { strong { "p2p-sync" } @if let Some(device) = device { span { (device) } } } }
    }
}

fn count(count: usize) -> Markup {
    html! { @if count > 0 { " " span.count { (count) } } }
}

impl Visitor {
    /// Returns this visitor on the pages of a folder, whose URL paths start with `base`.
    pub(super) fn in_folder(&self, base: String, folder: &v1::Folder) -> Self {
        Self {
            base,
            folder: Some(folder_hash(Path::new(OsStr::from_bytes(&folder.path)))),
            ..self.clone()
        }
    }

    pub(super) fn outside(&self) -> Self {
        Self {
            base: String::new(),
            folder: None,
            ..self.clone()
        }
    }

    /// Returns the URL path of a view or an action of the current folder.
    pub(super) fn at(&self, path: &str) -> String {
        format!("{}{path}", self.base)
    }

    /// Returns a form that this visitor may send to the current folder.
    pub(super) fn form(&self, action: &str, fields: &Markup) -> Markup {
        html! {
            form method="post" action=(self.at(action)) {
                input type="hidden" name="form" value=(self.form);
                @if let Some(folder) = &self.folder { input type="hidden" name="folder" value=(folder); }
                (fields)
            }
        }
    }
}

fn head(title: &str) -> Markup {
    html! {
        head {
            meta charset="utf-8";
            meta name="viewport" content="width=device-width, initial-scale=1";
            meta name="color-scheme" content="light dark";
            title { (title) }
            link rel="icon" href="/icon.svg";
            link rel="stylesheet" href="/style.css";
            script src="/live.js" defer {}
        }
    }
}

/// Returns a page without views, for whoever has no session, too.
pub(super) fn plain(title: &str, content: &Markup) -> Response<Body> {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            (head(title))
            body.plain { main { (brand(None)) section { h1 { (title) } (content) } } }
        }
    };
    page_of(&page)
}

/// Returns why there is no answer.
pub(super) fn refusal(refusal: &Refusal) -> Response<Body> {
    let title = match refusal.status {
        // Its standard name would suggest a conflict between files.
        StatusCode::CONFLICT => "Not possible now",
        StatusCode::NOT_FOUND => "Not available",
        status => status.canonical_reason().unwrap_or("Error"),
    };
    let content = html! {
        p { (ui::message(&refusal.why)) }
        p { a href="/" { "Go to the overview" } }
    };
    let mut response = plain(title, &content);
    *response.status_mut() = refusal.status;
    response
}

/// Returns an answer of a type.
pub(super) fn typed(kind: &'static str, body: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(body.into());
    let kind = HeaderValue::from_static(kind);
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}

pub(super) fn page_of(page: &Markup) -> Response<Body> {
    typed("text/html; charset=utf-8", page.0.clone())
}
