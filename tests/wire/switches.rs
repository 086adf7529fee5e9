//! Tests of operator switches over HTTP, including persistence (`ops.md` 8, `naming.md` 13).

use crate::wire::support::*;
use nacre_client::instance;
use nacre_testkit::http::{send, send_ok};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

const SWITCHES: &str = "/nacos/v1/ns/operator/switches";

fn get_switches(server: &Server) -> Value {
    send_ok(server, "GET", SWITCHES).json()
}

pub fn set_switch(server: &Server, entry: &str, value: &str) {
    let response = send_ok(server, "PUT", &format!("{SWITCHES}?entry={entry}&value={value}"));
    assert_eq!(response.text(), "ok", "{entry}={value}");
}

#[test]
fn replicated_switches_survive_a_kill_but_node_local_ones_do_not() {
    let mut server = Server::start();
    assert_eq!(get_switches(&server)["checkTimes"], 3);
    set_switch(&server, "healthCheckTimes", "5");
    set_switch(&server, "tcpHealthParams", "%7B%22max%22:4000,%22min%22:600,%22factor%22:0.5%7D");
    set_switch(&server, "distro", "false&debug=true");
    let current = get_switches(&server);
    assert_eq!((&current["checkTimes"], &current["distroEnabled"]), (&json!(5), &json!(false)));
    assert_eq!(current["tcpHealthParams"], json!({"max": 4000, "min": 600, "factor": 0.5}));
    server.kill_and_restart();
    let current = get_switches(&server);
    assert_eq!((&current["checkTimes"], &current["distroEnabled"]), (&json!(5), &json!(true)));
    assert_eq!(current["tcpHealthParams"]["min"], 600);
}

#[test]
fn every_api_version_reads_and_sets_switches() {
    let server = Server::start();
    let ok = json!({"code": 0, "message": "success", "data": "ok"});
    for path in [
        "/nacos/v1/ns/ops/switches",
        "/nacos/v2/ns/operator/switches",
        "/nacos/v2/ns/ops/switches",
        "/nacos/v3/admin/ns/ops/switches",
    ] {
        let response = send_ok(&server, "PUT", &format!("{path}?entry=masters&value=a,b"));
        if !path.contains("/v1/") {
            assert_eq!(response.json(), ok, "{path}");
        }
        let switches = send_ok(&server, "GET", path).json();
        let switches = if path.contains("/v1/") { &switches } else { &switches["data"] };
        assert_eq!(switches["masters"], json!(["a", "b"]), "{path}");
        for wrong in ["entry=check", "value=true", "entry=unheard&value=1"] {
            assert_eq!(send(&server, "PUT", &format!("{path}?{wrong}")).status, 400, "{wrong}");
        }
        let small = send(&server, "PUT", &format!("{path}?entry=pushCacheMillis&value=1"));
        assert!(small.status == 400 && small.text().contains("too small(<10000)"));
    }
}

#[test]
fn heartbeat_responses_reflect_the_switches() {
    let server = Server::start();
    set_switch(&server, "clientBeatInterval", "7000");
    set_switch(&server, "lightBeatEnabled", "false");
    let query = "serviceName=beats&ip=10.0.0.1&port=80";
    let heartbeat = format!("/nacos/v1/ns/instance/beat?{query}");
    let expected = r#"{"clientBeatInterval":7000,"code":20404,"lightBeatEnabled":false}"#;
    assert_eq!(send_ok(&server, "PUT", &heartbeat).text(), expected);
    send_ok(&server, "POST", &format!("/nacos/v1/ns/instance?{query}"));
    let expected = r#"{"clientBeatInterval":7000,"code":10200,"lightBeatEnabled":false}"#;
    assert_eq!(send_ok(&server, "PUT", &heartbeat).text(), expected);
    let metadata = "%7B%22preserved.heart.beat.interval%22:%22900%22%7D";
    send_ok(&server, "POST", &format!("/nacos/v1/ns/instance?{query}&metadata={metadata}"));
    assert_eq!(send_ok(&server, "PUT", &heartbeat).json()["clientBeatInterval"], 900);
}

#[test]
fn reenabled_pushes_deliver_the_latest_state() {
    let server = Server::start();
    let service = service("switched-pushes");
    let (publisher, subscriber) = (client(&server), client(&server));
    subscriber.subscribe(&service, "").unwrap();
    set_switch(&server, "pushEnabled", "false");
    for port in 1..=3 {
        publisher.register(&service, &instance("10.0.0.1", port, &[])).unwrap();
    }
    let info = client(&server).query(&service, "", false).unwrap();
    assert_eq!(info.hosts[0].port, 3);
    set_switch(&server, "pushEnabled", "true");
    let (_, info) = subscriber.wait_for_push(WAIT, |info| !info.hosts.is_empty()).unwrap();
    assert_eq!(info.hosts[0].port, 3, "the first push has the latest state");
}

#[test]
fn overridden_status_blocks_v1_calls_until_it_is_cleared() {
    let server = Server::start();
    let list = "/nacos/v1/ns/instance/list?serviceName=a";
    let register = "/nacos/v1/ns/instance?serviceName=a&ip=10.0.0.1&port=80";
    set_switch(&server, "overriddenServerStatus", "READ_ONLY");
    assert_eq!(send(&server, "GET", list).status, 200);
    let rejected = send(&server, "POST", register);
    assert_eq!(
        (rejected.status, rejected.text()),
        (503, "server is READ_ONLYnow, please try again later!")
    );
    let metrics = send_ok(&server, "GET", "/nacos/v1/ns/operator/metrics").json();
    assert_eq!(metrics["status"], "READ_ONLY");
    assert_eq!(
        send(&server, "POST", "/nacos/v2/ns/instance?serviceName=a&ip=10.0.0.1&port=80").status,
        200
    );
    set_switch(&server, "overriddenServerStatus", "");
    assert_eq!(send(&server, "POST", register).status, 200);
    set_switch(&server, "limitedUrlMap", "/nacos/v1/ns/instance/list:429");
    assert_eq!(send(&server, "GET", list).status, 429);
    set_switch(&server, "limitedUrlMap", "");
    assert_eq!(send(&server, "GET", list).status, 200);
}

#[test]
fn health_checker_types_are_listed() {
    let server = shared_server();
    let bare = send_ok(&server, "GET", "/nacos/v1/ns/health/checkers").json();
    assert_eq!(bare["HTTP"]["expectedResponseCode"], 200);
    let wrapped = send_ok(&server, "GET", "/nacos/v3/admin/ns/health/checkers").json();
    assert_eq!(wrapped["data"], bare);
}
