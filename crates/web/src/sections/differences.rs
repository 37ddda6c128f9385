//! Compares versions of a file: texts by line, and images side by side.

use std::collections::BTreeMap;
use std::time::Duration;

use maud::{Markup, html};
use p2p_sync_daemon_api::argument;
use p2p_sync_daemon_api::files::Pick;
use p2p_sync_proto::conflict::{Comparison, comparisons};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, device_text, escape_line, number, size};
use p2p_sync_texts::{Hunk, Stands, hunks, is_text, merge};
use tokio::time::{Instant, timeout_at};

use crate::auth::Visitor;
use crate::http::link;
use crate::state::content::Content;
use crate::state::{Site, thumbnails};
use crate::time;
use crate::ui::pictures;

/// The largest texts that are compared.
const MAX_TEXT: u64 = 1 << 20;
/// Lines of a difference that are shown beside others.
const FEW: usize = 60;
/// Lines that are shown of one on a page of its own.
pub(crate) const MOST: usize = 2_000;
/// Characters of a line that are shown.
const MAX_LINE: usize = 500;
/// How long a visitor waits for texts that other devices have.
pub(crate) const PATIENCE: Duration = Duration::from_secs(10);
const ANCESTOR_PATIENCE: Duration = Duration::from_secs(2);

/// Returns whether a version is an image, or small enough to be compared if it is a text.
pub(crate) fn can_compare(path: &[u8], version: &v1::PathVersion) -> bool {
    version.kind() == v1::VersionKind::File
        && (version.size <= MAX_TEXT || thumbnails::is_offered(path, version.size))
}

/// Returns the address of the difference between two versions.
pub(crate) fn address(path: &[u8], from: &str, to: &str) -> String {
    let address = link(&link("/compare", "path", path), "from", from.as_bytes());
    link(&address, "to", to.as_bytes())
}

/// A version's text, or why it cannot be compared.
type Text = Result<Vec<u8>, String>;

pub(crate) async fn read(site: &Site, path: &[u8], version: &v1::PathVersion, deadline: Instant) -> Text {
    let author = version.author.as_ref().map(device_text).unwrap_or_default();
    if version.kind() != v1::VersionKind::File {
        return Err(format!("the version by {author} is not a regular file"));
    }
    if version.size > MAX_TEXT {
        return Err(format!(
            "the version by {author} is larger than {}",
            size(MAX_TEXT)
        ));
    }
    let bytes = async {
        let pick = Some(Pick::Id(version.id.clone()));
        let content = Content::open(site, argument::path(path.to_vec())?, pick, MAX_TEXT).await?;
        content.start(MAX_TEXT).await
    };
    match timeout_at(deadline, bytes).await {
        Ok(Ok(bytes)) if is_text(&bytes) => Ok(bytes),
        Ok(Ok(_)) => Err(format!("the version by {author} is not text")),
        Ok(Err(status)) => Err(format!(
            "the version by {author} cannot be read ({})",
            status.message()
        )),
        Err(_) => Err(format!(
            "the version by {author} is still downloading; reload to try again"
        )),
    }
}

/// The texts of a conflict's versions and of their ancestors, by id.
#[derive(Debug, Default)]
pub(crate) struct Texts(BTreeMap<String, Text>);

impl Texts {
    /// Reads the ancestors last and briefly: they are often only on other devices, and are not needed for a comparison.
    pub(crate) async fn of(site: &Site, conflict: &v1::Conflict) -> Self {
        let mut texts = Self::default();
        if thumbnails::is_image(&conflict.path) {
            return texts;
        }
        let sides = conflict.versions.iter().flat_map(|each| &each.version).collect();
        texts.add(site, &conflict.path, sides, PATIENCE).await;
        if texts.0.values().all(Result::is_ok) {
            let ancestors = conflict.versions.iter().flat_map(|each| &each.ancestor).collect();
            texts
                .add(site, &conflict.path, ancestors, ANCESTOR_PATIENCE)
                .await;
        }
        texts
    }

    async fn add(&mut self, site: &Site, path: &[u8], versions: Vec<&v1::PathVersion>, patience: Duration) {
        let deadline = Instant::now() + patience;
        for version in versions {
            if !self.0.contains_key(&version.id) {
                self.0
                    .insert(version.id.clone(), read(site, path, version, deadline).await);
            }
        }
    }

    fn get(&self, version: Option<&v1::PathVersion>) -> Option<Vec<u8>> {
        self.0.get(&version?.id)?.clone().ok()
    }

    /// Returns the text with the changes of all versions; `None` if they overlap or cannot be told apart.
    pub(crate) async fn merged(&self, conflict: &v1::Conflict) -> Option<Vec<u8>> {
        let (file, copies) = conflict
            .versions
            .split_first()
            .filter(|(file, _)| file.copy.is_empty())?;
        let mut text = self.get(file.version.as_ref())?;
        for copy in copies {
            let (ancestor, theirs) = (
                self.get(copy.ancestor.as_ref())?,
                self.get(copy.version.as_ref())?,
            );
            let merged =
                tokio::task::spawn_blocking(move || merge(Some(&ancestor), ("", &text), ("", &theirs)));
            text = merged.await.ok().filter(|merged| merged.touching == 0)?.text;
        }
        Some(text)
    }

    /// Returns each version beside the first one, and what each changed since their ancestor.
    pub(crate) async fn view(&self, visitor: &Visitor, conflict: &v1::Conflict) -> Markup {
        let versions: Vec<_> = conflict.versions.iter().flat_map(|each| &each.version).collect();
        let Some((first, others)) = versions.split_first() else {
            return html! {};
        };
        let mut pairs = Vec::new();
        for other in others {
            if let (Some(before), Some(after)) = (self.get(Some(first)), self.get(Some(other))) {
                let all = visitor.at(&address(&conflict.path, &first.id, &other.id));
                pairs.push(split([first, other], &compare(before, after).await, &all));
            }
        }
        let mut changes = Vec::new();
        let comparisons = comparisons(conflict, |ancestor| self.get(Some(ancestor)).is_some());
        for comparison in comparisons.iter().filter(|it| it.from_ancestor) {
            if let (Some(before), Some(after)) =
                (self.get(Some(&comparison.from)), self.get(Some(&comparison.to)))
            {
                changes.push(change(
                    visitor,
                    &conflict.path,
                    comparison,
                    &compare(before, after).await,
                ));
            }
        }
        let obstacle = versions
            .iter()
            .find_map(|version| self.0.get(&version.id)?.as_ref().err());
        html! {
            @for pair in &pairs { (pair) }
            @if let Some(why) = obstacle { p.faint { "No comparison: " (why) "." } }
            @if !changes.is_empty() {
                details { summary { "What each device changed" } @for change in &changes { (change) } }
            }
        }
    }
}

pub(crate) async fn compare(before: Vec<u8>, after: Vec<u8>) -> Vec<Hunk> {
    let found = tokio::task::spawn_blocking(move || hunks(&before, &after)).await;
    // The runtime ends.
    found.unwrap_or_default()
}

pub(crate) fn who(version: &v1::PathVersion) -> String {
    let author = version.author.as_ref().map(device_text).unwrap_or_default();
    format!("{author}, {}", time::modified(version))
}

fn change(visitor: &Visitor, path: &[u8], comparison: &Comparison, hunks: &[Hunk]) -> Markup {
    let Comparison { from, to, .. } = comparison;
    html! {
        div.change {
            h3 { "Changes by " (to.author.as_ref().map(device_text).unwrap_or_default()) }
            p.faint { "Compared with the version by " (who(from)) ", which both started from." }
            (lines(hunks, FEW, Some(&visitor.at(&address(path, &from.id, &to.id)))))
        }
    }
}

/// Returns the first differences in two columns. `all` is the address of the rest.
fn split(versions: [&v1::PathVersion; 2], hunks: &[Hunk], all: &str) -> Markup {
    let mut rows = Vec::new();
    for hunk in hunks {
        rows.push(html! { span.at { "Line " (hunk.first) } });
        let runs = hunk
            .lines
            .chunk_by(|(one, _), (other, _)| (*one == Stands::Both) == (*other == Stands::Both));
        for run in runs {
            let side = |other: Stands| run.iter().filter(move |(stands, _)| *stands != other);
            let (mut left, mut right) = (side(Stands::After), side(Stands::Before));
            while rows.len() <= FEW {
                let cells = [left.next(), right.next()];
                if cells.iter().all(Option::is_none) {
                    break;
                }
                rows.push(html! {
                    @for cell in cells { @if let Some((stands, text)) = cell { (side_line(*stands, text)) } @else { span {} } }
                });
            }
        }
    }
    html! {
        @if hunks.is_empty() { p { "No differences." } }
        @else {
            div.diff.split {
                @for version in versions { strong { (who(version)) } }
                @for row in rows.iter().take(FEW) { (row) }
            }
        }
        @if rows.len() > FEW { p { a href=(all) { "Show all differences" } } }
    }
}

/// Returns the preview of a version that is an image.
pub(crate) fn picture(visitor: &Visitor, path: &[u8], version: &v1::PathVersion) -> Markup {
    let url = link(
        &link(&visitor.at("/thumbnail"), "path", path),
        "version",
        version.id.as_bytes(),
    );
    html! {
        @if version.kind() == v1::VersionKind::File && thumbnails::is_image(path) {
            (pictures::large(&url, &format!("The version by {}", who(version))))
        }
    }
}

/// Returns lines that differ. Of many it leaves some out, and says with the address of all how many.
pub(crate) fn lines(hunks: &[Hunk], most: usize, all: Option<&str>) -> Markup {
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

fn line_text(text: &[u8]) -> Markup {
    let whole = text.strip_suffix(b"\n");
    let mut shown = escape_line(whole.unwrap_or(text));
    if let Some((end, _)) = shown.char_indices().nth(MAX_LINE) {
        shown.truncate(end);
        shown.push('\u{2026}');
    }
    html! { (shown) @if whole.is_none() { i { " (no newline at end of file)" } } }
}

/// Neither side of a conflict is the older one, so both get the same mark.
fn side_line(stands: Stands, text: &[u8]) -> Markup {
    html! { @if stands == Stands::Both { (line(stands, text)) } @else { mark { "\u{2022} " (line_text(text)) } } }
}

fn line(stands: Stands, text: &[u8]) -> Markup {
    let rest = line_text(text);
    html! {
        @match stands {
            Stands::Both => span { "  " (rest) },
            Stands::Before => del { "- " (rest) },
            Stands::After => ins { "+ " (rest) },
        }
    }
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
