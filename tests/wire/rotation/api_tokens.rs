use super::{as_administrator, create_token, is_accepted};
use crate::wire::auth::AuthServer;
use crate::wire::support::until_metric;

/// The documented limit of API tokens.
const TOKENS_MAX: usize = 1_024;

#[test]
fn expired_tokens_make_room_and_valid_ones_do_not() {
    let auth = AuthServer::start();
    auth.create_user("ci", "dev:*:*", "r");
    let create = |name: String, ttl_s| create_token(&auth, &name, ttl_s, &auth.admin_token);

    let first = create("first".to_owned(), 3_600);
    (0..8).for_each(|number| drop(create(format!("short-{number}"), 1)));
    until_metric(&auth.server, "nacre_api_tokens_expired", 8.0);
    (1..TOKENS_MAX).for_each(|number| drop(create(format!("long-{number}"), 7_200)));

    let form = "name=more&role=of-ci&ttlSeconds=60";
    let refused = auth.send("POST", "/nacos/v3/auth/token", form, &auth.admin_token);
    assert!(refused.text().contains("the limit is"), "{refused:?}");
    assert!(is_accepted(&auth, &first));

    let status = as_administrator(&auth.server, &["status", "--json"]).json();
    assert_eq!(status["expiry"].as_array().unwrap().len(), TOKENS_MAX);
    assert_eq!(status["expiry"][0]["name"], "first");
    assert_eq!(status["expiry"][0]["near"], false, "a token for an hour is meant to expire");
}

#[test]
fn removing_a_user_names_its_tokens_and_can_revoke_them() {
    let auth = AuthServer::start();
    let run = |arguments: &[&str]| as_administrator(&auth.server, arguments);
    auth.create_user("ci", "dev:*:*", "r");
    let ann = auth.create_user("ann", "dev:*:*", "r");
    run(&["role", "assign", "ROLE_ADMIN", "ann"]).expect_ok();
    let hers = create_token(&auth, "of-ann", 3_600, &ann);
    let other = create_token(&auth, "other", 3_600, &auth.admin_token);

    // An administrator cannot be removed, and then keeps the tokens too.
    assert_eq!(run(&["user", "remove", "ann", "--revoke-tokens"]).exit, 1);
    run(&["role", "unassign", "ROLE_ADMIN", "ann"]).expect_ok();
    run(&["user", "remove", "ann"]).assert_exit(0, "stay valid: of-ann\n");
    assert!(is_accepted(&auth, &hers));

    run(&["user", "remove", "ann", "--revoke-tokens"])
        .assert_exit(0, "revoked the API tokens of-ann");
    assert!(!is_accepted(&auth, &hers) && is_accepted(&auth, &other));
    run(&["user", "remove", "anne", "--revoke-tokens"]).assert_exit(1, "does not exist");
}
