//! The startup summary, the actuator routes, and nodes that compete for a port.

use crate::cli::support::{Cli, RunningCommand, assert_contains};
use nacre_client::{Client, Profile};
use nacre_testkit::certificates::{Certificates, as_strs};
use nacre_testkit::guard::local_only;
use nacre_testkit::http::{request, send};
use nacre_testkit::server::{Directory, Server, binary, free_port};
use nacre_testkit::tool::run_tool;
use nacre_testkit::wait::until;
use std::fs::{self, File};
use std::io::Write;
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::time::Duration;

const NO_CONSOLE_PORT: &str = "-D nacos.deployment.type=server";

fn start_node(flags: &str) -> (Cli, RunningCommand) {
    let cli = Cli::new("unused");
    let running = cli.spawn(&format!("-D nacre.shards=1 {flags}"), "");
    (cli, running)
}

fn startup_summary(flags: &str) -> String {
    let (_cli, node) = start_node(flags);
    node.wait_for_stdout("Authentication:");
    node.output().stdout
}

#[test]
fn startup_summary_shows_addresses_data_directory_and_auth_status() {
    let (port, console) = (free_port(), free_port());
    let (cli, node) = start_node(&format!("--port {port} -D nacos.console.port={console}"));
    node.wait_for_stdout("Authentication:  off");
    let output = node.output();
    for part in [
        format!("Console:         http://127.0.0.1:{port}/nacos/\n"),
        format!("http://127.0.0.1:{console}/\n"),
        format!("Client address:  127.0.0.1:{port}\n"),
        format!("Data directory:  {}\n", cli.path("data").canonicalize().unwrap().display()),
    ] {
        assert_contains(&output.stdout, &part);
    }
    assert_contains(&output.stderr, "nacre serves");
}

#[test]
fn startup_summary_explains_the_number_of_shards() {
    let flags = format!("--port {} {NO_CONSOLE_PORT}", free_port());
    let summary = startup_summary(&flags);
    assert_contains(&summary, "Shards:          1, ");
    assert_contains(&summary, "pinned (set by nacre.shards)\n");
}

#[test]
fn startup_summary_and_version_say_when_the_binary_is_not_fully_optimized() {
    let (_cli, node) = start_node(&format!("--port {} {NO_CONSOLE_PORT}", free_port()));
    node.wait_for_stdout("Authentication:");
    let output = node.output();
    let version = Command::new(binary()).arg("version").output().unwrap().stdout;
    let version = String::from_utf8(version).unwrap();

    let Some((_, notice)) = version.split_once("\noptimization: ") else {
        assert!(!output.stdout.contains("Optimization:"));
        return assert_contains(&output.stderr, r#"optimization="full""#);
    };
    assert_contains(notice, "--profile dist");
    assert_contains(&output.stdout, &format!("Optimization:    {notice}"));
}

#[test]
fn incoming_cpu_is_ignored_with_a_warning_unless_the_shards_are_pinned() {
    const WARNING: &str = "nacre.connection.incoming-cpu is ignored";
    let cpus = std::thread::available_parallelism().unwrap().get();
    let shards = format!("nacre.shards={}", cpus + 1);
    for settings in [&["-D", &shards][..], &[]] {
        let flag = ["-D", "nacre.connection.incoming-cpu=true"];
        let server = Server::start_with(&[&flag[..], settings].concat());
        until("the node logs its start", || server.log().contains("nacre serves"));

        assert_eq!(server.log().contains(WARNING), server.log().contains("pinned=false"));
        Client::connect(server.grpc_address(), Profile::default()).expect("a connection");
    }
}

#[test]
fn a_blocked_standard_output_does_not_delay_the_shutdown() {
    let (_reader, mut stdout) = UnixStream::pair().unwrap();
    stdout.set_nonblocking(true).unwrap();
    while stdout.write(&[0; 4096]).is_ok() {}
    stdout.set_nonblocking(false).unwrap();
    let (home, port) = (Directory::new("blocked-stdout"), free_port());
    let log = home.path().join("log");
    // `timeout` passes SIGTERM on, and kills a node that ignores it.
    let mut node = local_only("timeout");
    node.args(["--foreground", "--signal=KILL", "120"]).arg(binary());
    node.args(["--port", &port.to_string()]).args(NO_CONSOLE_PORT.split(' '));
    node.current_dir(home.path()).stdout(OwnedFd::from(stdout));
    let mut node = node.stderr(File::create(&log).unwrap()).spawn().unwrap();
    until("the node is ready", || fs::read_to_string(&log).unwrap().contains("nacre serves"));
    assert!(Command::new("kill").arg(node.id().to_string()).status().unwrap().success());
    assert_eq!(node.wait().unwrap().code(), Some(0));
}

#[test]
fn startup_summary_reflects_the_settings() {
    let (port, certificates) = (free_port(), Certificates::generate());
    let tls = as_strs(&certificates.http_arguments()).join(" ");
    let text = startup_summary(&format!(
        "--host ::1 --port {port} {NO_CONSOLE_PORT} {tls} -D nacos.server.contextPath=/registry \
         -D nacos.core.auth.enabled=true"
    ));
    assert_contains(&text, &format!("https://[::1]:{port}/registry/\n"));
    assert_contains(&text, &format!("HTTP on port {port} (TLS), context path /registry"));
    assert_contains(&text, "create the administrator: nacre user admin --data /");

    let flags =
        format!("--port {} {NO_CONSOLE_PORT} -D nacos.console.ui.enabled=false", free_port());
    assert_contains(&startup_summary(&flags), "Console:         disabled");
}

#[test]
fn startup_summary_keeps_json_log_parseable() {
    let mut server = Server::start_with(&["-D", "nacre.log.format=json"]);
    server.terminate();
    let log = server.log();
    assert_contains(&log, &format!(r#""console_url":"http://{}/nacos/""#, server.address()));
    assert!(
        log.lines().all(|line| serde_json::from_str::<serde_json::Value>(line).is_ok()),
        "{log}"
    );
}

#[test]
fn a_shutdown_that_waits_for_clients_is_logged() {
    let server = Server::start();
    let _client = Client::connect(server.grpc_address(), Profile::default()).expect("connect");
    server.send_sigterm();
    until("the log line", || server.log().contains("waiting for clients to disconnect"));
}

#[track_caller]
fn assert_response(port: u16, path: &str, status: u16, body: &str) {
    let response = send(port, "GET", path);
    assert_eq!(response.status, status, "{path}: {}", response.text());
    assert_contains(response.text(), body);
}

#[test]
fn the_actuator_needs_no_login_in_any_function_mode() {
    for mode in ["naming", "config"] {
        let (port, console) = (free_port(), free_port());
        let (_cli, node) = start_node(&format!(
            "--port {port} -D nacos.console.port={console} -D nacos.functionMode={mode} \
             -D nacos.core.auth.enabled=true -D nacos.server.contextPath=/registry"
        ));
        node.wait_for_stdout("is ready");
        for (port, base) in [(port, "/registry/actuator"), (console, "/actuator")] {
            for path in ["health", "health/liveness", "health/readiness"] {
                assert_response(port, &format!("{base}/{path}"), 200, r#"{"status":"UP"}"#);
            }
            assert_response(port, base, 200, &format!(r#""href":"{base}/health""#));
        }
    }
}

/// The flags of a node that never becomes ready, because its peers do not exist.
fn flags_with_absent_peers(port: u16, secret: &Directory) -> String {
    let file = secret.path().join("secret");
    std::fs::write(&file, "a secret of at least 16 characters").unwrap();
    let members = [port, free_port(), free_port()].map(|port| format!("127.0.0.1:{port}"));
    format!(
        "-D nacos.member.list={} -D nacre.cluster.secret.file={}",
        members.join(","),
        file.display()
    )
}

#[test]
fn starting_node_reports_down_and_reserves_its_ports() {
    let (port, secret) = (free_port(), Directory::new("secret"));
    let flags = flags_with_absent_peers(port, &secret);
    let _starting = Server::spawn_on(port, &flags.split(' ').collect::<Vec<_>>());
    until("the HTTP port", || request(port, "GET", "/nacos/actuator/health").try_send().is_ok());
    assert_response(port, "/nacos/actuator/health", 503, r#"{"status":"DOWN"}"#);
    assert_response(port, "/nacos/actuator/health/liveness", 200, r#"{"status":"UP"}"#);

    // The starting node has reserved its gRPC port but does not listen on it yet.
    let grpc = port + 1000;
    let (_cli, second) =
        start_node(&format!("--port {} -D nacos.console.port={grpc}", free_port()));
    let expected = format!("cannot listen on 127.0.0.1:{grpc} (console port)");
    assert_contains(&second.assert_exits(6).stderr, &expected);
}

fn assert_only_one_node_serves(mut nodes: [Server; 2]) {
    let has_exited = |node: &mut Server| node.wait_exit(Duration::ZERO).is_some();
    let serves = |node: &Server| node.log().contains("nacre serves");
    until("each node serves or exits", || nodes.iter_mut().all(|it| serves(it) || has_exited(it)));
    assert_eq!(nodes.iter().filter(|node| serves(node)).count(), 1);
    let loser = nodes.iter_mut().find(|node| !serves(node)).unwrap();
    assert_eq!(loser.wait_exit(Duration::ZERO).unwrap().code(), Some(6));
    assert_contains(&loser.log(), "another process listens on this port");
}

#[test]
fn only_one_of_two_nodes_on_the_same_port_starts() {
    let port = free_port();
    assert_only_one_node_serves([(); 2].map(|()| Server::spawn_on(port, &[])));
}

#[test]
fn only_one_of_two_nodes_with_overlapping_ports_starts() {
    let (first, second) = (free_port(), free_port());
    assert_only_one_node_serves([(first, second), (second, first)].map(|(port, other)| {
        let dns = format!("nacre.dns.port={}", other + 1000);
        Server::spawn_on(port, &["-D", &dns])
    }));
}

#[test]
fn nodes_share_a_port_on_different_addresses() {
    let port = free_port();
    let nodes = ["127.0.0.2", "127.0.0.3,127.0.0.3"]
        .map(|host| start_node(&format!("--host {host} --port {port} {NO_CONSOLE_PORT}")));
    nodes.iter().for_each(|(_, node)| node.wait_for_stdout("is ready"));
}

#[test]
fn ready_lines_of_nacos_2_and_3_are_printed_on_request() {
    let flags =
        format!("--port {} {NO_CONSOLE_PORT} -D nacre.log.nacos-ready-line=true", free_port());
    let (_cli, node) = start_node(&flags);

    for part in ["Nacos", "Nacos Server API", "Nacos Console"] {
        node.wait_for_stdout(&format!("{part} started successfully in "));
    }
}

#[test]
fn only_the_asterisk_serves_both_ip_families() {
    let has_ipv6 = nacre_prerequisites::has_ipv6();
    for (host, serves_ipv6) in [("*", has_ipv6), ("0.0.0.0", false)] {
        let port = free_port();
        let (_cli, node) = start_node(&format!("--host {host} --port {port} {NO_CONSOLE_PORT}"));
        node.wait_for_stdout("Authentication:  on");

        for port in [port, port + 1_000] {
            assert!(TcpStream::connect(("127.0.0.1", port)).is_ok(), "{host}");
            assert_eq!(TcpStream::connect(("::1", port)).is_ok(), serves_ipv6, "{host}");
        }
    }
}

#[test]
fn member_list_in_the_other_ip_family_is_rejected() {
    let cli = Cli::new("unused");
    for (host, member, message) in [
        ("0.0.0.0", "[::1]", "has IPv6 addresses"),
        ("127.0.0.1", "[::1]", "has IPv6 addresses"),
        ("::", "127.0.0.1", "has IPv4 addresses"),
    ] {
        let line = format!(
            "check-config --host {host} -D nacos.member.list={member}:8848,{member}:8850 \
             -D nacre.cluster.secret=0123456789abcdef"
        );
        cli.fails(3, &line, message);
        cli.fails(3, &format!("{line} -D nacos.inetutils.ip-address={member}"), message);
    }
}

#[test]
fn health_check_works_if_the_data_directory_cannot_hold_the_socket() {
    let home = Directory::new("server");
    let [data, copy] = ["data", "copy"].map(|name| home.path().join(name));
    fs::create_dir_all(data.join("nacre.sock")).unwrap();
    let mut server = Server::start_in(home, &[], &[]);
    let check = |directory| run_tool(directory, &["status", "--ready"]).exit;
    assert_eq!(check(&data), 0);

    let name = fs::read_to_string(data.join("nacre.sock.name")).unwrap();
    fs::create_dir(&copy).unwrap();
    fs::write(copy.join("nacre.sock.name"), &name).unwrap();
    assert_eq!(check(&copy), 1, "a copy leads to the original's node");

    fs::write(data.join("nacre.sock.name"), format!("1{name}")).unwrap();
    assert_eq!(check(&data), 1, "the socket of another user is trusted");

    server.kill_and_restart();
    assert_eq!(check(&data), 0);
    server.kill();
    assert_eq!(check(&data), 1);
}
