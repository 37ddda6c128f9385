//! The benchmark: runs the same workloads with p2p-sync and its alternatives, over loopback and from a cold
//! start. Compare ratios within one run; absolute figures depend on the machine.

mod after_deletion;
mod changes;
mod contender;
mod folders;
mod groups;
mod locks;
mod on_demand;
mod one_shot;
mod p2p_sync;
mod picture;
mod report;
mod rewind;
mod shaping;
mod slow_link;
mod ssh;
mod stream;
mod syncthing;
mod timing;
mod tiny;
mod together;
mod web;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::harness::{
    Binaries, Item, Random, SourceTree, Tree, Written, fill_file, wait_closely, wait_evenly, wait_until,
};
use contender::{Contender, Program};
pub use report::{Report, Row};
use timing::{Timed, timed, timed_until_idle, traffic};

/// What to measure.
#[derive(Debug, Clone, clap::Parser)]
#[command(name = "bench", about = "Measure p2p-sync on loopback")]
pub struct Options {
    /// Do less: 1 GiB, 20 000 files, 20 rounds, instead of 4 GiB, 50 000 files, 200 rounds
    #[arg(long)]
    pub quick: bool,
    /// Measure only this; can be given more than once. Default: large, tree, latency and changes
    #[arg(long, value_enum, value_name = "WORK")]
    pub work: Vec<Work>,
    /// Measure so many times, with the programs in turns, and show the run with the median time
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub runs: u16,
    /// Write a picture of the times, as SVG
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
    /// Measure p2p-sync once more, where the first folder is that of an editor of four paths whose role has changed 100
    /// times, and the other folder the founder's
    #[arg(long)]
    pub with_roles: bool,
    /// Measure the build of p2p-sync in this directory too
    #[arg(long, value_name = "DIR")]
    pub with_build: Option<PathBuf>,
    /// Measure p2p-sync once more with `merge_texts = false`, which keeps no merge ancestors
    #[arg(long)]
    pub with_no_merges: bool,
    /// Measure Syncthing too (`syncthing` in PATH)
    #[arg(long)]
    pub with_syncthing: bool,
    /// Measure rsync with its daemon too (`rsync` in PATH)
    #[arg(long)]
    pub with_rsync: bool,
    /// Measure `rsync --fsync` too, whose files are on the disk when it ends, as those of p2p-sync are
    #[arg(long)]
    pub with_rsync_fsync: bool,
    /// Measure `rsync -z` too, which compresses
    #[arg(long)]
    pub with_rsync_z: bool,
    /// Measure rsync over ssh too, followed by a sync of the disk (needs `rsync` and OpenSSH's client and server)
    #[arg(long)]
    pub with_rsync_ssh: bool,
    /// Measure Unison in the same way too (`unison` in PATH)
    #[arg(long)]
    pub with_unison: bool,
    /// Sync a copy of this directory as the source tree; the generated one has random bytes, which do not compress
    #[arg(long, value_name = "DIR")]
    pub tree: Option<PathBuf>,
    /// The sizes of the groups for `--work group`
    #[arg(long, value_name = "N", value_delimiter = ',', default_value = "5,50", value_parser = clap::value_parser!(u16).range(2..))]
    pub devices: Vec<u16>,
    /// Measure a bare stream too, with the same network, hashes and writes and nothing else
    #[arg(long)]
    pub with_stream: bool,
    /// Directory of the programs to measure; by default those of the same build as this one
    #[arg(long, value_name = "DIR")]
    pub bin_dir: Option<PathBuf>,
    /// Directory for the folders, which decides on which disk they are; /var/tmp by default
    #[arg(long, value_name = "DIR")]
    pub work_dir: Option<PathBuf>,
}

/// A piece of work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Work {
    /// One large file
    Large,
    /// A source tree
    Tree,
    /// Small files one after the other
    Latency,
    /// A million files of a few bytes (`--quick`: 100 000)
    Tiny,
    /// 40 000 such files, and then a rename of their directory
    Rename,
    /// A folder that has as many: its first scan, a device that joins, a restart, one edit
    Start,
    /// Changes in a file of 256 MiB
    Changes,
    /// Locks, and edits of files that are locked for them
    Locks,
    /// One large file for four devices at once
    Together,
    /// Twenty folders on two devices, and their memory when idle
    Folders,
    /// The web UI in a directory of 50 000 files
    Web,
    /// The preview of a rewind of 100 files among 100 000
    Rewind,
    /// The traffic of one edit in a group, and of the idle group
    Group,
    /// The traffic and wake-ups of an idle pair, and of a device alone
    Idle,
    /// A join after 500 and after 5 000 saves of one file (`--quick`: 100 and 1 000)
    History,
    /// A note saved during a large transfer at 1 MB/s, and the traffic after a pause
    SlowLink,
    /// A large file read through `syncctl mount`, and synced for comparison; needs FUSE
    Mount,
    /// The source tree at 20 Mbit/s; needs `tc` and a network namespace that has only loopback
    SlowTree,
    /// 20 000 and 200 000 tiny files (`--quick`: 2 000 and 20 000) that are created, rewritten and deleted
    Scaling,
    /// Saves and a restart among 200 000 files (`--quick`: 20 000), before and after 40 % of them are deleted
    AfterDeletion,
}

/// What is measured if nothing is named.
const USUAL: [Work; 4] = [Work::Large, Work::Tree, Work::Latency, Work::Changes];

/// Unlike /tmp, this is on a disk on all common systems.
const WORK_DIR: &str = "/var/tmp";

/// A guard against a program that hangs.
const PATIENCE: Duration = Duration::from_secs(900);

/// The time for which a program must be idle to count as finished. Its memory is read afterwards.
const SETTLING: Duration = Duration::from_secs(4);

/// The amount of work.
#[derive(Debug, Clone, Copy)]
struct Scale {
    large_bytes: u64,
    tree_files: usize,
    rounds: usize,
    tiny_dirs: usize,
    saves: usize,
    idle: Duration,
}

const FULL: Scale = Scale {
    large_bytes: 4 << 30,
    tree_files: 50_000,
    rounds: 200,
    tiny_dirs: 1_000,
    saves: 5_000,
    // Idle devices compare heads every ten minutes.
    idle: Duration::from_secs(600),
};
const QUICK: Scale = Scale {
    large_bytes: 1 << 30,
    tree_files: 20_000,
    rounds: 20,
    tiny_dirs: 100,
    saves: 1_000,
    idle: Duration::from_secs(180),
};

/// Runs the benchmark.
///
/// # Errors
/// Fails if a program cannot be started, does not do its work, or does it wrongly: all trees are compared.
pub fn run(options: &Options) -> Result<Report> {
    let scale = if options.quick { QUICK } else { FULL };
    let below = options.work_dir.clone().unwrap_or_else(|| WORK_DIR.into());
    fs::create_dir_all(&below).with_context(|| format!("Making {}", below.display()))?;
    let mut rows = Vec::new();
    let binaries = match &options.bin_dir {
        Some(dir) => Binaries::in_dir(dir)?,
        None => Binaries::get()?.clone(),
    };
    let works = if options.work.is_empty() {
        &USUAL[..]
    } else {
        &options.work
    };
    for work in works {
        for _ in 0..options.runs {
            rows.extend(match work {
                Work::Locks => locks::rows(&binaries, &below, scale.rounds).context("Locks")?,
                Work::Together => {
                    together::rows(&binaries, &below, scale.large_bytes).context("One file for several")?
                }
                Work::Folders => folders::rows(&binaries, &below).context("Many folders")?,
                Work::Web => web::rows(&binaries, &below).context("The web UI")?,
                Work::Rewind => rewind::rows(&binaries, &below).context("A rewind")?,
                Work::Mount => on_demand::rows(&binaries, &below, scale.large_bytes).context("A mount")?,
                _ => in_turns(*work, scale, options, &binaries, &below)?,
            });
        }
    }
    Ok(Report::of_medians(rows))
}

/// Has each program do a piece of work once, in folders that hold nothing else.
fn in_turns(
    work: Work,
    scale: Scale,
    options: &Options,
    binaries: &Binaries,
    below: &Path,
) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for program in Program::chosen(options) {
        let other = options
            .with_build
            .as_deref()
            .filter(|_| program == Program::OtherBuild);
        let other = other.map(Binaries::in_dir).transpose()?;
        let binaries = other.as_ref().unwrap_or(binaries);
        let found = |size| program.found(binaries, below, size);
        let measured = match (work, program) {
            (Work::Start, Program::Ours) => tiny::from_the_start(binaries, below, scale),
            // Its first device exists only once there is a pair.
            (Work::Start | Work::Group | Work::History, Program::OursWithRoles) => continue,
            (Work::AfterDeletion, Program::OneShot(_) | Program::Syncthing) => continue,
            _ => measure(&found, work, scale, options),
        };
        match measured.with_context(|| format!("{work:?} with {program:?}")) {
            Ok(measured) => rows.extend(measured),
            // Another program's failure must not cost the rows that are already measured.
            Err(error) if matches!(program, Program::OneShot(_) | Program::Syncthing) => {
                eprintln!("bench: no result: {error:#}");
            }
            Err(error) => return Err(error),
        }
    }
    if options.with_stream && work == Work::Large {
        rows.push(stream::row(below, scale.large_bytes).context("The bare stream")?);
    }
    Ok(rows)
}

/// Starts the first device of a group of a given size.
type Found<'a> = &'a dyn Fn(usize) -> Result<Box<dyn Contender>>;

fn measure(found: Found<'_>, work: Work, scale: Scale, options: &Options) -> Result<Vec<Row>> {
    match work {
        Work::Group => {
            let sizes = options.devices.iter().map(|size| usize::from(*size));
            let rows = sizes.map(|size| groups::edit_and_idle(&mut *found(size)?, size, scale));
            Ok(rows.collect::<Result<Vec<_>>>()?.concat())
        }
        Work::Scaling => {
            let sizes = [scale.tiny_dirs / 50, scale.tiny_dirs / 5].into_iter();
            let rows = sizes.map(|tiny_dirs| tiny::life_cycle(found, Scale { tiny_dirs, ..scale }));
            Ok(rows.collect::<Result<Vec<_>>>()?.concat())
        }
        Work::AfterDeletion => {
            let tiny_dirs = scale.tiny_dirs / 5;
            after_deletion::rows(found, Scale { tiny_dirs, ..scale })
        }
        Work::Idle => groups::idle_small(found, scale),
        Work::History => [scale.saves / 10, scale.saves]
            .into_iter()
            .map(|saves| groups::join_after(&mut *found(2)?, saves))
            .collect(),
        Work::Start => Ok(vec![tiny::join(&mut *found(2)?, scale)?]),
        Work::SlowLink => {
            let mut rows = Vec::new();
            for measure in [slow_link::note, slow_link::pause] {
                let (mut contender, folders) = pair(found)?;
                if contender.is_continuous() {
                    rows.push(measure(&mut *contender, &folders)?);
                }
            }
            Ok(rows)
        }
        _ => measure_pair(found, work, scale, options.tree.as_deref()),
    }
}

/// Starts two connected devices, and returns their folders too.
fn pair(found: Found<'_>) -> Result<(Box<dyn Contender>, [PathBuf; 2])> {
    let mut contender = found(2)?;
    contender.join()?;
    contender.settle()?;
    let folders = contender.folders();
    Ok((contender, [0, 1].map(|number| folders[number].clone())))
}

fn measure_pair(found: Found<'_>, work: Work, scale: Scale, tree: Option<&Path>) -> Result<Vec<Row>> {
    let (mut contender, folders) = pair(found)?;
    let contender = &mut *contender;
    let mut row = match work {
        Work::Large => large_file(contender, &folders, scale)?,
        Work::Tree => small_files(contender, &folders, scale, tree)?,
        Work::SlowTree => {
            let _shaped = shaping::Shaped::to("20mbit")?;
            contender.tune_for_slow_link();
            Row {
                work: "tree, 20 Mbit/s".to_owned(),
                ..small_files(contender, &folders, scale, tree)?
            }
        }
        Work::Tiny => tiny::moved_in(contender, &folders, scale)?,
        Work::Latency if contender.is_continuous() => latency(contender, &folders, scale)?,
        Work::Rename => {
            return tiny::renamed(
                contender,
                &folders,
                Scale {
                    tiny_dirs: 40,
                    ..scale
                },
            );
        }
        Work::Changes => return changes::rows(contender, &folders),
        _ => return Ok(Vec::new()),
    };
    if matches!(work, Work::Tree | Work::Tiny) && contender.is_continuous() {
        row.rss_after = contender.usages()?.iter().map(|usage| usage.rss_bytes).collect();
    }
    Ok(vec![row])
}

/// A large file appears by rename in the first folder, until it is whole in the second.
fn large_file(contender: &mut dyn Contender, folders: &[PathBuf; 2], scale: Scale) -> Result<Row> {
    let staged = contender.staging().join("large");
    fill_file(&staged, scale.large_bytes, 1)?;
    let target = folders[1].join("large.bin");
    let timed = timed_until_idle(contender, |contender| {
        fs::rename(&staged, folders[0].join("large.bin")).context("Moving the large file in")?;
        bring(contender, "the large file", [target], PATIENCE)
    })?;
    verify(folders, contender.keeps_exact_times())?;
    Ok(timed.row(contender.name(), "large file", scale.large_bytes, 1))
}

/// A source tree appears by rename in the first folder, until all its files are in the second.
fn small_files(
    contender: &mut dyn Contender,
    folders: &[PathBuf; 2],
    scale: Scale,
    tree: Option<&Path>,
) -> Result<Row> {
    let staged = contender.staging().join("tree");
    fs::create_dir(&staged).context("Making the staged tree")?;
    let generated = SourceTree {
        seed: 2,
        files: scale.tree_files,
    };
    let mut written = Written::default();
    match tree {
        Some(tree) => {
            copy_tree(tree, &staged, &mut written).with_context(|| format!("Copying {}", tree.display()))?;
        }
        None => written = generated.write_to(&staged)?,
    }
    let target = folders[1].join("tree");
    let entries = Tree::read(&staged)?.items.into_keys();
    let timed = timed_until_idle(contender, |contender| {
        fs::rename(&staged, folders[0].join("tree")).context("Moving the tree in")?;
        bring(
            contender,
            "the tree",
            entries.map(|path| target.join(path)),
            PATIENCE,
        )
    })?;
    // Programs that set times after the rename may still be at it.
    wait_until("equal trees", PATIENCE, || {
        Ok(verify(folders, contender.keeps_exact_times()).map_err(|error| error.to_string()))
    })?;
    Ok(timed.row(contender.name(), "source tree", written.bytes, written.files))
}

/// Copies the directories and regular files below `from`, and counts them.
fn copy_tree(from: &Path, to: &Path, written: &mut Written) -> std::io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, target) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_dir() {
            fs::create_dir(&target)?;
            written.dirs += 1;
            copy_tree(&entry.path(), &target, written)?;
        } else if kind.is_file() {
            written.bytes += fs::copy(entry.path(), &target)?;
            written.files += 1;
            fs::File::open(target)?.set_modified(entry.metadata()?.modified()?)?;
        }
    }
    Ok(())
}

/// Has a program bring these entries: all give a file its name when it is whole.
fn bring(
    contender: &mut dyn Contender,
    what: &str,
    paths: impl IntoIterator<Item = PathBuf>,
    limit: Duration,
) -> Result<()> {
    if !contender.is_continuous() {
        return contender.push();
    }
    wait_for_all(what, paths, limit)
}

/// Waits until all these entries are there. Each is found once, since looking takes processor time from what is measured.
fn wait_for_all(what: &str, paths: impl IntoIterator<Item = PathBuf>, limit: Duration) -> Result<()> {
    let mut missing = paths.into_iter().peekable();
    wait_evenly(what, limit, || {
        while missing.next_if(|path| path.symlink_metadata().is_ok()).is_some() {}
        Ok(missing
            .peek()
            .map_or(Ok(()), |path| Err(format!("{} is missing", path.display()))))
    })
}

/// Creates small files one after the other and measures when each is visible on the other side.
fn latency(contender: &mut dyn Contender, folders: &[PathBuf; 2], scale: Scale) -> Result<Row> {
    let mut times = Vec::new();
    let mut random = Random::new(3);
    let dirs = folders.each_ref().map(|folder| folder.join("notes"));
    fs::create_dir(&dirs[0]).context("Making the directory of the notes")?;
    wait_until("the directory of the notes", PATIENCE, || {
        Ok(if dirs[1].is_dir() {
            Ok(())
        } else {
            Err("it is not there".to_owned())
        })
    })?;
    let timed = timed(contender, |_| {
        for round in 0..scale.rounds {
            let mut bytes = [0; 1024];
            random.fill(&mut bytes);
            let name = format!("note-{round}");
            let target = dirs[1].join(&name);
            pause(&mut random)?;
            let began = Instant::now();
            fs::write(dirs[0].join(&name), bytes).context("Writing a note")?;
            wait_closely("a note", PATIENCE, || {
                Ok(fs::metadata(&target).is_ok_and(|meta| meta.len() == bytes.len() as u64))
            })?;
            times.push(began.elapsed());
        }
        Ok(())
    })?;
    let mut row = timed.row(
        contender.name(),
        "create to visible",
        scale.rounds as u64 * 1024,
        scale.rounds,
    );
    row.latency = Some(percentiles(times));
    Ok(row)
}

/// Returns what half, 95 % and 99 % of some times are at most.
fn percentiles(mut times: Vec<Duration>) -> [Duration; 3] {
    times.sort();
    [50, 95, 99].map(|percent| times[(times.len() * percent / 100).min(times.len() - 1)])
}

/// Lets a moment pass that has nothing to do with what the programs do at intervals: people do not save a file at the
/// instant at which the last one arrived.
fn pause(random: &mut Random) -> Result<()> {
    let mut byte = [0; 1];
    random.fill(&mut byte);
    pass(Duration::from_millis(200 + u64::from(byte[0])))
}

fn pass(time: Duration) -> Result<()> {
    let over = Instant::now() + time;
    // Looking every millisecond for minutes would disturb what is measured.
    wait_until("a moment", time + PATIENCE, || {
        let is_near = Instant::now() + Duration::from_secs(1) >= over;
        Ok(is_near.then_some(()).ok_or_else(String::new))
    })?;
    wait_closely("a moment", PATIENCE, || Ok(Instant::now() >= over))
}

/// Checks that both folders hold the same, apart from what other programs leave at the top for themselves.
fn verify(folders: &[PathBuf; 2], compares_times: bool) -> Result<()> {
    let [mut first, mut second] = [Tree::read(&folders[0])?, Tree::read(&folders[1])?];
    for tree in [&mut first, &mut second] {
        tree.items.retain(|path, _| !path.starts_with(".stfolder"));
        for item in tree.items.values_mut().filter(|_| !compares_times) {
            if let Item::File { mtime_ns, .. } = item {
                *mtime_ns = 0;
            }
        }
    }
    let differences = first.differences(&second);
    ensure!(
        differences.is_empty(),
        "{} differences, first {:?}",
        differences.len(),
        differences.first()
    );
    Ok(())
}
