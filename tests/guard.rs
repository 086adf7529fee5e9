//! A server that a harness has started cannot address another machine.

use nacre_testkit::guard::local_only;
use nacre_testkit::http::{metric, send_ok};
use nacre_testkit::paths::repository;
use nacre_testkit::server::{Directory, Server, binary, free_port};
use nacre_testkit::skip::{has_programs, skipped};
use nacre_testkit::tool::run_ok;
use nacre_testkit::wait::until;
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::{env, thread};

const IS_ISOLATED: &str = "NACRE_TEST_ISOLATED";
const OWN_IP: &str = "192.0.2.1";
/// It stands for another machine: it is reachable, but is not the address of an interface.
const OTHER_IP: &str = "192.0.2.2";

/// Runs the calling test again in a network namespace without a link to the outside. Its PID
/// namespace ends all processes that `test` starts.
fn in_closed_network(test: fn()) {
    if env::var_os(IS_ISOLATED).is_some() {
        return test();
    }
    if !has_programs(&["unshare", "ip", "python3"]) {
        return;
    }

    let namespaces = ["--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc"];
    if !Command::new("unshare").args(namespaces).arg("true").status().unwrap().success() {
        return skipped("no permission to create namespaces");
    }

    let setup = format!(
        "ip link set lo up
         ip link add own type veth peer name unused
         ip address add {OWN_IP}/32 dev own
         ip route add local {OTHER_IP} dev lo
         exec \"$@\""
    );
    let mut command = Command::new("unshare");
    command.args(namespaces).args(["sh", "-ec", &setup, "sh"]).env(IS_ISOLATED, "1");
    command.arg(env::current_exe().unwrap()).args(["--exact", thread::current().name().unwrap()]);

    let output = run_ok(&mut command);
    assert!(output.contains("1 passed"), "{output}");
}

/// Registers a persistent instance that accepts connections.
fn register(http_port: u16, ip: &str) -> TcpListener {
    let listener = TcpListener::bind((ip, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    TcpStream::connect(address).expect("it is reachable without the guard");
    listener.accept().unwrap();
    listener.set_nonblocking(true).unwrap();

    let query = format!("serviceName=s&ip={ip}&port={}&ephemeral=false", address.port());
    send_ok(http_port, "POST", &format!("/nacos/v1/ns/instance?{query}"));
    listener
}

fn assert_only_this_machine_is_checked(http_port: u16) {
    let other = register(http_port, OTHER_IP);
    let local = ["127.0.0.2", OWN_IP].map(|ip| register(http_port, ip));

    until("a check has failed", || {
        assert!(other.accept().is_err(), "the server has connected to {OTHER_IP}");
        metric(http_port, r#"nacre_health_probes_total{outcome="failed"}"#) >= Some(1.0)
    });
    for listener in &local {
        until("a local instance is checked", || listener.accept().is_ok());
    }
}

#[test]
fn server_of_the_test_kit_checks_only_this_machine() {
    in_closed_network(|| {
        let server = Server::start_with(&["-D", "nacre.health.allow-targets=0.0.0.0/0"]);
        assert_only_this_machine_is_checked(server.http_port());
    });
}

#[test]
fn node_of_a_script_checks_only_this_machine() {
    in_closed_network(|| {
        let home = Directory::new("script");
        let port = free_port();
        let mut start = Command::new(repository().join("bench/node"));
        run_ok(start.arg("start").arg(home.path()).arg(binary()).arg(port.to_string()));

        assert_only_this_machine_is_checked(port);
    });
}

#[test]
fn datagrams_reach_only_this_machine() {
    in_closed_network(|| {
        let can_send = |mut python: Command, ip: &str| {
            let family = if ip.contains(':') { "AF_INET6" } else { "AF_INET" };
            let send = format!("socket({family}, SOCK_DGRAM).sendto(b'', ('{ip}', 9))");
            python.args(["-c", &format!("from socket import *; {send}")]);
            python.output().unwrap().status.success()
        };

        assert!(can_send(Command::new("python3"), OTHER_IP));
        assert!(can_send(local_only("python3"), OWN_IP));
        assert!(!can_send(local_only("python3"), OTHER_IP));
        assert!(!can_send(local_only("python3"), &format!("::ffff:{OTHER_IP}")));
    });
}
