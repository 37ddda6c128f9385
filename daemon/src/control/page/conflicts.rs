//! The conflicts view: the author of each version, and forms to resolve the conflict.

use maud::{Markup, html};
use p2p_sync_proto::conflict::own_file;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::conflict_service_server::ConflictService as _;
use p2p_sync_proto::v1::settle_conflict_request::File;
use p2p_sync_proto::words::{device_text, escape, size};
use tokio::time::Instant;
use tonic::{Request, Status};

use super::differences::PATIENCE;
use super::query::{Query, link};
use super::sessions::Visitor;
use super::{Site, differences, time};

/// Conflicts on one page; those after them come up when these are settled.
const SHOWN: i32 = 20;
/// The answer that keeps all versions.
const ALL: &str = "all";

/// Returns a question for each conflict.
pub(super) async fn view(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let request = v1::ListConflictsRequest {
        page_size: SHOWN,
        ..Default::default()
    };
    let page = site
        .rpcs
        .list_conflicts(Request::new(request))
        .await?
        .into_inner();
    let deadline = Instant::now() + PATIENCE;
    let mut changes = Vec::new();
    for conflict in &page.conflicts {
        changes.push(differences::of_conflict(site, visitor, conflict, deadline).await);
    }
    Ok(html! {
        @for (conflict, changes) in page.conflicts.iter().zip(&changes) { (question(visitor, conflict, changes)) }
        @if !page.next_page_token.is_empty() { p { "Resolve these conflicts to see more." } }
    })
}

fn question(visitor: &Visitor, conflict: &v1::Conflict, changes: &Markup) -> Markup {
    let seen = html! {
        input type="hidden" name="path" value=(link("", "path", &conflict.path));
        input type="hidden" name="seen" value=(ids(conflict).join(" "));
    };
    html! {
        section {
            h1 { "Conflict in " (escape(&conflict.path)) }
            p { "This file was changed on several devices at once. Choose a version to keep; you can \
                restore the others later." }
            ul.devices { @for each in &conflict.versions { (line(visitor, conflict, each, &seen)) } }
            (visitor.form("/conflict", &html! {
                (seen)
                button.quiet name="keep" value=(ALL) { "Keep all versions" }
            }))
            (changes)
        }
    }
}

fn line(visitor: &Visitor, conflict: &v1::Conflict, each: &v1::ConflictVersion, seen: &Markup) -> Markup {
    let version = each.version.clone().unwrap_or_default();
    let at = link(&visitor.at("/download"), "path", &conflict.path);
    html! {
        li {
            strong { (version.author.as_ref().map(device_text).unwrap_or_default()) }
            span.way { (version.time.map(time::local).unwrap_or_default()) ", " (size(version.size)) }
            p {
                @if each.copy.is_empty() { "current version" }
                @else { "conflict copy: " (escape(&each.copy)) }
            }
            div.acts {
                @if version.kind() == v1::VersionKind::File {
                    a href=(link(&at, "version", version.id.as_bytes())) { "Download" }
                }
                (visitor.form("/conflict", &html! {
                    (seen)
                    button.quiet name="keep" value=(version.id) { "Keep this version" }
                }))
            }
        }
    }
}

fn ids(conflict: &v1::Conflict) -> Vec<String> {
    let versions = conflict.versions.iter().filter_map(|each| each.version.as_ref());
    versions.map(|version| version.id.clone()).collect()
}

/// Does what a visitor chose, if the conflict is still the one that he saw.
pub(super) async fn settle(site: &Site, form: &Query) -> Result<String, Status> {
    let path = Query::parse(form.text("path").trim_start_matches('?').as_bytes());
    let path = path.get("path").unwrap_or_default().to_vec();
    let request = v1::ListConflictsRequest {
        path: path.clone(),
        ..Default::default()
    };
    let page = site
        .rpcs
        .list_conflicts(Request::new(request))
        .await?
        .into_inner();
    let conflict = page
        .conflicts
        .into_iter()
        .next()
        .ok_or_else(|| Status::not_found("This conflict is already resolved."))?;
    let seen = form.text("seen").split(' ').map(str::to_owned).collect();
    let request = choice(conflict, seen, &form.text("keep"));
    site.rpcs.settle_conflict(Request::new(request)).await?;
    Ok(format!("Resolved the conflict in {}.", escape(&path)))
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
        let shown = question(&visitor, &conflict(), &Markup::default()).0;
        assert!(shown.contains("&lt;2&gt;") && !shown.contains("<2>"), "{shown}");
    }
}
