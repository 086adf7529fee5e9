//! Asks all nodes whether a listener of some configs may be between two connections.

use crate::context::Context;
use crate::query::{NodeQuery, gather};
use nacre_runtime::executor::for_each;
use nacre_shards::config::table::linked::config_name;
use nacre_shards::message::result::CallError;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};

/// The reply is the time for which a departed listener of these configs may still return, in ms.
#[derive(Serialize, Deserialize)]
pub struct DeparturesQuery(Vec<ResourceName>);

impl NodeQuery for DeparturesQuery {
    const NAME: &str = "ListenerDepartures";
    type State = Context;
    type Reply = u64;

    async fn run_locally(&self, cx: &Context) -> Result<u64, CallError> {
        let absences = cx.tables.local().absences();
        let now_ms = cx.now().tick_ms;

        let mut longest_ms = 0;
        for_each(&self.0, |name| {
            longest_ms =
                longest_ms.max(absences.listener_wait_ms(config_name(name.parts()), now_ms));
        })
        .await;
        Ok(longest_ms)
    }
}

/// Returns the longest such time of all nodes, and the nodes that did not respond.
pub(super) async fn remaining_ms(
    cx: &Context,
    configs: Vec<ResourceName>,
) -> Result<(u64, Vec<String>), CallError> {
    let (replies, silent) = gather(cx, &DeparturesQuery(configs)).await?.into_parts();
    Ok((replies.into_iter().map(|(_, ms)| ms).max().unwrap_or(0), silent))
}
