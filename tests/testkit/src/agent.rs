//! `nacre agent` as a separate process, in a working directory of its own.

use crate::http::request;
use crate::server::{Directory, binary, free_port};
use crate::wait::{POLL_INTERVAL, WAIT, until, until_some};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

/// A Python HTTP server that responds with its port. It has no SIGTERM handler.
pub const APPLICATION: &str = "
import http.server, socketserver, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(sys.argv[1].encode())
    def log_message(self, *_):
        pass
socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(('127.0.0.1', int(sys.argv[1])), Handler).serve_forever()
";

/// The working directory and environment for agents, including the server addresses.
#[derive(Clone)]
pub struct AgentEnv {
    directory: Directory,
    pub environment: Vec<(&'static str, String)>,
    /// A wrapper command, with its arguments, that is prepended to the agent's command line.
    pub wrapper: Vec<&'static str>,
}

/// A running agent. Dropping it stops the agent and its child.
pub struct Agent {
    child: Child,
    status_port: u16,
    logs: Directory,
    _home: Directory,
}

/// Splits at spaces, except between single quotes.
fn split_args(line: &str) -> Vec<&str> {
    let parts = line.split('\'').enumerate();
    parts
        .flat_map(|(n, it)| if n % 2 == 1 { vec![it] } else { it.split_whitespace().collect() })
        .collect()
}

impl AgentEnv {
    pub fn new(servers: &str) -> Self {
        let path = std::env::var("PATH").expect("PATH");
        let environment = vec![("NACRE_SERVER", servers.to_owned()), ("PATH", path)];
        Self { directory: Directory::new("agent"), environment, wrapper: Vec::new() }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path(name), content).expect(name);
    }

    pub fn remove(&self, name: &str) {
        fs::remove_file(self.path(name)).expect(name);
    }

    /// Reads a file. Returns an empty string if it does not exist.
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    pub fn wait_for_file(&self, name: &str, content: &str) {
        until(&format!("{name} contains {content:.80}"), || self.read(name) == content);
    }

    pub fn start(&self, line: &str) -> Agent {
        let status_port = free_port();
        let mut agent = self.spawn(&format!("agent --status 127.0.0.1:{status_port} {line}"));
        agent.status_port = status_port;
        agent
    }

    /// Starts `nacre lock`, which has no status port.
    pub fn start_lock(&self, line: &str) -> Agent {
        self.spawn(&format!("lock {line}"))
    }

    fn spawn(&self, line: &str) -> Agent {
        let (logs, binary) = (Directory::new("output"), binary());
        let program = [&self.wrapper[..], &[binary.to_str().expect("UTF-8")]].concat();
        let child = Command::new(program[0])
            .args(&program[1..])
            .args(split_args(line))
            .current_dir(self.directory.path())
            .env_clear()
            .envs(self.environment.clone())
            .stdin(Stdio::null())
            .stdout(File::create(logs.path().join("stdout")).expect("a file"))
            .stderr(File::create(logs.path().join("stderr")).expect("a file"))
            .spawn()
            .expect("start the agent");
        Agent { child, status_port: 0, logs, _home: self.directory.clone() }
    }

    /// Starts an agent that runs [`APPLICATION`] as an instance of `orders`; also returns its port.
    pub fn start_application(&self, flags: &str) -> (Agent, u16) {
        let port = free_port();
        self.write(&format!("{port}.py"), APPLICATION);
        let check = format!("--check http://127.0.0.1:{port}/health --check-interval 200ms");
        let line = format!("--service orders --port {port} {check} --check-timeout 90s {flags}");
        (self.start(&format!("{line} -- python3 {port}.py {port}")), port)
    }
}

pub fn send_signal(pid: u32, signal: Signal) {
    kill_process(Pid::from_raw(pid as i32).expect("a pid"), signal).expect("send a signal");
}

impl Agent {
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn status_port(&self) -> u16 {
        self.status_port
    }

    pub fn signal(&self, signal: Signal) {
        send_signal(self.pid(), signal);
    }

    pub fn kill(&mut self) {
        self.child.kill().expect("kill the agent");
        self.child.wait().expect("reap the agent");
    }

    pub fn stdout(&self) -> String {
        fs::read_to_string(self.logs.path().join("stdout")).unwrap_or_default()
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.logs.path().join("stderr")).unwrap_or_default()
    }

    /// Asserts that the agent exits with `code`, and returns its log.
    #[track_caller]
    pub fn assert_exit(&mut self, code: i32) -> String {
        assert_eq!(self.wait_for_exit(), Some(code));
        self.log()
    }

    pub fn wait_for_exit(&mut self) -> Option<i32> {
        until("the agent exits", || self.child.try_wait().expect("wait").is_some());
        self.child.wait().expect("wait").code()
    }

    /// Sends a GET to the status port, retrying until the port is open, and returns the body.
    pub fn get(&self, path: &str) -> String {
        let send = || request(self.status_port, "GET", path).try_send().ok();
        until_some("the status port responds", send).text().to_owned()
    }

    pub fn status(&self) -> Value {
        serde_json::from_str(&self.get("/status")).expect("JSON")
    }

    pub fn wait_status(&self, pointer: &str, expected: impl Into<Value>) {
        let expected = expected.into();
        until(&format!("{pointer} is {expected}"), || {
            self.status().pointer(pointer) == Some(&expected)
        });
    }

    pub fn wait_for_problem(&self, text: &str) {
        until(text, || self.status()["problems"].to_string().contains(text));
    }

    fn metric(&self, series: &str) -> u64 {
        let metrics = self.get("/metrics");
        let value = metrics.lines().find_map(|line| line.strip_prefix(series));
        value.expect(series).trim().parse().expect("a number")
    }

    pub fn event_count(&self, event: &str) -> u64 {
        self.metric(&format!("nacre_agent_events_total{{event=\"{event}\"}}"))
    }

    pub fn limit_hits(&self, limit: &str) -> u64 {
        self.metric(&format!("nacre_agent_limit_hits_total{{limit=\"{limit}\"}}"))
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- agent log ---\n{}", self.log());
        }
        // Try SIGTERM first: SIGKILL would leave the agent's child running.
        let started_at = Instant::now();
        while matches!(self.child.try_wait(), Ok(None)) {
            self.signal(if started_at.elapsed() < WAIT { Signal::TERM } else { Signal::KILL });
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}
