//! Web UI sessions. Secrets are stored as hashes and compared in constant time.

pub(crate) mod saved;

use std::io;
use std::time::{Duration, Instant};

use blake3::Hash;
use data_encoding::HEXLOWER;
use p2p_sync_daemon_support::identity::random32;
use serde::{Deserialize, Serialize};

use super::Visitor;

/// The lifetime of a sign-in link: enough to copy it into a browser by hand.
pub(crate) const TOKEN_LIFE: Duration = Duration::from_secs(300);
/// The idle timeout: longer than a break, shorter than a night.
const IDLE: Duration = Duration::from_secs(4 * 3_600);
/// How long a password session lasts at most.
pub(super) const REMEMBERED: Duration = Duration::from_hours(30 * 24);
/// The limit on unused links; the oldest is dropped.
const MAX_TOKENS: usize = 8;
/// The limit on sessions; the least recently used is dropped.
const MAX_SESSIONS: usize = 64;

/// All sessions, and the tokens of unused links.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    tokens: Vec<Token>,
    open: Vec<Session>,
}

#[derive(Debug)]
struct Token {
    secret: Hash,
    uid: u32,
    until: Instant,
}

/// How a session was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Link,
    Password,
    /// With the password, by a user who wants to stay signed in: it has no idle timeout.
    Remembered,
}

#[derive(Debug)]
struct Session {
    secret: Hash,
    /// The CSRF token of its forms.
    form: String,
    kind: Kind,
    /// The local user whose connections alone may use it.
    uid: Option<u32>,
    issuer: u32,
    started: Instant,
    used: Instant,
    /// The result of the last action, for the next view.
    notice: Option<String>,
}

/// Returns 256 random bits as text.
pub(crate) fn secret() -> io::Result<String> {
    let bytes = random32().map_err(|error| io::Error::other(p2p_sync_folder::error_chain(&error)))?;
    Ok(HEXLOWER.encode(&bytes))
}

fn hash(secret: &str) -> Hash {
    blake3::hash(secret.as_bytes())
}

impl Sessions {
    /// Registers the token of a link, which starts one session of this user.
    pub(crate) fn issue(&mut self, secret: &str, uid: u32, now: Instant) {
        if self.tokens.len() >= MAX_TOKENS {
            self.tokens.remove(0);
        }
        self.tokens.push(Token {
            secret: hash(secret),
            uid,
            until: now + TOKEN_LIFE,
        });
    }

    /// Exchanges a link's token for a session, and returns the session's secret. Any user can redeem root's link.
    pub(crate) fn redeem(&mut self, token: &str, uid: u32, now: Instant) -> io::Result<Option<String>> {
        self.sweep(now);
        let secret = hash(token);
        let is_it = |token: &Token| token.secret == secret && (token.uid == uid || token.uid == 0);
        let Some(at) = self.tokens.iter().position(is_it) else {
            return Ok(None);
        };
        let issuer = self.tokens.remove(at).uid;
        self.start(Kind::Link, Some(uid), issuer, now).map(Some)
    }

    /// Starts a session and returns its secret.
    pub(crate) fn start(
        &mut self,
        kind: Kind,
        uid: Option<u32>,
        issuer: u32,
        now: Instant,
    ) -> io::Result<String> {
        self.sweep(now);
        let (id, form) = (secret()?, secret()?);
        if self.open.len() >= MAX_SESSIONS {
            let oldest = self
                .open
                .iter()
                .enumerate()
                .min_by_key(|(_, session)| session.used);
            if let Some((at, _)) = oldest {
                self.open.remove(at);
            }
        }
        self.open.push(Session {
            secret: hash(&id),
            form,
            kind,
            uid,
            issuer,
            started: now,
            used: now,
            notice: None,
        });
        Ok(id)
    }

    /// Finds the session of a user with this secret, and notes that it is in use.
    pub(crate) fn visit(&mut self, id: &str, uid: Option<u32>, now: Instant) -> Option<Visitor> {
        self.sweep(now);
        let secret = hash(id);
        let mut open = self.open.iter_mut();
        let session =
            open.find(|session| session.secret == secret && (session.uid.is_none() || session.uid == uid))?;
        session.used = now;
        Some(Visitor {
            form: session.form.clone(),
            issuer: session.issuer,
            ..Visitor::default()
        })
    }

    /// Returns the session that a browser continues with after it redeemed a link. It keeps its `current` one if that has the
    /// same permissions, so that the forms in its other tabs stay valid.
    pub(crate) fn prefer<'a>(&mut self, current: &'a str, new: &'a str, uid: u32, now: Instant) -> &'a str {
        match (
            self.visit(current, Some(uid), now),
            self.visit(new, Some(uid), now),
        ) {
            (Some(kept), Some(unused)) if kept.issuer == unused.issuer => {
                self.leave(&unused);
                current
            }
            _ => new,
        }
    }

    /// Ends a session.
    pub(crate) fn leave(&mut self, visitor: &Visitor) {
        self.open.retain(|session| session.form != visitor.form);
    }

    /// Stores a notice for the next view.
    pub(crate) fn set_notice(&mut self, visitor: &Visitor, notice: String) {
        if let Some(session) = self.open.iter_mut().find(|session| session.form == visitor.form) {
            session.notice = Some(notice);
        }
    }

    pub(crate) fn take_notice(&mut self, visitor: &Visitor) -> Option<String> {
        let session = self
            .open
            .iter_mut()
            .find(|session| session.form == visitor.form)?;
        session.notice.take()
    }

    /// Returns whether no session and no unused link remains.
    pub(crate) fn is_over(&mut self, now: Instant) -> bool {
        self.sweep(now);
        self.tokens.is_empty() && self.open.is_empty()
    }

    fn sweep(&mut self, now: Instant) {
        self.tokens.retain(|token| now < token.until);
        self.open.retain(|session| match session.kind {
            Kind::Link => now < session.used + IDLE,
            Kind::Password => now < (session.used + IDLE).min(session.started + REMEMBERED),
            Kind::Remembered => now < session.started + REMEMBERED,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_opens_the_page_once_in_time_and_for_its_user() {
        let (mut sessions, now) = (Sessions::default(), Instant::now());
        sessions.issue("a", 1000, now);
        assert_eq!(sessions.redeem("b", 1000, now).unwrap(), None);
        assert_eq!(sessions.redeem("a", 1001, now).unwrap(), None, "another user");
        let id = sessions.redeem("a", 1000, now).unwrap().unwrap();
        assert_eq!(sessions.redeem("a", 1000, now).unwrap(), None, "a second time");
        assert!(sessions.visit(&id, Some(1000), now).is_some());
        assert_eq!(sessions.visit(&id, Some(1001), now), None, "a stolen cookie");
        sessions.issue("late", 1000, now);
        assert_eq!(sessions.redeem("late", 1000, now + TOKEN_LIFE).unwrap(), None);
        sessions.issue("by root", 0, now);
        assert!(sessions.redeem("by root", 1001, now).unwrap().is_some());
    }

    #[test]
    fn a_second_link_continues_a_session_only_with_the_same_permissions() {
        let (mut sessions, now) = (Sessions::default(), Instant::now());
        let [first, second, by_root] = [1000, 1000, 0].map(|issuer| {
            sessions.issue("a", issuer, now);
            sessions.redeem("a", 1000, now).unwrap().unwrap()
        });
        assert_eq!(sessions.prefer("unknown", &first, 1000, now), first);
        assert_eq!(sessions.prefer(&first, &second, 1000, now), first);
        assert_eq!(sessions.visit(&second, Some(1000), now), None);
        assert_eq!(sessions.prefer(&first, &by_root, 1000, now), by_root);
        let issuers = [first, by_root].map(|id| sessions.visit(&id, Some(1000), now).unwrap().issuer);
        assert_eq!(issuers, [1000, 0]);
    }

    #[test]
    fn a_session_ends_when_it_is_left_or_not_used() {
        let (mut sessions, now) = (Sessions::default(), Instant::now());
        assert!(sessions.is_over(now));
        sessions.issue("a", 1, now);
        assert!(!sessions.is_over(now), "it can still be opened");
        let id = sessions.redeem("a", 1, now).unwrap().unwrap();
        let visitor = sessions.visit(&id, Some(1), now + IDLE / 2).unwrap();
        sessions.set_notice(&visitor, "done".to_owned());
        assert_eq!(sessions.take_notice(&visitor).as_deref(), Some("done"));
        assert_eq!(sessions.take_notice(&visitor), None);
        assert!(!sessions.is_over(now + IDLE), "it was used meanwhile");
        assert!(sessions.is_over(now + IDLE * 2));
        sessions.issue("b", 1, now);
        let id = sessions.redeem("b", 1, now).unwrap().unwrap();
        let visitor = sessions.visit(&id, Some(1), now).unwrap();
        sessions.leave(&visitor);
        assert!(sessions.is_over(now));
    }

    #[test]
    fn a_remembered_session_survives_idle_time_but_not_its_month() {
        let (mut sessions, now) = (Sessions::default(), Instant::now());
        let [brief, kept] =
            [Kind::Password, Kind::Remembered].map(|kind| sessions.start(kind, None, 7, now).unwrap());
        let local = sessions.start(Kind::Password, Some(1000), 7, now).unwrap();
        assert_eq!(sessions.visit(&local, None, now), None, "from another machine");
        assert_eq!(sessions.visit(&brief, None, now).unwrap().issuer, 7);
        assert_eq!(sessions.visit(&brief, None, now + IDLE), None);
        assert!(sessions.visit(&kept, None, now + REMEMBERED - IDLE / 2).is_some());
        assert_eq!(sessions.visit(&kept, None, now + REMEMBERED), None);
    }

    #[test]
    fn there_are_never_more_than_a_few() {
        let (mut sessions, now) = (Sessions::default(), Instant::now());
        let second = |n: usize| now + Duration::from_secs(n as u64);
        let mut ids = Vec::new();
        for n in 0..=MAX_SESSIONS {
            sessions.issue("a", 1, second(n));
            ids.push(sessions.redeem("a", 1, second(n)).unwrap().unwrap());
        }
        assert_eq!(sessions.open.len(), MAX_SESSIONS);
        let last = second(MAX_SESSIONS);
        assert_eq!(sessions.visit(&ids[0], Some(1), last), None);
        assert!(sessions.visit(&ids[1], Some(1), last).is_some());
        for n in 0..=MAX_TOKENS {
            sessions.issue(&n.to_string(), 1, now);
        }
        assert_eq!(sessions.tokens.len(), MAX_TOKENS);
        assert_eq!(sessions.redeem("0", 1, now).unwrap(), None);
    }
}
