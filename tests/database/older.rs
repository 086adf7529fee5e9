//! Compatibility with the database schemas of Nacos before 2.5.

use crate::database::support::*;
use nacre_testkit::database::{DatabaseServer, Kind};
use nacre_testkit::http::send_with;
use nacre_testkit::server::Server;

fn downgrade_schema_to_nacos_1_4(engine: &DatabaseServer) {
    let big = if engine.kind() == Kind::MariaDb { "longtext" } else { "text" };
    let serial = match engine.kind() {
        Kind::MariaDb => "bigint NOT NULL AUTO_INCREMENT PRIMARY KEY",
        Kind::PostgreSql => "bigserial PRIMARY KEY",
    };
    let gray = |table: &str, own: &str| {
        format!(
            "CREATE TABLE {table} (id {serial}, data_id varchar(255) NOT NULL, \
             group_id varchar(128) NOT NULL, tenant_id varchar(128) DEFAULT '', {own}, \
             app_name varchar(128), content {big} NOT NULL, md5 varchar(32), \
             gmt_create timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP, \
             gmt_modified timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP, src_user text, \
             src_ip varchar(20));"
        )
    };
    engine.sql(&format!(
        "DROP TABLE config_info_gray; ALTER TABLE config_info DROP COLUMN encrypted_data_key; \
         ALTER TABLE his_config_info DROP COLUMN encrypted_data_key, DROP COLUMN publish_type, \
         DROP COLUMN gray_name, DROP COLUMN ext_info; {} {}",
        gray("config_info_beta", "beta_ips varchar(1024)"),
        gray("config_info_tag", "tag_id varchar(128) NOT NULL"),
    ));
}

pub fn older_nacos_schema_works_before_and_after_migration(engine: &mut DatabaseServer) {
    downgrade_schema_to_nacos_1_4(engine);
    engine.sql(
        "INSERT INTO config_info (data_id, group_id, tenant_id, content, md5) \
         VALUES ('old', 'g', '', 'from 1.4', 'x'), ('beta', 'g', '', 'formal', 'x'), \
         ('stopped', 'g', '', 'formal', 'x'); \
         INSERT INTO config_info_beta (data_id, group_id, tenant_id, content, md5, beta_ips) \
         VALUES ('beta', 'g', '', 'for some', 'x', '127.0.0.1,10.0.0.1'), \
         ('stopped', 'g', '', 'for some', 'x', '127.0.0.1')",
    );
    let mut first = start_node(engine, &[]);
    assert_eq!(read_config(&first, "old").as_deref(), Some("from 1.4"));
    assert_eq!(read_config(&first, "beta").as_deref(), Some("for some"), "an active gray release");
    let log = first.log_tail();
    assert!(log.contains("an older Nacos schema") && log.contains("new gray"), "{log}");
    // Changes sync in both directions with a Nacos server that uses the old schema.
    publish_ok(&first, "old", "from here");
    assert_eq!(
        engine.sql("SELECT content FROM config_info WHERE data_id = 'old'"),
        ["from here"; 2]
    );
    engine.sql(
        "UPDATE config_info SET content = 'later', md5 = 'y', src_user = NULL \
         WHERE data_id = 'old' AND tenant_id = ''; \
         INSERT INTO his_config_info (id, data_id, group_id, tenant_id, content, md5, op_type) \
         VALUES (1, 'old', 'g', '', 'from here', 'x', 'U')",
    );
    wait_for_content(&first, "old", Some("later"));
    let page = "/nacos/v1/cs/history?search=accurate&dataId=old&group=g&pageNo=1&pageSize=10";
    assert_eq!(call(&first, "GET", page, "").json()["totalCount"], 2);
    // Data that the old schema cannot store is rejected, with the reason.
    let key = "dataId=old&groupName=g&content=sealed&encryptedDataKey=k";
    let rejected = call(&first, "POST", "/nacos/v3/admin/cs/config", key);
    assert!(rejected.text().contains("cannot store keys"), "{}", rejected.text());
    let comment = "dataId=old&groupName=g&content=commented&comment=why";
    let rejected = call(&first, "POST", "/nacos/v3/admin/cs/config", comment);
    assert!(rejected.text().contains("cannot store comments"), "{}", rejected.text());
    assert_eq!(read_config(&first, "old").as_deref(), Some("later"));
    let release = |node: &Server| {
        let lines = "content-type: application/x-www-form-urlencoded\r\nbetaIps: 127.0.0.1\r\n";
        let form = "dataId=old&group=g&content=gray";
        send_with(node, "POST", "/nacos/v1/cs/configs", lines, form.as_bytes())
    };
    assert_ne!(release(&first).text(), "true");
    assert_eq!(read_config(&first, "old").as_deref(), Some("later"));
    stop_gray_release(&first, "dataId=stopped&beta=true");
    assert_eq!(read_config(&first, "stopped").as_deref(), Some("formal"));
    assert_eq!(engine.sql("SELECT data_id FROM config_info_beta"), ["beta"]);
    assert_eq!(engine.sql("SELECT nid FROM his_config_info WHERE data_id = 'stopped'"), [""; 0]);
    // After the migration scripts, the schema can store every field, and gray releases are kept.
    engine.run_schema_file("-2.1");
    engine.run_schema_file("-2.5");
    first.terminate();
    let second = start_node(engine, &[]);
    assert!(!second.log_tail().contains("older Nacos"), "{}", second.log_tail());
    assert_eq!(read_config(&second, "beta").as_deref(), Some("for some"));
    assert_eq!(release(&second).text(), "true");
    assert_eq!(read_config(&second, "old").as_deref(), Some("gray"));
    assert_old_gray_tables_stay_in_sync(engine, &second);
}

fn stop_gray_release(node: &Server, query: &str) {
    let response = call(node, "DELETE", &format!("/nacos/v1/cs/configs?group=g&{query}"), "");
    assert_eq!(response.status, 200, "{}", response.text());
}

/// Nacos copies the old gray tables to `config_info_gray` at startup, so they must stay up to date.
fn assert_old_gray_tables_stay_in_sync(engine: &DatabaseServer, node: &Server) {
    let rows = |table: &str, rule: &str| {
        engine
            .sql(&format!("SELECT data_id, tenant_id, content, {rule} FROM {table} ORDER BY 1, 2"))
    };
    let (betas, tags) =
        (|| rows("config_info_beta", "beta_ips"), || rows("config_info_tag", "tag_id"));
    let beta = |form: &str| assert_eq!(publish_with(node, "betaIps: ::1", form).text(), "true");
    stop_gray_release(node, "dataId=beta&beta=true");
    beta("dataId=old&content=again");
    assert_eq!(betas(), ["old\t\tagain\t::1", "old\tpublic\tagain\t::1"]);
    for (content, tag) in [("one", "a"), ("two", "a"), ("three", "b")] {
        assert_eq!(publish(node, "c", content, &format!("&tenant=dev&tag={tag}")).text(), "true");
    }
    stop_gray_release(node, "dataId=c&tenant=dev&tag=b");
    assert_eq!(tags(), ["c\tdev\ttwo\ta"]);
    // Stopping a gray release also deletes a row that exists only in the old beta table.
    engine.sql("DELETE FROM config_info_gray WHERE gray_name = 'beta'");
    stop_gray_release(node, "dataId=old&beta=true");
    assert_eq!(betas(), [""; 0]);
    engine.sql("DROP TABLE config_info_beta");
    beta("dataId=old&content=later");
    stop_gray_release(node, "dataId=old&beta=true");
}
