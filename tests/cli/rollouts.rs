//! Rollouts that take several bake times: restarts, metric conditions and overrides.

use super::support::{assert_contains, start};
use nacre_testkit::http::mock::MockServer;
use nacre_testkit::http::{send, send_ok};
use nacre_testkit::rollout::{Application, Rollout, plan, propose, publish_old_content};
use nacre_testkit::server::Server;
use nacre_testkit::values::md5_hex;
use nacre_testkit::wait::until;
use serde_json::json;
use std::io::Write;
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

fn start_orders(server: &Server) -> Vec<Application> {
    publish_old_content(server);
    (1..=4).map(|number| Application::start(server, number, "orders")).collect()
}

fn count_updated(applications: &[Application]) -> usize {
    applications.iter().filter(|application| application.has("new")).count()
}

/// Whether a stage of 600 s has been undisturbed for a few observations.
fn is_baking(server: &Server, rollout: &Rollout) -> bool {
    let remaining = rollout.clients(server)["gate"]["remainingSeconds"].as_u64();
    remaining.is_some_and(|seconds| (1..598).contains(&seconds))
}

#[test]
fn applications_that_crash_in_turn_are_rolled_back_and_counted() {
    let (server, cli) = start();
    let mut orders = start_orders(&server);
    let rollout = Rollout::start(&server, &plan(&[("100%", 600)]));
    until("the bake time", || count_updated(&orders) == 4 && is_baking(&server, &rollout));

    for number in 1..=2 {
        orders.remove(0);
        until("the failure", || rollout.change(&server)["failedApplications"] == number);
        orders.push(Application::start(&server, 10 + number, "orders"));
    }

    let event = rollout.wait_for(&server, "rolled-back", || {});
    assert_eq!(event["finding"]["code"], "failures");
    assert_contains(&cli.ok("change show 1"), "failed applications: 2");
}

#[test]
fn graceful_scale_down_completes() {
    let server = Server::start();
    let mut orders = start_orders(&server);
    let rollout = Rollout::start(&server, &plan(&[("100%", 10)]));
    until("the stage", || count_updated(&orders) == 4);

    orders.drain(1..).for_each(|application| application.deregister());
    let event = rollout.wait_for(&server, "completed", || {});
    assert_eq!(event["text"], "failed applications: 0");
}

/// Starts a 1.x application that has `content`. Dropping the result aborts its long poll.
fn start_http_application(server: &Server, content: &str) -> TcpStream {
    let instance = "serviceName=orders&ip=127.0.0.1&port=80";
    send_ok(server, "POST", &format!("/nacos/v1/ns/instance?{instance}"));

    let body = format!("Listening-Configs=a%02g%02{}%01", md5_hex(content));
    let request = format!(
        "POST /nacos/v1/cs/configs/listener HTTP/1.1\r\nHost: localhost\r\n\
         Long-Pulling-Timeout: 30000\r\nContent-Type: application/x-www-form-urlencoded\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = TcpStream::connect(server.address()).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    stream
}

#[test]
fn http_application_that_restarts_without_missing_a_heartbeat_is_rolled_back() {
    let server = Server::start();
    publish_old_content(&server);
    let mut poll = Some(start_http_application(&server, "old"));
    let rollout = Rollout::start(&server, &plan(&[("100%", 600)]));
    until("the stage", || rollout.change(&server)["stage"] == 1);

    rollout.wait_for(&server, "rolled-back", || {
        drop(poll.take());
        poll = Some(start_http_application(&server, "new"));
    });
    assert_eq!(rollout.change(&server)["failedApplications"], 1);
}

#[test]
fn proposal_names_the_covered_services_and_each_must_keep_its_data() {
    let is_hung = Arc::new(AtomicBool::new(false));
    let hung = is_hung.clone();
    let prometheus = MockServer::start(move |request| {
        let query = String::from_utf8_lossy(&request.body);
        let has_data = query.contains("201") || (query.contains("202") && !hung.load(Relaxed));
        let result = if has_data { json!([{ "value": [1, "0"] }]) } else { json!([]) };
        let body = json!({ "data": { "resultType": "vector", "result": result } });
        request.respond(200, &body.to_string());
    });
    let url = format!("nacre.rollout.prometheus.url=http://127.0.0.1:{}", prometheus.port());
    let server = Server::start_with(&["-D", &url]);
    publish_old_content(&server);
    let applications = [(201, "orders"), (202, "pay"), (203, "mailer")]
        .map(|(number, service)| Application::start(&server, number, service));

    let mut plan = plan(&[("100%", 5)]);
    plan["conditions"] = json!([r#"rate(errors{ip=~"$addresses"}[1m]) < 1"#]);
    propose(&server, &plan).data();
    let clients = send(&server, "GET", "/nacos/v3/admin/cs/change/clients?id=1").data();
    assert_eq!(clients["conditions"][0]["services"], json!(["orders", "pay"]));
    assert_eq!(clients["warnings"][0]["arguments"][1], "mailer");
    assert_eq!(clients["warnings"][1]["code"], "range-too-long");

    let rollout = Rollout::start(&server, &plan);
    until("the stage", || rollout.change(&server)["stage"] == 1);
    is_hung.store(true, Relaxed);
    let event = rollout.wait_for(&server, "paused", || _ = count_updated(&applications));
    assert_eq!(event["finding"]["arguments"][1], "the result for pay is empty");

    is_hung.store(false, Relaxed);
    rollout.wait_for(&server, "completed", || {});
}

#[test]
fn override_of_a_linked_config_has_stages_and_a_diff() {
    let (server, cli) = start();
    publish_old_content(&server);
    cli.ok("namespace create dev");
    cli.ok("sharing export e -g g --config * --to dev");
    let dev = cli.env("NACRE_NAMESPACE", "dev");
    dev.ok("sharing link l -g g --config * --from public");
    let orders = ["127.0.1.1", "127.0.1.2"]
        .map(|ip| Application::connect(server.grpc_address(), "dev", [ip; 2], "orders"));

    std::fs::create_dir_all(dev.path("out/g")).unwrap();
    std::fs::write(dev.path("out/g/a"), "new").unwrap();
    dev.ok("config apply out --rollout 1:10m");
    assert_contains(&dev.ok("change show 1"), "\n-old");
    until("the stage", || count_updated(&orders) > 0);
    assert!(orders.iter().any(|it| it.has("old")));

    dev.ok("change rollback 1");
    assert!(orders.iter().all(|it| it.has("old")));

    dev.ok("config apply out --rollout 1:1s --force");
    until("the completion", || count_updated(&orders) == 2);
    dev.ok("change rollback 2");
    assert!(orders.iter().all(|it| it.has("old")));
}
