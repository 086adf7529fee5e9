//! The xDS resources of a service at one revision. Each is encoded once.

use super::app_protocol::uses_http2;
use super::endpoints::{self, Endpoints};
use super::names::ResourceNames;
use super::resource::{Resource, UnnamedResource};
use super::service_entry::{self, EncodedEntry, EntryIdentity, EntryOptions, EntryParams};
use nacre_proto::client::{Instance, ServiceInfo};
use nacre_proto::standard::Message;
use nacre_proto::xds::Any;
use nacre_proto::xds::envoy::{
    Cluster, ConfigSource, DiscoveryType, EdsClusterConfig, Empty, ExplicitHttpConfig,
    HttpProtocolOptions, PROTOCOL_OPTIONS,
};
use nacre_shards::key::ServiceKey;
use nacre_shards::naming::view::{Filter, View};
use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

pub struct ServiceState {
    key: ServiceKey,
    view: Arc<View>,
    /// The port in the cluster name, or 0 if the service has never had an instance.
    pub port: u16,
    /// True if no instance can receive traffic.
    pub is_empty: bool,
    is_http2: bool,
    /// The cluster name that proxies use for this service.
    pub cluster_name: Rc<str>,
    cluster: UnnamedResource,
    endpoints: UnnamedResource,
    /// The endpoints split into localities by weight, built on demand; `None` if all weights are 1.
    endpoints_by_weight: OnceCell<Option<UnnamedResource>>,
    /// The Istio `ServiceEntry`, built on demand, and the identity that it was built for.
    entry: RefCell<Option<(EntryIdentity, EncodedEntry)>>,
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
        let is_http2 = match previous {
            Some(previous) if instances.is_empty() => previous.is_http2,
            _ => uses_http2(&instances),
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
            is_http2,
            cluster_name,
            cluster: UnnamedResource::new(build_xds_cluster(is_http2).encode_to_vec()),
            endpoints: UnnamedResource::new(assignment.encode_to_vec()),
            endpoints_by_weight: OnceCell::new(),
            entry: RefCell::default(),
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
        options: EntryOptions,
        identity: EntryIdentity,
        first_seen_ms: u64,
    ) -> Option<EncodedEntry> {
        let mut cached = self.entry.borrow_mut();
        if let Some((_, entry)) = cached.as_ref().filter(|(built_for, _)| *built_for == identity) {
            return Some(entry.clone());
        }

        let host = service_entry::entry_host(names, &self.key, identity.is_displaced)
            .filter(|_| self.port > 0)?;
        let params = EntryParams {
            host,
            address: identity.address,
            port: self.port,
            first_seen_ms,
            options,
        };
        let entry = service_entry::build(&self.key, &params, enabled_instances(&self.view));
        *cached = Some((identity, entry.clone()));
        Some(entry)
    }
}

fn enabled_instances(view: &View) -> Vec<Instance> {
    // The server encoded this JSON itself, so it is valid.
    let info: Result<ServiceInfo, _> = serde_json::from_slice(&view.body(&Filter::all()));
    info.map(|info| info.hosts).unwrap_or_default()
}

/// Builds an xDS cluster with an empty name. Its endpoints are looked up by the cluster's name.
fn build_xds_cluster(is_http2: bool) -> Cluster {
    let http2 = ExplicitHttpConfig { http2_protocol_options: Some(Empty {}) };
    let options = HttpProtocolOptions { explicit_http_config: Some(http2) };
    let options = (PROTOCOL_OPTIONS.to_owned(), Any::pack(PROTOCOL_OPTIONS, &options));
    Cluster {
        name: String::new(),
        discovery_type: DiscoveryType::Eds.into(),
        eds_cluster_config: Some(EdsClusterConfig { eds_config: ConfigSource::ads() }),
        typed_extension_protocol_options: is_http2.then_some(options).into_iter().collect(),
    }
}
