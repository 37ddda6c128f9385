//! The address book: stored addresses of members.
//!
//! Text: the line `p2p-sync addresses 1`, then one line for each address: a PeerId, `reached`, `own` or `told`, and a
//! multiaddress. It is replaced as a whole and not synced: if it is lost in a crash, the addresses are learned again.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use libp2p::{Multiaddr, PeerId};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::dialer::Provenance;

const HEADER: &str = "p2p-sync addresses 1";
/// The shortest time between two writes.
const INTERVAL: Duration = Duration::from_secs(5);
/// Bytes that are read: more than a thousand members with all their addresses take.
const MAX_BYTES: u64 = 4 << 20;

/// See the module.
#[derive(Debug)]
pub(super) struct Book {
    path: PathBuf,
    revision: u64,
    text: String,
    next: Option<Instant>,
    writing: Option<JoinHandle<()>>,
}

impl Book {
    pub(super) const fn new(path: PathBuf) -> Self {
        Self {
            path,
            revision: 0,
            text: String::new(),
            next: None,
            writing: None,
        }
    }

    /// Returns what was written; of what it does not understand nothing.
    pub(super) fn read(&self) -> Vec<(PeerId, Provenance, Multiaddr)> {
        match read(&self.path) {
            Ok(text) => parse(&text),
            Err(error) => {
                if error.kind() != io::ErrorKind::NotFound {
                    tracing::warn!(path = %self.path.display(), %error, "Cannot read the saved member addresses");
                }
                Vec::new()
            }
        }
    }

    pub(super) fn is_due(&self, revision: u64, now: Instant) -> bool {
        let is_free = self.writing.as_ref().is_none_or(JoinHandle::is_finished);
        self.revision != revision && is_free && self.next.is_none_or(|next| next <= now)
    }

    /// Writes, on another thread, what is not written yet.
    pub(super) fn write<'a>(
        &mut self,
        revision: u64,
        memory: impl Iterator<Item = (&'a PeerId, Provenance, &'a Multiaddr)>,
        now: Instant,
    ) {
        self.revision = revision;
        let text = format(memory);
        if text != self.text {
            self.text.clone_from(&text);
            self.next = Some(now + INTERVAL);
            let path = self.path.clone();
            self.writing = Some(tokio::task::spawn_blocking(move || replace(&path, &text)));
        }
    }

    /// Writes what is not written yet, and waits for it.
    pub(super) async fn close<'a>(
        &mut self,
        revision: u64,
        memory: impl Iterator<Item = (&'a PeerId, Provenance, &'a Multiaddr)>,
    ) {
        let earlier = self.writing.take();
        if let Some(earlier) = earlier {
            // The task logs its own errors.
            let _ended = earlier.await;
        }
        if self.revision != revision {
            self.write(revision, memory, Instant::now());
        }
        if let Some(last) = self.writing.take() {
            let _ended = last.await;
        }
    }
}

fn read(path: &Path) -> io::Result<String> {
    let mut text = String::new();
    File::open(path)?.take(MAX_BYTES).read_to_string(&mut text)?;
    Ok(text)
}

fn replace(path: &Path, text: &str) {
    let written = || -> io::Result<()> {
        let dir = path.parent().unwrap_or(Path::new("."));
        let mut file = tempfile::NamedTempFile::new_in(dir)?;
        file.write_all(text.as_bytes())?;
        file.persist(path)?;
        Ok(())
    };
    if let Err(error) = written() {
        tracing::warn!(path = %path.display(), %error, "Cannot save the member addresses");
    }
}

fn format<'a>(memory: impl Iterator<Item = (&'a PeerId, Provenance, &'a Multiaddr)>) -> String {
    let mut text = format!("{HEADER}\n");
    for (peer, provenance, address) in memory {
        let provenance = match provenance {
            Provenance::Reached => "reached",
            Provenance::Own => "own",
            Provenance::Reported => "told",
        };
        text.push_str(&format!("{peer} {provenance} {address}\n"));
    }
    text
}

fn parse(text: &str) -> Vec<(PeerId, Provenance, Multiaddr)> {
    let mut lines = text.lines();
    if lines.next() != Some(HEADER) {
        return Vec::new();
    }
    let line = |line: &str| {
        let mut parts = line.split(' ');
        let peer = parts.next()?.parse().ok()?;
        let provenance = match parts.next()? {
            "reached" => Provenance::Reached,
            "own" => Provenance::Own,
            "told" => Provenance::Reported,
            _ => return None,
        };
        Some((peer, provenance, parts.next()?.parse().ok()?))
    };
    lines.filter_map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: &str = "12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN";

    #[tokio::test]
    async fn what_was_written_is_read_by_the_next_start() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("addresses");
        let peer: PeerId = PEER.parse().unwrap();
        let address: Multiaddr = "/ip4/192.0.2.7/tcp/22010".parse().unwrap();
        let provenances = [Provenance::Reached, Provenance::Own, Provenance::Reported];
        let mut book = Book::new(path.clone());
        assert_eq!(book.read(), vec![]);
        book.close(
            1,
            provenances
                .iter()
                .map(|provenance| (&peer, *provenance, &address)),
        )
        .await;
        let expected = provenances.map(|provenance| (peer, provenance, address.clone()));
        assert_eq!(Book::new(path).read(), expected);
    }

    #[test]
    fn the_file_is_as_its_format_says() {
        let (peer, address) = (PEER.parse().unwrap(), "/ip4/192.0.2.7/tcp/1".parse().unwrap());
        let text = format([(&peer, Provenance::Reached, &address)].into_iter());
        assert_eq!(
            text,
            format!("p2p-sync addresses 1\n{PEER} reached /ip4/192.0.2.7/tcp/1\n")
        );
    }

    #[test]
    fn of_a_damaged_file_the_good_lines_are_taken_and_of_another_format_none() {
        let good = format!("{PEER} own /ip4/192.0.2.7/tcp/1");
        let damaged = format!("{HEADER}\n{PEER} own\n\u{0}\n{good}\n{PEER} own /ip4/192.0");
        assert_eq!(parse(&damaged).len(), 1);
        assert_eq!(parse(&format!("p2p-sync addresses 2\n{good}\n")), vec![]);
    }
}
