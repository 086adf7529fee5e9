//! Bounds the memory and CPU time spent on large JSON documents.
//!
//! A parsed tree of small elements needs up to a hundred times the size of its JSON, so memory is
//! reserved for the parsed form. Long computations run as background jobs.

use crate::{Error, Result, cache, metrics};
use nacre_node::jobs::{self, JobError, Tenant};
use nacre_runtime::executor::with_timeout;
use nacre_runtime::heap::{self, Reservation};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use std::cell::RefCell;
use std::collections::HashMap;
use std::io::{self, Write};
use std::rc::{Rc, Weak};
use std::time::Duration;
use tokio::sync::Mutex;

/// JSON documents larger than this are processed in a background job instead of on the core.
pub const INLINE_BYTES_MAX: usize = 32 << 10;

/// How many trees of one document may exist at a time: the parsed one and those derived from it.
pub const TREE_COPIES_MAX: usize = 3;

/// Bytes used by a parsed JSON object, array, array element and object member, excluding strings.
const OBJECT_BYTES: usize = 656;
const ARRAY_BYTES: usize = 128;
const ELEMENT_BYTES: usize = 80;
const MEMBER_BYTES: usize = 48;

/// How long a job waits for earlier jobs of the same tenant.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Default)]
pub struct KeyedLocks<T>(RefCell<HashMap<String, Weak<Mutex<T>>>>);

impl<T: Default> KeyedLocks<T> {
    pub fn get_or_create(&self, key: &str) -> Rc<Mutex<T>> {
        let mut locks = self.0.borrow_mut();
        locks.get(key).and_then(Weak::upgrade).unwrap_or_else(|| {
            locks.retain(|_, lock| lock.strong_count() > 0);
            let lock = Rc::default();
            locks.insert(key.to_owned(), Rc::downgrade(&lock));
            lock
        })
    }
}

thread_local! {
    static TENANT_LOCKS: KeyedLocks<()> = KeyedLocks::default();
}

/// Runs a background job, one per tenant at a time, so that one tenant cannot fill the job queue.
pub async fn run_job<R: Send + 'static>(work: impl FnOnce() -> R + Send + 'static) -> Result<R> {
    let lock = TENANT_LOCKS.with(|locks| locks.get_or_create(&format!("{:?}", Tenant::current())));
    let _guard = with_timeout(QUEUE_TIMEOUT, lock.lock()).await.ok_or_else(|| {
        metrics::count_limit_reached("job_wait");
        JobError::WaitTimeout
    })?;
    Ok(jobs::run("ai", work).await?)
}

pub async fn offload<R: Send + 'static>(
    is_large: bool,
    work: impl FnOnce() -> R + Send + 'static,
) -> Result<R> {
    if is_large { run_job(work).await } else { Ok(work()) }
}

pub fn reserve(bytes: usize) -> Result<Reservation> {
    let retry = || cache::clear().then(|| heap::reserve(bytes))?;
    heap::reserve(bytes).or_else(retry).ok_or_else(|| {
        metrics::count_limit_reached("memory");
        Error::busy("not enough memory for this AI registry request; retry later")
    })
}

/// Fails if memory is exhausted. Call it in loops that collect many small items.
pub fn check_memory() -> Result<()> {
    reserve(heap::UNCHECKED_BYTES + 1).map(drop)
}

/// An upper bound on the memory that `json` needs once it is parsed into a `Value`.
pub fn estimate_tree_bytes(json: &[u8]) -> usize {
    let (mut bytes, mut at) = (json.len(), 0);
    while at < json.len() {
        at += 1;
        bytes += match json[at - 1] {
            b'{' => OBJECT_BYTES,
            b'[' => ARRAY_BYTES,
            b',' => ELEMENT_BYTES,
            b':' => MEMBER_BYTES,
            b'"' => {
                at = string_end(json, at);
                0
            }
            _ => 0,
        };
    }
    bytes
}

fn string_end(json: &[u8], mut at: usize) -> usize {
    while let Some(offset) = json.get(at..).and_then(|rest| memchr::memchr2(b'"', b'\\', rest)) {
        at += offset + 1;
        if json[at - 1] == b'"' {
            return at;
        }
        at += 1;
    }
    json.len()
}

/// Parses JSON if [`TREE_COPIES_MAX`] parsed copies fit in memory. Inner errors are syntax errors.
pub fn parse_json<T: DeserializeOwned>(json: &[u8]) -> Result<serde_json::Result<T>> {
    let _reservation = reserve(estimate_tree_bytes(json).saturating_mul(TREE_COPIES_MAX))?;
    Ok(serde_json::from_slice(json))
}

pub fn encode_json_between(before: &[u8], value: &impl Serialize, after: &[u8]) -> Result<Vec<u8>> {
    let mut buffer = BudgetedBuffer(before.to_vec(), None);
    let written = serde_json::to_writer(&mut buffer, value).map_err(io::Error::from);
    match (written.and_then(|()| buffer.write_all(after)), buffer) {
        (Ok(()), BudgetedBuffer(json, _)) => Ok(json),
        (Err(_), BudgetedBuffer(_, Some(error))) => Err(error),
        (Err(error), _) => Err(Error::internal(format!("failed to encode JSON: {error}"))),
    }
}

/// Encodes an element of a list, so that its tree can be freed before the next one is built.
pub fn to_raw_json(element: &impl Serialize) -> Result<Box<RawValue>> {
    check_memory()?;
    serde_json::value::to_raw_value(element)
        .map_err(|error| Error::internal(format!("failed to encode JSON: {error}")))
}

/// A buffer that grows only within the memory budget. The second field is the error if it cannot.
struct BudgetedBuffer(Vec<u8>, Option<Error>);

impl Write for BudgetedBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = self.0.len() + bytes.len();
        if length > self.0.capacity()
            && let Err(error) = reserve(2 * length)
        {
            self.1 = Some(error);
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        self.0.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tree_size_estimate_ignores_punctuation_in_strings() {
        let json = br#"[{"a{":"\\"},"\"[,"]"#;
        let structure = ARRAY_BYTES + OBJECT_BYTES + MEMBER_BYTES + ELEMENT_BYTES;
        assert_eq!(estimate_tree_bytes(json), json.len() + structure);
        assert_eq!(estimate_tree_bytes(br#""{\"#), 3);
    }
}
