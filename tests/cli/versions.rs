//! What commands say about a held cluster version, and about a server of an earlier release.

use crate::cli::administration::wait_until_healthy;
use crate::cli::support::{Cli, assert_contains};
use nacre_testkit::auth_checks::AuthNode;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::{Server, free_port};
use nacre_testkit::tool::{data_dir, run_tool_with};
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

const HELD_HERE: &str = "; held by nacre.cluster.max-version on this node";

/// Only an authenticated user may read a node's status over HTTP. Version 0 sets no limit.
fn start_held_at(version: u16) -> (Server, Cli) {
    let node = AuthNode::start(&["-D".to_owned(), format!("nacre.cluster.max-version={version}")]);
    let cli = Cli::new(&node.server.address()).env("NACRE_TOKEN", &node.admin_token);
    (node.server, cli)
}

/// Starts a server that has only the route with which every command begins.
fn start_server_without_routes() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();

    thread::spawn(move || listener.incoming().for_each(|stream| respond(&stream.unwrap())));
    address
}

fn respond(mut stream: &TcpStream) {
    let lines = BufReader::new(stream).lines().map(Result::unwrap);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();

    let (status, body) = if head[0].contains("/server/state") {
        ("200 OK", r#"{"cluster_id":"1","auth_enabled":"false","login_page_enabled":"false"}"#)
    } else {
        ("404 Not Found", "unknown path: HTTP API")
    };
    let headers = format!("connection: close\r\ncontent-length: {}", body.len());
    write!(stream, "HTTP/1.1 {status}\r\n{headers}\r\n\r\n{body}").unwrap();
}

#[test]
fn a_command_names_the_release_that_it_needs() {
    let cli = Cli::new(&start_server_without_routes().to_string());

    for (command, release) in [
        ("problems", "0.3.0"),
        ("site list", "0.3.0"),
        ("auth check", "0.4.0"),
        ("outage list", "0.5.0"),
        ("timeline", "0.5.0"),
        ("app list", "0.6.0"),
        ("config rollback --since 1h", "0.6.0"),
    ] {
        let message = cli.exits(2, command).stderr;
        assert_contains(&message, &format!("needs nacre {release} or later"));
        assert_contains(&message, "upgrade it");
    }
    cli.fails(2, "token list", &format!("upgrade it to nacre {}", env!("CARGO_PKG_VERSION")));
}

#[test]
fn a_command_names_the_cluster_version_that_it_needs() {
    let (_server, cli) = start_held_at(2);
    cli.put_config("a.yaml", "size: 1\n");
    cli.write("a.yaml", "size: 2\n");
    cli.write("configs/DEFAULT_GROUP/b.yaml", "size: 2\n");

    for (command, version) in [
        ("config put a.yaml a.yaml -m larger", 3),
        ("config apply configs --propose", 5),
        ("policy set review", 5),
        ("namespace networks public --allow 127.0.0.0/8", 10),
    ] {
        let message = cli.exits(2, command).stderr;
        assert_contains(&message, &format!("needs cluster version {version}: "));
        assert_contains(&message, "upgrade all nodes, and remove nacre.cluster.max-version");
    }
}

#[test]
fn a_low_cluster_version_is_reported_once_for_several_servers() {
    let (server, cli) = start_held_at(9);
    let servers = format!("127.0.0.1:{},{}", free_port(), server.address());

    let command = format!("namespace networks public --allow 127.0.0.0/8 --server {servers}");
    let message = cli.exits(2, &command).stderr;
    assert_contains(&message, "needs cluster version 10: ");
    assert!(!message.contains("no server is available"), "{message}");
}

#[test]
fn the_low_version_of_a_new_standalone_node_is_not_held() {
    let (server, cli) = start_held_at(0);

    let local = server.run_command(&["status"]).stdout;
    assert_contains(&local, "; rises when a feature needs it\n");

    assert_eq!(cli.ok("cluster status"), "this node is standalone\n");
    assert!(!cli.ok("status").contains("cluster version"));
}

#[test]
fn every_status_of_a_standalone_node_reports_a_hold() {
    for (version, reason) in [(1, HELD_HERE), (10, "is held at 10 by nacre.cluster.max-version")] {
        let (server, cli) = start_held_at(version);

        assert_contains(&server.run_command(&["status"]).stdout, reason);
        assert_contains(&cli.ok("status"), reason);
        assert_contains(&cli.ok("cluster status"), reason);
    }
}

#[test]
fn the_status_of_a_cluster_names_the_node_that_holds_the_version() {
    let settings = ["nacos.core.auth.enabled=true", "nacre.cluster.max-version=9"];
    let mut nodes = Nodes::start_with(3, &settings);
    run_tool_with(&data_dir(&nodes.nodes[0]), &["user", "admin"], "first-secret\n").expect_ok();

    for node in &mut nodes.nodes[..2] {
        node.remove_setting("nacre.cluster.max-version");
        node.terminate();
        node.start_again();
    }

    let cli = Cli::new(&nodes.nodes[0].address());
    let cli = cli.env("NACRE_USER", "nacos").env("NACRE_PASSWORD", "first-secret");
    wait_until_healthy(&cli);

    let status = cli.ok("status");
    let holds: Vec<_> = status.lines().filter(|line| line.contains("cluster version")).collect();
    let [hold] = holds[..] else { panic!("{status}") };
    assert_contains(hold, &format!("{}: cluster version 9 (", nodes.nodes[2].address()));
    assert_contains(hold, HELD_HERE);

    assert_contains(&cli.ok("cluster status"), "; held while a member is down, runs an older");
}
