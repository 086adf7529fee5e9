//! Reduces instances and received lists to fingerprints, which cover all of the metadata.

use super::metadata::Instance;
use crate::scenario::rolling::metadata::scatter;
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap};
use std::net::Ipv4Addr;

pub(super) struct ReceivedList {
    pub(super) service: usize,
    pub(super) revision: i64,
    /// The fingerprint of each instance.
    pub(super) instances: Vec<u64>,
    /// The sum of `instances`, which does not depend on their order.
    pub(super) fingerprint: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListMessage<'a> {
    /// A push has none.
    result_code: Option<i32>,
    #[serde(borrow)]
    service_info: ServiceInfo<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ServiceInfo<'a> {
    name: &'a str,
    hosts: Vec<Host<'a>>,
    last_ref_time: i64,
}

#[derive(Deserialize)]
struct Host<'a> {
    ip: Ipv4Addr,
    port: u16,
    healthy: bool,
    enabled: bool,
    #[serde(borrow)]
    metadata: BTreeMap<&'a str, &'a str>,
}

impl ReceivedList {
    /// Parses a push or a successful subscribe response. `services` has the index for each name.
    pub(super) fn parse(body: &[u8], services: &HashMap<&str, usize>) -> Option<Self> {
        let message: ListMessage<'_> = serde_json::from_str(str::from_utf8(body).ok()?).ok()?;
        if message.result_code.is_some_and(|code| code != 200) {
            return None;
        }

        let info = message.service_info;
        let instances: Vec<_> = info.hosts.into_iter().map(Host::fingerprint).collect();
        Some(Self {
            service: *services.get(info.name)?,
            revision: info.last_ref_time,
            fingerprint: instances.iter().copied().fold(0, u64::wrapping_add),
            instances,
        })
    }
}

impl Host<'_> {
    fn fingerprint(self) -> u64 {
        hash_instance(self.ip, self.port, self.healthy && self.enabled, self.metadata.into_iter())
    }
}

/// The fingerprint that a registered instance must have in lists.
pub(super) fn fingerprint(instance: &Instance<'_>) -> u64 {
    let metadata = instance.metadata.iter().map(|(key, value)| (*key, value.as_ref()));
    hash_instance(instance.ip, instance.port, true, metadata)
}

fn hash_instance<'a>(
    ip: Ipv4Addr,
    port: u16,
    is_available: bool,
    metadata: impl Iterator<Item = (&'a str, &'a str)>,
) -> u64 {
    scatter((ip, port, is_available, metadata.map(scatter).fold(0, u64::wrapping_add)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn list_fingerprint(hosts: [(u16, &str); 2]) -> u64 {
        let hosts: [Value; 2] = hosts.map(|(port, pid)| {
            json!({"ip": "127.0.0.1", "port": port, "healthy": true, "enabled": true,
                "metadata": {"pid": pid}})
        });
        let body = json!({"serviceInfo": {"name": "a", "lastRefTime": 1, "hosts": hosts}});
        ReceivedList::parse(body.to_string().as_bytes(), &[("a", 0)].into()).unwrap().fingerprint
    }

    #[test]
    fn order_is_ignored_but_swapped_metadata_is_not() {
        let original = list_fingerprint([(1, "7"), (2, "8")]);
        assert_eq!(original, list_fingerprint([(2, "8"), (1, "7")]));
        assert_ne!(original, list_fingerprint([(1, "8"), (2, "7")]));
    }
}
