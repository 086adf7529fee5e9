//! Implements hyper's `Read` and `Write` for a non-blocking socket.

use crate::http1::limits;
use crate::http1::watch::ConnectionState;
use crate::tls;
use bytes::Bytes;
use hyper::rt::{Read, ReadBufCursor, Write};
use std::io::{self, ErrorKind, IoSlice, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

#[derive(Debug)]
pub(super) enum Socket {
    Plain(TcpStream),
    Tls(Box<tls::TlsSocket>),
}

impl Socket {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(tcp) => tcp.read(bytes),
            Self::Tls(tls) => tls.read(bytes),
        }
    }

    fn write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Self::Plain(tcp) => tcp.write_vectored(slices),
            Self::Tls(tls) => tls.write(slices),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(_) => Ok(()),
            Self::Tls(tls) => tls.flush(),
        }
    }

    fn shut_down(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(tcp) => tcp.shutdown(Shutdown::Write),
            Self::Tls(tls) => tls.shut_down(),
        }
    }

    /// True if unsent TLS output must be flushed before a read can progress.
    fn has_unsent_output(&self) -> bool {
        matches!(self, Self::Tls(tls) if tls.has_unsent_output())
    }
}

/// One accepted connection. One task reads and writes it; `ConnectionState` holds its waker.
#[derive(Debug)]
pub(super) struct Stream {
    inner: Socket,
    state: Rc<ConnectionState>,
    /// True if the last write was complete, so the next starts with a response head or body chunk.
    has_written_all: bool,
    /// hyper's own response to an invalid request head, held back until an error text is added.
    withheld: Option<Vec<u8>>,
    /// Buffered input, which is returned before any input from the socket.
    unread: Bytes,
}

impl Stream {
    pub(super) fn new(inner: Socket, state: Rc<ConnectionState>) -> Self {
        Self { inner, state, has_written_all: true, withheld: None, unread: Bytes::new() }
    }

    pub(super) fn prepend(&mut self, bytes: &[u8]) {
        self.unread = [bytes, &self.unread].concat().into();
    }

    pub(super) fn state(&self) -> &Rc<ConnectionState> {
        &self.state
    }

    pub(super) fn take_withheld_response(&mut self) -> Option<Vec<u8>> {
        self.withheld.take()
    }

    pub(super) fn poll_discard_input(&mut self) -> Poll<io::Result<usize>> {
        self.poll_receive(limits::READ_BYTES, |_, _| Ok(()))
    }

    fn poll_receive(
        &mut self,
        bytes_max: usize,
        consume: impl FnOnce(&ConnectionState, &[u8]) -> io::Result<()>,
    ) -> Poll<io::Result<usize>> {
        let Self { inner, state, .. } = self;
        if !state.readiness.may_read() {
            return Poll::Pending;
        }
        state.with_buffer(|buffer| {
            let capacity = bytes_max.min(buffer.len());
            let count = match inner.read(&mut buffer[..capacity]) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    match inner.has_unsent_output() {
                        true => state.readiness.mark_write_blocked(),
                        false => state.readiness.mark_read_blocked(),
                    }
                    return Poll::Pending;
                }
                read => read?,
            };
            // A short read drains a plain socket; with TLS, more records may be readable.
            if count < capacity && matches!(inner, Socket::Plain(_)) {
                state.readiness.mark_drained();
            }
            state.set_buffer_owner(count);
            consume(state, &buffer[..count])?;
            Poll::Ready(Ok(count))
        })
    }

    fn poll_write_slices(&mut self, slices: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        self.state.is_flushed.set(false);
        let first = slices.first().map_or(&[][..], |first| first);
        let bytes = slices.iter().map(|slice| slice.len()).sum();
        if self.has_written_all && first.len() == bytes && is_hyper_error_response(first) {
            self.withheld = Some(first.to_vec());
            return Poll::Ready(Ok(bytes));
        }
        let written = self.poll_when_writable(|inner| inner.write(slices));
        if let Poll::Ready(written) = &written {
            self.has_written_all = matches!(written, Ok(count) if *count == bytes);
        }
        written
    }

    fn poll_when_writable<T>(
        &mut self,
        write: impl FnOnce(&mut Socket) -> io::Result<T>,
    ) -> Poll<io::Result<T>> {
        let readiness = &self.state.readiness;
        if !readiness.may_write() {
            return Poll::Pending;
        }
        match write(&mut self.inner) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                readiness.mark_write_blocked();
                Poll::Pending
            }
            written => Poll::Ready(written),
        }
    }
}

/// Returns true for an error response that hyper generated itself. Such a response has no body or
/// content type, whereas handler responses always have a content type.
fn is_hyper_error_response(response: &[u8]) -> bool {
    const TYPE: &[u8] = b"\r\ncontent-type:";
    let is_4xx = response.starts_with(b"HTTP/1.") && response.get(8..10) == Some(b" 4");
    is_4xx
        && response.ends_with(b"\r\n\r\n")
        && !response.windows(TYPE.len()).any(|window| window == TYPE)
}

impl Read for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _cx: &mut Context<'_>,
        mut buf: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.unread.is_empty() {
            let count = self.unread.len().min(buf.remaining());
            buf.put_slice(&self.unread[..count]);
            self.unread = self.unread.slice(count..);
            return Poll::Ready(Ok(()));
        }
        let read = self.poll_receive(buf.remaining(), |state, bytes| {
            if !bytes.is_empty() && !state.on_received(bytes.len()) {
                return Err(ErrorKind::OutOfMemory.into());
            }
            buf.put_slice(bytes);
            Ok(())
        });
        read.map_ok(|_| ())
    }
}

impl Write for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_slices(&[IoSlice::new(bytes)])
    }

    /// Sends head and body in one system call, without copying the body.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        _cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_slices(slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.inner.has_unsent_output() {
            ready!(self.poll_when_writable(Socket::flush))?;
        }
        // hyper flushes the stream only after it has written all its buffers.
        self.state.is_flushed.set(true);
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.withheld.is_some() {
            return Poll::Ready(Ok(()));
        }
        self.poll_when_writable(Socket::shut_down)
    }
}
