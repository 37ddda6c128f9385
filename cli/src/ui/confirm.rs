//! Confirmation prompts for irreversible actions.

use std::io::IsTerminal as _;

use p2p_sync_platform::terminal::HiddenInput;

use crate::exit::{Exit, Failure, Stop};
use crate::text::layout::wrap;
use crate::ui::Ui;

/// Bytes of an answer that are read; more is no answer.
const MAX_ANSWER: u64 = 4_096;

/// Returns whether a user is there for a question that scripts are not asked.
pub(crate) fn may_ask(ui: &Ui<'_>) -> bool {
    ui.input.is_terminal && ui.pipe.is_some() && std::io::stderr().is_terminal() && !ui.has_yes
}

/// Asks for confirmation on a terminal; elsewhere `yes` is required.
pub(crate) fn confirm(ui: &mut Ui<'_>, yes: bool, question: &str) -> Result<(), Stop> {
    if yes {
        return Ok(());
    }
    if !ui.input.is_terminal {
        let failure = Failure::new(
            Exit::Usage,
            "NOT_CONFIRMED",
            format!("Confirmation required: {}", question.trim_end()),
        );
        return Err(failure.hint("to confirm, repeat the command with --yes").into());
    }
    let answer = ask(ui, &format!("{question} [y/N] "))?;
    match answer.to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::new(Exit::No, "NOT_CONFIRMED", "Cancelled; nothing was changed").into()),
    }
}

/// Prints a question, and reads lines without showing them, until `is_complete` or an empty one.
pub(crate) fn ask_hidden(
    ui: &mut Ui<'_>,
    question: &str,
    is_complete: impl Fn(&str) -> bool,
) -> Result<String, Stop> {
    const CTRL_C: u8 = 3;
    let cancelled = || Failure::new(Exit::No, "NOT_CONFIRMED", "Cancelled; nothing was changed");
    // It fails only without a terminal, which then shows nothing either.
    let (_hidden, mut text) = (HiddenInput::start(CTRL_C), String::new());
    let _ = write!(ui.err, "{}", wrap(question, ui.err_width()));
    let _ = ui.err.flush();
    while !is_complete(&text) && text.len() < MAX_ANSWER as usize {
        let line = ui.input.reader.fill_buf().map_err(|_| cancelled())?.to_vec();
        ui.input.reader.consume(line.len());
        if line.contains(&CTRL_C) {
            return Err(cancelled().into());
        } else if line.trim_ascii().is_empty() {
            break;
        }
        text += &String::from_utf8_lossy(&line);
    }
    let _ = writeln!(ui.err);
    Ok(text)
}

/// Prints a question and reads a line.
pub(crate) fn ask(ui: &mut Ui<'_>, question: &str) -> Result<String, Stop> {
    use std::io::{BufRead as _, Read as _};
    let question = wrap(question, ui.err_width());
    // Nothing is left to do if stderr is gone.
    let _ = write!(ui.err, "{question}");
    let _ = ui.err.flush();
    let mut line = String::new();
    let mut reader = (&mut *ui.input.reader).take(MAX_ANSWER);
    reader.read_line(&mut line).map_err(|e| {
        Failure::new(
            Exit::Usage,
            "NOT_CONFIRMED",
            format!("Cannot read your confirmation from the terminal: {e}"),
        )
        .hint("nothing was changed; run the command again")
    })?;
    Ok(line.trim().to_owned())
}
