//! Runs the commands of the READMEs, as they are written on those pages.
//!
//! Every line of an indented code block is a command, and must succeed. Its comment may say
//! `prints: TEXT`.

use super::{build_package, can_run_isolated, lossy_utf8, repo_path, run_ok};
use nacre_testkit::process::Process;
use nacre_testkit::server::{Directory, binary};
use nacre_testkit::wait::until;
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const OUTPUT_PREFIXES: [&str; 2] = ["prints: ", "输出："];

fn read_repo_file(path: &str) -> String {
    fs::read_to_string(repo_path(path)).expect(path)
}

fn markdown_section(page: &str, heading: &str) -> String {
    let (_, rest) = page.split_once(&format!("\n## {heading}\n")).expect(heading);
    rest.split("\n## ").next().unwrap_or_default().to_owned()
}

/// A checkout-like working directory, and a network namespace with the default ports free.
struct Sandbox {
    node: Option<Process>,
    network: Process,
    home: Directory,
}

impl Sandbox {
    fn new() -> Option<Self> {
        if !can_run_isolated(&["unshare", "nsenter", "ip", "curl"]) {
            return None;
        }
        let home = Directory::new("quick-start");
        let path = |name| home.path().join(name);
        fs::create_dir_all(path("target/release")).unwrap();
        symlink(binary(), path("target/release/nacre")).unwrap();
        symlink(repo_path("tests"), path("tests")).unwrap();
        fs::write(path(".curlrc"), "fail-with-body\nsilent\nshow-error\n").unwrap();
        fs::write(path("password"), "correct-horse-battery\n").unwrap();
        let mut unshare = Command::new("unshare");
        // The Python SDK requires a local address outside of 127.0.0.0/8.
        let setup = "ip link set lo up && ip address add 192.0.2.2/32 dev lo && touch online";
        unshare.args(["--net", "sh", "-c", &format!("{setup} && exec cat")]);
        let network =
            Process(unshare.current_dir(home.path()).stdin(Stdio::piped()).spawn().unwrap());
        until("the network namespace", || path("online").exists());
        Some(Self { node: None, network, home })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Builds a shell command that runs in the network namespace. pip runs outside it.
    fn shell_command(&self, line: &str) -> Command {
        let mut command = Command::new("env");
        if !line.contains("pip install") {
            command.env("CURL_HOME", self.home.path()).env("no_proxy", "*");
            command.args(["nsenter", "--net", "--target", &self.network.0.id().to_string()]);
        }
        let line = line.replace("/tmp/", &format!("{}/", self.home.path().display()));
        let path =
            format!("{}:{}", self.path("target/release").display(), std::env::var("PATH").unwrap());
        command.args(["bash", "-eo", "pipefail", "-c", &line]).env("PATH", path);
        command.current_dir(self.home.path()).stdin(File::open(self.path("password")).unwrap());
        command
    }

    fn spawn(&self, line: &str, log: &Path) -> Process {
        let log = File::create(log).unwrap();
        let mut command = self.shell_command(&format!("exec {line}"));
        Process(command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap())
    }

    fn start_node(&mut self, line: &str) -> String {
        self.node = None;
        let log = self.path("node.log");
        let mut node = self.spawn(line, &log);
        let output = || fs::read_to_string(&log).unwrap();
        until(line, || {
            assert!(node.0.try_wait().unwrap().is_none(), "{line}: {}", output());
            output().contains("is ready")
        });
        self.node = Some(node);
        output()
    }

    fn run_page(&mut self, page: &str) {
        let lines: Vec<_> = page.lines().filter(|line| line.starts_with("    ")).collect();
        assert!(!lines.is_empty(), "the page has no commands");

        for line in lines {
            let (command, comment) = line.split_once(" # ").unwrap_or((line, ""));
            self.run_line(command.trim(), comment.trim());
        }
    }

    fn run_line(&mut self, line: &str, comment: &str) {
        let mut words = line.split(' ');
        let program = words.next().unwrap_or_default();
        if line == "cargo run --release" {
            assert_run_by_ci("cargo build --release");
            self.start_node("target/release/nacre");
        } else if ["cargo", "tests/run"].contains(&program) {
            assert_run_by_ci(line);
        } else if line == "packaging/tarball" {
            let archive = build_package("tarball", &self.home);
            symlink(archive.parent().unwrap(), self.path("target/packages")).unwrap();
        } else if program.ends_with("nacre") && words.next().is_none_or(|it| it.starts_with('-')) {
            self.start_node(line);
        } else if let Some(expected) =
            OUTPUT_PREFIXES.iter().find_map(|it| comment.strip_prefix(it))
        {
            // A change may not be visible yet.
            let mut previous = None;
            until(line, || {
                let output = self.shell_command(line).output().unwrap();
                let is_done =
                    output.status.success() && lossy_utf8(&output.stdout).contains(expected);
                if !is_done && previous.as_ref() != Some(&output.stdout) {
                    eprintln!(
                        "{line}: {}{}",
                        lossy_utf8(&output.stdout),
                        lossy_utf8(&output.stderr)
                    );
                }
                previous = Some(output.stdout);
                is_done
            });
        } else {
            run_ok(&mut self.shell_command(line));
        }
    }

    fn validate_configs(&mut self) {
        self.start_node("nacre");
        run_ok(&mut self.shell_command(
            "nacre config pull pulled -g DEFAULT_GROUP && mkdir copy && mv pulled/* copy/COPY && \
             nacre config apply copy --dry-run",
        ));
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", fs::read_to_string(self.path("node.log")).unwrap_or_default());
        }
    }
}

fn assert_run_by_ci(command: &str) {
    let scripts = [".ci/run", "tests/runner/suites"].map(read_repo_file).concat();
    let mut lines = scripts.lines().filter(|line| !line.trim_start().starts_with('#'));
    assert!(lines.any(|line| line.contains(command)), "CI does not run `{command}`");
}

#[test]
fn readme_and_archive_commands_work() {
    let Some(mut sandbox) = Sandbox::new() else { return };
    let readme = read_repo_file("README.md");
    sandbox.run_page(&readme);
    sandbox.validate_configs();

    sandbox.node = None;
    fs::remove_dir_all(sandbox.path("data")).unwrap();
    sandbox.run_page(&markdown_section(
        &read_repo_file("docs/installing.md"),
        "Archive for other distributions",
    ));
    let quick_start = markdown_section(&readme, "Quick start")
        .replace("target/release/nacre", "./nacre-*/nacre")
        .replace("tests/sdk/demo.py", "nacre-*/examples/demo.py");
    sandbox.run_page(&quick_start);
}

#[test]
fn chinese_readme_commands_work() {
    let Some(mut sandbox) = Sandbox::new() else { return };
    sandbox.run_page(&read_repo_file("README.zh-CN.md"));
    sandbox.validate_configs();
}

#[test]
fn wildcard_bind_is_printed_and_blocks_binding_specific_addresses() {
    let Some(mut sandbox) = Sandbox::new() else { return };
    let output = sandbox.start_node("nacre --host 0.0.0.0,127.0.0.1,::");
    for part in ["http://127.0.0.1:8848/nacos/", "[::1]:8848, or any IPv6 address", "user admin"] {
        assert!(output.contains(part), "{part}: {output}");
    }
    let second =
        sandbox.shell_command("timeout 90 nacre --data second --host 127.0.0.2").output().unwrap();
    assert_eq!(second.status.code(), Some(6), "{}", lossy_utf8(&second.stderr));
}
