//! Clients behind nginx and Envoy, with the configurations in `tuning/proxies`.

use crate::sdk::driver::{Instance, SdkDriver, instance_set};
use nacre_testkit::prepared::{can_run_sdk_driver, has_tool, run, tool_command};
use nacre_testkit::process::Process;
use nacre_testkit::server::{Directory, Server, free_port};
use serde_json::json;
use std::fs;
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const SDK: &str = "go-2.3.2";

const START_TIMEOUT: Duration = nacre_testkit::wait::WAIT;

struct Proxy {
    _child: Process,
    /// The HTTP port for SDKs; their gRPC port is 1000 higher.
    port: u16,
    typed_port: u16,
    _home: Directory,
}

impl Proxy {
    /// Copies `file` from `tuning/proxies`, inserts the test's addresses as `format_address` writes
    /// them, and starts the proxy. `command` receives the copy's path and directory.
    fn start(
        file: &str,
        format_address: impl Fn(&str, u16) -> String,
        server: &Server,
        command: impl FnOnce(&str, &str) -> Command,
    ) -> Self {
        let (port, typed_port) = (free_port(), free_port());
        let (node, listen) =
            (|port| format_address("10.0.0.5", port), |port| format_address("0.0.0.0", port));
        let root = env!("CARGO_MANIFEST_DIR");
        let text = fs::read_to_string(format!("{root}/tuning/proxies/{file}"));
        let mut text = text.expect("the configuration");
        for (from, to) in [
            (node(8848), node(server.http_port())),
            (node(9848), node(server.grpc_address().port())),
            (listen(8848), listen(port)),
            (listen(9848), listen(port + 1000)),
            (listen(9080), listen(typed_port)),
        ] {
            assert!(text.contains(&from), "{file} has {from}");
            text = text.replace(&from, &to);
        }
        let text = text.replace("10.0.0.5", "127.0.0.1").replace("0.0.0.0", "127.0.0.1");
        let home = Directory::new("proxy");
        let file = home.path().join(file);
        fs::write(&file, text).expect("write the configuration");
        let mut command = command(&file.to_string_lossy(), &home.path().to_string_lossy());
        let child = command.stdout(Stdio::null()).spawn().expect("run the proxy");
        let proxy = Self { _child: Process(child), port, typed_port, _home: home };
        let started_at = Instant::now();
        let is_open = |port: &u16| TcpStream::connect(("127.0.0.1", *port)).is_ok();
        while ![port, port + 1000, typed_port].iter().all(is_open) {
            assert!(started_at.elapsed() < START_TIMEOUT, "the proxy does not listen");
            std::thread::sleep(Duration::from_millis(5));
        }
        proxy
    }

    fn connect_sdk(&self) -> SdkDriver {
        let mut driver = SdkDriver::start(SDK);
        driver.call_ok("connect", json!({"server": format!("127.0.0.1:{}", self.port)}));
        driver
    }

    fn call_typed_api(&self, method: &str, request: &str) {
        let (address, method) = (
            format!("127.0.0.1:{}", self.typed_port),
            format!("nacre.naming.v1.NamingService/{method}"),
        );
        let (is_ok, output) = run("grpcurl", &["-plaintext", "-d", request, &address, &method]);
        assert!(is_ok, "{method}: {output}");
    }
}

/// Checks that SDKs see registrations and disconnects, and a typed API client keeps its lease.
fn check_clients(proxy: &Proxy) {
    let (mut provider, mut consumer) = (proxy.connect_sdk(), proxy.connect_sdk());
    consumer.subscribe("orders");
    let first = Instance::new(1, "first");
    provider.register("orders", &first);
    consumer.wait_push("orders", &instance_set(&[&first]));
    drop(provider);
    consumer.wait_push("orders", &instance_set(&[]));
    let second = r#"{"service": {"name": "orders"}, "instance": {"ip": "10.0.0.2", "port": 80}}"#;
    proxy.call_typed_api("RegisterInstance", second);
    proxy.call_typed_api("RenewLease", second);
    proxy.call_typed_api("DeregisterInstance", second);
}

#[test]
fn clients_work_behind_envoy() {
    if !(can_run_sdk_driver(SDK) && has_tool("grpcurl") && has_tool("envoy")) {
        return;
    }
    let server = Server::start();
    let address = |host: &str, port| format!("address: {host}, port_value: {port}");
    check_clients(&Proxy::start("envoy.yaml", address, &server, |file, _| {
        let mut envoy = tool_command("envoy");
        envoy.args(["--config-path", file, "--concurrency", "1", "--use-dynamic-base-id"]);
        envoy.args(["--log-level", "error"]);
        envoy
    }));
}

#[test]
fn clients_work_behind_nginx() {
    if !(can_run_sdk_driver(SDK) && has_tool("grpcurl") && has_tool("nginx")) {
        return;
    }
    let server = Server::start();
    let address = |host: &str, port| format!("{host}:{port}");
    check_clients(&Proxy::start("nginx.conf", address, &server, |file, home| {
        let mut nginx = Command::new("nginx");
        let more = format!("daemon off; master_process off; pid {home}/pid; error_log {home}/log;");
        nginx.args(["-c", file, "-g", &more]);
        nginx
    }));
}
