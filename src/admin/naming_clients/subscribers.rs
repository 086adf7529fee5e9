//! Lists a service's subscribers by page (`service/subscribers`), gathered from their nodes.

use super::find::format_address;
use super::service::service_key;
use crate::controllers::control;
use nacre_api::http_api::document::Document;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::route::Version;
use nacre_api::http_api::service_names::may_read;
use nacre_api::http_api::{Api, Outcome, pages};
use nacre_control::query::{NodeQuery, query_node};
use nacre_node::reactor::scan;
use nacre_node::telemetry::members::{Member, MemberStatus};
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::config::sharing::rules::RuleSet;
use nacre_shards::key::{Core, ServiceKey};
use nacre_shards::message::inspection::clients::{Cursor, ServiceFilter, SubscriberRow};
use nacre_shards::message::result::CallError;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::HashSet;

/// Maximum subscribers per query to another node, so that a reply fits into one peer message.
const ROWS_PER_QUERY_MAX: usize = 4_096;

/// Maximum subscribers that are deduplicated for a page, which takes some tens of milliseconds.
/// Above this, connections of the same client are listed separately.
const DEDUP_SUBSCRIBERS_MAX: u64 = 100_000;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SubscriberQuery {
    name: ResourceName,
    /// Whether the group and service in `name` match as substrings instead of exactly.
    is_like: bool,
    /// Whether several connections of the same client count as one subscriber.
    are_merged: bool,
}

impl SubscriberQuery {
    /// Selects the service, and the names that link to it.
    fn filters(&self, rules: &RuleSet) -> Result<Vec<ServiceFilter>, CallError> {
        let ResourceName { namespace, group, name: service } = &self.name;
        let own = match self.is_like {
            true => ServiceFilter::Like {
                namespace: namespace.as_str().into(),
                group: group.as_str().into(),
                service: service.as_str().into(),
            },
            false => ServiceFilter::One(ServiceKey::new(namespace, group, service)?),
        };

        let mut filters = vec![own];
        for [linked, group, name] in rules.dependents(Kind::Service, [namespace, group, service]) {
            // A search by substrings covers its own namespace.
            if !self.is_like || linked != namespace {
                filters.push(ServiceFilter::One(ServiceKey::new(linked, group, name)?));
            }
        }
        Ok(filters)
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SubscriberPage {
    count: u64,
    rows: Vec<Subscriber>,
    /// The nodes whose subscribers are missing.
    #[serde(skip)]
    missing: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Subscriber {
    /// The service's namespace, `group@@name`, group and name.
    service: [String; 4],
    address: String,
    ip: String,
    port: u16,
    agent: String,
    app: String,
    clusters: String,
}

impl Subscriber {
    fn new(row: SubscriberRow) -> Self {
        let key = &row.service;
        let service = [key.namespace(), key.grouped(), key.group(), key.service()];
        Self {
            service: service.map(str::to_owned),
            address: format_address(&row),
            ip: row.ip,
            port: row.port,
            agent: row.agent.into(),
            app: row.app.into(),
            clusters: row.clusters.into(),
        }
    }

    fn to_json(&self, version: Version) -> Value {
        let [namespace, grouped, group, name] = &self.service;
        match version {
            Version::V1 => json!({
                "addrStr": self.address,
                "agent": self.agent,
                "app": self.app,
                "ip": self.ip,
                "port": self.port,
                "namespaceId": namespace,
                "serviceName": grouped,
                "cluster": self.clusters,
            }),
            Version::V2 | Version::V3 => json!({
                "namespaceId": namespace,
                "groupName": group,
                "serviceName": name,
                "ip": self.ip,
                "port": self.port,
                "agent": self.agent,
                "appName": self.app,
            }),
        }
    }
}

/// One page of a service's subscribers. v1 matches the group and service name as substrings.
pub async fn list_subscribers(api: &Api, input: &Input<'_>) -> Outcome {
    let _permit = api.searches.acquire()?;
    let key = service_key(api, input)?;
    let aggregate = input.flag("aggregation")?.unwrap_or(true);
    let default_size = if input.version == Version::V1 { 1_000 } else { 100 };
    let (page_no, page_size) = input.paging(default_size)?;
    let (page_no, page_size) = (page_no.max(1), page_size.max(1));
    let is_console = input.path.contains("/v3/console/");
    let search = SubscriberQuery {
        // Without permission to read the whole namespace, only the named service is searched.
        is_like: input.version == Version::V1 && may_read(api, input, (key.namespace(), "", "")),
        // The console lists individual connections.
        are_merged: !is_console,
        name: ResourceName::new(key.namespace(), key.group(), key.service()),
    };
    let from = (page_no - 1).saturating_mul(page_size) as u64;
    let size = page_size as usize;
    let page = match aggregate {
        true => cluster_page(api, &search, from, size).await?,
        false => local_page(api, &search, from, size).await?,
    };

    let (SubscriberPage { count, rows, missing }, version) = (page, input.version);
    let items = Document::default().array(rows, move |row| Some(row.to_json(version)));
    let items = match is_console && !missing.is_empty() {
        true => items.raw(r#","silent":"#).append_value(json!(missing)),
        false => items,
    };
    let document = match version {
        Version::V1 => pages::counted_list(count as usize, "subscribers", items),
        Version::V2 | Version::V3 => pages::page(count as usize, page_no as usize, size, items),
    };
    Ok(pages::mark_truncated_if(!missing.is_empty(), pages::respond(input, document)?))
}

/// One page of all responding nodes' subscribers. Nodes are ordered by address for stable paging.
async fn cluster_page(
    api: &Api,
    search: &SubscriberQuery,
    from: u64,
    size: usize,
) -> Result<SubscriberPage, CallError> {
    let members = api.info.members.snapshot();
    let mut members: Vec<_> = members.iter().collect();
    members.sort_unstable_by_key(|member| &member.address);
    if members.is_empty() {
        return local_page(api, search, from, size).await;
    }
    let mut all = SubscriberPage::default();
    for member in members {
        let (from, rows) = (from.saturating_sub(all.count), size - all.rows.len());
        let page = if member.status == MemberStatus::Local {
            local_page(api, search, from, rows).await?
        } else {
            remote_page(api, member, search, from, rows).await?
        };
        all.count += page.count;
        all.rows.extend(page.rows);
        all.missing.extend(page.missing);
    }
    Ok(all)
}

/// One page of another node's subscribers. It is empty, and names the node, if a query fails.
async fn remote_page(
    api: &Api,
    member: &Member,
    search: &SubscriberQuery,
    from: u64,
    size: usize,
) -> Result<SubscriberPage, CallError> {
    let mut all = Vec::new();
    loop {
        let (from, rows) = (from + all.len() as u64, ROWS_PER_QUERY_MAX.min(size - all.len()));
        let query = SubscriberPageQuery { of: search.clone(), from, rows };
        let Some(part) = query_node(control(api), member, &query).await else {
            let missing = vec![member.address.clone()];
            return Ok(SubscriberPage { missing, ..SubscriberPage::default() });
        };

        let is_last = part.rows.len() < rows;
        all.extend(part.rows);
        if is_last || all.len() >= size {
            return Ok(SubscriberPage { count: part.count, rows: all, missing: Vec::new() });
        }
        pages::check_memory(all.len())?;
    }
}

/// Lists the subscribers of services, starting at an offset.
#[derive(Serialize, Deserialize)]
pub struct SubscriberPageQuery {
    of: SubscriberQuery,
    from: u64,
    rows: usize,
}

impl NodeQuery for SubscriberPageQuery {
    const NAME: &str = "Subscribers";
    const HAS_LARGE_REPLY: bool = true;
    type State = Api;
    type Reply = SubscriberPage;

    async fn run_locally(&self, api: &Api) -> Result<Self::Reply, CallError> {
        local_page(api, &self.of, self.from, self.rows).await
    }
}

async fn local_page(
    api: &Api,
    search: &SubscriberQuery,
    from: u64,
    size: usize,
) -> Result<SubscriberPage, CallError> {
    let filters = search.filters(&api.tables.sharing().rules())?;
    let mut counts = Vec::new();
    for filter in &filters {
        for core in api.core_query.cores() {
            counts.push((core, filter, count_subscribers(api, core, filter).await?));
        }
    }
    let all = counts.iter().map(|(.., count)| count).sum();
    if search.are_merged && all <= DEDUP_SUBSCRIBERS_MAX {
        return deduplicated_page(api, &filters, from, size).await;
    }
    let (mut before, mut rows) = (0, Vec::new());
    for (core, filter, count) in counts {
        let skipped = from.saturating_sub(before);
        before += count;
        let query = scan::Subscribers { filter: filter.clone() };
        let mut pages = api
            .core_query
            .scan_core(core, query)
            .starting_at((core.0, Cursor::skipping_rows(skipped as u32)));
        while skipped < count
            && rows.len() < size
            && let Some(more) = pages.next_page().await?
        {
            rows.extend(more.into_iter().take(size - rows.len()).map(Subscriber::new));
            pages::check_memory(rows.len())?;
        }
    }
    Ok(SubscriberPage { count: all, rows, missing: Vec::new() })
}

async fn count_subscribers(
    api: &Api,
    core: Core,
    filter: &ServiceFilter,
) -> Result<u64, CallError> {
    let mut count = 0;
    let mut pages =
        api.core_query.scan_core(core, scan::SubscriberCount { filter: filter.clone() });
    while let Some(more) = pages.next_page().await? {
        count += more;
    }
    Ok(count)
}

/// One page of this node's subscribers. As in Nacos, connections with the same address, agent and
/// application count as one subscriber of a service, since a process often has several.
async fn deduplicated_page(
    api: &Api,
    filters: &[ServiceFilter],
    from: u64,
    size: usize,
) -> Result<SubscriberPage, CallError> {
    let (mut seen, mut rows) = (HashSet::new(), Vec::new());
    for filter in filters {
        let mut pages = api.core_query.scan(scan::Subscribers { filter: filter.clone() });
        while let Some(batch) = pages.next_page().await? {
            for row in batch {
                let number = seen.len() as u64;
                let (agent, app) = (row.agent.clone(), row.app.clone());
                let is_new = seen.insert((row.service.clone(), format_address(&row), agent, app));
                if is_new && number >= from && rows.len() < size {
                    rows.push(Subscriber::new(row));
                }
            }
            pages::check_memory(rows.len())?;
        }
    }
    Ok(SubscriberPage { count: seen.len() as u64, rows, missing: Vec::new() })
}
