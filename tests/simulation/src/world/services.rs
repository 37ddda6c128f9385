//! Drives a device's scanner and its fake store, transfer and local discovery.

use std::collections::BTreeSet;

use p2p_sync_core::engine::{Batch, FetchFailure, FetchJob, FoundBy, Input, Write};
use p2p_sync_core::ids::{ContentHash, DeviceId, GroupId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::scanner::{ScanError, ScanReport};

use super::{Work, World};
use crate::services::{InstallTask, Report, ScanDone, ScanTask};

/// The same for the scanner as for the installer.
const PASSES: u64 = 16;
/// After how long what changed while it was read is looked at again, at least and at most, milliseconds.
const RETRY_MS: (u64, u64) = (60, 1_000);

impl World {
    pub(super) fn persist(&mut self, device: usize, batch: Batch) {
        self.see_events(device, &batch);
        self.note_records(device, &batch);
        if batch.writes.iter().any(|write| matches!(write, Write::Event(_))) {
            self.note_rights(device);
            self.note_published(device, &batch);
        }
        let here = &mut self.devices[device];
        here.last_batch = batch.no;
        here.issued(batch.no);
        if batch.writes.contains(&Write::Forget) {
            here.guarded.clear();
        }
        here.store.push(batch);
        let delay = here.dice.between(1, 2 + self.plan.commit_max_ms);
        self.later(device, delay, Work::Commit);
    }

    /// Commits one batch, or all as a group commit does, and says so once.
    pub(super) fn commit(&mut self, device: usize) -> Result<(), String> {
        let all = self.devices[device].dice.percent(30);
        let mut newest = None;
        while let Some(batch) = self.devices[device].store.commit_next() {
            newest = Some(batch.no);
            if !all {
                break;
            }
        }
        match newest {
            Some(no) => {
                self.devices[device].durable_batch = no;
                self.tell(device, Input::Persisted(no))?;
                if let Some((log, size)) = self.devices[device].note_own_log() {
                    self.queue_install(device, InstallTask::OwnLog(log, size));
                }
                self.finish_installs(device);
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Gives the scanner something to do.
    pub(super) fn queue_scan(&mut self, device: usize, task: ScanTask) {
        let here = &mut self.devices[device];
        if here
            .services
            .as_mut()
            .is_some_and(|services| services.scanner.push(task))
        {
            let delay = here.dice.between(1, 300);
            self.later(device, delay, Work::ScanStep);
        }
    }

    /// Lets the scanner go on for a while, and tells what it found.
    pub(super) fn scan_step(&mut self, device: usize) -> Result<(), String> {
        self.send_new_rules(device)?;
        let here = &mut self.devices[device];
        here.set_time(self.time_ms);
        let passes = here.draw_passes(PASSES);
        let Some(services) = here.services.as_mut() else {
            return Ok(());
        };
        services.believe(here.store.durable());
        let done = services.scanner.go_on(passes);
        let (found, is_idle) = (services.take_found(), services.scanner.is_idle());
        if !is_idle {
            let delay = here.dice.between(1, 300);
            self.later(device, delay, Work::ScanStep);
        }
        for report in found {
            self.report(device, report);
        }
        for ScanDone { task, report } in done {
            self.scanned(device, task, report);
        }
        Ok(())
    }

    /// The scanner is done with something.
    fn scanned(&mut self, device: usize, task: ScanTask, report: Result<ScanReport, ScanError>) {
        let retry = match report {
            Ok(report) => report.retry,
            Err(_) => return self.report(device, Input::ScanFailed),
        };
        let wait = self.devices[device].dice.between(RETRY_MS.0, RETRY_MS.1);
        match task {
            ScanTask::LookFor(no, _) if retry.is_empty() => return self.report(device, Input::Looked(no)),
            ScanTask::LookFor(no, _) => return self.later(device, wait, Work::LookFor(no, retry)),
            ScanTask::Full(no) => self.report(device, Input::ScanFinished(no)),
            ScanTask::Look(..) | ScanTask::Rules(_) => {}
        }
        if !retry.is_empty() {
            self.later(device, wait, Work::Look(retry, FoundBy::Look));
        }
    }

    /// Sends what the scanner found, which reaches the engine in order but later than it was seen.
    pub(super) fn report(&mut self, device: usize, report: impl Into<Report>) {
        let delay = self.devices[device].dice.below(1 + self.plan.report_delay_max_ms);
        self.devices[device].reports.push_back(report.into());
        self.later(device, delay, Work::Report);
    }

    pub(super) fn next_report(&mut self, device: usize) -> Result<(), String> {
        match self.devices[device].reports.pop_front() {
            Some(Report::Sightings(sightings)) => {
                self.trace
                    .line(format_args!("{:>8} {device} < {sightings:?}", self.time_ms));
                self.give(device, Input::Sightings(sightings));
                self.drain(device)
            }
            Some(Report::Input(input)) => {
                let mut input = *input;
                if let Input::LocalChanges(changes, _) = &mut input {
                    let loses = &mut self.devices[device].loses;
                    changes
                        .retain(|change| loses.extract_if(.., |path| *path == change.path).next().is_none());
                }
                let finished = matches!(input, Input::ScanFinished(_));
                let Input::LocalChanges(changes, _) = &input else {
                    self.tell(device, input)?;
                    if finished {
                        self.see_what_is_held(device);
                        // All was looked at; the daemon knows that of smaller looks, too.
                        let here = &self.devices[device];
                        let still = here.told_unfinished.intersection(&here.half_copied);
                        self.tell_unfinished(device, still.cloned().collect())?;
                    }
                    return Ok(());
                };
                let here = &mut self.devices[device];
                let now = here.unfinished_after(changes);
                let all = now.union(&here.told_unfinished).cloned().collect();
                self.tell_unfinished(device, all)?;
                self.tell(device, input)?;
                self.tell_unfinished(device, now)
            }
            None => Ok(()),
        }
    }

    fn tell_unfinished(&mut self, device: usize, paths: BTreeSet<RelPath>) -> Result<(), String> {
        let here = &mut self.devices[device];
        if here.told_unfinished == paths {
            return Ok(());
        }
        here.told_unfinished.clone_from(&paths);
        self.tell(device, Input::Unfinished(paths))
    }

    /// Gets a content from this device's own files, else from the first named peer that is connected and holds it.
    pub(super) fn fetch(&mut self, device: usize, job: FetchJob) -> Result<(), String> {
        let failed = |reason| Input::FetchFailed {
            content: job.content,
            reason,
        };
        if self.devices[device].cancelled.remove(&job.content) {
            return self.tell(device, failed(FetchFailure::NoSource));
        }
        if self.devices[device].dice.percent(self.plan.bad_fetches) {
            return self.tell(
                device,
                failed(FetchFailure::Disk("No space left on device".to_owned())),
            );
        }
        let Some(bytes) = self.obtain(device, &job.content, &job.from) else {
            self.look_at_stale(device, &job);
            return self.tell(device, failed(FetchFailure::NoSource));
        };
        self.devices[device].set_time(self.time_ms);
        self.devices[device].disk.fetched(bytes);
        self.tell(device, Input::Fetched(vec![job.content]))
    }

    /// Scans the files that should have had a content, as the daemon's fetcher has it done.
    fn look_at_stale(&mut self, device: usize, job: &FetchJob) {
        let rows = self.devices[device].store.durable().installed.iter();
        let stale = rows.filter(|(_, row)| row.entry.node.content() == Some(job.content));
        let stale: Vec<RelPath> = stale.map(|(path, _)| path.clone()).collect();
        if !stale.is_empty() {
            self.later(device, 25, Work::Look(stale, FoundBy::Look));
        }
    }

    /// Reads a content from the disk of the device or of one of these peers; `None` if no reachable disk has it now.
    pub(super) fn obtain(&self, device: usize, content: &ContentHash, from: &[DeviceId]) -> Option<Vec<u8>> {
        if let Some(own) = self.devices[device].disk.bytes_of(content) {
            return Some(own);
        }
        let asker = self.devices[device].id;
        let peers = from.iter().filter_map(|id| self.index_of(id));
        let willing = peers.filter(|peer| {
            self.links.are_connected(device, *peer)
                && self.devices[*peer].members.contains(&asker)
                && !self.keeps_private(*peer, content)
        });
        let mut offers = willing.filter_map(|peer| self.devices[peer].disk.bytes_of(content));
        offers.next().or_else(|| self.vault_content(device, content))
    }

    /// Tells the local network; each device hears it in its own time, and whoever is new hears of the others.
    pub(super) fn announce(&mut self, device: usize, group: Option<GroupId>) {
        self.devices[device].announced = Some(group);
        for other in 0..self.devices.len() {
            if other != device {
                let delay = self.links.dice(device, other).between(1, 2_000);
                self.later(other, delay, Work::LanPeer(device));
                if group.is_none() && self.devices[other].announced.is_some() {
                    self.later(device, delay, Work::LanPeer(other));
                }
            }
        }
    }

    pub(super) fn lan_peer(&mut self, device: usize, other: usize) -> Result<(), String> {
        if !self.plan.trust_lan || !self.links.hears(other, device) {
            return Ok(());
        }
        let there = &self.devices[other];
        let id = there.id;
        match there.announced {
            Some(group) if there.engine.is_some() => self.tell(device, Input::LanPeer { device: id, group }),
            _ => Ok(()),
        }
    }
}
