//! Balances clients across nodes: after a rolling restart, the node that started last has none.
//! Each node decides only for its own clients.

/// Percentage of its clients that a node redirects per second.
const PERCENT_PER_SECOND: u64 = 1;

/// Maximum redirects per second, so that a large node cannot overwhelm the receiving one.
const PER_SECOND_MAX: u64 = 500;

/// A node redirects only if its client count exceeds the average by more than this percentage.
const TOLERATED_PERCENT: u64 = 10;

/// A node redirects only if its client count exceeds the average by more than this number.
const TOLERATED_CLIENTS: u64 = 10;

/// Returns how many clients to redirect and to which node, `seconds` after the previous round.
pub fn plan_redirects(local: u64, others: &[(String, u64)], seconds: u64) -> Option<(u64, &str)> {
    let (emptiest, _) = others.iter().min_by_key(|(_, clients)| clients)?;
    let total = local + others.iter().map(|(_, clients)| clients).sum::<u64>();
    let average = total / (others.len() as u64 + 1);
    let tolerated = TOLERATED_CLIENTS.max(average * TOLERATED_PERCENT / 100);
    if local <= average + tolerated {
        return None;
    }
    let limit = (local * PERCENT_PER_SECOND * seconds).div_ceil(100).min(PER_SECOND_MAX * seconds);
    Some((limit.min(local - average), emptiest))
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

    #[test]
    fn overloaded_node_redirects_to_least_loaded_node() {
        for (own, others, expected) in [
            (1_000, [1_000, 0], Some((10, "b"))),
            (1_000, [0, 1_000], Some((10, "a"))),
            (1_000, [950, 900], None),
            (3, [0, 0], None),
            (15, [0, 0], None),
            (16, [0, 0], Some((1, "a"))),
            (100_000, [88_000, 90_000], None),
            (110_000, [80_000, 90_000], Some((500, "a"))),
            (0, [500, 0], None),
        ] {
            let others = [("a".to_owned(), others[0]), ("b".to_owned(), others[1])];
            assert_eq!(plan_redirects(own, &others, 1), expected, "{own} beside {others:?}");
        }
        assert_eq!(plan_redirects(100, &[], 1), None);
    }

    #[test]
    fn client_counts_converge_without_oscillation() {
        let mut nodes = [900_u64, 600, 0];
        let mut moved = 0;
        for _ in 0..600 {
            for node in 0..3 {
                let others: Vec<(String, u64)> = (0..3)
                    .filter(|other| *other != node)
                    .map(|other| (other.to_string(), nodes[other]))
                    .collect();
                if let Some((count, to)) = plan_redirects(nodes[node], &others, 1) {
                    let to: usize = to.parse().unwrap();
                    (nodes[node], nodes[to]) = (nodes[node] - count, nodes[to] + count);
                    moved += count;
                }
            }
        }
        assert!(nodes.iter().all(|clients| *clients <= 550), "{nodes:?}");
        assert!(moved <= 600, "{moved} moved, some more than once");
    }
}
