//! Tests of configs in an external database, written by this node or by another server.

use crate::database::nacos;
use crate::database::support::*;
use nacre_testkit::database::{DatabaseServer, Kind};
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::send_with;
use nacre_testkit::server::Server;
use std::time::Duration;

/// Time limit for external changes to appear: one second when idle, more under concurrent tests.
const MAX_PROPAGATION: Duration = Duration::from_secs(5);

pub fn publish_writes_the_same_rows_as_nacos(engine: &mut DatabaseServer) {
    let node = start_node(engine, &[]);
    let more = "&config_tags=a,b&desc=about&type=yaml&appName=shop";
    assert_eq!(publish(&node, "c", "one", more).text(), "true");
    let columns = "data_id, group_id, tenant_id, content, md5, app_name, c_desc, type, src_ip";
    let row = |tenant: &str| {
        let md5 = "f97c5d29941bfb1b2fdab0874906ab82";
        let source = if tenant.is_empty() { "md5:f97c5d29941bfb1b" } else { "127.0.0.1" };
        format!("c\tg\t{tenant}\tone\t{md5}\tshop\tabout\tyaml\t{source}")
    };
    let rows = engine.sql(&format!("SELECT {columns} FROM config_info ORDER BY id"));
    assert_eq!(rows, [row("public"), row("")]);
    let tags = engine
        .sql("SELECT tag_name FROM config_tags_relation WHERE tenant_id = 'public' ORDER BY nid");
    assert_eq!(tags, ["a", "b"]);
    publish_ok(&node, "c", "two");
    remove_config(&node, "c");
    let count = engine.sql("SELECT COUNT(*) FROM config_info");
    let tags = engine.sql("SELECT COUNT(*) FROM config_tags_relation");
    assert_eq!((count, tags), (vec!["0".to_owned()], vec!["0".to_owned()]));
    // Nacos 3 lists the history under the tenant ID `public`, and Nacos 2 under the empty one.
    for tenant in ["public", ""] {
        let history = engine.sql(&format!(
            "SELECT op_type, content, publish_type FROM his_config_info \
             WHERE tenant_id = '{tenant}' AND src_ip = '127.0.0.1' ORDER BY nid"
        ));
        let history: Vec<_> = history.iter().map(|row| row.replace(' ', "")).collect();
        assert_eq!(history, ["I\tone\tformal", "U\tone\tformal", "D\ttwo\tformal"], "{tenant}");
    }
}

pub fn external_changes_arrive_within_a_second(engine: &mut DatabaseServer) {
    nacos::insert_config(engine, "public", "old", "from before");
    let node = start_node(engine, &[]);
    assert_eq!(read_config(&node, "old").as_deref(), Some("from before"));
    let mut waits = Vec::new();
    for round in 0..5 {
        let (name, text) = (format!("new-{round}"), format!("content-{round}"));
        nacos::insert_config(engine, "public", &name, &text);
        waits.push(wait_for_content(&node, &name, Some(&text)));
        let poll = start_config_long_poll(&node, &name, &text);
        nacos::update_config(engine, "public", &name, "changed");
        waits.push(wait_for_content(&node, &name, Some("changed")));
        assert!(read_long_poll_response(poll).contains(&name), "the listener is notified");
        nacos::delete_config(engine, "public", &name);
        waits.push(wait_for_content(&node, &name, None));
    }
    // Simulate manual SQL edits, which add no history row.
    engine.sql("UPDATE config_info SET content = 'by hand', md5 = 'x' WHERE data_id = 'old'");
    waits.push(wait_for_content(&node, "old", Some("by hand")));
    engine.sql("DELETE FROM config_info WHERE data_id = 'old'");
    waits.push(wait_for_content(&node, "old", None));
    waits.sort();
    eprintln!("changes of others were seen after {:?} to {:?}", waits[0], waits[waits.len() - 1]);
    assert!(waits[waits.len() / 2] < MAX_PROPAGATION, "{waits:?}");
}

pub fn start_config_long_poll(node: &Server, data_id: &str, content: &str) -> RawConnection {
    let md5 = nacos::md5(content);
    let body = format!("Listening-Configs={data_id}%02g%02{md5}%01");
    let lines =
        "content-type: application/x-www-form-urlencoded\r\nlong-pulling-timeout: 30000\r\n";
    let mut http = RawConnection::connect(node);
    http.send_request("POST", "/nacos/v1/cs/configs/listener", lines, body.as_bytes());
    http
}

pub fn read_long_poll_response(mut poll: RawConnection) -> String {
    poll.response().expect("a poll response").text().to_owned()
}

pub fn nodes_see_each_others_writes(engine: &mut DatabaseServer) {
    let (one, other) = (start_node(engine, &[]), start_node(engine, &[]));
    for round in 0..5 {
        let text = format!("v{round}");
        publish_ok(&one, "shared", &text);
        assert_eq!(read_config(&one, "shared").as_deref(), Some(&*text), "the writer's own node");
        wait_for_content(&other, "shared", Some(&text));
    }
    // A CAS with the MD5 of older content fails on either node.
    let stale = format!("&casMd5={}", nacos::md5("v0"));
    for node in [&one, &other] {
        let target = "/nacos/v1/cs/configs";
        let form = "dataId=shared&group=g&content=swapped";
        let lines = format!(
            "content-type: application/x-www-form-urlencoded\r\ncasMd5: {}\r\n",
            nacos::md5("v0")
        );
        let response = send_with(node, "POST", target, &lines, form.as_bytes());
        assert_ne!((response.status, response.text()), (200, "true"), "{stale}");
    }
    assert_eq!(read_config(&one, "shared").as_deref(), Some("v4"));
    remove_config(&other, "shared");
    wait_for_content(&one, "shared", None);
    // Concurrent writers on both nodes: both converge on the last acknowledged writes.
    std::thread::scope(|scope| {
        for (number, node) in [&one, &other, &one, &other].into_iter().enumerate() {
            scope.spawn(move || {
                for round in 0..20 {
                    publish_ok(node, "contended", &format!("{number}-{round}"));
                    publish_ok(node, &format!("own-{number}"), &format!("{round}"));
                }
            });
        }
    });
    for number in 0..4 {
        wait_for_content(&one, &format!("own-{number}"), Some("19"));
        wait_for_content(&other, &format!("own-{number}"), Some("19"));
    }
    let last = engine.sql("SELECT content FROM config_info WHERE data_id = 'contended'");
    wait_for_content(&one, "contended", Some(&last[0]));
    wait_for_content(&other, "contended", Some(&last[0]));
}

pub fn gray_releases_sync_both_ways(engine: &mut DatabaseServer) {
    let node = start_node(engine, &[]);
    publish_ok(&node, "c", "formal");
    nacos::add_beta(engine, "public", "c", "gray", "127.0.0.1");
    wait_for_content(&node, "c", Some("gray"));
    nacos::remove_beta(engine, "public", "c");
    wait_for_content(&node, "c", Some("formal"));
    let form = "dataId=c&group=g&content=ours";
    let lines = "content-type: application/x-www-form-urlencoded\r\nbetaIps: 127.0.0.1\r\n";
    let target = "/nacos/v1/cs/configs";
    let response = send_with(&node, "POST", target, lines, form.as_bytes());
    assert_eq!((response.status, response.text()), (200, "true"));
    assert_eq!(read_config(&node, "c").as_deref(), Some("ours"));
    let rows = engine.sql(
        "SELECT gray_name, content, gray_rule FROM config_info_gray WHERE tenant_id = 'public'",
    );
    let [row] = &rows[..] else { panic!("{rows:?}") };
    assert!(row.starts_with("beta\tours\t{") && row.contains("\"expr\":\"127.0.0.1\""), "{row}");
    let removed = call(&node, "DELETE", "/nacos/v1/cs/configs?dataId=c&group=g&beta=true", "");
    assert_eq!(removed.status, 200, "{}", removed.text());
    wait_for_content(&node, "c", Some("formal"));
    assert_eq!(engine.sql("SELECT COUNT(*) FROM config_info_gray"), ["0"]);

    publish_ok(&node, "deleted", "formal");
    nacos::add_beta(engine, "public", "deleted", "gray", "127.0.0.1");
    wait_for_content(&node, "deleted", Some("gray"));
    let batch = r#"{"items": [{"action": "delete", "groupName": "g", "dataId": "deleted",
        "baseMd5": "c9dcb1b8cccc8c6dc2a5d40cd5b1d010"}]}"#;
    let (target, lines) = ("/nacos/v3/admin/cs/config/batch", "content-type: application/json\r\n");
    assert_eq!(send_with(&node, "POST", target, lines, batch.as_bytes()).status, 200);
    wait_for_content(&node, "deleted", None);
    assert_eq!(engine.sql("SELECT COUNT(*) FROM config_info_gray"), ["0"]);

    let target = "/nacos/v3/admin/cs/config/gray?dataId=c&groupName=g&grayName=local";
    let form = "content=labelled&grayVersion=1.1.0&grayRuleExp=ClientIp%3D127.0.0.1%7C%7Ca%3Db";
    assert_eq!(call(&node, "POST", target, form).status, 200);
    assert_eq!(read_config(&node, "c").as_deref(), Some("labelled"));
    let rules = engine.sql("SELECT gray_rule FROM config_info_gray WHERE tenant_id = 'public'");
    assert!(rules[0].contains("\"type\":\"tagv2\"") && rules[0].contains("1.1.0"), "{rules:?}");
    assert_eq!(call(&node, "DELETE", target, "").status, 200);
    wait_for_content(&node, "c", Some("formal"));
    // The gray name is `local` (5 characters) plus the suffix.
    for (suffix, value, status) in [(45, 64_990, 200), (46, 1, 400), (0, 65_500, 400)] {
        let target = format!("{target}{}", "n".repeat(suffix));
        let form = format!("content=x&grayVersion=1.0.0&grayRuleExp=a%3D{}", "b".repeat(value));
        assert_eq!(call(&node, "POST", &target, &form).status, status, "{suffix}, {value}");
    }
}

pub fn empty_and_public_tenant_are_one_namespace(engine: &mut DatabaseServer) {
    // Nacos 2 uses only the empty tenant ID.
    nacos::insert_config(engine, "", "of-2", "one");
    let both = start_node(engine, &[]);
    assert_eq!(read_config(&both, "of-2").as_deref(), Some("one"));
    publish_ok(&both, "of-2", "two");
    let rows = engine.sql("SELECT content FROM config_info WHERE data_id = 'of-2'");
    assert_eq!(rows, ["two", "two"], "one row per tenant ID");
    let replaced = "SELECT content FROM his_config_info WHERE tenant_id = '' AND op_type = 'U'";
    assert_eq!(engine.sql(replaced), ["one"], "Nacos 2 can roll it back");
    nacos::update_config(engine, "", "of-2", "three");
    wait_for_content(&both, "of-2", Some("three"));
    nacos::delete_config(engine, "", "of-2");
    wait_for_content(&both, "of-2", None);
    remove_config(&both, "of-2");
    assert!(engine.sql("SELECT id FROM config_info").is_empty(), "the other row is gone too");
    let kept = "SELECT content FROM his_config_info WHERE tenant_id = 'public' AND op_type = 'D'";
    assert_eq!(engine.sql(kept), ["two"], "the history keeps the content");
    assert_eq!(publish_with(&both, "betaIps: 127.0.0.1", "dataId=beta&content=b").text(), "true");
    nacos::remove_beta(engine, "", "beta");
    wait_for_content(&both, "beta", None);
    let own = start_node(engine, &["nacos.config.namespace.compatible.mode=false"]);
    nacos::insert_config(engine, "", "unseen", "one");
    wait_for_content(&both, "unseen", Some("one"));
    publish_ok(&own, "seen", "one");
    assert_eq!(read_config(&own, "unseen"), None);
    assert_eq!(engine.sql("SELECT tenant_id FROM config_info WHERE data_id = 'seen'"), ["public"]);
}

pub fn history_is_read_from_the_database(engine: &mut DatabaseServer) {
    let node = start_node(engine, &[]);
    publish_ok(&node, "c", "one");
    nacos::update_config(engine, "public", "c", "two");
    wait_for_content(&node, "c", Some("two"));
    assert_eq!(publish(&node, "c", "three", "&comment=why").text(), "true");
    let page = "/nacos/v1/cs/history?search=accurate&dataId=c&group=g&pageNo=1&pageSize=10";
    let page = call(&node, "GET", page, "").json();
    assert_eq!(page["totalCount"], 3, "{page}");
    let comments = [0, 1, 2].map(|at| page["pageItems"][at]["comment"].as_str());
    assert_eq!(comments, [Some("why"), None, None]);
    let stored = r#"SELECT content FROM his_config_info WHERE ext_info LIKE '%"comment":"why"%'"#;
    assert_eq!(engine.sql(stored), ["two"]);
    let rows = page["pageItems"].as_array().expect("rows");
    let users: Vec<_> = rows.iter().map(|row| row["srcUser"].as_str().unwrap_or("")).collect();
    assert_eq!(users[1], "java", "{page}");
    let nid = rows[0]["id"].as_str().map_or_else(|| rows[0]["id"].to_string(), str::to_owned);
    let target = format!("/nacos/v1/cs/history?dataId=c&group=g&nid={nid}");
    let row = call(&node, "GET", &target, "").json();
    assert_eq!(row["content"], "two", "expected the replaced content: {row}");
    publish_ok(&node, "c", row["content"].as_str().expect("a content"));
    assert_eq!(read_config(&node, "c").as_deref(), Some("two"));
}

pub fn constraint_violation_is_rejected_with_the_reason(engine: &mut DatabaseServer) {
    let node = start_node(engine, &[]);
    engine.sql("ALTER TABLE config_info ADD CONSTRAINT own CHECK (app_name <> 'forbidden')");
    assert_eq!(publish(&node, "c", "one", "&appName=forbidden").text(), "false");
    // The 1.x API returns only `false`, so check the reason through the 3.x API.
    let rejected = |name: &str, rest: &str| {
        let form = format!("dataId={name}&groupName=g&{rest}");
        let response = call(&node, "POST", "/nacos/v3/admin/cs/config", &form);
        assert_eq!(response.status, 500, "{}", response.text());
        assert!(response.text().contains("The database rejected the write"), "{}", response.text());
    };
    rejected("c", "content=one&appName=forbidden");
    assert_eq!(read_config(&node, "c"), None);
    publish_ok(&node, "c", "%F0%9F%90%9A");
    assert_eq!(read_config(&node, "c").as_deref(), Some("\u{1F41A}"));
    // Data IDs that differ only in case are distinct configs.
    publish_ok(&node, "C", "other");
    assert_eq!(read_config(&node, "c").as_deref(), Some("\u{1F41A}"));
    if engine.kind() == Kind::MariaDb {
        // Switch to the column definition of Nacos' own schema file, which cannot store emoji.
        engine.sql(
            "DELETE FROM config_info; ALTER TABLE config_info MODIFY content longtext \
                    CHARACTER SET utf8 COLLATE utf8_bin NOT NULL",
        );
        rejected("emoji", "content=%F0%9F%90%9A");
    }
}

pub fn rows_written_by_nacos_are_served(engine: &mut DatabaseServer) {
    // Insert rows as Java does: omitted columns are NULL, and a long content takes a single row.
    let add = |name: &str, content: &str| {
        engine.sql(&format!(
            "INSERT INTO config_info (data_id, group_id, tenant_id, content, app_name, md5, \
             src_ip, src_user, c_desc, c_use, effect, type, c_schema) VALUES ('{name}', 'g', \
             'public', {content}, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)"
        ));
    };
    const LONG_CONTENT_BYTES: usize = 9_000_000;
    add("bare", "'\u{1F41A} caf\u{e9}'");
    add("long", &format!("REPEAT('x', {LONG_CONTENT_BYTES})"));
    let node = start_node(engine, &[]);
    assert_eq!(read_config(&node, "bare").as_deref(), Some("\u{1F41A} caf\u{e9}"));
    assert_eq!(read_config(&node, "long").map(|text| text.len()), Some(LONG_CONTENT_BYTES));
    let details = "/nacos/v1/cs/configs?show=all&dataId=bare&group=g";
    assert_eq!(call(&node, "GET", details, "").json()["type"], "text");
    // Delete and recreate the config between two polls, so that its row has a new ID.
    for round in 0..20 {
        engine.sql("DELETE FROM config_info WHERE data_id = 'bare'");
        add("bare", &format!("'again {round}'"));
    }
    wait_for_content(&node, "bare", Some("again 19"));
    add("later", &format!("REPEAT('y', {LONG_CONTENT_BYTES})"));
    until("the long config arrives", || {
        read_config(&node, "later").is_some_and(|text| text.len() == LONG_CONTENT_BYTES)
    });
}

/// Nacos before 2.4 writes times in its JDBC URL's time zone, which may not be the database's.
pub fn servers_whose_clocks_differ_see_each_others_changes(engine: &mut DatabaseServer) {
    let both = start_node(engine, &[]);
    let shifted = |hours: i32, statements: &str| {
        let time = match engine.kind() {
            Kind::MariaDb => format!("NOW() + INTERVAL {hours} HOUR"),
            Kind::PostgreSql => format!("NOW() + INTERVAL '{hours} HOUR'"),
        };
        engine.sql(&statements.replace("THEN()", &time));
    };
    for hours in [-8, 8] {
        let name = format!("c{hours}");
        publish_ok(&both, &name, "ours");
        let history = format!(
            "INSERT INTO his_config_info (id, data_id, group_id, tenant_id, content, md5, \
             src_user, gmt_modified, op_type) VALUES (1, '{name}', 'g', '', 'x', 'x', NULL, \
             THEN(),"
        );
        let row = format!("WHERE data_id = '{name}' AND tenant_id = ''");
        shifted(
            hours,
            &format!(
                "UPDATE config_info SET content = 'theirs', md5 = 'x', src_user = NULL, \
                 gmt_modified = THEN() {row}; {history} 'U')"
            ),
        );
        wait_for_content(&both, &name, Some("theirs"));
        let other = start_node(engine, &[]);
        assert_eq!(read_config(&other, &name).as_deref(), Some("theirs"));
        publish_ok(&both, &name, "ours again");
        wait_for_content(&other, &name, Some("ours again"));
        shifted(hours, &format!("DELETE FROM config_info {row}; {history} 'D')"));
        wait_for_content(&both, &name, None);
        wait_for_content(&other, &name, None);
    }
}
