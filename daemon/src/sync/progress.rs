//! Sync progress of this device, of its peers, and of each large file in transfer.
//!
//! All displayed progress is derived here from snapshots of the engine and the transfer (`Sample`). Completed
//! work is the decrease in outstanding work since the device was last idle. Only partial downloads survive a
//! restart, and they count as completed.

mod pace;

use std::collections::BTreeMap;
use std::time::Duration;

use p2p_sync_core::engine::Lacks;
use p2p_sync_core::ids::{ContentHash, DeviceId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::BootInstant;

use self::pace::Pace;

/// What comes within this time after all was done is more of the same, and not a new beginning: events and contents of one
/// copy come in pieces.
const SAME_TASK: Duration = Duration::from_secs(5);
/// A file of which a member asks nothing for so long is not on its way any more.
const SILENT: Duration = Duration::from_secs(10);
/// What a file costs beside its bytes, in bytes: to put it into its place takes as long as to send so many. With it the
/// progress of many small files is as realistic as that of one large file.
const FILE_COST: u64 = 64 << 10;
/// Files that are named.
const MAX_FILES: usize = 100;

/// The progress.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Progress {
    /// The content that this device fetches.
    pub folder: Amount,
    /// Changes of this folder that are not published yet.
    pub unpublished: u64,
    /// Files found at joining that wait for a choice.
    pub held: u64,
    /// Files of more than 1 MiB on their way; at most 100.
    pub files: Vec<FileProgress>,
    /// The other devices of the group, in order of their ids.
    pub devices: Vec<DeviceProgress>,
    /// Whether what this device has is elsewhere, too.
    pub elsewhere: Elsewhere,
}

impl Progress {
    /// Returns whether something is still to be done, here or on a connected device.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        let lacks = |it: &DeviceProgress| matches!(it.holds, Holds::Lacks(_) | Holds::Unknown);
        self.folder.paths_to_go > 0 || !self.files.is_empty() || self.devices.iter().any(lacks)
    }
}

/// The done and the remaining amount.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Amount {
    /// Paths that came to be as they should.
    pub paths_done: u64,
    /// Paths that are not yet as they should be.
    pub paths_to_go: u64,
    /// Bytes of content that came.
    pub bytes_done: u64,
    /// Bytes of content still to come.
    pub bytes_to_go: u64,
    /// Its speed.
    pub pace: Speed,
}

impl Amount {
    /// Returns how much is done in percent: of the bytes, and of the work that each file is.
    #[must_use]
    pub fn percent(&self) -> u32 {
        percent(
            cost(self.paths_done, self.bytes_done),
            cost(self.paths_to_go, self.bytes_to_go),
        )
    }
}

impl FileProgress {
    /// Returns how much is done in percent.
    #[must_use]
    pub fn percent(&self) -> u32 {
        percent(self.done, self.size.saturating_sub(self.done))
    }
}

const fn cost(paths: u64, bytes: u64) -> u64 {
    bytes.saturating_add(paths.saturating_mul(FILE_COST))
}

/// Rounds down: 100 is all.
fn percent(done: u64, to_go: u64) -> u32 {
    let all = u128::from(done) + u128::from(to_go);
    let percent = (u128::from(done) * 100).checked_div(all).unwrap_or(100);
    u32::try_from(percent).unwrap_or(100)
}

/// A speed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Speed {
    /// Bytes a second; `None`: not known yet.
    pub bytes_per_second: Option<u64>,
    /// The remaining time; `None` while it cannot be estimated.
    pub left: Option<Duration>,
}

/// One file on its way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileProgress {
    /// Its path, now or later.
    pub path: RelPath,
    /// The device that gets it from here; `None`: this device gets it.
    pub to: Option<DeviceId>,
    /// Its size.
    pub size: u64,
    /// Bytes that are there.
    pub done: u64,
    /// Its speed.
    pub pace: Speed,
}

/// The progress of another device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeviceProgress {
    /// The device.
    pub device: DeviceId,
    /// Its known state.
    pub holds: Holds,
    /// The number of paths that it cannot read and send.
    pub unread: u64,
}

/// The state of another device, compared with this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Holds {
    /// It is not connected.
    Away,
    /// Everything, contents included.
    All,
    /// Everything but the directories that it leaves out.
    Chosen,
    /// It has reported what it lacks.
    Lacks(Amount),
    /// It lacks something and has not reported how much: it is just learning of it, or its daemon is too old to report.
    Unknown,
}

/// Whether what this device has is elsewhere, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Elsewhere {
    /// This device does not know itself what it has: it starts, scans, is paused or has failed.
    #[default]
    Unknown,
    /// There is no other device in the group.
    Alone,
    /// No other device is connected.
    NobodyHere,
    /// Something is on this device only, or not on all that are connected.
    NotYet,
    /// Every connected device holds everything, but for directories that some leave out, and at least one leaves out none.
    Everywhere,
}

/// The input of one measurement.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sample {
    pub(crate) at: BootInstant,
    /// Whether the folder is kept and was looked at.
    pub(crate) is_known: bool,
    pub(crate) lacks: Lacks,
    /// Bytes of content that came since the start.
    pub(crate) content_in: u64,
    /// Further bytes that came and are not stored yet, by content.
    pub(crate) receiving: BTreeMap<ContentHash, u64>,
    pub(crate) unpublished: u64,
    /// Whether something that changed in the folder is still being looked at.
    pub(crate) is_looking: bool,
    pub(crate) held: u64,
    /// Whether files exist here that this device may not publish.
    pub(crate) has_local_only: bool,
    pub(crate) files: Vec<FileSample>,
    pub(crate) devices: Vec<DeviceSample>,
}

/// A file on its way.
#[derive(Debug, Clone)]
pub(crate) struct FileSample {
    pub(crate) content: ContentHash,
    pub(crate) to: Option<DeviceId>,
    pub(crate) path: RelPath,
    pub(crate) size: u64,
    pub(crate) done: u64,
}

/// Another device of the group.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DeviceSample {
    pub(crate) device: DeviceId,
    pub(crate) is_connected: bool,
    /// Whether it has reported that it holds everything.
    pub(crate) has_all: bool,
    /// Whether it has reported that it leaves out whole directories.
    pub(crate) leaves_out: bool,
    pub(crate) unread: u64,
    /// What it has reported to lack.
    pub(crate) lacks: Option<Lacks>,
}

/// Keeps earlier samples, to measure speeds.
#[derive(Debug, Default)]
pub(crate) struct Tracker {
    folder: Course,
    files: BTreeMap<(Option<DeviceId>, ContentHash), FileCourse>,
    devices: BTreeMap<DeviceId, Course>,
}

impl Tracker {
    /// Takes a sample and returns the progress.
    pub(crate) fn take(&mut self, mut sample: Sample) -> Progress {
        let at = sample.at;
        // Nothing is shown as complete before it is stored.
        let within = |received: u64, to_go: u64| received.min(to_go.saturating_sub(1));
        let receiving = within(sample.receiving.values().sum(), sample.lacks.bytes);
        let folder = self
            .folder
            .take(at, sample.lacks, Some(sample.content_in + receiving), receiving);

        for file in sample.files.iter_mut().filter(|file| file.to.is_none()) {
            let received = sample.receiving.get(&file.content).copied().unwrap_or(0);
            file.done += within(received, file.size.saturating_sub(file.done));
        }
        let elsewhere = elsewhere(&sample);
        let files = self.take_files(at, sample.files);
        self.devices.retain(|device, _| {
            sample
                .devices
                .iter()
                .any(|it| it.device == *device && it.is_connected)
        });
        let devices = sample.devices.iter().map(|it| DeviceProgress {
            device: it.device,
            holds: self.take_device(at, it),
            unread: if it.is_connected { it.unread } else { 0 },
        });
        Progress {
            folder,
            unpublished: sample.unpublished,
            held: sample.held,
            devices: devices.collect(),
            files,
            elsewhere,
        }
    }

    /// Returns whether a member still fetches a content from here, as far as was seen.
    pub(crate) fn is_going(&self, device: DeviceId, content: ContentHash) -> bool {
        self.files.contains_key(&(Some(device), content))
    }

    fn take_device(&mut self, at: BootInstant, sample: &DeviceSample) -> Holds {
        if !sample.is_connected {
            return Holds::Away;
        }
        let lacks = if sample.has_all {
            Some(Lacks::default())
        } else {
            sample.lacks
        };
        let Some(lacks) = lacks else {
            return Holds::Unknown;
        };
        let course = self.devices.entry(sample.device).or_default();
        let amount = course.take(at, lacks, None, 0);
        if sample.has_all && sample.leaves_out {
            Holds::Chosen
        } else if sample.has_all {
            Holds::All
        } else {
            Holds::Lacks(amount)
        }
    }

    fn take_files(&mut self, at: BootInstant, mut samples: Vec<FileSample>) -> Vec<FileProgress> {
        samples.retain(|it| it.done < it.size);
        self.files
            .retain(|key, _| samples.iter().any(|it| (it.to, it.content) == *key));
        let mut files = Vec::new();
        for sample in samples {
            let key = (sample.to, sample.content);
            let course = self.files.entry(key).or_insert_with(|| FileCourse {
                pace: Pace::default(),
                done: sample.done,
                moved_at: at,
            });
            if course.done != sample.done {
                (course.done, course.moved_at) = (sample.done, at);
            }
            if sample.to.is_some() && at.since(course.moved_at) >= SILENT {
                self.files.remove(&key);
                continue;
            }
            course.pace.note(at, sample.done);
            files.push(FileProgress {
                path: sample.path,
                to: sample.to,
                size: sample.size,
                done: sample.done,
                pace: speed(&course.pace, sample.size - sample.done),
            });
        }
        files.sort_by(|a, b| (&a.path, a.to).cmp(&(&b.path, b.to)));
        files.truncate(MAX_FILES);
        files
    }
}

fn elsewhere(sample: &Sample) -> Elsewhere {
    let mut connected = sample.devices.iter().filter(|it| it.is_connected).peekable();
    let is_any_whole = connected.clone().any(|it| !it.leaves_out);
    if !sample.is_known {
        Elsewhere::Unknown
    } else if sample.devices.is_empty() {
        Elsewhere::Alone
    } else if connected.peek().is_none() {
        Elsewhere::NobodyHere
    } else if !sample.is_looking
        && !sample.has_local_only
        && sample.unpublished + sample.held == 0
        && is_any_whole
        && connected.all(|it| it.has_all)
    {
        Elsewhere::Everywhere
    } else {
        Elsewhere::NotYet
    }
}

fn speed(pace: &Pace, to_go: u64) -> Speed {
    if to_go == 0 {
        return Speed::default();
    }
    Speed {
        bytes_per_second: pace.rate(),
        left: pace.left(to_go),
    }
}

/// One file over time.
#[derive(Debug)]
struct FileCourse {
    pace: Pace,
    done: u64,
    moved_at: BootInstant,
}

/// The lacking amount of one device over time.
#[derive(Debug, Default)]
struct Course {
    /// Paths and bytes.
    to_go: (u64, u64),
    done: (u64, u64),
    /// Bytes that came since it was seen first.
    came: u64,
    /// The work done since then, as [`cost`] counts it.
    worked: u64,
    /// When there was something to do last.
    busy_at: Option<BootInstant>,
    bytes: Pace,
    work: Pace,
}

impl Course {
    /// `came` is how much came ever; `None`: what is done is all that is known. Of a task that is seen first that is done
    /// which is there already. `receiving` is the part of the lacking bytes that has come but is not stored.
    fn take(&mut self, at: BootInstant, lacks: Lacks, came: Option<u64>, receiving: u64) -> Amount {
        let to_go = (lacks.paths, lacks.bytes);
        let is_new = self.to_go == (0, 0) && self.busy_at.is_none_or(|busy| at.since(busy) > SAME_TASK);
        let fell = self.to_go.1.saturating_sub(to_go.1);
        let paths = self.to_go.0.saturating_sub(to_go.0);
        let came = came.unwrap_or(self.came + fell);
        self.worked += cost(paths, came.saturating_sub(self.came));
        self.came = came;
        self.done = if is_new && to_go != (0, 0) {
            (0, lacks.here)
        } else {
            (self.done.0 + paths, self.done.1 + fell)
        };
        if to_go != (0, 0) {
            self.busy_at = Some(at);
        }
        self.to_go = to_go;
        self.bytes.note(at, self.came);
        self.work.note(at, self.worked);
        let pace = Speed {
            bytes_per_second: self.bytes.rate().filter(|_| to_go.1 > 0),
            left: self
                .work
                .left(cost(to_go.0, to_go.1 - receiving))
                .filter(|_| to_go != (0, 0)),
        };
        Amount {
            paths_done: self.done.0,
            paths_to_go: to_go.0,
            bytes_done: self.done.1 + receiving,
            bytes_to_go: to_go.1 - receiving,
            pace,
        }
    }
}

#[cfg(test)]
mod tests;
