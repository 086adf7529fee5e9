//! Authorization by an external policy service (Envoy's `ext_authz`), including its failures.

use crate::wire::auth::{AuthServer, send};
use crate::wire::support::*;
use nacre_client::{Client, Profile};
use nacre_proto::services::Message;
use nacre_proto::services::authorization::{CHECK, CheckRequest, CheckResponse};
use nacre_proto::xds::Status;
use nacre_testkit::grpc::call_json;
use nacre_testkit::grpc_server::{GrpcServer, Reply};
use nacre_testkit::http;
use nacre_testkit::server::{Server, free_port};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

const DENIED: &str =
    "Code: 403, Message: authorization failed! The policy service denied the request.";
const UNAVAILABLE: &str = "The policy service is unavailable, please try again later.";

/// The requests that the policy server received: context extensions and the client's address.
type PolicyRequestLog = Arc<Mutex<Vec<(BTreeMap<String, String>, String)>>>;

/// Starts a policy server: anyone may read names starting with `open`, and `boss` may do anything.
fn start_policy_server(port: u16) -> (GrpcServer, PolicyRequestLog) {
    let checks = PolicyRequestLog::default();
    let log = checks.clone();
    let server = GrpcServer::listen_on_port(port, move |path, message| {
        assert_eq!(path, CHECK);
        let request = CheckRequest::decode(message).expect("a CheckRequest");
        let attributes = request.attributes.expect("attributes");
        let extensions = attributes.context_extensions;
        let source = attributes.source.expect("a source");
        assert_eq!(source.principal, extensions["user"]);
        let address = source.address.and_then(|address| address.socket_address);
        let reads_open = extensions["action"] == "read" && extensions["name"].starts_with("open");
        let code = if extensions["user"] == "boss" || reads_open { 0 } else { 7 };
        log.lock().unwrap().push((extensions, address.expect("an address").address));
        let status = Some(Status { code, message: String::new() });
        Reply::Message(CheckResponse { status, denied_response: None }.encode_to_vec())
    });
    (server, checks)
}

fn ext_authz_arguments(port: u16, more: &[&str]) -> Vec<String> {
    let defaults = [
        &format!("nacre.auth.ext-authz.address=http://127.0.0.1:{port}"),
        "nacre.auth.ext-authz.namespaces=shop,other",
    ];
    let all = defaults.iter().chain(more);
    all.flat_map(|setting| ["-D".to_owned(), (*setting).to_owned()]).collect()
}

fn start_server(port: u16, more: &[&str]) -> AuthServer {
    let settings = ext_authz_arguments(port, more);
    AuthServer::start_with(&settings.iter().map(String::as_str).collect::<Vec<_>>())
}

fn publish_test_configs(client: &Client, token: &str) {
    for (name, tenant) in
        [("open", "shop"), ("closed", "shop"), ("open", "free"), ("closed", "free")]
    {
        let publish = json!({"dataId": name, "group": "G", "tenant": tenant, "content": "x"});
        let response =
            call_json(client, "ConfigPublishRequest", &publish, &[("accessToken", token)]);
        assert_eq!(response["resultCode"], 200, "{response}");
    }
}

#[test]
fn authorization_policy_applies_to_its_namespace_on_every_api() {
    let port = free_port();
    let (_policy, checks) = start_policy_server(port);
    let auth = start_server(port, &[]);
    let server = &auth.server;
    let (dev, boss) =
        (auth.create_user("dev", "shop:*:*", "rw"), auth.create_user("boss", "*:*:*", "rw"));
    let weak = auth.create_user("weak", "shop:*:naming/*", "r");
    let wide = auth.create_user("wide", "*:*:*", "rw");
    let client = client_as(server, Profile::for_module("config"));
    publish_test_configs(&client, &boss);
    let query = |name: &str, tenant: &str, token: &str| {
        let query = json!({"dataId": name, "group": "G", "tenant": tenant});
        call_json(&client, "ConfigQueryRequest", &query, &[("accessToken", token)])
    };
    assert_eq!(query("open", "shop", &dev)["content"], "x");
    let rejected = query("closed", "shop", &dev);
    assert_eq!((&rejected["errorCode"], &rejected["message"]), (&json!(403), &json!(DENIED)));
    assert_eq!(query("closed", " shop", &wide)["message"], DENIED, "a space is no bypass");
    let listen = json!({"listen": true, "configListenContexts": [
        {"dataId": "closed", "group": "G", "tenant": "shop", "md5": ""},
        {"dataId": "open", "group": "G", "tenant": "shop", "md5": ""},
    ]});
    let changed = call_json(&client, "ConfigBatchListenRequest", &listen, &[("accessToken", &dev)]);
    let changed = changed["changedConfigs"].as_array().expect("a list").clone();
    assert_eq!(changed.len(), 1, "{changed:?}");
    assert_eq!(changed[0]["dataId"], "open");
    for path in [
        "/nacos/v1/cs/configs?group=G&tenant=shop&dataId=",
        "/nacos/v3/client/cs/config?groupName=G&namespaceId=shop&dataId=",
        "/nacos/v3/console/cs/config?groupName=G&namespaceId=shop&dataId=",
    ] {
        assert_eq!(send(server, "GET", &format!("{path}open"), "", &dev).status, 200, "{path}");
        let rejected = send(server, "GET", &format!("{path}closed"), "", &dev);
        assert_eq!((rejected.status, &rejected.json()["message"]), (403, &DENIED.into()), "{path}");
    }
    let register = "/nacos/v1/ns/instance?serviceName=s&namespaceId=shop&ip=192.0.2.9&port=1";
    assert_eq!(send(server, "POST", register, "", &dev).status, 403);
    assert_eq!(send(server, "POST", register, "", &boss).status, 200);
    // A search omits results from a namespace that the policy denies as a whole.
    let find = "/nacos/v3/console/nacre/find?text=closed";
    let is_found = |token: &str| send(server, "GET", find, "", token).text().contains("\"shop\"");
    assert_eq!((is_found(&dev), is_found(&boss)), (false, true));
    // The policy can only restrict access, and is not consulted if the user lacks the permission.
    let count = || checks.lock().unwrap().len();
    let before = count();
    let text = query("open", "shop", &weak)["message"].clone();
    assert_eq!(text, crate::wire::auth::FORBIDDEN);
    assert_eq!(query("closed", "free", &boss)["content"], "x", "another namespace");
    assert_eq!(count(), before);
    let checks = checks.lock().unwrap();
    let (extensions, address) =
        checks.iter().find(|(extensions, _)| extensions["user"] == "dev").expect("dev");
    assert_eq!(address, "127.0.0.1");
    let expected = [
        ("action", "read"),
        ("group", "G"),
        ("name", "open"),
        ("namespace", "shop"),
        ("protocol", "grpc"),
        ("roles", "of-dev"),
        ("type", "config"),
        ("user", "dev"),
    ];
    assert_eq!(*extensions, expected.map(|(key, value)| (key.to_owned(), value.to_owned())).into());
}

#[test]
fn on_failure_setting_decides_access_when_policy_service_is_down() {
    let port = free_port();
    for (more, status) in [(vec![], 503), (vec!["nacre.auth.ext-authz.on-failure=allow"], 200)] {
        let overrides = ["nacre.auth.ext-authz.cache-ms=0", "nacre.auth.ext-authz.timeout-ms=2000"];
        let settings = ext_authz_arguments(port, &[&more[..], &overrides].concat());
        let server = Server::start_with(&settings.iter().map(String::as_str).collect::<Vec<_>>());
        let list = |namespace: &str| {
            let path = format!("/nacos/v1/ns/instance/list?serviceName=s&namespaceId={namespace}");
            http::send(&server, "GET", &path)
        };
        // The policy service is not listening.
        let response = list("shop");
        assert_eq!(response.status, status, "{}", response.text());
        if status == 503 {
            assert_eq!(response.json()["message"], UNAVAILABLE);
        }
        assert_eq!(list("free").status, 200);
        // A hanging policy service does not block requests to other namespaces.
        let is_called = Arc::new(AtomicBool::new(false));
        let called = is_called.clone();
        let hanging = GrpcServer::listen_on_port(port, move |_, _| {
            called.store(true, Ordering::SeqCst);
            Reply::Never
        });
        std::thread::scope(|threads| {
            let caller = threads.spawn(|| {
                while !is_called.load(Ordering::SeqCst) {
                    assert_eq!(list("shop").status, status);
                }
            });
            until("the policy service is called", || is_called.load(Ordering::SeqCst));
            assert_eq!(list("free").status, 200);
            assert!(!caller.is_finished(), "only the checked request is blocked");
        });
        drop(hanging);
        let failing = GrpcServer::listen_on_port(port, |_, _| Reply::Status(13));
        assert_eq!(list("shop").status, status);
        drop(failing);
        // Authorization resumes when the policy service recovers, without a restart of nacre.
        let (_policy, _) = start_policy_server(port);
        until("the service decides again", || list("shop").status == 403);
        until_metric(&server, "nacre_policy_questions_total{outcome=\"refused\"}", 1.0);
        let unanswered = metric(&server, "nacre_policy_questions_total{outcome=\"no_answer\"}");
        assert!(unanswered >= 1.0, "{unanswered}");
    }
}

#[test]
fn log_distinguishes_a_policy_service_error_from_a_timeout() {
    for (responds, timeout_ms, expected) in [
        (true, 30_000, ["policy service responded with an error", "gRPC status 13"]),
        (false, 200, ["policy service is unavailable", "timed out after 200ms"]),
    ] {
        let port = free_port();
        let _policy = GrpcServer::listen_on_port(port, move |_, _| match responds {
            true => Reply::Status(13),
            false => Reply::Never,
        });
        let timeout = format!("nacre.auth.ext-authz.timeout-ms={timeout_ms}");
        let settings = ext_authz_arguments(port, &[&timeout]);
        let server = Server::start_with(&settings.iter().map(String::as_str).collect::<Vec<_>>());
        until("the failure is logged", || {
            let path = "/nacos/v1/ns/instance/list?serviceName=s&namespaceId=shop";
            assert_eq!(http::send(&server, "GET", path).status, 503);
            server.log().lines().any(|line| expected.iter().all(|part| line.contains(part)))
        });
    }
}

#[test]
fn consul_catalog_of_a_denied_namespace_returns_403() {
    let port = free_port();
    let _policy = start_policy_server(port);
    let auth = start_server(port, &["nacre.consul.enabled=true"]);
    for (user, namespace, status) in
        [("dev", "shop", 403), ("boss", "shop", 200), ("x", "free", 200)]
    {
        let token = auth.create_user(user, "*:*:*", "r");
        let target = format!("/v1/catalog/services?dc={namespace}&token={token}");
        assert_eq!(http::send(&auth.server, "GET", &target).status, status, "{user}");
    }
}

#[test]
fn policy_of_the_source_namespace_applies_to_linked_reads() {
    let port = free_port();
    let (_policy, _) = start_policy_server(port);
    let auth = start_server(port, &[]);
    let (dev, boss) =
        (auth.create_user("dev", "team:*:*", "rw"), auth.create_user("boss", "*:*:*", "rw"));
    let client = client_as(&auth.server, Profile::for_module("config"));
    publish_test_configs(&client, &boss);
    crate::wire::sharing::export_and_link(&auth.server, &auth.admin_token, ["shop", "team"], "*");
    for (name, status) in [("open", 200), ("closed", 403)] {
        let query = json!({"dataId": name, "group": "G", "tenant": "team"});
        let response = call_json(&client, "ConfigQueryRequest", &query, &[("accessToken", &dev)]);
        assert_eq!(response["content"] == "x", status == 200, "{response}");
        for path in [
            "cs/configs?group=G&tenant=team&dataId",
            "ns/instance/list?namespaceId=team&groupName=G&serviceName",
        ] {
            let target = format!("/nacos/v1/{path}={name}");
            assert_eq!(auth.send("GET", &target, "", &dev).status, status, "{target}");
        }
    }
}

#[test]
fn existing_subscription_is_reauthorized_when_a_link_is_added() {
    let port = free_port();
    let (_policy, _) = start_policy_server(port);
    let auth = start_server(port, &[]);
    let (dev, boss) =
        (auth.create_user("dev", "team:*:*", "rw"), auth.create_user("boss", "*:*:*", "rw"));
    let register = |name: &str, ip: &str| {
        let form = format!("namespaceId=shop&groupName=G&serviceName={name}&ip={ip}&port=1");
        assert_eq!(auth.send("POST", "/nacos/v1/ns/instance", &form, &boss).status, 200);
    };
    let subscribe = |client: &Client, name: &str| {
        let body =
            json!({"namespace": "team", "groupName": "G", "serviceName": name, "subscribe": true});
        call_json(client, "SubscribeServiceRequest", &body, &[("accessToken", &dev)])["errorCode"]
            .clone()
    };
    register("closed", "10.0.0.1");
    let before = client(&auth.server);
    assert_eq!(subscribe(&before, "closed"), 0);
    crate::wire::sharing::export_and_link(&auth.server, &auth.admin_token, ["shop", "team"], "*");
    let reset = before.wait_push(WAIT, "a reset", |push| {
        assert!(!String::from_utf8_lossy(&push.body).contains("10.0.0.1"));
        push.kind == "ConnectResetRequest"
    });
    reset.unwrap();

    let after = client(&auth.server);
    assert_eq!([subscribe(&after, "closed"), subscribe(&after, "open")], [403, 0]);
    register("open", "10.0.0.2");
    after.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
}
