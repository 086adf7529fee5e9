//! A TCP relay in front of the API server, for outages that affect only one test.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

pub struct Relay {
    pub address: SocketAddr,
    /// The relay's open connections; `None` during a simulated outage.
    connections: Arc<Mutex<Option<Vec<TcpStream>>>>,
}

impl Relay {
    /// Listens on a loopback address. With `is_proxy`, clients must start with an HTTP `CONNECT`.
    pub fn start(ip: &str, target_port: u16, is_proxy: bool) -> Self {
        let listener = TcpListener::bind((ip, 0)).expect("a free port");
        let address = listener.local_addr().expect("its address");
        let connections = Arc::new(Mutex::new(Some(Vec::new())));
        let shared = connections.clone();
        thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                let mut open = shared.lock().unwrap();
                let Some(open) = open.as_mut() else { continue };
                if is_proxy && accept_tunnel(&mut client).is_err() {
                    continue;
                }
                let server = TcpStream::connect(("127.0.0.1", target_port)).expect("connect");
                forward(&client, &server);
                forward(&server, &client);
                open.push(client);
            }
        });
        Self { address, connections }
    }

    /// Closes all connections and drops new ones until [`Relay::resume`] is called.
    pub fn interrupt(&self) {
        for connection in self.connections.lock().unwrap().take().into_iter().flatten() {
            let _ = connection.shutdown(Shutdown::Both);
        }
    }

    pub fn resume(&self) {
        self.connections.lock().unwrap().get_or_insert_default();
    }
}

fn accept_tunnel(client: &mut TcpStream) -> std::io::Result<()> {
    let (mut head, mut byte) = (Vec::new(), [0]);
    while !head.ends_with(b"\r\n\r\n") {
        client.read_exact(&mut byte)?;
        head.push(byte[0]);
    }
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n")
}

fn forward(from: &TcpStream, to: &TcpStream) {
    let [mut from, mut to] = [from, to].map(|stream| stream.try_clone().expect("a descriptor"));
    to.set_nodelay(true).expect("disable Nagle's algorithm");
    thread::spawn(move || {
        let _ = std::io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Both);
    });
}
