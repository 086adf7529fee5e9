//! Behaviour required of every SDK's config client. Each function is a test with its own server.

use std::time::{Duration, Instant};

use nacre_client::{Client, Profile};
use nacre_testkit::grpc;
use serde_json::{Value, json};

use crate::sdk::driver::{GROUP, SdkDriver, is_rust_sdk};
use nacre_testkit::http::{get_json, metric};
use nacre_testkit::prepared::can_run_sdk_driver;
use nacre_testkit::server::Server;

const MD5_OF_ONE: &str = "f97c5d29941bfb1b2fdab0874906ab82";
/// An address that no SDK in these tests reports.
const OTHER_IP: &str = "192.0.2.77";
/// Timeout for listeners to register. The Rust SDK resends its listeners only every 60 s.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(100);

/// Whether the SDK notifies listeners of created and removed configs. The Rust SDK never does.
fn notifies_create_and_remove(sdk: &str) -> bool {
    !is_rust_sdk(sdk)
}

/// Tests publish, get, compare-and-swap, listen (also before the config exists), beta and remove.
/// After the server is killed and restarted, published configs must persist, listeners must be
/// notified again, and all operations must work on the same clients.
pub fn config_client_works_across_a_crash(sdk: &str) {
    check_config_client_across_crash(sdk, Server::start());
}

pub fn check_config_client_across_crash(sdk: &str, mut server: Server) {
    let mut clients = WriterAndListener {
        writer: SdkDriver::connect_config(sdk, &server),
        listener: SdkDriver::connect_config(sdk, &server),
        notifies_create_and_remove: notifies_create_and_remove(sdk),
    };
    clients.run_lifecycle(&server, "first-life", 1);
    if sdk.starts_with("java") {
        check_client_metrics(&server, &clients.writer.client_ip());
    }
    clients.writer.publish("kept", "before the crash");
    clients.listener.wait_listen_idle();
    clients.listener.listen("kept");
    wait_for_listeners(&server, 2);
    clients.listener.wait_listen_idle();

    server.kill();
    if sdk == "python-2.0.11" {
        // This SDK must notice the outage; see `reregisters_after_a_detected_outage`.
        clients.writer.wait_until_disconnected();
        clients.listener.wait_until_disconnected();
    }
    server.start_again();

    assert_eq!(connect_from_other_ip(&server).get("kept").as_deref(), Some("before the crash"));
    clients.writer.wait_until_get_returns("kept", "before the crash");
    wait_for_listeners(&server, 2);
    clients.listener.wait_listen_idle();
    clients.writer.publish_with_retry("kept", "after the crash");
    clients.listener.wait_content("kept", Some("after the crash"));
    clients.run_lifecycle(&server, "second-life", 3);
}

/// Checks that a Java client reports its metrics on request. Retries until the client responds.
fn check_client_metrics(server: &Server, address: &str) {
    let path = format!("/nacos/v3/admin/cs/metrics/ip?ip={address}");
    let deadline = Instant::now() + LISTEN_TIMEOUT;
    loop {
        let response = get_json(server, &path);
        if response["data"].as_object().is_some_and(|metrics| !metrics.is_empty()) {
            return;
        }
        assert!(Instant::now() < deadline, "no client metrics: {response}");
    }
}

struct WriterAndListener {
    writer: SdkDriver,
    listener: SdkDriver,
    notifies_create_and_remove: bool,
}

impl WriterAndListener {
    /// Runs all operations on one config. `listeners` is the expected total with this one added.
    fn run_lifecycle(&mut self, server: &Server, data_id: &str, listeners: u64) {
        let Self { writer, listener, .. } = self;
        assert_eq!(writer.get(data_id), None);
        listener.wait_listen_idle();
        listener.listen(data_id);
        wait_for_listeners(server, listeners);

        wait_until_idle(server, listener);
        writer.publish(data_id, "one");
        assert_eq!(writer.get(data_id).as_deref(), Some("one"));
        writer.assert_search_finds(data_id);
        if self.notifies_create_and_remove {
            listener.wait_content(data_id, Some("one"));
        }
        wait_until_idle(server, listener);
        assert!(writer.publish_cas(data_id, MD5_OF_ONE, "two"), "the MD5 matches");
        listener.wait_content(data_id, Some("two"));
        assert!(!writer.publish_cas(data_id, MD5_OF_ONE, "three"), "the MD5 is outdated");
        assert_eq!(writer.get(data_id).as_deref(), Some("two"));

        self.check_beta(server, data_id);

        let Self { writer, listener, .. } = self;
        wait_until_idle(server, listener);
        writer.remove_config(data_id);
        if self.notifies_create_and_remove {
            listener.wait_content(data_id, None);
        }
        assert_eq!(writer.get(data_id), None);
    }

    /// Checks that only the listed address gets the beta content, and only until the beta ends.
    fn check_beta(&mut self, server: &Server, data_id: &str) {
        let Self { writer, listener, .. } = self;
        let other = connect_from_other_ip(server);
        let address = writer.client_ip();
        assert_ne!(address, OTHER_IP);

        wait_until_idle(server, listener);
        other.publish_beta(writer, data_id, &address, "for you alone");
        listener.wait_content(data_id, Some("for you alone"));
        assert_eq!(writer.get(data_id).as_deref(), Some("for you alone"));
        assert_eq!(other.get(data_id).as_deref(), Some("two"));

        wait_until_idle(server, listener);
        other.publish_beta(writer, data_id, OTHER_IP, "for others");
        listener.wait_content(data_id, Some("two"));
        assert_eq!(writer.get(data_id).as_deref(), Some("two"));
        assert_eq!(other.get(data_id).as_deref(), Some("for others"));

        other.remove_beta(data_id);
        assert_eq!(other.get(data_id).as_deref(), Some("two"));
    }
}

/// A fuzzy watch reports existing, created and removed configs, also after a server crash.
pub fn fuzzy_watch_reports_changes(sdk: &str) {
    let mut server = Server::start();
    let mut writer = SdkDriver::connect_config(sdk, &server);
    let mut watcher = SdkDriver::connect_config(sdk, &server);
    writer.publish("watched-before", "here");
    writer.publish("other", "not meant");
    watcher.fuzzy_watch("watched-*");
    watcher.wait_fuzzy_change("watched-before", "ADD_CONFIG");
    writer.publish("watched-later", "here");
    watcher.wait_fuzzy_change("watched-later", "ADD_CONFIG");
    writer.remove_config("watched-before");
    watcher.wait_fuzzy_change("watched-before", "DELETE_CONFIG");

    server.kill_and_restart();
    writer.publish_with_retry("watched-after", "here");
    watcher.wait_fuzzy_change("watched-after", "ADD_CONFIG");
    writer.remove_config("watched-later");
    watcher.wait_fuzzy_change("watched-later", "DELETE_CONFIG");
}

/// The default namespace is `public` in the 3.x SDK and empty in 2.x. Each SDK is notified of the
/// other's publishes, even for a config created after both began to listen.
pub fn accepts_both_default_namespace_names(v3: &str) {
    let v2 = "java-2.5.1";
    if !can_run_sdk_driver(v2) {
        return;
    }
    let server = Server::start();
    let mut v3 = SdkDriver::connect_config(v3, &server);
    let mut v2 = SdkDriver::connect_config(v2, &server);
    v3.listen("shared");
    v2.listen("shared");
    wait_for_listeners(&server, 2);
    for (writer, content) in [(true, "of the new"), (false, "of the old")] {
        if writer {
            v3.publish("shared", content)
        } else {
            v2.publish("shared", content)
        }
        for reader in [&mut v3, &mut v2] {
            reader.wait_content("shared", Some(content));
            assert_eq!(reader.get("shared").as_deref(), Some(content));
        }
    }
    v2.remove_config("shared");
    v3.wait_content("shared", None);
    v2.wait_content("shared", None);
    v2.publish("shared", "again");
    v3.wait_content("shared", Some("again"));
}

/// Waits until the server has `expected` listeners. SDKs register them late; Go takes up to 5 s.
fn wait_for_listeners(server: &Server, expected: u64) {
    let deadline = Instant::now() + LISTEN_TIMEOUT;
    loop {
        let actual = metric(server, "nacre_config_listeners");
        if actual == Some(expected as f64) {
            return;
        }
        assert!(Instant::now() < deadline, "{actual:?} listeners, expected {expected}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Waits until no SDK has sent a listen request for a while, so that notifications in transit have
/// arrived, and until the listener has processed its last response.
fn wait_until_idle(server: &Server, listener: &mut SdkDriver) {
    const QUIET_PERIOD: Duration = Duration::from_millis(400);
    let listens = || metric(server, "nacre_config_listens_total").expect("the counter");
    let deadline = Instant::now() + LISTEN_TIMEOUT;
    let mut last = listens();
    let mut since = Instant::now();
    while since.elapsed() < QUIET_PERIOD {
        assert!(Instant::now() < deadline, "listen requests do not stop: {last:?}");
        std::thread::sleep(Duration::from_millis(50));
        let now = listens();
        if now != last {
            (last, since) = (now, Instant::now());
        }
    }
    listener.wait_listen_idle();
}

/// A raw gRPC client that reports a different IP address than the SDKs. It gets the regular content
/// during a beta release, and publishes betas on behalf of SDKs that cannot.
struct RawConfigClient(Client);

fn connect_from_other_ip(server: &Server) -> RawConfigClient {
    let profile = Profile { client_ip: OTHER_IP.to_owned(), ..Profile::for_module("config") };
    let mut client = Client::connect(server.grpc_address(), profile).expect("connect");
    client.set_call_timeout(LISTEN_TIMEOUT);
    RawConfigClient(client)
}

impl RawConfigClient {
    fn call(&self, kind: &str, body: &Value) -> Value {
        grpc::call_json(&self.0, kind, body, &[])
    }

    fn get(&self, data_id: &str) -> Option<String> {
        let body = json!({"dataId": data_id, "group": GROUP, "tenant": ""});
        let response = self.call("ConfigQueryRequest", &body);
        match response["errorCode"].as_i64() {
            Some(0) => Some(response["content"].as_str().expect("content").to_owned()),
            Some(300) => None,
            _ => panic!("{response}"),
        }
    }

    fn publish_beta(&self, sdk: &mut SdkDriver, data_id: &str, addresses: &str, content: &str) {
        if sdk.publish_beta(data_id, addresses, content) {
            return;
        }
        let body = json!({
            "dataId": data_id, "group": GROUP, "tenant": "", "content": content,
            "additionMap": {"betaIps": addresses},
        });
        assert_eq!(self.call("ConfigPublishRequest", &body)["resultCode"], 200);
    }

    fn remove_beta(&self, data_id: &str) {
        let body = json!({"dataId": data_id, "group": GROUP, "tenant": "", "tag": "beta"});
        assert_eq!(self.call("ConfigRemoveRequest", &body)["resultCode"], 200);
    }
}
