use super::{Scrape, write_counter, write_gauge};
use crate::telemetry::health::ReadinessState;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use std::fmt;

pub(super) fn write_cluster_health(scrape: &Scrape, out: &mut DescriptorEncoder) -> fmt::Result {
    let config = scrape.metrics.config();
    let mut gauge = |name, help, value: u64| {
        write_gauge(&mut out.encode_descriptor(name, help, None, MetricType::Gauge)?, &[], value)
    };
    gauge(
        "nacre_ready",
        "Whether this node is ready",
        (config.readiness.reported_state() == ReadinessState::Up).into(),
    )?;
    let Some(health) = config.members.health() else { return Ok(()) };
    let help = "Whether this node has a leader that a quorum responds to";
    gauge("nacre_raft_has_quorum", help, health.has_quorum.into())?;
    let help = "Whether this node has not applied committed entries for several seconds";
    gauge("nacre_raft_behind", help, health.is_behind.into())?;
    let help = "Whether the leader's log contradicts entries that this node has applied";
    gauge("nacre_raft_forked", help, health.is_forked.into())?;
    let help = "Addresses of members at which a node of another cluster responds";
    gauge("nacre_cluster_foreign_members", help, health.foreign_members)?;
    let help = "Leadership transfers from this node";
    let name = "nacre_raft_leader_transfers";
    let mut metric = out.encode_descriptor(name, help, None, MetricType::Counter)?;
    write_counter(&mut metric, &[], health.leader_transfers)?;
    let help = "Log entries that a member lacks; exported by the leader";
    let name = "nacre_raft_follower_lag_entries";
    let mut metric = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for member in config.members.snapshot().iter() {
        if let Some(lag) = member.lag {
            write_gauge(&mut metric, &[("member", &member.address)], lag)?;
        }
    }
    Ok(())
}
