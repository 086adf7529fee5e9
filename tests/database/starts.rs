//! Startup with an unusable database.

use crate::database::support::*;
use nacre_testkit::database::Engine;
use nacre_testkit::hosts_file::binary_with_hosts;
use nacre_testkit::server::{Directory, Server, free_port};

/// Starts a node that must exit with an error, and returns the end of its log.
pub fn last_words(settings: &[String], more: &[&str]) -> String {
    let mut arguments: Vec<&str> = settings.iter().map(String::as_str).collect();
    arguments.extend(more.iter().flat_map(|setting| ["-D", setting]));
    let mut node = Server::begin_on(free_port(), &arguments);
    let status = node.wait_ended(WAIT).expect("it ends");
    assert!(!status.success());
    node.log_tail()
}

/// All rows are on one page, which one statement reads.
pub fn a_start_holds_large_contents_once(engine: &mut Engine) {
    const ROWS: u64 = 60;
    const BYTES: u64 = 2_000_000;
    let insert = |number| {
        format!(
            "INSERT INTO config_info (data_id, group_id, tenant_id, content, md5) \
             VALUES ('c{number}', 'g', 'public', REPEAT('x', {BYTES}), 'x');"
        )
    };
    engine.sql(&(0..ROWS).map(insert).collect::<String>());
    let node = node(engine, &[]);
    assert_eq!(content(&node, "c7").map(|text| text.len() as u64), Some(BYTES));
    let (peak, contents) = (node.peak_bytes(), ROWS * BYTES);
    eprintln!("{contents} bytes of contents, at most {peak} resident");
    assert!(peak < contents * 2, "{contents} bytes of contents took {peak}");
}

pub fn every_address_of_the_host_is_tried(engine: &mut Engine) {
    let directory = Directory::new("hosts");
    // The database does not listen on IPv6.
    let entries = "::1 database\n127.0.0.1 database\n";
    let Some(binary) = binary_with_hosts(directory.path(), entries) else { return };
    let settings: Vec<_> =
        engine.settings().iter().map(|it| it.replace("127.0.0.1", "database")).collect();
    let arguments: Vec<&str> = settings.iter().map(String::as_str).collect();
    let mut node = Server::begin_as(binary, free_port(), &arguments);
    node.wait();
    published(&node, "key", "value");
}

pub fn a_start_says_what_is_wrong(engine: &mut Engine) {
    let settings = engine.settings();
    let said = last_words(&settings, &["db.password.0=wrong-secret"]);
    assert!(said.contains("the database is unavailable"), "{said}");
    assert!(!said.contains("wrong-secret"), "{said}");
    engine.sql("ALTER TABLE his_config_info RENAME TO hidden");
    let said = last_words(&settings, &[]);
    assert!(said.contains("his_config_info") && said.contains("Nacos' schema"), "{said}");
    engine.sql("ALTER TABLE hidden RENAME TO his_config_info");
    engine.kill();
    let said = last_words(&settings, &["nacre.database.patience=1500"]);
    assert!(said.contains("connect to the database within 1 s"), "{said}");
    // The node waits for a database that starts later.
    let arguments: Vec<&str> = settings.iter().map(String::as_str).collect();
    let mut node = Server::begin_on(free_port(), &arguments);
    until("it says what it waits for", || node.log_tail().contains("the database is unavailable"));
    engine.start_again();
    node.wait();
    published(&node, "c", "one");
}

pub fn a_panic_in_the_client_only_drops_the_connection(engine: &mut Engine) {
    let node = node_with_variable(engine, ("NACRE_FAILPOINT_PANIC", "database"));
    assert!(node.log_tail().contains("internal error in database"), "{}", node.log_tail());
    published(&node, "c", "one");
}
