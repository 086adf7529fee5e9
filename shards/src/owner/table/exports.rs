//! Publishes copies of this core's exported services, and wakes the other cores to read them.

use crate::config::sharing::Sharing;
use crate::config::sharing::record::Kind;
use crate::key::{Core, Home, ServiceKey};
use crate::limits::{CHANGE_PACE_INSTANCES, CHANGE_PACE_MS_MAX};
use crate::message::CoreReply;
use crate::message::effect::Effect;
use crate::naming::fuzzy::MatchableName;
use crate::naming::services::{Service, Services};
use crate::naming::sources::{Provenance, SourceCopy};
use crate::owner::environment::OwnerEnv;
use crate::time::Now;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

const COPIES_PER_TURN: usize = 256;

#[derive(Debug, Default)]
pub(super) struct ServiceExporter {
    /// The exported services whose copies are outdated. `queued` holds the same keys as a set.
    queue: VecDeque<ServiceKey>,
    queued: BTreeSet<ServiceKey>,
    unnotified: Vec<Core>,
}

pub(super) fn needs_export_copy(sharing: &Sharing, service: &Service) -> bool {
    sharing.rules.epoch() > 0
        && service.has_instances()
        && sharing.rules.is_exported(Kind::Service, service.key.parts())
        && sharing.rules.mirror(service.key.namespace()).is_none()
}

impl ServiceExporter {
    pub fn queue_service(&mut self, key: &ServiceKey) {
        if self.queued.insert(key.clone()) {
            self.queue.push_back(key.clone());
        }
    }

    pub fn has_pending_work(&self) -> bool {
        !self.queue.is_empty() || !self.unnotified.is_empty()
    }

    /// Replaces outdated copies. Returns true if the copy of a large service was postponed.
    pub fn update_copies(
        &mut self,
        now: Now,
        env: &OwnerEnv,
        sharing: &Sharing,
        services: &mut Services,
    ) -> bool {
        let (mut copies, mut is_paced) = (Vec::new(), false);
        for _ in 0..self.queue.len().min(COPIES_PER_TURN) {
            let Some(key) = self.queue.pop_front() else { break };
            if sharing.copies.get(&key).is_some_and(|copy| now.tick_ms < copy.paced_until_ms) {
                self.queue.push_back(key);
                is_paced = true;
                continue;
            }
            self.queued.remove(&key);
            let copy =
                services.find(&key).and_then(|id| services.get_mut(id)).and_then(|service| {
                    service.has_copy = needs_export_copy(sharing, service);
                    service.has_copy.then(|| build_export_copy(now, service))
                });
            copies.push((key, copy));
        }
        if !copies.is_empty() {
            env.tables.sharing().set_copies(&copies);
            self.unnotified = (0..env.map.cores).map(Core).filter(|it| *it != env.core).collect();
        }
        is_paced
    }

    /// Notifies the other cores. Returns true if one of their queues is full.
    pub fn notify_cores(&mut self, credit: &mut [usize], out: &mut Vec<Effect>) -> bool {
        self.unnotified.retain(|core| {
            let Some(left) = credit[usize::from(core.0)].checked_sub(1) else { return true };
            credit[usize::from(core.0)] = left;
            out.push(Effect::CoreReply { to: Home(*core), core_reply: CoreReply::TablesChanged });
            false
        });
        !self.unnotified.is_empty()
    }
}

fn build_export_copy(now: Now, service: &Service) -> Arc<SourceCopy> {
    let hosts: Arc<[_]> = service.hosts().map(|host| host.into_owned()).collect();
    let pause_ms = ((hosts.len() / CHANGE_PACE_INSTANCES) as u64).min(CHANGE_PACE_MS_MAX);
    Arc::new(SourceCopy {
        key: service.key.clone(),
        hosts,
        origin_hosts: None,
        metadata: service.view_metadata(),
        paced_until_ms: now.tick_ms + pause_ms,
        provenance: Provenance::Local,
    })
}
