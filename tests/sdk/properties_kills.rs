//! The newest release of every SDK must keep working while its server is killed and restarted.

use std::sync::OnceLock;
use std::sync::mpsc::{Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::sdk::driver::{GROUP, Instance, SdkDriver, instance_set, is_rust_sdk};
use nacre_testkit::server::Server;

/// Number of kills, unless `NACRE_SDK_KILLS` is set. The Python SDK needs up to 30 s per kill.
const KILLS: u32 = 2;
/// SDKs must have reconnected, and no call may fail, this long after the server is ready. The test
/// prints the actual time: about 1 s for Java, Go, Python and npm, 4 s for Rust.
const RECONNECT_TIMEOUT: Duration = nacre_testkit::wait::WAIT;
/// A client without a failed call for this long counts as connected.
const STABLE_PERIOD: Duration = Duration::from_secs(2);
/// Pause between rounds of calls. The Go SDK reads a config at most five times per second.
const PAUSE: Duration = Duration::from_millis(250);

/// One client registers and publishes, another subscribes and listens, and a third is created while
/// the server starts. The server is killed during the calls. Afterwards, calls fail only until the
/// SDK has reconnected, and the subscriber gets later changes.
pub fn survives_server_kills(sdk: &str) {
    let kills = std::env::var("NACRE_SDK_KILLS").map_or(KILLS, |kills| {
        kills.parse().unwrap_or_else(|_| panic!("NACRE_SDK_KILLS={kills} is not a number"))
    });
    let mut server = Server::start();
    let mut worker = connect_naming_and_config(sdk, &server);
    let mut listener = connect_naming_and_config(sdk, &server);
    worker.publish("shared", "before the first kill");
    listener.subscribe("orders");
    listener.listen("shared");
    for kill in 1..=kills {
        let mut newcomer = SdkDriver::start(sdk);
        let (started_tx, started_rx) = channel();
        let ready = OnceLock::new();
        let (failed_for, connected_after) = thread::scope(|scope| {
            let work = scope.spawn(|| call_until_stable(&mut worker, started_tx, &ready));
            started_rx.recv().expect("the worker's first calls succeed");
            server.kill();
            let address = server.address();
            let newcomer = scope.spawn(|| connect_during_startup(&mut newcomer, address, &ready));
            server.start_again();
            ready.set(Instant::now()).expect("set once");
            (work.join().expect("the worker"), newcomer.join().expect("the newcomer"))
        });
        let word = format!("after kill {kill}");
        let instance = Instance::new(1, &word);
        worker.register("orders", &instance);
        listener.wait_push("orders", &instance_set(&[&instance]));
        worker.publish("shared", &word);
        // The Rust SDK resends its listeners only every 60 s; `properties_config` tests that.
        if !is_rust_sdk(sdk) {
            listener.wait_content("shared", Some(&word));
        }
        let notified_after = ready.get().expect("set above").elapsed();
        eprintln!(
            "{sdk}, kill {kill} of {kills}: ready, then calls failed for {failed_for:.1?}, a new \
             client worked after {connected_after:.1?}, the subscriber was told after {notified_after:.1?}"
        );
    }
}

fn connect_naming_and_config(sdk: &str, server: &Server) -> SdkDriver {
    let mut driver = SdkDriver::connect(sdk, server);
    driver.call_ok("connect_config", json!({"server": server.address()}));
    driver
}

/// Makes calls until the server is ready and none has failed for `STABLE_PERIOD`. Returns the time
/// from readiness to the last failure.
fn call_until_stable(
    worker: &mut SdkDriver,
    started_tx: Sender<()>,
    ready: &OnceLock<Instant>,
) -> Duration {
    let mut failed_for = Duration::ZERO;
    let mut last_failure = None;
    for number in 0.. {
        for (op, request) in workload_requests(number) {
            let outcome = worker.call(op, request);
            if outcome.as_ref().is_ok_and(|result| is_expected_op_result(op, result)) {
                continue;
            }
            assert!(number > 0, "{op} fails before the kill: {outcome:?}");
            last_failure = Some(Instant::now());
            let Some(ready) = ready.get() else { continue };
            failed_for = ready.elapsed();
            assert!(failed_for < RECONNECT_TIMEOUT, "{op} fails after {failed_for:?}: {outcome:?}");
        }
        if number == 0 {
            started_tx.send(()).expect("the receiver is alive");
        }
        let stable_since =
            ready.get().map(|ready| last_failure.map_or(*ready, |at| at.max(*ready)));
        if stable_since.is_some_and(|since| since.elapsed() >= STABLE_PERIOD) {
            return failed_for;
        }
        thread::sleep(PAUSE);
    }
    unreachable!("the loop returns or panics")
}

fn workload_requests(number: u32) -> [(&'static str, Value); 4] {
    let service = json!({"service": "orders", "group": GROUP});
    let config = json!({"data_id": "shared", "group": GROUP});
    let (mut instance, mut content) = (service.clone(), config.clone());
    instance["ip"] = "192.0.2.1".into();
    instance["port"] = 8000.into();
    instance["metadata"] = json!({"number": number.to_string()});
    content["content"] = format!("at work {number}").into();
    [("register", instance), ("query", service), ("publish", content), ("get", config)]
}

fn is_expected_op_result(op: &str, result: &Value) -> bool {
    match op {
        "query" => result.is_array(),
        "publish" => *result == true,
        "get" => result.is_string(),
        _ => true,
    }
}

/// Creates a client while the server starts, retrying failed calls as an application would. Returns
/// the time from server readiness to the first successful registration.
fn connect_during_startup(
    newcomer: &mut SdkDriver,
    server: String,
    ready: &OnceLock<Instant>,
) -> Duration {
    let instance = json!({
        "service": "newcomers", "group": GROUP, "ip": "192.0.2.2", "port": 8000, "metadata": {},
    });
    for (op, request) in [("connect", json!({"server": server})), ("register", instance)] {
        while let Err(reason) = newcomer.call(op, request.clone()) {
            let waited = ready.get().map(Instant::elapsed).unwrap_or_default();
            assert!(waited < RECONNECT_TIMEOUT, "{op} fails after {waited:?}: {reason}");
            thread::sleep(PAUSE);
        }
    }
    ready.get().map(Instant::elapsed).unwrap_or_default()
}
