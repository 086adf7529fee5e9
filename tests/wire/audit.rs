//! Tests of the audit log (`audit.md`).

use crate::wire::auth::{AuthServer, FORBIDDEN};
use crate::wire::config_files::{ADMIN, create_namespace, import, publish_ok};
use crate::wire::support::*;
use nacre_client::Profile;
use nacre_proto::standard::Message;
use nacre_proto::typed::config::{Key, PublishConfigRequest};
use nacre_proto::typed::naming::{Instance, RegisterInstanceRequest, Service};
use nacre_testkit::catalog::{Action, CompatibilityLabel, Route, consul_routes, routes_with_ai};
use nacre_testkit::grpc::{call_json, call_raw_typed};
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{send, send_ok, send_with};
use nacre_testkit::server::Server;
use nacre_testkit::tool::{data_dir, run_tool, run_tool_with};
use serde_json::{Value, json};

const CONFIGS: &str = "/nacos/v1/cs/configs?dataId=audited&group=G";
const TEXT_LOG: [&str; 2] = ["-D", "nacre.log=warn,nacre::audit=info"];
const JSON_LOG: [&str; 4] = [TEXT_LOG[0], TEXT_LOG[1], "-D", "nacre.log.format=json"];

/// Reads audit records from a JSON log. The server writes each record before it sends the response.
struct AuditReader<'a> {
    server: &'a Server,
    offset: usize,
}

impl<'a> AuditReader<'a> {
    fn from_now(server: &'a Server) -> Self {
        Self { server, offset: server.log().len() }
    }

    fn take_records(&mut self) -> Vec<Value> {
        let log = self.server.log();
        let end = log.rfind('\n').map_or(0, |last| last + 1).max(self.offset);
        let new = &log[std::mem::replace(&mut self.offset, end)..end];
        assert!(!new.contains("hidden") && !new.contains("$2a$") && !new.contains("eyJ"), "{new}");
        let events = new.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let events = events.filter(|event| event["target"] == "nacre::audit");
        let records = events.map(|mut event| event["fields"].take());
        records.filter(|record| record["api"].is_string() && record["api"] != "internal").collect()
    }

    #[track_caller]
    fn check_one(&mut self, fields: &Value) {
        let records = self.take_records();
        let [record] = &records[..] else { panic!("expected {fields}, got {records:#?}") };
        for (name, value) in fields.as_object().expect("an object") {
            assert_eq!(&record[name], value, "{name} of {record}");
        }
    }
}

#[test]
fn text_audit_log_has_stable_fields_and_logs_the_peer_address() {
    let server = Server::start_with(&TEXT_LOG);
    send_ok(&server, "POST", &format!("{CONFIGS}&content=hidden"));
    send_ok(&server, "GET", CONFIGS);
    send_ok(&server, "POST", "/nacos/v1/ns/instance?serviceName=s&ip=192.0.2.1&port=1");
    let client_ip = "127.0.0.77\nSECOND line".to_owned();
    let client = client_as(&server, Profile { client_ip, ..Profile::for_module("config") });
    let name = json!({"dataId": "over-grpc", "group": "G", "tenant": "", "content": "hidden"});
    call(&client, "ConfigPublishRequest", &name);
    send_ok(&server, "DELETE", CONFIGS);
    let log = server.log();
    assert!(!log.contains("\nSECOND") && !log.contains("hidden"), "{log}");
    let lines: Vec<&str> = log.lines().filter(|line| line.contains("nacre::audit")).collect();
    assert_eq!(lines.len(), 3, "{lines:#?}");
    for (line, expected) in lines.iter().zip([
        r#"what=POST /v1/cs/configs named=dataId="audited" group="G" outcome=200"#,
        r#"what=ConfigPublishRequest named=groupName="G" dataId="over-grpc" outcome=200"#,
        r#"what=DELETE /v1/cs/configs named=dataId="audited" group="G" outcome=200"#,
    ]) {
        assert!(line.contains(&format!(r#"user="" from=127.0.0.1 {expected}"#)), "{line}");
    }
    assert!(lines[1].contains(r#"client_ip="127.0.0.77\nSECOND line""#), "{}", lines[1]);
}

fn is_write(row: &Route, method: &str) -> bool {
    const OPEN: [&str; 4] = ["/login", "/admin", "/health/server", "/{cluster}"];
    let is_read = row.action == Some(Action::Read) || row.path.contains("/preview/");
    let is_open = OPEN.iter().any(|end| row.path.ends_with(end));
    let is_reload = row.path.to_lowercase().contains("reload");
    (method != "GET" || is_reload) && !is_read && !is_open && row.label != CompatibilityLabel::Inner
}

const QUERY: &str = "namespaceId=dev&tenant=dev&group=G&groupName=G&dataId=d&content=hidden\
    &serviceName=s&ip=127.0.0.1&port=1&ephemeral=false&role=r&resource=x&action=r\
    &newPassword=hidden-2";

#[test]
fn every_write_route_is_audited_whether_allowed_or_denied() {
    let proxy = ["-D", "nacre.http.trusted-proxies=127.0.0.1"];
    let auth = AuthServer::start_with(&[&JSON_LOG[..], &proxy].concat());
    let reader = auth.create_user("reader", "dev:*:*", "r");
    let mut records = AuditReader::from_now(&auth.server);
    let (mut http, mut checked) = (RawConnection::connect(&auth.server), 0);
    for (index, row) in routes_with_ai().iter().enumerate() {
        // Vary the client address, because a single one would hit the rate limit.
        let from = format!("192.0.2.{}", index % 200);
        for method in row.methods() {
            let target = format!("{}?{QUERY}&username=other", row.full_path());
            for (user, token) in [("reader", &reader), ("nacos", &auth.admin_token)] {
                let headers = format!("accessToken: {token}\r\nX-Forwarded-For: {from}\r\n");
                let status = http.request_with(method, &target, &headers, b"").status;
                let entries = records.take_records();
                let context = format!("{method} {} by {user}: {status} {entries:?}", row.path);
                let is_heartbeat = row.path.ends_with("/beat") && user == "nacos";
                let is_first_admin = row.path.ends_with("/admin");
                if !(is_write(row, method) || is_first_admin) || is_heartbeat {
                    assert!(entries.is_empty(), "{context}");
                    continue;
                }
                let [record] = &entries[..] else { panic!("{context}") };
                assert_eq!(record["what"], format!("{method} {}", row.path), "{context}");
                assert_eq!(record["user"], if is_first_admin { "" } else { user }, "{context}");
                assert_eq!(record["from"], from, "{context}");
                assert_eq!(record["peer"], "127.0.0.1", "{context}");
                assert_eq!(record["result"] == "denied", status == 403, "{context}");
                checked += 1;
            }
        }
    }
    assert!(checked > 200, "{checked}");
}

#[test]
fn every_consul_route_requires_credentials_and_records_denied_writes() {
    let auth = AuthServer::start_with(&[&JSON_LOG[..], &crate::wire::consul::ENABLED].concat());
    let mut records = AuditReader::from_now(&auth.server);
    for route in consul_routes() {
        let (method, path) = (route.methods()[0], route.path.replace(['{', '}'], ""));
        assert_eq!(send(&auth.server, method, &path).status, 403, "{path}");
        if is_write(route, method) {
            records.check_one(&json!({"what": format!("PUT {}", route.path), "result": "denied"}));
        }
    }
}

#[test]
fn each_command_is_recorded_with_its_operation_and_object() {
    let server = Server::start_with(&JSON_LOG);
    let mut records = AuditReader::from_now(&server);
    let (config, service) = ("public:G:config/d", "public:DEFAULT_GROUP:naming/s");
    let instance = "v1/ns/instance?serviceName=s&ip=127.0.0.1&port=1&ephemeral=false";
    let permission = "v3/auth/permission?role=r&resource=x&action=r";
    let namespace = "v1/console/namespaces?customNamespaceId=n&namespaceName=n";
    let gray = "v1/cs/configs?dataId=d&group=G&tag=t&content=hidden";
    let switch = "v1/ns/operator/switches?entry=pushEnabled&value=false";
    for (method, path, operation, object) in [
        ("POST", namespace, "namespace.create", "namespace/n"),
        ("POST", gray, "config.gray.publish", config),
        ("DELETE", gray, "config.gray.delete", config),
        ("POST", "v1/cs/capacity?tenant=n&quota=5", "capacity.set", "namespace/n"),
        ("POST", instance, "instance.register", service),
        ("PUT", &format!("{instance}&enabled=false"), "instance.update", service),
        ("PUT", "v1/ns/service?serviceName=s&protectThreshold=0.5", "service.update", service),
        ("DELETE", instance, "instance.deregister", service),
        ("PUT", switch, "switch.set", "switch/pushEnabled"),
        ("POST", "v3/auth/user?username=u&password=hidden-1", "user.create", "user/u"),
        ("POST", "v3/auth/role?username=u&role=r", "role.grant", "role/r"),
        ("POST", permission, "permission.grant", "role/r"),
        ("DELETE", "v3/auth/user?username=u", "user.delete", "user/u"),
    ] {
        send_ok(&server, method, &format!("/nacos/{path}"));
        records.check_one(&json!({"operation": operation, "object": object, "result": "ok"}));
    }
    let stale = "casMd5: 0\r\nX-Forwarded-For: 192.0.2.9\r\n";
    publish_ok(&server, "", "audited", "hidden", "");
    records.take_records();
    send_with(&server, "POST", &format!("{CONFIGS}&content=hidden"), stale, b"");
    records
        .check_one(&json!({"result": "rejected", "from": "127.0.0.1", "client_ip": "192.0.2.9"}));
}

#[test]
fn a_cross_site_write_is_recorded_as_denied() {
    let server = Server::start_with(&JSON_LOG);
    let mut records = AuditReader::from_now(&server);
    let headers = "Origin: http://other.example\r\nSec-Fetch-Site: cross-site\r\n";
    assert_eq!(send_with(&server, "DELETE", CONFIGS, headers, b"").status, 403);
    records.check_one(&json!({"what": "DELETE /v1/cs/configs", "result": "denied"}));
}

#[test]
fn an_import_has_a_record_for_each_config() {
    let server = Server::start_with(&JSON_LOG);
    create_namespace(&server, "to");
    ["a", "b"].into_iter().for_each(|name| publish_ok(&server, "", name, "hidden", ""));
    let file = send_ok(&server, "GET", &format!("{ADMIN}/export?namespaceId=public"));
    let mut records = AuditReader::from_now(&server);
    let path = format!("{ADMIN}/import?namespaceId=to");
    import(&server, &path, &file.body);
    let objects: Vec<_> =
        records.take_records().iter_mut().map(|record| record["object"].take()).collect();
    assert_eq!(objects, ["to:G:config/a", "to:G:config/b"]);
    assert_eq!(import(&server, &path, b"not a zip file").status, 200);
    records.check_one(&json!({"outcome": "200", "result": "rejected"}));
}

#[test]
fn sdk_writes_are_recorded_and_have_an_author() {
    let auth = AuthServer::start_with(&JSON_LOG);
    let (writer, reader) =
        (auth.create_user("writer", "dev:*:*", "rw"), auth.create_user("reader", "dev:*:*", "r"));
    let mut records = AuditReader::from_now(&auth.server);
    let config = json!({"tenant": "dev", "group": "G", "dataId": "d", "content": "hidden"});
    let instance = json!({
        "namespace": "dev", "groupName": "G", "serviceName": "s", "type": "registerInstance",
        "instance": {"ip": "127.0.0.1", "port": 1, "ephemeral": false},
    });
    for (kind, body, operation, object) in [
        ("ConfigPublishRequest", &config, "config.publish", "dev:G:config/d"),
        ("ConfigRemoveRequest", &config, "config.delete", "dev:G:config/d"),
        ("PersistentInstanceRequest", &instance, "instance.register", "dev:G:naming/s"),
    ] {
        let client = client(&auth.server);
        call_json(&client, kind, body, &[("accessToken", &writer)]);
        records.check_one(&json!({"user": "writer", "operation": operation, "object": object}));
        call_json(&client, kind, body, &[("accessToken", &reader)]);
        records.check_one(&json!({"user": "reader", "what": kind, "reason": FORBIDDEN}));
        call_json(&client, kind, body, &[("username", "reader"), ("password", "hidden")]);
        records.check_one(&json!({"user": "", "object": object, "result": "denied"}));
    }
    call_json(&client(&auth.server), "InstanceRequest", &instance, &[("accessToken", &reader)]);
    records.check_one(&json!({"what": "InstanceRequest", "result": "denied"}));
    let path = "/nacos/v3/admin/cs/history/list?namespaceId=dev&groupName=G&dataId=d";
    let history = auth.send("GET", path, "", &auth.admin_token).json();
    let rows = history["data"]["pageItems"].as_array().expect("rows");
    assert_eq!(rows.iter().map(|row| &row["srcUser"]).collect::<Vec<_>>(), ["writer", "writer"]);
}

fn call_typed_api(server: &Server, path: &str, message: &[u8], token: &str) {
    call_raw_typed(server, path, message, &[("accesstoken", token)]);
}

#[test]
fn typed_api_writes_are_recorded_in_the_audit_log() {
    let key = Key { namespace: "dev".into(), group: "G".into(), data_id: "d".into() };
    let publish =
        PublishConfigRequest { key: Some(key), content: "hidden".into(), ..Default::default() };
    let service = Service { namespace: "dev".into(), group: "G".into(), name: "s".into() };
    let instance =
        Instance { ip: "127.0.0.1".into(), port: 1, persistent: true, ..Default::default() };
    let register =
        RegisterInstanceRequest { service: Some(service), instance: Some(instance), lease_ms: 0 };
    let (auth, open) = (AuthServer::start_with(&JSON_LOG), Server::start_with(&JSON_LOG));
    let reader = auth.create_user("reader", "dev:*:*", "r");
    let (mut records, mut anonymous) =
        (AuditReader::from_now(&auth.server), AuditReader::from_now(&open));
    for (path, message, object) in [
        ("/nacre.config.v1.ConfigService/PublishConfig", publish.encode_to_vec(), "dev:G:config/d"),
        (
            "/nacre.naming.v1.NamingService/RegisterInstance",
            register.encode_to_vec(),
            "dev:G:naming/s",
        ),
    ] {
        call_typed_api(&auth.server, path, &message, &auth.admin_token);
        records
            .check_one(&json!({"api": "typed", "user": "nacos", "object": object, "result": "ok"}));
        call_typed_api(&auth.server, path, &message, &reader);
        records.check_one(&json!({"user": "reader", "object": object, "result": "denied"}));
        call_typed_api(&open, path, &message, "");
        anonymous.check_one(&json!({"api": "typed", "peer": "127.0.0.1", "object": object}));
    }
}

#[test]
fn admin_socket_commands_are_recorded() {
    let server = Server::start_with(&JSON_LOG);
    let mut records = AuditReader::from_now(&server);
    let user = format!("uid:{}", rustix::process::geteuid().as_raw());
    run_tool_with(&data_dir(&server), &["user", "add", "u"], "hidden-1\n").expect_ok();
    records.check_one(&json!({"api": "admin", "user": user, "operation": "user.create"}));
    run_tool(&data_dir(&server), &["cluster", "remove", "127.0.0.1:1"]);
    let object = "member/127.0.0.1:1";
    records
        .check_one(&json!({"operation": "member.remove", "object": object, "result": "rejected"}));
}

#[test]
fn disabling_the_audit_log_is_recorded() {
    let server = Server::start_with(&JSON_LOG);
    let mut records = AuditReader::from_now(&server);
    send_ok(&server, "PUT", "/nacos/v3/admin/core/ops/log?logName=nacre::audit&logLevel=OFF");
    records.check_one(&json!({"object": "log/nacre::audit", "detail": "level=OFF"}));
}

#[test]
fn denied_write_flood_is_rate_limited_but_allowed_writes_are_recorded() {
    let auth = AuthServer::start_with(&JSON_LOG);
    let mut records = AuditReader::from_now(&auth.server);
    let suppressed = r#"nacre_audit_records_total{outcome="suppressed"}"#;
    let (mut http, mut sent) = (RawConnection::connect(&auth.server), 0);
    until("records are suppressed", || {
        (0..100).for_each(|_| assert_eq!(http.request("DELETE", CONFIGS).status, 403));
        sent += 100;
        metric(&auth.server, suppressed) > 0.0
    });
    assert_eq!(records.take_records().len() + metric(&auth.server, suppressed) as usize, sent);
    assert_eq!(
        send(&auth.server, "DELETE", &format!("{CONFIGS}&accessToken={}", auth.admin_token)).status,
        200
    );
    records.check_one(&json!({"operation": "config.delete", "user": "nacos"}));
}

#[test]
fn logins_and_credential_baselines_are_not_recorded() {
    let auth = AuthServer::start_with(&JSON_LOG);
    let mut records = AuditReader::from_now(&auth.server);
    for path in ["/nacos/v1/auth/login", "/nacos/v3/auth/user/login"] {
        assert_eq!(auth.send("POST", path, "username=hidden&password=x", "").status, 403);
        assert_eq!(auth.send("POST", path, "username=hidden", "a.b.c").status, 403);
    }
    assert!(records.take_records().is_empty());
    // The server proposed an internal write (the administrator's credential baselines) earlier.
    // This later write ensures that it has been applied before the log is checked.
    auth.create_user("reader", "dev:*:*", "r");
    assert!(!auth.server.log().contains("switch/batch"), "{}", auth.server.log());
}

#[test]
fn the_preview_of_a_change_is_no_write() {
    let server = Server::start_with(&["-D", "nacre.log=nacre::audit=info"]);
    let draft = json!({ "items": [
        { "action": "publish", "groupName": "g", "dataId": "a", "baseMd5": "", "content": "1" },
    ] });
    let path = "/nacos/v3/admin/cs/change/check";
    let request = nacre_testkit::http::request(&server, "POST", path);
    request.header("content-type", "application/json").body(draft.to_string()).send_ok();

    nacre_testkit::wait::until("the record", || server.log().contains("config.batch.check"));
    assert!(!server.log().contains("operation=\"write\""), "{}", server.log());
}
