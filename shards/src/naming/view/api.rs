//! Renders instance lists for the HTTP API: named `group@@service` (`naming.md` 4.4), or as arrays.

use super::{Filter, HEAD_END, ListedHost, Protection, TAIL_START, View, hosts_json_len};
use crate::naming::host::EscapedName;
use bytes::Bytes;
use memchr::memmem;
use nacre_proto::json;

/// The prefix of every JSON instance list, up to the service name.
const BEFORE_NAME: &str = "{\"name\":";

/// Ends a list with the name that `allIps` had before Nacos 3.
const LEGACY_END: &str = ",\"allIPs\":false}";

/// Selects instances by their state. `None` accepts both values.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HostState {
    pub healthy: Option<bool>,
    pub enabled: Option<bool>,
}

impl View {
    /// Like [`View::body`], but names the service `group@@service`, for HTTP and UDP clients.
    /// It also has `allIPs`, because these clients were written for Nacos 1 and 2.
    pub fn grouped_body(&self, filter: &Filter) -> Bytes {
        let plain = self.body(filter);
        let mut name = Vec::with_capacity(self.service.service().len() + 2);
        json::write_string(&mut name, self.service.service());
        let rest = &plain[BEFORE_NAME.len() + name.len()..plain.len() - "}".len()];
        let bytes = plain.len() + self.service.grouped().len() + LEGACY_END.len();
        let mut out = Vec::with_capacity(bytes);
        out.extend_from_slice(BEFORE_NAME.as_bytes());
        json::write_string(&mut out, self.service.grouped());
        out.extend_from_slice(rest);
        out.extend_from_slice(LEGACY_END.as_bytes());
        Bytes::from(out)
    }

    /// Returns only the `hosts` array of [`View::body`], optionally with disabled instances.
    pub fn hosts_body(&self, filter: &Filter, enabled_only: bool) -> Bytes {
        if !enabled_only && self.hosts.last().is_some_and(|it| !it.host.enabled()) {
            let selected = self.select_hosts(filter, false);
            return self.hosts_json_array(&selected, self.protection_of(&selected));
        }

        // Quotes inside JSON strings are escaped, so only the keys of the envelope can match.
        let body = self.body(filter);
        let start = memmem::find(&body, HEAD_END.as_bytes()).expect("every list has a head");
        let end = memmem::rfind(&body, TAIL_START.as_bytes()).expect("every list has a tail");
        body.slice(start + HEAD_END.len() - 1..=end)
    }

    /// Returns the number of instances, including disabled ones, and one page as a JSON array.
    pub fn hosts_page(&self, filter: &Filter, start: usize, items: usize) -> (usize, Bytes) {
        self.hosts_page_in_state(filter, HostState::default(), start, items)
    }

    /// Like [`View::hosts_page`], but only for the instances in `state`.
    pub fn hosts_page_in_state(
        &self,
        filter: &Filter,
        state: HostState,
        start: usize,
        items: usize,
    ) -> (usize, Bytes) {
        let mut selected = self.select_hosts(filter, false);
        selected.retain(|ListedHost { host, .. }| {
            state.healthy.is_none_or(|healthy| host.healthy() == healthy)
                && state.enabled.is_none_or(|enabled| host.enabled() == enabled)
        });
        let end = start.saturating_add(items).min(selected.len());
        (
            selected.len(),
            self.hosts_json_array(&selected[start.min(end)..end], Protection::default()),
        )
    }

    /// The JSON object of each enabled instance, with its actual health.
    pub fn enabled_hosts(&self) -> impl Iterator<Item = Vec<u8>> {
        let grouped = EscapedName::new(&self.service);
        self.hosts.iter().filter(|it| it.host.enabled()).map(move |listed| {
            let mut json = Vec::with_capacity(listed.json_bytes as usize);
            listed.host.write_json(&grouped, &mut json);
            json
        })
    }

    pub fn has_any_selected_cluster(&self, filter: &Filter) -> bool {
        let Some(clusters) = filter.sorted_clusters() else { return true };
        self.hosts.iter().any(|it| clusters.binary_search(&it.host.cluster()).is_ok())
    }

    pub(super) fn hosts_json_array(&self, hosts: &[&ListedHost], protection: Protection) -> Bytes {
        let mut out = Vec::with_capacity(hosts_json_len(hosts, protection) + 2);
        out.push(b'[');
        self.write_hosts(&mut out, hosts, protection);
        out.push(b']');
        Bytes::from(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{Core, ServiceKey};
    use crate::naming::host::{Host, IdGenerator};
    use crate::naming::view::ViewParams;
    use crate::time::Now;
    use ahash::RandomState;
    use nacre_proto::naming::Instance;
    use serde_json::Value;

    #[test]
    fn grouped_body_differs_from_plain_body_only_in_the_service_name_and_all_ips() {
        let hasher = RandomState::with_seed(1);
        let now = Now { tick_ms: 0, unix_ms: 0 };
        for name in ["s", "with \"quotes\"", "é"] {
            let key = ServiceKey::from_valid("n", "g", name);
            let instance = |port: i64, cluster: &'static str| {
                let cluster_name = Some(cluster.into());
                let ip = Some("10.0.0.1".into());
                let instance = Instance { ip, port, cluster_name, ..Instance::default() };
                Host::new(&instance, &key, &mut IdGenerator::new(Core(0)), now)
            };
            let hosts = [instance(1, "a"), instance(2, "b")];
            for count in 0..=2 {
                let frame = ViewParams {
                    service: &key,
                    revision: 7,
                    cache_ms: 10_000,
                    metadata: None,
                    hasher: &hasher,
                };
                let view = View::build(&frame, hosts[..count].iter());
                for clusters in ["", "a", "b", "x"] {
                    let filter = Filter { clusters: Some(clusters.into()), healthy_only: false };
                    let read = |bytes: Bytes| serde_json::from_slice::<Value>(&bytes).unwrap();
                    let mut plain = read(view.body(&filter));
                    assert_eq!(read(view.hosts_body(&filter, true)), plain["hosts"]);
                    plain["name"] = key.grouped().into();
                    plain["allIPs"] = false.into();
                    assert_eq!(read(view.grouped_body(&filter)), plain);
                }
            }
        }
    }
}
