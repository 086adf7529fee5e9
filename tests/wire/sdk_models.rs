//! Wire-level simulations of SDK defects that Nacos tolerates (`docs/clients.md`). The real C++, C#
//! and PHP SDKs are not available from the package registries that the tests use.

use crate::wire::support::*;
use nacre_client::{AckMode, Client, Profile, Push, instance, sorted_addrs};
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{send_ok, send_with};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

const CSHARP: &str = "Nacos-CSharp-Client:v1.3.10";
const HYPERF: &str = "Nacos-Hyperf-Client:v3.1";
const CONFIG_NOTIFY: &str = "ConfigChangeNotifyRequest";

fn connect_as_sdk(server: &Server, version: &str, module: &str) -> Client {
    let profile = Profile { version: version.into(), ..Profile::for_module(module) };
    client_as(server, profile.without_abilities())
}

fn parse_json(body: &[u8]) -> Value {
    serde_json::from_slice(body).expect("plain JSON")
}

/// nacos-sdk-cpp advertises gzip and parses the body without decoding it.
#[test]
fn sdks_get_uncompressed_http_responses() {
    let server = shared_server();
    let publisher = client(&server);
    let instances: Vec<_> = (1..=100).map(|port| instance("127.0.0.9", port, &[])).collect();
    publisher.batch_register(&service("cpp"), &instances).unwrap();
    let config = json!({"dataId": "cpp", "group": "G", "content": "x".repeat(100_000)});
    assert_eq!(summary(&call(&publisher, "ConfigPublishRequest", &config)).1, 200);
    let mut http = RawConnection::connect(&server);
    for path in [
        "/nacos/v1/ns/instance/list?serviceName=cpp",
        "/nacos/v2/ns/instance/list?serviceName=cpp",
        "/nacos/v1/cs/configs?dataId=cpp&group=G",
    ] {
        let plain = http.request("GET", path);
        for headers in [
            "client-version: Nacos-C-Client:v1.0.21\r\naccept-encoding: gzip,deflate,sdch\r\n",
            "client-version: Nacos-C-Client:v1.0.21\r\naccept-encoding: gzip\r\n",
            "user-agent: Nacos-CSharp-Client:v1.3.10\r\naccept-encoding: gzip\r\n",
            "accept-encoding: gzip,deflate,sdch\r\n",
        ] {
            let response = http.request_with("GET", path, headers, b"");
            assert_eq!(response.header("content-encoding"), None, "{path} {headers}");
            assert!(response.body == plain.body, "{path} {headers}");
        }
        let curl = "user-agent: curl/8.0.0\r\naccept-encoding: deflate, gzip\r\n";
        let response = http.request_with("GET", path, curl, b"");
        assert_eq!(response.header("content-encoding"), Some("gzip"), "{path}");
    }
}

/// Models the config client of nacos-sdk-csharp, which sends a listen request only when notified.
struct CSharpListener {
    client: Client,
    md5: String,
}

impl CSharpListener {
    /// Repeats listen and query requests until no change is reported. Returns any new content.
    fn listen_until_unchanged(&mut self) -> Option<Value> {
        let mut content = None;
        loop {
            let mut config = json!({"dataId": "csharp", "group": "G", "tenant": ""});
            config["md5"] = json!(self.md5);
            let listen = json!({"listen": true, "configListenContexts": [config]});
            let response =
                parse_json(&call(&self.client, "ConfigBatchListenRequest", &listen).body);
            if response["changedConfigs"] == json!([]) {
                return content;
            }
            let found = parse_json(&call(&self.client, "ConfigQueryRequest", &config).body);
            self.md5 = found["md5"].as_str().expect("an MD5").to_owned();
            content = Some(found["content"].clone());
        }
    }

    fn wait_notification(&self) -> Push {
        let is_notification = |push: &Push| push.kind == CONFIG_NOTIFY;
        self.client.wait_push(WAIT, CONFIG_NOTIFY, is_notification).unwrap()
    }
}

/// The C# SDK acknowledges but drops a notification that arrives while it handles a listen
/// response.
#[test]
fn a_dropped_config_notification_is_repeated() {
    let server = Server::start();
    let publish = |content: &str| {
        let target = format!("/nacos/v1/cs/configs?dataId=csharp&group=G&content={content}");
        send_ok(&server, "POST", &target);
    };
    let mut listener =
        CSharpListener { client: connect_as_sdk(&server, CSHARP, "config"), md5: "".into() };
    listener.client.set_ack_mode(AckMode::Manual);
    assert_eq!(listener.listen_until_unchanged(), None);
    publish("dropped");
    listener.client.ack(&listener.wait_notification()).unwrap();

    let repeated = listener.wait_notification();
    assert_eq!(listener.listen_until_unchanged(), Some(json!("dropped")));
    listener.client.ack(&repeated).unwrap();
    until_metric(&server, r#"nacre_config_notifications_total{outcome="repeated"}"#, 1.0);
}

/// The Java and C# SDKs cache a subscribe response even if a newer push was processed before it.
#[test]
fn push_that_overtakes_the_subscribe_response_is_sent_again() {
    let server = shared_server();
    let publisher = client(&server);
    for (at, version) in ["Nacos-Java-Client:v3.2.1", CSHARP].into_iter().enumerate() {
        let subscriber = connect_as_sdk(&server, version, "naming");
        // Retry until the registration precedes the delayed first push. On a busy machine that push
        // may come first; it then only repeats the subscribe response, which tests nothing.
        let mut attempt = 0;
        until("a change is pushed before the delayed first push", || {
            attempt += 1;
            let name = service(&format!("overtaken-{at}-{attempt}"));
            subscriber.subscribe(&name, "").unwrap();
            publisher.register(&name, &instance("127.0.0.9", 1, &[])).unwrap();
            let next = || subscriber.wait_for_push(WAIT, |info| info.name == name.name).unwrap().1;
            let is_overtaken = !next().hosts.is_empty();
            if is_overtaken {
                assert_eq!(sorted_addrs(&next()), ["127.0.0.9:1"], "{version}");
            }
            is_overtaken
        });
    }
}

/// Hyperf passes the members of a `ServiceInfo` as named arguments, so it fails on a missing member
/// and on an unknown one. The Rust SDK before 0.5.2 fails on a missing one.
#[test]
fn all_ips_json_key_uses_the_spelling_that_each_sdk_expects() {
    let server = shared_server();
    let publisher = client(&server);
    publisher
        .register(&service("spelling"), &instance("127.0.0.9", 1, &[("allIps", "x")]))
        .unwrap();
    for (version, all_ips) in [
        (HYPERF, "allIPs"),
        ("Nacos-Rust-Client:0.4.3", "allIPs"),
        ("Nacos-Rust-Client:0.8.3", "allIps"),
        ("Nacos-Java-Client:v3.2.1", "allIps"),
    ] {
        let check_names = |info: &Value, all_ips: &str| {
            let members = info.as_object().expect("a ServiceInfo").keys();
            let mut members: Vec<_> = members.map(String::as_str).collect();
            members.sort_unstable();
            let others = "cacheMillis checksum clusters groupName hosts lastRefTime name \
                          reachProtectionThreshold valid";
            assert_eq!(members.join(" "), format!("{all_ips} {others}"), "{version}");
            assert_eq!(info["hosts"][0]["metadata"], json!({"allIps": "x"}));
        };
        let check = |info: &Value| check_names(info, all_ips);
        for clusters in ["", "DEFAULT"] {
            let subscriber = connect_as_sdk(&server, version, "naming");
            let request = |kind: &str, subscribe: bool| {
                let body = json!({
                    "namespace": "", "groupName": "DEFAULT_GROUP", "serviceName": "spelling",
                    "clusters": clusters, "cluster": clusters, "subscribe": subscribe,
                });
                check(&parse_json(&call(&subscriber, kind, &body).body)["serviceInfo"]);
            };
            request("ServiceQueryRequest", false);
            request("SubscribeServiceRequest", true);
            let (push, _) = subscriber.wait_for_push(WAIT, |_| true).unwrap();
            check(&parse_json(&push.body)["serviceInfo"]);
            request("ServiceQueryRequest", false);
            request("SubscribeServiceRequest", false);
        }
        let list = |generation: &str| {
            let path = format!("/nacos/{generation}/ns/instance/list?serviceName=spelling");
            let agent = format!("user-agent: {version}\r\n");
            parse_json(&send_with(&server, "GET", &path, &agent, b"").body)
        };
        check_names(&list("v1"), "allIPs allIps");
        check_names(&list("v2")["data"], "allIPs allIps");
    }
}
