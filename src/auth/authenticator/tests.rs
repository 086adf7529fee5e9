use super::*;
use crate::oidc::OidcProvider;
use crate::{ext_authz, oidc, worker};
use futures_lite::future::{block_on, poll_once};
use nacre_proto::request::Kind;
use nacre_shards::auth::identities::{PermissionAction, Secret};
use nacre_shards::durable::command::Command;
use nacre_shards::durable::identity::change::IdentityChange;
use nacre_shards::durable::state;

const NOW: Now = Now { tick_ms: 5, unix_ms: 1_000_000 };
const FROM: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);
const CONFIG: &str = r#"{"tenant":"dev","group":"G","dataId":"d"}"#;
const LISTEN: &str = r#"{"configListenContexts":[{"tenant":"dev","group":"G","dataId":"d"},
    {"tenant":"prod","group":"G","dataId":"e"}]}"#;

struct Fixture {
    authenticator: Authenticator,
    state: state::ReplicatedState,
    inboxes: Vec<worker::JobQueue>,
}

/// A fixture that authenticates clients and the admin API, and signs with the replicated key.
fn fixture() -> Fixture {
    fixture_with_oidc(None)
}

fn fixture_with_oidc(oidc: Option<Arc<OidcProvider>>) -> Fixture {
    let tables: Arc<Tables> = Arc::default();
    let mut state = state::ReplicatedState::new(tables.clone());
    let hash = Secret("$2a$10$EuWPZHzz32dJN7jexM34MOeYirDdFAZm2kuWj7VEOJhhZkDrxfvUu");
    let dev = |permission| IdentityChange::AddPermission {
        role: "dev",
        resource: "dev:*:*",
        action: permission,
    };
    for change in [
        IdentityChange::InitKey { key: &[7; 64] },
        IdentityChange::CreateFirstAdmin { hash },
        IdentityChange::CreateUser { name: "bob", hash },
        IdentityChange::AddRole { role: "dev", user: "bob" },
        dev(PermissionAction::Read),
    ] {
        state.apply(1, &Command::Identity(change).encode(), &mut Vec::new());
    }
    state.swap_tables();
    tables.set_ready();
    let policy =
        AuthPolicy { clients: true, admin: true, token_ttl_s: 60, oidc, ..AuthPolicy::default() };
    let (job_sender, inboxes) = worker::password_queues(1);
    let core_waker = Arc::new(CoreWaker::new(nacre_runtime::engine::event_fd().unwrap()));
    let authenticator =
        Authenticator::new(Arc::new(policy), tables, job_sender, core_waker, Epoch::now());
    Fixture { authenticator, state, inboxes }
}

impl Fixture {
    fn apply_change(&mut self, change: IdentityChange<'_>) {
        self.state.apply(1, &Command::Identity(change).encode(), &mut Vec::new());
        self.state.swap_tables();
    }

    fn issue_token(&self, user: &str) -> String {
        let signer =
            TokenSigner::new(&self.authenticator.identities().load().signing_key().unwrap().0)
                .unwrap();
        signer.issue(&self.authenticator.identities().load().subject(user), 1_060)
    }

    fn authorize(
        &self,
        headers: &[(&str, &str)],
        kind: Kind,
        body: &str,
    ) -> Result<(), AuthorizeError> {
        let mut request = Request::parse(kind, body.as_bytes()).unwrap().unwrap();
        self.authenticator
            .authorize(headers.iter().copied(), &mut request, FROM, NOW, None)
            .map(drop)
    }

    fn query_config(&self, token: &str) -> Result<(), AuthorizeError> {
        self.authorize(&[("accessToken", token)], Kind::ConfigQuery, CONFIG)
    }
}

/// Users and keys are missing until the log is replayed; credentials must not be reported as wrong.
#[test]
fn login_during_startup_returns_503() {
    let policy = Arc::new(AuthPolicy { clients: true, ..AuthPolicy::default() });
    let core_waker = Arc::new(CoreWaker::new(nacre_runtime::engine::event_fd().unwrap()));
    let (job_sender, _inbox) = worker::password_queues(1);
    let authenticator =
        Authenticator::new(policy, Arc::default(), job_sender, core_waker, Epoch::now());
    for (name, value) in [("accessToken", "a.b.c"), ("username", "bob")] {
        let mut credentials = Credentials::default();
        credentials.add(name, value);
        credentials.add("password", "x");
        let login = authenticator.login(&credentials, IpAddr::from([127, 0, 0, 1]));
        let denial = block_on(login).unwrap_err();
        assert_eq!((denial, denial.status()), (Denial::Starting, 503));
    }
}

/// Sends every request type without credentials, and as users with permissions in another
/// namespace, read-only, read-write and all permissions.
#[test]
fn every_request_type_checks_its_permission() {
    let mut env = fixture();
    for (user, role, resource) in [("eve", "other", "prod:*:*"), ("amy", "full", "dev:*:*")] {
        env.apply_change(IdentityChange::CreateUser { name: user, hash: Secret("x") });
        env.apply_change(IdentityChange::AddRole { role, user });
        let action = PermissionAction::ReadWrite;
        env.apply_change(IdentityChange::AddPermission { role, resource, action });
    }
    let resource = "public:*:lock/k";
    env.apply_change(IdentityChange::AddPermission {
        role: "full",
        resource,
        action: PermissionAction::ReadWrite,
    });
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
        let as_user = |user| env.authorize(&[("accessToken", &env.issue_token(user))], kind, body);
        let forbidden = Err(AuthorizeError::Denied(Denial::Forbidden));
        assert_eq!(
            env.authorize(&[], kind, body),
            Err(AuthorizeError::Denied(Denial::BadCredentials)),
            "{kind:?}"
        );
        assert_eq!(as_user("eve"), forbidden, "{kind:?}");
        assert_eq!(as_user("deleted"), forbidden, "{kind:?}");
        assert_eq!(as_user("bob"), if writes { forbidden } else { Ok(()) }, "{kind:?}");
        assert_eq!(as_user("amy"), Ok(()), "{kind:?}");
        assert_eq!(as_user("nacos"), Ok(()), "{kind:?}");
    }
    assert_eq!(rows + 1, Kind::ALL.iter().filter(|kind| kind.has_handler()).count());
    assert_eq!(env.authorize(&[], Kind::HealthCheck, "{}"), Ok(()), "needs no login");
}

#[test]
fn only_tokens_and_passwords_are_accepted_as_credentials() {
    let env = fixture();
    let token = env.issue_token("bob");
    let bearer = format!("Bearer {token}");
    assert_eq!(env.authorize(&[("Authorization", &bearer)], Kind::ConfigQuery, CONFIG), Ok(()));
    for header in [
        ("User-Agent", "Nacos-Server"),
        ("serverIdentity", "security"),
        ("identityKey", "identityValue"),
        ("username", "nacos"),
        ("accessToken", ""),
        ("X-Real-IP", "127.0.0.1"),
    ] {
        let denied = Err(AuthorizeError::Denied(Denial::BadCredentials));
        assert_eq!(env.authorize(&[header], Kind::ConfigQuery, CONFIG), denied, "{header:?}");
    }
    let password = [("username", "nacos"), ("password", "nacos")];
    assert_eq!(
        env.authorize(&password, Kind::ConfigQuery, CONFIG),
        Err(AuthorizeError::NeedsPasswordCheck),
        "password is not cached"
    );
}

#[test]
fn expired_and_forged_tokens_are_rejected() {
    let env = fixture();
    let token = env.issue_token("bob");
    assert_eq!(env.query_config(&token), Ok(()));
    assert_eq!(env.query_config(&token), Ok(()), "from the cache");
    let late = Now { unix_ms: 1_061_000, ..NOW };
    let mut request = Request::parse(Kind::ConfigQuery, CONFIG.as_bytes()).unwrap().unwrap();
    let headers = [("accessToken", &*token)].into_iter();
    let expired = Err(AuthorizeError::Denied(Denial::Expired));
    assert_eq!(
        env.authenticator.authorize(headers, &mut request, FROM, late, None).map(drop),
        expired,
        "cached tokens expire too"
    );
    let published =
        TokenSigner::new(b"SecretKey012345678901234567890123456789012345678901234567890123456789");
    let forged = published.unwrap().issue(&"nacos".into(), 9_999_999_999);
    assert_eq!(env.query_config(&forged), Err(AuthorizeError::Denied(Denial::InvalidToken)));
}

#[test]
fn oidc_users_get_roles_from_their_token() {
    let new_fixture = |local_users| {
        let rules = oidc::OidcSettings { local_users, ..oidc::tests::settings() };
        fixture_with_oidc(Some(Arc::new(OidcProvider::new(rules))))
    };
    let ann = Subject { roles: ["dev".into()].into(), .."OIDC_ann".into() };
    for local_users in [true, false] {
        let env = new_fixture(local_users);
        let bob_result = env.query_config(&env.issue_token("bob"));
        let denied = Err(AuthorizeError::Denied(Denial::BadCredentials));
        assert_eq!(bob_result, if local_users { Ok(()) } else { denied });
        let all = env.authenticator.identities().load();
        let signer = TokenSigner::new(&all.signing_key().unwrap().0).unwrap();
        assert_eq!(env.query_config(&signer.issue(&ann, 1_060)), Ok(()), "allowed by role");
        let other = Subject { roles: ["ops".into()].into(), ..ann.clone() };
        assert_eq!(
            env.query_config(&signer.issue(&other, 1_060)),
            Err(AuthorizeError::Denied(Denial::Forbidden))
        );
        assert!(env.authenticator.is_external_user("OIDC_ann"));
        assert!(!env.authenticator.is_external_user("bob"));
    }
}

#[test]
fn revoked_permissions_apply_immediately() {
    let mut env = fixture();
    let token = env.issue_token("bob");
    assert_eq!(env.query_config(&token), Ok(()));
    env.apply_change(IdentityChange::RemoveRole { role: "dev", user: "bob" });
    assert_eq!(env.query_config(&token), Err(AuthorizeError::Denied(Denial::Forbidden)));
    env.apply_change(IdentityChange::AddRole { role: "dev", user: "bob" });
    assert_eq!(env.query_config(&token), Ok(()));
    env.apply_change(IdentityChange::DeleteUser { name: "bob" });
    assert_eq!(env.query_config(&token), Err(AuthorizeError::Denied(Denial::Forbidden)));
    env.apply_change(IdentityChange::CreateUser { name: "bob", hash: Secret("another") });
    env.apply_change(IdentityChange::AddRole { role: "dev", user: "bob" });
    assert_eq!(env.query_config(&token), Err(AuthorizeError::Denied(Denial::Revoked)));
}

/// The permissions of a token are cached: each kind of change must invalidate them.
#[test]
fn permission_changes_apply_to_cached_tokens() {
    let mut env = fixture();
    env.apply_change(IdentityChange::CreateUser { name: "eve", hash: Secret("x") });
    let (bob, eve) = (env.issue_token("bob"), env.issue_token("eve"));
    let allowed = |env: &Fixture, token: &str| {
        let as_token = [("accessToken", token)];
        [Kind::ConfigQuery, Kind::ConfigPublish]
            .map(|kind| env.authorize(&as_token, kind, CONFIG).is_ok())
    };
    let grant = |permission| IdentityChange::AddPermission {
        role: "dev",
        resource: "dev:*:*",
        action: permission,
    };
    let revoke = |permission| IdentityChange::RemovePermission {
        role: "dev",
        resource: "dev:*:*",
        action: permission,
    };
    let other = IdentityChange::AddPermission {
        role: "other",
        resource: "dev:*:*",
        action: PermissionAction::ReadWrite,
    };
    assert_eq!((allowed(&env, &bob), allowed(&env, &eve)), ([true, false], [false, false]));
    for (change, bob_may, eve_may) in [
        (grant(PermissionAction::Write), [true, true], [false, false]),
        (revoke(PermissionAction::Read), [false, true], [false, false]),
        (IdentityChange::AddRole { role: "dev", user: "eve" }, [false, true], [false, true]),
        (revoke(PermissionAction::Write), [false, false], [false, false]),
        (IdentityChange::AddRole { role: "other", user: "eve" }, [false, false], [false, false]),
        (other, [false, false], [true, true]),
        (IdentityChange::RemoveRole { role: "other", user: "eve" }, [false, false], [false, false]),
        (grant(PermissionAction::ReadWrite), [true, true], [true, true]),
        (IdentityChange::DeleteUser { name: "bob" }, [false, false], [true, true]),
        (
            IdentityChange::CreateUser { name: "bob", hash: Secret("x") },
            [false, false],
            [true, true],
        ),
    ] {
        let label = format!("{change:?}");
        env.apply_change(change);
        assert_eq!((allowed(&env, &bob), allowed(&env, &eve)), (bob_may, eve_may), "after {label}");
        assert_eq!(
            (allowed(&env, &bob), allowed(&env, &eve)),
            (bob_may, eve_may),
            "once more, {label}"
        );
    }
}

#[test]
fn batch_listen_drops_unauthorized_configs() {
    let env = fixture();
    let mut request = Request::parse(Kind::ConfigBatchListen, LISTEN.as_bytes()).unwrap().unwrap();
    let token = env.issue_token("bob");
    let headers = [("accessToken", &*token)].into_iter();
    assert!(env.authenticator.authorize(headers, &mut request, FROM, NOW, None).is_ok());
    let Request::ConfigBatchListen(listen) = request else { panic!("it stays a listen") };
    let left: Vec<_> = listen.contexts.iter().flatten().map(|c| c.tenant.as_deref()).collect();
    assert_eq!(left, [Some("dev")]);
}

#[test]
fn disabled_authentication_ignores_credentials() {
    let env = fixture();
    let (job_sender, _inbox) = worker::password_queues(1);
    let core_waker = Arc::new(CoreWaker::new(nacre_runtime::engine::event_fd().unwrap()));
    let policy = Arc::new(AuthPolicy::default());
    let open = Authenticator::new(
        policy,
        env.authenticator.0.tables.clone(),
        job_sender,
        core_waker,
        Epoch::now(),
    );
    let mut request = Request::parse(Kind::ConfigPublish, CONFIG.as_bytes()).unwrap().unwrap();
    let headers = [("accessToken", "forged")].into_iter();
    assert_eq!(open.authorize(headers, &mut request, FROM, NOW, None), Ok(None));
}

/// A batch listen waits for the policy service, and each of its configs gets its own decision.
#[test]
fn policy_service_is_queried_only_for_its_namespaces() {
    let env = fixture();
    let (job_sender, _inbox) = worker::password_queues(1);
    let core_waker = Arc::new(CoreWaker::new(nacre_runtime::engine::event_fd().unwrap()));
    let rules = ext_authz::ExtAuthzSettings {
        address: ext_authz::PolicyAddress::Unix("/nowhere/policy.sock".into()),
        namespaces: vec!["dev".to_owned()],
        timeout: std::time::Duration::from_secs(1),
        fail_open: false,
        cache_ttl: std::time::Duration::ZERO,
    };
    let policy = Arc::new(AuthPolicy { ext_authz: Some(Arc::new(rules)), ..AuthPolicy::default() });
    let tables = env.authenticator.0.tables.clone();
    let authenticator = Authenticator::new(policy, tables, job_sender, core_waker, Epoch::now());
    let listen = || Request::parse(Kind::ConfigBatchListen, LISTEN.as_bytes()).unwrap().unwrap();
    let authorize = |request: &mut Request<'_>, decisions: Option<&[bool]>| {
        authenticator.authorize(std::iter::empty(), request, FROM, NOW, decisions).map(drop)
    };
    let Err(AuthorizeError::NeedsPolicyCheck(checks)) = authorize(&mut listen(), None) else {
        panic!("expected a policy check")
    };
    let is_checked: Vec<_> = checks.iter().map(Option::is_some).collect();
    assert_eq!(
        is_checked.iter().filter(|is_checked| **is_checked).count(),
        1,
        "only the dev namespace is checked"
    );
    let none: Vec<bool> = is_checked.iter().map(|is_checked| !is_checked).collect();
    let mut request = listen();
    assert_eq!(authorize(&mut request, Some(&none[..])), Ok(()));
    let Request::ConfigBatchListen(listen) = request else { panic!("it stays a listen") };
    let left: Vec<_> = listen.contexts.iter().flatten().map(|c| c.tenant.as_deref()).collect();
    assert!(!left.is_empty() && !left.contains(&Some("dev")), "{left:?}");
}

/// A fixture with a password thread, and the user `amy`, whose password is `right`.
fn fixture_with_worker() -> (Fixture, worker::PasswordWorker) {
    let mut env = fixture();
    let hash = bcrypt::hash("right", 4).unwrap();
    env.apply_change(IdentityChange::CreateUser { name: "amy", hash: Secret(&hash) });
    let worker = worker::PasswordWorker::new(env.inboxes.remove(0), None, Epoch::now());
    (env, worker)
}

async fn verify(
    authenticator: &Authenticator,
    (password, host): (&'static str, u8),
) -> Result<(), Denial> {
    let mut credentials = Credentials::default();
    credentials.add("username", "amy");
    credentials.add("password", password);
    authenticator.verify_credentials(&credentials, IpAddr::from([127, 0, 0, host])).await.map(drop)
}

/// Starts each (password, source host) login, cancels the first, and calls `meanwhile`. Returns the
/// other logins' results, and the number of bcrypt runs.
fn check_logins_concurrently(
    logins: &[(&'static str, u8)],
    meanwhile: impl FnOnce(&mut Fixture),
) -> (Vec<Result<(), Denial>>, usize) {
    let (mut env, mut worker) = fixture_with_worker();
    let authenticator = env.authenticator.clone();
    let mut checks: Vec<_> =
        logins.iter().map(|it| Box::pin(verify(&authenticator, *it))).collect();
    assert!(checks.iter_mut().all(|check| block_on(poll_once(check)).is_none()));
    drop(checks.remove(0));
    meanwhile(&mut env);

    let mut runs = 0;
    let finish = |mut check| loop {
        runs += usize::from(worker.run_next_job(0));
        authenticator.wake_waiting_tasks();
        if let Some(result) = block_on(poll_once(&mut check)) {
            return result;
        }
    };
    let results = checks.into_iter().map(finish).collect();
    (results, runs)
}

#[test]
fn learned_password_needs_no_bcrypt_and_ends_with_its_stored_hash() {
    let [right, changed] = ["right", "changed"].map(|it| bcrypt::hash(it, 4).unwrap());
    let [mut first, mut second] = [(); 2].map(|()| fixture_with_worker());
    let set_password = |(env, _): &mut (Fixture, _), hash: &str| {
        env.apply_change(IdentityChange::SetPassword { name: "amy", hash: Secret(hash) });
    };
    // Returns whether the password is accepted, and the number of bcrypt runs.
    let log_in = |(env, worker): &mut (Fixture, worker::PasswordWorker), password| {
        let (mut check, mut runs) = (Box::pin(verify(&env.authenticator, (password, 1))), 0);
        loop {
            if let Some(result) = block_on(poll_once(&mut check)) {
                return (result.is_ok(), runs);
            }
            runs += usize::from(worker.run_next_job(0));
            env.authenticator.wake_waiting_tasks();
        }
    };
    set_password(&mut first, &right);
    assert_eq!(log_in(&mut first, "right"), (true, 1));
    let passwords = first.0.authenticator.verified_passwords(1);

    // The second node is still behind when it learns the password.
    second.0.authenticator.learn_passwords(&passwords);
    set_password(&mut second, &right);
    assert_eq!(log_in(&mut second, "right"), (true, 0));
    assert_eq!(log_in(&mut second, "wrong"), (false, 1));
    assert_eq!(second.0.authenticator.verified_passwords(0), passwords);
    assert_eq!(second.0.authenticator.verified_passwords(1), [], "it has verified none itself");

    // Then the first is behind.
    set_password(&mut second, &changed);
    second.0.authenticator.learn_passwords(&passwords);
    assert_eq!(log_in(&mut second, "right"), (false, 1));
    assert_eq!(log_in(&mut second, "changed"), (true, 1));
    second.0.authenticator.learn_passwords(&passwords);
    assert_eq!(log_in(&mut second, "changed"), (true, 0));
}

#[test]
fn concurrent_logins_with_the_same_password_share_one_hashing_job() {
    let logins: Vec<_> = (0..=200).map(|host| ("right", host)).chain([("wrong", 1); 100]).collect();
    let (results, runs) = check_logins_concurrently(&logins, |_| {});
    assert_eq!(results, [vec![Ok(()); 200], vec![Err(Denial::BadCredentials); 100]].concat());
    assert_eq!(runs, 2);
}

#[test]
fn throttled_address_does_not_fail_others_waiting_on_the_same_password_check() {
    let throttle_first_host = |env: &mut Fixture| {
        let throttle = &env.authenticator.0.logins.throttle;
        let guesser = throttle.client_keys("", Fingerprint::ABSENT, FROM);
        (0..1_000).for_each(|_| throttle.record_failure(guesser, 0));
    };
    let (results, runs) =
        check_logins_concurrently(&[("right", 1), ("right", 1), ("right", 2)], throttle_first_host);
    assert_eq!((results, runs), (vec![Err(Denial::Throttled), Ok(())], 1));
}

#[test]
fn user_who_is_deleted_during_the_check_does_not_log_in() {
    let delete = |env: &mut Fixture| env.apply_change(IdentityChange::DeleteUser { name: "amy" });
    let (results, _) = check_logins_concurrently(&[("right", 1), ("right", 1)], delete);
    assert_eq!(results, [Err(Denial::BadCredentials)]);
}

#[test]
fn password_in_a_request_is_cached_for_hours_and_throttled() {
    let (env, mut worker) = fixture_with_worker();
    let mut login = Box::pin(verify(&env.authenticator, ("right", 1)));
    assert!(block_on(poll_once(&mut login)).is_none());
    worker.run_next_job(0);

    let later = Now { tick_ms: 100_000_000, ..NOW };
    let authenticate = |password: &str, host| {
        let headers = [("username", "amy"), ("password", password)].into_iter();
        env.authenticator.authenticate(headers, IpAddr::from([127, 0, 0, host]), later)
    };
    assert_eq!(authenticate("right", 2), Ok(()));

    for number in 0..100 {
        assert_eq!(authenticate(&number.to_string(), 2), Err(AuthorizeError::NeedsPasswordCheck));
    }
    assert_eq!(authenticate("right", 2), Err(AuthorizeError::NeedsPasswordCheck));
    assert_eq!(authenticate("right", 3), Ok(()));
}
