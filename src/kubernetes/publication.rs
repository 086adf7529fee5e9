//! Maps a Kubernetes Service to a nacre service. The rules are in `docs/kubernetes.md`.

use super::namespaces::NamespaceMap;
use super::objects::{EndpointSlice, Metadata, Port, Service};
use nacre_shards::naming::host::KUBERNETES_METADATA_KEYS;
use std::collections::BTreeMap;

/// The metadata keys that name an imported instance's source Service: one for imports selected by
/// the settings, and one for imports selected by `ServiceDiscovery` resources.
pub const SETTINGS_MARK: &str = KUBERNETES_METADATA_KEYS[0];
pub const DISCOVERY_MARK: &str = KUBERNETES_METADATA_KEYS[1];

/// The metadata entry that marks imported instances. The importer touches only marked instances.
#[derive(Debug, Clone, Copy)]
pub struct ImportMarker<'a> {
    pub key: &'static str,
    pub source: &'a str,
}

/// The label on Services that nacre has created, which prevents importing them back.
pub const OWNER_LABEL: &str = "nacre/owner";

/// Annotations of `nacos-controller`, with the same meaning.
const SYNC_ANNOTATION: &str = "nacos.io/service-sync";
const NAME_ANNOTATION: &str = "nacos.io/service-name";
const GROUP_ANNOTATION: &str = "nacos.io/service-group";
const PORT_ANNOTATION: &str = "nacos.io/service-port";
const META_ANNOTATION: &str = "nacos.io/service-meta";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImportRules {
    pub mark: &'static str,
    pub namespaces: NamespaceMap,
    pub group: String,
    /// Maximum size of an instance's metadata keys and values, in UTF-16 units.
    pub metadata_units_max: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredService {
    pub namespace: String,
    pub group: String,
    pub service: String,
    pub instances: BTreeMap<(String, i32), Instance>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Instance {
    pub is_ready: bool,
    pub metadata: BTreeMap<String, String>,
}

/// Builds the desired nacre service for a Kubernetes Service; `None` if it is not imported.
pub fn build_desired_service<'a>(
    service: &Service,
    slices: impl Iterator<Item = &'a EndpointSlice>,
    rules: &ImportRules,
) -> Option<DesiredService> {
    let metadata = &service.metadata;
    let annotation = |key: &str| metadata.annotations.get(key).map(|value| value.trim());
    let annotation = |key: &str| annotation(key).filter(|value| !value.is_empty());
    if managing_cluster(service).is_some()
        || annotation(SYNC_ANNOTATION).is_some_and(|value| value == "false")
    {
        return None;
    }
    let slices: Vec<_> = slices.collect();
    let family = address_type(service, &slices);
    let port = MainPort::new(service, annotation(PORT_ANNOTATION));
    let common = common_metadata(metadata, port.protocol);
    let mut instances: BTreeMap<_, Instance> = BTreeMap::new();
    for slice in slices.iter().filter(|slice| slice.address_type == family) {
        let Some(number) = port.resolve_number(&slice.ports) else { continue };
        for endpoint in &slice.endpoints {
            let Some(ip) = endpoint.addresses.first() else { continue };
            let extra = endpoint_metadata(slice, &endpoint.zone, service.spec.ports.len() > 1);
            let instance = Instance {
                is_ready: endpoint.is_ready(),
                metadata: build_limited_metadata(
                    (rules.mark, &metadata.key()),
                    extra.chain_common(&common),
                    rules.metadata_units_max,
                ),
            };
            // An endpoint that is moving between slices appears in both.
            let existing = instances.entry((ip.clone(), number)).or_insert(instance.clone());
            if instance.is_ready && !existing.is_ready {
                *existing = instance;
            }
        }
    }
    Some(DesiredService {
        namespace: rules.namespaces.get(&metadata.namespace)?.to_owned(),
        group: annotation(GROUP_ANNOTATION).unwrap_or(&rules.group).to_owned(),
        service: annotation(NAME_ANNOTATION).unwrap_or(&metadata.name).to_owned(),
        instances,
    })
}

/// Returns the nacre cluster that manages this Service. nacre never sets a selector, so a selector
/// means that a user has taken the Service over, even though `kubectl apply` keeps the label.
pub fn managing_cluster(service: &Service) -> Option<&str> {
    let label = service.metadata.labels.get(OWNER_LABEL);
    label.filter(|_| service.spec.selector.is_empty()).map(String::as_str)
}

/// The type of the slices to import: the primary IP family. Slices of a Service without a selector
/// are written by users and may have any type.
fn address_type<'a>(service: &'a Service, slices: &[&EndpointSlice]) -> &'a str {
    let primary = service.spec.ip_families.first().map_or("IPv4", String::as_str);
    let is_present = |family: &&str| slices.iter().any(|slice| slice.address_type == *family);
    let present = [primary, "IPv4", "IPv6", "FQDN"].into_iter().find(is_present);
    present.filter(|_| service.spec.selector.is_empty()).unwrap_or(primary)
}

/// The port of the instances: the Service's first port, unless an annotation selects one.
struct MainPort<'a> {
    name: &'a str,
    fixed_number: Option<i32>,
    protocol: &'a str,
}

impl<'a> MainPort<'a> {
    fn new(service: &'a Service, annotation: Option<&'a str>) -> Self {
        let ports = &service.spec.ports;
        let named = ports.iter().find(|port| Some(port.name.as_str()) == annotation);
        let fixed = annotation.and_then(|text| text.parse().ok()).filter(|_| named.is_none());
        let port = named.or(ports.first());
        Self {
            name: port.map_or("", |port| &port.name),
            fixed_number: fixed,
            protocol: port.map_or("", |port| &port.app_protocol),
        }
    }

    fn resolve_number(&self, ports: &[Port]) -> Option<i32> {
        let found = ports.iter().find(|port| port.name == self.name);
        let number = self.fixed_number.or(found.and_then(|port| i32::try_from(port.port).ok()));
        number.filter(|number| (1..=65_535).contains(number))
    }
}

type Pairs = Vec<(String, String)>;

/// The metadata specific to one endpoint: its zone and named ports.
struct EndpointMetadata(Pairs);

/// Builds an endpoint's metadata: its zone, and the named ports if the Service has several.
fn endpoint_metadata(slice: &EndpointSlice, zone: &str, has_several: bool) -> EndpointMetadata {
    let ports = slice.ports.iter().filter(|port| has_several && !port.name.is_empty());
    let ports = ports.map(|port| (format!("port.{}", port.name), port.port.to_string()));
    let zone = (!zone.is_empty()).then(|| ("zone".to_owned(), zone.to_owned()));
    EndpointMetadata(ports.chain(zone).collect())
}

impl EndpointMetadata {
    fn chain_common<'a>(&'a self, common: &'a Pairs) -> impl Iterator<Item = &'a (String, String)> {
        self.0.iter().chain(common)
    }
}

/// The metadata of all instances of a service, in order of priority: the `service-meta` annotation,
/// other annotations, labels. Keys with a domain prefix belong to other tools and are skipped.
fn common_metadata(metadata: &Metadata, protocol: &str) -> Pairs {
    let meta = metadata.annotations.get(META_ANNOTATION).map(String::as_str).unwrap_or("{}");
    let meta: BTreeMap<String, String> = serde_json::from_str(meta).unwrap_or_else(|error| {
        tracing::warn!(target: "nacre::kubernetes::publication", service = %metadata.key(), annotation = META_ANNOTATION, %error, "ignoring an annotation: expected a JSON object of strings");
        BTreeMap::new()
    });
    let protocol = match protocol.rsplit('/').next() {
        None | Some("") => None,
        Some(name) => Some(("protocol".to_owned(), name.to_owned())),
    };
    let others = metadata.annotations.iter().chain(&metadata.labels);
    let others = others.filter(|(key, _)| !key.contains('/'));
    let others = others.map(|(key, value)| (key.clone(), value.clone()));
    meta.into_iter().chain(protocol).chain(others).collect()
}

/// Builds metadata from the marker and `pairs`, up to `units_max`. A key's first value wins.
fn build_limited_metadata<'a>(
    (mark, object): (&str, &str),
    pairs: impl Iterator<Item = &'a (String, String)>,
    units_max: usize,
) -> BTreeMap<String, String> {
    let units = |key: &str, value: &str| key.encode_utf16().chain(value.encode_utf16()).count();
    let mut left = units_max.saturating_sub(units(mark, object));
    let mut all = BTreeMap::from([(mark.to_owned(), object.to_owned())]);
    for (key, value) in pairs {
        let units = units(key, value);
        if units <= left && !all.contains_key(key) {
            left -= units;
            all.insert(key.clone(), value.clone());
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::{Kind, Object};

    fn rules() -> ImportRules {
        let namespaces = NamespaceMap::parse("shop=prod").unwrap();
        ImportRules {
            mark: SETTINGS_MARK,
            namespaces,
            group: "G".to_owned(),
            metadata_units_max: 1_024,
        }
    }

    fn service(metadata: &str, spec: &str) -> Service {
        let json = format!(
            r#"{{"metadata":{{"name":"orders","namespace":"shop"{metadata}}},"spec":{{{spec}}}}}"#
        );
        let Object::Service(service) =
            Kind::Service.parse(&serde_json::from_str(&json).unwrap()).unwrap()
        else {
            panic!("{json}")
        };
        service
    }

    fn slice(kind: &str, ports: &str, endpoints: &str) -> EndpointSlice {
        let json =
            format!(r#"{{"addressType":"{kind}","ports":[{ports}],"endpoints":[{endpoints}]}}"#);
        let Object::EndpointSlice(slice) =
            Kind::EndpointSlice.parse(&serde_json::from_str(&json).unwrap()).unwrap()
        else {
            panic!("{json}")
        };
        slice
    }

    fn addresses(publication: &DesiredService) -> Vec<String> {
        let all = publication.instances.iter();
        let describe = |((ip, port), instance): (&(String, i32), &Instance)| {
            format!("{ip}:{port}{}", if instance.is_ready { "" } else { " not ready" })
        };
        all.map(describe).collect()
    }

    const PORTS: &str = r#""ports":[{"name":"http","port":80},{"name":"grpc","port":90,
        "appProtocol":"kubernetes.io/grpc"}]"#;
    const SLICE_PORTS: &str = r#"{"name":"grpc","port":9090},{"name":"http","port":8080}"#;

    #[test]
    fn endpoints_become_instances() {
        let slices = [
            slice(
                "IPv4",
                SLICE_PORTS,
                r#"{"addresses":["10.0.0.1"],"zone":"a"},
                   {"addresses":["10.0.0.2"],"conditions":{"ready":false}}"#,
            ),
            slice("IPv4", SLICE_PORTS, r#"{"addresses":["10.0.0.2"],"conditions":{"ready":true}}"#),
            slice("IPv6", SLICE_PORTS, r#"{"addresses":["fd00::1"]}"#),
            slice("IPv4", "", r#"{"addresses":["10.0.0.3"]}"#),
        ];
        let found = build_desired_service(&service("", PORTS), slices.iter(), &rules()).unwrap();
        let name = (&*found.namespace, &*found.group, &*found.service);
        assert_eq!(name, ("prod", "G", "orders"));
        assert_eq!(addresses(&found), ["10.0.0.1:8080", "10.0.0.2:8080"]);
        let metadata = &found.instances[&("10.0.0.1".to_owned(), 8080)].metadata;
        let expected = [
            ("kubernetes.service", "shop/orders"),
            ("port.grpc", "9090"),
            ("port.http", "8080"),
            ("zone", "a"),
        ];
        let expected = expected.map(|(key, value)| (key.to_owned(), value.to_owned()));
        assert_eq!(metadata, &BTreeMap::from(expected));
        let spec = format!(r#"{PORTS},"ipFamilies":["IPv6","IPv4"]"#);
        let found = build_desired_service(&service("", &spec), slices.iter(), &rules()).unwrap();
        assert_eq!(addresses(&found), ["fd00::1:8080"]);
    }

    #[test]
    fn annotations_control_how_a_service_is_imported() {
        let slices = [slice("IPv4", SLICE_PORTS, r#"{"addresses":["10.0.0.1"]}"#)];
        let with = |annotations: &str| {
            let metadata = format!(
                r#","annotations":{{{annotations}}},"labels":{{"app":"o","team":"x","a.b/c":"d"}}"#
            );
            build_desired_service(&service(&metadata, PORTS), slices.iter(), &rules())
        };
        let found = with(
            r#""nacos.io/service-name":"Orders","nacos.io/service-group":"H","team":"y",
               "nacos.io/service-port":"grpc","nacos.io/service-meta":"{\"app\":\"first\"}""#,
        );
        let found = found.unwrap();
        assert_eq!((&*found.group, &*found.service), ("H", "Orders"));
        assert_eq!(addresses(&found), ["10.0.0.1:9090"]);
        let metadata = &found.instances.first_key_value().unwrap().1.metadata;
        let of_key = |key: &str| metadata.get(key).map(String::as_str);
        let shown = ["app", "team", "protocol", "a.b/c"].map(of_key);
        assert_eq!(shown, [Some("first"), Some("y"), Some("grpc"), None]);
        assert_eq!(addresses(&with(r#""nacos.io/service-port":"77""#).unwrap()), ["10.0.0.1:77"]);
        assert_eq!(with(r#""nacos.io/service-sync":"false""#), None);
        let own = service(r#","labels":{"nacre/owner":"x"}"#, PORTS);
        assert_eq!(build_desired_service(&own, slices.iter(), &rules()), None, "exported by nacre");
    }

    #[test]
    fn metadata_over_the_size_limit_is_omitted() {
        let pairs = [("a", "1"), ("long", "12345678"), ("b", "2"), ("a", "3")];
        let pairs = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let found = build_limited_metadata(("m", "n/s"), pairs.iter(), 4 + 4);
        let keys: Vec<_> = found.keys().collect();
        assert_eq!(keys, ["a", "b", "m"]);
        assert_eq!(found["a"], "1");
    }
}
