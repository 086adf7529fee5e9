//! A simulated site: the real state machine, owner side and follower on each node, and one log.

use crate::follower::Follower;
use crate::publisher::Publisher;
use bytes::Bytes;
use nacre_proto::naming::Instance;
use nacre_proto::typed::site::WatchExportsResponse;
use nacre_shards::codec::Writer;
use nacre_shards::config::rules::ConfigSettings;
use nacre_shards::config::sharing::record::{Edit, Kind, Mode, Side};
use nacre_shards::config::sharing::sites::{Mirror, SiteEdit};
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::CommandReply;
use nacre_shards::durable::command::{Command, NamespaceDraft, Publish, Remove};
use nacre_shards::durable::naming::{EncodedInstance, NamingChange, ServiceRef};
use nacre_shards::durable::sharing::examples::{header, link, put_export_edit};
use nacre_shards::durable::state::ReplicatedState;
use nacre_shards::durable::{sharing, sites, version};
use nacre_shards::key::{ConfigName, Core, CoreMap, Home, ServiceKey};
use nacre_shards::message::call::ExistenceCheck;
use nacre_shards::message::checked_call::CheckedCall;
use nacre_shards::message::result::CallResult;
use nacre_shards::message::waiter::Waiter;
use nacre_shards::message::{CoreReply, CoreRequest};
use nacre_shards::naming::host::{Host, IdGenerator};
use nacre_shards::naming::rules::NamingSettings;
use nacre_shards::naming::view::Filter;
use nacre_shards::owner::{OwnerState, SendCredit};
use nacre_shards::time::Now;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

pub const PROD: &str = "prod";
pub const MIRROR: &str = "remote";
pub const ROLE: &str = "other-site";
pub const GROUP: &str = "g";

/// A stream from the other site to one node.
pub struct Stream {
    pub origin_node: usize,
    pub publisher: Publisher,
    pub in_flight: VecDeque<WatchExportsResponse>,
}

pub struct Node {
    state: ReplicatedState,
    owner: OwnerState,
    pub tables: Arc<Tables>,
    pub follower: Option<Follower>,
    pub stream: Option<Stream>,
}

impl Node {
    fn start(log: &[Bytes], now: Now) -> Self {
        let tables = Arc::new(Tables::default());
        let mut owner =
            OwnerState::new(Core(0), CoreMap { cores: 1 }, 1, NamingSettings::default());
        owner.set_tables(Arc::clone(&tables));

        let mut state = ReplicatedState::new(Arc::clone(&tables));
        log.iter().for_each(|command| _ = state.apply(1, command, &mut Vec::new()));
        state.finish_loading();
        tables.set_ready();

        let mut node = Self { state, owner, tables, follower: None, stream: None };
        node.run(now);
        node
    }

    /// Does what the node's core and its importer do between two events.
    pub fn run(&mut self, now: Now) {
        if let Some(mirror) = self.tables.sharing().rules().mirror(MIRROR) {
            let new = || Follower::new(Arc::clone(&self.tables), Arc::clone(mirror), now);
            self.follower.get_or_insert_with(new).set_mirror(Arc::clone(mirror), now);
        }

        self.owner.tick(now);
        while self.owner.has_pending_output() {
            self.owner.drain(now, &mut SendCredit::unbounded(1), &mut Vec::new());
        }
    }

    /// The ports of the instances that a client receives.
    pub fn ports(&mut self, namespace: &str, service: &str, now: Now) -> BTreeSet<u16> {
        let call = Box::new(CheckedCall::List {
            service: ServiceKey::new(namespace, GROUP, service).unwrap(),
            filter: Filter::all(),
            needs: ExistenceCheck::Nothing,
            poller: None,
        });
        let waiter = Waiter::for_ticket(Home(Core(0)), 1);
        let reply = self.owner.handle(now, Core(0), CoreRequest::ApiCall { waiter, call });
        if let CoreReply::ApiReply { result: CallResult::Rejected(_), .. } = reply {
            assert!(!self.tables.sharing().load().is_mirror_loaded(MIRROR), "{reply:?}");
            return BTreeSet::new();
        }
        let CoreReply::ApiReply { result: CallResult::Instances { view, .. }, .. } = reply else {
            panic!("{reply:?}")
        };

        let port = |json: &[u8]| {
            serde_json::from_slice::<serde_json::Value>(json).unwrap()["port"].as_u64()
        };
        view.enabled_hosts().map(|json| port(&json).unwrap() as u16).collect()
    }

    pub fn content(&self, namespace: &str, data_id: &str) -> Option<String> {
        let entry = self.tables.get(ConfigName { data_id, group: GROUP, namespace })?;
        Some(entry.formal.as_ref()?.content().into_owned())
    }
}

/// What a site has in its own namespace, and what it exports.
#[derive(Debug, Clone, Default)]
pub struct Model {
    pub ports: BTreeMap<String, BTreeSet<u16>>,
    pub contents: BTreeMap<String, String>,
    /// The name pattern of the exports of services and of configs.
    pub exports: [Option<&'static str>; 2],
}

pub struct Site {
    pub nodes: Vec<Node>,
    pub log: Vec<Bytes>,
    pub model: Model,
    pub cluster_id: String,
    pub leader: usize,
}

impl Site {
    /// A site that mirrors the other one, and merges the mirror into its own namespace.
    pub fn new(cluster_id: &str, origin_id: &str, delay_seconds: u32, now: Now) -> Self {
        let nodes = vec![Node::start(&[], now), Node::start(&[], now)];
        let (log, model) = Default::default();
        let mut site = Self { nodes, log, model, cluster_id: cluster_id.to_owned(), leader: 0 };

        let origin_cluster_id = origin_id.to_owned();
        let mirror = sites::examples::mirror(MIRROR, "other", &[PROD]);
        let mirror = Mirror { origin_cluster_id, delay_seconds, ..mirror };
        let mut link = link(header(Kind::Service, [PROD, "l", "*", "*"]), &[[MIRROR, ""]]);
        link.mode = Mode::Merge;

        let draft = NamespaceDraft { at_ms: 1, id: PROD, name: PROD, description: "" };
        for command in [
            Command::RaiseVersion { version: version::SUPPORTED }.encode(),
            Command::CreateNamespace(draft).encode(),
            sites::edit_command(&sites::examples::put_site("other")),
            sites::edit_command(&SiteEdit::PutMirror { mirror }),
            sharing::edit_command(None, Edit::PutLink { link }),
        ] {
            site.commit_ok(command, now);
        }
        site
    }

    pub fn commit(&mut self, command: Bytes, now: Now) -> CommandReply {
        let mut replies = Vec::new();
        for node in &mut self.nodes {
            replies.push(node.state.apply(1, &command, &mut Vec::new()));
            node.state.swap_tables();
            node.run(now);
        }
        self.log.push(command);
        replies.remove(0)
    }

    fn commit_ok(&mut self, command: Bytes, now: Now) {
        let reply = self.commit(command, now);
        assert!(matches!(reply, CommandReply::Done { .. }), "{reply:?}");
    }

    pub fn restart(&mut self, node: usize, now: Now) {
        self.nodes[node] = Node::start(&self.log, now);
    }

    pub fn set_instance(&mut self, name: &str, port: u16, is_registered: bool, now: Now) {
        let service = ServiceRef { namespace: PROD, group: GROUP, service: name };
        let ip = "127.0.0.1";
        let instance = Instance { ip: Some(ip.into()), port: port.into(), ..Instance::default() };
        let key = ServiceKey::new(PROD, GROUP, name).unwrap();
        let mut encoded = Writer::default();
        Host::new(&instance, &key, &mut IdGenerator::new(Core(0)), now).encode(&mut encoded);
        let encoded = encoded.finish();

        let ports = self.model.ports.entry(name.to_owned()).or_default();
        let change = if is_registered {
            ports.insert(port);
            NamingChange::Register { service, instance: EncodedInstance(&encoded) }
        } else {
            ports.remove(&port);
            NamingChange::Deregister { service, ip, port: port.into() }
        };
        self.commit_ok(Command::Naming(change).encode(), now);
    }

    pub fn set_config(&mut self, data_id: &str, content: Option<&str>, now: Now) {
        let name = ConfigName { data_id, group: GROUP, namespace: PROD };
        let (at_ms, limits) = (now.unix_ms, ConfigSettings::default().limits());

        let command = if let Some(content) = content {
            self.model.contents.insert(data_id.to_owned(), content.to_owned());
            Command::Publish(Publish::new(at_ms, limits, name, content))
        } else {
            self.model.contents.remove(data_id);
            Command::Remove(Remove {
                at_ms,
                limits,
                name,
                gray: "",
                source_user: "",
                source_ip: "",
            })
        };
        self.commit_ok(command.encode(), now);
    }

    /// Sets the export to the other site. A second export gives everything to a third role.
    pub fn set_export(&mut self, kind: Kind, pattern: Option<&'static str>, now: Now) {
        let put = |name: &str, pattern, role: &str| {
            put_export_edit(header(kind, [PROD, name, "*", pattern]), &[&format!("role:{role}")])
        };
        let third = put(&format!("third-{}", kind.name()), "*", "third");
        self.commit_ok(sharing::edit_command(None, third), now);

        let exported = &mut self.model.exports[usize::from(kind == Kind::Config)];
        let name = kind.name().to_owned();
        let edit = match (std::mem::replace(exported, pattern), pattern) {
            (_, Some(pattern)) => put(&name, pattern, ROLE),
            (Some(_), None) => Edit::Delete { side: Side::Export, namespace: PROD.into(), name },
            (None, None) => return,
        };
        self.commit_ok(sharing::edit_command(None, edit), now);
    }

    pub fn edit_mirror(&mut self, now: Now, edit: impl FnOnce(&mut Mirror)) {
        let rules = self.nodes[0].tables.sharing().rules();
        let mut mirror = Mirror::clone(rules.mirror(MIRROR).unwrap());
        edit(&mut mirror);
        self.commit_ok(sites::edit_command(&SiteEdit::PutMirror { mirror }), now);
    }
}
