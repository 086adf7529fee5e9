//! Follows `docs/rotation.md` on three nodes behind HAProxy, while five SDKs keep calling.

use super::proxy::Proxy;
use super::{PASSWORD, SecureCluster, start_secure_cluster};
use crate::sdk::driver::{Instance, Instances, SdkDriver};
use crate::sdk::properties_tls::tls_environment;
use nacre_testkit::prepared::{can_run_sdk_driver, has_tool};
use nacre_testkit::server::{Directory, Server, binary};
use nacre_testkit::tool::run_ok;
use nacre_testkit::wait::until;
use serde_json::json;
use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

const PAGE: &str = include_str!("../../../docs/rotation.md");

const SDKS: [&str; 5] = ["java-1.4.8", "java-2.5.1", "java-3.2.1", "go-2.3.2", "python-3.2.0"];

const NEW_KEY: &str = "YSBzZWNvbmQga2V5LCB3aGljaCBoYXMgZm9ydHktZWlnaHQgYnl0ZXMgb3IgbW9yZSEh";

/// Java renews a token in its last fifteenth, and checks that only every 5 s.
const TOKEN_TTL: Duration = Duration::from_secs(120);

struct Fleet {
    drivers: Vec<SdkDriver>,
    proxy: Proxy,
    cluster: SecureCluster,
    instances: Instances,
    round: u32,
}

fn properties_path(node: &Server) -> String {
    node.home().join("application.properties").display().to_string()
}

fn connect(driver: &mut SdkDriver, sdk: &str, port: u16) {
    // The Go driver takes no URL, so it logs in without TLS.
    let scheme = if sdk.starts_with("go") { "" } else { "https://" };
    let server = format!("{scheme}localhost:{port}");
    for operation in ["connect", "connect_config"] {
        driver.call_ok(
            operation,
            json!({"server": server, "username": "nacos", "password": PASSWORD}),
        );
    }
}

impl Fleet {
    fn start() -> Self {
        let mut cluster = start_secure_cluster();
        let ttl =
            format!("-Dnacos.core.auth.plugin.nacos.token.expire.seconds={}", TOKEN_TTL.as_secs());
        for node in &mut cluster.nodes.nodes {
            let path = properties_path(node);
            fs::write(&path, "").expect("the settings");
            node.kill();
            node.add_arguments(&["--config", &path, &ttl, "-Dnacre.http.tls.compatibility=true"]);
            node.respawn();
        }
        (0..3).for_each(|node| cluster.wait_healthy(node));

        let ca_file = cluster.certificates.path("authority");
        let proxy = Proxy::start("haproxy.cfg", &cluster.nodes, Some(&ca_file));
        let mut fleet =
            Self { drivers: Vec::new(), proxy, cluster, instances: Instances::new(), round: 0 };
        (1..).zip(SDKS).for_each(|(number, sdk)| fleet.add_provider(number, sdk));

        for driver in &mut fleet.drivers {
            driver.subscribe("orders");
            driver.wait_push("orders", &fleet.instances);
        }
        fleet
    }

    fn add_provider(&mut self, number: u8, sdk: &str) {
        let mut driver = match sdk.starts_with("java") {
            true => self.cluster.start_java(sdk),
            false => SdkDriver::start_with(sdk, &tls_environment(&self.cluster.certificates)),
        };
        connect(&mut driver, sdk, self.proxy.port);

        // An SDK rejects calls until its first connection is up.
        let instance = Instance::new(number, "live");
        until("a registration", || driver.try_register("orders", &instance).is_ok());
        driver.publish_with_retry(sdk, "first");
        self.instances.insert(instance);
        self.drivers.push(driver);
    }

    /// Every SDK calls the server with both of its clients. No call may fail, and no list change.
    fn call_all(&mut self) {
        self.round += 1;
        for ((number, sdk), driver) in (1..).zip(SDKS).zip(&mut self.drivers) {
            driver.publish(sdk, &self.round.to_string());
            driver.register(sdk, &Instance::new(number, &self.round.to_string()));

            assert_eq!(driver.query("orders"), self.instances, "{sdk}");
            assert!(driver.take_pushes("orders").iter().all(|it| *it == self.instances), "{sdk}");
        }
    }

    /// Makes a change, and keeps calling until each of `nodes` has logged `line` once more.
    fn apply(&mut self, nodes: &[usize], line: &str, change: impl FnOnce(&SecureCluster)) {
        let counts = |fleet: &Self| {
            Vec::from_iter(
                nodes.iter().map(|it| fleet.cluster.nodes.nodes[*it].log().matches(line).count()),
            )
        };
        let before = counts(self);

        change(&self.cluster);
        until(line, || {
            let is_done = counts(self).iter().zip(&before).all(|(now, before)| now > before);
            self.call_all();
            is_done
        });
    }

    /// Adds the lines of one step to the settings, node by node. Later lines override earlier ones.
    fn edit_settings(&mut self, lines: &str) {
        for node in 0..3 {
            self.apply(&[node], "reloaded the token signing key", |cluster| {
                let path = properties_path(&cluster.nodes.nodes[node]);
                let old = fs::read_to_string(&path).expect("the settings");
                fs::write(path, format!("{old}{lines}\n")).expect("the settings");
            });
        }
    }

    /// Runs the page's renewals on a copy of the files, so the clients keep the original CA.
    fn renew_certificates(&mut self) {
        let workstation = Directory::new("workstation");
        let file = |name: &str| workstation.path().join(format!("tls/{name}.pem"));
        fs::create_dir(workstation.path().join("tls")).expect("a directory");
        for name in ["authority", "authority-key", "server", "server-key"] {
            fs::copy(self.cluster.certificates.path(name), file(name)).expect("a copy");
        }

        let commands = Vec::from_iter(PAGE.lines().filter(|it| it.starts_with("    nacre tls ")));
        assert_eq!(commands.len(), 2);
        for command in commands {
            let words = command.split_whitespace().skip(1);
            run_ok(Command::new(binary()).args(words).current_dir(workstation.path()));
            self.apply(&[0, 1, 2], "for new connections port=grpc", |cluster| {
                fs::copy(file("server"), cluster.certificates.path("server")).expect("a copy");
            });
        }
    }

    fn rotate_cluster_secret(&mut self) {
        let old = "a secret that all of them know";
        let new = "the secret of the second year";
        for text in [format!("{old}\n{new}"), format!("{new}\n{old}"), new.to_owned()] {
            self.apply(&[0, 1, 2], "reloaded the cluster secret", |it| it.nodes.set_secret(&text));
        }
    }
}

/// The settings of the page's three steps, from the generated key to [`NEW_KEY`].
fn signing_key_steps() -> [String; 3] {
    let section = PAGE.split("\n## ").find(|it| it.starts_with("Token signing key"));
    let blocks = section.expect("the section").split("\n\n").filter(|it| it.starts_with("       "));
    let steps = blocks.map(|it| it.replace("OLD", "generated").replace("NEW", NEW_KEY));
    Vec::from_iter(steps).try_into().expect("three steps")
}

#[test]
#[ignore = "downloads five SDKs, and waits until their tokens have expired"]
fn no_call_fails_while_the_secrets_rotate() {
    if !SDKS.into_iter().all(can_run_sdk_driver) || !has_tool("haproxy") {
        return;
    }
    let mut fleet = Fleet::start();
    let [accept, swap, finish] = signing_key_steps();

    fleet.edit_settings(&accept);
    fleet.edit_settings(&swap);
    let swapped_at = Instant::now();
    let is_old_key_used =
        |node: &Server| node.run_command(&["status"]).stdout.contains("last used");
    assert!(fleet.cluster.nodes.nodes.iter().any(is_old_key_used));

    fleet.renew_certificates();
    fleet.rotate_cluster_secret();
    while swapped_at.elapsed() < TOKEN_TTL {
        fleet.call_all();
        std::thread::sleep(Duration::from_secs(1));
    }
    fleet.edit_settings(&finish);

    // Only new connections see the renewed certificate.
    for (sdk, driver) in SDKS.into_iter().zip(&mut fleet.drivers) {
        connect(driver, sdk, fleet.proxy.port);
        driver.query_until("orders", &fleet.instances);
    }
    (0..3).for_each(|node| fleet.cluster.wait_healthy(node));
}
