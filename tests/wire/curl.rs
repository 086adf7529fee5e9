//! Runs the `curl` examples of Nacos' documentation, changing only the address. Each is run without
//! authentication, with authentication but no token, and with a token.

use crate::wire::auth::AuthServer;
use crate::wire::support::*;
use nacre_testkit::server::{Directory, Server};
use nacre_testkit::tool::run_ok;
use serde_json::{Value, json};
use std::process::Command;

#[derive(Debug)]
enum ExpectedResponse {
    Text(&'static str),
    /// A JSON response that contains at least these fields.
    Json(Value),
    /// An error status, and a substring of the body.
    Rejection(u16, &'static str),
}

use ExpectedResponse::{Json, Rejection, Text};

/// A `curl` command and its expected response. The examples of one list are run in order.
type CurlExample = (&'static str, ExpectedResponse);

type StatusAndBody = (u16, String);

fn run_curl(server: &Server, example: &str, extra_args: &str) -> StatusAndBody {
    let example = example.replace("127.0.0.1:8848", &server.address());
    let command = format!("{example} -sS --max-time 60 -w '\\n%{{http_code}}' {extra_args}");
    let stdout = run_ok(Command::new("sh").args(["-c", &command]));
    let (body, status) = stdout.rsplit_once('\n').expect("a status");
    (status.parse().expect("a number"), body.to_owned())
}

/// Whether `curl` is installed. If not, prints that the test is skipped; fails with `CI=true`.
pub fn has_curl() -> bool {
    nacre_testkit::skip::has_programs(&["curl"])
}

fn contains_json(actual: &Value, expected: &Value) -> bool {
    match (actual, expected) {
        (Value::Object(actual), Value::Object(expected)) => {
            expected.iter().all(|(key, expected)| {
                actual.get(key).is_some_and(|actual| contains_json(actual, expected))
            })
        }
        (Value::Array(actual), Value::Array(expected)) => {
            actual.len() == expected.len()
                && actual
                    .iter()
                    .zip(expected)
                    .all(|(actual, expected)| contains_json(actual, expected))
        }
        _ => actual == expected,
    }
}

fn assert_reply(example: &str, (status, body): &StatusAndBody, expected: &ExpectedResponse) {
    let is_ok = match expected {
        Text(text) => *status == 200 && body == text,
        Json(pattern) => {
            let actual = serde_json::from_str(body).unwrap_or_default();
            *status == 200 && contains_json(&actual, pattern)
        }
        Rejection(pattern, part) => status == pattern && body.contains(part),
    };
    assert!(is_ok, "{example}\n{status} {body}\ninstead of {expected:?}");
}

/// The config examples from <https://nacos.io/docs/v1/open-api>.
fn v1_config_examples() -> Vec<CurlExample> {
    vec![
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v1/cs/configs?dataId=nacos.example&\
             group=com.alibaba.nacos'",
            Rejection(404, "config data not exist"),
        ),
        (
            "curl -X POST 'http://127.0.0.1:8848/nacos/v1/cs/configs' -d 'dataId=nacos.example&\
             group=com.alibaba.nacos&content=contentTest'",
            Text("true"),
        ),
        (
            "curl -X POST \"http://127.0.0.1:8848/nacos/v1/cs/configs?dataId=nacos.cfg.dataId&\
             group=test&content=helloWorld\"",
            Text("true"),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v1/cs/configs?dataId=nacos.example&\
             group=com.alibaba.nacos'",
            Text("contentTest"),
        ),
        (
            "curl -X POST 'http://127.0.0.1:8848/nacos/v1/cs/configs/listener' \
             -H 'Long-Pulling-Timeout:30000' \
             -d 'Listening-Configs=nacos.example%02com.alibaba.nacos%02contentMD5%01'",
            Text("nacos.example%02com.alibaba.nacos%01\n"),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v1/cs/history?search=accurate&\
             dataId=nacos.example&group=com.alibaba.nacos'",
            Json(json!({"totalCount": 1, "pageNumber": 1, "pageItems": [
                {"dataId": "nacos.example", "group": "com.alibaba.nacos", "tenant": ""}]})),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v1/cs/configs?search=accurate&\
             dataId=nacos.example&group=com.alibaba.nacos&pageNo=1&pageSize=10'",
            Json(json!({"totalCount": 1, "pageItems": [{"content": "contentTest"}]})),
        ),
        (
            "curl -X DELETE 'http://127.0.0.1:8848/nacos/v1/cs/configs?dataId=nacos.example&\
             group=com.alibaba.nacos'",
            Text("true"),
        ),
        (
            "curl -X GET \"http://127.0.0.1:8848/nacos/v1/cs/configs?dataId=nacos.cfg.dataId&\
             group=test\"",
            Text("helloWorld"),
        ),
    ]
}

fn v1_instance_examples() -> Vec<CurlExample> {
    vec![
        (
            "curl -X POST 'http://127.0.0.1:8848/nacos/v1/ns/instance?port=8848&healthy=true&\
             ip=11.11.11.11&weight=1.0&serviceName=nacos.test.3&encoding=GBK&namespaceId=n1'",
            Text("ok"),
        ),
        (
            "curl -X POST 'http://127.0.0.1:8848/nacos/v1/ns/instance?\
             serviceName=nacos.naming.serviceName&ip=20.18.7.10&port=8080'",
            Text("ok"),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v1/ns/instance/list?\
             serviceName=nacos.naming.serviceName'",
            Json(json!({"name": "DEFAULT_GROUP@@nacos.naming.serviceName", "hosts": [
                {"ip": "20.18.7.10", "port": 8080, "weight": 1.0, "healthy": true}]})),
        ),
        (
            "curl -X PUT '127.0.0.1:8848/nacos/v1/ns/instance?\
             serviceName=nacos.naming.serviceName&ip=20.18.7.10&port=8080&weight=8&metadata={}' -g",
            Text("ok"),
        ),
        (
            "curl -X GET '127.0.0.1:8848/nacos/v1/ns/instance?\
             serviceName=nacos.naming.serviceName&ip=20.18.7.10&port=8080&cluster=DEFAULT'",
            Json(json!({"service": "DEFAULT_GROUP@@nacos.naming.serviceName", "weight": 8.0,
                "clusterName": "DEFAULT", "metadata": {}})),
        ),
        (
            "curl -X PUT '127.0.0.1:8848/nacos/v1/ns/instance/beat?serviceName=nacos.test.2&\
             beat=%7b%22cluster%22%3a%22c1%22%2c%22ip%22%3a%22127.0.0.1%22%2c%22metadata%22%3a\
             %7b%7d%2c%22port%22%3a8080%2c%22scheduled%22%3atrue%2c%22serviceName%22%3a\
             %22jinhan0Fx4s.173TL.net%22%2c%22weight%22%3a1%7d'",
            Json(json!({"clientBeatInterval": 5000, "code": 10200, "lightBeatEnabled": true})),
        ),
        (
            "curl -X GET '127.0.0.1:8848/nacos/v1/ns/instance/list?serviceName=nacos.test.2'",
            Json(json!({"hosts": [{"ip": "127.0.0.1", "port": 8080, "clusterName": "c1"}]})),
        ),
        (
            "curl -X PUT 'http://127.0.0.1:8848/nacos/v1/ns/instance/metadata/batch' -d \
             'namespaceId=public&serviceName=DEFAULT_GROUP@@nacos.test.2&instances=\
             [{\"ip\":\"127.0.0.1\",\"port\":\"8080\",\"ephemeral\":\"true\",\"clusterName\":\"c1\"}]\
             &metadata={\"age\":\"20\",\"name\":\"cocolan\"}'",
            Json(json!({"updated": ["127.0.0.1:8080:unknown:c1:ephemeral"]})),
        ),
        (
            "curl -X DELETE '127.0.0.1:8848/nacos/v1/ns/instance?serviceName=nacos.test.2&\
             ip=127.0.0.1&port=8080&clusterName=c1'",
            Text("ok"),
        ),
        (
            "curl -X DELETE '127.0.0.1:8848/nacos/v1/ns/instance' \
             -d 'serviceName=nacos.naming.serviceName&ip=20.18.7.10&port=8080'",
            Text("ok"),
        ),
        (
            "curl -X GET '127.0.0.1:8848/nacos/v1/ns/instance/list?\
             serviceName=nacos.naming.serviceName'",
            Json(json!({"hosts": []})),
        ),
    ]
}

fn v1_service_examples() -> Vec<CurlExample> {
    vec![
        (
            "curl -X POST '127.0.0.1:8848/nacos/v1/ns/service?serviceName=nacos.test.4&\
             metadata=k1%3dv1'",
            Text("ok"),
        ),
        (
            "curl -X PUT '127.0.0.1:8848/nacos/v1/ns/service?serviceName=nacos.test.4&\
             metadata=k1%3dv2&protectThreshold=0.5'",
            Text("ok"),
        ),
        (
            "curl -X GET '127.0.0.1:8848/nacos/v1/ns/service?serviceName=nacos.test.4'",
            Json(json!({"name": "nacos.test.4", "groupName": "DEFAULT_GROUP",
                "protectThreshold": 0.5, "metadata": {"k1": "v2"}, "selector": {"type": "none"}})),
        ),
        (
            "curl -X GET '127.0.0.1:8848/nacos/v1/ns/service/list?pageNo=1&pageSize=2\
             &namespaceId=n1'",
            Json(json!({"count": 1, "doms": ["nacos.test.3"]})),
        ),
        (
            "curl -X DELETE '127.0.0.1:8848/nacos/v1/ns/service?serviceName=nacos.test.4'",
            Text("ok"),
        ),
        (
            "curl -X GET '127.0.0.1:8848/nacos/v1/ns/operator/switches'",
            Json(json!({"pushEnabled": true, "clientBeatInterval": 5000, "distroThreshold": 0.7})),
        ),
        (
            "curl -X PUT '127.0.0.1:8848/nacos/v1/ns/operator/switches?entry=pushEnabled&\
             value=false&debug=true'",
            Text("ok"),
        ),
        (
            "curl -X PUT '127.0.0.1:8848/nacos/v1/ns/operator/switches?entry=pushEnabled&\
             value=true&debug=true'",
            Text("ok"),
        ),
        (
            "curl -X POST 'http://127.0.0.1:8848/nacos/v1/console/namespaces' \
             -d 'customNamespaceId=dev-1&namespaceName=dev&namespaceDesc='",
            Text("true"),
        ),
        (
            "curl -X PUT 'http://127.0.0.1:8848/nacos/v1/console/namespaces' \
             -d 'namespace=dev-1&namespaceShowName=Dev&namespaceDesc=for+all'",
            Text("true"),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v1/console/namespaces'",
            Json(json!({"code": 200, "data": [{"namespace": "public"},
                {"namespace": "dev-1", "namespaceShowName": "Dev"}]})),
        ),
        (
            "curl -X DELETE 'http://127.0.0.1:8848/nacos/v1/console/namespaces' \
             -d 'namespaceId=dev-1'",
            Text("true"),
        ),
    ]
}

/// The config examples from <https://nacos.io/docs/v2/guide/user/open-api>.
fn v2_config_examples() -> Vec<CurlExample> {
    let success = || Json(json!({"code": 0, "message": "success", "data": true}));
    vec![
        (
            "curl -d 'dataId=nacos.v2' -d 'group=DEFAULT_GROUP' -d 'namespaceId=public' \
             -d 'content=contentTest' -X POST 'http://127.0.0.1:8848/nacos/v2/cs/config'",
            success(),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v2/cs/config?dataId=nacos.v2&\
             group=DEFAULT_GROUP&namespaceId=public'",
            Json(json!({"code": 0, "message": "success", "data": "contentTest"})),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v2/cs/history/list?dataId=nacos.v2&\
             group=DEFAULT_GROUP'",
            Json(json!({"code": 0, "data": {"totalCount": 1}})),
        ),
        (
            "curl -X DELETE 'http://127.0.0.1:8848/nacos/v2/cs/config?dataId=nacos.v2&\
             group=DEFAULT_GROUP'",
            success(),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v2/cs/config?dataId=nacos.v2&\
             group=DEFAULT_GROUP'",
            Rejection(404, "\"code\":20004"),
        ),
    ]
}

fn v2_naming_examples() -> Vec<CurlExample> {
    let ok = || Json(json!({"code": 0, "message": "success", "data": "ok"}));
    let success = || Json(json!({"code": 0, "message": "success", "data": true}));
    vec![
        (
            "curl -d 'serviceName=test_service' -d 'ip=127.0.0.1' -d 'port=8090' -d 'weight=0.9' \
             -d 'ephemeral=true' -X POST 'http://127.0.0.1:8848/nacos/v2/ns/instance'",
            ok(),
        ),
        (
            "curl -d 'serviceName=test_service' -d 'ip=127.0.0.1' -d 'port=8090' -d 'weight=0.7' \
             -d 'ephemeral=true' -X PUT 'http://127.0.0.1:8848/nacos/v2/ns/instance'",
            ok(),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v2/ns/instance?serviceName=test_service&\
             ip=127.0.0.1&port=8090'",
            Json(json!({"code": 0, "data": {"ip": "127.0.0.1", "port": 8090, "weight": 0.7,
                "serviceName": "DEFAULT_GROUP@@test_service"}})),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v2/ns/instance/list?serviceName=test_service'",
            Json(json!({"code": 0, "data": {"groupName": "DEFAULT_GROUP",
                "hosts": [{"port": 8090}]}})),
        ),
        (
            "curl -d 'serviceName=test_service' -d 'ip=127.0.0.1' -d 'port=8090' \
             -d 'ephemeral=true' -X DELETE 'http://127.0.0.1:8848/nacos/v2/ns/instance'",
            ok(),
        ),
        (
            "curl -d 'serviceName=v2_service' -X POST 'http://127.0.0.1:8848/nacos/v2/ns/service'",
            ok(),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v2/ns/service?serviceName=v2_service'",
            Json(json!({"code": 0, "data": {"serviceName": "v2_service", "ephemeral": false}})),
        ),
        ("curl -X DELETE 'http://127.0.0.1:8848/nacos/v2/ns/service?serviceName=v2_service'", ok()),
        (
            "curl -d 'namespaceId=test_namespace' -d 'namespaceName=test' \
             -X POST 'http://127.0.0.1:8848/nacos/v2/console/namespace'",
            success(),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v2/console/namespace?\
             namespaceId=test_namespace'",
            Json(json!({"code": 0, "data": {"namespaceShowName": "test"}})),
        ),
        (
            "curl -d 'namespaceId=test_namespace' \
             -X DELETE 'http://127.0.0.1:8848/nacos/v2/console/namespace'",
            success(),
        ),
    ]
}

/// Examples from <https://nacos.io/docs/v3.0/quickstart/quick-start> and from the v3 admin API.
fn v3_examples() -> Vec<CurlExample> {
    let ok = || Json(json!({"code": 0, "message": "success", "data": "ok"}));
    vec![
        (
            "curl -X POST 'http://127.0.0.1:8848/nacos/v3/client/ns/instance?\
             serviceName=quickstart.test.service&ip=127.0.0.1&port=8080'",
            ok(),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v3/client/ns/instance/list?\
             serviceName=quickstart.test.service'",
            Json(json!({"code": 0, "data": [{"ip": "127.0.0.1", "port": 8080}]})),
        ),
        (
            "curl -X POST 'http://127.0.0.1:8848/nacos/v3/client/ns/instance?heartBeat=true&\
             serviceName=quickstart.test.service&ip=127.0.0.1&port=8080'",
            ok(),
        ),
        (
            "curl -X POST 'http://127.0.0.1:8848/nacos/v3/admin/cs/config?\
             dataId=quickstart.test.config&groupName=test&content=HelloWorld'",
            Json(json!({"code": 0, "data": true})),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v3/client/cs/config?\
             dataId=quickstart.test.config&groupName=test'",
            Json(json!({"code": 0, "data": {"content": "HelloWorld", "resultCode": 200}})),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v3/admin/cs/config/list?pageNo=1&pageSize=9&\
             dataId=quickstart.test.config&groupName=test&namespaceId=public'",
            Json(json!({"code": 0, "data": {"totalCount": 1}})),
        ),
        (
            "curl -X DELETE 'http://127.0.0.1:8848/nacos/v3/admin/cs/config?\
             dataId=quickstart.test.config&groupName=test'",
            Json(json!({"code": 0, "data": true})),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v3/client/cs/config?\
             dataId=quickstart.test.config&groupName=test'",
            Json(json!({"code": 20004, "data": null})),
        ),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v3/admin/ns/service/list?pageNo=1&\
             pageSize=9&serviceNameParam=quickstart'",
            Json(json!({"code": 0, "data": {"totalCount": 1,
                "pageItems": [{"name": "quickstart.test.service", "ipCount": 1}]}})),
        ),
        (
            "curl -X DELETE 'http://127.0.0.1:8848/nacos/v3/client/ns/instance?\
             serviceName=quickstart.test.service&ip=127.0.0.1&port=8080'",
            ok(),
        ),
    ]
}

fn examples_without_auth() -> Vec<CurlExample> {
    vec![
        (
            "curl -X GET '127.0.0.1:8848/nacos/v1/ns/operator/metrics'",
            Json(json!({"status": "UP"})),
        ),
        ("curl -X GET 'http://127.0.0.1:8848/nacos/v1/console/health/readiness'", Text("OK")),
        (
            "curl -X GET 'http://127.0.0.1:8848/nacos/v3/admin/core/state/readiness'",
            Json(json!({"code": 0, "data": "ok"})),
        ),
    ]
}

fn examples_requiring_auth() -> Vec<CurlExample> {
    [
        v1_config_examples(),
        v1_instance_examples(),
        v1_service_examples(),
        v2_config_examples(),
        v2_naming_examples(),
        v3_examples(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

#[test]
fn documented_examples_work_without_authentication() {
    if !has_curl() {
        return;
    }
    let server = Server::start();
    for (example, expected) in examples_without_auth().into_iter().chain(examples_requiring_auth())
    {
        assert_reply(example, &run_curl(&server, example, ""), &expected);
    }
}

#[test]
fn documented_examples_work_with_authentication() {
    if !has_curl() {
        return;
    }
    let auth = AuthServer::start();
    let server = &auth.server;
    for (example, expected) in examples_without_auth() {
        assert_reply(example, &run_curl(server, example, ""), &expected);
    }
    let mut token = String::new();
    for login in ["v1/auth/login", "v1/auth/users/login", "v3/auth/user/login"] {
        let wrong = format!(
            "curl -X POST 'http://127.0.0.1:8848/nacos/{login}' -d 'username=nacos&password=nacos'"
        );
        assert_reply(&wrong, &run_curl(server, &wrong, ""), &Rejection(403, "User not found"));
        let valid = format!(
            "curl -X POST '127.0.0.1:8848/nacos/{login}' -d 'username=nacos' \
             -d 'password=first-secret'"
        );
        let reply = run_curl(server, &valid, "");
        let fields = json!({"tokenTtl": 18000, "globalAdmin": true, "username": "nacos"});
        assert_reply(&valid, &reply, &Json(fields));
        let login_response: Value = serde_json::from_str(&reply.1).expect("JSON");
        token = login_response["accessToken"].as_str().expect("a token").to_owned();
    }
    let headers =
        [format!("-H 'accessToken: {token}'"), format!("-H 'Authorization: Bearer {token}'")];
    for (at, (example, expected)) in examples_requiring_auth().into_iter().enumerate() {
        let (status, body) = run_curl(server, example, "");
        assert!(status == 403 && body.contains("User not found"), "{example}\n{status} {body}");
        let command = match example.contains('?') {
            true => example.replacen('?', &format!("?accessToken={token}&"), 1),
            false => format!("{example} {}", headers[at % 2]),
        };
        assert_reply(&command, &run_curl(server, &command, ""), &expected);
    }
}

#[test]
fn common_curl_options_are_supported() {
    if !has_curl() {
        return;
    }
    let server = shared_server();
    let home = Directory::new("curl");
    let content = home.path().join("content");
    std::fs::write(&content, vec![b'x'; 1_500_000]).expect("write a long content");
    let content = content.display();
    let url = "'http://127.0.0.1:8848/nacos/v1/cs/configs?dataId=curl.long&group=curl'";
    // For more than a megabyte `curl` waits for `100 Continue`.
    let publish = format!("curl -X POST {url} --data-urlencode content@{content}");
    assert_reply(&publish, &run_curl(&server, &publish, ""), &Text("true"));
    let copy = home.path().join("copy");
    let fetch = format!("curl --compressed -o {} {url}", copy.display());
    assert_eq!(run_curl(&server, &fetch, "").0, 200);
    assert_eq!(std::fs::read(&copy).expect("a copy").len(), 1_500_000);
    let parts = format!("curl -X POST {url} -F content=short -F 'type=text'");
    assert_reply(&parts, &run_curl(&server, &parts, ""), &Text("true"));
    // curl offers an upgrade to HTTP/2, and the server continues with HTTP/1.1.
    let upgrade = format!("curl --http2 {url}");
    assert_reply(&upgrade, &run_curl(&server, &upgrade, ""), &Text("short"));
    let chunked = format!("curl -X POST {url} -H 'Transfer-Encoding: chunked' -d content=chunked");
    assert_reply(&chunked, &run_curl(&server, &chunked, ""), &Text("true"));
    let old = format!("curl --http1.0 {url}");
    assert_reply(&old, &run_curl(&server, &old, ""), &Text("chunked"));
    let (status, head) = run_curl(&server, &format!("curl -I {url}"), "");
    assert!(status == 200 && head.to_lowercase().contains("content-length: 7"), "{head}");
}
