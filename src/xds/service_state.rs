//! The xDS resources of a service at one revision. Each is encoded once.

use super::endpoints::{self, Endpoints};
use super::names::ResourceNames;
use super::resource::{Resource, UnnamedResource};
use super::service_entry;
use nacre_proto::client::{Instance, ServiceInfo};
use nacre_proto::standard::Message;
use nacre_proto::xds::Any;
use nacre_proto::xds::envoy::{
    Cluster, ConfigSource, DiscoveryType, EdsClusterConfig, Empty, ExplicitHttpConfig,
    HttpProtocolOptions, PROTOCOL_OPTIONS,
};
use nacre_shards::key::ServiceKey;
use nacre_shards::naming::view::{Filter, View};
use std::cell::OnceCell;
use std::rc::Rc;
use std::sync::Arc;

/// The application protocol of instances, from their metadata key `protocol`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AppProtocol {
    #[default]
    Http,
    Grpc,
    Tcp,
}

impl AppProtocol {
    fn from_metadata(text: &str) -> Self {
        match text.to_ascii_lowercase().as_str() {
            "grpc" | "grpcs" | "tri" | "triple" | "http2" | "h2" | "h2c" => Self::Grpc,
            "tcp" | "dubbo" | "rmi" | "thrift" | "redis" | "mysql" => Self::Tcp,
            _ => Self::Http,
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

pub struct ServiceState {
    key: ServiceKey,
    view: Arc<View>,
    /// The port in the cluster name, or 0 if the service has never had an instance.
    pub port: u16,
    /// True if no instance can receive traffic.
    pub is_empty: bool,
    protocol: AppProtocol,
    /// The cluster name that proxies use for this service.
    pub cluster_name: Rc<str>,
    cluster: UnnamedResource,
    endpoints: UnnamedResource,
    /// The endpoints split into localities by weight, built on demand; `None` if all weights are 1.
    endpoints_by_weight: OnceCell<Option<UnnamedResource>>,
    /// The Istio `ServiceEntry` with the plain host name (0), and with a collision-free one (1).
    entries: [OnceCell<Option<service_entry::EncodedEntry>>; 2],
}

impl ServiceState {
    /// Builds the resources. Keeps the port of `previous`, because the cluster name depends on it.
    pub fn new(
        key: &ServiceKey,
        view: Arc<View>,
        names: &ResourceNames,
        previous: Option<&Self>,
    ) -> Self {
        let instances = enabled_instances(&view);
        let lowest = instances.iter().filter_map(|it| u16::try_from(it.port).ok());
        let lowest = lowest.filter(|port| *port > 0).min().unwrap_or_default();
        let port = previous.map_or(0, |previous| previous.port);
        let port = if port == 0 { lowest } else { port };
        let declared = instances.iter().find_map(|it| it.metadata.as_ref()?.get("protocol"));
        let protocol = match (declared, previous) {
            (Some(text), _) => AppProtocol::from_metadata(text),
            (None, Some(previous)) if instances.is_empty() => previous.protocol,
            (None, _) => AppProtocol::default(),
        };
        let Endpoints { assignment, is_empty } = endpoints::build_endpoints(&instances);
        let cluster_name = match previous.filter(|previous| previous.port == port) {
            Some(previous) => Rc::clone(&previous.cluster_name),
            None => names.cluster_name(key, port).into(),
        };
        Self {
            key: key.clone(),
            view,
            port,
            is_empty,
            protocol,
            cluster_name,
            cluster: UnnamedResource::new(build_xds_cluster(protocol).encode_to_vec()),
            endpoints: UnnamedResource::new(assignment.encode_to_vec()),
            endpoints_by_weight: OnceCell::new(),
            entries: Default::default(),
        }
    }

    pub fn revision(&self) -> u64 {
        self.view.revision
    }

    pub fn cluster(&self, name: &Rc<str>) -> Rc<Resource> {
        self.cluster.with_name(name)
    }

    pub fn endpoints(&self, name: &Rc<str>) -> Rc<Resource> {
        self.endpoints.with_name(name)
    }

    /// The endpoints in localities by weight, for clients that honour only locality weights.
    pub fn endpoints_by_weight(&self, name: &Rc<str>) -> Rc<Resource> {
        let make = || {
            let endpoints = endpoints::group_by_weight(&enabled_instances(&self.view))?;
            Some(UnnamedResource::new(endpoints.assignment.encode_to_vec()))
        };
        let other = self.endpoints_by_weight.get_or_init(make);
        other.as_ref().unwrap_or(&self.endpoints).with_name(name)
    }

    /// The Istio `ServiceEntry`; `None` if the service has no port yet or no valid host name.
    pub fn istio_service_entry(
        &self,
        names: &ResourceNames,
        first_seen_ms: u64,
        is_displaced: bool,
    ) -> Option<&service_entry::EncodedEntry> {
        let make = || {
            let host = service_entry::entry_host(names, &self.key, is_displaced)
                .filter(|_| self.port > 0)?;
            let instances = enabled_instances(&self.view);
            let params = service_entry::EntryParams {
                host,
                port: self.port,
                protocol: self.protocol,
                first_seen_ms,
            };
            Some(service_entry::build(&self.key, &params, &instances))
        };
        self.entries[usize::from(is_displaced)].get_or_init(make).as_ref()
    }
}

fn enabled_instances(view: &View) -> Vec<Instance> {
    // The server encoded this JSON itself, so it is valid.
    let info: Result<ServiceInfo, _> = serde_json::from_slice(&view.body(&Filter::all()));
    info.map(|info| info.hosts).unwrap_or_default()
}

/// Builds an xDS cluster with an empty name. Its endpoints are looked up by the cluster's name.
fn build_xds_cluster(protocol: AppProtocol) -> Cluster {
    let http2 = ExplicitHttpConfig { http2_protocol_options: Some(Empty {}) };
    let options = HttpProtocolOptions { explicit_http_config: Some(http2) };
    let options = (PROTOCOL_OPTIONS.to_owned(), Any::pack(PROTOCOL_OPTIONS, &options));
    Cluster {
        name: String::new(),
        discovery_type: DiscoveryType::Eds.into(),
        eds_cluster_config: Some(EdsClusterConfig { eds_config: ConfigSource::ads() }),
        typed_extension_protocol_options: Some(options)
            .filter(|_| protocol == AppProtocol::Grpc)
            .into_iter()
            .collect(),
    }
}
