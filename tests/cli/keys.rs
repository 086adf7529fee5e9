//! The commands and routes that work with keys.

use super::support::{Cli, assert_contains, start};
use nacre_testkit::auth_checks::AuthNode;
use nacre_testkit::http::{Response, metric, request};
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use serde_json::{Value, json};

const TEST: &str = "db:\n  host: 10.0.0.12\n  password: hunter1\n  pool: 5\nretry: '3'\n";
const PROD: &str = "db: # main\r\n    host: 10.0.0.1\r\n    password: hunter2\r\n";

fn create_environments(cli: &Cli) {
    cli.ok("namespace create test");
    cli.ok("namespace create prod");
    cli.put_config("a-test.yml -n test", TEST);
    cli.put_config("a-prod.yml -n prod --type text --description d --tags t --app shop", PROD);
}

fn post(server: &Server, path: &str, body: &Value) -> Response {
    let post = request(server, "POST", &format!("/nacos/v3/console/{path}"));
    post.header("content-type", "application/json").body(body.to_string()).send()
}

#[test]
fn missing_keys_reach_a_protected_namespace_after_an_approval() {
    let node = AuthNode::start(&[]);
    let admin = Cli::new(&node.server.address()).env("NACRE_TOKEN", &node.admin_token);
    let author = admin.env("NACRE_TOKEN", &node.create_user("author", "*:*:*", "rw"));
    create_environments(&admin);
    admin.ok("policy set production -n prod");
    let before = admin.json("config get a-prod.yml -n prod");

    let compare = "config compare -n test --to prod";
    assert_contains(
        &author.exits(1, compare).stdout,
        "+ db.pool = 5\n  + retry = 3\n  2 different",
    );
    author.fails(4, "config promote a-test.yml -n test --to prod", "missing approvals: 1");
    assert_eq!(admin.get_config("a-prod.yml -n prod"), PROD);

    assert_contains(&admin.ok("change show 1 -n prod"), "+ db.pool = 5");
    let digest = admin.json("change show 1 -n prod")["digest"].take();
    admin.ok(&format!("change approve 1 -n prod --digest {}", digest.as_str().unwrap()));
    author.ok("change publish 1 -n prod");

    let after = admin.json("config get a-prod.yml -n prod");
    assert_eq!(after["content"], format!("{PROD}    pool: 5\r\nretry: '3'\r\n"));
    for attribute in ["type", "description", "tags", "app"] {
        assert_eq!(after[attribute].as_str().expect(attribute), before[attribute]);
    }
    author.ok(compare);
    author.exits(1, &format!("{compare} --fail-on any"));
}

#[test]
fn permissions_apply_to_source_and_target() {
    let node = AuthNode::start(&[]);
    let admin = Cli::new(&node.server.address()).env("NACRE_TOKEN", &node.admin_token);
    create_environments(&admin);
    admin.put_config("b.yml -n prod -g TEAM", "db.host: own\n");
    let team = admin.env("NACRE_TOKEN", &node.create_user("team", "prod:TEAM:*", "rw"));
    let reader = admin.env("NACRE_TOKEN", &node.create_user("reader", "*:*:*", "r"));

    assert_eq!(team.json("config search db")["searched"], 1);
    team.ok("config set b.yml -n prod -g TEAM db.port=1");
    team.exits(4, "config keys a-prod.yml -n prod");
    team.exits(4, "config set a-prod.yml -n prod a=1 --dry-run");
    team.exits(4, "config promote a-prod.yml -n prod --to-group TEAM --to-data-id b.yml");
    team.exits(4, "config compare -n prod --to test");
    team.exits(1, "config replace 10.0.0.1 x --all-namespaces");

    admin.ok("permission grant team --namespace test --action r");
    team.fails(2, "config compare -n test --to prod", "for lack of read permission: 1 config");
    team.exits(4, "config promote a-test.yml -n test --to prod");

    reader.exits(4, "config promote a-test.yml -n test --to prod");
    let refused = reader.exits(2, "config replace 10.0.0.1 x -n prod --yes").stdout;
    assert_contains(&refused, "write permission is missing");
    assert_eq!(admin.get_config("a-prod.yml -n prod"), PROD);
}

#[test]
fn no_output_has_a_secret_unless_it_is_requested() {
    let (_server, cli) = start();
    create_environments(&cli);
    cli.put_config("cipher-aes-b.yml -n prod", "db.name: hunter3\n");
    cli.put_config("broken.yml -n prod --no-validate --type text", "db: *hunter4\n");

    for (code, line) in [
        (0, "config search db"),
        (0, "config keys a-prod.yml -n prod"),
        (1, "config compare -n test --to prod --values"),
        (0, "config replace hunter2 hunter5 -n prod"),
        (0, "config promote a-test.yml db.password -n test --to prod --propose"),
        (0, "config set cipher-aes-b.yml -n prod db.user=hunter6"),
        (0, "change list -n prod --all"),
        (2, "config set a-prod.yml -n prod hunter7"),
        (2, "config set a-prod.yml -n prod db.password=******"),
        (2, "config promote cipher-aes-b.yml -n prod --to-data-id a-prod.yml"),
    ] {
        for flag in ["", " --json"] {
            let output = cli.exits(code, &format!("{line}{flag}"));
            assert!(!(output.stdout + &output.stderr).contains("hunter"), "{line}{flag}");
        }
    }

    assert_contains(&cli.ok("change show 1 -n prod"), "****** -> ****** (the secret differs)");
    assert!(!cli.ok("change show 1 -n prod").contains("hunter"));
    assert_contains(&cli.ok("change show 1 -n prod --show-secrets"), "+    password: hunter1");
    assert_contains(&cli.ok("config search db.pass --show-secrets"), "hunter2");
    assert_eq!(cli.get_config("cipher-aes-b.yml -n prod"), "db.name: hunter3\ndb.user: hunter6\n");
}

#[test]
fn a_replacement_is_one_revertible_change_per_namespace() {
    let (_server, cli) = start();
    create_environments(&cli);
    cli.put_config("b.properties -n prod", "url=x://10.0.0.1:1\n");
    cli.put_config("c.json", r#"{"hosts": ["10.0.0.1"]}"#);

    let replace = "config replace 10.0.0.1 db --all-namespaces";
    assert_contains(&cli.ok(replace), "~ url: x://10.0.0.1:1 -> x://db:1");
    assert_eq!(cli.get_config("a-prod.yml -n prod"), PROD);

    let changes = cli.json(&format!("{replace} --yes --wait"))["changes"].take();
    assert_eq!(changes.as_array().unwrap().len(), 2);
    assert_eq!(cli.get_config("c.json"), r#"{"hosts": ["db"]}"#);
    assert_eq!(cli.get_config("a-test.yml -n test"), TEST);
    cli.exits(1, replace);

    cli.ok(&format!("change rollback {} -n prod", changes[0]["id"]));
    assert_eq!(cli.get_config("a-prod.yml -n prod"), PROD);
    cli.put_config("d.xml", "<a>10.0.0.1</a>");
    cli.fails(2, &format!("{replace} --yes"), "skipped public/DEFAULT_GROUP/d.xml");
}

#[test]
fn an_edit_overwrites_neither_a_concurrent_one_nor_a_rollout() {
    let (server, cli) = start();
    cli.put_config("a.yml", "a: 1\n");
    let edit = json!({
        "target": {"groupName": "DEFAULT_GROUP", "dataId": "a.yml"},
        "edits": [{"action": "set", "key": "b", "value": "2"}],
    });
    let item = post(&server, "nacre/keys/edit", &edit).data()["item"].take();

    cli.ok("config set a.yml c=3");
    assert_eq!(post(&server, "cs/change", &json!({"items": [item]})).status, 409);
    cli.exits(5, &format!("config set a.yml b=2 --if-md5 {}", item["baseMd5"].as_str().unwrap()));

    let writers =
        Vec::from_iter((0..4).map(|n| cli.spawn(&format!("config set a.yml k{n}=1"), "")));
    let codes = Vec::from_iter(writers.into_iter().map(|mut writer| writer.wait_exit_code()));
    let content = cli.get_config("a.yml");
    for (n, code) in codes.into_iter().enumerate() {
        assert_eq!(code, Some(if content.contains(&format!("k{n}")) { 0 } else { 5 }));
    }
    assert_eq!(cli.json("change list"), json!([]));

    cli.ok("config unset a.yml c --rollout 1:1h");
    cli.fails(5, "config set a.yml b=2", "is rolling the config out");
}

#[test]
fn a_missing_target_is_created_only_on_request() {
    let (_server, cli) = start();
    create_environments(&cli);
    cli.put_config("b-test.yml -n test", "a: 1 # why\n");

    let promote = "config promote b-test.yml -n test --to prod";
    cli.fails(1, promote, "b-prod.yml does not exist; to create it, add --create");
    cli.ok(&format!("{promote} --create"));
    assert_eq!(cli.get_config("b-prod.yml -n prod"), "a: 1 # why\n");
    assert_contains(&cli.ok(promote), "unchanged");

    cli.fails(2, "config compare -n tset --to prod", "no configs to compare");
    cli.put_config("c -n test", "a=1");
    cli.put_config("c -n prod", "b=1");
    cli.fails(2, "config compare c -n test --to prod", "could not be compared");
    cli.fails(2, "config set b.yml -n prdo --create a=1", "namespace prdo does not exist");
    cli.exits(1, "config unset b-prod.yml -n prod absent");
    cli.fails(2, "config unset a-prod.yml -n prod db", "is a section");
}

#[test]
fn a_linked_config_is_overridden_with_all_its_keys_and_gray_releases_stay() {
    let (server, cli) = start();
    cli.ok("namespace create shop");
    cli.put_config("a.yml", "a: 1\n");
    cli.ok("sharing export all --config * --to shop");
    cli.ok("sharing link base --config * --from public -n shop");

    cli.ok("config compare --to shop --fail-on any");
    cli.fails(1, "config set a.yml -n shop b=2", "is linked from namespace public");
    cli.ok("config set a.yml -n shop b=2 --create");
    assert_eq!(cli.get_config("a.yml -n shop"), "a: 1\nb: 2\n");

    let beta = "/nacos/v1/cs/configs?dataId=a.yml&group=DEFAULT_GROUP&content=gray";
    request(&server, "POST", beta).header("betaIps", "127.0.0.1").send_ok();
    cli.fails(0, "config set a.yml a=3", "has gray releases, which are still served: beta");
    assert_eq!(cli.get_config("a.yml"), "a: 3\n");
    assert_eq!(cli.json("config keys a.yml")["file"]["grayCount"], 1);
}

#[test]
fn inherited_keys_and_profiles_of_the_source_are_not_missing() {
    let (_server, cli) = start();
    let target = "pwd: own\n---\nspring.profiles: prod\n";
    cli.put_config(
        "a.yml",
        "spring.profiles: test\nb: 1\n---\nspring.profiles: prod\npwd: x\nc: 1\n",
    );
    cli.put_config("b.yml", target);

    cli.ok("config promote a.yml --to-data-id b.yml");
    assert_eq!(cli.get_config("b.yml"), format!("{target}c: 1\n"));
    let output = cli.ok("config compare a.yml --to-data-id b.yml");
    assert_contains(&output, "only the source has the profile test\n  1 different value");

    cli.fails(
        0,
        "config promote a.yml --to-data-id b.yml --profile prod",
        "pwd keeps the target's",
    );
    cli.fails(0, "config set b.yml c=2", "profile prod has its own c");
}

#[test]
fn long_results_are_paged_and_configs_past_a_limit_are_named() {
    let (server, cli) = start();
    cli.ok("namespace create prod");
    let content = String::from_iter((0..2_000).map(|n| format!("key.n{n}=old\n")));
    for name in ["a", "b", "c"] {
        cli.put_config(&format!("{name}.properties"), &content);
    }

    assert_eq!(cli.ok("config search key").lines().count(), 1 + 6_000);
    assert_eq!(cli.ok("config replace old new").lines().count(), 3 + 6_000);
    assert_contains(&cli.exits(1, "config compare --to prod").stdout, "3 with missing keys");

    cli.put_config("deep.yml --no-validate --type text", &format!("a: {}", "[".repeat(1_000)));
    cli.fails(1, "config search absent", "deep.yml: the config exceeds the limit of 50 levels");
    let edits = vec![json!({"action": "remove", "key": "a"}); 1_001];
    let response = post(&server, "nacre/keys/edit", &json!({"edits": edits}));
    assert_contains(response.text(), "too many edits");

    let series = r#"nacre_limit_reached_total{limit="config_keys"}"#;
    until(series, || metric(&server, series) == Some(2.0));
}

#[test]
fn a_missing_route_fails_the_comparison_until_it_is_promoted() {
    let (_server, cli) = start();
    let target = "open: [/a]\nroutes:\n  - id: a # own\n    uri: lb://own\n";
    cli.put_config("a.yml", "open: [/a, /b]\nroutes: [{id: a, uri: x}, {id: b, uri: '${host}'}]");
    cli.put_config("b.yml", target);

    let compare = "config compare a.yml --to-data-id b.yml";
    assert_contains(&cli.exits(1, compare).stdout, "+ routes[id=b] = {");
    cli.fails(0, "config promote a.yml --to-data-id b.yml", "does not define ${host}");
    assert_contains(&cli.ok(compare), "~ open: + /b\n");

    cli.ok("config set b.yml routes[id=b].uri=lb://b?c=1");
    assert_eq!(cli.get_config("b.yml"), format!("{target}  - id: b\n    uri: 'lb://b?c=1'\n"));
    assert_contains(&cli.ok("config search routes[id=a].uri"), "lb://own");
    cli.ok("config unset b.yml routes[id=b]");
    assert_eq!(cli.get_config("b.yml"), target);

    cli.put_config("c.yml", "r: [id: a, id: b, id: c, id: d]");
    cli.ok("config unset c.yml r[id=a] r[1] r[2] r[0]");
    assert_eq!(cli.get_config("c.yml"), "r: [id: d]");
}

#[test]
fn any_content_is_created_with_the_attributes_of_its_source() {
    let (_server, cli) = start();
    cli.ok("namespace create prod");

    for (name, content) in [("json", r#"[{"resource":"a"}]"#), ("xml", "<a/>"), ("yaml", "a: 1")] {
        cli.put_config(&format!("{name} --type {name} --description d --tags t --app a"), content);
        let promote = format!("config promote {name} --to prod --create");
        cli.ok(&promote);
        assert_contains(&cli.ok(&promote), "unchanged");

        let [source, target] =
            ["public", "prod"].map(|it| cli.json(&format!("config get {name} -n {it}")));
        for field in ["content", "type", "description", "tags", "app"] {
            assert_eq!(target[field], source[field], "{name}");
        }
    }
}

#[test]
fn a_replacement_names_the_gray_releases_and_links_that_keep_the_text() {
    let (server, cli) = start();
    cli.ok("namespace create shop");
    cli.put_config("common.yml", "db: old\n");
    cli.put_config("other.yml", "db: older # old\n");
    cli.ok("sharing export all --config * --to shop");
    cli.ok("sharing link base --config * --from public -n shop");
    let beta = "/nacos/v1/cs/configs?tenant=shop&dataId=a.yml&group=G&content=db:+old";
    request(&server, "POST", beta).header("betaIps", "127.0.0.1").send_ok();

    let notes = cli.exits(2, "config replace old new -n shop --yes").stderr;
    assert_contains(&notes, "shop/G/a.yml: a gray release still has the text");
    assert_contains(&notes, "common.yml: clients receive the text through a link");
    assert_contains(&notes, "2 configs may still contain");
    cli.fails(2, "config replace old new --all-namespaces --yes", "1 config may still contain");
}

#[test]
fn the_history_of_a_key_has_only_its_own_changes_and_their_authors() {
    let node = AuthNode::start(&[]);
    let admin = Cli::new(&node.server.address()).env("NACRE_TOKEN", &node.admin_token);
    let author = admin.env("NACRE_TOKEN", &node.create_user("author", "*:*:*", "rw"));
    let other = admin.env("NACRE_TOKEN", &node.create_user("other", "x:*:*", "rw"));
    admin.put_config("a.yml", "pwd: hunter1\nr: [{id: a, size: 1}]\n");
    author.ok("config set a.yml r[id=a].size=2 pwd=hunter2 -m more");
    // Two of these versions fill a page.
    for number in 0..3 {
        let comment = "#".repeat(600_000);
        admin.put_config("a.yml", &format!("r: [id: n{number}, {{id: a, size: 2}}]\n{comment}"));
    }
    admin.ok("config delete a.yml");

    let history = admin.json("config history a.yml --key r[id=a].size");
    let values = history.as_array().unwrap().iter().map(|it| &it["changes"][0]["after"]["text"]);
    assert_eq!(json!(Vec::from_iter(values)), json!([null, "2", "1"]));
    assert_eq!([&history[1]["user"], &history[1]["comment"]], ["author", "change 1: more"]);

    assert!(!admin.ok("config history a.yml --key pwd").contains("hunter"));
    admin.fails(1, "config history a.yml --key absent", "which has 6 writes");
    other.exits(4, "config history a.yml --key pwd");
}
