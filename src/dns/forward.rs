//! Forwards queries for names outside the zone to upstream servers.

use super::answer_writer::{Answer, NO_UPSTREAM};
use super::limits::{DATAGRAM_BYTES_MAX, PLAIN_BYTES_MAX};
use super::message::{self, Code, Query};
use super::{Dns, Over, tcp};
use nacre_node::telemetry::counter::Counter;
use nacre_runtime::executor::{Pollable, connect, within};
use nacre_runtime::process::open_files;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// Tries the upstream servers in order, and returns the length of the response in `out`.
pub async fn answer(
    dns: &Dns,
    (query, _from, edns_at): (&[u8], IpAddr, Option<usize>),
    over: Over,
    out: &mut [u8],
) -> usize {
    let mut asked = query.to_vec();
    // A random ID and source port prevent response spoofing.
    let id = (dns.random() as u16).to_be_bytes();
    asked[..2].copy_from_slice(&id);
    if let Some(at) = edns_at.filter(|_| over == Over::Udp) {
        // The response must fit in our datagram.
        let bytes = u16::from_be_bytes([query[at], query[at + 1]]).min(DATAGRAM_BYTES_MAX as u16);
        asked[at..at + 2].copy_from_slice(&bytes.to_be_bytes());
    }
    let (upstreams, timeout) = (&dns.settings.upstreams, dns.settings.upstream_timeout);
    for (index, upstream) in upstreams.iter().enumerate() {
        let answered = match over {
            Over::Udp => within(timeout, over_udp(*upstream, &asked, out)).await,
            Over::Tcp => within(timeout, over_tcp(*upstream, &asked, out)).await,
        };
        if let Some(Ok(length)) = answered {
            let has_failed = [Code::Failed as u8, Code::Refused as u8].contains(&(out[3] & 0x0f));
            if has_failed && index + 1 < upstreams.len() {
                continue;
            }
            out[..2].copy_from_slice(&query[..2]);
            dns.metrics.inc(Counter::DnsForwarded);
            return length;
        }
    }
    dns.metrics.inc(Counter::DnsNotForwarded);
    let Ok(query) = message::read(query) else { return 0 };
    let length = out.len();
    let mut answer = Answer::to(&query, out, length.min(PLAIN_BYTES_MAX));
    answer.offers_recursion(true).reason(NO_UPSTREAM).code(Code::Failed).end()
}

/// Whether this is the response to the request.
fn is_answer(asked: &[u8], answer: &[u8]) -> bool {
    let Ok(Query { question, .. }) = message::read(asked) else { return false };
    let is_response = answer.get(2).is_some_and(|flags| flags & 0x80 != 0);
    let asked_again = answer.get(12..12 + question.len());
    let is_same = asked_again.is_some_and(|again| again.eq_ignore_ascii_case(question));
    // A server that cannot parse the query may omit the question.
    let has_none = answer.len() >= 12 && answer[4..6] == [0, 0];
    is_response && answer[..2] == asked[..2] && (is_same || has_none)
}

fn check_descriptors() -> io::Result<()> {
    if open_files::admit_outbound() { Ok(()) } else { Err(ErrorKind::QuotaExceeded.into()) }
}

async fn over_udp(to: SocketAddr, asked: &[u8], out: &mut [u8]) -> io::Result<usize> {
    check_descriptors()?;
    let any: IpAddr = match to {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    // Each query gets its own port, which the kernel chooses at random.
    let socket = UdpSocket::bind((any, 0))?;
    socket.set_nonblocking(true)?;
    socket.connect(to)?;
    let socket = Pollable::new(socket)?;
    socket.get_ref().send(asked)?;
    // One extra byte, to detect a response that is too long.
    let mut answer = [0; DATAGRAM_BYTES_MAX + 1];
    loop {
        match socket.get_ref().recv(&mut answer) {
            Ok(length) if is_answer(asked, &answer[..length]) => {
                let place = out.get_mut(..length).ok_or(ErrorKind::InvalidData)?;
                place.copy_from_slice(&answer[..length]);
                return Ok(length);
            }
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => socket.readable().await?,
            Err(error) => return Err(error),
        }
    }
}

async fn over_tcp(to: SocketAddr, asked: &[u8], out: &mut [u8]) -> io::Result<usize> {
    check_descriptors()?;
    let stream = connect(to).await?;
    let mut message = (asked.len() as u16).to_be_bytes().to_vec();
    message.extend_from_slice(asked);
    tcp::write(&stream, &message).await?;
    let mut length = [0; 2];
    tcp::read(&stream, &mut length).await?;
    let length = usize::from(u16::from_be_bytes(length));
    tcp::read(&stream, &mut out[..length]).await?;
    match is_answer(asked, &out[..length]) {
        true => Ok(length),
        false => Err(ErrorKind::InvalidData.into()),
    }
}
