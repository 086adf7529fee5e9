//! Deregisters the instances of dead Dapr sidecars. Dapr registers only once, so a wrong removal
//! lasts until the sidecar restarts. Any inconclusive scan therefore restarts the removal timeout.

use super::instance;
use super::store::wait_for_acked_writes;
use crate::http_api::Api;
use nacre_node::reactor::scan;
use nacre_runtime::executor;
use nacre_shards::config::function_mode::Module;
use nacre_shards::health::check::ProbeOutcome;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::checked_call::InstanceAddr;
use nacre_shards::message::inspection::health::HealthSource;
use nacre_shards::naming::replicated::{Entry, PersistentInstance};
use nacre_shards::retention::RetentionSetting;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

const SCAN_INTERVAL_MAX_MS: u64 = 60_000;

/// Minimum number of scans that must find an instance dead before it is removed.
const SCANS_MIN: u64 = 4;

/// Removes instances whose sidecar is dead, among those this node probes. Runs on one core.
pub async fn remove_dead_instances(api: Api) {
    let Some(settings) = &api.info.settings.consul else { return };
    if !api.function_mode().serves(Module::Naming) {
        return;
    }
    let local_ms = settings.remove_after_ms;
    let interval = Duration::from_millis((local_ms / SCANS_MIN).min(SCAN_INTERVAL_MAX_MS));
    let api = Api { shard_client: api.shard_client.for_component("consul"), ..api };
    // When each instance was first found dead, keyed by its unique registration revision.
    let mut dead_since_ms: HashMap<u64, u64> = HashMap::new();
    loop {
        executor::sleep(interval).await;
        let earlier = std::mem::take(&mut dead_since_ms);
        let dead = find_dead_instances(&api).await;
        // Remove nothing without a quorum: this node may be the one that is partitioned.
        if dead.is_empty() || wait_for_acked_writes(&api).await.is_err() {
            continue;
        }
        let now_ms = api.clock.elapsed_ms();
        let timeout_ms =
            api.tables.retention().most_generous(RetentionSetting::DeadSidecarMs, local_ms);
        for (service, instance) in dead {
            let since_ms = earlier.get(&instance.revision).copied().unwrap_or(now_ms);
            dead_since_ms.insert(instance.revision, since_ms);
            if now_ms - since_ms >= timeout_ms {
                remove_if_unchanged(&api, &service, &instance).await;
            }
        }
    }
}

/// Finds unhealthy instances whose last probe got no response, or got an error from a newer sidecar
/// that has taken over the check address.
async fn find_dead_instances(api: &Api) -> Vec<(ServiceKey, Arc<PersistentInstance>)> {
    if !api.tables.switches().load().health_check_enabled {
        return Vec::new();
    }
    let services = instance::list_persistent_services(api).await;
    let (mut healthy_revisions, mut unhealthy) = (HashMap::new(), Vec::new());
    for entry in &services {
        for instance in entry.instances.iter().filter(|it| instance::is_consul_instance(&it.host)) {
            if instance.host.healthy() {
                healthy_revisions.insert(probe_target(entry, instance), instance.revision);
            } else {
                unhealthy.push((entry, instance));
            }
        }
        futures_lite::future::yield_now().await;
    }
    let mut dead = Vec::new();
    for (entry, instance) in unhealthy {
        let is_dead = match last_probe_outcome(api, &entry.key, instance).await {
            Some(ProbeOutcome::Refused | ProbeOutcome::TimedOut | ProbeOutcome::Failed) => true,
            Some(ProbeOutcome::BadStatus | ProbeOutcome::Busy) => healthy_revisions
                .get(&probe_target(entry, instance))
                .is_some_and(|revision| *revision > instance.revision),
            _ => false,
        };
        if is_dead {
            dead.push((entry.key.clone(), instance.clone()));
        }
    }
    dead
}

/// The address that health checks probe, with the namespace so that tenants' results stay separate.
fn probe_target<'a>(entry: &'a Entry, instance: &'a PersistentInstance) -> (&'a str, &'a str, i32) {
    let host = &instance.host;
    let cluster = entry.cluster(host.cluster()).filter(|cluster| !cluster.use_instance_port);
    (entry.key.namespace(), host.ip(), cluster.map_or(host.port(), |cluster| cluster.check_port))
}

/// The result of the last probe; `None` if this node does not probe the instance.
async fn last_probe_outcome(
    api: &Api,
    service: &ServiceKey,
    instance: &PersistentInstance,
) -> Option<ProbeOutcome> {
    let host = &instance.host;
    let address =
        InstanceAddr { ip: host.ip().into(), port: host.port(), cluster: host.cluster().into() };
    let query = scan::Health { service: service.clone(), addresses: vec![address] };
    let owner = api.core_query.core_map().owner(service).0;
    let found = api.core_query.read(owner, query).await.ok()?;
    match found[..] {
        [(_, HealthSource::Checked { unchecked: None, last: Some((outcome, _)), .. })] => {
            Some(outcome)
        }
        _ => None,
    }
}

async fn remove_if_unchanged(api: &Api, service: &ServiceKey, instance: &PersistentInstance) {
    let (ip, port) = (instance.host.ip(), instance.host.port());
    let entry = api.tables.services().get(service);
    if entry.as_ref().and_then(|entry| entry.instance(ip, port)).is_none_or(|it| **it != *instance)
    {
        return;
    }
    let result = api.call_write(instance::deregister_call(service, &instance.host)).await;
    let (namespace, service) = (service.namespace(), service.service());
    match result {
        Ok(()) => tracing::warn!(
            target: "nacre::consul", namespace, service, ip, port,
            "removed the instance of a sidecar that was dead for nacre.consul.remove-after-seconds"
        ),
        Err(error) => tracing::warn!(
            target: "nacre::consul", namespace, service, ip, port, error = %error.text,
            "failed to remove the instance of a dead sidecar; will retry"
        ),
    }
}
