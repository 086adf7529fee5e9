//! Deletes the config history that exceeds its age, size or memory limit.

use crate::context::Context;
use crate::history_report::HistoryMonitor;
use nacre_node::reactor::replica::{Replica, ReplicaHandle};
use nacre_node::telemetry::counter::Counter;
use nacre_runtime::executor;
use nacre_shards::budget::history_limit;
use nacre_shards::config::function_mode::Module;
use nacre_shards::config::rules::ConfigSettings;
use nacre_shards::durable::command::Command;
use nacre_shards::durable::history::SWEEP_ROWS_MAX;
use nacre_shards::retention::RetentionSetting;
use nacre_storage::raft::Group;
use std::rc::Rc;
use std::time::Duration;

/// How often expired config history is deleted; the same as in Nacos.
const SWEEP_INTERVAL: Duration = Duration::from_secs(600);

const TRIM_INTERVAL: Duration = Duration::from_secs(1);

const DAY_MS: u64 = 86_400_000;

/// Periodically deletes expired history, except while a clock jump is unconfirmed. With the
/// embedded store only the leader does so, so that a follower's wrong clock deletes nothing.
pub async fn delete_expired(cx: Context, replica: Rc<ReplicaHandle>, retention_days: u32) {
    loop {
        executor::sleep(SWEEP_INTERVAL).await;
        if !cx.tables.modules().is_served(Module::Config) || cx.epoch.has_unconfirmed_jump() {
            continue;
        }

        let retention = cx.tables.retention();
        let days = retention.most_generous(RetentionSetting::HistoryDays, retention_days.into());
        let Some(before_ms) = cx.now().unix_ms.checked_sub(DAY_MS.saturating_mul(days)) else {
            continue;
        };
        let command = Command::SweepHistory { before_ms }.encode();
        if replica.database().is_some() {
            // Ignore a failure: the history sweep runs again at the next interval.
            let _ = replica.execute(command).await;
            continue;
        }

        let Some(group) = replica.raft_group().filter(is_leader) else { continue };
        let is_old = |replica: &mut Replica| {
            replica.state().history().oldest_ms().is_some_and(|oldest_ms| oldest_ms < before_ms)
        };
        while group.try_with_machine(is_old) == Some(true)
            && group.propose_and_wait(command.clone()).await.is_ok()
        {
            tracing::debug!(
                target: "nacre::boot::durable",
                max_rows = SWEEP_ROWS_MAX,
                "deleted expired config history"
            );
        }
    }
}

/// Reports the history on every node. On the leader, also deletes what exceeds the size limit, as
/// after that was lowered, or the index's share of the memory. `settings` are this node's own.
pub async fn trim(cx: Context, replica: Rc<ReplicaHandle>, settings: ConfigSettings) {
    let monitor = cx.state::<HistoryMonitor>();
    while replica.database().is_none() {
        monitor.observe(&replica);
        if let Some(group) = replica.raft_group() {
            trim_if_leading(&cx, &replica, &group, &settings).await;
        }
        executor::tick(TRIM_INTERVAL).await;
    }
}

async fn trim_if_leading(
    cx: &Context,
    replica: &ReplicaHandle,
    group: &Group<Replica>,
    settings: &ConfigSettings,
) {
    let mut memory_trims = 0;
    while is_leader(group) {
        let limits = settings.limits().with_peers(cx.tables.retention());
        let memory_max = history_limit(cx.tables.retention_memory_bytes());
        let retention_ms = DAY_MS * u64::from(settings.retention_days);
        let expired_before_ms = cx.now().unix_ms.saturating_sub(retention_ms);
        let next = group.try_with_machine(|machine| {
            let history = machine.state().history();
            let trim = history
                .needed_marker(expired_before_ms)
                .or_else(|| history.needed_trim(limits.history_bytes_max, memory_max))?;
            Some((Command::TrimHistory(trim).encode(), history.memory_bytes() > memory_max))
        });

        let Some((command, exceeds_memory)) = next.flatten() else { break };
        if replica.execute(command).await.is_err() {
            break;
        }
        memory_trims += u64::from(exceeds_memory);
    }

    if memory_trims > 0 {
        cx.metrics.add(Counter::LimitHistoryIndex, memory_trims);
        tracing::warn!(
            target: "nacre::boot::durable",
            limit = history_limit(cx.tables.retention_memory_bytes()),
            "deleted config history, because its index exceeded its share of \
             nacre.memory.limit"
        );
    }
}

fn is_leader(group: &Group<Replica>) -> bool {
    let status = group.status();
    status.leader == Some(status.node)
}
