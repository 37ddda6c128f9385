//! Tells a user's work from the events that a daemon makes by itself: carries, and the first scan of a folder.

use crate::engine::io::StateView;
use crate::ids::ShortId;
use crate::ledger::annotation::Circumstances;
use crate::ledger::{Item, Put, VerifiedEvent};

/// The longest time between two events of a first scan, if they do not say what they are.
const MAX_PAUSE_MS: u64 = 600_000;

/// The origin of the events of one log.
#[derive(Debug, Clone, Copy)]
pub struct Provenance {
    /// The number of the first event after the founder's first scan.
    scan_end: u64,
}

impl Provenance {
    /// Finds the founder's first scan: the events after the Genesis that only add files, some of which are older than the group.
    /// A date in the future says nothing about a file's age.
    #[must_use]
    pub fn of(view: &dyn StateView, log: ShortId) -> Self {
        let mut events = (0..).map_while(|seq| view.event(log, seq)?.event.read_stored().ok());
        let is_genesis =
            |event: &VerifiedEvent| event.body.items.iter().any(|it| matches!(it, Item::Genesis(_)));
        let mut scan_end = 0;
        if let Some(genesis) = events.next().filter(is_genesis) {
            let (mut last_ms, mut is_flagged) = (genesis.header.wall_ms, false);
            for event in events
                .take_while(only_adds)
                .filter(|it| puts(it).any(|put| !put.entry.node.is_dir()))
            {
                let is_from_start = event
                    .annotations::<Circumstances>()
                    .iter()
                    .any(|it| it.is_from_start);
                // Release 0.4.0 does not flag a scan's events.
                if !is_from_start && (is_flagged || event.header.wall_ms > last_ms + MAX_PAUSE_MS) {
                    break;
                }
                (last_ms, is_flagged) = (event.header.wall_ms, is_flagged || is_from_start);
                let since = genesis.header.wall_ms.cast_signed() + 1..=event.header.wall_ms.cast_signed();
                let is_new =
                    |put: &Put| put.entry.node.is_dir() || since.contains(&(put.entry.mtime_ns / 1_000_000));
                if !puts(&event).all(is_new) {
                    scan_end = event.header.seq + 1;
                } else if !is_from_start {
                    break;
                }
            }
        }
        Self { scan_end }
    }

    /// Returns whether an event of the log may be a user's action.
    #[must_use]
    pub fn is_users(self, event: &VerifiedEvent) -> bool {
        let is_import = only_adds(event) && puts(event).any(|put| put.flags.import);
        let mut facts = event.annotations::<Circumstances>().into_iter();
        event.header.seq >= self.scan_end && !is_import && !facts.any(|it| it.is_automatic || it.is_joining)
    }
}

fn puts(event: &VerifiedEvent) -> impl Iterator<Item = &Put> {
    event.body.items.iter().filter_map(|item| match item {
        Item::Put(put) => Some(put),
        _ => None,
    })
}

fn only_adds(event: &VerifiedEvent) -> bool {
    let deletes = event
        .body
        .items
        .iter()
        .any(|item| matches!(item, Item::Del { .. }));
    !deletes && puts(event).all(|put| put.base.is_empty() || put.entry.node.is_dir())
}
