//! Keeps hooks from executing files of the synced folder, which every editor in the group can write.

use std::env::{join_paths, split_paths, var_os};
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use p2p_sync_proto::home_path;
use p2p_sync_proto::socket_path::real_path;

use super::command_line::{Code, base_name, code_in, is_shell};

/// Variables that list directories from which code is loaded.
const SEARCH_PATHS: [&str; 6] = [
    "PATH",
    "LD_LIBRARY_PATH",
    "NODE_PATH",
    "PERL5LIB",
    "PYTHONPATH",
    "RUBYLIB",
];
/// The length of a chain of symbolic links from which on a path is not trusted.
const MAX_LINKS: usize = 8;
/// The bytes of a script that are searched for calls of Python.
const MAX_SCRIPT: u64 = 64 << 10;

/// Takes the folder out of a command's search paths, and fails if the command names code in it. This is done before every run,
/// because links can change.
pub(super) fn protect(command: &mut Command, folder: &Path) -> io::Result<()> {
    let inherited = || {
        std::env::current_dir()
            .ok()
            .filter(|dir| !dir.starts_with(folder))
    };
    let dir = command.get_current_dir().map(Path::to_owned).or_else(inherited);
    let dir = dir.unwrap_or_else(|| PathBuf::from("/"));
    command.current_dir(&dir);
    for name in SEARCH_PATHS {
        // Another folder may have been taken out already.
        let set = command.get_envs().find(|(set, _)| *set == name);
        let list = set.map_or_else(|| var_os(name), |(_, list)| list.map(OsStr::to_owned));
        match join_paths(trusted_dirs(&list.unwrap_or_default(), folder)) {
            Ok(dirs) if !dirs.is_empty() => command.env(name, dirs),
            // An empty list means the working directory.
            _ => command.env_remove(name),
        };
    }
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let line: Vec<String> = words.map(|word| word.to_string_lossy().into_owned()).collect();
    let files = executed_files(&line, &dir, folder).map_err(io::Error::other)?;
    let mut texts = files
        .iter()
        .filter_map(|file| script(file))
        .chain([line.join(" ")]);
    // Not set for all hooks: it also keeps a script from importing the modules beside it.
    if dir.starts_with(folder) && texts.any(|text| imports_from_working_dir(&text)) {
        command.env("PYTHONSAFEPATH", "1");
    }
    Ok(())
}

/// Returns the files that a command line is known to execute when it runs in `dir`, or a message if one is in the folder.
pub fn executed_files(line: &[String], dir: &Path, folder: &Path) -> Result<Vec<PathBuf>, String> {
    let search = trusted_dirs(&var_os("PATH").unwrap_or_default(), folder);
    let mut files = Vec::new();
    for (at, code) in code_in(line) {
        let word = &line[at];
        match code {
            Code::Program if !word.contains('/') => {
                files.extend(
                    search
                        .iter()
                        .map(|dir| dir.join(word))
                        .find(|file| file.is_file()),
                );
            }
            Code::Program | Code::Script => files.push(dir.join(word)),
            Code::Inline if line[..at].iter().any(|word| is_shell(word)) => {
                files.extend(executed_files(&first_command(word, dir), dir, folder)?);
            }
            Code::Inline => {}
        }
    }
    match files.iter().find(|file| leads_through(folder, file, MAX_LINKS)) {
        Some(file) => Err(format!(
            "{} is in the synced folder, where other devices can change it; move it out of the folder",
            file.display()
        )),
        None => Ok(files),
    }
}

/// Returns the leading words of a shell text, as far as they need no shell to be understood.
fn first_command(text: &str, dir: &Path) -> Vec<String> {
    let home = var_os("HOME").map(PathBuf::from);
    let first = text.split(['\n', ';', '|', '&']).next().unwrap_or_default();
    let plain = |word: &str| {
        let path = home_path::expand(Path::new(word), home.as_deref(), dir).ok()?;
        let word = path.to_str()?;
        word.chars()
            .all(|c| c.is_alphanumeric() || "/._-".contains(c))
            .then(|| word.to_owned())
    };
    first.split_whitespace().map_while(plain).collect()
}

fn trusted_dirs(list: &OsStr, folder: &Path) -> Vec<PathBuf> {
    split_paths(list)
        .filter(|dir| dir.is_absolute() && !leads_through(folder, dir, MAX_LINKS))
        .collect()
}

/// Returns whether resolving a path depends on the folder's contents, even if a link there leads out again.
fn leads_through(folder: &Path, path: &Path, links_left: usize) -> bool {
    let is_inside = |path: &Path| real_path(path).is_ok_and(|real| real.starts_with(folder));
    is_inside(path)
        || path.ancestors().any(|step| {
            let Some(parent) = step.parent().filter(|_| step.file_name().is_some()) else {
                return false;
            };
            let follow = |target: PathBuf| {
                links_left == 0 || leads_through(folder, &parent.join(target), links_left - 1)
            };
            is_inside(parent) || step.read_link().is_ok_and(follow)
        })
}

/// Returns the beginning of a text file, without comment lines.
fn script(file: &Path) -> Option<String> {
    let mut bytes = Vec::new();
    let file = file.is_file().then(|| File::open(file))?.ok()?;
    file.take(MAX_SCRIPT).read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let code: Vec<&str> = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'))
        .collect();
    (!bytes.contains(&0)).then(|| code.join("\n"))
}

/// Returns whether a text calls Python with `-c`, `-m` or code on stdin; Python then imports from the working directory first.
fn imports_from_working_dir(text: &str) -> bool {
    let mut in_options = false;
    text.split(|c: char| c.is_whitespace() || "|;&(`'\"".contains(c))
        .any(|word| {
            let is_option = word.starts_with('-');
            let is_inline = word == "-" || word.starts_with('<') || (is_option && word.contains(['c', 'm']));
            let found = in_options && is_inline;
            in_options = base_name(word) == "python" || (in_options && (is_option || word.is_empty()));
            found
        })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn code_in_the_folder_is_refused_and_data_is_not() {
        let temp = tempfile::tempdir().unwrap();
        let top = temp.path().canonicalize().unwrap();
        let folder = top.join("folder");
        fs::create_dir(&folder).unwrap();
        symlink("/bin/sh", folder.join("out")).unwrap();
        symlink("folder/out", top.join("through")).unwrap();
        symlink("folder/not-yet", top.join("dangling")).unwrap();
        let is_allowed = |line: &str| {
            let line: Vec<String> = line.split('|').map(str::to_owned).collect();
            executed_files(&line, &folder, &folder).is_ok()
        };
        for line in [
            "./hook",
            "~/bin/hook",
            "./out",
            "../through",
            "../dangling",
            "sh|-e|hook.sh",
            "python3.11|-u|hook.py",
            "env|A=1|nice|-n|5|bin/hook",
            "sh|-c|./hook > log",
            "bash|-ec|perl hook.pl",
        ] {
            assert!(!is_allowed(line), "{line}");
        }
        for line in [
            "../hook|docs/a",
            "tee|log",
            "sh|../hook.sh|a",
            "bash|-o|pipefail|-c|cat",
            "python3|-m|json.tool",
            "sh|-c|cd /opt; ./hook",
            "sh|-c|$BIN/hook",
            "perl|-ne|s/a/b/",
        ] {
            assert!(is_allowed(line), "{line}");
        }
        let list = format!(":.:bin:{0}:{0}/bin:/usr/bin", folder.display());
        assert_eq!(trusted_dirs(list.as_ref(), &folder), [Path::new("/usr/bin")]);
    }

    #[test]
    fn python_is_restricted_only_where_it_would_import_from_the_folder() {
        for text in [
            "python3 -c import json",
            "cat|/usr/bin/python -u -m tool",
            "python3 <<END",
        ] {
            assert!(imports_from_working_dir(text), "{text}");
        }
        for text in ["python3 -u /opt/hook.py -c", "sh -c cat"] {
            assert!(!imports_from_working_dir(text), "{text}");
        }
    }
}
