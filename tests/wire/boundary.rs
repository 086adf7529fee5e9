//! Sends boundary values in every field of every API. Each must get a response, without a panic.
//!
//! Requests are generated, so new routes and fields are covered automatically. HTTP requests come
//! from the OpenAPI document, typed API requests from the `.proto` files, and Nacos gRPC requests
//! from SDK recordings. `NACRE_BOUNDARY_SEED` selects other values.

mod grpc;
pub(super) mod http;
mod largest;

use crate::wire::support::metric;
use nacre_testkit::random::Random;
use nacre_testkit::server::Server;

/// Default value of every name field that is not under test.
const NAME: &str = "b";

/// A loopback address, because the server connects to persistent instances for health checks.
const IP: &str = "127.0.0.1";

const NUMBERS: [&str; 12] = [
    "-1",
    "0",
    "2147483647",
    "9223372036854775807",
    "-9223372036854775808",
    "65536",
    "2147483648",
    "4294967296",
    "18446744073709551615",
    "1e999",
    "NaN",
    "1e-320",
];

/// Values to try in one field: the most dangerous ones, and a few others chosen by the seed.
struct BoundaryValues {
    random: Random,
    strings: Vec<String>,
}

impl BoundaryValues {
    fn new() -> Self {
        let seed = std::env::var("NACRE_BOUNDARY_SEED").map_or(1, |seed| seed.parse().unwrap());
        println!("NACRE_BOUNDARY_SEED={seed}");
        let long = "x".repeat(65_536);
        let mut strings = vec![
            long.clone(),
            "a\0b".to_owned(),
            // Truncating this string at a power of two splits a UTF-8 character.
            format!("x{}", "\u{1f600}".repeat(300)),
            long[1..].to_owned(),
            format!("{long}@@{long}"),
            format!("{long}>>{long}>>{long}"),
            format!("{long}##{long}@@{long}"),
            format!("{long}\u{2}{long}\u{2}x\u{2}{long}\u{1}"),
            format!("k={long}"),
            "[".repeat(20_000),
            "*a".repeat(2_000),
            ",".repeat(70_000),
            "\u{1}".repeat(70_000),
        ];
        for field in ["ip", "serviceName", "cluster", "clusterName", "type", "path", "expression"] {
            let object = format!(r#"{{"ip":"{IP}","port":1,"type":"HTTP","{field}":"{long}"}}"#);
            strings.extend([format!("[{object}]"), object]);
        }
        let short =
            ["", " ", "\r\n", "@@", "*", "%", "../..", "{}", "[]", "[{}]", "null", "\u{feff}"];
        strings.extend(short.into_iter().chain(NUMBERS).map(str::to_owned));
        Self { random: Random::new(seed), strings }
    }

    fn boundary_strings(&mut self) -> Vec<String> {
        pick_values(&mut self.random, &self.strings, 3)
    }

    fn numbers(&mut self) -> Vec<String> {
        pick_values(&mut self.random, &NUMBERS.map(str::to_owned), 5)
    }
}

/// Picks the first `always` values and two random others, or all if `NACRE_BOUNDARY_ALL` is set.
fn pick_values(random: &mut Random, values: &[String], always: usize) -> Vec<String> {
    if std::env::var_os("NACRE_BOUNDARY_ALL").is_some() {
        return values.to_vec();
    }
    let (first, others) = values.split_at(always);
    let chosen = (0..2).map(|_| others[random.below(others.len() as u64) as usize].clone());
    first.iter().cloned().chain(chosen).collect()
}

fn run_with_validation_on_and_off(
    send: impl Fn(&Server, &mut BoundaryValues) -> usize,
    requests_min: usize,
) {
    let mut values = BoundaryValues::new();
    for is_checked in [true, false] {
        let setting = format!("nacos.core.param.check.enabled={is_checked}");
        let server = Server::start_with(&["-D", &setting, "-D", "nacre.memory.limit=1GiB"]);
        let requests = send(&server, &mut values);
        assert!(requests >= requests_min, "only {requests} requests were generated");
        assert_eq!(metric(&server, "nacre_panics_recovered_total"), 0.0, "{}", server.log_tail());
    }
}

fn abbreviate(text: &str) -> String {
    format!("{:?} ({} bytes)", text.chars().take(40).collect::<String>(), text.len())
}
