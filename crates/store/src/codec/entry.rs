//! Encodes entries, for `installed.data` and for versions.

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::tree::{Entry, Fingerprint, Installed, Node};

use super::CodecError;
use super::cbor::{Reader, Writer};

const KIND_FILE: u64 = 0;
const KIND_DIR: u64 = 1;
const KIND_LINK: u64 = 2;

/// Returns `installed.data`.
pub(crate) fn write_installed(installed: &Installed) -> Vec<u8> {
    let mut out = Writer::new();
    out.entry(&installed.entry);
    let fingerprint = &installed.fingerprint;
    out.uint(fingerprint.ino);
    out.uint(fingerprint.size);
    out.int(fingerprint.mtime_ns);
    out.int(fingerprint.ctime_ns);
    out.uint(fingerprint.mode.into());
    out.dots(&installed.dots);
    match &installed.copy_of {
        Some(origin) => out.bytes(origin.as_bytes()),
        None => out.null(),
    }
    out.finish()
}

/// Reads `installed.data`.
pub(crate) fn read_installed(bytes: &[u8]) -> Result<Installed, CodecError> {
    let mut input = Reader::new(bytes)?;
    let installed = Installed {
        entry: input.entry()?,
        fingerprint: Fingerprint {
            ino: input.uint()?,
            size: input.uint()?,
            mtime_ns: input.int()?,
            ctime_ns: input.int()?,
            mode: input.u32()?,
        },
        dots: input.list(Reader::dot)?,
        copy_of: input.optional(Reader::path)?,
    };
    input.end(installed)
}

impl Writer {
    pub(super) fn node(&mut self, node: &Node) {
        match node {
            Node::File { content, size } => {
                self.uint(KIND_FILE);
                self.bytes(content.as_bytes());
                self.uint(*size);
            }
            Node::Dir => self.uint(KIND_DIR),
            Node::Link { target } => {
                self.uint(KIND_LINK);
                self.bytes(target);
            }
        }
    }

    pub(super) fn entry(&mut self, entry: &Entry) {
        self.node(&entry.node);
        self.uint(entry.mode.into());
        self.int(entry.mtime_ns);
    }
}

impl Reader<'_> {
    pub(super) fn node(&mut self) -> Result<Node, CodecError> {
        match self.uint()? {
            KIND_FILE => Ok(Node::File {
                content: ContentHash::new(self.fixed()?),
                size: self.uint()?,
            }),
            KIND_DIR => Ok(Node::Dir),
            KIND_LINK => Ok(Node::Link {
                target: self.bytes()?.to_vec(),
            }),
            _ => Err(CodecError::Shape),
        }
    }

    pub(super) fn entry(&mut self) -> Result<Entry, CodecError> {
        Ok(Entry {
            node: self.node()?,
            mode: self.u32()?,
            mtime_ns: self.int()?,
        })
    }
}
