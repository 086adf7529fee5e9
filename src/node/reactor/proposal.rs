//! Proposes commands for the APIs and the controllers, and converts rejections to errors.

use super::shard_client::ShardClient;
use crate::telemetry::counter::Counter;
use crate::telemetry::metrics;
use bytes::Bytes;
use nacre_proto::code::Code;
use nacre_shards::durable::answer::CommandReply;
use nacre_shards::message::call::Call;
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};

/// This cluster's ID in change commands. Never 0, which marks a command of cluster version 5.
pub fn cluster_number(id: Option<u128>) -> u64 {
    id.map_or(0, |id| id as u64) | 1
}

/// Proposes a command on config changes, policies or tokens. Returns the resulting revision.
pub async fn propose(
    shard_client: &ShardClient,
    metrics: &metrics::CoreMetricsHandle,
    command: Bytes,
) -> Result<u64, CallError> {
    match shard_client.call(Call::Propose(command)).await {
        CallResult::Proposed(Ok(reply)) => to_result(metrics, reply),
        CallResult::Proposed(Err(error)) => Err(error.into()),
        CallResult::Rejected(error) => Err(error),
        _ => Err(unexpected_proposal_reply()),
    }
}

fn unexpected_proposal_reply() -> CallError {
    CallError::new(ErrorKind::Failed, Code::ServerError, "unexpected reply")
}

/// Returns the revision of an applied command, or its rejection as an error.
pub fn to_result(
    metrics: &metrics::CoreMetricsHandle,
    reply: CommandReply,
) -> Result<u64, CallError> {
    let rejection = match reply {
        CommandReply::Done { revision } => return Ok(revision),
        CommandReply::Rejected(rejection) => rejection,
        CommandReply::Lock(_) => return Err(unexpected_proposal_reply()),
    };
    let reason = match rejection.code {
        Code::AccessDenied | Code::ApprovalRequired => ErrorKind::Forbidden,
        Code::ResourceNotFound => ErrorKind::NotFound,
        Code::ResourceConflict => ErrorKind::Conflict,
        Code::OverThreshold => return Err(over_limit_error(metrics, rejection.text.into_owned())),
        _ => ErrorKind::Invalid,
    };
    Err(CallError::new(reason, rejection.code, rejection.text))
}

/// Counts a request that exceeds a limit of changes, and returns its error.
pub fn over_limit_error(metrics: &metrics::CoreMetricsHandle, text: String) -> CallError {
    metrics.inc(Counter::LimitChanges);
    CallError::new(ErrorKind::TooLarge, Code::ParameterValidateError, text)
}
