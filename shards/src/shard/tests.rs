use super::*;
use crate::home::fixture::{body_text, conn_key, pushes, register, setup, subscribe};
use crate::key::{ConnKey, Owner, ServiceKey};
use crate::limits::PUSHES_PER_TURN_MAX;
use crate::message::CoreReply;
use crate::message::SubscribeRequest;
use crate::message::effect::CloseReason;
use crate::time::Lag;
use nacre_proto::request::Request;

fn now(tick_ms: u64) -> Now {
    Now { tick_ms, unix_ms: 1_700_000_000_000 + tick_ms }
}

fn handle(shard: &mut Shard, at: u64, message: Message<'_>) -> Vec<Effect> {
    let mut effects = Effects::default();
    shard.handle(now(at), message, &mut effects);
    effects.list
}

fn drain(shard: &mut Shard, at: u64) -> Vec<Effect> {
    let mut effects = Effects::default();
    let limits = DrainLimits { changes: &[100, 100], pushes: PUSHES_PER_TURN_MAX };
    shard.drain(now(at), limits, &mut effects);
    effects.list
}

fn connect_client(shard: &mut Shard, slot: u32) -> ConnKey {
    let conn = conn_key(slot);
    let peer = "10.0.0.7:5000".parse().unwrap();
    handle(shard, 0, Message::Connected { conn, peer, id_ms: u64::from(slot) });
    let setup = setup("sdk", "naming", false);
    handle(shard, 0, Message::Setup { conn, client_ip: "", setup });
    conn
}

fn send_call(shard: &mut Shard, at: u64, conn: ConnKey, request: Request<'_>) -> Vec<Effect> {
    let request = Ok(Some(request));
    handle(
        shard,
        at,
        Message::Call { conn, stream: 5, app: None, author: None, tag: None, request },
    )
}

#[test]
fn single_core_handles_requests_synchronously() {
    let mut shard = Shard::new(Core(0), CoreMap { cores: 1 }, Settings::default(), 7);
    assert!(!shard.is_started());
    handle(&mut shard, 0, Message::Started);
    let (provider, consumer) = (connect_client(&mut shard, 1), connect_client(&mut shard, 2));
    let service = ServiceKey::from_valid("public", "DEFAULT_GROUP", "orders");

    let effects = send_call(&mut shard, 1, consumer, subscribe(&service, true, ""));
    let [Effect::Reply { body, .. }] = &effects[..] else { panic!("{effects:?}") };
    assert!(body_text(body).contains("\"hosts\":[]"));

    let effects = send_call(&mut shard, 3, provider, register(&service, "registerInstance"));
    assert!(matches!(&effects[..], [Effect::Reply { .. }]));
    assert!(shard.has_work());
    let effects = drain(&mut shard, 3);
    let [Effect::Push { conn, body }] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!(*conn, consumer);
    assert!(body_text(body).contains("\"ip\":\"192.0.2.10\""), "{}", body_text(body));
    assert!(!shard.has_work());

    handle(
        &mut shard,
        4,
        Message::Ack { conn: consumer, request_id: pushes(&effects)[0].0, accepted: true },
    );
    assert_eq!(handle(&mut shard, 5, Message::Disconnected { conn: provider }), []);
    let effects = drain(&mut shard, 5);
    let [Effect::Push { body, .. }] = &effects[..] else { panic!("{effects:?}") };
    assert!(body_text(body).contains("\"hosts\":[]"));
    let counts = shard.metrics();
    assert_eq!((counts.connections, counts.subscriptions, counts.home.pushes.sent), (1, 1, 2));
    assert_eq!(counts.home.modules[0], 1);
}

#[test]
fn service_changes_blocked_by_a_full_cross_core_queue_are_retried_soon() {
    let map = CoreMap { cores: 2 };
    let mut shard = Shard::new(Core(0), map, Settings::default(), 7);
    handle(&mut shard, 0, Message::Started);
    let provider = connect_client(&mut shard, 1);
    shard.tick(now(1), &mut Effects::default());
    let service = (0..)
        .map(|n| ServiceKey::from_valid("public", "G", &format!("s{n}")))
        .find(|service| map.owner(service) == Owner(Core(0)))
        .unwrap();
    let waiter = crate::message::waiter::Waiter { conn: conn_key(9), stream: 3 };
    let core_request = CoreRequest::Subscribe(SubscribeRequest {
        waiter,
        service: service.clone(),
        filter: Box::new(crate::naming::view::Filter::all()),
        age_ms: None,
        is_eager: false,
    });
    let effects = handle(&mut shard, 1, Message::CoreRequest { from: Core(1), core_request });
    let [Effect::CoreReply { to, core_reply: CoreReply::Subscribed { .. } }] = &effects[..] else {
        panic!()
    };
    assert_eq!(*to, Home(Core(1)));

    send_call(&mut shard, 2, provider, register(&service, "registerInstance"));
    let mut effects = Effects::default();
    let full = DrainLimits { changes: &[0, 0], pushes: PUSHES_PER_TURN_MAX };
    shard.drain(now(2), full, &mut effects);
    let changed = |effect: &Effect| {
        matches!(effect, Effect::CoreReply { core_reply: CoreReply::ViewChanged { .. }, .. })
    };
    assert!(!effects.list.iter().any(changed));
    assert!(!shard.has_work(), "no work while the queues are full");
    assert_eq!(shard.next_wake_ms(), Some(3));
    let effects = drain(&mut shard, 3);
    assert_eq!(effects.iter().filter(|effect| changed(effect)).count(), 1);
    assert!(shard.next_wake_ms().unwrap() > 4);
}

#[test]
fn process_stall_extends_client_deadlines() {
    let mut shard = Shard::new(Core(0), CoreMap { cores: 1 }, Settings::default(), 7);
    handle(&mut shard, 0, Message::Started);
    let peer = "10.0.0.7:5000".parse().unwrap();
    handle(&mut shard, 0, Message::Connected { conn: conn_key(1), peer, id_ms: 1 });
    shard.on_lag(now(40_000), Lag::stall(30_000));
    let mut effects = Effects::default();
    shard.tick(now(40_000), &mut effects);
    assert_eq!(effects.list, []);
    shard.tick(now(50_300), &mut effects);
    let close = Effect::Close { conn: conn_key(1), reason: CloseReason::NeverSetUp };
    assert_eq!(effects.list, [close]);
}
