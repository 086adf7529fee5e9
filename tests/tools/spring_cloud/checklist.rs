//! The guide's production checklist, with Spring Cloud Alibaba 2025.0.0.0 on two CPUs.

use super::{RULES, Registry, connection_arguments, guide_block};
use crate::tools::frameworks::start_command;
use nacre_client::{Profile, ServiceName, instance};
use nacre_testkit::grpc;
use nacre_testkit::http::{get_text, request, send};
use nacre_testkit::prepared::{has_tool, tool_command};
use nacre_testkit::process::Process;
use nacre_testkit::server::{Directory, free_port};
use nacre_testkit::wait::until;
use std::fs;

const TOOL: &str = "spring2025";

fn start(home: Directory, registry: &Registry, port: u16) -> (Process, Directory) {
    let properties = ["spring.config.import", "sentinel.datasource", "fail-fast"].map(guide_block);
    fs::write(home.path().join("application.properties"), properties.concat()).expect("save");

    let export = guide_block("JAVA_TOOL_OPTIONS");
    let options = export.split('"').nth(1).expect("quoted options");
    let mut command = tool_command(TOOL);
    command.env("JAVA_TOOL_OPTIONS", format!("-XX:ActiveProcessorCount=2 {options}"));
    command.args(connection_arguments(&registry.server, port));
    start_command(home, &mut command, "ready: orders")
}

#[test]
#[ignore = "slow: tests/run --all"]
fn every_item_has_its_effect() {
    if !has_tool(TOOL) {
        return;
    }
    let mut registry = Registry::start();
    registry.publish("orders.properties", "color=blue");
    registry.publish(RULES, &guide_block("\"resource\""));

    let port = free_port();
    let responds = |path, text: &str| get_text(port, path).as_deref() == Some(text);
    let (application, home) = start(Directory::new(TOOL), &registry, port);

    // Sentinel has logged in, and discovery, config and Sentinel report the name.
    assert_eq!(send(port, "GET", "/instances").status, 429);
    let loader = request(&registry.server, "GET", "/nacos/v3/admin/core/loader/current");
    let connections = loader.header("accessToken", &registry.admin_token).send_ok().data();
    let connections = connections.as_object().expect("connections");
    assert!(connections.len() >= 3, "{connections:?}");
    assert!(
        connections.values().all(|it| it["metaInfo"]["appName"] == "orders"),
        "{connections:?}"
    );

    // The load balancer follows the SDK without a delay.
    let headers = vec![("accessToken".to_owned(), registry.admin_token.clone())];
    let provider = grpc::client_as(&registry.server, Profile { headers, ..Profile::default() });
    let stock = ServiceName { namespace: "prod".into(), ..ServiceName::public("stock") };
    for stock_port in [81, 82] {
        provider.register(&stock, &instance("127.0.0.1", stock_port, &[])).expect("register");
        until("the push", || responds("/known", &format!("[{stock_port}]")));
        assert!(responds("/choice", &stock_port.to_string()));
    }
    until("the saved list", || {
        let files = fs::read_dir(home.path().join("nacos/naming/prod")).expect("the SDK's cache");
        let mut lists = files.flatten().filter_map(|file| fs::read_to_string(file.path()).ok());
        lists.any(|list| list.contains("\"port\":82"))
    });

    // The application starts while nacre is down.
    drop(application);
    registry.server.kill();
    fs::write(registry.server.instances_file(), "").expect("discard the saved instances");
    let (_application, _home) = start(home, &registry, port);
    assert!(responds("/color", "blue"));
    assert_eq!(send(port, "GET", "/instances").status, 429);
    assert_eq!(send(port, "GET", "/choice").text(), "82");

    // Both config clients need a free worker thread to log in now.
    registry.server.start_again();
    registry.publish("orders.properties", "color=green");
    registry.publish(RULES, "[]");
    until("the registration", || registry.instance_count() == 1);
    until("the new value", || responds("/color", "green"));
    until("the new rules", || responds("/instances", "1"));
}
