use super::*;
use bytes::Bytes;
use serde_json::{Value, json};

fn text(body: &Body) -> String {
    String::from_utf8(body.json.chunks().concat()).unwrap()
}

fn json_of(body: &Body) -> Value {
    serde_json::from_str(&text(body)).unwrap()
}

fn service_key(name: &str) -> ServiceKey {
    ServiceKey::from_valid("public", "DEFAULT_GROUP", name)
}

/// Loads messages that Nacos sent to the SDKs Java 3.1.1, 2.5.1 and Go 2.3.2, as (type, body).
fn recorded_messages() -> Vec<(String, Value)> {
    let lines = include_str!("../../../testdata/answers.jsonl");
    let read = |line: &str| {
        let line: Value = serde_json::from_str(line).unwrap();
        (line["type"].as_str().unwrap().to_owned(), line["body"].clone())
    };
    lines.lines().map(read).collect()
}

fn sorted_keys(value: &Value) -> Vec<&str> {
    let mut keys: Vec<&str> = value.as_object().unwrap().keys().map(String::as_str).collect();
    keys.sort();
    keys
}

fn rebuild_recorded_message(kind: &str, sent: &Value) -> Option<Body> {
    let id = || sent["requestId"].as_str().unwrap().parse().unwrap();
    let info = || Bytes::from(serde_json::to_vec(&sent["serviceInfo"]).unwrap());
    let change = |value: &Value| match value.as_str().unwrap() {
        "ADD_SERVICE" => NameChange::Added,
        "DELETE_SERVICE" => NameChange::Deleted,
        other => panic!("{other}"),
    };
    let service =
        |value: &Value| crate::naming::fuzzy::parse_service_key(value.as_str().unwrap()).unwrap();
    let message = sent["message"].as_str().unwrap_or_default();
    if sent["success"] == false {
        let codes = (sent["resultCode"].as_i64().unwrap(), sent["errorCode"].as_i64().unwrap());
        let error = GrpcRejection {
            typed: kind != "ErrorResponse",
            result_code: codes.0 as i32,
            error_code: codes.1 as i32,
            message: message.to_owned().into(),
        };
        let kinds = Kind::ALL.into_iter().find(|known| known.response_kind() == kind);
        return Some(rejection_body(&error, kinds.unwrap()));
    }
    Some(match kind {
        "HealthCheckResponse" => health_check_response(),
        "ServerCheckResponse" => server_check_response(sent["connectionId"].as_str().unwrap()),
        "InstanceResponse" if sent["type"] == "registerInstance" => register_response(),
        "InstanceResponse" => deregister_response(),
        "BatchInstanceResponse" => batch_register_response(),
        "QueryServiceResponse" => query_service_response(info()),
        "SubscribeServiceResponse" => subscribe_response(info()),
        "NotifySubscriberRequest" => subscriber_push(id(), info()),
        "NamingFuzzyWatchResponse" => fuzzy_watch_ok_response(),
        "ClientDetectionRequest" => client_detection_push(id()),
        "ServiceListResponse" => {
            let names = sent["serviceNames"].as_array().unwrap();
            let count = sent["count"].as_u64().unwrap() as usize;
            list_response(count, names.iter().map(|name| name.as_str().unwrap()))
        }
        "SetupAckRequest" => {
            let abilities = sent["abilityTable"].as_object().unwrap();
            let abilities: Vec<(&str, bool)> =
                abilities.iter().map(|(name, on)| (name.as_str(), on.as_bool().unwrap())).collect();
            setup_ack_push(&abilities)
        }
        "NamingFuzzyWatchSyncRequest" => {
            let contexts = sent["contexts"].as_array().unwrap().iter();
            let contexts: Vec<_> = contexts
                .map(|context| (service(&context["serviceKey"]), change(&context["changedType"])))
                .collect();
            let kinds = [SyncKind::Init, SyncKind::Diff, SyncKind::Finish];
            let named = kinds.into_iter().find(|kind| sent["syncType"] == kind.name());
            let sync = FuzzySync {
                kind: named.unwrap(),
                pattern: sent["groupKeyPattern"].as_str().unwrap(),
                contexts: &contexts,
                total_batch: sent["totalBatch"].as_u64().unwrap() as usize,
                current_batch: sent["currentBatch"].as_u64().unwrap() as usize,
            };
            fuzzy_sync_push(id(), &sync)
        }
        "NamingFuzzyWatchChangeNotifyRequest" => {
            fuzzy_change_push(id(), &service(&sent["serviceKey"]), change(&sent["changedType"]))
        }
        _ => return None,
    })
}

#[test]
fn encoder_reproduces_every_recorded_nacos_response_and_push() {
    let mut kinds = std::collections::BTreeSet::new();
    for (kind, sent) in recorded_messages() {
        let body =
            rebuild_recorded_message(&kind, &sent).unwrap_or_else(|| panic!("{kind} is unknown"));
        assert_eq!(
            (body.kind, body.error_code),
            (kind.as_str(), sent["errorCode"].as_i64().unwrap_or(0) as i32)
        );
        assert_eq!(json_of(&body), sent);
        assert_eq!(sorted_keys(&json_of(&body)), sorted_keys(&sent));
        kinds.insert(kind);
    }
    assert_eq!(kinds.len(), 14, "{kinds:?}");
}

#[test]
fn messages_without_a_nacos_recording_encode_to_the_expected_json() {
    let redirect = Redirect { ip: "10.0.0.2", port: "8848" };
    let body = connect_reset_push(7, Some(redirect), Some("1_10.0.0.1_5"));
    let expected = json!({"headers": {}, "requestId": "7", "serverIp": "10.0.0.2",
        "serverPort": "8848", "connectionId": "1_10.0.0.1_5", "module": "internal"});
    assert_eq!((body.kind, json_of(&body)), ("ConnectResetRequest", expected));
    let expected = json!({"headers": {}, "requestId": "7", "module": "internal"});
    assert_eq!(json_of(&connect_reset_push(7, None, None)), expected);

    let failed = |code: i32, message: &str| json!({"resultCode": 500, "errorCode": code, "message": message, "success": false});
    let over = fuzzy_pattern_limit_error();
    assert_eq!(json_of(&over), failed(50310, "fuzzy watch pattern over limit"));
    let over = fuzzy_match_limit_error();
    assert_eq!(json_of(&over), failed(50311, "fuzzy watch pattern matched count over limit"));
    assert_eq!(json_of(&error(301, "a \"b\"")), failed(301, "a \"b\""));
    let busy = typed_error(Kind::Instance, 503, "busy");
    assert_eq!((busy.kind, json_of(&busy)), ("InstanceResponse", failed(503, "busy")));
    let list = json_of(&typed_error(Kind::ServiceList, 400, "no"));
    assert_eq!(list["count"], 0);
}

#[test]
fn longest_push_request_id_needs_no_allocation() {
    let body = subscriber_push(u64::MAX, Bytes::from_static(b"{}"));
    assert_eq!(json_of(&body)["requestId"], u64::MAX.to_string());
    assert!(matches!(body.json, Json::Shared { .. }));
}

fn list_response<'a>(count: usize, names: impl Iterator<Item = &'a str>) -> Body {
    service_list_response(&NamePage::from_names(count, names.map(service_key).collect()))
}

#[test]
fn oversized_service_list_page_is_rejected() {
    let long = "n".repeat(512);
    let body = list_response(30_000, std::iter::repeat_n(long.as_str(), 30_000));
    let json = json_of(&body);
    assert_eq!((&json["errorCode"], &json["success"]), (&json!(400), &json!(false)));
    assert_eq!(
        json["message"],
        format!("The page exceeds {LIST_BYTES_MAX} bytes, use a smaller pageSize.")
    );
    assert_eq!(
        json_of(&list_response(1_000_000, [service_key("a\"").service()].into_iter()))["serviceNames"],
        json!(["a\""])
    );
}

#[test]
fn legacy_all_ips_rewrite_shares_instances_and_keeps_user_data() {
    let hyperf = Quirks::new("Nacos-Hyperf-Client:v3.1");
    let info = Bytes::from(r#"{"hosts":[{"metadata":{"allIps":"x"}}],"allIps":false}"#.to_owned());
    for body in [
        query_service_response(info.clone()),
        subscribe_response(info.clone()),
        subscriber_push(1, info.clone()),
    ] {
        assert_eq!(apply_quirks(body.clone(), Quirks::default()), body);
        let adapted = apply_quirks(body.clone(), hyperf);
        assert_eq!(adapted.json.chunks()[1].as_ptr(), info.as_ptr());
        assert_eq!(text(&adapted), text(&body).replace(r#"allIps":false"#, r#"allIPs":false"#));
        let config = Body { kind: "ConfigQueryResponse", ..body };
        assert_eq!(apply_quirks(config.clone(), hyperf), config);
    }
}
