//! Chat services, the proxy, warnings and `nacre webhook test`.
//!
//! A URL with the host of a chat service is used only with a mock as its proxy.

use crate::wire::config_http::url_path;
use crate::wire::support::{WAIT, metric, until, until_metric};
use nacre_testkit::http::mock::{MockServer, StatusServer};
use nacre_testkit::http::send_ok;
use nacre_testkit::port::Port;
use nacre_testkit::server::{Directory, Server, setting_args};
use nacre_testkit::tool::run_tool;
use nacre_testkit::wait::until_some;
use std::sync::mpsc::{Receiver, sync_channel};

const CONTENT: &str = "database-password";
const TOKEN: &str = "0123hidden4567";

/// A receiver or a proxy with one response, in which `REQUEST` stands for the request.
struct Recorder {
    url: String,
    requests: Receiver<String>,
}

impl Recorder {
    fn start(status: u16, reply: &'static str) -> Self {
        let (sender, requests) = sync_channel(100);
        let server = MockServer::start(move |request| {
            let credentials = request.header("proxy-authorization").unwrap_or_default();
            let body = String::from_utf8_lossy(&request.body);
            let text = format!("{} {credentials} {body}", request.target);

            request.respond(status, &reply.replace("REQUEST", &text));
            let _ = sender.try_send(text);
        });
        Self { url: format!("http://127.0.0.1:{}", server.port()), requests }
    }

    /// The target, the proxy's credentials and the body of the next request.
    fn next_request(&self) -> String {
        self.requests.recv_timeout(WAIT).expect("a request")
    }
}

/// Starts a node with these settings below `nacre.webhook.`.
fn start(settings: &[&str]) -> Server {
    let settings: Vec<_> = settings.iter().map(|it| format!("nacre.webhook.{it}")).collect();
    Server::start_with(&setting_args(&settings))
}

fn publish(server: &Server) {
    send_ok(server, "POST", &url_path("app", &format!("&content={CONTENT}")));
}

/// The output of `nacre status`, whose exit code no webhook may change.
fn status(server: &Server) -> String {
    server.run_command(&["status"]).expect_ok()
}

fn wait_for_status(server: &Server, part: &str) -> String {
    until_some(part, || Some(status(server)).filter(|text| text.contains(part)))
}

#[test]
fn chat_services_get_their_format_and_never_a_content() {
    for (url, format, expected) in [
        ("oapi.dingtalk.com/robot/send?access_token=t", "", "msgtype"),
        ("open.feishu.cn/open-apis/bot/v2/hook/t", "", "msg_type"),
        ("qyapi.weixin.qq.com/cgi-bin/webhook/send?key=t", "", "msgtype"),
        ("hooks.slack.com/services/T1/B1/t", "", "mrkdwn"),
        ("hooks.slack.com/triggers/t", "", "dataId"),
        ("oapi.dingtalk.com/robot/send?access_token=t", "nacos", "dataId"),
        ("oapi.dingtalk.com/robot/send?access_token=t", "cloudevents", "specversion"),
    ] {
        let proxy = Recorder::start(200, "");
        let server = start(&[
            &format!("proxy={}", proxy.url),
            &format!("1.url=http://{url}"),
            &format!("1.format={format}"),
            "1.content=true",
        ]);
        publish(&server);

        let request = proxy.next_request();
        assert!(request.starts_with(&format!("http://{url} ")), "{request}");
        assert!(request.contains(expected) && !request.contains(CONTENT), "{request}");
    }
}

#[test]
fn a_receiver_gets_the_content_only_on_request() {
    let [plain, asking] = [Recorder::start(200, ""), Recorder::start(200, "")];
    let urls = [format!("1.url={}", plain.url), format!("2.url={}", asking.url)];
    let server = start(&[&urls[0], &urls[1], "2.content=true"]);
    publish(&server);

    let request = plain.next_request();
    assert!(request.contains("dataId") && !request.contains(CONTENT), "{request}");
    assert!(asking.next_request().contains(CONTENT));
}

#[test]
fn a_format_that_contradicts_the_url_is_noted() {
    let url = format!("{}/open-apis/bot/v2/hook/t", Recorder::start(200, "").url);
    let server = start(&[
        &format!("1.url={url}"),
        "1.format=dingtalk",
        &format!("2.url={url}"),
        "2.format=feishu",
    ]);

    let text = status(&server);
    assert!(text.contains("webhook 1 has the format dingtalk, but a URL of feishu"), "{text}");
    assert!(!text.contains("webhook 2"), "{text}");
}

#[test]
fn a_saved_queue_sends_no_content_to_a_robot() {
    let robot = Recorder::start(200, r#"{"errcode":300001}"#);
    let mut server = Server::start_with(&setting_args(&[
        "nacos.core.config.plugin.webhook.enabled=true",
        &format!("nacos.core.config.plugin.webhook.url={}/robot/send?access_token=t", robot.url),
    ]));
    assert!(status(&server).contains("NOTE webhook-format"));
    assert!(server.terminate().success());

    let line = format!(r#"1 {{"rs":true,"dataId":"saved","content":"{CONTENT}"}}"#);
    std::fs::write(server.home().join("data/webhook.events"), line).unwrap();
    server.start_again();

    let request = robot.next_request();
    assert!(request.contains("saved") && !request.contains(CONTENT), "{request}");
}

#[test]
fn a_robot_behind_another_url_is_recognized_by_its_rejection() {
    let robot = Recorder::start(200, r#"{"code":19002,"msg":"params error"}"#);
    let own = Recorder::start(200, r#"{"code":200,"msg":"ok"}"#);
    let urls = [format!("1.url={}", robot.url), format!("2.url={}", own.url)];
    let server = start(&[&urls[0], &urls[1], "1.content=true", "2.content=true"]);

    for is_first in [true, false] {
        publish(&server);
        assert_eq!(robot.next_request().contains(CONTENT), is_first);
        assert!(own.next_request().contains(CONTENT));
    }

    until_metric(&server, r#"nacre_webhook_events_total{outcome="refused",webhook="1"}"#, 2.0);
    until_metric(&server, r#"nacre_webhook_events_total{outcome="sent",webhook="2"}"#, 2.0);
    wait_for_status(&server, "error 19002: params error; the receiver is a chat robot");
    server.run_command(&["webhook", "test", "1"]).assert_exit(1, "set its format");
}

#[test]
fn failing_deliveries_are_warnings_until_one_succeeds() {
    let robot = Recorder::start(200, r#"{"errcode":310000,"errmsg":"sign not match"}"#);
    let unreachable = Port::closed();
    let repaired = StatusServer::start(404);
    let server = start(&[
        &format!("1.url={}/robot/send?access_token={TOKEN}", robot.url),
        &format!("2.url=http://127.0.0.1:{}/", unreachable.number()),
        &format!("3.url=http://127.0.0.1:{}/", repaired.port()),
    ]);
    assert!(!status(&server).contains("WARNING webhook"));

    publish(&server);
    for reason in ["error 310000: sign not match", "Connection refused", "HTTP status 404"] {
        wait_for_status(&server, reason);
    }
    until_metric(&server, r#"nacre_webhook_warnings{check="webhook-delivery"}"#, 3.0);
    assert_eq!(metric(&server, r#"nacre_cluster_healthy{verdict="yes"}"#), 1.0);
    send_ok(&server, "GET", "/nacos/actuator/health/readiness");

    repaired.set_status(200);
    server.run_command(&["webhook", "test", "3"]).assert_exit(0, "delivered");
    assert_eq!(status(&server).matches("WARNING webhook-delivery").count(), 2);
}

#[test]
fn a_filter_entry_without_a_namespace_is_a_warning() {
    let receiver = Recorder::start(200, "");
    let server = start(&[&format!("1.url={}", receiver.url), "1.namespaces=public,prod,5f*,used"]);
    let count = || status(&server).matches("WARNING webhook-filter").count();
    assert_eq!(count(), 3);

    let create = "/nacos/v1/console/namespaces?customNamespaceId=5f1c0a7e&namespaceName=prod";
    send_ok(&server, "POST", create);

    // A client that makes the same mistake must not hide the warning.
    for namespace in ["prod", "used"] {
        send_ok(&server, "POST", &url_path("app", &format!("&content=x&tenant={namespace}")));
    }
    until("one warning is left", || count() == 1);
    wait_for_status(&server, "'prod' matches the name of a namespace; use its ID 5f1c0a7e");
}

#[test]
fn the_test_command_ignores_filters_and_shows_each_reply() {
    let accepting = Recorder::start(200, r#"{"errcode":0}"#);
    let rejecting = Recorder::start(403, "\x1b[2J\nforbidden");
    let mut server = start(&[
        &format!("1.url={}/robot/send?access_token=t", accepting.url),
        "1.secret=SEC1",
        "1.events=service.down",
        &format!("2.url={}", rejecting.url),
    ]);

    server.run_command(&["webhook", "test", "1"]).assert_exit(0, r#"HTTP 200 {"errcode":0}"#);
    let request = accepting.next_request();
    assert!(request.contains("&sign=") && request.contains("nacre: this is a test"), "{request}");

    server.run_command(&["webhook", "test"]).assert_exit(1, r"HTTP 403 \u{1b}[2J\nforbidden");
    assert!(rejecting.next_request().contains(r#""action":"webhook.test""#));

    let report = server.run_command(&["webhook", "test", "--json"]).json();
    assert_eq!(report["webhooks"][0]["format"], "dingtalk");
    assert_eq!(report["webhooks"][1]["error"], "HTTP status 403");

    server.run_command(&["webhook", "test", "3"]).assert_exit(1, "nacre.webhook.3.url");
    assert!(server.terminate().success());
    server.run_command(&["webhook", "test"]).assert_exit(2, "requires a running node");
}

#[test]
fn a_reply_that_repeats_the_request_reveals_no_secret() {
    let proxy = Recorder::start(403, "denied: REQUEST");
    let direct = Recorder::start(200, "");
    let server = start(&[
        &format!("proxy={}", proxy.url.replace("//", "//ann:hidden%40@")),
        &format!("1.url={}/{TOKEN}?key={TOKEN}", direct.url),
        &format!("2.url={}/direct", direct.url),
        "2.proxy=none",
    ]);

    publish(&server);
    let credentials = "YW5uOmhpZGRlbkA=";
    assert!(proxy.next_request().contains(&format!(" Basic {credentials} ")));
    assert!(direct.next_request().starts_with("/direct  {"));

    let warning = wait_for_status(&server, "through the proxy 127.0.0.1");
    let shown = warning + &server.run_command(&["webhook", "test"]).text + &server.log();
    assert!(shown.contains("denied: http://"), "{shown}");
    for secret in ["hidden", credentials, CONTENT] {
        assert!(!shown.contains(secret), "{shown}");
    }
}

#[test]
fn a_proxy_is_validated_and_never_printed() {
    let data = Directory::new("proxy");
    for key in ["nacre.webhook.proxy", "nacre.webhook.8.proxy"] {
        for (proxy, exit) in [
            ("http://ann:hidden@[::1]:3128/", 0),
            ("ann:hidden@proxy:3128", 3),
            ("socks5://ann:hidden@proxy", 3),
            ("http://hidden:1/2@proxy", 3),
            ("http://hidden:1#2@proxy", 3),
            ("http://ann:hidden@proxy:99999", 3),
        ] {
            let url = "nacre.webhook.8.url=http://127.0.0.1:0/";
            let setting = format!("{key}={proxy}");
            let output = run_tool(data.path(), &["check-config", "-D", url, "-D", &setting]);

            assert!(!output.text.contains("hidden"), "{}", output.text);
            output.assert_exit(exit, key);
        }
    }
}
