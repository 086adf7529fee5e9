//! The cached fields of Kubernetes objects. These types replace those of `k8s_openapi`, which would
//! keep all fields in memory, each as an `Option`.

use super::configurations::SyncStatus;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::{core, discovery};
use kube::Resource;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Service,
    EndpointSlice,
    ServiceDiscovery,
    DynamicConfig,
    ConfigMap,
    Secret,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Object {
    Service(Service),
    EndpointSlice(EndpointSlice),
    ServiceDiscovery(ServiceDiscovery),
    DynamicConfig(Box<DynamicConfig>),
    ConfigMap(ConfigMapOrSecret),
    Secret(ConfigMapOrSecret),
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Metadata {
    pub name: String,
    pub namespace: String,
    pub resource_version: String,
    pub uid: String,
    pub generation: i64,
    /// Set while the object is terminating: it is removed when its finalizers are done.
    pub deletion_timestamp: Option<String>,
    #[serde(deserialize_with = "null_as_default")]
    pub finalizers: Vec<String>,
    #[serde(deserialize_with = "null_as_default")]
    pub labels: BTreeMap<String, String>,
    #[serde(deserialize_with = "null_as_default")]
    pub annotations: BTreeMap<String, String>,
}

/// The cached fields of a Kubernetes `Service` (`v1`).
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Service {
    pub metadata: Metadata,
    pub spec: ServiceSpec,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ServiceSpec {
    #[serde(deserialize_with = "null_as_default")]
    pub ports: Vec<Port>,
    /// The Service's IP families, `IPv4` and/or `IPv6`; the first is the primary one.
    #[serde(deserialize_with = "null_as_default")]
    pub ip_families: Vec<String>,
    #[serde(deserialize_with = "null_as_default")]
    pub selector: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Port {
    #[serde(deserialize_with = "null_as_default")]
    pub name: String,
    #[serde(deserialize_with = "null_as_default")]
    pub port: i64,
    #[serde(deserialize_with = "null_as_default")]
    pub app_protocol: String,
}

/// The cached fields of a Kubernetes `EndpointSlice` (`discovery.k8s.io/v1`).
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EndpointSlice {
    pub metadata: Metadata,
    pub address_type: String,
    #[serde(deserialize_with = "null_as_default")]
    pub endpoints: Vec<Endpoint>,
    #[serde(deserialize_with = "null_as_default")]
    pub ports: Vec<Port>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Endpoint {
    #[serde(deserialize_with = "null_as_default")]
    pub addresses: Vec<String>,
    #[serde(deserialize_with = "null_as_default")]
    pub conditions: EndpointConditions,
    #[serde(deserialize_with = "null_as_default")]
    pub zone: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct EndpointConditions {
    /// Whether the endpoint is ready; `None` counts as ready.
    pub ready: Option<bool>,
}

/// The cached fields of a `ServiceDiscovery` custom resource (`nacos.io/v1`).
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct ServiceDiscovery {
    pub metadata: Metadata,
    pub spec: DiscoverySpec,
    pub status: DiscoveryStatus,
    /// Why the resource could not be parsed. Only its metadata and status are set then.
    #[serde(skip)]
    pub parse_error: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DiscoverySpec {
    /// The names of the selected Services. If empty, all Services of the namespace are selected.
    #[serde(deserialize_with = "null_as_default")]
    pub services: Vec<String>,
    pub sync_direct: String,
    pub nacos_server: NacosServer,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DiscoveryStatus {
    pub message: String,
    #[serde(deserialize_with = "null_as_default")]
    pub sync_statuses: BTreeMap<String, ServiceStatus>,
}

/// The status of one service, as `nacos-controller` writes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ServiceStatus {
    pub service_name: String,
    pub group_name: String,
    pub last_sync_time: Option<String>,
    pub ready: bool,
    pub message: String,
}

/// The nacre server and namespace that a custom resource targets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NacosServer {
    pub endpoint: String,
    pub server_addr: String,
    pub namespace: String,
}

/// The cached fields of a `DynamicConfiguration` custom resource (`nacos.io/v1`).
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct DynamicConfig {
    pub metadata: Metadata,
    pub spec: ConfigurationSpec,
    pub status: ConfigurationStatus,
    /// Why the resource could not be parsed. Only its metadata and status are set then.
    #[serde(skip)]
    pub parse_error: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ConfigurationSpec {
    pub strategy: SyncStrategy,
    pub nacos_server: NacosServer,
    #[serde(deserialize_with = "null_as_default")]
    pub object_refs: Vec<ObjectReference>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SyncStrategy {
    pub scope: String,
    pub sync_deletion: bool,
    pub conflict_policy: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct ObjectReference {
    pub kind: String,
    pub name: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ConfigurationStatus {
    pub phase: String,
    pub message: String,
    pub observed_generation: i64,
    #[serde(deserialize_with = "null_as_default")]
    pub sync_statuses: BTreeMap<String, Vec<SyncStatus>>,
    #[serde(deserialize_with = "null_as_default")]
    pub listen_configs: BTreeMap<String, Vec<String>>,
    pub nacos_server_status: NacosServer,
    pub sync_strategy_status: SyncStrategy,
}

/// The cached fields of a Kubernetes `ConfigMap` or `Secret` (`v1`).
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ConfigMapOrSecret {
    pub metadata: Metadata,
    /// The values by key; Base64-encoded in a Secret.
    #[serde(deserialize_with = "null_as_default")]
    pub data: BTreeMap<String, String>,
    /// A ConfigMap's binary values, Base64-encoded.
    #[serde(deserialize_with = "null_as_default")]
    pub binary_data: BTreeMap<String, String>,
    /// The type of a Secret.
    #[serde(rename = "type")]
    pub kind: String,
}

pub const SERVICE_NAME_LABEL: &str = "kubernetes.io/service-name";

/// Deserializes `null` as the default value; Go may serialize empty lists and maps as `null`.
fn null_as_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

pub fn decode_base64(encoded: &str) -> Option<String> {
    String::from_utf8(STANDARD.decode(encoded).ok()?).ok()
}

pub fn encode_base64(text: &str) -> String {
    STANDARD.encode(text)
}

pub fn is_base64(text: &str) -> bool {
    STANDARD.decode(text).is_ok()
}

/// Extracts the metadata and status of a custom resource with an invalid spec, so that one such
/// resource does not fail the whole list. Kubernetes accepts them if the CRD has no schema.
fn parse_without_spec<S: DeserializeOwned + Default>(
    resource: &Value,
) -> serde_json::Result<(Metadata, S)> {
    let status = S::deserialize(&resource["status"]).unwrap_or_default();
    Ok((Metadata::deserialize(&resource["metadata"])?, status))
}

fn error_message(error: &serde_json::Error) -> Option<String> {
    Some(format!("invalid resource: {error}"))
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Kind::Service => "Service",
            Kind::EndpointSlice => "EndpointSlice",
            Kind::ServiceDiscovery => "ServiceDiscovery",
            Kind::DynamicConfig => "DynamicConfiguration",
            Kind::ConfigMap => "ConfigMap",
            Kind::Secret => "Secret",
        }
    }

    pub fn api_resource(self) -> ApiResource {
        let custom = |plural| {
            let kind = GroupVersionKind::gvk("nacos.io", "v1", self.name());
            ApiResource::from_gvk_with_plural(&kind, plural)
        };
        match self {
            Kind::Service => ApiResource::erase::<core::v1::Service>(&()),
            Kind::EndpointSlice => ApiResource::erase::<discovery::v1::EndpointSlice>(&()),
            Kind::ServiceDiscovery => custom("servicediscoveries"),
            Kind::DynamicConfig => custom("dynamicconfigurations"),
            Kind::ConfigMap => ApiResource::erase::<core::v1::ConfigMap>(&()),
            Kind::Secret => ApiResource::erase::<core::v1::Secret>(&()),
        }
    }

    pub fn collection_path(self, namespace: Option<&str>) -> String {
        DynamicObject::url_path(&self.api_resource(), namespace)
    }

    pub fn parse(self, json: &Value) -> Result<Object, serde_json::Error> {
        Ok(match self {
            Kind::Service => Object::Service(Deserialize::deserialize(json)?),
            Kind::EndpointSlice => Object::EndpointSlice(Deserialize::deserialize(json)?),
            Kind::ServiceDiscovery => {
                Object::ServiceDiscovery(Deserialize::deserialize(json).or_else(|error| {
                    let (spec, parse_error) = (DiscoverySpec::default(), error_message(&error));
                    parse_without_spec(json).map(|(metadata, status)| ServiceDiscovery {
                        metadata,
                        spec,
                        status,
                        parse_error,
                    })
                })?)
            }
            Kind::DynamicConfig => Object::DynamicConfig(Box::new(
                Deserialize::deserialize(json).or_else(|error| {
                    let (spec, parse_error) = (ConfigurationSpec::default(), error_message(&error));
                    parse_without_spec(json).map(|(metadata, status)| DynamicConfig {
                        metadata,
                        spec,
                        status,
                        parse_error,
                    })
                })?,
            )),
            Kind::ConfigMap => Object::ConfigMap(Deserialize::deserialize(json)?),
            Kind::Secret => Object::Secret(Deserialize::deserialize(json)?),
        })
    }
}

impl Object {
    pub fn metadata(&self) -> &Metadata {
        match self {
            Object::Service(object) => &object.metadata,
            Object::EndpointSlice(object) => &object.metadata,
            Object::ServiceDiscovery(object) => &object.metadata,
            Object::DynamicConfig(object) => &object.metadata,
            Object::ConfigMap(object) | Object::Secret(object) => &object.metadata,
        }
    }

    pub fn kind(&self) -> Kind {
        match self {
            Object::Service(_) => Kind::Service,
            Object::EndpointSlice(_) => Kind::EndpointSlice,
            Object::ServiceDiscovery(_) => Kind::ServiceDiscovery,
            Object::DynamicConfig(_) => Kind::DynamicConfig,
            Object::ConfigMap(_) => Kind::ConfigMap,
            Object::Secret(_) => Kind::Secret,
        }
    }
}

impl Metadata {
    /// Returns `namespace/name`, which is unique among the Kubernetes objects of one kind.
    pub fn key(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }

    pub fn is_terminating(&self) -> bool {
        self.deletion_timestamp.is_some()
    }
}

impl EndpointSlice {
    pub fn service_key(&self) -> Option<String> {
        let name = self.metadata.labels.get(SERVICE_NAME_LABEL)?;
        Some(format!("{}/{name}", self.metadata.namespace))
    }
}

impl Endpoint {
    pub fn is_ready(&self) -> bool {
        self.conditions.ready.unwrap_or(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_objects_with_null_fields() {
        let slice = r#"{"metadata":{"name":"a-1","namespace":"n","labels":
            {"kubernetes.io/service-name":"a"},"annotations":null,"managedFields":[]},
            "addressType":"IPv4","endpoints":[{"addresses":["10.0.0.1"],"conditions":{}},
            {"addresses":["10.0.0.2"],"conditions":{"ready":false,"serving":null}}],
            "ports":[{"name":"","port":null,"protocol":"TCP"}]}"#;
        let read = |kind: Kind, text| kind.parse(&serde_json::from_str(text).unwrap());
        let Object::EndpointSlice(slice) = read(Kind::EndpointSlice, slice).unwrap() else {
            panic!("a slice")
        };
        assert_eq!(slice.service_key().as_deref(), Some("n/a"));
        let ready: Vec<_> = slice.endpoints.iter().map(Endpoint::is_ready).collect();
        assert_eq!(ready, [true, false]);
        let empty = r#"{"metadata":{"name":"a"},"endpoints":null,"ports":null}"#;
        assert!(read(Kind::EndpointSlice, empty).is_ok());
        assert!(read(Kind::Service, "7").is_err());
    }
}
