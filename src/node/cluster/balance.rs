//! Balances clients across nodes: after a rolling restart, the node that started last has none.
//! Each node decides only for its own clients.

use std::collections::VecDeque;

/// Percentage of its clients that a node redirects per second.
const PERCENT_PER_SECOND: u64 = 1;

/// Maximum redirects per second, so that a large node cannot overwhelm the receiving one.
const PER_SECOND_MAX: u64 = 500;

/// A node redirects only if its client count exceeds the average by more than this percentage.
const TOLERATED_PERCENT: u64 = 10;

/// A node redirects only if its client count exceeds the average by more than this number.
const TOLERATED_CLIENTS: u64 = 10;

/// The time between two calls of [`Rebalancer::next_step`].
pub const ROUND_SECONDS: u64 = 2;

/// Rounds for which an imbalance must last, and after which the effect of redirects is checked.
const WINDOW_ROUNDS: usize = 5;

/// Redirects have an effect if the clients fall by at least this percentage of their number.
const EFFECTIVE_PERCENT: u64 = 25;

/// The first and the longest pause after redirects without effect: 1 and 32 minutes.
const BACKOFF_ROUNDS_MIN: u32 = 30;
const BACKOFF_ROUNDS_MAX: u32 = 32 * BACKOFF_ROUNDS_MIN;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RebalanceStep {
    Wait,
    /// Redirect up to this many clients, and pass the number to [`Rebalancer::record_redirects`].
    Redirect(u64),
    /// Redirects have stopped having an effect. Returned once until they have one again.
    BackOff,
}

/// Decides when a node has too many clients, and whether redirecting them helps.
#[derive(Debug, Default)]
pub struct Rebalancer {
    /// This node's client counts in the latest rounds, as long as it had too many in each.
    overloaded_counts: VecDeque<u64>,
    attempt: Option<Attempt>,
    /// The length of the last pause; 0 if the last attempt had an effect.
    backoff_rounds: u32,
    paused_rounds: u32,
}

/// The redirects of one window.
#[derive(Debug)]
struct Attempt {
    clients_before: u64,
    excess_before: u64,
    redirected: u64,
    rounds: usize,
}

impl Rebalancer {
    /// Decides one round, from the client counts of this node and of those that can take clients.
    pub fn next_step(&mut self, local: u64, others: &[u64]) -> RebalanceStep {
        let (excess, is_overloaded) = compare_with_average(local, others);
        self.overloaded_counts.truncate(WINDOW_ROUNDS - 1);
        match is_overloaded {
            true => self.overloaded_counts.push_front(local),
            false => self.overloaded_counts.clear(),
        }

        if self.conclude_attempt(local, excess) {
            return RebalanceStep::BackOff;
        }
        if self.paused_rounds > 0 {
            self.paused_rounds -= 1;
            return RebalanceStep::Wait;
        }

        // The peers' counts are older than this node's, and so lower while all nodes fill up.
        let lowest = self.overloaded_counts.iter().copied().min().unwrap_or(0);
        let (lasting_excess, is_lasting) = compare_with_average(lowest, others);
        if !is_lasting || self.overloaded_counts.len() < WINDOW_ROUNDS {
            return RebalanceStep::Wait;
        }

        self.attempt.get_or_insert(Attempt {
            clients_before: local,
            excess_before: excess,
            redirected: 0,
            rounds: 0,
        });
        let limit = (local * PERCENT_PER_SECOND * ROUND_SECONDS).div_ceil(100);
        RebalanceStep::Redirect(limit.min(PER_SECOND_MAX * ROUND_SECONDS).min(lasting_excess))
    }

    pub fn record_redirects(&mut self, count: u64) {
        if let Some(attempt) = &mut self.attempt {
            attempt.redirected += count;
        }
    }

    /// At the end of a window, pauses if its redirects had no effect. True for the first pause.
    fn conclude_attempt(&mut self, clients: u64, excess: u64) -> bool {
        self.attempt.iter_mut().for_each(|attempt| attempt.rounds += 1);
        let Some(attempt) = self.attempt.take_if(|it| it.rounds == WINDOW_ROUNDS) else {
            return false;
        };

        // The excess also grows when an empty node joins, and the count when the whole fleet grows.
        let by_count = attempt.clients_before.saturating_sub(clients);
        let moved = attempt.excess_before.saturating_sub(excess).max(by_count);
        if moved * 100 >= attempt.redirected * EFFECTIVE_PERCENT {
            self.backoff_rounds = 0;
            return false;
        }

        let is_first = self.backoff_rounds == 0;
        self.backoff_rounds =
            (self.backoff_rounds * 2).clamp(BACKOFF_ROUNDS_MIN, BACKOFF_ROUNDS_MAX);
        self.paused_rounds = self.backoff_rounds;
        is_first
    }
}

/// Returns by how many clients `local` exceeds the average, and whether that is too many.
fn compare_with_average(local: u64, others: &[u64]) -> (u64, bool) {
    let average = (local + others.iter().sum::<u64>()) / (others.len() as u64 + 1);
    let excess = local.saturating_sub(average);
    (excess, excess > TOLERATED_CLIENTS.max(average * TOLERATED_PERCENT / 100))
}

/// Divides `count` redirects among cores with `clients`, taking from the fullest core first. A core
/// gets at most `per_core_max`.
pub fn divide_among_cores(count: u64, clients: &[u64], per_core_max: u64) -> Vec<u64> {
    let mut shares = vec![0; clients.len()];
    for _ in 0..count {
        let cores =
            (0..clients.len()).filter(|&core| shares[core] < clients[core].min(per_core_max));
        let Some(fullest) = cores.max_by_key(|&core| clients[core] - shares[core]) else { break };
        shares[fullest] += 1;
    }
    shares
}

/// Rounds that an impaired node waits before redirecting clients, so that an election can finish.
const FIRST_PAUSE_ROUNDS: u32 = 4;

const PAUSE_ROUNDS_MAX: u32 = 64;

/// Limits how often a node without a quorum, or with incomplete instance lists, asks clients to
/// move. Those that find no other node return, so the pause doubles unless the client count fell.
#[derive(Debug)]
pub struct RedirectBackoff {
    pause_rounds: u32,
    waited_rounds: u32,
    /// This node's number of clients when it last redirected them.
    clients: Option<u64>,
}

impl Default for RedirectBackoff {
    fn default() -> Self {
        Self { pause_rounds: FIRST_PAUSE_ROUNDS, waited_rounds: 0, clients: None }
    }
}

impl RedirectBackoff {
    pub fn should_redirect(&mut self, clients: u64) -> bool {
        self.waited_rounds = self.waited_rounds.saturating_add(1);
        if self.clients.is_some_and(|before| clients < before) {
            self.pause_rounds = FIRST_PAUSE_ROUNDS / 2;
            self.clients = None;
        }
        if clients == 0 || self.waited_rounds < self.pause_rounds {
            return false;
        }
        self.pause_rounds = (self.pause_rounds * 2).min(PAUSE_ROUNDS_MAX);
        (self.waited_rounds, self.clients) = (0, Some(clients));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirect_pause_doubles_unless_the_client_count_falls() {
        let rounds = |clients: fn(u64) -> u64| {
            let mut backoff = RedirectBackoff::default();
            (1..=200).filter(|round| backoff.should_redirect(clients(*round))).collect::<Vec<_>>()
        };
        assert_eq!(rounds(|_| 50), [4, 12, 28, 60, 124, 188]);
        assert_eq!(rounds(|round| 10u64.saturating_sub(round)), [4, 6, 8]);
        assert_eq!(rounds(|round| u64::from(round == 100)), [100]);
    }

    /// Runs a node with constant client counts, and returns its steps other than waiting.
    fn steps(local: u64, others: &[u64], rounds: u32) -> Vec<(u32, RebalanceStep)> {
        let mut rebalancer = Rebalancer::default();
        let mut steps = Vec::new();
        for round in 1..=rounds {
            let step = rebalancer.next_step(local, others);
            if let RebalanceStep::Redirect(count) = step {
                rebalancer.record_redirects(count);
            }
            steps.extend((step != RebalanceStep::Wait).then_some((round, step)));
        }
        steps
    }

    #[test]
    fn node_redirects_after_a_lasting_imbalance() {
        for (own, others, expected) in [
            (1_000, &[1_000, 0][..], Some(20)),
            (1_000, &[950, 900], None),
            (15, &[0, 0], None),
            (16, &[0, 0], Some(1)),
            (100_000, &[88_000, 90_000], None),
            (110_000, &[80_000, 90_000], Some(1_000)),
            (0, &[500, 0], None),
            (100, &[], None),
        ] {
            let expected =
                Vec::from_iter(expected.map(|count| (5, RebalanceStep::Redirect(count))));
            assert_eq!(steps(own, others, 5), expected, "{own} beside {others:?}");
        }
    }

    #[test]
    fn pause_doubles_while_clients_return_and_is_reported_once() {
        let steps = steps(100, &[0, 0], 5_000);
        let reports = steps.iter().filter(|(_, step)| *step == RebalanceStep::BackOff);
        assert_eq!(Vec::from_iter(reports), [&(10, RebalanceStep::BackOff)]);

        let gaps = steps.windows(2).map(|pair| pair[1].0 - pair[0].0 - 1).filter(|gap| *gap > 0);
        assert_eq!(Vec::from_iter(gaps.take(7)), [30, 60, 120, 240, 480, 960, 960]);
    }

    #[test]
    fn rebalancing_continues_when_an_empty_node_returns() {
        let (mut rebalancer, mut moved) = (Rebalancer::default(), 0);
        for round in 0..20 {
            let others = if round < 7 { &[moved][..] } else { &[moved, 0] };
            match rebalancer.next_step(600 - moved, others) {
                RebalanceStep::Redirect(count) => {
                    rebalancer.record_redirects(count);
                    moved += count;
                }
                step => assert!(round < 4, "{step:?} in round {round}"),
            }
        }
    }

    #[test]
    fn nodes_that_fill_up_evenly_redirect_nothing() {
        for (per_round, delay_rounds) in [(50, 1), (5_000, 1), (5_000, 3)] {
            let mut rebalancer = Rebalancer::default();
            for round in 0..100_u64 {
                let reported = per_round * round.saturating_sub(delay_rounds);
                let step = rebalancer.next_step(per_round * round, &[reported; 2]);
                assert_eq!(step, RebalanceStep::Wait, "round {round}");
            }
        }
    }

    /// A round-robin load balancer returns a third of the redirected clients to their node.
    #[test]
    fn client_counts_converge_behind_a_load_balancer() {
        let mut nodes = [900_u64, 600, 0];
        let mut rebalancers = [(); 3].map(|()| Rebalancer::default());
        let mut redirected = 0;
        for _ in 0..300 {
            for (node, rebalancer) in rebalancers.iter_mut().enumerate() {
                let others = [nodes[(node + 1) % 3], nodes[(node + 2) % 3]];
                let step = rebalancer.next_step(nodes[node], &others);
                let RebalanceStep::Redirect(count) = step else { continue };

                rebalancer.record_redirects(count);
                nodes[node] -= count;
                (redirected..redirected + count).for_each(|next| nodes[next as usize % 3] += 1);
                redirected += count;
            }
        }
        assert!(nodes.iter().all(|clients| *clients <= 550), "{nodes:?}");
        assert!(redirected <= 1_500, "{redirected} redirects");
    }

    #[test]
    fn redirects_go_to_the_cores_that_have_clients() {
        assert_eq!(divide_among_cores(1, &[0, 0, 3, 1], 256), [0, 0, 1, 0]);
        assert_eq!(divide_among_cores(6, &[9, 0, 5, 1], 256), [5, 0, 1, 0]);
        assert_eq!(divide_among_cores(9, &[2, 0, 7], 4), [2, 0, 4]);
    }
}
