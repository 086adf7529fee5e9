use super::*;
use proptest::prelude::*;
use std::collections::BTreeSet;

fn key(namespace: &str, group: &str, data_id: &str) -> ConfigKey {
    ConfigKey::from_valid(ConfigName { data_id, group, namespace })
}

fn list_paths(names: &NameIndex, range: Range<usize>) -> Vec<String> {
    let mut scan = names.scan(range.start);
    let mut lines = Vec::new();
    while lines.len() < range.len()
        && let Some(name) = scan.next_name()
    {
        assert!(!(name.is_same_group() && lines.is_empty()));
        let key = name.key();
        let ConfigName { data_id, group, namespace } = key.name();
        lines.push(format!("{namespace}/{group}/{data_id}"));
    }
    lines
}

#[test]
fn ranges_of_an_empty_index_are_empty() {
    let names = NameIndex::default();
    assert!(names.namespace_range("n").is_empty() && names.group_range("n", "g").is_empty());
    assert!(names.data_id_range("n", "g", "").is_empty() && names.get(0).is_none());
}

#[test]
fn names_with_common_prefix_are_contiguous() {
    let mut names = NameIndex::default();
    let mut all = Vec::new();
    for namespace in ["a", "b"] {
        for group in ["g", "g1", "h"] {
            let ids = ["", "app", "app.yml", "apple", "b", "\u{e9}"];
            all.extend(ids.map(|data_id| (key(namespace, group, data_id), true)));
        }
    }
    names.apply_changes(all);
    let found = |prefix| list_paths(&names, names.data_id_range("a", "g1", prefix));
    assert_eq!(found("app"), ["a/g1/app", "a/g1/app.yml", "a/g1/apple"]);
    assert_eq!(found("app."), ["a/g1/app.yml"]);
    assert_eq!(found("\u{e9}"), ["a/g1/\u{e9}"]);
    assert_eq!(found("c"), [""; 0]);
    assert_eq!(found("").len(), 6);
    assert_eq!(names.group_range("a", "g1"), 6..12);
    assert_eq!(names.namespace_range("b"), 18..36);
    assert_eq!(names.namespace_range("c"), 36..36);
    assert_eq!(names.data_id_range("a", "x", "app"), 18..18);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn name_index_behaves_like_a_btree_set(
        batches in proptest::collection::vec(
            proptest::collection::vec((0u16..900, proptest::bool::weighted(0.7)), 1..400),
            1..20,
        ),
        start in 0usize..1_000,
    ) {
        let mut names = NameIndex::default();
        let mut model = BTreeSet::new();
        for batch in batches {
            let (snapshot, before) = (names.clone(), model.clone());
            let name_parts = |number: u16| {
                (format!("n{}", number % 2), format!("g{}", number % 5), format!("d{number:03}"))
            };
            let changes = batch.iter().map(|(number, is_present)| {
                let (namespace, group, data_id) = name_parts(*number);
                (key(&namespace, &group, &data_id), *is_present)
            });
            names.apply_changes(changes.collect());
            for (number, is_present) in batch {
                match is_present {
                    true => model.insert(name_parts(number)),
                    false => model.remove(&name_parts(number)),
                };
            }
            prop_assert_eq!(snapshot.len(), before.len());
        }
        prop_assert_eq!(names.len(), model.len());
        let path = |(n, g, d): &(String, String, String)| format!("{n}/{g}/{d}");
        let all: Vec<_> = model.iter().map(path).collect();
        prop_assert_eq!(list_paths(&names, 0..names.len()), &all[..]);
        let page: Vec<_> = all.iter().skip(start).take(10).cloned().collect();
        prop_assert_eq!(list_paths(&names, start..start + 10), page);
        let of_group = |(n, g, _): &&(String, String, String)| n == "n1" && g == "g3";
        let group: Vec<_> = model.iter().filter(of_group).map(path).collect();
        prop_assert_eq!(list_paths(&names, names.group_range("n1", "g3")), &group[..]);
        let begins: Vec<_> =
            model.iter().filter(of_group).filter(|it| it.2.starts_with("d1")).map(path).collect();
        prop_assert_eq!(list_paths(&names, names.data_id_range("n1", "g3", "d1")), begins);
        names.apply_changes(model.iter().map(|(n, g, d)| (key(n, g, d), false)).collect());
        prop_assert!(names.is_empty());
    }
}
