use super::*;
use nacre_runtime::executor;
use std::net::TcpListener;

fn secret(text: &str) -> Secret {
    Secret::read(text).expect("a secret")
}

/// Connects a node with one secret to a node with another one. Returns what the second one read.
#[allow(clippy::disallowed_methods)] // Joined here.
fn meet(mine: &str, yours: &str) -> io::Result<Vec<u8>> {
    let (mine, yours) = (secret(mine), secret(yours));
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("its address").to_string();
    let accepted = std::thread::spawn(move || {
        executor::run(async move {
            let (socket, _) = listener.accept()?;
            let stream = Stream::accept(socket, &yours).await?;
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
        let stream = Stream::connect(&address, &mine).await?;
        stream.write(&[7; 100_000]).await?;
        stream.read(&mut BytesMut::new()).await
    })
    .expect("an executor");
    let read = accepted.join().expect("no panic");
    assert_eq!(sent.is_ok(), read.is_ok(), "{sent:?}");
    read
}

#[test]
fn nodes_with_the_same_secret_talk() {
    assert_eq!(meet("sixteen letters!", "sixteen letters!\n").unwrap(), vec![7; 100_000]);
}

/// During rotation, old and new nodes can connect because each accepts both secrets.
#[test]
fn a_secret_can_be_changed_node_by_node() {
    let (old, both, new) =
        ("the old old secret", "the new new secret\nthe old old secret", "the new new secret");
    assert!(meet(both, both).is_ok());
    assert!(meet(new, both).is_ok());
    assert!(meet(old, "the old old secret\nthe new new secret").is_ok());
    assert!(meet(old, new).is_err());
}

#[test]
fn nodes_with_other_secrets_do_not() {
    let refused = meet("sixteen letters!", "seventeen letters").unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::InvalidData, "{refused}");
    assert!(Secret::read("short").unwrap_err().to_string().contains("at least 16"));
    assert!(Secret::read("\n\n").is_err());
}
