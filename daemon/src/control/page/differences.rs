//! Line diffs between versions of a text file.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::http::StatusCode;
use futures::StreamExt as _;
use maud::{Markup, html};
use p2p_sync_proto::conflict::{Comparison, comparisons};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::control_service_server::ControlService as _;
use p2p_sync_proto::v1::read_version_request::Pick;
use p2p_sync_proto::v1::read_version_response::Part;
use p2p_sync_proto::words::{counted, device_text, escape_line, number};
use p2p_sync_texts::{Hunk, Stands, hunks, is_text};
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Status};

use super::guard::Refusal;
use super::query::{Query, link};
use super::sessions::Visitor;
use super::{Site, files, time};

/// The largest texts that are compared.
const MAX_TEXT: u64 = 1 << 20;
/// Lines of a difference that are shown beside others.
const FEW: usize = 60;
/// Lines that are shown of one on a page of its own.
const MOST: usize = 2_000;
/// Characters of a line that are shown.
const MAX_LINE: usize = 500;
/// How long a visitor waits for texts that other devices have.
pub(super) const PATIENCE: Duration = Duration::from_secs(10);

/// Returns whether a version can be compared if it is a text.
pub(super) fn can_be_text(version: &v1::PathVersion) -> bool {
    version.kind() == v1::VersionKind::File && version.size <= MAX_TEXT
}

/// Returns the address of the difference between two versions.
pub(super) fn address(path: &[u8], from: &str, to: &str) -> String {
    let address = link(&link("/compare", "path", path), "from", from.as_bytes());
    link(&address, "to", to.as_bytes())
}

/// Reads a version; its text is `None` if it is none, or too large.
async fn read(site: &Site, path: &[u8], id: &str) -> Result<(v1::PathVersion, Option<Vec<u8>>), Status> {
    let request = v1::ReadVersionRequest {
        path: path.to_vec(),
        pick: Some(Pick::Version(id.to_owned())),
    };
    let mut parts = site.rpcs.read_version(Request::new(request)).await?.into_inner();
    let (mut version, mut text) = (v1::PathVersion::default(), Vec::new());
    while let Some(part) = parts.next().await.transpose()? {
        match part.part {
            Some(Part::Version(first)) if can_be_text(&first) => version = first,
            Some(Part::Version(other)) => return Ok((other, None)),
            Some(Part::Data(mut bytes)) => text.append(&mut bytes),
            None => {}
        }
    }
    Ok((version, Some(text).filter(|text| is_text(text))))
}

/// Returns what each version of a conflict changed, as far as it can be read by then.
pub(super) async fn of_conflict(
    site: &Site,
    visitor: &Visitor,
    conflict: &v1::Conflict,
    deadline: Instant,
) -> Markup {
    let mut texts = BTreeMap::new();
    let versions = conflict.versions.iter();
    let versions: Vec<_> = versions
        .flat_map(|each| each.version.iter().chain(&each.ancestor))
        .collect();
    for version in versions {
        if can_be_text(version) && !texts.contains_key(&version.id) {
            let read = timeout_at(deadline, read(site, &conflict.path, &version.id)).await;
            texts.insert(
                version.id.clone(),
                read.ok().and_then(Result::ok).and_then(|(_, text)| text),
            );
        }
    }
    let text = |version: &v1::PathVersion| texts.get(&version.id).cloned().flatten();
    let mut shown = Vec::new();
    for comparison in comparisons(conflict, |ancestor| text(ancestor).is_some()) {
        let hunks = match (text(&comparison.from), text(&comparison.to)) {
            (Some(before), Some(after)) => Some(compare(before, after).await),
            _ => None,
        };
        shown.extend(hunks.map(|hunks| change(visitor, &conflict.path, &comparison, &hunks)));
    }
    html! {
        @for change in &shown { (change) }
        @if shown.is_empty() {
            p.faint { "No comparison available: the versions are binary, too large, or only on offline devices." }
        }
    }
}

async fn compare(before: Vec<u8>, after: Vec<u8>) -> Vec<Hunk> {
    let found = tokio::task::spawn_blocking(move || hunks(&before, &after)).await;
    // The runtime ends.
    found.unwrap_or_default()
}

fn who(version: &v1::PathVersion) -> String {
    let author = version.author.as_ref().map(device_text).unwrap_or_default();
    let time = version.time.map(time::local).unwrap_or_default();
    format!("{author}, {time}")
}

fn change(visitor: &Visitor, path: &[u8], comparison: &Comparison, hunks: &[Hunk]) -> Markup {
    let Comparison {
        from,
        to,
        from_ancestor,
    } = comparison;
    let author = to.author.as_ref().map(device_text).unwrap_or_default();
    html! {
        div.change {
            @if *from_ancestor {
                h2 { "Changes by " (author) }
                p.faint { "Compared with the version by " (who(from)) ", the common ancestor." }
            } @else {
                h2 { "How the version by " (author) " differs from the current file" }
                p.faint { "The common ancestor is not available." }
            }
            (lines(hunks, FEW, Some(&visitor.at(&address(path, &from.id, &to.id)))))
        }
    }
}

/// Returns lines that differ. Of many it leaves some out, and says with the address of all how many.
fn lines(hunks: &[Hunk], most: usize, all: Option<&str>) -> Markup {
    let mut room = most;
    let mut left_out = 0;
    let mut shown = Vec::new();
    for hunk in hunks {
        let first = html! { span.at { "Line " (hunk.first) } };
        shown.extend((room > 0).then_some(first));
        for run in hunk.lines.chunk_by(|(one, _), (other, _)| one == other) {
            // Where much was rewritten, something of both versions has to be seen.
            let count = run.len().min(most / 3).min(room);
            room -= count;
            left_out += run.len() - count;
            shown.extend(run[..count].iter().map(|(stands, text)| line(*stands, text)));
            if (1..run.len()).contains(&count) {
                shown.push(html! { span.at { (number((run.len() - count) as u64)) " more" } });
            }
        }
    }
    html! {
        @if hunks.is_empty() { p { "No differences." } }
        @else { pre.diff { @for line in shown { (line) } } }
        @if left_out > 0 {
            p {
                (counted(left_out as u64, "line is", "lines are")) " not shown."
                @if let Some(all) = all { " " a href=(all) { "Show more" } }
            }
        }
    }
}

fn line(stands: Stands, text: &[u8]) -> Markup {
    let whole = text.strip_suffix(b"\n");
    let mut shown = escape_line(whole.unwrap_or(text));
    if let Some((end, _)) = shown.char_indices().nth(MAX_LINE) {
        shown.truncate(end);
        shown.push('\u{2026}');
    }
    let rest = html! { (shown) @if whole.is_none() { i { " (no newline at end of file)" } } };
    html! {
        @match stands {
            Stands::Both => span { "  " (rest) },
            Stands::Before => del { "- " (rest) },
            Stands::After => ins { "+ " (rest) },
        }
    }
}

/// Returns the view of the difference between two versions of a path.
pub(super) async fn view(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Refusal> {
    let path = query.get("path").unwrap_or_default();
    let (from, to) = (query.text("from"), query.text("to"));
    let deadline = Instant::now() + PATIENCE;
    let both = async {
        let before = read(site, path, &from).await?;
        Ok::<_, Status>((before, read(site, path, &to).await?))
    };
    let both = timeout_at(deadline, both).await.map_err(|_| {
        let why = "Timed out downloading the versions from other devices. Try again.";
        Refusal::new(StatusCode::GATEWAY_TIMEOUT, why)
    })?;
    let ((from, before), (to, after)) = both?;
    let hunks = match (before, after) {
        (Some(before), Some(after)) => Some(compare(before, after).await),
        _ => None,
    };
    Ok(html! {
        section {
            (files::steps(visitor, path))
            p { "From the version by " (who(&from)) " to " @if to.current { "the current version by " } @else { "the version by " } (who(&to)) "." }
            @match &hunks {
                Some(hunks) => (lines(hunks, MOST, None)),
                None => p { "Only text files of up to 1 MiB can be compared." },
            }
        }
        p { a href=(link(&visitor.at("/file"), "path", path)) { "All versions" } }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whatever_a_line_holds_is_text_and_long_ones_are_cut() {
        let long = "y".repeat(MAX_LINE + 1);
        let after = format!("<script>alert(1)</script>\n\t\\d\u{1b}\r\n{long}");
        let shown = lines(&hunks(b"<b>\n", after.as_bytes()), FEW, None).0;
        for part in [
            "<del>- &lt;b&gt;</del>",
            "<ins>+ &lt;script&gt;alert(1)&lt;/script&gt;</ins>",
            "<ins>+ \t\\d\\x1b\\x0d</ins>",
            "y\u{2026}<i> (no newline at end of file)</i></ins>",
        ] {
            assert!(shown.contains(part), "{part} in {shown}");
        }
        assert!(!shown.contains("<script") && !shown.contains(&long), "{shown}");
    }

    #[test]
    fn of_a_long_difference_both_sides_are_seen_and_the_way_to_all_of_it() {
        let (before, after) = ("old\n".repeat(100), "new\n".repeat(FEW + 7));
        let all = address(b"<i>.txt", "1", "2");
        let shown = lines(&hunks(before.as_bytes(), after.as_bytes()), FEW, Some(&all)).0;
        for (part, count) in [
            ("<del>- old<", 20),
            ("<ins>+ new<", 20),
            (">80 more<", 1),
            (">47 more<", 1),
        ] {
            assert_eq!(shown.matches(part).count(), count, "{part} in {shown}");
        }
        assert!(shown.contains("127 lines are not shown"), "{shown}");
        assert!(
            shown.contains("\"/compare?path=%3Ci%3E.txt&amp;from=1&amp;to=2\""),
            "{shown}"
        );
        let many: String = (0..100).map(|number| format!("{number}\n")).collect();
        let changed = many.replace("1\n", "one\n");
        let shown = lines(&hunks(many.as_bytes(), changed.as_bytes()), FEW, None).0;
        assert_eq!(
            shown.matches("</").count() - shown.matches("class=\"at\"").count(),
            FEW + 2
        );
        assert!(lines(&[], FEW, None).0.contains("No differences"));
    }
}
