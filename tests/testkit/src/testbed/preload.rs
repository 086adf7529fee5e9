//! Libraries that are preloaded into a node.

use crate::paths;
use crate::tool::run_ok;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Compiles a file below `tests` with the C compiler that Rust links with.
pub fn build_library(source: &str) -> PathBuf {
    let source = paths::repository().join("tests").join(source);
    let name = source.file_name().expect("a file");
    let library = paths::temp_dir().join(name).with_extension("so");
    // Renamed into place, because another test process may be using the library.
    let draft = library.with_extension(std::process::id().to_string());
    let mut compiler = Command::new("cc");
    compiler.args(["-std=c23", "-shared", "-fPIC", "-O1", "-Wall", "-Werror", "-o"]);
    compiler.arg(&draft).arg(&source);
    run_ok(&mut compiler);
    fs::rename(draft, &library).expect("install the library");
    library
}

pub fn preload(command: &mut Command, library: &Path) {
    let earlier = command.get_envs().find(|(name, _)| *name == "LD_PRELOAD").and_then(|it| it.1);
    let libraries = std::env::join_paths(earlier.into_iter().chain([library.as_os_str()]));
    command.env("LD_PRELOAD", libraries.expect("a path without a colon"));
}
