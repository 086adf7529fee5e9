//! Watches all cores for changes of the service list.

use super::limits::RETRY_DELAY;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_runtime::executor::sleep;
use nacre_shards::key::Core;
use nacre_shards::message::call::Call;
use nacre_shards::message::inspection::{Inspection, InspectionReply};
use nacre_shards::message::result::CallResult;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::Poll;

pub struct ServiceListWatcher {
    shard_client: ShardClient,
    cursors: Vec<Cursor>,
}

#[derive(Default)]
struct Cursor {
    /// The sequence number of the core's latest change to the service list.
    latest: Option<u64>,
    /// The long poll for the next change.
    pending: Option<Pin<Box<dyn Future<Output = Option<u64>>>>>,
}

impl ServiceListWatcher {
    pub fn new(shard_client: ShardClient, cores: u16) -> Self {
        Self { shard_client, cursors: (0..cores).map(|_| Cursor::default()).collect() }
    }

    pub async fn start_watching(&mut self) {
        for (core, cursor) in self.cursors.iter_mut().enumerate() {
            cursor.latest = poll_change(self.shard_client.clone(), Core(core as u16), None).await;
        }
    }

    /// Waits for a change since the previous call, or until a long poll times out.
    pub async fn wait_for_change(&mut self) {
        let succeeded = poll_fn(|cx| {
            let (mut has_ended, mut succeeded) = (false, true);
            for (core, Cursor { latest, pending }) in self.cursors.iter_mut().enumerate() {
                let request = pending.get_or_insert_with(|| {
                    Box::pin(poll_change(self.shard_client.clone(), Core(core as u16), *latest))
                });
                if let Poll::Ready(result) = request.as_mut().poll(cx) {
                    (*latest, *pending, has_ended) = (result, None, true);
                    succeeded &= result.is_some();
                }
            }
            if has_ended { Poll::Ready(succeeded) } else { Poll::Pending }
        });
        if !succeeded.await {
            sleep(RETRY_DELAY).await;
        }
    }
}

/// Returns the latest change number once it differs from `after`; `None` if the core is overloaded.
async fn poll_change(shard_client: ShardClient, core: Core, after: Option<u64>) -> Option<u64> {
    let inspect = |inspect| Call::Inspection { core, query: Box::new(inspect) };
    let call = inspect(Inspection::ListChange { after });
    match shard_client.call_cancellable(call, inspect(Inspection::CancelListChange)).await {
        CallResult::InspectionReply(reply) => match *reply {
            InspectionReply::ListChange(latest) => Some(latest),
            other => unreachable!("unexpected response to ListChange: {other:?}"),
        },
        _ => None,
    }
}
