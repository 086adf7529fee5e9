//! A Kubernetes namespace for each test, kubeconfig files, and queries of a node.

use crate::kubernetes::api_server::{ApiServer, NACRE_TOKEN};
use nacre_testkit::http::{get_json, get_text, metric, send_ok};
use nacre_testkit::server::{Directory, Server, setting_args};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// API version, kind and plural name.
pub type ResourceKind = [&'static str; 3];

pub const SERVICES: ResourceKind = ["v1", "Service", "services"];
pub const SLICES: ResourceKind = ["discovery.k8s.io/v1", "EndpointSlice", "endpointslices"];
pub const CONFIG_MAPS: ResourceKind = ["v1", "ConfigMap", "configmaps"];
pub const SECRETS: ResourceKind = ["v1", "Secret", "secrets"];
pub const DISCOVERIES: ResourceKind = ["nacos.io/v1", "ServiceDiscovery", "servicediscoveries"];
pub const CONFIGURATIONS: ResourceKind =
    ["nacos.io/v1", "DynamicConfiguration", "dynamicconfigurations"];

/// Waits for a condition. It polls less often than `wait::until`, to reduce API server load.
#[track_caller]
pub fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let started = Instant::now();
    while !holds() {
        assert!(started.elapsed() < nacre_testkit::wait::WAIT, "never: {what}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// A namespace of the shared API server, and a kubeconfig.
pub struct Namespace {
    pub api: &'static ApiServer,
    pub name: String,
    pub directory: Directory,
}

impl Namespace {
    /// Returns `None` if the test must be skipped; see [`ApiServer::shared`].
    pub fn create() -> Option<Self> {
        static NEXT_ID: AtomicU32 = AtomicU32::new(0);
        let (api, number) = (ApiServer::shared()?, NEXT_ID.fetch_add(1, Ordering::Relaxed));
        let name = format!("test-{number}");
        api.create("/api/v1/namespaces", &json!({"metadata": {"name": name}}));
        let namespace = Self { api, name, directory: Directory::new("kubeconfig") };
        namespace.write_kubeconfig(json!({}), &json!({"token": NACRE_TOKEN}));
        Some(namespace)
    }

    /// Replaces the kubeconfig. The server defaults to the API server.
    pub fn write_kubeconfig(&self, mut cluster: Value, user: &Value) {
        if cluster["server"].is_null() {
            cluster["server"] = json!(format!("https://127.0.0.1:{}", self.api.port));
        }
        cluster["certificate-authority"] = json!(self.api.ca_file());
        let text = json!({
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "k", "user": "u"}}],
            "clusters": [{"name": "k", "cluster": cluster}],
            "users": [{"name": "u", "user": user}],
        });
        let [new, config] = ["new", "config"].map(|name| self.directory.path().join(name));
        std::fs::write(&new, text.to_string()).expect("write the kubeconfig");
        std::fs::rename(new, config).expect("replace the kubeconfig");
    }

    /// Prefixes the settings with `nacre.kubernetes.` and replaces `NS` with this namespace's name.
    pub fn settings(&self, settings: &[&str]) -> Vec<String> {
        let config = format!("config={}", self.directory.path().join("config").display());
        let all = settings.iter().map(|setting| setting.replace("NS", &self.name)).chain([config]);
        all.map(|setting| format!("nacre.kubernetes.{setting}")).collect()
    }

    pub fn start_node(&self, settings: &[&str]) -> Server {
        self.start_node_with(settings, &[])
    }

    pub fn start_node_with(&self, settings: &[&str], environment: &[(&str, &str)]) -> Server {
        let settings = self.settings(settings);
        Server::start_in(Directory::new("server"), &setting_args(&settings), environment)
    }

    fn resource_path(&self, [version, _, plural]: ResourceKind) -> String {
        let root = if version == "v1" { "api" } else { "apis" };
        format!("/{root}/{version}/namespaces/{}/{plural}", self.name)
    }

    pub fn add(&self, kind: ResourceKind, name: &str, mut object: Value) {
        (object["apiVersion"], object["kind"]) = (json!(kind[0]), json!(kind[1]));
        object["metadata"]["name"] = json!(name);
        self.api.create(&self.resource_path(kind), &object);
    }

    pub fn patch(&self, kind: ResourceKind, name: &str, patch: &Value) {
        let path = format!("{}/{name}", self.resource_path(kind));
        let (status, body) = self.api.request("PATCH", &path, Some(patch));
        assert_eq!(status, 200, "{path}: {body}");
    }

    pub fn delete(&self, kind: ResourceKind, name: &str) {
        let (status, body) =
            self.api.request("DELETE", &format!("{}/{name}", self.resource_path(kind)), None);
        assert_eq!(status, 200, "{name}: {body}");
    }

    /// Fetches a Kubernetes object; returns `Null` if it does not exist.
    pub fn get(&self, kind: ResourceKind, name: &str) -> Value {
        match self.api.request("GET", &format!("{}/{name}", self.resource_path(kind)), None) {
            (200, object) => object,
            (404, _) => Value::Null,
            (status, body) => panic!("{name}: {status} {body}"),
        }
    }

    pub fn list(&self, kind: ResourceKind) -> Vec<Value> {
        let (status, list) = self.api.request("GET", &self.resource_path(kind), None);
        assert_eq!(status, 200, "{list}");
        list["items"].as_array().cloned().unwrap_or_default()
    }

    pub fn add_service(&self, name: &str, addresses: &[&str]) {
        self.add(SERVICES, name, service_manifest());
        self.add(SLICES, &format!("{name}-1"), slice_manifest(name, addresses));
    }

    pub fn set_endpoints(&self, name: &str, addresses: &[&str]) {
        self.patch(SLICES, &format!("{name}-1"), &slice_manifest(name, addresses));
    }

    pub fn has_problem(&self, node: &Server, name: &str, reason: &str) -> bool {
        let metrics = get_text(node.http_port(), "/nacos/actuator/prometheus").unwrap_or_default();
        let labels = format!("object=\"{}/{name}\",reason=\"{reason}\"}} 1", self.name);
        let is_problem = |line: &str| line.starts_with("nacre_kubernetes_object_problem{");
        metrics.lines().any(|line| is_problem(line) && line.ends_with(&labels))
    }
}

pub fn nacre_status(node: &Server) -> Result<String, String> {
    node.run_command(&["status"]).into_result()
}

#[track_caller]
pub fn wait_for_alert(node: &Server, text: &str) {
    until(text, || nacre_status(node).is_err_and(|output| output.contains(text)));
}

#[track_caller]
pub fn wait_for_log(node: &Server, text: &str) {
    until(text, || node.log_tail().contains(text));
}

pub fn request_ok(node: &Server, method: &str, target: &str) {
    send_ok(node, method, &format!("/nacos/v1/{target}"));
}

pub fn service_manifest() -> Value {
    json!({"metadata": {"labels": {"app": "shop"}}, "spec": {"ports": [{"port": 80}]}})
}

/// An EndpointSlice with port 8080. Endpoints whose address ends with `!` are not ready.
pub fn slice_manifest(service: &str, addresses: &[&str]) -> Value {
    let endpoint = |text: &&str| {
        let address = text.trim_end_matches('!');
        json!({"addresses": [address], "conditions": {"ready": address == *text}})
    };
    json!({
        "metadata": {"labels": {"kubernetes.io/service-name": service}},
        "addressType": "IPv4",
        "endpoints": addresses.iter().map(endpoint).collect::<Vec<_>>(),
        "ports": [{"name": "", "port": 8080}],
    })
}

/// The instance list of a service in the group `KUBERNETES`, as clients receive it.
pub fn instance_list(port: u16, namespace: &str, service: &str) -> Value {
    instance_list_in(port, [namespace, "KUBERNETES", service])
}

pub fn instance_list_in(port: u16, [namespace, group, service]: [&str; 3]) -> Value {
    let path = format!(
        "/nacos/v1/ns/instance/list?namespaceId={namespace}&groupName={group}&serviceName={service}"
    );
    get_json(port, &path)
}

/// The sorted healthy instances, as `ip:port`, of a service in the group `KUBERNETES`.
pub fn healthy_addresses(port: u16, namespace: &str, service: &str) -> Vec<String> {
    healthy_addresses_in(port, [namespace, "KUBERNETES", service])
}

/// The sorted healthy instances, as `ip:port`, of a service given by namespace, group and name.
pub fn healthy_addresses_in(port: u16, name: [&str; 3]) -> Vec<String> {
    let list = instance_list_in(port, name);
    let hosts = list["hosts"].as_array().map_or(&[][..], Vec::as_slice);
    let healthy = hosts.iter().filter(|host| host["healthy"] == true);
    let mut all: Vec<_> = healthy
        .map(|host| format!("{}:{}", host["ip"].as_str().unwrap_or("?"), host["port"]))
        .collect();
    all.sort();
    all
}

/// Reads a counter metric; 0 if it is absent. `name` includes the labels.
pub fn counter_value(port: u16, name: &str) -> u64 {
    metric(port, name).unwrap_or_default() as u64
}
