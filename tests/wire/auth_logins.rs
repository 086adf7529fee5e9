//! Logins of a fleet: many users at once, the cache of verified passwords, and guesses meanwhile.

use crate::wire::auth::{AuthServer, UNKNOWN_USER};
use crate::wire::auth_directory::LOGIN;
use crate::wire::support::*;
use nacre_testkit::grpc::call_json;
use nacre_testkit::http::Response;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::server::setting_args;
use serde_json::json;

/// A cheap bcrypt hash of the password `right`.
const HASH: &str = "$2a$06$abcdefghijklmnopqrstuuyu/8Ca5sFFEEiTEbYp918GNtikmYd8W";

const THROTTLED: &str = "too many failed logins";

/// Starts a node with the users `app0`, `app1` and so on.
fn start_with_users(count: usize) -> AuthServer {
    let settings = ["nacre.shards=4", "nacre.http.trusted-proxies=127.0.0.1"];
    let auth = AuthServer::start_with(&setting_args(&settings));
    for number in 0..count {
        let form = format!("username=app{number}&passwordHash={HASH}");
        auth.admin_ok("POST", "/nacos/v3/auth/user/import", &form);
    }
    auth
}

/// Sends a login as the client at 192.0.2.`host`, without waiting for the response.
fn begin_login(auth: &AuthServer, user: &str, password: &str, host: u8) -> RawConnection {
    let mut http = RawConnection::connect(&auth.server);
    let target = format!("{LOGIN}?username={user}&password={password}");
    http.send_request("POST", &target, &format!("x-forwarded-for: 192.0.2.{host}\r\n"), b"");
    http
}

fn finish(mut http: RawConnection) -> Response {
    http.response().expect("a response")
}

fn login(auth: &AuthServer, user: &str, password: &str, host: u8) -> Response {
    finish(begin_login(auth, user, password, host))
}

#[test]
fn node_that_has_just_started_accepts_all_clients_of_many_users() {
    const USERS: usize = 150;
    let auth = start_with_users(USERS);

    let begin = |number| begin_login(&auth, &format!("app{}", number % USERS), "right", 1);
    let clients: Vec<_> = (0..3 * USERS).map(begin).collect();

    for response in clients.into_iter().map(finish) {
        assert_eq!(response.status, 200, "{}", response.text());
    }
}

#[test]
fn guesses_are_throttled_without_keeping_other_clients_out() {
    let auth = start_with_users(2);
    for (user, host) in [("app0", 1), ("app1", 1)] {
        assert_eq!(login(&auth, user, "right", host).status, 200);
    }

    let mut number = 0;
    until("the guesser is throttled, even with the cached password", || {
        let guesses = (0..40).map(|_| {
            number += 1;
            let user = if number % 2 == 0 { "app0".to_owned() } else { format!("nobody{number}") };
            begin_login(&auth, &user, &format!("guess{number}"), 1)
        });
        let guesses: Vec<_> = guesses.collect();
        assert!(guesses.into_iter().all(|guess| finish(guess).status == 403));

        let is_throttled = login(&auth, "app0", "right", 1).text().contains(THROTTLED);
        assert_eq!(login(&auth, "app0", "right", 2).status, 200, "another address");
        assert_eq!(login(&auth, "app1", "right", 1).status, 200, "a known client at that address");
        is_throttled
    });
}

#[test]
fn cached_password_stops_working_when_it_is_changed_or_its_user_is_deleted() {
    let auth = start_with_users(2);
    let client = config_client(&auth.server);
    let is_accepted = |user: &str| {
        let query = json!({"dataId": "d", "group": "G"});
        let headers = [("username", user), ("password", "right")];
        let over_grpc = call_json(&client, "ConfigQueryRequest", &query, &headers);
        let over_http = login(&auth, user, "right", 1);
        [over_grpc["message"] != UNKNOWN_USER, over_http.status == 200]
    };
    assert_eq!([is_accepted("app0"), is_accepted("app1")], [[true; 2]; 2]);

    auth.admin_ok("PUT", "/nacos/v3/auth/user", "username=app0&newPassword=another");
    auth.admin_ok("DELETE", "/nacos/v3/auth/user?username=app1", "");

    assert_eq!([is_accepted("app0"), is_accepted("app1")], [[false; 2]; 2]);
    assert_eq!(login(&auth, "app0", "another", 1).status, 200);
}

#[test]
fn sdk_without_a_token_is_told_that_its_login_was_throttled() {
    let auth = start_with_users(1);
    let client = config_client(&auth.server);
    let query =
        || call_json(&client, "ConfigQueryRequest", &json!({"dataId": "d", "group": "G"}), &[]);
    assert_eq!(query()["message"], UNKNOWN_USER);

    let is_throttled = |password: &str| {
        let form = format!("username=app0&password={password}");
        auth.send("POST", LOGIN, &form, "").text().contains(THROTTLED)
    };
    until("an outdated password is throttled", || is_throttled("outdated"));
    assert_eq!(query()["message"], UNKNOWN_USER, "waiting would not help");

    let mut number = 0;
    until("a new password is throttled", || {
        number += 1;
        is_throttled(&format!("guess{number}"))
    });

    let denied = query();
    assert_eq!(denied["errorCode"], 403);
    assert!(denied["message"].as_str().unwrap().contains("its login was throttled"), "{denied}");
}
