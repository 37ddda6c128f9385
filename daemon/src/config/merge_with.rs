//! `[folder] merge_with`: external merge programs, selected by file pattern.

use std::collections::BTreeMap;
use std::path::Path;

use p2p_sync_folder::ignore_rules;

use super::ConfigError;
use crate::config::paths::Environment;

/// Programs with their arguments.
pub(super) type Programs = BTreeMap<String, Vec<String>>;

/// Reads the programs. One that is given with its place gets the whole path, since each works in a directory of its own.
pub(super) fn programs(given: Option<&Programs>, environment: &Environment) -> Result<Programs, ConfigError> {
    let read = |(pattern, line): (&String, &Vec<String>)| {
        let line = line_of(pattern, line, environment).map_err(mistake)?;
        Ok((pattern.clone(), line))
    };
    given.into_iter().flatten().map(read).collect()
}

fn line_of(pattern: &str, line: &[String], environment: &Environment) -> Result<Vec<String>, String> {
    ignore_rules::check(pattern)?;
    if pattern.starts_with('!') {
        return Err(format!(
            "{pattern:?} matches no file; write \"\\\\!\" for a name that begins with !"
        ));
    }
    let mut line = line.to_vec();
    match line.first_mut() {
        Some(program) if program.contains('/') => {
            let path = environment.absolute(Path::new(program));
            let path = path.map_err(|error| error.to_string())?;
            *program = path.display().to_string();
        }
        Some(program) if !program.is_empty() => {}
        _ => return Err(format!("{pattern:?} has no program")),
    }
    Ok(line)
}

/// Checks that no program lies in the folder.
pub(super) fn check_outside(
    folder: &Path,
    programs: &Programs,
    environment: &Environment,
) -> Result<(), ConfigError> {
    let with_place = programs
        .values()
        .filter_map(|line| line.first())
        .filter(|program| program.contains('/'));
    for program in with_place {
        if environment.real_path(Path::new(program))?.starts_with(folder) {
            let why = format!(
                "{program} is in the synced folder, where other devices can change it; move \
                it out of the folder"
            );
            return Err(mistake(why));
        }
    }
    Ok(())
}

fn mistake(why: String) -> ConfigError {
    ConfigError::Value {
        key: "folder.merge_with",
        why,
    }
}
