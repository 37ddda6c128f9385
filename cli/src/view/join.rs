//! The result of a join, as text and JSON.

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::exit::Stop;
use crate::text::program::SYNCCTL;
use crate::text::{escape, number, or_null, short};
use crate::ui::Ui;
use crate::view::reach::host_port;
use crate::view::{JoinCountsJson, role};

#[derive(Debug, Serialize)]
struct JoinJson<'a> {
    schema: &'static str,
    #[serde(serialize_with = "or_null")]
    group: &'a str,
    role: Option<&'static str>,
    dry_run: bool,
    addresses: &'a [String],
    counts: Option<JoinCountsJson>,
}

/// Shows what came of a join.
pub(crate) fn show(ui: &mut Ui<'_>, joined: &v1::JoinResponse, dry_run: bool) -> Result<(), Stop> {
    let json = JoinJson {
        schema: "p2psync.join/1",
        group: &joined.group_id,
        role: role(joined.role()),
        dry_run,
        addresses: &joined.addresses,
        counts: joined.counts.map(JoinCountsJson::from),
    };
    ui.answer(&json, || render(joined, dry_run))
}

fn render(joined: &v1::JoinResponse, dry_run: bool) -> String {
    let group = escape(short(&joined.group_id).as_bytes());
    if let Some(counts) = joined.counts {
        return counts_text(counts);
    }
    if dry_run {
        let mut text = format!("Ticket for group {group}, with these addresses:\n");
        for address in &joined.addresses {
            text.push_str(&format!("  {}\n", host_port(address)));
        }
        text.push_str("Local files are compared with the group's after joining\n");
        return text;
    }
    match role(joined.role()) {
        Some(role) if joined.already_member => format!(
            "This device is already in group {group} as {role}; the ticket was not used.\n\
             To add another device, run syncctl join there."
        ),
        Some(role) => format!("Joined group {group} as {role}; see: {SYNCCTL} status"),
        None => format!("Applying your choice; see: {SYNCCTL} status"),
    }
}

fn counts_text(counts: v1::JoinCounts) -> String {
    format!(
        "\
{:>10}  identical
{:>10}  outdated (replaced, and kept as old versions)
{:>10}  new (shared with the group)
{:>10}  different (not synced until you choose)

To keep both versions:     {SYNCCTL} join --keep-both
To use the group's files:  {SYNCCTL} join --prefer-group
",
        number(counts.same),
        number(counts.old),
        number(counts.new),
        number(counts.differing)
    )
}
