//! HTTP/2 on a core link: one request per message, and one request at a time.

use super::LinkError;
use crate::cluster::limits::{
    LINK_IDLE_TIMEOUT, LINK_RESPONSE_TIMEOUT, LINK_WINDOW_BYTES, MESSAGE_BYTES_MAX,
};
use bytes::Bytes;
use futures_lite::future;
use h2::RecvStream;
use http::{Method, Request, Response, StatusCode, Uri};
use nacre_runtime::executor::with_timeout;
use tokio::io::{AsyncRead, AsyncWrite};

const URI: &str = "https://nacre/distro";
const PATH: &str = "/distro";

/// Maximum size of a header list. Requests and responses have only pseudo-headers.
const HEADER_BYTES_MAX: u32 = 4_096;

/// Sends messages until `next`, which is given the previous response, returns `None`.
pub async fn send_all_messages(
    io: impl AsyncRead + AsyncWrite + Unpin,
    mut next: impl AsyncFnMut(Option<Bytes>) -> Option<Bytes>,
) -> Result<(), LinkError> {
    let mut builder = h2::client::Builder::new();
    builder.enable_push(false).max_header_list_size(HEADER_BYTES_MAX);
    let (mut client, connection) = builder.handshake::<_, Bytes>(io).await?;
    let sending = async {
        let (uri, mut response) = (Uri::from_static(URI), None);
        while let Some(message) = next(response.take()).await {
            let mut request = Request::new(());
            (*request.method_mut(), *request.uri_mut()) = (Method::POST, uri.clone());
            let call = async {
                future::poll_fn(|cx| client.poll_ready(cx)).await?;
                let (response, mut body) = client.send_request(request, false)?;
                // `h2` buffers the message, and sends it as the peer's flow-control window allows.
                body.send_data(message, true)?;
                let response = response.await?;
                if response.status() != StatusCode::OK {
                    return Err(LinkError::Protocol("expected status 200"));
                }
                read_body(response.into_body()).await
            };
            response =
                Some(with_timeout(LINK_RESPONSE_TIMEOUT, call).await.ok_or(LinkError::Timeout)??);
        }
        Ok(())
    };
    let driving = async {
        connection.await?;
        Err(LinkError::Disconnected)
    };
    future::or(sending, driving).await
}

/// Passes each message to `apply` and sends its result, until the link fails or it gives `None`.
pub async fn receive_all_messages(
    io: impl AsyncRead + AsyncWrite + Unpin,
    mut apply: impl AsyncFnMut(Bytes) -> Option<Bytes>,
) -> Result<(), LinkError> {
    let handshake = h2::server::Builder::new()
        .initial_window_size(LINK_WINDOW_BYTES)
        .initial_connection_window_size(LINK_WINDOW_BYTES)
        .max_concurrent_streams(1)
        .max_header_list_size(HEADER_BYTES_MAX)
        .handshake::<_, Bytes>(io);
    let mut connection =
        with_timeout(LINK_IDLE_TIMEOUT, handshake).await.ok_or(LinkError::Timeout)??;
    loop {
        let accepted =
            with_timeout(LINK_IDLE_TIMEOUT, connection.accept()).await.ok_or(LinkError::Timeout)?;
        let (request, mut respond) = accepted.ok_or(LinkError::Disconnected)??;
        if request.method() != Method::POST || request.uri().path() != PATH {
            return Err(LinkError::Protocol("expected POST /distro"));
        }
        let handling = async {
            let response = apply(read_body(request.into_body()).await?).await;
            let response = response.ok_or(LinkError::NotAdmitted)?;
            Ok(respond.send_response(Response::new(()), false)?.send_data(response, true)?)
        };
        let driving = async {
            future::poll_fn(|cx| connection.poll_closed(cx)).await?;
            Err(LinkError::Disconnected)
        };
        future::or(handling, driving).await?;
    }
}

async fn read_body(mut body: RecvStream) -> Result<Bytes, LinkError> {
    let mut bytes = Vec::new();
    while let Some(chunk) =
        with_timeout(LINK_IDLE_TIMEOUT, body.data()).await.ok_or(LinkError::Timeout)?
    {
        let chunk = chunk?;
        if bytes.len() + chunk.len() > MESSAGE_BYTES_MAX {
            return Err(LinkError::Protocol("the message exceeds the size limit"));
        }
        body.flow_control().release_capacity(chunk.len())?;
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Secret;
    use crate::cluster::stream::PeerStream;
    use bytes::BytesMut;
    use nacre_runtime::executor::{self, Pollable};
    use std::net::TcpListener;

    /// Sends messages of these sizes over TLS. Returns the acked sizes and the receiver's error.
    fn transfer_messages(sizes: &[usize]) -> (Vec<usize>, LinkError) {
        let secret = Secret::parse("a secret of sufficient length").unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let io = |stream: PeerStream| stream.detach(BytesMut::new()).unwrap().attach().unwrap();
        let (mut sizes, mut acknowledged) = (sizes.iter(), Vec::new());
        let sending = async {
            let next = async |response: Option<Bytes>| {
                let size = |text: Bytes| str::from_utf8(&text).unwrap().parse::<usize>().unwrap();
                acknowledged.extend(response.map(size));
                sizes.next().map(|size| vec![7; *size].into())
            };
            send_all_messages(io(PeerStream::connect(&address, &secret).await.unwrap()), next).await
        };
        let receiving = async {
            let listener = Pollable::new(listener).unwrap();
            listener.readable().await.unwrap();
            let stream = PeerStream::accept(listener.get_ref().accept().unwrap().0, &secret).await;
            let apply = async |message: Bytes| Some(message.len().to_string().into());
            receive_all_messages(io(stream.unwrap()), apply).await
        };
        let (_, received) = executor::run(future::zip(sending, receiving)).unwrap();
        (acknowledged, received.unwrap_err())
    }

    #[test]
    fn messages_may_exceed_the_window_but_not_the_size_limit() {
        let large = 3 * LINK_WINDOW_BYTES as usize;
        let (acknowledged, error) = transfer_messages(&[1, large, 4, MESSAGE_BYTES_MAX + 1, 5]);
        assert_eq!(acknowledged, [1, large, 4]);
        assert!(error.to_string().contains("size limit"), "{error}");
    }
}
