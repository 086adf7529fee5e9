//! The `user_data` of an io_uring request: its operation, its slot and the slot's generation.

use crate::engine::limits::RING_SLOTS_MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Op {
    /// An accept. The tag's `index` is the accept slot that holds the peer's address.
    Accept = 1,
    Receive = 2,
    Send = 3,
    Close = 4,
    /// Installs a fixed (ring-registered) socket as a regular descriptor, in order to send FIN.
    Install = 5,
    /// A cancellation found no request to cancel. A success produces no completion.
    Cancel = 6,
    /// Setting a socket option failed. A success produces no completion.
    Option = 7,
    /// A watched descriptor (not a socket) is readable. The tag's `index` identifies it.
    Watch = 8,
    Ignored = 9,
    /// All completions that preceded this marker have been fetched.
    PassEnd = 10,
}

/// Packed as `op` in bits 56–59, `index` in bits 32–51 and `generation` in bits 0–31.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Tag {
    pub op: Op,
    pub index: u32,
    pub generation: u32,
}

const INDEX_MASK: u64 = (1 << 20) - 1;
const _: () = assert!((RING_SLOTS_MAX - 1) as u64 <= INDEX_MASK);

impl Tag {
    pub fn new(op: Op, index: u32, generation: u32) -> Self {
        Self { op, index, generation }
    }

    pub fn pack(self) -> u64 {
        (self.op as u64) << 56
            | (u64::from(self.index) & INDEX_MASK) << 32
            | u64::from(self.generation)
    }

    pub fn unpack(bits: u64) -> Self {
        let op = match (bits >> 56) as u8 {
            1 => Op::Accept,
            2 => Op::Receive,
            3 => Op::Send,
            4 => Op::Close,
            5 => Op::Install,
            6 => Op::Cancel,
            7 => Op::Option,
            8 => Op::Watch,
            10 => Op::PassEnd,
            _ => Op::Ignored,
        };
        Self { op, index: (bits >> 32 & INDEX_MASK) as u32, generation: bits as u32 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_round_trip() {
        for op in [Op::Accept, Op::Receive, Op::Send, Op::Close, Op::Install, Op::Cancel, Op::Watch]
        {
            for (index, generation) in [(0, 0), (RING_SLOTS_MAX - 1, u32::MAX), (77, 1 << 31)] {
                let tag = Tag::new(op, index, generation);
                assert_eq!(Tag::unpack(tag.pack()), tag);
            }
        }
    }
}
