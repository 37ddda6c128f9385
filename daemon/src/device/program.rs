//! What the web UI can do to the daemon program: restart it, stop it, and change its log level.

use std::fmt::Write as _;

use p2p_sync_daemon_web::Ending;
use p2p_sync_folder::error_chain;
use tokio::sync::watch;
use tokio::task::block_in_place;

use super::plan::Plan;
use super::{Device, FolderError, locked, settings};
use crate::config::{Cli, Settings};
use crate::daemon::settings::options;
use crate::support::logging::Log;

/// The process around a device. An embedded device has none.
#[derive(Debug)]
pub(crate) struct Program {
    pub(crate) cli: Cli,
    pub(crate) log: Log,
    pub(crate) ending: watch::Sender<Option<Ending>>,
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
                    "p2p-sync keeps running, because it could not start again: {why}"
                ))
            })?;
        }
        program.ending.send_replace(Some(ending));
        Ok(())
    }

    fn check_start(&self, cli: &Cli) -> Result<(), Box<dyn std::error::Error>> {
        let next = Settings::resolve(cli)?;
        options(&settings::overridden(&next)?, false)?;
        Plan::all(&next, &locked(&self.registry))?;
        Ok(())
    }

    /// Makes these the device's settings in effect, including the log level.
    pub(super) fn set_overridden(&self, settings: Settings) {
        if let Some(program) = &self.program {
            program.log.show(&settings.log);
        }
        *locked(&self.overridden) = settings;
    }

    /// Returns the settings in effect as a configuration file, followed by the overrides of the limits and of each folder.
    pub(super) fn configuration(&self) -> String {
        let settings = locked(&self.overridden).clone();
        let file = settings.file.as_ref().map(|path| path.display().to_string());
        let file = file.unwrap_or_else(|| "none".to_owned());
        let mut text = format!("# Configuration file: {file}\n\n{}", settings.to_file());
        // The first line names the format.
        let limits = block_in_place(|| std::fs::read_to_string(self.limiter.path())).unwrap_or_default();
        for (index, limit) in limits.lines().skip(1).enumerate() {
            let heading = if index == 0 {
                "\n# Bandwidth limits that override [limit]:\n"
            } else {
                ""
            };
            let _ = writeln!(text, "{heading}# {limit}");
        }
        for folder in self.folders() {
            let own = folder.plan.overrides.clone().unwrap_or_default();
            if !own.is_empty() {
                let _ = writeln!(
                    text,
                    "\n# Changed in the settings of the folder {}:",
                    folder.plan.name
                );
            }
            for (key, value) in own.over(std::collections::BTreeMap::new()) {
                let _ = writeln!(text, "# {key} = {value:?}");
            }
        }
        text
    }
}
