//! The view that the folder's parts have of the layer above them.

use crate::engine::global::GlobalState;
use crate::ids::DeviceId;

/// The state of the connections to other devices.
pub(in crate::engine) trait Connections {
    fn is_connected(&self, device: &DeviceId) -> bool;

    /// Returns whether events are being received.
    fn is_pulling(&self) -> bool;

    /// Returns the connected devices, in order.
    fn devices(&self) -> impl Iterator<Item = DeviceId>;

    /// Returns whether a member may have events that are missing here, and is expected to report them soon.
    fn waits_for_members(&self, global: &GlobalState) -> bool;
}
