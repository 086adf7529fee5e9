//! A real kube-apiserver with etcd, shared by all tests of the process.

use nacre_testkit::http::{Client, Error};
use nacre_testkit::prepared::prepare;
use nacre_testkit::server::{Directory, free_port};
use nacre_testkit::skip::skipped;
use nacre_testkit::tool::run_ok;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// Bearer tokens of the administrator and of `nacre`, which has the documented permissions.
pub const ADMIN_TOKEN: &str = "admin-token";
pub const NACRE_TOKEN: &str = "nacre-token";

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/kubernetes");
const START_TIMEOUT: Duration = Duration::from_secs(300);

pub struct ApiServer {
    pub port: u16,
    etcd_port: u16,
    binaries: PathBuf,
    directory: Directory,
    client: OnceLock<Client>,
    /// A supervisor that stops the servers when its stdin closes, i.e. when this process exits.
    _supervisor: Child,
}

impl ApiServer {
    /// Starts the shared API server on first use. Skips the test (`None`) if it is unavailable.
    pub fn shared() -> Option<&'static Self> {
        static SHARED: OnceLock<Result<ApiServer, String>> = OnceLock::new();
        SHARED
            .get_or_init(|| prepare("kubernetes", &[]).map(|path| Self::start(path.trim().into())))
            .as_ref()
            .inspect_err(|reason| skipped(reason))
            .ok()
    }

    fn start(binaries: PathBuf) -> Self {
        let directory = Directory::new("kube-apiserver");
        nacre_testkit::failure::share(directory.path());
        let key = rcgen::KeyPair::generate().expect("a signing key");
        let tokens = format!("{ADMIN_TOKEN},admin,1,system:masters\n{NACRE_TOKEN},nacre,2\n");
        let (private, public) = (key.serialize_pem(), key.public_key_pem());
        for (name, text) in [("tokens", tokens), ("signing.key", private), ("signing.pub", public)]
        {
            fs::write(directory.path().join(name), text).expect("write a file");
        }
        let ports = [free_port(), free_port(), free_port()];
        let log = File::create(directory.path().join("log")).expect("create the log");
        let supervisor = Command::new(format!("{SCRIPTS}/control-plane"))
            .args([&binaries, directory.path()])
            .args(ports.map(|port| port.to_string()))
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn();
        let server = Self {
            port: ports[0],
            etcd_port: ports[1],
            binaries,
            directory,
            client: OnceLock::new(),
            _supervisor: supervisor.expect("start the control plane"),
        };
        server.wait_until_served("/readyz");
        server.create_crds();
        server.grant_permissions();
        server
    }

    fn wait_until_served(&self, path: &str) {
        let started = Instant::now();
        // Wait for the port first: the certificate file is complete only once the port is open.
        let is_open = || std::net::TcpStream::connect(("127.0.0.1", self.port)).is_ok();
        while !(is_open() && self.send("GET", path, None).is_ok_and(|(status, _)| status == 200)) {
            let log = || fs::read_to_string(self.directory.path().join("log")).unwrap_or_default();
            assert!(started.elapsed() < START_TIMEOUT, "{path} is not served:\n{}", log());
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// Creates the CRDs. Like those of `nacos-controller`, they drop unknown status fields.
    fn create_crds(&self) {
        let any = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
        let (text, list) =
            (json!({"type": "string"}), |items| json!({"type": "array", "items": items}));
        let object = |properties| json!({"type": "object", "properties": properties});
        let map = |values| json!({"type": "object", "additionalProperties": values});
        let key = object(json!({
            "dataId": text, "lastSyncFrom": text, "md5": text, "message": text,
            "lastSyncTime": {"type": "string", "format": "date-time"}, "ready": {"type": "boolean"},
        }));
        let status = object(json!({
            "phase": text, "message": text, "observedGeneration": {"type": "integer"},
            "listenConfigs": map(list(text.clone())), "syncStatuses": map(list(key)),
            "nacosServerStatus": any, "syncStrategyStatus": any,
        }));
        for (kind, plural, status) in [
            ("DynamicConfiguration", "dynamicconfigurations", &status),
            ("ServiceDiscovery", "servicediscoveries", &any),
        ] {
            let version = json!({
                "name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": object(json!({"spec": any, "status": status}))},
            });
            let spec = json!({
                "group": "nacos.io", "scope": "Namespaced", "versions": [version],
                "names": {"kind": kind, "plural": plural},
            });
            let definition =
                json!({"metadata": {"name": format!("{plural}.nacos.io")}, "spec": spec});
            self.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &definition);
            self.wait_until_served(&format!("/apis/nacos.io/v1/{plural}"));
        }
    }

    fn grant_permissions(&self) {
        const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";
        let rule = |group: &str, resources: &str, verbs: &str| {
            let [resources, verbs] = [resources, verbs].map(|all| Vec::from_iter(all.split(' ')));
            json!({"apiGroups": [group], "resources": resources, "verbs": verbs})
        };
        let rules = [
            rule("", "services", "get list watch create update delete"),
            rule("discovery.k8s.io", "endpointslices", "get list watch create update delete"),
            rule("", "configmaps secrets", "get list watch create update"),
            rule("nacos.io", "dynamicconfigurations servicediscoveries", "get list watch update"),
            rule("nacos.io", "dynamicconfigurations/status servicediscoveries/status", "update"),
        ];
        let metadata = json!({"name": "nacre"});
        self.create(
            &format!("{RBAC}/clusterroles"),
            &json!({"metadata": metadata, "rules": rules}),
        );
        let binding = json!({
            "metadata": metadata,
            "roleRef": {"kind": "ClusterRole", "name": "nacre"},
            "subjects": [{"kind": "User", "name": "nacre"}],
        });
        self.create(&format!("{RBAC}/clusterrolebindings"), &binding);
    }

    /// The server's self-signed certificate, for 127.0.0.1 and `kubernetes.default`.
    pub fn ca_file(&self) -> PathBuf {
        self.directory.path().join("certs/apiserver.crt")
    }

    /// Sends a request as the administrator, and returns the status and the body.
    pub fn request(&self, method: &str, path: &str, body: Option<&Value>) -> (u16, Value) {
        self.send(method, path, body).unwrap_or_else(|error| panic!("{method} {path}: {error}"))
    }

    fn send(&self, method: &str, path: &str, body: Option<&Value>) -> Result<(u16, Value), Error> {
        let format = if method == "PATCH" { "merge-patch+json" } else { "json" };
        let client = self.client.get_or_init(|| Client::with_tls(self.port, &self.ca_file()));
        let response = client
            .request(method, path)
            .header("Authorization", &format!("Bearer {ADMIN_TOKEN}"))
            .header("Content-Type", &format!("application/{format}"))
            .body(body.map(Value::to_string).unwrap_or_default())
            .try_send()?;
        Ok((response.status, serde_json::from_slice(&response.body).unwrap_or_default()))
    }

    pub fn create(&self, path: &str, object: &Value) {
        let (status, body) = self.request("POST", path, Some(object));
        assert_eq!(status, 201, "{path}: {body}");
    }

    /// Compacts etcd's history, so that no watch of Services can resume.
    pub fn compact_etcd(&self) {
        let (_, list) = self.request("GET", "/api/v1/services?limit=1", None);
        run_ok(
            Command::new(self.binaries.join("etcdctl"))
                .arg(format!("--endpoints=127.0.0.1:{}", self.etcd_port))
                .args(["--dial-timeout=90s", "--command-timeout=90s", "compact"])
                .arg(list["metadata"]["resourceVersion"].as_str().expect("a revision")),
        );
    }
}
