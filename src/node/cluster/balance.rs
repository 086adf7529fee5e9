//! Balances the clients' work across nodes: when a node stops, and when it has returned without
//! clients. Each node decides only for its own clients.

use std::collections::VecDeque;

/// The time between two calls of [`Rebalancer::next_step`].
pub const ROUND_SECONDS: u64 = 1;

/// The first round redirects this percentage of the clients, and at most [`FIRST_BATCH_MAX`].
const FIRST_BATCH_PERCENT: u64 = 1;
const FIRST_BATCH_MAX: u64 = 100;

/// Later rounds redirect up to this percentage, while no receiver is [`BUSY_PERCENT`] busy. A moved
/// client registers up to 3 s later, so the receivers need a reserve.
const BATCH_PERCENT_MAX: u64 = 5;
const BUSY_PERCENT: u8 = 50;

/// The work of a node may exceed the average by this percentage, but only so far that no node is
/// left with [`TOLERATED_SHORTFALL_PERCENT`] less than the average.
const TOLERATED_EXCESS_PERCENT: u64 = 10;
const TOLERATED_SHORTFALL_PERCENT: u64 = 20;

/// It may always exceed the average by the work of this many clients.
const TOLERATED_CLIENTS: u64 = 3;

/// A node keeps this many clients, because moving so few gains nothing.
const KEPT_CLIENTS: u64 = 15;

/// Rounds for which an imbalance must last, and after which the effect of redirects is checked.
const WINDOW_ROUNDS: usize = 10;

/// Redirects have an effect if the clients fall by at least this percentage of their number.
const EFFECTIVE_PERCENT: u64 = 25;

/// The first and the longest pause after redirects without effect: 1 and 32 minutes.
const BACKOFF_ROUNDS_MIN: u32 = 60;
const BACKOFF_ROUNDS_MAX: u32 = 32 * BACKOFF_ROUNDS_MIN;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Load {
    pub clients: u64,
    /// The sum of the clients' work.
    pub work: u64,
    pub busy_percent: u8,
}

impl Load {
    pub fn work_per_client(self) -> u64 {
        (self.work / self.clients.max(1)).max(1)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RebalanceStep {
    Wait,
    /// Redirect this batch, and pass the number of its clients to [`Rebalancer::record_redirects`].
    Redirect(Batch),
    /// Redirects have stopped having an effect. Returned once until they have one again.
    BackOff,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Batch {
    /// The work of this many average clients is to move now.
    pub clients: u64,
    /// This node's work above the average. To move more would only shift the imbalance.
    pub work_max: u64,
}

/// Decides when a node has too much work, how fast it sheds it, and whether that helps.
#[derive(Debug, Default)]
pub struct Rebalancer {
    /// The latest rounds, newest first.
    window: VecDeque<Round>,
    /// The clients that the next round may redirect; 0 while the work is even.
    pace: u64,
    attempt: Option<Attempt>,
    /// The length of the last pause; 0 if the last attempt had an effect.
    backoff_rounds: u32,
    paused_rounds: u32,
}

#[derive(Debug, Clone, Copy)]
struct Round {
    local: Load,
    average_work: u64,
}

/// The redirects of one window. Their effect is measured in clients, because a client that returns
/// brings its work back only later.
#[derive(Debug)]
struct Attempt {
    before: ClientCount,
    redirected: u64,
    rounds: usize,
}

#[derive(Debug, Clone, Copy)]
struct ClientCount {
    local: u64,
    /// Negative on a node with few clients that have much work.
    above_average: i64,
}

impl Attempt {
    fn has_effect(&self, now: ClientCount) -> bool {
        // The excess also grows when an empty node joins, and the count when the whole fleet grows.
        let by_count = self.before.local.saturating_sub(now.local);
        let moved = by_count.max((self.before.above_average - now.above_average).max(0) as u64);
        moved * 100 >= self.redirected * EFFECTIVE_PERCENT
    }
}

impl Rebalancer {
    /// Decides one round, from the loads of this node and of the `peers` that can take clients.
    pub fn next_step(&mut self, local: Load, peers: &[Load]) -> RebalanceStep {
        let nodes = peers.len() as u64 + 1;
        let average =
            |of: fn(&Load) -> u64| peers.iter().chain([&local]).map(of).sum::<u64>() / nodes;
        let average_work = average(|it| it.work);
        let above_average = local.clients as i64 - average(|it| it.clients) as i64;
        let count = ClientCount { local: local.clients, above_average };
        self.window.truncate(WINDOW_ROUNDS - 1);
        self.window.push_front(Round { local, average_work });

        if self.conclude_attempt(count) {
            return RebalanceStep::BackOff;
        }
        let excess = self.lasting_excess(local, nodes).filter(|_| self.paused_rounds == 0);
        self.paused_rounds = self.paused_rounds.saturating_sub(1);
        let Some(excess) = excess else {
            self.pace = 0;
            return RebalanceStep::Wait;
        };

        let attempt =
            self.attempt.get_or_insert(Attempt { before: count, redirected: 0, rounds: 0 });
        let is_busy = |it: &Load| it.work < average_work && it.busy_percent >= BUSY_PERCENT;
        let may_speed_up = attempt.has_effect(count) && !peers.iter().any(is_busy);
        let first_batch = (local.clients * FIRST_BATCH_PERCENT).div_ceil(100).min(FIRST_BATCH_MAX);
        self.adjust_pace(first_batch, may_speed_up);

        // Some SDKs leave only after 3 s, so the last rounds take a part of what is left.
        let last_batches = excess.clients.div_ceil(3).max(first_batch).min(excess.clients);
        RebalanceStep::Redirect(Batch { clients: self.pace.min(last_batches), ..excess })
    }

    pub fn record_redirects(&mut self, count: u64) {
        if let Some(attempt) = &mut self.attempt {
            attempt.redirected += count;
        }
    }

    /// What this node has had too much throughout the window.
    ///
    /// The peers' figures are older than its own, and lack the clients that are on their way. So it
    /// compares its lowest work with the highest average.
    fn lasting_excess(&self, local: Load, nodes: u64) -> Option<Batch> {
        let work = self.window.iter().map(|it| it.local.work).min()?;
        let average = self.window.iter().map(|it| it.average_work).max()?;
        let tolerated = (average * TOLERATED_EXCESS_PERCENT)
            .min((average * TOLERATED_SHORTFALL_PERCENT).checked_div(nodes - 1)?)
            / 100;
        let tolerated = tolerated.max(TOLERATED_CLIENTS * local.work_per_client());

        let work_max = work.checked_sub(average)?;
        let clients = work_max.saturating_sub(tolerated).div_ceil(local.work_per_client());
        let clients = clients.min(local.clients.saturating_sub(KEPT_CLIENTS));
        (clients > 0 && self.window.len() == WINDOW_ROUNDS).then_some(Batch { clients, work_max })
    }

    fn adjust_pace(&mut self, first_batch: u64, may_speed_up: bool) {
        let clients = self.window.iter().map(|it| it.local.clients).max().unwrap_or(0);
        let pace = if may_speed_up { (self.pace * 4).div_ceil(3) } else { self.pace * 3 / 4 };
        self.pace = pace.min((clients * BATCH_PERCENT_MAX).div_ceil(100)).max(first_batch);
    }

    /// At the end of a window, pauses if its redirects had no effect. True for the first pause.
    fn conclude_attempt(&mut self, count: ClientCount) -> bool {
        // The window begins with the first redirect, because some clients may not be moved yet.
        self.attempt.take_if(|it| it.redirected == 0);
        self.attempt.iter_mut().for_each(|attempt| attempt.rounds += 1);
        let Some(attempt) = self.attempt.take_if(|it| it.rounds == WINDOW_ROUNDS) else {
            return false;
        };
        if attempt.has_effect(count) {
            self.backoff_rounds = 0;
            return false;
        }

        let is_first = self.backoff_rounds == 0;
        self.backoff_rounds =
            (self.backoff_rounds * 2).clamp(BACKOFF_ROUNDS_MIN, BACKOFF_ROUNDS_MAX);
        (self.paused_rounds, self.pace) = (self.backoff_rounds, 0);
        is_first
    }
}

/// Divides `work` among `peers`, so that those with the least work end up with the same.
pub fn divide_among_peers(work: u64, peers: &[Load]) -> Vec<u64> {
    let mut levels: Vec<u64> = peers.iter().map(|it| it.work).collect();
    levels.sort_unstable();

    // The level that the emptiest peers reach. A further peer lowers it only if it is below it.
    let totals = levels.iter().scan(work, |total, level| {
        *total += level;
        Some(*total)
    });
    let level = totals.zip(1..).map(|(total, count)| total.div_ceil(count)).min().unwrap_or(0);
    peers.iter().map(|it| level.saturating_sub(it.work)).collect()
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

#[cfg(test)]
mod tests;
