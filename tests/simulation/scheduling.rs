//! Bulk data delays nothing else, urgent files go first, and fetches that nobody needs are cancelled.

use p2p_sync_core::engine::{Command, FetchFailure, FolderCommand, FolderState, FoundBy, Input, Remaining};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;

use crate::test_group::{File, TestGroup};

const FILM: u64 = 300 << 20;
const NOTE: u64 = 100;

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("well-formed")
}

fn content(number: u64) -> ContentHash {
    ContentHash::of(&number.to_be_bytes())
}

/// Two devices. The second downloads, and its fetches end only when the test says so.
struct Link(TestGroup);

impl Link {
    fn new() -> Self {
        let mut peers = TestGroup::pair();
        peers.holds_fetches = true;
        Self(peers)
    }

    /// Publishes changes: a name with its content number and size, or with nothing if it is deleted.
    fn change(&mut self, changes: &[(&str, Option<(u64, u64)>)]) {
        let observed = |(number, size)| {
            let mut file = File {
                ino: number,
                content: number,
            }
            .observed();
            file.entry.node = Node::File {
                content: content(number),
                size,
            };
            file.fingerprint.size = size;
            file
        };
        let found = changes
            .iter()
            .map(|(name, file)| (path(name), file.map(observed)));
        self.0.found(0, found.collect(), FoundBy::Watcher);
        self.0.pass(5_000);
    }

    /// Publishes files `<prefix><number>` of one size.
    fn add_many(&mut self, prefix: &str, numbers: std::ops::Range<u64>, size: u64) {
        let names: Vec<String> = numbers.clone().map(|n| format!("{prefix}{n}")).collect();
        let files = names.iter().zip(numbers);
        self.change(
            &files
                .map(|(name, n)| (&**name, Some((n, size))))
                .collect::<Vec<_>>(),
        );
    }

    fn is_fetching(&self, number: u64) -> bool {
        self.0.devices[1].engine.is_fetching(&content(number))
    }

    fn has(&self, name: &str) -> bool {
        self.0.devices[1]
            .store
            .durable()
            .installed
            .contains_key(&path(name))
    }

    #[track_caller]
    fn deliver(&mut self, number: u64) {
        assert!(self.is_fetching(number), "{number} was not requested");
        self.0.tell(1, Input::Fetched(vec![content(number)]));
    }

    fn fail(&mut self, content: ContentHash) {
        let reason = FetchFailure::NoSource;
        self.0.tell(1, Input::FetchFailed { content, reason });
    }

    /// Answers the cancellations, and returns their contents.
    fn cancelled(&mut self) -> Vec<ContentHash> {
        let cancelled = std::mem::take(&mut self.0.devices[1].jobs.fetch_changes).cancelled;
        let contents: Vec<ContentHash> = cancelled.into_iter().map(|(content, _)| content).collect();
        contents.iter().for_each(|content| self.fail(*content));
        contents
    }

    fn urgent(&mut self) -> Vec<ContentHash> {
        std::mem::take(&mut self.0.devices[1].jobs.fetch_changes).urgent
    }

    fn fetch_first(&mut self, name: &str) -> Remaining {
        self.0.tell(1, Input::FetchFirst(path(name)));
        self.0.devices[1].engine.remaining(&path(name))
    }

    fn pause_for(&mut self, ms: u64) {
        self.0
            .command(1, FolderCommand::PauseUntil(self.0.now().wall_ms + ms));
    }

    fn state(&self) -> FolderState {
        self.0.devices[1].engine.status().state
    }
}

#[test]
fn small_files_directories_moves_and_deletions_overtake_a_full_window() {
    let mut link = Link::new();
    link.change(&[("scrap", Some((1, NOTE))), ("old", Some((2, FILM)))]);
    [1, 2].into_iter().for_each(|number| link.deliver(number));
    link.add_many("film", 10..14, FILM);
    assert!(link.is_fetching(10) && !link.is_fetching(13));

    link.change(&[
        ("scrap", None),
        ("note", Some((3, NOTE))),
        ("photo", Some((4, 5 << 20))),
    ]);
    link.change(&[("old", None), ("renamed", Some((2, FILM)))]);
    link.0.report_dirs(0, &[path("new")]);
    link.0.pass(5_000);
    [3, 4].into_iter().for_each(|number| link.deliver(number));
    assert!(
        ["note", "photo", "new", "renamed"]
            .iter()
            .all(|name| link.has(name))
    );
    assert!(!link.has("scrap") && !link.has("old") && !link.is_fetching(2));

    (10..14).for_each(|number| link.deliver(number));
    assert_eq!(
        (link.state(), link.cancelled()),
        (FolderState::InSync, Vec::new())
    );
}

#[test]
fn a_backlog_of_small_files_delays_neither_a_large_file_nor_a_new_save() {
    let mut link = Link::new();
    link.add_many("a", 1_000..3_200, NOTE);
    assert!(!link.is_fetching(3_199));
    link.urgent();
    link.change(&[("z-film", Some((1, FILM))), ("z-note", Some((2, NOTE)))]);
    assert!(link.is_fetching(1) && link.is_fetching(2));
    assert_eq!(
        std::mem::take(&mut link.0.devices[1].jobs.fetch_changes).recent,
        [content(2)]
    );
}

#[test]
fn a_requested_file_does_not_wait_for_the_turn_of_its_superseded_version() {
    let mut link = Link::new();
    link.change(&[("note", Some((1, NOTE)))]);
    link.change(&[("note", Some((2, NOTE)))]);
    link.fetch_first("note");
    assert_eq!(link.urgent(), [content(1)]);
    link.deliver(1);
    assert_eq!(link.urgent(), [content(2)]);
}

#[test]
fn new_files_do_not_starve_one_that_sorts_after_them() {
    let mut link = Link::new();
    link.add_many("m", 1..4, FILM);
    link.add_many("a", 10..14, FILM);
    assert!(!link.is_fetching(3));
    link.deliver(1);
    assert!(link.is_fetching(3) && !link.is_fetching(10));
}

#[test]
fn a_requested_file_goes_first_whether_queued_or_in_progress() {
    let mut link = Link::new();
    link.add_many("film", 1..6, FILM);
    assert!(!link.is_fetching(5));
    let remaining = link.fetch_first("film5");
    assert_eq!(
        (remaining.files, remaining.bytes, remaining.stuck),
        (1, FILM, None)
    );
    link.fetch_first("film2");
    assert_eq!(link.urgent(), [content(5), content(2)]);

    link.fail(content(5));
    assert!(link.fetch_first("film5").stuck.is_some());
    link.deliver(2);
    assert_eq!(link.fetch_first("film2"), Remaining::default());
}

#[test]
fn the_file_that_a_lock_waits_for_goes_first() {
    let mut link = Link::new();
    link.add_many("film", 1..6, FILM);
    assert!(!link.is_fetching(5));
    assert!(link.0.acquire(1, "film5").is_err(), "the file is not here");
    assert_eq!(link.urgent(), [content(5)]);
    link.deliver(5);
    assert!(link.0.acquire(1, "film5").is_ok());
}

#[test]
fn a_fetch_is_cancelled_when_its_last_path_is_deleted_but_not_when_it_is_renamed() {
    let mut link = Link::new();
    link.change(&[("film", Some((1, FILM)))]);
    link.change(&[("film", None), ("renamed", Some((1, FILM)))]);
    assert_eq!(link.cancelled(), []);
    link.change(&[("renamed", None)]);
    assert_eq!(link.cancelled(), [content(1)]);
    assert!(!link.is_fetching(1));
    assert_eq!(link.state(), FolderState::InSync);
}

#[test]
fn a_superseded_fetch_is_cancelled_only_once_in_a_row() {
    let mut link = Link::new();
    link.change(&[("image", Some((1, FILM)))]);
    link.change(&[("image", Some((2, FILM)))]);
    assert_eq!(link.cancelled(), [content(1)]);
    link.change(&[("image", Some((3, FILM)))]);
    assert_eq!(link.cancelled(), []);
    link.deliver(2);
    link.deliver(3);
    assert_eq!(link.state(), FolderState::InSync);
}

#[test]
fn a_pause_cancels_fetches_and_they_restart_at_once_even_if_the_answer_is_late() {
    for is_late in [false, true] {
        let mut link = Link::new();
        link.change(&[("film", Some((1, FILM)))]);
        link.0.command(1, Command::SetPaused { paused: true });
        if !is_late {
            assert_eq!(link.cancelled(), [content(1)]);
            assert!(!link.is_fetching(1));
        }
        link.0.command(1, Command::SetPaused { paused: false });
        assert_eq!(link.cancelled().len(), usize::from(is_late));
        link.deliver(1);
        assert!(link.has("film"));
    }
}

#[test]
fn members_ask_again_when_a_paused_source_resumes() {
    let mut link = Link::new();
    link.change(&[("film", Some((1, FILM)))]);
    link.0.command(0, Command::SetPaused { paused: true });
    link.fail(content(1));
    assert!(!link.is_fetching(1));
    link.0.command(0, Command::SetPaused { paused: false });
    assert!(link.is_fetching(1));
}

#[test]
fn a_timed_pause_survives_a_restart_and_ends_by_itself_unless_it_is_replaced() {
    const HOUR: u64 = 3_600_000;
    let mut link = Link::new();
    link.pause_for(2 * HOUR);
    link.0.pass(HOUR);
    link.0.restart(1);
    link.0.pass(HOUR - 1);
    assert_eq!(link.state(), FolderState::Paused);
    link.0.pass(1);
    assert_ne!(link.state(), FolderState::Paused);
    link.0.restart(1);
    assert_ne!(link.state(), FolderState::Paused);

    link.pause_for(HOUR);
    link.0.command(1, Command::SetPaused { paused: true });
    link.0.restart(1);
    link.0.pass(2 * HOUR);
    assert_eq!(link.state(), FolderState::Paused);
}
