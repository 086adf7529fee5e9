use super::{nacre, until_status};
use crate::wire::support::{metric, until};
use nacre_testkit::certificates::Certificates;
use nacre_testkit::http::Client;
use nacre_testkit::server::{Directory, Server, free_port, setting_args};
use nacre_testkit::values::wall_ms;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};
use std::fs;
use std::ops::Range;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::Duration;

const HOUR_S: i64 = 3_600;
const DAY_S: i64 = 24 * HOUR_S;
const FILES: [&str; 2] = ["server-key.pem", "server.pem"];
const EXPIRY: &str = r#"nacre_tls_certificate_expiry_timestamp_seconds{port="http",role="server"}"#;

/// `validity` is in seconds from now.
fn params(names: &[String], validity: Range<i64>) -> CertificateParams {
    let date = |offset_s| {
        date_time_ymd(1970, 1, 1)
            + Duration::from_secs((wall_ms() / 1_000).saturating_add_signed(offset_s))
    };
    let mut params = CertificateParams::new(names).expect("names");
    params.not_before = date(validity.start);
    params.not_after = date(validity.end);
    params
}

/// A directory with a CA like that of `nacre tls` in 0.5.0, which has 30 days left.
struct OldCa {
    home: Directory,
    issuer: Issuer<'static, KeyPair>,
}

impl OldCa {
    fn new() -> Self {
        let mut ca = params(&[], -367 * DAY_S..30 * DAY_S);
        ca.distinguished_name.push(DnType::CommonName, "nacre test authority");
        ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        let key = KeyPair::generate().expect("a key");

        let home = Directory::new("ca");
        let certificate = ca.self_signed(&key).expect("a CA").pem();
        fs::write(home.path().join("authority.pem"), certificate).expect("write the CA");
        fs::write(home.path().join("authority-key.pem"), key.serialize_pem())
            .expect("write its key");
        Self { home, issuer: Issuer::new(ca, key) }
    }

    fn path(&self, name: &str) -> String {
        self.home.path().join(name).display().to_string()
    }

    /// Writes a new key and certificate to a subdirectory, and returns the expiry.
    fn issue(&self, directory: &str, validity: Range<i64>) -> f64 {
        let params = params(&["localhost".to_owned(), "127.0.0.1".to_owned()], validity);
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &self.issuer).expect("a certificate");

        fs::create_dir_all(self.path(directory)).expect("a directory");
        for (name, text) in FILES.into_iter().zip([key.serialize_pem(), certificate.pem()]) {
            fs::write(self.path(&format!("{directory}/{name}")), text).expect("write a file");
        }
        params.not_after.unix_timestamp() as f64
    }

    fn start(&self, more: &[String]) -> Server {
        let settings = [
            format!("server.ssl.certificate={}", self.path("server.pem")),
            format!("server.ssl.certificate-private-key={}", self.path("server-key.pem")),
            "nacre.http.tls.compatibility=true".to_owned(),
        ];
        Server::start_with(&setting_args(&[&settings, more].concat()))
    }

    /// Waits for the certificate with this expiry. Every handshake until then must succeed.
    fn until_served(&self, server: &Server, expiry: f64) {
        until("the certificate", || {
            let is_served = metric(server, EXPIRY) == expiry;
            connect(server, &self.path("authority.pem"));
            is_served
        });
    }
}

fn connect(server: &Server, ca_file: &str) {
    Client::with_tls(server, Path::new(ca_file)).request("GET", "/actuator/health").send_ok();
}

#[test]
fn a_certificate_is_taken_only_while_it_is_valid() {
    let ca = OldCa::new();
    let working = ca.issue(".", -HOUR_S..DAY_S);
    let server = ca.start(&[]);

    for (validity, text) in
        [(-DAY_S..-HOUR_S, "expired on"), (DAY_S..2 * DAY_S, "not valid before")]
    {
        ca.issue(".", validity);
        until_status(&server, 1, text);
        ca.until_served(&server, working);
    }

    ca.until_served(&server, ca.issue(".", 5..3 * DAY_S));
    until_status(&server, 0, "");
}

#[test]
fn a_node_that_starts_with_an_unusable_certificate_is_not_healthy() {
    let ca = OldCa::new();
    ca.issue(".", DAY_S..2 * DAY_S);
    let server = ca.start(&[]);
    until_status(&server, 1, "the certificate of port http is not valid before");
    assert!(server.log().contains("so clients reject it"));

    ca.issue(".", -DAY_S..-HOUR_S);
    until_status(&server, 1, "WARNING http certificate expired");
}

#[test]
fn an_expired_root_in_the_file_does_not_hold_back_a_renewal() {
    let ca = OldCa::new();
    ca.issue(".", -HOUR_S..DAY_S);
    let server = ca.start(&[]);

    for (name, days, text) in [
        ("unrelated", 3, "\nhttp certificate expires in 3 d"),
        ("nacre test authority", 5, "WARNING CA of http certificate expired"),
    ] {
        let mut root = params(&[], -2 * DAY_S..-DAY_S);
        root.distinguished_name.push(DnType::CommonName, name);
        let root = root.self_signed(ca.issuer.key()).unwrap().pem();

        ca.issue("next", -HOUR_S..days * DAY_S + HOUR_S);
        let leaf = fs::read_to_string(ca.path("next/server.pem")).unwrap();
        fs::write(ca.path("server.pem"), leaf + &root).unwrap();
        fs::rename(ca.path("next/server-key.pem"), ca.path("server-key.pem")).unwrap();

        until_status(&server, 0, text);
        connect(&server, &ca.path("authority.pem"));
    }
}

/// cert-manager updates the Secret. The kubelet writes it to a new directory, renames a link to
/// that directory over `..data`, and removes the old one.
#[test]
fn daily_certificates_in_a_secret_volume_warn_only_if_overdue() {
    let ca = OldCa::new();
    ca.issue("..1", -19 * HOUR_S..5 * HOUR_S);
    symlink("..1", ca.path("..data")).unwrap();
    for name in FILES {
        symlink(format!("..data/{name}"), ca.path(name)).unwrap();
    }
    let server = ca.start(&[]);
    until_status(&server, 0, "WARNING http certificate expires in 4 h");

    let renewed = ca.issue("..2", -16 * HOUR_S..8 * HOUR_S);
    symlink("..2", ca.path("..data_tmp")).unwrap();
    fs::rename(ca.path("..data_tmp"), ca.path("..data")).unwrap();
    fs::remove_dir_all(ca.path("..1")).unwrap();

    ca.until_served(&server, renewed);
    assert!(!server.run_command(&["status"]).expect_ok().contains("WARNING"));
    let period =
        metric(&server, r#"nacre_tls_certificate_warning_seconds{port="http",role="server"}"#);
    assert_eq!(period, 6.0 * HOUR_S as f64);
}

/// certbot removes each link in `live` and creates it again, one after the other.
#[test]
fn every_state_of_a_certbot_renewal_is_survived() {
    let ca = OldCa::new();
    let first = ca.issue("archive/1", -HOUR_S..DAY_S);
    let second = ca.issue("archive/2", -HOUR_S..2 * DAY_S);
    let link = |name, version| symlink(format!("archive/{version}/{name}"), ca.path(name)).unwrap();
    FILES.into_iter().for_each(|name| link(name, 1));
    let server = ca.start(&[]);
    let [key, chain] = FILES;

    fs::remove_file(ca.path(key)).unwrap();
    until_status(&server, 1, "No such file");
    link(key, 2);
    until_status(&server, 1, "does not match");
    ca.until_served(&server, first);

    fs::remove_file(ca.path(chain)).unwrap();
    link(chain, 2);
    ca.until_served(&server, second);
    until_status(&server, 0, "");
}

#[test]
fn an_expiring_ca_warns_and_can_be_extended() {
    let ca = OldCa::new();
    let first = ca.issue(".", -367 * DAY_S..30 * DAY_S);
    let [old, current] = ["old.pem", "authority.pem"].map(|name| ca.path(name));
    fs::copy(&current, &old).unwrap();
    let server = ca.start(&[
        format!("nacre.rollout.prometheus.url=https://127.0.0.1:{}", free_port()),
        format!("nacre.rollout.prometheus.ca-file={old}"),
    ]);
    let status = |file: &str| nacre(&["status", "--server", &server.address(), "--ca-file", file]);

    until_status(&server, 0, "WARNING CA of nacre.rollout.prometheus.ca-file expires in");
    let series = r#"nacre_ca_warning_seconds{name="nacre.rollout.prometheus.ca-file"}"#;
    assert_eq!(metric(&server, series), 90.0 * DAY_S as f64);
    status(&old).assert_exit(0, "WARNING CA of --ca-file expires in");

    nacre(&["tls", &ca.path(""), "--renew"]).assert_exit(2, "--renew-ca");
    nacre(&["tls", &ca.path(""), "--renew-ca"]).assert_exit(0, "localhost, 127.0.0.1.");
    until("the renewed certificate", || metric(&server, EXPIRY) > first);
    connect(&server, &old);
    status(&current).assert_exit(0, "\nCA of --ca-file expires in 730");
}

#[test]
fn renewal_keeps_the_ca_and_refuses_the_key_of_another() {
    let [own, other] = [(); 2].map(|()| Certificates::generate());
    let directory = own.path("server").replace("/server.pem", "");
    let read = || ["authority", "server-key", "server"].map(|it| fs::read(own.path(it)).unwrap());
    let created = read();

    nacre(&["tls", &directory, "--renew", "--name", "b.example.org"])
        .assert_exit(0, "b.example.org");
    let renewed = read();
    assert!(renewed[..2] == created[..2] && renewed[2] != created[2]);

    nacre(&["tls", &directory, "--renew", "--name", "a:8848"]).assert_exit(2, "without a port");
    fs::copy(other.path("authority-key"), own.path("authority-key")).unwrap();
    nacre(&["tls", &directory, "--renew-ca"]).assert_exit(2, "does not belong");
    assert!(read() == renewed);
}
