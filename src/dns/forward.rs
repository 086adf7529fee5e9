//! Forwards queries for names outside the zone to upstream servers.

use super::limits::{DATAGRAM_BYTES_MAX, NO_EDNS_BYTES_MAX};
use super::message::{self, Query, Rcode};
use super::response_writer::{NO_UPSTREAM, ResponseWriter};
use super::{Dns, Transport, tcp};
use nacre_node::telemetry::counter::Counter;
use nacre_runtime::executor::{Pollable, connect, with_timeout};
use nacre_runtime::process::open_files;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// Tries the upstream servers in order, and returns the length of the response in `out`.
pub async fn forward(
    dns: &Dns,
    (query, _from, edns_at): (&[u8], IpAddr, Option<usize>),
    transport: Transport,
    out: &mut [u8],
) -> usize {
    let mut request = query.to_vec();
    // A random ID and source port prevent response spoofing.
    let id = (dns.secure_random() as u16).to_be_bytes();
    request[..2].copy_from_slice(&id);
    if let Some(at) = edns_at.filter(|_| transport == Transport::Udp) {
        // Cap the EDNS payload size, so that the response fits in our datagram.
        let bytes = u16::from_be_bytes([query[at], query[at + 1]]).min(DATAGRAM_BYTES_MAX as u16);
        request[at..at + 2].copy_from_slice(&bytes.to_be_bytes());
    }
    let (upstreams, timeout) = (&dns.settings.upstreams, dns.settings.upstream_timeout);
    for (index, upstream) in upstreams.iter().enumerate() {
        let result = match transport {
            Transport::Udp => with_timeout(timeout, query_over_udp(*upstream, &request, out)).await,
            Transport::Tcp => with_timeout(timeout, query_over_tcp(*upstream, &request, out)).await,
        };
        if let Some(Ok(length)) = result {
            let has_failed =
                [Rcode::ServFail as u8, Rcode::Refused as u8].contains(&(out[3] & 0x0f));
            if has_failed && index + 1 < upstreams.len() {
                continue;
            }
            out[..2].copy_from_slice(&query[..2]);
            dns.metrics.inc(Counter::DnsForwarded);
            return length;
        }
    }
    dns.metrics.inc(Counter::DnsNotForwarded);
    let Ok(query) = message::parse(query) else { return 0 };
    let length = out.len();
    let mut response = ResponseWriter::new(&query, out, length.min(NO_EDNS_BYTES_MAX));
    response
        .set_recursion_available(true)
        .with_extended_error(NO_UPSTREAM)
        .with_rcode(Rcode::ServFail)
        .finish()
}

fn is_response_to(request: &[u8], response: &[u8]) -> bool {
    let Ok(Query { question, .. }) = message::parse(request) else { return false };
    let is_response = response.get(2).is_some_and(|flags| flags & 0x80 != 0);
    let echoed = response.get(12..12 + question.len());
    let is_same = echoed.is_some_and(|again| again.eq_ignore_ascii_case(question));
    // A server that cannot parse the query may omit the question.
    let has_no_question = response.len() >= 12 && response[4..6] == [0, 0];
    is_response && response[..2] == request[..2] && (is_same || has_no_question)
}

fn check_free_descriptors() -> io::Result<()> {
    if open_files::admit_outbound() { Ok(()) } else { Err(ErrorKind::QuotaExceeded.into()) }
}

async fn query_over_udp(to: SocketAddr, request: &[u8], out: &mut [u8]) -> io::Result<usize> {
    check_free_descriptors()?;
    let any: IpAddr = match to {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    // Each query gets its own port, which the kernel chooses at random.
    let socket = UdpSocket::bind((any, 0))?;
    socket.set_nonblocking(true)?;
    socket.connect(to)?;
    let socket = Pollable::new(socket)?;
    socket.get_ref().send(request)?;
    // Allocate one extra byte, to detect a response that is too long.
    let mut response = [0; DATAGRAM_BYTES_MAX + 1];
    loop {
        match socket.get_ref().recv(&mut response) {
            Ok(length) if is_response_to(request, &response[..length]) => {
                let target = out.get_mut(..length).ok_or(ErrorKind::InvalidData)?;
                target.copy_from_slice(&response[..length]);
                return Ok(length);
            }
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => socket.readable().await?,
            Err(error) => return Err(error),
        }
    }
}

async fn query_over_tcp(to: SocketAddr, request: &[u8], out: &mut [u8]) -> io::Result<usize> {
    check_free_descriptors()?;
    let stream = connect(to).await?;
    let mut message = (request.len() as u16).to_be_bytes().to_vec();
    message.extend_from_slice(request);
    stream.write_all(&message).await?;
    let mut length = [0; 2];
    tcp::read_exact(&stream, &mut length).await?;
    let length = usize::from(u16::from_be_bytes(length));
    tcp::read_exact(&stream, &mut out[..length]).await?;
    match is_response_to(request, &out[..length]) {
        true => Ok(length),
        false => Err(ErrorKind::InvalidData.into()),
    }
}
