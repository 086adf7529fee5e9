//! Tests token revocation, group isolation and well-known passwords for users stored in a database.

use crate::database::support::until;
use nacre_testkit::auth_checks::revocation::{
    self, LongLivedSessions, is_token_accepted, is_token_revoked, metric_value,
};
use nacre_testkit::auth_checks::{AuthNode, PASSWORD, legacy_token, matrix};
use nacre_testkit::database::DatabaseServer;

/// The bcrypt hash of the default password `nacos`, as published in Nacos' SQL schema.
const PUBLISHED_HASH: &str = "$2a$10$EuWPZHzz32dJN7jexM34MOeYirDdFAZm2kuWj7VEOJhhZkDrxfvUu";

pub fn tokens_and_streams_are_revoked(engine: &mut DatabaseServer) {
    let mut node = AuthNode::start(&engine.settings());
    revocation::check_password_reset_and_deletion_revoke_tokens(&mut node);
    revocation::check_lost_permission_ends_typed_streams(&node);
    revocation::check_well_known_passwords_are_reported(&mut node);
}

pub fn a_reader_of_one_group_cannot_see_other_groups(engine: &mut DatabaseServer) {
    matrix::check_group_isolation(&AuthNode::start(&engine.settings()));
}

pub fn changing_users_by_sql_revokes_tokens(engine: &mut DatabaseServer) {
    let mut node = AuthNode::start(&engine.settings());
    let names = ["reset", "offline", "deleted"];
    let tokens = names.map(|name| [node.create_user(name, "dev:*:*", "rw"), legacy_token(name)]);
    let reset = |name: &str| {
        engine.sql(&format!(
            "UPDATE users SET password = '{PUBLISHED_HASH}' WHERE username = '{name}'"
        ));
    };
    let sessions = LongLivedSessions::open(&node, &tokens[0][0]);
    reset("reset");
    sessions.assert_ended(&node);
    until("the published hash is reported", || metric_value(&node, "nacre_known_passwords") == 1.0);

    // Nacos leaves the roles of a deleted user in their table.
    node.server.kill();
    reset("offline");
    engine.sql("DELETE FROM users WHERE username = 'deleted'");
    node.server.start_again();
    node.admin_ok("POST", &format!("/v3/auth/user?username=deleted&password={PASSWORD}"));
    assert_eq!(engine.sql("SELECT role FROM roles WHERE username = 'deleted'"), [""; 0]);
    for (name, tokens) in names.iter().zip(&tokens) {
        assert!(tokens.iter().all(|token| is_token_revoked(&node, name, token)), "{name}");
    }
    assert!(is_token_accepted(&node, &node.login("offline", "nacos")));
}
