//! Runs the interop clients of gRPC libraries, with all test cases that need no cloud credentials.

use std::net::TcpListener;

use nacre_testkit::http2_peer;
use nacre_testkit::prepared::{has_tool, run};

const CASES: [&str; 16] = [
    "empty_unary",
    "large_unary",
    "client_streaming",
    "server_streaming",
    "ping_pong",
    "empty_stream",
    "timeout_on_sleeping_server",
    "cancel_after_begin",
    "cancel_after_first_response",
    "status_code_and_message",
    "special_status_message",
    "custom_metadata",
    "unimplemented_method",
    "unimplemented_service",
    "rpc_soak",
    "channel_soak",
];

/// The interop test cases that only the Java client implements.
const COMPRESSION_CASES: [&str; 4] = [
    "client_compressed_unary",
    "server_compressed_unary",
    "client_compressed_streaming",
    "server_compressed_streaming",
];

/// Longer soak test timeouts: a busy machine may exceed the default of one second per call.
const SOAK_TIMEOUTS: [&str; 2] =
    ["--soak_per_iteration_max_acceptable_latency_ms=60000", "--soak_overall_timeout_seconds=60"];

#[allow(clippy::disallowed_methods, reason = "the server blocks")]
fn start_server() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = listener.local_addr().expect("an address").port();
    std::thread::spawn(move || http2_peer::serve(listener));
    port.to_string()
}

#[test]
#[ignore = "slow: tests/run --all"]
fn go_client_passes_all_cases() {
    if !has_tool("interopgo") {
        return;
    }
    let port = start_server();
    for case in CASES {
        let server = ["--server_host", "127.0.0.1", "--server_port", &port];
        let (is_ok, output) =
            run("interopgo", &[&server[..], &SOAK_TIMEOUTS, &["--test_case", case]].concat());
        assert!(is_ok, "{case}: {output}");
    }
}

#[test]
fn java_client_passes_all_cases() {
    if !has_tool("interopjava") {
        return;
    }
    let port = format!("--server_port={}", start_server());
    let options = ["--server_host=127.0.0.1", &port, "--use_tls=false"];
    let arguments = [&options[..], &SOAK_TIMEOUTS, &["--"], &CASES, &COMPRESSION_CASES].concat();
    let (is_ok, output) = run("interopjava", &arguments);
    assert!(is_ok, "{output}");
    assert_eq!(
        output.matches("Test completed.").count(),
        CASES.len() + COMPRESSION_CASES.len(),
        "{output}"
    );
}
