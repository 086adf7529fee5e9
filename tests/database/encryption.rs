//! Tests of TLS connections to the external database.

use crate::database::starts::failed_start_log;
use crate::database::support::*;
use nacre_testkit::certificates::as_strs;
use nacre_testkit::database::{DatabaseServer, Kind, OTHER_ADDRESS};
use nacre_testkit::server::{Server, free_port, setting_args};

pub fn connections_use_the_configured_tls_mode(engine: &mut DatabaseServer) {
    // Each database's names for the modes: encrypt only, verify the CA, verify the host name.
    let (modes, file) = match engine.kind() {
        Kind::MariaDb => (
            ["sslMode=REQUIRED", "sslMode=VERIFY_CA", "sslMode=VERIFY_IDENTITY"],
            "trustCertificateKeyStoreUrl=file:",
        ),
        Kind::PostgreSql => {
            (["sslmode=require", "sslmode=verify-ca", "sslmode=verify-full"], "sslrootcert=")
        }
    };
    let assert_fails = |engine: &DatabaseServer, parameters: &str| {
        let log = failed_start_log(&engine.settings(), &[&engine.url(parameters)]);
        assert!(log.contains("the database is unavailable"), "{parameters}: {log}");
        log
    };
    let assert_works = |engine: &DatabaseServer, parameters: &str| {
        let node = start_node(engine, &[&engine.url(parameters)]);
        publish_ok(&node, "c", "one");
    };
    // If TLS is required, a server without TLS is rejected.
    for mode in modes {
        let log = assert_fails(engine, mode);
        assert!(log.contains("TLS") || log.contains("encrypted"), "{log}");
    }
    assert_works(engine, "");
    let ca_file = format!("{file}{}", engine.enable_tls());
    if engine.kind() == Kind::MariaDb {
        engine.try_admin_sql("ALTER USER 'nacos'@'%' REQUIRE SSL").expect("require TLS");
    }
    // By default, TLS is used if the server offers it, as with the Java drivers.
    assert_works(engine, "");
    assert_works(engine, modes[0]);
    assert_works(engine, &format!("{}&{ca_file}", modes[2]));
    if engine.kind() == Kind::PostgreSql {
        let node = start_node(engine, &[&engine.url(modes[0])]);
        publish_ok(&node, "c", "two");
        let rows = engine.try_admin_sql(
            "SELECT ssl FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) \
             WHERE application_name = 'nacre'",
        );
        assert_eq!(rows, Ok(vec!["t".to_owned()]));
    } else {
        // The server reports this like a wrong password, so the node waits instead of exiting.
        let settings = engine.settings();
        let url = engine.url("useSSL=false");
        let more = [&*url];
        let arguments = [as_strs(&settings), setting_args(&more)].concat();
        let node = Server::spawn_on(free_port(), &arguments);
        until("the rejection", || node.log().contains("Access denied"));
    }
    // The CA is not in the system trust store.
    assert_fails(engine, modes[1]);
    let missing = assert_fails(engine, &format!("{}&{file}/none.pem", modes[1]));
    assert!(missing.contains("/none.pem"), "{missing}");
    // The certificate names another host.
    let elsewhere =
        |mode: &str| engine.url(&format!("{mode}&{ca_file}")).replace("127.0.0.1", OTHER_ADDRESS);
    publish_ok(&start_node(engine, &[&elsewhere(modes[1])]), "c", "three");
    let log = failed_start_log(&engine.settings(), &[&elsewhere(modes[2])]);
    assert!(log.contains("not valid for name"), "{log}");
}
