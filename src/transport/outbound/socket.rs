//! A non-blocking socket of our executor, with tokio's I/O traits.

use nacre_runtime::executor::Pollable;
use std::cell::Cell;
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::AsFd;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Bytes read before other tasks get to run, so that a fast peer cannot occupy the core.
const YIELD_BYTES: usize = 16 * 1024;

pub struct Socket<S: AsFd> {
    inner: Rc<Pollable<S>>,
    received: Rc<Cell<u64>>,
    received_max: u64,
    since_yield: usize,
}

impl<S: AsFd> Socket<S> {
    /// Wraps a shared socket, which is closed when the last reference is dropped.
    pub fn new(inner: Rc<Pollable<S>>) -> Self {
        Self { inner, received: Rc::default(), received_max: u64::MAX, since_yield: 0 }
    }

    /// Reads fail with [`ErrorKind::InvalidData`] once this many bytes have been received.
    pub fn with_read_limit(self, bytes: usize) -> Self {
        Self { received_max: bytes as u64, ..self }
    }

    pub fn with_byte_counter(self, received: Rc<Cell<u64>>) -> Self {
        Self { received, ..self }
    }
}

impl<S: AsFd> AsyncRead for Socket<S>
where
    for<'a> &'a S: Read,
{
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.received.get() >= this.received_max {
            let error = io::Error::new(ErrorKind::InvalidData, "the peer sent too much data");
            return Poll::Ready(Err(error));
        }
        if this.since_yield >= YIELD_BYTES {
            this.since_yield = 0;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        loop {
            match this.inner.get_ref().read(buffer.initialize_unfilled()) {
                Ok(count) => {
                    buffer.advance(count);
                    this.since_yield += count;
                    this.received.set(this.received.get() + count as u64);
                    return Poll::Ready(Ok(()));
                }
                // Dropping the `readable` future is safe, because its waker stays registered.
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    ready!(pin!(this.inner.readable()).poll(cx))?;
                }
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }
}

impl<S: AsFd> AsyncWrite for Socket<S>
where
    for<'a> &'a S: Write,
{
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        loop {
            match self.inner.get_ref().write(bytes) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    ready!(pin!(self.inner.writable()).poll(cx))?;
                }
                result => return Poll::Ready(result),
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Does nothing: the socket is closed when the last reference is dropped.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
