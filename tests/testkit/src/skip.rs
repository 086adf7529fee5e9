//! The only way to skip a test: the reason is printed, and with `CI=true` the test fails.

use std::process::Command;

/// Reports that the calling test is skipped. The caller then returns.
///
/// # Panics
/// If `CI=true`, because no test may be skipped in CI.
pub fn skipped(reason: &str) {
    nacre_prerequisites::report_skip(reason);

    let is_ci = std::env::var_os("CI").is_some_and(|ci| ci == "true");
    assert!(!is_ci, "a test must not be skipped with CI=true: {reason}");
}

/// Whether all `programs` are on the `PATH`. Reports a skip otherwise.
pub fn has_programs(programs: &[&str]) -> bool {
    let missing = programs.iter().find(|program| {
        let found = Command::new("sh").args(["-c", "command -v \"$0\"", program]).output();
        !found.expect("run sh").status.success()
    });
    missing.inspect(|program| skipped(&format!("no {program}"))).is_none()
}
