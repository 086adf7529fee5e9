//! Tests with a wrong system clock: revisions never decrease, and timestamps and tokens follow the
//! clock once it is corrected.

use crate::crash::configs::{WriteResult, connect, publish_sized, until};
use crate::crash::shim;
use nacre_client::{ServiceName, instance};
use nacre_testkit::server::{Directory, Server, binary};
use nacre_testkit::tool::run_ok;
use nacre_testkit::{grpc, http};
use serde_json::json;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

const DAY_S: i64 = 86_400;

struct SkewedServer {
    server: Server,
    shift: PathBuf,
}

impl SkewedServer {
    /// Starts a server whose clock is shifted by `seconds`; `None` (skip) without a C compiler.
    fn start(seconds: i64) -> Option<Self> {
        Self::start_with(seconds, &[])
    }

    fn start_with(seconds: i64, arguments: &[&str]) -> Option<Self> {
        let home = Directory::new("clock");
        let library = shim::build_library(home.path(), "clock_shift.c")?;
        let shift = home.path().join("shift");
        fs::write(&shift, seconds.to_string()).expect("set the clock");
        let shift_path = shim::path_string(&shift);
        let environment = [("LD_PRELOAD", library.as_str()), ("NACRE_CLOCK_SHIFT", &shift_path)];
        Some(Self { server: Server::start_in(home, arguments, &environment), shift })
    }

    /// Sets the clock shift, atomically, because the server may read it at any moment.
    fn set_shift(&self, seconds: i64) {
        let new = self.shift.with_extension("new");
        fs::write(&new, seconds.to_string()).expect("write the clock");
        fs::rename(new, &self.shift).expect("set the clock");
    }

    /// Registers an instance, and returns the `lastRefTime` that a subscriber then receives.
    fn bump_revision(&self) -> i64 {
        let client = grpc::client(&self.server);
        let service = ServiceName::public("timed");
        client.register(&service, &instance("10.0.0.1", 1, &[])).expect("register");
        client.subscribe(&service, "").expect("subscribe").last_ref_time
    }

    /// Publishes a config, and returns its `lastModified` in Unix milliseconds.
    fn publish_and_get_timestamp(&self, number: u64) -> i64 {
        let client = connect(self.server.grpc_address()).expect("connect");
        assert_eq!(publish_sized(&client, "timed", number, 100), WriteResult::Done);
        let body = json!({"dataId": "timed", "group": "CRASH", "tenant": ""}).to_string();
        let response = client.call_raw("ConfigQueryRequest", body.as_bytes(), &[]).expect("query");
        response.json().expect("JSON")["lastModified"].as_i64().expect("a number")
    }

    fn wait_for_correct_time(&self) {
        let mut number = 1_000;
        until("time follows the clock", || {
            let now_ms = system_time_ms();
            number += 1;
            (now_ms..now_ms + 60_000).contains(&self.publish_and_get_timestamp(number))
        });
    }
}

fn system_time_ms() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    i64::try_from(now.as_millis()).expect("fits in i64")
}

#[test]
fn revisions_and_timestamps_survive_restart_with_earlier_clock() {
    let Some(mut shifted) = SkewedServer::start(0) else { return };
    let (mut revision, mut published_ms) =
        (shifted.bump_revision(), shifted.publish_and_get_timestamp(0));
    for (number, seconds) in [(1, -10), (2, -DAY_S / 2), (3, -400 * DAY_S)] {
        if number == 2 {
            assert!(shifted.server.terminate().success());
        } else {
            shifted.server.kill();
        }
        shifted.set_shift(seconds);
        shifted.server.start_again();
        let (later, later_ms) =
            (shifted.bump_revision(), shifted.publish_and_get_timestamp(number));
        assert!(later > revision, "{seconds} s: revision {later} after {revision}");
        assert!(later_ms >= published_ms, "{seconds} s: {later_ms} after {published_ms}");
        (revision, published_ms) = (later, later_ms);
    }
    shifted.set_shift(0);
    shifted.wait_for_correct_time();
    assert!(shifted.bump_revision() > revision);
}

#[test]
fn time_follows_a_clock_corrected_after_startup() {
    let Some(shifted) = SkewedServer::start(-20_000 * DAY_S) else { return };
    assert!(shifted.publish_and_get_timestamp(0) < system_time_ms() - 19_999 * DAY_S * 1_000);
    let revision = shifted.bump_revision();
    shifted.set_shift(0);
    shifted.wait_for_correct_time();
    assert!(shifted.bump_revision() > revision + 19_999 * DAY_S * 1_000);
}

#[test]
fn a_corrected_clock_makes_valid_tokens_work_again() {
    let arguments = ["-D", "nacos.core.auth.enabled=true"];
    let Some(mut shifted) = SkewedServer::start_with(0, &arguments) else { return };
    http::send_ok(&shifted.server, "POST", "/nacos/v3/auth/user/admin?password=one-1");
    let login = "/nacos/v1/auth/login?username=nacos&password=one-1";
    let response = http::send_ok(&shifted.server, "POST", login).json();
    let token = response["accessToken"].as_str().expect("a token");
    let read = format!("/nacos/v1/cs/configs?dataId=absent&group=g&accessToken={token}");
    let is_accepted =
        |shifted: &SkewedServer| http::send(&shifted.server, "GET", &read).status == 404;
    for restarts in [false, true] {
        shifted.set_shift(DAY_S / 3);
        until("the token looks expired", || !is_accepted(&shifted));
        if restarts {
            shifted.server.kill();
        }
        shifted.set_shift(0);
        if restarts {
            shifted.server.start_again();
        }
        until("the token is accepted", || is_accepted(&shifted));
    }
}

#[test]
fn revisions_track_the_clock_and_do_not_decrease_after_a_restore() {
    let Some(mut shifted) = SkewedServer::start(0) else { return };
    for _ in 0..2 {
        shifted.server.kill_and_restart();
    }
    assert!(shifted.bump_revision() < system_time_ms() + 10_000);

    shifted.set_shift(DAY_S / 3);
    until("revisions are ahead", || shifted.bump_revision() > system_time_ms() + DAY_S * 250);
    let before = shifted.bump_revision();
    shifted.server.kill();
    shifted.set_shift(0);
    let (data, backup) = (shifted.server.home().join("data"), Directory::new("clock-backup"));
    let run = |command: &str| {
        let path = backup.path().join("backup");
        run_ok(Command::new(binary()).arg(command).arg(path).arg("--data").arg(&data));
    };
    run("backup");
    fs::remove_dir_all(&data).expect("lose the data directory");
    run("restore");
    shifted.server.start_again();
    assert!(shifted.bump_revision() > before);
}
