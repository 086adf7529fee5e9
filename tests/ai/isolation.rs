//! Tests that the config APIs and bulk tools respect the isolation and ownership of AI configs.

use crate::ai::lifecycle::Prompt;
use crate::ai::support::*;
use serde_json::{Value, json};

const CONFIG: &str = "/v3/admin/cs/config";

fn groups(list: &Value) -> Vec<String> {
    let rows = list.as_array().or(list["pageItems"].as_array()).expect("a list");
    let mut groups: Vec<_> =
        rows.iter().map(|it| it["groupName"].as_str().unwrap().into()).collect();
    groups.sort();
    groups
}

#[test]
fn internal_configs_are_reachable_only_through_the_registry() {
    let (node, name) = (shared_node(), "isolated");
    let (admin, writer) = (node.admin(0), node.create_user(0, name, &[("public:*:*", "rw")]));
    let prompt = Prompt(&admin, name);
    prompt.create_draft("1", "isolated-draft").data();
    let (group, data_id) = ("nacre-ai-record", "prompt.isolated.json");
    let key = [("groupName", group), ("dataId", data_id), ("group", group)];
    for path in ["/v1/cs/configs", "/v2/cs/config", CONFIG, "/v3/console/cs/config"] {
        assert!(!admin.get(path, &key).text().contains("schemaVersion"), "{path}");
        for method in ["POST", "DELETE"] {
            let reply = admin.send(method, path, &[&key[..], &[("content", "x")]].concat());
            assert!(reply.text().contains("reserved for the AI registry"), "{path}: {reply:?}");
        }
    }
    let (grpc, request) =
        (admin.grpc(), json!({"group": group, "dataId": data_id, "content": "x"}));
    for (kind, code) in [("Query", 300), ("Publish", 400), ("Remove", 400)] {
        assert_eq!(grpc.call(&format!("Config{kind}Request"), request.clone())["errorCode"], code);
    }
    for filter in [("groupName", group), ("configDetail", "isolated-draft")] {
        let fields = [filter, ("search", "blur"), ("includeInternal", "true")];
        assert_eq!(admin.get(&format!("{CONFIG}/list"), &fields).data()["totalCount"], 0);
    }
    assert_eq!(admin.get("/v3/admin/cs/history/list", &key).data()["totalCount"], 0);
    assert_eq!(writer.get("/v3/admin/ai/storage", &key).status, 403);
    assert_eq!(prompt.record()["revision"], 2);
}

#[test]
fn bulk_tools_skip_derived_configs_and_registry_writes_no_history() {
    let (http, namespace) = (shared_node().admin(0), ("namespaceId", "isolated-bulk"));
    http.post("/v3/admin/core/namespace", &[namespace, ("namespaceName", "isolated-bulk")]).data();
    let prompt = Prompt(&http, "bulk");
    let release = |version| {
        prompt.send("POST", "", &[namespace, ("version", version), ("template", "text")]).data()
    };
    let own = [namespace, ("groupName", "agent"), ("dataId", "own.yaml"), ("content", "a: 1")];
    http.post(CONFIG, &own).data();
    release("1");
    let archive = http.get(&format!("{CONFIG}/export"), &[namespace]);
    let files = zip::ZipArchive::new(std::io::Cursor::new(&archive.body)).unwrap();
    let names: Vec<_> =
        files.file_names().flatten().filter(|name| !name.starts_with('.')).collect();
    assert_eq!(names, ["agent/own.yaml"]);

    let listed = http.get(&format!("{CONFIG}/list"), &[namespace]).data();
    let [own, mirror] = &listed["pageItems"].as_array().unwrap()[..] else { panic!("{listed}") };
    assert_eq!((&own["projection"], &mirror["projection"]), (&Value::Null, &json!(true)));
    let ids = [own, mirror].map(|row| row["id"].as_str().unwrap()).join(",");
    assert_eq!(http.delete(&format!("{CONFIG}/batch"), &[("ids", &ids)]).status, 400);

    let entries = [("nacos-ai-prompt", "bulk.json"), ("nacre-ai-record", "prompt.bulk.json")];
    let mut zip = zip::ZipWriter::new(std::io::Cursor::new(Vec::new()));
    for (group, data_id) in entries {
        zip.start_file(format!("{group}/{data_id}"), zip::write::SimpleFileOptions::default())
            .unwrap();
        std::io::Write::write_all(&mut zip, b"{}").unwrap();
    }
    let fields = [("import", "true"), ("namespace", namespace.1), ("policy", "OVERWRITE")];
    let path = format!("/v1/cs/configs?{}", fields.map(|(k, v)| format!("{k}={v}")).join("&"));
    let report = http.upload(&path, &[], "old.zip", zip.finish().unwrap().get_ref()).json();
    assert_eq!([&report["data"]["succCount"], &report["data"]["skipCount"]], [0, 2], "{report}");

    release("2");
    let mirror = [namespace, ("groupName", "nacos-ai-prompt"), ("dataId", "bulk.json")];
    assert_eq!(http.get("/v3/admin/cs/history/list", &mirror).data()["totalCount"], 0);
    assert_eq!(groups(&http.get("/v3/console/cs/history/recent", &[namespace]).data()), ["agent"]);
}

#[test]
fn recreated_user_does_not_inherit_private_resources() {
    let (node, name) = (shared_node(), "isolated-owner");
    let all = [("public:*:*", "rw")];
    let (admin, owner) = (node.admin(0), node.create_user(0, name, &all));
    let other = node.create_user(0, "isolated-other", &all);
    let prompt = Prompt(&owner, name);
    prompt.release("1", "isolated-secret").data();
    // Returns, for each read API, whether it exposes the resource.
    let is_visible = |http: &Http| {
        let group = prompt.version_config_group("1");
        let query = json!({"group": group, "dataId": "content.json"});
        let list = |filter: Fields<'_>| {
            let fields = [&[("search", "blur"), ("includeInternal", "true")], filter].concat();
            http.get(&format!("{CONFIG}/list"), &fields).data()["totalCount"] != 0
        };
        let mirror = [("group", "nacos-ai-prompt"), ("dataId", "isolated-owner.json")];
        let find = [("text", "isolated-secret"), ("contents", "true")];
        [
            Prompt(http, name).latest().is_some(),
            http.get("/v1/cs/configs", &mirror).status == 200,
            http.grpc().call("ConfigQueryRequest", query)["errorCode"] == 0,
            list(&[("configDetail", "isolated-secret")]),
            list(&[("dataId", "isolated-owner*")]),
            http.get("/v3/console/nacre/find", &find).data()["configs"] != json!([]),
        ]
    };
    assert_eq!(is_visible(&other), [true; 6]);
    prompt.send("PUT", "/scope", &[("scope", "PRIVATE")]).data();
    assert_eq!([&other, &owner, &admin].map(is_visible), [[false; 6], [true; 6], [true; 6]]);

    admin.delete("/v3/auth/user", &[("username", name)]).data();
    assert_eq!(Prompt(&admin, name).record()["owner"], "");
    // Simulate a user deletion by an older release, which left the owner in the record.
    let mut record = Prompt(&admin, name).record();
    record["owner"] = name.into();
    admin.set_config("nacre-ai-record", "prompt.isolated-owner.json", &record.to_string());
    let successor = node.create_user(0, name, &all);
    assert_eq!([&successor, &admin].map(is_visible), [[false; 6], [true; 6]]);
}

#[test]
fn history_of_a_deleted_private_resource_stays_private() {
    let (node, name) = (shared_node(), "isolated-history");
    let (admin, other) = (node.admin(0), node.create_user(0, name, &[("public:*:*", "rw")]));
    let prompt = Prompt(&admin, name);
    prompt.release("1", "isolated-past").data();
    prompt.send("PUT", "/scope", &[("scope", "PRIVATE")]).data();
    // Delete through the config API, the only API that writes history at this cluster version.
    let key = [("groupName", "nacos-ai-prompt"), ("dataId", "isolated-history.json")];
    admin.delete(CONFIG, &key).data();
    prompt.send("DELETE", "", &[]).data();
    other.post(CONFIG, &[&key[..], &[("content", "{}")]].concat()).data();

    let list = |http: &Http| http.get("/v3/admin/cs/history/list", &key).data();
    let id = list(&admin)["pageItems"][1]["id"].to_string().replace('"', "");
    assert_eq!(list(&other)["totalCount"], 0);
    let fields = [&key[..], &[("group", key[0].1), ("nid", &id)]].concat();
    for path in ["/v1/cs/history", "/v2/cs/history/detail", "/v3/admin/cs/history"] {
        let reads = |http: &Http| http.get(path, &fields).text().contains("isolated-past");
        assert_eq!([&admin, &other].map(reads), [true, false], "{path}");
    }
}

#[test]
fn registry_write_ends_gray_releases_of_its_derived_configs() {
    let admin = shared_node().admin(0);
    let prompt = Prompt(&admin, "isolated-gray");
    let key = [("group", "nacos-ai-prompt"), ("dataId", "isolated-gray.json")];
    let read = || admin.get("/v1/cs/configs", &key);
    let shadow = || {
        let beta = [&key[..], &[("content", "shadow")]].concat();
        admin.with_header("betaIps", "127.0.0.1").post("/v1/cs/configs", &beta);
        assert_eq!(read().text(), "shadow");
    };
    prompt.release("1", "one").data();
    shadow();
    prompt.release("2", "two").data();
    assert!(read().text().contains("two"));
    shadow();
    prompt.send("DELETE", "", &[]).data();
    assert_eq!(read().status, 404);
}

#[test]
fn fuzzy_watch_hides_private_prompts_of_other_users() {
    let (fixture, namespace) = (shared_node(), ("namespaceId", "watched"));
    let (admin, watcher) =
        (fixture.admin(0), fixture.create_user(0, "watcher", &[("watched:*:*", "r")]));
    let publish = |key, scope| {
        let fields = [namespace, ("promptKey", key), ("template", "t"), ("scope", scope)];
        admin.post("/v3/admin/ai/prompt/draft", &fields).data();
        admin.put("/v3/admin/ai/prompt/scope", &fields).data();
        admin.post("/v3/admin/ai/prompt/submit", &fields).data();
    };
    let delete = |key| admin.delete("/v3/admin/ai/prompt", &[namespace, ("promptKey", key)]).data();
    publish("hidden-1", "PRIVATE");
    publish("open-1", "PUBLIC");
    let grpc = watcher.grpc();
    let watch = serde_json::json!({
        "groupKeyPattern": "watched>>nacos-ai-prompt>>*", "receivedGroupKeys": [],
        "watchType": "WATCH", "initializing": true,
    });
    assert_eq!(grpc.call("ConfigFuzzyWatchRequest", watch)["resultCode"], 200);
    let receive = |name: &str, change: &str| loop {
        let push = grpc.client.next_push(WAIT).expect("a push");
        let text = String::from_utf8_lossy(&push.body).into_owned();
        assert!(!text.contains("hidden"), "{text}");
        if text.contains(name) && text.contains(change) {
            break;
        }
    };
    receive("open-1", "ADD_CONFIG");
    publish("hidden-2", "PRIVATE");
    delete("hidden-1");
    delete("open-1");
    receive("open-1", "DELETE_CONFIG");
    publish("open-2", "PUBLIC");
    receive("open-2", "CONFIG_CHANGED");
}

#[test]
fn naming_api_hides_the_endpoints_of_a_private_mcp_server() {
    let (node, all) = (shared_node(), [("endpoints:*:*", "rw")]);
    let (owner, other) =
        (node.create_user(0, "mcp-owner", &all), node.create_user(0, "mcp-other", &all));
    let (namespace, group) = (("namespaceId", "endpoints"), ("groupName", "mcp-endpoints"));
    let server = crate::ai::mcp::mcp_spec("hidden", "1", "mcp-sse").to_string();
    let endpoint = r#"{"type":"DIRECT","data":{"address":"127.0.0.1","port":"4711"}}"#;
    let fields = [namespace, ("serverSpecification", &server), ("endpointSpecification", endpoint)];
    owner.post("/v3/client/ai/mcp", &fields).data();
    let service = [namespace, group, ("serviceName", "hidden::1")];
    let instance = [&service[..], &[("ip", "127.0.0.1"), ("port", "1"), ("ephemeral", "false")]];
    let page = [namespace, ("pageNo", "1"), ("pageSize", "9"), ("withInstances", "true")];
    let access = |http: &Http| {
        let reveals = |path, fields: Fields<'_>| http.get(path, fields).text().contains("hidden::");
        [
            http.get("/v1/ns/instance/list", &service).text().contains("4711"),
            reveals("/v1/ns/service/list", &[&page[..], &[group]].concat()),
            reveals("/v3/admin/ns/service/list", &page),
            http.post("/v1/ns/instance", &instance.concat()).status == 200,
        ]
    };
    assert_eq!(access(&other), [true; 4]);
    let scope = [namespace, ("mcpName", "hidden"), ("scope", "PRIVATE")];
    owner.put("/v3/admin/ai/mcp/scope", &scope).data();
    assert_eq!([&other, &owner].map(access), [[false; 4], [true; 4]]);

    let open = [namespace, ("serviceName", "open"), ("ip", "127.0.0.1"), ("port", "1")];
    assert_eq!(other.post("/v1/ns/instance", &open).status, 200);
    let watch = json!({
        "groupKeyPattern": "endpoints>>*>>*", "receivedGroupKeys": [], "watchType": "WATCH",
        "initializing": true,
    });
    let is_named = |http: &Http| {
        let grpc = http.grpc();
        assert_eq!(grpc.call("NamingFuzzyWatchRequest", watch.clone())["resultCode"], 200);
        let push = grpc.client.next_push(WAIT).expect("the initial names");
        String::from_utf8_lossy(&push.body).contains("hidden::")
    };
    assert_eq!([&other, &owner].map(is_named), [false, true]);

    // Private services are filtered out before pagination.
    assert_eq!(other.post("/v1/ns/instance", &[&open[..], &[group]].concat()).status, 200);
    let first = [namespace, group, ("pageNo", "1"), ("pageSize", "1")];
    until("both are listed", || owner.get("/v2/ns/service/list", &first).data()["count"] == 2);
    let names = other.get("/v2/ns/service/list", &first).data();
    assert_eq!(names, json!({"count": 1, "services": ["open"]}));
    let list = json!({"namespace": namespace.1, "groupName": group.1, "pageNo": 1, "pageSize": 9});
    let names =
        |http: &Http| http.grpc().call("ServiceListRequest", list.clone())["serviceNames"].clone();
    assert_eq!([&other, &owner].map(names), [json!(["open"]), json!(["hidden::1", "open"])]);

    // The instance on port 1 stays registered after the MCP server is deleted.
    owner.delete("/v3/admin/ai/mcp", &scope[..2]).data();
    let lists =
        |http: &Http| http.get("/v1/ns/instance/list", &service).text().contains("127.0.0.1");
    assert_eq!([&other, &owner].map(lists), [false, true]);
    assert_eq!(access(&other), [false; 4]);
    assert_eq!(other.post("/v3/client/ai/mcp", &fields).status, 403, "the name is reserved");
    node.admin(0).post("/v3/client/ai/mcp", &fields).data();
    assert_eq!([&other, &owner].map(lists), [false, true], "the scope and the owner stay");
    owner.put("/v3/admin/ai/mcp/scope", &[namespace, scope[1], ("scope", "PUBLIC")]).data();
    owner.delete("/v3/admin/ai/mcp", &scope[..2]).data();
    other.post("/v3/client/ai/mcp", &fields).data();
}
