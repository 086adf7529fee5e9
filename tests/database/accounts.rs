//! Namespaces, quotas, users and their rights, both ways.

use crate::engine::Engine;
use crate::http_client::Answer;
use crate::server::Server;
use crate::support::*;

pub fn namespaces_and_quotas_go_both_ways(engine: &mut Engine) {
    let node = node(engine, &[]);
    let names = || {
        let answer = call(&node, "GET", "/nacos/v1/console/namespaces", "").json();
        let all = answer["data"].as_array().expect("namespaces").clone();
        let name = |of: &serde_json::Value| of["namespaceShowName"].as_str().unwrap().to_owned();
        all.iter().map(name).collect::<Vec<_>>()
    };
    let form = "customNamespaceId=dev&namespaceName=ours&namespaceDesc=d";
    assert_eq!(call(&node, "POST", "/nacos/v1/console/namespaces", form).text(), "true");
    let rows = engine.sql("SELECT kp, tenant_id, tenant_name, create_source FROM tenant_info");
    assert_eq!(rows, ["1\tdev\tours\tnacos"]);
    engine.sql(
        "INSERT INTO tenant_info (kp, tenant_id, tenant_name, tenant_desc, create_source, \
         gmt_create, gmt_modified) VALUES ('1', 'java', 'theirs', '', 'nacos', 1, 1)",
    );
    until("their namespace is seen", || names().contains(&"theirs".to_owned()));
    engine.sql("UPDATE tenant_info SET tenant_name = 'renamed' WHERE tenant_id = 'java'");
    until("its new name is seen", || names().contains(&"renamed".to_owned()));
    let gone = call(&node, "DELETE", "/nacos/v1/console/namespaces?namespaceId=java", "");
    assert_eq!(gone.text(), "true");
    assert_eq!(engine.sql("SELECT tenant_id FROM tenant_info"), ["dev"]);
    let form = "tenant=dev&quota=7&maxSize=100";
    let set = call(&node, "POST", "/nacos/v1/cs/capacity", form);
    assert_eq!(set.status, 200, "{}", set.text());
    let rows = engine.sql("SELECT tenant_id, quota, max_size FROM tenant_capacity");
    assert_eq!(rows, ["dev\t7\t100"]);
}

pub fn login(node: &Server, name: &str, password: &str) -> Answer {
    call(node, "POST", "/nacos/v3/auth/user/login", &format!("username={name}&password={password}"))
}

pub fn users_and_rights_go_both_ways(engine: &mut Engine) {
    let node = node(engine, &["nacos.core.auth.enabled=true"]);
    let made = call(&node, "POST", "/nacos/v3/auth/user/admin", "password=first-secret");
    assert_eq!(made.status, 200, "{}", made.text());
    assert_eq!(engine.sql("SELECT username, role FROM roles"), ["nacos\tROLE_ADMIN"]);
    let admin = login(&node, "nacos", "first-secret").json();
    let token = admin["accessToken"].as_str().expect("a token");
    let post = |target: &str, form: &str| {
        let answer = call(&node, "POST", &format!("{target}?accessToken={token}"), form);
        assert_eq!(answer.status, 200, "{target}: {}", answer.text());
    };
    post("/nacos/v3/auth/user", "username=bob&password=bob-secret");
    post("/nacos/v3/auth/role", "role=reader&username=bob");
    post("/nacos/v3/auth/permission", "role=reader&resource=public:*:*&action=r");
    assert_eq!(
        engine.sql("SELECT role, resource, action FROM permissions"),
        ["reader\tpublic:*:*\tr"]
    );
    assert_eq!(login(&node, "bob", "bob-secret").status, 200);
    // Another server gives a user of its own the same password and role.
    engine.sql(
        "INSERT INTO users (username, password, enabled) \
         SELECT 'eve', password, TRUE FROM users WHERE username = 'bob'; \
         INSERT INTO roles (username, role) VALUES ('eve', 'reader')",
    );
    until("their user may log in", || login(&node, "eve", "bob-secret").status == 200);
    let eve = login(&node, "eve", "bob-secret").json()["accessToken"].as_str().unwrap().to_owned();
    let read = || {
        let target = format!("/nacos/v1/cs/configs?dataId=c&group=g&accessToken={eve}");
        call(&node, "GET", &target, "").status
    };
    assert_eq!(read(), 404, "she may read what is not there");
    engine.sql("DELETE FROM permissions");
    until("she may not any more", || read() == 403);
    engine.sql("DELETE FROM users WHERE username = 'eve'");
    until("she is gone", || login(&node, "eve", "bob-secret").status != 200);
}
