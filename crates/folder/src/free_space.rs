//! The disk space reserve, which downloads never use because a full disk would also stop the user's programs.
//!
//! Contents are not fetched or copied into the reserved space. Deletions, renames, modes and directories need little space and
//! often free some, so they are not limited.

use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::sync::{Arc, PoisonError, RwLock, RwLockWriteGuard};
use std::task::Waker;

use p2p_sync_platform::ext::AsFd;

/// The maximum of the default reserve: 1% of a large disk would be more than users want to leave unused.
const DEFAULT_MOST: u64 = 1 << 30;
/// The highest valid percentage.
const MAX_PERCENT: u8 = 99;
/// The maximum number of refused writes that are remembered; the smallest are the most likely to be helped.
const MAX_NEEDS: usize = 1024;

/// How much space to keep free.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Reserve {
    /// 1% of the file system, at most 1 GiB.
    #[default]
    Default,
    /// A number of bytes.
    Bytes(u64),
    /// A percentage of the file system.
    Percent(u8),
}

impl Reserve {
    /// Parses `1.5GiB`, `500 MB`, `2%` or `0`.
    ///
    /// # Errors
    /// A message that describes the expected format.
    pub fn parse(text: &str) -> Result<Self, String> {
        let wrong =
            || format!("expected a size like \"1GiB\", a percentage like \"2%\", or \"0\", found {text:?}");
        let reserve = match text.trim().strip_suffix('%') {
            Some(percent) => (percent.trim_end().parse().ok())
                .filter(|percent| *percent <= MAX_PERCENT)
                .map(Self::Percent),
            None => p2p_sync_units::size(text).map(Self::Bytes),
        };
        reserve.ok_or_else(wrong)
    }

    /// Returns the bytes to leave free on a file system of `total` bytes.
    #[must_use]
    pub fn of(self, total: u64) -> u64 {
        match self {
            Self::Default => (total / 100).min(DEFAULT_MOST),
            Self::Bytes(bytes) => bytes,
            Self::Percent(percent) => total / 100 * u64::from(percent),
        }
    }

    /// Fails if writing `needed` bytes would use reserved space on the file system of an open file. A file system that does not
    /// report its free space always passes.
    ///
    /// # Errors
    /// [`io::ErrorKind::StorageFull`] around [`NoRoom`].
    pub fn check(self, on: impl AsFd, needed: u64) -> io::Result<()> {
        let Some((total, free)) = size_of(on) else {
            return Ok(());
        };
        let reserved = self.of(total);
        self.judge(needed, free, reserved)
            .map_err(|no_room| io::Error::new(io::ErrorKind::StorageFull, no_room))
    }

    fn judge(self, needed: u64, free: u64, reserved: u64) -> Result<(), NoRoom> {
        // Without a reserve, the file system decides, because it may compress or share the data.
        if self == Self::Bytes(0) || needed.saturating_add(reserved) <= free {
            return Ok(());
        }
        Err(NoRoom {
            needed,
            free,
            reserved,
        })
    }
}

/// Returns the total and the free bytes of an open file's file system; `None` if it does not report them, which some indicate by
/// zero.
pub fn size_of(on: impl AsFd) -> Option<(u64, u64)> {
    let space = p2p_sync_platform::fs::space(on).ok()?;
    (space.total > 0).then_some((space.total, space.available))
}

/// A reserve that can be changed while it is in use.
#[derive(Debug, Clone)]
pub struct SharedReserve(Arc<RwLock<Shared>>);

#[derive(Debug, Default)]
struct Shared {
    reserve: Reserve,
    needs: BTreeSet<u64>,
    waker: Option<Waker>,
    old_versions: u64,
}

impl SharedReserve {
    /// Returns the current reserve.
    #[must_use]
    pub fn get(&self) -> Reserve {
        self.0.read().unwrap_or_else(PoisonError::into_inner).reserve
    }

    /// Replaces the reserve.
    pub fn set(&self, reserve: Reserve) {
        self.write().reserve = reserve;
    }

    /// Like [`Reserve::check`], and records a shortage so that old versions can give way.
    ///
    /// # Errors
    /// [`io::ErrorKind::StorageFull`].
    pub fn check(&self, on: impl AsFd, needed: u64) -> io::Result<()> {
        let Some((total, free)) = size_of(on) else {
            return Ok(());
        };
        let mut shared = self.write();
        let reserved = shared.reserve.of(total);
        if needed.saturating_add(reserved) > free && shared.needs.insert(needed) {
            if shared.needs.len() > MAX_NEEDS {
                shared.needs.pop_last();
            }
            if let Some(waker) = &shared.waker {
                waker.wake_by_ref();
            }
        }
        shared.reserve.judge(needed, free, reserved).map_err(|no_room| {
            if shared.old_versions == 0 {
                return io::Error::new(io::ErrorKind::StorageFull, no_room);
            }
            let used = Size(shared.old_versions);
            let text = format!("{no_room}; old versions use {used}, which pruning them frees");
            io::Error::new(io::ErrorKind::StorageFull, text)
        })
    }

    /// Returns the bytes that downloads may use now on the file system of an open file; `None` if only the file system can tell.
    #[must_use]
    pub fn room(&self, on: impl AsFd) -> Option<u64> {
        let (reserve, (total, free)) = (self.get(), size_of(on)?);
        (reserve != Reserve::Bytes(0)).then(|| free.saturating_sub(reserve.of(total)))
    }

    /// Sets the waker for each new shortage. It must not use the reserve.
    pub fn wake_on_need(&self, waker: Waker) {
        self.write().waker = Some(waker);
    }

    /// Returns the sizes of the writes that lacked space since the last call.
    #[must_use]
    pub fn take_needs(&self) -> BTreeSet<u64> {
        std::mem::take(&mut self.write().needs)
    }

    /// Sets the disk space of the old versions, which errors mention.
    pub fn set_old_versions(&self, bytes: u64) {
        self.write().old_versions = bytes;
    }

    fn write(&self) -> RwLockWriteGuard<'_, Shared> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

impl From<Reserve> for SharedReserve {
    fn from(reserve: Reserve) -> Self {
        Self(Arc::new(RwLock::new(Shared {
            reserve,
            ..Shared::default()
        })))
    }
}

impl fmt::Display for Reserve {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("1%, at most 1GiB"),
            Self::Bytes(bytes) => {
                let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
                let whole = |shift: &u32| *bytes > 0 && bytes.trailing_zeros() >= *shift;
                match units.iter().find(|(shift, _)| whole(shift)) {
                    Some((shift, unit)) => write!(f, "{}{unit}", bytes >> shift),
                    None if *bytes == 0 => f.write_str("0"),
                    None => write!(f, "{bytes}B"),
                }
            }
            Self::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}

/// The error for an operation that would use reserved space.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "not enough disk space: {} needed, {} free, {} reserved (folder.min_free)",
    Size(*needed), Size(*free), Size(*reserved)
)]
pub struct NoRoom {
    /// The number of bytes needed.
    pub needed: u64,
    /// The number of free bytes.
    pub free: u64,
    /// The number of bytes that must stay free.
    pub reserved: u64,
}

/// Formats a number of bytes for display: `3.1 MiB`.
#[derive(Debug, Clone, Copy)]
pub struct Size(pub u64);

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut tenths, mut unit) = (u128::from(self.0) * 10, "bytes");
        for larger in ["KiB", "MiB", "GiB", "TiB"] {
            if tenths < 10_240 {
                break;
            }
            (tenths, unit) = (tenths / 1024, larger);
        }
        if unit == "bytes" {
            write!(f, "{} bytes", self.0)
        } else {
            write!(f, "{}.{} {unit}", tenths / 10, tenths % 10)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_parts_are_read_and_shown() {
        let check = |text: &str, expect: Option<(Reserve, &str)>| {
            let found = Reserve::parse(text).ok();
            assert_eq!(
                found.map(|r| (r, r.to_string())),
                expect.map(|(r, s)| (r, s.to_owned())),
                "{text}"
            );
        };
        check("0", Some((Reserve::Bytes(0), "0")));
        check("4096", Some((Reserve::Bytes(4096), "4KiB")));
        check("1GiB", Some((Reserve::Bytes(1 << 30), "1GiB")));
        check(" 500 MiB ", Some((Reserve::Bytes(500 << 20), "500MiB")));
        check("1.5GiB", Some((Reserve::Bytes(3 << 29), "1536MiB")));
        check("2%", Some((Reserve::Percent(2), "2%")));
        for text in ["", "GiB", "-1", "100%", "99999999999999999999", "99999999TiB"] {
            check(text, None);
        }
    }

    #[test]
    fn the_default_is_a_hundredth_and_never_more_than_a_gibibyte() {
        assert_eq!(Reserve::Default.of(8 << 20), (8 << 20) / 100);
        assert_eq!(Reserve::Default.of(16 << 40), 1 << 30);
        assert_eq!(Reserve::Percent(2).of(1000), 20);
    }

    #[test]
    fn what_would_touch_the_reserve_is_refused_with_all_three_numbers() {
        let reserve = Reserve::Bytes(100);
        assert_eq!(reserve.judge(50, 150, 100), Ok(()));
        let refused = reserve.judge(5 << 20, 3 << 20, 1 << 20).unwrap_err();
        assert_eq!(
            refused.to_string(),
            "not enough disk space: 5.0 MiB needed, 3.0 MiB free, 1.0 MiB reserved (folder.min_free)"
        );
        assert!(reserve.judge(51, 150, 100).is_err());
        assert!(reserve.judge(u64::MAX, 150, 100).is_err());
        assert_eq!(Reserve::Bytes(0).judge(u64::MAX, 0, 0), Ok(()));
    }

    #[test]
    fn a_real_file_system_is_asked() {
        let dir = std::fs::File::open(std::env::temp_dir()).unwrap();
        let full = Reserve::Percent(0).check(&dir, u64::MAX).unwrap_err();
        assert_eq!(full.kind(), io::ErrorKind::StorageFull);
        assert!(Reserve::Bytes(0).check(&dir, u64::MAX).is_ok());
        // The kernel's `/proc` file system has no size.
        let sizeless = std::fs::File::open("/proc").unwrap();
        assert_eq!(size_of(&sizeless), None);
        assert!(Reserve::Default.check(&sizeless, u64::MAX).is_ok());
    }

    #[test]
    fn a_refused_write_is_recorded_and_names_the_old_versions() {
        let dir = std::fs::File::open(std::env::temp_dir()).unwrap();
        let reserve = SharedReserve::from(Reserve::Bytes(u64::MAX));
        reserve.set_old_versions(88 << 20);
        let text = reserve.check(&dir, 5).unwrap_err().to_string();
        assert!(text.contains("88.0 MiB") && text.contains("pruning"), "{text}");
        assert_eq!(reserve.take_needs(), BTreeSet::from([5]));
        assert!(reserve.take_needs().is_empty());
    }
}
