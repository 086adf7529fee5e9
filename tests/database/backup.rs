//! Commands on the data directory of a node whose configs are in an external database.

use crate::database::support::*;
use nacre_testkit::database::DatabaseServer;
use nacre_testkit::server::{Directory, Server, binary};
use std::path::Path;
use std::process::Command;

/// Runs `nacre` on a data directory. Returns its output and whether it succeeded.
fn run_nacre(arguments: &[&str], data: &Path) -> (String, bool) {
    let output = Command::new(binary()).args(arguments).arg("--data").arg(data).output();
    let output = output.expect("run nacre");
    let text = [output.stdout, output.stderr].concat();
    (String::from_utf8_lossy(&text).into_owned(), output.status.success())
}

pub fn backup_warns_that_database_contents_are_excluded(engine: &mut DatabaseServer) {
    let mut node = start_node(engine, &[]);
    publish_ok(&node, "c", "one");
    let instance = "serviceName=kept&ip=127.0.0.1&port=1&ephemeral=false";
    assert_eq!(call(&node, "POST", "/nacos/v1/ns/instance", instance).text(), "ok");
    let (dir, data) = (Directory::new("backups"), node.home().join("data"));
    let path = |name: &str| dir.path().join(name).display().to_string();
    let (text, is_ok) = run_nacre(&["backup", &path("running")], &data);
    assert!(is_ok && text.contains("NOT included: configs"), "{text}");
    node.terminate();
    let (text, is_ok) = run_nacre(&["backup", &path("stopped")], &data);
    assert!(is_ok && text.contains("NOT included: configs"), "{text}");
    let (text, is_ok) = run_nacre(&["inspect", "configs"], &data);
    assert!(!is_ok && text.contains("are in an external database"), "{text}");
    // A node restored from the backup and connected to the database must have all the data.
    let home = Directory::new("restored");
    let (text, is_ok) = run_nacre(&["restore", &path("running")], &home.path().join("data"));
    assert!(is_ok && text.contains("NOT included: configs"), "{text}");
    let settings = engine.settings();
    let arguments: Vec<&str> = settings.iter().map(String::as_str).collect();
    let other = Server::start_in(home, &arguments, &[]);
    assert_eq!(read_config(&other, "c").as_deref(), Some("one"));
    let list = call(&other, "GET", "/nacos/v1/ns/instance/list?serviceName=kept", "").json();
    assert_eq!(list["hosts"][0]["ip"], "127.0.0.1", "{list}");
}
