//! Commands on the data directory of a node whose configs are in an external database.

use crate::database::support::*;
use nacre_testkit::certificates::as_strs;
use nacre_testkit::database::DatabaseServer;
use nacre_testkit::server::{Directory, Server};
use nacre_testkit::tool::run_tool;

pub fn backup_warns_that_database_contents_are_excluded(engine: &mut DatabaseServer) {
    let mut node = start_node(engine, &[]);
    publish_ok(&node, "c", "one");
    let instance = "serviceName=kept&ip=127.0.0.1&port=1&ephemeral=false";
    assert_eq!(call(&node, "POST", "/nacos/v1/ns/instance", instance).text(), "ok");
    let (dir, data) = (Directory::new("backups"), node.home().join("data"));
    let path = |name: &str| dir.path().join(name).display().to_string();
    run_tool(&data, &["backup", &path("running")]).assert_exit(0, "NOT included: configs");
    node.terminate();
    run_tool(&data, &["backup", &path("stopped")]).assert_exit(0, "NOT included: configs");
    let text = run_tool(&data, &["inspect", "configs"]).into_result().unwrap_err();
    assert!(text.contains("are in an external database"), "{text}");
    // A node restored from the backup and connected to the database must have all the data.
    let home = Directory::new("restored");
    run_tool(&home.path().join("data"), &["restore", &path("running")])
        .assert_exit(0, "NOT included: configs");
    let other = Server::start_in(home, &as_strs(&engine.settings()), &[]);
    assert_eq!(read_config(&other, "c").as_deref(), Some("one"));
    let list = call(&other, "GET", "/nacos/v1/ns/instance/list?serviceName=kept", "").json();
    assert_eq!(list["hosts"][0]["ip"], "127.0.0.1", "{list}");
}
