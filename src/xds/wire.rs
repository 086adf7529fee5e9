//! Requests and responses of state-of-the-world xDS, delta xDS and MCP.

use super::fields::{digest_names, is_from_grpc_library, split_names};
use super::limits::TYPES_PER_STREAM_MAX;
use super::resource::ResourceVersion;
use super::session::Session;
use super::watch::{Kind, Protocol, Watch};
use bytes::Bytes;
use nacre_api::typed_api::{RpcError, decode_request};
use nacre_node::reactor::task_calls::EncodedMessage;
use nacre_node::telemetry::counter::Counter;
use nacre_proto::standard::Message;
use nacre_proto::xds;
use nacre_proto::xds::discovery::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, DiscoveryRequest, DiscoveryResponse,
};
use nacre_proto::xds::istio::{RequestResources, Resources};
use nacre_transport::grpc::Status;
use std::collections::HashSet;
use std::rc::Rc;

/// Initial buffer size for an xDS response, excluding resources. It suffices if none are removed.
const HEAD_BYTES: usize = 160;

/// The wildcard name: subscribes to all resources of a type, in addition to named ones.
const WILDCARD: &str = "*";

type RpcResult<T> = Result<T, RpcError>;

impl Session {
    pub fn on_request(&mut self, message: &[u8]) -> RpcResult<()> {
        match self.protocol {
            Protocol::Sotw => {
                // Keep the flag: only a stream's first request identifies the client.
                self.is_grpc_library |= is_from_grpc_library(message, 2);
                let (others, names) = digest_names(message, self.hasher());
                self.on_sotw_request(decode_request(&others)?, names, message)
            }
            Protocol::Delta => {
                self.is_grpc_library |= is_from_grpc_library(message, 1);
                self.on_delta_request(decode_request(message)?)
            }
            Protocol::Mcp => {
                let request: RequestResources = decode_request(message)?;
                let versions = request.initial_resource_versions;
                let request = DiscoveryRequest {
                    version_info: if versions.is_empty() { "" } else { "known" }.to_owned(),
                    type_url: request.collection,
                    response_nonce: request.response_nonce,
                    error_detail: request.error_detail,
                    ..DiscoveryRequest::default()
                };
                self.on_sotw_request(request, 0, &[])
            }
        }
    }

    /// Returns the index of the watch for the xDS type `url`, and whether it was just created.
    fn watch_for_type(&mut self, mut url: String) -> RpcResult<(usize, bool)> {
        if url.is_empty() {
            url = self.fixed_type.unwrap_or_default().to_owned();
        }
        if url.is_empty() {
            return Err(RpcError::invalid("type_url", "type_url is required"));
        }
        if let Some(at) = self.watches.iter().position(|watch| watch.url == url) {
            return Ok((at, false));
        }
        if self.watches.len() >= TYPES_PER_STREAM_MAX {
            self.xds.metrics.inc(Counter::LimitXdsResources);
            let text = format!("a stream may subscribe to at most {TYPES_PER_STREAM_MAX} types");
            return Err(RpcError::new(Status::ResourceExhausted, text));
        }
        self.watches.push(Watch::new(url));
        Ok((self.watches.len() - 1, true))
    }

    /// Logs a NACK. The client keeps its previous resources and receives the next change.
    fn on_nack(&self, at: usize, error: Option<xds::Status>) {
        if let Some(error) = error {
            self.xds.metrics.inc(Counter::XdsRefused);
            let (type_url, error) = (&self.watches[at].url, error.message);
            tracing::warn!(target: "nacre::xds::wire", %type_url, ?error, "xDS client rejected a response");
        }
    }

    /// Handles a state-of-the-world request. `request` lacks the resource names; they are read from
    /// the raw `message` only if their `digest` has changed.
    fn on_sotw_request(
        &mut self,
        request: DiscoveryRequest,
        digest: u64,
        message: &[u8],
    ) -> RpcResult<()> {
        let (at, is_new) = self.watch_for_type(request.type_url)?;
        self.on_nack(at, request.error_detail);
        let watch = &mut self.watches[at];
        if is_new {
            watch.must_respond = watch.kind.needs_full_state();
            let version = Some(request.version_info).filter(|version| !version.is_empty());
            watch.initial_version_sum =
                version.map(|text| ResourceVersion::parse(&text).unwrap_or_default());
        } else if !request.response_nonce.is_empty() && request.response_nonce != watch.nonce {
            // Stale nonce: the request predates the latest response, so the client will resend it.
            return Ok(());
        }
        if watch.names_digest.replace(digest) == Some(digest) {
            return Ok(());
        }
        let mut names = Vec::new();
        split_names(message, |name| names.push(name));
        let names: Result<HashSet<&str>, _> = names.into_iter().map(str::from_utf8).collect();
        let names =
            names.map_err(|_| RpcError::invalid("resource_names", "a name is not UTF-8"))?;
        watch.has_named |= !names.is_empty();
        let is_wildcard = names.contains(WILDCARD) || !watch.has_named;
        let is_first_for_endpoints = is_new && watch.kind == Kind::Endpoints;
        match (is_wildcard, watch.is_wildcard) {
            (true, false) if watch.kind.supports_wildcard() => self.subscribe_wildcard(at)?,
            (false, true) => {
                // The wildcard is dropped. Delay the response until the named resources are loaded.
                watch.must_respond = true;
                self.unsubscribe_wildcard(at);
            }
            _ => {}
        }
        if is_first_for_endpoints {
            self.adopt_cluster_names(&names);
        }
        let entries = self.watches[at].entries.iter().filter(|(_, entry)| !entry.is_wildcard);
        let dropped = entries.filter(|(key, _)| !names.contains(&***key));
        for key in dropped.map(|(key, _)| Rc::clone(key)).collect::<Vec<_>>() {
            self.remove_entry(at, &key);
        }
        for name in names {
            if name != WILDCARD && !self.watches[at].entries.contains_key(name) {
                self.add_entry(at, name, None)?;
            }
        }
        if is_new {
            self.watches[at].mark_resumed_entries();
        }
        Ok(())
    }

    /// Takes the xDS cluster names that a reconnecting state-of-the-world proxy already uses from
    /// its endpoints request. Does so only while its clusters request is still unanswered.
    fn adopt_cluster_names(&mut self, names: &HashSet<&str>) {
        self.grace_end = None;
        let is_resumed =
            |watch: &Watch| watch.kind == Kind::Cluster && watch.is_wildcard && watch.is_resumed();
        if self.watches.iter().any(is_resumed) {
            names.iter().for_each(|name| self.cluster_names.remember(&self.xds.names, name));
            self.watches.iter_mut().for_each(Watch::mark_all_dirty);
        }
    }

    fn on_delta_request(&mut self, request: DeltaDiscoveryRequest) -> RpcResult<()> {
        let (at, is_new) = self.watch_for_type(request.type_url)?;
        self.on_nack(at, request.error_detail);
        let mut subscribe = request.resource_names_subscribe;
        if is_new {
            let versions = request.initial_resource_versions.into_iter();
            let versions = versions.map(|(name, text)| {
                (name.into(), ResourceVersion::parse(&text).unwrap_or_default())
            });
            self.watches[at].initial_versions = versions.collect();
            if subscribe.is_empty() {
                subscribe.push(WILDCARD.to_owned());
            }
            if self.watches[at].kind == Kind::Cluster {
                let named: HashSet<&str> = subscribe.iter().map(String::as_str).collect();
                let initial = self.watches[at].initial_versions.keys();
                let unnamed = initial.filter(|name| !named.contains(&***name));
                unnamed.for_each(|name| self.cluster_names.remember(&self.xds.names, name));
            }
        }
        for name in request.resource_names_unsubscribe {
            if name != WILDCARD {
                self.remove_entry(at, &name);
                continue;
            }
            self.unsubscribe_wildcard(at);
            self.watches[at].removed.clear();
        }
        for name in subscribe {
            let watch = &mut self.watches[at];
            if name == WILDCARD {
                if watch.kind.supports_wildcard() && !watch.is_wildcard {
                    watch.must_respond = true;
                    self.subscribe_wildcard(at)?;
                }
            } else if let Some(entry) = watch.entries.get_mut(&*name) {
                // The client subscribed again, so resend the resource.
                entry.must_send = true;
                watch.dirty.insert(name.into());
            } else {
                self.add_entry(at, &name, None)?;
            }
        }
        if is_new {
            self.watches[at].mark_resumed_entries();
        }
        Ok(())
    }
}

/// Encodes a response. `body` has its resources; `removed` is sent only in the delta protocol.
pub fn encode_response(
    protocol: Protocol,
    watch: &Watch,
    body: Bytes,
    removed: &[Rc<str>],
) -> EncodedMessage {
    let (type_url, nonce, version) =
        (watch.url.clone(), watch.nonce.clone(), watch.version_sum.to_hex());
    let mut bytes = Vec::with_capacity(HEAD_BYTES);
    let head = match protocol {
        Protocol::Sotw => {
            DiscoveryResponse { version_info: version, type_url, nonce, resources: Vec::new() }
                .encode(&mut bytes)
        }
        Protocol::Delta => DeltaDiscoveryResponse {
            system_version_info: version,
            type_url,
            nonce,
            removed_resources: removed.iter().map(|name| (**name).to_owned()).collect(),
            resources: Vec::new(),
        }
        .encode(&mut bytes),
        Protocol::Mcp => Resources {
            system_version_info: version,
            collection: type_url,
            nonce,
            resources: Vec::new(),
        }
        .encode(&mut bytes),
    };
    head.expect("a vector grows");
    // Concatenating protobuf messages of one type merges their fields.
    EncodedMessage { head: bytes, shared: body }
}
