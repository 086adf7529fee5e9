//! One core's end of the mesh: its lanes to and from every other core.

use super::lane::{LaneIn, LaneOut, lane};
use super::wake::CoreWaker;
use nacre_shards::key::Core;
use std::sync::Arc;

/// How many messages each lane holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LaneSizes {
    pub requests_max: usize,
    pub replies_max: usize,
}

/// A message from another core.
#[derive(Debug, PartialEq, Eq)]
pub enum MeshMessage<A, T> {
    /// A request. The sender limits its number; once in the lane it is never lost.
    CoreRequest(A),
    /// An answer or a change. Must arrive: its place was reserved.
    CoreReply(T),
}

/// The lanes between this core and one other.
struct Pair<A, T> {
    requests_out: LaneIn<A>,
    replies_out: LaneIn<T>,
    requests_in: LaneOut<A>,
    replies_in: LaneOut<T>,
    core_waker: Arc<CoreWaker>,
    /// True if messages were sent since the other core was last woken.
    written: bool,
}

/// One core's end of the mesh. Moves to its core's thread and stays there.
pub struct Port<A, T> {
    core: Core,
    core_waker: Arc<CoreWaker>,
    /// By core; `None` for this core, which calls its own shard directly.
    pairs: Vec<Option<Pair<A, T>>>,
    /// The core whose messages are taken first in the next round.
    first: usize,
}

/// The ports of all cores, in order. `core_wakers[i]` wakes core `i`.
pub fn ports<A, T>(core_wakers: &[Arc<CoreWaker>], sizes: LaneSizes) -> Vec<Port<A, T>> {
    let cores = core_wakers.len();
    assert!(cores > 0 && cores <= usize::from(u16::MAX));
    let mut ends: Vec<Vec<Ends<A, T>>> = Vec::with_capacity(cores);
    for from in 0..cores {
        let lanes = |to| (to != from).then(|| (lane(sizes.requests_max), lane(sizes.replies_max)));
        ends.push((0..cores).map(|to| Ends::new(lanes(to))).collect());
    }
    let mut ports = Vec::with_capacity(cores);
    for core in 0..cores {
        let mut pairs = Vec::with_capacity(cores);
        for other in 0..cores {
            let (outward, inward) =
                (ends[core][other].inlets.take(), ends[other][core].outlets.take());
            pairs.push(outward.zip(inward).map(
                |((requests_out, replies_out), (requests_in, replies_in))| {
                    let core_waker = core_wakers[other].clone();
                    Pair {
                        requests_out,
                        replies_out,
                        requests_in,
                        replies_in,
                        core_waker,
                        written: false,
                    }
                },
            ));
        }
        let core_waker = core_wakers[core].clone();
        ports.push(Port { core: Core(core as u16), core_waker, pairs, first: 0 });
    }
    ports
}

/// Both ends of one direction, while the mesh is being built.
struct Ends<A, T> {
    inlets: Option<(LaneIn<A>, LaneIn<T>)>,
    outlets: Option<(LaneOut<A>, LaneOut<T>)>,
}

type Lane<M> = (LaneIn<M>, LaneOut<M>);

impl<A, T> Ends<A, T> {
    fn new(lanes: Option<(Lane<A>, Lane<T>)>) -> Self {
        let Some(((requests_in, requests_out), (replies_in, replies_out))) = lanes else {
            return Self { inlets: None, outlets: None };
        };
        Self { inlets: Some((requests_in, replies_in)), outlets: Some((requests_out, replies_out)) }
    }
}

impl<A, T> Port<A, T> {
    /// The core of this port.
    pub fn core(&self) -> Core {
        self.core
    }

    /// The number of cores.
    pub fn cores(&self) -> usize {
        self.pairs.len()
    }

    /// Wakes this core.
    pub fn core_waker(&self) -> &Arc<CoreWaker> {
        &self.core_waker
    }

    /// Sends a request; returns it if the lane is full. Panics if `to` is this core or does not
    /// exist, because such a message would never be answered.
    ///
    /// [`Self::wake_written`] wakes the other core, once for all messages sent before it.
    pub fn send_request(&mut self, to: Core, core_request: A) -> Result<(), A> {
        let pair = self.pair(to);
        pair.requests_out.put(core_request)?;
        pair.written = true;
        Ok(())
    }

    /// Sends a reply, like [`Self::send_request`].
    pub fn send_reply(&mut self, to: Core, core_reply: T) -> Result<(), T> {
        let pair = self.pair(to);
        pair.replies_out.put(core_reply)?;
        pair.written = true;
        Ok(())
    }

    /// The number of requests that can be sent now.
    #[cfg(test)]
    pub fn request_room(&mut self, to: Core) -> usize {
        self.pair(to).requests_out.room()
    }

    /// The number of replies that can be sent now.
    pub fn reply_room(&mut self, to: Core) -> usize {
        self.pair(to).replies_out.room()
    }

    /// Takes up to `budget` messages, starting with another core each time; from one core replies
    /// before requests, each in the order sent. Returns the number taken.
    pub fn drain(&mut self, budget: usize, mut take: impl FnMut(Core, MeshMessage<A, T>)) -> usize {
        let cores = self.pairs.len();
        // An equal share for each core, so that a busy one does not delay the others.
        let share = budget.div_ceil(cores.saturating_sub(1).max(1));
        let mut taken = 0;
        for offset in 0..cores {
            let from = (self.first + offset) % cores;
            let Some(pair) = &self.pairs[from] else { continue };
            let most = share.min(budget - taken);
            let mut here = 0;
            while here < most {
                let message = match pair.replies_in.take() {
                    Some(core_reply) => MeshMessage::CoreReply(core_reply),
                    None => match pair.requests_in.take() {
                        Some(core_request) => MeshMessage::CoreRequest(core_request),
                        None => break,
                    },
                };
                take(Core(from as u16), message);
                here += 1;
            }
            taken += here;
        }
        self.first = (self.first + 1) % cores;
        taken
    }

    /// True if no message waits. Before a sleep, call it only after [`CoreWaker::announce_sleep`].
    pub fn is_idle(&self) -> bool {
        self.pairs
            .iter()
            .flatten()
            .all(|pair| pair.replies_in.is_empty() && pair.requests_in.is_empty())
    }

    /// Wakes the sleeping cores to which messages were sent. Call it once at the end of a turn;
    /// without it a message waits until its receiver wakes for another reason.
    pub fn wake_written(&mut self) {
        for pair in self.pairs.iter_mut().flatten() {
            if std::mem::take(&mut pair.written) {
                pair.core_waker.wake_if_asleep();
            }
        }
    }

    fn pair(&mut self, to: Core) -> &mut Pair<A, T> {
        self.pairs[usize::from(to.0)].as_mut().expect("a core does not write to itself")
    }
}

#[cfg(test)]
mod tests;
