//! The socket between `nacre lock` and its watchdog.
//!
//! The socket is the watchdog's standard input, so the first message passes the real standard input
//! as a file descriptor. A message is a big-endian `i64`: a deadline in milliseconds since boot, or
//! a negated signal number. The watchdog responds with one byte if the lease has expired.

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use rustix::process::Signal;
use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const CONTROL_BYTES: usize = rustix::cmsg_space!(ScmRights(1));

pub enum WatchdogMessage {
    /// The time by which the command must be killed.
    Deadline(Duration),
    Signal(Signal),
}

impl WatchdogMessage {
    fn encode(self) -> [u8; 8] {
        i64::to_be_bytes(match self {
            Self::Deadline(deadline) => deadline.as_millis() as i64,
            Self::Signal(signal) => -i64::from(signal.as_raw()),
        })
    }

    fn decode(number: i64) -> Option<Self> {
        match u64::try_from(number) {
            Ok(ms) => Some(Self::Deadline(Duration::from_millis(ms))),
            Err(_) => {
                Signal::from_named_raw(number.unsigned_abs().try_into().ok()?).map(Self::Signal)
            }
        }
    }
}

pub struct WatchdogSender(UnixStream);

impl WatchdogSender {
    /// Creates the socket pair and sends the first deadline. Also returns the watchdog's end.
    pub fn new(deadline: Duration) -> io::Result<(Self, OwnedFd)> {
        let ((local, peer), stdin) = (UnixStream::pair()?, io::stdin());
        let (files, mut space) = ([stdin.as_fd()], [MaybeUninit::uninit(); CONTROL_BYTES]);
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(&files));
        let message = WatchdogMessage::Deadline(deadline).encode();
        sendmsg(&local, &[IoSlice::new(&message)], &mut control, SendFlags::empty())?;
        local.set_nonblocking(true)?;
        Ok((Self(local), peer.into()))
    }

    /// Sends a message to the watchdog. If it is not reading, it keeps its previous deadline.
    pub fn send(&self, message: WatchdogMessage) {
        let _ = (&self.0).write_all(&message.encode());
    }

    /// Whether the watchdog has stopped the command because of the deadline.
    pub fn has_expired(&self) -> bool {
        matches!((&self.0).read(&mut [0]), Ok(1))
    }
}

pub struct WatchdogReceiver(tokio::net::UnixStream);

impl WatchdogReceiver {
    /// Opens the socket on standard input. Also returns the first deadline and the command's stdin.
    pub fn from_stdin() -> io::Result<(Self, Duration, OwnedFd)> {
        let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        let (mut message, mut space) = ([0; 8], [MaybeUninit::uninit(); CONTROL_BYTES]);
        let mut control = RecvAncillaryBuffer::new(&mut space);
        let flags = RecvFlags::CMSG_CLOEXEC | RecvFlags::DONTWAIT;
        recvmsg(&socket, &mut [IoSliceMut::new(&mut message)], &mut control, flags)?;
        let stdin = control.drain().find_map(|message| match message {
            RecvAncillaryMessage::ScmRights(mut files) => files.next(),
            _ => None,
        });
        let (Some(WatchdogMessage::Deadline(deadline)), Some(stdin)) =
            (WatchdogMessage::decode(i64::from_be_bytes(message)), stdin)
        else {
            return Err(io::Error::other("the watchdog was not started by nacre lock"));
        };
        socket.set_nonblocking(true)?;
        Ok((Self(tokio::net::UnixStream::from_std(socket)?), deadline, stdin))
    }

    /// Receives the next message; returns `None` when `nacre lock` has exited.
    pub async fn next(&mut self) -> Option<WatchdogMessage> {
        WatchdogMessage::decode(self.0.read_i64().await.ok()?)
    }

    pub async fn report_expiry(&mut self) {
        // Errors are ignored, because `nacre lock` may have exited.
        let _ = self.0.write_u8(1).await;
    }
}
