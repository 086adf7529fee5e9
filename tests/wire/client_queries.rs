//! HTTP queries about clients, their instances and their subscriptions (`http-api.md` 3.2, 5, 7.3;
//! `naming.md` 2.1). Covers gRPC, heartbeat and polling clients, and persistent instances.

use crate::wire::support::*;
use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::http::{send, send_ok, send_with};
use nacre_testkit::server::Server;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::UdpSocket;

const V2: &str = "/nacos/v2/ns/client";
const V3: &str = "/nacos/v3/admin/ns/client";

fn as_array(value: &Value) -> &Vec<Value> {
    value.as_array().unwrap_or_else(|| panic!("not an array: {value}"))
}

fn contains_id(list: &Value, id: &str) -> bool {
    as_array(list).iter().any(|row| *row == *id)
}

fn id(client: &Client) -> String {
    client.connection_id().expect("an id").to_owned()
}

/// Polls a service with a UDP port for pushes. Returns the socket and its address.
fn start_poller(server: &Server, service: &str) -> (UdpSocket, String) {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a port");
    let port = socket.local_addr().expect("an address").port();
    let path = format!("/nacos/v1/ns/instance/list?serviceName={service}&udpPort={port}");
    let agent = "user-agent: Nacos-Java-Client:v1.4.8\r\n";
    assert_eq!(send_with(server, "GET", &path, agent, b"").status, 200);
    (socket, format!("127.0.0.1:{port}"))
}

#[test]
fn client_list_and_detail_cover_grpc_http_and_persistent_clients() {
    let server = shared_server();
    let client = client(&server);
    let listener = config_client(&server);
    client.register(&service("cq_kinds"), &instance("127.1.1.1", 80, &[])).unwrap();
    let v1 = "/nacos/v1/ns/instance?serviceName=cq_kinds";
    send_ok(&server, "POST", &format!("{v1}&ip=127.1.1.2&port=81"));
    send_ok(&server, "POST", &format!("{v1}_kept&ip=127.1.1.3&port=82&ephemeral=false"));
    let (_socket, poller) = start_poller(&server, "cq_kinds");
    for api in [V2, V3] {
        let all = get_data(&server, &format!("{api}/list"));
        for id in
            [&id(&client), "127.1.1.2:81#true", "127.1.1.3:82#false", &format!("{poller}#true")]
        {
            assert!(contains_id(&all, id), "{id} in {all}");
        }
        assert!(!contains_id(&all, &id(&listener)), "config clients are not listed");
    }
    let detail = get_data(&server, &format!("{V3}?clientId={}", id(&client)));
    assert_eq!(
        (&detail["clientType"], &detail["connectType"]),
        (&json!("connection"), &json!("GRPC"))
    );
    assert_eq!((&detail["ephemeral"], &detail["clientIp"]), (&json!(true), &json!("127.0.0.1")));
    assert_eq!(detail["clientPort"], client.local_addr().port());
    assert_eq!(detail["version"], Profile::default().version);
    assert!(detail["lastUpdatedTime"].as_u64().is_some_and(|ms| ms > 1_600_000_000_000));
    let detail = get_data(&server, &format!("{V2}?clientId={}", id(&client)));
    assert_eq!(detail["clientPort"], client.local_addr().port().to_string());
    for (client, ephemeral) in [("127.1.1.2:81", true), ("127.1.1.3:82", false)] {
        let id = format!("{client}%23{ephemeral}");
        let detail = get_data(&server, &format!("{V2}?clientId={id}"));
        assert_eq!(
            (&detail["clientType"], &detail["ephemeral"]),
            (&json!("ipPort"), &json!(ephemeral))
        );
        let (ip, port) = client.split_once(':').unwrap();
        assert_eq!((&detail["clientIp"], &detail["clientPort"]), (&json!(ip), &json!(port)));
        let detail = get_data(&server, &format!("{V3}?clientId={id}"));
        assert_eq!((&detail["clientType"], &detail["clientPort"]), (&json!("ipPort"), &json!(0)));
    }
    client.close().unwrap();
}

#[test]
fn publications_and_subscriptions_of_a_client_are_listed() {
    let server = shared_server();
    let client = client(&server);
    let names: Vec<ServiceName> = (0..20).map(|n| service(&format!("cq_of_one_{n:02}"))).collect();
    for (number, name) in names.iter().enumerate() {
        client.register(name, &instance("127.1.2.1", 100 + number as u16, &[])).unwrap();
    }
    client
        .batch_register(&names[3], &[instance("127.1.2.1", 1, &[]), instance("127.1.2.2", 2, &[])])
        .unwrap();
    client.subscribe(&service("cq_followed"), "").unwrap();
    let id = id(&client);
    let published = get_data(&server, &format!("{V3}/publish/list?clientId={id}"));
    assert_eq!(as_array(&published).len(), 21, "19 single instances and a batch of 2");
    let first = json!({
        "namespaceId": "public", "groupName": "DEFAULT_GROUP", "serviceName": "cq_of_one_00",
        "publisherInfo": {
            "clientId": null, "ip": "127.1.2.1", "port": 100, "clusterName": "DEFAULT",
        },
        "subscriberInfo": null,
    });
    assert_eq!(published[0], first);
    let published = get_data(&server, &format!("{V2}/publish/list?clientId={id}"));
    let first = json!({
        "namespace": "public", "group": "DEFAULT_GROUP", "serviceName": "cq_of_one_00",
        "registeredInstance": {"ip": "127.1.2.1", "port": 100, "cluster": "DEFAULT"},
    });
    assert_eq!((as_array(&published).len(), &published[0]), (21, &first));
    let agent = Profile::default().version;
    let subscribed = get_data(&server, &format!("{V2}/subscribe/list?clientId={id}"));
    let app = subscribed[0]["subscriberInfo"]["app"].clone();
    assert!(app.is_string());
    let expected = json!([{
        "namespace": "public", "group": "DEFAULT_GROUP", "serviceName": "cq_followed",
        "subscriberInfo": {"app": app, "agent": agent, "addr": "127.0.0.1"},
    }]);
    assert_eq!(subscribed, expected);
    let subscribed = get_data(&server, &format!("{V3}/subscribe/list?clientId={id}"));
    let info = json!({"clientId": null, "appName": app, "agent": agent, "address": "127.0.0.1"});
    assert_eq!(subscribed[0]["subscriberInfo"], info);
    // Also test HTTP clients: heartbeating, persistent and polling.
    let v1 = "/nacos/v1/ns/instance?ip=127.1.2.9&port=9&serviceName=cq_of_address";
    send_ok(&server, "POST", v1);
    send_ok(&server, "POST", &format!("{v1}_2"));
    send_ok(&server, "POST", &format!("{v1}_kept&ephemeral=false"));
    let ephemeral = get_data(&server, &format!("{V2}/publish/list?clientId=127.1.2.9:9%23true"));
    assert_eq!(as_array(&ephemeral).len(), 2, "services on all cores are listed");
    let persistent = get_data(&server, &format!("{V2}/publish/list?clientId=127.1.2.9:9%23false"));
    assert_eq!(persistent[0]["serviceName"], "cq_of_address_kept");
    let (_socket, poller) = start_poller(&server, "cq_polled");
    let polled = get_data(&server, &format!("{V2}/subscribe/list?clientId={poller}%23true"));
    let info = json!({"app": "unknown", "agent": "Nacos-Java-Client:v1.4.8", "addr": poller});
    assert_eq!(
        (&polled[0]["serviceName"], &polled[0]["subscriberInfo"]),
        (&json!("cq_polled"), &info)
    );
    client.close().unwrap();
}

#[test]
fn publishers_and_subscribers_of_a_service_are_listed() {
    let server = shared_server();
    let name = service("cq_of_service");
    let (first, second) = (client(&server), client(&server));
    first.register(&name, &instance("127.1.3.1", 80, &[])).unwrap();
    second
        .batch_register(&name, &[instance("127.1.3.2", 80, &[]), instance("127.1.3.3", 80, &[])])
        .unwrap();
    second.subscribe(&name, "").unwrap();
    send_ok(
        &server,
        "POST",
        "/nacos/v1/ns/instance?serviceName=cq_of_service&ip=127.1.3.4&port=80",
    );
    let (_socket, poller) = start_poller(&server, "cq_of_service");
    let query = "serviceName=cq_of_service";
    let published = get_data(&server, &format!("{V3}/service/publisher/list?{query}"));
    let expected = json!([
        {"clientId": id(&first), "ip": "127.1.3.1", "port": 80, "clusterName": "DEFAULT"},
        {"clientId": id(&second), "ip": "127.1.3.2", "port": 80, "clusterName": "DEFAULT"},
        {"clientId": id(&second), "ip": "127.1.3.3", "port": 80, "clusterName": "DEFAULT"},
        {"clientId": "127.1.3.4:80#true", "ip": "127.1.3.4", "port": 80, "clusterName": "DEFAULT"},
    ]);
    assert_eq!(published, expected);
    let narrowed = format!("{V2}/service/publisher/list?{query}&ip=127.1.3.3&port=80");
    let one =
        json!([{"clientId": id(&second), "ip": "127.1.3.3", "port": 80, "cluster": "DEFAULT"}]);
    assert_eq!(get_data(&server, &narrowed), one);
    let subscribers = get_data(&server, &format!("{V2}/service/subscriber/list?{query}"));
    assert_eq!(as_array(&subscribers).len(), 2, "{subscribers}");
    let port: u16 = poller.rsplit(':').next().unwrap().parse().unwrap();
    let narrowed = format!("{V2}/service/subscriber/list?{query}&ip=127.0.0.1&port={port}");
    let one = json!([{"clientId": format!("{poller}#true"), "ip": "127.0.0.1", "port": port}]);
    assert_eq!(get_data(&server, &narrowed), one);
    let subscribers = get_data(&server, &format!("{V3}/service/subscriber/list?{query}&port=0"));
    let agent = Profile::default().version;
    assert_eq!(
        (&subscribers[0]["clientId"], &subscribers[0]["agent"]),
        (&json!(id(&second)), &json!(agent))
    );
    second.close().unwrap();
    until("the second client's removal", || {
        let remaining = get_data(&server, &format!("{V3}/service/publisher/list?{query}"));
        as_array(&remaining).len() == 2
    });
    let unknown = format!("{V3}/service/publisher/list?serviceName=cq_nobody");
    assert_eq!(get_data(&server, &unknown), json!([]));
    // The client ID of a persistent instance is derived from its address.
    let persistent =
        "/nacos/v1/ns/instance?serviceName=cq_logged&ip=127.1.3.5&port=80&ephemeral=false";
    send_ok(&server, "POST", persistent);
    let published = format!("{V2}/service/publisher/list?serviceName=cq_logged&ephemeral=false");
    assert_eq!(get_data(&server, &published)[0]["clientId"], "127.1.3.5:80#false");
    first.close().unwrap();
}

fn client_with_app(server: &Server, app: &str) -> Client {
    let mut profile = Profile::default();
    profile.labels.insert("AppName".into(), app.into());
    client_as(server, profile)
}

#[test]
fn subscribers_are_paginated() {
    let server = shared_server();
    let clients: Vec<Client> =
        (0..5).map(|at| client_with_app(&server, &format!("app-{at}"))).collect();
    for (at, client) in clients.iter().enumerate() {
        client.subscribe(&service("cq_pages"), "").unwrap();
        if at < 2 {
            client.subscribe(&service("cq_pages_more"), "a,b").unwrap();
        }
    }
    let (_socket, poller) = start_poller(&server, "cq_pages");
    let base = "/nacos/v1/ns/service/subscribers?serviceName";
    let all = send_ok(&server, "GET", &format!("{base}=cq_pages")).json();
    // The search string is a substring of both service names, so both match.
    assert_eq!((&all["count"], as_array(&all["subscribers"]).len()), (&json!(8), 8));
    let polled =
        as_array(&all["subscribers"]).iter().find(|row| row["port"] != 0).expect("a poller");
    let expected = json!({
        "addrStr": poller, "agent": "Nacos-Java-Client:v1.4.8", "app": "unknown",
        "ip": "127.0.0.1", "port": polled["port"], "namespaceId": "public",
        "serviceName": "DEFAULT_GROUP@@cq_pages", "cluster": "",
    });
    assert_eq!(*polled, expected);
    let more = send_ok(&server, "GET", &format!("{base}=DEFAULT_GROUP@@cq_pages_m")).json();
    assert_eq!((&more["count"], &more["subscribers"][0]["cluster"]), (&json!(2), &json!("a,b")));
    // In v3, the name must match exactly, so the list covers one service.
    for v3 in ["/nacos/v3/admin", "/v3/console"] {
        let v3 = format!("{v3}/ns/service/subscribers?serviceName=cq_pages");
        let mut seen = 0;
        for page in 1..=4 {
            let listing = get_data(&server, &format!("{v3}&pageNo={page}&pageSize=3"));
            assert_eq!(
                (&listing["totalCount"], &listing["pagesAvailable"]),
                (&json!(6), &json!(2))
            );
            seen += as_array(&listing["pageItems"]).len();
        }
        assert_eq!(seen, 6, "each subscriber is listed once");
    }
    let console = get_data(&server, "/v3/console/ns/service/subscribers?serviceName=cq_pages_more");
    let row = &console["pageItems"][0];
    assert_eq!((&row["groupName"], &row["port"]), (&json!("DEFAULT_GROUP"), &json!(0)));
    let elsewhere = send_ok(&server, "GET", &format!("{base}=cq_pages&namespaceId=other")).json();
    assert_eq!(elsewhere, json!({"subscribers": [], "count": 0}));
    for client in clients {
        client.close().unwrap();
    }
}

/// Several connections of a process count as one subscriber, except in lists of connections.
#[test]
fn connections_of_one_process_count_as_one_subscriber() {
    let server = shared_server();
    let name = service("cq_merged");
    let clients: Vec<Client> =
        ["one", "one", "one", "one", "two"].map(|app| client_with_app(&server, app)).into();
    clients.iter().for_each(|client| drop(client.subscribe(&name, "").unwrap()));
    let v1 = "/nacos/v1/ns/service/subscribers?serviceName=cq_merged";
    for path in [v1.to_owned(), format!("{v1}&aggregation=false")] {
        let listing = send_ok(&server, "GET", &path).json();
        let apps = as_array(&listing["subscribers"]).iter().map(|row| row["app"].as_str().unwrap());
        assert_eq!((&listing["count"], apps.clone().count()), (&json!(2), 2), "{listing}");
        assert!(apps.collect::<BTreeSet<_>>().into_iter().eq(["one", "two"]), "{listing}");
    }
    let second = send_ok(&server, "GET", &format!("{v1}&pageNo=2&pageSize=1")).json();
    assert_eq!((&second["count"], as_array(&second["subscribers"]).len()), (&json!(2), 1));
    let count = |api: &str| {
        let path = format!("{api}/ns/service/subscribers?serviceName=cq_merged");
        get_data(&server, &path)["totalCount"].clone()
    };
    assert_eq!((count("/nacos/v3/admin"), count("/v3/console")), (json!(2), json!(5)));
    for api in [V2, V3] {
        let each =
            get_data(&server, &format!("{api}/service/subscriber/list?serviceName=cq_merged"));
        assert_eq!(as_array(&each).len(), 5, "{each}");
    }
    for client in clients {
        client.close().unwrap();
    }
}

#[test]
fn service_names_and_instance_statuses_are_listed() {
    let server = shared_server();
    for (namespace, name) in
        [("public", "cq_name_a"), ("public", "cq_name_b"), ("cqdev", "cq_name_a")]
    {
        let path = format!("/nacos/v1/ns/instance?serviceName={name}&namespaceId={namespace}");
        send_ok(&server, "POST", &format!("{path}&ip=10.0.4.1&port=80"));
        send_ok(&server, "POST", &format!("{path}&ip=10.0.4.2&port=80&healthy=false"));
    }
    let names = send_ok(&server, "GET", "/nacos/v1/ns/service/names?expr=cq_name").json();
    let expected = json!({
        "META-INF/services": {
            "cqdev": ["DEFAULT_GROUP@@cq_name_a"],
            "public": ["DEFAULT_GROUP@@cq_name_a", "DEFAULT_GROUP@@cq_name_b"],
        },
        "count": 3,
    });
    assert_eq!(names, expected);
    let one = "/nacos/v1/ns/service/names?namespaceId=cqdev&expr=DEFAULT.*name_b";
    let nothing = json!({"META-INF/services": {"cqdev": []}, "count": 0});
    assert_eq!(send_ok(&server, "POST", one).json(), nothing, "POST works like GET");
    let statuses = "/nacos/v1/ns/instance/statuses?key";
    let response =
        send_ok(&server, "GET", &format!("{statuses}=cqdev%23%23DEFAULT_GROUP@@cq_name_a"));
    assert_eq!(response.json(), json!({"ips": ["10.0.4.1:80_true", "10.0.4.2:80_false"]}));
    let response = send_ok(&server, "PUT", &format!("{statuses}=cq_name_b")).json();
    assert_eq!(as_array(&response["ips"]).len(), 2);
    assert_eq!(send_ok(&server, "GET", &format!("{statuses}=cq_no")).json(), json!({"ips": []}));
}

#[test]
fn unknown_clients_get_404_and_missing_parameters_400() {
    let server = shared_server();
    let unknown_ids = [
        "1700000000000_127.0.0.1_1",
        "x",
        "10.9.9.9:1%23true",
        "10.9.9.9:1%23false",
        "99999999999999999999999_1_1",
        "_",
        "a%23maybe",
        ":%23true",
        "1_%C3%A9",
    ];
    for api in [V2, V3] {
        for tail in ["", "/publish/list", "/subscribe/list"] {
            for id in unknown_ids {
                let response = send(&server, "GET", &format!("{api}{tail}?clientId={id}"));
                assert_eq!(response.status, 404, "{tail} {id}: {}", response.text());
                assert_eq!(response.json()["code"], 20_004);
            }
            let response = send(&server, "GET", &format!("{api}{tail}"));
            assert_eq!((response.status, &response.json()["code"]), (400, &json!(10_000)));
        }
        for tail in ["/service/publisher/list", "/service/subscriber/list"] {
            assert_eq!(send(&server, "GET", &format!("{api}{tail}")).status, 400);
            for wrong in ["port=x", "port=99999999999", "ephemeral=maybe"] {
                let path = format!("{api}{tail}?serviceName=s&{wrong}");
                assert_eq!(send(&server, "GET", &path).status, 400, "{path}");
            }
            let long = "x".repeat(4_000);
            let path = format!("{api}{tail}?serviceName={long}");
            assert_eq!(send(&server, "GET", &path).status, 400);
        }
    }
    for path in [
        "/nacos/v1/ns/service/subscribers",
        "/nacos/v1/ns/service/subscribers?serviceName=@@s",
        "/nacos/v1/ns/service/subscribers?serviceName=s&pageNo=x",
        "/nacos/v1/ns/instance/statuses",
        "/nacos/v1/ns/operator/distro/client?ip=1.1.1.1",
        "/nacos/v1/ns/operator/distro/client?ip=1.1.1.1&port=x",
    ] {
        assert_eq!(send(&server, "GET", path).status, 400, "{path}");
    }
    let distro = "client/distro?ip=10.0.0.1&port=80";
    let address = json!(server.address());
    assert_eq!(
        get_data(&server, &format!("/nacos/v3/admin/ns/{distro}"))["responsibleServer"],
        address
    );
    let v1 = "/nacos/v1/ns/ops/distro/client?ip=10.0.0.1&port=80";
    assert_eq!(send_ok(&server, "GET", v1).json(), json!({"responsibleServer": address}));
}
