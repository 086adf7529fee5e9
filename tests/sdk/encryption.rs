//! Encrypted configs round-trip between the HTTP API and a Java client with an encryption plugin.

use std::fs;
use std::process::Command;

use crate::sdk::driver::{GROUP, SdkDriver, driver_dir};
use nacre_testkit::http::send;
use nacre_testkit::paths::repository;
use nacre_testkit::prepared::can_run_sdk_driver;
use nacre_testkit::server::{Directory, Server};
use nacre_testkit::tool::run_ok;

const SDK: &str = "java-3.1.1";
const DATA_ID: &str = "cipher-aes-app.yaml";
/// The plaintext, chosen to have UTF-8 characters of 1 to 4 bytes and to need cipher block padding.
const SECRET: &str = "password: \"größer 你 \u{1F600}\"\n";

/// Compiles the plugin and registers it as Java's service loader expects it.
fn build_plugin() -> Directory {
    let directory = Directory::new("encryption-plugin");
    let services = directory.path().join("META-INF/services");
    fs::create_dir_all(&services).expect("make a directory");
    let name = "com.alibaba.nacos.plugin.encryption.spi.EncryptionPluginService";
    fs::write(services.join(name), "Aes\n").expect("register the plugin");
    let root = repository();
    run_ok(
        Command::new("javac")
            .args(["--release", "25", "-Xlint:all,-processing", "-cp"])
            .arg(driver_dir(SDK).join("lib/*"))
            .arg("-d")
            .arg(directory.path())
            .arg(root.join("tests/sdk/plugin/Aes.java")),
    );
    directory
}

fn config_request(server: &Server, method: &str, more: &str) -> String {
    let path = format!("/nacos/v1/cs/configs?dataId={DATA_ID}&group={GROUP}{more}");
    send(server, method, &path).text().to_owned()
}

#[test]
fn encrypted_configs_round_trip_between_http_and_java() {
    if !can_run_sdk_driver(SDK) {
        return;
    }
    let (server, plugin) = (Server::start(), build_plugin());
    let mut with_plugin = SdkDriver::connect_config_with_plugin(SDK, &server, plugin.path());
    let mut without_plugin = SdkDriver::connect_config(SDK, &server);

    with_plugin.listen(DATA_ID);
    let escaped: String = SECRET.bytes().map(|byte| format!("%{byte:02X}")).collect();
    assert_eq!(config_request(&server, "POST", &format!("&content={escaped}")), "true");
    with_plugin.wait_content(DATA_ID, Some(SECRET));
    assert_eq!(with_plugin.get(DATA_ID).as_deref(), Some(SECRET));
    let stored = without_plugin.get(DATA_ID).expect("the stored text");
    assert!(stored.bytes().all(|byte| byte.is_ascii_hexdigit()), "{stored}");

    let other = format!("{SECRET}# by Java\n");
    with_plugin.publish(DATA_ID, &other);
    assert_eq!(config_request(&server, "GET", ""), other);
    assert_ne!(without_plugin.get(DATA_ID).as_deref(), Some(&*other), "it is stored encrypted");

    // Without the encryption plugin a client writes and reads plaintext, as it does with Nacos.
    without_plugin.publish(DATA_ID, SECRET);
    assert_eq!(without_plugin.get(DATA_ID).as_deref(), Some(SECRET));
    assert_eq!(config_request(&server, "GET", ""), SECRET);
    assert_eq!(with_plugin.get(DATA_ID).as_deref(), Some(SECRET));
}
