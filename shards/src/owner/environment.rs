//! What all components of the owner side read: settings, shared tables, and the state of the node
//! and the cluster. Only `OwnerState` changes it; components get a shared reference.

use crate::config::table::Tables;
use crate::distro::{Members, Reachability};
use crate::key::{Core, Map};
use crate::naming::host::Beats;
use crate::naming::rules::Rules;
use crate::naming::services::ViewContext;
use crate::owner::beat::Times;
use crate::time::Now;
use ahash::RandomState;
use std::sync::Arc;

#[derive(Debug)]
pub struct Environment {
    pub core: Core,
    pub map: Map,
    pub rules: Rules,
    pub hasher: RandomState,
    pub tables: Arc<Tables>,
    /// `None` on a node that runs alone.
    pub members: Option<Members>,
    pub reachability: Reachability,
    /// Total time the process was stalled, ms. It does not count towards clients' timeouts.
    pub stalled_ms: u64,
    /// `cacheMillis` from the settings; a switch may override it.
    set_cache_ms: u64,
}

impl Environment {
    pub fn new(core: Core, map: Map, hasher: RandomState, rules: Rules) -> Self {
        Self {
            core,
            map,
            set_cache_ms: rules.cache_ms,
            rules,
            hasher,
            tables: Arc::default(),
            members: None,
            reachability: Reachability::default(),
            stalled_ms: 0,
        }
    }

    pub fn showing(&self) -> ViewContext<'_> {
        ViewContext { cache_ms: self.rules.cache_ms, hasher: &self.hasher }
    }

    /// Running time of the process, ms: the time since the start without stalls.
    pub fn run_time_ms(&self, now: Now) -> u64 {
        now.tick_ms.saturating_sub(self.stalled_ms)
    }

    pub fn times(&self, beats: Beats) -> Times {
        let expired_ms = self.rules.client_expired_ms;
        let times = Times::of(beats, expired_ms);
        if self.rules.expire_instance { times } else { times.kept(expired_ms) }
    }

    /// Whether changes are pushed. While they are not, the latest state of each changed service
    /// waits.
    pub fn is_push_enabled(&self) -> bool {
        self.tables.switches().now().push_enabled
    }

    pub fn is_health_check_enabled(&self) -> bool {
        self.tables.switches().now().health_check_enabled
    }

    /// The heartbeat interval returned to a client. Its metadata takes precedence over the switch,
    /// but Nacos' default value in the metadata counts as not set.
    pub fn beat_interval(&self, interval_ms: u32) -> u32 {
        if i64::from(interval_ms) != Beats::DEFAULT.interval_ms {
            return interval_ms;
        }
        let switched = self.tables.switches().now().client_beat_interval_ms;
        u32::try_from(switched).unwrap_or(u32::MAX)
    }

    /// At each tick: copies the switches that replace settings.
    pub fn follow_switches(&mut self) {
        let switches = self.tables.switches().now();
        let said = switches.push_cache_ms.and_then(|cache_ms| u64::try_from(cache_ms).ok());
        self.rules.cache_ms = said.unwrap_or(self.set_cache_ms);
    }
}
