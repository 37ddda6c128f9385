//! The view that the folder's parts have of the layer above them.

use crate::ids::DeviceId;

/// The state of the connections to other devices.
pub(in crate::engine) trait Connections {
    fn is_connected(&self, device: &DeviceId) -> bool;

    /// Returns whether events are being received.
    fn is_pulling(&self) -> bool;
}
