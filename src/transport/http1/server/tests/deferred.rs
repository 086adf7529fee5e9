use super::*;

const LAST_REQUEST: &str = "GET /last HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";

/// Echoes the body in a deferred response, which the bodies `never` and `stop` delay.
pub(super) async fn echo_with_deferred_reply(info: ConnectionInfo, request: Request) -> Reply {
    let body = crate::http1::body::read(request.into_body(), 10).await.unwrap().to_vec();
    info.deadline.extend_to(100);
    reply::deferred_reply(async move {
        match &body[..] {
            b"never" => future::pending().await,
            b"stop" => {
                while !IS_STOPPING.get() {
                    executor::sleep(Duration::from_millis(1)).await;
                }
            }
            _ => executor::yield_now().await,
        }
        reply::text(StatusCode::OK, body)
    })
}

fn post_request(headers: &str, body: &str) -> String {
    let length = body.len();
    format!("POST /poll HTTP/1.1\r\nHost: x\r\n{headers}Content-Length: {length}\r\n\r\n{body}")
}

fn response_bodies(text: &str) -> Vec<&str> {
    let responses = text.split("HTTP/1.").skip(1);
    responses.map(|response| response.split_once("\r\n\r\n").unwrap().1).collect()
}

#[test]
fn pipelined_requests_keep_their_order() {
    let server = TestServer::start();
    // More output than the socket buffers hold, and more input than one read returns.
    let large = "GET /large HTTP/1.1\r\nHost: x\r\n\r\n";
    let padding = format!("Padding: {}\r\n", "p".repeat(500));
    let pairs =
        (0..40).map(|number| large.to_owned() + &post_request(&padding, &number.to_string()));
    let text = send_raw(&server, &(pairs.collect::<String>() + LAST_REQUEST));
    let bodies = response_bodies(&text);
    assert_eq!((bodies.len(), server.counters().requests), (81, 81));
    for (number, pair) in bodies.as_chunks::<2>().0.iter().enumerate() {
        assert_eq!((pair[0].len(), pair[1]), (300_000, &*number.to_string()));
    }
    server.stop();
}

#[test]
fn deferred_response_honors_keep_alive_and_close() {
    let server = TestServer::start();
    let chunked =
        "POST /poll HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n";
    for (first, expected) in [
        (post_request("Connection: Keep-Alive\r\n", "a"), &["a", "/last"][..]),
        (post_request("Expect: 100-continue\r\n", "a"), &["", "a", "/last"]),
        (chunked.to_owned(), &["a", "/last"]),
        (post_request("Connection: close\r\n", "a"), &["a"]),
        (post_request("Connection: te, close\r\n", "a"), &["a"]),
        (post_request("", "a").replace("HTTP/1.1", "HTTP/1.0"), &["a"]),
    ] {
        assert_eq!(
            response_bodies(&send_raw(&server, &format!("{first}{LAST_REQUEST}"))),
            expected,
            "{first}"
        );
    }
    assert_eq!(server.counters().protocol_errors, 0);
    server.stop();
}

#[test]
fn deferred_response_is_dropped_on_disconnect_or_deadline() {
    let server = TestServer::start();
    let [leaving, mut staying] = [(); 2].map(|()| server.connect());
    for mut peer in [&leaving, &staying] {
        peer.write_all(post_request("", "never").as_bytes()).unwrap();
    }
    server.wait_for_counters(|report| report.requests == 2);
    drop(leaving);
    server.wait_for_counters(|report| report.open == 1);
    server.advance_seconds(101);
    assert_eq!(staying.read(&mut [0]).unwrap(), 0);
    server.stop();
}

#[test]
fn stopping_server_sends_the_response_and_closes() {
    let server = TestServer::start();
    let mut peer = server.connect();
    peer.write_all(post_request("", "stop").as_bytes()).unwrap();
    server.wait_for_counters(|report| report.requests == 1);
    server.stop();
    let text = read_to_end(&mut peer);
    assert!(text.contains("connection: close") && text.ends_with("stop"), "{text}");
}
