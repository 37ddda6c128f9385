//! The checks for copies that commands have started.

use std::collections::BTreeSet;

use super::Scope;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::publish::withdrawing::last_withdrawn;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, CommandId, CopyCheck, CopyDepth, FileAt, Output, Reply};
use crate::engine::peers::Peers;

/// The commands that wait for their check. They outlast the group's state, so that each gets its reply.
#[derive(Debug, Default)]
pub(in crate::engine) struct CheckCommands(BTreeSet<CommandId>);

impl CheckCommands {
    pub(in crate::engine) fn start(
        &mut self,
        (id, check): (CommandId, CopyCheck),
        global: &GlobalState,
        folder: &Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        let withdrawn = |path| {
            let content = last_withdrawn(&path, global, cx.store())?.content()?;
            Some((FileAt { path, content }, 0))
        };
        let (scope, depth) = match check {
            CopyCheck::Folder(depth) => (Scope::Folder(None), depth),
            CopyCheck::File(path, depth) => (
                Scope::Poll(Vec::from_iter(folder.file_to_keep(&path, cx.store()))),
                depth,
            ),
            CopyCheck::Saves(files) => (Scope::Saves(files), CopyDepth::Records),
            CopyCheck::Withdrawn(paths) => (
                Scope::Poll(paths.into_iter().filter_map(withdrawn).collect()),
                CopyDepth::Records,
            ),
        };
        self.0.insert(id);
        peers.start_check(id, scope, depth, global, folder, cx);
    }

    pub(in crate::engine) fn abandon(&mut self, id: CommandId) {
        self.0.remove(&id);
    }

    /// Replies to the commands whose checks have ended, or were dropped with the group. A check stores nothing.
    pub(in crate::engine) fn settle(&mut self, peers: &mut Peers, cx: &mut Context<'_>) {
        for id in Vec::from_iter(self.0.extract_if(.., |id| !peers.is_checking(*id))) {
            let report = peers
                .take_check(id)
                .map(|(_, report)| Reply::Copies(report.into()));
            let reply = report.ok_or(CommandError::NoGroup);
            cx.emit_now(Output::Reply { id, reply });
        }
    }
}
