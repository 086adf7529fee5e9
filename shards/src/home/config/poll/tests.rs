use super::*;
use crate::config::rules::Rules;
use crate::config::switches::Switches;
use crate::home::config::fixture::ConfigFixture;
use crate::key::ConfigName;
use crate::limits::{POLL_MS_MAX, POLLS_PER_TURN_MAX};
use crate::message::Message;
use crate::message::answer::{Answer, Reason};
use crate::message::call::Call;
use crate::message::config::{Call as ConfigCall, ListenerFilter};
use crate::message::effect::Effect;
use crate::settings::Settings;
use crate::validate::poll::{hold_ms, wants};

const MD5_OF_ONE: &str = "f97c5d29941bfb1b2fdab0874906ab82";

fn centre() -> ConfigFixture {
    ConfigFixture::new(Settings::default())
}

fn key(data_id: &str) -> ConfigKey {
    ConfigKey::from_valid(ConfigName { data_id, group: "g", namespace: "public" })
}

fn want(data_id: &str, md5: &str) -> PollItem {
    PollItem { key: key(data_id), md5: md5.into(), with_tenant: false }
}

fn poll_of(wants: Vec<PollItem>) -> Poll {
    Poll { wants, client_ip: "192.0.2.2".into(), tag: None, hold_ms: Some(29_500) }
}

fn send(centre: &mut ConfigFixture, ticket: u32, call: ConfigCall) -> Vec<Effect> {
    centre.bench.handle(Message::Open { ticket, call: Call::Config(call) })
}

fn poll(centre: &mut ConfigFixture, ticket: u32, poll: Poll) -> Vec<(u32, Vec<String>)> {
    told(&send(centre, ticket, ConfigCall::Poll(Box::new(poll))))
}

/// Completed tickets, each with the dataIds in its response.
fn told(effects: &[Effect]) -> Vec<(u32, Vec<String>)> {
    let of = |effect: &Effect| match effect {
        Effect::Answer { ticket, answer: Answer::Changed(changed) } => {
            let names = changed.iter().map(|changed| changed.name().data_id.to_owned());
            Some((*ticket, names.collect()))
        }
        Effect::Answer { answer, .. } => panic!("{answer:?}"),
        _ => None,
    };
    effects.iter().filter_map(of).collect()
}

fn one(ticket: u32, data_id: &str) -> Vec<(u32, Vec<String>)> {
    vec![(ticket, vec![data_id.to_owned()])]
}

#[test]
fn what_differs_is_answered_at_once_and_the_rest_is_held() {
    let mut centre = centre();
    centre.publish("a", "one");
    // A missing config equals an empty md5. A stale md5 differs, as does an empty one for an
    // existing config.
    let wants = || vec![want("a", "stale"), want("b", ""), want("c", "old"), want("a", "")];
    let all = ["a", "c", "a"].map(str::to_owned).to_vec();
    assert_eq!(poll(&mut centre, 1, poll_of(wants())), [(1, all)]);
    let hasty = Poll { hold_ms: None, ..poll_of(vec![want("a", MD5_OF_ONE)]) };
    assert_eq!(poll(&mut centre, 2, hasty), [(2, vec![])]);
    let current = poll_of(vec![want("a", MD5_OF_ONE), want("b", "")]);
    assert_eq!(poll(&mut centre, 3, current), []);
    assert_eq!(centre.bench.home.listeners.polls.len(), 1);
    assert_eq!(centre.bench.home.cx.env.counters.configs.polls, 3);
}

#[test]
fn a_change_answers_with_that_config_alone_and_once() {
    let mut centre = centre();
    assert_eq!(poll(&mut centre, 1, poll_of(vec![want("a", ""), want("b", "")])), []);
    assert_eq!(poll(&mut centre, 2, poll_of(vec![want("b", ""), want("b", "")])), []);
    assert_eq!(told(&centre.publish("other", "one")), []);
    assert_eq!(told(&centre.publish("a", "one")), one(1, "a"));
    assert_eq!(told(&centre.publish("b", "one")), one(2, "b"));
    assert_eq!(told(&centre.publish("b", "two")), []);
    assert!(centre.bench.home.listeners.polls.is_empty());
    let polls = &centre.bench.home.listeners.polls;
    assert!(polls.by_key.is_empty() && polls.by_ticket.is_empty() && polls.waits.is_empty());
    // A removal is a change, too.
    centre.publish("a", "one");
    assert_eq!(poll(&mut centre, 3, poll_of(vec![want("a", MD5_OF_ONE)])), []);
    assert_eq!(told(&centre.remove("a")), one(3, "a"));
}

/// The poll arrived after the tables were swapped and before this core was notified.
#[test]
fn news_a_client_has_already_is_no_news() {
    let mut centre = centre();
    centre.publish("a", "one");
    assert_eq!(poll(&mut centre, 1, poll_of(vec![want("a", MD5_OF_ONE)])), []);
    centre.bench.home.listeners.polls.config_changed(&key("a"));
    assert_eq!(told(&centre.bench.drain()), []);
    assert!(!centre.bench.home.has_work());
    assert_eq!(centre.bench.home.listeners.polls.len(), 1);
}

#[test]
fn time_runs_out_half_a_second_early() {
    for (said, held) in [(30_000, 29_500), (1, 10_000), (-7, 10_000), (10_500, 10_000)] {
        assert_eq!(hold_ms(said, Switches::default()), held, "{said}");
    }
    let most = [i64::MIN, i64::MAX].map(|said| hold_ms(said, Switches::default()));
    assert_eq!(most, [10_000, POLL_MS_MAX]);
    let mut centre = centre();
    assert_eq!(poll(&mut centre, 1, poll_of(vec![want("a", "")])), []);
    // Longer than the span of the timer wheel.
    let long = Poll { hold_ms: Some(100_000), ..poll_of(vec![want("a", "")]) };
    assert_eq!(poll(&mut centre, 2, long), []);
    assert_eq!(told(&centre.bench.pass(29_499)), []);
    assert_eq!(told(&centre.bench.pass(48)), [(1, vec![])]);
    assert_eq!(told(&centre.bench.pass(70_400)), []);
    assert_eq!(told(&centre.bench.pass(64)), [(2, vec![])]);
    assert_eq!(told(&centre.publish("a", "one")), []);
}

#[test]
fn who_leaves_is_forgotten() {
    let mut centre = centre();
    poll(&mut centre, 1, poll_of(vec![want("a", "")]));
    poll(&mut centre, 2, poll_of(vec![want("a", "")]));
    assert_eq!(send(&mut centre, 1, ConfigCall::Leave), []);
    assert_eq!(send(&mut centre, 1, ConfigCall::Leave), []);
    assert_eq!(told(&centre.publish("a", "one")), one(2, "a"));
    assert_eq!(told(&centre.bench.pass(40_000)), [], "its time is nobody's");
}

#[test]
fn polls_see_what_their_client_would_be_served() {
    let mut centre = centre();
    centre.publish("a", "one");
    let tagged = Poll { tag: Some("t1".into()), ..poll_of(vec![want("a", MD5_OF_ONE)]) };
    let listed = Poll { client_ip: "10.0.0.1".into(), ..poll_of(vec![want("a", MD5_OF_ONE)]) };
    assert_eq!(poll(&mut centre, 1, poll_of(vec![want("a", MD5_OF_ONE)])), []);
    assert_eq!(poll(&mut centre, 2, tagged), []);
    assert_eq!(poll(&mut centre, 3, listed), []);
    let effects = centre.publish_with("a", "for one", r#""betaIps":"10.0.0.1""#);
    assert_eq!(told(&effects), one(3, "a"));
    let effects = centre.publish_with("a", "for a tag", r#""tag":"t1""#);
    assert_eq!(told(&effects), one(2, "a"));
    let odd = Poll { tag: Some("a b".into()), ..poll_of(vec![want("a", MD5_OF_ONE)]) };
    let refused = send(&mut centre, 4, ConfigCall::Poll(Box::new(odd)));
    assert!(matches!(&refused[..], [Effect::Answer { answer: Answer::Refused(refused), .. }]
        if refused.reason == Reason::Invalid));
}

#[test]
fn a_crowd_is_answered_in_slices() {
    let mut centre = centre();
    let crowd = 2 * POLLS_PER_TURN_MAX as u32 + 10;
    for ticket in 0..crowd {
        poll(&mut centre, ticket, poll_of(vec![want("a", "")]));
    }
    let mut seen = told(&centre.publish("a", "one"));
    assert_eq!(seen.len(), POLLS_PER_TURN_MAX);
    // Another change during the round, a new poll and a cancelled one: no poll may be missed.
    centre.bench.home.listeners.polls.config_changed(&key("a"));
    poll(&mut centre, crowd, poll_of(vec![want("a", MD5_OF_ONE)]));
    send(&mut centre, 0, ConfigCall::Leave);
    while centre.bench.home.has_work() {
        let more = told(&centre.bench.drain());
        assert!(more.len() <= POLLS_PER_TURN_MAX);
        seen.extend(more);
    }
    seen.sort();
    seen.dedup();
    assert_eq!(seen.len() as u32, crowd - 1);
    assert_eq!(centre.bench.home.listeners.polls.len(), 1, "the newcomer has the news");
}

#[test]
fn polls_are_bounded() {
    let mut centre = centre();
    let status = |effects: &[Effect]| match effects {
        [Effect::Answer { answer: Answer::Refused(refused), .. }] => refused.reason,
        other => panic!("{other:?}"),
    };
    for ticket in 0..POLLS_PER_CORE_MAX as u32 {
        assert_eq!(poll(&mut centre, ticket, poll_of(vec![want("a", "")])), []);
    }
    let call = || ConfigCall::Poll(Box::new(poll_of(vec![want("a", "")])));
    assert_eq!(status(&send(&mut centre, u32::MAX, call())), Reason::Busy);
    assert_eq!(centre.bench.home.cx.env.counters.configs.polls_refused, 1);
    send(&mut centre, 7, ConfigCall::Leave);
    assert_eq!(send(&mut centre, u32::MAX, call()), [], "a place came free");
    let full = &centre.bench.home.listeners.polls;
    assert!(!full.has_room(0));
    assert!(!Polls::new(RandomState::with_seed(7)).has_room(POLL_KEYS_PER_CORE_MAX + 1));
}

#[test]
fn a_stop_sends_everybody_on() {
    let mut centre = centre();
    for ticket in 0..3 {
        poll(&mut centre, ticket, poll_of(vec![want("a", ""), want("b", "")]));
    }
    let effects = centre.bench.handle(Message::Stopping);
    assert_eq!(told(&effects), [(0, vec![]), (1, vec![]), (2, vec![])]);
    assert_eq!(poll(&mut centre, 9, poll_of(vec![want("a", "")])), [(9, vec![])], "not held");
}

#[test]
fn before_the_log_was_replayed_nothing_is_said() {
    let mut centre = ConfigFixture::starting(Settings::default());
    let call = ConfigCall::Poll(Box::new(poll_of(vec![want("a", "")])));
    let effects = send(&mut centre, 1, call);
    assert!(matches!(&effects[..], [Effect::Answer { answer: Answer::Refused(refused), .. }]
        if refused.reason == Reason::Busy));
}

#[test]
fn records_become_names_or_nacos_refusal() {
    let rules = Rules::default();
    let given = wants("a\u{2}g\u{2}\u{1}b\u{2}g\u{2}m\u{2}dev\u{1}c\u{2}g\u{2}\u{2} \u{1}", &rules);
    let given = given.unwrap();
    let shown: Vec<_> = given
        .iter()
        .map(|want| (want.key.name().data_id, want.key.name().namespace, want.with_tenant))
        .collect();
    assert_eq!(shown, [("a", "public", false), ("b", "dev", true), ("c", "public", false)]);
    let refused = wants("nonsense", &rules).unwrap_err();
    assert_eq!(
        (refused.reason, refused.plain, &*refused.text),
        (Reason::Invalid, false, "invalid probeModify")
    );
    let refused = wants("a b\u{2}g\u{2}\u{1}", &rules).unwrap_err();
    assert!(refused.plain && refused.text.starts_with("Param 'dataId' is illegal"));
}

#[test]
fn polls_are_listeners_to_who_asks() {
    let mut centre = centre();
    centre.publish("a", "one");
    poll(&mut centre, 1, poll_of(vec![want("a", MD5_OF_ONE), want("b", "")]));
    let conn = centre.client_with(3, "192.0.2.3", &[]);
    centre.listen(conn, "a", "\"\"", MD5_OF_ONE);
    let found = |centre: &ConfigFixture, of: ListenerFilter| match centre
        .bench
        .home
        .listeners
        .listeners_of(&centre.bench.home.cx, &of, 0)
    {
        Answer::Listeners { mut found, next: None } => {
            found.sort();
            found
        }
        other => panic!("{other:?}"),
    };
    let pair = |name: &str, md5: &str| (name.to_owned(), md5.to_owned());
    let all = [pair("192.0.2.2", MD5_OF_ONE), pair("192.0.2.3", MD5_OF_ONE)];
    assert_eq!(found(&centre, ListenerFilter::Config(key("a"))), all);
    let theirs = [pair("a+g+public", MD5_OF_ONE), pair("b+g+public", "")];
    assert_eq!(found(&centre, ListenerFilter::Client("192.0.2.2".into())), theirs);
    let theirs = [pair("a+g+public", MD5_OF_ONE)];
    assert_eq!(found(&centre, ListenerFilter::Client("192.0.2.3".into())), theirs);
}

/// The clients that were notified of each recent change, and those that returned.
fn receipts(centre: &ConfigFixture, later_ms: u64) -> Vec<(u32, u32)> {
    let home = &centre.bench.home;
    let all = home.listeners.polls.receipts_of(
        &key("a"),
        &home.cx.env.config_tables,
        centre.bench.now_ms + later_ms,
    );
    all.iter().map(|receipt| (receipt.notified, receipt.returned)).collect()
}

#[test]
fn a_client_that_polls_repeatedly_does_not_stand_in_for_a_stalled_one() {
    let mut centre = centre();
    for ticket in [1, 2] {
        poll(&mut centre, ticket, poll_of(vec![want("a", "")]));
    }
    centre.publish("a", "one");
    assert_eq!(receipts(&centre, 0), [(2, 0)]);
    for ticket in [3, 4] {
        poll(&mut centre, ticket, poll_of(vec![want("a", MD5_OF_ONE)]));
        send(&mut centre, ticket, ConfigCall::Leave);
    }
    assert_eq!(receipts(&centre, 0), [(2, 1)]);
    assert_eq!(receipts(&centre, crate::limits::POLL_RECEIPT_MS), []);
}

#[test]
fn receipts_beyond_the_limit_are_evicted_and_counted() {
    let mut centre = centre();
    centre.publish("a", "one");
    for number in 0..=crate::limits::POLL_RECEIPTS_MAX {
        let client_ip = number.to_string().into();
        poll(&mut centre, 1, Poll { client_ip, ..poll_of(vec![want("a", "")]) });
    }
    assert_eq!(receipts(&centre, 0), []);
    assert_eq!(
        centre.bench.home.listeners.polls.receipts.evicted,
        crate::limits::POLL_RECEIPTS_MAX as u64 + 1
    );
}
