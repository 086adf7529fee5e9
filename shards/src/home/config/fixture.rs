//! A test node with two cores: the home side of core 0, and the replicated state of core 1, the
//! Raft core. Tests apply commands to that state themselves.

use crate::durable::answer::CommandReply;
use crate::durable::state::ReplicatedState;
use crate::home::fixture::{Fixture, OWNER, requests, setup};
use crate::key::ConnKey;
use crate::message::body::Body;
use crate::message::effect::Effect;
use crate::message::{CoreReply, CoreRequest, Message};
use crate::settings::Settings;
use crate::validate;
use nacre_proto::request::{Kind, Request};
use serde_json::Value;

pub struct ConfigFixture {
    pub core: Fixture,
    pub state: ReplicatedState,
}

impl ConfigFixture {
    pub fn new(settings: Settings) -> Self {
        let mut node = Self::before_replay(settings);
        node.finish_replay();
        node
    }

    pub fn before_replay(settings: Settings) -> Self {
        let core = Fixture::new(settings);
        let tables = core.home.cx.env.tables.clone();
        Self { core, state: ReplicatedState::new(tables) }
    }

    pub fn finish_replay(&mut self) {
        self.state.finish_loading();
        self.state.tables().set_ready();
    }

    pub fn connect_client(&mut self, slot: u32) -> ConnKey {
        self.connect_client_with(slot, "192.0.2.2", &[])
    }

    pub fn connect_client_with(
        &mut self,
        slot: u32,
        client_ip: &str,
        labels: &[(&'static str, &'static str)],
    ) -> ConnKey {
        let conn = self.core.connect(slot);
        let mut setup = setup("sdk", "config", false);
        setup.labels.0.extend(labels.iter().map(|(key, value)| ((*key).into(), (*value).into())));
        assert_eq!(self.core.handle(Message::Setup { conn, client_ip, setup }), []);
        conn
    }

    pub fn call(&mut self, conn: ConnKey, kind: Kind, json: &str) -> Vec<Effect> {
        self.call_tagged(conn, kind, None, json)
    }

    pub fn call_tagged(
        &mut self,
        conn: ConnKey,
        kind: Kind,
        tag: Option<&str>,
        json: &str,
    ) -> Vec<Effect> {
        let request = Ok(Request::parse(kind, json.as_bytes()).unwrap());
        self.core.handle(Message::Call { conn, stream: 5, app: None, author: None, tag, request })
    }

    pub fn request(&mut self, conn: ConnKey, kind: Kind, json: &str) -> Value {
        single_reply_json(&self.call(conn, kind, json))
    }

    /// Applies the proposals among the effects, and delivers the changes and replies to core 0.
    /// Returns the resulting effects.
    pub fn apply_proposals(&mut self, effects: &[Effect]) -> Vec<Effect> {
        let mut replies = Vec::new();
        for core_request in requests(effects) {
            let CoreRequest::Propose { waiter, purpose, command } = core_request else {
                panic!("{core_request:?}")
            };
            let outcome = Ok(self.state.apply(1, command, &mut Vec::new()));
            replies.push(CoreReply::ProposalDone { waiter: *waiter, purpose: *purpose, outcome });
        }
        let changes = self.state.swap_tables();
        self.core.turn(|home, turn| home.listeners.share_changes(&changes, turn.now));
        let mut all = self.core.handle(Message::CoreReply {
            from: OWNER,
            core_reply: CoreReply::ConfigChangeNotice { changes },
        });
        for core_reply in replies {
            all.extend(self.core.deliver_reply(core_reply));
        }
        all.extend(self.core.drain());
        all
    }

    /// Publishes formal content without a client connection. Returns the effects on core 0.
    pub fn publish(&mut self, data_id: &str, content: &str) -> Vec<Effect> {
        self.publish_with(data_id, content, "")
    }

    pub fn publish_with(&mut self, data_id: &str, content: &str, members: &str) -> Vec<Effect> {
        let json = format!(
            r#"{{"dataId":"{data_id}","group":"g","content":"{content}","additionMap":{{{members}}}}}"#
        );
        self.commit_request(Kind::ConfigPublish, &json)
    }

    pub fn publish_in(&mut self, group: &str, data_id: &str, content: &str) -> Vec<Effect> {
        let json = format!(r#"{{"dataId":"{data_id}","group":"{group}","content":"{content}"}}"#);
        self.commit_request(Kind::ConfigPublish, &json)
    }

    pub fn remove(&mut self, data_id: &str) -> Vec<Effect> {
        let json = format!(r#"{{"dataId":"{data_id}","group":"g"}}"#);
        self.commit_request(Kind::ConfigRemove, &json)
    }

    fn commit_request(&mut self, kind: Kind, json: &str) -> Vec<Effect> {
        use crate::time::Now;
        use crate::validate::config::Caller;
        let now = Now { tick_ms: 1, unix_ms: 1_795_264_950_755 };
        let caller = Caller { client_ip: "192.0.2.9", user: "", now };
        let rules = &self.core.home.cx.env.settings.config;
        let command = match Request::parse(kind, json.as_bytes()).unwrap().unwrap() {
            Request::ConfigPublish(request) => {
                validate::config::publish(&request, None, self.state.tables(), rules, caller)
            }
            Request::ConfigRemove(request) => {
                validate::config::removal_command(&request, self.state.tables(), rules, caller)
            }
            other => panic!("{other:?}"),
        };
        let reply = self.state.apply(1, &command.unwrap(), &mut Vec::new());
        assert!(matches!(reply, CommandReply::Done { .. }), "{reply:?}");
        self.apply_proposals(&[])
    }

    pub fn listen(&mut self, conn: ConnKey, data_id: &str, tenant: &str, md5: &str) -> Value {
        let json = format!(
            r#"{{"configListenContexts":[{{"dataId":"{data_id}","group":"g","tenant":{tenant},
            "md5":"{md5}"}}]}}"#
        );
        self.request(conn, Kind::ConfigBatchListen, &json)
    }
}

fn body_json(body: &Body) -> Value {
    serde_json::from_slice(&body.json.chunks().concat()).unwrap()
}

pub fn single_reply_json(effects: &[Effect]) -> Value {
    let mut replies = effects.iter().filter_map(|effect| match effect {
        Effect::Reply { body, .. } => Some(body_json(body)),
        _ => None,
    });
    let reply = replies.next().unwrap_or_else(|| panic!("no answer in {effects:?}"));
    assert!(replies.next().is_none());
    reply
}

/// The pushes among the effects: connection, type, JSON.
pub fn pushes(effects: &[Effect]) -> Vec<(ConnKey, &'static str, Value)> {
    let push = |effect: &Effect| match effect {
        Effect::Push { conn, body } => Some((*conn, body.kind, body_json(body))),
        _ => None,
    };
    effects.iter().filter_map(push).collect()
}

pub fn request_id(push: &(ConnKey, &'static str, Value)) -> u64 {
    push.2["requestId"].as_str().unwrap().parse().unwrap()
}
