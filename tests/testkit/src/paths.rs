//! Locations in the repository and in Cargo's target directory.
//!
//! Cargo sets `CARGO_BIN_EXE_nacre` and `CARGO_TARGET_TMPDIR` only for test targets, so this
//! library derives both from the path of the test executable.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the repository root")
}

/// The output directory of the build profile, such as `target/debug`.
pub fn profile_dir() -> PathBuf {
    let executable = std::env::current_exe().expect("the path of the test executable");
    let build = executable.ancestors().nth(4).filter(|path| path.ends_with("build"));
    let profile = build.and_then(Path::parent);
    profile.expect("an executable in <profile>/build/<package>/<hash>/out").to_owned()
}

/// `target/tmp`, or a directory of the system if that path is too long for a Unix socket below it.
pub fn temp_dir() -> PathBuf {
    const PATH_BYTES_MAX: usize = 72;

    let mut directory = profile_dir().with_file_name("tmp");
    if directory.as_os_str().len() > PATH_BYTES_MAX {
        let mut hasher = DefaultHasher::new();
        directory.hash(&mut hasher);
        directory = std::env::temp_dir().join(format!("nacre-{:x}", hasher.finish()));
    }

    std::fs::create_dir_all(&directory).expect("create the temporary directory");
    directory
}
