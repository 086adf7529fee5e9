//! The message with which nodes copy records and outages to each other, and report their clients.

use super::outages::observe::{Subject, observe_services};
use super::outages::state::OutageState;
use super::state::Timeline;
use crate::context::Context;
use crate::query::{NodeQuery, gather_large_from_peers};
use nacre_runtime::executor::run_blocking;
use nacre_shards::message::result::CallError;
use nacre_timeline::members::TimelineId;
use nacre_timeline::outages::Outages;
use nacre_timeline::outages::evidence::{Evidence, Receipt};
use nacre_timeline::outages::observation::Clients;
use nacre_timeline::record::Record;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

pub(super) const COPIES_PER_MESSAGE: usize = 500;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SyncQuery {
    /// That of the sender's outages.
    pub(super) version: (u64, u64),
    #[serde(with = "shared")]
    pub(super) outages: Option<Arc<Outages>>,
    pub(super) copies: Vec<Record>,
    pub(super) services: Vec<Subject>,
    /// Set by the leader, to get the node's evidence and the ID of its timeline.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_review: bool,
    /// The evidence on which a quorum has the leader's decision.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) receipts: Vec<Receipt>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct SyncReply {
    is_behind: bool,
    #[serde(with = "shared")]
    newer: Option<Arc<Outages>>,
    /// The clients of each service in the query.
    pub(super) subscribers: Vec<Clients>,
    #[serde(default, skip_serializing_if = "Option::is_none", with = "shared")]
    pub(super) evidence: Option<Arc<Evidence>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) timeline_id: Option<TimelineId>,
}

/// Encodes a large value without copying it first.
mod shared {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use std::sync::Arc;

    pub fn serialize<T: Serialize, S: Serializer>(
        value: &Option<Arc<T>>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        value.as_deref().serialize(serializer)
    }

    pub fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Arc<T>>, D::Error> {
        Ok(Option::deserialize(deserializer)?.map(Arc::new))
    }
}

impl NodeQuery for SyncQuery {
    const NAME: &str = "TimelineSync";
    const HAS_LARGE_REPLY: bool = true;
    type State = Context;
    type Reply = SyncReply;

    async fn run_locally(&self, cx: &Context) -> Result<SyncReply, CallError> {
        let timeline = cx.state::<Timeline>();
        let state = cx.state::<OutageState>();
        if !timeline.is_loaded() {
            return Err(CallError::busy("This node has not loaded its outages."));
        }

        if timeline.tracks_outages() {
            self.copies.iter().for_each(|record| timeline.enqueue(record.clone()));
        }
        if let Some(table) = self.outages.clone() {
            // This drops the previous table, which may be large.
            let state = state.clone();
            run_blocking(move || state.keep_newer(table)).await;
        }
        state.clone().confirm(self.receipts.clone()).await;

        let observations = observe_services(cx, &self.services).await?;
        let own = state.table();
        Ok(SyncReply {
            is_behind: own.version < self.version,
            newer: (own.version > self.version).then_some(own),
            subscribers: observations.into_iter().map(|it| it.clients).collect(),
            evidence: self.is_review.then(|| state.evidence()),
            timeline_id: if self.is_review { timeline.id() } else { None },
        })
    }
}

pub(super) struct SyncReplies {
    /// Each with the address of its node.
    pub replies: Vec<(String, SyncReply)>,
    /// Whether these nodes form a quorum with this one.
    pub has_quorum: bool,
}

/// Sends a query to the other nodes. Afterwards, all that have replied have the latest table.
pub(super) async fn exchange(cx: &Context, query: SyncQuery) -> SyncReplies {
    let mut result = send(cx, query).await;
    if result.replies.iter().any(|(_, it)| it.is_behind || it.newer.is_some()) {
        let outages = Some(cx.state::<OutageState>().table());
        result.has_quorum &=
            send(cx, SyncQuery { outages, ..SyncQuery::default() }).await.has_quorum;
    }
    result
}

async fn send(cx: &Context, query: SyncQuery) -> SyncReplies {
    let state = cx.state::<OutageState>();
    let version = query.outages.as_ref().map_or(state.table().version, |it| it.version);
    let query = SyncQuery { version, ..query };
    let (replies, missing) = gather_large_from_peers(cx, query).await.into_parts();
    for newer in replies.iter().filter_map(|(_, it)| it.newer.clone()) {
        state.keep_newer(newer);
    }

    let members = cx.members.snapshot();
    let voters = || members.iter().filter(|it| it.is_voter);
    let absent = voters().filter(|it| missing.contains(&it.address)).count();
    SyncReplies { replies, has_quorum: absent * 2 < voters().count().max(1) }
}

/// A copy is sent once. If that fails, queries still get the record from this node.
pub(super) async fn send_copies(cx: &Context, timeline: &Timeline) {
    for _ in 0..timeline.outbox.len().div_ceil(COPIES_PER_MESSAGE) {
        let copies =
            std::iter::from_fn(|| timeline.outbox.pop()).take(COPIES_PER_MESSAGE).collect();
        send(cx, SyncQuery { copies, ..SyncQuery::default() }).await;
    }
}
