//! Memory accounting of a core's pending output. A body shared by many connections counts once.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use ahash::RandomState;
use bytes::Bytes;

/// Capacity that the reference count map retains when it is empty.
const CAPACITY_MIN: usize = 64;

/// A chunk of pending output. Its whole size is accounted for until its last byte is sent.
#[derive(Debug)]
pub struct Chunk {
    bytes: Bytes,
    pub sent: usize,
    is_shared: bool,
}

impl Chunk {
    pub fn unsent(&self) -> &[u8] {
        &self.bytes[self.sent..]
    }
}

#[derive(Debug, Default)]
pub struct PendingMemory {
    bytes: usize,
    /// The number of pending chunks that refer to each shared body.
    references: HashMap<(usize, usize), usize, RandomState>,
}

/// Identifies a shared body by address and length, which are unique while a chunk keeps it alive.
fn buffer_key(body: &Bytes) -> (usize, usize) {
    (body.as_ptr().addr(), body.len())
}

impl PendingMemory {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether this shared body is already tracked, so that another chunk of it costs nothing.
    pub fn contains(&self, body: &Bytes) -> bool {
        self.references.contains_key(&buffer_key(body))
    }

    /// Wraps `bytes` in a chunk, and counts its memory until [`Self::release`].
    pub fn track(&mut self, bytes: Bytes, is_shared: bool) -> Chunk {
        let is_first = !is_shared || {
            let references = self.references.entry(buffer_key(&bytes)).or_default();
            *references += 1;
            *references == 1
        };
        if is_first {
            self.bytes += bytes.len();
        }
        Chunk { bytes, sent: 0, is_shared }
    }

    pub fn release(&mut self, chunk: Chunk) {
        if chunk.is_shared
            && let Entry::Occupied(mut references) = self.references.entry(buffer_key(&chunk.bytes))
        {
            *references.get_mut() -= 1;
            if *references.get() > 0 {
                return;
            }
            references.remove();
            if self.references.is_empty() {
                self.references.shrink_to(CAPACITY_MIN);
            }
        }
        self.bytes -= chunk.bytes.len();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shared_body_counts_once_until_its_last_chunk_is_released() {
        let mut memory = PendingMemory::default();
        let (body, equal) = (Bytes::from(vec![7; 1_000]), Bytes::from(vec![7; 1_000]));
        let first = memory.track(body.clone(), true);
        let second = memory.track(body.clone(), true);
        assert_eq!((memory.bytes(), memory.contains(&equal)), (1_000, false));
        let private = memory.track(equal, false);
        assert_eq!(memory.bytes(), 2_000);
        memory.release(first);
        memory.release(private);
        assert_eq!((memory.bytes(), memory.contains(&body)), (1_000, true));
        memory.release(second);
        assert_eq!((memory.bytes(), memory.contains(&body)), (0, false));
    }
}
