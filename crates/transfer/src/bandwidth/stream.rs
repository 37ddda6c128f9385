//! A rate-limited stream.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};

use futures::{AsyncRead, AsyncWrite};
use tokio::time::Sleep;

use super::limiter::Member;
use super::settings::{Both, Direction};

/// See the module.
#[derive(Debug)]
pub struct Limited<S> {
    stream: S,
    member: Member,
    credit: Both<Credit>,
    counters: Option<Arc<Both<AtomicU64>>>,
}

/// Bytes that are paid for.
#[derive(Debug, Default)]
struct Credit {
    bytes: usize,
    /// From when on they may pass, if they have to wait.
    wait: Option<Pin<Box<Sleep>>>,
}

impl<S> Limited<S> {
    pub(super) fn new(stream: S, member: Member) -> Self {
        Self {
            stream,
            member,
            credit: Both::default(),
            counters: None,
        }
    }

    /// Adds the bytes that pass to these counters.
    #[must_use]
    pub fn counted(mut self, counters: Arc<Both<AtomicU64>>) -> Self {
        self.counters = Some(counters);
        self
    }

    /// Waits until bytes may pass, and returns how many.
    fn poll_turn(&mut self, direction: Direction, cx: &mut Context<'_>) -> Poll<usize> {
        if !self.member.is_limited(direction) {
            return Poll::Ready(usize::MAX);
        }
        let credit = &mut self.credit[direction];
        if credit.bytes == 0 {
            let (bytes, at) = self.member.next(direction);
            credit.bytes = bytes;
            credit.wait = (at > tokio::time::Instant::now()).then(|| Box::pin(tokio::time::sleep_until(at)));
        }
        if let Some(wait) = &mut credit.wait {
            ready!(wait.as_mut().poll(cx));
            credit.wait = None;
        }
        Poll::Ready(credit.bytes)
    }

    fn passed(&mut self, direction: Direction, bytes: usize) {
        let credit = &mut self.credit[direction];
        credit.bytes = credit.bytes.saturating_sub(bytes);
        if let Some(counters) = &self.counters {
            counters[direction].fetch_add(bytes as u64, Ordering::Relaxed);
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Limited<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        let most = ready!(this.poll_turn(Direction::Download, cx)).min(buf.len());
        let read = ready!(Pin::new(&mut this.stream).poll_read(cx, &mut buf[..most]));
        if let Ok(count) = &read {
            this.passed(Direction::Download, *count);
        }
        Poll::Ready(read)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Limited<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        let most = ready!(this.poll_turn(Direction::Upload, cx)).min(buf.len());
        let written = ready!(Pin::new(&mut this.stream).poll_write(cx, &buf[..most]));
        if let Ok(count) = &written {
            this.passed(Direction::Upload, *count);
        }
        Poll::Ready(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::{AsyncReadExt, AsyncWriteExt};
    use p2p_sync_core::ids::DeviceId;
    use tokio_util::compat::TokioAsyncReadCompatExt;

    use super::super::{Choice, Limiter, Limits, Rule, Whom};
    use super::*;

    const DEVICE: DeviceId = DeviceId::new([1; 32]);

    fn rule(text: &str) -> Option<Rule> {
        Some(Rule::parse(text).unwrap())
    }

    #[tokio::test]
    async fn all_bytes_pass_in_order_both_ways_and_a_limit_that_ends_holds_nobody_up() {
        let dir = tempfile::tempdir().unwrap();
        let mut limits = Limits::default();
        limits.all.upload = rule("50MB/s");
        limits.each.download = rule("50MB/s");
        let limiter = Limiter::new(dir.path(), limits);
        let (near, far) = tokio::io::duplex(100_000);
        let mut near = limiter.limit(DEVICE, false, near.compat());
        let (mut far, mut sink) = far.compat().split();
        let sent: Vec<u8> = (0..3_000_000_u32).map(|n| (n % 251) as u8).collect();
        let (mut received, mut returned) = (vec![0; sent.len()], vec![0; sent.len()]);
        let echo = async {
            far.read_exact(&mut received).await.unwrap();
            // At this speed the way back would take a minute.
            limiter
                .choose(vec![Choice::Rule(Whom::All, Direction::Download, rule("50kB/s"))])
                .unwrap();
            sink.write_all(&received[..1000]).await.unwrap();
            limiter.choose(vec![Choice::Reset]).unwrap();
            sink.write_all(&received[1000..]).await.unwrap();
        };
        let exchange = async {
            near.write_all(&sent).await.unwrap();
            near.read_exact(&mut returned).await.unwrap();
        };
        tokio::join!(echo, exchange);
        assert!(received == sent && returned == sent);
    }

    #[test]
    fn a_choice_is_there_after_a_restart_and_one_that_cannot_be_kept_changes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let limiter = || Limiter::new(dir.path(), Limits::default());
        let (first, chosen) = (
            limiter(),
            Choice::Rule(Whom::Device(DEVICE), Direction::Upload, rule("1MB/s")),
        );
        first.choose(vec![chosen]).unwrap();
        let report = first.report(&[DEVICE]);
        assert!(first.now().of_devices && report.devices.len() == 1);
        assert_eq!(limiter().report(&[DEVICE]), report);
        std::fs::write(dir.path().join("limits"), "damaged").unwrap();
        assert!(!limiter().now().of_devices);
        drop(std::fs::remove_dir_all(dir.path()));
        assert!(first.choose(vec![Choice::Reset]).is_err());
        assert_eq!(first.report(&[DEVICE]), report);
    }
}
