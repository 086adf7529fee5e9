//! An HTTP/2 server that drives the protocol state machines with one blocking thread per socket.

mod messages;
mod test_service;

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use nacre_transport::grpc::{Codec, Connection, Limits, PlainHttpPath};
use test_service::TestService;

const CHECK_INTERVAL: Duration = Duration::from_millis(20);

fn limits_with_health_paths() -> Limits {
    let page = |path: &str| PlainHttpPath {
        path: path.into(),
        body: bytes::Bytes::from_static(b"{\"status\":\"UP\"}"),
    };
    Limits { plain_paths: vec![page("/"), page("/health")], ..Limits::default() }
}

/// Serves connections until the process ends.
#[allow(
    clippy::disallowed_methods,
    reason = "a thread a connection is all the engine this server has"
)]
pub fn serve(listener: TcpListener) {
    for socket in listener.incoming().flatten() {
        std::thread::spawn(move || {
            if let Err(error) = ServerConnection::new(socket).and_then(ServerConnection::run) {
                eprintln!("broken: {error}");
            }
        });
    }
}

struct ServerConnection {
    socket: TcpStream,
    start: Instant,
    codec: Codec,
    connection: Connection,
    service: TestService,
    out: Vec<u8>,
}

impl ServerConnection {
    #[allow(clippy::disallowed_methods, reason = "there is no reactor whose clock it could use")]
    fn new(socket: TcpStream) -> std::io::Result<Self> {
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(CHECK_INTERVAL))?;
        let (mut codec, mut connection) =
            (Codec::new(limits_with_health_paths()), Connection::new(0));
        let mut out = Vec::new();
        connection.send_preface(&mut codec, &mut out);
        let service = TestService::default();
        Ok(Self { socket, start: Instant::now(), codec, connection, service, out })
    }

    fn run(mut self) -> std::io::Result<()> {
        let mut input = [0; 16_384];
        let mut is_open = true;
        while is_open {
            self.flush()?;
            let read = match self.socket.read(&mut input) {
                Ok(0) => break,
                Ok(bytes) => &input[..bytes],
                Err(error) if error.kind() == ErrorKind::WouldBlock => &[],
                Err(error) => return Err(error),
            };
            is_open = self.process_input(read);
        }
        self.flush()?;
        self.connection.release(&mut self.codec);
        // Ignore the error, which means that the peer has already disconnected.
        let _ = self.socket.shutdown(Shutdown::Write);
        // Drain the input, or the kernel sends a TCP reset that overtakes our GOAWAY frame.
        while matches!(self.socket.read(&mut input), Ok(bytes) if bytes > 0) {}
        Ok(())
    }

    /// Handles input and deadlines, and responds. Returns whether the connection stays open.
    fn process_input(&mut self, input: &[u8]) -> bool {
        let now_ms = self.start.elapsed().as_millis() as u64;
        let Self { codec, connection, service, out, .. } = self;
        let received = connection.receive(input, now_ms, codec, out, service);
        let result = received.and_then(|_| connection.check_deadlines(now_ms, codec, out, service));
        if let Err(closed) = &result {
            eprintln!("closed: {}", closed.reason.name());
        }
        service.reply(connection, codec, out);
        result.is_ok()
    }

    fn flush(&mut self) -> std::io::Result<()> {
        while !self.out.is_empty() {
            self.socket.write_all(&self.out)?;
            self.out.clear();
            self.connection.set_backlog(0, &mut self.codec, &mut self.out);
        }
        Ok(())
    }
}
