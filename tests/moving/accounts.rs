//! The import of passwords, and the route that it uses.

use crate::moving::support::{create_administrator, import, post, request};
use nacre_testkit::server::Server;

/// The hashes of the passwords `nacos` and `app-prod-Pw1`.
const HASH: &str = "$2a$10$EuWPZHzz32dJN7jexM34MOeYirDdFAZm2kuWj7VEOJhhZkDrxfvUu";
const OTHER_HASH: &str = "$2a$10$GUrxENI3KndhkwgoaA5cyOMlLNakTIMfhG9IGMCxcTmtZRpC9EpWG";

const AUTH: [&str; 2] = ["-D", "nacos.core.auth.enabled=true"];

fn can_log_in(server: &Server, user: &str, password: &str) -> bool {
    let login = [("username", user), ("password", password)];
    request(server, "POST", "/v1/auth/login").form(&login).send().status == 200
}

#[test]
fn later_import_replaces_placeholders_and_reports_other_passwords() {
    let (old, new) = (Server::start(), Server::start_with(&AUTH));
    post(&old, "/v3/auth/user", &[("username", "app"), ("password", "nacos")]);
    let admin = create_administrator(&new);
    let run = |hash: Option<&str>, more: &[&str]| {
        let file = new.home().join("hashes");
        let mut arguments = vec!["--to-user", "nacos", "--to-password-file", &admin];
        if let Some(hash) = hash {
            std::fs::write(&file, format!("app\t{hash}\n")).expect("write the hashes");
            arguments.extend(["--password-hashes", file.to_str().expect("a path")]);
        }
        let (text, exit) = import(&old.address(), &new, &[&arguments, more].concat());
        assert!(!text.contains("$2a$"), "{text}");
        (text, exit)
    };

    for _ in 0..2 {
        let (text, exit) = run(None, &[]);
        assert!(
            exit == 0 && text.contains("passwords of app: these users cannot log in"),
            "{text}"
        );
    }
    assert_eq!(run(Some(HASH), &["--dry-run"]).1, 0);
    assert!(!can_log_in(&new, "app", "nacos"));

    let (text, exit) = run(Some(HASH), &[]);
    assert!(exit == 0 && text.contains("passwords: 1 equal, 0 differ, 0 not set"), "{text}");
    assert!(can_log_in(&new, "app", "nacos"));

    for more in [&[][..], &["--conflict", "skip"]] {
        let (text, exit) = run(Some(OTHER_HASH), more);
        assert!(exit == 1 && text.contains("password of user app"), "{text}");
    }
    assert!(can_log_in(&new, "app", "nacos"));
    assert_eq!(run(Some(OTHER_HASH), &["--conflict", "overwrite"]).1, 0);
    assert!(can_log_in(&new, "app", "app-prod-Pw1"));
}

#[test]
fn import_route_validates_hashes_and_keeps_the_administrators_password() {
    let server = Server::start_with(&AUTH);
    let password = std::fs::read_to_string(create_administrator(&server)).expect("the password");
    let login = [("username", "nacos"), ("password", &*password)];
    let token = request(&server, "POST", "/v1/auth/login").form(&login).send_ok().json();
    let send = |user: &str, hash: &str| {
        let post = request(&server, "POST", "/v3/auth/user/import");
        let post = post.header("accessToken", token["accessToken"].as_str().expect("a token"));
        post.form(&[("username", user), ("passwordHash", hash), ("overwrite", "true")]).send()
    };

    for hash in ["plain-secret", &HASH[..59], &HASH.replace("$10$", "$31$")] {
        let response = send("app", hash);
        assert!(response.status == 400 && !response.text().contains(hash), "{response:?}");
    }
    assert_eq!(send("app", "").data()["password"], "placeholder");
    assert_eq!(send("app", HASH).data()["password"], "equal");
    assert_eq!(send("app", "").data()["password"], "other");
    assert_eq!(send("nacos", HASH).data()["password"], "other");
    assert!(can_log_in(&server, "nacos", &password) && can_log_in(&server, "app", "nacos"));
}

#[test]
fn errors_name_the_missing_flag() {
    let (open, closed) = (Server::start(), Server::start_with(&AUTH));
    for (old, new, more, flag) in [
        (&closed, &open, &[][..], "with --user"),
        (&open, &closed, &[], "with --to-user"),
        (&open, &closed, &["--to-user", "nacos"], "--to-password-file"),
    ] {
        let (text, exit) = import(&old.address(), new, more);
        assert!(exit == 2 && text.contains(flag), "{text}");
    }
}

#[test]
fn import_neither_adds_an_administrator_nor_takes_one_over() {
    let (old, new) = (Server::start(), Server::start());
    for (server, administrator) in [(&old, "eve"), (&new, "ann")] {
        create_administrator(server);
        for name in ["ann", "eve"] {
            post(server, "/v3/auth/user", &[("username", name), ("password", "own-secret")]);
        }
        let grant = request(server, "PUT", "/v3/auth/administrator");
        grant.form(&[("username", administrator)]).send_ok();
    }
    let roles = || new.run_command(&["user", "list"]).expect_ok();
    let before = roles();

    let file = new.home().join("hashes");
    std::fs::write(&file, format!("ann\t{HASH}\neve\t{HASH}\n")).expect("write the hashes");
    let options = ["--conflict", "overwrite", "--password-hashes", file.to_str().expect("a path")];
    let (text, _) = import(&old.address(), &new, &options);

    assert!(text.contains("the administrator role of eve"), "{text}");
    assert_eq!(roles(), before);
    for (name, expected) in [("eve", "equal"), ("ann", "other")] {
        let form = [("username", name), ("passwordHash", HASH), ("dryRun", "true")];
        let compared = request(&new, "POST", "/v3/auth/user/import").form(&form).send_ok();
        assert_eq!(compared.data()["password"], expected, "{name}: {text}");
    }
}
