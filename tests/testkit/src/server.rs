//! The real server as a separate process on free loopback ports, with its own data directory.
//!
//! Its output goes to the file `log` in its directory; the end of it is printed when a test fails.

use crate::agent::send_signal;
use crate::failure;
use crate::guard::local_only;
use crate::http::get_text;
use crate::paths;
use crate::tool::{self, ToolOutput};
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, socket_with, sockopt};
use rustix::process::Signal;
use std::fs::{self, File};

use std::net::{SocketAddr, TcpStream};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self as unix, UnixListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU16, AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// The gRPC port is the HTTP port plus this offset, as on every Nacos server.
const GRPC_PORT_OFFSET: u16 = 1000;
/// Ports for servers lie below the kernel's usual range for outgoing connections: a client that
/// reconnects to a port in that range while no server listens may connect to itself.
const PORT_FIRST: u16 = 12_000;
const PORT_LAST: u16 = 31_000;
/// HTTP ports per test process. Every second port is skipped: the peer port is the gRPC port + 1.
const PORTS: u16 = GRPC_PORT_OFFSET / 2;
/// Timeout for starting or stopping the server. It is generous and only guards against hangs.
const START_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A variable in a server's environment that sets its `RLIMIT_DATA` in bytes.
pub const DATA_LIMIT: &str = "TEST_RLIMIT_DATA";

static NEXT_PORT: AtomicU16 = AtomicU16::new(0);
static NEXT_DIRECTORY: AtomicU32 = AtomicU32::new(0);

/// A server process; killed when dropped.
pub struct Server {
    child: Child,
    http_port: u16,
    home: Directory,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    binary: PathBuf,
}

impl Server {
    pub fn start() -> Self {
        Self::start_with(&[])
    }

    /// Starts the server with extra arguments, such as `&["-D", "key=value"]`, kept for restarts.
    pub fn start_with(arguments: &[&str]) -> Self {
        Self::start_in(Directory::new("server"), arguments, &[])
    }

    pub fn start_in(home: Directory, arguments: &[&str], environment: &[(&str, &str)]) -> Self {
        let arguments: Vec<String> = arguments.iter().map(|text| (*text).to_owned()).collect();
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let environment: Vec<_> = environment.iter().map(owned).collect();
        let (http_port, binary) = (free_port(), binary());
        let child = spawn_process(&binary, http_port, &home, &arguments, &environment);
        let mut server = Self { child, http_port, home, arguments, environment, binary };
        server.wait_ready();
        server
    }

    /// Starts the server on a given port, in a new directory, without waiting until it serves.
    pub fn spawn_on(http_port: u16, arguments: &[&str]) -> Self {
        Self::spawn_with_binary(binary(), http_port, arguments)
    }

    pub fn spawn_with_binary(binary: PathBuf, http_port: u16, arguments: &[&str]) -> Self {
        let (home, environment) = (Directory::new("server"), Vec::new());
        let arguments: Vec<String> = arguments.iter().map(|text| (*text).to_owned()).collect();
        let child = spawn_process(&binary, http_port, &home, &arguments, &environment);
        Self { child, http_port, home, arguments, environment, binary }
    }

    pub fn remove_setting(&mut self, key: &str) {
        let at = self
            .arguments
            .iter()
            .position(|argument| argument.starts_with(key))
            .expect("a setting");
        self.arguments.drain(at - 1..=at);
    }

    pub fn set_binary(&mut self, binary: PathBuf) {
        self.binary = binary;
    }

    pub fn wait_ready(&mut self) {
        if let Err(reason) = self.wait_until_serving() {
            panic!("{reason}\n{}", self.log_tail());
        }
    }

    /// Sends SIGKILL: no graceful shutdown, no flush.
    pub fn kill(&mut self) {
        self.child.kill().expect("kill the server");
        self.child.wait().expect("reap the server");
    }

    pub fn start_again(&mut self) {
        self.respawn();
        self.wait_ready();
    }

    pub fn kill_and_restart(&mut self) {
        self.kill();
        self.start_again();
    }

    pub fn terminate_and_restart(&mut self) {
        assert!(self.terminate().success(), "the server shuts down cleanly");
        self.start_again();
    }

    pub fn add_env_var(&mut self, name: &str, value: &str) {
        self.environment.push((name.to_owned(), value.to_owned()));
    }

    pub fn add_arguments(&mut self, more: &[&str]) {
        self.arguments.extend(more.iter().map(|text| (*text).to_owned()));
    }

    pub fn respawn(&mut self) {
        let (home, arguments) = (&self.home, &self.arguments);
        self.child =
            spawn_process(&self.binary, self.http_port, home, arguments, &self.environment);
    }

    pub fn send_sigterm(&self) {
        send_signal(self.pid(), Signal::TERM);
    }

    pub fn send_sighup(&self) {
        send_signal(self.pid(), Signal::HUP);
    }

    /// Waits for the server to exit; `None` if it still runs after `timeout`.
    pub fn wait_exit(&mut self, timeout: Duration) -> Option<ExitStatus> {
        let deadline = Instant::now() + timeout;
        loop {
            let status = self.child.try_wait().expect("look at the server");
            if status.is_some() || Instant::now() >= deadline {
                return status;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    pub fn terminate(&mut self) -> ExitStatus {
        self.send_sigterm();
        self.wait_exit(START_TIMEOUT).expect("the server ends after SIGTERM")
    }

    pub fn run_command(&self, arguments: &[&str]) -> ToolOutput {
        tool::run(Command::new(binary()).args(arguments).arg("--data").arg(tool::data_dir(self)))
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn rss_bytes(&self) -> u64 {
        self.memory_bytes("VmRSS:")
    }

    /// Resident memory without the binary's pages, which a background task may load at any time.
    pub fn anonymous_rss_bytes(&self) -> u64 {
        self.memory_bytes("RssAnon:")
    }

    pub fn peak_rss_bytes(&self) -> u64 {
        self.memory_bytes("VmHWM:")
    }

    fn memory_bytes(&self, field: &str) -> u64 {
        let path = format!("/proc/{}/status", self.pid());
        let status = fs::read_to_string(path).expect("the server's status");
        let line = status.lines().find(|line| line.starts_with(field)).expect(field);
        let kib = line.split_whitespace().nth(1).and_then(|text| text.parse::<u64>().ok());
        kib.expect("a number of KiB") * 1_024
    }

    /// The server's directory, which contains `data` and `log`.
    pub fn home(&self) -> &PathBuf {
        self.home.path()
    }

    /// The file in which the server saves its ephemeral instances.
    pub fn instances_file(&self) -> PathBuf {
        self.home().join("data/instances")
    }

    pub fn http_port(&self) -> u16 {
        self.http_port
    }

    /// The address for SDKs: `127.0.0.1:` and the HTTP port.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.http_port)
    }

    pub fn grpc_address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.http_port + GRPC_PORT_OFFSET))
    }

    fn wait_until_serving(&mut self) -> Result<(), String> {
        let deadline = Instant::now() + START_TIMEOUT;
        while Instant::now() < deadline {
            if let Some(status) = self.child.try_wait().expect("look at the server") {
                return Err(format!("the server ended while starting: {status}"));
            }
            if is_ready(self.http_port) && TcpStream::connect(self.grpc_address()).is_ok() {
                return Ok(());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Err(format!("the server did not serve within {START_TIMEOUT:?}"))
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.home.path().join("log")).unwrap_or_default()
    }

    pub fn log_tail(&self) -> String {
        let log = self.log();
        let skip = log.lines().count().saturating_sub(40);
        let tail: Vec<&str> = log.lines().skip(skip).collect();
        format!("--- server log ---\n{}", tail.join("\n"))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("{}", self.log_tail());
        }
    }
}

/// A directory under the build's temporary directory, removed when its last clone is dropped. A
/// test that fails [keeps the logs](crate::failure) in it.
#[derive(Clone)]
pub struct Directory(std::sync::Arc<RemoveOnDrop>);

struct RemoveOnDrop(PathBuf);

impl Directory {
    pub fn new(prefix: &str) -> Self {
        let number = NEXT_DIRECTORY.fetch_add(1, Ordering::Relaxed);
        let name = format!("{prefix}-{}-{number}", std::process::id());
        let path = paths::temp_dir().join(name);
        // A killed test process with the same PID may have left this directory behind.
        let _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&path).expect("make a temporary directory");
        failure::register(&path);
        Self(std::sync::Arc::new(RemoveOnDrop(path)))
    }

    pub fn path(&self) -> &PathBuf {
        &self.0.0
    }
}

impl Drop for RemoveOnDrop {
    fn drop(&mut self) {
        failure::unregister(&self.0);
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// The binary under test: `NACRE_BIN` (set by `tests/run`), else the one Cargo built.
pub fn binary() -> PathBuf {
    match std::env::var_os("NACRE_BIN") {
        Some(path) => PathBuf::from(path),
        None => paths::profile_dir().join("nacre"),
    }
}

fn spawn_process(
    binary: &Path,
    http_port: u16,
    home: &Directory,
    arguments: &[String],
    environment: &[(String, String)],
) -> Child {
    let log = File::options()
        .create(true)
        .append(true)
        .open(home.path().join("log"))
        .expect("open the server's log");
    let mut command = local_only(binary);
    if let Some((_, bytes)) = environment.iter().find(|(name, _)| name == DATA_LIMIT) {
        command = local_only("prlimit");
        command.arg(format!("--data={bytes}")).arg(binary);
    }
    if arguments.iter().any(|argument| argument == "--cores") {
        // Ignore `NACRE_SHARDS`, because a test that sets `--cores` depends on the shard count.
        command.env_remove("NACRE_SHARDS");
    }
    command
        .args(["--host", "127.0.0.1", "--port", &http_port.to_string(), "--data"])
        .arg(home.path().join("data"))
        // Disable the console's own port, which would collide between servers on one host.
        .args(["-D", "nacos.deployment.type=server"])
        .args(arguments)
        .env(STOP_DELAY_VARIABLE, "0")
        .envs(environment.iter().map(|(name, value)| (name, value)))
        .stdin(Stdio::null())
        .stdout(log.try_clone().expect("share the log"))
        .stderr(log)
        .spawn()
        .expect("start the server binary")
}

/// Tests without a load balancer need no delay. A `-D` argument overrides this variable.
pub(crate) const STOP_DELAY_VARIABLE: &str = "NACRE_STOP_DELAY_MS";

/// An HTTP port whose gRPC and peer ports are free as well. Each call returns a new one. No other
/// test process gets it, so a killed server can restart on its ports.
pub fn free_port() -> u16 {
    let first = reserved_port_base();
    for _ in 0..PORTS {
        let port = first + 2 * (NEXT_PORT.fetch_add(1, Ordering::Relaxed) % PORTS);
        if [0, GRPC_PORT_OFFSET, GRPC_PORT_OFFSET + 1].iter().all(|offset| is_free(port + offset)) {
            return port;
        }
    }
    panic!("no free ports from {first}");
}

/// Checks whether a port is free by binding without listening. A child process that is being
/// spawned holds a copy of the socket until exec, and a listening copy would block the server.
fn is_free(port: u16) -> bool {
    let flags = SocketFlags::CLOEXEC;
    let probe =
        socket_with(AddressFamily::INET, SocketType::STREAM, flags, None).expect("a socket");
    sockopt::set_socket_reuseaddr(&probe, true).expect("set SO_REUSEADDR");
    bind(&probe, &SocketAddr::from(([127, 0, 0, 1], port))).is_ok()
}

/// Tries to take a lock that is shared by all test processes in this network namespace, even those
/// of other checkouts. It is released when the value is dropped or the process exits.
pub fn try_lock(name: &str) -> Option<UnixListener> {
    let address = unix::SocketAddr::from_abstract_name(format!("nacre-tests-{name}"));
    UnixListener::bind_addr(&address.expect("a short name")).ok()
}

/// The first of this process's HTTP ports. Waits while other test processes hold all ranges.
fn reserved_port_base() -> u16 {
    static RESERVATION: OnceLock<(u16, UnixListener)> = OnceLock::new();
    let take = || loop {
        // Leave a gap after each range for the corresponding gRPC ports.
        let mut ranges = (PORT_FIRST..PORT_LAST).step_by(2 * usize::from(GRPC_PORT_OFFSET));
        match ranges.find_map(|first| Some((first, try_lock(&format!("ports-{first}"))?))) {
            Some(range) => return range,
            None => std::thread::sleep(Duration::from_millis(200)),
        }
    };
    RESERVATION.get_or_init(take).0
}

fn is_ready(http_port: u16) -> bool {
    // This path works with any context path, and when legacy paths are disabled.
    let path = "/v3/console/health/readiness";
    get_text(http_port, path).is_some()
}

/// Turns `key=value` settings into `-D` arguments.
pub fn setting_args(settings: &[impl AsRef<str>]) -> Vec<&str> {
    settings.iter().flat_map(|setting| ["-D", setting.as_ref()]).collect()
}
