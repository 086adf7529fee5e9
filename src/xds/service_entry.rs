//! Converts a service to an Istio `ServiceEntry`, both plain and wrapped with resource metadata.

use super::app_protocol::AppProtocol;
use super::endpoints;
use super::entry_address::service_hash;
use super::names::ResourceNames;
use super::resource::Resource;
use nacre_proto::client::Instance;
use nacre_proto::standard::Message;
use nacre_proto::xds::Any;
use nacre_proto::xds::istio::{
    self, Location, Metadata, Resolution, SERVICE_ENTRY, ServiceEntry, ServicePort, Timestamp,
    WorkloadEntry,
};
use nacre_shards::key::{DEFAULT_GROUP, ServiceKey};
use nacre_shards::naming::labels::LABEL_BYTES_MAX;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::Ipv4Addr;
use std::rc::Rc;

const HOST_BYTES_MAX: usize = 253;

/// The settings that apply to every `ServiceEntry`.
#[derive(Debug, Clone, Copy)]
pub struct EntryOptions {
    /// Keeps capital letters in hosts. istiod lower-cases a host in a sidecar's routes but not in
    /// its clusters, so HTTP requests to such a host fail.
    pub keeps_host_case: bool,
    /// Declares ports as HTTP or gRPC. Sidecars then inspect all connections to such a port,
    /// whatever their address. Otherwise they detect the protocol, on the entry's address only.
    pub declares_http: bool,
}

/// The parts of a `ServiceEntry` that depend on which other services exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EntryIdentity {
    /// Whether the service is one of the [`displaced_services`].
    pub is_displaced: bool,
    pub address: Ipv4Addr,
}

#[derive(Debug, Clone)]
pub struct EncodedEntry {
    pub bare: Rc<Resource>,
    pub wrapped: Rc<Resource>,
}

/// The inputs of a `ServiceEntry`, other than its instances.
pub struct EntryParams {
    pub host: String,
    pub address: Ipv4Addr,
    pub port: u16,
    pub first_seen_ms: u64,
    pub options: EntryOptions,
}

/// Converts `name` to a valid DNS name, as Istio requires, by replacing invalid characters with
/// `-`. Returns `None` if a label is empty or the name is too long.
pub fn to_dns_host(name: &str) -> Option<String> {
    let name = name.replace("%2E", ".").replace("%2D", "-");
    let fits = |byte: char| byte.is_ascii_alphanumeric() || byte == '.';
    let host: String = name.chars().map(|byte| if fits(byte) { byte } else { '-' }).collect();
    let labels: Vec<&str> = host.split('.').map(|label| label.trim_matches('-')).collect();
    let is_valid = |label: &&str| !label.is_empty() && label.len() <= LABEL_BYTES_MAX;
    let is_host = labels.iter().all(is_valid) && host.len() <= HOST_BYTES_MAX;
    is_host.then(|| labels.join("."))
}

/// The host of a service's entry. `None` if istiod would reject the entry: its host must be a DNS
/// name that does not end in a number, and a slash separates its namespace from its name.
pub fn entry_host(names: &ResourceNames, key: &ServiceKey, is_displaced: bool) -> Option<String> {
    let mut host = to_dns_host(&names.host_name(key))?;
    if is_displaced {
        host = to_dns_host(&unique_host(&host, key))?;
    }

    let top_level = host.rsplit('.').next()?;
    let is_numeric = top_level.bytes().all(|byte| byte.is_ascii_digit());
    (!is_numeric && !key.namespace().contains('/')).then_some(host)
}

/// Returns the services that need a [`unique_host`] because their host names collide, ignoring
/// case, so that Istio would merge their endpoints. In each collision, the service whose name is
/// closest to the host name keeps that host name; all nodes choose the same one.
pub fn displaced_services(
    names: &ResourceNames,
    services: &BTreeSet<ServiceKey>,
) -> BTreeSet<ServiceKey> {
    let (mut holders, mut displaced) = (HashMap::new(), BTreeSet::new());
    for key in services {
        let name = names.host_name(key);
        let Some(host) = to_dns_host(&name) else { continue };
        let capitals = |part: &str| part.bytes().filter(u8::is_ascii_uppercase).count();
        let group = (key.group() != DEFAULT_GROUP, capitals(key.group()));
        let distance = (capitals(key.namespace()), host != name, capitals(key.service()), group);
        let rank = (distance, key);
        let holder = holders.entry(host.to_ascii_lowercase()).or_insert(rank);
        if *holder != rank {
            displaced.insert(rank.max(*holder).1.clone());
            *holder = rank.min(*holder);
        }
    }
    displaced
}

/// Returns a host name for a service whose own collides, by adding a hash to the first DNS label.
pub fn unique_host(host: &str, key: &ServiceKey) -> String {
    const HASH_DIGITS: usize = 8;
    let (first, rest) = host.split_once('.').unwrap_or((host, ""));
    let first = &first[..first.len().min(LABEL_BYTES_MAX - HASH_DIGITS - 1)];
    let hash = service_hash(key).hex_bytes();
    format!("{first}-{}.{rest}", String::from_utf8_lossy(&hash[..HASH_DIGITS]))
}

pub fn build(key: &ServiceKey, params: &EntryParams, mut instances: Vec<Instance>) -> EncodedEntry {
    let protocol = AppProtocol::select_instances(&mut instances, params.port);
    let port_name = protocol.name();
    let endpoints =
        endpoints::usable_instances(&instances).into_iter().map(|usable| WorkloadEntry {
            address: usable.ip.to_string(),
            ports: [(port_name.to_owned(), u32::from(usable.port))].into(),
            labels: instance_labels(usable.instance),
            locality: locality(usable.instance),
            weight: usable.weight,
        });

    let is_declared = protocol == AppProtocol::Tcp || params.options.declares_http;
    let port = ServicePort {
        number: params.port.into(),
        protocol: if is_declared { port_name.to_ascii_uppercase() } else { String::new() },
        name: port_name.to_owned(),
    };

    let lower_case_host = params.host.to_ascii_lowercase();
    let host = if params.options.keeps_host_case { &params.host } else { &lower_case_host };
    let entry = ServiceEntry {
        hosts: vec![host.clone()],
        addresses: vec![params.address.to_string()],
        ports: vec![port],
        location: Location::MeshInternal.into(),
        resolution: Resolution::Static.into(),
        endpoints: endpoints.collect(),
    };

    // The object's name in Istio's store, as `namespace/name`.
    let name = format!("{}/{lower_case_host}", key.namespace());
    let bare = Resource::new(name.as_str().into(), entry.encode_to_vec().into());
    let metadata = Metadata {
        name: name.clone(),
        create_time: Some(Timestamp { seconds: (params.first_seen_ms / 1_000) as i64 }),
        version: bare.version.to_hex(),
        labels: [("registryType".to_owned(), "nacos".to_owned())].into(),
        annotations: [("virtual".to_owned(), "1".to_owned())].into(),
    };
    let body = Any::pack(SERVICE_ENTRY, &entry);
    let wrapped = istio::Resource { metadata: Some(metadata), body: Some(body) };
    // Reuse the unwrapped entry's version, so that a new creation time does not cause a resend.
    let wrapped = Resource { content: wrapped.encode_to_vec().into(), ..bare.clone() };
    EncodedEntry { bare: Rc::new(bare), wrapped: Rc::new(wrapped) }
}

/// Joins the locality's parts with slashes, up to the first that is empty or contains one.
fn locality(instance: &Instance) -> String {
    let it = endpoints::locality(instance);
    let parts = [it.region, it.zone, it.sub_zone];
    let present = parts.iter().take_while(|part| !part.is_empty() && !part.contains('/')).cloned();
    present.collect::<Vec<_>>().join("/")
}

/// Returns an instance's cluster and metadata as Kubernetes labels. Omits invalid ones, because
/// istiod would reject the whole service.
fn instance_labels(instance: &Instance) -> BTreeMap<String, String> {
    let mut labels: BTreeMap<_, _> = instance.metadata.clone().into_iter().flatten().collect();
    labels.insert("cluster".to_owned(), instance.cluster_name.clone().unwrap_or_default());
    labels.retain(|key, value| is_label_key(key) && is_label_value(value));
    labels
}

fn is_label_key(key: &str) -> bool {
    let (prefix, name) = match key.split_once('/') {
        Some((prefix, name)) => (Some(prefix), name),
        None => (None, key),
    };
    let is_prefix = |prefix: &str| to_dns_host(prefix).is_some_and(|host| host == prefix);
    !name.is_empty() && is_label_value(name) && prefix.is_none_or(is_prefix)
}

fn is_label_value(value: &str) -> bool {
    let inner = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let ends = [value.bytes().next(), value.bytes().last()];
    value.len() <= LABEL_BYTES_MAX
        && value.bytes().all(inner)
        && ends.into_iter().flatten().all(|byte| byte.is_ascii_alphanumeric())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_valid_dns_names() {
        let to_host = |name: &str| to_dns_host(name).unwrap_or_default();
        assert_eq!(
            to_host("orders.DEFAULT-GROUP.public.nacos"),
            "orders.DEFAULT-GROUP.public.nacos"
        );
        assert_eq!(to_host("user_api.my%2Egroup.public.nacos"), "user-api.my.group.public.nacos");
        assert_eq!(to_host("a:b:.g.public.nacos"), "a-b.g.public.nacos");
        assert_eq!(to_host(&format!("{}.g.public.nacos", "x".repeat(64))), "");
        assert_eq!(to_host("..nacos"), "");
    }

    #[test]
    fn entries_that_istiod_would_reject_have_no_host() {
        let host = |suffix, namespace, service: &str| {
            let key = ServiceKey::new(namespace, "g", service).unwrap();
            entry_host(&ResourceNames::new(suffix), &key, false)
        };
        assert_eq!(host("nacos", "dev", "s").as_deref(), Some("s.g.dev.nacos"));
        assert_eq!(host("nacos", "dev", &"s".repeat(64)), None);
        assert_eq!(host("nacos", "a/b", "s"), None);
        assert_eq!(host("example.1", "dev", "s"), None);
    }

    #[test]
    fn cluster_that_is_no_label_value_is_omitted() {
        for cluster in ["zone-".to_owned(), "-zone".to_owned(), "z".repeat(64)] {
            let metadata = Some([("cluster".to_owned(), "other".to_owned())].into());
            let instance =
                Instance { cluster_name: Some(cluster), metadata, ..Instance::default() };
            assert_eq!(instance_labels(&instance), BTreeMap::new());
        }
    }

    #[test]
    fn only_valid_kubernetes_labels_are_kept() {
        let pairs = [("Version", "v1"), ("a b", "x"), ("ok", "no spaces"), ("example.com/x", "1")];
        let pairs = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let metadata = Some(pairs.into_iter().collect());
        let instance = Instance { metadata, ..Instance::default() };
        let keys: Vec<_> = instance_labels(&instance).into_keys().collect();
        assert_eq!(keys, ["Version", "cluster", "example.com/x"]);
    }
}
