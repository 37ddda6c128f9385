//! Roles, invites and offers, as the forms that share a folder use them.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, role};
use tonic::Status;

use crate::http::Query;
use crate::state::{Folders, List, Site, empty};
use crate::ui;

pub(crate) const ROLES: [(v1::Role, &str, &str); 4] = [
    (v1::Role::Viewer, "Viewer", "read-only"),
    (v1::Role::Editor, "Editor", "read and write"),
    (v1::Role::Admin, "Admin", "also manages editors and viewers"),
    (v1::Role::Owner, "Owner", "full control, including admins"),
];

/// Returns a choice of the roles that a known device can get.
pub(crate) fn roles(default: v1::Role) -> Markup {
    html! {
        label for="role" { "Role" }
        select id="role" name="role" {
            @for (role, name, about) in ROLES.into_iter().filter(|(role, ..)| *role != v1::Role::Owner) {
                option value=(i32::from(role)) selected[role == default] { (name) " (" (about) ")" }
            }
        }
    }
}

/// Like [`roles`], but asks whose device it is. Only an owner can make its user's other device an admin.
pub(crate) fn whose(default: v1::Role, is_owner: bool) -> Markup {
    let choices = [
        (
            v1::Role::Admin,
            "My own",
            "An admin: it can also invite and remove devices.",
        ),
        (
            v1::Role::Editor,
            "Someone else's",
            "An editor: it can change files.",
        ),
        (
            v1::Role::Viewer,
            "Someone else's, read-only",
            "A viewer: it only receives files.",
        ),
    ];
    html! {
        fieldset {
            legend { "Whose device is it?" }
            @for (role, label, about) in choices {
                @if is_owner || role != v1::Role::Admin {
                    @let label = if !is_owner && role == v1::Role::Editor { "My own or someone else's" } else { label };
                    (ui::radio("role", role.into(), role == default, label, about))
                }
            }
        }
    }
}

pub(crate) fn is_owner(site: &Site) -> bool {
    site.role() == v1::Role::Owner
}

pub(crate) fn role_of(form: &Query) -> i32 {
    i32::try_from(form.number("role")).unwrap_or(i32::MAX)
}

/// Lists the invites that can still be used, including those behind offers.
pub(crate) async fn open(site: &Site) -> Result<Vec<v1::Invite>, Status> {
    let listed = site.rpcs.invite().list_invites(empty()).await?;
    let mut open = listed.into_inner().invites;
    open.retain(|invite| invite.state() == v1::InviteState::Open);
    Ok(open)
}

pub(crate) async fn revoke(site: &Site, invite: String) -> Result<(), Status> {
    site.rpcs
        .invite()
        .revoke_invite(v1::RevokeInviteRequest { invite })
        .await
        .map(drop)
}

pub(crate) async fn revoke_all(site: &Site, invites: &[v1::Invite]) -> Result<(), Status> {
    for invite in invites {
        revoke(site, invite.key.clone()).await?;
    }
    Ok(())
}

/// Offers a folder to the form's device, and returns the notice.
pub(crate) async fn offer_one(
    folders: &Folders,
    list: &List,
    folder: &v1::Folder,
    form: &Query,
) -> Result<String, Status> {
    let request = v1::ShareFolderRequest {
        name: folder.name.clone(),
        device: form.text("device"),
        role: role_of(form),
    };
    let (shared, is_queued) = folders.service().offer(request).await?;
    withdraw(
        folders,
        list,
        folder,
        &shared.device.clone().unwrap_or_default().id,
    )
    .await?;
    let role = role(shared.role()).unwrap_or("member");
    let device = device_text(&shared.device.unwrap_or_default());
    let when = if is_queued {
        " It gets the offer when it connects within a week."
    } else {
        ""
    };
    Ok(format!(
        "Offered {} to {device} as {role}.{when}",
        list.label(folder)
    ))
}

/// Revokes the offers of a folder that a device got before this request.
pub(crate) async fn withdraw(
    folders: &Folders,
    list: &List,
    folder: &v1::Folder,
    device: &str,
) -> Result<(), Status> {
    let mut offered = list.device.offered_to.clone();
    offered.retain(|_, to| to.id == device);
    folders
        .call(&folder.name, |site| async move {
            let mut open = open(&site).await?;
            open.retain(|it| offered.contains_key(&it.key));
            revoke_all(&site, &open).await
        })
        .await
}

/// Writes pairs of a label and a ticket.
pub(crate) fn bundle_text<'a>(invites: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let lines =
        invites.map(|(label, ticket)| format!("[{}] {ticket}", label.replace('[', "(").replace(']', ")")));
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the first label, its ticket and the rest. Mail and chat programs may have moved the line breaks.
pub(crate) fn split_first(text: &str) -> Option<(String, String, &str)> {
    let (label, rest) = text.trim_start().strip_prefix('[')?.split_once(']')?;
    let (ticket, rest) = rest.split_at(rest.find('[').unwrap_or(rest.len()));
    let label = label.split_whitespace().collect::<Vec<_>>().join(" ");
    Some((label, ticket.split_whitespace().collect(), rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bundle_survives_brackets_in_labels_and_moved_line_breaks() {
        let bundle = bundle_text([("Tax [old]", "p2ps1abc"), ("Fotos \u{e4}", "p2ps1def")].into_iter());
        let rewrapped = bundle.replace(' ', "\r\n").replace("1a", "1\n a");
        for text in [&bundle, &bundle.replace('\n', ""), &rewrapped] {
            let all = std::iter::successors(split_first(text), |(.., rest)| split_first(rest));
            let all: Vec<_> = all
                .map(|(label, ticket, _)| format!("{label}={ticket}"))
                .collect();
            assert_eq!(all, ["Tax (old)=p2ps1abc", "Fotos \u{e4}=p2ps1def"]);
        }
        assert_eq!(["p2ps1abc", "[cut", ""].map(split_first), [None, None, None]);
    }
}
