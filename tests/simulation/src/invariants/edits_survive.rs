//! 17: an edit survives a concurrent deletion. A Del wins only if every Put was replaced, discarded, or
//! fenced and therefore a conflict copy.

use super::nothing_vanishes::is_given_up;
use crate::oracle::Oracle;
use crate::world::World;

pub(super) fn check(_: &World, oracle: &Oracle) -> Result<(), String> {
    for (path, history) in &oracle.paths {
        let winner = oracle.states.get(path).and_then(|state| state.winner());
        if winner.is_some_and(|winner| winner.entry.is_some()) {
            continue;
        }
        let survivor = history.versions.iter().find(|put| {
            let counts = put.origins.is_empty() && !put.standing.fenced;
            counts && put.node().is_some_and(|node| !is_given_up(history, put, node))
        });
        if let Some(put) = survivor {
            return Err(format!("{path} is gone, though nobody replaced {}", put.dot));
        }
    }
    Ok(())
}
