//! SDKs configured with three nodes, each of which is killed in turn.

use std::time::{Duration, Instant};

use serde_json::json;

use crate::sdk::driver::{Instance, SdkDriver, instance_set};
use nacre_testkit::nodes::Nodes;

/// Longest time until an SDK works again after the node it used was killed.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(60);

/// One client provides a service and publishes a config; another subscribes. Whichever node dies,
/// the provider registers elsewhere and the subscriber is notified.
pub fn survives_the_loss_of_each_node(sdk: &str) {
    let mut nodes = Nodes::start(3);
    let all: Vec<String> = nodes.nodes.iter().map(|node| node.address()).collect();
    let connect = || {
        let mut driver = SdkDriver::start(sdk);
        driver.call_ok("connect", json!({"server": all.join(",")}));
        driver.call_ok("connect_config", json!({"server": all.join(",")}));
        driver
    };
    let (mut provider, mut consumer) = (connect(), connect());
    let first = Instance::new(1, "before");
    provider.register("orders", &first);
    consumer.subscribe("orders");
    consumer.query_until("orders", &instance_set(&[&first]));
    for (victim, node) in nodes.nodes.iter_mut().enumerate() {
        node.kill();
        let word = format!("without node {victim}");
        let instance = Instance::new(1, &word);
        let deadline = Instant::now() + FAILOVER_TIMEOUT;
        while let Err(error) = provider.try_register("orders", &instance) {
            assert!(Instant::now() < deadline, "{sdk} cannot register elsewhere: {error}");
        }
        consumer.query_until("orders", &instance_set(&[&instance]));
        provider.publish_with_retry("kept", &word);
        consumer.wait_until_get_returns("kept", &word);
        node.start_again();
    }
}
