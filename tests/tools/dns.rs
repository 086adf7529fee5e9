//! Service lookups by standard resolvers: dig, Java, and the C libraries of Debian and Alpine.

use crate::tools::{has_tool, run};
use nacre_testkit::server::{Directory, Server, free_port};
use nacre_testkit::skip::skipped;
use std::fs;
use std::net::{TcpListener, UdpSocket};
use std::time::{Duration, Instant};

const TOOLS_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tools");

const TIMEOUT: Duration = Duration::from_secs(60);

/// Enough instances that the response exceeds one datagram.
const MANY_INSTANCES: usize = 150;

/// Metadata that lets instances outlast the test without heartbeats.
const LONG_TTL: &str = "metadata=%7B%22preserved.heart.beat.timeout%22%3A%22600000%22%2C\
                    %22preserved.ip.delete.timeout%22%3A%22600000%22%7D";

struct DnsNode {
    server: Server,
    port: String,
}

impl DnsNode {
    fn start(port: u16) -> Self {
        let server = Server::start_with(&["-D", &format!("nacre.dns.port={port}")]);
        Self { server, port: port.to_string() }
    }

    fn register_instance(&self, service: &str, ip: &str) {
        let url = format!(
            "http://{}/nacos/v1/ns/instance?serviceName={service}&ip={ip}&port=8080&{LONG_TTL}",
            self.server.address()
        );
        let (is_ok, output) = run("curl", &["-sf", "-X", "POST", &url]);
        assert!(is_ok, "{output}");
    }

    fn dig(&self, arguments: &[&str]) -> String {
        let server = ["@127.0.0.1", "-p", &self.port, "+tries=5", "+timeout=3"];
        let (is_ok, output) = run("dig", &[&server, arguments].concat());
        assert!(is_ok, "dig {arguments:?}: {output}");
        output
    }
}

/// Repeats a query until its output satisfies `holds`: a registration takes a moment to propagate.
fn query_until(mut query: impl FnMut() -> String, holds: impl Fn(&str) -> bool) -> String {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let output = query();
        if holds(&output) {
            return output;
        }
        assert!(Instant::now() < deadline, "{output}");
    }
}

/// Returns the lines sorted, because the order of DNS records varies.
fn sorted_lines(output: &str) -> Vec<&str> {
    let mut lines: Vec<_> = output.lines().collect();
    lines.sort_unstable();
    lines
}

#[test]
fn dig_resolves_services_without_warnings() {
    if !has_tool("dig") {
        return;
    }
    let node = DnsNode::start(free_port());
    node.register_instance("Order.Service", "10.0.0.1");
    node.register_instance("Order.Service", "10.0.0.2");
    let short = || node.dig(&["+short", "order-service.nacos"]);
    query_until(short, |output| sorted_lines(output) == ["10.0.0.1", "10.0.0.2"]);
    let srv = node.dig(&["+short", "SRV", "_http._tcp.order-service.DEFAULT_GROUP.public.nacos"]);
    let expected = ["0 100 8080 10.0.0.1.nacos.", "0 100 8080 10.0.0.2.nacos."];
    assert_eq!(sorted_lines(&srv), expected);
    assert_eq!(node.dig(&["+short", "10.0.0.2.nacos"]), "10.0.0.2\n");
    let new = node.dig(&["nobody.nacos"]);
    assert!(new.contains("SERVFAIL") && new.contains("EDE: 14 (Not Ready)"), "{new}");
    assert!(node.dig(&["example.com"]).contains("status: REFUSED"));
    // curl sends one request per number in the range.
    node.register_instance("crowd", &format!("10.0.1.[1-{MANY_INSTANCES}]"));
    let all = format!("ANSWER: {MANY_INSTANCES},");
    let crowd = query_until(|| node.dig(&["crowd.nacos"]), |output| output.contains(&all));
    assert!(crowd.contains("retrying in TCP mode"), "{crowd}");
    for kind in ["A", "AAAA", "SRV", "SOA", "NS", "ANY", "TXT"] {
        for name in ["order-service.nacos", "nacos", "10.0.0.1.nacos"] {
            for more in ["+edns", "+noedns", "+tcp"] {
                let output = node.dig(&["+norecurse", more, kind, name]);
                assert!(
                    output.contains("status: NOERROR") && !output.contains("WARNING"),
                    "{output}"
                );
                assert!(
                    !output.contains("malformed") && !output.contains("extra bytes"),
                    "{output}"
                );
            }
        }
    }
}

#[test]
fn java_resolves_services_through_jndi() {
    if !has_tool("java") || !has_tool("dig") {
        return;
    }
    let node = DnsNode::start(free_port());
    node.register_instance("orders", "10.0.0.1");
    query_until(|| node.dig(&["+short", "orders.nacos"]), |output| output == "10.0.0.1\n");
    let (program, server) =
        (format!("{TOOLS_DIR}/Lookup.java"), format!("127.0.0.1:{}", node.port));
    for (kind, expected) in [("A", "10.0.0.1\n"), ("SRV", "0 100 8080 10.0.0.1.nacos.\n")] {
        let (is_ok, output) = run("java", &[&program, &server, "orders.nacos", kind]);
        assert!(is_ok && output == expected, "{output}");
    }
}

/// C library resolvers query only port 53 of a server in `/etc/resolv.conf`. The test mounts its
/// own file there, which requires root.
#[test]
fn libc_resolvers_resolve_services() {
    if !["musl-gcc", "java", "dig"].into_iter().all(has_tool) {
        return;
    }
    if !run("unshare", &["--mount", "true"]).0 {
        return skipped("no permission to create a mount namespace (requires root)");
    }
    let is_free = |ip: &str| UdpSocket::bind(ip).is_ok() && TcpListener::bind(ip).is_ok();
    if !is_free("127.0.0.1:53") {
        return skipped("port 53 is in use");
    }
    let node = DnsNode::start(53);
    node.register_instance("orders", "10.0.0.1");
    query_until(|| node.dig(&["+short", "orders.nacos"]), |output| output == "10.0.0.1\n");
    let directory = Directory::new("resolver");
    let file = |name: &str| directory.path().join(name).to_string_lossy().into_owned();
    let [resolver, order, lookup] = ["resolv.conf", "nsswitch.conf", "lookup"].map(file);
    fs::write(&resolver, "nameserver 127.0.0.1\nsearch nacos\n").expect("write a file");
    fs::write(&order, "hosts: dns\n").expect("write a file");
    let source = format!("{TOOLS_DIR}/lookup.c");
    // musl-gcc runs Debian's GCC 12, in which C23 is called c2x.
    let (is_ok, output) = run("musl-gcc", &["-std=c2x", "-static", "-o", &lookup, &source]);
    assert!(is_ok, "{output}");
    let script = format!(
        "mount --bind '{resolver}' /etc/resolv.conf && \
         mount --bind '{order}' /etc/nsswitch.conf && exec \"$@\""
    );
    let java = format!("{TOOLS_DIR}/Lookup.java");
    for name in ["orders.nacos", "orders"] {
        for program in [&["getent", "ahostsv4"][..], &[&lookup], &["java", &java]] {
            let inside = ["--mount", "sh", "-c", &script, "sh"];
            let (is_ok, output) = run("unshare", &[&inside[..], program, &[name]].concat());
            assert!(is_ok && output.starts_with("10.0.0.1"), "{program:?} {name}: {output}");
        }
    }
}
