use super::*;
use nacre_shards::auth::ResourceKind;

fn test_settings() -> Arc<ExtAuthzSettings> {
    Arc::new(ExtAuthzSettings {
        address: PolicyAddress::Unix("/nowhere/policy.sock".into()),
        namespaces: vec!["shop".to_owned(), "public".to_owned()],
        timeout: Duration::from_millis(50),
        fail_open: false,
        cache_ttl: Duration::ZERO,
    })
}

fn service_resource<'a>(namespace: &'a str, name: &'a str) -> Resource<'a> {
    Resource::Item { namespace, group: "G", kind: ResourceKind::Naming, name }
}

#[test]
fn namespaces_are_trimmed_and_default_to_public() {
    let rules = test_settings();
    for (namespace, applies) in [
        ("shop", true),
        (" shop ", true),
        ("public", true),
        ("", true),
        ("  ", true),
        ("Shop", false),
        ("shops", false),
    ] {
        assert_eq!(rules.applies_to(&service_resource(namespace, "s")), applies, "{namespace:?}");
    }
    assert!(!rules.applies_to(&Resource::Named("console/users")));
}

#[test]
fn resource_names_are_escaped_in_the_check_path() {
    let principal = Rc::new(Principal { name: "dev".into(), roles: "a,b".into() });
    let check = AuthzCheck::new(&principal, Action::Write, &service_resource("", "a/b c")).unwrap();
    let from = IpAddr::from([192, 0, 2, 1]);
    let attributes = check.to_request(from, Protocol::Http).attributes.unwrap();
    let http = attributes.request.unwrap().http.unwrap();
    assert_eq!((&*http.method, &*http.path), ("PUT", "/naming/public/G/a%2Fb%20c"));
    assert_eq!(attributes.context_extensions["name"], "a/b c");
    assert_eq!(attributes.context_extensions["roles"], "a,b");
    let namespace_check = AuthzCheck::for_namespace(&principal, Action::Read, "shop")
        .to_request(from, Protocol::Grpc);
    assert_eq!(
        namespace_check.attributes.unwrap().request.unwrap().http.unwrap().path,
        "/*/shop/*/*"
    );
}

#[test]
fn namespaces_that_await_an_external_authorization_check_are_denied() {
    let unknown = NamespaceAccess { settings: Some(test_settings()), ..NamespaceAccess::default() };
    assert!(!unknown.may_read_in("shop") && unknown.may_read_in("free"));
    let allowed = Box::new([[true, false], [false, false]]);
    let some = NamespaceAccess { settings: Some(test_settings()), tables: None, allowed };
    assert!(some.may_read_in("shop") && !some.may_read_in("public"));
    assert!(!some.allows(Action::Write, &service_resource("shop", "s")));
    assert!(
        NamespaceAccess::default().allows(Action::Write, &service_resource("shop", "s")),
        "no policy service is configured"
    );
}

#[test]
fn external_authz_denies_on_failure_and_limits_concurrent_checks() {
    let ended = nacre_runtime::executor::run(async {
        let service = ExtAuthz::new(test_settings(), Arc::default());
        let principal = Rc::default();
        let from = IpAddr::from([127, 0, 0, 1]);
        let check =
            AuthzCheck::new(&principal, Action::Read, &service_resource("shop", "s")).unwrap();
        assert_eq!(
            service.check(&check, from, Protocol::Grpc).await,
            Err(Denial::PolicyUnavailable)
        );
        let all = vec![Some(check.clone()), None];
        let some = service.check_all(&all, from, Protocol::Grpc).await;
        assert_eq!(
            some,
            Err(Denial::PolicyUnavailable),
            "one unanswered check fails the whole request"
        );
        let none = service.check_all(&[None, None], from, Protocol::Grpc).await;
        assert_eq!(none.as_deref(), Ok(&[true, true][..]));
        let permit = service.acquire_permit(POLICY_CHECKS_MAX).unwrap();
        assert_eq!(service.check(&check, from, Protocol::Grpc).await, Err(Denial::PolicyBusy));
        drop(permit);
        assert_eq!(
            service.check(&check, from, Protocol::Grpc).await,
            Err(Denial::PolicyUnavailable)
        );
        let counts = service.counts();
        assert_eq!((counts.unavailable, counts.busy), (3, 1));
    });
    ended.unwrap();
}
