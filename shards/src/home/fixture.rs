//! Test fixture: the `HomeState` of core 0. The test simulates core 1, which owns all services.

use crate::home::HomeState;
use crate::home::push::subscription::Stage;
use crate::home::turn::Turn;
use crate::key::{ConnKey, Core, CoreMap, Home, Owner, ServiceKey};
use crate::message::body::Body;
use crate::message::effect::{Effect, Effects};
use crate::message::reset::{Destination, Redirect, RedirectScope};
use crate::message::waiter::Waiter;
use crate::message::{CoreReply, CoreRequest, Message};
use crate::naming::view::{Filter, View, ViewParams};
use crate::settings::Settings;
use crate::time::Now;
use ahash::RandomState;
use nacre_proto::link::ConnectionSetupRequest;
use nacre_proto::naming::{
    Instance, InstanceRequest, ServiceQueryRequest, SubscribeServiceRequest,
};
use nacre_proto::request::Request;
use nacre_proto::text::{Flags, Pairs};
use std::collections::VecDeque;
use std::sync::Arc;

pub const OWNER: Core = Core(1);

pub struct Fixture {
    pub home: HomeState,
    pub now_ms: u64,
    pub stalled_ms: u64,
}

impl Fixture {
    pub fn new(settings: Settings) -> Self {
        let mut core = Self::new_unstarted(settings);
        assert_eq!(core.handle(Message::Started), []);
        core
    }

    pub fn new_unstarted(settings: Settings) -> Self {
        let hasher = RandomState::with_seed(7);
        let home = HomeState::new(Core(0), CoreMap { cores: 2 }, settings, hasher, Arc::default());
        Self { home, now_ms: 1_000, stalled_ms: 0 }
    }

    pub fn turn(&mut self, action: impl FnOnce(&mut HomeState, &mut Turn<'_>)) -> Vec<Effect> {
        let mut effects = Effects::default();
        let mut local = VecDeque::new();
        let now = Now { tick_ms: self.now_ms, unix_ms: 1_700_000_000_000 + self.now_ms };
        let run_time_ms = self.now_ms - self.stalled_ms;
        action(
            &mut self.home,
            &mut Turn { now, run_time_ms, effects: &mut effects, local: &mut local },
        );
        assert!(local.is_empty(), "the fixture's services are owned by core 1");
        effects.list
    }

    pub fn handle(&mut self, message: Message<'_>) -> Vec<Effect> {
        self.turn(|home, turn| home.handle(message, turn))
    }

    pub fn drain(&mut self) -> Vec<Effect> {
        self.turn(|home, turn| home.drain(usize::MAX, turn))
    }

    /// Advances the clock in 16 ms steps; each step runs the timers and sends queued messages.
    pub fn advance(&mut self, ms: u64) -> Vec<Effect> {
        let mut all = Vec::new();
        let end = self.now_ms + ms;
        while self.now_ms < end {
            self.now_ms = (self.now_ms + 16).min(end);
            all.extend(self.turn(|home, turn| home.tick(turn)));
            all.extend(self.drain());
        }
        all
    }

    pub fn connect(&mut self, slot: u32) -> ConnKey {
        let conn = conn_key(slot);
        let peer = "10.0.0.7:5000".parse().unwrap();
        assert_eq!(self.handle(Message::Connected { conn, peer, id_ms: 42 }), []);
        conn
    }

    pub fn set_up(&mut self, conn: ConnKey, module: &str, abilities: bool) -> Vec<Effect> {
        let setup = setup("sdk", module, abilities);
        self.handle(Message::Setup { conn, client_ip: "192.0.2.2", setup })
    }

    pub fn connect_client(&mut self, slot: u32) -> ConnKey {
        let conn = self.connect(slot);
        assert_eq!(self.set_up(conn, "naming", false), []);
        conn
    }

    pub fn call(&mut self, conn: ConnKey, stream: u32, request: Request<'_>) -> Vec<Effect> {
        let request = Ok(Some(request));
        self.handle(Message::Call { conn, stream, app: None, author: None, tag: None, request })
    }

    pub fn subscribe(&mut self, conn: ConnKey, service: &ServiceKey, on: bool) -> Vec<Effect> {
        self.call(conn, 9, subscribe(service, on, ""))
    }

    pub fn register(&mut self, conn: ConnKey, service: &ServiceKey, kind: &str) -> Vec<Effect> {
        self.call(conn, 7, register(service, kind))
    }

    pub fn redirect(&mut self, clients: RedirectScope, to: Destination) -> Vec<Effect> {
        let reset = Redirect { clients, to };
        self.turn(|home, turn| _ = home.cx.conns.redirect(&mut home.cx.env, reset, turn))
    }

    pub fn ack(&mut self, conn: ConnKey, request_id: u64, accepted: bool) -> Vec<Effect> {
        self.handle(Message::Ack { conn, request_id, accepted })
    }

    pub fn deliver_reply(&mut self, core_reply: CoreReply) -> Vec<Effect> {
        self.handle(Message::CoreReply { from: OWNER, core_reply })
    }

    pub fn confirm_subscribe(
        &mut self,
        conn: ConnKey,
        key: &ServiceKey,
        revision: u64,
    ) -> Vec<Effect> {
        let waiter = Waiter { conn, stream: 9 };
        let (service, filter) = (key.clone(), Box::new(Filter::all()));
        let view = view(key, revision);
        self.deliver_reply(CoreReply::Subscribed {
            waiter,
            service,
            filter,
            view,
            may_be_outdated: false,
            awaits_mirror: false,
        })
    }

    pub fn notify_service_changed(&mut self, key: &ServiceKey, revision: u64) -> Vec<Effect> {
        self.deliver_reply(CoreReply::ViewChanged {
            service: key.clone(),
            view: view(key, revision),
        })
    }

    /// Connects a naming client that subscribes, receives revision 1 and acks the first push.
    pub fn connect_subscriber(&mut self, slot: u32, service: &ServiceKey) -> ConnKey {
        let conn = self.connect_client(slot);
        self.subscribe(conn, service, true);
        single_reply(&self.confirm_subscribe(conn, service, 1));
        let id = pushes(&self.send_first_push(conn, service))[0].0;
        assert_eq!(self.ack(conn, id, true), []);
        conn
    }

    /// Triggers the first push after a subscription, skipping its usual delay.
    pub fn send_first_push(&mut self, conn: ConnKey, service: &ServiceKey) -> Vec<Effect> {
        let subscriptions = &mut self.home.subscriptions;
        let index = subscriptions.find(conn.slot, service).expect("it subscribed");
        let subscription = subscriptions.record_mut(index);
        assert_eq!((subscription.must_push, subscription.stage), (true, Stage::Delayed));
        subscription.stage = Stage::Idle;
        subscriptions.queue_push_check(index);
        self.drain()
    }
}

pub fn conn_key(slot: u32) -> ConnKey {
    ConnKey { home: Home(Core(0)), slot, generation: 1 }
}

pub fn setup(source: &str, module: &str, abilities: bool) -> ConnectionSetupRequest<'static> {
    let label = |key: &'static str, value: &str| (key.into(), value.to_owned().into());
    ConnectionSetupRequest {
        client_version: Some("Nacos-Java-Client:v3.1.1".into()),
        tenant: None,
        labels: Pairs(vec![label("source", source), label("module", module)]),
        ability_table: abilities.then(Flags::default),
    }
}

/// The n-th service owned by core 1.
pub fn service(n: usize) -> ServiceKey {
    let map = CoreMap { cores: 2 };
    (0..)
        .map(|n| ServiceKey::from_valid("public", "DEFAULT_GROUP", &format!("orders-{n}")))
        .filter(|key| map.owner(key) == Owner(OWNER))
        .nth(n)
        .expect("core 1 owns half of all names")
}

pub fn register(service: &ServiceKey, kind: &str) -> Request<'static> {
    Request::Instance(InstanceRequest {
        namespace: Some(service.namespace().to_owned().into()),
        service_name: Some(service.service().to_owned().into()),
        group_name: Some(service.group().to_owned().into()),
        operation: Some(kind.to_owned().into()),
        instance: Some(Instance {
            ip: Some("192.0.2.10".into()),
            port: 8080,
            ..Default::default()
        }),
    })
}

pub fn subscribe(service: &ServiceKey, on: bool, clusters: &str) -> Request<'static> {
    Request::SubscribeService(SubscribeServiceRequest {
        namespace: Some(service.namespace().to_owned().into()),
        service_name: Some(service.service().to_owned().into()),
        group_name: Some(service.group().to_owned().into()),
        subscribe: on,
        clusters: Some(clusters.to_owned().into()),
    })
}

pub fn query(service: &ServiceKey) -> Request<'static> {
    Request::ServiceQuery(ServiceQueryRequest {
        service_name: Some(service.service().to_owned().into()),
        ..Default::default()
    })
}

pub fn view(service: &ServiceKey, revision: u64) -> Arc<View> {
    let hasher = RandomState::with_seed(7);
    let frame = ViewParams { service, revision, cache_ms: 10_000, metadata: None, hasher: &hasher };
    Arc::new(View::build(&frame, std::iter::empty()))
}

/// A change of a service whose push the owner core has scheduled for `due_ms`.
pub fn merged_change(service: &ServiceKey, revision: u64, due_ms: u64) -> CoreReply {
    let mut view = view(service, revision);
    Arc::get_mut(&mut view).unwrap().push_due_ms = due_ms;
    CoreReply::ViewChanged { service: service.clone(), view }
}

pub fn body_text(body: &Body) -> String {
    String::from_utf8(body.json.chunks().concat()).unwrap()
}

/// Returns the request id, connection and `lastRefTime` (0 if absent) of each push in `effects`.
pub fn pushes(effects: &[Effect]) -> Vec<(u64, ConnKey, u64)> {
    let push = |effect: &Effect| match effect {
        Effect::Push { conn, body } => {
            let text = body_text(body);
            Some((
                number_after(&text, "\"requestId\":\""),
                *conn,
                number_after(&text, "\"lastRefTime\":"),
            ))
        }
        _ => None,
    };
    effects.iter().filter_map(push).collect()
}

fn number_after(text: &str, before: &str) -> u64 {
    let Some(at) = text.find(before) else { return 0 };
    let digits: String =
        text[at + before.len()..].chars().take_while(char::is_ascii_digit).collect();
    digits.parse().unwrap()
}

pub fn requests(effects: &[Effect]) -> Vec<&CoreRequest> {
    let core_request = |effect| match effect {
        &Effect::CoreRequest { to, ref core_request } => {
            assert_eq!(to, Owner(OWNER));
            Some(core_request)
        }
        _ => None,
    };
    effects.iter().filter_map(core_request).collect()
}

/// Returns the type, text and delay of the single response in `effects`.
pub fn single_reply(effects: &[Effect]) -> (&'static str, String, u32) {
    match effects {
        [Effect::Reply { body, delay_ms, .. }] => (body.kind, body_text(body), *delay_ms),
        other => panic!("expected one response, not {other:?}"),
    }
}
