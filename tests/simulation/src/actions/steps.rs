//! Performs the steps that change files. `tests/simulation/README.md` lists them.

use p2p_sync_core::rel_path::RelPath;

use super::words::{content, escape, mode, number, path, unescape};
use super::{Action, Hand, is_copy, shown_name};
use crate::disk::Kind;

impl Hand<'_> {
    /// Returns the word for a path. A conflict copy's name depends on the run, so it is written as `FILE#N`.
    pub(crate) fn word(&self, path: &RelPath) -> String {
        if self.target.as_ref() == Some(path) {
            return "@".to_owned();
        }
        let numbered = path
            .ancestors()
            .chain([path.clone()])
            .filter(is_copy)
            .find_map(|copy| {
                let file = shown_name(&copy);
                let number = self.copies_of(&file).iter().position(|it| *it == copy)?;
                let rest = &path.as_bytes()[copy.as_bytes().len()..];
                Some(format!("{}#{number}{}", escape(file.as_bytes()), escape(rest)))
            });
        numbered.unwrap_or_else(|| escape(path.as_bytes()))
    }

    fn copies_of(&self, file: &RelPath) -> Vec<RelPath> {
        let mut copies = self.paths(|_| true);
        copies.retain(|path| is_copy(path) && shown_name(path) == *file);
        copies
    }

    /// Replaces `@` and `FILE#N` by their paths; `None` if there is no such path.
    pub(crate) fn resolve(&self, words: &[&str]) -> Result<Option<Vec<String>>, String> {
        let resolve = |word: &&str| {
            let (top, rest) = word.split_at(word.find('/').filter(|_| word.starts_with('@')).unwrap_or(0));
            let (found, rest) = match word.split_once('#') {
                Some((file, rest)) => {
                    let (index, rest) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
                    (
                        self.copies_of(&path(file)?).get(number::<usize>(index)?).cloned(),
                        rest,
                    )
                }
                None if *word == "@" => (self.target.clone(), ""),
                None if top == "@" => (self.target.clone(), rest),
                None => return Ok(Some((*word).to_owned())),
            };
            Ok(found.map(|path| escape(path.as_bytes()) + rest))
        };
        words.iter().map(resolve).collect()
    }

    /// Performs operations that are joined by `&`; `None` if the last one does not fit the disk.
    pub(crate) fn perform(&mut self, words: &[&str]) -> Result<Option<Action>, String> {
        let Some(words) = self.resolve(words)? else {
            return Ok(None);
        };
        let (words, mut action): (Vec<&str>, _) = (words.iter().map(String::as_str).collect(), None);
        let before = self.disk.tree();
        for operation in words.split(|word| *word == "&") {
            action = self.perform_one(operation)?;
        }
        if let Some(action) = &mut action {
            let parents = action
                .paths
                .iter()
                .flat_map(|path| self.disk.spelled(path).ancestors().collect::<Vec<_>>());
            let is_new = |dir: &RelPath| {
                !dir.is_own() && before.get(dir).map(|it| it.ino) != self.disk.lstat(dir).map(|it| it.ino)
            };
            action.new_parent = parents.filter(is_new).min();
        }
        Ok(action)
    }

    fn perform_one(&mut self, words: &[&str]) -> Result<Option<Action>, String> {
        Ok(match *words {
            ["write", at, text, how, ref flags @ ..] if matches!(flags, [] | ["sync"]) => {
                let mode = (how != "in-place").then(|| mode(how)).transpose()?;
                self.write_file(&path(at)?, content(text)?, mode, !flags.is_empty())
            }
            ["append-open", at, text] => self.append_open(&path(at)?, &content(text)?),
            ["rm", at] => self.remove(&path(at)?),
            ["mv", from, to] => self.move_to(&path(from)?, &path(to)?),
            ["mvdir", from, to] => {
                let (from, to) = (path(from)?, path(to)?);
                let is_dir = self
                    .disk
                    .lstat(&from)
                    .is_some_and(|inode| inode.kind == Kind::Dir);
                let action = is_dir.then(|| self.move_to(&from, &to)).flatten();
                let renames = &mut self.users.saves.dir_renames;
                renames.extend(action.is_some().then_some((from, to)));
                action
            }
            ["mkdir", at, bits, ref flags @ ..] if matches!(flags, [] | ["dated"]) => {
                self.make_dir(&path(at)?, mode(bits)?, !flags.is_empty())
            }
            ["chmod", at, bits] => self.chmod(&path(at)?, mode(bits)?),
            ["touch", at] => self.touch(&path(at)?),
            ["ln", at, target] => self.link(&path(at)?, unescape(target)?),
            _ => return Err(format!("Unknown step {:?}", words.join(" "))),
        })
    }
}
