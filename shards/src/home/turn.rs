//! The arguments of one call of the home side.

use crate::message::CoreRequest;
use crate::message::answer::Answer;
use crate::message::effect::{Effect, Effects};
use crate::time::Now;
use std::collections::VecDeque;

/// The phase of the node's life.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Starting,
    Serving,
    /// Disconnects change no service list, and nothing is pushed.
    Stopping,
}

/// The arguments and output buffers of one call of the shard.
pub struct Turn<'a> {
    pub now: Now,
    /// Time as clients experienced it: `tick_ms` without the gaps in which this process did not
    /// run.
    pub lived_ms: u64,
    pub effects: &'a mut Effects,
    /// Requests to the owner side of this core, carried out before the call returns.
    pub local: &'a mut VecDeque<CoreRequest>,
}

impl Turn<'_> {
    /// Sends the response to a call of the HTTP API.
    pub(crate) fn answer(&mut self, ticket: u32, answer: Answer) {
        self.effects.push(Effect::Answer { ticket, answer });
    }
}
