use super::*;
use proptest::prelude::*;

fn config_resource<'a>(namespace: &'a str, group: &'a str, name: &'a str) -> Resource<'a> {
    Resource::Item { namespace, group, kind: ResourceKind::Config, name }
}

fn naming_resource<'a>(namespace: &'a str, group: &'a str, name: &'a str) -> Resource<'a> {
    Resource::Item { namespace, group, kind: ResourceKind::Naming, name }
}

fn covers(stored: &str, resource: Resource<'_>) -> bool {
    ResourcePattern::new(stored).covers(&resource)
}

#[test]
fn typical_patterns_cover_the_expected_resources() {
    for (stored, resource, expected) in [
        ("public:*:*", config_resource("", "G", "a"), true),
        ("public:*:*", config_resource("public", "G", "a"), true),
        ("public:*:*", config_resource("dev", "G", "a"), false),
        ("public:*:*", naming_resource("public", "G", "s"), true),
        (":*:*", config_resource("public", "G", "a"), true),
        (":*:*", config_resource("dev", "G", "a"), false),
        ("dev:G:config/app.yaml", config_resource("dev", "G", "app.yaml"), true),
        ("dev:G:config/app.yaml", config_resource("dev", "G", "appxyaml"), false),
        ("dev:G:config/app.yaml", naming_resource("dev", "G", "app.yaml"), false),
        ("dev:G:config/app*", config_resource("dev", "G", "app-1"), true),
        ("dev:G:config/app*", config_resource("dev", "H", "app-1"), false),
        ("dev:G:config/*.yaml", config_resource("dev", "G", "a.b.yaml"), true),
        ("dev:G:config/*.yaml", config_resource("dev", "G", "a.yaml.bak"), false),
        ("dev:G:*", naming_resource("dev", "G", "s"), true),
        ("dev:*:naming/*", config_resource("dev", "G", "s"), false),
        ("*", config_resource("any", "G", "s"), true),
        ("*:*:*", naming_resource("any", "G", "s"), true),
        ("dev:*", config_resource("dev", "G", "s"), true),
        ("dev:*", config_resource("dev2", "G", "s"), false),
        ("dev*", config_resource("dev2", "G", "s"), true),
        ("*:config/*", config_resource("dev", "G", "s"), true),
        ("", config_resource("dev", "G", "s"), false),
        ("dev:G:config/com.a:b", config_resource("dev", "G", "com.a:b"), true),
    ] {
        assert_eq!(covers(stored, resource), expected, "{stored} of {resource:?}");
    }
}

#[test]
fn listing_a_whole_group_or_namespace_needs_a_wildcard_permission() {
    assert!(covers("ns:*:*", config_resource("ns", "", "")));
    assert!(!covers("ns:G:config/*", config_resource("ns", "", "")));
    assert!(covers("ns:G:config/*", config_resource("ns", "G", "")));
    assert!(!covers("ns:G:config/a*", config_resource("ns", "G", " ")));
}

#[test]
fn permission_patterns_match_the_namespaces_that_they_name() {
    for (stored, namespace, expected) in [
        ("dev:*:*", "dev", true),
        ("dev:G:config/a", "dev", true),
        ("dev:*:*", "dev2", false),
        ("dev*:*:*", "dev2", true),
        (":*:*", "public", true),
        ("public:*:*", "", true),
        ("*", "dev", true),
        ("dev:*", "dev", true),
        ("dev:*", "dev2", false),
        ("dev*", "dev2", true),
        ("*:config/*", "dev", true),
        ("console/*", "dev", false),
        ("/v1/cs/ops", "dev", false),
        ("", "dev", false),
    ] {
        assert_eq!(
            ResourcePattern::new(stored).may_cover_namespace(namespace),
            expected,
            "{stored} {namespace}"
        );
    }
}

#[test]
fn colons_and_stars_in_names_do_not_bypass_permissions() {
    assert!(!covers("dev:*:*", config_resource("dev:x", "G", "a")), "a namespace with a colon");
    assert!(!covers("dev:*", config_resource("dev:x", "G", "a")));
    assert!(!covers("dev:A:*", config_resource("dev", "A:config/x", "a")), "a group with a colon");
    assert!(
        !covers("dev:*:config/a*", naming_resource("dev", "G", "q:config/ab")),
        "another module"
    );
    assert!(!covers("dev:G:config/a", config_resource("*", "*", "*")));
    assert!(!covers("dev:G:config/a", config_resource("dev", "*", "a")));
    assert!(covers("*", config_resource("dev:x", "G:h", "a:b")));
}

#[test]
fn named_resources_are_matched_verbatim() {
    assert!(covers("/v1/cs/ops", Resource::Named("/v1/cs/ops")));
    assert!(covers("/v1/*", Resource::Named("/v1/cs/ops")));
    assert!(covers("*", Resource::Named("grpc/lock")));
    assert!(!covers("*:*:*", Resource::Named("grpc/lock")));
    assert!(Resource::Named("console/users").is_admin_only());
    assert!(!config_resource("console", "G", "a").is_admin_only());
}

#[test]
fn resource_pattern_round_trips_through_its_stored_text() {
    for stored in ["", ":*:*", "dev:G:config/a", "*", "::", ":"] {
        assert_eq!(ResourcePattern::new(stored).stored_text(), stored);
    }
}

fn reference_glob(pattern: &[u8], text: &[u8]) -> bool {
    match (pattern, text) {
        ([], []) => true,
        ([b'*', rest @ ..], _) => {
            reference_glob(rest, text) || (!text.is_empty() && reference_glob(pattern, &text[1..]))
        }
        ([wanted, rest @ ..], [byte, others @ ..]) if wanted == byte => {
            reference_glob(rest, others)
        }
        _ => false,
    }
}

proptest! {
    #[test]
    fn glob_agrees_with_a_recursive_reference_implementation(pattern in "[ab*]{0,8}", first in "[ab]{0,6}", second in "[ab]{0,6}") {
        let whole = format!("{first}{second}");
        let found = glob_matches(pattern.as_bytes(), &Segments::new(&[&first, &second]));
        prop_assert_eq!(found, reference_glob(pattern.as_bytes(), whole.as_bytes()));
    }

    #[test]
    fn permissions_do_not_cross_namespaces(
        mine in "[a-c]{1,2}",
        theirs in "[a-c:/]{1,4}",
        rest in "[a-c:*/]{0,8}",
        group in "[a-c:/*]{0,4}",
        name in "[a-c:/*]{0,6}",
        is_config: bool,
    ) {
        prop_assume!(mine != theirs);
        let kind = if is_config { ResourceKind::Config } else { ResourceKind::Naming };
        let resource = Resource::Item { namespace: &theirs, group: &group, kind, name: &name };
        let stored = format!("{mine}:{rest}");
        prop_assert!(!ResourcePattern::new(&stored).covers(&resource), "{} of {:?}", stored, resource);
    }

    #[test]
    fn pattern_that_covers_a_resource_also_matches_its_namespace(
        stored in "[a-b:*]{0,8}",
        namespace in "[a-b]{1,2}",
        group in "[a-b]{1,2}",
        name in "[a-b]{1,2}",
    ) {
        let pattern = ResourcePattern::new(&stored);
        if pattern.covers(&config_resource(&namespace, &group, &name)) {
            prop_assert!(pattern.may_cover_namespace(&namespace), "{} {}", stored, namespace);
        }
    }

    #[test]
    fn arbitrary_patterns_never_panic(stored in ".{0,40}", a in ".{0,20}", b in ".{0,20}", c in ".{0,20}") {
        let _ = ResourcePattern::new(&stored).covers(&config_resource(&a, &b, &c));
        let _ = ResourcePattern::new(&stored).covers(&Resource::Named(&a));
    }
}

#[test]
fn pattern_may_cover_only_the_kinds_that_it_can_match() {
    for (pattern, expected) in [
        ("*", [true, true]),
        (":*", [true, true]),
        ("dev:G:*.yml", [true, true]),
        ("dev:G:config/a", [true, false]),
        ("dev:*:n*", [false, true]),
        ("dev:G:pay.yml", [false, false]),
        ("dev:G:configs/*", [false, false]),
        ("dev::*", [false, false]),
        ("dev:G", [false, false]),
        ("console/*", [false, false]),
    ] {
        let covers = |kind| ResourcePattern::new(pattern).may_cover_kind(kind);
        assert_eq!([ResourceKind::Config, ResourceKind::Naming].map(covers), expected, "{pattern}");
    }
}
