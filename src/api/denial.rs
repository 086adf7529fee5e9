//! Converts an authentication or authorization failure to a `CallError`.

use nacre_proto::code::Code;
use nacre_shards::auth::resource::ON_CALL;
use nacre_shards::auth::{Action, Denial, Resource};
use nacre_shards::message::result::{CallError, ErrorKind};

pub fn denial_to_error(denial: Denial) -> CallError {
    let code = if denial.status() == 503 { Code::OverThreshold } else { Code::AccessDenied };
    CallError::new(ErrorKind::from_http_status(denial.status()), code, denial.text())
}

/// Maximum length of a resource in a denial. Its parts come from the request, before validation.
const RESOURCE_BYTES_MAX: usize = 1_024;

/// A denial that names the missing permission after Nacos' text. The console and the command line
/// parse that suffix.
pub fn missing_permission(action: Action, resource: &Resource<'_>) -> CallError {
    let mut name = resource.to_string();
    name.truncate(name.floor_char_boundary(RESOURCE_BYTES_MAX));

    let permission = match (action, resource) {
        (_, Resource::Named(ON_CALL)) => "on-call".to_owned(),
        _ if resource.is_admin_only() => "administrator".to_owned(),
        (Action::Read, _) => format!("read on {name}"),
        (Action::Write, _) => format!("write on {name}"),
    };
    let text = format!("{} Missing permission: {permission}", Denial::Forbidden.text());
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
