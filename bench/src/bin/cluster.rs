//! Runs three local nodes and measures how fast a change reaches subscribers on all of them, and
//! how long writes stall when a node is killed. Takes a minute.
//!
//!     cargo run --profile dist -p nacre-bench --bin cluster -- target/dist/nacre

// This lint applies to code on the server's cores; a benchmark may use clocks, block and spawn.
#![allow(clippy::disallowed_methods)]

use nacre_client::{Client, Profile, ServiceName, instance};
use std::error::Error;
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const HTTP_PORTS: [u16; 3] = [18_100, 18_200, 18_300];
const PROVIDERS: u8 = 60;
const WATCHERS: usize = 18;
const CHANGES: u16 = 300;
const TIMEOUT: Duration = Duration::from_secs(30);

type Result<T> = std::result::Result<T, Box<dyn Error>>;

struct Node {
    child: Child,
    binary: PathBuf,
    dir: PathBuf,
    port: u16,
}

impl Node {
    fn start(binary: &Path, dir: &Path, port: u16) -> Result<Self> {
        let members = HTTP_PORTS.map(|port| format!("127.0.0.1:{port}")).join(",");
        let log = fs::File::options().create(true).append(true).open(dir.join("log"))?;
        let child = Command::new(binary)
            .args(["--host", "127.0.0.1", "--port", &port.to_string(), "--data"])
            .arg(dir.join(port.to_string()))
            .args(["-D", "nacos.deployment.type=server"])
            .args(["-D", &format!("nacos.member.list={members}")])
            .args(["-D", "nacre.cluster.secret=only for this measurement"])
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()?;
        Ok(Self { child, binary: binary.to_owned(), dir: dir.to_owned(), port })
    }

    fn is_ready(&self) -> bool {
        http_request(self.port, "GET /nacos/v3/console/health/readiness")
            .is_some_and(|response| response.starts_with("HTTP/1.1 200"))
    }

    fn kill(&mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.kill();
    }
}

fn http_request(port: u16, request: &str) -> Option<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    stream.set_read_timeout(Some(TIMEOUT)).ok()?;
    let lines = "HTTP/1.1\r\nhost: nacre\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
    stream.write_all(format!("{request} {lines}").as_bytes()).ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    Some(response)
}

fn wait_until(what: &str, mut condition: impl FnMut() -> bool) -> Result<Duration> {
    let started = Instant::now();
    while !condition() {
        if started.elapsed() > TIMEOUT {
            return Err(format!("never: {what}").into());
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    Ok(started.elapsed())
}

fn connect_client(number: usize) -> Result<Client> {
    let address = SocketAddr::from(([127, 0, 0, 1], HTTP_PORTS[number % HTTP_PORTS.len()] + 1_000));
    Ok(Client::connect(address, Profile::default())?)
}

/// Time from the call that changes an instance until the last of all watchers is notified.
fn measure_push_latency() -> Result<()> {
    let service = ServiceName::public("measured");
    let providers = (0..PROVIDERS).map(|number| {
        let client = connect_client(usize::from(number))?;
        client.register(&service, &instance(&format!("10.0.0.{number}"), 80, &[]))?;
        Ok(client)
    });
    let providers = providers.collect::<Result<Vec<_>>>()?;
    let watchers = (0..WATCHERS).map(connect_client).collect::<Result<Vec<_>>>()?;
    for watcher in &watchers {
        watcher.subscribe(&service, "")?;
    }
    let mut times = Vec::new();
    for port in 1..=CHANGES {
        let started = Instant::now();
        providers[0].register(&service, &instance("10.0.0.0", 1_000 + port, &[]))?;
        let expected = format!("\"port\":{}", 1_000 + port);
        let mut last = started;
        for watcher in &watchers {
            let push = watcher.wait_push(TIMEOUT, "the change", |push| {
                String::from_utf8_lossy(&push.body).contains(&expected)
            })?;
            last = last.max(push.at);
        }
        times.push(last - started);
    }
    times.sort_unstable();
    let [half, most] = [50, 99].map(|percent| times[times.len() * percent / 100]);
    println!(
        "a change until the last of {WATCHERS} watchers on 3 nodes has it: p50 {half:?}, p99 {most:?}"
    );
    Ok(())
}

fn measure_write_gap(nodes: &mut [Node], victim: usize) -> Result<Duration> {
    let ports: Vec<u16> =
        HTTP_PORTS.iter().copied().filter(|port| *port != HTTP_PORTS[victim]).collect();
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let (mut last, mut longest) = (Instant::now(), Duration::ZERO);
            for number in 0_u64.. {
                if stop.load(Ordering::Relaxed) {
                    break;
                }
                let port = ports[number as usize % ports.len()];
                let path = "/nacos/v1/cs/configs?dataId=measured&group=g&content=";
                let response = http_request(port, &format!("POST {path}{number}"));
                if response.is_some_and(|response| response.ends_with("\r\n\r\ntrue")) {
                    longest = longest.max(last.elapsed());
                    last = Instant::now();
                }
            }
            longest
        });
        std::thread::sleep(Duration::from_secs(1));
        nodes[victim].kill()?;
        std::thread::sleep(Duration::from_secs(5));
        stop.store(true, Ordering::Relaxed);
        writer.join().map_err(|_| "the writer panicked".into())
    })
}

fn main() -> Result<()> {
    let binary = std::env::args().nth(1).ok_or("usage: cluster PATH-OF-NACRE")?;
    let dir = std::env::temp_dir().join(format!("nacre-cluster-{}", std::process::id()));
    fs::create_dir_all(&dir)?;
    let start = |port| Node::start(Path::new(&binary), &dir, port);
    let mut nodes = HTTP_PORTS.into_iter().map(start).collect::<Result<Vec<_>>>()?;
    let took = wait_until("all nodes serve", || nodes.iter().all(Node::is_ready))?;
    println!("three new nodes serve after {took:?}");
    measure_push_latency()?;
    for victim in 0..nodes.len() {
        let gap = measure_write_gap(&mut nodes, victim)?;
        let node = &nodes[victim];
        nodes[victim] = Node::start(&node.binary, &node.dir, node.port)?;
        let took = wait_until("it serves again", || nodes[victim].is_ready())?;
        println!(
            "node {victim} killed: longest gap between writes {gap:?}; serves {took:?} after its start"
        );
    }
    drop(nodes);
    fs::remove_dir_all(&dir)?;
    Ok(())
}
