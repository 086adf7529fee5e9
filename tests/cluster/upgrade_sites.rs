//! A rolling upgrade under load, while the cluster and a site of the previous release mirror each
//! other. The stored data, and a backup from before the upgrade, must stay complete.

use crate::cluster::clients::{Clients, NodeAddresses, is_healthy, try_publish};
use crate::cluster::upgrade::{cluster_version, old_binary, wait_for_highest_cluster_version};
use nacre_client::{Client, ServiceName, instance};
use nacre_testkit::catalog;
use nacre_testkit::grpc::client;
use nacre_testkit::http::{get_text, request, send_ok};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::{Directory, Server, binary, free_port};
use nacre_testkit::testbed::wait_for;
use nacre_testkit::tool::{data_dir, run, run_ok, run_tool};
use nacre_testkit::wait::{POLL_INTERVAL, StopOnDrop, until};
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

const MIRRORED_CONFIG: &str = "/nacos/v1/cs/configs?tenant=other-public&group=g&dataId=round";
const INSTANCE_LIST: &str = "/nacos/v1/ns/instance/list?healthyOnly=true&serviceName=";

/// The commands that print what `store_records` has stored.
const LISTINGS: [&str; 8] = [
    "config list -n prod",
    "config history a.txt -n prod",
    "config get a.txt --linked",
    "role list",
    "permission list",
    "token list",
    "sharing list -n prod",
    "service get db -n prod",
];

/// The previous release's command line, and its working directory.
struct OldCli {
    binary: PathBuf,
    home: Directory,
}

impl OldCli {
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(line.split(' ')).current_dir(self.home.path());
        command
    }

    fn remote(&self, server: &Server, line: &str) -> String {
        run_ok(self.command(line).args(["--server", &server.address()]))
    }

    fn local(&self, server: &Server, line: &str) -> String {
        run_ok(self.command(line).arg("--data").arg(data_dir(server)))
    }

    fn listing(&self, server: &Server, line: &str) -> Value {
        serde_json::from_str(&self.remote(server, &format!("{line} --json"))).expect("JSON")
    }

    fn write_file(&self, name: &str, content: &str) {
        fs::write(self.home.path().join(name), content).expect("write a file");
    }
}

/// Stores records of several tables. The persistent instance has `open_port`, to stay healthy.
fn store_records(cli: &OldCli, server: &Server, open_port: u16) {
    cli.remote(server, "namespace create prod --name Production");
    for content in ["first", "second"] {
        cli.write_file("content", content);
        cli.remote(server, &format!("config put a.txt content -n prod -m {content}"));
    }

    cli.local(server, "user add orders --generate");
    cli.remote(server, "role assign apps orders");
    cli.remote(server, "permission grant apps -n prod --action rw");
    cli.remote(server, "token create ci --role apps");
    cli.remote(server, "sharing export common -n prod --config a.txt --to public");
    cli.remote(server, "sharing link common --config a.txt --from prod");

    let query = "namespaceId=prod&serviceName=db&ephemeral=false&weight=3&ip=127.0.0.1";
    send_ok(server, "POST", &format!("/nacos/v1/ns/instance?{query}&port={open_port}"));
}

/// Whether `new` equals `old`, except that its objects may have more fields.
fn extends(new: &Value, old: &Value) -> bool {
    match (new, old) {
        (_, Value::Object(old)) => old.iter().all(|(key, old)| extends(&new[key], old)),
        (Value::Array(new), Value::Array(old)) => {
            new.len() == old.len() && new.iter().zip(old).all(|(new, old)| extends(new, old))
        }
        _ => new == old,
    }
}

fn assert_records(cli: &OldCli, server: &Server, expected: &[Value]) {
    for (line, old) in LISTINGS.iter().zip(expected) {
        wait_for(line, || {
            let new = cli.listing(server, line);
            extends(&new, old).then_some(()).ok_or_else(|| format!("{new}, expected {old}"))
        });
    }
    assert!(cli.remote(server, "namespace list").contains("Production"));
    assert!(server.run_command(&["user", "list"]).expect_ok().contains("orders"));
}

/// Mirrors the origin's default namespace as `other-public`, and links one of its services.
fn mirror(cli: &OldCli, importer: &Server, origin: &[Server], service: &str) {
    cli.remote(&origin[0], "sharing export services --service * --to-role site");
    cli.remote(&origin[0], "sharing export configs -g g --config * --to-role site");
    cli.write_file("token", &cli.remote(&origin[0], "token create site --role site"));

    let urls = Vec::from_iter(origin.iter().map(|node| format!("http://{}", node.address())));
    let add = format!("site add other --origin {} --origin-token-file token", urls.join(","));
    cli.remote(importer, &add);
    cli.remote(importer, "site mirror other/public --to public");
    cli.remote(importer, &format!("sharing link other --service {service} --from other-public"));
}

fn lists(server: &Server, service: &str, text: &str) -> bool {
    get_text(server, &format!("{INSTANCE_LIST}{service}")).is_some_and(|it| it.contains(text))
}

/// Changes a config at both sites and an instance at the old one, and waits for all copies.
fn exchange_changes(cluster: &[Server], old_site: &Server, provider: &Client, round: u64) {
    let value = format!("round-{round}");
    let changed = instance("192.0.2.1", 80, &[("round", &value)]);
    provider.register(&ServiceName::public("remote"), &changed).expect("register");
    for server in [&cluster[0], old_site] {
        until("a write", || try_publish(NodeAddresses::from_server(server), "round", &value));
    }

    for server in cluster.iter().chain([old_site]) {
        until("the config's copy", || get_text(server, MIRRORED_CONFIG).as_ref() == Some(&value));
        until("the instance's copy", || lists(server, "remote", &value));
        until("the cluster's providers", || lists(server, "kept", "10.0.0.1"));
    }
}

/// Reads from all ports until it is stopped. A node may be unavailable, but may not lack a copy.
fn watch_copies(ports: &[u16], is_stopped: &AtomicBool) {
    for &port in ports.iter().cycle().take_while(|_| !is_stopped.load(Ordering::Relaxed)) {
        for service in ["remote", "kept"] {
            if let Some(list) = get_text(port, &format!("{INSTANCE_LIST}{service}")) {
                assert!(list.contains("\"ip\""), "an empty list on port {port}: {list}");
            }
        }
        if let Ok(response) = request(port, "GET", MIRRORED_CONFIG).try_send() {
            assert_ne!(response.status, 404, "a missing config on port {port}");
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// Verifies a backup, and starts a standalone node from it.
fn restore(backup: &str) -> Server {
    run_ok(Command::new(binary()).args(["verify", backup]));

    let home = Directory::new("restored");
    run_tool(&home.path().join("data"), &["restore", backup]).expect_ok();
    Server::start_in(home, &[], &[])
}

#[test]
#[ignore = "needs an earlier release: tests/run --part upgrade"]
fn upgrade_keeps_mirrors_data_and_backups() {
    let Some(old) = old_binary() else { return };
    let mut nodes = Nodes::start_with_binary(old.clone(), 3);
    assert!(wait_for_highest_cluster_version(&nodes) >= 7, "this release has no sites");
    let mut old_site = Server::spawn_with_binary(old.clone(), free_port(), &[]);
    old_site.wait_ready();

    let cli = OldCli { binary: old, home: Directory::new("old-cli") };
    let cluster = &mut nodes.nodes;
    store_records(&cli, &cluster[0], old_site.http_port());
    mirror(&cli, &cluster[0], std::slice::from_ref(&old_site), "remote");
    mirror(&cli, &old_site, cluster, "kept");

    let addresses = Vec::from_iter(cluster.iter().map(NodeAddresses::from_server));
    let all_healthy = |round| addresses.iter().all(|node| is_healthy(*node, round));
    let mut clients = Clients::start_providers(addresses.clone());
    let provider = client(&old_site);
    until("all instances are listed", || all_healthy(0));
    exchange_changes(cluster, &old_site, &provider, 0);

    let records = LISTINGS.map(|line| cli.listing(&cluster[0], line));
    cli.local(&cluster[0], "backup before");
    clients.start_writers_and_watchers();

    let ports = Vec::from_iter(cluster.iter().chain([&old_site]).map(Server::http_port));
    let is_stopped = AtomicBool::new(false);
    thread::scope(|scope| {
        let _stop = StopOnDrop(&is_stopped);
        scope.spawn(|| watch_copies(&ports, &is_stopped));

        for (round, index) in (1..).zip(0..cluster.len()) {
            let node = &mut cluster[index];
            assert!(node.terminate().success());
            node.run_command(&["verify"]).expect_ok();
            node.set_binary(binary());
            node.start_again();

            until("all nodes are healthy", || all_healthy(round));
            exchange_changes(cluster, &old_site, &provider, round);
        }
        until("the version rises", || {
            cluster.iter().all(|node| cluster_version(node) == catalog::cluster_version())
        });
        exchange_changes(cluster, &old_site, &provider, 4);
    });

    for server in [&cluster[0], &old_site] {
        let line = format!("site status other-public --server {}", server.address());
        wait_for("a current mirror", || run(&mut cli.command(&line)).into_result());
    }
    clients.stop_and_verify();
    for node in cluster.iter() {
        assert_records(&cli, node, &records);
    }
    drop(nodes);

    let restored = restore(cli.home.path().join("before").to_str().expect("a UTF-8 path"));
    assert_records(&cli, &restored, &records);
    until("the restored mirror follows its origin", || lists(&restored, "remote", "round-4"));
}
