//! Third-party tools and SDK drivers that the `prepare` scripts fetch.

use crate::paths::repository;
use crate::tool;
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
    prepare(dir, &[name]).inspect_err(|reason| crate::skip::skipped(reason)).is_ok()
}

/// Runs `tests/<dir>/prepare`. Returns its output, or the reason to skip the test.
pub fn prepare(dir: &str, arguments: &[&str]) -> Result<String, String> {
    let script = repository().join(format!("tests/{dir}/prepare"));
    let output = tool::run(Command::new(script).args(arguments));
    match output.exit {
        0 => Ok(output.stdout),
        3 => Err(output.stdout.trim_start_matches("skipped: ").to_owned()),
        _ => panic!("{dir}/prepare {arguments:?}: {}", output.text),
    }
}

/// A tool that `tests/tools/prepare` has installed.
pub fn tool_command(tool: &str) -> Command {
    Command::new(repository().join("target/tools").join(tool))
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
