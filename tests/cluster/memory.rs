//! The memory budget of a cluster is that of its smallest member.

use nacre_testkit::grpc;
use nacre_testkit::http::metric;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::DATA_LIMIT;
use nacre_testkit::wait::until;
use serde_json::json;

#[test]
fn writes_are_limited_by_the_smallest_members_memory_budget() {
    let mut nodes = Nodes::start(3);
    nodes.nodes[2].kill();
    // 16 shards reserve about half of this 256 MiB data limit, leaving less for the state.
    nodes.nodes[2].add_env_var(DATA_LIMIT, "268435456");
    nodes.nodes[2].add_arguments(&["-D", "nacre.shards=16"]);
    nodes.nodes[2].start_again();
    until("the other nodes learn the limit", || {
        let limit = metric(&nodes.nodes[0], "nacre_memory_state_limit_bytes");
        limit.is_some_and(|bytes| bytes <= f64::from(128 << 20))
    });
    until("writes are accepted", || nodes.publish(0, "first", "x"));
    let (client, content) = (nodes.client(0), "x".repeat(500_000));
    let rejection = (0..300).find_map(|number| {
        let body = json!({"dataId": format!("d{number}"), "group": "g", "content": content});
        let message = grpc::call_json(&client, "ConfigPublishRequest", &body, &[]);
        message["message"].as_str().map(|message| (number, message.to_owned()))
    });
    let (stored, message) = rejection.expect("150 MB do not fit");
    assert!(stored >= 10 && message.contains("memory budget"), "{stored}: {message}");
    let last = format!("d{}", stored - 1);
    until("the small member has applied everything", || {
        nodes.content(2, &last).is_some_and(|found| found == content)
    });
}
