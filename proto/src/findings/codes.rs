//! The table of all findings. A row's doc comment is its entry under "Status warnings" in `docs/troubleshooting.md`; to
//! regenerate that, run `UPDATE_EXPECT=1 cargo test -p p2p_sync_proto manual`. Only `doctor` reports the codes without one.

use super::Kind;
use crate::v1::Severity;

/// The properties of a code.
#[derive(Debug, Clone, Copy)]
pub struct Entry {
    pub(super) kind: Kind,
    /// The severity as a status warning. A check of `doctor` knows more, and sets its own.
    pub(super) severity: Severity,
    /// The path of the web UI's view in which it is resolved, and the label of the button that leads there.
    pub button: Option<(&'static str, &'static str)>,
    /// Whether it runs the notification hook.
    pub notifies: bool,
}

const PROBLEM: Entry = Entry::new(Kind::Problem, Severity::Warning);
/// Some changes do not sync until the user acts.
const BLOCKING: Entry = Entry::new(Kind::Problem, Severity::Error);
/// It can wait. With nothing else, all is well.
const RECOMMENDATION: Entry = Entry::new(Kind::Recommendation, Severity::Warning);
/// It repeats the folder's state, which every display shows anyway.
const STATE: Entry = Entry::new(Kind::Information, Severity::Warning);

impl Entry {
    /// Looks up a code from the wire. An unknown one, from a newer daemon, is a problem.
    #[must_use]
    pub fn of(code: &str) -> Self {
        let row = TABLE.iter().find(|(known, _)| code == *known);
        row.map_or(PROBLEM, |(_, entry)| *entry)
    }

    const fn new(kind: Kind, severity: Severity) -> Self {
        Self {
            kind,
            severity,
            button: None,
            notifies: false,
        }
    }

    const fn button(mut self, path: &'static str, label: &'static str) -> Self {
        self.button = Some((path, label));
        self
    }

    const fn notify(mut self) -> Self {
        self.notifies = true;
        self
    }
}

macro_rules! codes {
    ($($(#[doc = $manual:literal])* $code:ident: $entry:expr,)*) => {
        /// The stable identifier of a finding. It compares equal to its name.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[expect(non_camel_case_types, missing_docs, reason = "a search for a code finds its uses and its row")]
        pub enum Code { $($code,)* }

        impl Code {
            /// Returns the code as JSON and the RPCs spell it.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$code => stringify!($code),)* }
            }
        }

        /// All codes, sorted by name.
        pub const TABLE: &[(Code, Entry)] = &[$((Code::$code, $entry),)*];
        #[cfg(test)]
        const MANUAL: &[&str] = &[$(concat!($($manual),*),)*];
    };
}

impl PartialEq<Code> for &str {
    fn eq(&self, code: &Code) -> bool {
        *self == code.name()
    }
}

impl PartialEq<Code> for String {
    fn eq(&self, code: &Code) -> bool {
        self == code.name()
    }
}

codes! {
    /// No other member is connected. See [`syncctl peers`](monitoring.md#other-devices).
    ALL_PEERS_OFFLINE: PROBLEM.button("/members", "Devices"),
    /// An [ignore pattern](ignoring.md#unusable-rules) or its file is unusable, or exceeds a limit. New files are withheld if the warning says so.
    /// Correct the line that it names.
    BAD_PATTERN: PROBLEM.button("/settings#tab-ignore", "Edit rules"),
    BLOCKED_ELSEWHERE: RECOMMENDATION.button("/members", "Devices"),
    /// Changes that no device has were [cancelled](internals/selection.md#lost-changes) in the last day, since the daemon
    /// started. Restore any file that you had deleted in their favour.
    CHANGES_LOST: RECOMMENDATION.button("/log", "Show the log"),
    /// This device's [role](members.md#changes-that-a-role-does-not-allow) forbids a change. Ask an admin for write access.
    CHANGES_REJECTED: RECOMMENDATION,
    CLOCK_SKEW: PROBLEM,
    CLOCK_UNSET: PROBLEM,
    /// [Resolve the conflict copies](versions.md#resolving-a-conflict).
    CONFLICTS: PROBLEM.button("/#questions", "Review").notify(),
    /// A file was [damaged or unreadable](disks.md#damaged-files). Check the disk.
    DAMAGE_REPAIRED: PROBLEM.notify(),
    /// A file was either damaged or edited without a new time. [Choose between the two
    /// versions](versions.md#resolving-a-conflict).
    DAMAGE_SUSPECTED: PROBLEM.notify(),
    /// A file was [damaged or unreadable](disks.md#damaged-files). Check the disk.
    DAMAGE_UNREPAIRED: BLOCKING.notify(),
    /// The [database was damaged](#damaged-database) or deleted.
    DATABASE_REBUILDING: BLOCKING.notify(),
    /// The [database was damaged](#damaged-database) or deleted.
    DATABASE_REBUILT: PROBLEM.notify(),
    /// Files disappeared while the daemon was not watching, or during the first sync. [Restore or
    /// confirm](#many-files-are-gone).
    DELETIONS_HELD: BLOCKING.button("/#questions", "Review").notify(),
    /// Deletions from before the start wait for a member, which tells whether the device was restored from a backup. `syncctl
    /// confirm-deletes` publishes them now, and `syncctl undo` takes them back.
    DELETIONS_WAITING: RECOMMENDATION,
    /// A member has been offline for longer than `[notify] absent_after`. Connect or [remove it](members.md#removing-a-device).
    DEVICE_ABSENT: PROBLEM.button("/members", "Devices").notify(),
    /// Two machines use the same key, as after cloning or restoring a whole machine. Run `syncctl leave --force` on one and
    /// rejoin. If the key was stolen, [undo its changes](members.md#removing-a-device).
    DEVICE_FORKED: PROBLEM,
    /// [Upgrade](upgrading.md) this device or the named members.
    DEVICE_OUTDATED: PROBLEM,
    /// You [paused](network.md#download-order-and-pausing) a member. Run `syncctl resume --device NAME`.
    DEVICE_PAUSED: RECOMMENDATION.button("/members", "Resume\u{2026}"),
    DEVICE_REMOVED: PROBLEM.button("/", "Activity"),
    /// A directory that another device renamed lost its local group or ACL. [Set them again](moving.md#owners-and-acls). After
    /// a restart, only the log names it.
    DIRECTORY_CLOSED: PROBLEM,
    /// A directory was deleted while another device changed a file in it, so it holds only such files. The command in the
    /// warning restores the others. It is reported for a day, or until a restart.
    DIRECTORY_CONFLICT: RECOMMENDATION.button("/log", "Show the log"),
    DISK_FULL: PROBLEM.button("/settings#tab-versions", "Free space"),
    DISK_LOW: PROBLEM.button("/settings#tab-versions", "Free space"),
    DISK_READ_ONLY: PROBLEM,
    DISK_UNAVAILABLE: PROBLEM,
    /// A file changed without a new modification time while the daemon was stopped, and was synced. If nobody edited it, run
    /// `syncctl restore PATH`. `syncctl scrub` lists and dismisses these files.
    EDIT_ASSUMED: PROBLEM.notify(),
    /// In the last day, an edit followed a concurrent [move](moving.md#what-follows-a-directory) into a hidden directory. Move
    /// the file back if you still need it.
    EDIT_HIDDEN: RECOMMENDATION,
    EDIT_REVERTED: RECOMMENDATION.button("/reverted", "Get it back"),
    /// Files that Samba shares are [read-only](two-offices.md#outdated-files) until their new versions are installed. If those
    /// cannot arrive, run `syncctl unlock --outdated PATH`.
    FILES_OUTDATED: RECOMMENDATION,
    /// A device returned many files to earlier contents. [Undo it](#many-files-are-gone), or accept it with `syncctl
    /// confirm-deletes DEVICE`.
    FILES_REVERTED: RECOMMENDATION.button("/#questions", "Review"),
    /// Entries that may be private are [withheld](ignoring.md#withheld-files). Run `syncctl ignore release PATH`, or ignore them.
    FILES_WITHHELD: PROBLEM.button("/#questions", "Review").notify(),
    /// A program kept writing to a replaced file. Compare the `(displaced …)` file, then rename or delete it.
    FILE_DISPLACED: PROBLEM,
    /// A synced file got a name that a [built-in pattern](ignoring.md#built-in-patterns) ignores, so other devices delete it.
    /// Rename it, or add a pattern: with `!` to sync it, without to end the warning.
    FILE_NOW_IGNORED: PROBLEM,
    /// The folder is [ejected](disks.md#removable-disks). Mount its disk, or run `syncctl resume` if it is still mounted.
    FOLDER_EJECTED: PROBLEM,
    FOLDER_FAILED: PROBLEM.button("/", "Activity"),
    FOLDER_PAUSED: STATE.button("/", "Activity"),
    /// The folder was restored from a backup or snapshot. Newer files are downloaded, and deleted ones removed.
    FOLDER_PUT_BACK: RECOMMENDATION,
    /// `.p2p-sync` was deleted, for example by `git clean -x`. Its old versions are lost; its ignore patterns are restored.
    FOLDER_RESET: RECOMMENDATION,
    /// The file system does not report remote changes, so scans find them.
    FOLDER_SHARED: RECOMMENDATION,
    FOLDER_STARTING: STATE,
    /// Two devices changed one git ref. Merge the [conflict ref](programs.md#git), then delete it.
    GIT_DIVERGED: PROBLEM,
    /// A repository lacks objects or cannot be repaired here. Install `git`, connect the other devices, and run `git fsck`.
    GIT_UNCHECKED: PROBLEM,
    /// A [repository](programs.md#git) has an unknown extension, two ref formats or too many refs. Concurrent work is not
    /// merged, so use one device at a time.
    GIT_UNSUPPORTED: PROBLEM,
    /// Two devices gave a linked worktree the same name. [Add it again](programs.md#git) under different names.
    GIT_WORKTREE_SHARED: PROBLEM,
    /// `.p2psyncignore` was deleted, and its rules still apply. Run `syncctl restore .p2psyncignore`, or create it empty to end
    /// the rules.
    GROUP_RULES_DELETED: PROBLEM,
    /// `.p2psyncignore` cannot be fetched or stored, and a join waits for it. Connect a device that has it, or free disk space.
    GROUP_RULES_MISSING: BLOCKING,
    /// `.p2psyncignore` was deleted before this device got it, so new files are withheld here. Restore or recreate it on a
    /// device that still applies its rules.
    GROUP_RULES_UNKNOWN: PROBLEM,
    /// Other devices wait for files that you ignored after their scan. [Withdraw them](ignoring.md#withdrawing-files), or
    /// remove the rule.
    IGNORED_BUT_QUEUED: PROBLEM.button("/ignore/withdraw", "Withdraw\u{2026}"),
    /// Files were scanned before you ignored them. [Keep them private](ignoring.md#files-that-were-already-scanned) before a
    /// device joins.
    IGNORED_BUT_RECORDED: RECOMMENDATION.button("/ignore/forget", "Keep private\u{2026}"),
    /// The `--join` ticket is used, expired, unknown or for another group. Join with a new one.
    JOIN_FAILED: BLOCKING,
    /// Many local files differ from the group's. [Choose which to keep](getting-started.md#joining-with-existing-files).
    JOIN_HELD: BLOCKING.button("/#questions", "Review").notify(),
    /// You accepted an offer while its sender was offline. The folder joins when that device connects.
    JOIN_QUEUED: PROBLEM.button("/", "Activity"),
    /// A device asks to join. Run `syncctl approve` if you recognise it.
    JOIN_REQUESTED: PROBLEM.button("/#questions", "Review").notify(),
    /// This device has asked to join by name. Run `syncctl approve` on the other one.
    JOIN_UNAPPROVED: PROBLEM.button("/pairing", "Show the code"),
    /// No address in the `--join` ticket responds. Start the other daemon, or see [Network](network.md).
    JOIN_WAITING: PROBLEM,
    /// No member confirmed this device's departure. Connect one and run `syncctl leave` again.
    LEAVE_UNFINISHED: PROBLEM.button("/leave-group", "Finish"),
    /// A member's events exceed the quota. Check `syncctl log --device NAME`, and remove it if necessary.
    LEDGER_QUOTA: PROBLEM,
    /// A joined, moved or restored folder contains files that the group has deleted. [Keep or discard them](disks.md#leftovers).
    LEFTOVERS: PROBLEM.button("/#questions", "Review").notify(),
    /// This device's role or receive-only mode forbids publishing the listed files; a `(local copy)` is an edit that was
    /// reverted. Move them out, ignore them, or change the role or mode.
    LOCAL_ONLY: PROBLEM.button("/files", "Show files"),
    LOCKS_BLOCKED: PROBLEM.button("/settings#tab-locking", "Lock settings"),
    /// [Too few lock voters](#a-file-cannot-be-locked) are online.
    LOCKS_UNAVAILABLE: PROBLEM.button("/settings#tab-locking", "Lock settings"),
    /// Another device broke your lock. Lock the file again before you edit it.
    LOCK_BROKEN: PROBLEM.button("/#locks", "Locks").notify(),
    /// Losing this device would leave no owner. Add one, and back up the [recovery phrase](members.md#recovery-phrase).
    LONE_OWNER: RECOMMENDATION.button("/members", "Devices"),
    /// A device deleted or rewrote many files. [Restore or confirm](#many-files-are-gone).
    MASS_CHANGES: BLOCKING.button("/#questions", "Review").notify(),
    /// A mass change was too slow or scattered to be held. [Undo it](#many-files-are-gone), or accept it with `syncctl
    /// confirm-deletes DEVICE`.
    MASS_CHANGE_APPLIED: PROBLEM.button("/#questions", "Review").notify(),
    /// [Upgrade](upgrading.md) this device or the named members.
    MEMBER_OUTDATED: PROBLEM,
    /// Free the [metrics](monitoring.md#prometheus) address, or change `[metrics] listen`.
    METRICS_UNAVAILABLE: PROBLEM,
    /// No address in `[network] listen` is available, for example before a VPN is up. The daemon retries every 2 seconds.
    NOT_LISTENING: PROBLEM.button("/this-device", "Device settings"),
    NOT_RESPONDING: PROBLEM,
    NOT_RUNNING: PROBLEM,
    /// Some paths cannot be synced. Fix the cause in `.folder.stuck`; retries are automatic.
    PATH_STUCK: BLOCKING.button("/#stuck", "Show why").notify(),
    /// An ignore pattern [followed a renamed directory](ignoring.md#renamed-directories). Add the new pattern, then remove the
    /// old one.
    PATTERN_MOVED: PROBLEM.button("/settings#tab-ignore", "Edit rules"),
    PAUSED_ELSEWHERE: RECOMMENDATION.button("/members", "Devices"),
    /// A configured address or the [default port](network.md#firewalls-and-port-forwarding) is unavailable. Free it, or set
    /// `[network] listen`.
    PORT_UNAVAILABLE: PROBLEM.button("/this-device", "Device settings"),
    /// [Approve or reject a purge](versions.md#purging-a-file) on this device.
    PURGES_HELD: PROBLEM.notify(),
    /// A [removed device](members.md#removing-a-device) changed files after the last change that its remover had. They stay
    /// here until you run `syncctl quarantine accept PATH` or `syncctl quarantine drop PATH`.
    QUARANTINE_HELD: BLOCKING.notify(),
    RECOVERY_MISSING: RECOMMENDATION.button("/recovery/new", "Create one"),
    RECOVERY_ORPHANED: PROBLEM,
    /// Losing this device would leave no owner. Add one, and back up the [recovery phrase](members.md#recovery-phrase).
    RECOVERY_UNREAD: RECOMMENDATION.button("/recovery", "Back up"),
    /// A [relay](network.md#relays-and-nat-traversal) is unreachable or grants no reservation. Check it and its port.
    RELAY_DOWN: PROBLEM.button("/members", "Devices"),
    /// A member has not confirmed that you [removed a device](members.md#removing-a-device), and may still sync with it. Connect or
    /// resume that member, or remove it too.
    REMOVAL_UNCONFIRMED: PROBLEM,
    /// Files that SMB clients open are not locked. Start the [bridge](two-offices.md#when-something-is-down), or read
    /// `journalctl -u p2p-sync-samba`.
    SAMBA_BRIDGE_DOWN: BLOCKING,
    SAMBA_OWNER: PROBLEM,
    SAMBA_SHARE: PROBLEM,
    /// You saved a file that another device had locked. [Resolve the conflict](versions.md#resolving-a-conflict) when the lock
    /// has ended.
    // The `#` keeps it out of the count of questions, which has its conflict already.
    SAVED_UNDER_LOCK: PROBLEM.button("/#questions", "Compare").notify(),
    /// A save has no [copy](versions.md#your-own-saves), so overwriting or deleting it may lose it. Connect another device,
    /// free disk space, or raise `[versions] own_saves`.
    SAVES_NOT_KEPT: RECOMMENDATION.button("/settings#tab-versions", "Change"),
    /// Other devices changed this [send-only](one-way-sync.md#send-only) folder's files. Run `syncctl override`, or change the
    /// mode to accept the changes.
    SEND_ONLY_DIFFERS: PROBLEM.button("/override", "Review"),
    /// A limit has two likely readings, such as `keep = "6m"` or `max_size = "25"`. Write its unit in full: `"6mo"`, `"25%"`.
    SETTING_AMBIGUOUS: PROBLEM.button("/settings#tab-versions", "Change"),
    /// The state is [lost or outdated](#lost-or-outdated-state).
    STATE_LOST: BLOCKING,
    /// The state is [lost or outdated](#lost-or-outdated-state).
    STATE_OLD: BLOCKING,
    /// A line of `.stignore` has [no exact translation](syncthing.md#ignore-patterns), so more files are ignored.
    STIGNORE_INEXACT: PROBLEM,
    /// This device holds 900 locks, so further open documents are not locked. Close some.
    TOO_MANY_OPEN_DOCUMENTS: PROBLEM,
    /// Objects in the [vault](vault.md#checking-a-vault) were damaged or deleted, and were replaced where possible. Run
    /// `syncctl vault check --read-data`, which lists them and clears the warning. If it recurs, replace the disk.
    VAULT_DAMAGED: PROBLEM.notify(),
    /// The [vault](vault.md) cannot be updated, for example because its disk is full. The daemon keeps trying; after fixing the
    /// cause, `syncctl wait --for vault` tries at once.
    VAULT_FAILED: PROBLEM.notify(),
    /// The [vault](vault.md) has lacked a change for a day, or has had no complete backup for a week. Connect its disk, or see
    /// which files it lacks with `syncctl vault status`.
    VAULT_STALE: PROBLEM.notify(),
    /// The [vault](vault.md#syncing) has changes that this device cannot apply, so its files may be out of date. Run
    /// `syncctl wait --for vault` on another member. If the warning stays, check there whether this device was removed.
    VAULT_UNREADABLE: PROBLEM,
    /// This lock voter lost its state, and [recovers](internals/self-healing.md#voter-recovery) by itself. Connect the members
    /// that `status` names.
    VOTER_RECOVERING: PROBLEM,
    VOTER_REMOVED: RECOMMENDATION.button("/settings#tab-locking", "Lock settings"),
    /// Raise the named inotify limit. Until then, the folder is scanned every 10 seconds, less often if it is large.
    WATCHER_DEGRADED: PROBLEM,
    /// The password, certificate or address for [remote access](remote-access.md) is missing or unusable.
    WEB_UNAVAILABLE: PROBLEM.button("/this-device", "Device settings"),
}

#[cfg(test)]
mod tests {
    use std::{env, fs};

    use super::*;

    const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs");
    const HEAD: &str = "| Code | Meaning and action |\n|---|---|\n";

    #[test]
    fn the_manual_explains_every_code() {
        assert!(TABLE.is_sorted_by_key(|(code, _)| code.name()));
        let checks = fs::read_to_string(format!("{DOCS}/internals/api.md")).unwrap();
        let mut rows: Vec<(String, &str)> = Vec::new();
        for ((code, _), text) in TABLE.iter().zip(MANUAL) {
            let name = format!("`{}`", code.name());
            match rows.iter_mut().find(|(_, known)| known == text) {
                Some((names, _)) => *names = format!("{names}, {name}"),
                None if text.is_empty() => assert!(checks.contains(&name), "{name} is not documented"),
                None => rows.push((name, text)),
            }
        }
        let rows: Vec<_> = rows
            .iter()
            .map(|(names, text)| format!("| {names} |{text} |\n"))
            .collect();
        let path = format!("{DOCS}/troubleshooting.md");
        let page = fs::read_to_string(&path).unwrap();
        let expected = format!("{}{HEAD}{}", page.split_once(HEAD).unwrap().0, rows.concat());
        if env::var_os("UPDATE_EXPECT").is_some() {
            fs::write(path, expected).unwrap();
        } else {
            assert!(
                page == expected,
                "Run: UPDATE_EXPECT=1 cargo test -p p2p_sync_proto manual"
            );
        }
    }
}
