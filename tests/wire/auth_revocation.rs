//! Revocation, isolation between groups and well-known passwords on the built-in store.

use crate::wire::tool::{data_dir, run_tool_with};
use nacre_testkit::auth_checks::revocation::{self, is_accepted, is_revoked};
use nacre_testkit::auth_checks::{Node, matrix, unbound_token};
use nacre_testkit::server::{Directory, Server};

#[test]
fn resets_and_deletions_revoke() {
    revocation::resets_and_deletions_revoke(&mut Node::start(&[]));
}

#[test]
fn a_lost_permission_ends_typed_streams() {
    revocation::a_lost_permission_ends_typed_streams(&Node::start(&[]));
}

#[test]
fn well_known_passwords_are_reported() {
    revocation::well_known_passwords_are_reported(&mut Node::start(&[]));
}

#[test]
fn a_reader_of_one_group_sees_no_other() {
    matrix::a_reader_of_one_group_sees_no_other(&Node::start(&[]));
}

#[test]
fn revocations_survive_backup_and_restore() {
    let node = Node::start(&[]);
    let revoked = [node.create_user("bob", "dev:*:*", "r"), unbound_token("bob")];
    run_tool_with(&data_dir(&node.server), &["user", "password", "bob"], "second-secret\n")
        .expect_ok();
    let valid = node.login("bob", "second-secret");
    let home = Directory::new("restored");
    let backup = home.path().join("backup").display().to_string();
    run_tool_with(&data_dir(&node.server), &["backup", &backup], "").expect_ok();
    run_tool_with(&home.path().join("data"), &["restore", &backup], "").expect_ok();
    let arguments = Node::arguments();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let restored = Node { server: Server::start_in(home, &arguments, &[]), admin: node.admin };
    assert!(revoked.iter().all(|token| is_revoked(&restored, "bob", token)));
    assert!(is_accepted(&restored, &valid) && is_accepted(&restored, &unbound_token("nacos")));
}

#[test]
fn unbound_tokens_setting_accepts_or_rejects_all_such_tokens() {
    for (setting, expected) in [("accept", true), ("reject", false)] {
        let node = Node::start(&["-D".to_owned(), format!("nacre.auth.unbound-tokens={setting}")]);
        let bound = node.create_user("bob", "dev:*:*", "r");
        assert_eq!(is_accepted(&node, &unbound_token("bob")), expected);
        node.admin_ok("PUT", "/v3/auth/user?username=bob&newPassword=second-secret");
        assert_eq!(is_accepted(&node, &unbound_token("bob")), expected);
        assert!(is_revoked(&node, "bob", &bound));
    }
}
