//! Configuration, generation, storage and rotation of token signing keys (`auth.md` 1, 4, 15).

use crate::wire::auth::{AuthServer, FORBIDDEN, log_in, post};
use crate::wire::auth_attacks::{ADMIN_CLAIMS, HS256_HEADER, forge_token};
use crate::wire::support::*;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use nacre_testkit::http::{Response, send_with};
use nacre_testkit::server::{Directory, Server};
use nacre_testkit::tool::{ToolOutput, run_tool};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const KEY_SETTING: &str = "nacos.core.auth.plugin.nacos.token.secret.key";
const LIST: &str = "/nacos/v1/ns/instance/list?serviceName=s";

/// Writes the properties file of a data directory, replacing it atomically as editors do.
fn write_key_setting(home: &Directory, key: &str) {
    let conf = home.path().join("data/conf");
    fs::create_dir_all(&conf).expect("make the folder");
    let text = format!("nacos.core.auth.enabled=true\n{KEY_SETTING}={key}\n");
    fs::write(conf.join("new"), text).expect("write the settings");
    fs::rename(conf.join("new"), conf.join("application.properties")).expect("replace them");
}

fn list(server: &Server, token: &str) -> Response {
    let line = format!("accessToken: {token}\r\n");
    send_with(server, "GET", LIST, &line, b"")
}

/// Whether the server rejected the token's signature, as opposed to denying an unknown user.
fn is_bad_token(response: &Response) -> bool {
    response.status == 403 && response.text().contains("Code: 401")
}

#[test]
fn signing_key_is_rotated_at_run_time() {
    let keys = [b"the first key, of some 32 bytes!!", b"a second key, of the same length!"];
    let tokens = keys.map(|key| forge_token(HS256_HEADER, ADMIN_CLAIMS, key));
    let home = Directory::new("token-keys");
    write_key_setting(&home, &STANDARD.encode(keys[0]));
    let server = Server::start_in(home.clone(), &[], &[]);
    let response = post(&server, "/nacos/v3/auth/user/admin", "password=first-secret", "");
    assert_eq!(response.status, 200, "{}", response.text());
    // Every token signed with the key is valid, as among the servers of a Nacos cluster.
    assert_eq!(list(&server, &tokens[0]).status, 200);
    assert!(is_bad_token(&list(&server, &tokens[1])));
    let issued = log_in(&server, "nacos", "first-secret");

    write_key_setting(&home, &STANDARD.encode(keys[1]));
    until("the new key applies", || list(&server, &tokens[1]).status == 200);
    // Repeat to reach every core. Tokens verified before the rotation must be rejected too.
    for _ in 0..8 {
        assert!(is_bad_token(&list(&server, &tokens[0])) && is_bad_token(&list(&server, &issued)));
        assert_eq!(list(&server, &tokens[1]).status, 200);
    }
    until_metric(&server, r#"nacre_token_keys_total{outcome="taken"}"#, 1.0);

    for (index, bad) in ["c2hvcnQ=", "no Base64 at all!", ""].into_iter().enumerate() {
        write_key_setting(&home, bad);
        let series = r#"nacre_token_keys_total{outcome="refused"}"#;
        until_metric(&server, series, index as f64 + 1.0);
        assert_eq!(list(&server, &tokens[1]).status, 200, "the previous key stays valid");
    }
    let log = fs::read_to_string(home.path().join("log")).expect("a log");
    assert!(log.contains("failed to reload the token signing key"), "{log}");
    assert!(!log.contains("c2hvcnQ") && !log.contains(&STANDARD.encode(keys[1])), "{log}");
}

#[test]
fn generated_key_is_stored_with_owner_only_access() {
    let mut auth = AuthServer::start();
    let data = auth.server.home().join("data");
    let file = data.join("token.key");
    until("the key's file", || file.exists());
    let mode = fs::metadata(&file).expect("the key's file").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let text = fs::read_to_string(&file).expect("the key");
    let key = STANDARD.decode(text.trim()).expect("Base64");
    assert!(key.len() >= 64 && key.iter().any(|byte| *byte != key[0]));
    // Removing the Raft log removes the users, but not the key file, so tokens still verify.
    let status = auth.server.terminate();
    assert!(status.success(), "{status}");
    remove_raft_log(&data.join("raft"));
    auth.server.start_again();
    until("the key is loaded", || !is_bad_token(&list(&auth.server, &auth.admin_token)));
    let response = list(&auth.server, &auth.admin_token);
    assert_eq!((response.status, &response.json()["message"]), (403, &FORBIDDEN.into()));
}

fn remove_raft_log(dir: &Path) {
    fs::remove_dir_all(dir).expect("remove the log");
}

/// QVD-2023-6271: a short or publicly known key prevents startup. An empty value means no key.
#[test]
fn weak_or_published_keys_prevent_startup() {
    let home = Directory::new("bad-keys");
    for key in [
        "SecretKey012345678901234567890123456789012345678901234567890123456789",
        "VGhpc0lzTXlDdXN0b21TZWNyZXRLZXkwMTIzNDU2Nzg=",
        "c2hvcnQ=",
        "not Base64!",
        "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA",
    ] {
        let define = format!("-D{KEY_SETTING}={key}");
        let arguments =
            ["--host", "127.0.0.1", "--port", "1", "-Dnacos.core.auth.enabled=true", &define];
        let ToolOutput { exit, stderr, .. } = run_tool(home.path(), &arguments);
        assert_ne!(exit, 0, "{key}: {stderr}");
        assert!(stderr.contains(KEY_SETTING) && !stderr.contains(key), "{key}: {stderr}");
    }
}

#[test]
fn token_cache_gives_a_user_the_same_token_on_every_core() {
    let cached = "nacos.core.auth.plugin.nacos.token.cache.enable=true";
    let auth = AuthServer::start_with(&["-D", cached]);
    let login = || {
        let form = "username=nacos&password=first-secret";
        let response = post(&auth.server, "/nacos/v1/auth/login", form, "");
        assert_eq!(response.status, 200, "{}", response.text());
        let json = response.json();
        let ttl_s = json["tokenTtl"].as_u64().expect("a number");
        assert!((1_800..=18_000).contains(&ttl_s), "{ttl_s}");
        json["accessToken"].as_str().expect("a token").to_owned()
    };
    // The cached token may be renewed once during the test.
    let mut tokens: Vec<String> = (0..8).map(|_| login()).collect();
    tokens.dedup();
    assert!(tokens.len() <= 2, "{tokens:?}");
    assert_eq!(list(&auth.server, tokens.last().expect("one")).status, 200);
}
