//! `nacre events`: streams every change with its cause.

use crate::wire::support::*;
use nacre_client::instance;
use nacre_testkit::http::send_ok;
use nacre_testkit::process::Process;
use nacre_testkit::server::{Server, binary};
use nacre_testkit::tool::{data_dir, run_tool};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Lines, Write};
use std::os::unix::net::UnixStream;
use std::process::{ChildStdout, Command, Stdio};

struct EventReader {
    child: Process,
    lines: Lines<BufReader<ChildStdout>>,
}

impl EventReader {
    fn start(server: &Server, more: &[&str]) -> Self {
        let mut command = Command::new(binary());
        command.env_clear().args(["events", "--json", "--data"]).arg(data_dir(server)).args(more);
        let mut child = command.stdout(Stdio::piped()).spawn().expect("the command starts");
        let lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
        Self { child: Process(child), lines }
    }

    fn next_event(&mut self) -> Value {
        loop {
            let line = self.lines.next().expect("another line").expect("text");
            let value: Value = serde_json::from_str(&line).expect("JSON");
            if value["resume"].is_null() {
                return value;
            }
            assert_eq!(value["lost"], false);
        }
    }

    #[track_caller]
    fn assert_next(&mut self, expected: &Value) {
        let event = self.next_event();
        for (name, value) in expected.as_object().expect("an object") {
            assert_eq!(event[name], *value, "{name} of {event}");
        }
    }

    fn read_resume_token(mut self) -> String {
        let line = self.lines.next().expect("a resume line").expect("text");
        let value: Value = serde_json::from_str(&line).expect("JSON");
        value["resume"].as_str().expect("a position").to_owned()
    }
}

#[test]
fn every_change_is_streamed_and_readers_can_resume() {
    let server = Server::start_with(&["--cores", "0"]);
    let mut reader = EventReader::start(&server, &[]);
    let config = "/nacos/v1/cs/configs?dataId=app.yaml&group=G&content=a:1";
    // The first event shows that the node has started recording events.
    let mut number = 0;
    until("events are recorded", || {
        number += 1;
        send_ok(&server, "POST", &format!("{config}{number}"));
        metric(&server, "nacre_events") > 0.0
    });
    let publisher = client(&server);
    publisher.register(&service("orders"), &instance("10.0.0.1", 80, &[])).expect("registered");
    let mut event = reader.next_event();
    while event["kind"] == "config-changed" {
        assert_eq!((&event["data_id"], &event["ip"]), (&json!("app.yaml"), &json!("127.0.0.1")));
        event = reader.next_event();
    }
    assert_eq!(event["kind"], "instance-registered", "{event}");
    assert_eq!((&event["service"], &event["port"]), (&json!("orders"), &json!(80)), "{event}");
    assert_eq!(event["cause"], "request", "{event}");
    let position = reader.read_resume_token();

    drop(publisher);
    send_ok(&server, "DELETE", "/nacos/v1/cs/configs?dataId=app.yaml&group=G");
    let mut resumed = EventReader::start(&server, &["--after", &position]);
    let mut seen = [resumed.next_event(), resumed.next_event()];
    seen.sort_by_key(|event| event["kind"].to_string());
    let [config, instance] = seen;
    assert_eq!((&config["kind"], &config["ip"]), (&json!("config-removed"), &json!("127.0.0.1")));
    assert_eq!(instance["kind"], "instance-removed", "{instance}");
    assert_eq!(instance["cause"], "disconnect", "{instance}");

    let position = resumed.read_resume_token();
    let mut dev = EventReader::start(&server, &["--namespace", "dev", "--after", &position]);
    for namespace in ["public", "dev"] {
        let query = format!("serviceName=beats&ip=10.0.0.2&port=81&namespaceId={namespace}");
        send_ok(&server, "POST", &format!("/nacos/v1/ns/instance?{query}"));
    }
    dev.assert_next(
        &json!({"kind": "instance-registered", "namespace": "dev", "service": "beats"}),
    );
}

#[test]
fn events_command_reports_bad_arguments_and_the_stream_limit() {
    let mut server = Server::start_with(&["--cores", "0"]);
    let data = data_dir(&server);
    run_tool(&data, &["events", "--kind", "dance"])
        .assert_exit(1, "expected one of instance-registered");
    run_tool(&data, &["events", "--after", "dance"]).assert_exit(1, "invalid resume token");
    let mut readers: Vec<_> = (0..4).map(|_| EventReader::start(&server, &[])).collect();
    until("four readers are connected", || {
        // This command can take a reader's stream slot, so restart any reader that was rejected.
        let output = run_tool(&data, &["events", "--after", "dance"]);
        for reader in &mut readers {
            if reader.child.try_wait().expect("its state").is_some() {
                *reader = EventReader::start(&server, &[]);
            }
        }
        output.text.contains("limit of 4 concurrent event streams")
    });
    assert_eq!(run_tool(&data, &["status", "--json"]).json()["state"], "up");
    drop(readers);
    server.kill();
    run_tool(&data, &["events"]).assert_exit(2, "no node is running");
}

#[test]
fn four_streams_are_served_and_the_fifth_is_rejected() {
    let server = Server::start();
    let request = json!({ "events": { "namespaces": [], "kinds": [], "resume": "" } });

    let mut streams = Vec::new();
    for expected in ["part", "part", "part", "part", "refused"] {
        let mut stream =
            UnixStream::connect(data_dir(&server).join("nacre.sock")).expect("a running node");
        writeln!(stream, "{request}").unwrap();

        let line = BufReader::new(&stream).lines().next().expect("a response").unwrap();
        let response: Value = serde_json::from_str(&line).unwrap();
        assert!(response[expected].is_object(), "stream {}: {line}", streams.len() + 1);
        streams.push(stream);
    }
}
