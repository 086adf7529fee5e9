//! DNS tests with hand-built packets: names, negative answers, long lists, forwarding and restarts.

use crate::wire::support::*;
use nacre_testkit::http::send_ok;
use nacre_testkit::server::{Server, free_port};
use std::io::{Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

const A: u16 = 1;
const CNAME: u16 = 5;
const SOA: u16 = 6;
const TXT: u16 = 16;
const AAAA: u16 = 28;
const SRV: u16 = 33;
const OPT: u16 = 41;

const NO_ERROR: u8 = 0;
const SERVFAIL: u8 = 2;
const NXDOMAIN: u8 = 3;
const NOTIMP: u8 = 4;
const REFUSED: u8 = 5;

/// Metadata that keeps an instance alive without heartbeats for the duration of a test.
const LONG_LIVED: &str = "metadata=%7B%22preserved.heart.beat.timeout%22%3A%22600000%22%2C\
                    %22preserved.ip.delete.timeout%22%3A%22600000%22%7D";

/// A record: its section (0 answer, 1 authority, 2 additional), type, TTL and data.
type Record = (usize, u16, u32, Vec<u8>);

#[derive(Debug)]
struct DnsResponse {
    id: [u8; 2],
    is_truncated: bool,
    checking_disabled: bool,
    code: u8,
    records: Vec<Record>,
    bytes: usize,
}

impl DnsResponse {
    fn parse(bytes: &[u8]) -> Self {
        assert_eq!(bytes[2] & 0x80, 0x80, "an answer");
        let counts: Vec<_> =
            [6, 8, 10].map(|at| u16::from_be_bytes([bytes[at], bytes[at + 1]])).into();
        let skip_name = |mut at: usize| loop {
            match bytes[at] {
                0 => return at + 1,
                0xc0.. => return at + 2,
                length => at += 1 + usize::from(length),
            }
        };
        let mut at = if bytes[5] == 1 { skip_name(12) + 4 } else { 12 };
        let mut records = Vec::new();
        for (section, count) in counts.into_iter().enumerate() {
            for _ in 0..count {
                at = skip_name(at);
                let number = |at| u16::from_be_bytes([bytes[at], bytes[at + 1]]);
                let ttl = u32::from(number(at + 4)) << 16 | u32::from(number(at + 6));
                let end = at + 10 + usize::from(number(at + 8));
                records.push((section, number(at), ttl, bytes[at + 10..end].to_vec()));
                at = end;
            }
        }
        assert_eq!(at, bytes.len(), "no trailing bytes");
        let (is_truncated, code) = (bytes[2] & 2 != 0, bytes[3] & 15);
        Self {
            id: [bytes[0], bytes[1]],
            is_truncated,
            checking_disabled: bytes[3] & 0x10 != 0,
            code,
            records,
            bytes: bytes.len(),
        }
    }

    fn record_data(&self, section: usize, kind: u16) -> Vec<&[u8]> {
        let records = self.records.iter().filter(|record| (record.0, record.1) == (section, kind));
        records.map(|record| &record.3[..]).collect()
    }

    fn last_octets(&self) -> Vec<u8> {
        let mut hosts: Vec<_> = self.record_data(0, A).iter().map(|data| data[3]).collect();
        hosts.sort_unstable();
        hosts
    }
}

fn encode_query(name: &str, kind: u16, edns_bytes: Option<u16>) -> Vec<u8> {
    let mut bytes = vec![0xab, 0xcd, 1, 0, 0, 1, 0, 0, 0, 0, 0, u8::from(edns_bytes.is_some())];
    for label in name.split('.') {
        bytes.push(label.len() as u8);
        bytes.extend_from_slice(label.as_bytes());
    }
    bytes.push(0);
    bytes.extend_from_slice(&kind.to_be_bytes());
    bytes.extend_from_slice(&[0, 1]);
    if let Some(max_bytes) = edns_bytes {
        bytes.extend_from_slice(&[0, 0, 41]);
        bytes.extend_from_slice(&max_bytes.to_be_bytes());
        bytes.extend_from_slice(&[0; 6]);
    }
    bytes
}

struct DnsNode {
    server: Server,
    dns: SocketAddr,
}

impl DnsNode {
    fn start(more: &[&str]) -> Self {
        let dns = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let port = format!("nacre.dns.port={}", dns.port());
        let server = Server::start_with(&[&["-D", &port], more].concat());
        Self { server, dns }
    }

    /// Sends the query over UDP, and retries after a timeout as clients do.
    fn send(&self, query: &[u8]) -> DnsResponse {
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a port");
        socket.set_read_timeout(Some(Duration::from_secs(3))).expect("set a timeout");
        socket.connect(self.dns).expect("connect");
        let mut bytes = [0; 65_536];
        for _ in 0..5 {
            socket.send(query).expect("send");
            if let Ok(length) = socket.recv(&mut bytes) {
                return DnsResponse::parse(&bytes[..length]);
            }
        }
        panic!("no answer");
    }

    fn resolve(&self, name: &str, kind: u16) -> DnsResponse {
        self.send(&encode_query(name, kind, Some(4_096)))
    }

    fn send_over_tcp(&self, queries: &[Vec<u8>]) -> Vec<DnsResponse> {
        let mut stream = TcpStream::connect(self.dns).expect("connect");
        stream.set_read_timeout(Some(WAIT)).expect("set a timeout");
        let framed = queries.iter().flat_map(|query| length_prefixed(query));
        stream.write_all(&framed.collect::<Vec<_>>()).expect("send");
        queries
            .iter()
            .map(|_| DnsResponse::parse(&read_framed(&mut stream).expect("an answer")))
            .collect()
    }

    /// Retries while the response code is SERVFAIL, which a node returns shortly after it starts.
    fn resolve_when_ready(&self, name: &str, kind: u16) -> DnsResponse {
        let deadline = Instant::now() + WAIT;
        loop {
            let response = self.resolve(name, kind);
            if response.code != SERVFAIL {
                return response;
            }
            assert!(Instant::now() < deadline, "{name}: {response:?}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    fn register(&self, service: &str, more: &str) {
        let path =
            format!("/nacos/v1/ns/instance?serviceName={service}&port=80&{LONG_LIVED}&{more}");
        send_ok(&self.server, "POST", &path);
    }
}

fn length_prefixed(message: &[u8]) -> Vec<u8> {
    [&(message.len() as u16).to_be_bytes()[..], message].concat()
}

fn read_framed(stream: &mut TcpStream) -> std::io::Result<Vec<u8>> {
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut message = vec![0; usize::from(u16::from_be_bytes(length))];
    stream.read_exact(&mut message).map(|()| message)
}

#[test]
fn the_endpoints_of_a_private_mcp_server_are_not_resolved() {
    let auth = ["nacos.core.auth.enabled=true", "nacos.core.auth.admin.enabled=true"];
    let node = DnsNode::start(&["-D", auth[0], "-D", auth[1], "-D", "nacre.dns.namespaces=public"]);
    send_ok(&node.server, "POST", "/nacos/v3/auth/user/admin?password=first-secret");
    let send = |method, path: &str, pairs: &[(&str, &str)]| {
        let login = [("username", "nacos"), ("password", "first-secret")];
        let request = nacre_testkit::http::request(&node.server, method, &format!("/nacos{path}"));
        request.query(&[pairs, &login].concat()).send_ok();
    };
    let endpoint = r#"{"type":"DIRECT","data":{"address":"127.0.0.7","port":"1"}}"#;
    for name in ["open", "hidden"] {
        let server = serde_json::json!({
            "name": name, "protocol": "mcp-sse", "versionDetail": {"version": "1"},
            "remoteServerConfig": {"exportPath": "/sse"},
        })
        .to_string();
        let fields = [("serverSpecification", &*server), ("endpointSpecification", endpoint)];
        send("POST", "/v3/client/ai/mcp", &fields);
    }
    let resolve =
        |name| node.resolve_when_ready(&format!("{name}--1.mcp-endpoints.public.nacos"), A);
    nacre_testkit::wait::until("both resolve", || {
        ["open", "hidden"].into_iter().all(|name| resolve(name).last_octets() == [7])
    });
    send("PUT", "/v3/admin/ai/mcp/scope", &[("mcpName", "hidden"), ("scope", "PRIVATE")]);
    nacre_testkit::wait::until("NXDOMAIN when private", || resolve("hidden").code == NXDOMAIN);
    assert_eq!(resolve("open").last_octets(), [7]);
}

#[test]
fn all_spellings_of_a_service_name_resolve_to_its_healthy_instances() {
    let node = DnsNode::start(&[]);
    node.register("Order.Service", "ip=10.0.0.1");
    node.register("Order.Service", "ip=10.0.0.2&healthy=false");
    node.register("Order.Service", "ip=10.0.0.3&enabled=false");
    node.register("Order.Service", "ip=10.0.0.4&weight=0");
    node.register("Order.Service", "ip=2001:db8::5");
    node.register("Order.Service", "ip=10.0.0.6&groupName=other&namespaceId=dev_1");
    for name in [
        "order-service.nacos",
        "ORDER_service.default_group.Nacos",
        "order-service.default-group.public.nacos",
    ] {
        until(name, || node.resolve(name, A).last_octets() == [1]);
        let v6: IpAddr = "2001:db8::5".parse().unwrap();
        let IpAddr::V6(v6) = v6 else { unreachable!() };
        assert_eq!(node.resolve(name, AAAA).record_data(0, AAAA), [v6.octets()]);
    }
    until("another group", || {
        node.resolve("order-service.other.dev_1.nacos", A).last_octets() == [6]
    });
    let none = node.resolve("order-service.other.dev_1.nacos", AAAA);
    assert_eq!(
        (none.code, none.record_data(0, AAAA).len(), none.record_data(1, SOA).len()),
        (NO_ERROR, 0, 1)
    );
    // The node watches the service, so a change is visible without waiting for a cache expiry.
    node.register("Order.Service", "ip=10.0.0.7");
    until("the added instance", || node.resolve("order-service.nacos", A).last_octets() == [1, 7]);
    send_ok(
        &node.server,
        "DELETE",
        "/nacos/v1/ns/instance?serviceName=Order.Service&ip=10.0.0.1&port=80",
    );
    until("the deregistration", || node.resolve("order-service.nacos", A).last_octets() == [7]);
    let response = node.resolve("order-service.nacos", A);
    assert!((1..=30).contains(&response.records[0].2), "{response:?}");
    until_metric(&node.server, r#"nacre_dns_answers_total{code="noerror"}"#, 5.0);
}

#[test]
fn srv_targets_are_resolvable() {
    let node = DnsNode::start(&[]);
    node.register("srv", "ip=10.0.0.9&weight=2.5");
    for name in ["srv.nacos", "_http._tcp.srv.nacos"] {
        until(name, || node.resolve(name, SRV).record_data(0, SRV).len() == 1);
        let response = node.resolve(name, SRV);
        let expected = b"\0\0\0\xfa\0\x50\x0210\x010\x010\x019\x05nacos\0";
        assert_eq!(response.record_data(0, SRV), [&expected[..]]);
        assert_eq!(response.record_data(2, A), [[10, 0, 0, 9]], "additional section");
    }
    assert_eq!(node.resolve("10.0.0.9.nacos", A).last_octets(), [9]);
    assert_eq!(node.resolve("_http._tcp.srv.nacos", A).last_octets(), [0; 0]);
}

#[test]
fn nxdomain_is_returned_only_after_warm_up_and_for_absent_names() {
    let node = DnsNode::start(&[]);
    let first = node.resolve("nobody.nacos", A);
    assert_eq!((first.code, first.record_data(1, SOA).len()), (SERVFAIL, 0), "warm-up");
    node.register("somebody", "ip=10.0.0.1&groupName=some_group&namespaceId=space_1");
    let response = node.resolve_when_ready("nobody.nacos", A);
    assert_eq!((response.code, response.record_data(1, SOA).len()), (NXDOMAIN, 1));
    // Parents of existing names exist, although they have no records.
    for (name, code) in [
        ("space_1.nacos", NO_ERROR),
        ("some-group.space_1.nacos", NO_ERROR),
        ("some-group.nacos", NXDOMAIN),
        ("somebody.some-group.space_1.nacos", NO_ERROR),
        ("1.nacos", NO_ERROR),
        ("a.b.c.d.nacos", NXDOMAIN),
        ("nacos", NO_ERROR),
        ("example.com", REFUSED),
    ] {
        assert_eq!(node.resolve(name, AAAA).code, code, "{name}");
    }
    node.register("nobody", "ip=10.0.0.1");
    until("the new service resolves", || node.resolve("nobody.nacos", A).last_octets() == [1]);
}

#[test]
fn bracketed_addresses_and_host_names_are_resolved() {
    let node = DnsNode::start(&[]);
    node.register("six", "ip=%5B::1%5D");
    node.register("named", "ip=db.example");
    let loopback = std::net::Ipv6Addr::LOCALHOST.octets();
    until("the address", || node.resolve("six.nacos", AAAA).record_data(0, AAAA) == [loopback]);
    until("the alias", || {
        node.resolve("named.nacos", A).record_data(0, CNAME) == [b"\x02db\x07example\0"]
    });
    assert_eq!(node.resolve("named.nacos", SRV).record_data(0, SRV).len(), 1);
    assert_eq!(node.resolve("named.nacos", TXT).record_data(0, CNAME).len(), 1);
}

#[test]
fn cname_within_the_zone_is_followed_once() {
    let node = DnsNode::start(&[]);
    node.register("target", "ip=127.0.0.4");
    for (service, host, addresses) in [
        ("to-service", "target.nacos", &[[127, 0, 0, 4]][..]),
        ("to-address", "127.0.0.5.nacos", &[[127, 0, 0, 5]]),
        ("loop", "loop.nacos", &[]),
    ] {
        node.register(service, &format!("ip={host}"));
        until(service, || {
            let response = node.resolve(&format!("{service}.nacos"), A);
            response.record_data(0, CNAME).len() == 1 && response.record_data(0, A) == addresses
        });
    }
}

#[test]
fn responses_echo_dnssec_flags_and_errors_have_an_opt_record() {
    let node = DnsNode::start(&[]);
    for (opcode, code) in [(0, NO_ERROR), (5, NOTIMP)] {
        let mut query = encode_query("nacos", SOA, Some(4_096));
        let do_at = query.len() - 4;
        (query[2], query[3], query[do_at]) = (opcode << 3, 0x10, 0x80);
        let response = node.send(&query);
        let opt = response.records.iter().find(|record| record.1 == OPT).expect("an OPT record");
        assert_eq!((response.code, response.checking_disabled, opt.2), (code, true, 0x8000));
    }
}

#[test]
fn parent_domains_of_served_names_return_noerror() {
    let node = DnsNode::start(&["-D", "nacre.dns.namespaces=dev_1"]);
    for name in ["dev_1.nacos", "shop.dev_1.nacos", "0.1.nacos"] {
        assert_eq!(node.resolve(name, A).code, NO_ERROR, "{name}");
    }
    assert_eq!(node.resolve("shop.prod.nacos", A).code, REFUSED);
    let problems = get_data(&node.server, "/nacos/v3/console/nacre/problems");
    assert!(problems.to_string().contains("nacre.dns.namespaces does not cover"), "{problems}");
}

#[test]
fn services_with_colliding_dns_names_return_servfail() {
    let node = DnsNode::start(&[]);
    node.register("twin.a", "ip=10.0.0.1");
    until("the first service resolves", || node.resolve("twin-a.nacos", A).last_octets() == [1]);
    node.register("Twin-A", "ip=10.0.0.2");
    until("the name collision", || node.resolve("twin-a.nacos", A).code == SERVFAIL);
    assert!(node.server.log_tail().contains("public@@DEFAULT_GROUP@@Twin-A"));
    send_ok(&node.server, "DELETE", "/nacos/v1/ns/instance?serviceName=Twin-A&ip=10.0.0.2&port=80");
    send_ok(&node.server, "DELETE", "/nacos/v1/ns/service?serviceName=Twin-A");
    until("the collision ends", || node.resolve("twin-a.nacos", A).last_octets() == [1]);
}

#[test]
fn long_lists_are_truncated_over_udp_and_complete_over_tcp() {
    let node = DnsNode::start(&[]);
    for host in 1..=200 {
        node.register("crowd", &format!("ip=10.0.0.{host}"));
    }
    let crowd_query = |bytes| encode_query("crowd.nacos", A, bytes);
    until("all records", || node.send_over_tcp(&[crowd_query(None)])[0].last_octets().len() == 200);
    for (edns, max_bytes) in
        [(None, 512), (Some(100), 512), (Some(900), 900), (Some(65_535), 1_232)]
    {
        let response = node.send(&crowd_query(edns));
        assert!(
            response.is_truncated && response.bytes <= max_bytes,
            "{edns:?}: {}",
            response.bytes
        );
        assert!(response.bytes > max_bytes - 40, "a truncated response must be nearly full");
    }
    let mut seen = std::collections::BTreeSet::new();
    until("every instance has appeared", || {
        seen.extend(node.send(&crowd_query(None)).last_octets());
        seen.len() == 200
    });
    let responses = node.send_over_tcp(&[
        crowd_query(None),
        encode_query("crowd.nacos", SRV, None),
        crowd_query(None),
    ]);
    assert_eq!(
        responses.iter().map(|response| response.record_data(0, SRV).len()).max(),
        Some(200)
    );
    assert!(responses.iter().all(|response| !response.is_truncated && response.id == [0xab, 0xcd]));
    until_metric(&node.server, "nacre_dns_truncated_total", 4.0);
}

#[test]
fn tcp_query_size_idle_time_and_connection_count_are_limited() {
    let node = DnsNode::start(&["-D", "nacre.cores=0", "-D", "nacre.shards=1"]);
    // An oversized query closes its connection.
    let mut long = TcpStream::connect(node.dns).expect("connect");
    long.set_read_timeout(Some(WAIT)).expect("set a timeout");
    long.write_all(&length_prefixed(&[0; 5_000])).expect("send");
    assert!(read_framed(&mut long).is_err());
    // An idle connection is closed after 10 s.
    let started_at = Instant::now();
    let mut idle = TcpStream::connect(node.dns).expect("connect");
    idle.set_read_timeout(Some(WAIT)).expect("set a timeout");
    idle.write_all(&[0]).expect("send");
    assert!(read_framed(&mut idle).is_err());
    assert_elapsed(started_at.elapsed(), Duration::from_secs(10));
    let connections: Vec<_> =
        (0..300).map(|_| TcpStream::connect(node.dns).expect("connect")).collect();
    until_metric(&node.server, r#"nacre_limit_reached_total{limit="dns_connections"}"#, 44.0);
    drop(connections);
    until("a new connection is served", || {
        let mut stream = TcpStream::connect(node.dns).expect("connect");
        stream.set_read_timeout(Some(WAIT)).expect("set a timeout");
        stream.write_all(&length_prefixed(&encode_query("nacos", SOA, None))).is_ok()
            && read_framed(&mut stream).is_ok()
    });
}

fn build_upstream_response(query: &[u8]) -> Vec<u8> {
    let mut response = query.to_vec();
    (response[2], response[7]) = (0x81, 1);
    let edns = response.split_off(query.len() - 11);
    response.extend_from_slice(b"\xc0\x0c\0\x01\0\x01\0\0\0\x3c\0\x04\x0a\x09\x08\x07");
    [response, edns].concat()
}

/// Binds a port that is free for both UDP and TCP. The kernel picks a port for only one protocol.
fn bind_udp_and_tcp() -> (UdpSocket, TcpListener) {
    let both = || {
        let datagrams = UdpSocket::bind("127.0.0.1:0").ok()?;
        let connections = TcpListener::bind(datagrams.local_addr().ok()?).ok()?;
        Some((datagrams, connections))
    };
    (0..100).find_map(|_| both()).expect("a port")
}

#[test]
fn names_outside_the_zone_are_forwarded_to_the_upstream() {
    let (upstream, listener) = bind_udp_and_tcp();
    let address = upstream.local_addr().unwrap();
    std::thread::spawn(move || {
        let mut bytes = [0; 2_048];
        while let Ok((length, from)) = upstream.recv_from(&mut bytes) {
            let query = &bytes[..length];
            let is_silent = query[12..].starts_with(b"\x06silent");
            // First send a response with the wrong ID, which the forwarder must ignore.
            let mut forged = build_upstream_response(query);
            forged[0] ^= 1;
            upstream.send_to(&forged, from).expect("send");
            if !is_silent {
                upstream.send_to(&build_upstream_response(query), from).expect("send");
            }
        }
    });
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.expect("a connection");
            let query = read_framed(&mut stream).expect("a query");
            stream.write_all(&length_prefixed(&build_upstream_response(&query))).expect("send");
        }
    });
    let node = DnsNode::start(&["-D", &format!("nacre.dns.upstream={address}")]);
    let response = node.resolve("example.com", A);
    assert_eq!(
        (response.id, response.code, response.last_octets()),
        ([0xab, 0xcd], NO_ERROR, vec![7])
    );
    let response = &node.send_over_tcp(&[encode_query("example.com", A, Some(1_232))])[0];
    assert_eq!((response.id, response.last_octets()), ([0xab, 0xcd], vec![7]));
    assert_eq!(node.resolve("silent.example.com", A).code, SERVFAIL);
    let mut non_recursive = encode_query("example.com", A, None);
    non_recursive[2] = 0;
    assert_eq!(node.send(&non_recursive).code, REFUSED, "the client wants no recursion");
}

/// After a kill and restart, the first NOERROR response must already have the saved instances.
#[test]
fn restart_never_reports_a_service_as_missing() {
    let mut node = DnsNode::start(&[]);
    node.register("kept", "ip=10.0.0.1");
    until("the service resolves", || node.resolve("kept.nacos", A).last_octets() == [1]);
    let saved = node.server.home().join("data/instances");
    until("the instance is saved to disk", || {
        std::fs::read(&saved).is_ok_and(|bytes| bytes.windows(4).any(|part| part == b"kept"))
    });
    node.server.kill();
    node.server.respawn();
    until("the restarted node responds", || {
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a port");
        socket.set_read_timeout(Some(Duration::from_millis(50))).expect("set a timeout");
        socket.connect(node.dns).expect("connect");
        let mut bytes = [0; 2_048];
        // The send fails until the server has bound the port.
        if socket.send(&encode_query("kept.nacos", A, None)).is_err() {
            return false;
        }
        let Ok(length) = socket.recv(&mut bytes) else { return false };
        let response = DnsResponse::parse(&bytes[..length]);
        assert!(response.code == SERVFAIL || response.last_octets() == [1], "{response:?}");
        response.code == NO_ERROR
    });
    node.server.wait_ready();
}

#[test]
fn nacos_dns_settings_set_port_domain_and_ttl() {
    let dns = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let port = format!("port={}", dns.port());
    let settings =
        ["enabled=true", &port, "domain-suffix=svc", "namespace=Dev", "default-group=A_B"];
    let flags = settings.map(|setting| format!("-Dnacos.naming.dns.{setting}"));
    let node = DnsNode { server: Server::start_with(&flags.each_ref().map(String::as_str)), dns };
    node.register("orders", "ip=10.0.0.1&namespaceId=Dev&groupName=A_B");
    node.register("orders", "ip=10.0.0.2&namespaceId=Dev&groupName=shop");
    node.register("orders", "ip=10.0.0.3");
    until("the default group", || node.resolve("orders.svc", A).last_octets() == [1]);
    until("an explicit group", || node.resolve("orders.shop.svc", A).last_octets() == [2]);
    assert_eq!(node.resolve("orders.svc", A).records[0].2, 60, "the TTL");
    assert_eq!(node.resolve("orders.default-group.public.svc", A).code, REFUSED);
}

fn start_upstream(code: u8) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a port");
    let address = socket.local_addr().expect("its address");
    std::thread::spawn(move || {
        let mut bytes = [0; 512];
        while let Ok((length, client)) = socket.recv_from(&mut bytes) {
            (bytes[2], bytes[3]) = (0x81, code);
            socket.send_to(&bytes[..length], client).expect("respond");
        }
    });
    address
}

#[test]
fn a_failing_upstream_server_is_skipped() {
    let servers =
        [SERVFAIL, REFUSED, NXDOMAIN].map(|code| start_upstream(code).to_string()).join(",");
    let servers = format!("-Dnacos.naming.dns.forward-servers={servers}");
    let node = DnsNode::start(&["-Dnacos.naming.dns.forward-enabled=true", &servers]);
    assert_eq!(node.resolve("a.example", A).code, NXDOMAIN);
}

#[test]
fn linked_services_are_resolved_while_they_are_exported() {
    let node = DnsNode::start(&[]);
    for service in ["lent", "kept"] {
        node.register(service, "ip=127.0.0.7&namespaceId=base");
    }
    crate::wire::sharing::export_and_link(&node.server, "", ["base", "public"], "lent");
    let hosts =
        |name: &str| node.resolve(&format!("{name}.default-group.public.nacos"), A).last_octets();
    until("the source's address", || hosts("lent") == [7]);
    assert!(hosts("kept").is_empty());
    let export = "/nacos/v3/admin/core/sharing/export?namespaceId=base&name=service&force=true";
    send_ok(&node.server, "DELETE", export);
    until("no address", || hosts("lent").is_empty());
}

#[test]
fn only_a_name_that_is_queried_repeatedly_can_have_an_outage() {
    let node = DnsNode::start(&[]);
    for name in ["viewed", "used"] {
        node.register(name, "ip=127.0.0.7");
        assert_eq!(node.resolve_when_ready(&format!("{name}.nacos"), A).last_octets(), [7]);
        send_ok(
            &node.server,
            "DELETE",
            &format!("/nacos/v1/ns/instance?serviceName={name}&ip=127.0.0.7&port=80"),
        );
    }

    let outages = || nacre_testkit::timeline::fetch(&node.server, "/outages").to_string();
    until("the outage", || {
        node.resolve("used.nacos", A);
        outages().contains("used")
    });
    assert!(!outages().contains("viewed"));
}
