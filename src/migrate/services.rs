//! Service and instance operations on one server: listing, settings, registration, heartbeats.

use super::http::{HttpError, Method, Pair};
use super::provenance::{Hold, Override};
use super::side::{ApiVersion, Paths, Server, array, string};
use nacre_shards::naming::host::mirror::HOLD_KEY;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt;

/// The page size for listing services or instances.
const PAGE_ROWS: usize = 500;

const SERVICES: Paths<'_> =
    Paths { v1: "/v1/ns/catalog/services", v3: "/v3/admin/ns/service/list" };
const SERVICE_DETAIL: Paths<'_> =
    Paths { v1: "/v1/ns/catalog/service", v3: "/v3/admin/ns/service" };
const INSTANCES: Paths<'_> =
    Paths { v1: "/v1/ns/catalog/instances", v3: "/v3/admin/ns/instance/list" };
const SERVICE: Paths<'_> = Paths { v1: "/v1/ns/service", v3: "/v3/admin/ns/service" };
const CLUSTER: Paths<'_> = Paths { v1: "/v1/ns/cluster", v3: "/v3/admin/ns/cluster" };

/// The instance endpoint that Nacos' HTTP clients use.
const INSTANCE: Paths<'_> = Paths { v1: "/v1/ns/instance", v3: "/v3/client/ns/instance" };

/// Lists all instances of a service; available in Nacos 2.x since 2.3.
const CATALOG_V2: Paths<'_> = Paths { v1: "/v2/ns/catalog/instances", ..INSTANCES };

/// Services per page when their instances are included.
const DETAIL_PAGE_ROWS: usize = 100;

/// Response codes for a heartbeat of an unregistered instance.
const UNKNOWN_INSTANCE_CODES: [i64; 2] = [20_404, 21_003];

const V1_HEARTBEAT: &str = "/v1/ns/instance/beat";

pub type Metadata = BTreeMap<String, String>;

#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ServiceName {
    pub namespace: String,
    pub group: String,
    pub service: String,
}

impl ServiceName {
    /// The `group@@service` form that 1.x uses in a single parameter.
    pub fn grouped_name(&self) -> String {
        format!("{}@@{}", self.group, self.service)
    }
}

impl fmt::Display for ServiceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.namespace, self.grouped_name())
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Instance {
    pub ip: String,
    pub port: u64,
    pub cluster: String,
    pub weight: f64,
    pub healthy: bool,
    pub enabled: bool,
    pub ephemeral: bool,
    pub metadata: Metadata,
    /// True for an unhealthy persistent instance whose cluster has no health check. Only
    /// [`Server::get_service`] and [`Server::get_persistent_instance`] set it.
    #[serde(skip)]
    pub is_marked_down: bool,
    /// The operator's override. Empty unless it was read from a server that reports overrides.
    #[serde(skip)]
    pub overridden: Override,
    /// The bridge's [`Hold`] that disables this address. Its marker is removed from `metadata`.
    #[serde(skip)]
    pub hold: Option<Hold>,
    /// On Nacos 1.x, the time at which a persistent instance was registered.
    #[serde(skip)]
    pub last_beat: Option<u64>,
}

/// Identifies an instance within a service: IP, port and cluster.
pub type InstanceKey = (String, u64, String);

impl Instance {
    fn from_json(value: &Value) -> Self {
        let cluster = string(value, &["clusterName"]);
        let mut metadata = parse_metadata(&value["metadata"]);
        Self {
            ip: string(value, &["ip"]),
            port: value["port"].as_u64().unwrap_or(0),
            cluster: if cluster.is_empty() { "DEFAULT".to_owned() } else { cluster },
            weight: value["weight"].as_f64().unwrap_or(1.0),
            healthy: value["healthy"].as_bool().unwrap_or(true),
            enabled: value["enabled"].as_bool().unwrap_or(true),
            ephemeral: value["ephemeral"].as_bool().unwrap_or(true),
            hold: metadata.remove(HOLD_KEY).map(|it| Hold::from_value(&it)),
            metadata,
            last_beat: value["lastBeat"].as_u64(),
            ..Self::default()
        }
    }

    pub fn key(&self) -> InstanceKey {
        (self.ip.clone(), self.port, self.cluster.clone())
    }

    /// Compares the migrated values, except probed health: each server runs its own probes.
    pub fn has_same_values(&self, other: &Self) -> bool {
        (self.weight, self.enabled, &self.metadata, self.is_marked_down)
            == (other.weight, other.enabled, &other.metadata, other.is_marked_down)
    }

    /// Whether a [`Hold`] set by the bridge disables the instance, with no operator override.
    pub fn is_disabled_by_hold(&self) -> bool {
        self.hold.is_some() && !self.enabled && self.overridden.enabled.is_none()
    }

    /// Whether an operator may have set `enabled` or `weight`: true if either is not the default.
    pub fn may_be_overridden(&self) -> bool {
        !self.enabled || self.weight != 1.0
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct Cluster {
    pub name: String,
    pub checker: Value,
    pub check_port: u64,
    pub use_instance_port: bool,
    pub metadata: Metadata,
}

impl Cluster {
    pub fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            checker: json!({ "type": "TCP" }),
            check_port: DEFAULT_CHECK_PORT,
            use_instance_port: true,
            metadata: Metadata::new(),
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct Service {
    pub name: ServiceName,
    pub protect_threshold: f64,
    pub metadata: Metadata,
    pub selector: Value,
    pub clusters: Vec<Cluster>,
    pub instances: Vec<Instance>,
}

impl Service {
    pub fn cluster(&self, name: &str) -> Cluster {
        let found = self.clusters.iter().find(|cluster| cluster.name == name);
        found.cloned().unwrap_or_else(|| Cluster::new(name))
    }

    /// Whether two services have equal service-level settings. Cluster settings are not compared.
    pub fn has_same_settings(&self, other: &Self) -> bool {
        (self.protect_threshold, &self.metadata, &self.selector)
            == (other.protect_threshold, &other.metadata, &other.selector)
    }

    /// Sets [`Instance::is_marked_down`] according to the health check of the instance's cluster.
    fn with_marked_down_flag(&self, instance: Instance) -> Instance {
        let is_down = !instance.ephemeral && !instance.healthy;
        let is_marked_down = is_down && self.cluster(&instance.cluster).checker["type"] == "NONE";
        Instance { is_marked_down, ..instance }
    }

    pub fn has_settings(&self) -> bool {
        let is_set = |cluster: &Cluster| *cluster != Cluster::new(&cluster.name);
        self.protect_threshold != 0.0
            || !self.metadata.is_empty()
            || !self.selector.is_null()
            || self.clusters.iter().any(is_set)
    }
}

const DEFAULT_CHECK_PORT: u64 = 80;

fn parse_metadata(value: &Value) -> Metadata {
    let pair = |(key, value): (&String, &Value)| {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        (key.clone(), value)
    };
    value.as_object().into_iter().flatten().map(pair).collect()
}

/// Removes the JSON members that vary between Nacos versions: empty ones and `contextType`.
fn strip_version_specific(value: &Value) -> Value {
    let Value::Object(members) = value else { return Value::Null };
    let is_set = |value: &Value| !value.is_null() && value != "" && *value != json!({});
    let kept = members.iter().filter(|(key, value)| is_set(value) && *key != "contextType");
    let kept: serde_json::Map<_, _> = kept.map(|(k, v)| (k.clone(), v.clone())).collect();
    Value::Object(kept)
}

impl Server {
    pub fn list_services(&self, namespace: &str) -> Result<Vec<ServiceName>, HttpError> {
        let mut names = Vec::new();
        let size = PAGE_ROWS.to_string();
        for number in 1.. {
            let number = number.to_string();
            let pairs = [("namespaceId", namespace), ("pageNo", &*number), ("pageSize", &*size)];
            let page = self.get_if_ready(SERVICES, &pairs)?;
            let found = array(&page, &["serviceList", "pageItems"]);
            names.extend(found.iter().map(|value| ServiceName {
                namespace: namespace.to_owned(),
                group: string(value, &["groupName"]),
                service: string(value, &["name", "serviceName"]),
            }));
            let total = page["count"].as_u64().or(page["totalCount"].as_u64()).unwrap_or(0);
            if found.is_empty() || names.len() as u64 >= total {
                break;
            }
        }
        Ok(names)
    }

    pub(crate) fn service_params<'a>(
        &self,
        name: &'a ServiceName,
        grouped: &'a str,
    ) -> Vec<Pair<'a>> {
        match self.generation {
            ApiVersion::V1 => vec![("namespaceId", &name.namespace), ("serviceName", grouped)],
            ApiVersion::V3 => vec![
                ("namespaceId", &name.namespace),
                ("groupName", &name.group),
                ("serviceName", &name.service),
            ],
        }
    }

    pub fn get_service(&self, name: &ServiceName) -> Result<Option<Service>, HttpError> {
        // On nacre, read the instances from the service detail: below the protection threshold, the
        // instance list reports all of them as healthy.
        let is_inline = self.is_nacre() && self.generation == ApiVersion::V3;
        let Some(mut service) = self.service_detail(name, is_inline)? else { return Ok(None) };
        let mut listed = std::mem::take(&mut service.instances);
        for cluster in service.clusters.iter().filter(|_| !is_inline) {
            listed.extend(self.list_instances(name, Some(&cluster.name))?);
        }
        let instances = listed.into_iter().map(|it| service.with_marked_down_flag(it)).collect();
        Ok(Some(Service { instances, ..service }))
    }

    pub fn get_service_settings(&self, name: &ServiceName) -> Result<Option<Service>, HttpError> {
        self.service_detail(name, false)
    }

    fn service_detail(
        &self,
        name: &ServiceName,
        with_instances: bool,
    ) -> Result<Option<Service>, HttpError> {
        let grouped = name.grouped_name();
        let mut pairs = self.service_params(name, &grouped);
        pairs.extend(with_instances.then_some(("withInstances", "true")));
        let value = match self.get_if_ready(SERVICE_DETAIL, &pairs) {
            Err(error) if is_not_found(&error) => return Ok(None),
            value => value?,
        };
        let settings = if value["service"].is_object() { &value["service"] } else { &value };
        let listed = value["clusters"].as_array().into_iter().flatten();
        let mapped = value["clusterMap"].as_object().into_iter().flat_map(|map| map.values());
        let hosts = mapped.clone().filter(|_| with_instances).flat_map(|it| array(it, &["hosts"]));
        let instances = hosts.map(Instance::from_json).collect();
        let clusters: Vec<Cluster> = listed.chain(mapped).map(parse_cluster).collect();
        let selector = strip_version_specific(&settings["selector"]);
        Ok(Some(Service {
            name: name.clone(),
            protect_threshold: settings["protectThreshold"].as_f64().unwrap_or(0.0),
            metadata: parse_metadata(&settings["metadata"]),
            selector: if selector["type"] == "label" { selector } else { Value::Null },
            clusters,
            instances,
        }))
    }

    /// Lists all instances of one cluster or of the whole service, including disabled ones.
    fn list_instances(
        &self,
        name: &ServiceName,
        cluster: Option<&str>,
    ) -> Result<Vec<Instance>, HttpError> {
        let grouped = name.grouped_name();
        let (mut found, size) = (Vec::new(), PAGE_ROWS.to_string());
        for number in 1.. {
            let number = number.to_string();
            let mut pairs = self.service_params(name, &grouped);
            pairs.extend([("pageNo", &*number), ("pageSize", &*size)]);
            pairs.extend(cluster.map(|cluster| ("clusterName", cluster)));
            let page = match self.get_if_ready(cluster.map_or(CATALOG_V2, |_| INSTANCES), &pairs) {
                Err(error) if is_not_found(&error) => break,
                page => page?,
            };
            // 3.x returns an unpaged list here.
            let is_unpaged = page.is_array();
            let rows =
                page.as_array().map_or_else(|| array(&page, &["list", "instances"]), Vec::as_slice);
            found.extend(rows.iter().map(Instance::from_json));
            let total = page["count"].as_u64().unwrap_or(0);
            if is_unpaged || rows.is_empty() || found.len() as u64 >= total {
                break;
            }
        }
        Ok(found)
    }

    pub fn set_service(&self, service: &Service, exists: bool) -> Result<(), HttpError> {
        let grouped = service.name.grouped_name();
        let (threshold, metadata) =
            (service.protect_threshold.to_string(), json!(service.metadata).to_string());
        let selector = service.selector.to_string();
        let is_ephemeral = service.instances.iter().all(|instance| instance.ephemeral);
        let mut pairs = self.service_params(&service.name, &grouped);
        pairs.extend([("protectThreshold", &*threshold), ("metadata", &*metadata)]);
        pairs.push(("ephemeral", if is_ephemeral { "true" } else { "false" }));
        if !service.selector.is_null() {
            pairs.push(("selector", &selector));
        }
        let method = if exists { Method::Put } else { Method::Post };
        self.http.call_raw(method, SERVICE.select(self.generation), &pairs, &[]).map(drop)
    }

    pub fn set_cluster(&self, name: &ServiceName, cluster: &Cluster) -> Result<(), HttpError> {
        let grouped = name.grouped_name();
        let (port, checker) = (cluster.check_port.to_string(), cluster.checker.to_string());
        let metadata = json!(cluster.metadata).to_string();
        let mut pairs = self.service_params(name, &grouped);
        pairs.extend([
            ("clusterName", &*cluster.name),
            ("checkPort", &*port),
            ("useInstancePort4Check", if cluster.use_instance_port { "true" } else { "false" }),
            ("healthChecker", &*checker),
            ("metadata", &*metadata),
        ]);
        self.http.call_raw(Method::Put, CLUSTER.select(self.generation), &pairs, &[]).map(drop)
    }

    /// The instances of a service, including disabled ones.
    pub fn get_instances(&self, name: &ServiceName) -> Result<Vec<Instance>, HttpError> {
        let minor = self.version.strip_prefix("2.").and_then(|rest| rest.split('.').next());
        if minor.and_then(|minor| minor.parse::<u32>().ok()) >= Some(3) {
            return self.list_instances(name, None);
        }
        Ok(self.get_service(name)?.map(|service| service.instances).unwrap_or_default())
    }

    /// Lists the instances of all services of a namespace in bulk, which requires a 3.x server. If
    /// a service is added or removed during paging, another service may be skipped.
    pub fn list_namespace_instances(
        &self,
        namespace: &str,
    ) -> Result<Vec<(ServiceName, Vec<Instance>)>, HttpError> {
        let (mut services, size) = (Vec::new(), DETAIL_PAGE_ROWS.to_string());
        for number in 1.. {
            let number = number.to_string();
            let pairs = [("namespaceId", namespace), ("withInstances", "true")];
            let pairs = [&pairs[..], &[("pageNo", &*number), ("pageSize", &*size)]].concat();
            let page = self.get_if_ready(SERVICES, &pairs)?;
            let found = array(&page, &["pageItems"]);
            services.extend(found.iter().map(|value| {
                let clusters = value["clusterMap"].as_object();
                let clusters = clusters.into_iter().flat_map(|map| map.values());
                let hosts = clusters.flat_map(|cluster| array(cluster, &["hosts"]));
                let name = ServiceName {
                    namespace: namespace.to_owned(),
                    group: string(value, &["groupName"]),
                    service: string(value, &["serviceName", "name"]),
                };
                (name, hosts.map(Instance::from_json).collect())
            }));
            let total = page["totalCount"].as_u64().unwrap_or(0);
            if found.is_empty() || services.len() as u64 >= total {
                break;
            }
        }
        Ok(services)
    }

    /// Registers an instance, replacing an existing one.
    pub fn register(&self, name: &ServiceName, instance: &Instance) -> Result<(), HttpError> {
        let flag = |flag: bool| if flag { "true" } else { "false" };
        let (grouped, port) = (name.grouped_name(), instance.port.to_string());
        let (weight, metadata) =
            (instance.weight.to_string(), json!(instance.metadata).to_string());
        let mut pairs = self.service_params(name, &grouped);
        pairs.extend([
            ("ip", &*instance.ip),
            ("port", &*port),
            ("clusterName", &*instance.cluster),
            ("weight", &*weight),
            ("healthy", flag(instance.healthy)),
            ("enabled", flag(instance.enabled)),
            ("ephemeral", flag(instance.ephemeral)),
            ("metadata", &*metadata),
        ]);
        self.send_instance_request(Method::Post, &pairs)
    }

    /// Creates a mirror (a copy of an ephemeral instance) with a heartbeat, which registers it only
    /// if its address is free. Returns false if the mirror is unhealthy or disabled, which a
    /// heartbeat cannot express, or if the server lacks the route, as Nacos 3.2 does.
    pub fn create_mirror(&self, name: &ServiceName, mirror: &Instance) -> Result<bool, HttpError> {
        if !mirror.healthy || !mirror.enabled {
            return Ok(false);
        }
        let (grouped, port, key) = (name.grouped_name(), mirror.port.to_string(), mirror.key());
        let beat = json!({
            "serviceName": grouped, "ip": mirror.ip, "port": mirror.port, "ephemeral": true,
            "cluster": mirror.cluster, "weight": mirror.weight, "metadata": mirror.metadata,
        })
        .to_string();
        let mut pairs = self.instance_params(name, &grouped, &key, &port, true);
        pairs.push(("beat", &beat));
        Ok(self.v1_heartbeat(&pairs)?.is_some())
    }

    /// Sends a heartbeat and returns the heartbeat interval of the HTTP instance at `key`. `None`
    /// if it is unregistered or no interval is reported. Unlike instance lists, this never lags.
    pub fn query_heartbeat_interval(
        &self,
        name: &ServiceName,
        key: &InstanceKey,
    ) -> Result<Option<u64>, HttpError> {
        let (grouped, port) = (name.grouped_name(), key.1.to_string());
        let response =
            self.v1_heartbeat(&self.instance_params(name, &grouped, key, &port, true))?;
        let is_known = |it: &Value| !UNKNOWN_INSTANCE_CODES.iter().any(|code| it["code"] == *code);
        Ok(response.filter(is_known).and_then(|it| it["clientBeatInterval"].as_u64()))
    }

    /// Sends a v1 heartbeat. Returns `None` if the server lacks the route.
    fn v1_heartbeat(&self, pairs: &[Pair<'_>]) -> Result<Option<Value>, HttpError> {
        match self.http.json(Method::Put, V1_HEARTBEAT, pairs, &[]) {
            Err(error) if matches!(error.status, 404 | 410 | 501) => Ok(None),
            result => result.map(Some),
        }
    }

    pub fn deregister(&self, name: &ServiceName, key: &InstanceKey) -> Result<(), HttpError> {
        let (grouped, port) = (name.grouped_name(), key.1.to_string());
        let pairs = self.instance_params(name, &grouped, key, &port, false);
        self.send_instance_request(Method::Delete, &pairs)
    }

    /// Deregisters an instance only if it is a mirror (the bridge's copy). A server without
    /// [`Server::has_conditional_mirrors`] would also remove a real HTTP client at that address.
    pub fn remove_mirror(&self, name: &ServiceName, key: &InstanceKey) -> Result<(), HttpError> {
        let (grouped, port) = (name.grouped_name(), key.1.to_string());
        let mut pairs = self.instance_params(name, &grouped, key, &port, true);
        pairs.push(("mirrorOnly", "true"));
        self.send_instance_request(Method::Delete, &pairs)
    }

    pub fn get_persistent_instance(
        &self,
        name: &ServiceName,
        key: &InstanceKey,
    ) -> Result<Option<Instance>, HttpError> {
        let found =
            self.get_instances(name)?.into_iter().find(|it| !it.ephemeral && it.key() == *key);
        let Some(instance) = found else { return Ok(None) };
        let service = if instance.healthy { None } else { self.get_service_settings(name)? };
        Ok(Some(match service {
            Some(service) => service.with_marked_down_flag(instance),
            None => instance,
        }))
    }

    fn send_instance_request(&self, method: Method, pairs: &[Pair<'_>]) -> Result<(), HttpError> {
        let path = INSTANCE.select(self.generation);
        match self.generation {
            // The v1 response is the plain text `ok`, not JSON.
            ApiVersion::V1 => self.http.call_raw(method, path, pairs, &[]).map(drop),
            ApiVersion::V3 => self.http.json(method, path, pairs, &[]).map(drop),
        }
    }

    /// Sends a heartbeat. Returns whether the server knows the instance: a restarted server may
    /// still list it without tracking its heartbeats.
    pub fn send_heartbeat(&self, name: &ServiceName, key: &InstanceKey) -> Result<bool, HttpError> {
        let (grouped, port) = (name.grouped_name(), key.1.to_string());
        let mut pairs = self.instance_params(name, &grouped, key, &port, true);
        let response = match self.generation {
            ApiVersion::V1 => self.http.json(Method::Put, V1_HEARTBEAT, &pairs, &[]),
            ApiVersion::V3 => {
                pairs.push(("heartBeat", "true"));
                self.http.json(Method::Post, INSTANCE.v3, &pairs, &[])
            }
        };
        let code = match response {
            Ok(response) => response["code"].as_i64().unwrap_or(0),
            Err(error) if UNKNOWN_INSTANCE_CODES.contains(&error.code) => error.code,
            Err(error) => return Err(error),
        };
        Ok(!UNKNOWN_INSTANCE_CODES.contains(&code))
    }

    pub(crate) fn instance_params<'a>(
        &self,
        name: &'a ServiceName,
        grouped: &'a str,
        key: &'a InstanceKey,
        port: &'a str,
        ephemeral: bool,
    ) -> Vec<Pair<'a>> {
        let mut pairs = self.service_params(name, grouped);
        pairs.extend([("ip", &*key.0), ("port", port), ("clusterName", &*key.2)]);
        pairs.push(("ephemeral", if ephemeral { "true" } else { "false" }));
        pairs
    }
}

/// True for a missing service or cluster, but not for "user not found", which is a failed login.
fn is_not_found(error: &HttpError) -> bool {
    error.is_not_found() || error.text.contains("not found") && !matches!(error.status, 401 | 403)
}

fn parse_cluster(value: &Value) -> Cluster {
    let port = value["healthyCheckPort"].as_u64().or(value["defaultCheckPort"].as_u64());
    let flags = ["useInstancePortForCheck", "useIpPort4Check", "useIPPort4Check"];
    let use_instance_port = flags.iter().find_map(|name| value[*name].as_bool());
    let mut checker = strip_version_specific(&value["healthChecker"]);
    if checker["type"].is_null() {
        checker = json!({ "type": "TCP" });
    }
    Cluster {
        name: string(value, &["clusterName", "name"]),
        checker,
        check_port: port.unwrap_or(DEFAULT_CHECK_PORT),
        use_instance_port: use_instance_port.unwrap_or(true),
        metadata: parse_metadata(&value["metadata"]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_login_is_not_treated_as_missing_service() {
        let error = HttpError::new;
        assert!(is_not_found(&error(500, "caused: service G@@s is not found!;")));
        assert!(!is_not_found(&error(403, "user not found!")));
    }

    #[test]
    fn v1_and_v3_cluster_json_parse_to_the_same_cluster() {
        let first = json!({"name": "A", "healthChecker": {"type": "HTTP", "path": "/up",
            "headers": ""}, "defaultCheckPort": 81, "useIpPort4Check": false, "metadata": {}});
        let third = json!({"clusterName": "A", "healthChecker": {"type": "HTTP", "path": "/up"},
            "healthyCheckPort": 81, "useInstancePortForCheck": false, "metadata": null});
        assert_eq!(parse_cluster(&first), parse_cluster(&third));
        assert_eq!(parse_cluster(&json!({"name": "A"})).checker, json!({"type": "TCP"}));
    }
}
