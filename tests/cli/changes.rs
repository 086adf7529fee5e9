//! A pipeline that proposes changes with an API token.

use super::support::{Cli, assert_contains, start};
use nacre_testkit::auth_checks::AuthNode;

#[test]
fn a_pipeline_proposes_and_rolls_out_an_approved_change() {
    let node = AuthNode::start(&[]);
    node.create_user("deploy", "public:*:*", "rw");
    let admin = Cli::new(&node.server.address()).env("NACRE_TOKEN", &node.admin_token);
    let pipeline = admin.env("NACRE_TOKEN", admin.ok("token create ci --role deploy").trim());
    let edit = |content| pipeline.write("configs/DEFAULT_GROUP/a", content);
    edit("old\n");
    pipeline.ok("config apply configs");
    admin.ok("policy set production");
    assert_contains(&pipeline.ok("policy list"), "ROLE_ADMIN");

    edit("new\n");
    pipeline.fails(4, "config apply configs", "requires approval by policy production");
    pipeline.fails(4, "config delete a --dry-run", "requires approval by policy production");
    admin.fails(1, "policy set production -n prdo", "does not exist");
    pipeline.fails(2, "config apply configs --rollout 50%:1s,1:1s", "stages must grow");
    let apply = "config apply configs --rollout 100%:1s";
    let change = pipeline.json(&format!("{apply} --propose"));
    pipeline.fails(4, apply, "missing approvals: 1");
    assert_contains(&admin.ok("change show 1"), "-old\n+new\n");
    admin.fails(5, &format!("change approve 1 --digest {}", "0".repeat(64)), "another digest");
    admin.ok(&format!("change approve 1 --digest {}", change["digest"].as_str().unwrap()));
    let watcher = pipeline.spawn("config watch a", "");
    watcher.wait_for_stdout("old");
    assert_contains(&pipeline.ok(&format!("{apply} --wait")), "change 1: completed");
    watcher.wait_for_stdout("new");

    edit("newer\n");
    pipeline.ok("config apply configs --propose");
    admin.ok("change publish 2 --bypass -m outage");
    assert_contains(&pipeline.ok("change rollback 2"), "change 3: completed");
    assert_eq!(pipeline.get_config("a"), "new\n");
    pipeline.fails(5, "config apply configs --propose", "conflicts");
    assert_eq!(pipeline.json("change list --all").as_array().unwrap().len(), 3);
    node.admin_ok("DELETE", "/v3/auth/role?role=deploy");
    pipeline.fails(4, "change list", "the token was rejected");
    admin.fails(1, "token revoke ci", "does not exist");
}

#[test]
fn reverting_a_config_file_cancels_its_rollout() {
    let (_server, cli) = start();
    let edit = |content| cli.write("configs/DEFAULT_GROUP/a", content);
    edit("good");
    cli.ok("config apply configs");
    edit("bad");
    cli.ok("config apply configs --rollout 1:1h");
    cli.fails(5, "config delete a", "nacre change rollback 1");
    edit("good");
    cli.fails(1, "config diff configs", "would cancel change 1");
    cli.ok("config apply configs");
    assert_eq!(cli.json("change show 1")["state"], "rolled-back");
}

#[test]
fn proposal_succeeds_after_another_group_was_applied_at_the_same_git_revision() {
    let (_server, cli) = start();
    cli.write("configs/X/a", "1");
    cli.write("configs/Y/b", "1");
    cli.ok("config apply configs --revision old");
    cli.write("configs/X/a", "2");
    for flags in ["--propose", "-g Y", "--propose"] {
        std::fs::remove_dir_all(cli.path("configs/.nacre")).ok();
        cli.ok(&format!("config apply configs --revision new {flags}"));
    }
    assert_eq!(cli.json("change list").as_array().unwrap().len(), 1);
}

/// Returns a node with the configs `a` and `b` under a policy, its administrator and a pipeline.
fn start_pipeline() -> (AuthNode, Cli, Cli) {
    let node = AuthNode::start(&[]);
    node.create_user("deploy", "public:*:*", "rw");
    let admin = Cli::new(&node.server.address()).env("NACRE_TOKEN", &node.admin_token);
    let pipeline = admin.env("NACRE_TOKEN", admin.ok("token create ci --role deploy").trim());

    pipeline.write("configs/G/a", "1");
    pipeline.write("configs/G/b", "1");
    pipeline.ok("config apply configs");
    admin.ok("policy set production");
    (node, admin, pipeline)
}

fn open_changes(cli: &Cli) -> Vec<u64> {
    let changes = cli.json("change list");
    changes.as_array().unwrap().iter().map(|change| change["id"].as_u64().unwrap()).collect()
}

fn approve_and_publish(admin: &Cli, id: u64) {
    let digest = admin.json(&format!("change show {id}"))["digest"].take();
    admin.ok(&format!("change approve {id} --digest {}", digest.as_str().unwrap()));
    admin.ok(&format!("change publish {id}"));
}

#[test]
fn one_command_proposes_every_commit() {
    let (_node, admin, pipeline) = start_pipeline();
    let apply = "config apply configs --prune --propose --rollout 1:1h";

    pipeline.write("configs/G/new", "1");
    pipeline.ok(&format!("{apply} --dry-run"));
    pipeline.fails(0, "config apply configs --dry-run", "apply them with --propose");
    assert_eq!(open_changes(&admin), [0; 0]);
    pipeline.ok(apply);
    approve_and_publish(&admin, 1);

    std::fs::remove_file(pipeline.path("configs/G/new")).unwrap();
    pipeline.ok(apply);
    approve_and_publish(&admin, 2);

    pipeline.write("configs/G/a", "2");
    pipeline.ok(apply);
    approve_and_publish(&admin, 3);

    // These commits arrive during the rollout of `a`. The second one replaces the first draft.
    for content in ["2", "3"] {
        pipeline.write("configs/G/b", content);
        pipeline.ok(apply);
    }
    assert_eq!(open_changes(&admin), [5, 3]);
    approve_and_publish(&admin, 5);

    pipeline.write("configs/G/a", "3");
    pipeline.fails(4, "config apply configs", "requires approval");
    assert_eq!(open_changes(&admin), [5, 3], "a denied command cancels nothing");
}

#[test]
fn rolled_back_change_is_retried_without_new_approvals() {
    let (_node, admin, pipeline) = start_pipeline();
    admin.ok("policy set production --minimum-plan 1:1h");
    pipeline.write("configs/G/a", "2");
    pipeline.fails(4, "config apply configs --propose --rollout 1:1m", "at least the stages");
    pipeline.ok("config apply configs --propose --rollout 1:1h");
    approve_and_publish(&admin, 1);
    pipeline.fails(4, "change advance 1", "bypass role");

    admin.ok("change rollback 1");
    pipeline.fails(5, "config apply configs --rollout 1:1h", "nacre change retry 1 ");
    pipeline.ok("change retry 1");
    assert_eq!(open_changes(&admin), [1]);

    admin.ok("change reject 1 -m wrong");
    pipeline.fails(5, "change retry 1", "rejected");
}

#[test]
fn policy_set_checks_names_and_reports_its_effect() {
    let (_node, admin, _) = start_pipeline();
    for command in ["policy list", "change list"] {
        admin.fails(0, &format!("{command} -n prdo"), "namespace prdo does not exist");
    }
    admin.fails(2, "policy set production --bypass-role admin", "ROLE_ADMIN");
    admin.fails(2, "policy set production --approver-role sre", "does not exist");
    admin.fails(0, "policy set production --exempt-user dubo", "user 'dubo' does not exist");
    admin.fails(0, "policy set other --group g", "covers no existing config");

    let policy = admin.json("policy set production --approver-role deploy,ROLE_ADMIN");
    assert_eq!(policy["approverRoles"], serde_json::json!(["deploy", "ROLE_ADMIN"]));
    assert_eq!([&policy["coveredConfigs"], &policy["possibleApprovers"]], [2, 2]);
}
