//! Persistent instances are stored in the Raft log and survive restarts (`naming.md` 3.3).

use crate::wire::support::*;
use nacre_client::{Client, ServiceName, instance, sorted_addrs};
use nacre_testkit::http::{send, send_ok};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

fn request_body(name: &ServiceName, operation: &str, ip: &str) -> Value {
    json!({
        "namespace": name.namespace, "serviceName": name.name, "groupName": name.group,
        "type": operation,
        "instance": {"ip": ip, "port": 80, "weight": 1.0, "healthy": true, "enabled": true,
            "ephemeral": false, "metadata": {"p": "1"}},
    })
}

fn call_persistent(
    client: &Client,
    name: &ServiceName,
    operation: &str,
    ip: &str,
) -> (String, i64, i64, String) {
    summary(&call(client, "PersistentInstanceRequest", &request_body(name, operation, ip)))
}

fn success() -> (String, i64, i64, String) {
    expected_outcome("InstanceResponse", 200, 0, "")
}

#[test]
fn persistent_instances_survive_a_disconnect_and_a_restart() {
    let mut server = Server::start();
    let name = service("persistent");
    let (publisher, subscriber) = (client(&server), client(&server));
    subscriber.subscribe(&name, "").unwrap();
    assert_eq!(call_persistent(&publisher, &name, "registerInstance", "127.1.0.1"), success());
    let (_, info) = subscriber.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
    assert_eq!(
        (sorted_addrs(&info), info.hosts[0].ephemeral),
        (vec!["127.1.0.1:80".into()], false)
    );
    drop(publisher);
    subscriber.query(&name, "", false).unwrap();
    assert!(subscriber.wait_for_push(QUIET, |info| info.hosts.is_empty()).is_err());
    assert_eq!(call_persistent(&subscriber, &name, "registerInstance", "127.1.0.2"), success());
    server.kill_and_restart();
    let client = client(&server);
    let found = client.subscribe(&name, "").unwrap();
    assert_eq!(sorted_addrs(&found), ["127.1.0.1:80", "127.1.0.2:80"], "right after startup");
    assert!(found.last_ref_time > info.last_ref_time, "lastRefTime must increase");
    assert_eq!(call_persistent(&client, &name, "deregisterInstance", "127.1.0.1"), success());
    assert_eq!(call_persistent(&client, &name, "deregisterInstance", "127.1.0.1"), success());
    let remaining = client.query(&name, "", false).unwrap();
    assert_eq!(sorted_addrs(&remaining), ["127.1.0.2:80"]);
}

#[test]
fn a_service_cannot_mix_persistent_and_ephemeral_instances() {
    let server = shared_server();
    let client = client(&server);
    let name = service("persistent_kind");
    assert_eq!(call_persistent(&client, &name, "registerInstance", "127.1.0.1"), success());
    let response =
        summary(&call(&client, "InstanceRequest", &request_body(&name, "registerInstance", "1")));
    let text = "errCode: 400, errMsg: Current service DEFAULT_GROUP@@persistent_kind is persistent \
                service, can't register ephemeral instance. ";
    assert_eq!(response, expected_outcome("ErrorResponse", 400, 400, text), "Nacos' text");
    let name = service("ephemeral_kind");
    client.register(&name, &instance("127.1.0.1", 1, &[])).unwrap();
    let text = "errCode: 400, errMsg: Current service DEFAULT_GROUP@@ephemeral_kind is ephemeral \
                service, can't register persistent instance. ";
    let response = call_persistent(&client, &name, "registerInstance", "127.1.0.1");
    assert_eq!(response, expected_outcome("ErrorResponse", 400, 400, text));
    let response = call_persistent(&client, &name, "neither", "127.1.0.1");
    assert_eq!((response.1, response.2), (400, 400), "{response:?}");
}

#[test]
fn acknowledged_persistent_writes_are_visible_to_other_clients() {
    let server = shared_server();
    let (writer, reader) = (client(&server), client(&server));
    for number in 0..50 {
        let name = service(&format!("persistent_own_{number}"));
        assert_eq!(call_persistent(&writer, &name, "registerInstance", "127.1.0.1"), success());
        assert_eq!(reader.query(&name, "", false).unwrap().hosts.len(), 1);
        assert_eq!(call_persistent(&writer, &name, "deregisterInstance", "127.1.0.1"), success());
        assert_eq!(reader.query(&name, "", false).unwrap().hosts.len(), 0);
    }
}

#[test]
fn editing_a_service_without_instances_keeps_its_kind() {
    let server = Server::start();
    let cluster = "clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true\
                   &healthChecker=%7B%22type%22:%22NONE%22%7D";
    let edits = [
        ("v1/ns/service", "protectThreshold=0.5"),
        ("v2/ns/service", "protectThreshold=0.5"),
        ("v3/admin/ns/service", "protectThreshold=0.5"),
        ("v1/ns/cluster", cluster),
        ("v3/admin/ns/cluster", cluster),
    ];

    for (number, (path, parameters)) in edits.into_iter().enumerate() {
        for ephemeral in [false, true] {
            let name = format!("serviceName=edited-{number}-{ephemeral}");
            let instance = |ephemeral: bool| {
                format!("/nacos/v1/ns/instance?{name}&ip=127.0.0.1&port=1&ephemeral={ephemeral}")
            };
            send_ok(&server, "POST", &instance(ephemeral));
            send_ok(&server, "DELETE", &instance(ephemeral));
            send_ok(&server, "PUT", &format!("/nacos/{path}?{name}&{parameters}"));

            let edited = send_ok(&server, "GET", &format!("/nacos/v2/ns/service?{name}"));
            assert_eq!(edited.data()["ephemeral"], ephemeral, "{path}");
            assert_eq!(send(&server, "POST", &instance(!ephemeral)).status, 400, "{path}");
            send_ok(&server, "POST", &instance(ephemeral));
        }
    }
}
