//! Tests of names that a collation treats as equal, and of the author name of migrated copies.

use crate::database::nacos;
use crate::database::support::*;
use nacre_testkit::database::{DatabaseServer, Kind};
use nacre_testkit::server::Server;

fn history_count(node: &Server, tenant: &str, data_id: &str) -> serde_json::Value {
    let page = "/nacos/v1/cs/history?search=accurate&group=g";
    call(node, "GET", &format!("{page}&tenant={tenant}&dataId={data_id}"), "").json()["totalCount"]
        .clone()
}

pub fn names_are_compared_exactly_under_any_collation(engine: &mut DatabaseServer) {
    if engine.kind() == Kind::MariaDb {
        // Make all columns case-insensitive; drop the unique keys, which would reject the test's
        // names.
        for (table, key) in [
            ("config_info", "uk_configinfo_datagrouptenant"),
            ("his_config_info", "idx_did"),
            ("tenant_info", "uk_tenant_info_kptenantid"),
            ("tenant_capacity", "uk_tenant_id"),
            ("roles", "idx_user_role"),
            ("permissions", "uk_role_permission"),
        ] {
            engine.sql(&format!(
                "ALTER TABLE {table} DROP KEY {key}, \
                 CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci"
            ));
        }
    }
    nacos::add_beta(engine, "Dev", "c", "hidden", "127.0.0.1");
    for tenant in ["Dev", "dev ", "dév"] {
        nacos::insert_config(engine, tenant, "c", "hidden");
    }
    engine.sql(
        "INSERT INTO tenant_info (kp, tenant_id, tenant_name, gmt_create, gmt_modified) \
         VALUES ('1', 'Dev', 'a', 1, 1), ('1', 'dev', 'b', 1, 1); \
         INSERT INTO tenant_capacity (tenant_id, quota) VALUES ('Dev', 1), ('dev', 2); \
         INSERT INTO users VALUES ('bob', 'x', TRUE); \
         INSERT INTO roles VALUES ('bob', 'Ops'), ('bob', 'ops'); \
         INSERT INTO permissions VALUES ('ops', 'Dev:*:*', 'r'), ('ops', 'dev:*:*', 'r')",
    );
    let node = start_node(engine, &[]);
    let succeeds = |method: &str, target: &str| {
        let response = call(&node, method, &format!("/nacos/{target}"), "");
        assert_eq!(response.status, 200, "{target}: {}", response.text());
        response.text().to_owned()
    };
    let config = "v1/cs/configs?tenant=dev&group=g&dataId=c";
    assert_eq!(publish(&node, "c", "mine", "&tenant=dev").text(), "true");
    assert_eq!(succeeds("GET", config), "mine");
    assert_eq!(history_count(&node, "dev", "c"), 1);
    succeeds("DELETE", &format!("{config}&beta=true"));
    succeeds("DELETE", config);
    assert_eq!(engine.sql("SELECT content FROM config_info"), ["hidden"; 3]);
    assert_eq!(engine.sql("SELECT content FROM config_info_gray"), ["hidden"]);
    succeeds("POST", "v1/cs/capacity?tenant=dev&quota=7");
    assert_eq!(engine.sql("SELECT quota FROM tenant_capacity ORDER BY id"), ["1", "7"]);
    succeeds("DELETE", "v1/console/namespaces?namespaceId=dev");
    assert_eq!(engine.sql("SELECT tenant_id FROM tenant_info"), ["Dev"]);
    succeeds("DELETE", "v3/auth/permission?role=ops&resource=dev:*:*&action=r");
    assert_eq!(engine.sql("SELECT resource FROM permissions"), ["Dev:*:*"]);
    succeeds("DELETE", "v3/auth/role?role=ops&username=bob");
    assert_eq!(engine.sql("SELECT role FROM roles"), ["Ops"]);
}

pub fn history_lists_changes_regardless_of_author_name(engine: &mut DatabaseServer) {
    let node = start_node(engine, &[]);
    let authors =
        ["nacos_namespace_migrate", "nacos_namespace_migrate%20", "NACOS_namespace_migrate"];
    for tenant in ["public", "dev"] {
        for (number, author) in authors.iter().enumerate() {
            let more = format!("&tenant={tenant}&src_user={author}");
            assert_eq!(publish(&node, "c", &number.to_string(), &more).text(), "true");
        }
        assert_eq!(history_count(&node, tenant, "c"), authors.len(), "{tenant}");
    }
    let copies = "SELECT COUNT(*) FROM his_config_info WHERE src_user LIKE '%(client)'";
    assert_eq!(engine.sql(copies), ["2"]);
}
