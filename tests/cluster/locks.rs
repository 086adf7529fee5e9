//! Distributed locks on three nodes with authentication, and their limits on one node.

pub mod client;
mod standalone;

use client::{LONG_MS, NacosClient, TypedClient};
use nacre_testkit::testbed::{STABLE_LEADER, Testbed, assert_throughout, wait_for, wait_until};
use nacre_testkit::wait::WAIT;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const AUTHENTICATION: &str = "nacos.core.auth.enabled=true";

fn post_until_ok(bed: &Testbed, target: &str, token: &str) -> Value {
    wait_for(target, || {
        match bed[0].endpoint().post(&format!("/nacos{target}"), &[("accessToken", token)], "")? {
            (200, body) => serde_json::from_str(&body).map_err(|error| error.to_string()),
            other => Err(format!("{other:?}")),
        }
    })
}

fn login(bed: &Testbed, user: &str) -> String {
    let response =
        post_until_ok(bed, &format!("/v1/auth/login?username={user}&password=secret-1"), "");
    response["accessToken"].as_str().expect("a token").to_owned()
}

fn create_admin_clients(bed: &Testbed) -> [TypedClient; 3] {
    let created = bed[0].endpoint().post("/nacos/v3/auth/user/admin?password=secret-1", &[], "");
    if !matches!(created, Ok((200, _))) {
        post_until_ok(bed, "/v3/auth/user/admin?password=secret-1", "");
    }
    let token = login(bed, "nacos");
    let nodes = [0, 1, 2].map(|node| TypedClient::new(bed[node].endpoint().grpc(), &token));
    wait_until("all nodes accept the token", || {
        nodes.iter().all(|node| node.get_lock("a").is_ok())
    });
    nodes
}

#[test]
fn locks_are_exclusive_fifo_and_require_permission() {
    let (bed, _) = Testbed::start_cluster(&[AUTHENTICATION, STABLE_LEADER]);
    let nodes = create_admin_clients(&bed);
    std::thread::scope(|scope| {
        scope.spawn(|| a_waiter_that_never_retries_is_skipped(&nodes));
        scope.spawn(|| typed_waiters_are_granted_in_order(&nodes));
        nacos_waiters_are_notified_in_order(&nodes);
        disconnect_releases_locks_and_queue_positions(&nodes);
        permissions_apply_to_both_apis_and_the_listing(&bed, &nodes[0]);
    });
}

fn nacos_waiters_are_notified_in_order(nodes: &[TypedClient; 3]) {
    let holder = NacosClient::connect(&nodes[0], "holder");
    let waiters =
        [0, 1, 2].map(|node| NacosClient::connect(&nodes[node], &format!("waiter-{node}")));
    assert_eq!(holder.hold_count("ACQUIRE", "fifo"), Some(1));
    assert_eq!(holder.hold_count("ACQUIRE", "fifo"), Some(2));
    for operation in ["ACQUIRE", "RELEASE", "RENEW"] {
        assert_eq!(waiters[1].hold_count(operation, "fifo"), None, "{operation}");
    }
    let leaver = NacosClient::connect(&nodes[1], "leaver");
    assert_eq!(leaver.acquire_or_queue("fifo", false), Some(0));
    assert_eq!(leaver.hold_count("CANCEL_WAIT", "fifo"), Some(0));
    assert_eq!(
        waiters.each_ref().map(|it| it.acquire_or_queue("fifo", false)),
        [Some(0), Some(1), Some(2)]
    );
    assert_eq!(holder.hold_count("RELEASE", "fifo"), Some(1));
    assert_eq!(waiters[0].acquire_or_queue("fifo", true), Some(0));
    assert_eq!(holder.hold_count("RELEASE", "fifo"), Some(0));
    assert_eq!(holder.hold_count("ACQUIRE", "fifo"), None, "waiters take precedence");
    for waiter in &waiters {
        waiter.expect_lock_available_push("fifo");
        assert_eq!(waiter.acquire_or_queue("fifo", true), None);
        assert_eq!(waiter.hold_count("RELEASE", "fifo"), Some(0));
    }
    for lock_type in ["NACOS_LOCK", "NON_REENTRANT"] {
        let acquire = || holder.call("ACQUIRE", "once", &json!({"lockType": lock_type}));
        assert_eq!([&acquire()["result"], &acquire()["result"]], [true, false], "{lock_type}");
    }
}

fn disconnect_releases_locks_and_queue_positions(nodes: &[TypedClient; 3]) {
    let [holder, closing, next] =
        [0, 1, 2].map(|node| NacosClient::connect(&nodes[node], &node.to_string()));
    assert_eq!(holder.hold_count("ACQUIRE", "crash"), Some(1));
    assert_eq!(
        [closing.acquire_or_queue("crash", false), next.acquire_or_queue("crash", false)],
        [Some(0), Some(1)]
    );
    closing.client.close().expect("close");
    wait_until("the waiter leaves the queue", || nodes[2].lock_waiters("crash") == ["2"]);
    holder.client.kill();
    next.expect_lock_available_push("crash");
    assert_eq!(next.acquire_or_queue("crash", true), None);
}

fn a_waiter_that_never_retries_is_skipped(nodes: &[TypedClient; 3]) {
    let token = nodes[0].acquire("idle", "holder", LONG_MS, 0).expect("a free lock");
    let idle = NacosClient::connect(&nodes[1], "idle");
    assert_eq!(idle.acquire_or_queue("idle", false), Some(0));
    let mut next = nodes[2].join_wait_queue("idle", "next");
    assert!(nodes[0].release("idle", "holder", token));
    idle.expect_lock_available_push("idle");
    idle.expect_lock_available_push("idle");
    assert!(next.next(WAIT).expect("a grant").fencing_token > token);
}

fn typed_waiters_are_granted_in_order(nodes: &[TypedClient; 3]) {
    let mut token = nodes[0].acquire("typed", "holder", LONG_MS, 0).expect("a free lock");
    assert_eq!(nodes[1].acquire("typed", "holder", 1, 0), Some(token), "a retry");
    assert_eq!(nodes[1].acquire("typed", "other", LONG_MS, 0), None);
    assert_eq!(nodes[1].acquire("typed", "other", LONG_MS, 20), None);
    assert_eq!(nodes[2].renew("typed", "holder", token), Ok(token));
    assert!(nodes[2].renew("typed", "other", 0).unwrap_err().starts_with("5 "));
    assert!(!nodes[2].release("typed", "holder", token + 1));
    drop(nodes[1].join_wait_queue("typed", "cancelled"));
    let calls = [0, 1, 2].map(|node| nodes[node].join_wait_queue("typed", &node.to_string()));
    wait_until("the queue is in order", || nodes[2].lock_waiters("typed") == ["0", "1", "2"]);
    let mut owner = "holder".to_owned();
    for (node, mut call) in calls.into_iter().enumerate() {
        assert!(nodes[(node + 1) % 3].release("typed", &owner, token));
        let grant = call.next(WAIT).expect("a grant");
        assert!(grant.acquired && grant.fencing_token > token, "{grant:?}");
        (owner, token) = (node.to_string(), grant.fencing_token);
    }
}

fn permissions_apply_to_both_apis_and_the_listing(bed: &Testbed, admin: &TypedClient) {
    for target in [
        "user?username=app&password=secret-1",
        "role?role=jobs&username=app",
        "permission?role=jobs&resource=public:*:lock/jobs/*&action=rw",
    ] {
        post_until_ok(bed, &format!("/v3/auth/{target}"), &admin.token);
    }
    let (app, anonymous) =
        (TypedClient::new(admin.address, &login(bed, "app")), TypedClient::new(admin.address, ""));
    for (client, status) in [(&app, "7 "), (&anonymous, "16 ")] {
        assert!(client.try_acquire("other", "a", 1).unwrap_err().starts_with(status));
        assert!(client.get_lock("other").unwrap_err().starts_with(status));
        let response = NacosClient::connect(client, "a").call("ACQUIRE", "other", &json!({}));
        assert_eq!(response["errorCode"], 403, "{response}");
    }
    admin.acquire("other", "a", LONG_MS, 0).expect("a free lock");
    app.acquire("jobs/a", "a", LONG_MS, 0).expect("a free lock");
    let token = app.acquire("jobs/b", "a", LONG_MS, 0).expect("a free lock");
    let waiter = NacosClient::connect(&app, "b");
    assert_eq!(waiter.acquire_or_queue("jobs/b", false), Some(0));
    let list = |client: &TypedClient, query: &str| {
        let path = format!("/nacos/v3/console/nacre/locks?{query}&accessToken={}", client.token);
        let (_, body) = bed[0].endpoint().get(&path).expect("a response");
        serde_json::from_str::<Value>(&body).expect("JSON")["data"].take()
    };
    assert_eq!(list(admin, "search=other")["totalCount"], 1);
    let page = list(&app, "pageSize=1&pageNo=2");
    assert_eq!([&page["totalCount"], &page["pagesAvailable"]], [2, 2], "{page}");
    let row = &page["pageItems"][0];
    let fields = [&row["name"], &row["holder"]["fencingToken"], &row["waiters"][0]["owner"]];
    assert_eq!(fields, ["jobs/b", &*token.to_string(), "b"], "{page}");
}

#[test]
fn locks_survive_clock_jumps_restarts_and_elections_and_need_a_quorum() {
    let mut bed = Testbed::new(3, &[AUTHENTICATION]);
    bed.nodes.iter().for_each(|node| node.clock.enable());
    let [first, second, _] = bed.start_three_nodes();
    let nodes = create_admin_clients(&bed);
    let token = nodes[first].acquire("typed", "a", LONG_MS, 0).expect("a free lock");
    let (owned, legacy) =
        (NacosClient::connect(&nodes[first], "a"), NacosClient::connect(&nodes[first], ""));
    let other_client = NacosClient::connect(&nodes[second], "");
    assert_eq!(
        [owned.hold_count("ACQUIRE", "owned"), legacy.hold_count("ACQUIRE", "legacy")],
        [Some(1); 2]
    );
    let assert_held = |node: usize| {
        for name in ["typed", "owned", "legacy"] {
            assert_eq!(nodes[node].acquire(name, "other", LONG_MS, 0), None, "{name}");
        }
    };
    bed.nodes.iter().for_each(|node| node.clock.set_offset(3_600));
    assert_throughout(Duration::from_secs(1), || assert_held(second));

    // The clients close their connections when redirected, as the Java client does.
    bed[first].signal(Signal::TERM);
    for NacosClient { client, .. } in [owned, legacy] {
        let _ = client.wait_push(WAIT, "a redirect", |push| push.kind == "ConnectResetRequest");
        client.kill();
    }
    assert!(bed[first].wait_exit().success());
    assert_held(second);
    bed[first].start();
    bed.wait_healthy(&[0, 1, 2]);
    assert_eq!(
        other_client.hold_count("RELEASE", "legacy"),
        None,
        "the client connected before the grant"
    );

    let leader = bed.wait_leader(&[0, 1, 2]);
    let (survivor, last) = ((leader + 1) % 3, (leader + 2) % 3);
    let crashed = NacosClient::connect(&nodes[leader], "a");
    assert_eq!(crashed.hold_count("RENEW", "owned"), Some(1));
    nodes[leader].acquire("short", "a", 3_000, 0).expect("a free lock");
    let _gone = nodes[leader].join_wait_queue("typed", "gone");
    // Renewing makes sure that the lease is still running when the leader is killed.
    let renewed = Instant::now();
    let short = nodes[leader].acquire("short", "a", 3_000, 0).expect("the lock");
    bed[leader].kill();
    assert!(nodes[survivor].acquire("short", "b", LONG_MS, LONG_MS).expect("a grant") > short);
    assert!(renewed.elapsed() >= Duration::from_secs(3), "the lease ended early");
    assert_held(survivor);
    assert_eq!(NacosClient::connect(&nodes[last], "a").hold_count("RELEASE", "owned"), Some(0));
    assert_eq!(NacosClient::connect(&nodes[last], "").hold_count("RELEASE", "legacy"), Some(0));
    wait_until("the dead node's waiter expires", || nodes[last].lock_waiters("typed").is_empty());
    assert_eq!(nodes[last].renew("typed", "a", token), Ok(token));

    let client = NacosClient::connect(&nodes[survivor], "a");
    bed[last].kill();
    let response = client.call("ACQUIRE", "free", &json!({}));
    assert_eq!((&response["errorCode"], &response["result"]), (&json!(503), &json!(false)));
    wait_for("an error that names the cause", || {
        match nodes[survivor].try_acquire("free", "b", 1) {
            Err(status) if status.starts_with("14 ") && status.contains("no leader") => Ok(()),
            Err(status) => Err(status),
            Ok(granted) => panic!("a response without quorum: {granted:?}"),
        }
    });
}

#[test]
fn renewal_succeeds_when_the_leader_hangs_or_is_killed() {
    let (mut bed, _) = Testbed::start_cluster(&[]);
    let nodes = [0, 1, 2].map(|node| TypedClient::new(bed[node].endpoint().grpc(), ""));
    let token = nodes[0].acquire("job", "a", LONG_MS, 0).expect("a free lock");
    for signal in [Signal::STOP, Signal::KILL] {
        let leader = bed.wait_leader(&[0, 1, 2]);
        let (nacos, typed) =
            (NacosClient::connect(&nodes[(leader + 1) % 3], "a"), (leader + 2) % 3);
        bed[leader].signal(signal);
        // Renew with a single attempt per API, as the Java client does.
        std::thread::scope(|scope| {
            scope.spawn(|| assert_eq!(nodes[typed].try_renew("job", "a", token), Ok(token)));
            let response = nacos.call("RENEW", "job", &json!({}));
            assert_eq!(response["lockResult"]["reentrantCount"], 1, "{signal:?}: {response}");
        });
        // A typed-API renewal detaches the lock, so it survives closing the Nacos connection.
        assert_eq!(nodes[typed].renew("job", "a", token), Ok(token));
        if signal == Signal::STOP {
            // The former leader still believes that it is the leader when it resumes.
            bed[leader].signal(Signal::CONT);
            assert_eq!(nodes[leader].try_renew("job", "a", token), Ok(token));
            bed.wait_healthy(&[0, 1, 2]);
        } else {
            bed[leader].wait_exit();
        }
    }
}
