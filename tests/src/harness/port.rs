//! Reserves loopback ports for programs that bind them later, and again after a restart.
//!
//! A reservation is a name in the abstract socket namespace, which all tests in a network namespace share.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::atomic::{AtomicU16, Ordering};
use std::{io, mem};

use anyhow::{Result, bail};
use rustix::net::{AddressFamily, SocketFlags, SocketType, sockopt};

/// Below the kernel's range for outgoing connections.
const PORTS: Range<u16> = 23_000..32_000;

/// A port that no other test gets until this is dropped.
#[derive(Debug)]
pub(super) struct Port {
    pub(super) number: u16,
    _reservation: UnixDatagram,
}

impl Port {
    pub(super) fn reserve() -> Result<Self> {
        // Ports are not reused at once, because the peers of a dropped device may still dial it.
        static TAKEN: AtomicU16 = AtomicU16::new(0);
        for _ in PORTS {
            let number = PORTS.start + TAKEN.fetch_add(1, Ordering::Relaxed) % (PORTS.end - PORTS.start);
            if let Ok(port) = Self::take(number) {
                return Ok(port);
            }
        }
        bail!("No port is free")
    }

    fn take(number: u16) -> io::Result<Self> {
        let name = SocketAddr::from_abstract_name(format!("p2p-sync-tests/port/{number}"))?;
        let reservation = UnixDatagram::bind_addr(&name)?;
        // A child that another thread starts holds the probe until its exec. A listening one would block the port meanwhile.
        let probe = rustix::net::socket_with(
            AddressFamily::INET,
            SocketType::STREAM,
            SocketFlags::CLOEXEC,
            None,
        )?;
        sockopt::set_socket_reuseaddr(&probe, true)?;
        rustix::net::bind(&probe, &SocketAddrV4::new(Ipv4Addr::LOCALHOST, number))?;
        Ok(Self {
            number,
            _reservation: reservation,
        })
    }
}

/// Returns a port that nothing listens on, and reserves it until this process ends.
///
/// # Errors
/// Fails if all ports of the range are taken.
pub fn free_port() -> Result<u16> {
    let port = Port::reserve()?;
    let number = port.number;
    mem::forget(port);
    Ok(number)
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_reserved_port_can_be_bound_but_not_reserved_again() -> Result<()> {
        let port = Port::reserve()?;
        assert!(Port::take(port.number).is_err());
        let _listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port.number))?;
        let number = port.number;
        drop(port);
        assert!(Port::take(number).is_err(), "a listener also takes a port");
        Ok(())
    }
}
