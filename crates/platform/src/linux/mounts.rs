//! The mount table in `/proc`.

use std::fs::File;
use std::io::{Read as _, Seek as _};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

const TABLE: &str = "/proc/self/mountinfo";

/// The table of mounted file systems, if it is accessible.
#[derive(Debug)]
pub struct MountTable(Option<File>);

/// The contents of a [`MountTable`] at one time.
#[derive(Debug)]
pub struct Mounts(Vec<u8>);

impl MountTable {
    /// Opens the table.
    #[must_use]
    pub fn open() -> Self {
        Self(File::open(TABLE).ok())
    }

    /// Waits for a change; returns `false` if the time ran out first.
    #[must_use]
    pub fn wait(&self, timeout: Duration) -> bool {
        let mut fds: Vec<_> = self
            .0
            .iter()
            .map(|file| PollFd::new(file, PollFlags::PRI))
            .collect();
        poll(&mut fds, Some(&Timespec::try_from(timeout).unwrap_or_default())) != Ok(0)
    }

    /// Reads the table; `None` if it is not accessible.
    #[must_use]
    pub fn read(&self) -> Option<Mounts> {
        let (mut table, mut text) = (self.0.as_ref()?, Vec::new());
        table.rewind().ok()?;
        table.read_to_end(&mut text).ok()?;
        Some(Mounts(text))
    }
}

impl Mounts {
    /// Returns the mount points below a directory, in a form that is only good for comparing.
    #[must_use]
    pub fn below(&self, dir: &Path) -> Vec<Vec<u8>> {
        mounts_below(&self.0, dir)
    }

    /// Returns the mounts at and above a directory, in a form that is only good for comparing.
    #[must_use]
    pub fn above(&self, dir: &Path) -> Vec<Vec<u8>> {
        let dir = escaped(dir);
        let mounts = self.0.split(|byte| *byte == b'\n').filter_map(|line| {
            let fields: Vec<&[u8]> = line.split(|byte| *byte == b' ').take(5).collect();
            let point = *fields.get(4)?;
            (point == b"/" || dir.strip_prefix(point)?.starts_with(b"/")).then(|| fields.join(&b' '))
        });
        mounts.collect()
    }
}

/// Returns the directory above a path that the service manager has replaced with a private one for this process.
#[must_use]
pub fn private_dir_above(path: &Path) -> Option<String> {
    private_mount(&std::fs::read_to_string(TABLE).unwrap_or_default(), path).map(str::to_owned)
}

/// Returns a directory's path with a trailing slash, escaped as in a `mountinfo` table.
fn escaped(root: &Path) -> Vec<u8> {
    let mut prefix = Vec::new();
    for byte in root.join("").as_os_str().as_bytes() {
        match byte {
            b' ' | b'\t' | b'\n' | b'\\' => prefix.extend(format!("\\{byte:03o}").bytes()),
            _ => prefix.push(*byte),
        }
    }
    prefix
}

/// Returns the mount points below `root` in a `mountinfo` table, escaped as they are there.
fn mounts_below(table: &[u8], root: &Path) -> Vec<Vec<u8>> {
    let prefix = escaped(root);
    let lines = table.split(|byte| *byte == b'\n');
    let points = lines.filter_map(|line| line.split(|byte| *byte == b' ').nth(4));
    points
        .filter(|point| point.starts_with(&prefix))
        .map(<[u8]>::to_vec)
        .collect()
}

/// Returns the directory above a path that systemd's `PrivateTmp` has replaced, according to a `mountinfo` table.
fn private_mount<'m>(mounts: &'m str, path: &Path) -> Option<&'m str> {
    let mounts = mounts.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(3);
        fields.next().zip(fields.next())
    });
    let (source, point) = mounts
        .filter(|(_, point)| path.starts_with(point))
        .max_by_key(|(_, point)| point.len())?;
    source.contains("/systemd-private-").then_some(point)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_are_matched_by_whole_names() {
        let points = ["/", r"/my\040sync", r"/my\040sync2/a", r"/my\040sync/photos"];
        let table = points
            .map(|point| format!("30 1 0:5 / {point} rw - tmpfs none rw\n"))
            .concat();
        assert_eq!(
            mounts_below(table.as_bytes(), Path::new("/my sync")),
            [points[3].as_bytes()]
        );
        let above = |dir| Mounts(table.clone().into_bytes()).above(Path::new(dir)).len();
        assert_eq!(
            ["/my sync2", "/my sync", "/my sync/photos/a"].map(above),
            [1, 2, 3]
        );
    }

    #[test]
    fn a_private_tmp_is_recognized_unless_a_shared_directory_is_mounted_in_it() {
        let mounts = "1 0 8:1 / / ro - ext4 /dev/a rw\n\
                      2 1 8:1 /var/tmp/systemd-private-1f-p2p-sync.service-x/tmp /var/tmp rw - ext4 /dev/a rw\n\
                      3 2 8:1 /var/tmp/shared /var/tmp/shared rw - ext4 /dev/a rw\n";
        let found = ["/var/tmp/a", "/var/tmp/shared/a", "/var/tmp2", "/srv/a"];
        let found = found.map(|path| private_mount(mounts, Path::new(path)));
        assert_eq!(found, [Some("/var/tmp"), None, None, None]);
    }
}
