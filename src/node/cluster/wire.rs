//! Framing of messages between nodes: length, call number, payload. Integers are little-endian.

use super::limits::{MESSAGE_BYTES_MAX, QUEUE_BYTES_MAX};
use super::stream::PeerStream;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use nacre_storage::raft::runtime::WakerSet;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io::{self, ErrorKind};

const HEADER_BYTES: usize = 8;

/// The send queue of a connection. One task drains it; others enqueue.
#[derive(Debug, Default)]
pub struct Outbox {
    queue: RefCell<VecDeque<(u32, Bytes)>>,
    bytes: Cell<usize>,
    sender: WakerSet,
    is_closed: Cell<bool>,
}

impl Outbox {
    /// Enqueues a message. Returns false if the queue is full.
    pub fn put(&self, call: u32, message: Bytes) -> bool {
        let bytes = self.bytes.get() + message.len();
        if bytes > QUEUE_BYTES_MAX {
            return false;
        }
        self.bytes.set(bytes);
        self.queue.borrow_mut().push_back((call, message));
        self.sender.wake_all();
        true
    }

    /// Removes an unsent message. Returns false if it was not in the queue.
    pub fn cancel_unsent(&self, call: u32) -> bool {
        let mut queue = self.queue.borrow_mut();
        let Some(at) = queue.iter().position(|(queued, _)| *queued == call) else { return false };
        if let Some((_, message)) = queue.remove(at) {
            self.bytes.set(self.bytes.get() - message.len());
        }
        true
    }

    pub fn close(&self) {
        self.is_closed.set(true);
        self.sender.wake_all();
    }

    pub fn is_closed(&self) -> bool {
        self.is_closed.get()
    }

    pub async fn wait_for_message(&self) {
        self.sender.wait_until(|| self.is_closed.get() || !self.queue.borrow().is_empty()).await;
    }

    pub async fn send_all(&self, stream: &PeerStream) -> io::Error {
        loop {
            self.wait_for_message().await;
            if self.is_closed.get() {
                return io::Error::other("the connection was closed because it is unused");
            }
            let Some((call, message)) = self.queue.borrow_mut().pop_front() else { continue };
            self.bytes.set(self.bytes.get() - message.len());
            if let Err(error) = send(stream, call, &message).await {
                return error;
            }
        }
    }
}

pub async fn send(stream: &PeerStream, call: u32, message: &[u8]) -> io::Result<()> {
    let mut bytes = Vec::with_capacity(HEADER_BYTES + message.len());
    bytes.put_u32_le(message.len() as u32);
    bytes.put_u32_le(call);
    bytes.put_slice(message);
    stream.write(&bytes).await
}

/// Reads framed messages. Owned by a single task.
#[derive(Debug, Default)]
pub struct MessageReader(BytesMut);

impl MessageReader {
    pub fn into_unread(self) -> BytesMut {
        self.0
    }

    /// Reads the next (call number, payload). Fails on a lost connection or an oversized message.
    ///
    /// The payload has an allocation of exactly its size. The Raft log keeps payloads and counts
    /// their lengths, so a slice of the read buffer would hold memory that nothing limits.
    pub async fn read(&mut self, stream: &PeerStream) -> io::Result<(u32, Bytes)> {
        while self.0.len() < HEADER_BYTES {
            stream.read(&mut self.0).await?;
        }
        let mut header = &self.0[..HEADER_BYTES];
        let (length, call) = (header.get_u32_le() as usize, header.get_u32_le());
        if length > MESSAGE_BYTES_MAX {
            let reason =
                format!("the message of {length} bytes exceeds the limit of {MESSAGE_BYTES_MAX}");
            return Err(io::Error::new(ErrorKind::InvalidData, reason));
        }
        self.0.advance(HEADER_BYTES);

        let mut payload = Vec::with_capacity(length);
        while payload.len() < length {
            if self.0.is_empty() {
                stream.read(&mut self.0).await?;
            }
            let missing = length - payload.len();
            payload.put((&mut self.0).take(missing));
        }
        Ok((call, payload.into()))
    }
}
