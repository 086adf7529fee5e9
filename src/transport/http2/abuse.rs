//! Rate limits for frames that are cheap to send but costly for the server to handle.
//!
//! Each frame class has a token bucket that is refilled over time and by sent messages, because
//! well-behaved clients send such frames in proportion to their calls. This costs 16 bytes per
//! connection.

use super::error::Reason;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameClass {
    /// PING and SETTINGS: each requires an acknowledgement.
    Control,
    /// WINDOW_UPDATE, PRIORITY, GOAWAY, unknown frames and frames for closed streams.
    Idle,
    /// RST_STREAM frames sent by the peer.
    Reset,
    /// Streams that the server had to reset or refuse.
    Provoked,
    /// DATA frames that are empty and lack END_STREAM.
    EmptyData,
}

struct Budget {
    burst: u16,
    per_second: u16,
    /// Tokens refunded to the bucket for each message that the server sends.
    per_message: u16,
    reason: Reason,
}

/// The limits per [`FrameClass`]. They allow for legitimate clients, which may ping once per round
/// trip (BDP estimation), send two WINDOW_UPDATEs per frame, and cancel all open streams.
const BUDGETS: [Budget; 5] = [
    Budget { burst: 1_000, per_second: 100, per_message: 2, reason: Reason::ControlFlood },
    Budget { burst: 10_000, per_second: 1_000, per_message: 8, reason: Reason::IdleFrameFlood },
    Budget { burst: 1_000, per_second: 100, per_message: 1, reason: Reason::ResetFlood },
    Budget { burst: 1_000, per_second: 10, per_message: 0, reason: Reason::ProvokedResets },
    Budget { burst: 1_000, per_second: 10, per_message: 1, reason: Reason::EmptyDataFlood },
];

/// Minimum interval between token refills, so that a busy connection rarely has to compute one.
const REFILL_STEP_MS: u32 = 100;

#[derive(Debug, Clone, Copy)]
pub struct FrameLimiter {
    /// Tokens spent, by class. All zero for a new connection.
    spent: [u16; BUDGETS.len()],
    refilled_ms: u32,
}

impl FrameLimiter {
    pub fn new(now_ms: u32) -> Self {
        Self { spent: [0; BUDGETS.len()], refilled_ms: now_ms }
    }

    /// Takes one token. If there is none, returns the reason to close the connection.
    pub fn take_token(&mut self, class: FrameClass, now_ms: u32) -> Result<(), Reason> {
        let elapsed = now_ms.wrapping_sub(self.refilled_ms);
        if elapsed >= REFILL_STEP_MS {
            self.refill(elapsed);
            self.refilled_ms = now_ms;
        }
        let budget = &BUDGETS[class as usize];
        let spent = &mut self.spent[class as usize];
        if *spent >= budget.burst {
            return Err(budget.reason);
        }
        *spent += 1;
        Ok(())
    }

    fn refill(&mut self, elapsed_ms: u32) {
        for (spent, budget) in self.spent.iter_mut().zip(&BUDGETS) {
            let tokens = u64::from(budget.per_second) * u64::from(elapsed_ms) / 1_000;
            *spent = spent.saturating_sub(u16::try_from(tokens).unwrap_or(u16::MAX));
        }
    }

    /// Refills tokens after the server has sent a message, or one frame of a queued message.
    pub fn on_message_sent(&mut self) {
        for (spent, budget) in self.spent.iter_mut().zip(&BUDGETS) {
            *spent = spent.saturating_sub(budget.per_message);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_limiter_allows_a_burst_and_refills_over_time() {
        let mut limiter = FrameLimiter::new(7);
        let spend = |limiter: &mut FrameLimiter, now| limiter.take_token(FrameClass::Control, now);
        for _ in 0..1_000 {
            assert_eq!(spend(&mut limiter, 7), Ok(()));
        }
        assert_eq!(spend(&mut limiter, 7), Err(Reason::ControlFlood));
        assert_eq!(limiter.take_token(FrameClass::Reset, 7), Ok(()), "classes do not share");
        assert_eq!(spend(&mut limiter, 106), Err(Reason::ControlFlood));
        for _ in 0..10 {
            assert_eq!(spend(&mut limiter, 107), Ok(()));
        }
        assert_eq!(spend(&mut limiter, 107), Err(Reason::ControlFlood));
        assert_eq!(spend(&mut limiter, u32::MAX), Ok(()), "idling refills the bucket");
    }

    #[test]
    fn sent_messages_refill_pings_but_not_provoked_resets() {
        let mut limiter = FrameLimiter::new(0);
        for _ in 0..100_000 {
            assert_eq!(limiter.take_token(FrameClass::Control, 0), Ok(()));
            limiter.on_message_sent();
        }
        let mut limiter = FrameLimiter::new(0);
        let allowed = (0..100_000)
            .take_while(|_| {
                limiter.on_message_sent();
                limiter.take_token(FrameClass::Provoked, 0).is_ok()
            })
            .count();
        assert_eq!(allowed, 1_000);
    }
}
