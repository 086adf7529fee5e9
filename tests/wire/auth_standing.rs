//! Tests that a permission change, once acknowledged, also affects existing subscriptions,
//! listeners, fuzzy watches and UDP pollers. Tests open several connections to cover both cores.

use crate::wire::auth::AuthServer;
use crate::wire::support::*;
use nacre_client::{Client, Profile, Push};
use nacre_testkit::grpc::call_json;
use nacre_testkit::http::{FORM, send_with};
use serde_json::{Value, json};
use std::net::UdpSocket;
use std::time::{Duration, Instant};

const CONNECTIONS: usize = 4;
const SERVICE_PUSH: &str = "NotifySubscriberRequest";
const CONFIG_PUSH: &str = "ConfigChangeNotifyRequest";
const NAMING_CHANGE: &str = "NamingFuzzyWatchChangeNotifyRequest";
const CONFIG_CHANGE: &str = "ConfigFuzzyWatchChangeNotifyRequest";

fn service_body(service: &str) -> Value {
    json!({"namespace": "dev", "groupName": "G", "serviceName": service, "subscribe": true})
}

fn register(writer: &Client, token: &str, service: &str, port: u16) {
    let mut body = service_body(service);
    body["type"] = "registerInstance".into();
    body["instance"] = json!({"ip": "192.0.2.1", "port": port, "ephemeral": true});
    let response = call_json(writer, "InstanceRequest", &body, &[("accessToken", token)]);
    assert_eq!(response["resultCode"], 200, "{response}");
}

fn publish(writer: &Client, token: &str, data_id: &str, content: &str) {
    let body = json!({"tenant": "dev", "group": "G", "dataId": data_id, "content": content});
    let response = call_json(writer, "ConfigPublishRequest", &body, &[("accessToken", token)]);
    assert_eq!(response["resultCode"], 200, "{response}");
}

fn listen_to_config(client: &Client, token: &str, data_id: &str, md5: &str) -> Value {
    let context = json!({"tenant": "dev", "group": "G", "dataId": data_id, "md5": md5});
    let body = json!({"listen": true, "configListenContexts": [context]});
    call_json(client, "ConfigBatchListenRequest", &body, &[("accessToken", token)])
}

fn pushed_port(push: &Push) -> Option<i64> {
    let body: Value = serde_json::from_slice(&push.body).ok()?;
    body["serviceInfo"]["hosts"][0]["port"].as_i64()
}

fn wait_for_pushed_port(client: &Client, port: i64) {
    let is_match = |push: &Push| push.kind == SERVICE_PUSH && pushed_port(push) == Some(port);
    client
        .wait_push(WAIT, SERVICE_PUSH, is_match)
        .unwrap_or_else(|error| panic!("port {port}: {error}"));
}

fn expect_push_on_all(clients: &[Client], kind: &'static str) {
    for client in clients {
        expect_push(client, kind);
    }
}

fn assert_no_push(clients: &[Client], kinds: &[&str]) {
    let deadline = Instant::now() + QUIET;
    while let Some(remaining) = deadline.checked_duration_since(Instant::now()) {
        std::thread::sleep(remaining.min(Duration::from_millis(20)));
        for client in clients {
            let pushes = client.drain_pushes();
            let pushes: Vec<_> =
                pushes.iter().filter(|push| kinds.contains(&&*push.kind)).collect();
            assert!(pushes.is_empty(), "notified without permission: {pushes:?}");
        }
    }
}

fn connect_clients(auth: &AuthServer, module: &str) -> Vec<Client> {
    (0..CONNECTIONS).map(|_| client_as(&auth.server, Profile::for_module(module))).collect()
}

/// A server with a writing user, and a reading user whose permission is granted and revoked.
struct PermissionFixture {
    auth: AuthServer,
    reader: String,
    writer: String,
}

impl PermissionFixture {
    fn start() -> Self {
        let auth = AuthServer::start();
        let reader = auth.create_user("reader", "dev:*:*", "r");
        let writer = auth.create_user("writer", "dev:*:*", "rw");
        Self { auth, reader, writer }
    }

    fn set_read_permission(&self, is_granted: bool) {
        let method = if is_granted { "POST" } else { "DELETE" };
        let target = "/nacos/v3/auth/permission?role=of-reader&resource=dev:*:*&action=r";
        let response = self.auth.send(method, target, "", &self.auth.admin_token);
        assert_eq!(response.status, 200, "{}", response.text());
    }
}

#[test]
fn subscribers_are_notified_only_while_permitted() {
    let fixture = PermissionFixture::start();
    let writer = client(&fixture.auth.server);
    let permitted = client(&fixture.auth.server);
    let readers = connect_clients(&fixture.auth, "naming");
    register(&writer, &fixture.writer, "s", 1);
    let subscribe = |client: &Client, token: &str| {
        let response = call_json(
            client,
            "SubscribeServiceRequest",
            &service_body("s"),
            &[("accessToken", token)],
        );
        assert_eq!(response["resultCode"], 200, "{response}");
        wait_for_pushed_port(client, 1);
    };
    readers.iter().for_each(|reader| subscribe(reader, &fixture.reader));
    subscribe(&permitted, &fixture.writer);

    fixture.set_read_permission(false);
    register(&writer, &fixture.writer, "s", 2);
    wait_for_pushed_port(&permitted, 2);
    assert_no_push(&readers, &[SERVICE_PUSH]);
    let rejected = call_json(
        &readers[0],
        "SubscribeServiceRequest",
        &service_body("s"),
        &[("accessToken", &fixture.reader)],
    );
    assert_eq!(rejected["errorCode"], 403, "{rejected}");

    // Once read permission is restored, the missed change is pushed without a new request.
    fixture.set_read_permission(true);
    readers.iter().for_each(|reader| wait_for_pushed_port(reader, 2));
    register(&writer, &fixture.writer, "s", 3);
    readers.iter().for_each(|reader| wait_for_pushed_port(reader, 3));

    // A deleted user gets no more pushes either.
    let deleted = fixture.auth.send(
        "DELETE",
        "/nacos/v3/auth/user?username=reader",
        "",
        &fixture.auth.admin_token,
    );
    assert_eq!(deleted.status, 200, "{}", deleted.text());
    register(&writer, &fixture.writer, "s", 4);
    wait_for_pushed_port(&permitted, 4);
    assert_no_push(&readers, &[SERVICE_PUSH]);
    until_metric(&fixture.auth.server, "nacre_standing_withheld_total", 2.0 * CONNECTIONS as f64);
}

#[test]
fn listeners_are_notified_only_while_permitted() {
    let fixture = PermissionFixture::start();
    let writer = client_as(&fixture.auth.server, Profile::for_module("config"));
    let permitted = client_as(&fixture.auth.server, Profile::for_module("config"));
    let readers = connect_clients(&fixture.auth, "config");
    let all_readers = || readers.iter().map(|reader| (reader, &fixture.reader));
    for (client, token) in all_readers().chain([(&permitted, &fixture.writer)]) {
        assert_eq!(listen_to_config(client, token, "d", "")["resultCode"], 200);
    }
    publish(&writer, &fixture.writer, "d", "one");
    expect_push_on_all(&readers, CONFIG_PUSH);
    expect_push(&permitted, CONFIG_PUSH);
    // Listen again, because the server otherwise repeats the notification.
    for (client, token) in all_readers().chain([(&permitted, &fixture.writer)]) {
        assert_eq!(listen_to_config(client, token, "d", "")["resultCode"], 200);
    }

    fixture.set_read_permission(false);
    readers.iter().chain([&permitted]).for_each(|client| _ = client.drain_pushes());
    publish(&writer, &fixture.writer, "d", "two");
    expect_push(&permitted, CONFIG_PUSH);
    assert_no_push(&readers, &[CONFIG_PUSH]);
    assert_eq!(listen_to_config(&readers[0], &fixture.reader, "d", "")["errorCode"], 403);

    fixture.set_read_permission(true);
    expect_push_on_all(&readers, CONFIG_PUSH);
    publish(&writer, &fixture.writer, "d", "three");
    expect_push_on_all(&readers, CONFIG_PUSH);
}

/// After a revocation, a pending long poll returns no changes, and the next poll is denied.
#[test]
fn long_polls_are_notified_only_while_permitted() {
    let fixture = PermissionFixture::start();
    let writer = client_as(&fixture.auth.server, Profile::for_module("config"));
    publish(&writer, &fixture.writer, "d", "one");
    let md5 = "f97c5d29941bfb1b2fdab0874906ab82";
    let body = format!("Listening-Configs=d%02G%02{md5}%02dev%01");
    let server = &fixture.auth.server;
    let poll = |token: &str| {
        let lines = format!("{FORM}long-pulling-timeout: 30000\r\naccessToken: {token}\r\n");
        let target = "/nacos/v1/cs/configs/listener";
        send_with(server, "POST", target, &lines, body.as_bytes())
    };
    std::thread::scope(|scope| {
        let polls: Vec<_> = [&fixture.reader, &fixture.reader, &fixture.writer]
            .map(|token| scope.spawn(|| poll(token)))
            .into_iter()
            .collect();
        until_metric(server, "nacre_config_long_polls", polls.len() as f64);
        fixture.set_read_permission(false);
        publish(&writer, &fixture.writer, "d", "two");
        let responses: Vec<_> =
            polls.into_iter().map(|poll| poll.join().expect("a response")).collect();
        let texts: Vec<_> =
            responses.iter().map(|response| (response.status, response.text())).collect();
        assert_eq!(texts[..2], [(200, ""), (200, "")]);
        assert!(texts[2].0 == 200 && texts[2].1.contains("d%02G"), "{texts:?}");
    });
    assert_eq!(poll(&fixture.reader).status, 403);
}

#[test]
fn fuzzy_watches_end_when_permission_is_revoked() {
    let fixture = PermissionFixture::start();
    let watch = json!({
        "groupKeyPattern": "dev>>G>>*", "watchType": "WATCH", "initializing": true,
        "namespace": "dev",
    });
    for (module, kind, sync, change) in [
        ("naming", "NamingFuzzyWatchRequest", "NamingFuzzyWatchSyncRequest", NAMING_CHANGE),
        ("config", "ConfigFuzzyWatchRequest", "ConfigFuzzyWatchSyncRequest", CONFIG_CHANGE),
    ] {
        let writer = client_as(&fixture.auth.server, Profile::for_module(module));
        let permitted = client_as(&fixture.auth.server, Profile::for_module(module));
        let readers = connect_clients(&fixture.auth, module);
        let begin = |client: &Client, token: &str| {
            let response = call_json(client, kind, &watch, &[("accessToken", token)]);
            assert_eq!(response["resultCode"], 200, "{response}");
            expect_push(client, sync);
        };
        let create = |name: &str| match module {
            "naming" => register(&writer, &fixture.writer, name, 1),
            _ => publish(&writer, &fixture.writer, name, "x"),
        };
        readers.iter().for_each(|reader| begin(reader, &fixture.reader));
        begin(&permitted, &fixture.writer);
        create("first");
        expect_push_on_all(&readers, change);
        expect_push(&permitted, change);

        fixture.set_read_permission(false);
        create("second");
        expect_push(&permitted, change);
        assert_no_push(&readers, &[sync, change]);

        // Restoring the permission does not resume the watch: the client must start it again.
        fixture.set_read_permission(true);
        create("third");
        expect_push(&permitted, change);
        assert_no_push(&readers, &[sync, change]);
        readers.iter().for_each(|reader| begin(reader, &fixture.reader));
        create("fourth");
        expect_push_on_all(&readers, change);
    }
}

#[test]
fn udp_pollers_are_notified_only_while_permitted() {
    let fixture = PermissionFixture::start();
    let writer = client(&fixture.auth.server);
    register(&writer, &fixture.writer, "s", 1);
    let sockets = [&fixture.reader, &fixture.writer].map(|token| {
        let socket = UdpSocket::bind(("127.0.0.1", 0)).expect("a port");
        socket.set_read_timeout(Some(WAIT)).expect("set a timeout");
        let port = socket.local_addr().expect("its address").port();
        let target =
            format!("/nacos/v1/ns/instance/list?serviceName=G@@s&namespaceId=dev&udpPort={port}");
        let lines = format!("user-agent: Nacos-Java-Client:v1.4.8\r\naccessToken: {token}\r\n");
        let list = send_with(&fixture.auth.server, "GET", &target, &lines, b"");
        assert_eq!(list.status, 200, "{}", list.text());
        assert!(receives_datagram(&socket), "a push follows the poll");
        socket
    });
    let [reader, permitted] = &sockets;
    fixture.set_read_permission(false);
    register(&writer, &fixture.writer, "s", 2);
    assert!(receives_datagram(permitted));
    reader.set_read_timeout(Some(QUIET)).expect("set a timeout");
    assert!(!receives_datagram(reader), "notified without permission");
}

fn receives_datagram(socket: &UdpSocket) -> bool {
    let mut bytes = [0; 65_536];
    socket.recv_from(&mut bytes).is_ok()
}
