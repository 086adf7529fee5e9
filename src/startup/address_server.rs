//! The list of members from an address server, as Nacos reads it: `ip:port` lines over HTTP.

use crate::settings::text;
use crate::settings::{AddressServer, resolve};
use nacre_runtime::executor::with_socket_deadline;
use std::fs;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::thread;
use std::time::Duration;

/// Time limit for connecting, and for the whole exchange after that.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// Between two tries.
const AGAIN: Duration = Duration::from_secs(1);

/// Limit for an answer with its head: a thousand members with metadata.
const ANSWER_BYTES_MAX: u64 = 256 * 1024;

/// The list of the last start that got one, in the data directory. A node must start again while
/// the address server is away.
const KEPT: &str = "address-server.conf";

/// The list, and whether it is that of an earlier start, since the server did not answer.
///
/// # Errors
/// There is neither; the reason of the last try.
pub fn members(server: &AddressServer, data: &Path) -> Result<(String, bool), String> {
    let mut last = String::new();
    for number in 0..server.tries.max(1) {
        if number > 0 {
            // Runs before the first core.
            #[allow(clippy::disallowed_methods)]
            thread::sleep(AGAIN);
        }
        match ask(server) {
            Ok(list) if !list.trim().is_empty() => return Ok((list, false)),
            Ok(_) => last = "the member list is empty".to_owned(),
            Err(why) => last = why,
        }
    }
    match fs::read_to_string(data.join(KEPT)) {
        Ok(list) => Ok((list, true)),
        Err(_) => Err(last),
    }
}

/// Keeps a list for later starts.
///
/// # Errors
/// It cannot be written.
pub fn keep(list: &str, data: &Path) -> io::Result<()> {
    let part = data.join(format!("{KEPT}.part"));
    fs::write(&part, list)?;
    fs::rename(part, data.join(KEPT))
}

fn ask(server: &AddressServer) -> Result<String, String> {
    let mut last = format!("{} does not resolve to an address", server.host);
    for ip in resolve(&server.host) {
        match get(SocketAddr::new(ip, server.port), server) {
            Ok(answer) => return body(&answer),
            Err(error) => last = error.to_string(),
        }
    }
    Err(last)
}

/// HTTP/1.0, so that the body ends with the connection.
fn get(address: SocketAddr, server: &AddressServer) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect_timeout(&address, ANSWER_WITHIN)?;
    let AddressServer { host, port, path, .. } = server;
    let request =
        format!("GET {path} HTTP/1.0\r\nHost: {host}:{port}\r\nAccept: text/plain\r\n\r\n");
    let mut answer = Vec::new();
    with_socket_deadline(stream.try_clone()?.into(), ANSWER_WITHIN, || {
        stream.write_all(request.as_bytes())?;
        stream.take(ANSWER_BYTES_MAX + 1).read_to_end(&mut answer)
    })?;
    if answer.len() as u64 > ANSWER_BYTES_MAX {
        return Err(io::Error::other(format!("the response exceeds {ANSWER_BYTES_MAX} bytes")));
    }
    Ok(answer)
}

fn body(answer: &[u8]) -> Result<String, String> {
    let end = answer.windows(4).position(|part| part == b"\r\n\r\n");
    let Some(end) = end.filter(|_| answer.starts_with(b"HTTP/1.")) else {
        return Err("invalid HTTP response".to_owned());
    };
    let head = String::from_utf8_lossy(&answer[..end]);
    let status = head.split_ascii_whitespace().nth(1).unwrap_or_default();
    if status != "200" {
        return Err(format!("unexpected HTTP status {status}"));
    }
    text::decode(&answer[end + 4..]).map(|read| read.text).map_err(|why| why.to_string())
}

#[cfg(test)]
// A test may start a thread.
#[allow(clippy::disallowed_methods)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn what_an_answer_says() {
        for (answer, wanted) in [
            ("HTTP/1.1 200 OK\r\nA: b\r\n\r\n10.0.0.1:8848\n", Ok("10.0.0.1:8848\n")),
            ("HTTP/1.0 200\r\n\r\n", Ok("")),
            ("HTTP/1.1 404 Not Found\r\n\r\nno", Err("404")),
            ("SSH-2.0\r\n\r\n", Err("HTTP")),
            ("HTTP/1.1 200 OK\r\n", Err("HTTP")),
            ("", Err("HTTP")),
        ] {
            match (body(answer.as_bytes()), wanted) {
                (Ok(list), Ok(wanted)) => assert_eq!(list, wanted),
                (Err(why), Err(part)) => assert!(why.contains(part), "{why}"),
                other => panic!("{answer:?}: {other:?}"),
            }
        }
    }

    /// Answers once, like an address server, and then is gone.
    #[test]
    fn a_node_starts_again_without_its_address_server() {
        let data = std::env::temp_dir().join(format!("nacre-address-{}", std::process::id()));
        fs::create_dir_all(&data).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let host = "127.0.0.1".to_owned();
        let server = AddressServer { host, port, path: "/nacos/serverlist".to_owned(), tries: 1 };
        let once = thread::spawn(move || {
            let (mut client, _) = listener.accept().unwrap();
            let mut request = [0; 1024];
            let read = client.read(&mut request).unwrap();
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n10.0.0.1\n10.0.0.2\n").unwrap();
            String::from_utf8_lossy(&request[..read]).into_owned()
        });
        let (list, is_old) = members(&server, &data).unwrap();
        assert_eq!((list.as_str(), is_old), ("10.0.0.1\n10.0.0.2\n", false));
        let request = once.join().unwrap();
        assert!(request.starts_with("GET /nacos/serverlist HTTP/1.0\r\n"), "{request}");
        assert!(members(&server, &data).is_err(), "nothing is kept yet");
        keep(&list, &data).unwrap();
        assert_eq!(members(&server, &data), Ok((list, true)));
        fs::remove_dir_all(&data).unwrap();
    }
}
