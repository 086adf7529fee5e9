//! Nodes that store configs, namespaces and users in a database shared with other writers: a second
//! node, and SQL statements that mimic a Nacos server.

mod nacos;
mod support;

use nacre_testkit::database::{Engine, Kind};

/// Runs a test on an empty database with Nacos' tables, or skips it if that kind is not installed.
fn with_tables(kind: Kind, test: impl FnOnce(&mut Engine)) {
    if let Some(mut engine) = Engine::start(kind) {
        engine.create_tables();
        test(&mut engine);
    }
}

/// Defines each test once per database kind.
macro_rules! on_both {
    ($($name:ident)*) => {
        mod mariadb {
            $(#[test] fn $name() { super::with_tables(super::Kind::MariaDb, super::$name) })*
        }
        mod postgresql {
            $(#[test] fn $name() { super::with_tables(super::Kind::PostgreSql, super::$name) })*
        }
    };
}

mod access;
mod accounts;
mod ai;
mod backup;
mod batch;
mod configs;
mod encryption;
mod failures;
mod health;
mod names;
mod older;
mod postgres;
mod relay;
mod rows;
mod stalls;
mod starts;
mod times;

use access::*;
use accounts::*;
use ai::*;
use backup::*;
use batch::*;
use configs::*;
use encryption::*;
use failures::*;
use names::*;
use older::*;
use rows::*;
use stalls::*;
use starts::*;

on_both! {
    a_publish_is_written_as_nacos_writes_it
        a_batch_is_one_transaction
    a_node_with_a_policy_does_not_start
    external_changes_arrive_within_a_second
    nodes_see_each_other_through_the_database
    ai_resources_are_written_on_nodes_that_lag
    gray_releases_sync_both_ways
    the_default_namespace_has_two_names
    history_is_read_from_the_table
    namespaces_and_quotas_sync_both_ways
    users_and_permissions_sync_both_ways
    a_restore_revokes_no_user
    tokens_and_streams_are_revoked
    sql_changes_revoke_tokens
    a_reader_of_one_group_sees_no_other
    nothing_acknowledged_is_lost_when_the_database_dies
    failed_startup_logs_the_cause
    startup_keeps_one_copy_of_large_contents
    backup_warns_that_database_contents_are_excluded
    connections_use_the_configured_tls_mode
    tables_of_an_older_nacos_are_used_and_extended
    rows_are_read_as_java_writes_them
    servers_whose_clocks_differ_see_each_others_changes
    constraint_violation_is_rejected_with_the_reason
    starting_and_reading_leave_the_tables_unchanged
    a_deletion_by_nacos_2_is_served_without_a_write
    a_panic_in_the_client_only_drops_the_connection
    a_restored_row_survives_a_restart
    sql_edits_are_served_and_do_not_block_publishes
    invalid_rows_are_named_and_affect_no_others
    a_restore_does_not_delete_configs_from_clients
    a_locked_row_blocks_only_its_own_config
    changes_arrive_during_and_after_a_table_lock
    an_sql_edit_moves_no_listener_backwards
    a_stalled_database_times_out_and_recovers
    logins_work_after_a_late_database
    names_are_compared_exactly
    history_lists_changes_regardless_of_author_name
}

/// MySQL only: PostgreSQL's client library already tries every address.
#[test]
fn mysql_tries_every_address_of_the_host() {
    with_tables(Kind::MariaDb, every_address_of_the_host_is_tried);
}
