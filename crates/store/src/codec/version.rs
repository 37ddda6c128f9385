//! Versions of paths, and the locks that bear on them: `versions.data` and `paths.state`.

use p2p_sync_core::fold::{Fence, Fences, Origin, PathState, Standing, Version};
use p2p_sync_core::ids::{DeviceId, Dot, EventId};
use p2p_sync_core::lock::Token;
use p2p_sync_core::time::Hlc;

use super::CodecError;
use super::cbor::{Reader, Writer};

const FLAG_IMPORT: u64 = 1;
const FLAG_PUT: u64 = 4;
const FLAG_LOCK: u64 = 8;
const FLAG_FENCED: u64 = 16;

const FLAG_PLAIN: u64 = 1;
const FLAG_HELD: u64 = 2;

/// Returns `versions.data`.
pub(crate) fn write_version(version: &Version) -> Vec<u8> {
    let mut out = Writer::new();
    out.version_body(version);
    out.finish()
}

/// Reads `versions.data`.
pub(crate) fn read_version(dot: Dot, bytes: &[u8]) -> Result<Version, CodecError> {
    let mut input = Reader::new(bytes)?;
    let version = input.version_body(dot)?;
    input.end(version)
}

/// Returns `paths.state`.
pub(crate) fn write_path_state(state: &PathState) -> Vec<u8> {
    let mut out = Writer::new();
    out.versions(&state.heads);
    out.array(state.shown.len());
    for (name, dot) in &state.shown {
        out.bytes(name.as_bytes());
        out.dot(*dot);
    }
    let fences = state.fences.as_slice();
    if !state.fenced.is_empty() || !fences.is_empty() {
        out.versions(&state.fenced);
        out.array(fences.len());
        fences.iter().for_each(|fence| out.fence(fence));
    }
    out.finish()
}

/// Reads `paths.state`.
pub(crate) fn read_path_state(bytes: &[u8]) -> Result<PathState, CodecError> {
    let mut input = Reader::new(bytes)?;
    let mut state = PathState {
        heads: input.list(Reader::version)?,
        shown: input.list(|r| Ok((r.path()?, r.dot()?)))?,
        ..PathState::default()
    };
    if !input.is_at_end() {
        state.fenced = input.list(Reader::version)?;
        state.fences = Fences::from_vec(input.list(Reader::fence)?).ok_or(CodecError::Shape)?;
    }
    input.end(state)
}

impl Writer {
    fn versions(&mut self, versions: &[Version]) {
        self.array(versions.len());
        for version in versions {
            self.dot(version.dot);
            self.version_body(version);
        }
    }

    fn version_body(&mut self, version: &Version) {
        self.bytes(version.event.as_bytes());
        self.uint(version.hlc.bits());
        let flag = |set: bool, bit: u64| if set { bit } else { 0 };
        let Standing { token, knew, fenced } = version.standing;
        let locked = (token, knew) != (Token::default(), Token::default());
        self.uint(
            flag(version.import, FLAG_IMPORT)
                | flag(version.entry.is_some(), FLAG_PUT)
                | flag(locked, FLAG_LOCK)
                | flag(fenced, FLAG_FENCED),
        );
        if locked {
            self.token(token);
            self.token(knew);
        }
        if let Some(entry) = &version.entry {
            self.entry(entry);
        }
        self.dots(&version.base);
        self.array(version.origins.len());
        version.origins.iter().for_each(|origin| self.origin(origin));
    }

    fn origin(&mut self, origin: &Origin) {
        self.dot(origin.dot);
        let held = origin.token != Token::default();
        let flag = |set: bool, bit: u64| if set { bit } else { 0 };
        self.uint(flag(origin.plain, FLAG_PLAIN) | flag(held, FLAG_HELD));
        if held {
            self.token(origin.token);
        }
        self.uint(origin.order.0.bits());
        self.bytes(origin.order.1.as_bytes());
    }

    fn token(&mut self, token: Token) {
        self.uint(token.epoch);
        self.uint(token.n);
    }

    fn fence(&mut self, fence: &Fence) {
        self.dot(fence.grant);
        self.token(fence.token);
        self.bytes(fence.holder.as_bytes());
        self.dots(&fence.ends);
    }
}

impl Reader<'_> {
    fn version(&mut self) -> Result<Version, CodecError> {
        let dot = self.dot()?;
        self.version_body(dot)
    }

    fn version_body(&mut self, dot: Dot) -> Result<Version, CodecError> {
        let event = EventId::new(self.fixed()?);
        let hlc = Hlc::from_bits(self.uint()?);
        let flags = self.flags(FLAG_IMPORT | FLAG_PUT | FLAG_LOCK | FLAG_FENCED)?;
        let locked = flags & FLAG_LOCK != 0;
        let mut token = || {
            if locked {
                self.token()
            } else {
                Ok(Token::default())
            }
        };
        let standing = Standing {
            token: token()?,
            knew: token()?,
            fenced: flags & FLAG_FENCED != 0,
        };
        let entry = (flags & FLAG_PUT != 0).then(|| self.entry()).transpose()?;
        Ok(Version {
            dot,
            event,
            hlc,
            entry,
            base: self.list(Self::dot)?,
            import: flags & FLAG_IMPORT != 0,
            origins: self.list(Self::origin)?,
            standing,
        })
    }

    fn origin(&mut self) -> Result<Origin, CodecError> {
        let dot = self.dot()?;
        let flags = self.flags(FLAG_PLAIN | FLAG_HELD)?;
        let token = if flags & FLAG_HELD != 0 {
            self.token()?
        } else {
            Token::default()
        };
        Ok(Origin {
            dot,
            token,
            plain: flags & FLAG_PLAIN != 0,
            order: (Hlc::from_bits(self.uint()?), EventId::new(self.fixed()?)),
        })
    }

    fn token(&mut self) -> Result<Token, CodecError> {
        Ok(Token {
            epoch: self.uint()?,
            n: self.uint()?,
        })
    }

    fn fence(&mut self) -> Result<Fence, CodecError> {
        Ok(Fence {
            grant: self.dot()?,
            token: self.token()?,
            holder: DeviceId::new(self.fixed()?),
            ends: self.list(Self::dot)?,
        })
    }
}
