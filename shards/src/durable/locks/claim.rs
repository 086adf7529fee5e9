//! Locks with their holders and waiters.

use crate::codec::{DecodeError, Reader, Writer};
use std::collections::VecDeque;
use std::sync::Arc;

/// Nacos' lock types. The discriminants are persisted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum LockType {
    Mutex = 1,
    Reentrant = 2,
    NonReentrant = 3,
}

impl LockType {
    pub const ALL: [Self; 3] = [Self::Mutex, Self::Reentrant, Self::NonReentrant];

    /// The name of this lock type in Nacos' protocol.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Mutex => "NACOS_LOCK",
            Self::Reentrant => "REENTRANT",
            Self::NonReentrant => "NON_REENTRANT",
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let number = reader.u8()?;
        Self::ALL.into_iter().find(|it| *it as u8 == number).ok_or("unknown lock type")
    }
}

/// The identity of a lock. Sorted by name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LockKey {
    pub name: Arc<str>,
    pub lock_type: LockType,
}

/// The API through which a lock is used. The discriminants are persisted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum LockApi {
    /// Nacos' protocol: acquisitions are counted. A free lock is reserved for the first waiter,
    /// which must then acquire it again.
    Nacos = 1,
    /// The typed API: acquiring is idempotent, and a freed lock is granted to the first waiter.
    Typed = 2,
}

impl LockApi {
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            1 => Ok(Self::Nacos),
            2 => Ok(Self::Typed),
            _ => Err("unknown lock API"),
        }
    }
}

/// What a lock claim is tied to: a Nacos connection, or a waiting call of the typed API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LockSession {
    /// Random id of the server process.
    pub process: u64,
    /// Session id, unique within that process.
    pub id: u64,
}

impl LockSession {
    /// Marks a claim that belongs to no session, so that no disconnect or cancellation removes it.
    pub const NONE: Self = Self { process: 0, id: 0 };

    pub(super) fn write(self, writer: &mut Writer) {
        writer.u64(self.process);
        writer.u64(self.id);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { process: reader.u64()?, id: reader.u64()? })
    }
}

/// The holder of a lock, or one of its waiters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claim {
    pub owner: Box<str>,
    /// The IP address of a Nacos client that named no lock owner; otherwise empty.
    pub address: Box<str>,
    pub api: LockApi,
    pub session: LockSession,
    /// The fencing token of a holder, or the queue order of a waiter.
    pub number: u64,
    /// Acquisitions that were not released yet; 0 for a waiter.
    pub hold_count: u32,
    /// The holder's lease, or the lease that a waiter will be granted.
    pub lease_ms: u32,
    /// Milliseconds until this claim expires unless it is renewed. For a holder, this is its lease.
    pub timeout_ms: u32,
    /// This claim's version: unique among all claims, and replaced whenever its timeout restarts.
    pub version: u64,
    /// True if the lock is free and reserved for this waiter.
    pub is_offered: bool,
    /// Unix time of the grant, or of joining the queue. For display only.
    pub since_ms: u64,
    /// Unix time at which the lease or queue timeout was last restarted. For display only.
    pub renewed_ms: u64,
}

impl Claim {
    pub fn is_holder(&self) -> bool {
        self.hold_count > 0
    }
}

/// A lock that is held or has waiters. Free locks are not stored.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lock {
    /// `None` while the lock is reserved for the first waiter.
    pub holder: Option<Claim>,
    /// Sorted by [`Claim::number`].
    pub waiters: VecDeque<Claim>,
}
