//! Queries over UDP. What is known is answered at once, without a task and without the heap.

use super::limits::{DATAGRAM_BYTES_MAX, DATAGRAMS_IN_A_ROW_MAX, QUERY_BYTES_MAX};
use super::{Dns, Over, Step, forward};
use nacre_runtime::executor::{Pollable, spawn};
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::rc::Rc;

/// Answers queries as long as the core runs.
///
/// # Errors
/// The socket cannot be waited for.
pub async fn serve(dns: Rc<Dns>, socket: UdpSocket) -> io::Result<()> {
    let socket = Rc::new(Pollable::new(socket)?);
    // Of a longer query the end is missing, so it is malformed.
    let mut packet = [0; QUERY_BYTES_MAX];
    let mut out = [0; DATAGRAM_BYTES_MAX];
    loop {
        socket.readable().await?;
        for _ in 0..DATAGRAMS_IN_A_ROW_MAX {
            let (length, from) = match socket.get_ref().recv_from(&mut packet) {
                Ok(received) => received,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                // An earlier answer was refused by its receiver.
                Err(_) => continue,
            };
            let query = &packet[..length];
            match dns.answer((query, from.ip()), Over::Udp, false, &mut out) {
                // What the kernel has no room for is lost, as datagrams may be. Clients ask again.
                Step::Answered(length) => _ = socket.get_ref().send_to(&out[..length], from),
                Step::Silence => {}
                step => later(&dns, &socket, (query, from), step),
            }
        }
    }
}

/// Answers a query when what it needs is there.
fn later(
    dns: &Rc<Dns>,
    socket: &Rc<Pollable<UdpSocket>>,
    (query, from): (&[u8], SocketAddr),
    step: Step,
) {
    // Silence if too many wait: clients ask again.
    let Some(waiting) = dns.wait() else { return };
    let (dns, socket, query) = (Rc::clone(dns), Rc::clone(socket), query.to_vec());
    spawn(async move {
        let mut out = [0; DATAGRAM_BYTES_MAX];
        let length = match step {
            Step::Forward(edns_at) => {
                forward::answer(&dns, (&query, from.ip(), edns_at), Over::Udp, &mut out).await
            }
            Step::Wait(label) => {
                dns.wait_until_cached(&label).await;
                match dns.answer((&query, from.ip()), Over::Udp, true, &mut out) {
                    Step::Answered(length) => length,
                    _ => return,
                }
            }
            Step::Answered(_) | Step::Silence => return,
        };
        let _ = socket.get_ref().send_to(&out[..length], from);
        drop(waiting);
    })
    .detach();
}
