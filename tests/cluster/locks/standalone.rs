//! Locks on one node: invalid input, limits, stalls, restarts and restores.

use super::client::{LONG_MS, NacosClient, TypedClient};
use nacre_client::ClientError;
use nacre_testkit::http::metric;
use nacre_testkit::server::{Directory, Server};
use nacre_testkit::testbed::{assert_throughout, wait_for, wait_until};
use nacre_testkit::tool::{ToolOutput, data_dir, run_tool};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// The gRPC status of a request for whose body the node has no memory.
const RESOURCE_EXHAUSTED: i32 = 8;

fn unblock_locks(server: &Server) -> String {
    let output = server.run_command(&["cluster", "unblock-locks"]);
    assert_eq!(output.exit, 0, "{}", output.text);
    output.stdout
}

fn typed_client(server: &Server) -> TypedClient {
    TypedClient::new(server.grpc_address(), "")
}

/// Sends `ACQUIRE` requests on several connections until each gets a rejection. Returns each
/// connection with its number of accepted requests and its rejection.
fn acquire_until_rejected(
    node: &TypedClient,
    request: impl Fn(String) -> Value + Sync,
) -> Vec<(NacosClient, usize, Value)> {
    let fill_one = |index: usize| {
        let client = NacosClient::connect(node, "");
        let call = |number| client.call("ACQUIRE", "", &request(format!("{index}-{number}")));
        let mut responses = (0..3_000).map(call).enumerate();
        let rejected = responses.find(|(_, response)| response["resultCode"] != 200);
        let (accepted, rejection) = rejected.expect("a rejection");
        (client, accepted, rejection)
    };
    std::thread::scope(|scope| {
        let fill_one = &fill_one;
        let threads: Vec<_> = (0..32).map(|index| scope.spawn(move || fill_one(index))).collect();
        threads.into_iter().map(|thread| thread.join().expect("a client")).collect()
    })
}

/// Publishes configs until the remaining memory budget fits only a few thousand locks.
fn nearly_exhaust_memory(server: &Server, client: &NacosClient) {
    let bytes = |name: &str| metric(server, name).expect("a memory metric");
    let free = || bytes("nacre_memory_state_limit_bytes") - bytes("nacre_memory_used_bytes");
    for data_id in 0..(free() as u64).saturating_sub(5 << 20) >> 19 {
        let config = json!({"dataId": data_id, "group": "g", "content": "x".repeat(1 << 19)});
        let body = config.to_string();
        // A rejection is acceptable: it also shows that the memory budget is nearly exhausted.
        match client.client.call_raw("ConfigPublishRequest", body.as_bytes(), &[]) {
            Ok(_) | Err(ClientError::Grpc { status: RESOURCE_EXHAUSTED, .. }) => {}
            Err(error) => panic!("{error}"),
        }
    }
}

#[test]
fn invalid_requests_and_requests_beyond_a_limit_are_rejected() {
    let server = Server::start_with(&["-D", "nacre.memory.limit=64MiB"]);
    let node = typed_client(&server);
    let client = NacosClient::connect(&node, "a");
    for (operation, members, text) in [
        ("ACQUIRE", json!({"key": "n".repeat(513)}), "512 bytes"),
        ("ACQUIRE", json!({"key": null}), "512 bytes"),
        ("ACQUIRE", json!({"owner": "o".repeat(257)}), "256 bytes"),
        ("ACQUIRE", json!({"lockType": "OTHER"}), "lockType"),
        ("ACQUIRE", json!({"expiredTime": 0}), "expiredTime"),
        ("EXPIRE", json!({}), "no Handler"),
    ] {
        let response = client.call(operation, "k", &members);
        assert_eq!([&response["resultCode"], &response["errorCode"]], [500, 400], "{response}");
        assert!(response["message"].to_string().contains(text), "{response}");
    }
    for (name, owner, lease_ms) in [(" ", "a", 1), ("k", "", 1), ("k", "a", LONG_MS + 1)] {
        assert!(node.try_acquire(name, owner, lease_ms).unwrap_err().starts_with("3 "));
    }
    assert_eq!(metric(&server, r#"nacre_lock_requests_total{outcome="invalid"}"#), Some(5.0));
    for (name, requested, lease_ms) in [("default", -1, 30_000), ("k", i64::MAX, LONG_MS)] {
        assert_eq!(
            client.call("ACQUIRE", name, &json!({"expiredTime": requested}))["result"],
            true
        );
        assert_eq!(node.get_lock(name).unwrap().holder.unwrap().lease_ms, lease_ms);
    }

    let waiters = acquire_until_rejected(
        &node,
        |owner| json!({"key": "k", "owner": owner, "waitTime": LONG_MS}),
    );
    assert_eq!(waiters.iter().map(|(_, accepted, _)| accepted).sum::<usize>(), 1_024);
    assert!(waiters[0].2["message"].to_string().contains("1024 waiters"), "{}", waiters[0].2);
    assert_eq!(metric(&server, r#"nacre_limit_reached_total{limit="lock_waiters"}"#), Some(32.0));
    assert_eq!(metric(&server, "nacre_lock_waiters"), Some(1_024.0));
    drop(waiters);

    nearly_exhaust_memory(&server, &client);
    let holders = acquire_until_rejected(
        &node,
        |id| json!({"key": format!("{id:512}"), "owner": format!("{id:256}")}),
    );
    assert!(holders[0].2["message"].to_string().contains("memory budget"), "{}", holders[0].2);
    assert_eq!(client.hold_count("RENEW", "k"), Some(1));
    assert_eq!(client.hold_count("RELEASE", "k"), Some(0));
    drop((holders, client));
    wait_until("all locks are released", || metric(&server, "nacre_locks_held") == Some(0.0));
    wait_for("memory for a lock", || node.try_acquire("k", "a", 1));
}

#[test]
fn client_that_disconnects_during_a_server_stall_keeps_its_lock() {
    let server = Server::start();
    let node = typed_client(&server);
    let client = NacosClient::connect(&node, "a");
    assert_eq!(client.hold_count("ACQUIRE", "k"), Some(1));
    let pid = Pid::from_raw(server.pid() as i32).expect("a pid");
    kill_process(pid, Signal::STOP).expect("stop the server");
    // Stall the server for 4 s, because an idle core mistakes up to 1 s of a stall for sleep.
    std::thread::sleep(Duration::from_secs(4));
    client.client.kill();
    kill_process(pid, Signal::CONT).expect("continue the server");
    assert_throughout(Duration::from_millis(500), || {
        assert_eq!(node.lock_holder("k").as_deref(), Some("a"))
    });
}

#[test]
fn fencing_tokens_increase_after_a_crash_and_a_restore_waits_out_leases() {
    const LEASE_MS: u32 = 2_000;
    let mut server = Server::start();
    let first = typed_client(&server).acquire("k", "a", LEASE_MS, 0).expect("a free lock");
    let backups = Directory::new("lock-backup");
    let backup = backups.path().join("backup").display().to_string();
    run_tool(&data_dir(&server), &["backup", &backup]).expect_ok();
    server.kill_and_restart();
    let second = typed_client(&server).acquire("k", "b", LEASE_MS, LONG_MS).expect("a grant");
    assert!(second > first);
    server.kill();

    let home = Directory::new("lock-restore");
    run_tool(&home.path().join("data"), &["restore", &backup]).expect_ok();
    let started = Instant::now();
    let restored = Server::start_in(home, &[], &[]);
    // The node must refuse even this new lock, since it could have been granted after the backup.
    let third = wait_for("the end of the waiting period", || {
        let result = typed_client(&restored).try_acquire("other", "c", LEASE_MS);
        result.inspect_err(|status| assert!(status.contains("restored from a backup"), "{status}"))
    });
    assert!(started.elapsed() >= Duration::from_millis(LEASE_MS.into()));
    assert!(third.expect("a free lock") > second);
}

/// Takes and releases a lock with `lease_ms`, runs `nacre cluster recover` and restarts the node.
fn start_recovered_server(lease_ms: u32) -> Server {
    let mut server = Server::start();
    typed_client(&server).acquire("k", "a", lease_ms, 0).expect("a free lock");
    typed_client(&server).release("k", "a", 0);
    server.kill();
    server.run_command(&["cluster", "recover"]).expect_ok();
    server.add_arguments(&["-Dnacre.log=warn,nacre::locks=info"]);
    server.start_again();
    server
}

#[test]
fn locks_blocked_by_recovery_raise_an_alert_until_an_operator_unblocks_them() {
    const UNBLOCK: &str = "`nacre cluster unblock-locks`";
    let mut server = start_recovered_server(LONG_MS);
    let error = typed_client(&server).try_acquire("other", "b", 1).unwrap_err();
    assert!(error.starts_with("14 ") && error.contains(UNBLOCK), "{error}");
    let ToolOutput { exit, stdout: status, .. } = server.run_command(&["status"]);
    assert_eq!(exit, 1, "{status}");
    assert!(status.contains("ALERT locks-blocked") && status.contains(UNBLOCK), "{status}");
    assert!(metric(&server, "nacre_locks_blocked_seconds") > Some(1_000.0));

    assert_eq!(unblock_locks(&server), "locks are available again\n");
    assert_eq!(metric(&server, "nacre_locks_blocked_seconds"), Some(0.0));
    server.kill_and_restart();
    server.run_command(&["status"]).expect_ok();
    assert_eq!(unblock_locks(&server), "locks are not blocked\n");
    assert!(typed_client(&server).try_acquire("other", "b", 1).expect("a response").is_some());
}

#[test]
fn restart_after_the_recovery_wait_does_not_block_locks_again() {
    let mut server = start_recovered_server(1_000);
    wait_until("the waiting period ends", || server.log().contains("wait has ended"));
    server.kill_and_restart();
    assert_eq!(unblock_locks(&server), "locks are not blocked\n");
}
