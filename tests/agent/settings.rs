//! Tests of invalid settings and of the example files.

use crate::agent::support::{assert_contains, publish, register_or_deregister, start};
use nacre_testkit::agent::AgentEnv;
use nacre_testkit::port::Port;
use nacre_testkit::server::{binary, free_port};
use nacre_testkit::skip::has_programs;
use std::process::Command;

fn env_without_server() -> AgentEnv {
    AgentEnv::new(&format!("127.0.0.1:{}", free_port()))
}

#[test]
fn settings_file_errors_report_the_line_and_a_fix() {
    let home = env_without_server();
    home.write("bad.j2", "\n{% for %}");
    for (settings, line, remedy) in [
        ("drain: 1s\ndrian: 1s", 2, "drain"),
        ("\u{feff}# comment\r\n\r\ndrain: soon\r\n", 3, "such as 0, 500ms"),
        ("\nredis: 0.0.0.0:6379", 2, "expected a loopback address"),
        ("services:\n- name: a\n  port: 1\n  check: ftp://a", 4, "expected http://"),
        ("services:\n- name: a\n  port: 1\n- name: b", 4, "add `port`"),
        ("services:\n- {name: a, port: 1}\n- {name: a, port: 1}", 3, "listed twice"),
        ("files:\n- path: a\n  config: a\n  mode: 999", 4, "octal"),
        ("files:\n- path: a\n  config: a\n  reload: []", 4, "a shell command"),
        ("files:\n- {path: a, config: a}\n- {path: ./a, config: b}", 3, "listed twice"),
        ("drain: 1s\ndrain: 2s", 2, "duplicate mapping key: drain\n"),
        (
            "services:\n- name: a\n  port: http",
            3,
            "`services.port`: invalid value: expected a port",
        ),
        ("services:\n- {name: a, port: [1]}", 2, "`services.port`: expected a single value"),
        ("services:\n  name: a", 2, "`services`: expected a list"),
        ("services:\n- {name: a, port: 1}\n- b", 3, "`services`: expected keys with values"),
        ("drain: 1s\ncommand: ./shop -v", 2, "`command`: expected a list"),
        ("keep-registered: maybe", 1, "`keep-registered`: invalid value: expected true or false"),
        ("drain: 1s\nserver: {a: b}", 2, "`server`: expected HOST:PORT"),
        ("files:\n- path: a", 2, "set either `config`"),
        ("files:\n- {path: a, template: bad.j2, configs: [a]}", 2, "bad.j2:2: syntax error"),
        ("files:\n- {path: a, template: missing, configs: [a]}", 2, "missing: No such file"),
    ] {
        home.write("agent.yaml", settings);
        let log = home.start("--settings agent.yaml").assert_exit(3);
        assert_contains(&log, &format!("agent.yaml:{line}: "));
        assert_contains(&log, remedy);
    }
    home.write("agent.yaml", b"\n\xff");
    assert_contains(
        &home.start("--settings agent.yaml").assert_exit(3),
        "agent.yaml:2: invalid UTF-8",
    );
    home.write("agent.yaml", "#".repeat((1 << 20) + 1));
    assert_contains(&home.start("--settings agent.yaml").assert_exit(3), "exceeds 1048576 bytes");
}

#[test]
fn a_duration_may_have_several_units() {
    let home = env_without_server();
    for (drain, message) in [("1h30m", "nothing to do"), ("23h61m", "a duration up to 24h")] {
        home.write("agent.yaml", format!("drain: {drain}"));
        assert_contains(&home.start("--settings agent.yaml").assert_exit(3), message);
    }
}

#[test]
fn invalid_flags_are_rejected() {
    let (home, occupied) = (env_without_server(), Port::open());
    let watches: String = (0..=200).map(|number| format!("--config {number} ")).collect();
    let services = (1..=51).map(|port| format!("{{name: a, port: {port}}},"));
    home.write("many.yaml", format!("services: [{}]", services.collect::<String>()));
    for (line, code, message) in [
        ("", 3, "nothing to do"),
        ("--service a", 3, "--port"),
        ("--file a", 2, "SOURCE=PATH"),
        ("--config a --reload true", 3, "apply to --file"),
        ("--config a --once", 3, "need a file"),
        ("--config a --user u", 3, "NACRE_PASSWORD"),
        ("--config a --server u:secret@127.0.0.1", 3, "must not contain credentials"),
        ("--config a --config g@@a --redis 127.0.0.1:1", 3, "only one group"),
        ("--config a --keep-registered -- true", 3, "keep-registered"),
        ("--config a --template many.yaml=./many.yaml", 3, "also another file or a template"),
        ("--file a=a --cache a", 3, "also another file or a template"),
        ("--file a=a --cache many.yaml", 3, "is not a cache"),
        ("--watch *", 3, "only templates take `*`"),
        ("--file a=~/a", 3, "not expanded"),
        (&watches, 3, "at most 200"),
        ("--settings many.yaml", 3, "at most 50"),
        (&format!("--config a --http 127.0.0.1:{}", occupied.number()), 6, "failed to listen"),
    ] {
        let log = home.start(line).assert_exit(code);
        assert_contains(&log, message);
        assert!(!log.contains("secret"), "{log}");
    }
}

#[test]
fn quoted_values_and_empty_lists_are_accepted() {
    let (server, mut home) = start();
    let settings = format!(
        "server: [127.0.0.1:{}, '{}']\nkeep-registered: 'true'\nfiles:\n# - none\nwatch: ~\n\
         config: []\ncommand:\nservices:\n- name: orders\n  port: '80'\n  weight: '2'\n  \
         check: none\n  check-failures: \"2\"\n  metadata:\n",
        free_port(),
        server.address()
    );
    home.write("agent.yaml", settings);
    home.environment.retain(|(name, _)| *name != "NACRE_SERVER");
    let _agent = home.start("--settings agent.yaml");
    crate::agent::support::wait_for_listed_ports(&server, &[80]);
}

#[test]
fn example_systemd_unit_restarts_after_any_failure() {
    let unit = include_str!("../../tuning/agent/orders.service");
    assert_contains(unit, "\nRestart=on-failure\n");
    // The agent exits with its child's exit code, so the unit must not treat any code specially.
    assert!(!unit.contains("RestartPreventExitStatus") && !unit.contains("SuccessExitStatus"));
}

#[test]
fn agent_renders_the_files_of_the_example_settings() {
    let (server, home) = start();
    publish(&server, "orders.yaml", "size: 1\n");
    register_or_deregister(&server, "POST", "127.0.0.1", 80);
    crate::agent::support::wait_for_listed_ports(&server, &[80]);
    home.write("upstreams.j2", include_str!("../../tuning/agent/upstreams.j2"));
    let settings = include_str!("../../tuning/agent/agent.yaml").replace("/etc/nacre/", "");
    home.write("agent.yaml", settings.replace("/var/lib/nacre-agent/", "").replace('\n', "\r\n"));
    home.write("agent.password", "unused");
    let mut agent = home.start("--settings agent.yaml --dry-run");
    agent.assert_exit(0);
    assert_contains(&agent.stdout(), "size: 1\n");
    assert_contains(&agent.stdout(), "    server 127.0.0.1:80 weight=100;\n");
}

#[test]
fn systemd_accepts_the_example_unit() {
    if !has_programs(&["systemd-analyze"]) {
        return;
    }
    let (home, unit) = (env_without_server(), include_str!("../../tuning/agent/orders.service"));
    home.write("orders.service", unit.replace("/usr/bin/nacre", binary().to_str().unwrap()));
    let mut verify = Command::new("systemd-analyze");
    let output = verify.arg("verify").arg(home.path("orders.service")).output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && !errors.contains("orders.service"), "{errors}");
}
