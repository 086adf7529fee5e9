//! `--check`, and what a rollout says that it has observed.

use super::support::{Cli, RunningCommand, assert_contains};
use nacre_client::Profile;
use nacre_testkit::grpc::{call_json, connect_as};
use nacre_testkit::http::mock::MockServer;
use nacre_testkit::http::{request, send};
use nacre_testkit::rollout::{Application, publish_old_content};
use nacre_testkit::server::Server;
use nacre_testkit::wait::{WAIT, until};
use serde_json::{Value, json};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::sync_channel;

const APPLY: &str = "config apply out --rollout 1:1s,100%:1s";
const PUT: &str = "config put a out/g/a -g g --rollout 1:1s,100%:1s";
const CHECK: &str = "--check ./check --check-delay 0s";

/// Ignores SIGTERM, and has a child.
const HANGING_SCRIPT: &str = "trap '' TERM; sleep 100 & echo $! > new; mv new pid; wait";

/// Two applications with the content `old`, and the directory `out` with `new`.
struct Team {
    server: Server,
    cli: Cli,
    orders: [Application; 2],
}

impl Team {
    fn new(script: &str) -> Self {
        Self::on(Server::start(), script)
    }

    fn on(server: Server, script: &str) -> Self {
        let cli = Cli::new(&server.address());
        publish_old_content(&server);
        cli.ok("config pull out");
        cli.write("out/g/a", "new");

        let orders = [1, 2].map(|number| Application::start(&server, number, "orders"));
        let team = Self { server, cli, orders };
        team.set_script(script);
        team
    }

    fn set_script(&self, script: &str) {
        self.cli.write("next", format!("#!/bin/sh\n{script}\n"));
        fs::set_permissions(self.cli.path("next"), Permissions::from_mode(0o755)).unwrap();
        fs::rename(self.cli.path("next"), self.cli.path("check")).unwrap();
    }

    /// Lets the applications fetch their config until the condition holds.
    fn until(&self, what: &str, condition: impl Fn() -> bool) {
        until(what, || {
            self.orders.iter().for_each(|it| _ = it.has("new"));
            condition()
        });
    }

    /// Runs a command to the end of change 1, and returns its standard error.
    fn run(&self, code: i32, line: &str) -> String {
        let command = self.cli.spawn(line, "");
        self.until(line, || command.output().stdout.contains("change 1: "));
        command.assert_exits(code).stderr
    }

    fn start_hanging_check(&self) -> RunningCommand {
        let command = self.cli.spawn(&format!("{PUT} {CHECK}"), "");
        self.until("the check", || self.cli.path("pid").exists());
        command
    }

    fn wait_for_end_of_check(&self) {
        let path = format!("/proc/{}/cmdline", self.cli.read("pid").trim());
        until("the end of the check", || fs::read(&path).unwrap_or_default().is_empty());
    }

    fn change(&self) -> Value {
        send(&self.server, "GET", "/nacos/v3/admin/cs/change?id=1").data()
    }
}

#[test]
fn check_runs_once_in_each_stage_with_the_selected_addresses() {
    // The program in the background keeps the output open.
    let team = Team::new("echo $NACRE_CHECK_STAGE $NACRE_CHECK_SERVICES | tee -a runs; sleep 9 &");
    let progress = team.run(0, &format!("{APPLY} {CHECK} --check-timeout 8s"));

    let runs = team.cli.read("runs");
    let sizes = runs.lines().map(|line| (&line[..1], line.matches(" orders=127.0.1.").count()));
    assert!(sizes.eq([("1", 1), ("2", 2)]), "{runs}");
    assert_eq!(runs.split_whitespace().nth(1), runs.split_whitespace().last(), "new ones first");

    for text in [progress, team.cli.ok("change show 1")] {
        assert_contains(&text, "  | 1 orders=");
        assert_contains(
            &text,
            "stage 2: 2 of 2 applications received the content, and 2 stayed registered; none was \
             seen to start with it; the check ./check passed",
        );
    }
}

#[test]
fn check_that_does_not_end_well_rolls_back_in_the_first_stage() {
    let team = Team::new("");
    team.cli.ok(&format!("{APPLY} --propose"));
    let mut action = "publish";

    for (script, timeout, message) in [
        ("printf 'code: 500\\033[2J' >&2; exit 3", 60, "exit code 3\nnacre:   | code: 500"),
        ("exec ./missing", 60, "command not found"),
        ("kill -TERM 0", 60, "ended by signal 15"),
        ("yes | head -c 5000000", 60, "printed more than 1 MiB"),
        (HANGING_SCRIPT, 2, "timed out after 2 s"),
    ] {
        team.set_script(script);
        let text = team.run(1, &format!("change {action} 1 {CHECK} --check-timeout {timeout}s"));
        action = "retry";

        assert_contains(&text, message);
        assert!(!text.contains('\x1b') && team.orders.iter().all(|it| it.has("old")));
        assert_eq!(team.change()["stage"], 1);
    }
    team.wait_for_end_of_check();
}

#[test]
fn private_key_in_the_output_is_masked_as_a_whole() {
    let certificates = nacre_testkit::certificates::Certificates::generate();
    let path = certificates.path("server-key");
    let team = Team::new(&format!("cat {path}; echo done; exit 1"));
    team.run(1, &format!("{APPLY} {CHECK}"));

    let shown = team.cli.ok("change show 1");
    assert_contains(&shown, "  | done");
    assert!(fs::read_to_string(path).unwrap().lines().all(|line| !shown.contains(line)), "{shown}");
}

#[test]
fn check_of_instances_fails_without_any() {
    let team = Team::new("for it in $NACRE_CHECK_INSTANCES; do false; done");
    team.orders.iter().for_each(Application::deregister);
    assert_contains(&team.run(1, &format!("{APPLY} {CHECK}")), "have no instance");
}

#[test]
fn check_of_the_guide_waits_until_the_application_has_applied_the_change() {
    let guide = include_str!("../../docs/guides/safe-changes.md");
    let script = guide.split("```").find_map(|it| it.strip_prefix("shell\n#!/bin/sh -e")).unwrap();
    let cli = Cli::new("");

    let passes = |new_reply: &'static str, has_instance: bool| {
        // The first requests still find the old values, with which the route works.
        let requests = AtomicU32::new(0);
        let application = MockServer::start(move |request| {
            let is_applied = requests.fetch_add(1, Ordering::Relaxed) >= 2;
            let body = match (request.target.contains("/revision"), is_applied) {
                (true, false) => "41",
                (true, true) => "42",
                (false, false) => r#"{"code":200}"#,
                (false, true) => new_reply,
            };
            request.respond(200, body);
        });

        let instance = format!("127.0.0.1:{}", application.port());
        let mut shell = Command::new("sh");
        shell.args(["-ec", &format!("ssh() {{ :; }}{script}"), "check.sh", "42"]);
        shell.current_dir(cli.path("")).env("no_proxy", "*");
        shell.env("NACRE_CHECK_INSTANCES", if has_instance { &instance } else { "" });
        shell.output().unwrap().status.success()
    };

    assert!(passes(r#"{"code":200}"#, true));
    assert!(!passes(r#"{"code":404}"#, true));
    assert!(!passes(r#"{"code":200}"#, false));
}

#[test]
fn rollout_pauses_without_its_command_until_another_takes_over() {
    let team = Team::new(HANGING_SCRIPT);
    drop(team.start_hanging_check());
    team.wait_for_end_of_check();
    team.until("the pause", || team.change()["state"] == "paused");
    assert_contains(&team.cli.ok("change show 1"), "nacre change resume 1 --check COMMAND");

    team.set_script("echo $NACRE_CHECK_STAGE >> runs");
    team.run(0, &format!("change resume 1 {CHECK}"));
    assert_eq!(team.cli.read("runs"), "1\n2\n");
}

#[test]
fn repeated_command_takes_over_from_the_first() {
    let team = Team::new(HANGING_SCRIPT);
    let first = team.start_hanging_check();

    team.set_script("true");
    team.run(0, &format!("{PUT} {CHECK}"));
    assert_contains(&first.assert_exits(5).stderr, "has taken over");
    team.wait_for_end_of_check();
}

#[test]
fn invalid_options_and_reports_are_rejected() {
    let team = Team::new("");
    team.cli.fails(2, "config apply out --check true", "--rollout");
    team.cli.fails(2, &format!("{APPLY} --check="), "the command is empty");
    team.cli.ok("config apply out --propose");
    team.cli.fails(2, "change publish 1 --check true", "has no stages");

    for (field, value, status) in [
        ("digest", json!("0".repeat(64)), 409),
        ("action", json!("start"), 409),
        ("action", json!("skip"), 400),
        ("runner", json!(0), 400),
        ("output", json!("x".repeat(2_049)), 400),
    ] {
        let mut body = json!({ "action": "pass", "digest": team.change()["digest"], "runner": 1 });
        body[field] = value;

        let post = request(&team.server, "POST", "/nacos/v3/admin/cs/change/runner?id=1");
        let response =
            post.header("content-type", "application/json").body(body.to_string()).send();
        assert_eq!(response.status, status, "{field}");
    }
    assert_eq!(team.change()["state"], "draft");
}

#[test]
fn rollout_without_a_check_says_that_it_watches_only_crashes() {
    let team = Team::new("");
    for flag in ["--dry-run", "--propose"] {
        team.cli.fails(0, &format!("{APPLY} {flag}"), "only crashes are watched");
    }

    assert_contains(&team.run(0, "change publish 1 --wait"), "only crashes were watched");
    assert!(!team.cli.ok("change show 1").contains("gates-passed"));
    let change = team.change();
    assert_eq!(change["events"].as_array().unwrap().last().unwrap()["reason"], "gates-passed");
}

#[test]
fn only_the_new_problems_of_selected_clients_are_shown() {
    let team = Team::new("");
    let clients = ["127.0.1.1", "127.0.1.2"].map(|ip| {
        let profile = Profile { client_ip: ip.to_owned(), ..Profile::for_module("naming") };
        connect_as(team.server.grpc_address(), profile)
    });
    let subscribe = |name: &str| {
        let body = json!({
            "namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": name,
            "subscribe": true, "clusters": "",
        });
        clients.iter().for_each(|it| _ = call_json(it, "SubscribeServiceRequest", &body, &[]));
    };

    subscribe("legacy");
    team.cli.ok("config apply out --rollout 1:10m");
    team.until("the stage", || team.change()["stage"] == 1);
    subscribe("orderz");

    team.until("the problem", || team.cli.ok("change show 1").contains("did you mean orders?"));
    assert_eq!(team.cli.ok("change show 1").matches("new client problem").count(), 1);
}

#[test]
fn webhook_gets_the_result_and_the_evidence_but_not_the_output() {
    let (sender, events) = sync_channel(100);
    let receiver = MockServer::start(move |request| {
        let _ = sender.try_send(String::from_utf8_lossy(&request.body).into_owned());
        request.respond(200, "");
    });
    let url = format!("nacre.webhook.1.url=http://127.0.0.1:{}/", receiver.port());
    let script = "echo private; test $NACRE_CHECK_STAGE = 1";
    let team = Team::on(Server::start_with(&["-D", &url]), script);
    team.run(1, &format!("{APPLY} {CHECK}"));

    let mut sent = String::new();
    while !sent.contains("change.rolled-back") {
        sent += &events.recv_timeout(WAIT).unwrap();
    }
    assert_contains(&sent, "stage 1: 1 of 2 applications received the content");
    assert_contains(&sent, "the check ./check failed: exit code 1");
    assert!(!sent.contains("private"), "{sent}");
}

#[test]
fn a_check_that_passes_early_runs_again_after_the_bake_time() {
    let team = Team::new("test ! -e passed && touch passed");

    let line = "config put a out/g/a -g g --rollout 100%:8s";
    assert_contains(&team.run(1, &format!("{line} {CHECK}")), "runs again at the end");
    assert_eq!(team.cli.get_config("a -g g"), "old");
}

#[test]
fn a_failed_change_does_not_return_with_the_next_commit() {
    let team = Team::new("exit 1");
    team.run(1, &format!("{APPLY} {CHECK}"));
    team.cli.write("out/g/other", "unrelated");

    let conflict = team.cli.exits(5, "config apply out").stderr;
    assert_contains(&conflict, "(change 1)");
    let remedy = conflict.lines().find_map(|it| it.trim().strip_prefix("nacre ")).unwrap();
    team.cli.ok(remedy);

    team.cli.ok("config apply out");
    assert_eq!(team.cli.get_config("a -g g"), "old");
    assert_eq!(team.cli.get_config("other -g g"), "unrelated");
}

#[test]
fn a_part_of_a_failed_change_is_published_only_in_stages() {
    let team = Team::new("exit 1");
    team.cli.write("out/g/other", "first");
    team.run(1, &format!("{APPLY} {CHECK}"));
    team.cli.write("out/g/other", "second");

    team.cli.fails(5, "config apply out", "apply with --rollout");
    team.cli.ok(&format!("{APPLY} --dry-run"));
}
