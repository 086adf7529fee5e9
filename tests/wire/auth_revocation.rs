//! Revocation, isolation between groups and well-known passwords on the built-in store.

use nacre_testkit::auth_checks::revocation::{self, is_token_accepted, is_token_revoked};
use nacre_testkit::auth_checks::{AuthNode, legacy_token, matrix};
use nacre_testkit::server::{Directory, Server};
use nacre_testkit::tool::{data_dir, run_tool_with};

#[test]
fn password_reset_and_user_deletion_revoke_tokens() {
    revocation::check_password_reset_and_deletion_revoke_tokens(&mut AuthNode::start(&[]));
}

#[test]
fn revoked_permission_ends_typed_api_streams() {
    revocation::check_lost_permission_ends_typed_streams(&AuthNode::start(&[]));
}

#[test]
fn well_known_passwords_are_reported() {
    revocation::check_well_known_passwords_are_reported(&mut AuthNode::start(&[]));
}

#[test]
fn reader_of_one_group_cannot_see_other_groups() {
    matrix::check_group_isolation(&AuthNode::start(&[]));
}

#[test]
fn revocations_survive_backup_and_restore() {
    let node = AuthNode::start(&[]);
    let revoked = [node.create_user("bob", "dev:*:*", "r"), legacy_token("bob")];
    run_tool_with(&data_dir(&node.server), &["user", "password", "bob"], "second-secret\n")
        .expect_ok();
    let valid = node.login("bob", "second-secret");
    let home = Directory::new("restored");
    let backup = home.path().join("backup").display().to_string();
    run_tool_with(&data_dir(&node.server), &["backup", &backup], "").expect_ok();
    run_tool_with(&home.path().join("data"), &["restore", &backup], "").expect_ok();
    let arguments = AuthNode::auth_arguments();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let restored =
        AuthNode { server: Server::start_in(home, &arguments, &[]), admin_token: node.admin_token };
    assert!(revoked.iter().all(|token| is_token_revoked(&restored, "bob", token)));
    assert!(
        is_token_accepted(&restored, &valid)
            && is_token_accepted(&restored, &legacy_token("nacos"))
    );
}

#[test]
fn setting_accepts_or_rejects_all_tokens_without_a_credential_claim() {
    for (setting, expected) in [("accept", true), ("reject", false)] {
        let node =
            AuthNode::start(&["-D".to_owned(), format!("nacre.auth.unbound-tokens={setting}")]);
        let bound = node.create_user("bob", "dev:*:*", "r");
        assert_eq!(is_token_accepted(&node, &legacy_token("bob")), expected);
        node.admin_ok("PUT", "/v3/auth/user?username=bob&newPassword=second-secret");
        assert_eq!(is_token_accepted(&node, &legacy_token("bob")), expected);
        assert!(is_token_revoked(&node, "bob", &bound));
    }
}

#[test]
fn first_password_of_an_imported_user_keeps_its_tokens_from_nacos() {
    let node = AuthNode::start(&[]);
    let hash = "$2a$10$EuWPZHzz32dJN7jexM34MOeYirDdFAZm2kuWj7VEOJhhZkDrxfvUu";
    node.admin_ok("POST", "/v3/auth/user/import?username=bob&passwordHash=");
    node.admin_ok("POST", "/v3/auth/role?username=bob&role=reader");
    node.admin_ok("POST", "/v3/auth/permission?role=reader&resource=dev:*:*&action=r");

    node.admin_ok("POST", &format!("/v3/auth/user/import?username=bob&passwordHash={hash}"));
    assert!(is_token_accepted(&node, &legacy_token("bob")));

    node.admin_ok("PUT", "/v3/auth/user?username=bob&newPassword=second-secret");
    assert!(is_token_revoked(&node, "bob", &legacy_token("bob")));
}
