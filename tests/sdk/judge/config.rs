//! The operations of an SDK's config client.

use std::path::Path;
use std::time::Instant;

use serde_json::{Value, json};

use super::{ASK_AGAIN, Judge, PATIENCE};
use nacre_testkit::server::Server;

/// The group of every config here.
pub const GROUP: &str = "JUDGED";

impl Judge {
    /// Starts the SDK and its config client, with the SDK's default namespace.
    pub fn connect_config(sdk: &str, server: &Server) -> Self {
        let mut judge = Self::start(sdk);
        judge.must("connect_config", json!({"server": server.address()}));
        judge
    }

    /// Starts a Java SDK and its config client with the classes of a plugin.
    pub fn connect_config_with_plugin(sdk: &str, server: &Server, classes: &Path) -> Self {
        let mut judge = Self::start_with_classes(sdk, classes);
        judge.must("connect_config", json!({"server": server.address()}));
        judge
    }

    /// The address that this SDK reports.
    pub fn address(&mut self) -> String {
        self.must("address", json!({})).as_str().expect("an address").to_owned()
    }

    pub fn publish(&mut self, data_id: &str, content: &str) {
        let published = self.must("publish", writing(data_id, content));
        assert_eq!(published, true, "{} publishes {data_id}", self.sdk);
    }

    /// Publishes, retrying until the SDK has reconnected to its server.
    pub fn publish_at_last(&mut self, data_id: &str, content: &str) {
        self.until("publish", writing(data_id, content), &json!(true));
    }

    /// Publishes if the current content has this `md5`, and returns whether it did. A rejection is
    /// either `false` from the SDK or the server's CAS message; any other failure fails the test.
    pub fn publish_after(&mut self, data_id: &str, md5: &str, content: &str) -> bool {
        let mut request = writing(data_id, content);
        request["cas_md5"] = md5.into();
        match self.call("publish", request) {
            Ok(published) => published == true,
            Err(reason) if reason.contains("Cas publish fail") => false,
            Err(reason) => panic!("{}: {reason}\n{}", self.sdk, self.stderr()),
        }
    }

    /// Publishes for these addresses only; false if the SDK has no such call.
    pub fn publish_beta(&mut self, data_id: &str, addresses: &str, content: &str) -> bool {
        let mut request = writing(data_id, content);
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

    /// The content that the SDK gets now.
    pub fn get(&mut self, data_id: &str) -> Option<String> {
        self.must("get", reading(data_id)).as_str().map(str::to_owned)
    }

    /// Asserts that a search finds only this config, if the SDK has one: Go's matches the end of a
    /// name, that of Python 1.x lists a group.
    pub fn finds(&mut self, data_id: &str) {
        if self.sdk.starts_with("go") || self.sdk.starts_with("python_http") {
            let found = self.must("search", reading(data_id));
            assert_eq!(found, json!([data_id]), "{} searches", self.sdk);
        }
    }

    /// Queries until the SDK gets this content. A failed query is repeated.
    pub fn get_until(&mut self, data_id: &str, content: &str) {
        self.until("get", reading(data_id), &json!(content));
    }

    pub fn remove(&mut self, data_id: &str) {
        assert_eq!(self.must("remove", reading(data_id)), true, "{} removes", self.sdk);
    }

    pub fn listen(&mut self, data_id: &str) {
        self.must("listen", reading(data_id));
    }

    /// Waits until the Go SDK has no listen request in progress or queued. On a listen response it
    /// marks all unchanged configs as synchronized, and so loses a notification or a new listener
    /// that arrived during the request. Other SDKs do not wait.
    pub fn wait_listen_idle(&mut self) {
        if self.sdk.starts_with("go") {
            self.until("listen_idle", json!({}), &json!(true));
        }
    }

    pub fn fuzzy_watch(&mut self, pattern: &str) {
        self.must("fuzzy_watch", reading(pattern));
    }

    /// Waits until the SDK's listener gets this content, or `None` for a removed config. Earlier
    /// notifications are dropped.
    pub fn told_content(&mut self, data_id: &str, content: Option<&str>) {
        let what = format!("{content:?} of {data_id}");
        let read = |line: &Value| {
            let mine = line["event"] == "config" && line["data_id"] == data_id;
            mine.then(|| line["content"].as_str().map(str::to_owned))
        };
        self.wait_told(&what, read, &content.map(str::to_owned));
    }

    /// Waits until the SDK's fuzzy watch reports this change of a config.
    pub fn told_change(&mut self, data_id: &str, change: &str) {
        let what = format!("{change} of {data_id}");
        let read = |line: &Value| {
            let mine = line["event"] == "fuzzy" && line["data_id"] == data_id;
            mine.then(|| line["change"].as_str().unwrap_or_default().to_owned())
        };
        self.wait_told(&what, read, &change.to_owned());
    }

    fn until(&mut self, op: &str, request: Value, wanted: &Value) {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let answered = self.call(op, request.clone());
            if answered.as_ref() == Ok(wanted) {
                return;
            }
            assert!(
                Instant::now() < deadline,
                "{}: {op} {request} wants {wanted}, last {answered:?}\n{}",
                self.sdk,
                self.stderr()
            );
            std::thread::sleep(ASK_AGAIN);
        }
    }
}

fn reading(data_id: &str) -> Value {
    json!({"data_id": data_id, "group": GROUP})
}

fn writing(data_id: &str, content: &str) -> Value {
    json!({"data_id": data_id, "group": GROUP, "content": content})
}
