//! A simulated client: its requests, what it has received, and the checks of each message.

use crate::key::{ConnKey, Core, ServiceKey};
use crate::sim::configs::{self, ClientConfigs};
use crate::sim::reading::{DecodedMessage, List};
use crate::sim::shadow::ExpectedState;
use nacre_proto::naming::{self as wire, FuzzyWatchRequest, ServiceListRequest};
use nacre_proto::request::Request;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

#[derive(Debug, Clone)]
pub enum Op {
    Health,
    Register(ServiceKey, Instance),
    Batch(ServiceKey, Vec<Instance>),
    Deregister(ServiceKey),
    Subscribe(ServiceKey, &'static str),
    Unsubscribe(ServiceKey),
    Query(ServiceKey, &'static str),
    List(&'static str, &'static str),
    /// A naming fuzzy watch: the pattern, and the names already known (`None` the first time).
    Watch(&'static str, Option<Vec<String>>),
    Cancel(&'static str),
    /// Publishes (dataId, content). Each content is unique in the run.
    ConfigPublish(String, String),
    ConfigRemove(String),
    /// Queries a dataId. The response must have at least the config version with this index.
    ConfigQuery(String, usize),
    /// Listens to a dataId. The second field is the content that the client has cached.
    ConfigListen(String, Option<String>),
    ConfigUnlisten(String),
    /// A config fuzzy watch: the pattern, and the names already known (`None` for the first watch).
    ConfigWatch(&'static str, Option<Vec<String>>),
    ConfigCancel(&'static str),
}

/// A service instance whose ip and port are unique in the run.
#[derive(Debug, Clone)]
pub struct Instance {
    pub ip: String,
    pub port: u16,
    pub cluster: &'static str,
    pub enabled: bool,
}

impl Instance {
    /// Formats the instance as `ip:port:cluster`, the key by which instances are compared.
    pub fn id(&self) -> String {
        format!("{}:{}:{}", self.ip, self.port, self.cluster)
    }

    pub fn to_wire(&self) -> wire::Instance<'static> {
        wire::Instance {
            ip: Some(self.ip.clone().into()),
            port: i64::from(self.port),
            cluster_name: Some(self.cluster.into()),
            enabled: self.enabled,
            ..Default::default()
        }
    }
}

impl Op {
    pub fn to_request(&self) -> Request<'static> {
        if let Some(request) = configs::to_config_request(self) {
            return request;
        }
        match self {
            Op::Health => Request::HealthCheck,
            Op::Register(service, instance) => Request::Instance(wire::InstanceRequest {
                instance: Some(instance.to_wire()),
                ..instance_request(service, "registerInstance")
            }),
            Op::Deregister(service) => {
                Request::Instance(instance_request(service, "deregisterInstance"))
            }
            Op::Batch(service, instances) => Request::BatchInstance(wire::BatchInstanceRequest {
                namespace: Some(service.namespace().to_owned().into()),
                service_name: Some(service.service().to_owned().into()),
                group_name: Some(service.group().to_owned().into()),
                operation: Some("batchRegisterInstance".into()),
                instances: Some(instances.iter().map(Instance::to_wire).collect()),
            }),
            Op::Subscribe(service, clusters) => subscribe_request(service, clusters, true),
            Op::Unsubscribe(service) => subscribe_request(service, "", false),
            Op::Query(service, cluster) => Request::ServiceQuery(wire::ServiceQueryRequest {
                namespace: Some(service.namespace().to_owned().into()),
                service_name: Some(service.service().to_owned().into()),
                group_name: Some(service.group().to_owned().into()),
                cluster: Some((*cluster).into()),
                ..Default::default()
            }),
            Op::List(namespace, group) => Request::ServiceList(ServiceListRequest {
                namespace: Some((*namespace).into()),
                group_name: Some((*group).into()),
                page_no: 1,
                page_size: 1_000,
                ..Default::default()
            }),
            Op::Watch(pattern, known) => Request::NamingFuzzyWatch(FuzzyWatchRequest {
                group_key_pattern: Some((*pattern).into()),
                received_group_keys: known
                    .as_ref()
                    .map(|known| known.iter().map(|name| name.clone().into()).collect()),
                watch_type: Some("WATCH".into()),
                initializing: known.is_none(),
                ..Default::default()
            }),
            Op::Cancel(pattern) => Request::NamingFuzzyWatch(FuzzyWatchRequest {
                group_key_pattern: Some((*pattern).into()),
                watch_type: Some("CANCEL_WATCH".into()),
                ..Default::default()
            }),
            other => unreachable!("{other:?} is of the config module"),
        }
    }

    fn subscribed_service(&self) -> Option<&ServiceKey> {
        match self {
            Op::Subscribe(service, _) | Op::Unsubscribe(service) => Some(service),
            _ => None,
        }
    }
}

fn instance_request(service: &ServiceKey, kind: &'static str) -> wire::InstanceRequest<'static> {
    wire::InstanceRequest {
        namespace: Some(service.namespace().to_owned().into()),
        service_name: Some(service.service().to_owned().into()),
        group_name: Some(service.group().to_owned().into()),
        operation: Some(kind.into()),
        instance: Some(wire::Instance::default()),
    }
}

fn subscribe_request(service: &ServiceKey, clusters: &'static str, on: bool) -> Request<'static> {
    Request::SubscribeService(wire::SubscribeServiceRequest {
        namespace: Some(service.namespace().to_owned().into()),
        service_name: Some(service.service().to_owned().into()),
        group_name: Some(service.group().to_owned().into()),
        subscribe: on,
        clusters: Some(clusters.into()),
    })
}

#[derive(Debug)]
pub enum ServerMessage {
    Reply(u32, DecodedMessage),
    Push(DecodedMessage),
    Lost,
}

#[derive(Debug)]
pub struct Session {
    pub conn: ConnKey,
    pub core: Core,
    pub set_up: bool,
    pub is_reading: bool,
    /// True while the client neither reads nor sends.
    pub frozen: bool,
    pub unread: VecDeque<ServerMessage>,
    /// True if the server has been notified that this client has stopped reading.
    pub congested: bool,
    /// Arrival time of the last message in each direction, used to keep messages in order.
    pub to_server_ms: u64,
    pub to_client_ms: u64,
    pub stream: u32,
    pub calls: BTreeMap<u32, Op>,
    /// For each pending subscribe request, the instances whose removal any client had seen
    /// acknowledged before it was sent.
    pub withdrawn_before: BTreeMap<u32, BTreeSet<String>>,
    pub expected: ExpectedState,
    pub lists: BTreeMap<ServiceKey, ReceivedList>,
    pub known_names: BTreeMap<&'static str, BTreeSet<String>>,
    pub configs: ClientConfigs,
    last_id: u64,
}

#[derive(Debug, Clone)]
pub struct ReceivedList {
    pub list: List,
    /// The lowest revision that a later list may have. Pushes and query responses both raise it.
    min_revision: u64,
    pub pushes: u64,
}

#[derive(Debug)]
pub enum Reaction {
    Nothing,
    /// Acknowledges the push, unless an injected fault prevents that.
    Ack(u64),
    /// Acknowledges a detection or reset request, regardless of faults.
    AlwaysAck(u64),
    /// The client received a response on this HTTP/2 stream.
    Responded(u32),
    /// Acknowledges the push, unless an injected fault prevents it, and then sends the requests.
    AckAndSend(u64, Vec<Op>),
    SendLater(Vec<Op>),
}

impl Session {
    pub fn new(conn: ConnKey, core: Core, now_ms: u64) -> Self {
        Self {
            conn,
            core,
            set_up: false,
            is_reading: true,
            frozen: false,
            unread: VecDeque::new(),
            congested: false,
            to_server_ms: now_ms,
            to_client_ms: now_ms,
            stream: 0,
            calls: BTreeMap::new(),
            withdrawn_before: BTreeMap::new(),
            expected: ExpectedState::default(),
            lists: BTreeMap::new(),
            known_names: BTreeMap::new(),
            configs: ClientConfigs::default(),
            last_id: 0,
        }
    }

    /// Handles a server message. Returns an error if a correct server would never have sent it.
    pub fn handle_message(
        &mut self,
        wire: &ServerMessage,
        names: &[ServiceKey],
    ) -> Result<Reaction, String> {
        match wire {
            ServerMessage::Lost => Ok(Reaction::Nothing),
            ServerMessage::Reply(stream, read) => self.handle_reply(*stream, read, names),
            ServerMessage::Push(read) => self.handle_push(read, names),
        }
    }

    fn handle_reply(
        &mut self,
        stream: u32,
        decoded: &DecodedMessage,
        names: &[ServiceKey],
    ) -> Result<Reaction, String> {
        let Some(op) = self.calls.remove(&stream) else {
            return Err(format!("a response on stream {stream} without a request"));
        };
        let more = configs::on_response(self, &op, decoded);
        if !more.is_empty() {
            return Ok(Reaction::SendLater(more));
        }
        if matches!(op, Op::ConfigQuery(..)) && decoded.error_code() == 300 {
            return Ok(Reaction::Responded(stream));
        }
        if !decoded.is_success() {
            return match decoded.error_code() {
                300 | 301 | 503 => Ok(Reaction::Responded(stream)),
                _ => Err(format!("{op:?} was refused: {}", decoded.json)),
            };
        }
        self.expected.apply_op(&op);
        let list = decoded.instance_list();
        match (&op, list) {
            (Op::Subscribe(..), Some(list)) => {
                let withdrawn = self.withdrawn_before.remove(&stream).unwrap_or_default();
                if let Some(instance) = list.hosts.intersection(&withdrawn).next() {
                    return Err(format!("{op:?} lists {instance}, whose removal was acknowledged"));
                }
                self.handle_list(list, names, 0)?;
            }
            (Op::Unsubscribe(service), _) => _ = self.lists.remove(service),
            (Op::Query(service, _), Some(list)) => {
                if let Some(seen) = self.lists.get_mut(service) {
                    if list.revision < seen.min_revision {
                        return Err(format!(
                            "a query of {service:?} goes back from revision {} to {}",
                            seen.min_revision, list.revision
                        ));
                    }
                    seen.min_revision = list.revision;
                }
            }
            (Op::Watch(pattern, known), _) => {
                let initial = || known.iter().flatten().cloned().collect();
                if known.is_none() {
                    self.known_names.insert(pattern, BTreeSet::new());
                } else {
                    self.known_names.entry(pattern).or_insert_with(initial);
                }
            }
            (Op::Cancel(pattern), _) => _ = self.known_names.remove(pattern),
            _ => {}
        }
        Ok(Reaction::Responded(stream))
    }

    fn handle_push(
        &mut self,
        decoded: &DecodedMessage,
        names: &[ServiceKey],
    ) -> Result<Reaction, String> {
        let Some(id) = decoded.request_id() else {
            return match decoded.kind {
                "SetupAckRequest" => Ok(Reaction::Nothing),
                kind => Err(format!("{kind} without a requestId")),
            };
        };
        if id <= self.last_id {
            return Err(format!("push id {id} after {}", self.last_id));
        }
        self.last_id = id;
        if let Some(more) = configs::on_push(self, decoded)? {
            return Ok(Reaction::AckAndSend(id, more));
        }
        match decoded.kind {
            "NotifySubscriberRequest" => {
                let list = decoded.instance_list().ok_or("a push without a list")?;
                self.handle_list(list, names, 1)?;
                Ok(Reaction::Ack(id))
            }
            "ClientDetectionRequest" | "ConnectResetRequest" => Ok(Reaction::AlwaysAck(id)),
            "NamingFuzzyWatchSyncRequest" => {
                let pattern = decoded.string_field("groupKeyPattern");
                if let Some((_, known)) =
                    self.known_names.iter_mut().find(|(key, _)| **key == pattern)
                {
                    apply_name_changes(known, &decoded.fuzzy_changes());
                }
                Ok(Reaction::Ack(id))
            }
            "NamingFuzzyWatchChangeNotifyRequest" => {
                let contexts = decoded.fuzzy_changes();
                for (pattern, known) in &mut self.known_names {
                    let matching: Vec<_> = contexts
                        .iter()
                        .filter(|(name, _)| matches_pattern(pattern, name))
                        .collect();
                    apply_name_changes(known, matching);
                }
                Ok(Reaction::Ack(id))
            }
            kind => Err(format!("an unexpected push: {kind}")),
        }
    }

    /// Handles an instance list. `pushes` is 1 for a push, and 0 for a subscribe response.
    fn handle_list(&mut self, list: List, names: &[ServiceKey], pushes: u64) -> Result<(), String> {
        let service = names.iter().find(|name| name.grouped() == list.grouped);
        let Some(service) = service else { return Err(format!("a list of {}", list.grouped)) };
        let is_pending = self.calls.values().any(|op| op.subscribed_service() == Some(service));
        if pushes > 0 && !is_pending && !self.expected.subscriptions.contains_key(service) {
            return Err(format!("a push of {service:?} without a subscription"));
        }
        let before = self.lists.get(service);
        let floor = before.map_or(0, |seen| seen.min_revision);
        if list.revision < floor {
            return Err(format!(
                "{service:?} goes back from revision {floor} to {}",
                list.revision
            ));
        }
        let pushes = pushes + before.map_or(0, |seen| seen.pushes);
        self.lists
            .insert(service.clone(), ReceivedList { min_revision: list.revision, list, pushes });
        Ok(())
    }
}

fn apply_name_changes<'a>(
    known: &mut BTreeSet<String>,
    contexts: impl IntoIterator<Item = &'a (String, bool)>,
) {
    for (name, is_added) in contexts {
        if *is_added {
            known.insert(name.clone());
        } else {
            known.remove(name);
        }
    }
}

/// Matches a name against a fuzzy watch pattern, of the kinds that the simulation uses.
pub fn matches_pattern(pattern: &str, name: &str) -> bool {
    let pattern: Vec<_> = pattern.split(">>").collect();
    let name: Vec<_> = name.split("@@").collect();
    pattern.len() == name.len()
        && pattern.iter().zip(&name).all(|(pattern, name)| match pattern.strip_suffix('*') {
            Some(start) => name.starts_with(start),
            None => pattern == name,
        })
}
