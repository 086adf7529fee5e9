//! Single HTTP/1.1 requests, for logins and health checks. Callers set the timeout.

use crate::limits::RESPONSE_BYTES_MAX;
use crate::report::{Limit, Report};
use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_TYPE, HOST, USER_AGENT};
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
use nacre_transport::outbound::{Endpoint, Trust, connect_tokio};
use std::io;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

pub const NAME: &str = "nacre-agent";

#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Protocol(#[from] hyper::Error),
    #[error(transparent)]
    Request(#[from] http::Error),
    #[error("the response exceeds {RESPONSE_BYTES_MAX} bytes")]
    TooLarge,
}

pub async fn connect(endpoint: &Endpoint) -> io::Result<TcpStream> {
    connect_tokio(&endpoint.host, endpoint.port.unwrap_or(80)).await
}

/// Sends a POST request if there is a form, otherwise a GET request.
pub async fn request(
    endpoint: &Endpoint,
    trust: Option<&Trust>,
    form: Option<String>,
    report: &Report,
) -> Result<(StatusCode, Vec<u8>), HttpError> {
    let mut request = Request::get(&endpoint.target)
        .header(HOST, endpoint.authority())
        .header(USER_AGENT, NAME)
        .header(CONNECTION, "close");
    if form.is_some() {
        request = request.method(Method::POST);
        request = request.header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    }
    let request = request.body(Full::from(form.unwrap_or_default()))?;
    let stream = connect(endpoint).await?;
    let result = match trust {
        Some(trust) => {
            let name = endpoint.host.clone().try_into().map_err(io::Error::other)?;
            let connector = TlsConnector::from(trust.config());
            exchange(connector.connect(name, stream).await?, request).await
        }
        None => exchange(stream, request).await,
    };
    if matches!(result, Err(HttpError::TooLarge)) {
        report.count_limit(Limit::ResponseBytes);
    }
    result
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Full<Bytes>>,
) -> Result<(StatusCode, Vec<u8>), HttpError> {
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let receive = async {
        let (mut response, mut body) = (sender.send_request(request).await?, Vec::new());
        while let Some(frame) = response.frame().await {
            body.extend_from_slice(&frame?.into_data().unwrap_or_default());
            if body.len() > RESPONSE_BYTES_MAX {
                return Err(HttpError::TooLarge);
            }
        }
        Ok((response.status(), body))
    };
    tokio::select! {
        result = receive => result,
        Err(error) = connection => Err(error.into()),
    }
}
