//! Rules that clippy cannot check: module dependencies, size limits, READMEs and valid citations.

mod citations;
mod guides;
mod imports;
mod profiles;
mod queue;
mod readmes;

use std::fs;
use std::path::{Path, PathBuf};

const LINE_COLUMNS_MAX: usize = 100;
const FILE_LINES_MAX: usize = 800;
const FUNCTION_LINES_MAX: usize = 70;

/// Long functions that predate the rule or read better unsplit. They may shrink but never grow; a
/// new entry needs a reason.
const FUNCTION_EXCEPTIONS: &[(&str, &str, usize, &str)] = &[];

/// Paths in which `unsafe` is allowed. Each block needs a safety comment, which clippy checks.
const UNSAFE_PATHS: &[&str] = &[
    "src/runtime/engine",
    "src/startup",
    "src/runtime/heap",
    "src/runtime/process",
    "loadgen/src/engine",
    "bench/src/alloc.rs",
    "bench/src/bin/bare_echo.rs",
];

/// Transport modules, which must not refer to the Nacos protocol.
const TRANSPORT_PATHS: &[&str] = &[
    "src/runtime/engine",
    "src/transport/http2",
    "src/transport/grpc",
    "src/transport/http1",
    "src/runtime/channels",
];

/// `shards` does no I/O, so it must not use these.
const FORBIDDEN_IN_SHARDS: &[&str] =
    &["Instant", "SystemTime", "std::thread", "async fn", "TcpStream", "std::fs", "println!"];

fn repo_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the repository root").to_owned()
}

struct SourceFile {
    path: String,
    text: String,
}

impl SourceFile {
    fn is_test(&self) -> bool {
        self.path.starts_with("tests/")
            || self.path.contains("/tests/")
            || self.path.ends_with("tests.rs")
    }

    fn non_test_code(&self) -> &str {
        match self.text.find("#[cfg(test)]\nmod tests {") {
            Some(at) => &self.text[..at],
            None => &self.text,
        }
    }

    fn is_under(&self, dirs: &[&str]) -> bool {
        dirs.iter().any(|dir| {
            self.path == *dir
                || self.path.starts_with(&format!("{dir}/"))
                || self.path == format!("{dir}.rs")
        })
    }
}

fn collect_sources(dir: &Path, into: &mut Vec<SourceFile>) {
    let mut entries: Vec<_> = fs::read_dir(dir).expect("a readable folder").flatten().collect();
    entries.sort_by_key(std::fs::DirEntry::path);
    for entry in entries {
        let path = entry.path();
        let name = entry.file_name();
        if path.is_dir() {
            if name != "target" && name != "node_modules" && name != "sdk" {
                collect_sources(&path, into);
            }
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let relative = path.strip_prefix(repo_root()).expect("below the root");
            into.push(SourceFile {
                path: relative.to_string_lossy().into_owned(),
                text: fs::read_to_string(&path).expect("UTF-8 source"),
            });
        }
    }
}

fn read_sources() -> Vec<SourceFile> {
    let mut all = Vec::new();
    for dir in ["proto", "shards", "src", "bench", "loadgen", "tests"] {
        collect_sources(&repo_root().join(dir), &mut all);
    }
    assert!(all.len() > 10, "the walk found no sources");
    all
}

fn assert_no_violations(rule: &str, violations: &[String]) {
    assert!(violations.is_empty(), "{rule}:\n  {}", violations.join("\n  "));
}

fn code_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.lines().enumerate().filter(|(_, line)| !line.trim_start().starts_with("//"))
}

#[test]
fn unsafe_is_used_only_where_allowed() {
    let mut violations = Vec::new();
    for source in read_sources() {
        for (line, text) in code_lines(&source.text) {
            let is_block = text.contains("unsafe {")
                || text.contains("unsafe fn")
                || text.contains("unsafe impl");
            if is_block && !source.is_under(UNSAFE_PATHS) && !source.is_test() {
                violations.push(format!("{}:{}", source.path, line + 1));
            }
        }
    }
    assert_no_violations(&format!("unsafe outside {UNSAFE_PATHS:?}"), &violations);
}

#[test]
fn transport_does_not_refer_to_nacos() {
    let words = ["nacos", "InstanceRequest", "ServiceKey", "nacre_proto"];
    let mut violations = Vec::new();
    for source in read_sources().iter().filter(|source| source.is_under(TRANSPORT_PATHS)) {
        for (line, text) in code_lines(source.non_test_code()) {
            if words.iter().any(|word| text.contains(word) || text.to_lowercase().contains("nacos"))
            {
                violations.push(format!("{}:{} {}", source.path, line + 1, text.trim()));
            }
        }
    }
    assert_no_violations(
        "engine, http2, grpc, http1 and channels must not refer to the Nacos protocol",
        &violations,
    );
}

#[test]
fn shards_crate_does_no_io() {
    let mut violations = Vec::new();
    for source in read_sources().iter().filter(|source| source.path.starts_with("shards/src")) {
        for (line, text) in code_lines(source.non_test_code()) {
            if let Some(word) = FORBIDDEN_IN_SHARDS.iter().find(|word| text.contains(**word)) {
                violations.push(format!("{}:{} {word}", source.path, line + 1));
            }
        }
    }
    assert_no_violations("shards must not use I/O, clocks, threads or async", &violations);
}

/// Log targets are a public interface, so they must not change when a crate or module is renamed.
#[test]
fn log_statements_name_their_target() {
    let mut violations = Vec::new();
    for source in read_sources().iter().filter(|it| it.path.starts_with("src/") && !it.is_test()) {
        let text = source.non_test_code();
        for level in ["error!(", "warn!(", "info!(", "debug!(", "trace!("] {
            for (at, _) in text.match_indices(level) {
                let is_log =
                    !text[..at].ends_with(|char: char| char.is_alphabetic() || char == '_');
                if is_log && !text[at + level.len()..].trim_start().starts_with("target:") {
                    violations.push(format!("{}:{}", source.path, text[..at].lines().count()));
                }
            }
        }
    }
    assert_no_violations("a log statement without `target:`", &violations);
}

#[test]
fn source_lines_and_files_are_within_length_limits() {
    let mut violations = Vec::new();
    for source in read_sources() {
        let lines = source.text.lines().count();
        if lines > FILE_LINES_MAX {
            violations.push(format!("{} has {lines} lines, at most {FILE_LINES_MAX}", source.path));
        }
        for (line, text) in source.text.lines().enumerate() {
            let columns = text.chars().count();
            if columns > LINE_COLUMNS_MAX && !text.contains("\"") && !text.contains("http") {
                violations.push(format!("{}:{} has {columns} columns", source.path, line + 1));
            }
        }
    }
    assert_no_violations("files or lines that are too long", &violations);
}

/// Returns (name, first line, count of non-blank lines) of each function. Assumes rustfmt's layout:
/// a function ends at the closing brace with its own indentation.
fn find_functions(text: &str) -> Vec<(String, usize, usize)> {
    let lines: Vec<&str> = text.lines().collect();
    let mut found = Vec::new();
    for (at, line) in lines.iter().enumerate() {
        let trimmed = line.trim_start();
        let indent = line.len() - trimmed.len();
        let Some(name_at) = trimmed.find("fn ") else { continue };
        let head = &trimmed[..name_at];
        let is_item = head.split_whitespace().all(|word| {
            word.starts_with("pub")
                || matches!(word, "const" | "async" | "unsafe" | "extern" | "\"C\"")
        });
        if !is_item {
            continue;
        }
        let name: String = trimmed[name_at + 3..]
            .chars()
            .take_while(|c| c.is_alphanumeric() || *c == '_')
            .collect();
        // Skips a macro's `fn $name`, whose end cannot be found.
        if name.is_empty() {
            continue;
        }
        // A declaration in a trait has no body.
        let signature_end = lines[at..].iter().find(|line| line.ends_with(['{', ';', '}']));
        if signature_end.is_some_and(|line| line.ends_with(';')) {
            continue;
        }
        let closing = format!("{}}}", " ".repeat(indent));
        if let Some(length) = lines[at..].iter().position(|end| *end == closing) {
            let non_blank = lines[at..=at + length].iter().filter(|line| !line.trim().is_empty());
            found.push((name, at + 1, non_blank.count()));
        }
    }
    found
}

#[test]
fn blank_lines_do_not_count_towards_the_function_limit() {
    let text = "fn steps() {\n    first();\n\n    second();\n}\n";
    assert_eq!(find_functions(text), [("steps".to_owned(), 1, 4)]);
}

#[test]
fn functions_are_within_the_length_limit() {
    let mut violations = Vec::new();
    for source in read_sources() {
        for (name, line, length) in find_functions(&source.text) {
            let allowed = FUNCTION_EXCEPTIONS
                .iter()
                .find(|(path, function, ..)| *path == source.path && *function == name)
                .map_or(FUNCTION_LINES_MAX, |(_, _, length, _)| *length);
            if length > allowed {
                violations.push(format!(
                    "{}:{line} {name} has {length} lines, at most {allowed}",
                    source.path
                ));
            }
        }
    }
    assert_no_violations("functions that are too long", &violations);
}

#[test]
fn every_directory_has_a_readme() {
    let mut violations = Vec::new();
    let dirs = ["proto", "shards", "src", "bench", "loadgen", "tuning", "packaging", "tests"];
    for dir in dirs {
        if !repo_root().join(dir).join("README.md").exists() {
            violations.push(format!("{dir} has no README.md"));
        }
    }
    for entry in fs::read_dir(repo_root().join("src")).expect("src").flatten() {
        if entry.path().is_dir() && !entry.path().join("README.md").exists() {
            violations.push(format!("{} has no README.md", entry.path().display()));
        }
    }
    assert_no_violations("directories without a README", &violations);
}

#[test]
fn sources_contain_no_machine_paths_or_registry_hosts() {
    let mut violations = Vec::new();
    // Concatenated so that this file does not match itself.
    let banned = [["/root", "/"].concat(), ["/work", "/"].concat(), ["artifact", "ory"].concat()];
    for source in read_sources() {
        for (line, text) in source.text.lines().enumerate() {
            if banned.iter().any(|word| text.contains(word.as_str())) {
                violations.push(format!("{}:{}", source.path, line + 1));
            }
        }
    }
    assert_no_violations("machine paths or registry hosts", &violations);
}
