//! The node's lifecycle phase, and the time and output buffers passed to every `HomeState` handler.

use crate::message::CoreRequest;
use crate::message::effect::{Effect, Effects};
use crate::message::result::CallResult;
use crate::time::Now;
use std::collections::VecDeque;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Starting,
    Serving,
    /// The node is shutting down: disconnects no longer change service lists; pushes stop.
    Stopping,
}

/// The current time and the output buffers of one call into the shard.
pub struct Turn<'a> {
    pub now: Now,
    /// Monotonic time (`tick_ms`), minus the time for which this process was stalled.
    pub run_time_ms: u64,
    pub effects: &'a mut Effects,
    /// Requests to this core's own `OwnerState`. The shard executes them before it returns.
    pub local: &'a mut VecDeque<CoreRequest>,
}

impl Turn<'_> {
    pub(crate) fn reply(&mut self, ticket: u32, result: CallResult) {
        self.effects.push(Effect::ApiReply { ticket, result });
    }
}
