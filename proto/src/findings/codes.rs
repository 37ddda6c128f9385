//! The table of all findings. A row has its code's properties and, after `=>`, the actions that it suggests by default.
//!
//! Its doc comment is the entry under "Status warnings" in `docs/troubleshooting.md`; to
//! regenerate that, run `UPDATE_EXPECT=1 cargo test -p p2p_sync_proto manual`. Only `doctor` reports the codes without one.

use super::Kind;
use crate::action::{advice, elsewhere, here, on_device, see};
use crate::v1::{Action, Severity};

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
    ($($(#[doc = $manual:literal])* $code:ident: $entry:expr $(=> [$($action:expr),+ $(,)?])?,)*) => {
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

            /// Returns the default actions.
            #[must_use]
            pub fn actions(self) -> Vec<Action> {
                match self { $(Self::$code => vec![$($($action),+)?],)* }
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

const FREE_SPACE: &str = "free disk space, lower [folder] min_free, or prune old versions";
const LOST_VOTER: &str = "If a device is gone for good, an owner can run";
const STAY: &str = "to stop sharing this folder instead, run";
const END_RULES: &str = "To end the rules, create it as an empty file";

codes! {
    /// No other member is connected. See [`syncctl peers`](monitoring.md#other-devices).
    ALL_PEERS_OFFLINE: PROBLEM.button("/members", "Devices")
        => [here("if one is switched on, see why", "peers")],
    /// An [ignore pattern](ignoring.md#unusable-rules) or its file is unusable, or exceeds a limit. New files are withheld if the warning says so.
    /// Correct the line that it names.
    BAD_PATTERN: PROBLEM.button("/settings#tab-ignore", "Edit rules"),
    BLOCKED_ELSEWHERE: RECOMMENDATION.button("/members", "Devices")
        => [elsewhere("to see why, run there", "status")],
    /// Changes that no device has were [cancelled](internals/selection.md#lost-changes) in the last day, since the daemon
    /// started. Restore any file that you had deleted in their favour.
    CHANGES_LOST: RECOMMENDATION.button("/log", "Show the log") => [here("To check", "log")],
    /// This device's [role](members.md#changes-that-a-role-does-not-allow) forbids a change. Ask an admin for write access.
    CHANGES_REJECTED: RECOMMENDATION,
    CLOCK_SKEW: PROBLEM,
    CLOCK_UNSET: PROBLEM,
    /// [Resolve the conflict copies](versions.md#resolving-a-conflict).
    CONFLICTS: PROBLEM.button("/#questions", "Review").notify() => [here("to resolve, run", "conflict")],
    /// A file was [damaged or unreadable](disks.md#damaged-files). Check the disk.
    DAMAGE_REPAIRED: PROBLEM.notify() => [advice("Check the disk"), here("for details run", "scrub")],
    /// A file was either damaged or edited without a new time. [Choose between the two
    /// versions](versions.md#resolving-a-conflict).
    DAMAGE_SUSPECTED: PROBLEM.notify() => [here("Compare them and choose", "conflict list")],
    /// A file was [damaged or unreadable](disks.md#damaged-files). Check the disk.
    DAMAGE_UNREPAIRED: BLOCKING.notify()
        => [advice("Connect a device with an intact copy"), here("for other options run", "scrub")],
    /// The [database was damaged](#damaged-database) or deleted.
    DATABASE_REBUILDING: BLOCKING.notify() => [here("or run", "peers connect ADDRESS")],
    /// The [database was damaged](#damaged-database) or deleted.
    DATABASE_REBUILT: PROBLEM.notify(),
    /// Files disappeared while the daemon was not watching, or during the first sync. [Restore or
    /// confirm](#many-files-are-gone).
    DELETIONS_HELD: BLOCKING.button("/#questions", "Review").notify()
        => [here("To restore the files", "undo held"), here("To delete them on all devices", "confirm-deletes")],
    /// Deletions from before the start wait for a member, which tells whether the device was restored from a backup. `syncctl
    /// confirm-deletes` publishes them now, and `syncctl undo` takes them back.
    DELETIONS_WAITING: RECOMMENDATION,
    /// A member has been offline for longer than `[notify] absent_after`. Connect or [remove it](members.md#removing-a-device).
    DEVICE_ABSENT: PROBLEM.button("/members", "Devices").notify()
        => [here("bring it online, or if it is gone for good", "member remove DEVICE")],
    /// Two machines use the same key, as after cloning or restoring a whole machine. Run `syncctl leave --force` on one and
    /// rejoin. If the key was stolen, [undo its changes](members.md#removing-a-device).
    DEVICE_FORKED: PROBLEM => [here("If you suspect a stolen key", "member remove DEVICE")],
    /// [Upgrade](upgrading.md) this device or the named members.
    DEVICE_OUTDATED: PROBLEM,
    /// You [paused](network.md#download-order-and-pausing) a member. Run `syncctl resume --device NAME`.
    DEVICE_PAUSED: RECOMMENDATION.button("/members", "Resume\u{2026}")
        => [here("to continue", "resume --device DEVICE")],
    DEVICE_REMOVED: PROBLEM.button("/", "Activity")
        => [advice("ask a member for a new invite"), here("then run", "join TICKET")],
    /// A directory that another device renamed lost its local group or ACL. [Set them again](moving.md#owners-and-acls). After
    /// a restart, only the log names it.
    DIRECTORY_CLOSED: PROBLEM,
    /// A directory was deleted while another device changed a file in it, so it holds only such files. The command in the
    /// warning restores the others. It is reported for a day, or until a restart.
    DIRECTORY_CONFLICT: RECOMMENDATION.button("/log", "Show the log")
        => [here("To restore the others", "undo EVENT")],
    DISK_FULL: PROBLEM.button("/settings#tab-versions", "Free space") => [here(FREE_SPACE, "versions")],
    DISK_LOW: PROBLEM.button("/settings#tab-versions", "Free space") => [here(FREE_SPACE, "versions")],
    DISK_READ_ONLY: PROBLEM
        => [advice("check the kernel log for disk errors, then remount it; a service needs it in ReadWritePaths=")],
    DISK_UNAVAILABLE: PROBLEM => [advice("mount the disk, or put the directory back")],
    /// A file changed without a new modification time while the daemon was stopped, and was synced. If nobody edited it, run
    /// `syncctl restore PATH`. `syncctl scrub` lists and dismisses these files.
    EDIT_ASSUMED: PROBLEM.notify()
        => [here("If nobody edited it, run", "restore PATH"), here("to list and dismiss these files, run", "scrub")],
    /// In the last day, an edit followed a concurrent [move](moving.md#what-follows-a-directory) into a hidden directory. Move
    /// the file back if you still need it.
    EDIT_HIDDEN: RECOMMENDATION,
    EDIT_REVERTED: RECOMMENDATION.button("/reverted", "Get it back") => [
        here("If there is no (local copy) beside it, find the version", "history PATH"),
        here("Then save a copy", "restore PATH --version ID -o COPY"),
    ],
    /// Files that Samba shares are [read-only](two-offices.md#outdated-files) until their new versions are installed. If those
    /// cannot arrive, run `syncctl unlock --outdated PATH`.
    FILES_OUTDATED: RECOMMENDATION => [here("to edit anyway, run", "unlock --outdated PATH")],
    /// A device returned many files to earlier contents. [Undo it](#many-files-are-gone), or accept it with `syncctl
    /// confirm-deletes DEVICE`.
    FILES_REVERTED: RECOMMENDATION.button("/#questions", "Review")
        => [here("To undo that", "undo CHANGE"), here("To accept it", "confirm-deletes DEVICE")],
    /// Entries that may be private are [withheld](ignoring.md#withheld-files). Run `syncctl ignore release PATH`, or ignore them.
    FILES_WITHHELD: PROBLEM.button("/#questions", "Review").notify()
        => [here("To publish", "ignore release PATH"), here("To keep private", "ignore add PATTERN")],
    /// A program kept writing to a replaced file. Compare the `(displaced …)` file, then rename or delete it.
    FILE_DISPLACED: PROBLEM,
    /// A synced file got a name that a [built-in pattern](ignoring.md#built-in-patterns) ignores, so other devices delete it.
    /// Rename it, or add a pattern: with `!` to sync it, without to end the warning.
    FILE_NOW_IGNORED: PROBLEM => [here("or run", "ignore add !PATTERN")],
    /// The folder is [ejected](disks.md#removable-disks). Mount its disk, or run `syncctl resume` if it is still mounted.
    FOLDER_EJECTED: PROBLEM.button("/", "Activity") => [here("to do so, run", "resume")],
    FOLDER_FAILED: PROBLEM.button("/", "Activity"),
    FOLDER_PAUSED: STATE.button("/", "Activity") => [here("to continue", "resume")],
    /// The folder was restored from a backup or snapshot. Newer files are downloaded, and deleted ones removed.
    FOLDER_PUT_BACK: RECOMMENDATION,
    /// `.p2p-sync` was deleted, for example by `git clean -x`. Its old versions are lost; its ignore patterns are restored.
    FOLDER_RESET: RECOMMENDATION,
    /// The file system does not report remote changes, so scans find them.
    FOLDER_SHARED: RECOMMENDATION,
    FOLDER_STARTING: STATE => [here("connect a member, or join a group", "join TICKET")],
    /// The folder that this device has joined does not fit on its disk, so nothing is downloaded. Free space, or [take a
    /// part](nas-and-laptops.md#joining).
    FOLDER_TOO_LARGE: BLOCKING.button("/directories", "Choose a part")
        => [here("To keep only a directory here", "include DIR"), here("To download files on demand", "exclude .")],
    /// Two devices changed one git ref. Merge the [conflict ref](programs.md#git), then delete it.
    GIT_DIVERGED: PROBLEM,
    /// A repository lacks objects or cannot be repaired here. Install `git`, connect the other devices, and run `git fsck`.
    GIT_UNCHECKED: PROBLEM,
    /// A [repository](programs.md#git) has an unknown extension, two ref formats or too many refs. Concurrent work is not
    /// merged, so use one device at a time.
    GIT_UNSUPPORTED: PROBLEM => [here("if two changed it, run git fsck, and see", "conflict list")],
    /// Two devices gave a linked worktree the same name. [Add it again](programs.md#git) under different names.
    GIT_WORKTREE_SHARED: PROBLEM,
    /// `.p2psyncignore` was deleted, and its rules still apply. Run `syncctl restore .p2psyncignore`, or create it empty to end
    /// the rules.
    GROUP_RULES_DELETED: PROBLEM => [here("To bring it back", "restore .p2psyncignore"), advice(END_RULES)],
    /// `.p2psyncignore` cannot be fetched or stored, and a join waits for it. Connect a device that has it, or free disk space.
    GROUP_RULES_MISSING: BLOCKING,
    /// `.p2psyncignore` was deleted before this device got it, so new files are withheld here. Restore or recreate it on a
    /// device that still applies its rules.
    GROUP_RULES_UNKNOWN: PROBLEM
        => [elsewhere("To bring it back, run on one of them", "restore .p2psyncignore"), advice(END_RULES)],
    /// Other devices wait for files that you ignored after their scan. [Withdraw them](ignoring.md#withdrawing-files), or
    /// remove the rule.
    IGNORED_BUT_QUEUED: PROBLEM.button("/ignore/withdraw", "Withdraw\u{2026}")
        => [here("To stop them waiting", "ignore withdraw")],
    /// Files were scanned before you ignored them. [Keep them private](ignoring.md#files-that-were-already-scanned) before a
    /// device joins.
    IGNORED_BUT_RECORDED: RECOMMENDATION.button("/ignore/forget", "Keep private\u{2026}")
        => [here("To prevent that", "ignore forget")],
    /// The `--join` ticket is used, expired, unknown or for another group. Join with a new one.
    JOIN_FAILED: BLOCKING => [
        elsewhere("To join, create a ticket on a member", "invite create"),
        here("then run here", "join TICKET"),
        here(STAY, "leave --yes"),
    ],
    /// Many local files differ from the group's. [Choose which to keep](getting-started.md#joining-with-existing-files).
    JOIN_HELD: BLOCKING.button("/#questions", "Review").notify()
        => [here("choose with", "join --keep-both"), here("or", "join --prefer-group")],
    /// You accepted an offer while its sender was offline. The folder joins when that device connects.
    JOIN_QUEUED: PROBLEM.button("/", "Activity")
        => [advice("this folder joins when that device connects"), on_device("to cancel", "folder decline NAME")],
    /// A device asks to join. Run `syncctl approve` if you recognise it.
    JOIN_REQUESTED: PROBLEM.button("/#questions", "Review").notify()
        => [here("approve it with the six digits on its screen", "approve DEVICE DIGITS")],
    /// This device has asked to join by name. Run `syncctl approve` on the other one.
    JOIN_UNAPPROVED: PROBLEM.button("/pairing", "Show the code")
        => [elsewhere("on the other device, run", "approve")],
    /// No address in the `--join` ticket responds. Start the other daemon, or see [Network](network.md).
    JOIN_WAITING: PROBLEM => [here(STAY, "leave --yes")],
    /// No member confirmed this device's departure. Connect one and run `syncctl leave` again.
    LEAVE_UNFINISHED: PROBLEM.button("/leave-group", "Finish") => [here("To finish", "leave")],
    /// A member's events exceed the quota. Check `syncctl log --device NAME`, and remove it if necessary.
    LEDGER_QUOTA: PROBLEM => [here("to review them", "log --device DEVICE")],
    /// A joined, moved or restored folder contains files that the group has deleted. [Keep or discard them](disks.md#leftovers).
    LEFTOVERS: PROBLEM.button("/#questions", "Review").notify()
        => [here("To share again", "leftovers keep"), here("To remove", "leftovers discard")],
    /// This device's role or receive-only mode forbids publishing the listed files; a `(local copy)` is an edit that was
    /// reverted. Move them out, ignore them, or change the role or mode.
    LOCAL_ONLY: PROBLEM.button("/files", "Show files"),
    LOCKS_BLOCKED: PROBLEM.button("/settings#tab-locking", "Lock settings")
        => [here(LOST_VOTER, "voters auto --force")],
    /// [Too few lock voters](#a-file-cannot-be-locked) are online.
    LOCKS_UNAVAILABLE: PROBLEM.button("/settings#tab-locking", "Lock settings")
        => [here(LOST_VOTER, "voters auto --force")],
    /// Another device broke your lock. Lock the file again before you edit it.
    LOCK_BROKEN: PROBLEM.button("/#locks", "Locks").notify()
        => [here("before you continue, run", "lock PATH")],
    /// Losing this device would leave no owner. Add one, and back up the [recovery phrase](members.md#recovery-phrase).
    LONE_OWNER: RECOMMENDATION.button("/members", "Devices")
        => [here("to do so, run", "member role DEVICE owner")],
    /// A device deleted or rewrote many files. [Restore or confirm](#many-files-are-gone).
    MASS_CHANGES: BLOCKING.button("/#questions", "Review").notify()
        => [here("To restore the files", "undo CHANGE"), here("To apply the changes everywhere", "confirm-deletes DEVICE")],
    /// A mass change was too slow or scattered to be held. [Undo it](#many-files-are-gone), or accept it with `syncctl
    /// confirm-deletes DEVICE`.
    MASS_CHANGE_APPLIED: PROBLEM.button("/#questions", "Review").notify()
        => [here("To restore the files", "undo CHANGE"), here("To accept the changes", "confirm-deletes DEVICE")],
    /// [Upgrade](upgrading.md) this device or the named members.
    MEMBER_OUTDATED: PROBLEM,
    /// Free the [metrics](monitoring.md#prometheus) address, or change `[metrics] listen`.
    METRICS_UNAVAILABLE: PROBLEM,
    /// No address in `[network] listen` is available, for example before a VPN is up. The daemon retries every 2 seconds.
    NOT_LISTENING: PROBLEM.button("/this-device", "Device settings")
        => [advice("the daemon keeps trying; make the address available, or set another in [network] listen and restart")],
    NOT_RESPONDING: PROBLEM => [advice("check the disk and the log; if this lasts, restart the daemon")],
    NOT_RUNNING: PROBLEM,
    /// Some paths cannot be synced. Fix the cause in `.folder.stuck`; retries are automatic.
    PATH_STUCK: BLOCKING.button("/#stuck", "Show why").notify()
        => [here("list the paths and causes", "status")],
    /// An ignore pattern [followed a renamed directory](ignoring.md#renamed-directories). Add the new pattern, then remove the
    /// old one.
    PATTERN_MOVED: PROBLEM.button("/settings#tab-ignore", "Edit rules")
        => [here("to make that permanent, add the new pattern, with --group if it is the group's", "ignore add PATTERN")],
    PAUSED_ELSEWHERE: RECOMMENDATION.button("/members", "Devices")
        => [elsewhere("to continue, run there", "resume")],
    /// A configured address or the [default port](network.md#firewalls-and-port-forwarding) is unavailable. Free it, or set
    /// `[network] listen`.
    PORT_UNAVAILABLE: PROBLEM.button("/this-device", "Device settings")
        => [advice("stop the program that uses the port, or set another in [network] listen; then restart the daemon")],
    /// [Approve or reject a purge](versions.md#purging-a-file) on this device.
    PURGES_HELD: PROBLEM.notify() => [here("review with", "purge")],
    /// A [removed device](members.md#removing-a-device) changed files after the last change that its remover had. They stay
    /// here until you run `syncctl quarantine accept PATH` or `syncctl quarantine drop PATH`.
    QUARANTINE_HELD: BLOCKING.notify() => [here("To review them", "quarantine list")],
    RECOVERY_MISSING: RECOMMENDATION.button("/recovery/new", "Create one")
        => [elsewhere("create one on an owner", "recovery new")],
    RECOVERY_ORPHANED: PROBLEM => [elsewhere("a more senior owner can revoke it", "member remove KEY")],
    /// Losing this device would leave no owner. Add one, and back up the [recovery phrase](members.md#recovery-phrase).
    RECOVERY_UNREAD: RECOMMENDATION.button("/recovery", "Back up")
        => [here("write it down", "recovery show")],
    /// A [relay](network.md#relays-and-nat-traversal) is unreachable or grants no reservation. Check it and its port.
    RELAY_DOWN: PROBLEM.button("/members", "Devices")
        => [advice("check that the relay is running and its port is open, or correct [network] relays"), see("peers")],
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
    SAVES_NOT_KEPT: RECOMMENDATION.button("/settings#tab-versions", "Change")
        => [here("Connect another device, free disk space, raise [versions] own_saves, or see what uses it", "versions")],
    /// Other devices changed this [send-only](one-way-sync.md#send-only) folder's files. Run `syncctl override`, or change the
    /// mode to accept the changes.
    SEND_ONLY_DIFFERS: PROBLEM.button("/override", "Review")
        => [here("To undo the other devices' changes", "override")],
    /// A limit has two likely readings, such as `keep = "6m"` or `max_size = "25"`. Write its unit in full: `"6mo"`, `"25%"`.
    SETTING_AMBIGUOUS: PROBLEM.button("/settings#tab-versions", "Change"),
    /// The state is [lost or outdated](#lost-or-outdated-state).
    STATE_LOST: BLOCKING => [
        elsewhere("To rejoin, create a ticket on a member", "invite create"),
        here("then run here", "join TICKET"),
        here(STAY, "leave --yes"),
    ],
    /// The state is [lost or outdated](#lost-or-outdated-state).
    STATE_OLD: BLOCKING,
    /// A line of `.stignore` has [no exact translation](syncthing.md#ignore-patterns), so more files are ignored.
    STIGNORE_INEXACT: PROBLEM => [here("then run", "rescan")],
    /// This device holds 900 locks, so further open documents are not locked. Close some.
    TOO_MANY_OPEN_DOCUMENTS: PROBLEM,
    /// Objects in the [vault](vault.md#checking-a-vault) were damaged or deleted, and were replaced where possible. Run
    /// `syncctl vault check --read-data`, which lists them and clears the warning. If it recurs, replace the disk.
    VAULT_DAMAGED: PROBLEM.notify() => [here("check it", "vault check --read-data")],
    /// The [vault](vault.md) cannot be updated, for example because its disk is full. The daemon keeps trying; after fixing the
    /// cause, `syncctl wait --for vault` tries at once.
    VAULT_FAILED: PROBLEM.notify(),
    /// The [vault](vault.md) has lacked a change for a day, or has had no complete backup for a week. Connect its disk, or see
    /// which files it lacks with `syncctl vault status`.
    VAULT_STALE: PROBLEM.notify() => [see("vault status")],
    /// The [vault](vault.md#syncing) has changes that this device cannot apply, so its files may be out of date. Run
    /// `syncctl wait --for vault` on another member. If the warning stays, check there whether this device was removed.
    VAULT_UNREADABLE: PROBLEM => [elsewhere("On another member, run", "wait --for vault")],
    /// This lock voter lost its state, and [recovers](internals/self-healing.md#voter-recovery) by itself. Connect the members
    /// that `status` names.
    VOTER_RECOVERING: PROBLEM => [here("To skip the wait, an owner can run", "voters set DEVICE --force")],
    VOTER_REMOVED: RECOMMENDATION.button("/settings#tab-locking", "Lock settings")
        => [here("as an owner, choose other voters", "voters set DEVICE...")],
    /// Raise the named inotify limit. Until then, the folder is scanned every 10 seconds, less often if it is large.
    WATCHER_DEGRADED: PROBLEM => [advice("set limits with sysctl, and in /etc/sysctl.d")],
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
