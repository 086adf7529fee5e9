//! Tests Dapr's name resolver and configuration store (`dapr.md`) through `dapr/main.go`.

use crate::tools::has_tool;
use nacre_testkit::http::mock::StatusServer;
use nacre_testkit::http::{get_text, send_ok};
use nacre_testkit::prepared::tool_command;
use nacre_testkit::process::Process;
use nacre_testkit::server::{Server, binary, free_port};
use nacre_testkit::wait::until;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::{ChildStdout, Command, Stdio};

struct DaprComponent {
    process: Process,
    output: BufReader<ChildStdout>,
}

impl DaprComponent {
    fn start(kind: &str, argument: &str) -> Result<Self, String> {
        let mut command = tool_command("dapr");
        command.args([kind, argument]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = Process(command.spawn().expect("run the component"));
        let output = BufReader::new(process.0.stdout.take().expect("a pipe"));
        let mut component = Self { process, output };
        component.read_response().map(|_| component)
    }

    fn read_response(&mut self) -> Result<Value, String> {
        let mut line = String::new();
        self.output.read_line(&mut line).expect("a line");
        let mut response: Value = serde_json::from_str(&line).expect("a response");
        match response["error"].as_str() {
            Some(error) => Err(error.to_owned()),
            None => Ok(response["value"].take()),
        }
    }

    fn call(&mut self, command: &str) -> Result<Value, String> {
        writeln!(self.process.0.stdin.as_mut().expect("a pipe"), "{command}").expect("write");
        self.read_response()
    }

    fn close(mut self) {
        self.process.0.stdin = None;
        assert_eq!(self.read_response(), Ok(json!("closed")));
    }
}

fn post(server: &Server, target: &str) {
    send_ok(server, "POST", target);
}

fn request_count(server: &Server, route: &str) -> f64 {
    let page = get_text(server.http_port(), "/metrics").expect("the metrics");
    let lines = page.lines().filter(|line| line.contains("_count{") && line.contains(route));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
}

#[test]
#[ignore = "slow: tests/run --all"]
fn dapr_consul_resolver_registers_resolves_and_deregisters() {
    if !has_tool("dapr") {
        return;
    }
    let settings = ["-D", "nacre.consul.enabled=true", "-D", "nacos.core.auth.enabled=true"];
    let server = Server::start_with(&settings);
    post(&server, "/nacos/v3/auth/user/admin?password=first-secret");
    let healthz = StatusServer::start(204);
    let start = |token: &str, dapr_port: u16, mut configuration: Value| {
        configuration["client"] =
            json!({"address": server.address(), "token": token, "datacenter": "dev"});
        let instance = json!({
            "AppID": "orders", "Address": "127.0.0.1", "AppPort": 8080,
            "DaprHTTPPort": healthz.port(), "DaprInternalPort": dapr_port,
        });
        let metadata = json!({"Instance": instance, "Configuration": configuration});
        DaprComponent::start("resolver", &metadata.to_string())
    };
    let error = start("nacos:wrong", 1, json!({})).err().expect("a wrong password");
    assert!(error.contains("403"), "{error}");
    let start = |port, configuration| start("nacos:first-secret", port, configuration).unwrap();
    let mut callers = [start(1, json!({})), start(1, json!({"useCache": true}))];
    let all_resolve = |callers: &mut [DaprComponent; 2], expected: Result<&str, &str>| {
        for caller in callers {
            until(&format!("{expected:?}"), || match (caller.call("resolve orders"), expected) {
                (Ok(address), Ok(expected)) => address == expected,
                (Err(error), Err(expected)) => error.contains(expected),
                _ => false,
            });
        }
    };
    all_resolve(&mut callers, Err("no healthy services"));

    let registers = json!({"selfRegister": true, "selfDeregister": true});
    let killed = start(50_002, registers.clone());
    all_resolve(&mut callers, Ok("127.0.0.1:50002"));
    let queries = || request_count(&server, "/v1/health/service/");
    until("a resolution from the cache", || {
        let before = queries();
        assert_eq!(callers[1].call("resolve orders"), Ok(json!("127.0.0.1:50002")));
        before > 0.0 && queries() == before
    });

    // The sidecar restarts with the same ID and another internal port.
    drop(killed);
    let restarted = start(50_003, registers);
    all_resolve(&mut callers, Ok("127.0.0.1:50003"));
    restarted.close();
    all_resolve(&mut callers, Err("no healthy services"));
    let watches = request_count(&server, "/v1/health/state/any");
    assert!((2.0..50.0).contains(&watches), "{watches} blocking queries for a few changes");
}

#[test]
#[ignore = "slow: tests/run --all"]
fn dapr_redis_config_store_reads_and_subscribes_through_the_agent() {
    if !has_tool("dapr") {
        return;
    }
    let server = Server::start();
    let publish = |data_id: &str, content: &str| {
        let config = format!("dataId={data_id}&group=DEFAULT_GROUP&content={content}");
        post(&server, &format!("/nacos/v1/cs/configs?{config}"));
    };
    publish("color", "blue");
    publish("size", "large");
    publish("unlisted", "hidden");
    let redis = format!("127.0.0.1:{}", free_port());
    let mut agent = Command::new(binary());
    agent.args(["agent", "--server", &server.address(), "--redis", &redis]);
    agent.args(["--config", "color", "--config", "size", "--config", "missing"]);
    let _agent = Process(agent.current_dir(server.home()).spawn().expect("run the agent"));
    until("the agent listens", || TcpStream::connect(&redis).is_ok());

    let mut store = DaprComponent::start("configuration", &redis).unwrap();
    until("all configs", || store.call("get") == Ok(json!({"color": "blue", "size": "large"})));
    assert_eq!(store.call("get color missing"), Ok(json!({"color": "blue"})));

    // If `subscribe` is given no keys, the Dapr component subscribes to a key pattern.
    for (command, key) in [("subscribe color", "color"), ("subscribe", "size")] {
        store.call(command).unwrap();
        let mut update = || store.call("updates").unwrap()[key].take();
        // Dapr's subscribe call returns before the subscription is active.
        let mut version = 0;
        until("the subscription is active", || {
            version += 1;
            publish(key, &format!("v{version}"));
            !update().is_null()
        });
        publish(key, "final");
        until("the last update", || update() == "final");
    }

    publish("color", "a%7C%7Cb");
    until("an error instead of a truncated value", || match store.call("get color") {
        Ok(items) => {
            assert_eq!(items, json!({"color": "final"}));
            false
        }
        Err(error) => error.contains("||"),
    });
}
