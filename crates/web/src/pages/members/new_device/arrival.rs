//! Shows on an invite's page whether a device has used it.

use maud::{Markup, html};
use p2p_sync_proto::v1::InviteState;

use crate::http::{Query, Reply, link, page_of};
use crate::paths::ADD_VAULT;
use crate::state::{Folders, List, ask, base_of, empty};
use crate::ui::{self, Mood};

pub(crate) const LIVE: &str = "/add-device/now";

/// Returns the part that the script fills. The page must not be reloaded, which would create another invite.
pub(crate) fn watch<'a>(keys: impl Iterator<Item = &'a str>) -> Markup {
    let url = keys.fold(LIVE.to_owned(), |url, key| link(&url, "invite", key.as_bytes()));
    html! { div data-live=(url) data-no-reload aria-live="polite" {} }
}

pub(crate) async fn update(folders: &Folders, list: &List, query: &Query) -> Reply {
    let rows = list.folders.iter().map(|folder| async move {
        let site = folders.site(&folder.name)?;
        let listed = ask(Some(site.rpcs.invite().list_invites(empty()))).await.ok()?;
        let invite = listed
            .get_ref()
            .invites
            .iter()
            .find(|it| query.all("invite").any(|key| key == it.key.as_bytes()))?;
        let (mood, state) = match invite.state() {
            InviteState::Open => (Mood::Busy, "Waiting for the device"),
            InviteState::UsedUp => (Mood::Well, "A device has joined"),
            _ => (Mood::Idle, "Expired or revoked"),
        };
        let lacks_vault = invite.state() == InviteState::UsedUp && site.vault().await.is_none();
        Some(html! {
            dt { (list.label(folder)) }
            dd {
                (ui::badge(mood, state))
                @if lacks_vault {
                    p.hint { "If the two are rarely online together, " a href={ (base_of(&folder.name)) (ADD_VAULT) } { "add a vault" } " to sync through." }
                }
            }
        })
    });
    let rows = futures::future::join_all(rows).await;
    Reply::Raw(page_of(
        &html! { dl.facts { @for row in rows.iter().flatten() { (row) } } },
    ))
}
