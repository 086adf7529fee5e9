use super::*;
use crate::config::rules::ConfigSettings;
use crate::config::switches::PollSwitches;
use crate::home::config::fixture::ConfigFixture;
use crate::inspect::diagnosis::list_listened_at;
use crate::key::ConfigName;
use crate::limits::{POLL_MS_MAX, POLLS_PER_TURN_MAX};
use crate::message::Message;
use crate::message::call::Call;
use crate::message::config::Call as ConfigCall;
use crate::message::effect::Effect;
use crate::message::inspection::diagnosis::DiagnosisReply;
use crate::message::result::{CallResult, ErrorKind};
use crate::settings::Settings;
use crate::validate::poll::{parse_items, poll_hold_time_ms};

const MD5_OF_ONE: &str = "f97c5d29941bfb1b2fdab0874906ab82";

fn fixture() -> ConfigFixture {
    ConfigFixture::new(Settings::default())
}

fn config_key(data_id: &str) -> ConfigKey {
    ConfigKey::from_valid(ConfigName { data_id, group: "g", namespace: "public" })
}

fn item(data_id: &str, md5: &str) -> PollItem {
    PollItem { key: config_key(data_id), md5: md5.into(), with_tenant: false }
}

fn poll_request(items: Vec<PollItem>) -> Poll {
    Poll { items, client_ip: "192.0.2.2".into(), tag: None, hold_ms: Some(29_500) }
}

fn send_call(node: &mut ConfigFixture, ticket: u32, call: ConfigCall) -> Vec<Effect> {
    node.core.handle(Message::ApiCall { ticket, call: Call::Config(call) })
}

fn poll(node: &mut ConfigFixture, ticket: u32, poll: Poll) -> Vec<(u32, Vec<String>)> {
    poll_results(&send_call(node, ticket, ConfigCall::Poll(Box::new(poll))))
}

fn poll_results(effects: &[Effect]) -> Vec<(u32, Vec<String>)> {
    let completion = |effect: &Effect| match effect {
        Effect::ApiReply { ticket, result: CallResult::Changed(changed) } => {
            let names = changed.iter().map(|changed| changed.name().data_id.to_owned());
            Some((*ticket, names.collect()))
        }
        Effect::ApiReply { result: answer, .. } => panic!("{answer:?}"),
        _ => None,
    };
    effects.iter().filter_map(completion).collect()
}

fn one_completion(ticket: u32, data_id: &str) -> Vec<(u32, Vec<String>)> {
    vec![(ticket, vec![data_id.to_owned()])]
}

#[test]
fn stale_poll_completes_immediately_and_current_one_is_held() {
    let mut node = fixture();
    node.publish("a", "one");
    // An empty md5 matches only a missing config; a stale md5 never matches.
    let items = || vec![item("a", "stale"), item("b", ""), item("c", "old"), item("a", "")];
    let all = ["a", "c", "a"].map(str::to_owned).to_vec();
    assert_eq!(poll(&mut node, 1, poll_request(items())), [(1, all)]);
    let no_hold = Poll { hold_ms: None, ..poll_request(vec![item("a", MD5_OF_ONE)]) };
    assert_eq!(poll(&mut node, 2, no_hold), [(2, vec![])]);
    let current = poll_request(vec![item("a", MD5_OF_ONE), item("b", "")]);
    assert_eq!(poll(&mut node, 3, current), []);
    assert_eq!(node.core.home.listeners.polls.len(), 1);
    assert_eq!(node.core.home.cx.env.counters.configs.polls, 3);
}

#[test]
fn config_change_completes_a_poll_once_and_reports_only_that_config() {
    let mut node = fixture();
    assert_eq!(poll(&mut node, 1, poll_request(vec![item("a", ""), item("b", "")])), []);
    assert_eq!(poll(&mut node, 2, poll_request(vec![item("b", ""), item("b", "")])), []);
    assert_eq!(poll_results(&node.publish("other", "one")), []);
    assert_eq!(poll_results(&node.publish("a", "one")), one_completion(1, "a"));
    assert_eq!(poll_results(&node.publish("b", "one")), one_completion(2, "b"));
    assert_eq!(poll_results(&node.publish("b", "two")), []);
    assert!(node.core.home.listeners.polls.is_empty());
    let polls = &node.core.home.listeners.polls;
    assert!(polls.by_key.is_empty() && polls.by_ticket.is_empty() && polls.entries.is_empty());
    // Removing a config also completes a poll.
    node.publish("a", "one");
    assert_eq!(poll(&mut node, 3, poll_request(vec![item("a", MD5_OF_ONE)])), []);
    assert_eq!(poll_results(&node.remove("a")), one_completion(3, "a"));
}

/// The poll arrives after the config tables are updated, but before this core is notified.
#[test]
fn poll_stays_held_if_client_already_has_the_changed_content() {
    let mut node = fixture();
    node.publish("a", "one");
    assert_eq!(poll(&mut node, 1, poll_request(vec![item("a", MD5_OF_ONE)])), []);
    node.core.home.listeners.polls.on_config_changed(&config_key("a"));
    assert_eq!(poll_results(&node.core.drain()), []);
    assert!(!node.core.home.has_work());
    assert_eq!(node.core.home.listeners.polls.len(), 1);
}

#[test]
fn poll_ends_500_ms_before_the_client_timeout() {
    for (client_ms, held) in [(30_000, 29_500), (1, 10_000), (-7, 10_000), (10_500, 10_000)] {
        assert_eq!(poll_hold_time_ms(client_ms, PollSwitches::default()), held, "{client_ms}");
    }
    let extremes =
        [i64::MIN, i64::MAX].map(|client_ms| poll_hold_time_ms(client_ms, PollSwitches::default()));
    assert_eq!(extremes, [10_000, POLL_MS_MAX]);
    let mut node = fixture();
    assert_eq!(poll(&mut node, 1, poll_request(vec![item("a", "")])), []);
    // This hold time exceeds the span of the timer wheel.
    let long = Poll { hold_ms: Some(100_000), ..poll_request(vec![item("a", "")]) };
    assert_eq!(poll(&mut node, 2, long), []);
    assert_eq!(poll_results(&node.core.advance(29_499)), []);
    assert_eq!(poll_results(&node.core.advance(48)), [(1, vec![])]);
    assert_eq!(poll_results(&node.core.advance(70_400)), []);
    assert_eq!(poll_results(&node.core.advance(64)), [(2, vec![])]);
    assert_eq!(poll_results(&node.publish("a", "one")), []);
}

#[test]
fn cancelled_long_poll_is_not_notified() {
    let mut node = fixture();
    poll(&mut node, 1, poll_request(vec![item("a", "")]));
    poll(&mut node, 2, poll_request(vec![item("a", "")]));
    assert_eq!(send_call(&mut node, 1, ConfigCall::CancelPoll), []);
    assert_eq!(send_call(&mut node, 1, ConfigCall::CancelPoll), []);
    assert_eq!(poll_results(&node.publish("a", "one")), one_completion(2, "a"));
    assert_eq!(poll_results(&node.core.advance(40_000)), [], "the cancelled timer is ignored");
}

#[test]
fn poll_compares_md5_with_the_gray_variant_of_the_client() {
    let mut node = fixture();
    node.publish("a", "one");
    let tagged = Poll { tag: Some("t1".into()), ..poll_request(vec![item("a", MD5_OF_ONE)]) };
    let listed = Poll { client_ip: "10.0.0.1".into(), ..poll_request(vec![item("a", MD5_OF_ONE)]) };
    assert_eq!(poll(&mut node, 1, poll_request(vec![item("a", MD5_OF_ONE)])), []);
    assert_eq!(poll(&mut node, 2, tagged), []);
    assert_eq!(poll(&mut node, 3, listed), []);
    let effects = node.publish_with("a", "for one", r#""betaIps":"10.0.0.1""#);
    assert_eq!(poll_results(&effects), one_completion(3, "a"));
    let effects = node.publish_with("a", "for a tag", r#""tag":"t1""#);
    assert_eq!(poll_results(&effects), one_completion(2, "a"));
    let odd = Poll { tag: Some("a b".into()), ..poll_request(vec![item("a", MD5_OF_ONE)]) };
    let refused = send_call(&mut node, 4, ConfigCall::Poll(Box::new(odd)));
    assert!(
        matches!(&refused[..], [Effect::ApiReply { result: CallResult::Rejected(refused), .. }]
        if refused.reason == ErrorKind::Invalid)
    );
}

#[test]
fn poll_completions_are_limited_per_loop_iteration_and_none_is_missed() {
    let mut node = fixture();
    let count = 2 * POLLS_PER_TURN_MAX as u32 + 10;
    for ticket in 0..count {
        poll(&mut node, ticket, poll_request(vec![item("a", "")]));
    }
    let mut seen = poll_results(&node.publish("a", "one"));
    assert_eq!(seen.len(), POLLS_PER_TURN_MAX);
    // A second change, a new poll and a cancellation arrive mid-check: no poll may be missed.
    node.core.home.listeners.polls.on_config_changed(&config_key("a"));
    poll(&mut node, count, poll_request(vec![item("a", MD5_OF_ONE)]));
    send_call(&mut node, 0, ConfigCall::CancelPoll);
    while node.core.home.has_work() {
        let more = poll_results(&node.core.drain());
        assert!(more.len() <= POLLS_PER_TURN_MAX);
        seen.extend(more);
    }
    seen.sort();
    seen.dedup();
    assert_eq!(seen.len() as u32, count - 1);
    assert_eq!(node.core.home.listeners.polls.len(), 1, "the new poll is up to date");
}

#[test]
fn long_polls_beyond_the_per_core_limit_are_rejected() {
    let mut node = fixture();
    let status = |effects: &[Effect]| match effects {
        [Effect::ApiReply { result: CallResult::Rejected(refused), .. }] => refused.reason,
        other => panic!("{other:?}"),
    };
    for ticket in 0..POLLS_PER_CORE_MAX as u32 {
        assert_eq!(poll(&mut node, ticket, poll_request(vec![item("a", "")])), []);
    }
    let call = || ConfigCall::Poll(Box::new(poll_request(vec![item("a", "")])));
    assert_eq!(status(&send_call(&mut node, u32::MAX, call())), ErrorKind::Busy);
    assert_eq!(node.core.home.cx.env.counters.configs.polls_rejected, 1);
    send_call(&mut node, 7, ConfigCall::CancelPoll);
    assert_eq!(send_call(&mut node, u32::MAX, call()), [], "a slot was freed");
    let full = &node.core.home.listeners.polls;
    assert!(!full.has_capacity(0));
    let polls = PollTable::new(RandomState::with_seed(7), Core(0), &Tables::default());
    assert!(!polls.has_capacity(POLL_KEYS_PER_CORE_MAX + 1));
}

#[test]
fn shutdown_completes_all_held_long_polls() {
    let mut node = fixture();
    for ticket in 0..3 {
        poll(&mut node, ticket, poll_request(vec![item("a", ""), item("b", "")]));
    }
    let effects = node.core.handle(Message::Stopping { targets: Vec::new() });
    assert_eq!(poll_results(&effects), [(0, vec![]), (1, vec![]), (2, vec![])]);
    assert_eq!(poll(&mut node, 9, poll_request(vec![item("a", "")])), [(9, vec![])], "not held");
}

#[test]
fn poll_is_rejected_until_the_raft_log_is_replayed() {
    let mut node = ConfigFixture::before_replay(Settings::default());
    let call = ConfigCall::Poll(Box::new(poll_request(vec![item("a", "")])));
    let effects = send_call(&mut node, 1, call);
    assert!(
        matches!(&effects[..], [Effect::ApiReply { result: CallResult::Rejected(refused), .. }]
        if refused.reason == ErrorKind::Busy)
    );
}

#[test]
fn listening_configs_parameter_is_parsed_as_in_nacos() {
    let rules = ConfigSettings::default();
    let items =
        parse_items("a\u{2}g\u{2}\u{1}b\u{2}g\u{2}m\u{2}dev\u{1}c\u{2}g\u{2}\u{2} \u{1}", &rules);
    let items = items.unwrap();
    let summary: Vec<_> = items
        .iter()
        .map(|entry| (entry.key.name().data_id, entry.key.name().namespace, entry.with_tenant))
        .collect();
    assert_eq!(summary, [("a", "public", false), ("b", "dev", true), ("c", "public", false)]);
    let error = parse_items("nonsense", &rules).unwrap_err();
    assert_eq!(
        (error.reason, error.is_plain_text, &*error.text),
        (ErrorKind::Invalid, false, "invalid probeModify")
    );
    let error = parse_items("a b\u{2}g\u{2}\u{1}", &rules).unwrap_err();
    assert!(error.is_plain_text && error.text.starts_with("Param 'dataId' is illegal"));
}

#[test]
fn listener_queries_include_held_polls() {
    let mut node = fixture();
    node.publish("a", "one");
    poll(&mut node, 1, poll_request(vec![item("a", MD5_OF_ONE), item("b", "")]));
    let conn = node.connect_client_with(3, "192.0.2.3", &[]);
    node.listen(conn, "a", "\"\"", MD5_OF_ONE);
    let one = (config_key("a"), Some(Md5::digest("one")));

    for (address, expected) in
        [("192.0.2.2", vec![one.clone(), (config_key("b"), None)]), ("192.0.2.3", vec![one])]
    {
        let reply = list_listened_at(&node.core.home, address, 0);
        let DiagnosisReply::ListenedAt { rows, next: None } = reply else { panic!("{reply:?}") };
        assert!(
            rows.len() == expected.len() && expected.iter().all(|it| rows.contains(it)),
            "{rows:?}"
        );
    }
}

/// For each recent config change, returns (clients notified, clients that polled again).
fn receipt_counts(node: &ConfigFixture, later_ms: u64) -> Vec<(u32, u32)> {
    let home = &node.core.home;
    let all = home.listeners.polls.count_receipts(
        &config_key("a"),
        &home.cx.env.tables,
        node.core.now_ms + later_ms,
    );
    all.iter().map(|receipt| (receipt.notified, receipt.returned)).collect()
}

#[test]
fn delivery_receipts_count_repeated_polls_of_one_client_once() {
    let mut node = fixture();
    for ticket in [1, 2] {
        poll(&mut node, ticket, poll_request(vec![item("a", "")]));
    }
    node.publish("a", "one");
    assert_eq!(receipt_counts(&node, 0), [(2, 0)]);
    for ticket in [3, 4] {
        poll(&mut node, ticket, poll_request(vec![item("a", MD5_OF_ONE)]));
        send_call(&mut node, ticket, ConfigCall::CancelPoll);
    }
    assert_eq!(receipt_counts(&node, 0), [(2, 1)]);
    assert_eq!(receipt_counts(&node, crate::limits::POLL_RECEIPT_MS), []);
}

#[test]
fn poll_that_arrives_while_a_write_replicates_is_not_counted_as_another_client() {
    let mut node = fixture();
    let conn = node.connect_client(1);
    let json = r#"{"dataId":"a","group":"g","content":"one"}"#;
    poll(&mut node, 1, poll_request(vec![item("a", "")]));
    let proposals = node.call(conn, nacre_proto::request::Kind::ConfigPublish, json);

    node.core.now_ms += 5;
    poll(&mut node, 2, poll_request(vec![item("a", "")]));
    node.apply_proposals(&proposals);
    assert_eq!(receipt_counts(&node, 0), [(1, 0)]);
}

#[test]
fn delivery_receipts_beyond_the_limit_are_evicted_and_counted() {
    let mut node = fixture();
    node.publish("a", "one");
    for number in 0..=crate::limits::POLL_RECEIPTS_MAX {
        let client_ip = number.to_string().into();
        poll(&mut node, 1, Poll { client_ip, ..poll_request(vec![item("a", "")]) });
    }
    assert_eq!(receipt_counts(&node, 0), []);
    assert_eq!(
        node.core.home.listeners.polls.receipts.evicted,
        crate::limits::POLL_RECEIPTS_MAX as u64 + 1
    );
}
