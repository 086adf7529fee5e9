//! The exact text that an edit produces.

use crate::Format::{self, Json, Properties, Yaml};
use crate::{Config, Error, Replacement};

/// Runs `key=text`, `key:=json`, or the removal of `key`.
fn edit(format: Format, text: &str, edit: &str) -> Result<String, Error> {
    let config = Config::parse(format, text)?;
    match (edit.split_once(":="), edit.split_once('=')) {
        (Some((key, json)), _) => config.set_json("", key, json),
        (_, Some((key, value))) => config.set("", key, value),
        _ => config.remove("", edit),
    }
}

#[track_caller]
fn check(format: Format, cases: &[[&str; 3]]) {
    for [old, change, new] in cases {
        assert_eq!(edit(format, old, change).as_deref(), Ok(*new), "{change} in {old:?}");
    }
}

#[test]
fn yaml_keeps_its_layout() {
    check(
        Yaml,
        &[
            ["a:   1  # c\r\n", "a=20", "a:   20  # c\r\n"],
            ["\u{feff}名: 'x' # c", "名=it's", "\u{feff}名: 'it''s' # c"],
            ["a: \"1\"  # c\n", "a=2", "a: \"2\"  # c\n"],
            ["a: 1.9\n", "a=1.10", "a: \"1.10\"\n"],
            ["a: x\n", "a=y\nb: 1", "a: \"y\\nb: 1\"\n"],
            ["a: # c\nb: 1\n", "a=x", "a: x # c\nb: 1\n"],
            ["a: # c\nb: 1\n", "a.x=1", "a: # c\n  x: 1\nb: 1\n"],
            ["maxActive: 1\n", "max-active=2", "maxActive: 2\n"],
            [
                "a:\r\n    b: 1\r\n# c\r\n",
                "a.d.e=2",
                "a:\r\n    b: 1\r\n    d:\r\n        e: 2\r\n# c\r\n",
            ],
            ["a.b: 1", "a.c=2", "a.b: 1\na.c: 2"],
            ["a: {}", "a=2", "a: 2"],
            ["a: 1\t# c", "a=2", "a: 2\t# c"],
            ["a: 1\t# c", "a=007", "a: \"007\" # c"],
            ["a: { b: 1 } # c\n", "a.c=x,y", "a: { b: 1, c: \"x,y\" } # c\n"],
            ["a: | # c\n  x\n\nb: 1\n", "a=y\nz\n", "a: | # c\n  y\n  z\n\nb: 1\n"],
            ["a: |\n  x", "b=1", "b: 1\na: |\n  x"],
            ["# c", "logging.level.a.b=info", "# c\nlogging:\n  level:\n    a.b: info\n"],
            ["a:\n- x # c\n- z\n", r#"a:=["x","y","z"]"#, "a:\n- x # c\n- y\n- z\n"],
            ["a:\n- x\n# c\n- z\n", r#"a:=["z"]"#, "a:\n# c\n- z\n"],
            ["a: # c\n  - x\n", "a:=[]", "a: [] # c\n"],
            ["a:\n  # c\n  b: 1\nd: 2\n", "a.b", "  # c\nd: 2\n"],
            ["a: {b: 1, c: 2}\n", "a.b", "a: {c: 2}\n"],
            ["a: 1\nb: 1\n---\na: 2\n", "a", "b: 1\n---\n"],
            ["a: &a {x: 1}\nb:\n  <<: *a\n", "b.x=2", "a: &a {x: 1}\nb:\n  <<: *a\n  x: 2\n"],
        ],
    );
}

#[test]
fn properties_and_json_keep_their_layout() {
    check(
        Properties,
        &[
            ["a.x = 1\nb = 2\n", "a.y= 中\\", "a.x = 1\na.y = \\ 中\\\\\nb = 2\n"],
            ["a=1,\\\n  2\nb=3", "a=x\ny", "a=x\\ny\nb=3"],
            ["a=1\na=2\n", "a=3", "a=1\na=3\n"],
            ["a=1\nb=1\na=2\n", "a", "b=1\n"],
            ["a\n", "a=1", "a=1\n"],
            ["\u{feff}a=1\n", "a=2", "\u{feff}a=2\n"],
            ["a[0]=x\na[1]=y\nb=1\n", r#"a:=["z"]"#, "a[0]=z\nb=1\n"],
        ],
    );
    check(
        Json,
        &[
            ["{\n\t\"a\": 1 // c\n}", "b=true", "{\n\t\"a\": 1, // c\n\t\"b\": true\n}"],
            ["{\n  \"a\": 1,\n  \"b\": 2\n}", "b", "{\n  \"a\": 1\n}"],
            [r#"{"a":"1"}"#, "a=2", r#"{"a":"2"}"#],
            [r#"{"a":0.5}"#, "a=0.60", r#"{"a":0.60}"#],
            ["", "a.b=007", "{\n  \"a\": {\n    \"b\": \"007\"\n  }\n}\n"],
        ],
    );
}

#[test]
fn unsafe_edits_are_refused_with_their_reason() {
    for (text, change, error) in [
        ("a: &x 1\nb: *x\n", "a=2", Error::OtherKey("b".into())),
        ("a: &x 1\nb: *x\n", "a", Error::OtherKey("b".into())),
        ("a: &x {c: 1}\nb: *x\n", "b.c=2", Error::Alias),
        ("a: &x {c: 1}\nb: {<<: *x, c: 2}\n", "b.c", Error::Alias),
        ("a: {b: 1}\n", "a=2", Error::Section("a.b".into())),
        ("a: 1\n", "a.b=2", Error::Section("a".into())),
        ("a: [1]\n", "a.b=2", Error::InsideList("a".into())),
        ("a: [1]\n", "a=2", Error::IsList),
        ("a-b: 1\naB: 2\n", "a-b=3", Error::Ambiguous("aB".into())),
        ("a: 1\n", "a=redis://:******@h", Error::Mask),
        ("a: 1\n", "b..c=1", Error::InvalidKey),
        ("a: 1\n", "b: c==", Error::InvalidKey),
        ("a: 1\n", "a:={}", Error::InvalidValue),
        ("a: 1\n", "b", Error::NoKey),
        ("a: 1\n", "spring.profiles=dev", Error::ProfileKey),
        ("spring.profiles: dev\n", "a=1", Error::NoProfile),
        ("spring.profiles: dev\na: 1\n---\nb: 1\n", "a=2", Error::OtherKey("a (dev)".into())),
    ] {
        assert_eq!(edit(Yaml, text, change), Err(error), "{change} in {text:?}");
    }
}

#[test]
fn an_edit_that_would_multiply_the_size_is_refused() {
    let list = format!("[{}1]", "1,".repeat(5_000));
    let indented = format!("a:\n{}- x\n", " ".repeat(100_000));

    assert_eq!(edit(Yaml, &indented, &format!("a:={list}")), Err(Error::TooLarge));
    assert_eq!(
        edit(Properties, "", &format!("{}:={list}", "a".repeat(1_000))),
        Err(Error::TooLarge)
    );
}

#[test]
fn a_copy_keeps_its_type_and_its_profile() {
    let source = "s: '1'\ne:\nm: {a.b: on}\n---\nspring.profiles: dev\ns: 2\n";
    let source = Config::parse(Yaml, source).unwrap();

    for (format, old, profile, key, new) in [
        (Yaml, "s: 5\n", "", "s", "s: \"1\"\n"),
        (Yaml, "", "", "m.a.b", "m:\n  a.b: on\n"),
        (Json, "{}", "", "m.a.b", r#"{"m": {"a.b": true}}"#),
        (Json, "{}", "", "e", r#"{"e": ""}"#),
        (Yaml, "s: 5", "dev", "s", "s: 5\n---\nspring.profiles: dev\ns: 2\n"),
        (Properties, "s=5\n", "dev", "s", "s=5\n\n#---\nspring.profiles=dev\ns=2\n"),
    ] {
        let copied = Config::parse(format, old).unwrap().copy(&source, profile, key);
        assert_eq!(copied.as_deref(), Ok(new));
    }
}

#[test]
fn a_replacement_changes_only_whole_words_in_values() {
    let replace = |format, text: &str, scope| {
        let replacement = Replacement::new("10.0.0.1", "db", scope).unwrap();
        replacement.apply(&Config::parse(format, &text.replace('%', "10.0.0.1")).unwrap())
    };

    for (format, scope, text) in [
        (Yaml, "", "a: x://%:1,10.0.0.12,110.0.0.1,10.0.0.1.nip.io # 10.0.0.1\n10.0.0.1: '%'\n"),
        (Yaml, "", "a: &x %\nb: *x\nc:\n  - % # c\nd: >\n  %\n  ${H:-%}\n"),
        (Yaml, "a", "a: {b: %}\nab: 10.0.0.1\n"),
        (Properties, "", "a=x\\://%\\:1,\\\n  %\n"),
        (Json, "", r#"{"a": [{"b": "x:\/\/%"}]}"#),
    ] {
        assert_eq!(replace(format, text, scope), Ok(Some(text.replace('%', "db"))));
    }
    assert_eq!(replace(Yaml, "a: 10.0.0.12", ""), Ok(None));
    assert_eq!(replace(Yaml, "a: &x %\nb: *x\n", "a"), Err(Error::OtherKey("b".into())));
}

#[test]
fn a_host_name_matches_neither_a_driver_nor_a_part_of_a_password() {
    let text = "url=jdbc:mysql://u:mysql!1@%/a?pwd=mysql@1\nb=x://u:%@h\npassword=mysql@2024\n";
    let old = text.replace('%', "mysql");

    let replacement = Replacement::new("mysql", "db", "").unwrap();
    let new = replacement.apply(&Config::parse(Properties, &old).unwrap());
    assert_eq!(new, Ok(Some(text.replace('%', "db"))));
}

#[test]
fn a_scheme_matches_only_if_the_text_includes_it() {
    for (find, value) in [
        ("redis", "redis://%:6379,redis://%"),
        ("redis", "${URL:redis\\://%\\:1} ${redis:%}"),
        ("mongodb", "mongodb+srv://%/a"),
        ("mysql", "r2dbc:pool:mysql://%:1 jdbc:p6spy:mysql://% %:3306"),
        ("oracle", "jdbc:log4jdbc:oracle:thin:@%:1521:a"),
        ("nacos", "optional:nacos:a.yml,nacos:b.yml,nacos://%:8848"),
        ("redis://redis", "%:6379"),
    ] {
        let [old, new] = [find, "x"].map(|host| format!("a={}", value.replace('%', host)));
        let replacement = Replacement::new(find, "x", "").unwrap();
        assert_eq!(replacement.apply(&Config::parse(Properties, &old).unwrap()), Ok(Some(new)));
    }
}
