//! Lock commands, their encoding and their outcomes.

use super::claim::{LockApi, LockKey, LockSession, LockType};
use crate::codec::{DecodeError, Reader, Writer};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LockChange<'a> {
    /// The proposing node's Unix time. It is displayed and is a lower bound for the fencing token.
    pub at_ms: u64,
    pub operation: LockOperation<'a>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockOperation<'a> {
    Acquire(Acquire<'a>),
    /// Restarts the lease and moves the lock to this session. `token` must be the grant's fencing
    /// token, or 0 to skip that check.
    Renew {
        target: LockTarget<'a>,
        token: u64,
        lease_ms: u32,
        session: LockSession,
    },
    /// Releases the lock. `token` must be the grant's fencing token, or 0 to skip that check.
    Release {
        target: LockTarget<'a>,
        token: u64,
        api: LockApi,
    },
    CancelWait {
        target: LockTarget<'a>,
    },
    EndSession {
        session: LockSession,
    },
    /// Removes a holder or waiter, unless it has been renewed since the proposer saw this version.
    Expire {
        version: u64,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LockTarget<'a> {
    pub lock_type: LockType,
    pub name: &'a str,
    pub owner: &'a str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Acquire<'a> {
    pub target: LockTarget<'a>,
    /// The IP address of a Nacos client that named no lock owner; otherwise empty.
    pub address: &'a str,
    pub api: LockApi,
    pub session: LockSession,
    pub lease_ms: u32,
    /// How long the lock's would-be owner stays queued without another command; 0 means no queuing.
    pub queue_ms: u32,
    /// True if an earlier command already queued the owner. [`LockApi::Typed`] never requeues it.
    pub is_retry: bool,
    /// Part of the proposing node's cluster ID. A restore from backup changes that ID.
    pub cluster: u64,
    /// Maximum holders and waiters across all locks.
    pub claims_max: u32,
    pub waiters_max: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockOutcome {
    /// The owner holds the lock, and its lease has been started or restarted.
    Held {
        token: u64,
        hold_count: u32,
        lease_ms: u32,
    },
    /// The owner is queued behind `position` other waiters.
    Queued {
        position: u32,
    },
    /// The lock is not available, and the requester was not added to its wait queue.
    Busy,
    /// The owner released one acquisition. The lock is free if `hold_count` is 0.
    Released {
        hold_count: u32,
    },
    /// Holders or waiters were removed by a cancellation, the end of a session, or expiry.
    Removed,
    NotFound,
    TooManyClaims,
    TooManyWaiters,
}

impl<'a> LockChange<'a> {
    pub(crate) fn write(&self, writer: &mut Writer) {
        writer.u64(self.at_ms);
        match self.operation {
            LockOperation::Acquire(acquire) => {
                writer.u8(1);
                acquire.write(writer);
            }
            LockOperation::Renew { target, token, lease_ms, session } => {
                writer.u8(2);
                target.write(writer);
                writer.u64(token);
                writer.u64(lease_ms.into());
                session.write(writer);
            }
            LockOperation::Release { target, token, api } => {
                writer.u8(3);
                target.write(writer);
                writer.u64(token);
                writer.u8(api as u8);
            }
            LockOperation::CancelWait { target } => {
                writer.u8(4);
                target.write(writer);
            }
            LockOperation::EndSession { session } => {
                writer.u8(5);
                session.write(writer);
            }
            LockOperation::Expire { version } => {
                writer.u8(6);
                writer.u64(version);
            }
        }
    }

    pub(crate) fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let at_ms = reader.u64()?;
        let operation = match reader.u8()? {
            1 => LockOperation::Acquire(Acquire::read(reader)?),
            2 => LockOperation::Renew {
                target: LockTarget::read(reader)?,
                token: reader.u64()?,
                lease_ms: reader.u32()?,
                session: LockSession::read(reader)?,
            },
            3 => LockOperation::Release {
                target: LockTarget::read(reader)?,
                token: reader.u64()?,
                api: LockApi::read(reader)?,
            },
            4 => LockOperation::CancelWait { target: LockTarget::read(reader)? },
            5 => LockOperation::EndSession { session: LockSession::read(reader)? },
            6 => LockOperation::Expire { version: reader.u64()? },
            _ => return Err("unknown lock operation"),
        };
        Ok(Self { at_ms, operation })
    }

    pub fn may_add_claim(&self) -> bool {
        matches!(self.operation, LockOperation::Acquire(acquire) if !acquire.is_refresh())
    }
}

impl<'a> LockTarget<'a> {
    pub fn key(&self) -> LockKey {
        LockKey { name: self.name.into(), lock_type: self.lock_type }
    }

    fn write(&self, writer: &mut Writer) {
        writer.u8(self.lock_type as u8);
        writer.text(self.name);
        writer.text(self.owner);
    }

    fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        Ok(Self { lock_type: LockType::read(reader)?, name: reader.text()?, owner: reader.text()? })
    }
}

impl<'a> Acquire<'a> {
    /// Builds a no-op command that records that `cluster` has taken over restored locks. It
    /// refreshes a claim that cannot exist (empty lock name), so that older server versions can
    /// apply it too.
    pub const fn for_restored_cluster(cluster: u64) -> Self {
        Self {
            target: LockTarget { lock_type: LockType::Mutex, name: "", owner: "" },
            address: "",
            api: LockApi::Typed,
            session: LockSession::NONE,
            lease_ms: 0,
            queue_ms: 0,
            is_retry: true,
            cluster,
            claims_max: 0,
            waiters_max: 0,
        }
    }

    /// Whether this acquisition only extends the timeout of an existing holder or waiter.
    pub(super) fn is_refresh(&self) -> bool {
        self.api == LockApi::Typed && self.is_retry
    }

    fn write(&self, writer: &mut Writer) {
        self.target.write(writer);
        writer.text(self.address);
        writer.u8(self.api as u8);
        self.session.write(writer);
        writer.u64(self.lease_ms.into());
        writer.u64(self.queue_ms.into());
        writer.u8(self.is_retry.into());
        writer.u64(self.cluster);
        writer.u64(self.claims_max.into());
        writer.u64(self.waiters_max.into());
    }

    fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        Ok(Self {
            target: LockTarget::read(reader)?,
            address: reader.text()?,
            api: LockApi::read(reader)?,
            session: LockSession::read(reader)?,
            lease_ms: reader.u32()?,
            queue_ms: reader.u32()?,
            is_retry: reader.u8()? != 0,
            cluster: reader.u64()?,
            claims_max: reader.u32()?,
            waiters_max: reader.u32()?,
        })
    }
}
