//! Operator commands on a running node, on a stopped node, and on invalid data directories.

use crate::wire::config_http::{LONG_POLL, send_poll};
use crate::wire::support::*;
use nacre_client::{AckMode, instance};
use nacre_testkit::http::{send_ok, send_with};
use nacre_testkit::server::Server;
use nacre_testkit::tool::*;
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::path::Path;

fn get_status(data: &Path) -> Value {
    let output = run_tool(data, &["status", "--json"]);
    assert_eq!(output.exit, 0, "{}", output.text);
    output.json()
}

#[test]
fn status_and_inspect_report_the_state_of_a_running_node() {
    let server = Server::start();
    let data = data_dir(&server);
    let publisher = client(&server);
    let orders = service("operator-orders");
    publisher.register(&orders, &instance("10.0.0.1", 80, &[])).expect("registered");
    let subscriber = client(&server);
    subscriber.subscribe(&orders, "").expect("subscribed");
    publish_config(&config_client(&server), "app.yaml", "a: 1");
    let listener = config_client(&server);
    let contexts = json!([{"dataId": "app.yaml", "group": "G", "tenant": "", "md5": ""}]);
    call(
        &listener,
        "ConfigBatchListenRequest",
        &json!({"listen": true, "configListenContexts": contexts}),
    );
    until("the service is counted", || get_status(&data)["services"] == 1);
    let report = get_status(&data);
    assert_eq!(report["state"], "up");
    assert_eq!((&report["instances"], &report["subscriptions"]), (&json!(1), &json!(1)));
    assert_eq!((&report["configs"], &report["listeners"]), (&json!(1), &json!(1)));
    assert_eq!((&report["store"]["role"], &report["store"]["lag"]), (&json!("leader"), &json!(0)));
    assert_eq!(report["pid"], server.pid());
    let text = run_tool(&data, &["status"]).expect_ok();
    for part in ["nacre ", "up", "1 subscription,", "leader of term", "all limits are below"] {
        assert!(text.contains(part), "{part}: {text}");
    }

    let services = inspect_rows(&data, "services", &[]);
    assert_eq!(services.len(), 1);
    let row = &services[0];
    assert_eq!((&row["service"], &row["healthy"]), (&json!("operator-orders"), &json!(1)));
    assert_eq!((&row["publishers"], &row["subscribers"]), (&json!(1), &json!(1)));
    assert!(inspect_rows(&data, "services", &["--namespace", "dev"]).is_empty());
    assert!(inspect_rows(&data, "services", &["--name", "no such"]).is_empty());
    let text = run_tool(&data, &["inspect", "services"]).expect_ok();
    assert!(text.starts_with("NAMESPACE  GROUP"), "{text}");

    let id = subscriber.connection_id().expect("an id").to_owned();
    let clients = inspect_rows(&data, "clients", &["--name", &id]);
    assert_eq!((clients.len(), &clients[0]["subscribes"]), (1, &json!(1)), "{clients:?}");
    assert_eq!(clients[0]["module"], "naming");
    let configs = inspect_rows(&data, "configs", &[]);
    assert_eq!((&configs[0]["data_id"], &configs[0]["bytes"]), (&json!("app.yaml"), &json!(4)));
    assert_eq!(configs[0]["listeners"], 1);
    let store = run_tool(&data, &["inspect", "--json"]).json();
    assert_eq!(store["members"][0]["votes"], true, "{store}");
    run_tool(&data, &["verify"]).assert_exit(2, "in use by process");
}

#[test]
fn status_counts_persistent_instances() {
    let server = Server::start();
    let data = data_dir(&server);
    for (port, ephemeral) in [(80, "false"), (81, "false"), (82, "true")] {
        let service = if ephemeral == "true" { "beating" } else { "kept" };
        let query = format!("serviceName={service}&ip=127.1.0.1&port={port}&ephemeral={ephemeral}");
        send_ok(&server, "POST", &format!("/nacos/v1/ns/instance?{query}"));
    }
    let report = get_status(&data);
    assert_eq!((&report["instances"], &report["persistent"]), (&json!(3), &json!(2)), "{report}");
    let cores = report["cores"].as_array().expect("cores").iter();
    let sum: u64 = cores.map(|core| core["instances"].as_u64().expect("a number")).sum();
    assert_eq!(sum, 3, "{report}");
    let text = run_tool(&data, &["status"]).expect_ok();
    assert!(text.contains("3 instances (2 persistent, 1 with heartbeats)"), "{text}");
    let kept = inspect_rows(&data, "services", &["--name", "kept"]);
    assert_eq!((&kept[0]["kind"], &kept[0]["instances"]), (&json!("persistent"), &json!(2)));
}

#[test]
fn inspect_pages_long_lists_with_a_cursor() {
    let server = Server::start_with(&["--cores", "0"]);
    let data = data_dir(&server);
    let publisher = client(&server);
    for number in 0..25 {
        let service = service(&format!("paged-{number}"));
        publisher.register(&service, &instance("10.0.0.1", 80, &[])).expect("registered");
    }
    let mut names = Vec::new();
    let mut from = "0.0".to_owned();
    loop {
        let page = ["inspect", "services", "--limit", "10", "--from", &from, "--json"];
        let page = run_tool(&data, &page).json();
        let services = page["services"].as_array().expect("rows").clone();
        assert!(services.len() <= 10);
        names.extend(services.iter().map(|row| row["service"].as_str().unwrap().to_owned()));
        match page["next"].as_str() {
            Some(next) => from = next.to_owned(),
            None => break,
        }
    }
    names.sort();
    names.dedup();
    assert_eq!(names.len(), 25);
    run_tool(&data, &["inspect", "services", "--from", "x"]).assert_exit(2, "invalid cursor");
}

fn raw_socket_request(data: &Path, request: &[u8]) -> String {
    let mut stream = UnixStream::connect(data.join("nacre.sock")).expect("connect to the socket");
    stream.set_read_timeout(Some(WAIT)).expect("a timeout");
    let _ = stream.write_all(request);
    let mut line = String::new();
    let _ = BufReader::new(stream).read_line(&mut line);
    line
}

#[test]
fn admin_socket_is_private_and_tolerates_bad_clients() {
    let mut server = Server::start_with(&["--cores", "0"]);
    let data = data_dir(&server);
    let path = data.join("nacre.sock");
    let mode = fs::metadata(&path).expect("a socket").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    for malformed in [&b"\n"[..], b"{}\n", b"\"dance\"\n", b"\xff\xfe\n", b"{\"services\":{}}\n"] {
        let response = raw_socket_request(&data, malformed);
        assert!(response.contains("refused"), "{response}");
    }
    let response = raw_socket_request(&data, &vec![b'x'; 80 * 1_024]);
    assert!(response.is_empty() || response.contains("exceeds 65536 bytes"), "{response}");
    // Eight idle connections fill the admin socket for a while, so the ninth is rejected.
    let connect = || UnixStream::connect(&path).expect("connect to the socket");
    let silent: Vec<_> = (0..8).map(|_| connect()).collect();
    let response = raw_socket_request(&data, b"\"status\"\n");
    assert!(response.contains("concurrent admin requests"), "{response}");
    let series = "nacre_limit_reached_total{limit=\"operators_at_a_time\"}";
    until_metric(&server, series, 1.0);
    drop(silent);
    until("a free slot", || raw_socket_request(&data, b"\"status\"\n").contains("\"done\""));
    client(&server).health_check().expect("the core still serves clients");
    server.kill();
    run_tool(&data, &["status"]).assert_exit(2, "no node is running");
    server.start_again();
    assert_eq!(get_status(&data)["state"], "up", "a dead node's socket is replaced");
    assert!(server.terminate().success());
    assert!(!path.exists(), "a graceful stop removes the socket");
}

fn login_status(server: &Server, user: &str, password: &str) -> u16 {
    let form = format!("username={user}&password={password}");
    post_form(server, "/nacos/v3/auth/user/login", &form, "")
}

fn post_form(server: &Server, target: &str, form: &str, more: &str) -> u16 {
    let lines = format!("content-type: application/x-www-form-urlencoded\r\n{more}");
    send_with(server, "POST", target, &lines, form.as_bytes()).status
}

#[test]
fn users_are_managed_on_a_running_and_on_a_stopped_node() {
    let mut server = Server::start_with(&["-D", "nacos.core.auth.enabled=true", "--cores", "0"]);
    let data = data_dir(&server);
    let user = |arguments: &[&str], input: &str| {
        run_tool_with(&data, &[&["user"], arguments].concat(), input)
    };
    let text = user(&["list"], "").expect_ok();
    assert!(text.contains("nacre user admin"), "{text}");
    user(&["admin"], "").assert_exit(2, "failed to read the password");
    user(&["admin"], " \n").assert_exit(1, "blank");
    user(&["admin"], "first-secret\n").expect_ok();
    user(&["admin"], "second-secret\n").assert_exit(1, "an administrator already exists");
    until("the first login succeeds", || login_status(&server, "nacos", "first-secret") == 200);
    let output = user(&["add", "dev", "--generate"], "").expect_ok();
    let password = output.lines().find_map(|line| line.strip_prefix("password: "));
    let encoded = |byte: u8| format!("%{byte:02x}");
    let password: String = password.expect("a printed password").bytes().map(encoded).collect();
    assert_eq!(login_status(&server, "dev", &password), 200, "{output}");
    user(&["add", "dev"], "x\n").assert_exit(1, "user dev already exists");
    user(&["password", "dev"], "second\n").expect_ok();
    assert_eq!(login_status(&server, "dev", "second"), 200, "the new password applies immediately");
    assert_ne!(login_status(&server, "dev", &password), 200);
    user(&["password", "nobody"], "x\n").assert_exit(1, "user nobody does not exist");
    user(&["remove", "nacos"], "").assert_exit(1, "cannot delete admin");
    user(&["add", "gone"], "x\n").expect_ok();
    user(&["remove", "gone"], "").expect_ok();
    user(&["remove", "gone"], "").assert_exit(1, "user gone does not exist");
    let list = user(&["list", "--json"], "").json();
    assert_eq!(list["users"][1]["roles"][0], "ROLE_ADMIN", "{list}");
    assert!(server.terminate().success());
    let text = user(&["list"], "").expect_ok();
    assert!(text.contains("dev") && text.contains("nacos  ROLE_ADMIN"), "{text}");
    user(&["password", "nacos"], "third-secret\n").expect_ok();
    server.start_again();
    until("a login", || login_status(&server, "nacos", "third-secret") == 200);
}

#[test]
fn one_time_token_creates_the_first_administrator_remotely() {
    let mut server = Server::start_with(&["-D", "nacos.core.auth.enabled=true", "--cores", "0"]);
    let file = data_dir(&server).join("first-administrator.token");
    until("the token file exists", || file.exists());
    let token = fs::read_to_string(&file).expect("a token").trim().to_owned();
    assert_eq!(fs::metadata(&file).expect("a file").permissions().mode() & 0o777, 0o600);
    server.kill();
    assert!(!server.log_tail().contains(&token), "no secret in the log");
    server.start_again();
    assert_eq!(fs::read_to_string(&file).expect("a token").trim(), token, "it outlives a restart");
    // `X-Forwarded-For` makes the request count as remote, so it needs the token.
    let admin = |form: &str| {
        post_form(&server, "/nacos/v3/auth/user/admin", form, "X-Forwarded-For: 192.0.2.7\r\n")
    };
    let wrong = token.replace(|digit: char| digit.is_ascii_digit(), "x");
    assert_eq!(admin("password=one"), 403);
    assert_eq!(admin(&format!("password=one&token={wrong}")), 403);
    assert_eq!(admin(&format!("password=one-secret&token={token}")), 200);
    until("a login", || login_status(&server, "nacos", "one-secret") == 200);
    assert_eq!(admin(&format!("password=two&token={token}")), 200, "409 is in the body");
    assert_ne!(login_status(&server, "nacos", "two"), 200);
    until("the token file is deleted", || !file.exists());
}

#[test]
fn trace_shows_pushes_and_acknowledgements() {
    let server = Server::start();
    let data = data_dir(&server);
    let (publisher, good, silent) = (client(&server), client(&server), client(&server));
    let orders = service("traced");
    silent.set_ack_mode(AckMode::Manual);
    for subscriber in [&good, &silent] {
        subscriber.subscribe(&orders, "").expect("subscribed");
    }
    publisher.register(&orders, &instance("10.0.0.1", 80, &[])).expect("registered");
    for subscriber in [&good, &silent] {
        subscriber.wait_for_push(WAIT, |info| info.hosts.len() == 1).expect("a push");
    }
    let trace = ["trace", "service", "traced", "--json"];
    let subscriber_row = |id: &str, report: &Value| {
        let all = report["told"].as_array().expect("subscribers").clone();
        all.into_iter().find(|one| one["id"] == id).expect("the subscriber")
    };
    let (good_id, silent_id) = (good.connection_id().unwrap(), silent.connection_id().unwrap());
    let mut report = Value::Null;
    until("the acknowledgement is seen", || {
        report = run_tool(&data, &trace).json();
        subscriber_row(good_id, &report)["state"] == "settled"
    });
    assert_eq!((&report["subscribers"], &report["instances"]), (&json!(2), &json!(1)), "{report}");
    let one = subscriber_row(good_id, &report);
    assert_eq!(one["revision"], report["revision"], "the subscriber is up to date");
    let last = one["tellings"].as_array().expect("tellings").last().expect("one").clone();
    assert_eq!((&last["what"], &last["outcome"]), (&json!("pushed"), &json!("acknowledged")));
    let other = subscriber_row(silent_id, &report);
    // On a slow machine, the unacknowledged push may have timed out and be awaiting a retry.
    let is_open = other["state"] == "waiting" || other["state"] == "repeats";
    assert!(is_open, "{other}");
    let deliveries = other["tellings"].as_array().expect("tellings");
    assert!(deliveries.iter().all(|delivery| delivery["outcome"] != "acknowledged"), "{other}");
    let text = run_tool(&data, &["trace", "service", "traced"]).expect_ok();
    assert!(text.contains("has the latest"), "{text}");
    assert!(text.contains(", acknowledged after"), "{text}");
    drop(good);
    until("the trace lists the departed subscriber", || {
        !run_tool(&data, &trace).json()["gone"].as_array().expect("a list").is_empty()
    });
    run_tool(&data, &["trace", "service", "nobody"]).assert_exit(1, "not found; 0 subscribers");
}

#[test]
fn trace_shows_config_listeners_and_their_md5() {
    let server = Server::start();
    let data = data_dir(&server);
    publish_config(&config_client(&server), "traced.yaml", "1");
    let listener = config_client(&server);
    let contexts = json!([{"dataId": "traced.yaml", "group": "G", "tenant": "",
        "md5": "c4ca4238a0b923820dcc509a6f75849b"}]);
    let listen = json!({"listen": true, "configListenContexts": contexts});
    call(&listener, "ConfigBatchListenRequest", &listen);
    publish_config(&config_client(&server), "traced.yaml", "2");
    listener.next_push(WAIT).expect("a change notification");
    let trace = ["trace", "config", "traced.yaml", "--group", "G", "--json"];
    until("the listener's acknowledgement", || {
        let report = run_tool(&data, &trace).json();
        let deliveries = &report["told"][0]["tellings"];
        deliveries[0]["outcome"] == "acknowledged" && report["told"][0]["md5"] != report["md5"]
    });
    // A 1.x client that waits for the next change with a long poll.
    let probe = "traced.yaml%02G%02c81e728d9d4c2f636f067f89cc14862c%01";
    let _poll = send_poll(&server, probe, LONG_POLL);
    until("the long poll is held", || run_tool(&data, &trace).json()["long_polls"] == 1);
    assert_eq!(inspect_rows(&data, "configs", &["--name", "traced.yaml"])[0]["listeners"], 2);
    run_tool(&data, &["trace", "config", "nothing"]).assert_exit(1, "not found; 0 listeners");
}

#[test]
fn trace_and_inspect_include_linked_listeners() {
    let server = Server::start();
    let data = data_dir(&server);
    crate::wire::sharing::export_and_link(&server, "", ["public", "dev"], "*");
    publish_config(&config_client(&server), "traced.yaml", "1");
    let md5 = "c4ca4238a0b923820dcc509a6f75849b";
    let listener = config_client(&server);
    let contexts = json!([{"dataId": "traced.yaml", "group": "G", "tenant": "dev", "md5": md5}]);
    let listen = json!({"listen": true, "configListenContexts": contexts});
    call(&listener, "ConfigBatchListenRequest", &listen);
    let _poll = send_poll(&server, &format!("traced.yaml%02G%02{md5}%02dev%01"), LONG_POLL);

    let trace = ["trace", "config", "traced.yaml", "--group", "G", "--json"];
    until("the long poll is held", || run_tool(&data, &trace).json()["long_polls"] == 1);
    assert_eq!(run_tool(&data, &trace).json()["told"][0]["linked"]["namespace"], "dev");
    run_tool(&data, &trace[..5]).assert_exit(0, "linked from namespace dev, group G");
    assert_eq!(inspect_rows(&data, "configs", &["--name", "traced.yaml"])[0]["listeners"], 2);

    // A config of the consumer replaces the source.
    send_ok(
        &server,
        "POST",
        "/nacos/v1/cs/configs?tenant=dev&dataId=traced.yaml&group=G&content=1",
    );
    assert_eq!(run_tool(&data, &trace).json()["subscribers"], 0);
}

/// The expected exit code and message for each data directory: missing, empty, corrupt, stopped.
type ExpectedExits = [(i32, &'static str); 4];

const NEEDS_RUNNING_NODE: ExpectedExits =
    [(2, "not found"), (2, "start it"), (2, "start it"), (2, "start it")];

const fn offline_command_exits(
    damaged: (i32, &'static str),
    stopped: (i32, &'static str),
) -> ExpectedExits {
    [(2, "not found"), (2, "not been initialized"), damaged, stopped]
}

const CORRUPTION_REPORTED: (i32, &str) = (1, "WRONG");

const COMMANDS: [(&[&str], &str, ExpectedExits); 10] = [
    (&["status"], "", NEEDS_RUNNING_NODE),
    (&["inspect", "services"], "", NEEDS_RUNNING_NODE),
    (&["inspect", "clients"], "", NEEDS_RUNNING_NODE),
    (&["trace", "service", "s"], "", NEEDS_RUNNING_NODE),
    (&["trace", "config", "c"], "", NEEDS_RUNNING_NODE),
    (&["inspect", "configs"], "", offline_command_exits(CORRUPTION_REPORTED, (0, "kept"))),
    (&["user", "list"], "", offline_command_exits(CORRUPTION_REPORTED, (0, "no users"))),
    (&["user", "add", "u"], "p\n", offline_command_exits(CORRUPTION_REPORTED, (0, "u: added"))),
    (&["inspect"], "", [(2, "not found"), (2, "neither"), (1, "log.wal"), (0, "commands: ")]),
    (&["verify"], "", [(2, "not found"), (2, "neither"), CORRUPTION_REPORTED, (0, "fine")]),
];

#[test]
fn commands_handle_missing_empty_corrupt_and_stopped_data_directories() {
    let (missing, empty, damaged) =
        (scratch_dir("missing"), scratch_dir("empty"), scratch_dir("damaged"));
    let missing = missing.path().join("nowhere");
    let mut server = Server::start_with(&["--cores", "0"]);
    publish_config(&config_client(&server), "kept", "content");
    let stopped = data_dir(&server);
    assert!(server.terminate().success());
    let raft_dir = damaged.path().join("raft");
    fs::create_dir_all(&raft_dir).expect("a folder");
    fs::write(raft_dir.join("log.wal"), "noise").expect("a file");
    fs::copy(stopped.join("raft/state.redb"), raft_dir.join("state.redb")).expect("a copy");
    let directories = [missing.as_path(), empty.path(), damaged.path(), &stopped];
    for (arguments, input, expected) in COMMANDS {
        for (directory, (exit, part)) in directories.iter().zip(expected) {
            run_tool_with(directory, arguments, input).assert_exit(exit, part);
        }
    }
    let elsewhere = scratch_dir("backups");
    let expected = offline_command_exits(CORRUPTION_REPORTED, (0, "1 config"));
    for (number, (directory, (exit, part))) in directories.iter().zip(expected).enumerate() {
        let to = elsewhere.path().join(number.to_string());
        run_tool(directory, &["backup", to.to_str().expect("text")]).assert_exit(exit, part);
        assert_eq!(to.exists(), exit == 0, "{number}");
    }
    assert!(!missing.exists(), "no command creates the directory");
    // Another process has locked the directory, and nothing listens on the socket.
    let lock_file = stopped.join("nacre.lock");
    std::fs::write(&lock_file, std::process::id().to_string()).expect("name the holder");
    let lock = std::fs::File::open(lock_file).expect("the lock file");
    lock.lock().expect("lock the directory");
    for arguments in [&["inspect"][..], &["verify"], &["user", "list"], &["inspect", "configs"]] {
        run_tool(&stopped, arguments).assert_exit(2, "in use by process");
    }
    drop(lock);
    run_tool(&stopped, &["user", "add"]).assert_exit(2, "NAME");
    run_tool(&stopped, &["inspect", "everything"]).assert_exit(2, "everything");
    assert!(run_tool(&stopped, &["--help"]).expect_ok().contains("Exit codes of the tools"));
}
