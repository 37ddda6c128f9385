//! The model's safety and reachability properties.

use stateright::Property;

use super::{Locks, Stage, State, TOKEN_NOT_ABOVE, WITHOUT_LAST_WRITE};

pub(super) fn properties() -> Vec<Property<Locks>> {
    vec![
        Property::always("one holder at a time", |model: &Locks, state: &State| {
            let holders = holders(model, state);
            let beside = |at: &usize| {
                holders
                    .iter()
                    .any(|other| other > at && model.overlap(*at, *other))
            };
            !holders.iter().any(beside)
        }),
        Property::always("tokens rise", |_, state: &State| {
            state.wrong != Some(TOKEN_NOT_ABOVE)
        }),
        Property::always("the next holder has the last write", |_, state: &State| {
            state.wrong != Some(WITHOUT_LAST_WRITE)
        }),
        Property::always("what lasts is recorded", |model: &Locks, state: &State| {
            let voters = state.voters.iter().flatten();
            let mut slots = voters.flat_map(|voter| voter.state().slots.iter());
            slots.all(|(id, slot)| {
                let mut recorded = model.recorded(&state.tries);
                !slot.durable || recorded.any(|at| Locks::claim_id(at) == *id)
            })
        }),
        Property::sometimes("a lock changes hands", |model: &Locks, state: &State| {
            let may_end = model.releases || model.horizon_ms > 0;
            state.handed_over || !may_end
        }),
        Property::sometimes("a lock is let go", |model: &Locks, state: &State| {
            !model.releases || state.tries.iter().any(|one| one.stage == Stage::Done)
        }),
        Property::sometimes(
            "whom an admin ended is followed",
            |model: &Locks, state: &State| {
                let followed = |at: &usize| state.broken & !(1 << at) != 0;
                !model.breaks || holders(model, state).iter().any(followed)
            },
        ),
        Property::sometimes("two hold what is apart", |model: &Locks, state: &State| {
            model.names.is_empty() || holders(model, state).len() > 1
        }),
        Property::sometimes("who is gone is followed", |model: &Locks, state: &State| {
            let gone = |at: usize| {
                let one = &state.tries[at];
                one.stage == Stage::Crashed && model.is_quorum(one.votes, model.tries[at])
            };
            let followed = (0..state.tries.len()).any(gone)
                && (0..state.tries.len()).any(|at| model.believes(state, at));
            model.crashes == 0 || followed
        }),
    ]
}

/// Returns the claims that exclude others.
fn holders(model: &Locks, state: &State) -> Vec<usize> {
    (0..state.tries.len())
        .filter(|at| model.holds(state, *at))
        .collect()
}
