//! Lists the versions of a path, and reads their bytes.

use std::sync::{Arc, Mutex};

use p2p_sync_core::ids::Dot;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use tokio::sync::{Semaphore, mpsc};

use super::source::{Source, read_part};
use super::tree::Tree;
use super::{events, lookup};
use crate::sync::api::ControlError;
use crate::sync::api::files::OpenVersion;
use crate::sync::api::history::{AtHand, HistoryPage, Pick, VersionPart};

/// Versions that are read at once; more wait.
const MAX_READING: usize = 4;
/// Bytes of a version handed over at once.
const PART: usize = 256 << 10;

/// Lists and reads versions.
#[derive(Debug, Clone)]
pub(crate) struct Versions {
    source: Arc<Source>,
    tree: Tree,
    reading: Arc<Semaphore>,
}

impl Versions {
    pub(super) fn new(source: Arc<Source>, tree: Tree) -> Self {
        let reading = Arc::new(Semaphore::new(MAX_READING));
        Self {
            source,
            tree,
            reading,
        }
    }

    /// Lists the known versions of a path, newest first.
    pub(crate) async fn list(
        &self,
        path: RelPath,
        skip: usize,
        limit: usize,
    ) -> Result<HistoryPage, ControlError> {
        let mut page = self
            .source
            .blocking(move |source| {
                source.read(|view| {
                    let mut page = lookup::page(
                        view,
                        &source.dates(view).timeline,
                        &source.old_versions,
                        &path,
                        skip,
                        limit,
                    )?;
                    for version in page
                        .versions
                        .iter_mut()
                        .filter(|it| it.at_hand != AtHand::NotNeeded)
                    {
                        let content = version.entry.as_ref().and_then(|entry| entry.node.content());
                        version.at_hand = content.map_or(version.at_hand, |it| source.stored(view, &it));
                    }
                    Ok(page)
                })
            })
            .await?;
        self.source.add_roles(page.versions.iter_mut()).await?;
        Ok(page)
    }

    /// Sends the description of a version, and then its bytes. A closed receiver cancels it.
    pub(crate) fn read_version(
        &self,
        path: RelPath,
        pick: Pick,
        parts: mpsc::Sender<Result<VersionPart, ControlError>>,
    ) {
        let this = self.clone();
        tokio::spawn(async move {
            let result = tokio::select! {
                () = parts.closed() => return,
                result = this.send_version(path, pick, &parts) => result,
            };
            if let Err(error) = result {
                let _ = parts.send(Err(error)).await;
            }
        });
    }

    async fn send_version(
        &self,
        path: RelPath,
        pick: Pick,
        parts: &mpsc::Sender<Result<VersionPart, ControlError>>,
    ) -> Result<(), ControlError> {
        let _permit = self.reading.acquire().await.map_err(|_| ControlError::Stopping)?;
        let version = self.source.picked(path, pick).await?;
        let file = match version.entry.as_ref().map(|entry| entry.node.clone()) {
            Some(Node::File {
                content,
                size: size @ 1..,
            }) => Some(self.source.open(content, size).await?),
            _ => None,
        };
        let first = VersionPart::Version(Box::new(version));
        let mut rest = file.map(|(file, size, held)| (Arc::new(Mutex::new(file)), size, held));
        if parts.send(Ok(first)).await.is_err() {
            return Ok(());
        }
        while let Some((file, left, _held)) = rest.as_mut().filter(|(_, left, _)| *left > 0) {
            let (file, len) = (Arc::clone(file), PART.min(usize::try_from(*left).unwrap_or(PART)));
            let bytes = tokio::task::spawn_blocking(move || read_part(&file, len))
                .await
                .map_err(|_| ControlError::Stopping)?
                .map_err(|e| ControlError::Read(e.to_string()))?;
            *left -= bytes.len() as u64;
            if parts.send(Ok(VersionPart::Data(bytes))).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Returns the SMB user who saved each version.
    pub(crate) async fn saved_by(&self, dots: Vec<Option<Dot>>) -> Result<Vec<Option<String>>, ControlError> {
        self.source.query(move |view| events::saved_by(view, &dots)).await
    }

    /// Opens a version, or else the current one. One with over `most` bytes is described but not fetched.
    pub(crate) async fn open_version(
        &self,
        path: RelPath,
        pick: Option<Pick>,
        most: u64,
    ) -> Result<OpenVersion, ControlError> {
        let _permit = self.reading.acquire().await.map_err(|_| ControlError::Stopping)?;
        let entry = match pick {
            Some(pick) => self.source.picked(path.clone(), pick).await?.entry,
            None => self.tree.entry(path.clone(), None, false).await?.entry,
        };
        let Some(Node::File { content, size }) = entry.map(|entry| entry.node) else {
            let why = format!("This version of {path} is not a regular file");
            return Err(ControlError::NoVersion(why));
        };
        let (file, held) = if (1..=most).contains(&size) {
            let (file, _, held) = self.source.open(content, size).await?;
            (Some(file), Some(held))
        } else {
            (None, None)
        };
        Ok(OpenVersion {
            file,
            size,
            content,
            guard: Box::new(held),
        })
    }
}
