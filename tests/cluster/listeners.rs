//! Without a quorum, a node does not notify config listeners that hold content it has never seen.

use nacre_proto::typed::config::{Key, WatchConfigRequest};
use nacre_testkit::nodes::{Nodes, WAIT};
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use nacre_testkit::{grpc, http};
use prost::Message;
use serde_json::json;

/// The MD5 of content that the cluster has never had.
const UNSEEN_MD5: &str = "0123456789abcdef0123456789abcdef";

/// Opens a config watch with an unseen MD5, as `nacre agent` would, and returns its gRPC status.
fn config_watch_grpc_status(node: &Server) -> Option<String> {
    let key = Key { namespace: String::new(), group: "g".to_owned(), data_id: "app".to_owned() };
    let request =
        WatchConfigRequest { key: Some(key), cached_md5: UNSEEN_MD5.into(), ..Default::default() };
    let path = "/nacre.config.v1.ConfigService/WatchConfig";
    let response = grpc::call_raw_typed(node, path, &request.encode_to_vec(), &[]);
    response.header("grpc-status").map(Into::into)
}

fn long_poll(node: &Server, md5: &str, may_hold: bool) -> String {
    let request = http::request(node, "POST", "/nacos/v1/cs/configs/listener")
        .header("Long-Pulling-Timeout", "30000")
        .header("Long-Pulling-Timeout-No-Hangup", &(!may_hold).to_string());
    let configs = format!("app\u{2}g\u{2}{md5}\u{1}");
    request.form(&[("Listening-Configs", &configs)]).send_ok().text().to_owned()
}

#[test]
fn listener_with_unknown_md5_is_not_notified_without_quorum() {
    let mut nodes = Nodes::start(3);
    until("the cluster accepts the write", || nodes.publish(0, "app", "v1"));
    let client = nodes.client(0);
    nodes.nodes[1..].iter_mut().for_each(Server::kill);

    let contexts =
        ["app", "new"].map(|name| json!({"group": "g", "dataId": name, "md5": UNSEEN_MD5}));
    let listen = json!({"listen": true, "configListenContexts": contexts}).to_string();
    let response = client.call_raw("ConfigBatchListenRequest", listen.as_bytes(), &[]);
    assert_eq!(response.expect("a response").json().expect("JSON")["changedConfigs"], json!([]));
    assert_eq!(long_poll(&nodes.nodes[0], UNSEEN_MD5, false), "");
    assert_eq!(config_watch_grpc_status(&nodes.nodes[0]).as_deref(), Some("14"));
    assert!(long_poll(&nodes.nodes[0], "", true).starts_with("app"), "an application can start");
    until("four notifications are withheld", || {
        let series = r#"nacre_config_notifications_total{outcome="withheld"}"#;
        http::metric(&nodes.nodes[0], series) == Some(4.0)
    });
    const NOTIFICATION: &str = "ConfigChangeNotifyRequest";
    assert!(client.drain_pushes().iter().all(|push| push.kind != NOTIFICATION));

    nodes.nodes[1].respawn();
    for data_id in [r#""app""#, r#""new""#] {
        let is_notification = |kind: &str, body: &[u8]| {
            kind == NOTIFICATION && String::from_utf8_lossy(body).contains(data_id)
        };
        client
            .wait_push(WAIT, data_id, |push| is_notification(&push.kind, &push.body))
            .expect("a push");
    }
    assert!(long_poll(&nodes.nodes[0], UNSEEN_MD5, true).starts_with("app"));
}
