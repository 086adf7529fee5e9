//! TLS to the database.

use crate::database::starts::last_words;
use crate::database::support::*;
use nacre_testkit::database::{Engine, Kind, OTHER_ADDRESS};

pub fn connections_are_encrypted_as_asked(engine: &mut Engine) {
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
    let refused = |engine: &Engine, parameters: &str| {
        let said = last_words(&engine.settings(), &[&engine.url(parameters)]);
        assert!(said.contains("the database is unavailable"), "{parameters}: {said}");
        said
    };
    let works = |engine: &Engine, parameters: &str| {
        let node = node(engine, &[&engine.url(parameters)]);
        published(&node, "c", "one");
    };
    // If TLS is required, a server without TLS is rejected.
    for mode in modes {
        let said = refused(engine, mode);
        assert!(said.contains("TLS") || said.contains("encrypted"), "{said}");
    }
    works(engine, "");
    let authority = format!("{file}{}", engine.encrypt());
    if engine.kind() == Kind::MariaDb {
        engine.try_sql("ALTER USER 'nacos'@'%' REQUIRE SSL").expect("demand encryption");
    }
    // The default prefers TLS, like the Java drivers.
    works(engine, "");
    works(engine, modes[0]);
    works(engine, &format!("{}&{authority}", modes[2]));
    if engine.kind() == Kind::PostgreSql {
        let node = node(engine, &[&engine.url(modes[0])]);
        published(&node, "c", "two");
        let rows = engine.try_sql(
            "SELECT ssl FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) \
             WHERE application_name = 'nacre'",
        );
        assert_eq!(rows, Ok(vec!["t".to_owned()]));
    } else {
        refused(engine, "useSSL=false");
    }
    // The CA is not in the system trust store.
    refused(engine, modes[1]);
    let missing = refused(engine, &format!("{}&{file}/none.pem", modes[1]));
    assert!(missing.contains("/none.pem"), "{missing}");
    // The certificate names another host.
    let elsewhere =
        |mode: &str| engine.url(&format!("{mode}&{authority}")).replace("127.0.0.1", OTHER_ADDRESS);
    published(&node(engine, &[&elsewhere(modes[1])]), "c", "three");
    let said = last_words(&engine.settings(), &[&elsewhere(modes[2])]);
    assert!(said.contains("not valid for name"), "{said}");
}
