//! Client addresses behind proxies: the PROXY protocol, `X-Forwarded-For`, and login throttling.

use crate::wire::auth::{AuthServer, post};
use crate::wire::support::{WAIT, client, metric, service, until, until_metric};
use nacre_client::{Client, Profile, instance};
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::request;
use nacre_testkit::server::{Server, free_port, setting_args};
use nacre_testkit::timeline::expect_rows;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::thread;

const TRUST_LOOPBACK: &str = "nacre.proxy-protocol.trusted-proxies=127.0.0.0/24";
const OPTIONAL: &str = "nacre.proxy-protocol.optional=true";

const TEXT_HEADER: &[u8] = b"PROXY TCP4 192.0.2.7 192.0.2.1 4000 8848\r\n";
const BINARY_HEADER: &[u8] =
    b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x07\xc0\0\x02\x01\x0f\xa0\x22\x90";

const CONFIG: &str = "/nacos/v1/cs/configs?dataId=app&group=g";

fn start(settings: &[&str]) -> Server {
    Server::start_with(&setting_args(settings))
}

/// Publishes a config whose beta release only 192.0.2.7 receives.
fn publish_beta(server: &Server) {
    request(server, "POST", CONFIG).form(&[("content", "formal")]).send_ok();
    let beta = request(server, "POST", CONFIG).header("betaIps", "192.0.2.7");
    beta.form(&[("content", "beta")]).send_ok();
}

fn header_count(outcome: &str) -> String {
    format!("nacre_proxy_headers_total{{outcome=\"{outcome}\"}}")
}

/// Forwards one connection to `target`, after `header` in single bytes. Returns its own address.
pub fn relay_once(target: SocketAddr, header: &[u8]) -> SocketAddr {
    let header = header.to_vec();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a listener");
    let address = listener.local_addr().expect("an address");
    let copy = |mut from: &TcpStream, mut to: &TcpStream| {
        let _ = io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Both);
    };
    thread::spawn(move || {
        let (client, _) = listener.accept().expect("a client");
        let mut server = TcpStream::connect(target).expect("connect");
        server.set_nodelay(true).expect("set nodelay");
        header.chunks(1).for_each(|byte| server.write_all(byte).expect("send the header"));
        thread::scope(|scope| {
            scope.spawn(|| copy(&client, &server));
            copy(&server, &client);
        });
    });
    address
}

/// Sends `bytes`, and returns what arrives until the server closes the connection.
fn send_until_closed(port: u16, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("connect");
    stream.set_read_timeout(Some(WAIT)).expect("set a timeout");
    stream.write_all(bytes).expect("send");

    let mut received = Vec::new();
    if let Err(error) = stream.read_to_end(&mut received) {
        assert_eq!(error.kind(), io::ErrorKind::ConnectionReset, "port {port} stays open");
    }
    received
}

fn both_ports(server: &Server) -> [u16; 2] {
    [server.http_port(), server.grpc_address().port()]
}

#[test]
fn header_sets_the_address_of_http_and_grpc_clients() {
    let server = start(&[TRUST_LOOPBACK, OPTIONAL]);
    publish_beta(&server);

    for header in [TEXT_HEADER, BINARY_HEADER] {
        let mut http = RawConnection::connect(&server);
        http.send(header);
        assert_eq!(http.request("GET", CONFIG).text(), "beta");

        let relay = relay_once(([127, 0, 0, 1], server.http_port()).into(), header);
        assert_eq!(request(relay, "GET", CONFIG).send().text(), "beta");

        let relay = relay_once(server.grpc_address(), header);
        let client = Client::connect(relay, Profile::default()).expect("connect");
        let id = client.connection_id().expect("a connection id");
        assert!(id.ends_with("_192.0.2.7_4000"), "{id}");
    }
    assert_eq!(request(&server, "GET", CONFIG).send().text(), "formal");
    assert_eq!(metric(&server, &header_count("accepted")), 6.0);
}

#[test]
fn provider_behind_a_proxy_does_not_need_its_own_service() {
    let server = start(&[TRUST_LOOPBACK, OPTIONAL]);
    let consumer = client(&server);
    consumer.subscribe(&service("needed"), "").expect("subscribe");

    let relay = relay_once(server.grpc_address(), TEXT_HEADER);
    let provider = Client::connect(relay, Profile::default()).expect("connect");
    for name in ["own", "needed"] {
        provider.register(&service(name), &instance("127.0.0.1", 1, &[])).expect("register");
        provider.subscribe(&service(name), "").expect("subscribe");
    }
    provider.kill();

    let outage = &expect_rows(&server, "kind=outage", &["service-down"])[0];
    assert_eq!([&outage["serviceCount"], &outage["count"]], [1, 1]);
}

#[test]
fn drain_is_not_confirmed_just_after_the_restart_of_a_proxy() {
    let server = start(&[TRUST_LOOPBACK, OPTIONAL]);
    let direct = client(&server);
    direct.register(&service("orders"), &instance("127.0.0.1", 1, &[])).expect("register");
    direct.subscribe(&service("orders"), "").expect("subscribe");
    let hook = |seconds: u16| {
        let target = format!("/nacos/v3/client/ns/drain?force=true&waitSeconds={seconds}");
        request(&server, "POST", &target).send()
    };

    until("a restart is detected", || {
        let proxied =
            [TEXT_HEADER, b"PROXY TCP4 192.0.2.8 192.0.2.1 4000 8848\r\n"].map(|header| {
                let relay = relay_once(server.grpc_address(), header);
                let subscriber = Client::connect(relay, Profile::default()).expect("connect");
                subscriber.subscribe(&service("orders"), "").expect("subscribe");
                subscriber
            });
        proxied.into_iter().for_each(Client::kill);
        hook(0).text().contains("subscribers may be reconnecting")
    });
    assert_eq!(hook(20).data()["delivery"]["acknowledged"], 1);
}

#[test]
fn proxy_can_forward_grpc_as_a_stream_and_http_as_requests() {
    let server = start(&[
        "nacre.proxy-protocol.grpc.trusted-proxies=127.0.0.1",
        "nacre.http.trusted-proxies=127.0.0.1",
    ]);
    publish_beta(&server);

    let forwarded = request(&server, "GET", CONFIG).header("x-forwarded-for", "192.0.2.7");
    assert_eq!(forwarded.send().text(), "beta");

    let relay = relay_once(server.grpc_address(), TEXT_HEADER);
    let client = Client::connect(relay, Profile::default()).expect("connect");
    assert!(client.connection_id().expect("a connection id").ends_with("_192.0.2.7_4000"));
    assert!(Client::connect(server.grpc_address(), Profile::default()).is_err());

    send_until_closed(server.http_port(), TEXT_HEADER);
    until_metric(&server, &header_count("untrusted"), 1.0);
}

#[test]
fn header_from_an_unlisted_address_is_rejected_and_explained() {
    for settings in [&[][..], &["nacre.proxy-protocol.trusted-proxies=192.0.2.0/24"]] {
        let server = start(settings);
        publish_beta(&server);

        let get = format!("GET {CONFIG} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
        for header in [TEXT_HEADER, BINARY_HEADER] {
            for port in both_ports(&server) {
                let response = send_until_closed(port, &[header, get.as_bytes()].concat());
                assert!(!response.ends_with(b"beta"));
            }
        }
        until_metric(&server, &header_count("untrusted"), 4.0);
        until("a warning", || server.log().contains("but is not in nacre.proxy-protocol"));
    }
}

#[test]
fn listed_address_must_send_a_header() {
    let server = Server::spawn_on(free_port(), &setting_args(&[TRUST_LOOPBACK]));
    until("the node serves", || server.log().contains("nacre serves"));
    let get = b"GET /nacos/actuator/health HTTP/1.1\r\nhost: localhost\r\n\r\n";
    assert_eq!(send_until_closed(server.http_port(), get), b"");
    send_until_closed(server.grpc_address().port(), b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");

    let mut http = RawConnection::connect(&server);
    http.send(TEXT_HEADER);
    let metrics = http.request("GET", "/nacos/actuator/prometheus");
    assert!(metrics.text().contains(&format!("{} 2\n", header_count("missing"))));
    until("a warning", || server.log().contains("sent no PROXY header"));
}

#[test]
fn malformed_long_and_slow_headers_end_their_connections() {
    let server = start(&[TRUST_LOOPBACK, OPTIONAL]);
    let long = [&BINARY_HEADER[..14], &[0xff, 0xff], &[0; 3_000]].concat();

    thread::scope(|scope| {
        for port in both_ports(&server) {
            for header in [b"PROXY TCP4 nonsense\r\n", &long[..], &TEXT_HEADER[..20]] {
                scope.spawn(move || send_until_closed(port, header));
            }
        }
    });
    assert_eq!(metric(&server, &header_count("malformed")), 4.0);
}

#[test]
fn proxied_client_cannot_create_the_first_administrator() {
    let server = start(&[TRUST_LOOPBACK, OPTIONAL, "nacos.core.auth.enabled=true"]);
    let mut http = RawConnection::connect(&server);
    http.send(TEXT_HEADER);
    assert_eq!(http.request("POST", "/nacos/v3/auth/user/admin?password=first-secret").status, 403);
}

#[test]
fn trusted_http_proxies_can_be_a_network() {
    let server = start(&["nacre.http.trusted-proxies=127.0.0.0/24"]);
    publish_beta(&server);
    let forwarded = request(&server, "GET", CONFIG).header("x-forwarded-for", "192.0.2.7");
    assert_eq!(forwarded.send().text(), "beta");
}

#[test]
fn outdated_passwords_lock_out_no_other_client_of_their_address() {
    let auth = AuthServer::start();
    auth.create_user("app", "dev:*:*", "r");
    auth.admin_ok("PUT", "/nacos/v3/auth/user", "username=app&newPassword=new-secret");
    let log_in = |form: &str| post(&auth.server, "/nacos/v1/auth/login", form, "").status;

    for _ in 0..20 {
        for user in ["app", "removed1", "removed2", "removed3", "removed4"] {
            assert_eq!(log_in(&format!("username={user}&password=app-pw")), 403);
        }
    }
    assert_eq!(log_in("username=app&password=new-secret"), 200);
}
