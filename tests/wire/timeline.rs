//! The stored timeline of one node.

use crate::wire::support::*;
use nacre_client::instance;
use nacre_testkit::auth_checks::AuthNode;
use nacre_testkit::http::{request, send, send_ok};
use nacre_testkit::rollout::{Application, Rollout, plan, publish_old_content};
use nacre_testkit::server::{Server, binary, setting_args};
use nacre_testkit::timeline::{ROUTE, expect_rows, fetch, summarize};
use nacre_testkit::tool::{data_dir, run, run_tool, scratch_dir};
use nacre_testkit::values::wall_ms;
use serde_json::{Value, json};
use std::process::Command;

const REGISTERED: &str = "instance-registered";
const CLOSED: &str = "instance-removed connection-closed";
const INSTANCE: &str = "/nacos/v1/ns/instance?serviceName=orders&ip=127.0.0.7&port=1";

#[test]
fn an_outage_can_be_reconstructed_after_a_crash() {
    let mut server = Server::start();
    let since = wall_ms();
    let consumer = client(&server);
    consumer.subscribe(&service("orders"), "").unwrap();
    // The instances have other addresses than their clients.
    let providers = ["127.0.2.1", "127.0.2.2"].map(|ip| {
        Application::connect(server.grpc_address(), "public", ["127.0.1.1", ip], "orders")
    });
    expect_rows(&server, "serviceName=orders", &[REGISTERED]);

    publish_config(&config_client(&server), "unrelated", "a-secret");
    publish_old_content(&server);
    assert!(providers.iter().all(|provider| provider.has("old")));
    drop(providers);
    let expected = [REGISTERED, "config-published", CLOSED, "service-down"];
    let rows = expect_rows(&server, "serviceName=orders&dataId=a", &expected);
    assert!(server.log().contains("a subscribed service has no available instance"));

    server.kill_and_restart();
    expect_rows(&server, "kind=node", &["node-started", "node-started crash"]);
    send_ok(&server, "POST", "/nacos/v1/cs/configs?dataId=a&group=g&content=fixed");
    expect_rows(&server, "kind=config", &["config-published"; 3]);
    let related = fetch(&server, &format!("/changes?serviceName=orders&since={since}"));
    assert_eq!((summarize(&related).len(), &related["rows"][0]["id"]), (2, &rows[1]["id"]));

    let text =
        run_tool(&data_dir(&server), &["events", "-n", "public", "--since", "1h"]).expect_ok();
    for line in [
        "config published   a (group g); 2 listeners",
        "instances removed  orders: 2 of 2, connection closed",
        "service down       orders; subscribers: ",
    ] {
        assert!(text.contains(line), "{line} in {text}");
    }
    assert!(!fetch(&server, "").to_string().contains("a-secret"));
}

#[test]
fn a_dead_service_stays_listed_until_it_recovers() {
    let mut server = Server::start();
    let since = wall_ms();
    let consumer = client(&server);
    consumer.subscribe(&service("orders"), "").unwrap();
    let provider = Application::start(&server, 1, "orders");
    expect_rows(&server, "serviceName=orders", &[REGISTERED]);
    provider.deregister();
    let down = expect_rows(&server, "kind=outage", &["service-down"]);

    // After the restart, the registry does not know the service.
    drop((provider, consumer));
    server.terminate();
    server.start_again();
    expect_rows(&server, "kind=node", &["node-started", "node-stopped", "node-started"]);
    assert_eq!(fetch(&server, "/outages")["rows"][0]["since"], down[0]["time"]);
    for list in ["nacre/services", "ns/service/list?hasUnhealthy=true"] {
        let page = get_data(&server, &format!("/nacos/v3/console/{list}"));
        assert_eq!(
            (&page["totalCount"], &page["pageItems"][0]["name"]),
            (&json!(1), &json!("orders"))
        );
    }

    let _provider = Application::start(&server, 2, "orders");
    expect_rows(&server, "kind=outage", &["service-down", "service-recovered"]);
    assert_eq!(fetch(&server, "/outages")["rows"], json!([]));

    let chart =
        fetch(&server, &format!("/availability?serviceName=orders&since={since}&buckets=500"));
    let mut levels =
        Vec::from_iter(chart["last"].as_array().unwrap().iter().filter_map(|it| it.as_u64()));
    levels.dedup();
    assert!(levels.ends_with(&[1, 0, 1]), "{levels:?}");
}

#[test]
fn a_drain_becomes_a_step_of_its_deployment() {
    let server = Server::start();
    for (name, old_ip) in [("ipv4", "127.0.0.7"), ("ipv6", "::1")] {
        let filter = format!("serviceName={name}");
        let since_start = {
            send_ok(&server, "POST", &format!("/nacos/v1/ns/instance?{filter}&ip={old_ip}&port=1"));
            let rows = expect_rows(&server, &filter, &[REGISTERED]);
            format!("{filter}&since={}", rows[0]["time"].as_u64().unwrap() + 1)
        };

        let successor = client(&server);
        successor.register(&service(name), &instance("127.0.0.8", 1, &[])).unwrap();
        send_ok(&server, "POST", &format!("/nacos/v3/client/ns/drain?ip={old_ip}&port=1"));
        let actions = format!("address={old_ip}&kind=operator");
        expect_rows(&server, &actions, &["operator-action instance.drain"]);

        let target = format!("/nacos/v1/ns/instance?{filter}&ip={old_ip}&port=1");
        request(&server, "DELETE", &target)
            .header("user-agent", "Nacos-Java-Client:v1.4.8")
            .send_ok();

        let rows = expect_rows(&server, &since_start, &["deployment"]);
        let steps =
            Vec::from_iter(rows[0]["steps"].as_array().unwrap().iter().map(|it| &it["kind"]));
        assert_eq!(steps, [REGISTERED, "instance-disabled", "instance-removed"]);
    }
}

#[test]
fn a_stop_loses_no_event() {
    let mut server = Server::start();
    publish_old_content(&server);
    send_ok(&server, "DELETE", "/nacos/v1/cs/configs?dataId=a&group=g");
    server.terminate();
    server.start_again();

    expect_rows(&server, "kind=config-published", &["config-published"]);
    expect_rows(&server, "kind=config-removed,operator", &["config-removed"]);
}

#[test]
fn missed_heartbeats_and_failed_checks_are_causes() {
    let server = Server::start();
    let metadata = json!({
        "preserved.heart.beat.interval": "500",
        "preserved.heart.beat.timeout": "1000",
        "preserved.ip.delete.timeout": "3000",
    });
    request(&server, "POST", INSTANCE).form(&[("metadata", &metadata.to_string())]).send_ok();
    let persistent = INSTANCE.replace("orders", "database&ephemeral=false");
    send_ok(&server, "POST", &persistent);

    let missed =
        [REGISTERED, "instance-unhealthy heartbeat-timeout", "instance-removed heartbeat-timeout"];
    expect_rows(&server, "serviceName=orders", &missed);
    expect_rows(&server, "serviceName=database", &[REGISTERED, "instance-unhealthy health-check"]);

    send_ok(&server, "DELETE", &persistent);
    expect_rows(
        &server,
        "serviceName=database&kind=instance-removed",
        &["instance-removed deregistered"],
    );
}

#[test]
fn a_rollout_shows_its_steps_and_no_publish() {
    let server = Server::start();
    publish_old_content(&server);
    expect_rows(&server, "kind=config", &["config-published"]);
    let application = Application::start(&server, 1, "orders");
    let rollout = Rollout::start(&server, &plan(&[("1", 600)]));
    until("the first stage", || application.has("new"));
    rollout.act(&server, "rollback");

    let steps = || summarize(&fetch(&server, "/changes?serviceName=orders&since=1")).join(", ");
    until("the rollback is recorded", || steps().contains("rollout-step rolled-back user"));
    assert!(steps().contains("stage-started") && !steps().contains("published"), "{}", steps());
    expect_rows(&server, "kind=config-published", &["config-published"]);
}

#[test]
fn a_change_without_stages_has_the_rows_and_counts_of_its_requests() {
    let server = Server::start();
    publish_old_content(&server);
    let change = Rollout::start(&server, &Value::Null).change(&server);

    let expected = ["operator-action change.create", "operator-action change.publish"];
    let rows = expect_rows(&server, "kind=operator", &expected);
    assert_eq!(rows[0]["object"], "namespace/public");
    assert_eq!(rows[0]["changeId"], change["id"]);

    let histogram = fetch(&server, "/histogram?since=1&buckets=1");
    assert_eq!(histogram["operator"], json!([2]));
}

#[test]
fn readers_see_only_what_they_may_read() {
    let node = AuthNode::start(&[]);
    let reader = node.create_user("reader", "public:*:naming/orders", "r");
    let on_call = node.create_user("night", "console/on-call", "r");
    node.admin_ok("PUT", "/v3/admin/ns/ops/switches?entry=pushEnabled&value=true");
    node.admin_ok("POST", "/v1/cs/configs?dataId=hidden&group=G&content=1&srcUser=other");
    node.admin_ok("POST", "/v1/console/namespaces?customNamespaceId=hidden&namespaceName=x");
    for name in ["hidden", "orders"] {
        let target = format!("/v1/ns/instance?serviceName={name}&ip=127.0.0.7&port=1");
        node.admin_ok("POST", &target);
        node.admin_ok("PUT", &format!("{target}&enabled=false"));
    }

    let server = &node.server;
    let own = format!("accessToken={reader}");
    let actions =
        expect_rows(server, &format!("{own}&kind=operator"), &["operator-action instance.update"]);
    assert_eq!(actions[0]["user"], "nacos");
    expect_rows(server, &format!("{own}&kind=instance-disabled"), &["instance-disabled operator"]);
    expect_rows(
        server,
        &format!("accessToken={on_call}&kind=node,operator,instance"),
        &["node-started", "operator-action switch.set", "operator-action config.publish"],
    );
    expect_rows(server, &format!("accessToken={on_call}&kind=config"), &["config-published"]);

    let by_login = format!("accessToken={}&dataId=hidden&user=nacos", node.admin_token);
    expect_rows(server, &by_login, &["operator-action config.publish"]);

    let all = fetch(server, &format!("?accessToken={}", node.admin_token)).to_string();
    assert!(all.contains(r#""permissionNamespaceId":"public""#), "{all}");
    let visible = fetch(server, &format!("?{own}")).to_string();
    for secret in ["hidden", "night"] {
        assert!(all.contains(secret) && !visible.contains(secret), "{secret} in {visible}");
    }

    let counts = fetch(server, &format!("/histogram?{own}&since=1&buckets=1"));
    assert_eq!((&counts["config"], &counts["operator"]), (&json!([0]), &json!([1])));
    for route in ["availability", "changes"] {
        let target = format!("{ROUTE}/{route}?{own}&since=1&serviceName=hidden");
        assert_eq!(send(server, "GET", &target).status, 403);
    }
}

#[test]
fn a_process_is_one_row_and_a_flapping_instance_leaves_a_gap() {
    let server = Server::start();
    let process = client(&server);
    let address = instance("127.0.0.7", 1, &[]);
    for _ in 0..70 {
        process.register(&service("flapping"), &address).unwrap();
        process.deregister(&service("flapping"), &address).unwrap();
    }
    for number in 0..50 {
        process
            .register(&service(&format!("api{number}")), &instance("127.0.0.8", 1, &[]))
            .unwrap();
    }
    process.kill();

    expect_rows(&server, "address=127.0.0.8", &[REGISTERED, CLOSED]);
    until("all services", || fetch(&server, "?address=127.0.0.8")["rows"][0]["serviceCount"] == 50);
    assert_eq!(summarize(&fetch(&server, "?kind=gap"))[0], "gap flapping");
    until_metric(&server, r#"nacre_timeline_dropped_total{cause="flapping"}"#, 20.0);
}

#[test]
fn the_node_serves_whatever_happens_to_the_files() {
    let mut server = Server::start();
    send_ok(&server, "POST", INSTANCE);
    server.terminate();

    let directory = data_dir(&server).join("timeline");
    for entry in std::fs::read_dir(&directory).unwrap().map(Result::unwrap) {
        if entry.file_name().to_string_lossy().starts_with("instances-") {
            std::fs::write(entry.path(), "damaged").unwrap();
        }
    }
    server.start_again();
    expect_rows(&server, "kind=instance-registered", &["gap damaged"]);
    expect_rows(&server, "kind=node-stopped", &["node-stopped"]);

    server.terminate();
    std::fs::remove_dir_all(&directory).unwrap();
    std::fs::write(&directory, "not a directory").unwrap();
    server.start_again();
    publish_old_content(&server);
    assert_eq!(send(&server, "GET", ROUTE).status, 503);

    std::fs::remove_file(&directory).unwrap();
    expect_rows(&server, "kind=gap", &["gap disk"]);
}

#[test]
fn nothing_is_written_near_the_disk_reserve() {
    let server = Server::start_with(&setting_args(&["nacre.store.reserve-bytes=1125899906842624"]));
    send_ok(&server, "POST", INSTANCE);

    expect_rows(&server, "", &["gap disk"]);
    until_metric(&server, r#"nacre_timeline_dropped_total{cause="disk"}"#, 1.0);
}

#[test]
fn the_command_uses_the_local_time_zone() {
    let server = Server::start();
    publish_old_content(&server);
    let time =
        expect_rows(&server, "kind=config", &["config-published"])[0]["time"].as_u64().unwrap();
    let minute = time / 60_000 + 8 * 60;
    let local = format!("{:02}:{:02}", minute / 60 % 24, minute % 60);

    let mut command = Command::new(binary());
    command.env_clear().env("TZ", "CST-8").args(["events", "--server", &server.address()]);
    let text = run(command.args(["-n", "public,other", "--kind", "config", "--since", &local]))
        .expect_ok();
    assert!(text.contains(&format!("{local}:")) && text.contains("[public] a (group g)"), "{text}");
}

#[test]
fn a_row_has_the_sentence_of_what_a_user_has_done() {
    let server = Server::start();
    send_ok(&server, "POST", "/nacos/v1/cs/configs?dataId=a&group=g&content=1");

    let rows = expect_rows(&server, "kind=config", &["config-published"]);
    let phrase = &rows[0]["sentence"]["phrase"];
    assert_eq!([&phrase["key"], &phrase["template"]], ["published", "{user} published {subject}"]);
    assert_eq!(phrase["words"]["subject"], json!({ "type": "subjects" }));
    assert_eq!(expect_rows(&server, "kind=node", &["node-started"])[0]["sentence"], Value::Null);

    let arguments = ["events", "-n", "public", "--kind", "config", "--since", "1h", "--json"];
    let printed = run_tool(&data_dir(&server), &arguments).expect_ok();
    assert_eq!(serde_json::from_str::<Value>(&printed).unwrap()["sentence"], rows[0]["sentence"]);
}

#[test]
fn bad_requests_are_explained() {
    let server = Server::start_with(&setting_args(&["nacre.timeline.enabled=false"]));
    for (target, text) in [
        ("?since=-1", "invalid since"),
        ("?since=2&until=1", "invalid period"),
        ("?kind=other", "invalid kind"),
        ("?cursor=1-2", "invalid cursor"),
        ("?pageSize=1001", "invalid page size"),
        ("/histogram?since=1&buckets=501", "invalid buckets"),
        ("", "nacre.timeline.enabled"),
    ] {
        let response = send(&server, "GET", &format!("{ROUTE}{target}"));
        assert!(response.status == 400 && response.text().contains(text), "{response:?}");
    }
    assert!(!data_dir(&server).join("timeline").exists());
}

#[test]
fn subscribers_count_although_they_crash_too() {
    let server = Server::start();
    let [early, late] = ["early", "late"].map(|name| {
        let consumer = client(&server);
        let provider = Application::start(&server, 1, name);
        consumer.subscribe(&service(name), "").unwrap();
        expect_rows(&server, &format!("serviceName={name}"), &[REGISTERED]);
        (consumer, provider)
    });
    drop(early);
    expect_rows(&server, "serviceName=early&kind=outage", &["service-down"]);

    let (consumer, provider) = late;
    drop(provider);
    consumer.wait_for_push(WAIT, |info| info.hosts.is_empty()).unwrap();
    consumer.kill();
    let rows = expect_rows(&server, "serviceName=late&kind=outage", &["service-down"]);
    assert!(rows[0]["subscribers"][0].is_string(), "{rows}");
}

#[test]
fn an_operator_can_end_an_outage() {
    let server = Server::start();
    let consumer = client(&server);
    let dismissal = format!("{ROUTE}/outage");
    for (name, route) in [("a", "/nacos/v1/ns/service"), ("b", dismissal.as_str())] {
        let filter = format!("serviceName={name}");
        consumer.subscribe(&service(name), "").unwrap();
        let provider = Application::start(&server, 1, name);
        expect_rows(&server, &filter, &[REGISTERED]);
        drop(provider);
        expect_rows(&server, &filter, &[REGISTERED, CLOSED, "service-down"]);

        send_ok(&server, "DELETE", &format!("{route}?{filter}"));
        expect_rows(
            &server,
            &format!("{filter}&kind=service-retired"),
            &["service-retired operator"],
        );
        assert_eq!(fetch(&server, "/outages")["rows"], json!([]));
    }
}

#[test]
fn no_operator_is_blamed_for_what_applications_and_deadlines_do() {
    let server = Server::start();
    let provider = client(&server);
    for ip in ["127.0.0.6", "127.0.0.7"] {
        provider.register(&service("orders"), &instance(ip, 1, &[])).unwrap();
    }
    let drain = "ip=127.0.0.7&port=1&stopping=true&force=true&deadlineSeconds=1";
    send_ok(&server, "POST", &format!("/nacos/v3/client/ns/drain?{drain}"));

    let expected = [
        REGISTERED,
        "instance-removed replaced",
        "instance-disabled drain",
        "instance-enabled drain-ended",
    ];
    expect_rows(&server, "kind=instance", &expected);
    let actions = expect_rows(&server, "kind=operator", &["operator-action instance.drain"]);
    assert_eq!(actions[0]["byApplication"], true);
}

#[test]
fn an_on_call_user_is_named_for_their_actions_and_sees_them() {
    let node = AuthNode::start(&[]);
    let sam = node.create_user("sam", "public:*:naming/*", "rw");
    node.admin_ok("POST", "/v1/auth/roles?role=sre&username=sam");
    node.admin_ok("POST", "/v1/auth/permissions?role=sre&resource=console/on-call&action=r");

    let orders = INSTANCE.trim_start_matches("/nacos");
    node.admin_ok("POST", orders);
    for (method, target) in [
        ("DELETE", orders),
        ("POST", &orders.replace("orders", "billing&ephemeral=false")),
        (
            "POST",
            "/v3/console/ns/drain?ip=127.0.0.7&maintenance=true&force=true&namespaceId=public",
        ),
    ] {
        assert_eq!(node.send(method, target, &sam).status, 200, "{target}");
    }

    let expected = [
        "operator-action instance.deregister",
        "operator-action instance.register",
        "operator-action instance.drain",
        "operator-action host.drain",
    ];
    expect_rows(&node.server, &format!("accessToken={sam}&user=sam"), &expected);
}

#[test]
fn a_restore_is_recorded_once() {
    let mut server = Server::start();
    let directory = scratch_dir("restore");
    let backup = directory.path().join("backup").display().to_string();
    run_tool(&data_dir(&server), &["backup", &backup]).expect_ok();
    server.terminate();
    run_tool(&data_dir(&server), &["restore", "--replace", &backup]).expect_ok();

    server.start_again();
    let rows = expect_rows(&server, "kind=operator", &["operator-action backup.restore"]);
    assert!(rows[0]["user"].as_str().unwrap().starts_with("uid:"));
    assert!(!data_dir(&server).join("restored").exists());
}
