//! Converts a gate's status and findings to their messages.

use super::gate::GateStatus;
use nacre_messages::changes as message;
use nacre_shards::config::change::finding::Finding;

pub fn finding(finding: &Finding) -> message::Finding {
    message::Finding {
        code: finding.code.name().to_owned(),
        arguments: finding.arguments.clone(),
        text: finding.to_string(),
    }
}

pub fn gate_status(status: &GateStatus) -> message::GateStatus {
    message::GateStatus {
        remaining_seconds: status.remaining_ms.div_ceil(1_000),
        blocker: status.blocker.as_ref().map(finding),
        check_due: status.is_check_due,
        facts: status.facts.iter().map(finding).collect(),
    }
}
