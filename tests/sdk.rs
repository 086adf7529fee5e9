//! Unmodified SDKs in five languages against the real server: each test is one property of one SDK,
//! named `sdk::property`. See `sdk/README.md`.

mod agent;
mod ai;
mod availability;
mod encryption;
mod judge;
mod locks;
mod maintainer;
mod projects;
mod properties;
mod properties_auth;
mod properties_cluster;
mod properties_config;
mod properties_http;
mod properties_kills;
mod properties_persistent;
mod properties_stores;
mod properties_tls;
mod proxies;

/// Runs the same properties for every SDK: `cargo test --test interop sdk::java_3_1_1` tests one
/// SDK, and `cargo test --test interop redoes` one property.
/// An SDK marked `(slow)` is tested only by `tests/run --all`.
macro_rules! judged {
    ($from:ident: $($module:ident is $sdk:literal $(($tier:ident))?: $($property:ident)*;)*) => {$(
        mod $module {
            judged!(@tests $from $sdk [$($tier)?] $($property)*);
        }
    )*};
    (@tests $from:ident $sdk:literal [] $($property:ident)*) => {$(
        judged!(@test $from $sdk $property);
    )*};
    (@tests $from:ident $sdk:literal [slow] $($property:ident)*) => {$(
        judged!(@test $from $sdk $property #[ignore = "slow: tests/run --all"]);
    )*};
    (@test $from:ident $sdk:literal $property:ident $(#[$attribute:meta])?) => {
        #[test]
        $(#[$attribute])?
        fn $property() {
            if nacre_testkit::prepared::has_sdk($sdk) {
                crate::sdk::$from::$property($sdk);
            }
        }
    };
}

judged! {
    properties:
    java_3_2_1 is "java-3.2.1":
        registers_and_is_found registers_a_batch_and_replaces_it
        is_told_of_add_change_and_removal stops_being_told leaves_with_its_connection
        redoes_after_restart;
    java_3_1_1 is "java-3.1.1":
        registers_and_is_found registers_a_batch_and_replaces_it
        is_told_of_add_change_and_removal stops_being_told leaves_with_its_connection
        redoes_after_restart;
    java_2_5_1 is "java-2.5.1":
        registers_and_is_found registers_a_batch_and_replaces_it
        is_told_of_add_change_and_removal stops_being_told leaves_with_its_connection
        redoes_after_restart;
    go_2_3_2 is "go-2.3.2":
        registers_and_is_found registers_a_batch_and_replaces_it
        is_told_of_add_change_and_removal stops_being_told leaves_with_its_connection
        redoes_after_restart;
    python_3_2_0 is "python-3.2.0":
        registers_and_is_found registers_a_batch_and_replaces_it
        is_told_of_add_change_and_removal stops_being_told leaves_with_its_connection
        redoes_after_restart;
    python_2_0_11 is "python-2.0.11" (slow):
        registers_and_is_found registers_a_batch_and_replaces_it
        is_told_of_add_change_and_removal stops_being_told leaves_with_its_connection
        redoes_after_an_outage_it_noticed;
    rust_0_8_3 is "rust-0.8.3" (slow):
        registers_and_is_found registers_a_batch_and_replaces_it
        is_told_of_add_change_and_removal stops_being_told leaves_with_its_connection
        redoes_after_restart calls_within_a_millisecond;
    python_rust_0_8_0 is "python_rust-0.8.0":
        registers_and_is_found registers_a_batch_and_replaces_it
        is_told_of_add_change_and_removal leaves_with_its_connection redoes_after_restart
        queries_right_after_subscribe;
    npm_rust_0_8_0 is "npm_rust-0.8.0":
        registers_and_is_found registers_a_batch_and_replaces_it
        is_told_of_add_change_and_removal leaves_with_its_connection redoes_after_restart;
}

judged! {
    properties_kills:
    java_3_2_1_kills is "java-3.2.1": lives_through_kills;
    go_2_3_2_kills is "go-2.3.2": lives_through_kills;
    python_3_2_0_kills is "python-3.2.0": lives_through_kills;
    npm_2_6_3_kills is "npm-2.6.3": lives_through_kills;
    rust_0_8_3_kills is "rust-0.8.3" (slow): lives_through_kills;
    python_rust_0_8_0_kills is "python_rust-0.8.0": lives_through_kills;
    npm_rust_0_8_0_kills is "npm_rust-0.8.0": lives_through_kills;
}

judged! {
    properties_cluster:
    java_3_2_1_cluster is "java-3.2.1": lives_through_the_end_of_each_node;
    go_2_3_2_cluster is "go-2.3.2": lives_through_the_end_of_each_node;
    python_3_2_0_cluster is "python-3.2.0": lives_through_the_end_of_each_node;
    rust_0_8_3_cluster is "rust-0.8.3" (slow): lives_through_the_end_of_each_node;
    java_1_4_8_cluster is "java-1.4.8": lives_through_the_end_of_each_node;
    npm_2_6_3_cluster is "npm-2.6.3": lives_through_the_end_of_each_node;
}

judged! {
    properties_tls:
    java_3_2_1_tls is "java-3.2.1": speaks_tls;
    java_2_5_1_tls is "java-2.5.1": speaks_tls;
    go_2_3_2_tls is "go-2.3.2": speaks_tls;
}

judged! {
    maintainer:
    maintainer_3_2_1 is "maintainer-3.2.1-2026.03.30": every_method_works;
    maintainer_3_1_0 is "maintainer-3.1.0" (slow): every_method_works;
}

judged! {
    properties_config:
    java_3_2_1_config is "java-3.2.1": lives_and_outlives_a_crash watches_patterns;
    java_3_1_1_config is "java-3.1.1":
        lives_and_outlives_a_crash watches_patterns spells_the_default_namespace_either_way;
    java_2_5_1_config is "java-2.5.1": lives_and_outlives_a_crash;
    go_2_3_2_config is "go-2.3.2": lives_and_outlives_a_crash;
    python_3_2_0_config is "python-3.2.0": lives_and_outlives_a_crash;
    python_2_0_11_config is "python-2.0.11" (slow): lives_and_outlives_a_crash;
    rust_0_8_3_config is "rust-0.8.3" (slow): lives_and_outlives_a_crash;
}

judged! {
    properties_stores:
    java_3_2_1_stores is "java-3.2.1": lives_on_mariadb lives_on_postgresql;
    go_2_3_2_stores is "go-2.3.2" (slow): lives_on_mariadb lives_on_postgresql;
    python_3_2_0_stores is "python-3.2.0" (slow): lives_on_mariadb lives_on_postgresql;
}

judged! {
    properties_persistent:
    java_3_2_1_persistent is "java-3.2.1": outlive_client_and_crash;
    java_3_1_1_persistent is "java-3.1.1":
        outlive_client_and_crash a_service_is_of_one_kind health_checks_flip_both_ways
        http_checks_flip_both_ways metadata_written_later_overrides;
    go_2_3_2_persistent is "go-2.3.2": outlive_client_and_crash a_service_is_of_one_kind;
}

// HTTP clients: heartbeats keep their instances, and changes reach them by datagram or polling.
judged! {
    properties_http:
    java_1_4_8 is "java-1.4.8":
        registers_and_is_found is_told_of_add_change_and_removal stays_while_it_beats
        leaves_when_it_falls_silent redoes_after_restart is_told_by_datagram config_lives;
    npm_2_6_3 is "npm-2.6.3":
        registers_and_is_found is_told_of_add_change_and_removal stays_while_it_beats
        leaves_when_it_falls_silent redoes_after_restart is_told_by_datagram config_lives;
    python_http_1_0_0 is "python_http-1.0.0":
        registers_and_is_found is_told_of_add_change_and_removal stays_while_it_beats
        leaves_when_it_falls_silent redoes_after_restart config_lives;
    python_http_0_1_17 is "python_http-0.1.17" (slow):
        registers_and_is_found is_told_of_add_change_and_removal stays_while_it_beats
        leaves_when_it_falls_silent redoes_after_restart config_lives;
}

// Clients of both protocols on a server that requires a login.
judged! {
    properties_auth:
    java_3_2_1_auth is "java-3.2.1": logs_in_is_refused_and_recovers;
    java_3_1_1_auth is "java-3.1.1": logs_in_is_refused_and_recovers recovers_from_a_revocation;
    java_2_5_1_auth is "java-2.5.1": logs_in_is_refused_and_recovers;
    go_2_3_2_auth is "go-2.3.2": logs_in_is_refused_and_recovers recovers_from_a_revocation;
    python_3_2_0_auth is "python-3.2.0": logs_in_is_refused_and_recovers;
    rust_0_8_3_auth is "rust-0.8.3" (slow):
        logs_in_is_refused_and_recovers recovers_from_a_revocation;
    java_1_4_8_auth is "java-1.4.8": logs_in_is_refused_and_recovers;
    npm_2_6_3_auth is "npm-2.6.3": logs_in_is_refused_and_recovers;
    python_http_1_0_0_auth is "python_http-1.0.0": logs_in_is_refused_and_recovers;
    python_http_0_1_17_auth is "python_http-0.1.17" (slow): logs_in_is_refused_and_recovers;
}
