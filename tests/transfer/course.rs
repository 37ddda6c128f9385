//! The schedule of one run: generated from a seed, or fault-free.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use p2p_sync_core::ids::{ContentHash, DeviceId};
use p2p_sync_daemon_transfer::FetchTiming;
use p2p_sync_sim::rng::Rng;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::device::{Device, Order, Traits};
use crate::net::Net;
use crate::version::Version;

const MIB: usize = 1 << 20;
/// Far longer than any run takes: one that takes so long hangs.
const PATIENCE: Duration = Duration::from_secs(100);

/// Bytes that are sent between one fault and the next, at most.
const MOST_BETWEEN: u64 = 6 << 20;
/// How long the next one waits for them: perhaps nobody can send anything.
const QUIET: Duration = Duration::from_millis(60);

/// The timeouts of impatient devices, which end the streams that stall. On a busy machine they end healthy ones too, so they
/// count among the faults, and end with them.
const IMPATIENT: FetchTiming = FetchTiming {
    hello: Duration::from_millis(100),
    stall: Duration::from_millis(100),
    retry: PATIENT.retry,
};
/// A fetcher that waits for one of these timeouts fails the run.
const PATIENT: FetchTiming = FetchTiming {
    hello: PATIENCE.saturating_mul(2),
    stall: PATIENCE.saturating_mul(2),
    retry: Duration::from_millis(10),
};

/// Something that happens when so many bytes were sent since what was before it.
#[derive(Debug)]
struct Step {
    after: u64,
    /// Which device; the author is the first.
    device: usize,
    act: Act,
}

#[derive(Debug)]
enum Act {
    Order(Order),
    CutStreams,
    SetBusy(bool),
}

/// The devices of one run.
struct Group {
    net: Arc<Net>,
    ids: Vec<DeviceId>,
    orders: Vec<mpsc::UnboundedSender<Order>>,
    lives: Vec<JoinHandle<Result<Device>>>,
}

impl Group {
    /// The author and so many others, of which some have a version already.
    fn new(net: Arc<Net>, traits: Vec<Traits>, had: Option<&Arc<Version>>, rng: &mut Rng) -> Result<Self> {
        let mut group = Self {
            net,
            ids: Vec::new(),
            orders: Vec::new(),
            lives: Vec::new(),
        };
        for traits in traits {
            let id = DeviceId::new(rng.bytes32());
            let device = Device::new(id, &group.net, Rng::new(rng.bits()), traits)?;
            if let Some(had) = had.filter(|_| rng.percent(60)) {
                device.save(had, false)?;
            }
            let (orders, receiver) = mpsc::unbounded_channel();
            group.ids.push(id);
            group.orders.push(orders);
            group.lives.push(tokio::spawn(device.live(receiver)));
        }
        Ok(group)
    }

    fn order(&self, device: usize, order: Order) {
        // One that failed says why at the end.
        let _ = self.orders[device].send(order);
    }

    async fn take(&self, steps: Vec<Step>) {
        for step in steps {
            let _ = tokio::time::timeout(QUIET, self.net.carry(step.after)).await;
            match step.act {
                Act::Order(order) => self.order(step.device, order),
                Act::CutStreams => self.net.cut(self.ids[step.device]),
                Act::SetBusy(is_busy) => self.net.set_busy(self.ids[step.device], is_busy),
            }
        }
    }

    /// Waits until all devices have a content, then ends them; returns what each has sent.
    async fn finish(self, content: ContentHash) -> Result<Vec<u64>> {
        let mut news = self.net.news();
        loop {
            let (ports, _) = self.net.connected();
            let having = ports.values().filter(|port| port.has == Some(content)).count();
            if having == self.ids.len() || self.lives.iter().any(JoinHandle::is_finished) {
                break;
            }
            let waiting = tokio::time::timeout(PATIENCE, news.changed()).await;
            ensure!(
                waiting.is_ok(),
                "Only {having} of {} have the file",
                self.ids.len()
            );
        }
        drop(self.orders);
        let ending = tokio::time::timeout(PATIENCE, try_join_all(self.lives)).await;
        let ended = ending.context("A task or thread does not end")??;
        ended.into_iter().map(|device| Ok(device?.sent)).collect()
    }
}

/// Runs a course with all kinds of faults.
pub(crate) async fn with_faults(seed: u64) -> Result<()> {
    let mut rng = Rng::new(seed);
    let chunks = if rng.percent(50) {
        rng.between(1, 6)
    } else {
        rng.between(16, 24)
    };
    let size = usize::try_from(chunks)? * MIB - rng.index(MIB);
    let mut versions = vec![Version::noise(size, &mut rng)];
    for _ in 0..rng.between(1, 4) {
        let next = versions[versions.len() - 1].next(&mut rng);
        versions.push(next);
    }
    let had = versions.remove(0);
    let devices = usize::try_from(rng.between(2, 6))?;
    let traits = (0..devices).map(|number| draw_traits(number, &mut rng)).collect();
    let net = Net::new(Rng::new(rng.bits()), true);
    let group = Group::new(Arc::clone(&net), traits, Some(&had), &mut rng)?;
    let last = versions[versions.len() - 1].content();
    group.take(draw_steps(devices, versions, &mut rng)).await;
    net.heal();
    for device in 0..devices {
        group.order(device, Order::Retime(PATIENT));
        group.order(device, Order::Start);
    }
    group.finish(last).await.map(drop)
}

fn draw_traits(number: usize, rng: &mut Rng) -> Traits {
    Traits {
        timing: if rng.percent(30) { IMPATIENT } else { PATIENT },
        interval: Duration::from_millis(200),
        rate: rng.between(10, 200) << 20,
        // Somebody has to have the right bytes.
        lies: number > 0 && rng.percent(20),
        keeps: rng.percent(50),
    }
}

fn draw_steps(devices: usize, versions: Vec<Arc<Version>>, rng: &mut Rng) -> Vec<Step> {
    let mut steps = Vec::new();
    let starts = (1..devices).map(|device| (device, Act::Order(Order::Start)));
    let mut acts: Vec<(usize, Act)> = starts.collect();
    for _ in 0..rng.between(3, 15) {
        let act = match rng.below(9) {
            0 => Act::Order(Order::Stop {
                is_kill: rng.percent(50),
            }),
            1 | 2 => Act::Order(Order::Start),
            3 => Act::CutStreams,
            4 => Act::SetBusy(true),
            5 => Act::SetBusy(false),
            6 | 7 => Act::Order(Order::Scribble),
            _ => Act::Order(Order::Vanish),
        };
        acts.push((rng.index(devices), act));
    }
    for at in (1..acts.len()).rev() {
        acts.swap(at, rng.index(at + 1));
    }
    // Versions are published in order, the first at the beginning.
    let mut at = 0;
    for version in versions {
        let in_place = rng.percent(50);
        acts.insert(at, (0, Act::Order(Order::Save { version, in_place })));
        at = rng.index(acts.len() - at) + at + 1;
    }
    for (device, act) in acts {
        let after = rng.below(MOST_BETWEEN);
        steps.push(Step { after, device, act });
    }
    steps
}

/// Has so many devices get a file at once; returns how many copies of it the author sent.
pub(crate) async fn without_faults(receivers: usize) -> Result<f64> {
    let mut rng = Rng::new(0);
    let version = Version::noise(40 * MIB, &mut rng);
    let traits = Traits {
        timing: FetchTiming::default(),
        interval: Duration::from_secs(1),
        rate: 20 << 20,
        lies: false,
        keeps: false,
    };
    let net = Net::new(Rng::new(rng.bits()), false);
    let group = Group::new(net, vec![traits; receivers + 1], None, &mut rng)?;
    let (content, size) = (version.content(), version.size());
    let in_place = false;
    group.order(0, Order::Save { version, in_place });
    (1..=receivers).for_each(|receiver| group.order(receiver, Order::Start));
    let sent = group.finish(content).await?;
    Ok(sent[0] as f64 / size as f64)
}
