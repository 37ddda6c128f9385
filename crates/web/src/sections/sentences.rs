//! Describes a change in a sentence, for the log and for a folder's last change.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;
use p2p_sync_proto::words::{device_text, escape, role, size};

use super::locks;
use crate::auth::Visitor;
use crate::http::link;
use crate::state::changes::{Change, Origin, RecentChange, Withdrawn};
use crate::time;

impl RecentChange {
    pub(crate) fn markup(&self, visitor: &Visitor) -> Markup {
        let Self {
            event,
            change,
            has_more,
        } = self;
        let mut sentence = sentence(change);
        if let Some(What::Put(v1::PutItem {
            merge: Some(merge), ..
        })) = &change.item.what
        {
            // The file's page has the way to undo it.
            sentence.2 = format!(": {}", merge.summary());
        }
        html! {
            @if let Some(at) = event.time { (time::recent(at)) ", " }
            (event.author.as_ref().map(device_text).unwrap_or_default()) " " (sentence.markup(visitor))
            @if *has_more { ", and more" }
        }
    }
}

/// What a change's author did: text, a path that leads to its versions, and more text.
#[derive(Debug)]
pub(crate) struct Sentence<'a>(pub(crate) String, pub(crate) &'a [u8], pub(crate) String);

impl Sentence<'_> {
    pub(crate) fn markup(&self, visitor: &Visitor) -> Markup {
        let Self(before, path, after) = self;
        html! {
            (before)
            @if !path.is_empty() { a href=(link(&visitor.at("/file"), "path", path)) { (escape(path)) } }
            (after)
        }
    }

    pub(crate) fn text(&self) -> String {
        format!("{}{}{}", self.0, escape(self.1), self.2)
    }
}

pub(crate) fn sentence(change: &Change) -> Sentence<'_> {
    let of = |device: &Option<v1::Device>| device.as_ref().map(device_text).unwrap_or_default();
    let role = |given: v1::Role| role(given).unwrap_or("not a member");
    let because = |reason: &str| match reason {
        "" => String::new(),
        reason => format!(": {}", escape(reason.as_bytes())),
    };
    let paths: Vec<String> = change.paths.iter().map(|path| escape(path)).collect();
    let locked = if paths.is_empty() {
        "a path".to_owned()
    } else {
        paths.join(", ")
    };
    let text = match &change.item.what {
        Some(
            What::Put(v1::PutItem { path, .. })
            | What::Del(v1::DelItem { path, .. })
            | What::Discard(v1::DiscardItem { path, .. }),
        ) if change.withdrawal == Some(Withdrawn::Lost) => {
            let (verb, after) = match change.item.what {
                Some(What::Put(_)) => (
                    "returned ",
                    " to an earlier version, because it lost unsent changes",
                ),
                Some(What::Del(_)) => ("lost ", "; no device has a copy"),
                _ => ("lost its last changes to ", "; no device has a copy"),
            };
            return Sentence(verb.to_owned(), path, after.to_owned());
        }
        Some(What::Put(put)) if change.withdrawal.is_some() => {
            return Sentence(
                "ignored ".to_owned(),
                &put.path,
                " and withdrew the last changes to it".to_owned(),
            );
        }
        Some(What::Del(del)) if change.withdrawal.is_some() => {
            return Sentence("ignored and withdrew ".to_owned(), &del.path, String::new());
        }
        Some(What::Put(put)) => return put_sentence(put, change.origin),
        Some(What::Del(del)) if !del.moved_to.is_empty() => {
            let after = format!(" by moving it to {}", escape(&del.moved_to));
            return Sentence("removed ".to_owned(), &del.path, after);
        }
        Some(What::Del(del)) => return Sentence("deleted ".to_owned(), &del.path, String::new()),
        Some(What::Discard(it)) if change.withdrawal.is_some() => {
            let after = ", because another device had changed it".to_owned();
            return Sentence("did not withdraw ".to_owned(), &it.path, after);
        }
        Some(What::Discard(it)) => {
            return Sentence("resolved a conflict in ".to_owned(), &it.path, String::new());
        }
        Some(What::DirMove(moved)) => format!("moved {}/ to {}/", escape(&moved.from), escape(&moved.to)),
        Some(What::Genesis(_)) => "created this folder".to_owned(),
        Some(What::Grant(grant)) => format!("gave {} the role {}", of(&grant.device), role(grant.role())),
        Some(What::Revoke(it)) => format!("revoked the access of {}{}", of(&it.device), because(&it.reason)),
        Some(What::Invite(invite)) => format!("created an invite for the role {}", role(invite.role())),
        Some(What::Cancel(_)) => "revoked an invite".to_owned(),
        Some(What::Name(name)) => format!("set its name to {}", escape(name.name.as_bytes())),
        Some(What::Person(person)) => format!("set the person for {}", of(&person.device)),
        Some(What::LockGrant(_)) => format!("locked {locked}"),
        Some(What::LockEnd(_)) => format!("unlocked {locked}"),
        Some(What::LockBreak(broken)) => format!("broke the lock on {locked}{}", because(&broken.reason)),
        Some(What::Voters(_)) => "updated which devices grant locks".to_owned(),
        Some(What::Reviewed(item)) => {
            let verb = if item.restore { "undid" } else { "allowed" };
            format!("{verb} a large change by {}", of(&item.device))
        }
        Some(What::Policy(it)) => format!("made locks {}", locks::describe(it)),
        Some(What::Other(item)) if !item.description.is_empty() => item.description.clone(),
        Some(What::Other(_)) | None => "recorded an event that this release does not support".to_owned(),
    };
    Sentence(text, &[], String::new())
}

fn put_sentence(put: &v1::PutItem, origin: Option<Origin>) -> Sentence<'_> {
    let is_restore = origin == Some(Origin::Restore);
    if let Some(merge) = &put.merge {
        return Sentence(String::new(), &merge.path, format!(": {}", merge.summary()));
    }
    let moved = format!("moved {} to ", escape(&put.moved_from));
    let (verb, more) = match put.kind() {
        _ if !put.moved_from.is_empty() => (&*moved, String::new()),
        _ if put.is_metadata => ("changed the timestamp or permissions of ", String::new()),
        v1::VersionKind::Directory => ("created the directory ", String::new()),
        v1::VersionKind::Link => ("linked ", format!(" to {}", escape(&put.target))),
        _ if origin == Some(Origin::Choice) => ("resolved a conflict in ", String::new()),
        _ if is_restore && put.base.is_empty() => ("restored ", format!(", {}", size(put.size))),
        _ if is_restore => ("restored an earlier version of ", format!(", {}", size(put.size))),
        _ if put.base.is_empty() => ("added ", format!(", {}", size(put.size))),
        _ => ("changed ", format!(", {}", size(put.size))),
    };
    Sentence(verb.to_owned(), &put.path, more)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_text_and_lead_to_their_versions() {
        let item = |what| {
            let item = v1::EventItem {
                what: Some(what),
                ..Default::default()
            };
            let paths = Vec::new();
            sentence(&Change::new(item, paths)).markup(&Visitor::default()).0
        };
        let put = v1::PutItem {
            path: b"<b>.txt".to_vec(),
            size: 2048,
            ..Default::default()
        };
        assert_eq!(
            item(What::Put(put)),
            r#"added <a href="/file?path=%3Cb%3E.txt">&lt;b&gt;.txt</a>, 2.0 KiB"#
        );
        let revoke = v1::RevokeItem {
            reason: "<i>".to_owned(),
            ..Default::default()
        };
        assert_eq!(item(What::Revoke(revoke)), "revoked the access of : &lt;i&gt;");
    }
}
