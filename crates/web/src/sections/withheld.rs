//! Lists the withheld entries.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, escape};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::link;
use crate::paths::{KEEP, RELEASE};
use crate::state::{Site, empty};

pub(crate) async fn list(site: &Site) -> Result<v1::ListWithheldResponse, Status> {
    let listed = site.rpcs.ignore().list_withheld(empty()).await?;
    Ok(listed.into_inner())
}

/// Identifies a list, so that an answer for all of it covers nothing that the page did not show.
pub(crate) fn fingerprint(paths: &[Vec<u8>]) -> String {
    let mut hasher = DefaultHasher::new();
    paths.hash(&mut hasher);
    hasher.finish().to_string()
}

pub(crate) fn named(paths: &[Vec<u8>]) -> String {
    match paths {
        [path] => escape(path),
        _ => counted(paths.len() as u64, "item", "items"),
    }
}

pub(crate) fn url(to: &str, paths: &[Vec<u8>]) -> String {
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
            p.faint { "These items may be private. They stay on this device until you share them." }
            @if paths.len() > 1 { (buttons(&paths, " all")) }
            table {
                thead { tr { th { "Item" } th { span.unseen { "Action" } } } }
                tbody { @for one in paths.chunks(1) { tr { td { code { (named(one)) } } td.right { (buttons(one, "")) } } } }
            }
            @if more > 0 { p.faint { "and " (more) " more, which are listed once you have decided on these" } }
        }
    })
}
