//! A mock Nacos server, built on the `h2` crate, for testing the clients.
//!
//! It implements only what the tests need: setup, instance lists, pushes, configs and disconnects.

use bytes::{Bytes, BytesMut};
use h2::server::SendResponse;
use h2::{RecvStream, SendStream};
use http::{HeaderMap, Request, Response};
use md5::{Digest, Md5};
use nacre_client::envelope;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

const STREAM_QUEUE_MAX: usize = 4_096;

/// Sentinel queue entry that ends the stream with trailers, as grpc-java does after a half-close.
const END_OF_STREAM: &str = "";

type PushSender = mpsc::Sender<(String, Vec<u8>)>;

/// An injectable server bug that the load generator must detect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RegistryFault {
    #[default]
    None,
    /// Every tenth push is never sent.
    LostPush,
    /// Every tenth push has an older revision than the one before.
    StalePush,
    /// A HealthCheck request gets a response of the wrong type.
    WrongType,
    /// Every tenth push is sent twice.
    DuplicatePush,
    /// Every tenth push of a full instance list omits the first host, but has a new revision.
    MissingHost,
    /// Instances are listed with an additional metadata entry.
    WrongMetadata,
    /// Every registration is rejected.
    RejectedRegistration,
    /// Every tenth change of a config is not notified.
    LostNotification,
    /// Every tenth response to a config query has the previous content.
    StaleContent,
    /// Every tenth response to a config query has a wrong last byte.
    WrongContent,
    /// No keepalive gets a response.
    SilentKeepalives,
    /// No registration gets a response.
    SilentRegistrations,
}

#[derive(Default)]
struct StoredConfig {
    content: String,
    previous: String,
    listeners: BTreeMap<u64, PushSender>,
}

#[derive(Default)]
struct State {
    fault: RegistryFault,
    pushes: u64,
    /// Whether an instance stays listed after its connection has ended, until it is re-registered.
    retains_instances: bool,
    wrong_type_count: u64,
    /// Instances by service and connection id.
    services: BTreeMap<String, BTreeMap<u64, Vec<Value>>>,
    /// Subscribers by service and connection id.
    subscribers: BTreeMap<String, BTreeMap<u64, PushSender>>,
    streams: BTreeMap<u64, PushSender>,
    configs: BTreeMap<String, StoredConfig>,
    /// The `AppName` label by connection id.
    applications: BTreeMap<u64, String>,
    tokens: BTreeSet<String>,
    health_checks: u64,
    ignored_requests: u64,
    queries: u64,
    notifications: u64,
    revision: u64,
    acks: Vec<String>,
    negotiates: bool,
    connections: u64,
}

#[derive(Default)]
struct MockNode {
    disconnect: tokio::sync::Notify,
    accepted: AtomicUsize,
}

/// A running mock registry; it runs until the process exits.
#[derive(Clone)]
pub struct MockRegistry {
    pub addr: SocketAddr,
    node: Arc<MockNode>,
    state: Arc<Mutex<State>>,
}

impl MockRegistry {
    /// Starts a registry on a free loopback port. It sends `SetupAckRequest` if `negotiates`.
    pub fn start(negotiates: bool) -> Self {
        Self::spawn_listener(Arc::new(Mutex::new(State { negotiates, ..State::default() })))
    }

    pub fn add_node(&self) -> Self {
        Self::spawn_listener(self.state.clone())
    }

    fn spawn_listener(state: Arc<Mutex<State>>) -> Self {
        let node = Arc::new(MockNode::default());
        let (sender, receiver) = std::sync::mpsc::sync_channel(1);
        let (shared, own) = (state.clone(), node.clone());
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.unwrap().block_on(async move {
                let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
                sender.send(listener.local_addr().unwrap()).unwrap();
                loop {
                    let (socket, peer) = listener.accept().await.unwrap();
                    let mut state = shared.lock().unwrap();
                    state.connections += 1;
                    let id = state.connections;
                    let (node, state) = (own.clone(), shared.clone());
                    let link =
                        ClientConnection { id, peer, node, state, subscribing: Arc::default() };
                    tokio::spawn(link.serve(socket));
                }
            });
        });
        Self { addr: receiver.recv().unwrap(), node, state }
    }

    pub fn accepted_connections(&self) -> usize {
        self.node.accepted.load(Ordering::SeqCst)
    }

    pub fn keep_instances_after_disconnect(&self) {
        self.state.lock().unwrap().retains_instances = true;
    }

    pub fn wrong_type_response_count(&self) -> u64 {
        self.state.lock().unwrap().wrong_type_count
    }

    pub fn subscription_count(&self) -> usize {
        self.state.lock().unwrap().subscribers.values().map(BTreeMap::len).sum()
    }

    /// Returns `"<type> <request id>"` for every push acknowledgement received so far.
    pub fn acks(&self) -> Vec<String> {
        self.state.lock().unwrap().acks.clone()
    }

    /// Returns `"<application> <token>"` for the requests that had a token, without duplicates.
    pub fn tokens(&self) -> Vec<String> {
        self.state.lock().unwrap().tokens.iter().cloned().collect()
    }

    pub fn publish_count(&self) -> u64 {
        self.state.lock().unwrap().notifications
    }

    pub fn inject_fault(&self, fault: RegistryFault) {
        self.state.lock().unwrap().fault = fault;
    }

    pub fn disconnect_all(&self) {
        self.node.disconnect.notify_waiters();
    }

    pub fn broadcast(&self, kind: &str, body: &Value) {
        for outbox in self.state.lock().unwrap().streams.values() {
            outbox.try_send((kind.into(), body.to_string().into_bytes())).unwrap();
        }
    }

    pub fn health_check_count(&self) -> u64 {
        self.state.lock().unwrap().health_checks
    }

    pub fn ignored_request_count(&self) -> u64 {
        self.state.lock().unwrap().ignored_requests
    }

    pub fn config_count(&self) -> usize {
        self.state.lock().unwrap().configs.len()
    }

    pub fn stream_count(&self) -> usize {
        self.state.lock().unwrap().streams.len()
    }
}

#[derive(Clone)]
struct ClientConnection {
    id: u64,
    peer: SocketAddr,
    node: Arc<MockNode>,
    state: Arc<Mutex<State>>,
    /// Held until the response to a subscription has been written. `h2` interleaves the frames of
    /// its streams, so a later push could otherwise arrive before the response's trailers.
    subscribing: Arc<tokio::sync::Mutex<()>>,
}

impl ClientConnection {
    async fn serve(self, socket: TcpStream) {
        socket.set_nodelay(true).unwrap();
        // Register for `disconnect_all` before counting the connection as accepted.
        let mut end = std::pin::pin!(self.node.disconnect.notified());
        self.node.accepted.fetch_add(1, Ordering::SeqCst);
        if let Ok(mut connection) = h2::server::handshake(socket).await {
            loop {
                let accepted = std::future::poll_fn(|context| {
                    if end.as_mut().poll(context).is_ready() {
                        return std::task::Poll::Ready(None);
                    }
                    connection.poll_accept(context)
                });
                let Some(Ok((request, respond))) = accepted.await else { break };
                tokio::spawn(self.clone().serve_request(request, respond));
            }
        }
        let mut state = self.state.lock().unwrap();
        state.streams.remove(&self.id);
        for subscribers in state.subscribers.values_mut() {
            subscribers.remove(&self.id);
        }
        for config in state.configs.values_mut() {
            config.listeners.remove(&self.id);
        }
        if state.retains_instances {
            return;
        }
        let mut touched = Vec::new();
        for (service, publishers) in &mut state.services {
            if publishers.remove(&self.id).is_some() {
                touched.push(service.clone());
            }
        }
        touched.iter().for_each(|service| state.push_to_subscribers(service));
    }

    async fn serve_request(self, request: Request<RecvStream>, mut respond: SendResponse<Bytes>) {
        let unary = match request.uri().path() {
            "/Request/request" => true,
            "/BiRequestStream/requestBiStream" => false,
            _ => {
                let head =
                    response_head().header("grpc-status", "12").header("grpc-message", "no method");
                respond.send_response(head.body(()).unwrap(), true).unwrap();
                return;
            }
        };
        let Ok(stream) = respond.send_response(response_head().body(()).unwrap(), false) else {
            return;
        };
        if unary {
            self.serve_unary(request.into_body(), stream).await;
        } else {
            self.serve_stream(request.into_body(), stream).await;
        }
    }

    async fn serve_unary(self, mut body: RecvStream, mut stream: SendStream<Bytes>) {
        let mut bytes = BytesMut::new();
        while let Some(Ok(chunk)) = body.data().await {
            body.flow_control().release_capacity(chunk.len()).unwrap();
            bytes.extend_from_slice(&chunk);
        }
        let (message, _) = envelope::split_message(&bytes).unwrap().unwrap();
        let request = envelope::decode(message).unwrap();
        let body: Value = serde_json::from_slice(request.body).unwrap();
        self.record_token(&request.headers);
        if self.ignores(request.kind) {
            return std::future::pending().await;
        }
        let is_subscription = request.kind == "SubscribeServiceRequest";
        let guard = if is_subscription { Some(self.subscribing.lock().await) } else { None };
        let (kind, response) = self.handle_request(request.kind, &body);
        let mut out = Vec::new();
        envelope::encode_message(&kind, "", &[], response.to_string().as_bytes(), &mut out);
        let _ = stream.send_data(out.into(), false);
        let _ = stream.send_trailers(ok_trailers());
        if guard.is_some() {
            // Yield so that the connection task writes the response before the guard is dropped.
            tokio::task::yield_now().await;
        }
    }

    fn ignores(&self, kind: &str) -> bool {
        let state = &mut *self.state.lock().unwrap();
        let is_ignored = matches!(
            (kind, state.fault),
            ("HealthCheckRequest", RegistryFault::SilentKeepalives)
                | ("InstanceRequest", RegistryFault::SilentRegistrations)
        );
        state.ignored_requests += u64::from(is_ignored);
        is_ignored
    }

    fn record_token(&self, headers: &[(&str, &str)]) {
        let state = &mut *self.state.lock().unwrap();
        if let Some((_, token)) = headers.iter().find(|(name, _)| *name == "accessToken")
            && let Some(application) = state.applications.get(&self.id)
        {
            state.tokens.insert(format!("{application} {token}"));
        }
    }

    fn handle_request(&self, kind: &str, body: &Value) -> (String, Value) {
        let mut state = self.state.lock().unwrap();
        if kind == "ServerCheckRequest" {
            let id = format!("1718000000000_{}_{}", self.peer.ip(), self.peer.port());
            let negotiates = state.negotiates;
            let check = json!({"resultCode": 200, "errorCode": 0, "connectionId": id,
                "supportAbilityNegotiation": negotiates, "success": true});
            return ("ServerCheckResponse".into(), check);
        }
        if !state.streams.contains_key(&self.id) {
            let rejection = json!({"resultCode": 500, "errorCode": 301,
                "message": "Connection is unregistered.", "success": false});
            return ("ErrorResponse".into(), rejection);
        }
        let service = body["serviceName"].as_str().unwrap_or_default().to_owned();
        let mut response = json!({"resultCode": 200, "errorCode": 0, "success": true});
        match kind {
            "HealthCheckRequest" if state.fault == RegistryFault::WrongType => {
                state.wrong_type_count += 1;
                return ("InstanceResponse".into(), response);
            }
            "HealthCheckRequest" => state.health_checks += 1,
            "InstanceRequest" if state.fault == RegistryFault::RejectedRegistration => {
                response["resultCode"] = 500.into();
            }
            "InstanceRequest" => {
                let retains = state.retains_instances;
                let publishers = state.services.entry(service.clone()).or_default();
                publishers.retain(|_, hosts| !retains || hosts[0]["ip"] != body["instance"]["ip"]);
                if body["type"] == "registerInstance" {
                    publishers.insert(self.id, vec![body["instance"].clone()]);
                } else {
                    publishers.remove(&self.id);
                }
                response["type"] = body["type"].clone();
                state.push_to_subscribers(&service);
            }
            "BatchInstanceRequest" => {
                let instances = body["instances"].as_array().unwrap().clone();
                state.services.entry(service.clone()).or_default().insert(self.id, instances);
                state.push_to_subscribers(&service);
            }
            "SubscribeServiceRequest" => {
                let outbox = state.streams[&self.id].clone();
                let subscribers = state.subscribers.entry(service.clone()).or_default();
                if body["subscribe"] == true {
                    subscribers.insert(self.id, outbox);
                } else {
                    subscribers.remove(&self.id);
                }
                response["serviceInfo"] = state.service_info_json(&service);
            }
            "ServiceQueryRequest" => response["serviceInfo"] = state.service_info_json(&service),
            "ServiceListRequest" => {
                let names: Vec<_> = state.services.keys().collect();
                let size = body["pageSize"].as_u64().unwrap() as usize;
                response["count"] = names.len().into();
                response["serviceNames"] = json!(&names[..names.len().min(size)]);
            }
            _ => return state.handle_config(kind, body, self.id),
        }
        let name = match kind {
            "ServiceQueryRequest" => "QueryServiceResponse".into(),
            _ => kind.replace("Request", "Response"),
        };
        (name, response)
    }

    async fn serve_stream(self, mut body: RecvStream, mut stream: SendStream<Bytes>) {
        let (outbox, mut queue) = mpsc::channel::<(String, Vec<u8>)>(STREAM_QUEUE_MAX);
        let subscribing = self.subscribing.clone();
        tokio::spawn(async move {
            while let Some((kind, body)) = queue.recv().await {
                let _guard = subscribing.lock().await;
                if kind == END_OF_STREAM {
                    let _ = stream.send_trailers(ok_trailers());
                    return;
                }
                let mut out = Vec::new();
                envelope::encode_message(&kind, "", &[], &body, &mut out);
                if stream.send_data(out.into(), false).is_err() {
                    return;
                }
            }
        });
        let mut bytes = BytesMut::new();
        while let Some(Ok(chunk)) = body.data().await {
            body.flow_control().release_capacity(chunk.len()).unwrap();
            bytes.extend_from_slice(&chunk);
            while let Some((message, used)) = envelope::split_message(&bytes).unwrap() {
                let message = envelope::decode(message).unwrap();
                let json: Value = serde_json::from_slice(message.body).unwrap();
                self.on_stream_message(message.kind, &json, &outbox);
                let _ = bytes.split_to(used);
            }
        }
        let _ = outbox.try_send((END_OF_STREAM.into(), Vec::new()));
    }

    fn on_stream_message(&self, kind: &str, body: &Value, outbox: &PushSender) {
        let mut state = self.state.lock().unwrap();
        if kind != "ConnectionSetupRequest" {
            state.acks.push(format!("{kind} {}", body["requestId"].as_str().unwrap_or("-")));
            return;
        }
        let application = body["labels"]["AppName"].as_str().unwrap_or_default();
        state.applications.insert(self.id, application.to_owned());
        state.streams.insert(self.id, outbox.clone());
        if state.negotiates && body.get("abilityTable").is_some() {
            let ack = br#"{"headers":{},"abilityTable":{"fuzzyWatch":true},"module":"internal"}"#;
            outbox.try_send(("SetupAckRequest".into(), ack.to_vec())).unwrap();
        }
    }
}

impl State {
    fn handle_config(&mut self, kind: &str, body: &Value, id: u64) -> (String, Value) {
        let mut response = json!({"resultCode": 200, "errorCode": 0, "success": true});
        let name = body["dataId"].as_str().unwrap_or_default().to_owned();
        let kind = match kind {
            "ConfigPublishRequest" => {
                let config = self.configs.entry(name.clone()).or_default();
                let content = body["content"].as_str().unwrap().to_owned();
                config.previous = std::mem::replace(&mut config.content, content);
                self.notifications += 1;
                if self.fault != RegistryFault::LostNotification
                    || !self.notifications.is_multiple_of(10)
                {
                    self.notify_config_listeners(&name);
                }
                "ConfigPublishResponse"
            }
            "ConfigRemoveRequest" => {
                self.configs.remove(&name);
                "ConfigRemoveResponse"
            }
            "ConfigBatchListenRequest" => {
                response["changedConfigs"] = self.handle_listen(body, id).into();
                "ConfigChangeBatchListenResponse"
            }
            "ConfigQueryRequest" => {
                self.handle_config_query(&name, &mut response);
                "ConfigQueryResponse"
            }
            _ => {
                let rejection = json!({"resultCode": 500, "errorCode": 302, "success": false});
                return ("ErrorResponse".into(), rejection);
            }
        };
        (kind.into(), response)
    }

    fn notify_config_listeners(&mut self, name: &str) {
        self.revision += 1;
        let body = json!({"headers": {}, "requestId": self.revision.to_string(), "dataId": name,
            "group": "DEFAULT_GROUP", "tenant": "public", "module": "config"});
        for outbox in self.configs[name].listeners.values() {
            let notice = ("ConfigChangeNotifyRequest".to_owned(), body.to_string().into_bytes());
            outbox.try_send(notice).unwrap();
        }
    }

    fn handle_listen(&mut self, body: &Value, id: u64) -> Vec<Value> {
        let mut changed = Vec::new();
        for context in body["configListenContexts"].as_array().unwrap() {
            let name = context["dataId"].as_str().unwrap();
            let config = self.configs.entry(name.to_owned()).or_default();
            config.listeners.insert(id, self.streams[&id].clone());
            if context["md5"] != hex::encode(Md5::digest(config.content.as_bytes())) {
                changed.push(json!({"dataId": name, "group": "DEFAULT_GROUP", "tenant": "public"}));
            }
        }
        changed
    }

    fn handle_config_query(&mut self, name: &str, response: &mut Value) {
        let Some(config) = self.configs.get(name) else {
            *response = json!({"resultCode": 500, "errorCode": 300, "success": false,
                "message": "config data not exist"});
            return;
        };
        self.queries += 1;
        let is_faulty = self.queries.is_multiple_of(10);
        let mut content = config.content.clone();
        if is_faulty && self.fault == RegistryFault::StaleContent && !config.previous.is_empty() {
            content = config.previous.clone();
        }
        response["md5"] = hex::encode(Md5::digest(content.as_bytes())).into();
        if is_faulty && self.fault == RegistryFault::WrongContent {
            content.pop();
            content.push('?');
        }
        response["content"] = content.into();
    }

    fn service_info_json(&self, service: &str) -> Value {
        let stored = self.services.get(service).into_iter().flat_map(|s| s.values().flatten());
        let mut hosts: Vec<_> = stored.cloned().collect();
        if self.fault == RegistryFault::WrongMetadata {
            hosts.iter_mut().for_each(|host| host["metadata"]["extra"] = "1".into());
        }
        json!({"name": service, "groupName": "DEFAULT_GROUP", "clusters": "", "cacheMillis": 10000,
            "hosts": hosts, "lastRefTime": self.revision, "checksum": "", "allIps": false,
            "reachProtectionThreshold": false, "valid": true})
    }

    fn push_to_subscribers(&mut self, service: &str) {
        self.revision += 1;
        let mut body = json!({"headers": {}, "requestId": self.revision.to_string(),
            "serviceInfo": self.service_info_json(service), "module": "naming"});
        let Some(subscribers) = self.subscribers.get(service) else { return };
        for outbox in subscribers.values() {
            self.pushes += 1;
            if self.pushes.is_multiple_of(10) && self.fault == RegistryFault::LostPush {
                continue;
            }
            if self.pushes.is_multiple_of(10) && self.fault == RegistryFault::StalePush {
                body["serviceInfo"]["lastRefTime"] = 0.into();
            }
            let is_faulty = self.pushes.is_multiple_of(10);
            let mut body = body.clone();
            if is_faulty && self.fault == RegistryFault::MissingHost {
                body["serviceInfo"]["hosts"].as_array_mut().unwrap().remove(0);
            }
            let push = ("NotifySubscriberRequest".to_owned(), body.to_string().into_bytes());
            if is_faulty && self.fault == RegistryFault::DuplicatePush {
                outbox.try_send(push.clone()).unwrap();
            }
            // A closed queue (disconnected subscriber) is fine; a full one is not.
            assert!(!matches!(outbox.try_send(push), Err(mpsc::error::TrySendError::Full(_))));
        }
    }
}

fn ok_trailers() -> HeaderMap {
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", "0".parse().unwrap());
    trailers
}

fn response_head() -> http::response::Builder {
    Response::builder().status(200).header("content-type", "application/grpc")
}
