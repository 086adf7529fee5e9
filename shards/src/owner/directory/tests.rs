use super::*;
use crate::message::body::Body;
use proptest::prelude::*;
use serde_json::Value;

const CORES: usize = 3;

fn directory_with_limits(patterns: usize, matches: usize) -> Directory {
    let rules = NamingSettings {
        fuzzy_patterns_max: patterns,
        fuzzy_matches_max: matches,
        ..NamingSettings::default()
    };
    Directory::new(CORES, RandomState::with_seeds(1, 2, 3, 4), &rules)
}

fn now(tick_ms: u64) -> Now {
    Now { tick_ms, unix_ms: 0 }
}

fn key(text: &str) -> ServiceKey {
    parse_service_key(text).unwrap()
}

fn publish_name(directory: &mut Directory, text: &str) {
    directory.update_service_name(key(text), true, true);
}

fn body_json(body: &Body) -> Value {
    serde_json::from_slice(&body.json.chunks().concat()).unwrap()
}

fn list_page(
    directory: &Directory,
    ns: &str,
    group: &str,
    no: i64,
    size: i64,
) -> (u64, Vec<String>) {
    let (start, items) = Page { page_no: no, page_size: size }.offset_and_count();
    let page = directory.group_names(ns, group).map(|it| it.page(start, items)).unwrap_or_default();
    let (count, page) = (page.count(), page.iter());
    (count as u64, page.map(|key| key.service().to_owned()).collect())
}

fn conn(home: u16, slot: u32) -> ConnKey {
    ConnKey { home: Home(Core(home)), slot, generation: 0 }
}

/// Starts a fuzzy watch. Returns the errorCode and the differences, as `+key` and `-key`.
fn watch(
    directory: &mut Directory,
    watcher: (u16, u32),
    pattern: &str,
    known: &[&str],
) -> (i64, Vec<String>) {
    let (home, slot) = watcher;
    let waiter = Waiter { conn: conn(home, slot), stream: 1 };
    let known = known.iter().map(|key| (*key).into()).collect();
    let request = Box::new(Watch { pattern: pattern.into(), known, initializing: true });
    match directory.watch(now(0), Core(home), waiter, request.clone()) {
        CoreReply::FuzzyWatched { watch, body, differences, .. } => {
            assert_eq!(watch, request);
            let code = body_json(&body)["errorCode"].as_i64().unwrap();
            (code, differences.iter().map(format_change).collect())
        }
        CoreReply::Response { body, .. } => {
            assert_eq!(body.kind, "NamingFuzzyWatchResponse");
            (body_json(&body)["errorCode"].as_i64().unwrap(), vec![])
        }
        other => panic!("{other:?}"),
    }
}

fn format_change((key, change): &(ServiceKey, NameChange)) -> String {
    let sign = if *change == NameChange::Added { '+' } else { '-' };
    format!("{sign}{}", key.text())
}

/// Drains all name change notices, as (home core, change).
fn drain_all(directory: &mut Directory) -> Vec<(u16, String)> {
    let mut out = vec![];
    assert!(!directory.drain(&mut [usize::MAX; CORES], &mut out));
    assert!(!directory.has_pending_changes());
    out.into_iter().map(parse_notice).collect()
}

fn parse_notice(effect: Effect) -> (u16, String) {
    match effect {
        Effect::CoreReply { to, core_reply: CoreReply::NameChanged { service, change } } => {
            (to.0.0, format_change(&(service, change)))
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn service_list_is_paginated_and_matches_group_exactly() {
    let mut directory = directory_with_limits(20, 500);
    for name in ["n@@g@@b", "n@@g@@a", "n@@g@@c", "n@@G@@x", "m@@g@@y", "n@@g@@a"] {
        publish_name(&mut directory, name);
    }
    assert_eq!(directory.name_count(), 5);
    let all = vec!["a".to_owned(), "b".into(), "c".into()];
    let table: &[(i64, i64, &[String])] = &[
        (1, 10, &all),
        (1, 2, &all[..2]),
        (2, 2, &all[2..]),
        (3, 2, &[]),
        (0, 2, &all[..2]),
        (-5, 2, &all[..2]),
        (1, 0, &[]),
        (1, -1, &[]),
        (i64::MAX, i64::MAX, &[]),
        (i64::MIN, i64::MAX, &all),
    ];
    for (no, size, names) in table {
        assert_eq!(list_page(&directory, "n", "g", *no, *size), (3, names.to_vec()), "{no} {size}");
    }
    assert_eq!(list_page(&directory, "n", "other", 1, 10), (0, vec![]));
    assert_eq!(list_page(&directory, "other", "g", 1, 10), (0, vec![]));
}

#[test]
fn service_name_stays_listed_without_instances_until_cleaned_up() {
    let mut directory = directory_with_limits(20, 500);
    publish_name(&mut directory, "n@@g@@a");
    directory.update_service_name(key("n@@g@@a"), true, false);
    assert_eq!(list_page(&directory, "n", "g", 1, 10).0, 1);
    directory.update_service_name(key("n@@g@@a"), false, false);
    assert_eq!(list_page(&directory, "n", "g", 1, 10).0, 0);
    directory.update_service_name(key("n@@g@@a"), false, false);
    assert_eq!(directory.name_count(), 0);
    assert!(directory.namespaces.is_empty(), "empty groups are removed");
}

#[test]
fn fuzzy_watch_returns_the_difference_to_the_names_the_client_knows() {
    let mut directory = directory_with_limits(20, 500);
    for name in ["n@@g@@a1", "n@@g@@a2", "n@@h@@a3", "m@@g@@a4", "n@@g@@b"] {
        publish_name(&mut directory, name);
    }
    directory.update_service_name(key("n@@g@@a2"), true, false);
    let table: &[(&str, &[&str], &[&str])] = &[
        // Services without instances count as well (naming.md 8.4).
        ("n>>g>>a*", &[], &["+n@@g@@a1", "+n@@g@@a2"]),
        ("n>>g>>a*", &["n@@g@@a1", "n@@g@@a2"], &[]),
        ("n>>g>>a*", &["n@@g@@a1", "n@@g@@old", "nonsense"], &["+n@@g@@a2", "-n@@g@@old"]),
        ("n>>*>>*a*", &[], &["+n@@g@@a1", "+n@@g@@a2", "+n@@h@@a3"]),
        ("n>>*>>*", &["n@@g@@b"], &["+n@@g@@a1", "+n@@g@@a2", "+n@@h@@a3"]),
        ("n>>g>>b", &[], &["+n@@g@@b"]),
        ("n>>g>>bb", &[], &[]),
        ("n>>g>>*1", &[], &["+n@@g@@a1"]),
        ("n>>g>>a*1", &[], &[]),
        ("x>>*>>*", &["x@@g@@gone"], &["-x@@g@@gone"]),
    ];
    for (pattern, known, expected) in table {
        let (code, differences) = watch(&mut directory, (1, 1), pattern, known);
        assert_eq!((code, differences), (0, expected.iter().map(|d| d.to_string()).collect()));
    }
}

#[test]
fn watching_cores_are_notified_of_name_changes() {
    let mut directory = directory_with_limits(20, 500);
    watch(&mut directory, (1, 1), "n>>g>>a*", &[]);
    watch(&mut directory, (1, 2), "n>>g>>a*", &[]);
    watch(&mut directory, (2, 1), "n>>*>>*", &[]);
    publish_name(&mut directory, "n@@g@@a");
    assert_eq!(drain_all(&mut directory), [(1, "+n@@g@@a".into()), (2, "+n@@g@@a".into())]);
    publish_name(&mut directory, "n@@g@@a");
    publish_name(&mut directory, "m@@g@@a");
    assert_eq!(drain_all(&mut directory), [], "nothing changed");
    directory.update_service_name(key("n@@g@@a"), true, false);
    assert_eq!(drain_all(&mut directory), [(1, "-n@@g@@a".into()), (2, "-n@@g@@a".into())]);
    directory.update_service_name(key("n@@g@@a"), false, false);
    assert_eq!(drain_all(&mut directory), []);

    directory.unwatch(now(1), conn(1, 1), "n>>g>>a*");
    directory.unwatch(now(1), conn(1, 9), "n>>g>>a*");
    directory.unwatch(now(1), conn(2, 1), "n>>*>>*");
    directory.unwatch(now(1), conn(2, 1), "n>>*>>*");
    publish_name(&mut directory, "n@@g@@a");
    assert_eq!(drain_all(&mut directory), [(1, "+n@@g@@a".into())], "one watcher is left");
}

#[test]
fn only_the_latest_change_per_name_is_queued_while_the_receiver_is_full() {
    let mut directory = directory_with_limits(20, 500);
    watch(&mut directory, (1, 1), "n>>g>>*", &[]);
    watch(&mut directory, (2, 1), "n>>g>>*", &[]);
    publish_name(&mut directory, "n@@g@@a");
    publish_name(&mut directory, "n@@g@@b");
    let mut out = vec![];
    assert!(directory.drain(&mut [9, 1, 0], &mut out));
    assert_eq!(out.drain(..).map(parse_notice).collect::<Vec<_>>(), [(1, "+n@@g@@a".into())]);
    directory.update_service_name(key("n@@g@@b"), true, false);
    directory.update_service_name(key("n@@g@@a"), true, false);
    let expected: Vec<(u16, String)> = vec![
        (1, "-n@@g@@b".into()),
        (1, "-n@@g@@a".into()),
        (2, "-n@@g@@a".into()),
        (2, "-n@@g@@b".into()),
    ];
    assert_eq!(drain_all(&mut directory), expected);
}

/// The limit counts distinct fuzzy watch patterns; the error code is 50310 (`naming.md` 8.2).
#[test]
fn fuzzy_watch_patterns_beyond_the_namespace_limit_are_rejected() {
    let mut directory = directory_with_limits(2, 500);
    assert_eq!(watch(&mut directory, (1, 1), "n>>g>>a", &[]).0, 0);
    assert_eq!(watch(&mut directory, (1, 1), "n>>g>>b", &[]).0, 0);
    assert_eq!(watch(&mut directory, (1, 1), "n>>g>>c", &[]).0, 50310);
    assert_eq!(
        watch(&mut directory, (2, 1), "n>>g>>b", &[]).0,
        0,
        "an existing pattern is accepted"
    );
    assert_eq!(watch(&mut directory, (1, 1), "m>>g>>c", &[]).0, 0, "the limit is per namespace");
    // A pattern without watchers is evicted.
    directory.unwatch(now(1), conn(1, 1), "n>>g>>a");
    assert_eq!(watch(&mut directory, (1, 1), "n>>g>>c", &[]).0, 0);
    assert_eq!(watch(&mut directory, (1, 1), "n>>g>>a", &[]).0, 50310);
}

#[test]
fn unwatched_patterns_expire() {
    let mut directory = directory_with_limits(20, 500);
    watch(&mut directory, (1, 1), "n>>g>>a", &[]);
    watch(&mut directory, (1, 1), "n>>g>>b", &[]);
    directory.unwatch(now(1_000), conn(1, 1), "n>>g>>a");
    directory.tick(now(30_999));
    assert_eq!(directory.pattern_count(), 2);
    directory.tick(now(31_000));
    assert_eq!(directory.pattern_count(), 1);
    directory.tick(now(900_000));
    assert_eq!(directory.pattern_count(), 1, "one is watched");
}

/// A pattern at its match limit returns error 50311 and reports no deletions (`naming.md` 8.2-8.4).
#[test]
fn pattern_at_its_match_limit_ignores_new_names_until_a_match_is_removed() {
    let mut directory = directory_with_limits(20, 3);
    for name in ["a", "b", "c", "d"] {
        publish_name(&mut directory, &format!("n@@g@@{name}"));
    }
    let expected = vec!["+n@@g@@a".to_owned(), "+n@@g@@b".into(), "+n@@g@@c".into()];
    let known = ["n@@g@@gone"];
    assert_eq!(watch(&mut directory, (1, 1), "n>>g>>*", &known), (50311, expected));
    publish_name(&mut directory, "n@@g@@e");
    assert_eq!(drain_all(&mut directory), [], "full: ignored");
    directory.update_service_name(key("n@@g@@b"), true, false);
    assert_eq!(drain_all(&mut directory), [(1, "-n@@g@@b".into())], "refilled silently");
    let matched: Vec<_> = directory.patterns[0].matched.iter().map(ServiceKey::service).collect();
    assert_eq!(matched, ["a", "c", "d"]);
    directory.update_service_name(key("n@@g@@e"), true, false);
    assert_eq!(drain_all(&mut directory), [], "it was not in the set");
}

#[derive(Default)]
struct DirectoryModel {
    listed: BTreeSet<String>,
    matched: BTreeSet<String>,
}

proptest! {
    /// Under random updates and flow control, the service list contains exactly the names marked as
    /// listed. A watcher that applies all notifications ends up with the names that have instances,
    /// plus those that were listed without instances when it started.
    #[test]
    fn fuzzy_watchers_and_service_lists_match_a_reference_model(
        steps in proptest::collection::vec((0u8..12, 0u8..3, 0usize..3), 1..200),
        pattern in proptest::sample::select(&["n>>g>>s*", "n>>*>>*1*", "n>>g>>*", "n>>g>>s3"]),
        watch_at in 0usize..100,
    ) {
        let mut directory = directory_with_limits(20, 500);
        let parsed = Pattern::parse(pattern).unwrap();
        let mut model = DirectoryModel::default();
        let mut client: Option<BTreeSet<String>> = None;
        let apply = |client: &mut BTreeSet<String>, change: &str| {
            match change.split_at(1) {
                ("+", key) => client.insert(key.to_owned()),
                (_, key) => client.remove(key),
            }
        };
        for (at, (number, state, credit)) in steps.iter().enumerate() {
            if at == watch_at {
                let (code, differences) = watch(&mut directory, (1, 1), pattern, &[]);
                prop_assert_eq!(code, 0);
                let mut seen = BTreeSet::new();
                differences.iter().for_each(|change| { apply(&mut seen, change); });
                client = Some(seen);
                model.matched = model.listed.iter()
                    .filter(|name| parsed.matches(&key(name))).cloned().collect();
            }
            let name = format!("n@@g@@s{number}");
            let (listed, published) = (*state < 2, *state < 1);
            directory.update_service_name(key(&name), listed, published);
            if listed { model.listed.insert(name.clone()); } else { model.listed.remove(&name); }
            if published && parsed.matches(&key(&name)) {
                model.matched.insert(name);
            } else {
                model.matched.remove(&name);
            }
            let mut out = vec![];
            directory.drain(&mut [0, *credit, 0], &mut out);
            for (core, change) in out.into_iter().map(parse_notice) {
                prop_assert_eq!(core, 1);
                apply(client.as_mut().unwrap(), &change);
            }
        }
        let rest = drain_all(&mut directory);
        if let Some(client) = &mut client {
            rest.iter().for_each(|(_, change)| { apply(client, change); });
            prop_assert_eq!(&*client, &model.matched);
        }
        let (count, mut names_listed) = crate::owner::directory::tests::list_page(&directory, "n", "g", 1, 100);
        names_listed.sort();
        let names = model.listed.iter().map(|name| key(name).service().to_owned());
        let mut expected: Vec<String> = names.collect();
        expected.sort();
        prop_assert_eq!(count as usize, expected.len());
        prop_assert_eq!(names_listed, expected);
    }
}

#[test]
fn dns_label_index_tracks_service_names_groups_and_namespaces() {
    let rules = NamingSettings { index_dns_labels: true, ..NamingSettings::default() };
    let mut directory = Directory::new(CORES, RandomState::with_seeds(1, 2, 3, 4), &rules);
    let count = |directory: &Directory, group: &str, service: &str| {
        directory.find_by_labels("public", group, service).len()
    };
    let queries = [("default-group", "a"), ("default-group", ""), ("", "")];
    let names = ["public@@DEFAULT_GROUP@@A", "public@@DEFAULT_GROUP@@b", "public@@other@@c"];
    for name in names {
        publish_name(&mut directory, name);
        publish_name(&mut directory, name);
    }
    assert_eq!(queries.map(|(group, service)| count(&directory, group, service)), [1, 1, 1]);
    let expected = [[0, 1, 1], [0, 0, 1], [0, 0, 0]];
    for (name, expected) in names.into_iter().zip(expected) {
        directory.update_service_name(key(name), false, false);
        directory.update_service_name(key(name), false, false);
        assert_eq!(queries.map(|(group, service)| count(&directory, group, service)), expected);
    }
}
