//! Closed connections must leave no sockets in the kernel, even while other connections stay open.

use nacre_loadgen::scenario::Target;
use nacre_loadgen::scenario::closes::{self, Plan};
use nacre_testkit::server::Server;
use std::time::Duration;

/// Use `tuning/kernels/try` to run this on another Linux kernel.
#[test]
fn no_socket_leaks_whichever_side_closes_first() {
    let server = Server::start();
    let timeout = Duration::from_secs(60);
    let plan = Plan { idle_clients: 10, connections: 2_000, timeout, is_dedicated_host: false };
    let report = closes::run(&plan, &Target::new("nacre", server.grpc_address())).unwrap();
    assert!(report.is_success(), "{}", report.render());
}
