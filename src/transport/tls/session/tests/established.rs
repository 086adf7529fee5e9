//! Tests of TLS 1.3 sessions after the server has released its rustls connection.

use super::*;
use crate::tls::session::records::{CONTROL_CREDIT_MAX, CONTROL_RECORDS_MAX};
use rustls::ConnectionTrafficSecrets::{Aes128Gcm, Aes256Gcm};
use rustls::ContentType::{self, Alert, ApplicationData, ChangeCipherSpec, Handshake};
use rustls::crypto::cipher::OutboundPlainMessage;

pub(super) const SUITES: [&str; 3] =
    ["TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"];

type TestRecord<'a> = (ContentType, &'a [u8]);

fn handshake(ciphers: &str) -> (Session, ClientConnection) {
    let [ca, cert, _] = generate_certs();
    let (identity, clients) = (identity(&cert), ClientAuth::Disabled);
    let options =
        ServerOptions { identity, client_auth: clients, versions: "TLSv1.3", ciphers, alpn: "h2" };
    let mut server = Session::new(Arc::new(options.build().unwrap())).unwrap();
    let mut config = client_config(&ca, None);
    Arc::make_mut(&mut config).enable_secret_extraction = true;
    let mut client = new_client_connection(config);
    exchange(&mut server, &mut client, 1_000).unwrap();
    (server, client)
}

pub(super) fn established_session(ciphers: &str) -> (Session, ClientConnection) {
    let (mut server, mut client) = handshake(ciphers);
    send_to_client(&mut server, &mut client, b"preface");
    assert!(matches!(server.layer, TlsLayer::Records(_)));
    (server, client)
}

/// Checks that the client can decrypt `data`. Returns the encrypted size.
pub(super) fn send_to_client(
    server: &mut Session,
    client: &mut ClientConnection,
    data: &[u8],
) -> usize {
    let mut out = data.to_vec();
    server.encrypt_output(&mut out, 0).unwrap();
    assert_eq!(client_read(client, &out).unwrap(), data);
    out.len()
}

fn encrypt(client: &mut ClientConnection, data: &[u8]) -> Vec<u8> {
    let mut sent = Vec::new();
    client.writer().write_all(data).unwrap();
    while client.wants_write() {
        client.write_tls(&mut sent).unwrap();
    }
    sent
}

/// Encrypts `records` with the client's first key. Returns the data that the server received, and
/// whether it saw `close_notify`.
fn send_records_to_new_session(records: &[TestRecord<'_>]) -> Result<(Vec<u8>, bool), Error> {
    send_records(established_session(""), records)
}

fn send_records(
    (mut server, client): (Session, ClientConnection),
    records: &[TestRecord<'_>],
) -> Result<(Vec<u8>, bool), Error> {
    let suite = client.negotiated_cipher_suite().unwrap().tls13().unwrap();
    let (first, secret) = client.dangerous_extract_secrets().unwrap().tx;
    let (Aes128Gcm { key, iv } | Aes256Gcm { key, iv }) = secret else { panic!("not AES") };
    let mut encrypter = suite.aead_alg.encrypter(key, iv);
    let (mut sent, mut plain) = (Vec::new(), Vec::new());
    for (sequence, &(typ, bytes)) in (first..).zip(records) {
        let message =
            OutboundPlainMessage { typ, version: ProtocolVersion::TLSv1_2, payload: bytes.into() };
        sent.extend(encrypter.encrypt(message, sequence).unwrap().encode());
    }
    let status = server.receive(&sent, &mut plain, &mut Vec::new())?;
    Ok((plain, status.peer_closed))
}

#[test]
fn incomplete_handshake_message_is_buffered_only_up_to_the_limit() {
    // The header announces 65,535 bytes, and each further record adds one.
    let mut records: Vec<TestRecord<'_>> = vec![(Handshake, &[24, 0, 0xff, 0xff])];
    records.resize(100, (Handshake, &[0]));
    assert_eq!(send_records(handshake(""), &records), Ok((Vec::new(), false)));
    records.resize(BUFFERED_BYTES_MAX / 20, (Handshake, &[0]));
    let too_large = InvalidMessage::HandshakePayloadTooLarge.into();
    assert_eq!(send_records(handshake(""), &records), Err(too_large));
}

#[test]
fn every_cipher_suite_transfers_data_across_key_updates() {
    let data: Vec<u8> = (0..40_000).map(|at| (at % 251) as u8).collect();
    for suite in SUITES {
        let (mut server, mut client) = established_session(suite);
        for chunk in [1, 100, 100_000] {
            client.writer().write_all(&data).unwrap();
            client.refresh_traffic_keys().unwrap();
            assert_eq!(exchange(&mut server, &mut client, chunk).unwrap(), data);
            assert_eq!(server.buffered.capacity(), 0);
            send_to_client(&mut server, &mut client, &data);
        }
    }
}

#[test]
fn pending_input_and_key_update_survive_releasing_rustls() {
    for received in [0, 3] {
        let (mut server, mut client) = handshake("");
        client.refresh_traffic_keys().unwrap();
        exchange(&mut server, &mut client, 1_000).unwrap();
        let (sent, mut plain) = (encrypt(&mut client, b"hello"), Vec::new());
        for part in [&sent[..received], &sent[received..], &[]] {
            let mut out = Vec::new();
            server.receive(part, &mut plain, &mut out).unwrap();
            client_read(&mut client, &out).unwrap();
            send_to_client(&mut server, &mut client, b"response");
        }
        assert!(plain == b"hello" && matches!(server.layer, TlsLayer::Records(_)));
    }
}

#[test]
fn tls_key_is_updated_before_its_record_limit() {
    let (mut server, mut client) = established_session(SUITES[0]);
    client.refresh_traffic_keys().unwrap();
    exchange(&mut server, &mut client, 1_000).unwrap();
    let TlsLayer::Records(records) = &mut server.layer else { unreachable!() };
    assert_eq!(std::mem::replace(&mut records.sent_max, 3), 1 << 24);
    let sizes = [0; 5].map(|_| send_to_client(&mut server, &mut client, b"x"));
    assert_eq!(sizes, [23, 23, 50, 23, 50], "a key update takes 27 bytes");
}

#[test]
fn failed_encryption_is_reported_and_leaves_no_plaintext() {
    let (mut server, mut client) = established_session("");
    send_to_client(&mut server, &mut client, b"x");
    let TlsLayer::Records(records) = &mut server.layer else { unreachable!() };
    records.sent_max = 1;

    let mut out = b"secret".to_vec();
    assert_eq!(server.encrypt_output(&mut out, 0), Err(Error::EncryptError));
    assert!(out.is_empty() && !server.is_open());
}

#[test]
fn modified_replayed_and_unencrypted_records_end_the_session() {
    type RecordMutation = fn(Vec<u8>, Vec<u8>) -> Vec<u8>;
    let cases: [(RecordMutation, &str); 5] = [
        (|previous, _| previous, "BadRecordMac"),
        (|_, next| [&next[..5], &[!next[5]], &next[6..]].concat(), "BadRecordMac"),
        (|_, _| vec![23, 3, 3, 0, 0], "BadRecordMac"),
        (|_, _| vec![21, 3, 3, 0, 2, 1, 0], "UnexpectedMessage"),
        (|_, _| vec![23, 3, 3, 0x41, 1], "RecordOverflow"),
    ];
    for (damage, alert) in cases {
        let (mut server, mut client) = established_session("");
        let (first, second) = (encrypt(&mut client, b"one"), encrypt(&mut client, b"two"));
        let (mut plain, mut out) = (Vec::new(), Vec::new());
        server.receive(&first, &mut plain, &mut out).unwrap();
        assert!(server.receive(&damage(first, second.clone()), &mut plain, &mut out).is_err());
        assert!(client_read(&mut client, &out).unwrap_err().contains(alert), "{alert}");
        assert!(server.receive(&second, &mut plain, &mut out).is_err());
        assert_eq!(plain, b"one");
        server.encrypt_output(&mut plain, 0).unwrap();
        assert_eq!(plain, b"");
    }
}

#[test]
fn each_sent_record_allows_another_control_record_up_to_a_limit() {
    for (sent, allowed) in [(100, CONTROL_RECORDS_MAX + 100), (5_000, CONTROL_CREDIT_MAX)] {
        for count in [allowed, allowed + 1] {
            let (mut server, client) = established_session("");
            (0..sent).for_each(|_| server.encrypt_output(&mut b"x".to_vec(), 0).unwrap());
            let records = vec![(ApplicationData, &b""[..]); count.into()];
            let result = send_records((server, client), &records);
            assert_eq!(result.is_ok(), count == allowed, "{count} after {sent}");
        }
    }
}

#[test]
fn tls_control_records_are_validated_per_rfc_8446() {
    let (data, empty): (TestRecord<'_>, TestRecord<'_>) =
        ((ApplicationData, b"x"), (ApplicationData, b""));
    let closing = [data, (Alert, &[1, 90]), (Alert, &[1, 0]), data];
    assert_eq!(send_records_to_new_session(&closing), Ok((b"x".to_vec(), true)));
    let flood = [empty; CONTROL_RECORDS_MAX as usize + 1];
    let tolerated = [&flood[1..], &[data], &flood[1..]].concat();
    assert_eq!(send_records_to_new_session(&tolerated), Ok((b"x".to_vec(), false)));
    let cases: [(&[TestRecord<'_>], &str); 11] = [
        (&flood, "UnexpectedMessage"),
        // The fragmented update is accepted, so the old key is no longer valid.
        (&[(Handshake, &[24]), (Handshake, &[0, 0, 1]), (Handshake, &[0]), data], "BadRecordMac"),
        (&[(Handshake, &[24]), data], "UnexpectedMessage"),
        (&[(Handshake, &[24, 0, 0, 1, 0, 24])], "UnexpectedMessage"),
        (&[(Handshake, &[24, 0, 0, 1, 2])], "IllegalParameter"),
        (&[(Handshake, &[1, 0, 0, 1, 0])], "UnexpectedMessage"),
        (&[(Handshake, &[])], "UnexpectedMessage"),
        (&[(ChangeCipherSpec, &[1])], "UnexpectedMessage"),
        (&[(Alert, &[1])], "UnexpectedMessage"),
        (&[(Alert, &[2, 80])], "InternalError"),
        (&[(ApplicationData, &[7; RECORD_BYTES_MAX + 1])], "RecordOverflow"),
    ];
    for (records, expected) in cases {
        let error = send_records_to_new_session(records).expect_err(expected).to_string();
        assert!(error.contains(expected), "{error} instead of {expected}");
    }
}
