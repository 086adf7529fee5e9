//! Paces the redirects of a node that cannot serve its clients properly.

/// The time between two calls of [`RedirectBackoff::should_redirect`].
pub const ROUND_SECONDS: u64 = 2;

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
}
