//! Tests of the AI registry's permissions, visibility, anonymous access and audit records.

use crate::ai::lifecycle::Prompt;
use crate::ai::support::*;
use nacre_testkit::catalog::{Action, Trait, Verb, ai_routes};
use serde_json::{Value, json};

const ALL_AI_PERMISSIONS: Fields<'_> = &[("public:*:ai/*", "rw")];

#[test]
fn every_ai_route_requires_its_permission() {
    let node = shared_node();
    let reader = node.create_user(0, "matrix-reader", &[("matrix:*:ai/*", "r")]);
    let other = [("matrix:*:config/*", "rw"), ("matrix:*:naming/*", "rw"), ("dev:*:*", "rw")];
    let unauthorized = node.create_user(0, "matrix-stranger", &other);
    let rows = ai_routes();
    assert!(rows.len() > 150, "{}", rows.len());
    for row in rows {
        let name_field = row.ai_name_field.unwrap_or_default();
        let method = if row.verb == Verb::Any { "POST" } else { row.methods()[0] };
        let is_denied = |http: &Http| {
            let fields = [("namespaceId", "matrix"), (name_field, "name")];
            http.send(method, row.path, &fields).status == 403
        };
        assert!(is_denied(&node.anonymous_client(0)), "{method} {}", row.path);
        if !row.has(Trait::NeedsOnlyLogin) {
            let writes = row.action == Some(Action::Write);
            assert!(is_denied(&unauthorized), "{method} {}", row.path);
            assert_eq!(
                is_denied(&reader),
                writes || row.path.starts_with(STORAGE),
                "{method} {}",
                row.path
            );
        }
    }
}

#[test]
fn permission_can_be_limited_to_one_ai_resource() {
    let node = shared_node();
    let (admin, user) =
        (node.admin(0), node.create_user(0, "one-name", &[("public:*:ai/one-own", "rw")]));
    Prompt(&admin, "one-other").release("1.0.0", "other").data();
    let own = Prompt(&user, "one-own");
    own.create_draft("1.0.0", "own").data();
    assert_eq!(own.apply_transition("force-publish", "1.0.0").status, 403);
    own.apply_transition("submit", "1.0.0").data();
    let listed = user.get("/v3/admin/ai/prompt/list", &[]).data();
    assert_eq!(
        (&listed["totalCount"], &listed["pageItems"][0]["promptKey"]),
        (&json!(1), &json!(own.1))
    );
    // This route reads the resource name from the skill card, so its handler checks the permission.
    let card = json!({ "name": "one-skill", "skillMd": "---\nname: one-skill\ndescription: d\n---\nText" });
    let reply = user.post("/v3/admin/ai/skills/draft", &[("skillCard", &card.to_string())]);
    assert_eq!(reply.status, 403, "{reply:?}");
    let query = |http: &Http, key: &str| {
        http.grpc().call("QueryPromptRequest", json!({ "promptKey": key }))["errorCode"].take()
    };
    assert_eq!(query(&user, "one-own"), 0);
    assert_eq!(query(&user, "one-other"), 403);
    assert_eq!(query(&node.anonymous_client(0), "one-own"), 403);
}

#[test]
fn private_resource_is_not_found_for_other_users() {
    let node = shared_node();
    let (owner, other) = (
        node.create_user(0, "private-owner", ALL_AI_PERMISSIONS),
        node.create_user(0, "private-other", ALL_AI_PERMISSIONS),
    );
    let (own, foreign) = (Prompt(&owner, "private"), Prompt(&other, "private"));
    let observe = || {
        let grpc = other.grpc().call("QueryPromptRequest", json!({ "promptKey": "private" }));
        let replies = [
            foreign.send("GET", "/governance", &[]),
            foreign.send("GET", "/list", &[("search", "accurate")]),
            foreign.send("PUT", "/scope", &[("scope", "PUBLIC")]),
            foreign.apply_transition("offline", "1.0.0"),
            foreign.send("DELETE", "", &[]),
        ];
        (grpc, replies.map(|reply| (reply.status, reply.text().to_owned())))
    };
    let missing = observe();
    own.release("1.0.0", "secret").data();
    assert_eq!(foreign.latest().as_deref(), Some("secret"));
    assert_eq!(foreign.send("PUT", "/scope", &[("scope", "PRIVATE")]).status, 403);
    own.send("PUT", "/scope", &[("scope", "PRIVATE")]).data();
    assert_eq!(observe(), missing);
    assert_eq!(foreign.release("2.0.0", "takeover").status, 403);
    assert_eq!(own.latest().as_deref(), Some("secret"));
    assert_eq!(Prompt(&node.admin(0), "private").latest().as_deref(), Some("secret"));
    // The permission for AI resources does not extend to the configs that store them.
    for (group, data_id) in [
        ("nacre-ai-record", "prompt.private.json"),
        ("nacos-ai-prompt", "private.json"),
        (&own.version_config_group("1.0.0"), "content.json"),
    ] {
        assert!(node.admin(0).read_config(group, data_id).is_some(), "{group}");
        let reply = other.get("/v1/cs/configs", &[("group", group), ("dataId", data_id)]);
        assert_eq!(reply.status, 403, "{group}");
    }
}

#[test]
fn anonymous_users_read_only_public_resources_and_writes_are_audited() {
    let node = TestCluster::start_node(&[
        "nacos.core.auth.nacos.anonymous.ai.enabled=true",
        "nacre.log=warn,nacre::audit=info",
        "nacre.log.format=json",
    ]);
    let (alice, anonymous) =
        (node.create_user(0, "alice", ALL_AI_PERMISSIONS), node.anonymous_client(0));
    let card = json!({ "name": "open", "skillMd": "---\nname: open\ndescription: d\n---\nText" });
    alice.post("/v3/admin/ai/skills/draft", &[("skillCard", &card.to_string())]).data();
    alice.post("/v3/admin/ai/skills/submit", &[("skillName", "open")]).data();
    let download = |http: &Http| http.get("/v3/client/ai/skills", &[("name", "open")]).status;
    let listed = || anonymous.get("/v3/admin/ai/skills/list", &[]).data()["totalCount"].take();
    assert_eq!((download(&anonymous), download(&alice), listed()), (404, 200, json!(0)));
    let scope = [("skillName", "open"), ("scope", "PUBLIC")];
    assert_eq!(anonymous.put("/v3/admin/ai/skills/scope", &scope).status, 403);
    alice.put("/v3/admin/ai/skills/scope", &scope).data();
    assert_eq!((download(&anonymous), listed()), (200, json!(1)));
    assert_eq!(download(&anonymous.with_header("accessToken", "wrong")), 403);

    let server =
        json!({ "name": "audited", "protocol": "stdio", "versionDetail": { "version": "1" } });
    let release = json!({ "mcpName": "audited", "serverSpecification": server });
    assert_eq!(anonymous.grpc().call("ReleaseMcpServerRequest", release.clone())["errorCode"], 403);
    assert_eq!(alice.grpc().call("ReleaseMcpServerRequest", release)["errorCode"], 0);
    let log = node.servers[0].log();
    let events = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let records: Vec<Value> = events.map(|mut event| event["fields"].take()).collect();
    for (operation, named) in [
        ("PUT /v3/admin/ai/skills/scope", r#"skillName="open" scope="PUBLIC""#),
        ("ReleaseMcpServerRequest", r#"namespaceId="public" mcpName="audited""#),
    ] {
        let matching: Vec<&Value> =
            records.iter().filter(|record| record["what"] == operation).collect();
        let [denied, allowed @ ..] = &matching[..] else { panic!("no record of {operation}") };
        assert_eq!((&denied["result"], &denied["user"]), (&json!("denied"), &json!("")));
        assert!(!allowed.is_empty(), "{operation}");
        for record in allowed {
            let actual = [&record["result"], &record["user"], &record["named"]];
            assert_eq!(actual, ["ok", "alice", named], "{record}");
        }
    }
}
