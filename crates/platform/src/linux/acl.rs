//! POSIX access control lists, for cases that modes cannot express.
//!
//! A file has only one group. If the control socket were open to everybody and most callers were rejected after connecting,
//! anybody could fill its queue. So if the socket already has another group, the read-only group gets its own entry in the list.
//! Also, a sandbox may refuse every `chmod` that names the set-group bit, even one that only preserves it; the permissions of
//! such a directory are set through its list, which does not contain that bit. The kernel's format (`system.posix_acl_access`),
//! integers little-endian:
//!
//! ```text
//! version u32 = 2
//! entries     tag u16, permissions u16, id u32, in order of tag and id
//! ```

use std::collections::BTreeSet;
use std::io;
use std::os::fd::AsFd;
use std::path::Path;

use rustix::fs::XattrFlags;
use rustix::io::Errno;

const NAME: &str = "system.posix_acl_access";
const VERSION: u32 = 2;
const TAG_OWNER: u16 = 0x01;
const TAG_OWNING_GROUP: u16 = 0x04;
const TAG_GROUP: u16 = 0x08;
const TAG_MASK: u16 = 0x10;
const TAG_OTHERS: u16 = 0x20;
/// The id of entries whose tag already identifies the subject.
const NOBODY: u32 = u32::MAX;
const READ_AND_WRITE: u16 = 6;
/// The maximum length in bytes of a list that is read; longer ones have more entries than are set by hand.
const MAX_LEN: usize = 4_096;

/// Allows the owner, the owning group and further groups to read and write a file, and nobody else. Connecting to a socket
/// requires write permission.
///
/// # Errors
/// The file belongs to another user, or its file system does not support access control lists.
pub fn share(path: &Path, groups: &BTreeSet<u32>) -> io::Result<()> {
    let owners = [TAG_OWNER, TAG_OWNING_GROUP].map(|tag| (tag, READ_AND_WRITE, NOBODY));
    let groups = groups.iter().map(|group| (TAG_GROUP, READ_AND_WRITE, *group));
    let rest = [(TAG_MASK, READ_AND_WRITE, NOBODY), (TAG_OTHERS, 0, NOBODY)];
    let entries = owners.into_iter().chain(groups).chain(rest);
    Ok(rustix::fs::lsetxattr(
        path,
        NAME,
        &encode(entries),
        XattrFlags::empty(),
    )?)
}

/// Sets the permissions (0o777) of an open file or directory, as `chmod` does, and preserves its other bits.
///
/// # Errors
/// The file belongs to another user, or its file system does not support access control lists.
pub fn set_permissions(fd: impl AsFd, mode: u32) -> Result<(), Errno> {
    let [owner, group, others] = [mode >> 6, mode >> 3, mode].map(|bits| (bits & 7) as u16);
    let mut list = vec![0; MAX_LEN];
    let list = match rustix::fs::fgetxattr(&fd, NAME, &mut list[..]) {
        Ok(len) => {
            list.truncate(len);
            let entries = list.get_mut(4..).unwrap_or_default().as_chunks_mut::<8>().0;
            let has_mask = entries.iter().any(|entry| tag(entry) == TAG_MASK);
            for entry in entries {
                let permissions = match tag(entry) {
                    TAG_OWNER => owner,
                    TAG_MASK => group,
                    TAG_OWNING_GROUP if !has_mask => group,
                    TAG_OTHERS => others,
                    _ => continue,
                };
                entry[2..4].copy_from_slice(&permissions.to_le_bytes());
            }
            list
        }
        Err(Errno::NODATA) => encode([
            (TAG_OWNER, owner, NOBODY),
            (TAG_OWNING_GROUP, group, NOBODY),
            (TAG_OTHERS, others, NOBODY),
        ]),
        Err(error) => return Err(error),
    };
    rustix::fs::fsetxattr(fd, NAME, &list, XattrFlags::empty())
}

fn encode(entries: impl IntoIterator<Item = (u16, u16, u32)>) -> Vec<u8> {
    let mut list = VERSION.to_le_bytes().to_vec();
    for (tag, permissions, id) in entries {
        list.extend(tag.to_le_bytes());
        list.extend(permissions.to_le_bytes());
        list.extend(id.to_le_bytes());
    }
    list
}

/// Returns the entries of a list that `chmod` does not change.
pub(super) fn beyond_mode(list: &[u8]) -> Vec<u8> {
    let entries = list.get(4..).unwrap_or_default().as_chunks::<8>().0.iter();
    let kept = entries.filter(|entry| ![TAG_OWNER, TAG_MASK, TAG_OTHERS].contains(&tag(*entry)));
    kept.flatten().copied().collect()
}

fn tag(entry: &[u8]) -> u16 {
    u16::from_le_bytes([entry[0], entry[1]])
}

/// Returns whether a file's list contains an entry for a group.
pub fn names(path: &Path, group: u32) -> bool {
    let mut list = vec![0; MAX_LEN];
    let Ok(len) = rustix::fs::lgetxattr(path, NAME, &mut list[..]) else {
        return false;
    };
    let entries = list.get(4..len).unwrap_or_default().as_chunks::<8>().0.iter();
    let wanted = [TAG_GROUP.to_le_bytes().as_slice(), &group.to_le_bytes()].concat();
    let mut named = entries.map(|entry| [&entry[..2], &entry[4..]].concat());
    named.any(|entry| entry == wanted)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn permissions_are_set_and_the_set_group_bit_stays() {
        let temp = tempfile::tempdir().unwrap();
        let mode = || std::fs::metadata(temp.path()).unwrap().permissions().mode() & 0o7777;
        let dir = std::fs::File::open(temp.path()).unwrap();
        std::fs::set_permissions(temp.path(), std::fs::Permissions::from_mode(0o2750)).unwrap();
        match set_permissions(&dir, 0o705) {
            Ok(()) => assert_eq!(mode(), 0o2705),
            Err(Errno::OPNOTSUPP) => return,
            Err(e) => panic!("{e}"),
        }
        share(temp.path(), &[4_711].into()).unwrap();
        set_permissions(&dir, 0o750).unwrap();
        assert!(names(temp.path(), 4_711));
        assert_eq!(mode(), 0o2750, "the mask stands where the group stood");
    }

    #[test]
    fn a_file_that_is_shared_is_open_to_the_groups_and_closed_to_others() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("s");
        std::fs::write(&path, "").unwrap();
        assert!(!names(&path, 4_711));
        match share(&path, &[4_711, 4_713].into()) {
            Ok(()) => {}
            // The temporary directory is on a file system without access control lists.
            Err(e) if e.raw_os_error() == Some(rustix::io::Errno::OPNOTSUPP.raw_os_error()) => return,
            Err(e) => panic!("{e}"),
        }
        assert!(names(&path, 4_711) && names(&path, 4_713));
        assert!(!names(&path, 4_712));
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o660, "the mask and nothing for others");
    }
}
