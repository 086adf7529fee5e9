//! Third-party tools and SDK drivers that the `prepare` scripts fetch.

use crate::paths::repository;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// A tool's time limit in seconds, for `timeout`. Most need a few seconds; the largest browser
/// suite needs ten minutes on a busy machine.
pub const TOOL_SECONDS_MAX: &str = "1200";

/// Whether `tool` can run here; builds it if needed. Otherwise reports a skip, which fails in CI.
pub fn has_tool(tool: &str) -> bool {
    run_prepare_script("tools", tool)
}

pub fn can_run_sdk_driver(sdk: &str) -> bool {
    run_prepare_script("sdk", sdk)
}

fn run_prepare_script(dir: &str, name: &str) -> bool {
    let script = repository().join(format!("tests/{dir}/prepare"));
    let output = Command::new(script).arg(name).stderr(Stdio::piped()).output();
    let output = output.expect("run prepare");
    let stdout = String::from_utf8_lossy(&output.stdout);
    match output.status.code() {
        Some(0) => true,
        Some(3) => {
            crate::skip::skipped(stdout.trim_start_matches("skipped: "));
            false
        }
        _ => panic!("prepare {name}: {stdout}{}", String::from_utf8_lossy(&output.stderr)),
    }
}

/// Runs a tool until it exits. Returns whether it succeeded, and its output.
pub fn run(tool: &str, arguments: &[&str]) -> (bool, String) {
    let local = repository().join("target/tools").join(tool);
    let program = if local.exists() { local } else { PathBuf::from(tool) };
    let output = Command::new("timeout")
        .arg(TOOL_SECONDS_MAX)
        .arg(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .expect("run the tool");
    let mut text = String::from_utf8_lossy(&output.stdout).into_owned();
    text.push_str(&String::from_utf8_lossy(&output.stderr));
    (output.status.success(), text)
}
