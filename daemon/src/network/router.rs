//! Port mapping with PCP or NAT-PMP.
//!
//! A mapping lasts a few minutes and is renewed well before it expires. This detects a new public address or
//! a new router, and a mapping left by a crash expires by itself. The device uses the same nonce after a
//! restart, so that the router recognises it.

mod messages;
mod route;

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use self::messages::{ADDRESS_WISH, Lease, MAX_MESSAGE, ROUTER_PORT, Wish, read_address};
pub(super) use self::messages::{Nonce, Refusal};

/// How long the router is to forward the port.
const LIFETIME: Duration = Duration::from_secs(600);
/// The router is asked again when half of the time that it granted is over, within these limits.
const SHORTEST_PAUSE: Duration = Duration::from_secs(10);
const LONGEST_PAUSE: Duration = Duration::from_secs(300);
/// The same after it has not done as asked.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_secs(60);
/// How long each repetition of a request waits for the answer, as NAT-PMP has it: most answer at once, and some never.
const PATIENCE: [Duration; 4] = [
    Duration::from_millis(250),
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_secs(2),
];
/// How long the end of the daemon may wait for the router.
const FAREWELL: Duration = Duration::from_secs(1);

/// Where the router lets connections in, or why it does not.
pub(super) type Answer = Result<SocketAddrV4, Refusal>;
type Addresses = BTreeSet<SocketAddrV4>;

/// The task that keeps a way in open.
#[derive(Debug)]
pub(super) struct Router {
    /// Without it the task ends.
    listening: watch::Sender<Addresses>,
    answers: watch::Receiver<Option<Answer>>,
    task: JoinHandle<()>,
}

impl Router {
    /// Needs a running tokio runtime. The router is asked when it is known where this device listens.
    pub(super) fn start(nonce: Nonce) -> Self {
        let find = || Some(SocketAddrV4::new(route::default_router()?, ROUTER_PORT));
        Self::start_with(nonce, find)
    }

    fn start_with(nonce: Nonce, find: impl Fn() -> Option<SocketAddrV4> + Send + 'static) -> Self {
        let (listening, addresses) = watch::channel(Addresses::new());
        let (sender, answers) = watch::channel(None);
        let client = Client {
            nonce,
            answers: sender,
            held: None,
        };
        let task = tokio::spawn(client.run(find, addresses));
        Self {
            listening,
            answers,
            task,
        }
    }

    /// Where this device accepts connections.
    pub(super) const fn listening(&self) -> &watch::Sender<Addresses> {
        &self.listening
    }

    /// Waits until the router's answer is another one than before.
    ///
    /// # Cancel safety
    /// Nothing is lost.
    pub(super) async fn answer(&mut self) -> Answer {
        while self.answers.changed().await.is_ok() {
            if let Some(answer) = *self.answers.borrow_and_update() {
                return answer;
            }
        }
        std::future::pending().await
    }

    /// Has the router forward the port no more.
    pub(super) async fn close(self) {
        drop(self.listening);
        if self.task.await.is_err() {
            tracing::debug!("The port mapping task failed");
        }
    }
}

/// Returns what is the same in each run, for a router lets only the one who asked for a mapping change it, and what nobody else
/// knows.
pub(super) fn nonce_of(secret: &[u8; 32]) -> Nonce {
    let key = blake3::derive_key("p2p-sync 2026 nonce for port mappings", secret);
    std::array::from_fn(|at| key[at])
}

struct Client {
    nonce: Nonce,
    answers: watch::Sender<Option<Answer>>,
    held: Option<Held>,
}

/// What the router has granted.
struct Held {
    line: Line,
    protocol: Protocol,
    port: u16,
    until: Instant,
}

#[derive(Debug, Clone, Copy)]
enum Protocol {
    Pcp,
    NatPmp,
}

impl Client {
    async fn run(
        mut self,
        find: impl Fn() -> Option<SocketAddrV4>,
        mut listening: watch::Receiver<Addresses>,
    ) {
        loop {
            let addresses = listening.borrow_and_update().clone();
            let router = find();
            let round = async {
                if addresses.is_empty() {
                    std::future::pending::<()>().await;
                }
                sleep(self.ask(router, &addresses).await).await;
            };
            tokio::select! {
                () = round => {}
                changed = listening.changed() => if changed.is_err() { break },
            }
        }
        if let Some(held) = self.held {
            held.give_back().await;
        }
    }

    /// Asks once, and returns how long to wait before the next time.
    async fn ask(&mut self, router: Option<SocketAddrV4>, listening: &Addresses) -> Duration {
        let port = self.held.as_ref().map(|held| held.port);
        let line = match router {
            Some(router) => Line::open(router, listening, self.nonce, port).await,
            None => None,
        };
        let Some(line) = line else {
            self.refused(Refusal::NoRouter);
            return PAUSE_AFTER_REFUSAL;
        };
        // After a move, what another router granted is worth nothing.
        self.held.take_if(|held| !held.line.is_same(&line));
        match line.ask().await {
            Ok((protocol, lease)) => {
                self.held = Some(Held {
                    line,
                    protocol,
                    port: lease.external.port(),
                    until: Instant::now() + lease.lifetime,
                });
                self.answered(Ok(lease.external));
                (lease.lifetime / 2).clamp(SHORTEST_PAUSE, LONGEST_PAUSE)
            }
            Err(refusal) => {
                let is_still_open = self.held.as_ref().is_some_and(|held| Instant::now() < held.until);
                if refusal != Refusal::Silent || !is_still_open {
                    self.refused(refusal);
                }
                PAUSE_AFTER_REFUSAL
            }
        }
    }

    fn refused(&mut self, refusal: Refusal) {
        self.held = None;
        self.answered(Err(refusal));
    }

    fn answered(&self, answer: Answer) {
        self.answers.send_if_modified(|known| {
            let is_news = *known != Some(answer);
            *known = Some(answer);
            is_news
        });
    }
}

impl Held {
    async fn give_back(mut self) {
        self.line.wish.lifetime = Duration::ZERO;
        self.line.wish.port = 0;
        let ended = timeout(FAREWELL, async {
            match self.protocol {
                Protocol::Pcp => self.line.ask_by_pcp().await.map(drop),
                Protocol::NatPmp => self.line.map_by_nat_pmp().await.map(drop),
            }
        });
        if !matches!(ended.await, Ok(Ok(()))) {
            tracing::debug!("The router did not confirm removal of the port mapping");
        }
    }
}

/// A wish, and a socket that exchanges messages with the router alone.
struct Line {
    socket: UdpSocket,
    router: SocketAddrV4,
    wish: Wish,
}

impl Line {
    /// Returns `None` if this device does not listen where the router could reach it.
    async fn open(
        router: SocketAddrV4,
        listening: &Addresses,
        nonce: Nonce,
        port: Option<u16>,
    ) -> Option<Self> {
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await.ok()?;
        socket.connect(router).await.ok()?;
        let SocketAddr::V4(here) = socket.local_addr().ok()? else {
            return None;
        };
        let listening = *listening.iter().find(|address| address.ip() == here.ip())?;
        let wish = Wish {
            nonce,
            listening,
            port: port.unwrap_or(listening.port()),
            lifetime: LIFETIME,
        };
        Some(Self { socket, router, wish })
    }

    fn is_same(&self, other: &Self) -> bool {
        (self.router, self.wish.listening) == (other.router, other.wish.listening)
    }

    async fn ask(&self) -> Result<(Protocol, Lease), Refusal> {
        let (protocol, lease) = match self.ask_by_pcp().await {
            Ok(lease) => (Protocol::Pcp, lease),
            // Not all that know only the older protocol say so, and some that know both give their reasons in that one.
            Err(refusal) => match self.ask_by_nat_pmp().await {
                Ok(lease) => (Protocol::NatPmp, lease),
                Err(Refusal::Version | Refusal::Silent) => return Err(refusal),
                Err(reason) => return Err(reason),
            },
        };
        // What a router says that has no connection itself.
        if lease.external.ip().is_unspecified() || lease.external.port() == 0 {
            return Err(Refusal::NoAddress);
        }
        Ok((protocol, lease))
    }

    async fn ask_by_pcp(&self) -> Result<Lease, Refusal> {
        let read = |bytes: &[u8]| self.wish.read_pcp(bytes);
        self.exchange(&self.wish.to_pcp(), read).await
    }

    async fn ask_by_nat_pmp(&self) -> Result<Lease, Refusal> {
        let address = self.exchange(&ADDRESS_WISH, read_address).await?;
        let (port, lifetime) = self.map_by_nat_pmp().await?;
        Ok(Lease {
            external: SocketAddrV4::new(address, port),
            lifetime,
        })
    }

    async fn map_by_nat_pmp(&self) -> Result<(u16, Duration), Refusal> {
        let read = |bytes: &[u8]| self.wish.read_nat_pmp(bytes);
        self.exchange(&self.wish.to_nat_pmp(), read).await
    }

    async fn exchange<T>(
        &self,
        request: &[u8],
        read: impl Fn(&[u8]) -> Option<Result<T, Refusal>>,
    ) -> Result<T, Refusal> {
        for patience in PATIENCE {
            let answer = async {
                self.socket.send(request).await?;
                let mut buffer = [0; MAX_MESSAGE];
                loop {
                    let length = self.socket.recv(&mut buffer).await?;
                    if let Some(answer) = read(&buffer[..length]) {
                        return Ok::<_, std::io::Error>(answer);
                    }
                }
            };
            match timeout(patience, answer).await {
                Ok(Ok(answer)) => return answer,
                // Most often the router has said that nobody listens there.
                Ok(Err(_)) => return Err(Refusal::Silent),
                Err(_elapsed) => {}
            }
        }
        Err(Refusal::Silent)
    }
}

#[cfg(test)]
mod tests;
