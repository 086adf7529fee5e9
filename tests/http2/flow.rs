//! Flow control in both directions, and output that is buffered for a slow peer.

use super::support::*;
use bytes::Bytes;
use nacre_transport::grpc::{Message, Outcome, Reason};

fn send_shared(wire: &mut TestConnection, stream: u32, body: &Bytes, last: bool) -> Outcome {
    let message = Message { head: b"<", shared: Some(body), tail: b">", ..Message::default() };
    let TestConnection { connection, codec, out, .. } = wire;
    match last {
        true => connection.reply(stream, message, codec, out),
        false => connection.push(stream, message, codec, out),
    }
}

fn data_payloads(lines: &[String], stream: u32) -> Vec<String> {
    let prefix = format!("DATA {stream} ");
    lines.iter().filter_map(|line| line.strip_prefix(&prefix)).map(str::to_owned).collect()
}

#[test]
fn large_response_is_split_into_frames_and_waits_for_the_window() {
    let mut wire = TestConnection::new();
    wire.send(unary_frames(1, b"x"));
    let body = Bytes::from(vec![b'b'; 100_000]);
    assert_eq!(send_shared(&mut wire, 1, &body, true), Outcome::Queued);
    // A window of 65,535 bytes: three full frames and a remainder.
    let frames = wire.take_frames();
    assert_eq!(
        data_payloads(&frames, 1),
        ["(16384 bytes)"; 3].into_iter().chain(["(16383 bytes)"]).collect::<Vec<_>>()
    );
    assert_eq!(wire.connection.pending_bytes(), 100_007 - 65_535);
    assert!(!body.is_unique(), "queued data is shared, not copied");
    wire.send(window_update(1, 40_000));
    assert!(wire.take_frames().is_empty(), "the connection has no window yet");
    wire.send(window_update(0, 10));
    assert_eq!(wire.take_frames(), ["DATA 1 bbbbbbbbbb"]);
    wire.send(window_update(0, 1 << 20));
    let frames = wire.take_frames();
    assert_eq!(frames.last().unwrap(), "HEADERS 1 end grpc-status=0");
    assert_eq!((wire.connection.pending_bytes(), wire.connection.stream_count()), (0, 0));
    assert!(body.is_unique());
}

#[test]
fn streams_blocked_by_flow_control_are_served_round_robin() {
    let mut wire = TestConnection::new();
    let body = Bytes::from(vec![b'b'; 200_000]);
    for stream in [1, 3, 5] {
        wire.send(unary_frames(stream, b"x"));
        send_shared(&mut wire, stream, &body, true);
    }
    wire.take_frames();
    wire.send([window_update(1, 1 << 20), window_update(0, 48 * 1024)].concat());
    let frames = wire.take_frames();
    let streams: Vec<&str> = frames.iter().map(|line| &line[5..6]).collect();
    assert_eq!(streams, ["1", "3", "5"], "one frame per stream");
}

#[test]
fn initial_window_change_can_make_stream_windows_negative() {
    let mut wire = TestConnection::new();
    wire.send([call_headers(1, "/bidi"), window_update(0, 1 << 20)].concat());
    let body = Bytes::from(vec![b'b'; 993]);
    assert_eq!(send_shared(&mut wire, 1, &body, false), Outcome::Written);
    wire.take_frames();
    wire.send(settings_frame(4, 500));
    assert_eq!(send_shared(&mut wire, 1, &body, false), Outcome::Queued);
    assert_eq!(wire.take_frames(), ["SETTINGS ack"]);
    wire.send(window_update(1, 500));
    assert!(wire.take_frames().is_empty(), "from -500 to 0");
    wire.send(settings_frame(4, 600));
    assert_eq!(wire.take_frames(), ["SETTINGS ack", "DATA 1 (100 bytes)"]);
    wire.send(settings_frame(4, 5_000));
    assert_eq!(wire.take_frames(), ["SETTINGS ack", "DATA 1 (900 bytes)"]);
    assert_eq!(wire.connection.pending_bytes(), 0);
}

#[test]
fn buffered_pushes_keep_their_order() {
    let mut wire = TestConnection::new();
    wire.send([settings_frame(4, 8), call_headers(1, "/bidi")].concat());
    assert_eq!(wire.push_message(1, b"first"), Outcome::Queued);
    assert_eq!(wire.push_message(1, b"second"), Outcome::Queued);
    wire.connection.finish_with_ok(1, &mut wire.codec, &mut wire.out);
    assert_eq!(wire.push_message(1, b"third"), Outcome::Gone, "the stream is finished");
    wire.take_frames();
    wire.send(window_update(1, 100));
    let frames = wire.take_frames();
    assert_eq!(frames, ["DATA 1 st.....second", "HEADERS 1 end grpc-status=0"]);
}

#[test]
fn full_socket_blocks_data_despite_open_windows() {
    let mut wire = TestConnection::new();
    wire.send(
        [settings_frame(4, 1 << 30), window_update(0, 1 << 30), call_headers(1, "/bidi")].concat(),
    );
    wire.take_frames();
    let body = Bytes::from(vec![b'b'; 1 << 20]);
    assert_eq!(send_shared(&mut wire, 1, &body, false), Outcome::Queued);
    let first = wire.out.len();
    assert!((256 * 1024 - 16_384..=256 * 1024 + 1_024).contains(&first), "{first}");
    let mut sent = wire.take_frames();
    let TestConnection { connection, codec, out, .. } = &mut wire;
    connection.set_backlog(first, codec, out);
    assert!(out.is_empty());
    connection.set_backlog(first / 2, codec, out);
    assert!(!out.is_empty(), "a smaller backlog allows more output");
    while connection.pending_bytes() > 0 {
        sent.extend(FrameDecoder::new().format_frames(&std::mem::take(out)));
        connection.set_backlog(0, codec, out);
    }
    sent.extend(FrameDecoder::new().format_frames(&std::mem::take(out)));
    assert!(sent.iter().filter(|line| line.starts_with("DATA")).count() >= 64);
}

#[test]
fn pending_output_is_copied_up_to_a_budget_per_iteration_and_then_frame_by_frame() {
    let mut wire = TestConnection::new();
    wire.send(
        [settings_frame(4, 1 << 30), window_update(0, 1 << 30), call_headers(1, "/bidi")].concat(),
    );
    let data_frames = |wire: &mut TestConnection| {
        wire.take_frames().iter().filter(|line| line.starts_with("DATA")).count()
    };
    wire.codec.http2.set_total_backlog(0);
    send_shared(&mut wire, 1, &Bytes::from(vec![b'b'; 1 << 20]), false);
    assert_eq!(data_frames(&mut wire), 3);
    wire.connection.set_backlog(0, &mut wire.codec, &mut wire.out);
    assert_eq!(data_frames(&mut wire), 1);
}

#[test]
fn exceeding_the_connection_or_core_buffer_limit_closes_the_connection() {
    for connection in [true, false] {
        let mut limits = test_limits();
        match connection {
            true => limits.http2.pending_bytes_max = 10_000,
            false => limits.http2.core_pending_bytes_max = 10_000,
        }
        assert_closed_above_10_000_buffered_bytes(limits);
    }
}

fn assert_closed_above_10_000_buffered_bytes(limits: nacre_transport::grpc::Limits) {
    let mut wire = TestConnection::with_limits(limits);
    wire.send([settings_frame(4, 0), call_headers(1, "/bidi")].concat());
    let body = || Bytes::from(vec![b'b'; 4_000]);
    assert_eq!(send_shared(&mut wire, 1, &body(), false), Outcome::Queued);
    assert_eq!(send_shared(&mut wire, 1, &body(), false), Outcome::Queued);
    wire.take_frames();
    let Outcome::Closed(closed) = send_shared(&mut wire, 1, &body(), false) else { panic!() };
    assert_eq!(closed.reason, Reason::HeldTooMuch);
    assert_eq!(wire.take_frames(), ["GOAWAY 1 ENHANCE_YOUR_CALM held_too_much"]);
    assert_eq!(wire.codec.http2.counters.closed(Reason::HeldTooMuch), 1);
    assert!(wire.try_send(window_update(1, 10)).is_err(), "the connection stays closed");
}

#[test]
fn stalled_output_times_out_and_progress_resets_the_timer() {
    let mut wire = TestConnection::new();
    wire.send([settings_frame(4, 0), call_headers(1, "/bidi")].concat());
    wire.push_message(1, b"never read");
    for _ in 0..3 {
        wire.now_ms += 29_999;
        wire.check_timeouts().unwrap();
        wire.send(window_update(1, 1));
    }
    wire.take_frames();
    let due = wire.connection.next_deadline_check_ms(&wire.codec).unwrap();
    assert_eq!(due, wire.now_ms + 30_000);
    wire.now_ms = due;
    assert_eq!(wire.check_timeouts().unwrap_err().reason, Reason::TooSlow);
    assert_eq!(wire.take_frames(), ["GOAWAY 1 ENHANCE_YOUR_CALM too_slow"]);
}

#[test]
fn an_unread_stream_is_reset_and_the_other_streams_continue() {
    let mut wire = TestConnection::new();
    wire.send([settings_frame(4, 0), call_headers(1, "/bidi"), call_headers(3, "/bidi")].concat());
    wire.push_message(1, b"never read");
    wire.take_frames();
    wire.take_events();
    wire.now_ms += 30_000;
    wire.check_timeouts().unwrap();
    assert_eq!(wire.take_frames(), ["RST_STREAM 1 ENHANCE_YOUR_CALM"]);
    assert_eq!(wire.take_events(), ["reset 1"]);
    wire.now_ms += 30_000;
    wire.check_timeouts().unwrap();
}

#[test]
fn stalled_socket_is_closed_as_too_slow() {
    let mut wire = TestConnection::new();
    wire.codec.set_now(wire.now_ms);
    wire.connection.set_backlog(1_000, &mut wire.codec, &mut wire.out);
    wire.now_ms += 29_999;
    wire.check_timeouts().unwrap();
    wire.codec.set_now(wire.now_ms);
    wire.connection.set_backlog(999, &mut wire.codec, &mut wire.out);
    wire.now_ms += 29_999;
    wire.check_timeouts().unwrap();
    wire.now_ms += 1;
    assert_eq!(wire.check_timeouts().unwrap_err().reason, Reason::TooSlow);
}

/// Other responses' HEADERS bypass an exhausted window, but must not reset the DATA stall timer.
#[test]
fn headers_frames_do_not_reset_the_data_stall_timer() {
    let mut wire = TestConnection::new();
    wire.send([settings_frame(4, 0), call_headers(1, "/bidi")].concat());
    wire.push_message(1, b"never read");
    wire.now_ms += 29_999;
    for bytes in [60, 0] {
        wire.codec.set_now(wire.now_ms);
        wire.connection.set_backlog(bytes, &mut wire.codec, &mut wire.out);
    }
    wire.now_ms += 1;
    assert_eq!(wire.check_timeouts().unwrap_err().reason, Reason::TooSlow);
}

#[test]
fn reset_stream_frees_its_buffered_output() {
    let mut wire = TestConnection::new();
    wire.send([settings_frame(4, 0), unary_frames(1, b"x"), unary_frames(3, b"y")].concat());
    let body = Bytes::from(vec![b'b'; 4_000]);
    send_shared(&mut wire, 1, &body, true);
    send_shared(&mut wire, 3, &body, true);
    assert_eq!(wire.connection.pending_bytes(), 2 * 4_007);
    wire.send(frame(RST_STREAM, 0, 1, &8u32.to_be_bytes()));
    assert_eq!(wire.connection.pending_bytes(), 4_007);
    wire.send(frame(RST_STREAM, 0, 3, &8u32.to_be_bytes()));
    assert_eq!(wire.connection.pending_bytes(), 0);
    assert!(body.is_unique());
}

#[test]
fn window_update_is_sent_once_half_the_window_is_consumed() {
    let mut wire = TestConnection::new();
    wire.send(call_headers(1, "/bidi"));
    wire.take_frames();
    let chunk = frame(DATA, 0, 1, &grpc_message(&[7; 16_379]));
    for _ in 0..31 {
        wire.send(&chunk);
    }
    assert!(wire.take_frames().is_empty());
    wire.send(&chunk);
    assert_eq!(wire.take_frames(), ["WINDOW_UPDATE 0 524288", "WINDOW_UPDATE 1 524288"]);
}

#[test]
fn padding_counts_for_flow_control_and_is_stripped() {
    let mut wire = TestConnection::new();
    wire.send(call_headers(1, "/unary"));
    let body = [&[200][..], &grpc_message(b"padded"), &[0; 200]].concat();
    let bytes = frame(DATA, PADDED | END_STREAM, 1, &body);
    for byte in &bytes {
        wire.send([*byte]);
    }
    assert_eq!(wire.take_events(), ["message 1 padded"]);
    wire.send(call_headers(3, "/bidi"));
    let padding_only = frame(DATA, PADDED, 3, &[&[255][..], &[0; 255]].concat());
    for _ in 0..2_000 {
        wire.now_ms += 100;
        wire.send(&padding_only);
    }
    let credited: usize = wire
        .take_frames()
        .iter()
        .filter_map(|line| line.strip_prefix("WINDOW_UPDATE 3 "))
        .map(|bytes| bytes.parse::<usize>().unwrap())
        .sum();
    assert!(credited + 524_288 > 2_000 * 256, "{credited}");
}

#[test]
fn cancelling_a_queued_response_stops_the_stall_timer() {
    let mut wire = TestConnection::new();
    wire.send([settings_frame(4, 0), unary_frames(1, b"x")].concat());
    assert_eq!(send_shared(&mut wire, 1, &Bytes::from_static(b"waits"), true), Outcome::Queued);
    wire.send(frame(RST_STREAM, 0, 1, &8u32.to_be_bytes()));
    wire.now_ms += 30_000;
    wire.check_timeouts().unwrap();
}

/// gRPC clients send PINGs during downloads to estimate the bandwidth.
#[test]
fn a_ping_during_a_download_is_acknowledged() {
    let mut wire = TestConnection::new();
    wire.send(
        [call_headers(1, "/bidi"), window_update(0, 1 << 30), window_update(1, 1 << 30)].concat(),
    );
    assert_eq!(
        send_shared(&mut wire, 1, &Bytes::from(vec![b'b'; 1 << 20]), false),
        Outcome::Queued
    );
    wire.connection.set_backlog(200_000, &mut wire.codec, &mut wire.out);
    wire.try_send(frame(PING, 0, 0, &[7; 8])).unwrap();
}
