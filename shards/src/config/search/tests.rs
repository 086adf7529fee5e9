use super::*;
use crate::home::config::fixture::ConfigFixture;
use crate::key::{ConfigKey, ConfigName};
use crate::settings::Settings;

#[test]
fn wildcards_match_any_text() {
    for (pattern, text, expected) in [
        ("", "anything", true),
        ("*", "", true),
        ("a*", "abc", true),
        ("a*", "ba", false),
        ("*a", "ba", true),
        ("*b*", "abc", true),
        ("a*b*c", "a-b-b-c", true),
        ("a*a", "a", false),
        ("a*b", "acb", true),
        ("ab", "abc", false),
        ("a**c", "abc", true),
        ("*\u{e9}*", "caf\u{e9}s", true),
    ] {
        assert_eq!(Pattern::wildcard(pattern).matches(text), expected, "{pattern} {text}");
    }
    assert!(!Pattern::exact("a*").matches("ab") && Pattern::exact("a*").matches("a*"));
    assert!(Pattern::containing("b").matches("abc") && !Pattern::containing("b*").matches("abc"));
}

#[test]
fn full_scan_applies_every_search_filter_field() {
    let mut fixture = ConfigFixture::new(Settings::default());
    for number in 0..20 {
        let members = format!(r#""type":"yaml","config_tags":"x,t{number}","appName":"shop""#);
        fixture.publish_with(&format!("d{number}"), &format!("c {number}"), &members);
    }
    fixture.publish_with("gray-only", "g", r#""betaIps":"::1""#);
    fixture.publish("plain", "c 3");
    let found = |filter: Filter| {
        let filter = Filter { namespace: "public".into(), ..filter };
        let tables = fixture.state.tables();
        let walk = |keep| FullScan::run(tables, keep, |entry| filter.matches(entry));
        let (names, first) = (walk(usize::MAX).into_matches(), walk(3));
        assert_eq!(first.total(), names.len());
        assert_eq!(
            first.into_matches(),
            names[..names.len().min(3)],
            "a limit keeps the first matches"
        );
        names.iter().map(|entry| entry.key.name().data_id.to_owned()).collect::<Vec<_>>()
    };
    let any = Filter::default;
    assert_eq!(found(any()).len(), 21, "no gray variants");
    assert_eq!(found(any())[0], "d0", "sorted by row id");
    assert_eq!(found(Filter { data_id: Pattern::wildcard("d1*"), ..any() }).len(), 11);
    assert_eq!(found(Filter { data_id: Pattern::exact("d1"), ..any() }), ["d1"]);
    assert_eq!(
        found(Filter { content: Pattern::containing("3"), ..any() }),
        ["d3", "d13", "plain"]
    );
    assert_eq!(found(Filter { tags: vec![Pattern::exact("t7")], ..any() }), ["d7"]);
    assert_eq!(found(Filter { types: vec!["text".into()], ..any() }), ["plain"]);
    assert_eq!(found(Filter { app_name: Pattern::exact("shop"), ..any() }).len(), 20);
    assert_eq!(found(Filter { group: Pattern::wildcard("h*"), ..any() }), [""; 0]);
    assert_eq!(found(Filter { ids: vec![2, 3, 999], ..any() }), ["d1", "d2"]);
}

/// Returns the keys of the configs that match `filter` in a full scan, sorted by group and dataId.
fn full_scan_keys(tables: &Tables, filter: &Filter) -> Vec<ConfigKey> {
    let walk = FullScan::run(tables, usize::MAX, |entry| filter.matches(entry));
    let mut keys: Vec<_> = walk.into_matches().iter().map(|entry| entry.key.clone()).collect();
    keys.sort_by_key(|key| {
        let ConfigName { data_id, group, .. } = key.name();
        (group.to_owned(), data_id.to_owned())
    });
    keys
}

fn assert_name_scan_finds(tables: &Tables, filter: &Filter, matches: &[ConfigKey]) {
    for (all_max, slice) in [(usize::MAX, usize::MAX), (matches.len(), 7), (7, 100)] {
        let mut scan = NameScan::new(filter, tables, all_max, 7..12).expect("names alone decide");
        while !scan.scan_names(slice) {}
        assert_eq!(scan.total_matches(), matches.len(), "{filter:?}");
        let expected = match matches.len() <= all_max {
            true => ScanResult::All(matches.to_vec()),
            false => ScanResult::Page(matches.iter().skip(7).take(5).cloned().collect()),
        };
        assert_eq!(scan.into_result(), expected, "{filter:?}");
    }
}

#[test]
fn name_scan_finds_wildcard_matches_that_are_not_adjacent_in_name_order() {
    let mut fixture = ConfigFixture::new(Settings::default());
    for number in 0..600 {
        let data_id = format!("app-{}.d{number:03}", number % 7);
        fixture.publish_in(&format!("g{}", number % 30), &data_id, "x");
    }
    let tables = fixture.state.tables();
    for (data_id, group) in ["*3", "*1*d*0*", "app-2*9", "*", "*x*", "app-3.d003"]
        .iter()
        .flat_map(|id| ["", "g3", "*3", "*1*"].map(|group| (id, group)))
    {
        let (data_id, group) = (Pattern::wildcard(data_id), Pattern::wildcard(group));
        let filter = Filter { namespace: "public".into(), data_id, group, ..Filter::default() };
        let expected = full_scan_keys(tables, &filter);
        assert_name_scan_finds(tables, &filter, &expected);
    }
    let content = Filter { content: Pattern::containing("x"), ..Filter::default() };
    assert!(NameScan::new(&content, tables, 1, 0..1).is_none());
}

#[test]
fn name_range_search_finds_the_same_configs_as_a_full_scan() {
    let mut fixture = ConfigFixture::new(Settings::default());
    for number in 0..600 {
        let data_id = format!("app-{}.d{number:03}", number % 7);
        fixture.publish_in(&format!("g{}", number % 30), &data_id, "x");
    }
    fixture.publish_with("gray-only", "g", r#""betaIps":"::1""#);
    let tables = fixture.state.tables();
    let pattern = |text: &str, exact| match exact {
        true => Pattern::exact(text),
        false => Pattern::wildcard(text),
    };
    let ids = ["", "*", "app*", "app-3*", "app-3.d003", "app-3.d003*", "x", "app-**", "b*"];
    let groups = ["", "g3", "g3*", "*", "g*", "*3", "x"];
    for (data_id, group) in ids.iter().flat_map(|id| groups.map(|group| (id, group))) {
        for exact in [false, true] {
            let filter = Filter {
                namespace: "public".into(),
                data_id: pattern(data_id, exact),
                group: pattern(group, exact),
                ..Filter::default()
            };
            let expected = full_scan_keys(tables, &filter);
            assert_name_scan_finds(tables, &filter, &expected);
            let mut ranges = RangeSearch::new(&filter, tables).expect("names alone decide");
            let mut steps = 1;
            while !ranges.search_groups(4) {
                steps += 1;
            }
            assert!(steps < 10);
            assert_eq!(ranges.match_count(), expected.len(), "{filter:?}");
            assert_eq!(ranges.page(0, usize::MAX), expected, "{filter:?}");
            let page: Vec<_> = expected.iter().skip(7).take(5).cloned().collect();
            assert_eq!(ranges.page(7, 5), page, "{filter:?}");
        }
    }
    let has_ranges = |filter: Filter| RangeSearch::new(&filter, tables).is_some();
    assert!(!has_ranges(Filter { data_id: Pattern::wildcard("*x"), ..Filter::default() }));
    assert!(!has_ranges(Filter { app_name: Pattern::exact("x"), ..Filter::default() }));
    assert!(!has_ranges(Filter { content: Pattern::containing("x"), ..Filter::default() }));
}
