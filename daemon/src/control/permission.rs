//! Permission errors that name the role a command needs and the role this device has.
//!
//! The engine decides whether a command is allowed; this module only explains a refusal.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{CommandError, LockCommand, MembersCommand};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::lock::LockError;
use p2p_sync_proto::words::device_text;
use tonic::Status;

use super::convert;
use super::status::{from_error, with_message};
use crate::sync::api::{ControlError, StatusSnapshot};

/// An action and the lowest role that may perform it.
#[derive(Debug)]
pub(super) struct Requirement {
    /// Completes "Cannot ...".
    pub(super) action: String,
    role: Role,
}

impl Requirement {
    pub(super) fn new(action: impl Into<String>, role: Role) -> Self {
        let action = action.into();
        Self { action, role }
    }

    /// The requirement for commands that write to the folder.
    pub(super) fn write() -> Self {
        Self::new("change files", Role::Editor)
    }

    pub(super) fn to_admit(role: Role) -> Self {
        Self::new(format!("add a device as {role}"), granter(role))
    }

    pub(super) fn of_members(command: &MembersCommand, names: &StatusSnapshot) -> Self {
        let name = |device: &DeviceId| device_text(&convert::named(*device, names));
        match command {
            MembersCommand::ChangeRole { device, wanted, .. } => {
                let action = format!("give {} the {} role", name(device), wanted.role);
                Self::new(action, granter(wanted.role))
            }
            MembersCommand::Remove { devices, .. } => {
                let devices: Vec<String> = devices.iter().map(name).collect();
                Self::new(format!("remove {}", devices.join(", ")), Role::Admin)
            }
            MembersCommand::SetPerson { device, .. } => {
                Self::new(format!("set the person for {}", name(device)), Role::Admin)
            }
            MembersCommand::CancelInvite { .. } => Self::new("revoke the invite", Role::Admin),
            _ => Self::new("change the group", Role::Viewer),
        }
    }

    pub(super) fn of_lock(command: &LockCommand) -> Self {
        match command {
            LockCommand::Acquire { resource, .. } => Self::new(format!("lock {resource}"), Role::Editor),
            LockCommand::Break { resource, .. } => {
                Self::new(format!("break the lock on {resource}"), Role::Admin)
            }
            LockCommand::SetVoters { .. } => Self::new("change the lock voters", Role::Owner),
            LockCommand::SetPolicy { .. } => Self::new("change the lock policy", Role::Owner),
            _ => Self::new("use locks", Role::Editor),
        }
    }

    /// Converts any error to a status. `held` is this device's role.
    pub(super) fn status(&self, error: &ControlError, held: Option<Role>) -> Status {
        self.denial(error, held).unwrap_or_else(|| from_error(error))
    }

    /// Converts a permission error to a status; returns `None` for other errors.
    pub(super) fn denial(&self, error: &ControlError, held: Option<Role>) -> Option<Status> {
        let is_outranked = match error {
            ControlError::Command(CommandError::Outranked) => true,
            ControlError::Command(CommandError::NotAllowed | CommandError::Lock(LockError::Denied)) => false,
            _ => return None,
        };
        let needed = self.role;
        let why = match held {
            None => "this device is not a member of the group".to_owned(),
            Some(Role::Owner) if is_outranked => {
                "only a device that became an owner before this one can do that".to_owned()
            }
            Some(held) if is_outranked => format!("the owner role is required; this device's role is {held}"),
            Some(held) if held < needed => {
                format!("the {needed} role is required; this device's role is {held}")
            }
            Some(held) => format!("this device's {held} role does not cover all affected paths"),
        };
        Some(with_message(error, format!("Cannot {}: {why}", self.action)))
    }
}

/// Returns the lowest role that may grant `role`.
const fn granter(role: Role) -> Role {
    if Role::Admin.may_give(role) {
        Role::Admin
    } else {
        Role::Owner
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_names_the_action_and_both_roles() {
        let removal = Requirement::new("remove anna", Role::Admin);
        let messages = [
            (CommandError::NotAllowed, Some(Role::Editor)),
            (CommandError::NotAllowed, Some(Role::Admin)),
            (CommandError::NotAllowed, None),
            (CommandError::Outranked, Some(Role::Admin)),
            (CommandError::Outranked, Some(Role::Owner)),
        ]
        .map(|(error, held)| {
            let status = removal.status(&error.into(), held);
            assert_eq!(status.code(), tonic::Code::PermissionDenied);
            status.message().to_owned()
        });
        assert_eq!(
            messages,
            [
                "Cannot remove anna: the admin role is required; this device's role is editor",
                "Cannot remove anna: this device's admin role does not cover all affected paths",
                "Cannot remove anna: this device is not a member of the group",
                "Cannot remove anna: the owner role is required; this device's role is admin",
                "Cannot remove anna: only a device that became an owner before this one can do that",
            ]
        );
        assert!(removal.denial(&ControlError::Stopping, None).is_none());
    }
}
