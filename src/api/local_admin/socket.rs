//! The admin socket in the data directory, served by one core. The number of clients is limited;
//! each sends one request, with timeouts for sending it and for reading the response.

use super::audit;
use super::handler::AdminHandler;
use super::wire::{Answered, Line, Out, REQUEST_BYTES_MAX, Refusal, Request};
use bytes::Bytes;
use futures_lite::future;
use nacre_node::audit::scope;
use nacre_node::telemetry::counter::Counter;
use nacre_runtime::executor;
use nacre_runtime::executor::Pollable;
use nacre_runtime::process::peer;
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
use serde_json::Value;
use std::cell::Cell;
use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

/// The socket's name in the data directory.
pub const FILE: &str = "nacre.sock";

/// Only the server's user may connect, because every request is allowed.
const MODE: u32 = 0o600;

/// Maximum concurrent clients. Further ones are rejected with a message.
pub const ADMIN_CLIENTS_MAX: usize = 8;

/// Connections that the kernel queues until they are accepted.
const BACKLOG: i32 = 16;

/// Time limit for sending a request.
const ASK_WITHIN: Duration = Duration::from_secs(5);

/// Time limit for the client to read the next part of a response: a backup waits for its disk.
const READ_WITHIN: Duration = Duration::from_secs(30);

/// Pause after an accept that failed for lack of descriptors.
const ACCEPT_AGAIN: Duration = Duration::from_millis(200);

/// The longest path of a Unix socket, without the terminating zero.
const ADDRESS_BYTES_MAX: usize = 107;

/// The path of the socket in a directory. If it is too long, a path through the directory's
/// descriptor is used; keep the returned file open while using it.
pub(super) fn address(data: &Path) -> io::Result<(PathBuf, Option<File>)> {
    let path = data.join(FILE);
    if path.as_os_str().len() <= ADDRESS_BYTES_MAX {
        return Ok((path, None));
    }
    let folder = File::open(data)?;
    let short = PathBuf::from(format!("/proc/self/fd/{}/{FILE}", folder.as_raw_fd()));
    Ok((short, Some(folder)))
}

/// Creates the socket. The caller holds the directory's lock, so an existing socket belongs to a
/// dead node. Connecting is refused until the socket listens, and it listens only after its mode is
/// set.
///
/// # Errors
/// The directory is not writable.
pub fn open(data: &Path) -> io::Result<UnixListener> {
    close(data);
    let (path, _folder) = address(data)?;
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let fd = rustix::net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    rustix::net::bind(&fd, &SocketAddrUnix::new(&path)?)?;
    fs::set_permissions(data.join(FILE), Permissions::from_mode(MODE))?;
    rustix::net::listen(&fd, BACKLOG)?;
    Ok(UnixListener::from(fd))
}

/// Removes the socket file.
pub fn close(data: &Path) {
    // If that fails, connecting is refused, and the next start replaces the file.
    let _ = fs::remove_file(data.join(FILE));
}

/// Serves clients until `until` completes.
pub async fn serve(listener: UnixListener, handler: AdminHandler, until: impl Future) {
    let Ok(listener) = Pollable::new(listener) else { return };
    let admin_clients = Rc::new(Cell::new(0));
    let mut until = pin!(async {
        until.await;
        false
    });
    loop {
        match listener.get_ref().accept() {
            Ok((stream, _)) => take(stream, &handler, &admin_clients),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                let ready = async { listener.readable().await.is_ok() };
                if !future::or(until.as_mut(), ready).await {
                    return;
                }
            }
            Err(_) => {
                let waited = async {
                    executor::sleep(ACCEPT_AGAIN).await;
                    true
                };
                if !future::or(until.as_mut(), waited).await {
                    return;
                }
            }
        }
    }
}

/// One of [`ADMIN_CLIENTS_MAX`] permits.
struct ClientPermit(Rc<Cell<usize>>);

impl Drop for ClientPermit {
    fn drop(&mut self) {
        self.0.set(self.0.get() - 1);
    }
}

fn take(stream: UnixStream, handler: &AdminHandler, admin_clients: &Rc<Cell<usize>>) {
    let Ok(mut line) = Answering::new(stream) else { return };
    let is_full = admin_clients.get() >= ADMIN_CLIENTS_MAX;
    admin_clients.set(admin_clients.get() + 1);
    let (asker, handler) = (ClientPermit(admin_clients.clone()), handler.clone());
    executor::spawn(async move {
        let _asker = asker;
        let counted = &handler.parts.counted;
        counted.inc(if is_full { Counter::LimitOperators } else { Counter::OperatorQuestions });
        let answered = if is_full {
            Err(Refusal::unseen(format!(
                "the limit of {ADMIN_CLIENTS_MAX} concurrent admin requests is reached; try again"
            )))
        } else {
            match line.question().await {
                Ok(request) => answer_audited(&handler, request, &mut line).await,
                Err(refusal) => Err(refusal),
            }
        };
        let last = match answered {
            Ok(value) => Line::Done(value),
            Err(refusal) => Line::Refused(refusal),
        };
        // An error means that the client has disconnected.
        let _ = line.line(&last).await;
    })
    .detach();
}

async fn answer_audited(
    handler: &AdminHandler,
    request: Request,
    line: &mut Answering,
) -> Answered {
    let peer = peer::credentials(line.0.get_ref())?;
    let audited = audit::request(&request, peer);
    let answered = scope(audited.clone(), pin!(handler.answer(request, line))).await;
    audited.inspect(|audited| audited.finish(if answered.is_ok() { 200 } else { 400 }));
    answered
}

/// The server's end of one connection.
struct Answering(Pollable<UnixStream>);

impl Answering {
    /// # Errors
    /// The socket cannot be watched, or the peer is neither the server's user nor root.
    fn new(stream: UnixStream) -> io::Result<Self> {
        let asker = peer::credentials(&stream)?.uid;
        if asker != rustix::process::geteuid() && !asker.is_root() {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        stream.set_nonblocking(true)?;
        Ok(Self(Pollable::new(stream)?))
    }

    async fn question(&mut self) -> Result<Request, Refusal> {
        let late = async {
            executor::sleep(ASK_WITHIN).await;
            Err(Refusal::unseen(format!("no request received within {} s", ASK_WITHIN.as_secs())))
        };
        let line = future::or(self.read_line(), late).await?;
        serde_json::from_slice(&line).map_err(|error| {
            let version = env!("CARGO_PKG_VERSION");
            Refusal::unseen(format!("nacre {version} cannot parse the request: {error}"))
        })
    }

    async fn read_line(&self) -> Result<Vec<u8>, Refusal> {
        let mut line = Vec::new();
        let mut chunk = [0; 4_096];
        loop {
            match self.0.get_ref().read(&mut chunk) {
                Ok(0) => return Err(Refusal::unseen("the request is truncated")),
                Ok(read) => line.extend_from_slice(&chunk[..read]),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.0.readable().await?;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
            if let Some(end) = line.iter().position(|byte| *byte == b'\n') {
                line.truncate(end);
                return Ok(line);
            }
            if line.len() > REQUEST_BYTES_MAX {
                let text = format!("the request exceeds {REQUEST_BYTES_MAX} bytes");
                return Err(Refusal::unseen(text));
            }
        }
    }

    async fn line(&self, line: &Line) -> io::Result<()> {
        let mut bytes = serde_json::to_vec(line)?;
        bytes.push(b'\n');
        self.write(&bytes).await
    }

    async fn write(&self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            match self.0.get_ref().write(bytes) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => bytes = &bytes[written..],
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    let room = self.0.writable();
                    let late = async {
                        executor::sleep(READ_WITHIN).await;
                        Err(io::ErrorKind::TimedOut.into())
                    };
                    future::or(room, late).await?;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl Out for Answering {
    async fn part(&mut self, part: Value) -> io::Result<()> {
        self.line(&Line::Part(part)).await
    }

    async fn bytes(&mut self, bytes: Bytes) -> io::Result<()> {
        self.line(&Line::Bytes(bytes.len())).await?;
        self.write(&bytes).await
    }
}
