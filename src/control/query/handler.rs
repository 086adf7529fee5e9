//! Responds to the queries of other nodes.

use super::{NodeQuery, encode_query};
use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use nacre_node::memory::unsent::UnsentResponseGuard;
use nacre_runtime::executor::run_blocking;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// A larger query is not parsed on the core.
const INLINE_QUERY_BYTES_MAX: usize = 32 << 10;

/// A query that another node has sent.
#[derive(Debug, Clone, Copy)]
pub struct ReceivedQuery<'a> {
    pub name: &'a str,
    /// The JSON of the query's type.
    fields: &'a str,
}

impl<'a> ReceivedQuery<'a> {
    /// Returns `None` unless the JSON is a name, or an object with one member.
    pub fn parse(json: &'a [u8]) -> Option<Self> {
        if let Ok(name) = serde_json::from_slice(json) {
            return Some(Self { name, fields: "null" });
        }

        let mut members: BTreeMap<&str, &RawValue> = serde_json::from_slice(json).ok()?;
        let (name, fields) = members.pop_first()?;
        members.is_empty().then_some(Self { name, fields: fields.get() })
    }
}

type ReplyFuture<'a> = LocalBoxFuture<'a, Option<Bytes>>;

/// Responds to one type of query, which reads a state of type `S`.
pub struct QueryHandler<S> {
    pub name: &'static str,
    /// Returns the encoded reply; `None` if the query is invalid or has failed.
    pub respond: for<'a> fn(&'a S, ReceivedQuery<'a>) -> ReplyFuture<'a>,
    /// Decodes a query and a reply, and encodes both again, for the test of the protocol.
    pub round_trip: fn(ReceivedQuery<'_>, &[u8]) -> serde_json::Result<[String; 2]>,
}

impl<S> QueryHandler<S> {
    pub const fn new<Q: NodeQuery<State = S>>() -> Self {
        Self {
            name: Q::NAME,
            respond: |state, query| Box::pin(respond::<Q>(state, query)),
            round_trip: round_trip::<Q>,
        }
    }
}

async fn respond<Q: NodeQuery>(state: &Q::State, query: ReceivedQuery<'_>) -> Option<Bytes> {
    let query: Q = if query.fields.len() > INLINE_QUERY_BYTES_MAX {
        let json = query.fields.to_owned();
        run_blocking(move || serde_json::from_str(&json).ok()).await?
    } else {
        serde_json::from_str(query.fields).ok()?
    };
    let reply = query.run_locally(state).await.ok()?;

    let encode = move || serde_json::to_vec(&reply).ok();
    let json = if Q::HAS_LARGE_REPLY { run_blocking(encode).await? } else { encode()? };

    // A node that is short of memory sends no large reply.
    UnsentResponseGuard::default().reserve_bytes(json.len()).ok()?;
    Some(json.into())
}

fn round_trip<Q: NodeQuery>(
    query: ReceivedQuery<'_>,
    reply: &[u8],
) -> serde_json::Result<[String; 2]> {
    let query: Q = serde_json::from_str(query.fields)?;
    let reply: Q::Reply = serde_json::from_slice(reply)?;
    Ok([encode_query(&query), serde_json::to_string(&reply)?])
}
