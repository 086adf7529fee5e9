//! Interoperability tests with the `h2` crate as the client.

use bytes::Bytes;
use h2::client;
use http::{HeaderName, HeaderValue, Request};
use nacre_testkit::random::Random;
use nacre_transport::grpc::{CallKind, Codec, Connection, Message};
use nacre_transport::http2::hpack::{HeaderBlock, encode};
use nacre_transport::http2::{self, Event};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

use super::support::{RecordingService, grpc_message, test_limits};

type HeaderFields = Vec<(String, String)>;

/// Random fields: some repeat and are indexed, some are new, some are long.
fn random_fields(random: &mut Random) -> HeaderFields {
    (0..random.index(12))
        .map(|_| {
            let name = format!("x-{}", random.index(6));
            let length = match random.index(10) {
                0 => 0,
                1 => 300,
                _ => 1 + random.index(20),
            };
            let value: String = match random.index(3) {
                0 => format!("steady-{}", random.index(4)),
                _ => (0..length).map(|_| char::from(b'!' + random.index(94) as u8)).collect(),
            };
            (name, value)
        })
        .collect()
}

/// Responds to each request with the next headers of `responses`. Returns the request headers.
async fn serve_headers(mut io: DuplexStream, responses: Vec<HeaderFields>) -> Vec<HeaderFields> {
    let mut core = http2::Core::new(http2::Limits::default(), &[], &[]);
    let mut connection = http2::Connection::<()>::new(0);
    let (mut out, mut buffer, mut seen) = (Vec::new(), vec![0; 1_000], Vec::new());
    connection.send_preface(&core, &mut out);
    loop {
        io.write_all(&out).await.unwrap();
        out.clear();
        let bytes = match io.read(&mut buffer).await {
            Ok(0) | Err(_) => break,
            Ok(bytes) => bytes,
        };
        let mut rest = &buffer[..bytes];
        while let Some(event) = connection.next_event(&mut rest, &mut core, &mut out).unwrap() {
            let Event::Head { stream, .. } = event else { continue };
            let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
            let fields =
                core.head.fields(&core.atoms).map(|(name, value)| (text(name), text(value)));
            let mut block = Vec::new();
            encode::write_status(&mut block, "200");
            for (name, value) in &responses[seen.len()] {
                encode::write_literal(&mut block, name.as_bytes(), value.as_bytes());
            }
            seen.push(fields.collect());
            connection.send_headers_only(stream, HeaderBlock::Plain(&block), &mut core, &mut out);
        }
    }
    connection.release(&mut core).for_each(drop);
    core.atoms.free_unreferenced();
    assert_eq!(core.atoms.len(), 0);
    seen
}

fn block_on(test: impl Future<Output = ()>) {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(test);
}

#[test]
fn headers_interoperate_with_h2_in_both_directions() {
    for seed in 0..20 {
        block_on(async move {
            let mut random = Random::new(seed);
            let sent: Vec<HeaderFields> = (0..100).map(|_| random_fields(&mut random)).collect();
            let responses: Vec<HeaderFields> =
                (0..100).map(|_| random_fields(&mut random)).collect();
            let (near, far) = tokio::io::duplex(4_096);
            let server = serve_headers(far, responses.clone());
            let client = async {
                let (mut send, connection) = client::handshake(near).await.unwrap();
                let calls = async move {
                    for (fields, expected) in sent.iter().zip(&responses) {
                        let mut request = Request::get("http://localhost/path");
                        for (name, value) in fields {
                            request = request.header(name, value);
                        }
                        send = send.ready().await.unwrap();
                        let (response, _) =
                            send.send_request(request.body(()).unwrap(), true).unwrap();
                        let response = response.await.unwrap();
                        for (name, value) in expected {
                            let name = HeaderName::try_from(name).unwrap();
                            let value = HeaderValue::try_from(value).unwrap();
                            assert!(
                                response.headers().get_all(&name).iter().any(|v| *v == value),
                                "seed {seed}"
                            );
                        }
                        assert_eq!(response.headers().len(), expected.len(), "seed {seed}");
                    }
                    sent
                };
                let connection = async { drop(connection.await) };
                let (sent, ()) = tokio::join!(calls, connection);
                sent
            };
            let (seen, sent) = tokio::join!(server, client);
            let sorted = |mut fields: HeaderFields| {
                // A header map keeps only the order of values of the same name.
                fields.sort_by(|one, other| one.0.cmp(&other.0));
                fields
            };
            for (seen, sent) in seen.into_iter().zip(sent) {
                assert_eq!(sorted(seen), sorted(sent), "seed {seed}");
            }
        });
    }
}

async fn serve_echo(mut io: DuplexStream) {
    let mut codec = Codec::new(test_limits());
    let mut connection = Connection::new(0);
    let (mut out, mut buffer, mut service) =
        (Vec::new(), vec![0; 16_384], RecordingService::default());
    connection.send_preface(&mut codec, &mut out);
    loop {
        io.write_all(&out).await.unwrap();
        out.clear();
        let bytes = match io.read(&mut buffer).await {
            Ok(0) | Err(_) => break,
            Ok(bytes) => bytes,
        };
        let input = &buffer[..bytes];
        connection.receive(input, 0, &mut codec, &mut out, &mut service).unwrap();
        for (stream, method, message) in service.messages.drain(..) {
            let shared = Bytes::from(message);
            let message = Message { shared: Some(&shared), ..Message::default() };
            match method.kind {
                CallKind::Unary => connection.reply(stream, message, &mut codec, &mut out),
                CallKind::Bidi => connection.push(stream, message, &mut codec, &mut out),
            };
        }
        while connection.pending_bytes() > 0 {
            io.write_all(&out).await.unwrap();
            out.clear();
            connection.set_backlog(0, &mut codec, &mut out);
            if out.is_empty() {
                break; // The remaining output waits for flow-control credit.
            }
        }
    }
    assert_eq!(connection.pending_bytes(), 0);
    connection.release(&mut codec);
}

async fn assert_echo_call(mut send: client::SendRequest<Bytes>, seed: u64) {
    let mut random = Random::new(seed);
    let body: Vec<u8> = (0..random.index(200_000)).map(|_| random.next_u64() as u8).collect();
    let request = Request::post("http://localhost/unary")
        .header("content-type", "application/grpc")
        .header("te", "trailers");
    send = send.ready().await.unwrap();
    let (response, mut stream) = send.send_request(request.body(()).unwrap(), false).unwrap();
    let mut rest = Bytes::from(grpc_message(&body));
    while !rest.is_empty() {
        stream.reserve_capacity(rest.len().min(1 + random.index(30_000)));
        let capacity =
            std::future::poll_fn(|task| stream.poll_capacity(task)).await.unwrap().unwrap();
        stream.send_data(rest.split_to(capacity.min(rest.len())), false).unwrap();
    }
    stream.send_data(Bytes::new(), true).unwrap();
    let mut response = response.await.unwrap().into_body();
    let mut received = Vec::new();
    while let Some(chunk) = response.data().await {
        let chunk = chunk.unwrap();
        received.extend_from_slice(&chunk);
        response.flow_control().release_capacity(chunk.len()).unwrap();
    }
    assert!(received == grpc_message(&body), "seed {seed}");
    let trailers = response.trailers().await.unwrap().unwrap();
    assert_eq!(trailers["grpc-status"], "0");
}

#[test]
fn grpc_messages_arrive_intact_with_any_window_and_chunk_size() {
    for seed in 0..6u64 {
        block_on(async move {
            let (near, far) = tokio::io::duplex(10_000);
            let client = async move {
                let mut builder = client::Builder::new();
                builder.initial_window_size(1_000 << seed);
                if seed % 2 == 1 {
                    builder.header_table_size(0);
                }
                let (send, connection) = builder.handshake::<_, Bytes>(near).await.unwrap();
                let calls = async move {
                    let calls =
                        (0..10).map(|call| assert_echo_call(send.clone(), seed * 100 + call));
                    let mut set = tokio::task::JoinSet::new();
                    for call in calls {
                        set.spawn(call);
                    }
                    while let Some(call) = set.join_next().await {
                        call.unwrap();
                    }
                };
                let ((), ()) = tokio::join!(calls, async { drop(connection.await) });
            };
            let ((), ()) = tokio::join!(serve_echo(far), client);
        });
    }
}
