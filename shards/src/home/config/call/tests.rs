use super::*;
use crate::config::md5::Md5;
use crate::home::config::fixture::{ConfigFixture, pushes, single_reply_json};
use crate::home::fixture::requests;
use crate::key::{ConfigKey, ConfigName};
use crate::limits::QueueLimits;
use crate::message::effect::Effect;
use crate::settings::Settings;
use nacre_proto::request::Kind;
use serde_json::{Value, json};

fn fixture() -> ConfigFixture {
    ConfigFixture::new(Settings::default())
}

fn query(node: &mut ConfigFixture, conn: crate::key::ConnKey, members: &str) -> Value {
    let json = format!(r#"{{"dataId":"a","group":"g"{members}}}"#);
    node.request(conn, Kind::ConfigQuery, &json)
}

const MD5_OF_1: &str = "c4ca4238a0b923820dcc509a6f75849b";

#[test]
fn query_returns_published_content() {
    let mut node = fixture();
    let conn = node.connect_client(1);
    let absent = query(&mut node, conn, "");
    assert_eq!(
        (&absent["errorCode"], &absent["message"]),
        (&json!(300), &json!("config data not exist"))
    );
    node.publish_with("a", "1", r#""type":"yaml""#);
    // All spellings of the default namespace.
    for tenant in ["", r#","tenant":"""#, r#","tenant":"public""#] {
        let found = query(&mut node, conn, tenant);
        assert_eq!(found["content"], "1", "{tenant}");
        assert_eq!((&found["md5"], &found["contentType"]), (&json!(MD5_OF_1), &json!("yaml")));
    }
    assert_eq!(query(&mut node, conn, r#","tenant":"dev""#)["errorCode"], 300);
    node.remove("a");
    assert_eq!(query(&mut node, conn, "")["errorCode"], 300);
    assert_eq!(node.core.home.cx.env.counters.configs.queries, 6);
}

/// Gray variant selection is specified in `config.md` 4.2.
#[test]
fn gray_variants_reach_only_matching_clients() {
    let mut node = fixture();
    let listed = node.connect_client_with(1, "10.9.0.1", &[]);
    let other = node.connect_client_with(2, "10.9.0.2", &[]);
    let labelled = node.connect_client_with(3, "10.9.0.3", &[("app_Vipserver-Tag", "t1")]);
    node.publish("a", "formal");
    node.publish_with("a", "beta", r#""betaIps":"10.9.0.1,10.9.0.7""#);
    node.publish_with("a", "tagged", r#""tag":"t1""#);
    let mut query_as = |conn, members: &str| query(&mut node, conn, members);
    let beta = query_as(listed, "");
    assert_eq!((&beta["content"], &beta["beta"]), (&json!("beta"), &json!(true)));
    assert_eq!(beta.get("encryptedDataKey"), None);
    assert_eq!(query_as(other, "")["content"], "formal");
    let tagged = query_as(other, r#","tag":"t1""#);
    assert_eq!((&tagged["content"], &tagged["tag"]), (&json!("tagged"), &json!("t1")));
    assert_eq!(query_as(labelled, "")["content"], "tagged");
    // A query for a tag without a gray release does not fall back to the formal content.
    let unknown = query_as(other, r#","tag":"t2""#);
    assert_eq!((&unknown["errorCode"], &unknown["tag"]), (&json!(300), &json!("t2")));
    node.remove("a");
    assert_eq!(query(&mut node, listed, "")["content"], "beta", "grays outlive the formal one");
    assert_eq!(query(&mut node, other, "")["errorCode"], 300);
}

#[test]
fn publish_response_waits_for_the_raft_core() {
    let mut node = fixture();
    let conn = node.connect_client(1);
    let json = r#"{"dataId":"a","group":"g","content":"1"}"#;
    let sent = node.call(conn, Kind::ConfigPublish, json);
    assert_eq!((sent.len(), requests(&sent).len()), (1, 1), "no response before the commit");
    let response = single_reply_json(&node.apply_proposals(&sent));
    assert_eq!(response, json!({"resultCode": 200, "errorCode": 0, "success": true}));
    assert_eq!(query(&mut node, conn, "")["content"], "1");
    let cas = r#"{"dataId":"a","group":"g","content":"2","casMd5":"00"}"#;
    let sent = node.call(conn, Kind::ConfigPublish, cas);
    let response = single_reply_json(&node.apply_proposals(&sent));
    assert_eq!(response["message"], "Cas publish fail, server md5 may have changed.");
    let sent = node.call(conn, Kind::ConfigRemove, r#"{"dataId":"a","group":"g"}"#);
    assert_eq!(single_reply_json(&node.apply_proposals(&sent))["resultCode"], 200);
    assert_eq!(query(&mut node, conn, "")["errorCode"], 300);
}

/// An early `ConfigQueryResponse` with error code 300 would make SDKs delete their cached copy.
#[test]
fn config_requests_are_rejected_until_log_is_replayed() {
    let mut node = ConfigFixture::before_replay(Settings::default());
    let conn = node.connect_client(1);
    for kind in [
        Kind::ConfigQuery,
        Kind::ConfigPublish,
        Kind::ConfigRemove,
        Kind::ConfigBatchListen,
        Kind::ConfigFuzzyWatch,
    ] {
        let effects = node.call(conn, kind, "{}");
        let [Effect::Reply { body, .. }] = &effects[..] else { panic!("{effects:?}") };
        assert_eq!((body.kind, body.error_code), ("ErrorResponse", 300), "{kind:?}");
    }
    node.state.finish_loading();
    let effects = node.call(conn, Kind::ConfigQuery, "{}");
    assert_eq!(single_reply_json(&effects)["message"], "Server is starting,please try later.");
    node.finish_replay();
    assert_eq!(query(&mut node, conn, "")["message"], "config data not exist");
}

#[test]
fn publish_is_rejected_after_one_second_if_the_queue_stays_full() {
    let limits = QueueLimits { requests_max: 3, requests_reserved: 2, changes_max: 1 };
    let mut node = ConfigFixture::new(Settings { queues: Some(limits), ..Settings::default() });
    let conn = node.connect_client(1);
    let json = r#"{"dataId":"a","group":"g","content":"1"}"#;
    assert_eq!(requests(&node.call(conn, Kind::ConfigPublish, json)).len(), 1);
    assert!(node.call(conn, Kind::ConfigPublish, json).is_empty(), "the request is queued");
    let effects = node.call(conn, Kind::ConfigPublish, json);
    let [Effect::Reply { body, delay_ms, .. }] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!((body.kind, body.error_code, *delay_ms), ("ConfigPublishResponse", 503, 1_000));
    assert_eq!(query(&mut node, conn, "")["errorCode"], 300);
}

#[test]
fn commit_error_is_returned_with_its_reason() {
    let mut node = fixture();
    let conn = node.connect_client(1);
    let waiter = crate::message::waiter::Waiter { conn, stream: 5 };
    let json = r#"{"dataId":"a","group":"g","content":"1"}"#;
    for error in
        [CommitError::Full, CommitError::ReadOnly, CommitError::Latched, CommitError::NoLeader]
    {
        node.call(conn, Kind::ConfigPublish, json);
        let core_reply = crate::message::CoreReply::ProposalDone {
            waiter,
            purpose: Purpose::Publish,
            outcome: Err(error),
        };
        let effects = node.core.deliver_reply(core_reply);
        let [Effect::Reply { delay_ms: 1_000, .. }] = &effects[..] else { panic!("{effects:?}") };
        let response = single_reply_json(&effects);
        assert_eq!(
            (&response["errorCode"], &response["message"]),
            (&json!(503), &json!(error.message()))
        );
    }
}

#[test]
fn listen_returns_configs_whose_md5_differs() {
    let mut node = fixture();
    let conn = node.connect_client(1);
    node.publish("a", "1");
    let changed = |response: Value| response["changedConfigs"].clone();
    assert_eq!(changed(node.listen(conn, "a", r#""""#, MD5_OF_1)), json!([]));
    // The response repeats the tenant as the client sent it.
    for (tenant, expected) in [
        (r#""""#, json!([{"group": "g", "dataId": "a", "tenant": ""}])),
        (r#""public""#, json!([{"group": "g", "dataId": "a", "tenant": "public"}])),
        ("null", json!([{"group": "g", "dataId": "a"}])),
    ] {
        assert_eq!(changed(node.listen(conn, "a", tenant, "0")), expected);
    }
    assert_eq!(changed(node.listen(conn, "absent", r#""""#, "")), json!([]));
    assert_ne!(
        changed(node.listen(conn, "absent", r#""""#, MD5_OF_1)),
        json!([]),
        "it was removed"
    );
    assert_eq!(node.core.home.listeners.subscriptions().records().len(), 2);
    let off = r#"{"listen":false,"configListenContexts":[{"dataId":"a","group":"g","md5":"x"}]}"#;
    assert_eq!(changed(node.request(conn, Kind::ConfigBatchListen, off)), json!([]));
    assert_eq!(node.core.home.listeners.subscriptions().records().len(), 1);
    assert_eq!(changed(node.request(conn, Kind::ConfigBatchListen, "{}")), json!([]));
}

/// A query must update the listener's MD5: some SDKs listen again only minutes after the query.
#[test]
fn query_updates_listener_md5() {
    let mut node = fixture();
    let conn = node.connect_client(1);
    node.publish("a", "1");
    node.listen(conn, "a", r#""""#, MD5_OF_1);
    node.publish("a", "2");
    let key = ConfigKey::from_valid(ConfigName { namespace: "public", group: "g", data_id: "a" });
    let listener_md5 = |node: &ConfigFixture| {
        let listeners = node.core.home.listeners.subscriptions();
        listeners.records()[listeners.find(conn.slot, &key).unwrap()].client.md5
    };
    assert_eq!(listener_md5(&node), Md5::parse(MD5_OF_1));
    query(&mut node, conn, "");
    assert_eq!(listener_md5(&node), Some(Md5::digest("2")));
    node.remove("a");
    query(&mut node, conn, "");
    assert_eq!(listener_md5(&node), None);
}

#[test]
fn listen_compares_md5_with_the_gray_variant_of_the_client() {
    let mut node = fixture();
    let listed = node.connect_client_with(1, "10.9.0.1", &[]);
    let other = node.connect_client_with(2, "10.9.0.2", &[]);
    node.publish("a", "1");
    node.publish_with("a", "beta", r#""betaIps":"10.9.0.1""#);
    node.publish_with("a", "tagged", r#""tag":"t1""#);
    let is_changed = |response: Value| response["changedConfigs"] != json!([]);
    assert!(is_changed(node.listen(listed, "a", "null", MD5_OF_1)));
    assert!(!is_changed(node.listen(other, "a", "null", MD5_OF_1)));
    // A listen request's tag header selects a gray release, like the `tag` of a query.
    let md5 = String::from_utf8(Md5::digest("tagged").hex_bytes().to_vec()).unwrap();
    let body =
        format!(r#"{{"configListenContexts":[{{"dataId":"a","group":"g","md5":"{md5}"}}]}}"#);
    let tagged = node.call_tagged(other, Kind::ConfigBatchListen, Some("t1"), &body);
    assert!(!is_changed(single_reply_json(&tagged)));
    assert!(is_changed(node.request(other, Kind::ConfigBatchListen, &body)));
    let long = node.call_tagged(other, Kind::ConfigBatchListen, Some(&"x".repeat(17)), &body);
    let [Effect::Reply { body, .. }] = &long[..] else { panic!("{long:?}") };
    assert_eq!((body.kind, body.error_code), ("ErrorResponse", 500));
}

#[test]
fn invalid_batch_listen_registers_nothing() {
    let mut node = fixture();
    let conn = node.connect_client(1);
    let json =
        r#"{"configListenContexts":[{"dataId":"a","group":"g"},{"dataId":"b!","group":"g"}]}"#;
    let response = node.request(conn, Kind::ConfigBatchListen, json);
    assert_eq!((&response["errorCode"], &response["changedConfigs"]), (&json!(400), &json!([])));
    assert_eq!(node.core.home.listeners.subscriptions().records().len(), 0);
}

#[test]
fn disconnect_releases_listeners_and_watches() {
    let mut node = fixture();
    let first = node.connect_client(1);
    let second = node.connect_client(2);
    for data_id in ["a", "b", "c"] {
        node.listen(first, data_id, "null", "");
        node.listen(second, data_id, "null", "");
    }
    let watch = r#"{"groupKeyPattern":"public>>g>>*","watchType":"WATCH","initializing":true}"#;
    node.call(first, Kind::ConfigFuzzyWatch, watch);
    while node.core.home.has_work() {
        node.core.drain();
    }
    node.core.handle(crate::message::Message::Disconnected { conn: first });
    let home = &node.core.home;
    assert_eq!(
        (
            home.listeners.subscriptions().records().len(),
            home.listeners.subscriptions().topics().len()
        ),
        (3, 3)
    );
    assert_eq!(home.config_watches.patterns().len(), 0);
    node.core.handle(crate::message::Message::Disconnected { conn: second });
    let home = &node.core.home;
    assert_eq!(
        (
            home.listeners.subscriptions().records().len(),
            home.listeners.subscriptions().topics().len()
        ),
        (0, 0)
    );
    assert_eq!(pushes(&node.publish("a", "1")), []);
}
