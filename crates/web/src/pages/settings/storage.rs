//! Shows the disk space of old versions, and prunes them after a preview.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, number, size};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::Query;
use crate::paths::SETTINGS;
use crate::sections::facts::{self, DAY};
use crate::state::{Site, empty};
use crate::ui;

pub(super) async fn section(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let usage = site.rpcs.version().get_version_usage(empty()).await?.into_inner();
    let own = v1::GetOwnSaveUsageRequest {};
    let own = site.rpcs.own_save().get_own_save_usage(own).await?.into_inner();
    let kept = facts::period(usage.keep_seconds);
    let kinds = [
        ("Intermediate saves", usage.intermediate),
        ("Previous versions", usage.previous),
        ("Last copies of deleted or unsynced files", usage.last_copies),
        ("Copies of own saves", own.copies),
    ];
    Ok(html! {
        p.faint {
            @if usage.keeps_deleted { "Files that other devices delete are kept forever. Other old versions" }
            @else { "Replaced and deleted files" }
            " are kept for " (kept)
            ", in up to " (size(usage.max_bytes)) "."
        }
        table {
            thead { tr { th { "Kind" } th.right { "Versions" } th.right { "Size" } } }
            tbody {
                @for (name, amount) in kinds {
                    @let amount = amount.unwrap_or_default();
                    tr { td { (name) } td.right { (number(amount.versions)) } td.right { (size(amount.disk_bytes)) } }
                }
            }
        }
        form action=(visitor.at("/prune")) {
            label for="kinds" { "Free disk space" }
            div.acts {
                select id="kinds" name="all" {
                    option value="0" { "Intermediate saves" }
                    option value="1" { "All old versions" }
                }
                select name="days" aria-label="Age" {
                    option value="7" { "older than a week" }
                    option value="1" { "older than a day" }
                    option value="0" { "of any age" }
                }
                button.quiet { "Preview\u{2026}" }
            }
        }
    })
}

async fn run(site: &Site, query: &Query, dry_run: bool) -> Result<v1::VersionAmount, Status> {
    let request = v1::PruneVersionsRequest {
        path: Vec::new(),
        older_than_seconds: u64::from(query.number("days")) * DAY,
        all: query.number("all") == 1,
        dry_run,
    };
    let pruned = site.rpcs.version().prune_versions(request).await?;
    Ok(pruned.into_inner().removed.unwrap_or_default())
}

fn text(amount: v1::VersionAmount) -> String {
    format!(
        "{} ({})",
        counted(amount.versions, "old version", "old versions"),
        size(amount.disk_bytes)
    )
}

pub(crate) async fn preview(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let (amount, back) = (run(site, query, true).await?, visitor.at(SETTINGS));
    let (all, days) = (query.number("all"), query.number("days"));
    let content = html! {
        @if amount.versions == 0 {
            p { "No old versions match, so there is nothing to delete." }
            div.acts { a.button.quiet href=(back) { "Back to settings" } }
        } @else {
            ul.effects {
                li { "This device permanently deletes " strong { (text(amount)) } "." }
                @if all == 1 { li { "This includes the last copies of deleted files, which may exist nowhere else." } }
                li { "Current files and other devices are not affected." }
            }
            (visitor.form(&format!("/prune?all={all}&days={days}"), &ui::confirm("Delete old versions", &back)))
        }
    };
    Ok(ui::dialog("Delete old versions", None, &content))
}

pub(crate) async fn prune(site: &Site, query: &Query) -> Result<String, Status> {
    Ok(format!("Deleted {}.", text(run(site, query, false).await?)))
}
