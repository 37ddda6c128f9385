//! Tracks the sockets under libp2p's connections, so that a dead connection can be aborted.
//!
//! libp2p closes a connection only after its send queue has drained. If the peer has stopped reading, that
//! never happens and it still counts as connected. An aborted socket fails on its next use, and so does every
//! layer above it.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::Context;

use futures::task::AtomicWaker;

/// The ends of all lines, until these are dropped.
#[derive(Debug, Clone, Default)]
pub(super) struct Sockets(Arc<Mutex<Vec<Socket>>>);

#[derive(Debug)]
struct Socket {
    local: IpAddr,
    remote: SocketAddr,
    cut: Weak<Cut>,
}

/// Whether a line was cut. The line holds it.
#[derive(Debug, Default)]
pub(super) struct Cut {
    is_cut: AtomicBool,
    /// Both directions are polled by the task of the connection.
    waker: AtomicWaker,
}

impl Sockets {
    /// Tracks a connection by its local and remote address.
    pub(super) fn add(&self, (local, remote): (SocketAddr, SocketAddr), cut: &Arc<Cut>) {
        let mut sockets = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        sockets.retain(|socket| socket.cut.strong_count() > 0);
        sockets.push(Socket {
            local: local.ip().to_canonical(),
            remote,
            cut: Arc::downgrade(cut),
        });
    }

    /// Returns the number of open connections.
    pub(super) fn count(&self) -> usize {
        let sockets = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        sockets
            .iter()
            .filter(|socket| socket.cut.strong_count() > 0)
            .count()
    }

    /// Ends all lines from an address of this machine.
    pub(super) fn cut_from(&self, local: IpAddr) {
        self.cut(|socket| socket.local == local);
    }

    /// Ends the lines with this other end.
    pub(super) fn cut_to(&self, remote: SocketAddr) {
        self.cut(|socket| socket.remote == remote);
    }

    fn cut(&self, is_dead: impl Fn(&Socket) -> bool) {
        let sockets = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let dead = sockets.iter().filter(|socket| is_dead(socket));
        dead.filter_map(|socket| socket.cut.upgrade())
            .for_each(|cut| cut.cut());
    }
}

impl Cut {
    pub(super) fn cut(&self) {
        self.is_cut.store(true, Ordering::Release);
        self.waker.wake();
    }

    /// Fails if the line was cut, and otherwise has the task woken when it is.
    pub(super) fn check(&self, cx: &Context<'_>) -> io::Result<()> {
        self.waker.register(cx.waker());
        if self.is_cut.load(Ordering::Acquire) {
            return Err(io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "The connection was lost",
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closed_lines_are_forgotten() {
        let sockets = Sockets::default();
        let end: SocketAddr = "127.0.0.1:22010".parse().unwrap();
        for _ in 0..5 {
            sockets.add((end, end), &Arc::default());
        }
        assert_eq!(sockets.0.lock().unwrap().len(), 1);
    }
}
