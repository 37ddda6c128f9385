//! The active bandwidth limits, shared by all content streams.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::ZonedDateTime;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_folder::word_file;
use tokio::time::Instant;

use super::report::{LimitsNow, Report};
use super::rule::{Rule, WeekMinute};
use super::settings::{Both, Direction, Limits, Sources, Whom};
use super::stream::Limited;
use super::turns::{Slice, StreamId, Turns};

/// The file in the state directory.
const FILE: &str = "limits";
/// After this time the clock on the wall is looked at again.
const CLOCK_AFTER: Duration = Duration::from_secs(1);

/// Holds the limits; see the module above.
#[derive(Debug)]
pub struct Limiter {
    /// Whether anything may be limited: without limits a stream looks at nothing else.
    is_limited: Both<AtomicBool>,
    next_stream: AtomicU64,
    start: Instant,
    state: Mutex<State>,
    file: PathBuf,
    /// Held while the file is written, so that the newest choice is written last.
    writing: Mutex<()>,
}

#[derive(Debug)]
struct State {
    sources: Sources,
    turns: Both<Turns>,
    /// The minute of the week, and when it was looked at.
    clock: Option<(Duration, WeekMinute)>,
}

/// What `syncctl limit` changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Choice {
    /// A rule; `None`: what is configured.
    Rule(Whom, Direction, Option<Rule>),
    /// Whether devices on the local network have no limit.
    ExemptLan(bool),
    /// All that is configured holds again, and nothing else.
    Reset,
}

impl Limiter {
    /// Reads what was chosen earlier.
    pub fn new(state_dir: &Path, configured: Limits) -> Arc<Self> {
        let file = state_dir.join(FILE);
        let read = word_file::read(&file).map_err(|error| error.to_string());
        let chosen =
            read.and_then(|text| text.map_or_else(|| Ok(Limits::default()), |text| Limits::from_file(&text)));
        let chosen = chosen.unwrap_or_else(|why| {
            tracing::warn!(path = %file.display(), why, "Cannot read the saved bandwidth limits; using the configured ones");
            Limits::default()
        });
        let sources = Sources { chosen, configured };
        let limiter = Self {
            is_limited: Both::default(),
            next_stream: AtomicU64::new(0),
            start: Instant::now(),
            state: Mutex::new(State {
                sources,
                turns: Both::default(),
                clock: None,
            }),
            file,
            writing: Mutex::new(()),
        };
        limiter.changed(&limiter.lock());
        Arc::new(limiter)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn changed(&self, state: &State) {
        for direction in Direction::BOTH {
            self.is_limited[direction].store(state.sources.limits(direction), Ordering::Relaxed);
        }
    }

    /// Puts another configuration in force.
    pub fn configure(&self, configured: Limits) {
        let mut state = self.lock();
        state.sources.configured = configured;
        self.changed(&state);
    }

    /// Puts choices in force, all of them, after they were written down. Blocks for that.
    ///
    /// # Errors
    /// The file cannot be written; then nothing has changed.
    pub fn choose(&self, choices: Vec<Choice>) -> io::Result<()> {
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        let mut chosen = self.lock().sources.chosen.clone();
        for choice in choices {
            match choice {
                Choice::Reset => chosen = Limits::default(),
                Choice::ExemptLan(exempt) => chosen.exempt_lan = Some(exempt),
                Choice::Rule(Whom::All, direction, rule) => chosen.all[direction] = rule,
                Choice::Rule(Whom::Each, direction, rule) => chosen.each[direction] = rule,
                Choice::Rule(Whom::Device(device), direction, rule) => {
                    chosen.devices.entry(device.to_hex()).or_default()[direction] = rule;
                }
            }
        }
        chosen.devices.retain(|_, rules| {
            Direction::BOTH
                .into_iter()
                .any(|direction| rules[direction].is_some())
        });
        word_file::write(&self.file, chosen.to_file())?;
        let mut state = self.lock();
        state.sources.chosen = chosen;
        self.changed(&state);
        Ok(())
    }

    /// Returns the configured limits with their overrides.
    pub fn in_effect(&self) -> Limits {
        self.lock().sources.merged()
    }

    /// Returns the file in which choices are kept.
    pub fn path(&self) -> &Path {
        &self.file
    }

    /// Returns the limits as they are now, those of single devices by members.
    pub fn report(&self, members: &[DeviceId]) -> Report {
        Report::new(&self.lock().sources, members, week_minute())
    }

    /// Returns the speeds in force.
    pub fn now(&self) -> LimitsNow {
        if Direction::BOTH
            .into_iter()
            .any(|direction| self.is_limited[direction].load(Ordering::Relaxed))
        {
            LimitsNow::new(&self.lock().sources, week_minute())
        } else {
            LimitsNow::default()
        }
    }

    /// Puts the limits around a stream of contents with a device; `is_near` says whether it is on the local network.
    pub fn limit<S>(self: &Arc<Self>, device: DeviceId, is_near: bool, stream: S) -> Limited<S> {
        let id = self.next_stream.fetch_add(1, Ordering::Relaxed);
        Limited::new(
            stream,
            Member {
                limiter: Arc::clone(self),
                device,
                id,
                is_near,
            },
        )
    }
}

/// A stream among those that share the limits.
#[derive(Debug)]
pub(super) struct Member {
    limiter: Arc<Limiter>,
    device: DeviceId,
    id: StreamId,
    is_near: bool,
}

impl Member {
    pub(super) fn is_limited(&self, direction: Direction) -> bool {
        self.limiter.is_limited[direction].load(Ordering::Relaxed)
    }

    /// Returns how many bytes may pass next, and from when on.
    pub(super) fn next(&self, direction: Direction) -> (usize, Instant) {
        let now = self.limiter.start.elapsed();
        let mut state = self.limiter.lock();
        let Slice { bytes, at } = state.next(self, direction, now);
        (bytes, self.limiter.start + at)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        let now = self.limiter.start.elapsed();
        let mut state = self.limiter.lock();
        for direction in Direction::BOTH {
            state.turns[direction].ended(self.device, self.id, now);
        }
    }
}

impl State {
    fn next(&mut self, of: &Member, direction: Direction, now: Duration) -> Slice {
        let known = self.clock.filter(|(at, _)| now.saturating_sub(*at) < CLOCK_AFTER);
        let (_, time) = *self.clock.insert(known.unwrap_or_else(|| (now, week_minute())));
        let speeds = if of.is_near && self.sources.exempts_lan() {
            (None, None)
        } else {
            let speed = |rule: Option<&Rule>| rule.and_then(|rule| rule.at(time));
            (
                speed(self.sources.of_all(direction)),
                speed(self.sources.of_device(&of.device.to_hex(), direction)),
            )
        };
        self.turns[direction].next((of.device, of.id), speeds, now)
    }
}

/// Reads the clock on the wall, in the machine's time zone.
fn week_minute() -> WeekMinute {
    WeekMinute::of(ZonedDateTime::now().datetime())
}
