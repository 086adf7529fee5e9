//! The procedures and warnings of `docs/rotation.md`, on one node.

mod api_tokens;
mod certificates;
mod metrics_access;
mod services;
mod signing_key;

use crate::wire::auth::AuthServer;
use nacre_testkit::server::{Directory, Server, binary};
use nacre_testkit::tool::{self, ToolOutput};
use nacre_testkit::wait::until;
use std::fs;
use std::process::Command;

/// A properties file for `--config`.
struct Properties(Directory);

impl Properties {
    fn new(text: &str) -> Self {
        let file = Self(Directory::new("properties"));
        file.write(text);
        file
    }

    fn path(&self) -> String {
        self.0.path().join("application.properties").display().to_string()
    }

    fn write(&self, text: &str) {
        fs::write(self.path(), text).expect("write the settings");
    }

    fn start(&self) -> AuthServer {
        AuthServer::start_with(&["--config", &self.path()])
    }
}

fn nacre(arguments: &[&str]) -> ToolOutput {
    tool::run(Command::new(binary()).args(arguments))
}

fn as_administrator(server: &Server, arguments: &[&str]) -> ToolOutput {
    let mut command = Command::new(binary());
    command.args(arguments).args(["--server", &server.address(), "--user", "nacos"]);
    tool::run(command.env("NACRE_PASSWORD", "first-secret"))
}

/// Waits until `nacre status` has this exit code and text. The node must stay ready.
fn until_status(server: &Server, exit: i32, part: &str) {
    until(&format!("the status {exit} with `{part}`"), || {
        let status = server.run_command(&["status"]);
        status.exit == exit && status.stdout.contains(part)
    });
    server.run_command(&["status", "--ready"]).expect_ok();
}

fn create_token(auth: &AuthServer, name: &str, ttl_s: u32, creator: &str) -> String {
    let form = format!("name={name}&role=of-ci&ttlSeconds={ttl_s}");
    let response = auth.send("POST", "/nacos/v3/auth/token", &form, creator);
    assert_eq!(response.status, 200, "{response:?}");
    response.data()["token"].as_str().expect("a token").to_owned()
}

fn is_accepted(auth: &AuthServer, token: &str) -> bool {
    auth.send("GET", "/nacos/v3/console/nacre/me", "", token).status == 200
}
