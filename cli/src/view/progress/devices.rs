//! The progress of the other devices, as text.

use p2p_sync_proto::v1::{Holds, Progress};

pub(super) fn count(progress: &Progress, holds: Holds) -> usize {
    progress.devices.iter().filter(|it| it.holds() == holds).count()
}

#[cfg(test)]
mod tests {
    use p2p_sync_proto::v1::{Device, DeviceProgress};

    use super::*;
    use crate::view::progress::names;

    #[test]
    fn of_many_devices_some_are_named() {
        let device = |name: String| DeviceProgress {
            device: Some(Device {
                name,
                ..Default::default()
            }),
            holds: Holds::Away.into(),
            ..Default::default()
        };
        let named = |count: u8| {
            let progress = Progress {
                devices: (0..count)
                    .map(|i| device(char::from(b'a' + i).to_string()))
                    .collect(),
                ..Default::default()
            };
            names(&progress, Holds::Away)
        };
        assert_eq!(named(0), None);
        assert_eq!(named(1).unwrap(), "a");
        assert_eq!(named(4).unwrap(), "a, b, c and d");
        assert_eq!(named(9).unwrap(), "a, b, c and 6 others");
    }
}
