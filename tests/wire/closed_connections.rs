//! Sockets that the kernel keeps after connections have ended, while others stay open.

use nacre_loadgen::scenario::Target;
use nacre_loadgen::scenario::closes::{self, Plan};
use nacre_testkit::server::Server;
use std::time::Duration;

/// On another Linux kernel: `tuning/kernels/try`.
#[test]
fn closed_connections_leave_no_socket_whoever_closes_first() {
    let server = Server::start();
    let patience = Duration::from_secs(60);
    let plan = Plan { stay: 10, connections: 2_000, patience, alone: false };
    let report = closes::run(&plan, &Target::new("nacre", server.grpc_address())).unwrap();
    assert!(report.is_clean(), "{}", report.text());
}
