//! `[notify] command`: the hook that runs when something needs the user's attention.

use super::ConfigError;
use p2p_sync_daemon_support::user_program::is_shell;

/// Stands for the notice among the program's arguments.
pub(crate) const NOTICE: &str = "{}";

/// Reads the program. A shell must not get the notice within the text that it runs: there are names in it that others choose, even
/// strangers who ask to join.
pub(super) fn command(given: Option<&[String]>) -> Result<Vec<String>, ConfigError> {
    let line = given.unwrap_or_default();
    if shell_text(line).is_some_and(|text| text.contains(NOTICE)) {
        return Err(ConfigError::Value {
            key: "notify.command",
            why: "{} inside a shell script would execute file names chosen by other devices; pass it as a \
                separate argument: [\"sh\", \"-c\", \"logger \\\"$1\\\"\", \"sh\", \"{}\"]"
                .to_owned(),
        });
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
            command(Some(&line)).is_ok_and(|read| read == line)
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
        assert!(command(None).is_ok_and(|line| line.is_empty()));
    }
}
