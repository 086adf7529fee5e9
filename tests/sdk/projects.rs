//! Applications that use Nacos: Seata and nacos-cli.

use std::fs::{self, File};
use std::process::{Child, Command, Stdio};

use nacre_client::{ServiceName, sorted_addrs};
use nacre_testkit::grpc;
use serde_json::json;

use nacre_testkit::paths::repository;
use nacre_testkit::prepared::{can_run_sdk_driver, run};
use nacre_testkit::server::{Directory, Server, free_port};
use nacre_testkit::wait::until;

const SEATA_SERVER: &str = "seata_server-2.0.0";
const SEATA_CLIENT: &str = "seata-2.6.0";
const CLI: &str = "cli-1.1.4";

/// Seata refuses to register 127.0.0.1.
const SEATA_IP: &str = "127.0.0.2";

/// A program from `target/sdk`, running in a temporary directory. It is killed when dropped.
struct Program {
    child: Child,
    home: Directory,
}

impl Program {
    fn start(name: &str, home: Directory, arguments: &[String]) -> Self {
        let script = repository().join("target/sdk").join(name).join("run");
        let output = |name: &str| File::create(home.path().join(name)).expect("create a log");
        let child = Command::new(script)
            .args(arguments)
            .current_dir(home.path())
            .env("HOME", home.path())
            .env("SEATA_IP", SEATA_IP)
            .env("no_proxy", "127.0.0.1")
            .stdin(Stdio::null())
            .stdout(output("stdout"))
            .stderr(output("stderr"))
            .spawn()
            .expect("start the program");
        Self { child, home }
    }

    fn read_output(&self, name: &str) -> String {
        let bytes = fs::read(self.home.path().join(name)).expect("read a log");
        String::from_utf8_lossy(&bytes).into_owned()
    }

    fn has_exited(&mut self) -> bool {
        self.child.try_wait().expect("the program's status").is_some()
    }

    /// Waits for the exit. Returns whether the program succeeded, and its standard output.
    fn wait_for_exit(&mut self) -> (bool, String) {
        until("the program exits", || self.has_exited());
        (self.child.wait().expect("the program's status").success(), self.read_output("stdout"))
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("{}{}", self.read_output("stdout"), self.read_output("stderr"));
        }
    }
}

/// Publishes the properties of Seata's server and clients. `more` holds extra lines.
fn publish_seata_config(server: &Server, more: &str) {
    let content = format!("service.vgroupMapping.judge_group=default\n{more}\n");
    let body = json!({"dataId": "seata.properties", "group": "SEATA_GROUP", "content": content});
    let response = grpc::call_json(&grpc::client(server), "ConfigPublishRequest", &body, &[]);
    assert_eq!(response["resultCode"], 200);
}

fn seata_servers(server: &Server) -> Vec<String> {
    let service =
        ServiceName { group: "SEATA_GROUP".into(), ..ServiceName::public("seata-server") };
    sorted_addrs(&grpc::client(server).query(&service, "", true).expect("query"))
}

fn start_seata_server(server: &Server, port: u16) -> Program {
    let mut options = vec![
        format!("-Dserver.port={}", free_port()),
        "-Dserver.address=127.0.0.1".to_owned(),
        format!("-Dseata.server.service-port={port}"),
        "-Dseata.config.nacos.data-id=seata.properties".to_owned(),
    ];
    for role in ["config", "registry"] {
        options.push(format!("-Dseata.{role}.type=nacos"));
        options.push(format!("-Dseata.{role}.nacos.server-addr={}", server.address()));
        options.push(format!("-Dseata.{role}.nacos.group=SEATA_GROUP"));
    }
    Program::start(SEATA_SERVER, Directory::new(SEATA_SERVER), &options)
}

fn start_seata_client(server: &Server) -> Program {
    let home = Directory::new(SEATA_CLIENT);
    let nacos = format!("serverAddr = \"{}\", group = SEATA_GROUP", server.address());
    let settings = format!(
        "registry {{ type = nacos, nacos {{ {nacos}, application = seata-server }} }}\n\
         config {{ type = nacos, nacos {{ {nacos}, dataId = seata.properties }} }}\n"
    );
    fs::write(home.path().join("registry.conf"), settings).expect("write registry.conf");
    Program::start(SEATA_CLIENT, home, &[])
}

#[test]
#[ignore = "slow: tests/run --all"]
fn seata_server_registers_is_discovered_and_reloads_its_config() {
    if !can_run_sdk_driver(SEATA_SERVER) || !can_run_sdk_driver(SEATA_CLIENT) {
        return;
    }
    let server = Server::start();
    publish_seata_config(&server, "client.tm.commitRetryCount=5");
    let port = free_port();
    let mut seata = start_seata_server(&server, port);
    until("Seata registers", || !seata_servers(&server).is_empty() || seata.has_exited());
    assert_eq!(seata_servers(&server), [format!("{SEATA_IP}:{port}")]);

    let mut client = start_seata_client(&server);
    until("the client listens", || {
        client.read_output("stdout").contains("listening") || client.has_exited()
    });
    publish_seata_config(&server, "client.tm.commitRetryCount=7");
    assert_eq!(client.wait_for_exit(), (true, "Committed\nRollbacked\nlistening\n7\n".to_owned()));

    let (stopped, output) = run("kill", &["-TERM", &seata.child.id().to_string()]);
    assert!(stopped, "{output}");
    until("Seata deregisters", || seata_servers(&server).is_empty());
}

/// Runs nacos-cli, whose `run` script sets the host to 127.0.0.1.
fn run_cli(server: &Server, arguments: &str) -> (bool, String) {
    let home = Directory::new(CLI);

    fs::write(home.path().join("content"), "greeting: hello").expect("write the content");
    let arguments = format!("{arguments} --port {}", server.http_port());
    let arguments: Vec<_> = arguments.split_whitespace().map(str::to_owned).collect();
    let mut program = Program::start(CLI, home, &arguments);
    let (succeeded, stdout) = program.wait_for_exit();
    (succeeded, stdout + &program.read_output("stderr"))
}

fn check_cli_manages_configs(server: &Server, credentials: &str) {
    for (command, expected) in [
        ("config-set app.yaml CLI --file content", "success"),
        ("config-get app.yaml CLI", "greeting: hello"),
        ("config-list --group CLI", "app.yaml"),
    ] {
        let (succeeded, output) = run_cli(server, &format!("{command} {credentials}"));
        assert!(succeeded && output.contains(expected), "{command}: {output}");
    }
}

#[test]
fn nacos_cli_manages_configs() {
    if can_run_sdk_driver(CLI) {
        check_cli_manages_configs(&Server::start(), "");
    }
}

#[test]
fn nacos_cli_logs_in() {
    if !can_run_sdk_driver(CLI) {
        return;
    }
    let server = Server::start_with(&["-D", "nacos.core.auth.enabled=true"]);
    let url = format!("http://{}/nacos/v3/auth/user/admin", server.address());
    let (created, output) = run("curl", &["-fsS", &url, "-d", "password=cli-pass"]);
    assert!(created, "{output}");
    check_cli_manages_configs(&server, "-u nacos -p cli-pass");
    let (succeeded, output) = run_cli(&server, "config-get app.yaml CLI -u nacos -p wrong");
    assert!(!succeeded && !output.contains("greeting"), "{output}");
}
