//! A pool of chunk buffers. Fresh allocations would spend a fifth of the time in page faults.

use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::wire::{HEADER_LEN, MAX_PAYLOAD};

/// Bytes of a buffer: one answer of the greatest length with its header.
pub(super) const BUFFER_LEN: usize = HEADER_LEN + MAX_PAYLOAD;

/// Bytes before a buffer that are not used. Its memory begins at a page, as the chunks of a file do, and AMD's Zen 3 copies at a
/// fraction of its speed to a place that lies 1 to 31 bytes further in its page than the source: the length of a header.
const LEAD: usize = 1024;

/// Buffers that stay while none is in use: enough for what comes now and then.
const KEPT: usize = 2;

/// The unused buffers of all pools of the process, so that idle folders keep none of their own.
static FREE: Mutex<Free> = Mutex::new(Free::EMPTY);

/// Hands out a bounded number of buffers; further requests wait. The bound is per pool, so a folder that hangs starves no other.
#[derive(Debug)]
pub(super) struct BufferPool {
    free: &'static Mutex<Free>,
    permits: Arc<Semaphore>,
}

#[derive(Debug)]
struct Free {
    buffers: Vec<Box<[u8]>>,
    /// How many others are in use.
    used: usize,
}

impl Free {
    const EMPTY: Self = Self {
        buffers: Vec::new(),
        used: 0,
    };
}

impl BufferPool {
    /// Makes a pool of at most `count` buffers; they are allocated when first wanted.
    pub(super) fn new(count: usize) -> Arc<Self> {
        Arc::new(Self {
            free: &FREE,
            permits: Arc::new(Semaphore::new(count)),
        })
    }

    /// Returns a buffer when one is free. It still holds old bytes, perhaps another folder's: send only what was written.
    ///
    /// # Cancel safety
    /// Nothing is lost.
    pub(super) async fn take(&self) -> Buffer {
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        let mut free = self.free.lock().unwrap_or_else(PoisonError::into_inner);
        free.used += 1;
        let reused = free.buffers.pop();
        drop(free);
        Buffer {
            bytes: reused.unwrap_or_else(|| vec![0; LEAD + BUFFER_LEN].into_boxed_slice()),
            end: LEAD,
            free: self.free,
            _permit: permit.ok(),
        }
    }
}

/// A buffer of [`BUFFER_LEN`] bytes, of which the first are in use. Goes back to its pool when dropped.
#[derive(Debug)]
pub(super) struct Buffer {
    bytes: Box<[u8]>,
    /// Where the bytes in use end.
    end: usize,
    free: &'static Mutex<Free>,
    _permit: Option<OwnedSemaphorePermit>,
}

impl Buffer {
    /// Returns the bytes in use.
    pub(super) fn filled(&self) -> &[u8] {
        &self.bytes[LEAD..self.end]
    }

    /// Returns the bytes not in use.
    pub(super) fn spare(&mut self) -> &mut [u8] {
        &mut self.bytes[self.end..]
    }

    /// Returns how many bytes are not in use.
    pub(super) fn room(&self) -> usize {
        self.bytes.len() - self.end
    }

    /// Takes `count` bytes of [`spare`](Self::spare) into use.
    pub(super) fn advance(&mut self, count: usize) {
        self.end = (self.end + count).min(self.bytes.len());
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        let bytes = std::mem::take(&mut self.bytes);
        let mut free = self.free.lock().unwrap_or_else(PoisonError::into_inner);
        free.buffers.push(bytes);
        free.used -= 1;
        if free.used == 0 {
            free.buffers.truncate(KEPT);
            free.buffers.shrink_to_fit();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn buffers_are_used_again_and_few_stay_when_none_is_in_use() {
        // Other tests use the shared list.
        static OWN: Mutex<Free> = Mutex::new(Free::EMPTY);
        let permits = Arc::new(Semaphore::new(8));
        let pool = BufferPool { free: &OWN, permits };
        let free = || pool.free.lock().unwrap().buffers.len();
        let mut used = Vec::new();
        for _ in 0..8 {
            used.push(pool.take().await);
        }
        used.truncate(1);
        assert_eq!(free(), 7);
        used.push(pool.take().await);
        assert_eq!(free(), 6);
        used.clear();
        assert_eq!(free(), KEPT);
    }
}
