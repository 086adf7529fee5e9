use super::*;
use nacre_transport::grpc::message::Prefix;
use nacre_transport::http2::frame::{self, Kind};
use nacre_transport::http2::hpack::{encode, integer};

/// The stream of the call.
const STREAM: u32 = 1;

fn call() -> Call {
    Call::new(SocketAddr::from(([127, 0, 0, 1], 1)), "", &mut Vec::new())
}

/// A frame.
fn frame(kind: Kind, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let mut out = frame::head(payload.len(), kind, flags, stream).to_vec();
    out.extend_from_slice(payload);
    out
}

fn block(fields: &[(&str, &str)]) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in fields {
        encode::indexed_literal(&mut block, name.as_bytes(), value.as_bytes());
    }
    block
}

fn headers(fields: &[(&str, &str)], more: u8) -> Vec<u8> {
    frame(Kind::Headers, frame::END_HEADERS | more, STREAM, &block(fields))
}

fn message(status: ServingStatus) -> Vec<u8> {
    let message = HealthCheckResponse::new(status).encode_to_vec();
    [&Prefix::write(message.len())[..], &message].concat()
}

/// What a server sends that answers with a message.
fn answer(status: ServingStatus) -> Vec<u8> {
    [
        frame(Kind::Settings, 0, 0, &[0, 4, 0, 1, 0, 0]),
        frame(Kind::WindowUpdate, 0, 0, &[0, 1, 0, 0]),
        headers(&[(":status", "200"), ("content-type", "application/grpc")], 0),
        frame(Kind::Data, 0, STREAM, &message(status)),
        headers(&[("grpc-status", "0")], frame::END_STREAM),
    ]
    .concat()
}

fn failed(http: &str, grpc: &str) -> Vec<u8> {
    headers(&[(":status", http), ("grpc-status", grpc)], frame::END_STREAM)
}

fn judged(bytes: &[u8]) -> Option<Outcome> {
    call().take(bytes, &mut Vec::new())
}

#[test]
fn answers_are_judged_whole_and_in_pieces() {
    let only = |status| headers(&[(":status", status)], frame::END_STREAM);
    for (bytes, outcome) in [
        (answer(ServingStatus::Serving), Outcome::Passed),
        (answer(ServingStatus::NotServing), Outcome::Wrong),
        (answer(ServingStatus::Unknown), Outcome::Wrong),
        (failed("200", "12"), Outcome::Unimplemented),
        (only("404"), Outcome::Unimplemented),
        (failed("200", "5"), Outcome::Wrong),
        (failed("200", "14"), Outcome::Wrong),
        (failed("200", "0"), Outcome::Broken),
        (only("503"), Outcome::Broken),
        (frame(Kind::RstStream, 0, STREAM, &[0, 0, 0, 7]), Outcome::Broken),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec(), Outcome::Broken),
        (b"\x15\x03\x01\x00\x02\x02\x50xx".to_vec(), Outcome::Broken),
    ] {
        assert_eq!(judged(&bytes), Some(outcome), "{bytes:?}");
        let (mut pieces, mut out) = (call(), Vec::new());
        let last = bytes.iter().find_map(|byte| pieces.take(&[*byte], &mut out));
        assert_eq!(last, Some(outcome), "{bytes:?}");
    }
}

#[test]
fn an_answer_that_is_cut_off_says_nothing() {
    let whole = answer(ServingStatus::Serving);
    for end in 0..whole.len() {
        assert_eq!(judged(&whole[..end]), None, "{end} bytes");
    }
}

#[test]
fn header_blocks_may_be_split_padded_and_refer_to_each_other() {
    let first = block(&[(":status", "200"), ("grpc-status", "12")]);
    let (start, end) = first.split_at(5);
    let padded = [&[3][..], &[0, 0, 0, 0, 16], start, &[0; 3]].concat();
    let flags = frame::PADDED | frame::PRIORITY_FLAG | frame::END_STREAM;
    let bytes = [
        frame(Kind::Headers, flags, STREAM, &padded),
        frame(Kind::Continuation, frame::END_HEADERS, STREAM, end),
    ];
    assert_eq!(judged(&bytes.concat()), Some(Outcome::Unimplemented));
    // The trailers name an entry that the head has put into the table.
    let mut trailers = Vec::new();
    integer::write(&mut trailers, 62, 7, 0x80);
    let bytes = [
        headers(&[(":status", "200"), ("grpc-status", "12")], 0),
        frame(Kind::Headers, frame::END_HEADERS | frame::END_STREAM, STREAM, &trailers),
    ];
    assert_eq!(judged(&bytes.concat()), Some(Outcome::Unimplemented));
}

#[test]
fn the_peer_s_frames_are_acknowledged() {
    let (mut call, mut out) = (call(), Vec::new());
    let ping = frame(Kind::Ping, 0, 0, b"12345678");
    let bytes = [frame(Kind::Settings, 0, 0, &[]), frame(Kind::Settings, 1, 0, &[]), ping];
    assert_eq!(call.take(&bytes.concat(), &mut out), None);
    let expected =
        [frame(Kind::Settings, 1, 0, &[]), frame(Kind::Ping, 1, 0, b"12345678")].concat();
    assert_eq!(out, expected);
}

#[test]
fn what_has_no_end_or_no_sense_is_given_up() {
    let ping = frame(Kind::Ping, 0, 0, b"12345678");
    let endless = ping.repeat(GRPC_ANSWER_BYTES_MAX / ping.len() + 1);
    for bytes in [
        endless,
        frame(Kind::Continuation, 0, STREAM, &[]),
        frame(Kind::Data, frame::PADDED, STREAM, &[9, 1]),
        frame(Kind::Headers, frame::END_HEADERS, STREAM, &[0x80]),
        frame(Kind::Headers, frame::PRIORITY_FLAG, STREAM, &[0]),
    ] {
        assert_eq!(judged(&bytes), Some(Outcome::Broken));
    }
}
