//! Runs commands to their end, above all operator commands on a server's data directory.

use crate::server::{Directory, Server, binary};
use serde_json::Value;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

pub struct ToolOutput {
    pub exit: i32,
    /// The command's stdout, followed by its stderr.
    pub text: String,
    pub stdout: String,
    pub stderr: String,
}

impl ToolOutput {
    fn new(output: Output) -> Self {
        let [stdout, stderr] =
            [output.stdout, output.stderr].map(|it| String::from_utf8(it).expect("UTF-8 output"));
        let text = format!("{stdout}{stderr}");
        let exit = output.status.code().unwrap_or_else(|| panic!("{}: {text}", output.status));
        Self { exit, text, stdout, stderr }
    }

    /// The command's text: as `Ok` on success, as `Err` on failure.
    pub fn into_result(self) -> Result<String, String> {
        if self.exit == 0 { Ok(self.text) } else { Err(self.text) }
    }

    pub fn json(&self) -> Value {
        let json = serde_json::from_str(&self.stdout);
        json.unwrap_or_else(|error| panic!("{error}: {}", self.text))
    }

    #[track_caller]
    pub fn expect_ok(self) -> String {
        assert_eq!(self.exit, 0, "{}", self.text);
        self.text
    }

    #[track_caller]
    pub fn assert_exit(self, exit: i32, part: &str) {
        assert_eq!(self.exit, exit, "{}", self.text);
        assert!(self.text.contains(part), "{part}: {}", self.text);
    }
}

#[track_caller]
pub fn run(command: &mut Command) -> ToolOutput {
    ToolOutput::new(command.output().unwrap_or_else(|error| panic!("{command:?}: {error}")))
}

/// Runs a command that must succeed, and returns its stdout.
#[track_caller]
pub fn run_ok(command: &mut Command) -> String {
    let output = run(command);
    assert_eq!(output.exit, 0, "{command:?}: {}", output.text);
    output.stdout
}

pub fn data_dir(server: &Server) -> PathBuf {
    server.home().join("data")
}

pub fn run_tool_with(data: &Path, arguments: &[&str], input: &str) -> ToolOutput {
    let mut command = Command::new(binary());
    command.env_clear().args(arguments).arg("--data").arg(data);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the command starts");
    let mut stdin = child.stdin.take().expect("a pipe");
    // A command that reads no input may already have exited.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    ToolOutput::new(child.wait_with_output().expect("the command ends"))
}

pub fn run_tool(data: &Path, arguments: &[&str]) -> ToolOutput {
    run_tool_with(data, arguments, "")
}

pub fn inspect_rows(data: &Path, resource: &str, more: &[&str]) -> Vec<Value> {
    let arguments = [&["inspect", resource, "--json"], more].concat();
    let output = run_tool(data, &arguments);
    assert_eq!(output.exit, 0, "{}", output.text);
    output.json()[resource].as_array().expect("rows").clone()
}

pub fn scratch_dir(name: &str) -> Directory {
    Directory::new(&format!("operator-{name}"))
}
