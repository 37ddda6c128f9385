//! Selects the files that are merged automatically, by name.

use std::sync::Arc;

use p2p_sync_texts::DataFormat;

use crate::ignore::IgnoreRules;
use crate::rel_path::RelPath;

pub(in crate::engine) const GROUP_IGNORE_FILE: &[u8] = b".p2psyncignore";
/// Extensions of prose.
const PROSE: &str =
    "adoc asciidoc fountain markdown md mdx org pod qmd rmd rst tex texi text textile txt typ wiki";
/// Extensions of source code.
const SOURCE: &str = "asm awk bash bat c cc cjs clj cmake cpp cs css cxx dart el elm erl ex exs f90 fish fs go groovy h hh \
    hpp hs java jl js jsx kt kts less lisp lua m mjs mk ml mli nim php pl pm ps1 py r rb rkt rs sass scala scm scss sh swift \
    tcl ts tsx vb vim zig zsh";
/// Prose and source files without an extension.
const WHOLE_NAMES: &str = "authors changelog changes dockerfile install makefile news notes readme todo";
/// Generated files and data that would otherwise qualify by extension.
const EXCLUDED_NAMES: &str =
    "cmakecache.txt constraints.txt cookies.txt manifest.toml npm-shrinkwrap.json requirements.txt";
const EXCLUDED_SUFFIXES: &str = "-lock.json .lock.json .min.css .min.js";

/// How the files that match a configured pattern are merged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MergeDriver {
    /// Line by line, without a parser's check.
    Lines,
    /// By the external program with this number, which the caller assigns.
    Program(usize),
    /// Not automatically.
    Never,
}

/// How one file is merged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum Method {
    /// Line by line; with a format, only if its parser confirms the result.
    Lines(Option<DataFormat>),
    /// As a set of ignore patterns.
    Patterns,
    /// Only if one version is a new, empty file: the result is the other one.
    DropEmpty,
    Program(usize),
}

impl Method {
    pub(in crate::engine) const fn program(self) -> Option<usize> {
        match self {
            Self::Program(number) => Some(number),
            Self::Lines(_) | Self::Patterns | Self::DropEmpty => None,
        }
    }
}

/// This device's settings for automatic merges. The default merges nothing.
#[derive(Debug, Clone, Default)]
pub struct MergeRules {
    by_default: bool,
    patterns: Vec<(Arc<dyn IgnoreRules>, MergeDriver)>,
}

impl MergeRules {
    /// Creates rules without patterns; `by_default` enables merges of prose, source code, JSON and TOML.
    #[must_use]
    pub const fn new(by_default: bool) -> Self {
        Self {
            by_default,
            patterns: Vec::new(),
        }
    }

    /// Sets the driver of the files that `pattern` matches and no earlier pattern does.
    pub fn add_pattern(&mut self, pattern: Arc<dyn IgnoreRules>, driver: MergeDriver) {
        self.patterns.push((pattern, driver));
    }

    /// Returns the driver that a pattern sets for a file.
    #[must_use]
    pub fn driver(&self, path: &RelPath) -> Option<MergeDriver> {
        let mut patterns = self.patterns.iter();
        patterns.find_map(|(pattern, driver)| pattern.is_ignored(path, false).then_some(*driver))
    }

    /// Returns whether the rules merge nothing by default and have no patterns.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        !self.by_default && self.patterns.is_empty()
    }

    /// Returns whether a file's automatic merges need the contents of their common ancestor.
    #[must_use]
    pub fn needs_ancestor(&self, path: &RelPath) -> bool {
        self.method(path)
            .is_some_and(|method| method != Method::DropEmpty)
    }

    pub(in crate::engine) fn method(&self, path: &RelPath) -> Option<Method> {
        match self.driver(path) {
            Some(MergeDriver::Lines) => Some(Method::Lines(None)),
            Some(MergeDriver::Program(number)) => Some(Method::Program(number)),
            None if self.by_default => default_method(path).or(Some(Method::DropEmpty)),
            Some(MergeDriver::Never) | None => None,
        }
    }
}

fn default_method(path: &RelPath) -> Option<Method> {
    if path.as_bytes() == GROUP_IGNORE_FILE {
        return Some(Method::Patterns);
    }
    let name = String::from_utf8_lossy(path.file_name()).to_ascii_lowercase();
    let lists = |list: &str, word: &str| list.split(' ').any(|entry| entry == word);
    if lists(EXCLUDED_NAMES, &name) || EXCLUDED_SUFFIXES.split(' ').any(|suffix| name.ends_with(suffix)) {
        return None;
    }
    let format = match name.rsplit_once('.').map(|(_, extension)| extension) {
        Some("json") => Some(DataFormat::Json),
        Some("toml") => Some(DataFormat::Toml),
        Some(extension) if lists(PROSE, extension) || lists(SOURCE, extension) => None,
        None if lists(WHOLE_NAMES, &name) => None,
        _ => return None,
    };
    Some(Method::Lines(format))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_prose_and_source_code_merge_unchecked() {
        let method = |path| MergeRules::new(true).method(&RelPath::parse(path).expect("a valid path"));
        for path in ["a/plan.txt", "Notes.MD", "main.rs", "x.hpp", "README", "Makefile"] {
            assert_eq!(method(path), Some(Method::Lines(None)), "{path}");
        }
        assert_eq!(method("a.json"), Some(Method::Lines(Some(DataFormat::Json))));
        let data = "a.csv a.svg a.xml a.yaml a.html a.ipynb a. data Cargo.lock package-lock.json";
        for path in data.split(' ') {
            assert_eq!(method(path), Some(Method::DropEmpty), "{path}");
        }
    }
}
