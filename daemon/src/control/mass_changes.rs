//! Finds the mass change that an answer refers to.

use p2p_sync_core::engine::Status as Engine;
use p2p_sync_core::ids::DeviceId;
use tonic::Status;

use super::status::bad_argument;

/// Returns the device whose mass changes an answer without a name is about; `None` if it is about held deletions.
///
/// # Errors
/// `INVALID_ARGUMENT` if there are several answers to give.
pub(super) fn only_device(engine: &Engine) -> Result<Option<DeviceId>, Status> {
    match &engine.mass_changes[..] {
        [one] if engine.deletions_held == 0 => Ok(Some(one.device)),
        [_, _, ..] if engine.deletions_held == 0 => Err(bad_argument(
            "Several devices deleted or rewrote many files; specify which device",
        )),
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::engine::MassChange;

    use super::*;

    #[test]
    fn an_answer_needs_a_device_only_if_several_made_mass_changes() {
        let mut engine = Engine::default();
        let [me, other] = [1, 2].map(|seed| DeviceId::new([seed; 32]));
        let change = |device| MassChange {
            device,
            count: 300,
            examples: Vec::new(),
        };
        assert_eq!(only_device(&engine).unwrap(), None);
        engine.mass_changes.push(change(other));
        assert_eq!(only_device(&engine).unwrap(), Some(other));
        engine.mass_changes.push(change(me));
        assert!(only_device(&engine).is_err());
        engine.deletions_held = 1;
        assert_eq!(only_device(&engine).unwrap(), None);
    }
}
