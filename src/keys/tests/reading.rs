//! Limits, differences, masks and pairs.

use crate::Format::{Json, Properties, Yaml};
use crate::pairing::{Side, pair};
use crate::report::{self, Masking};
use crate::{Config, Error, Query, TEXT_BYTES_MAX};

#[test]
fn texts_past_a_limit_are_rejected_and_reported_by_any_search() {
    let level = |n: usize| format!("a{}: &a{0} [*a{n}, *a{n}, *a{n}]\n", n + 1);
    let aliases = format!("a0: &a0 x\n{}", String::from_iter((0..40).map(level)));
    let nested = |depth| format!("{{\"a\": {}1{}}}", "[".repeat(depth), "]".repeat(depth));

    for (format, text, error) in [
        (Yaml, aliases, Error::TooManyAliases),
        (Yaml, "a: &a [*a]".to_owned(), Error::TooManyAliases),
        (Yaml, (0..60).map(|n| " ".repeat(n) + "a:\n").collect(), Error::TooDeep),
        (Yaml, nested(50), Error::TooDeep),
        (Yaml, nested(10_000), Error::TooDeep),
        (Json, nested(10_000), Error::TooDeep),
        (Properties, "a=1\n".repeat(20_001), Error::TooLarge),
        (Properties, "#".repeat(TEXT_BYTES_MAX + 1), Error::TooLarge),
    ] {
        let query = Query::new("absent");
        assert!(query.may_match(&text));
        assert_eq!(query.parse(format, &text).err(), Some(error));
    }
    assert!(Config::parse(Yaml, &nested(49)).is_ok());
}

#[test]
fn invalid_texts_name_their_line() {
    for (format, text, error) in [
        (Yaml, "a: 1\n b: 2\n", Error::Syntax(2)),
        (Yaml, "a: 1\nb: 1\na: 2\n", Error::DuplicateKey(3)),
        (Json, "{\n\"a\": 1,}", Error::Syntax(2)),
        (Yaml, "[1]", Error::NotAMap),
        (Properties, "a=1\r\nb=\\u12", Error::Syntax(2)),
    ] {
        assert_eq!(Config::parse(format, text).err(), Some(error));
    }
}

#[test]
fn differences_ignore_format_and_spelling() {
    let before = Config::parse(Properties, "a.maxSize=1\nb[0].c=true\npwd=x\nold=1\n").unwrap();
    let after = Config::parse(Yaml, "a: {max-size: 1}\nb: [c: on]\npwd: y\nnew: 1\n").unwrap();

    let changes = report::changes(&before, &after, Masking::default());
    assert_eq!(Vec::from_iter(changes.iter().map(|it| &it.key)), ["new", "old", "pwd"]);
    assert_eq!(changes[2].before, changes[2].after, "both are masked");
}

#[test]
fn secrets_are_masked() {
    for (text, shown) in [
        ("DB_PASSWORD_PROD: S3", "%"),
        ("credentials: {user: S3}", "%"),
        ("oss: {sk: S3}", "%"),
        ("api-keys: [S3]", r#"["%"]"#),
        ("a: [{name: DB_PWD, value: S3}]", r#"[{"name": "DB_PWD", "value": "%"}]"#),
        ("a: {name: DB_PWD, value: S3}", "%"),
        ("a: redis://app:S@3@cache:6379", "redis://app:%@cache:6379"),
        ("a: redis://S3@cache", "redis://%@cache"),
        ("a: jdbc:oracle:thin:app/S3@db", "jdbc:oracle:thin:app/%@db"),
        ("a: app:S3@tcp(db)/x", "app:%@tcp(db)/x"),
        ("a: mysql://db:1/x?password=S3&b=1", "mysql://db:1/x?password=%&b=1"),
        ("a: Login required password=\"S3\";", "Login required password=%"),
        ("a: '-----BEGIN PRIVATE KEY----- S3'", "%"),
        ("password: ${PWD:S3}", "%"),
        ("password: ${DB_PASSWORD}", "${DB_PASSWORD}"),
        ("auth: {url: 'http://auth:80/a@b'}", "http://auth:80/a@b"),
        ("private-key-content: S3", "%"),
        ("privateKeyStr: S3", "%"),
        ("obsSk: S3", "%"),
        ("a: MIIEvQIBADANBgkqS3", "%"),
        ("a: MIGHAgEAMBMGByqGS3", "%"),
        ("a: AddRequestHeader=X-Api-Key, S3", "AddRequestHeader=X-Api-Key,%"),
        ("public: MIIBIjANBgkqhkiG9w0B", "MIIBIjANBgkqhkiG9w0B"),
        ("private-key-path: /a", "/a"),
        ("a: [{_genkey_0: Token, _genkey_1: S3}]", r#"[{"_genkey_0": "Token", "_genkey_1": "%"}]"#),
        ("task: a", "a"),
        ("routing-key: a", "a"),
        ("token-ttl: 5", "5"),
        ("password: &p S3\nother: *p", "%"),
        ("a: &p S3\npassword: *p\nb: [*p]", "[\"%\"]"),
    ] {
        let config = Config::parse(Yaml, text).unwrap();
        let entry = report::entry(config.keys().last().unwrap(), Masking::default());
        assert_eq!(entry.value.text, shown.replace('%', "******"), "{text}");
        assert!(!report::masked_text(&config, false).contains("S3"), "{text}");
    }
}

#[test]
fn configs_are_paired_across_environments() {
    let side = |namespace, names: &'static str| {
        Side::new(namespace, &Vec::from_iter(names.split(' ').map(|name| ("G", name))))
    };
    let test = side("test", "a.yml a-dev.yml a-test.yml b-test.yml c-test latest.yml");
    let prod = side("8f3a", "a.yml a-prod.yaml c-pre c-prod laprod.yml");

    let pairs = pair(&test, &prod).into_iter().map(|it| format!("{} {}", it.source, it.target));
    let expected = [
        "a-dev.yml a-dev.yml",
        "a-test.yml a-prod.yaml",
        "a.yml a.yml",
        "b-test.yml b-prod.yml",
        "c-pre c-pre",
        "c-prod c-prod",
        "c-test c-test",
        "laprod.yml laprod.yml",
        "latest.yml latest.yml",
    ];
    assert_eq!(Vec::from_iter(pairs), expected);
}

#[test]
fn a_cloned_leftover_does_not_hide_the_config_of_production() {
    for namespace in ["prod", "8f3a"] {
        let prod = Side::new(namespace, &[("G", "a-test.yml"), ("G", "a-prod.yaml")]);
        let pairs = pair(&Side::new("test", &[("G", "a-test.yml")]), &prod);
        assert_eq!(Vec::from_iter(pairs.iter().map(|it| &it.target)), ["a-prod.yaml"]);
    }
}

#[test]
fn a_changed_secret_is_marked_beside_a_visible_change() {
    let before = Config::parse(Yaml, "{a: 'x://u:p@h1', b: 'x://u:p@h1'}").unwrap();
    let after = Config::parse(Yaml, "{a: 'x://u:q@h2', b: 'x://u:p@h2'}").unwrap();

    let changes = report::changes(&before, &after, Masking::default());
    assert_eq!(Vec::from_iter(changes.iter().map(|it| it.secret_changed)), [true, false]);
}
