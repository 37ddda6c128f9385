//! Runs an external merge tool for `conflict merge --with`.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use crate::exit::{Exit, Failure};
use crate::text::escape;
use p2p_sync_platform::ext::{OsStrExt as _, PermissionsExt as _};
use p2p_sync_texts::Merged;

/// What a program is given.
pub(super) struct Texts<'t> {
    /// The file's path, whose name the files get: programs look at its extension.
    pub(super) path: &'t [u8],
    pub(super) ancestor: Option<&'t [u8]>,
    pub(super) mine: &'t [u8],
    pub(super) theirs: &'t [u8],
    /// The lines put together as far as they could be, with marks; `None` if they are no texts.
    pub(super) together: Option<&'t Merged>,
}

struct Files {
    /// Empty if the ancestor is not at hand.
    ancestor: PathBuf,
    mine: PathBuf,
    theirs: PathBuf,
    result: PathBuf,
}

/// Runs a program and returns what it wrote. Its files are gone afterwards.
pub(super) fn run(program: &OsStr, texts: &Texts<'_>) -> Result<Vec<u8>, Failure> {
    let name = Path::new(OsStr::from_bytes(texts.path)).file_name();
    let name = name.unwrap_or(OsStr::new("file"));
    let begun = texts
        .together
        .map_or(texts.mine, |together| together.text.as_slice());
    let private = fs::Permissions::from_mode(0o700);
    let dir = tempfile::Builder::new()
        .prefix("syncctl-")
        .permissions(private)
        .tempdir();
    let dir = dir.map_err(|error| cannot_write(&error))?;
    let file = |place: &str, bytes: &[u8]| {
        let path = dir.path().join(place).join(name);
        let made = fs::create_dir(dir.path().join(place)).and_then(|()| fs::write(&path, bytes));
        made.map(|()| path).map_err(|error| cannot_write(&error))
    };
    let files = Files {
        ancestor: file("before", texts.ancestor.unwrap_or_default())?,
        mine: file("file", texts.mine)?,
        theirs: file("copy", texts.theirs)?,
        result: file("result", begun)?,
    };
    let shown = escape(program.as_bytes());
    let status = Command::new(program)
        .args(arguments(program, &files, texts.ancestor.is_some()))
        .status()
        .map_err(|error| {
            Failure::new(
                Exit::NoInput,
                "NO_PROGRAM",
                format!("Cannot run {shown}: {error}"),
            )
            .hint("use an installed merge tool, for example: --with vimdiff")
        })?;
    let result = fs::read(&files.result).map_err(|error| cannot_write(&error))?;
    let is_chosen = result != begun || texts.together.is_some_and(|together| together.touching == 0);
    if status.success() && is_chosen && !has_marks(&result, texts) {
        return Ok(result);
    }
    let why = if status.success() {
        "left conflicts unresolved".to_owned()
    } else {
        format!("failed ({status})")
    };
    Err(Failure::new(
        Exit::No,
        "NOT_MERGED",
        format!("{shown} {why}; nothing was changed"),
    )
    .hint("resolve all conflicts and save before closing the merge tool"))
}

/// Returns whether the result still has one of the marks that it began with.
fn has_marks(result: &[u8], texts: &Texts<'_>) -> bool {
    let begins = |line: &&[u8]| line.starts_with(b"<<<<<<< ");
    let lines = |text: &[u8]| {
        let lines = text.split(|byte| *byte == b'\n').filter(begins);
        lines.count()
    };
    texts.together.is_some() && lines(result) > lines(texts.mine).max(lines(texts.theirs))
}

/// Returns the arguments that a program wants, as git gives them to it.
fn arguments(program: &OsStr, files: &Files, has_ancestor: bool) -> Vec<OsString> {
    let Files {
        ancestor,
        mine,
        theirs,
        result,
    } = files;
    let name = Path::new(program).file_name().and_then(OsStr::to_str);
    let words = |words: &[&str]| words.iter().map(OsString::from).collect::<Vec<_>>();
    let (mut arguments, paths) = match (name, has_ancestor) {
        (Some("meld"), true) => (
            vec!["--output".into(), result.into()],
            vec![mine, ancestor, theirs],
        ),
        (Some("meld"), false) => (Vec::new(), vec![mine, result, theirs]),
        (Some("kdiff3"), true) => (vec!["-o".into(), result.into()], vec![ancestor, mine, theirs]),
        (Some("kdiff3"), false) => (vec!["-o".into(), result.into()], vec![mine, theirs]),
        (Some("vimdiff" | "nvimdiff" | "gvimdiff"), true) => (
            words(&["-f", "-d", "-c", "4wincmd w | wincmd J"]),
            vec![mine, ancestor, theirs, result],
        ),
        (Some("vimdiff" | "nvimdiff" | "gvimdiff"), false) => {
            (words(&["-f", "-d", "-c", "wincmd l"]), vec![mine, result, theirs])
        }
        _ => (Vec::new(), vec![ancestor, mine, theirs, result]),
    };
    arguments.extend(paths.into_iter().map(OsString::from));
    arguments
}

fn cannot_write(error: &io::Error) -> Failure {
    let text = format!("Cannot use temporary files for the merge tool: {error}");
    Failure::new(Exit::CantCreate, "IO", text)
        .hint("free some disk space, or set TMPDIR to another directory")
}

#[cfg(test)]
mod tests {
    use super::*;
    use p2p_sync_texts::merge;

    /// The shell runs the first file, here the ancestor, with the others as its arguments.
    fn run_ancestor(script: &str, mine: &str, theirs: &str) -> Result<String, Failure> {
        let together = merge(None, ("anna", mine.as_bytes()), ("ben", theirs.as_bytes()));
        let texts = Texts {
            path: b"docs/a b.txt",
            ancestor: Some(script.as_bytes()),
            mine: mine.as_bytes(),
            theirs: theirs.as_bytes(),
            together: Some(&together),
        };
        run(OsStr::new("/bin/sh"), &texts).map(|result| String::from_utf8(result).unwrap())
    }

    #[test]
    fn a_program_has_all_versions_and_what_it_writes_is_the_result() {
        let result = run_ancestor("cat \"$2\" \"$1\" > \"$3\"\n", "mine\n", "theirs\n");
        assert_eq!(result.unwrap(), "theirs\nmine\n");
    }

    #[test]
    fn a_program_that_fails_or_leaves_marks_has_chosen_nothing() {
        for script in ["echo x > \"$3\"; exit 3", "exit 0", "echo more >> \"$3\""] {
            let failure = run_ancestor(script, "mine\n", "theirs\n").unwrap_err();
            assert_eq!(
                (failure.exit, failure.reason.as_str()),
                (Exit::No, "NOT_MERGED"),
                "{script}"
            );
        }
        let texts = Texts {
            path: b"a",
            ancestor: None,
            mine: b"",
            theirs: b"",
            together: None,
        };
        let failure = run(OsStr::new("/nowhere/meld"), &texts).unwrap_err();
        assert_eq!(failure.reason, "NO_PROGRAM");
    }

    #[test]
    fn known_programs_are_called_as_git_calls_them() {
        let files = Files {
            ancestor: "b".into(),
            mine: "m".into(),
            theirs: "t".into(),
            result: "r".into(),
        };
        for (program, has_ancestor, expected) in [
            ("/usr/bin/meld", true, "--output r m b t"),
            ("meld", false, "m r t"),
            ("kdiff3", true, "-o r b m t"),
            ("kdiff3", false, "-o r m t"),
            ("vimdiff", true, "-f -d -c 4wincmd w | wincmd J m b t r"),
            ("mine", false, "b m t r"),
        ] {
            let arguments = arguments(OsStr::new(program), &files, has_ancestor);
            let arguments: Vec<_> = arguments.iter().map(|each| each.to_str().unwrap()).collect();
            assert_eq!(arguments.join(" "), expected);
        }
    }

    #[test]
    fn other_users_cannot_read_the_copies() {
        let mode = run_ancestor("stat -c %a \"${3%/*/*}\" > \"$3\"", "a\n", "b\n");
        assert_eq!(mode.unwrap(), "700\n");
    }
}
