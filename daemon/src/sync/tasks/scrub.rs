//! Hashes the files of scrub jobs. Each job has its own thread, so that a user's scrub never waits for a scheduled one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use p2p_sync_core::engine::scrub::{Check, ScrubJob};
use p2p_sync_folder::scrub::check;
use p2p_sync_folder::vfs::Root;
use tokio::sync::mpsc;

/// A scheduled scrub rests for this long whenever it has read for as long, which leaves half of the disk's time to others.
const SLICE: Duration = Duration::from_millis(100);
/// The lowest CPU priority; I/O schedulers that have priorities derive theirs from it.
const NICE: i32 = 19;

/// A job with the result for each of its files.
pub(crate) type Scrubbed = (ScrubJob, Vec<Check>);

/// Starts jobs; dropping it stops them.
#[derive(Debug)]
pub(crate) struct Scrubber {
    root: Arc<Root>,
    stop: Arc<AtomicBool>,
    results: mpsc::UnboundedSender<Scrubbed>,
}

impl Scrubber {
    /// Returns the scrubber and its results; each scrub has at most one waiting.
    pub(crate) fn new(root: Root) -> (Self, mpsc::UnboundedReceiver<Scrubbed>) {
        let (results, receiver) = mpsc::unbounded_channel();
        let (root, stop) = (Arc::new(root), Arc::default());
        (Self { root, stop, results }, receiver)
    }

    pub(crate) fn start(&self, job: ScrubJob) {
        let (root, stop, results) = (self.root.clone(), self.stop.clone(), self.results.clone());
        // The job is sent afterwards, so that it can still be answered if there is no thread.
        let (sender, receiver) = std::sync::mpsc::channel();
        let thread = std::thread::Builder::new()
            .name("scrub".to_owned())
            .spawn(move || {
                if let Ok(job) = receiver.recv() {
                    let checks = run(&root, &job, &stop);
                    let _ = results.send((job, checks));
                }
            });
        match thread {
            Ok(_) => drop(sender.send(job)),
            Err(error) => {
                let checks = vec![Check::Failed(format!("Cannot start a thread: {error}")); job.files.len()];
                let _ = self.results.send((job, checks));
            }
        }
    }
}

impl Drop for Scrubber {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

fn run(root: &Root, job: &ScrubJob, stop: &AtomicBool) -> Vec<Check> {
    if job.is_scheduled() {
        // A sandbox may forbid changing the priority.
        let _ = p2p_sync_platform::process::set_thread_priority(NICE);
    }
    let mut rested_at = Instant::now();
    let mut may_go_on = || {
        if job.is_scheduled() && rested_at.elapsed() >= SLICE {
            std::thread::sleep(SLICE);
            rested_at = Instant::now();
        }
        !stop.load(Ordering::Relaxed)
    };
    let files = job.files.iter().take_while(|_| !stop.load(Ordering::Relaxed));
    files
        .map(|(path, row)| check(root, path, row, &mut may_go_on))
        .collect()
}
