//! Settings and schemas that only PostgreSQL has.

use crate::database::support::*;
use crate::database::{nacos, with_tables};
use nacre_testkit::database::Kind;

#[test]
fn every_form_of_the_tz_variable_is_accepted() {
    with_tables(Kind::PostgreSql, |engine| {
        for (zone, hours) in [
            (":/etc/localtime", None),
            (":Asia/Shanghai", Some(8)),
            ("CST-8", Some(8)),
            ("", Some(0)),
        ] {
            let node = start_node_with_env(engine, ("TZ", zone));
            publish_ok(&node, "c", "one");
            let offset = engine.sql(
                "SELECT DISTINCT CAST(EXTRACT(EPOCH FROM gmt_modified - \
                 (NOW() AT TIME ZONE 'UTC')) / 3600 AS integer) FROM config_info",
            );
            assert!(
                hours.is_none_or(|hours: i32| offset == [hours.to_string()]),
                "{zone}: {offset:?}"
            );
            remove_config(&node, "c");
        }
    });
}

/// A transaction pooler shares server connections between clients, so no session state may remain.
#[test]
fn no_setting_or_prepared_statement_outlasts_a_transaction() {
    with_tables(Kind::PostgreSql, |engine| {
        engine.sql(
            "CREATE FUNCTION unprepared() RETURNS boolean LANGUAGE sql \
             AS 'SELECT COUNT(*) = 0 FROM pg_prepared_statements'",
        );
        engine.sql("ALTER TABLE config_info ADD CHECK (unprepared())");
        let node = start_node(engine, &[&engine.url("currentSchema=public")]);
        publish_ok(&node, "c", "one");
        nacos::update_config(engine, "public", "c", "two");
        wait_for_content(&node, "c", Some("two"));
        let idle = "SELECT query FROM pg_stat_activity \
                    WHERE application_name = 'nacre' AND state = 'idle'";
        until("a poll ends with a commit", || engine.sql(idle) == ["COMMIT"]);
    });
}

#[test]
fn quotas_are_stored_even_if_table_columns_lack_defaults() {
    with_tables(Kind::PostgreSql, |engine| {
        let node = start_node(engine, &[]);
        for (table, scope) in [("tenant_capacity", "tenant"), ("group_capacity", "group")] {
            engine.sql(&format!(
                "ALTER TABLE {table} ALTER usage DROP DEFAULT, ALTER max_history_count DROP DEFAULT"
            ));
            call(&node, "POST", "/nacos/v1/cs/capacity", &format!("{scope}=a&quota=7"));
            assert_eq!(engine.sql(&format!("SELECT quota FROM {table}")), ["7"]);
        }
    });
}

#[test]
fn naming_mode_does_not_read_the_config_tables() {
    with_tables(Kind::PostgreSql, |engine| {
        engine.sql("ALTER TABLE his_config_info RENAME COLUMN nid TO unreadable");
        wait_for_database_poll(engine, &start_node(engine, &["nacos.functionMode=naming"]));
    });
}
