//! Line wrapping and tables, measured in terminal columns.
//!
//! Messages arrive as plain text, many from the daemon, so paths and commands are recognised by their form.
//! Lines break between clauses, which keeps names with spaces whole. Only a clause that is too long for a line
//! breaks between words, and never inside a word, quotes, a path or a suggested command: those overflow
//! instead, so that they can be copied.

use p2p_sync_platform::ext::AsFd;
use textwrap::core::display_width;

/// The width that tables aim for, and that of a terminal that reports none.
pub(crate) const WIDTH: usize = 80;
/// Continuation lines align with the text after a label up to this wide.
const MAX_LABEL: usize = 16;
/// Words that start a suggested command.
const PROGRAMS: [&str; 5] = ["syncctl", "p2p_sync_daemon", "sudo", "systemctl", "journalctl"];

/// Returns the width of a terminal; `None` for a file or pipe.
pub(crate) fn terminal_width(output: impl AsFd) -> Option<usize> {
    Some(match p2p_sync_platform::terminal::size(output)?.0 {
        0 => WIDTH,
        columns => usize::from(columns).max(40),
    })
}

/// Wraps the lines that exceed `width`, if there is one.
pub(crate) fn wrap(text: &str, width: Option<usize>) -> String {
    let lines = text.split('\n').map(|line| match width {
        // A line with escape sequences is part of a QR code.
        Some(width) if display_width(line) > width && !line.contains('\x1b') => wrap_line(line, width),
        _ => line.to_owned(),
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn wrap_line(line: &str, width: usize) -> String {
    let (label, body) = line.split_at(label_len(line));
    let mut column = display_width(label);
    let indent = if column <= MAX_LABEL { column } else { 4 };
    let mut text = label.to_owned();
    let words = words(body);
    for clause in words.split_inclusive(|word| word.trim_end().ends_with([';', ':', ',', '.', '?'])) {
        let whole = clause.concat();
        let fits = indent + display_width(whole.trim_end()) <= width;
        for piece in if fits { vec![whole] } else { join_paths(clause) } {
            if column > indent && column + display_width(piece.trim_end()) > width {
                text = format!("{}\n{:indent$}", text.trim_end(), "");
                column = indent;
            }
            column += display_width(&piece);
            text.push_str(&piece);
        }
    }
    text
}

/// Returns the length of a line's label or, in a table row, of all cells but the last.
fn label_len(line: &str) -> usize {
    let label = ["error: ", "warning: ", "  hint: "]
        .into_iter()
        .find(|label| line.starts_with(label));
    let unquoted = line.split(" '").next().unwrap_or(line);
    label.map_or_else(|| unquoted.rfind("  ").map_or(0, |at| at + 2), str::len)
}

/// Splits text after spaces. Quoted text and a command up to the next `;` or `,` count as one word.
fn words(text: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    let (mut quote, mut in_command) = (None::<char>, false);
    for word in text.split_inclusive(' ') {
        match words.last_mut() {
            Some(last) if in_command || quote.is_some() => last.push_str(word),
            _ => words.push(word.to_owned()),
        }
        let word = word.trim_end();
        quote = match quote {
            Some(open) => (!word.contains(open)).then_some(open),
            None => word
                .chars()
                .next()
                .filter(|c| "'\"`".contains(*c) && word.matches(*c).count() == 1),
        };
        let ends_command = quote.is_none() && word.ends_with([';', ',']);
        in_command = (in_command || PROGRAMS.contains(&word)) && !ends_command;
    }
    words
}

/// Joins everything from the first to the last word that has a slash or a file extension.
fn join_paths(words: &[String]) -> Vec<String> {
    let is_path = |word: &String| word.trim_end_matches([' ', '.']).contains(['/', '.']);
    match (words.iter().position(is_path), words.iter().rposition(is_path)) {
        (Some(first), Some(last)) => {
            let mut pieces = words[..first].to_vec();
            pieces.push(words[first..=last].concat());
            pieces.extend_from_slice(&words[last + 1..]);
            pieces
        }
        _ => words.to_vec(),
    }
}

/// Aligns rows in columns. A table wider than [`WIDTH`] omits columns that have only `-` below the heading.
pub(crate) fn table(rows: &[Vec<String>]) -> String {
    let cells = |column: usize| rows.iter().filter_map(move |row| row.get(column));
    let count = rows.iter().map(Vec::len).max().unwrap_or(0);
    let mut columns: Vec<(usize, usize)> = (0..count)
        .map(|column| {
            (
                column,
                cells(column)
                    .map(|cell| display_width(cell) + 2)
                    .max()
                    .unwrap_or(0),
            )
        })
        .collect();
    if rows.len() > 1 && columns.iter().map(|(_, width)| width).sum::<usize>() > WIDTH + 2 {
        columns.retain(|(column, _)| cells(*column).skip(1).any(|cell| cell != "-"));
    }
    let mut text = String::new();
    for row in rows {
        let mut line = String::new();
        for (column, width) in &columns {
            let cell = row.get(*column).map_or("", String::as_str);
            line.push_str(cell);
            line.push_str(&" ".repeat(width - display_width(cell)));
        }
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_tickets_and_commands_stay_whole_at_every_width() {
        let ticket = format!("p2ps1{}", "a".repeat(150));
        for whole in [
            "syncctl unlock --force --reason TEXT 'my plan;  v2, final.odt'",
            "sudo systemctl restart p2p-sync",
            "docs/annual report for the board/first draft.odt",
            ticket.as_str(),
        ] {
            let line =
                format!("error: Something with a rather long description failed for {whole}; try again");
            assert_eq!(wrap(&line, None), line);
            for width in 40..120 {
                let text = wrap(&line, Some(width));
                assert!(text.contains(whole), "{text}");
                assert!(text.split_whitespace().eq(line.split_whitespace()), "{text}");
                assert!(
                    text.lines()
                        .all(|line| line.len() <= width || line.trim().starts_with(whole)),
                    "{text}"
                );
            }
        }
    }

    #[test]
    fn continuation_lines_align_after_the_label() {
        assert_eq!(
            wrap(
                "Warning   1 conflict; to list it: syncctl conflict list\n",
                Some(50)
            ),
            "Warning   1 conflict; to list it:\n          syncctl conflict list\n"
        );
    }

    #[test]
    fn tables_align_wide_and_combining_characters() {
        let rows = ["NAME", "写真", "e\u{301}"].map(|name| vec![name.to_owned(), "x".to_owned()]);
        assert_eq!(table(&rows), "NAME  x\n写真  x\ne\u{301}     x\n");
    }
}
