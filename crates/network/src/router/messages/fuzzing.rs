//! Properties that hold for any datagram from a router (`fuzz/corpus/pcp`).

use super::*;

const WISH: Wish = Wish {
    nonce: *b"abcdefghijkl",
    listening: SocketAddrV4::new(Ipv4Addr::new(192, 168, 1, 10), 22010),
    port: 22010,
    lifetime: Duration::from_secs(600),
};

/// Only a complete, successful response to this device's request yields a lease, with the values that it contains.
pub(crate) fn check(bytes: &[u8]) {
    let lifetime = |lifetime: Duration| u32::try_from(lifetime.as_secs()).map(u32::to_be_bytes).ok();
    let (pcp, nat_pmp) = (WISH.read_pcp(bytes), WISH.read_nat_pmp(bytes));
    if let Some(Ok(lease)) = pcp {
        let request = WISH.to_pcp();
        assert_eq!([bytes[0], bytes[1], bytes[3]], [2, 0x81, 0]);
        assert_eq!(
            (&bytes[24..37], &bytes[40..42]),
            (&request[24..37], &request[40..42])
        );
        assert_eq!(bytes[42..44], lease.external.port().to_be_bytes());
        assert!(lease.external.ip().is_unspecified() || bytes[56..60] == lease.external.ip().octets());
        assert_eq!(array(bytes, 4), lifetime(lease.lifetime));
    }
    if let Some(Ok((port, granted))) = nat_pmp {
        assert_eq!(bytes[..4], [0, 0x82, 0, 0]);
        assert_eq!(bytes[8..10], WISH.listening.port().to_be_bytes());
        assert_eq!(bytes[10..12], port.to_be_bytes());
        assert_eq!(array(bytes, 12), lifetime(granted));
    }
    if let Some(Ok(address)) = read_address(bytes) {
        assert_eq!(bytes[..4], [0, 0x80, 0, 0]);
        assert_eq!(bytes[8..12], address.octets());
    }
    if is_announcement(bytes) {
        assert!(!matches!(pcp, Some(Ok(_))) && nat_pmp.is_none());
    }
    assert!(lifetime(pcp_error_lifetime(bytes)).is_some());
}

#[test]
fn the_corpus_and_its_mutations_pass() {
    crate::fuzz_replay::run("pcp", 5_000, check);
}
