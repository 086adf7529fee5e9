//! Commands for the Raft log that no client waits for. The queue is bounded and keeps their order.

use crate::durable::command::Command;
use crate::durable::naming::{Change, Flip, Flips, Named};
use crate::key::Home;
use crate::limits::{FLIPS_PER_COMMAND_MAX, PROPOSALS_PER_DRAIN_MAX, PROPOSALS_WAITING_MAX};
use crate::message::CoreRequest;
use crate::message::effect::Effect;
use crate::message::waiter::{Purpose, Waiter};
use crate::owner::checker::HealthFlip;
use crate::owner::environment::Environment;
use bytes::Bytes;
use std::collections::VecDeque;

#[derive(Debug, Default)]
pub struct Proposals {
    /// Commands that wait for send credit.
    proposals: VecDeque<Bytes>,
}

impl Proposals {
    pub fn proposals_wait(&self) -> bool {
        !self.proposals.is_empty()
    }

    /// Queues a command that no client waits for. False: too many wait already; retry later.
    pub fn propose(&mut self, change: Change<'_>) -> bool {
        let has_room = self.proposals.len() < PROPOSALS_WAITING_MAX;
        if has_room {
            self.proposals.push_back(Command::Naming(change).encode());
        }
        has_room
    }

    /// Proposes health changes. False: none was proposed, since too many commands wait; retry
    /// later.
    pub fn propose_health(&mut self, flips: &[HealthFlip]) -> bool {
        let commands = flips.len().div_ceil(FLIPS_PER_COMMAND_MAX);
        if self.proposals.len() + commands > PROPOSALS_WAITING_MAX {
            return false;
        }
        for some in flips.chunks(FLIPS_PER_COMMAND_MAX) {
            let list = Flip::list(some.iter().map(|flip| Flip {
                service: Named::of(&flip.service),
                ip: &flip.ip,
                port: flip.port,
                healthy: flip.healthy,
                seen: flip.revision,
            }));
            self.propose(Change::SetHealth { flips: Flips::of(&list) });
        }
        true
    }

    /// Sends queued commands while there is credit. True if some have to wait for more.
    pub fn drain_proposals(
        &mut self,
        env: &Environment,
        requests: &mut [usize],
        out: &mut Vec<Effect>,
    ) -> bool {
        let to = env.map.durable();
        let room = &mut requests[usize::from(to.0.0)];
        for _ in 0..self.proposals.len().min(*room).min(PROPOSALS_PER_DRAIN_MAX) {
            let Some(command) = self.proposals.pop_front() else { break };
            *room -= 1;
            let waiter = Waiter::nobody(Home(env.core));
            let core_request = CoreRequest::Propose { waiter, purpose: Purpose::Care, command };
            out.push(Effect::CoreRequest { to, core_request });
        }
        *room == 0 && self.proposals_wait()
    }
}
