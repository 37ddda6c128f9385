//! The default ignore patterns, which can be disabled. They match program-specific and machine-specific
//! files, by names that users are unlikely to choose.

/// Returns whether a built-in pattern matches directories. One for files must not hide a user's `#Archive#`.
pub(super) fn matches_dirs(pattern: &str) -> bool {
    pattern.ends_with('/') || pattern == ".stfolder"
}

/// The patterns.
pub(super) const BUILT_IN: [&str; 33] = [
    // vim
    ".?*.sw[opx]",
    // emacs: locks and unsaved work
    ".#*",
    "\\#?*#",
    // GLib's saves
    ".goutputstream-*",
    // kate
    ".?*.kate-swp",
    // LibreOffice: locks and saves
    ".~lock.?*#",
    "lu[0-9]*.tmp",
    // Microsoft Office: locks of documents, tables, presentations and drawings
    "~$?*.do[ct]*",
    "~$?*.xl[a-z]*",
    "~$?*.p[op][st]*",
    "~$?*.vs[dst]*",
    "~$?*.od[a-z]",
    "~$?*.rtf",
    // Word: saves
    "~WR[DL][0-9]*.tmp",
    // downloads of Firefox, with eight random characters, and of Chromium
    FIREFOX,
    "?*.crdownload",
    // git: locks
    "**/.git/**/*.lock",
    // FUSE, NFS and macOS's SMB client: files that were deleted while a program has them open
    ".fuse_hidden[0-9a-f][0-9a-f][0-9a-f][0-9a-f]*",
    ".nfs[0-9a-f][0-9a-f][0-9a-f][0-9a-f]*",
    ".smbdelete?*",
    // waste bins, and what else an operating system keeps on each disk
    ".Trash-[0-9]*/",
    ".Trashes/",
    "$RECYCLE.BIN/",
    "System Volume Information/",
    "lost+found/",
    ".DS_Store",
    "Thumbs.db",
    // thumbnails of Synology and QNAP
    "@eaDir/",
    ".@__thumb/",
    // what belongs to another synced folder that lies in this one
    ".p2p-sync/",
    ".stfolder",
    ".stversions/",
    ".sync.ffs_db",
];

const FIREFOX: &str = "[0-9A-Za-z_-][0-9A-Za-z_-][0-9A-Za-z_-][0-9A-Za-z_-]\
                       [0-9A-Za-z_-][0-9A-Za-z_-][0-9A-Za-z_-][0-9A-Za-z_-].?*.part";
