//! Blocking queries: the `index` and `wait` parameters, their limits, and the response.
//!
//! `X-Consul-Index` is a digest of the response, not a counter. It is therefore the same on every
//! node and after a restart, and a query blocks exactly while its response would be unchanged.

use super::document::{CHUNK_BYTES, Document};
use super::instance;
use super::pace::{TURN_BUDGET, wait_for_budget};
use super::request::Request;
use crate::http_api::identity::denial_to_error;
use bytes::Bytes;
use futures_lite::stream;
use nacre_node::telemetry::health::ReadinessState;
use nacre_proto::duration;
use nacre_runtime::heap;
use nacre_shards::auth::Action;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::result::CallError;
use nacre_transport::http1::header::{self, HeaderName};
use nacre_transport::http1::limits::GZIP_BYTES_MIN;
use nacre_transport::http1::reply::{self, Reply};
use nacre_transport::http1::{StatusCode, pause};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

/// Maximum services watched by blocking queries on one core. Each watch holds a pending shard
/// call, and at least half of the core's calls must remain for other requests.
const WATCHES_MAX: usize = 8_192;

/// Consul's default and maximum of `wait`.
const WAIT_DEFAULT_MS: u64 = 300_000;
const WAIT_MAX_MS: u64 = 600_000;

/// Extra time for sending the response after a blocking query ends.
const RESPONSE_GRACE_SECONDS: u16 = 30;

/// Fixed cost of a response in work units, on top of its size; see [`TURN_BUDGET`].
const RESPONSE_WORK: usize = TURN_BUDGET / 32;

thread_local! {
    static WATCHES: Cell<usize> = const { Cell::new(0) };
}

pub struct WaitParams {
    /// The index of the client's last response; 0 if none.
    pub index: u64,
    duration_ms: u64,
}

impl WaitParams {
    pub fn from_request(request: &Request<'_>) -> Result<Self, CallError> {
        let index = request.param("index").map_or(Ok(0), str::parse::<u64>);
        let index =
            index.map_err(|_| CallError::invalid("invalid index: expected a whole number"))?;
        let wait = request.param("wait").map_or(Some(Duration::ZERO), duration::parse);
        let wait = wait
            .ok_or_else(|| CallError::invalid("invalid wait: expected a duration such as 30s"))?;
        let duration_ms = match wait.as_nanos().div_ceil(1_000_000) {
            0 => WAIT_DEFAULT_MS,
            wait_ms => wait_ms.min(WAIT_MAX_MS.into()) as u64,
        };
        Ok(Self { index, duration_ms })
    }

    /// Starts a blocking query, which fails if the user loses read permission for `services`.
    pub fn start_query<'a>(
        &self,
        request: &'a Request<'a>,
        services: &'a [ServiceKey],
    ) -> Result<BlockingQuery<'a>, CallError> {
        let watches = services.len().max(1);
        if WATCHES.get() + watches > WATCHES_MAX {
            request.api.count_list_too_long_rejection();
            return Err(CallError::busy("too many services are watched by blocking queries"));
        }
        // Check the memory budget, because a blocked query holds on to its documents.
        if !heap::admit(0) {
            return Err(CallError::busy(heap::RESPONSE_REJECTED));
        }
        WATCHES.set(WATCHES.get() + watches);
        request
            .conn
            .deadline
            .extend_to(self.duration_ms.div_ceil(1_000) as u16 + RESPONSE_GRACE_SECONDS);
        let deadline_ms = request.api.clock.elapsed_ms() + self.duration_ms;
        Ok(BlockingQuery { request, services, deadline_ms, epoch: None })
    }
}

/// A Consul query that waits for a change. Its services count against [`WATCHES_MAX`].
pub struct BlockingQuery<'a> {
    request: &'a Request<'a>,
    services: &'a [ServiceKey],
    deadline_ms: u64,
    /// The identity table's epoch when the user's permissions were last checked.
    epoch: Option<u64>,
}

impl BlockingQuery<'_> {
    fn remaining_ms(&self) -> u64 {
        self.deadline_ms.saturating_sub(self.request.api.clock.elapsed_ms())
    }

    pub async fn sleep_within_deadline(&self, duration_ms: u64) {
        pause(Duration::from_millis(self.remaining_ms().min(duration_ms))).await;
    }

    /// Whether the wait has expired or the node is stopping. Fails if the node's lists have become
    /// incomplete, or if the user was revoked or has lost a permission.
    pub fn is_finished(&mut self) -> Result<bool, CallError> {
        let (request, api) = (self.request, self.request.api);
        api.info.readiness.check_can_serve()?;
        let epoch = Some(api.authenticator.identities().load().epoch());
        if let Some(claims) = &request.claims
            && std::mem::replace(&mut self.epoch, epoch) != epoch
        {
            api.authenticator.check_not_revoked(&claims.user).map_err(denial_to_error)?;
            let may_read = |key| request.check_permission(Action::Read, key);
            self.services.iter().try_for_each(may_read).map_err(denial_to_error)?;
        }
        Ok(api.info.readiness.state() == ReadinessState::Stopping || self.remaining_ms() == 0)
    }
}

impl Drop for BlockingQuery<'_> {
    fn drop(&mut self) {
        WATCHES.set(WATCHES.get() - self.services.len().max(1));
    }
}

/// Computes a response's Consul index. Never returns 0, which would disable blocking.
pub fn consul_index<'a>(documents: impl IntoIterator<Item = &'a Rc<Document>>) -> u64 {
    let digests = documents.into_iter().map(|it| it.digest).filter(|digest| *digest != 0);
    instance::stable_hash(&Vec::from_iter(digests.flat_map(u64::to_le_bytes))) + 1
}

/// Builds a response from documents, enclosed in `brackets` (`[]` or `{}`). A large one is streamed
/// from the shared chunks, so it is neither copied nor compressed for each client.
pub async fn respond(
    request: &Request<'_>,
    documents: Vec<Rc<Document>>,
    brackets: &'static str,
) -> Result<Reply, CallError> {
    let (open, close) = brackets.split_at(1);
    let mut chunks = vec![Bytes::from(open)];
    for document in documents.iter().filter(|document| document.bytes > 0) {
        chunks.extend((chunks.len() > 1).then_some(Bytes::from_static(b",")));
        chunks.extend(document.chunks.iter().cloned());
    }
    chunks.push(close.into());
    let bytes: usize = chunks.iter().map(Bytes::len).sum();
    wait_for_budget(RESPONSE_WORK + bytes.min(2 * CHUNK_BYTES)).await;
    // The node may have lost its peers while the documents were built.
    request.api.info.readiness.check_can_serve()?;
    let index = consul_index(&documents);
    let mut reply = match bytes < GZIP_BYTES_MIN {
        true => reply::json(StatusCode::OK, chunks.concat()),
        false => stream_reply(chunks, documents),
    };
    let headers = reply.headers_mut();
    headers.insert(header::CONTENT_LENGTH, bytes.into());
    headers.insert(HeaderName::from_static("x-consul-index"), index.into());
    // Consul's client fails without `X-Consul-LastContact`.
    let reply = reply::with_header(reply, HeaderName::from_static("x-consul-lastcontact"), "0");
    let has_leader = request.api.info.members.health().is_none_or(|health| health.has_quorum);
    let has_leader = if has_leader { "true" } else { "false" };
    let reply =
        reply::with_header(reply, HeaderName::from_static("x-consul-knownleader"), has_leader);
    Ok(match request.api.info.readiness.state() {
        ReadinessState::Stopping => reply::with_header(reply, header::CONNECTION, "close"),
        _ => reply,
    })
}

/// Streams the chunks. Keeps `documents` alive, because they account for the chunks' memory.
fn stream_reply(chunks: Vec<Bytes>, documents: Vec<Rc<Document>>) -> Reply {
    let state = (chunks.into_iter(), 0, documents);
    let chunks = stream::unfold(state, |(mut chunks, mut unpaced, documents)| async move {
        let chunk = chunks.next()?;
        if unpaced >= 2 * CHUNK_BYTES {
            wait_for_budget(std::mem::take(&mut unpaced)).await;
        }
        unpaced += chunk.len();
        Some((Ok(chunk), (chunks, unpaced, documents)))
    });
    reply::streamed(StatusCode::OK, "application/json", chunks)
}
