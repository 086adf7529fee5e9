//! `nacre inspect services|clients|configs`. The node reads the lists in bounded steps, in table
//! order; the tool sorts them.

pub mod table;

use super::handler::AdminHandler;
use super::wire::{CommandError, CommandResult, ListRequest, ROWS_MAX, ResponseWriter};
use nacre_messages::lists::{Gaps, ListEnd, ListedClient, ListedConfig, ListedService};
use nacre_messages::to_json;
use nacre_node::reactor::scan::{self, PagedQuery};
use nacre_runtime::executor;
use nacre_shards::config::entry::Entry;
use nacre_shards::config::table::Tables;
use nacre_shards::config::table::linked::config_name;
use nacre_shards::key::{ConfigKey, NameError, SLOTS, ServiceKey};
use nacre_shards::limits::{INSPECTION_ROWS_MAX, INSPECTION_VISITS_MAX};
use nacre_shards::message::inspection::{ClientRow, Inspection, RowFilter, ServiceRow};
use nacre_types::ResourceName;
use serde_json::Value;
use std::sync::Arc;

/// Parses the cursor of a list: two numbers, opaque to the caller.
fn parse_cursor(listing: &ListRequest) -> Result<(u32, u32), CommandError> {
    let Some(text) = &listing.from else { return Ok((0, 0)) };
    let parsed = text.split_once('.').and_then(|(a, b)| Some((a.parse().ok()?, b.parse().ok()?)));
    parsed.ok_or_else(|| {
        CommandError::cannot_run(format!(
            "--from \"{text}\": invalid cursor; use the value that the previous page printed"
        ))
    })
}

fn row_limit(listing: &ListRequest) -> usize {
    listing.limit.clamp(1, ROWS_MAX)
}

fn row_filter(listing: &ListRequest, rows: usize) -> RowFilter {
    RowFilter {
        namespace: listing.namespace.clone(),
        text: listing.name.clone(),
        limit: rows,
        ..RowFilter::default()
    }
}

fn page_trailer(next: Option<(u32, u32)>, unresponsive: &[u16]) -> Value {
    let next = next.map(|(major, minor)| format!("{major}.{minor}"));
    let gaps = Gaps { silent_cores: unresponsive.to_vec(), silent_nodes: None };
    to_json(&ListEnd { next, gaps })
}

/// Scans the cores from the listing's cursor, until enough rows are found. `send` gets each page
/// that has rows, with its core.
async fn scan_cores<T, Q: PagedQuery<Page = Vec<T>, Cursor = u32>>(
    handler: &AdminHandler,
    listing: &ListRequest,
    query: fn(RowFilter) -> Q,
    mut send: impl AsyncFnMut(Vec<T>, u32) -> Result<(), CommandError>,
) -> CommandResult {
    let (core, slot) = parse_cursor(listing)?;
    let start = (core.try_into().unwrap_or(u16::MAX), slot);
    let mut left = row_limit(listing);
    let mut pages = handler.core_query.scan(query(row_filter(listing, left))).starting_at(start);

    let mut unresponsive = Vec::new();
    while let Some((core, _)) = pages.position().filter(|_| left > 0) {
        match pages.next_page().await {
            Ok(Some(rows)) if !rows.is_empty() => {
                left = left.saturating_sub(rows.len());
                pages.query = query(row_filter(listing, left));
                send(rows, core.into()).await?;
            }
            Ok(_) => {}
            Err(_) => unresponsive.push(core),
        }
    }
    Ok(page_trailer(pages.position().map(|(core, slot)| (core.into(), slot)), &unresponsive))
}

/// Lists the services of all cores, each with its number of subscribers.
pub async fn list_services(
    handler: &AdminHandler,
    listing: &ListRequest,
    out: &mut impl ResponseWriter,
) -> CommandResult {
    let query = |filter| scan::Services { filter };
    scan_cores(handler, listing, query, async |rows: Vec<ServiceRow>, core| {
        let names: Vec<_> = rows.iter().map(|row| row.service.clone()).collect();
        let count_query = || Inspection::SubscriberCounts { services: names.clone() };
        let subscribers = handler.core_query.sum_counters(names.len(), count_query).await?;
        let listed = rows.iter().zip(subscribers).map(|(row, all)| listed_service(row, core, all));
        Ok(out.write_part(to_json(&Vec::from_iter(listed))).await?)
    })
    .await
}

pub async fn count_subscribers(handler: &AdminHandler, names: &[ResourceName]) -> CommandResult {
    let keys = names.iter().map(|it| ServiceKey::new(&it.namespace, &it.group, &it.name));
    count(handler, keys, |services| Inspection::SubscriberCounts { services }).await
}

pub async fn count_listeners(handler: &AdminHandler, names: &[ResourceName]) -> CommandResult {
    let names = names.iter().map(|name| config_name(name.parts()));
    count(handler, names.map(ConfigKey::new), |configs| Inspection::ListenerCounts { configs })
        .await
}

async fn count<K: Clone>(
    handler: &AdminHandler,
    keys: impl Iterator<Item = Result<K, NameError>>,
    query: impl Fn(Vec<K>) -> Inspection,
) -> CommandResult {
    let keys = keys.take(ROWS_MAX).collect::<Result<Vec<_>, _>>();
    let keys = keys.map_err(|_| CommandError::cannot_run(NameError::MESSAGE))?;

    let mut counts = Vec::new();
    for keys in keys.chunks(INSPECTION_ROWS_MAX) {
        counts.extend(handler.core_query.sum_counters(keys.len(), || query(keys.to_vec())).await?);
    }
    Ok(counts.into())
}

fn listed_service(row: &ServiceRow, core: u32, subscribers: u64) -> ListedService {
    ListedService {
        namespace: row.service.namespace().to_string(),
        group: row.service.group().to_string(),
        service: row.service.service().to_string(),
        kind: if row.persistent { "persistent" } else { "ephemeral" }.to_string(),
        instances: row.instances,
        healthy: row.healthy,
        publishers: row.publishers,
        subscribers,
        revision: row.revision,
        core,
    }
}

pub async fn list_clients(
    handler: &AdminHandler,
    listing: &ListRequest,
    out: &mut impl ResponseWriter,
) -> CommandResult {
    let query = |filter| scan::Clients { filter };
    scan_cores(handler, listing, query, async |rows: Vec<ClientRow>, core| {
        let listed: Vec<_> = rows.iter().map(|row| listed_client(row, core)).collect();
        Ok(out.write_part(to_json(&listed)).await?)
    })
    .await
}

fn listed_client(row: &ClientRow, core: u32) -> ListedClient {
    ListedClient {
        id: row.id.clone(),
        ip: row.ip.clone(),
        version: row.version.to_string(),
        app: row.app.to_string(),
        module: row.module.to_string(),
        tenant: row.tenant.to_string(),
        namespace: Some(row.namespace.to_string()),
        user: Some(row.user.to_string()),
        publishes: row.publishes,
        subscribes: row.subscribes,
        listens: row.listens,
        silent_ms: row.idle_ms,
        congested: row.congested,
        core: Some(core),
        origin: None,
    }
}

/// Lists the configs, with their listener counts if the node is running.
pub async fn list_configs(
    tables: &Tables,
    handler: Option<&AdminHandler>,
    listing: &ListRequest,
    out: &mut impl ResponseWriter,
) -> CommandResult {
    let mut at = parse_cursor(listing)?;
    let mut left = row_limit(listing);
    while at.0 < SLOTS {
        if left == 0 {
            return Ok(page_trailer(Some(at), &[]));
        }
        let entries = scan_config_batch(tables, listing, &mut at, left);
        left -= entries.len();
        let mut rows: Vec<_> = entries.iter().map(|entry| listed_config(entry)).collect();
        if let Some(handler) = handler {
            executor::yield_now().await;
            if !rows.is_empty() {
                let keys: Vec<ConfigKey> = entries.iter().map(|entry| entry.key.clone()).collect();
                let query = || Inspection::ListenerCounts { configs: keys.clone() };
                let listeners = handler.core_query.sum_counters(keys.len(), query).await?;
                for (row, listeners) in rows.iter_mut().zip(listeners) {
                    row.listeners = Some(listeners);
                }
            }
        }
        if !rows.is_empty() {
            out.write_part(to_json(&rows)).await?;
        }
    }
    Ok(page_trailer(None, &[]))
}

/// Scans a bounded part of the config tables, and advances the cursor `at` (slot, position).
fn scan_config_batch(
    tables: &Tables,
    listing: &ListRequest,
    at: &mut (u32, u32),
    rows_max: usize,
) -> Vec<Arc<Entry>> {
    let mut matched = Vec::new();
    let mut visits = 0;
    while at.0 < SLOTS && visits < INSPECTION_VISITS_MAX {
        let slot = tables.slot(at.0);
        let entries = slot.entries();
        for entry in entries.iter().skip(at.1 as usize) {
            if matched.len() >= rows_max.min(INSPECTION_ROWS_MAX) {
                return matched;
            }
            visits += 1;
            at.1 += 1;
            let name = entry.key.name();
            let in_namespace = listing.namespace.as_deref().is_none_or(|ns| ns == name.namespace);
            if in_namespace && name.data_id.contains(&listing.name) {
                matched.push(entry.clone());
            }
        }
        visits += 1;
        *at = (at.0 + 1, 0);
    }
    matched
}

fn listed_config(entry: &Entry) -> ListedConfig {
    let name = entry.key.name();
    let formal = entry.formal.as_ref();
    let md5 = formal.map(|formal| formal.md5.to_hex());
    ListedConfig {
        namespace: name.namespace.to_string(),
        group: name.group.to_string(),
        data_id: name.data_id.to_string(),
        md5,
        bytes: formal.map(|formal| formal.content().len()),
        modified_ms: formal.map(|formal| formal.modified_ms),
        grays: entry.grays.len(),
        listeners: None,
    }
}
