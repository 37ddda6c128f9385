//! Carries the engine's summaries. They are hints, so one that does not fit a queue, or fails, is dropped.

use libp2p::request_response::{Event, Message};
use p2p_sync_core::engine::Summary;
use p2p_sync_core::ids::DeviceId;
use tokio::sync::mpsc;

use super::NetworkService;
use crate::behaviour::MAX_CONNECTIONS;
use crate::identity::{device_of, peer_of};

/// One end of the queues between the network and the event loop. Each summary comes with its sender or recipient.
#[derive(Debug)]
pub struct Summaries {
    pub sender: mpsc::Sender<(DeviceId, Summary)>,
    pub receiver: mpsc::Receiver<(DeviceId, Summary)>,
}

impl Summaries {
    /// Returns two connected ends, with room for one summary per connection.
    pub(super) fn pair() -> (Self, Self) {
        let [(to_one, one), (to_other, other)] = [(); 2].map(|()| mpsc::channel(MAX_CONNECTIONS as usize));
        let end = |sender, receiver| Self { sender, receiver };
        (end(to_other, one), end(to_one, other))
    }
}

impl NetworkService {
    /// Returns the event loop's end of the summary queues. An end that was returned earlier is disconnected.
    pub fn summaries(&mut self) -> Summaries {
        let (own, other) = Summaries::pair();
        self.summaries = own;
        other
    }

    pub(super) fn send_summary(&mut self, to: &DeviceId, summary: Summary) {
        let members = &mut self.swarm.behaviour_mut().members;
        let is_open = |peer: &_| members.is_member(peer) && members.is_open(peer);
        if let Some(peer) = peer_of(to).ok().filter(is_open) {
            members.inner_mut().summaries.send_request(&peer, summary);
        }
    }

    pub(super) fn handle_summary(&mut self, event: Event<Summary, ()>) {
        let Event::Message {
            peer,
            message: Message::Request { request, channel, .. },
            ..
        } = event
        else {
            return;
        };
        let members = &mut self.swarm.behaviour_mut().members;
        if let Some(from) = device_of(&peer).ok().filter(|_| members.is_member(&peer)) {
            let _dropped = self.summaries.sender.try_send((from, request));
        }
        // An error means that the connection is gone.
        let _gone = members.inner_mut().summaries.send_response(channel, ());
    }
}
