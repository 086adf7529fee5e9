//! Watches all cores for changes of the service list.

use super::limits::AGAIN;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_runtime::executor::sleep;
use nacre_shards::key::Core;
use nacre_shards::message::answer::Answer;
use nacre_shards::message::call::Call;
use nacre_shards::message::inspection::{Inspection, InspectionReply};
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::Poll;

pub struct ListChanges {
    shard_client: ShardClient,
    /// Indexed by core.
    places: Vec<Cursor>,
}

/// The position in one core's sequence of changes.
#[derive(Default)]
struct Cursor {
    /// Number of the latest change.
    latest: Option<u64>,
    /// The long poll for the next change.
    asked: Option<Pin<Box<dyn Future<Output = Option<u64>>>>>,
}

impl ListChanges {
    pub fn new(shard_client: ShardClient, cores: u16) -> Self {
        Self { shard_client, places: (0..cores).map(|_| Cursor::default()).collect() }
    }

    /// Starts watching from the current position.
    pub async fn begin(&mut self) {
        for (core, place) in self.places.iter_mut().enumerate() {
            place.latest = ask(self.shard_client.clone(), Core(core as u16), None).await;
        }
    }

    /// Waits for a change since the previous call, or until a long poll times out.
    pub async fn next(&mut self) {
        let is_answered = poll_fn(|cx| {
            let (mut has_ended, mut is_answered) = (false, true);
            for (core, Cursor { latest, asked }) in self.places.iter_mut().enumerate() {
                let asking = asked.get_or_insert_with(|| {
                    Box::pin(ask(self.shard_client.clone(), Core(core as u16), *latest))
                });
                if let Poll::Ready(now) = asking.as_mut().poll(cx) {
                    (*latest, *asked, has_ended) = (now, None, true);
                    is_answered &= now.is_some();
                }
            }
            if has_ended { Poll::Ready(is_answered) } else { Poll::Pending }
        });
        if !is_answered.await {
            sleep(AGAIN).await;
        }
    }
}

/// Returns the number of the latest change once it differs from `after`. `None` if the core is
/// overloaded.
async fn ask(shard_client: ShardClient, core: Core, after: Option<u64>) -> Option<u64> {
    let look = |look| Call::Inspection { core, look: Box::new(look) };
    let call = look(Inspection::ListChange { after });
    match shard_client.ask_held(call, look(Inspection::ListUnread)).await {
        Answer::InspectionReply(reply) => match *reply {
            InspectionReply::ListChange(latest) => Some(latest),
            other => unreachable!("unexpected response to ListChange: {other:?}"),
        },
        _ => None,
    }
}
