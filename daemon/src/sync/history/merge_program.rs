//! Runs the external merge programs that are configured for file patterns.
//!
//! A program works on copies in a private directory under the state directory. Only its result is used, and
//! the folder is unchanged until then, so it cannot damage the versions. The copies do not use the file's
//! name: other devices choose that name, and the configured command may pass it to a shell. Copies left by a
//! crash are removed at the next start.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use p2p_sync_core::engine::merging::{MergeDriver, MergeRules};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::{IgnoreError, Rules};
use p2p_sync_platform::ext::{DirBuilderExt as _, OsStrExt as _, PermissionsExt as _};
use p2p_sync_proto::conflict::{MAX_CONTENT, split_name};
use tempfile::TempDir;

use p2p_sync_daemon_support::user_program;

/// Name of the directory with the copies.
const DIR: &str = "merging";
/// How long a program may work on two versions.
const PATIENCE: Duration = Duration::from_secs(60);
/// The names of the files among a program's arguments. If it has none of them, the files follow its arguments in this order.
const NAMES: [&str; 4] = ["{base}", "{ours}", "{theirs}", "{result}"];
/// The longest extension that the copies have, too.
const MAX_EXTENSION: usize = 16;
/// What people write is for the daemon's own user only.
const PRIVATE: u32 = 0o700;
/// When the result was changed, as long as the program has not written it.
const UNWRITTEN: SystemTime = SystemTime::UNIX_EPOCH;

/// Why a program did not put two versions together; after its name.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProgramError {
    #[error("could not be given its input files")]
    Copies(#[source] io::Error),
    #[error("could not be started")]
    Start(#[source] io::Error),
    #[error("timed out after one minute")]
    TimedOut,
    #[error("failed with {0}")]
    Ended(ExitStatus),
    #[error("wrote no result")]
    NoResult,
    #[error("wrote more than 16 MiB")]
    TooLarge,
}

/// What this device puts together by itself, and how.
#[derive(Debug, Default)]
pub(crate) struct Mergers {
    /// Whether changes of different lines of a text are put together.
    pub(crate) lines: bool,
    pub(crate) rules: MergeRules,
    /// Indexed by [`MergeDriver::Program`].
    programs: Vec<Arc<Program>>,
}

impl Mergers {
    /// Takes the programs, by the patterns of their files. They work in the folder's `.p2p-sync`.
    ///
    /// # Errors
    /// A pattern cannot be used.
    pub(crate) fn new(
        lines: bool,
        by_pattern: &BTreeMap<String, Vec<String>>,
        own_dir: &Path,
    ) -> Result<Self, IgnoreError> {
        let dir = own_dir.join(DIR);
        // It is there only after a crash.
        let _none = fs::remove_dir_all(&dir);
        let mut sorted: Vec<_> = by_pattern.iter().collect();
        sorted.sort_by_key(|(pattern, _)| Reverse(pattern.len()));
        let (mut rules, mut programs) = (MergeRules::new(lines), Vec::new());
        for (pattern, line) in sorted {
            let driver = match line.as_slice() {
                [name] if name == ":lines" => MergeDriver::Lines,
                [name] if name == ":never" => MergeDriver::Never,
                _ => {
                    let (line, dir) = (line.clone(), dir.clone());
                    programs.push(Arc::new(Program { line, dir }));
                    MergeDriver::Program(programs.len() - 1)
                }
            };
            rules.add_pattern(Arc::new(Rules::of(pattern)?), driver);
        }
        Ok(Self {
            lines,
            rules,
            programs,
        })
    }

    /// Returns the program for a file.
    pub(crate) fn program(&self, path: &RelPath) -> Option<&Arc<Program>> {
        match self.rules.driver(path)? {
            MergeDriver::Program(number) => self.programs.get(number),
            _ => None,
        }
    }
}

/// A program with its arguments.
#[derive(Debug)]
pub(crate) struct Program {
    line: Vec<String>,
    dir: PathBuf,
}

/// Two versions of a file that are to become one.
#[derive(Debug)]
pub(super) struct Sides {
    /// The version that both came from; empty if it is not at hand.
    pub(super) base: Vec<u8>,
    pub(super) ours: Vec<u8>,
    pub(super) theirs: Vec<u8>,
}

impl Program {
    /// Returns what the program is called.
    pub(super) fn name(&self) -> &str {
        self.line.first().map_or("", String::as_str)
    }

    /// Returns what the program makes of two versions of a file. It is ended if nobody waits for it any more.
    pub(super) async fn merge(
        self: Arc<Self>,
        path: &RelPath,
        sides: Sides,
    ) -> Result<Vec<u8>, ProgramError> {
        let (this, extension) = (Arc::clone(&self), extension(path).to_owned());
        let copies = blocking(move || Copies::write(&this.dir, &extension, &sides)).await;
        let copies = copies.map_err(ProgramError::Copies)?;
        let command = copies.command(&self.line).ok_or(ProgramError::NoResult)?;
        match user_program::run(command, Vec::new(), PATIENCE).await {
            Ok(status) if status.success() => {}
            Ok(status) => return Err(ProgramError::Ended(status)),
            Err(error) if error.kind() == io::ErrorKind::TimedOut => return Err(ProgramError::TimedOut),
            Err(error) => return Err(ProgramError::Start(error)),
        }
        let result = blocking(move || copies.result()).await;
        let result = result
            .map_err(ProgramError::Copies)?
            .ok_or(ProgramError::NoResult)?;
        if result.len() > MAX_CONTENT {
            return Err(ProgramError::TooLarge);
        }
        Ok(result)
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|stopping| Err(stopping.into()))
}

/// Returns the extension of a file's name with its dot, by which programs tell what it is; none if it has other characters than
/// letters and digits.
fn extension(path: &RelPath) -> &OsStr {
    let (_, extension) = split_name(path.file_name());
    let letters = extension.get(1..).unwrap_or_default();
    let is_plain = letters.len() <= MAX_EXTENSION && letters.iter().all(u8::is_ascii_alphanumeric);
    OsStr::from_bytes(if is_plain { extension } else { b"" })
}

/// The files that a program works on. They go with this.
#[derive(Debug)]
struct Copies {
    dir: TempDir,
    /// In the order of [`NAMES`].
    files: [PathBuf; NAMES.len()],
}

impl Copies {
    fn write(parent: &Path, extension: &OsStr, sides: &Sides) -> io::Result<Self> {
        // If it is still missing, the next step fails.
        let _exists = DirBuilder::new().mode(PRIVATE).create(parent);
        let dir = tempfile::Builder::new()
            .permissions(Permissions::from_mode(PRIVATE))
            .tempdir_in(parent)?;
        let files = NAMES.map(|name| {
            let mut file = dir.path().join(name.trim_matches(['{', '}'])).into_os_string();
            file.push(extension);
            PathBuf::from(file)
        });
        // The result begins as ours: a merge driver of git writes there.
        let Sides { base, ours, theirs } = sides;
        for (file, bytes) in files.iter().zip([base, ours, theirs, ours]) {
            fs::write(file, bytes)?;
        }
        File::options()
            .write(true)
            .open(&files[3])?
            .set_modified(UNWRITTEN)?;
        Ok(Self { dir, files })
    }

    /// Returns the command for a program and its arguments, with these files among them.
    fn command(&self, line: &[String]) -> Option<Command> {
        let files = self.files.each_ref().map(|file| file.as_os_str());
        let values: Vec<(&str, &OsStr)> = NAMES.into_iter().zip(files).collect();
        let mut command = user_program::command(line, &values)?;
        if !line
            .iter()
            .any(|argument| NAMES.iter().any(|name| argument.contains(name)))
        {
            command.args(files);
        }
        command.current_dir(self.dir.path());
        Some(command)
    }

    /// Returns what the program wrote; `None` if it did not, or emptied the file.
    fn result(&self) -> io::Result<Option<Vec<u8>>> {
        let file = &self.files[3];
        let metadata = match fs::symlink_metadata(file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            metadata => metadata?,
        };
        if !metadata.is_file() || metadata.len() == 0 || metadata.modified()? == UNWRITTEN {
            return Ok(None);
        }
        let mut result = Vec::new();
        let mut file = File::open(file)?.take(MAX_CONTENT as u64 + 1);
        file.read_to_end(&mut result)?;
        Ok(Some(result))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mergers(dir: &Path, programs: &[(&str, &[&str])]) -> Mergers {
        let line = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        let by_pattern = programs
            .iter()
            .map(|(pattern, words)| ((*pattern).to_owned(), line(words)));
        Mergers::new(false, &by_pattern.collect(), dir).unwrap()
    }

    fn path(text: &str) -> RelPath {
        RelPath::parse(text).unwrap()
    }

    /// Has a shell put "old", "mine" and "yours" together.
    async fn merge(name: &str, words: &[&str]) -> Result<String, String> {
        let dir = tempfile::tempdir().unwrap();
        let mergers = mergers(dir.path(), &[("*", words)]);
        let sides = Sides {
            base: b"old".to_vec(),
            ours: b"mine".to_vec(),
            theirs: b"yours".to_vec(),
        };
        let program = Arc::clone(mergers.program(&path(name)).unwrap());
        let merged = program.merge(&path(name), sides).await;
        assert_eq!(
            fs::read_dir(dir.path().join(DIR)).unwrap().count(),
            0,
            "all copies are gone"
        );
        merged
            .map(|bytes| String::from_utf8(bytes).unwrap())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn the_longest_pattern_that_fits_names_the_program() {
        let dir = tempfile::tempdir().unwrap();
        let programs: [(&str, &[&str]); 3] = [
            ("*.odt", &["odt"]),
            ("/letters/", &["letter"]),
            ("*.o*", &["other"]),
        ];
        let mergers = mergers(dir.path(), &programs);
        let name = |text: &str| {
            mergers
                .program(&path(text))
                .map(|program| program.name().to_owned())
        };
        assert_eq!(name("a/b.odt").as_deref(), Some("odt"));
        assert_eq!(name("letters/x/b.odt").as_deref(), Some("letter"));
        assert_eq!(name("b.ods").as_deref(), Some("other"));
        assert_eq!(name("b.txt"), None);
    }

    #[tokio::test]
    async fn a_program_gets_the_versions_and_what_it_writes_is_the_result() {
        let order = "cat \"$1\" \"$2\" \"$3\" > \"$4\"";
        assert_eq!(
            merge("a.txt", &["sh", "-c", order, "sh"]).await.unwrap(),
            "oldmineyours"
        );
        let named = "cat {theirs} {base} >> {result}";
        assert_eq!(
            merge("a.txt", &["sh", "-c", named]).await.unwrap(),
            "mineyoursold"
        );
    }

    #[tokio::test]
    async fn a_name_that_another_device_chose_is_no_argument_beyond_its_extension() {
        let show = "printf %s {ours} | sed 's:.*/::' > {result}";
        for (name, expected) in [
            ("d/$(touch x).odt", "ours.odt"),
            ("a.$(touch x)", "ours"),
            (".profile", "ours"),
        ] {
            assert_eq!(
                merge(name, &["sh", "-c", show]).await.unwrap(),
                expected,
                "{name}"
            );
        }
    }

    #[tokio::test]
    async fn without_code_0_and_a_result_that_was_written_nothing_is_merged() {
        for (script, why) in [
            ("echo x > {result}; exit 3", "failed with exit status: 3"),
            ("true {result}", "wrote no result"),
            ("rm {result}", "wrote no result"),
            (": > {result}", "wrote no result"),
            ("rm {result}; mkdir {result}", "wrote no result"),
            ("head -c 17000000 /dev/zero > {result}", "wrote more than 16 MiB"),
        ] {
            assert_eq!(
                merge("a", &["sh", "-c", script]).await.unwrap_err(),
                why,
                "{script}"
            );
        }
        assert_eq!(
            merge("a", &["/nowhere/program"]).await.unwrap_err(),
            "could not be started"
        );
        let ours_again = merge("a", &["sh", "-c", "cp {ours} {result}"]).await;
        assert_eq!(ours_again.unwrap(), "mine", "to keep ours can be a merge");
    }
}
