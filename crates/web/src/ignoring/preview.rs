//! Shows which local files an edit of the ignore rules would share, and which it would ignore.

use std::collections::BTreeSet;

use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::rule_files::RuleEdit;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, escape, escape_line, number};
use tonic::{Request, Status};

use super::walk::{self, Walk};
use super::{FORM_SEARCH, NOT_WITHDRAWN, SPELLING, doubt, matches};
use crate::Site;

/// Files that are named; the rest is counted.
const MAX_NAMED: usize = 10;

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
                p { strong { (counted(self.count, "file", "files")) " will be " (fate) "." } " " (note) }
                ul.effects {
                    @for path in &self.named { li { (escape(path.as_bytes())) } }
                    @if more > 0 { li { "and " (number(more)) " more" } }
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

pub(super) async fn view(site: &Site, edit: &RuleEdit) -> Result<Markup, Status> {
    let (old, new) = site.rpcs.preview_rules(edit.clone()).await?;
    let problems = new.problems().to_vec();
    let withheld = site
        .rpcs
        .list_withheld(Request::new(v1::ListWithheldRequest {}))
        .await?
        .into_inner()
        .total;
    let (folder, added) = (site.rpcs.root(), edit.added());
    let (effect, counts) = futures::join!(
        walk::within(folder.clone(), FORM_SEARCH, move |walk| Effect::of(
            walk, &old, &new
        )),
        matches::count(folder.clone(), added.clone(), FORM_SEARCH),
    );
    let effect = effect.unwrap_or_default();
    let has_exception = added.iter().any(|rule| rule.starts_with('!'));
    let may_release = has_exception && withheld > 0;
    Ok(html! {
        h2.group { "Effect on this device" }
        (effect.shared.view("shared", "All members get access, and no later rule takes that back."))
        (effect.ignored.view("ignored", NOT_WITHDRAWN))
        @if !effect.is_complete {
            p.notice.look { "The folder is too large to check completely, so more files may be affected." }
        } @else if effect.shared.count + effect.ignored.count == 0 && !may_release {
            p { "No existing file is affected." @if has_exception { " A ! rule must follow the rule that it overrides, and has no effect inside an ignored directory." } }
        }
        @if may_release { p.notice.look { "A ! rule also shares the items under Not shared yet that it matches." } }
        @for problem in &problems { p.notice.look { (escape_line(problem.as_bytes())) } }
        @for rule in edit.removed() { p { "Removes " code { (escape_line(rule.as_bytes())) } } }
        @for (rule, found) in added.iter().zip(counts) {
            p {
                "Adds " code { (escape_line(rule.as_bytes())) } ", which matches " (found.text())
                @if found.is_empty() { " (" (doubt(rule, &folder).unwrap_or(SPELLING)) ")" }
            }
        }
    })
}
