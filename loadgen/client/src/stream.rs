//! The receiving half of the push stream: queues pushes for the test and acknowledges them.

use super::session::Command;
use super::{AckMode, Push, gzip};
use crate::clock;
use crate::envelope::{self, Envelope};
use bytes::{Buf, BytesMut};
use h2::RecvStream;
use serde::Deserialize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::SyncSender;
use std::time::Duration;
use tokio::sync::mpsc as queue;

/// Value of `ack_after_ms` that encodes `AckMode::Manual`; 0 encodes `Auto`.
const MANUAL_ACK: u64 = u64::MAX;

/// How pushes are acknowledged. Shared with the test thread, which may change it.
#[derive(Debug)]
pub(super) struct AckPolicy {
    ack_after_ms: AtomicU64,
    responds_to_detection: AtomicBool,
    pushes_lost: AtomicU64,
}

impl Default for AckPolicy {
    fn default() -> Self {
        Self {
            ack_after_ms: AtomicU64::new(0),
            responds_to_detection: AtomicBool::new(true),
            pushes_lost: AtomicU64::new(0),
        }
    }
}

impl AckPolicy {
    pub(super) fn set_ack_mode(&self, mode: AckMode) {
        let after = match mode {
            AckMode::Auto => 0,
            AckMode::Delay(delay) => u64::try_from(delay.as_millis()).unwrap_or(MANUAL_ACK),
            AckMode::Manual => MANUAL_ACK,
        };
        self.ack_after_ms.store(after, Ordering::SeqCst);
    }

    pub(super) fn set_responds_to_detection(&self, enabled: bool) {
        self.responds_to_detection.store(enabled, Ordering::SeqCst);
    }

    pub(super) fn lost_push_count(&self) -> u64 {
        self.pushes_lost.load(Ordering::SeqCst)
    }

    /// The delay before a push of this type is acknowledged; `None` for no automatic ack.
    fn ack_delay(&self, kind: &str) -> Option<Duration> {
        match kind {
            "SetupAckRequest" => None,
            "ClientDetectionRequest" => {
                self.responds_to_detection.load(Ordering::SeqCst).then_some(Duration::ZERO)
            }
            _ => match self.ack_after_ms.load(Ordering::SeqCst) {
                MANUAL_ACK => None,
                after => Some(Duration::from_millis(after)),
            },
        }
    }
}

pub(super) struct StreamReader {
    pub(super) pushes: SyncSender<Push>,
    pub(super) ack_policy: Arc<AckPolicy>,
    pub(super) client_ip: String,
    pub(super) commands: queue::WeakSender<Command>,
}

impl StreamReader {
    pub(super) async fn run(self, mut body: RecvStream, has_gzip: bool) {
        let mut bytes = BytesMut::new();
        while let Some(Ok(chunk)) = body.data().await {
            let _ = body.flow_control().release_capacity(chunk.len());
            bytes.extend_from_slice(&chunk);
            while let Some((message, used)) = envelope::split_wire_message(&bytes) {
                let Ok(plain) = gzip::plain_bytes(message, has_gzip) else { return };
                let Ok(envelope) = envelope::decode(&plain) else { return };
                self.handle_push(&envelope, message.is_compressed, used);
                bytes.advance(used);
            }
        }
    }

    fn handle_push(&self, envelope: &Envelope<'_>, is_compressed: bool, wire_bytes: usize) {
        let request_id = parse_request_id(envelope.body);
        if let Some(after) = self.ack_policy.ack_delay(envelope.kind) {
            self.acknowledge(envelope.kind, request_id.as_deref().unwrap_or_default(), after);
        }
        let push = Push {
            kind: envelope.kind.to_owned(),
            body: envelope.body.to_vec(),
            is_compressed,
            wire_bytes,
            request_id,
            at: clock::now(),
        };
        if self.pushes.try_send(push).is_err() {
            self.ack_policy.pushes_lost.fetch_add(1, Ordering::SeqCst);
        }
    }

    fn acknowledge(&self, kind: &str, request_id: &str, after: Duration) {
        let mut message = Vec::new();
        let body = ack_body(request_id, 200);
        envelope::encode_message(&ack_kind(kind), &self.client_ip, &[], &body, &mut message);
        let commands = self.commands.clone();
        tokio::spawn(async move {
            if !after.is_zero() {
                tokio::time::sleep(after).await;
            }
            if let Some(commands) = commands.upgrade() {
                let _ = commands.send(Command::StreamSend(message)).await;
            }
        });
    }
}

/// Returns the message type of a push's acknowledgement: `…Request` becomes `…Response`.
pub(super) fn ack_kind(push_kind: &str) -> String {
    format!("{}Response", push_kind.strip_suffix("Request").unwrap_or(push_kind))
}

/// The body of an acknowledgement, as the Java SDK writes it.
pub(super) fn ack_body(request_id: &str, result_code: i64) -> Vec<u8> {
    let success = result_code == 200;
    serde_json::json!({
        "resultCode": result_code, "errorCode": 0, "requestId": request_id, "success": success,
    })
    .to_string()
    .into_bytes()
}

fn parse_request_id(body: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct RequestIdField {
        request_id: Option<String>,
    }
    serde_json::from_slice::<RequestIdField>(body).ok()?.request_id
}
