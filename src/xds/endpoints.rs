//! Converts instances to weighted endpoints, grouped by locality.

use nacre_proto::client::Instance;
use nacre_proto::xds::envoy::{
    Address, ClusterLoadAssignment, Endpoint, HealthStatus, LbEndpoint, Locality,
    LocalityLbEndpoints, SocketAddress, UInt32Value,
};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// xDS weights are integers. If any weight is fractional, all are scaled by at least this factor.
const WEIGHT_SCALE: f64 = 100.0;

/// The xDS endpoints of a service. The cluster name in `assignment` is not set yet.
#[derive(Debug)]
pub struct Endpoints {
    pub assignment: ClusterLoadAssignment,
    pub is_empty: bool,
}

pub struct UsableInstance<'a> {
    pub ip: IpAddr,
    pub port: u16,
    pub weight: u32,
    pub instance: &'a Instance,
}

/// The enabled, healthy instances; if there are none, unhealthy ones too, as in Nacos. Instances
/// with an invalid address, a weight of 0 or a duplicate address are skipped, because one such
/// entry makes clients reject the whole list.
pub fn usable_instances(instances: &[Instance]) -> Vec<UsableInstance<'_>> {
    let mut seen = BTreeSet::new();
    let mut all: Vec<_> = instances
        .iter()
        .filter(|it| it.enabled && it.weight > 0.0)
        .filter_map(|instance| {
            let ip = instance.ip.trim_start_matches('[').trim_end_matches(']').parse().ok()?;
            let port = u16::try_from(instance.port).ok().filter(|port| *port > 0)?;
            seen.insert((ip, port)).then_some(UsableInstance { ip, port, weight: 1, instance })
        })
        .collect();
    if all.iter().any(|it| it.instance.healthy) {
        all.retain(|it| it.instance.healthy);
    }
    // Sums of weights must fit 32 bits.
    let weight_max = f64::from(u32::MAX) / all.len().max(1) as f64;
    let all_integers = all.iter().all(|it| it.instance.weight.fract() == 0.0);
    let smallest = all.iter().map(|it| it.instance.weight).fold(1.0, f64::min);
    let largest = all.iter().map(|it| it.instance.weight).fold(0.0, f64::max);
    let scale = smallest.recip().min(weight_max / largest).max(WEIGHT_SCALE);
    let factor = if all_integers { 1.0 } else { scale };

    for it in &mut all {
        it.weight = (it.instance.weight * factor).round().clamp(1.0, weight_max.floor()) as u32;
    }
    all
}

pub fn locality(instance: &Instance) -> Locality {
    let value = |key| instance.metadata.as_ref().and_then(|all| all.get(key).cloned());
    let value = |key| value(key).unwrap_or_default();
    Locality { region: value("region"), zone: value("zone"), sub_zone: value("subzone") }
}

pub fn build_endpoints(instances: &[Instance]) -> Endpoints {
    group_by_locality(instances, locality)
}

/// Like [`build_endpoints`], for clients that honour only locality weights, such as gRPC libraries:
/// instances of different weights get different localities. `None` if all weights are 1.
pub fn group_by_weight(instances: &[Instance]) -> Option<Endpoints> {
    let is_plain = |it: &UsableInstance<'_>| it.instance.weight == 1.0;
    if usable_instances(instances).iter().all(is_plain) {
        return None;
    }
    // A locality's name depends only on its own weight, because renaming makes clients reconnect.
    Some(group_by_locality(instances, |instance| {
        let mut it = locality(instance);
        if instance.weight != 1.0 {
            let space = if it.sub_zone.is_empty() { "" } else { " " };
            it.sub_zone = format!("{}{space}weight {}", it.sub_zone, instance.weight);
        }
        it
    }))
}

fn group_by_locality(
    instances: &[Instance],
    locality: impl Fn(&Instance) -> Locality,
) -> Endpoints {
    let mut localities: BTreeMap<Locality, Vec<LbEndpoint>> = BTreeMap::new();
    let usable = usable_instances(instances);
    let is_empty = usable.is_empty();
    for it in usable {
        let address = SocketAddress { address: it.ip.to_string(), port_value: it.port.into() };
        let address = Some(Address { socket_address: Some(address) });
        let health =
            if it.instance.healthy { HealthStatus::Healthy } else { HealthStatus::Unknown };
        let endpoint = LbEndpoint {
            endpoint: Some(Endpoint { address }),
            health_status: health.into(),
            load_balancing_weight: Some(UInt32Value { value: it.weight }),
        };
        localities.entry(locality(it.instance)).or_default().push(endpoint);
    }
    let weight = |it: &LbEndpoint| it.load_balancing_weight.as_ref().map_or(0, |it| it.value);
    let endpoints = localities.into_iter().map(|(locality, lb_endpoints)| LocalityLbEndpoints {
        locality: Some(locality),
        load_balancing_weight: Some(UInt32Value { value: lb_endpoints.iter().map(weight).sum() }),
        lb_endpoints,
    });
    let assignment =
        ClusterLoadAssignment { cluster_name: String::new(), endpoints: endpoints.collect() };
    Endpoints { assignment, is_empty }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn instance(ip: &str, port: i64, weight: f64) -> Instance {
        Instance {
            ip: ip.to_owned(),
            port,
            weight,
            healthy: true,
            enabled: true,
            ..Instance::default()
        }
    }

    fn usable_weights(instances: &[Instance]) -> Vec<u32> {
        usable_instances(instances).iter().map(|it| it.weight).collect()
    }

    #[test]
    fn weights_keep_their_proportion() {
        let with_weights = |weights: &[f64]| -> Vec<_> {
            (1..).zip(weights).map(|(port, weight)| instance("10.0.0.1", port, *weight)).collect()
        };
        assert_eq!(usable_weights(&with_weights(&[1.0, 3.0])), [1, 3]);
        assert_eq!(usable_weights(&with_weights(&[1.0, 0.5])), [100, 50]);
        assert_eq!(usable_weights(&with_weights(&[1.0, 0.001])), [1_000, 1]);
        assert_eq!(usable_weights(&with_weights(&[1.0, 1e-300]))[1], 1, "never 0");
        assert_eq!(usable_weights(&with_weights(&[0.0, 1.0])), [1], "0 is no traffic");
        assert!(
            usable_weights(&with_weights(&[1e12, 1e12]))
                .iter()
                .map(|with_weights| u64::from(*with_weights))
                .sum::<u64>()
                < 1 << 32
        );
    }

    #[test]
    fn invalid_and_duplicate_instances_are_skipped() {
        let good = instance("10.0.0.1", 80, 1.0);
        let all = [
            good.clone(),
            good,
            instance("db.example", 80, 1.0),
            instance("10.0.0.2", 0, 1.0),
            instance("[::1]", 80, 1.0),
        ];
        let left: Vec<_> = usable_instances(&all).iter().map(|it| it.ip.to_string()).collect();
        assert_eq!(left, ["10.0.0.1", "::1"]);
    }

    #[test]
    fn unhealthy_instances_are_used_if_none_is_healthy() {
        let mut all = [instance("10.0.0.1", 80, 1.0), instance("10.0.0.2", 80, 1.0)];
        all[0].healthy = false;
        assert_eq!(usable_instances(&all).len(), 1);
        all[1].healthy = false;
        assert_eq!(usable_instances(&all).len(), 2);
        all[1].enabled = false;
        assert_eq!(usable_instances(&all).len(), 1, "disabled instances are excluded");
        assert!(build_endpoints(&[]).is_empty);
    }

    #[test]
    fn instances_of_different_weights_get_separate_localities() {
        let mut all = [1.0, 3.0, 3.0].map(|weight| instance("10.0.0.1", 80, weight));
        (1..).zip(&mut all).for_each(|(port, it)| it.port = port);
        let localities = group_by_weight(&all).expect("other localities").assignment.endpoints;
        let summary = localities.iter().map(|it| {
            let name = it.locality.as_ref().map_or("", |it| &it.sub_zone);
            let weight = it.load_balancing_weight.as_ref().map_or(0, |it| it.value);
            (name, it.lb_endpoints.len(), weight)
        });
        assert_eq!(summary.collect::<Vec<_>>(), [("", 1, 1), ("weight 3", 2, 6)]);
        assert!(group_by_weight(&all[..1]).is_none());
    }

    #[test]
    fn locality_weight_is_the_sum_of_endpoint_weights() {
        let mut all = [1.0, 2.0, 4.0].map(|weight| instance("10.0.0.1", weight as i64, weight));
        for (item, zone) in all.iter_mut().zip(["a", "b", "a"]) {
            item.metadata = Some([("zone".to_owned(), zone.to_owned())].into());
        }
        let assignment = build_endpoints(&all).assignment;
        let seen = assignment.endpoints.iter().map(|item| {
            let zone = item.locality.as_ref().map_or("", |item| &item.zone);
            (zone, item.load_balancing_weight.as_ref().map_or(0, |item| item.value))
        });
        assert_eq!(seen.collect::<Vec<_>>(), [("a", 5), ("b", 2)]);
    }
}
