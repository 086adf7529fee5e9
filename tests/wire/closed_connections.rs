//! Sockets that the kernel keeps after connections have ended, while others stay open.

use nacre_loadgen::scenario::Target;
use nacre_loadgen::scenario::closes::{self, Plan};
use nacre_testkit::server::Server;
use std::time::Duration;

/// On another Linux kernel: `tuning/kernels/try`.
#[test]
fn no_socket_is_left_whichever_side_closes_first() {
    let server = Server::start();
    let patience = Duration::from_secs(60);
    let plan = Plan { stay: 10, connections: 2_000, timeout: patience, alone: false };
    let report = closes::run(&plan, &Target::new("nacre", server.grpc_address())).unwrap();
    assert!(report.is_clean(), "{}", report.text());
}
