//! Queries this node's cores for the clients of a config, a service or some connections.

use super::{Api, CallError, unexpected_reply};
use nacre_node::reactor::scan;
use nacre_shards::key::{ConnKey, Core};
use nacre_shards::limits::INSPECTION_ROWS_MAX;
use nacre_shards::message::inspection::diagnosis::{DiagnosisQuery, DiagnosisReply, Watcher};
use nacre_shards::message::inspection::{Inspection, InspectionReply, Topic};
use nacre_shards::problems::Client;

pub async fn diagnose(
    api: &Api,
    core: Core,
    query: DiagnosisQuery,
) -> Result<DiagnosisReply, CallError> {
    match api.inspect(core, Inspection::Diagnosis(query)).await? {
        InspectionReply::Diagnosis(reply) => Ok(reply),
        _ => Err(unexpected_reply()),
    }
}

/// Lists at most `max` listeners or subscribers, optionally only those at one address.
pub async fn list(
    api: &Api,
    topic: &Topic,
    address: Option<&str>,
    max: usize,
) -> Result<Vec<Watcher>, CallError> {
    let mut all = Vec::new();
    let mut pages = api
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
pub async fn clients(api: &Api, mut conns: Vec<ConnKey>) -> Result<Vec<Client>, CallError> {
    conns.sort_by_key(|conn| conn.home.0.0);
    let of_cores = conns.chunk_by(|one, other| one.home == other.home);

    let mut all = Vec::new();
    for conns in of_cores.flat_map(|conns| conns.chunks(INSPECTION_ROWS_MAX)) {
        let query = DiagnosisQuery::Clients { conns: conns.to_vec() };
        let DiagnosisReply::Clients(clients) = diagnose(api, conns[0].home.0, query).await? else {
            return Err(unexpected_reply());
        };
        all.extend(clients.into_iter().flatten());
    }
    Ok(all)
}
