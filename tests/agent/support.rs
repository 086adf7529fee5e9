//! Test helpers: calls to the server's HTTP API, process inspection, and a background request loop.

use nacre_testkit::agent::AgentEnv;
use nacre_testkit::http::{self, get_text, send_ok};
use nacre_testkit::server::Server;
use nacre_testkit::skip::skipped;
use nacre_testkit::wait::{POLL_INTERVAL, until};
use serde_json::Value;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::thread::{self, JoinHandle};

pub fn start() -> (Server, AgentEnv) {
    let server = Server::start();
    let home = AgentEnv::new(&server.address());
    (server, home)
}

pub fn publish(server: &Server, data_id: &str, content: &str) {
    let form = [("dataId", data_id), ("group", "DEFAULT_GROUP"), ("content", content)];
    http::request(server, "POST", "/nacos/v1/cs/configs").form(&form).send_ok();
}

pub fn delete_config(server: &Server, data_id: &str) {
    request(server, "DELETE", &format!("cs/configs?dataId={data_id}&group=DEFAULT_GROUP"));
}

/// Registers (POST) or deregisters (DELETE) an instance of `orders` that needs no heartbeats.
pub fn register_or_deregister(server: &Server, method: &str, ip: &str, port: u16) {
    change_service_instance(server, "orders", method, ip, port);
}

pub fn change_service_instance(server: &Server, service: &str, method: &str, ip: &str, port: u16) {
    let metadata = "preserved.heart.beat.timeout%3D900000,preserved.ip.delete.timeout%3D900000";
    let target =
        format!("ns/instance?serviceName={service}&ip={ip}&port={port}&metadata={metadata}");
    request(server, method, &target);
}

#[track_caller]
pub fn request(server: &Server, method: &str, target: &str) {
    send_ok(server, method, &format!("/nacos/v1/{target}"));
}

/// The healthy instances of `orders`, from a server or an agent.
pub fn healthy_hosts(port: u16) -> Vec<Value> {
    let list = get_text(port, "/nacos/v1/ns/instance/list?serviceName=orders&healthyOnly=true");
    let list: Value = serde_json::from_str(&list.expect("a list")).expect("JSON");
    list["hosts"].as_array().expect("hosts").clone()
}

pub fn listed_ports(server: &Server) -> Vec<u16> {
    let port = |host: &Value| host["port"].as_u64().expect("a port") as u16;
    let mut ports: Vec<_> = healthy_hosts(server.http_port()).iter().map(port).collect();
    ports.sort_unstable();
    ports
}

pub fn wait_for_listed_ports(server: &Server, ports: &[u16]) {
    until(&format!("the server lists {ports:?}"), || listed_ports(server) == ports);
}

/// The children of a process, including zombies.
pub fn child_pids(parent: u32) -> Vec<u32> {
    let child = |entry: fs::DirEntry| {
        let pid: u32 = entry.file_name().to_str()?.parse().ok()?;
        let stat = fs::read_to_string(entry.path().join("stat")).ok()?;
        (stat.rsplit_once(") ")?.1.split(' ').nth(1)?.parse::<u32>() == Ok(parent)).then_some(pid)
    };
    fs::read_dir("/proc").expect("Linux").flatten().filter_map(child).collect()
}

pub fn is_root_or_skip() -> bool {
    let is_root = rustix::process::geteuid().is_root();
    if !is_root {
        skipped("namespaces require root");
    }
    is_root
}

#[track_caller]
pub fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "expected {part:?} in:\n{text}");
}

/// Repeats a request on another thread. The request closure must panic on failure.
pub struct BackgroundLoad {
    is_stopped: Arc<AtomicBool>,
    count: Arc<AtomicUsize>,
    thread: Option<JoinHandle<()>>,
}

impl BackgroundLoad {
    pub fn start(request: impl Fn() + Send + 'static) -> Self {
        let (is_stopped, count) = (Arc::<AtomicBool>::default(), Arc::<AtomicUsize>::default());
        let shared = (is_stopped.clone(), count.clone());
        let thread = thread::spawn(move || {
            while !shared.0.load(SeqCst) {
                request();
                shared.1.fetch_add(1, SeqCst);
                thread::sleep(POLL_INTERVAL);
            }
        });
        Self { is_stopped, count, thread: Some(thread) }
    }

    pub fn wait_for_progress(&self) {
        let target = self.count.load(SeqCst) + 5;
        until("further requests", || {
            assert!(!self.thread.as_ref().unwrap().is_finished(), "a request has failed");
            self.count.load(SeqCst) >= target
        });
    }

    pub fn finish(mut self) {
        self.wait_for_progress();
        self.is_stopped.store(true, SeqCst);
        self.thread.take().unwrap().join().expect("no request fails");
    }
}

impl Drop for BackgroundLoad {
    fn drop(&mut self) {
        self.is_stopped.store(true, SeqCst);
    }
}
