//! A machine whose clock is wrong: the revisions and times that clients see never go back, and
//! follow the clock once it is right.

use crate::crash::configs::{Outcome, connect, publish_sized, until};
use crate::crash::shim;
use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::server::{Directory, Server};
use serde_json::json;
use std::fs;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

const DAY_S: i64 = 86_400;

/// A server whose machine has a shifted clock.
struct Shifted {
    server: Server,
    shift: PathBuf,
}

impl Shifted {
    /// `None` without a C compiler; the test is then skipped with a message.
    fn start(seconds: i64) -> Option<Self> {
        let home = Directory::new("clock");
        let library = shim::build(home.path(), "clock_shift.c")?;
        let shift = home.path().join("shift");
        fs::write(&shift, seconds.to_string()).expect("set the clock");
        let named = shim::text(&shift);
        let environment = [("LD_PRELOAD", library.as_str()), ("NACRE_CLOCK_SHIFT", &named)];
        Some(Self { server: Server::start_in(home, &[], &environment), shift })
    }

    /// Replaces the file atomically: the server may read it at any moment.
    fn set(&self, seconds: i64) {
        let new = self.shift.with_extension("new");
        fs::write(&new, seconds.to_string()).expect("write the clock");
        fs::rename(new, &self.shift).expect("set the clock");
    }

    /// The `lastRefTime` that a subscriber gets after one more registration.
    fn revision(&self) -> i64 {
        let client = Client::connect(self.server.grpc_address(), Profile::default());
        let client = client.expect("connect");
        let service = ServiceName::public("timed");
        client.register(&service, &instance("10.0.0.1", 1, &[])).expect("register");
        client.subscribe(&service, "").expect("subscribe").last_ref_time
    }

    /// The `lastModified` of a config that is published now.
    fn published_ms(&self, number: u64) -> i64 {
        let client = connect(self.server.grpc_address()).expect("connect");
        assert_eq!(publish_sized(&client, "timed", number, 100), Outcome::Done);
        let body = json!({"dataId": "timed", "group": "CRASH", "tenant": ""}).to_string();
        let answer = client.call_raw("ConfigQueryRequest", body.as_bytes(), &[]).expect("query");
        answer.json().expect("JSON")["lastModified"].as_i64().expect("a number")
    }

    /// Waits until the server's time follows the machine's clock again.
    fn is_right_again(&self) {
        let mut number = 1_000;
        until("time follows the clock", || {
            let now_ms = machine_ms();
            number += 1;
            (now_ms..now_ms + 60_000).contains(&self.published_ms(number))
        });
    }
}

fn machine_ms() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    i64::try_from(now.as_millis()).expect("before the end of time")
}

#[test]
fn nothing_goes_back_when_a_restart_finds_an_earlier_clock() {
    let Some(mut shifted) = Shifted::start(0) else { return };
    let (mut revision, mut published_ms) = (shifted.revision(), shifted.published_ms(0));
    for (number, seconds) in [(1, -10), (2, -DAY_S / 2), (3, -400 * DAY_S)] {
        if number == 2 {
            assert!(shifted.server.terminate().success());
        } else {
            shifted.server.kill();
        }
        shifted.set(seconds);
        shifted.server.start_again();
        let (later, later_ms) = (shifted.revision(), shifted.published_ms(number));
        assert!(later > revision, "{seconds} s: revision {later} after {revision}");
        assert!(later_ms >= published_ms, "{seconds} s: {later_ms} after {published_ms}");
        (revision, published_ms) = (later, later_ms);
    }
    shifted.set(0);
    shifted.is_right_again();
    assert!(shifted.revision() > revision);
}

#[test]
fn a_clock_that_is_set_after_the_start_is_followed() {
    let Some(shifted) = Shifted::start(-20_000 * DAY_S) else { return };
    assert!(shifted.published_ms(0) < machine_ms() - 19_999 * DAY_S * 1_000);
    let revision = shifted.revision();
    shifted.set(0);
    shifted.is_right_again();
    assert!(shifted.revision() > revision + 19_999 * DAY_S * 1_000);
}
