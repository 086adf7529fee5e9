//! Finds files in the settings directories that Nacos would read but nacre ignores.

use super::inventory::{IgnoreReason, IgnoredSetting};
use super::source::Origin;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

const FORMAT_REASON: &str = "only the properties format is supported";
const EXTRA_FILE_REASON: &str =
    "only one properties file is read; merge them, or select it with --config";
const PLUGIN_REASON: &str = "Java plugins are not supported";

/// The ignored files in and next to the `conf` directories. `read` is the properties file in use.
pub fn find_ignored_files(directories: &[PathBuf], read: Option<&Path>) -> Vec<IgnoredSetting> {
    let mut seen: BTreeSet<_> =
        read.and_then(|path| path.canonicalize().ok()).into_iter().collect();
    let mut ignored = Vec::new();
    for path in directories.iter().flat_map(|directory| possible_settings_files(directory)) {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if let Some(reason) = ignore_reason(&name)
            && path.is_file()
            && path.canonicalize().is_ok_and(|path| seen.insert(path))
        {
            ignored.push(IgnoredSetting { name, origin: Origin::File { path, line: 0 }, reason });
        }
    }
    ignored
}

fn possible_settings_files(directory: &Path) -> Vec<PathBuf> {
    let is_jar = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "jar");
    let is_current = directory.as_os_str().is_empty();
    let mut paths = directory_entries(if is_current { Path::new(".") } else { directory });
    paths.retain(|path| !is_jar(path));
    if let Some(home) = directory.parent().filter(|_| directory.ends_with("conf")) {
        // The Nacos images before 2.2 read `init.d/custom.properties`.
        paths.extend(directory_entries(&home.join("init.d")));
        paths.extend(directory_entries(&home.join("plugins")).into_iter().filter(is_jar));
    }
    paths
}

fn directory_entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries.map(|entry| entry.path()).collect();
    paths.sort_unstable();
    paths
}

fn ignore_reason(name: &str) -> Option<IgnoreReason> {
    // Windows editors may append a hidden `.txt` extension.
    let name = name.strip_suffix(".txt").unwrap_or(name).to_ascii_lowercase();
    let (stem, extension) = name.rsplit_once('.')?;
    let is_spring =
        ["application", "bootstrap", "custom"].contains(&stem) || stem.starts_with("application-");
    Some(match extension {
        "properties" if is_spring => IgnoreReason::UnreadFile(EXTRA_FILE_REASON),
        "yml" | "yaml" | "xml" if is_spring => IgnoreReason::UnreadFile(FORMAT_REASON),
        "jar" => IgnoreReason::UnreadFile(PLUGIN_REASON),
        "xml" if stem == "nacos-logback" => IgnoreReason::NotApplicable,
        "conf" if stem == "console-guide" || stem.starts_with("announcement") => {
            IgnoreReason::NotApplicable
        }
        _ => return None,
    })
}
