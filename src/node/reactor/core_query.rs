//! Queries each core in turn, in bounded steps: each query is handled within one turn of the
//! queried core, so a long list does not block other work.

use super::shard_client::ShardClient;
use futures_lite::future;
use nacre_runtime::executor;
use nacre_shards::key::{Core, Map};
use nacre_shards::message::answer::Answer;
use nacre_shards::message::call::Call;
use nacre_shards::message::inspection::{Inspection, InspectionReply};
use std::time::Duration;

/// The time limit of one query. A turn of a busy core takes milliseconds.
const LOOK_WITHIN: Duration = Duration::from_secs(2);

/// Queries all cores on behalf of one task; cheap to clone.
#[derive(Debug, Clone)]
pub struct CoreQuery {
    shard_client: ShardClient,
    map: Map,
}

impl CoreQuery {
    /// `shard_client` belongs to the core of the caller; `cores` is the number of cores of the
    /// node.
    pub fn new(shard_client: ShardClient, cores: u16) -> Self {
        Self { shard_client, map: Map { cores } }
    }

    /// All cores of the node.
    pub fn cores(&self) -> impl Iterator<Item = Core> + use<> {
        (0..self.map.cores).map(Core)
    }

    /// The assignment of services to cores.
    pub fn map(&self) -> Map {
        self.map
    }

    /// Queries one core; `None` on timeout.
    pub async fn look(&self, core: Core, look: Inspection) -> Option<InspectionReply> {
        let call = Call::Inspection { core, look: Box::new(look) };
        let asked = async { Some(self.shard_client.ask(call).await) };
        let late = async {
            executor::sleep(LOOK_WITHIN).await;
            None
        };
        match future::or(asked, late).await {
            Some(Answer::InspectionReply(seen)) => Some(*seen),
            _ => None,
        }
    }

    /// Sums the counters of all cores, in the order of the query. Cores that time out are skipped.
    pub async fn sum(&self, len: usize, look: impl Fn() -> Inspection) -> Vec<u64> {
        let mut sums = vec![0; len];
        for core in self.cores() {
            if let Some(InspectionReply::Numbers(numbers)) = self.look(core, look()).await {
                for (sum, number) in sums.iter_mut().zip(numbers) {
                    *sum += u64::from(number);
                }
            }
        }
        sums
    }
}
