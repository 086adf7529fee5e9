//! Tests of the CLI commands that operate on a single config.

use crate::cli::support::{assert_contains, call_api, start};
use nacre_testkit::http;
use nacre_testkit::wait::until;
use serde_json::{Value, json};

#[test]
fn a_publish_keeps_the_metadata_and_can_be_rolled_back() {
    let (server, cli) = start();
    let fields = "type=yaml&appName=shop&configTags=a,b&desc=text&use=u&effect=e&schema=s";
    let name = "dataId=app&groupName=DEFAULT_GROUP";
    call_api(&server, "POST", &format!("/v3/console/cs/config?{name}&content=v:+1&{fields}"));
    let metadata = || {
        let config = cli.json("config get app");
        json!(
            ["type", "app", "tags", "description", "use", "effect", "schema"].map(|it| &config[it])
        )
    };
    let expected = json!(["yaml", "shop", "a,b", "text", "u", "e", "s"]);
    assert_eq!(cli.put_config("app", "v: 2"), "update DEFAULT_GROUP/app\n");
    assert_eq!(cli.put_config("app", "v: 2"), "unchanged DEFAULT_GROUP/app\n");
    assert_eq!(metadata(), expected);
    cli.ok("config pull d");
    cli.write("d/DEFAULT_GROUP/app", "v: 3");
    cli.ok("config apply d");
    assert_eq!(metadata(), expected);

    let history = cli.json("config history app");
    assert_eq!(history.as_array().unwrap().len(), 3);
    assert_eq!(history[2]["operation"], "create");
    let first = history[2]["id"].as_str().unwrap();
    assert_eq!(cli.ok(&format!("config history app --id {first}")), "v: 1");
    cli.ok("config rollback app --dry-run");
    assert_eq!(cli.get_config("app"), "v: 3");
    cli.ok("config rollback app");
    assert_eq!(cli.get_config("app"), "v: 2");
    cli.ok(&format!("config rollback app --to {first}"));
    cli.fails(1, "config rollback app --to 999", "no history entry 999");
    cli.ok("config delete app");
    cli.fails(1, "config get app", "does not exist");
    cli.fails(1, "config delete app", "does not exist");
    cli.ok("config rollback app");
    assert_eq!((cli.get_config("app"), metadata()), ("v: 1".to_owned(), expected));
    cli.put_config("app --tags= --description new", "v: 1");
    assert_eq!(metadata(), json!(["yaml", "shop", "", "new", "u", "e", "s"]));
}

#[test]
fn change_comments_appear_in_config_history() {
    let (_server, cli) = start();
    let put = cli.spawn("config put app - --comment created", "1").assert_exits(0);
    assert_eq!(put.stderr, "");
    cli.ok("config pull d");
    cli.write("d/DEFAULT_GROUP/app", "2");
    cli.ok("config apply d -m two\nlines");
    cli.fails(0, "config apply d -m unused", "the comment is not stored");
    cli.fails(0, "config put app d/DEFAULT_GROUP/app -m unused", "the comment is not stored");
    cli.fails(2, &format!("config rollback app -m {}", "x".repeat(513)), "1 to 512 characters");
    cli.ok("config rollback app --comment reverted");
    cli.put_config("app", "3");
    let history = cli.json("config history app");
    let comments: Value =
        history.as_array().unwrap().iter().map(|it| it["comment"].clone()).collect();
    assert_eq!(comments, json!(["", "reverted", "two\nlines", "created"]));
    let table = cli.ok("config history app");
    assert_contains(&table, "reverted");
    assert_eq!(table.lines().count(), 5, "{table}");
}

#[test]
fn config_changes_warn_about_active_gray_releases() {
    let (server, cli) = start();
    cli.put_config("g", "1");
    let gray = "dataId=g&groupName=DEFAULT_GROUP&content=x&tag=canary";
    call_api(&server, "POST", &format!("/v3/console/cs/config?{gray}"));
    cli.ok("config pull d");
    cli.write("d/DEFAULT_GROUP/g", "2");
    for line in ["config apply d", "config rollback g"] {
        cli.fails(0, line, "has gray releases, which are still served: tag_canary");
    }
    cli.fails(0, "config delete g --dry-run", "ends its gray releases: tag_canary");
    call_api(&server, "DELETE", "/v3/admin/cs/config?dataId=g&groupName=DEFAULT_GROUP");
    cli.write("e/DEFAULT_GROUP/g", "3");
    for line in ["config apply e --dry-run", "config put g e/DEFAULT_GROUP/g"] {
        cli.fails(0, line, "has gray releases, which are still served: tag_canary");
    }
}

#[test]
fn bad_input_and_failed_conditions_write_nothing() {
    let (_server, cli) = start();
    cli.put_config("a.json", "{}");
    let before = cli.json("config list");
    for (content, message) in [
        (&b"{\n\"caf\xe9\": 1}"[..], "line 2 is not UTF-8"),
        (b"\xff\xfe{\0}", "UTF-16"),
        (b"{\0}\0", "NUL byte"),
        (b" \n", "empty"),
        (b"{\n,}", "invalid json"),
        (&vec![b'1'; 33 << 20], "larger than 32 MiB"),
    ] {
        cli.write("file", content);
        cli.fails(2, "config put a.json file", message);
    }
    cli.write("file", "[]");
    cli.fails(2, "config put a.json absent", "absent: No such file");
    cli.fails(2, "config put a/b file", "validation failed:\n  DEFAULT_GROUP/a/b: the data ID");
    cli.fails(2, "config put a.json file -n typo", "namespace typo does not exist");
    cli.fails(2, "config put a.json file --namespace=", "namespace ID is blank");
    cli.fails(2, "config put a.json file --data .", "--data");
    cli.fails(5, "config put a.json file --if-absent", "already exists");
    let other = "0".repeat(32);
    cli.fails(5, &format!("config put a.json file --if-md5 {other}"), "has MD5");
    cli.fails(5, &format!("config delete a.json --if-md5 {other}"), "has MD5");
    cli.ok("config put a.json file --dry-run");
    cli.ok("config delete a.json --dry-run");
    assert_eq!(cli.json("config list"), before);

    cli.put_config(&format!("a.json --if-md5 {}", before[0]["md5"].as_str().unwrap()), "[]");
    cli.put_config("a.json --no-validate", "{");
    assert_eq!(cli.get_config("a.json"), "{");
}

#[test]
fn pull_skips_encrypted_configs_and_put_rejects_client_encrypted_ones() {
    let (server, cli) = start();
    cli.put_config("cipher-aes-db --wait", "first");
    cli.put_config("cipher-aes-db --wait", "second");
    cli.ok("config rollback cipher-aes-db");
    assert_eq!(cli.get_config("cipher-aes-db"), "first");
    cli.fails(0, "config pull d", "ignoring encrypted configs");
    assert!(!cli.path("d/DEFAULT_GROUP").exists());
    let config = "dataId=cipher-kms-db&groupName=G&content=x&encryptedDataKey=key";
    call_api(&server, "POST", &format!("/v3/console/cs/config?{config}"));
    cli.write("file", "plain");
    cli.fails(2, "config put cipher-kms-db file -g G", "encrypted by a client plugin");
    let config = "dataId=cipher-aes-other&groupName=G&content=x&encryptedDataKey=key";
    call_api(&server, "POST", &format!("/v3/console/cs/config?{config}"));
    cli.fails(2, "config put cipher-aes-other file -g G", "encrypted by a client plugin");
}

#[test]
fn watch_prints_each_version_and_survives_a_restart() {
    let (mut server, cli) = start();
    let watch = cli.spawn("config watch w --json --count 4", "");
    watch.wait_for_stdout("null");
    cli.put_config("w", "first");
    watch.wait_for_stdout("first");
    server.kill();
    until("the watch retries", || watch.output().stderr.contains("retrying"));
    server.start_again();
    cli.put_config("w", "second");
    watch.wait_for_stdout("second");
    cli.ok("config delete w");
    let content = |line| serde_json::from_str::<Value>(line).unwrap()["content"].take();
    let output = watch.assert_exits(0).stdout;
    assert_eq!(
        output.lines().map(content).collect::<Value>(),
        json!([null, "first", "second", null])
    );
}

#[test]
fn wait_flag_waits_for_long_polling_clients_to_poll_again() {
    let (server, cli) = start();
    let is_polling = || {
        let path = "/v3/console/cs/config/delivery?dataId=p&groupName=DEFAULT_GROUP";
        call_api(&server, "GET", path)["longPolls"] == 1
    };
    cli.put_config("p", "first");
    let watch = cli.spawn("config watch p", "");
    until("the watch polls", is_polling);
    let output = cli.spawn("config put p - --wait", "second").assert_exits(0);
    assert_contains(&output.stderr, "listeners that are up to date: 1\n");
    assert_contains(&watch.output().stdout, "second");
    drop(watch);
    until("the poll has ended", || !is_polling());

    let md5 = cli.json("config get p")["md5"].as_str().unwrap().to_owned();
    let poll =
        format!("/nacos/v1/cs/configs/listener?Listening-Configs=p%02DEFAULT_GROUP%02{md5}%01");
    let port = server.http_port();
    let poll = http::request(port, "POST", &poll).header("long-pulling-timeout", "90000");
    let once = std::thread::spawn(move || poll.try_send().ok());
    until("the client polls", is_polling);
    let output = cli.spawn("config put p - --wait --wait-timeout 1", "third").assert_exits(6);
    assert_contains(&output.stderr, "listener 127.0.0.1");
    once.join().unwrap().expect("a response");
    // A repeated command still waits for the client, until it polls with the new content.
    let output = cli.spawn("config put p - --wait --wait-timeout 1", "third").assert_exits(6);
    assert_contains(&output.stderr, "listener 127.0.0.1 (long polling)");
    let md5 = cli.json("config get p")["md5"].as_str().unwrap().to_owned();
    http::send_ok(
        &server,
        "POST",
        &format!("/nacos/v1/cs/configs/listener?Listening-Configs=p%02DEFAULT_GROUP%02{md5}%01"),
    );
    cli.spawn("config put p - --wait", "third").assert_exits(0);
}

#[test]
fn history_says_when_its_limit_omits_entries() {
    let (_server, cli) = start();
    cli.put_config("app", "v: 1");
    cli.put_config("app", "v: 2");

    cli.fails(0, "config history app --limit 1", "raise --limit");
    assert_eq!(cli.json("config history app --limit 1").as_array().map(Vec::len), Some(1));
}

#[test]
fn apply_reads_all_pages_of_the_linked_configs() {
    let (server, cli) = start();
    crate::wire::sharing::export_and_link(&server, "", ["base", "dev"], "*");
    for number in 0..510 {
        cli.write(&format!("d/g/c{number:03}.txt"), "x");
    }
    cli.ok("config apply d -n base");

    cli.write("own/g/c509.txt", "y");
    cli.fails(0, "config apply own -n dev", "c509.txt overrides the config of");
}
