//! Tests of a cluster that mirrors another site. `tests/sites` has two clusters and Spring.

use super::availability::ALL;
use nacre_client::{ServiceName, instance};
use nacre_testkit::grpc::client;
use nacre_testkit::server::Server;
use nacre_testkit::testbed::{Testbed, wait_for, wait_until};
use nacre_testkit::tool::run_ok;
use std::fs;
use std::process::Command;

/// Enough for the copy from the peers to take longer than the rest of a start.
const SERVICES: usize = 3_000;

fn run_remote(bed: &Testbed, server: &str, line: &str) -> String {
    let mut command = Command::new(&bed[0].binary);
    run_ok(command.args(line.split(' ')).args(["--server", server]))
}

/// Mirrors the services of the origin's default namespace, as `origin-public`.
pub(super) fn mirror_services(bed: &Testbed, origin: &Server) {
    let (address, token_file) = (origin.address(), bed.path_in_home("token"));
    run_remote(bed, &address, "sharing export all -g * --service * --to-role site");
    fs::write(&token_file, run_remote(bed, &address, "token create site --role site")).unwrap();

    let importer = bed[0].endpoint().http_address().to_string();
    let add = format!("--origin http://{address} --origin-token-file {}", token_file.display());
    run_remote(bed, &importer, &format!("site add origin {add}"));
    run_remote(bed, &importer, "site mirror origin/public");
}

/// The number of instances of the last service in the mirror; an error until the node is ready.
fn mirrored_count(bed: &Testbed, node: usize) -> Result<usize, String> {
    bed[node].endpoint().instance_count(&format!("s{}&namespaceId=origin-public", SERVICES - 1))
}

#[test]
fn a_restarted_node_lists_mirrored_instances_as_soon_as_it_is_ready() {
    let (mut bed, _) = Testbed::start_cluster(&["nacre.cluster.bootstrap=all"]);
    let mut origin = Server::start();
    let provider = client(&origin);
    let padding = "x".repeat(1_000);
    for number in 0..SERVICES {
        let service = ServiceName::public(format!("s{number:04}"));
        let instance = instance("192.0.2.1", 80, &[("padding", &padding)]);
        provider.register(&service, &instance).expect("register");
    }

    mirror_services(&bed, &origin);
    for node in ALL {
        wait_until("the first copy", || mirrored_count(&bed, node) == Ok(1));
    }

    origin.kill();
    for node in ALL {
        bed[node].kill();
        bed[node].start();
        assert_eq!(wait_for("a list", || mirrored_count(&bed, node)), 1, "node {node}");
    }
}
