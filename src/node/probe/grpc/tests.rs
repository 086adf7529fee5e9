use super::*;
use nacre_transport::grpc::message::Prefix;
use nacre_transport::http2::frame::{self, FrameKind};
use nacre_transport::http2::hpack::{encode, integer};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener};

const STREAM: u32 = 1;

fn encode_frame(kind: FrameKind, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let mut out = frame::encode_header(payload.len(), kind, flags, stream).to_vec();
    out.extend_from_slice(payload);
    out
}

fn header_block(fields: &[(&str, &str)]) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in fields {
        encode::write_indexed_literal(&mut block, name.as_bytes(), value.as_bytes());
    }
    block
}

fn headers_frame(fields: &[(&str, &str)], flags: u8) -> Vec<u8> {
    encode_frame(FrameKind::Headers, frame::END_HEADERS | flags, STREAM, &header_block(fields))
}

fn health_message(status: ServingStatus) -> Vec<u8> {
    let message = HealthCheckResponse::new(status).encode_to_vec();
    [&Prefix::encode(message.len())[..], &message].concat()
}

fn health_response(status: ServingStatus) -> Vec<u8> {
    [
        encode_frame(FrameKind::Settings, 0, 0, &[0, 4, 0, 1, 0, 0]),
        encode_frame(FrameKind::WindowUpdate, 0, 0, &[0, 1, 0, 0]),
        headers_frame(&[(":status", "200"), ("content-type", "application/grpc")], 0),
        encode_frame(FrameKind::Data, 0, STREAM, &health_message(status)),
        headers_frame(&[("grpc-status", "0")], frame::END_STREAM),
    ]
    .concat()
}

fn error_response(http: &str, grpc: &str) -> Vec<u8> {
    headers_frame(&[(":status", http), ("grpc-status", grpc)], frame::END_STREAM)
}

fn outcome_for_response(bytes: &[u8]) -> ProbeOutcome {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"service") {
                let mut byte = [0];
                stream.read_exact(&mut byte).unwrap();
                request.push(byte[0]);
            }
            // The check may close the connection before the end of an invalid response.
            let _ = stream.write_all(bytes).and_then(|()| stream.shutdown(Shutdown::Write));
            let _ = io::copy(&mut stream, &mut io::sink());
        });
        nacre_runtime::executor::run(check_health(address, "service")).unwrap()
    })
}

#[test]
fn health_check_responses_map_to_probe_outcomes() {
    let only = |status| headers_frame(&[(":status", status)], frame::END_STREAM);
    for (bytes, outcome) in [
        (health_response(ServingStatus::Serving), ProbeOutcome::Passed),
        (health_response(ServingStatus::NotServing), ProbeOutcome::BadStatus),
        (health_response(ServingStatus::Unknown), ProbeOutcome::BadStatus),
        (error_response("200", "12"), ProbeOutcome::Unimplemented),
        (only("404"), ProbeOutcome::Unimplemented),
        (error_response("200", "5"), ProbeOutcome::BadStatus),
        (error_response("200", "14"), ProbeOutcome::BadStatus),
        (error_response("200", "0"), ProbeOutcome::Failed),
        (only("503"), ProbeOutcome::Failed),
        (encode_frame(FrameKind::RstStream, 0, STREAM, &[0, 0, 0, 7]), ProbeOutcome::Failed),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec(), ProbeOutcome::Failed),
        (b"\x15\x03\x01\x00\x02\x02\x50xx".to_vec(), ProbeOutcome::Failed),
    ] {
        assert_eq!(outcome_for_response(&bytes), outcome, "{bytes:?}");
    }
}

#[test]
fn a_truncated_response_fails() {
    let complete = health_response(ServingStatus::Serving);
    for end in 0..complete.len() {
        assert_eq!(outcome_for_response(&complete[..end]), ProbeOutcome::Failed, "{end} bytes");
    }
}

#[test]
fn split_padded_and_hpack_indexed_headers_are_decoded() {
    let first = header_block(&[(":status", "200"), ("grpc-status", "12")]);
    let (start, end) = first.split_at(5);
    let padded = [&[3][..], &[0, 0, 0, 0, 16], start, &[0; 3]].concat();
    let flags = frame::PADDED | frame::PRIORITY_FLAG | frame::END_STREAM;
    let bytes = [
        encode_frame(FrameKind::Headers, flags, STREAM, &padded),
        encode_frame(FrameKind::Continuation, frame::END_HEADERS, STREAM, end),
    ];
    assert_eq!(outcome_for_response(&bytes.concat()), ProbeOutcome::Unimplemented);
    // The trailers refer to an HPACK entry that the headers added.
    let mut trailers = Vec::new();
    integer::write(&mut trailers, 62, 7, 0x80);
    let bytes = [
        headers_frame(&[(":status", "200"), ("grpc-status", "12")], 0),
        encode_frame(FrameKind::Headers, frame::END_HEADERS | frame::END_STREAM, STREAM, &trailers),
    ];
    assert_eq!(outcome_for_response(&bytes.concat()), ProbeOutcome::Unimplemented);
}

#[test]
fn endless_or_malformed_response_fails() {
    let ping = encode_frame(FrameKind::Ping, 0, 0, b"12345678");
    let endless = ping.repeat(2 * GRPC_RESPONSE_BYTES_MAX / ping.len() + 1);
    for bytes in [
        endless,
        encode_frame(FrameKind::Continuation, 0, STREAM, &[]),
        encode_frame(FrameKind::Data, frame::PADDED, STREAM, &[9, 1]),
        encode_frame(FrameKind::Headers, frame::END_HEADERS, STREAM, &[0x80]),
        encode_frame(FrameKind::Headers, frame::PRIORITY_FLAG, STREAM, &[0]),
    ] {
        assert_eq!(outcome_for_response(&bytes), ProbeOutcome::Failed);
    }
}
