//! The sync options, with their labels and hints.

use super::quantity::{LONG_TIMES, Quantity, SHORT_TIMES, SIZES};
use crate::state::folders::LABEL;

pub(super) struct Field {
    pub(super) key: &'static str,
    pub(super) label: &'static str,
    pub(super) hint: &'static str,
    pub(super) input: Input,
}

pub(super) enum Input {
    Text,
    Lines,
    Switch,
    /// The value, label and effect of each option.
    Choice(&'static [(&'static str, &'static str, &'static str)]),
    Quantity(Quantity),
}

const MODES: [(&str, &str, &str); 3] = [
    (
        "send-receive",
        "Send and receive",
        "Changes sync in both directions, including files that are only here so far.",
    ),
    (
        "send-only",
        "Send only",
        "This device's files, edits and deletions are sent. Other devices' changes are not applied.",
    ),
    (
        "receive-only",
        "Receive only",
        "New files stay on this device. Edits and deletions made here are undone.",
    ),
];

/// Each group's title, summary and fields.
pub(super) const GROUPS: [(&str, &str, &[Field]); 8] = [
    ("General", "", GENERAL),
    ("Old versions", "", RETENTION),
    ("Automatic locks", "", LOCKING),
    ("Working together", "Mass deletions and merges", SHARING),
    (
        "Notifications",
        "On the desktop, and about offline devices",
        NOTIFICATIONS,
    ),
    ("Disk", "Permissions, free space and scans", DISK),
    ("Connections", "Addresses, join requests and relays", CONNECTIONS),
    ("Advanced", "The log's size", ADVANCED),
];

const GENERAL: &[Field] = &[
    Field {
        key: LABEL,
        label: "Label",
        hint: "What these pages call the folder. Its directory is not renamed.",
        input: Input::Text,
    },
    Field {
        key: "folder.mode",
        label: "Direction",
        hint: "",
        input: Input::Choice(&MODES),
    },
];

pub(super) const RETENTION: &[Field] = &[
    Field {
        key: "versions.keep",
        label: "Keep old versions for",
        hint: "Older versions are deleted permanently.",
        input: Input::Quantity(Quantity::of(LONG_TIMES)),
    },
    Field {
        key: "versions.max_size",
        label: "Space for old versions",
        hint: "Versions beyond it are deleted permanently, intermediate saves first.",
        input: Input::Quantity(Quantity::of(SIZES)),
    },
    Field {
        key: "versions.own_saves",
        label: "Space for copies of own saves",
        hint: "Lets you restore what you overwrite or delete on this device while no other is online. 0 turns this off.",
        input: Input::Quantity(Quantity::of(&["GiB", "MiB", "TiB"])),
    },
    Field {
        key: "versions.keep_deleted",
        label: "Keep deleted files forever",
        hint: "The last version of each file that another device deletes is exempt from these limits.",
        input: Input::Switch,
    },
];

const SHARING: &[Field] = &[
    Field {
        key: "folder.delete_guard",
        label: "Ask before mass deletions and rewrites",
        hint: "Protects this device from accidents and ransomware elsewhere, and the others from files that went missing here.",
        input: Input::Switch,
    },
    Field {
        key: "folder.merge_texts",
        label: "Merge text edits that do not overlap",
        hint: "To stop merges, untick this on every device.",
        input: Input::Switch,
    },
];

const LOCKING: &[Field] = &[
    Field {
        key: "lock.automatic",
        label: "Lock files automatically while they change",
        hint: "Such a lock ends 30 seconds after the last change.",
        input: Input::Switch,
    },
    Field {
        key: "lock.documents",
        label: "Lock documents while they are open",
        hint: "For office, CAD and other known programs. Needs automatic locks.",
        input: Input::Switch,
    },
    Field {
        key: "lock.files",
        label: "Lock files of other programs",
        hint: "A document is locked while its lock file exists. One per line, such as \"{name}.lock for psd psb\". {name} is the document's name, and {stem} that name without its extension.",
        input: Input::Lines,
    },
];

const NOTIFICATIONS: &[Field] = &[
    Field {
        key: "notify.desktop",
        label: "Show desktop notifications",
        hint: "For conflicts and whatever else needs you. The system service cannot show them.",
        input: Input::Switch,
    },
    Field {
        key: "notify.absent_after",
        label: "Warn when a device has been offline for",
        hint: "0 turns the warning off.",
        input: Input::Quantity(Quantity::of(LONG_TIMES)),
    },
];

const DISK: &[Field] = &[
    Field {
        key: "folder.modes",
        label: "File permissions",
        hint: "",
        input: Input::Choice(&[
            (
                "full",
                "Sync all permissions",
                "Disks that cannot store them, such as exFAT, are detected automatically.",
            ),
            (
                "exec",
                "Sync only whether a file is executable",
                "For a directory that several users share. Its Unix group can read and change all received files. Files that you create, restore or rename here can become readable by every user of the other devices.",
            ),
        ]),
    },
    Field {
        key: "folder.min_free",
        label: "Disk space to keep free",
        hint: "Downloads wait below it. Empty means 1% of the disk, at most 1 GiB.",
        input: Input::Quantity(Quantity {
            units: SIZES,
            is_optional: true,
            zero: Some("0"),
        }),
    },
    Field {
        key: "folder.scrub_interval",
        label: "Check files for damage every",
        hint: "Damaged files are repaired from other devices. 0 turns the check off.",
        input: Input::Quantity(Quantity {
            units: LONG_TIMES,
            is_optional: false,
            zero: Some("off"),
        }),
    },
    Field {
        key: "folder.scan_interval",
        label: "Scan interval",
        hint: "At most an hour. Used only where changes cannot be watched, as on network shares.",
        input: Input::Quantity(Quantity::of(SHORT_TIMES)),
    },
];

const CONNECTIONS: &[Field] = &[
    Field {
        key: "network.peers",
        label: "Addresses of other devices",
        hint: "One per line, such as nas.example.org:22010, for members that are not found automatically.",
        input: Input::Lines,
    },
    Field {
        key: "network.lan_pairing",
        label: "Accept join requests from the local network",
        hint: "Announces the names of this device and folder there. Each request needs approval.",
        input: Input::Switch,
    },
    Field {
        key: "network.relay",
        label: "Use relays, and relay for other members",
        hint: "A relay forwards encrypted traffic between members that cannot connect directly.",
        input: Input::Switch,
    },
    Field {
        key: "network.relays",
        label: "Relays",
        hint: "One per line, as the relay prints it.",
        input: Input::Lines,
    },
];

const ADVANCED: &[Field] = &[Field {
    key: "ledger.author_quota",
    label: "Warn when one device's changes fill the log with",
    hint: "Finds a program that changes files all the time. 0 turns the warning off.",
    input: Input::Quantity(Quantity::of(&["GiB", "MiB", "TiB"])),
}];

pub(super) fn all() -> impl Iterator<Item = &'static Field> {
    GROUPS.iter().flat_map(|(.., fields)| *fields)
}
