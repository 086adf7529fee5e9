use super::*;
use crate::http2::hpack::encode::literal;

const MANNER: fn() -> CallOptions = || CallOptions {
    scheme: "http",
    authority: "peer".into(),
    agent: "test",
    answer_bytes_max: 1_000,
};

fn frame(kind: Kind, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&frame::head(payload.len(), kind, flags, stream)[..], payload].concat()
}

/// A whole answer with this message and status.
fn answer(stream: u32, message: &[u8], status: &str) -> Vec<u8> {
    let block = |fields: &[(&str, &str)]| {
        let mut block = Vec::new();
        fields.iter().for_each(|(name, value)| {
            literal(&mut block, name.as_bytes(), value.as_bytes());
        });
        block
    };
    let head = block(&[(":status", "200"), ("content-type", "application/grpc")]);
    let trailers = block(&[("grpc-status", status), ("grpc-message", "why")]);
    let body = [&Prefix::write(message.len())[..], message].concat();
    [
        frame(Kind::Headers, frame::END_HEADERS, stream, &head),
        frame(Kind::Data, 0, stream, &body),
        frame(Kind::Headers, frame::END_HEADERS | frame::END_STREAM, stream, &trailers),
    ]
    .concat()
}

/// Bytes of DATA in these frames, by stream, and whether the stream ends.
fn sent(mut out: &[u8]) -> Vec<(u32, usize, bool)> {
    let mut found = Vec::new();
    out = out.strip_prefix(PREFACE).unwrap_or(out);
    while let Some(head) = Frame::parse(out) {
        if head.kind == Kind::Data {
            found.push((head.stream, head.bytes, head.has(frame::END_STREAM)));
        }
        out = &out[HEAD_BYTES + head.bytes..];
    }
    found
}

#[test]
fn answers_find_their_calls_in_any_order() {
    let mut out = Vec::new();
    let mut client = Client::new(MANNER(), &mut out);
    let calls = [(); 3].map(|()| client.call("/s/m", b"ask", &mut out));
    assert_eq!(sent(&out), calls.map(|stream| (stream, 8, true)));
    let bytes =
        [answer(calls[2], b"c", "0"), answer(calls[0], b"a", "0"), answer(calls[1], b"", "7")];
    let mut done = Vec::new();
    for byte in bytes.concat() {
        client.receive(&[byte], &mut out, &mut done).unwrap();
    }
    let found: Vec<_> =
        done.iter().map(|(stream, answer)| (*stream, answer.message(), answer.status)).collect();
    assert_eq!(
        found,
        [
            (calls[2], Some(&b"c"[..]), Some(0)),
            (calls[0], Some(&b"a"[..]), Some(0)),
            (calls[1], None, Some(7)),
        ]
    );
    assert_eq!(done[2].1.text, b"why");
}

#[test]
fn requests_wait_for_the_credit_of_connection_and_stream() {
    let mut out = Vec::new();
    let mut client = Client::new(MANNER(), &mut out);
    // Each stream may send ten bytes.
    let settings = frame(Kind::Settings, 0, 0, &[0, 4, 0, 0, 0, 10]);
    client.receive(&settings, &mut out, &mut Vec::new()).unwrap();
    out.clear();
    let stream = client.call("/s/m", &[7; 20], &mut out);
    assert_eq!(sent(&out), [(stream, 10, false)]);
    out.clear();
    let credit = frame(Kind::WindowUpdate, 0, stream, &[0, 0, 0, 100]);
    client.receive(&credit, &mut out, &mut Vec::new()).unwrap();
    assert_eq!(sent(&out), [(stream, 15, true)]);

    let mut out = Vec::new();
    let mut client = Client::new(MANNER(), &mut out);
    let long = vec![7; 40_000];
    let streams = [(); 2].map(|()| client.call("/s/m", &long, &mut out));
    let bytes: usize = sent(&out).iter().map(|(_, bytes, _)| bytes).sum();
    assert_eq!(bytes, WINDOW_BYTES as usize);
    out.clear();
    let credit = frame(Kind::WindowUpdate, 0, 0, &[0, 1, 0, 0]);
    client.receive(&credit, &mut out, &mut Vec::new()).unwrap();
    assert_eq!(sent(&out).last().map(|last| (last.0, last.2)), Some((streams[1], true)));
}

#[test]
fn a_peer_may_limit_calls_refuse_them_and_leave() {
    let mut out = Vec::new();
    let mut client = Client::new(MANNER(), &mut out);
    let settings = frame(Kind::Settings, 0, 0, &[0, 3, 0, 0, 0, 2]);
    client.receive(&settings, &mut out, &mut Vec::new()).unwrap();
    let first = client.call("/s/m", b"", &mut out);
    assert!(client.has_room());
    let second = client.call("/s/m", b"", &mut out);
    assert!(!client.has_room());
    let go_away = frame(Kind::GoAway, 0, 0, &[0, 0, 0, 1, 0, 0, 0, 0]);
    let mut done = Vec::new();
    client.receive(&go_away, &mut out, &mut done).unwrap();
    assert_eq!(done, [(second, Answer::default())]);
    assert!(client.is_over() && !client.has_room());
    done.clear();
    client.receive(&answer(first, b"a", "0"), &mut out, &mut done).unwrap();
    assert_eq!(done[0].1.message(), Some(&b"a"[..]));
}

#[test]
fn a_long_answer_ends_its_own_call_only() {
    let mut out = Vec::new();
    let mut client = Client::new(MANNER(), &mut out);
    let calls = [(); 2].map(|()| client.call("/s/m", b"", &mut out));
    let mut done = Vec::new();
    client.receive(&answer(calls[0], &[0; 1_001], "0"), &mut out, &mut done).unwrap();
    client.receive(&answer(calls[1], b"a", "0"), &mut out, &mut done).unwrap();
    assert_eq!(done[0], (calls[0], Answer { body: done[0].1.body.clone(), ..Answer::default() }));
    assert_eq!(done[1].1.message(), Some(&b"a"[..]));
}

#[test]
fn what_is_cancelled_is_forgotten() {
    let mut out = Vec::new();
    let mut client = Client::new(MANNER(), &mut out);
    let stream = client.call("/s/m", b"", &mut out);
    out.clear();
    client.cancel(stream, &mut out);
    assert_eq!(out, frame(Kind::RstStream, 0, stream, &[0, 0, 0, 8]));
    let mut done = Vec::new();
    client.receive(&answer(stream, b"a", "0"), &mut out, &mut done).unwrap();
    assert_eq!(done, []);
}
