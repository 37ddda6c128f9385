//! Handles the results of fetches.

use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::work::{NeedStage, Queued};
use crate::engine::global::GlobalState;
use crate::engine::io::{FetchFailure, Notification};
use crate::ids::ContentHash;
use crate::rel_path::RelPath;

impl Folder {
    /// Handles contents that are complete in the temporary directory.
    pub(in crate::engine) fn fetched(
        &mut self,
        contents: &[ContentHash],
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        for content in contents {
            self.mass.restore_fetched(*content, Ok(()), &mut self.work);
        }
        for content in contents {
            let Some(fetch) = self.work.fetching_mut().remove(content) else {
                self.work.temp_files_mut().discard([*content]);
                continue;
            };
            self.work.temp_files_mut().note_fetched(content);
            let takers: Vec<RelPath> = fetch
                .waiters
                .into_iter()
                .filter(|path| self.work.stage(path) == Some(NeedStage::Fetching))
                .collect();
            let mut count = 0;
            for path in takers {
                if global
                    .want_with(&path, Some(*content), cx.store())
                    .and_then(|want| want.content())
                    == Some(*content)
                {
                    count += 1;
                    self.work.enqueue(Queued {
                        path,
                        fetched: Some(*content),
                        move_from: None,
                    });
                } else {
                    self.work.set_stage(&path, NeedStage::Parked);
                    self.update_need(&path, global, cx);
                }
            }
            if count > 0 {
                self.work.temp_files_mut().add_users(*content, count);
            } else {
                self.work.temp_files_mut().discard([*content]);
            }
        }
    }

    /// Handles a fetch that failed or was cancelled.
    pub(in crate::engine) fn fetch_failed(
        &mut self,
        content: ContentHash,
        reason: FetchFailure,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if self.work.fetching_mut().take_stale_failure(&content) {
            return;
        }
        self.mass.restore_fetched(content, Err(&reason), &mut self.work);
        let Some(fetch) = self.work.fetching_mut().remove(&content) else {
            return;
        };
        let is_cancelled = fetch.is_cancelled();
        let is_needed = |path| self.work.needs(path) && !self.work.removes(path);
        if is_cancelled && !self.work.is_wanted(&content) && !fetch.waiters.iter().any(is_needed) {
            self.work.temp_files_mut().discard([content]);
        } else {
            self.work.temp_files_mut().keep(content);
        }
        for path in fetch.waiters {
            if self.work.stage(&path) != Some(NeedStage::Fetching) {
                continue;
            }
            self.work.set_stage(&path, NeedStage::Parked);
            if is_cancelled || global.want(&path, cx.store()).and_then(|want| want.content()) != Some(content)
            {
                self.update_need(&path, global, cx);
                continue;
            }
            match &reason {
                FetchFailure::NoSource => {
                    self.work
                        .has_no_source(&path, !global.replica.forks.is_empty(), cx.now);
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
