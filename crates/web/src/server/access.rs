//! Runs the web UI at its fixed address (`[web] listen`), and answers `WebService`.
//!
//! The listener is a function of the settings and the stored password. When either changes, the server is replaced, which ends
//! its sessions and connections. A listener that cannot start never affects sync: the reason is reported, and the start is retried.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, SystemTime};

use p2p_sync_daemon_api::caller::require_own_user;
use p2p_sync_daemon_api::status::{invalid, refused};
use p2p_sync_proto::v1::web_service_server::WebService;
use p2p_sync_proto::{reason, v1};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet, spawn_blocking};
use tokio::time::timeout;
use tonic::{Request, Response, Status};

use super::WebUi;
use crate::auth::login::Login;
use crate::auth::password::{self, Password};
use crate::auth::sessions::Sessions;
use crate::auth::sessions::saved::Resumable;
use crate::auth::tls::{self, Tls};
use crate::auth::{Fixed, Server};
use crate::http::config::{Origin, Web};
use crate::server;
use crate::state::{Device, FolderSource, locked};

/// The time between two attempts to start. An interface or a certificate may appear after the daemon has started.
const RETRY: Duration = Duration::from_secs(2);
/// The time between two checks of the certificate.
const RECHECK: Duration = Duration::from_hours(1);

/// A device's fixed address for the web UI.
#[derive(Debug, Clone)]
pub struct WebAccess(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// Holds the password, the generated certificate and the saved sessions.
    dir: PathBuf,
    web_ui: WebUi,
    state: tokio::sync::Mutex<State>,
    problem: watch::Sender<Option<String>>,
}

#[derive(Debug, Default)]
struct State {
    web: Web,
    /// `None` until the daemon serves, and after it has stopped.
    device: Option<Device>,
    running: Option<Running>,
    /// The sessions of the daemon's last run and their terms, until the server starts.
    resumable: Option<(String, Sessions)>,
}

#[derive(Debug)]
struct Running {
    server: Arc<Server>,
    stop: watch::Sender<bool>,
    task: JoinHandle<JoinSet<()>>,
    /// See [`Resumable::terms`].
    terms: String,
}

impl WebAccess {
    /// `registry` is the daemon's list of folders. The files are kept beside it, so they do not move with any folder's state.
    pub fn new(registry: &Path, web_ui: WebUi) -> Self {
        let name = registry.file_stem().unwrap_or_default().to_string_lossy();
        Self(Arc::new(Shared {
            dir: registry.with_file_name(name.replacen("folders", "web", 1)),
            web_ui,
            state: tokio::sync::Mutex::default(),
            problem: watch::Sender::new(None),
        }))
    }

    /// Returns why the settings are not in effect, for the folders' status.
    pub fn problem(&self) -> watch::Receiver<Option<String>> {
        self.0.problem.subscribe()
    }

    /// Starts the fixed address, and resumes the sessions that [`Self::stop`] has saved.
    pub async fn start(&self, web: Web, source: Arc<dyn FolderSource>, stopping: watch::Receiver<bool>) {
        let (dir, device) = (self.0.dir.clone(), Device::new(source));
        let unusable =
            |error: io::Error| tracing::warn!(%error, "Cannot resume the web UI's sessions; sign in again");
        let taken = spawn_blocking(move || Resumable::take(&dir, SystemTime::now())).await;
        let taken = taken.unwrap_or_else(|error| Err(error.into()));
        let last = taken.map_err(unusable).unwrap_or_default();
        {
            let mut state = self.0.state.lock().await;
            (state.device, state.resumable) = (Some(device.clone()), Some((last.terms, last.fixed)));
        }
        self.configure(web).await;
        let resumed = self
            .0
            .web_ui
            .resume(&device, last.temporary, &last.ports, stopping);
        resumed.unwrap_or_else(unusable);
        tokio::spawn(retry(Arc::downgrade(&self.0), self.problem()));
    }

    /// Applies reloaded settings. If they are unchanged, sessions continue and only the certificate is read again.
    pub async fn configure(&self, web: Web) {
        let mut state = self.0.state.lock().await;
        if state.web != web {
            self.0.close(&mut state).await;
            state.web = web;
        }
        self.0.apply(&mut state).await;
    }

    pub async fn describe(&self) -> v1::WebAccess {
        self.0.describe(&*self.0.state.lock().await)
    }

    /// Checks that an address from the web UI is usable and protected, and then sets the password.
    pub async fn prepare(&self, web: &Web, password: Option<String>) -> Result<(), String> {
        password.as_deref().map(password::check).transpose()?;
        let current = self.0.state.lock().await.web.listen;
        let access = self.describe().await;
        if let Some(address) = web.listen.filter(|_| web.listen != current) {
            if password.is_none() && !access.has_password {
                return Err("Enter a password for signing in".to_owned());
            }
            if !web.is_loopback() && !web.uses_tls() {
                return Err(
                    "[web] tls is off, so only the configuration file can set a network address".to_owned(),
                );
            }
            let is_own_port = access.listening && current.is_some_and(|it| it.port() == address.port());
            let probe = TcpListener::bind((address.ip(), if is_own_port { 0 } else { address.port() })).await;
            probe.map_err(|error| format!("Cannot listen on {address}: {}", error.kind()))?;
        }
        if password.is_some() {
            self.change_password(password)
                .await
                .map_err(|status| status.message().to_owned())?;
        }
        Ok(())
    }

    /// Saves the sessions once no connection can end one any more. The device's `stopping` must be set.
    pub async fn stop(&self) {
        let mut state = self.0.state.lock().await;
        state.device = None;
        let finish = async |task: JoinHandle<JoinSet<()>>, server: &Server| {
            server::drain(&mut task.await.unwrap_or_default()).await;
            std::mem::take(&mut *server.sessions())
        };
        let (mut last, servers) = (
            Resumable::default(),
            std::mem::take(&mut *locked(&self.0.web_ui.0)),
        );
        if let Some(running) = state.running.take() {
            running.stop.send_replace(true);
            (last.terms, last.fixed) = (running.terms, finish(running.task, &running.server).await);
        }
        if let Some(running) = servers.temporary {
            (last.ports, last.temporary) = (running.ports, finish(running.task, &running.server).await);
        }
        let dir = self.0.dir.clone();
        if let Ok(Err(error)) = spawn_blocking(move || last.save(&dir, SystemTime::now())).await {
            tracing::warn!(%error, "Cannot save the web UI's sessions");
        }
    }

    /// Changes the stored password. It runs in a task, so that a caller that hangs up cannot leave the old one in effect.
    async fn change_password(&self, new: Option<String>) -> Result<v1::WebAccess, Status> {
        let shared = Arc::clone(&self.0);
        let change = tokio::spawn(async move {
            let mut state = shared.state.lock().await;
            let dir = shared.dir.clone();
            let stored = spawn_blocking(move || match new {
                Some(text) => Password::store(&dir, &text),
                None => Password::remove(&dir),
            })
            .await;
            // Even a failed write may have replaced the file.
            shared.close(&mut state).await;
            shared.apply(&mut state).await;
            stored??;
            Ok::<_, io::Error>(shared.describe(&state))
        });
        let changed = change.await.unwrap_or_else(|error| Err(error.into()));
        changed.map_err(|error| {
            let dir = self.0.dir.display();
            refused(
                reason::IO,
                format!("Cannot change the password in {dir}: {error}"),
            )
        })
    }
}

async fn retry(shared: Weak<Shared>, mut problem: watch::Receiver<Option<String>>) {
    while timeout(RECHECK, problem.wait_for(Option::is_some))
        .await
        .map_or(true, |waited| waited.is_ok())
    {
        tokio::time::sleep(RETRY).await;
        let Some(shared) = shared.upgrade() else { return };
        shared.apply(&mut *shared.state.lock().await).await;
    }
}

impl Shared {
    /// Starts the server or renews its certificate, and reports the outcome.
    async fn apply(&self, state: &mut State) {
        let problem = match (state.web.listen, state.device.clone(), &state.running) {
            (None, ..) | (_, None, _) => None,
            (_, _, Some(running)) => {
                let renewed = self.load_tls(&state.web).await;
                if let (Ok(tls), Some(fixed)) = (&renewed, &running.server.fixed) {
                    locked(&fixed.tls).clone_from(tls);
                }
                let kept = |why| format!("The web UI still uses its previous certificate: {why}");
                renewed.err().map(kept)
            }
            (Some(address), Some(device), None) => match self.open(address, state, device).await {
                Ok(running) => {
                    state.running = Some(running);
                    None
                }
                Err(why) => Some(format!("The web UI is not listening on {address}: {why}")),
            },
        };
        let problem = problem.or_else(|| {
            let fixed = state.running.as_ref()?.server.fixed.as_ref()?;
            locked(&fixed.tls).as_ref()?.expiry_warning(SystemTime::now())
        });
        if self.problem.send_replace(problem.clone()) != problem
            && let Some(problem) = problem
        {
            tracing::warn!("{problem}");
        }
    }

    async fn load_tls(&self, web: &Web) -> Result<Option<Tls>, String> {
        let (web, dir) = (web.clone(), self.dir.clone());
        let load = move || web.uses_tls().then(|| Tls::load(&web, &dir, SystemTime::now()));
        let loaded = spawn_blocking(load).await.map_err(|error| error.to_string())?;
        loaded.transpose()
    }

    async fn open(&self, address: SocketAddr, state: &mut State, device: Device) -> Result<Running, String> {
        let (web, password) = (&state.web, Password::load(&self.dir)?);
        if password.is_none() && !web.is_local() {
            return Err("remote access needs a password. Set one: syncctl web password".to_owned());
        }
        let tls = self.load_tls(web).await?;
        let listener = TcpListener::bind(address).await.map_err(|error| {
            let advice = match error.kind() {
                io::ErrorKind::PermissionDenied => "use a port above 1023 in [web] listen",
                io::ErrorKind::AddrInUse => "free the port or change [web] listen",
                _ => "check [web] listen",
            };
            format!("{error}; {advice}")
        })?;
        let fingerprint = tls.as_ref().map(|tls| tls.fingerprint.as_str());
        tracing::info!(%address, fingerprint, "Serving the web UI");
        if tls.is_none() && !web.is_loopback() {
            tracing::warn!("[web] tls is off, so the password and files cross the network unencrypted");
        }
        let terms = format!("{web:?} {:?}", password.as_ref().map(Password::salted_hash));
        let terms = blake3::hash(terms.as_bytes()).to_string();
        let resumed = state.resumable.take().filter(|(earlier, _)| *earlier == terms);
        let sessions = resumed.map(|(_, sessions)| sessions).unwrap_or_default();
        let server = Arc::new(Server {
            fixed: Some(Fixed {
                web: web.clone(),
                login: password.map(Login::new),
                tls: Mutex::new(tls),
            }),
            ..Server::new(address, device, sessions).map_err(|error| error.to_string())?
        });
        locked(&self.web_ui.0).fixed = web.is_local().then(|| Arc::clone(&server));
        let (stop, stopping) = watch::channel(false);
        let serving = server::run(listener, Arc::clone(&server), self.web_ui.clone(), stopping);
        let task = tokio::spawn(serving);
        Ok(Running {
            server,
            stop,
            task,
            terms,
        })
    }

    /// Returns when the port and all connections are closed.
    async fn close(&self, state: &mut State) {
        locked(&self.web_ui.0).fixed = None;
        if let Some(running) = state.running.take() {
            running.stop.send_replace(true);
            running.task.await.unwrap_or_default().detach_all();
        }
    }

    fn describe(&self, state: &State) -> v1::WebAccess {
        let web = &state.web;
        let fixed = state
            .running
            .as_ref()
            .and_then(|running| running.server.fixed.as_ref());
        let tls = fixed.and_then(|fixed| locked(&fixed.tls).clone());
        v1::WebAccess {
            listen: web.listen.map(|address| address.to_string()).unwrap_or_default(),
            listening: fixed.is_some(),
            urls: fixed.map(|_| urls(web)).unwrap_or_default(),
            has_password: matches!(Password::load(&self.dir), Ok(Some(_))),
            self_signed: tls.is_some() && web.cert.is_none(),
            fingerprint: tls.map(|tls| tls.fingerprint).unwrap_or_default(),
            problem: self.problem.borrow().clone().unwrap_or_default(),
        }
    }
}

fn urls(web: &Web) -> Vec<String> {
    if !web.public_urls.is_empty() {
        return web.public_urls.iter().map(ToString::to_string).collect();
    }
    let url = |ip: IpAddr| Origin {
        is_https: web.uses_tls(),
        host: ip.to_string(),
        port: web.listen.map_or(0, |address| address.port()),
    };
    tls::addresses(web)
        .into_iter()
        .map(|ip| url(ip).to_string())
        .collect()
}

#[tonic::async_trait]
impl WebService for WebAccess {
    async fn get_web_access(
        &self,
        _request: Request<v1::GetWebAccessRequest>,
    ) -> Result<Response<v1::GetWebAccessResponse>, Status> {
        let access = Some(self.describe().await);
        Ok(Response::new(v1::GetWebAccessResponse { access }))
    }

    async fn set_web_password(
        &self,
        request: Request<v1::SetWebPasswordRequest>,
    ) -> Result<Response<v1::SetWebPasswordResponse>, Status> {
        require_own_user(&request, "set the web UI's password")?;
        let text = request.into_inner().password;
        password::check(&text).map_err(|why| invalid(reason::INVALID_ARGUMENT, why))?;
        let access = Some(self.change_password(Some(text)).await?);
        Ok(Response::new(v1::SetWebPasswordResponse { access }))
    }

    async fn remove_web_password(
        &self,
        request: Request<v1::RemoveWebPasswordRequest>,
    ) -> Result<Response<v1::RemoveWebPasswordResponse>, Status> {
        require_own_user(&request, "remove the web UI's password")?;
        let access = Some(self.change_password(None).await?);
        Ok(Response::new(v1::RemoveWebPasswordResponse { access }))
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_daemon_api::caller::{Caller, Reach};
    use tonic::Code;

    use super::*;

    fn call<T>(uid: u32, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let (pid, reach) = (None, Reach::Everything);
        request.extensions_mut().insert(Caller { uid, pid, reach });
        request
    }

    #[tokio::test]
    async fn a_member_of_the_sockets_group_cannot_change_the_password() {
        const MEMBER: u32 = 3_999_999;
        let dir = tempfile::tempdir().unwrap();
        let access = WebAccess::new(&dir.path().join("folders-1f.json"), WebUi::default());
        let file = dir.path().join("web-1f/password");
        let set = || v1::SetWebPasswordRequest {
            password: "correct horse".to_owned(),
        };
        let refusal = access.set_web_password(call(MEMBER, set())).await.unwrap_err();
        assert_eq!((refusal.code(), file.exists()), (Code::PermissionDenied, false));
        access.set_web_password(call(0, set())).await.unwrap();
        let remove = call(MEMBER, v1::RemoveWebPasswordRequest {});
        let refusal = access.remove_web_password(remove).await.unwrap_err();
        assert_eq!((refusal.code(), file.exists()), (Code::PermissionDenied, true));
    }
}
