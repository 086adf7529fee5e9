//! Tests LDAP limits and misbehaving servers. `tests/wire/auth_directory*.rs` use a real `slapd`.

use super::*;
use crate::password::Password;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::thread;
use std::time::Duration;

fn directory(port: u16) -> Arc<LdapDirectory> {
    let config = LdapConfig {
        servers: vec![LdapServer { host: "127.0.0.1".into(), port, is_ldaps: false }],
        referral_servers: Vec::new(),
        start_tls: false,
        trust: None,
        template: None,
        base: "dc=x".into(),
        bind_dn: String::new(),
        bind_password: Password("hidden".into()),
        attribute: "uid".into(),
        case_sensitive: true,
        timeout: Duration::from_secs(30),
    };
    Arc::new(LdapDirectory::new(config, Epoch::now()))
}

/// Logs in against a scripted server. Returns the outcome and whether the server was marked down.
fn login(responses: &[Vec<u8>]) -> (LdapOutcome, bool) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let directory = directory(listener.local_addr().unwrap().port());
    let outcome = thread::scope(|scope| {
        scope.spawn(|| {
            let (mut stream, _) = listener.accept().unwrap();
            for response in responses {
                assert!(stream.read(&mut [0; 4_096]).unwrap() > 0);
                stream.write_all(response).unwrap();
            }
        });
        directory.try_acquire_permit().unwrap().check_password("bob", "secret")
    });
    (outcome, directory.skip_until_ms[0].load(Relaxed) > 0)
}

const BIND_DONE: u8 = 0x61;
const SEARCH_DONE: u8 = 0x65;

fn encode_result(id: u8, operation: u8, code: u8) -> Vec<u8> {
    vec![0x30, 12, 2, 1, id, operation, 7, 10, 1, code, 4, 0, 4, 0]
}

fn encode_entry(dn: &str) -> Vec<u8> {
    let length = dn.len() as u8;
    [&[0x30, length + 9, 2, 1, 1, 0x64, length + 4, 4, length], dn.as_bytes(), &[0x30, 0]].concat()
}

fn search_response(dns: &[&str], code: u8) -> Vec<u8> {
    dns.iter().flat_map(|dn| encode_entry(dn)).chain(encode_result(1, SEARCH_DONE, code)).collect()
}

#[test]
fn only_an_outage_marks_the_server_as_down() {
    for (code, expected) in [
        (0, (LdapOutcome::Accepted, false)),
        (49, (LdapOutcome::Rejected, false)),
        (53, (LdapOutcome::Rejected, false)),
        (80, (LdapOutcome::Unreachable, false)),
        (51, (LdapOutcome::Unreachable, true)),
    ] {
        assert_eq!(
            login(&[search_response(&["uid=bob"], 0), encode_result(2, BIND_DONE, code)]),
            expected,
            "{code}"
        );
    }
}

#[test]
fn login_requires_the_search_to_find_exactly_one_entry() {
    for (dns, code) in [(&[][..], 0), (&["uid=a", "uid=b"], 0), (&[""], 0), (&["uid=a"], 4)] {
        assert_eq!(login(&[search_response(dns, code)]), (LdapOutcome::Rejected, false), "{dns:?}");
    }
}

#[test]
fn invalid_response_fails_the_login() {
    for response in [
        b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec(),
        vec![0x30, 0x84, 0xff, 0xff, 0xff, 0xff],
        vec![0x30, 0],
        vec![0x30, 3, 2, 1, 9],
        encode_result(7, SEARCH_DONE, 0),
        encode_result(1, BIND_DONE, 0),
        encode_entry("uid=x").repeat(64),
        Vec::new(),
    ] {
        assert_eq!(
            login(std::slice::from_ref(&response)).0,
            LdapOutcome::Unreachable,
            "{response:?}"
        );
    }
}

#[test]
fn empty_and_long_credentials_are_rejected_without_a_request() {
    let long = "x".repeat(DIRECTORY_TEXT_BYTES_MAX + 1);
    for (name, password) in [("bob", ""), (" ", "x"), (&long, "secret"), ("bob", &long)] {
        assert_eq!(
            directory(0).try_acquire_permit().unwrap().check_password(name, password),
            LdapOutcome::Rejected
        );
    }
}

#[test]
fn concurrent_logins_are_limited() {
    let directory = directory(0);
    let permits: Vec<_> = std::iter::from_fn(|| directory.try_acquire_permit()).collect();
    assert_eq!(permits.len(), DIRECTORY_LOGINS_MAX);
    drop(permits);
    assert!(directory.try_acquire_permit().is_some());
    assert!(!format!("{directory:?}").contains("hidden"));
}

#[test]
fn parses_server_urls() {
    for (url, parsed) in [
        ("ldap://LocalHost:389", "ldap://localhost:389"),
        ("ldap://10.0.0.7/", "ldap://10.0.0.7:389"),
        ("ldap://::1:389", "ldap://[::1]:389"),
        ("ldap://[::1]", "ldap://[::1]:389"),
        ("ldaps://ldap.example.org", "ldaps://ldap.example.org:636"),
        ("ldaps://[::1]:1636/", "ldaps://[::1]:1636"),
    ] {
        assert_eq!(LdapServer::parse(url).unwrap().to_string(), parsed);
    }
    for bad in ["", "localhost", "ldaps://", "ldap://x:y", "ldap://a@b", "ldap://a:1 ldap://b:2"] {
        assert_eq!(LdapServer::parse(bad), None, "{bad}");
    }
}
