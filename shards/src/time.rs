//! Time, as the driver of a shard hands it in.

/// The time, read once a turn by the driver of the shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Now {
    /// Milliseconds since the process started. Never goes back.
    pub tick_ms: u64,
    /// Unix milliseconds. Goes back when the system clock is set back.
    pub unix_ms: u64,
}

/// Expands a deadline to 64 bits. Records store the low 32 bits of milliseconds, so `now_ms` must
/// be less than 24 days away from it.
pub(crate) fn expand_deadline(deadline: u32, now_ms: u64) -> u64 {
    let ahead = deadline.wrapping_sub(now_ms as u32) as i32;
    now_ms.saturating_add_signed(i64::from(ahead))
}
