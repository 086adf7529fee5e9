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
