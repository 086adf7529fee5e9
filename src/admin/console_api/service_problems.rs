//! Services with health problems: `/v3/console/nacre/troubles`. All services are scanned at most
//! once per [`CACHE_TTL_US`], however many consoles request it.

use super::may_read;
use crate::controllers::control;
use crate::top_k::TopK;
use arc_swap::ArcSwapOption;
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_control::query::{self, NodeQuery};
use nacre_control::timeline::outages::state::{OutageState, State};
use nacre_messages::overview::{TroubledService, TroubledServices};
use nacre_messages::requests::ListTroubledServices;
use nacre_node::memory;
use nacre_node::reactor::scan;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::resource::for_service;
use nacre_shards::key::{PUBLIC, ServiceKey};
use nacre_shards::message::inspection::{Inspection, RowFilter, ServiceRow};
use nacre_shards::message::result::CallError;
use nacre_shards::naming::fuzzy::MatchableName as _;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

const CACHE_TTL_US: u64 = 5_000_000;

/// Maximum services reported to another node, per namespace and in total. The most severe are kept.
const REPORTED_PER_NAMESPACE_MAX: usize = 1_000;
const REPORTED_MAX: usize = 5_000;

/// Maximum problem services listed for a namespace. The reported total is not limited.
const ROWS_MAX: usize = 100;

/// The latest results of the scans for service health problems, shared by all cores.
#[derive(Debug, Default)]
struct ProblemCache {
    /// The cached problem scan that counts only this node's subscribers.
    local: ArcSwapOption<CachedScan>,
    /// The cached problem scan that counts the subscribers of all nodes.
    cluster: ArcSwapOption<CachedScan>,
}

#[derive(Debug)]
struct CachedScan {
    expires_us: u64,
    scan: Arc<ProblemScan>,
}

#[derive(Debug, Default)]
struct ProblemScan {
    problems: Vec<ServiceProblem>,
    unreachable: Vec<String>,
    /// Whether another node's report of subscriber counts was truncated.
    is_truncated: bool,
}

/// Returns the cached problem scan, or rescans if it expired. Concurrent calls get the old one.
async fn cached_scan(
    api: &Api,
    cache: &ArcSwapOption<CachedScan>,
    scan: impl Future<Output = Result<ProblemScan, CallError>>,
) -> Result<Arc<ProblemScan>, CallError> {
    let now_us = api.clock.elapsed_us();
    let until_us = now_us + CACHE_TTL_US;
    if let Some(last) = cache.load_full() {
        if now_us < last.expires_us {
            return Ok(last.scan.clone());
        }
        cache.store(Some(Arc::new(CachedScan { expires_us: until_us, scan: last.scan.clone() })));
    }
    let scan = Arc::new(scan.await?);
    let replaced =
        cache.swap(Some(Arc::new(CachedScan { expires_us: until_us, scan: scan.clone() })));
    if let Some(old) = replaced.and_then(Arc::into_inner).and_then(|it| Arc::into_inner(it.scan)) {
        for_each(old.problems, drop).await;
    }
    Ok(scan)
}

/// A service's health problem, ordered from most to least severe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ProblemKind {
    Down,
    /// All instances are disabled, so clients get an empty list.
    Disabled,
    /// Too few instances are healthy, so clients also receive the unhealthy ones.
    Protected,
    Degraded,
    /// The service has subscribers, but was never registered.
    Missing,
}

impl ProblemKind {
    const ALL: [(Self, &str); 5] = [
        (Self::Down, "down"),
        (Self::Disabled, "disabled"),
        (Self::Protected, "protected"),
        (Self::Degraded, "weak"),
        (Self::Missing, "missing"),
    ];

    fn from_row(row: &ServiceRow) -> Option<Self> {
        let share = row.healthy as f32 / row.instances.max(1) as f32;
        match (row.instances, row.healthy) {
            (0, _) if !row.watched && row.pollers == 0 => None,
            (0, _) if row.listed => Some(ProblemKind::Down),
            (0, _) => Some(ProblemKind::Missing),
            (_, 0) => Some(ProblemKind::Down),
            _ if !row.any_enabled => Some(ProblemKind::Disabled),
            _ if row.available == 0 => Some(ProblemKind::Down),
            (all, healthy) if all == healthy => None,
            _ if share <= row.protect_threshold => Some(ProblemKind::Protected),
            _ => Some(ProblemKind::Degraded),
        }
    }
}

/// A service with a health problem. Sorts by urgency.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct ServiceProblem {
    kind: ProblemKind,
    subscribers: Reverse<u64>,
    service: ServiceKey,
    instances: u64,
    healthy: u64,
    revision: u64,
}

#[derive(Serialize, Deserialize)]
pub struct ProblemReport {
    rows: Vec<TroubledService>,
    #[serde(default)]
    truncated: bool,
}

impl ServiceProblem {
    fn to_row(&self) -> TroubledService {
        TroubledService {
            namespace_id: self.service.namespace().to_owned(),
            group_name: self.service.group().to_owned(),
            service_name: self.service.service().to_owned(),
            trouble: ProblemKind::ALL[self.kind as usize].1.to_owned(),
            rank: self.kind as usize,
            instances: self.instances,
            healthy: self.healthy,
            subscribers: self.subscribers.0,
            changed_time: self.revision,
        }
    }

    fn from_row(row: &TroubledService) -> Option<Self> {
        Some(Self {
            kind: ProblemKind::ALL.get(row.rank)?.0,
            subscribers: Reverse(row.subscribers),
            service: ServiceKey::new(&row.namespace_id, &row.group_name, &row.service_name).ok()?,
            instances: row.instances,
            healthy: row.healthy,
            revision: row.changed_time,
        })
    }
}

/// Lists the services with health problems.
#[derive(Serialize, Deserialize)]
pub struct ServiceProblemsQuery;

impl NodeQuery for ServiceProblemsQuery {
    const NAME: &str = "Troubles";
    const HAS_LARGE_REPLY: bool = true;
    type State = Api;
    type Reply = ProblemReport;

    async fn run_locally(&self, api: &Api) -> Result<Self::Reply, CallError> {
        local_problem_report(api).await
    }
}

/// Builds this node's report of service problems for another node. It includes only services with
/// local subscribers, because the other node already has the instance data.
async fn local_problem_report(api: &Api) -> Result<ProblemReport, CallError> {
    let cache = control(api).state::<ProblemCache>();
    let scan = cached_scan(api, &cache.local, scan_node(api)).await?;
    let (mut namespaces, mut count) = (BTreeMap::new(), 0);
    for_each(&scan.problems, |problem| {
        if problem.subscribers.0 > 0 {
            count += 1;
            let worst = namespaces.entry(problem.service.namespace());
            worst.or_insert_with(|| TopK::new(REPORTED_PER_NAMESPACE_MAX)).push(problem);
        }
    })
    .await;
    // Round-robin over the namespaces, so that none displaces the others.
    let mut reported = TopK::new(REPORTED_MAX);
    for worst in namespaces.into_values() {
        for_each(worst.into_page(0).await.into_iter().enumerate(), |it| reported.push(it)).await;
    }
    let mut rows = Vec::new();
    for_each(reported.into_page(0).await, |(_, problem)| rows.push(problem.to_row())).await;
    Ok(ProblemReport { truncated: rows.len() < count, rows })
}

async fn scan_node(api: &Api) -> Result<ProblemScan, CallError> {
    let mut problems = Vec::new();
    let outages = control(api).state::<OutageState>().table();
    let filter = RowFilter { limit: usize::MAX, degraded: true, ..RowFilter::default() };
    let mut pages = api.core_query.scan(scan::Services { filter });
    while let Some(rows) = pages.next_page().await? {
        if rows.is_empty() {
            continue;
        }
        let services = || rows.iter().map(|row| row.service.clone()).collect();
        let query = || Inspection::SubscriberCounts { services: services() };
        let counts = api.core_query.sum_counters(rows.len(), query).await?;
        problems.extend(rows.into_iter().zip(counts).filter_map(|(mut row, count)| {
            match outages.record_of(row.service.parts()).map(|it| &it.state) {
                // A dead service is still down after the cleanup of empty services.
                Some(State::Open) => row.listed = true,
                Some(State::Dismissed(_)) => return None,
                Some(State::Unneeded) if row.instances == 0 => return None,
                Some(State::Unneeded | State::Available) | None => {}
            }

            let subscribers = count + u64::from(row.pollers);
            // A service without instances is no problem if only DNS, xDS or consoles watch it.
            let kind =
                ProblemKind::from_row(&row).filter(|_| row.instances > 0 || subscribers > 0)?;
            Some(ServiceProblem {
                kind,
                subscribers: Reverse(subscribers),
                service: row.service,
                instances: row.instances.into(),
                healthy: row.healthy.into(),
                revision: row.revision,
            })
        }));
        memory::check_memory_for_rows(problems.len())?;
    }
    Ok(ProblemScan { problems, ..ProblemScan::default() })
}

/// Combines this node's problem scan with the subscriber counts of the other nodes.
async fn scan_cluster(api: &Api) -> Result<ProblemScan, CallError> {
    let (reports, unreachable) =
        query::gather_from_peers(control(api), &ServiceProblemsQuery).await.into_parts();
    let (mut remote, mut is_truncated) = (BTreeMap::<ServiceKey, ServiceProblem>::new(), false);
    for (_, report) in &reports {
        is_truncated |= report.truncated;
        for_each(report.rows.iter().filter_map(ServiceProblem::from_row), |problem| {
            let subscribers = problem.subscribers.0;
            let entry = remote.entry(problem.service.clone());
            entry.and_modify(|entry| entry.subscribers.0 += subscribers).or_insert(problem);
        })
        .await;
    }
    let cache = control(api).state::<ProblemCache>();
    let local = cached_scan(api, &cache.local, scan_node(api)).await?;
    let mut problems = Vec::with_capacity(local.problems.len() + remote.len());
    for_each(local.problems.iter().cloned(), |mut problem| {
        problem.subscribers.0 += remote.remove(&problem.service).map_or(0, |it| it.subscribers.0);
        problems.push(problem);
    })
    .await;
    problems.extend(remote.into_values());
    Ok(ProblemScan { problems, unreachable, is_truncated })
}

/// Lists one namespace's service problems and counts them per namespace. Omits unreadable services.
pub async fn list_problems(
    api: &Api,
    input: &Input<'_>,
    request: ListTroubledServices,
) -> Result<Json<TroubledServices>, CallError> {
    let requested = request.namespace_id.as_deref().unwrap_or(PUBLIC);
    let cache = control(api).state::<ProblemCache>();
    let scan = cached_scan(api, &cache.cluster, scan_cluster(api)).await?;
    let (mut worst, mut counts) = (TopK::new(ROWS_MAX), BTreeMap::<&str, u64>::new());
    for_each(&scan.problems, |problem| {
        if may_read(api, input, &for_service(&problem.service)) {
            *counts.entry(problem.service.namespace()).or_default() += 1;
            if problem.service.namespace() == requested {
                worst.push(problem);
            }
        }
    })
    .await;
    let count = counts.remove(requested).unwrap_or(0);
    let rows: Vec<_> = worst.into_page(0).await.into_iter().map(ServiceProblem::to_row).collect();
    Ok(Json::new(&TroubledServices {
        count,
        rows,
        elsewhere: counts.into_iter().map(|(id, count)| (id.to_owned(), count)).collect(),
        silent: scan.unreachable.clone(),
        truncated: scan.is_truncated,
    }))
}
