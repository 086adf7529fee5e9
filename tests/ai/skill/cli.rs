//! nacos-cli on three nodes with authentication: it writes on one node and reads on the others.

use super::skill_md;
use crate::ai::support::*;
use nacre_testkit::paths::repository;
use nacre_testkit::prepared::{TOOL_SECONDS_MAX, can_run_sdk_driver};
use nacre_testkit::server::Directory;
use serde_json::Value;
use std::fs;
use std::process::{Command, Stdio};

/// The nacos-cli installation under `target/sdk`. Its `run` script sets the host to 127.0.0.1.
const CLI: &str = "cli-1.1.4";

const FILES: [(&str, &[u8]); 3] =
    [("Dockerfile", b"FROM scratch\r\n"), ("docs/说明.md", b"text"), ("a/b/logo", b"\x89\0\xff")];

struct NacosCli {
    cluster: TestCluster,
    home: Directory,
}

impl NacosCli {
    fn run(&self, node: usize, password: &str, arguments: &str) -> Result<String, String> {
        let port = self.cluster.servers[node].http_port().to_string();
        let output = Command::new("timeout")
            .arg(TOOL_SECONDS_MAX)
            .arg(repository().join("target/sdk").join(CLI).join("run"))
            .args(arguments.split(' '))
            .args(["--port", &port, "-u", "nacos", "-p", password])
            .current_dir(self.home.path())
            .env("HOME", self.home.path())
            .env("no_proxy", "127.0.0.1")
            .stdin(Stdio::null())
            .output()
            .expect("run nacos-cli");
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        let error = format!("{arguments}: {stdout}{}", String::from_utf8_lossy(&output.stderr));
        if output.status.success() { Ok(stdout) } else { Err(error) }
    }

    fn run_ok(&self, node: usize, arguments: &str) -> String {
        self.run(node, PASSWORD, arguments).unwrap()
    }

    fn run_json(&self, node: usize, arguments: &str) -> Value {
        serde_json::from_str(&self.run_ok(node, &format!("{arguments} --output json"))).unwrap()
    }

    fn assert_round_trip(&self, kind: &str, main: (&str, &[u8])) {
        let files = || FILES.into_iter().chain([main]);
        for (name, bytes) in files() {
            let path = self.home.path().join(kind).join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        }
        self.run_ok(0, &format!("{kind}-upload {kind}"));
        assert_eq!(self.run_json(0, &format!("{kind}-describe demo"))["editingVersion"], "0.0.1");
        self.run_ok(0, &format!("{kind}-review demo"));
        self.run_ok(0, &format!("{kind}-release demo --version 0.0.1"));
        for node in [1, 2] {
            let (http, path) = (self.cluster.admin(node), format!("/v3/client/ai/{kind}s"));
            until("the node has the version", || {
                http.get(&path, &[("name", "demo")]).status == 200
            });
        }
        let list = self.run_json(1, &format!("{kind}-list --name demo"));
        assert_eq!(list["pageItems"][0]["labels"]["latest"], "0.0.1", "{list}");
        self.run_ok(2, &format!("{kind}-get demo -o {kind}-copy"));
        let copy = self.home.path().join(format!("{kind}-copy/demo"));
        for (name, bytes) in files() {
            assert_eq!(fs::read(copy.join(name)).unwrap(), bytes, "{name}");
        }
    }
}

#[test]
fn nacos_cli_manages_skills_and_agent_specs() {
    if !can_run_sdk_driver(CLI) {
        return;
    }
    let cli = NacosCli { cluster: TestCluster::start_cluster(&[]), home: Directory::new(CLI) };
    assert!(cli.run(0, "wrong", "skill-list").is_err());
    cli.assert_round_trip("skill", ("SKILL.md", &skill_md("demo", "")));
    let manifest = b"{\n  \"worker\": {\n    \"suggested_name\": \"demo\"\n  }\n}";
    cli.assert_round_trip("agentspec", ("manifest.json", manifest));

    cli.run_ok(1, "skill-scope demo --scope PUBLIC");
    cli.run_ok(2, "skill-tags demo --tags retail,finance");
    let skill = cli.run_json(2, "skill-describe demo");
    assert_eq!([&skill["scope"], &skill["bizTags"]], ["PUBLIC", r#"["retail","finance"]"#]);
}
