//! Three nodes behind real HAProxy, nginx and Envoy, with the configurations in `tuning/proxies`.

mod proxy;
mod rotation;

use crate::sdk::driver::{Instance, SdkDriver, instance_set};
use crate::sdk::properties_large::check_large_messages;
use crate::sdk::secure_cluster::{PASSWORD, SecureCluster};
use nacre_testkit::certificates::{Certificates, as_strs};
use nacre_testkit::http::{self, Client};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::prepared::{can_run_sdk_driver, has_tool, tool_command};
use nacre_testkit::server::{Server, free_port};
use nacre_testkit::testbed::assert_throughout;
use nacre_testkit::tool::run_ok;
use nacre_testkit::wait::{StopOnDrop, until};
use proxy::{PROXY_SOURCE, Proxy};
use rustix::net::sockopt::set_socket_linger;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::Write;
use std::net::TcpStream;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const JAVA: &str = "java-2.5.1";
const GO: &str = "go-2.3.2";

const PROVIDERS: u8 = 30;

/// The default and maximum of `maxContent`.
const LARGEST_CONFIG_BYTES: usize = 10 << 20;

fn trust_proxy() -> String {
    format!("nacre.proxy-protocol.trusted-proxies={PROXY_SOURCE}")
}

/// Publishes the largest config through the typed API at `port`, and reads it back.
fn check_largest_config(port: u16, home: &Path) {
    let address = format!("127.0.0.1:{port}");
    let call = |method: &str, request: Value| {
        let file = home.join("request.json");
        fs::write(&file, request.to_string()).expect("write the request");
        let mut grpcurl = tool_command("grpcurl");
        grpcurl.args(["-plaintext", "-max-time", "60", "-max-msg-sz", "20000000", "-d", "@"]);
        grpcurl.args([&address, &format!("nacre.config.v1.ConfigService/{method}")]);
        run_ok(grpcurl.stdin(File::open(file).expect("open the request")))
    };

    // The same limit applies to the whole gRPC message, which also has the name.
    let content = "x".repeat(LARGEST_CONFIG_BYTES - 32);
    let name = json!({"data_id": "largest"});
    call("PublishConfig", json!({"key": name, "content": content}));
    until("the config is read", || call("GetConfig", json!({"key": name})).contains(&content));
}

fn sdks_work_without_tls(file: &str) {
    let nodes = Nodes::start_with(3, &[&trust_proxy()]);
    let proxy = Proxy::start(file, &nodes, None);
    let [mut provider, mut consumer] = [(); 2].map(|()| {
        let mut driver = SdkDriver::start(GO);
        driver.call_ok("connect", json!({"server": format!("127.0.0.1:{}", proxy.port)}));
        driver
    });

    let instance = Instance::new(1, "first");
    consumer.subscribe("orders");
    provider.register("orders", &instance);
    consumer.wait_push("orders", &instance_set(&[&instance]));
    drop(provider);
    consumer.wait_push("orders", &instance_set(&[]));

    check_largest_config(proxy.port + 1_000, nodes.nodes[0].home());
    let target = "/nacos/v1/cs/configs?dataId=over-http&group=g";
    let content = "x".repeat(LARGEST_CONFIG_BYTES);
    http::request(proxy.port, "POST", target).form(&[("content", &content)]).send_ok();
}

#[test]
fn sdks_and_the_largest_config_pass_each_tcp_proxy() {
    let tools = ["grpcurl", "haproxy", "nginx", "envoy"];
    if can_run_sdk_driver(GO) && tools.into_iter().all(has_tool) {
        ["haproxy.cfg", "nginx.conf", "envoy.yaml"].into_iter().for_each(sdks_work_without_tls);
    }
}

#[test]
fn compressed_messages_pass_each_tcp_proxy() {
    let sdks = [JAVA, "python-3.2.0"];
    let tools = ["haproxy", "nginx", "envoy"];
    if !sdks.into_iter().all(can_run_sdk_driver) || !tools.into_iter().all(has_tool) {
        return;
    }

    for file in ["haproxy.cfg", "nginx.conf", "envoy.yaml"] {
        let nodes = Nodes::start_with(3, &[&trust_proxy()]);
        let proxy = Proxy::start(file, &nodes, None);
        let address = format!("127.0.0.1:{}", proxy.port);
        for sdk in sdks {
            check_large_messages(sdk, &mut SdkDriver::start(sdk), &nodes.nodes, &address);
        }
    }
}

#[test]
fn largest_config_passes_each_http2_proxy() {
    if ["grpcurl", "nginx", "envoy"].into_iter().all(has_tool) {
        let nodes = Nodes::start(3);
        for file in ["nginx-grpc.conf", "envoy-grpc.yaml"] {
            check_largest_config(Proxy::start(file, &nodes, None).port, nodes.nodes[0].home());
        }
    }
}

fn start_secure_cluster() -> SecureCluster {
    SecureCluster::start(&[&trust_proxy()])
}

impl SecureCluster {
    fn connection_ids(&self) -> Vec<String> {
        let target = "/nacos/v3/console/nacre/clients?pageSize=100";
        let request = self.https(&self.nodes.nodes[0]).request("GET", target);
        let page = request.header("accessToken", &self.token).send_ok().data();
        let rows = page["rows"].as_array().unwrap_or_else(|| panic!("{page}")).iter();
        let mut ids =
            Vec::from_iter(rows.filter_map(|row| row["clientId"].as_str()).map(Into::into));
        ids.sort();
        ids
    }
}

fn connect_java(driver: &mut SdkDriver, port: u16) {
    let server = format!("https://localhost:{port}");
    driver.call_ok("connect", json!({"server": server, "username": "nacos", "password": PASSWORD}));
}

/// Polls a node until `should_stop`. Returns each instance count other than [`PROVIDERS`].
fn watch_for_losses(node: &Client, token: &str, should_stop: &AtomicBool) -> Vec<usize> {
    let target = "/nacos/v1/ns/instance/list?serviceName=orders&groupName=JUDGED";
    let mut counts = Vec::new();
    while !should_stop.load(Ordering::Relaxed) {
        let response = node.request("GET", target).header("accessToken", token).try_send();
        if let Some(list) = response.ok().filter(|response| response.status == 200) {
            counts.push(list.json()["hosts"].as_array().expect("instances").len());
        }
        std::thread::sleep(Duration::from_millis(200));
    }

    assert!(!counts.is_empty(), "the node never responded");
    counts.retain(|count| *count != usize::from(PROVIDERS));
    counts
}

fn rolling_restarts_lose_no_instance(file: &str, sdk: &str, restarts: usize) {
    assert_no_instance_is_lost(file, sdk, |cluster, _| {
        for node in (0..3).cycle().take(restarts) {
            assert!(cluster.nodes.nodes[node].terminate().success());
            cluster.nodes.nodes[node].respawn();
            cluster.wait_healthy(node);
        }
    });
}

fn proxy_restarts_lose_no_instance(file: &str) {
    assert_no_instance_is_lost(file, JAVA, |cluster, proxy| {
        for _ in 0..5 {
            let old = cluster.connection_ids();
            proxy.restart();
            until("the clients have returned", || {
                let new = cluster.connection_ids();
                new.len() == old.len() && new.iter().all(|id| !old.contains(id))
            });
            // Outlast the registrations, and the 5 s in which any disconnect is then retained.
            std::thread::sleep(Duration::from_secs(9));
        }
    });
}

fn assert_no_instance_is_lost(
    file: &str,
    sdk: &str,
    disturb: impl FnOnce(&mut SecureCluster, &mut Proxy),
) {
    let mut cluster = start_secure_cluster();
    let mut proxy =
        Proxy::start(file, &cluster.nodes, Some(&cluster.certificates.path("authority")));
    let mut java = cluster.start_java(sdk);
    let instances = Vec::from_iter((1..=PROVIDERS).map(|number| Instance::new(number, "live")));
    for instance in &instances {
        connect_java(&mut java, proxy.port);
        until("a registration", || java.try_register("orders", instance).is_ok());
    }
    let all = instances.iter().cloned().collect();
    connect_java(&mut java, proxy.port);
    java.subscribe("orders");
    java.wait_push("orders", &all);

    // A JVM that is still loading its classes may abandon its first handshake.
    let setup_lengths = Vec::from_iter(cluster.nodes.nodes.iter().map(|node| node.log().len()));

    let should_stop = AtomicBool::new(false);
    let watched = Vec::from_iter(cluster.nodes.nodes.iter().map(|node| cluster.https(node)));
    let token = cluster.token.clone();
    let losses: Vec<usize> = std::thread::scope(|scope| {
        let stop = StopOnDrop(&should_stop);
        let (token, should_stop) = (&token, &should_stop);
        let watch = |node| scope.spawn(move || watch_for_losses(node, token, should_stop));
        let watchers = Vec::from_iter(watched.iter().map(watch));

        disturb(&mut cluster, &mut proxy);
        assert_stable_with_own_addresses(&cluster);

        drop(stop);
        watchers.into_iter().flat_map(|watcher| watcher.join().expect("a watcher")).collect()
    });

    assert_eq!(losses, [] as [usize; 0]);
    assert!(java.take_pushes("orders").iter().all(|pushed| *pushed == all));
    for (node, setup_length) in cluster.nodes.nodes.iter().zip(setup_lengths) {
        // With this alert, a JVM on a busy host gives up a handshake.
        let is_fault =
            |it: &str| it.contains("TLS handshake failed") && !it.contains("CloseNotify");
        assert!(!node.log()[setup_length..].lines().any(is_fault), "{}", node.log_tail());
        assert!(!node.log().contains("rejected a connection"), "{}", node.log_tail());
    }
}

/// 31 clients are balanced if no node has more than 20. Then no connection may change any more.
fn assert_stable_with_own_addresses(cluster: &SecureCluster) {
    until("the clients have returned and are balanced", || {
        let count =
            |node: &Server| node.run_command(&["status", "--json"]).json()["clients"].as_u64();
        let counts = Vec::from_iter(cluster.nodes.nodes.iter().filter_map(count));
        counts.iter().all(|count| *count <= 20)
            && counts.iter().sum::<u64>() == u64::from(PROVIDERS) + 1
            && cluster.connection_ids().len() == usize::from(PROVIDERS) + 1
    });

    let ids = cluster.connection_ids();
    assert!(ids.iter().all(|id| id.contains("_127.0.0.1_")), "{ids:?}");
    assert_throughout(Duration::from_secs(20), || assert_eq!(cluster.connection_ids(), ids));
}

/// HAProxy ends a health check with a reset, but in the tests below only rarely during a handshake.
#[test]
fn reset_during_a_handshake_is_not_logged_as_a_failure() {
    const HANDSHAKE_RECORD_START: [u8; 3] = [22, 3, 1];

    let certificates = Certificates::generate();
    let mut arguments = certificates.http_arguments();
    arguments.push("-Dnacre.shards=1".to_owned());
    let server = Server::spawn_on(free_port(), &as_strs(&arguments));

    // The only shard handles earlier input before it completes a request on a new connection.
    let responds = || {
        let client = Client::with_tls(&server, Path::new(&certificates.path("authority")));
        client.request("GET", "/nacos/actuator/health").try_send().is_ok()
    };
    until("the node is ready", || server.log().contains("nacre serves"));

    let mut check = TcpStream::connect(server.address()).unwrap();
    check.write_all(&HANDSHAKE_RECORD_START).unwrap();
    assert!(responds());

    set_socket_linger(&check, Some(Duration::ZERO)).unwrap();
    drop(check);
    assert!(responds());

    // A real failure must be the first one in the log.
    let _ = http::request(&server, "GET", "/").try_send();
    until("a failure is logged", || server.log().contains("TLS handshake failed"));
    assert!(server.log().contains("plain HTTP total=1"), "{}", server.log_tail());
}

#[test]
fn rolling_restarts_behind_haproxy_lose_no_instance() {
    if can_run_sdk_driver(JAVA) && has_tool("haproxy") {
        rolling_restarts_lose_no_instance("haproxy.cfg", JAVA, 10);
    }
}

#[test]
fn rolling_restarts_behind_nginx_lose_no_instance() {
    if can_run_sdk_driver(JAVA) && has_tool("nginx") {
        rolling_restarts_lose_no_instance("nginx.conf", JAVA, 10);
    }
}

#[test]
fn rolling_restarts_behind_envoy_lose_no_instance() {
    let sdk = "java-3.2.1";
    if can_run_sdk_driver(sdk) && has_tool("envoy") {
        rolling_restarts_lose_no_instance("envoy.yaml", sdk, 3);
    }
}

#[test]
fn restarting_haproxy_loses_no_instance() {
    if can_run_sdk_driver(JAVA) && has_tool("haproxy") {
        proxy_restarts_lose_no_instance("haproxy.cfg");
    }
}

#[test]
fn restarting_nginx_loses_no_instance() {
    if can_run_sdk_driver(JAVA) && has_tool("nginx") {
        proxy_restarts_lose_no_instance("nginx.conf");
    }
}
