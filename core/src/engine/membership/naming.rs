//! The name of this device.

use std::collections::BTreeMap;

use crate::engine::group::Group;
use crate::engine::joining::Joining;
use crate::engine::{CommandError, Context, Parts, Reply};
use crate::ids::DeviceId;
use crate::ledger::{EventKind, Item, MAX_NAME};

/// Setting: the name that the user gave this device, which overrides the configured one.
const NAME: &str = "name";

/// Returns the name that the user gave this device. Earlier releases have no setting for it, and recorded it only in the
/// group.
pub(in crate::engine) fn renamed(
    settings: &BTreeMap<String, Vec<u8>>,
    group: Option<&Group>,
    me: &DeviceId,
) -> Option<String> {
    let stored = settings
        .get(NAME)
        .and_then(|name| String::from_utf8(name.clone()).ok());
    stored.or_else(|| group?.renamed(me).map(str::to_owned))
}

impl Joining {
    /// Stores the name that the user gave this device, so that it survives a restart and a change of groups.
    pub(in crate::engine) fn keep_name(&mut self, cx: &mut Context<'_>) {
        if self.is_renamed {
            let name = self.name.clone().into_bytes();
            cx.pending.set_setting(NAME, Some(name));
        }
    }
}

impl Parts {
    /// Renames this device.
    pub(super) fn rename(&mut self, name: &str, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        let group = self.group_to_change()?;
        if name.is_empty() || name.len() > MAX_NAME || name.chars().any(char::is_control) {
            return Err(CommandError::Invalid(
                "The name must be 1 to 256 bytes long, without control characters",
            ));
        }
        if !group.is_member(&self.merge.replica.me) {
            return Err(CommandError::NotAllowed);
        }
        name.clone_into(&mut self.joining.name);
        self.joining.is_renamed = true;
        self.joining.keep_name(cx);
        self.publish(EventKind::Admin, vec![Item::Name(name.to_owned())], cx);
        Ok(Reply::Done)
    }
}
