//! Properties that hold for any bytes on an offer stream.

use super::parse;

pub(crate) fn check(bytes: &[u8]) {
    let Some(offer) = parse(bytes) else {
        return;
    };
    let length = u8::try_from(offer.name.len()).expect("the length was one byte");
    let mut written = vec![length];
    written.extend(format!("{}{}", offer.name, offer.ticket).into_bytes());
    assert_eq!(parse(&written), Some(offer));
}
