use super::*;
use crate::config::md5::Md5;
use crate::home::config::fixture::{ConfigFixture, one_reply, pushes};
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

fn query(centre: &mut ConfigFixture, conn: crate::key::ConnKey, members: &str) -> Value {
    let json = format!(r#"{{"dataId":"a","group":"g"{members}}}"#);
    centre.request(conn, Kind::ConfigQuery, &json)
}

const MD5_OF_1: &str = "c4ca4238a0b923820dcc509a6f75849b";

#[test]
fn query_returns_published_content() {
    let mut centre = fixture();
    let conn = centre.client(1);
    let absent = query(&mut centre, conn, "");
    assert_eq!(
        (&absent["errorCode"], &absent["message"]),
        (&json!(300), &json!("config data not exist"))
    );
    centre.publish_with("a", "1", r#""type":"yaml""#);
    // All spellings of the default namespace.
    for tenant in ["", r#","tenant":"""#, r#","tenant":"public""#] {
        let found = query(&mut centre, conn, tenant);
        assert_eq!(found["content"], "1", "{tenant}");
        assert_eq!((&found["md5"], &found["contentType"]), (&json!(MD5_OF_1), &json!("yaml")));
    }
    assert_eq!(query(&mut centre, conn, r#","tenant":"dev""#)["errorCode"], 300);
    centre.remove("a");
    assert_eq!(query(&mut centre, conn, "")["errorCode"], 300);
    assert_eq!(centre.bench.home.cx.env.counters.configs.queries, 6);
}

/// Gray variant selection is specified in `config.md` 4.2.
#[test]
fn gray_variants_reach_only_matching_clients() {
    let mut centre = fixture();
    let listed = centre.client_with(1, "10.9.0.1", &[]);
    let other = centre.client_with(2, "10.9.0.2", &[]);
    let labelled = centre.client_with(3, "10.9.0.3", &[("app_Vipserver-Tag", "t1")]);
    centre.publish("a", "formal");
    centre.publish_with("a", "beta", r#""betaIps":"10.9.0.1,10.9.0.7""#);
    centre.publish_with("a", "tagged", r#""tag":"t1""#);
    let mut seen = |conn, members: &str| query(&mut centre, conn, members);
    let beta = seen(listed, "");
    assert_eq!((&beta["content"], &beta["beta"]), (&json!("beta"), &json!(true)));
    assert_eq!(beta.get("encryptedDataKey"), None);
    assert_eq!(seen(other, "")["content"], "formal");
    let tagged = seen(other, r#","tag":"t1""#);
    assert_eq!((&tagged["content"], &tagged["tag"]), (&json!("tagged"), &json!("t1")));
    assert_eq!(seen(labelled, "")["content"], "tagged");
    // A tag without a variant never returns the formal content.
    let unknown = seen(other, r#","tag":"t2""#);
    assert_eq!((&unknown["errorCode"], &unknown["tag"]), (&json!(300), &json!("t2")));
    centre.remove("a");
    assert_eq!(query(&mut centre, listed, "")["content"], "beta", "grays outlive the formal one");
    assert_eq!(query(&mut centre, other, "")["errorCode"], 300);
}

#[test]
fn publish_response_waits_for_the_raft_core() {
    let mut centre = fixture();
    let conn = centre.client(1);
    let json = r#"{"dataId":"a","group":"g","content":"1"}"#;
    let sent = centre.call(conn, Kind::ConfigPublish, json);
    assert_eq!((sent.len(), requests(&sent).len()), (1, 1), "no response before the commit");
    let answer = one_reply(&centre.execute(&sent));
    assert_eq!(answer, json!({"resultCode": 200, "errorCode": 0, "success": true}));
    assert_eq!(query(&mut centre, conn, "")["content"], "1");
    let cas = r#"{"dataId":"a","group":"g","content":"2","casMd5":"00"}"#;
    let sent = centre.call(conn, Kind::ConfigPublish, cas);
    let answer = one_reply(&centre.execute(&sent));
    assert_eq!(answer["message"], "Cas publish fail, server md5 may have changed.");
    let sent = centre.call(conn, Kind::ConfigRemove, r#"{"dataId":"a","group":"g"}"#);
    assert_eq!(one_reply(&centre.execute(&sent))["resultCode"], 200);
    assert_eq!(query(&mut centre, conn, "")["errorCode"], 300);
}

/// An early `ConfigQueryResponse` with error code 300 would make SDKs delete their cached copy.
#[test]
fn config_requests_are_rejected_until_log_is_replayed() {
    let mut centre = ConfigFixture::starting(Settings::default());
    let conn = centre.client(1);
    for kind in [
        Kind::ConfigQuery,
        Kind::ConfigPublish,
        Kind::ConfigRemove,
        Kind::ConfigBatchListen,
        Kind::ConfigFuzzyWatch,
    ] {
        let effects = centre.call(conn, kind, "{}");
        let [Effect::Reply { body, .. }] = &effects[..] else { panic!("{effects:?}") };
        assert_eq!((body.kind, body.error_code), ("ErrorResponse", 300), "{kind:?}");
    }
    centre.state.finish_loading();
    let effects = centre.call(conn, Kind::ConfigQuery, "{}");
    assert_eq!(one_reply(&effects)["message"], "Server is starting,please try later.");
    centre.finish_replay();
    assert_eq!(query(&mut centre, conn, "")["message"], "config data not exist");
}

#[test]
fn full_queue_rejects_publish_after_one_second() {
    let limits = QueueLimits { requests_max: 3, requests_reserved: 2, changes_max: 1 };
    let mut centre = ConfigFixture::new(Settings { queues: Some(limits), ..Settings::default() });
    let conn = centre.client(1);
    let json = r#"{"dataId":"a","group":"g","content":"1"}"#;
    assert_eq!(requests(&centre.call(conn, Kind::ConfigPublish, json)).len(), 1);
    assert!(centre.call(conn, Kind::ConfigPublish, json).is_empty(), "the request is queued");
    let effects = centre.call(conn, Kind::ConfigPublish, json);
    let [Effect::Reply { body, delay_ms, .. }] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!((body.kind, body.error_code, *delay_ms), ("ConfigPublishResponse", 503, 1_000));
    // Reads still work.
    assert_eq!(query(&mut centre, conn, "")["errorCode"], 300);
}

#[test]
fn commit_error_is_returned_with_its_reason() {
    let mut centre = fixture();
    let conn = centre.client(1);
    let waiter = crate::message::waiter::Waiter { conn, stream: 5 };
    let json = r#"{"dataId":"a","group":"g","content":"1"}"#;
    for error in
        [CommitError::Full, CommitError::ReadOnly, CommitError::Latched, CommitError::NoLeader]
    {
        centre.call(conn, Kind::ConfigPublish, json);
        let core_reply = crate::message::CoreReply::Proposed {
            waiter,
            purpose: Purpose::Publish,
            outcome: Err(error),
        };
        let effects = centre.bench.owner_reply(core_reply);
        let [Effect::Reply { delay_ms: 1_000, .. }] = &effects[..] else { panic!("{effects:?}") };
        let answer = one_reply(&effects);
        assert_eq!(
            (&answer["errorCode"], &answer["message"]),
            (&json!(503), &json!(error.message()))
        );
    }
}

#[test]
fn listen_returns_configs_whose_md5_differs() {
    let mut centre = fixture();
    let conn = centre.client(1);
    centre.publish("a", "1");
    let changed = |answer: Value| answer["changedConfigs"].clone();
    assert_eq!(changed(centre.listen(conn, "a", r#""""#, MD5_OF_1)), json!([]));
    // The response repeats the tenant as the client sent it.
    for (tenant, expected) in [
        (r#""""#, json!([{"group": "g", "dataId": "a", "tenant": ""}])),
        (r#""public""#, json!([{"group": "g", "dataId": "a", "tenant": "public"}])),
        ("null", json!([{"group": "g", "dataId": "a"}])),
    ] {
        assert_eq!(changed(centre.listen(conn, "a", tenant, "0")), expected);
    }
    assert_eq!(changed(centre.listen(conn, "absent", r#""""#, "")), json!([]));
    assert_ne!(
        changed(centre.listen(conn, "absent", r#""""#, MD5_OF_1)),
        json!([]),
        "it was removed"
    );
    assert_eq!(centre.bench.home.listeners.notifications().records().len(), 2);
    let off = r#"{"listen":false,"configListenContexts":[{"dataId":"a","group":"g","md5":"x"}]}"#;
    assert_eq!(changed(centre.request(conn, Kind::ConfigBatchListen, off)), json!([]));
    assert_eq!(centre.bench.home.listeners.notifications().records().len(), 1);
    assert_eq!(changed(centre.request(conn, Kind::ConfigBatchListen, "{}")), json!([]));
}

/// A query must update the MD5, because some SDKs listen again only minutes after reading a change.
#[test]
fn query_updates_listener_md5() {
    let mut centre = fixture();
    let conn = centre.client(1);
    centre.publish("a", "1");
    centre.listen(conn, "a", r#""""#, MD5_OF_1);
    centre.publish("a", "2");
    let key = ConfigKey::from_valid(ConfigName { namespace: "public", group: "g", data_id: "a" });
    let has = |centre: &ConfigFixture| {
        let listeners = centre.bench.home.listeners.notifications();
        listeners.records()[listeners.find(conn.slot, &key).unwrap()].client.md5
    };
    assert_eq!(has(&centre), Md5::parse(MD5_OF_1));
    query(&mut centre, conn, "");
    assert_eq!(has(&centre), Some(Md5::digest("2")));
    centre.remove("a");
    query(&mut centre, conn, "");
    assert_eq!(has(&centre), None);
}

#[test]
fn listen_compares_md5_with_the_gray_variant_of_the_client() {
    let mut centre = fixture();
    let listed = centre.client_with(1, "10.9.0.1", &[]);
    let other = centre.client_with(2, "10.9.0.2", &[]);
    centre.publish("a", "1");
    centre.publish_with("a", "beta", r#""betaIps":"10.9.0.1""#);
    centre.publish_with("a", "tagged", r#""tag":"t1""#);
    let is_changed = |answer: Value| answer["changedConfigs"] != json!([]);
    assert!(is_changed(centre.listen(listed, "a", "null", MD5_OF_1)));
    assert!(!is_changed(centre.listen(other, "a", "null", MD5_OF_1)));
    // The tag header of a listen request selects a variant, like the `tag` of a query.
    let md5 = String::from_utf8(Md5::digest("tagged").hex_bytes().to_vec()).unwrap();
    let body =
        format!(r#"{{"configListenContexts":[{{"dataId":"a","group":"g","md5":"{md5}"}}]}}"#);
    let tagged = centre.call_tagged(other, Kind::ConfigBatchListen, Some("t1"), &body);
    assert!(!is_changed(one_reply(&tagged)));
    assert!(is_changed(centre.request(other, Kind::ConfigBatchListen, &body)));
    let long = centre.call_tagged(other, Kind::ConfigBatchListen, Some(&"x".repeat(17)), &body);
    let [Effect::Reply { body, .. }] = &long[..] else { panic!("{long:?}") };
    assert_eq!((body.kind, body.error_code), ("ErrorResponse", 500));
}

#[test]
fn invalid_batch_listen_registers_nothing() {
    let mut centre = fixture();
    let conn = centre.client(1);
    let json =
        r#"{"configListenContexts":[{"dataId":"a","group":"g"},{"dataId":"b!","group":"g"}]}"#;
    let answer = centre.request(conn, Kind::ConfigBatchListen, json);
    assert_eq!((&answer["errorCode"], &answer["changedConfigs"]), (&json!(400), &json!([])));
    assert_eq!(centre.bench.home.listeners.notifications().records().len(), 0);
}

#[test]
fn disconnect_releases_listeners_and_watches() {
    let mut centre = fixture();
    let first = centre.client(1);
    let second = centre.client(2);
    for data_id in ["a", "b", "c"] {
        centre.listen(first, data_id, "null", "");
        centre.listen(second, data_id, "null", "");
    }
    let watch = r#"{"groupKeyPattern":"public>>g>>*","watchType":"WATCH","initializing":true}"#;
    centre.call(first, Kind::ConfigFuzzyWatch, watch);
    while centre.bench.home.has_work() {
        centre.bench.drain();
    }
    centre.bench.handle(crate::message::Message::Disconnected { conn: first });
    let home = &centre.bench.home;
    assert_eq!(
        (
            home.listeners.notifications().records().len(),
            home.listeners.notifications().topics().len()
        ),
        (3, 3)
    );
    assert_eq!(home.config_watches.patterns().len(), 0);
    centre.bench.handle(crate::message::Message::Disconnected { conn: second });
    let home = &centre.bench.home;
    assert_eq!(
        (
            home.listeners.notifications().records().len(),
            home.listeners.notifications().topics().len()
        ),
        (0, 0)
    );
    assert_eq!(pushes(&centre.publish("a", "1")), []);
}
