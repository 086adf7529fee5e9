//! Tests of the files in `tuning/`: the server works under the seccomp profile and the systemd
//! unit, and the unit starts after the targets that the server needs.

use nacre_testkit::http::send_ok;
use nacre_testkit::paths::repository;
use nacre_testkit::server::binary;
use nacre_testkit::skip::has_programs;
use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

const BACKGROUND_NICE: &str = "10";

/// Maximum number of config exports to run until a thread with `BACKGROUND_NICE` appears.
const EXPORTS_MAX: usize = 100;

/// System calls that container engines block by default and `seccomp/nacre.json` allows.
const IO_URING_CALLS: [&str; 3] = ["io_uring_enter", "io_uring_register", "io_uring_setup"];

const EXIT_UNSUPPORTED_HOST: i32 = 4;

fn tuning_file(file: &str) -> PathBuf {
    repository().join("tuning").join(file)
}

fn temp_path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}-{}", std::process::id()))
}

fn systemd_unit_values(setting: &str) -> Vec<String> {
    let unit = fs::read_to_string(tuning_file("systemd/nacre.service")).expect("the unit");
    let values = unit.lines().filter_map(|line| line.strip_prefix(setting)?.strip_prefix('='));
    values.map(str::to_owned).collect()
}

/// A server under a seccomp profile; killed on drop.
struct ConfinedServer {
    child: Child,
    host: String,
    data: PathBuf,
    /// The server's log up to the "nacre serves" line.
    log: String,
}

impl ConfinedServer {
    fn start(profile: &Path, number: u8) -> Self {
        let pid = std::process::id();
        let data = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("tuning-{pid}-{number}"));
        let [_, _, high, low] = pid.to_be_bytes();
        let host = format!("127.{}.{high}.{low}", 120 + number);
        let mut child = Command::new(tuning_file("seccomp/try"))
            .arg(profile)
            .arg(binary())
            .args(["--host", &host, "--data"])
            .arg(&data)
            .stderr(Stdio::piped())
            .spawn()
            .expect("it starts");
        let mut log = BufReader::new(child.stderr.take().expect("a pipe"));
        let mut lines = String::new();
        while !lines.contains("nacre serves") {
            assert!(log.read_line(&mut lines).expect("its log") > 0, "exited: {lines}");
        }
        Self { child, host, data, log: lines }
    }

    fn export_configs(&self) {
        let address = SocketAddr::new(self.host.parse().expect("an IP address"), 8848);
        send_ok(address, "GET", "/nacos/v3/admin/cs/config/export");
    }

    fn has_low_priority_thread(&self) -> bool {
        let threads = fs::read_dir(format!("/proc/{}/task", self.child.id())).expect("its threads");
        threads.flatten().any(|thread| {
            let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
            // After the name, which may contain spaces, the nice value is the seventeenth field.
            let fields = stat.rsplit_once(')').map(|(_, fields)| fields).unwrap_or_default();
            fields.split_whitespace().nth(16) == Some(BACKGROUND_NICE)
        })
    }
}

impl Drop for ConfinedServer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = fs::remove_dir_all(&self.data);
    }
}

fn assert_priority_is_lowered(profile: &Path, number: u8) {
    let server = ConfinedServer::start(profile, number);
    let is_lowered = (0..EXPORTS_MAX).any(|_| {
        server.export_configs();
        server.has_low_priority_thread()
    });
    assert!(is_lowered, "no thread has nice {BACKGROUND_NICE}: setpriority is refused");
}

#[test]
fn seccomp_profile_allows_lowering_thread_priority() {
    if has_programs(&["python3", "cc"]) {
        assert_priority_is_lowered(&tuning_file("seccomp/nacre.json"), 0);
    }
}

/// Container engines block io_uring by default. The server fails only if io_uring is configured.
#[test]
fn server_falls_back_to_epoll_if_io_uring_is_blocked() {
    if !has_programs(&["python3", "cc"]) {
        return;
    }
    let mut text = fs::read_to_string(tuning_file("seccomp/nacre.json")).expect("the profile");
    for call in IO_URING_CALLS {
        assert!(text.contains(call));
        text = text.replace(call, "read");
    }
    let profile = temp_path("without-io_uring");
    fs::write(&profile, text).expect("written");

    let server = ConfinedServer::start(&profile, 2);
    server.export_configs();
    assert!(server.log.contains("seccomp") && server.log.contains("engine=\"epoll\""));
    let mut status = Command::new(binary());
    let status = status.args(["status", "--data"]).arg(&server.data).output().expect("it starts");
    let output = String::from_utf8_lossy(&status.stdout);
    assert!(output.contains("epoll: io_uring is blocked by a seccomp profile"), "{output}");

    let rejected = Command::new(tuning_file("seccomp/try"))
        .arg(&profile)
        .arg(binary())
        .args(["-D", "nacre.engine=io_uring", "--data"])
        .arg(temp_path("refused"))
        .output()
        .expect("it starts");
    let output = String::from_utf8_lossy(&rejected.stderr);
    assert_eq!(rejected.status.code(), Some(EXIT_UNSUPPORTED_HOST), "{output}");
    assert!(output.contains("--security-opt seccomp="), "{output}");
    fs::remove_file(&profile).expect("it was there");
}

fn systemd_syscall_sets() -> HashMap<String, Vec<String>> {
    let output = Command::new("systemd-analyze").arg("syscall-filter").output().expect("it runs");
    let output = String::from_utf8_lossy(&output.stdout).into_owned();
    let mut sets: HashMap<String, Vec<String>> = HashMap::new();
    let mut name = String::new();
    for line in output.lines().filter(|line| !line.trim_start().starts_with('#')) {
        match line.strip_prefix("    ") {
            Some(call) => sets.entry(name.clone()).or_default().push(call.to_owned()),
            None => name = line.to_owned(),
        }
    }
    sets
}

fn expand_syscalls(name: &str, sets: &HashMap<String, Vec<String>>) -> BTreeSet<String> {
    match sets.get(name) {
        Some(members) => members.iter().flat_map(|member| expand_syscalls(member, sets)).collect(),
        None => BTreeSet::from([name.to_owned()]),
    }
}

/// Before version 239, systemd ignores `@system-service`, so an allow list would deny every call.
#[test]
fn systemd_filters_are_deny_lists() {
    for name in ["systemd/nacre.service", "systemd/nacre-bridge.service"] {
        let unit = fs::read_to_string(tuning_file(name)).expect("the unit");
        let first = unit.lines().find_map(|line| line.strip_prefix("SystemCallFilter="));
        assert!(first.expect("a filter").starts_with('~'), "{name}");
    }
}

/// Evaluates the deny list as systemd does: a line with `~` denies calls, and later lines may allow
/// them again.
#[test]
fn systemd_filter_allows_lowering_thread_priority() {
    if !has_programs(&["python3", "cc", "systemd-analyze"]) {
        return;
    }
    let sets = systemd_syscall_sets();
    let mut allowed = expand_syscalls("@known", &sets);
    for line in systemd_unit_values("SystemCallFilter") {
        let (names, is_denied) = match line.strip_prefix('~') {
            Some(names) => (names, true),
            None => (line.as_str(), false),
        };
        for call in names.split_whitespace().flat_map(|name| expand_syscalls(name, &sets)) {
            if is_denied {
                allowed.remove(&call)
            } else {
                allowed.insert(call)
            };
        }
    }
    let names: Vec<String> = allowed.iter().map(|name| format!("\"{name}\"")).collect();
    let profile = format!("{{\"syscalls\": [{{\"names\": [{}]}}]}}", names.join(", "));
    let path = temp_path("unit");
    fs::write(&path, profile).expect("the profile");
    assert_priority_is_lowered(&path, 1);
    fs::remove_file(&path).expect("it was there");
}

#[test]
fn systemd_unit_waits_for_network_and_time_sync() {
    for setting in ["Wants", "After"] {
        let targets = systemd_unit_values(setting).join(" ");
        for target in ["network-online.target", "time-sync.target"] {
            assert!(targets.split(' ').any(|listed| listed == target), "{setting}={targets}");
        }
    }
}
