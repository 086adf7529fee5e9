use super::*;
use crate::home::fixture::{Fixture, OWNER, view};
use crate::key::{Core, Map};
use crate::message::answer::Answer;
use crate::message::call::{Call, Name};
use crate::message::effect::Effect;
use crate::message::waiter::Waiter;
use crate::message::{CoreReply, CoreRequest, Message};
use crate::naming::view::Filter;
use crate::settings::Settings;

/// A service of the other core.
fn service() -> ServiceKey {
    let keys = (0..)
        .map(|number| ServiceKey::from_valid("public", "DEFAULT_GROUP", &format!("s{number}")));
    let others = |key: &ServiceKey| Map { cores: 2 }.owner(key).0 == OWNER;
    keys.into_iter().find(others).expect("the sequence is infinite")
}

fn follow(bench: &mut Fixture, ticket: u32, after: u64) -> Vec<Effect> {
    let name = Name { service: service().service().to_owned(), ..Name::default() };
    bench.handle(Message::Open { ticket, call: Call::Follow { name, after } })
}

fn first_state(bench: &mut Fixture, revision: u64) -> Vec<Effect> {
    let waiter = Waiter::of_ticket(crate::key::Home(Core(0)), 0);
    let (service, filter) = (service(), Box::new(Filter::all()));
    let view = view(&service, revision);
    bench.tell(CoreReply::Subscribed { waiter, service, filter, view })
}

/// Ticket and revision of each reply.
fn answers(effects: &[Effect]) -> Vec<(u32, u64)> {
    let of = |effect: &Effect| match effect {
        Effect::Answer { ticket, answer: Answer::View(view) } => Some((*ticket, view.revision)),
        _ => None,
    };
    effects.iter().filter_map(of).collect()
}

fn requests(effects: &[Effect]) -> Vec<&'static str> {
    let of = |effect: &Effect| match effect {
        Effect::CoreRequest { core_request: CoreRequest::Subscribe { .. }, .. } => "subscribe",
        Effect::CoreRequest { core_request: CoreRequest::Uninterested { .. }, .. } => {
            "uninterested"
        }
        other => panic!("{other:?}"),
    };
    effects.iter().map(of).collect()
}

#[test]
fn each_caller_gets_what_is_newer_than_it_knows() {
    let mut bench = Fixture::new(Settings::default());
    assert_eq!(requests(&follow(&mut bench, 1, 0)), ["subscribe"]);
    assert!(follow(&mut bench, 2, 5).is_empty(), "the owner is asked once");
    assert_eq!(answers(&first_state(&mut bench, 3)), [(1, 3)]);
    assert_eq!(answers(&follow(&mut bench, 3, 0)), [(3, 3)], "known already");
    assert!(follow(&mut bench, 4, 3).is_empty());
    let mut told = answers(&bench.changed(&service(), 6));
    told.sort_unstable();
    assert_eq!(told, [(2, 6), (4, 6)]);
    assert!(bench.changed(&service(), 7).is_empty(), "nobody waits");
}

#[test]
fn who_leaves_is_forgotten_and_an_idle_service_too() {
    let mut bench = Fixture::new(Settings::default());
    follow(&mut bench, 1, 0);
    first_state(&mut bench, 3);
    follow(&mut bench, 2, 3);
    assert!(bench.pass(2 * IDLE_MS).is_empty(), "somebody waits");
    assert!(bench.handle(Message::Open { ticket: 2, call: Call::Unfollow }).is_empty());
    assert!(bench.home.followers.by_ticket.is_empty());
    assert!(bench.changed(&service(), 4).is_empty());
    assert_eq!(requests(&bench.pass(2 * IDLE_MS)), ["uninterested"]);
    assert!(bench.home.followers.services.is_empty());
    assert_eq!(requests(&follow(&mut bench, 3, 0)), ["subscribe"], "from the beginning");
}

#[test]
fn subscribers_and_callers_share_the_interest() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.follower(1, &service());
    follow(&mut bench, 7, 0);
    first_state(&mut bench, 1);
    let left = bench.subscribe(conn, &service(), false);
    assert!(!left.iter().any(|effect| matches!(
        effect,
        Effect::CoreRequest { core_request: CoreRequest::Uninterested { .. }, .. }
    )));
    assert_eq!(answers(&follow(&mut bench, 8, 0)), [(8, 1)]);
}
