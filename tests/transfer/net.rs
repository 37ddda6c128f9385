//! Connects devices by in-memory streams with configurable speed and failures.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use p2p_sync_core::ids::{ContentHash, DeviceId};
use p2p_sync_daemon_transfer::{BoxStream, OpenError, Provider, StreamSource};
use p2p_sync_sim::rng::Rng;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream};
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tokio_util::compat::TokioAsyncReadCompatExt;

use crate::index::lock;
use crate::version::Version;

/// Bytes that are on their way on one stream.
const IN_FLIGHT: usize = 64 << 10;

/// All that the devices share.
#[derive(Debug)]
pub(crate) struct Net {
    state: Mutex<State>,
    /// Says that somebody came, went, or has another version.
    news: watch::Sender<()>,
    /// Bytes of answers that all streams have carried.
    carried: watch::Sender<u64>,
}

#[derive(Debug)]
struct State {
    rng: Rng,
    /// Whether streams fail by themselves.
    is_faulty: bool,
    /// What the author has published last, and who it is.
    latest: Option<Arc<Version>>,
    author: Option<DeviceId>,
    ports: BTreeMap<DeviceId, Port>,
    streams: Vec<(DeviceId, DeviceId, AbortHandle)>,
}

/// A device that is connected.
#[derive(Debug, Clone)]
pub(crate) struct Port {
    /// Another one each time that the device starts.
    pub(crate) run: u64,
    provider: Provider,
    uplink: Arc<Uplink>,
    /// What it said to have.
    pub(crate) has: Option<ContentHash>,
    is_busy: bool,
    /// Whether it sends wrong bytes now and then.
    lies: bool,
    /// Whether it ever may have.
    pub(crate) lied: bool,
}

/// What all streams from one device share.
#[derive(Debug)]
struct Uplink {
    bytes_a_second: u64,
    free_at: Mutex<Instant>,
    carried: watch::Sender<u64>,
}

impl Uplink {
    async fn pass(&self, bytes: usize) {
        let now = Instant::now();
        let at = {
            let mut free_at = lock(&self.free_at);
            let takes = Duration::from_secs_f64(bytes as f64 / self.bytes_a_second as f64);
            *free_at = (*free_at).max(now) + takes;
            *free_at
        };
        // Shorter times than a timer's pass together.
        if at > now + Duration::from_millis(2) {
            tokio::time::sleep_until(at).await;
        }
        self.carried.send_modify(|carried| *carried += bytes as u64);
    }
}

/// What becomes of a stream after so many bytes.
#[derive(Debug, Clone, Copy)]
enum Fate {
    Lasts,
    Ends(usize),
    Stalls(usize),
    Lies(usize),
}

impl Fate {
    fn draw(rng: &mut Rng, lies: bool) -> Self {
        let at = rng.index(4 << 20);
        match rng.below(100) {
            0..50 if lies => Self::Lies(at),
            50..75 => Self::Ends(at),
            75..80 => Self::Stalls(at),
            _ => Self::Lasts,
        }
    }
}

impl Net {
    pub(crate) fn new(rng: Rng, is_faulty: bool) -> Arc<Self> {
        let state = State {
            rng,
            is_faulty,
            latest: None,
            author: None,
            ports: BTreeMap::new(),
            streams: Vec::new(),
        };
        Arc::new(Self {
            state: Mutex::new(state),
            news: watch::Sender::default(),
            carried: watch::Sender::default(),
        })
    }

    pub(crate) fn news(&self) -> watch::Receiver<()> {
        self.news.subscribe()
    }

    /// Waits until so many more bytes were carried.
    pub(crate) async fn carry(&self, bytes: u64) {
        let mut carried = self.carried.subscribe();
        let until = *carried.borrow() + bytes;
        // The sender is here, so this cannot fail.
        let _ = carried.wait_for(|carried| *carried >= until).await;
    }

    pub(crate) fn latest(&self) -> Option<Arc<Version>> {
        lock(&self.state).latest.clone()
    }

    /// Returns the connected devices, and the author.
    pub(crate) fn connected(&self) -> (BTreeMap<DeviceId, Port>, Option<DeviceId>) {
        let state = lock(&self.state);
        (state.ports.clone(), state.author)
    }

    pub(crate) fn connect(&self, device: DeviceId, run: u64, provider: Provider, rate: u64, lies: bool) {
        let port = Port {
            run,
            provider,
            uplink: Arc::new(Uplink {
                bytes_a_second: rate,
                free_at: Mutex::new(Instant::now()),
                carried: self.carried.clone(),
            }),
            has: None,
            is_busy: false,
            lies,
            lied: lies,
        };
        lock(&self.state).ports.insert(device, port);
        self.news.send_replace(());
    }

    pub(crate) fn disconnect(&self, device: DeviceId) {
        lock(&self.state).ports.remove(&device);
        self.cut(device);
        self.news.send_replace(());
    }

    /// Ends all streams to and from a device.
    pub(crate) fn cut(&self, device: DeviceId) {
        lock(&self.state).streams.retain(|(from, to, stream)| {
            let is_its = *from == device || *to == device;
            if is_its {
                stream.abort();
            }
            !is_its && !stream.is_finished()
        });
    }

    pub(crate) fn set_busy(&self, device: DeviceId, is_busy: bool) {
        if let Some(port) = lock(&self.state).ports.get_mut(&device) {
            port.is_busy = is_busy;
        }
    }

    pub(crate) fn publish(&self, author: DeviceId, version: &Arc<Version>) {
        let mut state = lock(&self.state);
        state.latest = Some(Arc::clone(version));
        state.author = Some(author);
        drop(state);
        self.tell(author, version.content());
    }

    /// Has all know that a device has a content.
    pub(crate) fn tell(&self, device: DeviceId, content: ContentHash) {
        if let Some(port) = lock(&self.state).ports.get_mut(&device) {
            port.has = Some(content);
        }
        self.news.send_replace(());
    }

    /// Ends all faults; streams that were to fail do so now.
    pub(crate) fn heal(&self) {
        let mut state = lock(&self.state);
        state.is_faulty = false;
        for port in state.ports.values_mut() {
            (port.is_busy, port.lies) = (false, false);
        }
        state.streams.drain(..).for_each(|(.., stream)| stream.abort());
        drop(state);
        self.news.send_replace(());
    }

    fn open(&self, from: DeviceId, to: DeviceId) -> Result<BoxStream, OpenError> {
        let mut state = lock(&self.state);
        let state = &mut *state;
        if !state.ports.contains_key(&from) {
            return Err(OpenError::NotConnected);
        }
        let port = state.ports.get(&to).ok_or(OpenError::NotConnected)?.clone();
        if port.is_busy {
            return Err(OpenError::Failed(io::ErrorKind::ConnectionRefused.into()));
        }
        let fate = if state.is_faulty {
            Fate::draw(&mut state.rng, port.lies)
        } else {
            Fate::Lasts
        };
        let (near, near_end) = tokio::io::duplex(IN_FLIGHT);
        let (far_end, far) = tokio::io::duplex(IN_FLIGHT);
        let provider = port.provider.clone();
        let serving = async move { provider.serve(from, far.compat()).await };
        let carrying = carry(near_end, far_end, port.uplink, fate);
        let stream = tokio::spawn(async { futures::future::join(serving, carrying).map(drop).await });
        state.streams.push((from, to, stream.abort_handle()));
        Ok(Box::new(near.compat()))
    }
}

/// Carries requests to the provider and answers back, until its fate is fulfilled.
async fn carry(
    requester: DuplexStream,
    provider: DuplexStream,
    uplink: Arc<Uplink>,
    fate: Fate,
) -> io::Result<()> {
    let (requests, answers_out) = tokio::io::split(requester);
    let (answers, requests_out) = tokio::io::split(provider);
    let back = async {
        copy(answers, answers_out, Some(&uplink), fate).await?;
        // The provider is done: so is the stream.
        Err::<(), _>(io::Error::from(io::ErrorKind::BrokenPipe))
    };
    futures::future::try_join(copy(requests, requests_out, None, Fate::Lasts), back)
        .await
        .map(drop)
}

async fn copy(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    uplink: Option<&Uplink>,
    mut fate: Fate,
) -> io::Result<()> {
    let mut buffer = vec![0; IN_FLIGHT];
    let mut passed = 0;
    loop {
        let count = from.read(&mut buffer).await?;
        if count == 0 {
            return to.shutdown().await;
        }
        let mut bytes = &mut buffer[..count];
        let reached = |at: usize| at.checked_sub(passed).filter(|at| *at < count);
        match fate {
            Fate::Ends(at) if reached(at).is_some() => {
                bytes = &mut bytes[..at - passed];
                to.write_all(bytes).await?;
                return Err(io::ErrorKind::ConnectionReset.into());
            }
            Fate::Stalls(at) if reached(at).is_some() => std::future::pending().await,
            Fate::Lies(at) if reached(at).is_some() => {
                bytes[at - passed] ^= 4;
                fate = Fate::Lasts;
            }
            _ => {}
        }
        if let Some(uplink) = uplink {
            uplink.pass(count).await;
        }
        to.write_all(bytes).await?;
        passed += count;
    }
}

/// Opens streams for one run of a device.
#[derive(Debug)]
pub(crate) struct Opener {
    pub(crate) net: Arc<Net>,
    pub(crate) device: DeviceId,
    pub(crate) is_alive: Arc<AtomicBool>,
}

impl Opener {
    fn stream(&self, to: DeviceId) -> Result<BoxStream, OpenError> {
        if !self.is_alive.load(Ordering::Relaxed) {
            return Err(OpenError::NotConnected);
        }
        self.net.open(self.device, to)
    }
}

impl StreamSource for Opener {
    fn open(&self, device: DeviceId) -> BoxFuture<'_, Result<BoxStream, OpenError>> {
        futures::future::ready(self.stream(device)).boxed()
    }

    fn open_delta(&self, device: DeviceId) -> BoxFuture<'_, Result<BoxStream, OpenError>> {
        futures::future::ready(self.stream(device)).boxed()
    }
}
