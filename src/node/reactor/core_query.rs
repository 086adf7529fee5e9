//! Queries the cores one by one. Each query takes one event-loop iteration, so no core is blocked.

use super::shard_client::ShardClient;
use futures_lite::future;
use nacre_runtime::executor;
use nacre_shards::key::{Core, CoreMap};
use nacre_shards::message::call::Call;
use nacre_shards::message::inspection::{Inspection, InspectionReply};
use nacre_shards::message::result::{CallError, CallResult};
use std::time::Duration;

/// The timeout of one query. An event-loop iteration of a busy core takes milliseconds.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy)]
pub struct MissingCoreError(pub Core);

impl From<MissingCoreError> for CallError {
    fn from(_: MissingCoreError) -> Self {
        Self::busy("A core of this node is not responding.")
    }
}

/// Queries all cores on behalf of one task; cheap to clone.
#[derive(Debug, Clone)]
pub struct CoreQuery {
    shard_client: ShardClient,
    map: CoreMap,
}

impl CoreQuery {
    pub fn new(shard_client: ShardClient, cores: u16) -> Self {
        Self { shard_client, map: CoreMap { cores } }
    }

    pub fn cores(&self) -> impl Iterator<Item = Core> + use<> {
        (0..self.map.cores).map(Core)
    }

    pub fn core_map(&self) -> CoreMap {
        self.map
    }

    /// Queries one core; `None` on timeout.
    pub async fn inspect(&self, core: Core, inspection: Inspection) -> Option<InspectionReply> {
        match self.call(Call::Inspection { core, query: Box::new(inspection) }).await? {
            CallResult::InspectionReply(reply) => Some(*reply),
            _ => None,
        }
    }

    pub(super) async fn call(&self, call: Call) -> Option<CallResult> {
        let response = async { Some(self.shard_client.call(call).await) };
        let timeout = async {
            executor::sleep(QUERY_TIMEOUT).await;
            None
        };
        future::or(response, timeout).await
    }

    /// Sums, element by element, the counters that each core returns.
    pub async fn sum_counters(
        &self,
        len: usize,
        inspection: impl Fn() -> Inspection,
    ) -> Result<Vec<u64>, MissingCoreError> {
        let mut sums = vec![0; len];
        for core in self.cores() {
            let Some(InspectionReply::Numbers(numbers)) = self.inspect(core, inspection()).await
            else {
                return Err(MissingCoreError(core));
            };
            for (sum, number) in sums.iter_mut().zip(numbers) {
                *sum += u64::from(number);
            }
        }
        Ok(sums)
    }
}
