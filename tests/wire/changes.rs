//! Config changes, approval policies and API tokens, over HTTP, Nacos' gRPC and the typed API.

use crate::wire::support::{WAIT, client_as, until, until_metric};
use nacre_client::messages::GrpcStream;
use nacre_client::{Client, Profile};
use nacre_proto::standard::Message;
use nacre_proto::typed::config as typed;
use nacre_testkit::auth_checks::{AuthNode, call};
use nacre_testkit::catalog::{Action, Trait, all_routes};
use nacre_testkit::http::mock::MockServer;
use nacre_testkit::http::{Response, request};
use nacre_testkit::values::md5_hex;
use serde_json::{Value, json};
use std::sync::mpsc::sync_channel;

const CONFIG: &str = "/v3/admin/cs/config?namespaceId=dev&groupName=g&dataId=a";
const POLICY: &str = "/v3/admin/cs/policy?namespaceId=dev&name=p";
const CHANGE: &str = "/v3/admin/cs/change?namespaceId=dev";

fn send_json(node: &AuthNode, method: &str, target: &str, token: &str, body: &Value) -> Response {
    let request = request(&node.server, method, &format!("/nacos{target}"));
    let headers = [("accessToken", token), ("content-type", "application/json")];
    request.headers(&headers).body(body.to_string()).send()
}

fn set_approval_policy(node: &AuthNode) {
    let policy = json!({ "name": "p", "exemptUsers": ["robot"] });
    send_json(node, "PUT", POLICY, &node.admin_token, &policy).data();
}

fn items(base: &str, content: &str) -> Value {
    let base = md5_hex(base);
    json!([{ "action": "publish", "groupName": "g", "dataId": "a", "baseMd5": base, "content": content }])
}

fn send_action(node: &AuthNode, token: &str, change: &Value, action: &str) -> Response {
    let (id, digest) = (&change["id"], change["digest"].as_str().unwrap());
    let query = format!("namespaceId=dev&id={id}&digest={digest}&action={action}");
    node.send("POST", &format!("/v3/admin/cs/change/action?{query}"), token)
}

fn get_config(node: &AuthNode) -> Value {
    node.admin_ok("GET", CONFIG).data()
}

/// Tries every way in which a route could write the config `a`, and returns the responses.
fn attempt_writes(node: &AuthNode, method: &str, path: &str, archive: &[u8]) -> String {
    let id = get_config(node)["id"].to_string().replace('"', "");
    let query = format!(
        "namespaceId=dev&tenant=dev&namespace=dev&targetNamespaceId=dev&group=g&groupName=g\
         &dataId=a&content=x&desc=x&ids={id}&policy=OVERWRITE&srcUser=robot&src_user=robot\
         &grayName=beta&grayType=beta&grayVersion=1.0.0&grayRuleExp=127.0.0.9\
         &grayMatchRuleExp=127.0.0.9"
    );
    let head = b"--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.zip\"\r\n\r\n";
    let upload = [head, archive, b"\r\n--b--\r\n"].concat();
    let id: u64 = id.parse().unwrap();
    let clone = json!([{ "cfgId": id, "dataId": "a", "group": "g" }]);
    let attempts = [
        ("", "application/json", json!({ "items": items("0", "x") }).to_string().into_bytes()),
        ("&import=true", "multipart/form-data; boundary=b", upload),
        ("&clone=true", "application/json", clone.to_string().into_bytes()),
        ("&tag=t&beta=true", "text/plain", Vec::new()),
        ("&delType=ids", "text/plain", Vec::new()),
    ];
    let responses = attempts.map(|(selector, content_type, body)| {
        let request = request(&node.server, method, &format!("/nacos{path}?{query}{selector}"));
        let headers = [("accessToken", &*node.admin_token), ("content-type", content_type)];
        request.headers(&headers).body(body).send().text_lossy().into_owned()
    });
    responses.join("\n")
}

#[test]
fn every_write_path_enforces_the_approval_policy() {
    /// Path fragments of routes that need config write permission but do not modify a config.
    const OTHER_WRITES: [&str; 7] =
        ["/cs/change", "/cs/policy", "/capacity", "/ops/", "/listener", "/review", "/preview/"];
    let node = AuthNode::start(&[]);
    node.admin_ok("POST", "/v3/admin/core/namespace?namespaceId=dev&namespaceName=dev");
    node.admin_ok("POST", &format!("{CONFIG}&content=0"));
    let beta = request(&node.server, "POST", &format!("/nacos{CONFIG}&content=beta"));
    beta.headers(&[("accessToken", &*node.admin_token), ("betaIps", "127.0.0.8")]).send_ok();
    let archive = node.admin_ok("GET", "/v3/admin/cs/config/export?namespaceId=dev").body;
    set_approval_policy(&node);
    let history = || node.admin_ok("GET", &CONFIG.replace("config?", "history/list?")).data();
    let (before, mut checked, mut unchecked) = (history(), 0, Vec::new());
    for route in all_routes().iter().filter(|route| route.has(Trait::ConfigModule)) {
        let is_write = route.action == Some(Action::Write);
        for method in route.methods().iter().filter(|method| is_write && **method != "GET") {
            let responses = attempt_writes(&node, method, route.path, &archive);
            assert_eq!(history(), before, "{method} {}", route.path);
            if responses.contains("requires approval by policy p") {
                checked += 1;
            } else if !OTHER_WRITES.iter().any(|part| route.path.contains(part)) {
                unchecked.push(format!("{method} {}: {responses}", route.path));
            }
        }
    }
    assert!(checked >= 20 && unchecked.is_empty(), "{checked}: {unchecked:#?}");
    for method in ["PublishConfig", "RemoveConfig"] {
        let path = format!("/nacre.config.v1.ConfigService/{method}");
        let status =
            node.call_typed(&path, ("g", "a"), &node.admin_token).wait_status(WAIT).unwrap();
        assert!(status.starts_with("7 ") && status.contains("approval"), "{method}: {status}");
    }
    let (client, robot) =
        (node.connect_client("config"), node.create_user("robot", "dev:*:*", "rw"));
    let mut body = json!({ "tenant": "dev", "group": "g", "dataId": "a", "content": "1" });
    body["additionMap"] = json!({ "src_user": "robot" });
    for kind in ["ConfigPublishRequest", "ConfigRemoveRequest"] {
        assert_eq!(call(&client, kind, &body, &node.admin_token)["errorCode"], 403, "{kind}");
        assert_eq!(call(&client, kind, &body, &robot)["resultCode"], 200, "{kind}");
    }
}

fn call_typed<R: Message + Default>(
    node: &AuthNode,
    token: &str,
    method: &str,
    request: &impl Message,
) -> Result<R, String> {
    let (path, fields) =
        (format!("/nacre.config.v1.ConfigService/{method}"), [("accesstoken", token)]);
    let mut call = GrpcStream::open(node.server.grpc_address(), &path, &fields, WAIT).unwrap();
    call.send(request).and_then(|()| call.half_close()).unwrap();
    call.read_response(WAIT).unwrap()
}

#[test]
fn a_change_is_reviewed_published_and_reverted_with_webhook_events() {
    let (sender, events) = sync_channel(100);
    let receiver = MockServer::start(move |request| {
        let _ = sender.try_send(serde_json::from_slice::<Value>(&request.body).unwrap());
        request.respond(200, "");
    });
    let url = format!("nacos.core.config.plugin.webhook.url=http://127.0.0.1:{}/", receiver.port());
    let enabled = "nacos.core.config.plugin.webhook.enabled=true";
    let node = AuthNode::start(&["-D", enabled, "-D", &url].map(str::to_owned));
    node.admin_ok("POST", &format!("{CONFIG}&content=0"));
    set_approval_policy(&node);
    let author = node.create_user("ann", "dev:g:*", "rw");
    let outsider = node.create_user("bo", "dev:other:*", "rw");
    let key = Some(typed::Key { group: "g".into(), data_id: "a".into(), ..Default::default() });
    let (base_md5, content) = (md5_hex("0"), "1".into());
    let write = typed::ConfigWrite { key: key.clone(), base_md5, content, ..Default::default() };
    let save = |token, count| {
        let (namespace, writes) = ("dev".into(), vec![write.clone(); count]);
        let request = typed::SaveChangeRequest { namespace, writes, ..Default::default() };
        call_typed::<typed::SaveChangeResponse>(&node, token, "SaveChange", &request)
    };
    assert!(save(&outsider, 1).unwrap_err().starts_with("7 "));
    assert!(save(&author, 101).unwrap_err().starts_with("8 "));
    until_metric(&node.server, r#"nacre_limit_reached_total{limit="changes"}"#, 1.0);
    assert_eq!([(); 2].map(|()| save(&author, 1).unwrap().change.unwrap().id), [1, 1]);
    let get = typed::GetChangeRequest { namespace: "dev".into(), id: 1, item: key };
    let read = |token| call_typed::<typed::GetChangeResponse>(&node, token, "GetChange", &get);
    assert_eq!(read(&author).map(|it| it.base_content + &it.content).unwrap(), "01");
    assert!(read(&outsider).unwrap_err().starts_with("7 "));
    assert_eq!(node.send("GET", &CHANGE.replace('?', "/list?"), &outsider).data(), json!([]));

    let change = node.send("GET", &format!("{CHANGE}&id=1"), &author).data();
    assert_eq!(change["actions"], json!(["withdraw", "comment", "edit"]));
    for action in ["approve", "publish", "bypass&comment=x", "delete"] {
        assert_eq!(
            [&author, &outsider].map(|it| send_action(&node, it, &change, action).status),
            [403; 2]
        );
    }
    let report = json!({ "action": "require", "digest": change["digest"], "runner": 1 });
    let runner = CHANGE.replace('?', "/runner?id=1&");
    assert_eq!(send_json(&node, "POST", &runner, &outsider, &report).status, 403);

    assert_eq!(send_action(&node, &node.admin_token, &change, "bypass").status, 400);
    assert_eq!(
        send_action(&node, &node.admin_token, &change, "approve").data()["state"],
        "approved"
    );
    assert_eq!(send_action(&node, &author, &change, "publish").data()["state"], "completed");
    assert_eq!(get_config(&node)["content"], "1");
    assert_eq!(send_action(&node, &author, &change, "revert").data()["reverts"], 1);
    assert_eq!(get_config(&node)["content"], "0");
    let (written, created, completed) =
        ("publishOrUpdateByHttp", "change.created", "change.completed");
    for action in
        [written, created, "change.approved", written, completed, created, written, completed]
    {
        let event = events.recv_timeout(WAIT).unwrap();
        assert_eq!(event.get("data").unwrap_or(&event)["action"], action);
    }
}

#[test]
fn healthy_rollout_completes_and_failing_rollout_is_rolled_back() {
    let node = AuthNode::start(&[]);
    node.admin_ok("POST", &format!("{CONFIG}&content=0"));
    let name = json!({ "tenant": "dev", "group": "g", "dataId": "a", "md5": "" });
    let listen = json!({ "listen": true, "configListenContexts": [name] });
    let connect = |number| {
        let profile =
            Profile { client_ip: format!("127.0.1.{number}"), ..Profile::for_module("config") };
        let client = client_as(&node.server, profile);
        call(&client, "ConfigBatchListenRequest", &listen, &node.admin_token);
        client
    };
    let mut clients: Vec<_> = (1..=6).map(connect).collect();
    let read =
        |it: &Client| call(it, "ConfigQueryRequest", &name, &node.admin_token)["content"].take();
    for (base, content, bake_seconds, state, stage) in
        [("0", "good", 1, "completed", 2), ("good", "crash", 600, "rolled-back", 1)]
    {
        let stages = json!([{ "clients": 1, "bakeSeconds": bake_seconds }, { "percent": 50, "bakeSeconds": 1 }]);
        let draft = json!({ "items": items(base, content), "plan": { "stages": stages } });
        let mut change = send_json(&node, "POST", CHANGE, &node.admin_token, &draft).data();
        send_action(&node, &node.admin_token, &change, "publish").data();
        until(state, || {
            clients.retain(|client| read(client) != "crash");
            change = node.admin_ok("GET", &format!("{CHANGE}&id={}", change["id"])).data();
            change["state"] == state
        });
        assert_eq!(change["stage"], stage, "{change}");
    }
    assert_eq!(clients.len(), 5);
    assert!((1..=6).map(connect).all(|client| read(&client) == "good"));
    until_metric(&node.server, r#"nacre_rollouts_stopped_total{outcome="rolled_back"}"#, 1.0);
}

#[test]
fn a_reading_approver_finds_comments_on_and_rejects_a_change_and_chat_is_notified() {
    let (sender, messages) = sync_channel(100);
    let robot = MockServer::start(move |request| {
        let _ = sender.try_send(serde_json::from_slice::<Value>(&request.body).unwrap());
        request.respond(200, r#"{"errcode":0}"#);
    });
    let settings = [
        "nacos.core.config.plugin.webhook.enabled=true",
        &format!("nacos.core.config.plugin.webhook.url=http://127.0.0.1:{}/", robot.port()),
        "nacre.webhook.format=wecom",
        "nacre.webhook.events=change.created,change.rejected",
        "nacre.webhook.console-url=https://nacre.example/nacos/",
    ];
    let node = AuthNode::start(&settings.map(|it| ["-D".into(), it.into()]).concat());
    node.admin_ok("POST", &format!("{CONFIG}&content=0"));
    let approver = node.create_user("sre", "dev:*:*", "r");
    let outsider = node.create_user("bo", "test:*:*", "rw");
    let policy = json!({ "name": "p", "approverRoles": ["sre"] });
    send_json(&node, "PUT", POLICY, &node.admin_token, &policy).data();
    let draft = json!({ "items": items("0", "1") });
    let change = send_json(&node, "POST", CHANGE, &node.admin_token, &draft).data();

    let expect_message = |expected: &str| {
        let message = messages.recv_timeout(WAIT).unwrap();
        let text = message["text"]["content"].as_str().unwrap();
        assert!(text.contains(expected) && text.ends_with("/nacos/#/ns/dev/changes/1"), "{text}");
    };
    expect_message("created");

    let waiting = |token| node.send("GET", "/v3/admin/cs/change/attention", token).data();
    assert_eq!(waiting(&approver)["rows"][0]["needs"], "approval");
    assert_eq!(waiting(&outsider)["total"], 0);

    assert_eq!(send_action(&node, &outsider, &change, "comment&comment=x").status, 403);
    assert_eq!(send_action(&node, &approver, &change, "withdraw").status, 403);
    assert_eq!(send_action(&node, &approver, &change, "reject").status, 400);
    send_action(&node, &approver, &change, "comment&comment=why").data();
    let rejected = send_action(&node, &approver, &change, "reject&comment=too+small").data();
    assert_eq!(rejected["state"], "rejected");
    assert_eq!(waiting(&approver)["total"], 0);

    expect_message("Details: too small");
}

#[test]
fn closed_changes_do_not_fill_the_storage_quota() {
    let node = AuthNode::start(&["-D", "nacre.quota.stored-bytes=*=100000"].map(str::to_owned));
    node.admin_ok("POST", &format!("{CONFIG}&content=0"));
    let mut base = "0".to_owned();
    for content in (1..=9).map(|digit| digit.to_string().repeat(10_000)) {
        let draft = json!({ "items": items(&base, &content) });
        let change = send_json(&node, "POST", CHANGE, &node.admin_token, &draft).data();
        assert_eq!(
            send_action(&node, &node.admin_token, &change, "publish").data()["state"],
            "completed"
        );
        base = content;
    }
}

#[test]
fn an_api_token_has_its_role_until_it_expires_or_is_revoked() {
    let mut node = AuthNode::start(&[]);
    node.create_user("deploy", "dev:g:*", "rw");
    let create = |node: &AuthNode, query: &str| {
        node.send("POST", &format!("/v3/auth/token?{query}"), &node.admin_token)
    };
    let text = |response: Response| response.data()["token"].as_str().unwrap().to_owned();
    let token = text(create(&node, "name=ci_1&role=deploy&ttlSeconds=600"));
    let short = text(create(&node, "name=short&role=deploy&ttlSeconds=1"));
    for (query, status) in
        [("name=ci_1&role=deploy", 409), ("name=x&role=ROLE_ADMIN", 400), ("name=x&role=typo", 400)]
    {
        assert_eq!(create(&node, &format!("{query}&ttlSeconds=9")).status, status, "{query}");
    }
    assert_eq!(
        node.send(
            "POST",
            "/v3/auth/user?username=api-token:x&password=a-secret",
            &node.admin_token
        )
        .status,
        400
    );
    let session = node.send("POST", "/v3/auth/user/login", &token).json();
    assert!(session["tokenTtl"].as_u64().unwrap() <= 600, "{session}");
    let session = session["accessToken"].as_str().unwrap();
    node.server.kill_and_restart();
    let publish = |token: &str| node.send("POST", &format!("{CONFIG}&content=1"), token).status;
    assert_eq!([&token, session].map(publish), [200; 2]);
    assert_eq!(node.send("GET", &CONFIG.replace("=g&", "=other&"), &token).status, 403);
    assert_eq!(publish(&short.replace("short", "ci_1")), 403);
    until("the expiry", || publish(&short) == 403);
    node.admin_ok("DELETE", "/v3/auth/token?name=ci_1");
    create(&node, "name=ci_1&role=deploy&ttlSeconds=600").data();
    assert_eq!([&token, session].map(publish), [403; 2]);
}

#[test]
fn recreated_namespace_has_no_changes_or_policies_of_its_predecessor() {
    const NAMESPACE: &str = "/v3/admin/core/namespace?namespaceId=dev&namespaceName=dev";
    let node = AuthNode::start(&[]);
    node.admin_ok("POST", NAMESPACE);
    node.admin_ok("POST", &format!("{CONFIG}&content=0"));
    let draft = json!({ "items": items("0", "1") });
    send_json(&node, "POST", CHANGE, &node.admin_token, &draft).data();
    node.admin_ok("DELETE", CONFIG);
    set_approval_policy(&node);

    let delegate = node.create_user("delegate", "/v3/admin/core/namespace", "rw");
    let denied = node.send("DELETE", NAMESPACE, &delegate);
    assert!(denied.status == 403 && denied.text().contains("approval policies"), "{denied:?}");

    node.admin_ok("DELETE", NAMESPACE);
    node.admin_ok("POST", NAMESPACE);
    let changes = node.admin_ok("GET", "/v3/admin/cs/change/list?namespaceId=dev");
    assert_eq!(changes.data(), json!([]));
    node.admin_ok("POST", &format!("{CONFIG}&content=unreviewed"));
}

#[test]
fn deleting_the_default_namespace_keeps_its_changes() {
    let node = AuthNode::start(&[]);
    node.admin_ok("POST", "/v3/admin/cs/config?groupName=g&dataId=a&content=0");
    let draft = json!({ "items": items("0", "1") });
    let change = send_json(&node, "POST", "/v3/admin/cs/change", &node.admin_token, &draft).data();

    node.admin_ok("DELETE", "/v3/admin/core/namespace?namespaceId=public");
    assert_eq!(node.admin_ok("GET", "/v3/admin/cs/change/list").data()[0]["id"], change["id"]);
}
