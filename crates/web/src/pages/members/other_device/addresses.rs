//! A device's fixed addresses: the entries of each shared folder's `network.peers` that end in its peer ID.

use std::collections::BTreeSet;

use maud::{Markup, html};
use p2p_sync_daemon_support::address::{parse_address, shortened};
use tonic::Status;

use super::{Page, Share};
use crate::auth::as_user;
use crate::http::Query;
use crate::ui::{beside, invalid, original};

const KEY: &str = "network.peers";

fn suffix(page: &Page<'_>) -> String {
    format!("/p2p/{}", page.device.peer_id)
}

/// Returns a folder's addresses of the device, and its other addresses.
fn stored(page: &Page<'_>, share: &Share<'_>) -> Result<(Vec<String>, Vec<String>), Status> {
    let text = page
        .folders
        .service()
        .settings(&share.folder.name)?
        .remove(KEY)
        .unwrap_or_default();
    Ok(text
        .lines()
        .map(str::to_owned)
        .partition(|line| line.ends_with(&suffix(page))))
}

pub(super) fn fields(page: &Page<'_>, entered: Option<&Query>) -> Result<Markup, Status> {
    let mut all = BTreeSet::new();
    for share in page.shared() {
        all.extend(
            stored(page, share)?
                .0
                .iter()
                .map(|it| shortened(it.trim_end_matches(&suffix(page)))),
        );
    }
    let stored = Vec::from_iter(all).join("\n");
    let [text, before] = ["addresses", &original("addresses")]
        .map(|name| entered.map_or_else(|| stored.clone(), |form| form.text(name)));
    Ok(html! {
        label for="addresses" { "Fixed addresses" }
        textarea #addresses name="addresses" rows="2" placeholder="Found automatically" autocapitalize="none" spellcheck="false"
            aria-describedby="addresses-hint" { (text) }
        (beside("addresses", entered))
        p.hint #addresses-hint { "One per line, such as nas.example.org:22010. They are tried besides those that are found automatically." }
        input type="hidden" name=(original("addresses")) value=(before);
    })
}

/// Returns `None` if the field was left as it was.
pub(super) fn edited(page: &Page<'_>, form: &Query) -> Result<Option<BTreeSet<String>>, Status> {
    if form
        .text("addresses")
        .lines()
        .eq(form.text(&original("addresses")).lines())
    {
        return Ok(None);
    }
    let (mut wanted, suffix) = (BTreeSet::new(), suffix(page));
    for word in form.text("addresses").replace(',', " ").split_whitespace() {
        let address = parse_address(word.trim_start_matches("tcp://").trim_end_matches(&suffix))
            .map_err(|error| invalid("addresses", error))?;
        if address.iter().last().is_some_and(|part| part.tag() == "p2p") {
            return Err(invalid(
                "addresses",
                format!("{word} is the address of another device."),
            ));
        }
        wanted.insert(format!("{address}{suffix}"));
    }
    Ok(Some(wanted))
}

pub(super) async fn save(page: &Page<'_>, wanted: &BTreeSet<String>) -> Result<String, Status> {
    for share in page.shared() {
        let (own, mut all) = stored(page, share)?;
        if BTreeSet::from_iter(own) != *wanted {
            all.extend(wanted.iter().cloned());
            let change = as_user(page.visitor, [(KEY.to_owned(), all.join("\n"))].into());
            let saved = page
                .folders
                .service()
                .edit_settings(&share.folder.name, change, false)
                .await;
            saved.map_err(|error| share.failure(&error))?;
        }
    }
    Ok("Addresses saved.".to_owned())
}
