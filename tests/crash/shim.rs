//! Builds small C libraries that are preloaded into a server and change what system calls return.

use nacre_testkit::paths::repository;
use nacre_testkit::skip::skipped;
use std::path::Path;
use std::process::Command;

/// Compiles a C source of this directory. Without a C compiler, skips the test and returns `None`.
pub fn build_library(dir: &Path, name: &str) -> Option<String> {
    let source = repository().join("tests/crash").join(name);
    let library = dir.join(name).with_extension("so");
    let mut compiler = Command::new("gcc");
    compiler.args(["-std=c23", "-shared", "-fPIC", "-O1", "-Wall", "-Werror", "-o"]);
    match compiler.arg(&library).arg(source).output() {
        Ok(output) => {
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            Some(path_string(&library))
        }
        Err(error) => {
            skipped(&format!("gcc: {error}"));
            None
        }
    }
}

pub fn path_string(path: &Path) -> String {
    path.to_str().expect("a UTF-8 path").to_owned()
}
