//! Runs real SDKs in five languages against the real server. Each test checks one property of
//! one SDK, and is named `sdk::property`. See `sdk/README.md`.

mod agent;
mod ai;
mod availability;
mod ca_replacement;
mod driver;
mod encryption;
mod locks;
mod maintainer;
mod presence;
mod projects;
mod properties;
mod properties_auth;
mod properties_cluster;
mod properties_config;
mod properties_http;
mod properties_kills;
mod properties_large;
mod properties_persistent;
mod properties_stores;
mod properties_tls;
mod proxies;
mod redirects;
mod rolling_restarts;
mod rollouts;
mod secure_cluster;

/// Runs the same properties for every SDK: `cargo test --test interop sdk::java_3_1_1` tests one
/// SDK, and `cargo test --test interop reregisters` one property.
/// An SDK marked `(slow)` is tested only by `tests/run --all`.
macro_rules! sdk_tests {
    ($from:ident: $($module:ident is $sdk:literal $(($tier:ident))?: $($property:ident)*;)*) => {$(
        mod $module {
            sdk_tests!(@tests $from $sdk [$($tier)?] $($property)*);
        }
    )*};
    (@tests $from:ident $sdk:literal [] $($property:ident)*) => {$(
        sdk_tests!(@test $from $sdk $property);
    )*};
    (@tests $from:ident $sdk:literal [slow] $($property:ident)*) => {$(
        sdk_tests!(@test $from $sdk $property #[ignore = "slow: tests/run --all"]);
    )*};
    (@test $from:ident $sdk:literal $property:ident $(#[$attribute:meta])?) => {
        #[test]
        $(#[$attribute])?
        fn $property() {
            if nacre_testkit::prepared::can_run_sdk_driver($sdk) {
                crate::sdk::$from::$property($sdk);
            }
        }
    };
}

/// Like `sdk_tests!`, and adds the properties that every gRPC naming client has.
macro_rules! naming_tests {
    ($($module:ident is $sdk:literal $(($tier:ident))?: $($more:ident)*;)*) => {
        sdk_tests! {
            properties:
            $($module is $sdk $(($tier))?:
                registration_is_visible registers_a_batch_and_replaces_it
                is_notified_of_add_change_and_removal is_removed_on_disconnect $($more)*;)*
        }
    };
}

naming_tests! {
    java_3_2_1 is "java-3.2.1": gets_no_push_after_unsubscribe reregisters_after_restart;
    java_3_1_1 is "java-3.1.1": gets_no_push_after_unsubscribe reregisters_after_restart;
    java_2_5_1 is "java-2.5.1": gets_no_push_after_unsubscribe reregisters_after_restart;
    go_2_3_5 is "go-2.3.5": gets_no_push_after_unsubscribe reregisters_after_restart;
    go_2_3_2 is "go-2.3.2": gets_no_push_after_unsubscribe reregisters_after_restart;
    python_3_2_0 is "python-3.2.0": gets_no_push_after_unsubscribe reregisters_after_restart;
    python_2_0_11 is "python-2.0.11" (slow):
        gets_no_push_after_unsubscribe reregisters_after_a_detected_outage;
    rust_0_8_3 is "rust-0.8.3" (slow):
        gets_no_push_after_unsubscribe reregisters_after_restart median_call_takes_under_1_ms;
    python_rust_0_8_0 is "python_rust-0.8.0":
        reregisters_after_restart queries_right_after_subscribe;
    npm_rust_0_8_0 is "npm_rust-0.8.0": reregisters_after_restart;
}

sdk_tests! {
    properties_kills:
    java_3_2_1_kills is "java-3.2.1": survives_server_kills;
    go_2_3_5_kills is "go-2.3.5": survives_server_kills;
    go_2_3_2_kills is "go-2.3.2": survives_server_kills;
    python_3_2_0_kills is "python-3.2.0": survives_server_kills;
    npm_2_6_3_kills is "npm-2.6.3": survives_server_kills;
    rust_0_8_3_kills is "rust-0.8.3" (slow): survives_server_kills;
    python_rust_0_8_0_kills is "python_rust-0.8.0": survives_server_kills;
    npm_rust_0_8_0_kills is "npm_rust-0.8.0": survives_server_kills;
}

sdk_tests! {
    properties_cluster:
    java_3_2_1_cluster is "java-3.2.1": survives_the_loss_of_each_node;
    go_2_3_5_cluster is "go-2.3.5": survives_the_loss_of_each_node;
    go_2_3_2_cluster is "go-2.3.2": survives_the_loss_of_each_node;
    python_3_2_0_cluster is "python-3.2.0": survives_the_loss_of_each_node;
    rust_0_8_3_cluster is "rust-0.8.3" (slow): survives_the_loss_of_each_node;
    java_1_4_8_cluster is "java-1.4.8": survives_the_loss_of_each_node;
    npm_2_6_3_cluster is "npm-2.6.3": survives_the_loss_of_each_node;
}

sdk_tests! {
    redirects:
    java_3_2_1_redirects is "java-3.2.1" (slow): recovers_after_repeated_redirects;
    go_2_3_5_redirects is "go-2.3.5" (slow): recovers_after_repeated_redirects;
    python_3_2_0_redirects is "python-3.2.0" (slow): recovers_after_repeated_redirects;
    rust_0_8_3_redirects is "rust-0.8.3" (slow): recovers_after_repeated_redirects;
}

sdk_tests! {
    properties_tls:
    java_3_2_1_tls is "java-3.2.1": works_over_tls;
    java_2_5_1_tls is "java-2.5.1": works_over_tls;
    go_2_3_5_tls is "go-2.3.5": works_over_tls;
    go_2_3_2_tls is "go-2.3.2": works_over_tls;
}

sdk_tests! {
    ca_replacement:
    java_3_2_1_ca is "java-3.2.1" (slow): logs_in_after_each_step;
}

sdk_tests! {
    properties_large:
    java_3_2_1_large is "java-3.2.1": receives_large_messages receives_large_messages_over_tls;
    java_2_5_1_large is "java-2.5.1": receives_large_messages receives_large_messages_over_tls;
    java_2_2_3_large is "java-2.2.3" (slow): receives_large_messages;
    java_2_0_4_large is "java-2.0.4" (slow): receives_large_messages;
    go_2_3_5_large is "go-2.3.5": receives_large_messages;
    go_2_3_2_large is "go-2.3.2": receives_large_messages;
    python_3_2_0_large is "python-3.2.0":
        receives_large_messages receives_large_messages_over_tls survives_an_oversized_list;
    python_rust_0_8_0_large is "python_rust-0.8.0": survives_an_oversized_list;
}

sdk_tests! {
    maintainer:
    maintainer_3_2_1 is "maintainer-3.2.1-2026.03.30": assert_every_method_works;
    maintainer_3_1_0 is "maintainer-3.1.0" (slow): assert_every_method_works;
}

sdk_tests! {
    properties_config:
    java_3_2_1_config is "java-3.2.1": config_client_works_across_a_crash fuzzy_watch_reports_changes;
    java_3_1_1_config is "java-3.1.1":
        config_client_works_across_a_crash fuzzy_watch_reports_changes
        accepts_both_default_namespace_names;
    java_2_5_1_config is "java-2.5.1": config_client_works_across_a_crash;
    go_2_3_5_config is "go-2.3.5": config_client_works_across_a_crash;
    go_2_3_2_config is "go-2.3.2": config_client_works_across_a_crash;
    python_3_2_0_config is "python-3.2.0": config_client_works_across_a_crash;
    python_2_0_11_config is "python-2.0.11" (slow): config_client_works_across_a_crash;
    rust_0_8_3_config is "rust-0.8.3" (slow): config_client_works_across_a_crash;
}

sdk_tests! {
    properties_stores:
    java_3_2_1_stores is "java-3.2.1": sdk_works_on_mariadb sdk_works_on_postgresql;
    go_2_3_5_stores is "go-2.3.5" (slow): sdk_works_on_mariadb sdk_works_on_postgresql;
    python_3_2_0_stores is "python-3.2.0" (slow): sdk_works_on_mariadb sdk_works_on_postgresql;
}

sdk_tests! {
    properties_persistent:
    java_3_2_1_persistent is "java-3.2.1": persistent_instances_outlive_their_client_and_a_server_crash;
    java_3_1_1_persistent is "java-3.1.1":
        persistent_instances_outlive_their_client_and_a_server_crash
        service_rejects_mixing_ephemeral_and_persistent_instances
        tcp_checks_mark_instances_unhealthy_and_healthy_again
        http_checks_mark_instances_unhealthy_and_healthy_again operator_metadata_overrides_registered_metadata;
    go_2_3_5_persistent is "go-2.3.5": persistent_instances_outlive_their_client_and_a_server_crash
        service_rejects_mixing_ephemeral_and_persistent_instances;
    go_2_3_2_persistent is "go-2.3.2": persistent_instances_outlive_their_client_and_a_server_crash
        service_rejects_mixing_ephemeral_and_persistent_instances;
}

// HTTP clients, which send heartbeats and receive changes by UDP push or by polling.
sdk_tests! {
    properties_http:
    java_1_4_8 is "java-1.4.8":
        registers_and_is_found is_notified_of_add_change_and_removal stays_healthy_with_heartbeats
        expires_without_heartbeats reregisters_after_restart is_notified_by_udp_push
        config_operations_work;
    npm_2_6_3 is "npm-2.6.3":
        registers_and_is_found is_notified_of_add_change_and_removal stays_healthy_with_heartbeats
        expires_without_heartbeats reregisters_after_restart is_notified_by_udp_push
        config_operations_work drivers_of_different_servers_are_independent;
    python_http_1_0_0 is "python_http-1.0.0":
        registers_and_is_found is_notified_of_add_change_and_removal stays_healthy_with_heartbeats
        expires_without_heartbeats reregisters_after_restart config_operations_work;
    python_http_0_1_17 is "python_http-0.1.17" (slow):
        registers_and_is_found is_notified_of_add_change_and_removal stays_healthy_with_heartbeats
        expires_without_heartbeats reregisters_after_restart config_operations_work;
}

// Clients of both protocols (HTTP and gRPC) against a server that requires authentication.
sdk_tests! {
    properties_auth:
    java_3_2_1_auth is "java-3.2.1": logs_in_is_denied_and_recovers;
    java_3_1_1_auth is "java-3.1.1": logs_in_is_denied_and_recovers recovers_from_a_revocation;
    java_2_5_1_auth is "java-2.5.1": logs_in_is_denied_and_recovers;
    go_2_3_5_auth is "go-2.3.5": logs_in_is_denied_and_recovers recovers_from_a_revocation;
    go_2_3_2_auth is "go-2.3.2": logs_in_is_denied_and_recovers recovers_from_a_revocation;
    python_3_2_0_auth is "python-3.2.0": logs_in_is_denied_and_recovers;
    rust_0_8_3_auth is "rust-0.8.3" (slow):
        logs_in_is_denied_and_recovers recovers_from_a_revocation;
    java_1_4_8_auth is "java-1.4.8": logs_in_is_denied_and_recovers;
    npm_2_6_3_auth is "npm-2.6.3": logs_in_is_denied_and_recovers;
    python_http_1_0_0_auth is "python_http-1.0.0": logs_in_is_denied_and_recovers;
    python_http_0_1_17_auth is "python_http-0.1.17" (slow): logs_in_is_denied_and_recovers;
}

sdk_tests! {
    properties_auth:
    java_1_4_8_observe is "java-1.4.8" (slow): moves_from_observed_to_enforced;
    java_2_5_1_observe is "java-2.5.1" (slow): moves_from_observed_to_enforced;
    go_2_3_5_observe is "go-2.3.5" (slow): moves_from_observed_to_enforced;
    python_3_2_0_observe is "python-3.2.0" (slow): moves_from_observed_to_enforced;
}
