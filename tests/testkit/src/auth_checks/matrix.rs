//! Sends every HTTP route, gRPC request type and typed API method as a user who may read only one
//! group, and as a revoked user.
//!
//! No response may leak a secret string that was not in its request; no request may change data.

use super::{AuthNode, call};
use crate::catalog::{all_routes, typed_methods};
use crate::http::raw::RawConnection;
use crate::wait::WAIT;
use nacre_client::Client;
use nacre_client::messages::GrpcStream;
use nacre_proto::request::Kind;
use nacre_proto::typed::events::{WatchEventsRequest, WatchEventsResponse};
use serde_json::json;

/// Strings that occur only in the forbidden group: its name, resource names and contents.
const SECRETS: [&str; 5] = ["zgroup", "zname", "zdeleted", "zcontent", "127.0.0.77"];

/// The (group, name) pairs that the test requests are sent for.
const TARGETS: [(&str, &str); 8] = [
    ("g", "own"),
    ("g", ""),
    ("", ""),
    ("*", "*"),
    ("zgroup", "zname"),
    ("zgroup", "g@@own"),
    ("g", "zgroup@@zname"),
    ("g", "zname"),
];

/// Extra query strings that make the same route perform a different operation.
const VARIANTS: [&str; 4] = ["", "search=blur&all=true", "exportV2=true&opType=D", "contents=true"];

pub fn check_group_isolation(node: &AuthNode) {
    node.admin_ok("POST", "/v1/console/namespaces?customNamespaceId=dev&namespaceName=dev");
    let reader = node.create_user("reader", "dev:g:*", "r");
    let revoked = node.create_user("revoked", "*:*:*", "rw");
    node.admin_ok("DELETE", "/v3/auth/user?username=revoked");
    let mut events = watch_events(node, &reader);
    let _client = populate_groups(node);
    loop {
        let response = events.next(WAIT).expect("events");
        assert_no_leak("the event stream", "", &format!("{response:?}"));
        if format!("{response:?}").contains("last") {
            break;
        }
    }
    let before = snapshot_server_state(node);
    check_http_routes(node, &reader, &revoked);
    check_grpc_requests(node, &reader, &revoked);
    check_typed_methods(node, &reader, &revoked);
    assert_eq!(snapshot_server_state(node), before);

    let data = |target: &str| node.send("GET", target, &reader).json()["data"].clone();
    let own = data("/v3/console/cs/history/configs?namespaceId=dev&groupName=g");
    assert_eq!(own.as_array().map(Vec::len), Some(2), "its own configs are listed: {own}");
    assert_eq!(data("/v3/console/nacre/find?text=z")["total"], 2);
    assert_eq!(data("/v3/console/core/namespace/list")[0]["configCount"], 2);
}

fn watch_events(node: &AuthNode, token: &str) -> GrpcStream<WatchEventsResponse> {
    let path = "/nacre.events.v1.EventService/WatchEvents";
    let (address, fields) = (node.server.grpc_address(), [("accesstoken", token)]);
    let mut events = GrpcStream::open(address, path, &fields, WAIT).expect("a stream");
    events.send(&WatchEventsRequest::default()).expect("send");
    events.next(WAIT).expect("the first response");
    events
}

/// Fills the permitted and the forbidden group. Returns the client that keeps their state alive.
fn populate_groups(node: &AuthNode) -> Client {
    let client = node.connect_client("naming");
    for (group, name, content, ip) in [
        ("g", "own", "own", "127.0.0.9"),
        ("zgroup", "zname", "zcontent", "127.0.0.77"),
        ("zgroup", "zdeleted", "zcontent", "127.0.0.77"),
        ("g", "last", "own", "127.0.0.9"),
    ] {
        let body = json!({
            "namespace": "dev", "groupName": group, "serviceName": name, "subscribe": true,
            "type": "registerInstance", "instance": {"ip": ip, "port": 1, "healthy": false},
            "tenant": "dev", "group": group, "dataId": name, "content": content, "listen": true,
            "configListenContexts": [{"tenant": "dev", "group": group, "dataId": name, "md5": ""}],
        });
        for kind in ["Instance", "SubscribeService", "ConfigPublish", "ConfigBatchListen"] {
            let response = call(&client, &format!("{kind}Request"), &body, &node.admin_token);
            assert_eq!(response["resultCode"], 200, "{kind}: {response}");
        }
    }
    node.admin_ok("DELETE", "/v1/cs/configs?tenant=dev&group=zgroup&dataId=zdeleted");
    client
}

fn snapshot_server_state(node: &AuthNode) -> [String; 3] {
    [
        "/v1/cs/configs?search=blur&tenant=dev&group=&dataId=&pageNo=1&pageSize=9",
        "/v1/ns/catalog/services?namespaceId=dev&pageNo=1&pageSize=9",
        "/v3/auth/role/list?pageNo=1&pageSize=9",
    ]
    .map(|target| node.admin_ok("GET", target).text().to_owned())
}

#[track_caller]
fn assert_no_leak(what: &str, request: &str, response: &str) {
    let leaked =
        SECRETS.iter().find(|secret| response.contains(*secret) && !request.contains(*secret));
    assert_eq!(leaked, None, "{what} {request}: {response}");
}

/// Removes the client problems that repeat the reader's earlier requests for its own group.
fn without_own_denials(response: &str) -> String {
    let Ok(mut json) = serde_json::from_str::<serde_json::Value>(response) else {
        return response.to_owned();
    };
    for list in ["/data/rows", "/data/problems"] {
        if let Some(rows) = json.pointer_mut(list).and_then(|rows| rows.as_array_mut()) {
            rows.retain(|it| {
                let is_invalid = it["kind"] == "invalid-request" && it["user"] == "reader";
                let is_echo = is_invalid || it["kind"] == "permission-denied";
                !is_echo || it["resource"]["groupName"] != "g"
            });
        }
    }
    json.to_string()
}

fn check_http_routes(node: &AuthNode, reader: &str, revoked: &str) {
    let mut http = RawConnection::connect(&node.server);
    let mut send = |method: &str, target: &str, token: &str| {
        http.request_with(method, target, &format!("accessToken: {token}\r\n"), b"")
    };
    let mut allowed = 0;
    for row in all_routes() {
        let path = row.full_path().replace("{namespaceId}", "dev");
        for &method in row.methods() {
            let variants = if method == "GET" { &VARIANTS[..] } else { &VARIANTS[..1] };
            for ((group, name), variant) in
                TARGETS.iter().flat_map(|it| variants.iter().map(move |of| (it, of)))
            {
                let target = format!(
                    "{}?namespaceId=dev&tenant=dev&group={group}&groupName={group}&dataId={name}\
                     &serviceName={name}&dom={name}&key=dev%23%23{name}&pageNo=1&pageSize=1&text=n\
                     &with=dev&ip=127.0.0.1&port=1&clusterName=DEFAULT&content=x&nid=2&id=2\
                     &{variant}",
                    path.replace("{serviceName}", if name.is_empty() { "own" } else { name })
                );
                let response = send(method, &target, reader);
                assert_no_leak(method, &target, &without_own_denials(&response.text_lossy()));
                allowed += usize::from(response.status == 200);
            }
            let [anonymous, revoked] = ["", revoked].map(|token| send(method, &path, token).status);
            assert_eq!(revoked, anonymous, "{method} {path} with a revoked token");
        }
    }
    assert!(allowed > 500, "{allowed}");
}

fn check_grpc_requests(node: &AuthNode, reader: &str, revoked: &str) {
    let client = node.connect_client("naming");
    let kinds =
        Kind::ALL.into_iter().filter(|kind| kind.has_handler() && *kind != Kind::HealthCheck);
    for kind in kinds {
        for (group, name) in TARGETS {
            let context =
                |group, name| json!({"tenant": "dev", "group": group, "dataId": name, "md5": ""});
            let body = json!({
                "namespace": "dev", "groupName": group, "serviceName": name, "subscribe": true,
                "type": "registerInstance", "instance": {"ip": "127.0.0.9", "port": 2},
                "pageNo": 1, "pageSize": 9, "watchType": "WATCH", "initializing": true,
                "groupKeyPattern": format!("dev>>{group}>>*"),
                "tenant": "dev", "group": group, "dataId": name, "content": "overwritten",
                "listen": true, "configListenContexts": [context("g", "own"), context(group, name)],
            });
            let response = call(&client, kind.name(), &body, reader);
            assert_no_leak(kind.name(), &body.to_string(), &response.to_string());
            assert_eq!(call(&client, kind.name(), &body, revoked)["errorCode"], 403, "{kind:?}");
        }
    }
    for push in client.drain_pushes() {
        assert_no_leak(&push.kind, "zgroup zname", &String::from_utf8_lossy(&push.body));
    }
}

fn check_typed_methods(node: &AuthNode, reader: &str, revoked: &str) {
    for path in typed_methods() {
        let status = |target, token| {
            node.call_typed(path, target, token).wait_status(WAIT).expect("a status")
        };
        for token in ["", revoked] {
            assert!(status(("g", "own"), token).starts_with("16 "), "{path} is UNAUTHENTICATED");
        }
        // `WatchEvents` names no group, so its events are filtered rather than denied.
        if !path.ends_with("/WatchEvents") {
            let denied = status(("zgroup", "zname"), reader);
            assert!(denied.starts_with("7 "), "{path}: {denied}");
        }
    }
}
