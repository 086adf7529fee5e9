//! Runs `nacre` in a temporary working directory, with only the given environment variables.

pub use crate::agent::support::assert_contains;
use nacre_testkit::guard::local_only;
use nacre_testkit::http::send_ok;
use nacre_testkit::process::Process;
use nacre_testkit::server::{Directory, Server, binary};
use nacre_testkit::wait::until;
use serde_json::Value;
use std::ffi::OsString;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Stdio;

/// Runs a command on a pseudo-terminal, types the first argument if the command asks a question,
/// and prints the screen to standard error.
const TERMINAL_SCRIPT: &str = r#"
import contextlib, os, pty, sys
pid, terminal = pty.fork()
if pid == 0:
    os.execvp(sys.argv[2], sys.argv[2:])
screen = b''
with contextlib.suppress(OSError):
    while chunk := os.read(terminal, 1024):
        screen += chunk
        if screen.endswith(b'[y/N] '):
            os.write(terminal, sys.argv[1].encode() + b'\n')
sys.stderr.buffer.write(screen)
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
"#;

#[derive(Clone)]
pub struct Cli {
    home: Directory,
    environment: Vec<(String, String)>,
    /// The command that runs `nacre`, if any.
    wrapper: Vec<OsString>,
}

pub struct Output {
    pub stdout: String,
    pub stderr: String,
}

pub struct RunningCommand {
    child: Process,
    logs: Directory,
    line: String,
}

impl Cli {
    pub fn new(addresses: &str) -> Self {
        Self { home: Directory::new("cli"), environment: Vec::new(), wrapper: Vec::new() }
            .env("NACRE_SERVER", addresses)
    }

    /// A copy with the same working directory and one more environment variable.
    pub fn env(&self, name: &str, value: &str) -> Self {
        let mut environment = self.environment.clone();
        environment.push((name.to_owned(), value.to_owned()));
        Self { environment, ..self.clone() }
    }

    /// A copy that passes its commands as arguments to `wrapper`.
    pub fn wrapped(&self, wrapper: &[&str]) -> Self {
        let mut copy = self.env("PATH", &std::env::var("PATH").expect("PATH"));
        copy.wrapper.extend(wrapper.iter().map(OsString::from));
        copy
    }

    /// A copy whose commands run at a terminal, where the user gives `answer` to a question.
    pub fn at_terminal(&self, answer: &str) -> Self {
        self.wrapped(&["python3", "-c", TERMINAL_SCRIPT, answer])
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), content).unwrap();
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect(name)
    }

    pub fn spawn(&self, line: &str, input: &str) -> RunningCommand {
        let logs = Directory::new("output");
        let path = |name| logs.path().join(name);
        fs::write(path("stdin"), input).unwrap();

        let program = [self.wrapper.clone(), vec![binary().into()]].concat();
        let child = local_only(&program[0])
            .args(&program[1..])
            .args(line.split(' '))
            .current_dir(self.home.path())
            .env_clear()
            .envs(self.environment.clone())
            .stdin(Stdio::from(File::open(path("stdin")).unwrap()))
            .stdout(File::create(path("stdout")).unwrap())
            .stderr(File::create(path("stderr")).unwrap())
            .spawn()
            .expect("start the command");
        RunningCommand { child: Process(child), logs, line: line.to_owned() }
    }

    #[track_caller]
    pub fn exits(&self, code: i32, line: &str) -> Output {
        self.spawn(line, "").assert_exits(code)
    }

    #[track_caller]
    pub fn ok(&self, line: &str) -> String {
        self.exits(0, line).stdout
    }

    #[track_caller]
    pub fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{line} --json"))).expect("JSON")
    }

    /// Runs `line`, and asserts its exit code and that its stderr contains `message`.
    #[track_caller]
    pub fn fails(&self, code: i32, line: &str, message: &str) {
        assert_contains(&self.exits(code, line).stderr, message);
    }

    /// Publishes `content` as the config `name`, which may be followed by flags.
    #[track_caller]
    pub fn put_config(&self, name: &str, content: &str) -> String {
        self.spawn(&format!("config put {name} -"), content).assert_exits(0).stdout
    }

    #[track_caller]
    pub fn get_config(&self, name: &str) -> String {
        self.ok(&format!("config get {name}"))
    }
}

impl RunningCommand {
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    pub fn output(&self) -> Output {
        let read = |name| fs::read_to_string(self.logs.path().join(name)).unwrap();
        Output { stdout: read("stdout"), stderr: read("stderr") }
    }

    pub fn wait_for_stdout(&self, text: &str) {
        until(text, || self.output().stdout.contains(text));
    }

    pub fn wait_exit_code(&mut self) -> Option<i32> {
        until(&self.line, || self.child.try_wait().unwrap().is_some());
        self.child.wait().unwrap().code()
    }

    #[track_caller]
    pub fn assert_exits(mut self, code: i32) -> Output {
        let (actual, output) = (self.wait_exit_code(), self.output());
        assert_eq!(actual, Some(code), "{}\n{}{}", self.line, output.stdout, output.stderr);
        output
    }
}

pub fn start() -> (Server, Cli) {
    let server = Server::start();
    let cli = Cli::new(&server.address());
    (server, cli)
}

#[track_caller]
pub fn call_api(server: &Server, method: &str, target: &str) -> Value {
    send_ok(server, method, &format!("/nacos{target}")).json()["data"].take()
}
