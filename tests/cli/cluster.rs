//! `--wait`, failover and status on three nodes.

use crate::cli::support::{Cli, assert_contains};
use nacre_client::{Client, Profile};
use nacre_testkit::http;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use serde_json::{Value, json};

/// Connects a listener that reads the config only when the test calls [`wait_for_content`].
fn connect_listener(node: &Server, ip: &str, md5: &Value) -> Client {
    let profile = Profile { client_ip: ip.to_owned(), ..Profile::for_module("config") };
    let client = Client::connect(node.grpc_address(), profile).expect("connect");
    let context = json!({"dataId": "a", "group": "g", "tenant": "", "md5": md5});
    let body = json!({"listen": true, "configListenContexts": [context]}).to_string();
    client.call_raw("ConfigBatchListenRequest", body.as_bytes(), &[]).expect("listen");
    client
}

fn wait_for_content(client: &Client, content: &str) {
    until("the listener reads the new content", || {
        let response = client.call_raw("ConfigQueryRequest", br#"{"dataId":"a","group":"g"}"#, &[]);
        response.expect("query").json().expect("JSON")["content"] == content
    });
}

#[test]
fn wait_flag_covers_listeners_on_all_nodes_and_requests_fail_over() {
    let mut cluster = Nodes::start(3);
    let addresses: Vec<_> = cluster.nodes.iter().map(Server::address).collect();
    let cli = Cli::new(&addresses.join(","));
    until("the cluster is healthy", || cli.spawn("status", "").wait_exit_code() == Some(0));
    cli.write("d/g/a", "1");
    cli.ok("config apply d --wait");
    let md5 = cli.json("config get a -g g")["md5"].take();
    let prompt = connect_listener(&cluster.nodes[1], "192.0.2.1", &md5);
    let slow = connect_listener(&cluster.nodes[2], "192.0.2.2", &md5);

    cli.write("d/g/a", "2");
    let output = cli.exits(6, "config apply d --wait --wait-timeout 1 --json");
    assert_contains(&output.stdout, "192.0.2.1");
    wait_for_content(&prompt, "2");
    // The second `config apply` has nothing to publish, but must still wait for listeners.
    let output = cli.exits(6, "config apply d --wait --wait-timeout 1");
    assert_contains(&output.stderr, "g/a: listener 192.0.2.2");
    assert!(!output.stderr.contains("192.0.2.1"), "{}", output.stderr);
    let waiting = cli.spawn("config apply d --wait", "");
    wait_for_content(&slow, "2");
    waiting.assert_exits(0);

    cluster.nodes[0].kill();
    until("the other nodes have a leader", || cluster.publish(1, "probe", "1"));
    cli.write("d/g/a", "3");
    let silent = format!("node {} did not respond", addresses[0]);
    cli.fails(6, "config apply d --wait --wait-timeout 1", &silent);
    assert_eq!(cli.get_config("a -g g"), "3");
    let status: Value = serde_json::from_str(&cli.exits(1, "status --json").stdout).unwrap();
    assert_eq!(status["servers"][0]["ready"], false);
    assert_eq!(status["members"].as_array().map(Vec::len), Some(3));
    cluster.nodes[1].kill();
    until("the status reports the lost quorum", || {
        cli.exits(1, "status").stdout.contains("No leader: 1 of 3 members are up")
    });
    cli.fails(2, "config apply d", "failed to confirm the comparison");
}

#[test]
fn wait_flag_accepts_a_linked_long_poll_that_returns_to_another_node() {
    let cluster = Nodes::start(3);
    let cli = Cli::new(&cluster.nodes[0].address());
    until("the cluster is healthy", || cli.spawn("status", "").wait_exit_code() == Some(0));
    cli.ok("namespace create dev");
    cli.ok("sharing export e --config * --to d*");
    cli.env("NACRE_NAMESPACE", "dev").ok("sharing link l --config * --from public");
    cli.spawn("config put p - --wait", "first").assert_exits(0);
    let poll_target = || {
        let md5 = cli.json("config get p")["md5"].as_str().unwrap().to_owned();
        format!(
            "/nacos/v1/cs/configs/listener?Listening-Configs=p%02DEFAULT_GROUP%02{md5}%02dev%01"
        )
    };

    let poll = http::request(cluster.nodes[1].http_port(), "POST", &poll_target());
    let poll = poll.header("long-pulling-timeout", "90000");
    let held = std::thread::spawn(move || poll.try_send().ok());
    until("the client polls", || {
        let target = "/nacos/v3/console/cs/config/delivery?dataId=p&groupName=DEFAULT_GROUP";
        http::send_ok(&cluster.nodes[0], "GET", target).data()["longPolls"] == 1
    });
    cli.put_config("p", "second");
    held.join().unwrap().expect("a response");
    let output = cli.spawn("config put p - --wait --wait-timeout 1", "second").assert_exits(6);
    assert_contains(&output.stderr, "listener 127.0.0.1 (long polling)");

    http::send_ok(&cluster.nodes[0], "POST", &poll_target());
    cli.spawn("config put p - --wait", "second").assert_exits(0);
}
