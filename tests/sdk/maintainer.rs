//! Calls every method of nacos-maintainer-client's config, naming and core services.

use std::process::{Command, Stdio};

use nacre_client::{ServiceName, instance};
use nacre_testkit::grpc;
use serde_json::json;

use nacre_testkit::paths::repository;
use nacre_testkit::server::{Directory, Server};

/// Time limit for the `timeout` command. A normal run takes only a few seconds.
const TIMEOUT_SECONDS: &str = "120";

pub fn assert_every_method_works(sdk: &str) {
    let server = Server::start();
    let service = ServiceName::public("judged");
    let naming = grpc::client(&server);
    naming.subscribe(&service, "").expect("subscribe");
    naming.register(&service, &instance("192.0.2.1", 80, &[])).expect("register");
    let config = grpc::config_client(&server);
    let listen = json!({
        "listen": true,
        "configListenContexts": [{"tenant": "", "group": "JUDGED", "dataId": "judged", "md5": ""}],
    });
    grpc::call_json(&config, "ConfigBatchListenRequest", &listen, &[]);

    let home = Directory::new(sdk);
    let run = repository().join("target/sdk").join(sdk).join("run");
    let output = Command::new("timeout")
        .arg(TIMEOUT_SECONDS)
        .arg(run)
        .arg(server.address())
        .current_dir(home.path())
        .env("HOME", home.path())
        .env("no_proxy", "127.0.0.1")
        .stdin(Stdio::null())
        .output()
        .expect("run the SDK driver");
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(stdout.trim(), "all well", "{stderr}");
}
