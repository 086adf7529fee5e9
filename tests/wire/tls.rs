//! HTTPS, certificate reloading, and the `nacre tls` command.

use crate::wire::auth::AuthServer;
use crate::wire::curl::has_curl;
use crate::wire::support::until;
use nacre_loadgen::auth::AccessToken;
use nacre_loadgen::scenario::idle::{self, Plan};
use nacre_loadgen::scenario::{Target, production};
use nacre_loadgen::sdk::Sdk;
use nacre_loadgen::tls::TlsConfig;
use nacre_testkit::certificates::{Certificates, as_strs};
use nacre_testkit::http::{get_text, send};
use nacre_testkit::server::{Directory, Server, binary, free_port, setting_args};
use nacre_testkit::tool::{self, ToolOutput, run_tool};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Sends a request with the real `curl`, trusting only the CA of these certificates.
fn curl(certificates: &Certificates, server: &Server, path: &str, more: &[&str]) -> Option<String> {
    let url = format!("https://localhost:{}{path}", server.http_port());
    let ca_file = certificates.path("authority");
    let common = ["-sS", "--fail", "--max-time", "30", "--cacert", &ca_file, &url];
    let output = Command::new("curl").args(common).args(more).output().expect("run curl");
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
fn https_serves_large_bodies_and_rejects_plain_http() {
    if !has_curl() {
        return;
    }
    let certificates = Certificates::generate();
    let server = Server::spawn_on(free_port(), &as_strs(&certificates.http_arguments()));
    let ready = "/v3/console/health/readiness";
    until("HTTPS is ready", || curl(&certificates, &server, ready, &[]).is_some());
    let configs = "/nacos/v1/cs/configs?dataId=long&group=g";
    let text = "0123456789".repeat(100_000);
    let form = server.home().join("form");
    fs::write(&form, format!("content={text}")).expect("write the form");
    let form = format!("@{}", form.display());
    let published = curl(&certificates, &server, configs, &["--data", &form]);
    assert_eq!(published.as_deref(), Some("true"));
    assert!(curl(&certificates, &server, configs, &[]) == Some(text), "truncated body");
    let plain = send(&server, "GET", ready);
    assert!(plain.status == 400 && plain.text().contains("requires TLS"), "{plain:?}");
    let metrics = curl(&certificates, &server, "/nacos/actuator/prometheus", &[]);
    let metrics = metrics.expect("the metrics");
    assert!(metrics.contains("nacre_tls_handshakes_total{port=\"http\",outcome=\"refused\"} 1"));
}

#[test]
fn a_changed_certificate_is_used_without_a_restart() {
    if !has_curl() {
        return;
    }
    let (old, new) = (Certificates::generate(), Certificates::generate());
    let server = Server::spawn_on(free_port(), &as_strs(&old.http_arguments()));
    let is_trusted = |by| curl(by, &server, "/v3/console/health/liveness", &[]).is_some();
    until("the old certificate is served", || is_trusted(&old));
    assert!(!is_trusted(&new));
    for name in ["server", "server-key"] {
        fs::copy(new.path(name), old.path(name)).expect("replace a file");
    }
    until("the new certificate is served", || is_trusted(&new));
    assert!(!is_trusted(&old));
    fs::write(old.path("server"), "nothing").expect("corrupt the certificate");
    until("the failure is logged", || server.log_tail().contains("failed to reload the TLS"));
    assert!(is_trusted(&new));
}

#[test]
fn invalid_tls_settings_fail_startup() {
    let certificates = Certificates::generate();
    let [cert, key, other] =
        ["server", "server-key", "client-key"].map(|name| certificates.path(name));
    let grpc = |rest: &str| format!("nacos.remote.server.rpc.tls.{rest}");
    let (chain, key_prefix) = (grpc(&format!("certChainFile={cert}")), grpc("certPrivateKey="));
    let (key, other) = (format!("{key_prefix}{key}"), format!("{key_prefix}{other}"));
    let (on, mutual) = (grpc("enableTls=true"), grpc("mutualAuthEnable=true"));
    let absent = format!("{key_prefix}/does/not/exist");
    for (settings, reason) in [
        (&[on.as_str()][..], "`nacre tls DIRECTORY` creates"),
        (&[&on, &chain, &other], "does not match the first certificate"),
        (&[&on, &chain, &absent], "/does/not/exist"),
        (&[&on, &chain, &key, &mutual], "trustCollectionCertFile"),
        (&["server.ssl.enabled=true"], "server.ssl.key-store"),
        (&["server.ssl.key-store=classpath:a.p12"], "classpath: resources"),
    ] {
        let home = Directory::new("refused");
        let ToolOutput { exit, stderr, .. } = run_tool(home.path(), &setting_args(settings));
        assert!(exit == 3 && stderr.contains(reason), "{settings:?}: {stderr}");
    }
    let existing = certificates.path("server");
    let directory = existing.rsplit_once('/').expect("a folder").0;
    let output = tool::run(Command::new(binary()).args(["tls", directory]));
    assert!(output.stderr.contains("not empty"));
}

#[test]
fn production_load_is_served_with_authentication_and_tls() {
    let certificates = Certificates::generate();
    let auth = AuthServer::start_with(&as_strs(&certificates.grpc_arguments()));
    auth.create_user("app", "public:*:*", "rw");
    let grpc = auth.server.grpc_address();
    let http = (grpc.ip(), auth.server.http_port()).into();
    let error = AccessToken::log_in(http, "app", "wrong").expect_err("a wrong password");
    assert!(error.to_string().contains("failed to log in"), "{error}");
    let token = AccessToken::log_in(http, "app", "app-pw").expect("a token");
    let tls =
        TlsConfig::from_ca_file(Path::new(&certificates.path("authority")), grpc.ip(), Sdk::Java);
    let target =
        Target { token: Some(token), tls: Some(tls.expect("a CA")), ..Target::new("nacre", grpc) };
    // The first deployment and config change happen immediately, so a short run is enough.
    let plan = production::Plan {
        keeps_configs: false,
        applications: 40,
        deploy_rate: 10,
        publish_rate: 10,
        keepalive: Duration::from_secs(5),
        warmup: Duration::ZERO,
        hold: Duration::from_millis(300),
        timeout: Duration::from_secs(60),
        run: "production".to_owned(),
    };
    let report = production::run(&plan, &target).expect("a run");
    assert!(report.is_success(), "{}", report.render());
    assert_eq!(report.value("clients_held"), Some(80.0));
    for name in ["naming_restarts", "config_restarts", "change_each_ns_p50", "known_ns_p50"] {
        assert!(report.value(name) > Some(0.0), "{name}: {}", report.render());
    }
}

#[test]
fn many_clients_over_tls_are_served() {
    let certificates = Certificates::generate();
    let server = Server::start_with(&as_strs(&certificates.grpc_arguments()));
    let address = server.grpc_address();
    let hold = Duration::from_millis(1);
    let plan = Plan { clients: 300, warmup_clients: 1, settle: hold, hold };
    let ca_file = certificates.path("authority");
    let tls = TlsConfig::from_ca_file(Path::new(&ca_file), address.ip(), Sdk::Java)
        .expect("a certificate");
    let target = Target { tls: Some(tls), ..Target::new("nacre", address) };
    let report = idle::run(&plan, &target).expect("a run");
    assert!(report.is_success(), "{}", report.render());
    assert_eq!(report.value("clients_held"), Some(300.0));
    let metrics = get_text(server.http_port(), "/nacos/actuator/prometheus").expect("metrics");
    assert!(metrics.contains("nacre_tls_handshakes_total{port=\"grpc\",outcome=\"done\"} 300"));
    let untrusted = Certificates::generate();
    let ca_file = untrusted.path("authority");
    let tls = TlsConfig::from_ca_file(Path::new(&ca_file), address.ip(), Sdk::Java)
        .expect("a certificate");
    let target = Target { tls: Some(tls), ..target };
    let report = idle::run(&plan, &target).expect("a run");
    assert!(report.render().contains("invalid peer certificate"), "{}", report.render());
}
