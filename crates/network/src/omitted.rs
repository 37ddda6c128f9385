//! Tells members how many of the folder's files this device leaves out, or cannot read. The numbers are part of a protocol name, so identify
//! delivers and updates them, and earlier releases disregard them.

use libp2p::StreamProtocol;

const PREFIX: &str = "/p2p-sync/omits/1/";
const UNREAD_PREFIX: &str = "/p2p-sync/unread/1/";

/// The shared files that a device does not sync although it is up to date. Only for display.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Omitted {
    pub files: u64,
    pub bytes: u64,
}

impl Omitted {
    pub(crate) fn protocol(self) -> Option<StreamProtocol> {
        StreamProtocol::try_from_owned(format!("{PREFIX}{}/{}", self.files, self.bytes)).ok()
    }

    pub(crate) fn of(protocol: &StreamProtocol) -> Option<Self> {
        let (files, bytes) = protocol.as_ref().strip_prefix(PREFIX)?.split_once('/')?;
        Some(Self {
            files: files.parse().ok()?,
            bytes: bytes.parse().ok()?,
        })
    }
}

/// Announces the number of paths that this device cannot read and send, unless it is 0.
pub(crate) fn unread_protocol(paths: u64) -> Option<StreamProtocol> {
    StreamProtocol::try_from_owned(format!("{UNREAD_PREFIX}{paths}"))
        .ok()
        .filter(|_| paths > 0)
}

pub(crate) fn unread_of(protocol: &StreamProtocol) -> Option<u64> {
    protocol.as_ref().strip_prefix(UNREAD_PREFIX)?.parse().ok()
}
