//! Properties that hold for any bytes on an offer stream.

use super::Message;

pub(crate) fn check(bytes: &[u8]) {
    if let Some(message) = Message::from_v1(bytes) {
        assert_eq!(
            message.to_v1().and_then(|written| Message::from_v1(&written)),
            Some(message)
        );
    }
    if let Some(message) = Message::from_v2(bytes) {
        assert_eq!(Message::from_v2(&message.to_v2()), Some(message));
    }
}
