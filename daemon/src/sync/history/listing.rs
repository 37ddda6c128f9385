//! `syncctl ls`: the group's entries with their places on this device, and the deleted ones that can be restored.

use std::sync::Arc;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_store::StoreView;
use tokio::sync::mpsc;

use super::availability::Availability;
use super::choice::Selection;
use super::source::Source;
use super::{browsing, parts, tree};
use crate::sync::api::ControlError;
use crate::sync::api::files::{Deleted, Listed, NameFilter};
use crate::sync::api::history::Location;
use crate::sync::api::selection::{Place, Placed};

/// The entries of one message. Each page is read separately, so a slow reader holds up no other job.
const PAGE: usize = 256;

type Pages<T> = mpsc::Sender<Result<Vec<T>, ControlError>>;

#[derive(Debug, Clone)]
pub(crate) struct Listings {
    pub(super) source: Arc<Source>,
    pub(super) availability: Availability,
}

/// The position in a directory.
#[derive(Debug)]
struct Cursor {
    dir: Option<RelPath>,
    is_recursive: bool,
    after: Option<RelPath>,
}

impl Cursor {
    /// Returns the next page; it is empty at the end.
    fn next(&mut self, view: &StoreView) -> Vec<Listed> {
        let (mut page, dir) = (Vec::new(), self.dir.as_ref());
        while page.len() < PAGE
            && let Some(path) = view.next_live_below(dir, self.after.as_ref())
        {
            let above = path.ancestors().take_while(|above| Some(above) != dir).last();
            let above = above.filter(|_| !self.is_recursive);
            let last_below =
                (above.as_ref()).and_then(|child| child.join(&[0xff; RelPath::MAX_COMPONENT]).ok());
            self.after = last_below.max(Some(path.clone()));
            // A subdirectory with an entry of its own came before its contents.
            if above
                .as_ref()
                .is_none_or(|child| parts::node(view, child).is_none())
            {
                let entries = tree::with_copies(view, above.unwrap_or(path));
                page.extend(entries.into_iter().map(|(path, entry)| Listed { path, entry }));
            }
        }
        page
    }
}

fn placed(view: &StoreView, selection: &Selection, listed: Listed, has_totals: bool) -> Placed {
    let file = listed.entry.as_ref().filter(|entry| !entry.node.is_dir());
    let total = || has_totals.then(|| parts::amount(view, &listed.path).bytes);
    Placed {
        bytes: file.map(|entry| entry.node.size()).or_else(total),
        place: parts::place(view, selection, &listed.path, file.is_none()),
        listed,
    }
}

/// Runs a listing in the background, and sends its error after its pages.
fn spawn<T: Send + 'static>(
    pages: Pages<T>,
    listing: impl Future<Output = Result<(), ControlError>> + Send + 'static,
) {
    tokio::spawn(async move {
        if let Err(error) = listing.await {
            // The caller may have gone.
            let _ = pages.send(Err(error)).await;
        }
    });
}

impl Listings {
    /// Sends the entries of a directory, or one file.
    pub(crate) fn list(&self, path: Option<RelPath>, is_recursive: bool, pages: Pages<Placed>) {
        let source = Arc::clone(&self.source);
        spawn(pages.clone(), async move {
            let selection = Arc::new(source.handle.selection().get().await?);
            let mut cursor = Cursor {
                dir: path,
                is_recursive,
                after: None,
            };
            loop {
                let selection = Arc::clone(&selection);
                let read = move |view: &StoreView| {
                    let is_first = cursor.after.is_none();
                    let mut page = cursor.next(view);
                    if let Some(path) = cursor.dir.as_ref().filter(|_| is_first && page.is_empty()) {
                        let own = tree::entry(view, path, None)
                            .ok_or_else(|| ControlError::NoEntry(path.clone()))?;
                        page.extend((!parts::is_dir(view, path)).then_some(own));
                    }
                    let page = page
                        .into_iter()
                        .map(|it| placed(view, &selection, it, !is_recursive));
                    Ok::<_, ControlError>((page.collect::<Vec<_>>(), cursor))
                };
                let page;
                (page, cursor) = source.query(read).await??;
                let is_last = page.len() < PAGE;
                if pages.send(Ok(page)).await.is_err() || is_last {
                    return Ok(());
                }
            }
        });
    }

    /// Sends the deleted entries below a directory, except the files that are known to be gone.
    pub(crate) fn list_deleted(&self, dir: Option<RelPath>, pages: Pages<Deleted>) {
        let this = self.clone();
        spawn(pages.clone(), async move {
            let source = Arc::clone(&this.source);
            let read = move |view: &StoreView| {
                browsing::deleted(view, dir.as_ref(), &NameFilter::new(""), 0, usize::MAX, &source)
            };
            let mut all = this.source.query(read).await?.into_iter().peekable();
            let content = |file: &Deleted| Some((file.entry.node.content()?, file.entry.node.size()));
            while all.peek().is_some() && !pages.is_closed() {
                let mut page: Vec<_> = all.by_ref().take(PAGE).collect();
                let found = this
                    .availability
                    .locate(page.iter().filter_map(content).collect())
                    .await?;
                page.retain(|file| {
                    content(file).is_none_or(|it| !matches!(found.contents[&it], Location::Gone))
                });
                let _closed = pages.send(Ok(page)).await;
            }
            Ok(())
        });
    }

    /// Returns the place of each path, which is given with whether it is a directory. One that the group lacks has none.
    pub(crate) async fn places(
        &self,
        paths: Vec<(RelPath, bool)>,
    ) -> Result<Vec<Option<Place>>, ControlError> {
        let selection = self.source.handle.selection().get().await?;
        let read = move |view: &StoreView| {
            let place = |(path, is_dir): &(RelPath, bool)| {
                let is_shared = parts::exists(view, path) && !selection.ignore.is_ignored(path, *is_dir);
                is_shared.then(|| parts::place(view, &selection, path, *is_dir))
            };
            paths.iter().map(place).collect()
        };
        self.source.query(read).await
    }
}
