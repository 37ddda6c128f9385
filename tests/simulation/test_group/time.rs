//! Advances the clock from one deadline to the next.

use p2p_sync_core::engine::Input;

use super::TestGroup;

impl TestGroup {
    /// Advances the clock, and runs each device's timers at their deadlines.
    pub(crate) fn pass(&mut self, ms: u64) {
        let end = self.now_ms() + ms;
        let mut deadlines = vec![None; self.devices.len()];
        self.changed = (0..self.devices.len()).collect();
        loop {
            for (index, input) in std::mem::take(&mut self.late) {
                self.tell(index, input);
            }
            for index in std::mem::take(&mut self.changed) {
                let deadline = self.devices[index].engine.poll_timeout();
                deadlines[index] = deadline.map(|(at, _)| (at.as_millis(), index));
            }
            let due = deadlines.iter().flatten().copied();
            let Some((at, index)) = due.min().filter(|(at, _)| *at <= end) else {
                break;
            };
            self.clock.set(self.now_ms().max(at));
            let now = self.now();
            let device = &mut self.devices[index];
            device.engine.handle(Input::Timeout, now, device.store.durable());
            self.drain(index);
            self.settle();
        }
        self.clock.set(end);
    }
}
