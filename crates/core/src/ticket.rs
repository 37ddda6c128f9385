//! Tickets: the information that a joining device needs, as one string that can be copied.
//!
//! A ticket consists of `p2ps1` and, in base32 (RFC 4648) without padding, a version and data in the format of that version.
//! There are two versions with equivalent contents, and both can be read:
//!
//! ```text
//! version u8 = 1 | group id 32 | invite secret 32 | count u8 | count × (length u8, address) | checksum 4
//! version u8 = 2 | group id 32 | invite secret 32 | records ([`short`])                     | checksum 4
//! ```
//!
//! An address is a multiaddress as text, with the `/p2p/` part that identifies the device. The checksum consists of the first 4
//! bytes of the SHA-256 of all preceding bytes; it only detects mistyped or truncated tickets. Whoever has the ticket can join
//! the group, so its `Debug` form omits the secret.
//!
//! Version 1 can be read by every release, so it is used if the version of the other device is unknown.

#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod short;

use std::fmt;

use data_encoding::BASE32_NOPAD;
use sha2::{Digest as _, Sha256};

use crate::ids::{DeviceId, GroupId};

/// The prefix of every ticket.
pub const PREFIX: &str = "p2ps1";
/// The maximum number of addresses in a ticket: a few networks, each with IPv4 and IPv6; more would not fit into a chat line.
pub const MAX_ADDRESSES: usize = 16;
/// The maximum length of an address in bytes; it is encoded as one byte.
pub const MAX_ADDRESS_LEN: usize = 255;
/// The maximum length of a ticket in characters, checked before decoding; the limits above permit less than 6 720.
pub const MAX_TEXT_LEN: usize = 8_192;
/// The maximum length in bytes of a ticket with characters inserted by other programs: up to one after each of its own.
const MAX_TYPED_LEN: usize = 4 * MAX_TEXT_LEN;

const VERSION: u8 = 1;
const SHORT_VERSION: u8 = 2;
const CHECKSUM_LEN: usize = 4;

/// Why a text is not a valid ticket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TicketError {
    /// It does not start with [`PREFIX`].
    #[error("This is not an invite: it must start with p2ps1")]
    Prefix,
    /// The ticket contains a character that is not base32.
    #[error("The invite contains an invalid character")]
    Encoding,
    /// The checksum or the length is wrong: part of the ticket is missing or was changed.
    #[error("The invite is incomplete or mistyped")]
    Damaged,
    /// The ticket was created by a newer version.
    #[error("Unsupported invite version {0}; upgrade p2p-sync on this device")]
    Version(u8),
    /// There are more than [`MAX_ADDRESSES`] addresses, or one is empty, too long or not UTF-8.
    #[error("The invite contains invalid addresses")]
    Addresses,
}

/// An invitation to a group.
#[derive(Clone, PartialEq, Eq)]
pub struct Ticket {
    /// The group.
    pub group: GroupId,
    /// The invite's secret key.
    pub secret: [u8; 32],
    /// The addresses of members: at most [`MAX_ADDRESSES`] multiaddresses, each of 1 to [`MAX_ADDRESS_LEN`] bytes.
    pub addresses: Vec<String>,
}

impl Ticket {
    /// Creates a ticket, omitting invalid addresses and those beyond the first [`MAX_ADDRESSES`].
    #[must_use]
    pub fn new(group: GroupId, secret: [u8; 32], addresses: impl IntoIterator<Item = String>) -> Self {
        let addresses = addresses
            .into_iter()
            .filter(|a| (1..=MAX_ADDRESS_LEN).contains(&a.len()))
            .take(MAX_ADDRESSES)
            .collect();
        Self {
            group,
            secret,
            addresses,
        }
    }

    /// Parses a ticket of any version. Upper case is accepted, and so are characters that mail, chat and terminal programs insert
    /// into or around a long word: line breaks, `>` before a line, invisible characters, quotation marks.
    ///
    /// # Errors
    /// One of [`TicketError`].
    pub fn parse(text: &str) -> Result<Self, TicketError> {
        if text.len() > MAX_TYPED_LEN {
            return Err(TicketError::Damaged);
        }
        let text = bare(text);
        if text.len() > MAX_TEXT_LEN {
            return Err(TicketError::Damaged);
        }
        let encoded = text.strip_prefix(PREFIX).ok_or(TicketError::Prefix)?;
        let bytes = decode(encoded)?;
        let (body, checksum) = bytes
            .split_last_chunk::<CHECKSUM_LEN>()
            .ok_or(TicketError::Damaged)?;
        if *checksum != checksum_of(body) {
            return Err(TicketError::Damaged);
        }
        parse_body(body)
    }

    /// Returns the addresses that name a device, each with that device.
    pub(crate) fn devices(&self) -> impl Iterator<Item = (DeviceId, &String)> {
        let addresses = self.addresses.iter();
        addresses.filter_map(|address| Some((DeviceId::new(short::device_of(address)?), address)))
    }

    /// Returns the ticket in the short version, which is suitable for a QR code. Devices that only know version 1 refuse it.
    #[must_use]
    pub fn to_short(&self) -> String {
        let mut bytes = self.head(SHORT_VERSION);
        short::write(&self.fitting(), &mut bytes);
        text_of(bytes)
    }

    fn head(&self, version: u8) -> Vec<u8> {
        [&[version][..], self.group.as_bytes(), &self.secret].concat()
    }

    /// Applies the limits of `new` again, because the fields are public.
    fn fitting(&self) -> Vec<String> {
        Self::new(self.group, self.secret, self.addresses.iter().cloned()).addresses
    }

    fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.head(VERSION);
        let fitting = self.fitting();
        bytes.push(u8::try_from(fitting.len()).unwrap_or(u8::MAX));
        for address in &fitting {
            bytes.push(u8::try_from(address.len()).unwrap_or(u8::MAX));
            bytes.extend_from_slice(address.as_bytes());
        }
        bytes
    }
}

impl fmt::Display for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&text_of(self.to_bytes()))
    }
}

impl fmt::Debug for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ticket")
            .field("group", &self.group)
            .field("addresses", &self.addresses)
            .finish_non_exhaustive()
    }
}

/// Returns whether a text that a user typed is intended to be a ticket.
#[must_use]
pub fn is_meant(text: &str) -> bool {
    let start: String = text.chars().take(MAX_TEXT_LEN).collect();
    bare(&start).starts_with(PREFIX)
}

/// Returns a ticket in lower case without inserted characters. None of these can be part of a ticket, and the checksum shows
/// whether the rest is valid.
fn bare(text: &str) -> String {
    let is_added = |c: char| {
        let is_unseen = matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2064}' | '\u{feff}');
        // `=` marks a line break inserted by mail programs, `>` a quoted line.
        c.is_whitespace() || is_unseen || matches!(c, '>' | '=')
    };
    let is_around =
        |c: char| "\"'`*_<()[].,:;\u{2018}\u{2019}\u{201c}\u{201d}\u{201e}\u{ab}\u{bb}".contains(c);
    let kept: String = text.chars().filter(|c| !is_added(*c)).collect();
    kept.trim_matches(is_around).to_ascii_lowercase()
}

fn text_of(mut bytes: Vec<u8>) -> String {
    let checksum = checksum_of(&bytes);
    bytes.extend_from_slice(&checksum);
    format!("{PREFIX}{}", BASE32_NOPAD.encode(&bytes).to_ascii_lowercase())
}

/// Decodes base32; a truncated text is reported as damaged, not as wrongly encoded.
fn decode(encoded: &str) -> Result<Vec<u8>, TicketError> {
    let upper = encoded.to_ascii_uppercase();
    if !upper.bytes().all(|b| matches!(b, b'A'..=b'Z' | b'2'..=b'7')) {
        return Err(TicketError::Encoding);
    }
    BASE32_NOPAD
        .decode(upper.as_bytes())
        .map_err(|_| TicketError::Damaged)
}

fn checksum_of(body: &[u8]) -> [u8; CHECKSUM_LEN] {
    let digest = Sha256::digest(body);
    let mut checksum = [0; CHECKSUM_LEN];
    checksum.copy_from_slice(&digest[..CHECKSUM_LEN]);
    checksum
}

fn parse_body(body: &[u8]) -> Result<Ticket, TicketError> {
    let (version, rest) = body.split_first().ok_or(TicketError::Damaged)?;
    let read = match *version {
        VERSION => addresses,
        SHORT_VERSION => short::read,
        other => return Err(TicketError::Version(other)),
    };
    let (group, rest) = rest.split_first_chunk::<32>().ok_or(TicketError::Damaged)?;
    let (secret, rest) = rest.split_first_chunk::<32>().ok_or(TicketError::Damaged)?;
    Ok(Ticket {
        group: GroupId::new(*group),
        secret: *secret,
        addresses: read(rest)?,
    })
}

/// Decodes the addresses of version 1.
fn addresses(bytes: &[u8]) -> Result<Vec<String>, TicketError> {
    let (count, mut rest) = bytes.split_first().ok_or(TicketError::Damaged)?;
    if usize::from(*count) > MAX_ADDRESSES {
        return Err(TicketError::Addresses);
    }
    let mut addresses = Vec::with_capacity(usize::from(*count));
    for _ in 0..*count {
        let (address, after) = text(rest)?;
        addresses.push(address);
        rest = after;
    }
    if !rest.is_empty() {
        return Err(TicketError::Damaged);
    }
    Ok(addresses)
}

/// Decodes a length and a text, which must have at least one character.
fn text(bytes: &[u8]) -> Result<(String, &[u8]), TicketError> {
    let (len, rest) = bytes.split_first().ok_or(TicketError::Damaged)?;
    let (text, rest) = rest
        .split_at_checked(usize::from(*len))
        .ok_or(TicketError::Damaged)?;
    match std::str::from_utf8(text) {
        Ok("") | Err(_) => Err(TicketError::Addresses),
        Ok(text) => Ok((text.to_owned(), rest)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn sample() -> Ticket {
        Ticket {
            group: GroupId::new([7; 32]),
            secret: [9; 32],
            addresses: vec![
                "/ip4/192.0.2.7/tcp/22010/p2p/12D3KooWA".into(),
                "/ip6/::1/tcp/1/p2p/12D3KooWA".into(),
            ],
        }
    }

    #[test]
    fn a_ticket_is_read_back() {
        let text = sample().to_string();
        assert!(text.starts_with("p2ps1"));
        assert!(text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit()));
        assert_eq!(Ticket::parse(&text), Ok(sample()));
        assert_eq!(
            Ticket::parse(&format!("  {}\n", text.to_uppercase())),
            Ok(sample())
        );
    }

    #[test]
    fn the_bytes_of_version_1_stay_as_they_are() {
        let ticket = Ticket {
            group: GroupId::new([0; 32]),
            secret: [1; 32],
            addresses: vec!["/a".into()],
        };
        let group = "a".repeat(52);
        assert_eq!(
            ticket.to_string(),
            format!("p2ps1ae{group}ibaeaqcaibaeaqcaibaeaqcaibaeaqcaibaeaqcaibaeaqcaibaebc6ylvfa7jm")
        );
    }

    #[test]
    fn a_changed_or_cut_ticket_is_damaged() {
        let text = sample().to_string();
        for cut in PREFIX.len()..text.len() {
            assert_eq!(Ticket::parse(&text[..cut]), Err(TicketError::Damaged), "{cut}");
        }
        let changed = text.replacen("5", "4", 1).replacen("a", "b", 1);
        assert_eq!(Ticket::parse(&changed), Err(TicketError::Damaged));
    }

    #[test]
    fn invalid_tickets_are_distinguished() {
        assert_eq!(Ticket::parse("hello"), Err(TicketError::Prefix));
        assert_eq!(Ticket::parse(""), Err(TicketError::Prefix));
        assert_eq!(Ticket::parse("p2ps1!!"), Err(TicketError::Encoding));
        assert_eq!(Ticket::parse("p2ps1"), Err(TicketError::Damaged));
        assert_eq!(Ticket::parse(&"p2ps1".repeat(2_000)), Err(TicketError::Damaged));
    }

    #[test]
    fn a_newer_version_and_bad_addresses_are_refused() {
        let with = |bytes: &[u8]| {
            let mut bytes = bytes.to_vec();
            let checksum = checksum_of(&bytes);
            bytes.extend_from_slice(&checksum);
            Ticket::parse(&format!("{PREFIX}{}", BASE32_NOPAD.encode(&bytes)))
        };
        assert_eq!(with(&[3; 70]), Err(TicketError::Version(3)));
        let mut body = vec![VERSION];
        body.extend_from_slice(&[0; 64]);
        assert_eq!(with(&[&body[..], &[17]].concat()), Err(TicketError::Addresses));
        assert_eq!(with(&[&body[..], &[1, 0]].concat()), Err(TicketError::Addresses));
        assert_eq!(
            with(&[&body[..], &[1, 1, 0xff]].concat()),
            Err(TicketError::Addresses)
        );
        assert_eq!(with(&[&body[..], &[0, 0]].concat()), Err(TicketError::Damaged));
        assert!(with(&[&body[..], &[0]].concat()).is_ok());
    }

    #[test]
    fn addresses_that_do_not_fit_are_left_out() {
        let many = (0..40).map(|i| {
            if i == 0 {
                "a".repeat(256)
            } else {
                format!("/dns/{i}")
            }
        });
        let ticket = Ticket::new(GroupId::new([0; 32]), [0; 32], many);
        assert_eq!(ticket.addresses.len(), MAX_ADDRESSES);
        assert_eq!(ticket.addresses[0], "/dns/1");
        assert_eq!(Ticket::parse(&ticket.to_string()), Ok(ticket));
    }

    #[test]
    fn the_secret_is_not_in_the_debug_form() {
        let ticket = Ticket {
            secret: [0xab; 32],
            ..sample()
        };
        assert!(!format!("{ticket:?}").contains("171"));
    }

    proptest! {
        #[test]
        fn no_text_makes_the_parser_panic(text in "p2ps1[a-z2-7]{0,200}") {
            let _ = Ticket::parse(&text);
        }
    }
}
