//! Typed methods for the naming requests of SDKs.

use super::{Client, ClientError, Push};
use nacre_proto::client::push::NotifySubscriberRequest;
use nacre_proto::client::request::{
    BatchInstanceRequest, HealthCheckRequest, InstanceRequest, NamingFuzzyWatchRequest,
    ServiceListRequest, ServiceQueryRequest, SubscribeServiceRequest,
};
use nacre_proto::client::response::{
    BatchInstanceResponse, HealthCheckResponse, InstanceResponse, NamingFuzzyWatchResponse,
    QueryServiceResponse, ServiceListResponse, SubscribeServiceResponse,
};
use nacre_proto::client::{Instance, Map, NamedMessage, ServiceInfo};
use std::time::Duration;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServiceName {
    pub namespace: String,
    pub group: String,
    pub name: String,
}

impl ServiceName {
    pub fn public(name: impl Into<String>) -> Self {
        let (namespace, group) = ("public".into(), "DEFAULT_GROUP".into());
        Self { namespace, group, name: name.into() }
    }
}

/// A healthy, enabled, ephemeral instance with metadata.
pub fn instance(ip: &str, port: u16, metadata: &[(&str, &str)]) -> Instance {
    let metadata: Map = metadata.iter().map(|(k, v)| ((*k).into(), (*v).into())).collect();
    Instance { metadata: Some(metadata), ..Instance::new(ip, port) }
}

pub fn sorted_addrs(info: &ServiceInfo) -> Vec<String> {
    let mut all: Vec<_> = info.hosts.iter().map(|h| format!("{}:{}", h.ip, h.port)).collect();
    all.sort();
    all
}

impl Client {
    pub fn health_check(&self) -> Result<(), ClientError> {
        self.call::<HealthCheckResponse, _>(&HealthCheckRequest::default()).map(drop)
    }

    pub fn register(&self, service: &ServiceName, instance: &Instance) -> Result<(), ClientError> {
        self.call_instance_op(service, instance, "registerInstance")
    }

    pub fn deregister(
        &self,
        service: &ServiceName,
        instance: &Instance,
    ) -> Result<(), ClientError> {
        self.call_instance_op(service, instance, "deregisterInstance")
    }

    fn call_instance_op(
        &self,
        service: &ServiceName,
        instance: &Instance,
        operation: &str,
    ) -> Result<(), ClientError> {
        let request = InstanceRequest {
            namespace: Some(service.namespace.clone()),
            service_name: Some(service.name.clone()),
            group_name: Some(service.group.clone()),
            operation: operation.into(),
            instance: Some(instance.clone()),
            ..InstanceRequest::default()
        };
        self.call::<InstanceResponse, _>(&request).map(drop)
    }

    /// Registers a list of instances, replacing this connection's previous list for the service.
    pub fn batch_register(
        &self,
        service: &ServiceName,
        instances: &[Instance],
    ) -> Result<(), ClientError> {
        let request = BatchInstanceRequest {
            namespace: Some(service.namespace.clone()),
            service_name: Some(service.name.clone()),
            group_name: Some(service.group.clone()),
            operation: "batchRegisterInstance".into(),
            instances: instances.to_vec(),
            ..BatchInstanceRequest::default()
        };
        self.call::<BatchInstanceResponse, _>(&request).map(drop)
    }

    /// Subscribes and returns the current instance list. Empty `clusters` means all.
    pub fn subscribe(
        &self,
        service: &ServiceName,
        clusters: &str,
    ) -> Result<ServiceInfo, ClientError> {
        self.set_subscribed(service, clusters, true)
    }

    pub fn unsubscribe(
        &self,
        service: &ServiceName,
        clusters: &str,
    ) -> Result<ServiceInfo, ClientError> {
        self.set_subscribed(service, clusters, false)
    }

    fn set_subscribed(
        &self,
        service: &ServiceName,
        clusters: &str,
        subscribe: bool,
    ) -> Result<ServiceInfo, ClientError> {
        let request = SubscribeServiceRequest {
            namespace: Some(service.namespace.clone()),
            service_name: Some(service.name.clone()),
            group_name: Some(service.group.clone()),
            subscribe,
            clusters: Some(clusters.into()),
            ..SubscribeServiceRequest::default()
        };
        let response: SubscribeServiceResponse = self.call(&request)?;
        response.service_info.ok_or(ClientError::Missing("serviceInfo"))
    }

    pub fn query(
        &self,
        service: &ServiceName,
        clusters: &str,
        healthy_only: bool,
    ) -> Result<ServiceInfo, ClientError> {
        let request = ServiceQueryRequest {
            namespace: Some(service.namespace.clone()),
            service_name: Some(service.name.clone()),
            group_name: Some(service.group.clone()),
            cluster: Some(clusters.into()),
            healthy_only,
            ..ServiceQueryRequest::default()
        };
        let response: QueryServiceResponse = self.call(&request)?;
        response.service_info.ok_or(ClientError::Missing("serviceInfo"))
    }

    /// Returns the total number of services and the names on one page. Pages count from 1.
    pub fn list_services(
        &self,
        namespace: &str,
        group: &str,
        page_no: i64,
        page_size: i64,
    ) -> Result<(i64, Vec<String>), ClientError> {
        let request = ServiceListRequest {
            namespace: Some(namespace.into()),
            service_name: Some(String::new()),
            group_name: Some(group.into()),
            page_no,
            page_size,
            ..ServiceListRequest::default()
        };
        let response: ServiceListResponse = self.call(&request)?;
        Ok((response.count, response.service_names.ok_or(ClientError::Missing("serviceNames"))?))
    }

    /// Starts a fuzzy watch of `namespace>>group>>service`; `known` lists the cached service keys.
    pub fn fuzzy_watch(
        &self,
        pattern: &str,
        known: &[String],
        initializing: bool,
    ) -> Result<(), ClientError> {
        self.call_fuzzy_watch(pattern, known, initializing, "WATCH")
    }

    pub fn cancel_fuzzy_watch(&self, pattern: &str) -> Result<(), ClientError> {
        self.call_fuzzy_watch(pattern, &[], false, "CANCEL_WATCH")
    }

    fn call_fuzzy_watch(
        &self,
        pattern: &str,
        known: &[String],
        initializing: bool,
        watch_type: &str,
    ) -> Result<(), ClientError> {
        let request = NamingFuzzyWatchRequest {
            initializing,
            namespace: pattern.split(">>").next().map(str::to_owned),
            group_key_pattern: pattern.into(),
            received_group_keys: known.to_vec(),
            watch_type: watch_type.into(),
            ..NamingFuzzyWatchRequest::default()
        };
        self.call::<NamingFuzzyWatchResponse, _>(&request).map(drop)
    }

    /// Waits for a `NotifySubscriberRequest` that satisfies `predicate`, dropping all other pushes.
    pub fn wait_for_push(
        &self,
        timeout: Duration,
        mut predicate: impl FnMut(&ServiceInfo) -> bool,
    ) -> Result<(Push, ServiceInfo), ClientError> {
        let mut found = None;
        let push = self.wait_push(timeout, NotifySubscriberRequest::NAME, |push| {
            found = push.parse::<NotifySubscriberRequest>().ok().map(|notify| notify.service_info);
            found.as_ref().is_some_and(&mut predicate)
        })?;
        Ok((push, found.unwrap_or_default()))
    }
}
