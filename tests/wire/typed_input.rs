//! Searches, existence checks and lists with the irregular input that users and scripts send.

use nacre_testkit::http::{self, send_ok};
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use serde_json::{Value, json};

fn publish(server: &Server, data_id: &str, fields: &[(&str, &str)]) {
    let name = [("dataId", data_id), ("group", "G")];
    http::request(server, "POST", "/nacos/v1/cs/configs").query(&name).form(fields).send_ok();
}

fn get(server: &Server, target: &str) -> (u16, String) {
    let response = http::request(server, "GET", target).send();
    (response.status, response.text().to_owned())
}

#[test]
fn beta_release_ip_lists_are_normalized_or_rejected() {
    let server = Server::start();
    let target = "/nacos/v3/admin/cs/config/gray?dataId=a&groupName=G&grayName=beta";
    let release = |addresses| {
        let rule = [("grayType", "beta"), ("grayVersion", "1.0.0"), ("grayRuleExp", addresses)];
        http::request(&server, "POST", target).query(&rule).form(&[("content", addresses)]).send()
    };
    publish(&server, "a", &[("content", "formal")]);
    for addresses in ["::1, 127.0.0.1", "::1，127.0.0.1", "::1\r\n127.0.0.1\n", "::1 127.0.0.1;"] {
        assert_eq!(release(addresses).status, 200, "{addresses}");
        assert_eq!(get(&server, "/nacos/v1/cs/configs?dataId=a&group=G").1, addresses);
        let stored = send_ok(&server, "GET", "/nacos/v1/cs/configs?dataId=a&group=G&beta=true");
        assert_eq!(stored.json()["data"]["betaIps"], "::1,127.0.0.1");
    }
    for addresses in ["10.0.0.0/24", "127.0.0.1,10.0.0.256", "10.0.0.1:80", "10.0.0.*", "，"] {
        let response = release(addresses);
        assert_eq!(response.status, 400, "{addresses}");
        assert!(response.text().contains("is not an IP address"), "{}", response.text());
    }
    let target = "/nacos/v1/cs/configs?dataId=b&group=G";
    let beta = http::request(&server, "POST", target).header("betaIps", "::1，127.0.0.1");
    beta.form(&[("content", "beta")]).send_ok();
    assert_eq!(get(&server, target).1, "beta");
}

#[test]
fn configs_are_searched_by_content_or_tag_and_exported_by_id() {
    let server = Server::start();
    publish(&server, "app", &[("content", "url: jdbc:mysql://db"), ("config_tags", "x，y z")]);
    publish(&server, "other", &[("content", "other")]);
    let search = "/nacos/v2/cs/config/searchDetail?dataId=&group=&tenant=&pageNo=1&pageSize=9";
    let mut id = Value::Null;
    for filter in ["config_detail=*jdbc*", "config_detail=&config_tags=w%0Ay+z"] {
        let page = send_ok(&server, "GET", &format!("{search}&{filter}")).json();
        assert_eq!(
            (&page["totalCount"], &page["pageItems"][0]["dataId"]),
            (&json!(1), &json!("app"))
        );
        id = page["pageItems"][0]["id"].clone();
    }
    let id = id.to_string().replace('"', "");
    let export = format!("/nacos/v1/cs/configs?export=true&dataId=other&appName=x&ids=,{id},+");
    let archive = send_ok(&server, "GET", &export).body;
    let has = |name: &str| archive.windows(name.len()).any(|part| part == name.as_bytes());
    assert_eq!((has("G/app"), has("G/other")), (true, false));
}

#[test]
fn services_are_found_by_text_and_by_regular_expression() {
    let server = Server::start();
    for name in ["orders", "order-api", "pay", "a$b(c"] {
        let instance = [("serviceName", name), ("ip", "127.0.0.1"), ("port", "1")];
        http::request(&server, "POST", "/nacos/v1/ns/instance").form(&instance).send_ok();
    }
    let count = |filter: &[(&str, &str)]| {
        let list = http::request(&server, "GET", "/nacos/v1/ns/catalog/services?pageSize=1");
        list.query(filter).send_ok().json()["count"].take()
    };
    until("all are listed", || count(&[]) == 4);
    let (long, complex) = (format!("{}pay", "x?".repeat(256)), "(x{999}){999}|pay");
    for (pattern, expected) in [
        ("order*", 2),
        ("ord.*api", 1),
        ("*order*", 2),
        ("^pay|s$", 2),
        ("ORD.*", 0),
        ("a$b(", 1),
        (&long, 0),
        (complex, 0),
    ] {
        assert_eq!(count(&[("serviceNameParam", pattern)]), expected, "{pattern}");
    }
    assert_eq!(count(&[("serviceNameParam", "ORD.*"), ("ignoreCase", "true")]), 2);
    assert_eq!(count(&[("groupNameParam", "DEF.*UP"), ("hasIpCount", "true")]), 4);
}

#[test]
fn lookups_of_missing_objects_respond_as_nacos_does() {
    let server = Server::start();
    for target in [
        "users?username=alice&password=made-up-123",
        "roles?role=dev&username=alice",
        "permissions?role=dev&resource=dev:*:*&action=r",
    ] {
        send_ok(&server, "POST", &format!("/nacos/v1/auth/{target}"));
    }
    for (target, data) in [
        ("v1/auth/permissions?role=dev&resource=dev:*:*&action=r", json!(true)),
        ("v1/auth/permissions?role=dev&resource=dev:*:*&action=w", json!(false)),
        ("v3/console/cs/config?dataId=none&groupName=G", Value::Null),
        ("v2/cs/history?dataId=a&group=G&nid=987654", Value::Null),
        ("v3/admin/core/namespace/check?namespaceId=", json!(0)),
    ] {
        let response = send_ok(&server, "GET", &format!("/nacos/{target}")).json();
        assert_eq!((&response["code"], &response["data"]), (&json!(0), &data), "{target}");
    }
    assert_eq!(get(&server, "/nacos/v1/cs/history?dataId=a&group=G&nid=9"), (200, String::new()));
    for (target, status) in [
        ("v1/ns/catalog/service?serviceName=none", 404),
        ("v1/ns/catalog/instances?serviceName=none&clusterName=DEFAULT&pageNo=1&pageSize=9", 404),
        ("v2/ns/catalog/instances?serviceName=none&pageNo=1&pageSize=9", 200),
        ("v3/console/ns/service?serviceName=none", 404),
        ("v3/admin/ns/service?serviceName=none", 400),
        ("v3/admin/cs/config?dataId=none&groupName=G", 404),
    ] {
        assert_eq!(get(&server, &format!("/nacos/{target}")).0, status, "{target}");
    }
}
