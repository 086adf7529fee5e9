use crate::home::fixture::{
    Fixture, body_text, pushes, query, requests, service, single_reply, subscribe, view,
};
use crate::message::effect::Effect;
use crate::message::waiter::{QueryPurpose, Waiter};
use crate::message::{CoreReply, CoreRequest, Message};
use crate::naming::view::Filter;
use crate::settings::Settings;

#[test]
fn first_push_is_sent_500_ms_after_the_subscribe_response() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_client(1);
    let effects = bench.subscribe(conn, &service(0), true);
    assert!(matches!(requests(&effects)[..], [CoreRequest::Subscribe { .. }]));
    let effects = bench.confirm_subscribe(conn, &service(0), 5);
    let [Effect::Reply { body, stream: 9, .. }] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!(body.kind, "SubscribeServiceResponse");
    assert_eq!(bench.drain(), [], "the response already has this state");
    assert_eq!(bench.advance(480), []);
    let effects = bench.advance(60);
    let [Effect::Push { body, .. }] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!(body.kind, "NotifySubscriberRequest");
    assert!(body_text(body).contains("\"lastRefTime\":5"));
}

#[test]
fn an_outdated_list_is_not_pushed_to_a_client_that_would_cache_it() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_client(1);
    bench.home.cx.conns.get_mut(conn).unwrap().quirks.ignores_resubscribe_responses = true;
    bench.subscribe(conn, &service(0), true);
    single_reply(&bench.deliver_reply(CoreReply::Subscribed {
        waiter: Waiter { conn, stream: 9 },
        service: service(0),
        filter: Box::new(Filter::all()),
        view: view(&service(0), 5),
        may_be_outdated: true,
        awaits_mirror: false,
    }));
    assert_eq!(bench.advance(5_000), []);
    bench.notify_service_changed(&service(0), 6);
    assert_eq!(pushes(&bench.drain()).len(), 1);
}

#[test]
fn change_before_first_push_is_pushed_twice_only_to_sdks_that_cache_stale_lists() {
    for caches_stale_responses in [false, true] {
        let mut bench = Fixture::new(Settings::default());
        let conn = bench.connect_client(1);
        let quirks = &mut bench.home.cx.conns.get_mut(conn).unwrap().quirks;
        quirks.caches_stale_responses = caches_stale_responses;
        bench.subscribe(conn, &service(0), true);
        single_reply(&bench.confirm_subscribe(conn, &service(0), 5));
        for revision in [6, 7] {
            bench.notify_service_changed(&service(0), revision);
            let pushed = pushes(&bench.drain());
            assert_eq!(pushed.iter().map(|push| push.2).collect::<Vec<_>>(), [revision]);
            assert_eq!(bench.ack(conn, pushed[0].0, true), []);
        }
        // A second subscribe request does not cancel the repeated push.
        bench.subscribe(conn, &service(0), true);
        single_reply(&bench.confirm_subscribe(conn, &service(0), 7));
        assert_eq!(bench.advance(480), []);
        if caches_stale_responses {
            let [(id, _, 7)] = pushes(&bench.advance(60))[..] else { panic!("no repetition") };
            assert_eq!(bench.ack(conn, id, true), []);
        }
        assert_eq!(bench.advance(2_000), []);
    }
}

#[test]
fn resubscribe_replaces_filter_without_a_push() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_subscriber(1, &service(0));
    bench.call(conn, 9, subscribe(&service(0), true, "east"));
    let waiter = Waiter { conn, stream: 9 };
    let filter = Filter { clusters: Some("east".into()), healthy_only: false };
    let view_2 = view(&service(0), 2);
    let effects = bench.deliver_reply(CoreReply::Subscribed {
        waiter,
        service: service(0),
        filter: Box::new(filter),
        view: view_2,
        may_be_outdated: false,
        awaits_mirror: false,
    });
    single_reply(&effects);
    assert_eq!(bench.drain(), [], "what was just answered is not pushed");
    let mut effects = bench.notify_service_changed(&service(0), 3);
    effects.extend(bench.drain());
    let [Effect::Push { body, .. }] = &effects[..] else { panic!("{effects:?}") };
    assert!(body_text(body).contains("\"clusters\":\"east\""));
    assert_eq!(bench.home.subscriptions.filters().len(), 1);
    assert_eq!(bench.home.subscriptions.records().len(), 1);
}

#[test]
fn last_unsubscribe_tells_the_owner_core_that_no_subscribers_remain() {
    let mut bench = Fixture::new(Settings::default());
    let first = bench.connect_subscriber(1, &service(0));
    let second = bench.connect_subscriber(2, &service(0));
    let effects = bench.subscribe(first, &service(0), false);
    let [CoreRequest::Query { purpose: QueryPurpose::Unsubscribe, .. }] = requests(&effects)[..]
    else {
        panic!("{effects:?}")
    };
    let effects = bench.subscribe(second, &service(0), false);
    let [CoreRequest::NoSubscribers { .. }, CoreRequest::Query { .. }] = requests(&effects)[..]
    else {
        panic!("{effects:?}")
    };
    let mut effects = bench.notify_service_changed(&service(0), 9);
    effects.extend(bench.drain());
    assert_eq!(effects, []);
    let effects = bench.subscribe(second, &service(0), false);
    assert_eq!(requests(&effects).len(), 1, "a redundant unsubscribe still queries");
}

#[test]
fn unsubscribe_takes_effect_even_before_the_owner_confirms_the_subscription() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_client(1);
    bench.subscribe(conn, &service(0), true);
    let effects = bench.subscribe(conn, &service(0), false);
    assert!(matches!(requests(&effects)[0], CoreRequest::NoSubscribers { .. }));
    single_reply(&bench.confirm_subscribe(conn, &service(0), 1));
    assert!(bench.home.subscriptions.records().is_empty());

    // On resubscribing, the first reply activates the subscription and the second changes nothing.
    bench.subscribe(conn, &service(0), true);
    bench.subscribe(conn, &service(0), false);
    bench.subscribe(conn, &service(0), true);
    single_reply(&bench.confirm_subscribe(conn, &service(0), 2));
    single_reply(&bench.confirm_subscribe(conn, &service(0), 2));
    assert_eq!(pushes(&bench.advance(2_000)).len(), 1);
}

/// If the first reply activated the second subscription, no push would follow the second response.
#[test]
fn subscribe_reply_activates_only_the_subscription_that_requested_it() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_client(1);
    bench.subscribe(conn, &service(0), true);
    bench.subscribe(conn, &service(0), false);
    bench.call(conn, 11, subscribe(&service(0), true, ""));
    single_reply(&bench.confirm_subscribe(conn, &service(0), 1));
    assert_eq!(bench.advance(2_000), []);
    let (waiter, filter) = (Waiter { conn, stream: 11 }, Box::new(Filter::all()));
    let view = view(&service(0), 1);
    single_reply(&bench.deliver_reply(CoreReply::Subscribed {
        waiter,
        service: service(0),
        filter,
        view,
        may_be_outdated: false,
        awaits_mirror: false,
    }));
    assert_eq!(pushes(&bench.advance(2_000)).len(), 1);
}

#[test]
fn disconnect_before_the_subscribe_reply_leaves_no_state() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_client(1);
    bench.subscribe(conn, &service(0), true);
    let effects = bench.handle(Message::Disconnected { conn });
    assert!(matches!(requests(&effects)[..], [CoreRequest::NoSubscribers { .. }]));
    assert_eq!(bench.confirm_subscribe(conn, &service(0), 1), []);
    assert!(bench.home.subscriptions.topics().is_empty());
}

#[test]
fn newer_revision_seen_in_a_subscribe_reply_is_pushed_to_other_subscribers() {
    let mut bench = Fixture::new(Settings::default());
    let first = bench.connect_subscriber(1, &service(0));
    let second = bench.connect_client(2);
    bench.subscribe(second, &service(0), true);
    let mut effects = bench.confirm_subscribe(second, &service(0), 4);
    effects.extend(bench.drain());
    let pushed: Vec<_> = pushes(&effects).iter().map(|(_, conn, r)| (*conn, *r)).collect();
    assert_eq!(pushed, [(first, 4)], "the second got revision 4 in its response");
    let mut effects = bench.notify_service_changed(&service(0), 4);
    effects.extend(bench.drain());
    assert_eq!(effects, [], "revision 4 is already cached");
}

#[test]
fn the_number_of_subscriptions_is_bounded() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_client(1);
    bench.home.cx.conns.get_mut(conn).unwrap().subscriptions.count =
        crate::limits::SUBSCRIPTIONS_PER_CONNECTION_MAX;
    let (kind, text, delay) = single_reply(&bench.subscribe(conn, &service(0), true));
    assert_eq!((kind, delay), ("SubscribeServiceResponse", 1_000));
    assert!(text.contains("\"errorCode\":503"), "{text}");
    assert_eq!(bench.home.cx.env.counters.rejections.subscriptions, 1);
    bench.home.cx.conns.get_mut(conn).unwrap().subscriptions.count = 0;
}

#[test]
fn query_response_suppresses_pushes_of_older_revisions_only() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_subscriber(1, &service(0));
    bench.notify_service_changed(&service(0), 2);
    let id = pushes(&bench.drain())[0].0;
    bench.notify_service_changed(&service(0), 3);
    assert_eq!(bench.drain(), []);
    assert_eq!(requests(&bench.call(conn, 3, query(&service(0)))).len(), 1);
    let body =
        crate::response::naming::query_service_response(view(&service(0), 4).body(&Filter::all()));
    let waiter = Waiter { conn, stream: 3 };
    single_reply(&bench.deliver_reply(CoreReply::Queried {
        waiter,
        service: service(0),
        view: Some(view(&service(0), 4)),
        body,
        lease: None,
    }));
    assert_eq!(pushes(&bench.ack(conn, id, true))[0].2, 4, "3 is outdated");
    bench.notify_service_changed(&service(0), 4);
    assert_eq!(bench.drain(), []);
}

/// A query overtakes the pending first push, and the response to the second subscribe request
/// contains the change. The push that normally follows that response must still be sent.
#[test]
fn query_between_subscribes_does_not_suppress_first_push() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_client(1);
    bench.subscribe(conn, &service(0), true);
    single_reply(&bench.confirm_subscribe(conn, &service(0), 1));
    assert_eq!(requests(&bench.call(conn, 3, query(&service(0)))).len(), 1);
    let body =
        crate::response::naming::query_service_response(view(&service(0), 2).body(&Filter::all()));
    let waiter = Waiter { conn, stream: 3 };
    single_reply(&bench.deliver_reply(CoreReply::Queried {
        waiter,
        service: service(0),
        view: Some(view(&service(0), 2)),
        body,
        lease: None,
    }));
    bench.subscribe(conn, &service(0), true);
    single_reply(&bench.confirm_subscribe(conn, &service(0), 2));
    bench.notify_service_changed(&service(0), 2);
    let pushed: Vec<_> = pushes(&bench.advance(2_000)).iter().map(|push| push.2).collect();
    assert_eq!(pushed, [2]);
}
