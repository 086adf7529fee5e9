//! Embeds the git commit hash, which the load generator writes into its reports. Debug
//! builds omit it, so that a new commit does not recompile the tests that use the generator.

use std::process::Command;

fn git(arguments: &[&str]) -> Option<String> {
    let done = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(done.stdout).ok()?;
    (done.status.success() && !text.trim().is_empty()).then(|| text.trim().to_owned())
}

fn current_commit() -> Option<String> {
    // Rerun this script when HEAD's reflog changes, which happens on every commit and checkout.
    if let Some(log) = git(&["rev-parse", "--path-format=absolute", "--git-path", "logs/HEAD"]) {
        println!("cargo::rerun-if-changed={log}");
    }
    git(&["rev-parse", "--short=12", "HEAD"])
}

fn main() {
    println!("cargo::rerun-if-changed=build.rs");

    let is_release = std::env::var("PROFILE").as_deref() == Ok("release");
    let commit = if is_release { current_commit() } else { None };
    println!("cargo::rustc-env=NACRE_COMMIT={}", commit.as_deref().unwrap_or("unknown"));
}
