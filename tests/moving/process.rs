//! Test helpers: a `nacre bridge` process, and a TCP proxy whose target can be switched.

use crate::moving::support::{run_command, until};
use nacre_testkit::server::{Server, binary};
use serde_json::Value;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};

/// Builds a `nacre bridge` command whose default state directory is below the new server's home.
pub fn bridge_cmd(old: &str, new: &Server, more: &[&str]) -> Command {
    let mut command = Command::new(binary());
    command.args(["bridge", old, "--to", &new.address()]).args(more);
    command.env("XDG_STATE_HOME", new.home().join("state")).stdin(Stdio::null());
    command
}

/// A running bridge; killed when dropped.
pub struct Bridge {
    pub child: Child,
    command: Command,
    home: PathBuf,
}

impl Bridge {
    pub fn start(old: &str, new: &Server) -> Self {
        Self::start_with(old, new, &[])
    }

    /// Starts the bridge and waits until it has recorded all items that match on both servers.
    pub fn start_with(old: &str, new: &Server, more: &[&str]) -> Self {
        let bridge = Self::spawn(old, new, more);
        bridge.wait_for_first_comparison();
        bridge
    }

    pub fn spawn(old: &str, new: &Server, more: &[&str]) -> Self {
        let (mut command, home) = (bridge_cmd(old, new, more), new.home().clone());
        let mut log = std::fs::File::options();
        let log = log.create(true).append(true).open(home.join("bridge.log")).expect("a log");
        command.arg("--status").arg(home.join("status")).arg("--metrics").arg(home.join("metrics"));
        command.stdout(log.try_clone().expect("share the log")).stderr(log);
        Self { child: command.spawn().expect("start the bridge"), command, home }
    }

    pub fn wait_for_first_comparison(&self) {
        until("the bridge has compared both sides", || self.status()["without_baseline"] == 0);
    }

    pub fn read_file(&self, name: &str) -> String {
        std::fs::read_to_string(self.home.join(name)).unwrap_or_default()
    }

    pub fn status(&self) -> Value {
        serde_json::from_str(&self.read_file("status")).unwrap_or_default()
    }

    pub fn log(&self) -> String {
        self.read_file("bridge.log")
    }

    pub fn state_dir(&self) -> PathBuf {
        let log = self.log();
        log.lines().find_map(|line| line.strip_prefix("state directory: ")).expect("a line").into()
    }

    pub fn wait_for_conflicts(&self, count: usize) -> Vec<Value> {
        let mut status = Value::Null;
        until("the conflicts are listed", || {
            status = self.status();
            status["conflict_count"] == count
                && self.resolve(&[]).0.ends_with(&format!("{count} conflicts\n"))
        });
        status["conflicts"].as_array().expect("conflicts").clone()
    }

    pub fn resolve(&self, more: &[&str]) -> (String, i32) {
        run_command(
            Command::new(binary())
                .args(["bridge-resolve", "--state"])
                .arg(self.state_dir())
                .args(more),
        )
    }

    pub fn kill(&mut self) {
        // Also succeeds if the process has already exited.
        self.child.kill().and_then(|()| self.child.wait()).expect("kill the bridge");
    }

    pub fn start_again(&mut self) {
        std::fs::remove_file(self.home.join("status")).expect("remove the status");
        self.child = self.command.spawn().expect("start the bridge");
        self.wait_for_first_comparison();
    }
}

impl Drop for Bridge {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("--- bridge ---\n{}{:#}", self.log(), self.status());
        }
        let _ = std::fs::remove_file(self.home.join("status"));
    }
}

/// A TCP proxy with a switchable target, which simulates one server taking over an address.
pub struct Proxy {
    port: u16,
    pub target_port: Arc<AtomicU16>,
    requests: Arc<ForwardRules>,
}

#[derive(Default)]
struct ForwardRules {
    hold: Mutex<Option<HoldRule>>,
    replacements: Mutex<Replacements>,
}

/// The prefix of the next request to hold back, and a channel for the handle that releases it.
type HoldRule = (&'static str, SyncSender<SyncSender<()>>);

/// Pairs of (pattern, replacement) of equal length, applied to the forwarded bytes.
type Replacements = &'static [(&'static [u8], &'static [u8])];

impl Proxy {
    pub fn new(server: &Server) -> Self {
        Self::replacing(server, &[])
    }

    /// Makes a server look like Nacos 2.x: no 3.x paths, cluster ID or support for mirrored
    /// instances. The mirror marker is stored on the server as `nacos.bridge`.
    pub fn imitating_nacos_2_x(server: &Server) -> Self {
        let proxy = Self::replacing(
            server,
            &[
                (b"\"cluster_id\"", b"\"unknown_id\""),
                (b"conditional_mirrors", b"conditional_nothing"),
                (b"nacos.bridge", b"nacre.bridge"),
            ],
        );
        proxy.replace_in_requests(&[
            (b"/nacos/v3/", b"/nacos/no/"),
            (b"nacre.bridge", b"nacos.bridge"),
            (b"mirrorOnly", b"irrelevant"),
        ]);
        proxy
    }

    pub fn replace_in_requests(&self, replacements: Replacements) {
        *self.requests.replacements.lock().expect("not poisoned") = replacements;
    }

    pub fn replacing(server: &Server, replacements: Replacements) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let target_port = Arc::new(AtomicU16::new(server.http_port()));
        let requests = Arc::<ForwardRules>::default();
        let (target, shared) = (target_port.clone(), requests.clone());
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let port = target.load(Ordering::Relaxed);
                let Ok(server) = TcpStream::connect(("127.0.0.1", port)) else { continue };
                let back = (server.try_clone(), client.try_clone());
                let requests = shared.clone();
                let responses =
                    ForwardRules { replacements: replacements.into(), ..ForwardRules::default() };
                std::thread::spawn(move || forward_bytes(client, server, &requests));
                let (server, client) = (back.0.expect("clone"), back.1.expect("clone"));
                std::thread::spawn(move || forward_bytes(server, client, &responses));
            }
        });
        Self { port, target_port, requests }
    }

    /// Holds the next request that begins with `start`, until the received handle is dropped.
    pub fn hold_request(&self, start: &'static str) -> Receiver<SyncSender<()>> {
        let (sender, receiver) = sync_channel(1);
        *self.requests.hold.lock().expect("not poisoned") = Some((start, sender));
        receiver
    }

    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }
}

fn forward_bytes(mut from: TcpStream, mut to: TcpStream, rules: &ForwardRules) {
    let mut bytes = vec![0; 65_536];
    to.set_nodelay(true).expect("no delay");
    while let Ok(read @ 1..) = from.read(&mut bytes) {
        let is_held = |it: &mut (&str, _)| bytes[..read].starts_with(it.0.as_bytes());
        let held = rules.hold.lock().expect("not poisoned").take_if(is_held);
        if let Some((_, test)) = held {
            let (handle, released) = sync_channel(0);
            test.send(handle).expect("the test is waiting");
            released.recv().expect_err("the handle is only dropped");
        }
        for (before, after) in *rules.replacements.lock().expect("not poisoned") {
            while let Some(at) =
                bytes[..read].windows(before.len()).position(|part| part == *before)
            {
                bytes[at..at + after.len()].copy_from_slice(after);
            }
        }
        if to.write_all(&bytes[..read]).is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Both);
}
