//! Requests of the lock module (`grpc-protocol.md` 11.4).

use crate::fault::ParseError;
use crate::form::{self, form};
use crate::scan::{Scalar, Scanner};
use crate::text::Text;
use crate::value::Value;

pub const LOCK_NAME_BYTES_MAX: usize = 512;
/// The default and the longest lease of a lock, as in Nacos.
pub const LOCK_LEASE_MS_DEFAULT: u32 = 30_000;
pub const LOCK_LEASE_MS_MAX: u32 = 1_800_000;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct LockOperationRequest<'a> {
    pub instance: Option<LockInstance<'a>>,
    /// `ACQUIRE`, `RELEASE`, `RENEW` or `CANCEL_WAIT`.
    pub operation: Option<Text<'a>>,
}

form!(LockOperationRequest {
    "lockInstance" => instance,
    "lockOperationEnum" => operation,
});

/// A lock and its caller. Clients before 3.3 send only the key, the type and the lease.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct LockInstance<'a> {
    pub key: Option<Text<'a>>,
    pub lock_type: Option<Text<'a>>,
    pub owner: Option<Text<'a>>,
    pub lease_ms: NullableLong,
    pub wait_ms: NullableLong,
    /// True if an earlier request has already put the caller into the lock's wait queue.
    pub is_retry: bool,
}

form!(LockInstance {
    "key" => key,
    "lockType" => lock_type,
    "owner" => owner,
    "expiredTime" => lease_ms,
    "waitTime" => wait_ms,
    "waiterRetry" => is_retry,
});

impl<'a> Value<'a> for Option<LockInstance<'a>> {
    fn read(scan: &mut Scanner<'a>) -> Result<Self, ParseError> {
        form::read_form(scan)
    }
}

/// Java's `Long`, which can be `null`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct NullableLong(pub Option<i64>);

impl<'a> Value<'a> for NullableLong {
    fn read(scan: &mut Scanner<'a>) -> Result<Self, ParseError> {
        let number = match scan.read_scalar()? {
            Scalar::Null => return Ok(Self(None)),
            Scalar::Number(number) => number.parse().ok(),
            Scalar::Text(text) => text.trim().parse().ok(),
            Scalar::Bool(_) => None,
        };
        number.map(|number| Self(Some(number))).ok_or_else(|| scan.error("an integer was expected"))
    }
}
