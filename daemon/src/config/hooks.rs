//! Rules that `notify.command`, `notify.arrived` and `folder.merge_with` share.
//!
//! A hook that is unsafe causes a warning and is not run. It does not stop the daemon, because earlier releases started with it.

use std::path::Path;

use super::table::MERGE_WITH;
use super::{ConfigError, NOTICE, Settings};
use crate::config::paths::Environment;
use p2p_sync_daemon_support::user_program::{Code, code_in, executed_files};

/// The argument of `notify.arrived` that stands for the absolute paths, and makes the hook run outside the folder.
pub(crate) const PATHS: &str = "{paths}";

impl Settings {
    /// Refuses a merge program whose path is in the folder.
    pub(super) fn check_merge_programs(&self, environment: &Environment) -> Result<(), ConfigError> {
        let programs = self.merge_with.values().filter_map(|line| line.first());
        for program in programs.filter(|program| program.contains('/')) {
            if environment
                .real_path(Path::new(program))?
                .starts_with(&self.folder)
            {
                let why = format!(
                    "{program} is in the synced folder, where other devices can change it; move it out of the folder"
                );
                return Err(ConfigError::Value { key: MERGE_WITH, why });
            }
        }
        Ok(())
    }

    /// Expands the paths of programs and scripts, and adds warnings about unsafe hooks.
    pub(super) fn with_checked_hooks(mut self, environment: &Environment) -> Self {
        let is_code =
            |&(at, code): &(usize, Code)| code == Code::Inline && self.notify_command[at].contains(NOTICE);
        if code_in(&self.notify_command).iter().any(is_code) {
            self.notify_command.clear();
            let why = "notify.command is not run: {} inside code would execute file names chosen by other \
                devices; pass {} as a separate argument";
            self.passed_over.push(why.to_owned());
        }
        if code_in(&self.arrived_command)
            .iter()
            .any(|(at, _)| self.arrived_command[*at] == PATHS)
        {
            self.arrived_command.clear();
            self.passed_over.push(format!(
                "notify.arrived is not run: {PATHS} must come after the program and its script"
            ));
        }
        let runs_in_folder =
            !self.arrived_command.is_empty() && !self.arrived_command.iter().any(|word| word == PATHS);
        if runs_in_folder {
            self.notes.push(format!(
                "notify.arrived runs in the synced folder, where tools such as make or git load code that other devices \
                 sent; add the argument \"{PATHS}\" to run it outside (see docs/configuration.md)"
            ));
        }
        let here = &environment.current_dir;
        let hooks = [
            ("notify.command", &mut self.notify_command, here),
            (
                "notify.arrived",
                &mut self.arrived_command,
                if runs_in_folder { &self.folder } else { here },
            ),
        ];
        let mergers = self.merge_with.values_mut().map(|line| (MERGE_WITH, line, here));
        for (key, line, dir) in hooks.into_iter().chain(mergers) {
            make_absolute(line, dir, environment);
            if let Err(why) = executed_files(line, dir, &self.folder) {
                self.passed_over.push(format!("{key} is not run: {why}"));
            }
        }
        self
    }
}

/// Expands `~` in the programs and scripts that are given with a directory, and resolves them against `dir`.
fn make_absolute(line: &mut [String], dir: &Path, environment: &Environment) {
    let environment = Environment {
        current_dir: dir.to_owned(),
        ..environment.clone()
    };
    for (at, code) in code_in(line) {
        if code != Code::Inline
            && line[at].contains('/')
            && let Ok(path) = environment.absolute(Path::new(&line[at]))
        {
            line[at] = path.display().to_string();
        }
    }
}
