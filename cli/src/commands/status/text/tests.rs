use std::time::Duration;

use super::*;
use crate::tests::sample_status;
use crate::text::layout;
use crate::view::progress::samples::sample;

/// Returns the status as a terminal of this width shows it.
fn render(status: &v1::Status, rest: &Rest<'_>, now: SystemTime, width: Option<usize>) -> String {
    layout::wrap(&super::render(status, rest, now), width)
}

fn now() -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000 + 90_000)
}

fn with(progress: &Progress) -> Rest<'_> {
    let peers = &[];
    Rest {
        progress: Some(progress),
        findings: None,
        vault: None,
        details: &[],
        peers,
    }
}

#[test]
fn the_status_as_text() {
    assert_eq!(
        render(&sample_status(), &Rest::default(), now(), Some(80)),
        "\
State     syncing
Download  2 files, 1.5 MiB
Problems  1 conflict
Folder    /srv/sync, 12,480 items
Group     07070707, 1 of 2 other devices connected; this device: owner
Device    atlas (Anna), 0a0a0a0a
Address   192.0.2.7:22010
Daemon    p2p-sync 0.4.0, up 1d 1h since 1970-01-12 13:46
"
    );
}

#[test]
fn how_far_everything_is_comes_first() {
    let text = render(&sample_status(), &with(&sample()), now(), Some(80));
    assert!(
        text.starts_with(
            "\
State     syncing
Download  1,204 files, 1.1 GiB; 42% done, 45.0 MiB/s, 25s left
Peers     nas needs 2 files, 1.0 GiB, 45.0 MiB/s, 23s left
          old is out of sync
          lap\\x1btop is up to date
          phone is offline
Problems  "
        ),
        "{text}"
    );
}

#[test]
fn a_device_that_is_up_to_date_is_named_with_the_files_that_it_leaves_out() {
    let mut progress = sample();
    let mut details = Vec::new();
    for (number, device) in progress
        .devices
        .iter_mut()
        .flat_map(|it| &mut it.device)
        .enumerate()
    {
        device.id = number.to_string();
        details.push(v1::PeerDetails {
            device_id: device.id.clone(),
            omitted_files: Some(2),
            ..Default::default()
        });
    }
    let rest = Rest {
        details: &details,
        ..with(&progress)
    };
    let text = render(&sample_status(), &rest, now(), None);
    assert!(text.contains("top ignores or excludes 2 files\n"), "{text}");
    assert_eq!(text.matches("ignores or excludes").count(), 1, "{text}");
}

#[test]
fn a_limit_that_holds_is_named() {
    let mut status = sample_status();
    status.limits = Some(v1::LimitsNow {
        upload: Some(1_250_000),
        download: None,
        of_devices: true,
    });
    let text = render(&status, &Rest::default(), now(), None);
    let line = "\nLimit     1.25MB/s up, per-device limits; see: syncctl limit\n";
    assert!(text.contains(line), "{text}");
}

#[test]
fn the_status_of_a_removed_device_has_no_peers() {
    let mut status = sample_status();
    status
        .folder
        .get_or_insert_default()
        .set_state(FolderState::Removed);
    let text = render(&status, &with(&sample()), now(), Some(80));
    assert!(
        text.starts_with("State     removed") && !text.contains("Peers") && !text.contains("connected"),
        "{text}"
    );
}

/// The worst that there is: everything is wrong, and every text is long.
fn worst() -> v1::Status {
    let mut status = sample_status();
    let folder = status.folder.get_or_insert_default();
    folder.stuck = (0..100)
        .map(|i| v1::StuckPath {
            has_no_source: false,
            path: format!("photos/2026/{i}.jpg").into(),
            reason: format!("no connected device has its content {}", i % 7),
        })
        .collect();
    folder.stuck_total = 20_000;
    status.listen_addresses = (0..20)
        .map(|i| format!("/ip6/2001:db8:1111:2222:3333:4444:5555:{i}/tcp/22010/p2p/12D3Koo"))
        .collect();
    status.warnings = ["BAD_PATTERN", "A", "B", "C", "D", "E", "F", "BAD_PATTERN"]
        .map(|code| v1::Warning {
            explanation: None,
            code: code.into(),
            message: "An ignore pattern is left out for a reason that takes some words to say".into(),
        })
        .to_vec();
    status
}

#[test]
fn everything_fits_eighty_columns_and_little_more_than_a_screen() {
    let text = render(&worst(), &with(&sample()), now(), Some(80));
    let longest = text.lines().map(|line| line.chars().count()).max();
    assert!(longest <= Some(80), "{text}");
    assert!(text.lines().count() <= 35, "{text}");
    // Who reads it from a pipe finds each sentence on one line.
    let text = render(&worst(), &Rest::default(), now(), None);
    assert!(
        text.contains("takes some words to say (and 1 more like this"),
        "{text}"
    );
}

#[test]
fn many_paths_with_one_cause_are_one_line() {
    let path = |path: &str, reason: &str| v1::StuckPath {
        has_no_source: false,
        path: path.into(),
        reason: reason.into(),
    };
    let folder = v1::FolderStatus {
        stuck: vec![
            path("a", "nobody has it"),
            path("b", "the disk is full"),
            path("c", "nobody has it"),
            path("d", "nobody has it"),
        ],
        stuck_total: 1_004,
        ..Default::default()
    };
    assert_eq!(
        stuck(&folder),
        [
            "a and 2 other paths: nobody has it",
            "b: the disk is full",
            "and 1,000 more",
            "for details: syncctl why PATH"
        ]
    );
}

#[test]
fn addresses_are_those_that_others_can_type() {
    let shown = |listed: &[&str]| addresses(&listed.iter().map(|it| (*it).to_owned()).collect::<Vec<_>>());
    assert_eq!(
        shown(&[
            "/ip4/127.0.0.1/tcp/22010/p2p/12D3Koo",
            "/ip4/192.0.2.7/tcp/22010/p2p/12D3Koo",
            "/ip6/::1/tcp/22010/p2p/12D3Koo",
            "/ip6/fe80::7/tcp/22010/p2p/12D3Koo",
            "/ip6/2001:db8::7/tcp/22010/p2p/12D3Koo"
        ]),
        ["192.0.2.7:22010, [2001:db8::7]:22010"]
    );
    assert_eq!(shown(&["/ip4/127.0.0.1/tcp/5/p2p/12D3Koo"]), ["127.0.0.1:5"]);
    assert_eq!(
        shown(&["/ip4/192.0.2.7/udp/5/quic-v1"]),
        ["/ip4/192.0.2.7/udp/5/quic-v1"]
    );
    assert_eq!(shown(&[]), [""; 0]);
}

#[test]
fn in_sync_takes_two() {
    let with = |total, connected| {
        let mut status = sample_status();
        status.folder.get_or_insert_default().state = FolderState::InSync.into();
        status.peers = Some(v1::PeerCounts { total, connected });
        state(&status)
    };
    assert!(with(0, 0).starts_with("not shared yet"));
    assert!(with(2, 0).contains("all other devices are offline"));
    assert_eq!(with(2, 1), "in sync");
}

#[test]
fn the_status_of_a_removed_device_shows_how_to_join_again() {
    let mut status = sample_status();
    status.folder.get_or_insert_default().state = FolderState::Removed.into();
    let text = state(&status);
    assert!(
        text.starts_with("removed: this device is no longer a member; its files were kept"),
        "{text}"
    );
    assert!(text.ends_with("syncctl join TICKET"), "{text}");
}

#[test]
fn the_status_without_a_group_shows_how_to_join_one() {
    let text = render(
        &v1::Status::default(),
        &Rest::default(),
        SystemTime::UNIX_EPOCH,
        None,
    );
    assert!(text.contains("syncctl join TICKET"), "{text}");
}

#[test]
fn the_address_of_a_relay_is_not_taken_for_this_devices() {
    let relayed = "/dns4/relay.example.org/tcp/22011/p2p/12D3KooRelay/p2p-circuit/p2p/12D3Koo".to_owned();
    let shown = addresses(&["/ip4/192.0.2.7/tcp/22010/p2p/12D3Koo".to_owned(), relayed]);
    assert_eq!(shown, ["192.0.2.7:22010, relay.example.org:22011 (relay)"]);
}
