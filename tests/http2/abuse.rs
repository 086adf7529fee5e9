//! Tests that floods and slow peers use little memory, get a GOAWAY, and are counted by reason.

use super::support::*;
use nacre_transport::grpc::Reason;
use nacre_transport::http2::hpack;

const HEAP_BYTES_MAX: usize = 64 * 1024;

fn assert_closed(wire: &mut TestConnection, reason: Reason) {
    let last = wire.take_frames().pop().unwrap();
    let expected = format!("ENHANCE_YOUR_CALM {}", reason.name());
    assert!(last.starts_with("GOAWAY") && last.ends_with(&expected), "{last}");
    assert_eq!(wire.codec.http2.counters.closed(reason), 1);
    assert!(wire.connection.heap_bytes() < HEAP_BYTES_MAX);
    assert!(wire.codec.http2.atoms.bytes() < HEAP_BYTES_MAX);
}

#[test]
fn rapid_reset_closes_the_connection() {
    let mut wire = TestConnection::new();
    let cancel = |stream| frame(RST_STREAM, 0, stream, &8u32.to_be_bytes());
    let (accepted, closed) = wire
        .flood(|number| [call_headers(2 * number + 1, "/unary"), cancel(2 * number + 1)].concat());
    assert_eq!((accepted, closed.reason), (1_000, Reason::ResetFlood));
    assert_closed(&mut wire, Reason::ResetFlood);
}

#[test]
fn cancellations_at_a_low_rate_are_allowed() {
    let mut wire = TestConnection::new();
    for number in 0..20_000u32 {
        wire.now_ms += 20;
        wire.send(unary_frames(4 * number + 1, b"x"));
        wire.reply(4 * number + 1, b"y");
        wire.send(unary_frames(4 * number + 3, b"x"));
        wire.send(frame(RST_STREAM, 0, 4 * number + 3, &8u32.to_be_bytes()));
        wire.send(window_update(0, 100));
        wire.out.clear();
    }
}

#[test]
fn flood_of_stream_errors_closes_the_connection() {
    let provocations: [fn(u32) -> Vec<u8>; 6] = [
        |stream| [call_headers(stream, "/unary"), window_update(stream, 0)].concat(),
        |stream| [call_headers(stream, "/unary"), window_update(stream, 0x7fff_ffff)].concat(),
        |stream| [unary_frames(stream, b"x"), frame(DATA, 0, stream, b"more")].concat(),
        |stream| [call_headers(stream, "/unary"), frame(PRIORITY, 0, stream, &[0; 4])].concat(),
        |stream| [unary_frames(stream, b"x"), call_headers(stream, "/unary")].concat(),
        |stream| frame(HEADERS, END_HEADERS, stream, &header_block(&[(":method", "POST")])),
    ];
    for provoke in provocations {
        let mut wire = TestConnection::new();
        let (accepted, closed) = wire.flood(|number| provoke(2 * number + 1));
        assert!(accepted <= 1_024, "{accepted}");
        assert_eq!(closed.reason, Reason::ProvokedResets);
        let delivered =
            wire.take_events().iter().filter(|line| line.starts_with("message")).count();
        assert!(delivered <= 1_024);
        assert_closed(&mut wire, Reason::ProvokedResets);
    }
}

#[test]
fn stream_error_cancels_the_call_in_the_service() {
    let mut wire = TestConnection::new();
    wire.send([unary_frames(1, b"x"), frame(DATA, 0, 1, b"more")].concat());
    assert_eq!(wire.take_events(), ["message 1 x", "reset 1"]);
}

#[test]
fn continuation_flood_closes_the_connection() {
    let mut wire = TestConnection::new();
    wire.send(frame(HEADERS, 0, 1, b""));
    let (accepted, closed) = wire.flood(|_| frame(CONTINUATION, 0, 1, b""));
    assert_eq!((accepted, closed.reason), (63, Reason::ContinuationFlood));
    assert_closed(&mut wire, Reason::ContinuationFlood);
    let mut wire = TestConnection::new();
    wire.send(frame(HEADERS, 0, 1, &[0x82; 16_000]));
    let (accepted, closed) = wire.flood(|_| frame(CONTINUATION, 0, 1, &[0x82; 16_000]));
    assert_eq!((accepted, closed.reason), (0, Reason::HeaderBlockTooLarge));
    assert_closed(&mut wire, Reason::HeaderBlockTooLarge);
}

#[test]
fn header_bomb_closes_the_connection() {
    let mut wire = TestConnection::new();
    let mut bomb = header_block(&request_fields("/unary"));
    hpack::encode::write_indexed_literal(&mut bomb, b"x", &[b'a'; 4_000]);
    bomb.extend([0xbe; 200]);
    let error = wire.try_send(frame(HEADERS, END_HEADERS, 1, &bomb)).unwrap_err();
    assert_eq!(error.reason, Reason::HeaderBomb);
    assert_closed(&mut wire, Reason::HeaderBomb);
}

#[test]
fn header_bomb_of_long_names_is_not_expanded() {
    // Send 4,000 three-byte fields, each of which refers to a 4,000-byte name in the HPACK table.
    let mut wire = TestConnection::new();
    let mut bomb = Vec::new();
    hpack::encode::write_indexed_literal(&mut bomb, &[b'a'; 4_000], b"");
    for _ in 0..4_000 {
        bomb.extend([0x0f, 0x2f, 0x00]);
    }
    let error = wire.try_send(frame(HEADERS, END_HEADERS, 1, &bomb)).unwrap_err();
    assert_eq!(error.reason, Reason::HeaderBomb);
    assert_closed(&mut wire, Reason::HeaderBomb);
}

#[test]
fn one_byte_window_updates_close_the_connection() {
    let mut wire = TestConnection::new();
    wire.send([settings_frame(4, 0), call_headers(1, "/bidi")].concat());
    wire.push_message(1, &[7; 60_000]);
    let (accepted, closed) = wire.flood(|_| window_update(1, 1));
    assert_eq!((accepted, closed.reason), (10_000, Reason::IdleFrameFlood));
}

#[test]
fn oversized_headers_get_431_and_keep_the_connection() {
    let mut wire = TestConnection::new();
    let long = "a".repeat(9_000);
    wire.send(call_headers_with(1, "/unary", &[("x", &long[..7_000])]));
    wire.send(final_data_frame(1, b"fits"));
    let mut block = header_block(&request_fields("/unary"));
    for _ in 0..2 {
        block.extend(super::support::header_block(&[("x", &long[..8_100])]));
    }
    let (first, second) = block.split_at(10_000);
    wire.send([frame(HEADERS, 0, 3, first), frame(CONTINUATION, END_HEADERS, 3, second)].concat());
    assert_eq!(wire.take_frames(), ["HEADERS 3 end :status=431", "RST_STREAM 3 NO_ERROR"]);
    wire.send(unary_frames(5, b"goes on"));
    assert_eq!(wire.take_events(), ["message 1 fits", "message 5 goes on"]);
    assert_eq!(wire.codec.http2.counters.header_lists_too_large, 1);
}

#[test]
fn table_size_update_flood_is_a_compression_error() {
    let mut wire = TestConnection::new();
    let storm = [0x20u8; 1_000];
    let error = wire.try_send(frame(HEADERS, END_HEADERS, 1, &storm)).unwrap_err();
    assert_eq!(error.reason, Reason::Compression);
}

#[test]
fn ping_and_settings_floods_close_the_connection() {
    for flood in [frame(PING, 0, 0, &[7; 8]), frame(SETTINGS, 0, 0, &[]), settings_frame(4, 1)] {
        let mut wire = TestConnection::new();
        let (accepted, closed) = wire.flood(|_| flood.clone());
        assert!((900..1_100).contains(&accepted), "{accepted}");
        assert_eq!(closed.reason, Reason::ControlFlood);
        assert!(wire.out.len() < 20_000, "acknowledgements do not pile up");
        assert_closed(&mut wire, Reason::ControlFlood);
    }
}

#[test]
fn one_ping_per_push_is_allowed() {
    // grpc-go's bandwidth estimator sends one PING per message on a busy stream.
    let mut wire = TestConnection::new();
    wire.send(
        [call_headers(1, "/bidi"), window_update(0, 1 << 30), window_update(1, 1 << 30)].concat(),
    );
    for _ in 0..20_000 {
        wire.push_message(1, b"x");
        wire.send(frame(PING, 0, 0, &[7; 8]));
        wire.out.clear();
    }
}

#[test]
fn unread_ping_acks_close_the_connection() {
    let mut wire = TestConnection::new();
    let mut reason = None;
    for number in 0..1_000_000u64 {
        // Send slowly enough to stay within the PING rate limit.
        wire.now_ms += 20;
        if let Err(closed) = wire.try_send(frame(PING, 0, 0, &number.to_be_bytes())) {
            reason = Some(closed.reason);
            break;
        }
    }
    assert_eq!(reason, Some(Reason::Unread));
    assert!(wire.out.len() < 400 * 1024);
}

#[test]
fn unread_error_responses_close_the_connection() {
    let mut wire = TestConnection::new();
    let fields = header_block(&request_fields("/nowhere"));
    let request = |stream| frame(HEADERS, END_HEADERS | END_STREAM, stream, &fields);
    let (accepted, closed) = wire.flood(|number| request(2 * number + 1));
    assert_eq!(closed.reason, Reason::Unread);
    assert!(accepted > 1_000 && wire.out.len() < 400 * 1024);
    // A client that reads its responses may send any number of requests.
    let mut wire = TestConnection::new();
    for number in 0..20_000 {
        wire.send(request(2 * number + 1));
        wire.out.clear();
    }
}

#[test]
fn floods_of_no_op_frames_close_the_connection() {
    let floods = [
        window_update(0, 1),
        window_update(1, 1),
        frame(PRIORITY, 0, 1, &[0, 0, 0, 5, 9]),
        frame(PRIORITY, 0, 99, &[0, 0, 0, 5, 9]),
        frame(0xbb, 0, 0, b""),
        frame(GOAWAY, 0, 0, &[0; 8]),
    ];
    for flood in floods {
        let mut wire = TestConnection::new();
        wire.send(call_headers(1, "/bidi"));
        let (accepted, closed) = wire.flood(|_| flood.clone());
        assert_eq!((accepted, closed.reason), (10_000, Reason::IdleFrameFlood));
        assert_closed(&mut wire, Reason::IdleFrameFlood);
    }
}

#[test]
fn empty_data_flood_closes_the_connection() {
    let padding = frame(DATA, PADDED, 1, &[&[10][..], &[0; 10]].concat());
    for flood in [frame(DATA, 0, 1, b""), padding] {
        let mut wire = TestConnection::new();
        wire.send(call_headers(1, "/bidi"));
        let (accepted, closed) = wire.flood(|_| flood.clone());
        assert_eq!((accepted, closed.reason), (1_000, Reason::EmptyDataFlood));
        assert_closed(&mut wire, Reason::EmptyDataFlood);
    }
}

#[test]
fn streams_over_the_concurrency_limit_are_refused_and_counted() {
    let mut wire = TestConnection::new();
    for number in 0..256 {
        wire.send(call_headers(2 * number + 1, "/unary"));
    }
    assert!(wire.take_frames().is_empty());
    wire.send([call_headers(513, "/unary"), final_data_frame(513, b"refused")].concat());
    assert_eq!(wire.take_frames(), ["RST_STREAM 513 REFUSED_STREAM"]);
    wire.send(final_data_frame(1, b"x"));
    wire.reply(1, b"y");
    wire.take_frames();
    wire.send(unary_frames(515, b"room again"));
    assert_eq!(wire.take_events(), ["message 1 x", "message 515 room again"]);
    assert_eq!(wire.codec.http2.counters.streams_refused, 1);
    let (accepted, closed) = wire.flood(|number| call_headers(517 + 2 * number, "/unary"));
    assert!(accepted < 1_000);
    assert_eq!(closed.reason, Reason::ProvokedResets);
}

#[test]
fn full_header_intern_table_rejects_only_headers_that_are_not_interned() {
    let mut limits = test_limits();
    limits.http2.atom_bytes_max = 3_000;
    let mut wire = TestConnection::with_limits(limits);
    let indexed = |fields: &[(&str, &str)]| {
        let mut block = Vec::new();
        for (name, value) in fields {
            hpack::encode::write_indexed_literal(&mut block, name.as_bytes(), value.as_bytes());
        }
        block
    };
    let good = indexed(&request_fields("/unary"));
    wire.send([frame(HEADERS, END_HEADERS, 1, &good), final_data_frame(1, b"x")].concat());
    let long = "a".repeat(3_000);
    let bad = [good.clone(), indexed(&[("x", &long)])].concat();
    let error = wire.try_send(frame(HEADERS, END_HEADERS, 3, &bad)).unwrap_err();
    assert_eq!(error.reason, Reason::AtomsFull);
    let mut other = nacre_transport::grpc::Connection::new(wire.now_ms);
    let hello = [
        PREFACE,
        &frame(SETTINGS, 0, 0, &[]),
        &frame(HEADERS, END_HEADERS, 1, &good),
        &final_data_frame(1, b"known texts cost nothing"),
    ]
    .concat();
    let TestConnection { codec, out, service, now_ms, .. } = &mut wire;
    other.receive(&hello, *now_ms, codec, out, service).unwrap();
    assert_eq!(service.events.pop().unwrap(), "message 1 known texts cost nothing");
    other.release(codec);
}

#[test]
fn missing_preface_times_out() {
    for sent in [&b""[..], &PREFACE[..10], PREFACE] {
        let mut wire = TestConnection::before_preface(test_limits());
        wire.send(sent);
        assert_eq!(wire.connection.next_deadline_check_ms(&wire.codec), Some(wire.now_ms + 5_000));
        wire.now_ms += 4_999;
        wire.check_timeouts().unwrap();
        wire.now_ms += 1;
        assert_eq!(wire.check_timeouts().unwrap_err().reason, Reason::PrefaceTimeout);
    }
}

#[test]
fn unacknowledged_settings_time_out() {
    let mut wire = TestConnection::before_preface(test_limits());
    wire.send([PREFACE, &frame(SETTINGS, 0, 0, &[])].concat());
    wire.now_ms += 14_999;
    wire.check_timeouts().unwrap();
    wire.now_ms += 1;
    assert_eq!(wire.check_timeouts().unwrap_err().reason, Reason::SettingsTimeout);
    assert_eq!(wire.take_frames().pop().unwrap(), "GOAWAY 0 SETTINGS_TIMEOUT settings_timeout");
}

#[test]
fn incomplete_frames_and_header_blocks_time_out() {
    let starts = [
        call_headers(1, "/unary")[..20].to_vec(),
        vec![0, 0],
        frame(HEADERS, 0, 1, b"\x82"),
        [call_headers(1, "/unary"), frame(DATA, 0, 1, &[0; 100])[..50].to_vec()].concat(),
    ];
    for start in starts {
        let mut wire = TestConnection::new();
        wire.send(start);
        assert_eq!(wire.connection.next_deadline_check_ms(&wire.codec), Some(wire.now_ms + 10_000));
        wire.now_ms += 10_000;
        assert_eq!(wire.check_timeouts().unwrap_err().reason, Reason::FrameTimeout);
    }
}

#[test]
fn continuation_frames_do_not_extend_the_timeout() {
    let mut wire = TestConnection::new();
    wire.send(frame(HEADERS, 0, 1, b"\x82"));
    for _ in 0..9 {
        wire.now_ms += 1_000;
        wire.send(frame(CONTINUATION, 0, 1, b"\x86"));
        wire.check_timeouts().unwrap();
    }
    wire.now_ms += 1_000;
    assert_eq!(wire.check_timeouts().unwrap_err().reason, Reason::FrameTimeout);
}

#[test]
fn steady_upload_with_partial_frames_does_not_time_out() {
    let mut wire = TestConnection::new();
    wire.send(call_headers(1, "/bidi"));
    let bytes = frame(DATA, 0, 1, &grpc_message(&[7; 16_000]));
    let stream = bytes.repeat(40);
    wire.send(&stream[..100]);
    for chunk in stream[100..].chunks(bytes.len()) {
        wire.now_ms += 3_000;
        wire.send(chunk);
        wire.check_timeouts().unwrap();
    }
}

#[test]
fn idle_connection_is_pinged_and_then_closed() {
    let mut wire = TestConnection::new();
    wire.now_ms = wire.connection.next_deadline_check_ms(&wire.codec).unwrap();
    wire.check_timeouts().unwrap();
    assert_eq!(wire.take_frames(), ["PING nacrekpa"]);
    wire.now_ms = wire.connection.next_deadline_check_ms(&wire.codec).unwrap();
    wire.send(frame(PING, ACK, 0, b"nacrekpa"));
    wire.check_timeouts().unwrap();
    wire.now_ms = wire.connection.next_deadline_check_ms(&wire.codec).unwrap();
    wire.check_timeouts().unwrap();
    wire.now_ms += 20_000;
    assert_eq!(wire.check_timeouts().unwrap_err().reason, Reason::KeepAlive);
}
