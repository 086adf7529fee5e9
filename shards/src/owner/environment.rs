//! The owner core's settings, shared tables and cluster state. Only `OwnerState` modifies them.

use crate::config::table::Tables;
use crate::distro::{LiveNodes, Reachability, address_hash};
use crate::key::{Core, CoreMap};
use crate::naming::host::HeartbeatTimes;
use crate::naming::rules::NamingSettings;
use crate::naming::services::ViewContext;
use crate::owner::heartbeat::Timeouts;
use crate::presence::{ClusterState, Elapsed, GraceClock, HeartbeatWait};
use crate::settings::PlantedBug;
use crate::time::{Lag, Lateness, Now};
use ahash::RandomState;
use std::sync::Arc;

#[derive(Debug)]
pub struct OwnerEnv {
    pub core: Core,
    pub map: CoreMap,
    pub rules: NamingSettings,
    pub hasher: RandomState,
    pub tables: Arc<Tables>,
    /// The cluster members; `None` on a standalone node.
    pub members: Option<LiveNodes>,
    pub reachability: Reachability,
    /// The total of the process's long stalls, ms. It does not count towards its run time.
    pub stalled_ms: u64,
    /// The total of all its stalls.
    pub all_stalls_ms: u64,
    pub lateness: Lateness,
    clock: GraceClock,
    /// When the last member stopped being silent.
    hang_ended_ms: Option<u64>,
    #[cfg(any(test, feature = "sim"))]
    pub planted: Option<PlantedBug>,
    /// The configured `cacheMillis` for instance lists. A runtime switch may override it.
    configured_cache_ms: u64,
}

impl OwnerEnv {
    pub fn new(
        core: Core,
        map: CoreMap,
        hasher: RandomState,
        rules: NamingSettings,
        tables: Arc<Tables>,
    ) -> Self {
        Self {
            core,
            map,
            configured_cache_ms: rules.cache_ms,
            rules,
            hasher,
            tables,
            members: None,
            reachability: Reachability::default(),
            stalled_ms: 0,
            all_stalls_ms: 0,
            lateness: Lateness::default(),
            clock: GraceClock::default(),
            hang_ended_ms: None,
            #[cfg(any(test, feature = "sim"))]
            planted: None,
        }
    }

    pub fn view_context(&self) -> ViewContext<'_> {
        ViewContext {
            cache_ms: self.rules.cache_ms,
            merge_list_bytes: &self.rules.merge_list_bytes,
            pace_instances: self.rules.pace_instances,
            hasher: &self.hasher,
            list_cache: self.tables.budget().list_cache(),
        }
    }

    /// Milliseconds since the process started, excluding its long stalls.
    pub fn run_time_ms(&self, now: Now) -> u64 {
        now.tick_ms.saturating_sub(self.stalled_ms)
    }

    pub fn on_lag(&mut self, now: Now, lag: Lag) {
        self.stalled_ms += lag.long_stall_ms();
        self.all_stalls_ms += lag.stall_ms;
        self.lateness.observe(now.tick_ms, lag);
        self.clock.observe(now.tick_ms, &self.lateness, self.reachability.peer_delay);
    }

    pub fn elapsed(&self, since_ms: u64, now: Now) -> Elapsed {
        let mut elapsed = self.clock.elapsed(since_ms, now.tick_ms);
        if self.has_bug(PlantedBug::LatenessIsUnbounded) {
            elapsed.own_long_ms += elapsed.own_short_ms + elapsed.peer_short_ms;
        }
        elapsed
    }

    /// The state of the cluster. This core learns of its own lateness before the assessment has it.
    pub fn cluster(&self) -> ClusterState {
        let mut cluster = self.reachability.conditions;
        cluster.is_late |= self.lateness.is_late();
        if self.has_bug(PlantedBug::FailedHeartbeatIsLost) {
            cluster.silent_members = 0;
        }
        cluster
    }

    #[cfg(any(test, feature = "sim"))]
    pub fn has_bug(&self, bug: PlantedBug) -> bool {
        self.planted == Some(bug)
    }

    #[cfg(not(any(test, feature = "sim")))]
    pub const fn has_bug(&self, _: PlantedBug) -> bool {
        false
    }

    pub fn set_reachability(&mut self, now: Now, reachability: Reachability) {
        if self.cluster().silent_members > 0 {
            self.hang_ended_ms = Some(now.tick_ms);
        }
        self.reachability = reachability;
    }

    /// Notes a sign of life of the HTTP client at an address, if it may be waiting for a member.
    pub fn record_heartbeat(&self, now: Now, (ip, port): (&str, i32)) {
        if self.reachability.conditions.silent_members > 0 {
            self.tables.local().absences().record_heartbeat(address_hash(ip, port), now.tick_ms);
        }
    }

    pub fn heartbeat_wait(
        &self,
        now: Now,
        address_hash: u64,
        times: Timeouts,
        is_healthy: bool,
    ) -> HeartbeatWait {
        let since = |at_ms| now.tick_ms.saturating_sub(at_ms);
        HeartbeatWait {
            interval_ms: self.heartbeat_interval(times.interval).into(),
            unhealthy_ms: is_healthy.then_some(times.timeout.into()),
            removal_ms: times.delete.into(),
            since_hang_ms: self.hang_ended_ms.map(since),
            since_other_ms: self
                .tables
                .local()
                .absences()
                .last_heartbeat_ms(address_hash)
                .map(since),
        }
    }

    pub fn heartbeat_timeouts(&self, times_ms: HeartbeatTimes) -> Timeouts {
        let expired_ms = self.rules.client_expired_ms;
        let times = Timeouts::new(times_ms, expired_ms);
        if self.rules.expire_instance { times } else { times.with_client_expiry_only(expired_ms) }
    }

    /// The `pushEnabled` switch. While it is off, pushes are deferred and coalesced per service.
    pub fn is_push_enabled(&self) -> bool {
        self.tables.switches().load().push_enabled
    }

    pub fn is_health_check_enabled(&self) -> bool {
        self.tables.switches().load().health_check_enabled
    }

    /// The heartbeat interval to return to a client: `interval_ms` from the instance's metadata,
    /// unless that is Nacos' default value, in which case the server-wide switch applies.
    pub fn heartbeat_interval(&self, interval_ms: u32) -> u32 {
        if i64::from(interval_ms) != HeartbeatTimes::DEFAULT.interval_ms {
            return interval_ms;
        }
        self.default_heartbeat_interval()
    }

    /// The `clientBeatInterval` switch, which a client also gets if its instance is unknown.
    pub fn default_heartbeat_interval(&self) -> u32 {
        let switched = self.tables.switches().load().client_beat_interval_ms;
        u32::try_from(switched).unwrap_or(u32::MAX)
    }

    /// Applies the operator's runtime switches that override settings. Called on every tick.
    pub fn apply_switches(&mut self) {
        let switches = self.tables.switches().load();
        let switched = switches.push_cache_ms.and_then(|cache_ms| u64::try_from(cache_ms).ok());
        self.rules.cache_ms = switched.unwrap_or(self.configured_cache_ms);
    }
}
