//! Renders instance lists for the HTTP API: named `group@@service` (`naming.md` 4.4), or as arrays.

use super::{Filter, HostSpan, Protection, View};
use bytes::Bytes;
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
        let selected = self.select_hosts(filter, enabled_only);
        self.hosts_json_array(&selected, self.protection_of(&selected))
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
        selected.retain(|span| {
            state.healthy.is_none_or(|healthy| span.is_healthy() == healthy)
                && state.enabled.is_none_or(|enabled| span.is_enabled() == enabled)
        });
        let end = start.saturating_add(items).min(selected.len());
        (
            selected.len(),
            self.hosts_json_array(&selected[start.min(end)..end], Protection::default()),
        )
    }

    /// The JSON object of each enabled instance, with its actual health.
    pub fn enabled_hosts(&self) -> impl Iterator<Item = &[u8]> {
        let enabled = self.hosts.iter().filter(|span| span.is_enabled());
        enabled.map(|span| &self.text[span.start as usize..][..span.bytes as usize])
    }

    pub fn has_any_selected_cluster(&self, filter: &Filter) -> bool {
        let mut selected = filter.selected_clusters().into_iter().flatten().peekable();
        let exists = |name: &str| self.clusters.iter().any(|cluster| **cluster == *name);
        selected.peek().is_none() || selected.any(exists)
    }

    pub(super) fn hosts_json_array(&self, spans: &[HostSpan], protection: Protection) -> Bytes {
        let bytes = spans.iter().map(|spans| spans.bytes as usize + 1).sum::<usize>();
        let mut out = Vec::with_capacity(bytes + 2);
        out.push(b'[');
        for (at, spans) in spans.iter().enumerate() {
            if at > 0 {
                out.push(b',');
            }
            self.write_host(&mut out, *spans, protection);
        }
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
