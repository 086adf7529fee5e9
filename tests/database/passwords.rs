//! The rotation of the database's password, as `docs/rotation.md` describes it.

use crate::database::support::{publish, publish_ok, status, until};
use nacre_testkit::database::{DatabaseServer, Kind};
use nacre_testkit::server::{Directory, Server};
use std::fs;

fn set_password(engine: &DatabaseServer, password: &str) {
    let statement = match engine.kind() {
        Kind::MariaDb => format!("ALTER USER nacos IDENTIFIED BY '{password}'"),
        Kind::PostgreSql => format!("ALTER USER nacos PASSWORD '{password}'"),
    };
    engine.try_admin_sql(&statement).expect("set the password");
}

pub fn password_rotates_in_either_order(engine: &mut DatabaseServer) {
    let home = Directory::new("settings");
    let path = home.path().join("application.properties").display().to_string();
    let settings = Vec::from_iter(engine.settings().into_iter().filter(|it| it != "-D")).join("\n");
    let configure = |password: &str| {
        fs::write(&path, settings.replace("=secret", &format!("={password}")))
            .expect("the settings");
    };
    configure("secret");

    let node = Server::start_with(&["--config", &path]);
    let until_rejected = || until("the alert", || status(&node).contains("cannot restart"));
    let until_healthy = || until("health", || node.run_command(&["status"]).exit == 0);
    let reconnect = |engine: &mut DatabaseServer| {
        engine.kill();
        engine.start_again();
        until("a write", || publish(&node, "a", "again", "").status == 200);
    };

    configure("second");
    until_rejected();
    publish_ok(&node, "a", "1");
    reconnect(engine);
    set_password(engine, "second");
    until_healthy();

    set_password(engine, "third");
    until_rejected();
    publish_ok(&node, "a", "2");
    configure("third");
    until_healthy();
    reconnect(engine);
}
