//! A test device: a folder, the real provider and fetcher, and a stand-in for the engine.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use p2p_sync_core::engine::{FetchFailure, FetchJob};
use p2p_sync_core::ids::{ContentHash, DeviceId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_transfer::{FetchEvent, FetchHandle, FetchTiming, Fetcher, Provider, TransferStats};
use p2p_sync_folder::free_space::Reserve;
use p2p_sync_sim::rng::Rng;
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;

use crate::index::{Index, Known, lock};
use crate::net::{Net, Opener};
use crate::version::Version;

/// The file that all are to have.
const FILE: &str = "disk.img";
/// How often a content that nobody had is asked for again.
const RETRY: Duration = Duration::from_millis(50);

/// What the course has a device do.
#[derive(Debug)]
pub(crate) enum Order {
    /// Starts the daemon.
    Start,
    /// Ends it, at once or in order.
    Stop { is_kill: bool },
    /// Sets the timeouts of the next start, and stops the daemon if its own differ.
    Retime(FetchTiming),
    /// Another version is published: it is written into the file, or put in its place.
    Save { version: Arc<Version>, in_place: bool },
    /// A program writes to the file, if it is not the newest version.
    Scribble,
    /// What is kept of old versions, and the file if it is not the newest one, are removed.
    Vanish,
}

/// How a device is.
#[derive(Debug, Clone)]
pub(crate) struct Traits {
    pub(crate) timing: FetchTiming,
    pub(crate) interval: Duration,
    /// Bytes that it sends in a second.
    pub(crate) rate: u64,
    pub(crate) lies: bool,
    /// Whether replaced versions are kept.
    pub(crate) keeps: bool,
}

#[derive(Debug)]
pub(crate) struct Device {
    id: DeviceId,
    dir: TempDir,
    known: Arc<Mutex<Known>>,
    net: Arc<Net>,
    rng: Rng,
    traits: Traits,
    run: Option<Run>,
    runs: u64,
    /// Versions that were wanted, whose temporary files are dropped once another is installed.
    wanted: BTreeSet<ContentHash>,
    pub(crate) sent: u64,
}

/// The daemon while it runs.
#[derive(Debug)]
struct Run {
    fetcher: FetchHandle,
    task: JoinHandle<()>,
    events: mpsc::Receiver<FetchEvent>,
    stale: mpsc::UnboundedReceiver<RelPath>,
    unused: mpsc::Receiver<()>,
    is_alive: Arc<AtomicBool>,
    stats: Arc<TransferStats>,
    /// Who was connected, and in which run of theirs.
    connected: BTreeMap<DeviceId, u64>,
    fetching: BTreeSet<ContentHash>,
    /// Nobody had the newest version.
    is_parked: bool,
}

impl Device {
    pub(crate) fn new(id: DeviceId, net: &Arc<Net>, rng: Rng, traits: Traits) -> Result<Self> {
        let dir = TempDir::new()?;
        fs::create_dir(dir.path().join(".p2p-sync"))?;
        Ok(Self {
            id,
            dir,
            known: Arc::default(),
            net: Arc::clone(net),
            rng,
            traits,
            run: None,
            runs: 0,
            wanted: BTreeSet::new(),
            sent: 0,
        })
    }

    /// Does what it is ordered to, and gets what is published, until there are no more orders.
    pub(crate) async fn live(mut self, mut orders: mpsc::UnboundedReceiver<Order>) -> Result<Self> {
        let mut news = self.net.news();
        let mut retries = tokio::time::interval(RETRY);
        retries.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            self.want();
            let is_parked = self.run.as_ref().is_some_and(|run| run.is_parked);
            tokio::select! {
                order = orders.recv() => match order {
                    Some(order) => self.obey(order).await?,
                    None => break,
                },
                event = next_event(&mut self.run) => self.handle(event)?,
                _ = news.changed() => self.notice(),
                _ = retries.tick(), if is_parked => {
                    if let Some(run) = &mut self.run {
                        run.is_parked = false;
                    }
                }
            }
        }
        self.stop(false).await?;
        self.check_end()?;
        Ok(self)
    }

    async fn obey(&mut self, order: Order) -> Result<()> {
        match order {
            Order::Start if self.run.is_none() => self.start()?,
            Order::Stop { is_kill } => self.stop(is_kill).await?,
            Order::Retime(timing) if timing.stall != self.traits.timing.stall => {
                self.stop(false).await?;
                self.traits.timing = timing;
            }
            Order::Save { version, in_place } => {
                if self.run.is_none() {
                    self.start()?;
                }
                self.save(&version, in_place)?;
                self.net.publish(self.id, &version);
            }
            Order::Scribble if !self.is_done() && self.path(FILE).exists() => {
                let file = fs::File::options().write(true).open(self.path(FILE))?;
                let at = self.rng.below(file.metadata()?.len().max(1));
                file.write_all_at(&self.rng.bytes32(), at)?;
            }
            Order::Vanish => {
                let kept = std::mem::take(&mut lock(&self.known).kept);
                for path in kept.keys() {
                    fs::remove_file(self.path(&path.to_string()))?;
                }
                if !self.is_done() && self.path(FILE).exists() {
                    fs::remove_file(self.path(FILE))?;
                }
            }
            Order::Start | Order::Retime(_) | Order::Scribble => {}
        }
        Ok(())
    }

    fn start(&mut self) -> Result<()> {
        self.runs += 1;
        let (index, unused) = Index::new(Arc::clone(&self.known));
        let stats = Arc::<TransferStats>::default();
        let (told, stale) = mpsc::unbounded_channel();
        let on_stale = Arc::new(move |path| told.send(path).unwrap_or_default());
        let provider = Provider::new(self.dir.path(), index.clone(), on_stale, Arc::clone(&stats))?;
        let is_alive = Arc::new(AtomicBool::new(true));
        let opener = Opener {
            net: Arc::clone(&self.net),
            device: self.id,
            is_alive: Arc::clone(&is_alive),
        };
        let (sender, events) = mpsc::channel(8);
        let (fetcher, handle) = Fetcher::new(
            self.dir.path(),
            Reserve::Bytes(0),
            index,
            Arc::new(opener),
            sender,
            Arc::clone(&stats),
            self.traits.timing,
        )?;
        let fetcher = fetcher.with_device(self.id).with_interval(self.traits.interval);
        self.run = Some(Run {
            fetcher: handle,
            task: tokio::spawn(fetcher.run()),
            events,
            stale,
            unused,
            is_alive,
            stats,
            connected: BTreeMap::new(),
            fetching: BTreeSet::new(),
            is_parked: false,
        });
        self.net
            .connect(self.id, self.runs, provider, self.traits.rate, self.traits.lies);
        if let Some((content, _)) = self.installed() {
            self.net.tell(self.id, content);
        }
        Ok(())
    }

    /// Returns once nothing of the daemon is left, neither a task nor a thread.
    async fn stop(&mut self, is_kill: bool) -> Result<()> {
        let Some(mut run) = self.run.take() else {
            return Ok(());
        };
        if is_kill {
            run.task.abort();
        }
        run.is_alive.store(false, Ordering::Relaxed);
        self.net.disconnect(self.id);
        self.sent += run.stats.bytes_out();
        drop((run.fetcher, run.events, run.stale));
        ensure!(run.unused.recv().await.is_none());
        match run.task.await {
            Err(e) if e.is_panic() => bail!("The fetcher panicked"),
            _ => Ok(()),
        }
    }

    /// Notices who came and who went.
    fn notice(&mut self) {
        let (now, _) = self.net.connected();
        let now: BTreeMap<DeviceId, u64> = now.iter().map(|(device, port)| (*device, port.run)).collect();
        if let Some(run) = &mut self.run {
            let gone = run
                .connected
                .iter()
                .filter(|(device, it)| now.get(device) != Some(it));
            gone.for_each(|(device, _)| run.fetcher.peer_gone(*device));
            let came = now
                .iter()
                .filter(|(device, it)| run.connected.get(device) != Some(it));
            let came = came.filter(|(device, _)| **device != self.id);
            came.for_each(|(device, _)| run.fetcher.peer_came(*device));
            run.is_parked = false;
            run.connected = now;
        }
    }

    /// Fetches the newest version, unless that is under way.
    fn want(&mut self) {
        let installed = self.installed();
        let Some(run) = &mut self.run else { return };
        let Some(latest) = self.net.latest() else { return };
        let content = latest.content();
        let is_here = installed.is_some_and(|(it, _)| it == content);
        if is_here || run.is_parked || run.fetching.contains(&content) {
            return;
        }
        let (ports, author) = self.net.connected();
        let others = ports.iter().filter(|(device, _)| **device != self.id);
        let mut from: Vec<(bool, bool, DeviceId)> = others
            .map(|(device, port)| (Some(*device) != author, port.has != Some(content), *device))
            .collect();
        from.sort_unstable();
        let sure = from
            .iter()
            .filter(|(is_other, lacks, _)| !is_other || !lacks)
            .count();
        let overtaken = run.fetching.iter().copied().next_back();
        self.wanted.insert(content);
        run.fetching.insert(content);
        run.fetcher.fetch(vec![FetchJob {
            content,
            size: latest.size(),
            from: from.into_iter().map(|(.., device)| device).collect(),
            sure,
            bases: overtaken
                .into_iter()
                .chain(installed.map(|(content, _)| content))
                .collect(),
            similar: None,
        }]);
    }

    fn handle(&mut self, event: Event) -> Result<()> {
        let Some(run) = &mut self.run else { return Ok(()) };
        match event {
            Event::Stale(path) | Event::Fetch(FetchEvent::Stale(path)) => self.rescan(&path),
            Event::Fetch(FetchEvent::Fetched(contents)) => {
                for content in contents {
                    self.came(content)?;
                }
                Ok(())
            }
            Event::Fetch(FetchEvent::Failed { content, reason }) => {
                ensure!(run.fetching.remove(&content), "An answer nobody waits for");
                ensure!(reason == FetchFailure::NoSource, "{reason:?}");
                run.is_parked = true;
                Ok(())
            }
            Event::Fetch(FetchEvent::Misbehaved { device, reason }) => {
                let (ports, _) = self.net.connected();
                ensure!(
                    ports.get(&device).is_none_or(|port| port.lied),
                    "An honest device is cut off: {reason}"
                );
                Ok(())
            }
        }
    }

    fn came(&mut self, content: ContentHash) -> Result<()> {
        let run = self.run.as_mut().context("It runs")?;
        ensure!(run.fetching.remove(&content), "An answer nobody waits for");
        let came = self.path(&format!(".p2p-sync/tmp/{}", content.to_hex()));
        let bytes = fs::read(&came).context("What was fetched is not there")?;
        ensure!(
            ContentHash::of(&bytes) == content,
            "Wrong bytes under a content's name"
        );
        let latest = self.net.latest();
        let Some(latest) = latest.filter(|latest| latest.content() == content) else {
            return Ok(fs::remove_file(came)?);
        };
        if self.path(FILE).exists() && self.traits.keeps {
            let kept = format!("kept-{}", self.rng.bits());
            fs::rename(self.path(FILE), self.path(&kept))?;
            if let Some((old, _)) = self.installed() {
                lock(&self.known).kept.insert(RelPath::parse(kept)?, old);
            }
        }
        fs::rename(came, self.path(FILE))?;
        self.record(&latest)?;
        self.net.tell(self.id, content);
        Ok(())
    }

    /// Puts a version into the folder, and says nothing of it.
    pub(crate) fn save(&self, version: &Arc<Version>, in_place: bool) -> Result<()> {
        let path = self.path(FILE);
        if in_place && path.exists() {
            let file = fs::File::options().write(true).open(path)?;
            file.write_all_at(&version.bytes, 0)?;
            file.set_len(version.size())?;
        } else {
            fs::write(self.path("new"), &version.bytes)?;
            fs::rename(self.path("new"), path)?;
        }
        lock(&self.known)
            .manifests
            .insert(version.content(), version.manifest.clone());
        self.record(version)
    }

    fn record(&self, version: &Version) -> Result<()> {
        let installed = (version.content(), version.size());
        lock(&self.known).files.insert(RelPath::parse(FILE)?, installed);
        Ok(())
    }

    /// Forgets a file that is not what it should be, as if the change was published and overruled.
    fn rescan(&mut self, path: &RelPath) -> Result<()> {
        let bytes = fs::read(self.path(&path.to_string())).unwrap_or_default();
        let mut known = lock(&self.known);
        let content = known.files.get(path).map(|(content, _)| *content);
        if content.is_some_and(|content| content != ContentHash::of(&bytes)) {
            ensure!(
                self.net.latest().map(|latest| latest.content()) != content,
                "The newest version is another one"
            );
            known.files.remove(path);
        }
        Ok(())
    }

    fn installed(&self) -> Option<(ContentHash, u64)> {
        lock(&self.known).files.values().next().copied()
    }

    fn is_done(&self) -> bool {
        let installed = self.installed().map(|(content, _)| content);
        installed.is_some() && installed == self.net.latest().map(|latest| latest.content())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Drops what the engine would, then looks whether anything is left.
    fn check_end(&self) -> Result<()> {
        let latest = self.net.latest().context("Something was published")?;
        let bytes = fs::read(self.path(FILE))?;
        ensure!(bytes == latest.bytes, "The file has wrong bytes at the end");
        let tmp = self.path(".p2p-sync/tmp");
        let mut known = lock(&self.known);
        for content in self.wanted.iter().filter(|it| **it != latest.content()) {
            known.partials.remove(content);
            for kind in ["", ".part"] {
                let _ = fs::remove_file(tmp.join(content.to_hex() + kind));
            }
        }
        let left = fs::read_dir(tmp)?.collect::<Result<Vec<_>, _>>()?;
        ensure!(left.is_empty(), "Temporary files stay behind: {left:?}");
        ensure!(known.partials.is_empty(), "A record of a part stays behind");
        Ok(())
    }
}

#[derive(Debug)]
enum Event {
    Fetch(FetchEvent),
    Stale(RelPath),
}

async fn next_event(run: &mut Option<Run>) -> Event {
    let Some(run) = run else {
        return std::future::pending().await;
    };
    tokio::select! {
        Some(event) = run.events.recv() => Event::Fetch(event),
        Some(path) = run.stale.recv() => Event::Stale(path),
        else => std::future::pending().await,
    }
}
