//! Regression tests for attacks that worked against other registries, and for the checklist in
//! `auth.md` 15. See `tests/wire/README.md`.

use crate::wire::auth::{AuthServer, FORBIDDEN, UNKNOWN_USER, post, send};
use crate::wire::support::*;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit, Mac};
use nacre_client::{Client, Profile};
use nacre_testkit::grpc::call_json;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{self, FORM, Response};
use nacre_testkit::server::{Server, setting_args};
use serde_json::json;
use sha2::Sha256;

/// Nacos' old default key, which every scanner tries.
const NACOS_DEFAULT_KEY: &str =
    "SecretKey012345678901234567890123456789012345678901234567890123456789";

/// A token with any header and payload, signed with HMAC-SHA-256.
pub fn forge_token(header: &str, payload: &str, key: &[u8]) -> String {
    let signed = format!("{}.{}", URL_SAFE_NO_PAD.encode(header), URL_SAFE_NO_PAD.encode(payload));
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("any length");
    let signature = mac.chain_update(&signed).finalize().into_bytes();
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
}

pub const HS256_HEADER: &str = r#"{"alg":"HS256"}"#;
pub const ADMIN_CLAIMS: &str = r#"{"sub":"nacos","exp":9999999999}"#;

fn is_denied(response: &Response) -> bool {
    response.status == 403
}

const LIST_PATH: &str = "/nacos/v1/ns/instance/list?serviceName=s&namespaceId=dev";

#[test]
fn forged_tokens_are_rejected() {
    let auth = AuthServer::start();
    let parts: Vec<&str> = auth.admin_token.split('.').collect();
    let none = URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#);
    let payload = URL_SAFE_NO_PAD.encode(ADMIN_CLAIMS);
    let tokens = [
        format!("{none}.{payload}."),
        format!("{none}.{payload}.{}", parts[2]),
        format!("{none}.{payload}"),
        forge_token(HS256_HEADER, ADMIN_CLAIMS, NACOS_DEFAULT_KEY.as_bytes()),
        forge_token(HS256_HEADER, ADMIN_CLAIMS, b""),
        forge_token(r#"{"alg":"HS256","kid":"/dev/null"}"#, ADMIN_CLAIMS, b""),
        forge_token(r#"{"alg":"RS256"}"#, ADMIN_CLAIMS, b"key"),
        // Signatures: from another payload, truncated, too long, and missing.
        format!("{}.{payload}.{}", parts[0], parts[2]),
        format!("{}.{}.{}", parts[0], parts[1], &parts[2][..20]),
        format!("{}A", auth.admin_token),
        format!("{}.{}.", parts[0], parts[1]),
        format!("{}.{}", parts[0], parts[1]),
        "AUTH_DISABLED".to_owned(),
        "null".to_owned(),
        "x".repeat(10_000),
    ];
    let client = client_as(&auth.server, Profile::for_module("config"));
    let body = json!({"tenant": "dev", "group": "G", "dataId": "d"});
    for token in &tokens {
        let response = auth.send("GET", LIST_PATH, "", token);
        assert!(is_denied(&response), "{token}: {}", response.text());
        assert!(response.text().contains("Code: 401"), "{token}: {}", response.text());
        let bearer = format!("Bearer {token}");
        for header in [("accessToken", &**token), ("Authorization", &*bearer)] {
            let response = call_json(&client, "ConfigQueryRequest", &body, &[header]);
            assert_eq!(response["errorCode"], 403, "{token}: {response}");
        }
    }
    assert_eq!(auth.send("GET", LIST_PATH, "", &auth.admin_token).status, 200);
}

#[test]
fn no_default_password_exists() {
    let server = Server::start_with(&["-D", "nacos.core.auth.enabled=true"]);
    for password in ["nacos", "", "admin", "123456"] {
        for user in ["nacos", "admin", "root", "ldap", "LDAP_nacos"] {
            let form = format!("username={user}&password={password}");
            let response = post(&server, "/nacos/v1/auth/users/login", &form, "");
            assert_eq!(response.status, 403, "{user}/{password}: {}", response.text());
        }
    }
    let state = http::send(&server, "GET", "/nacos/v3/admin/core/state").json();
    assert_eq!(state["data"]["auth_admin_request"], "true", "{state}");
    assert_eq!(metric(&server, "nacre_open_door"), 0.0);
}

#[test]
fn disabled_authentication_is_reported_by_a_metric() {
    let server = shared_server();
    until_metric(&server, "nacre_open_door", 1.0);
}

/// Only one of several concurrent requests creates the administrator. Without a password in the
/// request, the server generates one with every character class.
#[test]
fn first_administrator_is_created_only_once() {
    let server = Server::start_with(&["-D", "nacos.core.auth.enabled=true"]);
    let responses: Vec<Response> = std::thread::scope(|scope| {
        let create = || post(&server, "/nacos/v3/auth/user/admin", "", "");
        let threads: Vec<_> = (0..4).map(|_| scope.spawn(create)).collect();
        threads.into_iter().map(|thread| thread.join().expect("a response")).collect()
    });
    let codes: Vec<_> = responses.iter().map(|response| response.json()["code"].clone()).collect();
    assert_eq!(codes.iter().filter(|code| **code == 0).count(), 1, "{codes:?}");
    assert_eq!(codes.iter().filter(|code| **code == 409).count(), 3, "{codes:?}");
    let winner =
        responses.iter().find(|response| response.json()["code"] == 0).expect("counted above");
    let password = winner.json()["data"]["password"].as_str().expect("a password").to_owned();
    let has = |predicate: fn(&u8) -> bool| password.as_bytes().iter().any(predicate);
    assert!(password.len() == 8, "{password}");
    assert!(has(u8::is_ascii_lowercase) && has(u8::is_ascii_uppercase), "{password}");
    assert!(has(u8::is_ascii_digit) && has(|byte| b"!@#$%&".contains(byte)), "{password}");
    let encoded: String = password.bytes().map(|byte| format!("%{byte:02x}")).collect();
    let form = format!("username=nacos&password={encoded}");
    assert_eq!(post(&server, LOGIN, &form, "").status, 200);
}

const LOGIN: &str = "/nacos/v1/auth/users/login";

#[test]
fn credentials_are_accepted_in_query_body_and_headers() {
    let auth = AuthServer::start();
    let login = |method: &str, target: &str, lines: &str, body: &str| {
        let lines = format!("{FORM}{lines}");
        RawConnection::connect(&auth.server).request_with(method, target, &lines, body.as_bytes())
    };
    let (user, password) = ("username=nacos", "password=first-secret");
    for path in ["/nacos/v1/auth/login", LOGIN, "/nacos/v3/auth/user/login"] {
        let token = format!("accessToken: {}\r\n", auth.admin_token);
        let bearer = format!("authorization: Bearer {}\r\n", auth.admin_token);
        let headers = "username: nacos\r\npassword: first-secret\r\n";
        for (query, lines, body) in [
            (format!("?{user}&{password}"), "", String::new()),
            (format!("?{user}"), "", password.to_owned()),
            (String::new(), "", format!("{user}&{password}")),
            (String::new(), headers, String::new()),
            (String::new(), &token, String::new()),
            (String::new(), &bearer, String::new()),
            (format!("?accessToken={}", auth.admin_token), "", String::new()),
        ] {
            let response = login("POST", &format!("{path}{query}"), lines, &body);
            assert_eq!(response.status, 200, "{path}{query} {lines}: {}", response.text());
            let json = response.json();
            assert_eq!((&json["username"], &json["globalAdmin"]), (&"nacos".into(), &true.into()));
            assert_eq!(json["tokenTtl"], 18_000);
            let bearer = format!("Bearer {}", json["accessToken"].as_str().expect("a token"));
            assert_eq!(response.header("authorization"), Some(&*bearer));
        }
        for wrong in ["", "?username=nacos", "?username=nacos&password=x", "?username=a&password=b"]
        {
            assert_eq!(login("POST", &format!("{path}{wrong}"), "", "").status, 403, "{wrong}");
        }
    }
}

/// Access key signatures (commercial Nacos only, `auth.md` 10) neither grant nor deny access.
#[test]
fn access_key_signatures_are_ignored() {
    let auth = AuthServer::start();
    let spas = [
        ("Spas-AccessKey", "ak"),
        ("Timestamp", "1790000000000"),
        ("Spas-Signature", "c2lnbmF0dXJl"),
        ("Spas-SecurityToken", "sts"),
        ("ak", "ak"),
        ("data", "1790000000000@@G@@s"),
        ("signature", "c2lnbmF0dXJl"),
        ("signatureVersion", "v4"),
    ];
    let client = client(&auth.server);
    let body = json!({"namespace": "dev", "groupName": "G", "serviceName": "s"});
    let without_token = call_json(&client, "ServiceQueryRequest", &body, &spas);
    assert_eq!(
        (&without_token["errorCode"], &without_token["message"]),
        (&403.into(), &UNKNOWN_USER.into())
    );
    let with_token = [&spas[..], &[("accessToken", &auth.admin_token)]].concat();
    assert_eq!(call_json(&client, "ServiceQueryRequest", &body, &with_token)["resultCode"], 200);
    let lines: String = spas.map(|(name, value)| format!("{name}: {value}\r\n")).concat();
    let get = |lines: &str| {
        RawConnection::connect(&auth.server).request_with("GET", LIST_PATH, lines, b"")
    };
    assert!(is_denied(&get(&lines)));
    assert_eq!(get(&format!("{lines}accessToken: {}\r\n", auth.admin_token)).status, 200);
}

/// Each switch protects its own part of the API. User management is never open to remote clients.
#[test]
fn authentication_is_enabled_separately_for_each_api_scope() {
    let client = ("/nacos/v1/ns/instance/list?serviceName=s", "nacos.core.auth.enabled");
    let admin = ("/nacos/v3/admin/ns/service/list", "nacos.core.auth.admin.enabled");
    let console = ("/nacos/v3/console/core/namespace/list", "nacos.core.auth.console.enabled");
    let scopes = [client, admin, console];
    for enabled in scopes {
        let set = scopes.map(|(_, key)| format!("{key}={}", key == enabled.1));
        let server = Server::start_with(&setting_args(&set));
        for (path, key) in scopes {
            let response = http::send(&server, "GET", path);
            assert_eq!(is_denied(&response), key == enabled.1, "{path}: {}", response.text());
        }
        let call = call(
            &client_as(&server, Profile::for_module("naming")),
            "ServiceQueryRequest",
            &json!({"namespace": "dev", "groupName": "G", "serviceName": "s"}),
        );
        let code = call.json().expect("JSON")["errorCode"].clone();
        assert_eq!(code == 403, enabled == client, "{code}");
        let proxied = "x-forwarded-for: 192.0.2.1\r\n";
        let users = "/nacos/v3/auth/user/list?pageNo=1&pageSize=9";
        let response = RawConnection::connect(&server).request_with("GET", users, proxied, b"");
        assert!(is_denied(&response), "{enabled:?}: {}", response.text());
    }
}

/// Covers CVE-2021-29441, its variants, and headers that once identified a cluster member.
#[test]
fn headers_and_path_spellings_do_not_bypass_authorization() {
    let auth = AuthServer::start();
    let dev = auth.create_user("dev", "dev:*:*", "r");
    let tricks = [
        "user-agent: Nacos-Server\r\n",
        "user-agent: nacos-server:v2.0.3\r\n",
        "user-agent: Nacos-Java-Client:v3.1.1\r\n",
        "serverIdentity: security\r\n",
        "serverIdentity: nacosSecurty\r\n",
        "nacos.core.auth.server.identity.key: security\r\n",
        "x-forwarded-for: 127.0.0.1\r\nx-real-ip: 127.0.0.1\r\n",
        "authorization: Basic bmFjb3M6bmFjb3M=\r\n",
        "x-original-url: /nacos/v1/auth/login\r\n",
        "x-http-method-override: GET\r\n",
        "cookie: accessToken=admin; username=nacos\r\n",
    ];
    for (method, path) in [
        ("GET", "/nacos/v1/auth/users?pageNo=1&pageSize=9"),
        ("POST", "/nacos/v1/auth/users?username=eve&password=eve"),
        ("PUT", "/nacos/v1/auth/users?username=nacos&newPassword=eve"),
        ("GET", "/nacos/v3/auth/user/list?pageNo=1&pageSize=9"),
        ("POST", "/nacos/v1/ns/instance?serviceName=s&ip=192.0.2.1&port=1&namespaceId=dev"),
        ("POST", "/nacos/v1/cs/configs?dataId=d&group=G&tenant=dev&content=x"),
        ("GET", "/nacos/v1/ns/service/list?pageNo=1&pageSize=9&namespaceId=prod"),
    ] {
        for trick in tricks {
            for token in ["", &*dev] {
                let lines = match token {
                    "" => trick.to_owned(),
                    token => format!("{trick}accessToken: {token}\r\n"),
                };
                let response =
                    RawConnection::connect(&auth.server).request_with(method, path, &lines, b"");
                assert!(is_denied(&response), "{method} {path} {lines}: {}", response.text());
            }
        }
    }
    for path in [
        "/nacos/v1/auth/users/?pageNo=1&pageSize=9",
        "/nacos/v1/auth/users;x?pageNo=1&pageSize=9",
        "/nacos/v1/auth/users;jsessionid=1?pageNo=1&pageSize=9",
        "/nacos/v1/auth/login/../users?pageNo=1&pageSize=9",
        "/nacos/v1/auth/login;/../users?pageNo=1&pageSize=9",
        "/nacos/v1/auth/%75sers?pageNo=1&pageSize=9",
        "/nacos/v1/auth%2fusers?pageNo=1&pageSize=9",
        "/nacos/v1/%2e/auth/users?pageNo=1&pageSize=9",
        "/nacos/v1/%2e%2e/v1/auth/users?pageNo=1&pageSize=9",
        "/nacos/v1/./auth/users?pageNo=1&pageSize=9",
        "//nacos/v1/auth/users?pageNo=1&pageSize=9",
        "/nacos//v1/auth/users?pageNo=1&pageSize=9",
        "/nacos/v1//auth/users?pageNo=1&pageSize=9",
        "/NACOS/v1/auth/users?pageNo=1&pageSize=9",
        "/nacos/V1/auth/users?pageNo=1&pageSize=9",
        "/nacos/v1/auth/users%00?pageNo=1&pageSize=9",
        "/nacos/v1/auth/users.json?pageNo=1&pageSize=9",
        "/nacos/v1/auth/users%20?pageNo=1&pageSize=9",
        "/nacos/v1/console/health/../../auth/users?pageNo=1&pageSize=9",
        "/v1/auth/users?pageNo=1&pageSize=9",
    ] {
        let response = auth.send("GET", path, "", &dev);
        assert!(matches!(response.status, 400 | 403 | 404 | 501), "{path}: {response:?}");
        assert!(!response.text().contains("pageItems"), "{path}: {response:?}");
    }
}

/// CVE-2021-29442: unauthenticated scanner requests must not enter the Raft log or break a restart.
#[test]
fn scanner_requests_do_not_reach_the_raft_log() {
    let mut server = Server::start_with(&["-D", "nacos.core.auth.enabled=true"]);
    let form = "username=x&password=y";
    until("the token key is stored", || {
        post(&server, LOGIN, form, "").status == 403
            && metric(&server, "nacre_store_commands_total") >= 1.0
    });
    let before = stable_metric(&server, "nacre_store_commands_total");
    for (method, path) in [
        ("GET", "/nacos/v1/cs/ops/derby?sql=select%20*%20from%20users"),
        ("POST", "/nacos/v1/cs/ops/data/removal"),
        ("GET", "/nacos/v3/admin/cs/ops/derby?sql=select%201"),
        ("POST", "/nacos/v3/admin/cs/ops/derby/import"),
        ("POST", "/nacos/v1/cs/ops/localCache"),
        ("POST", "/nacos/v1/core/ops/raft?command=doSnapshot"),
        ("POST", "/nacos/v1/auth/users?username=eve&password=eve"),
        ("POST", "/nacos/v1/cs/configs?dataId=d&group=G&content=x"),
        ("POST", "/nacos/v1/console/namespaces?customNamespaceId=x&namespaceName=x"),
        ("DELETE", "/nacos/v1/cs/configs?dataId=d&group=G"),
    ] {
        let response = send(&server, method, path, "", "");
        assert!(matches!(response.status, 403 | 404), "{method} {path}: {}", response.text());
    }
    let client = client_as(&server, Profile::for_module("config"));
    let publish = json!({"tenant": "", "group": "G", "dataId": "d", "content": "x"});
    assert_eq!(call_json(&client, "ConfigPublishRequest", &publish, &[])["errorCode"], 403);
    assert_eq!(stable_metric(&server, "nacre_store_commands_total"), before);
    server.kill_and_restart();
}

const SECRET: &str = "the-secret-of-prod";

/// A server on which a user of namespace `dev` tries to read data of namespace `prod`.
struct IsolationFixture {
    auth: AuthServer,
    dev: String,
    config: Client,
    naming: Client,
    received: Vec<String>,
}

impl IsolationFixture {
    fn start() -> Self {
        let auth = AuthServer::start();
        let dev = auth.create_user("dev", "dev:*:*", "rw");
        let config = client_as(&auth.server, Profile::for_module("config"));
        let naming = client(&auth.server);
        let fixture = Self { auth, dev, config, naming, received: Vec::new() };
        fixture.publish("prod", SECRET);
        let register = json!({
            "namespace": "prod", "groupName": "G", "serviceName": SECRET,
            "type": "registerInstance",
            "instance": {"ip": "192.0.2.1", "port": 1, "ephemeral": true},
        });
        let admin = [("accessToken", &*fixture.auth.admin_token)];
        let response = call_json(&fixture.naming, "InstanceRequest", &register, &admin);
        assert_eq!(response["resultCode"], 200, "{response}");
        fixture
    }

    fn publish(&self, tenant: &str, content: &str) {
        let body = json!({"tenant": tenant, "group": "G", "dataId": "d", "content": content});
        let admin = [("accessToken", &*self.auth.admin_token)];
        let response = call_json(&self.config, "ConfigPublishRequest", &body, &admin);
        assert_eq!(response["resultCode"], 200, "{response}");
    }

    fn assert_grpc_denied(&mut self, namespace: &str) {
        let body = json!({
            "tenant": namespace, "namespace": namespace, "namespaceId": namespace, "group": "G",
            "groupName": "G", "dataId": "d", "serviceName": SECRET, "pageNo": 1, "pageSize": 9,
            "subscribe": true, "listen": true, "watchType": "WATCH", "initializing": true,
            "groupKeyPattern": format!("{namespace}>>*>>*"),
            "configListenContexts": [
                {"tenant": "dev", "group": "G", "dataId": "d", "md5": "x"},
                {"tenant": namespace, "group": "G", "dataId": "d", "md5": "x"},
            ],
        });
        for (client, kind) in [
            (&self.config, "ConfigQueryRequest"),
            (&self.config, "ConfigFuzzyWatchRequest"),
            (&self.config, "ConfigBatchListenRequest"),
            (&self.naming, "ServiceQueryRequest"),
            (&self.naming, "ServiceListRequest"),
            (&self.naming, "SubscribeServiceRequest"),
            (&self.naming, "NamingFuzzyWatchRequest"),
        ] {
            let response = call_json(client, kind, &body, &[("accessToken", &self.dev)]);
            // A batch listen is not denied as a whole: part of it is in the user's own namespace.
            let own = kind == "ConfigBatchListenRequest";
            assert!(own || response["errorCode"] == 403, "{kind} {namespace:?}: {response}");
            self.received.push(response.to_string());
        }
    }

    fn assert_http_denied(&mut self, query: &str) {
        for path in ["/v1/ns/service/list", "/v1/ns/instance/list", "/v3/client/ns/instance/list"] {
            let params = format!("{query}&serviceName={SECRET}&groupName=G&pageNo=1&pageSize=9");
            let target = format!("/nacos{path}?{params}");
            let response = self.auth.send("GET", &target, "", &self.dev);
            assert!(matches!(response.status, 400 | 403), "{target}: {}", response.text());
            self.received.push(response.text().to_owned());
        }
    }

    /// Collects all pushes, up to the change notification for the user's own config.
    fn collect_pushes(&mut self) {
        loop {
            let push = self.config.next_push(WAIT).expect("its own config changed");
            let text = String::from_utf8_lossy(&push.body).into_owned();
            let own = push.kind == "ConfigChangeNotifyRequest" && text.contains("\"dev\"");
            self.received.push(text);
            if own {
                break;
            }
        }
        let pushes = self.naming.drain_pushes();
        self.received
            .extend(pushes.iter().map(|push| String::from_utf8_lossy(&push.body).into_owned()));
    }
}

/// A user cannot read another namespace, however its name is spelled (see Nacos 3.2.3).
#[test]
fn user_cannot_read_another_namespace_however_it_is_spelled() {
    let mut fixture = IsolationFixture::start();
    for namespace in ["prod", " prod", "prod ", "PROD", "dev:prod", "dev/../prod", "*", "pro*", ""]
    {
        fixture.assert_grpc_denied(namespace);
    }
    for query in [
        "namespaceId=prod",
        "namespaceId=prod&namespaceId=dev",
        "namespaceId=prod&tenant=dev",
        "namespaceId=%70rod",
        "namespaceId=prod%00",
    ] {
        fixture.assert_http_denied(query);
    }
    // Changes in `prod` are not pushed either: the next push must be for the user's own namespace.
    fixture.publish("prod", "again");
    fixture.publish("dev", "again");
    fixture.collect_pushes();
    let is_leak = |text: &&String| text.contains(SECRET) || text.contains("\"prod\"");
    let leaks: Vec<&String> = fixture.received.iter().filter(is_leak).collect();
    assert!(leaks.is_empty(), "{leaks:?}");
    let listen = json!({"listen": true, "configListenContexts": [
        {"tenant": "prod", "group": "G", "dataId": "d", "md5": "x"}]});
    let dev = [("accessToken", &*fixture.dev)];
    let rejected = call_json(&fixture.config, "ConfigBatchListenRequest", &listen, &dev);
    assert_eq!((&rejected["errorCode"], &rejected["message"]), (&403.into(), &FORBIDDEN.into()));
}
