//! Runs seeds on several threads, and outlives those that never end.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};

/// The length of a run's trace, or the reason why it failed.
pub(crate) type Outcome = Result<u64, String>;

type Job = &'static (dyn Fn(u64) -> Outcome + Sync);

/// Yields the outcome of each seed, in the order in which they end.
pub(crate) struct Pool<I> {
    seeds: I,
    job: Job,
    threads: usize,
    timeout: Duration,
    idle: Vec<Sender<u64>>,
    /// The deadline and the worker of each running seed.
    running: BTreeMap<u64, (Instant, Sender<u64>)>,
    report: Sender<(u64, Outcome)>,
    reports: Receiver<(u64, Outcome)>,
}

impl<I> Pool<I> {
    pub(crate) fn new(seeds: I, threads: usize, timeout: Duration, job: Job) -> Self {
        let (report, reports) = mpsc::channel();
        Self {
            seeds,
            job,
            threads: threads.max(1),
            timeout,
            idle: Vec::new(),
            running: BTreeMap::new(),
            report,
            reports,
        }
    }

    fn start(&mut self, seed: u64) {
        let worker = self.idle.pop().unwrap_or_else(|| {
            let (worker, seeds) = mpsc::channel();
            let (job, report) = (self.job, self.report.clone());
            std::thread::spawn(move || seeds.iter().try_for_each(|seed| report.send((seed, job(seed)))));
            worker
        });
        worker.send(seed).expect("an idle worker waits for a seed");
        self.running.insert(seed, (Instant::now() + self.timeout, worker));
    }
}

impl<I: Iterator<Item = u64>> Iterator for Pool<I> {
    type Item = (u64, Outcome);

    fn next(&mut self) -> Option<Self::Item> {
        while self.running.len() < self.threads
            && let Some(seed) = self.seeds.next()
        {
            self.start(seed);
        }
        loop {
            let (deadline, oldest) = self.running.iter().map(|(seed, (at, _))| (*at, *seed)).min()?;
            let left = deadline.saturating_duration_since(Instant::now());
            let Ok((seed, outcome)) = self.reports.recv_timeout(left) else {
                // A thread cannot be stopped. This one is replaced, and ends with the process.
                self.running.remove(&oldest);
                return Some((oldest, Err("does not end".to_owned())));
            };
            if let Some((_, worker)) = self.running.remove(&seed) {
                self.idle.push(worker);
                return Some((seed, outcome));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_seed_has_one_outcome() {
        let job = &|seed| if seed == 3 { Err(String::new()) } else { Ok(seed) };
        let mut outcomes: Vec<_> = Pool::new(0..20, 3, Duration::from_mins(5), job).collect();
        outcomes.sort();
        assert_eq!(outcomes, Vec::from_iter((0..20).map(|seed| (seed, job(seed)))));
    }

    #[test]
    fn a_seed_that_never_ends_does_not_stop_the_next() {
        let job = &|_| loop {
            std::thread::park();
        };
        let outcomes: Vec<_> = Pool::new(0..3, 1, Duration::from_millis(1), job).collect();
        assert_eq!(
            outcomes,
            [0, 1, 2].map(|seed| (seed, Err("does not end".to_owned())))
        );
    }
}
