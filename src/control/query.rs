//! Queries to the other nodes of the cluster. Each replies with its local data only; the node that
//! asks has already authorized the request.

pub mod handler;

use crate::context::Context;
use bytes::Bytes;
use futures_lite::future;
use nacre_node::memory;
use nacre_node::telemetry::members::{Member, MemberStatus};
use nacre_runtime::executor::run_blocking;
use nacre_runtime::heap;
use nacre_shards::distro::{Reply, Request};
use nacre_shards::key::Core;
use nacre_shards::message::call::Call;
use nacre_shards::message::result::{CallError, CallResult};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The IP address, port and cluster of an instance.
pub type InstanceKey = (String, i32, String);

/// A query to one node. Its JSON and that of its reply are a released protocol.
///
/// A node responds to the queries that have a [`handler::QueryHandler`]. A node of an earlier
/// release that lacks the query counts as missing.
pub trait NodeQuery: Serialize + DeserializeOwned + Send + 'static {
    /// The query's name between nodes.
    const NAME: &str;

    /// Whether the reply grows with the data, and must therefore not be encoded on a core.
    const HAS_LARGE_REPLY: bool = false;

    /// What the query reads. In this crate, that is the [`Context`].
    type State;
    type Reply: NodeReply;

    /// Computes this node's reply. After an error, another node counts this one as missing.
    fn run_locally(
        &self,
        state: &Self::State,
    ) -> impl Future<Output = Result<Self::Reply, CallError>>;
}

/// The replies to a query, which can only be taken together with the nodes that gave none.
#[derive(Debug)]
#[must_use]
pub struct Gathered<T> {
    replies: Vec<(String, T)>,
    missing: Vec<String>,
}

impl<T> Gathered<T> {
    /// Returns each reply with its node's address, and the nodes without a readable reply.
    pub fn into_parts(self) -> (Vec<(String, T)>, Vec<String>) {
        (self.replies, self.missing)
    }
}

pub trait NodeReply: Serialize + DeserializeOwned + Send + 'static {}

impl<T: Serialize + DeserializeOwned + Send + 'static> NodeReply for T {}

/// This node's address in the cluster; empty on a standalone node.
pub fn local_address(cx: &Context) -> String {
    let members = cx.members.snapshot();
    let local = members.iter().find(|member| member.status == MemberStatus::Local);
    local.map(|local| local.address.clone()).unwrap_or_default()
}

/// Queries all nodes concurrently. This node's reply is the first, and its error fails the call.
pub async fn gather<Q: NodeQuery<State = Context>>(
    cx: &Context,
    query: &Q,
) -> Result<Gathered<Q::Reply>, CallError> {
    gather_with(cx, cx, query).await
}

/// Like [`gather`], for a query that reads another state than the context.
pub async fn gather_with<Q: NodeQuery>(
    cx: &Context,
    state: &Q::State,
    query: &Q,
) -> Result<Gathered<Q::Reply>, CallError> {
    let (mut gathered, local) =
        future::zip(gather_from_peers(cx, query), query.run_locally(state)).await;
    gathered.replies.insert(0, (local_address(cx), local?));
    Ok(gathered)
}

/// Queries all other nodes concurrently.
pub async fn gather_from_peers<Q: NodeQuery>(cx: &Context, query: &Q) -> Gathered<Q::Reply> {
    gather_encoded(cx, encode_query(query).into()).await
}

/// Like [`gather_from_peers`], for a query that grows with the data. It is not encoded on the core.
pub async fn gather_large_from_peers<Q: NodeQuery>(cx: &Context, query: Q) -> Gathered<Q::Reply> {
    if cx.members.snapshot().iter().all(|member| member.status == MemberStatus::Local) {
        return Gathered { replies: Vec::new(), missing: Vec::new() };
    }

    let encoded = run_blocking(move || encode_query(&query)).await;
    gather_encoded(cx, encoded.into()).await
}

async fn gather_encoded<T: NodeReply>(cx: &Context, query: Bytes) -> Gathered<T> {
    let members = cx.members.snapshot();
    let others = members.iter().filter(|member| member.status != MemberStatus::Local);
    // All queries are sent before the first reply is awaited.
    let pending: Vec<_> =
        others.map(|member| (member, send_query(cx, member, query.clone()))).collect();

    let mut gathered = Gathered { replies: Vec::new(), missing: Vec::new() };
    for (member, reply) in pending {
        if let Some(reply) = reply.await
            && let Some(reply) = decode_reply(reply).await
        {
            gathered.replies.push((member.address.clone(), reply));
        } else {
            gathered.missing.push(member.address.clone());
        }
    }
    gathered
}

/// Queries another node. Returns `None` if it gives no readable reply.
pub async fn query_node<Q: NodeQuery>(
    cx: &Context,
    member: &Member,
    query: &Q,
) -> Option<Q::Reply> {
    let reply = send_query(cx, member, encode_query(query).into()).await?;
    decode_reply(reply).await
}

/// Encodes a query as `{"NAME":FIELDS}`, or as `"NAME"` if it is a unit struct.
fn encode_query<Q: NodeQuery>(query: &Q) -> String {
    let name = Q::NAME;
    let fields = serde_json::to_string(query).expect("a query has only string keys");
    if fields == "null" { format!(r#""{name}""#) } else { format!(r#"{{"{name}":{fields}}}"#) }
}

/// Sends the query immediately, unless the member is down. The future yields the reply's JSON.
fn send_query<'a>(
    cx: &'a Context,
    member: &Member,
    query: Bytes,
) -> impl Future<Output = Option<Bytes>> + use<'a> {
    let request = Box::new(Request::Query { to: member.node, query });
    // Core 0 is an arbitrary choice: any core can forward the query to another node.
    let call = Call::Distro { core: Core(0), request };
    let pending = (member.status != MemberStatus::Down).then(|| cx.shard_client.call(call));

    async move {
        let CallResult::Distro(reply) = pending?.await else { return None };
        let Reply::QueryResponse { response } = *reply else { return None };
        Some(response)
    }
}

/// Returns `None` if the reply is invalid, or if there is no memory to parse it.
async fn decode_reply<T: NodeReply>(json: Bytes) -> Option<T> {
    // A string, such as a mirror's page, builds no tree.
    if json.len() <= heap::UNCHECKED_BYTES || json.starts_with(b"\"") {
        return serde_json::from_slice(&json).ok();
    }

    // This is not a tenant's job: a full or slow job queue would make the node look missing.
    run_blocking(move || {
        let _reservation = memory::reserve_for_json(json.len()).ok()?;
        serde_json::from_slice(&json).ok()
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_node::jobs::{self, JobError, Tenant};
    use nacre_runtime::executor;
    use std::pin::pin;

    #[test]
    fn large_reply_is_read_while_tenants_fill_the_job_queue() {
        let test = async {
            // A job stays in the queue until its future has ended.
            let mut queued = Vec::new();
            loop {
                let tenant = Tenant::new(&queued.len().to_string(), "");
                let job = async move { tenant.scope(pin!(jobs::run("search", || ()))).await };
                let mut job = Box::pin(job);
                if future::poll_once(&mut job).await == Some(Err(JobError::QueueFull)) {
                    break;
                }
                queued.push(job);
            }

            let json = serde_json::to_vec(&vec![7; heap::UNCHECKED_BYTES]).unwrap();
            let reply = decode_reply::<Vec<u32>>(json.into()).await;
            assert_eq!(reply.map(|rows| rows.len()), Some(heap::UNCHECKED_BYTES));
        };
        executor::run(test).unwrap();
    }
}
