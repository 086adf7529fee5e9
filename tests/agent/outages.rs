//! Tests of the agent against a node without a quorum and a server that has lost its data.

use crate::agent::support::{
    change_service_instance, healthy_hosts, publish, register_or_deregister, start,
    wait_for_listed_ports,
};
use nacre_testkit::agent::AgentEnv;
use nacre_testkit::http::send;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::{Server, free_port};
use nacre_testkit::wait::until;
use rustix::process::Signal;
use serde_json::json;
use std::net::TcpListener;

const PORTS_TEMPLATE: &str = "{% for _, list in services | items %}{{ list[0].port }}{% endfor %}";

#[test]
fn without_quorum_agent_creates_missing_files_but_replaces_none() {
    let mut cluster = Nodes::start(3);
    until("the cluster accepts the write", || cluster.publish(0, "a", "v1"));
    let (home, http) = (AgentEnv::new(&cluster.nodes[0].address()), free_port());
    home.write("t", "<{{ configs.a }}>");
    let files = "--group g --config a --file a=plain --template t=rendered --timeout 1s";
    home.start(&format!("{files} --cache cache --once")).assert_exit(0);
    // Cache `b` as absent, as if the quorum had deleted a config that this node still has.
    let local = format!("--group g --config b --cache local --http 127.0.0.1:{http}");
    let agent = home.start(&local);
    agent.wait_status("/live", true);
    until("the cache is written", || home.read("local").contains(r#""g@@b":null"#));
    drop(agent);
    until("the cluster accepts the write", || cluster.publish(0, "b", "old"));
    cluster.nodes[1..].iter_mut().for_each(Server::kill);

    // Simulate an agent that received v2 from the quorum and was killed before it wrote its cache.
    home.write("plain", "v2");
    home.write("rendered", "<v2>");
    home.start(&format!("{files} --cache cache --once")).assert_exit(0);
    let child = "--env a -- sh -c 'cat plain rendered new >seen; exec sleep 600'";
    let agent = home.start(&format!("{files} --file a=new {child}"));
    home.wait_for_file("seen", "v2<v2>v1");
    agent.wait_for_problem("cannot confirm");
    let cached = home.start(&local);
    cached.wait_for_problem("cannot confirm");
    assert_eq!(send(http, "GET", "/nacos/v1/cs/configs?group=g&dataId=b").status, 404);

    cluster.nodes[1].respawn();
    until("the cluster accepts the write", || cluster.publish(0, "a", "v3"));
    for (name, content) in [("plain", "v3"), ("rendered", "<v3>"), ("new", "v3")] {
        home.wait_for_file(name, content);
    }
    agent.wait_status("/problems", json!([]));
}

#[test]
fn without_quorum_only_files_of_ephemeral_instances_are_updated() {
    let mut cluster = Nodes::start(3);
    let backend = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = backend.local_addr().unwrap().port().to_string();
    let instance = format!("serviceName=stored&ip=127.0.0.1&port={port}&ephemeral=false");
    let register = format!("/nacos/v1/ns/instance?{instance}");
    until("the write succeeds", || send(&cluster.nodes[0], "POST", &register).status == 200);
    register_or_deregister(&cluster.nodes[0], "POST", "127.0.0.1", 7);
    wait_for_listed_ports(&cluster.nodes[0], &[7]);
    let home = AgentEnv::new(&cluster.nodes[0].address());
    home.write("p", "{{ services.stored[0].port }}");
    home.write("e", "{{ services.orders[0].port }}");
    let files = "--watch stored --template p=stored";
    let agent = home.start(files);
    home.wait_for_file("stored", &port);
    drop(agent);
    cluster.nodes[1..].iter_mut().for_each(Server::kill);

    // Simulate files that hold newer data than this node has.
    ["stored", "orders"].into_iter().for_each(|name| home.write(name, "newer"));
    let agent = home.start(&format!("{files} --template p=new"));
    // Use a second agent, because every watched service is an input of all of an agent's templates.
    let _ephemeral = home.start("--watch orders --template e=orders");
    home.wait_for_file("orders", "7");
    home.wait_for_file("new", &port);
    agent.wait_for_problem("cannot confirm");
    assert_eq!(home.read("stored"), "newer");
    cluster.nodes[1].respawn();
    home.wait_for_file("stored", &port);
}

#[test]
fn service_lost_by_server_does_not_block_updates_of_its_group() {
    let (mut server, home) = start();
    change_service_instance(&server, "lost", "POST", "127.0.0.1", 1);
    register_or_deregister(&server, "POST", "127.0.0.1", 2);
    wait_for_listed_ports(&server, &[2]);
    home.write("t", PORTS_TEMPLATE);
    let line = "--cache cache --watch * --template t=ports";
    home.start(&format!("{line} --once")).assert_exit(0);
    assert_eq!(home.read("ports"), "12");
    server.kill();
    let mut empty = Server::spawn_on(server.http_port(), &[]);
    empty.wait_ready();
    register_or_deregister(&empty, "POST", "127.0.0.1", 3);
    let agent = home.start(line);
    home.wait_for_file("ports", "13");
    // If the server had withheld the empty list, the agent would have logged a data loss first.
    let log = agent.log();
    let before_update = log.split("file written").next().unwrap();
    assert!(!before_update.contains("may have lost its data"), "{log}");
}

#[test]
fn agent_cache_is_kept_when_the_server_has_lost_its_data() {
    let ((mut server, home), http) = (start(), free_port());
    publish(&server, "a", "mode=1\n");
    register_or_deregister(&server, "POST", "127.0.0.1", 7);
    wait_for_listed_ports(&server, &[7]);
    home.write("t", PORTS_TEMPLATE);
    let files = "--cache cache --file a=a --watch * --watch orders --template t=ports";
    let child = "--env a -- sh -c 'echo $APP_MODE $(cat a ports) >seen; exec sleep 600'";
    let line = format!("{files} --http 127.0.0.1:{http} {child}");
    let mut agent = home.start(&line);
    home.wait_for_file("seen", "1 mode=1 7\n");
    agent.signal(Signal::TERM);
    agent.assert_exit(0);
    server.kill();
    let mut empty = Server::spawn_on(server.http_port(), &[]);
    empty.wait_ready();

    ["a", "ports", "seen"].into_iter().for_each(|name| home.remove(name));
    let agent = home.start(&line);
    home.wait_for_file("seen", "1 mode=1 7\n");
    agent.wait_for_problem("may have lost its data");
    assert_eq!(healthy_hosts(http)[0]["port"], 7);
    drop(agent);
    home.start(&format!("{files} --once")).assert_exit(0);

    // Cached instances are dropped once `--retain-instances` has elapsed.
    let list = format!("--watch orders --http 127.0.0.1:{http}");
    std::fs::copy(home.path("cache"), home.path("copy")).unwrap();
    let agent = home.start(&format!("--cache copy {list} --retain-instances 100ms"));
    agent.wait_status("/live", true);
    assert!(healthy_hosts(http).is_empty());
    drop(agent);

    // If the server knows the service, its empty list is trusted.
    register_or_deregister(&empty, "POST", "127.0.0.1", 8);
    register_or_deregister(&empty, "DELETE", "127.0.0.1", 8);
    wait_for_listed_ports(&empty, &[]);
    let agent = home.start(&format!("--cache cache {list} --retain-instances 1h"));
    agent.wait_status("/live", true);
    assert!(healthy_hosts(http).is_empty());
}
