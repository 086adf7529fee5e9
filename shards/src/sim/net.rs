//! Messages between cores: bounded queues with delays. Each queue keeps its order; there is no
//! order between queues.

use crate::key::{Core, Map};
use crate::limits::LaneLimits;
use crate::message::{CoreReply, CoreRequest, Message};
use crate::sim::random::Random;
use std::collections::VecDeque;

/// The node and core of a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// Always 0: each node has its own queues.
    pub node: u16,
    pub core: Core,
}

/// A message between cores.
#[derive(Debug)]
pub enum Parcel {
    CoreRequest(CoreRequest),
    CoreReply(CoreReply),
}

impl Parcel {
    /// The message as the receiving shard takes it.
    pub fn message(self, from: Core) -> Message<'static> {
        match self {
            Parcel::CoreRequest(core_request) => Message::CoreRequest { from, core_request },
            Parcel::CoreReply(core_reply) => Message::CoreReply { from, core_reply },
        }
    }

    /// Changes use the same queue as responses, but have a limit of their own.
    fn is_change(&self) -> bool {
        matches!(self, Parcel::CoreReply(core_reply) if !core_reply.is_answer())
    }
}

/// Two queues for each ordered pair of shards: one for requests, one for responses and changes.
#[derive(Debug)]
pub struct Net {
    limits: LaneLimits,
    /// Cores of one node.
    cores: usize,
    /// Grouped by destination, then by source; two queues for each source.
    lanes: Vec<Lane>,
    /// Number of messages sent.
    pub carried: u64,
}

#[derive(Debug, Default)]
struct Lane {
    parcels: VecDeque<(u64, Parcel)>,
    changes: usize,
    last_ms: u64,
}

impl Net {
    pub fn new(map: Map, limits: Option<LaneLimits>) -> Self {
        let limits = limits.unwrap_or(LaneLimits::for_cores(usize::from(map.cores)));
        let cores = usize::from(map.cores);
        let lanes = (0..cores * cores * 2).map(|_| Lane::default()).collect();
        Self { limits, cores, lanes, carried: 0 }
    }

    /// The index of a shard.
    fn number(&self, place: Place) -> usize {
        usize::from(place.node) * self.cores + usize::from(place.core.0)
    }

    /// The queues to a shard.
    fn lanes_to(&self, place: Place) -> &[Lane] {
        &self.lanes[self.number(place) * self.cores * 2..][..self.cores * 2]
    }

    fn at(&self, from: Place, to: Place, requests: bool) -> usize {
        (self.number(to) * self.cores + self.number(from)) * 2 + usize::from(requests)
    }

    /// Sends a message and returns its arrival time. An overflow is an error: the sender must only
    /// send what fits into the queue.
    pub fn send(
        &mut self,
        from: Place,
        to: Place,
        parcel: Parcel,
        arrives_ms: u64,
    ) -> Result<u64, String> {
        let requests = matches!(parcel, Parcel::CoreRequest(_));
        let room = if requests { self.limits.request_lane() } else { self.limits.reply_lane() };
        let at = self.at(from, to, requests);
        let lane = &mut self.lanes[at];
        lane.changes += usize::from(parcel.is_change());
        if lane.parcels.len() >= room || lane.changes > self.limits.changes_max {
            return Err(format!("the lane from {from:?} to {to:?} overflows with {parcel:?}"));
        }
        self.carried += 1;
        lane.last_ms = lane.last_ms.max(arrives_ms);
        lane.parcels.push_back((lane.last_ms, parcel));
        Ok(lane.last_ms)
    }

    /// How many changes fit into the queue to `to`.
    pub fn room_for_changes(&self, from: Place, to: Place) -> usize {
        self.limits.changes_max - self.lanes[self.at(from, to, false)].changes
    }

    /// Takes a message that has arrived at `to`, from a random queue.
    pub fn take(&mut self, to: Place, now_ms: u64, random: &mut Random) -> Option<(Place, Parcel)> {
        let arrived = |lane: &Lane| lane.parcels.front().is_some_and(|parcel| parcel.0 <= now_ms);
        let count = self.lanes_to(to).iter().filter(|lane| arrived(lane)).count();
        if count == 0 {
            return None;
        }
        let chosen = random.below(count as u64) as usize;
        let mut lanes = self.lanes_to(to).iter().enumerate().filter(|(_, lane)| arrived(lane));
        let (at, _) = lanes.nth(chosen)?;
        let start = self.number(to) * self.cores * 2;
        let lane = &mut self.lanes[start + at];
        let (_, parcel) = lane.parcels.pop_front()?;
        lane.changes -= usize::from(parcel.is_change());
        Some((Place { node: to.node, core: Core((at / 2) as u16) }, parcel))
    }

    /// When the next message to `to` arrives.
    pub fn next_ms(&self, to: Place) -> Option<u64> {
        let first = |lane: &Lane| lane.parcels.front().map(|parcel| parcel.0);
        self.lanes_to(to).iter().filter_map(first).min()
    }

    /// Number of messages that have not been taken yet.
    pub fn in_flight(&self) -> usize {
        self.lanes.iter().map(|lane| lane.parcels.len()).sum()
    }
}
