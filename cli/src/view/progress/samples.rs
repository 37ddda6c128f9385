//! Sample progress for tests.

use p2p_sync_proto::v1::{self, Progress};

const MIB: u64 = 1 << 20;

fn device(id: &str, name: &str) -> Option<v1::Device> {
    Some(v1::Device {
        id: id.repeat(6),
        name: name.into(),
        ..Default::default()
    })
}

fn seconds(seconds: i64) -> Option<prost_types::Duration> {
    Some(prost_types::Duration { seconds, nanos: 0 })
}

/// This device gets much, one other lacks something, and the rest stand as devices can.
pub(crate) fn sample() -> Progress {
    let file = |path: &str, to, rate, left| v1::FileProgress {
        path: path.into(),
        to,
        bytes_total: 2048 * MIB,
        bytes_done: 1024 * MIB,
        percent: 50,
        bytes_per_second: Some(rate),
        time_left: left,
    };
    let stands = |device, holds: v1::Holds| v1::DeviceProgress {
        device,
        holds: holds.into(),
        ..Default::default()
    };
    Progress {
        unread: 0,
        state: v1::FolderState::Syncing.into(),
        folder: Some(v1::Amount {
            files_done: 3,
            files_to_go: 1_204,
            bytes_done: 820 * MIB,
            bytes_to_go: 1_130 * MIB,
            percent: 42,
            bytes_per_second: Some(45 * MIB),
            time_left: seconds(25),
        }),
        unpublished: 3,
        held: 0,
        files: vec![
            file(
                "films/2026/summer/a film with a name that is rather long.mkv",
                None,
                0,
                None,
            ),
            file("disk.img", device("0b", "nas"), 45 * MIB, seconds(23)),
        ],
        devices: vec![
            v1::DeviceProgress {
                lacks: Some(v1::Amount {
                    files_done: 0,
                    files_to_go: 2,
                    bytes_done: 1024 * MIB,
                    bytes_to_go: 1024 * MIB,
                    percent: 50,
                    bytes_per_second: Some(45 * MIB),
                    time_left: seconds(23),
                }),
                ..stands(device("0b", "nas"), v1::Holds::Lacks)
            },
            stands(device("0c", "old"), v1::Holds::NotKnown),
            stands(device("0d", "lap\x1btop"), v1::Holds::All),
            stands(device("0e", "phone"), v1::Holds::Away),
        ],
        elsewhere: v1::Elsewhere::NotYet.into(),
        local_only: String::new(),
        local_only_explanation: None,
        differing: 0,
        awaiting: 0,
    }
}
