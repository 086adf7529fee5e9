//! The webhook is notified of each change only by the node that accepted the write.

use nacre_testkit::http::metric;
use nacre_testkit::http::mock::StatusServer;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::wait::until;

const WRITES_PER_NODE: usize = 10;

#[test]
fn webhook_is_called_by_only_one_node_per_change() {
    let receiver = StatusServer::start(200);
    let address = format!("http://127.0.0.1:{}/", receiver.port());
    let url = format!("nacos.core.config.plugin.webhook.url={address}");
    let nodes = Nodes::start_with(3, &["nacos.core.config.plugin.webhook.enabled=true", &url]);
    let sent = |node: usize| {
        let series = "nacre_webhook_events_total{outcome=\"sent\"}";
        metric(&nodes.nodes[node], series).expect("a counter") as usize
    };
    for write in 0..WRITES_PER_NODE {
        for node in 0..3 {
            until("the write is accepted", || {
                nodes.publish(node, &format!("c{write}"), &format!("n{node}"))
            });
        }
    }
    until("all events are sent", || (0..3).map(sent).sum::<usize>() >= 3 * WRITES_PER_NODE);
    assert_eq!([0, 1, 2].map(sent), [WRITES_PER_NODE; 3]);
}
