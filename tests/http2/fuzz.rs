//! Fuzzing: nothing panics or leaks, and the result does not depend on how the bytes are split.
//!
//! Each target runs for NACRE_FUZZ_SECONDS (default 2). NACRE_FUZZ_SEED replays a printed seed.

use nacre_testkit::random::Random;
use nacre_transport::grpc::{CallKind, Codec, Connection, Limits, Message};
use nacre_transport::http2::hpack::decode::DecodeBuffers;
use nacre_transport::http2::hpack::{self, Atoms, Head, Table, huffman};

use super::support::*;

#[allow(clippy::disallowed_methods, reason = "a time budget needs a clock")]
fn run_fuzz(target: &str, mut round: impl FnMut(&mut Random)) {
    let env_number =
        |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let budget = std::time::Duration::from_secs(env_number("NACRE_FUZZ_SECONDS").unwrap_or(2));
    let start = std::time::Instant::now();
    if let Some(seed) = env_number("NACRE_FUZZ_SEED") {
        return round(&mut Random::new(seed));
    }
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
    let mut seeds = Random::new(since.as_nanos() as u64);
    let mut rounds = 0u64;
    while start.elapsed() < budget {
        let seed = seeds.next_u64();
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            round(&mut Random::new(seed));
        }));
        if let Err(panic) = result {
            eprintln!("{target}: NACRE_FUZZ_SEED={seed}");
            std::panic::resume_unwind(panic);
        }
        rounds += 1;
    }
    println!("{target}: {rounds} rounds");
}

fn random_bytes(random: &mut Random, bound: usize) -> Vec<u8> {
    (0..random.index(bound)).map(|_| random.next_u64() as u8).collect()
}

/// Generates a random HTTP/2 frame, which is valid in most cases.
fn random_frame(random: &mut Random, open: &mut u32) -> Vec<u8> {
    let stream = match random.index(8) {
        0 => 0,
        1 => random.index(12) as u32,
        _ => (*open).saturating_sub(2 * random.index(4) as u32),
    };
    match random.index(22) {
        0..=3 => {
            *open += 2;
            let path = ["/unary", "/bidi", "/nowhere", "/health"][random.index(4)];
            let more = [("grpc-encoding", "gzip"), ("grpc-timeout", "1m"), ("content-length", "9")];
            call_headers_with(*open, path, &more[..random.index(6).saturating_sub(2)])
        }
        4..=9 => {
            let bytes = random_bytes(random, 40);
            let mut body = grpc_message(&bytes);
            if random.index(6) == 0 && !body.is_empty() {
                let at = random.index(body.len());
                body[at] ^= 1 << random.index(8);
            }
            body.truncate(random.index(body.len() * 3));
            let flags = [0, 0, END_STREAM, PADDED][random.index(4)];
            frame(DATA, flags, stream, &body)
        }
        10 => frame(DATA, END_STREAM, stream, &[]),
        11 => window_update(stream, random.index(100_000) as u32),
        12 => settings_frame(random.index(8) as u16, random.index(100_000) as u32),
        13 => frame(SETTINGS, ACK, 0, &[]),
        14 => frame(PING, random.index(2) as u8, 0, &[7; 8]),
        15 => frame(RST_STREAM, 0, stream, &8u32.to_be_bytes()),
        16 => frame(PRIORITY, 0, stream, &[0, 0, 0, 1, 9]),
        17 => {
            let mut block = Vec::new();
            hpack::encode::write_indexed_literal(&mut block, b"x-a", &random_bytes(random, 50));
            let fields = super::support::header_block(&request_fields("/unary"));
            *open += 2;
            let first = frame(HEADERS, 0, *open, &fields);
            [first, frame(CONTINUATION, END_HEADERS, *open, &block)].concat()
        }
        18 => frame(0xf0, 0xff, stream, &random_bytes(random, 30)),
        19 => frame(HEADERS, random.next_u64() as u8, stream, &random_bytes(random, 60)),
        20 => frame(
            random.index(10) as u8,
            random.next_u64() as u8,
            stream,
            &random_bytes(random, 30),
        ),
        _ => random_bytes(random, 30),
    }
}

/// Feeds chunks to a server. Returns its output, its service events and the close reason.
fn feed_chunks(chunks: &[&[u8]], reply_seed: u64) -> (Vec<u8>, Vec<String>, Option<&'static str>) {
    let mut small =
        Limits { connection_body_bytes_max: 200, message_bytes_max: 100, ..test_limits() };
    small.http2.pending_bytes_max = 10_000;
    small.http2.atom_bytes_max = 2_000;
    let mut codec = Codec::new(small);
    let mut connection = Connection::new(0);
    let (mut out, mut service) = (Vec::new(), RecordingService::default());
    connection.send_preface(&mut codec, &mut out);
    let mut end = None;
    for chunk in chunks {
        let result = connection.receive(chunk, 5, &mut codec, &mut out, &mut service);
        if let Err(closed) = result {
            end = Some(closed.reason.name());
            break;
        }
    }
    // Replies, timeouts and stream closures in random order must work in every state.
    let mut random = Random::new(reply_seed);
    for (stream, method, text) in std::mem::take(&mut service.messages) {
        let (codec, out) = (&mut codec, &mut out);
        match (method.kind, random.index(4)) {
            (CallKind::Unary, 0..=2) => {
                connection.reply(stream, Message::from_slice(&text), codec, out)
            }
            (CallKind::Bidi, 0..=1) => {
                connection.push(stream, Message::from_slice(&text), codec, out)
            }
            (CallKind::Bidi, 2) => connection.finish_with_ok(stream, codec, out),
            _ => connection.fail(stream, nacre_transport::grpc::Status::Aborted, "x", codec, out),
        };
    }
    if end.is_none() && random.index(2) == 0 {
        let _ = connection.check_deadlines(70_000, &mut codec, &mut out, &mut service);
    }
    connection.reset_bidi_streams(&mut codec, &mut out);
    connection.release(&mut codec);
    codec.http2.atoms.free_unreferenced();
    let kept =
        (codec.buffered_request_bytes(), codec.http2.pending_bytes(), codec.http2.atoms.len());
    assert_eq!(kept, (0, 0, 0), "all memory is released");
    (out, service.events, end)
}

fn split_randomly<'a>(bytes: &'a [u8], random: &mut Random) -> Vec<&'a [u8]> {
    let (mut rest, mut chunks) = (bytes, Vec::new());
    let longest = 1 + random.index(60);
    while !rest.is_empty() {
        let (chunk, tail) = rest.split_at((1 + random.index(longest)).min(rest.len()));
        chunks.push(chunk);
        rest = tail;
    }
    chunks
}

fn assert_independent_of_chunking(bytes: &[u8], random: &mut Random) {
    let reply_seed = random.next_u64();
    let whole = feed_chunks(&[bytes], reply_seed);
    let chunked = feed_chunks(&split_randomly(bytes, random), reply_seed);
    assert_eq!(
        FrameDecoder::new().format_frames(&whole.0),
        FrameDecoder::new().format_frames(&chunked.0)
    );
    assert_eq!((whole.1, whole.2), (chunked.1, chunked.2));
}

#[test]
fn server_output_for_random_frames_is_independent_of_chunking() {
    run_fuzz("frames", |random| {
        let mut bytes = [PREFACE, &frame(SETTINGS, 0, 0, &[])].concat();
        let mut open = 1;
        for _ in 0..1 + random.index(60) {
            bytes.extend(random_frame(random, &mut open));
        }
        assert_independent_of_chunking(&bytes, random);
    });
}

#[test]
fn server_output_for_corrupted_captures_is_independent_of_chunking() {
    let captures = [
        include_str!("data/java-nacos-client-3.1.1.hex"),
        include_str!("data/go-nacos-sdk-2.3.2.hex"),
    ];
    let clean: Vec<Vec<u8>> = captures
        .iter()
        .map(|capture| {
            let hex: String = capture.lines().filter_map(|line| line.strip_prefix("C ")).collect();
            (0..hex.len() / 2)
                .map(|at| u8::from_str_radix(&hex[2 * at..2 * at + 2], 16).unwrap())
                .collect()
        })
        .collect();
    run_fuzz("damaged captures", |random| {
        let mut bytes = clean[random.index(2)].clone();
        for _ in 0..random.index(4) {
            let at = 24 + random.index(bytes.len() - 24);
            match random.index(3) {
                0 => bytes[at] ^= 1 << random.index(8),
                1 => drop(bytes.drain(at..(at + random.index(40)).min(bytes.len()))),
                _ => bytes.insert(at, random.next_u64() as u8),
            }
        }
        assert_independent_of_chunking(&bytes, random);
    });
}

#[test]
fn random_header_blocks_stay_within_limits() {
    run_fuzz("header blocks", |random| {
        let mut atoms = Atoms::new(1 << 20);
        let mut table = Table::default();
        let (mut strings, mut head) = (DecodeBuffers::default(), Head::default());
        for _ in 0..random.index(20) {
            let mut block = random_bytes(random, 100);
            if random.index(2) == 0 {
                let value = random_bytes(random, 100);
                hpack::encode::write_indexed_literal(&mut block, b"name", &value);
            }
            head.clear(500);
            let result = hpack::decode(&block, &mut table, &mut atoms, &mut strings, &mut head);
            let kept: usize =
                head.fields(&atoms).map(|(name, value)| name.len() + value.len() + 32).sum();
            assert!(kept <= 500 && table.len() <= 128 && atoms.len() <= 128 + 100);
            let _ = (head.check_request(&atoms), head.check_trailers());
            if result.is_err() {
                break;
            }
        }
        table.release(&mut atoms);
        atoms.free_unreferenced();
        assert_eq!(atoms.len(), 0);
    });
}

#[test]
fn huffman_coding_round_trips() {
    run_fuzz("huffman", |random| {
        let text = random_bytes(random, 200);
        let (mut coded, mut decoded) = (Vec::new(), Vec::new());
        huffman::encode(&text, &mut coded);
        huffman::decode(&coded, &mut decoded).expect("decode");
        assert_eq!(decoded, text);
        let noise = random_bytes(random, 100);
        decoded.clear();
        if huffman::decode(&noise, &mut decoded).is_some() {
            coded.clear();
            huffman::encode(&decoded, &mut coded);
            assert_eq!(coded, noise, "the encoding is canonical");
        }
    });
}

#[test]
fn grpc_messages_arrive_intact_with_any_http2_framing() {
    run_fuzz("grpc messages", |random| {
        let mut body = Vec::new();
        let mut expected = Vec::new();
        for _ in 0..random.index(6) {
            let bytes = random_bytes(random, 90);
            body.extend(grpc_message(&bytes));
            expected.push(bytes);
        }
        let mut wire = TestConnection::new();
        wire.send(call_headers(1, "/bidi"));
        for chunk in split_randomly(&body, random) {
            let pad = random.index(5) as u8;
            let bytes = match pad {
                0 => frame(DATA, 0, 1, chunk),
                _ => frame(DATA, PADDED, 1, &[&[pad][..], chunk, &[0; 5][..pad.into()]].concat()),
            };
            for part in split_randomly(&bytes, random) {
                wire.send(part);
            }
        }
        wire.send(frame(DATA, END_STREAM, 1, &[]));
        let seen: Vec<Vec<u8>> = wire.service.messages.drain(..).map(|entry| entry.2).collect();
        assert_eq!(seen, expected);
        assert_eq!(wire.take_events().pop().unwrap(), "half-closed 1");
        let body = random_bytes(random, 60);
        wire.send([call_headers(3, "/unary"), frame(DATA, END_STREAM, 3, &body)].concat());
        wire.reply(3, b"x");
        assert!(wire.take_frames().len() <= 4);
    });
}
