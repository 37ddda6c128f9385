//! Fetches: chooses the members to ask for contents, and handles the results.

use super::ready::Class;
use super::similar::similar;
use super::{Queued, Stage};
use crate::engine::Peers;
use crate::engine::merge::Want;
use crate::engine::merge::author_of;
use crate::engine::{Context, FetchFailure, FetchJob, Folder, Merge, Notification, Parts, Replica, Store};
use crate::file_set::IN_USE;
use crate::ids::{ContentHash, DeviceId};
use crate::rel_path::RelPath;
use crate::tree::{Installed, Node};

impl Replica {
    fn author_device(&self, want: &Want) -> Option<DeviceId> {
        let author = author_of(want.dot)?;
        self.group.as_ref()?.device(author)
    }
}

impl Folder {
    /// Returns whether a file that could be the source of a move is part of an unpublished rename, and so not at its path.
    fn is_being_renamed(&self, content: &ContentHash) -> bool {
        let sources = self
            .work
            .removable
            .get(content)
            .filter(|_| !self.local.renames.is_empty());
        sources.is_some_and(|paths| paths.iter().any(|path| self.local.renames.covers(path)))
    }

    /// Handles contents that are complete in the temporary directory.
    pub(in crate::engine) fn fetched(
        &mut self,
        contents: &[ContentHash],
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        for content in contents {
            let Some(fetch) = self.work.fetching.remove(content) else {
                self.work.unused.insert(*content);
                continue;
            };
            self.work.failed.remove(content);
            let takers: Vec<RelPath> = fetch
                .waiters
                .into_iter()
                .filter(|path| self.work.stage(path) == Some(Stage::Fetching))
                .collect();
            let mut count = 0;
            for path in takers {
                if merge
                    .want_with(&path, Some(*content), cx.store())
                    .and_then(|want| want.content())
                    == Some(*content)
                {
                    count += 1;
                    if self
                        .work
                        .reasons
                        .get(&path)
                        .is_some_and(|reason| reason != IN_USE)
                    {
                        self.work.reasons.remove(&path);
                    }
                    self.work.enqueue(Queued {
                        path,
                        fetched: Some(*content),
                        move_from: None,
                    });
                } else {
                    self.work.set_stage(&path, Stage::Parked);
                    self.update_need(&path, merge, cx);
                }
            }
            if count > 0 {
                *self.work.held.entry(*content).or_default() += count;
            } else {
                self.work.unused.insert(*content);
            }
        }
    }

    /// Handles a fetch that failed or was cancelled.
    pub(in crate::engine) fn fetch_failed(
        &mut self,
        content: ContentHash,
        reason: FetchFailure,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        let Some(fetch) = self.work.fetching.remove(&content) else {
            return;
        };
        let is_cancelled = fetch.is_cancelled();
        let is_needed = |path| self.work.needs(path) && !self.work.removes(path);
        if is_cancelled && !self.work.wanted.contains_key(&content) && !fetch.waiters.iter().any(is_needed) {
            self.work.unused.insert(content);
        } else {
            self.work.failed.insert(content);
        }
        for path in fetch.waiters {
            if self.work.stage(&path) != Some(Stage::Fetching) {
                continue;
            }
            self.work.set_stage(&path, Stage::Parked);
            if is_cancelled || merge.want(&path, cx.store()).and_then(|want| want.content()) != Some(content)
            {
                self.update_need(&path, merge, cx);
                continue;
            }
            match &reason {
                FetchFailure::NoSource => {
                    self.work
                        .has_no_source(&path, !merge.replica.forks.is_empty(), cx.now);
                }
                FetchFailure::Disk(text) => {
                    cx.notify(Notification::PathStuck {
                        path: path.clone(),
                        reason: text.clone(),
                    });
                    self.work.park(&path, Some(text.clone()), cx.now);
                }
            }
        }
    }
}

impl Peers {
    /// Returns the connected members to ask for a content: its author first, then the members that are in sync, then the others;
    /// and the number of those in the first two kinds.
    pub(in crate::engine) fn sources(&self, want: &Want, merge: &Merge) -> (Vec<DeviceId>, usize) {
        let author = merge.replica.author_device(want);
        let mut peers: Vec<(bool, bool, DeviceId)> = self
            .connected()
            .filter(|(device, _)| merge.replica.is_member(device))
            .map(|(device, peer)| (Some(*device) != author, !peer.in_sync, *device))
            .collect();
        peers.sort();
        let sure = peers
            .iter()
            .filter(|(is_other, lacks_some, _)| !is_other || !lacks_some);
        let sure = sure.count();
        (peers.into_iter().map(|(.., device)| device).collect(), sure)
    }
}

impl Parts {
    /// Queues a put that was ready in `class`, or starts its fetch. If the window is full, the path is ready again.
    pub(super) fn schedule_put(
        &mut self,
        path: RelPath,
        class: Class,
        want: &Want,
        have: Option<&Installed>,
        jobs: &mut Vec<FetchJob>,
        store: Store<'_>,
    ) {
        let Node::File { content, size } = want.entry.node else {
            self.folder.work.enqueue(Queued {
                path,
                fetched: None,
                move_from: None,
            });
            return;
        };
        if size == 0 || have.is_some_and(|have| have.entry.node == want.entry.node) {
            self.folder.work.enqueue(Queued {
                path,
                fetched: None,
                move_from: None,
            });
            return;
        }
        // If a move failed because of a file above the path, the content is fetched instead, so that the source of the move is
        // not blocked while the path waits.
        let in_the_way = self.folder.work.was_refused(&path) && store.is_below_file(&path);
        if have.is_none()
            && !in_the_way
            && !self.folder.is_being_renamed(&content)
            && let Some(from) = self.folder.work.move_source(&content)
        {
            self.folder.work.enqueue(Queued {
                path,
                fetched: None,
                move_from: Some(from),
            });
            return;
        }
        let work = &mut self.folder.work;
        let class = match class {
            Class::Recent => class,
            _ => work.fetch_class(&path, size),
        };
        let is_new = !work.is_fetching(&content);
        if is_new && !work.fetching.admits(class, size) {
            work.ready_puts.insert(work.fetch_class(&path, size), path);
            return;
        }
        let overtaken = self.folder.work.overtake(&path, content, size);
        let installed = have.and_then(|have| have.entry.node.content());
        let bases: Vec<ContentHash> = overtaken.into_iter().chain(installed).collect();
        let similar = bases.is_empty().then(|| similar(&path, size, store)).flatten();
        self.folder.work.set_stage(&path, Stage::Fetching);
        self.folder.work.fetching.add(content, size, class, Some(path));
        if !is_new {
            return;
        }
        let (from, sure) = self.peers.sources(want, &self.merge);
        jobs.push(FetchJob {
            content,
            size,
            from,
            sure,
            bases,
            similar,
        });
    }
}
