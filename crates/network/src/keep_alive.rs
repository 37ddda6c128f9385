//! Sends a connection's probes when its [`Pulse`](super::pulse::Pulse) asks for them.
//!
//! A probe is an empty stream that is closed at once. Every libp2p peer answers by closing its end, so it needs no
//! further protocol. libp2p's ping has one fixed interval for all connections.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{AsyncRead, AsyncWrite};
use tokio::time::Instant;
use yamux::{Connection, ConnectionError};

use super::line::Alarm;
use super::pulse::{SharedPulse, idle_interval};
use super::sockets::Sockets;

#[derive(Debug)]
pub(super) struct KeepAlive {
    pub(super) pulse: SharedPulse,
    /// The folder's connections, whose number determines the idle interval.
    pub(super) sockets: Sockets,
    is_dialer: bool,
    idle: Duration,
    alarm: Alarm,
}

impl KeepAlive {
    pub(super) fn new(pulse: SharedPulse, is_dialer: bool) -> Self {
        Self {
            pulse,
            sockets: Sockets::default(),
            is_dialer,
            idle: idle_interval(0, is_dialer),
            alarm: Alarm::default(),
        }
    }

    /// Queues a probe if one is due. Polling the connection sends it.
    pub(super) fn probe<C: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        connection: &mut Connection<C>,
        cx: &mut Context<'_>,
    ) -> Result<(), ConnectionError> {
        if !self
            .pulse
            .lock()
            .take_probe(self.idle, cx.waker(), Instant::now())
        {
            return Ok(());
        }
        self.idle = idle_interval(self.sockets.count(), self.is_dialer);
        // No stream opens while hundreds are unacknowledged; these serve as probes.
        if let Poll::Ready(mut stream) = connection.poll_new_outbound(cx)? {
            // A new stream has room for both frames.
            let _opened = Pin::new(&mut stream).poll_write(cx, &[]);
            let _closed = Pin::new(&mut stream).poll_close(cx);
        }
        Ok(())
    }

    /// Wakes the task for the next call of [`Self::probe`].
    pub(super) fn schedule(&mut self, cx: &mut Context<'_>) {
        let at = self.pulse.lock().next_check(self.idle);
        if self.alarm.poll_at(at, cx).is_ready() {
            cx.waker().wake_by_ref();
        }
    }
}
