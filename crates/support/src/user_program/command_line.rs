//! Finds the words of a configured command line that name or contain code. Only common wrappers and interpreters are known.

const SHELLS: [&str; 8] = ["ash", "bash", "dash", "fish", "ksh", "mksh", "sh", "zsh"];
const INTERPRETERS: [&str; 6] = ["lua", "node", "perl", "php", "python", "ruby"];
/// Programs that run the rest of their command line.
const WRAPPERS: [&str; 6] = ["env", "ionice", "nice", "nohup", "setsid", "timeout"];

/// How a word is executed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Code {
    /// A program, which is looked up in `PATH` unless it has a slash.
    Program,
    /// A file that an interpreter reads.
    Script,
    /// Source text, as after `sh -c`.
    Inline,
}

/// Returns a program's name without directory and version: `python` for `/usr/bin/python3.11`.
pub(super) fn base_name(program: &str) -> &str {
    let name = program.rsplit('/').next().unwrap_or(program);
    name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.')
}

pub fn is_shell(program: &str) -> bool {
    SHELLS.contains(&base_name(program))
}

/// Returns the positions of the words that are executed.
pub fn code_in(line: &[String]) -> Vec<(usize, Code)> {
    let mut found = Vec::new();
    let mut words = line.iter().enumerate();
    let mut next = words.next();
    while let Some((at, program)) = next.take() {
        found.push((at, Code::Program));
        if WRAPPERS.contains(&base_name(program)) {
            let is_setting =
                |word: &str| word.contains('=') || word.starts_with(|c: char| c == '-' || c.is_ascii_digit());
            next = words.find(|(_, word)| !is_setting(word));
        } else if is_shell(program) || INTERPRETERS.contains(&base_name(program)) {
            found.extend(operand(program, &mut words));
        }
    }
    found
}

/// Returns what an interpreter runs; `None` after an unknown option, which may take a value.
fn operand<'a>(program: &str, words: impl Iterator<Item = (usize, &'a String)>) -> Option<(usize, Code)> {
    let (inline, flags) = match base_name(program) {
        _ if is_shell(program) => ("c", "eflpuvx"),
        "python" => ("c", "BEIOPSqsu"),
        "php" => ("r", "f"),
        _ => ("eE", "Tlnw"),
    };
    let mut code = Code::Script;
    for (at, word) in words {
        let Some(letters) = word.strip_prefix('-') else {
            return Some((at, code));
        };
        if word != "--" && !letters.chars().all(|c| flags.contains(c) || inline.contains(c)) {
            return None;
        }
        if letters.contains(|c| inline.contains(c)) {
            code = Code::Inline;
        }
    }
    None
}
