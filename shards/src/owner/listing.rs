//! Reports service names to the directory cores that list them, and cleans up empty services.

use crate::key::{Core, CoreMap, Owner};
use crate::limits::{CHANGES_PER_TURN_MAX, CLEANED_PER_TICK_MAX};
use crate::message::CoreRequest;
use crate::message::effect::Effect;
use crate::naming::rules::NamingSettings;
use crate::naming::services::{Service, ServiceId, Services};
use crate::owner::environment::OwnerEnv;
use crate::retention::RetentionSetting;
use crate::time::Now;
use std::collections::VecDeque;

/// Delay before the cleaner's first scan, as in Nacos; capped at the scan interval.
const FIRST_SCAN_MS: u64 = 30_000;

#[derive(Debug)]
pub struct ListingTracker {
    map: CoreMap,
    /// For each directory core, the services whose listed state it must be sent. No duplicates.
    names: Vec<VecDeque<ServiceId>>,
    queued_names: usize,
    /// Services without publishers, queued for the cleanup of empty services. No duplicates.
    empty_services: VecDeque<ServiceId>,
    next_scan_ms: u64,
    scan_left: usize,
}

impl ListingTracker {
    pub fn new(map: CoreMap, rules: &NamingSettings) -> Self {
        Self {
            map,
            names: vec![VecDeque::new(); usize::from(map.cores)],
            queued_names: 0,
            empty_services: VecDeque::new(),
            next_scan_ms: FIRST_SCAN_MS.min(rules.empty_scan_ms),
            scan_left: 0,
        }
    }

    /// Queues a report for the directory core: whether the service is listed and has instances.
    pub fn queue_name_update(&mut self, id: ServiceId, service: &mut Service) {
        if !std::mem::replace(&mut service.name_queued, true) {
            let Owner(core) = self.map.dir_owner(service.key.namespace());
            self.names[usize::from(core.0)].push_back(id);
            self.queued_names += 1;
        }
    }

    pub fn queue_cleanup(&mut self, id: ServiceId, service: &mut Service) {
        if !std::mem::replace(&mut service.clean_queued, true) {
            self.empty_services.push_back(id);
        }
    }

    pub fn has_pending(&self) -> bool {
        self.queued_names > 0
    }

    pub fn is_pending_for(&self, core: usize) -> bool {
        !self.names[core].is_empty()
    }

    /// Sends queued service reports to one directory core. Returns whether there were any.
    pub fn drain_reports(
        &mut self,
        core: usize,
        services: &mut Services,
        credit: &mut usize,
        out: &mut Vec<Effect>,
    ) -> bool {
        let mut is_changed = false;
        for _ in 0..CHANGES_PER_TURN_MAX.min(*credit) {
            let Some(id) = self.names[core].pop_front() else { break };
            self.queued_names -= 1;
            let Some(service) = services.get_mut(id) else { continue };
            service.name_queued = false;
            is_changed = true;
            *credit -= 1;
            let core_request = CoreRequest::UpdateName {
                service: service.key.clone(),
                listed: service.listed,
                published: service.has_instances(),
            };
            out.push(Effect::CoreRequest { to: Owner(Core(core as u16)), core_request });
            services.remove_if_idle(id);
        }
        is_changed
    }

    /// Unlists services without publishers, 60 s after their last change (`naming.md` 12).
    /// Subscribers keep a service's record in memory, but do not keep it listed.
    pub fn unlist_empty_services(
        &mut self,
        now: Now,
        services: &mut Services,
        env: &OwnerEnv,
        mut on_unlisted: impl FnMut(ServiceId, &mut Service),
    ) {
        let rules = &env.rules;
        // The stored settings of a service expire once it is unlisted.
        let expired_ms = env
            .tables
            .retention()
            .most_generous(RetentionSetting::EmptyServiceMs, rules.empty_expired_ms);

        if self.scan_left == 0 && now.tick_ms >= self.next_scan_ms {
            self.next_scan_ms = now.tick_ms + rules.empty_scan_ms;
            self.scan_left = self.empty_services.len();
        }
        for _ in 0..self.scan_left.min(CLEANED_PER_TICK_MAX) {
            self.scan_left -= 1;
            let Some(id) = self.empty_services.pop_front() else { break };
            let Some(service) = services.get_mut(id) else { continue };
            if service.has_instances() || !service.listed {
                service.clean_queued = false;
            } else if now.tick_ms < service.changed_ms.saturating_add(expired_ms) {
                self.empty_services.push_back(id);
            } else {
                service.clean_queued = false;
                service.listed = false;
                service.persistent = false;
                on_unlisted(id, service);
                self.queue_name_update(id, service);
            }
        }
    }
}
