//! Tests of the `nacre` command as a process: exit codes, messages, health and metrics over HTTP.
//!
//! Each test uses its own loopback address, so all of them can use the default ports.

use nacre_testkit::guard::local_only;
use nacre_testkit::http::{Response, send};
use nacre_testkit::process::Process;
use nacre_testkit::server::{Directory, binary};
use std::io::{BufRead, BufReader, Read};
use std::net::{SocketAddr, TcpListener};
use std::process::{Command, ExitStatus, Output, Stdio};

/// A test's own loopback address and data directory; the directory is removed on drop.
struct Sandbox {
    host: String,
    directory: Directory,
}

impl Sandbox {
    fn new(number: u8) -> Sandbox {
        let pid = std::process::id();
        let directory = Directory::new("command");
        let [_, _, high, low] = pid.to_be_bytes();
        Sandbox { host: format!("127.{}.{high}.{low}", 100 + number), directory }
    }

    fn command(&self) -> Command {
        let mut command = local_only(binary());
        command.env_clear().arg("--data").arg(self.directory.path().join("data"));
        command.args(["--host", &self.host]).stdin(Stdio::null());
        command
    }

    fn run(&self, arguments: &[&str]) -> Output {
        self.command().args(arguments).output().expect("the command runs")
    }

    /// Starts the server and waits for its "nacre serves" log line.
    fn start_server(&self, arguments: &[&str]) -> Server {
        let mut command = self.command();
        let mut child = command.args(arguments).stderr(Stdio::piped()).spawn().expect("spawn");
        let mut log = BufReader::new(child.stderr.take().expect("a pipe"));
        let mut lines = String::new();
        while !lines.contains("nacre serves") {
            assert!(log.read_line(&mut lines).expect("its log") > 0, "exited: {lines}");
        }
        Server { child: Process(child), log, lines, host: self.host.clone() }
    }
}

struct Server {
    child: Process,
    log: BufReader<std::process::ChildStderr>,
    lines: String,
    host: String,
}

impl Server {
    fn get(&self, path: &str) -> Response {
        self.get_on_port(8848, path)
    }

    fn get_on_port(&self, port: u16, path: &str) -> Response {
        send(SocketAddr::new(self.host.parse().expect("an IP address"), port), "GET", path)
    }

    /// Sends a signal, waits for the exit, and returns the exit status and the whole log.
    fn stop(mut self, signal: &str) -> (ExitStatus, String) {
        let kill = format!("kill -{signal} {}", self.child.id());
        assert!(Command::new("sh").args(["-c", &kill]).status().expect("sh").success());
        let status = self.child.wait().expect("wait for the exit");
        let mut lines = std::mem::take(&mut self.lines);
        self.log.read_to_string(&mut lines).expect("its log");
        (status, lines)
    }
}

fn assert_fails(output: &Output, exit: i32, part: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(exit), "{stderr}");
    assert!(stderr.contains(part), "{stderr}");
}

#[test]
fn help_and_version_are_printed() {
    let sandbox = Sandbox::new(0);
    let help = sandbox.run(&["--help"]);
    assert_eq!(help.status.code(), Some(0));
    let text = String::from_utf8_lossy(&help.stdout);
    assert!(text.contains("Exit codes:") && text.lines().count() < 150, "{text}");
    let settings = Command::new(binary()).arg("settings").output();
    let settings = String::from_utf8(settings.expect("it runs").stdout).expect("text");
    assert!(settings.contains("nacos.server.main.port = 8848"), "{settings}");
    let name = format!("nacre {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(sandbox.run(&["-V"]).stdout, name.as_bytes());
    let version = String::from_utf8(sandbox.run(&["--version"]).stdout).expect("text");
    let rest = version.strip_prefix(&name).expect("the same first line");
    assert!(rest.starts_with("build: ") && rest.contains("\nstore: log format "), "{rest}");
}

#[test]
fn startup_errors_have_exit_codes_and_messages() {
    let sandbox = Sandbox::new(1);
    assert_fails(&sandbox.run(&["--prot", "1"]), 2, "--port");
    assert_fails(&sandbox.run(&["--port", "0"]), 3, "--port on the command line");
    let weak = "nacos.core.auth.plugin.nacos.token.secret.key=c2hvcnQ=";
    assert_fails(
        &sandbox.run(&["-D", weak, "-Dnacos.core.auth.enabled=true"]),
        3,
        "shorter than 32 bytes",
    );
    assert_fails(&sandbox.run(&["--config", "/does/not/exist"]), 3, "/does/not/exist");
    let file = sandbox.directory.path().join("file");
    std::fs::write(&file, "").expect("a file");
    let mut command = Command::new(binary());
    let output = command.args(["--host", &sandbox.host, "--data"]).arg(&file).output();
    assert_fails(&output.expect("it runs"), 5, "cannot be created");
}

#[test]
fn serves_health_and_metrics_and_stops_gracefully() {
    let sandbox = Sandbox::new(2);
    let server = sandbox.start_server(&[]);
    let ready = server.get("/nacos/v1/console/health/readiness");
    assert_eq!((ready.status, ready.text()), (200, "OK"));
    let metrics = server.get("/nacos/actuator/prometheus").ok_text().expect("the metrics");
    assert!(metrics.contains("nacos_monitor{module=\"naming\",name=\"serviceCount\"} 0"));
    assert!(metrics.contains("nacre_core_busy_seconds_total{core=\"0\"}"), "{metrics}");
    let missing = server.get("/nacos/nothing");
    assert!(missing.status == 404 && missing.text().contains("port 9848"), "{missing:?}");
    let (status, log) = server.stop("TERM");
    assert_eq!(status.code(), Some(0), "{log}");
    let lines: Vec<_> = log.lines().filter(|line| !line.contains("open files")).collect();
    assert_eq!(lines.len(), 1, "expected only the startup line: {log}");
    for part in ["version=", "http=", "grpc=", "cores=", "data=", "auth="] {
        assert!(lines[0].contains(part), "{part}: {log}");
    }
}

#[test]
fn busy_console_port_is_fatal_only_if_configured() {
    let sandbox = Sandbox::new(7);
    let state = "/v3/console/server/state";
    let server = sandbox.start_server(&[]);
    assert_eq!(server.get_on_port(8080, state).status, 200);
    let (status, log) = server.stop("TERM");
    assert!(status.success() && log.contains("console="), "{log}");

    let occupied = TcpListener::bind((sandbox.host.as_str(), 8080)).expect("a free port");
    let server = sandbox.start_server(&[]);
    assert_eq!(server.get(state).status, 200, "the HTTP port serves the console too");
    let (status, log) = server.stop("TERM");
    let warnings = log.lines().filter(|line| line.contains("the console port is disabled"));
    assert!(status.success() && warnings.count() == 1, "{log}");

    let explicit = ["-D", "nacos.console.port=8080"];
    assert_fails(&sandbox.run(&explicit), 6, "nacos.console.port");
    drop(occupied);
    let server = sandbox.start_server(&explicit);
    assert_eq!(server.get_on_port(8080, state).status, 200);
    assert!(server.stop("TERM").0.success());
    assert_fails(&sandbox.run(&["-D", "nacos.console.port=9848"]), 3, "gRPC");
    let server = sandbox.start_server(&["-D", "nacos.deployment.type=server"]);
    assert!(TcpListener::bind((sandbox.host.as_str(), 8080)).is_ok(), "the port is unused");
    assert!(server.stop("TERM").0.success());
}

#[test]
fn second_process_cannot_share_directory_or_address() {
    let sandbox = Sandbox::new(3);
    let server = sandbox.start_server(&[]);
    let pid = server.child.id();
    assert_fails(&sandbox.run(&[]), 5, &format!("in use by process {pid}"));
    let elsewhere = sandbox.directory.path().join("elsewhere");
    let output =
        Command::new(binary()).args(["--host", &sandbox.host, "--data"]).arg(&elsewhere).output();
    assert_fails(&output.expect("it runs"), 6, "another process listens on this port");
    let (status, _) = server.stop("INT");
    assert_eq!(status.code(), Some(0));
    // The directory and the address are reusable immediately, despite TIME_WAIT.
    let (status, _) = sandbox.start_server(&[]).stop("TERM");
    assert_eq!(status.code(), Some(0));
}

#[test]
fn killed_server_leaves_no_stale_lock() {
    let sandbox = Sandbox::new(4);
    let (status, _) = sandbox.start_server(&[]).stop("KILL");
    assert_eq!(status.code(), None);
    let (status, _) = sandbox.start_server(&[]).stop("TERM");
    assert_eq!(status.code(), Some(0));
}

#[test]
fn properties_file_is_read_and_unknown_keys_are_logged_once() {
    let sandbox = Sandbox::new(5);
    std::fs::create_dir_all(sandbox.directory.path().join("data/conf")).expect("a directory");
    let file = sandbox.directory.path().join("data/conf/application.properties");
    let text = "nacos.core.auth.admin.enabled=true\nnacos.nonsense=1\n\
                server.servlet.contextPath=${CONTEXT:/registry}\nmanagement.x=1\n";
    std::fs::write(&file, text).expect("a file");
    let server = sandbox.start_server(&[]);
    let ready = server.get("/registry/v3/admin/core/state/readiness");
    assert!(ready.text().contains(r#""code":0"#), "{ready:?}");
    let (_, log) = server.stop("TERM");
    assert_eq!(log.matches("nacos.nonsense").count(), 1, "{log}");
    assert!(!log.contains("management.x"), "{log}");
}

#[test]
fn json_log_has_one_object_per_line() {
    let sandbox = Sandbox::new(6);
    let (_, log) = sandbox.start_server(&["-D", "nacre.log.format=json"]).stop("TERM");
    for line in log.lines() {
        assert!(serde_json::from_str::<serde_json::Value>(line).is_ok(), "{line}");
    }
}

#[test]
fn tuning_reports_host_settings_and_exits() {
    let tuning = |clients: &str| {
        let command = &mut Command::new(binary());
        command.args(["tuning", "--clients", clients]).output().expect("the command runs")
    };
    let output = tuning("1000");
    let text = String::from_utf8(output.stdout).expect("text");
    let backlog = std::fs::read_to_string("/proc/sys/net/core/somaxconn").expect("Linux");
    let line = text.lines().find(|line| line.contains("net.core.somaxconn")).expect("a line");
    assert!(line.contains(&format!("  {}  ", backlog.trim())), "{line}");
    let needs_change = text.contains("CHANGE") || text.contains("TOO LITTLE");
    assert_eq!(output.status.code(), Some(i32::from(needs_change)), "{text}");
    assert!(text.contains("Memory for 1000 clients"), "{text}");
    // No host has the memory for so many clients.
    let output = tuning("1000000000000");
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stdout).contains("TOO LITTLE"));
}
