//! The findings of `syncctl doctor`, the most serious first.

use maud::{Markup, html};
use p2p_sync_proto::findings::{Code, Kind, is_about_absence, sort};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, escape};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::link;
use crate::paths::HEALTH;
use crate::sections::attention;
use crate::state::{Site, empty};
use crate::ui::{self, icon};

const SECTIONS: [(Kind, &str); 3] = [
    (Kind::Problem, "Problems"),
    (Kind::Recommendation, "Recommendations"),
    (Kind::Information, "Other results"),
];

pub(crate) async fn view(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let checked = site.rpcs.doctor().run_checks(empty()).await?;
    let mut findings = checked.into_inner().findings;
    sort(&mut findings);
    let about = match Kind::Problem.count(&findings) {
        0 if findings.iter().any(|it| it.code == Code::BLOCKED_ELSEWHERE) => {
            "This device is fine, but another one needs attention.".to_owned()
        }
        0 => "No problems found.".to_owned(),
        count if Kind::Problem.select(&findings).all(is_about_absence) => format!(
            "{} found. This ends when the other devices are back online.",
            counted(count, "problem", "problems")
        ),
        count => format!("{} found.", counted(count, "problem", "problems")),
    };
    let again = html! { a.button.quiet href=(visitor.at(HEALTH)) { (icon("sync")) "Check again" } };
    Ok(html! {
        (ui::heading("Checks", &about, &again))
        @for (kind, title) in SECTIONS {
            @if kind.count(&findings) > 0 {
                section { h2 { (title) } ul.rows { @for finding in kind.select(&findings) { (row(site, visitor, finding)) } } }
            }
        }
    })
}

/// Lists the files of the finding `EDIT_REVERTED`.
pub(crate) async fn reverted_edits(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let overview = site.rpcs.overview().get_overview(empty()).await?;
    let content = html! {
        p { "Each edit was kept as an old version. Open a file, and download the version that was replaced before it was synced." }
        ul.effects {
            @for path in &overview.get_ref().reverted_edits {
                li { a href=(link(&visitor.at("/file"), "path", path)) { (escape(path)) } }
            }
        }
    };
    Ok(ui::dialog("Undone edits", None, &content))
}

fn row(site: &Site, visitor: &Visitor, finding: &v1::Finding) -> Markup {
    let title = match &*finding.check {
        "daemon" => "Sync",
        "disk" => "Disk space",
        "watches" => "Change detection",
        "port" => "Network port",
        "peers" => "Connections",
        "voters" => "Locking",
        "clock" => "Clock",
        "recovery" => "Recovery phrase",
        "vault" => "Vault",
        _ => "Folder",
    };
    attention::finding(visitor, Some(title), finding, site.snapshot().failure())
}
