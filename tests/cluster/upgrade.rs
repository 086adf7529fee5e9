//! Nodes of an older version are replaced by this one, one after the other, while clients write,
//! provide and watch. `tests/cluster/build_release` builds the older one.

use crate::clients::{Clients, Place, is_whole};
use crate::nodes::Nodes;
use crate::server::binary;
use crate::wait::until;
use std::time::Instant;

/// Names the binary of the older version.
const OLD: &str = "NACRE_OLD_BIN";

#[test]
fn an_older_version_is_replaced_node_by_node() {
    let Some(old) = std::env::var_os(OLD) else {
        crate::skip::skipped(&format!("{OLD} is not set; see tests/cluster/upgrade"));
        return;
    };
    let mut nodes = Nodes::start_as(old.into(), 3);
    let places: Vec<Place> = nodes.nodes.iter().map(Place::of).collect();
    let mut clients = Clients::provide(places.clone());
    let all_whole = |round| places.iter().all(|node| is_whole(*node, round));
    until("all instances are there", || all_whole(0));
    clients.begin();
    for (round, node) in (1..).zip(&mut nodes.nodes) {
        let began = Instant::now();
        node.replace_by(binary());
        node.terminate();
        node.start_again();
        let took = began.elapsed();
        until("all nodes are whole", || all_whole(round));
        println!(
            "node {round} is replaced after {took:?}, all are whole after {:?}",
            began.elapsed()
        );
        clients.are_content();
    }
    clients.finish();
}
