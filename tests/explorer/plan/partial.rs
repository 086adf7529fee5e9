//! Test plan operations that are generated only for seeds >= [`super::FIRST_PARTIAL_SEED`].

use super::{Operation, PlanGenerator};
use crate::explorer::action::Action::*;
use crate::explorer::action::Fault::{self, Blocked, BlockedBothWays};
use nacre_testkit::testbed::firewall::{ConnectionAge, ConnectionKind, Rule};

const SHARDS_MAX: usize = 3;
/// The offset of a hardware clock that is set to local time. It exceeds the lifetime of a token.
const WRONG_CLOCK_S: i64 = 8 * 3_600;

impl PlanGenerator {
    pub(super) const NETWORK_FAULT: Operation = ("network fault", Self::add_network_fault);
    pub(super) const WRONG_CLOCK: Operation = ("wrong clock", Self::add_wrong_clock_scenario);

    /// Picks a network fault for the link between `node` and `peer`, or for all links of `node`.
    pub(super) fn pick_partial_fault(&mut self, node: usize, peer: usize) -> Vec<Fault> {
        let rule = self.pick(&[Rule::DROP, Rule::REJECT]);
        let link = rule.from(node).to(peer);
        let scope = self.pick(&[link, link, rule.to(node), rule.from(node)]);
        match self.random_below(14) {
            0 | 1 => vec![BlockedBothWays(link)],
            2 | 3 => vec![BlockedBothWays(rule.to(node))],
            4 | 5 => vec![Blocked(rule.to(node))],
            6 => vec![Blocked(link)],
            7 => vec![Blocked(rule.from(node))],
            8 => vec![Fault::CutDirection(node, peer)],
            9 => vec![Blocked(scope.with_kind(ConnectionKind::CoreLink))],
            10 => vec![Blocked(scope.with_kind(ConnectionKind::Control))],
            // Blocking new connections has no effect until a link breaks, so also cut core links.
            11 => {
                let broken =
                    scope.with_kind(ConnectionKind::CoreLink).with_age(ConnectionAge::Established);
                vec![Blocked(scope.with_age(ConnectionAge::New)), Blocked(broken)]
            }
            12 => vec![Blocked(
                scope.with_age(self.pick(&[ConnectionAge::Established, ConnectionAge::New])),
            )],
            _ => vec![Blocked(rule)],
        }
    }

    fn add_network_fault(&mut self) {
        let nodes = self.shuffled_members();
        let (leader, faults) =
            (self.pick(&nodes[..3]), self.pick_partial_fault(nodes[0], nodes[1]));
        self.push([TransferLeader(leader), Observe(faults)]);
    }

    /// Starts a node with a wrong clock, and corrects the clock while it runs or is stopped.
    fn add_wrong_clock_scenario(&mut self) {
        let (node, members) = (self.pick_member().0, self.members.clone());
        let (stop, shift) = (self.stop(node), self.pick(&[1, 1, -1]) * WRONG_CLOCK_S);
        self.push([stop, ShiftClock(node, shift), self.start(node), AwaitReady(node)]);
        if self.one_in(2) {
            self.push([TransferLeader(node)]);
        }
        self.push([AwaitWrites(members.clone()), SleepMs(2_000)]);
        if self.one_in(2) {
            let stop = self.stop(node);
            self.push([stop, ShiftClock(node, 0), self.start(node)]);
        } else {
            self.push([ShiftClock(node, 0)]);
        }
        self.push([Converge(members), AwaitTokens]);
    }

    /// Gives a node a random number of shards at each start in the test plan.
    pub(super) fn vary_shards(&mut self) {
        for action in std::mem::take(&mut self.actions) {
            if let Start(node, _) = action {
                let shards = 1 + self.random_below(SHARDS_MAX);
                self.push([SetShards(node, shards)]);
            }
            self.push([action]);
        }
    }
}
