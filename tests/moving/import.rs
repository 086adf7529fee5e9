//! `nacre import` between two servers.

use crate::moving::process::{self, Proxy};
use crate::moving::support::{
    config_count, create_administrator, delete, get, get_content, get_data, import, import_command,
    post, post_with, publish, remove_config, request, run_command, until,
};
use nacre_testkit::server::{Directory, Server};
use serde_json::{Value, json};
use std::process::Stdio;

const CONFIGS: u64 = 10_000;
const WRITERS: u64 = 16;

fn publish_configs(server: &Server, namespace: &str, configs: u64) {
    std::thread::scope(|scope| {
        for writer in 0..WRITERS {
            scope.spawn(move || {
                for number in (writer..configs).step_by(WRITERS as usize) {
                    let (data_id, content) = (format!("c-{number}"), format!("n: {number}\n"));
                    let pairs = [
                        ("dataId", data_id.as_str()),
                        ("groupName", "G"),
                        ("namespaceId", namespace),
                        ("content", &content),
                        ("type", "yaml"),
                    ];
                    post(server, "/v3/admin/cs/config", &pairs);
                }
            });
        }
    });
}

fn get_config_detail(server: &Server, data_id: &str) -> Value {
    let pairs = [("dataId", data_id), ("groupName", "G")];
    get_data(server, "/v3/admin/cs/config", &pairs)
}

#[test]
fn ten_thousand_configs_are_imported_exactly_once() {
    let (old, new) = (Server::start(), Server::start());
    post(&old, "/v3/admin/core/namespace", &[("namespaceId", "dev"), ("namespaceName", "D")]);
    publish_configs(&old, "dev", CONFIGS);
    let equal = format!("compared by md5: {CONFIGS} configs equal, 0 differ, 0 missing, 0 only");

    let (text, exit) = import(&old.address(), &new, &["--dry-run"]);
    assert!(text.contains(&format!("configs: {CONFIGS} new")) && exit == 0, "{text}");
    assert_eq!(config_count(&new, "dev"), 0, "a dry run writes nothing");

    // An import that is killed midway resumes where it stopped.
    let mut first =
        import_command(&old.address(), &new).stdout(Stdio::null()).spawn().expect("import");
    until("some configs are imported", || config_count(&new, "dev") > 100);
    first.kill().and_then(|()| first.wait()).expect("kill the import");
    assert!(config_count(&new, "dev") < CONFIGS, "the import finished before the kill");
    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(text.contains(&equal) && exit == 0, "{text}");

    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(text.contains("copied: 0 configs") && text.contains(&equal) && exit == 0, "{text}");
}

#[test]
fn metadata_beta_and_history_are_imported() {
    let (old, new) = (Server::start(), Server::start());
    for (content, description) in [("a: 1", "first"), ("a: 2", "second"), ("a: 3", "the limits")] {
        let pairs = [
            ("dataId", "limits"),
            ("groupName", "G"),
            ("content", content),
            ("type", "yaml"),
            ("desc", description),
            ("configTags", "shop,limits"),
            ("appName", "shop"),
        ];
        post(&old, "/v3/admin/cs/config", &pairs);
    }
    let pairs = [("dataId", "limits"), ("groupName", "G"), ("content", "a: 4")];
    post_with(&old, "/v3/admin/cs/config", &pairs, &[("betaIps", "10.0.0.1,10.0.0.2")]);
    let (text, exit) = import(&old.address(), &new, &[]);
    assert_eq!(exit, 0, "{text}");

    let (from, to) = (get_config_detail(&old, "limits"), get_config_detail(&new, "limits"));
    for member in ["content", "md5", "type", "desc", "configTags", "appName"] {
        assert!(from[member].is_string(), "{from}");
        assert_eq!(from[member], to[member], "{member}");
    }
    let pairs = [("dataId", "limits"), ("groupName", "G")];
    let beta = get_data(&new, "/v3/admin/cs/config/beta", &pairs);
    assert_eq!(beta["content"], "a: 4");
    assert!(beta["grayRule"].to_string().contains("10.0.0.1,10.0.0.2"), "{beta}");
    let history = get_data(&new, "/v3/admin/cs/history/list", &pairs);
    assert_eq!(history["totalCount"], 4, "two former versions, the last one, the beta: {history}");
}

#[test]
fn existing_configs_are_kept_unless_overwrite_is_set() {
    let (old, new) = (Server::start(), Server::start());
    publish(&old, "one", "old");
    publish(&old, "two", "old");
    publish(&new, "one", "new");
    publish(&new, "own", "new");
    let contents = |data_id: &str| get_content(&new, data_id).unwrap_or_default();

    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(text.contains("public G one") && text.contains("nothing was written"), "{text}");
    assert_eq!((exit, get_content(&new, "two")), (1, None));

    let (text, exit) = import(&old.address(), &new, &["--conflict", "skip"]);
    assert_eq!((exit, contents("one"), contents("two")), (1, "new".into(), "old".into()), "{text}");

    let (text, exit) = import(&old.address(), &new, &["--conflict", "overwrite"]);
    assert_eq!((exit, contents("one"), contents("own")), (0, "old".into(), "new".into()), "{text}");
    assert!(text.contains("1 only on the new server"), "{text}");
}

#[test]
fn persistent_services_are_imported_with_their_health_checks() {
    let (old, new) = (Server::start(), Server::start());
    let service = [("serviceName", "db"), ("groupName", "G")];
    let mut pairs = service.to_vec();
    pairs.extend([("protectThreshold", "0.5"), ("metadata", r#"{"team":"data"}"#)]);
    post(&old, "/v3/admin/ns/service", &pairs);
    for port in ["1", "2"] {
        let mut pairs = service.to_vec();
        pairs.extend([("ip", "127.0.0.1"), ("port", port), ("ephemeral", "false")]);
        pairs.extend([("weight", "3"), ("metadata", r#"{"zone":"a"}"#)]);
        pairs.push(("enabled", if port == "1" { "true" } else { "false" }));
        post(&old, "/v3/admin/ns/instance", &pairs);
    }
    let mut pairs = service.to_vec();
    pairs.extend([("clusterName", "DEFAULT"), ("checkPort", "81")]);
    pairs.extend([("useInstancePort4Check", "false"), ("healthChecker", r#"{"type":"NONE"}"#)]);
    request(&old, "PUT", "/v3/admin/ns/cluster").query(&pairs).send_ok();

    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(text.contains("settings: 1 new, 0 equal, 0 differ; 2 instances"), "{text}");
    assert!(exit == 0 && text.contains("settings: 1 equal, 0 differ, 0 missing"), "{text}");
    let settings = get_data(&new, "/v3/admin/ns/service", &service);
    assert_eq!(settings["metadata"], json!({"team": "data"}), "{settings}");
    assert_eq!(settings["clusterMap"]["DEFAULT"]["healthChecker"]["type"], "NONE", "{settings}");
    let hosts = get_data(&new, "/v3/admin/ns/instance/list", &service);
    let off = hosts.as_array().expect("instances").iter().filter(|one| one["enabled"] == false);
    assert_eq!((off.count(), hosts.as_array().map(Vec::len)), (1, Some(2)), "{hosts}");
}

#[test]
fn exported_file_is_imported() {
    let (old, new) = (Server::start(), Server::start());
    publish(&old, "one", "1");
    publish(&old, "two", "2");
    let export = request(&old, "GET", "/v3/admin/cs/config/export?namespaceId=public").send_ok();
    let directory = Directory::new("export");
    let file = directory.path().join("configs.zip");
    std::fs::write(&file, export.body).expect("write it");
    let file = file.to_str().expect("a path");
    let (text, exit) = import(file, &new, &[]);
    assert_eq!((exit, get_content(&new, "two")), (0, Some("2".to_owned())), "{text}");

    delete(&new, "/v3/admin/cs/config", &[("dataId", "two"), ("groupName", "G")]);
    let (text, exit) = import(file, &new, &[]);
    assert!(exit == 0 && text.contains("copied: 1 configs"), "{text}");
}

#[test]
fn errors_name_the_bad_address_or_file() {
    let new = Server::start();
    let port = nacre_testkit::server::free_port();
    let (text, exit) = import(&format!("127.0.0.1:{port}"), &new, &[]);
    assert!(exit == 2 && text.contains(&port.to_string()), "{text}");
    let grpc = new.grpc_address().to_string();
    let (text, exit) = import(&grpc, &new, &[]);
    assert!(exit == 2 && text.contains(&grpc), "{text}");
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/../Cargo.toml");
    let (text, exit) = import(manifest, &new, &[]);
    assert!(exit == 2 && text.contains("Cargo.toml"), "{text}");
    let old = Server::start();
    let (text, exit) = import(&old.address(), &new, &["--namespace", "devv"]);
    assert!(
        exit == 2 && text.contains("namespace devv does not exist; available: public"),
        "{text}"
    );
    assert!(get(&new, "/v3/admin/core/state", &[]).is_some(), "the server still responds");
}

#[test]
fn interrupted_history_import_resumes_and_bridge_does_not_copy_it_back() {
    let (old, new) = (Server::start(), Server::start());
    for version in ["1", "2", "3"] {
        publish(&old, "a", version);
    }
    // Recreate the state left by an import that is killed after writing one history version.
    let replayed = [
        ("dataId", "a"),
        ("groupName", "G"),
        ("content", "1"),
        ("srcUser", "nacre-import-history"),
    ];
    post(&new, "/v3/admin/cs/config", &replayed);
    let overwrite_old = ["--once", "--mode", "to-old", "--conflict", "overwrite"];
    let (text, exit) = run_command(&mut process::bridge_cmd(&old.address(), &new, &overwrite_old));
    assert!(exit == 1 && text.contains("was interrupted"), "{text}");

    let (text, exit) = import(&old.address(), &new, &[]);
    assert_eq!(
        (exit, get_content(&old, "a"), get_content(&new, "a")),
        (0, Some("3".into()), Some("3".into())),
        "{text}"
    );
    let history = get_data(&new, "/v3/admin/cs/history/list", &replayed[..2]);
    assert_eq!(history["totalCount"], 3, "each version once: {history}");
}

#[test]
fn interrupted_import_never_leaves_an_old_version_current() {
    let (old, new) = (Server::start(), Server::start());
    let names: Vec<_> = (0..60).map(|number| format!("c{number}")).collect();
    for version in ["1", "2", "3", "4", "last"] {
        names.iter().for_each(|name| publish(&old, name, version));
    }
    let is_former = |name: &String| get_content(&new, name).is_some_and(|it| it != "last");
    for signal in ["-TERM", "-KILL"] {
        let before = config_count(&new, "public");
        let mut child = import_command(&old.address(), &new)
            .args(["--jobs", "4"])
            .stdout(Stdio::null())
            .spawn()
            .expect("import");
        until("the import writes a config", || {
            config_count(&new, "public") > before || before == 60
        });
        run_command(
            std::process::Command::new("sh").args(["-c", &format!("kill {signal} {}", child.id())]),
        );
        child.wait().expect("an exit status");
        assert!(signal == "-KILL" || !names.iter().any(is_former));
    }
    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(exit == 0 && !names.iter().any(is_former), "{text}");
}

#[test]
fn permission_of_role_without_members_is_reported_but_not_imported() {
    let (old, new) = (Server::start(), Server::start());
    // The new server already has an unrelated role named `shop`.
    for (server, user, role) in [(&old, "a", "former"), (&old, "b", "shop"), (&new, "c", "shop")] {
        post(server, "/v3/auth/user", &[("username", user), ("password", "Only-for-this-test-1")]);
        post(server, "/v3/auth/role", &[("username", user), ("role", role)]);
    }
    for (user, role) in [("a", "former"), ("b", "shop")] {
        post(
            &old,
            "/v3/auth/permission",
            &[("role", role), ("resource", "*:*:*"), ("action", "r")],
        );
        delete(&old, "/v3/auth/role", &[("username", user), ("role", role)]);
    }
    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(exit == 0 && text.contains("of former for *:*:*: it grants nothing"), "{text}");
    let page = get_data(&new, "/v3/auth/permission/list", &[("pageNo", "1"), ("pageSize", "9")]);
    assert_eq!(page["totalCount"], 0, "{page}");
}

#[test]
fn second_import_detects_deletions_on_the_old_server() {
    let (old, new) = (Server::start(), Server::start());
    let config = [("dataId", "a"), ("groupName", "G"), ("content", "withdrawn")];
    let instance =
        [("serviceName", "db"), ("ip", "127.0.0.1"), ("port", "1"), ("ephemeral", "false")];
    let permission = [("role", "reader"), ("resource", "dev:*:*"), ("action", "r")];
    publish(&old, "a", "good");
    publish(&old, "gone", "1");
    publish(&new, "own", "1");
    post_with(&old, "/v3/admin/cs/config", &config, &[("betaIps", "127.0.0.1")]);
    post(&old, "/v1/ns/instance", &instance);
    post(&old, "/v3/auth/user", &[("username", "shop"), ("password", "Only-for-this-test-1")]);
    post(&old, "/v3/auth/role", &[("username", "shop"), ("role", "reader")]);
    post(&old, "/v3/auth/permission", &permission);
    let (text, exit) = import(&old.address(), &new, &[]);
    assert_eq!((exit, get_content(&new, "a")), (0, Some("withdrawn".into())), "{text}");

    delete(&old, "/v3/admin/cs/config/beta", &config[..2]);
    delete(&old, "/v1/ns/instance", &instance);
    delete(&old, "/v3/auth/permission", &permission);
    remove_config(&old, "gone");
    let limited = ["--conflict", "overwrite", "--max-deletions", "3"];
    for more in [&[][..], &["--conflict", "skip"], &limited] {
        let (text, exit) = import(&old.address(), &new, more);
        assert!(exit == 1 && text.contains("permission r of reader for dev:*:*"), "{text}");
        assert!(get_content(&new, "gone").is_some());
    }
    let (text, exit) = import(&old.address(), &new, &["--conflict", "overwrite"]);
    assert_eq!(
        (exit, get_content(&new, "a"), get_content(&new, "gone")),
        (0, Some("good".into()), None),
        "{text}"
    );
    assert!(get_content(&new, "own").is_some(), "a config that was not imported is kept");
    let page = [("pageNo", "1"), ("pageSize", "9")];
    assert_eq!(get_data(&new, "/v3/auth/permission/list", &page)["totalCount"], 0);
    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(exit == 0 && !text.contains("removed on the old server"), "{text}");
}

#[test]
fn a_second_import_does_not_undo_deletions_on_the_new_server() {
    let (old, new) = (Server::start(), Server::start());
    let instance =
        [("serviceName", "db"), ("ip", "127.0.0.1"), ("port", "1"), ("ephemeral", "false")];
    let permission = [("role", "reader"), ("resource", "dev:*:*"), ("action", "r")];
    publish(&old, "gone", "1");
    post(&old, "/v1/ns/instance", &instance);
    post(&old, "/v3/auth/user", &[("username", "shop"), ("password", "Only-for-this-test-1")]);
    post(&old, "/v3/auth/role", &[("username", "shop"), ("role", "reader")]);
    post(&old, "/v3/auth/permission", &permission);
    assert_eq!(import(&old.address(), &new, &[]).1, 0);
    remove_config(&new, "gone");
    delete(&new, "/v1/ns/instance", &instance);
    delete(&new, "/v3/auth/permission", &permission);
    publish(&old, "later", "1");
    let present = || {
        let page = [("pageNo", "1"), ("pageSize", "9")];
        [
            get_content(&new, "gone").is_some(),
            get(&new, "/v1/ns/instance", &instance).is_some(),
            get_data(&new, "/v3/auth/permission/list", &page)["totalCount"] == 1,
        ]
    };
    for more in [&[][..], &["--conflict", "skip"], &[]] {
        let (text, exit) = import(&old.address(), &new, more);
        assert!(exit == 1 && text.contains("deleted on the new server"), "{text}");
        assert_eq!(present(), [false; 3]);
    }
    assert!(get_content(&new, "later").is_some());
    let (text, exit) = import(&old.address(), &new, &["--conflict", "overwrite"]);
    assert_eq!((exit, present()), (0, [true; 3]), "{text}");
}

#[test]
fn import_from_the_target_server_itself_is_rejected() {
    let new = Server::start();
    let (text, exit) = import(&Proxy::new(&new).address(), &new, &[]);
    assert!(exit == 2 && text.contains("is the new server itself"), "{text}");
    assert!(!text.contains("HTTP 4"), "the error is not an HTTP error: {text}");
}

#[test]
fn beta_only_configs_and_implicit_namespaces_are_imported() {
    let (old, new) = (Server::start(), Server::start());
    let beta = [("dataId", "early"), ("groupName", "G"), ("content", "beta")];
    post_with(&old, "/v3/admin/cs/config", &beta, &[("betaIps", "127.0.0.1")]);
    let service = [("serviceName", "db"), ("namespaceId", "dev")];
    let instance = [("ip", "127.0.0.1"), ("port", "1"), ("ephemeral", "false")];
    post(&old, "/v1/ns/instance", &[&service[..], &instance].concat());
    let address = Proxy::imitating_nacos_2_x(&old).address();
    let (text, exit) = import(&address, &new, &["--beta", "public/G/missing", "--dry-run"]);
    assert!(
        exit == 1
            && text.contains("beta release does not exist")
            && text.contains("only a beta release"),
        "{text}"
    );
    let (text, exit) = import(&address, &new, &["--beta", "public/G/early"]);
    assert_eq!((exit, get_content(&new, "early")), (0, Some("beta".into())), "{text}");
    assert_eq!(get_data(&new, "/v3/admin/ns/instance/list", &service)[0]["port"], 1);
}

#[test]
fn the_plan_warns_if_tokens_of_the_old_server_are_invalid_on_the_new_one() {
    let key = "\
         nacos.core.auth.plugin.nacos.token.secret.key=b25seS1mb3ItdGhpcy10ZXN0LW9ubHktZm9yLXRoaXMtdGVzdA==";
    let with_key = ["-D", "nacos.core.auth.enabled=true", "-D", key];
    let old = Server::start_with(&with_key);
    let from = create_administrator(&old);
    for (arguments, warns) in [(&with_key[..2], true), (&with_key[..], false)] {
        let new = Server::start_with(arguments);
        let to = create_administrator(&new);
        let logins = [
            "--user",
            "nacos",
            "--password-file",
            &from,
            "--to-user",
            "nacos",
            "--to-password-file",
            &to,
            "--dry-run",
        ];
        let (text, exit) = import(&old.address(), &new, &logins);
        assert_eq!((exit, text.contains("rejects the old server's tokens")), (0, warns), "{text}");
    }
}

#[test]
fn import_plan_lists_approval_policies_sharing_rules_and_api_tokens() {
    let old = Server::start_with(&["-D", "nacos.core.auth.enabled=true"]);
    let (file, new) = (create_administrator(&old), Server::start());
    let password = std::fs::read_to_string(&file).expect("the password");
    let login = request(&old, "POST", "/v3/auth/user/login");
    let login = login.form(&[("username", "nacos"), ("password", &password)]).try_send();
    let token = login.expect("a response").json()["accessToken"].take();
    let admin = |method, path| {
        request(&old, method, path).header("accessToken", token.as_str().expect("a token"))
    };
    admin("POST", "/v3/admin/core/namespace?namespaceId=dev&namespaceName=dev").send_ok();
    admin("POST", "/v3/auth/role?role=ci&username=nacos").send_ok();
    admin("POST", "/v3/auth/token?name=t&role=ci&ttlSeconds=3600").send_ok();
    let rule =
        |k: &str, it: Value| json!({"kind": "service", "groupName": "G", "pattern": "*", k: [it]});
    for (path, body) in [
        ("/v3/admin/cs/policy?namespaceId=dev", json!({"name": "p"})),
        (
            "/v3/admin/core/sharing/export?namespaceId=dev&name=e",
            rule("consumers", json!("public")),
        ),
        ("/v3/admin/core/sharing/link?name=l", rule("sources", json!({"namespaceId": "dev"}))),
    ] {
        admin("PUT", path)
            .header("content-type", "application/json")
            .body(body.to_string())
            .send_ok();
    }
    let (text, exit) =
        import(&old.address(), &new, &["--user", "nacos", "--password-file", &file, "--dry-run"]);
    assert_eq!(exit, 0, "{text}");
    for line in ["approval policies dev/p:", "exports dev/e:", "links public/l:", "API tokens t:"] {
        assert!(text.contains(line), "{text}");
    }
}
