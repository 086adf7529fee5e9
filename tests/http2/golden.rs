//! Replays captured traffic between real SDKs and Nacos (`data/*.hex`, one frame per line).
//!
//! The captured client bytes are the input; Nacos' messages are sent through `reply` and `push`.
//! Every HEADERS frame and every DATA payload of a stream must then equal those of Nacos, byte for
//! byte. Only the moment at which a stream's first HEADERS frame is sent may differ.

use super::support::RecordingService;
use nacre_transport::grpc::{Codec, Connection, Message, Outcome};

pub fn from_hex(hex: &str) -> Vec<u8> {
    hex.as_bytes()
        .chunks(2)
        .map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap())
        .collect()
}

/// A frame as (kind, flags, stream, payload).
type Frame = (u8, u8, u32, Vec<u8>);

/// Returns the HEADERS and DATA frames, sorted by stream, with adjacent DATA frames merged.
fn parse_frames(mut bytes: &[u8]) -> Vec<Frame> {
    let mut all: Vec<Frame> = Vec::new();
    while !bytes.is_empty() {
        let length = u32::from_be_bytes([0, bytes[0], bytes[1], bytes[2]]) as usize;
        let stream = u32::from_be_bytes([bytes[5], bytes[6], bytes[7], bytes[8]]);
        let payload = bytes[9..9 + length].to_vec();
        let (kind, flags) = (bytes[3], bytes[4]);
        bytes = &bytes[9 + length..];
        if kind <= 1 {
            all.push((kind, flags, stream, payload));
        }
    }
    all.sort_by_key(|frame| frame.2);
    let mut frames: Vec<Frame> = Vec::new();
    for frame in all {
        match frames.last_mut() {
            // Two pushes may share a DATA frame.
            Some(last) if frame.0 == 0 && (last.0, last.2) == (0, frame.2) => {
                last.3.extend(frame.3);
            }
            _ => frames.push(frame),
        }
    }
    frames
}

fn split_messages(mut payload: &[u8]) -> Vec<&[u8]> {
    let mut messages = Vec::new();
    while !payload.is_empty() {
        let length = u32::from_be_bytes(payload[1..5].try_into().unwrap()) as usize;
        messages.push(&payload[5..5 + length]);
        payload = &payload[5 + length..];
    }
    messages
}

fn assert_replay_matches(capture: &str, chunk_size: usize) {
    let lines: Vec<(&str, Vec<u8>)> =
        capture.lines().map(|line| (&line[..1], from_hex(&line[2..]))).collect();
    let mut codec = Codec::new(super::support::test_limits());
    let mut connection = Connection::new(0);
    let (mut out, mut service, mut expected) =
        (Vec::new(), RecordingService::default(), Vec::new());
    let mut sent = 0;
    connection.send_preface(&mut codec, &mut out);
    for (position, (side, frame)) in lines.iter().enumerate() {
        if *side == "C" {
            for part in frame.chunks(chunk_size) {
                connection.receive(part, 0, &mut codec, &mut out, &mut service).unwrap();
            }
            sent += usize::from(frame[3] == 0 && frame[..3] != [0, 0, 0]);
            continue;
        }
        expected.extend_from_slice(frame);
        if frame[3] != 0 {
            continue;
        }
        let stream = u32::from_be_bytes(frame[5..9].try_into().unwrap());
        let trailers = |next: &(&str, Vec<u8>)| next.0 == "S" && next.1[3..5] == [1, 5];
        let last = lines.get(position + 1).is_some_and(trailers);
        for message in split_messages(&frame[9..]) {
            let message = Message::from_slice(message);
            let outcome = match last {
                true => connection.reply(stream, message, &mut codec, &mut out),
                false => connection.push(stream, message, &mut codec, &mut out),
            };
            assert_eq!(outcome, Outcome::Written);
        }
    }
    assert!(sent > 10);
    assert_eq!(service.messages.len(), sent, "every message of the client arrived");
    assert_eq!(parse_frames(&out), parse_frames(&expected));
    connection.release(&mut codec);
}

fn replay_in_all_chunk_sizes(capture: &str) {
    for chunk_size in [usize::MAX, 1, 2, 7, 9, 10, 100] {
        assert_replay_matches(capture, chunk_size);
    }
}

#[test]
fn java_3_1_1_capture_matches_nacos() {
    replay_in_all_chunk_sizes(include_str!("data/java-nacos-client-3.1.1.hex"));
}

#[test]
fn java_2_5_1_capture_matches_nacos() {
    replay_in_all_chunk_sizes(include_str!("data/java-nacos-client-2.5.1.hex"));
}

#[test]
fn go_2_3_2_capture_matches_nacos() {
    replay_in_all_chunk_sizes(include_str!("data/go-nacos-sdk-2.3.2.hex"));
}
