use crate::home::fixture::{Fixture, OWNER, conn_key, requests};
use crate::key::Owner;
use crate::limits::QueueLimits;
use crate::message::checked_call::CheckedCall;
use crate::message::waiter::Waiter;
use crate::message::{CoreReply, CoreRequest};
use crate::settings::Settings;

#[test]
fn mandatory_requests_are_queued_in_order() {
    let mut bench = Fixture::new(Settings::default());
    let limits = QueueLimits::for_cores(2);
    let sent = bench.turn(|home, turn| {
        for n in 0..limits.requests_max + 3 {
            let service = crate::key::ServiceKey::from_valid("n", "g", &n.to_string());
            home.cx.env.queues.send_mandatory(
                Owner(OWNER),
                CoreRequest::NoSubscribers { service },
                turn,
            );
        }
    });
    assert_eq!(requests(&sent).len(), limits.requests_max);
    assert_eq!(
        (bench.home.cx.env.queues.queue_len(), bench.home.cx.env.queues.in_flight()),
        (3, limits.requests_max)
    );
    assert_eq!(bench.home.cx.env.queues.free_capacity().collect::<Vec<_>>()[1], 0);

    bench.deliver_reply(CoreReply::Confirmed);
    let effects = bench.drain();
    let [CoreRequest::NoSubscribers { service: next }] = requests(&effects)[..] else { panic!() };
    assert_eq!(next.service(), limits.requests_max.to_string());

    bench.deliver_reply(CoreReply::Confirmed);
    let effects = bench.turn(|home, turn| {
        assert!(home.cx.env.queues.has_capacity(Owner(OWNER), turn));
        home.cx.env.queues.send(Owner(OWNER), service_names_request("late"), turn);
    });
    let [CoreRequest::NoSubscribers { service: next }] = requests(&effects)[..] else { panic!() };
    assert_eq!(
        next.service(),
        (limits.requests_max + 1).to_string(),
        "older requests are sent first"
    );
}

#[test]
fn client_calls_queue_behind_the_cleanup_of_a_mass_disconnect() {
    let mut bench = Fixture::new(Settings::default());
    let limits = QueueLimits::for_cores(2);
    let share = limits.requests_max - limits.requests_reserved;
    bench.turn(|home, turn| {
        for n in 0..2 * limits.requests_max {
            let service = crate::key::ServiceKey::from_valid("n", "g", &n.to_string());
            home.cx.env.queues.send_mandatory(
                Owner(OWNER),
                CoreRequest::NoSubscribers { service },
                turn,
            );
        }
        for _ in 0..share {
            assert!(home.cx.env.queues.has_capacity(Owner(OWNER), turn));
            home.cx.env.queues.send(Owner(OWNER), service_names_request("patient"), turn);
        }
        assert!(!home.cx.env.queues.has_capacity(Owner(OWNER), turn), "the queue is full");
    });
    // Mandatory requests may use the whole in-flight limit, optional ones only their share.
    for _ in 0..2 * limits.requests_max {
        bench.deliver_reply(CoreReply::Confirmed);
        bench.drain();
    }
    assert_eq!(bench.home.cx.env.queues.in_flight(), share);
    assert_eq!(bench.home.cx.env.queues.queue_len(), 0);
    bench.turn(|home, turn| assert!(home.cx.env.queues.has_capacity(Owner(OWNER), turn)));
}

fn service_names_request(group: &str) -> CoreRequest {
    let waiter = Waiter { conn: conn_key(1), stream: 1 };
    let (namespace, group) = ("n".into(), group.into());
    let call =
        Box::new(CheckedCall::Names { namespace, group, page_no: 1, page_size: 1, hidden: None });
    CoreRequest::ApiCall { waiter, call }
}
