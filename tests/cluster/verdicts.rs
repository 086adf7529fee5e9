//! Faults against observers: none calls a faulty cluster healthy, and all do after the repair.

use nacre_testkit::certificates::Certificates;
use nacre_testkit::http::mock::StatusServer;
use nacre_testkit::http::request;
use nacre_testkit::server::{Server, binary};
use nacre_testkit::skip::skipped;
use nacre_testkit::testbed::disk::DiskFault;
use nacre_testkit::testbed::network::Link;
use nacre_testkit::testbed::{Testbed, wait_for, wait_until};
use nacre_testkit::tool::{self, ToolOutput, run_tool_with};
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The node that remote observers ask, and the node that has the fault.
const ASKED: usize = 0;
const FAULTY: usize = 2;

const SECRET: &str = "the shared secret of the testbed\n";
const KEY_SETTING: &str = "nacos.core.auth.plugin.nacos.token.secret.key";

const CLUSTER_WIDE_COMMANDS: [&str; 11] = [
    "problems",
    "inspect",
    "inspect clients",
    "inspect services",
    "inspect configs",
    "trace config a",
    "trace service a",
    "explain config a",
    "explain service a",
    "site list",
    "site status",
];

struct Cluster {
    bed: Testbed,
    certificates: [Certificates; 3],
    administrator: String,
    user: String,
}

fn run_remote(server: &str, token: &str, line: &str) -> ToolOutput {
    let mut command = Command::new(binary());
    tool::run(command.env("NACRE_TOKEN", token).args(line.split(' ')).args(["--server", server]))
}

impl Cluster {
    fn start() -> Self {
        Self::start_with_last_node(binary())
    }

    fn start_with_last_node(binary: PathBuf) -> Self {
        let settings = ["nacos.core.auth.enabled=true", "nacos.plugin.control.manager.type=nacos"];
        let mut bed = Testbed::new(3, &settings);
        let certificates = [(); 3].map(|()| Certificates::generate());
        for (node, files) in certificates.iter().enumerate() {
            let secret = bed.path_in_home(&format!("secret-{node}"));
            fs::write(&secret, SECRET).unwrap();
            bed[node].settings.push(format!("nacre.cluster.secret.file={}", secret.display()));
            bed[node].settings.extend(files.grpc_arguments().into_iter().filter(|it| it != "-D"));
        }
        bed[FAULTY].binary = binary;
        bed.start_three_nodes();

        let create = |arguments: &[&str], name| {
            run_tool_with(&bed[ASKED].data, arguments, "first-secret\n").expect_ok();
            let login =
                request(bed[ASKED].endpoint().http_address(), "POST", "/nacos/v1/auth/login");
            let response =
                login.form(&[("username", name), ("password", "first-secret")]).send_ok();
            response.json()["accessToken"].as_str().unwrap().to_owned()
        };
        let administrator = create(&["user", "admin"], "nacos");
        let user = create(&["user", "add", "watcher"], "watcher");
        Self { bed, certificates, administrator, user }
    }

    fn run(&self, token: &str, line: &str) -> ToolOutput {
        run_remote(&self.bed[ASKED].endpoint().http_address().to_string(), token, line)
    }

    fn get(&self, token: &str, path: &str) -> Value {
        let address = self.bed[ASKED].endpoint().http_address();
        request(address, "GET", &format!("/nacos/v3/console/{path}"))
            .header("accessToken", token)
            .send()
            .data()
    }

    /// Waits until every observer gives this verdict. `local` is the node of the local commands.
    fn wait_for_observers(&self, local: usize, is_healthy: bool) {
        let exit = i32::from(!is_healthy);
        let verdict = if is_healthy { "yes" } else { "no" };
        let series = "nacre_cluster_healthy{verdict=\"yes\"}";
        let observers: [(&str, &dyn Fn() -> bool); 8] = [
            ("local status", &|| {
                let command = &mut self.bed[local].command(&["status", "--on-risk", "refuse"]);
                tool::run(command).exit == exit
            }),
            ("local cluster status", &|| {
                self.bed[local].run(&["cluster", "status"]).is_ok() == is_healthy
            }),
            ("status without a login", &|| self.run("", "status").exit == exit),
            ("status of a user", &|| self.run(&self.user, "status").exit == exit),
            ("status of an administrator", &|| {
                self.run(&self.administrator, "status").exit == exit
            }),
            ("cluster status", &|| self.run(&self.administrator, "cluster status").exit == exit),
            ("the overview's request", &|| {
                self.get(&self.user, "nacre/verdict/details")["verdict"] == verdict
            }),
            ("the alert rule's series", &|| {
                self.bed[ASKED].endpoint().metric(series) == Some(f64::from(is_healthy))
            }),
        ];
        wait_for(&format!("the verdict {verdict}"), || {
            observers.iter().try_for_each(|(name, agrees)| agrees().then_some(()).ok_or(name))
        });
    }

    /// Checks that all observers see a fault, and that only an administrator reads its `reason`.
    fn expect_fault(&self, local: usize, reason: &str) {
        wait_for(reason, || {
            let text = self.run(&self.administrator, "status").stdout;
            if text.contains(reason) { Ok(()) } else { Err(text) }
        });
        self.wait_for_observers(local, false);

        for health in [self.get("", "nacre/verdict"), self.get(&self.user, "nacre/verdict/details")]
        {
            let findings = health["findings"].as_array().unwrap();
            assert!(findings.iter().all(|it| it["node"] == "" && it["message"] == ""), "{health}");
        }
    }

    fn create_config_and_service(&self) {
        let address = self.bed[ASKED].endpoint().http_address();
        let instance = format!(
            "ns/instance?serviceName=a&ip={}&port={}&ephemeral=false",
            address.ip(),
            address.port()
        );
        for path in ["cs/configs?dataId=a&group=DEFAULT_GROUP&content=1", &instance] {
            request(address, "POST", &format!("/nacos/v1/{path}"))
                .header("accessToken", &self.administrator)
                .send_ok();
        }
        wait_until("a usable instance", || {
            self.run(&self.administrator, "explain service a").exit == 0
        });
    }

    fn expect_health(&self) {
        self.wait_for_observers(FAULTY, true);
    }

    fn restart(&mut self) {
        self.bed[FAULTY].kill();
        self.bed[FAULTY].start();
    }

    fn check_setting(&mut self, setting: &str, reason: &str) {
        self.bed[FAULTY].settings.push(setting.to_owned());
        self.restart();
        self.expect_fault(FAULTY, reason);
        for arguments in [&["status"][..], &["status", "--ignore-settings"]] {
            wait_until("only a rolling change is tolerated", || {
                self.bed[FAULTY].run(arguments).is_ok() == reason.contains("rolling-change")
            });
        }

        self.bed[FAULTY].settings.pop();
        self.restart();
        self.expect_health();
    }

    fn check_file(&self, path: impl AsRef<Path>, content: &str, reason: &str) {
        let original = fs::read(&path).unwrap_or_default();
        fs::write(&path, content).unwrap();
        self.expect_fault(FAULTY, reason);

        fs::write(&path, original).unwrap();
        self.expect_health();
    }
}

#[test]
fn dead_nodes_and_blocked_links() {
    let mut cluster = Cluster::start();
    for (dead, reason) in [(&[2][..], "ALERT members"), (&[1, 2], "ALERT quorum")] {
        dead.iter().for_each(|node| cluster.bed[*node].kill());
        cluster.expect_fault(ASKED, reason);
        dead.iter().for_each(|node| cluster.bed[*node].start());
        cluster.expect_health();
    }

    for peers in [&[1][..], &[0, 1]] {
        cluster.bed.network.set_links(&[FAULTY], peers, Link::CUT);
        cluster.expect_fault(FAULTY, "unreachable members");
        cluster.bed.network.heal();
        cluster.expect_health();
    }
}

#[test]
fn frozen_node_makes_every_answer_partial() {
    let cluster = Cluster::start();
    let token = &cluster.administrator;
    let frozen = cluster.bed[FAULTY].address();
    cluster.create_config_and_service();
    cluster.bed[FAULTY].signal(Signal::STOP);
    assert_ne!(cluster.run("", "status").exit, 0);
    cluster.expect_fault(ASKED, &format!("{frozen}: UNKNOWN"));

    for line in CLUSTER_WIDE_COMMANDS {
        let ToolOutput { exit, stdout, .. } = cluster.run(token, line);
        assert!(
            exit == 2 && stdout.contains(&frozen) && stdout.contains("UNREACHABLE"),
            "{line}: {exit} {stdout}"
        );
    }
    for path in [
        "nacre/clients",
        "nacre/troubles",
        "nacre/problems",
        "nacre/limits",
        "core/sites",
        "cs/config/delivery?dataId=a&groupName=g",
        "ns/service/subscribers?serviceName=a",
    ] {
        assert_eq!(cluster.get(token, path)["silent"][0], frozen, "{path}");
    }

    cluster.bed[FAULTY].signal(Signal::CONT);
    cluster.expect_health();
}

#[test]
fn differing_settings() {
    let mut cluster = Cluster::start();
    let secret = cluster.bed.path_in_home("secret-2");
    let rotated = format!("{SECRET}the next secret of the testbed\n");
    cluster.check_file(secret, &rotated, "nacre.cluster.secret ");

    for (key, value) in [
        (KEY_SETTING, "c2lnbmluZyBrZXkgb2Ygb25lIG5vZGUgb2YgdGhlIHRlc3RiZWQh"),
        ("nacos.remote.server.rpc.tls.enableTls", "false"),
        ("nacos.core.auth.admin.enabled", "false"),
        ("nacre.quota.instances", "10"),
    ] {
        let reason = format!("rolling-change: {key} differs on {}", cluster.bed[FAULTY].address());
        cluster.check_setting(&format!("{key}={value}"), &reason);
    }
}

#[test]
fn unusable_files() {
    let cluster = Cluster::start();
    let [certificate, key] =
        ["server", "server-key"].map(|it| cluster.certificates[FAULTY].path(it));
    let other = fs::read_to_string(cluster.certificates[ASKED].path("server")).unwrap();
    cluster.check_file(&certificate, &other, &certificate);

    let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
    params.not_after = date_time_ymd(2020, 1, 1);
    let key = KeyPair::from_pem(&fs::read_to_string(key).unwrap()).unwrap();
    let expired = params.self_signed(&key).unwrap().pem();
    cluster.check_file(&certificate, &expired, "ALERT reload-grpc-tls");

    cluster.check_file(
        cluster.bed.path_in_home("secret-2"),
        "short",
        "ALERT reload-cluster-secret",
    );

    let rules = cluster.bed[FAULTY].data.join("connection");
    fs::create_dir_all(&rules).unwrap();
    cluster.check_file(rules.join("limitRule"), "{", "ALERT reload-rules");
}

#[test]
fn exhausted_resources() {
    let mut cluster = Cluster::start();
    let leader = format!("cluster transfer-leader {}", cluster.bed[ASKED].address());
    cluster.run(&cluster.administrator, &leader).expect_ok();
    cluster.check_setting("nacre.store.reserve-bytes=1125899906842624", "ALERT disk-full");

    cluster.bed[FAULTY].disk.set_fault(Some(DiskFault::SyncError));
    cluster.run(&cluster.administrator, "namespace create dev").expect_ok();
    cluster.expect_fault(FAULTY, "ALERT disk-failed");
    cluster.bed[FAULTY].disk.set_fault(None);

    cluster.bed[FAULTY].settings.push("nacre.memory.limit=128MiB".to_owned());
    cluster.restart();
    cluster.expect_health();
    let content = "x".repeat(500_000);
    let address = cluster.bed[FAULTY].endpoint().http_address();
    let is_exhausted = (0..200).any(|number| {
        let publish =
            request(address, "POST", &format!("/nacos/v1/cs/configs?group=g&dataId={number}"));
        let publish =
            publish.header("accessToken", &cluster.administrator).form(&[("content", &content)]);
        publish.send().text().contains("memory")
    });
    assert!(is_exhausted);
    cluster.expect_fault(FAULTY, "ALERT memory");
    assert!(!cluster.bed[FAULTY].run(&["status"]).unwrap_err().contains("all limits are below"));

    cluster.bed[FAULTY].settings.pop();
    cluster.restart();
    cluster.expect_health();
}

#[test]
fn stale_mirror() {
    let cluster = Cluster::start();
    let mut origin = Server::start();
    let address = origin.address();
    let file = cluster.bed.path_in_home("token");
    run_remote(&address, "", "sharing export all --service * --to-role site").expect_ok();
    fs::write(&file, run_remote(&address, "", "token create site --role site").stdout).unwrap();
    let add =
        format!("site add origin --origin http://{address} --origin-token-file {}", file.display());
    cluster.run(&cluster.administrator, &add).expect_ok();
    cluster.run(&cluster.administrator, "site mirror origin/public").expect_ok();
    wait_until("the first copy", || {
        cluster.bed[FAULTY].run(&["status"]).is_ok_and(|it| it.contains("current"))
    });

    origin.kill();
    cluster.expect_fault(FAULTY, "origin-public is stale");
    origin.start_again();
    cluster.expect_health();
}

#[test]
fn cluster_status_fails_before_the_bootstrap() {
    let mut bed = Testbed::new(3, &[]);
    bed[0].start();
    wait_until("the node responds", || bed[0].status().code == Some(1));
    tool::run(&mut bed[0].command(&["cluster", "status"])).assert_exit(1, "the node is starting");
}

#[test]
#[ignore = "needs an earlier release: tests/run --part upgrade"]
fn cluster_with_an_earlier_release_answers_every_command() {
    let Some(old) = std::env::var_os("NACRE_OLD_BIN") else {
        return skipped("NACRE_OLD_BIN is not set");
    };
    let cluster = Cluster::start_with_last_node(old.into());
    cluster.create_config_and_service();
    cluster.wait_for_observers(ASKED, true);

    for node in [ASKED, FAULTY] {
        let server = cluster.bed[node].endpoint().http_address().to_string();
        for line in CLUSTER_WIDE_COMMANDS.into_iter().chain(["status", "cluster status"]) {
            wait_until(line, || run_remote(&server, &cluster.administrator, line).exit == 0);
        }

        assert_eq!(run_remote(&server, "", "status").exit, 0);
    }
}

impl Cluster {
    fn add_webhook(&mut self, node: usize, receiver: &StatusServer, events: &str) {
        self.bed[node].terminate();
        self.bed[node].settings.extend([
            format!("nacre.webhook.1.url=http://127.0.0.1:{}/hidden", receiver.port()),
            format!("nacre.webhook.1.events={events}"),
        ]);
        self.bed[node].start();
        self.wait_for_observers(node, true);
    }
}

#[test]
fn problems_of_webhooks_are_warnings_for_every_observer() {
    let receiver = StatusServer::start(404);
    let mut cluster = Cluster::start();
    cluster.add_webhook(FAULTY, &receiver, "config.*,service.*");

    let server = cluster.bed[FAULTY].endpoint().http_address().to_string();
    for token in ["", &cluster.user] {
        assert_eq!(run_remote(&server, token, "webhook test").exit, 4);
    }
    run_remote(&server, &cluster.administrator, "webhook test").assert_exit(1, "HTTP status 404");
    cluster.wait_for_observers(FAULTY, true);

    let address = cluster.bed[FAULTY].address();
    let difference = format!("WARNING webhook-settings: webhook 1 differs on {address} from");
    for node in [ASKED, FAULTY] {
        let local = cluster.bed[node].run(&["status"]).unwrap();
        assert!(local.contains(&difference), "{local}");
        assert_eq!(local.matches("WARNING webhook-delivery").count(), 1, "{local}");
    }

    let details = cluster.run(&cluster.administrator, "status").expect_ok();
    assert!(details.contains(&format!("{address}: WARNING webhook-delivery")), "{details}");
    assert!(details.contains(&difference) && !details.contains("hidden"), "{details}");

    for check in ["webhook-delivery", "webhook-settings"] {
        cluster.run("", "status").assert_exit(0, &format!("\nWARNING {check}\n"));
        let series = format!("nacre_webhook_warnings{{check=\"{check}\"}}");
        assert_eq!(cluster.bed[ASKED].endpoint().metric(&series), Some(1.0));
    }

    receiver.set_status(200);
    run_remote(&server, &cluster.administrator, "webhook test").assert_exit(0, &address);
    for node in [ASKED, 1] {
        cluster.add_webhook(node, &receiver, "service.*,config.*");
    }
    assert!(!cluster.run(&cluster.administrator, "status").expect_ok().contains("webhook"));
}

#[test]
#[ignore = "needs an earlier release: tests/run --part upgrade"]
fn cluster_with_an_earlier_release_is_healthy_with_different_webhooks() {
    let Some(old) = std::env::var_os("NACRE_OLD_BIN") else {
        return skipped("NACRE_OLD_BIN is not set");
    };
    let mut cluster = Cluster::start_with_last_node(old.into());
    cluster.add_webhook(ASKED, &StatusServer::start(404), "*");
    cluster.run(&cluster.administrator, "webhook test").assert_exit(1, "HTTP status 404");

    let server = cluster.bed[FAULTY].endpoint().http_address().to_string();
    wait_until("the earlier release reports no fault", || {
        run_remote(&server, &cluster.administrator, "status").exit == 0
    });
}
