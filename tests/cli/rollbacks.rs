//! `nacre config rollback`, to the previous content and to an earlier time.

use crate::cli::support::{Cli, assert_contains, start};
use nacre_client::{Client, Profile, Push};
use nacre_testkit::auth_checks::AuthNode;
use nacre_testkit::http;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::values::wall_ms;
use nacre_testkit::wait::{WAIT, until};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Returns a time that is after all earlier writes and before all later ones.
fn mark_ms() -> u64 {
    // A core reads its clock once per turn, so a write may carry a slightly earlier time.
    const MARGIN_MS: u64 = 50;
    let mark_ms = wall_ms() + MARGIN_MS;
    until("the clock passes the mark", || wall_ms() > mark_ms + MARGIN_MS);
    mark_ms
}

/// Returns the command that previews a rollback to a time.
fn rollback_to(unix_ms: u64) -> String {
    let time = nacre_transport::http1::date::plain_date(unix_ms).replace(' ', "T");
    format!("config rollback --since {time}Z")
}

/// Lists the items of a command's JSON output as `ACTION DATA_ID [REASON]`.
#[track_caller]
fn items(cli: &Cli, code: i32, line: &str) -> Vec<String> {
    let output = cli.exits(code, &format!("{line} --json")).stdout;
    let output: Value = serde_json::from_str(&output).unwrap();
    let describe = |item: &Value| {
        let words = ["action", "dataId", "reason"].map(|field| item[field].as_str().unwrap());
        words.join(" ").trim_end().to_owned()
    };
    output["items"].as_array().unwrap().iter().map(describe).collect()
}

fn publish(server: &Server, fields: &[(&str, &str)]) {
    let request = http::request(server, "POST", "/nacos/v1/cs/configs?group=DEFAULT_GROUP");
    request.form(fields).send_ok();
}

/// Publishes the configs `c0`, `c1`, … of group `G`, or without a `content` deletes them.
fn write_many(server: &Server, count: usize, content: Option<&str>, base_md5: &str) {
    for start in (0..count).step_by(1_000) {
        let item = |index| {
            json!({
                "action": if content.is_some() { "publish" } else { "delete" },
                "groupName": "G",
                "dataId": format!("c{index}"),
                "baseMd5": base_md5,
                "content": content.unwrap_or_default(),
            })
        };
        let items: Vec<_> = (start..count.min(start + 1_000)).map(item).collect();
        http::request(server, "POST", "/nacos/v3/admin/cs/config/batch")
            .header("content-type", "application/json")
            .body(json!({ "items": items }).to_string())
            .send_ok();
    }
}

const MD5_OF_1: &str = "c4ca4238a0b923820dcc509a6f75849b";

#[test]
fn previous_content_is_found_behind_many_repetitions() {
    let server = Server::start_with(&["-D", "nacre.config.history.max-entries=5000"]);
    let cli = Cli::new(&server.address());
    cli.put_config("c0 -g G", "first");
    cli.fails(1, "config rollback c0 -g G", "has no earlier content");
    cli.put_config("c0 -g G", "previous");
    let since = rollback_to(mark_ms());
    cli.put_config("c0 -g G", "1");
    (0..1_100).for_each(|_| write_many(&server, 1, Some("1"), MD5_OF_1));

    assert_eq!(items(&cli, 0, &since), ["update c0"]);
    cli.ok("config rollback c0 -g G");
    assert_eq!(cli.get_config("c0 -g G"), "previous");
}

#[test]
fn contents_and_attributes_return_to_an_earlier_time() {
    let (server, cli) = start();
    let full = [("type", "yaml"), ("appName", "shop"), ("config_tags", "t"), ("desc", "d")];
    let full = [&full[..], &[("use", "u"), ("effect", "e"), ("schema", "s")]].concat();
    for name in ["back", "cipher-aes-back", "cipher-aes-db", "edited", "recreated", "same"] {
        cli.put_config(name, "old");
    }
    publish(&server, &[&full[..], &[("dataId", "deleted"), ("content", "old")]].concat());
    cli.put_config("described", "old");
    cli.put_config("other -g X", "old");
    let state = || {
        let names = ["cipher-aes-db", "deleted", "described", "edited", "recreated"];
        names.map(|name| {
            let mut config = cli.json(&format!("config get {name}"));
            config["modifyTime"].take();
            config
        })
    };
    let before = state();

    let since = rollback_to(mark_ms());
    for name in ["back", "cipher-aes-back", "cipher-aes-db", "created", "other -g X", "transient"] {
        cli.put_config(name, "new");
    }
    publish(&server, &[&full[..], &[("dataId", "edited"), ("content", "new")]].concat());
    publish(&server, &[("dataId", "edited"), ("content", "gray"), ("tag", "canary")]);
    for name in ["deleted", "recreated", "transient"] {
        cli.ok(&format!("config delete {name}"));
    }
    for name in ["back", "cipher-aes-back", "described --description new"] {
        cli.put_config(name, "old");
    }
    publish(&server, &[("dataId", "same"), ("content", "old")]);
    cli.put_config("recreated", "new");

    let since = format!("{since} -g DEFAULT_GROUP");
    let preview = cli.exits(0, &since);
    assert_contains(&preview.stdout, "+00:00\nupdate DEFAULT_GROUP/cipher-aes-db\n");
    assert_contains(&preview.stdout, "1 to create, 4 to update, 1 to delete, 0 skipped");
    assert_contains(&preview.stderr, "DEFAULT_GROUP/edited has gray releases");
    assert_eq!(cli.get_config("edited"), "new");

    assert_contains(&cli.ok(&format!("{since} --yes")), "change 1: completed");
    assert_eq!(state(), before);
    cli.fails(1, "config get created", "does not exist");
    assert_eq!(cli.get_config("other -g X"), "new");
    assert_contains(&cli.ok(&format!("{since} --yes")), "nothing to roll back");

    cli.ok("change rollback 1");
    assert_eq!(["edited", "created"].map(|name| cli.get_config(name)), ["new", "new"]);
}

#[test]
fn a_config_is_left_alone_unless_its_history_reaches_the_time() {
    let server = Server::start_with(&["-D", "nacre.config.history.max-entries=2"]);
    let cli = Cli::new(&server.address());
    for name in ["busy", "exact", "quiet", "replaced"] {
        cli.put_config(name, "old");
    }
    let since = rollback_to(mark_ms());
    cli.ok("config delete replaced");
    for (name, count) in [("busy", 3), ("exact", 2), ("quiet", 1), ("replaced", 2)] {
        (0..count).for_each(|version| drop(cli.put_config(name, &version.to_string())));
    }

    // The oldest entry of `replaced` is its creation, but it did exist before.
    let expected = ["skip busy history", "update exact", "update quiet", "skip replaced history"];
    assert_eq!(items(&cli, 5, &since), expected);
    cli.fails(5, &format!("{since} --yes"), "DEFAULT_GROUP/busy: its history does not reach");
    let contents = ["busy", "exact", "quiet", "replaced"].map(|name| cli.get_config(name));
    assert_eq!(contents, ["2", "old", "old", "1"]);
}

#[test]
fn mistyped_and_unreachable_scopes_change_nothing() {
    let (_server, cli) = start();
    cli.put_config("a", "1");

    cli.fails(2, "config rollback --since 1h -n prdo --yes", "namespace prdo does not exist");
    cli.fails(2, "config rollback --since 1h -g X --yes", "group X has no configs");
    cli.fails(2, "config rollback --since 1h --by bbo --yes", "found no edit by bbo");
    cli.fails(2, "config rollback --since 2999-01-01 --yes", "is in the future");
    cli.fails(5, "config rollback --since 31d --yes", "may be missing");
    for flags in ["", " a --since 1h", " a --yes", " a --by b", " --since 1h --yes --dry-run"] {
        cli.fails(2, &format!("config rollback{flags}"), "Usage:");
    }
    assert_eq!(cli.get_config("a"), "1");
    assert_eq!(items(&cli, 0, "config rollback --since 29d"), ["delete a"]);
}

#[test]
fn configs_of_a_deleted_namespace_return() {
    let (_server, cli) = start();
    cli.ok("namespace create prod");
    cli.put_config("a -n prod", "1");
    let since = rollback_to(mark_ms());
    cli.ok("config delete a -n prod");
    cli.ok("namespace delete prod");

    cli.fails(0, &format!("{since} -n prod --yes"), "warning: namespace prod does not exist");
    assert_eq!(cli.get_config("a -n prod"), "1");
}

#[test]
fn only_the_named_users_edits_are_undone() {
    let node = AuthNode::start(&[]);
    let admin = Cli::new(&node.server.address()).env("NACRE_TOKEN", &node.admin_token);
    let user = |name| admin.env("NACRE_TOKEN", &node.create_user(name, "public:*:*", "rw"));
    let (ann, bob) = (user("ann"), user("bob"));
    let names = ["after", "anns", "before", "bobs", "removed", "repeated"];
    names.iter().for_each(|name| drop(admin.put_config(name, "old")));

    let since = format!("{} --by ann", rollback_to(mark_ms()));
    bob.put_config("before", "bob");
    bob.put_config("bobs", "bob");
    ["after", "anns", "before", "repeated"].iter().for_each(|it| drop(ann.put_config(it, "ann")));
    ann.ok("config delete removed");
    bob.put_config("after --description bob", "ann");
    let repeat = "/v3/admin/cs/config?groupName=DEFAULT_GROUP&dataId=repeated&content=ann";
    node.admin_ok("POST", repeat);

    let expected = [
        "skip after other-editor",
        "update anns",
        "skip before other-editor",
        "create removed",
        "update repeated",
    ];
    assert_eq!(items(&admin, 5, &format!("{since} --yes")), expected);
    let contents = names.map(|name| admin.get_config(name));
    assert_eq!(contents, ["ann", "old", "ann", "bob", "old", "old"]);

    // The rollback's own writes are no conflict for the next run.
    assert_eq!(items(&admin, 5, &since), [expected[0], expected[2]]);
    admin.fails(5, &since, "DEFAULT_GROUP/after: also edited by bob");
    admin.fails(2, &format!("{since}e"), "there are edits by ann, bob");
}

#[test]
fn permissions_limit_what_is_listed_and_restored() {
    let node = AuthNode::start(&[]);
    let admin = Cli::new(&node.server.address()).env("NACRE_TOKEN", &node.admin_token);
    let token = node.create_user("ann", "public:OWN:*", "rw");
    for (group, action) in [("READ", "r"), ("WRITE", "w")] {
        let grant = format!("role=ann&resource=public:{group}:*&action={action}");
        node.admin_ok("POST", &format!("/v3/auth/permission?{grant}"));
    }
    let ann = admin.env("NACRE_TOKEN", &token);
    let names = ["own -g OWN", "read -g READ", "secret -g OTHER", "secret -g WRITE"];
    names.iter().for_each(|name| drop(admin.put_config(name, "old")));
    let since_ms = mark_ms();
    names.iter().for_each(|name| drop(admin.put_config(name, "1")));

    let since = rollback_to(since_ms);
    ann.fails(5, &since, "only the configs that you may read");
    assert_eq!(items(&ann, 5, &format!("{since} --yes")), ["update own", "skip read forbidden"]);
    for group in ["OTHER", "WRITE"] {
        let item = json!({"groupName": group, "dataId": "secret", "baseMd5": MD5_OF_1});
        assert_eq!(submit(&node.server, since_ms, &token, &[item]).status, 403);
    }
    assert_eq!(names.map(|name| admin.get_config(name)), ["old", "1", "1", "1"]);
}

fn submit(server: &Server, since_ms: u64, token: &str, items: &[Value]) -> http::Response {
    http::request(server, "POST", &format!("/nacos/v3/admin/cs/change/rollback?since={since_ms}"))
        .header("accessToken", token)
        .header("content-type", "application/json")
        .body(json!({ "items": items }).to_string())
        .send()
}

#[test]
fn edits_after_the_preview_and_rollouts_are_left_alone() {
    let (server, cli) = start();
    ["a", "b", "c"].iter().for_each(|name| cli.write(&format!("d/G/{name}"), "old"));
    cli.ok("config apply d");
    let since_ms = mark_ms();
    cli.write("d/G/c", "staged");
    cli.ok("config apply d --rollout 1:1h");
    cli.put_config("a -g G", "1");
    cli.put_config("b -g G", "1");
    assert_eq!(items(&cli, 5, &rollback_to(since_ms)), ["update a", "update b", "skip c rollout"]);

    cli.put_config("b -g G", "2");
    let targets = ["a", "b"].map(|it| json!({"groupName": "G", "dataId": it, "baseMd5": MD5_OF_1}));
    let result = submit(&server, since_ms, "", &targets).data();
    assert_eq!(result["handled"], 2);
    assert_eq!(result["skipped"][0]["reason"], "modified");
    assert_eq!(["a -g G", "b -g G"].map(|name| cli.get_config(name)), ["old", "2"]);
    assert_eq!(cli.json("change list").as_array().unwrap().len(), 1, "the rollout is still open");

    assert_eq!(submit(&server, wall_ms() + 60_000, "", &targets).status, 400);
    assert_eq!(submit(&server, since_ms, "", &vec![targets[0].clone(); 101]).status, 413);
}

#[test]
fn a_policy_gets_drafts_that_a_second_run_publishes() {
    let node = AuthNode::start(&[]);
    let admin = Cli::new(&node.server.address()).env("NACRE_TOKEN", &node.admin_token);
    let ann = admin.env("NACRE_TOKEN", &node.create_user("ann", "public:*:*", "rw"));
    (0..101).for_each(|index| admin.write(&format!("d/G/c{index}"), "old"));
    admin.ok("config apply d");
    admin.put_config("staged -g S", "old");
    let since = format!("{} --yes", rollback_to(mark_ms()));
    (0..101).for_each(|index| admin.write(&format!("d/G/c{index}"), "new"));
    admin.ok("config apply d");
    admin.put_config("staged -g S", "new");
    admin.ok("policy set all");
    admin.ok("policy set stages --group S --minimum-plan 1:1h");

    for _ in 0..2 {
        ann.fails(4, &format!("{since} -g G"), "these changes need approval: 1, 2;");
    }
    assert_eq!(ann.get_config("c0 -g G"), "new");
    for change in admin.json("change list").as_array().unwrap() {
        let digest = change["digest"].as_str().unwrap();
        admin.ok(&format!("change approve {} --digest {digest}", change["id"]));
    }
    assert_contains(&ann.ok(&format!("{since} -g G")), "change 1: completed\nchange 2: completed");
    assert_eq!(ann.get_config("c99 -g G"), "old");

    ann.fails(4, &since, "these changes need approval: 3;");
    assert_eq!(admin.json("change list")[0]["plan"]["stages"][0]["bakeSeconds"], 3_600);
}

#[test]
fn large_configs_are_split_into_changes_that_fit() {
    let (_server, cli) = start();
    let content = "x".repeat(3 << 20);
    ["a", "b"].iter().for_each(|name| drop(cli.put_config(name, &content)));
    let since = rollback_to(mark_ms());
    ["a", "b"].iter().for_each(|name| drop(cli.ok(&format!("config delete {name}"))));
    // Escaped, this content exceeds what a change may replace.
    cli.put_config("huge", &"x\u{1}".repeat(2 << 20));

    let expected = ["create a", "create b", "skip huge too-large"];
    assert_eq!(items(&cli, 5, &format!("{since} --yes")), expected);
    assert!(["a", "b"].iter().all(|name| cli.get_config(name) == content));
    assert_eq!(cli.json("change list --all").as_array().unwrap().len(), 2);
}

/// Listens to these configs of group `G`, and asserts that the node serves each with this MD5.
fn listen(client: &Client, names: &BTreeSet<String>, md5: &str) {
    let context = |name| json!({"dataId": name, "group": "G", "tenant": "", "md5": md5});
    let contexts: Vec<_> = names.iter().map(context).collect();
    let body = json!({"listen": true, "configListenContexts": contexts}).to_string();
    let response = client.call_raw("ConfigBatchListenRequest", body.as_bytes(), &[]).unwrap();
    assert_eq!(response.json().unwrap()["changedConfigs"], json!([]));
}

#[test]
fn thousands_of_deleted_configs_return_and_reach_their_listeners() {
    const COUNT: usize = 5_000;
    let cluster = Nodes::start(3);
    until("the cluster accepts writes", || cluster.publish(0, "probe", "1"));
    let cli = Cli::new(&cluster.nodes[2].address());
    until("the cluster is healthy", || cli.spawn("status", "").wait_exit_code() == Some(0));
    write_many(&cluster.nodes[0], COUNT, Some("1"), "");
    let since = rollback_to(mark_ms());
    write_many(&cluster.nodes[0], COUNT, None, MD5_OF_1);

    let listeners = [0, 1, 2].map(|node| {
        let cli = Cli::new(&cluster.nodes[node].address());
        until("the node has the deletions", || cli.json("config list -g G") == json!([]));
        let names = (node..COUNT).step_by(3).map(|index| format!("c{index}")).collect();
        let address = cluster.nodes[node].grpc_address();
        let client = Client::connect(address, Profile::for_module("config")).unwrap();
        listen(&client, &names, "");
        (client, names)
    });

    // The server repeats notifications, which would overflow a client that is not read meanwhile.
    std::thread::scope(|scope| {
        for (client, names) in listeners {
            scope.spawn(move || {
                wait_for_notifications(&client, names.clone());
                listen(&client, &names, MD5_OF_1);
            });
        }

        let output = cli.ok(&format!("{since} --yes"));
        assert_contains(&output, "5000 to create, 0 to update, 0 to delete, 0 skipped");
        assert_contains(&output, "change 50: completed");
    });
}

fn wait_for_notifications(client: &Client, mut names: BTreeSet<String>) {
    let is_last = |push: &Push| {
        let body: Value = serde_json::from_slice(&push.body).unwrap();
        if push.kind == "ConfigChangeNotifyRequest" {
            names.remove(body["dataId"].as_str().unwrap());
        }
        names.is_empty()
    };
    client.wait_push(2 * WAIT, "a notification of each config", is_last).unwrap();
}
