use super::*;
use crate::oidc::Oidc;
use crate::throttle::Throttle;
use crate::{ext_authz, oidc, worker};
use futures_lite::future::{block_on, poll_once};
use nacre_proto::request::Kind;
use nacre_shards::auth::identities::{Rights, Secret};
use nacre_shards::durable::command::Command;
use nacre_shards::durable::identity::change::Change;
use nacre_shards::durable::state;

const NOW: Now = Now { tick_ms: 5, unix_ms: 1_000_000 };
const CONFIG: &str = r#"{"tenant":"dev","group":"G","dataId":"d"}"#;
const LISTEN: &str = r#"{"configListenContexts":[{"tenant":"dev","group":"G","dataId":"d"},
    {"tenant":"prod","group":"G","dataId":"e"}]}"#;

struct Fixture {
    authenticator: Authenticator,
    state: state::State,
    _inbox: worker::Inbox,
}

/// Authentication is on for clients and the admin API; the replicated key signs.
fn town() -> Fixture {
    town_of(None)
}

fn town_of(oidc: Option<Arc<Oidc>>) -> Fixture {
    let tables: Arc<Tables> = Arc::default();
    let mut state = state::State::new(tables.clone());
    let hash = Secret("$2a$10$EuWPZHzz32dJN7jexM34MOeYirDdFAZm2kuWj7VEOJhhZkDrxfvUu");
    let dev = |rights| Change::AddPermission { role: "dev", resource: "dev:*:*", rights };
    for change in [
        Change::OfferKey { key: &[7; 64] },
        Change::FirstAdministrator { hash },
        Change::CreateUser { name: "bob", hash },
        Change::AddRole { role: "dev", user: "bob" },
        dev(Rights::Read),
    ] {
        state.apply(1, &Command::Identity(change).encode(), &mut Vec::new());
    }
    state.settle();
    tables.set_ready();
    let policy = Policy { clients: true, admin: true, token_ttl_s: 60, oidc, ..Policy::default() };
    let (counter, inbox) = worker::pair();
    let core_waker = Arc::new(CoreWaker::new(nacre_runtime::engine::event_fd().unwrap()));
    let authenticator =
        Authenticator::new(Arc::new(policy), tables, counter, core_waker, Epoch::now());
    Fixture { authenticator, state, _inbox: inbox }
}

impl Fixture {
    fn change(&mut self, change: Change<'_>) {
        self.state.apply(1, &Command::Identity(change).encode(), &mut Vec::new());
        self.state.settle();
    }

    fn token(&self, user: &str) -> String {
        let signer =
            Signer::new(&self.authenticator.identities().now().signing_key().unwrap().0).unwrap();
        signer.issue(&self.authenticator.identities().now().subject(user), 1_060)
    }

    fn judge(&self, headers: &[(&str, &str)], kind: Kind, body: &str) -> Result<(), Undecided> {
        let mut request = Request::parse(kind, body.as_bytes()).unwrap().unwrap();
        self.authenticator.judge(headers.iter().copied(), &mut request, NOW, None).map(drop)
    }

    fn query(&self, token: &str) -> Result<(), Undecided> {
        self.judge(&[("accessToken", token)], Kind::ConfigQuery, CONFIG)
    }
}

/// Before the log is replayed, users and keys are missing: credentials must not be reported as
/// wrong.
#[test]
fn who_comes_while_the_node_starts_is_told_to_come_again() {
    let policy = Arc::new(Policy { clients: true, ..Policy::default() });
    let core_waker = Arc::new(CoreWaker::new(nacre_runtime::engine::event_fd().unwrap()));
    let (counter, _inbox) = worker::pair();
    let authenticator =
        Authenticator::new(policy, Arc::default(), counter, core_waker, Epoch::now());
    for (name, value) in [("accessToken", "a.b.c"), ("username", "bob")] {
        let mut credentials = Credentials::default();
        credentials.add(name, value);
        credentials.add("password", "x");
        let login = authenticator.login(&credentials, IpAddr::from([127, 0, 0, 1]));
        let denial = block_on(login).unwrap_err();
        assert_eq!((denial, denial.status()), (Denial::Starting, 503));
    }
}

/// Every request type, without credentials and as users with: permissions in another namespace,
/// read only, read and write, all permissions.
#[test]
fn the_matrix_of_requests() {
    let mut town = town();
    town.change(Change::CreateUser { name: "eve", hash: Secret("x") });
    town.change(Change::AddRole { role: "other", user: "eve" });
    town.change(Change::AddPermission {
        role: "other",
        resource: "prod:*:*",
        rights: Rights::Both,
    });
    town.change(Change::CreateUser { name: "amy", hash: Secret("x") });
    town.change(Change::AddRole { role: "full", user: "amy" });
    town.change(Change::AddPermission { role: "full", resource: "dev:*:*", rights: Rights::Both });
    let resource = "public:*:lock/k";
    town.change(Change::AddPermission { role: "full", resource, rights: Rights::Both });
    let naming = r#"{"namespace":"dev","groupName":"G","serviceName":"s"}"#;
    let watch = r#"{"groupKeyPattern":"dev>>*>>*"}"#;
    let listen = r#"{"configListenContexts":[{"tenant":"dev","group":"G","dataId":"d"}]}"#;
    let mut rows = 0;
    for (kind, body, writes) in [
        (Kind::Instance, naming, true),
        (Kind::PersistentInstance, naming, true),
        (Kind::BatchInstance, naming, true),
        (Kind::ServiceQuery, naming, false),
        (Kind::SubscribeService, naming, false),
        (Kind::ServiceList, naming, false),
        (Kind::NamingFuzzyWatch, watch, false),
        (Kind::Lock, r#"{"lockInstance":{"key":"k"}}"#, true),
        (Kind::ConfigPublish, CONFIG, true),
        (Kind::ConfigQuery, CONFIG, false),
        (Kind::ConfigRemove, CONFIG, true),
        (Kind::ConfigBatchListen, listen, false),
        (Kind::ConfigFuzzyWatch, watch, false),
    ] {
        rows += 1;
        let as_user = |user| town.judge(&[("accessToken", &town.token(user))], kind, body);
        let forbidden = Err(Undecided::Denied(Denial::Forbidden));
        assert_eq!(
            town.judge(&[], kind, body),
            Err(Undecided::Denied(Denial::Unknown)),
            "{kind:?}"
        );
        assert_eq!(as_user("eve"), forbidden, "{kind:?}");
        assert_eq!(as_user("deleted"), forbidden, "{kind:?}");
        assert_eq!(as_user("bob"), if writes { forbidden } else { Ok(()) }, "{kind:?}");
        assert_eq!(as_user("amy"), Ok(()), "{kind:?}");
        assert_eq!(as_user("nacos"), Ok(()), "{kind:?}");
    }
    assert_eq!(rows + 1, Kind::ALL.iter().filter(|kind| kind.has_request()).count());
    assert_eq!(town.judge(&[], Kind::HealthCheck, "{}"), Ok(()), "the one that is free");
}

#[test]
fn no_header_but_a_token_or_a_password_opens() {
    let town = town();
    let token = town.token("bob");
    let bearer = format!("Bearer {token}");
    assert_eq!(town.judge(&[("Authorization", &bearer)], Kind::ConfigQuery, CONFIG), Ok(()));
    for header in [
        ("User-Agent", "Nacos-Server"),
        ("serverIdentity", "security"),
        ("identityKey", "identityValue"),
        ("username", "nacos"),
        ("accessToken", ""),
        ("X-Real-IP", "127.0.0.1"),
    ] {
        let denied = Err(Undecided::Denied(Denial::Unknown));
        assert_eq!(town.judge(&[header], Kind::ConfigQuery, CONFIG), denied, "{header:?}");
    }
    let password = [("username", "nacos"), ("password", "nacos")];
    assert_eq!(
        town.judge(&password, Kind::ConfigQuery, CONFIG),
        Err(Undecided::MustProve),
        "to be compared"
    );
}

#[test]
fn tokens_are_known_until_their_time_and_by_one_key() {
    let town = town();
    let token = town.token("bob");
    assert_eq!(town.query(&token), Ok(()));
    assert_eq!(town.query(&token), Ok(()), "from the cache");
    let late = Now { unix_ms: 1_061_000, ..NOW };
    let mut request = Request::parse(Kind::ConfigQuery, CONFIG.as_bytes()).unwrap().unwrap();
    let headers = [("accessToken", &*token)].into_iter();
    let expired = Err(Undecided::Denied(Denial::Expired));
    assert_eq!(
        town.authenticator.judge(headers, &mut request, late, None).map(drop),
        expired,
        "also a cached one"
    );
    let published =
        Signer::new(b"SecretKey012345678901234567890123456789012345678901234567890123456789");
    let forged = published.unwrap().issue(&"nacos".into(), 9_999_999_999);
    assert_eq!(town.query(&forged), Err(Undecided::Denied(Denial::Invalid)));
}

#[test]
fn users_of_a_provider_bring_their_roles() {
    let own = |local_users| {
        let rules = oidc::Rules { local_users, ..oidc::tests::rules() };
        town_of(Some(Arc::new(Oidc::new(rules))))
    };
    let ann = Subject { name: "OIDC_ann".into(), roles: ["dev".into()].into(), credential: None };
    for local_users in [true, false] {
        let town = own(local_users);
        let of_bob = town.query(&town.token("bob"));
        let denied = Err(Undecided::Denied(Denial::Unknown));
        assert_eq!(of_bob, if local_users { Ok(()) } else { denied });
        let all = town.authenticator.identities().now();
        let signer = Signer::new(&all.signing_key().unwrap().0).unwrap();
        assert_eq!(town.query(&signer.issue(&ann, 1_060)), Ok(()), "the role's rights");
        let other = Subject { roles: ["ops".into()].into(), ..ann.clone() };
        assert_eq!(
            town.query(&signer.issue(&other, 1_060)),
            Err(Undecided::Denied(Denial::Forbidden))
        );
        assert!(town.authenticator.is_elsewhere("OIDC_ann"));
        assert!(!town.authenticator.is_elsewhere("bob"));
    }
}

#[test]
fn rights_go_with_the_change_that_takes_them() {
    let mut town = town();
    let token = town.token("bob");
    assert_eq!(town.query(&token), Ok(()));
    town.change(Change::RemoveRole { role: "dev", user: "bob" });
    assert_eq!(town.query(&token), Err(Undecided::Denied(Denial::Forbidden)));
    town.change(Change::AddRole { role: "dev", user: "bob" });
    assert_eq!(town.query(&token), Ok(()));
    town.change(Change::DeleteUser { name: "bob" });
    assert_eq!(town.query(&token), Err(Undecided::Denied(Denial::Forbidden)));
    town.change(Change::CreateUser { name: "bob", hash: Secret("another") });
    town.change(Change::AddRole { role: "dev", user: "bob" });
    assert_eq!(town.query(&token), Err(Undecided::Denied(Denial::Revoked)));
}

/// The permissions of a token are cached: each kind of change must invalidate them.
#[test]
fn a_known_token_follows_every_change_of_rights() {
    let mut town = town();
    town.change(Change::CreateUser { name: "eve", hash: Secret("x") });
    let (bob, eve) = (town.token("bob"), town.token("eve"));
    let may = |town: &Fixture, token: &str| {
        let as_token = [("accessToken", token)];
        [Kind::ConfigQuery, Kind::ConfigPublish]
            .map(|kind| town.judge(&as_token, kind, CONFIG).is_ok())
    };
    let row = |rights| Change::AddPermission { role: "dev", resource: "dev:*:*", rights };
    let gone = |rights| Change::RemovePermission { role: "dev", resource: "dev:*:*", rights };
    let other = Change::AddPermission { role: "other", resource: "dev:*:*", rights: Rights::Both };
    assert_eq!((may(&town, &bob), may(&town, &eve)), ([true, false], [false, false]));
    for (change, bob_may, eve_may) in [
        (row(Rights::Write), [true, true], [false, false]),
        (gone(Rights::Read), [false, true], [false, false]),
        (Change::AddRole { role: "dev", user: "eve" }, [false, true], [false, true]),
        (gone(Rights::Write), [false, false], [false, false]),
        (Change::AddRole { role: "other", user: "eve" }, [false, false], [false, false]),
        (other, [false, false], [true, true]),
        (Change::RemoveRole { role: "other", user: "eve" }, [false, false], [false, false]),
        (row(Rights::Both), [true, true], [true, true]),
        (Change::DeleteUser { name: "bob" }, [false, false], [true, true]),
        (Change::CreateUser { name: "bob", hash: Secret("x") }, [false, false], [true, true]),
    ] {
        let what = format!("{change:?}");
        town.change(change);
        assert_eq!((may(&town, &bob), may(&town, &eve)), (bob_may, eve_may), "after {what}");
        assert_eq!((may(&town, &bob), may(&town, &eve)), (bob_may, eve_may), "once more, {what}");
    }
}

#[test]
fn a_listen_keeps_its_own_namespace_only() {
    let town = town();
    let mut request = Request::parse(Kind::ConfigBatchListen, LISTEN.as_bytes()).unwrap().unwrap();
    let token = town.token("bob");
    let headers = [("accessToken", &*token)].into_iter();
    assert!(town.authenticator.judge(headers, &mut request, NOW, None).is_ok());
    let Request::ConfigBatchListen(listen) = request else { panic!("it stays a listen") };
    let left: Vec<_> = listen.contexts.iter().flatten().map(|c| c.tenant.as_deref()).collect();
    assert_eq!(left, [Some("dev")]);
}

#[test]
fn an_open_door_looks_at_nothing() {
    let town = town();
    let (counter, _inbox) = worker::pair();
    let core_waker = Arc::new(CoreWaker::new(nacre_runtime::engine::event_fd().unwrap()));
    let policy = Arc::new(Policy::default());
    let open = Authenticator::new(
        policy,
        town.authenticator.0.tables.clone(),
        counter,
        core_waker,
        Epoch::now(),
    );
    let mut request = Request::parse(Kind::ConfigPublish, CONFIG.as_bytes()).unwrap().unwrap();
    let headers = [("accessToken", "forged")].into_iter();
    assert_eq!(open.judge(headers, &mut request, NOW, None), Ok(None));
}

/// The request waits for the policy service; then each config is decided separately.
#[test]
fn a_policy_service_is_asked_about_its_namespaces() {
    let town = town();
    let (counter, _inbox) = worker::pair();
    let core_waker = Arc::new(CoreWaker::new(nacre_runtime::engine::event_fd().unwrap()));
    let rules = ext_authz::Rules {
        address: ext_authz::Address::Unix("/nowhere/policy.sock".into()),
        namespaces: vec!["dev".to_owned()],
        timeout: std::time::Duration::from_secs(1),
        allows_without_answer: false,
        remembered: std::time::Duration::ZERO,
    };
    let policy = Arc::new(Policy { ext_authz: Some(Arc::new(rules)), ..Policy::default() });
    let tables = town.authenticator.0.tables.clone();
    let asking = Authenticator::new(policy, tables, counter, core_waker, Epoch::now());
    let listen = || Request::parse(Kind::ConfigBatchListen, LISTEN.as_bytes()).unwrap().unwrap();
    let judge = |request: &mut Request<'_>, said: Option<&[bool]>| {
        asking.judge(std::iter::empty(), request, NOW, said).map(drop)
    };
    let Err(Undecided::MustConsult(questions)) = judge(&mut listen(), None) else {
        panic!("it has to be asked")
    };
    let asked: Vec<_> = questions.iter().map(Option::is_some).collect();
    assert_eq!(asked.iter().filter(|asked| **asked).count(), 1, "the others are elsewhere");
    let none: Vec<bool> = asked.iter().map(|asked| !asked).collect();
    let mut request = listen();
    assert_eq!(judge(&mut request, Some(&none[..])), Ok(()));
    let Request::ConfigBatchListen(listen) = request else { panic!("it stays a listen") };
    let left: Vec<_> = listen.contexts.iter().flatten().map(|c| c.tenant.as_deref()).collect();
    assert!(!left.is_empty() && !left.contains(&Some("dev")), "{left:?}");
}

/// Starts a check of each password from its address, drops the first one, and returns the results
/// of the others with the number of jobs that the password thread received.
fn check_concurrently(
    logins: &[(&'static str, u8)],
    throttle: Throttle,
) -> (Vec<Result<(), Denial>>, usize) {
    let mut town = town();
    let hash = bcrypt::hash("right", 4).unwrap();
    town.change(Change::CreateUser { name: "amy", hash: Secret(&hash) });
    let Fixture { authenticator, _inbox: inbox, .. } = town;
    let prove = async |(password, host): (&'static str, u8)| {
        let mut credentials = Credentials::default();
        credentials.add("username", "amy");
        credentials.add("password", password);
        authenticator.prove(&credentials, IpAddr::from([127, 0, 0, host])).await.map(drop)
    };
    let mut checks: Vec<_> = logins.iter().map(|login| Box::pin(prove(*login))).collect();
    assert!(checks.iter_mut().all(|check| block_on(poll_once(check)).is_none()));
    drop(checks.remove(0));
    let (mut jobs, throttle) = (0, Arc::new(throttle));
    let finish = |mut check| loop {
        jobs += worker::run_queued(&inbox, &throttle);
        authenticator.collect();
        if let Some(result) = block_on(poll_once(&mut check)) {
            return result;
        }
    };
    let results = checks.into_iter().map(finish).collect();
    (results, jobs)
}

#[test]
fn concurrent_identical_passwords_share_one_job() {
    let logins: Vec<_> = (0..=200).map(|host| ("right", host)).chain([("wrong", 1); 100]).collect();
    let (results, jobs) = check_concurrently(&logins, Throttle::default());
    assert_eq!(results, [vec![Ok(()); 200], vec![Err(Denial::Unknown); 100]].concat());
    assert_eq!(jobs, 2);
}

#[test]
fn a_throttled_address_does_not_fail_the_checks_that_joined_its_job() {
    let throttle = Throttle::default();
    (0..1_000).for_each(|_| throttle.failed("", IpAddr::from([127, 0, 0, 1]), 0));
    let (results, jobs) = check_concurrently(&[("right", 1), ("right", 1), ("right", 2)], throttle);
    assert_eq!((results, jobs), (vec![Err(Denial::Throttled), Ok(())], 2));
}
