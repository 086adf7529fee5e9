//! Config clients of a node that keeps configs in a database instead of its own store.

use crate::sdk::properties_config::lives_on;
use nacre_testkit::database::{Engine, Kind};
use nacre_testkit::server::Server;

pub fn lives_on_mariadb(sdk: &str) {
    lives_in(Kind::MariaDb, sdk);
}

pub fn lives_on_postgresql(sdk: &str) {
    lives_in(Kind::PostgreSql, sdk);
}

fn lives_in(kind: Kind, sdk: &str) {
    let Some(engine) = Engine::start(kind) else { return };
    engine.make_tables();
    let settings = engine.settings();
    let arguments: Vec<&str> = settings.iter().map(String::as_str).collect();
    lives_on(sdk, Server::start_with(&arguments));
    let kept = "SELECT content FROM config_info WHERE data_id = 'kept' AND tenant_id = 'public'";
    assert_eq!(engine.sql(kept), ["after the crash"]);
}
