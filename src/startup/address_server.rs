//! Fetches the member list from an address server: `ip:port` lines over HTTP, as in Nacos.

use crate::settings::{AddressServer, decode_member_list};
use nacre_transport::outbound::http::{self, RequestError};
use nacre_transport::outbound::{Endpoint, UrlError};
use std::path::Path;
use std::time::Duration;
use std::{fs, io, thread};

/// The timeout for connecting to the address server, and again for the request.
const TIMEOUT: Duration = Duration::from_secs(3);

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum response size; enough for a thousand members with metadata.
const RESPONSE_BYTES_MAX: u64 = 256 * 1024;

/// The file in the data directory that caches the last fetched member list, so that a node can
/// restart while the address server is down.
const CACHE_FILE: &str = "address-server.conf";

#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error(transparent)]
    Url(#[from] UrlError),
    #[error(transparent)]
    Request(RequestError),
    #[error("unexpected HTTP status {0}")]
    Status(u16),
    #[error("failed to read the member list: {0}")]
    Body(RequestError),
    #[error("{0}")]
    Encoding(String),
    #[error("the member list is empty")]
    Empty,
}

/// Fetches the member list, falling back to the cache. Also returns whether the cache was used.
///
/// # Errors
/// The error of the last attempt, if no list is cached.
pub fn fetch_members(server: &AddressServer, data: &Path) -> Result<(String, bool), FetchError> {
    let mut result = fetch(server);
    for _ in 1..server.tries {
        if result.is_ok() {
            break;
        }
        // Blocking is harmless, because no core has started yet.
        #[allow(clippy::disallowed_methods)]
        thread::sleep(RETRY_INTERVAL);
        result = fetch(server);
    }
    match result {
        Ok(list) => Ok((list, false)),
        Err(error) => {
            fs::read_to_string(data.join(CACHE_FILE)).map(|list| (list, true)).or(Err(error))
        }
    }
}

pub fn save_to_cache(list: &str, data: &Path) -> io::Result<()> {
    nacre_runtime::file::write_atomic(&data.join(CACHE_FILE), list.as_bytes())
}

fn fetch(server: &AddressServer) -> Result<String, FetchError> {
    let request =
        http::single_use_agent(None, TIMEOUT, TIMEOUT).get(Endpoint::parse(&server.url())?.url());
    let to_request_error = |error| RequestError::new(error, TIMEOUT, TIMEOUT);
    let response = request.header("accept", "text/plain").header("connection", "close").call();
    let response = response.map_err(to_request_error).map_err(FetchError::Request)?;
    if response.status() != 200 {
        return Err(FetchError::Status(response.status().as_u16()));
    }
    let body = http::read_body(response, RESPONSE_BYTES_MAX);
    let body = body.map_err(to_request_error).map_err(FetchError::Body)?;
    let list =
        decode_member_list(&body).map_err(|error| FetchError::Encoding(error.to_string()))?;
    if list.trim().is_empty() { Err(FetchError::Empty) } else { Ok(list) }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    fn serve_one_response(response: impl Into<String>) -> AddressServer {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (port, response) = (listener.local_addr().unwrap().port(), response.into());
        thread::spawn(move || {
            let (mut client, _) = listener.accept().unwrap();
            let lines = BufReader::new(&client).lines().map(Result::unwrap);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            drop(listener);
            assert_eq!(head[0], "GET /nacos/serverlist HTTP/1.1");
            // The client may close the connection before the end of an invalid response.
            let _ = client.write_all(response.as_bytes());
        });
        let (host, path) = ("127.0.0.1".to_owned(), "/nacos/serverlist".to_owned());
        AddressServer { host, port, path, tries: 1 }
    }

    const CHUNKED: &str =
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n9\r\n10.0.0.1\n\r\n";

    #[test]
    fn complete_member_list_is_accepted() {
        for response in [
            "HTTP/1.0 200 OK\r\n\r\n10.0.0.1\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n10.0.0.1\n",
            &format!("{CHUNKED}0\r\n\r\n"),
        ] {
            assert_eq!(fetch(&serve_one_response(response)).unwrap(), "10.0.0.1\n", "{response}");
        }
    }

    #[test]
    fn a_truncated_or_oversized_list_is_rejected() {
        for response in [
            "HTTP/1.1 200 OK\r\nContent-Length: 18\r\n\r\n10.0.0.1\n",
            CHUNKED,
            &format!("{CHUNKED}9"),
            &format!("{CHUNKED}9\r\n10.0"),
            &format!("HTTP/1.1 200 OK\r\n\r\n{}", "10.0.0.1\n".repeat(30_000)),
        ] {
            let result = fetch(&serve_one_response(response));
            assert!(matches!(result, Err(FetchError::Body(_))), "{response:.80}: {result:?}");
        }
    }

    #[test]
    fn error_status_and_empty_or_malformed_responses_are_rejected() {
        let error = |response| fetch(&serve_one_response(response)).unwrap_err();
        assert!(matches!(error("HTTP/1.1 404 Not Found\r\n\r\nno"), FetchError::Status(404)));
        assert!(matches!(error("HTTP/1.1 302 X\r\nLocation: /a\r\n\r\n"), FetchError::Status(302)));
        assert!(matches!(error("HTTP/1.0 200 OK\r\n\r\n"), FetchError::Empty));
        for response in ["SSH-2.0\r\n\r\n", "HTTP/1.1 200 OK\r\n", ""] {
            assert!(matches!(error(response), FetchError::Request(_)), "{response}");
        }
    }

    #[test]
    fn cached_member_list_is_used_when_address_server_is_down() {
        let data = std::env::temp_dir().join(format!("nacre-address-{}", std::process::id()));
        fs::create_dir_all(&data).unwrap();
        let server = serve_one_response("HTTP/1.1 200 OK\r\n\r\n10.0.0.1\n10.0.0.2\n");
        let (list, is_cached) = fetch_members(&server, &data).unwrap();
        assert_eq!((list.as_str(), is_cached), ("10.0.0.1\n10.0.0.2\n", false));
        assert!(fetch_members(&server, &data).is_err(), "nothing is cached yet");
        save_to_cache(&list, &data).unwrap();
        assert_eq!(fetch_members(&server, &data).unwrap(), (list, true));
        fs::remove_dir_all(&data).unwrap();
    }
}
