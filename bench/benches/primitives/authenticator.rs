//! Cost per gRPC request of checking a cached token and a config read permission, versus auth off.

use nacre_auth::token::TokenSigner;
use nacre_auth::{AuthPolicy, Authenticator, worker};
use nacre_bench::gauge::BenchRunner;
use nacre_proto::request::{Kind, Request};
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::clock::Epoch;
use nacre_runtime::engine::event_fd;
use nacre_shards::auth::identities::{PermissionAction, Secret};
use nacre_shards::config::table::Tables;
use nacre_shards::durable::command::Command;
use nacre_shards::durable::identity::change::IdentityChange;
use nacre_shards::durable::state::ReplicatedState;
use nacre_shards::time::Now;
use std::hint::black_box;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

/// Half of the time that authentication may add to a call. Excludes request parsing.
const AUTH_ON_BUDGET_NS: u64 = 250;

/// Budget with authentication off, when only one flag is read.
const AUTH_OFF_BUDGET_NS: u64 = 20;

/// Number of users. Each has its own role; requests rotate among them.
const USERS: usize = 1_000;

/// Permissions of each role. Only the last one matches the request, which is the worst case.
const PERMISSIONS: [&str; 3] = ["test:*:*", "stage:*:naming/*", "dev:*:*"];

const NOW: Now = Now { tick_ms: 5, unix_ms: 1_000_000 };
const FROM: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const KEY: [u8; 64] = [7; 64];
const QUERY: &str = r#"{"tenant":"dev","group":"DEFAULT_GROUP","dataId":"application.yaml"}"#;

fn new_authenticator(tables: Arc<Tables>, clients: bool) -> (Authenticator, Vec<worker::JobQueue>) {
    let policy = AuthPolicy { clients, token_ttl_s: 60, ..AuthPolicy::default() };
    let (job_sender, job_queue) = worker::password_queues(1);
    let core_waker = Arc::new(CoreWaker::new(event_fd().expect("a descriptor")));
    (Authenticator::new(Arc::new(policy), tables, job_sender, core_waker, Epoch::now()), job_queue)
}

fn create_users(tables: Arc<Tables>) -> Vec<String> {
    let mut state = ReplicatedState::new(tables);
    let mut change = |change: IdentityChange<'_>| {
        state.apply(1, &Command::Identity(change).encode(), &mut Vec::new());
    };
    change(IdentityChange::InitKey { key: &KEY });
    let signer = TokenSigner::new(&KEY).expect("the key is long enough");
    let tokens = (0..USERS).map(|number| {
        let (user, role) = (format!("user-{number}"), format!("role-{number}"));
        change(IdentityChange::CreateUser { name: &user, hash: Secret("x") });
        change(IdentityChange::AddRole { role: &role, user: &user });
        for resource in PERMISSIONS {
            change(IdentityChange::AddPermission {
                role: &role,
                resource,
                action: PermissionAction::ReadWrite,
            });
        }
        signer.issue(&(&*user).into(), 1_060)
    });
    let tokens = tokens.collect();
    state.swap_tables();
    tokens
}

pub fn run_benchmarks(gauge: &mut BenchRunner) {
    let tables: Arc<Tables> = Arc::default();
    let tokens = create_users(tables.clone());
    let request = Request::parse(Kind::ConfigQuery, QUERY.as_bytes());
    let mut request = request.expect("JSON").expect("a request");
    for (name, budget_ns, clients) in
        [("auth: off", AUTH_OFF_BUDGET_NS, false), ("auth: a known token", AUTH_ON_BUDGET_NS, true)]
    {
        let (authenticator, _inbox) = new_authenticator(tables.clone(), clients);
        gauge.measure(name, budget_ns, USERS, |at| {
            let headers = [
                ("app", "unknown"),
                ("Client-RequestTS", "1795264950755"),
                ("Client-RequestToken", "0123456789abcdef0123456789abcdef"),
                ("accessToken", &*tokens[at % USERS]),
            ];
            let decision =
                authenticator.authorize(headers.into_iter(), &mut request, FROM, NOW, None);
            assert!(black_box(decision).is_ok());
        });
    }
}
