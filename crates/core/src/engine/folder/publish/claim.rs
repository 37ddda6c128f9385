//! Claims: a version that this device wrote while another device held the lock becomes the file once the lock has ended, if the
//! holder changed nothing. A version that a role change rejected is claimed if the new role allows it.
//!
//! The file stays in place in the meantime; its need is suspended until the version has been published again.

use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::unpublished::change::Change;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::Observed;
use crate::ledger::{Item, Put, PutFlags};
use crate::rel_path::RelPath;
use crate::tree::Installed;

impl Folder {
    /// Queues an installed entry to be published again.
    pub(in crate::engine::folder) fn wait_to_claim(
        &mut self,
        path: &RelPath,
        have: Installed,
        cx: &mut Context<'_>,
    ) {
        let after = Observed {
            entry: have.entry,
            fingerprint: have.fingerprint,
            manifest: None,
        };
        let change = Change {
            after: Some(after),
            seen_at: None,
            import: false,
            claims: true,
        };
        self.unpublished.requeue(path.clone(), change);
        // The stored need makes the next start check the path again after a crash.
        self.work.set(path, None);
        cx.pending.set_need(path, true);
    }

    pub(super) fn claim(
        &mut self,
        path: RelPath,
        draft: &mut Draft,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if !self.work.needs(&path) {
            cx.pending.set_need(&path, false);
        }
        draft.adopted.push(path.clone());
        let have = cx.store().installed(&path);
        let Some(have) = have.filter(|have| global.may_claim(&path, Some(have), cx.store())) else {
            return;
        };
        // A conflict copy is published at its origin, where it must lose again.
        let (name, path) = (path.clone(), have.copy_of.clone().unwrap_or(path));
        let state = cx.store().path_state(&path).unwrap_or_default();
        let repeated = global.put_to_repeat(&path, &have, cx.store());
        let import = have.copy_of.is_some() || repeated.is_some_and(|put| put.flags.import);
        let base = match import {
            true => Vec::new(),
            false => global.base_of(&path, Some(&have), Vec::new(), &state, cx.store()),
        };
        let entry = global.published_entry(&path, Some(&have), &have.entry, cx.store());
        let dots = vec![draft.next_dot(global.replica.own_log().name)];
        self.record_installed(&name, Some(Installed { dots, ..have }), cx);
        draft.written.insert(path.clone());
        draft.add(Item::Put(Put {
            path,
            entry,
            base,
            flags: PutFlags {
                import,
                metadata: false,
            },
            moved_from: None,
        }));
    }
}
