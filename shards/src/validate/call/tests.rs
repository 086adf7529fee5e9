use super::*;
use crate::key::Core;
use crate::message::call::ExistenceCheck;
use nacre_proto::text::Pairs;

fn name(service: &str) -> RawName {
    RawName { service: service.into(), ..RawName::default() }
}

fn address(ip: &str, port: i64) -> RawAddress {
    RawAddress { ip: ip.into(), port, cluster: String::new() }
}

fn instance() -> Instance<'static> {
    Instance { ip: Some("10.0.0.1".into()), port: 80, ..Instance::default() }
}

fn validate(call: Call) -> Result<CheckedCall, CallError> {
    validate_with(call, &NamingSettings::default())
}

fn validate_with(call: Call, rules: &NamingSettings) -> Result<CheckedCall, CallError> {
    let now = Now { tick_ms: 0, unix_ms: 0 };
    validate_call(call, &mut CallContext { rules, now, ids: &mut IdGenerator::new(Core(0)) })
}

fn register_call(name: RawName, instance: Instance<'static>) -> Call {
    Call::Register { name, instance }
}

fn pairs(entries: &[(&'static str, &'static str)]) -> Pairs<'static> {
    entries.iter().copied().collect()
}

#[test]
fn blank_namespace_and_group_get_defaults() {
    let blank = RawName { namespace: " ".into(), group: String::new(), service: "s".into() };
    let call = validate(Call::Delete { name: blank }).unwrap();
    assert_eq!(call.service().unwrap().text(), "public@@DEFAULT_GROUP@@s");
    let own = RawName { namespace: "dev".into(), group: "g".into(), service: "s".into() };
    let call = validate(Call::Delete { name: own }).unwrap();
    assert_eq!(call.service().unwrap().text(), "dev@@g@@s");
}

/// The generic parameter check returns plain-text errors; the handler's checks return error codes.
#[test]
fn registration_errors_are_reported_in_the_same_order_as_in_nacos() {
    let cluster =
        |cluster: &'static str| Instance { cluster_name: Some(cluster.into()), ..instance() };
    let weight = |weight: f64| Instance { weight, ..instance() };
    let port = |port: i64| Instance { port, ..instance() };
    let slow_heartbeat = pairs(&[("preserved.heart.beat.interval", "20000")]);
    let metadata = pairs(&[("k", "v")]);
    type RegistrationCase = (&'static str, Instance<'static>, Option<(ErrorKind, Code, bool)>);
    let table: &[RegistrationCase] = &[
        ("s", instance(), None),
        ("s", cluster("c-1"), None),
        ("s", cluster(" "), None),
        ("s", weight(0.0), None),
        ("s", weight(10_000.0), None),
        ("s", port(0), None),
        ("s", port(65_535), None),
        ("s", port(65_536), Some((ErrorKind::Invalid, Code::ParameterValidateError, true))),
        ("s", port(-1), Some((ErrorKind::Invalid, Code::ParameterValidateError, true))),
        ("s b", weight(-1.0), Some((ErrorKind::Invalid, Code::ParameterValidateError, true))),
        ("s", cluster("a.b"), Some((ErrorKind::Invalid, Code::ParameterValidateError, true))),
        ("", instance(), Some((ErrorKind::Invalid, Code::ParameterMissing, false))),
        ("s", cluster("a_b"), Some((ErrorKind::Invalid, Code::ParameterValidateError, false))),
        ("s", weight(-0.1), Some((ErrorKind::Invalid, Code::WeightError, false))),
        ("s", weight(10_000.1), Some((ErrorKind::Invalid, Code::WeightError, false))),
        ("s", weight(f64::NAN), Some((ErrorKind::Invalid, Code::WeightError, false))),
        (
            "s",
            Instance { metadata: slow_heartbeat, ..instance() },
            Some((ErrorKind::Invalid, Code::ParameterValidateError, false)),
        ),
        ("s", Instance { ephemeral: false, metadata, ..instance() }, None),
    ];
    for (service, input, expected) in table {
        let error = validate(register_call(name(service), input.clone())).err();
        let seen = error.as_ref().map(|error| (error.reason, error.code, error.is_plain_text));
        assert_eq!(seen, *expected, "{service} {input:?} {error:?}");
    }
}

#[test]
fn instance_gets_default_cluster_and_keeps_a_small_weight() {
    let input = Instance { weight: 0.001, ..instance() };
    let Ok(CheckedCall::Register { host, timeouts, .. }) =
        validate(register_call(name("s"), input))
    else {
        panic!("legal")
    };
    assert_eq!(
        (host.weight(), host.cluster(), timeouts),
        (0.001, "DEFAULT", HeartbeatTimes::DEFAULT)
    );
}

#[test]
fn stored_field_sizes_are_limited_even_when_param_check_is_off() {
    let rules = NamingSettings { param_check: false, ..NamingSettings::default() };
    let long: String = "x".repeat(FIELD_BYTES_MAX + 1);
    for call in [
        Call::Delete { name: name(&long) },
        register_call(name("s"), Instance { ip: Some(long.clone().into()), ..instance() }),
        register_call(name("s"), Instance { port: i64::MAX, ..instance() }),
        Call::Deregister { name: name("s"), address: address("1", i64::MAX), ephemeral: true },
        Call::List {
            name: name("s"),
            clusters: long.clone(),
            healthy_only: false,
            needs: ExistenceCheck::Nothing,
            poller: None,
        },
        Call::Create {
            name: name("s"),
            settings: RawSettings { metadata: long.clone(), ..RawSettings::default() },
            ephemeral: false,
        },
    ] {
        let error = validate_with(call, &rules).unwrap_err();
        assert_eq!(error.reason, ErrorKind::Invalid, "{}", error.text);
    }
    assert!(validate_with(Call::Delete { name: name("a b") }, &rules).is_ok());
}

#[test]
fn heartbeat_may_carry_an_instance() {
    let heartbeat =
        |instance| Call::Heartbeat { name: name("s"), address: address("1", 80), instance };
    match validate(heartbeat(Some(instance()))).unwrap() {
        CheckedCall::Heartbeat { register: Some((host, _)), .. } => assert_eq!(host.port(), 80),
        other => panic!("{other:?}"),
    }
    assert!(matches!(validate(heartbeat(None)), Ok(CheckedCall::Heartbeat { register: None, .. })));
    let wrong = Instance { weight: -1.0, ..instance() };
    assert!(validate(heartbeat(Some(wrong))).is_err());
}

#[test]
fn instance_edits_are_validated_like_registrations() {
    let edit = |edit| Call::Edit {
        name: name("s"),
        address: address("1", 80),
        edit,
        mode: EditMode::Replace,
    };
    let oversized = Pairs(vec![("k".into(), "v".repeat(2_000).into())]);
    let error = validate(edit(Edit { metadata: Some(oversized), ..Edit::default() })).unwrap_err();
    assert!(error.is_plain_text, "{}", error.text);
    let error = validate(edit(Edit { weight: Some(1e9), ..Edit::default() })).unwrap_err();
    assert_eq!(error.code, Code::WeightError);
    match validate(edit(Edit::default())).unwrap() {
        CheckedCall::Edit { address, .. } => assert_eq!(&*address.cluster, "DEFAULT"),
        other => panic!("{other:?}"),
    }
}

/// The minimum versions are specified in `http-api.md` 3.5.
#[test]
fn udp_push_support_depends_on_user_agent() {
    for (agent, expected) in [
        ("Nacos-Java-Client:v1.4.8", true),
        ("Nacos-Java-Client:v0.1.0", true),
        ("Nacos-Java-Client:v0.0.9", false),
        ("Nacos-Java-Client:v", false),
        ("Nacos-DNS:v0.4.2", false),
        ("Nacos-DNS:v0.4.3", true),
        ("Nacos-C-Client:v1.0.12", true),
        ("vip-client4cpp:v1.0.11", false),
        ("Nacos-Go-Client:v1.0.0", true),
        ("Nacos-CSharp-Client:v0.9", true),
        ("Nacos-Python-Client:v1.0.0", false),
        ("unit-nginx", false),
        ("curl/8.0", false),
        ("", false),
    ] {
        assert_eq!(accepts_udp_pushes(agent), expected, "{agent}");
    }
}
