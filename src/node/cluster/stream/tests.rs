use super::*;
use nacre_runtime::executor;
use std::net::TcpListener;

fn secret(text: &str) -> Secret {
    Secret::parse(text).expect("a secret")
}

/// Connects a client to a server with the given secrets. Returns the bytes that the server read.
#[allow(clippy::disallowed_methods)] // The thread is joined below.
fn send_on_tls(client_secret: &str, server_secret: &str) -> io::Result<Vec<u8>> {
    let (client_secret, server_secret) = (secret(client_secret), secret(server_secret));
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("its address").to_string();
    let accepted = std::thread::spawn(move || {
        executor::run(async move {
            let (socket, _) = listener.accept()?;
            let stream = PeerStream::accept(socket, &server_secret).await?;
            let mut bytes = BytesMut::new();
            while bytes.len() < 100_000 {
                stream.read(&mut bytes).await?;
            }
            stream.write(b"thanks").await?;
            Ok(bytes.to_vec())
        })
        .expect("an executor")
    });
    let sent: io::Result<()> = executor::run(async move {
        let stream = PeerStream::connect(&address, &client_secret).await?;
        stream.write(&[7; 100_000]).await?;
        stream.read(&mut BytesMut::new()).await
    })
    .expect("an executor");
    let read = accepted.join().expect("no panic");
    assert_eq!(sent.is_ok(), read.is_ok(), "{sent:?}");
    read
}

#[test]
fn nodes_with_the_same_secret_connect() {
    assert_eq!(send_on_tls("sixteen letters!", "sixteen letters!\n").unwrap(), vec![7; 100_000]);
}

#[test]
fn secret_can_be_rotated_one_node_at_a_time() {
    let (old, both, new) =
        ("the old old secret", "the new new secret\nthe old old secret", "the new new secret");
    assert!(send_on_tls(both, both).is_ok());
    assert!(send_on_tls(new, both).is_ok());
    assert!(send_on_tls(old, "the old old secret\nthe new new secret").is_ok());
    assert!(send_on_tls(old, new).is_err());
}

#[test]
fn different_or_short_secrets_are_rejected() {
    let error = send_on_tls("sixteen letters!", "seventeen letters").unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidData, "{error}");
    assert!(Secret::parse("short").unwrap_err().to_string().contains("at least 16"));
    assert!(Secret::parse("\n\n").is_err());
}
