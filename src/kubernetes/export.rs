//! Maps a nacre service to a headless `Service` and its slices; see `docs/kubernetes.md`.

use super::objects::{Endpoint, EndpointSlice, Metadata, SERVICE_NAME_LABEL, Service};
use super::publication::{DISCOVERY_MARK, OWNER_LABEL, SETTINGS_MARK};
use nacre_proto::client::Instance;
use nacre_shards::key::{DEFAULT_GROUP, ServiceKey};
use nacre_shards::naming::labels::{LABEL_BYTES_MAX, to_label_byte};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The annotation that names the nacre service of an object.
pub const SERVICE_ANNOTATION: &str = "nacre/service";

/// The label that tells kube-proxy to skip a slice.
const HEADLESS_LABEL: &str = "service.kubernetes.io/headless";

/// The API server's limit of endpoints per slice.
const ENDPOINTS_MAX: usize = 1_000;

#[derive(Debug, PartialEq, Eq)]
pub struct ServiceExport {
    /// The exported nacre service, as `namespace/group/name`.
    pub source: String,
    /// The lowest port of the service's instances; `None` if it has none.
    pub port: Option<u16>,
    pub slices: BTreeMap<String, ExportedSlice>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct ExportedSlice {
    pub address_type: &'static str,
    pub port: u16,
    /// Pairs of address and availability zone, sorted.
    pub endpoints: Vec<(IpAddr, String)>,
}

/// Returns the name of a service's Kubernetes objects: the service name as a DNS label, plus the
/// group unless it is the default. Several services may map to the same name.
pub fn object_name(key: &ServiceKey) -> String {
    let text = match key.group() {
        DEFAULT_GROUP => key.service().to_owned(),
        group => format!("{}-{group}", key.service()),
    };
    let label: String = text.bytes().map(|byte| char::from(to_label_byte(byte))).collect();
    let label = label.trim_matches('-');
    // Service names must begin with a letter.
    let first = if label.starts_with(|first: char| first.is_ascii_alphabetic()) { "" } else { "s" };
    let full: String = first.chars().chain(label.chars()).take(LABEL_BYTES_MAX).collect();
    full.trim_end_matches('-').to_owned()
}

pub fn is_imported(instance: &Instance) -> bool {
    let has_key = |key| instance.metadata.as_ref().is_some_and(|all| all.contains_key(key));
    [SETTINGS_MARK, DISCOVERY_MARK].into_iter().any(has_key)
}

/// Builds the Kubernetes objects for these instances. Skips imported instances, and skips invalid
/// addresses because Kubernetes would reject the whole slice.
pub fn build_export(key: &ServiceKey, name: &str, instances: &[Instance]) -> ServiceExport {
    let mut groups: BTreeMap<(bool, u16), BTreeMap<IpAddr, String>> = BTreeMap::new();
    for instance in instances.iter().filter(|it| it.healthy && it.enabled && it.weight > 0.0) {
        let metadata = |key: &str| instance.metadata.as_ref().and_then(|all| all.get(key).cloned());
        let port = u16::try_from(instance.port).ok().filter(|port| *port > 0);
        let ip = instance.ip.parse().ok().filter(is_valid_endpoint);
        if let (Some(ip), Some(port), false) = (ip, port, is_imported(instance)) {
            let group = groups.entry((ip.is_ipv6(), port)).or_default();
            group.insert(ip, metadata("zone").unwrap_or_default());
        }
    }
    let port = groups.keys().map(|(_, port)| *port).min();
    let mut slices = BTreeMap::new();
    for ((is_v6, port), endpoints) in groups {
        let endpoints: Vec<_> = endpoints.into_iter().collect();
        for (number, part) in endpoints.chunks(ENDPOINTS_MAX).enumerate() {
            let (family, address_type) = if is_v6 { ("v6", "IPv6") } else { ("v4", "IPv4") };
            let endpoints = part.to_vec();
            let slice = ExportedSlice { address_type, port, endpoints };
            slices.insert(format!("{name}-{family}-{port}-{number}"), slice);
        }
    }
    let it = format!("{}/{}/{}", key.namespace(), key.group(), key.service());
    ServiceExport { source: it, port, slices }
}

/// Makes `object` an update of `existing`, keeping others' labels, annotations and finalizers.
pub fn merge_existing_metadata(object: &mut Value, existing: &Metadata) {
    let metadata = &mut object["metadata"];
    metadata["uid"] = json!(existing.uid);
    metadata["resourceVersion"] = json!(existing.resource_version);
    metadata["annotations"] = json!(existing.annotations);
    metadata["finalizers"] = json!(existing.finalizers);
    for (key, value) in &existing.labels {
        if metadata["labels"][key].is_null() {
            metadata["labels"][key] = json!(value);
        }
    }
}

fn is_valid_endpoint(ip: &IpAddr) -> bool {
    let is_local = match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local() || ip.to_ipv4_mapped().is_some(),
    };
    !(is_local || ip.is_loopback() || ip.is_unspecified() || ip.is_multicast())
}

impl ServiceExport {
    /// Whether the Service already has the desired ports and annotation.
    pub fn matches(&self, service: &Service) -> bool {
        let ports: Vec<_> = service.spec.ports.iter().map(|port| port.port).collect();
        let source = service.metadata.annotations.get(SERVICE_ANNOTATION);
        self.port.is_none_or(|port| ports == [i64::from(port)]) && source == Some(&self.source)
    }

    pub fn manifest(&self, (namespace, name): (&str, &str), owner: &str) -> Value {
        json!({
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {
                "namespace": namespace,
                "name": name,
                "labels": {OWNER_LABEL: owner},
                "annotations": {SERVICE_ANNOTATION: self.source},
            },
            "spec": {"clusterIP": "None", "ports": self.ports_json()},
        })
    }

    /// Updates the manifest of an existing Service. Fields that others have added are kept.
    pub fn update_service(&self, mut service: Value) -> Value {
        if self.port.is_some() {
            service["spec"]["ports"] = self.ports_json();
        }
        service["metadata"]["annotations"][SERVICE_ANNOTATION] = json!(self.source);
        service
    }

    fn ports_json(&self) -> Value {
        let port = |port| json!({"name": "", "port": port, "protocol": "TCP"});
        self.port.into_iter().map(port).collect()
    }
}

impl ExportedSlice {
    pub fn matches_existing(&self, slice: &EndpointSlice) -> bool {
        let ports: Vec<_> = slice.ports.iter().map(|port| port.port).collect();
        let is_same = |(desired, existing): (&(IpAddr, String), &Endpoint)| {
            existing.addresses == [desired.0.to_string()]
                && existing.zone == desired.1
                && existing.is_ready()
        };
        slice.address_type == self.address_type
            && slice.metadata.labels.contains_key(HEADLESS_LABEL)
            && ports == [i64::from(self.port)]
            && slice.endpoints.len() == self.endpoints.len()
            && self.endpoints.iter().zip(&slice.endpoints).all(is_same)
    }

    /// The slice's manifest. Its owner reference makes Kubernetes delete it with the Service.
    pub fn manifest(&self, service: &Service, name: &str, owner: &str) -> Value {
        let endpoint = |(ip, zone): &(IpAddr, String)| {
            let mut endpoint = json!({"addresses": [ip], "conditions": {"ready": true}});
            if !zone.is_empty() {
                endpoint["zone"] = json!(zone);
            }
            endpoint
        };
        let parent = &service.metadata;
        json!({
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": {
                "namespace": parent.namespace,
                "name": name,
                "labels": {
                    SERVICE_NAME_LABEL: parent.name,
                    "endpointslice.kubernetes.io/managed-by": "nacre",
                    HEADLESS_LABEL: "",
                    OWNER_LABEL: owner,
                },
                "ownerReferences": [
                    {"apiVersion": "v1", "kind": "Service", "name": parent.name, "uid": parent.uid},
                ],
            },
            "addressType": self.address_type,
            "endpoints": self.endpoints.iter().map(endpoint).collect::<Vec<_>>(),
            "ports": [{"name": "", "port": self.port, "protocol": "TCP"}],
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::{Kind, Object};

    #[test]
    fn exported_names_are_valid_dns_labels() {
        let long = "x".repeat(80);
        for (group, service, expected) in [
            (DEFAULT_GROUP, "orders", "orders"),
            ("A_GROUP", "com.example.Api:1.0", "com-example-api-1-0-a-group"),
            (DEFAULT_GROUP, "7up", "s7up"),
            (DEFAULT_GROUP, "é", "s"),
            (DEFAULT_GROUP, &long, &long[..63]),
        ] {
            assert_eq!(object_name(&ServiceKey::new("n", group, service).unwrap()), expected);
        }
        let cut = object_name(
            &ServiceKey::new("n", DEFAULT_GROUP, &format!("{}-b", &long[..62])).unwrap(),
        );
        assert_eq!(cut.len(), 62, "no hyphen at the end");
    }

    fn instance(ip: &str, port: i64, metadata: &[(&str, &str)]) -> Instance {
        let metadata = metadata.iter().map(|(key, value)| ((*key).into(), (*value).into()));
        Instance {
            ip: ip.to_owned(),
            port,
            weight: 1.0,
            healthy: true,
            enabled: true,
            metadata: Some(metadata.collect()),
            ..Instance::default()
        }
    }

    #[test]
    fn instances_are_grouped_into_slices_by_port_and_address_family() {
        let mut all = vec![
            instance("10.0.0.2", 80, &[("zone", "a")]),
            instance("10.0.0.1", 80, &[]),
            instance("10.0.0.1", 90, &[]),
            instance("fd00::1", 80, &[]),
            instance("10.0.0.9", 80, &[(SETTINGS_MARK, "n/a")]),
        ];
        all.extend(
            ["127.0.0.1", "169.254.1.1", "224.0.0.1", "0.0.0.0", "db.example", "::ffff:1.2.3.4"]
                .map(|ip| instance(ip, 80, &[])),
        );
        let key = ServiceKey::new("n", DEFAULT_GROUP, "a").unwrap();
        let export = build_export(&key, "a", &all);
        let sizes: Vec<_> =
            export.slices.iter().map(|(name, it)| (&**name, it.endpoints.len())).collect();
        assert_eq!(sizes, [("a-v4-80-0", 2), ("a-v4-90-0", 1), ("a-v6-80-0", 1)]);
        assert_eq!((export.port, &*export.source), (Some(80), "n/DEFAULT_GROUP/a"));
        // The manifests match the desired state after they are parsed again.
        let service = export.manifest(("shop", "a"), "me");
        let Object::Service(service) = Kind::Service.parse(&service).unwrap() else { panic!() };
        assert!(export.matches(&service));
        for (name, slice) in &export.slices {
            let object = slice.manifest(&service, name, "me");
            let Object::EndpointSlice(read) = Kind::EndpointSlice.parse(&object).unwrap() else {
                panic!()
            };
            assert!(slice.matches_existing(&read), "{object}");
        }
        let many: Vec<_> = (0..1_001)
            .map(|it| instance(&format!("10.1.{}.{}", it / 250, it % 250), 80, &[]))
            .collect();
        assert_eq!(super::build_export(&key, "a", &many).slices.len(), 2);
    }
}
