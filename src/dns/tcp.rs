//! Queries over TCP: each message has a length prefix (RFC 7766).

use super::limits::{
    CONNECTIONS_MAX, IO_TIMEOUT, QUERIES_PER_CONNECTION_MAX, QUERY_BYTES_MAX,
    TCP_RESPONSE_BYTES_MAX,
};
use super::{Dns, QueryAction, Transport, forward};
use nacre_node::telemetry::counter::Counter;
use nacre_runtime::executor::{Pollable, sleep, spawn, with_timeout, yield_now};
use nacre_runtime::process::open_files;
use std::cell::Cell;
use std::io::{self, ErrorKind, Read};
use std::net::{IpAddr, TcpListener, TcpStream};
use std::rc::Rc;
use std::time::Duration;

/// Pause after a failed accept, which is usually caused by a lack of descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Accepts connections as long as the core runs. `open` counts the connections of all listeners.
pub async fn serve(dns: Rc<Dns>, listener: TcpListener, open: Rc<Cell<usize>>) -> io::Result<()> {
    let listener = Pollable::new(listener)?;
    loop {
        // Yields, so that a flood of connections cannot starve other tasks.
        yield_now().await;
        let (stream, from) = match listener.get_ref().accept() {
            Ok(accepted) => accepted,
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                listener.readable().await?;
                continue;
            }
            Err(_) => {
                sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };
        if open.get() >= CONNECTIONS_MAX {
            dns.metrics.inc(Counter::LimitDnsConnections);
            continue;
        }
        if !open_files::admit_client(&stream) {
            continue;
        }
        let permit = ConnectionPermit::acquire(&open);
        let dns = Rc::clone(&dns);
        spawn(async move {
            // Errors are ignored: the client sees the connection close.
            let _ = serve_connection(&dns, stream, from.ip()).await;
            drop(permit);
        })
        .detach();
    }
}

struct ConnectionPermit(Rc<Cell<usize>>);

impl ConnectionPermit {
    fn acquire(open: &Rc<Cell<usize>>) -> Self {
        open.set(open.get() + 1);
        Self(Rc::clone(open))
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.0.set(self.0.get() - 1);
    }
}

async fn serve_connection(dns: &Rc<Dns>, stream: TcpStream, from: IpAddr) -> io::Result<()> {
    stream.set_nonblocking(true)?;
    stream.set_nodelay(true)?;
    let stream = Pollable::new(stream)?;
    let (mut query, mut out) = (Vec::new(), Vec::new());
    for _ in 0..QUERIES_PER_CONNECTION_MAX {
        // Yields, because many queries may be pipelined.
        yield_now().await;
        let timed_out = || io::Error::from(ErrorKind::TimedOut);
        with_timeout(IO_TIMEOUT, read_message(&stream, &mut query))
            .await
            .ok_or_else(timed_out)??;
        out.resize(2 + TCP_RESPONSE_BYTES_MAX, 0);
        let length = respond(dns, &query, from, &mut out[2..]).await?;
        out[..2].copy_from_slice(&(length as u16).to_be_bytes());
        with_timeout(IO_TIMEOUT, stream.write_all(&out[..2 + length]))
            .await
            .ok_or_else(timed_out)??;
        // Free the buffers, so that an idle connection holds no memory.
        (query, out) = (Vec::new(), Vec::new());
    }
    Ok(())
}

async fn respond(dns: &Rc<Dns>, query: &[u8], from: IpAddr, out: &mut [u8]) -> io::Result<usize> {
    let aborted = || io::Error::from(ErrorKind::ConnectionAborted);
    let mut step = dns.respond((query, from), Transport::Tcp, false, out);
    if let QueryAction::Wait(_) | QueryAction::Forward(_) = step {
        let _waiting = dns.try_defer_query(from).ok_or_else(aborted)?;
        match step {
            QueryAction::Forward(edns_at) => {
                return Ok(forward::forward(dns, (query, from, edns_at), Transport::Tcp, out).await);
            }
            QueryAction::Wait(label) => dns.wait_until_cached(&label).await,
            _ => {}
        }
        step = dns.respond((query, from), Transport::Tcp, true, out);
    }
    match step {
        QueryAction::Respond(length) => Ok(length),
        _ => Err(aborted()),
    }
}

pub async fn read_message(stream: &Pollable<TcpStream>, into: &mut Vec<u8>) -> io::Result<()> {
    let mut length = [0; 2];
    read_exact(stream, &mut length).await?;
    let length = usize::from(u16::from_be_bytes(length));
    if length > QUERY_BYTES_MAX {
        return Err(ErrorKind::InvalidData.into());
    }
    into.resize(length, 0);
    read_exact(stream, into).await
}

pub async fn read_exact(stream: &Pollable<TcpStream>, mut buffer: &mut [u8]) -> io::Result<()> {
    while !buffer.is_empty() {
        match stream.read_with(|mut it| it.read(buffer)).await? {
            0 => return Err(ErrorKind::UnexpectedEof.into()),
            count => buffer = &mut buffer[count..],
        }
    }
    Ok(())
}
