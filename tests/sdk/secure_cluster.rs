//! Three nodes with authentication and TLS, and Java processes that trust them.

use crate::sdk::driver::SdkDriver;
use nacre_testkit::certificates::Certificates;
use nacre_testkit::http::Client;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::tool::{data_dir, run_ok, run_tool_with};
use nacre_testkit::wait::until;
use std::path::Path;
use std::process::Command;

/// The password of the user `nacos`.
pub const PASSWORD: &str = "first-secret";

/// A cluster with authentication and TLS, as `docs/tls.md` and `docs/load-balancers.md` set it up.
pub struct SecureCluster {
    pub nodes: Nodes,
    pub certificates: Certificates,
    pub token: String,
}

impl SecureCluster {
    pub fn start(more_settings: &[&str]) -> Self {
        let certificates = Certificates::generate();
        let arguments = [certificates.grpc_arguments(), certificates.http_arguments()].concat();
        let mut settings: Vec<String> = arguments.into_iter().filter(|it| it != "-D").collect();
        settings.extend(more_settings.iter().map(|it| (*it).to_owned()));
        settings.push("nacos.core.auth.enabled=true".to_owned());
        // The testkit disables the delay, so its default is repeated here.
        settings.push("nacre.stop.delay-ms=7000".to_owned());

        let nodes = Nodes::spawn_with(3, settings);
        let mut cluster = Self { nodes, certificates, token: String::new() };
        (0..3).for_each(|node| cluster.wait_healthy(node));

        let first = &cluster.nodes.nodes[0];
        run_tool_with(&data_dir(first), &["user", "admin"], &format!("{PASSWORD}\n")).expect_ok();
        let login = cluster.https(first).request("POST", "/nacos/v1/auth/login");
        let grant = login.form(&[("username", "nacos"), ("password", PASSWORD)]).send_ok().json();
        cluster.token = grant["accessToken"].as_str().expect("a token").to_owned();
        cluster
    }

    pub fn https(&self, node: &Server) -> Client {
        Client::with_tls(node, Path::new(&self.certificates.path("authority")))
    }

    pub fn wait_healthy(&self, node: usize) {
        until("the node is healthy", || self.nodes.nodes[node].run_command(&["status"]).exit == 0);
    }

    /// Starts a Java process with the properties that `docs/tls.md` lists.
    pub fn start_java(&self, sdk: &str) -> SdkDriver {
        let page = include_str!("../../docs/tls.md");
        let section = page.split("\n## ").find(|it| it.starts_with("Java clients"));
        let lines = section.expect("the section").lines().map(str::trim);
        let options = Vec::from_iter(lines.filter(|line| line.starts_with("-D"))).join(" ");
        let ca_file = self.certificates.path("authority");
        let store = format!("{ca_file}.truststore");
        if !Path::new(&store).exists() {
            let mut keytool = Command::new("keytool");
            keytool.args(["-importcert", "-noprompt", "-file", &ca_file, "-keystore", &store]);
            run_ok(keytool.args(["-storepass", "changeit"]));
        }

        let options = options.replace("/etc/nacre/tls/authority.pem", &ca_file);
        let options = options.replace("/etc/nacre/tls/truststore", &store);
        SdkDriver::start_with(sdk, &[("JAVA_TOOL_OPTIONS".to_owned(), options)])
    }
}
