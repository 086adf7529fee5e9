//! Versions of publications: a counter and flags.
//!
//! The flags are part of the version, so digests cover them and every item that carries a
//! publication carries them too. Older nodes store and compare versions without interpreting them.

use std::ops::BitOr;

/// The top six bits are set in every version that has flags; all other versions are lower.
const FLAGS_MARKER: u32 = 0xfc00_0000;
const COUNTER_MASK: u32 = 0x00ff_ffff;

/// Flags that describe a publication's client. They are replicated within its version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Flags(u32);

impl Flags {
    /// The client was redirected. The publication stays until it re-registers or times out.
    pub const RETAINED: Self = Self(1 << 24);

    /// The client's SDK may take long to register again after a reconnect.
    pub const SLOW_REDO: Self = Self(1 << 25);

    /// An HTTP client sent all its requests directly to the node that checks its heartbeats.
    /// Shares the bit of [`Self::SLOW_REDO`], which applies only to clients with a connection.
    pub const DIRECT: Self = Self::SLOW_REDO;

    pub const NONE: Self = Self(0);

    pub fn from_version(version: u32) -> Self {
        if version >= FLAGS_MARKER {
            Self(version & !FLAGS_MARKER & !COUNTER_MASK)
        } else {
            Self::NONE
        }
    }

    pub fn are_set_in(self, version: u32) -> bool {
        Self::from_version(version).contains(self)
    }

    pub fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    pub fn to_version(self, counter: u32) -> u32 {
        if self == Self::NONE { counter } else { FLAGS_MARKER | self.0 | counter & COUNTER_MASK }
    }
}

impl BitOr for Flags {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

/// Returns the next version counter, which is never 0 and has no flags.
pub fn next_counter(counter: u32) -> u32 {
    if counter < FLAGS_MARKER - 1 { counter + 1 } else { 1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_counter_has_no_flags_and_flags_round_trip_with_any_counter() {
        for counter in [0, 1, COUNTER_MASK, 1 << 24, 1 << 31, FLAGS_MARKER - 1] {
            assert_eq!(Flags::from_version(counter), Flags::NONE);
            assert_eq!(Flags::from_version(next_counter(counter)), Flags::NONE);
            assert_ne!(next_counter(counter), 0);
            let version = Flags::RETAINED.to_version(counter);
            assert!(Flags::RETAINED.are_set_in(version) && !Flags::SLOW_REDO.are_set_in(version));
        }
        assert_eq!((Flags::RETAINED | Flags::SLOW_REDO).to_version(7), 0xff00_0007);
    }
}
