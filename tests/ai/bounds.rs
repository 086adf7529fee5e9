//! Tests that each request's memory and work are bounded, and that reads share encoded responses.

use crate::ai::mcp::{expect_success, mcp_spec};
use crate::ai::skill::zip_archive;
use crate::ai::support::*;
use nacre_testkit::http::mock::{CLOSE, MockServer};
use serde_json::{Value, json};

const MCP: &str = "/v3/admin/ai/mcp";
const CLIENT_MCP: &str = "/v3/client/ai/mcp";
const SKILLS: &str = "/v3/admin/ai/skills";
const CACHE_MISSES: &str = "nacre_ai_cache_misses_total";

/// Builds a JSON array that takes about 800 bytes per element when parsed.
fn object_array(count: usize) -> String {
    format!("[{}]", vec![r#"{"a":0}"#; count].join(","))
}

fn limit_hit_count(http: &Http, name: &str) -> u64 {
    http.metric(&format!("nacre_ai_limits_total{{limit=\"{name}\"}}"))
}

fn call_with_raw_body(grpc: &Grpc, kind: &str, body: &str) -> Value {
    grpc.client.call_raw(kind, body.as_bytes(), &[]).expect("a response").json().expect("JSON")
}

#[test]
fn documents_of_many_small_elements_stay_within_the_memory_limit() {
    let large = format!(r#"{{"name":"a","versionDetails":{}}}"#, object_array(500_000));
    let body = large.clone();
    let source = MockServer::start(move |request| request.respond_with(200, &[CLOSE], &body));
    let node = TestCluster::start_node(&[
        "nacre.memory.limit=256MiB",
        &format!(
            "nacos.plugin.ai-resource-import.mcp-registry-protocol.endpoint=http://127.0.0.1:{}",
            source.port()
        ),
    ]);
    let (admin, reader) =
        (node.admin(0), node.create_user(0, "reader", &[("other:*:config/*", "r")]));
    let release = |http: &Http, name: &str, count| {
        let (server, tools) = (mcp_spec(name, "1", "stdio"), object_array(count));
        let body = format!(
            r#"{{"serverSpecification":{server},"toolSpecification":{{"tools":{tools}}},
                "mcpName":"{name}"}}"#
        );
        call_with_raw_body(&http.grpc(), "ReleaseMcpServerRequest", &body)["errorCode"].take()
    };
    assert_eq!(release(&reader, "denied", 500_000), 403);
    assert_eq!(limit_hit_count(&admin, "parsed_bytes"), 0, "denied before parsing");
    assert_eq!(release(&admin, "large", 500_000), 413);
    assert_eq!(limit_hit_count(&admin, "parsed_bytes"), 1);

    assert_eq!(release(&admin, "fits", 10_000), 0);
    let detail = admin.get(MCP, &[("mcpName", "fits")]).data();
    assert_eq!(detail["toolSpec"]["tools"].as_array().map(Vec::len), Some(10_000));

    let search = [("resourceType", "mcp"), ("sourceId", "mcp-registry-protocol")];
    assert_eq!(admin.post("/v3/admin/ai/import/search", &search).status, 503);
    // The config API does not validate content, so the limit must also apply when it is read.
    admin.set_config("agent", "a", &large);
    assert_eq!(admin.get("/v3/admin/ai/a2a", &[("agentName", "a")]).status, 503);
    assert_eq!(limit_hit_count(&admin, "memory"), 2);
    assert!(node.servers[0].peak_rss_bytes() < 256 << 20);
}

#[test]
fn too_many_json_members_or_resource_tags_are_rejected() {
    let admin = shared_node().admin(0);
    let members: Value = (0..1_025).map(|index| (format!("m{index}"), 0)).collect();
    assert_eq!(admin.grpc().call("QueryMcpServerRequest", members)["errorCode"], 400);
    let tags = [("mcpName", "none"), ("bizTags", &"a,".repeat(1_024))];
    assert_eq!(admin.put(&format!("{MCP}/biz-tags"), &tags).status, 400);
    assert!(limit_hit_count(&admin, "members") > 0 && limit_hit_count(&admin, "tags") > 0);
}

#[test]
fn concurrent_reads_share_one_encoded_response_until_content_changes() {
    let node = TestCluster::start_node(&[]);
    let admin = node.admin(0);
    let put = |method, description: &str| {
        let tools = json!({"tools": [{"name": "a", "description": description}]}).to_string();
        let server = mcp_spec("read", "1", "stdio").to_string();
        let fields = [("serverSpecification", &*server), ("toolSpecification", &tools)];
        admin.send(method, MCP, &fields).data();
    };
    put("POST", &"a".repeat(140_000));
    let main = b"---\nname: read\ndescription: d\n---\n";
    let archive = zip_archive(&[("SKILL.md", &main[..]), ("data", &[b'a'; 200_000])]);
    admin.upload(&format!("{SKILLS}/upload"), &[], "a.zip", &archive).data();
    admin.post(&format!("{SKILLS}/submit"), &[("skillName", "read")]).data();
    let plain = admin.with_header("accept-encoding", "identity");
    std::thread::scope(|scope| {
        for _ in 0..100 {
            scope.spawn(|| {
                assert_eq!(plain.get(CLIENT_MCP, &[("mcpName", "read")]).status, 200);
                assert_eq!(plain.get("/v3/client/ai/skills", &[("name", "read")]).status, 200);
            });
        }
    });
    assert_eq!(admin.metric(CACHE_MISSES), 2);
    let query =
        || expect_success(admin.grpc().call("QueryMcpServerRequest", json!({"mcpName": "read"})));
    assert_eq!(query(), query());
    assert_eq!(admin.metric(CACHE_MISSES), 3);
    put("PUT", "changed");
    assert_eq!(query()["mcpServerDetailInfo"]["toolSpec"]["tools"][0]["description"], "changed");
}

#[test]
fn listing_mcp_servers_scans_configs_once_regardless_of_deleted_servers() {
    let node = TestCluster::start_node(&[]);
    let admin = node.admin(0);
    for name in ["kept", "gone-1", "gone-2", "gone-3"] {
        admin
            .post(MCP, &[("serverSpecification", &mcp_spec(name, "1", "stdio").to_string())])
            .data();
        if name != "kept" {
            admin.delete(MCP, &[("mcpName", name)]).data();
        }
    }
    let before = admin.metric("nacre_ai_scans_total");
    assert_eq!(admin.get(&format!("{MCP}/list"), &[]).data()["totalCount"], 1);
    assert_eq!(admin.metric("nacre_ai_scans_total"), before + 1);
}

#[test]
fn a_denied_upload_is_not_unpacked_and_is_audited() {
    let node = TestCluster::start_node(&["nacre.log=warn,nacre::audit=info"]);
    let user = node.create_user(0, "bob", &[("b:*:ai/own", "rw")]);
    let upload = |namespace, archive: &[u8]| {
        let path = format!("{SKILLS}/upload/batch");
        user.upload(&path, &[("namespaceId", namespace)], "a.zip", archive)
    };
    assert_eq!(upload("a", b"no archive").status, 403);
    let archive = zip_archive(&[("other/SKILL.md", b"---\nname: other\ndescription: d\n---\n")]);
    assert_eq!(upload("b", &archive).data()["results"][0]["errorCode"], "NO_PERMISSION");
    let records = || -> Vec<bool> {
        let log = node.servers[0].log();
        let lines = log.lines().filter(|line| line.contains("upload/batch"));
        lines.map(|line| line.contains(r#"result="denied""#)).collect()
    };
    until("both uploads are recorded as denied", || records() == [true, true]);
}
