use super::*;
use crate::config::md5::Md5;
use crate::home::fixture::Fixture;
use crate::home::push::notify::Listener;
use crate::key::{ConfigName, ConnKey, Core, CoreMap};
use crate::limits::{INSPECTION_ROWS_MAX, TRACE_RING_EVENTS};
use crate::message::Message;
use crate::message::effect::Effect;
use crate::message::inspection::Inspection;
use crate::settings::Settings;

fn service_on_other_core(name: &str) -> ServiceKey {
    let names =
        (0..).map(|number| ServiceKey::from_valid("public", "G", &format!("{name}{number}")));
    let mut others = names.into_iter().filter(|key| CoreMap { cores: 2 }.owner(key).0 == Core(1));
    others.next().expect("the sequence is infinite")
}

fn push_request_ids(effects: &[Effect]) -> Vec<u64> {
    let mut ids = Vec::new();
    for effect in effects {
        if let Effect::Push { body, .. } = effect {
            let text: Vec<u8> = body.json.chunks().concat();
            let text = String::from_utf8(text).unwrap();
            let (_, rest) = text.split_once("\"requestId\":\"").unwrap();
            ids.push(rest.split('"').next().unwrap().parse().unwrap());
        }
    }
    ids
}

fn topic_trace(bench: &Fixture, topic: &Topic) -> TopicTrace {
    let now = Now { tick_ms: bench.now_ms, unix_ms: 1_700_000_000_000 + bench.now_ms };
    let clock = UnixTimeConverter { now, run_time_ms: bench.now_ms - bench.stalled_ms };
    match bench.home.inspect_subscribers(clock, topic, 0) {
        InspectionReply::SubscriberTrace(trace) => *trace,
        other => panic!("{other:?}"),
    }
}

fn connect_subscriber(bench: &mut Fixture, slot: u32, key: &ServiceKey) -> ConnKey {
    let conn = bench.connect_client(slot);
    bench.subscribe(conn, key, true);
    bench.confirm_subscribe(conn, key, 5);
    let id = push_request_ids(&bench.send_first_push(conn, key))[0];
    bench.now_ms += 3;
    bench.ack(conn, id, true);
    conn
}

#[test]
fn trace_lists_pushes_and_their_outcomes() {
    let mut bench = Fixture::new(Settings::default());
    let key = service_on_other_core("s");
    let topic = Topic::Service(key.clone());
    assert_eq!(topic_trace(&bench, &topic), TopicTrace::default());
    let conn = connect_subscriber(&mut bench, 1, &key);
    let (first, second) = (bench.now_ms, bench.now_ms + 40);
    bench.now_ms = second;
    bench.notify_service_changed(&key, 6);
    let ids = push_request_ids(&bench.drain());
    let seen = topic_trace(&bench, &topic);
    assert_eq!((seen.revision, seen.subscribers.len()), (6, 1));
    let one = &seen.subscribers[0];
    assert_eq!((one.revision, one.held), (6, false));
    let timeout_ms = u64::from(Settings::default().push_timeout_ms);
    let until_ms = 1_700_000_000_000 + second + timeout_ms;
    assert_eq!(one.stage, PushStage::Waiting { until_ms });
    let outcomes: Vec<_> = one.pushes.iter().map(|t| (t.revision, t.outcome)).collect();
    assert_eq!(
        outcomes,
        [(5, PushOutcome::Response), (5, PushOutcome::Acknowledged), (6, PushOutcome::None)]
    );
    assert_eq!(one.pushes[1].after_ms, 3);
    assert_eq!(one.pushes[1].unix_ms, 1_700_000_000_000 + first - 3);
    bench.ack(conn, ids[0], false);
    let one = topic_trace(&bench, &topic).subscribers.remove(0);
    assert!(matches!(one.stage, PushStage::Scheduled { .. }), "{:?}", one.stage);
    assert_eq!(one.pushes.last().unwrap().outcome, PushOutcome::Rejected);
    // The push is retried, and times out.
    bench.advance(20_000);
    let one = topic_trace(&bench, &topic).subscribers.remove(0);
    let unanswered = one.pushes.iter().filter(|t| t.outcome == PushOutcome::TimedOut);
    assert!(unanswered.count() > 0, "{:?}", one.pushes);
}

#[test]
fn trace_shows_latest_pushes_and_counts_overwritten_events() {
    let mut bench = Fixture::new(Settings::default());
    let key = service_on_other_core("loud");
    let topic = Topic::Service(key.clone());
    let conn = connect_subscriber(&mut bench, 1, &key);
    for revision in 6..6 + TRACE_RING_EVENTS as u64 {
        bench.now_ms += 1;
        bench.notify_service_changed(&key, revision);
        let ids = push_request_ids(&bench.drain());
        bench.ack(conn, ids[0], true);
    }
    let seen = topic_trace(&bench, &topic);
    let one = &seen.subscribers[0];
    assert_eq!(one.stage, PushStage::Settled);
    assert_eq!(one.pushes.len(), PUSHES_SHOWN_MAX);
    assert!(one.pushes.iter().all(|t| t.outcome == PushOutcome::Acknowledged));
    assert_eq!(one.pushes.last().unwrap().revision, 5 + TRACE_RING_EVENTS as u64);
    assert!(seen.overwritten >= TRACE_RING_EVENTS as u64, "{}", seen.overwritten);
}

#[test]
fn trace_includes_disconnected_clients() {
    let mut bench = Fixture::new(Settings::default());
    let key = service_on_other_core("s");
    let topic = Topic::Service(key.clone());
    let conn = connect_subscriber(&mut bench, 1, &key);
    bench.handle(Message::Disconnected { conn });
    let seen = topic_trace(&bench, &topic);
    assert_eq!((seen.subscribers.len(), seen.disconnected.len()), (0, 2));
    // The fixture gives all connections the id 42; in a real server each id is unique.
    assert!(seen.disconnected.iter().all(|(id_ms, _)| *id_ms == 42));
}

#[test]
fn listener_trace_shows_reported_md5() {
    let mut bench = Fixture::new(Settings::default());
    let key = ConfigKey::from_valid(ConfigName { data_id: "d", group: "G", namespace: "public" });
    let topic = Topic::Config(key.clone());
    let conn = bench.connect_client(1);
    let md5 = Some(Md5::digest("x"));
    bench.home.listeners.listen(&mut bench.home.cx, conn, &key, Listener::new(md5, false), true);
    let change =
        crate::durable::state::ConfigChange { key: key.clone(), notifies: true, presence: None };
    bench.home.on_configs_changed(&[change]);
    let ids = push_request_ids(&bench.drain());
    bench.now_ms += 7;
    bench.ack(conn, ids[0], true);
    assert!(matches!(
        topic_trace(&bench, &topic).subscribers[0].stage,
        PushStage::Scheduled { .. }
    ));
    bench.home.listeners.listen(&mut bench.home.cx, conn, &key, Listener::new(md5, false), true);
    let seen = topic_trace(&bench, &topic);
    let one = &seen.subscribers[0];
    assert_eq!((one.md5, one.stage), (md5, PushStage::Settled));
    assert_eq!((one.pushes[0].outcome, one.pushes[0].after_ms), (PushOutcome::Acknowledged, 7));
    let counts = bench.home.listeners.count_listeners(&bench.home.cx.env.tables, &[key]);
    assert_eq!(counts, InspectionReply::Numbers(vec![1]));
}

#[test]
fn client_list_is_paginated_and_filtered() {
    let mut bench = Fixture::new(Settings::default());
    let key = service_on_other_core("s");
    for slot in 0..INSPECTION_ROWS_MAX as u32 + 10 {
        let conn = bench.connect_client(slot * 3);
        if slot < 2 {
            bench.subscribe(conn, &key, true);
        }
    }
    let filter = RowFilter { limit: usize::MAX, ..RowFilter::default() };
    let mut all = Vec::new();
    let mut from = Some(0);
    let mut steps = 0;
    while let Some(slot) = from {
        let reply = bench.home.inspect_clients(bench.now_ms, slot, &filter);
        let InspectionReply::Clients { rows, next } = reply else { panic!() };
        assert!(rows.len() <= INSPECTION_ROWS_MAX);
        all.extend(rows);
        (from, steps) = (next, steps + 1);
    }
    assert_eq!((all.len(), steps), (INSPECTION_ROWS_MAX + 10, 2));
    assert_eq!((all[0].module, all[0].subscribes, all[2].subscribes), ("naming", 1, 0));
    assert_eq!(&*all[0].ip, "192.0.2.2");
    // A connection that has not sent its setup request yet is listed too.
    bench.connect(10_000);
    let without_setup = bench.home.inspect_clients(bench.now_ms, 10_000, &filter);
    let InspectionReply::Clients { rows, .. } = without_setup else { panic!() };
    assert_eq!((rows.len(), &*rows[0].version, rows[0].module), (1, "", ""));
    let unmatched = RowFilter { text: "no such".to_owned(), ..filter.clone() };
    let reply = bench.home.inspect_clients(bench.now_ms, 0, &unmatched);
    assert!(matches!(reply, InspectionReply::Clients { rows, .. } if rows.is_empty()));
    let congested = RowFilter { congested: true, ..filter };
    let conn = bench.connect_client(20_000);
    bench.handle(Message::Congested { conn, congested: true });
    for (slot, found) in [(20_000, 1), (0, 0)] {
        let reply = bench.home.inspect_clients(bench.now_ms, slot, &congested);
        assert!(matches!(reply, InspectionReply::Clients { rows, .. } if rows.len() == found));
    }
    assert_eq!(
        bench.home.subscriptions.count_subscribers(&[key, service_on_other_core("t")]),
        InspectionReply::Numbers(vec![2, 0])
    );
}

#[test]
fn services_are_listed_with_instance_counts() {
    use crate::message::call::{Call, RawAddress, RawName};
    use crate::message::effect::Effects;
    use crate::message::result::CallResult;
    use crate::shard::Shard;
    let mut shard = Shard::new(Core(0), CoreMap { cores: 1 }, Settings::default(), 7);
    let mut effects = Effects::default();
    let now = Now { tick_ms: 1_000, unix_ms: 1_700_000_000_000 };
    shard.handle(now, Message::Started, &mut effects);
    for (number, service_name, healthy) in
        [(1, "s", true), (2, "s", false), (3, "s", true), (4, "well", true)]
    {
        let name = RawName { service: service_name.to_owned(), ..RawName::default() };
        let instance = nacre_proto::naming::Instance {
            ip: Some(format!("10.0.0.{number}").into()),
            port: 80,
            healthy,
            ..Default::default()
        };
        shard.handle(
            now,
            Message::ApiCall { ticket: number, call: Call::Register { name, instance } },
            &mut effects,
        );
    }
    let name = RawName { service: "s".to_owned(), ..RawName::default() };
    let address = RawAddress { ip: "10.0.0.9".to_owned(), port: 1, cluster: String::new() };
    let call = Call::Deregister { name, address, ephemeral: true };
    shard.handle(now, Message::ApiCall { ticket: 5, call }, &mut effects);
    effects.list.clear();
    let mut query = |query| {
        let call = Call::Inspection { core: Core(0), query: Box::new(query) };
        shard.handle(now, Message::ApiCall { ticket: 9, call }, &mut effects);
        match effects.list.pop() {
            Some(Effect::ApiReply { ticket: 9, result: CallResult::InspectionReply(reply) }) => {
                *reply
            }
            other => panic!("{other:?}"),
        }
    };
    let filter = RowFilter { limit: 10, ..RowFilter::default() };
    let degraded = RowFilter { degraded: true, ..filter.clone() };
    let mut list = |filter| match query(Inspection::Services { from: 0, filter }) {
        InspectionReply::Services { rows, next: None } => rows,
        other => panic!("{other:?}"),
    };
    let rows = list(filter);
    assert_eq!(rows.len(), 2);
    assert_eq!(list(degraded), rows[..1]);
    let row = &rows[0];
    assert_eq!((row.service.service(), row.instances, row.healthy), ("s", 3, 2));
    assert_eq!((row.publishers, row.persistent), (3, false));
    let elsewhere =
        RowFilter { namespace: Some("dev".to_owned()), limit: 10, ..RowFilter::default() };
    let none = InspectionReply::Services { rows: Vec::new(), next: None };
    assert_eq!(query(Inspection::Services { from: 0, filter: elsewhere }), none);
    assert_eq!(query(Inspection::Service { service: service_on_other_core("absent") }), none);
    let InspectionReply::Counts(counts) = query(Inspection::Counts) else { panic!() };
    assert_eq!(counts.owner.instances, 4);
}

#[test]
fn instance_listing_is_paginated_without_duplicates() {
    use crate::message::call::{Call, RawName};
    use crate::message::effect::Effects;
    use crate::message::result::CallResult;
    use crate::shard::Shard;
    let mut shard = Shard::new(Core(0), CoreMap { cores: 1 }, Settings::default(), 7);
    let mut effects = Effects::default();
    let now = Now { tick_ms: 1_000, unix_ms: 1_700_000_000_000 };
    shard.handle(now, Message::Started, &mut effects);
    let many = 2 * INSPECTION_ROWS_MAX + 7;
    for (namespace, service, count) in [("a", "many", many), ("a", "one", 1), ("b", "many", 2)] {
        for number in 0..count {
            let (namespace, service) = (namespace.to_owned(), service.to_owned());
            let name = RawName { namespace, group: String::new(), service };
            let ip = Some(format!("10.0.{}.{}", number / 250, number % 250).into());
            let instance = nacre_proto::naming::Instance { ip, port: 80, ..Default::default() };
            let call = Call::Register { name, instance };
            shard.handle(now, Message::ApiCall { ticket: 1, call }, &mut effects);
        }
    }
    let mut list_all = |namespace: Option<&str>, service: Option<&str>| {
        let filter = InstanceFilter {
            namespace: namespace.map(str::to_owned),
            service: service.map(str::to_owned),
        };
        let (mut from, mut found, mut queries) = (Some((0, 0)), Vec::new(), 0);
        while let Some(cursor) = from {
            effects.list.clear();
            let query = Box::new(Inspection::Instances { from: cursor, filter: filter.clone() });
            let call = Call::Inspection { core: Core(0), query };
            shard.handle(now, Message::ApiCall { ticket: 9, call }, &mut effects);
            let Some(Effect::ApiReply { result: CallResult::InspectionReply(reply), .. }) =
                effects.list.pop()
            else {
                panic!("expected an inspection reply")
            };
            let InspectionReply::Instances { rows, next } = *reply else {
                panic!("expected instances")
            };
            assert!(
                rows.iter().map(|(_, hosts)| hosts.len()).sum::<usize>() <= INSPECTION_ROWS_MAX
            );
            for (key, hosts) in rows {
                let ips = hosts.iter().map(|host| host.ip().to_owned());
                found.extend(ips.map(|ip| (key.grouped().to_owned(), ip)));
            }
            (from, queries) = (next, queries + 1);
        }
        let count = found.len();
        found.sort();
        found.dedup();
        (count, found.len(), queries)
    };
    let (count, distinct, queries) = list_all(None, None);
    assert_eq!((count, distinct), (many + 3, many + 1), "two services share a name");
    assert!(queries >= 3);
    assert_eq!(list_all(Some("a"), None).0, many + 1);
    assert_eq!(list_all(Some("a"), Some("one")).0, 1);
    assert_eq!(list_all(None, Some("many")).0, many + 2);
    assert_eq!(list_all(Some("absent"), None), (0, 0, 1));
}

fn inspect(shard: &mut crate::shard::Shard, now: Now, query: Inspection) -> InspectionReply {
    use crate::message::call::Call;
    use crate::message::result::CallResult;
    let mut effects = crate::message::effect::Effects::default();
    let call = Call::Inspection { core: Core(0), query: Box::new(query) };
    shard.handle(now, Message::ApiCall { ticket: 9, call }, &mut effects);
    match effects.list.pop() {
        Some(Effect::ApiReply { ticket: 9, result: CallResult::InspectionReply(reply) }) => *reply,
        other => panic!("{other:?}"),
    }
}

fn shard_with_clients(count: u32) -> (crate::shard::Shard, Now) {
    use crate::message::call::{Call, ExistenceCheck, Poller, RawName};
    let mut shard = crate::shard::Shard::new(Core(0), CoreMap { cores: 1 }, Settings::default(), 7);
    let mut effects = crate::message::effect::Effects::default();
    let now = Now { tick_ms: 1_000, unix_ms: 1_700_000_000_000 };
    shard.handle(now, Message::Started, &mut effects);
    let name = || RawName { service: "s".to_owned(), ..RawName::default() };
    for number in 0..count {
        let instance = nacre_proto::naming::Instance {
            ip: Some(format!("10.0.{}.{}", number / 250, number % 250).into()),
            port: 80,
            ..Default::default()
        };
        let call = Call::Register { name: name(), instance };
        shard.handle(now, Message::ApiCall { ticket: number, call }, &mut effects);
        let to = format!("192.0.2.1:{}", 1_000 + number).parse().unwrap();
        let poller = Some(Poller { to, user: None, agent: "a".into() });
        let (clusters, needs) = (String::new(), ExistenceCheck::Nothing);
        let call = Call::List { name: name(), clusters, healthy_only: false, needs, poller };
        shard.handle(now, Message::ApiCall { ticket: number, call }, &mut effects);
    }
    (shard, now)
}

#[test]
fn publishers_and_pollers_are_paginated_without_duplicates() {
    use crate::message::inspection::clients::{Client, Cursor, ServiceFilter};
    let count = INSPECTION_ROWS_MAX as u32 * 2 + 10;
    let (mut shard, now) = shard_with_clients(count);
    let service = ServiceKey::from_valid("public", "DEFAULT_GROUP", "s");
    let (mut ips, mut steps) = (Vec::new(), 0);
    let mut at = Some(Cursor::default());
    while let Some(cursor) = at {
        let query = Inspection::Publishers { service: service.clone(), at: cursor };
        let InspectionReply::Publishers { rows, next } = inspect(&mut shard, now, query) else {
            panic!()
        };
        assert!(
            rows.len() <= INSPECTION_ROWS_MAX
                && rows.iter().all(|r| r.client == Client::Heartbeats)
        );
        ips.extend(rows.into_iter().map(|row| row.ip));
        (at, steps) = (next, steps + 1);
    }
    let distinct: std::collections::HashSet<_> = ips.iter().collect();
    assert_eq!((ips.len(), distinct.len(), steps), (count as usize, count as usize, 3));
    // The addresses of publishers and pollers are paginated, too.
    let (mut all, mut at) = (0, Some(Cursor::default()));
    while let Some(cursor) = at {
        let query = Inspection::Addresses { address: None, at: cursor };
        let InspectionReply::Addresses { rows, next } = inspect(&mut shard, now, query) else {
            panic!()
        };
        all += rows.len();
        at = next;
    }
    assert_eq!(all, 2 * count as usize);
    // Fetch a page from the middle, both by exact service key and by substring match.
    let like = |service: &str| ServiceFilter::Like {
        namespace: "public".into(),
        group: "DEFAULT".into(),
        service: service.into(),
    };
    for (filter, expected) in
        [(ServiceFilter::One(service.clone()), count), (like("s"), count), (like("x"), 0)]
    {
        let query = Inspection::CountSubscribers { filter: filter.clone(), at: Cursor::default() };
        let reply = inspect(&mut shard, now, query);
        assert_eq!(reply, InspectionReply::Count { count: expected.into(), next: None });
        let at = Cursor::skipping_rows(300);
        let InspectionReply::SubscriberRows { rows, .. } =
            inspect(&mut shard, now, Inspection::SubscriberRows { filter, at, rows: 5 })
        else {
            panic!()
        };
        let ports: Vec<u16> = rows.iter().map(|row| row.port).collect();
        let expected_ports: Vec<u16> =
            if expected == 0 { Vec::new() } else { (1_300..1_305).collect() };
        assert_eq!(ports, expected_ports);
    }
}

#[test]
fn connection_is_found_only_by_its_full_id() {
    let mut bench = Fixture::new(Settings::default());
    let key = service_on_other_core("s");
    let conn = bench.connect_client(5_000);
    bench.subscribe(conn, &key, true);
    bench.connect(5_001);
    let now = Now { tick_ms: bench.now_ms, unix_ms: 1_700_000_000_000 };
    let clock = UnixTimeConverter { now, run_time_ms: bench.now_ms };
    let id = bench.home.cx.conns.get(conn).expect("connected").id();
    let InspectionReply::Connections { rows, next: None } =
        bench.home.cx.conns.inspect_connections(clock, Some(&id), 0)
    else {
        panic!()
    };
    assert_eq!((rows.len(), rows[0].conn, &rows[0].id), (1, conn, &id));
    let active_ms = rows[0].active_ms;
    assert_eq!(active_ms, 1_700_000_000_000);
    for unknown in ["", "x", "42", &id[..id.len() - 1], "43_192.0.2.2_5000"] {
        let reply = bench.home.cx.conns.inspect_connections(clock, Some(unknown), 0);
        assert!(
            matches!(reply, InspectionReply::Connections { rows, .. } if rows.is_empty()),
            "{unknown}"
        );
    }
    let InspectionReply::SubscriberRows { rows, next: None } =
        bench.home.subscriptions.inspect_subscriptions(&bench.home.cx.conns, conn, None)
    else {
        panic!()
    };
    assert_eq!((rows.len(), &rows[0].service), (1, &key));
    assert_eq!(
        bench.home.cx.conns.inspect_connection_ids(clock, &[conn]),
        InspectionReply::Ids(vec![(id, active_ms)])
    );
    // The slot may be reused; the old key must not find the new connection.
    bench.handle(Message::Disconnected { conn });
    assert_eq!(
        bench.home.cx.conns.inspect_connection_ids(clock, &[conn]),
        InspectionReply::Ids(vec![Default::default()])
    );
}
