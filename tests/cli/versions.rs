//! The lowest cluster version, and what a command says about a server that lacks its route.

use crate::cli::support::{Cli, assert_contains};
use nacre_testkit::server::{Server, free_port};
use nacre_testkit::tool::data_dir;
use nacre_testkit::wait::WAIT;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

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
fn command_without_its_route_advises_an_upgrade() {
    let cli = Cli::new(&start_server_without_routes().to_string());
    let advice = format!("upgrade it to nacre {}", env!("CARGO_PKG_VERSION"));

    for command in ["problems", "outage list", "timeline", "app list", "token list"] {
        cli.fails(2, command, &advice);
    }
    cli.fails(2, "site list", "built without sites");
}

#[test]
fn new_standalone_node_has_the_highest_version_that_it_allows() {
    let server = Server::start_with(&["-D", "nacre.cluster.max-version=11"]);

    assert_eq!(server.run_command(&["status", "--json"]).json()["cluster_version"], 11);
}

#[test]
fn limit_below_the_oldest_version_is_refused_before_any_file_is_created() {
    for version in [1, 10] {
        let limit = format!("nacre.cluster.max-version={version}");
        let mut server = Server::spawn_on(free_port(), &["-D", &limit]);

        assert!(!server.wait_exit(WAIT).expect("the node exits").success());
        assert_contains(&server.log(), "needs cluster version 11");
        assert_contains(&server.log(), "Remove the setting on every node");
        assert!(!data_dir(&server).exists());
    }
}
