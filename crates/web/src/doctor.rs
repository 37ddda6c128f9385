//! The Health view: the findings of `syncctl doctor`, the most serious first.

use std::cmp::Reverse;

use maud::{Markup, html};
use p2p_sync_proto::v1::{self, Severity};
use p2p_sync_proto::words::{counted, escape};
use tonic::{Request, Status};

use super::admin::{HEALTH, MEMBERS, SETTINGS};
use super::sessions::Visitor;
use super::ui::{self, Mood, icon};
use super::{Site, attention};

pub(super) async fn view(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let checked = site
        .rpcs
        .run_checks(Request::new(v1::RunChecksRequest {}))
        .await?;
    let mut findings = checked.into_inner().findings;
    findings.sort_by_key(|finding| Reverse(finding.severity));
    let problems = findings
        .iter()
        .filter(|it| it.severity() >= Severity::Warning)
        .count();
    let about = match problems {
        0 => "No problems found.".to_owned(),
        count => format!("{} found.", counted(count as u64, "problem", "problems")),
    };
    let again = html! { a.button.quiet href=(visitor.at(HEALTH)) { (icon("sync")) "Check again" } };
    Ok(html! {
        (ui::heading("Health", &about, &again))
        section { ul.rows { @for finding in &findings { (row(visitor, finding)) } } }
    })
}

fn row(visitor: &Visitor, finding: &v1::Finding) -> Markup {
    let mood = match finding.severity() {
        Severity::Ok => Mood::Well,
        Severity::Warning => Mood::Look,
        Severity::Error => Mood::Bad,
        Severity::Skipped | Severity::Unspecified => Mood::Idle,
    };
    let title = match &*finding.check {
        "daemon" => "Sync",
        "disk" => "Disk space",
        "watches" => "Change detection",
        "port" => "Network port",
        "peers" => "Connections",
        "voters" => "Locking",
        "clock" => "Clock",
        "recovery" => "Recovery phrase",
        _ => "Folder",
    };
    let remedy = match &*finding.code {
        "FOLDER_PAUSED" => Some(("/", "Overview")),
        "PATH_STUCK" => Some(("/", "Show paths")),
        code => attention::remedy(code),
    };
    // The advice stays unless the button does the same.
    let has_fix = !finding.fix.is_empty() && remedy.is_none_or(|(to, _)| to == MEMBERS);
    let is_full = matches!(&*finding.code, "DISK_FULL" | "DISK_LOW");
    let remedy = remedy.or(is_full.then_some((SETTINGS, "Free space")));
    let content = html! {
        div.title { strong { (title) } (ui::badge(mood, finding.severity().label())) }
        p { (ui::message(&escape(finding.message.as_bytes()))) }
        @if has_fix { p.text { "To fix: " (ui::message(&escape(finding.fix.as_bytes()))) } }
    };
    let button =
        html! { @if let Some((to, label)) = remedy { a.button.quiet href=(visitor.at(to)) { (label) } } };
    ui::row(&ui::tile(mood, mood.icon()), &content, &button)
}
