//! Compares parsed messages with a reference parser: payloads with prost, bodies with serde_json.

use nacre_proto::client;
use nacre_proto::config::{
    ConfigBatchListenRequest, ConfigFuzzyWatchRequest, ConfigPublishRequest, ListenContext,
};
use nacre_proto::link::{Ack, ConnectionSetupRequest};
use nacre_proto::naming::{
    BatchInstanceRequest, FuzzyWatchRequest, Instance, InstanceRequest, ServiceListRequest,
    ServiceQueryRequest, SubscribeServiceRequest,
};
use nacre_proto::payload::{Payload, PayloadView};
use nacre_proto::request::Request;
use nacre_proto::text::{Flags, Pairs, Text};
use prost::Message;
use serde_json::Value;
use std::collections::HashMap;

/// Panics if prost accepts the bytes and [`PayloadView`] rejects them or reads something else.
pub fn assert_matches_prost(bytes: &[u8]) {
    let Ok(owned) = Payload::decode(bytes) else { return };
    // prost accepts a header entry (field 7) of any wire type as a length-delimited one; Java and
    // [`PayloadView`] skip it. If the bytes may contain such an entry, there is nothing to compare.
    let tag_of_odd_header = |byte: &u8| matches!(byte & 0x7f, 0x38 | 0x39 | 0x3b..=0x3f);
    let headers = owned.metadata.as_ref().map_or(0, |metadata| metadata.headers.len());
    if headers == 0 || !bytes.iter().any(tag_of_odd_header) {
        assert_same_payload(bytes, &owned);
    }
}

pub fn assert_same_payload(bytes: &[u8], owned: &Payload) {
    let view = PayloadView::decode(bytes).expect("prost accepts it");
    let metadata = owned.metadata.clone().unwrap_or_default();
    assert_eq!((view.kind, view.client_ip), (&*metadata.kind, &*metadata.client_ip));
    assert_eq!(view.body, client::body(owned));
    let headers: HashMap<_, _> =
        view.headers().map(|(key, value)| (key.to_string(), value.to_string())).collect();
    assert_eq!(headers, metadata.headers);
}

/// Panics unless the request's fields equal the values in the JSON `tree`.
pub fn assert_same_request(request: &Request<'_>, tree: &Value) {
    assert!(tree.is_object(), "{tree}");
    match request {
        Request::HealthCheck => {}
        Request::Instance(request) | Request::PersistentInstance(request) => {
            check_instance_request(request, tree);
        }
        Request::BatchInstance(request) => check_batch(request, tree),
        Request::ServiceQuery(request) => check_query(request, tree),
        Request::SubscribeService(request) => check_subscribe(request, tree),
        Request::ServiceList(request) => check_service_list(request, tree),
        Request::NamingFuzzyWatch(request) => check_fuzzy_watch(request, tree),
        Request::ConfigPublish(request) => check_publish(request, tree),
        Request::ConfigQuery(request) => {
            check_config_name([&request.data_id, &request.group, &request.tenant], tree);
            check_text(&request.tag, &tree["tag"]);
        }
        Request::ConfigRemove(request) => {
            check_config_name([&request.data_id, &request.group, &request.tenant], tree);
            check_text(&request.tag, &tree["tag"]);
        }
        Request::Lock(request) => {
            check_text(&request.operation, &tree["lockOperationEnum"]);
            let (instance, tree) = (request.instance.clone(), &tree["lockInstance"]);
            assert_eq!(instance.is_some(), tree.is_object(), "{tree}");
            let instance = instance.unwrap_or_default();
            check_text(&instance.key, &tree["key"]);
            check_text(&instance.lock_type, &tree["lockType"]);
            check_text(&instance.owner, &tree["owner"]);
        }
        Request::ConfigBatchListen(request) => check_listen(request, tree),
        Request::ConfigFuzzyWatch(request) => check_config_fuzzy_watch(request, tree),
    }
}

pub fn assert_same_setup(setup: &ConnectionSetupRequest<'_>, tree: &Value) {
    check_text(&setup.client_version, &tree["clientVersion"]);
    check_text(&setup.tenant, &tree["tenant"]);
    check_pairs(&setup.labels, &tree["labels"]);
    check_flags(&setup.ability_table, &tree["abilityTable"]);
}

pub fn assert_same_ack(ack: &Ack<'_>, tree: &Value) {
    check_text(&ack.request_id, &tree["requestId"]);
    check_int(ack.result_code, &tree["resultCode"], tree.get("resultCode").map_or(200, |_| 0));
    check_int(ack.error_code, &tree["errorCode"], 0);
    check_text(&ack.message, &tree["message"]);
}

fn check_instance_request(request: &InstanceRequest<'_>, tree: &Value) {
    check_text(&request.namespace, &tree["namespace"]);
    check_text(&request.service_name, &tree["serviceName"]);
    check_text(&request.group_name, &tree["groupName"]);
    check_text(&request.operation, &tree["type"]);
    match (&request.instance, &tree["instance"]) {
        (None, Value::Null) => {}
        (Some(found), tree) => check_instance(found, tree),
        (None, tree) => panic!("no instance, but {tree}"),
    }
}

fn check_batch(request: &BatchInstanceRequest<'_>, tree: &Value) {
    check_text(&request.namespace, &tree["namespace"]);
    check_text(&request.service_name, &tree["serviceName"]);
    check_text(&request.group_name, &tree["groupName"]);
    check_text(&request.operation, &tree["type"]);
    match (&request.instances, &tree["instances"]) {
        (None, Value::Null) => {}
        (Some(found), Value::Array(trees)) => {
            assert_eq!(found.len(), trees.len());
            found.iter().zip(trees).for_each(|(found, tree)| check_instance(found, tree));
        }
        (found, tree) => panic!("{found:?}, but {tree}"),
    }
}

fn check_instance(parsed: &Instance<'_>, tree: &Value) {
    assert!(tree.is_object(), "{tree}");
    check_text(&parsed.instance_id, &tree["instanceId"]);
    check_text(&parsed.ip, &tree["ip"]);
    check_int(parsed.port, &tree["port"], 0);
    check_double(
        parsed.weight,
        &tree["weight"],
        if tree.get("weight").is_some() { 0.0 } else { 1.0 },
    );
    for (parsed, name) in
        [(parsed.healthy, "healthy"), (parsed.enabled, "enabled"), (parsed.ephemeral, "ephemeral")]
    {
        check_bool(parsed, &tree[name], tree.get(name).is_none());
    }
    check_text(&parsed.cluster_name, &tree["clusterName"]);
    check_text(&parsed.service_name, &tree["serviceName"]);
    check_pairs(&parsed.metadata, &tree["metadata"]);
}

fn check_query(request: &ServiceQueryRequest<'_>, tree: &Value) {
    check_text(&request.namespace, &tree["namespace"]);
    check_text(&request.service_name, &tree["serviceName"]);
    check_text(&request.group_name, &tree["groupName"]);
    check_text(&request.cluster, &tree["cluster"]);
    check_bool(request.healthy_only, &tree["healthyOnly"], false);
    check_int(request.udp_port, &tree["udpPort"], 0);
}

fn check_subscribe(request: &SubscribeServiceRequest<'_>, tree: &Value) {
    check_text(&request.namespace, &tree["namespace"]);
    check_text(&request.service_name, &tree["serviceName"]);
    check_text(&request.group_name, &tree["groupName"]);
    check_text(&request.clusters, &tree["clusters"]);
    check_bool(request.subscribe, &tree["subscribe"], false);
}

fn check_service_list(request: &ServiceListRequest<'_>, tree: &Value) {
    check_text(&request.namespace, &tree["namespace"]);
    check_text(&request.service_name, &tree["serviceName"]);
    check_text(&request.group_name, &tree["groupName"]);
    check_text(&request.selector, &tree["selector"]);
    check_int(request.page_no, &tree["pageNo"], 0);
    check_int(request.page_size, &tree["pageSize"], 0);
}

fn check_config_name(names: [&Option<Text<'_>>; 3], tree: &Value) {
    for (found, member) in names.into_iter().zip(["dataId", "group", "tenant"]) {
        check_text(found, &tree[member]);
    }
}

fn check_publish(request: &ConfigPublishRequest<'_>, tree: &Value) {
    check_config_name([&request.data_id, &request.group, &request.tenant], tree);
    check_text(&request.content, &tree["content"]);
    check_text(&request.cas_md5, &tree["casMd5"]);
    check_pairs(&request.addition, &tree["additionMap"]);
}

fn check_listen(request: &ConfigBatchListenRequest<'_>, tree: &Value) {
    check_bool(request.listen, &tree["listen"], tree.get("listen").is_none());
    match (&request.contexts, &tree["configListenContexts"]) {
        (None, Value::Null) => {}
        (Some(found), Value::Array(trees)) => {
            assert_eq!(found.len(), trees.len());
            found.iter().zip(trees).for_each(|(found, tree)| check_listen_context(found, tree));
        }
        (found, tree) => panic!("{found:?}, but {tree}"),
    }
}

fn check_listen_context(found: &ListenContext<'_>, tree: &Value) {
    assert!(tree.is_object(), "{tree}");
    check_config_name([&found.data_id, &found.group, &found.tenant], tree);
    check_text(&found.md5, &tree["md5"]);
}

fn check_config_fuzzy_watch(request: &ConfigFuzzyWatchRequest<'_>, tree: &Value) {
    check_text(&request.group_key_pattern, &tree["groupKeyPattern"]);
    check_text(&request.watch_type, &tree["watchType"]);
    check_bool(request.initializing, &tree["initializing"], false);
    check_received_keys(&request.received_group_keys, &tree["receivedGroupKeys"]);
}

fn check_fuzzy_watch(request: &FuzzyWatchRequest<'_>, tree: &Value) {
    check_text(&request.namespace, &tree["namespace"]);
    check_text(&request.group_key_pattern, &tree["groupKeyPattern"]);
    check_text(&request.watch_type, &tree["watchType"]);
    check_bool(request.initializing, &tree["initializing"], false);
    check_received_keys(&request.received_group_keys, &tree["receivedGroupKeys"]);
}

fn check_received_keys(found: &Option<Vec<Text<'_>>>, tree: &Value) {
    match (found, tree) {
        (None, Value::Null) => {}
        (Some(found), Value::Array(trees)) => {
            let trees: Vec<_> = trees.iter().filter(|tree| !tree.is_null()).collect();
            assert_eq!(found.len(), trees.len());
            for (found, tree) in found.iter().zip(trees) {
                check_text(&Some(found.clone()), tree);
            }
        }
        (found, tree) => panic!("{found:?}, but {tree}"),
    }
}

fn check_text(parsed: &Option<Text<'_>>, tree: &Value) {
    match (parsed, tree) {
        (None, Value::Null) => {}
        (Some(parsed), Value::String(text)) => assert_eq!(parsed.as_str(), text),
        (Some(parsed), Value::Bool(value)) => assert_eq!(parsed.as_str(), value.to_string()),
        // `serde_json::Value` does not keep the original text of a number.
        (Some(parsed), Value::Number(number)) => {
            assert_eq!(parsed.parse::<f64>().ok(), number.as_f64());
        }
        _ => panic!("{parsed:?}, but {tree}"),
    }
}

fn check_bool(parsed: bool, tree: &Value, initial: bool) {
    match tree {
        Value::Null => assert_eq!(parsed, initial),
        Value::Bool(value) => assert_eq!(parsed, *value),
        Value::Number(number) => assert_eq!(parsed, number.to_string() != "0"),
        Value::String(text) => assert_eq!(parsed, text.trim().eq_ignore_ascii_case("true")),
        _ => panic!("{parsed}, but {tree}"),
    }
}

fn check_int(parsed: i64, tree: &Value, initial: i64) {
    match tree {
        Value::Null => assert_eq!(parsed, initial),
        Value::Number(number) => {
            let expected = number.as_i64().or(number.as_f64().map(|float| float as i64));
            assert_eq!(Some(parsed), expected);
        }
        Value::String(text) => assert_eq!(parsed, text.trim().parse().unwrap_or(0)),
        _ => panic!("{parsed}, but {tree}"),
    }
}

fn check_double(parsed: f64, tree: &Value, initial: f64) {
    match tree {
        Value::Null => assert_eq!(parsed, initial),
        Value::Number(number) => assert_close(parsed, number.as_f64().expect("a double")),
        Value::String(text) => {
            assert_close(parsed, text.trim().replace("INF", "inf").parse().unwrap_or(0.0));
        }
        _ => panic!("{parsed}, but {tree}"),
    }
}

/// Compares approximately: without `float_roundtrip`, serde_json may be off by one ULP.
fn assert_close(parsed: f64, expected: f64) {
    let near = (parsed - expected).abs() <= expected.abs() * 1e-15;
    assert!(
        parsed == expected || near || parsed.is_nan() && expected.is_nan(),
        "{parsed} {expected}"
    );
}

fn check_pairs(parsed: &Pairs<'_>, tree: &Value) {
    let empty = serde_json::Map::new();
    let tree = if tree.is_null() { &empty } else { tree.as_object().expect("an object") };
    assert_eq!(parsed.len(), tree.values().filter(|value| !value.is_null()).count(), "{tree:?}");
    for (key, value) in &parsed.0 {
        check_text(&Some(value.clone()), &tree[key.as_str()]);
    }
}

fn check_flags(parsed: &Option<Flags<'_>>, tree: &Value) {
    let Some(parsed) = parsed else { return assert!(tree.is_null()) };
    let tree = tree.as_object().expect("an object");
    for (key, value) in parsed.iter() {
        check_bool(value, &tree[key], false);
    }
    for key in tree.iter().filter(|(_, value)| value.as_bool() == Some(true)).map(|(key, _)| key) {
        assert!(parsed.get(key), "{key}");
    }
}
