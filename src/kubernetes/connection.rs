//! Sends every request to the API server, with current credentials, a deadline, a size limit,
//! `Retry-After` handling and panic isolation.

use super::access::ApiAccess;
use super::api_error::{ApiError, format_error_chain};
use super::credentials::ClientCache;
use super::limits::{
    REQUEST_TIMEOUT, RESPONSE_BYTES_MAX, RETRY_AFTER_SECONDS_MAX, WATCH_START_TIMEOUT,
};
use bytes::Bytes;
use http::header::RETRY_AFTER;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use kube::client::Body;
use nacre_runtime::clock::Epoch;
use nacre_runtime::panic::isolate_future;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

/// The component name under which isolated panics are reported.
pub const COMPONENT: &str = "kubernetes";

pub struct ApiConnection {
    server: String,
    epoch: Epoch,
    clients: Mutex<ClientCache>,
    /// No request is sent before this time, because of `Retry-After`.
    not_before_ms: AtomicU64,
}

impl ApiConnection {
    pub fn new(access: ApiAccess, epoch: Epoch) -> Self {
        let server = access.server.clone();
        let clients = Mutex::new(ClientCache::new(access, epoch));
        Self { server, epoch, clients, not_before_ms: AtomicU64::new(0) }
    }

    pub async fn fetch_body(&self, request: Request<Body>) -> Result<Bytes, ApiError> {
        let fetch = |client| async move { self.read_body(self.send(client, request).await?).await };
        self.with_client(REQUEST_TIMEOUT, fetch).await
    }

    /// Starts a watch. The idle timeout between events is enforced by `kube`'s watcher.
    pub async fn open_watch(&self, request: Request<Body>) -> Result<Body, ApiError> {
        self.with_client(WATCH_START_TIMEOUT, |client| self.send(client, request)).await
    }

    async fn with_client<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        deadline: Duration,
        operation: impl FnOnce(kube::Client) -> F,
    ) -> Result<T, ApiError> {
        let delay_ms = self.not_before_ms.load(Relaxed).saturating_sub(self.epoch.elapsed_ms());
        if delay_ms > 0 {
            sleep(Duration::from_millis(delay_ms)).await;
        }
        let result = isolate_future(COMPONENT, async {
            let client = self.clients.lock().await.get().await?;
            let result = timeout(deadline, operation(client)).await;
            result.map_err(|_| self.error(&format!("no response within {deadline:?}")))?
        });
        let result = result.await.unwrap_or_else(|panicked| Err(panicked.into()));
        // If the lock is held, another request is already reloading the client.
        if let (Err(error), Ok(mut clients)) = (&result, self.clients.try_lock()) {
            match error.status {
                0 => clients.discard_connections(),
                401 => clients.discard_credential(),
                _ => {}
            }
        }
        result
    }

    async fn send(&self, client: kube::Client, request: Request<Body>) -> Result<Body, ApiError> {
        let response = client.send(request).await;
        let response = response.map_err(|error| self.error(&ApiError::from(error).text))?;
        let status = response.status();
        if status.is_success() {
            return Ok(response.into_body());
        }
        if let Some(seconds) = retry_after_seconds(&response) {
            self.not_before_ms.fetch_max(self.epoch.elapsed_ms() + seconds * 1_000, Relaxed);
        }
        Err(ApiError::from_response(status.as_u16(), &self.read_body(response.into_body()).await?))
    }

    async fn read_body(&self, body: Body) -> Result<Bytes, ApiError> {
        let collected = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
        collected
            .map(|body| body.to_bytes())
            .map_err(|error| self.error(&format_error_chain(&*error)))
    }

    fn error(&self, text: &str) -> ApiError {
        ApiError::other(format!("{}: {text}", self.server))
    }
}

fn retry_after_seconds(response: &Response<Body>) -> Option<u64> {
    let statuses = [StatusCode::TOO_MANY_REQUESTS, StatusCode::SERVICE_UNAVAILABLE];
    let header =
        response.headers().get(RETRY_AFTER).filter(|_| statuses.contains(&response.status()));
    Some(header?.to_str().ok()?.parse::<u64>().ok()?.min(RETRY_AFTER_SECONDS_MAX))
}
