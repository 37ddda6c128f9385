use p2p_sync_core::fold::{Fence, Fences, Origin, PathState, Standing, Version};
use p2p_sync_core::ids::{ContentHash, DeviceId, Dot, EventId, ShortId};
use p2p_sync_core::ledger::{Left, LogState};
use p2p_sync_core::lock::Token;
use p2p_sync_core::merkle::Peaks;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::Hlc;
use p2p_sync_core::tree::{Entry, Fingerprint, Installed, Node};
use proptest::prelude::*;

use super::*;
use crate::samples;

proptest! {
    #[test]
    fn what_is_written_is_read_back(
        version in samples::version(),
        state in samples::path_state(),
        installed in samples::installed(),
        log in samples::log(),
    ) {
        prop_assert_eq!(read_dot_key(&dot_key(version.dot)).unwrap(), version.dot);
        prop_assert_eq!(read_version(version.dot, &write_version(&version)).unwrap(), version);
        prop_assert_eq!(read_path_state(&write_path_state(&state)).unwrap(), state);
        prop_assert_eq!(read_installed(&write_installed(&installed)).unwrap(), installed);
        prop_assert_eq!(read_log(&write_log(&log)).unwrap(), log);
    }

    #[test]
    fn dot_keys_sort_as_dots(a in samples::any_dot(), b in samples::any_dot()) {
        prop_assert_eq!(dot_key(a).cmp(&dot_key(b)), a.cmp(&b));
    }

    #[test]
    fn damaged_blobs_are_errors_and_never_panic(
        bytes in proptest::collection::vec(any::<u8>(), 0..120),
        installed in samples::installed(),
        cut in any::<prop::sample::Index>(),
    ) {
        let framed = [&[FORMAT], &bytes[..]].concat();
        let dot = Dot { device: ShortId::new([0; 8]), seq: 0, item: 0 };
        let _ = read_version(dot, &framed);
        let _ = read_path_state(&framed);
        let _ = read_installed(&framed);
        let _ = read_log(&framed);
        let whole = write_installed(&installed);
        prop_assert!(read_installed(&whole[..cut.index(whole.len())]).is_err());
        prop_assert!(read_installed(&[&whole[..], &[0]].concat()).is_err());
    }
}

fn dot(seq: u64) -> Dot {
    Dot {
        device: ShortId::new([2; 8]),
        seq,
        item: 1,
    }
}

fn version(seq: u64, standing: Standing) -> Version {
    Version {
        dot: dot(seq),
        event: EventId::new([5; 32]),
        hlc: Hlc::from_bits(99),
        entry: Some(Entry {
            node: Node::File {
                content: ContentHash::new([7; 32]),
                size: 4,
            },
            mode: 0o644,
            mtime_ns: -1,
        }),
        base: vec![dot(1)],
        import: false,
        origins: vec![Origin {
            dot: dot(2),
            token: standing.token,
            plain: true,
            order: (Hlc::from_bits(98), EventId::new([4; 32])),
        }],
        standing,
    }
}

/// Golden vectors: they change only together with the format.
#[test]
fn versions_paths_and_logs_are_written_as_ever() {
    let token = Token { epoch: 1, n: 57 };
    let locked = Standing {
        token,
        knew: token,
        fenced: true,
    };
    let fence = Fence {
        grant: dot(9),
        token,
        holder: DeviceId::new([3; 32]),
        ends: vec![dot(10)],
    };
    let state = PathState {
        heads: vec![version(3, Standing::default())],
        shown: vec![(RelPath::parse("a (copy)").unwrap(), dot(4))],
        fenced: vec![version(5, locked)],
        fences: Fences::from_vec(vec![fence]).unwrap(),
    };
    let log = LogState {
        author: DeviceId::new([1; 32]),
        name: ShortId::new([1; 8]),
        left: Some(Left {
            log: ShortId::new([6; 8]),
            size: 2,
        }),
        peaks: Peaks::from_parts(3, vec![[8; 32], [9; 32]]).unwrap(),
        last_id: EventId::new([5; 32]),
        hlc: Hlc::from_bits(99),
        seen: [(ShortId::new([2; 8]), 4)].into(),
    };
    let hex = |bytes: &[u8]| data_encoding::HEXLOWER.encode(bytes);
    let plain = PathState {
        heads: state.heads.clone(),
        ..PathState::default()
    };
    assert_eq!(
        hex(&write_version(&version(3, locked))),
        "00582005050505050505050505050505050505050505050505050505050505050505051863181c0118390118390058200707070707070707070707070707070707070707070707070707070707070707041901a42081480202020202020202010181480202020202020202020103011839186258200404040404040404040404040404040404040404040404040404040404040404"
    );
    assert_eq!(
        hex(&write_path_state(&plain)),
        "00814802020202020202020301582005050505050505050505050505050505050505050505050505050505050505051863040058200707070707070707070707070707070707070707070707070707070707070707041901a4208148020202020202020201018148020202020202020202010118625820040404040404040404040404040404040404040404040404040404040404040480"
    );
    assert_eq!(
        hex(&write_path_state(&state)),
        "00814802020202020202020301582005050505050505050505050505050505050505050505050505050505050505051863040058200707070707070707070707070707070707070707070707070707070707070707041901a420814802020202020202020101814802020202020202020201011862582004040404040404040404040404040404040404040404040404040404040404048148612028636f7079294802020202020202020401814802020202020202020501582005050505050505050505050505050505050505050505050505050505050505051863181c0118390118390058200707070707070707070707070707070707070707070707070707070707070707041901a4208148020202020202020201018148020202020202020202010301183918625820040404040404040404040404040404040404040404040404040404040404040481480202020202020202090101183958200303030303030303030303030303030303030303030303030303030303030303814802020202020202020a01"
    );
    assert_eq!(
        hex(&write_log(&log)),
        "00582001010101010101010101010101010101010101010101010101010101010101014801010101010101018248060606060606060602038258200808080808080808080808080808080808080808080808080808080808080808582009090909090909090909090909090909090909090909090909090909090909095820050505050505050505050505050505050505050505050505050505050505050518638148020202020202020204"
    );
}

#[test]
fn the_bytes_are_as_documented() {
    let installed = Installed {
        entry: Entry {
            node: Node::Link {
                target: b"t".to_vec(),
            },
            mode: 0o777,
            mtime_ns: -1,
        },
        fingerprint: Fingerprint {
            ino: 5,
            size: 1,
            mtime_ns: 2,
            ctime_ns: 24,
            mode: 0o120_777,
        },
        dots: vec![Dot {
            device: ShortId::new([9; 8]),
            seq: 1,
            item: 2,
        }],
        copy_of: None,
    };
    let mut expected = vec![0, 2, 0x41, b't', 0x19, 0x01, 0xff, 0x20];
    expected.extend([5, 1, 2, 0x18, 24, 0x19, 0xa1, 0xff]);
    expected.extend([0x81, 0x48, 9, 9, 9, 9, 9, 9, 9, 9, 1, 2, 0xf6]);
    assert_eq!(write_installed(&installed), expected);
    let other = [&[FORMAT + 1], &expected[1..]].concat();
    assert!(matches!(read_installed(&other), Err(CodecError::Format)));
}
