//! A TCP relay in front of a test's database, which can stall and rewrite what a node sends.

use nacre_testkit::database::DatabaseServer;
use nacre_testkit::wait::POLL_INTERVAL;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

/// A string to find in the node's requests, and its replacement of the same length.
type Rewrite = Option<(&'static str, &'static str)>;

pub struct Relay {
    port: u16,
    is_stalled: Arc<AtomicBool>,
}

impl Relay {
    /// Starts a relay on a free port. Its threads run until the test process exits.
    pub fn start(engine: &DatabaseServer, rewrite: Rewrite) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("bind the relay");
        let port = listener.local_addr().expect("its address").port();
        let is_stalled = Arc::new(AtomicBool::new(false));
        let (database_port, shared) = (engine.port(), is_stalled.clone());
        thread::spawn(move || {
            for node in listener.incoming().map_while(Result::ok) {
                let Ok(database) = TcpStream::connect(("127.0.0.1", database_port)) else {
                    continue;
                };
                for (from, to, rewrite) in [(&node, &database, rewrite), (&database, &node, None)] {
                    let [from, to] = [from, to].map(|end| end.try_clone().expect("share a socket"));
                    let is_stalled = shared.clone();
                    thread::spawn(move || forward(from, to, rewrite, &is_stalled));
                }
            }
        });
        Self { port, is_stalled }
    }

    /// The database URL setting that makes a node connect through the relay.
    pub fn url(&self, engine: &DatabaseServer, parameters: &str) -> String {
        engine.url(parameters).replace(&format!(":{}/", engine.port()), &format!(":{}/", self.port))
    }

    /// While stalled, connections are accepted and stay open, but no byte is forwarded.
    pub fn set_stalled(&self, is_stalled: bool) {
        self.is_stalled.store(is_stalled, Ordering::Relaxed);
    }
}

fn forward(mut from: TcpStream, mut to: TcpStream, rewrite: Rewrite, is_stalled: &AtomicBool) {
    let _ = to.set_nodelay(true);
    let mut buffer = vec![0; 1 << 16];
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        let bytes = &mut buffer[..length];
        if let Some((old, new)) = rewrite
            && let Some(at) = bytes.windows(old.len()).position(|part| part == old.as_bytes())
        {
            bytes[at..at + old.len()].copy_from_slice(new.as_bytes());
        }
        while is_stalled.load(Ordering::Relaxed) {
            thread::sleep(POLL_INTERVAL);
        }
        if to.write_all(bytes).is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Both);
}
