//! Overrides that operators edit on both servers while a client moves between them.

use crate::moving::instances::{INSTANCE_PATH, LONG_TTL, instance_params, state};
use crate::moving::process::{Bridge, Proxy};
use crate::moving::support::{delete, get_data, post, put, until};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

const PROVENANCE_PATH: &str = "/v3/admin/ns/instance/provenance";

fn set_override(server: &Server, weight: &str, enabled: &str) {
    put(server, INSTANCE_PATH, &instance_params("1", &[("weight", weight), ("enabled", enabled)]));
}

/// `[weight, enabled]` of the override, without the client's values.
fn get_override(server: &Server) -> Value {
    let row = &get_data(server, PROVENANCE_PATH, &[("serviceName", "s")])["overrides"][0];
    json!([row["weight"], row["enabled"]])
}

fn move_client(from: &Server, to: &Server) {
    delete(from, INSTANCE_PATH, &instance_params("1", &[]));
    post(to, INSTANCE_PATH, &instance_params("1", &[LONG_TTL]));
}

/// Starts a bridge, and moves a client whose override was set on nacre to a Nacos 2.x.
fn roll_back_client(old: &Server, new: &Server, enabled: bool) -> Bridge {
    post(new, INSTANCE_PATH, &instance_params("1", &[LONG_TTL]));
    set_override(new, "3", &enabled.to_string());
    let bridge = Bridge::start(&Proxy::imitating_nacos_2_x(old).address(), new);
    let file = bridge.state_dir().join("precedence.json");
    until("both servers have the override", || file.exists());
    move_client(new, old);
    until("the bridge has seen the client on the old server", || {
        let saved: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
        saved[0][2]["shared"]["is_on_client"] == true
    });
    assert_eq!(state(new, 1), json!([true, enabled, 3.0]));
    bridge
}

#[test]
fn later_edit_on_nacos_replaces_the_override_on_nacre() {
    for enabled in [false, true] {
        let (old, new) = (Server::start(), Server::start());
        let _bridge = roll_back_client(&old, &new, !enabled);
        set_override(&old, "5", &enabled.to_string());
        until("the mirror has the edit", || state(&new, 1) == json!([true, enabled, 5.0]));
        move_client(&old, &new);
        until("the edit follows the client", || {
            assert!(enabled || state(&new, 1)[1] != true, "a disabled client is served");
            get_override(&new) == json!([5.0, enabled])
        });
        assert_eq!(get_override(&old), json!([5.0, enabled]));
    }
}

#[test]
fn edit_on_nacos_wins_if_the_client_switches_while_the_bridge_is_stopped() {
    let (old, new) = (Server::start(), Server::start());
    let mut bridge = roll_back_client(&old, &new, true);
    bridge.kill();
    set_override(&old, "5", "false");
    move_client(&old, &new);
    bridge.start_again();
    until("the edit follows the client", || state(&new, 1) == json!([false, false, 5.0]));
    assert_eq!(get_override(&old), json!([5.0, false]));
}

#[test]
fn edits_on_both_servers_in_unknown_order_are_kept_and_reported() {
    let (old, new) = (Server::start(), Server::start());
    let mut bridge = roll_back_client(&old, &new, true);
    bridge.kill();
    set_override(&old, "5", "true");
    set_override(&new, "7", "true");
    move_client(&old, &new);
    for _ in 0..2 {
        let reports = |it: &Bridge| it.log().matches("an override on the old server").count();
        let earlier = reports(&bridge);
        bridge.start_again();
        until("it is reported", || {
            reports(&bridge) > earlier && bridge.status()["instances_differ"] == 0
        });
        bridge.kill();
        assert_eq!([&old, &new].map(get_override), [json!([5.0, true]), json!([7.0, true])]);
    }
}

#[test]
fn override_values_are_removed_only_if_they_are_unchanged() {
    let server = Server::start();
    post(&server, INSTANCE_PATH, &instance_params("1", &[LONG_TTL]));
    set_override(&server, "3", "false");
    for (params, expected) in [
        (&[("weight", "4"), ("enabled", "false")][..], json!([false, false, 3.0])),
        (&[("clusterName", "other"), ("enabled", "false")], json!([false, false, 3.0])),
        (&[("enabled", "false")], json!([false, true, 3.0])),
        (&[("weight", "3")], json!([false, true, 1.0])),
    ] {
        delete(&server, PROVENANCE_PATH, &instance_params("1", params));
        assert_eq!(state(&server, 1), expected);
    }
}
