use super::*;
use crate::key::Core;
use crate::limits::FILTERED_BODIES_MAX;
use crate::naming::host::IdGenerator;
use crate::naming::linked::LinkedSource;
use crate::naming::sources::SourceCopy;
use crate::time::Now;
use nacre_proto::naming::Instance;
use proptest::prelude::*;
use serde_json::Value;

fn hasher() -> RandomState {
    RandomState::with_seeds(1, 2, 3, 4)
}

fn service() -> ServiceKey {
    ServiceKey::from_valid("public", "DEFAULT_GROUP", "j31-svc")
}

/// A test instance: (ip, cluster, healthy, enabled).
type HostSpec = (&'static str, &'static str, bool, bool);

fn host((ip, cluster, healthy, enabled): HostSpec) -> Host {
    let instance = Instance {
        ip: Some(ip.into()),
        port: 80,
        cluster_name: Some(cluster.into()),
        healthy,
        enabled,
        ..Instance::default()
    };
    let now = Now { tick_ms: 0, unix_ms: 0 };
    Host::new(&instance, &service(), &mut IdGenerator::new(Core(0)), now)
}

fn build_view(specs: &[HostSpec], metadata: Option<ServiceMetadata>) -> View {
    let hosts: Vec<Host> = specs.iter().copied().map(host).collect();
    let hasher = hasher();
    let service = service();
    let frame = ViewParams {
        service: &service,
        revision: 1_795_264_929_711,
        cache_ms: 10_000,
        metadata,
        hasher: &hasher,
    };
    View::build(&frame, hosts.iter())
}

fn filter(clusters: Option<&str>, healthy_only: bool) -> Filter {
    Filter { clusters: clusters.map(Into::into), healthy_only }
}

fn parse_json(body: &[u8]) -> Value {
    serde_json::from_slice(body).unwrap()
}

/// Returns the listed IPs (unhealthy ones prefixed with `!`) and `reachProtectionThreshold`.
fn parse_list(body: &[u8]) -> (Vec<String>, bool) {
    let json = parse_json(body);
    let mark = |host: &Value| if host["healthy"] == true { "" } else { "!" };
    let hosts = json["hosts"].as_array().unwrap();
    let ips = hosts.iter().map(|host| format!("{}{}", mark(host), host["ip"].as_str().unwrap()));
    (ips.collect(), json["reachProtectionThreshold"].as_bool().unwrap())
}

/// The expected JSON was recorded from Nacos in java-nacos-client-3.1.1.jsonl.
#[test]
fn empty_service_json_matches_recorded_nacos_response() {
    let expected = concat!(
        r#"{"name":"j31-svc","groupName":"DEFAULT_GROUP","clusters":"","cacheMillis":10000,"#,
        r#""hosts":[],"lastRefTime":1795264929711,"checksum":"","allIps":false,"#,
        r#""reachProtectionThreshold":false,"valid":true}"#
    );
    let view = build_view(&[], None);
    assert_eq!(view.body(&Filter::all()), expected);
    assert!(view.is_empty());
}

#[test]
fn filters_with_the_same_result_share_a_body() {
    let view = build_view(&[("1", "DEFAULT", true, true), ("2", "DEFAULT", true, true)], None);
    let one = view.body(&Filter::all());
    assert_eq!(one.as_ptr(), view.body(&filter(Some(""), true)).as_ptr());
    assert_eq!(parse_list(&one), (vec!["1".into(), "2".into()], false));
    assert_ne!(one.as_ptr(), view.body(&filter(Some("DEFAULT"), false)).as_ptr());
}

#[test]
fn clusters_are_echoed_as_they_were_sent() {
    let view = build_view(&[("1", "DEFAULT", true, true)], None);
    assert!(parse_json(&view.body(&filter(None, false))).get("clusters").is_none());
    for clusters in ["", " ", ",", "DEFAULT", "a,\"b\""] {
        assert_eq!(parse_json(&view.body(&filter(Some(clusters), false)))["clusters"], clusters);
    }
}

#[test]
fn lengths_are_known_without_building_the_body() {
    for count in 0..MIXED_HOSTS.len() {
        let view = build_view(&MIXED_HOSTS[..count], None);
        assert_eq!(view.json_len(), view.body(&Filter::all()).len());
    }

    for threshold in [None, Some(0.0), Some(1.0)] {
        let metadata = threshold.map(|protect_threshold| ServiceMetadata { protect_threshold });
        let view = build_view(&MIXED_HOSTS, metadata);
        for clusters in [None, Some(""), Some("b"), Some("a,\"\n"), Some("x")] {
            for filter in [filter(clusters, false), filter(clusters, true)] {
                assert_eq!(view.body_len(&filter), view.body(&filter).len(), "{filter:?}");
            }
        }
    }
}

const MIXED_HOSTS: [HostSpec; 5] = [
    ("1", "DEFAULT", true, true),
    ("2", "a", false, true),
    ("3", "a", true, true),
    ("4", "b", false, true),
    ("5", "b", true, false),
];

#[test]
fn filter_selects_by_cluster_and_health_and_omits_disabled() {
    let view = build_view(&MIXED_HOSTS, None);
    let table: &[(Option<&str>, bool, &[&str])] = &[
        (None, false, &["1", "!2", "3", "!4"]),
        (Some(""), false, &["1", "!2", "3", "!4"]),
        (Some("  "), false, &["1", "!2", "3", "!4"]),
        (Some(","), false, &["1", "!2", "3", "!4"]),
        (Some(""), true, &["1", "3"]),
        (Some("a"), false, &["!2", "3"]),
        (Some("a"), true, &["3"]),
        (Some("b"), false, &["!4"]),
        (Some("b"), true, &[]),
        (Some("a,DEFAULT"), false, &["1", "!2", "3"]),
        (Some("a, DEFAULT"), false, &["!2", "3"]),
        (Some(",a,,"), false, &["!2", "3"]),
        (Some("A"), false, &[]),
    ];
    for (clusters, healthy_only, expected) in table {
        let body = view.body(&filter(*clusters, *healthy_only));
        assert_eq!(parse_list(&body).0, *expected, "{clusters:?} {healthy_only}");
    }
    let everything = view.build_body(&Filter::all(), false);
    assert_eq!(parse_list(&everything).0, ["1", "!2", "3", "!4", "5"]);
}

/// Covers protect thresholds 0, 0.5 and 1, with and without `healthyOnly` (`naming.md` 5.2, 17).
#[test]
fn protect_threshold_applies_only_if_set_and_healthy_ratio_is_at_most_it() {
    let two: &'static [HostSpec] = &[("1", "DEFAULT", true, true), ("2", "DEFAULT", false, true)];
    let none: &'static [HostSpec] = &[("1", "DEFAULT", false, true), ("2", "DEFAULT", false, true)];
    let all: &'static [HostSpec] = &[("1", "DEFAULT", true, true), ("2", "DEFAULT", true, true)];
    /// The inputs (instances, threshold, `healthy_only`) and the expected IPs and protection flag.
    type ProtectionCase = (&'static [HostSpec], Option<f32>, bool, &'static [&'static str], bool);
    let table: &[ProtectionCase] = &[
        (two, None, false, &["1", "!2"], false),
        (none, None, false, &["!1", "!2"], false),
        (two, Some(0.0), false, &["1", "!2"], false),
        (none, Some(0.0), false, &["1", "2"], true),
        (none, Some(-1.0), false, &["1", "2"], true),
        (two, Some(0.4), false, &["1", "!2"], false),
        (two, Some(0.5), false, &["1", "2"], true),
        (two, Some(1.0), false, &["1", "2"], true),
        (all, Some(0.5), false, &["1", "2"], false),
        (all, Some(1.0), false, &["1", "2"], true),
        (two, Some(0.5), true, &["1"], false),
        (two, Some(1.0), true, &["1"], true),
        (none, Some(0.0), true, &[], false),
        (&[], Some(1.0), false, &[], false),
    ];
    for (specs, threshold, healthy_only, expected, reached) in table {
        let metadata = threshold.map(|protect_threshold| ServiceMetadata { protect_threshold });
        let view = build_view(specs, metadata);
        for clusters in [Some(""), None] {
            let (ips, protected) = parse_list(&view.body(&filter(clusters, *healthy_only)));
            assert_eq!(
                (ips.as_slice(), protected),
                (expected.iter().map(|ip| ip.to_string()).collect::<Vec<_>>().as_slice(), *reached),
                "{threshold:?} {healthy_only}"
            );
        }
    }
}

#[test]
fn protection_counts_the_selected_clusters_only() {
    let metadata = Some(ServiceMetadata { protect_threshold: 0.5 });
    let view = build_view(&MIXED_HOSTS, metadata);
    assert_eq!(
        parse_list(&view.body(&filter(Some("a"), false))),
        (vec!["2".into(), "3".into()], true)
    );
    assert_eq!(parse_list(&view.body(&filter(Some("DEFAULT"), false))), (vec!["1".into()], false));
}

#[test]
fn cluster_filter_works_with_many_clusters() {
    let names: Vec<&'static str> = (0..30).map(|n| &*String::leak(format!("c{n}"))).collect();
    let specs: Vec<HostSpec> = (0..90).map(|n| (names[n / 3], names[n % 30], true, true)).collect();
    let view = build_view(&specs, None);
    assert_eq!(view.available_clusters, 30);
    for name in &names {
        let expected = specs.iter().filter(|spec| spec.1 == *name).map(|spec| spec.0);
        let body = view.body(&filter(Some(name), false));
        assert_eq!(parse_list(&body).0, expected.collect::<Vec<_>>());
    }
}

#[test]
fn equal_instances_are_shown_once() {
    let few = [MIXED_HOSTS[0], MIXED_HOSTS[1], MIXED_HOSTS[0]];
    assert_eq!(parse_list(&build_view(&few, None).body(&Filter::all())).0, ["1", "!2"]);
    let many: Vec<HostSpec> = (0..40).map(|at| MIXED_HOSTS[at % 4]).collect();
    assert_eq!(parse_list(&build_view(&many, None).body(&Filter::all())).0, ["1", "!2", "3", "!4"]);
}

fn shared_list(view: &Arc<View>, clusters: &str) -> Option<SharedList> {
    match view.message_body(&filter(Some(clusters), false)) {
        ListJson::Shared(list) => Some(list),
        ListJson::Built(_) => None,
    }
}

#[test]
fn filters_are_shared_up_to_the_limit() {
    let view = Arc::new(build_view(&MIXED_HOSTS, None));
    for at in 0..100 {
        let clusters = format!("a,{at}");
        assert_eq!(parse_json(&view.body(&filter(Some(&clusters), false)))["clusters"], clusters);
        assert_eq!(shared_list(&view, &clusters).is_some(), at < FILTERED_BODIES_MAX);
    }
    assert!(shared_list(&view, "").is_some());
}

fn view_with_cache(cache: &Arc<ListCache>) -> Arc<View> {
    Arc::new(View { list_cache: Some(Arc::clone(cache)), ..build_view(&MIXED_HOSTS, None) })
}

#[test]
fn json_is_kept_only_while_it_is_read() {
    let cache = Arc::new(ListCache::new(u64::MAX));
    let view = view_with_cache(&cache);
    let list = shared_list(&view, "a").unwrap();
    assert!(list.set_compressed(Arc::new(list.json_once().len())));
    assert_eq!(cache.bytes(), 0);

    drop(list.json());
    view.drop_unread_bodies();
    assert_eq!(cache.bytes(), list.json_len() as u64);

    let in_flight = list.json_once();
    view.drop_unread_bodies();
    assert_eq!(list.json_once().as_ptr(), in_flight.as_ptr());

    drop(in_flight);
    view.drop_unread_bodies();
    assert_eq!(cache.bytes(), 0);
    assert_eq!(shared_list(&view, "a").unwrap().compressed(), Some(Arc::new(list.json_len())));
}

#[test]
fn full_cache_keeps_no_further_json_until_a_view_is_dropped() {
    let cache = Arc::new(ListCache::new(1_000));
    let (first, second) = (view_with_cache(&cache), view_with_cache(&cache));
    let body = first.body(&Filter::all());
    assert_eq!(second.body(&Filter::all()), body);
    assert_eq!((cache.bytes(), cache.rejection_count()), (body.len() as u64, 1));

    drop(first);
    assert_eq!(cache.bytes(), 0);
    assert!(!second.body(&Filter::all()).is_unique());
}

proptest! {
    #[test]
    fn host_selection_matches_a_naive_implementation(
        picks in proptest::collection::vec(
            (0usize..40, 0usize..3, any::<bool>(), any::<bool>()),
            0..30,
        ),
        wanted in proptest::option::of("[abc, ]{0,6}"),
        healthy_only in any::<bool>(),
    ) {
        const NAMES: [&str; 3] = ["a", "b", "DEFAULT"];
        let ips: Vec<String> = (0..40).map(|ip| ip.to_string()).collect();
        let specs: Vec<HostSpec> = picks.iter()
            .map(|(ip, cluster, healthy, enabled)| {
                (&*String::leak(ips[*ip].clone()), NAMES[*cluster], *healthy, *enabled)
            })
            .collect();
        let view = build_view(&specs, None);
        let body = view.body(&filter(wanted.as_deref(), healthy_only));
        let text = wanted.unwrap_or_default();
        let parts: Vec<&str> = text.split(',').filter(|part| !part.is_empty()).collect();
        let all = text.trim().is_empty() || parts.is_empty();
        let mut seen = HashSet::new();
        let expected: Vec<String> = specs.iter()
            .filter(|sketch| seen.insert(**sketch))
            .filter(|(_, cluster, healthy, enabled)| {
                *enabled && (!healthy_only || *healthy) && (all || parts.contains(cluster))
            })
            .map(|(ip, _, healthy, _)| format!("{}{ip}", if *healthy { "" } else { "!" }))
            .collect();
        prop_assert_eq!(parse_list(&body).0, expected);
    }
}

/// Builds a view from the threshold and IPs of the service and of each source. `!` means unhealthy.
fn linked_view(origins: &[(Option<f32>, &'static str)]) -> View {
    let mut copies = origins.iter().map(|(threshold, ips)| {
        let spec = |ip: &'static str| (ip.trim_start_matches('!'), "c", !ip.starts_with('!'), true);
        SourceCopy {
            key: service(),
            hosts: ips.split(' ').map(spec).map(host).collect(),
            metadata: threshold.map(|protect_threshold| ServiceMetadata { protect_threshold }),
            origin_hosts: None,
            paced_until_ms: 0,
            provenance: crate::naming::sources::Provenance::Local,
        }
    });
    let own = copies.next().unwrap();
    let sources = copies.map(|copy| LinkedSource::new(Some(Arc::new(copy)), service()));
    let mut selection = SourceSelection::new(sources.collect(), None);
    selection.update_included_count(0, origins.len() - 1);

    let (service, hasher) = (&service(), &hasher());
    let frame = ViewParams { service, revision: 1, cache_ms: 1, metadata: own.metadata, hasher };
    View::build_linked(&frame, &own.hosts, &selection)
}

#[test]
fn protect_threshold_applies_only_to_the_instances_of_its_source() {
    for (origins, expected, is_reached) in [
        (&[(None, "!a !b"), (Some(0.5), "c d")][..], "!a !b c d", false),
        (&[(None, "!a"), (Some(0.5), "!b c"), (None, "!d e")], "!a b c !d e", true),
        (&[(None, "a b c"), (None, "!d"), (Some(0.5), "!e f")], "a b c !d e f", true),
        (&[(Some(0.9), "!a b"), (None, "!c d")], "a b !c d", true),
        (&[(Some(0.0), "!a"), (Some(0.0), "!b"), (None, "c")], "!a !b c", false),
        (&[(None, "!a"), (Some(0.0), "!b")], "!a b", true),
    ] {
        let view = linked_view(origins);
        let (ips, is_flagged) = parse_list(&view.body(&Filter::all()));
        assert_eq!((&*ips.join(" "), is_flagged), (expected, is_reached), "{origins:?}");

        let hosts = parse_json(&view.hosts_body(&Filter::all(), true));
        assert_eq!(hosts, parse_json(&view.body(&Filter::all()))["hosts"]);
    }
}

#[test]
fn diff_has_only_the_instances_of_the_source_that_reaches_its_threshold() {
    let [old, new] =
        [0.1, 0.5].map(|threshold| linked_view(&[(None, "!a"), (Some(threshold), "!b c")]));
    let diff = new.diff(&old, &Filter::all(), usize::MAX, &hasher()).unwrap();

    let updated = parse_json(&diff.updated);
    assert_eq!(updated.as_array().unwrap().len(), 1);
    assert_eq!((&updated[0]["ip"], &updated[0]["healthy"]), (&"b".into(), &true.into()));
}
