//! Settings that abort startup. For help, exit codes, files and signals, see `tests/command.rs`.

use nacre_testkit::server::{Directory, Server, binary};
use nacre_testkit::tool::{ToolOutput, data_dir, run, run_tool};
use std::process::Command;

/// Exit codes as `nacre --help` lists them.
const EXIT_USAGE: i32 = 2;
const EXIT_SETTING: i32 = 3;
const EXIT_DATA: i32 = 5;

fn run_nacre(arguments: &[&str]) -> ToolOutput {
    let home = Directory::new("command");
    let mut command = Command::new(binary());
    run(command.env_clear().arg("--data").arg(home.path().join("data")).args(arguments))
}

fn assert_fails(arguments: &[&str], exit: i32, parts: &[&str]) {
    let ToolOutput { exit: actual, stderr, .. } = run_nacre(arguments);
    assert_eq!(actual, exit, "{arguments:?}: {stderr}");
    for part in parts {
        assert!(stderr.contains(part), "{arguments:?} should say {part:?}: {stderr}");
    }
}

#[test]
fn unsupported_settings_abort_startup() {
    let (key, value) = ("nacos.deployment.type", "console");
    assert_fails(&["-D", &format!("{key}={value}")], EXIT_SETTING, &[key, "not supported"]);
}

#[test]
fn cluster_startup_requires_a_secret_and_this_node_in_the_member_list() {
    let members = "nacos.member.list=10.0.0.1:8848,10.0.0.2:8848";
    assert_fails(&["-D", members], EXIT_SETTING, &["nacre.cluster.secret.file", "10.0.0.1:8848"]);
    let secret = "nacre.cluster.secret=sixteen letters!";
    let expected = &["none of the members is this node", "nacos.inetutils.ip-address"];
    assert_fails(&["-D", members, "-D", secret], EXIT_SETTING, expected);
    let short = "nacre.cluster.secret=short";
    assert_fails(&["-D", members, "-D", short], EXIT_SETTING, &["at least 16", "(not shown)"]);
}

#[test]
fn invalid_value_error_names_key_value_and_allowed_range() {
    for (key, value, allowed) in [
        ("nacre.connection.idle-ms", "soon", "milliseconds, 1000 to"),
        ("nacre.connection.max", "0", "a whole number, 1 to"),
        ("nacre.log.format", "xml", "one of text, json"),
        ("nacos.core.param.check.enabled", "perhaps", "true or false"),
        ("nacos.remote.server.grpc.sdk.max-inbound-message-size", "1", "bytes, 1024 to"),
        ("nacre.cores", "0,999", "999"),
    ] {
        assert_fails(&["-D", &format!("{key}={value}")], EXIT_SETTING, &[key, value, allowed]);
    }
}

#[test]
fn misspelt_authentication_key_aborts_startup() {
    let hint = "the nearest is nacos.core.auth.enabled";
    assert_fails(&["-D", "nacos.core.auth.enable=true"], EXIT_SETTING, &[hint, "-D nacos.core"]);
}

#[test]
fn invalid_signing_key_aborts_startup_and_is_not_printed() {
    const KEY: &str = "nacos.core.auth.plugin.nacos.token.secret.key";
    for (value, reason) in [
        ("c2hvcnQ=", "shorter than 32 bytes"),
        ("SecretKey012345678901234567890123456789012345678901234567890123456789", "published"),
        ("%%%", "not Base64"),
    ] {
        let define = format!("{KEY}={value}");
        let arguments = ["-D", &define, "-D", "nacos.core.auth.enabled=true"];
        assert_fails(&arguments, EXIT_SETTING, &[KEY, reason]);
        assert!(!run_nacre(&arguments).stderr.contains(value), "{value}");
    }
}

#[test]
fn unknown_flags_are_a_usage_error() {
    assert_fails(&["--hots", "x"], EXIT_USAGE, &["--hots"]);
    assert_fails(&["serve"], EXIT_USAGE, &["serve"]);
    assert_fails(&["-D", "no-equals-sign"], EXIT_USAGE, &["no-equals-sign"]);
}

#[test]
fn second_process_on_one_data_directory_is_rejected() {
    let server = Server::start();
    let ToolOutput { exit, stderr, .. } = run_tool(&data_dir(&server), &["--port", "64000"]);
    assert_eq!(exit, EXIT_DATA, "{stderr}");
    assert!(stderr.contains(&server.pid().to_string()), "expected the lock holder's PID: {stderr}");
}
