//! Shows which local files an edit of the ignore rules would share, and which it would ignore.

use std::collections::BTreeSet;

use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::matches;
use p2p_sync_daemon_api::rule_files::RuleEdit;
use p2p_sync_daemon_api::walk::{self, Walk};
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_proto::words::{counted, escape, escape_line, number};
use tonic::Status;

use crate::sections::ignore_rules::{FORM_SEARCH, NOT_WITHDRAWN, advice};
use crate::state::{Site, empty};

/// Files that are named; the rest is counted.
const MAX_NAMED: usize = 2_000;
/// The others are collapsed.
const MAX_VISIBLE: usize = 10;

#[derive(Default)]
struct Files {
    count: u64,
    named: BTreeSet<RelPath>,
}

impl Files {
    fn add(&mut self, path: &RelPath) {
        self.count += 1;
        if self.named.len() < MAX_NAMED {
            self.named.insert(path.clone());
        }
    }

    fn view(&self, fate: &str, note: &str) -> Markup {
        let more = self.count - self.named.len() as u64;
        html! {
            @if self.count > 0 {
                p.notice.look { span { strong { (counted(self.count, "file", "files")) " will be " (fate) "." } " " (note) } }
                ul.effects { @for path in self.named.iter().take(MAX_VISIBLE) { li { (escape(path.as_bytes())) } } }
                @if self.named.len() > MAX_VISIBLE {
                    details {
                        summary { "Show " (number((self.named.len() - MAX_VISIBLE) as u64)) " more" }
                        ul.effects {
                            @for path in self.named.iter().skip(MAX_VISIBLE) { li { (escape(path.as_bytes())) } }
                            @if more > 0 { li { "and " (number(more)) " more" } }
                        }
                    }
                }
            }
        }
    }
}

#[derive(Default)]
struct Effect {
    shared: Files,
    ignored: Files,
    is_complete: bool,
}

impl Effect {
    fn of(walk: &Walk, old: &Rules, new: &Rules) -> Self {
        let mut effect = Self::default();
        effect.is_complete = walk.run(|path, is_dir, &(was, is): &(bool, bool)| {
            let ignored = (was || old.matches(path, is_dir), is || new.matches(path, is_dir));
            match ignored {
                (true, true) => return None,
                (true, false) if !is_dir => effect.shared.add(path),
                (false, true) if !is_dir => effect.ignored.add(path),
                _ => {}
            }
            Some(ignored)
        });
        effect
    }
}

pub(super) struct Preview {
    pub(super) markup: Markup,
    pub(super) shared: u64,
}

impl Preview {
    /// Returns whether it shares more than an earlier preview that showed all of its files.
    pub(super) const fn exceeds(&self, earlier: u64) -> bool {
        earlier <= MAX_VISIBLE as u64 && self.shared > earlier
    }
}

pub(super) async fn view(site: &Site, edit: &RuleEdit) -> Result<Preview, Status> {
    let (old, new) = site.files.preview_rules(edit.clone()).await?;
    let problems = new.problems().to_vec();
    let withheld = site.rpcs.ignore().list_withheld(empty()).await?.into_inner();
    let (folder, added) = (site.root(), edit.added());
    let (effect, counts) = futures::join!(
        walk::within(folder.clone(), FORM_SEARCH, move |walk| Effect::of(
            walk, &old, &new
        )),
        matches::count(folder.clone(), added.clone(), FORM_SEARCH),
    );
    let effect = effect.unwrap_or_default();
    let has_exception = added.iter().any(|rule| rule.starts_with('!'));
    let released = released(&added, &withheld.paths);
    let removed = edit.removed();
    let shared = effect.shared.count + released.len() as u64;
    let is_complete = effect.is_complete && !(has_exception && withheld.total > withheld.paths.len() as u64);
    let markup = html! {
        h2.group { "Effect on this device" }
        (effect.shared.view("shared", "All members can then read them. A later rule cannot undo that."))
        (effect.ignored.view("ignored", NOT_WITHDRAWN))
        @if !is_complete {
            p.notice.look { span { "The folder is too large to check completely, so more files may be affected." } }
        } @else if shared + effect.ignored.count == 0 {
            p { "No existing file is affected." @if has_exception { " A ! rule must follow the rule that it overrides, and has no effect inside an ignored directory." } }
        }
        @for path in &released { p.notice.look { span { strong { (escape(path.as_bytes())) " will be shared." } " It was kept private so far." } } }
        @if has_exception || !removed.is_empty() { p { "Files that are no longer ignored also receive other devices' edits and deletions." } }
        @for problem in &problems { p.notice.look { span { (escape_line(problem.as_bytes())) } } }
        @for rule in &removed { p { "Removes " code { (escape_line(rule.as_bytes())) } } }
        @for (rule, found) in added.iter().zip(counts) {
            p {
                "Adds " code { (escape_line(rule.as_bytes())) } @if found.is_empty() || !rule.starts_with('!') { ", which matches " (found.text()) }
                @if found.is_empty() { " (" (advice(rule, &folder)) ")" }
            }
        }
    };
    Ok(Preview { markup, shared })
}

/// Returns the withheld entries that new exceptions match.
fn released(added: &[String], withheld: &[Vec<u8>]) -> Vec<RelPath> {
    let exceptions: Vec<Rules> = added
        .iter()
        .filter_map(|rule| Rules::of(rule.strip_prefix('!')?).ok())
        .collect();
    let paths = withheld
        .iter()
        .filter_map(|path| RelPath::parse(path.as_slice()).ok());
    paths
        .filter(|path| exceptions.iter().any(|rule| rule.matches(path, true)))
        .collect()
}
