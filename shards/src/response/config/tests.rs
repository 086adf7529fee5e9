use super::*;
use crate::key::ConfigName;
use crate::response::naming::FuzzySync;
use nacre_proto::client::{NamedMessage, push, response};
use serde_json::Value;

fn json(body: &Body) -> Value {
    serde_json::from_slice(&body.json.chunks().concat()).unwrap()
}

fn parse_body<M: NamedMessage>(body: &Body) -> M {
    assert_eq!(body.kind, M::NAME);
    serde_json::from_value(json(body)).unwrap()
}

fn key(namespace: &str) -> ConfigKey {
    ConfigKey::from_valid(ConfigName { data_id: "a.yaml", group: "G", namespace })
}

#[test]
fn not_found_response_matches_nacos_json() {
    let text = |body: &Body| String::from_utf8(body.json.chunks().concat()).unwrap();
    assert_eq!(
        text(&not_found_response(None)),
        r#"{"resultCode":500,"errorCode":300,"message":"config data not exist","lastModified":0,"beta":false,"success":false}"#
    );
    let tagged: response::ConfigQueryResponse = parse_body(&not_found_response(Some("t\"1")));
    assert_eq!(tagged.tag.as_deref(), Some("t\"1"));
    assert_eq!(not_found_response(None).error_code, 300);
}

#[test]
fn publish_and_remove_outcomes_map_to_typed_responses() {
    let done = Ok(CommandReply::Done { revision: 1 });
    assert_eq!(proposal_response(Purpose::Publish, &done).kind, "ConfigPublishResponse");
    assert_eq!(proposal_response(Purpose::Remove, &done).kind, "ConfigRemoveResponse");
    let rejected = |code| Ok(CommandReply::rejected(code, "why"));
    for (outcome, code) in [
        (rejected(Code::ResourceConflict), 500),
        (rejected(Code::GrayOverMaxVersion), 500),
        (rejected(Code::ContentTooLarge), 5034),
        (rejected(Code::ClusterQuotaReached), 5031),
        (Err(CommitError::Full), 503),
        (Err(CommitError::ReadOnly), 503),
    ] {
        let body = proposal_response(Purpose::Publish, &outcome);
        let parsed: response::ConfigPublishResponse = parse_body(&body);
        assert_eq!((parsed.result_code, parsed.error_code, parsed.success), (500, code, false));
        assert_eq!(body.error_code, code);
        assert!(parsed.message.is_some_and(|message| !message.is_empty()));
    }
}

#[test]
fn batch_listen_response_echoes_the_requested_config_names() {
    let contexts = [
        ListenContext { tenant: Some("".into()), ..listen_context() },
        ListenContext { tenant: None, ..listen_context() },
        ListenContext { tenant: Some("public".into()), group: None, ..listen_context() },
    ];
    assert_eq!(
        json(&listen_response(contexts.iter()))["changedConfigs"].to_string(),
        r#"[{"dataId":"d","group":"G","tenant":""},{"dataId":"d","group":"G"},{"dataId":"d","tenant":"public"}]"#
    );
    let none: response::ConfigChangeBatchListenResponse = parse_body(&listen_response([].iter()));
    assert_eq!(none, response::ConfigChangeBatchListenResponse::default());
}

fn listen_context() -> ListenContext<'static> {
    let text = |text: &'static str| Some(text.into());
    ListenContext { group: text("G"), md5: text("m"), data_id: text("d"), tenant: None }
}

#[test]
fn config_pushes_round_trip_through_json() {
    let notified: push::ConfigChangeNotifyRequest =
        parse_body(&change_notify_push(29, &key("dev"), true));
    assert_eq!(notified.request_id.as_deref(), Some("29"));
    assert_eq!((&*notified.data_id, &*notified.group), ("a.yaml", "G"));
    assert_eq!(notified.tenant.as_deref(), Some("dev"));
    assert_eq!(json(&change_notify_push(29, &key("public"), false)).get("tenant"), None);
    let changed: push::ConfigFuzzyWatchChangeNotifyRequest =
        parse_body(&fuzzy_change_push(7, &key("public"), NameChange::Deleted));
    assert_eq!(changed.group_key, "a.yaml+G+public");
    assert_eq!(changed.change_type, "DELETE_CONFIG");
}

/// As recorded from Java 3.1.1: `{"syncType":"FINISH…","totalBatch":0,"currentBatch":0}`.
#[test]
fn final_fuzzy_sync_message_has_no_contexts() {
    let contexts = [(key("public"), NameChange::Added)];
    let sync = |kind, contexts, batch| FuzzySync {
        kind,
        pattern: "public>>G>>*",
        contexts,
        total_batch: batch,
        current_batch: batch,
    };
    let init: push::ConfigFuzzyWatchSyncRequest =
        parse_body(&fuzzy_sync_push(1, &sync(SyncKind::Init, &contexts, 1)));
    assert_eq!(init.contexts.unwrap()[0].changed_type, "ADD_CONFIG");
    let finish = fuzzy_sync_push(2, &sync(SyncKind::Finish, &[], 0));
    assert_eq!(json(&finish).get("contexts"), None);
    let finish: push::ConfigFuzzyWatchSyncRequest = parse_body(&finish);
    assert_eq!((finish.total_batch, finish.current_batch), (0, 0));
}

#[test]
fn group_keys_are_escaped() {
    let odd =
        ConfigKey::from_valid(ConfigName { data_id: "a+b", group: "100%", namespace: "public" });
    assert_eq!(group_key(&odd), "a%2Bb+100%25+public");
    assert_eq!(crate::home::config::watch::parse_group_key(&group_key(&odd)), Some(odd));
    assert_eq!(
        crate::home::config::watch::parse_group_key("a+b"),
        Some(ConfigKey::from_valid(ConfigName { data_id: "a", group: "b", namespace: "public" }))
    );
    for text in ["", "a", "a+b+c+d"] {
        assert_eq!(crate::home::config::watch::parse_group_key(text), None, "{text}");
    }
}
