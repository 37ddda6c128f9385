//! Properties that hold for any text that is parsed as a ticket.

use data_encoding::BASE32_NOPAD;

use super::{
    MAX_ADDRESS_LEN, MAX_ADDRESSES, PREFIX, SHORT_VERSION, Ticket, bare, checksum_of, decode, short,
};
use crate::ids::GroupId;

/// A device's id as used in addresses.
const PEER: &str = "12D3KooWAHoEkEqnKzM5PXFygh2movVBCSX3k8tDsT2cneU68Gyt";

/// Checks bytes both as the text of a ticket and as its decoded contents, with a valid checksum that fuzzing would never find. A
/// parsed ticket can be written in each version and parsed again, and in version 1 each ticket has only one text.
///
/// # Panics
/// If a property does not hold.
pub fn check(bytes: &[u8]) {
    if let Ok(text) = std::str::from_utf8(bytes) {
        check_text(text);
    }
    let whole = [bytes, &checksum_of(bytes)].concat();
    check_text(&format!("{PREFIX}{}", BASE32_NOPAD.encode(&whole)));
}

fn check_text(text: &str) {
    let Ok(ticket) = Ticket::parse(text) else {
        return;
    };
    for written in [ticket.to_string(), ticket.to_short()] {
        assert_eq!(Ticket::parse(&written).as_ref(), Ok(&ticket));
    }
    let typed = bare(text);
    let version = decode(&typed[PREFIX.len()..]).map(|bytes| bytes[0]);
    assert!(version == Ok(SHORT_VERSION) || ticket.to_string() == typed);
    assert!(ticket.addresses.len() <= MAX_ADDRESSES);
    let fits = |address: &String| (1..=MAX_ADDRESS_LEN).contains(&address.len());
    assert!(ticket.addresses.iter().all(fits));
}

/// Returns tickets as starting points for fuzzing, both as text and as their decoded contents.
#[must_use]
pub fn seeds() -> Vec<Vec<u8>> {
    let ticket = |addresses: &[&str]| {
        let addresses = addresses.iter().map(|address| (*address).to_owned());
        Ticket::new(GroupId::new([7; 32]), [9; 32], addresses)
    };
    let tickets = [
        ticket(&[]),
        ticket(&["/ip4/192.0.2.7/tcp/22010/p2p/12D3KooWA", "/ip6/::1/tcp/1"]),
        ticket(&["/dns/a"; MAX_ADDRESSES]),
    ];
    let mut all = Vec::new();
    for ticket in tickets {
        all.push(ticket.to_string().into_bytes());
        all.push(ticket.to_bytes());
    }
    let kinds = [
        "ip4/192.0.2.7",
        "ip6/2001:db8::7",
        "dns/nas",
        "dns4/nas",
        "dns6/nas",
    ];
    let kinds = kinds.map(|host| format!("/{host}/tcp/22010/p2p/{PEER}"));
    let mut addresses: Vec<&str> = kinds.iter().map(String::as_str).collect();
    addresses.push("/ip4/192.0.2.7/udp/22010/quic-v1");
    let ticket = ticket(&addresses);
    let mut bytes = ticket.head(SHORT_VERSION);
    short::write(&ticket.addresses, &mut bytes);
    all.push(ticket.to_short().into_bytes());
    all.push(bytes);
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::fuzzing::tests::corpus;

    #[test]
    fn kept_tickets_hold() {
        corpus("ticket").iter().for_each(|bytes| check(bytes));
    }

    #[test]
    fn what_a_search_begins_with_is_read_and_holds() {
        for pair in seeds().chunks(2) {
            let text = std::str::from_utf8(&pair[0]).unwrap();
            assert!(Ticket::parse(text).is_ok());
            pair.iter().for_each(|bytes| check(bytes));
        }
    }
}
