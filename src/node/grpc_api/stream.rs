//! Translates payloads of the bidirectional stream into messages for the shard. Invalid ones are
//! dropped (`grpc-protocol.md` 5: the stream stays open and no response is sent).

use nacre_proto::link::{ConnectionSetupRequest, PushAck};
use nacre_proto::payload::PayloadView;
use nacre_proto::request::Kind;
use nacre_shards::key::ConnKey;
use nacre_shards::message::{Message, PushKind};

/// The `resultCode` of a successful response.
const OK: i64 = 200;

/// Translates one message of the stream; `Err` is the reason for dropping it.
pub fn translate(conn: ConnKey, bytes: &[u8]) -> Result<Message<'_>, &'static str> {
    let view = PayloadView::decode(bytes).map_err(|_| "malformed Payload message")?;
    match Kind::from_type_name(view.kind) {
        Kind::ConnectionSetup => translate_setup(conn, &view),
        Kind::Response => translate_ack(conn, &view),
        Kind::Unknown => Err("unknown type"),
        _ => Err("unexpected request type on the bidirectional stream"),
    }
}

fn translate_setup<'a>(conn: ConnKey, view: &PayloadView<'a>) -> Result<Message<'a>, &'static str> {
    match ConnectionSetupRequest::parse(view.body) {
        Ok(Some(setup)) => Ok(Message::Setup { conn, client_ip: view.client_ip, setup }),
        Ok(None) => Err("empty connection setup request"),
        Err(_) => Err("malformed connection setup request"),
    }
}

fn translate_ack<'a>(conn: ConnKey, view: &PayloadView<'a>) -> Result<Message<'a>, &'static str> {
    let ack = match PushAck::parse(view.body) {
        Ok(Some(ack)) => ack,
        Ok(None) | Err(_) => return Err("malformed response"),
    };
    let accepted = ack.result_code == OK;
    let id = ack.request_id.as_ref().map(|id| id.as_str()).filter(|id| !id.is_empty());
    let Some(id) = id else {
        return Ok(Message::AckWithoutId { conn, kind: push_kind(view.kind), accepted });
    };

    let request_id = id.parse().map_err(|_| "response with a requestId that is not a number")?;
    match view.kind == "ClientConfigMetricResponse" && accepted {
        true => Ok(Message::Metrics { conn, request_id, json: view.body }),
        false => Ok(Message::Ack { conn, request_id, accepted }),
    }
}

fn push_kind(response_type: &str) -> PushKind {
    match response_type {
        "NotifySubscriberResponse" => PushKind::Service,
        "ConfigChangeNotifyResponse" => PushKind::Config,
        "ClientDetectionResponse" => PushKind::Detection,
        name if name.starts_with("NamingFuzzyWatch") => PushKind::ServiceWatch,
        name if name.starts_with("ConfigFuzzyWatch") => PushKind::ConfigWatch,
        _ => PushKind::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_proto::payload::encode_head;
    use nacre_shards::key::{Core, Home};

    const CONN: ConnKey = ConnKey { home: Home(Core(0)), slot: 7, generation: 1 };

    fn encode_payload(kind: &str, body: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        encode_head(kind, "192.0.2.2", body.len(), &mut bytes);
        bytes.extend_from_slice(body.as_bytes());
        bytes
    }

    fn parse_ack(kind: &str, body: &str) -> Option<(u64, bool)> {
        match translate(CONN, &encode_payload(kind, body)) {
            Ok(Message::Ack { request_id, accepted, .. }) => Some((request_id, accepted)),
            Ok(other) => panic!("not an ack: {other:?}"),
            Err(_) => None,
        }
    }

    /// Recorded SDK acks are faulty: Go sends `success:false` on success, Python a wrong type.
    #[test]
    fn ack_parsing_uses_only_request_id_and_result_code() {
        let go = r#"{"resultCode":200,"success":false,"requestId":"17"}"#;
        assert_eq!(parse_ack("NotifySubscriberResponse", go), Some((17, true)));
        assert_eq!(parse_ack("ConfigChangeNotifyResponse", go), Some((17, true)));
        let failed = r#"{"resultCode":500,"errorCode":500,"requestId":"18"}"#;
        assert_eq!(parse_ack("NotifySubscriberResponse", failed), Some((18, false)));
    }

    #[test]
    fn ack_without_request_id_names_its_kind_of_push() {
        for (name, body, expected) in [
            ("NotifySubscriberResponse", "{}", PushKind::Service),
            ("ConfigChangeNotifyResponse", r#"{"requestId":""}"#, PushKind::Config),
            ("ConfigFuzzyWatchSyncResponse", r#"{"requestId":null}"#, PushKind::ConfigWatch),
            ("ConnectResetResponse", "{}", PushKind::Other),
        ] {
            match translate(CONN, &encode_payload(name, body)) {
                Ok(Message::AckWithoutId { kind, .. }) => assert_eq!(kind, expected),
                other => panic!("{name}: {other:?}"),
            }
        }
    }

    #[test]
    fn invalid_stream_payloads_are_dropped() {
        assert_eq!(parse_ack("NotifySubscriberResponse", r#"{"requestId":"x"}"#), None);
        assert_eq!(parse_ack("NotifySubscriberResponse", "not JSON"), None);
        assert_eq!(parse_ack("InstanceRequest", "{}"), None);
        assert_eq!(parse_ack("NoSuchType", "{}"), None);
        assert!(translate(CONN, &[0xff]).is_err());
    }

    #[test]
    fn connection_setup_keeps_the_client_address_from_the_payload() {
        let bytes =
            encode_payload("ConnectionSetupRequest", r#"{"clientVersion":"v","labels":{}}"#);
        match translate(CONN, &bytes) {
            Ok(Message::Setup { client_ip, .. }) => assert_eq!(client_ip, "192.0.2.2"),
            other => panic!("not a setup: {other:?}"),
        }
    }
}
