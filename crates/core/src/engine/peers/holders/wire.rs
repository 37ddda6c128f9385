//! Encodes questions about copies in [`Request::Holds`], and their answers.
//!
//! The request's digest is `"p2p-sync/copies1" ‖ depth (0: records, 1: bytes) ‖ 15 random bytes`. The random bytes identify the
//! question when it is repeated after [`RefuseReason::Busy`]. The response has `true`, then two flags for each file.
//!
//! [`Request::Holds`]: crate::engine::Request::Holds
//! [`RefuseReason::Busy`]: crate::engine::RefuseReason::Busy

use crate::engine::io::{CopyDepth, CopyState, MAX_FILES_ASKED, Response};

const TAG: &[u8; 16] = b"p2p-sync/copies1";
/// The most files in one question, so that its answer fits a response.
pub(super) const MAX_FILES: usize = (MAX_FILES_ASKED - 1) / 2;

/// Returns the digest of a new question.
pub(super) fn question(depth: CopyDepth, mut random: [u8; 32]) -> [u8; 32] {
    random[..TAG.len()].copy_from_slice(TAG);
    random[TAG.len()] = u8::from(depth == CopyDepth::Bytes);
    random
}

/// Returns the depth that a digest asks for; `None` if it is no such question.
pub(super) fn depth_of(digest: &[u8; 32]) -> Option<CopyDepth> {
    match digest.strip_prefix(TAG)?.first()? {
        0 => Some(CopyDepth::Records),
        1 => Some(CopyDepth::Bytes),
        _ => None,
    }
}

pub(super) fn answer(states: impl Iterator<Item = CopyState>) -> Response {
    let flags = states.flat_map(|state| match state {
        CopyState::Verified | CopyState::Unverified => [true, true],
        CopyState::Damaged => [true, false],
        CopyState::LeftOut => [false, true],
        _ => [false, false],
    });
    Response::Holds(std::iter::once(true).chain(flags).collect())
}

/// Reads the answer about `count` files; `None` if it is malformed.
pub(super) fn states(flags: &[bool], count: usize, depth: CopyDepth) -> Option<Vec<CopyState>> {
    let pairs = flags
        .strip_prefix(&[true])
        .filter(|pairs| pairs.len() == 2 * count)?;
    let state = |pair: &[bool]| match pair {
        [true, true] if depth == CopyDepth::Bytes => CopyState::Verified,
        [true, true] => CopyState::Unverified,
        [true, false] => CopyState::Damaged,
        [false, true] => CopyState::LeftOut,
        _ => CopyState::Missing,
    };
    Some(pairs.chunks(2).map(state).collect())
}

#[cfg(test)]
mod tests {
    use super::CopyState::{Damaged, LeftOut, Missing, Unverified, Verified};
    use super::*;

    #[test]
    fn only_a_tagged_answer_to_a_question_about_bytes_verifies() {
        let digest = question(CopyDepth::Bytes, [7; 32]);
        assert_eq!(digest[..18], *b"p2p-sync/copies1\x01\x07");
        assert_eq!(
            (depth_of(&digest), depth_of(&[7; 32])),
            (Some(CopyDepth::Bytes), None)
        );

        let all = [Verified, Damaged, LeftOut, Missing];
        let flags = [1, 1, 1, 1, 0, 0, 1, 0, 0].map(|flag| flag == 1);
        assert_eq!(answer(all.into_iter()), Response::Holds(flags.to_vec()));
        assert_eq!(states(&flags, 4, CopyDepth::Bytes).unwrap(), all);
        assert_eq!(states(&flags, 4, CopyDepth::Records).unwrap()[0], Unverified);
        assert_eq!(states(&flags, 3, CopyDepth::Bytes), None);
        assert_eq!(states(&[true, true], 2, CopyDepth::Bytes), None);
    }
}
