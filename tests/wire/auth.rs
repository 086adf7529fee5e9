//! Authentication and permissions over gRPC and HTTP (`auth.md` 15), on the real server.

use crate::wire::support::*;
use nacre_client::Profile;
use nacre_testkit::grpc::call_json;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{self, Response, send_with};
use nacre_testkit::server::{Directory, Server};
use nacre_testkit::tool::{data_dir, run_tool_with};
use serde_json::json;

pub const UNKNOWN_USER: &str =
    "Code: 401, Message: User not found! Please check user exist or password is right!.";
pub const FORBIDDEN: &str = "Code: 403, Message: authorization failed!.";

pub struct AuthServer {
    pub server: Server,
    pub admin_token: String,
}

impl AuthServer {
    pub fn start() -> Self {
        Self::start_with(&[])
    }

    pub fn start_with(more: &[&str]) -> Self {
        let arguments = [&["-D", "nacos.core.auth.enabled=true"], more].concat();
        let server = Server::start_with(&arguments);
        let response = post(&server, "/nacos/v3/auth/user/admin", "password=first-secret", "");
        assert_eq!(response.status, 200, "{}", response.text());
        assert_eq!(response.json()["data"]["username"], "nacos");
        let admin = log_in(&server, "nacos", "first-secret");
        Self { server, admin_token: admin }
    }

    pub fn send(&self, method: &str, target: &str, form: &str, token: &str) -> Response {
        send(&self.server, method, target, form, token)
    }

    pub fn admin_ok(&self, method: &str, target: &str, form: &str) {
        let response = self.send(method, target, form, &self.admin_token);
        assert_eq!(response.status, 200, "{method} {target}: {}", response.text());
        assert_eq!(response.json()["code"], 0);
    }

    /// Creates a user with one role and one permission; returns the user's token.
    pub fn create_user(&self, name: &str, resource: &str, action: &str) -> String {
        let password = format!("{name}-pw");
        self.admin_ok(
            "POST",
            "/nacos/v3/auth/user",
            &format!("username={name}&password={password}"),
        );
        self.admin_ok("POST", "/nacos/v3/auth/role", &format!("role=of-{name}&username={name}"));
        let row = format!("role=of-{name}&resource={resource}&action={action}");
        self.admin_ok("POST", "/nacos/v3/auth/permission", &row);
        log_in(&self.server, name, &password)
    }
}

pub fn post(server: &Server, target: &str, form: &str, token: &str) -> Response {
    send(server, "POST", target, form, token)
}

pub fn send(server: &Server, method: &str, target: &str, form: &str, token: &str) -> Response {
    let mut lines = "content-type: application/x-www-form-urlencoded\r\n".to_owned();
    if !token.is_empty() {
        lines.push_str(&format!("accessToken: {token}\r\n"));
    }
    send_with(server, method, target, &lines, form.as_bytes())
}

/// Logs in and returns the token. This works as soon as the server is ready.
pub fn log_in(server: &Server, user: &str, password: &str) -> String {
    let form = format!("username={user}&password={password}");
    let response = post(server, "/nacos/v3/auth/user/login", &form, "");
    assert_eq!(response.status, 200, "{}", response.text());
    let token = response.json()["accessToken"].as_str().expect("a token").to_owned();
    let bearer = response.header("authorization").expect("the token as a header");
    assert_eq!(bearer, format!("Bearer {token}"));
    token
}

#[test]
fn grpc_and_http_enforce_permissions() {
    let auth = AuthServer::start();
    let (server, admin) = (&auth.server, &auth.admin_token);
    let dev = auth.create_user("dev", "dev:*:*", "r");
    let client = client_as(server, Profile::for_module("config"));
    let publish = json!({"dataId": "d", "group": "G", "tenant": "dev", "content": "x"});
    let query = json!({"dataId": "d", "group": "G", "tenant": "dev"});
    for (headers, text) in [
        (vec![], UNKNOWN_USER),
        (vec![("User-Agent", "Nacos-Server")], UNKNOWN_USER),
        (vec![("accessToken", "forged")], "Code: 401, Message: token invalid!."),
        (vec![("accessToken", &*dev)], FORBIDDEN),
    ] {
        let rejected = call_json(&client, "ConfigPublishRequest", &publish, &headers);
        let expected =
            json!({"resultCode": 500, "errorCode": 403, "message": text, "success": false});
        assert_eq!(rejected, expected, "{headers:?}");
    }
    let published = call_json(&client, "ConfigPublishRequest", &publish, &[("accessToken", admin)]);
    assert_eq!(published["resultCode"], 200, "{published}");
    let queried = call_json(&client, "ConfigQueryRequest", &query, &[("accessToken", &dev)]);
    assert_eq!(queried["content"], "x", "{queried}");
    let other = json!({"dataId": "d", "group": "G", "tenant": "prod"});
    let cross_namespace =
        call_json(&client, "ConfigQueryRequest", &other, &[("accessToken", &dev)]);
    assert_eq!(cross_namespace["message"], FORBIDDEN);
    // HTTP enforces the same permissions.
    let list = "/nacos/v1/ns/instance/list?serviceName=s&namespaceId=dev";
    assert_eq!(http::send(server, "GET", list).status, 403);
    assert_eq!(http::send(server, "GET", list).json()["message"], UNKNOWN_USER);
    assert_eq!(send(server, "GET", list, "", &dev).status, 200);
    assert_eq!(http::send(server, "GET", &format!("{list}&accessToken={dev}")).status, 200);
    let register = "/nacos/v1/ns/instance?serviceName=s&namespaceId=dev&ip=192.0.2.9&port=1";
    let rejected = send(server, "POST", register, "", &dev);
    assert_eq!((rejected.status, &rejected.json()["message"]), (403, &FORBIDDEN.into()));
    assert_eq!(send(server, "POST", register, "", admin).status, 200);
}

#[test]
fn username_and_password_in_a_request_authenticate_it_without_a_token() {
    let auth = AuthServer::start();
    let server = &auth.server;
    auth.create_user("dev", "dev:*:*", "rw");
    let client = client_as(server, Profile::for_module("naming"));
    let body = json!({"namespace": "dev", "groupName": "G", "serviceName": "s"});
    let valid = [("username", "dev"), ("password", "dev-pw")];
    for _ in 0..2 {
        let response = call_json(&client, "ServiceQueryRequest", &body, &valid);
        assert_eq!(response["resultCode"], 200, "{response}");
    }
    for wrong in [
        [("username", "dev"), ("password", "nacos")],
        [("username", "nobody"), ("password", "dev-pw")],
    ] {
        let response = call_json(&client, "ServiceQueryRequest", &body, &wrong);
        assert_eq!(
            (&response["errorCode"], &response["message"]),
            (&403.into(), &UNKNOWN_USER.into())
        );
    }
    let list = "/nacos/v1/ns/instance/list?serviceName=s&namespaceId=dev";
    let with = |password| format!("{list}&username=dev&password={password}");
    assert_eq!(http::send(server, "GET", &with("dev-pw")).status, 200);
    assert_eq!(http::send(server, "GET", &with("wrong")).status, 403);
}

#[test]
fn user_changes_apply_immediately_and_survive_a_restart() {
    let mut auth = AuthServer::start();
    let admin = auth.admin_token.clone();
    let again = post(&auth.server, "/nacos/v3/auth/user/admin", "password=second", "");
    assert_eq!((again.status, &again.json()["code"]), (200, &409.into()));
    let bob = auth.create_user("bob", "dev:*:*", "rw");
    let page = "pageNo=1&pageSize=10";
    let users = send(&auth.server, "GET", &format!("/nacos/v3/auth/user/list?{page}"), "", &admin);
    let page_json = users.json();
    assert_eq!(page_json["data"]["totalCount"], 2);
    assert!(!users.text().contains("$2a$"), "a password hash leaked: {page_json}");
    for (method, target, form) in [
        ("GET", "/nacos/v3/auth/user/list?pageNo=1&pageSize=9", ""),
        ("POST", "/nacos/v3/auth/user", "username=x&password=y"),
        ("POST", "/nacos/v1/auth/roles", "role=r&username=bob"),
        ("PUT", "/nacos/v3/auth/user", "username=nacos&newPassword=mine"),
        ("DELETE", "/nacos/v3/auth/user?username=nacos", ""),
    ] {
        let rejected = send(&auth.server, method, target, form, &bob);
        assert_eq!(rejected.status, 403, "{method} {target}: {}", rejected.text());
    }
    let own =
        send(&auth.server, "PUT", "/nacos/v3/auth/user", "username=bob&newPassword=new", &bob);
    assert_eq!(own.status, 200, "{}", own.text());
    auth.server.kill_and_restart();
    let bob = log_in(&auth.server, "bob", "new");
    let list = "/nacos/v1/ns/instance/list?serviceName=s&namespaceId=dev";
    assert_eq!(send(&auth.server, "GET", list, "", &bob).status, 200);
    // The signing key survived the restart, so the old token is still valid.
    assert_eq!(send(&auth.server, "GET", list, "", &admin).status, 200);
    let deleted = send(&auth.server, "DELETE", "/nacos/v3/auth/role?role=of-bob", "", &admin);
    assert_eq!(deleted.status, 200, "{}", deleted.text());
    assert_eq!(send(&auth.server, "GET", list, "", &bob).status, 403);
}

#[test]
fn authentication_bypass_attempts_fail() {
    let auth = AuthServer::start();
    let server = &auth.server;
    for target in [
        "/nacos/v1/auth/users/?pageNo=1&pageSize=9",
        "/nacos/v1/auth/users;x?pageNo=1&pageSize=9",
        "/nacos//v1/auth/users?pageNo=1&pageSize=9",
        "/nacos/v1/auth/%75sers?pageNo=1&pageSize=9",
        "/nacos/v1/./auth/users?pageNo=1&pageSize=9",
        "/nacos/v3/auth/user/list?pageNo=1&pageSize=9",
        "/v3/auth/user/list?pageNo=1&pageSize=9",
        "/nacos/v1/cs/configs?dataId=d&group=G",
        "/nacos/v1/cs/ops/derby?sql=select",
        "/nacos/v1/ns/service/list?pageNo=1&pageSize=9",
        "/nacos/v1/console/namespaces",
    ] {
        for line in ["", "user-agent: Nacos-Server\r\n", "serverIdentity: security\r\n"] {
            let response = RawConnection::connect(server).request_with("GET", target, line, b"");
            assert!(matches!(response.status, 403 | 404 | 501), "{target} {line}: {response:?}");
            assert!(!response.text().contains("nacos\""), "{target}: {response:?}");
        }
    }
    // A request that came through a proxy is not local, so it cannot create the administrator.
    let first = "x-forwarded-for: 127.0.0.1\r\n";
    let response = send_with(server, "POST", "/nacos/v3/auth/user/admin", first, b"password=x");
    assert_eq!(response.status, 403);
    // Requests with conflicting parameters: one names a permitted resource, the other does not.
    let bob = auth.create_user("bob", "dev:G:naming/mine", "r");
    for (query, status) in [
        ("serviceName=mine&groupName=G&namespaceId=dev", 200),
        ("serviceName=G@@mine&groupName=H&namespaceId=dev", 200),
        ("serviceName=H@@mine&groupName=G&namespaceId=dev", 403),
        ("serviceName=mine&groupName=G&namespaceId=prod&tenant=dev", 403),
        ("serviceName=theirs&groupName=G&namespaceId=dev", 403),
        ("namespaceId=prod&serviceName=mine&groupName=G&namespaceId=dev", 403),
    ] {
        let target = format!("/nacos/v1/ns/instance/list?{query}");
        assert_eq!(send(server, "GET", &target, "", &bob).status, status, "{query}");
    }
    let list = "/nacos/v1/ns/service/list?serviceName=mine&groupName=G&namespaceId=dev&pageNo=1\
                &pageSize=9";
    assert_eq!(send(server, "GET", list, "", &bob).status, 403, "listing needs the whole group");
}

#[test]
fn password_guessing_is_throttled() {
    let auth = AuthServer::start();
    let server = &auth.server;
    let guess = || {
        let form = "username=nacos&password=guess";
        let response = post(server, "/nacos/v1/auth/users/login", form, "");
        assert_eq!(response.status, 403, "{}", response.text());
        response.text().to_owned()
    };
    // The limiter allows a burst of ten attempts, then one every three seconds. On a slow machine,
    // password checks take long enough that some later attempts pass too.
    let texts: Vec<_> = (0..10).map(|_| guess()).collect();
    assert!(texts.iter().all(|text| text.contains("User not found")), "{texts:?}");
    let is_throttled = (0..60).any(|_| guess().contains("too many failed logins"));
    assert!(is_throttled, "guesses are not throttled");
}

/// The signing key exists once the server is ready, even if authentication was disabled before.
#[test]
fn ready_server_accepts_logins_immediately() {
    let home = Directory::new("first-login");
    let open = Server::start_in(home.clone(), &["-D", "nacos.core.auth.enabled=false"], &[]);
    let response = post(&open, "/nacos/v3/auth/user/admin", "password=first-secret", "");
    assert_eq!(response.json()["code"], 0, "{}", response.text());
    drop(open);
    let guarded = Server::start_in(home, &["-D", "nacos.core.auth.enabled=true"], &[]);
    log_in(&guarded, "nacos", "first-secret");
}

#[test]
fn any_login_succeeds_if_authentication_is_disabled() {
    let server = &shared_server();
    let form = "username=any&password=thing";
    for target in ["/nacos/v1/auth/login", "/nacos/v1/auth/users/login"] {
        let response = post(server, target, form, "");
        assert_eq!(response.status, 200, "{}", response.text());
        assert_eq!(response.json()["accessToken"], "AUTH_DISABLED");
    }
}

#[test]
fn each_config_in_a_long_poll_or_named_by_row_id_is_authorized_separately() {
    let auth = AuthServer::start();
    let dev = auth.create_user("dev", "dev:*:*", "rw");
    let AuthServer { server, admin_token: admin } = &auth;
    let configs = "/nacos/v1/cs/configs";
    for namespace in ["dev", "prod"] {
        let path = format!("{configs}?dataId=d&group=G&tenant={namespace}&content=x");
        assert_eq!(send(server, "POST", &path, "", admin).text(), "true");
    }
    let prod_config = format!("{configs}?dataId=d&group=G&tenant=prod");
    assert_eq!(send(server, "GET", &prod_config, "", &dev).status, 403);
    // With two namespace parameters, the server must read from the namespace that it authorized.
    let both = format!("{prod_config}&namespaceId=dev");
    assert_eq!(send(server, "GET", &both, "", &dev).status, 200);
    let record = |namespace: &str| format!("d%02G%020%02{namespace}%01");
    let poll = |records: &str, token: &str| {
        let lines = "content-type: application/x-www-form-urlencoded\r\n\
                     Long-Pulling-Timeout: 30000\r\n";
        let token = match token {
            "" => String::new(),
            token => format!("&accessToken={token}"),
        };
        let form = format!("Listening-Configs={records}{token}");
        let path = format!("{configs}/listener");
        send_with(server, "POST", &path, lines, form.as_bytes())
    };
    let all = record("prod") + &record("dev");
    assert_eq!(poll(&all, &dev).text(), "d%02G%02dev%01\n", "forbidden configs are omitted");
    assert_eq!(poll(&all, admin).text(), "d%02G%02prod%01d%02G%02dev%01\n");
    let started_at = std::time::Instant::now();
    for token in ["", &*dev] {
        assert_eq!(poll(&record("prod"), token).status, 403);
    }
    assert_elapsed(started_at.elapsed(), std::time::Duration::from_secs(2));
    // A row ID outside the request's `tenant` is skipped.
    let list = "/nacos/v3/admin/cs/config/list?namespaceId=prod";
    let page = send(server, "GET", list, "", admin).json();
    let id = page["data"]["pageItems"][0]["id"].as_str().expect("an id").to_owned();
    let delete = format!("{configs}?delType=ids&ids={id}&tenant=dev");
    assert_eq!(send(server, "DELETE", &delete, "", &dev).status, 200);
    let unscoped = format!("{configs}?delType=ids&ids={id}");
    assert_eq!(send(server, "DELETE", &unscoped, "", &dev).status, 403);
    assert_eq!(send(server, "GET", &prod_config, "", admin).text(), "x");
    assert_eq!(send(server, "GET", list, "", &dev).status, 403, "only for administrators");
}

#[test]
fn ldap_and_oidc_user_names_cannot_log_in_with_a_local_password() {
    let auth = AuthServer::start();
    for name in ["LDAP_carol", "OIDC_carol"] {
        let form = format!("username={name}&password=nacos");
        auth.admin_ok("POST", "/nacos/v3/auth/user", &form);
        assert_eq!(post(&auth.server, "/nacos/v3/auth/user/login", &form, "").status, 403);
    }
}

#[test]
fn control_character_in_user_name_is_named_in_the_error() {
    let auth = AuthServer::start();
    let response =
        auth.send("POST", "/nacos/v3/auth/user", "username=a%0Ab&password=x", &auth.admin_token);
    assert!(response.text().contains("contains a control character"), "{}", response.text());
}

#[test]
fn only_the_one_time_token_makes_an_existing_user_the_administrator() {
    let server = Server::start_with(&["-D", "nacos.core.auth.enabled=true"]);
    run_tool_with(&data_dir(&server), &["user", "add", "nacos"], "own-secret\n").expect_ok();
    let first = |form: &str| post(&server, "/nacos/v3/auth/user/admin", form, "").status;
    assert_eq!(first("password=other-secret"), 403);
    log_in(&server, "nacos", "own-secret");
    let file = data_dir(&server).join("first-administrator.token");
    let token = std::fs::read_to_string(file).expect("the one-time token");
    assert_eq!(first(&format!("password=other-secret&token={}", token.trim())), 200);
    log_in(&server, "nacos", "other-secret");
}
