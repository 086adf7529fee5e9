use super::*;
use crate::outbound::{Socket, TrustRoots};
use crate::tls::{self, ClientAuth, Identity, ServerOptions};
use nacre_runtime::clock::wall_ms;
use nacre_runtime::executor::{Pollable, run, spawn};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;
use tokio_rustls::TlsAcceptor;

const OPTIONS: ClientOptions<'static> = ClientOptions {
    is_tls: false,
    authority: "peer",
    user_agent: "test",
    response_bytes_max: 1_000,
    concurrent_calls: 1_024,
};

fn socket_pair() -> [Socket<UnixStream>; 2] {
    <[UnixStream; 2]>::from(UnixStream::pair().unwrap()).map(|stream| {
        stream.set_nonblocking(true).unwrap();
        Socket::new(Pollable::new(stream).unwrap().into())
    })
}

async fn serve_echo(stream: impl AsyncRead + AsyncWrite + Unpin, streams_max: u32) {
    let mut builder = h2::server::Builder::new();
    builder.max_concurrent_streams(streams_max).data_frame_budget(1 << 20);
    let mut connection = builder.handshake::<_, Bytes>(stream).await.unwrap();
    while let Some(Ok((request, mut respond))) = connection.accept().await {
        let call = async move {
            let mut body = request.into_body();
            let mut response = respond.send_response(http::Response::new(()), false)?;
            while let Some(chunk) = body.data().await.transpose()? {
                body.flow_control().release_capacity(chunk.len())?;
                response.send_data(chunk, false)?;
            }
            let mut trailers = HeaderMap::new();
            trailers.insert("grpc-status", 0.into());
            response.send_trailers(trailers)
        };
        spawn(call).detach();
    }
}

#[test]
fn concurrent_calls_get_their_own_responses() {
    for streams_max in [2, 2_048] {
        let test = async {
            let [ours, theirs] = socket_pair();
            let _server = spawn(serve_echo(theirs, streams_max));
            let (client, connection) = Client::handshake(ours, OPTIONS).await.unwrap();
            let _connection = spawn(connection);
            // An oversized response fails only its own call. This first call also ensures that the
            // client has received the server's stream limit.
            let oversized = client.call("/s/m", &[0; 1_001]).unwrap().await;
            assert!(matches!(oversized, Err(CallError::TooLarge(_))), "{oversized:?}");
            let messages: Vec<_> = (0..1_024).map(|number| format!("{number:100}")).collect();
            let start = |message: &String| spawn(client.call("/s/m", message.as_bytes()).unwrap());
            let calls: Vec<_> = messages.iter().map(start).collect();
            for (call, message) in calls.into_iter().zip(messages) {
                assert_eq!(call.await.unwrap(), message);
            }
        };
        run(test).unwrap();
    }
}

#[test]
fn a_stream_yields_its_messages_and_then_ends() {
    let test = async {
        let [ours, theirs] = socket_pair();
        let _server = spawn(serve_echo(theirs, 2));
        let (client, connection) = Client::handshake(ours, OPTIONS).await.unwrap();
        let _connection = spawn(connection);
        let open = async |message| client.open("/s/m", message, None).unwrap().await.unwrap();
        let mut responses = open(&[7; 1_000][..]).await;
        assert_eq!(responses.next().await.unwrap().unwrap(), [7; 1_000][..]);
        assert_eq!((responses.next().await.unwrap(), client.received_bytes()), (None, 1_005));
        let oversized = open(&[7; 1_001][..]).await.next().await;
        assert!(matches!(oversized, Err(CallError::TooLarge(_))), "{oversized:?}");
    };
    run(test).unwrap();
}

#[test]
fn tls_verifies_the_host_and_negotiates_h2() {
    let [ca, server, _] =
        tls::generate(&["peer".into()], Duration::from_millis(wall_ms())).unwrap();
    let chain = tls::parse_certificates(server.certificate.as_bytes()).unwrap();
    let identity = Identity::from_files(chain, server.key.as_bytes(), "").unwrap();
    let server_options = ServerOptions {
        identity,
        client_auth: ClientAuth::Disabled,
        versions: "",
        ciphers: "",
        alpn: "h2",
    };
    let acceptor = TlsAcceptor::from(Arc::new(server_options.build().unwrap()));
    let trust = TrustRoots::from_file_content(ca.certificate.as_bytes()).unwrap();
    let connect = |host| {
        let [ours, theirs] = socket_pair();
        let accept = acceptor.accept(theirs);
        spawn(async { accept.await.map(|stream| spawn(serve_echo(stream, 1)).detach()) }).detach();
        trust.connect_h2(host, ours)
    };
    let test = async {
        let stream = connect("peer").await.unwrap();
        assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
        let options = ClientOptions { is_tls: true, ..OPTIONS };
        assert_eq!(call_once(stream, options, "/s/m", b"hello").await.unwrap(), "hello");
        let error = connect("other").await.err().unwrap().to_string();
        assert!(error.contains("invalid peer certificate"), "{error}");
    };
    run(test).unwrap();
}
