use super::*;
use crate::home::fixture::{Fixture, OWNER, merged_change, view};
use crate::key::{Core, CoreMap};
use crate::message::call::{Call, RawName};
use crate::message::effect::Effect;
use crate::message::result::CallResult;
use crate::message::waiter::Waiter;
use crate::message::{CoreReply, CoreRequest, Message};
use crate::naming::view::Filter;
use crate::settings::Settings;

fn remote_service() -> ServiceKey {
    let keys = (0..)
        .map(|number| ServiceKey::from_valid("public", "DEFAULT_GROUP", &format!("s{number}")));
    let others = |key: &ServiceKey| CoreMap { cores: 2 }.owner(key).0 == OWNER;
    keys.into_iter().find(others).expect("the sequence is infinite")
}

fn watch(bench: &mut Fixture, ticket: u32, after: u64) -> Vec<Effect> {
    let name = RawName { service: remote_service().service().to_owned(), ..RawName::default() };
    bench.handle(Message::ApiCall {
        ticket,
        call: Call::Watch { name, after, merges: false, is_consumer: true },
    })
}

fn deliver_subscribed_reply(bench: &mut Fixture, revision: u64) -> Vec<Effect> {
    let waiter = Waiter::for_ticket(crate::key::Home(Core(0)), 0);
    let (service, filter) = (remote_service(), Box::new(Filter::all()));
    let view = view(&service, revision);
    bench.deliver_reply(CoreReply::Subscribed {
        waiter,
        service,
        filter,
        view,
        may_be_outdated: false,
        awaits_mirror: false,
    })
}

/// Returns the ticket and revision of each reply.
fn view_replies(effects: &[Effect]) -> Vec<(u32, u64)> {
    let reply = |effect: &Effect| match effect {
        Effect::ApiReply { ticket, result: CallResult::View(view) } => {
            Some((*ticket, view.revision))
        }
        _ => None,
    };
    effects.iter().filter_map(reply).collect()
}

fn core_request_kinds(effects: &[Effect]) -> Vec<&'static str> {
    let name = |effect: &Effect| match effect {
        Effect::CoreRequest { core_request: CoreRequest::Subscribe { .. }, .. } => "subscribe",
        Effect::CoreRequest { core_request: CoreRequest::NoSubscribers { .. }, .. } => {
            "uninterested"
        }
        other => panic!("{other:?}"),
    };
    effects.iter().map(name).collect()
}

#[test]
fn only_merging_watchers_wait_for_the_due_time() {
    let mut bench = Fixture::new(Settings::default());
    watch(&mut bench, 1, 3);
    deliver_subscribed_reply(&mut bench, 3);
    let call = Call::Watch {
        name: RawName::from_key(&remote_service()),
        after: 3,
        merges: true,
        is_consumer: true,
    };
    bench.handle(Message::ApiCall { ticket: 2, call });

    let change = merged_change(&remote_service(), 4, bench.now_ms + 500);
    assert_eq!(view_replies(&bench.deliver_reply(change)), [(1, 4)]);
    assert_eq!(view_replies(&bench.advance(480)), []);
    assert_eq!(view_replies(&bench.advance(40)), [(2, 4)]);
}

#[test]
fn watcher_receives_only_newer_revisions() {
    let mut bench = Fixture::new(Settings::default());
    assert_eq!(core_request_kinds(&watch(&mut bench, 1, 0)), ["subscribe"]);
    assert!(watch(&mut bench, 2, 5).is_empty(), "the owner is asked once");
    assert_eq!(view_replies(&deliver_subscribed_reply(&mut bench, 3)), [(1, 3)]);
    assert_eq!(view_replies(&watch(&mut bench, 3, 0)), [(3, 3)], "known already");
    assert!(watch(&mut bench, 4, 3).is_empty());
    let mut completed = view_replies(&bench.notify_service_changed(&remote_service(), 6));
    completed.sort_unstable();
    assert_eq!(completed, [(2, 6), (4, 6)]);
    assert!(bench.notify_service_changed(&remote_service(), 7).is_empty(), "no call is waiting");
}

#[test]
fn cancelled_watch_is_removed_and_its_service_is_unsubscribed_once_idle() {
    let mut bench = Fixture::new(Settings::default());
    watch(&mut bench, 1, 0);
    deliver_subscribed_reply(&mut bench, 3);
    watch(&mut bench, 2, 3);
    assert!(bench.advance(2 * IDLE_MS).is_empty(), "a call is waiting");
    assert!(bench.handle(Message::ApiCall { ticket: 2, call: Call::CancelWatch }).is_empty());
    assert!(bench.home.watchers.by_ticket.is_empty());
    assert!(bench.notify_service_changed(&remote_service(), 4).is_empty());
    assert_eq!(core_request_kinds(&bench.advance(2 * IDLE_MS)), ["uninterested"]);
    assert!(bench.home.watchers.services.is_empty());
    assert_eq!(core_request_kinds(&watch(&mut bench, 3, 0)), ["subscribe"], "from the beginning");
}

#[test]
fn unsubscribe_keeps_the_cores_subscription_while_an_api_watcher_remains() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_subscriber(1, &remote_service());
    watch(&mut bench, 7, 0);
    deliver_subscribed_reply(&mut bench, 1);
    let left = bench.subscribe(conn, &remote_service(), false);
    assert!(!left.iter().any(|effect| matches!(
        effect,
        Effect::CoreRequest { core_request: CoreRequest::NoSubscribers { .. }, .. }
    )));
    assert_eq!(view_replies(&watch(&mut bench, 8, 0)), [(8, 1)]);
}
