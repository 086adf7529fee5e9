//! Replays the requests of nacos-coredns-plugin and checks the fields it reads (`ecosystem.md` 7).

use crate::wire::auth::AuthServer;
use crate::wire::support::*;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::send_ok;
use serde_json::{Value, json};

const PLUGIN_HEADERS: &str =
    "user-agent: Go-http-client/1.1\r\nclient-version: Nacos-DNS:v1.0.1\r\n";
const API: &str = "/nacos/v1/ns/api";

fn get_as_plugin(http: &mut RawConnection, call: &str) -> Value {
    let response = http.request_with("GET", &format!("{API}/{call}"), PLUGIN_HEADERS, b"");
    assert_eq!(response.status, 200, "{}", response.text_lossy());
    response.json()
}

#[test]
fn coredns_plugin_gets_service_names_and_instances() {
    let server = shared_server();
    for instance in ["coredns_a&ip=10.0.0.1&port=80&weight=2.5", "coredns_b&ip=10.0.0.2&port=81"] {
        send_ok(&server, "POST", &format!("/nacos/v1/ns/instance?serviceName={instance}"));
    }
    let mut http = RawConnection::connect(&server);
    let names = get_as_plugin(&mut http, "allDomNames?udpPort=55021");
    let public = names["doms"]["public"].as_array().expect("names of a namespace");
    assert!(["coredns_a", "coredns_b"].iter().all(|name| public.contains(&json!(name))), "{names}");
    assert!(names["count"].as_u64() >= Some(2), "{names}");

    let list = get_as_plugin(&mut http, "srvIPXT?clientIP=10.0.0.9&dom=coredns_a&udpPort=55021");
    assert_eq!((&list["dom"], &list["cacheMillis"]), (&json!("coredns_a"), &json!(3_000)));
    assert_eq!(list["hosts"].as_array().map(Vec::len), Some(1), "{list}");
    let host = &list["hosts"][0];
    let read = ["ip", "port", "weight", "valid"].map(|key| &host[key]);
    assert_eq!(read, [&json!("10.0.0.1"), &json!(80), &json!(2.5), &json!(true)]);
    let nothing = get_as_plugin(&mut http, "srvIPXT?dom=coredns_none&udpPort=55021");
    assert_eq!(nothing["hosts"], json!([]));
}

#[test]
fn coredns_plugin_sees_only_readable_services() {
    let auth = AuthServer::start();
    for service in ["a", "b"] {
        let instance = format!("serviceName={service}&ip=10.0.0.1&port=80");
        auth.admin_ok("POST", "/nacos/v3/client/ns/instance", &instance);
    }
    let token = auth.create_user("of-a", "public:*:naming/a", "r");
    let get = |call: &str, token: &str| auth.send("GET", &format!("{API}/{call}"), "", token);
    for call in ["allDomNames", "srvIPXT?dom=a"] {
        assert_eq!(get(call, "").status, 403, "{call}");
        assert_eq!(get(call, &token).status, 200, "{call}");
    }
    assert_eq!(get("allDomNames", &token).json()["doms"], json!({"public": ["a"]}));
    assert_eq!(get("srvIPXT?dom=b", &token).status, 403);
}
