//! The conflicts view: the author of each version, and forms to resolve the conflict.

use futures::future::join_all;
use maud::{Markup, html};
use p2p_sync_proto::conflict::own_file;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::settle_conflict_request::File;
use p2p_sync_proto::words::{device_text, escape, size};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::{Query, link};
use crate::sections::differences::{self, Texts};
use crate::state::{Site, group};
use crate::time;
use crate::ui::{self, Mood};

/// Conflicts on one page; those after them come up when these are settled.
const SHOWN: i32 = 20;
/// The answer that keeps all versions.
const ALL: &str = "all";
/// The answer that combines their changes.
const MERGE: &str = "merge";

/// Returns a question for each conflict.
pub(super) async fn view(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let request = v1::ListConflictsRequest {
        page_size: SHOWN,
        ..Default::default()
    };
    let mut page = site.rpcs.conflict().list_conflicts(request).await?.into_inner();
    let versions = page
        .conflicts
        .iter_mut()
        .flat_map(|it| &mut it.versions)
        .flat_map(|it| &mut it.version);
    group::name_former(site, versions.flat_map(|it| &mut it.author).collect()).await;
    let questions = page.conflicts.iter().map(|conflict| async move {
        let texts = Texts::of(site, conflict).await;
        let choices = Choices {
            may_write: site.may_write(),
            can_merge: texts.merged(conflict).await.is_some(),
        };
        question(visitor, conflict, choices, &texts.view(visitor, conflict).await)
    });
    let questions = join_all(questions).await;
    Ok(html! {
        @for question in &questions { (question) }
        @if !page.next_page_token.is_empty() { p { "Resolve these conflicts to see more." } }
    })
}

/// The buttons that a conflict gets.
#[derive(Debug, Clone, Copy)]
struct Choices {
    may_write: bool,
    can_merge: bool,
}

fn question(visitor: &Visitor, conflict: &v1::Conflict, choices: Choices, comparison: &Markup) -> Markup {
    let button = |keep: &str, label: &str, is_quiet: bool| {
        let fields = html! {
            input type="hidden" name="path" value=(link("", "path", &conflict.path));
            input type="hidden" name="seen" value=(ids(conflict).join(" "));
            button.quiet[is_quiet] name="keep" value=(keep) { (label) }
        };
        html! { @if choices.may_write { (visitor.form("/conflict", &fields)) } }
    };
    html! {
        section {
            div.heading {
                div {
                    h2 { "Conflict in " (escape(&conflict.path)) }
                    p {
                        "This file was changed on several devices while they were not syncing it, or while another device had locked it. "
                        @if choices.may_write { "The versions that you do not keep can be restored later." }
                        @else { "A device with write access must resolve it." }
                    }
                }
                div.acts {
                    @if choices.can_merge { (button(MERGE, "Merge the changes", false)) }
                    (button(ALL, "Keep all versions", true))
                }
            }
            div.sides {
                @for each in &conflict.versions {
                    @if let Some(version) = &each.version {
                        (side(visitor, &conflict.path, version, &each.copy, &button(&version.id, "Keep this version", true)))
                    }
                }
            }
            (comparison)
        }
    }
}

fn side(visitor: &Visitor, path: &[u8], version: &v1::PathVersion, copy: &[u8], keep: &Markup) -> Markup {
    let download = link(
        &link(&visitor.at("/download"), "path", path),
        "version",
        version.id.as_bytes(),
    );
    html! {
        div.side {
            strong { (version.author.as_ref().map(device_text).unwrap_or_default()) }
            @if copy.is_empty() { (ui::badge(Mood::Idle, "Current file")) }
            @else { span title=(escape(copy)) { (ui::badge(Mood::Idle, "Conflict copy")) } }
            p.faint { span { @if version.mtime_ns != 0 { "Modified " } (time::modified(version)) } ", " span.nowrap { (size(version.size)) } }
            (differences::picture(visitor, path, version))
            div.acts { (keep) @if version.kind() == v1::VersionKind::File { a href=(download) { "Download" } } }
        }
    }
}

fn ids(conflict: &v1::Conflict) -> Vec<String> {
    let versions = conflict.versions.iter().filter_map(|each| each.version.as_ref());
    versions.map(|version| version.id.clone()).collect()
}

/// Applies the choice, if the conflict is still the one that the form showed.
pub(crate) async fn settle(site: &Site, form: &Query) -> Result<String, Status> {
    let path = Query::parse(form.text("path").trim_start_matches('?').as_bytes());
    let path = path.get("path").unwrap_or_default().to_vec();
    let request = v1::ListConflictsRequest {
        path: path.clone(),
        ..Default::default()
    };
    let page = site.rpcs.conflict().list_conflicts(request).await?.into_inner();
    let conflict = page
        .conflicts
        .into_iter()
        .next()
        .ok_or_else(|| Status::not_found("This conflict is already resolved."))?;
    let (seen, keep) = (ids(&conflict), form.text("keep"));
    if form.text("seen") != seen.join(" ") {
        return Err(Status::aborted(
            "The conflict has changed in the meantime. Choose again.",
        ));
    }
    if keep == MERGE {
        merge(site, conflict, seen).await?;
    } else if keep == ALL || seen.contains(&keep) {
        site.rpcs
            .conflict()
            .settle_conflict(choice(conflict, seen, &keep))
            .await?;
    } else {
        return Err(Status::invalid_argument("No version was selected."));
    }
    Ok(format!("Resolved the conflict in {}.", escape(&path)))
}

/// Like `syncctl conflict merge`, this prefers the program that is configured for the file.
async fn merge(site: &Site, conflict: v1::Conflict, seen: Vec<String>) -> Result<(), Status> {
    let path = conflict.path.clone();
    let by_program = site
        .rpcs
        .conflict()
        .merge_conflict(v1::MergeConflictRequest { path })
        .await?;
    if !by_program.get_ref().program.is_empty() {
        return Ok(());
    }
    let text = Texts::of(site, &conflict).await.merged(&conflict).await;
    let text =
        text.ok_or_else(|| Status::aborted("The changes cannot be merged. Keep a version instead."))?;
    let request = v1::SettleConflictRequest {
        file: Some(File::Content(text)),
        ..choice(conflict, seen, MERGE)
    };
    site.rpcs.conflict().settle_conflict(request).await.map(drop)
}

/// Returns the request that keeps one version, or all.
fn choice(conflict: v1::Conflict, seen: Vec<String>, keep: &str) -> v1::SettleConflictRequest {
    let copies = conflict.versions.iter().filter(|each| !each.copy.is_empty());
    let copies: Vec<v1::PathVersion> = copies.filter_map(|each| each.version.clone()).collect();
    let mut request = v1::SettleConflictRequest {
        seen,
        ..Default::default()
    };
    if keep == ALL {
        request.own = copies.iter().map(|copy| own_file(&conflict.path, copy)).collect();
    } else {
        let (chosen, rest): (Vec<_>, Vec<_>) = copies.into_iter().partition(|copy| copy.id == keep);
        request.file = chosen.into_iter().next().map(|copy| File::Version(copy.id));
        request.give_up = rest.into_iter().map(|copy| copy.id).collect();
    }
    request.path = conflict.path;
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conflict() -> v1::Conflict {
        let version = |id: &str, copy: &str| v1::ConflictVersion {
            version: Some(v1::PathVersion {
                id: id.into(),
                author: Some(v1::Device {
                    name: format!("<{id}>"),
                    ..Default::default()
                }),
                ..Default::default()
            }),
            copy: copy.into(),
            ancestor: None,
        };
        v1::Conflict {
            path: b"a.txt".to_vec(),
            versions: vec![
                version("1", ""),
                version("2", "a (2).txt"),
                version("3", "a (3).txt"),
            ],
        }
    }

    #[test]
    fn one_version_stays_and_the_others_go_or_all_stay() {
        let keep = |id: &str| choice(conflict(), Vec::new(), id);
        let file = keep("1");
        assert_eq!(
            (file.file, file.give_up),
            (None, vec!["2".to_owned(), "3".into()])
        );
        let copy = keep("2");
        assert_eq!(
            (copy.file, copy.give_up),
            (Some(File::Version("2".into())), vec!["3".to_owned()])
        );
        let all = keep(ALL);
        assert_eq!((all.file, all.give_up.len(), all.own.len()), (None, 0, 2));
        assert_eq!(all.own[0].path, b"a (<2>).txt");
    }

    #[test]
    fn whatever_devices_are_called_is_text() {
        let visitor = Visitor::default();
        let choices = Choices {
            may_write: true,
            can_merge: true,
        };
        let shown = question(&visitor, &conflict(), choices, &Markup::default()).0;
        assert!(shown.contains("&lt;2&gt;") && !shown.contains("<2>"), "{shown}");
    }
}
