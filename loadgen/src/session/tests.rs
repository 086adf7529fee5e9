//! Tests a session with the frames of a scripted server.

use super::*;
use nacre_client::envelope;
use nacre_client::http2::frame::{HEAD_BYTES, Header, setting};
use nacre_client::http2::hpack::{self, FieldPool, Indexing};
use nacre_proto::client::request::HealthCheckRequest;
use serde_json::{Value, json};

struct ScriptedServer {
    session: Session,
    script: Shared,
    decoder: Decoder,
    pool: FieldPool,
    events: Vec<String>,
}

#[derive(Debug, PartialEq)]
struct SentRequest {
    stream: u32,
    path: String,
    kind: String,
    body: Value,
}

impl ScriptedServer {
    fn new() -> Self {
        let mut script = Shared::new("127.0.0.1:9848", "naming", true);
        let session = Session::new(&mut script);
        let (decoder, pool, events) = (Decoder::default(), FieldPool::default(), Vec::new());
        Self { session, script, decoder, pool, events }
    }

    fn after_setup() -> Self {
        let mut peer = Self::new();
        let check = peer.take_requests().remove(0);
        assert_eq!((check.kind.as_str(), check.stream), ("ServerCheckRequest", 1));
        peer.respond(1, "ServerCheckResponse", &json!({"supportAbilityNegotiation": true}));
        let setup = peer.take_requests().remove(0);
        assert_eq!((setup.kind.as_str(), setup.stream), ("ConnectionSetupRequest", 3));
        assert_eq!(setup.path, "/BiRequestStream/requestBiStream");
        let mut bytes = Vec::new();
        put_response_head(3, &mut bytes);
        put_message(3, "SetupAckRequest", &json!({"abilityTable": {}}), &mut bytes);
        peer.send_to_session(&bytes).unwrap();
        assert_eq!(peer.events, ["ready"]);
        peer.events.clear();
        peer
    }

    fn send_to_session(&mut self, bytes: &[u8]) -> Result<(), SessionError> {
        let events = &mut self.events;
        self.session.receive(bytes, &mut self.script, &mut |_, _, event| {
            events.push(match event {
                Event::Ready => "ready".to_owned(),
                Event::Response { tag, message, .. } => {
                    let payload = envelope::decode(message).unwrap_or_default();
                    format!("answer {tag} {} {}", payload.kind, payload.body.len())
                }
                Event::Failed { tag, error: fault, .. } => format!("failed {tag} {fault}"),
                Event::Push(push) => format!("push {}", push.kind),
            });
        })
    }

    fn respond(&mut self, stream: u32, kind: &str, body: &Value) {
        self.send_to_session(&response_frames(stream, kind, body)).unwrap();
    }

    fn start_health_check_call(&mut self, tag: u32) -> bool {
        let message = Shared::encode(&HealthCheckRequest::default());
        self.session.call(&mut self.script, &message, tag, 0)
    }

    fn take_requests(&mut self) -> Vec<SentRequest> {
        let out = self.session.take_output();
        let mut rest = out.strip_prefix(frame::PREFACE).unwrap_or(&out);
        let (mut seen, mut path) = (Vec::new(), String::new());
        while let Some(head) = rest.first_chunk::<HEAD_BYTES>() {
            let head = Header::parse(head);
            let payload = &rest[HEAD_BYTES..HEAD_BYTES + head.len];
            rest = &rest[HEAD_BYTES + head.len..];
            match head.kind {
                kind::HEADERS => {
                    let fields = |name: &[u8], value: &[u8]| {
                        if name == b":path" {
                            path = String::from_utf8(value.to_vec()).unwrap();
                        }
                    };
                    self.decoder.decode(payload, &mut self.pool, fields).unwrap();
                }
                kind::DATA => {
                    let (message, _) = envelope::split_message(payload).unwrap().unwrap();
                    let message = envelope::decode(message).unwrap();
                    let body = serde_json::from_slice(message.body).unwrap();
                    let kind = message.kind.to_owned();
                    seen.push(SentRequest { stream: head.stream, path: path.clone(), kind, body });
                }
                _ => {}
            }
        }
        seen
    }
}

fn put_response_head(stream: u32, out: &mut Vec<u8>) {
    let mut block = Vec::new();
    hpack::put_field(":status", "200", Indexing::Incremental, &mut block);
    hpack::put_field("content-type", "application/grpc", Indexing::Without, &mut block);
    frame::put_frame(kind::HEADERS, flag::END_HEADERS, stream, &block, out);
}

fn put_message(stream: u32, message_kind: &str, body: &Value, out: &mut Vec<u8>) {
    let mut message = Vec::new();
    envelope::encode_message(message_kind, "", &[], body.to_string().as_bytes(), &mut message);
    for chunk in message.chunks(frame::FRAME_BYTES_MAX) {
        frame::put_frame(kind::DATA, 0, stream, chunk, out);
    }
}

fn put_trailers(stream: u32, status: &str, out: &mut Vec<u8>) {
    let mut block = Vec::new();
    hpack::put_field("grpc-status", status, Indexing::Without, &mut block);
    let flags = flag::END_HEADERS | flag::END_STREAM;
    frame::put_frame(kind::HEADERS, flags, stream, &block, out);
}

fn response_frames(stream: u32, kind: &str, body: &Value) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_response_head(stream, &mut bytes);
    put_message(stream, kind, body, &mut bytes);
    put_trailers(stream, "0", &mut bytes);
    bytes
}

#[test]
fn setup_without_negotiation_retries_health_check_until_registered() {
    let mut peer = ScriptedServer::new();
    peer.respond(1, "ServerCheckResponse", &json!({}));
    let kinds: Vec<_> = peer.take_requests().into_iter().map(|seen| seen.kind).collect();
    assert_eq!(kinds, ["ServerCheckRequest", "ConnectionSetupRequest", "HealthCheckRequest"]);
    peer.respond(5, "ErrorResponse", &json!({"resultCode": 500, "errorCode": 301}));
    assert_eq!(peer.take_requests()[0].stream, 7);
    assert!(peer.events.is_empty());
    peer.respond(7, "HealthCheckResponse", &json!({}));
    assert_eq!(peer.events, ["ready"]);
}

#[test]
fn rejected_server_check_fails_the_session() {
    let mut peer = ScriptedServer::new();
    let rejection = json!({"resultCode": 500, "errorCode": 300});
    let outcome = peer.send_to_session(&response_frames(1, "ErrorResponse", &rejection));
    assert_eq!(outcome, Err(SessionError::Rejected(300)));
}

#[test]
fn responses_are_decoded_for_any_chunk_size() {
    let whole = {
        let mut bytes = response_frames(5, "HealthCheckResponse", &json!({"message": "m"}));
        put_message(3, "NotifySubscriberRequest", &json!({"requestId": "9"}), &mut bytes);
        bytes
    };
    for step in [1, 2, 7, 9, 64, whole.len()] {
        let mut peer = ScriptedServer::after_setup();
        assert!(peer.start_health_check_call(4));
        for chunk in whole.chunks(step) {
            peer.send_to_session(chunk).unwrap();
        }
        let expected = ["answer 4 HealthCheckResponse 15", "push NotifySubscriberRequest"];
        assert_eq!(peer.events, expected, "in steps of {step}");
        assert!(peer.session.partial_frame.is_empty() && peer.session.partial_push.is_empty());
    }
}

#[test]
fn compressed_messages_are_inflated_only_if_gzip_is_accepted() {
    let mut payload = Vec::new();
    envelope::encode("List", "", &[], b"{}", &mut payload);
    let member = inflate::tests::member(&[], &payload);
    let message = [&[1][..], &(member.len() as u32).to_be_bytes(), &member].concat();

    let mut frames = Vec::new();
    frame::put_frame(kind::DATA, 0, 3, &message, &mut frames);
    put_response_head(5, &mut frames);
    frame::put_frame(kind::DATA, 0, 5, &message, &mut frames);
    put_trailers(5, "0", &mut frames);

    let mut peer = ScriptedServer::after_setup();
    assert!(peer.start_health_check_call(4));
    peer.send_to_session(&frames).unwrap();
    assert_eq!(peer.events, ["push List", "answer 4 List 2"]);

    peer.script = Shared::new("127.0.0.1:9848", "naming", false);
    assert_eq!(peer.send_to_session(&frames), Err(SessionError::Malformed("compressed message")));
}

#[test]
fn long_response_is_reassembled_and_triggers_window_updates() {
    let mut peer = ScriptedServer::after_setup();
    assert!(peer.start_health_check_call(0));
    let text = "x".repeat(600 << 10);
    peer.take_requests();
    peer.respond(5, "HealthCheckResponse", &json!({"message": text}));
    let out = peer.session.take_output();
    let mut returned = [0u32; 2];
    let mut rest = &out[..];
    while let Some(head) = rest.first_chunk::<HEAD_BYTES>() {
        let head = Header::parse(head);
        if head.kind == kind::WINDOW_UPDATE {
            let increment = frame::read_u31(&rest[HEAD_BYTES..]).unwrap();
            returned[usize::from(head.stream == 5)] += increment;
        }
        rest = &rest[HEAD_BYTES + head.len..];
    }
    assert!(returned[0] > 512 << 10, "{returned:?}");
    assert!(returned[1] > 256 << 10, "{returned:?}");
    assert_eq!(peer.events, [format!("answer 0 HealthCheckResponse {}", text.len() + 14)]);
}

#[test]
fn failed_call_does_not_affect_other_calls() {
    let mut peer = ScriptedServer::after_setup();
    for tag in 0..4 {
        assert!(peer.start_health_check_call(tag));
    }
    let mut bytes = Vec::new();
    frame::put_frame(kind::RST_STREAM, 0, 5, &8u32.to_be_bytes(), &mut bytes);
    put_response_head(7, &mut bytes);
    put_trailers(7, "12", &mut bytes);
    put_trailers(9, "0", &mut bytes);
    bytes.extend_from_slice(&response_frames(11, "HealthCheckResponse", &json!({})));
    peer.send_to_session(&bytes).unwrap();
    let expected = [
        "failed 0 RST_STREAM 8",
        "failed 1 grpc-status 12",
        "failed 2 malformed: answer is not one message",
        "answer 3 HealthCheckResponse 2",
    ];
    assert_eq!(peer.events, expected);
    assert_eq!(peer.session.calls_in_flight(), 0);
}

#[test]
fn calls_respect_flow_control_and_the_stream_limit() {
    let mut peer = ScriptedServer::after_setup();
    let mut bytes = Vec::new();
    frame::put_settings(&[(setting::MAX_CONCURRENT_STREAMS, 2)], &mut bytes);
    peer.send_to_session(&bytes).unwrap();
    assert!(peer.start_health_check_call(0));
    assert!(!peer.start_health_check_call(1), "the push stream counts towards the limit");
    peer.respond(5, "HealthCheckResponse", &json!({}));
    let mut started = 0;
    while peer.start_health_check_call(2) {
        started += 1;
        let stream = peer.session.next_stream - 2;
        peer.respond(stream, "HealthCheckResponse", &json!({}));
        peer.take_requests();
        assert!(started < 10_000, "the connection window must run out");
    }
    let mut bytes = Vec::new();
    frame::put_window_update(0, 1_000, &mut bytes);
    peer.send_to_session(&bytes).unwrap();
    assert!(peer.start_health_check_call(3));
    let mut bytes = Vec::new();
    frame::put_settings(&[(setting::INITIAL_WINDOW_SIZE, 3)], &mut bytes);
    frame::put_window_update(0, 100_000, &mut bytes);
    peer.send_to_session(&bytes).unwrap();
    peer.respond(peer.session.next_stream - 2, "HealthCheckResponse", &json!({}));
    assert!(!peer.start_health_check_call(4), "a stream's window is too small for the message");
}

#[test]
fn headers_are_sent_as_literals_if_the_hpack_table_is_too_small() {
    for size in [0, 300, 2_000] {
        let mut peer = ScriptedServer::after_setup();
        let mut bytes = Vec::new();
        frame::put_settings(&[(setting::HEADER_TABLE_SIZE, size)], &mut bytes);
        peer.send_to_session(&bytes).unwrap();
        for tag in 0..3 {
            assert!(peer.start_health_check_call(tag));
        }
        let paths: Vec<_> = peer.take_requests().into_iter().map(|seen| seen.path).collect();
        assert_eq!(paths, vec!["/Request/request"; 3], "with a table of {size}");
        assert_eq!(peer.session.no_dynamic_table, size < 1_000);
    }
}

#[test]
fn health_check_request_size_equals_the_echo_scenario_default() {
    let mut peer = ScriptedServer::after_setup();
    for tag in 0..3 {
        assert!(peer.start_health_check_call(tag));
        let bytes = peer.session.take_output().len();
        assert_eq!(bytes, crate::scenario::echo::REQUEST_BYTES, "call {tag}");
    }
}

#[test]
fn push_acks_carry_the_push_type_and_request_id() {
    let mut peer = ScriptedServer::after_setup();
    assert!(peer.session.acknowledge(&mut peer.script, "NotifySubscriberRequest", "17"));
    let ack = peer.take_requests().remove(0);
    assert_eq!((ack.stream, ack.kind.as_str()), (3, "NotifySubscriberResponse"));
    assert_eq!(ack.body["requestId"], "17");
    assert_eq!(ack.body["resultCode"], 200);
}

#[test]
fn pings_are_acked_and_goaway_is_reported() {
    let mut peer = ScriptedServer::after_setup();
    let mut bytes = Vec::new();
    frame::put_frame(kind::PING, 0, 0, b"12345678", &mut bytes);
    peer.send_to_session(&bytes).unwrap();
    let mut expected = Vec::new();
    frame::put_frame(kind::PING, flag::ACK, 0, b"12345678", &mut expected);
    assert_eq!(peer.session.take_output(), expected);
    let mut bytes = Vec::new();
    frame::put_frame(kind::GOAWAY, 0, 0, &[0, 0, 0, 1, 0, 0, 0, 11], &mut bytes);
    assert_eq!(peer.send_to_session(&bytes), Err(SessionError::GoAway(11)));
}

#[test]
fn invalid_http2_ends_the_session() {
    for (what, bytes) in [
        ("long frame", [&[0x00, 0x40, 0x01, 0, 0, 0, 0, 0, 5][..], &[0; 20]].concat()),
        ("data nowhere", vec![0, 0, 1, kind::DATA, 0, 0, 0, 0, 99, 0]),
        ("continuation of nothing", vec![0, 0, 0, kind::CONTINUATION, 4, 0, 0, 0, 3]),
        ("push promise", vec![0, 0, 0, kind::PUSH_PROMISE, 4, 0, 0, 0, 3]),
        ("header block", vec![0, 0, 1, kind::HEADERS, 4, 0, 0, 0, 3, 0x80]),
        ("stream ended", vec![0, 0, 0, kind::DATA, 1, 0, 0, 0, 3]),
        ("stream reset", vec![0, 0, 4, kind::RST_STREAM, 0, 0, 0, 0, 3, 0, 0, 0, 8]),
    ] {
        let mut peer = ScriptedServer::after_setup();
        assert!(peer.send_to_session(&bytes).is_err(), "{what}");
    }
}

#[test]
fn header_block_split_over_continuation_frames_is_decoded() {
    let mut peer = ScriptedServer::after_setup();
    assert!(peer.start_health_check_call(0));
    let mut block = Vec::new();
    hpack::put_field(":status", "200", Indexing::Incremental, &mut block);
    hpack::put_field("x", "y", Indexing::Incremental, &mut block);
    let mut bytes = Vec::new();
    frame::put_frame(kind::HEADERS, 0, 5, &block[..2], &mut bytes);
    frame::put_frame(kind::CONTINUATION, 0, 5, &block[2..3], &mut bytes);
    frame::put_frame(kind::CONTINUATION, flag::END_HEADERS, 5, &block[3..], &mut bytes);
    put_message(5, "HealthCheckResponse", &json!({}), &mut bytes);
    put_trailers(5, "0", &mut bytes);
    peer.send_to_session(&bytes).unwrap();
    assert_eq!(peer.events, ["answer 0 HealthCheckResponse 2"]);
}

#[test]
fn idle_session_holds_no_buffers() {
    // With its socket state, engine slot and table entries a client takes less than 1 KiB.
    assert!(size_of::<Session>() <= 320, "{}", size_of::<Session>());
    let mut peer = ScriptedServer::after_setup();
    peer.take_requests();
    let session = &peer.session;
    assert_eq!(session.out.capacity() + session.partial_frame.capacity(), 0);
    assert_eq!(session.calls.capacity() + session.partial_push.capacity(), 0);
}

#[test]
fn corrupt_input_fails_the_session_without_panic() {
    let mut whole = response_frames(5, "HealthCheckResponse", &json!({"message": "m"}));
    put_message(3, "NotifySubscriberRequest", &json!({"requestId": "9"}), &mut whole);
    frame::put_settings(&[(setting::INITIAL_WINDOW_SIZE, u32::MAX)], &mut whole);
    frame::put_window_update(0, u32::MAX, &mut whole);
    let mut random = 0x2545_f491_4f6c_dd1du64;
    let mut rejected = 0;
    for _ in 0..3_000 {
        let mut bytes = whole.clone();
        for _ in 0..3 {
            random ^= random << 13;
            random ^= random >> 7;
            random ^= random << 17;
            let at = random as usize % bytes.len();
            bytes[at] = (random >> 32) as u8;
        }
        let mut peer = ScriptedServer::after_setup();
        assert!(peer.start_health_check_call(0));
        rejected += usize::from(peer.send_to_session(&bytes).is_err());
        assert!(peer.session.partial_frame.len() <= bytes.len());
    }
    assert!(rejected > 1_000, "{rejected}");
}
