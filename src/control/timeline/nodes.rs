//! Records what happens to this node and, on the leader, to the other members.

use super::state::Timeline;
use crate::context::Context;
use crate::query::local_address;
use nacre_messages::health::Check;
use nacre_node::telemetry::health::ReadinessState;
use nacre_node::telemetry::members::MemberStatus;
use nacre_timeline::record::{Kind, Record};
use std::collections::{BTreeMap, BTreeSet};

/// A member or the quorum is recorded as lost after this time, which ordinary elections stay below.
const LOSS_DELAY_MS: u64 = 3_000;

#[derive(Debug, Default)]
pub struct NodeWatcher {
    /// The record of the start, until the node is ready and knows its address.
    start: Option<Record>,
    led_term: Option<u64>,
    no_quorum_since_ms: Option<u64>,
    has_had_quorum: bool,
    is_quorum_lost: bool,
    down_since_ms: BTreeMap<String, u64>,
    overloaded_since_ms: Option<u64>,
}

impl NodeWatcher {
    pub fn new(started_ms: u64, has_crashed: bool) -> Self {
        let mut start = Record::for_node(started_ms, Kind::NodeStarted, "");
        start.details.text = env!("CARGO_PKG_VERSION").to_owned();
        start.details.cause = if has_crashed { "crash" } else { "" }.to_owned();
        Self { start: Some(start), ..Self::default() }
    }

    pub fn observe(&mut self, cx: &Context, timeline: &Timeline, leader_term: Option<u64>) {
        let address = local_address(cx);
        if cx.readiness.state() == ReadinessState::Starting {
            return;
        }
        if let Some(start) = self.start.take() {
            timeline.publish(Record { address: address.clone(), ..start });
        }
        if let Some(record) = self.overload_change(cx, &address) {
            timeline.publish(record);
        }

        // After `node-stopped`, an election or a lost quorum would only confuse.
        let Some(health) = cx.members.health().filter(|_| !cx.readiness.is_stop_announced()) else {
            return;
        };
        let now_ms = cx.epoch.unix_ms();
        let publish = |time, kind| timeline.publish(Record::for_node(time, kind, &address));
        if leader_term > self.led_term && health.has_quorum {
            self.led_term = leader_term;
            publish(now_ms, Kind::LeaderElected);
        }

        let since_ms = self.no_quorum_since_ms.unwrap_or(now_ms);
        self.no_quorum_since_ms = (!health.has_quorum).then_some(since_ms);
        self.has_had_quorum |= health.has_quorum;
        let is_lost =
            self.has_had_quorum && !health.has_quorum && now_ms >= since_ms + LOSS_DELAY_MS;
        match (std::mem::replace(&mut self.is_quorum_lost, is_lost), is_lost) {
            (false, true) => publish(since_ms, Kind::QuorumLost),
            (true, false) => publish(now_ms, Kind::QuorumRestored),
            _ => {}
        }

        let members = cx.members.snapshot();
        let down = members.iter().filter(|it| it.status == MemberStatus::Down);
        let since_ms = |address| self.down_since_ms.get(address).copied().unwrap_or(now_ms);
        self.down_since_ms = down.map(|it| (it.address.clone(), since_ms(&it.address))).collect();
    }

    /// Follows the alert `overloaded`.
    fn overload_change(&mut self, cx: &Context, address: &str) -> Option<Record> {
        let now_ms = cx.epoch.unix_ms();
        match (cx.members.alerts().get(&Check::Overloaded), self.overloaded_since_ms) {
            (Some(message), None) => {
                self.overloaded_since_ms = Some(now_ms);
                let mut record = Record::for_node(now_ms, Kind::NodeOverloaded, address);
                record.details.text.clone_from(message);
                Some(record)
            }
            (None, Some(since_ms)) => {
                self.overloaded_since_ms = None;
                let mut record = Record::for_node(now_ms, Kind::NodeOnTime, address);
                record.details.duration_ms = Some(now_ms.saturating_sub(since_ms));
                Some(record)
            }
            _ => None,
        }
    }

    /// On the leader: updates the unreachable members, and returns the records of the changes.
    pub fn evaluate(&self, cx: &Context, unreachable: &mut BTreeSet<String>) -> Vec<Record> {
        let now_ms = cx.epoch.unix_ms();
        let members = cx.members.snapshot();
        unreachable.retain(|address| members.iter().any(|it| it.address == *address));

        let change = |address: &String| match self.down_since_ms.get(address) {
            Some(&since_ms) => (now_ms >= since_ms + LOSS_DELAY_MS
                && unreachable.insert(address.clone()))
            .then(|| Record::for_node(since_ms, Kind::NodeUnreachable, address)),
            None => unreachable
                .remove(address)
                .then(|| Record::for_node(now_ms, Kind::NodeReachable, address)),
        };
        members.iter().map(|it| &it.address).filter_map(change).collect()
    }
}
