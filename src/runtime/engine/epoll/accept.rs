//! Accepts pending connections, and stores each in the most recently freed socket slot.

use super::{Engine, SOCKET_EVENTS, source};
use crate::engine::Handler;
use crate::engine::limits::ACCEPT_RETRY_MS;
use crate::process::open_files;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::io::Errno;
use rustix::net::{SocketFlags, acceptfrom_with};
use std::fs::File;
use std::net::{Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;

/// Opens a spare descriptor, which can be closed when the open-files limit is reached.
pub(super) fn open_reserve_fd() -> Option<OwnedFd> {
    File::open("/dev/null").ok().map(OwnedFd::from)
}

impl Engine {
    /// Accepts a bounded number of connections. If more are pending, epoll fires again.
    pub(super) fn accept(&mut self, listener: usize, handler: &mut impl Handler) {
        let Some(batch) = self.sends.admit_accepts(listener) else { return };
        for _ in 0..batch {
            let Some(listener) = self.listeners.get(listener) else { return };
            let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
            let accepted = acceptfrom_with(&listener.fd, flags);
            match accepted
                .inspect_err(|it| open_files::record_accept_error(Some(it.raw_os_error())))
            {
                Ok((fd, peer)) => {
                    let peer = peer.and_then(|peer| SocketAddr::try_from(peer).ok());
                    // The fallback is unused: a TCP connection always has a peer address.
                    let peer = peer.unwrap_or((Ipv6Addr::UNSPECIFIED, 0).into());
                    self.register_socket(fd, peer, handler);
                }
                Err(Errno::AGAIN) => return,
                Err(Errno::MFILE | Errno::NFILE) if self.reserve_fd.take().is_some() => {
                    // Use the freed descriptor to accept and close, so the client does not hang.
                    let rejected = acceptfrom_with(&listener.fd, flags);
                    self.sends.counters.rejected += u64::from(rejected.is_ok());
                    drop(rejected);
                    self.reserve_fd = open_reserve_fd();
                }
                Err(error) => {
                    self.sends.counters.accept_errors += 1;
                    if matches!(error, Errno::MFILE | Errno::NFILE | Errno::NOMEM | Errno::NOBUFS) {
                        // The host lacks resources: an immediate retry would spin.
                        return self.pause_accepting(self.sends.now_ms + ACCEPT_RETRY_MS);
                    }
                }
            }
        }
    }

    pub(super) fn pause_accepting(&mut self, until_ms: u64) {
        if self.accept_retry_ms == 0 {
            self.set_listener_events(EventFlags::empty());
        }
        self.accept_retry_ms = self.accept_retry_ms.max(until_ms);
    }

    pub(super) fn resume_accepting(&mut self) {
        if self.accept_retry_ms > 0 && self.sends.now_ms >= self.accept_retry_ms {
            self.accept_retry_ms = 0;
            self.set_listener_events(EventFlags::IN);
        }
    }

    fn set_listener_events(&self, flags: EventFlags) {
        for (number, listener) in self.listeners.iter().enumerate() {
            let data = EventData::new_u64(source::LISTENER + number as u64);
            // Cannot fail: the listener is registered, and no memory is needed.
            let _ = epoll::modify(&self.epoll, &listener.fd, data, flags);
        }
    }

    fn register_socket(&mut self, fd: OwnedFd, peer: SocketAddr, handler: &mut impl Handler) {
        if self.occupied_slots() >= self.connections_max as usize || !open_files::admit_client(&fd)
        {
            self.sends.counters.rejected += 1;
            return;
        }
        let slot = self.free.pop().unwrap_or_else(|| {
            self.descriptors.push(None);
            (self.descriptors.len() - 1) as u32
        });
        let socket = self.sends.table.open(slot);
        if epoll::add(&self.epoll, &fd, super::token(socket), SOCKET_EVENTS).is_err() {
            // The per-user limit of epoll watches is reached.
            self.sends.counters.accept_errors += 1;
            self.sends.table.free(socket);
            self.free.push(slot);
            return;
        }
        self.descriptors[slot as usize] = Some(fd);
        self.sends.table.get(socket).expect("just opened").receiving = true;
        self.sends.counters.accepted += 1;
        handler.on_accepted(&mut self.sends, socket, peer);
    }
}
