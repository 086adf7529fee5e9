//! Frame-level tests of gRPC calls.

use super::support::*;
use nacre_transport::grpc::{Outcome, Status};

const OK_HEAD: &str = ":status=200 content-type=application/grpc grpc-encoding=identity \
                       grpc-accept-encoding=gzip";

#[test]
fn server_sends_settings_first_and_acks_client_settings() {
    let mut wire = TestConnection::before_preface(test_limits());
    assert_eq!(wire.take_frames(), ["SETTINGS", "WINDOW_UPDATE 0 983041"]);
    wire.send([PREFACE, &settings_frame(4, 100)].concat());
    assert_eq!(wire.take_frames(), ["SETTINGS ack"]);
}

#[test]
fn unary_call_gets_headers_data_and_trailers() {
    let mut wire = TestConnection::new();
    wire.send(unary_frames(1, b"hello"));
    assert_eq!(wire.take_events(), ["message 1 hello"]);
    assert_eq!(wire.reply(1, b"good day"), Outcome::Written);
    let frames = wire.take_frames();
    assert_eq!(
        frames,
        [
            format!("HEADERS 1 {OK_HEAD}"),
            "DATA 1 .....good day".to_owned(),
            "HEADERS 1 end grpc-status=0".to_owned(),
        ]
    );
    assert_eq!(wire.reply(1, b"again"), Outcome::Gone);
    assert_eq!(wire.connection.stream_count(), 0);
}

#[test]
fn later_responses_use_hpack_indexes_for_headers_and_trailers() {
    let mut wire = TestConnection::new();
    for stream in [1, 3, 5] {
        wire.send(unary_frames(stream, b""));
        wire.reply(stream, b"");
    }
    let sizes: Vec<usize> = {
        let (mut rest, mut sizes) = (&wire.out[..], Vec::new());
        while !rest.is_empty() {
            let length = usize::from(rest[2]);
            sizes.push(length);
            rest = &rest[9 + length..];
        }
        sizes
    };
    assert_eq!(sizes, [70, 5, 15, 4, 5, 1, 4, 5, 1]);
}

#[test]
fn responses_skip_hpack_indexing_if_peer_table_is_too_small() {
    let mut wire = TestConnection::new();
    wire.send(settings_frame(1, 100));
    for stream in [1, 3] {
        wire.send(unary_frames(stream, b"x"));
        wire.reply(stream, b"y");
        let frames = wire.take_frames();
        assert!(frames.contains(&format!("HEADERS {stream} {OK_HEAD}")));
        assert!(frames.contains(&format!("HEADERS {stream} end grpc-status=0")));
    }
}

#[test]
fn empty_data_frame_can_end_a_request() {
    let mut wire = TestConnection::new();
    wire.send([call_headers(1, "/unary"), frame(DATA, 0, 1, &grpc_message(b"hello"))].concat());
    assert!(wire.take_events().is_empty());
    let progress = wire.send([]);
    assert!(progress.incomplete);
    let progress = wire.send(frame(DATA, END_STREAM, 1, b""));
    assert!(!progress.incomplete);
    assert_eq!(wire.take_events(), ["message 1 hello"]);
}

#[test]
fn request_is_assembled_from_single_bytes() {
    let mut wire = TestConnection::new();
    let parts = [
        unary_frames(1, b"slow"),
        call_headers(3, "/bidi"),
        frame(DATA, 0, 3, &grpc_message(b"too")),
    ];
    for (number, part) in parts.iter().enumerate() {
        for (position, byte) in part.iter().enumerate() {
            // Part 1 is the HEADERS frame of a stream whose first message has not arrived yet.
            let whole = position + 1 == part.len() && number != 1;
            assert_eq!(wire.send([*byte]).incomplete, !whole);
        }
    }
    assert_eq!(wire.take_events(), ["message 1 slow", "message 3 too"]);
}

#[test]
fn bidi_stream_exchanges_messages_until_both_sides_end() {
    let mut wire = TestConnection::new();
    wire.send(call_headers(1, "/bidi"));
    assert_eq!(wire.take_frames(), [format!("HEADERS 1 {OK_HEAD}")], "sent before any message");
    let (one, two) = (grpc_message(b"one"), grpc_message(b"two"));
    wire.send(frame(DATA, 0, 1, &[&one[..], &two[..3]].concat()));
    assert_eq!(wire.take_events(), ["message 1 one"]);
    wire.send(frame(DATA, 0, 1, &two[3..]));
    assert_eq!(wire.take_events(), ["message 1 two"]);
    wire.push_message(1, b"a");
    wire.push_message(1, b"b");
    assert_eq!(wire.take_frames(), ["DATA 1 .....a", "DATA 1 .....b"]);
    assert!(!wire.send(frame(DATA, END_STREAM, 1, b"")).incomplete);
    assert_eq!(wire.take_events(), ["half-closed 1"]);
    wire.connection.finish_with_ok(1, &mut wire.codec, &mut wire.out);
    assert_eq!(wire.take_frames(), ["HEADERS 1 end grpc-status=0"]);
    assert_eq!(wire.push_message(1, b"late"), Outcome::Gone);
}

#[test]
fn connection_reports_incomplete_input_until_a_streams_first_message() {
    // Without TCP_NODELAY, a client sends the message only after our kernel acks the headers.
    let mut wire = TestConnection::new();
    assert!(wire.send(call_headers(1, "/bidi")).incomplete);
    assert!(!wire.send(frame(DATA, 0, 1, &grpc_message(b"setup"))).incomplete);
    assert!(wire.send(call_headers(3, "/bidi")).incomplete);
    assert!(!wire.send(frame(RST_STREAM, 0, 3, &8u32.to_be_bytes())).incomplete);
    assert!(!wire.send(frame(RST_STREAM, 0, 1, &8u32.to_be_bytes())).incomplete);
    assert!(wire.send(call_headers(5, "/unary")).incomplete);
}

#[test]
fn stream_without_responses_gets_headers_and_trailers() {
    let mut wire = TestConnection::new();
    wire.send([call_headers(1, "/bidi"), frame(DATA, END_STREAM, 1, b"")].concat());
    wire.connection.finish_with_ok(1, &mut wire.codec, &mut wire.out);
    assert_eq!(
        wire.take_frames(),
        [format!("HEADERS 1 {OK_HEAD}"), "HEADERS 1 end grpc-status=0".into()]
    );
}

#[test]
fn unknown_method_is_unimplemented_and_keeps_the_connection() {
    let mut wire = TestConnection::new();
    wire.send([call_headers(1, "/a/b"), final_data_frame(1, b"x"), unary_frames(3, b"y")].concat());
    assert_eq!(wire.take_events(), ["message 3 y"]);
    assert_eq!(
        wire.take_frames(),
        ["HEADERS 1 end :status=200 content-type=application/grpc \
          grpc-accept-encoding=identity,gzip grpc-status=12 grpc-message=no such method: /a/b"]
    );
    assert_eq!(wire.codec.counters.unknown_methods, 1);
    assert_eq!(wire.connection.stream_count(), 1);
}

#[test]
fn non_grpc_requests_get_http_responses() {
    let mut wire = TestConnection::new();
    let request = |stream, method, path, content_type| {
        let fields = [
            (":method", method),
            (":scheme", "http"),
            (":path", path),
            ("content-type", content_type),
        ];
        frame(HEADERS, END_HEADERS | END_STREAM, stream, &header_block(&fields))
    };
    wire.send(request(1, "POST", "/unary", "application/json"));
    wire.send(request(3, "PUT", "/unary", "application/grpc"));
    wire.send(request(5, "GET", "/nothing", ""));
    wire.send(request(7, "GET", "/health", ""));
    wire.send(request(9, "HEAD", "/health", ""));
    assert_eq!(
        wire.take_frames(),
        [
            "HEADERS 1 end :status=415 content-length=0",
            "HEADERS 3 end :status=405 allow=POST content-length=0",
            "HEADERS 5 end :status=404 content-length=0",
            "HEADERS 7 :status=200 content-type=text/plain content-length=2",
            "DATA 7 end UP",
            "HEADERS 9 end :status=200 content-type=text/plain content-length=2",
        ]
    );
    assert_eq!((wire.codec.counters.not_grpc, wire.codec.counters.plain), (3, 2));
    assert!(wire.take_events().is_empty());
}

#[test]
fn oversized_message_is_rejected_by_its_length_prefix() {
    let mut wire = TestConnection::new();
    let size: u32 = 12_487_978;
    let prefix = [&[0][..], &size.to_be_bytes()].concat();
    wire.send([call_headers(1, "/unary"), frame(DATA, 0, 1, &prefix)].concat());
    assert_eq!(
        wire.take_frames(),
        ["HEADERS 1 end :status=200 content-type=application/grpc grpc-status=8 \
          grpc-message=gRPC message exceeds maximum size 10485760: 12487978"]
    );
    // The client keeps sending: it gets flow-control credit, no reset, and the data is discarded.
    let chunk = frame(DATA, 0, 1, &[0; 16_384]);
    for _ in 0..762 {
        wire.send(&chunk);
    }
    wire.send(frame(DATA, END_STREAM, 1, &[]));
    let credits = wire.take_frames();
    assert!(credits.iter().all(|line| line.starts_with("WINDOW_UPDATE")), "{credits:?}");
    assert!(credits.len() >= 2 * 762 * 16_384 / (1 << 20) - 2);
    wire.send(unary_frames(3, b"still here"));
    assert_eq!(wire.take_events(), ["message 3 still here"]);
    assert_eq!(wire.codec.counters.messages_too_large, 1);
    assert_eq!(wire.connection.stream_count(), 1);
}

#[test]
fn message_of_maximum_size_is_accepted() {
    let mut wire = TestConnection::new();
    let body = grpc_message(&vec![7; 10_485_760]);
    wire.send(call_headers(1, "/unary"));
    for chunk in body.chunks(16_384) {
        wire.send(frame(DATA, 0, 1, chunk));
    }
    assert!(wire.codec.buffered_request_bytes() == body.len());
    wire.send(frame(DATA, END_STREAM, 1, &[]));
    assert_eq!(wire.take_events(), ["message 1 (10485760 bytes)"]);
    assert_eq!(wire.codec.buffered_request_bytes(), 0);
}

#[test]
fn buffered_requests_are_limited_per_connection_and_core() {
    for connection in [true, false] {
        let mut limits = test_limits();
        let budget = match connection {
            true => &mut limits.connection_body_bytes_max,
            false => &mut limits.core_body_bytes_max,
        };
        *budget = 1_000;
        let mut wire = TestConnection::with_limits(limits);
        let half = [&[0, 0, 0, 2, 88][..], &[7; 595]].concat();
        wire.send([call_headers(1, "/unary"), frame(DATA, 0, 1, &half)].concat());
        assert!(wire.take_frames().is_empty());
        wire.send([call_headers(3, "/unary"), frame(DATA, 0, 3, &half)].concat());
        let frames = wire.take_frames();
        assert!(frames[0].contains("grpc-status=8"), "{frames:?}");
        assert_eq!(wire.codec.counters.bodies_rejected, 1);
        wire.send(frame(DATA, END_STREAM, 1, &[7; 5]));
        assert_eq!(wire.take_events(), ["message 1 (600 bytes)"]);
    }
}

#[test]
fn invalid_message_framing_returns_grpc_status_internal() {
    let bad_flag = [&[2][..], &grpc_message(b"x")[1..]].concat();
    let compressed = [&[1][..], &grpc_message(b"x")[1..]].concat();
    let two = [grpc_message(b"x"), grpc_message(b"y")].concat();
    let cases: [(&str, &[u8]); 5] = [
        ("flag", &bad_flag),
        ("no grpc-encoding", &compressed),
        ("more than one message", &two),
        ("no message", &[]),
        ("ends inside", &grpc_message(b"xyz")[..7]),
    ];
    for (expected, body) in cases {
        let mut wire = TestConnection::new();
        wire.send([call_headers(1, "/unary"), frame(DATA, END_STREAM, 1, body)].concat());
        let frames = wire.take_frames();
        assert!(frames[0].contains("grpc-status=13") && frames[0].contains(expected), "{frames:?}");
        assert_eq!(
            (wire.codec.counters.requests_malformed, wire.connection.stream_count()),
            (1, 0)
        );
        assert!(wire.take_events().is_empty());
        wire.send(call_headers(3, "/unary"));
        for byte in body {
            wire.send(frame(DATA, 0, 3, &[*byte]));
        }
        wire.send(frame(DATA, END_STREAM, 3, &[]));
        assert_eq!(wire.take_frames()[0], frames[0].replace("HEADERS 1", "HEADERS 3"));
    }
}

#[test]
fn malformed_stream_is_reported_to_the_service_as_reset() {
    let mut wire = TestConnection::new();
    let open = frame(DATA, 0, 1, &grpc_message(b"a"));
    wire.send([call_headers(1, "/bidi"), open, frame(DATA, 0, 1, &[9, 0, 0, 0, 0])].concat());
    assert_eq!(wire.take_events(), ["message 1 a", "reset 1"]);
    assert!(wire.take_frames()[1].contains("grpc-status=13"));
}

fn gzip_message(data: &[u8]) -> Vec<u8> {
    use std::io::Write;
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), Default::default());
    encoder.write_all(data).unwrap();
    let data = encoder.finish().unwrap();
    [&[1][..], &(data.len() as u32).to_be_bytes(), &data].concat()
}

#[test]
fn gzip_requests_are_inflated_within_the_message_limit() {
    let mut wire = TestConnection::new();
    let encoded = |stream| call_headers_with(stream, "/unary", &[("grpc-encoding", "gzip")]);
    wire.send([encoded(1), frame(DATA, END_STREAM, 1, &gzip_message(b"squeezed"))].concat());
    wire.send([encoded(3), frame(DATA, END_STREAM, 3, &grpc_message(b"not squeezed"))].concat());
    wire.send([encoded(5), frame(DATA, 0, 5, &gzip_message(b"late end"))].concat());
    wire.send(frame(DATA, END_STREAM, 5, &[]));
    let expected = ["message 1 squeezed", "message 3 not squeezed", "message 5 late end"];
    assert_eq!(wire.take_events(), expected);
    let bomb = gzip_message(&vec![0; 10_485_761]);
    wire.send([encoded(7), frame(DATA, END_STREAM, 7, &bomb)].concat());
    wire.send([encoded(9), frame(DATA, END_STREAM, 9, &[1, 0, 0, 0, 2, 1, 2])].concat());
    let frames = wire.take_frames();
    assert!(frames[0].contains("grpc-status=8"), "{frames:?}");
    assert!(frames[1].contains("grpc-status=13"), "{frames:?}");
}

#[test]
fn unsupported_grpc_encoding_returns_unimplemented() {
    let mut wire = TestConnection::new();
    wire.send(call_headers_with(1, "/unary", &[("grpc-encoding", "zstd")]));
    let frames = wire.take_frames();
    assert!(frames[0].contains("grpc-accept-encoding=identity,gzip grpc-status=12"), "{frames:?}");
    assert_eq!(wire.codec.counters.encodings_unknown, 1);
}

#[test]
fn expired_call_ends_with_deadline_exceeded() {
    let mut wire = TestConnection::new();
    wire.send(call_headers_with(1, "/unary", &[("grpc-timeout", "500m")]));
    wire.send(final_data_frame(1, b"x"));
    wire.send(call_headers_with(3, "/unary", &[("grpc-timeout", "1S")]));
    wire.take_frames();
    let due = wire.connection.next_deadline_check_ms(&wire.codec).unwrap();
    assert_eq!(due, wire.now_ms + 500);
    wire.now_ms = due - 1;
    wire.check_timeouts().unwrap();
    assert!(wire.take_frames().is_empty());
    wire.now_ms = due;
    wire.check_timeouts().unwrap();
    let frames = wire.take_frames();
    assert!(
        frames[0].starts_with("HEADERS 1 end") && frames[0].contains("grpc-status=4"),
        "{frames:?}"
    );
    assert_eq!(frames.len(), 1, "a request that has ended needs no reset");
    assert_eq!(wire.take_events(), ["message 1 x", "reset 1"]);
    assert_eq!(wire.reply(1, b"late"), Outcome::Gone);
    wire.now_ms = wire.connection.next_deadline_check_ms(&wire.codec).unwrap();
    assert_eq!(wire.now_ms, due + 500);
    wire.check_timeouts().unwrap();
    let frames = wire.take_frames();
    assert!(
        frames[0].contains("grpc-status=4") && frames[1] == "RST_STREAM 3 CANCEL",
        "{frames:?}"
    );
    assert_eq!(wire.codec.counters.deadlines_exceeded, 2);
}

#[test]
fn unfinished_request_times_out() {
    let mut wire = TestConnection::new();
    wire.send(unary_frames(1, b"x"));
    wire.reply(1, b"y");
    wire.send([call_headers(3, "/unary"), frame(DATA, 0, 3, &grpc_message(b"x"))].concat());
    wire.send(call_headers(5, "/nowhere"));
    wire.send(call_headers(7, "/bidi"));
    wire.take_frames();
    wire.now_ms += 60_000;
    assert!(wire.connection.next_deadline_check_ms(&wire.codec).unwrap() <= wire.now_ms);
    wire.check_timeouts().unwrap();
    let frames = wire.take_frames();
    assert!(frames[0].starts_with("HEADERS 3 end") && frames[0].contains("grpc-status=4"));
    assert_eq!(frames[1..], ["RST_STREAM 3 CANCEL", "RST_STREAM 5 CANCEL"]);
    assert_eq!(wire.connection.stream_count(), 1, "an open stream may be idle");
}

#[test]
fn incomplete_message_on_a_streaming_call_times_out() {
    let mut wire = TestConnection::new();
    wire.send([call_headers(1, "/bidi"), frame(DATA, 0, 1, &grpc_message(b"a"))].concat());
    wire.now_ms += 100_000;
    wire.check_timeouts().unwrap();
    wire.send(frame(DATA, 0, 1, &grpc_message(b"abc")[..6]));
    let due = wire.now_ms + 60_000;
    assert!(wire.connection.next_deadline_check_ms(&wire.codec).unwrap() <= due);
    wire.now_ms = due - 1;
    wire.send(frame(DATA, 0, 1, b"b"));
    wire.check_timeouts().unwrap();
    assert_eq!((wire.codec.buffered_request_bytes(), wire.connection.stream_count()), (7, 1));
    wire.now_ms = due;
    wire.check_timeouts().unwrap();
    assert!(wire.take_frames().iter().any(|frame| frame.contains("grpc-status=4")));
    assert_eq!(wire.take_events(), ["message 1 a", "reset 1"]);
    assert_eq!((wire.codec.buffered_request_bytes(), wire.connection.stream_count()), (0, 0));
}

#[test]
fn cancelled_call_is_reported_to_the_service_as_reset() {
    let mut wire = TestConnection::new();
    wire.send([call_headers(1, "/unary"), frame(DATA, 0, 1, &grpc_message(b"abc")[..6])].concat());
    wire.send(unary_frames(3, b"x"));
    for stream in [1, 3] {
        wire.send(frame(RST_STREAM, 0, stream, &8u32.to_be_bytes()));
    }
    assert_eq!(wire.take_events(), ["message 3 x", "reset 1", "reset 3"]);
    assert_eq!(wire.reply(3, b"y"), Outcome::Gone);
    assert_eq!(wire.codec.buffered_request_bytes(), 0);
}

#[test]
fn goaway_completes_open_calls_and_refuses_new_ones() {
    let mut wire = TestConnection::new();
    wire.send(
        [call_headers(1, "/bidi"), unary_frames(3, b"x"), call_headers(5, "/unary")].concat(),
    );
    wire.take_frames();
    wire.connection.go_away("app_requested", &mut wire.out);
    wire.send(unary_frames(7, b"too late"));
    assert_eq!(wire.reply(3, b"y"), Outcome::Written);
    wire.send(final_data_frame(5, b"z"));
    wire.reply(5, b"w");
    wire.connection.reset_bidi_streams(&mut wire.codec, &mut wire.out);
    let frames = wire.take_frames();
    assert_eq!(frames[0], "GOAWAY 5 NO_ERROR app_requested");
    assert_eq!(frames[1], "RST_STREAM 7 REFUSED_STREAM");
    assert_eq!(frames[2..5].iter().filter(|line| line.contains(" 3 ")).count(), 3);
    assert_eq!(frames.last().unwrap(), "RST_STREAM 1 CANCEL");
    assert_eq!(wire.take_events(), ["message 3 x", "message 5 z"]);
    assert_eq!((wire.connection.stream_count(), wire.codec.http2.counters.streams_refused), (0, 1));
}

#[test]
fn failed_stream_sends_trailers_after_pushed_messages() {
    let mut wire = TestConnection::new();
    wire.send(call_headers(1, "/bidi"));
    wire.push_message(1, b"a");
    wire.connection.fail(1, Status::Unavailable, "going 50%", &mut wire.codec, &mut wire.out);
    let frames = wire.take_frames();
    assert_eq!(frames[2], "HEADERS 1 end grpc-status=14 grpc-message=going 50%25");
}
