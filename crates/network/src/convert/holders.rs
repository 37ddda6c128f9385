//! Messages that confirm that a peer has a file before the local copy is evicted.

use p2p_sync_core::engine::{FileAt, MAX_FILES_ASKED};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::peer::v1 as wire;

use super::{ConvertError, at_most};

pub(super) fn files_to_wire(files: Vec<FileAt>) -> Vec<wire::FileAt> {
    let file = |file: FileAt| wire::FileAt {
        path: file.path.as_bytes().to_vec(),
        content: file.content.as_bytes().to_vec(),
    };
    files.into_iter().map(file).collect()
}

pub(super) fn files_from_wire(files: Vec<wire::FileAt>) -> Result<Vec<FileAt>, ConvertError> {
    at_most("files", files.len(), MAX_FILES_ASKED)?;
    let read = |file: wire::FileAt| {
        Ok(FileAt {
            path: RelPath::parse(file.path)?,
            content: ContentHash::from_slice(&file.content)?,
        })
    };
    files.into_iter().map(read).collect()
}
