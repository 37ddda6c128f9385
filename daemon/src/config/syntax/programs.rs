//! The syntax of hooks and merge programs.

use std::path::Path;

use p2p_sync_daemon_support::user_program::is_shell;
use p2p_sync_folder::ignore_rules;

use super::{Codec, Parsed, Programs, Syntax};
use crate::config::paths::Environment;

/// The argument of `notify.command` that stands for the notice.
pub(crate) const NOTICE: &str = "{}";

pub(crate) const COMMAND: Syntax<Vec<String>> = Syntax::list(|line| Ok(line.to_vec()), Vec::clone);

pub(crate) const MERGE_PROGRAMS: Syntax<Programs> = Syntax::new(Codec::Programs(
    |programs, environment| {
        let each = programs.iter();
        each.map(|(pattern, line)| Ok((pattern.clone(), merge_program(pattern, line, environment)?)))
            .collect()
    },
    Programs::clone,
));

/// Makes a program's path absolute, because each merge runs in a directory of its own.
fn merge_program(pattern: &str, line: &[String], environment: &Environment) -> Parsed<Vec<String>> {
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

pub(crate) const NOTICE_HOOK: Syntax<Vec<String>> = Syntax::list(notice_hook, Vec::clone);

/// A shell must not get the notice within its script: the notice has names that others choose, even strangers who ask to join.
fn notice_hook(line: &[String]) -> Parsed<Vec<String>> {
    if shell_text(line).is_some_and(|text| text.contains(NOTICE)) {
        let why = "{} inside a shell script would execute file names chosen by other devices; pass it as a \
            separate argument: [\"sh\", \"-c\", \"logger \\\"$1\\\"\", \"sh\", \"{}\"]";
        return Err(why.to_owned());
    }
    Ok(line.to_vec())
}

/// Returns the text that a shell among these arguments runs.
fn shell_text(line: &[String]) -> Option<&str> {
    let mut arguments = line.iter().skip_while(|word| !is_shell(word)).skip(1);
    while let Some(option) = arguments.next().filter(|word| word.starts_with(['-', '+'])) {
        let is_short = !option.starts_with("--");
        if is_short && option.contains('c') {
            return arguments.find(|word| !word.starts_with('-')).map(String::as_str);
        }
        if is_short && option.ends_with(['o', 'O']) {
            // The name of a setting, as in `-o pipefail`.
            arguments.next();
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_gets_a_notice_behind_its_text_and_not_within() {
        let is_taken = |words: &str| {
            let line: Vec<String> = words.split('|').map(str::to_owned).collect();
            notice_hook(&line).is_ok_and(|read| read == line)
        };
        for refused in [
            "sh|-c|wall '{}'",
            "/bin/bash|-ec|wall {}",
            "sudo|-u|me|bash|--norc|-eo|pipefail|-c|{}",
        ] {
            assert!(!is_taken(refused), "{refused}");
        }
        for taken in [
            "notify-send|-c|im|{}",
            "sh|-c|wall \"$1\"|sh|{}",
            "sh|notify.sh|-c|{}",
            "bash|-c",
            "mail|-s|p2p-sync|me",
        ] {
            assert!(is_taken(taken), "{taken}");
        }
        assert!(notice_hook(&[]).is_ok_and(|line| line.is_empty()));
    }
}
