//! The AI registry's clients, run concurrently on three nodes with authentication.

mod content;
mod python;
mod servers;

use std::thread::scope;

use serde_json::{Value, json};

use crate::sdk::driver::SdkDriver;
use nacre_testkit::http;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::prepared::can_run_sdk_driver;
use nacre_testkit::wait::until;
use std::net::SocketAddr;

const JAVA_3_1: &str = "java-3.1.1";
const JAVA_3_2: &str = "java-3.2.1";
const PYTHON: &str = "python-3.2.0";
const PYTHON_MCP: &str = "python-mcp-1.1.0";

const PASSWORD: &str = "the-judges-own";
const PROVIDER_NODE: usize = 0;
const ADMIN_NODE: usize = 1;
const CONSUMER_NODE: usize = 2;

type Fields<'a> = &'a [(&'a str, &'a str)];

struct Cluster {
    addresses: Vec<String>,
    token: String,
}

impl Cluster {
    /// Creates the administrator `nacos` and the users `writer` and `reader`.
    fn new(nodes: &Nodes) -> Self {
        let addresses = nodes.nodes.iter().map(|node| node.address()).collect();
        let mut cluster = Self { addresses, token: String::new() };
        cluster.send("POST", "auth/user/admin", &[("password", PASSWORD)]);
        let login = [("username", "nacos"), ("password", PASSWORD)];
        let response = cluster.send("POST", "auth/user/login", &login);
        cluster.token = response["accessToken"].as_str().expect("a token").to_owned();
        for (user, action) in [("writer", "rw"), ("reader", "r")] {
            cluster.send("POST", "auth/user", &[("username", user), ("password", PASSWORD)]);
            cluster.send("POST", "auth/role", &[("username", user), ("role", user)]);
            let permission = [("role", user), ("resource", "public:*:*"), ("action", action)];
            cluster.send("POST", "auth/permission", &permission);
        }
        for node in [PROVIDER_NODE, CONSUMER_NODE] {
            let page = [("pageNo", "1"), ("pageSize", "10"), ("search", "accurate")];
            until("the node has the permissions", || {
                let list = cluster.request(node, "GET", "auth/permission/list", &page);
                list.is_ok_and(|list| list["data"]["totalCount"] == 2)
            });
        }
        cluster
    }

    /// Sends a request as the administrator. `path` is relative to `/v3`.
    fn request(
        &self,
        node: usize,
        method: &str,
        path: &str,
        fields: Fields<'_>,
    ) -> Result<Value, String> {
        let address: SocketAddr = self.addresses[node].parse().expect("a socket address");
        let request = http::request(address, method, &format!("/nacos/v3/{path}"));
        let request = request.header("accessToken", &self.token);
        let request = if method == "GET" { request.query(fields) } else { request.form(fields) };
        let response = request.try_send().map_err(|error| error.to_string())?;
        let json = serde_json::from_slice(&response.body).ok().filter(|_| response.status == 200);
        json.ok_or_else(|| response.text_lossy().into_owned())
    }

    fn send(&self, method: &str, path: &str, fields: Fields<'_>) -> Value {
        let response = self.request(ADMIN_NODE, method, path, fields);
        response.unwrap_or_else(|error| panic!("{method} {path} {fields:?}: {error}"))
    }

    /// The JSON fields that a driver needs to connect to `node` as `user`.
    fn connect_fields(&self, node: usize, user: &str) -> Value {
        json!({"server": self.addresses[node], "username": user, "password": PASSWORD})
    }

    fn connect_client(&self, sdk: &str, node: usize, user: &str) -> SdkDriver {
        let mut driver = SdkDriver::start_ai(sdk);
        driver.call_ok("connect_ai", self.connect_fields(node, user));
        driver
    }
}

/// Runs one SDK's cases that need no restart. The provider's endpoints stay registered.
fn run_cases<'a>(cluster: &Cluster, sdk: &'a str) -> servers::SdkClients<'a> {
    let mut clients = servers::SdkClients::connect(cluster, sdk);
    clients.check_mcp_servers();
    clients.check_agent_cards();
    if sdk != JAVA_3_1 {
        content::check_prompts(cluster, &mut clients.consumer, sdk);
        content::check_skills(cluster, &mut clients.consumer, sdk);
    }
    if sdk == JAVA_3_2 {
        content::check_agent_specs(cluster, &mut clients.consumer);
    }
    clients
}

#[test]
fn sdks_use_the_ai_registry_across_cluster_nodes() {
    if ![JAVA_3_1, JAVA_3_2, PYTHON, PYTHON_MCP].into_iter().all(can_run_sdk_driver) {
        return;
    }
    let mut nodes = Nodes::start_with(3, &["nacos.core.auth.enabled=true"]);
    let cluster = &Cluster::new(&nodes);
    let java = scope(|scope| {
        let java = [JAVA_3_1, JAVA_3_2].map(|sdk| scope.spawn(move || run_cases(cluster, sdk)));
        scope.spawn(|| run_cases(cluster, PYTHON).check_endpoints_removed_with_provider());
        scope.spawn(|| python::check_maintainer_and_wrapper(cluster));
        java.map(|thread| thread.join().expect("the cases of a Java client"))
    });

    // Only Java is tested across a restart, because Python re-registers only every 30 s.
    let before =
        java.each_ref().map(|clients| clients.publisher_connection(cluster).expect("a publisher"));
    nodes.nodes[PROVIDER_NODE].kill_and_restart();
    for (mut clients, before) in java.into_iter().zip(before) {
        until("a new connection registers the endpoint", || {
            clients.publisher_connection(cluster).is_some_and(|publisher| publisher != before)
        });
        clients.wait_for_endpoints();
        clients.check_endpoints_removed_with_provider();
    }
}
