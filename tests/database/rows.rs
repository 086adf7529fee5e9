//! Tests that database rows are the source of truth: startup, SQL edits, invalid rows and restores.

use crate::database::nacos;
use crate::database::support::*;
use nacre_testkit::database::{DatabaseServer, Kind};

/// Inserts a row without history. `tenant` and `content` are SQL expressions.
fn insert_row(engine: &DatabaseServer, tenant: &str, data_id: &str, content: &str) {
    engine.sql(&format!(
        "INSERT INTO config_info (data_id, group_id, tenant_id, content) \
         VALUES ('{data_id}', 'g', {tenant}, {content})"
    ));
}

pub fn starting_and_reading_leave_the_tables_unchanged(engine: &mut DatabaseServer) {
    let mut node = start_node(engine, &[]);
    for name in ["plain", "restored", "half", "diverged"] {
        publish_ok(&node, name, "ours");
    }
    assert_eq!(publish_with(&node, "betaIps: 127.0.0.1", "dataId=beta&content=b").text(), "true");
    remove_config(&node, "restored");
    node.terminate();
    insert_row(engine, "''", "restored", "'from a dump'");
    nacos::delete_config(engine, "", "half");
    nacos::remove_beta(engine, "", "beta");
    nacos::update_config(engine, "", "diverged", "theirs");
    nacos::insert_config(engine, "", "of-2", "two");
    nacos::insert_config(engine, "public", "of-3", "three");

    let before = engine.dump();
    assert!(before.contains("from a dump"), "{before}");
    node.start_again();
    for (name, expected) in [
        ("plain", "ours"),
        ("restored", "from a dump"),
        ("diverged", "theirs"),
        ("of-2", "two"),
        ("of-3", "three"),
    ] {
        assert_eq!(read_config(&node, name).as_deref(), Some(expected), "{name}");
        let history = format!("/nacos/v1/cs/history?search=accurate&dataId={name}&group=g");
        assert_eq!(call(&node, "GET", &history, "").status, 200);
    }
    let report = status(&node);
    assert!(report.contains("PROBLEMS (2)") && report.contains("\"half\""), "{report}");
    assert_eq!([read_config(&node, "half"), read_config(&node, "beta")], [None, None]);
    node.terminate();
    assert_eq!(engine.dump(), before);

    // Polling the database must not modify its tables.
    let tables = ["config_info", "config_info_gray", "config_tags_relation", "his_config_info"];
    let rows = || tables.map(|table| engine.sql(&format!("SELECT * FROM {table}")));
    let before = rows();
    node.start_again();
    wait_for_database_poll(engine, &node);
    assert_eq!(rows(), before);
}

pub fn deletion_by_nacos_2_takes_effect_without_a_database_write(engine: &mut DatabaseServer) {
    let mut node = start_node(engine, &[]);
    let names = ["deleted", "published", "restored"];
    names.iter().for_each(|name| publish_ok(&node, name, "ours"));
    assert_eq!(node.run_command(&["status"]).exit, 0);
    names.iter().for_each(|name| nacos::delete_config(engine, "", name));
    for name in names {
        wait_for_content(&node, name, None);
    }
    until("the rows are reported", || status(&node).contains("PROBLEMS (3)"));
    assert_eq!(node.run_command(&["status"]).exit, 1);
    assert_eq!(engine.sql("SELECT tenant_id FROM config_info"), ["public"; 3]);
    assert_eq!(engine.sql("SELECT COUNT(*) FROM his_config_info"), ["9"]);
    node.terminate();
    node.start_again();
    assert_eq!(names.map(|name| read_config(&node, name)), [None, None, None]);

    remove_config(&node, "deleted");
    publish_ok(&node, "published", "again");
    insert_row(engine, "''", "restored", "'ours'");
    wait_for_content(&node, "restored", Some("ours"));
    let rows = engine.sql("SELECT content FROM config_info ORDER BY content");
    assert_eq!(rows, ["again", "again", "ours", "ours"]);
    let kept = "SELECT content FROM his_config_info WHERE tenant_id = 'public' AND op_type = 'D'";
    assert_eq!(engine.sql(kept), ["ours"; 2]);
    until("no problem is left", || node.run_command(&["status"]).exit == 0);
}

pub fn a_restored_row_survives_a_restart(engine: &mut DatabaseServer) {
    insert_row(engine, "''", "c", "'precious'");
    let (mut node, other) = (start_node(engine, &[]), start_node(engine, &[]));
    remove_config(&node, "c");
    insert_row(engine, "''", "c", "'restored'");
    wait_for_content(&node, "c", Some("restored"));
    wait_for_content(&other, "c", Some("restored"));
    node.terminate();
    node.start_again();
    assert_eq!(read_config(&node, "c").as_deref(), Some("restored"));
    // Removing a duplicate row must not delete the config, even if history has an old deletion.
    nacos::delete_config(engine, "", "c");
    for _ in 0..2 {
        wait_for_database_poll(engine, &node);
        wait_for_database_poll(engine, &other);
    }
    insert_row(engine, "'public'", "c", "'again'");
    insert_row(engine, "''", "c", "'again'");
    wait_for_database_poll(engine, &node);
    engine.sql("DELETE FROM config_info WHERE tenant_id = ''");
    wait_for_database_poll(engine, &node);
    assert_eq!(engine.sql("SELECT content FROM config_info"), ["again"]);
    assert_eq!(read_config(&node, "c").as_deref(), Some("again"));
}

pub fn sql_edits_are_served_and_do_not_block_publishes(engine: &mut DatabaseServer) {
    let mut node = start_node(engine, &[]);
    let mut names = Vec::new();
    let columns = ["", ", md5 = md5('edited')", ", md5 = md5('edited'), gmt_modified = NOW()"];
    for tenant in ["", "public"] {
        for (number, more) in columns.iter().enumerate() {
            let name = format!("c{number}{tenant}");
            publish_ok(&node, &name, "first");
            publish_ok(&node, &name, "second");
            engine.sql(&format!(
                "UPDATE config_info SET content = 'edited'{more} \
                 WHERE data_id = '{name}' AND tenant_id = '{tenant}'"
            ));
            wait_for_content(&node, &name, Some("edited"));
            names.push(name);
        }
    }
    node.terminate();
    node.start_again();
    let cas = format!("casMd5: {}", nacos::md5("edited"));
    for name in &names {
        assert_eq!(read_config(&node, name).as_deref(), Some("edited"), "{name}");
        assert_eq!(publish_with(&node, &cas, &format!("dataId={name}&content=new")).text(), "true");
    }
    assert_eq!(engine.sql("SELECT DISTINCT content FROM config_info"), ["new"]);

    // A bulk SQL update of many configs is read in batches.
    nacos::add_beta(engine, "public", "c2", "gray", "127.0.0.1");
    wait_for_content(&node, "c2", Some("gray"));
    engine.sql("UPDATE config_info SET content = data_id");
    for name in &names {
        wait_for_content(&node, name, Some(if name == "c2" { "gray" } else { name }));
    }

    engine.sql("UPDATE config_info SET type = 'yaml' WHERE data_id = 'c0'");
    let details = "/nacos/v1/cs/configs?show=all&dataId=c0&group=g";
    until("the type is served", || call(&node, "GET", details, "").json()["type"] == "yaml");

    // Conflicting edits to a config's duplicate rows are reported; a publish saves both to history.
    engine.sql("UPDATE config_info SET content = CONCAT('in-', tenant_id) WHERE data_id = 'c1'");
    until("the conflict is reported", || status(&node).contains("conflicting rows"));
    publish_ok(&node, "c1", "resolved");
    until("the conflict is resolved", || !status(&node).contains("PROBLEMS"));
    let kept = "SELECT content FROM his_config_info WHERE content LIKE 'in-%' ORDER BY content";
    assert_eq!(engine.sql(kept), ["in-", "in-public"]);
}

pub fn invalid_rows_are_reported_and_do_not_affect_valid_rows(engine: &mut DatabaseServer) {
    if engine.kind() == Kind::PostgreSql {
        let unchecked = "DROP DATABASE nacos; \
                         CREATE DATABASE nacos OWNER nacos ENCODING 'SQL_ASCII' TEMPLATE template0";
        engine.try_admin_sql(unchecked).expect("make a database that accepts any bytes");
        engine.create_tables();
    }
    insert_row(engine, "NULL", "no-tenant", "'x'");
    insert_row(engine, "'public'", "good", "'fine'");
    insert_row(engine, "'public'", "odd-time", "'timeless'");
    engine.sql(
        "INSERT INTO config_info_gray (data_id, group_id, tenant_id, content, gray_name, \
         gray_rule) VALUES ('good', 'g', 'public', 'x', 'broken', 'not json'); \
         INSERT INTO permissions (role, resource, action) VALUES ('ops', 'a:*:*', 'all')",
    );
    let problems = ["\"no-tenant\"", "invalid UTF-8", "gray release \"broken\"", "role \"ops\""];
    if engine.kind() == Kind::PostgreSql {
        engine.sql("UPDATE config_info SET gmt_modified = 'infinity' WHERE data_id = 'odd-time'");
        insert_row(engine, "'public'", "binary", "E'a\\xff'");
    } else {
        engine.sql(
            "SET sql_mode = ''; \
             UPDATE config_info SET gmt_modified = 0 WHERE data_id = 'odd-time'; \
             ALTER TABLE config_info MODIFY content longblob NOT NULL",
        );
        insert_row(engine, "'public'", "binary", "x'61ff'");
        insert_row(engine, "'public'", "large", "REPEAT('x', 2000000)");
        engine.try_admin_sql("SET GLOBAL max_allowed_packet = 1048576").expect("lower the limit");
    }
    let node = start_node(engine, &[]);
    assert_eq!(read_config(&node, "good").as_deref(), Some("fine"));
    assert_eq!(read_config(&node, "odd-time").as_deref(), Some("timeless"));
    let report = status(&node);
    for problem in &problems {
        assert!(report.contains(problem), "{problem}: {report}");
    }
    let count = || metric(&node, "nacre_database_problems");
    until("the problems are counted", || count() == Some(problems.len() as f64));
    if engine.kind() == Kind::MariaDb {
        assert_eq!(read_config(&node, "large").map(|text| text.len()), Some(2_000_000));
        assert_eq!(publish(&node, "too-large", &"x".repeat(1_100_000), "").text(), "false");
    }
    publish_ok(&node, "good", "better");
    publish_ok(&node, "odd-time", "timely");
    assert_eq!(engine.sql("SELECT gray_name FROM config_info_gray"), ["broken"]);
    engine.sql(
        "DELETE FROM config_info WHERE data_id IN ('no-tenant', 'binary'); \
         DELETE FROM config_info_gray; DELETE FROM permissions",
    );
    until("no problem is left", || count() == Some(0.0));
}

pub fn configs_stay_served_during_a_database_restore(engine: &mut DatabaseServer) {
    let node = start_node(engine, &[]);
    for number in 0..12 {
        publish_ok(&node, &format!("c{number}"), "dumped");
    }
    let dump = engine.dump();
    publish_ok(&node, "c0", "later");
    publish_ok(&node, "new", "later");
    engine.sql("TRUNCATE TABLE config_info");
    until("a restore is suspected", || status(&node).contains("as during a restore"));
    assert_eq!(read_config(&node, "c5").as_deref(), Some("dumped"));
    // The node reconnects while only some of the tables exist.
    engine.sql("DROP TABLE config_info_gray");
    until("the node detects the missing table", || node.log_tail().contains("older Nacos"));
    engine.sql(&dump);
    wait_for_content(&node, "c0", Some("dumped"));
    wait_for_content(&node, "new", None);
    until("gray releases work again", || {
        publish_with(&node, "betaIps: 127.0.0.1", "dataId=c1&content=gray").text() == "true"
    });
    // After the restore, the history table reuses IDs that the node has already seen.
    nacos::delete_config(engine, "", "c2");
    wait_for_content(&node, "c2", None);
    remove_config(&node, "c2");
    until("no problem is left", || !status(&node).contains("PROBLEMS"));
}
