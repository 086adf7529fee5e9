//! Drains, and overrides of single fields.

use super::support::{Cli, assert_contains, start};
use crate::wire::auth::AuthServer;
use crate::wire::support::{WAIT, client, client_as, service, until};
use nacre_client::{AckMode, Client, Profile, ServiceName, instance};
use nacre_testkit::http::{get_json, request, send, send_ok};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

const HOOK: &str = "/nacos/v3/client/ns/drain";
const INSTANCE: &str = "/nacos/v1/ns/instance?serviceName=orders&ip=127.0.0.1";

/// Longer than the time within which a new connection counts as a reconnect.
const PROCESS_START: Duration = Duration::from_millis(1_500);

fn register(client: Client, port: u16) -> Client {
    client.register(&service("orders"), &instance("127.0.0.1", port, &[])).unwrap();
    client
}

fn listed_ports(server: &Server) -> Vec<u64> {
    let list = get_json(server, "/nacos/v1/ns/instance/list?serviceName=orders");
    let hosts = list["hosts"].as_array().into_iter().flatten();
    let mut ports: Vec<_> = hosts.filter_map(|host| host["port"].as_u64()).collect();
    ports.sort_unstable();
    ports
}

fn drain_count(cli: &Cli) -> usize {
    cli.json("drain --list")["instances"].as_array().unwrap().len()
}

#[test]
fn application_can_disable_itself_after_an_operator_has_enabled_it() {
    let (server, cli) = start();
    let register = |port, enabled| {
        send_ok(&server, "POST", &format!("{INSTANCE}&port={port}&enabled={enabled}"))
    };
    register(1, true);
    register(2, true);
    register(3, false);
    send_ok(&server, "PATCH", &format!("{INSTANCE}&port=2&weight=5"));

    cli.ok("instance disable orders 127.0.0.1:1 127.0.0.1:2 --force");
    cli.ok("instance enable orders 127.0.0.1:1 127.0.0.1:2 127.0.0.1:3");
    assert_eq!(listed_ports(&server), [1, 2, 3]);
    register(1, false);
    register(2, false);
    assert_eq!(listed_ports(&server), [3]);

    let weight = || get_json(&server, &format!("{INSTANCE}&port=2"))["weight"].as_f64();
    cli.ok("instance reset orders 127.0.0.1:2 127.0.0.1:3 --fields enabled");
    assert_eq!((listed_ports(&server), weight()), (vec![], Some(5.0)));
    cli.ok("instance reset orders 127.0.0.1:2");
    assert_eq!(weight(), Some(1.0));
}

#[test]
fn drain_ends_with_a_restart_but_not_with_a_reconnect() {
    let (server, cli) = start();
    let [stopped, killed, moved, maintained] = [1, 2, 3, 4].map(|it| register(client(&server), it));
    cli.ok("drain 127.0.0.1:4 --maintenance");
    cli.ok("drain 127.0.0.1");
    cli.fails(2, "instance enable orders 127.0.0.1:1", "is drained");
    assert_contains(&cli.exits(1, "explain service orders").stdout, "until undrain");

    let reconnected = client(&server);
    stopped.deregister(&service("orders"), &instance("127.0.0.1", 1, &[])).unwrap();
    [killed, moved, maintained].into_iter().for_each(Client::kill);
    until("all have left", || {
        cli.exits(1, "explain service orders --json").stdout.contains("\"instances\":[]")
    });
    sleep(PROCESS_START);

    let _moved = register(reconnected, 3);
    let _restarted = [4, 2, 1].map(|port| register(client(&server), port));
    until("the restarted ones are back", || listed_ports(&server) == [1, 2]);
    assert_eq!(drain_count(&cli), 2);

    send_ok(&server, "DELETE", &format!("{HOOK}?ip=127.0.0.1"));
    assert_eq!(listed_ports(&server), [1, 2, 3]);
    cli.ok("undrain 127.0.0.1");
    assert_eq!(listed_ports(&server), [1, 2, 3, 4]);
}

#[test]
fn drain_survives_a_restart_of_the_server_but_not_of_an_http_sdk() {
    let (mut server, cli) = start();
    let target = format!("{INSTANCE}&port=1");
    send_ok(&server, "POST", &target);
    cli.ok("drain 127.0.0.1");

    server.kill_and_restart();
    send_ok(&server, "POST", &target);
    assert_eq!((listed_ports(&server), drain_count(&cli)), (vec![], 1));

    request(&server, "POST", &target).header("client-version", "1.4.8").send_ok();
    assert_eq!((listed_ports(&server), drain_count(&cli)), (vec![1], 0));
}

#[test]
fn wait_needs_the_subscribers_of_links_and_every_node() {
    let mut nodes = Nodes::start(3);
    let cli = Cli::new(&nodes.nodes[0].address());
    let _providers = [1, 2].map(|port| register(nodes.client(0), port));
    cli.ok("namespace create dev");
    cli.ok("sharing export e --service * --to dev");
    cli.ok("sharing link l --service * --from public -n dev");
    let subscriber = nodes.client(1);
    subscriber.set_ack_mode(AckMode::Manual);
    subscriber
        .subscribe(&ServiceName { namespace: "dev".into(), ..service("orders") }, "")
        .unwrap();

    let timed_out = cli.exits(6, "drain 127.0.0.1:1 --wait --wait-timeout 2").stdout;
    assert_contains(&timed_out, "acknowledged by 0 of 1");
    assert_eq!(send(&nodes.nodes[0], "POST", &format!("{HOOK}?port=1&waitSeconds=0")).status, 504);
    subscriber.set_ack_mode(AckMode::Auto);
    assert_contains(&cli.ok("drain 127.0.0.1:1 --wait"), "acknowledged by 1 of 1");
    cli.fails(5, "drain 127.0.0.1:2 --dry-run", "--force");
    cli.fails(1, "drain 127.0.0.2 --wait", "no instance");

    nodes.nodes[2].kill();
    until("a write is committed", || nodes.publish(0, "a", "1"));
    let timed_out = cli.exits(6, "drain 127.0.0.1:1 --wait --wait-timeout 1").stdout;
    assert_contains(&timed_out, "did not respond");
}

#[test]
fn concurrent_drains_leave_one_instance() {
    let (server, cli) = start();
    let providers = [1, 2, 3].map(|port| register(client(&server), port));
    providers[0].subscribe(&service("orders"), "").unwrap();

    for _ in 0..10 {
        let (address, hook) = (server.http_port(), |port| format!("{HOOK}?port={port}"));
        let mut statuses = std::thread::scope(|scope| {
            let drain = |port| scope.spawn(move || send(address, "POST", &hook(port)).status);
            [1, 2, 3].map(drain).map(|thread| thread.join().unwrap())
        });
        statuses.sort_unstable();
        assert_eq!((statuses, listed_ports(&server).len()), ([200, 200, 409], 1));
        cli.ok("undrain 127.0.0.1");
    }
    cli.ok("drain 127.0.0.1 --force");
    assert_eq!(drain_count(&cli), 3);
}

#[test]
fn hook_refuses_an_ambiguous_address_and_too_many_instances() {
    let (server, cli) = start();
    let provider = register(client(&server), 1);
    let status = |query| send(&server, "POST", &format!("{HOOK}?{query}")).status;
    assert_eq!(
        ["ip=", "port=", "maintenance=true", "waitSeconds=601", "dryrun=true"].map(status),
        [400; 5]
    );
    let forwarded = request(&server, "POST", HOOK).header("x-forwarded-for", "127.0.0.9");
    assert_eq!(forwarded.send().status, 400);

    let _other =
        client_as(&server, Profile { client_ip: "127.0.0.9".into(), ..Profile::default() });
    assert_contains(send(&server, "POST", HOOK).text(), "proxy");

    let many: Vec<_> = (1..=2_000).map(|port| instance("127.0.0.1", port, &[])).collect();
    provider.batch_register(&service("many"), &many).unwrap();
    cli.fails(2, "drain 127.0.0.1", "over 2000 instances");
    assert_eq!(drain_count(&cli), 0);
}

#[test]
fn caller_drains_only_what_it_may_write_and_sees_only_what_it_may_read() {
    let auth = AuthServer::start_with(&["-D", "nacre.log=nacre::audit=info"]);
    let reader = auth.create_user("reader", "dev:*:*", "r");
    let writer = auth.create_user("writer", "dev:*:*", "rw");
    for namespace in ["dev", "prod"] {
        let form = format!("namespaceId={namespace}&serviceName=s&ip=127.0.0.1&port=1");
        auth.admin_ok("POST", "/nacos/v3/admin/ns/instance", &form);
    }
    let path = "/nacos/v3/console/ns/drain?ip=127.0.0.1";

    assert_eq!(auth.send("POST", HOOK, "", &reader).status, 403);
    let own = auth.send("POST", HOOK, "username=writer&password=writer-pw", "");
    auth.admin_ok("POST", path, "");
    let listed = auth.send("GET", path, "", &reader);
    assert_eq!(auth.send("DELETE", path, "", &reader).status, 403);

    for response in [own, listed, auth.send("DELETE", path, "", &writer)] {
        assert_eq!(response.data()["instances"][0]["namespaceId"], "dev");
        assert!(!response.text().contains("prod"), "{}", response.text());
    }
    assert_contains(auth.send("GET", path, "", &auth.admin_token).text(), "prod");
    until("it is audited", || auth.server.log().contains("instance.undrain"));
}

#[test]
fn stop_hook_ends_at_the_next_registration_even_before_the_old_instance_has_left() {
    let (server, cli) = start();
    let _old = register(client(&server), 1);
    let register_over_http = || {
        send_ok(&server, "POST", &format!("{INSTANCE}&port=2"));
        send_ok(
            &server,
            "POST",
            &format!("{}&port=3&ephemeral=false", INSTANCE.replace("orders", "db")),
        );
    };
    register_over_http();
    send_ok(&server, "POST", &format!("{HOOK}?stopping=true"));
    assert_eq!(drain_count(&cli), 3);

    register_over_http();
    until("only the connection's drain is left", || drain_count(&cli) == 1);
    let _new = register(client(&server), 1);
    until("all drains have ended", || drain_count(&cli) == 0);
}

#[test]
fn deadline_ends_a_drain_whose_restart_the_server_has_missed() {
    let (mut server, cli) = start();
    let old = register(client(&server), 1);
    let duration = |flags: &str| {
        let report = cli.json(&format!("drain 127.0.0.1 --stopping{flags}"));
        let time = |name: &str| report["instances"][0]["drain"][name].as_u64().unwrap();
        time("deadlineTime") - time("sinceTime")
    };
    assert_eq!((duration(""), listed_ports(&server)), (90_000, vec![]));
    assert_eq!(duration(" --deadline 5"), 5_000);

    server.send_sigterm();
    until("it is redirected", || !old.drain_pushes().is_empty() || old.is_closed());
    old.kill();
    server.wait_exit(WAIT).unwrap();
    server.start_again();

    let _new = register(client(&server), 1);
    until("the new process is listed", || listed_ports(&server) == [1]);
    assert_eq!(drain_count(&cli), 0);

    for query in ["=5", "=0&stopping=true", "=3601&stopping=true"] {
        assert_eq!(send(&server, "POST", &format!("{HOOK}?deadlineSeconds{query}")).status, 400);
    }
}

#[test]
fn maintenance_covers_later_instances_until_they_are_undrained() {
    let (mut server, cli) = start();
    cli.fails(1, "drain 127.0.0.1 --maintenance", "--force");
    cli.fails(1, "drain 127.0.0.0/24 --maintenance --force", "no instance");
    cli.ok("drain 127.0.0.1 --maintenance --force --wait");
    server.kill_and_restart();

    let _providers = [1, 2].map(|port| register(client(&server), port));
    send_ok(&server, "POST", &format!("{HOOK}?stopping=true"));
    send_ok(&server, "DELETE", &format!("{HOOK}?ip=127.0.0.1"));
    assert_eq!((listed_ports(&server), drain_count(&cli)), (vec![], 2));
    cli.fails(2, "instance enable orders 127.0.0.1:1", "is drained");
    assert_contains(&cli.exits(1, "explain service orders").stdout, "until undrain");

    let output = cli.exits(0, "undrain 127.0.0.1:1");
    assert_contains(&output.stdout, "undrained 1 instance");
    assert_contains(&output.stderr, "stays in maintenance");
    let _later = register(client(&server), 3);
    assert_eq!(listed_ports(&server), [1]);
    assert_contains(&cli.ok("drain --list"), "partly undrained");

    cli.ok("undrain 127.0.0.1");
    assert_eq!(listed_ports(&server), [1, 2, 3]);
    assert!(cli.json("drain --list")["hosts"].is_null());
}

#[test]
fn maintenance_and_its_end_stay_within_the_permissions_of_the_caller() {
    let auth = AuthServer::start_with(&[]);
    let team = auth.create_user("team", "dev:*:*", "rw");
    let app = auth.create_user("app", "prod:*:naming/a", "rw");
    let register = |namespace: &str, service: &str, port: u16| {
        let form = format!("namespaceId={namespace}&serviceName={service}&port={port}");
        let form = format!("{form}&ip=127.0.0.1&ephemeral=false");
        auth.admin_ok("POST", "/nacos/v3/admin/ns/instance", &form);
    };
    let path = "/nacos/v3/console/ns/drain?ip=127.0.0.1";
    let maintain = |token: &str| auth.send("POST", path, "maintenance=true", token).data();
    let drained_ports = || {
        let list = auth.send("GET", path, "", &auth.admin_token).data();
        let instances = list["instances"].as_array().unwrap().iter();
        Vec::from_iter(instances.filter_map(|it| it["port"].as_u64()))
    };

    register("dev", "a", 1);
    register("prod", "a", 2);
    assert_eq!(maintain(&team)["hosts"][0]["namespaceId"], "dev");
    assert_eq!(maintain(&app)["restriction"], "permission");
    register("dev", "b", 3);
    register("prod", "b", 4);
    assert_eq!(drained_ports(), [1, 2, 3]);
    assert!(!auth.send("GET", path, "", &app).text().contains("dev"));

    maintain(&auth.admin_token);
    register("prod", "c", 5);
    auth.send("DELETE", path, "", &app).data();
    assert_eq!(drained_ports(), [1, 3, 4, 5]);
    auth.send("DELETE", path, "", &team).data();
    assert_eq!(drained_ports(), [4, 5]);

    let empty = "/nacos/v3/console/ns/drain?ip=127.0.0.2";
    auth.admin_ok("POST", empty, "maintenance=true&force=true");
    assert_eq!(auth.send("DELETE", empty, "", &app).data()["restriction"], "permission");
    let ended = auth.send("DELETE", &format!("{empty}&namespaceId=dev"), "", &team).data();
    assert_eq!(ended["hosts"][0]["namespaceId"], "dev");
}

#[test]
fn stopped_node_is_named_but_does_not_fail_the_wait() {
    let mut nodes = Nodes::start(3);
    let cli = Cli::new(&nodes.nodes[0].address());
    let _provider = register(nodes.client(0), 1);

    nodes.nodes[2].terminate();
    until("a write is committed", || nodes.publish(0, "a", "1"));
    let output = cli.ok("drain 127.0.0.1 --stopping --force --wait");
    assert_contains(&output, &format!("unconfirmed: node {}", nodes.nodes[2].address()));
}

#[test]
fn wait_is_not_confirmed_by_subscribers_that_have_just_vanished() {
    let (server, cli) = start();
    let _provider = register(client(&server), 1);
    let subscribe = || {
        let subscriber = client(&server);
        subscriber.subscribe(&service("orders"), "").unwrap();
        subscriber
    };

    subscribe().kill();
    until("the subscriber is missed", || {
        let response = send(&server, "POST", &format!("{HOOK}?force=true&waitSeconds=0"));
        response.status == 504 && response.text().contains("subscribers may be reconnecting")
    });

    let _returned = subscribe();
    assert_contains(&cli.ok("drain 127.0.0.1 --wait"), "acknowledged by 1 of 1");
}

#[test]
fn hook_of_the_guide_takes_only_its_ports_and_prints_the_explanation() {
    let guide = include_str!("../../docs/guides/deployments.md");
    let script = guide.split("```").find_map(|block| block.strip_prefix("sh\n#!/bin/sh")).unwrap();
    let (server, _) = start();
    let _providers = [1, 2, 3].map(|port| register(client(&server), port));
    let run = |ports: &str| {
        let url = format!("http://{}", server.address());
        let variables = [("NACRE_URL", &*url), ("APP_IP", "127.0.0.1"), ("APP_PORT", ports)];
        let output = Command::new("sh").args(["-c", script]).envs(variables).output().unwrap();
        (
            output.status.success(),
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        )
    };

    for (ports, succeeds, text, listed) in [
        ("", false, "APP_PORT", &[1, 2, 3][..]),
        (" ", false, "APP_PORT", &[1, 2, 3]),
        ("9", false, "is registered at 127.0.0.1:9", &[1, 2, 3]),
        ("1 2", true, "orders", &[3]),
        ("all", true, "orders", &[]),
    ] {
        let (has_succeeded, output) = run(ports);
        assert_contains(&output, text);
        assert_eq!((has_succeeded, &listed_ports(&server)[..]), (succeeds, listed));
    }
}

#[test]
#[ignore = "slow: tests/run --all"]
fn running_instance_with_a_lingering_drain_is_a_problem() {
    let (server, cli) = start();
    let keep_running = || {
        for port in [1, 2] {
            send_ok(&server, "POST", &format!("{INSTANCE}&port={port}"));
        }
    };
    keep_running();
    cli.ok("drain 127.0.0.1:2 --maintenance");
    cli.ok("drain 127.0.0.1:1");
    cli.ok("problems");

    for _ in 0..61 {
        sleep(Duration::from_secs(2));
        keep_running();
    }
    let output = cli.exits(1, "problems").stdout;
    assert_contains(&output, "drained: instance 127.0.0.1:1");
    assert!(!output.contains("127.0.0.1:2"), "{output}");
}

#[test]
fn wait_names_the_subscribers_that_leave_without_acknowledging() {
    let server = Server::start_with(&["-D", "nacre.connection.idle-ms=1000"]);
    let _providers = [1, 2].map(|port| register(client(&server), port));
    let [_healthy, exiting, hung] = ["127.0.1.1", "127.0.1.2", "127.0.1.3"].map(|ip| {
        let consumer =
            client_as(&server, Profile { client_ip: ip.into(), ..Profile::for_module("naming") });
        consumer.subscribe(&service("orders"), "").unwrap();
        consumer
    });
    exiting.set_ack_mode(AckMode::Manual);
    hung.set_ack_mode(AckMode::Manual);

    let target = format!("{HOOK}?ip=127.0.0.1&port=1&waitSeconds=20");
    let drain = request(&server, "POST", &target);
    let response = std::thread::scope(|scope| {
        let wait = scope.spawn(|| drain.send());
        hung.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
        hung.set_responds_to_detection(false);
        hung.wait_closed(WAIT).unwrap();
        exiting.kill();
        wait.join().unwrap()
    });

    let delivery = &response.json()["data"]["delivery"];
    let counts = [&delivery["acknowledged"], &delivery["subscriptions"]].map(|it| it.as_u64());
    assert_eq!((response.status, counts), (504, [Some(1), Some(3)]), "{delivery}");
    for (index, ip) in ["127.0.1.2", "127.0.1.3"].into_iter().enumerate() {
        assert_contains(delivery["unconfirmed"][index]["name"].as_str().unwrap(), ip);
        assert_eq!(delivery["unconfirmed"][index]["disconnected"], true);
    }
}
