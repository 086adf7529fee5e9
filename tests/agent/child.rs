//! Tests of the agent's child process.

use crate::agent::support::{
    assert_contains, child_pids, delete_config, is_root_or_skip, listed_ports, publish, start,
    wait_for_listed_ports,
};
use nacre_testkit::agent::{APPLICATION, send_signal};
use nacre_testkit::http;
use nacre_testkit::server::free_port;
use nacre_testkit::skip::has_programs;
use nacre_testkit::wait::until;
use rustix::process::Signal;
use std::fs;
use std::os::unix::fs::symlink;

const IDLE_LOOP: &str = "while :; do sleep 0.1; done";

#[test]
fn child_starts_only_after_its_config_exists() {
    if !has_programs(&["python3"]) {
        return;
    }
    let ((server, mut home), port) = (start(), free_port());
    home.environment.retain(|(name, _)| *name != "NACRE_SERVER");
    home.write("app.py", APPLICATION);
    // Use a symlink, because executing a freshly written file can fail with ETXTBSY.
    symlink("/bin/sh", home.path("orders")).unwrap();
    let agent = home.start(&format!(
        "--server {} --service orders --port {port} --check http://127.0.0.1:{port}/health \
         --file orders.yaml=./app.yaml -- ./orders -c 'cp app.yaml seen; python3 app.py {port}'",
        server.address()
    ));
    agent.wait_for_problem("orders.yaml does not exist");
    assert_eq!((agent.event_count("child_started"), listed_ports(&server)), (0, vec![]));
    publish(&server, "orders.yaml", "a: 1");
    wait_for_listed_ports(&server, &[port]);
    assert_eq!(home.read("seen"), "a: 1");
}

#[test]
fn child_exit_deregisters_instance_and_stops_agent() {
    let (server, home) = start();
    let line = "--service orders --port 1 --check none --timeout 30s --";
    let mut agent =
        home.start(&format!("{line} sh -c 'trap \"exit 7\" USR1; touch up; {IDLE_LOOP}'"));
    wait_for_listed_ports(&server, &[1]);
    until("the child has started", || home.path("up").exists());
    agent.signal(Signal::USR1);
    assert_contains(&agent.assert_exit(7), "deregistered");
    wait_for_listed_ports(&server, &[]);
    home.start(&format!("{line} sh -c 'kill -9 $$'")).assert_exit(137);
    assert_contains(&home.start(&format!("{line} ./missing")).assert_exit(127), "./missing");
}

#[test]
fn a_forked_process_that_ignores_the_stop_signal_is_killed() {
    let (_server, home) = start();
    home.write("stubborn", format!("trap '' TERM; echo $$ > pid; {IDLE_LOOP}"));
    let mut agent = home.start("--config a --stop-timeout 200ms -- sh -c 'sh stubborn & wait'");
    until("the process has started", || home.read("pid").ends_with('\n'));
    agent.signal(Signal::TERM);
    assert_contains(&agent.assert_exit(0), "killing the child");
    let stat = format!("/proc/{}/stat", home.read("pid").trim());
    until("the process has ended", || {
        fs::read_to_string(&stat).map_or(true, |it| it.contains(") Z"))
    });
}

#[test]
fn agent_as_pid_1_reaps_orphans_and_stops_on_sigterm() {
    if !is_root_or_skip() {
        return;
    }
    let (_server, mut home) = start();
    home.wrapper = vec!["unshare", "--pid", "--kill-child", "--mount-proc"];
    let mut agent = home.start("--config a -- sh -c '(true &); touch up; exec sleep 600'");
    until("the child has started", || home.path("up").exists());
    let init = child_pids(agent.pid())[0];
    until("the orphan is reaped", || child_pids(init).len() == 1);
    send_signal(init, Signal::TERM);
    agent.assert_exit(0);
}

#[test]
fn a_changed_environment_restarts_the_child() {
    let (server, mut home) = start();
    home.environment.push(("NACRE_TOKEN", "secret".to_owned()));
    publish(&server, "env", "db.url=1\nPATH=/nowhere");
    let script = "echo $APP_DB_URL $APP_PATH $NACRE_TOKEN >> seen; exec sleep 600";
    let agent = home.start(&format!(
        "--service orders --port 1 --check none --drain 0 --env env --on-change restart \
         --restart-jitter 10ms -- sh -c '{script}'"
    ));
    home.wait_for_file("seen", "1 /nowhere\n");
    wait_for_listed_ports(&server, &[1]);
    delete_config(&server, "env");
    agent.wait_for_problem("the config does not exist");
    publish(&server, "env", &format!("db.url={}", "x".repeat(128 << 10)));
    agent.wait_for_problem("exceed 128 KiB");
    assert_eq!((agent.limit_hits("environment_bytes"), agent.event_count("child_started")), (1, 1));
    publish(&server, "env", "db.url=2");
    home.wait_for_file("seen", "1 /nowhere\n2\n");
    assert_contains(&agent.log(), "deregistered");
    agent.wait_status("/services/0/registered", true);
}

#[test]
fn env_config_is_parsed_according_to_its_format() {
    let (server, home) = start();
    let publish_as = |data_id: &str, kind: &str, content: &str| {
        let form = [("dataId", data_id), ("group", "g"), ("type", kind), ("content", content)];
        http::request(&server, "POST", "/nacos/v1/cs/configs").form(&form).send_ok();
        home.start(&format!("--env g@@{data_id} -- env"))
    };
    let yaml = "# \u{e4}\na: &a {v: 1.10, on: no}\nb:\n  <<: *a\n  l: [007, 'x y', true]\n  n:\n";
    for (data_id, kind, content, expected) in [
        (
            "a",
            "yaml",
            yaml,
            "A_ON=no A_V=1.10 B_L_0=007 B_L_1=x y B_L_2=true B_N= B_ON=no B_V=1.10",
        ),
        ("b.yml", "text", "\u{feff}db:\n  port: 0x1F\n  80: a", "DB_80=a DB_PORT=0x1F"),
        (
            "c",
            "json",
            "{\n\t\"a\": {\"b\":[1e3, \"\\ud83d\\ude00\"]}}",
            "A_B_0=1e3 A_B_1=\u{1f600}",
        ),
        ("list", "properties", "a[0]=x\nb[0].ip=y", "A_0=x B_0_IP=y"),
        ("d", "text", "a: [1]\nb.c: 2\nb_c: 2", "A=[1] B_C=2"),
    ] {
        let mut agent = publish_as(data_id, kind, content);
        agent.assert_exit(0);
        let output = agent.stdout();
        let mut seen: Vec<_> = output.lines().filter_map(|it| it.strip_prefix("APP_")).collect();
        seen.sort_unstable();
        assert_eq!(seen.join(" "), expected);
    }
    let deep = format!("a: {}{}", "[".repeat(40), "]".repeat(40));
    for (data_id, kind, content, problem) in [
        ("e", "xml", "<a>secret</a>", "expected properties, yaml or json"),
        ("f", "text", "db:\n  url: secret", "set the config's type"),
        ("g", "yaml", "a: secret\n---\na: 2", "expected one document"),
        ("h", "yaml", "- secret", "expected keys with values"),
        ("i", "yaml", &deep, "too deeply nested"),
        ("j", "yaml", &format!("a: {}", "x".repeat(128 << 10)), "exceed 128 KiB"),
        ("k", "properties", "a.b=secret\na-b=2", "become the variable APP_A_B"),
        ("l", "yaml", "a: {b: secret}\nA_B: 2", "become the variable APP_A_B"),
    ] {
        let agent = publish_as(data_id, kind, content);
        agent.wait_for_problem(problem);
        assert_eq!(agent.event_count("child_started"), 0);
        assert!(!agent.log().contains("secret"));
    }
}

#[test]
fn change_signal_is_delayed_until_child_installs_a_handler() {
    if !has_programs(&["python3"]) {
        return;
    }
    let (server, home) = start();
    publish(&server, "a", "1");
    let script = "import os, signal, time
while not os.path.exists('go'): time.sleep(0.02)
signal.signal(signal.SIGUSR2, lambda *_: os.rename('go', 'signalled'))
while True: time.sleep(0.02)";
    home.write("app.py", format!("open('up', 'w')\n{script}"));
    let agent = home.start("--file a=a --on-change SIGUSR2 -- python3 app.py");
    until("the child has started", || home.path("up").exists());
    publish(&server, "a", "2");
    until("the file is replaced", || agent.event_count("file_written") == 2);
    home.write("go", "");
    until("the child has handled the signal", || home.path("signalled").exists());
}

#[test]
fn stalled_log_reader_does_not_block_file_updates() {
    let (server, mut home) = start();
    // Standard error is a pipe that nobody reads, and the child fills it.
    home.wrapper = vec!["sh", "-c", r#"mkfifo log && exec "$0" "$@" 2<>log"#];
    publish(&server, "a", "first");
    let fill = "touch began; exec head -c 10000000 /dev/zero >&2";
    let agent = home.start(&format!("--file a=a --debounce 0 -- sh -c '{fill}'"));
    until("the child has started", || home.path("began").exists());
    let mut version = 0;
    until("log lines are dropped", || {
        for _ in 0..50 {
            version += 1;
            publish(&server, "a", &version.to_string());
            home.wait_for_file("a", &version.to_string());
        }
        agent.limit_hits("log_lines") > 0
    });
}
