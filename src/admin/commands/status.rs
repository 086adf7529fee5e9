//! `nacre status`: an overview of a running node.

mod cluster_version;
pub mod text;

use super::handler::{AdminContext, AdminHandler};
use nacre_control::enforcement::unenforced_namespaces;
use nacre_control::node_checks::credentials::{list_certificates, with_api_tokens};
use nacre_control::timeline::outages::state::prepare_list;
use nacre_messages::health::{Check, ClusterHealth, HealthFinding};
use nacre_messages::status::{
    CoreCounts, CoreStatus, Invitation, LimitUsage, MemberState, NodeStatus, STATE_UP, StoreMember,
    StoreStatus, THIS_NODE, UNREACHABLE,
};
use nacre_messages::verdict::Verdict;
use nacre_node::reactor::scan;
use nacre_node::telemetry::counter::Gauge;
use nacre_node::telemetry::health;
use nacre_node::telemetry::members::{Member, MemberStatus};
use nacre_node::telemetry::process::ProcessStats;
use nacre_shards::counts::ShardMetrics;
use nacre_shards::durable::query::{StateQuery, StateReply};
use nacre_shards::durable::version;
use nacre_shards::limits::{
    HEARTBEATS_PER_CORE_MAX, LISTENERS_PER_CORE_MAX, POLLERS_PER_CORE_MAX, POLLS_PER_CORE_MAX,
    QUEUE_REQUESTS_PER_CORE, SUBSCRIPTIONS_PER_CORE_MAX,
};
use nacre_shards::message::call::Call;
use nacre_shards::message::result::CallResult;
use nacre_shards::problems::Kind;
use nacre_storage::raft;
use nacre_storage::raft::limits::{QUEUE_BYTES_MAX, QUEUE_ITEMS_MAX};
use serde::Deserialize;
use serde_json::Value;
use std::time::Duration;

/// A limit is reported as near when this percentage of it is used.
const NEAR_PERCENT: u64 = 80;

/// The limit whose `used` is the reserve, and whose `max` is the free space.
const DISK_LIMIT: &str = "reserve of free bytes";

/// How long the status waits for the members' settings, before it uses the previous comparison.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(1);

/// The leader sends the alerts of the whole cluster, so its failures concern every node.
fn is_webhook_failure_of_peer(context: &AdminContext, finding: &HealthFinding) -> bool {
    let is_peer = |it: &Member| it.address == finding.node && it.status != MemberStatus::Local;
    finding.is(Check::WebhookDelivery) && context.members.snapshot().iter().any(is_peer)
}

async fn check_node(context: &AdminContext) -> ClusterHealth {
    let mut differences = Vec::new();
    if context.members.snapshot().len() > 1 {
        let fresh = context.health.refresh(COMPARISON_TIMEOUT).await;
        differences = match fresh.or_else(|| context.health.latest()) {
            Some(assessment) => {
                let all = assessment.cluster.findings.iter();
                all.filter(|it| it.is_about_settings() || is_webhook_failure_of_peer(context, it))
                    .cloned()
                    .collect()
            }
            None => vec![HealthFinding::unreadable("the members' settings were not compared")],
        };
    }

    context.locks.report_blocked_locks(&context.members);
    ClusterHealth::new([context.checks.run().await, differences].concat())
}

/// Reads the health from the status of a node.
pub fn read_health(status: &Value) -> ClusterHealth {
    ClusterHealth::new(match Vec::deserialize(&status["findings"]) {
        Ok(findings) => findings,
        Err(error) => vec![HealthFinding::unreadable(format!("invalid status: {error}"))],
    })
}

/// Like [`collect_status`], for a caller who may read all services.
pub async fn collect_with_outages(handler: &AdminHandler) -> NodeStatus {
    // The core's helper thread may be waiting for a disk that hangs.
    let outages = prepare_list(&handler.context.control, false, |_| true)();
    NodeStatus { outages: Some(outages), ..collect_status(handler).await }
}

/// Collects a running node's status.
pub async fn collect_status(handler: &AdminHandler) -> NodeStatus {
    let context = &handler.context;
    let health = check_node(context).await;
    let unenforced = list_unenforced(context).await;
    let mut cores = Vec::new();
    for core in handler.cores() {
        cores.push(handler.core_query.read(core, scan::Counts {}).await.ok().map(|counts| *counts));
    }
    let responsive = || cores.iter().flatten();
    let sum = |pick: fn(&ShardMetrics) -> usize| responsive().map(pick).sum::<usize>();
    let process = ProcessStats::read();
    let group = context.replica.raft_group().map(|group| group.status());
    let state = state_name(context.readiness.reported_state());
    let store = group.as_ref().map(store_status);
    let limits = limit_usages(handler, &cores, &process, group.as_ref());
    let database = context.replica.database();
    let settings = &context.settings;
    let alerts = context.members.alerts();
    let identities = context.replica.tables.identities();
    let known_passwords = settings.known_passwords.affected_users(&identities.load());
    NodeStatus {
        fine: health.verdict == Verdict::Yes,
        verdict: Some(health.verdict),
        findings: Some(health.findings),
        alerts: alerts.iter().map(|(name, text)| (name.name().to_owned(), text.clone())).collect(),
        version: env!("CARGO_PKG_VERSION").to_string(),
        cluster_version: Some(context.replica.cluster_version()),
        cluster_version_supported: Some(version::SUPPORTED),
        cluster_version_allowed: Some(settings.max_cluster_version),
        state: state.to_string(),
        pid: std::process::id(),
        uptime_s: process.uptime_seconds as u64,
        data: settings.data.display().to_string(),
        http: settings.http.iter().map(ToString::to_string).collect(),
        grpc: settings.grpc.iter().map(ToString::to_string).collect(),
        engine: settings.engine.to_string(),
        engine_why: settings.engine_reason.clone(),
        auth: settings.auth.client_mode().to_string(),
        unenforced_namespaces: unenforced,
        known_passwords,
        generated_signing_key: settings.auth.is_enabled() && !settings.auth.keys.is_configured(),
        expiry: with_api_tokens(list_certificates(&settings.expiries), &settings.expiries),
        client_problems: count_client_problems(handler),
        outages: None,
        memory_bytes: process.resident_bytes,
        clients: context.node.connections(),
        http_connections: context.metrics.gauge(Gauge::HttpConnections),
        services: sum(|counts| counts.owner.names),
        instances: sum(total_instances),
        persistent: sum(|counts| counts.owner.persistent),
        beating: sum(|counts| counts.owner.heartbeats),
        retained: sum(|counts| counts.owner.retained),
        subscriptions: sum(|counts| counts.subscriptions),
        pollers: sum(|counts| counts.owner.pollers),
        configs: context.replica.tables.config_count(),
        listeners: sum(|counts| counts.listeners),
        long_polls: sum(|counts| counts.polls),
        pushes_waiting: sum(|counts| counts.pushes_waiting + counts.notifications_waiting),
        cores: (0..).zip(&cores).map(|(core, counts)| core_status(core, counts.as_ref())).collect(),
        store,
        database: database.map(|database| database.status().to_string()),
        members: context.members.snapshot().iter().map(member_state).collect(),
        mirrors: context.sites.as_ref().map(|it| it.statuses().to_vec()).unwrap_or_default(),
        limits,
    }
}

/// The namespaces that the observe mode does not enforce yet; `None` in the other modes.
async fn list_unenforced(context: &AdminContext) -> Option<Vec<String>> {
    context.settings.auth.observations.as_ref()?;

    // Without the list, `*` still covers every namespace that has no rule.
    let mut created = Vec::new();
    let query = Call::ReadState(Box::new(StateQuery::Namespaces));
    if context.replica.tables.is_ready()
        && let CallResult::StateReply(reply) = context.shard_client.call(query).await
        && let StateReply::Namespaces(all) = *reply
    {
        created = all;
    }

    let identities = context.replica.tables.identities().load();
    Some(unenforced_namespaces(identities.enforcement(), created.iter().map(|(id, ..)| &**id)))
}

fn state_name(state: health::ReadinessState) -> &'static str {
    match state {
        health::ReadinessState::Starting => "starting",
        health::ReadinessState::Up => STATE_UP,
        health::ReadinessState::Stopping => "stopping",
        health::ReadinessState::Impaired => "not ready",
    }
}

/// Counts the problems that need no scan.
fn count_client_problems(handler: &AdminHandler) -> usize {
    let problems = handler.context.replica.tables.local().problems();
    let now_ms = handler.context.settings.expiries.epoch.unix_ms();
    let kinds = Kind::ALL.iter().filter(|kind| !kind.is_miss());
    kinds.map(|kind| problems.recent(*kind, now_ms).len()).sum()
}

fn member_state(member: &Member) -> MemberState {
    let state = match member.status {
        MemberStatus::Local => THIS_NODE,
        MemberStatus::Up => STATE_UP,
        MemberStatus::Down => UNREACHABLE,
    };
    MemberState {
        address: member.address.clone(),
        node: format!("{:016x}", member.node),
        state: state.to_owned(),
        leads: member.is_leader,
        voter: Some(member.is_voter),
        lag: member.lag,
        slots_differ: member.differing_slots,
    }
}

fn total_instances(counts: &ShardMetrics) -> usize {
    counts.owner.instances + counts.owner.persistent
}

fn core_status(core: usize, counts: Option<&ShardMetrics>) -> CoreStatus {
    let counts = counts.map(|counts| CoreCounts {
        clients: counts.connections,
        services: counts.owner.services,
        instances: total_instances(counts),
        subscriptions: counts.subscriptions,
        listeners: counts.listeners,
        pushes_waiting: counts.pushes_waiting + counts.notifications_waiting,
        asks_waiting: counts.requests_queued,
    });
    CoreStatus { core, answers: counts.is_some(), counts }
}

pub fn store_status(status: &raft::GroupStatus) -> StoreStatus {
    let (state, reason) = match &status.state {
        raft::State::Starting => ("starting", None),
        raft::State::Ok => ("ok", None),
        raft::State::ReadOnly(reason) => ("read-only", Some(reason)),
        raft::State::Latched(reason) => ("latched", Some(reason)),
        raft::State::Stopped => ("stopping", None),
    };
    let members = status.members.iter().map(|(id, address, votes)| StoreMember {
        node: format!("{id:016x}"),
        address: address.clone(),
        votes: *votes,
    });
    let invitations = status.invitations.iter().map(|(address, replaced)| {
        let replaces = status.members.iter().find(|(id, ..)| replaced.contains(id));
        Invitation {
            address: address.clone(),
            replaces: replaces.map(|(_, address, _)| address.clone()),
        }
    });
    let behind = |ahead: Option<u64>, current: Option<u64>| {
        ahead.map_or(0, |ahead| ahead.saturating_sub(current.unwrap_or(0)))
    };
    StoreStatus {
        state: state.to_string(),
        why: reason.map(|reason| reason.to_string()),
        role: format!("{:?}", status.role).to_lowercase(),
        term: status.term,
        leader: status.leader.map(|leader| format!("{leader:016x}")),
        node: format!("{:016x}", status.node),
        cluster: format!("{:032x}", status.cluster),
        members: members.collect(),
        invitations: invitations.collect(),
        log_last: status.last_log,
        log_purged: status.purged,
        applied: status.applied,
        lag: behind(status.last_log, status.applied),
        checkpointed: status.checkpointed,
        checkpoint_lag: behind(status.applied, status.checkpointed),
        free_bytes: status.counters.free_bytes,
        log_bytes: status.counters.log_file_bytes,
        state_bytes: status.counters.state_file_bytes,
        state_used_bytes: status.counters.state_used_bytes,
        state_allocated_bytes: status.counters.state_allocated_bytes,
    }
}

fn limit_usages(
    handler: &AdminHandler,
    cores: &[Option<ShardMetrics>],
    process: &ProcessStats,
    group: Option<&raft::GroupStatus>,
) -> Vec<LimitUsage> {
    let (context, settings) = (&handler.context, &handler.context.settings);
    let fullest =
        |field: fn(&ShardMetrics) -> usize| cores.iter().flatten().map(field).max().unwrap_or(0);
    let http = context.metrics.gauge(Gauge::HttpConnections);
    let mut limits = vec![
        limit_usage("clients", context.node.connections(), context.node.connections_max),
        limit_usage("HTTP connections", http, settings.http_connections_max),
        limit_usage("open files", process.open_files, process.open_files_max),
    ];
    for (name, used, max) in [
        ("subscriptions of a core", fullest(|c| c.subscriptions), SUBSCRIPTIONS_PER_CORE_MAX),
        ("listeners of a core", fullest(|c| c.listeners), LISTENERS_PER_CORE_MAX),
        ("beating instances of a core", fullest(|c| c.owner.heartbeats), HEARTBEATS_PER_CORE_MAX),
        ("long polls of a core", fullest(|c| c.polls), POLLS_PER_CORE_MAX),
        ("pollers of a core", fullest(|c| c.owner.pollers), POLLERS_PER_CORE_MAX),
        ("asks under way of a core", fullest(|c| c.requests_in_flight), QUEUE_REQUESTS_PER_CORE),
    ] {
        limits.push(limit_usage(name, used as u64, max as u64));
    }
    if let Some(status) = group {
        let counters = &status.counters;
        limits.push(limit_usage("commands waiting", counters.queue_items, QUEUE_ITEMS_MAX as u64));
        let bytes_max = QUEUE_BYTES_MAX as u64;
        limits.push(limit_usage("bytes of commands waiting", counters.queue_bytes, bytes_max));
        // Report the disk reserve divided by the free space, a ratio that rises as the disk fills.
        let reserve = settings.reserve_bytes;
        limits.push(limit_usage(DISK_LIMIT, reserve, counters.free_bytes));
    }
    limits
}

fn limit_usage(name: &str, used: u64, max: u64) -> LimitUsage {
    let is_near = used.saturating_mul(100) >= max.saturating_mul(NEAR_PERCENT);
    LimitUsage { name: name.to_string(), used, max, near: is_near && used > 0 }
}
