//! Tests of `nacre site` between two standalone nodes. `tests/sites` has clusters and faults.

mod dubbo;
mod failover;
mod restarts;

use super::support::{Cli, assert_contains};
use nacre_client::{ServiceName, instance};
use nacre_proto::standard::Message;
use nacre_proto::typed::config::{Key, PublishConfigRequest, RemoveConfigRequest};
use nacre_proto::typed::naming::{Instance, RegisterInstanceRequest, Service};
use nacre_testkit::certificates::{Certificates, as_strs};
use nacre_testkit::grpc::{call_json, call_raw_typed, client, config_client};
use nacre_testkit::http::{Response, metric, request};
use nacre_testkit::server::{Server, free_port, setting_args};
use nacre_testkit::tool::{data_dir, run_tool_with};
use nacre_testkit::wait::{WAIT, until, until_some};
use serde_json::{Value, json};
use std::fs;
use std::time::{Duration, Instant};

const GUIDE: &str = include_str!("../../docs/guides/sharing-and-sites.md");
const PASSWORD: &str = "correct-horse-battery";
const MIRROR: &str = "shanghai-prod";

/// A standalone node that has the namespace `prod`.
struct Site {
    server: Server,
    cli: Cli,
    url: String,
    /// The administrator's; empty without authentication.
    access_token: String,
}

impl Site {
    fn start() -> Self {
        let server = Server::start();
        let (cli, url) = (Cli::new(&server.address()), format!("http://{}", server.address()));
        cli.ok("namespace create prod");
        Self { server, cli, url, access_token: String::new() }
    }

    /// With TLS, authentication and a verbose log. The HTTP port also accepts plaintext.
    fn start_secure(certificates: &Certificates) -> Self {
        let tls = [certificates.grpc_arguments(), certificates.http_arguments()].concat();
        let settings = setting_args(&[
            "nacos.core.auth.enabled=true",
            "nacre.http.tls.compatibility=true",
            "nacre.log=debug,openraft=warn,nacre::audit=info",
        ]);
        let server = Server::start_with(&[as_strs(&tls), settings].concat());
        run_tool_with(&data_dir(&server), &["user", "admin"], PASSWORD).expect_ok();

        let url = format!("https://{}", server.address());
        let cli = Cli::new(&url).env("NACRE_CA_FILE", &certificates.path("authority"));
        let access_token = cli.env("NACRE_PASSWORD", PASSWORD).ok("login --user nacos");
        let access_token = access_token.trim().to_owned();

        let cli = cli.env("NACRE_TOKEN", &access_token);
        cli.ok("namespace create prod");
        Self { server, cli, url, access_token }
    }

    fn send(&self, method: &str, target: &str) -> Response {
        let request = request(&self.server, method, &format!("/nacos{target}"));
        request.header("accessToken", &self.access_token).send()
    }

    #[track_caller]
    fn send_ok(&self, method: &str, target: &str) -> Response {
        let response = self.send(method, target);
        assert_eq!(response.status, 200, "{method} {target}: {}", response.text());
        response
    }

    /// Registers an instance in `prod` that needs no heartbeats. `query` has further parameters.
    fn register(&self, service: &str, port: u16, query: &str) {
        let metadata = "preserved.heart.beat.timeout%3D900000,preserved.ip.delete.timeout%3D900000";
        let target = instance_target("prod", service, port);
        self.send_ok("POST", &format!("{target}&metadata={metadata},zone%3Da{query}"));
    }

    /// The ports of the instances that a client receives, sorted.
    fn ports(&self, namespace: &str, service: &str) -> Vec<u64> {
        let target = format!("/v1/ns/instance/list?namespaceId={namespace}&serviceName={service}");
        let list = self.send_ok("GET", &target).json();
        let hosts = list["hosts"].as_array().expect("hosts").iter();

        let mut ports: Vec<_> = hosts.map(|it| it["port"].as_u64().expect("a port")).collect();
        ports.sort_unstable();
        ports
    }

    fn publish(&self, data_id: &str, content: &str) {
        self.cli.put_config(&format!("{data_id} -n prod -g COMMON"), content);
    }

    /// The content that a client receives.
    fn content(&self, namespace: &str, data_id: &str) -> Option<String> {
        let response = self.send("GET", &config_target(namespace, data_id));
        assert!([200, 404].contains(&response.status), "{}", response.text());
        response.ok_text()
    }

    fn wait_for_content(&self, data_id: &str, expected: Option<&str>) {
        let what = format!("{data_id} is {expected:?}");
        until(&what, || self.content("prod", data_id).as_deref() == expected);
    }

    fn wait_for_status(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        until_some(what, || {
            let all = self.send_ok("GET", "/v3/admin/core/sites").data();
            Some(all["mirrors"][0]["nodes"][0].clone()).filter(&holds)
        })
    }

    fn wait_for_state(&self, state: &str) -> Value {
        self.wait_for_status(state, |it| it["state"] == state)
    }

    /// Waits until the failover check of `prod` has this verdict, and its first service this cause.
    fn wait_for_check(&self, verdict: &str, cause: &str) -> Value {
        until_some(&format!("the verdict {verdict} {cause}"), || {
            let check = self.send_ok("GET", "/v3/admin/core/sites/check?namespaceId=prod").data();
            (check["verdict"] == verdict && check["services"][0]["cause"] == cause).then_some(check)
        })
    }

    /// Sets a delay of an hour, and waits until it applies.
    fn delay_configs(&self, origin: &Self) {
        self.cli.ok("site mirror shanghai/prod --delay 1h");
        self.cli.ok("site mirror shanghai/prod --rename-cluster sh=bj");
        origin.register("orders", 2, "&clusterName=sh");
        until("the new options apply, and do not delay instances", || {
            self.cli.ok("service get orders -n shanghai-prod").contains(" bj ")
        });
    }

    /// Exports all services, and the configs of the group `COMMON`. Returns a token for them.
    fn export(&self) -> String {
        self.cli.ok("sharing export failover -n prod -g * --service * --to-role site-beijing");
        self.cli.ok("sharing export central -n prod -g COMMON --config * --to-role site-beijing");
        self.cli.ok("token create beijing --role site-beijing")
    }

    /// Mirrors what `origin` exports, and links `prod` to it.
    fn mirror(&self, origin: &Self) {
        self.cli.write("token", origin.export());
        self.cli
            .ok(&format!("site add shanghai --origin {} --origin-token-file token", origin.url));
        self.cli.ok("site mirror shanghai/prod --to prod");
        self.cli.ok("sharing link failover -n prod -g * --service * --from shanghai-prod");
        self.cli.ok("sharing link central -n prod -g COMMON --config * --from shanghai-prod");
        self.wait_for_status("a complete copy", |it| {
            it["state"] == "current" && it["pendingCount"] == 0
        });
    }
}

fn prod_service(name: &str) -> ServiceName {
    ServiceName { namespace: "prod".into(), ..ServiceName::public(name) }
}

fn instance_target(namespace: &str, service: &str, port: u16) -> String {
    let name = format!("namespaceId={namespace}&serviceName={service}");
    format!("/v1/ns/instance?{name}&ip=127.0.0.1&port={port}")
}

fn config_target(namespace: &str, data_id: &str) -> String {
    format!("/v1/cs/configs?tenant={namespace}&group=COMMON&dataId={data_id}")
}

/// Beijing mirrors Shanghai, which has the instance 1 of `orders` and the config `a.txt`.
fn start_pair() -> (Site, Site) {
    let (shanghai, beijing) = (Site::start(), Site::start());
    shanghai.register("orders", 1, "");
    shanghai.publish("a.txt", "first");
    beijing.mirror(&shanghai);
    (shanghai, beijing)
}

/// Runs the guide's commands, those without a site in Shanghai. Returns Beijing's output.
fn follow_guide(shanghai: &Site, beijing: &Site) -> String {
    let origins = "https://sh1:8848,https://sh2:8848,https://sh3:8848";
    let guide = GUIDE.replace(" \\\n  ", " ").replace('\'', "").replace(origins, &shanghai.url);
    assert_contains(&guide, &format!("--origin {} ", shanghai.url));

    let mut printed = String::new();
    for block in guide.split("```sh\n").skip(1) {
        let site = if block.starts_with("# In Beijing") { beijing } else { shanghai };
        let lines = block.lines().take_while(|line| *line != "```");

        for line in lines.filter(|line| !line.starts_with('#')) {
            let command = line.strip_prefix("nacre ").expect(line);
            if let Some((command, file)) = command.split_once(" > ") {
                beijing.cli.write(file, site.cli.ok(command));
                continue;
            }

            if command == "site status" {
                beijing.wait_for_state("current");
            }
            if command == "site check prod" {
                assert_eq!(beijing.ports("prod", "orders"), [2]);
                beijing.wait_for_check("yes", "");
            }
            let output = site.cli.exits(0, command);
            printed.extend([output.stdout, output.stderr]);
        }
    }
    printed
}

/// Asserts that neither `printed` nor any log, command or API of the sites has the token.
fn assert_token_is_secret(shanghai: &Site, beijing: &Site, printed: String) {
    let mut texts = vec![printed];
    for site in [shanghai, beijing] {
        for command in ["site list", "site status", "status", "token list", "sharing list -n prod"]
        {
            texts.extend([site.cli.ok(command), site.cli.json(command).to_string()]);
        }
        for api in ["admin", "console"] {
            texts.push(site.send_ok("GET", &format!("/v3/{api}/core/sites")).text().to_owned());
        }
        texts.push(request(&site.server, "GET", "/metrics").send_ok().text().to_owned());
        texts.push(site.server.run_command(&["status", "--json"]).expect_ok());
        texts.push(site.server.log());
    }

    // The end of a token is random; its start may have the token's name.
    let token = beijing.cli.read("token");
    let secret = &token.trim()[token.trim().len() - 16..];
    for text in texts {
        assert!(!text.contains(secret), "{text}");
    }
}

#[test]
fn the_guide_works_with_tls_and_authentication() {
    let certificates = [Certificates::generate(), Certificates::generate()];
    let [shanghai, beijing] = certificates.each_ref().map(Site::start_secure);
    shanghai.cli.ok("namespace create platform");
    shanghai.cli.ok("namespace create shop");
    beijing.cli.write("shanghai-ca.pem", fs::read(certificates[0].path("authority")).unwrap());
    for service in ["orders", "stock"] {
        shanghai.register(service, 1, "");
        beijing.register(service, 2, "");
    }

    let mut printed = follow_guide(&shanghai, &beijing);
    assert_contains(&printed, "Mirror shanghai-prod of shanghai/prod");
    assert_contains(&beijing.cli.ok("service list --namespace shanghai-prod"), "stock");
    until("orders has both sites", || beijing.ports("prod", "orders") == [1, 2]);
    assert_eq!(beijing.ports("prod", "stock"), [2]);
    beijing.send_ok("DELETE", &instance_target("prod", "stock", 2));
    until("stock fails over", || beijing.ports("prod", "stock") == [1]);

    shanghai.publish("a.txt", "central");
    beijing.wait_for_status("the delayed config", |it| it["pendingCount"] == 1);
    beijing.cli.ok("site release shanghai-prod");
    beijing.wait_for_content("a.txt", Some("central"));
    beijing.publish("a.txt", "emergency");
    assert_eq!(beijing.content("prod", "a.txt").unwrap(), "emergency");

    assert_eq!(request(&beijing.server, "GET", "/nacos/v3/admin/core/sites").send().status, 403);
    for operation in ["site.set", "mirror.set", "shanghai-prod:COMMON:config/a.txt"] {
        until(operation, || beijing.server.log().contains(operation));
    }

    // A rejected request must not repeat the token either.
    let token = beijing.cli.read("token");
    let misplaced = request(&beijing.server, "PUT", "/nacos/v3/admin/core/site?name=other")
        .header("accessToken", &beijing.access_token)
        .header("content-type", "application/json")
        .body(json!({ "servers": token.trim() }).to_string())
        .send();
    assert_eq!(misplaced.status, 400);
    printed += misplaced.text();
    printed += &beijing.cli.ok("explain service stock -n prod");
    assert_token_is_secret(&shanghai, &beijing, printed);
}

#[test]
fn services_cross_with_their_attributes_and_changes() {
    let (shanghai, beijing) = start_pair();
    let subscriber = client(&beijing.server);
    let orders = ServiceName { namespace: "prod".into(), ..ServiceName::public("orders") };
    assert_eq!(subscriber.subscribe(&orders, "").unwrap().hosts.len(), 1);

    shanghai.register("orders", 2, "&clusterName=sh&weight=2.5");
    subscriber.wait_for_push(WAIT, |list| list.hosts.len() == 2).unwrap();

    shanghai.register("orders", 3, "&healthy=false");
    shanghai.register("orders", 4, "");
    shanghai.cli.ok("instance disable orders 127.0.0.1:4 -n prod");
    let original = shanghai.cli.json("service get orders -n prod");
    assert_eq!(original.as_array().unwrap().len(), 4);
    until("equal instances", || {
        beijing.cli.json("service get orders -n shanghai-prod") == original
    });

    beijing.cli.ok("site mirror shanghai/prod --rename-cluster sh=bj");
    until("the renamed cluster", || {
        subscriber.query(&orders, "bj", true).unwrap().hosts.len() == 1
    });

    shanghai.send_ok("DELETE", &instance_target("prod", "orders", 1));
    until("the removal", || !beijing.ports("prod", "orders").contains(&1));

    shanghai.cli.ok("sharing unexport failover -n prod --force");
    subscriber.wait_for_push(WAIT, |list| list.hosts.is_empty()).unwrap();
    assert_eq!(beijing.content("prod", "a.txt").unwrap(), "first");
}

#[test]
fn exported_configs_cross_with_their_attributes_and_changes() {
    let (shanghai, beijing) = start_pair();
    shanghai.cli.put_config("private.txt -n prod", "not exported");
    let attributes = "--type yaml --description 订单 --tags x,y --app shop";
    shanghai.cli.put_config(&format!("b -n prod -g COMMON {attributes}"), "name: 上海\n");
    beijing.wait_for_content("b", Some("name: 上海\n"));

    let describe = |site: &Site, namespace: &str| {
        let mut config = site.cli.json(&format!("config get b -g COMMON -n {namespace}"));
        config["modifyTime"].take();
        config
    };
    assert_eq!(describe(&beijing, MIRROR), describe(&shanghai, "prod"));
    beijing.cli.exits(1, "config get private.txt -n shanghai-prod");

    shanghai.cli.put_config("b -n prod -g COMMON --tags z", "name: 上海\n");
    until("the new tags", || describe(&beijing, MIRROR)["tags"] == "z");

    let watch = beijing.cli.spawn("config watch a.txt -n prod -g COMMON --count 2", "");
    watch.wait_for_stdout("first");
    shanghai.publish("a.txt", "second");
    assert_contains(&watch.assert_exits(0).stdout, "second");

    shanghai.cli.ok("config delete a.txt -n prod -g COMMON");
    beijing.wait_for_content("a.txt", None);
    shanghai.cli.ok("sharing unexport central -n prod --force");
    beijing.wait_for_content("b", None);
}

#[test]
fn mistakes_are_explained_and_change_nothing() {
    let certificates = [Certificates::generate(), Certificates::generate()];
    let [shanghai, beijing] = certificates.each_ref().map(Site::start_secure);
    let cli = &beijing.cli;
    cli.write("ca", fs::read(certificates[0].path("authority")).unwrap());
    cli.write("own-ca", fs::read(certificates[1].path("authority")).unwrap());
    cli.write("token", shanghai.export());
    cli.write("own-token", beijing.export());
    cli.write("login-token", &shanghai.access_token);

    let add = |url: &str, ca: &str, token: &str| {
        format!(
            "site add shanghai --origin {url} --origin-ca-file {ca} --origin-token-file {token}"
        )
    };
    let unused = format!("https://127.0.0.1:{}", free_port());
    let mistakes = [
        (add(&unused, "ca", "token"), "cannot connect"),
        (add(&format!("{},{unused}", shanghai.url), "ca", "token"), "cannot connect"),
        (add(&shanghai.url, "own-ca", "token"), "check the CA"),
        (add(&shanghai.url.replace("https", "http"), "ca", "token"), "TLS"),
        (add(&shanghai.url, "ca", "own-token"), "the origin rejected the token"),
        (add(&shanghai.url, "ca", "login-token"), "expected an API token of the origin"),
        (add(&beijing.url, "own-ca", "own-token"), "the address belongs to this cluster"),
    ];
    let snapshot = || (cli.json("site list"), cli.json("namespace list"));
    let assert_rejected = |code: i32, command: &str, message: &str| {
        let before = snapshot();
        cli.fails(code, command, message);
        assert_eq!(snapshot(), before, "{command}");
    };

    // First for a new site, and then as changes of a working one.
    for _ in 0..2 {
        mistakes.iter().for_each(|(command, message)| assert_rejected(2, command, message));
        cli.ok(&add(&shanghai.url, "ca", "token"));
    }
    assert_rejected(2, &format!("site add shanghai --origin {unused}"), "a token is required");
    assert_rejected(1, "site mirror shangai/prod", "shanghai");
    assert_rejected(2, "site mirror shanghai/dev", "exports nothing in namespace dev");
    assert_rejected(5, "site mirror shanghai/prod --as prod", "a mirror needs a new namespace");

    cli.ok("site mirror shanghai/prod");
    beijing.wait_for_state("current");
}

fn assert_http_writes_are_rejected(site: &Site, message: &str) {
    let config = config_target(MIRROR, "a.txt");
    let [mirrored, new] = [1, 2].map(|port| instance_target(MIRROR, "orders", port));
    let service = format!("/v1/ns/service?namespaceId={MIRROR}&protectThreshold=0.5&serviceName");
    let admin = format!("/v3/admin/cs/config?namespaceId={MIRROR}&groupName=G&dataId=b&content=x");

    for (method, target) in [
        ("POST", format!("{config}&content=x")),
        ("DELETE", config),
        ("POST", admin),
        ("POST", format!("{new}&ephemeral=false")),
        ("POST", new),
        ("PUT", format!("{mirrored}&enabled=false")),
        ("DELETE", mirrored),
        ("POST", format!("{service}=new")),
        ("PUT", format!("{service}=orders")),
    ] {
        let response = site.send(method, &target);
        let outcome = (response.status, response.text().contains(message));
        assert_eq!(outcome, (403, true), "{method} {target}: {}", response.text());
    }
}

fn assert_sdk_writes_are_rejected(server: &Server, message: &str) {
    let orders = ServiceName { namespace: MIRROR.into(), ..ServiceName::public("orders") };
    let (naming, host) = (client(server), instance("127.0.0.1", 2, &[]));
    for result in [naming.register(&orders, &host), naming.batch_register(&orders, &[host])] {
        assert_contains(&result.unwrap_err().to_string(), message);
    }

    let config = json!({ "tenant": MIRROR, "group": "COMMON", "dataId": "a.txt", "content": "x" });
    for kind in ["ConfigPublishRequest", "ConfigRemoveRequest"] {
        let response = call_json(&config_client(server), kind, &config, &[]);
        assert_eq!(response["success"], false, "{response}");
        assert_contains(&response.to_string(), message);
    }
}

fn assert_typed_writes_are_rejected(server: &Server, message: &str) {
    let key = Key { namespace: MIRROR.into(), group: "COMMON".into(), data_id: "a.txt".into() };
    let remove = RemoveConfigRequest { key: Some(key.clone()) };
    let publish =
        PublishConfigRequest { key: Some(key), content: "x".into(), ..Default::default() };
    let register = RegisterInstanceRequest {
        service: Some(Service { namespace: MIRROR.into(), group: "G".into(), name: "s".into() }),
        instance: Some(Instance { ip: "127.0.0.1".into(), port: 2, ..Default::default() }),
        lease_ms: 0,
    };

    for (path, request) in [
        ("/nacre.config.v1.ConfigService/PublishConfig", publish.encode_to_vec()),
        ("/nacre.config.v1.ConfigService/RemoveConfig", remove.encode_to_vec()),
        ("/nacre.naming.v1.NamingService/RegisterInstance", register.encode_to_vec()),
    ] {
        let response = call_raw_typed(server, path, &request, &[]);
        let permission_denied = Some("7");
        assert_eq!(response.header("grpc-status"), permission_denied, "{:?}", response.headers);
        assert_contains(response.header("grpc-message").unwrap(), message);
    }
}

#[test]
fn every_api_rejects_writes_to_a_mirror() {
    let (_shanghai, beijing) = start_pair();
    let reads = ["config list", "service list", "service get orders"];
    let snapshot = || reads.map(|command| beijing.cli.json(&format!("{command} -n {MIRROR}")));
    let before = snapshot();

    let message = "namespace shanghai-prod is a read-only mirror of shanghai/prod";
    assert_http_writes_are_rejected(&beijing, message);
    assert_sdk_writes_are_rejected(&beijing.server, message);
    assert_typed_writes_are_rejected(&beijing.server, message);

    beijing.cli.write("file", "x");
    beijing.cli.fails(4, "config put a.txt file -g COMMON -n shanghai-prod", message);
    beijing.cli.fails(2, "config set b.yml a=1 --create -n shanghai-prod", "is a mirror");
    beijing.cli.fails(2, "namespace delete shanghai-prod --force", "delete the mirror instead");
    let transit = "sharing export e -n shanghai-prod --service * --to-role site-other";
    beijing.cli.fails(2, transit, "mirror of shanghai/prod");

    assert_eq!(snapshot(), before);
    assert_eq!(beijing.content(MIRROR, "a.txt").unwrap(), "first");
}

#[test]
fn a_revoked_token_keeps_the_copies_until_it_is_replaced() {
    let (shanghai, beijing) = start_pair();
    shanghai.cli.ok("token revoke beijing");
    shanghai.register("orders", 2, "");
    shanghai.publish("a.txt", "second");

    beijing.wait_for_state("stale");
    assert_contains(&beijing.cli.exits(1, "site status").stdout, "the origin rejected the token");
    beijing.server.run_command(&["status"]).assert_exit(1, "shanghai-prod is stale");
    assert!(metric(&beijing.server, r#"nacre_mirror_errors_total{reason="denied"}"#) > Some(0.0));
    assert!(metric(&shanghai.server, r#"nacre_export_errors_total{reason="denied"}"#) > Some(0.0));
    assert_eq!(shanghai.cli.json("site list")["readers"], json!([]));
    assert_eq!(beijing.ports("prod", "orders"), [1]);
    assert_eq!(beijing.content("prod", "a.txt").unwrap(), "first");

    beijing.cli.write("token", shanghai.cli.ok("token create renewed --role site-beijing"));
    beijing.cli.ok("site add shanghai --origin-token-file token");
    until("the missed instance", || beijing.ports("prod", "orders") == [1, 2]);
    beijing.wait_for_content("a.txt", Some("second"));
    beijing.wait_for_state("current");
}

#[test]
fn an_importer_restarts_and_serves_configs_without_its_origin() {
    let (mut shanghai, mut beijing) = start_pair();
    shanghai.server.kill();
    beijing.server.kill_and_restart();

    assert_eq!(beijing.content("prod", "a.txt").unwrap(), "first");
    assert_eq!(beijing.send("DELETE", &config_target(MIRROR, "a.txt")).status, 403);
    beijing
        .wait_for_status("the error", |it| it["lastError"].to_string().contains("cannot connect"));

    shanghai.server.start_again();
    shanghai.register("stock", 2, "");
    shanghai.publish("a.txt", "second");
    beijing.wait_for_content("a.txt", Some("second"));
    until("the new instance", || beijing.ports("prod", "stock") == [2]);
}

#[test]
fn a_delay_holds_configs_until_it_ends_or_is_released() {
    let (shanghai, beijing) = start_pair();
    beijing.delay_configs(&shanghai);

    shanghai.publish("a.txt", "bad");
    shanghai.publish("a.txt", "corrected");
    beijing.wait_for_status("the corrected config", |it| it["configBytes"] == "corrected".len());
    assert_contains(&beijing.cli.ok("site status"), "1 pending config");
    assert_contains(&beijing.cli.ok("explain config a.txt -g COMMON -n prod"), "waits for a delay");
    assert_eq!(beijing.content("prod", "a.txt").unwrap(), "first");

    beijing.cli.ok("site release shanghai-prod");
    beijing.wait_for_content("a.txt", Some("corrected"));
    let history = beijing.cli.json("config history a.txt -g COMMON -n shanghai-prod");
    assert_eq!(history.as_array().unwrap().len(), 2, "{history}");

    beijing.cli.ok("site mirror shanghai/prod --delay 2s");
    let started = Instant::now();
    shanghai.publish("a.txt", "later");
    beijing.wait_for_content("a.txt", Some("later"));
    assert!(started.elapsed() >= Duration::from_secs(2));
}

#[test]
fn both_sites_report_a_mirror_until_it_is_deleted() {
    let (shanghai, beijing) = start_pair();
    let summary = "mirror shanghai-prod: shanghai/prod, current, age";
    assert_contains(&beijing.cli.ok("explain service orders -n prod"), summary);
    beijing.server.run_command(&["status"]).assert_exit(0, "shanghai/prod, current, age");
    assert_contains(&beijing.cli.ok("site list"), "prod/central,prod/failover");
    for (series, value) in [
        (r#"nacre_mirror_state{mirror="shanghai-prod",state="current"}"#, 1.0),
        (r#"nacre_mirror_state{mirror="shanghai-prod",state="stale"}"#, 0.0),
        (r#"nacre_mirror_instances{mirror="shanghai-prod"}"#, 1.0),
        (r#"nacre_mirror_configs{mirror="shanghai-prod"}"#, 1.0),
        (r#"nacre_mirror_config_bytes{mirror="shanghai-prod"}"#, 5.0),
    ] {
        assert_eq!(metric(&beijing.server, series), Some(value), "{series}");
    }

    let age = r#"nacre_mirror_age_seconds{mirror="shanghai-prod"}"#;
    let streams = r#"nacre_export_streams{role="site-beijing"}"#;
    assert!(metric(&beijing.server, age).is_some());
    assert_eq!(metric(&shanghai.server, streams), Some(1.0));
    let reader = &shanghai.cli.json("site list")["readers"][0];
    let fields = ["namespaceId", "role", "token", "address"].map(|name| &reader[name]);
    assert_eq!(fields, ["prod", "site-beijing", "beijing", "127.0.0.1"]);

    beijing.cli.fails(5, "site remove shanghai", "mirror shanghai-prod uses site shanghai");
    beijing.cli.fails(5, "site unmirror shanghai-prod", "prod/central, prod/failover");
    beijing.cli.ok("site unmirror shanghai-prod --force");
    beijing.cli.ok("site remove shanghai");

    assert_eq!([MIRROR, "prod"].map(|it| beijing.content(it, "a.txt")), [None, None]);
    assert!(!beijing.cli.ok("namespace list").contains(MIRROR));
    for namespace in [MIRROR, "prod"] {
        until("the instances are gone", || beijing.ports(namespace, "orders").is_empty());
    }
    until("the series are gone", || metric(&beijing.server, age).is_none());
    until("the stream has ended", || metric(&shanghai.server, streams).is_none());
    assert_eq!(shanghai.content("prod", "a.txt").unwrap(), "first");
}
