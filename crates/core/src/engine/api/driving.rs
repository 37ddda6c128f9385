//! The one way into and out of a running engine, for the daemon and the simulator.
//!
//! [`Input`] and [`Output`] are released and exhaustive, so features extend these types instead. The released methods that take
//! the time are wrappers of [`SyncEngine::handle`].

use std::collections::BTreeMap;

use super::copies::CopiesInput;
use super::folder::FolderInput;
use super::mass_changes::MassInput;
use super::members::MemberInput;
use super::merges::MergeInput;
use super::purges::PurgeInput;
use super::scrub::ScrubInput;
use super::selection::SelectionInput;
use super::vault::VaultInput;
use crate::engine::SyncEngine;
use crate::engine::coordinator::Parts;
use crate::engine::folder::work::fetching::FetchChanges;
use crate::engine::global::editors::Editor;
use crate::engine::io::{Input, Output, StateView, Summary};
use crate::engine::merging::{MergePlan, MergeRecord};
use crate::engine::purging::PurgeJob;
use crate::engine::scrub::{Damage, ScrubId, ScrubJob, ScrubReport};
use crate::ids::DeviceId;
use crate::rel_path::RelPath;
use crate::time::Now;

/// Everything that a running engine can be told. An input with an immediate result writes it to its `&mut` field.
#[derive(Debug)]
pub enum EngineInput<'a> {
    Basic(Input),
    /// See [`SyncEngine::handle_timeout`].
    Timeout,
    /// See [`SyncEngine::handle_summary`].
    Summary(DeviceId, &'a Summary),
    /// See [`SyncEngine::set_utc_offset`].
    UtcOffset(i16),
    /// See [`SyncEngine::set_editors`].
    Editors(Option<BTreeMap<RelPath, Editor>>),
    /// See [`SyncEngine::reconfigure`].
    Reconfigure {
        lan_pairing: bool,
        automatic_locks: bool,
    },
    Copies(CopiesInput<'a>),
    Folder(FolderInput<'a>),
    Mass(MassInput),
    Member(MemberInput<'a>),
    Merge(MergeInput<'a>),
    Purge(PurgeInput<'a>),
    Scrub(ScrubInput<'a>),
    Selection(SelectionInput<'a>),
    Vault(VaultInput<'a>),
}

macro_rules! convert {
    ($($variant:ident($input:ty)),*) => {$(
        impl<'a> From<$input> for EngineInput<'a> {
            fn from(input: $input) -> Self {
                Self::$variant(input)
            }
        }
    )*};
}

convert! {
    Basic(Input), Copies(CopiesInput<'a>), Folder(FolderInput<'a>), Mass(MassInput), Member(MemberInput<'a>),
    Merge(MergeInput<'a>), Purge(PurgeInput<'a>), Scrub(ScrubInput<'a>), Selection(SelectionInput<'a>),
    Vault(VaultInput<'a>)
}

/// Everything that the engine asks of its caller, in the order in which it is returned.
#[derive(Debug)]
pub enum EngineOutput {
    Basic(Output),
    /// See [`SyncEngine::poll_summary`].
    Summary(DeviceId, Summary),
    /// See [`SyncEngine::poll_fetch_changes`].
    FetchChanges(FetchChanges),
    /// See [`SyncEngine::poll_merge`].
    Merge(MergePlan),
    /// See [`SyncEngine::poll_merge_notice`].
    Merged(MergeRecord),
    /// See [`SyncEngine::poll_scrub`].
    Scrub(ScrubJob),
    /// See [`SyncEngine::poll_damage`].
    Damage(Damage),
    /// See [`SyncEngine::poll_scrub_report`].
    Scrubbed(ScrubId, ScrubReport),
    /// See [`SyncEngine::poll_purge`].
    Purge(PurgeJob),
}

impl SyncEngine {
    /// Handles one input. Afterwards, drain [`Self::poll`].
    pub fn handle<'a>(&mut self, input: impl Into<EngineInput<'a>>, now: Now, view: &dyn StateView) {
        input.into().apply(self, now, view);
    }

    /// Returns the next output; call it until it returns `None`.
    pub fn poll(&mut self) -> Option<EngineOutput> {
        let fetches = |it| (it != FetchChanges::default()).then_some(EngineOutput::FetchChanges(it));
        (self.poll_output().map(EngineOutput::Basic))
            .or_else(|| self.poll_summary().map(|(to, it)| EngineOutput::Summary(to, it)))
            .or_else(|| fetches(self.poll_fetch_changes()))
            .or_else(|| self.poll_merge().map(EngineOutput::Merge))
            .or_else(|| self.poll_merge_notice().map(EngineOutput::Merged))
            .or_else(|| self.poll_scrub().map(EngineOutput::Scrub))
            .or_else(|| self.poll_damage().map(EngineOutput::Damage))
            .or_else(|| (self.poll_scrub_report()).map(|(id, it)| EngineOutput::Scrubbed(id, it)))
            .or_else(|| self.poll_purge().map(EngineOutput::Purge))
    }

    /// Returns the next summary and its recipient; call it until it returns `None`. Summaries may be lost. A caller that does not
    /// deliver them loses no function, but large groups send more messages.
    pub fn poll_summary(&mut self) -> Option<(DeviceId, Summary)> {
        self.parts.peers.next_summary()
    }

    /// Handles a summary from a connected device.
    pub fn handle_summary(&mut self, from: DeviceId, summary: &Summary, now: Now, view: &dyn StateView) {
        self.handle(EngineInput::Summary(from, summary), now, view);
    }
}

impl EngineInput<'_> {
    fn apply(self, engine: &mut SyncEngine, now: Now, view: &dyn StateView) {
        match self {
            Self::Basic(input) => engine.with(now, view, |parts, cx| parts.handle_input(input, cx)),
            Self::Timeout => engine.with(now, view, Parts::handle_timeout),
            Self::Summary(from, summary) => engine.with(now, view, |parts, cx| {
                if parts
                    .peers
                    .take_summary(from, summary, &parts.global, cx.now.boot)
                {
                    parts.folder.work.sources_changed(false);
                }
            }),
            Self::UtcOffset(minutes) => engine.set_utc_offset(minutes),
            Self::Editors(files) => engine.set_editors(files),
            Self::Reconfigure {
                lan_pairing,
                automatic_locks,
            } => engine.reconfigure(lan_pairing, automatic_locks),
            Self::Copies(input) => input.apply(engine, now, view),
            Self::Folder(input) => input.apply(engine, now, view),
            Self::Mass(input) => input.apply(engine, now, view),
            Self::Member(input) => input.apply(engine, now, view),
            Self::Merge(input) => input.apply(engine, now, view),
            Self::Purge(input) => input.apply(engine, now, view),
            Self::Scrub(input) => input.apply(engine, now, view),
            Self::Selection(input) => input.apply(engine, now, view),
            Self::Vault(input) => input.apply(engine, now, view),
        }
    }
}
