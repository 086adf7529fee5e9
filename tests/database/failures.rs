//! Database outages and failover.

use crate::database::support::*;
use nacre_testkit::database::{DatabaseServer, Kind};
use nacre_testkit::wait::{POLL_INTERVAL, StopOnDrop};
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

const WRITERS: usize = 4;

pub fn acknowledged_writes_survive_a_database_crash(engine: &mut DatabaseServer) {
    let node = &start_node(engine, &[]);
    publish_ok(node, "known", "one");
    let (is_stopped, mut acknowledged, mut rejected) = (&AtomicBool::new(false), HashMap::new(), 0);
    std::thread::scope(|scope| {
        let write = |writer: usize| {
            let (mut last, mut rejected) = (None, 0);
            for round in 0.. {
                if is_stopped.load(Ordering::Relaxed) {
                    break;
                }
                let response = publish(node, &format!("w{writer}"), &round.to_string(), "");
                match response.text() {
                    "true" => last = Some(round),
                    _ => {
                        rejected += 1;
                        std::thread::sleep(POLL_INTERVAL);
                    }
                }
            }
            (format!("w{writer}"), last, rejected)
        };
        let stop = StopOnDrop(is_stopped);
        let writers: Vec<_> =
            (0..WRITERS).map(|writer| scope.spawn(move || write(writer))).collect();
        for _ in 0..3 {
            let before = engine.sql("SELECT MAX(nid) FROM his_config_info");
            until("new writes", || engine.sql("SELECT MAX(nid) FROM his_config_info") != before);
            engine.kill();
            until("writes are rejected", || {
                publish(node, "other", "x", "").text().contains("The database is unavailable")
            });
            until("the console shows the cause", || {
                let alerts = call(node, "GET", "/nacos/v3/console/nacre/alerts", "").json();
                alerts["data"]["writesRejected"][0] == "database"
            });
            assert_eq!(read_config(node, "known").as_deref(), Some("one"), "reads work");
            let instance = "serviceName=s&ip=10.0.0.1&port=80";
            let response = call(node, "POST", "/nacos/v1/ns/instance", instance);
            assert_eq!(response.text(), "ok", "ephemeral instances need no database");
            engine.start_again();
            until("writes resume", || publish(node, "other", "x", "").text() == "true");
        }
        drop(stop);
        for writer in writers {
            let (name, last, count) = writer.join().expect("a writer");
            acknowledged.insert(name, last.expect("some were acknowledged"));
            rejected += count;
        }
    });
    assert!(rejected > 0, "the writers saw the outages");
    for (name, last) in acknowledged {
        let rows = engine.sql(&format!("SELECT content FROM config_info WHERE data_id = '{name}'"));
        let stored: i32 = rows[0].parse().expect("a round");
        // A write whose response was lost may have been applied.
        assert!(stored >= last, "{name}: {stored} is stored, {last} was acknowledged");
        wait_for_content(node, &name, Some(&rows[0]));
    }
}

#[test]
fn node_uses_the_writable_database_and_follows_a_failover() {
    let (Some(one), Some(other)) =
        (DatabaseServer::start(Kind::MariaDb), DatabaseServer::start(Kind::MariaDb))
    else {
        return;
    };
    for engine in [&one, &other] {
        engine.create_tables();
    }
    other.try_admin_sql("SET GLOBAL read_only = 1").expect("make it a replica");
    let second = format!("db.url.1=jdbc:mysql://127.0.0.1:{}/nacos", other.port());
    let node = start_node(&one, &["db.num=2", &second]);
    publish_ok(&node, "c", "one");
    assert_eq!(one.sql("SELECT COUNT(*) FROM config_info"), ["2"]);
    // The databases swap roles. The replica has the same rows.
    other.sql(
        "INSERT INTO config_info (data_id, group_id, tenant_id, content, md5) \
               VALUES ('c', 'g', 'public', 'one', 'f97c5d29941bfb1b2fdab0874906ab82')",
    );
    one.try_admin_sql("SET GLOBAL read_only = 1").expect("make it a replica");
    let rejected = publish(&node, "c", "two", "");
    assert!(rejected.text().contains("read-only"), "{}", rejected.text());
    assert_eq!(read_config(&node, "c").as_deref(), Some("one"));
    other.try_admin_sql("SET GLOBAL read_only = 0").expect("make it the master");
    until("writes go to the new master", || publish(&node, "c", "two", "").text() == "true");
    assert_eq!(one.sql("SELECT content FROM config_info WHERE tenant_id = 'public'"), ["one"]);
    assert_eq!(other.sql("SELECT content FROM config_info WHERE tenant_id = 'public'"), ["two"]);
}
