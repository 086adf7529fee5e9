//! One core's UDP socket: pushes service lists to clients of the HTTP API and receives their
//! acknowledgements (`http-api.md` 3.5).
//!
//! The reactor sends with a direct system call. Receiving is a task of the core's executor, which
//! runs only when the kernel reports input.

use super::limits::DATAGRAM_BYTES_MAX;
use super::shard_client::ShardClient;
use bytes::Bytes;
use flate2::write::GzEncoder;
use nacre_proto::json;
use nacre_proto::open_api::DatagramAck;
use nacre_runtime::executor::Pollable;
use nacre_transport::DEFLATE_LEVEL;
use std::cell::Cell;
use std::io::{self, Write};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::fd::{AsFd, OwnedFd};
use std::rc::Rc;

/// Datagrams of at least this size are compressed, as in Nacos.
const COMPRESS_BYTES_MIN: usize = 1_024;

/// Maximum size of an acknowledgement (typically 70 bytes). Longer ones are dropped.
const ACK_BYTES_MAX: usize = 512;

/// Maximum acknowledgements read before yielding to the executor's other tasks.
const ACK_BATCH_MAX: usize = 64;

/// One core's UDP socket. An ephemeral port suffices, as clients acknowledge to the source address.
#[derive(Debug)]
pub struct DatagramSocket {
    socket: UdpSocket,
    is_v4: bool,
    /// The last instance list's sequence number and datagram, reused for its other subscribers.
    last: (u64, Bytes),
    dropped: Rc<Cell<u64>>,
}

impl DatagramSocket {
    pub fn bind(ip: IpAddr) -> io::Result<Self> {
        let socket = UdpSocket::bind(SocketAddr::new(ip, 0))?;
        socket.set_nonblocking(true)?;
        let dropped = Rc::default();
        Ok(Self { socket, is_v4: ip.is_ipv4(), last: (0, Bytes::new()), dropped })
    }

    /// Number of datagrams that the kernel rejected or that were too long.
    pub fn dropped_count(&self) -> u64 {
        self.dropped.get()
    }

    /// Sends an instance list over UDP. Errors are ignored, because the client also polls.
    pub fn send(&mut self, to: SocketAddr, number: u64, list: &Bytes) {
        if self.last.0 != number {
            self.last = (number, encode_datagram(number, list));
        }
        let bytes = &self.last.1;
        let fits = to.is_ipv4() == self.is_v4 && bytes.len() <= DATAGRAM_BYTES_MAX;
        if !fits || self.socket.send_to(bytes, to).is_err() {
            self.dropped.set(self.dropped.get() + 1);
        }
    }

    /// Returns an endless task that receives UDP push acknowledgements. Call it on the core.
    pub fn ack_receiver_task(
        &self,
        shard_client: ShardClient,
    ) -> io::Result<impl Future<Output = ()> + use<>> {
        let socket = self.socket.try_clone()?;
        let readiness: OwnedFd = self.socket.as_fd().try_clone_to_owned()?;
        let readiness = Pollable::new(readiness)?;
        Ok(async move {
            while readiness.readable().await.is_ok() {
                receive_acks(&socket, &shard_client);
            }
        })
    }
}

fn receive_acks(socket: &UdpSocket, shard_client: &ShardClient) {
    let mut bytes = [0; ACK_BYTES_MAX];
    for _ in 0..ACK_BATCH_MAX {
        let Ok((length, from)) = socket.recv_from(&mut bytes) else { return };
        let Ok(Some(ack)) = DatagramAck::parse(&bytes[..length]) else { continue };
        if let Some(number) = ack.push_number() {
            shard_client.queue_datagram_ack(from, number);
        }
    }
}

/// Encodes `{"type":"dom","data":"<list as text>","lastRefTime":<number>}`, gzipped if long.
fn encode_datagram(number: u64, list: &Bytes) -> Bytes {
    let mut out = Vec::with_capacity(list.len() + list.len() / 4 + 64);
    out.extend_from_slice(b"{\"type\":\"dom\",\"data\":");
    json::write_string(&mut out, &String::from_utf8_lossy(list));
    out.extend_from_slice(b",\"lastRefTime\":");
    json::write_u64(&mut out, number);
    out.push(b'}');
    if out.len() < COMPRESS_BYTES_MIN {
        return Bytes::from(out);
    }
    let mut gzip = GzEncoder::new(Vec::with_capacity(out.len() / 4), DEFLATE_LEVEL);
    match gzip.write_all(&out).and_then(|()| gzip.finish()) {
        Ok(compressed) => Bytes::from(compressed),
        // Compressing in memory cannot fail, but clients accept an uncompressed datagram anyway.
        Err(_) => Bytes::from(out),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::read::GzDecoder;
    use serde_json::Value;
    use std::io::Read;

    fn decode_datagram(bytes: &[u8]) -> Value {
        let mut text = Vec::new();
        match bytes.starts_with(&[0x1f, 0x8b]) {
            true => _ = GzDecoder::new(bytes).read_to_end(&mut text).unwrap(),
            false => text = bytes.to_vec(),
        }
        serde_json::from_slice(&text).unwrap()
    }

    #[test]
    fn only_long_datagrams_are_compressed() {
        for (bytes, compressed) in [(10, false), (900, false), (1_100, true), (40_000, true)] {
            let list = format!("{{\"name\":\"{}\"}}", "n".repeat(bytes));
            let datagram = encode_datagram(7, &Bytes::from(list.clone()));
            assert_eq!(datagram.starts_with(&[0x1f, 0x8b]), compressed, "{bytes}");
            let datagram = decode_datagram(&datagram);
            assert_eq!((&datagram["type"], &datagram["lastRefTime"]), (&"dom".into(), &7.into()));
            assert_eq!(datagram["data"], list);
        }
    }

    #[test]
    fn udp_socket_sends_instance_lists_and_counts_dropped_datagrams() {
        let peer = UdpSocket::bind("127.0.0.1:0").unwrap();
        let to = peer.local_addr().unwrap();
        let mut datagrams = DatagramSocket::bind("127.0.0.1".parse().unwrap()).unwrap();
        datagrams.send(to, 7, &Bytes::from_static(b"{}"));
        let mut bytes = [0; 100];
        let length = peer.recv(&mut bytes).unwrap();
        assert_eq!(decode_datagram(&bytes[..length])["data"], "{}");
        datagrams.send("[::1]:9".parse().unwrap(), 7, &Bytes::from_static(b"{}"));
        assert_eq!(datagrams.dropped_count(), 1);
    }
}
