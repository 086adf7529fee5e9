//! A mock gRPC server on the `h2` crate for services that nacre calls. Handles unary calls only.

use bytes::Bytes;
use h2::server::SendResponse;
use http::{HeaderMap, Request, Response};
use std::future::pending;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::thread::{JoinHandle, spawn};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::oneshot;

pub enum Reply {
    Message(Vec<u8>),
    /// The mock service fails the call with this nonzero gRPC status.
    Status(u8),
    /// The mock service never responds.
    Never,
}

type Handler = dyn Fn(&str, &[u8]) -> Reply + Send + Sync;

/// A running mock server. Dropping it closes its connections and stops it.
pub struct GrpcServer {
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl GrpcServer {
    pub fn listen_on_port(
        port: u16,
        handler: impl Fn(&str, &[u8]) -> Reply + Send + Sync + 'static,
    ) -> Self {
        Self::start(Arc::new(handler), move |accepted| async move {
            let listener = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], port))).await;
            let listener = listener.expect("the port is free");
            accepted.0.send(()).expect("somebody waits");
            while let Ok((stream, _)) = listener.accept().await {
                tokio::task::spawn_local(serve_connection(stream, accepted.1.clone()));
            }
        })
    }

    /// Listens on a Unix socket, replacing a stale one.
    pub fn listen_on_socket(
        path: &Path,
        handler: impl Fn(&str, &[u8]) -> Reply + Send + Sync + 'static,
    ) -> Self {
        let path = path.to_owned();
        Self::start(Arc::new(handler), move |accepted| async move {
            let _ = std::fs::remove_file(&path);
            let listener = UnixListener::bind(path).expect("the path is short and free");
            accepted.0.send(()).expect("somebody waits");
            while let Ok((stream, _)) = listener.accept().await {
                tokio::task::spawn_local(serve_connection(stream, accepted.1.clone()));
            }
        })
    }

    fn start<F: Future<Output = ()>>(
        handler: Arc<Handler>,
        accept: impl FnOnce((std::sync::mpsc::Sender<()>, Arc<Handler>)) -> F + Send + 'static,
    ) -> Self {
        let (stop, stopped) = oneshot::channel();
        let (ready, is_ready) = std::sync::mpsc::channel();
        let thread = spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let local = tokio::task::LocalSet::new();
            local.block_on(&runtime.expect("a runtime"), async {
                tokio::select! {
                    () = accept((ready, handler)) => {}
                    _ = stopped => {}
                }
            });
        });
        is_ready.recv().expect("the server listens");
        Self { stop: Some(stop), thread: Some(thread) }
    }
}

impl Drop for GrpcServer {
    fn drop(&mut self) {
        drop(self.stop.take());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

async fn serve_connection(stream: impl AsyncRead + AsyncWrite + Unpin, handler: Arc<Handler>) {
    let Ok(mut connection) = h2::server::handshake(stream).await else { return };
    while let Some(Ok((request, respond))) = connection.accept().await {
        tokio::task::spawn_local(handle_call(request, respond, handler.clone()));
    }
}

async fn handle_call(
    request: Request<h2::RecvStream>,
    mut respond: SendResponse<Bytes>,
    handler: Arc<Handler>,
) {
    let path = request.uri().path().to_owned();
    let (mut body, mut bytes) = (request.into_body(), Vec::new());
    while let Some(Ok(data)) = body.data().await {
        let _ = body.flow_control().release_capacity(data.len());
        bytes.extend_from_slice(&data);
    }
    let (status, message) = match handler(&path, bytes.get(5..).unwrap_or_default()) {
        Reply::Message(message) => (0, Some(message)),
        Reply::Status(status) => (status, None),
        Reply::Never => return pending().await,
    };
    let head = Response::builder().header("content-type", "application/grpc").body(());
    let Ok(mut stream) = respond.send_response(head.expect("a head"), false) else { return };
    if let Some(message) = message {
        let length = (message.len() as u32).to_be_bytes();
        let _ = stream.send_data([&[0][..], &length, &message].concat().into(), false);
    }
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", status.to_string().parse().expect("a number"));
    let _ = stream.send_trailers(trailers);
}
