//! Counts the listeners of a namespace's configs.

use crate::context::Context;
use crate::query::{NodeQuery, gather};
use futures_lite::future::BoxedLocal;
use nacre_node::memory;
use nacre_node::reactor::scan;
use nacre_runtime::executor::for_each;
use nacre_shards::key::ConfigKey;
use nacre_shards::message::result::CallError;
use nacre_shards::validate::read::check_ready;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Counts a node's listeners. Configs are named `group/dataId`.
#[derive(Serialize, Deserialize)]
pub struct ListenerCountsQuery {
    pub namespace: String,
    /// `None` selects all configs.
    pub names: Option<BTreeSet<String>>,
}

impl NodeQuery for ListenerCountsQuery {
    const NAME: &str = "ListenerCounts";
    const HAS_LARGE_REPLY: bool = true;
    type State = Context;
    type Reply = BTreeMap<String, usize>;

    async fn run_locally(&self, cx: &Context) -> Result<Self::Reply, CallError> {
        check_ready(&cx.tables)?;

        let mut counts = Self::Reply::new();
        let namespace = self.namespace.as_str().into();
        let mut pages = cx.core_query.scan(scan::ListenerCounts { namespace });
        while let Some(rows) = pages.next_page().await? {
            for_each(rows, |(key, count)| {
                let name = name_of(&key);
                if self.names.as_ref().is_none_or(|names| names.contains(&name)) {
                    *counts.entry(name).or_default() += count;
                }
            })
            .await;
            memory::check_memory_for_rows(counts.len())?;
        }
        Ok(counts)
    }
}

fn name_of(key: &ConfigKey) -> String {
    let name = key.name();
    [name.group, name.data_id].join("/")
}

/// The sums of the nodes that responded.
pub struct ClusterCounts {
    counts: BTreeMap<String, usize>,
    pub silent: Vec<String>,
}

impl ClusterCounts {
    /// The listeners of `group/dataId`; `None` if none was found, but a node is silent.
    pub fn get(&self, name: &str) -> Option<usize> {
        self.counts.get(name).copied().or(self.silent.is_empty().then_some(0))
    }

    /// Whether the config is known to have no listener.
    pub fn has_none(&self, key: &ConfigKey) -> bool {
        self.get(&name_of(key)) == Some(0)
    }
}

/// Queries all nodes. The caller checks the permissions.
pub fn count_listeners(
    cx: &Context,
    query: ListenerCountsQuery,
) -> BoxedLocal<Result<ClusterCounts, CallError>> {
    let cx = cx.clone();
    Box::pin(async move {
        let (replies, silent) = gather(&cx, &query).await?.into_parts();

        let mut counts = BTreeMap::<String, usize>::new();
        let rows = replies.into_iter().flat_map(|(_, reply)| reply);
        for_each(rows, |(name, count)| *counts.entry(name).or_default() += count).await;
        Ok(ClusterCounts { counts, silent })
    })
}
