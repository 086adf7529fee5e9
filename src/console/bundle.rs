//! Part of the build script: runs npm, tsc and Vite on a copy of the console in the target
//! directory. All profiles share the copy, and each step repeats only if its inputs have changed.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::process::Command;
use std::{fmt, io};

const PROJECT: &str = ".";
const INSTALL_INPUTS: [&str; 3] = [".npmrc", "package.json", "package-lock.json"];
const BUILD_INPUTS: [&str; 4] = ["index.html", "src", "tsconfig.json", "vite.config.js"];

/// The same as `engines` in `package.json`, which npm does not enforce.
const NODE_JS_MAJOR_MIN: u32 = 26;

/// Vite's list of bundled packages. It is for the third-party notices, and is not served.
const LICENSES: &str = "licenses.json";

pub type Files = BTreeMap<String, Vec<u8>>;

#[derive(Debug)]
pub enum BuildError {
    /// Node.js, npm or the registry is not available.
    Unavailable(String),
    /// tsc or Vite has rejected the sources.
    Sources(String),
    Io(io::Error),
}

impl fmt::Display for BuildError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unavailable(reason) | Self::Sources(reason) => formatter.write_str(reason),
            Self::Io(error) => error.fmt(formatter),
        }
    }
}

impl std::error::Error for BuildError {}

impl From<io::Error> for BuildError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

pub fn build(out_dir: &Path) -> Result<Files, BuildError> {
    for input in INSTALL_INPUTS.iter().chain(&BUILD_INPUTS) {
        println!("cargo::rerun-if-changed={PROJECT}/{input}");
    }
    let manifests = read_files(Path::new(PROJECT), &INSTALL_INPUTS)?;
    let mut sources = read_files(Path::new(PROJECT), &BUILD_INPUTS)?;
    sources.extend(manifests.clone());

    let work = target_directory(out_dir).join("console/project");
    fs::create_dir_all(&work)?;
    // Lock the shared copy, because Cargo's own lock covers only one profile.
    let lock = File::create(work.join("lock"))?;
    lock.lock()?;

    run_if_changed(&work.join("build.stamp"), &sources, || {
        check_node_js_version()?;
        if work.join("src").exists() {
            fs::remove_dir_all(work.join("src"))?;
        }
        for (name, content) in &sources {
            let path = work.join(name);
            fs::create_dir_all(path.parent().unwrap_or(&work))?;
            fs::write(path, content)?;
        }
        run_if_changed(&work.join("install.stamp"), &manifests, || {
            let install = ["ci", "--omit=dev", "--ignore-scripts", "--no-audit", "--no-fund"];
            let options = ["--cache=npm-cache", "--no-update-notifier"];
            run_command(Command::new("npm").args(install).args(options).current_dir(&work))
                .map(drop)
                .map_err(BuildError::Unavailable)
        })?;
        // Vite does not check types, and so would accept a call that the server no longer has.
        let tsc = "node_modules/@typescript/native/bin/tsc";
        run_command(Command::new("node").arg(tsc).current_dir(&work))
            .map_err(BuildError::Sources)?;

        let vite = ["node_modules/vite/bin/vite.js", "build", "--outDir=dist"];
        run_command(
            Command::new("node").args(vite).env("NODE_ENV", "production").current_dir(&work),
        )
        .map(drop)
        .map_err(BuildError::Sources)
    })?;

    let mut files = read_files(&work.join("dist"), &[""])?;
    files.remove(LICENSES);
    Ok(files)
}

pub fn hash_files(files: &Files) -> String {
    let mut hasher = DefaultHasher::new();
    files.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// Derives Cargo's target directory from `OUT_DIR`, which is
/// `TARGET/[TRIPLE/]PROFILE/build/PACKAGE/HASH/out`. Falls back to `OUT_DIR` for other layouts.
fn target_directory(out_dir: &Path) -> &Path {
    let Some(build) = out_dir.ancestors().nth(3).filter(|path| path.ends_with("build")) else {
        return out_dir;
    };
    let above_profile = build.ancestors().nth(2).unwrap_or(out_dir);
    match std::env::var("TARGET") {
        Ok(triple) if above_profile.ends_with(&triple) => above_profile.parent().unwrap_or(out_dir),
        _ => above_profile,
    }
}

fn run_if_changed(
    stamp: &Path,
    inputs: &Files,
    step: impl FnOnce() -> Result<(), BuildError>,
) -> Result<(), BuildError> {
    let expected = hash_files(inputs);
    if fs::read_to_string(stamp).is_ok_and(|stored| stored == expected) {
        return Ok(());
    }
    // An interrupted step must not leave the previous stamp behind.
    fs::write(stamp, "")?;
    step()?;
    Ok(fs::write(stamp, expected)?)
}

fn check_node_js_version() -> Result<(), BuildError> {
    let version =
        run_command(Command::new("node").arg("--version")).map_err(BuildError::Unavailable)?;
    let version = version.trim();
    let major = version.trim_start_matches('v').split('.').next().unwrap_or_default();
    if major.parse::<u32>().is_ok_and(|major| major >= NODE_JS_MAJOR_MIN) {
        return Ok(());
    }
    Err(BuildError::Unavailable(format!(
        "Node.js {version} is not supported: expected {NODE_JS_MAJOR_MIN} or later"
    )))
}

/// Returns the command's standard output, or an error message whose first line is a summary.
fn run_command(command: &mut Command) -> Result<String, String> {
    let program = command.get_program().display().to_string();
    let output = command.output().map_err(|error| format!("cannot run {program}: {error}"))?;
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    if output.status.success() {
        return Ok(stdout.into_owned());
    }
    let subcommand = command.get_args().next().unwrap_or_default().display();
    Err(format!("`{program} {subcommand}` failed ({})\n{stdout}{stderr}", output.status))
}

fn read_files(root: &Path, names: &[&str]) -> io::Result<Files> {
    let mut files = Files::new();
    let mut pending: Vec<_> = names.iter().map(|name| root.join(name)).collect();
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            for entry in fs::read_dir(&path)? {
                pending.push(entry?.path());
            }
        } else {
            let name = path.strip_prefix(root).map_err(io::Error::other)?;
            let content = fs::read(&path)
                .map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
            files.insert(name.to_string_lossy().into_owned(), content);
        }
    }
    Ok(files)
}
