use super::*;
use nacre_shards::auth::Kind;

fn rules() -> Arc<ExtAuthzSettings> {
    Arc::new(ExtAuthzSettings {
        address: Address::Unix("/nowhere/policy.sock".into()),
        namespaces: vec!["shop".to_owned(), "public".to_owned()],
        timeout: Duration::from_millis(50),
        fail_open: false,
        cache_ttl: Duration::ZERO,
    })
}

fn item<'a>(namespace: &'a str, name: &'a str) -> Resource<'a> {
    Resource::Item { namespace, group: "G", kind: Kind::Naming, name }
}

#[test]
fn namespaces_are_trimmed_and_default_to_public() {
    let rules = rules();
    for (namespace, is_meant) in [
        ("shop", true),
        (" shop ", true),
        ("public", true),
        ("", true),
        ("  ", true),
        ("Shop", false),
        ("shops", false),
    ] {
        assert_eq!(rules.applies_to(&item(namespace, "s")), is_meant, "{namespace:?}");
    }
    assert!(!rules.applies_to(&Resource::Named("console/users")));
}

#[test]
fn names_are_escaped_in_the_path() {
    let who = Rc::new(Principal { name: "dev".into(), roles: "a,b".into() });
    let question = AuthzCheck::new(&who, Action::Write, &item("", "a/b c")).unwrap();
    let from = IpAddr::from([192, 0, 2, 1]);
    let attributes = question.message(from, Protocol::Http).attributes.unwrap();
    let http = attributes.request.unwrap().http.unwrap();
    assert_eq!((&*http.method, &*http.path), ("PUT", "/naming/public/G/a%2Fb%20c"));
    assert_eq!(attributes.context_extensions["name"], "a/b c");
    assert_eq!(attributes.context_extensions["roles"], "a,b");
    let whole = AuthzCheck::for_namespace(&who, Action::Read, "shop").message(from, Protocol::Grpc);
    assert_eq!(whole.attributes.unwrap().request.unwrap().http.unwrap().path, "/*/shop/*/*");
}

#[test]
fn unchecked_namespaces_are_denied() {
    let unknown = NamespaceAccess { rules: Some(rules()), allowed: Box::default() };
    assert!(!unknown.reads_in("shop") && unknown.reads_in("free"));
    let allowed = Box::new([[true, false], [false, false]]);
    let some = NamespaceAccess { rules: Some(rules()), allowed };
    assert!(some.reads_in("shop") && !some.reads_in("public"));
    assert!(!some.allows(Action::Write, &item("shop", "s")));
    assert!(
        NamespaceAccess::default().allows(Action::Write, &item("shop", "s")),
        "there is no service"
    );
}

#[test]
fn fails_closed_and_limits_checks_in_flight() {
    let ended = nacre_runtime::executor::run(async {
        let service = ExtAuthz::new(rules());
        let who = Rc::default();
        let from = IpAddr::from([127, 0, 0, 1]);
        let question = AuthzCheck::new(&who, Action::Read, &item("shop", "s")).unwrap();
        assert_eq!(service.check(&question, from, Protocol::Grpc).await, Err(Denial::NoPolicy));
        let all = vec![Some(question.clone()), None];
        let some = service.check_all(&all, from, Protocol::Grpc).await;
        assert_eq!(some, Err(Denial::NoPolicy), "a part of an answer would look like all of it");
        let none = service.check_all(&[None, None], from, Protocol::Grpc).await;
        assert_eq!(none.as_deref(), Ok(&[true, true][..]));
        let room = service.reserve(POLICY_CHECKS_MAX).unwrap();
        assert_eq!(service.check(&question, from, Protocol::Grpc).await, Err(Denial::PolicyBusy));
        drop(room);
        assert_eq!(service.check(&question, from, Protocol::Grpc).await, Err(Denial::NoPolicy));
        let counts = service.counts();
        assert_eq!((counts.unavailable, counts.busy), (3, 1));
    });
    ended.unwrap();
}
