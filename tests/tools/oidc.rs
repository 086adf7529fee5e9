//! Login through a real OpenID provider: `oidc-provider`, certified by the OpenID Foundation.

use crate::tools::{has_tool, run};
use nacre_client::Client;
use nacre_testkit::grpc;
use nacre_testkit::http::request;
use nacre_testkit::prepared::tool_command;
use nacre_testkit::process::Process;
use nacre_testkit::server::{Directory, Server};
use serde_json::json;
use std::io::{BufRead, BufReader, Write};
use std::process::{ChildStdin, ChildStdout, Stdio};

/// The client secret of the test provider (`oidc/provider.mjs`). Some characters need escaping.
const SECRET: &str = "secret of the tests: + & %";
/// The maximum number of polls, 50 ms apart, for a state to be reached.
const POLLS_MAX: u32 = 400;

struct OidcProvider {
    _child: Process,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
    issuer: String,
}

impl OidcProvider {
    /// Starts the OIDC test provider. Returns `None` if it is not installed.
    fn start() -> Option<Self> {
        if !has_tool("oidc") {
            return None;
        }
        let mut child = tool_command("oidc")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("run the provider");
        let stdin = child.stdin.take().expect("a pipe");
        let stdout = BufReader::new(child.stdout.take().expect("a pipe"));
        let mut provider = Self { _child: Process(child), stdin, stdout, issuer: String::new() };
        provider.issuer = provider.read_line();
        Some(provider)
    }

    fn read_line(&mut self) -> String {
        let mut line = String::new();
        self.stdout.read_line(&mut line).expect("a response from the provider");
        line.trim().to_owned()
    }

    fn send_command(&mut self, command: &str) -> String {
        writeln!(self.stdin, "{command}").expect("the provider reads");
        self.read_line()
    }

    fn start_server(&self, more: &[String]) -> Server {
        let file: Vec<String> = [
            "nacos.core.auth.enabled=true".to_owned(),
            "nacos.core.auth.system.type=oidc".to_owned(),
            format!("nacos.core.auth.plugin.oidc.issuer-uri={}", self.issuer),
            "nacos.core.auth.plugin.oidc.client-id=nacre".to_owned(),
            format!("nacos.core.auth.plugin.oidc.client-secret={SECRET}"),
            "nacre.auth.oidc.redirect-uri=http://127.0.0.1:${nacos.server.main.port}/nacos/v1/auth/\
             oidc/callback"
                .to_owned(),
        ]
        .into_iter()
        .chain(more.iter().cloned())
        .collect();
        let home = Directory::new("oidc");
        let path = home.path().join("application.properties");
        std::fs::write(&path, file.join("\n")).expect("write the settings");
        Server::start_in(home, &["--config", path.to_str().expect("a path")], &[])
    }
}

/// Queries a config with this token and returns the response's message.
fn query(client: &Client, token: &str, namespace: &str) -> String {
    let body = json!({ "dataId": "d", "group": "G", "tenant": namespace });
    let response = grpc::call_json(client, "ConfigQueryRequest", &body, &[("accessToken", token)]);
    response["message"].as_str().unwrap_or_default().to_owned()
}

const NOT_FOUND: &str = "config data not exist";
const FORBIDDEN: &str = "Code: 403, Message: authorization failed!.";
const INVALID: &str = "Code: 401, Message: token invalid!.";

/// The provider's groups map to nacre roles. An OIDC administrator grants a role its permissions.
#[test]
fn provider_tokens_authorize_api_calls_until_expiry_or_key_rotation() {
    let Some(mut provider) = OidcProvider::start() else { return };
    let server = provider.start_server(&["nacre.auth.oidc.clock-skew=0".to_owned()]);
    let client = grpc::config_client(&server);
    let row = "role=reader&resource=dev:*:*&action=r";
    let permit = |token: &str| {
        let path = format!("/nacos/v3/auth/permission?{row}");
        let token = format!("Authorization: Bearer {token}");
        let address = format!("http://{}{path}", server.address());
        run("curl", &["-s", "-X", "POST", "-H", &token, &address]).1
    };

    let reader = provider.send_command("token reader");
    assert_eq!(query(&client, &reader, "dev"), FORBIDDEN, "the role has no permissions yet");
    assert!(permit(&reader).contains("authorization failed"), "not an administrator");
    let admin = provider.send_command("token chief");
    assert!(permit(&admin).contains("add permission ok!"));
    assert_eq!(query(&client, &reader, "dev"), NOT_FOUND, "the read is allowed");
    assert_eq!(query(&client, &reader, "prod"), FORBIDDEN);
    let es256 = provider.send_command("token curve");
    assert_eq!(query(&client, &es256, "dev"), NOT_FOUND, "ES256");

    let wrong_audience = provider.send_command("token stranger");
    assert_eq!(query(&client, &wrong_audience, "dev"), INVALID, "wrong audience");

    // A token expires even while it is in the cache of verified tokens.
    let short_lived = provider.send_command("token hasty");
    let mut seen = String::new();
    let has_expired = (0..POLLS_MAX).any(|_| {
        std::thread::sleep(std::time::Duration::from_millis(50));
        seen = query(&client, &short_lived, "dev");
        seen.contains("token expired")
    });
    assert!(has_expired, "{seen}");

    // After a key rotation, only tokens signed with the new keys are accepted, within seconds.
    assert_eq!(provider.send_command("rotate"), "done");
    let newer = provider.send_command("token reader");
    let is_accepted = (0..POLLS_MAX).any(|_| {
        let seen = query(&client, &newer, "dev") == NOT_FOUND;
        if !seen {
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
        seen
    });
    assert!(is_accepted, "the new key is fetched");
    assert_eq!(query(&client, &reader, "dev"), INVALID, "its key was rotated out");
}

#[test]
fn an_author_cannot_approve_with_a_token_that_has_another_name() {
    let Some(mut provider) = OidcProvider::start() else { return };
    let server = provider.start_server(&[]);
    let [ann, alias] = ["ann", "ann@example.com"]
        .map(|name| provider.send_command(&format!("token chief {name}")));
    let send = |token: &str, method, target: &str, body: &serde_json::Value| {
        let headers = [("accessToken", token), ("content-type", "application/json")];
        let request = request(&server, method, &format!("/nacos/v3/admin/cs/{target}"));
        request.headers(&headers).body(body.to_string()).send()
    };

    send(&ann, "PUT", "policy", &json!({ "name": "p" })).data();
    let item = json!({ "action": "publish", "groupName": "g", "dataId": "a", "baseMd5": "", "content": "1" });
    let change = send(&ann, "POST", "change", &json!({ "items": [item] })).data();
    assert_eq!(change["author"], "OIDC_ann");

    let digest = change["digest"].as_str().unwrap();
    let approve = format!("change/action?id=1&action=approve&digest={digest}");
    let response = send(&alias, "POST", &approve, &json!({}));
    assert!(response.status == 403 && response.text().contains("editors"), "{response:?}");
}

#[test]
fn a_rejected_client_secret_fails_the_status_until_it_is_replaced() {
    let Some(provider) = OidcProvider::start() else { return };
    let outdated = "nacos.core.auth.plugin.oidc.client-secret=outdated";
    let server = provider.start_server(&[outdated.to_owned()]);

    // The provider checks the client before the code.
    let redeem_unknown_code = || {
        let begun = nacre_testkit::http::send(&server, "GET", "/nacos/v1/auth/oidc/login");
        let cookie = begun.header("set-cookie").unwrap().split(';').next().unwrap();
        let mut query = begun.header("location").unwrap().split('&');
        let state = query.find_map(|it| it.strip_prefix("state=")).unwrap();

        let finish = nacre_testkit::http::request(&server, "POST", "/nacos/v3/auth/oidc/login");
        let finish = finish.header("cookie", cookie).form(&[("code", "unknown"), ("state", state)]);
        assert_eq!(finish.send().status, 403);
    };
    redeem_unknown_code();
    server.run_command(&["status"]).assert_exit(1, "identity-provider-secret");

    let path = server.home().join("application.properties");
    std::fs::write(&path, std::fs::read_to_string(&path).unwrap().replace(outdated, "")).unwrap();
    nacre_testkit::wait::until("the reload", || server.log().contains("reloaded the password"));
    redeem_unknown_code();
    server.run_command(&["status"]).expect_ok();
}

#[test]
fn users_log_in_to_the_console_through_the_provider() {
    if !has_tool("browser") {
        return;
    }
    let Some(provider) = OidcProvider::start() else { return };
    let server = provider.start_server(&[]);
    let address = format!("http://{}/nacos", server.address());
    super::console::run_browser(&["--url", &address, "login/single sign-on"]);
    let log = std::fs::read_to_string(server.home().join("log")).expect("the log");
    assert!(!log.contains("eyJ") && !log.contains("secret of"), "no token and no secret: {log}");
}
