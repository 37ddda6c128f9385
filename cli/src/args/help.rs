//! Long help texts of the top-level commands, wrapped at 80 columns.

pub(super) const MAIN: &str = "\
Run `syncctl help COMMAND` for details and examples.

Inside the synced folder, paths are relative to the current directory. Outside
it, give a path relative to the folder root or one that leads into the folder.
Write unprintable bytes as \\xNN. Outside any folder, lists cover all folders;
with --json they cover the default folder.

Exit codes:
  0   success, or nothing to do
  1   request refused, condition not met, or no such version
  64  invalid usage
  65  invalid ticket, proof or recovery phrase, or damaged ledger
  66  event, member, invite or input file not found
  69  cannot connect to the daemon
  70  internal error
  73  output file exists or cannot be created
  75  temporary failure or timeout; try again
  76  syncctl and the daemon are incompatible
  77  permission denied
Treat any other non-zero code as a failure.";

pub(super) const EXCLUDE: &str = "\
Removes the local copies only; other devices keep theirs. Nothing is removed
unless a connected device has the same version of every synced file. Files
that exist only on this device are kept.

Files that others add to an excluded directory are not downloaded. Files that
you fetch, add or delete there still sync; exclude them to free their space.

Examples:
  syncctl exclude photos/2019 videos
  syncctl exclude .              # keep nothing, and fetch files on demand";

pub(super) const LS: &str = "\
Places:
  pinned     synced, and never removed to free space
  here       excluded but present; [folder] cache may remove it
  partly     a directory of which only some files are here
  elsewhere  not on this device; `syncctl fetch` downloads it

Examples:
  syncctl ls Clients
  syncctl ls --deleted
  syncctl ls -R --json | jq -r '.entries[] | select(.place == \"here\").path'";

pub(super) const OPEN: &str = "\
The daemon serves the web UI on 127.0.0.1 while it is in use. The link works
once, expires after a few minutes, and is valid only for the current user.
For access from other machines, see `syncctl web`.

Examples:
  syncctl open
  syncctl open --print";

pub(super) const LIMIT: &str = "\
Limits apply immediately, persist across restarts, and override [limit] in the
configuration until you use --reset. Only file contents are limited; metadata
and locks are never delayed.

For a schedule, give a quoted, comma-separated list of speeds with days and
hours. A speed without days and hours applies at all other times.

A device is on the local network if it is reached without a router or VPN.

Examples:
  syncctl limit
  syncctl limit --up 1MB/s
  syncctl limit --up '1MB/s mon-fri 8-18, 5MB/s' --exempt-lan
  syncctl limit laptop --up 500kB/s --down none
  syncctl limit --each --up 8Mbit/s
  syncctl limit --reset";

pub(super) const PROGRESS: &str = "\
Files over 1 MiB are listed individually while they are transferred.

Examples:
  syncctl progress
  syncctl progress --follow
  syncctl progress --json | jq .folder.percent";

pub(super) const WATCH: &str = "\
Runs until interrupted. With --timeout, it then exits with code 75.

Examples:
  syncctl watch
  syncctl watch --json | jq -c 'select(.type == \"path_synced\") | .path'";

pub(super) const WAIT: &str = "\
Waits indefinitely unless --timeout is given. A timeout exits with code 75.

With --for others, another device reads and hashes each file of this one, which
takes a while in a large folder. --quick relies on its records instead. Either
way, a file that the connected devices ignore or exclude fails the command.

--for vault downloads and uploads at once, and fails if the vault lacks a file.
It waits for an offline vault only with --timeout.

Examples:
  syncctl wait --for connected --timeout 30s
  syncctl wait --for others --quick && systemctl suspend
  syncctl wait --for vault && umount /mnt/usb
  syncctl wait --for in-sync --timeout 5m && tar cf backup.tar sync_folder";

pub(super) const MEMBER: &str = "\
Specify a device by its name, its ID, or at least 4 leading digits of its ID.

Examples:
  syncctl member list
  syncctl member role laptop admin
  syncctl member person laptop Anna
  syncctl member remove laptop";

pub(super) const JOIN: &str = "\
lan:NAME sends a join request over the local network. NAME is a device name, a
group name or an ID prefix. This device shows a six-digit code; enter it on the
other device with `syncctl approve` within five minutes (or --timeout).

Files that are already in the folder are shared with the group. On a terminal,
you are asked first, unless you use --yes.

If many local files differ from the group's, they are not synced until you
choose. --keep-both shares them as conflict copies. --prefer-group replaces
them and keeps them as old versions on this device.

Examples:
  syncctl join p2ps1…
  syncctl join p2ps1… --keep-both
  syncctl join p2ps1… --exclude-all && syncctl include photos
  syncctl join lan:              # list devices on the local network
  syncctl join lan:photos
  syncctl join --dry-run         # after joining: count differing files
  syncctl join --prefer-group    # after joining: use the group's files";

pub(super) const APPROVE: &str = "\
A device sends a request with `syncctl join lan:NAME`. Enter the code shown on
its screen. If the correct code is rejected, someone may be intercepting the
connection. Three wrong codes cancel the request.

Examples:
  syncctl approve                # list requests
  syncctl approve 1a2b3c4d 123456
  syncctl approve 1a2b3c4d 123456 --role viewer
  syncctl approve 1a2b3c4d --refuse";

pub(super) const HISTORY: &str = "\
ROLE is the author's role at the time; none means the version was unauthorized
(see `syncctl quarantine`).

STORED shows where the contents are: here, on other devices, or gone. It is
unknown if a device that is offline may have them.

Examples:
  syncctl history docs/plan.odt
  syncctl history docs/plan.odt --json | jq -r '.versions[] |
    select(.at_hand == \"folder\" or .at_hand == \"versions\") | .id'";

pub(super) const RESTORE: &str = "\
Restores the previous version by default. The restore syncs like any edit, and
the replaced file is kept as an old version, so you can undo it. Missing
contents are downloaded from connected devices.

--before brings back the files that PATH had at TIME, and deletes or moves
nothing. TIME is a local time ('2026-11-22 17:00') or an age (90m, 2h, 3d). For
the exact state, with a preview, use `syncctl rewind`.

Examples:
  syncctl restore docs/plan.odt
  syncctl restore docs/plan.odt --version 3f2a0b0c-17-0
  syncctl restore docs/plan.odt -o ./plan-old.odt
  syncctl restore --before 2h docs/
  syncctl restore --before '2026-11-22 17:00' .";

pub(super) const CONFLICT: &str = "\
A conflict occurs when two devices change a file before receiving each other's
change. One version keeps the file name; the others become conflict copies.

Examples:
  syncctl conflict
  syncctl conflict show docs/plan.txt
  syncctl conflict merge docs/plan.txt
  syncctl conflict keep docs/plan.txt --version laptop";

pub(super) const QUARANTINE: &str = "\
Removing a device with --cut, or demoting it with --now, reverts its later
changes on all devices. Changes that had already arrived stay in quarantine
until you accept or drop them, or they expire.

Examples:
  syncctl quarantine list
  syncctl quarantine accept docs/plan.odt";

pub(super) const JOURNAL: &str = "\
The daemon records which files it is reading, writing or locking, and checks
them first after a crash or power failure. Recovery is automatic.

Examples:
  syncctl journal
  syncctl journal --json | jq .open_installs";

pub(super) const LOCK: &str = "\
While you hold the lock, changes from other devices become conflict copies. The
lock lasts until you unlock it, even while this device is offline. A directory's
lock covers everything in it; if it does not exist yet, add a trailing slash.

A majority of the lock voters must be online; see `syncctl voters list`. With
two devices, that is at first the one that created the folder. If it is offline,
you are asked on a terminal whether to wait for it.

Examples:
  syncctl lock plan.odt
  syncctl lock drawings/ --note \"moving walls\" --for 8h
  syncctl lock plan.odt --wait 10m";

pub(super) const UNLOCK: &str = "\
--force breaks another device's lock. Admins can break any lock; editors can
break expired ones. The ledger records who broke it. Once someone else locks
the path, the former holder's later changes become conflict copies.

In a folder that Samba shares, a file is read-only while a newer version waits
to be installed. --outdated makes such files writable, at and below the path.
Saving one causes a conflict with the newer version.

Examples:
  syncctl unlock plan.odt
  syncctl unlock drawings/ --force --reason \"on holiday\"";

pub(super) const OVERRIDE: &str = "\
A send-only folder does not apply the changes of other devices. This command
undoes them on all devices: edits are reverted, deleted files are restored, and
files that are not in this folder are deleted. The other devices keep what is
replaced or deleted as old versions.

Paths that cannot be overridden are listed, and the exit code is 1.

Examples:
  syncctl override --dry-run
  syncctl override --yes";

pub(super) const CONFIRM_DELETES: &str = "\
If many files disappear while the daemon is not watching, the deletions are not
synced until you confirm them. The folder is scanned again first, so files that
have reappeared are kept.

If a device deletes or rewrites many files within minutes, as ransomware does,
the other devices keep their copies until you confirm or restore on any device.
DEVICE is optional if nothing else awaits confirmation.

--restore undoes only those changes. Files that cannot be restored are listed
and stay blocked, and the exit code is 1. With --only, the files outside DIR
still await your answer.

Mass changes that were not blocked are listed in syncctl status for a week.
To undo one, give its DEVICE@NUMBER and --restore, or use `syncctl undo`.

Examples:
  syncctl confirm-deletes --restore          # get the files back
  syncctl confirm-deletes laptop --restore   # undo laptop's mass change
  syncctl confirm-deletes                    # apply it on all devices";

pub(super) const PAUSE: &str = "\
Downloads and uploads stop, and no changes are sent or applied. The pause
survives a restart. Partial downloads continue when you resume.

Examples:
  syncctl pause            # until: syncctl resume
  syncctl pause --for 2h
  syncctl pause --device nas

To unmount a folder's disk, use `syncctl folder eject`.";

pub(super) const FETCH: &str = "\
Other large downloads wait until PATH has arrived. The exit code is 1 if it
cannot be downloaded now, e.g. because no connected device has it.

An excluded PATH stays until `syncctl exclude` or [folder] cache removes it.
The exclusions inside a directory that is synced are skipped.

Examples:
  syncctl fetch talk.pdf && xdg-open talk.pdf
  syncctl fetch photos/2024 --no-wait";

pub(super) const LEAVE: &str = "\
Waits until another member has this device's changes, releases its locks, hands
over its lock vote and records the departure. The only owner of a group must
name the next one, unless there is just one other member. This device then
forgets the group's history and starts a new group. All devices keep their
files. Deleted files that only this device can restore are listed first.

With --force the others still list this device as a member. Use it if they are
gone for good, or on a cloned machine.

Examples:
  syncctl leave
  syncctl leave --to new-laptop
  syncctl leave --yes --force";

pub(super) const COMPLETIONS: &str = "\
New shells load the file automatically. For zsh, its directory must be in
$fpath.

Examples:
  syncctl completions bash > ~/.local/share/bash-completion/completions/syncctl
  syncctl completions zsh > ~/.zfunc/_syncctl
  syncctl completions fish > ~/.config/fish/completions/syncctl.fish";

pub(super) const MANUAL: &str = "\
Pages are written to DIR/man1. man searches ~/.local/share/man for programs in
~/.local/bin, and ~/.cargo/share/man for programs in ~/.cargo/bin. For the
daemon's pages, run `p2p_sync_daemon manual`.

Examples:
  syncctl manual ~/.local/share/man
  man syncctl-invite";
