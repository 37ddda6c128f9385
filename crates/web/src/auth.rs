//! Authentication: passwords, certificates, sessions, cookies and origin checks.

pub(crate) mod guard;
pub(crate) mod login;
pub(crate) mod origin;
pub(crate) mod password;
pub(crate) mod sessions;
mod throttle;
pub(crate) mod tls;
mod visitor;

use std::io;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard};

use self::login::Login;
use self::sessions::Sessions;
use self::tls::Tls;
pub(crate) use self::visitor::{Visitor, as_user};
use crate::http::config::Web;
use crate::state::{Device, locked};

/// The state of a running server.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    pub(crate) device: Device,
    pub(crate) sessions: Mutex<Sessions>,
    /// `None` for a temporary server.
    pub(crate) fixed: Option<Fixed>,
    /// Set on a former port of the temporary server, which only redirects.
    pub(crate) moved_to: Option<SocketAddr>,
    /// A random text by which a page notices a restart.
    pub(crate) instance: String,
}

impl Server {
    pub(crate) fn new(address: SocketAddr, device: Device, sessions: Sessions) -> io::Result<Self> {
        Ok(Self {
            address,
            device,
            sessions: Mutex::new(sessions),
            fixed: None,
            moved_to: None,
            instance: sessions::secret()?,
        })
    }

    pub(crate) fn is_temporary(&self) -> bool {
        self.fixed.is_none() && self.moved_to.is_none()
    }

    pub(crate) fn web(&self) -> Option<&Web> {
        self.fixed.as_ref().map(|fixed| &fixed.web)
    }

    pub(crate) fn sessions(&self) -> MutexGuard<'_, Sessions> {
        locked(&self.sessions)
    }
}

/// What a server at the fixed address has in addition to a temporary one.
#[derive(Debug)]
pub(crate) struct Fixed {
    pub(crate) web: Web,
    /// `None` without a password.
    pub(crate) login: Option<Login>,
    pub(crate) tls: Mutex<Option<Tls>>,
}
