//! The addresses that gRPC clients have given up on this node while a member could not learn of it.
//!
//! A frozen or partitioned member misses both the move of its client and that client's end. When it
//! returns, it still retains the client's old publication. This node then tells it to release that.

use crate::distro::item;
use crate::key::{ClientKey, ServiceKey};
use crate::limits::{DISTRO_CHANGES_MAX, TOMBSTONE_TTL_MS};
use crate::naming::host::Publication;
use crate::naming::services::ServiceId;
use crate::owner::context::Context;
use crate::owner::environment::OwnerEnv;
use crate::owner::tombstones::tombstone_key;
use crate::settings::PlantedBug;
use std::collections::HashSet;

#[derive(Debug, Default)]
pub(super) struct Endings {
    addresses: HashSet<u64>,
    /// When a member was last out of step.
    needed_ms: u64,
}

fn may_miss_changes(env: &OwnerEnv) -> bool {
    let cluster = &env.reachability.conditions;
    env.members.is_some() && (!cluster.is_synced || cluster.has_late_peer)
}

impl Endings {
    pub fn record(&mut self, env: &OwnerEnv, service: &ServiceKey, (ip, port): (&str, i32)) {
        if !may_miss_changes(env) || env.has_bug(PlantedBug::EndingsAreForgotten) {
            return;
        }

        // The member then lists the older ones until their retention ends.
        if self.addresses.len() >= DISTRO_CHANGES_MAX {
            self.addresses.clear();
        }
        self.addresses.insert(tombstone_key(service, ip, port));
    }

    pub fn record_all(&mut self, cx: &Context<'_>, id: ServiceId, client: ClientKey) {
        let Some(service) = cx.services.get_ref(id).filter(|_| may_miss_changes(cx.env)) else {
            return;
        };
        for host in service.publishers.get(client).map(Publication::hosts).unwrap_or_default() {
            self.record(cx.env, &service.key, (host.ip(), host.port()));
        }
    }

    /// Releases the addresses of a peer's retained publication that have ended here.
    pub fn notify_peers(&self, cx: &mut Context<'_>, key: &ServiceKey, retained: &Publication) {
        let Some(distro) = cx.services.distro_mut() else { return };
        for host in retained.hosts() {
            if self.addresses.contains(&tombstone_key(key, host.ip(), host.port())) {
                distro.send_with_priority(key, item::encode_released(key, host.ip(), host.port()));
            }
        }
    }

    pub fn tick(&mut self, cx: &Context<'_>) {
        if may_miss_changes(cx.env) {
            self.needed_ms = cx.now.tick_ms;
        } else if cx.now.tick_ms >= self.needed_ms + TOMBSTONE_TTL_MS {
            self.addresses = HashSet::new();
        }
    }
}
