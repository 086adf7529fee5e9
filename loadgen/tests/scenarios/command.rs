//! Tests of the command line: result files, comparisons, exit codes.

use crate::registry::MockRegistry;
use nacre_loadgen::report::file::Run;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

const LOADGEN: &str = env!("CARGO_BIN_EXE_nacre-loadgen");

fn temp_dir(name: &str) -> PathBuf {
    let dir = std::env::temp_dir().join(format!("nacre-{name}-{}", std::process::id()));
    std::fs::create_dir_all(&dir).unwrap();
    dir
}

fn output_text(output: &Output) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    text(&output.stdout) + &text(&output.stderr)
}

fn run_loadgen(arguments: &[&str]) -> Output {
    Command::new(LOADGEN).args(arguments).output().unwrap()
}

/// `ulimit -n 300` leaves 44 sockets per io_uring, so 100 clients need three rings.
#[test]
fn fleet_runs_on_several_io_urings_and_writes_a_result_file() {
    let registry = MockRegistry::start(true);
    let out = temp_dir("rings");
    let port = registry.addr.port() - 1_000;
    let command = format!(
        "ulimit -n 300 && exec {LOADGEN} fleet --target reg=127.0.0.1:{port} --clients 100 \
         --out {} --bind 127.1.7.1,127.1.7.2 --warmup-clients 10 --settle 10ms --hold 200ms \
         --server-pid {}",
        out.display(),
        std::process::id()
    );
    let done = Command::new("sh").arg("-c").arg(command).output().unwrap();
    assert!(done.status.success(), "{}", output_text(&done));
    let file = out.join("reg-fleet-0.hlog");
    let run = Run::read(&file).unwrap();
    assert_eq!(run.figures["clients_held"], 100.0);
    assert!(run.context["command"].as_str().unwrap().contains("fleet"));
    assert!(run.series.iter().any(|(name, _)| name == "keepalive"));
    let svg = out.join("curve.svg");
    let files = [file.to_str().unwrap(), "--svg", svg.to_str().unwrap()];
    let done = run_loadgen(&[&["report"][..], &files].concat());
    assert!(
        done.status.success() && output_text(&done).contains("reg fleet: 100"),
        "{}",
        output_text(&done)
    );
    assert!(std::fs::read_to_string(svg).unwrap().contains("<polyline"));
    std::fs::remove_dir_all(out).unwrap();
}

#[test]
fn ctrl_c_prints_a_partial_report() {
    let registry = MockRegistry::start(true);
    let port = registry.addr.port() - 1_000;
    let mut child = Command::new(LOADGEN)
        .args(["fleet", "--target", &format!("reg=127.0.0.1:{port}"), "--clients", "20"])
        .args(["--settle", "10ms", "--hold", "600s", "--keepalive", "50ms"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    while registry.health_check_count() < 100 {
        std::thread::yield_now();
    }
    let pid = child.id().to_string();
    assert!(Command::new("kill").args(["-INT", &pid]).status().unwrap().success());
    let mut text = String::new();
    child.stdout.take().unwrap().read_to_string(&mut text).unwrap();
    assert!(child.wait().unwrap().success(), "{text}");
    assert!(text.contains("interrupted") && text.contains("keep-alive"), "{text}");
}

/// How often, and for how long, the slow proxy stops forwarding.
const PAUSE_EVERY: Duration = Duration::from_millis(20);
const PAUSE_LENGTH: Duration = Duration::from_millis(60);

fn start_slow_proxy(to: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for client in listener.incoming() {
            let (client, server) = (client.unwrap(), TcpStream::connect(to).unwrap());
            let back = (server.try_clone().unwrap(), client.try_clone().unwrap());
            std::thread::spawn(move || forward_bytes(client, server, true));
            std::thread::spawn(move || forward_bytes(back.0, back.1, false));
        }
    });
    address
}

fn forward_bytes(mut from: TcpStream, mut to: TcpStream, pauses: bool) {
    to.set_nodelay(true).unwrap();
    let (mut bytes, mut last) = ([0; 16_384], Instant::now());
    while let Ok(read @ 1..) = from.read(&mut bytes) {
        if pauses && last.elapsed() > PAUSE_EVERY {
            std::thread::sleep(PAUSE_LENGTH);
            last = Instant::now();
        }
        if to.write_all(&bytes[..read]).is_err() {
            return;
        }
    }
}

fn run_unary_rounds(target: SocketAddr, out: &Path) {
    let target = format!("reg=127.0.0.1:{}", target.port() - 1_000);
    let done = run_loadgen(&[
        "unary",
        "--request",
        "health-check",
        "--target",
        &target,
        "--rate",
        "2000",
        "--rounds",
        "4",
        "--warmup",
        "100ms",
        "--duration",
        "700ms",
        "--connections",
        "4",
        "--out",
        out.to_str().unwrap(),
    ]);
    assert!(done.status.success(), "{}", output_text(&done));
}

/// Compares a server with itself, and with itself behind the slow proxy.
fn assert_compare_verdicts(root: &Path, registry: &MockRegistry) {
    let [old, same, slow] = ["old", "same", "slow"].map(|name| root.join(name));
    run_unary_rounds(registry.addr, &old);
    run_unary_rounds(registry.addr, &same);
    run_unary_rounds(start_slow_proxy(registry.addr), &slow);
    // Test machines are noisy, so only a 2x slowdown counts as a regression here.
    for (new, code, expected) in [(&same, 0, "no difference seen"), (&slow, 1, "WORSE")] {
        let paths = [old.to_str().unwrap(), new.to_str().unwrap()];
        let done = run_loadgen(&[&["compare"][..], &paths, &["--fail-over", "2"]].concat());
        assert_eq!(done.status.code(), Some(code), "{}", output_text(&done));
        assert!(output_text(&done).contains(expected), "{}", output_text(&done));
    }
}

#[test]
fn compare_flags_only_the_slowed_server() {
    let registry = MockRegistry::start(true);
    let root = temp_dir("compare");
    assert_compare_verdicts(&root, &registry);
    let old = root.join("old");
    let done = run_loadgen(&["compare", "/nonexistent", old.to_str().unwrap()]);
    assert_eq!(done.status.code(), Some(2), "{}", output_text(&done));
    std::fs::remove_dir_all(root).unwrap();
}

#[test]
fn multiple_targets_run_alternately_and_share_a_summary_table() {
    let (one, two) = (MockRegistry::start(true), MockRegistry::start(false));
    let target = |name: &str, registry: &MockRegistry| {
        format!("{name}=127.0.0.1:{}", registry.addr.port() - 1_000)
    };
    let done = run_loadgen(&[
        "unary",
        "--request",
        "health-check",
        "--target",
        &target("one", &one),
        "--target",
        &target("two", &two),
        "--rounds",
        "2",
        "--warmup",
        "10ms",
        "--duration",
        "100ms",
    ]);
    let text = output_text(&done);
    assert!(done.status.success(), "{text}");
    let order: Vec<&str> = text.lines().filter(|line| line.contains("health-check:")).collect();
    let names: Vec<&str> = order.iter().map(|line| &line[..3]).collect();
    assert_eq!(names, ["one", "two", "two", "one"], "{text}");
    assert!(text.contains("| median | one | two |"), "{text}");
}
