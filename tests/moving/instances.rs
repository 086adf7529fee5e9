//! Bridged instances: overrides, restarts, long metadata, implicit namespaces, persistence.

use crate::moving::process::{Bridge, Proxy};
use crate::moving::support::{
    WAIT, delete, get, get_data, import, post, put, request, run_command, until,
};
use nacre_testkit::server::Server;
use serde_json::{Value, json};
use std::process::Command;

pub const INSTANCE_PATH: &str = "/v1/ns/instance";

const HEARTBEAT_PATH: &str = "/v1/ns/instance/beat";

/// Long timeouts, so that an instance outlasts the test without heartbeats.
pub const LONG_TTL: (&str, &str) = (
    "metadata",
    r#"{"preserved.heart.beat.timeout":"900000","preserved.ip.delete.timeout":"900000"}"#,
);

pub fn instance_params<'a>(port: &'a str, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    [&[("serviceName", "s"), ("ip", "127.0.0.1"), ("port", port)], more].concat()
}

/// Returns the instance with this port, even if it is disabled; null if there is none.
fn instance(server: &Server, port: u64) -> Value {
    let all = get_data(server, "/v3/admin/ns/instance/list", &[("serviceName", "s")]);
    all.as_array().into_iter().flatten().find(|it| it["port"] == port).cloned().unwrap_or_default()
}

fn is_mirror(listed: &Value) -> bool {
    ["nacre.bridge", "nacos.bridge"].iter().any(|mark| listed["metadata"][mark].is_string())
}

/// `[is a mirror, enabled, weight]` of the instance with this port.
pub fn state(server: &Server, port: u64) -> Value {
    let current = instance(server, port);
    json!([is_mirror(&current), current["enabled"], current["weight"]])
}

fn persistent_params<'a>(port: &'a str, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    instance_params(port, &[&[("ephemeral", "false")], more].concat())
}

fn create_service_without_health_check(server: &Server) {
    post(server, "/v1/ns/service", &[("serviceName", "s"), ("ephemeral", "false")]);
    let cluster = [("serviceName", "s"), ("clusterName", "DEFAULT"), ("checkPort", "80")];
    let check = [("useInstancePort4Check", "true"), ("healthChecker", r#"{"type":"NONE"}"#)];
    put(server, "/v1/ns/cluster", &[&cluster[..], &check].concat());
}

fn wait_for_sync(bridge: &Bridge, copies: usize) {
    until("all is in sync", || {
        let is_written = bridge.log().matches(": create on the new server\n").count() >= copies;
        let status = bridge.status();
        is_written && status["configs_differ"] == 0 && status["without_baseline"] == 0
    });
}

#[test]
fn only_operator_overrides_survive_a_client_move() {
    let (old, new) = (Server::start(), Server::start());
    post(&old, INSTANCE_PATH, &instance_params("1", &[LONG_TTL]));
    put(&old, INSTANCE_PATH, &instance_params("1", &[("enabled", "false"), ("weight", "5")]));
    // Two clients register as disabled (draining). An operator overrides one's weight.
    for port in ["2", "3"] {
        post(
            &old,
            INSTANCE_PATH,
            &instance_params(port, &[LONG_TTL, ("enabled", "false"), ("weight", "2")]),
        );
    }
    request(&old, "PATCH", INSTANCE_PATH)
        .query(&instance_params("3", &[("weight", "5")]))
        .send_ok();
    let bridge = Bridge::start(&old.address(), &new);
    until("the mirrors are offline", || (1..=3).all(|it| instance(&new, it)["enabled"] == false));
    until("the bridge is done", || bridge.status()["instances_differ"] == 0);
    for port in ["1", "2", "3"] {
        post(&new, INSTANCE_PATH, &instance_params(port, &[LONG_TTL]));
    }
    let expected = json!([[false, false, 5.0], [false, true, 1.0], [false, true, 5.0]]);
    assert_eq!(json!([1, 2, 3].map(|port| state(&new, port))), expected);
}

fn has_hold(server: &Server, port: u64) -> bool {
    instance(server, port)["metadata"]["nacre.bridge.hold"].is_string()
}

/// Starts a bridge from a Nacos 2.x with two disabled instances: port 1 was disabled by an
/// operator, and port 2 by its own client, which is draining.
fn start_bridge_with_disabled_clients(old: &Server, new: &Server) -> Bridge {
    post(old, INSTANCE_PATH, &instance_params("1", &[LONG_TTL]));
    put(old, INSTANCE_PATH, &instance_params("1", &[("enabled", "false"), ("weight", "5")]));
    post(old, INSTANCE_PATH, &instance_params("2", &[LONG_TTL, ("enabled", "false")]));
    let bridge = Bridge::start(&Proxy::imitating_nacos_2_x(old).address(), new);
    until("both are held", || bridge.status()["held_count"] == 2);
    bridge
}

/// Moves the two disabled clients to the new server, where they register as enabled.
fn move_disabled_clients(old: &Server, new: &Server) {
    for port in [1, 2] {
        delete(old, INSTANCE_PATH, &instance_params(&port.to_string(), &[]));
        post(new, INSTANCE_PATH, &instance_params(&port.to_string(), &[LONG_TTL]));
        assert_eq!(state(new, port), json!([false, false, 1.0]));
    }
}

/// Waits until instance 1 has the operator's override and instance 2 is enabled on both servers.
fn wait_for_resolved_holds(old: &Server, new: &Server) {
    until("the holds are resolved", || {
        assert!([old, new].iter().all(|it| instance(it, 1)["enabled"] != true), "1 is served");
        let states = json!([state(new, 1), state(new, 2), state(old, 2)]);
        states == json!([[false, false, 5.0], [false, true, 1.0], [true, true, 1.0]])
    });
    assert!(!has_hold(new, 1) && !has_hold(new, 2));
    post(new, INSTANCE_PATH, &instance_params("2", &[LONG_TTL, ("enabled", "false")]));
    until("it drains again", || state(old, 2) == json!([true, false, 1.0]));
}

#[test]
fn moved_client_stays_disabled_only_if_an_operator_disabled_it() {
    let (old, new) = (Server::start(), Server::start());
    let _bridge = start_bridge_with_disabled_clients(&old, &new);
    move_disabled_clients(&old, &new);
    wait_for_resolved_holds(&old, &new);
}

#[test]
fn bridge_keeps_instances_disabled_across_bridge_and_server_restarts() {
    let (old, mut new) = (Server::start(), Server::start());
    let mut bridge = start_bridge_with_disabled_clients(&old, &new);
    bridge.kill();
    new.kill_and_restart();
    move_disabled_clients(&old, &new);
    bridge.start_again();
    wait_for_resolved_holds(&old, &new);
}

#[test]
fn bridge_keeps_instance_disabled_and_reports_it_if_override_may_have_expired() {
    let (old, new) = (Server::start(), Server::start());
    let mut bridge = start_bridge_with_disabled_clients(&old, &new);
    bridge.kill();
    move_disabled_clients(&old, &new);
    // This state file simulates a bridge that was stopped long ago.
    std::fs::write(bridge.state_dir().join("holds.json"), include_str!("recorded/holds.json"))
        .unwrap();
    bridge.start_again();
    until("the override is found", || state(&new, 1) == json!([false, false, 5.0]));
    until("the other is reported", || bridge.status()["unsynced_count"] == 1);
    assert!(bridge.log().contains("an operator may have disabled it on the old server"));
    assert_eq!([&old, &new].map(|it| instance(it, 2)["enabled"].take()), [false, false]);
    // A console sends back all metadata, including the bridge's keep-disabled marker.
    let metadata = instance(&new, 2)["metadata"].to_string();
    put(
        &new,
        INSTANCE_PATH,
        &instance_params("2", &[("enabled", "true"), ("metadata", &metadata)]),
    );
    assert_eq!(state(&new, 2), json!([false, true, 1.0]));
    until("the hold is gone", || !has_hold(&new, 2) && state(&old, 2) == json!([true, true, 1.0]));
}

#[test]
fn instance_stays_disabled_after_mirror_removal_only_while_client_is_on_nacos() {
    let expiry = "nacos.naming.clean.expired-metadata.expired-time=0";
    let interval = "nacos.naming.clean.expired-metadata.interval=100";
    let (old, new) = (Server::start(), Server::start_with(&["-D", expiry, "-D", interval]));
    let mut bridge = start_bridge_with_disabled_clients(&old, &new);
    delete(&old, INSTANCE_PATH, &instance_params("2", &[]));
    until("the second mirror is removed", || instance(&new, 2).is_null());
    bridge.kill();
    post(&new, INSTANCE_PATH, &instance_params("3", &[LONG_TTL]));
    delete(&new, INSTANCE_PATH, &instance_params("1", &[]));
    // When this unused override disappears, the metadata cleanup has run.
    put(&new, INSTANCE_PATH, &instance_params("4", &[]));
    until("only one override is left", || {
        let provenance =
            get_data(&new, "/v3/admin/ns/instance/provenance", &[("serviceName", "s")]);
        provenance["overrides"].as_array().is_some_and(|it| it.len() == 1)
    });
    post(&new, INSTANCE_PATH, &instance_params("1", &[LONG_TTL]));
    assert_eq!(state(&new, 1), json!([false, false, 1.0]));
}

#[test]
fn bridge_reenables_an_instance_on_nacre_once_it_is_enabled_on_nacos() {
    let (old, new) = (Server::start(), Server::start());
    let bridge = start_bridge_with_disabled_clients(&old, &new);
    put(&old, INSTANCE_PATH, &instance_params("1", &[("enabled", "true")]));
    post(&old, INSTANCE_PATH, &instance_params("2", &[LONG_TTL]));
    until("both are served", || (1..=2).all(|it| state(&new, it) == json!([true, true, 1.0])));
    until("no hold is listed", || bridge.status()["held_count"] == 0);
}

#[test]
fn stale_override_on_nacos_does_not_undo_an_operators_edit_on_nacre() {
    let (old, new) = (Server::start(), Server::start());
    for (server, enabled) in [(&old, "false"), (&new, "true")] {
        post(server, INSTANCE_PATH, &instance_params("1", &[LONG_TTL]));
        put(server, INSTANCE_PATH, &instance_params("1", &[("enabled", enabled), ("weight", "1")]));
    }
    delete(&old, INSTANCE_PATH, &instance_params("1", &[]));
    let bridge = Bridge::start(&Proxy::imitating_nacos_2_x(&old).address(), &new);
    until("it is reported", || bridge.status()["unsynced_count"] == 1);
    assert_eq!(state(&new, 1), json!([false, true, 1.0]));
    put(&new, INSTANCE_PATH, &instance_params("1", &[("enabled", "true"), ("weight", "2")]));
    until("a later edit is copied", || state(&old, 1) == json!([true, true, 2.0]));
}

/// Moves a client from the new to the old server while the bridge's `request` is in flight.
/// `trigger` makes the bridge send that request.
fn check_move_during(proxy: fn(&Server) -> Proxy, request: &'static str, trigger: fn(&Server)) {
    let (old, new) = (Server::start(), Server::start());
    post(&new, INSTANCE_PATH, &instance_params("1", &[LONG_TTL]));
    let proxy = proxy(&old);
    let _bridge = Bridge::start(&proxy.address(), &new);
    until("there is a mirror", || is_mirror(&instance(&old, 1)));
    let held = proxy.hold_request(request);
    trigger(&new);
    let handle = held.recv_timeout(WAIT).expect("the bridge's request");
    assert_eq!(state(&old, 1), json!([true, true, 1.0]), "an earlier request changed the mirror");
    delete(&new, INSTANCE_PATH, &instance_params("1", &[]));
    post(&old, INSTANCE_PATH, &instance_params("1", &[LONG_TTL, ("weight", "7")]));
    drop(handle);
    until("it is mirrored the other way", || state(&new, 1) == json!([true, true, 7.0]));
    assert_eq!(state(&old, 1), json!([false, true, 7.0]));
}

#[test]
fn bridge_removing_a_mirror_does_not_delete_a_new_registration() {
    check_move_during(Proxy::new, "DELETE /nacos/v3/client/ns/instance", |new| {
        delete(new, INSTANCE_PATH, &instance_params("1", &[]));
    });
}

#[test]
fn bridge_updating_a_mirror_does_not_overwrite_a_new_registration() {
    // The mirrored instance is new, so this POST is sent before the bridge's first heartbeat.
    check_move_during(Proxy::new, "POST /nacos/v3/client/ns/instance", |new| {
        post(new, INSTANCE_PATH, &instance_params("1", &[LONG_TTL, ("enabled", "false")]));
    });
}

#[test]
fn bridge_creating_a_mirror_on_nacos_does_not_overwrite_a_new_registration() {
    let (old, new) = (Server::start(), Server::start());
    post(&new, INSTANCE_PATH, &instance_params("1", &[LONG_TTL]));
    let proxy = Proxy::imitating_nacos_2_x(&old);
    // The bridge creates the mirror by heartbeat, as registering would replace a client's instance.
    let held = proxy.hold_request("PUT /nacos/v1/ns/instance/beat");
    let _bridge = Bridge::spawn(&proxy.address(), &new, &[]);
    let handle = held.recv_timeout(WAIT).expect("the bridge's request");
    assert!(instance(&old, 1).is_null(), "the mirror was created by another request");
    delete(&new, INSTANCE_PATH, &instance_params("1", &[]));
    post(&old, INSTANCE_PATH, &instance_params("1", &[LONG_TTL, ("weight", "7")]));
    drop(handle);
    until("it is mirrored the other way", || state(&new, 1) == json!([true, true, 7.0]));
    assert_eq!(state(&old, 1), json!([false, true, 7.0]));
}

#[test]
fn bridge_updating_a_mirror_on_nacos_does_not_overwrite_an_unlisted_client() {
    check_move_during(Proxy::imitating_nacos_2_x, "PUT /nacos/v1/ns/instance/beat", |new| {
        post(new, INSTANCE_PATH, &instance_params("1", &[LONG_TTL, ("enabled", "false")]));
    });
}

#[test]
fn bridge_lets_a_mirrored_instance_expire_if_a_client_may_be_renewing_it() {
    let (old, new) = (Server::start(), Server::start());
    for port in ["1", "2"] {
        post(&new, INSTANCE_PATH, &instance_params(port, &[LONG_TTL]));
    }
    let proxy = Proxy::imitating_nacos_2_x(&old);
    let mut bridge = Bridge::start(&proxy.address(), &new);
    until("there are mirrors", || is_mirror(&instance(&old, 1)) && is_mirror(&instance(&old, 2)));
    for port in ["1", "2"] {
        delete(&new, INSTANCE_PATH, &instance_params(port, &[]));
    }
    // Client 1 has stopped. Client 2 has moved to the old server, where its heartbeats renew the
    // bridge's mirrored instance.
    let wait = |what, is_done: &dyn Fn() -> bool| {
        until(what, || {
            put(&old, HEARTBEAT_PATH, &instance_params("2", &[]));
            assert!(instance(&old, 2).is_object(), "a live client was removed");
            is_done()
        })
    };
    let waited = wait("the first mirror expires", &|| instance(&old, 1).is_null());
    assert!(waited.as_secs() < 30, "{waited:?}");
    wait("the client is mirrored the other way", &|| is_mirror(&instance(&new, 2)));
    wait("it is reported", &|| bridge.log().contains("its client has a mirror's values"));
    bridge.kill();
    bridge.start_again();
    assert_eq!(bridge.status()["unsynced_count"], 1, "a restarted bridge recognises the client");
}

#[test]
fn disabled_instance_stays_disabled_when_recreated_by_heartbeat_after_a_move() {
    let (old, new) = (Server::start(), Server::start());
    let offline = [LONG_TTL, ("enabled", "false"), ("weight", "5")];
    // An operator takes the first client offline. The others drain.
    post(&old, INSTANCE_PATH, &instance_params("1", &[LONG_TTL]));
    put(&old, INSTANCE_PATH, &instance_params("1", &offline[1..]));
    for port in ["2", "3"] {
        post(&old, INSTANCE_PATH, &instance_params(port, &offline));
    }
    let mut metadata = instance(&old, 2)["metadata"].take();
    metadata["nacre.bridge.hold"] = "disabled-on-nacos".into();
    let _bridge = Bridge::start(&Proxy::imitating_nacos_2_x(&old).address(), &new);
    until("there are held mirrors", || (1..=3).all(|it| has_hold(&new, it)));
    let beat = json!({"serviceName": "s", "ip": "127.0.0.1", "port": 3, "weight": 7}).to_string();
    for (port, more) in [(1, &[][..]), (2, &[]), (3, &[("beat", beat.as_str())])] {
        let text = port.to_string();
        put(&new, HEARTBEAT_PATH, &instance_params(&text, more));
        assert_eq!(state(&new, port), json!([false, false, 5.0]));
        assert_eq!(instance(&new, port)["metadata"], metadata);
        delete(&old, INSTANCE_PATH, &instance_params(&text, &[]));
    }
    until("they are mirrored the other way, and the override follows", || {
        let provenance =
            get_data(&new, "/v3/admin/ns/instance/provenance", &[("serviceName", "s")]);
        provenance["overrides"][0]["enabled"] == false
            && (1..=3).all(|it| state(&old, it) == json!([true, false, 5.0]))
    });
    for port in ["1", "2"] {
        post(&new, INSTANCE_PATH, &instance_params(port, &[LONG_TTL]));
    }
    assert_eq!(state(&new, 1), json!([false, false, 5.0]));
    assert_eq!(state(&new, 2), json!([false, true, 1.0]));
    for port in ["1", "3"] {
        put(&new, INSTANCE_PATH, &instance_params(port, &[("enabled", "true"), ("weight", "1")]));
    }
    until("all are served", || (1..=3).all(|it| state(&old, it) == json!([true, true, 1.0])));
}

#[test]
fn bridge_replaces_a_moved_clients_stale_instance_with_a_mirrored_copy() {
    let (old, new) = (Server::start(), Server::start());
    for (port, left, current) in [("1", &old, &new), ("2", &new, &old)] {
        post(left, INSTANCE_PATH, &instance_params(port, &[LONG_TTL, ("healthy", "false")]));
        post(current, INSTANCE_PATH, &instance_params(port, &[LONG_TTL]));
    }
    let _bridge = Bridge::start(&Proxy::imitating_nacos_2_x(&old).address(), &new);
    until("there are mirrors", || is_mirror(&instance(&old, 1)) && is_mirror(&instance(&new, 2)));
    assert!(!is_mirror(&instance(&new, 1)) && !is_mirror(&instance(&old, 2)));
}

#[test]
fn unready_node_receives_mirrored_instances_but_is_not_mirrored_from() {
    let (old, new) = (Server::start(), Server::start());
    post(&old, INSTANCE_PATH, &instance_params("1", &[LONG_TTL]));
    let proxy = Proxy::new(&old);
    let mut bridge = Bridge::start(&proxy.address(), &new);
    until("there is a mirror", || is_mirror(&instance(&new, 1)));
    // Make the old server fail its readiness check, then remove an instance from it.
    proxy.replace_in_requests(&[(b"/state/readiness", b"/state/not-ready")]);
    delete(&old, INSTANCE_PATH, &instance_params("1", &[]));
    for port in [2, 3] {
        post(&new, INSTANCE_PATH, &instance_params(&port.to_string(), &[LONG_TTL]));
        until("another round has run", || is_mirror(&instance(&old, port)));
    }
    assert!(is_mirror(&instance(&new, 1)));
    until("it is reported", || bridge.log().contains("is not ready"));
    bridge.kill();
    let (text, exit) = import(&proxy.address(), &new, &[]);
    assert!(exit == 2 && text.contains("is not ready"), "{exit}: {text}");
}

#[test]
fn bridge_restarted_while_its_node_is_unready_keeps_mirrored_instances() {
    let (old, new) = (Server::start(), Server::start());
    post(&old, INSTANCE_PATH, &instance_params("1", &[LONG_TTL]));
    post(&new, INSTANCE_PATH, &instance_params("2", &[LONG_TTL]));
    let proxy = Proxy::new(&old);
    let bridge = Bridge::start(&proxy.address(), &new);
    let has_mirrors = || is_mirror(&instance(&new, 1)) && is_mirror(&instance(&old, 2));
    until("there are mirrors", has_mirrors);
    drop(bridge);
    // The node fails its readiness check, and its services cannot be listed.
    proxy.replace_in_requests(&[
        (b"/state/readiness", b"/state/not-ready"),
        (b"/namespace/list", b"/namespace/fail"),
    ]);
    let bridge = Bridge::spawn(&proxy.address(), &new, &["--mode", "two-way"]);
    until("the mirror is adopted", || bridge.status()["old"]["instances"] == 1);
    assert_eq!(bridge.status()["old"]["answers"], false);
    delete(&new, INSTANCE_PATH, &instance_params("1", &[]));
    delete(&old, INSTANCE_PATH, &instance_params("2", &[]));
    until("both mirrors are registered again", has_mirrors);
    proxy.replace_in_requests(&[]);
    until("the node is read again", || bridge.status()["old"]["answers"] == true);
    assert!(has_mirrors());
}

#[test]
fn restarted_bridge_removes_its_mirrored_copy_of_a_stopped_instance() {
    let (old, new) = (Server::start(), Server::start());
    for port in ["1", "2"] {
        post(&new, INSTANCE_PATH, &instance_params(port, &[LONG_TTL]));
    }
    let mut bridge = Bridge::start(&old.address(), &new);
    until("both are copied", || is_mirror(&instance(&old, 1)) && is_mirror(&instance(&old, 2)));
    bridge.kill();
    delete(&new, INSTANCE_PATH, &instance_params("2", &[]));
    bridge.start_again();
    let waited = until("the mirror is gone", || instance(&old, 2).is_null());
    assert!(waited.as_secs() < 45 && instance(&old, 1)["healthy"] == true, "{waited:?}");
}

#[test]
fn persistent_instance_is_kept_after_its_client_migrates() {
    let (old, new) = (Server::start(), Server::start());
    create_service_without_health_check(&old);
    for port in ["1", "2"] {
        post(&old, INSTANCE_PATH, &persistent_params(port, &[]));
    }
    let bridge = Bridge::start(&old.address(), &new);
    wait_for_sync(&bridge, 2);
    // Only the first client migrates. Its registration leaves the instance list unchanged.
    post(&new, INSTANCE_PATH, &persistent_params("1", &[]));
    for port in ["1", "2"] {
        delete(&old, INSTANCE_PATH, &persistent_params(port, &[]));
    }
    until("the other is deleted", || instance(&new, 2).is_null());
    let conflict = bridge.wait_for_conflicts(1).remove(0);
    assert_eq!(conflict["reason"], "also registered or overridden on the new server");
    assert_eq!(bridge.resolve(&["--keep", "new", "--all"]).1, 0);
    assert!(instance(&old, 1).is_object() && instance(&new, 1).is_object());
}

#[test]
fn bridge_does_not_recreate_a_deleted_instance_after_a_server_is_restored() {
    let (old, mut new) = (Server::start(), Server::start());
    create_service_without_health_check(&old);
    post(&old, INSTANCE_PATH, &persistent_params("1", &[]));
    assert_eq!(import(&old.address(), &new, &[]).1, 0);
    new.terminate();
    let (data, snapshot) = (new.home().join("data"), new.home().join("snapshot"));
    assert_eq!(run_command(Command::new("cp").arg("-a").arg(&data).arg(&snapshot)).1, 0);
    new.start_again();
    let bridge = Bridge::start(&old.address(), &new);
    delete(&old, INSTANCE_PATH, &persistent_params("1", &[]));
    until("the deletion is copied", || bridge.log().contains("delete on the new server"));
    wait_for_sync(&bridge, 0);

    new.kill();
    std::fs::remove_dir_all(&data).and_then(|()| std::fs::rename(snapshot, data)).expect("restore");
    new.start_again();
    bridge.wait_for_conflicts(1);
    assert!(instance(&old, 1).is_null());
}

#[test]
fn bridge_copies_health_and_overrides_and_reports_service_settings_as_unsynced() {
    let (old, new) = (Server::start(), Server::start());
    create_service_without_health_check(&old);
    for port in ["1", "2"] {
        post(&old, INSTANCE_PATH, &persistent_params(port, &[]));
    }
    let bridge = Bridge::start(&old.address(), &new);
    wait_for_sync(&bridge, 2);
    put(&old, "/v1/ns/health/instance", &instance_params("1", &[("healthy", "false")]));
    put(&old, INSTANCE_PATH, &persistent_params("2", &[("enabled", "false")]));
    put(&old, "/v1/ns/service", &[("serviceName", "s"), ("protectThreshold", "0.5")]);
    until("both are copied", || bridge.log().matches("update on the new server").count() == 2);
    assert_eq!(instance(&new, 1)["healthy"], false);
    post(&new, INSTANCE_PATH, &persistent_params("2", &[]));
    assert_eq!(instance(&new, 2)["enabled"], false, "an override outlasts a registration");
    until("the settings are listed", || bridge.status()["unsynced_count"] == 1);
}

#[test]
fn editing_a_mirrored_instance_does_not_hide_a_client_that_later_moves_there() {
    let (old, new) = (Server::start(), Server::start());
    post(&new, INSTANCE_PATH, &instance_params("1", &[LONG_TTL]));
    let _bridge = Bridge::start(&old.address(), &new);
    until("there is a mirror", || is_mirror(&instance(&old, 1)));
    // Edit the mirror as a console does, sending back all metadata, including the bridge's marker.
    let metadata = instance(&old, 1)["metadata"].to_string();
    put(&old, INSTANCE_PATH, &instance_params("1", &[("weight", "5"), ("metadata", &metadata)]));
    delete(&new, INSTANCE_PATH, &instance_params("1", &[]));
    until("the mirror is gone", || instance(&old, 1).is_null());
    post(&old, INSTANCE_PATH, &instance_params("1", &[LONG_TTL]));
    until("it is mirrored the other way", || is_mirror(&instance(&new, 1)));
    assert!(instance(&old, 1).is_object() && !is_mirror(&instance(&old, 1)));
}

#[test]
fn bridge_copies_instance_metadata_up_to_the_size_limit() {
    let (old, new) = (Server::start(), Server::start());
    let bridge = Bridge::start(&old.address(), &new);
    let ttl =
        json!({"preserved.heart.beat.timeout": "900000", "preserved.ip.delete.timeout": "900000"});
    // The first instance's metadata has space only for the bridge's marker. The second's is at the
    // limit and has no key that the bridge could replace.
    let mut metadata = [ttl, json!({})];
    metadata[0]["k"] = "x".repeat(950).into();
    metadata[1]["k"] = "x".repeat(1_023).into();
    post(&old, INSTANCE_PATH, &instance_params("1", &[("metadata", &metadata[0].to_string())]));
    until("both are copied", || {
        post(&old, INSTANCE_PATH, &instance_params("2", &[("metadata", &metadata[1].to_string())]));
        [1, 2]
            .iter()
            .all(|port| instance(&new, *port)["metadata"]["k"] == metadata[*port as usize - 1]["k"])
    });
    assert_eq!(bridge.status()["new"]["instances"], 0, "an unmarked mirror is not a client");
    delete(&old, INSTANCE_PATH, &instance_params("2", &[]));
    until("it is gone on both", || instance(&new, 2).is_null() && instance(&old, 2).is_null());
}

#[test]
fn a_namespace_that_was_never_created_is_bridged() {
    let (old, new) = (Server::start(), Server::start());
    post(&old, INSTANCE_PATH, &instance_params("1", &[("namespaceId", "dev"), LONG_TTL]));
    let config = [("dataId", "a"), ("group", "G"), ("tenant", "dev")];
    post(&old, "/v1/cs/configs", &[&config[..], &[("content", "1")]].concat());
    let _bridge = Bridge::start(&old.address(), &new);
    until("the instance and the config are copied", || {
        let list =
            get(&new, "/v1/ns/instance/list", &[("serviceName", "s"), ("namespaceId", "dev")]);
        list.is_some_and(|it| it.contains("127.0.0.1"))
            && get(&new, "/v1/cs/configs", &config).is_some()
    });
}

#[test]
fn persistent_instances_sync_both_ways() {
    let (old, new) = (Server::start(), Server::start());
    let persistent = |port| persistent_params(port, &[]);
    post(&old, INSTANCE_PATH, &persistent("1"));
    post(&old, INSTANCE_PATH, &persistent("9"));
    let address = Proxy::imitating_nacos_2_x(&old).address();
    assert_eq!(import(&address, &new, &[]).1, 0);
    delete(&old, INSTANCE_PATH, &persistent("9"));
    post(&new, INSTANCE_PATH, &persistent("2"));
    let mut bridge = Bridge::start(&address, &new);
    until("the instance is copied back", || instance(&old, 2)["ephemeral"] == false);
    bridge.wait_for_conflicts(1);
    assert!(instance(&old, 9).is_null(), "a removed instance was recreated");
    assert_eq!(bridge.resolve(&["--keep", "old", "--all"]).1, 0);

    put(&old, INSTANCE_PATH, &[persistent("1"), vec![("weight", "3")]].concat());
    until("the edit is copied", || instance(&new, 1)["weight"] == 3.0);
    delete(&new, INSTANCE_PATH, &persistent("2"));
    until("the removal is copied", || instance(&old, 2).is_null());
    until("all is in sync", || bridge.status()["configs_differ"] == 0);

    // A removal while the bridge was down may be data loss, so it counts as a conflict.
    bridge.kill();
    delete(&old, INSTANCE_PATH, &persistent("1"));
    bridge.start_again();
    bridge.wait_for_conflicts(1);
    assert!(instance(&new, 1).is_object());
}

#[test]
fn the_v2_catalog_accepts_a_grouped_service_name() {
    let server = Server::start();
    post(&server, INSTANCE_PATH, &instance_params("1", &[("groupName", "G"), LONG_TTL]));
    let query = [("serviceName", "G@@s"), ("pageNo", "1"), ("pageSize", "9")];
    until("it is listed", || get_data(&server, "/v2/ns/catalog/instances", &query)["count"] == 1);
}
