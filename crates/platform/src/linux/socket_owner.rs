//! Finds the local user who owns a loopback connection. TCP has no peer credentials, but the kernel's socket
//! table lists the client's end with its user.

use std::net::{IpAddr, SocketAddr};
use std::{fs, io};

/// Browsers may use a socket of either family for an address of the older one.
const LISTS: [&str; 2] = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];
/// What the older addresses begin with in the list of the newer ones.
const MAPPED: &str = "0000000000000000FFFF0000";
/// The state of an open connection. The kernel lists closed ones as belonging to root.
const ESTABLISHED: &str = "01";

/// Returns the user whose program connected from `peer` to `own`; `None` if its end is gone, or lies in another network
/// namespace. Blocks while it reads.
///
/// # Errors
/// The table cannot be read.
pub fn socket_owner(peer: SocketAddr, own: SocketAddr) -> io::Result<Option<u32>> {
    // The kernel can skip an entry if the table changes during the read, so a miss is confirmed.
    for list in LISTS.repeat(2) {
        // Without the newer family there is no such list.
        let text = match fs::read_to_string(list) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            text => text?,
        };
        if let Some(uid) = find(&text, peer, own) {
            return Ok(Some(uid));
        }
    }
    Ok(None)
}

/// Finds the end of a connection that has `local` for its own address.
fn find(list: &str, local: SocketAddr, remote: SocketAddr) -> Option<u32> {
    let (local, remote) = (listed(local), listed(remote));
    let is = |field: &str, address: &str| field.strip_prefix(MAPPED).unwrap_or(field) == address;
    list.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_ascii_whitespace().collect();
        let matches = is(fields.get(1)?, &local) && is(fields.get(2)?, &remote);
        if matches && *fields.get(3)? == ESTABLISHED {
            fields.get(7)?.parse().ok()
        } else {
            None
        }
    })
}

/// Returns an address as the kernel lists it: each four bytes as a number in native byte order.
fn listed(address: SocketAddr) -> String {
    let octets = match address.ip().to_canonical() {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    let words = octets.as_chunks::<4>().0.iter();
    let words: Vec<String> = words
        .map(|word| format!("{:08X}", u32::from_ne_bytes(*word)))
        .collect();
    format!("{}:{:04X}", words.concat(), address.port())
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_connection_of_this_program_is_its_users() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (own, peer) = (listener.local_addr().unwrap(), client.local_addr().unwrap());
        let uid = rustix::process::geteuid().as_raw();
        assert_eq!(socket_owner(peer, own).unwrap(), Some(uid));
        let other = SocketAddr::from(([127, 0, 0, 9], peer.port()));
        assert_eq!(socket_owner(other, own).unwrap(), None);
    }

    #[test]
    #[cfg(target_endian = "little")]
    fn both_lists_are_read() {
        let own = SocketAddr::from((Ipv4Addr::LOCALHOST, 0x1F90));
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 0xABCD));
        let line = |pad: &str| {
            format!(
                "  sl  local_address rem_address st\n 0: {pad}0100007F:1F90 {pad}0100007F:ABCD 01 0:0 00:0 0 5 0 7\n 1: \
                 {pad}0100007F:ABCD {pad}0100007F:1F90 01 0:0 00:0 0 1000 0 8\n"
            )
        };
        assert_eq!(find(&line(""), peer, own), Some(1000));
        assert_eq!(find(&line(MAPPED), peer, own), Some(1000));
        assert_eq!(find(&line(""), peer, peer), None);
        assert_eq!(find(&line("").replace(" 01 ", " 06 "), peer, own), None, "closed");
        let v6 = |port| SocketAddr::from((std::net::Ipv6Addr::LOCALHOST, port));
        let list = line(&"0".repeat(24)).replace("0100007F", "01000000");
        assert_eq!(find(&list, v6(0xABCD), v6(0x1F90)), Some(1000));
        assert_eq!(find("nonsense\n", peer, own), None);
    }
}
