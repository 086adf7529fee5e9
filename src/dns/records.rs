//! A service's instance addresses, prepared for DNS responses.

use super::zone::{Zone, encode_name, write_address_labels};
use serde::Deserialize;
use std::borrow::Cow;
use std::net::IpAddr;

/// The SRV weight of an instance of weight 1. SRV weights are integers.
const WEIGHT_SCALE: f64 = 100.0;

/// The records of a service: its healthy instances with a weight above 0.
#[derive(Debug, Default, PartialEq)]
pub struct ServiceRecords {
    /// The service's revision, which is the time of its last change in Unix ms.
    pub changed_ms: u64,
    pub v4: WeightedItems<[u8; 4]>,
    pub v6: WeightedItems<[u8; 16]>,
    pub servers: WeightedItems<SrvRecord>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SrvRecord {
    pub target: SrvTarget,
    pub port: u16,
    pub weight: u16,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum SrvTarget {
    Address(IpAddr),
    /// A host name in wire format.
    Host(Box<[u8]>),
}

impl SrvTarget {
    pub fn write_name(&self, zone: &Zone, mut push: impl FnMut(u8)) {
        match self {
            SrvTarget::Address(ip) => {
                write_address_labels(*ip, &mut push);
                zone.wire_name().iter().for_each(|byte| push(*byte));
            }
            SrvTarget::Host(wire) => wire.iter().for_each(|byte| push(*byte)),
        }
    }
}

/// Items for weighted random selection, with their cumulative weights.
#[derive(Debug, PartialEq)]
pub struct WeightedItems<T>(Box<[(u64, T)]>);

impl<T> Default for WeightedItems<T> {
    fn default() -> Self {
        Self(Box::default())
    }
}

impl<T: Ord> WeightedItems<T> {
    /// Merges equal items and adds their weights.
    fn new(mut items: Vec<(u64, T)>) -> Self {
        items.sort_unstable_by(|(_, left), (_, right)| left.cmp(right));
        items.dedup_by(|(more, next), (weight, item)| {
            let is_same = next == item;
            *weight += if is_same { *more } else { 0 };
            is_same
        });
        let mut sum = 0;
        for (weight, _) in &mut items {
            sum += *weight;
            *weight = sum;
        }
        Self(items.into())
    }
}

impl<T> WeightedItems<T> {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// All items, rotated so that the first, which most clients use, is a weighted random choice.
    pub fn weighted_rotation(&self, random: u64) -> impl Iterator<Item = &T> {
        let sum = self.0.last().map_or(1, |(sum, _)| *sum);
        let chosen = random % sum;
        let first = self.0.partition_point(|(sum, _)| *sum <= chosen);
        let (before, after) = self.0.split_at(first);
        after.iter().chain(before).map(|(_, item)| item)
    }
}

/// The fields that DNS needs from an instance list in Nacos' format.
#[derive(Deserialize)]
struct InstanceList<'a> {
    #[serde(borrow)]
    hosts: Vec<InstanceJson<'a>>,
}

#[derive(Deserialize)]
struct InstanceJson<'a> {
    #[serde(borrow, default)]
    ip: Cow<'a, str>,
    port: i64,
    weight: f64,
    healthy: bool,
}

impl ServiceRecords {
    pub fn parse(list: &[u8], changed_ms: u64) -> Result<Self, serde_json::Error> {
        let InstanceList { hosts } = serde_json::from_slice(list)?;
        let hosts: Vec<InstanceJson<'_>> =
            hosts.into_iter().filter(|host| host.healthy && host.weight > 0.0).collect();
        let max_weight = hosts.iter().map(|host| host.weight).fold(0.0, f64::max);
        let min_weight = hosts.iter().map(|host| host.weight).fold(1.0, f64::min);
        // All weights are scaled by the same factor, to preserve their ratios.
        let scale = WEIGHT_SCALE.max(min_weight.recip()).min(f64::from(u16::MAX) / max_weight);
        let (mut v4, mut v6, mut servers) = (Vec::new(), Vec::new(), Vec::new());
        for host in hosts {
            let weight = (host.weight * scale).round().max(1.0) as u16;
            let ip = host.ip.trim_start_matches('[').trim_end_matches(']').parse().ok();
            match ip {
                Some(IpAddr::V4(ip)) => v4.push((u64::from(weight), ip.octets())),
                Some(IpAddr::V6(ip)) => v6.push((u64::from(weight), ip.octets())),
                None => {}
            }
            let target = ip.map(SrvTarget::Address).or_else(|| parse_host_name(&host.ip));
            if let (Some(target), Ok(port)) = (target, u16::try_from(host.port)) {
                servers.push((u64::from(weight), SrvRecord { target, port, weight }));
            }
        }
        let (v4, v6) = (WeightedItems::new(v4), WeightedItems::new(v6));
        Ok(Self { changed_ms, v4, v6, servers: WeightedItems::new(servers) })
    }

    pub fn has_only_host_names(&self) -> bool {
        self.v4.is_empty() && self.v6.is_empty() && !self.servers.is_empty()
    }

    pub fn is_empty(&self) -> bool {
        self.v4.is_empty() && self.v6.is_empty() && self.servers.is_empty()
    }
}

/// Parses an instance address as a host name. Rejects strings of only digits and dots, such as
/// `127.000.0.010`, which are malformed IP addresses.
fn parse_host_name(text: &str) -> Option<SrvTarget> {
    let is_numeric = text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    encode_name(text).filter(|_| !is_numeric).map(|wire| SrvTarget::Host(wire.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(ip: &str, port: u16, weight: f64, healthy: bool) -> String {
        format!(
            r#"{{"instanceId":"a\"b","ip":"{ip}","port":{port},"weight":{weight},
                "healthy":{healthy},"enabled":true,"metadata":{{"k":"v"}}}}"#
        )
    }

    fn parse_records(hosts: &[String]) -> ServiceRecords {
        let list = format!(r#"{{"name":"s","hosts":[{}],"lastRefTime":7}}"#, hosts.join(","));
        ServiceRecords::parse(list.as_bytes(), 7).expect("a list")
    }

    #[test]
    fn only_healthy_instances_with_weight_have_records() {
        let records = parse_records(&[
            host("10.0.0.1", 80, 1.0, true),
            host("10.0.0.1", 81, 1.0, true),
            host("10.0.0.2", 80, 0.0, true),
            host("10.0.0.3", 80, 1.0, false),
            host("2001:db8::1", 80, 1.0, true),
            host("a.example", 80, 1.0, true),
            host("my_db", 80, 1.0, true),
            host("no host", 80, 1.0, true),
            host("127.000.0.010", 80, 1.0, true),
        ]);
        let all: Vec<_> = records.v4.weighted_rotation(0).collect();
        assert_eq!(all, [&[10, 0, 0, 1]], "duplicate addresses are merged");
        assert_eq!(records.v6.weighted_rotation(0).count(), 1);
        assert_eq!(records.servers.weighted_rotation(0).count(), 5);
        assert!(parse_records(&[host("10.0.0.1", 80, 1.0, false)]).is_empty());
        assert!(parse_records(&[]).is_empty() && !records.is_empty());
    }

    #[test]
    fn first_record_is_chosen_by_weight() {
        let records =
            parse_records(&[host("10.0.0.1", 80, 3.0, true), host("10.0.0.2", 80, 1.0, true)]);
        let heavy = (0..400).filter(|random| {
            let all: Vec<_> = records.v4.weighted_rotation(*random).collect();
            assert_eq!(all.len(), 2);
            *all[0] == [10, 0, 0, 1]
        });
        assert_eq!(heavy.count(), 300);
    }

    #[test]
    fn srv_weights_keep_the_ratio_of_instance_weights() {
        for (weights, expected) in [
            ([1.0, 2.5], [100, 250]),
            ([0.001, 1.0], [1, 1_000]),
            ([2_500.0, 10_000.0], [16_384, 65_535]),
            ([0.001, 10_000.0], [1, 65_535]),
        ] {
            let hosts =
                [host("10.0.0.1", 1, weights[0], true), host("10.0.0.2", 2, weights[1], true)];
            let records = parse_records(&hosts);
            let mut found: Vec<_> = records
                .servers
                .weighted_rotation(0)
                .map(|server| (server.port, server.weight))
                .collect();
            found.sort_unstable();
            assert_eq!(found, [(1, expected[0]), (2, expected[1])]);
        }
    }
}
