//! The sending end, which compresses only while that saves time.

use std::io;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use p2p_sync_platform::clock::thread_time;
use zstd::stream::raw::{self, CParameter, InBuffer, Operation, OutBuffer};

use super::link_speed::LinkSpeed;
use super::{PLAIN, RESET, WINDOW_LOG, ZSTD};
use crate::wire::HEADER_LEN;

/// zstd's default, which rsync uses too.
const LEVEL: i32 = 3;
/// Bytes that are compressed between two looks at the budget; zstd's own block size.
const BLOCK: usize = 128 << 10;
/// Fewer bytes than this are not worth a context.
const MIN_FIRST: usize = 256;
/// The budget of a new stream: enough to fill the link's queues, after which its speed shows.
const INITIAL: Duration = Duration::from_millis(25);
/// The largest budget, which is also the most that is lost when the link or the data changes.
const MAX: Duration = Duration::from_millis(500);
/// The share of the sending time that may be spent on compression that gains nothing.
const TRIAL_SHARE: f64 = 0.02;

/// The CPU time, in nanoseconds, that a stream may spend on compression.
///
/// It earns the link's time that compression has saved, plus [`TRIAL_SHARE`] of the time that it has spent sending. So a slow
/// link always compresses, and a fast link or incompressible data loses only that share.
#[derive(Debug)]
pub(crate) struct Budget(AtomicI64, Mutex<LinkSpeed>);

impl Default for Budget {
    fn default() -> Self {
        Self(AtomicI64::new(nanos(INITIAL)), Mutex::default())
    }
}

fn nanos(time: Duration) -> i64 {
    i64::try_from(time.as_nanos()).unwrap_or(i64::MAX)
}

impl Budget {
    pub(super) fn has_credit(&self) -> bool {
        self.0.load(Ordering::Relaxed) > 0
    }

    pub(super) fn spend(&self, time: Duration) {
        self.0.fetch_sub(nanos(time), Ordering::Relaxed);
    }

    /// Records that `plain` bytes were sent as `wire` bytes in this time.
    pub(crate) fn earn(&self, plain: usize, wire: usize, time: Duration) {
        let saved = plain.saturating_sub(wire) as f64 / wire.max(1) as f64;
        let on_link = (self.1.lock().unwrap_or_else(PoisonError::into_inner)).record(wire, time);
        let earned = nanos((on_link.mul_f64(saved) + time.mul_f64(TRIAL_SHARE)).min(MAX));
        let credit = self.0.fetch_add(earned, Ordering::Relaxed) + earned;
        self.0.fetch_sub((credit - nanos(MAX)).max(0), Ordering::Relaxed);
    }
}

/// Answers in their wire form: `head`, followed by the input from `plain_from` on.
#[derive(Debug, Default)]
pub(crate) struct Encoded {
    pub(crate) head: Vec<u8>,
    pub(crate) plain_from: usize,
}

/// Frames the answers of one stream. Runs on blocking threads.
#[derive(Default)]
pub(crate) struct Encoder {
    context: Option<raw::Encoder<'static>>,
}

impl Encoder {
    /// Compresses as much of `input` as the budget allows. The rest is not copied.
    pub(crate) fn encode(&mut self, input: &[u8], budget: &Budget) -> io::Result<Encoded> {
        let mut encoded = Encoded::default();
        let is_worthwhile = self.context.is_some() || input.len() >= MIN_FIRST;
        for block in input.chunks(BLOCK) {
            if !is_worthwhile || !budget.has_credit() {
                encoded
                    .head
                    .extend(header(PLAIN, input.len() - encoded.plain_from)?);
                break;
            }
            // Wall-clock time would charge the stream for a busy machine.
            let began = thread_time();
            self.compress(block, &mut encoded.head)?;
            budget.spend(thread_time().saturating_sub(began));
            encoded.plain_from += block.len();
        }
        Ok(encoded)
    }

    /// Frees the context of an idle stream; returns the block that tells the other end, if there was a context.
    pub(crate) fn reset(&mut self) -> Option<[u8; HEADER_LEN]> {
        self.context.take().map(|_| [RESET, 0, 0, 0, 0])
    }

    fn compress(&mut self, block: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        let context = match &mut self.context {
            Some(context) => context,
            none => {
                let mut context = raw::Encoder::new(LEVEL)?;
                context.set_parameter(CParameter::WindowLog(WINDOW_LOG))?;
                none.insert(context)
            }
        };
        let start = out.len() + HEADER_LEN;
        out.resize(start, 0);
        let mut input = InBuffer::around(block);
        loop {
            out.reserve(zstd::zstd_safe::compress_bound(block.len()));
            let end = out.len();
            let mut output = OutBuffer::around_pos(&mut *out, end);
            if input.pos() < block.len() {
                context.run(&mut input, &mut output)?;
            }
            if input.pos() == block.len() && context.flush(&mut output)? == 0 {
                break;
            }
        }
        let header = header(ZSTD, out.len() - start)?;
        out[start - HEADER_LEN..start].copy_from_slice(&header);
        Ok(())
    }
}

fn header(kind: u8, len: usize) -> io::Result<[u8; HEADER_LEN]> {
    let [a, b, c, d] = u32::try_from(len).map_err(io::Error::other)?.to_le_bytes();
    Ok([kind, a, b, c, d])
}
