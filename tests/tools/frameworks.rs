//! Spring Cloud Alibaba and Dubbo ask for many names that do not exist, which are no problems.

use nacre_testkit::http::{get_json, request};
use nacre_testkit::prepared::{has_tool, tool_command};
use nacre_testkit::process::Process;
use nacre_testkit::server::{Directory, Server, free_port};
use nacre_testkit::testbed::assert_throughout;
use nacre_testkit::wait::until;
use serde_json::Value;
use std::fs::{self, File};
use std::time::Duration;

fn start(tool: &str, arguments: &[String], ready: &str) -> (Process, Directory) {
    start_in(Directory::new(tool), tool, arguments, ready)
}

/// Starts an application in `home`, and waits until it prints `ready`.
pub(super) fn start_in(
    home: Directory,
    tool: &str,
    arguments: &[String],
    ready: &str,
) -> (Process, Directory) {
    start_command(home, tool_command(tool).args(arguments), ready)
}

/// Runs an application in `home`, and waits until it prints `ready`.
pub(super) fn start_command(
    home: Directory,
    command: &mut std::process::Command,
    ready: &str,
) -> (Process, Directory) {
    let output = home.path().join("output");
    let file = File::create(&output).expect("create the log");

    command.current_dir(home.path());
    command.stdout(file.try_clone().expect("share the log")).stderr(file);
    let mut process = Process(command.spawn().expect("start the application"));

    until(ready, || {
        let text = fs::read_to_string(&output).expect("read the log");
        assert!(process.try_wait().expect("its status").is_none(), "{text}");
        text.contains(ready)
    });
    (process, home)
}

fn start_spring(server: &Server, imports: &[&str], color: &str) -> (Process, Directory) {
    let imports = Vec::from_iter(imports.iter().map(|name| format!("optional:nacos:{name}")));
    let arguments = [
        format!("--spring.cloud.nacos.server-addr={}", server.address()),
        format!("--spring.config.import={}", imports.join(",")),
        "--spring.application.name=shop".to_owned(),
        "--spring.cloud.nacos.discovery.ip=127.0.0.1".to_owned(),
        "--server.address=127.0.0.1".to_owned(),
        format!("--server.port={}", free_port()),
        "--uses=shop".to_owned(),
    ];
    start("spring", &arguments, &format!("ready: {color}"))
}

fn publish(server: &Server, namespace: &str, group: &str, data_id: &str) {
    let name = [("tenant", namespace), ("group", group), ("dataId", data_id)];
    let publish = request(server, "POST", "/nacos/v1/cs/configs").query(&name);
    publish.form(&[("content", "color: blue")]).send_ok();
}

fn problems(server: &Server) -> Vec<Value> {
    let list = get_json(server, "/nacos/v3/console/nacre/problems");
    list["data"]["rows"].as_array().expect("rows").clone()
}

/// The name and the number of processes of each application.
fn applications(server: &Server) -> Vec<String> {
    let list = get_json(server, "/nacos/v3/console/nacre/applications");
    let rows = list["data"]["rows"].as_array().expect("rows").iter();
    rows.map(|it| format!("{} {}", it["name"].as_str().expect("a name"), it["processes"])).collect()
}

/// Watches for longer than a scan is cached.
fn assert_no_problems(server: &Server) {
    assert_throughout(Duration::from_secs(5), || assert_eq!(problems(server), [] as [Value; 0]));
}

#[test]
#[ignore = "slow: tests/run --all"]
fn spring_has_a_problem_only_with_a_wrong_name() {
    if !has_tool("spring") {
        return;
    }
    let server = Server::start();
    publish(&server, "public", "DEFAULT_GROUP", "shop.yaml");
    publish(&server, "prod", "DEFAULT_GROUP", "shop-dev.yaml");

    // These are the names that Spring's bootstrap mode asks for.
    let healthy = start_spring(&server, &["shop", "shop.yaml", "shop-dev.yaml"], "blue");
    assert_no_problems(&server);
    assert_eq!(applications(&server), ["shop 1"]);
    let shop = get_json(&server, "/nacos/v3/console/nacre/application?name=shop");
    assert_eq!(shop["data"]["processes"][0]["start"], "started");
    drop(healthy);
    assert_no_problems(&server);

    let _mistaken = start_spring(&server, &["shop.yml"], "null");
    until("the problem", || {
        problems(&server).iter().any(|it| it["matches"][0]["name"] == "shop.yaml")
    });
}

#[test]
#[ignore = "slow: tests/run --all"]
fn healthy_dubbo_applications_have_no_problem() {
    if !has_tool("dubbo") {
        return;
    }
    let server = Server::start();
    publish(&server, "prod", "dubbo", "dubbo.properties");
    publish(&server, "prod", "dubbo", "greeter-provider.tag-router");

    let registry = format!("nacos://{}", server.address());
    let arguments = [registry.clone(), "provider".to_owned(), free_port().to_string()];
    let _provider = start("dubbo", &arguments, "ready: provider");
    let _consumer = start("dubbo", &[registry, "consumer".to_owned()], "ready: hello nacre");
    assert_no_problems(&server);
    assert_eq!(applications(&server), ["greeter-consumer 1", "greeter-provider 1"]);
}
