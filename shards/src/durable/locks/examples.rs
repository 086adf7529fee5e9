//! Example lock commands, for the tests that cover all replicated resource kinds.

use super::change::{Acquire, LockChange, LockOperation, LockTarget};
use super::claim::{LockApi, LockSession, LockType};
use crate::durable::command::Command;
use bytes::Bytes;

pub const fn target(owner: &str) -> LockTarget<'_> {
    LockTarget { lock_type: LockType::Reentrant, name: "k", owner }
}

pub const fn session(id: u64) -> LockSession {
    LockSession { process: 7, id }
}

/// Builds an acquire operation that waits in the queue of the lock named by [`target`].
pub const fn acquire(owner: &str, api: LockApi, id: u64) -> Acquire<'_> {
    Acquire {
        target: target(owner),
        address: "",
        api,
        session: session(id),
        lease_ms: 100,
        queue_ms: 50,
        is_retry: false,
        cluster: 9,
        claims_max: 10,
        waiters_max: 8,
    }
}

pub fn encode_command(operation: LockOperation<'_>) -> Bytes {
    Command::Lock(LockChange { at_ms: 0, operation }).encode()
}

/// Returns commands that use every lock operation, and leave one holder and one waiter.
pub fn example_commands() -> Vec<Bytes> {
    let operations = [
        LockOperation::Acquire(acquire("a", LockApi::Nacos, 1)),
        LockOperation::Acquire(acquire("b", LockApi::Typed, 2)),
        LockOperation::Acquire(Acquire { address: "::1", ..acquire("c", LockApi::Nacos, 3) }),
        LockOperation::Renew { target: target("a"), token: 2, lease_ms: 120, session: session(4) },
        LockOperation::Release { target: target("a"), token: 0, api: LockApi::Nacos },
        LockOperation::CancelWait { target: target("d") },
        LockOperation::EndSession { session: session(4) },
        LockOperation::Expire { version: 3 },
    ];
    operations.map(encode_command).into()
}
