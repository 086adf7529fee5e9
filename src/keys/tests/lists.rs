//! Elements of lists: their exact text after an edit, and their comparison.

use crate::Format::{self, Json, Properties, Yaml};
use crate::report::{self, Masking};
use crate::{Config, Error, Replacement};

/// Copies what `target` lacks, and returns the names and the result.
fn promote(format: Format, source: &str, target: &str) -> (String, String) {
    let source = Config::parse(format, source).unwrap();
    let changes =
        report::differences(&Config::parse(format, target).unwrap(), &source, Masking::default());

    let mut names = Vec::new();
    let mut text = target.to_owned();
    for change in changes.into_iter().filter(|it| it.before.is_none()) {
        text = Config::parse(format, &text)
            .unwrap()
            .copy(&source, &change.profile, &change.key)
            .unwrap();
        names.push(change.key);
    }
    (names.join(" "), text)
}

#[test]
fn a_missing_element_is_promoted_beside_its_neighbour() {
    for (format, source, target, names, result) in [
        (
            Yaml,
            "r: [{id: a, u: 1}, id: b, id: z]",
            "r:\n- id: a # c\n  u: 2\n# z\n- id: z\n",
            "r[id=b]",
            "r:\n- id: a # c\n  u: 2\n- id: b\n# z\n- id: z\n",
        ),
        (
            Yaml,
            "r: [id: a, id: z]",
            "r:\n  # z\n  - id: z\n",
            "r[id=a]",
            "r:\n  - id: a\n  # z\n  - id: z\n",
        ),
        (Yaml, "r: [{name: a, u: 1}]", "r:\n- name: a\n", "r[name=a].u", "r:\n- name: a\n  u: 1\n"),
        (Yaml, "r: [id: a, id: b]", "r:\n", "r[id=a] r[id=b]", "r:\n  - id: a\n  - id: b\n"),
        (Yaml, "r: [{name: P, _genkey_0: a}]", "r: [{name: P, p: a}]", "", "r: [{name: P, p: a}]"),
        (Yaml, "r: [a, b]", "r: [a]", "", "r: [a]"),
        (Yaml, "r: [host: test]", "r: [host: prod]", "", "r: [host: prod]"),
        (Yaml, "secrets: [name: S3]", "secrets: []", "secrets[0]", "secrets: [{name: S3}]"),
        (Properties, "r[0].id=a\nr[1].id=z", "r[0].id=z\n", "r[id=a]", "r[0].id=a\nr[1].id=z\n"),
        (
            Json,
            r#"[{"id":"a"},{"id":"b"}]"#,
            "[\n {\"id\":\"a\"} // c\n]",
            "[id=b]",
            "[\n {\"id\":\"a\"}, // c\n {\"id\": \"b\"}\n]",
        ),
    ] {
        assert_eq!(promote(format, source, target), (names.to_owned(), result.to_owned()));
    }
}

#[test]
fn sentinels_rules_are_paired_by_resource_and_caller() {
    let vip = r#"{"id": 1, "resource": "a", "limitApp": "vip", "count": 9}"#;
    let source = format!(r#"[{vip}, {{"id": 2, "resource": "a", "count": 1}}]"#);
    let own = r#"{"id": 1, "resource": "a", "limitApp": "default", "count": 500}"#;

    let (names, result) = promote(Json, &source, &format!("[{own}]"));
    assert_eq!(names, "[0]");
    assert_eq!(result, format!("[{vip}, {own}]"));
}

#[test]
fn only_the_targets_own_profile_stands_in_for_a_default() {
    let target =
        |profile| format!("a: 1\n---\nspring.profiles: {profile}\ndb: own\nr: [{{id: a}}]\n");
    let source = "db: test\nr: [id: a, id: b]";

    assert_eq!(
        promote(Yaml, source, &target("prod")).1,
        target("prod").replace("}]", "}, {id: b}]")
    );
    assert_eq!(promote(Yaml, source, &target("dev")).0, "db r");
}

#[test]
fn a_name_that_selects_no_single_element_is_refused() {
    let config = Config::parse(Yaml, "x: &x {id: c}\nr: [id: a, id: a, id: b, *x]\n").unwrap();

    for (name, error) in [
        ("r[id=a].u", Error::SeveralElements("r[0]".into())),
        ("r[id=typo].u", Error::NoElement),
        ("r[9]", Error::NoElement),
        ("typo[id=b].u", Error::NoKey),
        ("r[b].u", Error::InsideList("r".into())),
        ("r[id=b]", Error::IsList),
        ("r[id=b].id.u", Error::Section("r[2].id".into())),
        ("r[id=c].id", Error::Alias),
    ] {
        assert_eq!(config.set("", name, "1"), Err(error), "{name}");
    }
}

#[test]
fn names_with_different_words_are_different_keys() {
    let source = Config::parse(Yaml, "shops: {shop-11-2: a}").unwrap();
    let target = Config::parse(Yaml, "shops: {shop-1-12: a}").unwrap();
    let collision = Err(Error::Collision("shops.shop-1-12".into()));

    assert_eq!(report::differences(&target, &source, Masking::default()).len(), 2);
    assert_eq!(target.copy(&source, "", "shops.shop-11-2"), collision);
    assert_eq!(target.set("", "shops.shop-112", "b"), collision);
    assert_eq!(target.remove("", "shops.shop-11-2"), Err(Error::NoKey));
    assert_eq!(target.set("", "shops.shop_1_12", "b").unwrap(), "shops: {shop-1-12: b}");

    let remedied = target.set("", "shops[shop-11-2]", "b").unwrap();
    assert_eq!(promote(Yaml, source.tree.text, &remedied).0, "");
}

#[test]
fn a_replacement_can_be_limited_to_an_element_and_spares_its_password() {
    let text = "r: [{id: a, host: %, password: db@1}, {id: b, host: db}]";
    let old = text.replace('%', "db");

    let new =
        Replacement::new("db", "x", "r[id=a]").unwrap().apply(&Config::parse(Yaml, &old).unwrap());
    assert_eq!(new, Ok(Some(text.replace('%', "x"))));
}

#[test]
fn the_fields_of_an_element_are_masked_like_the_whole_list() {
    let old =
        "r: [{name: DB_PWD, value: S3}, {name: b, token: S3}]\nkeys: [key: S3456789012345678]";
    let new = old.replace("S3", "S3x");
    let [old, new] = [old, &new].map(|text| Config::parse(Yaml, text).unwrap());

    let changes = report::changes(&old, &new, Masking::default());
    assert_eq!(changes.len(), 4);
    assert!(!format!("{changes:?}").contains("S3"), "{changes:?}");

    let changes = report::changes(&old, &new, Masking { is_encrypted: true, shows_secrets: false });
    assert!(!format!("{changes:?}").contains("DB_PWD"), "{changes:?}");
}

#[test]
fn an_element_reaches_exactly_the_profile_for_which_it_is_meant() {
    let config =
        |default: &str, prod: &str| format!("{default}\n---\nspring.profiles: prod\n{prod}");
    let [one, two] = ["r:\n  - id: a\n", "r:\n  - id: a\n  - id: b\n"];

    assert_eq!(promote(Yaml, two, &config(one, one)).1, config(one, two));
    assert_eq!(promote(Yaml, &config(one, two), &config(one, "")).1, config(one, two));
    assert_eq!(promote(Yaml, &config(two, one), &config("x: 1", one)).0, "");
}

#[test]
fn an_element_with_a_repeated_identifier_does_not_alter_its_namesake() {
    for (new, source, own) in [
        ("{resource: a, count: 5, grade: 0}", "{resource: a, count: 6}", "{resource: a, count: 5}"),
        (
            "{resource: a, count: 5, paramItem: {parseStrategy: 0}}",
            "{resource: a, count: 6}",
            "{resource: a, count: 5}",
        ),
        ("{name: H, h: A, v: 1}", "{name: H, h: B, v: 2}", "{name: H, h: B, v: 3}"),
    ] {
        let (_, result) = promote(Yaml, &format!("r: [{new}, {source}]"), &format!("r: [{own}]"));
        assert_eq!(result, format!("r: [{new}, {own}]"));
    }

    let source = Config::parse(Yaml, "r: [{id: a, v: 1}, {id: a, v: 2}]").unwrap();
    let target = Config::parse(Yaml, "r: [{id: a, v: 3}]").unwrap();
    assert_eq!(target.copy(&source, "", "r[1]"), Err(Error::Counterpart));
}
