//! Inspects the events that a device has published and received.

use p2p_sync_core::ledger::Item;

use super::TestDevice;

impl TestDevice {
    /// Returns the changes in each of its events, in the order in which they came; who wrote an event is not among them.
    pub(crate) fn changes_by_event(&self) -> Vec<Vec<Item>> {
        let tables = self.store.durable();
        let events = tables.arrival.iter().map(|key| &tables.events[key].event);
        let changes = events.map(|event| {
            let mut items = event.read_stored().expect("readable").body.items;
            items.retain(|item| !matches!(item, Item::Byline(_)));
            items
        });
        changes.collect()
    }
}
