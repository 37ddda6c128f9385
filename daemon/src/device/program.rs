//! What the web UI can do to the daemon program: restart it, stop it, and inspect its log and settings.

use std::sync::Arc;

use p2p_sync_daemon_web::{Configuration, Ending};
use p2p_sync_folder::error_chain;
use tokio::sync::watch;
use tokio::task::block_in_place;

use super::plan::Plan;
use super::{Device, Folder, FolderError, locked, overrides, settings};
use crate::config::paths::SocketPlace;
use crate::config::{Cli, Scope, Settings};
use crate::control::ControlSocket;
use p2p_sync_daemon_support::logging::Log;

/// The process around a device. An embedded device has none.
#[derive(Debug)]
pub(crate) struct Program {
    pub(crate) cli: Cli,
    pub(crate) log: Log,
    pub(crate) ending: watch::Sender<Option<Ending>>,
    /// After a restart from the web UI, the daemon keeps running even if its only folder cannot start, so that the user can fix that.
    pub(crate) is_restarted: bool,
    /// Whether it also keeps running if its only folder is missing at the first start.
    pub(crate) waits_for_folder: bool,
}

impl Device {
    /// Asks the program to end. A restart is refused if the configuration would keep the daemon, and so the web UI, from returning.
    pub(super) async fn end(&self, ending: Ending) -> Result<(), FolderError> {
        let refusal = || FolderError::Refused("The program that embeds this daemon controls it".to_owned());
        let program = self.program.as_ref().ok_or_else(refusal)?;
        let _changing = self.begin_change().await?;
        if ending == Ending::Restart {
            block_in_place(|| self.check_start(&program.cli)).map_err(|error| {
                let why = error_chain(&*error);
                FolderError::Refused(format!(
                    "p2p-sync keeps running, because it cannot restart: {why}"
                ))
            })?;
        }
        program.ending.send_replace(Some(ending));
        Ok(())
    }

    fn check_start(&self, cli: &Cli) -> Result<(), Box<dyn std::error::Error>> {
        let next = Settings::resolve(cli)?;
        if next.folders.registry != locked(&self.settings).folders.registry {
            return Err("the configuration names another state directory, so this would become another device. If you \
                intend that, stop p2p-sync and start it again"
                .into());
        }
        settings::overridden(&next)?;
        Plan::all(&next, &locked(&self.registry))?;
        if matches!(next.socket, SocketPlace::Named(_)) && next.socket != locked(&self.settings).socket {
            // Dropping the socket removes it.
            ControlSocket::bind(&next.socket, &self.access())?;
        }
        Ok(())
    }

    /// Makes these the device's settings in effect, including the log level.
    pub(super) fn set_overridden(&self, settings: Settings) {
        if let Some(program) = &self.program {
            program.log.show(&settings.log);
        }
        *locked(&self.overridden) = settings;
    }

    pub(super) fn configuration(&self) -> Configuration {
        let own = locked(&self.overridden).clone();
        let describe = |mut settings: Settings| {
            // These were valid when they were saved.
            overrides::edit_each(&mut settings, &own.editable(Scope::Device));
            settings.speed_limits = self.limiter.in_effect();
            settings.listing()
        };
        let of_folder = |folder: &Arc<Folder>| {
            let settings = Settings::clone(&folder.settings.borrow());
            (folder.plan.name.clone(), describe(settings))
        };
        let folders = match &self.folders()[..] {
            [] => vec![(String::new(), describe(own.clone()))],
            folders => folders.iter().map(of_folder).collect(),
        };
        let file = own.file.as_ref().map(|path| path.display().to_string());
        Configuration { file, folders }
    }
}
