//! Stable error identifiers: `reason` in `google.rpc.ErrorInfo`, domain [`DOMAIN`].
//!
//! The daemon sends them, `syncctl` maps them to exit codes and hints, scripts may match on them. None is ever renamed.

/// The `domain` of every `ErrorInfo`.
pub const DOMAIN: &str = "p2psync";

/// The caller is neither root, nor the daemon's user, nor in its group.
pub const CALLER_NOT_PERMITTED: &str = "CALLER_NOT_PERMITTED";
/// The caller is in the read-only group, and the call does more than read.
pub const CALLER_READS_ONLY: &str = "CALLER_READS_ONLY";
/// The device is in no group yet.
pub const NO_GROUP: &str = "NO_GROUP";
/// The device's role does not allow it.
pub const ROLE_TOO_LOW: &str = "ROLE_TOO_LOW";
/// What would be changed was given by a device that is as senior, or more.
pub const OUTRANKED: &str = "OUTRANKED";
/// No member has this id or name.
pub const NO_SUCH_MEMBER: &str = "NO_SUCH_MEMBER";
/// There is no such invite.
pub const NO_SUCH_INVITE: &str = "NO_SUCH_INVITE";
/// The secret of the recovery key is not on this device.
pub const NO_RECOVERY: &str = "NO_RECOVERY";
/// The secret is not that of the group's recovery key.
pub const WRONG_RECOVERY: &str = "WRONG_RECOVERY";
/// A lock is in the way.
pub const LOCKED: &str = "LOCKED";
/// There is no lock on what was named.
pub const NO_SUCH_LOCK: &str = "NO_SUCH_LOCK";
/// Too few voters could be reached.
pub const NO_QUORUM: &str = "NO_QUORUM";
/// A device that is to grant locks cannot be reached.
pub const VOTER_UNREACHABLE: &str = "VOTER_UNREACHABLE";
/// These devices grant the locks already.
pub const SAME_VOTERS: &str = "SAME_VOTERS";
/// A voter has lost its state, or has no room.
pub const VOTER_UNFIT: &str = "VOTER_UNFIT";
/// The device holds as many locks as it may.
pub const TOO_MANY_LOCKS: &str = "TOO_MANY_LOCKS";
/// The device cannot hand over what the group needs from it.
pub const CANNOT_LEAVE: &str = "CANNOT_LEAVE";
/// Files could not be read, and so were not sent.
pub const NOT_READ: &str = "NOT_READ";
/// A newer version is not on this device yet.
pub const BEHIND: &str = "BEHIND";
/// What was named is the beginning of several ids, or the name of several devices.
pub const AMBIGUOUS: &str = "AMBIGUOUS";
/// An argument makes no sense.
pub const INVALID_ARGUMENT: &str = "INVALID_ARGUMENT";
/// The text is not a ticket.
pub const BAD_TICKET: &str = "BAD_TICKET";
/// The text is not an address of a device.
pub const BAD_ADDRESS: &str = "BAD_ADDRESS";
/// The bytes are not a path of the folder.
pub const BAD_PATH: &str = "BAD_PATH";
/// The device is already in a group with others.
pub const ALREADY_IN_GROUP: &str = "ALREADY_IN_GROUP";
/// The state is an old copy: the device waits for its own newest events.
pub const STATE_OLD: &str = "STATE_OLD";
/// Another join is under way here, or the inviting device is busy.
pub const BUSY: &str = "BUSY";
/// The inviting device does not know the invite.
pub const INVITE_UNKNOWN: &str = "INVITE_UNKNOWN";
/// The invite's time is over.
pub const INVITE_EXPIRED: &str = "INVITE_EXPIRED";
/// The invite was used as often as it may be.
pub const INVITE_USED_UP: &str = "INVITE_USED_UP";
/// The reached device may not admit anybody.
pub const INVITER_MAY_NOT_ADMIT: &str = "INVITER_MAY_NOT_ADMIT";
/// No device of the ticket could be reached in time.
pub const INVITER_UNREACHABLE: &str = "INVITER_UNREACHABLE";
/// No device or group on the local network has the name.
pub const NO_SUCH_NAME: &str = "NO_SUCH_NAME";
/// Several groups on the local network answer to the name.
pub const NAME_AMBIGUOUS: &str = "NAME_AMBIGUOUS";
/// The device that was asked does not know of the request any more, or sent no way into its group.
pub const JOIN_TURNED_DOWN: &str = "JOIN_TURNED_DOWN";
/// The join was not approved in time.
pub const NOT_APPROVED: &str = "NOT_APPROVED";
/// No such device asks to be let in, or several whose ids begin so.
pub const NO_SUCH_REQUEST: &str = "NO_SUCH_REQUEST";
/// The digits are not those that the device shows.
pub const WRONG_CODE: &str = "WRONG_CODE";
/// No address is known that could stand on a ticket.
pub const NO_ADDRESS: &str = "NO_ADDRESS";
/// No such version of the path is known.
pub const NO_SUCH_VERSION: &str = "NO_SUCH_VERSION";
/// No device that is connected has the bytes.
pub const BYTES_NOT_AT_HAND: &str = "BYTES_NOT_AT_HAND";
/// There is no conflict of the path.
pub const NO_CONFLICT: &str = "NO_CONFLICT";
/// Something is other than the caller has seen.
pub const CHANGED_MEANWHILE: &str = "CHANGED_MEANWHILE";
/// The program that puts such files together did not.
pub const NOT_MERGED: &str = "NOT_MERGED";
/// The group's folder has no such directory.
pub const NO_SUCH_DIRECTORY: &str = "NO_SUCH_DIRECTORY";
/// The files do not fit on the disk.
pub const NO_ROOM: &str = "NO_ROOM";
/// The path is ignored on this device.
pub const PATH_IGNORED: &str = "PATH_IGNORED";
/// There is no such event, path or device in the ledger.
pub const NO_SUCH_EVENT: &str = "NO_SUCH_EVENT";
/// The ledger does not show that the author's role allowed the item.
pub const NOT_PROVABLE: &str = "NOT_PROVABLE";
/// The stored ledger is not what was once checked.
pub const LEDGER_DAMAGED: &str = "LEDGER_DAMAGED";
/// The disk refused.
pub const IO: &str = "IO";
/// The folder is not kept any more, since a disk failed; only a restart helps.
pub const FOLDER_FAILED: &str = "FOLDER_FAILED";
/// The daemon contradicts itself.
pub const INTERNAL: &str = "INTERNAL";
/// The daemon did not get to it in time.
pub const TIMEOUT: &str = "TIMEOUT";
/// The daemon is stopping.
pub const STOPPING: &str = "STOPPING";
/// The daemon cannot run; the message has the reason.
pub const CANNOT_RUN: &str = "CANNOT_RUN";
/// The daemon has no folder of that name, or none at all.
pub const NO_SUCH_FOLDER: &str = "NO_SUCH_FOLDER";
/// The daemon has several folders, and the call selects none.
pub const FOLDER_AMBIGUOUS: &str = "FOLDER_AMBIGUOUS";
/// A folder cannot be added, moved, removed or shared; the message has the reason.
pub const FOLDER_REFUSED: &str = "FOLDER_REFUSED";
/// The daemon cannot write to the directory.
pub const FOLDER_UNREACHABLE: &str = "FOLDER_UNREACHABLE";
/// Only root and the daemon's user may make this call.
pub const CALLER_NOT_OWNER: &str = "CALLER_NOT_OWNER";
/// The recovery phrase is still on this device, because nobody has written it down. Only release 0.4.0 refuses a call for that.
pub const RECOVERY_UNREAD: &str = "RECOVERY_UNREAD";
/// The folder has no vault on this device.
pub const NO_VAULT: &str = "NO_VAULT";
/// The folder already has another vault on this device.
pub const HAS_VAULT: &str = "HAS_VAULT";
/// The vault's directory is absent, or its server is unreachable.
pub const VAULT_OFFLINE: &str = "VAULT_OFFLINE";
/// Nothing may be deleted from the vault now.
pub const VAULT_KEPT: &str = "VAULT_KEPT";
/// The vault cannot be read or written.
pub const VAULT_FAILED: &str = "VAULT_FAILED";
