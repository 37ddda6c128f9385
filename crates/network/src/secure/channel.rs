//! A TLS-encrypted byte stream.
//!
//! It uses rustls's unbuffered API: the socket is read in large blocks, records are decrypted in place, and
//! all writes up to a flush are sent in one system call.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use rustls::client::UnbufferedClientConnection;
use rustls::pki_types::CertificateDer;
use rustls::server::UnbufferedServerConnection;
use rustls::unbuffered::{
    ConnectionState, EncodeError, EncryptError, InsufficientSizeError, UnbufferedStatus,
};
use rustls::{CommonState, Error};

/// Bytes received and not decrypted yet, at first and at most. One record fits, and one handshake message of the greatest
/// length that rustls takes.
const INCOMING: usize = 20 << 10;
const MAX_INCOMING: usize = 160 << 10;
/// Bytes encrypted at once, and how many may wait for the line before more are taken.
const MAX_WRITE: usize = 64 << 10;

/// An encrypted connection.
pub(crate) struct Channel<C> {
    line: C,
    session: Box<dyn Session>,
    incoming: Window,
    outgoing: Window,
    /// Decrypted, and not read yet: what came while something was written, or more than the reader had room for.
    plain: Window,
    /// The session itself has something to say, such as a new key.
    is_urgent: bool,
    /// The line has not taken all that it was offered. Until it has, nothing more is queued behind that.
    is_blocked: bool,
    /// The other side said that nothing follows.
    is_ended: bool,
    /// This side said so.
    is_closed: bool,
    /// The first error. rustls's unbuffered API does not remember all errors, and would process a bad record again.
    failure: Option<Error>,
}

impl<C> std::fmt::Debug for Channel<C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Channel").finish_non_exhaustive()
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> Channel<C> {
    /// Shakes hands.
    pub(super) async fn open(line: C, session: Box<dyn Session>) -> io::Result<Self> {
        let mut this = Self {
            line,
            session,
            incoming: Window::new(INCOMING),
            outgoing: Window::new(0),
            plain: Window::new(0),
            is_urgent: false,
            is_blocked: false,
            is_ended: false,
            is_closed: false,
            failure: None,
        };
        loop {
            let next = this.advance(Write::Nothing, &mut []);
            if this.is_ended && this.session.state().is_handshaking() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if matches!(next, Ok((Next::Again | Next::Urgent | Next::Ended, _))) {
                continue;
            }
            let sent = this.send().await;
            let (next, _) = next?;
            sent?;
            if next == Next::Ready {
                return Ok(this);
            }
            let count = this.line.read(this.incoming.spare()).await?;
            this.received(count)?;
        }
    }

    async fn send(&mut self) -> io::Result<()> {
        self.line.write_all(self.outgoing.filled()).await?;
        self.outgoing.take(usize::MAX);
        self.line.flush().await
    }

    /// Returns what the other side showed.
    pub(super) fn shown(&self) -> Option<&[CertificateDer<'static>]> {
        self.session.state().peer_certificates()
    }

    /// Returns what encrypts.
    #[cfg(test)]
    pub(super) fn cipher_suite(&self) -> Option<rustls::CipherSuite> {
        self.session
            .state()
            .negotiated_cipher_suite()
            .map(|suite| suite.suite())
    }

    /// Does the next thing that is to be done, and writes when nothing else is. Returns how many decrypted bytes are in
    /// `read`.
    fn advance(&mut self, write: Write<'_>, read: &mut [u8]) -> io::Result<(Next, usize)> {
        let result = match &self.failure {
            Some(error) => Err(error.clone()),
            None => self.step(write, read).inspect_err(|error| self.fail(error)),
        };
        result.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }

    /// Ends the session, and queues the alert for the other side. rustls yields pending output before it looks at input.
    fn fail(&mut self, error: &Error) {
        self.failure = Some(error.clone());
        while self.session.state().wants_write() && self.step(Write::Nothing, &mut []).is_ok() {}
    }

    fn step(&mut self, write: Write<'_>, read: &mut [u8]) -> Result<(Next, usize), Error> {
        let mut step = Step {
            write,
            read,
            count: 0,
            outgoing: &mut self.outgoing,
            plain: &mut self.plain,
        };
        let (taken, next) = self.session.advance(self.incoming.filled(), &mut step);
        let count = step.count;
        self.incoming.take(taken);
        // rustls reports this once, to whichever operation comes first.
        self.is_ended |= matches!(next, Ok(Next::Ended));
        Ok((next?, count))
    }

    fn received(&mut self, count: usize) -> io::Result<()> {
        // Without a word that nothing follows, anybody may have cut the line.
        if count == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.incoming.add(count);
        // More comes at once than there is room for.
        if self.incoming.spare().is_empty() {
            self.incoming.grow(MAX_INCOMING);
        }
        Ok(())
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.is_blocked = true;
        while !self.outgoing.is_empty() {
            let count = ready!(Pin::new(&mut self.line).poll_write(cx, self.outgoing.filled()))?;
            if count == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.outgoing.take(count);
        }
        (self.is_blocked, self.is_urgent) = (false, false);
        Poll::Ready(Ok(()))
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> AsyncRead for Channel<C> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        if !this.plain.is_empty() {
            let from = this.plain.filled();
            let count = from.len().min(buf.len());
            buf[..count].copy_from_slice(&from[..count]);
            this.plain.take(count);
            return Poll::Ready(Ok(count));
        }
        let mut count = 0;
        loop {
            while count < buf.len() {
                let (next, more) = this.advance(Write::Nothing, &mut buf[count..])?;
                count += more;
                match next {
                    Next::Again | Next::Ended => {}
                    Next::Urgent => this.is_urgent = true,
                    Next::Blocked | Next::Ready => break,
                }
            }
            if this.is_urgent {
                let _ = this.poll_send(cx)?;
            }
            if count > 0 || buf.is_empty() || this.is_ended {
                return Poll::Ready(Ok(count));
            }
            let received = ready!(Pin::new(&mut this.line).poll_read(cx, this.incoming.spare()))?;
            this.received(received)?;
        }
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Channel<C> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        if this.is_blocked || this.outgoing.filled().len() >= MAX_WRITE {
            ready!(this.poll_send(cx))?;
        }
        let write = portion(buf);
        loop {
            match this.advance(Write::Bytes(write), &mut [])?.0 {
                Next::Again | Next::Urgent | Next::Ended => {}
                Next::Ready => return Poll::Ready(Ok(write.len())),
                Next::Blocked => return Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
            }
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.line).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        while !this.is_closed {
            let next = this.advance(Write::End, &mut []);
            this.is_closed = !matches!(next, Ok((Next::Again | Next::Urgent | Next::Ended, _)));
        }
        ready!(this.poll_send(cx))?;
        Pin::new(&mut this.line).poll_close(cx)
    }
}

/// Returns the first of these bytes, as many as are encrypted at once.
///
/// rustls copies each record behind a header of five bytes at the beginning of a page. From the beginning of another page, where
/// long frames lie, AMD's Zen 3 takes twenty times as long for that. After one short record the others begin elsewhere.
fn portion(bytes: &[u8]) -> &[u8] {
    const PAGE: usize = 4096;
    const SHORT: usize = 512;
    let is_slow = bytes.len() > PAGE && bytes.as_ptr().addr().is_multiple_of(PAGE);
    &bytes[..bytes.len().min(if is_slow { SHORT } else { MAX_WRITE })]
}

/// Bytes that come in at one end and go out at the other.
#[derive(Default)]
struct Window {
    bytes: Vec<u8>,
    from: usize,
    to: usize,
}

impl Window {
    fn new(len: usize) -> Self {
        Self {
            bytes: vec![0; len],
            from: 0,
            to: 0,
        }
    }

    fn is_empty(&self) -> bool {
        self.from == self.to
    }

    fn filled(&mut self) -> &mut [u8] {
        &mut self.bytes[self.from..self.to]
    }

    /// Forgets the oldest bytes.
    fn take(&mut self, count: usize) {
        self.from += count.min(self.to - self.from);
        if self.from == self.to {
            (self.from, self.to) = (0, 0);
        }
    }

    /// Returns room for more, behind what is here.
    fn spare(&mut self) -> &mut [u8] {
        if self.from > 0 {
            self.bytes.copy_within(self.from..self.to, 0);
            (self.from, self.to) = (0, self.to - self.from);
        }
        &mut self.bytes[self.to..]
    }

    /// Records that so much of the room was filled.
    fn add(&mut self, count: usize) {
        self.to = (self.to + count).min(self.bytes.len());
    }

    /// Makes it as long as this, if it is shorter.
    fn grow(&mut self, len: usize) {
        self.bytes.resize(self.bytes.len().max(len), 0);
    }

    /// Returns room for at least so many bytes.
    fn room(&mut self, count: usize) -> &mut [u8] {
        if self.bytes.len() - self.to < count {
            let here = self.to - self.from;
            self.spare();
            self.grow(here + count);
        }
        &mut self.bytes[self.to..]
    }
}

/// What is to be done next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// Go on.
    Again,
    /// Go on; what was put out must be sent soon.
    Urgent,
    /// Nothing follows from the other side; go on.
    Ended,
    /// The handshake waits for the other side, or both sides have closed.
    Blocked,
    /// What was to be written is encrypted; more can be read when more has come.
    Ready,
}

/// What is to be written.
#[derive(Clone, Copy)]
enum Write<'a> {
    Nothing,
    Bytes(&'a [u8]),
    /// That nothing follows.
    End,
}

/// One side of a connection, as rustls keeps it.
pub(super) trait Session: Send {
    /// Takes the step that comes next; returns how many of the received bytes are done with.
    fn advance(&mut self, incoming: &mut [u8], step: &mut Step<'_>) -> (usize, Result<Next, Error>);

    /// Returns what came of the handshake.
    fn state(&self) -> &CommonState;
}

impl Session for UnbufferedClientConnection {
    fn advance(&mut self, incoming: &mut [u8], step: &mut Step<'_>) -> (usize, Result<Next, Error>) {
        step.take(self.process_tls_records(incoming))
    }

    fn state(&self) -> &CommonState {
        self
    }
}

impl Session for UnbufferedServerConnection {
    fn advance(&mut self, incoming: &mut [u8], step: &mut Step<'_>) -> (usize, Result<Next, Error>) {
        step.take(self.process_tls_records(incoming))
    }

    fn state(&self) -> &CommonState {
        self
    }
}

/// What one step of a session works on.
pub(super) struct Step<'a> {
    write: Write<'a>,
    read: &'a mut [u8],
    count: usize,
    outgoing: &'a mut Window,
    plain: &'a mut Window,
}

impl Step<'_> {
    fn take<D>(&mut self, status: UnbufferedStatus<'_, '_, D>) -> (usize, Result<Next, Error>) {
        let mut taken = status.discard;
        let next = status.state.and_then(|state| match state {
            ConnectionState::ReadTraffic(mut traffic) => {
                while let Some(record) = traffic.next_record() {
                    let record = record?;
                    taken += record.discard;
                    self.deliver(record.payload);
                }
                Ok(Next::Again)
            }
            ConnectionState::EncodeTlsData(mut data) => {
                put(self.outgoing, |room| data.encode(room))?;
                Ok(Next::Urgent)
            }
            ConnectionState::TransmitTlsData(data) => {
                data.done();
                Ok(Next::Again)
            }
            ConnectionState::WriteTraffic(mut traffic) => {
                match self.write {
                    Write::Nothing => {}
                    Write::Bytes(bytes) => put(self.outgoing, |room| traffic.encrypt(bytes, room))?,
                    Write::End => put(self.outgoing, |room| traffic.queue_close_notify(room))?,
                }
                Ok(Next::Ready)
            }
            ConnectionState::PeerClosed => Ok(Next::Ended),
            ConnectionState::BlockedHandshake | ConnectionState::Closed => Ok(Next::Blocked),
            _ => Err(Error::General("Unexpected early data".to_owned())),
        });
        (taken, next)
    }

    fn deliver(&mut self, bytes: &[u8]) {
        // What came first is read first.
        let fits = if self.plain.is_empty() {
            bytes.len().min(self.read.len() - self.count)
        } else {
            0
        };
        self.read[self.count..self.count + fits].copy_from_slice(&bytes[..fits]);
        self.count += fits;
        let rest = &bytes[fits..];
        if !rest.is_empty() {
            self.plain.room(rest.len())[..rest.len()].copy_from_slice(rest);
            self.plain.add(rest.len());
        }
    }
}

/// Has rustls put bytes behind those that go out, with as much room as it needs.
fn put<E: Into<Refused>>(
    outgoing: &mut Window,
    mut write: impl FnMut(&mut [u8]) -> Result<usize, E>,
) -> Result<(), Error> {
    let mut needed = 0;
    loop {
        match write(outgoing.room(needed)).map_err(Into::into) {
            Ok(count) => {
                outgoing.add(count);
                return Ok(());
            }
            Err(Refused::Room(room)) if room > needed => needed = room,
            Err(Refused::Room(_) | Refused::Spent) => return Err(Error::EncryptError),
        }
    }
}

/// Why rustls put nothing out.
enum Refused {
    /// It needs so much room.
    Room(usize),
    /// The keys have encrypted all that they may.
    Spent,
}

impl From<EncodeError> for Refused {
    fn from(error: EncodeError) -> Self {
        match error {
            EncodeError::InsufficientSize(InsufficientSizeError { required_size }) => {
                Self::Room(required_size)
            }
            EncodeError::AlreadyEncoded => Self::Spent,
        }
    }
}

impl From<EncryptError> for Refused {
    fn from(error: EncryptError) -> Self {
        match error {
            EncryptError::InsufficientSize(InsufficientSizeError { required_size }) => {
                Self::Room(required_size)
            }
            EncryptError::EncryptExhausted => Self::Spent,
        }
    }
}
