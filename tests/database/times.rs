//! Tests of time zones and clocks. Nacos polls for rows whose `gmt_modified` is at or after its
//! last poll, in its JDBC URL's time zone, and ignores a row older than its cached one.

use crate::database::support::*;
use nacre_testkit::database::Kind;
use std::time::UNIX_EPOCH;

#[test]
fn timestamps_are_written_in_the_time_zone_of_the_jdbc_url() {
    crate::database::with_tables(Kind::MariaDb, |engine| {
        engine.try_admin_sql("SET GLOBAL time_zone = '+00:00'").expect("set the server's zone");
        let shanghai = || engine.sql("SELECT UTC_TIMESTAMP(3) + INTERVAL 8 HOUR").remove(0);
        let node = start_node(engine, &[&engine.url("serverTimezone=Asia/Shanghai")]);
        assert!(node.log_tail().contains("serverTimezone is ahead"), "{}", node.log_tail());
        let last_poll = shanghai();
        publish_ok(&node, "c", "one");
        publish_ok(&node, "gone", "one");
        remove_config(&node, "gone");
        assert_eq!(publish_with(&node, "betaIps: 127.0.0.2", "dataId=c&content=b").text(), "true");
        let since = format!("BETWEEN '{last_poll}' AND '{}' + INTERVAL 1 SECOND", shanghai());
        for table in ["config_info", "config_info_gray", "his_config_info"] {
            let seen = format!("SELECT DISTINCT gmt_modified {since} FROM {table}");
            assert_eq!(engine.sql(&seen), ["1"], "{table}");
        }
        let details = call(&node, "GET", "/nacos/v1/cs/configs?show=all&dataId=c&group=g", "");
        let modified_s = details.json()["modifyTime"].as_u64().expect("a time") / 1_000;
        let now_s = UNIX_EPOCH.elapsed().expect("a clock").as_secs();
        assert!(modified_s.abs_diff(now_s) < 3_600, "times are read in the same zone");

        engine.sql("UPDATE config_info SET gmt_modified = '2037-01-01'");
        publish_ok(&node, "c", "two");
        let years = engine.sql("SELECT DISTINCT YEAR(gmt_modified) FROM config_info");
        assert_eq!(years, ["2037"], "a row's timestamp never decreases");
    });
}

#[test]
fn database_clock_skew_is_reported() {
    crate::database::with_tables(Kind::MariaDb, |engine| {
        let behind = "SET GLOBAL init_connect = 'SET timestamp = UNIX_TIMESTAMP() - 7200'";
        engine.try_admin_sql(behind).expect("set the clock of new sessions");
        let node = start_node(engine, &[]);
        assert!(status(&node).contains("clock is more than 10 s behind"), "{}", status(&node));
        publish_ok(&node, "c", "one");
    });
}
