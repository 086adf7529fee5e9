//! Runs operator commands on a server's data directory.

use nacre_testkit::server::{Directory, Server, binary};
use serde_json::Value;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

pub struct ToolOutput {
    pub exit: i32,
    /// The command's stdout, followed by its stderr.
    pub text: String,
    stdout: Vec<u8>,
}

impl ToolOutput {
    fn new(output: Output) -> Self {
        let combined = [&output.stdout[..], &output.stderr[..]].concat();
        let text = String::from_utf8(combined).expect("text");
        Self { exit: output.status.code().expect("an exit code"), text, stdout: output.stdout }
    }

    pub fn json(&self) -> Value {
        let json = serde_json::from_slice(&self.stdout);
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
