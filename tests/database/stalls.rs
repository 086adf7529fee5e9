//! Row and table locks, and a database that responds late or not at all.

use crate::database::accounts::login;
use crate::database::configs::{read_long_poll_response, start_config_long_poll};
use crate::database::nacos;
use crate::database::relay::Relay;
use crate::database::support::*;
use nacre_testkit::database::{DatabaseServer, Kind};
use nacre_testkit::http::send_with;
use std::thread;

const LOCK_ROW: &str = "BEGIN; UPDATE config_info SET app_name = 'x' \
    WHERE data_id = 'locked' AND group_id = 'g' AND tenant_id = 'public'";

pub fn a_locked_row_blocks_only_its_own_config(engine: &mut DatabaseServer) {
    let long_timeout = start_node(engine, &[&engine.url(&engine.socket_timeout_param(600))]);
    let short_timeout = start_node(engine, &[&engine.url(&engine.socket_timeout_param(3))]);
    publish_ok(&long_timeout, "locked", "before");
    thread::scope(|scope| {
        let lock = engine.open_session(LOCK_ROW);
        let waiting = scope.spawn(|| publish_ok(&long_timeout, "locked", "after"));
        // By the time this write times out, the spawned write is also waiting for the row lock.
        let rejected = publish(&short_timeout, "locked", "never", "");
        assert_eq!(rejected.status, 503, "{}", rejected.text());
        publish_ok(&long_timeout, "other", "ours");
        nacos::insert_config(engine, "dev", "unrelated", "x");
        nacos::update_config(engine, "public", "other", "theirs");
        wait_for_content(&long_timeout, "other", Some("theirs"));
        assert!(!waiting.is_finished());
        drop(lock);
    });
    wait_for_content(&short_timeout, "locked", Some("after"));
    let written = engine.sql("SELECT COUNT(*) FROM his_config_info WHERE data_id = 'locked'");
    assert_eq!(written, ["4"], "the rejected write was not applied later");
    let timeouts = "nacre_database_refused_total{reason=\"timeout\"}";
    until("the timeout is counted", || metric(&short_timeout, timeouts) == Some(1.0));
}

pub fn changes_arrive_during_and_after_a_table_lock(engine: &mut DatabaseServer) {
    let node = start_node(engine, &[&engine.url(&engine.socket_timeout_param(3))]);
    publish_ok(&node, "c", "one");
    let lock = |table: &str| match engine.kind() {
        Kind::MariaDb => engine.open_session(&format!("LOCK TABLES {table} WRITE")),
        Kind::PostgreSql => engine.open_session(&format!("BEGIN; LOCK TABLE {table}")),
    };
    let history = lock("his_config_info");
    engine.sql("UPDATE config_info SET content = 'during'");
    wait_for_content(&node, "c", Some("during"));
    assert!(
        read_long_poll_response(start_config_long_poll(&node, "c", "one")).starts_with('c'),
        "an outdated listener is notified"
    );
    drop(history);
    let permissions = lock("permissions");
    assert!(read_long_poll_response(start_config_long_poll(&node, "c", "one")).starts_with('c'));
    drop(permissions);
    let configs = lock("config_info");
    until("the lock is reported", || status(&node).contains("is locked"));
    drop(configs);
    engine.sql("UPDATE config_info SET content = 'after'");
    wait_for_content(&node, "c", Some("after"));
    until("the problem clears", || !status(&node).contains("is locked"));
}

pub fn sql_edit_never_sends_listeners_older_content(engine: &mut DatabaseServer) {
    nacos::insert_config(engine, "", "c0", "old");
    nacos::insert_config(engine, "", "c1", "old");
    // With 2,025 more rows, the node needs three polls to scan the whole table.
    engine.sql(
        "INSERT INTO config_info (data_id, group_id, tenant_id, content) \
         WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 45) \
         SELECT CONCAT(a.i, '-', b.i), 'g', 'dev', 'x' FROM n a, n b",
    );
    let node = start_node(engine, &[]);
    // Simulate a client that has seen each edit of config `c0` on another node. The stale MD5 of
    // config `c1` makes the long poll return immediately.
    let listen = |md5: &str| {
        let form = format!("Listening-Configs=c0%02g%02{md5}%01c1%02g%02{}%01", nacos::md5("x"));
        let lines =
            "content-type: application/x-www-form-urlencoded\r\nlong-pulling-timeout: 30000\r\n";
        let response =
            send_with(&node, "POST", "/nacos/v1/cs/configs/listener", lines, form.as_bytes());
        response.text().trim_end().to_owned()
    };
    for edit in ["one", "two", "three"] {
        engine.sql(&format!("UPDATE config_info SET content = '{edit}' WHERE data_id = 'c0'"));
        assert_eq!(listen(&nacos::md5(edit)), "c1%02g%01", "{edit}");
        assert_eq!(read_config(&node, "c0").as_deref(), Some(edit));
    }
    engine.sql("DELETE FROM config_info WHERE data_id = 'c0'");
    assert!(listen(&nacos::md5("edited before the deletion")).contains("c0"));
    assert_eq!(read_config(&node, "c0"), None);
}

pub fn a_stalled_database_times_out_and_recovers(engine: &mut DatabaseServer) {
    let relay = Relay::start(engine, None);
    let node = start_node(engine, &[&relay.url(engine, &engine.socket_timeout_param(2))]);
    until("a write is accepted", || publish(&node, "c", "one", "").text() == "true");
    relay.set_stalled(true);
    assert_eq!(publish(&node, "c", "never", "").status, 503);
    until("the timeout is reported", || status(&node).contains("within socketTimeout"));
    assert_eq!(read_config(&node, "c").as_deref(), Some("one"));
    nacos::insert_config(engine, "public", "meanwhile", "x");
    relay.set_stalled(false);
    wait_for_content(&node, "meanwhile", Some("x"));
    assert_eq!(engine.sql("SELECT DISTINCT content FROM config_info WHERE data_id = 'c'"), ["one"]);
    until("writes are accepted again", || publish(&node, "c", "two", "").text() == "true");
}

pub fn logins_work_after_a_slow_database_start(engine: &mut DatabaseServer) {
    let mut node = start_node(engine, &["nacos.core.auth.enabled=true"]);
    assert_eq!(call(&node, "POST", "/nacos/v3/auth/user/admin", "password=secret-1").status, 200);
    let token = login(&node, "nacos", "secret-1").json()["accessToken"].clone();
    node.terminate();
    engine.kill();
    node.respawn();
    until("the node waits", || node.log_tail().contains("the database is unavailable"));
    engine.start_again();
    node.wait_ready();
    let token = token.as_str().expect("a token");
    let read = format!("/nacos/v1/cs/configs?dataId=c&group=g&accessToken={token}");
    assert_eq!(call(&node, "GET", &read, "").status, 404);
    assert_eq!(login(&node, "nacos", "secret-1").status, 200);
}

/// Since MariaDB 12, `read_only` is an enum instead of a number.
#[test]
fn read_only_database_is_detected_from_mariadb_12_enum_values() {
    crate::database::with_tables(Kind::MariaDb, |engine| {
        for (word, status) in [("'OFF'             ", 200), ("'NO_LOCK_NO_ADMIN'", 503)] {
            let relay = Relay::start(engine, Some(("@@global.read_only", word)));
            let node = start_node(engine, &[&relay.url(engine, "useSSL=false")]);
            assert_eq!(publish(&node, "c", "one", "").status, status, "{word}");
        }
    });
}
