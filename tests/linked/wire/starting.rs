//! Behaviour during startup (`grpc-protocol.md` 4, 6.2 and 14). The port stays closed until the
//! node is ready, so the checks that reject early requests are tested in-process.

use nacre_client::envelope;
use nacre_node::grpc_api::unary::{self, AuthGate, UnaryOutcome};
use nacre_proto::link::ConnectionSetupRequest;
use nacre_shards::auth::Denial;
use nacre_shards::key::{ConnKey, Core, CoreMap, Home};
use nacre_shards::message::Message;
use nacre_shards::message::body::Json;
use nacre_shards::message::effect::{CloseReason, Effect, Effects};
use nacre_shards::settings::Settings;
use nacre_shards::shard::Shard;
use nacre_shards::time::Now;

const NOW: Now = Now { tick_ms: 1, unix_ms: 1_700_000_000_000 };

/// An auth gate that denies everything. These tests' requests are answered before it is checked.
const DENY_ALL: AuthGate<'static> = AuthGate::Denied(Denial::Forbidden);

fn conn(slot: u32) -> ConnKey {
    ConnKey { home: Home(Core(0)), slot, generation: 0 }
}

fn starting_shard() -> (Shard, Effects) {
    let mut shard = Shard::new(Core(0), CoreMap { cores: 1 }, Settings::default(), 7);
    let mut effects = Effects::default();
    let peer = "127.0.0.1:50000".parse().unwrap();
    shard.handle(NOW, Message::Connected { conn: conn(0), peer, id_ms: 1 }, &mut effects);
    (shard, effects)
}

/// Returns the response's type and body if the request is rejected before reaching the shard.
fn startup_response(shard: &Shard, kind: &str) -> Option<(&'static str, String)> {
    let mut bytes = Vec::new();
    envelope::encode(kind, "", &[], b"{}", &mut bytes);
    match unary::translate(
        conn(0),
        1,
        shard.is_started(),
        shard.function_mode(),
        DENY_ALL,
        &bytes,
        &|_| (),
    ) {
        (_, UnaryOutcome::Response(body)) => {
            let Json::Owned(json) = &body.json else { panic!("an owned body: {body:?}") };
            Some((body.kind, String::from_utf8(json.clone()).unwrap()))
        }
        _ => None,
    }
}

#[test]
fn every_unary_call_returns_error_code_300_during_startup() {
    let (shard, _) = starting_shard();
    for kind in ["ServerCheckRequest", "HealthCheckRequest", "InstanceRequest", "NoSuchRequest"] {
        let (response, json) = startup_response(&shard, kind).expect("an early rejection");
        assert_eq!(response, "ErrorResponse", "{kind}");
        let json: serde_json::Value = serde_json::from_str(&json).unwrap();
        assert_eq!(json["errorCode"], 300, "{kind}");
        assert_eq!(json["message"], "Server is starting,please try later.");
    }
    // Request types for cluster peers get error 502, before the "still starting" check.
    let (_, json) = startup_response(&shard, "DistroDataRequest").unwrap();
    assert!(json.contains("502"), "{json}");
}

#[test]
fn only_connection_setups_from_sdks_are_rejected_during_startup() {
    for (source, rejected) in [(r#""source":"sdk","#, true), ("", false)] {
        let (mut shard, mut effects) = starting_shard();
        let json = format!(r#"{{"labels":{{{source}"module":"naming"}},"abilityTable":{{}}}}"#);
        let setup = ConnectionSetupRequest::parse(json.as_bytes()).unwrap().unwrap();
        let message = Message::Setup { conn: conn(0), client_ip: "", setup };
        shard.handle(NOW, message, &mut effects);
        let closed = effects
            .list
            .iter()
            .any(|effect| matches!(effect, Effect::Close { reason: CloseReason::Starting, .. }));
        let acknowledged = effects.list.iter().any(|effect| matches!(effect, Effect::Push { .. }));
        assert_eq!((closed, acknowledged), (rejected, !rejected), "{json}");
    }
}

#[test]
fn requests_are_served_after_startup() {
    let (mut shard, mut effects) = starting_shard();
    shard.handle(NOW, Message::Started, &mut effects);
    assert!(startup_response(&shard, "ServerCheckRequest").is_none(), "passed to the shard");
}
