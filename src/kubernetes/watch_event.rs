//! Events that the watch tasks send to the reconciler threads.

use super::limits::EVENTS_MAX;
use super::objects::Object;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

#[derive(Debug)]
pub struct WatchEvent {
    /// The leader term in which the watch was started. Events of earlier terms are ignored.
    pub term: u64,
    pub change: ObjectChange,
}

#[derive(Debug)]
pub enum ObjectChange {
    /// The complete list of objects in the watch scope with this index.
    Listed {
        scope: usize,
        objects: Vec<Object>,
    },
    Applied(Object),
    Deleted(Object),
}

/// Waits for an event, and passes it and those already queued to `handle`. Returns false if the
/// watch tasks have ended.
pub fn receive_events(
    inbox: &Receiver<WatchEvent>,
    timeout: Duration,
    handle: impl FnMut(WatchEvent),
) -> bool {
    match inbox.recv_timeout(timeout) {
        Ok(first) => [first].into_iter().chain(inbox.try_iter().take(EVENTS_MAX)).for_each(handle),
        Err(RecvTimeoutError::Timeout) => {}
        Err(RecvTimeoutError::Disconnected) => return false,
    }
    true
}
