//! Tests of the address server (`http-api.md` 10.3), which stores a server list per product.
//! Reading a list needs no token.

use crate::wire::auth::AuthServer;
use crate::wire::support::*;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{send, send_ok};
use nacre_testkit::server::Server;

const NODES_PATH: &str = "/nacos/v1/as/nodes";

fn request(server: &Server, method: &str, target: &str) -> (u16, String) {
    let response = send(server, method, target);
    (response.status, response.text().to_owned())
}

fn reply(status: u16, text: &str) -> (u16, String) {
    (status, text.to_owned())
}

#[test]
fn server_list_is_created_read_and_deleted() {
    let mut server = Server::start();
    let list = "/shop/east";
    assert_eq!(request(&server, "GET", list), reply(404, "product=shop not found."));
    let put = format!(
        "{NODES_PATH}?product=shop&cluster=east&ips=10.0.0.1:8848,10.0.0.2,%5Bfe80::1%5D:9"
    );
    let done = "product=shop,cluster=east; put success with size=3";
    assert_eq!(request(&server, "POST", &put), reply(200, done));
    let all = "10.0.0.1:8848\n10.0.0.2:8848\n[fe80::1]:9\n";
    assert_eq!(request(&server, "GET", list), reply(200, all));
    assert_eq!(request(&server, "POST", list), reply(200, all), "any method, as Nacos");
    let response = send_ok(&server, "GET", &format!("{NODES_PATH}?product=shop&cluster=east"));
    assert_eq!(response.text(), all);
    let west = "product=shop,cluster=west not found.";
    assert_eq!(request(&server, "GET", "/shop/west"), reply(404, west));
    assert_eq!(request(&server, "GET", "/shop/east%2Cwest").0, 404);
    // The servers are persistent instances in the registry, always healthy: they are not checked.
    let instances = "/nacos/v1/ns/instance/list?serviceName=nacos.as.shop&clusters=east";
    let host = send_ok(&server, "GET", instances).json()["hosts"][0].clone();
    assert_eq!((&host["ephemeral"], &host["healthy"]), (&false.into(), &true.into()), "{host}");
    assert_eq!(
        (&host["metadata"]["app"], &host["metadata"]["tenant"]),
        (&"shop".into(), &"public".into())
    );
    server.kill_and_restart();
    assert_eq!(request(&server, "GET", list), reply(200, all), "after a crash");
    let delete_target = |ips: &str| format!("{NODES_PATH}?product=shop&cluster=east&ips={ips}");
    let deleted = "product=shop, cluster=east delete success.";
    assert_eq!(
        request(&server, "DELETE", &delete_target("10.0.0.1:8848,10.0.0.9")),
        reply(200, deleted)
    );
    assert_eq!(request(&server, "GET", list), reply(200, "10.0.0.2:8848\n[fe80::1]:9\n"));
    assert_eq!(
        request(&server, "DELETE", &delete_target("10.0.0.2,%5Bfe80::1%5D:9")),
        reply(200, deleted)
    );
    assert_eq!(request(&server, "GET", list), reply(200, ""), "an existing, empty list");
}

#[test]
fn default_list_is_this_node_until_servers_are_added() {
    let server = Server::start();
    let own = format!("127.0.0.1:{}\n", server.http_port());
    assert_eq!(send_ok(&server, "GET", "/nacos/serverlist?namespace=dev").text(), own);
    let other = send(&server, "GET", "/nacos/other.html");
    assert!(other.status == 404 && other.text().contains("unknown path: "), "{other:?}");
    let done = "product=nacos,cluster=serverlist; put success with size=1";
    assert_eq!(request(&server, "POST", &format!("{NODES_PATH}?ips=10.0.0.1")), reply(200, done));
    assert_eq!(send_ok(&server, "GET", "/nacos/serverlist").text(), "10.0.0.1:8848\n");
    let other = "product=nacos,cluster=other.html not found.";
    assert_eq!(request(&server, "GET", "/nacos/other.html"), reply(404, other));
    let deleted = "product=nacos, cluster=serverlist delete success.";
    assert_eq!(
        request(&server, "DELETE", &format!("{NODES_PATH}?ips=10.0.0.1:8848")),
        reply(200, deleted)
    );
    assert_eq!(send_ok(&server, "GET", "/nacos/serverlist").text(), own);
}

#[test]
fn invalid_addresses_are_named_in_the_error() {
    let server = shared_server();
    let missing =
        "Required request parameter 'ips' for method parameter type String is not present";
    let response = send(&server, "POST", NODES_PATH);
    assert_eq!((response.status, &response.json()["message"]), (400, &missing.into()));
    let many = vec!["10.0.0.1"; 257].join(",");
    for (method, query, text) in [
        ("POST", "ips=", "ips must not be empty."),
        ("POST", "ips=10.0.0.1,shop,10.0.0.2:x", "illegal ip: shop,10.0.0.2:x"),
        ("POST", &format!("ips={many}"), "more than 256 ips"),
        ("DELETE", "product=as_nobodys&ips=10.0.0.1", "product=as_nobodys not found."),
    ] {
        let status = if method == "DELETE" { 404 } else { 400 };
        assert_eq!(request(&server, method, &format!("{NODES_PATH}?{query}")), reply(status, text));
    }
    for (product, cluster) in [("a%20b", "c"), ("as_nobodys", "a_b"), ("as_nobodys", "a%2Cb")] {
        let target = format!("{NODES_PATH}?product={product}&cluster={cluster}&ips=10.0.0.1");
        let (status, text) = request(&server, "POST", &target);
        let is_named = text.contains("illegal") || text.contains("0-9a-zA-Z-");
        assert!(status == 400 && is_named, "{status} {text}");
    }
    let nothing = "product=as_nobodys not found.";
    assert_eq!(
        request(&server, "GET", "/as_nobodys/c"),
        reply(404, nothing),
        "nothing was created"
    );
    assert_eq!(send(&server, "PUT", NODES_PATH).status, 405);
}

#[test]
fn lists_are_public_but_writes_require_an_administrator() {
    let auth = AuthServer::start();
    let mut http = RawConnection::connect(&auth.server);
    let put = format!("{NODES_PATH}?product=shop&ips=10.0.0.1");
    let writer = auth.create_user("writer", "public:*:*", "rw");
    for lines in [String::new(), format!("accessToken: {writer}\r\n")] {
        assert_eq!(http.request_with("POST", &put, &lines, b"").status, 403);
        assert_eq!(http.request_with("DELETE", &put, &lines, b"").status, 403);
    }
    let lines = format!("accessToken: {}\r\n", auth.admin_token);
    assert_eq!(http.request_with("POST", &put, &lines, b"").status, 200);
    assert_eq!(http.request("GET", "/shop/serverlist").text(), "10.0.0.1:8848\n");
}
