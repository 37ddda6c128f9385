//! Draws file operations that fit a disk, as steps. Nothing here changes the disk.

use p2p_sync_core::rel_path::RelPath;

use super::words::{escape, flag};
use super::{Hand, is_copy};
use crate::disk::Kind;
use crate::rng::Rng;

/// Few paths, so that users get into each other's way; one below `.git`, whose copies lie elsewhere.
const PATHS: [&str; 12] = [
    "a",
    "b.txt",
    "c.tar.gz",
    "d",
    "d/x",
    "d/y",
    "d/e",
    "d/e/z",
    "f",
    "f/a",
    ".p",
    "g/.git/HEAD",
];
const FILE_MODES: [u32; 4] = [0o644, 0o600, 0o755, 0o444];
const DIR_MODES: [u32; 3] = [0o755, 0o700, 0o775];
/// The longest that a copy rests in the middle.
const COPY_RESTS_MAX_MS: u64 = 9_000;

impl Hand<'_> {
    /// Draws a file that exists before the daemon's first start. Half of them are the same on all devices.
    pub(crate) fn draw_initial(&self, rng: &mut Rng) -> Option<String> {
        let path = some_path(rng);
        let bytes = if rng.percent(50) {
            format!("house {path}").into_bytes()
        } else {
            self.fresh(rng)
        };
        self.draw_write(&path, &bytes, rng)
    }

    /// Draws any operation; `None` if the disk has nothing to apply it to.
    pub(crate) fn draw(&self, rng: &mut Rng) -> Option<String> {
        match rng.below(100) {
            0..24 => {
                let path = self.some_name(rng);
                let bytes = match rng.below(5) {
                    0 => format!("house {path}").into_bytes(),
                    1 if rng.percent(20) => Vec::new(),
                    _ => self.fresh(rng),
                };
                self.draw_write(&path, &bytes, rng)
            }
            24..36 => self.draw_append(&self.some_file(rng)?, rng),
            36..44 => Some(self.rm(&self.some_entry(rng)?)),
            44..48 => Some(self.rm(&self.some_dir(rng)?)),
            48..60 => Some(self.mv(&self.some_entry(rng)?, &self.some_name(rng))),
            60..65 => {
                let (path, mode) = (some_path(rng), rng.pick(&DIR_MODES)?);
                // Some have a date, as if they were copied with it.
                let dated = flag("dated", self.now_ns / 1_000_000 % 2 != 0);
                Some(format!("mkdir {path} {mode:o}{dated}"))
            }
            65..71 => {
                let path = self.some_entry(rng)?;
                let mode = match self.disk.lstat(&path)?.kind {
                    Kind::File(_) => rng.pick(&FILE_MODES)?,
                    Kind::Dir => rng.pick(&DIR_MODES)?,
                    Kind::Link(_) => return None,
                };
                Some(format!("chmod {} {mode:o}", self.word(&path)))
            }
            71..75 => {
                let (path, target) = (some_path(rng), rng.pick(&["a", "../x", "/etc/hosts"])?);
                Some(format!("ln {path} {target}"))
            }
            75..80 => self.draw_write(&some_path(rng), rng.pick(&self.users.written)?, rng),
            80..84 => {
                let path = self.some_entry(rng)?;
                let word = self.word(&path);
                let other = match self.disk.lstat(&path)?.kind {
                    Kind::Dir => self.draw_new(&word, &self.fresh(rng), rng),
                    _ => format!("mkdir {word} 755"),
                };
                Some(format!("rm {word} & {other}"))
            }
            84..88 => Some(format!("touch {}", self.word(&self.some_file(rng)?))),
            _ => {
                let mut copies = self.paths(|kind| *kind != Kind::Dir);
                copies.retain(is_copy);
                let copy = rng.pick(&copies)?;
                match rng.below(4) {
                    0 => self.draw_append(copy, rng),
                    1 => Some(self.mv(copy, &some_path(rng))),
                    _ => Some(self.rm(copy)),
                }
            }
        }
    }

    /// Draws an operation at the path of an install, which is `self.target`.
    pub(crate) fn draw_meddling(&self, path: &RelPath, rng: &mut Rng) -> Option<String> {
        match rng.below(12) {
            0..3 => self.draw_save(path, rng),
            3 => self.draw_append(path, rng),
            4 | 5 => Some(self.rm(path)),
            6 => Some(self.mv(path, &some_path(rng))),
            7 => Some(self.mv(&self.some_entry(rng)?, path)),
            8 => {
                let mode = match self.disk.lstat(path)?.kind {
                    Kind::Dir => DIR_MODES[1],
                    Kind::File(_) => FILE_MODES[rng.index(2)],
                    Kind::Link(_) => return None,
                };
                Some(format!("chmod @ {mode:o}"))
            }
            9 => Some("touch @".to_owned()),
            10 => Some(format!("rm @ & {}", self.draw_new("@/in", &self.fresh(rng), rng))),
            _ => Some(format!("append-open @ ={}", escape(&self.fresh(rng)))),
        }
    }

    /// Draws a copy that rests in the middle.
    pub(crate) fn draw_slow_copy(&self, rng: &mut Rng) -> String {
        let (path, whole) = (some_path(rng), escape(&self.fresh(rng)));
        format!(
            "slow-copy {path} ={whole} {}",
            rng.between(100, COPY_RESTS_MAX_MS)
        )
    }

    /// Draws a save of new bytes.
    pub(crate) fn draw_save(&self, path: &RelPath, rng: &mut Rng) -> Option<String> {
        self.draw_write(path, &self.fresh(rng), rng)
    }

    /// Draws a write in place or, half of the time, into a new inode.
    pub(crate) fn draw_write(&self, path: &RelPath, bytes: &[u8], rng: &mut Rng) -> Option<String> {
        match self.disk.lstat(path).map(|inode| inode.kind) {
            _ if self.is_blocked(path) => None,
            Some(Kind::Dir) => None,
            Some(Kind::File(_)) if rng.percent(50) => {
                let sync = flag("sync", rng.percent(self.syncs));
                Some(format!(
                    "write {} ={} in-place{sync}",
                    self.word(path),
                    escape(bytes)
                ))
            }
            _ => Some(self.draw_new(&self.word(path), bytes, rng)),
        }
    }

    pub(crate) fn draw_new(&self, path: &str, bytes: &[u8], rng: &mut Rng) -> String {
        let (mode, sync) = (FILE_MODES[rng.index(2)], flag("sync", rng.percent(self.syncs)));
        format!("write {path} ={} {mode:o}{sync}", escape(bytes))
    }

    fn draw_append(&self, path: &RelPath, rng: &mut Rng) -> Option<String> {
        let mut bytes = self.bytes(path)?;
        if bytes.len() < 200 {
            bytes.extend_from_slice(b" +");
        }
        bytes.extend_from_slice(&self.fresh(rng));
        self.draw_write(path, &bytes, rng)
    }

    pub(crate) fn rm(&self, path: &RelPath) -> String {
        format!("rm {}", self.word(path))
    }

    pub(crate) fn mv(&self, from: &RelPath, to: &RelPath) -> String {
        format!("mv {} {}", self.word(from), self.word(to))
    }

    fn some_name(&self, rng: &mut Rng) -> RelPath {
        let path = some_path(rng);
        if !self.shouts || rng.percent(80) {
            return path;
        }
        path.with_file_name(&path.file_name().to_ascii_uppercase())
            .unwrap_or(path)
    }

    fn some_file(&self, rng: &mut Rng) -> Option<RelPath> {
        let files = self.paths(|kind| matches!(kind, Kind::File(_)));
        rng.pick(&files).cloned()
    }

    pub(crate) fn some_dir(&self, rng: &mut Rng) -> Option<RelPath> {
        rng.pick(&self.paths(|kind| *kind == Kind::Dir)).cloned()
    }

    pub(crate) fn some_entry(&self, rng: &mut Rng) -> Option<RelPath> {
        rng.pick(&self.paths(|_| true)).cloned()
    }

    pub(crate) fn fresh(&self, rng: &mut Rng) -> Vec<u8> {
        format!("{}.{:06x}", self.device, rng.below(1 << 24)).into_bytes()
    }
}

pub(crate) fn some_path(rng: &mut Rng) -> RelPath {
    let name = PATHS[rng.index(PATHS.len())];
    RelPath::parse(name).expect("the paths above are well-formed")
}
