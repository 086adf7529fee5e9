//! The cluster's oracle: tracks each instance's expected state and checks the served lists.

use crate::key::{ConnKey, ServiceKey};
use crate::sim::cluster::presence::expectations::Expectations;
use crate::sim::reading::List;
use std::collections::{BTreeMap, BTreeSet};

/// Milliseconds that a client may be disconnected before its instances may disappear.
const LOSS_GRACE_MS: u64 = 12_000;

/// The expected state over time of one connected client's instance, whose address is unique.
#[derive(Debug, Default)]
struct InstanceHistory {
    /// The time from which every node must list the instance.
    since_ms: Option<u64>,
    /// The time at which the instance's client lost its node.
    lost_ms: Option<u64>,
    is_withdrawn: bool,
    /// When the last message sent before the instance's deregistration must have arrived.
    removed_ms: Option<u64>,
}

impl InstanceHistory {
    fn is_live(&self, now_ms: u64) -> bool {
        let is_known = self.since_ms.is_some_and(|since_ms| since_ms <= now_ms);
        is_known
            && !self.is_withdrawn
            && self.lost_ms.is_none_or(|lost_ms| now_ms < lost_ms + LOSS_GRACE_MS)
    }
}

/// Records each instance's history (keyed by `ip:port:cluster`) and checks served lists against it.
#[derive(Debug, Default)]
pub struct Oracle {
    /// If set, a listed instance must stay listed and healthy while its client publishes it.
    pub is_strict: bool,
    /// Empty except in the [presence](super::presence) scenarios.
    pub expectations: Expectations,
    histories: BTreeMap<String, InstanceHistory>,
    served: BTreeMap<(usize, ServiceKey), BTreeSet<String>>,
    /// The last instance list that each connection received for each service.
    received: BTreeMap<(ConnectionId, ServiceKey), BTreeSet<String>>,
    /// Instances that disappeared from a connection's lists after their clients removed them.
    delisted: BTreeSet<(ConnectionId, String)>,
}

/// A node incarnation and one of its connections. Lists are ordered only per connection.
type ConnectionId = (u64, ConnKey);

impl Oracle {
    /// Records a confirmed registration, which the other nodes must know within `propagation_ms`.
    pub fn record_registration(&mut self, text: &str, now_ms: u64, propagation_ms: u64) {
        let history = self.histories.entry(text.to_owned()).or_default();
        let was_lost =
            history.lost_ms.take().is_some_and(|lost_ms| now_ms >= lost_ms + LOSS_GRACE_MS);
        if was_lost || history.since_ms.is_none() {
            history.since_ms = Some(now_ms + propagation_ms);
        }
    }

    /// Records that the instance's client lost its node, so an unreplicated registration is lost.
    pub fn mark_client_lost(&mut self, text: &str, now_ms: u64) {
        if let Some(history) = self.histories.get_mut(text) {
            history.lost_ms = history.lost_ms.or(Some(now_ms));
            history.since_ms = history.since_ms.filter(|since_ms| *since_ms <= now_ms);
        }
    }

    /// Records a crash of all nodes, whose files may lack the changes of the last `unsaved_ms`.
    pub fn mark_cluster_crashed(&mut self, now_ms: u64, unsaved_ms: u64) {
        for history in self.histories.values_mut() {
            history.since_ms = history.since_ms.filter(|since_ms| since_ms + unsaved_ms <= now_ms);
        }
    }

    /// Records that the client has stopped publishing the instance, even if no node confirmed that.
    pub fn record_withdrawal(&mut self, text: &str) {
        self.histories.entry(text.to_owned()).or_default().is_withdrawn = true;
    }

    /// Records a confirmed deregistration. Older messages may still arrive for `lag_ms`.
    pub fn record_removal(&mut self, text: &str, now_ms: u64, lag_ms: u64) {
        if let Some(history) = self.histories.get_mut(text) {
            (history.is_withdrawn, history.removed_ms) = (true, Some(now_ms + lag_ms));
        }
    }

    /// Checks a served list. If `allows_reconnect_time` is set, it must contain all live instances.
    pub fn verify_list(
        &mut self,
        (host, conn): (usize, ConnectionId),
        service: &ServiceKey,
        list: &List,
        now_ms: u64,
        allows_reconnect_time: bool,
    ) -> Result<(), String> {
        let before = self.served.entry((host, service.clone())).or_default();
        let histories = &self.histories;
        let is_live =
            |text: &&String| histories.get(*text).is_some_and(|history| history.is_live(now_ms));
        if allows_reconnect_time
            && list.hosts.is_empty()
            && let Some(text) = before.iter().find(is_live)
        {
            return Err(format!("node {host} empties {service:?}, though {text} is there"));
        }
        let wants_registration =
            |text: &&String| histories.get(*text).is_some_and(|history| !history.is_withdrawn);
        let mut lost = before.difference(&list.hosts).chain(&list.unhealthy);
        if let Some(text) =
            lost.find(wants_registration).filter(|_| self.is_strict && allows_reconnect_time)
        {
            return Err(format!("node {host} has lost the live {text} of {service:?}: {list:?}"));
        }
        for text in &list.hosts {
            let removed_ms = histories.get(text).and_then(|history| history.removed_ms);
            let is_removed = removed_ms.is_some_and(|removed_ms| removed_ms <= now_ms);
            if is_removed && self.delisted.contains(&(conn, text.clone())) {
                return Err(format!(
                    "node {host} shows {text} of {service:?}, which was removed, on {conn:?}: \
                     {list:?} after {:?}",
                    self.received.get(&(conn, service.clone()))
                ));
            }
        }
        before.clone_from(&list.hosts);
        let before = self.received.entry((conn, service.clone())).or_default();
        for text in before.iter().filter(|text| !list.hosts.contains(*text)) {
            if histories.get(text).is_some_and(|history| history.is_withdrawn) {
                self.delisted.insert((conn, text.clone()));
            }
        }
        before.clone_from(&list.hosts);
        Ok(())
    }
}
