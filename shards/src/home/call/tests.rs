use crate::home::fixture::{
    Fixture, conn_key, register, requests, service, single_reply, subscribe,
};
use crate::limits::QueueLimits;
use crate::message::effect::Effect;
use crate::message::waiter::{QueryPurpose, Waiter};
use crate::message::{CoreReply, CoreRequest, Message};
use crate::response;
use crate::settings::Settings;
use nacre_proto::naming::ServiceQueryRequest;
use nacre_proto::request::Request;

#[test]
fn call_is_checked_for_startup_then_connection_registration_then_body() {
    let mut core = Fixture::new_unstarted(Settings::default());
    let conn = core.connect(1);
    let malformed = || Message::Call {
        conn,
        stream: 3,
        app: None,
        author: None,
        tag: None,
        request: Err("bad".into()),
    };
    let null =
        || Message::Call { conn, stream: 3, app: None, author: None, tag: None, request: Ok(None) };
    let starting = "\"errorCode\":300,\"message\":\"Server is starting,please try later.\"";
    let (kind, text, _) = single_reply(&core.handle(malformed()));
    assert!(kind == "ErrorResponse" && text.contains(starting), "{text}");
    let (kind, text, _) = single_reply(&core.handle(Message::ServerCheck { conn, stream: 1 }));
    assert!(kind == "ErrorResponse" && text.contains(starting), "{text}");

    core.handle(Message::Started);
    let (kind, text, _) = single_reply(&core.handle(Message::ServerCheck { conn, stream: 1 }));
    assert!(kind == "ServerCheckResponse" && text.contains("42_10.0.0.7_5000"), "{text}");
    let (_, text, _) = single_reply(&core.handle(malformed()));
    assert!(text.contains("\"errorCode\":301,\"message\":\"Connection is unregistered.\""));

    core.set_up(conn, "naming", false);
    let (_, text, _) = single_reply(&core.handle(malformed()));
    assert!(text.contains("\"errorCode\":502,\"message\":\"bad\""), "{text}");
    let (_, text, _) = single_reply(&core.handle(null()));
    assert!(text.contains("\"errorCode\":502,\"message\":\"Invalid request\""), "{text}");
    let (kind, text, delay) = single_reply(&core.call(conn, 3, Request::HealthCheck));
    assert_eq!((kind, delay), ("HealthCheckResponse", 0));
    assert!(text.contains("\"resultCode\":200"));
    let rejections = core.home.cx.env.counters.rejections;
    assert_eq!((rejections.starting, rejections.unregistered, rejections.malformed), (2, 1, 2));
}

#[test]
fn calls_of_closed_connection_are_dropped() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    core.handle(Message::Disconnected { conn });
    assert_eq!(core.call(conn, 3, Request::HealthCheck), []);
    assert_eq!(core.handle(Message::ServerCheck { conn, stream: 1 }), []);
}

#[test]
fn only_naming_clients_may_register_and_subscribe() {
    for (module, allowed) in [("naming", true), ("ai", true), ("config", false), ("", false)] {
        let mut core = Fixture::new(Settings::default());
        let conn = core.connect(1);
        core.set_up(conn, module, false);
        for request in [register(&service(0), "registerInstance"), subscribe(&service(0), true, "")]
        {
            let effects = core.call(conn, 3, request);
            if allowed {
                assert_eq!(requests(&effects).len(), 1, "{module}");
                continue;
            }
            let (kind, text, _) = single_reply(&effects);
            assert_eq!(kind, "ErrorResponse");
            let expected = "errCode: -401, errMsg: Client [42_10.0.0.7_5000] connection already \
                            disconnect, can't register ephemeral instance. ";
            assert!(text.contains(expected) && text.contains("\"resultCode\":-401"), "{text}");
        }
    }
}

#[test]
fn requests_are_routed_to_the_owner_core_and_responses_to_the_caller() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    let waiter = Waiter { conn, stream: 7 };
    let effects = core.register(conn, &service(0), "registerInstance");
    let [CoreRequest::Register { waiter: sent_waiter, service: key, .. }] = requests(&effects)[..]
    else {
        panic!()
    };
    assert_eq!((sent_waiter, key), (&waiter, &service(0)));
    let effects = core
        .deliver_reply(CoreReply::Response { waiter, body: response::naming::register_response() });
    assert_eq!(single_reply(&effects).0, "InstanceResponse");

    let effects = core.register(conn, &service(0), "deregisterInstance");
    let [CoreRequest::Deregister { waiter: sent_waiter, .. }] = requests(&effects)[..] else {
        panic!()
    };
    assert_eq!(sent_waiter, &waiter);

    let query = ServiceQueryRequest {
        service_name: Some(service(0).service().to_owned().into()),
        ..Default::default()
    };
    let effects = core.call(conn, 7, Request::ServiceQuery(query));
    let [CoreRequest::Query { purpose, service: key, .. }] = requests(&effects)[..] else {
        panic!()
    };
    assert_eq!((*purpose, key), (QueryPurpose::Query, &service(0)));
}

#[test]
fn validation_errors_are_returned_in_the_response_type_of_the_request() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    let service = crate::key::ServiceKey::from_valid("public", "bad group!", "s");
    let (kind, text, delay) = single_reply(&core.register(conn, &service, "registerInstance"));
    assert_eq!((kind, delay), ("InstanceResponse", 0));
    assert!(text.contains("Param check invalid"), "{text}");
    assert_eq!(core.home.cx.env.counters.rejections.invalid, 1);
}

#[test]
fn full_request_queue_gives_a_delayed_503_until_the_owner_core_replies() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    let limits = QueueLimits::for_cores(2);
    let share = limits.requests_max - limits.requests_reserved;
    for n in 0..2 * share {
        let effects = core.register(conn, &service(0), "registerInstance");
        assert_eq!(requests(&effects).len(), usize::from(n < share), "the second half is queued");
    }
    let (kind, text, delay) = single_reply(&core.register(conn, &service(1), "registerInstance"));
    assert_eq!((kind, delay), ("InstanceResponse", 1_000));
    assert!(text.contains("\"errorCode\":503"), "{text}");
    let (kind, _, _) = single_reply(&core.subscribe(conn, &service(1), true));
    assert_eq!(kind, "SubscribeServiceResponse");
    assert_eq!(core.home.subscriptions.records().len(), 0, "refused before anything was recorded");
    assert_eq!(core.home.cx.env.counters.rejections.queue_full, 2);

    let effects = core.handle(Message::Disconnected { conn });
    assert_eq!(requests(&effects).len(), 0, "the withdraw waits behind the publishes");
    let closed = Waiter::without_response(conn_key(1));
    let reply =
        || CoreReply::Response { waiter: closed, body: response::naming::register_response() };
    let mut sent = Vec::new();
    for _ in 0..2 * share {
        core.deliver_reply(reply());
        sent.extend(core.drain());
    }
    let withdraw = CoreRequest::Deregister { waiter: closed, service: service(0) };
    assert_eq!(requests(&sent).len(), share + 1);
    assert_eq!(requests(&sent).last(), Some(&&withdraw), "a withdraw is never refused");

    let conn = core.connect_client(2);
    core.deliver_reply(reply());
    let effects = core.register(conn, &service(1), "registerInstance");
    assert!(matches!(effects[..], [Effect::CoreRequest { .. }]));
}
