//! Tests of the `nacre lock` command.

use crate::agent::connection::{AUTH_FLAGS, PASSWORD, create_admin_and_env};
use crate::agent::support::{assert_contains, child_pids};
use nacre_client::messages::GrpcStream;
use nacre_proto::standard::Message;
use nacre_proto::typed::lock::{
    AcquireLockResponse, GetLockRequest, GetLockResponse, Key, RenewLockResponse,
};
use nacre_testkit::agent::{Agent, AgentEnv, send_signal};
use nacre_testkit::grpc_server::{GrpcServer, Reply};
use nacre_testkit::http;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::{Server, free_port};
use nacre_testkit::wait::{WAIT, until, until_some};
use rustix::process::{Pid, Signal, kill_process_group};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering::SeqCst};
use std::time::Duration;

/// Runs until the file `done` exists, or until the script itself is deleted after a failed test.
const HOLD_SCRIPT: &str = r#"
echo $NACRE_LOCK_NAME $NACRE_LOCK_TOKEN >> grants
while [ ! -e done ] && [ -e $0 ]; do sleep 0.05; done
"#;

/// A script that logs and ignores SIGTERM, and starts a copy of itself as a detached daemon.
const IGNORE_TERM_SCRIPT: &str = r#"
trap 'echo term >> signals' TERM
[ "$1" ] || (setsid sh $0 daemon &)
echo $$ >> pids
while [ -e $0 ]; do sleep 0.05; done
"#;

/// A Python script that runs a command on a pseudo-terminal, then types a line and Ctrl-C.
const PTY_SCRIPT: &str = r#"
import os, pty, sys
pid, terminal = pty.fork()
if pid == 0:
    os.execvp(sys.argv[1], sys.argv[1:])
output = b''
for prompt, keys in [(b'name?', b'alice\n'), (b'hello alice', b'\x03')]:
    while prompt not in output:
        output += os.read(terminal, 1024)
    os.write(terminal, keys)
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
"#;

/// Writes the test scripts. Also runs commands in a new session with default signal handlers, so
/// that they inherit neither the test's terminal nor its ignored signals.
fn prepare_scripts(mut home: AgentEnv) -> AgentEnv {
    home.wrapper = vec!["setsid", "env", "--default-signal"];
    home.write("hold", HOLD_SCRIPT);
    home.write("stubborn", IGNORE_TERM_SCRIPT);
    home
}

fn wait_until_locks_are_available(home: &AgentEnv) {
    until("a lock is granted", || {
        home.start_lock("probe --timeout 30s -- touch probe").wait_for_exit();
        home.path("probe").exists()
    });
}

fn start_server_and_env() -> (Server, AgentEnv) {
    let server = Server::start();
    let home = prepare_scripts(AgentEnv::new(&server.address()));
    wait_until_locks_are_available(&home);
    (server, home)
}

fn get_lock_state(server: &Server, name: &str) -> GetLockResponse {
    let path = "/nacre.lock.v1.LockService/GetLock";
    let mut call = GrpcStream::open(server.grpc_address(), path, &[], WAIT).unwrap();
    call.send(&GetLockRequest { key: Some(Key { name: name.into(), ..Key::default() }) }).unwrap();
    call.half_close().unwrap();
    call.next(WAIT).unwrap()
}

fn wait_for_lines(home: &AgentEnv, name: &str, count: usize) {
    until(&format!("{name} has {count} lines"), || home.read(name).lines().count() == count);
}

fn renewal_count(lock: &Agent) -> usize {
    lock.log().matches("lease renewed").count()
}

/// Whether any process of [`IGNORE_TERM_SCRIPT`] exists.
fn script_is_running(home: &AgentEnv) -> bool {
    home.read("pids").lines().any(|pid| Path::new("/proc").join(pid).exists())
}

/// A server that grants the lock and renews it until the test sets another gRPC status.
struct MockLockServer {
    status: Arc<AtomicU8>,
    home: AgentEnv,
    _server: GrpcServer,
}

impl MockLockServer {
    fn start(lease_ms: u32, delay: Duration) -> Self {
        let (port, status) = (free_port(), Arc::new(AtomicU8::new(0)));
        let shared = status.clone();
        let respond =
            move |path: &str, _: &[u8]| match (path.rsplit('/').next(), shared.load(SeqCst)) {
                (Some("Check"), _) => Reply::Message(vec![8, 1]),
                (Some("AcquireLock"), 0) => {
                    std::thread::sleep(delay);
                    let grant = AcquireLockResponse { acquired: true, fencing_token: 7, lease_ms };
                    Reply::Message(grant.encode_to_vec())
                }
                (Some("RenewLock"), 0) => {
                    Reply::Message(RenewLockResponse { fencing_token: 7, lease_ms }.encode_to_vec())
                }
                (Some("ReleaseLock"), _) => Reply::Message(Vec::new()),
                (_, status) => Reply::Status(status),
            };
        let home = prepare_scripts(AgentEnv::new(&format!("127.0.0.1:{port}")));
        Self { status, home, _server: GrpcServer::listen_on_port(port + 1_000, respond) }
    }

    fn run_ignoring_sigterm(&self, flags: &str) -> Agent {
        let lock = self.home.start_lock(&format!("job {flags} -- sh stubborn"));
        wait_for_lines(&self.home, "pids", 2);
        lock
    }
}

#[test]
fn lock_runs_commands_one_at_a_time_in_arrival_order() {
    let (server, home) = start_server_and_env();
    let mut locks = vec![home.start_lock("job --lease 5m -- sh hold")];
    wait_for_lines(&home, "grants", 1);
    for wait in ["0", "200ms"] {
        let log =
            home.start_lock(&format!("job -w {wait} --timeout 30s -- touch ran")).assert_exit(75);
        assert_contains(&log, "lock job was not acquired: it is held by another owner");
    }
    for waiter in 1..=3 {
        let command = format!("sh -c 'echo {waiter} >> order; sh hold'");
        locks.push(home.start_lock(&format!("job --lease 5m -- {command}")));
        until("the waiter is queued", || get_lock_state(&server, "job").waiters.len() == waiter);
    }
    let mut cancelled = locks.remove(2);
    cancelled.signal(Signal::TERM);
    cancelled.assert_exit(128 + 15);
    assert_eq!(home.read("order"), "");
    let first = get_lock_state(&server, "job").holder.unwrap().fencing_token;

    home.write("done", "");
    locks.iter_mut().for_each(|lock| drop(lock.assert_exit(0)));
    assert_eq!(home.read("order"), "1\n3\n");
    let token = |line: &str| line.strip_prefix("job ").unwrap().parse().unwrap();
    let tokens: Vec<u64> = home.read("grants").lines().map(token).collect();
    assert!(matches!(tokens[..], [a, b, c] if a == first && a < b && b < c), "{tokens:?}");
    assert_eq!(get_lock_state(&server, "job"), GetLockResponse::default());
    assert!(!home.path("ran").exists());
}

#[test]
fn lock_command_reports_exit_codes_and_forwards_signals() {
    let (server, mut home) = start_server_and_env();
    let long_name = format!("{} -- true", "x".repeat(513));
    for (line, code, message) in [
        ("job -- sh -c 'exit 7'", 7, ""),
        ("job -- sh -c 'kill -9 $$'", 128 + 9, ""),
        ("job -- ./missing", 127, "failed to start ./missing"),
        ("job -- ./hold", 126, "failed to start ./hold"),
        ("job", 2, "COMMAND"),
        ("job --lease 31m -- true", 3, "expected 1s to 30m"),
        ("job --stop-timeout 16s -- true", 3, "at most half of --lease"),
        (&long_name, 3, "expected 1 to 512 bytes"),
    ] {
        assert_contains(&home.start_lock(line).assert_exit(code), message);
        assert_eq!(get_lock_state(&server, "job").holder, None, "{line}");
    }
    let line = format!("job -s 127.0.0.1:{} -w 0 --timeout 100ms -- true", free_port());
    assert_contains(&home.start_lock(&line).assert_exit(69), "was not acquired");

    let traps = r#"for s in HUP INT QUIT USR1 USR2 TERM; do trap "echo $s >> signals" $s; done"#;
    home.write("traps", format!("{traps}; . ./hold; exit 5"));
    let mut lock = home.start_lock("job -- sh traps");
    wait_for_lines(&home, "grants", 1);
    let all = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::USR1, Signal::USR2, Signal::TERM];
    for (index, signal) in all.into_iter().enumerate() {
        lock.signal(signal);
        wait_for_lines(&home, "signals", index + 1);
    }
    assert_eq!(home.read("signals"), "HUP\nINT\nQUIT\nUSR1\nUSR2\nTERM\n");
    assert!(get_lock_state(&server, "job").holder.is_some());
    home.write("done", "");
    lock.assert_exit(5);

    home.wrapper.push("nohup");
    home.start_lock("job -- sh -c 'kill -HUP $$; exit 4'").assert_exit(4);
}

#[test]
fn locked_command_can_use_the_terminal() {
    let (server, mut home) = start_server_and_env();
    home.write("terminal.py", PTY_SCRIPT);
    home.write("ask", "trap 'exit 9' INT; echo 'name?'; read name; echo hello $name; . ./hold");
    home.wrapper.extend(["python3", "terminal.py"]);
    home.start_lock("job -- sh ask").assert_exit(9);
    assert_eq!(get_lock_state(&server, "job").holder, None);
}

#[test]
fn leftover_descendants_are_killed_before_lock_release() {
    let (server, home) = start_server_and_env();
    home.write("leave", "sh stubborn daemon & until [ -s pids ]; do sleep 0.05; done");
    home.start_lock("job --stop-timeout 100ms -- sh leave").assert_exit(0);
    assert!(!script_is_running(&home));
    assert_eq!(get_lock_state(&server, "job").holder, None);
}

#[test]
fn unrenewed_lease_sends_sigterm_then_sigkill_to_all_descendants() {
    let mock = MockLockServer::start(8_000, Duration::ZERO);
    let mut lock = mock.run_ignoring_sigterm("--lease 8s --stop-timeout 3s");
    mock.status.store(14, SeqCst);
    assert_contains(
        &lock.assert_exit(76),
        "lock job was lost: its lease could not be renewed in time",
    );
    assert!(!script_is_running(&mock.home));
    assert_eq!(mock.home.read("signals"), "term\nterm\n");
}

#[test]
fn command_of_suspended_holder_is_killed_before_next_holder_starts() {
    let (_server, home) = start_server_and_env();
    let command = "sh -c 'echo $$ > pids; exec sh hold'";
    let mut first = home.start_lock(&format!("job --lease 8s --stop-timeout 4s -- {command}"));
    wait_for_lines(&home, "grants", 1);
    // Stop the whole process group, including the command, as Ctrl-Z does.
    let group = Pid::from_raw(first.pid() as i32).unwrap();
    let watchdog = child_pids(first.pid())[0];
    let session = || rustix::process::getsid(Pid::from_raw(watchdog as i32)).unwrap();
    until("the watchdog has left the process group", || session() != group);
    kill_process_group(group, Signal::STOP).unwrap();
    home.start_lock("job -- sh -c '! test -e /proc/$(cat pids)'").assert_exit(0);
    first.signal(Signal::CONT);
    assert_contains(&first.assert_exit(76), "could not be renewed in time");
}

#[test]
fn killing_lock_process_or_watchdog_kills_all_descendants() {
    // The lease outlasts the test, so lease expiry cannot be what kills the command.
    let start = || MockLockServer::start(600_000, Duration::ZERO);
    let (mock, flags) = (start(), "--lease 10m --stop-timeout 100ms");
    mock.run_ignoring_sigterm(flags).kill();
    until("the command has been killed", || !script_is_running(&mock.home));

    let mock = start();
    let mut lock = mock.run_ignoring_sigterm(flags);
    send_signal(child_pids(lock.pid())[0], Signal::KILL);
    assert_contains(&lock.assert_exit(76), "the watchdog process was killed");
    assert!(!script_is_running(&mock.home));
}

#[test]
fn losing_the_lock_on_the_server_kills_the_command_immediately() {
    let mut mock = MockLockServer::start(600_000, Duration::ZERO);
    // A child that `nacre lock` inherits through `exec` does not belong to the command.
    mock.home.write("wrapper", "(sh hold; echo survived > inherited) & exec \"$@\"");
    mock.home.wrapper.extend(["sh", "wrapper"]);
    let mut lock = mock.run_ignoring_sigterm("--lease 6s");
    mock.status.store(5, SeqCst);
    assert_contains(&lock.assert_exit(76), "the server no longer has this grant");
    assert!(!script_is_running(&mock.home));
    assert_eq!(mock.home.read("signals"), "");
    mock.home.write("done", "");
    mock.home.wait_for_file("inherited", "survived\n");
}

#[test]
fn lease_time_counts_from_the_request_not_from_the_response() {
    let mock = MockLockServer::start(1_000, Duration::from_millis(700));
    mock.home.start_lock("job --lease 1s -w 0 --timeout 1s -- touch ran").assert_exit(69);
    assert!(!mock.home.path("ran").exists());
}

#[test]
fn the_holder_keeps_the_lock_when_its_server_is_killed() {
    let mut cluster = Nodes::start(3);
    let addresses: Vec<_> = cluster.nodes.iter().map(Server::address).collect();
    let mut home = prepare_scripts(AgentEnv::new(&addresses.join(",")));
    wait_until_locks_are_available(&home);
    home.environment.push(("NACRE_LOG", "nacre::agent=debug".into()));
    let mut holder = home.start_lock("job --lease 30s --stop-timeout 0 -- sh hold");
    wait_for_lines(&home, "grants", 1);
    let mut waiter = home.start_lock("job -- sh hold");
    until("the waiter is queued", || get_lock_state(&cluster.nodes[0], "job").waiters.len() == 1);
    let last_server = until_some("the log names the server", || {
        let log = holder.log();
        let line = log.lines().rfind(|line| line.contains("connected")).unwrap_or_default();
        addresses.iter().position(|address| line.contains(address))
    });
    cluster.nodes[last_server].kill();
    let before = renewal_count(&holder);
    until("the lease is renewed", || renewal_count(&holder) > before);
    assert_eq!(home.read("grants").lines().count(), 1);
    home.write("done", "");
    holder.assert_exit(0);
    waiter.assert_exit(0);
    assert_eq!(home.read("grants").lines().count(), 2);
}

#[test]
fn an_expired_token_is_renewed_and_bad_credentials_fail() {
    let lifetime = ["-D", "nacos.core.auth.plugin.nacos.token.expire.seconds=3"];
    let server = Server::start_with(&[AUTH_FLAGS, lifetime].concat());
    let mut home = prepare_scripts(create_admin_and_env(&server));
    wait_until_locks_are_available(&home);
    home.write("password", "wrong");
    let log = home.start_lock("job --password-file password -- true").assert_exit(77);
    assert_contains(&log, "check the user, the password");
    let log = AgentEnv::new(&server.address()).start_lock("job -- true").assert_exit(77);
    assert_contains(&log, "the server requires authentication");

    home.environment.push(("NACRE_LOG", "nacre::agent=debug".into()));
    let mut lock = home.start_lock("job --lease 24s -- sh hold");
    until("a renewal after another login", || {
        let log = lock.log();
        let after_grant = log.split_once("lock acquired").unwrap_or_default().1;
        after_grant.split_once("logged in").is_some_and(|(_, rest)| rest.contains("lease renewed"))
    });

    let form = [("username", "nacos"), ("password", PASSWORD)];
    let login = http::request(&server, "POST", "/nacos/v1/auth/login").form(&form).send_ok();
    let token = login.json()["accessToken"].take();
    let mut waiter = AgentEnv::new(&server.address());
    waiter.environment.push(("NACRE_TOKEN", token.as_str().unwrap().into()));
    // The waiter fails when its token expires, while the lock is still held.
    waiter.start_lock("job -- true").assert_exit(77);

    home.write("done", "");
    lock.assert_exit(0);
}
