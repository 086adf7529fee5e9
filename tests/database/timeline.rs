//! The timeline of configs that are stored in a database.

use crate::database::support::*;
use nacre_testkit::database::DatabaseServer;
use nacre_testkit::timeline::expect_rows;
use nacre_testkit::values::wall_ms;

pub fn timeline_shows_the_writes_of_all_servers(engine: &mut DatabaseServer) {
    let [mut node, other] = [(); 2].map(|()| start_node(engine, &[]));
    publish_ok(&node, "own", "1");
    publish_ok(&other, "foreign", "1");
    let rows = expect_rows(&node, "dataId=foreign", &["config-published"]);

    // On MySQL, the time of a publish is rounded up, and that of a deletion is not.
    let published_ms = rows[0]["time"].as_u64().expect("a time");
    until("the time of the publish has passed", || wall_ms() > published_ms);

    node.terminate();
    node.start_again();
    remove_config(&node, "own");
    expect_rows(&node, "dataId=own&kind=config", &["config-published", "config-removed"]);
    expect_rows(&node, "dataId=own&kind=operator", &["operator-action config.delete"]);
}
