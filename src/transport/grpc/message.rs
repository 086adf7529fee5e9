//! gRPC message framing: the five-byte prefix, and outgoing messages.

use bytes::Bytes;

/// A compression flag byte and a four-byte length.
pub const PREFIX_BYTES: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Prefix {
    /// Whether the message is compressed.
    pub compressed: bool,
    pub bytes: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PrefixError {
    /// The flag is neither 0 nor 1.
    BadFlag,
}

impl Prefix {
    pub fn parse(bytes: &[u8; PREFIX_BYTES]) -> Result<Self, PrefixError> {
        let compressed = match bytes[0] {
            0 => false,
            1 => true,
            _ => return Err(PrefixError::BadFlag),
        };
        let length = u32::from_be_bytes([bytes[1], bytes[2], bytes[3], bytes[4]]);
        Ok(Self { compressed, bytes: length as usize })
    }

    /// The prefix of an uncompressed message of `bytes` bytes.
    pub fn encode(bytes: usize) -> [u8; PREFIX_BYTES] {
        let length = (bytes as u32).to_be_bytes();
        [0, length[0], length[1], length[2], length[3]]
    }
}

/// A message to send, as parts to be concatenated. The shared part is encoded once for many
/// connections, and is held by reference if it has to be queued.
#[derive(Debug, Default, Clone, Copy)]
pub struct Message<'a> {
    pub head: &'a [u8],
    /// The part that is also sent to other clients.
    pub shared: Option<&'a Bytes>,
    pub tail: &'a [u8],
    /// The memory budget has already admitted the message, so queueing it does not check again.
    pub is_admitted: bool,
    /// The parts form a gzip member. Only for calls that accept gzip.
    pub is_compressed: bool,
}

impl<'a> Message<'a> {
    pub fn from_slice(bytes: &'a [u8]) -> Self {
        Self { head: bytes, ..Self::default() }
    }

    pub fn len(&self) -> usize {
        self.head.len() + self.shared.map_or(0, Bytes::len) + self.tail.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_round_trips() {
        for bytes in [0, 1, 255, 256, 10_485_760, u32::MAX as usize] {
            let prefix = Prefix::parse(&Prefix::encode(bytes));
            assert_eq!(prefix, Ok(Prefix { compressed: false, bytes }));
        }
        assert_eq!(Prefix::parse(&[1, 0, 0, 0, 9]), Ok(Prefix { compressed: true, bytes: 9 }));
        assert_eq!(Prefix::parse(&[2, 0, 0, 0, 9]), Err(PrefixError::BadFlag));
    }
}
