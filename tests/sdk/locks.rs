//! The lock clients of Java 3.1 and 3.2, which send no owner and neither wait nor renew.

use crate::sdk::driver::SdkDriver;
use nacre_testkit::http::{self, metric};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::prepared::can_run_sdk_driver;
use nacre_testkit::wait::until;
use serde_json::json;

const LONG_LEASE_MS: u32 = 1_800_000;

fn connect(driver: &mut SdkDriver, client: &str, server: &str) {
    let login =
        json!({"client": client, "server": server, "username": "nacos", "password": "secret-1"});
    driver.call_ok("connect_lock", login);
    // A node may not have applied the user yet.
    until("the client works", || lock_op(driver, "unlock", client, "probe") == Ok(false));
}

fn lock_op(driver: &mut SdkDriver, op: &str, client: &str, key: &str) -> Result<bool, String> {
    let request = json!({"client": client, "key": key, "lease_ms": LONG_LEASE_MS});
    driver.call(op, request).map(|result| result == true)
}

#[test]
fn java_clients_exclude_each_other_and_keep_locks_through_restarts() {
    if !can_run_sdk_driver("java-3.1.1") || !can_run_sdk_driver("java-3.2.1") {
        return;
    }
    let [mut old, mut new] = ["java-3.1.1", "java-3.2.1"].map(SdkDriver::start);
    let settings = ["nacos.core.auth.enabled=true", nacre_testkit::testbed::STABLE_LEADER];
    let mut nodes = Nodes::start_with(3, &settings);
    let [first, second, third] = [0, 1, 2].map(|node| nodes.nodes[node].address());
    let post = |node: usize, target: &str| {
        let response = http::request(&nodes.nodes[node], "POST", target).try_send();
        response.is_ok_and(|response| response.status == 200)
    };
    until("create the admin", || post(0, "/nacos/v3/auth/user/admin?password=secret-1"));
    let login = "/nacos/v1/auth/login?username=nacos&password=secret-1";
    until("a login on each node", || (0..3).all(|node| post(node, login)));
    for driver in [&mut old, &mut new] {
        connect(driver, "holder", &format!("{first},{third}"));
        connect(driver, "other", &second);
    }
    new.call_ok("connect_lock", json!({"client": "anonymous", "server": second}));
    let denied = lock_op(&mut new, "lock", "anonymous", "new").unwrap_err();
    assert!(denied.contains("403"), "{denied}");

    for (driver, key) in [(&mut old, "old"), (&mut new, "new")] {
        assert_eq!(lock_op(driver, "lock", "holder", key), Ok(true));
        assert_eq!(lock_op(driver, "lock", "holder", key), Ok(false), "it is not reentrant");
        assert_eq!(lock_op(driver, "unlock", "other", key), Ok(false));
    }
    for node in [0, 2] {
        assert!(nodes.nodes[node].terminate().success());
        nodes.nodes[node].start_again();
    }
    until("both holders reconnect", || {
        metric(&nodes.nodes[0], "nacre_connections{module=\"lock\"}") == Some(2.0)
    });
    for (driver, key) in [(&mut old, "old"), (&mut new, "new")] {
        assert_eq!(lock_op(driver, "lock", "other", key), Ok(false), "the restart freed the lock");
        assert_eq!(lock_op(driver, "unlock", "holder", key), Ok(true));
        let short = json!({"client": "other", "key": key, "lease_ms": 1});
        assert_eq!(driver.call_ok("lock", short), true);
        until("the lease expires", || lock_op(driver, "lock", "holder", key) == Ok(true));
    }

    new.call_ok("close_lock", json!({"client": "holder"}));
    until("a shutdown releases the lock", || lock_op(&mut old, "lock", "other", "new") == Ok(true));
    drop(old);
    until("a crash releases the lock", || lock_op(&mut new, "lock", "other", "old") == Ok(true));
}
