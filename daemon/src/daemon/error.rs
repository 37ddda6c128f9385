//! Why the daemon cannot start or continue.

use std::path::PathBuf;

use p2p_sync_folder::ignore_rules::IgnoreError;
use p2p_sync_folder::installer::InstallerError;
use p2p_sync_folder::journal::{JournalError, StampError};
use p2p_sync_folder::scanner::ScanError;

use crate::control::SocketError;
use p2p_sync_daemon_network::NetworkError;
use p2p_sync_daemon_store::StoreError;
use p2p_sync_daemon_support::identity::IdentityError;
use p2p_sync_daemon_transfer::OpenFolderError;

/// The error because of which the daemon cannot run.
#[derive(Debug, thiserror::Error)]
pub enum DaemonError {
    /// A directory cannot be made.
    #[error("Cannot create the directory {}", path.display())]
    MakeDir {
        /// The directory.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: std::io::Error,
    },
    /// The key cannot be had.
    #[error("Cannot use this device's key")]
    Identity(#[from] IdentityError),
    /// It is unknown whether the folder is as it was left.
    #[error("Cannot check whether the folder was restored from a backup")]
    Stamp(#[from] StampError),
    /// The journal cannot be used.
    #[error("Cannot use the journal of the folder")]
    Journal(#[from] JournalError),
    /// The folder cannot be used.
    #[error("Cannot use the folder")]
    Installer(#[from] InstallerError),
    /// The store cannot be used.
    #[error("Cannot use the database")]
    Store(#[from] StoreError),
    /// The database has lost events that no member can supply.
    #[error("The database {} is damaged, and there is no other member to rebuild it from. Your files are unchanged. \
        To continue with a new group and an empty history, move that file away. To keep the history, stop the daemon \
        and restore the file's directory from a backup", path.display())]
    Unrecoverable {
        /// The database.
        path: PathBuf,
        /// The damage.
        source: StoreError,
    },
    /// The folder is not the one that the store belongs to.
    #[error("{} is missing, or is not the folder that the state in {} belongs to. Check that its disk is \
        mounted. If it was moved, replaced, restored or deleted, start once with --rebind, which compares \
        every file and downloads the missing ones. To sync it as a separate folder, use another --state-dir", folder.display(), state_dir.display())]
    OtherFolder {
        /// The folder.
        folder: PathBuf,
        /// The state.
        state_dir: PathBuf,
    },
    /// The ledger in the store is of an earlier format.
    #[error("The ledger in {} has an unsupported format from an earlier version. Your files are unchanged. \
        On every device, move that directory away and restart; then pair the devices again: syncctl invite \
        create", state_dir.display())]
    OtherFormat {
        /// The state.
        state_dir: PathBuf,
    },
    /// A later release has stored a setting that this one would disregard.
    #[error("The state in {} has the setting {setting:?} of a later release, which this one would disregard. Your files \
        are unchanged. Install the later release again, or see \"Going back to an earlier release\" in its manual",
        state_dir.display())]
    LaterRelease {
        /// The state.
        state_dir: PathBuf,
        /// The name of the setting.
        setting: String,
    },
    /// The list of added folders cannot be read or written.
    #[error("Cannot use the list of folders {}", path.display())]
    Registry {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The settings that were changed in the web UI or by a command cannot be used.
    #[error("Cannot use the settings in {}", path.display())]
    Overrides {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// A folder of the configuration overlaps one that was added by command.
    #[error("The configured folder {} overlaps the folder {}, and folders cannot be nested. Change the configuration, \
        or undo that change and run: syncctl folder remove NAME", configured.display(), added.display())]
    Nested {
        /// The folder in the configuration.
        configured: PathBuf,
        /// The folder that was added.
        added: PathBuf,
    },
    /// The folder is in a directory of which the service has a private copy.
    #[error("Cannot sync {}: the service has its own private {dir}, which you cannot see; choose a directory outside it",
        folder.display())]
    PrivateTmp {
        /// The folder.
        folder: PathBuf,
        /// `/tmp` or `/var/tmp`.
        dir: String,
    },
    /// Root would take over a user's folder or state.
    #[error("{} belongs to the user with id {owner}, whose daemon could no longer use it after a start as root. Start the \
        daemon as that user, without sudo. To hand the folder over to root, make root the owner of its .p2p-sync \
        directory and of its state directory", path.display())]
    OtherUser {
        /// The folder or the state.
        path: PathBuf,
        /// Its owner.
        owner: u32,
    },
    /// Another user's daemon has left its files in the folder.
    #[error("{0} has files of the user with id {owner}, who has run a daemon on this folder. If that was a mistake, \
        run: sudo chown -R {user} {0} {1}", path.display(), state_dir.display())]
    NotOwner {
        /// The daemon's directory in the folder.
        path: PathBuf,
        /// The state, which that daemon may have used too.
        state_dir: PathBuf,
        /// The other user.
        owner: u32,
        /// The daemon's user.
        user: u32,
    },
    /// The network cannot be used.
    #[error("Cannot use the network")]
    Network(#[from] NetworkError),
    /// Content cannot be moved.
    #[error("Cannot open the folder for transfers")]
    Transfer(#[from] OpenFolderError),
    /// The ignore patterns are unreadable.
    #[error("Cannot use the ignore patterns")]
    Ignore(#[from] IgnoreError),
    /// The translation of Syncthing's ignore file cannot be stored.
    #[error("Cannot add the patterns of .stignore to .p2p-sync/ignore")]
    Stignore(#[source] std::io::Error),
    /// The folder cannot be scanned.
    #[error("Cannot scan the folder")]
    Scan(#[from] ScanError),
    /// The control socket cannot be used.
    #[error("Cannot use the control socket")]
    Socket(#[from] SocketError),
    /// A thread cannot be started.
    #[error("Cannot start a thread")]
    Thread(#[source] std::io::Error),
    /// The device's id is no key.
    #[error("This device's id is not a valid public key")]
    DeviceId,
    /// The loop ended by a failure.
    #[error("The daemon cannot continue: {0}")]
    Loop(String),
    /// A send-only folder that has its `.p2p-sync` inside has become read-only.
    #[error("{} is read-only. Make it writable again. To send a read-only folder, stop the daemon and move that \
        directory into {}", path.display(), target.display())]
    OwnDirReadOnly {
        /// The `.p2p-sync`.
        path: PathBuf,
        /// The directory in which a read-only folder has it.
        target: PathBuf,
    },
}
