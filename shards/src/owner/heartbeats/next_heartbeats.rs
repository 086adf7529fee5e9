//! When the clients that were told "not found" will send their next heartbeat.
//!
//! That response has the server's default interval, because the instance's own is unknown. An SDK
//! registers again and then sleeps for that interval, which may exceed the instance's timeouts.

use crate::distro::address_hash;

/// Addresses share entries, so that nothing grows. A collision delays an expiry by one interval.
const ENTRIES: usize = 256;

#[derive(Debug)]
pub struct NextHeartbeats {
    due_ms: Box<[u64; ENTRIES]>,
}

impl Default for NextHeartbeats {
    fn default() -> Self {
        Self { due_ms: Box::new([0; ENTRIES]) }
    }
}

fn entry_of(ip: &str, port: i32) -> usize {
    address_hash(ip, port) as usize % ENTRIES
}

impl NextHeartbeats {
    pub fn expect(&mut self, ip: &str, port: i32, due_ms: u64) {
        let entry = &mut self.due_ms[entry_of(ip, port)];
        *entry = due_ms.max(*entry);
    }

    /// Returns a time in the past if the client has not been told to wait.
    pub fn due_ms(&self, ip: &str, port: i32) -> u64 {
        self.due_ms[entry_of(ip, port)]
    }
}
