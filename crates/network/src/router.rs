//! Port mapping with PCP, NAT-PMP or UPnP, tried in this order.
//!
//! Only the address that faces the default gateway is mapped. The mapping is requested again every minute, whenever the listen
//! addresses change, and when the router announces a restart or a new address. Each request recreates a lost mapping, so the
//! router's epoch need not be tracked. A mapping left by a crash expires by itself.

mod announcements;
mod messages;
mod upnp;

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use self::announcements::Announcements;
pub(super) use self::messages::Refusal;
use self::messages::{
    ADDRESS_WISH, Lease, MAX_MESSAGE, Nonce, ROUTER_PORT, Wish, pcp_error_lifetime, read_address,
};
use self::upnp::Gateway;

/// How long the router is to forward the port.
const LIFETIME: Duration = Duration::from_secs(600);
/// A mapping is renewed after half its lifetime, within these limits. The upper one bounds the outage after a router restart
/// that was not announced, and is also the delay after a refusal.
const SHORTEST_PAUSE: Duration = Duration::from_secs(10);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// The interval for checking the routing table while there is no router. A route often appears just after its address.
const ROUTE_POLL: Duration = Duration::from_secs(3);
/// The longest time for which a PCP error suppresses PCP requests.
const MAX_ERROR_LIFETIME: Duration = Duration::from_mins(30);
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
    pub(super) fn start(key: NonceKey) -> Self {
        let find = || {
            Some(SocketAddrV4::new(
                p2p_sync_platform::net::default_router()?,
                ROUTER_PORT,
            ))
        };
        Self::start_with(key, find, upnp::SSDP, Announcements::listen())
    }

    fn start_with(
        key: NonceKey,
        find: impl Fn() -> Option<SocketAddrV4> + Send + 'static,
        ssdp: SocketAddrV4,
        announcements: Announcements,
    ) -> Self {
        let (listening, addresses) = watch::channel(Addresses::new());
        let (sender, answers) = watch::channel(None);
        let client = Client {
            key,
            ssdp,
            answers: sender,
            held: None,
            pcp_error: None,
        };
        let task = tokio::spawn(client.run(find, addresses, announcements));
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

/// The secret from which PCP nonces are derived.
#[derive(Clone, Copy)]
pub(super) struct NonceKey([u8; 32]);

impl NonceKey {
    pub(super) fn derive(secret: &[u8; 32]) -> Self {
        Self(blake3::derive_key(
            "p2p-sync 2026 nonce for port mappings",
            secret,
        ))
    }

    /// A router accepts changes to a mapping only with the nonce that created it, so the nonce must survive a crash. It depends
    /// on both addresses so that one router does not learn the nonce for another.
    fn nonce(&self, router: SocketAddrV4, listening: SocketAddrV4) -> Nonce {
        let addresses = [router.ip().octets(), listening.ip().octets()];
        let hash = blake3::keyed_hash(&self.0, addresses.as_flattened());
        std::array::from_fn(|at| hash.as_bytes()[at])
    }
}

struct Client {
    key: NonceKey,
    /// The destination of UPnP searches.
    ssdp: SocketAddrV4,
    answers: watch::Sender<Option<Answer>>,
    held: Option<PortMapping>,
    pcp_error: Option<PcpError>,
}

/// An error that the router will repeat until the given time.
struct PcpError {
    nonce: Nonce,
    refusal: Refusal,
    until: Instant,
}

/// What the router has granted.
struct PortMapping {
    line: RouterSocket,
    protocol: Protocol,
    port: u16,
    until: Instant,
}

#[derive(Debug)]
enum Protocol {
    Pcp,
    NatPmp,
    Upnp(Box<Gateway>),
}

impl Client {
    async fn run(
        mut self,
        find: impl Fn() -> Option<SocketAddrV4>,
        mut listening: watch::Receiver<Addresses>,
        announcements: Announcements,
    ) {
        loop {
            let addresses = listening.borrow_and_update().clone();
            let router = find();
            let round = async {
                if addresses.is_empty() && self.held.is_none() {
                    std::future::pending::<()>().await;
                }
                let pause = self.ask(router, &addresses).await;
                tokio::select! {
                    () = sleep(pause) => {}
                    () = announcements.next(router) => self.pcp_error = None,
                }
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
        let line = match router {
            Some(router) => RouterSocket::open(router, listening, self.key).await,
            None => None,
        };
        let Some(mut line) = line else {
            self.refused(Refusal::NoRouter);
            return ROUTE_POLL;
        };
        match &self.held {
            Some(held) if held.line.is_same(&line) => line.wish.port = held.port,
            // The mapping belongs to another router or address.
            Some(_) => self.refused(Refusal::NoRouter),
            None => {}
        }
        match self.map(&line).await.and_then(with_public_address) {
            Ok((protocol, lease)) => {
                self.held = Some(PortMapping {
                    line,
                    protocol,
                    port: lease.external.port(),
                    until: Instant::now() + lease.lifetime.min(LIFETIME),
                });
                self.answered(Ok(lease.external));
                (lease.lifetime / 2).clamp(SHORTEST_PAUSE, LONGEST_PAUSE)
            }
            Err(refusal) => {
                let is_still_open = self.held.as_ref().is_some_and(|held| Instant::now() < held.until);
                if refusal == Refusal::Silent && is_still_open {
                    // The router may be restarting.
                    return SHORTEST_PAUSE;
                }
                self.refused(refusal);
                LONGEST_PAUSE
            }
        }
    }

    /// Tries all protocols. Of several errors it returns the last that gives a reason.
    async fn map(&mut self, line: &RouterSocket) -> Result<(Protocol, Lease), Refusal> {
        // If this fails, the search below finds the new control URL that many routers have after a restart.
        if let Some(Protocol::Upnp(gateway)) = self.held.as_ref().map(|held| &held.protocol)
            && let Ok(lease) = gateway.map(&line.wish).await
        {
            return Ok((Protocol::Upnp(gateway.clone()), lease));
        }
        let pcp = match self.map_by_pcp(line).await {
            Ok(lease) => return Ok((Protocol::Pcp, lease)),
            Err(refusal) => refusal,
        };
        let nat_pmp = match line.ask_by_nat_pmp().await {
            Ok(lease) => return Ok((Protocol::NatPmp, lease)),
            Err(refusal) => refusal,
        };
        let upnp = match Gateway::search(*line.wish.listening.ip(), self.ssdp).await {
            Some(gateway) => match gateway.map(&line.wish).await {
                Ok(lease) => return Ok((Protocol::Upnp(Box::new(gateway)), lease)),
                Err(refusal) => refusal,
            },
            None => Refusal::Silent,
        };
        let has_reason = |refusal: &Refusal| !matches!(refusal, Refusal::Version | Refusal::Silent);
        Err([upnp, nat_pmp].into_iter().find(has_reason).unwrap_or(pcp))
    }

    async fn map_by_pcp(&mut self, line: &RouterSocket) -> Result<Lease, Refusal> {
        let nonce = line.wish.nonce;
        if let Some(error) = &self.pcp_error
            && error.nonce == nonce
            && Instant::now() < error.until
        {
            return Err(error.refusal);
        }
        let (result, error_lifetime) = line.ask_by_pcp().await?;
        self.pcp_error = result.err().map(|refusal| PcpError {
            nonce,
            refusal,
            until: Instant::now() + error_lifetime.min(MAX_ERROR_LIFETIME),
        });
        result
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

/// A router without an Internet connection grants mappings at the address 0.0.0.0.
fn with_public_address((protocol, lease): (Protocol, Lease)) -> Result<(Protocol, Lease), Refusal> {
    if lease.external.ip().is_unspecified() || lease.external.port() == 0 {
        return Err(Refusal::NoAddress);
    }
    Ok((protocol, lease))
}

impl PortMapping {
    async fn give_back(mut self) {
        self.line.wish.lifetime = Duration::ZERO;
        self.line.wish.port = 0;
        let ended = timeout(FAREWELL, async {
            match &self.protocol {
                Protocol::Upnp(gateway) => gateway.unmap(self.port).await,
                Protocol::Pcp => self.line.ask_by_pcp().await?.0.map(drop),
                Protocol::NatPmp => self.line.map_by_nat_pmp().await.map(drop),
            }
        });
        if !matches!(ended.await, Ok(Ok(()))) {
            tracing::debug!("The router did not confirm removal of the port mapping");
        }
    }
}

/// A wish, and a socket that exchanges messages with the router alone.
struct RouterSocket {
    socket: UdpSocket,
    router: SocketAddrV4,
    wish: Wish,
}

impl RouterSocket {
    /// Returns `None` if this device does not listen where the router could reach it.
    async fn open(router: SocketAddrV4, listening: &Addresses, key: NonceKey) -> Option<Self> {
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await.ok()?;
        socket.connect(router).await.ok()?;
        let SocketAddr::V4(here) = socket.local_addr().ok()? else {
            return None;
        };
        let listening = *listening.iter().find(|address| address.ip() == here.ip())?;
        let wish = Wish {
            nonce: key.nonce(router, listening),
            listening,
            port: listening.port(),
            lifetime: LIFETIME,
        };
        Some(Self { socket, router, wish })
    }

    fn is_same(&self, other: &Self) -> bool {
        (self.router, self.wish.listening) == (other.router, other.wish.listening)
    }

    /// Returns the router's response and, for an error, how long it stays valid.
    async fn ask_by_pcp(&self) -> Result<(Result<Lease, Refusal>, Duration), Refusal> {
        let read = |bytes: &[u8]| Some(Ok((self.wish.read_pcp(bytes)?, pcp_error_lifetime(bytes))));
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
