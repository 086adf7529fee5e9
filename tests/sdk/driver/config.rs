//! The operations of an SDK's config client.

use std::path::Path;
use std::time::Instant;

use serde_json::{Value, json};

use super::{POLL_INTERVAL, SdkDriver, TIMEOUT};
use nacre_testkit::server::Server;

pub const GROUP: &str = "JUDGED";

impl SdkDriver {
    /// Starts the SDK and its config client, with the SDK's default namespace.
    pub fn connect_config(sdk: &str, server: &Server) -> Self {
        let mut driver = Self::start(sdk);
        driver.call_ok("connect_config", json!({"server": server.address()}));
        driver
    }

    pub fn connect_config_with_plugin(sdk: &str, server: &Server, classes: &Path) -> Self {
        let mut driver = Self::start_with_classes(sdk, classes);
        driver.call_ok("connect_config", json!({"server": server.address()}));
        driver
    }

    pub fn client_ip(&mut self) -> String {
        self.call_ok("address", json!({})).as_str().expect("an address").to_owned()
    }

    pub fn publish(&mut self, data_id: &str, content: &str) {
        let published = self.call_ok("publish", publish_request(data_id, content));
        assert_eq!(published, true, "{} publishes {data_id}", self.sdk);
    }

    pub fn publish_with_retry(&mut self, data_id: &str, content: &str) {
        self.call_until("publish", publish_request(data_id, content), &json!(true));
    }

    /// Publishes if the current content has this `md5`, and returns whether it did. Any failure
    /// other than a compare-and-swap rejection fails the test.
    pub fn publish_cas(&mut self, data_id: &str, md5: &str, content: &str) -> bool {
        let mut request = publish_request(data_id, content);
        request["cas_md5"] = md5.into();
        match self.call("publish", request) {
            Ok(published) => published == true,
            Err(reason) if reason.contains("Cas publish fail") => false,
            Err(reason) => panic!("{}: {reason}\n{}", self.sdk, self.stderr()),
        }
    }

    /// Publishes a beta release for these addresses. Returns false if the SDK does not support it.
    pub fn publish_beta(&mut self, data_id: &str, addresses: &str, content: &str) -> bool {
        let mut request = publish_request(data_id, content);
        request["beta_ips"] = addresses.into();
        match self.call("publish", request) {
            Ok(published) => {
                assert_eq!(published, true, "{} publishes a beta", self.sdk);
                true
            }
            Err(reason) if reason == "unsupported" => false,
            Err(reason) => panic!("{}: {reason}\n{}", self.sdk, self.stderr()),
        }
    }

    pub fn get(&mut self, data_id: &str) -> Option<String> {
        self.call_ok("get", key_request(data_id)).as_str().map(str::to_owned)
    }

    /// Asserts that a search finds only this config. Only the Go and Python 1.x SDKs can search.
    pub fn assert_search_finds(&mut self, data_id: &str) {
        if self.sdk.starts_with("go") || self.sdk.starts_with("python_http") {
            let found = self.call_ok("search", key_request(data_id));
            assert_eq!(found, json!([data_id]), "{} searches", self.sdk);
        }
    }

    /// Queries until the SDK gets this content. A failed query is repeated.
    pub fn wait_until_get_returns(&mut self, data_id: &str, content: &str) {
        self.call_until("get", key_request(data_id), &json!(content));
    }

    pub fn remove_config(&mut self, data_id: &str) {
        assert_eq!(self.call_ok("remove", key_request(data_id)), true, "{} removes", self.sdk);
    }

    pub fn listen(&mut self, data_id: &str) {
        self.call_ok("listen", key_request(data_id));
    }

    /// Waits until the Go SDK has no listen request pending; a no-op for other SDKs. On a listen
    /// response, the Go SDK marks all unchanged configs as synchronized, and so loses any
    /// notification or new listener that arrived during the request.
    pub fn wait_listen_idle(&mut self) {
        if self.sdk.starts_with("go") {
            self.call_until("listen_idle", json!({}), &json!(true));
        }
    }

    pub fn fuzzy_watch(&mut self, pattern: &str) {
        self.call_ok("fuzzy_watch", key_request(pattern));
    }

    /// Waits until the listener gets this content (`None`: removed), dropping earlier
    /// notifications.
    pub fn wait_content(&mut self, data_id: &str, content: Option<&str>) {
        let what = format!("{content:?} of {data_id}");
        let read = |line: &Value| {
            let is_match = line["event"] == "config" && line["data_id"] == data_id;
            is_match.then(|| line["content"].as_str().map(str::to_owned))
        };
        self.wait_event(&what, read, &content.map(str::to_owned));
    }

    pub fn wait_fuzzy_change(&mut self, data_id: &str, change: &str) {
        let what = format!("{change} of {data_id}");
        let read = |line: &Value| {
            let is_match = line["event"] == "fuzzy" && line["data_id"] == data_id;
            is_match.then(|| line["change"].as_str().unwrap_or_default().to_owned())
        };
        self.wait_event(&what, read, &change.to_owned());
    }

    fn call_until(&mut self, op: &str, request: Value, expected: &Value) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let result = self.call(op, request.clone());
            if result.as_ref() == Ok(expected) {
                return;
            }
            assert!(
                Instant::now() < deadline,
                "{}: {op} {request}: expected {expected}, last got {result:?}\n{}",
                self.sdk,
                self.stderr()
            );
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

fn key_request(data_id: &str) -> Value {
    json!({"data_id": data_id, "group": GROUP})
}

fn publish_request(data_id: &str, content: &str) -> Value {
    json!({"data_id": data_id, "group": GROUP, "content": content})
}
