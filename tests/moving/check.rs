//! `nacre migrate check`, and the bridge's count of the remaining clients.

use crate::moving::process::{Bridge, Proxy};
use crate::moving::support::{
    create_administrator, get_content, get_data, import, post, publish, request, run_command, until,
};
use nacre_client::Profile;
use nacre_testkit::certificates::{Certificates, as_strs};
use nacre_testkit::grpc::{client, client_as, config_client};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::{Server, binary};
use serde_json::{Value, json};
use std::process::{Command, Stdio};

fn check(old: &str, new: &Server, more: &[&str]) -> (String, i32) {
    let mut command = Command::new(binary());
    command.args(["migrate", "check", old, "--to", &new.address()]).args(more);
    run_command(command.env("XDG_STATE_HOME", new.home().join("state")).stdin(Stdio::null()))
}

/// Returns the JSON of one question, after checking that the exit code matches its answer.
fn ask(old: &str, new: &Server, question: &str) -> Value {
    let (text, exit) = check(old, new, &["--json", "--for", question]);
    let mut report: Value = serde_json::from_str(&text).unwrap_or_else(|_| panic!("{text}"));
    assert_eq!(report["answer"], ["yes", "no", "unknown"][exit as usize], "{text}");
    report["questions"][question].take()
}

fn blockers(section: &Value) -> Vec<&str> {
    let findings = section["findings"].as_array().expect("findings").iter();
    findings.filter(|it| it["status"] == "blocker").filter_map(|it| it["topic"].as_str()).collect()
}

fn publish_as(server: &Server, user: &str, content: &str) {
    let pairs = [("dataId", "a"), ("groupName", "G"), ("content", content), ("srcUser", user)];
    post(server, "/v3/admin/cs/config", &pairs);
}

#[test]
fn switch_is_safe_only_after_the_import_and_while_the_bridge_runs() {
    let (old, new) = (Server::start(), Server::start());
    publish(&old, "a", "1");
    let metadata = r#"{"preserved.ip.delete.timeout":"600000"}"#;
    let instance =
        [("serviceName", "s"), ("ip", "192.0.2.1"), ("port", "1"), ("metadata", metadata)];
    post(&old, "/v1/ns/instance", &instance);
    let switch = || ask(&old.address(), &new, "switch");
    let _consumer = client(&old);

    assert_eq!(ask(&old.address(), &new, "move")["method"], "import");
    assert_eq!(blockers(&switch()), ["data", "bridge", "instances"]);
    assert!(get_content(&new, "a").is_none() && !new.home().join("state").exists(), "it wrote");

    assert_eq!(import(&old.address(), &new, &[]).1, 0);
    assert_eq!(blockers(&switch()), ["bridge", "instances"]);

    let mut bridge = Bridge::start(&old.address(), &new);
    until("switching is safe", || switch()["answer"] == "yes");
    let stop = ask(&old.address(), &new, "stop");
    assert_eq!(blockers(&stop), ["clients", "instances"]);
    let expected = json!({
        "application": "s", "address": "192.0.2.1:1", "protocol": "HTTP", "module": "naming",
        "version": null, "members": [],
    });
    assert!(stop["clients"].as_array().expect("clients").contains(&expected), "{stop}");

    bridge.kill();
    assert!(blockers(&switch()).contains(&"bridge"));
}

#[test]
fn bridge_that_cannot_reach_its_node_blocks_the_switch() {
    let (old, new, mut lost) = (Server::start(), Server::start(), Server::start());
    let bridge = Bridge::start(&old.address(), &lost);
    let state = bridge.state_dir().display().to_string();
    let switch = || check(&old.address(), &new, &["--for", "switch", "--state", &state]);
    until("switching is safe", || switch().1 == 0);

    lost.kill();
    until("the bridge is a blocker", || switch().0.contains("the new server is unreachable"));
    assert_eq!(switch().1, 1);
}

#[test]
fn account_that_was_not_imported_prevents_the_stop() {
    let old = Server::start();
    let new = Server::start_with(&["-D", "nacos.core.auth.enabled=true"]);
    let file = create_administrator(&new);
    let login = ["--to-user", "nacos", "--to-password-file", &file];
    let stop = || check(&old.address(), &new, &[&login[..], &["--for", "stop"]].concat());
    assert_eq!(stop().1, 0);

    post(&old, "/v3/auth/user", &[("username", "app"), ("password", "Only-for-this-test-1")]);
    let (text, exit) = stop();
    assert!(exit == 1 && text.contains("user app: missing"), "{text}");
}

#[test]
fn nacos_is_not_accepted_as_the_new_server() {
    let server = Server::start();
    let nacos = Proxy::imitating_nacos_2_x(&server);
    let mut command = Command::new(binary());
    command.args(["migrate", "check", &nacos.address(), "--to", &nacos.address()]);

    let (text, exit) = run_command(command.stdin(Stdio::null()));
    assert!(exit == 2 && text.contains("is not nacre"), "{text}");
}

#[test]
fn conflict_has_a_diff_with_authors_except_in_the_log_and_the_status_file() {
    let (old, new) = (Server::start(), Server::start());
    publish_as(&old, "alice", "key: old-secret");
    publish_as(&new, "bob", "key: new-secret");
    let has_diff = |(text, exit): (String, i32)| {
        for part in
            ["--- old: alice, 20", "+++ new: bob, 20", "-key: old-secret", "+key: new-secret"]
        {
            assert!(exit == 1 && text.contains(part), "{part}: {text}");
        }
    };
    has_diff(import(&old.address(), &new, &[]));

    let bridge = Bridge::spawn(&old.address(), &new, &[]);
    until("the bridge has started", || bridge.status().is_object());
    bridge.wait_for_conflicts(1);
    has_diff(bridge.resolve(&[]));
    has_diff(check(&old.address(), &new, &["--for", "switch"]));
    assert_eq!(blockers(&ask(&old.address(), &new, "switch")), ["data", "conflicts"]);
    assert!(!(bridge.log() + &bridge.read_file("status")).contains("-secret"));
}

#[test]
fn clients_of_every_member_are_counted_and_a_lost_member_is_unknown() {
    let (mut old, new) = (Nodes::start(3), Server::start());
    let address = old.nodes[0].address();
    let mut profile = Profile::default();
    profile.labels.insert("AppName".to_owned(), "shop".to_owned());
    let clients = (config_client(&old.nodes[0]), client_as(&old.nodes[1], profile));

    let bridge = Bridge::start(&address, &new);
    until("the bridge counts both", || bridge.status()["old"]["connections"] == 2);
    let stop = ask(&address, &new, "stop");
    assert_eq!((&stop["answer"], &stop["client_count"]), (&json!("no"), &json!(2)), "{stop}");
    let rows = stop["clients"].as_array().expect("clients");
    let shop = rows.iter().find(|row| row["application"] == "shop").expect("the application");
    assert_eq!(shop["members"], json!([old.nodes[1].address()]));

    drop(clients);
    until("stopping is safe", || ask(&address, &new, "stop")["answer"] == "yes");

    // Stop a follower, so that the others stay ready.
    let is_leader = |node: &Server| {
        get_data(node, "/v3/admin/core/cluster/node/self", &[])
            .to_string()
            .contains(&format!("\"leader\":\"127.0.0.1:{}\"", node.http_port() - 1_000))
    };
    let lost = if is_leader(&old.nodes[2]) { 1 } else { 2 };
    old.nodes[lost].kill();
    until("the bridge's count is unknown", || bridge.status()["old"]["connections"].is_null());
    let stop = ask(&address, &new, "stop");
    assert_eq!(
        (&stop["answer"], &stop["client_count"]),
        (&json!("unknown"), &Value::Null),
        "{stop}"
    );
}

#[test]
fn long_polling_client_prevents_the_stop() {
    let (old, new) = (Server::start(), Server::start());
    publish(&old, "a", "1");
    assert_eq!(import(&old.address(), &new, &[]).1, 0);
    assert_eq!(ask(&old.address(), &new, "stop")["answer"], "yes");

    let listened = "a\u{2}G\u{2}c4ca4238a0b923820dcc509a6f75849b\u{1}";
    let poll =
        request(&old, "POST", "/v1/cs/configs/listener").header("Long-Pulling-Timeout", "60000");
    let poll = poll.form(&[("Listening-Configs", listened)]);
    std::thread::scope(|scope| {
        scope.spawn(|| poll.send_ok());
        until("the poll is found", || {
            let client = ask(&old.address(), &new, "stop")["clients"][0].take();
            client["protocol"] == "HTTP" && client["module"] == "config"
        });
        publish(&old, "a", "2");
    });
}

#[test]
fn move_is_blocked_by_a_selector_and_names_what_nacos_hides() {
    let (old, new) = (Server::start(), Server::start());
    let nacos = Proxy::imitating_nacos_2_x(&old).address();
    let selector = r#"{"type":"label","expression":"CONSUMER.label.a = PROVIDER.label.a"}"#;
    post(&old, "/v1/ns/service", &[("serviceName", "s"), ("selector", selector)]);

    let (text, exit) = check(&nacos, &new, &["--for", "move"]);
    assert_eq!(exit, 1, "{text}");
    for part in ["DEFAULT_GROUP@@s: has a selector", "unknown  plugins", "unknown  access-keys"] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn switch_is_blocked_if_the_new_server_would_reject_the_clients() {
    let (old, certificates) = (Server::start(), Certificates::generate());
    let _client = client(&old);
    post(&old, "/v3/auth/user", &[("username", "app"), ("password", "Only-for-this-test-1")]);
    let tls = certificates.grpc_arguments();
    let new =
        Server::start_with(&[&as_strs(&tls)[..], &["-D", "nacos.core.auth.enabled=true"]].concat());
    let file = create_administrator(&new);
    let login = ["--to-user", "nacos", "--to-password-file", &file];
    assert_eq!(import(&old.address(), &new, &login).1, 0);

    let (text, exit) = check(&old.address(), &new, &[&login[..], &["--for", "switch"]].concat());
    assert_eq!(exit, 1, "{text}");
    for part in [
        "user app: has no password",
        "blocker  authentication: only the new server requires it",
        "gRPC port is unreachable or rejects plaintext",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn imported_history_keeps_its_authors_and_an_interrupted_replay_resumes() {
    let (old, new) = (Server::start(), Server::start());
    for (user, content) in [("alice", "1"), ("bob", "2"), ("carol", "3")] {
        publish_as(&old, user, content);
    }
    // This is what an import leaves if it is killed after the first version.
    let first = [("dataId", "a"), ("groupName", "G"), ("content", "1"), ("srcUser", "alice")];
    request(&new, "POST", "/v3/admin/cs/config")
        .header("nacre-replay", "true")
        .form(&first)
        .send_ok();

    let (text, exit) = import(&old.address(), &new, &[]);
    assert_eq!(exit, 0, "{text}");
    let history = get_data(&new, "/v3/admin/cs/history/list", &first[..2]);
    let rows = history["pageItems"].as_array().expect("rows").iter();
    assert_eq!(
        Value::from_iter(rows.map(|row| row["srcUser"].clone())),
        json!(["carol", "bob", "alice"])
    );
}

#[test]
fn stored_conflicts_are_listed_with_and_without_a_diff() {
    let state = nacre_testkit::server::Directory::new("state");
    std::fs::write(state.path().join("conflicts.json"), include_str!("recorded/conflicts.json"))
        .expect("write it");

    let (text, exit) =
        run_command(Command::new(binary()).args(["bridge-resolve", "--state"]).arg(state.path()));
    assert!(exit == 1 && text.ends_with("  +1\n2 conflicts\n"), "{text}");
}

#[test]
fn observe_mode_accepts_the_clients_of_an_open_server() {
    let old = Server::start();
    let new = Server::start_with(&["-D", "nacre.auth.observe=true"]);
    let file = create_administrator(&new);
    let login = ["--to-user", "nacos", "--to-password-file", &file];
    assert_eq!(import(&old.address(), &new, &login).1, 0);

    let (text, _) = check(&old.address(), &new, &[&login[..], &["--for", "switch"]].concat());
    assert!(text.contains("authentication: the new server requires none"), "{text}");
}
