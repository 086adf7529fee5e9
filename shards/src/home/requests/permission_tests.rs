//! Tests the permission that each request type requires.

use super::config_batch_listen::retain_authorized_configs;
use super::permission;
use crate::auth::request::for_watch_pattern;
use crate::auth::resource::{Action, Resource, ResourceKind};
use nacre_proto::request::Kind as Type;
use nacre_proto::request::Request;

fn required_permission(kind: Type, body: &str) -> Option<(Action, String)> {
    let request = Request::parse(kind, body.as_bytes()).unwrap().unwrap();
    permission(&request).map(|(action, resource)| (action, describe(resource)))
}

fn describe(resource: Resource<'_>) -> String {
    match resource {
        Resource::Item { namespace, group, kind, name } => {
            format!("{namespace}:{group}:{kind:?}/{name}")
        }
        Resource::Named(name) => name.to_owned(),
    }
}

const NAMING: &str = r#"{"namespace":"n","groupName":"g","serviceName":"s","type":"t"}"#;
const CONFIG: &str = r#"{"tenant":"n","group":"g","dataId":"d"}"#;
const WATCH: &str = r#"{"groupKeyPattern":"n>>g>>d*","namespace":"other","watchType":"WATCH"}"#;
const LISTEN: &str = r#"{"configListenContexts":[{"tenant":"n","group":"g","dataId":"d"},
    {"tenant":"m","group":"g","dataId":"e"}]}"#;

#[test]
fn every_request_type_has_the_expected_permission() {
    let read = |text: &str| Some((Action::Read, text.to_owned()));
    let write = |text: &str| Some((Action::Write, text.to_owned()));
    let mut rows = 0;
    for (kind, body, expected) in [
        (Type::HealthCheck, "{}", None),
        (Type::Instance, NAMING, write("n:g:Naming/s")),
        (Type::PersistentInstance, NAMING, write("n:g:Naming/s")),
        (Type::BatchInstance, NAMING, write("n:g:Naming/s")),
        (Type::ServiceQuery, NAMING, read("n:g:Naming/s")),
        (Type::SubscribeService, NAMING, read("n:g:Naming/s")),
        (Type::ServiceList, NAMING, read("n:g:Naming/")),
        (Type::NamingFuzzyWatch, WATCH, read("n:g:Naming/")),
        (Type::Lock, r#"{"lockInstance":{"key":"k"}}"#, write("public:DEFAULT_GROUP:Lock/k")),
        (Type::ConfigPublish, CONFIG, write("n:g:Config/d")),
        (Type::ConfigQuery, CONFIG, read("n:g:Config/d")),
        (Type::ConfigRemove, CONFIG, write("n:g:Config/d")),
        (Type::ConfigBatchListen, LISTEN, read("n:g:Config/d")),
        (Type::ConfigFuzzyWatch, WATCH, read("n:g:Config/")),
    ] {
        assert_eq!(required_permission(kind, body), expected, "{kind:?}");
        rows += 1;
    }
    assert_eq!(rows, Type::ALL.iter().filter(|kind| kind.has_handler()).count());
}

#[test]
fn fuzzy_watch_requires_permission_on_everything_its_pattern_may_match() {
    for (pattern, expected) in [
        ("n>>*>>*", "n::Naming/"),
        ("n>>g>>s", "n:g:Naming/s"),
        ("n>>g*>>s", "n::Naming/s"),
        ("n", "n::Naming/"),
        ("", "::Naming/"),
    ] {
        assert_eq!(
            describe(for_watch_pattern(pattern, ResourceKind::Naming)),
            expected,
            "{pattern}"
        );
    }
}

#[test]
fn batch_listen_drops_unauthorized_configs() {
    let mut request = Request::parse(Type::ConfigBatchListen, LISTEN.as_bytes()).unwrap().unwrap();
    let in_namespace = |expected: &'static str| {
        move |resource: &Resource<'_>| {
            let Resource::Item { namespace, .. } = resource else { return false };
            *namespace == expected
        }
    };
    assert!(retain_authorized_configs(&mut request, in_namespace("m")));
    let Request::ConfigBatchListen(listen) = &request else {
        panic!("the request type must not change")
    };
    let left = listen.contexts.as_ref().unwrap();
    assert_eq!((left.len(), left[0].data_id.as_deref()), (1, Some("e")));
    assert!(!retain_authorized_configs(&mut request, in_namespace("n")), "no context is left");
    let empty = br#"{"configListenContexts":[]}"#;
    let mut request = Request::parse(Type::ConfigBatchListen, empty).unwrap().unwrap();
    assert!(retain_authorized_configs(&mut request, |_| false), "an empty listen is not refused");
}
