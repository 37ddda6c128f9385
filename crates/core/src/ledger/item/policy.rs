//! The item with which an owner sets where files must be locked before they are changed.

use super::{TAG_POLICY, header, read_path};
use crate::encoding::{Decoder, Encoder, ShapeError, infallible, optional};
use crate::rel_path::RelPath;

/// The rule for locks at a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Hash)]
pub enum Policy {
    /// Devices with automatic locking lock files; an edit without a lock is valid.
    #[default]
    Auto,
    /// An existing entry can be changed only under a lock.
    Required,
    /// No device locks files automatically.
    Off,
}

impl Policy {
    /// All policies.
    pub const ALL: [Self; 3] = [Self::Auto, Self::Required, Self::Off];

    const fn code(self) -> u8 {
        match self {
            Self::Auto => 0,
            Self::Required => 1,
            Self::Off => 2,
        }
    }
}

pub(super) fn write_policy(e: &mut Encoder<'_>, path: Option<&RelPath>, policy: Policy) {
    header(e, TAG_POLICY, 2);
    match path {
        Some(path) => infallible(e.bytes(path.as_bytes())),
        None => infallible(e.null()),
    }
    infallible(e.u8(policy.code()));
}

pub(super) fn read_policy(d: &mut Decoder<'_>) -> Result<(Option<RelPath>, Policy), ShapeError> {
    let path = optional(d, read_path)?;
    let code = d.u8()?;
    let policy = Policy::ALL.into_iter().find(|policy| policy.code() == code);
    Ok((path, policy.ok_or(ShapeError::new())?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding;
    use crate::ledger::Item;

    #[test]
    fn a_policy_is_written_as_documented_and_read_back() {
        let docs = RelPath::parse("docs").unwrap();
        for (path, policy, hex) in [
            (Some(docs), Policy::Required, "830b44646f637301"),
            (None, Policy::Off, "830bf602"),
            (None, Policy::Auto, "830bf600"),
        ] {
            let item = Item::Policy { path, policy };
            let bytes = item.to_bytes();
            assert_eq!(data_encoding::HEXLOWER.encode(&bytes), hex);
            assert_eq!(encoding::check(&bytes), Ok(()));
            assert_eq!(Item::from_bytes(&bytes).ok(), Some(item));
        }
    }

    #[test]
    fn an_unknown_policy_is_refused() {
        let bytes = data_encoding::HEXLOWER.decode(b"830bf603").unwrap();
        assert!(Item::from_bytes(&bytes).is_err());
    }
}
