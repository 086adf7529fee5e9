//! One private network namespace per node, joined by a bridge. The link between two hosts can be
//! cut in one or both directions, while the test still reaches all of them.

use nacre_testkit::server::{Directory, binary, try_lock};
use nacre_testkit::skip::{has_programs, skipped};
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixListener;
use std::process::{Child, Command, Stdio};

const PORT: u16 = 8_848;

/// Network namespaces that run one node each. They are removed on drop.
pub struct Hosts {
    /// Part of all link names and addresses, so that concurrent tests do not collide.
    number: u8,
    /// A lock that reserves the subnet `number` until the network links are removed.
    _lock: UnixListener,
    count: u8,
    home: Directory,
    nodes: Vec<Child>,
}

impl Hosts {
    /// Returns `None`, and reports the test as skipped, if this user cannot create namespaces.
    pub fn create(count: u8) -> Option<Self> {
        if !has_programs(&["ip"]) {
            return None;
        }
        // A killed test leaves its bridge behind, and possibly its nodes.
        let is_unused = |number: &u8| !try_run_ip(&format!("link show nacre{number}"));
        let reserve = |number| Some((number, try_lock(&format!("hosts-{number}"))?));
        let free = (1..=250).filter_map(reserve).find(|(number, _)| is_unused(number));
        let (number, _lock) = free.expect("an unused subnet");
        let hosts = Self { number, _lock, count, home: Directory::new("hosts"), nodes: Vec::new() };
        let bridge = hosts.bridge_name();
        if !try_run_ip(&format!("link add {bridge} type bridge")) {
            skipped("no permission to create network namespaces (requires root)");
            return None;
        }
        run_ip(&format!("addr add {}/24 dev {bridge}", hosts.address(254)));
        run_ip(&format!("link set {bridge} up"));
        for host in 1..=count {
            let (name, link) = (hosts.netns(host), format!("{bridge}-{host}"));
            run_ip(&format!("netns add {name}"));
            run_ip(&format!("link add {link} type veth peer name eth0 netns {name}"));
            run_ip(&format!("link set {link} master {bridge} up"));
            run_ip(&format!("-n {name} addr add {}/24 dev eth0", hosts.address(host)));
            run_ip(&format!("-n {name} link set eth0 up"));
            run_ip(&format!("-n {name} link set lo up"));
        }
        Some(hosts)
    }

    fn bridge_name(&self) -> String {
        format!("nacre{}", self.number)
    }

    fn netns(&self, host: u8) -> String {
        format!("nacre-test-{}-{host}", self.number)
    }

    fn address(&self, host: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 199, self.number, host)
    }

    pub fn http_address(&self, host: u8) -> SocketAddr {
        (self.address(host), PORT).into()
    }

    pub fn grpc_address(&self, host: u8) -> SocketAddr {
        (self.address(host), PORT + 1_000).into()
    }

    pub fn start_nodes(&mut self, count: u8) {
        let secret = self.home.path().join("secret");
        std::fs::write(&secret, "a secret that all of them know\n").expect("write the secret");
        let members: Vec<String> =
            (1..=count).map(|host| self.http_address(host).to_string()).collect();
        for host in 1..=count {
            let log = File::create(self.home.path().join(format!("log-{host}"))).expect("a log");
            let node = Command::new("ip")
                .args(["netns", "exec", &self.netns(host)])
                .arg(binary())
                .args(["--host", &self.address(host).to_string()])
                .args(["--port", &PORT.to_string(), "--data"])
                .arg(self.home.path().join(format!("data-{host}")))
                .args(["-D", &format!("nacos.member.list={}", members.join(","))])
                .args(["-D", &format!("nacre.cluster.secret.file={}", secret.display())])
                .args(["-D", "nacos.core.auth.enabled=false"])
                .args(["-D", "nacos.deployment.type=server"])
                .stdin(Stdio::null())
                .stdout(log.try_clone().expect("share the log"))
                .stderr(log)
                .spawn();
            self.nodes.push(node.expect("start a node"));
        }
    }

    /// Drops all traffic from one host to the other.
    pub fn cut(&self, from: u8, to: u8) {
        run_ip(&format!("-n {} route add blackhole {}/32", self.netns(from), self.address(to)));
    }

    pub fn heal(&self, from: u8, to: u8) {
        run_ip(&format!("-n {} route del blackhole {}/32", self.netns(from), self.address(to)));
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for (host, node) in (1..).zip(&mut self.nodes) {
            let _ = node.kill();
            let _ = node.wait();
            if std::thread::panicking() {
                let log = std::fs::read_to_string(self.home.path().join(format!("log-{host}")));
                eprintln!("--- log of host {host} ---\n{}", log.unwrap_or_default());
            }
        }
        let bridge = self.bridge_name();
        for host in 1..=self.count {
            // Delete the link explicitly: lingering sockets can keep its namespace alive.
            try_run_ip(&format!("link del {bridge}-{host}"));
            try_run_ip(&format!("netns del {}", self.netns(host)));
        }
        try_run_ip(&format!("link del {bridge}"));
    }
}

fn try_run_ip(arguments: &str) -> bool {
    let done = Command::new("ip").args(arguments.split(' ')).stderr(Stdio::null()).status();
    done.is_ok_and(|status| status.success())
}

fn run_ip(arguments: &str) {
    assert!(try_run_ip(arguments), "ip {arguments}");
}
