//! Port mapping messages: PCP (RFC 6887), with NAT-PMP (RFC 6886) as a fallback. All numbers are big-endian.

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddrV4};
use std::time::Duration;

/// Both protocols have a router listen here.
pub(super) const ROUTER_PORT: u16 = 5351;
/// The longest message that PCP allows.
pub(super) const MAX_MESSAGE: usize = 1100;

const NAT_PMP_VERSION: u8 = 0;
const PCP_VERSION: u8 = 2;
const PCP_ANNOUNCE: u8 = 0;
const PCP_MAP: u8 = 1;
/// The length of the header of a PCP message.
const PCP_HEADER: usize = 24;
const NAT_PMP_ADDRESS: u8 = 0;
const NAT_PMP_MAP_TCP: u8 = 2;
/// Added to the number of an operation in its answer.
const ANSWER: u8 = 0x80;
/// TCP, as IP numbers it.
const TCP: u8 = 6;

/// By it a router knows again who asked for a mapping.
pub(crate) type Nonce = [u8; 12];

/// What is asked for: that connections to a port of the router come to this device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Wish {
    pub(super) nonce: Nonce,
    /// Where this device listens, as the router sees it.
    pub(super) listening: SocketAddrV4,
    /// The router's port; it may choose another.
    pub(super) port: u16,
    /// In whole seconds; with zero the router ends the mapping.
    pub(super) lifetime: Duration,
}

/// What a router grants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Lease {
    pub(super) external: SocketAddrV4,
    pub(super) lifetime: Duration,
}

/// Why a router does not do as asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("unsupported protocol version")]
    Version,
    #[error("not authorised")]
    NotAllowed,
    #[error("the router has no public address")]
    NoAddress,
    #[error("router error {0}")]
    Other(u16),
    #[error("no response")]
    Silent,
    #[error("no router found")]
    NoRouter,
}

impl Wish {
    fn seconds(&self) -> [u8; 4] {
        u32::try_from(self.lifetime.as_secs())
            .unwrap_or(u32::MAX)
            .to_be_bytes()
    }

    pub(super) fn to_pcp(self) -> Vec<u8> {
        let client = self.listening.ip().to_ipv6_mapped().octets();
        let any_address = Ipv4Addr::UNSPECIFIED.to_ipv6_mapped().octets();
        [
            [PCP_VERSION, PCP_MAP, 0, 0].as_slice(),
            &self.seconds(),
            &client,
            &self.nonce,
            &[TCP, 0, 0, 0],
            &self.listening.port().to_be_bytes(),
            &self.port.to_be_bytes(),
            &any_address,
        ]
        .concat()
    }

    /// Reads the answer to [`Self::to_pcp`]; `None` if it is something else.
    pub(super) fn read_pcp(&self, bytes: &[u8]) -> Option<Result<Lease, Refusal>> {
        let [version, operation, _, result, ..] = *bytes else {
            return None;
        };
        // Routers that know only NAT-PMP say so in its form.
        if version != PCP_VERSION {
            return Some(Err(Refusal::Version));
        }
        if operation != PCP_MAP | ANSWER {
            return None;
        }
        // An error may lack the copy of the request, and with it the nonce.
        if array(bytes, PCP_HEADER).is_some_and(|nonce| nonce != self.nonce) {
            return None;
        }
        match result {
            0 => {}
            1 => return Some(Err(Refusal::Version)),
            2 => return Some(Err(Refusal::NotAllowed)),
            7 => return Some(Err(Refusal::NoAddress)),
            other => return Some(Err(Refusal::Other(other.into()))),
        }
        let is_mine = array(bytes, PCP_HEADER) == Some(self.nonce)
            && bytes.get(36) == Some(&TCP)
            && number(bytes, 40) == Some(self.listening.port());
        if !is_mine {
            return None;
        }
        // With the answer to the end of a mapping there may come none.
        let address = Ipv6Addr::from(array::<16>(bytes, 44)?).to_ipv4_mapped();
        let address = address.unwrap_or(Ipv4Addr::UNSPECIFIED);
        Some(Ok(Lease {
            external: SocketAddrV4::new(address, number(bytes, 42)?),
            lifetime: seconds(bytes, 4)?,
        }))
    }

    pub(super) fn to_nat_pmp(self) -> Vec<u8> {
        [
            [NAT_PMP_VERSION, NAT_PMP_MAP_TCP, 0, 0].as_slice(),
            &self.listening.port().to_be_bytes(),
            &self.port.to_be_bytes(),
            &self.seconds(),
        ]
        .concat()
    }

    /// Reads the answer to [`Self::to_nat_pmp`]: a port of the router, whose address has to be asked for by itself.
    pub(super) fn read_nat_pmp(&self, bytes: &[u8]) -> Option<Result<(u16, Duration), Refusal>> {
        if let Err(refusal) = read_nat_pmp_result(bytes, NAT_PMP_MAP_TCP)? {
            return Some(Err(refusal));
        }
        if number(bytes, 8)? != self.listening.port() {
            return None;
        }
        Some(Ok((number(bytes, 10)?, seconds(bytes, 12)?)))
    }
}

/// Returns how long the router will repeat the error in a PCP response; zero if it does not say.
pub(super) fn pcp_error_lifetime(bytes: &[u8]) -> Duration {
    let lifetime = seconds(bytes, 4).filter(|_| bytes.starts_with(&[PCP_VERSION]));
    lifetime.unwrap_or_default()
}

/// Returns whether this is a PCP `ANNOUNCE` response or a NAT-PMP address announcement.
pub(super) fn is_announcement(bytes: &[u8]) -> bool {
    let is_pcp = bytes.len() >= PCP_HEADER && bytes.starts_with(&[PCP_VERSION, PCP_ANNOUNCE | ANSWER]);
    is_pcp || matches!(read_address(bytes), Some(Ok(_)))
}

/// Asks for the router's address on the Internet.
pub(super) const ADDRESS_WISH: [u8; 2] = [NAT_PMP_VERSION, NAT_PMP_ADDRESS];

/// Reads the answer to [`ADDRESS_WISH`]; `None` if it is something else.
pub(super) fn read_address(bytes: &[u8]) -> Option<Result<Ipv4Addr, Refusal>> {
    match read_nat_pmp_result(bytes, NAT_PMP_ADDRESS)? {
        Ok(()) => Some(Ok(Ipv4Addr::from(array::<4>(bytes, 8)?))),
        Err(refusal) => Some(Err(refusal)),
    }
}

fn read_nat_pmp_result(bytes: &[u8], operation: u8) -> Option<Result<(), Refusal>> {
    if !bytes.starts_with(&[NAT_PMP_VERSION, operation | ANSWER]) {
        return None;
    }
    Some(match number(bytes, 2)? {
        0 => Ok(()),
        1 => Err(Refusal::Version),
        2 => Err(Refusal::NotAllowed),
        3 => Err(Refusal::NoAddress),
        other => Err(Refusal::Other(other)),
    })
}

fn array<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

fn number(bytes: &[u8], at: usize) -> Option<u16> {
    array(bytes, at).map(u16::from_be_bytes)
}

fn seconds(bytes: &[u8], at: usize) -> Option<Duration> {
    let seconds = array(bytes, at).map(u32::from_be_bytes)?;
    Some(Duration::from_secs(seconds.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const WISH: Wish = Wish {
        nonce: *b"abcdefghijkl",
        listening: SocketAddrV4::new(Ipv4Addr::new(192, 168, 1, 10), 22010),
        port: 22011,
        lifetime: Duration::from_secs(600),
    };

    /// 22010 is 0x55fa, and 600 is 0x258.
    fn pcp_answer(result: u8) -> Vec<u8> {
        let mut bytes = vec![2, 0x81, 0, result, 0, 0, 2, 0x58, 0, 0, 0, 9];
        bytes.extend([0; 12]);
        bytes.extend(b"abcdefghijkl\x06\0\0\0\x55\xfa\x55\xfc");
        bytes.extend([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 100, 0, 0, 4]);
        bytes
    }

    #[test]
    fn a_wish_has_the_form_of_the_standards() {
        let mut pcp = vec![2, 1, 0, 0, 0, 0, 2, 0x58];
        pcp.extend([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 192, 168, 1, 10]);
        pcp.extend(b"abcdefghijkl\x06\0\0\0\x55\xfa\x55\xfb");
        pcp.extend([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0, 0, 0, 0]);
        assert_eq!(WISH.to_pcp(), pcp);
        let nat_pmp = [0, 2, 0, 0, 0x55, 0xfa, 0x55, 0xfb, 0, 0, 2, 0x58];
        assert_eq!(WISH.to_nat_pmp(), nat_pmp);
    }

    #[test]
    fn a_router_may_grant_another_port() {
        let lease = Lease {
            external: "100.0.0.4:22012".parse().unwrap(),
            lifetime: Duration::from_secs(600),
        };
        assert_eq!(WISH.read_pcp(&pcp_answer(0)), Some(Ok(lease)));
        let answer = [0, 0x82, 0, 0, 0, 0, 0, 9, 0x55, 0xfa, 0x55, 0xfc, 0, 0, 2, 0x58];
        assert_eq!(WISH.read_nat_pmp(&answer), Some(Ok((22012, lease.lifetime))));
        let answer = [0, 0x80, 0, 0, 0, 0, 0, 9, 100, 0, 0, 4];
        assert_eq!(read_address(&answer), Some(Ok(*lease.external.ip())));
    }

    #[test]
    fn refusals_are_told_apart() {
        assert_eq!(WISH.read_pcp(&pcp_answer(1)), Some(Err(Refusal::Version)));
        assert_eq!(WISH.read_pcp(&pcp_answer(2)), Some(Err(Refusal::NotAllowed)));
        assert_eq!(WISH.read_pcp(&pcp_answer(7)), Some(Err(Refusal::NoAddress)));
        assert_eq!(WISH.read_pcp(&pcp_answer(8)), Some(Err(Refusal::Other(8))));
        let knows_only_nat_pmp = [0, 0x81, 0, 1, 0, 0, 0, 9];
        assert_eq!(WISH.read_pcp(&knows_only_nat_pmp), Some(Err(Refusal::Version)));
        let no_address = [0, 0x80, 0, 3, 0, 0, 0, 9, 0, 0, 0, 0];
        assert_eq!(read_address(&no_address), Some(Err(Refusal::NoAddress)));
    }

    #[test]
    fn an_error_with_another_nonce_is_ignored() {
        let mut error = pcp_answer(2);
        assert_eq!(
            WISH.read_pcp(&error[..PCP_HEADER]),
            Some(Err(Refusal::NotAllowed))
        );
        error[PCP_HEADER] ^= 1;
        assert_eq!(WISH.read_pcp(&error), None);
    }

    #[test]
    fn what_is_cut_off_or_of_another_is_no_answer() {
        let answer = pcp_answer(0);
        for length in 0..answer.len() {
            assert_eq!(WISH.read_pcp(&answer[..length]), None, "{length} bytes");
        }
        for (name, at) in [("operation", 1), ("nonce", 24), ("transport", 36), ("port", 41)] {
            let mut other = answer.clone();
            other[at] ^= 1;
            assert_eq!(WISH.read_pcp(&other), None, "{name}");
        }
        let answer = [0, 0x82, 0, 0, 0, 0, 0, 9, 0x55, 0xfa, 0x55, 0xfc, 0, 0, 2, 0x58];
        for length in 0..answer.len() {
            assert_eq!(WISH.read_nat_pmp(&answer[..length]), None, "{length} bytes");
        }
        assert_eq!(read_address(&answer), None);
    }
}
