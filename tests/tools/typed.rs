//! Tests of the typed gRPC API, called by grpcurl, which learns the schema through reflection.

use crate::tools::{TOOL_SECONDS_MAX, has_tool, run};
use nacre_testkit::http::get_text;
use nacre_testkit::paths::repository;
use nacre_testkit::prepared::tool_command;
use nacre_testkit::process::Process;
use nacre_testkit::server::{Directory, Server};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{ChildStdout, Command, Stdio};

const NAMING: &str = "nacre.naming.v1.NamingService";
const CONFIG: &str = "nacre.config.v1.ConfigService";
const EVENTS: &str = "nacre.events.v1.EventService";

fn grpcurl(server: &Server, service: &str, method: &str, request: &Value) -> Result<Value, String> {
    grpcurl_with_args(server, (service, method), request, &[])
}

fn grpcurl_with_args(
    server: &Server,
    (service, method): (&str, &str),
    request: &Value,
    more: &[&str],
) -> Result<Value, String> {
    let (address, request) = (server.grpc_address().to_string(), request.to_string());
    let method = format!("{service}/{method}");
    let options = ["-plaintext", "-max-time", "20", "-emit-defaults", "-d", &request];
    let (is_ok, output) = run("grpcurl", &[&options, more, &[&address, &method]].concat());
    match is_ok {
        true => Ok(serde_json::from_str(&output).expect("a response")),
        false => Err(output),
    }
}

struct GrpcurlStream {
    child: Process,
    responses: serde_json::StreamDeserializer<'static, ResponseReader, Value>,
}

type ResponseReader = serde_json::de::IoRead<BufReader<ChildStdout>>;

impl GrpcurlStream {
    fn open(server: &Server, service: &str, method: &str, request: &Value) -> Self {
        let mut child = tool_command("grpcurl")
            .args(["-plaintext", "-max-time", TOOL_SECONDS_MAX, "-emit-defaults"])
            .args(["-d", &request.to_string(), &server.grpc_address().to_string()])
            .arg(format!("{service}/{method}"))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("run grpcurl");
        let out = BufReader::new(child.stdout.take().expect("a pipe"));
        let responses = serde_json::Deserializer::from_reader(out).into_iter();
        Self { child: Process(child), responses }
    }

    fn next(&mut self) -> Value {
        match self.responses.next() {
            Some(response) => response.expect("a response"),
            None => {
                let mut errors = String::new();
                let mut stderr = self.child.stderr.take().expect("a pipe");
                stderr.read_to_string(&mut errors).expect("a text");
                panic!("the stream has ended: {errors}");
            }
        }
    }

    fn next_matching(&mut self, predicate: impl Fn(&Value) -> bool) -> Value {
        loop {
            let response = self.next();
            if predicate(&response) {
                return response;
            }
        }
    }
}

fn instance_ports(response: &Value) -> Vec<u64> {
    let instances = response["instances"].as_array().into_iter().flatten();
    let mut ports: Vec<u64> = instances.filter_map(|host| host["port"].as_u64()).collect();
    ports.sort_unstable();
    ports
}

fn instance_request(port: u16) -> Value {
    json!({"service": {"name": "orders"}, "instance": {"ip": "192.0.2.1", "port": port}})
}

#[test]
fn typed_clients_register_query_and_are_notified() {
    if !has_tool("grpcurl") {
        return;
    }
    let server = Server::start();
    let orders = json!({"service": {"name": "orders"}});
    let mut watcher = GrpcurlStream::open(&server, NAMING, "Subscribe", &orders);
    assert_eq!(instance_ports(&watcher.next()), [0; 0]);
    let registered = grpcurl(&server, NAMING, "RegisterInstance", &instance_request(80));
    assert_eq!(registered, Ok(json!({"leaseMs": 30_000})));
    let first = watcher.next_matching(|response| instance_ports(response) == [80]);
    let list = "/nacos/v1/ns/instance/list?serviceName=orders";
    let seen = get_text(server.http_port(), list).expect("the list over HTTP");
    assert!(seen.contains(r#""ip":"192.0.2.1","port":80"#), "{seen}");

    let held = GrpcurlStream::open(&server, NAMING, "HoldInstance", &instance_request(81));
    watcher.next_matching(|response| instance_ports(response) == [80, 81]);
    drop(held);
    watcher.next_matching(|response| instance_ports(response) == [80]);

    let after = json!({"service": {"name": "orders"}, "afterRevision": first["revision"]});
    let mut resumed = GrpcurlStream::open(&server, NAMING, "Subscribe", &after);
    assert_eq!(instance_ports(&resumed.next()), [80], "a state newer than afterRevision");
    let found = grpcurl(&server, NAMING, "QueryInstances", &orders).expect("the instances");
    assert_eq!(found["instances"][0]["healthy"], true);
    assert_eq!(grpcurl(&server, NAMING, "RenewLease", &instance_request(80)), Ok(json!({})));
    let names = grpcurl(&server, NAMING, "ListServices", &json!({}));
    assert_eq!(names, Ok(json!({"names": ["orders"], "total": 1})));
    assert_eq!(
        grpcurl(&server, NAMING, "DeregisterInstance", &instance_request(80)),
        Ok(json!({}))
    );
    watcher.next_matching(|response| instance_ports(response).is_empty());
    let error =
        grpcurl(&server, NAMING, "RenewLease", &instance_request(80)).expect_err("it is gone");
    assert!(error.contains("NotFound"), "{error}");
}

/// Runs Python in the directory of its generated modules.
fn python(dir: &Path, arguments: &[&str]) -> Command {
    let mut command = tool_command("grpcio");
    command.current_dir(dir).env("PYTHONPATH", dir).args(arguments);
    command
}

/// Checks that an example client from `proto/README.md` registers, is notified, and recovers after
/// a server restart. `client` is its command, without arguments.
fn check_survives_restart(mut client: Command) {
    let mut server = Server::start();
    let address = server.grpc_address().to_string();
    client.args([&address, "orders", "192.0.2.1", "80"]);
    let mut child = client.stdout(Stdio::piped()).spawn().expect("run the example");
    let mut lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
    // Reads up to a line that starts with `text`, and returns the lines before it.
    let mut until = |text: &str| {
        let mut before = Vec::new();
        for line in lines.by_ref().map_while(Result::ok) {
            if line.to_lowercase().starts_with(text) {
                return before;
            }
            before.push(line);
        }
        panic!("the example printed {before:?}, but not {text}");
    };
    until("instances: 192.0.2.1:80");
    server.kill();
    until("not subscribed: unavailable");
    server.start_again();
    let before = until("instances: 192.0.2.1:80");
    let is_empty = |line: &String| line.starts_with("instances:");
    assert!(!before.iter().any(is_empty), "a restart empties no list: {before:?}");
    child.kill().expect("end the example");
    child.wait().expect("reap the example");
}

fn check_python_example(schema: &str, script: &str) {
    if !has_tool("grpcio") {
        return;
    }
    let protos = concat!(env!("CARGO_MANIFEST_DIR"), "/../proto");
    let home = Directory::new("python");
    let schema = format!("{protos}/{schema}");
    let generate = ["-m", "grpc_tools.protoc", "-I", protos, "--python_out=."];
    let generate = [&generate[..], &["--grpc_python_out=.", &schema]].concat();
    assert!(python(home.path(), &generate).status().expect("run protoc").success());
    check_survives_restart(python(home.path(), &[&format!("{protos}/examples/python/{script}")]));
}

#[test]
fn python_example_survives_a_server_restart() {
    check_python_example("nacre/naming/v1/naming.proto", "client.py");
}

#[test]
fn python_payload_example_survives_a_restart() {
    check_python_example("nacos_grpc_service.proto", "payload.py");
}

#[test]
fn node_example_survives_a_server_restart() {
    if has_tool("grpcjs") {
        let mut client = tool_command("grpcjs");
        client.arg(repository().join("proto/examples/node/client.js"));
        check_survives_restart(client);
    }
}

/// Checks restart recovery of the example client that the `prepare` script has compiled.
fn check_compiled_example(tool: &str) {
    if has_tool(tool) {
        check_survives_restart(tool_command(tool));
    }
}

#[test]
#[ignore = "slow: tests/run --all"]
fn go_example_survives_a_server_restart() {
    check_compiled_example("grpcgo");
}

#[test]
fn java_example_survives_a_server_restart() {
    check_compiled_example("grpcjava");
}

#[test]
#[ignore = "slow: tests/run --all"]
fn rust_example_survives_a_server_restart() {
    check_compiled_example("grpcrust");
}

#[test]
fn typed_clients_publish_conditionally_and_watch() {
    if !has_tool("grpcurl") {
        return;
    }
    let server = Server::start();
    let key = json!({"dataId": "app.yaml"});
    let mut watcher = GrpcurlStream::open(&server, CONFIG, "WatchConfig", &json!({"key": key}));
    assert_eq!(watcher.next()["absent"], true);
    let publish = |content: &str, if_md5: &Value| {
        let request = json!({"key": key, "content": content, "type": "yaml", "ifMd5": if_md5});
        grpcurl(&server, CONFIG, "PublishConfig", &request)
    };
    let first = publish("a: 1", &json!("")).expect("published")["md5"].clone();
    let update = watcher.next();
    assert_eq!((&update["content"], &update["md5"]), (&json!("a: 1"), &first));
    let second = publish("a: 2", &first).expect("the condition holds")["md5"].clone();
    let error = publish("a: 3", &first).expect_err("the MD5 is outdated");
    assert!(error.contains("Aborted"), "{error}");
    let got = grpcurl(&server, CONFIG, "GetConfig", &json!({"key": key})).expect("the content");
    assert_eq!(
        (&got["content"], &got["type"], &got["md5"]),
        (&json!("a: 2"), &json!("yaml"), &second)
    );
    assert_eq!(watcher.next()["content"], "a: 2");
    assert_eq!(grpcurl(&server, CONFIG, "RemoveConfig", &json!({"key": key})), Ok(json!({})));
    assert_eq!(watcher.next()["absent"], true);
    let absent =
        grpcurl(&server, CONFIG, "GetConfig", &json!({"key": key})).expect_err("it is gone");
    assert!(absent.contains("NotFound"), "{absent}");
}

#[test]
fn typed_clients_watch_events_and_resume() {
    if !has_tool("grpcurl") {
        return;
    }
    let server = Server::start();
    let has_events = |response: &Value| response["events"] != json!([]);
    let kinds = json!(["INSTANCE_REGISTERED", "INSTANCE_REMOVED"]);
    let mut watcher = GrpcurlStream::open(&server, EVENTS, "WatchEvents", &json!({"kinds": kinds}));
    assert!(!has_events(&watcher.next()), "no past events are sent");
    let held = GrpcurlStream::open(&server, NAMING, "HoldInstance", &instance_request(80));
    let told = watcher.next_matching(has_events);
    let event = &told["events"][0];
    assert_eq!((&event["kind"], &told["lost"]), (&json!("INSTANCE_REGISTERED"), &json!(false)));
    assert_eq!(event["instance"]["service"]["name"], "orders", "{event}");
    assert_eq!(event["instance"]["instance"]["port"], 80, "{event}");
    assert_eq!(event["instance"]["cause"], "REQUEST", "{event}");
    drop(watcher);
    drop(held);
    let after = json!({"kinds": kinds, "resume": told["resume"]});
    let mut resumed = GrpcurlStream::open(&server, EVENTS, "WatchEvents", &after);
    let told = resumed.next_matching(has_events);
    assert_eq!(told["events"][0]["kind"], "INSTANCE_REMOVED", "{told}");
    assert_eq!(told["lost"], false, "{told}");
    let error =
        grpcurl(&server, EVENTS, "WatchEvents", &json!({"resume": "x"})).expect_err("invalid");
    assert!(error.contains("InvalidArgument") && error.contains("resume"), "{error}");
}

#[test]
fn typed_api_errors_name_the_invalid_field() {
    if !has_tool("grpcurl") {
        return;
    }
    let server = Server::start();
    let with = |field: &str, value: Value| {
        let mut request = instance_request(80);
        request["instance"][field] = value;
        request
    };
    for (request, field) in [
        (json!({}), "service"),
        (json!({"service": {"name": "orders"}}), "instance"),
        (with("port", json!(0)), "instance.port"),
        (with("weight", json!(-1)), "weight"),
        (with("cluster", json!("a b")), "instance.cluster"),
        (json!({"service": {}, "instance": {"ip": "192.0.2.1", "port": 1}}), "service.name"),
    ] {
        let error = grpcurl(&server, NAMING, "RegisterInstance", &request).expect_err(field);
        assert!(error.contains("InvalidArgument") && error.contains(field), "{error}");
    }
}

#[test]
fn typed_calls_require_authentication() {
    if !has_tool("grpcurl") {
        return;
    }
    let server = Server::start_with(&["-D", "nacos.core.auth.enabled=true"]);
    let error =
        grpcurl(&server, NAMING, "RegisterInstance", &instance_request(80)).expect_err("nobody");
    assert!(error.contains("Unauthenticated"), "{error}");
    let error = grpcurl(&server, EVENTS, "WatchEvents", &json!({})).expect_err("nobody");
    assert!(error.contains("Unauthenticated"), "{error}");
    let stdout = server.run_command(&["user", "admin", "--generate"]).stdout;
    let password = stdout.split_whitespace().last().expect("a password");
    let header = format!("password: {password}");
    let login = ["-H", "username: nacos", "-H", &header];
    let register = (NAMING, "RegisterInstance");
    let registered = grpcurl_with_args(&server, register, &instance_request(80), &login);
    assert!(registered.is_ok(), "{registered:?}");
    let wrong = ["-H", "username: nacos", "-H", "password: wrong"];
    let error = grpcurl_with_args(&server, register, &instance_request(80), &wrong)
        .expect_err("a wrong password");
    assert!(error.contains("Unauthenticated"), "{error}");
}
