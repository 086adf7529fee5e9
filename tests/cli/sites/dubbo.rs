//! Dubbo's application-level discovery through links. The ignored tests run real applications.

use super::*;
use nacre_testkit::prepared::{has_tool, tool_command};
use nacre_testkit::process::Process;
use nacre_testkit::server::Directory;
use std::fs::File;
use std::process::Command;

const REVISION: &str = "0123456789abcdef0123456789abcdef";

fn read(site: &Site, namespace: &str, group: &str, data_id: &str) -> Option<String> {
    let target = format!("/v1/cs/configs?tenant={namespace}&group={group}&dataId={data_id}");
    site.send("GET", &target).ok_text()
}

#[test]
fn only_the_metadata_of_shared_applications_crosses_and_is_not_delayed() {
    let (shanghai, beijing) = start_pair();
    beijing.delay_configs(&shanghai);
    let metadata = json!({ "revision": REVISION }).to_string();
    let configs = [
        ("mapping", "demo.Orders", "other,shop-a", true),
        (REVISION, "shop-a", &metadata, true),
        ("mapping", "demo.Payroll", "payroll", false),
        (REVISION, "payroll", &metadata, false),
        ("mapping", "db.properties", "shop-a", false),
        ("mapping", "demo.API", "shop-a", true),
        ("mapping", "demo.Order_Service", "shop-a", true),
        ("mapping", "db.Password", "shop-123", false),
        ("mapping", "API_KEY", "shop-123", false),
        ("mapping", "Settings", "shop-password=secret", false),
        (REVISION, "shop-secrets", "secret", false),
        ("DEFAULT_GROUP", "shop-a", &metadata, false),
    ];
    for (group, data_id, content, _) in configs {
        shanghai.cli.put_config(&format!("{data_id} -n prod -g {group}"), content);
    }

    let export =
        "sharing export shop -n prod -g * --service shop-* --to public --to-role site-beijing";
    let link = "sharing link shop --service * --dubbo --from";
    shanghai.cli.fails(2, &export.replace("-g *", "--dubbo"), "for other groups too");
    shanghai.cli.ok(export);
    let refusing = shanghai.cli.env("NACRE_ON_RISK", "refuse");
    refusing.fails(2, &format!("{link} prod"), "does not export the Dubbo metadata");
    shanghai.cli.ok(&format!("{link} prod --force"));
    assert_eq!(read(&shanghai, "public", REVISION, "shop-a"), None);

    for interfaces in ["", " --interfaces *"] {
        shanghai.cli.fails(
            2,
            &format!("{export} --dubbo --force{interfaces}"),
            "unrelated configs",
        );
    }
    shanghai.cli.fails(2, &format!("{export} --dubbo --interfaces demo"), "expected one interface");
    shanghai.cli.ok(&format!("{export} --dubbo --interfaces demo.*"));
    until("the copy", || read(&beijing, MIRROR, REVISION, "shop-a").is_some());
    assert_eq!(read(&beijing, "prod", REVISION, "shop-a"), None);
    beijing.cli.ok(&format!("{link} shanghai-prod -n prod"));
    for (site, namespace) in [(&shanghai, "public"), (&beijing, MIRROR), (&beijing, "prod")] {
        for (group, data_id, content, crosses) in configs {
            let received = read(site, namespace, group, data_id);
            assert_eq!(received.as_deref(), crosses.then_some(content), "{namespace} {data_id}");
        }
    }

    let listener = config_client(&beijing.server);
    let context = json!({ "tenant": "prod", "group": "mapping", "dataId": "demo.New", "md5": "" });
    let listen = json!({ "listen": true, "configListenContexts": [context] });
    call_json(&listener, "ConfigBatchListenRequest", &listen, &[]);
    beijing.wait_for_check("no", "dubbo-mapping");
    shanghai.cli.put_config("demo.New -n prod -g mapping", "shop-b");
    nacre_testkit::grpc::expect_push(&listener, "ConfigChangeNotifyRequest");

    let narrower = format!("{export} --dubbo --interfaces demo.Order*");
    refusing.fails(5, &narrower, "link public/shop");
    shanghai.cli.ok(&format!("{narrower} --force"));
    assert_eq!(read(&shanghai, "public", "mapping", "demo.API"), None);
    until("the mapping is gone", || read(&beijing, MIRROR, "mapping", "demo.API").is_none());

    refusing.fails(5, export, "link public/shop");
    shanghai.cli.ok(&format!("{export} --force"));
    assert_eq!(read(&shanghai, "public", REVISION, "shop-a"), None);
    until("the copy is gone", || read(&beijing, MIRROR, REVISION, "shop-a").is_none());
}

/// `tests/tools/dubbo`, with application-level discovery only.
struct Application {
    _process: Process,
    home: Directory,
}

impl Application {
    fn start(registry: &str, options: &str, arguments: &[&str]) -> Self {
        let home = Directory::new("dubbo");
        let file = File::create(home.path().join("output")).unwrap();
        let options = format!(
            "-Ddubbo.application.register-mode=instance \
             -Ddubbo.application.service-discovery.migration=FORCE_APPLICATION {options}"
        );

        let mut command = tool_command("dubbo");
        command.arg(registry).args(arguments).env("JDK_JAVA_OPTIONS", options);
        command.current_dir(home.path()).stdout(file.try_clone().unwrap()).stderr(file);
        Self { _process: Process(command.spawn().unwrap()), home }
    }

    /// A provider that responds with `name`. Each name has its own revision.
    fn provider(site: &Site, name: &str, options: &str) -> Self {
        let arguments = ["provider", &free_port().to_string(), name];
        let provider = Self::start(&registry(site), options, &arguments);
        provider.wait_for("ready: ", "provider");
        provider
    }

    /// Waits until the last line that starts with `prefix` continues with `expected`.
    fn wait_for(&self, prefix: &str, expected: &str) {
        until(&format!("{prefix}{expected}"), || {
            let output = fs::read_to_string(self.home.path().join("output")).unwrap();
            let last = output.lines().rev().find_map(|line| line.strip_prefix(prefix));
            last.is_some_and(|it| it.starts_with(expected))
        });
    }
}

fn registry(site: &Site) -> String {
    format!("nacos://{}?namespace=prod", site.server.address())
}

/// Runs the commands of the Dubbo guide.
fn share_metadata(shanghai: &Site, beijing: &Site) {
    let guide = include_str!("../../../docs/guides/dubbo.md").replace('\'', "");
    let guide = guide.replace("com.shop.*", "Greeter*");
    let mut commands = guide.lines().filter_map(|line| line.strip_prefix("nacre sharing "));
    shanghai.cli.ok(&format!("sharing {}", commands.next().unwrap()));
    beijing.cli.ok(&format!("sharing {} --stable-seconds 0", commands.next().unwrap()));
    beijing.wait_for_check("yes", "");
}

#[test]
#[ignore = "slow: tests/run --all"]
fn real_consumer_finds_a_provider_that_runs_only_at_the_other_site() {
    if !has_tool("dubbo") {
        return;
    }
    let (shanghai, beijing) = start_pair();
    let remote = Application::provider(&shanghai, "shanghai-1", "");
    let consumer = Application::start(&registry(&beijing), "", &["caller"]);
    beijing.wait_for_check("no", "dubbo-mapping");
    let explanation = beijing.cli.exits(1, "explain service greeter-provider -n prod").stdout;
    assert_contains(&explanation, "--dubbo");

    share_metadata(&shanghai, &beijing);
    consumer.wait_for("response: ", "shanghai-1");
    drop(remote);
    let _remote = Application::provider(&shanghai, "shanghai-2", "");
    consumer.wait_for("response: ", "shanghai-2");

    let local = Application::provider(&beijing, "beijing", "");
    consumer.wait_for("response: ", "beijing");
    drop(local);
    consumer.wait_for("response: ", "shanghai-2");
}

fn fail_over_with_remote_metadata(shanghai: &Site, beijing: &Site) {
    let options = "-Ddubbo.application.metadata-type=remote";
    let local = Application::provider(beijing, "beijing", options);
    let remote = Application::provider(shanghai, "shanghai-1", options);
    let consumer = Application::start(&registry(beijing), "", &["caller"]);
    consumer.wait_for("response: ", "beijing");
    beijing.wait_for_check("no", "dubbo-metadata");
    share_metadata(shanghai, beijing);

    drop(remote);
    let remote = Application::provider(shanghai, "shanghai-2", options);
    drop(local);
    consumer.wait_for("response: ", "shanghai-2");
    let _local = Application::provider(beijing, "beijing", options);
    consumer.wait_for("response: ", "beijing");

    drop(remote);
    let options = format!("{options} -Ddubbo.provider.version=2");
    let _remote = Application::provider(shanghai, "shanghai-3", &options);
    beijing.wait_for_check("no", "dubbo-interface");
}

#[test]
#[ignore = "slow: tests/run --all"]
fn real_consumer_moves_between_revisions() {
    if has_tool("dubbo") {
        let (shanghai, beijing) = start_pair();
        fail_over_with_remote_metadata(&shanghai, &beijing);
    }
}

#[test]
#[ignore = "slow: tests/run --all"]
fn real_consumer_moves_while_all_configs_are_delayed() {
    if has_tool("dubbo") {
        let (shanghai, beijing) = start_pair();
        beijing.delay_configs(&shanghai);
        shanghai.cli.ok("sharing export central -n prod -g * --config * --to-role site-beijing");
        beijing.cli.ok("sharing link central -n prod -g * --config * --from shanghai-prod");
        fail_over_with_remote_metadata(&shanghai, &beijing);
    }
}

#[test]
#[ignore = "slow: tests/run --all"]
fn real_applications_log_in_over_tls_with_the_address_of_the_guide() {
    if !has_tool("dubbo") {
        return;
    }
    let certificates = Certificates::generate();
    let mut site = Site::start_secure(&certificates);
    site.server.kill();
    site.server.remove_setting("nacre.http.tls.compatibility");
    site.server.respawn();
    until("a login", || site.cli.spawn("namespace list", "").wait_exit_code() == Some(0));

    let (authority, store) = (certificates.path("authority"), site.cli.path("truststore"));
    let import = ["-importcert", "-noprompt", "-storepass", "changeit", "-file", &authority];
    nacre_testkit::tool::run_ok(Command::new("keytool").args(import).arg("-keystore").arg(&store));
    let options = format!(
        "-Dnacos.remote.client.rpc.tls.enable=true \
         -Dnacos.remote.client.rpc.tls.trustCollectionChainPath=file:{authority} \
         -Djavax.net.ssl.trustStore={} -Djavax.net.ssl.trustStorePassword=changeit",
        store.display()
    );

    let mut guide = include_str!("../../../docs/guides/dubbo.md").lines();
    let address = guide.find_map(|line| line.strip_prefix("registry.dubbo=")).unwrap();
    let address = address
        .replace("${registry.host}", &site.server.address())
        .replace("${registry.namespace}", "prod");
    assert!(!address.contains("${"), "{address}");
    // The guide has the credentials in properties of Spring, which this application does not use.
    let address = format!("{address}&username=nacos&password={PASSWORD}");

    let provider = Application::start(&address, &options, &["provider", &free_port().to_string()]);
    provider.wait_for("ready: ", "provider");
    Application::start(&address, &options, &["caller"]).wait_for("response: ", "hello");
}
