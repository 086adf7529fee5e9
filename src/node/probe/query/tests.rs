//! Tests of the MySQL health probe against scripted servers, with input in chunks of various sizes.

use super::*;
use nacre_shards::health::probe::Probe;
use std::sync::Arc;

/// SHA1(secret) xor SHA1(nonce, SHA1(SHA1(secret))), computed by Python's hashlib.
const NATIVE_PROOF: [u8; 20] = [
    0x4f, 0x15, 0x22, 0xd6, 0xeb, 0x54, 0x73, 0x7e, 0xda, 0x41, 0x3b, 0x3e, 0x21, 0x9c, 0xa6, 0xca,
    0xeb, 0xe3, 0xdf, 0x2c,
];

/// SHA256(secret) xor SHA256(SHA256(SHA256(secret)), nonce), with the auth switch request's nonce.
const SHA2_PROOF: [u8; 32] = [
    0xd7, 0x21, 0xe1, 0x83, 0xc1, 0xf0, 0x36, 0xa1, 0x96, 0xc1, 0x38, 0x92, 0x01, 0xb8, 0xd5, 0x3f,
    0x38, 0x06, 0x4a, 0x16, 0xf1, 0xd0, 0x92, 0x36, 0x83, 0xab, 0x88, 0x67, 0x63, 0x15, 0x2d, 0x75,
];

fn mysql_probe(command: &str) -> Arc<MysqlProbe> {
    let Ok(Probe::Query(query)) = Probe::mysql("me", "secret", command) else { panic!() };
    query
}

fn packet(number: u8, payload: &[u8]) -> Vec<u8> {
    let mut output = Encoder { sequence: number, ..Encoder::default() };
    output.write_packet(payload);
    output.bytes
}

/// Builds a greeting as MariaDB 10.11 sends it, with a fixed nonce.
fn greeting(capabilities: u32, plugin: &str) -> Vec<u8> {
    let [a, b, c, d] = capabilities.to_le_bytes();
    let payload = [
        b"\x0a5.5.5-10.11.6-MariaDB\0\x07\0\0\0".as_slice(),
        b"12345678\0",
        &[a, b, 45, 2, 0, c, d, 21],
        &[0; 10],
        b"abcdefghijkl\0",
        plugin.as_bytes(),
        b"\0",
    ];
    packet(0, &payload.concat())
}

const CAPABILITIES: u32 = LONG_PASSWORD | PROTOCOL_41 | SECURE_CONNECTION | PLUGIN_AUTH;

fn ok_packet(number: u8) -> Vec<u8> {
    packet(number, &[0, 0, 0, 2, 0, 0, 0])
}

fn result_set(rows: &[[&str; 2]]) -> Vec<u8> {
    let end = [END, 0, 0, 2, 0];
    let mut packets = vec![vec![2], b"\x03def".to_vec(), b"\x03def".to_vec(), end.to_vec()];
    for row in rows {
        let column = |text: &&str| [&[text.len() as u8], text.as_bytes()].concat();
        packets.push(row.iter().map(column).collect::<Vec<_>>().concat());
    }
    packets.push(end.to_vec());
    let numbered = packets.iter().enumerate();
    numbered
        .map(|(at, payload)| packet((at as u8).wrapping_add(1), payload))
        .collect::<Vec<_>>()
        .concat()
}

/// Feeds server packets to a MySQL probe. Returns its outcome and all bytes that it sent.
fn run_session(
    query: &MysqlProbe,
    parts: &[Vec<u8>],
    chunk_size: usize,
) -> (Option<ProbeOutcome>, Vec<u8>) {
    let mut session = MySqlSession::new("127.0.0.1".parse().unwrap(), query);
    let mut out = Vec::new();
    for part in parts {
        for bytes in part.chunks(chunk_size) {
            if let Some(outcome) = session.receive(bytes, &mut out) {
                return (Some(outcome), out);
            }
        }
    }
    (None, out)
}

#[test]
fn encodes_native_password_login() {
    let (outcome, sent) = run_session(
        &mysql_probe("select 1"),
        &[greeting(CAPABILITIES, "mysql_native_password")],
        99,
    );
    assert_eq!(outcome, None);
    let proof = NATIVE_PROOF;
    let mut expected = vec![1, 0x82, 8, 0, 0, 0, 0, 1, 45];
    expected.resize(32, 0);
    expected.extend_from_slice(b"me\0\x14");
    expected.extend_from_slice(&proof);
    expected.extend_from_slice(b"mysql_native_password\0");
    assert_eq!(sent, packet(1, &expected));
}

#[test]
fn mysql_probe_outcome_is_independent_of_input_chunking() {
    let error = |number| packet(number, b"\xff\x15\x04#28000Access denied");
    let logged_in = || vec![greeting(CAPABILITIES, "mysql_native_password"), ok_packet(2)];
    let with_response = |response: Vec<u8>| [logged_in(), vec![response]].concat();
    let is_read_only = MysqlProbe::IS_READ_ONLY;
    let cases = [
        ("select 1", with_response(result_set(&[["1", "x"]])), Some(ProbeOutcome::Passed)),
        ("select 1 where false", with_response(result_set(&[])), Some(ProbeOutcome::Passed)),
        ("do 1", with_response(ok_packet(1)), Some(ProbeOutcome::Passed)),
        ("selekt", with_response(error(1)), Some(ProbeOutcome::DatabaseError)),
        (
            is_read_only,
            with_response(result_set(&[["read_only", "OFF"]])),
            Some(ProbeOutcome::Passed),
        ),
        (
            is_read_only,
            with_response(result_set(&[["read_only", "ON"]])),
            Some(ProbeOutcome::ReadOnly),
        ),
        (is_read_only, with_response(result_set(&[])), Some(ProbeOutcome::Failed)),
        ("select 1", vec![greeting(CAPABILITIES, ""), error(2)], Some(ProbeOutcome::DatabaseError)),
        // The server sends an error, such as "too many connections", instead of a greeting.
        ("select 1", vec![error(0)], Some(ProbeOutcome::DatabaseError)),
        ("select 1", vec![greeting(LONG_PASSWORD, "")], Some(ProbeOutcome::Failed)),
        ("select 1", vec![packet(0, b"\x0a5.5")], Some(ProbeOutcome::Failed)),
        ("select 1", vec![packet(0, b"")], Some(ProbeOutcome::Failed)),
        // A LOCAL INFILE request.
        ("select 1", with_response(packet(1, b"\xfb/etc/passwd")), Some(ProbeOutcome::Failed)),
        ("select 1", logged_in(), None),
    ];
    for (command, parts, expected) in cases {
        for chunk_size in [1, 7, 10_000] {
            let (outcome, sent) = run_session(&mysql_probe(command), &parts, chunk_size);
            assert_eq!(outcome, expected, "{command}, {chunk_size} bytes at a time");
            let quits = sent.ends_with(&packet(0, &[QUIT]));
            assert_eq!(quits, expected.is_some(), "{command}");
        }
    }
}

#[test]
fn mysql_auth_switch_never_sends_a_plaintext_password() {
    let other = |plugin: &str| {
        let payload = [b"\xfe", plugin.as_bytes(), b"\0ABCDEFGHIJKLMNOPQRST\0"].concat();
        vec![greeting(CAPABILITIES, "mysql_native_password"), packet(2, &payload)]
    };
    let (outcome, sent) =
        run_session(&mysql_probe("select 1"), &other("caching_sha2_password"), 99);
    let proof = SHA2_PROOF;
    assert_eq!((outcome, sent.ends_with(&packet(3, &proof))), (None, true));
    for plugin in ["mysql_clear_password", "mysql_old_password", ""] {
        let (outcome, sent) = run_session(&mysql_probe("select 1"), &other(plugin), 99);
        assert_eq!(outcome, Some(ProbeOutcome::DatabaseError), "{plugin}");
        assert!(!sent.windows(6).any(|bytes| bytes == b"secret"), "{plugin}");
    }
    // Without TLS, the password is not sent even if the server requests full authentication.
    let hello = greeting(CAPABILITIES, "caching_sha2_password");
    let fast_auth = [hello.clone(), packet(2, &[1, 3]), ok_packet(3), ok_packet(1)];
    assert_eq!(run_session(&mysql_probe("do 1"), &fast_auth, 99).0, Some(ProbeOutcome::Passed));
    let (outcome, sent) = run_session(&mysql_probe("do 1"), &[hello, packet(2, &[1, 4])], 99);
    assert_eq!(outcome, Some(ProbeOutcome::DatabaseError));
    assert!(!sent.windows(6).any(|bytes| bytes == b"secret"));
}

#[test]
fn tls_starts_before_the_login_is_sent() {
    let hello = greeting(CAPABILITIES | TLS, "caching_sha2_password");
    let (outcome, sent) =
        run_session(&mysql_probe("select 1"), std::slice::from_ref(&hello), 10_000);
    assert_eq!(outcome, None);
    let ssl_request = packet(1, &login_prefix(CAPABILITIES | TLS));
    // Only one TLS handshake record follows, so the user name is not in plaintext.
    let record = sent.strip_prefix(&ssl_request[..]).expect("the SSL request");
    assert!(record.starts_with(&[22, 3]));
    assert_eq!(record.len(), 5 + usize::from(u16::from_be_bytes([record[3], record[4]])));
    // Plaintext that directly follows the greeting may be injected, so the check fails.
    let injected = [hello, ok_packet(3)].concat();
    assert_eq!(
        run_session(&mysql_probe("select 1"), &[injected], 10_000).0,
        Some(ProbeOutcome::Failed)
    );
}

#[test]
fn probe_stops_reading_an_endless_result_set() {
    let row = ["x"; 2];
    let mut endless = result_set(&vec![row; 20_000]);
    endless.truncate(endless.len() - 9);
    let parts = [greeting(CAPABILITIES, ""), ok_packet(2), endless];
    assert_eq!(run_session(&mysql_probe("select 1"), &parts, 1_024).0, Some(ProbeOutcome::Passed));
    // Reaching the response size limit before the first row fails the check.
    let name = packet(1, &vec![b'x'; 100_000]);
    let parts = [greeting(CAPABILITIES, ""), ok_packet(2), name];
    assert_eq!(run_session(&mysql_probe("select 1"), &parts, 1_024).0, Some(ProbeOutcome::Failed));
}

proptest::proptest! {
    #[test]
    fn arbitrary_server_input_never_panics_the_mysql_probe(
        stage in 0..3_usize,
        payloads in proptest::collection::vec(proptest::collection::vec(0_u8.., 0..40), 0..12),
    ) {
        let prefix = [greeting(CAPABILITIES, "caching_sha2_password"), ok_packet(2), result_set(&[])];
        let mut parts = prefix[..stage].to_vec();
        parts.extend(payloads.iter().map(|payload| packet(0, payload)));
        let _ = run_session(&mysql_probe(MysqlProbe::IS_READ_ONLY), &parts, 5);
    }
}
