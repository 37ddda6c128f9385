use super::*;

const MIB: u64 = 1 << 20;

fn at(second: u64) -> BootInstant {
    BootInstant::from_millis(second * 1000)
}

fn device(byte: u8) -> DeviceId {
    DeviceId::new([byte; 32])
}

fn lacks(paths: u64, bytes: u64) -> Lacks {
    let here = 0;
    Lacks { paths, bytes, here }
}

fn peer(byte: u8, has_all: bool, lacks: Option<Lacks>) -> DeviceSample {
    DeviceSample {
        device: device(byte),
        is_connected: true,
        has_all,
        leaves_out: false,
        unread: 0,
        lacks,
    }
}

fn away(byte: u8) -> DeviceSample {
    DeviceSample {
        is_connected: false,
        ..peer(byte, false, None)
    }
}

fn sample(second: u64) -> Sample {
    Sample {
        at: at(second),
        is_known: true,
        ..Sample::default()
    }
}

#[test]
fn what_is_done_counts_from_when_there_was_nothing_to_do() {
    let mut tracker = Tracker::default();
    let mut see = |second, to_go: Lacks, content_in| {
        let folder = tracker
            .take(Sample {
                lacks: to_go,
                content_in,
                ..sample(second)
            })
            .folder;
        (
            (folder.paths_done, folder.paths_to_go),
            (folder.bytes_done / MIB, folder.bytes_to_go / MIB),
        )
    };
    assert_eq!(see(0, lacks(0, 0), 0), ((0, 0), (0, 0)));
    assert_eq!(see(1, lacks(10, 100 * MIB), 0), ((0, 10), (0, 100)));
    assert_eq!(see(2, lacks(6, 60 * MIB), 40 * MIB), ((4, 6), (40, 60)));
    // More of the group's events came.
    assert_eq!(see(3, lacks(16, 160 * MIB), 40 * MIB), ((4, 16), (40, 160)));
    assert_eq!(see(4, lacks(0, 0), 200 * MIB), ((20, 0), (200, 0)));
    // So did these, a moment after all was done.
    assert_eq!(see(6, lacks(5, 50 * MIB), 200 * MIB), ((20, 5), (200, 50)));
    assert_eq!(see(7, lacks(0, 0), 250 * MIB), ((25, 0), (250, 0)));
    // That is another matter.
    assert_eq!(see(60, lacks(1, MIB), 250 * MIB), ((0, 1), (0, 1)));
}

#[test]
fn chunks_of_an_earlier_run_count_as_done_but_not_for_the_rate() {
    let mut tracker = Tracker::default();
    for second in 0..=5 {
        let folder = tracker
            .take(Sample {
                lacks: Lacks {
                    here: (1000 + 10 * second) * MIB,
                    ..lacks(1, (1000 - 10 * second) * MIB)
                },
                content_in: 10 * second * MIB,
                ..sample(second)
            })
            .folder;
        assert_eq!(folder.bytes_done + folder.bytes_to_go, 2000 * MIB);
        if second == 5 {
            assert_eq!(folder.pace.bytes_per_second, Some(10 * MIB));
            assert_eq!(folder.pace.left, Some(Duration::from_secs(96)));
        }
    }
}

#[test]
fn the_progress_of_a_device_is_what_it_reports() {
    let mut tracker = Tracker::default();
    let mut see = |second, it: DeviceSample| {
        let progress = tracker.take(Sample {
            devices: vec![it],
            ..sample(second)
        });
        (progress.devices[0].holds, progress.elsewhere)
    };
    // A daemon that is too old to report, or has not received the events yet.
    assert_eq!(see(0, peer(1, false, None)), (Holds::Unknown, Elsewhere::NotYet));
    let mut last = Holds::Unknown;
    for second in 1..=6 {
        (last, _) = see(second, peer(1, false, Some(lacks(2, (100 - 10 * second) * MIB))));
    }
    let expected = Amount {
        paths_done: 0,
        paths_to_go: 2,
        bytes_done: 50 * MIB,
        bytes_to_go: 40 * MIB,
        pace: Speed {
            bytes_per_second: Some(10 * MIB),
            left: Some(Duration::from_secs(5)),
        },
    };
    assert_eq!(last, Holds::Lacks(expected));
    assert_eq!(see(7, peer(1, true, None)), (Holds::All, Elsewhere::Everywhere));
    assert_eq!(see(8, away(1)), (Holds::Away, Elsewhere::NobodyHere));
}

#[test]
fn everything_is_elsewhere_when_all_that_are_connected_have_it() {
    let state = |devices: Vec<DeviceSample>| elsewhere(&Sample { devices, ..sample(0) });
    assert_eq!(state(vec![]), Elsewhere::Alone);
    assert_eq!(state(vec![away(1), away(2)]), Elsewhere::NobodyHere);
    assert_eq!(state(vec![away(1), peer(2, true, None)]), Elsewhere::Everywhere);
    assert_eq!(
        state(vec![peer(1, false, None), peer(2, true, None)]),
        Elsewhere::NotYet
    );
    let choosy = || DeviceSample {
        leaves_out: true,
        ..peer(3, true, None)
    };
    assert_eq!(state(vec![choosy()]), Elsewhere::NotYet);
    assert_eq!(state(vec![choosy(), peer(2, true, None)]), Elsewhere::Everywhere);
    let devices = vec![peer(2, true, None)];
    let looking = Sample {
        is_looking: true,
        devices: devices.clone(),
        ..sample(0)
    };
    assert_eq!(elsewhere(&looking), Elsewhere::NotYet);
    // They hold everything that was published.
    let unpublished = Sample {
        unpublished: 1,
        devices: devices.clone(),
        ..sample(0)
    };
    assert_eq!(elsewhere(&unpublished), Elsewhere::NotYet);
    let scanning = Sample {
        is_known: false,
        devices,
        ..sample(0)
    };
    assert_eq!(elsewhere(&scanning), Elsewhere::Unknown);
}

#[test]
fn files_are_shown_until_they_are_complete_or_no_longer_requested() {
    let mut tracker = Tracker::default();
    let content = ContentHash::of(b"film");
    let file = |to, done| FileSample {
        content,
        to,
        path: RelPath::parse("film.mkv").unwrap(),
        size: 100 * MIB,
        done,
    };
    let mut see = |second, files: Vec<FileSample>| {
        tracker
            .take(Sample {
                files,
                ..sample(second)
            })
            .files
    };
    for second in 0..=4 {
        let done = 50 * MIB + 10 * MIB * second;
        let files = see(second, vec![file(None, done), file(Some(device(1)), done)]);
        assert_eq!(files.len(), 2);
        assert!(files.iter().all(|it| it.done == done), "{files:?}");
        let rates = files.iter().map(|it| it.pace.bytes_per_second);
        let expected = (second >= 2).then_some(10 * MIB);
        assert!(rates.into_iter().all(|rate| rate == expected), "{files:?}");
    }
    // The member has gone, or has it from another device; what this device lacks it lacks on.
    let still = |second| {
        see(
            second,
            vec![file(None, 90 * MIB), file(Some(device(1)), 90 * MIB)],
        )
    };
    let counts: Vec<usize> = (5..=14).map(still).map(|files| files.len()).collect();
    assert_eq!((counts[0], counts[9]), (2, 1), "{counts:?}");
    assert!(!tracker.is_going(device(1), content));
    let complete = vec![file(None, 100 * MIB)];
    assert!(
        tracker
            .take(Sample {
                files: complete,
                ..sample(15)
            })
            .files
            .is_empty()
    );
}

#[test]
fn a_hundred_percent_is_all() {
    let of = |paths_done, paths_to_go, bytes_done, bytes_to_go| {
        let amount = Amount {
            paths_done,
            paths_to_go,
            bytes_done,
            bytes_to_go,
            ..Amount::default()
        };
        amount.percent()
    };
    assert_eq!(of(0, 0, 0, 0), 100);
    assert_eq!(of(0, 1, 999 * MIB, MIB), 99);
    assert_eq!(
        of(0, 1, 9 * MIB, 0),
        99,
        "what came is still being put into its place"
    );
    assert_eq!(of(10_000, 10_000, 3 * MIB, 0), 50, "so are many small files");
    assert_eq!(of(3, 1, 0, 0), 75, "directories have no bytes");
    assert_eq!(of(9, 0, u64::MAX, 0), 100);
}
