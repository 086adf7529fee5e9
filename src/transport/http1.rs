//! The per-core HTTP/1.1 server: hyper on sockets that the core's executor polls.
//!
//! Invariants: a core has at most [`limits::CONNECTIONS_MAX`] connections and at most
//! [`limits::HEAD_BYTES_CORE_MAX`] bytes of unfinished request heads; no connection outlives its
//! deadline; nothing a client sends causes a panic. Paths and everything specific to Nacos belong
//! to the handler.

mod bad_head;
pub mod body;
pub mod date;
mod deferred;
pub mod form;
pub mod gzip;
pub mod limits;
mod opening;
mod readiness;
pub mod reply;
pub mod server;
mod stream;
mod watch;

use limits::HELPER_NICE;
use nacre_runtime::executor;
use rustix::process::{getpriority_process, setpriority_process};

pub use watch::DeadlineExtension;

pub use hyper::body::Incoming;
pub use hyper::{Method, StatusCode, header};

pub type Request = hyper::Request<hyper::body::Incoming>;

#[derive(Debug, Clone)]
pub struct ConnectionInfo {
    /// The client's address, as the PROXY header of a trusted proxy names it if there is one.
    pub peer: std::net::SocketAddr,
    /// The server's address that the client connected to.
    pub local: std::net::SocketAddr,
    pub deadline: DeadlineExtension,
}

/// Gives this thread a tenth of the CPU share of a competing core thread. Errors are ignored.
pub fn lower_thread_priority() {
    let nice = getpriority_process(None).unwrap_or(0);
    if nice < HELPER_NICE {
        _ = setpriority_process(None, HELPER_NICE);
    }
}

pub async fn pause(duration: std::time::Duration) {
    executor::sleep(duration).await;
}
