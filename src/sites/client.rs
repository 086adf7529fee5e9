//! The connection to one server of another site.

use crate::error::MirrorError;
use crate::limits::{CONNECT_TIMEOUT, RESPONSE_BYTES_MAX, SILENCE_TIMEOUT};
use futures_lite::future;
use http::HeaderValue;
use nacre_proto::standard::Message;
use nacre_runtime::executor::{
    self, FALLBACK_DELAY, connect_any, resolve, run_blocking, sleep, with_timeout,
};
use nacre_runtime::panic::isolate_future;
use nacre_shards::config::sharing::sites::Site;
use nacre_transport::outbound::grpc::{
    CallError, Client, ClientOptions, ConnectionDriver, Responses,
};
use nacre_transport::outbound::{Endpoint, Socket, TrustRoots, authority};
use std::any::Any;
use std::io::ErrorKind;
use std::pin::pin;
use std::rc::Rc;

const DEFAULT_PORT: u16 = 8848;
const GRPC_PORT_OFFSET: u16 = 1_000;

fn unavailable(text: impl Into<String>) -> MirrorError {
    MirrorError::Unavailable(text.into())
}

/// The gRPC address of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    host: String,
    grpc_port: u16,
    is_tls: bool,
}

impl Server {
    /// Parses a URL, or a host with an optional HTTP port, for which TLS is used. The error does
    /// not repeat the text, which may contain a password.
    pub fn parse(text: &str) -> Result<Self, String> {
        let url = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
        let endpoint = Endpoint::parse(&url).map_err(|error| error.to_string())?;
        let name = endpoint.authority();

        let is_tls = endpoint.scheme == "https";
        if endpoint.has_credentials {
            return Err(format!("{name}: the URL must not contain credentials"));
        }
        if !(is_tls || endpoint.is_http() && endpoint.is_loopback()) {
            return Err(format!("{name}: expected https; http is accepted only for loopback"));
        }

        let grpc_port = endpoint.port.unwrap_or(DEFAULT_PORT).checked_add(GRPC_PORT_OFFSET);
        let grpc_port =
            grpc_port.ok_or(format!("{name}: expected the HTTP port, at most 64535"))?;
        Ok(Self { host: endpoint.host, grpc_port, is_tls })
    }

    /// The host and the gRPC port.
    pub fn authority(&self) -> String {
        authority(&self.host, Some(self.grpc_port))
    }

    /// Connects, and runs `work` while the connection lasts. A panic fails only this call.
    pub async fn with_connection<T>(
        &self,
        site: &Site,
        work: impl AsyncFnOnce(&Connection) -> Result<T, MirrorError>,
    ) -> Result<T, MirrorError> {
        let run = async {
            let invalid = |_| MirrorError::Denied("it contains invalid characters".to_owned());
            let mut token =
                HeaderValue::try_from(format!("Bearer {}", site.token.0)).map_err(invalid)?;
            token.set_sensitive(true);

            let connected = with_timeout(CONNECT_TIMEOUT, self.connect(&site.ca)).await;
            let ((client, driver), socket) =
                connected.ok_or_else(|| unavailable("cannot connect: timed out"))??;

            let drive = async {
                // A connection error can be ignored here, because it also fails the calls.
                let _ = driver.await;
                future::pending().await
            };
            future::or(work(&Connection { client, token, socket }), drive).await
        };
        isolate_future("mirror", run).await.unwrap_or_else(|it| Err(unavailable(it.to_string())))
    }

    async fn connect(
        &self,
        ca: &str,
    ) -> Result<((Client, ConnectionDriver), OpenSocket), MirrorError> {
        let trust = match self.is_tls {
            true => Some(load_trust(ca.to_owned()).await?),
            false => None,
        };

        let open = async {
            let addresses = resolve((self.host.clone(), self.grpc_port)).await?;
            let stream =
                connect_any(addresses, executor::connect, || sleep(FALLBACK_DELAY)).await?;
            stream.get_ref().set_nodelay(true).map(|()| stream)
        };
        let stream = open.await.map_err(|error| unavailable(format!("cannot connect: {error}")))?;
        let stream = Rc::new(stream);
        let socket = Socket::new(Rc::clone(&stream));
        let handle: OpenSocket = stream;

        let options = ClientOptions {
            is_tls: self.is_tls,
            authority: &self.authority(),
            user_agent: concat!("nacre-site/", env!("CARGO_PKG_VERSION")),
            response_bytes_max: RESPONSE_BYTES_MAX,
            // h2 sizes its budget for unread small frames by this, and changes come in bursts.
            concurrent_calls: 1_024,
        };
        let Some(trust) = trust else {
            return Ok((Client::handshake(socket, options).await?, handle));
        };

        let stream = trust.connect_h2(&self.host, socket).await.map_err(|error| {
            if error.kind() != ErrorKind::InvalidData {
                return unavailable(format!("the connection ended in the TLS handshake: {error}"));
            }
            unavailable(format!(
                "the TLS handshake failed: {error}; check the CA, the names in the origin's \
                 certificate, and that its gRPC port uses TLS"
            ))
        })?;
        Ok((Client::handshake(stream, options).await?, handle))
    }
}

async fn load_trust(ca: String) -> Result<TrustRoots, MirrorError> {
    let load = move || match &*ca {
        "" => TrustRoots::system().map_err(|error| format!("the system trust store: {error}")),
        pem => TrustRoots::from_file_content(pem.as_bytes())
            .map_err(|error| format!("invalid CA certificates: {error}")),
    };
    run_blocking(load).await.map_err(unavailable)
}

/// Keeps a TCP connection open, also after its [`Connection`] has ended.
pub type OpenSocket = Rc<dyn Any>;

pub struct Connection {
    pub socket: OpenSocket,
    client: Client,
    token: HeaderValue,
}

impl Connection {
    pub async fn open(
        &self,
        path: &'static str,
        request: &impl Message,
    ) -> Result<Responses, MirrorError> {
        let opened = self.client.open(path, &request.encode_to_vec(), Some(self.token.clone()))?;
        self.unless_silent(opened).await
    }

    /// The next message of a call. Its end is an error, because no caller expects it.
    pub async fn next<M: Message + Default>(&self, call: &mut Responses) -> Result<M, MirrorError> {
        let bytes = self.unless_silent(call.next()).await?;
        let bytes = bytes.ok_or_else(|| unavailable("the origin ended the stream"))?;
        M::decode(bytes).map_err(|error| MirrorError::Protocol(error.to_string()))
    }

    pub async fn call<M: Message + Default>(
        &self,
        path: &'static str,
        request: &impl Message,
    ) -> Result<M, MirrorError> {
        let bytes =
            self.unless_silent(self.open(path, request).await?.into_single_message()).await?;
        M::decode(bytes).map_err(|error| MirrorError::Protocol(error.to_string()))
    }

    /// Waits as long as bytes keep arriving, so that a large message can cross a slow network.
    async fn unless_silent<T>(
        &self,
        work: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, MirrorError> {
        let mut work = pin!(work);
        loop {
            let received = self.client.received_bytes();
            if let Some(result) = with_timeout(SILENCE_TIMEOUT, work.as_mut()).await {
                return Ok(result?);
            }
            if self.client.received_bytes() == received {
                return Err(unavailable(format!(
                    "no response for {} s",
                    SILENCE_TIMEOUT.as_secs()
                )));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_use_tls_and_the_grpc_port() {
        for (text, authority, is_tls) in [
            ("sh1", "sh1:9848", true),
            ("https://sh1:443/nacos", "sh1:1443", true),
            ("[::1]:8850", "[::1]:9850", true),
            ("http://127.0.0.1:8848", "127.0.0.1:9848", false),
        ] {
            let server = Server::parse(text).unwrap();
            assert_eq!((&*server.authority(), server.is_tls), (authority, is_tls));
        }
    }

    #[test]
    fn plaintext_and_credentials_are_rejected_without_repeating_them() {
        for text in ["http://sh1:8848", "ftp://localhost", "https://a:secret@sh1", "sh1:65000", ""]
        {
            let error = Server::parse(text).unwrap_err();
            assert!(!error.contains("secret"), "{error}");
        }
    }
}
