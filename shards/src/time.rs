//! Helpers for the timestamps that the event loop passes to a shard.

pub use nacre_types::Now;
pub use nacre_types::lag::{Lag, Lateness};

/// Expands a deadline from the low 32 bits of its ms time. It must be within 24 days of `now_ms`.
pub(crate) fn expand_deadline(deadline: u32, now_ms: u64) -> u64 {
    let ahead = deadline.wrapping_sub(now_ms as u32) as i32;
    now_ms.saturating_add_signed(i64::from(ahead))
}

/// Expands a time from its low 32 bits. It must be within the 49 days up to `now_ms`.
pub(crate) fn expand_past(time: u32, now_ms: u64) -> u64 {
    let age_ms = (now_ms as u32).wrapping_sub(time);
    now_ms.saturating_sub(age_ms.into())
}
