//! Leaving the database for the embedded store, as `docs/external-database.md` describes it.

use crate::database::support::*;
use nacre_testkit::database::DatabaseServer;
use nacre_testkit::server::{Server, binary};
use nacre_testkit::tool;
use std::process::Command;

pub fn second_cluster_takes_over_configs_and_accounts(engine: &mut DatabaseServer) {
    let (old, new) = (start_node(engine, &[]), Server::start());
    let login = "username=app&password=Only-for-this-test-1";
    assert_eq!(call(&old, "POST", "/nacos/v3/auth/user", login).status, 200);
    publish_ok(&old, "a", "1");
    let run = |words: &[&str], more: &[&str]| {
        let mut command = Command::new(binary());
        command.args(words).args([&old.address(), "--to", &new.address()]).args(more);
        tool::run_ok(command.arg("--state").arg(new.home().join("state")))
    };

    let rows = engine.sql("SELECT CONCAT(username, ' ', password) FROM users");
    let file = new.home().join("hashes");
    std::fs::write(&file, rows.join("\n").replace(' ', "\t")).expect("write the hashes");
    let report = run(&["import"], &["--password-hashes", file.to_str().expect("a path")]);
    assert!(report.contains("passwords: 1 equal"), "{report}");

    // Both clusters serve the config while the bridge copies a change.
    run(&["bridge"], &["--once"]);
    publish_ok(&old, "a", "2");
    run(&["bridge"], &["--once"]);
    assert_eq!(
        [&old, &new].map(|node| read_config(node, "a")),
        [Some("2".into()), Some("2".into())]
    );
    run(&["migrate", "check"], &["--for", "stop"]);

    engine.kill();
    publish_ok(&new, "a", "3");
    assert_eq!(call(&new, "POST", "/nacos/v1/auth/login", login).status, 200);
}
