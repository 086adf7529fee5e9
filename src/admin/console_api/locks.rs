//! Locks with their holders and waiters: `/v3/console/nacre/locks`.

use super::may_read;
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::pages::{self, ListEncoder};
use nacre_api::http_api::typed_reply::Encoded;
use nacre_messages::locks::{LockHolder, LockPage, LockStatus, LockWaiter};
use nacre_messages::requests::ListLocks;
use nacre_messages::to_json;
use nacre_node::reactor::shard_client::unexpected_result;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::resource::for_lock;
use nacre_shards::durable::locks::claim::{Claim, Lock, LockKey};
use nacre_shards::message::call::{Call, Page};
use nacre_shards::message::lock::{LockCall, LockReply};
use nacre_shards::message::result::{CallError, CallResult};

const PAGE_SIZE_DEFAULT: i64 = 100;

/// Maximum locks that one call describes, which it does in one step.
const LOCKS_PER_CALL: usize = 500;

/// Maximum waiters listed per lock. The count includes all waiters.
const WAITERS_MAX: usize = 20;

/// Returns one page of the locks that the caller may read.
pub async fn list_locks(
    api: &Api,
    input: &Input<'_>,
    request: ListLocks,
) -> Result<Encoded<LockPage>, CallError> {
    let (page_no, page_size) = input.page(&request.page, PAGE_SIZE_DEFAULT)?;
    let LockReply::Keys(all) =
        send_lock_call(api, LockCall::Search(request.search.unwrap_or_default().into())).await?
    else {
        return Err(unavailable_error());
    };
    let (start, count) = Page { page_no, page_size }.offset_and_count();
    let (mut total, mut keys) = (0_usize, Vec::new());
    for_each(all, |key| {
        if may_read(api, input, &for_lock(&key.name)) {
            keys.extend((total >= start && keys.len() < count).then_some(key));
            total += 1;
        }
    })
    .await;

    let mut items = ListEncoder::new(api);
    for keys in keys.chunks(LOCKS_PER_CALL) {
        let describe = LockCall::Describe { keys: keys.to_vec(), waiters_max: WAITERS_MAX };
        let LockReply::Locks(locks) = send_lock_call(api, describe).await? else {
            return Err(unavailable_error());
        };
        let now_ms = api.clock.unix_ms();
        // A lock may have become free between the two calls.
        for (key, lock) in keys.iter().zip(&locks).filter(|(_, (lock, _))| *lock != Lock::default())
        {
            items.push(&to_json(&lock_status(key, lock, now_ms))).await?;
        }
    }
    let page = pages::page(total, page_no as usize, count, items.finish());
    pages::respond(input, page).map(Encoded::new)
}

fn lock_status(key: &LockKey, (lock, waiter_count): &(Lock, usize), now_ms: u64) -> LockStatus {
    let holder = |holder: &Claim| {
        let elapsed_ms = now_ms.saturating_sub(holder.renewed_ms);
        LockHolder {
            owner: holder.owner.to_string(),
            fencing_token: holder.number.to_string(),
            hold_count: holder.hold_count,
            lease_ms: holder.lease_ms,
            remaining_ms: u64::from(holder.lease_ms).saturating_sub(elapsed_ms),
            acquired_time: holder.since_ms,
        }
    };
    let waiter = |waiter: &Claim| LockWaiter {
        owner: waiter.owner.to_string(),
        since_time: waiter.since_ms,
    };
    LockStatus {
        name: key.name.to_string(),
        r#type: key.lock_type.name().to_string(),
        holder: lock.holder.as_ref().map(holder),
        waiter_count: *waiter_count,
        waiters: lock.waiters.iter().map(waiter).collect(),
    }
}

async fn send_lock_call(api: &Api, call: LockCall) -> Result<LockReply, CallError> {
    match api.call_shard(Call::Lock(Box::new(call))).await? {
        CallResult::Lock(reply) => Ok(*reply),
        other => Err(unexpected_result(&other)),
    }
}

fn unavailable_error() -> CallError {
    CallError::busy("The node is loading its state, please try again later.")
}
