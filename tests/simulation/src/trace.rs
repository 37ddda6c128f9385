//! The trace of a run. By default it is not even hashed, because formatting it takes half of the run time.
//!
//! If `TRACE_HASHES` names a file, every run is hashed and appends a line to it, so that two builds can be compared.

use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::fs::File;
use std::io::Write as _;

/// Takes the lines of a run.
#[derive(Debug)]
pub struct Trace {
    hash: u64,
    lines: u64,
    sink: Sink,
    seed: u64,
    /// The file that `TRACE_HASHES` names.
    hashes: Option<File>,
    /// What is printed instead of an identifier's `Debug` form.
    names: BTreeMap<String, String>,
}

/// What becomes of the lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sink {
    /// They are only counted.
    Drop,
    /// They are hashed, so that two runs can be compared.
    Hash,
    /// They are hashed, and written to standard output as they come, so that they are there after a panic too.
    Print,
}

impl Trace {
    /// Makes an empty trace for the run of a seed.
    #[must_use]
    pub fn new(sink: Sink, seed: u64) -> Self {
        let open = |path| File::options().append(true).create(true).open(path);
        Self {
            hash: 0xcbf2_9ce4_8422_2325,
            lines: 0,
            sink,
            seed,
            names: BTreeMap::new(),
            hashes: std::env::var_os("TRACE_HASHES")
                .map(|path| open(path).expect("TRACE_HASHES is writable")),
        }
    }

    /// Adds a line.
    pub fn line(&mut self, line: fmt::Arguments<'_>) {
        self.lines += 1;
        if self.sink == Sink::Drop && self.hashes.is_none() {
            return;
        }
        self.print(line);
        // Writing to a hash never fails.
        let _ = Fnv(&mut self.hash).write_fmt(line);
    }

    /// Prints a line that only explains others, and so is not hashed.
    #[allow(clippy::print_stdout, reason = "a printed trace is what was asked for")]
    pub(crate) fn print(&self, line: fmt::Arguments<'_>) {
        if self.is_printed() {
            println!("{}", self.readable(line.to_string()));
        }
    }

    /// Returns whether lines are printed.
    pub(crate) fn is_printed(&self) -> bool {
        self.sink == Sink::Print
    }

    /// Has an identifier printed by a name.
    pub(crate) fn name(&mut self, id: &dyn fmt::Debug, name: String) {
        self.names.insert(format!("{id:?}"), name);
    }

    /// Replaces identifiers by their names, and lists of bytes by strings.
    fn readable(&self, line: String) -> String {
        let line = (self.names.iter()).fold(line, |line, (id, name)| line.replace(id, name));
        let mut parts = line.split('[');
        let first = parts.next().unwrap_or_default().to_owned();
        let as_string = |part: &str| {
            let (list, rest) = part.split_once(']')?;
            let bytes: Vec<u8> = list
                .split(", ")
                .map(|it| it.parse().ok())
                .collect::<Option<_>>()?;
            (bytes.len() > 3).then(|| format!("b\"{}\"{rest}", bytes.escape_ascii()))
        };
        parts.fold(first, |line, part| {
            line + &as_string(part).unwrap_or_else(|| format!("[{part}"))
        })
    }

    /// Returns the hash of all lines so far.
    #[must_use]
    pub const fn hash(&self) -> u64 {
        self.hash
    }

    /// Returns the number of lines so far.
    #[must_use]
    pub const fn lines(&self) -> u64 {
        self.lines
    }
}

impl Drop for Trace {
    fn drop(&mut self) {
        if let Some(file) = &mut self.hashes {
            let thread = std::thread::current();
            let test = thread.name().unwrap_or("seed");
            // A single write keeps the lines of concurrent runs apart.
            let line = format!("{test} {} {:016x} {}\n", self.seed, self.hash, self.lines);
            file.write_all(line.as_bytes()).expect("TRACE_HASHES is writable");
        }
    }
}

/// FNV-1a over 64 bits: quick, and enough to tell two runs apart.
struct Fnv<'a>(&'a mut u64);

impl Write for Fnv<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for byte in text.bytes() {
            *self.0 = (*self.0 ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_lines_have_names_and_strings() {
        let mut trace = Trace::new(Sink::Print, 0);
        trace.name(&Some(7), "seven".to_owned());
        let line = "[Some(7), [100, 47, 120, 0]] [1, 2]".to_owned();
        assert_eq!(trace.readable(line), r#"[seven, b"d/x\x00"] [1, 2]"#);
    }
}
