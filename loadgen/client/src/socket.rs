//! A TCP socket shared by the HTTP/2 layer and a test, so the test can pause reads or reset it.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::Notify;

#[derive(Debug)]
pub(super) struct SharedSocket {
    stream: TcpStream,
    reading: AtomicBool,
    resumed: Notify,
    received_bytes: AtomicU64,
}

impl SharedSocket {
    pub(super) fn new(stream: TcpStream) -> Arc<Self> {
        Arc::new(Self {
            stream,
            reading: AtomicBool::new(true),
            resumed: Notify::new(),
            received_bytes: AtomicU64::new(0),
        })
    }

    /// Makes the next close send RST instead of FIN and drop everything unsent.
    pub(super) fn reset_on_close(&self) -> io::Result<()> {
        self.stream.set_zero_linger()
    }

    pub(super) fn set_reads_enabled(&self, reading: bool) {
        self.reading.store(reading, Ordering::SeqCst);
        if reading {
            self.resumed.notify_one();
        }
    }

    pub(super) fn received_bytes(&self) -> u64 {
        self.received_bytes.load(Ordering::SeqCst)
    }

    pub(super) fn local_addr(&self) -> io::Result<std::net::SocketAddr> {
        self.stream.local_addr()
    }
}

/// The HTTP/2 layer's reference to the socket, which closes when the last reference is dropped.
pub(super) struct SocketIo {
    socket: Arc<SharedSocket>,
    resume_wait: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl SocketIo {
    pub(super) fn new(socket: Arc<SharedSocket>) -> Self {
        Self { socket, resume_wait: None }
    }
}

impl AsyncRead for SocketIo {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            while !self.socket.reading.load(Ordering::SeqCst) {
                let socket = self.socket.clone();
                let waiting = self.resume_wait.get_or_insert_with(|| {
                    Box::pin(async move { socket.resumed.notified().await })
                });
                std::task::ready!(waiting.as_mut().poll(context));
                self.resume_wait = None;
            }
            std::task::ready!(self.socket.stream.poll_read_ready(context))?;
            match self.socket.stream.try_read(buffer.initialize_unfilled()) {
                Ok(count) => {
                    buffer.advance(count);
                    self.socket.received_bytes.fetch_add(count as u64, Ordering::SeqCst);
                    return Poll::Ready(Ok(()));
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }
}

impl AsyncWrite for SocketIo {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        loop {
            std::task::ready!(self.socket.stream.poll_write_ready(context))?;
            match self.socket.stream.try_write(bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                done => return Poll::Ready(done),
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The descriptor closes with the last reference; the kernel then sends FIN after the data.
        Poll::Ready(Ok(()))
    }
}
