//! Every view of one node gives the same answer to whether a service is down.

use crate::wire::support::*;
use nacre_client::{Client, ServiceName, instance};
use nacre_testkit::http::{mock::MockServer, send, send_ok, send_with};
use nacre_testkit::server::{Server, binary, free_port, setting_args};
use nacre_testkit::timeline::{expect_rows, fetch};
use nacre_testkit::tool::{ToolOutput, data_dir, run, run_tool};
use serde_json::{Value, json};
use std::process::Command;
use std::sync::mpsc::{Receiver, sync_channel};

const DOWN: &str = "service-down";
const SHORT_DELAY: &str = "nacre.naming.alerts.delay-ms=3000";
const LONG_DELAY: &str = "nacre.naming.alerts.delay-ms=600000";

struct Node {
    server: Server,
    events: Receiver<Value>,
    _webhook: MockServer,
}

impl Node {
    fn start(settings: &[&str]) -> Self {
        let (sender, events) = sync_channel(100);
        let webhook = MockServer::start(move |request| {
            sender.send(serde_json::from_slice(&request.body).expect("JSON")).unwrap();
            request.respond(200, "");
        });

        let url = format!("nacre.webhook.1.url=http://127.0.0.1:{}/", webhook.port());
        let common =
            [&*url, "nacre.webhook.1.events=service.*", "nacre.naming.metrics.max-services=9"];
        let server = Server::start_with(&setting_args(&[&common, settings].concat()));
        Self { server, events, _webhook: webhook }
    }

    fn restart_with_short_delay(&mut self) {
        self.server.terminate();
        self.server.remove_setting("nacre.naming.alerts.delay-ms");
        self.server.add_arguments(&["-D", SHORT_DELAY]);
        self.server.start_again();
    }

    fn provide(&self, name: &ServiceName) -> Client {
        let provider = client(&self.server);
        provider.register(name, &instance("127.0.0.7", 1, &[])).unwrap();
        provider
    }

    fn subscribe(&self, name: &ServiceName) -> Client {
        let consumer = client(&self.server);
        consumer.subscribe(name, "").unwrap();
        consumer
    }

    /// Crashes the only provider of a service. Returns its consumer when the outage has begun.
    fn cause_outage(&self, name: &ServiceName) -> Client {
        let consumer = self.subscribe(name);
        self.provide(name).kill();
        until("the outage", || fetch(&self.server, "/outages").to_string().contains(&name.name));
        consumer
    }

    fn run(&self, arguments: &str) -> ToolOutput {
        let mut command = Command::new(binary());
        run(command
            .env_clear()
            .args(arguments.split(' '))
            .args(["--server", &self.server.address()]))
    }

    /// Whether the metrics meet the condition of the rule NacreServiceDown.
    fn is_rule_met(&self, name: &str) -> bool {
        let metrics = send(&self.server, "GET", "/metrics");
        let text = metrics.text();
        let is_zero = |family| {
            let mut series = text.lines().filter(|it| it.starts_with(family));
            series.find(|it| it.contains(name)).map(|it| it.ends_with(" 0"))
        };
        is_zero("nacre_service_available") == Some(true)
            && is_zero("nacre_service_subscribers") == Some(false)
    }

    #[track_caller]
    fn expect_views(&self, name: &str, is_down: bool) {
        until("the metrics", || self.is_rule_met(name) == is_down);

        let status = run_tool(&data_dir(&self.server), &["status"]).expect_ok();
        for text in [status, self.run("status").expect_ok(), self.run("outage list").text] {
            assert_eq!(text.contains(name), is_down, "{text}");
        }
        for command in [format!("explain service {name}"), format!("service get {name}")] {
            let text = self.run(&command).text;
            assert_eq!(text.contains("has been down"), is_down, "{text}");
        }
        until("the problems", || self.run("problems").text.contains(name) == is_down);
    }

    #[track_caller]
    fn expect_alert(&self, action: &str, name: &str) {
        let event = self.events.recv_timeout(WAIT).expect("an event");
        let found = json!([event["action"], event["count"], event["services"][0]["service"]]);
        assert_eq!(found, json!([action, 1, name]));
    }
}

#[test]
fn a_crash_of_a_provider_and_its_consumer_is_an_outage_in_every_view() {
    let node = Node::start(&[SHORT_DELAY]);
    let provider = node.provide(&service("ledger"));
    node.subscribe(&service("ledger")).kill();
    provider.kill();

    node.expect_alert("service.down", "ledger");
    node.expect_views("ledger", true);
    assert_eq!(node.run("outage list").exit, 1);

    let _provider = node.provide(&service("ledger"));
    node.expect_alert("service.recovered", "ledger");
    node.expect_views("ledger", false);
    expect_rows(&node.server, "kind=outage", &[DOWN, "service-recovered"]);
}

#[test]
fn a_restart_keeps_outages_dismissals_and_what_was_sent() {
    let mut node = Node::start(&[LONG_DELAY]);
    let _consumers = ["legacy", "orders"].map(|name| node.cause_outage(&service(name)));
    node.run("outage dismiss legacy").expect_ok();

    node.restart_with_short_delay();
    let _consumers = ["legacy", "orders"].map(|name| node.subscribe(&service(name)));
    node.expect_alert("service.down", "orders");
    node.expect_views("orders", true);
    node.expect_views("legacy", false);

    node.restart_with_short_delay();
    let _provider = node.provide(&service("orders"));
    node.expect_alert("service.recovered", "orders");
}

#[test]
fn providers_viewers_and_stopping_applications_need_no_service() {
    let node = Node::start(&[SHORT_DELAY]);
    let address = instance("127.0.0.7", 1, &[]);

    let [job, crashing] = ["it-job", "crashing"].map(|name| {
        let provider = node.provide(&service(name));
        provider.subscribe(&service(name), "").unwrap();
        provider
    });
    let stopping = node.provide(&service("stopping"));
    job.subscribe(&service("stopping"), "").unwrap();
    let viewed = node.provide(&service("viewed"));
    node.run("service watch viewed --count 1").expect_ok();

    node.subscribe(&service("crashing")).close().unwrap();
    node.subscribe(&service("shut-down")).kill();
    node.provide(&service("shut-down")).close().unwrap();

    job.deregister(&service("it-job"), &address).unwrap();
    stopping.deregister(&service("stopping"), &address).unwrap();
    [crashing, viewed].into_iter().for_each(Client::kill);

    // This outage begins after all those that must not.
    let _consumer = node.subscribe(&service("marker"));
    node.provide(&service("marker")).deregister(&service("marker"), &address).unwrap();
    node.expect_alert("service.down", "marker");
    assert_eq!(expect_rows(&node.server, "kind=outage", &[DOWN])[0]["serviceCount"], 1);

    job.kill();
    node.expect_views("it-job", false);
}

#[test]
fn an_outage_ends_with_its_namespace() {
    let node = Node::start(&[LONG_DELAY]);
    node.run("namespace create preview").expect_ok();
    let _consumer =
        node.cause_outage(&ServiceName { namespace: "preview".into(), ..service("orders") });

    send_ok(&node.server, "DELETE", "/nacos/v1/console/namespaces?namespaceId=preview");
    expect_rows(&node.server, "kind=outage", &[DOWN, "service-retired operator"]);
    node.run("outage list").expect_ok();
}

#[test]
fn alerts_need_no_timeline() {
    let node = Node::start(&[SHORT_DELAY, "nacre.timeline.enabled=false"]);
    let _consumer = node.cause_outage(&service("orders"));
    node.expect_alert("service.down", "orders");

    node.run("outage dismiss orders").expect_ok();
    node.expect_views("orders", false);
    assert!(!data_dir(&node.server).join("timeline").exists());
}

#[test]
fn a_job_that_polls_its_own_service_and_times_out_is_no_outage() {
    let node = Node::start(&[LONG_DELAY]);
    let timeouts = "preserved.heart.beat.interval=500,preserved.heart.beat.timeout=2000";
    for (name, ip) in [("job", "127.0.0.1"), ("orders", "127.0.0.7")] {
        let query = format!("serviceName={name}&ip={ip}&port=1&metadata={timeouts}");
        send_ok(&node.server, "POST", &format!("/nacos/v1/ns/instance?{query}"));

        let poll = format!("/nacos/v1/ns/instance/list?serviceName={name}&udpPort={}", free_port());
        send_with(&node.server, "GET", &poll, "user-agent: Nacos-Java-Client:v1.4.8\r\n", b"");
    }

    node.expect_views("orders", true);
    let rows = expect_rows(&node.server, "kind=outage", &[DOWN]);
    assert_eq!(rows[0]["serviceCount"], 1);
}

#[test]
fn an_outage_is_listed_for_a_link_and_ends_with_a_service_that_was_cleaned_up() {
    let cleanup = ["interval=100", "expired-time=0"]
        .map(|it| format!("nacos.naming.clean.empty-service.{it}"));
    let node = Node::start(&[LONG_DELAY, &cleanup[0], &cleanup[1]]);
    node.run("namespace create shop").expect_ok();
    node.run("sharing export sms --service sms --to shop").expect_ok();
    node.run("sharing link sms -n shop --service sms --from public").expect_ok();

    let _consumer = node.cause_outage(&service("sms"));
    let linked = node.run("outage list -n shop");
    assert!(linked.exit == 1 && !linked.text.contains("127.0.0.1"), "{}", linked.text);

    let path = "/nacos/v1/ns/service?serviceName=sms";
    until("the cleanup", || send(&node.server, "GET", path).status != 200);
    send_ok(&node.server, "DELETE", path);
    expect_rows(&node.server, "kind=outage", &[DOWN, "service-retired operator"]);
}
