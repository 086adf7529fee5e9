//! Compares our TLS 1.3 record layer with that of rustls: both get the same records.
//!
//! Ours may end a session that rustls continues only after an invalid record. It must never deliver
//! data that rustls does not deliver.

use super::established::{SUITES, established_session, send_to_client};
use super::*;
use aws_lc_rs::aead::{self, Aad, LessSafeKey, Nonce, UnboundKey};
use rustls::client::UnbufferedClientConnection;
use rustls::kernel::KernelConnection;
use rustls::{ConnectionTrafficSecrets, ServerConnection};
use std::sync::LazyLock;

const DATA: u8 = 23;
const HANDSHAKE: u8 = 22;
const ALERT: u8 = 21;

/// Both layers limit the number of control records, differently. A script stays below those limits.
const RECORDS_MAX: usize = 24;
const ALERTS_MAX: usize = 4;

/// One record of a script, before its encryption.
#[derive(Debug, Clone, Default)]
struct Record {
    content_type: u8,
    content: Vec<u8>,
    padding: usize,
    /// Whether the client switches to its next key after this record.
    updates_key: bool,
    /// The position and mask of a change to the encrypted record.
    damage: Option<(usize, u8)>,
}

/// What a server has made of a script.
#[derive(Debug, Default, PartialEq, Eq)]
struct Reception {
    data: Vec<u8>,
    has_ended: bool,
}

type Configs = (Arc<ServerConfig>, Arc<ClientConfig>);

static CONFIGS: LazyLock<[Configs; 3]> = LazyLock::new(|| {
    let [ca, cert, _] = generate_certs();
    SUITES.map(|ciphers| {
        let identity = identity(&cert);
        let client_auth = ClientAuth::Disabled;
        let options =
            ServerOptions { identity, client_auth, versions: "TLSv1.3", ciphers, alpn: "h2" };
        let mut client = client_config(&ca, None);
        Arc::make_mut(&mut client).enable_secret_extraction = true;
        (Arc::new(options.build().unwrap()), client)
    })
});

/// A client that encrypts arbitrary records, without the code under test.
struct ScriptedClient {
    keys: KernelConnection<rustls::client::ClientConnectionData>,
    secret: (u64, ConnectionTrafficSecrets),
}

impl ScriptedClient {
    /// Completes a handshake. `server` takes the client's bytes and returns the response.
    fn connect(config: &Arc<ClientConfig>, mut server: impl FnMut(&[u8]) -> Vec<u8>) -> Self {
        let name = ServerName::try_from("localhost").unwrap();
        let mut client = UnbufferedClientConnection::new(Arc::clone(config), name).unwrap();
        let mut input = Vec::new();
        let mut output = Vec::new();
        loop {
            let UnbufferedStatus { discard, state, .. } = client.process_tls_records(&mut input);
            let mut response = Vec::new();
            match state.unwrap() {
                ConnectionState::EncodeTlsData(mut data) => {
                    let mut buffer = [0; 4_096];
                    let length = data.encode(&mut buffer).unwrap();
                    output.extend_from_slice(&buffer[..length]);
                }
                ConnectionState::TransmitTlsData(data) => {
                    response = server(&std::mem::take(&mut output));
                    data.done();
                }
                ConnectionState::WriteTraffic(_) => break,
                other => panic!("the handshake is stuck in {other:?}"),
            }
            input.drain(..discard);
            input.extend(response);
        }

        let (secrets, keys) = client.dangerous_into_kernel_connection().unwrap();
        Self { keys, secret: secrets.tx }
    }

    fn encrypt(&mut self, record: &Record) -> Vec<u8> {
        use ConnectionTrafficSecrets::{Aes128Gcm, Aes256Gcm, Chacha20Poly1305};
        let (algorithm, key, iv) = match &self.secret.1 {
            Aes128Gcm { key, iv } => (&aead::AES_128_GCM, key, iv),
            Aes256Gcm { key, iv } => (&aead::AES_256_GCM, key, iv),
            Chacha20Poly1305 { key, iv } => (&aead::CHACHA20_POLY1305, key, iv),
            _ => panic!("unknown cipher"),
        };
        let key = LessSafeKey::new(UnboundKey::new(algorithm, key.as_ref()).unwrap());
        let mut nonce: [u8; 12] = iv.as_ref().try_into().unwrap();
        let sequence = self.secret.0.to_be_bytes();
        nonce[4..].iter_mut().zip(sequence).for_each(|(byte, mask)| *byte ^= mask);

        let padding = vec![0; record.padding];
        let mut body = [&record.content[..], &[record.content_type], &padding].concat();
        let [high, low] = ((body.len() + 16) as u16).to_be_bytes();
        let header = [DATA, 3, 3, high, low];
        let nonce = Nonce::assume_unique_for_key(nonce);
        key.seal_in_place_append_tag(nonce, Aad::from(header), &mut body).unwrap();

        self.secret.0 += 1;
        if record.updates_key {
            self.secret = self.keys.update_tx_secret().unwrap();
        }

        let mut bytes = [&header[..], &body].concat();
        if let Some((position, mask)) = record.damage {
            let position = position % bytes.len();
            bytes[position] ^= mask;
        }
        bytes
    }
}

fn receive_with_ours((server, client): &Configs, script: &[Record], chunk: usize) -> Reception {
    let mut session = Session::new(Arc::clone(server)).unwrap();
    let mut client = ScriptedClient::connect(client, |bytes| {
        let mut out = Vec::new();
        session.receive(bytes, &mut Vec::new(), &mut out).unwrap();
        out
    });
    session.encrypt_output(&mut b"preface".to_vec(), 0).unwrap();
    assert!(matches!(session.layer, TlsLayer::Records(_)));

    let bytes: Vec<u8> = script.iter().flat_map(|record| client.encrypt(record)).collect();
    let mut data = Vec::new();
    let has_ended = bytes.chunks(chunk).any(|part| {
        let status = session.receive(part, &mut data, &mut Vec::new());
        status.map_or(true, |status| status.peer_closed)
    });
    Reception { data, has_ended }
}

fn receive_with_rustls((server, client): &Configs, script: &[Record]) -> Reception {
    let mut server = ServerConnection::new(Arc::clone(server)).unwrap();
    let mut client = ScriptedClient::connect(client, |mut bytes| {
        let mut out = Vec::new();
        while !bytes.is_empty() {
            server.read_tls(&mut bytes).unwrap();
            server.process_new_packets().unwrap();
        }
        while server.wants_write() {
            server.write_tls(&mut out).unwrap();
        }
        out
    });

    let mut reception = Reception::default();
    for record in script {
        let mut bytes = &client.encrypt(record)[..];
        while !bytes.is_empty() && !reception.has_ended {
            let is_read = server.read_tls(&mut bytes).is_ok();
            let state = server.process_new_packets();
            reception.has_ended = !is_read || state.map_or(true, |state| state.peer_has_closed());
            // An error only means that no more data is available.
            let _ = server.reader().read_to_end(&mut reception.data);
        }
    }
    reception
}

/// Checks the rule of this module, and returns what our layer has received.
fn compare(suite: usize, script: &[Record], chunk: usize) -> Reception {
    let configs = &CONFIGS[suite % CONFIGS.len()];
    let ours = receive_with_ours(configs, script, chunk);
    let theirs = receive_with_rustls(configs, script);

    assert!(theirs.data.starts_with(&ours.data), "rustls delivers other data");
    assert!(ours.has_ended || ours == theirs, "rustls ends the session, or delivers more");
    ours
}

fn valid_records(random: &mut StdRng) -> Vec<Record> {
    let padding = if random.random_bool(0.5) { 0 } else { random.random_range(0..300) };
    if random.random_bool(0.25) {
        let message = [24, 0, 0, 1, random.random_range(0..2)];
        let parts = message.chunks(random.random_range(3..=5));
        let mut records: Vec<Record> = parts
            .map(|part| Record {
                content_type: HANDSHAKE,
                content: part.to_vec(),
                padding,
                ..Record::default()
            })
            .collect();
        records.last_mut().unwrap().updates_key = true;
        return records;
    }

    let largest = RECORD_BYTES_MAX - padding;
    let length = [0, 1, 200, largest][random.random_range(0..4)];
    let content = [random.random(), 0].repeat(length)[..length].to_vec();
    vec![Record { content_type: DATA, content, padding, ..Record::default() }]
}

fn corrupt(record: &mut Record, random: &mut StdRng) {
    match random.random_range(0..7) {
        0 => record.damage = Some((random.random_range(0..3), random.random_range(1..=255))),
        1 => record.damage = Some((random.random_range(5..22), random.random_range(1..=255))),
        2 => record.content_type = random.random_range(19..=25),
        3 => record.updates_key = !record.updates_key,
        4 => record.padding = RECORD_BYTES_MAX + 1 - record.content.len(),
        5 => record.content.push(random.random()),
        _ => {
            record.content_type = ALERT;
            record.content =
                vec![random.random_range(0..4), [0, 10, 90][random.random_range(0..3)]];
        }
    }
}

#[test]
fn seeded_scripts_have_the_same_result_as_with_rustls() {
    let mut ended = 0;
    for seed in 0..150 {
        println!("seed {seed}");
        let random = &mut StdRng::seed_from_u64(seed);
        let mut script: Vec<Record> = (0..8).flat_map(|_| valid_records(random)).collect();
        let chunk = [97, 1_460, 100_000][random.random_range(0..3)];

        let sent = script.iter().filter(|record| record.content_type == DATA);
        let data = sent.flat_map(|record| record.content.clone()).collect();
        assert_eq!(compare(seed as usize, &script, chunk), Reception { data, has_ended: false });

        let position = random.random_range(0..script.len());
        corrupt(&mut script[position], random);
        ended += u32::from(compare(seed as usize, &script, chunk).has_ended);
    }
    assert!(ended > 75, "only {ended} corrupt scripts ended their session");
}

#[test]
fn rustls_client_decrypts_seeded_output_across_key_updates() {
    for seed in 0..12 {
        let random = &mut StdRng::seed_from_u64(seed);
        let (mut server, mut client) = established_session(SUITES[seed as usize % SUITES.len()]);
        let TlsLayer::Records(records) = &mut server.layer else { unreachable!() };
        records.sent_max = random.random_range(3..9);

        for _ in 0..20 {
            let length = random.random_range(0..4) * RECORD_BYTES_MAX + random.random_range(0..3);
            send_to_client(&mut server, &mut client, &vec![random.random(); length]);
            if random.random_bool(0.3) {
                client.refresh_traffic_keys().unwrap();
                exchange(&mut server, &mut client, 1_000).unwrap();
            }
        }
    }
}

/// Decodes records of the form: content type, flags, length, content.
fn decode_script(mut bytes: &[u8]) -> Vec<Record> {
    let mut script = Vec::new();
    let mut alerts = 0;
    while let [content_type, flags, length, rest @ ..] = bytes {
        // The last byte that is not zero is the content type, so zero would select another.
        let content_type = (*content_type).max(1);
        alerts += usize::from(content_type == ALERT);
        if script.len() == RECORDS_MAX || alerts > ALERTS_MAX {
            break;
        }

        let (content, next) = rest.split_at(rest.len().min(usize::from(*length)));
        script.push(Record {
            content_type,
            content: content.to_vec(),
            padding: usize::from(flags >> 4),
            updates_key: flags & 1 != 0,
            damage: (flags & 2 != 0).then_some((usize::from(flags >> 4), length | 1)),
        });
        bytes = next;
    }
    script
}

#[test]
fn fuzz_records_against_rustls() {
    let corpus = [
        &b"\x17\x00\x02hi\x16\x01\x05\x18\0\0\x01\x01\x17\x30\x01x\x15\x00\x02\x01\x00"[..],
        b"\x16\x00\x02\x18\0\x16\x11\x03\0\x01\0\x17\x00\x00\x15\x00\x02\x01\x5a\x17\x00\x01y",
    ];
    let tokens = ["\x17\0\x01z", "\x15\0\x02\x02\x5a", "\x14\0\x01\x01", "\x02"];
    nacre_mutator::fuzz(corpus.map(Vec::from).into(), &tokens, |bytes| {
        compare(bytes.len(), &decode_script(bytes), 1 + bytes.len() % 40);
    });
}
