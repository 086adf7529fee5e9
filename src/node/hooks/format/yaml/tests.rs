//! Tests of YAML validation. The expected results are those of SnakeYAML 2.4.

use super::*;
use proptest::prelude::*;
use std::time::Duration;

fn check_yaml(content: &str) -> Result<(), Problem> {
    super::check(content, Deadline::after(Duration::from_secs(600)))
}

#[test]
fn accepts_what_snakeyaml_loads() {
    for content in [
        "",
        "# only a comment\n---\n...\n---\n",
        "\u{feff}a: 1\r\nb:\r\n- x\r\n-\r\n",
        "%YAML 1.1\n%TAG !y! tag:yaml.org,2002:\n---\na: !y!int 1\n",
        "a: .inf\nb: [-.inf, .nan, 1e999, 0x_1F, 1:30]\n",
        "a: x\ty\t\nb: x\t# comment\nc: \"\tx\n\ty\"\nd: |\n  \tx\n",
        "a:\n  b: [\n1,\n2\n]\n  c: 'x\ny'\n",
        "a: \"x\"# comment\n",
        "a: !!str 1\nb: ! x\nc: !!set {x, y}\nd: !!binary |\n  aGk=\n",
        "a: &é {x: 1}\nb:\n  <<: *é\n  <<: [*é, {y: 2}]\n  x: 3\n",
        "1: a\n'1': b\n1.0: c\n",
        "a: ${B:http://c?d=e#f}\nb: {{ template }}\n",
        "a: \"\\ud83d\\ude00\\\n  x\"\n",
        "? [a, b]\n: >-\n x\n\n y\n",
    ] {
        assert_eq!(check_yaml(content), Ok(()), "{content:?}");
    }
}

#[test]
fn invalid_yaml_is_rejected_with_position_and_reason() {
    for (content, line, column, reason) in [
        ("a:\t1\n", 1, 3, "a tab"),
        ("a:\n\t# comment\n  b: 1\n", 2, 1, "a tab"),
        ("a: 1\n\t\nb: 2\n", 2, 1, "a tab"),
        ("a: 'x'\t\n", 1, 7, "a tab"),
        ("a: [1,\t2]\n", 1, 7, "a tab"),
        ("a: !Secret1\nb: 2\n", 1, 4, "quote a value that starts with !"),
        ("a: !!java.io.File x\n", 1, 4, "unknown tag"),
        ("a: !!int x\n", 1, 4, "type of its tag"),
        ("a: *\n", 1, 4, "starts with *"),
        ("a: &b.c 1\n", 1, 4, "invalid anchor name"),
        ("a: &b 1\n---\nc: *b\n", 3, 4, "undefined alias"),
        ("a: @b@\n", 1, 4, "starts with @"),
        ("a: \"C:\\dir\"\n", 1, 7, "escape"),
        ("a: \"\\/\"\n", 1, 5, "escape"),
        ("a: 'x\n", 1, 4, "not closed"),
        ("a: [http://b?c]\n", 1, 13, "expected , or ]"),
        ("a: 1\nb:2\n", 2, 1, "a colon and a space"),
        ("a: \x07\n", 1, 4, "U+0007"),
        ("on: 1\nyes: 2\n", 2, 1, "duplicate key \"yes\""),
        ("8: 1\n010: 2\n", 2, 1, "duplicate key"),
        ("a: 1\n\"\\x61\": 2\n", 2, 1, "duplicate key"),
        ("<<: 1\n", 1, 1, "after <<"),
        ("a: <<\n", 1, 4, "only allowed as a key"),
    ] {
        let problem = check_yaml(content).expect_err(content);
        assert_eq!((problem.line, problem.column), (line, column), "{content:?}: {problem}");
        assert!(problem.reason.contains(reason), "{content:?}: {problem}");
    }
}

#[test]
fn yaml_aliases_count_towards_limits_without_being_expanded() {
    let many = format!("a: &a [{}]\nb: [{}]", "1,".repeat(999), "*a,".repeat(10_000));
    assert_eq!(check_yaml(&many), Ok(()));
    let level = |it: usize| format!("k{}: &a{0} [*a{it}, *a{it}]\n", it + 1);
    let doubling = format!("k0: &a0 x\n{}", (0..99).map(level).collect::<String>());
    assert!(check_yaml(&doubling).unwrap_err().reason.contains("aliases repeat"));
    assert!(check_yaml("a: &a [*a]").unwrap_err().reason.contains("contains it"));
}

#[test]
fn excessive_yaml_nesting_is_rejected_without_overflowing_a_small_stack() {
    let nested = |depth: usize| format!("{}a{}", "[".repeat(depth), "]".repeat(depth));
    let test = move || {
        assert_eq!(check_yaml(&nested(DEPTH_MAX)), Ok(()));
        let levels = ["[", "{a: ", "[a: ", "- ", "? "].map(|level| level.repeat(100_000));
        for content in levels.into_iter().chain([nested(DEPTH_MAX + 1)]) {
            assert!(check_yaml(&content).unwrap_err().reason.contains("nested"), "{content:.9}");
        }
    };
    std::thread::Builder::new().stack_size(512 << 10).spawn(test).unwrap().join().unwrap();
}

proptest! {
    #[test]
    fn arbitrary_input_never_panics(content in r#"[-?:,\[\]{}#&*!|>'"%\\ \t\r\n.<0aé\x{2028}]{0,24}"#) {
        let _ = check_yaml(&content);
    }
}
