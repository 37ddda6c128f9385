//! The view that the folder's parts have of the layer above them.

use crate::engine::global::GlobalState;
use crate::engine::replica::versions::Want;
use crate::ids::DeviceId;

/// The state of the connections to other devices.
pub(in crate::engine) trait Connections {
    fn is_connected(&self, device: &DeviceId) -> bool;

    /// Returns whether events are being received.
    fn is_pulling(&self) -> bool;

    /// Returns the connected devices, in order.
    fn devices(&self) -> impl Iterator<Item = DeviceId>;

    /// Returns the connected members to ask for a content: its author, then those that are in sync, then the others. The number
    /// counts the first two kinds, which should have the content.
    fn sources(&self, want: &Want, global: &GlobalState) -> (Vec<DeviceId>, usize);

    /// Returns whether a member may have events that are missing here, and is expected to report them soon.
    fn waits_for_members(&self, global: &GlobalState) -> bool;
}
