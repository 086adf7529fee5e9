//! Configs over gRPC (`config.md` 19): publish, query, listen, and durability after a kill.

use crate::wire::support::*;
use nacre_client::{AckMode, Client, Profile, Push};
use nacre_testkit::server::Server;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const NOTIFY: &str = "ConfigChangeNotifyRequest";
const FUZZY_SYNC: &str = "ConfigFuzzyWatchSyncRequest";
const FUZZY_CHANGE: &str = "ConfigFuzzyWatchChangeNotifyRequest";

fn client_with_ip(server: &Server, ip: &str) -> Client {
    client_as(server, Profile { client_ip: ip.to_owned(), ..Profile::for_module("config") })
}

fn call_json(client: &Client, kind: &str, body: Value) -> Value {
    call(client, kind, &body).json().expect("a JSON response")
}

fn publish(client: &Client, data_id: &str, content: &str, extra_fields: Value) -> Value {
    let mut body = json!({"dataId": data_id, "group": "G", "tenant": "", "content": content});
    for (key, value) in extra_fields.as_object().into_iter().flatten() {
        body[key] = value.clone();
    }
    call_json(client, "ConfigPublishRequest", body)
}

pub fn query_config(client: &Client, data_id: &str) -> Value {
    call_json(client, "ConfigQueryRequest", json!({"dataId": data_id, "group": "G", "tenant": ""}))
}

pub fn query_content(client: &Client, data_id: &str) -> Option<String> {
    let response = query_config(client, data_id);
    match response["errorCode"].as_i64() {
        Some(0) => Some(response["content"].as_str().expect("content").to_owned()),
        Some(300) => None,
        _ => panic!("{response}"),
    }
}

fn remove_config(client: &Client, data_id: &str, tag: Option<&str>) -> Value {
    let body = json!({"dataId": data_id, "group": "G", "tenant": "", "tag": tag});
    call_json(client, "ConfigRemoveRequest", body)
}

fn listen(client: &Client, data_id: &str, tenant: Value, md5: &str) -> Value {
    let context = json!({"dataId": data_id, "group": "G", "tenant": tenant, "md5": md5});
    let body = json!({"listen": true, "configListenContexts": [context]});
    call_json(client, "ConfigBatchListenRequest", body)["changedConfigs"].clone()
}

fn next_notification(client: &Client) -> (Push, Value) {
    let push = expect_push(client, NOTIFY);
    let body = serde_json::from_slice(&push.body).expect("pushes are JSON");
    (push, body)
}

fn next_push_body(client: &Client, kind: &'static str) -> Value {
    let push = expect_push(client, kind);
    serde_json::from_slice(&push.body).expect("pushes are JSON")
}

#[test]
fn query_returns_the_published_config() {
    let server = shared_server();
    let (writer, reader) = (config_client(&server), config_client(&server));
    assert_eq!(query_config(&reader, "found")["message"], "config data not exist");
    let yaml = json!({"additionMap": {"type": "yaml", "encryptedDataKey": "", "tag": null}});
    publish(&writer, "found", "a: v1 é\n", yaml);
    let found = query_config(&reader, "found");
    assert_eq!(found["content"], "a: v1 é\n");
    assert_eq!(found["md5"], "c32ab5951a0460cb3dd1724bdc4f00f2");
    assert_eq!((&found["contentType"], &found["encryptedDataKey"]), (&json!("yaml"), &json!("")));
    assert!(found["lastModified"].as_i64().expect("a number") > 1_700_000_000_000);
    assert_eq!((&found["beta"], &found["success"]), (&json!(false), &json!(true)));
    publish_config(&writer, "found", "plain");
    assert_eq!(query_config(&reader, "found")["contentType"], "text");
    assert_eq!(remove_config(&writer, "found", None)["resultCode"], 200);
    assert_eq!(query_config(&reader, "found")["errorCode"], 300);
    assert_eq!(remove_config(&writer, "found", None)["resultCode"], 200, "removal is idempotent");
}

#[test]
fn acknowledged_publish_is_visible_to_all_clients() {
    let server = shared_server();
    let writer = config_client(&server);
    let readers: Vec<_> = (0..8).map(|_| config_client(&server)).collect();
    for round in 0..50 {
        let value = format!("round {round}");
        publish_config(&writer, "own-write", &value);
        for reader in &readers {
            assert_eq!(query_content(reader, "own-write").as_deref(), Some(value.as_str()));
        }
    }
}

#[test]
fn listeners_are_notified_only_when_a_config_changes() {
    let server = shared_server();
    let (writer, listener) = (config_client(&server), config_client(&server));
    publish_config(&writer, "heard", "1");
    let md5 = query_config(&listener, "heard")["md5"].as_str().expect("md5").to_owned();
    let changed = json!([{"dataId": "heard", "group": "G", "tenant": "public"}]);
    assert_eq!(listen(&listener, "heard", json!("public"), "0"), changed, "the md5 is stale");
    assert_eq!(listen(&listener, "heard", json!("public"), &md5), json!([]), "the md5 is current");
    publish_config(&writer, "heard", "1");
    assert!(listener.next_push(QUIET).is_err(), "unchanged content is not notified");
    listener.set_ack_mode(AckMode::Manual);
    publish_config(&writer, "heard", "2");
    let (push, body) = next_notification(&listener);
    assert_eq!((&body["dataId"], &body["tenant"]), (&json!("heard"), &json!("public")));
    query_config(&listener, "heard");
    listener.ack(&push).expect("the stream is there");
    assert!(listener.next_push(QUIET).is_err(), "an acknowledged push is not repeated");
    remove_config(&writer, "heard", None);
    next_notification(&listener);
    assert_eq!(listen(&listener, "heard", json!("public"), &md5), changed);
    let off = json!({"dataId": "heard", "group": "G", "tenant": "public", "md5": ""});
    let body = json!({"listen": false, "configListenContexts": [off]});
    assert_eq!(call_json(&listener, "ConfigBatchListenRequest", body)["changedConfigs"], json!([]));
    publish_config(&writer, "heard", "3");
    assert!(listener.next_push(QUIET).is_err(), "not listening any more");
}

/// The server waits 3 s for the ack, then resends with a backoff of 2 s, 4 s, and so on.
#[test]
fn an_unacknowledged_config_notification_is_resent() {
    let server = shared_server();
    let (writer, listener) = (config_client(&server), config_client(&server));
    listener.set_ack_mode(AckMode::Manual);
    listen(&listener, "unacked", json!(""), "");
    let started_at = Instant::now();
    publish_config(&writer, "unacked", "1");
    next_notification(&listener);
    let (second, _) = next_notification(&listener);
    assert_elapsed(second.at - started_at, Duration::from_millis(4_900));
    query_config(&listener, "unacked");
    listener.ack(&second).expect("the stream is there");
    assert!(listener.next_push(QUIET).is_err());
}

/// The tenants `""` and `public` name the same namespace. Clients listen before the config exists.
#[test]
fn default_tenant_is_echoed_as_empty_or_public_as_each_client_sent_it() {
    let server = shared_server();
    let writer = config_client(&server);
    let (blank, named) = (config_client(&server), config_client(&server));
    let absent = config_client(&server);
    for (client, tenant) in [(&blank, json!("")), (&named, json!("public")), (&absent, Value::Null)]
    {
        assert_eq!(listen(client, "spelled", tenant, ""), json!([]));
    }
    let public = json!({"tenant": "public"});
    assert_eq!(publish(&writer, "spelled", "1", public)["resultCode"], 200);
    assert_eq!(next_notification(&blank).1.get("tenant"), None);
    assert_eq!(next_notification(&absent).1.get("tenant"), None);
    assert_eq!(next_notification(&named).1["tenant"], "public");
    let changed = |client, tenant| listen(client, "spelled", tenant, "")[0].clone();
    assert_eq!(changed(&blank, json!(""))["tenant"], "");
    assert_eq!(changed(&named, json!("public"))["tenant"], "public");
    assert_eq!(changed(&absent, Value::Null).get("tenant"), None);
    assert_eq!(query_content(&blank, "spelled").as_deref(), Some("1"));
}

#[test]
fn cas_publish_requires_a_matching_md5() {
    let server = shared_server();
    let client = config_client(&server);
    let cas = |content: &str, md5: &str| publish(&client, "cas", content, json!({"casMd5": md5}));
    assert_eq!(cas("1", "c32ab5951a0460cb3dd1724bdc4f00f2")["resultCode"], 200, "absent: inserts");
    let md5 = query_config(&client, "cas")["md5"].as_str().expect("md5").to_owned();
    assert_eq!(cas("2", &md5)["resultCode"], 200);
    let lost = cas("3", &md5);
    assert_eq!((&lost["resultCode"], &lost["errorCode"]), (&json!(500), &json!(500)));
    assert_eq!(lost["message"], "Cas publish fail, server md5 may have changed.");
    assert_eq!(query_content(&client, "cas").as_deref(), Some("2"));
    assert_eq!(cas("4", "")["resultCode"], 200, "a blank casMd5 publishes unconditionally");
}

#[test]
fn beta_config_is_served_only_to_listed_addresses() {
    let server = shared_server();
    let writer = config_client(&server);
    let (listed, other) =
        (client_with_ip(&server, "192.0.2.77"), client_with_ip(&server, "192.0.2.78"));
    publish_config(&writer, "beta", "formal");
    let md5 = query_config(&listed, "beta")["md5"].as_str().expect("md5").to_owned();
    listen(&listed, "beta", json!(""), &md5);
    let beta = json!({"additionMap": {"betaIps": "192.0.2.1,192.0.2.77"}});
    assert_eq!(publish(&writer, "beta", "for some", beta)["resultCode"], 200);
    next_notification(&listed);
    assert_ne!(listen(&listed, "beta", json!(""), &md5), json!([]));
    let seen = query_config(&listed, "beta");
    assert_eq!((&seen["content"], &seen["beta"]), (&json!("for some"), &json!(true)));
    assert_eq!(seen.get("encryptedDataKey"), None);
    assert_eq!(query_content(&other, "beta").as_deref(), Some("formal"));
    assert_eq!(listen(&other, "beta", json!(""), &md5), json!([]));
    // Stopping the beta restores the regular content; stopping it again succeeds.
    for _ in 0..2 {
        assert_eq!(remove_config(&writer, "beta", Some("beta"))["resultCode"], 200);
    }
    next_notification(&listed);
    assert_eq!(query_content(&listed, "beta").as_deref(), Some("formal"));
}

#[test]
fn query_with_an_unknown_tag_does_not_fall_back_to_the_main_content() {
    let server = shared_server();
    let client = config_client(&server);
    publish_config(&client, "tagged", "formal");
    let tag = json!({"additionMap": {"tag": "t1"}});
    assert_eq!(publish(&client, "tagged", "for t1", tag)["resultCode"], 200);
    let query_tag = |tag: &str| {
        let body = json!({"dataId": "tagged", "group": "G", "tenant": "", "tag": tag});
        call_json(&client, "ConfigQueryRequest", body)
    };
    assert_eq!(
        (&query_tag("t1")["content"], &query_tag("t1")["tag"]),
        (&json!("for t1"), &json!("t1"))
    );
    let unknown = query_tag("t2");
    assert_eq!((&unknown["errorCode"], &unknown["tag"]), (&json!(300), &json!("t2")));
    assert_eq!(query_content(&client, "tagged").as_deref(), Some("formal"));
}

#[test]
fn errors_use_nacos_response_types_and_messages() {
    let server = shared_server();
    let client = config_client(&server);
    let rejected = |body: Value| summary(&call(&client, "ConfigPublishRequest", &body));
    let publish =
        |result, code, text: &str| expected_outcome("ConfigPublishResponse", result, code, text);
    assert_eq!(
        rejected(json!({"dataId": "déjà", "group": "G", "content": "x"})),
        publish(
            500,
            400,
            "Param check invalid:Param 'dataId' is illegal, illegal characters should not appear \
             in the param."
        )
    );
    assert_eq!(
        rejected(json!({"dataId": "d", "group": "G", "content": " "})),
        publish(500, 400, "content is blank :  ")
    );
    let tags = json!({"config_tags": "1,2,3,4,5,6"});
    assert_eq!(
        rejected(json!({"dataId": "d", "group": "G", "content": "x", "additionMap": tags})),
        publish(500, 500, "too much config_tags, over 5")
    );
}

#[test]
fn config_size_and_capacity_limits_are_configurable() {
    let settings = ["-D", "maxContent=100", "-D", "isCapacityLimitCheck=true"];
    let quotas = ["-D", "defaultMaxSize=50", "-D", "defaultTenantQuota=2"];
    let server = Server::start_with(&[settings, quotas].concat());
    let client = config_client(&server);
    let code = |data_id: &str, bytes: usize| {
        publish(&client, data_id, &"x".repeat(bytes), json!({}))["errorCode"].clone()
    };
    assert_eq!(code("a", 101), 400);
    assert_eq!(code("a", 51), 5034);
    assert_eq!(code("a", 50), 0);
    assert_eq!(code("b", 1), 0);
    assert_eq!(code("c", 1), 5033);
    assert_eq!(code("b", 2), 0, "an update does not count against the quota");
    remove_config(&client, "a", None);
    assert_eq!(code("c", 1), 0);
}

#[test]
fn fuzzy_watch_sends_initial_names_in_batches_and_then_reports_completion() {
    let server = shared_server();
    let (writer, watcher) = (config_client(&server), config_client(&server));
    for number in 0..45 {
        publish_config(&writer, &format!("fw-{number}"), "1");
    }
    let watch = |watch_type: &str| {
        let body = json!({"groupKeyPattern": "public>>G>>fw-*", "receivedGroupKeys": [],
            "watchType": watch_type, "initializing": true});
        call_json(&watcher, "ConfigFuzzyWatchRequest", body)["resultCode"].clone()
    };
    assert_eq!(watch("WATCH"), 200);
    let mut names = Vec::new();
    for batch in 1..=3 {
        let sync = next_push_body(&watcher, FUZZY_SYNC);
        assert_eq!(sync["syncType"], "FUZZY_WATCH_INIT_NOTIFY");
        assert_eq!((&sync["currentBatch"], &sync["totalBatch"]), (&json!(batch), &json!(3)));
        let contexts = sync["contexts"].as_array().expect("contexts").clone();
        assert!(contexts.iter().all(|context| context["changedType"] == "ADD_CONFIG"));
        names.extend(contexts.into_iter().map(|context| context["groupKey"].to_string()));
    }
    names.sort();
    names.dedup();
    assert_eq!(names.len(), 45);
    let finish = next_push_body(&watcher, FUZZY_SYNC);
    assert_eq!(finish["syncType"], "FINISH_FUZZY_WATCH_INIT_NOTIFY");
    assert_eq!((finish.get("contexts"), &finish["totalBatch"]), (None, &json!(0)));
    publish_config(&writer, "fw-new", "1");
    let change = next_push_body(&watcher, FUZZY_CHANGE);
    assert_eq!(
        (&change["groupKey"], &change["changeType"]),
        (&json!("fw-new+G+public"), &json!("CONFIG_CHANGED"))
    );
    publish_config(&writer, "fw-new", "2");
    assert!(watcher.next_push(QUIET).is_err(), "a content change does not notify fuzzy watchers");
    remove_config(&writer, "fw-new", None);
    assert_eq!(next_push_body(&watcher, FUZZY_CHANGE)["changeType"], "DELETE_CONFIG");
    assert_eq!(watch("CANCEL_WATCH"), 200);
    publish_config(&writer, "fw-new", "3");
    assert!(watcher.next_push(QUIET).is_err());
}

#[test]
fn acknowledged_configs_survive_kill_9() {
    let mut server = Server::start();
    for round in 0..4 {
        let writer = config_client(&server);
        if round > 0 {
            for number in 0..40 {
                let expected = format!("{} of {number}", round - 1);
                assert_eq!(query_content(&writer, &format!("kept-{number}")), Some(expected));
            }
            assert_eq!(query_content(&writer, "gone"), None);
            assert_eq!(query_config(&client_with_ip(&server, "192.0.2.9"), "gray")["beta"], true);
        }
        let beta = json!({"additionMap": {"betaIps": "192.0.2.9"}});
        assert_eq!(publish(&writer, "gray", &format!("{round}"), beta)["resultCode"], 200);
        publish_config(&writer, "gone", "x");
        remove_config(&writer, "gone", None);
        for number in 0..40 {
            publish_config(&writer, &format!("kept-{number}"), &format!("{round} of {number}"));
        }
        server.kill_and_restart();
    }
}

#[test]
fn acknowledged_configs_survive_a_graceful_shutdown() {
    let mut server = Server::start();
    publish_config(&config_client(&server), "stopped", "1");
    assert!(server.terminate().success());
    server.start_again();
    assert_eq!(query_content(&config_client(&server), "stopped").as_deref(), Some("1"));
}

#[test]
fn a_thousand_listeners_are_all_notified() {
    let server = shared_server();
    let writer = config_client(&server);
    let listeners: Vec<_> = (0..50).map(|_| config_client(&server)).collect();
    for listener in &listeners {
        let contexts: Vec<_> = (0..20)
            .map(|at| json!({"dataId": format!("many-{at}"), "group": "G", "md5": ""}))
            .collect();
        let body = json!({"listen": true, "configListenContexts": contexts});
        call_json(listener, "ConfigBatchListenRequest", body);
    }
    for at in 0..20 {
        publish_config(&writer, &format!("many-{at}"), "1");
    }
    for listener in &listeners {
        let mut notified = std::collections::BTreeSet::new();
        while notified.len() < 20 {
            notified.insert(next_notification(listener).1["dataId"].to_string());
        }
    }
}

#[test]
fn nacos_metric_names_are_exported() {
    let server = Server::start();
    let client = config_client(&server);
    publish_config(&client, "measured", "1");
    query_config(&client, "measured");
    listen(&client, "measured", json!(""), "");
    let has = |name: &str, value: &str| {
        let series = format!("nacos_monitor{{module=\"config\",name=\"{name}\"}} {value}");
        until(&series, || metrics(&server).contains(&series));
    };
    has("configCount", "1");
    has("publish", "1");
    has("getConfig", "1");
    has("longPolling", "0");
    until("the listener is counted", || {
        metrics(&server).contains("nacos_config_subscriber{version=\"v2\"} 1")
    });
    until("the store is counted", || metrics(&server).contains("nacre_store_commands_total 1"));
}
