use super::{Properties, as_administrator, is_accepted, until_status};
use crate::wire::auth::{AuthServer, log_in};
use crate::wire::support::{until, until_metric};

const SIGNING: &str = "nacos.core.auth.plugin.nacos.token.secret.key";
const ACCEPTED: &str = "nacre.auth.accepted-token-key";

/// Their lengths select different algorithms.
const KEYS: [&str; 2] = [
    "dGhlIGZpcnN0IGtleSwgb2Ygc29tZSAzMiBieXRlcyEh",
    "YSBzZWNvbmQga2V5LCB3aGljaCBoYXMgZm9ydHktZWlnaHQgYnl0ZXMgb3IgbW9yZSEh",
];

#[test]
fn generated_and_configured_keys_rotate_in_three_steps() {
    let file = Properties::new("");
    let auth = file.start();
    let login = || log_in(&auth.server, "nacos", "first-secret");
    let set_keys = |signing: &str, accepted: &str| {
        let reloads = || auth.server.log().matches("reloaded the token signing key").count();
        let before = reloads();
        file.write(&format!("{SIGNING}={signing}\n{ACCEPTED}={accepted}\n"));
        until("the reload", || reloads() > before);
    };

    for (signing, old, new) in [("", "generated", KEYS[0]), (KEYS[0], KEYS[0], KEYS[1])] {
        set_keys(signing, new);
        let old_token = login();

        set_keys(new, old);
        let new_token = login();
        assert!(is_accepted(&auth, &new_token));
        until_status(&auth.server, 0, "accepted-token-key: not used");
        assert!(is_accepted(&auth, &old_token));
        until_status(&auth.server, 0, "accepted-token-key: last used");

        // The second step can be undone.
        set_keys(signing, new);
        assert!(is_accepted(&auth, &old_token) && is_accepted(&auth, &new_token));
        set_keys(new, old);

        set_keys(new, "");
        assert!(!is_accepted(&auth, &old_token) && is_accepted(&auth, &new_token));
    }
    assert!(!auth.server.log().contains("revokes all tokens"));
}

#[test]
fn a_mistake_in_the_accepted_key_revokes_nothing() {
    let [old, new] = KEYS;
    let file = Properties::new(&format!("{SIGNING}={old}"));
    let auth = file.start();

    for (line, error) in [
        (format!("{ACCEPTED}=OLD"), "shorter than"),
        (format!("{ACCEPTED}s={old}"), "accepted-token-keys"),
    ] {
        file.write(&format!("{SIGNING}={new}\n{line}"));
        until_status(&auth.server, 1, error);
        assert!(is_accepted(&auth, &auth.admin_token));
    }
    assert!(KEYS.iter().all(|key| !auth.server.log().contains(key)));
}

#[test]
fn a_replaced_key_is_logged_and_diagnosed_also_after_a_restart() {
    let file = Properties::new("");
    let mut auth = file.start();
    let token = auth.create_user("orders", "public:*:*", "r");

    file.write(&format!("{SIGNING}={}", KEYS[0]));
    until("the log line", || auth.server.log().contains("revokes all tokens"));
    auth.server.kill_and_restart();

    let list = auth.send("GET", "/nacos/v1/ns/instance/list?serviceName=s", "", &token);
    assert_eq!(list.status, 403);
    let problems = as_administrator(&auth.server, &["problems"]).stdout;
    assert!(problems.contains("signing key") && problems.contains("orders"), "{problems}");
    assert!(!problems.contains("another cluster"), "{problems}");
}

#[test]
fn a_new_key_that_a_flag_overrides_is_reported() {
    let file = Properties::new("");
    let flag = format!("-D{SIGNING}={}", KEYS[0]);
    let auth = AuthServer::start_with(&["--config", &file.path(), &flag]);

    file.write(&format!("{SIGNING}={}", KEYS[1]));
    until_status(&auth.server, 1, "on the command line overrides it");
    until_metric(&auth.server, r#"nacre_check_failing{check="secret-overridden"}"#, 1.0);

    file.write(&format!("{SIGNING}={}", KEYS[0]));
    until_status(&auth.server, 0, "");
}
