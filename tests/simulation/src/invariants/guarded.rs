//! An unobserved mass deletion is not published until the user confirms it. One that ends no live version removes no file,
//! nor does the cancellation of a change whose content no member has.

use std::collections::BTreeSet;

use p2p_sync_core::engine::{Output, Write};
use p2p_sync_core::ids::Dot;
use p2p_sync_core::ledger::Item;
use p2p_sync_core::rel_path::RelPath;

use crate::device::Device;
use crate::world::{Moment, Observer};

pub(super) struct Guarded;

impl Observer for Guarded {
    fn see(&mut self, moment: &Moment<'_>) -> Result<(), String> {
        let Output::Persist(batch) = moment.output else {
            return Ok(());
        };
        let mut ended = BTreeSet::new();
        for write in &batch.writes {
            let Write::Event(stored) = write else { continue };
            let is_own = stored.author == moment.device.id && !moment.device.twin_has(stored);
            let event = stored.event.read_stored().map_err(|error| error.to_string())?;
            for item in &event.body.items {
                let Item::Del { path, base, .. } = item else {
                    continue;
                };
                if !is_own {
                    ended.extend(base.iter().copied());
                } else if moment.device.guarded.contains_key(path)
                    && !event.is_loss()
                    && base
                        .iter()
                        .any(|dot| !ended.contains(dot) && is_head(moment.device, path, dot))
                {
                    return Err(format!(
                        "guarded: {} publishes that {path} is deleted, though nobody confirmed it",
                        moment.device.index
                    ));
                }
            }
        }
        Ok(())
    }
}

/// Returns whether a version was current before the batch. The branches of a forked log have other names in events.
fn is_head(device: &Device, path: &RelPath, dot: &Dot) -> bool {
    let writes = device.store.pending().flat_map(|batch| &batch.writes);
    let pending = writes.filter_map(|write| match write {
        Write::PathState(at, state) if at == path => Some(state.as_ref()),
        _ => None,
    });
    let state = pending
        .last()
        .unwrap_or_else(|| device.store.durable().path_states.get(path));
    let mut heads = state.into_iter().flat_map(|state| &state.heads);
    heads.any(|head| head.entry.is_some() && (head.dot.seq, head.dot.item) == (dot.seq, dot.item))
}
