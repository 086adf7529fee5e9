//! Table-driven tests of the validation of naming requests.

use super::instance::{InstanceOp, check_batch_request as batch, check_ephemeral as instance};
use super::naming_fuzzy_watch::{FuzzyOp, check_fuzzy_watch_request as fuzzy};
use super::service_list::check_request as list;
use super::service_query::validate_service_query as query;
use super::subscribe_service::check_request as subscribe;
use crate::key::Core;
use crate::limits::{CLUSTERS_BYTES_MAX, FUZZY_PATTERN_BYTES_MAX};
use crate::message::body::Body;
use crate::message::checked_call::CheckedCall;
use crate::naming::check::is_blank;
use crate::naming::host::{FIELD_BYTES_MAX, IdGenerator, Publication};
use crate::naming::rules::NamingSettings;
use crate::naming::view::Filter;
use crate::response::naming::GrpcRejection;
use crate::time::Now;
use nacre_proto::naming::{
    BatchInstanceRequest, FuzzyWatchRequest, Instance, InstanceRequest, ServiceListRequest,
    ServiceQueryRequest, SubscribeServiceRequest,
};
use nacre_proto::request::Kind;
use nacre_proto::text::Text;
use serde_json::Value;

const NOW: Now = Now { tick_ms: 0, unix_ms: 1_795_264_929_711 };

fn strict_settings() -> NamingSettings {
    NamingSettings::default()
}

fn without_param_check() -> NamingSettings {
    NamingSettings { param_check: false, ..NamingSettings::default() }
}

fn id_gen() -> IdGenerator {
    IdGenerator::new(Core(0))
}

fn base_instance() -> Instance<'static> {
    Instance { ip: Some("10.0.0.7".into()), port: 8080, ..Instance::default() }
}

fn register_request(instance: Instance<'static>) -> InstanceRequest<'static> {
    InstanceRequest {
        namespace: Some("public".into()),
        service_name: Some("orders".into()),
        group_name: Some("DEFAULT_GROUP".into()),
        operation: Some("registerInstance".into()),
        instance: Some(instance),
    }
}

fn instance_with_metadata(pairs: &[(&'static str, &'static str)]) -> Instance<'static> {
    Instance { metadata: pairs.iter().copied().collect(), ..base_instance() }
}

fn expect_rejection(request: &InstanceRequest<'_>, rules: &NamingSettings) -> GrpcRejection {
    instance(request, rules, NOW, &mut id_gen()).unwrap_err()
}

fn body_json(body: &Body) -> Value {
    serde_json::from_slice(&body.json.chunks().concat()).unwrap()
}

#[test]
fn register_request_is_converted_to_a_publication_of_its_instance() {
    let op = instance(&register_request(base_instance()), &strict_settings(), NOW, &mut id_gen())
        .unwrap();
    let InstanceOp::Register { service, publication } = op else { panic!("{op:?}") };
    assert_eq!(service.text(), "public@@DEFAULT_GROUP@@orders");
    let [host] = publication.hosts() else { panic!("expected one") };
    assert_eq!((host.ip(), host.port(), host.cluster()), ("10.0.0.7", 8080, "DEFAULT"));
    assert!(matches!(*publication, Publication::One(_)));
}

#[test]
fn blank_namespace_and_group_get_defaults() {
    for blank in [None, Some(""), Some(" ")] {
        let request = InstanceRequest {
            namespace: blank.map(Into::into),
            group_name: blank.map(Into::into),
            ..register_request(base_instance())
        };
        let op = instance(&request, &strict_settings(), NOW, &mut id_gen()).unwrap();
        let InstanceOp::Register { service, .. } = op else { panic!("{op:?}") };
        assert_eq!(service.text(), "public@@DEFAULT_GROUP@@orders");
    }
}

/// The expected messages and response type were recorded in java-nacos-client-3.1.1.jsonl.
#[test]
fn invalid_parameters_get_the_same_response_type_and_message_as_in_nacos() {
    let request = InstanceRequest {
        service_name: Some("bad name".into()),
        ..register_request(base_instance())
    };
    let body = expect_rejection(&request, &strict_settings()).body(Kind::Instance);
    assert_eq!(body.kind, "InstanceResponse");
    let expected = concat!(
        r#"{"resultCode":500,"errorCode":400,"message":"Param check invalid:Param 'serviceName' "#,
        r#"is illegal, illegal characters should not appear in the param.","success":false}"#
    );
    assert_eq!(body_json(&body), serde_json::from_str::<Value>(expected).unwrap());
    assert!(instance(&request, &without_param_check(), NOW, &mut id_gen()).is_ok());

    let long: &'static str = "v".repeat(1_024).leak();
    let table: &[(Instance<'static>, &str)] = &[
        (
            instance_with_metadata(&[("k", long)]),
            "Param 'Metadata' is illegal, the param length should not exceed 1024.",
        ),
        (
            Instance { port: 65_536, ..base_instance() },
            "Param 'port' is illegal, the value should be between 0 and 65535.",
        ),
        (
            Instance { ip: Some("1 2".into()), ..base_instance() },
            "Param 'ip' is illegal, illegal characters should not appear in the param.",
        ),
        (
            Instance { cluster_name: Some("a.b".into()), ..base_instance() },
            "Param 'cluster' is illegal, illegal characters should not appear in the param.",
        ),
    ];
    for (instance, reason) in table {
        let rejection = expect_rejection(&register_request(instance.clone()), &strict_settings());
        assert_eq!(rejection.message, format!("Param check invalid:{reason}"));
        assert!(rejection.typed);
    }
}

#[test]
fn registration_checks_heartbeat_times_and_cluster_name() {
    let heartbeats = concat!(
        "Instance 'heart beat interval' must less than 'heart beat timeout' ",
        "and 'ip delete timeout'."
    );
    let cluster =
        "Instance 'clusterName' should be characters with only 0-9a-zA-Z-. (current: a_b)";
    let table: &[(Instance<'static>, Option<&str>)] = &[
        (instance_with_metadata(&[("preserved.heart.beat.interval", "15001")]), Some(heartbeats)),
        (instance_with_metadata(&[("preserved.heart.beat.interval", "15000")]), None),
        (instance_with_metadata(&[("preserved.heart.beat.timeout", "4999")]), Some(heartbeats)),
        (instance_with_metadata(&[("preserved.ip.delete.timeout", "4999")]), Some(heartbeats)),
        (instance_with_metadata(&[("preserved.ip.delete.timeout", "4.9")]), None),
        (Instance { cluster_name: Some("a_b".into()), ..base_instance() }, Some(cluster)),
        (Instance { cluster_name: Some("a-b".into()), ..base_instance() }, None),
    ];
    for (instance, message) in table {
        for rules in [strict_settings(), without_param_check()] {
            let request = register_request(instance.clone());
            let rejection =
                super::instance::check_ephemeral(&request, &rules, NOW, &mut id_gen()).err();
            assert_eq!(rejection.as_ref().map(|rejection| &*rejection.message), *message);
            assert!(
                rejection.is_none_or(|rejection| rejection.typed && rejection.error_code == 400)
            );
        }
        let batched = BatchInstanceRequest {
            service_name: Some("orders".into()),
            operation: Some("batchRegisterInstance".into()),
            instances: Some(vec![instance.clone()]),
            ..BatchInstanceRequest::default()
        };
        assert!(
            batch(&batched, &strict_settings(), NOW, &mut id_gen()).is_ok(),
            "batches skip these checks"
        );
    }
}

#[test]
fn unknown_operation_types_are_rejected() {
    for (operation, text) in [
        (Some("move"), "move"),
        (None, "null"),
        (Some("batchRegisterInstance"), "batchRegisterInstance"),
    ] {
        let request = InstanceRequest {
            operation: operation.map(Into::into),
            ..register_request(base_instance())
        };
        let body = expect_rejection(&request, &strict_settings()).body(Kind::Instance);
        assert_eq!(body.kind, "ErrorResponse");
        let json = body_json(&body);
        assert_eq!(json["message"], format!("Unsupported request type {text}"));
        assert_eq!((&json["resultCode"], &json["errorCode"]), (&400.into(), &400.into()));
    }
    let batched = BatchInstanceRequest {
        service_name: Some("s".into()),
        operation: Some("registerInstance".into()),
        ..BatchInstanceRequest::default()
    };
    let rejection = batch(&batched, &strict_settings(), NOW, &mut id_gen()).unwrap_err();
    assert_eq!(rejection.message, "Unsupported request type registerInstance");
}

#[test]
fn missing_required_fields_are_rejected() {
    let blank = "Param 'serviceName' is illegal, serviceName is blank";
    let request =
        InstanceRequest { service_name: Some(" ".into()), ..register_request(base_instance()) };
    assert_eq!(expect_rejection(&request, &strict_settings()).message, blank);
    let request = InstanceRequest { instance: None, ..register_request(base_instance()) };
    assert_eq!(
        expect_rejection(&request, &strict_settings()).message,
        "Param 'instance' is illegal, instance is null"
    );
    // A deregistration needs no instance, and ignores one.
    let request =
        InstanceRequest { operation: Some("deregisterInstance".into()), ..request.clone() };
    assert!(matches!(
        instance(&request, &strict_settings(), NOW, &mut id_gen()),
        Ok(InstanceOp::Deregister { service }) if service.service() == "orders"
    ));
    let bad = Instance { cluster_name: Some("a_b".into()), ..base_instance() };
    let request = InstanceRequest { instance: Some(bad), ..request };
    assert!(instance(&request, &strict_settings(), NOW, &mut id_gen()).is_ok());

    let subscription = SubscribeServiceRequest::default();
    assert_eq!(subscribe(&subscription, &strict_settings()).unwrap_err().message, blank);
    let batched = BatchInstanceRequest {
        service_name: Some("s".into()),
        operation: Some("batchRegisterInstance".into()),
        ..BatchInstanceRequest::default()
    };
    let rejection = batch(&batched, &strict_settings(), NOW, &mut id_gen()).unwrap_err();
    assert_eq!(rejection.message, "Param 'instances' is illegal, instances is null");
}

#[test]
fn batch_validates_each_instance_and_may_be_empty() {
    let request = |instances| BatchInstanceRequest {
        service_name: Some("orders".into()),
        operation: Some("batchRegisterInstance".into()),
        instances: Some(instances),
        ..BatchInstanceRequest::default()
    };
    let (service, publication) = batch(
        &request(vec![base_instance(), base_instance()]),
        &strict_settings(),
        NOW,
        &mut id_gen(),
    )
    .unwrap();
    assert_eq!((service.service(), publication.hosts().len()), ("orders", 2));
    let (_, publication) = batch(&request(vec![]), &strict_settings(), NOW, &mut id_gen()).unwrap();
    assert!(publication.hosts().is_empty());
    let grouped = Instance { service_name: Some("g@@orders".into()), ..base_instance() };
    let rejection =
        batch(&request(vec![base_instance(), grouped]), &strict_settings(), NOW, &mut id_gen())
            .unwrap_err();
    assert!(rejection.message.contains("'serviceName'"));
}

#[test]
fn queries_and_subscriptions_keep_their_cluster_and_health_filter() {
    let request = ServiceQueryRequest {
        service_name: Some("s".into()),
        healthy_only: true,
        ..ServiceQueryRequest::default()
    };
    let (service, filter) = query(&request, &strict_settings()).unwrap();
    assert_eq!(service.text(), "public@@DEFAULT_GROUP@@s");
    let expected = Filter { clusters: Some("".into()), healthy_only: true };
    assert_eq!(filter, expected, "null is answered as empty");

    for clusters in [None, Some(""), Some("a,b")] {
        let request = SubscribeServiceRequest {
            service_name: Some("s".into()),
            clusters: clusters.map(Into::into),
            subscribe: true,
            ..SubscribeServiceRequest::default()
        };
        let (_, filter, on_or_off) = subscribe(&request, &strict_settings()).unwrap();
        assert_eq!((filter.clusters.as_deref(), on_or_off), (clusters, true));
    }
    let request = ServiceQueryRequest { cluster: Some("a b".into()), ..request };
    assert!(query(&request, &strict_settings()).unwrap_err().message.contains("'cluster'"));
    let request = ServiceQueryRequest { cluster: None, udp_port: -1, ..request };
    assert!(query(&request, &strict_settings()).unwrap_err().message.contains("'port'"));
}

#[test]
fn list_request_defaults_namespace_and_group() {
    let request = ServiceListRequest {
        namespace: Some("".into()),
        page_no: 2,
        page_size: 10,
        ..ServiceListRequest::default()
    };
    let expected = CheckedCall::Names {
        namespace: "public".into(),
        group: "DEFAULT_GROUP".into(),
        page_no: 2,
        page_size: 10,
        hidden: None,
    };
    assert_eq!(list(&request, &strict_settings(), None).unwrap(), expected);
}

#[test]
fn valid_fuzzy_watch_requests_are_parsed_and_invalid_ones_rejected() {
    let request = |kind: Option<&'static str>, pattern: &'static str| FuzzyWatchRequest {
        watch_type: kind.map(Into::into),
        group_key_pattern: Some(pattern.into()),
        received_group_keys: Some(vec!["n@@g@@s".into()]),
        initializing: true,
        ..FuzzyWatchRequest::default()
    };
    let FuzzyOp::Watch { namespace, watch } =
        fuzzy(&request(Some("WATCH"), "n>>g>>s*"), &strict_settings()).unwrap()
    else {
        panic!("expected a watch")
    };
    assert_eq!((&*namespace, &*watch.pattern, watch.initializing), ("n", "n>>g>>s*", true));
    assert_eq!(watch.known, ["n@@g@@s".into()]);
    let cancel = fuzzy(&request(Some("CANCEL_WATCH"), "n>>g>>s*"), &strict_settings()).unwrap();
    let expected = FuzzyOp::Cancel { namespace: "n".into(), pattern: "n>>g>>s*".into() };
    assert_eq!(cancel, expected);

    let rejection = fuzzy(&request(Some("LOOK"), "n>>g>>s"), &strict_settings()).unwrap_err();
    assert_eq!(rejection.message, "Unsupported request type LOOK");
    assert_eq!(rejection.body(Kind::NamingFuzzyWatch).kind, "ErrorResponse");
    let rejection = fuzzy(&request(Some("WATCH"), "n>>g"), &strict_settings()).unwrap_err();
    assert_eq!((rejection.typed, rejection.error_code), (true, 400));
    let rejection = fuzzy(&request(Some("WATCH"), "n.n>>g>>s"), &strict_settings()).unwrap_err();
    assert!(rejection.message.contains("'namespaceId/tenant'"));
    assert!(fuzzy(&request(Some("WATCH"), "n.n>>g>>s"), &without_param_check()).is_ok());
    let long: &'static str = format!("n>>g>>{}", "s".repeat(FUZZY_PATTERN_BYTES_MAX)).leak();
    assert!(fuzzy(&request(Some("WATCH"), long), &without_param_check()).is_err());
}

#[test]
fn field_lengths_are_limited_even_if_the_param_check_is_off() {
    let long: &'static str = "é".repeat(FIELD_BYTES_MAX).leak();
    let fits: &'static str = "x".repeat(FIELD_BYTES_MAX).leak();
    for (text, legal) in [(fits, true), (long, false)] {
        let part = || Some(Text::from(text));
        let requests = [
            InstanceRequest { namespace: part(), ..register_request(base_instance()) },
            InstanceRequest { group_name: part(), ..register_request(base_instance()) },
            InstanceRequest { service_name: part(), ..register_request(base_instance()) },
            register_request(Instance { ip: part(), ..base_instance() }),
            register_request(Instance { cluster_name: part(), ..base_instance() }),
        ];
        for request in requests {
            let done = instance(&request, &without_param_check(), NOW, &mut id_gen());
            // The characters of a cluster name are checked even with the parameter check off.
            assert_eq!(done.is_ok(), legal, "{:?}", done.err());
        }
    }
    let huge: &'static str = ",".repeat(CLUSTERS_BYTES_MAX + 1).leak();
    let request = SubscribeServiceRequest {
        service_name: Some("s".into()),
        clusters: Some(huge.into()),
        ..SubscribeServiceRequest::default()
    };
    assert!(subscribe(&request, &strict_settings()).is_err());
    let request = register_request(Instance { port: i64::MAX, ..base_instance() });
    assert!(instance(&request, &without_param_check(), NOW, &mut id_gen()).is_err());
}

mod properties {
    use super::*;
    use crate::naming::view::{View, ViewParams};
    use ahash::RandomState;
    use proptest::option::of;
    use proptest::prelude::*;

    fn arb_text() -> impl Strategy<Value = Option<String>> {
        of(prop_oneof!["[a-z@.,# -]{0,12}", "\\PC{0,20}", "[\\x00-\\x7f]{0,8}"])
    }

    fn as_text(text: &Option<String>) -> Option<Text<'_>> {
        text.as_deref().map(Into::into)
    }

    prop_compose! {
        fn arb_instance()(
            id in arb_text(), ip in arb_text(), cluster in arb_text(), service in arb_text(),
            port in -70_000i64..70_000, weight in proptest::num::f64::ANY,
            healthy in any::<bool>(), enabled in any::<bool>(),
            pairs in proptest::collection::btree_map("\\PC{0,9}", "\\PC{0,9}", 0..5),
        ) -> (Instance<'static>, [Option<String>; 4]) {
            let own = |text: &Option<String>| text.clone().map(Text::from);
            let pairs = pairs.into_iter().map(|(key, value)| (key.into(), value.into()));
            let instance = Instance {
                instance_id: own(&id),
                ip: own(&ip),
                port,
                weight,
                healthy,
                enabled,
                ephemeral: true,
                cluster_name: own(&cluster),
                service_name: own(&service),
                metadata: nacre_proto::text::Pairs(pairs.collect()),
            };
            (instance, [id, ip, cluster, service])
        }
    }

    proptest! {
        /// No request panics. An accepted instance is listed as it was sent, in valid JSON.
        #[test]
        fn arbitrary_instance_is_either_rejected_or_listed_exactly_as_sent(
            (instance, [id, ip, cluster, _]) in arb_instance(),
            names in (arb_text(), arb_text(), arb_text()),
            check in any::<bool>(),
        ) {
            let request = BatchInstanceRequest {
                namespace: as_text(&names.0),
                group_name: as_text(&names.1),
                service_name: as_text(&names.2),
                operation: Some("batchRegisterInstance".into()),
                instances: Some(vec![instance.clone()]),
            };
            let rules = NamingSettings { param_check: check, ..NamingSettings::default() };
            let Ok((service, publication)) = batch(&request, &rules, NOW, &mut id_gen()) else {
                return Ok(());
            };
            let hasher = RandomState::with_seeds(1, 2, 3, 4);
            let frame = ViewParams {
                service: &service, revision: 1, cache_ms: 1, metadata: None, hasher: &hasher,
            };
            let view = View::build(&frame, publication.hosts().iter());
            let info: Value = serde_json::from_slice(&view.build_body(&Filter::all(), false))?;
            prop_assert_eq!(info["name"].as_str(), Some(service.service()));
            let host = &info["hosts"][0];
            prop_assert_eq!(host["ip"].as_str(), ip.as_deref());
            prop_assert_eq!(host["port"].as_i64(), Some(instance.port));
            prop_assert_eq!(host["healthy"].as_bool(), Some(instance.healthy));
            prop_assert_eq!(host["enabled"].as_bool(), Some(instance.enabled));
            if let Some(id) = id.filter(|id| !id.is_empty()) {
                prop_assert_eq!(host["instanceId"].as_str(), Some(id.as_str()));
            }
            let cluster = cluster.filter(|cluster| !is_blank(cluster));
            let cluster = cluster.as_deref().unwrap_or("DEFAULT");
            prop_assert_eq!(host["clusterName"].as_str(), Some(cluster));
            prop_assert_eq!(host["metadata"].as_object().unwrap().len(), instance.metadata.len());
            for (key, value) in instance.metadata.iter() {
                prop_assert_eq!(host["metadata"][key].as_str(), Some(value));
            }
            if instance.weight.is_finite() {
                // serde_json may round the last digit.
                let shown = host["weight"].as_f64().unwrap();
                prop_assert!((shown - instance.weight).abs() <= instance.weight.abs() * 1e-14);
            }
        }

        #[test]
        fn read_requests_with_arbitrary_names_do_not_panic(
            names in (arb_text(), arb_text(), arb_text()), clusters in arb_text(),
            pattern in arb_text(),
        ) {
            for param_check in [true, false] {
                let rules = NamingSettings { param_check, ..NamingSettings::default() };
                let _ = query(&ServiceQueryRequest {
                    namespace: as_text(&names.0),
                    group_name: as_text(&names.1),
                    service_name: as_text(&names.2),
                    cluster: as_text(&clusters),
                    ..ServiceQueryRequest::default()
                }, &rules);
                let _ = list(&ServiceListRequest {
                    namespace: as_text(&names.0),
                    group_name: as_text(&names.1),
                    ..ServiceListRequest::default()
                }, &rules, None);
                let _ = fuzzy(&FuzzyWatchRequest {
                    group_key_pattern: as_text(&pattern),
                    watch_type: Some("WATCH".into()),
                    ..FuzzyWatchRequest::default()
                }, &rules);
            }
        }
    }
}
