//! Proxyless gRPC clients (`xds:///orders`) call a service while its instances change and the
//! server is killed. No call may fail. `proxyless.py` documents the clients' output format.

use crate::tools::envoy::send_instance_request;
use crate::tools::has_tool;
use nacre_testkit::paths::repository;
use nacre_testkit::process::Process;
use nacre_testkit::server::Server;
use nacre_testkit::wait::WAIT;
use serde_json::json;
use std::collections::{BTreeSet, VecDeque};
use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread;

/// Number of recent responses used to determine which servers are being called.
const RECENT_RESPONSES: usize = 50;
/// The sample size for checking weights. The standard deviation of a 3/4 share is 0.02.
const WEIGHT_SAMPLES: u32 = 400;
/// Maximum number of buffered output lines of the client, which blocks when the buffer is full.
const LINES_MAX: usize = 1_024;

struct ProxylessClient {
    child: Process,
    lines: Receiver<String>,
    latest: VecDeque<u16>,
}

impl ProxylessClient {
    fn start(server: &Server, tool: &str, script: &[&str]) -> Self {
        let root = repository();
        let bootstrap = json!({
            "node": {"id": "test", "locality": {}},
            "xds_servers": [{
                "server_uri": server.grpc_address().to_string(),
                "channel_creds": [{"type": "insecure"}],
                "server_features": ["xds_v3"],
            }],
        });
        let mut child = Command::new(root.join("target/tools").join(tool))
            .args(script.iter().map(|script| root.join(script)))
            .env("GRPC_XDS_BOOTSTRAP_CONFIG", bootstrap.to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("run the client");
        let stdout = BufReader::new(child.stdout.take().expect("a pipe"));
        let (sender, lines) = sync_channel(LINES_MAX);
        thread::spawn(move || {
            stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Self { child: Process(child), lines, latest: VecDeque::new() }
    }

    fn read_line(&mut self) -> String {
        if let Ok(line) = self.lines.recv_timeout(WAIT) {
            return line;
        }
        let _ = self.child.kill();
        let mut errors = String::new();
        let _ = self.child.stderr.take().expect("a pipe").read_to_string(&mut errors);
        panic!("the client has stopped, after responses from {:?}: {errors}", self.latest);
    }

    fn start_calls(&mut self) {
        let mut input = self.child.stdin.take().expect("a pipe");
        input.write_all(b"\n").expect("the client reads");
    }

    fn read_response(&mut self) {
        let port = self.read_line().parse().expect("a port");
        self.latest.truncate(RECENT_RESPONSES - 1);
        self.latest.push_front(port);
    }

    fn wait_until_served_by(&mut self, ports: &[u16]) {
        let expected: BTreeSet<_> = ports.iter().collect();
        self.latest.clear();
        let mut calls = 0_u64;
        while self.latest.len() < RECENT_RESPONSES
            || self.latest.iter().collect::<BTreeSet<_>>() != expected
        {
            self.read_response();
            calls += 1;
            assert!(calls < 1_000_000, "responses from {:?}, not {expected:?}", self.latest);
        }
    }

    /// Returns the fraction of the next `WEIGHT_SAMPLES` responses sent by the server on `port`.
    fn response_share(&mut self, port: u16) -> f64 {
        let mut hits = 0;
        for _ in 0..WEIGHT_SAMPLES {
            self.read_response();
            hits += u32::from(self.latest[0] == port);
        }
        f64::from(hits) / f64::from(WEIGHT_SAMPLES)
    }
}

fn assert_proxyless_discovery(tool: &str, script: &[&str]) {
    if !has_tool(tool) {
        return;
    }
    let mut server = Server::start();
    let mut client = ProxylessClient::start(&server, tool, script);
    let ports = client.read_line();
    let ports: Vec<u16> = ports.split(' ').map(|port| port.parse().expect("a port")).collect();
    let [first, second, third] = ports[..] else { panic!("{ports:?}") };
    send_instance_request(&server, "POST", first, "");
    client.start_calls();
    client.wait_until_served_by(&[first]);
    send_instance_request(&server, "POST", second, "&weight=3");
    client.wait_until_served_by(&[first, second]);
    let share = client.response_share(second);
    assert!((0.6..0.9).contains(&share), "the share of calls is {share}, expected about 0.75");
    send_instance_request(&server, "PUT", second, "&weight=2&metadata=zone%3Db");
    send_instance_request(&server, "POST", third, "&metadata=zone%3Db");
    client.wait_until_served_by(&[first, second, third]);
    send_instance_request(&server, "DELETE", first, "");
    client.wait_until_served_by(&[second, third]);
    send_instance_request(&server, "PUT", second, "&metadata=zone%3Dc");
    send_instance_request(&server, "DELETE", third, "");
    client.wait_until_served_by(&[second]);
    server.kill();
    client.wait_until_served_by(&[second]);
    server.start_again();
    send_instance_request(&server, "POST", first, "");
    client.wait_until_served_by(&[first, second]);
}

#[test]
fn a_python_client_finds_its_servers_without_a_proxy() {
    assert_proxyless_discovery("grpcio", &["tests/tools/proxyless.py"]);
}

#[test]
fn a_node_client_finds_its_servers_without_a_proxy() {
    assert_proxyless_discovery("grpcjsxds", &[]);
}

#[test]
#[ignore = "slow: tests/run --all"]
fn a_go_client_finds_its_servers_without_a_proxy() {
    assert_proxyless_discovery("grpcgoxds", &[]);
}

#[test]
fn a_java_client_finds_its_servers_without_a_proxy() {
    assert_proxyless_discovery("grpcjavaxds", &[]);
}
