//! Every setting, one row each.
//!
//! A row is `KEY => FIELD: TYPE = DEFAULT, SYNTAX, SCOPE`, followed by methods of [`Row`]. Without them a setting needs a
//! restart, has no flag, and is out of the web UI's reach. `as NAME` defines a constant for the key. A field without a type is
//! part of one that is declared elsewhere. A row's comment is its text in `packaging/config.toml` and in the reference, which
//! `tests/reference.rs` generates.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use libp2p::Multiaddr;
use p2p_sync_core::engine::FolderMode;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ticket::Ticket;
use p2p_sync_daemon_transfer::bandwidth::{Limits, Rule};
use p2p_sync_daemon_web::Group::{
    Advanced, Connections, Disk, General, Locks, Notifications, Sharing, Versions,
};
use p2p_sync_daemon_web::{Input, Quantity, Web};
use p2p_sync_folder::free_space::Reserve;
use p2p_sync_folder::installer::SizeLimit;
use p2p_sync_folder::vfs::Modes;

use super::folders::Folders;
use super::paths::SocketPlace;
use super::row::{Row, settings};
use super::syntax::addresses::*;
use super::syntax::programs::*;
use super::syntax::quantities::*;
use super::syntax::*;

/// The default of `notify.absent_after`: a long weekend does not reach it.
pub(crate) const DEFAULT_ABSENT_AFTER: Duration = days(7);

settings! {
    /// The settings of a device or of one of its folders. Once they are resolved, all paths are absolute.
    pub(crate) struct Settings {
        /// The set of folders.
        folders: Folders,
        /// The bandwidth limits.
        speed_limits: Limits,
        /// The web UI's fixed address.
        web: Web,
        /// The ticket to redeem.
        join: Option<Ticket>,
        /// Whether to accept the folder even if it is not the state's, and to compare every file. Only for a first run.
        rebind: bool,
        /// The public key of an existing recovery phrase, with which a new folder founds its group.
        recovery_key: Option<DeviceId>,
        /// The configuration file that was read.
        file: Option<PathBuf>,
        /// Warnings to print at the start.
        notes: Vec<String>,
        /// Warnings about invalid values that were replaced by the default, because earlier releases started with them.
        passed_over: Vec<String>,
        /// The limits that have two likely readings, each with its message.
        ambiguous: BTreeMap<&'static str, String>,
    }

    /// Device name shown to other members; syncctl device rename overrides it.
    /// Default: the host name.
    "daemon.name" as NAME => name: String = String::new(), DEVICE_NAME, Device.editable().example(r#""atlas""#)
        .flag(6, "--name NAME", "Device name [default: the host name]");
    /// Directory for the device key and database. Default:
    /// ~/.local/state/p2p-sync/HASH, one per folder.
    "daemon.state_dir" as STATE_DIR => state_dir: PathBuf = PathBuf::new(), DIRECTORY, Folder.not_inherited()
        .packaged(r#""/var/lib/p2p-sync/state""#).open_if(Settings::lacks_primary)
        .flag(2, "--state-dir DIR", "Directory for the device key and database [default: $XDG_STATE_HOME/p2p-sync/HASH-OF-FOLDER]");
    /// Log level: error, warn, info, debug, trace or off. Libraries log only warnings
    /// and errors unless you set levels per module:
    /// "p2p_sync_daemon=info,libp2p_swarm=debug".
    "daemon.log" as LOG => log: String = "info".to_owned(), LOG_FILTER, Device.reloads().editable();

    /// The web UI's name for the folder; empty for the directory's name.
    "folder.label" as LABEL => label: String = String::new(), FOLDER_LABEL, Folder.not_inherited().not_in_file()
        .form(General, Input::Text, "Label", "What these pages call the folder. Its directory is not renamed.");
    /// Folder to sync. Before changing it for the system service, or to sync a folder
    /// in /home, see /usr/share/doc/p2p-sync/docs/service.md. Default: ./sync_folder.
    "folder.path" as FOLDER => folder: PathBuf = PathBuf::new(), DIRECTORY, Folder.not_inherited()
        .packaged(r#""/srv/sync""#).open_if(Settings::lacks_primary)
        .flag(1, "--sync-dir DIR", "Folder to sync; add more with `syncctl folder add` [default: ./sync_folder]");
    /// Sync direction: "send-receive", "send-only" or "receive-only". To sync more
    /// folders, use syncctl folder add, or add sections [folders.NAME] with path and
    /// any key of this section; see /usr/share/doc/p2p-sync/docs/folders.md.
    "folder.mode" as MODE => mode: FolderMode = FolderMode::SendReceive, DIRECTION, Folder.not_inherited()
        .form(General, Input::Choice(&[
            ("send-receive", "Send and receive", "Changes sync in both directions, including files that are only here so far."),
            ("send-only", "Send only", "This device's files, edits and deletions are sent. Other devices' changes are not applied."),
            ("receive-only", "Receive only", "New files stay on this device. Edits and deletions made here are undone."),
        ]), "Direction", "");
    /// Permissions to sync: "full" (all of 0777) or "exec" (only the executable bit;
    /// the rest is inherited from the directory, so a Unix group can share the
    /// files). Default: "full".
    "folder.modes" => modes: Modes = Modes::Full, PERMISSIONS, Folder.packaged(r#""exec""#)
        .form(Disk, Input::Choice(&[
            ("full", "Sync all permissions", "Disks that cannot store them, such as exFAT, are detected automatically."),
            ("exec", "Sync only whether a file is executable",
                "For a directory that several users share. Its Unix group can read and change all received files. Files \
                that you create, restore or rename here can become readable by every user of the other devices."),
        ]), "File permissions", "");
    /// Ignore trash directories and the temporary files of common editors, browsers,
    /// office programs and git. Turning it off sends them to the other devices.
    "folder.default_ignores" => default_ignores: bool = true, SWITCH, Folder.reloads();
    /// Additional ignore patterns for this device, in .gitignore syntax: ["*.tmp",
    /// "/private/", "!keep.tmp"].
    "folder.ignore" => ignore: Vec<String> = Vec::new(), PATTERNS, Folder.reloads();
    /// Keep entries that were ignored on this device until "syncctl ignore release",
    /// if they are renamed or their rule is removed elsewhere.
    "folder.withhold" => withhold: bool = true, SWITCH, Folder.reloads();
    /// Minimum free disk space that downloads must leave: a size ("500MiB"), a
    /// percentage ("2%") or "0". Default: 1% of the file system, at most 1 GiB.
    "folder.min_free" as MIN_FREE => min_free: Reserve = Reserve::Default, RESERVE, Folder.reloads()
        .example(r#""1GiB""#).open_if(|it| it.min_free == Reserve::Default)
        .form(Disk, Input::Quantity(Quantity::DISK_SPACE.optional().zero("0")), "Disk space to keep free",
            "Downloads wait below it. Empty means 1% of the disk, at most 1 GiB.");
    /// Disk space for excluded files that were fetched or saved here: a size ("10GiB")
    /// or "off". Beyond it, the least recently used ones are removed once a member has
    /// verified its copy. Default: half of the disk space that was free when this
    /// device took only a part of the folder, otherwise "off".
    "folder.cache" => cache: CacheLimit = CacheLimit::Default, CACHE, Folder.reloads()
        .example(r#""10GiB""#).open_if(|it| it.cache == CacheLimit::Default)
        .form(Disk, Input::Quantity(Quantity::SIZE.optional().zero("off")), "Space for files on demand",
            "The least recently used excluded files are removed beyond it. 0 removes none. Empty keeps the size that Selective sync shows.");
    /// Ask before syncing a mass deletion (over 100 entries and over half the folder)
    /// that happened while the daemon was stopped or the disk was missing, before
    /// syncing a deletion during the first sync, and before applying a mass deletion
    /// or rewrite from another device. See syncctl confirm-deletes.
    "folder.delete_guard" => delete_guard: bool = true, SWITCH, Folder
        .form(Sharing, Input::Switch, "Ask before mass deletions and rewrites",
            "Protects this device from accidents and ransomware elsewhere, and the others from files that went missing here.");
    /// Merge conflicts in prose, source code, JSON and TOML automatically if the
    /// changes do not overlap.
    "folder.merge_texts" => merge_texts: bool = true, SWITCH, Folder
        .form(Sharing, Input::Switch, "Merge text edits that do not overlap", "To stop merges, untick this on every device.");
    /// Merge programs by file pattern (.gitignore syntax). They run as the daemon's
    /// user, without a shell. Instead of a program, [":lines"] merges line by line
    /// and [":never"] disables merging. Default: none.
    "folder.merge_with" as MERGE_WITH => merge_with: Programs = Programs::new(), MERGE_PROGRAMS, Folder
        .example(r#"{ "*.ipynb" = ["nbmerge", "{base}", "{ours}", "{theirs}", "--out", "{result}"] }"#);
    /// Interval between scans where inotify misses changes: on network shares, on
    /// FUSE, and beyond the kernel's watch limit. Slow scans run less often.
    "folder.scan_interval" => scan_interval: Duration = Duration::from_secs(10), SCAN_INTERVAL, Folder
        .form(Disk, Input::Quantity(Quantity::SHORT_TIME), "Scan interval",
            "At most an hour. Used only where changes cannot be watched, as on network shares.").last_in_group();
    /// Interval between background scrubs, which read every file to find and repair
    /// damage. "off" disables them; syncctl scrub still works.
    "folder.scrub_interval" => scrub_interval: Option<Duration> = Some(days(30)), SCRUB_INTERVAL, Folder
        .form(Disk, Input::Quantity(Quantity::LONG_TIME.zero("off")), "Check files for damage every",
            "Damaged files are repaired from other devices. 0 turns the check off.");

    /// Control socket for syncctl. A socket passed by systemd (p2p-sync.socket)
    /// overrides it. Default: $XDG_RUNTIME_DIR/p2p-sync/control.sock.
    "control.socket" as SOCKET => socket: SocketPlace = SocketPlace::Named(PathBuf::new()), SOCKET_PATH, Device
        .packaged(r#""/run/p2p-sync/control.sock""#).open_if(|it| matches!(it.socket, SocketPlace::Own { .. }))
        .flag(3, "--socket PATH", "Path of the control socket [default: $XDG_RUNTIME_DIR/p2p-sync/control.sock]");
    /// Unix group with full access to the socket, in addition to root and the
    /// daemon's user. Default: none.
    "control.group" => group: Option<String> = None, UNIX_GROUP, Device.packaged(r#""p2p-sync""#);
    /// Unix group that can view status, members, history, the ledger and the
    /// quarantine, but cannot make changes or read file contents. Default: none.
    "control.read_only_group" => read_only_group: Option<String> = None, UNIX_GROUP, Device.example(r#""adm""#);

    /// Addresses to listen on. A port alone means all interfaces.
    "network.listen" as LISTEN => listen: Listen = Listen::default(), LISTEN_ADDRESSES, Device
        .example(r#"["0.0.0.0:22010", "[::]:22010"]"#).open_if(|it| it.listen.is_default)
        .flag(4, "--listen ADDR",
            "Listen on this address, like 0.0.0.0:22012; may be repeated [default: port 22010, TCP, all interfaces]");
    /// The port of all listen addresses; empty if the daemon chooses it.
    "network.port" as PORT => listen = Listen::default(), LISTEN_PORT, Device.editable().not_in_file();
    /// Discover devices on the local network with mDNS.
    "network.mdns" as MDNS => mdns: bool = true, SWITCH, Device.editable()
        .flag(8, "--no-mdns", "Disable local discovery (mDNS)");
    /// Addresses of devices to stay connected to where mDNS is unavailable:
    /// ["192.0.2.7", "nas.example.org:22010"].
    "network.peers" => peers: Vec<String> = Vec::new(), PEERS, Folder.reloads()
        .flag(5, "--peer ADDR", "Stay connected to this address, like 192.0.2.7, 2001:db8::7 or nas.local:22010; may be repeated")
        .form(Connections, Input::Lines, "Addresses of other devices",
            "One per line, such as nas.example.org:22010, for members that are not found automatically.");
    /// Announce the device and group names on the local network and accept join
    /// requests from it. Each request needs approval (syncctl approve).
    "network.lan_pairing" => lan_pairing: bool = true, SWITCH, Folder.reloads()
        .flag(9, "--no-lan-pairing", "Hide the device name from the local network and ignore join requests from it")
        .form(Connections, Input::Switch, "Accept join requests from the local network",
            "Announces the names of this device and folder there. Each request needs approval.");
    /// Add EVERY device on the local network as an editor, without approval. Use only
    /// on networks that you fully control.
    "network.trust_lan" => trust_lan: bool = false, SWITCH, Folder
        .flag(10, "--trust-lan", "Add every device on the local network as an editor, without approval");
    /// Relay connections for members that cannot connect directly, and use other
    /// members as relays.
    "network.relay" => relay: bool = true, SWITCH, Folder
        .flag(11, "--no-relay", "Do not relay connections for other members or use them as relays")
        .form(Connections, Input::Switch, "Use relays, and relay for other members",
            "A relay forwards encrypted traffic between members that cannot connect directly.");
    /// Ask the router to forward the port (UPnP, PCP or NAT-PMP), so this device is
    /// reachable from the Internet.
    "network.map_port" => map_port: bool = false, SWITCH, Device.editable()
        .flag(12, "--map-port", "Enable port mapping on the router (UPnP, PCP or NAT-PMP)");
    /// Relay servers to use, as printed by "p2p_sync_daemon relay".
    "network.relays" => relays: Vec<Multiaddr> = Vec::new(), RELAYS, Folder
        .flag(13, "--relay MULTIADDR", "Use this relay server (see the relay command); may be repeated")
        .form(Connections, Input::Lines, "Relays", "One per line, as the relay prints it.");

    /// Total upload bandwidth limit: "1MB/s", "8Mbit/s", "none", or a schedule such
    /// as "1MB/s mon-fri 8-18, 5MB/s". Limits set with syncctl limit override this
    /// section.
    "limit.upload" => speed_limits.all.upload = Some(Rule::default()), RATE, Device.reloads();
    /// Total download bandwidth limit, in the same format.
    "limit.download" => speed_limits.all.download = Some(Rule::default()), RATE, Device.reloads();
    /// Upload limit per device.
    "limit.upload_each" => speed_limits.each.upload = Some(Rule::default()), RATE, Device.reloads();
    /// Download limit per device.
    "limit.download_each" => speed_limits.each.download = Some(Rule::default()), RATE, Device.reloads();
    /// Limits for specific devices, by id prefix (see syncctl peers). They override
    /// upload_each and download_each: ["3f2a0b0c upload 500kB/s", "3f2a0b0c download
    /// none"].
    "limit.devices" => speed_limits.devices = BTreeMap::new(), DEVICE_RATES, Device.reloads();
    /// Do not limit devices on the local network (reached without a router or VPN
    /// tunnel).
    "limit.exempt_lan" => speed_limits.exempt_lan = Some(false), OPTIONAL_SWITCH, Device.reloads();

    /// How long to keep old versions of changed or deleted files: "12h", "30d",
    /// "6mo", "1y", "90min". "6m" is ambiguous. See syncctl history.
    "versions.keep" as KEEP => keep_versions: Duration = days(30), AGE, Folder.reloads()
        .form(Versions, Input::Quantity(Quantity::LONG_TIME), "Keep old versions for", "Older versions are deleted permanently.");
    /// Keep the last version of each file that another device deleted forever.
    "versions.keep_deleted" => keep_deleted: bool = false, SWITCH, Folder
        .form(Versions, Input::Switch, "Keep deleted files forever",
            "The last version of each file that another device deletes is exempt from these limits.").last_in_group();
    /// Disk space for old versions: a size ("10GiB") or a percentage of the disk.
    /// Intermediate saves are removed first. The last copies of deleted files do not
    /// count. See syncctl versions.
    "versions.max_size" as MAX_SIZE => max_versions: SizeLimit = SizeLimit::Percent(25), SIZE_LIMIT, Folder.reloads()
        .form(Versions, Input::Quantity(Quantity::DISK_SPACE), "Space for old versions",
            "Versions beyond it are deleted permanently, intermediate saves first.");
    /// Disk space for copies of the files that are saved on this device, from which
    /// you can restore them while no other device is online. "0" keeps none.
    "versions.own_saves" as OWN_SAVES => max_own_saves: u64 = 2 << 30, BUDGET, Folder
        .form(Versions, Input::Quantity(Quantity::SIZE), "Space for copies of own saves",
            "Lets you restore what you overwrite or delete on this device while no other is online. 0 turns this off.");

    /// Warn when one device's events use more than this much of the ledger; "0"
    /// disables the warning. Events are never rejected for exceeding it. See syncctl
    /// member list --json.
    "ledger.author_quota" => author_quota: u64 = 4 << 30, QUOTA, Folder.reloads()
        .form(Advanced, Input::Quantity(Quantity::SIZE), "Warn when one device's changes fill the log with",
            "Finds a program that changes files all the time. 0 turns the warning off.");

    /// Lock a file automatically while it is being changed on this device, and for 30
    /// seconds afterwards.
    "lock.automatic" => automatic_locks: bool = true, SWITCH, Folder.reloads()
        .form(Locks, Input::Switch, "Lock files automatically while they change", "Such a lock ends 30 seconds after the last change.");
    /// Lock a document while a known program or a Samba client has it open. Requires
    /// automatic = true.
    "lock.documents" => document_locks: bool = true, SWITCH, Folder.reloads()
        .form(Locks, Input::Switch, "Lock documents while they are open",
            "For office, CAD and other known programs. Needs automatic locks.");
    /// Lock files of further programs, each with the extensions of its documents:
    /// ["{name}.lock for psd psb", "~{stem}-*.tmp for xyz"].
    "lock.files" => lock_files: Vec<String> = Vec::new(), LOCK_FILES, Folder
        .form(Locks, Input::Lines, "Lock files of other programs",
            "A document is locked while its lock file exists. One per line, such as \"{name}.lock for psd psb\". {name} is \
            the document's name, and {stem} that name without its extension.");

    /// Hook to run when something needs attention: a conflict, a join request, paused
    /// deletions, files that cannot be synced, a failed folder or an absent device.
    /// The message replaces "{}" and is also written to standard input. No shell is
    /// used, and the hook runs in the service's sandbox. Default: none.
    "notify.command" => notify_command: Vec<String> = Vec::new(), NOTICE_HOOK, Folder
        .example(r#"["logger", "-t", "p2p-sync", "--", "{}"]"#);
    /// Hook to run after files are downloaded. Their absolute paths replace
    /// "{paths}". Without that argument it runs in the synced folder, which is less
    /// safe, and reads relative paths from standard input. Default: none.
    "notify.arrived" => arrived_command: Vec<String> = Vec::new(), COMMAND, Folder
        .example(r#"["sh", "-c", 'ls -ld "$@" >> ~/arrived', "sh", "{paths}"]"#);
    /// Warn and run the hook when a member has been offline for this long: "12h",
    /// "7d". "0" disables the warning.
    "notify.absent_after" => absent_after: Duration = DEFAULT_ABSENT_AFTER, ABSENCE, Folder
        .form(Notifications, Input::Quantity(Quantity::LONG_TIME), "Warn when a device has been offline for",
            "0 turns the warning off.").last_in_group();
    /// Show desktop notifications if no command is set. They need notify-send and a
    /// session bus, which only the user service has.
    "notify.desktop" => notifies_desktop: bool = true, SWITCH, Folder
        .form(Notifications, Input::Switch, "Show desktop notifications",
            "For conflicts and whatever else needs you. The system service cannot show them.");

    /// IP address and port on which to serve Prometheus metrics at /metrics, without
    /// authentication or encryption. Default: off.
    "metrics.listen" => metrics_listen: Option<SocketAddr> = None, METRICS_ADDRESS, Device.example(r#""127.0.0.1:9464""#);

    /// Fixed IP address and port of the web UI. Any address but a loopback one needs
    /// a password (syncctl web password); see
    /// /usr/share/doc/p2p-sync/docs/remote-access.md. Default: off; syncctl open
    /// still works.
    "web.listen" => web.listen = None, WEB_ADDRESS, Device.reloads().editable().example(r#""0.0.0.0:22080""#);
    /// Serve HTTPS. Turn it off only if a proxy or VPN encrypts the connection.
    /// Default: on, except on a loopback address without cert.
    "web.tls" => web.tls = None, OPTIONAL_SWITCH, Device.reloads()
        .open_if(|it| it.web.tls.is_none()).printed_as(|it| Raw::Switch(it.web.uses_tls()));
    /// Certificate chain in PEM format, read again at each reload. Default: a
    /// generated self-signed certificate; syncctl web shows its fingerprint.
    "web.cert" => web.cert = None, FILE, Device.reloads().example(r#""/etc/p2p-sync/web-cert.pem""#);
    /// Unencrypted private key for cert, in PEM format. Default: none.
    "web.key" => web.key = None, FILE, Device.reloads().example(r#""/etc/p2p-sync/web-key.pem""#);
    /// URLs that browsers use through a reverse proxy or a DNS name:
    /// ["https://sync.example.org"]. IP addresses, localhost, the host name and
    /// HOST.local work without an entry.
    "web.public_urls" => web.public_urls = Vec::new(), URLS, Device.reloads().editable();
    /// Addresses or ranges of reverse proxies whose X-Forwarded-For header identifies
    /// the client for sign-in limits and the log: ["127.0.0.1", "172.17.0.0/16"].
    "web.trusted_proxies" => web.trusted_proxies = Vec::new(), NETWORKS, Device.reloads().editable();
    /// Let a browser that signed in with the password add folders, and so read and
    /// write any directory that the daemon can.
    "web.add_folders" => web.add_folders = true, SWITCH, Device.reloads();
    /// "light", "dark", or empty to follow the browser.
    "web.theme" => theme: String = String::new(), THEME, Device.editable().not_in_file();
}
