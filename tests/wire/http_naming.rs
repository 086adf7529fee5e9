//! Naming over HTTP: clients of v1, v2 and v3, heartbeats, and one registry shared with gRPC
//! (`http-api.md` 3, 5, 6; `naming.md` 9).

use crate::wire::support::*;
use nacre_client::instance;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{send, send_ok, send_with};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

fn grouped_name(name: &str) -> String {
    format!("DEFAULT_GROUP@@{name}")
}

fn get_instance_list(server: &Server, service: &str) -> Value {
    send_ok(server, "GET", &format!("/nacos/v1/ns/instance/list?serviceName={service}")).json()
}

/// Returns the sorted IPs of the service's instances; unhealthy ones have the prefix `!`.
fn listed_hosts(server: &Server, service: &str) -> Vec<String> {
    let list = get_instance_list(server, service);
    let mut hosts: Vec<String> =
        list["hosts"].as_array().expect("hosts").iter().map(format_host).collect();
    hosts.sort();
    hosts
}

fn format_host(host: &Value) -> String {
    let mark = if host["healthy"] == true { "" } else { "!" };
    format!("{mark}{}", host["ip"].as_str().expect("an address"))
}

const INSTANCE: &str = "/nacos/v1/ns/instance";

#[test]
fn v1_instance_is_registered_read_updated_and_deregistered() {
    let server = shared_server();
    let name = "http_v1_life";
    let query = format!("serviceName={}&ip=10.0.0.1&port=80", grouped_name(name));
    let mut http = RawConnection::connect(&server);
    // Register with the query string that the Java 1.4.8 and Python SDKs send.
    let register = format!(
        "{INSTANCE}?app=unknown&groupName=DEFAULT_GROUP&metadata=%7B%22a%22%3A+%22b%22%7D&\
         namespaceId=public&enable=True&healthy=true&weight=1.0&ephemeral=True&{query}"
    );
    let response = http.request("POST", &register);
    assert_eq!((response.status, response.text()), (200, "ok"));
    let list = get_instance_list(&server, name);
    assert_eq!(list["name"], grouped_name(name));
    assert_eq!((&list["clusters"], &list["cacheMillis"]), (&json!(""), &json!(10_000)));
    let host = &list["hosts"][0];
    let id = format!("10.0.0.1#80#DEFAULT#{}", grouped_name(name));
    assert_eq!((&host["instanceId"], &host["metadata"]["a"]), (&json!(id), &json!("b")));
    assert_eq!((&host["clusterName"], &host["ephemeral"]), (&json!("DEFAULT"), &json!(true)));

    let detail = http.request("GET", &format!("{INSTANCE}?{query}")).json();
    assert_eq!((&detail["service"], &detail["port"]), (&json!(grouped_name(name)), &json!(80)));
    let heartbeat = http.request("PUT", &format!("{INSTANCE}/beat?{query}"));
    let expected = r#"{"clientBeatInterval":5000,"code":10200,"lightBeatEnabled":true}"#;
    assert_eq!((heartbeat.status, heartbeat.text()), (200, expected));

    let response = http.request("PUT", &format!("{INSTANCE}?{query}&weight=0.5&metadata=c=d"));
    assert_eq!((response.status, response.text()), (200, "ok"));
    let host = self::get_instance_list(&server, name)["hosts"][0].clone();
    let merged = json!({"a": "b", "c": "d"});
    assert_eq!((&host["weight"], &host["metadata"]), (&json!(0.5), &merged));

    let page = "/nacos/v1/ns/service/list?pageNo=1&pageSize=1000&groupName=DEFAULT_GROUP";
    until("the name is listed", || {
        let page = send_ok(&server, "GET", page).json();
        page["doms"].as_array().expect("names").contains(&json!(name))
    });
    let response = http.request("DELETE", &format!("{INSTANCE}?{query}&ephemeral=true"));
    assert_eq!((response.status, response.text()), (200, "ok"));
    assert_eq!(listed_hosts(&server, name), [""; 0]);
    let response = http.request("DELETE", &format!("{INSTANCE}?{query}"));
    assert_eq!((response.status, response.text()), (200, "ok"), "deleting twice succeeds");
}

#[test]
fn v2_and_v3_responses_use_envelopes() {
    let server = shared_server();
    let name = "http_v3_life";
    let query = format!("serviceName={name}&ip=10.0.0.1&port=80");
    let ok = json!({"code": 0, "message": "success", "data": "ok"});
    let client = "/nacos/v3/client/ns/instance";
    let unknown = send_ok(&server, "POST", &format!("{client}?{query}&heartBeat=true")).json();
    assert_eq!((&unknown["code"], &unknown["data"]), (&json!(21_003), &Value::Null));
    assert_eq!(send_ok(&server, "POST", &format!("{client}?{query}")).json(), ok);
    assert_eq!(send_ok(&server, "POST", &format!("{client}?{query}&heartBeat=true")).json(), ok);
    let hosts = send_ok(&server, "GET", &format!("{client}/list?serviceName={name}")).json();
    assert_eq!(hosts["data"][0]["ip"], "10.0.0.1");
    let path = format!("/nacos/v2/ns/instance/list?serviceName={name}");
    let info = send_ok(&server, "GET", &path).json();
    assert_eq!((&info["code"], &info["data"]["name"]), (&json!(0), &json!(grouped_name(name))));
    let detail = send_ok(&server, "GET", &format!("/nacos/v2/ns/instance?{query}")).json();
    assert_eq!(detail["data"]["serviceName"], grouped_name(name));
    assert_eq!(send_ok(&server, "DELETE", &format!("{client}?{query}")).json(), ok);
    let hosts = send_ok(&server, "GET", &format!("{client}/list?serviceName={name}")).json();
    assert_eq!(hosts["data"], json!([]));
    let rejected = send(&server, "POST", &format!("/nacos/v2/ns/instance?{query}&weight=-1"));
    assert_eq!((rejected.status, &rejected.json()["code"]), (400, &json!(21_001)));
    let rejected = send(&server, "POST", "/nacos/v2/ns/instance?serviceName=a");
    assert_eq!((rejected.status, &rejected.json()["code"]), (400, &json!(10_000)));
}

#[test]
fn http_and_grpc_share_one_registry() {
    let server = shared_server();
    let name = "http_and_grpc";
    let subscriber = client(&server);
    let publisher = client(&server);
    let service = service(name);
    subscriber.subscribe(&service, "").unwrap();
    send_ok(&server, "POST", &format!("{INSTANCE}?serviceName={name}&ip=10.0.0.1&port=80"));
    let seen = subscriber.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
    assert_eq!(seen.1.hosts[0].ip, "10.0.0.1");
    publisher.register(&service, &instance("10.0.0.2", 80, &[])).unwrap();
    assert_eq!(listed_hosts(&server, name), ["10.0.0.1", "10.0.0.2"]);
    send_ok(&server, "DELETE", &format!("{INSTANCE}?serviceName={name}&ip=10.0.0.2&port=80"));
    assert_eq!(listed_hosts(&server, name), ["10.0.0.1", "10.0.0.2"], "HTTP cannot remove it");
    drop(publisher);
    until("the connection's instance is gone", || listed_hosts(&server, name) == ["10.0.0.1"]);
}

/// Reserved metadata that shortens the heartbeat timeouts, so that tests need not wait 30 s.
const SHORT_TIMEOUTS: &str = "metadata=preserved.heart.beat.interval=500,\
                     preserved.heart.beat.timeout=1500,preserved.ip.delete.timeout=4000";

#[test]
fn instance_without_heartbeats_turns_unhealthy_then_expires() {
    let server = shared_server();
    let name = "http_silent";
    let subscriber = client(&server);
    subscriber.subscribe(&service(name), "").unwrap();
    let query = format!("serviceName={name}&ip=10.0.0.1&port=80");
    send_ok(&server, "POST", &format!("{INSTANCE}?{query}&{SHORT_TIMEOUTS}"));
    let heartbeat = send_ok(&server, "PUT", &format!("{INSTANCE}/beat?{query}")).json();
    assert_eq!(heartbeat["clientBeatInterval"], 500);
    let is_unhealthy = |info: &nacre_proto::client::ServiceInfo| {
        info.hosts.first().is_some_and(|host| !host.healthy)
    };
    subscriber.wait_for_push(WAIT, is_unhealthy).unwrap();
    assert_eq!(listed_hosts(&server, name), ["!10.0.0.1"]);
    let path = format!("/nacos/v1/ns/instance/list?serviceName={name}&healthyOnly=true");
    assert_eq!(send_ok(&server, "GET", &path).json()["hosts"], json!([]));
    send_ok(&server, "PUT", &format!("{INSTANCE}/beat?{query}"));
    subscriber.wait_for_push(WAIT, |info| !info.hosts.is_empty() && !is_unhealthy(info)).unwrap();
    subscriber.wait_for_push(WAIT, |info| info.hosts.is_empty()).unwrap();
    let heartbeat = send_ok(&server, "PUT", &format!("{INSTANCE}/beat?{query}")).json();
    assert_eq!(heartbeat["code"], 20_404, "a light heartbeat of an expired instance fails");
    let described = r#"{"ip":"10.0.0.1","port":80,"cluster":"c1","weight":2.0,"metadata":{}}"#;
    let body = format!("beat={}&", described.replace('"', "%22"));
    let form = "content-type: application/x-www-form-urlencoded;charset=UTF-8\r\n";
    let path = format!("{INSTANCE}/beat?serviceName={}", grouped_name(name));
    let heartbeat = send_with(&server, "PUT", &path, form, body.as_bytes()).json();
    assert_eq!(heartbeat["code"], 10_200, "a full heartbeat registers the instance again");
    assert_eq!(get_instance_list(&server, name)["hosts"][0]["clusterName"], "c1");
}

#[test]
fn heartbeats_keep_an_instance_alive() {
    let server = shared_server();
    let name = "http_beating";
    let query = format!("serviceName={name}&ip=10.0.0.1&port=80");
    send_ok(&server, "POST", &format!("{INSTANCE}?{query}&{SHORT_TIMEOUTS}"));
    let start = std::time::Instant::now();
    let mut http = RawConnection::connect(&server);
    while start.elapsed().as_millis() < 5_000 {
        assert_eq!(http.request("PUT", &format!("{INSTANCE}/beat?{query}")).json()["code"], 10_200);
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
    assert_eq!(get_instance_list(&server, name)["hosts"].as_array().map(Vec::len), Some(1));
}

#[test]
fn services_are_created_updated_read_and_deleted() {
    let server = shared_server();
    let path = "/nacos/v1/ns/service?serviceName=http_made";
    assert_eq!(send(&server, "GET", path).status, 400);
    let create =
        format!("{path}&protectThreshold=0.8&metadata=a=b&selector=%7B%22type%22:%22none%22%7D");
    assert_eq!(send_ok(&server, "POST", &create).text(), "ok");
    assert_eq!(send(&server, "POST", &create).status, 400, "the service already exists");
    let detail = send_ok(&server, "GET", path).json();
    assert_eq!((&detail["name"], &detail["protectThreshold"]), (&json!("http_made"), &json!(0.8)));
    send_ok(&server, "PUT", &format!("{path}&protectThreshold=0.1"));
    let detail = send_ok(&server, "GET", "/nacos/v2/ns/service?serviceName=http_made").json();
    assert_eq!(
        (&detail["data"]["protectThreshold"], &detail["data"]["metadata"]),
        (&json!(0.1), &json!({}))
    );
    let rejected = send(
        &server,
        "POST",
        "/nacos/v1/ns/service?serviceName=x&selector=%7B%22type%22:%22y%22%7D",
    );
    assert_eq!(rejected.status, 400);
    // As in Nacos, an explicitly created service is persistent and rejects ephemeral instances.
    let rejected = send(&server, "POST", &format!("{INSTANCE}?serviceName=http_made&ip=1&port=1"));
    assert!(rejected.status == 400 && rejected.text().contains("is persistent service"));
    let (client, name) = (client(&server), service("http_made"));
    assert!(client.register(&name, &instance("10.0.0.1", 1, &[])).is_err());
    assert_eq!(send_ok(&server, "DELETE", path).text(), "ok");
    assert_eq!(send(&server, "DELETE", path).status, 400);
}

#[test]
fn registered_instance_is_listed_whichever_core_gets_the_query() {
    let server = shared_server();
    for number in 0..32 {
        let name = format!("http_core_{number}");
        send_ok(&server, "POST", &format!("{INSTANCE}?serviceName={name}&ip=10.0.0.1&port=80"));
        for _ in 0..3 {
            assert_eq!(listed_hosts(&server, &name), ["10.0.0.1"]);
        }
    }
}

#[test]
fn persistent_instances_need_no_heartbeats_or_client() {
    let server = shared_server();
    let name = "http_persistent";
    let query = format!("serviceName={name}&ip=127.1.0.1&port=80&ephemeral=False&metadata=p=1");
    assert_eq!(send_ok(&server, "POST", &format!("{INSTANCE}?{query}")).text(), "ok");
    let host = get_instance_list(&server, name)["hosts"][0].clone();
    assert_eq!((&host["ephemeral"], &host["metadata"]["p"]), (&json!(false), &json!("1")));
    assert_eq!(host["instanceId"], format!("127.1.0.1#80#DEFAULT#DEFAULT_GROUP@@{name}"));
    let other = format!("{INSTANCE}?serviceName={name}&ip=127.1.0.2&port=80");
    let rejected = send(&server, "POST", &other);
    assert!(rejected.status == 400 && rejected.text().contains("is persistent service"));
    let query = query.replace("False", "false");
    for _ in 0..2 {
        assert_eq!(send_ok(&server, "DELETE", &format!("{INSTANCE}?{query}")).text(), "ok");
        assert_eq!(listed_hosts(&server, name), [""; 0]);
    }
}

#[test]
fn server_reports_its_status_address_and_namespaces() {
    let server = shared_server();
    assert_eq!(
        send_ok(&server, "GET", "/nacos/v1/ns/operator/metrics").text(),
        r#"{"status":"UP"}"#
    );
    let path = "/nacos/v1/ns/operator/metrics?onlyStatus=false";
    assert!(send_ok(&server, "GET", path).json()["serviceCount"].is_u64());
    let servers = send_ok(&server, "GET", "/nacos/serverlist");
    assert_eq!(servers.text(), format!("127.0.0.1:{}\n", server.http_port()));
    let namespaces =
        send_ok(&server, "GET", "/nacos/v1/console/namespaces?username=&password=").json();
    assert_eq!(
        (&namespaces["code"], &namespaces["data"][0]["namespace"]),
        (&json!(200), &json!("public"))
    );
    for path in ["/nacos/v2/console/namespace/list", "/v3/console/core/namespace/list"] {
        // In Nacos 3.x the second path is on the console's own port, without a context path.
        let full_path =
            if path.starts_with("/nacos") { path.to_owned() } else { format!("/nacos{path}") };
        assert_eq!(send_ok(&server, "GET", &full_path).json()["data"][0]["namespace"], "public");
    }
}

#[test]
fn v3_lists_without_a_cluster_have_every_cluster() {
    let server = shared_server();
    for (port, cluster) in [(1, "east"), (2, "west")] {
        let query =
            format!("serviceName=http_zoned&ip=192.0.2.1&port={port}&clusterName={cluster}");
        send_ok(&server, "POST", &format!("/nacos/v3/client/ns/instance?{query}"));
    }

    for api in ["client", "admin"] {
        for (filter, count) in [("", 2), ("&clusterName=", 2), ("&clusterName=east", 1)] {
            let path = format!("/nacos/v3/{api}/ns/instance/list?serviceName=http_zoned{filter}");
            assert_eq!(get_data(&server, &path).as_array().map(Vec::len), Some(count), "{path}");
        }
    }
}

#[test]
fn console_deletes_only_persistent_instances() {
    let server = shared_server();
    let query = "serviceName=http_console_delete&ip=127.0.0.1&port=1";
    send_ok(&server, "POST", &format!("{INSTANCE}?{query}&ephemeral=false"));

    let delete = format!("/v3/console/ns/instance?{query}");
    assert_eq!(send(&server, "DELETE", &format!("{delete}&ephemeral=true")).status, 400);
    assert_eq!(listed_hosts(&server, "http_console_delete").len(), 1);
    send_ok(&server, "DELETE", &delete);
    assert_eq!(listed_hosts(&server, "http_console_delete").len(), 0);
}
