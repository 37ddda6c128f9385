//! Keeps the withheld entries private, or shares them after a confirmation.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::escape;
use tonic::Status;

use crate::auth::Visitor;
use crate::http::Query;
use crate::paths::RELEASE;
use crate::sections::ignore_rules;
use crate::sections::withheld::{fingerprint, list, named, url};
use crate::state::Site;
use crate::ui;

/// Returns the entry of the parameter `path`, or the list of `all`.
async fn selected(site: &Site, query: &Query) -> Result<Vec<Vec<u8>>, Status> {
    if let Some(path) = query.get("path").filter(|path| !path.is_empty()) {
        return Ok(vec![path.to_vec()]);
    }
    let paths = list(site).await?.paths;
    if fingerprint(&paths) != query.text("all") {
        return Err(Status::aborted(
            "The list has changed. Review it under Activity, and choose again.",
        ));
    }
    Ok(paths)
}

pub(crate) async fn confirmation(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let paths = selected(site, query).await?;
    let fields = html! {
        p { strong { "All members get a copy." } " A later ignore rule cannot undo that." }
        ul.effects { @for path in &paths { li { (escape(path)) } } }
        (ui::confirm("Share", &visitor.at("/")))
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
        .ignore()
        .release_withheld(v1::ReleaseWithheldRequest { paths })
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
        .map(|path| ignore_rules::rule_for(path))
        .collect::<Result<_, _>>()?;
    ignore_rules::change(site, &Query::default(), rules, Vec::new()).await?;
    Ok(format!("This device now ignores {}.", named(&paths)))
}
