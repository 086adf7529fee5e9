//! An SDK in a separate process, controlled with JSON lines (see `tests/sdk/README.md`).

mod ai;
mod config;
mod transcript;

use nacre_testkit::process::Process;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Debug;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use nacre_testkit::server::{Directory, Server};

pub use config::GROUP;
use nacre_testkit::paths::repository;
use transcript::Transcript;

/// The timeout for any response or push. It covers slow JVM starts and recovery after a server
/// restart: Java checks every 3 s, Python every 30 s, and clients back off while the server is
/// down.
const TIMEOUT: Duration = Duration::from_secs(100);
/// Polling interval for conditions that trigger no push.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The number of lines buffered from a driver; beyond it the driver blocks, as on a full pipe.
const LINES_MAX: usize = 4096;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instance {
    ip: String,
    port: u64,
    metadata: BTreeMap<String, String>,
}

/// A set of instances; their order on the wire has no meaning.
pub type Instances = BTreeSet<Instance>;

impl Instance {
    /// Creates an instance in 192.0.2.0/24 (reserved for documentation) with one metadata entry.
    pub fn new(last_octet: u8, word: &str) -> Self {
        let metadata = BTreeMap::from([("word".to_owned(), word.to_owned())]);
        Self { ip: format!("192.0.2.{last_octet}"), port: 8000, metadata }
    }

    /// Creates a loopback instance, so that a test can listen on its port.
    pub fn on_loopback(port: u16) -> Self {
        Self { ip: "127.0.0.1".to_owned(), port: port.into(), ..Self::new(0, "here") }
    }

    pub fn with_ip(self, ip: String) -> Self {
        Self { ip, ..self }
    }

    pub fn set_metadata(&mut self, key: &str, value: &str) {
        self.metadata.insert(key.to_owned(), value.to_owned());
    }

    pub fn remove_metadata(&mut self, key: &str) {
        self.metadata.remove(key);
    }

    fn to_json(&self) -> Value {
        json!({"ip": self.ip, "port": self.port, "metadata": self.metadata})
    }

    fn from_json(host: &Value) -> Self {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let metadata = host["metadata"].as_object().into_iter().flatten();
        Self {
            ip: text(&host["ip"]),
            port: host["port"].as_u64().unwrap_or_default(),
            metadata: metadata.map(|(key, value)| (key.clone(), text(value))).collect(),
        }
    }
}

pub fn instance_set(instances: &[&Instance]) -> Instances {
    instances.iter().map(|instance| (*instance).clone()).collect()
}

fn parse_instances(value: &Value) -> Instances {
    value.as_array().into_iter().flatten().map(Instance::from_json).collect()
}

fn health_flags(value: &Value) -> Vec<bool> {
    let hosts = value.as_array().into_iter().flatten();
    hosts.map(|host| host["healthy"].as_bool().unwrap_or_default()).collect()
}

pub fn start_with_two_clients(sdk: &str) -> (Server, SdkDriver, SdkDriver) {
    let server = Server::start();
    let [first, second] = [(); 2].map(|()| SdkDriver::connect(sdk, &server));
    (server, first, second)
}

pub fn is_rust_sdk(sdk: &str) -> bool {
    sdk.contains("rust")
}

pub fn driver_dir(sdk: &str) -> PathBuf {
    repository().join("target/sdk").join(sdk)
}

/// An SDK driver process. Dropping it kills the process, which closes its connections.
pub struct SdkDriver {
    sdk: String,
    _child: Process,
    stdin: ChildStdin,
    lines: Receiver<Value>,
    pushes: VecDeque<Value>,
    next_id: u64,
    transcript: Transcript,
    home: Directory,
}

impl SdkDriver {
    pub fn connect(sdk: &str, server: &Server) -> Self {
        let mut driver = Self::start(sdk);
        driver.call_ok("connect", json!({"server": server.address()}));
        driver
    }

    pub fn connect_as(sdk: &str, server: &Server, username: &str, password: &str) -> Self {
        let mut driver = Self::start(sdk);
        driver.add_client(server, username, password);
        driver
    }

    /// Connects another client in the same process to `server`. The earlier one keeps running.
    pub fn add_client(&mut self, server: &Server, username: &str, password: &str) {
        let server = server.address();
        let login = json!({"server": server, "username": username, "password": password});
        self.call_ok("connect", login);
    }

    pub fn start(sdk: &str) -> Self {
        Self::start_with(sdk, &[])
    }

    pub fn start_with(sdk: &str, environment: &[(String, String)]) -> Self {
        Self::launch(sdk, Command::new(driver_dir(sdk).join("run")), environment)
    }

    pub fn start_with_classes(sdk: &str, classes: &Path) -> Self {
        let (classes, sdk_dir) = (classes.display(), driver_dir(sdk));
        let sdk_dir = sdk_dir.display();
        let mut java = Command::new("java");
        java.args(["-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Duser.home=."]);
        java.args(["-DJM.SNAPSHOT.PATH=.", "-DJM.LOG.PATH=./log", "-cp"]);
        java.arg(format!("{classes}:{sdk_dir}/classes:{sdk_dir}/lib/*")).arg("Judge");
        Self::launch(sdk, java, &[])
    }

    fn launch(sdk: &str, mut command: Command, environment: &[(String, String)]) -> Self {
        let home = Directory::new(sdk);
        let stderr = File::create(home.path().join("stderr")).expect("create the stderr file");
        let mut child = command
            .current_dir(home.path())
            .env("HOME", home.path())
            .env("no_proxy", "127.0.0.1")
            .envs(environment.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(stderr)
            .spawn()
            .expect("start the SDK driver");
        let stdin = child.stdin.take().expect("a piped stdin");
        let stdout = BufReader::new(child.stdout.take().expect("a piped stdout"));
        let (sender, lines) = sync_channel(LINES_MAX);
        let transcript = Transcript::create(home.path());
        let received = transcript.clone();
        std::thread::spawn(move || forward_lines(stdout, &sender, &received));
        let (sdk, _child) = (sdk.to_owned(), Process(child));
        Self { sdk, _child, stdin, lines, pushes: VecDeque::new(), next_id: 1, transcript, home }
    }

    pub fn call(&mut self, op: &str, mut request: Value) -> Result<Value, String> {
        let id = self.next_id;
        self.next_id += 1;
        request["id"] = id.into();
        request["op"] = op.into();
        self.transcript.record('>', &request.to_string());
        writeln!(self.stdin, "{request}").unwrap_or_else(|error| {
            panic!("cannot write to {}: {error}\n{}", self.sdk, self.stderr())
        });
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let Some(line) = self.next_line(deadline) else {
                panic!("{} did not respond to {request}\n{}", self.sdk, self.stderr())
            };
            if line["event"].is_string() {
                self.pushes.push_back(line);
            } else if line["id"] == id {
                return match line["ok"].as_bool() {
                    Some(true) => Ok(line["result"].clone()),
                    _ => Err(line["error"].as_str().unwrap_or("no reason given").to_owned()),
                };
            }
        }
    }

    pub fn call_ok(&mut self, op: &str, request: Value) -> Value {
        let request_text = request.to_string();
        self.call(op, request).unwrap_or_else(|error| {
            panic!("{}: {op} {request_text} failed: {error}\n{}", self.sdk, self.stderr())
        })
    }

    pub fn register(&mut self, service: &str, instance: &Instance) {
        self.call_ok("register", instance_request(service, instance));
    }

    pub fn try_register(&mut self, service: &str, instance: &Instance) -> Result<(), String> {
        self.call("register", instance_request(service, instance)).map(drop)
    }

    pub fn deregister(&mut self, service: &str, instance: &Instance) {
        self.call_ok("deregister", instance_request(service, instance));
    }

    pub fn register_persistent(
        &mut self,
        service: &str,
        instance: &Instance,
    ) -> Result<Value, String> {
        self.call("register", persistent_instance_request(service, instance))
    }

    pub fn deregister_persistent(&mut self, service: &str, instance: &Instance) {
        self.call_ok("deregister", persistent_instance_request(service, instance));
    }

    pub fn register_batch(&mut self, service: &str, instances: &Instances) {
        let instances: Vec<Value> = instances.iter().map(Instance::to_json).collect();
        let mut request = service_request(service);
        request["instances"] = instances.into();
        self.call_ok("batch_register", request);
    }

    pub fn subscribe(&mut self, service: &str) {
        self.call_ok("subscribe", service_request(service));
    }

    pub fn unsubscribe(&mut self, service: &str) {
        self.call_ok("unsubscribe", service_request(service));
    }

    pub fn query(&mut self, service: &str) -> Instances {
        parse_instances(&self.call_ok("query", service_request(service)))
    }

    /// Returns the instances that the SDK would call: healthy, enabled and of positive weight.
    pub fn select(&mut self, service: &str) -> Instances {
        parse_instances(&self.call_ok("select", service_request(service)))
    }

    pub fn query_until(&mut self, service: &str, expected: &Instances) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let result =
                self.call("query", service_request(service)).map(|result| parse_instances(&result));
            if result.as_ref() == Ok(expected) {
                return;
            }
            let (sdk, stderr) = (&self.sdk, self.stderr());
            assert!(
                Instant::now() < deadline,
                "{sdk} expected {expected:?} in {service}, last found {result:?}\n{stderr}"
            );
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    pub fn wait_until_disconnected(&mut self) {
        let deadline = Instant::now() + TIMEOUT;
        while self.call_ok("status", json!({}))["up"] != false {
            assert!(Instant::now() < deadline, "{} did not detect the outage", self.sdk);
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Waits until the SDK's listener of `service` receives exactly `expected`. Earlier lists are
    /// dropped, so a later wait sees only later ones.
    pub fn wait_push(&mut self, service: &str, expected: &Instances) {
        let what = format!("{expected:?} of {service}");
        self.wait_event(
            &what,
            |push| is_push_for(service, push).then(|| parse_instances(&push["hosts"])),
            expected,
        );
    }

    pub fn wait_health(&mut self, service: &str, healthy: bool) {
        let expected = vec![healthy];
        let what = format!("healthy {expected:?} of {service}");
        self.wait_event(
            &what,
            |push| is_push_for(service, push).then(|| health_flags(&push["hosts"])),
            &expected,
        );
    }

    pub fn wait_port_health(&mut self, service: &str, port: u16, healthy: bool) {
        let what = format!("{port} {healthy} of {service}");
        let read = |push: &Value| {
            let hosts = push["hosts"].as_array().into_iter().flatten();
            let mut hosts = hosts.filter(|host| host["port"] == port);
            is_push_for(service, push).then(|| hosts.next()?["healthy"].as_bool())
        };
        self.wait_event(&what, read, &Some(healthy));
    }

    /// Waits for a push that `read` parses as `expected`. `read` returns `None` for other pushes.
    fn wait_event<T: PartialEq + Debug>(
        &mut self,
        what: &str,
        read: impl Fn(&Value) -> Option<T>,
        expected: &T,
    ) {
        let deadline = Instant::now() + TIMEOUT;
        let mut unrelated = VecDeque::new();
        let mut last = None;
        loop {
            let Some(push) = self.pushes.pop_front().or_else(|| self.next_line(deadline)) else {
                panic!(
                    "{} was not notified of {what}; last push: {last:?}\n{}",
                    self.sdk,
                    self.stderr()
                )
            };
            let Some(received) = read(&push) else {
                unrelated.push_back(push);
                continue;
            };
            if received == *expected {
                unrelated.append(&mut self.pushes);
                self.pushes = unrelated;
                return;
            }
            last = Some(received);
        }
    }

    /// Takes the unread lists that the listener of `service` has received. Does not block.
    pub fn take_pushes(&mut self, service: &str) -> Vec<Instances> {
        self.pushes.extend(self.lines.try_iter());
        let (matching, others) = self.pushes.drain(..).partition(|push| is_push_for(service, push));
        self.pushes = others;
        let matching: VecDeque<Value> = matching;
        matching.iter().map(|push| parse_instances(&push["hosts"])).collect()
    }

    fn next_line(&self, deadline: Instant) -> Option<Value> {
        let timeout = deadline.saturating_duration_since(Instant::now());
        match self.lines.recv_timeout(timeout) {
            Ok(line) => Some(line),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => {
                panic!("{} exited unexpectedly\n{}", self.sdk, self.stderr())
            }
        }
    }

    fn stderr(&self) -> String {
        fs::read_to_string(self.home.path().join("stderr")).unwrap_or_default()
    }
}

impl Drop for SdkDriver {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- last calls of {} ---\n{}", self.sdk, self.transcript.tail());
        }
    }
}

fn forward_lines(stdout: impl BufRead, sender: &SyncSender<Value>, transcript: &Transcript) {
    for line in stdout.lines().map_while(Result::ok) {
        transcript.record('<', &line);
        let value = serde_json::from_str(&line).unwrap_or_else(|_| json!({"noise": line}));
        if sender.send(value).is_err() {
            return;
        }
    }
}

fn is_push_for(service: &str, line: &Value) -> bool {
    line["event"] == "push" && line["service"] == service
}

fn service_request(service: &str) -> Value {
    json!({"service": service, "group": "JUDGED"})
}

fn instance_request(service: &str, instance: &Instance) -> Value {
    let mut request = instance.to_json();
    request["service"] = service.into();
    request["group"] = "JUDGED".into();
    request
}

fn persistent_instance_request(service: &str, instance: &Instance) -> Value {
    let mut request = instance_request(service, instance);
    request["persistent"] = true.into();
    request
}
