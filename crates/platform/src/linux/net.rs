//! Socket options and Unix sockets.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::SocketAddr as UnixAddr;
pub use std::os::unix::net::UnixListener as LocalListener;
use std::path::Path;
use std::time::Duration;

use listenfd::ListenFd;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::Mode;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType, sockopt};
use socket2::SockRef;

/// Keeps other daemons from a TCP address until it is dropped. It is a name in the abstract socket namespace.
#[derive(Debug)]
pub struct PortClaim {
    _name: LocalListener,
}

impl PortClaim {
    /// Claims an address; fails with [`io::ErrorKind::AddrInUse`] if another process has claimed or bound it.
    pub fn new(address: SocketAddr) -> io::Result<Self> {
        let name = format!("p2p-sync/listen/{address}");
        let name = LocalListener::bind_addr(&UnixAddr::from_abstract_name(name)?)?;
        probe(address)?;
        Ok(Self { _name: name })
    }
}

/// Binds a plain socket for a moment. IPv6 addresses are taken for IPv6 alone, as libp2p does, so that the wildcards of
/// both families can have one port.
fn probe(address: SocketAddr) -> io::Result<()> {
    let family = if address.is_ipv6() {
        AddressFamily::INET6
    } else {
        AddressFamily::INET
    };
    let socket = rustix::net::socket(family, SocketType::STREAM, None)?;
    if address.is_ipv6() {
        sockopt::set_ipv6_v6only(&socket, true)?;
    }
    sockopt::set_socket_reuseaddr(&socket, true)?;
    rustix::net::bind(&socket, &address)?;
    Ok(rustix::net::listen(&socket, 1)?)
}

/// Enables TCP keepalive probes after this much idle time.
pub fn set_keepalive(socket: impl AsFd, idle: Duration) -> io::Result<()> {
    sockopt::set_socket_keepalive(&socket, true)?;
    Ok(sockopt::set_tcp_keepidle(&socket, idle)?)
}

/// Closes a TCP connection whose data stays unacknowledged for this long.
pub fn set_user_timeout(socket: impl AsFd, timeout: Duration) -> io::Result<()> {
    let ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
    Ok(sockopt::set_tcp_user_timeout(socket, ms)?)
}

/// Limits the bytes that the kernel queues for a TCP socket besides those in flight.
pub fn limit_unsent(socket: impl AsFd, bytes: u32) -> io::Result<()> {
    SockRef::from(&socket).set_tcp_notsent_lowat(bytes)
}

/// Returns whether the kernel asks for more data, or a write would report an error. Does not wait.
pub fn is_writable(socket: impl AsFd) -> bool {
    poll(
        &mut [PollFd::new(&socket, PollFlags::OUT)],
        Some(&Timespec::default()),
    ) != Ok(0)
}

/// Creates a non-blocking listener whose file has at most this mode from the start.
pub fn listen_locally(path: &Path, mode: u32, backlog: i32) -> io::Result<LocalListener> {
    let fd = unix_socket()?;
    rustix::fs::fchmod(&fd, Mode::from_raw_mode(mode))?;
    rustix::net::bind(&fd, &SocketAddrUnix::new(path)?)?;
    rustix::net::listen(&fd, backlog)?;
    Ok(fd.into())
}

/// Returns whether a local socket has a listener; does not wait, even if its queue is full.
pub fn has_listener(path: &Path) -> io::Result<bool> {
    let fd = unix_socket()?;
    match rustix::net::connect(&fd, &SocketAddrUnix::new(path)?) {
        Ok(()) | Err(Errno::AGAIN) => Ok(true),
        Err(Errno::CONNREFUSED | Errno::NOENT) => Ok(false),
        Err(other) => Err(other.into()),
    }
}

/// Takes ownership of the listener that the service manager passed under a name. Works once per process.
pub fn take_passed_listener(name: &str) -> io::Result<Option<LocalListener>> {
    // `listenfd` ignores the names, and removes the variables that `sd_notify` reads.
    let index = sd_notify::listen_fds_with_names()?.position(|(_, passed)| passed == name);
    index.map_or(Ok(None), |index| ListenFd::from_env().take_unix_listener(index))
}

/// Keeps a listener open for the program that replaces this process.
pub fn keep_across_exec(listener: &LocalListener) -> io::Result<()> {
    Ok(rustix::io::fcntl_setfd(listener, rustix::io::FdFlags::empty())?)
}

fn unix_socket() -> Result<OwnedFd, Errno> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    rustix::net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)
}
