//! Operating TLS: migrating the HTTP port, health checks, and the expiry of credentials.

use crate::wire::auth::AuthServer;
use crate::wire::support::{metric, until};
use nacre_testkit::certificates::{Certificates, as_strs};
use nacre_testkit::http::{Client, send_ok};
use nacre_testkit::server::Server;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::path::Path;

const READINESS: &str = "/nacos/actuator/health/readiness";

const BOTH_PROTOCOLS: [&str; 2] = ["-D", "nacre.http.tls.compatibility=true"];

fn start_with_both_protocols(certificates: &Certificates) -> Server {
    let arguments = [certificates.http_arguments(), certificates.mutual_grpc_arguments()].concat();
    Server::start_with(&[&as_strs(&arguments)[..], &BOTH_PROTOCOLS].concat())
}

#[test]
fn http_port_accepts_both_protocols_during_a_migration() {
    let certificates = Certificates::generate();
    let server = start_with_both_protocols(&certificates);

    let https = Client::with_tls(&server, Path::new(&certificates.path("authority")));
    https.request("GET", READINESS).send_ok();
    send_ok(&server, "GET", READINESS);

    assert_eq!(metric(&server, r#"nacre_tls_handshakes_total{port="http",outcome="done"}"#), 1.0);
    assert!(metric(&server, r#"nacre_tls_plaintext_connections_total{port="http"}"#) >= 2.0);
}

#[test]
fn health_checks_that_disconnect_are_no_handshake_failures() {
    let certificates = Certificates::generate();
    let server = start_with_both_protocols(&certificates);

    for port in [server.http_port(), server.grpc_address().port()] {
        for bytes in [&[][..], &[22, 3, 1]] {
            for linger in [None, Some(std::time::Duration::ZERO)] {
                let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("connect");
                stream.write_all(bytes).expect("send");
                rustix::net::sockopt::set_socket_linger(&stream, linger).expect("set linger");
            }
        }
    }
    until("the connections are closed", || metric(&server, "nacre_http_connections") <= 1.0);

    for port in ["http", "grpc"] {
        let series = format!(r#"nacre_tls_handshakes_total{{port="{port}",outcome="refused"}}"#);
        assert_eq!(metric(&server, &series), 0.0, "{}", server.log());
    }
}

#[test]
fn certificate_expiry_is_exported_and_follows_a_reload() {
    let certificates = Certificates::generate();
    let server = start_with_both_protocols(&certificates);
    let expiry = |port: &str, role: &str| {
        let name = "nacre_tls_certificate_expiry_timestamp_seconds";
        metric(&server, &format!(r#"{name}{{port="{port}",role="{role}"}}"#))
    };
    let status = server.run_command(&["status"]).expect_ok();
    assert!(
        status.contains("grpc certificate expires in") && !status.contains("WARNING"),
        "{status}"
    );

    let mut params = CertificateParams::new(["localhost".to_owned()]).expect("a name");
    params.not_after = date_time_ymd(2100, 1, 1);
    let key = KeyPair::generate().expect("a key");
    let renewed = params.self_signed(&key).expect("a certificate");
    fs::write(certificates.path("server-key"), key.serialize_pem()).expect("write the key");
    fs::write(certificates.path("server"), renewed.pem()).expect("write the certificate");

    for port in ["http", "grpc"] {
        until("the new expiry", || expiry(port, "server") == 4_102_444_800.0);
    }
    assert!(expiry("grpc", "client_ca") < 4_102_444_800.0);
}

#[test]
fn next_api_token_expiry_is_exported_without_its_name() {
    let auth = AuthServer::start();
    auth.create_user("deploy", "dev:*:*", "r");
    let create = |name: &str, ttl: &str| {
        let mut command = std::process::Command::new(nacre_testkit::server::binary());
        command.args(["token", "create", name, "--role", "of-deploy", "--ttl", ttl]);
        command.args(["--server", &auth.server.address()]).env("NACRE_TOKEN", &auth.admin_token);
        nacre_testkit::tool::run_ok(&mut command);
    };
    create("yearly", "365d");
    create("pipeline", "2d");

    let expires_s = metric(&auth.server, "nacre_api_token_next_expiry_timestamp_seconds");
    let left_s = expires_s - nacre_testkit::values::wall_ms() as f64 / 1_000.0;
    assert!((86_400.0..=172_800.0).contains(&left_s), "{left_s}");
    assert!(!crate::wire::support::metrics(&auth.server).contains("pipeline"));
    auth.server.run_command(&["status"]).assert_exit(0, "WARNING API token pipeline expires in");
}
