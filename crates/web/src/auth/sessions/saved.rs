//! Carries the sessions over a restart of the daemon.
//!
//! The file `sessions.json` is a [`Saved`]. **It exists only between a clean stop and the next start**, so it never holds a session
//! that was signed out. Without it, or if it is unusable, users sign in again.

use std::path::Path;
use std::time::{Duration, Instant, SystemTime};
use std::{fs, io};

use blake3::Hash;
use p2p_sync_folder::word_file;
use serde::{Deserialize, Serialize};

use super::{Kind, Session, Sessions};
use crate::auth::password::write_private;

const FILE: &str = "sessions.json";
const VERSION: u64 = 1;

/// The sessions of a device's servers.
#[derive(Debug, Default)]
pub(crate) struct Resumable {
    /// The temporary server's port, followed by those of its predecessors.
    pub(crate) ports: Vec<u16>,
    pub(crate) temporary: Sessions,
    /// Identifies the settings and the password of the fixed address. Its sessions are valid only with the same ones.
    pub(crate) terms: String,
    pub(crate) fixed: Sessions,
}

#[derive(Serialize, Deserialize)]
struct Saved {
    version: u64,
    at: SystemTime,
    ports: Vec<u16>,
    temporary: Vec<Record>,
    terms: String,
    fixed: Vec<Record>,
}

#[derive(Serialize, Deserialize)]
struct Record {
    /// The hash of the cookie, in hexadecimal.
    secret: String,
    form: String,
    kind: Kind,
    uid: Option<u32>,
    issuer: u32,
    age: Duration,
    idle: Duration,
}

impl Resumable {
    /// Writes the file, unless there is no session to keep. Blocks.
    pub(crate) fn save(self, dir: &Path, at: SystemTime) -> io::Result<()> {
        let saved = Saved {
            version: VERSION,
            at,
            ports: self.ports,
            temporary: records(self.temporary),
            terms: self.terms,
            fixed: records(self.fixed),
        };
        if saved.temporary.is_empty() && saved.fixed.is_empty() {
            return Ok(());
        }
        write_private(dir, FILE, &serde_json::to_string(&saved)?)
    }

    /// Reads the file and removes it durably. The time since the stop counts as idle time. Blocks.
    pub(crate) fn take(dir: &Path, now: SystemTime) -> io::Result<Self> {
        let path = dir.join(FILE);
        let text = word_file::read(&path).transpose();
        let Some(text) = text else {
            return Ok(Self::default());
        };
        fs::remove_file(&path)?;
        fs::File::open(dir)?.sync_all()?;
        let saved: Saved = serde_json::from_str(&text?)?;
        if saved.version != VERSION {
            return Err(io::Error::other("they are from a newer release"));
        }
        let away = now.duration_since(saved.at);
        let away = away.map_err(|_| io::Error::other("the clock went backwards"))?;
        Ok(Self {
            ports: saved.ports,
            temporary: sessions(saved.temporary, away),
            terms: saved.terms,
            fixed: sessions(saved.fixed, away),
        })
    }
}

/// Omits the links of the control socket's group, because a restart is how a change of that group takes effect.
fn records(mut sessions: Sessions) -> Vec<Record> {
    let (now, own) = (Instant::now(), p2p_sync_platform::users::user_id());
    sessions.sweep(now);
    let is_kept = |it: &Session| it.kind != Kind::Link || it.issuer == 0 || it.issuer == own;
    let record = |it: Session| Record {
        secret: it.secret.to_hex().to_string(),
        form: it.form,
        kind: it.kind,
        uid: it.uid,
        issuer: it.issuer,
        age: now.saturating_duration_since(it.started),
        idle: now.saturating_duration_since(it.used),
    };
    sessions.open.into_iter().filter(is_kept).map(record).collect()
}

fn sessions(records: Vec<Record>, away: Duration) -> Sessions {
    let now = Instant::now();
    let ago = |time: Duration| now.checked_sub(time.checked_add(away)?);
    let session = |it: Record| {
        Some(Session {
            secret: Hash::from_hex(it.secret).ok()?,
            form: it.form,
            kind: it.kind,
            uid: it.uid,
            issuer: it.issuer,
            started: ago(it.age)?,
            used: ago(it.idle)?,
            notice: None,
        })
    };
    Sessions {
        tokens: Vec::new(),
        open: records.into_iter().filter_map(session).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::{IDLE, REMEMBERED};
    use super::*;

    const MEMBER: u32 = 3_999_999;
    const MINUTE: Duration = Duration::from_secs(60);

    /// Returns which of root's link, a group member's link and a remembered password are valid after the daemon was away.
    fn survivors(away: Duration) -> [bool; 3] {
        let (dir, mut fixed) = (tempfile::tempdir().unwrap(), Sessions::default());
        let ids = [(Kind::Link, 0), (Kind::Link, MEMBER), (Kind::Remembered, MEMBER)]
            .map(|(kind, issuer)| fixed.start(kind, Some(7), issuer, Instant::now()).unwrap());
        let (stopped, nothing) = (SystemTime::now(), Resumable::default());
        Resumable { fixed, ..nothing }.save(dir.path(), stopped).unwrap();
        let text = fs::read_to_string(dir.path().join(FILE)).unwrap();
        assert!(ids.iter().all(|id| !text.contains(id)), "{text}");
        let mut resumed = Resumable::take(dir.path(), stopped + away).unwrap().fixed;
        assert!(!dir.path().join(FILE).exists());
        ids.map(|id| {
            assert_eq!(resumed.visit(&id, Some(8), Instant::now()), None, "another user");
            resumed.visit(&id, Some(7), Instant::now()).is_some()
        })
    }

    #[test]
    fn a_restart_extends_no_session() {
        assert_eq!(survivors(MINUTE), [true, false, true]);
        assert_eq!(survivors(IDLE), [false, false, true]);
        assert_eq!(survivors(REMEMBERED.saturating_sub(MINUTE)), [false, false, true]);
        assert_eq!(survivors(REMEMBERED), [false; 3]);
    }

    #[test]
    fn version_1_is_read_and_an_unusable_file_is_removed() {
        let (dir, now) = (tempfile::tempdir().unwrap(), SystemTime::UNIX_EPOCH + MINUTE);
        let valid = format!(
            r#"{{"version":1,"at":{{"secs_since_epoch":50,"nanos_since_epoch":0}},"ports":[40000],"terms":"","fixed":[],
            "temporary":[{{"secret":"{}","form":"f","kind":"link","uid":7,"issuer":0,
            "age":{{"secs":9,"nanos":0}},"idle":{{"secs":1,"nanos":0}}}}]}}"#,
            blake3::hash(b"cookie")
        );
        let take = |text: &[u8]| {
            fs::write(dir.path().join(FILE), text).unwrap();
            let taken = Resumable::take(dir.path(), now);
            assert!(!dir.path().join(FILE).exists());
            taken
        };
        let mut resumed = take(valid.as_bytes()).unwrap();
        let visitor = resumed.temporary.visit("cookie", Some(7), Instant::now());
        assert_eq!((resumed.ports, &*visitor.unwrap().form), (vec![40000], "f"));
        for (from, to) in [(":1,", ":2,"), (":50,", ":70,"), ("}]}", "")] {
            assert!(take(valid.replacen(from, to, 1).as_bytes()).is_err(), "{to}");
        }
        assert!(take(b"\xff").is_err());
    }
}
