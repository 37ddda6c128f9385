//! The file browser and a file's version history.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use axum::body::Body;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH};
use axum::http::{HeaderValue, Response, StatusCode};
use futures::StreamExt as _;
use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::vfs::Root;
use p2p_sync_proto::v1::control_service_server::ControlService as _;
use p2p_sync_proto::v1::read_version_response::Part;
use p2p_sync_proto::v1::{self, read_version_request, restore_request};
use p2p_sync_proto::words::{device_text, escape, role, size};
use tonic::{Request, Status};

use super::guard::Refusal;
use super::locks::Locks;
use super::query::{Query, encoded, link};
use super::sessions::Visitor;
use super::{Site, differences, frame, parts, time};
use crate::control::convert;

/// Names on one page.
const PAGE: usize = 500;
/// Versions on one page.
const VERSIONS: u32 = 50;
/// Problems of a restore that are named.
const MAX_PROBLEMS: usize = 5;

/// The file types in a mode.
const KIND: u32 = 0o170_000;
const DIRECTORY: u32 = 0o040_000;
const LINK: u32 = 0o120_000;

/// A name in a directory.
#[derive(Debug)]
struct Entry {
    path: Vec<u8>,
    name: Vec<u8>,
    mode: u32,
    size: u64,
    mtime_ns: i64,
}

/// A part of a directory, by name.
#[derive(Debug)]
struct Listed {
    entries: Vec<Entry>,
    /// How many names there are.
    total: usize,
}

fn list(folder: &Path, dir: Option<&RelPath>, skip: usize) -> io::Result<Listed> {
    let root = Root::open(folder).map_err(io::Error::other)?;
    let handle = root.open_dir(dir)?;
    let mut names = handle.names()?;
    let below = |name: &[u8]| match dir {
        Some(dir) => dir.join(name).ok(),
        None => RelPath::parse(name.to_vec()).ok(),
    };
    names.retain(|name| below(name).is_some_and(|path| !path.is_own()));
    names.sort_unstable();
    let total = names.len();
    let mut entries = Vec::new();
    for name in names.into_iter().skip(skip).take(PAGE) {
        // One that is gone by now is left out.
        let (Some(path), Some(stat)) = (below(&name), root.look_in(&handle, &name)?) else {
            continue;
        };
        entries.push(Entry {
            path: path.as_bytes().to_vec(),
            name,
            mode: stat.mode,
            size: stat.size,
            mtime_ns: stat.mtime_ns,
        });
    }
    Ok(Listed { entries, total })
}

/// Returns the view of a directory.
pub(super) async fn directory(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Refusal> {
    let path = query.get("path").unwrap_or_default().to_vec();
    let skip = usize::try_from(query.number("skip")).unwrap_or(usize::MAX);
    let dir = convert::rel_path(path.clone())?;
    let folder = site.rpcs.backend.status.borrow().folder.clone();
    let listed = tokio::task::spawn_blocking(move || list(&folder, dir.as_ref(), skip)).await;
    let listed = listed.map_err(io::Error::other).flatten().map_err(|error| {
        Refusal::new(
            StatusCode::NOT_FOUND,
            format!("Cannot list the directory: {error}"),
        )
    })?;
    let locks = Locks::held(site).await;
    let parts = parts::list(site, &path).await;
    let sizes: BTreeMap<&[u8], u64> = parts.parts.iter().map(|part| (&*part.path, part.bytes)).collect();
    let here = link(&visitor.at("/files"), "path", &path);
    let shown = skip + listed.entries.len();
    Ok(html! {
        section {
            (steps(visitor, &path))
            @if listed.total == 0 { p { "This directory is empty." } }
            @else {
                table {
                    thead { tr { th { "Name" } th.right { "Size" } th { "Modified" } } }
                    tbody { @for entry in &listed.entries { (row(visitor, entry, &sizes, &locks)) } }
                }
            }
            @if skip > 0 || shown < listed.total {
                p {
                    @if skip > 0 {
                        a href={ (here) "&skip=" (skip.saturating_sub(PAGE)) } { "Previous" } " "
                    }
                    @if shown < listed.total { a href={ (here) "&skip=" (skip + PAGE) } { "Next" } }
                }
            }
        }
        (parts::view(visitor, &parts))
        section {
            h2 { "Find a deleted file" }
            form method="get" action=(visitor.at("/file")) {
                label for="path" { "Path in the folder" }
                input id="path" name="path" type="text" required autocomplete="off" spellcheck="false";
                button { "Show versions" }
            }
        }
    })
}

/// Returns the line of a name; `sizes` are those of the group's directories, with all that is in them.
fn row(visitor: &Visitor, entry: &Entry, sizes: &BTreeMap<&[u8], u64>, locks: &Locks) -> Markup {
    let is_dir = entry.mode & KIND == DIRECTORY;
    let to = if is_dir { "/files" } else { "/file" };
    html! {
        tr {
            td {
                a href=(link(&visitor.at(to), "path", &entry.path)) { (escape(&entry.name)) @if is_dir { "/" } }
                (locks.on(&entry.path))
            }
            td.right {
                @if entry.mode & KIND == LINK { "link" }
                @else if !is_dir { (size(entry.size)) }
                @else if let Some(bytes) = sizes.get(&*entry.path) { (size(*bytes)) }
            }
            td { (time::of_nanos(entry.mtime_ns)) }
        }
    }
}

/// Returns the way down to a path, each step of which leads there.
pub(super) fn steps(visitor: &Visitor, path: &[u8]) -> Markup {
    let mut end = 0;
    let names = path.split(|b| *b == b'/').filter(|name| !name.is_empty());
    let mut steps: Vec<(&[u8], &[u8])> = names
        .map(|name| {
            let start = end;
            end = start + name.len() + 1;
            (&path[..start + name.len()], name)
        })
        .collect();
    let last = steps.pop();
    html! {
        h1.steps {
            a href=(visitor.at("/files")) { "Folder" }
            @for (to, name) in steps { " / " a href=(link(&visitor.at("/files"), "path", to)) { (escape(name)) } }
            @if let Some((_, name)) = last { " / " (escape(name)) }
        }
    }
}

/// Returns the view of a path's versions.
pub(super) async fn history(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Refusal> {
    let path = query.get("path").unwrap_or_default().to_vec();
    let skip = query.number("skip");
    let request = v1::GetHistoryRequest {
        path: path.clone(),
        skip,
        limit: VERSIONS,
    };
    let found = site.rpcs.get_history(Request::new(request)).await?.into_inner();
    let here = link(&visitor.at("/file"), "path", &path);
    let locks = Locks::held(site).await;
    let present = present(site, &path, skip, &found).await?;
    Ok(html! {
        section {
            (steps(visitor, &path))
            (locks.on(&path))
            (locks.button(visitor, &path, present.as_ref()))
            p.faint { "Restoring a version syncs it to all devices. The current file is kept as an old version." }
            ul.devices { @for version in &found.versions { (version_line(visitor, &path, version, present.as_ref())) } }
            @if found.more { p { a href={ (here) "&skip=" (skip.saturating_add(VERSIONS)) } { "Older versions" } } }
        }
        p { a href=(link(&visitor.at("/log"), "path", &path)) { "Show in the log" } }
    })
}

/// Returns the version that stands at a path, which is among the newest; `None` if none does.
async fn present(
    site: &Site,
    path: &[u8],
    skip: u32,
    found: &v1::GetHistoryResponse,
) -> Result<Option<v1::PathVersion>, Status> {
    let present =
        |page: &v1::GetHistoryResponse| page.versions.iter().find(|version| version.current).cloned();
    if skip == 0 {
        return Ok(present(found));
    }
    let request = v1::GetHistoryRequest {
        path: path.to_vec(),
        skip: 0,
        limit: VERSIONS,
    };
    let newest = site.rpcs.get_history(Request::new(request)).await?;
    Ok(present(newest.get_ref()))
}

fn version_line(
    visitor: &Visitor,
    path: &[u8],
    version: &v1::PathVersion,
    present: Option<&v1::PathVersion>,
) -> Markup {
    let kind = version.kind();
    let what = match kind {
        v1::VersionKind::File => size(version.size),
        v1::VersionKind::Link => format!("link to {}", escape(&version.target)),
        v1::VersionKind::Directory => "directory".to_owned(),
        v1::VersionKind::Deleted => "deleted".to_owned(),
        v1::VersionKind::Unspecified => "unknown".to_owned(),
    };
    let who = version.author.as_ref().map_or_else(
        || "replaced on this device before it was synced".to_owned(),
        |author| match role(version.role_then()) {
            Some(role) => format!("by {}, {role}", device_text(author)),
            None => format!("by {}", device_text(author)),
        },
    );
    let remark = match version {
        v1::PathVersion { current: true, .. } => "current version",
        v1::PathVersion { void: true, .. } => "rejected: its author had no permission",
        v1::PathVersion { conflict: true, .. } => "kept as a conflict copy",
        _ if version.at_hand() == v1::AtHand::No => "not stored on this device; other devices may have it",
        _ => "",
    };
    let at = |to: &str| link(&link(to, "path", path), "version", version.id.as_bytes());
    let can_be_text = |version: &&v1::PathVersion| differences::can_be_text(version);
    let other = present.filter(|present| present.content != version.content);
    let other = other.filter(|_| can_be_text(&version)).filter(can_be_text);
    html! {
        li {
            strong { (version.time.map(time::local).unwrap_or_default()) }
            span.way { (what) }
            p { (who) @if !remark.is_empty() { "; " (remark) } }
            @if let Some(merge) = &version.merge { p { (merge.summary()) } }
            div.acts {
                @if let Some(merge) = &version.merge { (super::merges::undo_button(visitor, merge)) }
                @if kind == v1::VersionKind::File { a href=(visitor.at(&at("/download"))) { "Download" } }
                @if let Some(other) = other {
                    a href=(visitor.at(&differences::address(path, &version.id, &other.id))) { "Compare with current" }
                }
                @if !version.current && kind != v1::VersionKind::Deleted {
                    (visitor.form(&at("/restore"), &html! { button.quiet { "Restore" } }))
                }
            }
        }
    }
}

/// Sends the bytes of a version, from wherever they are.
pub(super) async fn download(site: &Site, query: &Query) -> Result<Response<Body>, Refusal> {
    let path = query.get("path").unwrap_or_default().to_vec();
    let name = path.rsplit(|b| *b == b'/').next().unwrap_or_default();
    let name = format!("attachment; filename*=UTF-8''{}", encoded(name));
    let request = v1::ReadVersionRequest {
        path: path.clone(),
        pick: Some(read_version_request::Pick::Version(query.text("version"))),
    };
    let mut parts = site.rpcs.read_version(Request::new(request)).await?.into_inner();
    let Some(Part::Version(version)) = parts.next().await.transpose()?.and_then(|part| part.part) else {
        return Err(Status::internal("The version's metadata is missing").into());
    };
    if version.kind() != v1::VersionKind::File {
        let why = "This version is not a regular file.";
        return Err(Refusal::new(StatusCode::CONFLICT, why));
    }
    let bytes = parts.map(|part| {
        part.map(|part| match part.part {
            Some(Part::Data(bytes)) => bytes,
            _ => Vec::new(),
        })
    });
    let mut response = frame::typed("application/octet-stream", Body::from_stream(bytes));
    let headers = response.headers_mut();
    headers.insert(CONTENT_LENGTH, version.size.into());
    let name = HeaderValue::from_str(&name).map_err(|error| Status::internal(error.to_string()))?;
    headers.insert(CONTENT_DISPOSITION, name);
    Ok(response)
}

/// Puts a version at its path, and says what came of it.
pub(super) async fn restore(site: &Site, query: &Query) -> Result<String, Status> {
    let path = query.get("path").unwrap_or_default().to_vec();
    let request = v1::RestoreRequest {
        path: path.clone(),
        pick: Some(restore_request::Pick::Version(query.text("version"))),
    };
    let mut steps = site.rpcs.restore(Request::new(request)).await?.into_inner();
    let mut problems = Vec::new();
    let mut done = v1::RestoreResponse::default();
    while let Some(mut step) = steps.next().await.transpose()? {
        let room = MAX_PROBLEMS.saturating_sub(problems.len());
        problems.extend(step.problems.drain(..).take(room));
        done = step;
    }
    let path = escape(&path);
    if done.failed > 0 || !done.done {
        let reasons: Vec<String> = problems
            .iter()
            .map(|problem| format!("{}: {}", escape(&problem.path), escape(problem.reason.as_bytes())))
            .collect();
        return Ok(format!("{path} was not restored. {}", reasons.join("; ")));
    }
    Ok(match done.restored {
        0 => format!("{path} is already at that version."),
        _ => format!("Restored {path}."),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_listed_by_name_without_what_is_the_daemons() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["b<i>", "a"] {
            std::fs::write(dir.path().join(name), name).unwrap();
        }
        std::fs::create_dir_all(dir.path().join(".p2p-sync/x")).unwrap();
        std::fs::create_dir(dir.path().join("docs")).unwrap();
        let listed = list(dir.path(), None, 0).unwrap();
        let names: Vec<&[u8]> = listed.entries.iter().map(|entry| &*entry.name).collect();
        assert_eq!(names, [&b"a"[..], b"b<i>", b"docs"]);
        assert_eq!(list(dir.path(), None, 2).unwrap().entries.len(), 1);
        let sizes = BTreeMap::from([(&b"docs"[..], 3 << 20)]);
        let row = |at: usize| {
            row(
                &Visitor::default(),
                &listed.entries[at],
                &sizes,
                &Locks::default(),
            )
            .0
        };
        let file = row(1);
        assert!(file.contains("/file?path=b%3Ci%3E"), "{file}");
        assert!(file.contains("b&lt;i&gt;") && file.contains("4 B"), "{file}");
        assert!(row(2).contains("3.0 MiB"), "{}", row(2));
        let docs = RelPath::parse("docs").unwrap();
        assert_eq!(list(dir.path(), Some(&docs), 0).unwrap().total, 0);
        assert!(list(dir.path(), RelPath::parse("a").ok().as_ref(), 0).is_err());
    }

    #[test]
    fn each_step_of_a_path_leads_to_its_directory() {
        let steps = steps(&Visitor::default(), b"a b/c/<d>").0;
        assert!(
            steps.contains(r#"<a href="/files?path=a%20b">a b</a>"#),
            "{steps}"
        );
        assert!(
            steps.contains(r#"<a href="/files?path=a%20b/c">c</a>"#),
            "{steps}"
        );
        assert!(steps.ends_with(" / &lt;d&gt;</h1>"), "{steps}");
    }
}
