//! Derives a service's application protocol from the metadata of its instances.

use nacre_proto::client::Instance;
use serde::Deserialize;
use std::collections::BTreeMap;

/// The values of the metadata key `protocol` that mean HTTP/2 without TLS.
const HTTP2_NAMES: [&str; 6] = ["grpc", "tri", "triple", "http2", "h2", "h2c"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppProtocol {
    Http,
    Grpc,
    /// Anything that a proxy must not parse, including TLS.
    Tcp,
}

/// An element of `dubbo.endpoints`, which Dubbo's application-level registrations have.
#[derive(Deserialize)]
struct DubboEndpoint {
    port: i64,
    protocol: String,
}

impl AppProtocol {
    /// Returns the protocol on `port`, or else on the lowest port, and keeps only the instances
    /// that speak it. Spring and Dubbo often register different ports under one name, and istiod
    /// applies an entry's protocol to the inbound ports of all its endpoints.
    pub fn select_instances(instances: &mut Vec<Instance>, port: u16) -> Self {
        let by_port = Self::by_port(instances);
        let selected = by_port.get(&port.into()).or(by_port.values().next());

        instances.retain(|instance| by_port.get(&instance.port) == selected);
        selected.copied().unwrap_or(Self::Http)
    }

    /// A port has HTTP if no instance on it declares a protocol, and TCP if they disagree.
    fn by_port(instances: &[Instance]) -> BTreeMap<i64, Self> {
        let mut protocols = BTreeMap::new();
        for instance in instances {
            let Some(declared) = Self::from_instance(instance) else { continue };
            if *protocols.entry(instance.port).or_insert(declared) != declared {
                protocols.insert(instance.port, Self::Tcp);
            }
        }

        for instance in instances {
            protocols.entry(instance.port).or_insert(Self::Http);
        }
        protocols
    }

    fn from_instance(instance: &Instance) -> Option<Self> {
        let metadata = instance.metadata.as_ref()?;
        // Spring Cloud marks HTTPS with this key.
        if metadata.get("secure").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Some(Self::Tcp);
        }
        if let Some(name) = metadata.get("protocol").filter(|name| !name.is_empty()) {
            return Some(Self::from_name(name));
        }

        let endpoints: Vec<DubboEndpoint> =
            serde_json::from_str(metadata.get("dubbo.endpoints")?).ok()?;
        let endpoint = endpoints.iter().find(|endpoint| endpoint.port == instance.port)?;
        Some(Self::from_name(&endpoint.protocol))
    }

    fn from_name(name: &str) -> Self {
        match name.to_ascii_lowercase().as_str() {
            "http" | "http1" | "http/1.1" | "rest" | "ws" => Self::Http,
            name if HTTP2_NAMES.contains(&name) => Self::Grpc,
            _ => Self::Tcp,
        }
    }

    /// The protocol's name in Istio.
    pub fn name(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Grpc => "grpc",
            Self::Tcp => "tcp",
        }
    }
}

/// Whether the service's xDS cluster uses HTTP/2. The first instance with a `protocol` decides.
pub fn uses_http2(instances: &[Instance]) -> bool {
    let declared = instances.iter().find_map(|it| it.metadata.as_ref()?.get("protocol"));
    let name = declared.map(|name| name.to_ascii_lowercase()).unwrap_or_default();
    name == "grpcs" || HTTP2_NAMES.contains(&name.as_str())
}
