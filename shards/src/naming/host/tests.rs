use super::*;
use serde_json::{Value, json};

const NOW: Now = Now { tick_ms: 5, unix_ms: 1_795_264_929_711 };

fn service() -> ServiceKey {
    ServiceKey::from_valid("public", "DEFAULT_GROUP", "j31-svc")
}

fn host(instance: &Instance<'_>) -> Host {
    Host::new(instance, &service(), &mut IdGenerator::new(Core(0)), NOW)
}

fn json_text(host: &Host) -> String {
    let mut out = Vec::new();
    let name = EscapedName::new(&service());
    host.write_json(&name, &mut out);
    assert_eq!(host.json_len(&name), out.len(), "{host:?}");
    String::from_utf8(out).unwrap()
}

fn to_json(instance: &Instance<'_>) -> Value {
    serde_json::from_str(&json_text(&host(instance))).unwrap()
}

fn base_instance() -> Instance<'static> {
    Instance { ip: Some("192.0.2.11".into()), port: 8080, ..Instance::default() }
}

/// The expected JSON is the first query response in java-nacos-client-3.1.1.jsonl.
#[test]
fn java_sdk_instance_is_encoded_as_the_same_json_as_in_nacos() {
    let metadata = [("zone", "a"), ("version", "1")].into_iter().collect();
    let instance = Instance { metadata, ..base_instance() };
    let expected = concat!(
        r#"{"instanceId":"192.0.2.11#8080#null#DEFAULT_GROUP@@j31-svc","ip":"192.0.2.11","#,
        r#""port":8080,"weight":1.0,"healthy":true,"enabled":true,"ephemeral":true,"#,
        r#""clusterName":"DEFAULT","serviceName":"DEFAULT_GROUP@@j31-svc","#,
        r#""metadata":{"zone":"a","version":"1"},"instanceHeartBeatInterval":5000,"#,
        r#""instanceHeartBeatTimeOut":15000,"ipDeleteTimeout":30000}"#
    );
    assert_eq!(json_text(&host(&instance)), expected);
}

#[test]
fn instance_id_generator_defaults_to_simple_without_metadata() {
    let json = to_json(&base_instance());
    assert_eq!(json["metadata"], json!({}));
    assert_eq!(json["instanceIdGenerator"], "simple");
}

#[test]
fn instance_id_contains_the_cluster_name_exactly_as_the_client_sent_it() {
    let table = [
        (None, "192.0.2.11#8080#null#DEFAULT_GROUP@@j31-svc", "DEFAULT"),
        (Some(""), "192.0.2.11#8080##DEFAULT_GROUP@@j31-svc", "DEFAULT"),
        (Some(" "), "192.0.2.11#8080# #DEFAULT_GROUP@@j31-svc", "DEFAULT"),
        (Some("DEFAULT"), "192.0.2.11#8080#DEFAULT#DEFAULT_GROUP@@j31-svc", "DEFAULT"),
        (Some("c-1"), "192.0.2.11#8080#c-1#DEFAULT_GROUP@@j31-svc", "c-1"),
    ];
    for (cluster, id, expected_cluster) in table {
        let json = to_json(&Instance { cluster_name: cluster.map(Into::into), ..base_instance() });
        assert_eq!(json["instanceId"], id);
        assert_eq!(json["clusterName"], expected_cluster);
    }
}

#[test]
fn instance_id_is_the_clients_own_or_is_built_from_the_service_name_it_sent() {
    let json = to_json(&Instance { instance_id: Some("mine \"1\"".into()), ..base_instance() });
    assert_eq!(json["instanceId"], "mine \"1\"");
    let json = to_json(&Instance { service_name: Some("other".into()), ..base_instance() });
    assert_eq!(json["instanceId"], "192.0.2.11#8080#null#other");
    assert_eq!(json["serviceName"], "DEFAULT_GROUP@@j31-svc");
    let json = to_json(&Instance { ip: None, ..base_instance() });
    assert_eq!(json["instanceId"], "null#8080#null#DEFAULT_GROUP@@j31-svc");
    assert!(json.get("ip").is_none());
}

#[test]
fn only_numeric_reserved_metadata_sets_heartbeat_times() {
    let metadata = [
        ("preserved.heart.beat.interval", "1000"),
        ("preserved.heart.beat.timeout", "3s"),
        ("preserved.ip.delete.timeout", "99999999999999999999"),
        ("preserved.instance.id.generator", "si\"mple"),
        ("customInstanceId", "gone"),
        ("publishInstanceWeight", "gone"),
    ];
    let json = to_json(&Instance { metadata: metadata.into_iter().collect(), ..base_instance() });
    assert_eq!(json["instanceHeartBeatInterval"], 1000);
    assert_eq!(json["instanceHeartBeatTimeOut"], 15000);
    assert_eq!(json["ipDeleteTimeout"], 30000);
    assert_eq!(json["instanceIdGenerator"], "si\"mple");
    assert_eq!(json["metadata"].as_object().unwrap().len(), 4);
    // Metadata that has only reserved keys counts as empty.
    let metadata = [("customInstanceId", "x")].into_iter().collect();
    let json = to_json(&Instance { metadata, ..base_instance() });
    assert_eq!((&json["metadata"], &json["instanceIdGenerator"]), (&json!({}), &json!("simple")));
}

#[test]
fn snowflake_ids_are_unique_and_repeatable() {
    let metadata: Pairs = [("preserved.instance.id.generator", "snowflake")].into_iter().collect();
    let instance = Instance { metadata, ..base_instance() };
    let json = to_json(&instance);
    let id = json["instanceId"].as_str().unwrap();
    let (number, rest) = id.split_once('#').unwrap();
    assert!(number.parse::<u64>().unwrap() > 0);
    assert_eq!(rest, "null#DEFAULT_GROUP@@j31-svc");
    assert_eq!(to_json(&instance), json);

    let (mut one, mut other) = (IdGenerator::new(Core(1)), IdGenerator::new(Core(2)));
    let mut seen = std::collections::HashSet::new();
    for round in 0..3 {
        // IDs must keep increasing although the clock steps back once.
        let now = Now { tick_ms: round, unix_ms: NOW.unix_ms - round % 2 };
        for _ in 0..5_000 {
            assert!(seen.insert(one.next(now)) && seen.insert(other.next(now)));
        }
    }
}

#[test]
fn unusual_instance_field_values_produce_valid_json() {
    let instance = Instance {
        ip: Some("a\"b\\\n".into()),
        port: -1,
        weight: f64::INFINITY,
        healthy: false,
        enabled: false,
        cluster_name: Some("c\"".into()),
        metadata: [("k\u{1}", "v\"")].into_iter().collect(),
        ..Instance::default()
    };
    let json = to_json(&instance);
    assert_eq!((&json["ip"], &json["port"]), (&json!("a\"b\\\n"), &json!(-1)));
    assert_eq!((&json["healthy"], &json["enabled"]), (&json!(false), &json!(false)));
    assert_eq!(json["weight"], "Infinity");
    assert_eq!(json["metadata"]["k\u{1}"], "v\"");
    assert_eq!(host(&instance).cluster(), "c\"");
}

#[test]
fn json_len_is_exact() {
    let metadata: Pairs = [("zone", "a"), ("version", "1")].into_iter().collect();
    let reserved = [("preserved.heart.beat.interval", "100")].into_iter().collect();
    let instances = [
        base_instance(),
        Instance { metadata, ..base_instance() },
        Instance { metadata: reserved, ..base_instance() },
        Instance { cluster_name: Some("".into()), ..base_instance() },
        Instance { cluster_name: Some("DEFAULT".into()), ..base_instance() },
        Instance { instance_id: Some("own".into()), ..base_instance() },
        Instance { port: 0, ..base_instance() },
        Instance { weight: -1.0 / 3.0, ..base_instance() },
        Instance { healthy: false, enabled: false, ..base_instance() },
        Instance { cluster_name: Some("c".into()), ..base_instance() },
        Instance { ip: None, port: -1, ..base_instance() },
        Instance { port: -1, ..base_instance() },
        Instance { weight: f64::NAN, ..base_instance() },
        Instance { instance_id: Some("\"\n\u{7f}\u{2028}".into()), ..base_instance() },
        Instance { instance_id: Some("/\u{7f}\u{2028}".into()), ..base_instance() },
    ];
    for instance in instances {
        for host in [host(&instance), host(&instance).into_persistent()] {
            assert_eq!(host.json_len(&EscapedName::new(&service())), json_text(&host).len());
        }
    }
}

#[test]
fn hosts_built_from_equal_instances_compare_equal() {
    assert_eq!(host(&base_instance()), host(&base_instance()));
    assert_ne!(host(&base_instance()), host(&Instance { weight: 2.0, ..base_instance() }));
    assert_ne!(host(&base_instance()), host(&Instance { enabled: false, ..base_instance() }));
}

/// If clients could force hash collisions, building an instance list would take quadratic time.
#[test]
fn host_hash_covers_all_client_controlled_fields() {
    let hasher = ahash::RandomState::with_seeds(1, 2, 3, 4);
    let split = |ip: &'static str, cluster: &'static str| Instance {
        ip: Some(ip.into()),
        cluster_name: Some(cluster.into()),
        ..base_instance()
    };
    let all = [
        base_instance(),
        Instance { port: 8081, ..base_instance() },
        Instance { weight: 2.0, ..base_instance() },
        Instance { weight: 3.0, ..base_instance() },
        split("ab", "cd"),
        split("abc", "d"),
    ];
    let hashes: std::collections::HashSet<u64> =
        all.iter().map(|instance| hasher.hash_one(host(instance))).collect();
    assert_eq!(hashes.len(), all.len());
}
