use super::*;
use crate::config::md5::{Md5, to_hex_or_empty};
use crate::durable::query::{StateQuery, StateReply};
use crate::home::config::fixture::{ConfigFixture, pushes, request_id, single_reply_json};
use crate::home::fixture::requests;
use crate::key::{ConfigName, ConnKey};
use crate::limits::{
    CONFIGS_PER_ROUND_MAX, DEFERRED_CONTEXTS_PER_CORE_MAX, UNVERIFIED_NAMES_PER_CONNECTION_MAX,
    VERIFY_WAIT_MS,
};
use crate::message::call::Call;
use crate::message::config::{Call as ConfigCall, Poll, PollItem};
use crate::message::effect::Effect;
use crate::message::result::{CallError, CallResult};
use crate::message::{CoreReply, CoreRequest, Message};
use crate::settings::Settings;
use nacre_proto::request::Kind;
use serde_json::{Value, json};

const WAIT_MS: u64 = VERIFY_WAIT_MS as u64 + 100;
const NO_IDS: [&str; 0] = [];

fn cluster_node_with_client() -> (ConfigFixture, ConnKey) {
    let settings = Settings { configs_may_lag: true, idle_ms: u32::MAX, ..Settings::default() };
    let mut node = ConfigFixture::new(settings);
    node.publish("a", "v1");
    let conn = node.connect_client(0);
    (node, conn)
}

fn md5(content: &str) -> String {
    to_hex_or_empty((!content.is_empty()).then(|| Md5::digest(content)))
}

fn drain_all(node: &mut ConfigFixture, mut effects: Vec<Effect>) -> Vec<Effect> {
    while node.core.home.has_work() {
        effects.extend(node.core.drain());
    }
    effects
}

fn advance_time(node: &mut ConfigFixture, ms: u64) -> Vec<Effect> {
    let effects = node.core.advance(ms);
    drain_all(node, effects)
}

fn listen(node: &mut ConfigFixture, conn: ConnKey, copies: &[(&str, &str)]) -> Vec<Effect> {
    let context =
        |(name, copy): &(&str, &str)| json!({"dataId": name, "group": "g", "md5": md5(copy)});
    let request = json!({"configListenContexts": copies.iter().map(context).collect::<Vec<_>>()});
    let effects = node.call(conn, Kind::ConfigBatchListen, &request.to_string());
    drain_all(node, effects)
}

fn poll(node: &mut ConfigFixture, hold_ms: Option<u32>, copies: &[(&str, &str)]) -> Vec<Effect> {
    let item = |&(data_id, copy): &(&str, &str)| PollItem {
        key: ConfigKey::from_valid(ConfigName { data_id, group: "g", namespace: "public" }),
        md5: md5(copy).into(),
        with_tenant: false,
    };
    let items = copies.iter().map(item).collect();
    let poll = Box::new(Poll { items, client_ip: "192.0.2.2".into(), tag: None, hold_ms });
    let call = Call::Config(ConfigCall::Poll(poll));
    let effects = node.core.handle(Message::ApiCall { ticket: 1, call });
    drain_all(node, effects)
}

fn end_round(node: &mut ConfigFixture, is_confirmed: bool) -> Vec<Effect> {
    assert!(node.core.home.listeners.verifier.is_in_flight);
    let answer = match is_confirmed {
        true => CallResult::StateReply(Box::new(StateReply::UpToDate)),
        false => CallResult::Rejected(CallError::busy("no quorum")),
    };
    let waiter = Waiter::for_verification(node.core.home.cx.env.home);
    let effects = node.core.deliver_reply(CoreReply::ApiReply { waiter, result: answer });
    drain_all(node, effects)
}

fn data_id(value: &Value) -> String {
    value["dataId"].as_str().unwrap().to_owned()
}

fn changed_ids(effects: &[Effect]) -> Vec<String> {
    single_reply_json(effects)["changedConfigs"].as_array().unwrap().iter().map(data_id).collect()
}

fn notified_ids(effects: &[Effect]) -> Vec<String> {
    pushes(effects).iter().map(|push| data_id(&push.2)).collect()
}

/// The changed data IDs in the response to a long poll; `None` if there is no response.
fn poll_result(effects: &[Effect]) -> Option<Vec<&str>> {
    effects.iter().find_map(|effect| match effect {
        Effect::ApiReply { result: CallResult::Changed(changed), .. } => {
            Some(changed.iter().map(|changed| changed.name().data_id).collect())
        }
        _ => None,
    })
}

#[test]
fn new_clients_and_ordinary_changes_need_no_verification() {
    let (mut node, conn) = cluster_node_with_client();
    assert_eq!(changed_ids(&listen(&mut node, conn, &[("a", "")])), ["a"]);
    assert_eq!(poll_result(&poll(&mut node, Some(30_000), &[("a", "")])).unwrap(), ["a"]);
    assert_eq!(changed_ids(&listen(&mut node, conn, &[("a", "v1")])), NO_IDS);
    let effects = node.publish("a", "v2");
    assert_eq!(notified_ids(&effects), ["a"]);
    node.core.ack(conn, request_id(&pushes(&effects)[0]), true);
    assert_eq!(changed_ids(&listen(&mut node, conn, &[("a", "v1")])), ["a"]);
    assert_eq!(node.core.home.listeners.verifier.started_round, 0);
}

#[test]
fn listen_response_waits_for_verification_and_uses_the_latest_state() {
    let (mut node, conn) = cluster_node_with_client();
    let effects = listen(&mut node, conn, &[("a", "v3"), ("deleted", "x")]);
    assert_eq!((effects.len(), requests(&effects).len()), (1, 1));
    assert_eq!(node.publish("a", "v2"), [], "older than the client's copy");
    node.publish("a", "v3");
    let effects = end_round(&mut node, true);
    assert_eq!(changed_ids(&effects), ["deleted"]);
    assert_eq!(notified_ids(&effects), NO_IDS);
    assert_eq!(notified_ids(&node.publish("a", "v4")), ["a"]);
    assert_eq!(node.core.home.cx.env.counters.configs.withheld, 0);
}

#[test]
fn verification_request_lists_each_config_until_it_is_confirmed() {
    let requested_ids = |effects: &[Effect]| {
        let [CoreRequest::ReadState { query, .. }] = requests(effects)[..] else { panic!() };
        let StateQuery::SyncConfigs(keys) = &**query else { panic!("{query:?}") };
        keys.as_ref().map(|keys| keys.iter().map(|it| it.name().data_id).collect::<String>())
    };
    let (mut node, conn) = cluster_node_with_client();
    assert_eq!(requested_ids(&listen(&mut node, conn, &[("a", "v0"), ("new", "")])).unwrap(), "a");
    poll(&mut node, Some(30_000), &[("b", "x"), ("a", "v1")]);
    assert_eq!(requested_ids(&end_round(&mut node, true)).unwrap(), "b");
    end_round(&mut node, false);
    assert_eq!(requested_ids(&advance_time(&mut node, WAIT_MS)).unwrap(), "b");
    for number in 0..CONFIGS_PER_ROUND_MAX + 10 {
        listen(&mut node, conn, &[(&number.to_string(), "x")]);
    }
    assert_eq!(node.core.home.listeners.verifier.next_keys.len(), CONFIGS_PER_ROUND_MAX + 1);
    assert_eq!(requested_ids(&end_round(&mut node, true)), None);
    assert_eq!(node.core.home.cx.env.counters.configs.verify_overflows, 1);
}

#[test]
fn verification_round_excludes_requests_that_arrive_during_it() {
    let (mut node, conn) = cluster_node_with_client();
    listen(&mut node, conn, &[("a", "v0")]);
    assert_eq!(listen(&mut node, conn, &[("b", "x")]), []);
    assert_eq!(changed_ids(&end_round(&mut node, true)), ["a"]);
    assert_eq!(changed_ids(&end_round(&mut node, false)), NO_IDS);
}

#[test]
fn notifications_are_withheld_until_the_quorum_returns() {
    let (mut node, conn) = cluster_node_with_client();
    node.publish("starts", "x");
    listen(&mut node, conn, &[("a", "v0"), ("new", "x"), ("starts", "")]);
    assert_eq!(changed_ids(&advance_time(&mut node, WAIT_MS)), ["starts"]);
    // Neither a query nor another listen request ends the wait for verification.
    node.request(conn, Kind::ConfigQuery, r#"{"dataId":"a","group":"g"}"#);
    assert_eq!(changed_ids(&listen(&mut node, conn, &[("new", "x"), ("deleted", "x")])), NO_IDS);
    assert_eq!(node.core.home.cx.env.counters.configs.withheld, 4);
    assert_eq!(requests(&end_round(&mut node, false)).len(), 1);
    assert_eq!(end_round(&mut node, false), [], "an immediate failure is retried later");
    assert_eq!(requests(&advance_time(&mut node, WAIT_MS)).len(), 1);
    assert_eq!(node.publish("new", "x"), []);
    assert_eq!(notified_ids(&end_round(&mut node, true)), ["a", "deleted"]);
    assert!(!node.core.home.listeners.verifier.is_in_flight);
    assert_eq!(node.core.home.cx.env.counters.configs.repeated, 0);
}

#[test]
fn unverified_gray_variant_is_not_notified() {
    let (mut node, conn) = cluster_node_with_client();
    node.publish_with("a", "gray", r#""betaIps":"192.0.2.2""#);
    listen(&mut node, conn, &[("a", "v1")]);
    assert_eq!(changed_ids(&end_round(&mut node, false)), NO_IDS);
    advance_time(&mut node, WAIT_MS);
    assert_eq!(notified_ids(&end_round(&mut node, true)), ["a"]);
}

#[test]
fn long_poll_is_held_until_its_md5s_are_verified() {
    let (mut node, _) = cluster_node_with_client();
    assert_eq!(poll_result(&poll(&mut node, Some(30_000), &[("a", "v3"), ("deleted", "x")])), None);
    assert_eq!(poll_result(&end_round(&mut node, false)), None);
    assert_eq!(poll_result(&advance_time(&mut node, WAIT_MS)), None);
    assert_eq!(poll_result(&node.publish("a", "v2")), None);
    node.publish("a", "v3");
    assert_eq!(poll_result(&end_round(&mut node, true)).unwrap(), ["deleted"]);

    poll(&mut node, Some(30_000), &[("a", "v4")]);
    node.publish("a", "v4");
    assert_eq!(poll_result(&end_round(&mut node, true)), None);
    assert_eq!(poll_result(&node.publish("a", "v5")).unwrap(), ["a"]);
}

#[test]
fn immediate_poll_waits_for_at_most_one_verification_round() {
    let (mut node, _) = cluster_node_with_client();
    assert_eq!(poll_result(&poll(&mut node, None, &[("a", "v0")])), None);
    assert_eq!(poll_result(&end_round(&mut node, true)).unwrap(), ["a"]);
    assert_eq!(poll_result(&poll(&mut node, Some(30_000), &[("new", "x"), ("a", "")])), None);
    assert_eq!(poll_result(&advance_time(&mut node, WAIT_MS)).unwrap(), ["a"]);
    assert_eq!(poll_result(&poll(&mut node, None, &[("a", "v2")])).unwrap(), NO_IDS);
}

fn fuzzy_watch(node: &mut ConfigFixture, conn: ConnKey, known: &[String]) -> Vec<Effect> {
    let request = json!({
        "groupKeyPattern": "public>>g>>*", "watchType": "WATCH", "receivedGroupKeys": known,
    });
    let effects = node.call(conn, Kind::ConfigFuzzyWatch, &request.to_string());
    drain_all(node, effects)
}

#[test]
fn fuzzy_watch_reports_deletions_only_after_verification() {
    let (mut node, conn) = cluster_node_with_client();
    let known = ["a", "new", "deleted"].map(|name| format!("{name}+g+public"));
    assert_eq!(pushes(&fuzzy_watch(&mut node, conn, &known)), []);
    assert_eq!(pushes(&end_round(&mut node, false)), []);
    advance_time(&mut node, WAIT_MS);
    node.publish("new", "x");
    let [(_, _, push)] = &pushes(&end_round(&mut node, true))[..] else { panic!("one push") };
    assert_eq!(push["groupKey"], "deleted+g+public");
    assert_eq!(push["changeType"], "DELETE_CONFIG");
}

#[test]
fn deferred_responses_and_unverified_names_are_limited() {
    let (mut node, conn) = cluster_node_with_client();
    let known: Vec<_> =
        (0..=UNVERIFIED_NAMES_PER_CONNECTION_MAX).map(|name| format!("{name}+g+public")).collect();
    fuzzy_watch(&mut node, conn, &known);
    assert_eq!(node.core.home.cx.env.counters.configs.verify_overflows, 1);
    for _ in 0..DEFERRED_CONTEXTS_PER_CORE_MAX / 64 {
        assert_eq!(listen(&mut node, conn, &[("a", "v0"); 64]), []);
    }
    assert_eq!(changed_ids(&listen(&mut node, conn, &[("a", "v0")])), NO_IDS);
    assert_eq!(node.core.home.cx.env.counters.configs.verify_overflows, 2);
}

#[test]
fn shutdown_sends_deferred_responses() {
    let (mut node, conn) = cluster_node_with_client();
    listen(&mut node, conn, &[("a", "v2")]);
    assert_eq!(changed_ids(&node.core.handle(Message::Stopping { targets: Vec::new() })), NO_IDS);
}
