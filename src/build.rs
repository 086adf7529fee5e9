//! Build script: records the commit of a release build, for `--version` and the log. Other builds
//! omit it, so that a new commit does not trigger a rebuild. Also records the optimization.

use std::path::Path;
use std::process::Command;

/// Sets `COMMIT_BUILT` for the compiler: the commit, or `unknown`. It is not named `NACRE_…`,
/// because Cargo also sets it for `cargo run`, where the server would read it as a setting.
fn main() {
    println!("cargo::rerun-if-changed=src/build.rs");
    let is_release = std::env::var("PROFILE").as_deref() == Ok("release");
    let commit = if is_release { current_commit() } else { None };
    println!("cargo::rustc-env=COMMIT_BUILT={}", commit.as_deref().unwrap_or("unknown"));

    // Only the profile `dist` optimizes this package.
    let optimization = match std::env::var("OPT_LEVEL").as_deref() {
        Ok("3") => "full",
        _ if is_release => "partial",
        _ => "none",
    };
    println!("cargo::rustc-env=OPTIMIZATION_BUILT={optimization}");
}

fn current_commit() -> Option<String> {
    // Ignore an enclosing repository, into which a source archive may have been unpacked.
    let top = run_git(&["rev-parse", "--show-toplevel"])?;
    if Path::new(&top).canonicalize().ok()? != std::env::current_dir().ok()?.canonicalize().ok()? {
        return None;
    }
    // The reflog of HEAD changes with every commit and checkout.
    if let Some(log) = run_git(&["rev-parse", "--path-format=absolute", "--git-path", "logs/HEAD"])
    {
        println!("cargo::rerun-if-changed={log}");
    }
    run_git(&["rev-parse", "--short=12", "HEAD"])
}

fn run_git(arguments: &[&str]) -> Option<String> {
    let done = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(done.stdout).ok()?;
    (done.status.success() && !text.trim().is_empty()).then(|| text.trim().to_owned())
}
