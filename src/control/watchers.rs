//! Queries this node's cores for the clients of a config, a service or some connections.

use crate::context::Context;
use nacre_node::reactor::scan;
use nacre_shards::key::{ConfigKey, ConnKey};
use nacre_shards::message::inspection::Topic;
use nacre_shards::message::inspection::diagnosis::Watcher;
use nacre_shards::message::result::CallError;
use nacre_shards::problems::Client;

/// Lists at most `max` listeners or subscribers, optionally only those at one address.
pub async fn list(
    cx: &Context,
    topic: &Topic,
    address: Option<&str>,
    max: usize,
) -> Result<Vec<Watcher>, CallError> {
    let mut all = Vec::new();
    let mut pages = cx
        .core_query
        .scan(scan::Watchers { topic: topic.clone(), address: address.map(Into::into) });
    while all.len() < max
        && let Some(rows) = pages.next_page().await?
    {
        all.extend(rows);
    }
    all.truncate(max);
    Ok(all)
}

/// The clients of those connections that are still open.
pub async fn clients(cx: &Context, conns: Vec<ConnKey>) -> Result<Vec<Client>, CallError> {
    let found = cx.core_query.look_up(&conns, |conns| scan::Identities { conns }).await?;
    Ok(found.into_iter().filter_map(|(_, client)| client).collect())
}

/// Whether the connection `conn`, whose ID is `id`, has the content that it is served. That may be
/// a gray release's. Visits the config's listeners on one core.
pub async fn has_served_content(
    cx: &Context,
    conn: ConnKey,
    id: &str,
    key: &ConfigKey,
) -> Result<bool, CallError> {
    let query = scan::Traces { topic: Topic::Config(key.clone()) };
    let mut pages = cx.core_query.scan_core(conn.home.0, query);
    while let Some(trace) = pages.next_page().await? {
        if let Some(client) = trace.subscribers.iter().find(|it| it.id == id) {
            return Ok(client.md5 == client.served);
        }
    }
    Ok(false)
}
