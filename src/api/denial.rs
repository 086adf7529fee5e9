//! Converts an authentication or authorization failure to a `CallError`.

use nacre_proto::code::Code;
use nacre_shards::auth::denial::describe_missing;
use nacre_shards::auth::resource::ON_CALL;
use nacre_shards::auth::{Action, Denial, Resource};
use nacre_shards::message::result::{CallError, ErrorKind};

pub fn denial_to_error(denial: Denial) -> CallError {
    let code = if denial.status() == 503 { Code::OverThreshold } else { Code::AccessDenied };
    CallError::new(ErrorKind::from_http_status(denial.status()), code, denial.text())
}

/// Like [`denial_to_error`], but names the permission if the user's roles lack it.
pub fn explain_denial(denial: Denial, action: Action, resource: &Resource<'_>) -> CallError {
    match denial {
        Denial::Forbidden => missing_permission(action, resource),
        other => denial_to_error(other),
    }
}

/// A denial that names the missing permission after Nacos' text.
pub fn missing_permission(action: Action, resource: &Resource<'_>) -> CallError {
    let text = format!("{} {}", Denial::Forbidden.text(), describe_missing(action, resource));
    CallError::new(ErrorKind::Forbidden, Code::AccessDenied, text)
}

/// The denial of something that needs the on-call permission.
pub fn missing_on_call() -> CallError {
    missing_permission(Action::Read, &Resource::Named(ON_CALL))
}

/// The denial of something that only administrators may do.
pub fn missing_administrator() -> CallError {
    missing_permission(Action::Write, &Resource::Named("console/users"))
}
