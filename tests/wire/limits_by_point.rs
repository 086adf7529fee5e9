//! Rate and connection limits of Nacos' control plugin (`wire/plugins.md` 7, 15), read from rule
//! files that may change at runtime. A "point" is a named operation that can be rate-limited.

use crate::wire::support::*;
use nacre_client::{Client, Profile};
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::send;
use nacre_testkit::server::{Directory, Server};
use serde_json::json;
use std::fs;
use std::time::{Duration, Instant};

const CONFIGS: &str = "/nacos/v1/cs/configs?dataId=limited&group=G&content=x";

fn start_with_rule_directory() -> (Server, Directory) {
    let rules = Directory::new("rules");
    let directory = format!("nacos.plugin.control.rule.local.basedir={}", rules.path().display());
    let on = "nacos.plugin.control.manager.type=nacos";
    let arguments = ["-D", on, "-D", &directory, "-D", "nacre.log=info"];
    (Server::start_with(&arguments), rules)
}

fn write_rule(rules: &Directory, file: &str, text: &str) {
    let path = rules.path().join("data").join(file);
    fs::create_dir_all(path.parent().expect("a directory")).expect("create the directory");
    // Write and rename, so that the server never reads a partial file.
    let new = path.with_extension("new");
    fs::write(&new, text).and_then(|()| fs::rename(new, path)).expect("write the rule");
}

fn write_point_rule(rules: &Directory, name: &str, max: i64, kind: &str) {
    let rule = json!({"pointName": name, "pointRule": {"ruleName": "test", "maxCount": max,
                      "period": "SECONDS", "monitorType": kind}});
    write_rule(rules, &format!("tps/{name}"), &rule.to_string());
}

fn query_outcome(client: &Client) -> (String, i64, i64, String) {
    let body = json!({"dataId": "absent", "group": "G", "tenant": ""});
    summary(&call(client, "ConfigQueryRequest", &body))
}

const OVER_LIMIT: &str = "Tps Flow restricted:tps over limit :0";

#[test]
fn rate_limit_applies_to_grpc_and_http_until_its_rule_is_removed() {
    let (server, rules) = start_with_rule_directory();
    let client = config_client(&server);
    assert_eq!(query_outcome(&client).2, 300);
    write_point_rule(&rules, "ConfigQuery", 0, "intercept");
    until("the rule is read", || query_outcome(&client).2 == 503);
    let started_at = Instant::now();
    assert_eq!(
        query_outcome(&client),
        expected_outcome("ConfigQueryResponse", 500, 503, OVER_LIMIT)
    );
    assert_elapsed(started_at.elapsed(), Duration::from_secs(1));
    let rejected = send(&server, "GET", "/nacos/v1/cs/configs?dataId=absent&group=G");
    assert_eq!((rejected.status, rejected.text()), (503, "tps over limit :0\n"));
    assert_eq!(send(&server, "POST", CONFIGS).status, 200, "other points are not limited");
    let denied = "nacre_rule_requests_total{point=\"ConfigQuery\",outcome=\"denied\"}";
    assert!(metric(&server, denied) >= 3.0, "{}", metrics(&server));

    // An unreadable rule changes nothing, and a monitoring rule rejects nothing.
    write_rule(&rules, "tps/ConfigQuery", "{");
    until("the parse error is logged", || server.log_tail().contains("keeping the previous one"));
    assert_eq!(query_outcome(&client).2, 503);
    write_point_rule(&rules, "ConfigQuery", 0, "monitor");
    until("monitoring", || query_outcome(&client).2 == 300);
    let monitored = "nacre_rule_requests_total{point=\"ConfigQuery\",outcome=\"over_monitored\"}";
    assert!(metric(&server, monitored) >= 1.0);
    write_point_rule(&rules, "ConfigQuery", 0, "intercept");
    until("the rule is back", || query_outcome(&client).2 == 503);
    fs::remove_file(rules.path().join("data/tps/ConfigQuery")).expect("remove the rule");
    until("the rule is gone", || query_outcome(&client).2 == 300);
}

/// The writers use many connections, and thus all cores, and always exceed the limit.
#[test]
fn rate_limit_holds_across_all_cores() {
    const RATE_MAX: f64 = 100.0;
    const PERIODS: u64 = 5;
    let (server, rules) = start_with_rule_directory();
    write_point_rule(&rules, "ConfigPublish", RATE_MAX as i64, "intercept");
    let passed = "nacre_rule_requests_total{point=\"ConfigPublish\",outcome=\"passed\"}";
    until("the rule is read", || {
        send(&server, "POST", CONFIGS);
        metric(&server, passed) > 0.0
    });
    let measure_utilization = || {
        // Wait for a new rate limit period, so that earlier requests do not count in it.
        until("a new second", || time_since_unix_epoch().subsec_millis() < 100);
        let (first_second, started_at) = (time_since_unix_epoch().as_secs(), Instant::now());
        let before = metric(&server, passed);
        let end = Duration::from_millis(PERIODS * 1_000 - 300);
        std::thread::scope(|scope| {
            // Many writers are needed, because each rejection blocks a writer for a second.
            for _ in 0..250 {
                scope.spawn(|| {
                    let mut http = RawConnection::connect(&server);
                    while started_at.elapsed() < end {
                        let status = http.request("POST", CONFIGS).status;
                        assert!(matches!(status, 200 | 503), "{status}");
                    }
                });
            }
        });
        let count = metric(&server, passed) - before;
        // A request that was sent in time may be handled in a later period.
        let periods = time_since_unix_epoch().as_secs() - first_second + 1;
        assert!(count <= 1.05 * RATE_MAX * periods as f64, "{count} requests in {periods} periods");
        count / (RATE_MAX * PERIODS as f64)
    };
    // Retry, because descheduled writers can miss a period.
    until("throughput reaches the limit", || measure_utilization() >= 0.95);
}

fn time_since_unix_epoch() -> Duration {
    std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("after 1970")
}

#[test]
fn connection_over_the_rule_limit_is_closed() {
    let (server, rules) = start_with_rule_directory();
    write_rule(&rules, "connection/limitRule", "{\"countLimit\": 2, \"monitorIpList\": []}");
    until("the rule is read", || {
        server
            .log_tail()
            .lines()
            .any(|line| line.contains("loaded a rate limit rule") && line.contains("limitRule"))
    });
    let first = client(&server);
    let second = client(&server);
    assert!(Client::connect(server.grpc_address(), Profile::default()).is_err());
    assert_eq!(metric(&server, "nacre_rule_refused_connections_total"), 1.0);
    drop(second);
    until("a connection slot is free", || {
        Client::connect(server.grpc_address(), Profile::default()).is_ok()
    });
    drop(first);
}

const LIMITS: &str = "/nacos/v3/console/nacre/limits";

#[test]
fn rate_limit_rules_are_read_and_changed_over_http() {
    let (mut server, rules) = start_with_rule_directory();
    let change = |server: &Server, method: &str, rest: &str| {
        let response = send(server, method, &format!("{LIMITS}{rest}"));
        (response.status, response.json()["data"].clone())
    };
    let node_state =
        |server: &Server| send(server, "GET", LIMITS).json()["data"]["nodes"][0].clone();
    assert_eq!(node_state(&server)["rules"], json!([]));
    for (rest, reason) in [
        ("?pointName=ConfigQuery", "maxCount"),
        ("?pointName=ConfigQuery&maxCount=-1", "maxCount"),
        ("?pointName=Other&maxCount=1", "ConfigQuery"),
        ("?pointName=ConfigQuery&maxCount=1&period=DAYS", "SECONDS, MINUTES or HOURS"),
        ("?pointName=ConfigQuery&maxCount=1&monitorType=deny", "monitor or intercept"),
        ("/connections?monitorIpList=me", "'me' is not an IP address"),
        ("/connections?countLimit=many", "countLimit"),
    ] {
        let rejected = send(&server, "PUT", &format!("{LIMITS}{rest}"));
        assert_eq!(rejected.status, 400, "{rest}: {}", rejected.text());
        assert!(rejected.text().contains(reason), "{rest}: {}", rejected.text());
    }
    assert!(!rules.path().join("data/tps").exists(), "nothing was written");

    let set = "?pointName=ConfigQuery&maxCount=0&period=HOURS&monitorType=intercept";
    let all = json!({"node": "", "refused": [], "silent": []});
    assert_eq!(change(&server, "PUT", set), (200, all.clone()));
    let get = "/nacos/v1/cs/configs?dataId=absent&group=G";
    assert_eq!(send(&server, "GET", get).status, 503, "the rule applies immediately");
    assert_eq!(change(&server, "PUT", "/connections?countLimit=50").0, 200);
    let state = node_state(&server);
    let rule = &state["rules"][0];
    assert_eq!(
        (&rule["pointName"], &rule["maxCount"], &rule["period"], &rule["denied"]),
        (&json!("ConfigQuery"), &json!(0), &json!("HOURS"), &json!(1))
    );
    assert_eq!(state["connections"]["countLimit"], 50);
    server.kill_and_restart();
    assert_eq!(send(&server, "GET", get).status, 503, "the rule survives a restart");
    assert_eq!(change(&server, "DELETE", "?pointName=ConfigQuery"), (200, all.clone()));
    assert_eq!(change(&server, "DELETE", "/connections"), (200, all));
    assert_eq!(send(&server, "GET", get).status, 404);
    assert_eq!(node_state(&server)["connections"]["countLimit"], -1);

    let off = Server::start();
    let rejected = send(&off, "PUT", &format!("{LIMITS}{set}"));
    assert_eq!(rejected.status, 400, "{}", rejected.text());
    assert!(rejected.text().contains("nacos.plugin.control.manager.type=nacos"));
}

/// Requests from clients in `monitorIpList` are logged even at log level `warn`.
#[test]
fn requests_of_monitored_clients_are_logged() {
    let on = "nacos.plugin.control.manager.type=nacos";
    let server = Server::start_with(&["-D", on, "-D", "nacre.log=warn"]);
    let watch = |list: &str| {
        let response = send(&server, "PUT", &format!("{LIMITS}/connections?monitorIpList={list}"));
        assert_eq!(response.status, 200, "{}", response.text());
    };
    let lines = || {
        let log = fs::read_to_string(server.home().join("log")).expect("its log");
        log.lines().filter(|line| line.contains("nacre::watched")).count()
    };
    let client = config_client(&server);
    let publish = json!({"dataId": "a", "group": "G", "tenant": "", "content": "secret"});
    watch("192.0.2.1");
    assert_eq!(call(&client, "ConfigPublishRequest", &publish).kind, "ConfigPublishResponse");
    assert_eq!(lines(), 0, "only another IP is monitored");
    watch("192.0.2.1,127.0.0.1");
    assert_eq!(call(&client, "ConfigPublishRequest", &publish).kind, "ConfigPublishResponse");
    send(&server, "GET", "/nacos/v1/cs/configs?dataId=over-http&group=G");
    let tail = server.log_tail();
    for part in [
        "received ConfigPublishRequest",
        "dataId=\"a\"",
        "sent ConfigPublishResponse",
        "GET /nacos/v1/cs/configs",
        "dataId=\"over-http\"",
    ] {
        assert!(tail.contains(part), "{part}: {tail}");
    }
    assert!(!tail.contains("secret"), "{tail}");
    watch("");
    let before = lines();
    call(&client, "ConfigPublishRequest", &publish);
    assert_eq!(lines(), before, "monitoring has stopped");
}
