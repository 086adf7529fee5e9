//! The agent's read-only local ports, which serve only the configs and services in the settings.

mod dns;
mod http;
mod redis;
mod status;

use crate::context::{Context, wait_for};
use crate::error::Error;
use crate::limits::CONNECTIONS_MAX;
use crate::report::{Component, Limit};
use crate::store::{self, Slot};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Semaphore;
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

/// The delay after a failed `accept`, which usually means that file descriptors are exhausted.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Timeout for a client to send a request or to read a response.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);

pub fn start_listeners(context: &Rc<Context>) -> Result<(), Error> {
    let (local, permits) = (&context.settings.local, Arc::new(Semaphore::new(CONNECTIONS_MAX)));
    if let Some(address) = local.http {
        spawn_accept_loop(context, address, &permits, |context, stream| {
            http::serve(context, stream, true)
        })?;
    }
    if let Some(address) = local.status {
        // The status port has its own limit, so remote clients cannot starve the other ports.
        let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX / 8));
        spawn_accept_loop(context, address, &permits, |context, stream| {
            http::serve(context, stream, false)
        })?;
    }
    if let Some(address) = local.dns {
        let socket = std::net::UdpSocket::bind(address)
            .and_then(|socket| socket.set_nonblocking(true).and(UdpSocket::from_std(socket)))
            .map_err(|error| Error::Listen(address, error))?;
        spawn_local(dns::serve_udp(context.clone(), socket));
        spawn_accept_loop(context, address, &permits, dns::serve_tcp)?;
    }
    if let Some(address) = local.redis {
        let keys = Rc::new(redis::LastReadVersions::default());
        spawn_accept_loop(context, address, &permits, move |context, stream| {
            redis::serve(context, keys.clone(), stream)
        })?;
    }
    Ok(())
}

fn spawn_accept_loop<F: Future + 'static>(
    context: &Rc<Context>,
    address: SocketAddr,
    permits: &Arc<Semaphore>,
    serve: impl Fn(Rc<Context>, TcpStream) -> F + 'static,
) -> Result<(), Error> {
    let listener = std::net::TcpListener::bind(address)
        .and_then(|socket| socket.set_nonblocking(true).and(TcpListener::from_std(socket)))
        .map_err(|error| Error::Listen(address, error))?;
    let (context, permits, subject) = (context.clone(), permits.clone(), address.to_string());
    spawn_local(async move {
        loop {
            match (listener.accept().await, permits.clone().try_acquire_owned()) {
                (Ok((stream, _)), Ok(permit)) => {
                    context.report.mark_recovered(Component::Listener, &subject);
                    let _ = stream.set_nodelay(true);
                    let connection = serve(context.clone(), stream);
                    spawn_local(async move {
                        // Errors are ignored, because they affect only this connection's client.
                        connection.await;
                        drop(permit);
                    });
                }
                (Ok(_), Err(_)) => context.report.count_limit(Limit::Connections),
                (Err(error), _) => {
                    context.report.failure(Component::Listener, &subject, error);
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    });
    Ok(())
}

/// Returns a slot's cached value. Waits briefly for it, as the agent may have just started.
async fn wait_for_value<T>(context: &Context, slot: &Slot<T>) -> Option<Rc<T>> {
    let arrival = async {
        tokio::select! {
            () = wait_for(slot, Option::is_some) => {}
            () = wait_for(&context.client.is_offline, |is_offline| *is_offline) => {}
        }
    };
    let _ = timeout(context.settings.connection.timeout, arrival).await;
    store::slot_value(slot)
}
