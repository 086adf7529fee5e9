use super::*;
use nacre_shards::auth::Kind;

fn rules() -> Arc<Rules> {
    Arc::new(Rules {
        address: Address::Unix("/nowhere/policy.sock".into()),
        namespaces: vec!["shop".to_owned(), "public".to_owned()],
        timeout: Duration::from_millis(50),
        allows_without_answer: false,
        remembered: Duration::ZERO,
    })
}

fn item<'a>(namespace: &'a str, name: &'a str) -> Resource<'a> {
    Resource::Item { namespace, group: "G", kind: Kind::Naming, name }
}

#[test]
fn a_namespace_is_the_same_however_it_is_written() {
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
        assert_eq!(rules.concern(&item(namespace, "s")), is_meant, "{namespace:?}");
    }
    assert!(!rules.concern(&Resource::Named("console/users")));
}

#[test]
fn names_are_not_mistaken_for_paths() {
    let who = Rc::new(Asker { name: "dev".into(), roles: "a,b".into() });
    let question = Question::new(&who, Action::Write, &item("", "a/b c")).unwrap();
    let from = IpAddr::from([192, 0, 2, 1]);
    let attributes = question.message(from, Via::Http).attributes.unwrap();
    let http = attributes.request.unwrap().http.unwrap();
    assert_eq!((&*http.method, &*http.path), ("PUT", "/naming/public/G/a%2Fb%20c"));
    assert_eq!(attributes.context_extensions["name"], "a/b c");
    assert_eq!(attributes.context_extensions["roles"], "a,b");
    let whole = Question::whole(&who, Action::Read, "shop").message(from, Via::Grpc);
    assert_eq!(whole.attributes.unwrap().request.unwrap().http.unwrap().path, "/*/shop/*/*");
}

#[test]
fn what_was_not_asked_is_closed() {
    let unknown = Reach { rules: Some(rules()), allowed: Box::default() };
    assert!(!unknown.reads_in("shop") && unknown.reads_in("free"));
    let allowed = Box::new([[true, false], [false, false]]);
    let some = Reach { rules: Some(rules()), allowed };
    assert!(some.reads_in("shop") && !some.reads_in("public"));
    assert!(!some.allows(Action::Write, &item("shop", "s")));
    assert!(Reach::default().allows(Action::Write, &item("shop", "s")), "there is no service");
}

#[test]
fn silence_is_a_refusal_and_questions_are_limited() {
    let ended = nacre_runtime::executor::run(async {
        let service = ExtAuthz::new(rules());
        let who = Rc::default();
        let from = IpAddr::from([127, 0, 0, 1]);
        let question = Question::new(&who, Action::Read, &item("shop", "s")).unwrap();
        assert_eq!(service.ask(&question, from, Via::Grpc).await, Err(Denial::NoPolicy));
        let all = vec![Some(question.clone()), None];
        let some = service.ask_all(&all, from, Via::Grpc).await;
        assert_eq!(some, Err(Denial::NoPolicy), "a part of an answer would look like all of it");
        let none = service.ask_all(&[None, None], from, Via::Grpc).await;
        assert_eq!(none.as_deref(), Ok(&[true, true][..]));
        let room = service.room(POLICY_QUESTIONS_MAX).unwrap();
        assert_eq!(service.ask(&question, from, Via::Grpc).await, Err(Denial::PolicyBusy));
        drop(room);
        assert_eq!(service.ask(&question, from, Via::Grpc).await, Err(Denial::NoPolicy));
        let counts = service.counts();
        assert_eq!((counts.silent, counts.busy), (3, 1));
    });
    ended.unwrap();
}
