//! The status of applications, processes and services, their names, and operators' edits.

use super::support::{Cli, assert_contains, start};
use crate::wire::auth::AuthServer;
use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::agent::send_signal;
use nacre_testkit::grpc::{call_json, client_as};
use nacre_testkit::http::{get_json, request, send_ok};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const API: &str = "/nacos/v3/console/nacre";

/// Opens the connections of programs at one address.
struct Host<'a> {
    server: &'a Server,
    ip: String,
    sdk: &'a str,
    headers: Vec<(String, String)>,
}

impl<'a> Host<'a> {
    fn new(server: &'a Server, number: u8) -> Self {
        let ip = format!("127.0.1.{number}");
        Self { server, ip, sdk: "Nacos-Java-Client:v2.3.3", headers: Vec::new() }
    }

    fn with_header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    fn profile(&self, module: &str) -> Profile {
        Profile {
            client_ip: self.ip.clone(),
            version: self.sdk.to_owned(),
            headers: self.headers.clone(),
            ..Profile::for_module(module)
        }
    }

    fn connect(&self, module: &str, label: Option<&str>) -> Client {
        let mut profile = self.profile(module);
        profile.labels.remove("AppName");
        profile.labels.extend(label.map(|name| ("AppName".into(), name.into())));
        client_as(self.server, profile)
    }

    fn registers(&self, service: &str) -> Client {
        let client = self.connect("naming", None);
        client.register(&ServiceName::public(service), &instance(&self.ip, 80, &[])).unwrap();
        client
    }

    fn calls(&self, service: &str) -> Client {
        let client = self.connect("naming", None);
        client.subscribe(&ServiceName::public(service), "").unwrap();
        client
    }

    /// Takes each config as its group and data ID.
    fn listens(&self, label: Option<&str>, configs: &[[&str; 2]]) -> Client {
        let client = self.connect("config", label);
        for [group, data_id] in configs {
            let mut name = json!({ "group": group, "dataId": data_id });
            let md5 = call_json(&client, "ConfigQueryRequest", &name, &[])["md5"].take();
            name["md5"] = md5.as_str().unwrap_or_default().into();

            let listen = json!({ "listen": true, "configListenContexts": [name] });
            call_json(&client, "ConfigBatchListenRequest", &listen, &[]);
        }
        client
    }
}

/// The texts in some fields of each row.
fn cells(rows: &Value, fields: &[&str]) -> Vec<String> {
    let texts = |row: &Value| {
        Vec::from_iter(fields.iter().map(|it| row[it].as_str().unwrap_or("-"))).join(" ")
    };
    rows.as_array().expect("rows").iter().map(texts).collect()
}

fn statuses(cli: &Cli) -> Vec<String> {
    cells(&cli.json("app list")["rows"], &["name", "status"])
}

fn get(server: &Server, target: &str) -> Value {
    get_json(server, &format!("{API}/{target}"))["data"].take()
}

fn publish_mapping(server: &Server, interface: &str, application: &str) {
    let fields = [("dataId", interface), ("group", "mapping"), ("content", application)];
    request(server, "POST", "/nacos/v1/cs/configs").form(&fields).send_ok();
}

fn register_dubbo_application(host: &Host<'_>, name: &str) -> Client {
    let client = host.connect("naming", None);
    let address = instance(&host.ip, 80, &[("dubbo.metadata.revision", "1")]);
    client.register(&ServiceName::public(name), &address).unwrap();
    client
}

fn edit(server: &Server, ip: &str, field: &str, value: &str) {
    let instances = json!([{ "ip": ip, "port": 80, "clusterName": "DEFAULT" }]).to_string();
    let fields = [("serviceName", "orders"), ("instances", &instances), (field, value)];
    request(server, "PUT", &format!("{API}/instances")).form(&fields).send_ok();
}

#[test]
fn a_process_that_takes_no_calls_is_marked_with_the_reason() {
    let (server, cli) = start();
    let _orders = [1, 2, 3, 4].map(|it| Host::new(&server, it).registers("orders"));
    let _billing = Host::new(&server, 5).registers("billing");
    assert_eq!(statuses(&cli), ["billing healthy", "orders healthy"]);

    cli.ok("instance disable orders 127.0.1.2:80");
    cli.ok("drain 127.0.1.3:80");
    edit(&server, "127.0.1.4", "weight", "0");
    assert_eq!(statuses(&cli), ["orders partly-disabled", "billing healthy"]);
    assert_eq!(
        cells(&cli.json("service list"), &["name", "status"]),
        ["billing healthy", "orders partly-disabled"]
    );

    let orders = cli.json("app show orders");
    assert_eq!(cells(&orders["causes"], &["kind"]), ["disabled", "drained", "zero-weight"]);
    assert_eq!(
        cells(&orders["processes"], &["address", "status"]),
        ["127.0.1.4 unavailable", "127.0.1.2 disabled", "127.0.1.3 drained", "127.0.1.1 healthy"]
    );

    let text = cli.ok("app show orders");
    assert_contains(&text, "Status: partly disabled\n  disabled: 127.0.1.2:80\n");
    assert_contains(&text, "weight 0 instead of 1");
}

#[test]
fn a_service_whose_only_instance_is_disabled_is_not_listed_as_working() {
    let (server, cli) = start();
    let _all = [(1, "aaa"), (2, "bbb")].map(|(at, name)| Host::new(&server, at).registers(name));
    cli.ok("instance disable bbb 127.0.1.2:80 --force");

    let services = cells(&cli.json("service list"), &["name", "status"]);
    assert_eq!(services, ["aaa healthy", "bbb disabled"]);
    assert_eq!(statuses(&cli), ["bbb disabled", "aaa healthy"]);
    assert_eq!(get(&server, "health?serviceName=bbb&withInstances=true")["status"], "disabled");
}

#[test]
fn a_service_that_is_down_stays_in_both_lists_and_degrades_its_callers() {
    let server = Server::start_with(&[
        "-D",
        "nacos.naming.clean.empty-service.expired-time=3000",
        "-D",
        "nacos.naming.clean.empty-service.interval=5000",
    ]);
    let cli = Cli::new(&server.address());
    let stock = Host::new(&server, 1).registers("stock");
    let host = Host::new(&server, 2);
    let _orders = [host.registers("orders"), host.calls("stock")];
    assert_eq!(statuses(&cli), ["orders healthy", "stock healthy"]);

    drop(stock);
    until("the outage", || statuses(&cli) == ["stock down", "orders degraded"]);
    until("the cleanup", || {
        get_json(&server, "/nacos/v1/ns/service/list?pageNo=1&pageSize=9")["count"] == 1
    });

    assert_eq!(statuses(&cli), ["stock down", "orders degraded"]);
    assert_eq!(
        cells(&cli.json("service list"), &["name", "status"]),
        ["stock down", "orders healthy"]
    );
    assert_contains(&cli.exits(0, "service get stock").stderr, "down since");
    assert_contains(
        &cli.ok("app show orders"),
        "Status: degraded\n  dependency down: stock, since",
    );

    let stock = cli.json("app show stock");
    assert_eq!(cells(&stock["causes"], &["kind"]), ["service-down"]);
    assert_eq!(cells(&stock["callers"], &["name"]), ["orders"]);
    assert_eq!(cells(&get(&server, "applications/find?text=STO")["rows"], &["name"]), ["stock"]);

    let _stock = Host::new(&server, 1).registers("stock");
    until("the recovery", || statuses(&cli) == ["orders healthy", "stock healthy"]);
}

#[test]
fn a_missing_node_leaves_the_status_unknown() {
    let mut cluster = Nodes::start(3);
    let cli = Cli::new(&cluster.nodes[0].address());
    let _orders = [1, 2].map(|it| Host::new(&cluster.nodes[1], it).registers("orders"));
    until("the status", || statuses(&cli) == ["orders healthy"]);

    cli.ok("instance disable orders 127.0.1.2:80");
    until("the reason from the other node", || {
        cells(&cli.json("app show orders")["causes"], &["kind"]) == ["disabled"]
    });
    cli.ok("instance enable orders 127.0.1.2:80");
    until("the status", || statuses(&cli) == ["orders healthy"]);

    cluster.nodes[2].terminate();
    assert_eq!(statuses(&cli), ["orders unknown"]);
}

#[test]
fn a_service_whose_node_has_crashed_is_unknown() {
    let mut cluster = Nodes::start(3);
    let cli = Cli::new(&cluster.nodes[0].address());
    let _stock = Host::new(&cluster.nodes[2], 1).registers("stock");
    let services = || cells(&cli.json("service list"), &["name", "status"]);
    until("the status", || services() == ["stock healthy"]);

    cluster.nodes[2].kill();
    assert_eq!(cells(&cli.json("app show stock")["services"], &["status"]), ["unknown"]);

    // An election alone makes the status unknown, but only until a write succeeds again.
    until("a leader", || cluster.publish(0, "a", "b"));
    until("the status", || {
        let page = get(&cluster.nodes[0], "health?serviceName=stock&withInstances=true");
        page["status"] == "unknown"
    });
    until("the list", || {
        let page = get(&cluster.nodes[0], "services?pageNo=1&pageSize=9");
        page["pageItems"][0]["status"] == "unknown"
    });
}

#[test]
fn a_process_with_hidden_instances_is_at_most_partly_disabled() {
    let auth = AuthServer::start();
    let admin = Cli::new(&auth.server.address()).env("NACRE_TOKEN", &auth.admin_token);
    let host = Host::new(&auth.server, 1).with_header("accessToken", &auth.admin_token);
    let orders = host.registers("orders");
    let secret = ServiceName { group: "SECRET".into(), ..ServiceName::public("secret-api") };
    orders.register(&secret, &instance(&host.ip, 81, &[])).unwrap();

    let token = auth.create_user("team", "public:DEFAULT_GROUP:*", "r");
    let team = Cli::new(&auth.server.address()).env("NACRE_TOKEN", &token);
    for target in ["orders 127.0.1.1:80", "secret-api 127.0.1.1:81 -g SECRET"] {
        admin.ok(&format!("instance disable {target} --force"));
        assert_eq!(statuses(&team), ["orders partly-disabled"]);

        let shown = team.json("app show orders");
        assert_eq!(cells(&shown["processes"], &["status"]), ["partly-disabled"]);
        assert_eq!(cells(&shown["causes"], &["kind"]), ["disabled", "hidden"]);
        assert!(!shown.to_string().to_lowercase().contains("secret"), "{shown}");
    }
    assert_eq!(statuses(&admin), ["orders disabled"]);
}

#[test]
fn a_process_keeps_its_name_while_it_starts_and_stops() {
    let (server, cli) = start();
    let _replica = Host::new(&server, 2).registers("stock");
    let processes = || cells(&cli.json("app show stock")["processes"], &["address", "status"]);
    let unregistered = ["127.0.1.1 no-instances", "127.0.1.2 healthy"];

    let host = Host::new(&server, 1);
    let _config = host.listens(None, &[["DEFAULT_GROUP", "stock.yml"]]);
    assert_eq!(processes(), unregistered);

    let stock = host.registers("stock");
    assert_eq!(processes(), ["127.0.1.1 healthy", "127.0.1.2 healthy"]);

    stock.deregister(&ServiceName::public("stock"), &instance(&host.ip, 80, &[])).unwrap();
    assert_eq!(processes(), unregistered);

    // Spring closes this connection before the one for configs.
    drop(stock);
    until("one connection", || {
        cli.json("app show stock")["processes"][0]["clientIds"].as_array().unwrap().len() == 1
    });
    assert_eq!(processes(), unregistered);
}

#[test]
fn a_process_with_a_persistent_instance_does_not_lack_one() {
    let (server, cli) = start();
    let port = server.http_port().to_string();
    let fields =
        [("serviceName", "stock"), ("ip", "127.0.0.1"), ("port", &port), ("ephemeral", "false")];
    request(&server, "POST", "/nacos/v1/ns/instance").form(&fields).send_ok();

    let _stock = Host::new(&server, 1).listens(Some("stock"), &[["DEFAULT_GROUP", "stock.yml"]]);
    let _caller = Host::new(&server, 2).calls("stock");
    until("the status", || statuses(&cli) == ["127.0.1.2 healthy", "stock healthy"]);
}

#[test]
fn the_outage_of_a_deregistered_service_belongs_to_its_process() {
    for (label, name) in [(None, "stock"), (Some("warehouse"), "warehouse")] {
        let (server, cli) = start();
        let service = ServiceName::public("stock");
        let host = Host::new(&server, 1);
        let address = instance(&host.ip, 80, &[]);

        let provider = host.connect("naming", label);
        let _config = host.listens(label, &[["DEFAULT_GROUP", "db.yml"]]);
        provider.register(&service, &address).unwrap();
        provider.subscribe(&service, "").unwrap();
        until("the status", || statuses(&cli) == [format!("{name} healthy")]);

        provider.deregister(&service, &address).unwrap();
        assert_eq!(statuses(&cli), [format!("{name} no-instances")]);

        let _caller = Host::new(&server, 2).calls("stock");
        until("the outage", || {
            statuses(&cli) == [format!("{name} down"), "127.0.1.2 degraded".to_owned()]
        });
        assert_eq!(cli.json("app list")["rows"][0]["processes"], 1);
    }
}

#[test]
fn a_lost_dubbo_interface_stays_listed_and_degrades_callers_until_it_is_dismissed() {
    let (server, cli) = start();
    let interface = "providers:shop.Stock::";
    let provider = Host::new(&server, 1).registers(interface);
    let host = Host::new(&server, 2);
    let _orders = [host.registers("orders"), host.calls(interface)];

    drop(provider);
    until("the outage", || {
        cells(&cli.json("app show orders")["causes"], &["kind"]) == ["dependency-down"]
    });
    assert_eq!(statuses(&cli), ["providers:shop.Stock:: down", "orders degraded"]);

    cli.put_config("shop.Stock:::provider:stock -g dubbo", "{}");
    assert_eq!(statuses(&cli), ["stock down", "orders degraded"]);

    cli.ok(&format!("outage dismiss {interface}"));
    until("the dismissal", || statuses(&cli) == ["orders healthy"]);
    assert_eq!(cells(&cli.json("app show orders")["calls"], &["status"]), ["no-instances"]);
}

#[test]
fn too_many_metadata_configs_leave_a_stopped_provider_under_its_interface() {
    let (server, cli) = start();
    let interface = "providers:shop.Stock::";
    let _caller = Host::new(&server, 2).calls(interface);
    let publish = |version: &str| {
        let name = format!("shop.Stock:{version}::provider:stock");
        let fields = [("dataId", &*name), ("group", "dubbo"), ("content", "{}")];
        request(&server, "POST", "/nacos/v1/cs/configs").form(&fields).send_ok();
    };

    publish("");
    (1..200).for_each(|version| publish(&version.to_string()));
    drop(Host::new(&server, 1).registers(interface));
    until("the outage", || statuses(&cli).contains(&"stock down".into()));

    publish("200");
    assert_eq!(statuses(&cli)[0], "providers:shop.Stock:: down");
}

#[test]
fn a_dubbo_interface_is_not_needed_while_its_application_serves_it() {
    let (server, cli) = start();
    let interface = "providers:shop.Stock::";
    publish_mapping(&server, "shop.Stock", "stock");

    let host = Host::new(&server, 1);
    let stock = register_dubbo_application(&host, "stock");
    let provider = host.registers(interface);

    let [new, old] = [2, 3].map(|it| Host::new(&server, it));
    let _new = [new.registers("new"), new.calls(interface), new.calls("stock")];
    let _old = [old.registers("old"), old.calls(interface)];

    drop(provider);
    until("the outage", || {
        cells(&cli.json("app show old")["causes"], &["kind"]) == ["dependency-down"]
    });
    assert_eq!(statuses(&cli), ["old degraded", "new healthy", "stock healthy"]);

    // The application registers its interfaces again, and has dropped this one.
    let other = ServiceName::public("providers:shop.Prices::");
    stock.register(&other, &instance(&host.ip, 80, &[])).unwrap();
    let expected = ["providers:shop.Stock:: down", "new degraded", "old degraded", "stock healthy"];
    assert_eq!(statuses(&cli), expected);
}

#[test]
fn a_dubbo_interface_that_never_had_a_provider_degrades_its_callers() {
    let (server, cli) = start();
    let host = Host::new(&server, 1);
    let forms = ["providers:shop.Stock::", "providers:shop.Stock"];
    let orders = host.registers("orders");
    for form in forms {
        orders.subscribe(&ServiceName::public(form), "").unwrap();
    }
    assert_eq!(statuses(&cli), ["orders degraded"]);

    // The consumer has found an application through a mapping that is stored elsewhere.
    let _stock = register_dubbo_application(&Host::new(&server, 2), "stock");
    orders.subscribe(&ServiceName::public("stock"), "").unwrap();
    assert_eq!(statuses(&cli), ["orders healthy", "stock healthy"]);

    // That application turns out to serve another interface.
    publish_mapping(&server, "shop.Prices", "stock");
    orders.subscribe(&ServiceName::public("providers:shop.Prices::"), "").unwrap();
    assert_eq!(statuses(&cli), ["orders degraded", "stock healthy"]);

    // Dubbo 2.6 registers only the old form.
    let _old = Host::new(&server, 3).registers(forms[1]);
    assert_eq!(cli.json("app show orders")["status"], "healthy");
}

#[test]
fn a_dubbo_application_is_not_needed_while_its_interface_serves() {
    let (server, cli) = start();
    let interface = "providers:shop.Stock::";
    publish_mapping(&server, "shop.Stock", "stock");

    let host = Host::new(&server, 1);
    let application = register_dubbo_application(&host, "stock");
    let provider = host.connect("naming", None);
    let address = instance(&host.ip, 80, &[("application", "stock")]);
    provider.register(&ServiceName::public(interface), &address).unwrap();

    let caller = Host::new(&server, 2);
    let _orders = [caller.registers("orders"), caller.calls(interface), caller.calls("stock")];
    drop(application);
    until("the outage", || cells(&cli.json("service list"), &["status"]).contains(&"down".into()));
    assert_eq!(statuses(&cli), ["orders healthy", "stock healthy"]);
}

#[test]
fn a_dubbo_application_does_not_serve_another_version_of_its_interface() {
    let (server, cli) = start();
    publish_mapping(&server, "shop.Stock", "stock");
    cli.put_config("shop.Stock:1.0::provider:stock -g dubbo", "{}");
    let _stock = register_dubbo_application(&Host::new(&server, 1), "stock");

    let _callers = [(2, "right", "1.0"), (3, "wrong", "2.0")].map(|(number, name, version)| {
        let host = Host::new(&server, number);
        let interface = format!("providers:shop.Stock:{version}:");
        [host.registers(name), host.calls(&interface), host.calls("stock")]
    });
    assert_eq!(statuses(&cli), ["wrong degraded", "right healthy", "stock healthy"]);
}

#[test]
fn a_refusal_that_is_hidden_or_ambiguous_leaves_the_status_unknown_while_it_is_recent() {
    let auth = AuthServer::start();
    let cli = |token: &str| Cli::new(&auth.server.address()).env("NACRE_TOKEN", token);
    let admin = cli(&auth.admin_token);
    let team = cli(&auth.create_user("team", "public:*:*", "r"));
    let token = auth.create_user("app", "public:*:*", "rw");

    let host = Host::new(&auth.server, 1).with_header("accessToken", &token);
    let _orders = host.registers("orders");
    let dubbo = host.connect("naming", None);
    let mistyped = ServiceName { namespace: "prd".into(), ..ServiceName::public("secret") };
    assert!(dubbo.subscribe(&mistyped, "").is_err());

    assert_eq!(statuses(&admin), ["orders degraded"]);
    assert_eq!(statuses(&team), ["orders unknown"]);
    let shown = team.json("app show orders").to_string();
    assert!(!shown.contains("secret") && !shown.contains("prd"), "{shown}");

    let _mail = host.registers("mail");
    assert!(dubbo.subscribe(&mistyped, "").is_err());
    assert_eq!(statuses(&admin), ["mail unknown", "orders unknown"]);

    // The request is not repeated.
    std::thread::sleep(Duration::from_secs(30));
    assert_eq!(statuses(&admin), ["mail healthy", "orders healthy"]);
}

#[test]
fn a_refused_connection_degrades_its_process_until_that_is_replaced() {
    let auth = AuthServer::start();
    let cli = Cli::new(&auth.server.address()).env("NACRE_TOKEN", &auth.admin_token);
    let token = auth.create_user("app", "public:*:*", "rw");
    let mistyped = ServiceName { namespace: "prd".into(), ..ServiceName::public("stock") };

    for (number, label) in [(1, None), (2, Some("orders"))] {
        let host = Host::new(&auth.server, number).with_header("accessToken", &token);
        let register = || {
            let client = host.connect("naming", label);
            client.register(&ServiceName::public("orders"), &instance(&host.ip, 80, &[])).unwrap();
            client
        };
        let processes = || cells(&cli.json("app show orders")["processes"], &["status"]);

        let spring = register();
        let dubbo = host.connect("naming", label);
        assert!(dubbo.subscribe(&mistyped, "").is_err());
        assert_eq!(statuses(&cli), ["orders degraded"]);
        assert_eq!(processes(), ["degraded"]);

        drop((spring, dubbo));
        until("the stop", || statuses(&cli).is_empty());
        let corrected = register();
        assert_eq!(statuses(&cli), ["orders healthy"]);

        drop(corrected);
        until("the stop", || statuses(&cli).is_empty());
    }
}

#[test]
fn the_connections_that_only_subscribe_belong_to_their_program() {
    let (server, cli) = start();
    let _stock = Host::new(&server, 3).registers("stock");
    let _seata = Host::new(&server, 4).registers("seata-server");
    let host = Host::new(&server, 2);
    let _orders = [
        host.listens(None, &[["DEFAULT_GROUP", "orders.yml"]]),
        host.registers("orders"),
        host.calls("stock"),
        host.calls("seata-server"),
        host.calls("providers:shop.Stock"),
        host.connect("naming", None),
    ];

    assert_eq!(statuses(&cli), ["orders healthy", "seata-server healthy", "stock healthy"]);
    let orders = cli.json("app show orders");
    assert_eq!(cells(&orders["calls"], &["serviceName"]), ["seata-server", "stock"]);
    assert_eq!(orders["processes"][0]["count"], 1);

    let found = get(&server, "applications/find?text=ORD");
    assert_eq!(cells(&found["rows"], &["name", "namespaceId"]), ["orders public"]);
    assert_eq!(cells(&get(&server, "clients?text=orders")["rows"], &["appName"]), ["orders"; 6]);
}

#[test]
fn java_before_2_3_is_one_application_with_the_name_that_it_reports() {
    let (server, cli) = start();
    let host = |number| Host { sdk: "Nacos-Java-Client:v2.2.1", ..Host::new(&server, number) };
    let config = [["DEFAULT_GROUP", "shared.yml"]];
    let _alone = [host(1).listens(Some("order-service"), &config), host(1).registers("orders")];

    // Only the header of their requests tells two programs on one host apart.
    let _neighbours = [("a", "users"), ("b", "stock")].map(|(name, service)| {
        [host(2).listens(Some(name), &config), host(2).with_header("app", name).registers(service)]
    });

    assert_eq!(statuses(&cli), ["a healthy", "b healthy", "order-service healthy"]);
    assert_eq!(cells(&cli.json("app show b")["services"], &["serviceName"]), ["stock"]);
}

#[test]
fn the_optional_configs_of_dubbo_and_seata_count_only_if_they_exist() {
    let (server, cli) = start();
    cli.put_config("a.Api::.configurators -g dubbo", "enabled: true");
    let configs = [
        ["dubbo", "a.Api::.configurators"],
        ["dubbo", "a.Api::.condition-router"],
        ["SEATA_GROUP", "service.vgroupMapping.orders"],
        ["DEFAULT_GROUP", "orders.yml"],
    ];
    let _orders = Host::new(&server, 1).listens(Some("orders"), &configs);

    assert_eq!(cli.json("app list")["rows"][0]["configs"], 2);
    let rows = cli.json("app show orders")["configs"].take();
    assert_eq!(cells(&rows, &["dataId"]), ["a.Api::.configurators", "orders.yml"]);
}

#[test]
fn a_user_of_one_group_sees_one_application_and_no_other_status_or_edit() {
    let auth = AuthServer::start();
    let admin = Cli::new(&auth.server.address()).env("NACRE_TOKEN", &auth.admin_token);
    admin.put_config("orders.yml -g ORDER", "a: 1");
    let _orders = [1, 2, 3].map(|number| {
        let host = Host::new(&auth.server, number).with_header("accessToken", &auth.admin_token);
        [host.listens(None, &[["ORDER", "orders.yml"]]), host.registers("orders")]
    });
    admin.ok("instance disable orders 127.0.1.2:80");

    let token = auth.create_user("team", "public:ORDER:*", "r");
    let cli = Cli::new(&auth.server.address()).env("NACRE_TOKEN", &token);
    assert_eq!(statuses(&cli), ["orders unknown"]);
    let orders = cli.json("app show orders");
    assert_eq!(cells(&orders["causes"], &["kind"]), ["hidden"]);
    assert_eq!(cells(&orders["processes"], &["status"]), ["unknown"; 3]);

    let edits = |token: &str| {
        let rows = auth.send("GET", &format!("{API}/edits"), "", token).data()["rows"].take();
        cells(&rows, &["kind", "ip", "user"])
    };
    until("the user", || edits(&auth.admin_token) == ["disabled 127.0.1.2 nacos"]);
    assert!(edits(&token).is_empty());

    let other = auth.create_user("other", "public:OTHER:*", "r");
    let found = auth.send("GET", &format!("{API}/applications/find?text=orders"), "", &other);
    assert_eq!(found.data()["rows"], json!([]));
}

#[test]
fn edits_are_listed_until_they_are_undone() {
    let (server, cli) = start();
    let _orders = [1, 2, 3, 4].map(|it| Host::new(&server, it).registers("orders"));
    cli.ok("instance disable orders 127.0.1.1:80");
    edit(&server, "127.0.1.2", "weight", "5");
    cli.ok("drain 127.0.1.3 --maintenance");
    cli.put_config("a", "old");
    let gray =
        request(&server, "POST", "/nacos/v1/cs/configs?dataId=a&group=DEFAULT_GROUP&content=new");
    gray.header("betaIps", "127.0.1.1").send_ok();

    let edits = || get(&server, "edits")["rows"].take();
    until("all times", || edits().as_array().unwrap().iter().all(|it| it["since"].is_u64()));
    assert_eq!(
        cells(&edits(), &["kind", "ip"]),
        ["gray-release ", "maintenance 127.0.1.3", "weight 127.0.1.2", "disabled 127.0.1.1"]
    );

    cli.ok("instance enable orders 127.0.1.1:80");
    edit(&server, "127.0.1.2", "reset", "weight");
    cli.ok("undrain 127.0.1.3");
    send_ok(&server, "DELETE", "/nacos/v1/cs/configs?dataId=a&group=DEFAULT_GROUP&beta=true");
    assert_eq!(edits(), json!([]));
}

#[test]
fn an_edit_that_hides_the_metadata_of_a_deployment_names_the_values() {
    let (server, cli) = start();
    let send = |method, revision: &str| {
        let metadata = json!({ "revision": revision, "zone": "a" }).to_string();
        let target = "/nacos/v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=80";
        request(&server, method, target).query(&[("metadata", &metadata)]).send_ok();
    };
    send("POST", "old");
    send("PUT", "old");
    assert_eq!(get(&server, "edits")["rows"], json!([]), "the edit repeats the registration");

    send("DELETE", "old");
    send("POST", "new");
    let hidden = json!([{ "key": "revision", "registered": "new", "served": "old" }]);
    assert_eq!(get(&server, "edits")["rows"][0]["hiddenMetadata"], hidden);
    assert_contains(
        &cli.ok("explain service orders"),
        "revision=old hides the registered value new",
    );
}

#[test]
fn explain_counts_an_address_of_two_hosts_once() {
    let (server, cli) = start();
    let _clients = [1, 2].map(|number| {
        let client = Host::new(&server, number).connect("naming", None);
        client.register(&ServiceName::public("orders"), &instance("127.0.1.9", 80, &[])).unwrap();
        client
    });

    assert_eq!(cli.json("explain service orders")["instanceCount"], 1);
}

#[test]
fn a_subscription_that_replaces_another_is_a_problem() {
    let (server, cli) = start();
    let _provider = Host::new(&server, 1).registers("orders");
    let host = Host { sdk: "Nacos-Go-Client:v2.3.2", ..Host::new(&server, 2) };
    let client = host.connect("naming", Some("shop"));
    for clusters in ["DEFAULT", "DEFAULT", "DEFAULT,west"] {
        client.subscribe(&ServiceName::public("orders"), clusters).unwrap();
    }

    let problems = || cells(&get(&server, "problems")["rows"], &["kind", "detail"]);
    until("the problem", || problems() == ["replaced-subscription DEFAULT → DEFAULT,west"]);
    assert_eq!(statuses(&cli), ["shop degraded", "orders healthy"]);
}

#[test]
fn an_idle_naming_connection_is_in_no_namespace() {
    let server = Server::start();
    let host = Host::new(&server, 1);
    let _clients = ["naming", "config"].map(|module| host.connect(module, None));

    let modules = |query: &str| cells(&get(&server, query)["rows"], &["module"]);
    until("both", || modules("clients").len() == 2);
    assert_eq!(modules("clients?namespaceId=public"), ["config"]);
}

#[test]
fn a_pause_of_the_node_does_not_backdate_later_connections() {
    let (server, cli) = start();
    send_signal(server.pid(), Signal::STOP);
    std::thread::sleep(Duration::from_secs(4));
    send_signal(server.pid(), Signal::CONT);

    let resumed_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
    let _orders = Host::new(&server, 1).registers("orders");

    let shown = cli.json("app show orders");
    let connected_ms = shown["processes"][0]["connectedTime"].as_u64().unwrap();
    assert!(connected_ms + 1_000 > resumed_ms, "{connected_ms} is before {resumed_ms}");
}
