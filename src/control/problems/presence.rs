//! Finds the SDKs that have logged in at one node, and then reached none.

use super::convert::to_message;
use crate::context::Context;
use crate::query::{NodeQuery, gather};
use nacre_messages::problems::ClientProblem;
use nacre_messages::verdict::Verdict;
use nacre_node::reactor::scan;
use nacre_shards::message::result::CallError;
use nacre_shards::problems::Kind;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

/// The time that an SDK has to connect after its login.
const CONNECT_MS: u64 = 10_000;

/// Requests this long before a login count too, because it may only renew a polling client's token.
const POLL_INTERVAL_MS: u64 = 40_000;

/// Addresses, each with the Unix time from which its HTTP requests and closed connections count.
/// Without a time, only open connections count.
pub type AddressTimes = BTreeMap<IpAddr, Option<u64>>;

/// Lists the recent logins of SDKs.
#[derive(Serialize, Deserialize)]
pub struct LoginsQuery;

impl NodeQuery for LoginsQuery {
    const NAME: &str = "Logins";
    const HAS_LARGE_REPLY: bool = true;
    type State = Context;
    type Reply = Vec<ClientProblem>;

    async fn run_locally(&self, cx: &Context) -> Result<Self::Reply, CallError> {
        Ok(local_logins(cx))
    }
}

fn local_logins(cx: &Context) -> Vec<ClientProblem> {
    let now_ms = cx.now().unix_ms;
    let logins = cx.tables.local().problems().recent(Kind::NotConnected, now_ms);
    let due = logins.iter().filter(|login| login.first_ms + CONNECT_MS <= now_ms);
    due.map(|login| to_message(login, Vec::new(), false)).collect()
}

/// Selects the addresses that are connected to the node, or were active since their time.
#[derive(Serialize, Deserialize)]
pub struct PresenceQuery(AddressTimes);

impl NodeQuery for PresenceQuery {
    const NAME: &str = "Presence";
    type State = Context;
    type Reply = BTreeSet<IpAddr>;

    async fn run_locally(&self, cx: &Context) -> Result<Self::Reply, CallError> {
        local_presence(cx, &self.0).await
    }
}

async fn local_presence(cx: &Context, query: &AddressTimes) -> Result<BTreeSet<IpAddr>, CallError> {
    let mut present = BTreeSet::new();
    let among = Arc::new(query.keys().copied().collect());
    let mut pages = cx.core_query.scan(scan::ConnectedAddresses { among });
    while let Some(addresses) = pages.next_page().await? {
        present.extend(addresses);
    }

    // Read this last, so that a connection that closes during the scan is not missed.
    let activity = &cx.tables.local().problems().activity;
    for (address, since_ms) in query {
        if since_ms.is_some_and(|since_ms| activity.is_active_since(*address, since_ms)) {
            present.insert(*address);
        }
    }
    Ok(present)
}

/// Returns a function that says whether any node has seen an address of the query.
pub async fn find(
    cx: &Context,
    query: AddressTimes,
) -> Result<impl Fn(IpAddr) -> Verdict, CallError> {
    let (replies, missing) = gather(cx, &PresenceQuery(query)).await?.into_parts();

    Ok(move |address| match replies.iter().any(|(_, present)| present.contains(&address)) {
        true => Verdict::Yes,
        false if missing.is_empty() => Verdict::No,
        false => Verdict::Unknown,
    })
}

/// Lists each node's logins that nothing has followed. That takes the evidence of every member.
pub async fn unconnected_logins(
    cx: &Context,
) -> Result<Vec<(String, Vec<ClientProblem>)>, CallError> {
    let (mut logins, missing) = gather(cx, &LoginsQuery).await?.into_parts();

    let mut query = AddressTimes::new();
    for login in logins.iter().flat_map(|(_, logins)| logins) {
        let Ok(address) = login.address.parse() else { continue };
        let since_ms = query.entry(address).or_default();
        *since_ms = Some(login.last_time.saturating_sub(POLL_INTERVAL_MS)).max(*since_ms);
    }
    if query.is_empty() || !missing.is_empty() {
        return Ok(Vec::new());
    }

    let is_present = find(cx, query).await?;
    for (_, logins) in &mut logins {
        logins.retain(|login| login.address.parse().is_ok_and(|it| is_present(it) == Verdict::No));
    }
    Ok(logins)
}
