//! Tests of how `nacre import` and `nacre bridge` copy the AI registry.

use crate::moving::process;
use crate::moving::recorded::MockNacos;
use crate::moving::support::{delete, get_data, import, post, post_with, put, run_command, until};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

const CONFIG: &str = "/v3/admin/cs/config";

fn ai_path(path: &str) -> String {
    format!("/v3/admin/ai/{path}")
}

fn publish_prompt(server: &Server, version: &str) {
    let prompt = ("promptKey", "greeting");
    post(
        server,
        &ai_path("prompt/draft"),
        &[prompt, ("targetVersion", version), ("template", "Hi")],
    );
    post(server, &ai_path("prompt/submit"), &[prompt, ("version", version)]);
}

/// A skill name so long that the config groups of its versions are named by a digest.
const SKILL: &str = "review-with-a-name-that-is-too-long-for-a-hexadecimal-group";

fn create_ai_resources(server: &Server) {
    create_ai_resources_with(server, "1.0.0", "8001");
}

fn create_ai_resources_with(server: &Server, version: &str, port: &str) {
    let mcp = json!({"name": "weather", "protocol": "mcp-sse", "versionDetail": {"version": "1"}});
    let tools = json!({"tools": [{"name": "forecast", "inputSchema": {"type": "object"}}]});
    let address = json!({"type": "DIRECT", "data": {"address": "127.0.0.1", "port": port}});
    let [mcp, tools, address] = [mcp, tools, address].map(|value| value.to_string());
    let pairs = [
        ("mcpName", "weather"),
        ("serverSpecification", &mcp),
        ("toolSpecification", &tools),
        ("endpointSpecification", &address),
    ];
    post(server, &ai_path("mcp"), &pairs);

    let card = json!({
        "name": "Travel Agent", "version": version, "url": "http://192.0.2.1",
        "protocolVersion": "0.3.0", "preferredTransport": "JSONRPC",
    });
    let card = card.to_string();
    let pairs = [("agentName", "Travel Agent"), ("agentCard", &card), ("registrationType", "URL")];
    post(server, &ai_path("a2a"), &pairs);

    let prompt = ("promptKey", "greeting");
    publish_prompt(server, version);
    let labels = json!({"stable": version}).to_string();
    put(server, &ai_path("prompt/labels"), &[prompt, ("labels", &labels)]);
    post(
        server,
        &ai_path("prompt/draft"),
        &[prompt, ("targetVersion", "2.0.0"), ("template", "Yo")],
    );

    let text = format!("---\nname: {SKILL}\ndescription: Reviews\n---\nBe exact.\n");
    let card = json!({"name": SKILL, "description": "Reviews", "skillMd": text}).to_string();
    let skill = ("skillName", SKILL);
    post(
        server,
        &ai_path("skills/draft"),
        &[skill, ("targetVersion", version), ("skillCard", &card)],
    );
    post(server, &ai_path("skills/submit"), &[skill, ("version", version)]);
}

#[test]
fn ai_registry_is_imported_from_another_nacre() {
    let (old, new) = (Server::start(), Server::start());
    create_ai_resources(&old);
    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(exit == 0 && text.contains("held locks") && !text.contains("AI resources"), "{text}");

    let mcp = [("mcpName", "weather")];
    until("the fixed address is listed", || {
        get_data(&new, &ai_path("mcp"), &mcp)["backendEndpoints"][0]["port"] == 8001
    });
    let queries: [(&str, &[(&str, &str)]); 6] = [
        ("mcp", &mcp),
        ("a2a", &[("agentName", "Travel Agent")]),
        ("prompt/governance", &[("promptKey", "greeting")]),
        ("prompt/version", &[("promptKey", "greeting"), ("version", "2.0.0")]),
        ("skills", &[("skillName", SKILL)]),
        ("skills/version", &[("skillName", SKILL), ("version", "1.0.0")]),
    ];
    for (path, pairs) in queries {
        let original = get_data(&old, &ai_path(path), pairs);
        assert!(original.is_object(), "{path}");
        assert_eq!(get_data(&new, &ai_path(path), pairs), original, "{path}");
    }
    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(exit == 0 && text.contains("copied: 0 configs"), "{text}");
}

/// The group, data ID and MD5 of every config, in the order of creation.
fn list_configs(server: &Server) -> Vec<[String; 3]> {
    let pairs = [("includeInternal", "true"), ("pageNo", "1"), ("pageSize", "100")];
    let mut page = get_data(server, "/v3/admin/cs/config/list", &pairs);
    let rows = page["pageItems"].as_array_mut().expect("a list");
    for group in ["nacre-ai-record", "nacre-ai-content"] {
        let internal = get_data(server, &ai_path("storage/list"), &[("groupName", group)]);
        rows.extend_from_slice(internal["pageItems"].as_array().expect("a list"));
    }
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    rows.sort_by_key(|row| text(&row["id"]).parse::<u64>().expect("an ID"));
    rows.iter().map(|row| ["groupName", "dataId", "md5"].map(|key| text(&row[key]))).collect()
}

fn remove_config(server: &Server, [group, data_id, _]: &[String; 3]) {
    delete(server, &ai_path("storage"), &[("groupName", group), ("dataId", data_id)]);
}

fn mcp_ports(server: &Server) -> Vec<Value> {
    let mcp = get_data(server, &ai_path("mcp"), &[("mcpName", "weather")]);
    let endpoints = mcp["backendEndpoints"].as_array().into_iter().flatten();
    endpoints.map(|endpoint| endpoint["port"].clone()).collect()
}

#[test]
fn import_skips_a_conflicting_ai_resource_entirely() {
    let (old, new) = (Server::start(), Server::start());
    create_ai_resources(&old);
    create_ai_resources_with(&new, "1.5.0", "8002");
    let existing = list_configs(&new);
    let assert_skipped = |policy| {
        let (text, exit) = import(&old.address(), &new, &["--conflict", policy]);
        assert!(exit == 1 && text.contains("MCP server public weather: "), "{text}");
        assert!(text.contains("delete it on the new server"), "{text}");
        assert_eq!(list_configs(&new), existing, "{text}");
        until("only its own address is listed", || mcp_ports(&new) == [8002]);
        text
    };
    for policy in ["skip", "overwrite"] {
        assert!(assert_skipped(policy).contains("AI resources that were not imported: 4"));
    }
    // Remove nacre's own records of MCP servers and agents, leaving only Nacos-format configs.
    let records =
        list_configs(&old).into_iter().filter(|[group, ..]| group.starts_with("nacre-ai-"));
    let is_kept = |id: &str| id.starts_with("prompt.") || id.starts_with("skill.");
    records.filter(|[_, id, _]| !is_kept(id)).for_each(|config| remove_config(&old, &config));
    assert_skipped("overwrite");

    delete(&new, &ai_path("mcp"), &[("mcpName", "weather")]);
    delete(&new, &ai_path("a2a"), &[("agentName", "Travel Agent")]);
    delete(&new, &ai_path("prompt"), &[("promptKey", "greeting")]);
    delete(&new, &ai_path("skills"), &[("skillName", SKILL)]);
    let (text, exit) = import(&old.address(), &new, &[]);
    assert_eq!(exit, 0, "{text}");
    until("the imported address is listed", || mcp_ports(&new) == [8001]);

    let imported = list_configs(&new);
    delete(&old, &ai_path("mcp"), &[("mcpName", "weather")]);
    delete(&old, &ai_path("prompt"), &[("promptKey", "greeting")]);
    let (text, exit) = import(&old.address(), &new, &["--conflict", "overwrite"]);
    assert!(exit == 1 && text.contains("AI resources that were not imported: 2"), "{text}");
    assert_eq!(list_configs(&new), imported, "{text}");
}

#[test]
fn private_mcp_server_is_never_public_during_an_import() {
    let (old, new) = (Server::start(), Server::start());
    create_ai_resources(&old);
    put(&old, &ai_path("mcp/scope"), &[("mcpName", "weather"), ("scope", "PRIVATE")]);
    assert_eq!(import(&old.address(), &new, &["--jobs", "1"]).1, 0);
    let mut written = list_configs(&new);
    written.retain(|[group, id, _]| group.starts_with("mcp-") || id.starts_with("mcp."));
    let groups: Vec<_> = written.iter().map(|[group, ..]| group).collect();
    let expected =
        ["nacre-ai-content", "nacre-ai-record", "mcp-server", "mcp-tools", "mcp-server-versions"];
    assert_eq!(groups, expected);

    // Simulates an interrupted import: only the first three configs exist, and no state was saved.
    written[3..].iter().for_each(|config| remove_config(&new, config));
    std::fs::remove_dir_all(new.home().join("state")).expect("remove the state");
    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(exit == 0 && text.contains("copied: 2 configs"), "{text}");

    // An import restores a resource deleted on the new server completely or not at all.
    delete(&new, &ai_path("mcp"), &[("mcpName", "weather")]);
    let remaining = list_configs(&new);
    assert_eq!(import(&old.address(), &new, &["--conflict", "skip"]).1, 1);
    assert_eq!(list_configs(&new), remaining);
    assert_eq!(import(&old.address(), &new, &["--conflict", "overwrite"]).1, 0);
    assert!(written.iter().all(|config| list_configs(&new).contains(config)));
}

fn run_bridge_once(old: &Server, new: &Server) -> (String, i32) {
    let mut command = process::bridge_cmd(&old.address(), new, &["--once", "--state"]);
    run_command(command.arg(new.home().join("bridge")))
}

#[test]
fn bridge_copies_entire_ai_resources_and_never_merges_them() {
    let (old, new) = (Server::start(), Server::start());
    let stored = |server| {
        let mut all = list_configs(server);
        all.sort();
        all
    };
    let synchronize = || {
        let (text, exit) = run_bridge_once(&old, &new);
        assert_eq!(exit, 0, "{text}");
    };
    let (mcp, prompt) = (("mcpName", "weather"), ("promptKey", "greeting"));
    create_ai_resources(&old);
    put(&old, &ai_path("mcp/scope"), &[mcp, ("scope", "PRIVATE")]);
    synchronize();
    assert_eq!(stored(&new), stored(&old));

    // These edits change only the prompt's record, not its content configs.
    put(&new, &ai_path("prompt/scope"), &[prompt, ("scope", "PRIVATE")]);
    delete(&new, &ai_path("prompt/draft"), &[prompt]);
    let expected = stored(&new);
    synchronize();
    assert_eq!(stored(&old), expected);

    publish_prompt(&old, "3.0.0");
    publish_prompt(&new, "4.0.0");
    let before = [stored(&old), stored(&new)];
    let (text, exit) = run_bridge_once(&old, &new);
    assert_eq!((exit, [stored(&old), stored(&new)]), (1, before.clone()), "{text}");
    let conflict = text.lines().find(|line| line.contains("prompt public greeting"));
    let id = conflict.and_then(|line| line.split(' ').nth(1)).expect("a conflict");
    std::fs::write(new.home().join(format!("bridge/resolve/{id}.new")), "").expect("a request");
    synchronize();
    assert_eq!(stored(&old), before[1]);

    delete(&old, &ai_path("prompt"), &[prompt]);
    synchronize();
    let is_prompt =
        |[group, id, _]: &[String; 3]| group.contains("prompt") || id.starts_with("prompt.");
    let remaining: Vec<_> =
        list_configs(&new).into_iter().filter(is_prompt).map(|[group, ..]| group).collect();
    assert_eq!(remaining, ["nacre-ai-record"], "only the tombstone");
    assert_eq!(get_data(&new, &ai_path("prompt/list"), &[])["totalCount"], 0);
}

#[test]
fn bridge_does_not_undo_deletions_without_a_valid_baseline() {
    let (old, new) = (Server::start(), Server::start());
    let state = new.home().join("bridge");
    create_ai_resources(&old);
    assert_eq!(import(&old.address(), &new, &["--state", state.to_str().expect("a path")]).1, 0);
    delete(&new, &ai_path("prompt"), &[("promptKey", "greeting")]);
    // Deleting an agent card leaves no tombstone; only the import's state shows that it existed.
    delete(&old, &ai_path("a2a"), &[("agentName", "Travel Agent")]);
    let before = [list_configs(&old), list_configs(&new)];
    let reports = |expected: &str| {
        let (text, exit) = run_bridge_once(&old, &new);
        assert!(exit == 1 && text.contains(expected), "{text}");
        text
    };
    let text = reports("greeting: deleted on the new server before a baseline existed");
    assert!(text.contains("Travel Agent: deleted on the old server before"), "{text}");

    // Simulate a restore from backup: the baseline records the deletion under another cluster ID.
    let id = |server| get_data(server, "/v3/admin/core/state", &[])["cluster_id"].to_string();
    let write_baselines = |old: &str| {
        let fixture = include_str!("recorded/ai-resources.json");
        let baselines = fixture.replace("\"OLD\"", old).replace("\"NEW\"", &id(&new));
        std::fs::write(state.join("ai-resources.json"), baselines).expect("write the baselines");
    };
    write_baselines("\"1\"");
    reports("greeting: nacre was restored or replaced");
    assert_eq!([list_configs(&old), list_configs(&new)], before);
    // A matching cluster ID rules out a restore from backup, so the prompt counts as re-created.
    write_baselines(&id(&old));
    reports("greeting: create on the new server");
}

#[test]
fn ai_config_with_unknown_scope_is_not_copied() {
    let old = Server::start_with(&["-D", "nacos.extension.ai.enabled=false"]);
    let new = Server::start();
    let mirror = [("groupName", "nacos-ai-prompt"), ("dataId", "p.json"), ("content", "{}")];
    post(&old, "/v3/admin/cs/config", &mirror);
    for (text, exit) in [import(&old.address(), &new, &[]), run_bridge_once(&old, &new)] {
        assert!(exit == 1 && text.contains("p.json: its scope is unknown"), "{text}");
        assert!(!text.contains("delete it") && list_configs(&new).is_empty(), "{text}");
    }
}

/// Release 0.1 has no AI storage API, and serves the resources' records as ordinary configs.
#[test]
fn private_ai_resource_imported_from_release_0_1_keeps_its_record() {
    let origin = Server::start();
    publish_prompt(&origin, "1.0.0");
    put(&origin, &ai_path("prompt/scope"), &[("promptKey", "greeting"), ("scope", "PRIVATE")]);
    let stored = list_configs(&origin);
    let read = |[group, id, _]: &[String; 3]| {
        get_data(&origin, &ai_path("storage"), &[("groupName", group), ("dataId", id)])
    };
    let rows: Vec<_> = stored.iter().map(read).collect();
    let list = |group: &str| {
        let rows: Vec<_> = rows.iter().filter(|it| it["groupName"] == group).collect();
        (format!("{CONFIG}/list?groupName={group}"), 200, page_json(rows.len(), json!(rows)))
    };
    let mut responses = vec![
        ("/v3/admin/core/state".into(), 200, json!({"version": "0.1.0", "cluster_id": "1"})),
        ("/v3/admin/core/state/readiness".into(), 200, json!("ok")),
        ("/v3/admin/core/namespace/list".into(), 200, json!([{"namespace": "public"}])),
        (ai_path("storage"), 501, Value::Null),
        (ai_path("storage/list"), 501, Value::Null),
        ("/v3/admin/cs/policy/list".into(), 404, Value::Null),
        ("/v3/admin/core/sharing".into(), 404, Value::Null),
        ("/v3/auth/token/list".into(), 404, Value::Null),
    ];
    for (target, status, data) in ["nacre-ai-record", "nacre-ai-content"].map(list) {
        responses.push((format!("{target}&namespaceId=public&pageNo=1"), status, data));
    }
    for row in rows.iter().filter(|it| it["groupName"].to_string().contains("nacre-ai-")) {
        let id = row["dataId"].as_str().expect("a data ID");
        responses.push((format!("{CONFIG}?dataId={id}&namespaceId=public"), 200, row.clone()));
    }
    let responses: Vec<_> = responses.iter().map(|it| (&*it.0, it.1, it.2.clone())).collect();
    let new = Server::start();
    let (text, _) = import_from_mock(&start_mock_nacos_3_3(&responses), &new);
    let prompt = get_data(&new, &ai_path("prompt/governance"), &[("promptKey", "greeting")]);
    assert_eq!(prompt["scope"], "PRIVATE", "{text}");
}

#[test]
fn rejected_ai_resource_leaves_no_partial_configs() {
    // The size limit admits the prompt's content but not its record.
    let limits = ["-D", "isCapacityLimitCheck=true", "-D", "defaultMaxSize=200"];
    let (old, new) = (Server::start(), Server::start_with(&limits));
    publish_prompt(&old, "1.0.0");
    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(exit == 1 && text.contains("server: 1\n  prompt public greeting: "), "{text}");
    assert!(list_configs(&new).is_empty(), "{text}");
}

#[test]
fn internal_index_of_ai_http_clients_is_not_imported_as_a_namespace() {
    let (old, new) = (Server::start(), Server::start());
    let mcp = json!({"name": "live", "protocol": "mcp-sse", "versionDetail": {"version": "1"}});
    let name = ("mcpName", "live");
    post(&old, "/v3/client/ai/mcp", &[name, ("serverSpecification", &mcp.to_string())]);
    let endpoint = [name, ("address", "127.0.0.1"), ("port", "81")];
    post_with(&old, "/v3/client/ai/mcp/endpoints", &endpoint, &[("X-Nacos-Client-Id", "x")]);
    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(exit == 0 && text.contains("namespaces: 1, new: none"), "{text}");
    assert!(text.contains(" (nacre ") && !text.contains("(Nacos "), "{text}");
}

/// A synthetic Nacos 3.3: the recorded responses of 3.0, plus AI lists in the format of 3.3.
fn start_mock_nacos_3_3(responses: &[(&str, u16, Value)]) -> MockNacos {
    let mut lines = include_str!("recorded/nacos-3.0.3.jsonl").replace("\"3.0.3\"", "\"3.3.0\"");
    let kinds = ["mcp", "agents", "prompt", "skills", "agentspecs"];
    let empty = kinds.map(|kind| (format!("{kind}/list"), 200, page_json(0, json!([]))));
    let overrides =
        responses.iter().map(|(target, status, data)| ((*target).into(), *status, data.clone()));
    for (target, status, data) in empty.into_iter().chain(overrides) {
        let target = if target.starts_with('/') { target } else { ai_path(&target) };
        let (target, answer) = (format!("GET {target}"), json!({"code": 0, "data": data}));
        lines += &format!("{}\n", json!({"ask": target, "status": status, "answer": answer}));
    }
    MockNacos::start(lines.leak())
}

fn page_json(total: usize, items: Value) -> Value {
    json!({"totalCount": total, "pageItems": items})
}

fn import_from_mock(old: &MockNacos, new: &Server) -> (String, i32) {
    let file = new.home().join("password");
    std::fs::write(&file, "secret").expect("write the password");
    let login = ["--user", "nacos", "--password-file", file.to_str().expect("a path")];
    let (text, exit) = import(&old.address, new, &login);
    // The mock has no write routes, so this also asserts that the import wrote nothing to it.
    assert_eq!(old.unmatched.try_iter().next(), None, "{text}");
    (text, exit)
}

fn version_json(version_json: &str, status: &str) -> Value {
    json!({"version": version_json, "status": status})
}

#[test]
fn ai_resources_stored_only_in_nacos_tables_are_reported_by_import() {
    let versions = json!([version_json("1.0.0", "online"), version_json("1.1.0", "draft")]);
    let old = start_mock_nacos_3_3(&[
        ("mcp/list?namespaceId=dev", 200, page_json(1, json!([{"name": "weather"}]))),
        ("mcp/versions", 200, page_json(2, versions.clone())),
        ("agents/list?namespaceId=dev", 200, page_json(1, json!([{"agentName": "travel"}]))),
        ("agents/versions", 200, page_json(2, versions.clone())),
        ("skills/list?namespaceId=dev&pageNo=1", 200, page_json(2, json!([{"name": "first"}]))),
        ("skills/list?namespaceId=dev&pageNo=2", 200, page_json(2, json!([{"name": "second"}]))),
        ("skills", 200, json!({"versions": versions})),
        ("agentspecs/list?namespaceId=dev", 403, Value::Null),
    ]);
    let (text, exit) = import_from_mock(&old, &Server::start());
    assert_eq!(exit, 1, "{text}");
    for expected in [
        "  MCP server dev weather: 1.1.0 (draft)\n",
        "  agent dev travel: 1.0.0 (online), 1.1.0 (draft)\n",
        "  skill dev first: 1.0.0 (online), 1.1.0 (draft)\n",
        "  skill dev second: 1.0.0 (online), 1.1.0 (draft)\n",
        "labels of the MCP servers in namespace dev",
        "failed:\n  agent specs of namespace dev: ",
        "copied: 4 configs",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

#[test]
fn imported_private_mcp_server_keeps_its_scope_and_owner() {
    let index = json!({
        "name": "weather", "latestPublishedVersion": "1", "versionDetails": [{"version": "1"}],
    });
    let server = json!({"name": "weather", "id": "1f", "scope": "PRIVATE", "owner": "alice"});
    let old = start_mock_nacos_3_3(&[
        ("mcp/list?namespaceId=public", 200, page_json(1, json!([server]))),
        ("mcp/versions", 200, page_json(1, json!([version_json("1", "online")]))),
        (
            "/v3/admin/cs/config?dataId=1f-mcp-versions.json",
            200,
            json!({"content": index.to_string()}),
        ),
    ]);
    let new = Server::start();
    let (text, _) = import_from_mock(&old, &new);
    let record = [("groupName", "nacre-ai-record"), ("dataId", "mcp.weather.json")];
    let record = get_data(&new, &ai_path("storage"), &record)["content"].take();
    let record: Value = record.as_str().and_then(|it| it.parse().ok()).expect(&text);
    assert_eq!(
        [&record["scope"], &record["owner"], &record["extra"]["id"]],
        ["PRIVATE", "alice", "1f"]
    );
    assert_eq!(
        get_data(&new, &ai_path("mcp/versions"), &[("mcpName", "weather")])["totalCount"],
        1,
        "{text}"
    );
}

#[test]
fn import_succeeds_once_the_versions_it_reported_missing_are_published() {
    let old = start_mock_nacos_3_3(&[
        ("prompt/list?namespaceId=public", 200, page_json(1, json!([{"promptKey": "greeting"}]))),
        ("prompt/versions", 200, page_json(1, json!([version_json("1.0.0", "online")]))),
    ]);
    let new = Server::start();
    let (text, exit) = import_from_mock(&old, &new);
    assert!(exit == 1 && text.contains("prompt public greeting: 1.0.0 (online)"), "{text}");
    publish_prompt(&new, "1.0.0");
    let (text, exit) = import_from_mock(&old, &new);
    assert!(exit == 0 && !text.contains("AI resources"), "{text}");
}

#[test]
fn bridge_does_not_copy_private_mcp_endpoints_to_nacos() {
    let (old, new) = (Server::start(), Server::start());
    let nacos = process::Proxy::imitating_nacos_2_x(&old);
    let name = ("mcpName", "weather");
    let set_scope = |scope| put(&new, &ai_path("mcp/scope"), &[name, ("scope", scope)]);
    let roll_back = || {
        let flags = ["--mode", "to-old", "--conflict", "overwrite", "--once", "--state"];
        run_command(
            process::bridge_cmd(&nacos.address(), &new, &flags).arg(new.home().join("bridge")),
        )
    };
    let count = |server, service| {
        let service = [("groupName", "mcp-endpoints"), ("serviceName", service)];
        get_data(server, "/v3/client/ns/instance/list", &service).as_array().map_or(0, Vec::len)
    };
    let server = |version| json!({"name": name.1, "protocol": "mcp-sse", "version": version});
    let address = json!({"type": "DIRECT", "data": {"address": "127.0.0.1", "port": 81}});
    let [first, second, address] = [server("1"), server("2"), address].map(|it| it.to_string());
    post(
        &new,
        &ai_path("mcp"),
        &[("serverSpecification", &first), ("endpointSpecification", &address)],
    );
    until("the address is listed", || count(&new, "weather::1") == 1);
    for (scope, expected_exit, copies) in [("PRIVATE", 1, 0), ("PUBLIC", 0, 1), ("PRIVATE", 1, 0)] {
        set_scope(scope);
        let (text, exit) = roll_back();
        assert_eq!(exit, expected_exit, "{scope}: {text}");
        until("the old server has it only while public", || count(&old, "weather::1") == copies);
    }

    post(&new, "/v3/client/ai/mcp", &[name, ("serverSpecification", &second)]);
    let endpoint = [name, ("address", "127.0.0.1"), ("port", "82")];
    // Renew the endpoint on each poll, or it could expire before the bridge copies it.
    let mirrors = || {
        post_with(&new, "/v3/client/ai/mcp/endpoints", &endpoint, &[("X-Nacos-Client-Id", "x")]);
        count(&old, "weather::2")
    };
    set_scope("PUBLIC");
    let _bridge = process::Bridge::start(&nacos.address(), &new);
    until("the endpoint is mirrored", || mirrors() == 1);
    set_scope("PRIVATE");
    until("the mirror is removed", || mirrors() == 0);
    assert_eq!([count(&new, "weather::1"), count(&new, "weather::2")], [1, 1]);
}

/// Creates an MCP server with this scope, and registers an endpoint in each of two services: a
/// persistent one in `NAME::fixed`, and an ephemeral one in `NAME::live`.
fn create_mcp_with_endpoints(server: &Server, name: &str, scope: &str, port: &str) {
    let mcp = json!({"name": name, "protocol": "stdio", "version": "1"}).to_string();
    post(server, &ai_path("mcp"), &[("serverSpecification", &mcp)]);
    put(server, &ai_path("mcp/scope"), &[("mcpName", name), ("scope", scope)]);
    let ttl = r#"{"preserved.heart.beat.timeout":"300000","preserved.ip.delete.timeout":"300000"}"#;
    for (version, ephemeral, metadata) in [("fixed", "false", "{}"), ("live", "true", ttl)] {
        let service = format!("{name}::{version}");
        let service = [("groupName", "mcp-endpoints"), ("serviceName", &service)];
        let instance =
            [("ip", "127.0.0.1"), ("port", port), ("ephemeral", ephemeral), ("metadata", metadata)];
        post(server, "/v3/client/ns/instance", &[&service[..], &instance].concat());
    }
    until("both are listed", || endpoint_counts(server, name) == [1, 1]);
}

/// The number of persistent and ephemeral endpoints; see [`create_mcp_with_endpoints`].
fn endpoint_counts(server: &Server, name: &str) -> [usize; 2] {
    ["fixed", "live"].map(|version| {
        let service = format!("{name}::{version}");
        let service = [("groupName", "mcp-endpoints"), ("serviceName", &service)];
        get_data(server, "/v3/client/ns/instance/list", &service).as_array().map_or(0, Vec::len)
    })
}

#[test]
fn private_mcp_endpoints_are_never_copied_as_public() {
    let (old, new) = (Server::start(), Server::start());
    let create_deleted = |name| {
        create_mcp_with_endpoints(&old, name, "PRIVATE", "81");
        delete(&old, &ai_path("mcp"), &[("mcpName", name)]);
    };
    let is_private = |name: &str| {
        let record = [("groupName", "nacre-ai-record"), ("dataId", &format!("mcp.{name}.json"))];
        get_data(&new, &ai_path("storage"), &record)["content"].to_string().contains("PRIVATE")
    };
    create_deleted("imported");
    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(exit == 0 && is_private("imported"), "{text}");
    until("its address is imported", || endpoint_counts(&new, "imported") == [1, 0]);

    create_deleted("bridged");
    create_mcp_with_endpoints(&old, "both", "PRIVATE", "81");
    create_mcp_with_endpoints(&new, "both", "PUBLIC", "82");
    let bridge = process::Bridge::start(&old.address(), &new);
    create_mcp_with_endpoints(&old, "later", "PRIVATE", "81");
    until("the endpoints are copied", || {
        let counts = ["bridged", "later"].map(|name| {
            let counts = endpoint_counts(&new, name);
            assert!(counts == [0, 0] || is_private(name), "{name} is public");
            counts
        });
        counts == [[1, 1]; 2]
    });
    until("both services in conflict are reported", || {
        let log = bridge.read_file("bridge.log");
        let mut lines = ["both::fixed", "both::live"].into_iter();
        lines.all(|it| log.lines().any(|line| line.contains(it) && line.contains("scope or owner")))
    });
    assert_eq!([&old, &new].map(|server| endpoint_counts(server, "both")), [[1, 1]; 2]);
}
