//! SDKs that use TLS, on a server that requires client certificates.

use crate::sdk::driver::{Instance, SdkDriver, instance_set};
use nacre_testkit::certificates::{Certificates, as_strs};
use nacre_testkit::server::Server;
use serde_json::json;
use std::time::{Duration, Instant};

/// Longest time until an SDK works again after a crash of the server.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(60);

/// Enables TLS in each SDK: system properties for Java, whose paths need a `file:` prefix, and
/// environment variables for Go and the Python driver.
pub fn tls_environment(certificates: &Certificates) -> Vec<(String, String)> {
    let settings = [
        ("enable", "true".to_owned()),
        ("mutualAuth", "true".to_owned()),
        ("trustCollectionChainPath", certificates.path("authority")),
        ("certChainFile", certificates.path("client")),
        ("certPrivateKey", certificates.path("client-key")),
    ];
    let java_options = settings.iter().map(|(name, value)| {
        let scheme = if value.starts_with('/') { "file:" } else { "" };
        format!("-Dnacos.remote.client.rpc.tls.{name}={scheme}{value}")
    });
    let java_options = java_options.collect::<Vec<_>>().join(" ");
    let go_variables = settings
        .iter()
        .map(|(name, value)| (format!("nacos_remote_client_rpc_tls_{name}"), value.clone()));
    go_variables.chain([("JAVA_TOOL_OPTIONS".to_owned(), java_options)]).collect()
}

/// A client provides a service over TLS and a subscriber is notified, also after a server crash.
pub fn works_over_tls(sdk: &str) {
    let certificates = Certificates::generate();
    let mut server = Server::start_with(&as_strs(&certificates.mutual_grpc_arguments()));
    let connect = || {
        let mut driver = SdkDriver::start_with(sdk, &tls_environment(&certificates));
        driver.call_ok("connect", json!({"server": server.address()}));
        driver
    };
    let (mut provider, mut consumer) = (connect(), connect());
    let (first, second) = (Instance::new(1, "first"), Instance::new(2, "second"));
    provider.register("orders", &first);
    consumer.subscribe("orders");
    consumer.wait_push("orders", &instance_set(&[&first]));
    server.kill_and_restart();
    consumer.query_until("orders", &instance_set(&[&first]));
    // Retry: the consumer's list may be cached, so it does not prove that the provider reconnected.
    let deadline = Instant::now() + RECONNECT_TIMEOUT;
    while let Err(error) = provider.try_register("orders", &first) {
        assert!(Instant::now() < deadline, "{sdk} does not reconnect: {error}");
    }
    provider.deregister("orders", &first);
    provider.register("orders", &second);
    consumer.wait_push("orders", &instance_set(&[&second]));
}
