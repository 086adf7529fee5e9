//! Reads and writes messages that were recorded from real clients and Nacos servers.

use crate::samples::Sample;
use crate::{judge, samples};
use nacre_proto::client::{self, NamedMessage, push, response};
use nacre_proto::link::{ConnectionSetupRequest, PushAck};
use nacre_proto::payload::{Payload, PayloadView, encode_head, payload_head_len};
use nacre_proto::request::{Kind, Request};
use prost::Message;
use serde_json::Value;

fn json_tree(sample: &Sample) -> Value {
    serde_json::from_str(sample.body.get()).expect("recorded JSON")
}

#[test]
fn recorded_requests_parse_like_serde_json() {
    let mut seen = 0;
    for sample in samples::load_requests() {
        let body = sample.body.get().as_bytes();
        // Parse persistent instance requests as ephemeral ones, which have the same fields.
        let twin = sample.kind.replace("PersistentInstance", "Instance");
        match Kind::from_type_name(&twin) {
            Kind::ConnectionSetup => {
                let setup = ConnectionSetupRequest::parse(body).unwrap().unwrap();
                judge::assert_same_setup(&setup, &json_tree(&sample));
            }
            Kind::Response => {
                let ack = PushAck::parse(body).unwrap().unwrap();
                judge::assert_same_push_ack(&ack, &json_tree(&sample));
                assert!(ack.request_id.is_some(), "{sample:?}");
            }
            Kind::ServerCheck => {}
            kind => {
                let request = Request::parse(kind, body)
                    .unwrap_or_else(|error| panic!("{error}: {sample:?}"))
                    .unwrap();
                assert_eq!(request.kind(), kind);
                judge::assert_same_request(&request, &json_tree(&sample));
                seen += 1;
            }
        }
    }
    assert!(seen > 50, "{seen}");
}

#[test]
fn recorded_request_samples_cover_every_sdk() {
    let mut sources: Vec<_> =
        samples::load_requests().into_iter().map(|sample| sample.source).collect();
    sources.dedup();
    assert_eq!(
        sources,
        [
            "go-nacos-sdk-2.3.2",
            "java-nacos-client-2.5.1",
            "java-nacos-client-3.1.1",
            "py-nacos-sdk-2.0.11",
            "py-nacos-sdk-3.2.0",
            "rust-nacos-sdk-0.8.3",
            "rust-nacos_rust_client-0.3.3",
        ]
    );
}

fn find_sample(source: &str, kind: &str, containing: &str) -> Sample {
    samples::load_requests()
        .into_iter()
        .find(|sample| {
            sample.source == source && sample.kind == kind && sample.body.get().contains(containing)
        })
        .unwrap_or_else(|| panic!("no {kind} of {source} with {containing}"))
}

#[test]
fn parsing_go_deregistration_does_not_replace_zero_values_with_defaults() {
    let sample = find_sample("go-nacos-sdk-2.3.2", "InstanceRequest", "deregisterInstance");
    let request = Request::parse(Kind::Instance, sample.body.get().as_bytes()).unwrap().unwrap();
    let Request::Instance(request) = request else { panic!("{request:?}") };
    assert_eq!(request.operation.as_deref(), Some("deregisterInstance"));
    let instance = request.instance.unwrap();
    assert_eq!((instance.weight, instance.healthy, instance.enabled), (0.0, false, false));
    assert_eq!(instance.cluster_name.as_deref(), Some(""));
    assert!(instance.metadata.is_empty());
}

#[test]
fn omitted_cluster_name_in_java_registration_parses_as_none() {
    let sample = find_sample("java-nacos-client-3.1.1", "InstanceRequest", "registerInstance");
    let request = Request::parse(Kind::Instance, sample.body.get().as_bytes()).unwrap().unwrap();
    let Request::Instance(request) = request else { panic!("{request:?}") };
    let instance = request.instance.unwrap();
    assert_eq!((instance.instance_id, instance.cluster_name), (None, None));
    assert_eq!((instance.ip.as_deref(), instance.port), (Some("192.0.2.11"), 8080));
    assert!(!instance.metadata.is_empty());
}

#[test]
fn setup_request_has_an_ability_table_from_java_but_not_from_go() {
    let setup = |source| find_sample(source, "ConnectionSetupRequest", "clientVersion");
    let java31 = setup("java-nacos-client-3.1.1");
    let java31 = ConnectionSetupRequest::parse(java31.body.get().as_bytes()).unwrap().unwrap();
    assert!(java31.ability_table.as_ref().is_some_and(|table| table.get("fuzzyWatch")));
    assert_eq!(java31.labels.get("module"), Some("naming"));
    let java25 = setup("java-nacos-client-2.5.1");
    let java25 = ConnectionSetupRequest::parse(java25.body.get().as_bytes()).unwrap().unwrap();
    assert!(java25.ability_table.as_ref().is_some_and(|table| table.is_empty()));
    let go = setup("go-nacos-sdk-2.3.2");
    let go = ConnectionSetupRequest::parse(go.body.get().as_bytes()).unwrap().unwrap();
    assert_eq!(go.ability_table, None);
}

#[test]
fn go_detection_ack_parses_as_200_despite_success_false() {
    let sample = find_sample("go-nacos-sdk-2.3.2", "ClientDetectionResponse", "\"success\":false");
    let ack = PushAck::parse(sample.body.get().as_bytes()).unwrap().unwrap();
    assert_eq!(ack.result_code, 200);
}

#[test]
fn payload_view_decodes_recorded_payloads_like_prost() {
    for (_, kind, bytes) in samples::recorded_payloads() {
        let view = PayloadView::decode(&bytes).unwrap();
        assert_eq!(view.kind, kind);
        let owned = Payload::decode(bytes.as_slice()).unwrap();
        assert_eq!(view.body, client::body(&owned));
        let metadata = owned.metadata.unwrap();
        assert_eq!(view.client_ip, metadata.client_ip);
        assert_eq!(view.headers().count(), metadata.headers.len());
        for (key, value) in &metadata.headers {
            assert_eq!(view.header(&key.to_uppercase()), Some(value.as_str()));
        }
    }
}

#[test]
fn encoded_payloads_match_recorded_bytes() {
    let mut compared = 0;
    for (from_client, kind, bytes) in samples::recorded_payloads() {
        let view = PayloadView::decode(&bytes).unwrap();
        if view.headers().count() > 0 {
            continue;
        }
        let mut written = vec![];
        encode_head(&kind, view.client_ip, view.body.len(), &mut written);
        assert_eq!(written.len(), payload_head_len(&kind, view.client_ip, view.body.len()));
        written.extend_from_slice(view.body);
        assert_eq!(written, bytes, "{kind}");
        compared += usize::from(!from_client);
    }
    assert!(compared > 20, "{compared}");
}

fn round_trip<M: NamedMessage>(sample: &Sample) -> Value {
    let message: M = serde_json::from_str(sample.body.get())
        .unwrap_or_else(|error| panic!("{error}: {sample:?}"));
    assert!(sample.kind == M::NAME || M::NAME == "Response", "{}", sample.kind);
    serde_json::to_value(message).unwrap()
}

/// Compares JSON field by field. Fields that Nacos wrote as null may be absent in nacre's output.
fn assert_same_json(ours: &Value, recorded: &Value, sample: &Sample) {
    match (ours, recorded) {
        (Value::Object(ours), Value::Object(recorded)) => {
            for key in ours.keys().chain(recorded.keys()) {
                let side = |side: &serde_json::Map<String, Value>| {
                    side.get(key).cloned().unwrap_or(Value::Null)
                };
                assert_same_json(&side(ours), &side(recorded), sample);
            }
        }
        (Value::Array(ours), Value::Array(recorded)) => {
            assert_eq!(ours.len(), recorded.len(), "{sample:?}");
            ours.iter().zip(recorded).for_each(|(a, b)| assert_same_json(a, b, sample));
        }
        _ => assert_eq!(ours, recorded, "{sample:?}"),
    }
}

#[test]
fn client_structs_round_trip_recorded_responses() {
    use {push::*, response::*};
    for sample in samples::load_responses() {
        let ours = match sample.kind.as_str() {
            "ServerCheckResponse" => round_trip::<ServerCheckResponse>(&sample),
            "HealthCheckResponse" => round_trip::<HealthCheckResponse>(&sample),
            "ErrorResponse" => round_trip::<ErrorResponse>(&sample),
            "InstanceResponse" => round_trip::<InstanceResponse>(&sample),
            "BatchInstanceResponse" => round_trip::<BatchInstanceResponse>(&sample),
            "QueryServiceResponse" => round_trip::<QueryServiceResponse>(&sample),
            "SubscribeServiceResponse" => round_trip::<SubscribeServiceResponse>(&sample),
            "ServiceListResponse" => round_trip::<ServiceListResponse>(&sample),
            "NamingFuzzyWatchResponse" => round_trip::<NamingFuzzyWatchResponse>(&sample),
            "SetupAckRequest" => round_trip::<SetupAckRequest>(&sample),
            "ClientDetectionRequest" => round_trip::<ClientDetectionRequest>(&sample),
            "NotifySubscriberRequest" => round_trip::<NotifySubscriberRequest>(&sample),
            "NamingFuzzyWatchSyncRequest" => round_trip::<NamingFuzzyWatchSyncRequest>(&sample),
            "NamingFuzzyWatchChangeNotifyRequest" => {
                round_trip::<NamingFuzzyWatchChangeNotifyRequest>(&sample)
            }
            "ConfigPublishResponse" => round_trip::<ConfigPublishResponse>(&sample),
            "ConfigQueryResponse" => round_trip::<ConfigQueryResponse>(&sample),
            "ConfigRemoveResponse" => round_trip::<ConfigRemoveResponse>(&sample),
            "ConfigChangeBatchListenResponse" => {
                round_trip::<ConfigChangeBatchListenResponse>(&sample)
            }
            "ConfigFuzzyWatchResponse" => round_trip::<ConfigFuzzyWatchResponse>(&sample),
            "ConfigChangeNotifyRequest" => round_trip::<ConfigChangeNotifyRequest>(&sample),
            "ConfigFuzzyWatchSyncRequest" => round_trip::<ConfigFuzzyWatchSyncRequest>(&sample),
            "ConfigFuzzyWatchChangeNotifyRequest" => {
                round_trip::<ConfigFuzzyWatchChangeNotifyRequest>(&sample)
            }
            other => panic!("no struct for {other}"),
        };
        assert_same_json(&ours, &json_tree(&sample), &sample);
    }
}
