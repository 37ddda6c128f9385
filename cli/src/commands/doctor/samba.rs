//! The findings of `doctor` about Samba. The daemon's sandbox keeps it from making them.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use p2p_sync_platform::ext::{MetadataExt as _, OsStrExt as _};
use p2p_sync_platform::users::user_name;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1::{Finding, Severity};
use p2p_sync_samba::shares;

use crate::client::{Daemon, queries};
use crate::text::shell;

/// The number of entries whose owner is checked.
const ENTRIES_MAX: usize = 20_000;

/// Returns nothing unless Samba shares the folder.
pub(super) async fn findings(daemon: &Daemon) -> Vec<Finding> {
    let Ok(status) = queries::samba_status(daemon).await else {
        return Vec::new();
    };
    let folder = Path::new(OsStr::from_bytes(&status.path));
    // Without a bridge, the share may never have been meant for locks.
    let severity = if status.shared {
        Severity::Error
    } else {
        Severity::Warning
    };
    let mut shares = match shares::list() {
        Err(error) if status.shared => {
            let message = error.to_string();
            return vec![finding(severity, Code::SAMBA_SHARE, message, "testparm")];
        }
        shares => shares.unwrap_or_default(),
    };
    shares.retain(|share| share.overlaps(folder));
    if shares.is_empty() {
        return Vec::new();
    }
    let user = user_name(status.uid).unwrap_or_else(|| status.uid.to_string());
    let mut found = Vec::new();
    for share in &shares {
        let (name, missing) = (&share.name, share.missing(&user));
        found.push(if missing.is_empty() {
            let message = format!("The share [{name}] is configured correctly");
            finding(Severity::Ok, None, message, "")
        } else {
            let fix = format!(
                "add these lines to it in smb.conf, and restart Samba:\n{}",
                missing.join("\n")
            );
            let message = format!("The share [{name}] lacks settings");
            finding(severity, Code::SAMBA_SHARE, message, &fix)
        });
    }
    if status.uid == 0 {
        let message = "The daemon runs as root, so SMB clients can write to locked files";
        found.push(finding(
            severity,
            Code::SAMBA_OWNER,
            message,
            "use the system service, or run it as another user",
        ));
    } else if let Some(file) = foreign_file(folder, status.uid) {
        let message = format!(
            "Locks cannot make files of other owners read-only, such as {}",
            file.display()
        );
        let fix = format!("sudo chown -R {user}: {}", shell(&status.path));
        found.push(finding(Severity::Warning, Code::SAMBA_OWNER, message, &fix));
    }
    found.push(if status.bridge_connected {
        finding(Severity::Ok, None, "The bridge reports open files", "")
    } else {
        let message =
            "The bridge is not reporting, so files that SMB clients open are neither locked nor protected";
        let fix =
            "sudo systemctl enable --now p2p-sync-samba\nif it is running, see: journalctl -u p2p-sync-samba";
        finding(severity, Code::SAMBA_BRIDGE_DOWN, message, fix)
    });
    found
}

fn finding(
    severity: Severity,
    code: impl Into<Option<Code>>,
    message: impl Into<String>,
    fix: &str,
) -> Finding {
    Finding {
        check: "samba".to_owned(),
        severity: severity.into(),
        code: code.into().map_or("", Code::name).to_owned(),
        message: message.into(),
        fix: fix.to_owned(),
        actions: Vec::new(),
    }
}

/// Returns a file of another owner among the entries nearest to the top.
fn foreign_file(folder: &Path, uid: u32) -> Option<PathBuf> {
    let (mut dirs, mut left) = (VecDeque::from([folder.to_owned()]), ENTRIES_MAX);
    loop {
        for entry in dirs.pop_front()?.read_dir().into_iter().flatten().flatten() {
            left = left.checked_sub(1)?;
            match entry.metadata() {
                Ok(found) if found.is_file() && found.uid() != uid => return Some(entry.path()),
                Ok(found) if found.is_dir() && entry.file_name() != ".p2p-sync" => {
                    dirs.push_back(entry.path());
                }
                _ => {}
            }
        }
    }
}
