//! Tests how much memory an idle HTTP/2 connection uses.

use super::golden::from_hex;
use super::support::{END_HEADERS, HEADERS, RecordingService, final_data_frame, frame};
use nacre_transport::grpc::{CallKind, Codec, Connection, Message};
use nacre_transport::http2::hpack::encode;

/// The memory limit (struct and heap) of an idle connection with an open stream. A Java client
/// needs 320 bytes; a Go client adds seven `grpc-timeout` entries to the HPACK table.
const IDLE_BYTES_MAX: usize = 352;
/// Maximum memory of a long-lived Go client's connection, with an HPACK table full of timeouts.
const IDLE_FULL_TABLE_BYTES_MAX: usize = 800;

/// Replays the client frames of a packet capture, echoing each message as a response or a push.
fn replay_client_frames(capture: &str, codec: &mut Codec) -> Connection {
    let mut connection = Connection::new(0);
    let (mut out, mut service) = (Vec::new(), RecordingService::default());
    for line in capture.lines().filter_map(|line| line.strip_prefix("C ")) {
        connection.receive(&from_hex(line), 0, codec, &mut out, &mut service).unwrap();
        for (stream, method, message) in service.messages.drain(..) {
            let message = Message::from_slice(&message);
            match method.kind {
                CallKind::Unary => connection.reply(stream, message, codec, &mut out),
                CallKind::Bidi => connection.push(stream, message, codec, &mut out),
            };
        }
        out.clear();
    }
    connection.shrink_buffers();
    connection
}

#[test]
fn idle_connection_with_an_open_stream_stays_small() {
    let captures = [
        include_str!("data/java-nacos-client-3.1.1.hex"),
        include_str!("data/java-nacos-client-2.5.1.hex"),
        include_str!("data/go-nacos-sdk-2.3.2.hex"),
    ];
    for capture in captures {
        let mut codec = Codec::new(super::support::test_limits());
        let mut connection = replay_client_frames(capture, &mut codec);
        assert_eq!(connection.stream_count(), 1);
        let total = size_of::<Connection>() + connection.heap_bytes();
        assert!(total <= IDLE_BYTES_MAX, "{total}");
        let atoms = codec.http2.atoms.bytes();
        let mut others: Vec<_> =
            (0..100).map(|_| replay_client_frames(capture, &mut codec)).collect();
        assert_eq!(codec.http2.atoms.bytes(), atoms, "equal strings are interned once");
        for other in &mut others {
            other.release(&mut codec);
        }
        connection.release(&mut codec);
        codec.http2.atoms.free_unreferenced();
        assert_eq!(codec.http2.atoms.len(), 0);
    }
}

#[test]
fn distinct_grpc_timeouts_are_packed_and_use_little_memory() {
    let mut wire = super::support::TestConnection::new();
    let mut atom_count = 0;
    for number in 0..500u32 {
        let mut block = super::support::header_block(&super::support::request_fields("/unary"));
        let timeout = format!("{}u", 29_994_383 - number);
        encode::write_indexed_literal(&mut block, b"grpc-timeout", timeout.as_bytes());
        let stream = 2 * number + 1;
        wire.send(frame(HEADERS, END_HEADERS, stream, &block));
        wire.send(final_data_frame(stream, b"x"));
        wire.reply(stream, b"y");
        atom_count = wire.codec.http2.atoms.len();
    }
    assert_eq!((wire.service.messages.len(), atom_count), (500, 0));
    wire.connection.shrink_buffers();
    let total = size_of::<Connection>() + wire.connection.heap_bytes();
    assert!(total <= IDLE_FULL_TABLE_BYTES_MAX, "{total}");
    // Refer to the oldest HPACK table entry: 77 entries of 12 + 9 + 32 bytes fit into 4,096 bytes.
    let mut block = super::support::header_block(&super::support::request_fields("/unary"));
    block.push(0x80 | 127);
    block.push(61 + 77 - 127);
    wire.send(frame(HEADERS, END_HEADERS, 2_001, &block));
    block.pop();
    block.push(61 + 78 - 127);
    assert!(wire.try_send(frame(HEADERS, END_HEADERS, 2_003, &block)).is_err());
}

#[test]
fn connection_memory_is_released_after_a_burst() {
    let mut wire = super::support::TestConnection::new();
    wire.send(super::support::call_headers(1, "/bidi"));
    wire.connection.shrink_buffers();
    let before = wire.connection.heap_bytes();
    for stream in (3..400).step_by(2) {
        wire.send(super::support::unary_frames(stream, &[7; 1_000]));
    }
    for stream in (3..400).step_by(2) {
        wire.reply(stream, b"done");
    }
    wire.connection.shrink_buffers();
    assert_eq!(wire.connection.heap_bytes(), before);
}
