//! Tests of LDAP authentication over TLS, against a real `slapd` with a test CA.

use crate::wire::auth::post;
use crate::wire::auth_directory::{LOGIN, Slapd, ldap_settings};
use crate::wire::auth_outages::start_hung_service;
use crate::wire::support::*;
use nacre_testkit::http::Response;
use nacre_testkit::server::{Directory, Server, setting_args};
use nacre_testkit::tool::run_ok;
use std::path::PathBuf;
use std::process::Command;

/// A temporary directory with a CA and an LDAP server certificate signed by it.
struct TestCa(Directory);

impl TestCa {
    /// Creates a CA and a server certificate for `names`, in OpenSSL syntax, e.g. `IP:127.0.0.1`.
    fn for_names(names: &str) -> Self {
        let home = Directory::new("authority");
        let ca = Self(home);
        ca.run_openssl(&[
            "req",
            "-x509",
            "-newkey",
            "rsa:2048",
            "-nodes",
            "-days",
            "2",
            "-subj",
            "/CN=authority",
            "-keyout",
            "ca.key",
            "-out",
            "ca.pem",
        ]);
        ca.run_openssl(&[
            "req",
            "-newkey",
            "rsa:2048",
            "-nodes",
            "-subj",
            "/CN=directory",
            "-keyout",
            "own.key",
            "-out",
            "own.csr",
        ]);
        let extensions = format!("subjectAltName={names}\n");
        std::fs::write(ca.path("names"), extensions).expect("write the names");
        ca.run_openssl(&[
            "x509",
            "-req",
            "-in",
            "own.csr",
            "-CA",
            "ca.pem",
            "-CAkey",
            "ca.key",
            "-days",
            "2",
            "-CAcreateserial",
            "-extfile",
            "names",
            "-out",
            "own.pem",
        ]);
        ca
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn run_openssl(&self, arguments: &[&str]) {
        run_ok(Command::new("openssl").args(arguments).current_dir(self.0.path()));
    }

    fn slapd_settings(&self) -> String {
        let at = |name| self.path(name).display().to_string();
        format!(
            "TLSCACertificateFile {}\nTLSCertificateFile {}\nTLSCertificateKeyFile {}\n",
            at("ca.pem"),
            at("own.pem"),
            at("own.key")
        )
    }
}

/// Starts a server that uses the LDAP `url` and trusts `ca`, or else the system trust store.
fn start_server(url: &str, ca: Option<&TestCa>) -> Server {
    start_server_with(url, ca, &[])
}

fn start_server_with(url: &str, ca: Option<&TestCa>, more: &[String]) -> Server {
    let mut settings = [&ldap_settings(url), more].concat();
    settings.push("nacos.core.auth.enabled=true".to_owned());
    if let Some(ca) = ca {
        let path = ca.path("ca.pem");
        settings.push(format!("nacre.auth.ldap.ca-file={}", path.display()));
    }
    Server::start_with(&setting_args(&settings))
}

fn login(server: &Server, password: &str) -> Response {
    post(server, LOGIN, &format!("username=bob&password={password}"), "")
}

#[test]
fn ldaps_requires_a_trusted_certificate() {
    let ca = TestCa::for_names("IP:127.0.0.1");
    let Some(slapd) = Slapd::start_with("ldaps", &ca.slapd_settings()) else { return };
    let url = format!("ldaps://127.0.0.1:{}", slapd.port);

    let server = start_server(&url, Some(&ca));
    until("a login", || login(&server, "bobs-own").status == 200);
    assert_eq!(login(&server, "bobs-own").json()["username"], "LDAP_bob");
    assert_eq!(login(&server, "wrong").status, 403);

    let other = TestCa::for_names("IP:127.0.0.1");
    let other_name = format!("ldaps://localhost:{}", slapd.port);
    for (url, ca, case) in [
        (&url, Some(&other), "a different CA is trusted"),
        (&url, None, "the CA is not in the system trust store"),
        (&other_name, Some(&ca), "a certificate for another name"),
    ] {
        let server = start_server(url, ca);
        // Check the log, because a server that has no signing key yet also rejects the login.
        until(case, || {
            assert_ne!(login(&server, "bobs-own").status, 200, "{case}");
            server.log_tail().contains("invalid peer certificate")
        });
        let rejected = login(&server, "bobs-own");
        assert_eq!(rejected.status, 503, "{case}: {}", rejected.text());
        assert!(rejected.text().contains("cannot be reached"), "{case}: {}", rejected.text());
    }
}

/// Makes `slapd` reject every operation without TLS.
const TLS_ONLY: &str = "security tls=1\n";

#[test]
fn start_tls_never_falls_back_to_plaintext() {
    let ca = TestCa::for_names("IP:127.0.0.1");
    let Some(slapd) = Slapd::start_with("ldap", &(ca.slapd_settings() + TLS_ONLY)) else {
        return;
    };
    let Some(without_tls) = Slapd::start() else { return };
    let other = TestCa::for_names("IP:127.0.0.1");
    for (port, ca, start_tls, status) in [
        (slapd.port, &ca, true, 200),
        (slapd.port, &ca, false, 503),
        (slapd.port, &other, true, 503),
        (without_tls.port, &ca, true, 503),
    ] {
        let setting = [format!("nacre.auth.ldap.start-tls={start_tls}")];
        let server = start_server_with(&format!("ldap://127.0.0.1:{port}"), Some(ca), &setting);
        assert_eq!(login(&server, "bobs-own").status, status, "{}", server.log_tail());
    }
}

#[test]
fn ldap_referrals_are_followed_only_to_listed_servers_over_tls() {
    let ca = TestCa::for_names("IP:127.0.0.1");
    let Some(secure) = Slapd::start_with("ldap", &(ca.slapd_settings() + TLS_ONLY)) else {
        return;
    };
    let Some(plain) = Slapd::start() else { return };
    let (unlisted, unlisted_port) = start_hung_service();
    let url = |port: u16| format!("ldap://127.0.0.1:{port}");
    let targets = [secure.port, plain.port, unlisted_port]
        .map(|port| format!("{}/ou=people,dc=example,dc=org", url(port)));
    let Some(referring) = Slapd::start_with_referrals(&targets) else { return };
    for (listed, status) in [(url(secure.port), 200), (url(plain.port), 503), (String::new(), 403)]
    {
        let setting = [format!("nacre.auth.ldap.referral-urls={listed}")];
        let server = start_server_with(&url(referring.port), Some(&ca), &setting);
        assert_eq!(login(&server, "bobs-own").status, status, "{listed}: {}", server.log_tail());
    }
    assert!(unlisted.accept().is_err(), "nothing connects to a server that is not listed");
}
