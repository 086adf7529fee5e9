//! Service discovery for Prometheus' `http_sd_configs` (`http-api.md` 10.1).
//!
//! Instances are read from the owner cores in small batches. Services that the client may not read
//! are omitted; if nothing else remains, the request is denied.

use super::input::Input;
use super::{Api, CallError, Outcome, identity};
use bytes::{Buf, Bytes};
use futures_lite::{StreamExt, stream};
use futures_util::FutureExt;
use nacre_node::memory::unsent::UnsentResponseGuard;
use nacre_node::reactor::scan;
use nacre_node::telemetry::health::ReadinessState;
use nacre_proto::json;
use nacre_runtime::executor::yield_if_slice_ended;
use nacre_shards::auth::resource::for_service;
use nacre_shards::auth::{Action, Denial};
use nacre_shards::key::ServiceKey;
use nacre_shards::message::inspection::InstanceFilter;
use nacre_shards::naming::host::Host;
use nacre_shards::response::naming::UNLOADED_MIRROR;
use nacre_transport::http1::{DeadlineExtension, StatusCode, gzip, reply};
use std::collections::BTreeMap;

/// Maximum size of a target list: about 400,000 instances with a few labels each. A longer one is
/// rejected with the advice to query by namespace; Prometheus then keeps its previous targets.
const LIST_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Maximum size of a list that is sent in one buffer. A longer one is streamed.
const BUFFERED_BYTES_MAX: usize = 1 << 20;

/// Prometheus requires `application/json`, and accepts no charset other than UTF-8.
const CONTENT_TYPE: &str = "application/json; charset=UTF-8";

/// The label for an instance's cluster. Metadata cannot override it.
const CLUSTER_LABEL: &str = "__meta_clusterName";

/// Which instances a discovery route returns. The namespace and service come from the URL path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TargetScope {
    All,
    Namespace,
    Service,
}

pub(super) async fn list_targets(api: &Api, scope: TargetScope, input: &Input<'_>) -> Outcome {
    // An empty list before the log is replayed would remove all of Prometheus' targets.
    if api.info.readiness.state() != ReadinessState::Up {
        return Err(CallError::busy("server is STARTING now, please try again later!"));
    }
    let _searching = api.searches.acquire()?;
    let filter = instance_filter(scope, input);
    let is_unloaded = |namespace| api.tables.sharing().load().is_unloaded_mirror(namespace);
    if filter.namespace.as_deref().is_some_and(is_unloaded) {
        return Err(CallError::busy(UNLOADED_MIRROR));
    }

    // Buffer all targets before responding, because a later shard query can still cause an error.
    let (mut chunks, mut bytes) = (Vec::<Bytes>::new(), 0);
    let (mut unsent, mut is_denied) = (UnsentResponseGuard::default(), false);
    let mut pages = api.core_query.scan(scan::Instances { filter });
    while let Some(rows) = pages.next_page().await? {
        let mut list = Vec::new();
        let rules = api.tables.sharing().rules();
        for (service, hosts) in rows {
            // Each site scrapes its own instances.
            if scope == TargetScope::All && rules.mirror(service.namespace()).is_some() {
                continue;
            }
            match may_read_service(api, input, &service) {
                true => hosts.iter().for_each(|host| write_target(&mut list, host)),
                // Deny only if the whole namespace is unreadable, so that the status does not
                // reveal what other groups contain.
                false => is_denied |= !may_read_namespace(api, input, service.namespace()),
            }
        }
        bytes += list.len();
        chunks.extend((!list.is_empty()).then(|| list.into_boxed_slice().into()));
        unsent.reserve_bytes(bytes)?;
        if bytes > LIST_BYTES_MAX {
            let text = "too many instances for one response; filter by namespace or service";
            return Err(CallError::busy(text));
        }
    }
    if is_denied && chunks.is_empty() {
        return Ok(identity::denial_reply(Denial::Forbidden, input.path));
    }
    chunks.first_mut().into_iter().for_each(|first| first.advance(1));
    chunks.insert(0, "[".into());
    chunks.push("]".into());
    if bytes <= BUFFERED_BYTES_MAX {
        return Ok(reply::with_type(StatusCode::OK, CONTENT_TYPE, chunks.concat()));
    }
    let deadline = input.deadline.cloned();
    let chunks = stream::iter(chunks).then(move |chunk| {
        let _ = &unsent;
        deadline.iter().for_each(DeadlineExtension::on_chunk_sent);
        yield_if_slice_ended().map(|()| Ok(chunk))
    });
    Ok(gzip::mark_compressible(reply::streamed(StatusCode::OK, CONTENT_TYPE, chunks)))
}

fn instance_filter(scope: TargetScope, input: &Input<'_>) -> InstanceFilter {
    // Path parameters take precedence over query parameters of the same name.
    let named = |name| Some(input.verbatim(name).unwrap_or_default().to_owned());
    match scope {
        TargetScope::All => InstanceFilter::default(),
        TargetScope::Namespace => InstanceFilter { namespace: named("namespaceId"), service: None },
        TargetScope::Service => {
            InstanceFilter { namespace: named("namespaceId"), service: named("serviceName") }
        }
    }
}

fn may_read_service(api: &Api, input: &Input<'_>, service: &ServiceKey) -> bool {
    api.is_allowed(input, Action::Read, &for_service(service))
}

pub(super) fn may_read_namespace(api: &Api, input: &Input<'_>, namespace: &str) -> bool {
    let all = api.authenticator.identities().load();
    input.namespace_access.may_read_in(namespace)
        && input
            .claims
            .as_ref()
            .is_none_or(|claims| all.permissions_of(&claims.user).may_read_namespace(namespace))
}

/// Appends a comma and a target group with one target. Instances without an address are skipped.
fn write_target(out: &mut Vec<u8>, host: &Host) {
    if host.ip().is_empty() {
        return;
    }
    out.push(b',');
    // Prometheus requires host:port, with brackets for IPv6.
    let target = match host.ip().contains(':') && !host.ip().starts_with('[') {
        true => format!("[{}]:{}", host.ip(), host.port()),
        false => format!("{}:{}", host.ip(), host.port()),
    };
    out.extend_from_slice(b"{\"targets\":[");
    json::write_string(out, &target);
    out.extend_from_slice(b"],\"labels\":{");
    json::write_string(out, CLUSTER_LABEL);
    out.push(b':');
    json::write_string(out, host.cluster());
    for (name, value) in metadata_to_labels(&host.metadata()) {
        out.push(b',');
        json::write_string(out, &name);
        out.push(b':');
        json::write_string(out, &value);
    }
    out.extend_from_slice(b"}}");
}

/// Converts metadata to labels. If several keys become the same name, the last one counts.
fn metadata_to_labels(metadata: &str) -> BTreeMap<String, String> {
    // Parsing fails only for the empty text of an instance without metadata.
    let metadata: BTreeMap<String, String> = serde_json::from_str(metadata).unwrap_or_default();
    let named = metadata.into_iter().map(|(key, value)| (to_label_name(&key), value));
    named.filter(|(name, _)| name != CLUSTER_LABEL).collect()
}

/// Converts a key to a valid label name. One invalid name makes Prometheus reject the list.
fn to_label_name(key: &str) -> String {
    let mut name = String::with_capacity(key.len() + 1);
    // A label name cannot begin with a digit.
    if key.is_empty() || key.starts_with(|first: char| first.is_ascii_digit()) {
        name.push('_');
    }
    let fits = |character: char| character.is_ascii_alphanumeric() || character == '_';
    name.extend(key.chars().map(|character| if fits(character) { character } else { '_' }));
    name
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_proto::naming::Instance;
    use nacre_proto::text::Pairs;
    use nacre_shards::key::Core;
    use nacre_shards::naming::host::IdGenerator;
    use nacre_shards::time::Now;
    use serde_json::{Value, json};

    fn render_target(
        ip: Option<&'static str>,
        cluster: Option<&'static str>,
        metadata: Value,
    ) -> Value {
        let pairs = metadata.as_object().into_iter().flatten();
        let pairs = pairs.map(|(key, value)| {
            (key.clone().into(), value.as_str().expect("text").to_owned().into())
        });
        let instance = Instance {
            ip: ip.map(Into::into),
            port: 8_080,
            cluster_name: cluster.map(Into::into),
            metadata: Pairs(pairs.collect()),
            ..Instance::default()
        };
        let key = ServiceKey::new("n", "g", "s").unwrap();
        let now = Now { tick_ms: 0, unix_ms: 0 };
        let host = Host::new(&instance, &key, &mut IdGenerator::new(Core(0)), now);
        let mut list = Vec::new();
        write_target(&mut list, &host);
        let list = [b"[", list.get(1..).unwrap_or_default(), b"]"].concat();
        serde_json::from_slice(&list).expect("JSON")
    }

    #[test]
    fn each_instance_becomes_one_prometheus_target_group() {
        let group = |target: &str, cluster: &str| json!([{"targets": [target], "labels": {"__meta_clusterName": cluster}}]);
        let none = json!({});
        let actual = render_target(Some("10.0.0.1"), None, none.clone());
        assert_eq!(actual, group("10.0.0.1:8080", "DEFAULT"));
        let actual = render_target(Some("fe80::1"), Some("c\"1"), none.clone());
        assert_eq!(actual, group("[fe80::1]:8080", "c\"1"));
        let actual = render_target(Some("shop.example"), None, none.clone());
        assert_eq!(actual, group("shop.example:8080", "DEFAULT"));
        assert_eq!(render_target(None, None, none), json!([]));
    }

    #[test]
    fn metadata_becomes_valid_prometheus_labels() {
        let metadata = json!({
            "app.kubernetes.io/name": "shop", "a-b": "1", "a.b": "2", "1st": "x", "": "y",
            "\u{e9}t\u{e9}": "z", "__meta_clusterName": "mine", "plain_1": "\u{4f60}\"",
        });
        let actual = render_target(Some("10.0.0.1"), None, metadata);
        let labels = actual[0]["labels"].as_object().expect("an object");
        let expected = json!({
            "__meta_clusterName": "DEFAULT", "app_kubernetes_io_name": "shop", "a_b": "2",
            "_1st": "x", "_": "y", "_t_": "z", "plain_1": "\u{4f60}\"",
        });
        assert_eq!(labels, expected.as_object().expect("an object"));
    }
}
