//! Lists the entries that used to be ignored, and shares them after a confirmation.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, escape};
use tonic::{Request, Status};

use crate::frame::QUESTIONS;
use crate::query::{Query, link};
use crate::sessions::Visitor;
use crate::{Site, ui};

pub(crate) const RELEASE: &str = "/ignore/release";
pub(crate) const KEEP: &str = "/ignore/keep";

async fn list(site: &Site) -> Result<v1::ListWithheldResponse, Status> {
    let listed = site
        .rpcs
        .list_withheld(Request::new(v1::ListWithheldRequest {}))
        .await?;
    Ok(listed.into_inner())
}

/// Identifies a list, so that an answer for all of it covers nothing that the page did not show.
fn fingerprint(paths: &[Vec<u8>]) -> String {
    let mut hasher = DefaultHasher::new();
    paths.hash(&mut hasher);
    hasher.finish().to_string()
}

/// Returns the entry of the parameter `path`, or the list of `all`.
async fn selected(site: &Site, query: &Query) -> Result<Vec<Vec<u8>>, Status> {
    if let Some(path) = query.get("path").filter(|path| !path.is_empty()) {
        return Ok(vec![path.to_vec()]);
    }
    let paths = list(site).await?.paths;
    if fingerprint(&paths) != query.text("all") {
        return Err(Status::aborted(
            "The list has changed. Review it under Pending, and choose again.",
        ));
    }
    Ok(paths)
}

fn named(paths: &[Vec<u8>]) -> String {
    match paths {
        [path] => escape(path),
        _ => counted(paths.len() as u64, "item", "items"),
    }
}

fn url(to: &str, paths: &[Vec<u8>]) -> String {
    match paths {
        [path] => link(to, "path", path),
        _ => link(to, "all", fingerprint(paths).as_bytes()),
    }
}

pub(crate) async fn table(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let v1::ListWithheldResponse { paths, total } = list(site).await?;
    let more = total.saturating_sub(paths.len() as u64);
    let buttons = |paths: &[Vec<u8>], all: &str| {
        html! {
            div.acts {
                (visitor.form(&url(KEEP, paths), &html! { button.quiet { "Keep" (all) " private" } }))
                a.button.quiet href=(visitor.at(&url(RELEASE, paths))) aria-label={ "Share" (all) " " (named(paths)) } { "Share" (all) "\u{2026}" }
            }
        }
    };
    Ok(html! {
        @if total > 0 {
            h2 #withheld { "Kept private for now" }
            p.faint { "These items used to be ignored. They stay on this device until you share them." }
            @if paths.len() > 1 { (buttons(&paths, " all")) }
            table {
                thead { tr { th { "Item" } th { span.unseen { "Action" } } } }
                tbody { @for one in paths.chunks(1) { tr { td { code { (named(one)) } } td.right { (buttons(one, "")) } } } }
            }
            @if more > 0 { p.faint { "and " (more) " more, which are listed once you have decided on these" } }
        }
    })
}

pub(crate) async fn confirmation(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let paths = selected(site, query).await?;
    let fields = html! {
        p { strong { "All members get a copy." } " A later ignore rule cannot undo that." }
        ul.effects { @for path in &paths { li { (escape(path)) } } }
        (ui::confirm("Share", &visitor.at(QUESTIONS)))
    };
    Ok(ui::dialog(
        &format!("Share {}", named(&paths)),
        None,
        &visitor.form(&url(RELEASE, &paths), &fields),
    ))
}

pub(crate) async fn release(site: &Site, query: &Query) -> Result<String, Status> {
    let paths = selected(site, query).await?;
    let name = named(&paths);
    let released = site
        .rpcs
        .release_withheld(Request::new(v1::ReleaseWithheldRequest { paths }))
        .await?;
    Ok(match released.get_ref().total {
        0 => format!("{name} no longer needs a decision."),
        _ => format!("Sharing {name}"),
    })
}

/// Adds a rule for exactly each entry.
pub(crate) async fn keep_private(site: &Site, query: &Query) -> Result<String, Status> {
    let paths = selected(site, query).await?;
    let rules = paths
        .iter()
        .map(|path| super::rule_for(path))
        .collect::<Result<_, _>>()?;
    super::change(site, &Query::default(), rules, Vec::new()).await?;
    Ok(format!("This device now ignores {}.", named(&paths)))
}
