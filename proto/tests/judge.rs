//! Compares parsed messages with a reference parser: payloads with prost, bodies with serde_json.

use nacre_proto::client;
use nacre_proto::config::{
    ConfigBatchListenRequest, ConfigFuzzyWatchRequest, ConfigPublishRequest, ListenContext,
};
use nacre_proto::link::{ConnectionSetupRequest, PushAck};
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

/// Panics if prost accepts the bytes but [`PayloadView`] rejects them or decodes other values.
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

pub fn assert_same_request(request: &Request<'_>, tree: &Value) {
    assert!(tree.is_object(), "{tree}");
    match request {
        Request::HealthCheck => {}
        Request::Instance(request) | Request::PersistentInstance(request) => {
            assert_same_instance_request(request, tree);
        }
        Request::BatchInstance(request) => assert_same_batch_request(request, tree),
        Request::ServiceQuery(request) => assert_same_service_query(request, tree),
        Request::SubscribeService(request) => assert_same_subscribe_request(request, tree),
        Request::ServiceList(request) => assert_same_service_list(request, tree),
        Request::NamingFuzzyWatch(request) => assert_same_fuzzy_watch(request, tree),
        Request::ConfigPublish(request) => assert_same_publish_request(request, tree),
        Request::ConfigQuery(request) => {
            assert_same_config_name([&request.data_id, &request.group, &request.tenant], tree);
            assert_text_eq(&request.tag, &tree["tag"]);
        }
        Request::ConfigRemove(request) => {
            assert_same_config_name([&request.data_id, &request.group, &request.tenant], tree);
            assert_text_eq(&request.tag, &tree["tag"]);
        }
        Request::Lock(request) => {
            assert_text_eq(&request.operation, &tree["lockOperationEnum"]);
            let (instance, tree) = (request.instance.clone(), &tree["lockInstance"]);
            assert_eq!(instance.is_some(), tree.is_object(), "{tree}");
            let instance = instance.unwrap_or_default();
            assert_text_eq(&instance.key, &tree["key"]);
            assert_text_eq(&instance.lock_type, &tree["lockType"]);
            assert_text_eq(&instance.owner, &tree["owner"]);
        }
        Request::ConfigBatchListen(request) => assert_same_listen_request(request, tree),
        Request::ConfigFuzzyWatch(request) => assert_same_config_fuzzy_watch(request, tree),
    }
}

pub fn assert_same_setup(setup: &ConnectionSetupRequest<'_>, tree: &Value) {
    assert_text_eq(&setup.client_version, &tree["clientVersion"]);
    assert_text_eq(&setup.tenant, &tree["tenant"]);
    assert_pairs_eq(&setup.labels, &tree["labels"]);
    assert_flags_eq(&setup.ability_table, &tree["abilityTable"]);
}

pub fn assert_same_push_ack(ack: &PushAck<'_>, tree: &Value) {
    assert_text_eq(&ack.request_id, &tree["requestId"]);
    assert_int_eq(ack.result_code, &tree["resultCode"], tree.get("resultCode").map_or(200, |_| 0));
    assert_int_eq(ack.error_code, &tree["errorCode"], 0);
    assert_text_eq(&ack.message, &tree["message"]);
}

fn assert_same_instance_request(request: &InstanceRequest<'_>, tree: &Value) {
    assert_text_eq(&request.namespace, &tree["namespace"]);
    assert_text_eq(&request.service_name, &tree["serviceName"]);
    assert_text_eq(&request.group_name, &tree["groupName"]);
    assert_text_eq(&request.operation, &tree["type"]);
    match (&request.instance, &tree["instance"]) {
        (None, Value::Null) => {}
        (Some(parsed), tree) => assert_same_instance(parsed, tree),
        (None, tree) => panic!("no instance, but {tree}"),
    }
}

fn assert_same_batch_request(request: &BatchInstanceRequest<'_>, tree: &Value) {
    assert_text_eq(&request.namespace, &tree["namespace"]);
    assert_text_eq(&request.service_name, &tree["serviceName"]);
    assert_text_eq(&request.group_name, &tree["groupName"]);
    assert_text_eq(&request.operation, &tree["type"]);
    match (&request.instances, &tree["instances"]) {
        (None, Value::Null) => {}
        (Some(parsed), Value::Array(trees)) => {
            assert_eq!(parsed.len(), trees.len());
            parsed.iter().zip(trees).for_each(|(parsed, tree)| assert_same_instance(parsed, tree));
        }
        (parsed, tree) => panic!("{parsed:?}, but {tree}"),
    }
}

fn assert_same_instance(parsed: &Instance<'_>, tree: &Value) {
    assert!(tree.is_object(), "{tree}");
    assert_text_eq(&parsed.instance_id, &tree["instanceId"]);
    assert_text_eq(&parsed.ip, &tree["ip"]);
    assert_int_eq(parsed.port, &tree["port"], 0);
    assert_double_eq(
        parsed.weight,
        &tree["weight"],
        if tree.get("weight").is_some() { 0.0 } else { 1.0 },
    );
    for (parsed, name) in
        [(parsed.healthy, "healthy"), (parsed.enabled, "enabled"), (parsed.ephemeral, "ephemeral")]
    {
        assert_bool_eq(parsed, &tree[name], tree.get(name).is_none());
    }
    assert_text_eq(&parsed.cluster_name, &tree["clusterName"]);
    assert_text_eq(&parsed.service_name, &tree["serviceName"]);
    assert_pairs_eq(&parsed.metadata, &tree["metadata"]);
}

fn assert_same_service_query(request: &ServiceQueryRequest<'_>, tree: &Value) {
    assert_text_eq(&request.namespace, &tree["namespace"]);
    assert_text_eq(&request.service_name, &tree["serviceName"]);
    assert_text_eq(&request.group_name, &tree["groupName"]);
    assert_text_eq(&request.cluster, &tree["cluster"]);
    assert_bool_eq(request.healthy_only, &tree["healthyOnly"], false);
    assert_int_eq(request.udp_port, &tree["udpPort"], 0);
}

fn assert_same_subscribe_request(request: &SubscribeServiceRequest<'_>, tree: &Value) {
    assert_text_eq(&request.namespace, &tree["namespace"]);
    assert_text_eq(&request.service_name, &tree["serviceName"]);
    assert_text_eq(&request.group_name, &tree["groupName"]);
    assert_text_eq(&request.clusters, &tree["clusters"]);
    assert_bool_eq(request.subscribe, &tree["subscribe"], false);
}

fn assert_same_service_list(request: &ServiceListRequest<'_>, tree: &Value) {
    assert_text_eq(&request.namespace, &tree["namespace"]);
    assert_text_eq(&request.service_name, &tree["serviceName"]);
    assert_text_eq(&request.group_name, &tree["groupName"]);
    assert_text_eq(&request.selector, &tree["selector"]);
    assert_int_eq(request.page_no, &tree["pageNo"], 0);
    assert_int_eq(request.page_size, &tree["pageSize"], 0);
}

fn assert_same_config_name(names: [&Option<Text<'_>>; 3], tree: &Value) {
    for (parsed, member) in names.into_iter().zip(["dataId", "group", "tenant"]) {
        assert_text_eq(parsed, &tree[member]);
    }
}

fn assert_same_publish_request(request: &ConfigPublishRequest<'_>, tree: &Value) {
    assert_same_config_name([&request.data_id, &request.group, &request.tenant], tree);
    assert_text_eq(&request.content, &tree["content"]);
    assert_text_eq(&request.cas_md5, &tree["casMd5"]);
    assert_pairs_eq(&request.addition, &tree["additionMap"]);
}

fn assert_same_listen_request(request: &ConfigBatchListenRequest<'_>, tree: &Value) {
    assert_bool_eq(request.listen, &tree["listen"], tree.get("listen").is_none());
    match (&request.contexts, &tree["configListenContexts"]) {
        (None, Value::Null) => {}
        (Some(parsed), Value::Array(trees)) => {
            assert_eq!(parsed.len(), trees.len());
            parsed.iter().zip(trees).for_each(|(parsed, tree)| assert_same_context(parsed, tree));
        }
        (parsed, tree) => panic!("{parsed:?}, but {tree}"),
    }
}

fn assert_same_context(parsed: &ListenContext<'_>, tree: &Value) {
    assert!(tree.is_object(), "{tree}");
    assert_same_config_name([&parsed.data_id, &parsed.group, &parsed.tenant], tree);
    assert_text_eq(&parsed.md5, &tree["md5"]);
}

fn assert_same_config_fuzzy_watch(request: &ConfigFuzzyWatchRequest<'_>, tree: &Value) {
    assert_text_eq(&request.group_key_pattern, &tree["groupKeyPattern"]);
    assert_text_eq(&request.watch_type, &tree["watchType"]);
    assert_bool_eq(request.initializing, &tree["initializing"], false);
    assert_group_keys_eq(&request.received_group_keys, &tree["receivedGroupKeys"]);
}

fn assert_same_fuzzy_watch(request: &FuzzyWatchRequest<'_>, tree: &Value) {
    assert_text_eq(&request.namespace, &tree["namespace"]);
    assert_text_eq(&request.group_key_pattern, &tree["groupKeyPattern"]);
    assert_text_eq(&request.watch_type, &tree["watchType"]);
    assert_bool_eq(request.initializing, &tree["initializing"], false);
    assert_group_keys_eq(&request.received_group_keys, &tree["receivedGroupKeys"]);
}

fn assert_group_keys_eq(parsed: &Option<Vec<Text<'_>>>, tree: &Value) {
    match (parsed, tree) {
        (None, Value::Null) => {}
        (Some(parsed), Value::Array(trees)) => {
            let trees: Vec<_> = trees.iter().filter(|tree| !tree.is_null()).collect();
            assert_eq!(parsed.len(), trees.len());
            for (parsed, tree) in parsed.iter().zip(trees) {
                assert_text_eq(&Some(parsed.clone()), tree);
            }
        }
        (parsed, tree) => panic!("{parsed:?}, but {tree}"),
    }
}

fn assert_text_eq(parsed: &Option<Text<'_>>, tree: &Value) {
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

fn assert_bool_eq(parsed: bool, tree: &Value, initial: bool) {
    match tree {
        Value::Null => assert_eq!(parsed, initial),
        Value::Bool(value) => assert_eq!(parsed, *value),
        Value::Number(number) => assert_eq!(parsed, number.to_string() != "0"),
        Value::String(text) => assert_eq!(parsed, text.trim().eq_ignore_ascii_case("true")),
        _ => panic!("{parsed}, but {tree}"),
    }
}

fn assert_int_eq(parsed: i64, tree: &Value, initial: i64) {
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

fn assert_double_eq(parsed: f64, tree: &Value, initial: f64) {
    match tree {
        Value::Null => assert_eq!(parsed, initial),
        Value::Number(number) => assert_f64_close(parsed, number.as_f64().expect("a double")),
        Value::String(text) => {
            assert_f64_close(parsed, text.trim().replace("INF", "inf").parse().unwrap_or(0.0));
        }
        _ => panic!("{parsed}, but {tree}"),
    }
}

/// Compares approximately: without `float_roundtrip`, serde_json may be off by one ULP.
fn assert_f64_close(parsed: f64, expected: f64) {
    let near = (parsed - expected).abs() <= expected.abs() * 1e-15;
    assert!(
        parsed == expected || near || parsed.is_nan() && expected.is_nan(),
        "{parsed} {expected}"
    );
}

fn assert_pairs_eq(parsed: &Pairs<'_>, tree: &Value) {
    let empty = serde_json::Map::new();
    let tree = if tree.is_null() { &empty } else { tree.as_object().expect("an object") };
    assert_eq!(parsed.len(), tree.values().filter(|value| !value.is_null()).count(), "{tree:?}");
    for (key, value) in &parsed.0 {
        assert_text_eq(&Some(value.clone()), &tree[key.as_str()]);
    }
}

fn assert_flags_eq(parsed: &Option<Flags<'_>>, tree: &Value) {
    let Some(parsed) = parsed else { return assert!(tree.is_null()) };
    let tree = tree.as_object().expect("an object");
    for (key, value) in parsed.iter() {
        assert_bool_eq(value, &tree[key], false);
    }
    for key in tree.iter().filter(|(_, value)| value.as_bool() == Some(true)).map(|(key, _)| key) {
        assert!(parsed.get(key), "{key}");
    }
}
