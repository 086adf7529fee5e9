//! Tests of namespaces, quotas, users and permissions in a database that other servers also write.

use crate::database::support::*;
use nacre_testkit::database::{DatabaseServer, Kind};
use nacre_testkit::http::Response;
use nacre_testkit::server::Server;

pub fn namespaces_and_quotas_sync_both_ways(engine: &mut DatabaseServer) {
    let node = start_node(engine, &[]);
    let names = || {
        let response = call(&node, "GET", "/nacos/v1/console/namespaces", "").json();
        let all = response["data"].as_array().expect("namespaces").clone();
        let name = |namespace: &serde_json::Value| {
            namespace["namespaceShowName"].as_str().unwrap().to_owned()
        };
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
    until("the external namespace appears", || names().contains(&"theirs".to_owned()));
    engine.sql("UPDATE tenant_info SET tenant_name = 'renamed' WHERE tenant_id = 'java'");
    until("the new name appears", || names().contains(&"renamed".to_owned()));
    let deleted = call(&node, "DELETE", "/nacos/v1/console/namespaces?namespaceId=java", "");
    assert_eq!(deleted.text(), "true");
    assert_eq!(engine.sql("SELECT tenant_id FROM tenant_info"), ["dev"]);
    let form = "tenant=dev&quota=7&maxSize=100";
    let set = call(&node, "POST", "/nacos/v1/cs/capacity", form);
    assert_eq!(set.status, 200, "{}", set.text());
    let rows = engine.sql("SELECT tenant_id, quota, max_size FROM tenant_capacity");
    assert_eq!(rows, ["dev\t7\t100"]);
}

pub fn login(node: &Server, name: &str, password: &str) -> Response {
    call(node, "POST", "/nacos/v3/auth/user/login", &format!("username={name}&password={password}"))
}

pub fn users_and_permissions_sync_both_ways(engine: &mut DatabaseServer) {
    let node = start_node(engine, &["nacos.core.auth.enabled=true"]);
    let created = call(&node, "POST", "/nacos/v3/auth/user/admin", "password=first-secret");
    assert_eq!(created.status, 200, "{}", created.text());
    assert_eq!(engine.sql("SELECT username, role FROM roles"), ["nacos\tROLE_ADMIN"]);
    let admin = login(&node, "nacos", "first-secret").json();
    let token = admin["accessToken"].as_str().expect("a token");
    let post = |target: &str, form: &str| {
        let response = call(&node, "POST", &format!("{target}?accessToken={token}"), form);
        assert_eq!(response.status, 200, "{target}: {}", response.text());
    };
    post("/nacos/v3/auth/user", "username=bob&password=bob-secret");
    post("/nacos/v3/auth/role", "role=reader&username=bob");
    let permission = "role=reader&resource=public:*:*&action=r";
    let rows = || engine.sql("SELECT role, resource, action FROM permissions");
    post("/nacos/v3/auth/permission", permission);
    assert_eq!(rows(), ["reader\t:*:*\tr"], "the only spelling that Nacos 2 honours");
    let target = format!("/nacos/v3/auth/permission?{permission}&accessToken={token}");
    assert_eq!(call(&node, "GET", &target, "").json()["data"], true);
    engine.sql("INSERT INTO permissions VALUES ('reader', 'public:*:*', 'r')");
    assert_eq!(call(&node, "DELETE", &target, "").status, 200);
    assert_eq!(rows(), [""; 0], "a revocation deletes both spellings");
    assert_eq!(call(&node, "GET", &target, "").json()["data"], false);
    post("/nacos/v3/auth/permission", permission);
    assert_eq!(login(&node, "bob", "bob-secret").status, 200);
    // Another server creates a user with the same password and role.
    engine.sql(
        "INSERT INTO users (username, password, enabled) \
         SELECT 'eve', password, TRUE FROM users WHERE username = 'bob'; \
         INSERT INTO roles (username, role) VALUES ('eve', 'reader')",
    );
    until("the user can log in", || login(&node, "eve", "bob-secret").status == 200);
    let eve = login(&node, "eve", "bob-secret").json()["accessToken"].as_str().unwrap().to_owned();
    let read = || {
        let target = format!("/nacos/v1/cs/configs?dataId=c&group=g&accessToken={eve}");
        call(&node, "GET", &target, "").status
    };
    assert_eq!(read(), 404, "the read is authorized");
    engine.sql("DELETE FROM permissions");
    until("the permission is revoked", || {
        assert!(!status(&node).contains("as during a restore"), "a deletion is not a restore");
        read() == 403
    });
    engine.sql("DELETE FROM users WHERE username = 'eve'");
    until("the user is deleted", || login(&node, "eve", "bob-secret").status != 200);
}

pub fn restoring_the_user_tables_revokes_no_token(engine: &mut DatabaseServer) {
    let node = start_node(engine, &["nacos.core.auth.enabled=true"]);
    let first = |form| call(&node, "POST", "/nacos/v3/auth/user/admin", form);
    assert_eq!(first("password=first-secret").status, 200);
    let token = |name| {
        let response = login(&node, name, "first-secret").json();
        response["accessToken"].as_str().expect("a token").to_owned()
    };
    let admin = token("nacos");
    let change = |method: &str, target: &str| {
        let target = format!("/nacos/v3/auth/{target}&accessToken={admin}");
        assert_eq!(call(&node, method, &target, "").json()["code"], 0, "{target}");
    };
    let permission = "permission?role=reader&resource=public:*:*&action=r";
    change("POST", "user?username=bob&password=first-secret");
    change("POST", "role?role=reader&username=bob");
    change("POST", permission);
    let target = format!("/nacos/v1/cs/configs?dataId=c&group=g&accessToken={}", token("bob"));
    let read = || call(&node, "GET", &target, "").status;
    let is_suspected = || status(&node).contains("as during a restore");
    let (clock, copy) = match engine.kind() {
        Kind::MariaDb => ("SELECT NOW()", "LIKE saved"),
        _ => ("SELECT 1 WHERE FALSE", "(LIKE saved INCLUDING ALL)"),
    };
    // Wait for the next second, because MariaDB records a table's creation time in whole seconds.
    let created = engine.sql(clock);
    until("the next second", || created.is_empty() || engine.sql(clock) != created);
    for table in ["permissions", "roles", "users"] {
        // The table is replaced atomically, so the node never finds it missing.
        engine.sql(&format!(
            "CREATE TABLE saved AS SELECT * FROM {table}; CREATE TABLE fresh {copy}"
        ));
        engine.sql(&match engine.kind() {
            Kind::MariaDb => format!("RENAME TABLE {table} TO dropped, fresh TO {table}"),
            _ => format!(
                "BEGIN; ALTER TABLE {table} RENAME TO dropped; \
                 ALTER TABLE fresh RENAME TO {table}; COMMIT"
            ),
        });
        until("a restore is suspected", is_suspected);
        assert_eq!(read(), 404, "{table}");
        assert_eq!(first("password=other-secret").json()["code"], 409, "{table}");
        engine.sql(&format!("INSERT INTO {table} SELECT * FROM saved; DROP TABLE saved, dropped"));
        until("the restore is over", || !is_suspected());
    }
    change("DELETE", permission);
    assert_eq!(read(), 403, "deleting the last permission has no grace period");
}

pub fn administrators_are_shared_and_the_last_one_stays(engine: &mut DatabaseServer) {
    let nodes = [(); 2].map(|()| start_node(engine, &["nacos.core.auth.enabled=true"]));
    let send = |node: &Server, token: &str, method: &str, target: &str| {
        call(node, method, &format!("/nacos/v3/auth/{target}&accessToken={token}"), "").status
    };
    let token = |node, name| {
        until("the user is known", || login(node, name, "a-secret").status == 200);
        login(node, name, "a-secret").json()["accessToken"].as_str().unwrap().to_owned()
    };
    let is_administrator =
        |node, token: &str| send(node, token, "GET", "user/list?pageNo=1&pageSize=1") == 200;

    assert_eq!(send(&nodes[0], "", "POST", "user/admin?password=a-secret"), 200);
    let first = token(&nodes[0], "nacos");
    // Nacos leaves the roles of a deleted user, which a new user of that name must not inherit.
    engine.sql("INSERT INTO roles (username, role) VALUES ('ann', 'ROLE_ADMIN')");
    assert_eq!(send(&nodes[0], &first, "DELETE", "administrator?username=nacos"), 409);
    assert_eq!(send(&nodes[0], &first, "POST", "user?username=ann&password=a-secret"), 200);

    let ann = token(&nodes[1], "ann");
    assert_eq!(send(&nodes[1], &ann, "PUT", "administrator?username=ann"), 403);
    assert_eq!(send(&nodes[1], &ann, "PUT", "user?username=NACOS&newPassword=x-1"), 403);
    assert_eq!(send(&nodes[0], &first, "PUT", "administrator?username=ann"), 200);
    until("the other server has the role", || is_administrator(&nodes[1], &ann));

    // The other server has not read the removal yet, so only its transaction can reject these.
    assert_eq!(send(&nodes[0], &first, "DELETE", "administrator?username=ann"), 200);
    assert_eq!(send(&nodes[1], &ann, "PUT", "administrator?username=ann"), 403);
    assert_eq!(send(&nodes[1], &ann, "POST", "role?role=any&username=ann"), 403);
    until("the other server has the removal", || !is_administrator(&nodes[1], &ann));
    assert_eq!(send(&nodes[0], &first, "PUT", "administrator?username=ann"), 200);
    until("the other server has the role again", || is_administrator(&nodes[1], &ann));

    let mut statuses = std::thread::scope(|scope| {
        let other = scope.spawn(|| send(&nodes[1], &ann, "DELETE", "administrator?username=ann"));
        [send(&nodes[0], &first, "DELETE", "administrator?username=nacos"), other.join().unwrap()]
    });
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 409]);
    assert_eq!(engine.sql("SELECT role FROM roles"), ["ROLE_ADMIN"]);

    for name in ["ann", "nacos"] {
        engine.sql(&format!("UPDATE roles SET username = '{name}'"));
        until("the session follows SQL", || is_administrator(&nodes[1], &ann) == (name == "ann"));
    }
}
