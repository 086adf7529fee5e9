//! Three nodes under a small `company`, with two groups that have a row in every list.

use crate::cli::administration::{start_cluster, wait_until_healthy};
use crate::wire::auth::{log_in, send};
use crate::wire::sharing::export_and_link;
use nacre_client::Client;
use nacre_loadgen::auth::AccessToken;
use nacre_loadgen::scenario::Target;
use nacre_loadgen::scenario::company::{self, LoginMode, Plan, Shape};
use nacre_testkit::auth_checks::call;
use nacre_testkit::server::Server;
use nacre_testkit::wait::{StopOnDrop, WAIT, until};
use nacre_testkit::{grpc, http};
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;

pub const NAMESPACES: [&str; 2] = ["team-01", "team-02"];
pub const GROUPS: [&str; 2] = ["PAY", "SHOP"];

/// Everyone may read this namespace, which is empty.
pub const STAGING: &str = "staging";

const PASSWORD: &str = "team-secret";

pub struct User {
    pub name: &'static str,
    pub token: String,
    pub namespace: &'static str,
    /// The readable group, or `*`.
    group: &'static str,
    pub is_on_call: bool,
}

impl User {
    pub fn may_read(&self, namespace: &str, group: &str) -> bool {
        namespace == STAGING || namespace == self.namespace && ["*", group].contains(&self.group)
    }
}

pub struct Company<'a> {
    pub nodes: &'a [Server],
    pub admin_token: &'a str,
}

/// Calls `check` while the fleet runs: with a user on call, a namespace's user and a group's user.
pub fn run(check: impl FnOnce(&Company<'_>, &[User])) {
    let (nodes, cli, token) = start_cluster();
    wait_until_healthy(&cli);
    let company = Company { nodes: &nodes.nodes, admin_token: &token };
    export_and_link(&company.nodes[0], &token, ["platform", NAMESPACES[0]], "*");

    let ready = cli.path("ready");
    let plan = plan(ready.clone());
    let addresses: Vec<_> = company.nodes.iter().map(Server::grpc_address).collect();

    std::thread::scope(|scope| {
        let stop = StopOnDrop(&plan.stop);
        let fleet = scope.spawn(|| {
            let token = Some(AccessToken::new(token.clone()));
            let other_nodes = addresses[1..].to_vec();
            company::run(
                &plan,
                &Target { token, other_nodes, ..Target::new("nacre", addresses[0]) },
            )
        });
        until("the fleet has started", || ready.exists() || fleet.is_finished());

        if ready.exists() {
            let users = company.add_users();
            let _clients = company.add_groups();
            check(&company, &users);
        }

        drop(stop);
        let report = fleet.join().expect("the generator").expect("a report");
        assert!(ready.exists() && report.is_success(), "{}", report.render());
    });
}

fn plan(ready_file: PathBuf) -> Plan {
    let shape = Shape {
        dubbo_applications: 2,
        dubbo_replicas: 6,
        interfaces: 5,
        spring_applications: 2,
        spring_replicas: 3,
        namespaces: NAMESPACES.len(),
        subscriptions: 3,
        clusters: None,
        configs: 24,
        config_bytes: 300,
        listeners: 2,
        unique_metadata: false,
    };
    Plan {
        shape,
        user_password: Some(PASSWORD.into()),
        logins: LoginMode::PerUser,
        only_logins: None,
        deploy_rate: 0,
        publish_rate: 0,
        keepalive: Duration::from_secs(1),
        settle: Duration::ZERO,
        warmup: Duration::ZERO,
        hold: Duration::from_secs(3_600),
        timeout: WAIT,
        ready_file: Some(ready_file),
        stop_file: None,
        allows_disconnects: false,
        retries_unavailable: false,
        stop: Default::default(),
    }
}

impl Company<'_> {
    fn write(&self, method: &str, path: &str, form: &str) {
        let target = format!("/nacos/v3/{path}");
        let response = send(&self.nodes[0], method, &target, form, self.admin_token);
        assert_eq!(response.status, 200, "{path} {form}: {response:?}");
    }

    fn add_users(&self) -> [User; 3] {
        let form = format!("namespaceId={STAGING}&namespaceName={STAGING}");
        self.write("POST", "console/core/namespace", &form);

        let [first, second] = NAMESPACES;
        let users =
            [("sre", second, "*", true), ("lead", first, "*", false), ("dev", first, "PAY", false)];
        users.map(|(name, namespace, group, is_on_call)| {
            self.write("POST", "auth/user", &format!("username={name}&password={PASSWORD}"));
            self.write("POST", "auth/role", &format!("username={name}&role={name}"));

            let mut resources = vec![format!("{namespace}:{group}:*"), format!("{STAGING}:*:*")];
            resources.extend(is_on_call.then(|| "console/on-call".to_owned()));
            for resource in resources {
                let form = format!("role={name}&resource={resource}&action=r");
                self.write("POST", "auth/permission", &form);
            }

            let token = log_in(&self.nodes[0], name, PASSWORD);
            User { name, token, namespace, group, is_on_call }
        })
    }

    /// Each group gets a client on every node. One further client uses all groups.
    fn add_groups(&self) -> Vec<Client> {
        let mut clients = vec![grpc::client(&self.nodes[1])];
        for group in GROUPS {
            let shared = format!("namespaceId=platform&groupName={group}");
            self.write("POST", "console/cs/config", &format!("{shared}&dataId=shared&content=1"));
            self.register(&clients[0], ["platform", group, "shared"], 1);

            for namespace in NAMESPACES {
                self.add_configs(namespace, group);
                self.subscribe(&clients[0], [namespace, group]);
                for (port, node) in (1..).zip(self.nodes) {
                    let client = grpc::client(node);
                    self.register(&client, [namespace, group, "orders"], port);
                    self.subscribe(&client, [namespace, group]);
                    clients.push(client);
                }
            }
        }

        for namespace in NAMESPACES {
            let form = format!("namespaceId={namespace}&ip=127.0.0.9&port=1&force=true");
            self.write("POST", "console/ns/drain", &format!("{form}&waitSeconds=0"));
        }
        clients
    }

    /// Adds two configs, a deleted one, and a draft.
    fn add_configs(&self, namespace: &str, group: &str) {
        let config = |name| format!("namespaceId={namespace}&groupName={group}&dataId={name}");
        for name in ["orders.yml", "unused.yml", "old.yml"] {
            self.write("POST", "console/cs/config", &format!("{}&content=orders:+1", config(name)));
        }
        self.write("DELETE", "console/cs/config", &config("old.yml"));

        let item = json!({
            "action": "publish", "groupName": group, "dataId": "new", "baseMd5": "", "content": "1",
        });
        let target = format!("/nacos/v3/console/cs/change?namespaceId={namespace}");
        let headers = [("accessToken", self.admin_token), ("content-type", "application/json")];
        let request = http::request(&self.nodes[0], "POST", &target).headers(&headers);
        request.body(json!({ "items": [item] }).to_string()).send_ok();
    }

    fn register(&self, client: &Client, [namespace, group, name]: [&str; 3], port: u16) {
        let body = json!({
            "namespace": namespace, "groupName": group, "serviceName": name,
            "type": "registerInstance", "instance": {"ip": "127.0.0.9", "port": port},
        });
        assert_eq!(call(client, "InstanceRequest", &body, self.admin_token)["resultCode"], 200);
    }

    /// Watches a service and a config that exist, and a service that does not.
    fn subscribe(&self, client: &Client, [namespace, group]: [&str; 2]) {
        let config =
            json!({"tenant": namespace, "group": group, "dataId": "orders.yml", "md5": ""});
        for (kind, service) in [
            ("SubscribeServiceRequest", "orders"),
            ("SubscribeServiceRequest", "absent"),
            ("ConfigBatchListenRequest", ""),
        ] {
            let body = json!({
                "namespace": namespace, "groupName": group, "serviceName": service,
                "subscribe": true, "listen": true, "configListenContexts": [config],
            });
            assert_eq!(call(client, kind, &body, self.admin_token)["resultCode"], 200, "{kind}");
        }
    }
}
