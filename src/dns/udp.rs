//! Queries over UDP. Cached names are served immediately, without a task or an allocation.

use super::limits::{DATAGRAM_BATCH_MAX, DATAGRAM_BYTES_MAX, QUERY_BYTES_MAX};
use super::{Dns, QueryAction, Transport, forward};
use nacre_runtime::executor::{Pollable, spawn};
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::rc::Rc;

pub async fn serve(dns: Rc<Dns>, socket: UdpSocket) -> io::Result<()> {
    let socket = Rc::new(Pollable::new(socket)?);
    // A longer query is truncated, and therefore malformed.
    let mut packet = [0; QUERY_BYTES_MAX];
    let mut out = [0; DATAGRAM_BYTES_MAX];
    loop {
        socket.readable().await?;
        for _ in 0..DATAGRAM_BATCH_MAX {
            let (length, from) = match socket.get_ref().recv_from(&mut packet) {
                Ok(received) => received,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                // Ignore ICMP errors that an earlier response caused.
                Err(_) => continue,
            };
            let query = &packet[..length];
            match dns.respond((query, from.ip()), Transport::Udp, false, &mut out) {
                // If the send buffer is full, the datagram is dropped. Clients retry.
                QueryAction::Respond(length) => _ = socket.get_ref().send_to(&out[..length], from),
                QueryAction::Ignore => {}
                step => respond_deferred(&dns, &socket, (query, from), step),
            }
        }
    }
}

fn respond_deferred(
    dns: &Rc<Dns>,
    socket: &Rc<Pollable<UdpSocket>>,
    (query, from): (&[u8], SocketAddr),
    step: QueryAction,
) {
    // Drop the query if too many others are already waiting; DNS clients retry.
    let Some(permit) = dns.try_defer_query(from.ip()) else { return };
    let (dns, socket, query) = (Rc::clone(dns), Rc::clone(socket), query.to_vec());
    spawn(async move {
        let mut out = [0; DATAGRAM_BYTES_MAX];
        let length = match step {
            QueryAction::Forward(edns_at) => {
                forward::forward(&dns, (&query, from.ip(), edns_at), Transport::Udp, &mut out).await
            }
            QueryAction::Wait(label) => {
                dns.wait_until_cached(&label).await;
                match dns.respond((&query, from.ip()), Transport::Udp, true, &mut out) {
                    QueryAction::Respond(length) => length,
                    _ => return,
                }
            }
            QueryAction::Respond(_) | QueryAction::Ignore => return,
        };
        let _ = socket.get_ref().send_to(&out[..length], from);
        drop(permit);
    })
    .detach();
}
