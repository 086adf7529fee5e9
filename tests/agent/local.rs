//! Tests of the agent's local DNS and HTTP servers and its disk cache.

use crate::agent::support::{
    assert_contains, healthy_hosts, publish, register_or_deregister, start,
};
use nacre_testkit::agent::AgentEnv;
use nacre_testkit::http::{self, get_text, send};
use nacre_testkit::server::free_port;
use nacre_testkit::skip::has_programs;
use nacre_testkit::wait::until;
use rustix::process::Signal;
use serde_json::Value;
use std::fs::{self, Permissions};
use std::io::Read;
use std::net::{TcpStream, UdpSocket};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::process::Command;
use std::time::Duration;

const CONFIG_PATH: &str = "/nacos/v1/cs/configs?group=DEFAULT_GROUP&dataId=";

fn dig(port: u16, query: &str) -> String {
    let mut dig = Command::new("dig");
    dig.args(["-r", "@127.0.0.1", "+time=90", "-p", &port.to_string()]).args(query.split(' '));
    String::from_utf8(dig.output().expect("run dig").stdout).unwrap()
}

#[test]
fn restarted_agent_serves_cache_until_the_server_is_back() {
    if !has_programs(&["dig"]) {
        return;
    }
    let ((mut server, home), http, dns) = (start(), free_port(), free_port());
    publish(&server, "a", "1");
    register_or_deregister(&server, "POST", "127.0.0.2", 80);
    let line = format!(
        "--cache cache --file a=a --config a --watch orders --http 127.0.0.1:{http} \
         --dns 127.0.0.1:{dns}"
    );
    let mut agent = home.start(&line);
    until("the cache is complete", || {
        let cache = home.read("cache");
        cache.contains("127.0.0.2") && cache.contains(r#""content":"1""#)
    });
    assert_eq!(fs::metadata(home.path("cache")).unwrap().mode() & 0o777, 0o600);
    home.wait_for_file("a", "1");
    agent.kill();
    server.kill();
    home.remove("a");

    let agent = home.start(&format!("{line} --config new -- sh -c 'cp a seen; exec sleep 600'"));
    home.wait_for_file("seen", "1");
    agent.wait_status("/files/0/state", "cached");
    assert_eq!(get_text(http, &format!("{CONFIG_PATH}a")).unwrap(), "1");
    assert!(send(http, "GET", &format!("{CONFIG_PATH}a")).header("age").is_some());
    assert_eq!(send(http, "GET", &format!("{CONFIG_PATH}new")).status, 503);
    assert_eq!(healthy_hosts(http)[0]["ip"], "127.0.0.2");
    assert_eq!(dig(dns, "+short orders.nacos"), "127.0.0.2\n");
    assert_eq!(agent.status()["live"], false);

    server.start_again();
    publish(&server, "a", "2");
    register_or_deregister(&server, "DELETE", "127.0.0.2", 80);
    register_or_deregister(&server, "POST", "127.0.0.3", 80);
    home.wait_for_file("a", "2");
    until("DNS catches up", || dig(dns, "+short orders.nacos") == "127.0.0.3\n");
    agent.wait_status("/live", true);
}

#[test]
fn cache_format_1_is_read_and_unusable_caches_are_ignored() {
    const FIXTURE: &str = include_str!("../../src/agent/cache-1.fixture");
    let (port, http) = (free_port(), free_port());
    // The cache stays valid if any server recorded in it is in the agent's server list.
    let home = AgentEnv::new(&format!("127.0.0.1:{},127.0.0.1:{port}", free_port()));
    let relocate = |fixture: &str| {
        let body = fixture.split_once('\n').unwrap().1.replace(":8848", &format!(":{port}"));
        format!("nacre-agent-cache 1 {:08x}\n{body}", crc32c::crc32c(body.as_bytes()))
    };
    let (header, content) = FIXTURE.split_once('\n').unwrap();
    assert!(header.ends_with(&format!("{:08x}", crc32c::crc32c(content.as_bytes()))));
    let write = |content: &str, mode| {
        home.write("cache", content);
        fs::set_permissions(home.path("cache"), Permissions::from_mode(mode)).unwrap();
    };
    let (line, cache) = ("--cache cache --file a=a", relocate(FIXTURE));
    write(&cache, 0o600);
    home.start(&format!("{line} --once")).assert_exit(0);
    assert_eq!(home.read("a"), "size: 1\n");

    home.write("a", "newer than the cache");
    let mut agent = home.start(&format!("{line} --watch orders --http 127.0.0.1:{http}"));
    agent.wait_status("/ready", true);
    // The cache's timestamp is in the future, as after a clock correction, so its age is zero.
    assert_eq!(agent.status()["age_seconds"], 0);
    assert_eq!(healthy_hosts(http)[0]["metadata"]["zone"], "a");
    agent.signal(Signal::TERM);
    agent.assert_exit(0);
    assert_eq!([home.read("a"), home.read("cache")], ["newer than the cache", &*cache]);

    home.remove("a");
    for (content, mode, flags, problem) in [
        (&*cache.replace("size: 1", "size: 2"), 0o600, "", "checksum mismatch"),
        (&cache[..10], 0o600, "", "checksum mismatch"),
        (&cache, 0o666, "", "may write to it"),
        (&cache, 0o600, "--namespace dev", "another namespace"),
        (&cache, 0o600, &format!("--server 127.0.0.1:{}", free_port()), "other servers"),
    ] {
        write(content, mode);
        let agent = home.start(&format!("{line} {flags}"));
        agent.wait_for_problem(problem);
        agent.wait_for_problem("no server has sent DEFAULT_GROUP@@a yet");
        assert!(!home.path("a").exists());
    }
}

#[test]
fn local_http_is_read_only_and_serves_only_watched_resources() {
    let ((server, home), http) = (start(), free_port());
    publish(&server, "a", "1");
    publish(&server, "private", "secret");
    register_or_deregister(&server, "POST", "127.0.0.2", 80);
    let line = "--config a --config missing --watch orders --file private=p";
    let agent = home.start(&format!("{line} --http 127.0.0.1:{http}"));
    agent.wait_status("/ready", true);
    until("the instance arrives", || healthy_hosts(http).len() == 1);
    for (path, pointers) in [
        ("v3/client/cs/config?dataId=a&groupName=DEFAULT_GROUP", ["/data/content", "/data/md5"]),
        ("v3/client/ns/instance/list?serviceName=orders", ["/data/0/ip", "/data/0/serviceName"]),
        ("v2/cs/config?dataId=a&group=DEFAULT_GROUP", ["/data", "/code"]),
        ("v2/ns/instance/list?serviceName=orders", ["/data/name", "/data/hosts/0/metadata"]),
    ] {
        let get =
            |port| get_text(port, &format!("/nacos/{path}")).expect(path).parse::<Value>().unwrap();
        let (local, remote) = (get(http), get(server.http_port()));
        for pointer in pointers {
            assert_eq!(local.pointer(pointer).expect(pointer), remote.pointer(pointer).unwrap());
        }
    }
    for (port, data_id, status) in [
        (http, "missing", 404),
        (http, "private", 403),
        (http, "a&tenant=dev", 403),
        (http, "", 400),
        (agent.status_port(), "a", 404),
    ] {
        assert_eq!(
            send(port, "GET", &format!("{CONFIG_PATH}{data_id}")).status,
            status,
            "{data_id}"
        );
    }
    assert_eq!(send(http, "DELETE", &format!("{CONFIG_PATH}a")).status, 405);
    let foreign =
        http::request(http, "GET", &format!("{CONFIG_PATH}a")).header("host", "example.com");
    assert_eq!(foreign.send().status, 403);

    let connect = |_| TcpStream::connect(("127.0.0.1", agent.status_port())).unwrap();
    let mut idle: Vec<_> = (0..65).map(connect).collect();
    assert_eq!(idle[64].read(&mut [0]).unwrap(), 0);
    assert!(get_text(http, "/ready").is_some());
    idle.clear();
    assert!(agent.limit_hits("connections") > 0);
}

#[test]
fn local_dns_resolves_services_and_truncates_large_responses() {
    if !has_programs(&["dig"]) {
        return;
    }
    let ((server, home), http, dns) = (start(), free_port(), free_port());
    register_or_deregister(&server, "POST", "::1", 81);
    for last in 1..=40 {
        register_or_deregister(&server, "POST", &format!("127.0.0.{last}"), 80);
    }
    let line = "--watch orders --watch shop@@com.Empty --watch a.b --watch a_b";
    let agent = home.start(&format!("{line} --http 127.0.0.1:{http} --dns 127.0.0.1:{dns}"));
    agent.wait_status("/ready", true);
    until("all instances arrive", || healthy_hosts(http).len() == 41);
    UdpSocket::bind("127.0.0.1:0").unwrap().send_to(&[1; 13], ("127.0.0.1", dns)).unwrap();
    let ipv6 = "00000000.00000000.00000000.00000001.nacos";
    for (query, expected) in [
        ("ORDERS.default-group.public.nacos", "ANSWER: 40,"),
        ("+short orders.nacos AAAA", "::1\n"),
        ("+short +tcp _http._tcp.orders.nacos SRV", "0 100 80 127.0.0.7.nacos.\n"),
        ("+short orders.nacos SRV", &format!("0 100 81 {ipv6}.\n")),
        (&format!("+short {ipv6} AAAA"), "::1\n"),
        ("+short 127.0.0.7.nacos", "127.0.0.7\n"),
        ("+noedns +ignore orders.nacos", " tc "),
        ("orders.nacos TXT", "ANSWER: 0,"),
        ("com-empty.shop.nacos", "NXDOMAIN"),
        ("a-b.nacos", "SERVFAIL"),
        ("unlisted.nacos", "REFUSED"),
        ("example.com", "REFUSED"),
    ] {
        assert_contains(&dig(dns, query), expected);
    }
    assert!(agent.limit_hits("dns_response_bytes") > 0);
}

#[test]
fn local_dns_rejects_a_query_with_two_questions() {
    const FORMERR: u8 = 1;
    let ((_server, home), http, dns) = (start(), free_port(), free_port());
    let agent = home.start(&format!("--watch a --http 127.0.0.1:{http} --dns 127.0.0.1:{dns}"));
    agent.wait_status("/ready", true);

    let header = b"\x12\x34\0\0\0\x02\0\0\0\0\0\0";
    let question = b"\x01a\x05nacos\0\0\x01\0\x01";
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(90))).unwrap();
    socket.send_to(&[&header[..], question, question].concat(), ("127.0.0.1", dns)).unwrap();

    let mut response = [0; 512];
    socket.recv(&mut response).unwrap();
    assert_eq!(response[..2], header[..2]);
    assert_eq!(response[3] & 0xf, FORMERR);
}
