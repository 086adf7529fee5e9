use super::*;
use crate::tls::{Clients, Created, Identity, Rules, certificates, create};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use std::io::{Read, Write};
use std::time::Duration;

/// Generates certificates that are valid now: both sides check the dates against the system clock.
fn created() -> [Created; 3] {
    let names = ["localhost".to_owned()];
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or(Duration::ZERO);
    create(&names, now).expect("certificates")
}

fn identity(of: &Created) -> Identity {
    let chain = certificates(of.certificate.as_bytes()).expect("a certificate");
    Identity::of_files(chain, of.key.as_bytes(), "").expect("a key")
}

fn session(server: &Created, clients: Clients, versions: &str) -> Session {
    let rules = Rules { identity: identity(server), clients, versions, ciphers: "", carries: "h2" };
    Session::new(Arc::new(rules.config().expect("rules"))).expect("a session")
}

fn client(authority: &Created, own: Option<&Created>) -> ClientConnection {
    let mut roots = RootCertStore::empty();
    let pem = authority.certificate.as_bytes();
    roots.add(CertificateDer::from_pem_slice(pem).expect("a certificate")).expect("a root");
    let config = ClientConfig::builder().with_root_certificates(roots);
    let mut config = match own {
        None => config.with_no_client_auth(),
        Some(own) => {
            let key = PrivateKeyDer::from_pem_slice(own.key.as_bytes()).expect("a key");
            config.with_client_auth_cert(identity(own).chain, key).expect("a client")
        }
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    let name = ServerName::try_from("localhost").expect("a name");
    ClientConnection::new(Arc::new(config), name).expect("a client")
}

/// Exchanges data in chunks of at most `chunk` bytes until neither side has more to send. Returns
/// what the server read.
fn talk(
    server: &mut Session,
    client: &mut ClientConnection,
    piece: usize,
) -> Result<Vec<u8>, String> {
    let mut read = Vec::new();
    loop {
        let mut said = Vec::new();
        while client.wants_write() {
            client.write_tls(&mut said).expect("to memory");
        }
        let mut out = Vec::new();
        let mut refused = None;
        for part in said.chunks(piece) {
            refused = refused.or(server.receive(part, &mut read, &mut out).err());
        }
        assert_eq!(hear(client, &out)?, b"", "nothing but TLS itself");
        if let Some(refused) = refused {
            return Err(format!("by the server: {refused}"));
        }
        if said.is_empty() && out.is_empty() {
            return Ok(read);
        }
    }
}

/// Returns what the client reads.
fn hear(client: &mut ClientConnection, mut out: &[u8]) -> Result<Vec<u8>, String> {
    let mut heard = Vec::new();
    while !out.is_empty() {
        client.read_tls(&mut out).expect("from memory");
        client.process_new_packets().map_err(|error| format!("by the client: {error}"))?;
        // An error only means that no more data is available yet.
        let _ = client.reader().read_to_end(&mut heard);
    }
    Ok(heard)
}

#[test]
fn both_sides_are_heard_whatever_the_pieces() {
    let [authority, own, _] = created();
    for versions in ["TLSv1.2", "TLSv1.3"] {
        for piece in [1, 100, 100_000] {
            let mut server = session(&own, Clients::Unasked, versions);
            let mut client = client(&authority, None);
            client.writer().write_all(&[7; 40_000]).expect("to memory");
            let read = talk(&mut server, &mut client, piece).expect("a handshake");
            assert_eq!(read, [7; 40_000]);
            assert!(server.is_open() && server.rest.capacity() == 0, "idle without a buffer");
            let mut out = b"before".to_vec();
            out.extend_from_slice(&[8; 40_000]);
            server.seal(&mut out, 6);
            server.end(&mut out);
            assert!(out.starts_with(b"before"));
            assert_eq!(hear(&mut client, &out[6..]).expect("fine records"), [8; 40_000]);
            assert!(client.reader().read(&mut [0]).is_ok(), "the end was announced");
        }
    }
}

#[test]
fn who_is_refused_is_told_why() {
    let [authority, own, of_client] = created();
    let [other, ..] = created();
    let trusted = || certificates(authority.certificate.as_bytes()).expect("a certificate");
    let needed = || Clients::Needed(trusted());
    for (clients, client, why) in [
        (needed(), client(&authority, Some(&of_client)), None),
        (needed(), client(&authority, None), Some("by the client: received fatal alert")),
        (needed(), client(&authority, Some(&other)), Some("by the client: received fatal alert")),
        (Clients::Anybody, client(&authority, Some(&other)), None),
        (Clients::Asked(trusted()), client(&authority, None), None),
        (Clients::Unasked, client(&other, None), Some("by the client: invalid peer certificate")),
    ] {
        let mut client = client;
        let met = talk(&mut session(&own, clients, ""), &mut client, 1_000);
        let is_as_expected = match (&met, why) {
            (Ok(_), None) => true,
            (Err(met), Some(why)) => met.contains(why),
            _ => false,
        };
        assert!(is_as_expected, "{met:?} instead of {why:?}");
    }
}

#[test]
fn nothing_leaves_in_the_clear_and_noise_ends_it() {
    let [_, own, _] = created();
    let mut server = session(&own, Clients::Unasked, "");
    let mut out = b"secret".to_vec();
    server.seal(&mut out, 0);
    assert_eq!(out, b"");
    assert!(server.hold(&[22; 1_000]) && !server.hold(&[0; HELD_BYTES_MAX]));
    let refused = server.receive(&[], &mut Vec::new(), &mut out);
    assert!(refused.is_err());
    assert_eq!(out.first(), Some(&21), "an alert");
}

/// A panic would abort the process.
#[test]
fn damaged_bytes_are_refused_without_a_panic() {
    let [authority, own, of_client] = created();
    let trusted = certificates(authority.certificate.as_bytes()).expect("a certificate");
    let mut random = StdRng::seed_from_u64(1);
    let mut refused = 0;
    for versions in ["TLSv1.2", "TLSv1.3"].into_iter().cycle().take(300) {
        let clients = Clients::Asked(trusted.clone());
        let mut server = session(&own, clients, versions);
        let mut client = client(&authority, Some(&of_client));
        client.writer().write_all(b"hello").expect("to memory");
        let (mut read, mut said) = (Vec::new(), vec![0]);
        let damaged = random.random_range(0..3);
        for flight in 0.. {
            said.clear();
            while client.wants_write() {
                client.write_tls(&mut said).expect("to memory");
            }
            if said.is_empty() {
                break;
            }
            if flight == damaged {
                let at = random.random_range(0..said.len());
                said[at] ^= 1 << random.random_range(0..8);
            }
            let mut out = Vec::new();
            let piece = random.random_range(1..=said.len());
            for part in said.chunks(piece) {
                refused += u32::from(server.receive(part, &mut read, &mut out).is_err());
                server.seal(&mut vec![1, 2, 3], 0);
            }
            let _ = hear(&mut client, &out);
        }
        server.end(&mut Vec::new());
        assert!(server.receive(&said, &mut read, &mut Vec::new()).is_err(), "it is over");
    }
    assert!(refused > 100, "{refused}");
}

#[test]
fn rules_that_do_not_fit() {
    let [_, own, of_client] = created();
    let with = |identity, versions, ciphers| {
        let rules = Rules { identity, clients: Clients::Unasked, versions, ciphers, carries: "h2" };
        rules.config().map(drop)
    };
    let mixed = Identity { chain: identity(&own).chain, key: identity(&of_client).key };
    for (identity, versions, ciphers, why) in [
        (mixed, "", "", "does not match the first certificate"),
        (identity(&own), "TLSv1.1", "", "allowed: TLSv1.2, TLSv1.3"),
        (identity(&own), "", "TLS_RSA_WITH_AES_128_CBC_SHA", "TLS_AES_128_GCM_SHA256"),
        (identity(&own), "TLSv1.2", "TLS_AES_128_GCM_SHA256", "configured TLS versions"),
    ] {
        let refused = with(identity, versions, ciphers).expect_err(why);
        assert!(refused.to_string().contains(why), "{refused}");
    }
    let java = "TLS_AES_128_GCM_SHA256,TLS_RSA_WITH_AES_128_CBC_SHA";
    with(identity(&own), "TLSv1.3,TLSv1", java).expect("a supported version and cipher");
}
