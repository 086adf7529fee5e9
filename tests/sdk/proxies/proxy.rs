//! Starts a real proxy with a file from `tuning/proxies`, in front of a test cluster.

use nacre_testkit::agent::send_signal;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::paths::repository;
use nacre_testkit::prepared::tool_command;
use nacre_testkit::process::Process;
use nacre_testkit::server::{Directory, free_port};
use nacre_testkit::wait::until;
use rustix::process::Signal;
use std::fs::{self, File};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

/// The address from which proxies connect, so that nodes can tell them from their clients.
pub const PROXY_SOURCE: &str = "127.0.0.2";

pub struct Proxy {
    child: Process,
    command: Command,
    /// The HTTP port for SDKs, whose gRPC port is 1000 higher; or the port of an HTTP/2 proxy.
    pub port: u16,
    _home: Directory,
}

impl Proxy {
    /// `ca_file` is `None` if the nodes do not use TLS.
    pub fn start(file: &str, nodes: &Nodes, ca_file: Option<&str>) -> Self {
        let port = free_port();
        let home = Directory::new("proxy");
        let path = home.path().join(file);
        fs::write(&path, adapt(file, nodes, port, ca_file)).expect("write the configuration");

        let log = home.path().join("log");
        let output = File::create(&log).expect("create the log");
        let mut command = command(file, &path, home.path());
        command.stdout(output.try_clone().expect("share the log")).stderr(output);
        let mut child = Process(command.spawn().expect("run the proxy"));

        until("the proxy listens", || {
            let has_exited = child.0.try_wait().expect("poll the proxy").is_some();
            assert!(!has_exited, "{file}: {:?}", fs::read_to_string(&log));
            TcpStream::connect(("127.0.0.1", port)).is_ok()
        });
        Self { child, command, port, _home: home }
    }

    /// Stops the proxy with all its connections, and starts it again.
    pub fn restart(&mut self) {
        send_signal(self.child.id(), Signal::TERM);
        self.child.wait().expect("wait for the proxy");
        self.child = Process(self.command.spawn().expect("run the proxy"));
    }
}

/// Replaces the example addresses with the test's, and sets the source address.
fn adapt(file: &str, nodes: &Nodes, port: u16, ca_file: Option<&str>) -> String {
    let root = repository().display();
    let text = fs::read_to_string(format!("{root}/tuning/proxies/{file}")).expect("the file");
    let lines = text.lines().filter(|line| ca_file.is_some() || !line.ends_with("# TLS"));
    let mut text = Vec::from_iter(lines).join("\n") + "\n";

    let mut ports = vec![("0.0.0.0".to_owned(), port)];
    let numbered = (1..).zip(&nodes.nodes);
    ports.extend(numbered.map(|(number, node)| (format!("10.0.0.{number}"), node.http_port())));
    for separator in [":", ", port_value: "] {
        for (host, port) in &ports {
            for (example, actual) in [(8848, *port), (9848, port + 1_000), (9080, *port)] {
                let address = format!("127.0.0.1{separator}{actual}");
                text = text.replace(&format!("{host}{separator}{example}"), &address);
            }
        }
    }

    let bind = format!("source_address: {{ address: {PROXY_SOURCE}, port_value: 0 }}");
    text.replace("/etc/nacre/tls/authority.pem", ca_file.unwrap_or_default())
        .replace("mode tcp", &format!("mode tcp\n    source {PROXY_SOURCE}"))
        .replace("proxy_protocol on;", &format!("proxy_protocol on; proxy_bind {PROXY_SOURCE};"))
        .replace("\nhttp {", "\nhttp { access_log off;")
        .replace(
            "\nstatic_resources:",
            &format!(
                "\ncluster_manager: {{ upstream_bind_config: {{ {bind} }} }}\nstatic_resources:"
            ),
        )
}

fn command(file: &str, path: &Path, home: &Path) -> Command {
    let home = home.display();
    let mut command;
    if file.starts_with("haproxy") {
        command = Command::new("haproxy");
        command.args(["-db", "-f"]).arg(path);
    } else if file.starts_with("nginx") {
        let more = format!("daemon off; master_process off; pid {home}/pid; error_log stderr;");
        command = Command::new("nginx");
        command.args(["-g", &more, "-c"]).arg(path);
    } else {
        command = tool_command("envoy");
        command.args(["--concurrency", "1", "--use-dynamic-base-id", "--log-level", "error"]);
        command.arg("--config-path").arg(path);
    }
    command
}
