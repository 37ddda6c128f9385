//! The newest change to a folder's files.

use maud::{Markup, html};
use p2p_sync_daemon_api::folder::FolderApi;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;
use p2p_sync_proto::words::device_text;
use tonic::Request;

use super::filter::{Change, kind};
use super::sentence;
use crate::sessions::Visitor;
use crate::time;

/// The numbers of events to read in turn. Locks and membership changes may follow the last file change.
const PAGES: [i32; 3] = [4, 50, 200];
const MAX_ITEMS: u32 = 20;

#[derive(Debug)]
pub(crate) struct LastChange(v1::Event, Change);

impl LastChange {
    pub(crate) async fn find(rpcs: &dyn FolderApi) -> Option<Self> {
        let mut page_token = String::new();
        for page_size in PAGES {
            let request = v1::ListEventsRequest {
                page_size,
                page_token,
                max_items: MAX_ITEMS,
                brief: true,
                ..Default::default()
            };
            let page = rpcs.list_events(Request::new(request)).await.ok()?.into_inner();
            for mut event in page.events.into_iter().filter(|event| !event.void) {
                let withdrawal = super::Withdrawn::of(&event);
                let is_wanted = |item: &v1::EventItem| {
                    let is_directory_date = matches!(&item.what, Some(What::Put(put)) if put.is_metadata && put.kind() == v1::VersionKind::Directory);
                    !item.void
                        && !is_directory_date
                        && matches!(kind(item), ("write" | "delete", _) | (_, "move"))
                };
                if let Some(item) = std::mem::take(&mut event.items).into_iter().rfind(is_wanted) {
                    return Some(Self(
                        event,
                        Change {
                            withdrawal,
                            ..Change::new(item, Vec::new())
                        },
                    ));
                }
            }
            page_token = Some(page.next_page_token).filter(|token| !token.is_empty())?;
        }
        None
    }

    pub(crate) fn markup(&self, visitor: &Visitor) -> Markup {
        let Self(event, change) = self;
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
        }
    }
}
