//! Helpers for the timestamps that the event loop passes to a shard.

pub use nacre_types::Now;

/// Expands a deadline to 64 bits. Records store the low 32 bits of milliseconds, so `now_ms` must
/// be less than 24 days away from it.
pub(crate) fn expand_deadline(deadline: u32, now_ms: u64) -> u64 {
    let ahead = deadline.wrapping_sub(now_ms as u32) as i32;
    now_ms.saturating_add_signed(i64::from(ahead))
}
