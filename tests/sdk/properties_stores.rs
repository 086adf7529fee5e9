//! Config clients of a node that keeps configs in a database instead of its own store.

use crate::sdk::properties_config::check_config_client_across_crash;
use nacre_testkit::certificates::as_strs;
use nacre_testkit::database::{DatabaseServer, Kind};
use nacre_testkit::server::Server;

pub fn sdk_works_on_mariadb(sdk: &str) {
    run_with_database(Kind::MariaDb, sdk);
}

pub fn sdk_works_on_postgresql(sdk: &str) {
    run_with_database(Kind::PostgreSql, sdk);
}

fn run_with_database(kind: Kind, sdk: &str) {
    let Some(engine) = DatabaseServer::start(kind) else { return };
    engine.create_tables();
    check_config_client_across_crash(sdk, Server::start_with(&as_strs(&engine.settings())));
    let kept = "SELECT content FROM config_info WHERE data_id = 'kept' AND tenant_id = 'public'";
    assert_eq!(engine.sql(kept), ["after the crash"]);
}
