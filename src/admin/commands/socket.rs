//! The admin socket in the data directory, served by one core. The number of clients is limited;
//! each sends one request, with timeouts for sending it and for reading the response.

mod fallback;

use super::audit;
use super::handler::AdminHandler;
use super::status;
use super::wire::{
    CommandError, CommandResult, REQUEST_BYTES_MAX, Request, ResponseLine, ResponseWriter,
};
use bytes::Bytes;
use futures_lite::future;
use nacre_messages::to_json;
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

pub const FILE: &str = "nacre.sock";

/// Only the server's user may connect, because every request is allowed.
const MODE: u32 = 0o600;

/// Maximum concurrent clients. Further ones are rejected with a message.
pub const ADMIN_CLIENTS_MAX: usize = 8;

const BACKLOG: i32 = 16;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for a client to read part of a response. It is long, since backups wait for the disk.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// Pause after an accept that failed for lack of descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(200);

/// The longest path of a Unix socket, without the terminating zero.
const ADDRESS_BYTES_MAX: usize = 107;

/// Returns the admin socket's path in the data directory. A path too long for a socket address is
/// replaced by one under `/proc/self/fd`, which is valid while the returned file stays open.
fn socket_path(data: &Path) -> io::Result<(PathBuf, Option<File>)> {
    let path = data.join(FILE);
    if path.as_os_str().len() <= ADDRESS_BYTES_MAX {
        return Ok((path, None));
    }
    let dir = File::open(data)?;
    let short = PathBuf::from(format!("/proc/self/fd/{}/{FILE}", dir.as_raw_fd()));
    Ok((short, Some(dir)))
}

/// Creates the admin socket, and listens only after setting its file mode. The caller holds the
/// data directory's lock, so any existing socket is left over from a dead node.
pub fn open(data: &Path) -> io::Result<UnixListener> {
    remove_socket_file(data);
    open_socket_file(data).or_else(|_| fallback::open(data))
}

/// Connects to the socket that [`open`] has created.
pub(super) fn connect(data: &Path) -> io::Result<UnixStream> {
    let (path, _dir) = socket_path(data)?;
    UnixStream::connect(path).or_else(|error| fallback::connect(data).ok_or(error))
}

fn open_socket_file(data: &Path) -> io::Result<UnixListener> {
    let (path, _dir) = socket_path(data)?;
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let fd = rustix::net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    rustix::net::bind(&fd, &SocketAddrUnix::new(&path)?)?;
    fs::set_permissions(data.join(FILE), Permissions::from_mode(MODE))?;
    rustix::net::listen(&fd, BACKLOG)?;
    Ok(UnixListener::from(fd))
}

/// Whether the data directory has a file that leads to an admin socket.
pub fn has_socket_file(data: &Path) -> bool {
    data.join(FILE).exists() || data.join(fallback::FILE).exists()
}

pub fn remove_socket_file(data: &Path) {
    // If the removal fails, connections are refused and the next start replaces the file.
    let _ = fs::remove_file(data.join(FILE));
    let _ = fs::remove_file(data.join(fallback::FILE));
}

pub async fn serve(listener: UnixListener, handler: AdminHandler, shutdown: impl Future) {
    let Ok(listener) = Pollable::new(listener) else { return };
    let admin_clients = Rc::new(Cell::new(0));
    let mut shutdown = pin!(async {
        shutdown.await;
        false
    });
    loop {
        match listener.get_ref().accept() {
            Ok((stream, _)) => serve_client(stream, &handler, &admin_clients),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                let ready = async { listener.readable().await.is_ok() };
                if !future::or(shutdown.as_mut(), ready).await {
                    return;
                }
            }
            Err(_) => {
                let waited = async {
                    executor::sleep(ACCEPT_RETRY_DELAY).await;
                    true
                };
                if !future::or(shutdown.as_mut(), waited).await {
                    return;
                }
            }
        }
    }
}

struct ClientPermit(Rc<Cell<usize>>);

impl Drop for ClientPermit {
    fn drop(&mut self) {
        self.0.set(self.0.get() - 1);
    }
}

fn serve_client(stream: UnixStream, handler: &AdminHandler, admin_clients: &Rc<Cell<usize>>) {
    let Ok(mut conn) = AdminConnection::new(stream) else { return };
    let is_full = admin_clients.get() >= ADMIN_CLIENTS_MAX;
    admin_clients.set(admin_clients.get() + 1);
    let (permit, handler) = (ClientPermit(admin_clients.clone()), handler.clone());
    executor::spawn(async move {
        let _permit = permit;
        let metrics = &handler.context.core_metrics;
        metrics.inc(if is_full { Counter::LimitOperators } else { Counter::OperatorQuestions });
        let result = if is_full {
            Err(CommandError::cannot_run(format!(
                "the limit of {ADMIN_CLIENTS_MAX} concurrent admin requests is reached; try again"
            )))
        } else {
            match conn.read_request().await {
                Ok(request) => handle_and_audit(&handler, request, &mut conn).await,
                Err(error) => Err(error),
            }
        };
        let last = match result {
            Ok(value) => ResponseLine::Done(value),
            Err(error) => ResponseLine::Refused(error),
        };
        // An error means that the client has disconnected.
        let _ = conn.write_line(&last).await;
    })
    .detach();
}

async fn handle_and_audit(
    handler: &AdminHandler,
    request: Request,
    conn: &mut AdminConnection,
) -> CommandResult {
    if request == Request::Status {
        return Ok(to_json(&status::collect_with_outages(handler).await));
    }

    let peer = peer::peer_credentials(conn.0.get_ref())?;
    let audited = audit::start_record(&request, peer);
    let result = scope(audited.clone(), pin!(handler.handle(request, conn))).await;
    audited.inspect(|audited| audited.finish(if result.is_ok() { 200 } else { 400 }));
    result
}

struct AdminConnection(Pollable<UnixStream>);

impl AdminConnection {
    /// Wraps an accepted stream. Fails if the peer is neither the server's user nor root.
    fn new(stream: UnixStream) -> io::Result<Self> {
        let uid = peer::peer_credentials(&stream)?.uid;
        if uid != rustix::process::geteuid() && !uid.is_root() {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        stream.set_nonblocking(true)?;
        Ok(Self(Pollable::new(stream)?))
    }

    async fn read_request(&mut self) -> Result<Request, CommandError> {
        let timeout = async {
            executor::sleep(REQUEST_TIMEOUT).await;
            Err(CommandError::cannot_run(format!(
                "no request received within {} s",
                REQUEST_TIMEOUT.as_secs()
            )))
        };
        let line = future::or(self.read_line(), timeout).await?;
        serde_json::from_slice(&line).map_err(|error| {
            let version = env!("CARGO_PKG_VERSION");
            CommandError::cannot_run(format!("nacre {version} cannot parse the request: {error}"))
        })
    }

    async fn read_line(&self) -> Result<Vec<u8>, CommandError> {
        let mut line = Vec::new();
        let mut chunk = [0; 4_096];
        loop {
            match self.0.get_ref().read(&mut chunk) {
                Ok(0) => return Err(CommandError::cannot_run("the request is truncated")),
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
                return Err(CommandError::cannot_run(text));
            }
        }
    }

    async fn write_line(&self, line: &ResponseLine) -> io::Result<()> {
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
                    let writable = self.0.writable();
                    let timeout = async {
                        executor::sleep(WRITE_TIMEOUT).await;
                        Err(io::ErrorKind::TimedOut.into())
                    };
                    future::or(writable, timeout).await?;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl ResponseWriter for AdminConnection {
    async fn write_part(&mut self, part: Value) -> io::Result<()> {
        self.write_line(&ResponseLine::Part(part)).await
    }

    async fn write_bytes(&mut self, bytes: Bytes) -> io::Result<()> {
        self.write_line(&ResponseLine::Bytes(bytes.len())).await?;
        self.write(&bytes).await
    }
}
